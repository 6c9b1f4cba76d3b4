//! The check `power`: a run in which nothing could go wrong proves nothing.

mod functions;
mod unanswered;

use crate::causes::errors::ErrorCounts;
use crate::evidence::facts::Facts;
use crate::{Check, CheckName, Doubt, OutcomeCounts, Reason, Subject, Turn, Verdict};
use history::{History, Operation, Outcome};
use records::event::Phase;
use std::collections::BTreeMap;
use workloads::{NeededAnswer, WorkloadCoverage};

/// After this many errors and no success, more attempts are unlikely to succeed.
const ENOUGH_ERRORS: u64 = 20;

/// A read that is not among this many operations of the work may belong only to the final reads.
const ENOUGH_OPERATIONS: usize = 100;

/// What messages call the operations that were invoked while clients worked.
const WORK: &str = "operations of the work";

const UNMATCHED_HINT: &str =
    "the errors in the history say what the client expected; check its settings";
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
    /// If few operations have `failed`, the run may only have been too short.
    fn doubt(&self, failed: u64, is_halted: bool) -> Doubt {
        if self.hint.is_none() && failed < ENOUGH_ERRORS {
            return Doubt::untested(Subject::Work, &self.message, Doubt::MORE_TIME);
        }
        Doubt::of_outage(is_halted, &self.message, self.hint.unwrap_or(ERRORS_HINT))
    }
}

/// Checks that every invoked function succeeded at least once, that reads and writes succeeded while clients worked,
/// and that every node answered clients. Compare-and-set and delete are exempt if the system rejects them as unsupported.
///
/// The message says which functions are missing, how many operations overlapped on a key,
/// how often a compare-and-set succeeded, and how many reads overlapped a change of leader.
/// `reads` are the functions of the workload that change nothing.
#[must_use]
pub(crate) fn power(
    facts: &Facts<'_>,
    reads: &[&str],
    reads_across_leader_change: u64,
    is_halted: bool,
) -> Check {
    let power = workloads::workload_coverage(facts.history, facts.functions);
    let unmatched = meaningless_answers(facts);
    let work = operations_of_work(facts);
    let weakness = weakness(facts, &work, &power.never_ok);

    let mut check =
        Check::passed(CheckName::Power, valid_message(facts, &power, reads_across_leader_change))
            .figure("concurrency_max", power.concurrency.max)
            .figure("concurrency_mean", power.concurrency.mean)
            .figure("reads_across_leader_change", reads_across_leader_change);
    if unmatched > 0 {
        let text = format!("{unmatched} answers did not match their requests");
        check.add_doubt(Doubt::suspicious(text, UNMATCHED_HINT));
        check.set_reason(Some(Reason::UnmatchedAnswers));
    }
    check.details.unsupported.clone_from(&power.unsupported);
    if let Some(cas) = &power.cas {
        check = check.figure("cas_success_rate", cas.success_rate);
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
        check = check.figure("errors", errors.to_json());
    }

    if let Some(weakness) = weakness {
        // If operations began to succeed only after the last heal, further ones do not help without a new fault.
        let needs_fault = work.iter().copied().any(is_ok) && is_idle_until_last_heal(facts, &work);
        let turn = if needs_fault { Turn::Round(None) } else { Turn::Operations };
        check.add_doubt(weakness.doubt(errors.failed(), is_halted).with_turn(turn));
    }

    check.warnings.extend(functions::warnings(facts, &work));
    for f in facts.functions {
        let subject = Subject::Case((*f).to_owned());
        if !power.never_issued.iter().any(|never| never == f) {
            check.tested.insert(subject);
        } else if !may_come_in_final_reads(f, reads, facts, &work) {
            let doubt = Doubt::untested(subject, format!("no {f} was issued"), Doubt::MORE_TIME);
            check.add_doubt(doubt.with_turn(Turn::Operations));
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

/// Returns whether the final reads are still to come, and may invoke the function `f`, which the `work` lacks.
fn may_come_in_final_reads(
    f: &str,
    reads: &[&str],
    facts: &Facts<'_>,
    work: &[&Operation],
) -> bool {
    let is_read = f == "drain" || reads.contains(&f);
    let are_to_come =
        facts.phase(Phase::Work).is_some() && facts.phase(Phase::FinalReads).is_none();
    is_read && are_to_come && work.len() >= ENOUGH_OPERATIONS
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

/// Returns the needed answers that a history lacks although their functions have succeeded.
fn unseen<'a>(needed: &'a [NeededAnswer], history: &History) -> Vec<&'a NeededAnswer> {
    let has_succeeded =
        |f: &&str| history.operations.iter().any(|call| call.f == *f && is_ok(call));
    let is_unseen =
        |it: &&NeededAnswer| it.functions.iter().all(has_succeeded) && !(it.is_in)(history);
    needed.iter().filter(is_unseen).collect()
}

fn describe_unseen(NeededAnswer { lack, defect, .. }: &NeededAnswer) -> String {
    format!("{lack}, so a system that {defect} might pass too")
}

/// Adds a doubt for each needed answer that a run lacks.
pub(super) fn expect_answers(check: &mut Check, needed: &[NeededAnswer], facts: &Facts<'_>) {
    let subject = |answer: &NeededAnswer| Subject::Case(answer.code.to_owned());
    check.tested.extend(needed.iter().map(subject));
    for answer in unseen(needed, facts.history) {
        let doubt = Doubt::untested(subject(answer), describe_unseen(answer), Doubt::MORE_TIME);
        check.add_doubt(doubt.with_turn(Turn::Operations));
    }
}

/// Lists the needed answers that a valid history lacks. A file gets only a warning, because it may have been recorded
/// to test something else.
pub(crate) fn note_unseen_answers(check: &mut Check, needed: &[NeededAnswer], facts: &Facts<'_>) {
    if check.verdict() != Verdict::Valid {
        return;
    }
    let unseen = unseen(needed, facts.history);
    if facts.nodes == 0 {
        check.warnings.extend(unseen.iter().copied().map(describe_unseen));
    }
    if !unseen.is_empty() {
        check.set_figure("unseen_answers", Vec::from_iter(unseen.iter().map(|answer| answer.code)));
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
