//! Judges a history whose file leaves something open: the order of micro-operations, the initial values, or the
//! writers that an excerpt lacks.
//!
//! A guess never accuses and never hides. If a history is invalid under one reading only, the verdict is unknown. If it
//! is invalid under all of them, the verdict shows the anomaly that remains under the most plausible one.

use super::collect::{Collected, collect};
use super::initial::{self, Start};
use super::judge::judge_collected;
use super::order::{Reordered, reordered};
use super::{Transactions, cut, folding};
use crate::{DecodeError, JudgeOptions, TransactionVerdict};
use checker::Verdict;
use checker::transactions::DataType;
use history::History;

/// Judges a history.
///
/// # Errors
/// A [`DecodeError`] that names the first operation that is not a transaction.
pub(super) fn judge(
    workload: Transactions,
    history: &History,
    options: &JudgeOptions<'_>,
) -> Result<TransactionVerdict, DecodeError> {
    let collected = collect(workload.data_type(), history)?;
    // An answer may look impossible only because it lists the steps in another order.
    let reordered = if collected.impossible.is_empty() { None } else { reordered(history) };
    let Some(Reordered { as_answered, as_asked }) = reordered else {
        return judge_from_any_start(workload, history, collected, options);
    };
    drop(collected);

    let judge = |history| {
        judge_from_any_start(workload, history, collect(workload.data_type(), history)?, options)
    };
    let mut verdict = judge(&as_asked)?;
    // If the order of the steps may matter, a verdict counts only if both orders give it.
    if let Some(as_answered) = &as_answered {
        let asked = verdict;
        verdict = judge(as_answered)?;
        let answered = &verdict.isolation.judgement;
        let asked = &asked.isolation.judgement;
        if answered.ruling != asked.ruling {
            let message = format!(
                "in the order of the completions, {}; in the order of the invocations, {}; record both in the order \
                 in which the client executed them",
                answered.message, asked.message
            );
            verdict.isolation.leave_undecided(message);
        }
    }

    let warning = "completions do not list the micro-operations as their invocations do, so they were matched by key";
    verdict.warnings.push(warning.to_owned());
    Ok(verdict)
}

/// Judges a history. If it is invalid and does not state its initial values, judges it again from those that its reads
/// suggest.
///
/// An invalid excerpt is judged again with the writers that were cut from it.
fn judge_from_any_start(
    workload: Transactions,
    history: &History,
    collected: Collected,
    options: &JudgeOptions<'_>,
) -> Result<TransactionVerdict, DecodeError> {
    let data_type = workload.data_type();
    let (mut as_written, may_start_otherwise) =
        judge_collected(workload, history, &collected, options)?;
    drop(collected);
    folding::fold_into_loss(&mut as_written, workload, history, options);
    if as_written.isolation.judgement.ruling != Verdict::Invalid {
        return Ok(as_written);
    }

    let start = if may_start_otherwise { initial::start(data_type, history) } else { None };
    if let Some(whole) = cut::with_writers(data_type, history, start.as_ref()) {
        return judge_excerpt(workload, &whole, options);
    }

    let Some(Start { history, assumption }) = start else { return Ok(as_written) };
    let (mut verdict, _) =
        judge_collected(workload, &history, &collect(data_type, &history)?, options)?;
    folding::fold_into_loss(&mut verdict, workload, &history, options);
    match (verdict.isolation.judgement.ruling, data_type) {
        (Verdict::Invalid, _) => verdict.warnings.push(format!(
            "the file does not say what the keys held at first; the verdict assumes that {assumption}, as the reads \
             suggest"
        )),
        // The caller's search for alternatives names the flag that settles it.
        (_, DataType::Register) => return Ok(as_written),
        (_, DataType::List) => verdict.isolation.leave_undecided(format!(
            "illegal if the lists were empty at first, but no violation is known if {assumption}; record their first \
             elements as appends"
        )),
    }
    Ok(verdict)
}

/// Judges an excerpt whose missing writers were supplied. It is never valid, because the system may have invented the
/// values.
fn judge_excerpt(
    workload: Transactions,
    whole: &History,
    options: &JudgeOptions<'_>,
) -> Result<TransactionVerdict, DecodeError> {
    let collected = collect(workload.data_type(), whole)?;
    let (mut verdict, _) = judge_collected(workload, whole, &collected, options)?;
    if verdict.isolation.judgement.ruling == Verdict::Invalid {
        let warning = "some values were read that no transaction in the file wrote; the verdict assumes that the file \
                       is an excerpt, and that their writers were left out";
        verdict.warnings.push(warning.to_owned());
    } else {
        let message = "some values were read that no transaction in the file wrote; no violation is known if the file \
                       is an excerpt, but if it is complete, pass `--initial null` (then it is invalid)";
        verdict.isolation.leave_undecided(message.to_owned());
    }
    Ok(verdict)
}

/// Returns the histories that [`judge`] may have judged in place of this one, the most likely first.
pub(super) fn readings(data_type: DataType, history: &History) -> Vec<History> {
    let ordered = reordered(history).map(|found| found.as_answered.unwrap_or(found.as_asked));
    let history = ordered.as_ref().unwrap_or(history);
    let start = initial::start(data_type, history);
    let whole = cut::with_writers(data_type, history, start.as_ref());
    whole.or(start.map(|start| start.history)).into_iter().chain(ordered).collect()
}
