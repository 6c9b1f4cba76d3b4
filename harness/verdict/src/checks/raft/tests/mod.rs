//! Each script is a list of calls, separated by `;`. A position is written `INDEX@TERM`.
//!
//! - `1>2 vote 3 5@2 yes`: n1 asks n2 for its vote in term 3, with the last entry 5 of term 2, and gets it.
//! - `1>2 append 3 5@2 [3a,3b] 4 yes`: n1 sends two entries of term 3 after 5@2, with the commit index 4. An entry may
//!   have an index, as in `3a#6`.
//! - The answer is `yes`, `no`, `no:TERM`, `withheld`, `upto:INDEX`, or `-` if there is none.
//! - `as 1` after an append names its leader. The command `_` is absent.
//! - `exit 1`: n1 restarts. `other 1 2`: n1 calls another method of n2. `unread`: a message could not be read.
//! - `fault wipe 1`: a fault may make n1 forget its state. Without a node, any node may forget.
//! - `reconfiguration`: there is a sign that the voters have changed.
//! - Calls are 10 ms apart, and `wait` lets a second pass.

mod guesses;

use super::*;
use crate::Verdict;
use faults::message::calls::{
    CallEvent, CallRecord, FieldSource, Position, RaftAnswer, RaftCall, RaftField, RaftReading,
    RaftRequest, SentEntry, StatedVoters,
};
use history::{Nanos, NodeId};

/// n1 leads term 1 of three nodes, and all have entry 2.
const START: &str = "1>2 vote 1 0@0 yes; 1>3 vote 1 0@0 yes; 1>2 append 1 0@0 [1a] 0 yes;
    1>2 append 1 1@1 [1b] 0 yes; 1>3 append 1 1@1 [1b] 0 yes";

fn number(word: &str) -> i64 {
    word.parse().unwrap()
}

fn node(word: &str) -> NodeId {
    NodeId(word.parse().unwrap())
}

fn position(word: &str) -> Position {
    let (index, term) = word.split_once('@').unwrap();
    Position { term: number(term), index: number(index) }
}

fn sent_entry(word: &str) -> SentEntry {
    let (entry, index) = word.split_once('#').map_or((word, None), |(e, i)| (e, Some(number(i))));
    let (term, command) = entry.split_at(entry.len() - 1);
    let command = if command == "_" { 0 } else { command.as_bytes()[0].into() };
    SentEntry { term: number(term), index, command }
}

fn answer(word: &str, term: i64) -> Option<RaftAnswer> {
    let yes = RaftAnswer { term, is_accepted: true, matched: None, is_withheld: false };
    Some(match word.split_once(':').unwrap_or((word, "")) {
        ("yes", _) => yes,
        ("withheld", _) => RaftAnswer { is_withheld: true, ..yes },
        ("upto", index) => RaftAnswer { matched: Some(number(index)), ..yes },
        ("no", "") => RaftAnswer { is_accepted: false, ..yes },
        ("no", term) => RaftAnswer { is_accepted: false, term: number(term), ..yes },
        _ => return None,
    })
}

fn events(line: &str, sent: Nanos) -> Vec<CallEvent> {
    let (line, leader) = match line.split_once(" as ") {
        Some((line, leader)) => (line, Some(leader.trim().parse().unwrap())),
        None => (line, None),
    };
    let words = Vec::from_iter(line.split_whitespace());
    let (request, entries) = match words[..] {
        ["exit", one] => return vec![CallEvent::Exit { node: node(one) }],
        ["wait"] => return Vec::new(),
        ["reconfiguration"] => {
            return vec![CallEvent::Reconfiguration { sign: "a node joined".to_owned() }];
        }
        ["unread"] => return vec![CallEvent::Unread],
        ["other", from, to] => return vec![CallEvent::Other { from: node(from), to: node(to) }],
        ["fault", fault, ref nodes @ ..] => {
            let nodes = nodes.iter().copied().map(node).collect();
            return vec![CallEvent::Forgetting { fault: fault.to_owned(), nodes }];
        }
        [_, "vote", _, last, _] => (RaftRequest::Vote { last: position(last) }, Vec::new()),
        [_, "append", _, previous, list, commit, _] => {
            let list = list.trim_matches(['[', ']']).split_terminator(',');
            let entries = Vec::from_iter(list.map(sent_entry));
            let previous = position(previous);
            let count = entries.len() as u32;
            let last = entries.last().map_or(previous, |last| Position {
                term: last.term,
                index: last.index.unwrap_or(previous.index + i64::from(count)),
            });
            (RaftRequest::Append { previous, count, last, commit: number(commit) }, entries)
        }
        _ => panic!("{line}"),
    };
    let (from, to) = words[0].split_once('>').unwrap();
    let call = RaftCall { sent, from: node(from), to: node(to), term: number(words[2]), request };
    let answer = answer(words[words.len() - 1], call.term);
    let mut events = vec![CallEvent::Request { call, entries, leader }];
    events.extend(answer.map(|answer| CallEvent::Answer { call, answer }));
    events
}

fn judge_with(reading: RaftReading, script: &str) -> Check {
    let mut rules = RaftRules::default();
    rules.push(&CallRecord { time: Nanos(0), event: CallEvent::Reading(reading) });
    let mut sent = Nanos(0);
    for line in script.split(';') {
        sent.0 += if line.trim() == "wait" { 1_000_000_000 } else { 10_000_000 };
        for (event, offset) in events(line, sent).into_iter().zip(0..) {
            rules.push(&CallRecord { time: Nanos(sent.0 + offset), event });
        }
    }
    rules.check()
}

fn judge(script: &str) -> Check {
    judge_with(RaftReading::default(), script)
}

/// Returns the reading of a system file that confirms these fields.
fn confirming(fields: &[RaftField]) -> RaftReading {
    RaftReading { confirmed: fields.to_vec(), ..RaftReading::default() }
}

/// Returns the kind and the headline of each failure, after [`START`] and these calls. The system file confirms the fields, so
/// that short scripts need not show what they mean.
fn failures(script: &str) -> Vec<String> {
    use RaftField::{AppendEntries, Command, Index, LastLogIndex, LastLogTerm, LeaderCommit, Term};
    let reading = RaftReading {
        voters: Some(StatedVoters::Named(vec![NodeId(1), NodeId(2), NodeId(3)])),
        ..confirming(&[
            Term,
            LastLogIndex,
            LastLogTerm,
            LeaderCommit,
            Index,
            Command,
            AppendEntries,
        ])
    };
    let failures = judge_with(reading, &format!("{START}; {script}")).findings;
    let describe = |failure: &Finding| format!("{}: {}", failure.signature.kind, failure.headline);
    failures.iter().map(describe).collect()
}

#[test]
fn each_mistake_is_one_failure_in_the_words_of_the_paper() {
    for (script, expected) in [
        (
            "2>1 vote 2 2@1 yes; exit 1; 3>1 vote 2 2@1 withheld",
            "double-vote: n1 voted for n2 in term 2, restarted, and voted for n3 in term 2",
        ),
        (
            "2>1 vote 2 2@1 yes; 2>1 append 2 2@1 [] 0 yes; 3>2 vote 2 2@1 yes; 3>1 append 2 2@1 [] 0 -",
            "double-vote: n2 led term 2, and voted for n3 in term 2",
        ),
        (
            "2>3 vote 2 2@1 yes; 2>3 vote 3 2@1 withheld; 2>1 append 3 2@1 [] 0 -",
            "unelected-leader: n2 led term 3 with no vote of that term but its own",
        ),
        (
            "2>3 vote 2 2@1 yes; 2>3 append 2 2@1 [] 0 yes; 1>3 append 2 2@1 [] 0 -",
            "unelected-leader: n1 led term 2 without asking for votes in it, beside n2",
        ),
        (
            "2>3 vote 5 2@1 yes; exit 3; 1>3 vote 6 2@1 no:2",
            "term-went-back: n3 was in term 5, restarted, and then answered in term 2",
        ),
        (
            "2>3 vote 5 2@1 yes; 1>3 append 1 2@1 [1c] 0 yes",
            "term-went-back: n3 was in term 5, and then accepted a request of term 1",
        ),
        (
            "2>3 vote 2 2@1 yes; 2>3 append 2 2@1 [2c] 0 yes; 1>3 vote 3 9@1 yes",
            "vote-for-outdated-log: n3 acknowledged entry 3 of term 2, and voted in term 3 for n1, whose log ends at entry 9 of term 1",
        ),
        (
            "exit 3; 3>2 vote 2 1@1 no",
            "forgotten-entries: n3 acknowledged entry 2 of term 1, restarted, and stood for term 2 with a log that ends at entry 1 of term 1",
        ),
        (
            "2>3 vote 2 2@1 yes; 2>1 append 2 2@1 [2c] 0 yes; 1>3 vote 3 9@1 no",
            "kept-tail: n1 acknowledged entry 3 of term 2, and stood for term 3 with a log that ends at entry 9 of term 1",
        ),
        (
            "2>3 vote 3 4@1 yes; 2>1 append 3 2@1 [2c,1d] 0 -",
            "kept-tail: n2 had entry 4 of term 1 behind entry 3 of term 2, while it led term 3",
        ),
        (
            "1>2 append 1 0@0 [1c#44] 0 yes; 2>3 vote 2 1@1 no",
            "misplaced-entry: n1 sent entry 44 to follow entry 0, in term 1",
        ),
        // The late append of a deposed leader does not end the trust in the present one.
        (
            "2>1 vote 2 2@1 yes; 2>3 append 2 2@1 [] 0 yes; 1>3 append 1 2@1 [] 0 no:2; 2>3 append 2 2@1 [2c] 0 yes; 3>1 vote 3 2@1 no",
            "forgotten-entries: n3 acknowledged entry 3 of term 2, and stood for term 3 with a log that ends at entry 2 of term 1",
        ),
        // Both nodes have sent the same name before, so it does not show that n1 passes an append on.
        (
            "1>2 append 1 2@1 [] 0 yes as 7; 2>3 vote 2 2@1 yes; 2>3 append 2 2@1 [] 0 yes as 7; 1>3 append 2 2@1 [] 0 - as 7",
            "unelected-leader: n1 led term 2 without asking for votes in it, beside n2",
        ),
        (
            "2>1 vote 2 2@1 -; 1>2 append 1 -2@0 [1b#2] 0 -",
            "misplaced-entry: n1 sent entry 2 to follow entry -2, in term 1",
        ),
        (
            "2>3 vote 2 2@1 yes; 2>1 append 2 1@1 [1x] 0 -",
            "log-mismatch: n1 sent entry 2 of term 1, and n2 sent it with another command",
        ),
        (
            "1>2 append 1 2@1 [1c] 2 withheld; 1>3 append 1 2@1 [1c] 3 -",
            "commit-without-majority: n1 committed entry 3 in term 1, but a majority had only acknowledged entry 2",
        ),
        (
            "1>2 vote 2 3@1 yes; 1>2 append 2 2@1 [1c] 2 yes; 1>2 append 2 3@1 [] 3 -",
            "commit-of-old-term: n1 committed entry 3 in term 2, before a majority had any entry of that term",
        ),
        (
            "1>2 append 1 2@1 [1c] 2 yes; 1>2 append 1 3@1 [] 3 -; 3>1 vote 2 2@1 yes; 3>1 append 2 2@1 [] 0 -",
            "committed-entry-lost: n1 committed entry 3 in term 1, and n3 won term 2 with a log that ends at entry 2 of term 1",
        ),
    ] {
        assert_eq!(failures(script), [format!("raft-{expected}")], "{script}");
    }
}

#[test]
fn safe_variants_are_not_accused() {
    for script in [
        // A candidate gives up, and votes for its rival. The request is repeated.
        "2>1 vote 2 2@1 -; 3>2 vote 2 2@1 yes; 3>2 vote 2 2@1 yes",
        // A refusal omits its term, or repeats that of the request. A heartbeat is answered without a look at the term.
        "2>3 vote 5 2@1 yes; 1>3 vote 2 2@1 no:0; 1>3 vote 2 2@1 no; 1>3 append 1 2@1 [] 0 yes",
        // An old request of a candidate arrives after it has acknowledged more.
        "3>2 vote 1 0@0 no",
        // A later leader has replaced an entry, although no answer was seen.
        "1>3 append 1 2@1 [1c,1d] 0 withheld; 2>1 vote 2 2@1 yes; 2>3 append 2 2@1 [] 0 -; 3>2 vote 3 2@1 -",
        // It may have done so by a snapshot.
        "1>3 append 1 2@1 [1c,1d] 0 withheld; 2>1 vote 2 2@1 yes; other 2 3; 3>2 vote 3 2@1 -",
        // The follower says that it has taken only a part.
        "1>3 append 1 2@1 [1c,1d] 0 upto:3; 3>2 vote 2 3@1 -",
        // The earlier leader could have committed entry 2, but never said so.
        "2>3 vote 2 2@1 yes; 2>3 append 2 2@1 [] 2 -",
        // All nodes have the old entry.
        "1>2 vote 2 3@1 yes; 1>2 append 2 2@1 [1c] 2 yes; 1>3 append 2 2@1 [1c] 2 yes; 1>2 append 2 3@1 [] 3 -",
        // An entry of the leader's own term commits the old one.
        "1>2 vote 2 3@1 yes; 1>2 append 2 2@1 [1c,2d] 2 yes; 1>2 append 2 4@2 [] 4 -",
        // A candidate has lost its term in a crash, and stands again with a longer log.
        "3>2 vote 2 2@1 -; 1>3 append 1 2@1 [1c] 2 yes; 1>3 append 1 3@1 [] 3 -; 3>2 vote 2 3@1 yes; 3>2 append 2 3@1 [] 3 -",
        // Learners do not raise the majority.
        "1>4 append 1 2@1 [] 0 yes; 2>4 vote 2 2@1 no; 2>5 vote 2 2@1 no; 2>3 vote 2 2@1 yes; 2>3 append 2 2@1 [] 0 -",
        // The first entry follows -1 or 0, whether it has the index 0 or 1.
        "1>2 append 1 -1@0 [1a#1,1b#2] 0 yes; 1>2 append 1 0@0 [1a,1b#1] 0 yes",
        // A deposed leader builds a late append from its old term, and its present log and commit index.
        "2>3 vote 2 2@1 yes; 2>3 append 2 2@1 [2c] 2 yes; 2>1 append 2 2@1 [2c] 3 yes; 1>3 append 1 3@2 [] 3 no:2",
        "1>3 append 1 2@1 [1x] 2 -; 2>3 vote 2 2@1 yes; 2>1 append 2 2@1 [2c] 2 yes; 1>3 append 1 2@1 [2c] 2 no:2",
        // A witness gets entries without their commands.
        "1>2 append 1 2@1 [1c] 2 yes; 1>3 append 1 2@1 [1_] 2 yes",
        // A follower passes on the append of its leader.
        "2>3 vote 2 2@1 yes; 2>3 append 2 2@1 [2c] 2 yes as 2; 3>1 append 2 2@1 [2c] 2 yes as 2",
        // Of three nodes, a follower knows that an entry is committed as soon as it has it.
        "1>2 append 1 2@1 [1c] 2 -; 2>3 vote 2 3@1 yes; 2>3 append 2 3@1 [] 3 no",
        // A follower acknowledges at once, and says later what it has stored.
        "1>3 append 1 2@1 [1c] 2 upto:2; 1>3 append 1 3@1 [1d] 2 yes; exit 3; 3>2 vote 2 2@1 -",
        // A follower fetches entries from a later leader.
        "1>3 append 1 2@1 [1c,1d] 0 withheld; 2>1 vote 2 2@1 yes; other 3 2; 3>2 vote 3 2@1 -",
    ] {
        assert_eq!(failures(script), [""; 0], "with a file that confirms its fields: {script}");
        let check = judge(&format!("{START}; {script}"));
        assert_eq!(check.verdict(), Verdict::Valid, "{script}: {}", check.message);
    }

    // A first leader that has asked for no votes has founded the cluster alone, and needs no majority.
    let bootstrap =
        judge("2>3 vote 1 0@0 yes; 1>2 append 1 5@1 [] 5 no; 1>2 append 1 5@1 [1a] 9 yes");
    assert_eq!(bootstrap.verdict(), Verdict::Valid);
}

#[test]
fn a_rule_that_cannot_be_decided_is_left_out_and_named() {
    let unelected = "2>1 append 2 2@1 [] 0 -";
    let double_vote = |voter| format!("2>{voter} vote 7 2@1 yes; 4>{voter} vote 7 2@1 yes");

    // `count` is the number of failures.
    for (script, count) in [
        // The unread message may have been the missing vote, but it cannot undo two votes that were seen.
        (format!("unread; {unelected}"), 0),
        (format!("unread; {}", double_vote(1)), 1),
        // A wiped node may vote again, and majorities are no longer judged. n3 must still keep its own vote.
        (format!("fault wipe 1; {unelected}; {}", double_vote(1)), 0),
        (format!("fault wipe 1; {}", double_vote(3)), 1),
        // This fault names no node, so every node may have forgotten its vote.
        (format!("fault membership; {}", double_vote(3)), 0),
    ] {
        assert_eq!(failures(&script).len(), count, "{script}");
    }

    let check = judge(&format!("{START}; unread"));
    assert_eq!(check.verdict(), Verdict::Valid);
    let start = "some rules of Raft were not judged from 0.1 s, when a message could not be read: raft-unelected-leader, ";
    assert!(check.warnings[0].starts_with(start), "{:?}", check.warnings);
    let untested = &check.details.untested_kinds;
    let is_untested = |rule: RaftRule| untested.contains(&FailureKind::Raft(rule));
    assert!(is_untested(RaftRule::UnelectedLeader) && !is_untested(RaftRule::DoubleVote));
}

#[test]
fn a_run_without_readable_messages_is_unknown() {
    // The last script has a message, but only after a fault that ends the judging of all rules.
    for script in ["exit 1", "unread", "fault membership; 1>2 vote 1 0@0 yes"] {
        assert_eq!(judge(script).verdict(), Verdict::Unknown, "{script}");
    }
}

#[test]
fn a_proof_has_its_messages_and_the_restart_between_them() {
    let check = judge("2>1 vote 7 0@0 yes; exit 1; 3>1 vote 7 4@2 yes");
    let steps = &check.details.proofs[0].steps;
    let expected = [
        "n1 → n2: grants RequestVote(term 7, last entry 0)",
        "n1 restarts",
        "n1 → n3: grants RequestVote(term 7, last entry 4 of term 2)",
    ];
    assert_eq!(Vec::from_iter(steps.iter().map(ToString::to_string)), expected);
    assert_eq!(check.failures()[0].time, Some(steps[2].time));
}

#[test]
fn a_late_message_of_a_forgotten_term_accuses_nobody() {
    let mut script = START.to_owned();
    // n1 wins and commits in about twice as many terms as are remembered, so the votes of term 5 are forgotten.
    for term in 2..2 * elections::TERM_LIMIT {
        let previous = format!("{term}@{}", term - 1);
        let last = term + 1;
        script += &format!(
            "; 1>2 vote {term} {previous} yes; 1>2 append {term} {previous} [{term}a] 0 yes; 1>2 append {term} {last}@{term} [] {last} -"
        );
    }

    let check = judge(&(script + "; 1>3 append 5 6@5 [] 6 -"));
    assert_eq!(check.verdict(), Verdict::Valid, "{}", check.message);
}
