//! Judges a history by the isolation level that the system promised.

use super::collect::{Attribution, Rewrites, collect, collect_with};
use super::findings::Findings;
pub use super::findings::{IsolationJudgement, LevelFinding};
use super::promise::LevelsToCheck;
use super::{StreamedTransactions, Transactions};
use crate::decode::{self, append};
use crate::{DecodeError, JudgeOptions};
use checker::specs::list;
use checker::transactions::{
    Anomaly, AnomalyKind, DataType, Level, Report, TxnId, Undecided, check,
};
use checker::{Judgement, Ruling};
use history::{History, Order};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io::Read;

/// Judges a history.
///
/// # Errors
/// A [`DecodeError`] that names the first operation that is not a transaction.
pub(super) fn judge(
    workload: Transactions,
    history: &History,
    options: &JudgeOptions<'_>,
) -> Result<IsolationJudgement, DecodeError> {
    let data_type = workload.data_type();
    let header = &history.header;
    let mut stated = std::iter::once(&header.initial).chain(header.initial_values.values());
    let is_empty = |value: &Value| value.is_null() || value.as_array().is_some_and(Vec::is_empty);
    if data_type == DataType::List
        && let Some(initial) = stated.find(|value| !is_empty(value))
    {
        let problem = "lists must start empty; record their first elements as appends".to_owned();
        return Err(DecodeError::of_initial(initial, problem));
    }
    let collected = collect(data_type, history)?;
    let to_check = LevelsToCheck::new(workload.default_promise(), &history.header);
    let levels = to_check.levels();
    let report = match collected.rewrites.is_empty() {
        true => check(&collected.transactions, &levels, options.limits, options.stop),
        false => check_rewritten(history, &collected.rewrites, &levels, options)?,
    };
    let promised = to_check.promise.sufficient;
    let is_ambiguous = is_ambiguous(&report, promised);
    let needs_search = data_type == DataType::List
        && promised == Level::StrictSerializable
        && (options.certify || is_ambiguous);
    let findings = Findings {
        data_type,
        report: &report,
        names: &collected.names,
        limit_bytes: options.limits.bytes,
        rewritten_initial: collected.rewrites.keys().next().copied(),
        operation: &|txn| history.operations.get(txn as usize),
    };
    let mut judged = findings.judgement(to_check);
    if needs_search {
        let judgement = search(history, options)?;
        if is_ambiguous || judgement.ruling != Ruling::Unknown {
            judged.decide_strict(judgement);
            return Ok(judged);
        }
    }
    judged.add_impossible(&collected.impossible);
    Ok(judged)
}

/// Checks registers whose initial value was also written, so that reads of that value are
/// ambiguous.
///
/// A level is violated if it is violated without the ambiguous reads. It holds if it holds under at
/// least one attribution of these reads to versions. Otherwise it is unknown.
fn check_rewritten(
    history: &History,
    rewrites: &Rewrites,
    levels: &[Level],
    options: &JudgeOptions<'_>,
) -> Result<Report, DecodeError> {
    let check_with = |attribution, levels: &[Level]| {
        let collected = collect_with(DataType::Register, history, rewrites, attribution)?;
        Ok(check(&collected.transactions, levels, options.limits, options.stop))
    };
    let mut report = check_with(Attribution::Unknown, levels)?;
    let valid = report.levels.iter().filter(|found| found.ruling == Ruling::Valid);
    let mut open: Vec<Level> = valid.map(|found| found.level).collect();
    for guess in
        [Attribution::WrittenOnceBegun, Attribution::WrittenOnceEnded, Attribution::Initial]
    {
        if !open.is_empty() {
            let found = check_with(guess, &open)?.levels.into_iter();
            open = found.filter(|one| one.ruling != Ruling::Valid).map(|one| one.level).collect();
        }
    }
    for found in report.levels.iter_mut().filter(|found| open.contains(&found.level)) {
        found.ruling = Ruling::Unknown;
    }
    Ok(report)
}

/// Returns whether a level is undecided because a value was written twice, so that the dependencies are unknown.
fn is_ambiguous(report: &Report, level: Level) -> bool {
    let found = report.levels.iter().find(|found| found.level == level);
    let undecided = found.and_then(|found| found.undecided);
    matches!(undecided, Some(Undecided::WrittenTwice { .. }))
}

/// Searches for a strictly serializable order. Unlike the dependency check, this can decide
/// histories in which a value was appended twice.
fn search(history: &History, options: &JudgeOptions<'_>) -> Result<Judgement, DecodeError> {
    let lists = append::ListDecoder::of(&history.operations);
    decode::judge(&lists, &list::Transactions(BTreeMap::new()), history, options)
}

/// Judges streamed transactions. `again` reopens the input, to read the operations that prove a
/// violation. Returns these operations with the judgement, or `None` if the caller must fall back
/// to the general reader.
pub(super) fn judge_streamed<R: Read + Send>(
    streamed: &StreamedTransactions,
    again: impl FnOnce() -> Option<R>,
    options: &JudgeOptions<'_>,
) -> Option<(IsolationJudgement, History)> {
    let to_check = LevelsToCheck::new(streamed.workload().default_promise(), &streamed.header);
    let levels = to_check.levels();
    let report = check(&streamed.transactions, &levels, options.limits, options.stop);
    // Leave these cases to the general reader, which tries other initial values and uses a search for repeated appends.
    let needs_more = |anomaly: &Anomaly| {
        anomaly.kind == AnomalyKind::UnwrittenValue && streamed.workload() != Transactions::Append
    };
    if is_ambiguous(&report, to_check.promise.sufficient) || report.anomalies.iter().any(needs_more)
    {
        return None;
    }
    let proof: BTreeSet<TxnId> =
        report.anomalies.iter().flat_map(|anomaly| anomaly.transactions.iter().copied()).collect();
    let history = match proof.is_empty() {
        true => History::from_events(streamed.header.clone(), Vec::new(), Order::Time).ok()?,
        false => streamed.select(again()?, &proof)?,
    };
    let places: HashMap<TxnId, usize> = proof.iter().copied().zip(0..).collect();
    let findings = Findings {
        data_type: streamed.workload().data_type(),
        report: &report,
        names: &streamed.names,
        limit_bytes: options.limits.bytes,
        rewritten_initial: None,
        operation: &|txn| history.operations.get(*places.get(&txn)?),
    };
    Some((findings.judgement(to_check), history))
}
