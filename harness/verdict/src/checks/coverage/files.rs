//! The check `coverage` for a history from a file: if it contains its nemesis, it needs answers from the time of its faults.
//!
//! Each tool has its own names for faults and heals, so only the positions of the nemesis' events count.

use crate::{Check, CheckName, Doubt, Subject, Verdict};
use history::{History, Outcome};
use records::values::text::counted;

/// Fewer operations without a success at the end of a history are taken for chance.
const LEAST_FAILURES: u64 = 20;
/// A period with fewer operations may only lie between the start and the end of one action of the nemesis.
const LEAST_OF_PERIOD: u64 = 5;
const HINT: &str =
    "the errors in the history may say why; a system that gives no answer cannot give a wrong one";

/// The operations that ended between two events of the nemesis, before the first, or after the last.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Period {
    pub(crate) ok: u64,
    /// Those that failed or have an unknown outcome.
    pub(crate) other: u64,
}

/// Like [`check`], for a history in memory.
pub(super) fn check_history(search: &Check, history: &History) -> Option<Check> {
    if history.nemesis.is_empty() {
        return None;
    }
    let mut periods = vec![Period::default(); history.nemesis.len() + 1];
    for operation in &history.operations {
        let (end, is_ok) = match operation.outcome {
            Outcome::Ok { index, .. } => (index, true),
            Outcome::Fail { index, .. } | Outcome::Info { index: Some(index), .. } => {
                (index, false)
            }
            Outcome::Info { index: None, .. } => continue,
        };
        let period = &mut periods[history.nemesis.partition_point(|event| event.index < end)];
        period.ok += u64::from(is_ok);
        period.other += u64::from(!is_ok);
    }
    check(search, &periods)
}

/// Says what a history lacks in which the `search` found no violation. Returns `None` if it lacks nothing.
pub(crate) fn check(search: &Check, periods: &[Period]) -> Option<Check> {
    // The first period precedes every event of the nemesis, and the last one follows them all.
    let [_, since_first_event @ ..] = periods else { return None };
    let [during_faults @ .., _] = since_first_event else { return None };
    if search.verdict() != Verdict::Valid {
        return None;
    }

    let all = sum(since_first_event);
    if all.ok == 0 && all.other > 0 {
        let tried = counted(all.other, "operation");
        let text = format!("no operation succeeded after the first fault, although {tried} ended");
        return Some(Check::doubted(
            CheckName::Coverage,
            Doubt::untested(Subject::Work, text, HINT),
        ));
    }

    let last_with_answer = periods.iter().rposition(|period| period.ok > 0)?;
    let silent_end = &periods[last_with_answer + 1..];
    let warning = if all.ok == 0 {
        "no operation ended after the first event of the nemesis, so no fault was tested".to_owned()
    } else if sum(during_faults).ok == 0 && sum(during_faults).other > 0 {
        "no operation succeeded between the first and the last event of the nemesis".to_owned()
    } else if sum(silent_end).other >= LEAST_FAILURES {
        format!(
            "no operation succeeded after event {} of the {} of the nemesis, although {} ended",
            last_with_answer + 1,
            since_first_event.len(),
            counted(sum(silent_end).other, "operation"),
        )
    } else {
        alternating_silence(during_faults)?
    };
    let answers = counted(all.ok, "operation") + " succeeded after the first event of the nemesis";
    Some(Check { warnings: vec![warning], ..Check::passed(CheckName::Coverage, answers) })
}

/// Returns a warning if no two periods in a row have answers. Faults and calm times alternate, so all the answers may
/// be from the calm times.
fn alternating_silence(periods: &[Period]) -> Option<String> {
    let long = periods.iter().filter(|period| period.ok + period.other >= LEAST_OF_PERIOD);
    let long = Vec::from_iter(long);
    let silent = long.iter().filter(|period| period.ok == 0).count();
    let has_answers_in_a_row =
        long.array_windows().any(|[earlier, later]| earlier.ok > 0 && later.ok > 0);
    if silent == 0 || has_answers_in_a_row {
        return None;
    }

    Some(format!(
        "no operation succeeded in {silent} of the {} periods between events of the nemesis; if those were its faults, \
         the history has no answer from the time of a fault",
        long.len()
    ))
}

fn sum(periods: &[Period]) -> Period {
    let ok = periods.iter().map(|period| period.ok).sum();
    let other = periods.iter().map(|period| period.other).sum();
    Period { ok, other }
}

#[cfg(test)]
mod tests {
    use crate::Verdict;
    use crate::judging::{CheckOptions, judge_file};
    use std::fmt::Write;

    /// Returns a history of lists in EDN. In `script`, `+` is a transaction that succeeds, `-` one that fails, and `|`
    /// an event of the nemesis.
    fn history(script: &str) -> String {
        let mut text = String::new();
        for (key, sign) in script.chars().enumerate() {
            if sign == '|' {
                text += "{:type :info, :process :nemesis, :f :partition, :value nil}\n";
                continue;
            }
            let asked = format!("[[:append {key} 1] [:r {key} nil]]");
            let (kind, answer) = match sign {
                '+' => ("ok", format!("[[:append {key} 1] [:r {key} [1]]]")),
                _ => ("fail", asked.clone()),
            };
            writeln!(text, "{{:type :invoke, :process 0, :f :txn, :value {asked}}}").unwrap();
            writeln!(text, "{{:type :{kind}, :process 0, :f :txn, :value {answer}}}").unwrap();
        }
        text
    }

    #[test]
    fn a_history_with_its_nemesis_needs_answers_from_the_time_of_its_faults() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("history.edn");
        // 20 failures at the end (`LEAST_FAILURES`), and 5 operations in a period (`LEAST_OF_PERIOD`), just count.
        let dead_end = format!("|+|{}|", "-".repeat(20));
        for (script, verdict, warning, why) in [
            (
                "||-----||+++++||-----||+",
                Verdict::Valid,
                Some("in 2 of the 3"),
                "only between faults",
            ),
            ("|-----|+++++|+++++|+", Verdict::Valid, None, "the second fault has answers"),
            ("|-+|-+", Verdict::Valid, None, "there are answers"),
            ("---", Verdict::Valid, None, "there is no nemesis"),
            ("|--|--", Verdict::Unknown, None, "all answers precede the faults"),
            ("|--|++", Verdict::Valid, Some("between the first and the last"), "only after them"),
            ("||", Verdict::Valid, Some("no fault was tested"), "the faults follow the work"),
            (&dead_end, Verdict::Valid, Some("after event 2 of the 3"), "the answers end early"),
        ] {
            // `beginning` is the number of successes before the script.
            // A file of more than a megabyte is streamed.
            for beginning in [10, 8000] {
                std::fs::write(&path, history(&("+".repeat(beginning) + script))).unwrap();
                let document = judge_file(&path, &CheckOptions::default()).unwrap().document;
                let coverage = document.checks.iter().find(|check| check.name == "coverage");
                let warned = coverage.and_then(|check| check.warnings.first());
                assert_eq!(document.verdict, verdict, "{why}, {beginning}");
                assert_eq!(warned.is_some(), warning.is_some(), "{why}, {beginning}");
                assert!(
                    warned.zip(warning).is_none_or(|(text, part)| text.contains(part)),
                    "{why}"
                );
            }
        }
    }
}
