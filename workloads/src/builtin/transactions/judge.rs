//! Judges a history by the isolation level that the system promised.

use super::Transactions;
use super::collect::{Attribution, Collected, Rewrites, collect_primary, collect_with};
use super::convergence::Convergence;
use super::findings::Findings;
use super::initial::may_start_otherwise;
use super::lost::{LossReport, Losses, Search};
use super::promise::{Criterion, LevelsToCheck};
use crate::decode::{self, append};
use crate::{DecodeError, JudgeOptions, TransactionVerdict};
use checker::specs::list;
use checker::transactions::{Cases, DataType, Level, Report, Undecided};
use checker::{CheckResult, Verdict};
use history::{Header, History};
use serde_json::Value;
use std::collections::BTreeMap;

/// From this many transactions on, a second thread looks for lost writes during the check.
const MANY_TRANSACTIONS: usize = 10_000;

/// Judges a history as it is written. Also returns whether other initial values might change the verdict.
///
/// # Errors
/// A [`DecodeError`] if the lists do not start empty.
pub(super) fn judge_collected(
    workload: Transactions,
    history: &History,
    collected: &Collected,
    options: &JudgeOptions<'_>,
) -> Result<(TransactionVerdict, bool), DecodeError> {
    let data_type = workload.data_type();
    refuse_filled_lists(data_type, &history.header)?;
    let mut to_check = LevelsToCheck::new(workload.default_promise(), &history.header);
    let promised = to_check.promise.level;
    let spares_replicas = collected.has_replica_reads && is_beyond_replicas(&to_check);

    let Collected { transactions, clock, rewrites, finals, .. } = collected;
    let promise = &to_check.promise.clone();
    let operations = &history.operations;
    let rewritten = &Vec::from_iter(rewrites.keys().map(|(key, _)| *key));
    let loss_search = Search { transactions, clock, finals, promise, operations, rewritten };

    let mut convergence = Convergence::Untested;
    if let Criterion::Convergence { has_final_reads } = &mut to_check.promise.criterion {
        convergence = Convergence::of(transactions, finals);
        *has_final_reads = !matches!(convergence, Convergence::Untested);
    }

    // With reads on replicas, the whole history need only be read-atomic. If it is, the promised level is then checked
    // on the transactions as the primary ordered them.
    let mut on_primary = None;
    if spares_replicas {
        on_primary = Some(to_check);
        to_check = stated(Level::ReadAtomic, &history.header);
    }

    // `rewrites` holds the initial values that were also written, which makes their reads
    // ambiguous.
    let ((mut report, mut cases), losses) = match rewrites.is_empty() {
        true => check_with_losses(&loss_search, &to_check, options),
        false => (check_rewritten(history, rewrites, &to_check, options)?, loss_search.run()),
    };

    let is_primary_judged =
        on_primary.is_some() && rewrites.is_empty() && holds(&report, Level::ReadAtomic);
    if is_primary_judged && let Some(on_primary) = on_primary {
        let primary = collect_primary(data_type, history)?.transactions;
        (report, cases) = on_primary.promise.check(&primary, &on_primary.levels(), options);
        to_check = on_primary;
    }

    let findings = Findings {
        data_type,
        report: &report,
        cases: &cases,
        names: &collected.names,
        transactions,
        limit_bytes: options.limits.bytes,
        rewritten_initial: rewrites.keys().next().copied(),
        operation: &|txn| history.operations.get(txn as usize),
    };
    let mut verdict = findings.judgement(to_check);
    let judged = &mut verdict.isolation;
    if is_primary_judged && judged.judgement.ruling == Verdict::Valid {
        judged.judgement.message += ", and reads on replicas are read-atomic";
    }

    match searched_verdict(data_type, promised, &report, history, options)? {
        Some(judgement) => judged.decide_strict(judgement),
        None => judged.add_impossible(&collected.impossible),
    }
    if let Convergence::Missed(divergence) = convergence {
        divergence.add_to(&mut verdict, &findings);
    }
    LossReport { findings: &findings, losses: &losses }.add_to(&mut verdict);
    verdict.is_durability_in_doubt &= promise.is_durable();

    Ok((verdict, may_start_otherwise(transactions, &report)))
}

/// Searches for a strictly serializable order of lists, to certify the history or to decide it despite repeated
/// appends. Returns `None` if the verdict of `report` stands.
fn searched_verdict(
    data_type: DataType,
    promised: Level,
    report: &Report,
    history: &History,
    options: &JudgeOptions<'_>,
) -> Result<Option<CheckResult>, DecodeError> {
    let is_ambiguous = is_ambiguous(report, promised);
    let needs_search = data_type == DataType::List
        && promised == Level::StrictSerializable
        && (options.certify || is_ambiguous);
    if !needs_search {
        return Ok(None);
    }
    let found = search(history, options)?;
    // A search that only had to certify the history does not replace a verdict with unknown.
    let replaces_report = is_ambiguous || found.ruling != Verdict::Unknown;
    Ok(replaces_report.then_some(found))
}

fn refuse_filled_lists(data_type: DataType, header: &Header) -> Result<(), DecodeError> {
    let mut stated = std::iter::once(&header.initial).chain(header.initial_values.values());
    let is_empty = |value: &Value| value.is_null() || value.as_array().is_some_and(Vec::is_empty);
    if data_type == DataType::List
        && let Some(initial) = stated.find(|value| !is_empty(value))
    {
        let problem = "lists must start empty; record their first elements as appends".to_owned();
        return Err(DecodeError::of_initial(initial, problem));
    }
    Ok(())
}

/// Returns whether the promise is a level that a primary offers and its asynchronous replicas do not.
pub(crate) fn is_beyond_replicas(to_check: &LevelsToCheck) -> bool {
    let level = to_check.promise.level;
    match to_check.promise.criterion {
        Criterion::Level => {
            level.implies(Level::SnapshotIsolation) && Level::Serializable.implies(level)
        }
        Criterion::Model(model) => model.weaker_level() == Some(Level::ReadAtomic),
        Criterion::Convergence { .. } | Criterion::Undefined => false,
    }
}

/// Returns the levels to check if the header promised `level`.
fn stated(level: Level, header: &Header) -> LevelsToCheck {
    LevelsToCheck::new(
        level,
        &Header { consistency: Some(level.name().to_owned()), ..header.clone() },
    )
}

/// Returns whether a level that implies `level` is known to hold.
fn holds(report: &Report, level: Level) -> bool {
    report.levels.iter().any(|found| found.ruling == Verdict::Valid && found.level.implies(level))
}

/// Checks the levels, and looks for lost writes.
///
/// If a level with fresh reads holds, nothing is lost and the search is skipped.
pub(super) fn check_with_losses(
    loss_search: &Search<'_>,
    to_check: &LevelsToCheck,
    options: &JudgeOptions<'_>,
) -> ((Report, Cases), Losses) {
    // At this level every read shows all that was acknowledged before it.
    const FRESH: Level = Level::StrongSnapshotIsolation;
    let levels = to_check.levels();
    let check = || to_check.promise.check(loss_search.transactions, &levels, options);
    // No level that is checked can rule out losses, so the search need not wait for the check.
    if options.threads > 1
        && loss_search.transactions.len() >= MANY_TRANSACTIONS
        && !levels.iter().any(|level| level.implies(FRESH))
    {
        return std::thread::scope(|scope| {
            let losses = scope.spawn(|| loss_search.run());
            (check(), losses.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
        });
    }
    let (report, cases) = check();
    let losses = if holds(&report, FRESH) { Losses::default() } else { loss_search.run() };
    ((report, cases), losses)
}

/// Checks registers whose initial value was also written, so that reads of that value are
/// ambiguous.
///
/// A level is violated if it is violated without the ambiguous reads. It holds if it holds under at
/// least one attribution of these reads to versions. Otherwise it is unknown.
fn check_rewritten(
    history: &History,
    rewrites: &Rewrites,
    to_check: &LevelsToCheck,
    options: &JudgeOptions<'_>,
) -> Result<(Report, Cases), DecodeError> {
    let check_with = |attribution, levels: &[Level]| {
        let collected = collect_with(DataType::Register, history, rewrites, attribution)?;
        Ok(to_check.promise.check(&collected.transactions, levels, options))
    };

    let (mut report, cases) = check_with(Attribution::Unknown, &to_check.levels())?;
    // A level that holds without the ambiguous reads must still hold under one of the guesses.
    let valid = report.levels.iter().filter(|found| found.ruling == Verdict::Valid);
    let mut unconfirmed: Vec<Level> = valid.map(|found| found.level).collect();
    for guess in
        [Attribution::WrittenOnceBegun, Attribution::WrittenOnceEnded, Attribution::Initial]
    {
        if unconfirmed.is_empty() {
            break;
        }
        let (guessed, _) = check_with(guess, &unconfirmed)?;
        let not_valid = guessed.levels.iter().filter(|found| found.ruling != Verdict::Valid);
        unconfirmed = not_valid.map(|found| found.level).collect();
    }

    for found in report.levels.iter_mut().filter(|found| unconfirmed.contains(&found.level)) {
        found.ruling = Verdict::Unknown;
    }
    Ok((report, cases))
}

/// Returns whether a level is undecided because a value was written twice, so that the dependencies are unknown.
pub(super) fn is_ambiguous(report: &Report, level: Level) -> bool {
    let found = report.levels.iter().find(|found| found.level == level);
    let undecided = found.and_then(|found| found.undecided);
    matches!(undecided, Some(Undecided::WrittenTwice { .. }))
}

/// Searches for a strictly serializable order. Unlike the dependency check, this can decide
/// histories in which a value was appended twice.
fn search(history: &History, options: &JudgeOptions<'_>) -> Result<CheckResult, DecodeError> {
    let lists = append::ListDecoder::of(&history.operations);
    decode::judge(&lists, &list::Transactions(BTreeMap::new()), history, options)
}
