//! The check `revisions`: the store-wide revision never decreases.
//!
//! Some stores number their states and return the number with each answer. If the answers are linearizable, so are
//! their revisions, even across keys. Three rules follow. An operation that was sent after another answer was read
//! cannot return a lower revision. If it changed the store, its revision must be higher. No two operations can create
//! the same revision. Each broken rule is an exact proof that needs no search, even if the values of every single key
//! look correct. If no rule is broken, the history may still be invalid for other reasons.

use crate::causes::advice::READ_LOGS;
use crate::evidence::facts::Injection;
use crate::{Check, CheckName, Doubt, Reason, Subject, Verdict};
use faults::Capability;
use records::Revision;
use records::values::text::and_more;
use std::collections::BTreeMap;
use workloads::{Properties, Rule};

/// The maximum number of contradictions to report.
const MAX_REPORTED: usize = 10;

/// Checks that revisions are monotonic in real time. Concurrent operations are not compared. If there are no revisions,
/// the verdict is unknown.
#[must_use]
pub fn revisions(revisions: &[Revision]) -> Check {
    let found = contradictions(revisions);
    let contradictions: Vec<String> = found
        .iter()
        .take(MAX_REPORTED)
        .map(|(earlier, later)| describe_contradiction(earlier, later))
        .collect();

    let highest = revisions.iter().map(|answer| answer.revision).max().unwrap_or_default();
    let count = revisions.len();
    let (verdict, message) = match contradictions.first() {
        Some(first) => (Verdict::Invalid, and_more(first, found.len() - 1)),
        None => (
            Verdict::Valid,
            format!(
                "none of {count} answers had a lower revision than an earlier one, up to {highest}"
            ),
        ),
    };

    let mut check = Check::of(CheckName::Revisions, verdict, message);
    if let Some((earlier, later)) = found.first() {
        check = check.at_nodes(&[later.node, earlier.node]);
        check.set_moment(later.end);
    }
    if count == 0 {
        let text = "no answer carried a revision, so nothing was seen";
        check.add_doubt(Doubt::untested(Subject::of_check(CheckName::Revisions), text, READ_LOGS));
    }
    check.details.answers = Some(count as u64);
    check.figure("highest", highest).figure("contradictions", contradictions)
}

/// Attributes the invalid checks to `bug`, a known bug of the tested version, if stale reads after a pause explain the
/// violations. They do if only reads have too low a revision, and a node was paused before the first such read. Lost
/// writes would look different: later writes would reuse existing revisions.
pub(crate) fn name_known_bug(
    checks: &mut [Check],
    revisions: &[Revision],
    injections: &[Injection],
    bug: &str,
) {
    if !are_stale_reads_after_pause(revisions, injections) {
        return;
    }
    let names = [CheckName::Linearizable, CheckName::Isolation, CheckName::Revisions];
    let explained = |check: &&mut Check| {
        check.verdict() == Verdict::Invalid && names.iter().any(|name| check.is(*name))
    };
    for check in checks.iter_mut().filter(explained) {
        add_known_bug(check, bug);
    }
}

/// Returns whether revisions contradict each other, but only in reads, and a node was paused before the first of them.
fn are_stale_reads_after_pause(revisions: &[Revision], injections: &[Injection]) -> bool {
    let found = contradictions(revisions);
    let Some((_, first)) = found.first() else { return false };
    let is_pause = |injection: &&Injection| {
        let fault = faults::registry::by_name(&injection.fault);
        injection.ineffective.is_none()
            && fault.is_some_and(|fault| fault.class().power == Capability::Pause)
    };
    let was_paused = injections.iter().filter(is_pause).any(|pause| pause.start <= first.end);
    let is_read = |answer: &Revision| Properties::DEFAULT.reads.contains(&answer.f.as_str());
    was_paused && found.iter().all(|(_, later)| is_read(later))
}

/// Adds `bug`, a known bug of the tested version, to the message of a check that found a lease or lock ending early.
pub(crate) fn name_lease_bug(checks: &mut [Check], bug: &str) {
    let early = Some(Reason::Broken(Rule::LeaseEndedEarly));
    for check in checks.iter_mut().filter(|check| check.reason() == early) {
        add_known_bug(check, bug);
    }
}

fn add_known_bug(check: &mut Check, bug: &str) {
    check.message.push_str(&format!("; probably a known bug: {bug}"));
    if let Some(explanation) =
        check.violations.first_mut().and_then(|violation| violation.explanation.as_mut())
    {
        explanation.reasons.push(format!("This is probably a known bug: {bug}."));
    }
}

/// Finds all pairs of answers that contradict each other, sorted by the end time of the later answer.
fn contradictions(revisions: &[Revision]) -> Vec<(&Revision, &Revision)> {
    let mut found = decreasing_revisions(revisions);
    found.extend(duplicate_revisions(revisions));
    found.sort_by_key(|(_, later)| later.end);
    found
}

/// Finds pairs of answers whose revisions contradict real-time order. The second request was sent after the first
/// answer was read, yet its revision is lower, or equal although it changed the store.
fn decreasing_revisions(revisions: &[Revision]) -> Vec<(&Revision, &Revision)> {
    let mut by_begin: Vec<&Revision> = revisions.iter().collect();
    by_begin.sort_by_key(|answer| answer.begin);
    let mut by_end = by_begin.clone();
    by_end.sort_by_key(|answer| answer.end);
    let mut by_end = by_end.into_iter().peekable();
    // The highest revision among the answers that were read before the current request was sent.
    let mut highest: Option<&Revision> = None;
    let mut found = Vec::new();
    for answer in by_begin {
        while let Some(before) = by_end.next_if(|before| before.end < answer.begin) {
            if highest.is_none_or(|highest| before.revision > highest.revision) {
                highest = Some(before);
            }
        }
        let Some(highest) = highest else { continue };
        let lowest_allowed = if answer.wrote { highest.revision + 1 } else { highest.revision };
        if answer.revision < lowest_allowed {
            found.push((highest, answer));
        }
    }
    found
}

/// Finds pairs of operations that claim to have created the same revision.
fn duplicate_revisions(revisions: &[Revision]) -> Vec<(&Revision, &Revision)> {
    let mut makers: BTreeMap<u64, &Revision> = BTreeMap::new();
    let mut found = Vec::new();
    for write in revisions.iter().filter(|answer| answer.wrote) {
        match makers.get(&write.revision) {
            // These two did not overlap, so `decreasing_revisions` reports them.
            Some(first) if first.end < write.begin || write.end < first.begin => {}
            Some(first) => found.push((*first, write)),
            None => {
                makers.insert(write.revision, write);
            }
        }
    }
    found
}

fn describe_contradiction(earlier: &Revision, later: &Revision) -> String {
    let read = earlier.end.as_seconds();
    let asked = later.begin.as_seconds();
    let did = if later.wrote { "made" } else { "found" };
    format!(
        "{} {} through {}, asked at {asked:.6} s, {did} revision {}; {} {} through {} had {} {}, answered at {read:.6} s",
        later.f,
        later.key,
        later.node,
        later.revision,
        earlier.f,
        earlier.key,
        earlier.node,
        if earlier.wrote { "made" } else { "found" },
        earlier.revision,
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use history::{Nanos, NodeId};

    /// Returns a read that was sent at `begin`, was answered at `end`, and found `revision`. Times are nanoseconds.
    fn read(begin: u64, end: u64, revision: u64) -> Revision {
        let (begin, end) = (Nanos(begin), Nanos(end));
        let f = "read".to_owned();
        let key = "k1".to_owned();
        Revision { begin, end, node: NodeId(1), f, key, revision, wrote: false }
    }

    /// Like `read`, for a write that made `revision`.
    fn write(begin: u64, end: u64, revision: u64) -> Revision {
        let f = "write".to_owned();
        Revision { f, node: NodeId(2), wrote: true, ..read(begin, end, revision) }
    }

    fn verdict(given: &[Revision]) -> Verdict {
        let mut turned: Vec<Revision> = given.to_vec();
        turned.reverse();
        let check = revisions(given);
        assert_eq!(
            revisions(&turned).verdict(),
            check.verdict(),
            "the order of lines says nothing"
        );
        check.verdict()
    }

    #[test]
    fn a_read_after_an_answer_may_not_be_older() {
        let stale = [write(0, 1000, 7), read(2000, 3000, 6)];
        assert_eq!(verdict(&stale), Verdict::Invalid);
        let check = revisions(&stale);
        assert_eq!(
            check.message,
            "read k1 through n1, asked at 0.000002 s, found revision 6; write k1 through n2 had made 7, answered at 0.000001 s"
        );
        assert_eq!(serde_json::json!(check)["contradictions"].as_array().unwrap().len(), 1);
        assert_eq!(
            verdict(&[write(0, 10, 7), read(20, 30, 7)]),
            Verdict::Valid,
            "a read may find the same revision"
        );
        assert_eq!(verdict(&[read(0, 10, 7), read(20, 30, 6)]), Verdict::Invalid, "also of reads");
    }

    #[test]
    fn answers_that_may_have_met_say_nothing_about_each_other() {
        // The write ends at 10, and equal times are concurrent.
        for begin in [0, 9, 10] {
            assert_eq!(verdict(&[write(0, 10, 7), read(begin, 30, 6)]), Verdict::Valid, "{begin}");
        }
        assert_eq!(
            verdict(&[write(0, 10, 7), read(11, 30, 6)]),
            Verdict::Invalid,
            "this read began after the write had ended"
        );
    }

    #[test]
    fn the_highest_answer_counts_and_not_the_last() {
        // The last read finds 7. That is above the 5 of the latest answer before it, but below the 9 of the write.
        let given = [write(0, 10, 9), read(0, 20, 5), read(30, 40, 7)];
        assert_eq!(verdict(&given), Verdict::Invalid);
    }

    #[test]
    fn what_makes_a_revision_makes_a_new_one() {
        // Revision 7 existed before the write began, so the write must make at least 8.
        assert_eq!(verdict(&[read(0, 10, 7), write(20, 30, 7)]), Verdict::Invalid);
        assert_eq!(verdict(&[read(0, 10, 7), write(20, 30, 8)]), Verdict::Valid);
        assert_eq!(verdict(&[write(0, 30, 8), write(10, 40, 8)]), Verdict::Invalid, "two at once");
        assert_eq!(verdict(&[read(0, 30, 8), write(10, 40, 8)]), Verdict::Valid, "read meanwhile");

        // These writes break two rules: the revision does not rise, and it is made twice. The pair is reported once.
        let twice = [write(0, 10, 8), write(20, 30, 8)];
        assert_eq!(
            serde_json::json!(revisions(&twice))["contradictions"].as_array().unwrap().len(),
            1,
            "once"
        );
    }

    /// Returns which of three invalid checks name the known bug as their probable cause.
    /// The run has one `fault`, which begins at `start`.
    fn explained(given: &[Revision], fault: &str, start: u64) -> [bool; 3] {
        let pause = Injection {
            id: 1,
            fault: fault.to_owned(),
            detail: "n1".to_owned(),
            start: Nanos(start),
            end: None,
            ..Injection::default()
        };
        let check = |name| Check::new(name, Verdict::Invalid, "wrong");
        let mut checks = ["linearizable", "revisions", "crashes"].map(check);
        name_known_bug(&mut checks, given, &[pause], "it reads stale");
        checks.map(|check| match check.message.as_str() {
            "wrong" => false,
            message => message == "wrong; probably a known bug: it reads stale",
        })
    }

    #[test]
    fn stale_reads_after_a_pause_have_a_known_cause_and_lost_writes_have_not() {
        // The read sees revision 6 after 7 was written. A pause that began by its end, at 30,
        // explains that.
        let stale = [write(0, 10, 7), read(20, 30, 6)];
        // The bug explains the checks `linearizable` and `revisions`, but never `crashes`.
        let known = [true, true, false];
        let new = [false; 3];
        assert_eq!(explained(&stale, "pause", 15), known);
        assert_eq!(explained(&stale, "starve", 30), known, "starving also pauses a node");
        assert_eq!(explained(&stale, "pause", 31), new, "the pause came later");
        assert_eq!(explained(&stale, "partition", 15), new, "no node was paused");
        assert_eq!(explained(&stale[..1], "pause", 15), new, "no read is stale");
        let lost = [&stale[..], &[write(40, 50, 7)]].concat();
        assert_eq!(explained(&lost, "pause", 15), new, "a write reuses revision 7");
    }

    #[test]
    fn nothing_seen_is_unknown_and_much_found_is_told_in_short() {
        assert_eq!(verdict(&[]), Verdict::Unknown);

        // Each of the 39 reads after the first finds a lower revision. The message quotes one and counts the other 38.
        let many: Vec<Revision> = (0..40).map(|n| read(100 * n, 100 * n + 50, 100 - n)).collect();
        let check = revisions(&many);
        assert_eq!(
            serde_json::json!(check)["contradictions"].as_array().unwrap().len(),
            MAX_REPORTED
        );
        assert!(check.message.ends_with(", and 38 more"), "{}", check.message);
    }
}
