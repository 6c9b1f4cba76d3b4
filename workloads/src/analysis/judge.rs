//! Judges a history by its workload, even if its final reads are not marked.
//!
//! Eventually consistent workloads need final reads, but most foreign histories do not mark any. In
//! that case a read counts as final if it began after every acknowledged change had ended, and no
//! other read was invoked after it, answered or not. It must not be older than a fault or a healing that the last read
//! follows.

use crate::promise::{FINAL, answer_and_end};
use crate::{DecodeError, Examination, JudgeOptions, Workload};
use checker::{CheckResult, Earlier, Verdict};
use history::{Header, History, Operation, Order};

/// Judges a history by a workload.
///
/// # Errors
/// As for [`Workload::judge`].
pub fn judge(
    workload: &dyn Workload,
    history: &History,
    options: &JudgeOptions<'_>,
) -> Result<CheckResult, DecodeError> {
    Ok(judge_with_evidence(workload, history, options)?.result)
}

/// Like [`judge`], but keeps the evidence of each violation.
///
/// # Errors
/// As for [`Workload::judge`].
pub fn judge_with_evidence(
    workload: &dyn Workload,
    history: &History,
    options: &JudgeOptions<'_>,
) -> Result<Examination, DecodeError> {
    if workload.properties().is_eventual
        && let Some(marked) = with_final_reads(history)
    {
        let mut examination = workload.judge_with_evidence(&marked, options)?;
        let judgement = &mut examination.result;
        if judgement.ruling == Verdict::Valid {
            judgement.message += "; no read is marked `:final?`, so only the very last ones count";
        }
        return Ok(examination);
    }
    workload.judge_with_evidence(history, options)
}

/// Returns the history with its last reads marked as final. Returns `None` if some reads are
/// already marked. Also returns `None` for native histories, which only lack final reads if the run
/// ended early.
fn with_final_reads(history: &History) -> Option<History> {
    let operations = &history.operations;
    let is_marked = |operation: &Operation| operation.input == FINAL;
    if history.order == Order::Time || operations.iter().any(is_marked) {
        return None;
    }

    let changes = operations.iter().filter(|operation| operation.f != "read");
    let last_change_end =
        changes.filter_map(answer_and_end).map(|(_, end)| end).max().unwrap_or_default();
    let reads = operations.iter().filter(|operation| operation.f == "read");
    let last_read = reads.max_by_key(|read| read.start)?;
    let last_read_start = last_read.start;
    let nemesis = history.nemesis.iter().map(|event| event.index);
    let last_nemesis_event = nemesis.filter(|index| *index < last_read.index).max();
    // A read that began before the last change had ended cannot be final.
    if last_read_start <= last_change_end {
        return None;
    }

    let mut history = history.clone();
    for read in history.operations.iter_mut().filter(|operation| operation.f == "read") {
        let follows_changes = read.start > last_change_end && Some(read.index) > last_nemesis_event;
        let overlaps_last_read =
            answer_and_end(read).is_some_and(|(_, end)| end >= last_read_start);
        if follows_changes && overlaps_last_read {
            read.input = FINAL.into();
        }
    }
    Some(history)
}

/// Returns the header of a counterexample that leaves out the `earlier` operations on a key. The initial value is the
/// state after these operations.
#[must_use]
pub fn counterexample_header(header: &Header, key: Option<&str>, earlier: &Earlier) -> Header {
    // A state that is valid JSON, such as a number, becomes that JSON value. Any other state
    // becomes a string.
    let value = serde_json::from_str(&earlier.state);
    header.for_remainder(
        key,
        value.unwrap_or_else(|_| earlier.state.clone().into()),
        earlier.operations,
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::by_name;
    use crate::promise::tests::{Line, Line::*, history, options};

    /// The last read counts as final if it began after the last add had ended.
    #[test]
    fn a_history_from_elsewhere_need_not_mark_its_final_reads() {
        let told = |lines: &[Line]| {
            let mut history = history("g-set", lines);
            history.order = Order::Position;
            judge(by_name("g-set").unwrap(), &history, &options()).unwrap().ruling
        };
        let lines =
            |last| [Ok("add", "1", "1"), Ok("read", "null", "[]"), Ok("read", "null", last)];
        assert_eq!(told(&lines("[1]")), Verdict::Valid);
        assert_eq!(told(&lines("[]")), Verdict::Invalid);
        let mut later = lines("[]").to_vec();
        later.push(Ok("add", "2", "2"));
        assert_eq!(told(&later), Verdict::Unknown);

        let mut unanswered = lines("[]").to_vec();
        unanswered.push(Fail("read", "null"));
        assert_eq!(told(&unanswered), Verdict::Unknown, "the final read is the one that failed");
    }
}
