//! Judges large files of transactions without keeping their operations in memory.
//!
//! A second pass reads only the operations that prove a violation. Files that the fast reader does not support are left
//! to the general reader, which gives the same verdict.

use super::limited::ReadLimits;
use super::{
    CheckInput, CheckOptions, CheckOutput, input, judge_options, readings, stop_reason, unread,
};
use crate::checks::coverage::files;
use crate::evidence::facts::Facts;
use crate::{Check, CheckName, OutcomeCounts, Seconds, Verdict, VerdictDocument};
use history::{ForeignOptions, Format, Guess, Header, History, Order, read_foreign};
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::time::Instant;
use workloads::{StreamedTransactions, Workload};

/// The minimum file size for the fast reader, in bytes.
const SMALLEST_BYTES: u64 = 1 << 20;

/// How many lines are searched for fields that the fast reader must not ignore.
const SAMPLED_LINES: usize = 2000;

/// Judges the history at `path`. Returns `None` if the general reader must read the file.
pub(super) fn judge(path: &Path, limits: &ReadLimits<'_>) -> Option<CheckOutput> {
    let options = limits.options;
    let is_supported = input::foreign_flag(options).is_none()
        && options.initial.is_none()
        && !options.certify
        && !options.prove;
    if !is_supported || path.metadata().ok()?.len() < SMALLEST_BYTES {
        return None;
    }

    let (format, input) = input::open_plain(path, limits)?;
    let exported = exported_settings(format, &input.beginning);
    if exported.as_ref().is_some_and(needs_general_reader) {
        return None;
    }

    let header = exported.as_ref().map(|history| &history.header);
    let workload = options.workload.as_deref().or(header.map(|header| &*header.workload));
    let consistency =
        options.consistency.as_deref().or(header.and_then(|header| header.consistency.as_deref()));
    let guesses = first_guesses(format, &input.beginning);
    if guesses.iter().any(|guess| readings::can_accuse(guess, usize::MAX)) {
        return None;
    }
    let Some(transactions) =
        StreamedTransactions::read(input.whole(), format, workload, consistency)
    else {
        return unread(path, CheckName::Isolation, limits);
    };

    let started = Instant::now();
    let stop = super::stop(options, limits.started);
    // A violation that was found gets its proof, however late. This pass keeps only a few lines.
    let unlimited = CheckOptions { format: Some(format), ..CheckOptions::unlimited() };
    let unlimited = ReadLimits::new(&unlimited);
    let reopen = || input::open_plain(path, &unlimited).map(|(_, input)| input.whole());
    let judge_options = judge_options(options, &stop);
    // If the checker panics, fall back to the general reader, which reports the panic.
    let judged = catch_unwind(AssertUnwindSafe(|| transactions.verdict(reopen, &judge_options)));
    let Ok(Some((judged, mut history))) = judged else { return None };

    let workload: &dyn Workload = workloads::by_name(&history.header.workload)?;
    records::plan::workload::check_model(workload, history.header.consistency.as_deref()).ok()?;
    // Only the general reader sees whether all answers have the odd form that those of the proof have.
    history.workload_assumed = format == Format::Edn && options.workload.is_none();
    if workloads::notation(workload, &history).is_some() {
        return None;
    }

    let facts = Facts { functions: workload.functions(), ..Facts::of(&history) };
    let (mut check, orders) =
        crate::checks::workload::isolation(workload, &facts, judged.isolation, &|| {
            stop_reason(options)
        });
    // Only the general reader can try other readings.
    if check.verdict() == Verdict::Invalid && !guesses.is_empty() {
        return None;
    }
    check.warnings.extend(judged.warnings);
    // Do not advise a weaker isolation level if writes may be lost, because that level would hide the loss.
    if judged.lost_writes > 0 || judged.is_durability_in_doubt {
        check.details.advised_level = None;
    }

    let document = document(path, check, &transactions, started);
    // Freeing the arrays is slow, and the process is about to exit.
    std::mem::forget(transactions);
    Some(CheckOutput {
        recorded: CheckInput::of_history(input::name(path), history),
        document,
        orders,
    })
}

fn document(
    path: &Path,
    check: Check,
    transactions: &StreamedTransactions,
    started: Instant,
) -> VerdictDocument {
    let counts =
        OutcomeCounts { ok: transactions.ok, fail: transactions.fail, info: transactions.info };
    let period = |&(ok, other): &(u64, u64)| files::Period { ok, other };
    let periods = Vec::from_iter(transactions.outcomes_by_period().iter().map(period));
    let coverage = files::check(&check, &periods);
    VerdictDocument {
        counts: BTreeMap::from([("txn".to_owned(), counts)]),
        seconds: Seconds {
            run: transactions.end.as_seconds(),
            work: 0.0,
            check: started.elapsed().as_secs_f64(),
        },
        ..VerdictDocument::of(&input::name(path), [check].into_iter().chain(coverage).collect())
    }
}

/// Returns what the general reader has to guess about the first lines of Jepsen's EDN.
fn first_guesses(format: Format, beginning: &[u8]) -> Vec<Guess> {
    if format != Format::Edn {
        return Vec::new();
    }
    let lines = beginning.split_inclusive(|byte| *byte == b'\n').take(SAMPLED_LINES);
    let sample = &beginning[..lines.map(<[u8]>::len).sum()];
    let history = read_foreign(sample, &ForeignOptions::new(format));
    history.map(|history| history.guesses).unwrap_or_default()
}

/// Returns the first line of an EDN export as a history, which has the settings of the export.
fn exported_settings(format: Format, beginning: &[u8]) -> Option<History> {
    let line = beginning.split_inclusive(|byte| *byte == b'\n').next()?;
    let is_export = format == Format::Edn && String::from_utf8_lossy(line).contains(":harness {");
    if is_export { read_foreign(line, &ForeignOptions::new(format)).ok() } else { None }
}

/// Returns whether an export has settings that the fast reader ignores. It goes by the lines, and its keys start empty.
fn needs_general_reader(exported: &History) -> bool {
    let Header { initial, initial_values, .. } = &exported.header;
    exported.order == Order::Time
        || exported.left_out
        || !initial.is_null()
        || !initial_values.is_empty()
}
