//! The check `power`: a run in which nothing could go wrong proves nothing.

mod functions;
mod unanswered;

use super::shortfall::{Remedy, Shortfall};
use crate::verdicts::causes::errors::ErrorCounts;
use crate::verdicts::evidence::facts::Facts;
use crate::verdicts::fact::{self, FactKey};
use crate::verdicts::{Check, CheckName, OutcomeCounts, Reason, Verdict};
use history::{History, Operation, Outcome};
use records::event::Phase;
use std::collections::BTreeMap;
use workloads::{NeededAnswer, WorkloadCoverage};

/// After this many errors and no success, more attempts are unlikely to succeed.
const ENOUGH_ERRORS: u64 = 20;

/// A function that is not among this many operations of the work may belong only to the final reads.
const ENOUGH_OPERATIONS: usize = 100;

/// What messages call the operations that were invoked while clients worked.
const WORK: &str = "operations of the work";

/// The fact of a check that lists the codes of the needed answers that never came.
const UNSEEN_ANSWERS: FactKey<Vec<&str>> = FactKey::new("unseen_answers");
const TIME_HINT: &str = "a longer `--time` gives every function more chances";
const ERRORS_HINT: &str = "the clients' errors and the nodes' logs may say why; `--faults none` shows whether the \
    system and its client work without faults";

/// Why a run could not have found a bug.
struct Weakness<'a> {
    message: String,
    /// The operations whose errors may explain it.
    operations: Vec<&'a Operation>,
    /// What to call these operations.
    what: &'static str,
    /// The advice, unless it depends on the number of errors.
    hint: Option<&'static str>,
}

impl Weakness<'_> {
    /// Adds the advice to the check. If few operations have `failed`, the run may only have been too short.
    fn add_hint(&self, check: &mut Check, failed: u64) {
        let is_too_short = self.hint.is_none() && failed < ENOUGH_ERRORS;
        let default_hint = if is_too_short { TIME_HINT } else { ERRORS_HINT };
        check.hints.push(self.hint.unwrap_or(default_hint).to_owned());
        if is_too_short {
            check.set(fact::TOO_SHORT, true);
        }
    }
}

/// Checks that every invoked function succeeded at least once, that reads and writes succeeded while clients worked,
/// and that every node answered clients. Compare-and-set and delete are exempt if the system rejects them as unsupported.
///
/// The message says which functions are missing, how many operations overlapped on a key,
/// how often a compare-and-set succeeded, and how many reads overlapped a change of leader.
#[must_use]
pub(crate) fn power(facts: &Facts<'_>, reads_across_leader_change: u64) -> Check {
    let power = workloads::workload_coverage(facts.history, facts.functions);
    let unmatched = meaningless_answers(facts);
    let work = operations_of_work(facts);
    let weakness = weakness(facts, &work, &power.never_ok);

    let (verdict, message) = if unmatched > 0 {
        (Verdict::Unknown, format!("{unmatched} answers did not match their requests"))
    } else if let Some(weakness) = &weakness {
        (Verdict::Unknown, weakness.message.clone())
    } else {
        (Verdict::Valid, valid_message(facts, &power, reads_across_leader_change))
    };

    let mut check = Check::of(CheckName::Power, verdict, message)
        .fact("concurrency_max", power.concurrency.max)
        .fact("concurrency_mean", power.concurrency.mean)
        .with(fact::READS_ACROSS_LEADER_CHANGE, reads_across_leader_change);
    check.set_reason((unmatched > 0).then_some(Reason::UnmatchedAnswers));
    if !power.unsupported.is_empty() {
        check = check.with(fact::UNSUPPORTED, power.unsupported.clone());
    }
    if let Some(cas) = &power.cas {
        check = check.fact("cas_success_rate", cas.success_rate);
    }

    // Show the errors of the operations that make the run weak, or else those of the whole work.
    let (operations, what) = match &weakness {
        Some(weakness) => (&weakness.operations, weakness.what),
        None => (&work, WORK),
    };
    let errors = ErrorCounts::of(operations.iter().copied());
    if let Some(text) = errors.describe(what)
        && (weakness.is_some() || errors.are_mostly_errors())
    {
        check.warnings.push(text);
        check = check.fact("errors", errors.to_json());
    }

    if unmatched == 0
        && let Some(weakness) = weakness
    {
        weakness.add_hint(&mut check, errors.failed());
    }

    check.warnings.extend(functions::warnings(facts, &work));
    if !has_ended_before_final_reads(facts) {
        for f in &power.never_issued {
            check.warn_of_time(format!("no {f} was issued; try a longer `--time`"));
        }
    }
    check
}

/// Returns the figures that say how hard the workload pressed the system.
fn valid_message(
    facts: &Facts<'_>,
    power: &WorkloadCoverage,
    reads_across_leader_change: u64,
) -> String {
    let has_keys = facts.history.operations.iter().any(|operation| operation.key.is_some());
    let scope = if has_keys { "on one key" } else { "at once" };
    let mut message = format!(
        "up to {} operations in progress {scope}, mean {:.1}",
        power.concurrency.max, power.concurrency.mean
    );

    if let Some(cas) = &power.cas {
        message.push_str(&format!(
            " · {:.0} % of compare-and-sets succeeded",
            cas.success_rate * 100.0
        ));
    }
    if !facts.requested.is_empty() && facts.has_leaders() {
        let reads = if reads_across_leader_change == 1 { "read" } else { "reads" };
        message += &format!(" · {reads_across_leader_change} {reads} across a leader change");
    }
    if !power.unsupported.is_empty() {
        message.push_str(&format!(" · no {} here", power.unsupported.join(" and no ")));
    }
    message
}

/// Returns whether the work began but the final reads did not. Some functions are only invoked in the final reads.
fn has_ended_before_final_reads(facts: &Facts<'_>) -> bool {
    facts.phase(Phase::Work).is_some() && facts.phase(Phase::FinalReads).is_none()
}

/// Returns what the clients of a run in progress have yet to see.
pub(super) fn shortfall(facts: &Facts<'_>) -> Option<Shortfall> {
    let power = workloads::workload_coverage(facts.history, facts.functions);
    let work = operations_of_work(facts);
    let text = match (weakness(facts, &work, &power.never_ok), power.never_issued.first()) {
        (Some(weakness), _) => weakness.message,
        (None, Some(f)) if work.len() < ENOUGH_OPERATIONS => format!("no {f} was issued"),
        (None, _) => return None,
    };
    // If operations began to succeed only after the last heal, further operations do not help without a new fault.
    let needs_fault = work.iter().copied().any(is_ok) && is_idle_until_last_heal(facts, &work);
    Some(Shortfall {
        remedy: if needs_fault { Remedy::Round(None) } else { Remedy::Operations },
        text,
    })
}

/// Returns the operations that were invoked while clients worked. Those before the work, and those of the recovery and
/// the final reads, meet neither faults nor each other.
fn operations_of_work<'a>(facts: &Facts<'a>) -> Vec<&'a Operation> {
    if facts.has_no_work() {
        return Vec::new();
    }
    let start = facts.phase(Phase::Work);
    let end = facts.phase(Phase::Heal);
    let is_of_work = |operation: &&Operation| {
        start.is_none_or(|start| operation.invoked >= start)
            && end.is_none_or(|end| operation.invoked < end)
    };
    facts.history.operations.iter().filter(is_of_work).collect()
}

fn is_ok(operation: &Operation) -> bool {
    matches!(operation.outcome, Outcome::Ok { .. })
}

/// Returns the most basic reason why the run could not have found a bug. `never_ok` are the functions without success.
///
/// `work` holds the operations of the work phase. The result carries the operations whose errors may explain it.
fn weakness<'a>(
    facts: &Facts<'a>,
    work: &[&'a Operation],
    never_ok: &[String],
) -> Option<Weakness<'a>> {
    if let Some(message) = lack_of_success(facts, work) {
        let message = message.to_owned();
        return Some(Weakness { message, operations: work.to_vec(), what: WORK, hint: None });
    }
    if let Some(message) = unanswered::describe(facts) {
        let settle = facts.phase(Phase::Settle);
        let operations =
            facts.history.operations.iter().filter(|operation| Some(operation.invoked) >= settle);
        let what = "operations after the work";
        let hint = Some(unanswered::HINT);
        return Some(Weakness { message, operations: operations.collect(), what, hint });
    }
    if never_ok.is_empty() && has_changed_nothing(facts, work) {
        let message = "no operation changed the state while clients worked".to_owned();
        let hint = Some("the answers in the history and the nodes' logs may say why");
        return Some(Weakness { message, operations: work.to_vec(), what: WORK, hint });
    }
    failing_functions(facts, work, never_ok)
}

/// Returns a message if no operation succeeded early enough for a fault to matter.
fn lack_of_success(facts: &Facts<'_>, work: &[&Operation]) -> Option<&'static str> {
    if !facts.history.operations.iter().any(is_ok) {
        Some("no operation succeeded, so nothing was observed")
    } else if !work.iter().copied().any(is_ok) {
        Some("no operation succeeded while clients worked")
    } else if is_idle_until_last_heal(facts, work) {
        Some("no operation succeeded before the last fault ended, so nothing could be lost")
    } else {
        None
    }
}

/// Returns a weakness if some functions never succeeded (`never_ok`), or if all writes or all reads of the `work` failed.
fn failing_functions<'a>(
    facts: &Facts<'a>,
    work: &[&'a Operation],
    never_ok: &[String],
) -> Option<Weakness<'a>> {
    let weak_functions = |message: String, operations| {
        Some(Weakness { message, operations, what: "such operations", hint: None })
    };

    if !never_ok.is_empty() {
        let failed = facts
            .history
            .operations
            .iter()
            .filter(|operation| never_ok.iter().any(|f| operation.f == f.as_str()));
        return weak_functions(
            format!("no {} ever succeeded", never_ok.join(" and no ")),
            failed.collect(),
        );
    }

    let reads = facts.properties().reads;
    let (tried_reads, tried_writes): (Vec<&Operation>, Vec<&Operation>) =
        work.iter().copied().partition(|operation| reads.contains(&operation.f.as_str()));
    for (kind, tried) in [("write", tried_writes), ("read", tried_reads)] {
        let has_success = tried.iter().copied().any(is_ok);
        if tried.is_empty() || has_success {
            continue;
        }
        return weak_functions(format!("no {kind} succeeded while clients worked"), tried);
    }
    None
}

/// Returns whether changes were tried in the `work` of a run with a model, and none is known to have had an effect.
fn has_changed_nothing(facts: &Facts<'_>, work: &[&Operation]) -> bool {
    let Some(effects) = facts.effects else { return false };
    let is_change = |operation: &&&Operation| !effects.reads.contains(&operation.f.as_str());
    let mut changes = work.iter().filter(is_change).peekable();
    changes.peek().is_some()
        && changes.all(|change| !is_ok(change) || facts.changed_nothing(change))
}

/// Returns whether all faults were over before the first operation of the work succeeded.
fn is_idle_until_last_heal(facts: &Facts<'_>, work: &[&Operation]) -> bool {
    if facts.injections.is_empty() {
        return false;
    }
    let Some(healed) = facts.last_heal() else { return false };
    let is_in_time =
        |outcome: &Outcome| matches!(outcome, Outcome::Ok { time, .. } if *time <= healed);
    !work.iter().any(|operation| is_in_time(&operation.outcome))
}

/// Returns a warning if functions were invoked but never succeeded. This is for histories from a
/// file, to which [`power`] does not apply.
#[must_use]
pub(crate) fn unsuccessful(
    facts: &Facts<'_>,
    counts: &BTreeMap<String, OutcomeCounts>,
) -> Vec<String> {
    let is_file = facts.nodes == 0;
    if !is_file || counts.values().all(|count| count.ok > 0) {
        return Vec::new();
    }
    let stated = facts.history.header.operations.as_ref();
    let is_expected = |f: &String| stated.is_none_or(|functions| functions.contains(f));
    let found = workloads::unsuccessful_functions(facts.history);
    found.iter().filter(|function| is_expected(&function.f)).map(ToString::to_string).collect()
}

/// Warns of each needed answer that a valid history lacks.
///
/// The verdict stays valid: a correct system cannot be made to give these answers in every run, and a file may have been
/// recorded to test something else.
pub(crate) fn note_unseen_answers(
    check: &mut Check,
    needed: &[NeededAnswer],
    history: &History,
    counts: &BTreeMap<String, OutcomeCounts>,
) {
    if check.verdict != Verdict::Valid {
        return;
    }
    let has_succeeded = |f: &&str| counts.get(*f).is_some_and(|count| count.ok > 0);
    for NeededAnswer { code, functions, lack, defect, is_in, .. } in needed {
        if functions.iter().all(has_succeeded) && !is_in(history) {
            check.warnings.push(format!("{lack}, so a system that {defect} might pass too"));
            check.push(UNSEEN_ANSWERS, *code);
        }
    }
}

/// Counts the malformed answers that cannot be attributed to the system with certainty. Such an answer proves nothing,
/// so the run must not be valid. If the answer certainly comes from the system, it is a violation in the workload's own
/// check instead.
fn meaningless_answers(facts: &Facts<'_>) -> usize {
    // A built-in client of a system file describes the answer, but the mistake may be in the file.
    let is_run_with_other_clients = facts.nodes > 0 && !facts.own_clients;
    let is_meaningless = |outcome: &Outcome| match outcome {
        Outcome::Info { error, .. } => error.as_deref().is_some_and(|error| {
            error == workloads::WRONG_ANSWER
                || is_run_with_other_clients && workloads::wrong_answer(error).is_some()
        }),
        _ => false,
    };
    facts.history.operations.iter().filter(|operation| is_meaningless(&operation.outcome)).count()
}
