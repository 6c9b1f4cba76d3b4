//! Judges large files of transactions without keeping their operations in memory.
//!
//! A second pass reads only the operations that prove a violation. Files that the fast reader does not support are left
//! to the general reader, which gives the same verdict.

use super::input::{self, PlainInput};
use super::limited::LimitedReader;
use super::{CheckInput, CheckOptions, CheckOutput, judge_options, stop_reason};
use crate::verdict::{
    self, Check, Coverage, Facts, HarnessFacts, OutcomeCounts, Ruling, Seconds, VerdictDocument,
};
use checker::Halt;
use history::{Header, History, Order};
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::time::{Duration, Instant};
use workloads::{StreamedTransactions, Workload};

/// The minimum file size for the fast reader, in bytes.
const SMALLEST_BYTES: u64 = 1 << 20;

/// Judges the history at `path`. Returns `None` if the general reader must read the file.
pub(super) fn judge(path: &Path, options: &CheckOptions) -> Option<CheckOutput> {
    let is_supported =
        !options.independent && options.initial.is_none() && !options.certify && !options.prove;
    if !is_supported || path.metadata().ok()?.len() < SMALLEST_BYTES {
        return None;
    }
    let PlainInput { format, input } = input::open_plain(path, options.format)?;
    let (workload, consistency) = (options.workload.as_deref(), options.consistency.as_deref());
    let stop = super::stop(options);
    let mut input = LimitedReader::new(input, options.memory_bytes, &stop);
    let Some(transactions) = StreamedTransactions::read(&mut input, format, workload, consistency)
    else {
        return unread(path, "isolation", options, input.halt?);
    };
    let started = Instant::now();
    let again = || input::open_plain(path, options.format).map(|opened| opened.input);
    let judge_options = judge_options(options, &stop);
    // If the checker panics, fall back to the general reader, which reports the panic.
    let judged = catch_unwind(AssertUnwindSafe(|| transactions.judge(again, &judge_options)));
    let (judged, history) = judged.ok()??;
    let workload: &dyn Workload = workloads::by_name(&history.header.workload)?;
    let facts = Facts {
        requested: &[],
        nodes: 0,
        own_clients: false,
        recovery_claimed: true,
        recovery_limit: Duration::ZERO,
        functions: workload.functions(),
        history: &history,
        injections: &[],
        observations: &[],
    };
    let (check, orders) = verdict::isolation(workload, &facts, judged, &|| stop_reason(options));
    let counts =
        OutcomeCounts { ok: transactions.ok, fail: transactions.fail, info: transactions.info };
    let document = VerdictDocument {
        format: VerdictDocument::FORMAT,
        verdict: check.verdict,
        provisional: false,
        checks: vec![check],
        counts: BTreeMap::from([("txn".to_owned(), counts)]),
        coverage: Coverage::default(),
        harness: HarnessFacts::default(),
        seconds: Seconds {
            run: transactions.end.as_seconds(),
            work: 0.0,
            check: started.elapsed().as_secs_f64(),
        },
        run: input::name(path),
    };
    // Freeing the arrays is slow, and the process is about to exit.
    std::mem::forget(transactions);
    Some(CheckOutput {
        recorded: CheckInput::of_history(input::name(path), history),
        document,
        orders,
    })
}

/// Returns the verdict for a file whose reading was cut short by a time or memory limit.
pub(super) fn unread(
    path: &Path,
    check: &str,
    options: &CheckOptions,
    halt: Halt,
) -> Option<CheckOutput> {
    let (reason, hint) = match halt {
        Halt::Bytes => (
            format!("the memory limit of {} MiB was reached", options.memory_bytes >> 20),
            "allow more memory: `harness check … --memory 8GiB`",
        ),
        _ => (stop_reason(options), "allow more time: `harness check … --budget 10m`"),
    };
    let message = format!("{reason} before the whole file was read");
    let mut check = Check::new(check, Ruling::Unknown, message);
    check.hints.push(hint.to_owned());
    let name = input::name(path);
    let document = VerdictDocument {
        provisional: false,
        verdict: Ruling::Unknown,
        checks: vec![check],
        ..VerdictDocument::provisional(&name)
    };
    let history = History::from_events(Header::new("unread"), Vec::new(), Order::Time).ok()?;
    Some(CheckOutput {
        recorded: CheckInput::of_history(name, history),
        document,
        orders: Vec::new(),
    })
}
