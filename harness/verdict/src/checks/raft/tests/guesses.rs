//! Conventions are no violations, a guess gives no failure, and a rule without messages says what it lacks.

use super::*;
use crate::Verdict;

/// Three nodes have stood, and the candidacies and commits of three terms have matched the appends.
const SEASONED: &str = "1>2 vote 1 0@0 yes; 1>3 vote 1 0@0 yes; 1>2 append 1 0@0 [1a] 0 yes;
    1>2 append 1 1@1 [1b] 1 yes; 1>3 append 1 1@1 [1b] 2 yes;
    2>1 vote 2 2@1 yes; 2>1 append 2 2@1 [2c] 2 yes; 2>3 append 2 2@1 [2c] 3 yes;
    3>1 vote 3 3@2 yes; 3>1 append 3 3@2 [3d] 3 yes; 3>2 append 3 3@2 [3d] 4 yes;
    1>2 vote 4 4@3 yes; 1>2 append 4 4@3 [4e] 4 yes; 1>3 append 4 4@3 [4e] 5 yes";

#[test]
fn a_difference_from_the_first_message_is_a_convention() {
    for (convention, script) in [
        (
            "lastLogIndex counts from 0, and prevLogIndex from 1",
            "1>2 vote 1 -1@0 yes; 1>2 append 1 0@0 [1a] 0 yes; 1>2 append 1 1@1 [1b] 1 yes; 2>1 vote 2 1@1 yes; 2>1 append 2 2@1 [] 2 yes",
        ),
        (
            "leaderCommit is a length, and prevLogIndex counts from 0",
            "1>2 vote 1 -1@0 yes; 1>3 vote 1 -1@0 yes; 1>2 append 1 -1@0 [1a,1b] 0 yes; 1>2 append 1 1@1 [] 2 yes;
             1>2 append 1 1@1 [1c] 2 yes; 1>2 append 1 2@1 [1d] 3 -; 2>3 vote 2 2@1 yes; 2>3 append 2 2@1 [] 3 no",
        ),
        (
            "entries count from 0, and prevLogIndex from 1",
            "1>2 vote 1 0@0 yes; 1>2 append 1 0@0 [1a] 0 yes; 1>2 append 1 1@1 [1b#1] 1 yes; 1>2 append 1 2@1 [1c#2] 2 yes",
        ),
        (
            "entries count from 1, and prevLogIndex from 0",
            "1>2 vote 1 -1@0 yes; 1>2 append 1 -1@0 [1a#1] 0 yes; 1>2 append 1 0@1 [1b#2] 0 yes",
        ),
        (
            "all logs begin with committed entries, and a bare heartbeat comes first",
            "1>2 vote 2 3@1 yes; 1>3 vote 2 3@1 yes; 1>2 append 2 0@0 [] 0 yes; 1>2 append 2 3@1 [2a] 3 yes",
        ),
    ] {
        let check = judge(script);
        assert_eq!(check.verdict(), Verdict::Valid, "{convention}: {}", check.message);
    }
}

#[test]
fn a_shifted_index_causes_a_warning_unless_the_file_rules_it_out() {
    // n1 announces the commit index 2, although it has only sent entry 1. So the field may be a length.
    let script = "1>2 vote 1 0@0 yes; 1>2 append 1 0@0 [1a] 0 yes; 2>1 vote 1 0@0 no; 1>2 append 1 1@1 [] 2 yes";
    let warnings = judge(script).warnings;
    assert!(warnings[0].starts_with("`leaderCommit` differs by one"), "{warnings:?}");

    let reading =
        RaftReading { voters: Some(StatedVoters::All), ..confirming(&[RaftField::LeaderCommit]) };
    assert_eq!(
        judge_with(reading, script).verdict(),
        Verdict::Invalid,
        "entry 2 was sent to nobody"
    );
}

#[test]
fn a_violation_that_rests_on_a_guess_is_unknown_until_the_file_confirms_it() {
    let voters = RaftReading { voters: Some(StatedVoters::All), ..RaftReading::default() };
    // Each script breaks a rule only if `guess` is right. The advice must contain `key`, and `confirmation` is a system
    // file that confirms the guess.
    for (guess, script, confirmation, key) in [
        (
            "equal commands have equal bytes",
            format!("{SEASONED}; 1>2 append 4 4@3 [4x] 5 yes"),
            confirming(&[RaftField::Command]),
            "raft.command",
        ),
        (
            "the first candidacy that is short by one is no convention",
            format!("{START}; 3>2 vote 2 1@1 no"),
            confirming(&[RaftField::LastLogIndex]),
            "raft.lastLogIndex",
        ),
        (
            "a field that never has the right value means what the paper says",
            format!("{START}; 3>2 vote 2 0@0 no; 3>2 vote 3 0@0 no"),
            confirming(&[RaftField::LastLogIndex]),
            "no message has obeyed",
        ),
        (
            "the leader has not dropped its silent voters",
            format!("{SEASONED}; wait; 1>2 append 4 5@4 [4f] 5 -; 1>2 append 4 5@4 [4f] 6 -"),
            voters.clone(),
            "raft.voters",
        ),
        (
            "a cluster whose every election was unanimous commits by a majority",
            format!(
                "{START}; 2>1 vote 2 2@1 yes; 2>3 vote 2 2@1 yes; 2>1 append 2 2@1 [2c] 2 yes; 2>1 append 2 3@2 [2d,2e] 5 -"
            ),
            voters.clone(),
            "other quorums",
        ),
        (
            "committed entries are not cleaned from the log",
            format!("{SEASONED}; 1>2 append 4 4@3 [4e#5] 5 yes; 1>3 append 4 1@1 [4e#5] 5 yes"),
            confirming(&[RaftField::Index]),
            "cleaned",
        ),
        (
            "no other method carries acknowledgements",
            format!("{SEASONED}; 1>2 append 4 5@4 [4f] 5 -; other 2 1; 1>2 append 4 6@4 [] 6 -"),
            confirming(&[RaftField::AppendEntries]),
            "raft.AppendEntries",
        ),
        (
            "only a leader sends appends",
            format!(
                "{SEASONED}; wait; 1>2 append 4 5@4 [4f] 5 -; 1>2 append 5 6@4 [] 5 -; 2>3 vote 5 5@4 yes; 2>3 append 5 5@4 [] 5 yes"
            ),
            RaftReading {
                voters: voters.voters.clone(),
                ..confirming(&[RaftField::AppendEntries])
            },
            "names no leader",
        ),
        (
            "no other method carries votes",
            format!("{SEASONED}; other 1 2; 2>3 append 5 5@4 [] 5 yes"),
            confirming(&[RaftField::RequestVote]),
            "raft.RequestVote",
        ),
    ] {
        let check = judge(&script);
        assert_eq!(check.verdict(), Verdict::Unknown, "{guess}: {}", check.message);
        assert!(check.remedies().concat().contains(key), "{guess}: {:?}", check.remedies());
        assert_eq!(judge_with(confirmation, &script).verdict(), Verdict::Invalid, "{guess}");
    }
}

#[test]
fn a_violation_needs_no_key_once_messages_have_shown_what_the_fields_mean() {
    for (mistake, calls, kind) in [
        (
            "no entry has the index -2",
            "1>2 append 4 4@3 [4e#5] 5 -; 1>2 append 4 -2@0 [4e#5] 5 -",
            "raft-misplaced-entry",
        ),
        ("one entry is lost", "exit 3; 3>2 vote 5 4@4 no", "raft-forgotten-entries"),
        ("a commit is one too early", "1>2 append 4 5@4 [4f] 6 -", "raft-commit-without-majority"),
        (
            "a leader that needed votes has no acknowledgement, although voters were silent",
            "wait; 1>2 append 4 5@4 [4f] 5 -; 1>2 vote 5 6@4 yes; 1>2 append 5 5@4 [4f] 5 yes; 1>2 append 5 6@4 [] 6 -",
            "raft-commit-of-old-term",
        ),
    ] {
        let failures = judge(&format!("{SEASONED}; {calls}")).findings;
        let kinds =
            Vec::from_iter(failures.iter().map(|failure| failure.signature.kind.to_string()));
        assert_eq!(kinds, [kind], "{mistake}");
    }
}

#[test]
fn a_later_message_that_obeys_the_rule_turns_a_suspicion_into_a_proof() {
    // n3 has acknowledged entry 2, restarts, and stands with an empty log.
    let loss = format!("{START}; exit 3; 3>2 vote 2 0@0 no");
    assert_eq!(judge(&loss).verdict(), Verdict::Unknown, "no candidacy has shown a log yet");

    let check = judge(&format!("{loss}; 2>1 vote 3 2@1 yes"));
    assert_eq!(check.verdict(), Verdict::Invalid, "n2 shows what the field means");
    assert!(check.message.starts_with("n3 acknowledged entry 2"), "{}", check.message);
}

#[test]
fn a_guessed_name_makes_only_the_rules_that_read_it_unknown() {
    let guess = FieldSource::Guessed { guess: "`ok` was taken for voteGranted".to_owned() };
    let reading =
        RaftReading { fields: [(RaftField::VoteGranted, guess)].into(), ..RaftReading::default() };

    let check =
        judge_with(reading.clone(), &format!("{SEASONED}; 2>1 vote 5 5@4 yes; 3>1 vote 5 5@4 yes"));
    assert_eq!(check.verdict(), Verdict::Unknown, "a double vote needs voteGranted");
    assert_eq!(check.hints, ["`ok` was taken for voteGranted"]);
    let untested = &check.details.untested_kinds;
    assert!(
        untested.contains(&FailureKind::Raft(RaftRule::DoubleVote)),
        "a suspicion is no pass for `retest`"
    );

    // n1 commits entry 6, which no follower has acknowledged.
    let check = judge_with(reading, &format!("{SEASONED}; 1>2 append 4 5@4 [4f] 6 -"));
    assert_eq!(check.verdict(), Verdict::Invalid, "a commit does not");
}

#[test]
fn a_sign_of_other_voters_leaves_out_the_majorities_unless_the_file_names_the_voters() {
    // After the sign, n1 commits entry 6, which no follower has acknowledged.
    let script = format!("{SEASONED}; reconfiguration; 1>2 append 4 5@4 [4f] 6 -");
    let check = judge(&script);
    assert_eq!(check.verdict(), Verdict::Valid, "{}", check.message);
    assert!(
        check.warnings[0].ends_with(
            ": raft-unelected-leader, raft-commit-without-majority, raft-commit-of-old-term"
        ),
        "{:?}",
        check.warnings
    );

    let reading = RaftReading { voters: Some(StatedVoters::All), ..RaftReading::default() };
    assert_eq!(
        judge_with(reading, &script).verdict(),
        Verdict::Invalid,
        "the file overrules the sign"
    );
}

#[test]
fn a_witness_is_not_held_to_the_entries_that_it_gets() {
    // n3 gets another command for entry 6 than n2, and then votes for a log that ends at entry 2.
    let script = format!(
        "{SEASONED}; 1>2 append 4 5@4 [4f] 5 yes; 1>3 append 4 5@4 [4x] 5 yes; 2>3 vote 5 6@4 -; 1>3 vote 6 2@1 yes"
    );
    assert_eq!(judge(&script).verdict(), Verdict::Invalid, "n3 votes for an outdated log");

    let reading = RaftReading { witnesses: vec![NodeId(3)], ..confirming(&[RaftField::Command]) };
    let kinds = judge_with(reading, &script).findings;
    assert!(
        kinds
            .iter()
            .all(|failure| !failure.headline.starts_with("n3")
                && !failure.headline.contains("command")),
        "{kinds:?}"
    );
}

#[test]
fn a_rule_without_messages_names_what_would_add_it() {
    let missing = FieldSource::Missing { why: "`Entry` has no index".to_owned() };
    let reading =
        RaftReading { fields: [(RaftField::Index, missing)].into(), ..RaftReading::default() };
    let check = judge_with(reading, SEASONED);
    assert!(check.message.starts_with("10 of 11 rules were judged"), "{}", check.message);
    assert_eq!(check.details.unjudged, ["raft-misplaced-entry: `Entry` has no index"]);
    assert_eq!(check.warnings, [""; 0], "a field that the system lacks is no event of the run");

    for (gap, script, remedy) in [
        (
            "appends use another method",
            "1>2 vote 1 0@0 yes; other 1 2",
            "`AppendEntries` was never called",
        ),
        (
            "requests for votes leave their last term out",
            &format!("{START}; 2>3 vote 2 2@0 yes"),
            "`lastLogTerm` was empty in every message",
        ),
        (
            "the commit index is in another field",
            START,
            "`leaderCommit` was empty in every message",
        ),
    ] {
        let unjudged = judge(script).details.unjudged;
        assert!(unjudged.iter().any(|line| line.contains(remedy)), "{gap}: {unjudged:?}");
    }
}
