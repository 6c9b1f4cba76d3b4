//! The check `power`: a run in which nothing could go wrong proves nothing.

mod unanswered;

use super::{Check, Facts, OutcomeCounts, Verdict};
use history::Outcome;
use std::collections::BTreeMap;

/// Checks that every invoked function succeeded at least once, and that every node answered clients. Compare-and-set and
/// delete are exempt if the system rejects them as unsupported.
///
/// The message says which functions are missing, how many operations overlapped on a key,
/// how often a compare-and-set succeeded, and how many reads overlapped a change of leader.
#[must_use]
pub fn power(facts: &Facts<'_>, reads_across_leader_change: u64) -> Check {
    let power = workloads::workload_coverage(facts.history, facts.functions);
    let ok: u64 = power.functions.values().map(|tally| tally.ok).sum();
    let has_keys = facts.history.operations.iter().any(|operation| operation.key.is_some());
    let scope = if has_keys { "on one key" } else { "at once" };
    let mut message =
        format!("up to {} open {scope}, mean {:.1}", power.concurrency.max, power.concurrency.mean);
    if let Some(cas) = &power.cas {
        message.push_str(&format!(" · cas won {:.0} %", cas.success_rate * 100.0));
    }
    if !facts.requested.is_empty() {
        message.push_str(&format!(" · {reads_across_leader_change} reads across a leader change"));
    }
    if !power.unsupported.is_empty() {
        message.push_str(&format!(" · no {} here", power.unsupported.join(" and no ")));
    }
    let senseless = meaningless_answers(facts);
    let unanswered = unanswered::describe(facts);
    let mut hint = "a longer `--time` gives every function more chances";
    let ruling = if senseless > 0 {
        message = format!("{senseless} answers did not match their requests");
        Verdict::Unknown
    } else if ok == 0 {
        message = "no operation succeeded, so nothing was observed".to_owned();
        Verdict::Unknown
    } else if is_idle_until_last_heal(facts) {
        message = "no operation succeeded before the last fault ended, so nothing could be lost"
            .to_owned();
        Verdict::Unknown
    } else if let Some(unanswered) = unanswered {
        (message, hint) = (unanswered, unanswered::HINT);
        Verdict::Unknown
    } else if power.never_ok.is_empty() {
        Verdict::Valid
    } else {
        message = format!("no {} ever succeeded", power.never_ok.join(" and no "));
        Verdict::Unknown
    };
    let mut check = Check::new("power", ruling, message)
        .fact("concurrency_max", power.concurrency.max)
        .fact("concurrency_mean", power.concurrency.mean)
        .fact("reads_across_leader_change", reads_across_leader_change);
    if !power.unsupported.is_empty() {
        check = check.fact("unsupported", power.unsupported.clone());
    }
    if let Some(cas) = &power.cas {
        check = check.fact("cas_success_rate", cas.success_rate);
    }
    if ruling == Verdict::Unknown && senseless == 0 {
        check.hints.push(hint.to_owned());
    }
    for f in &power.never_issued {
        check.warnings.push(format!("no {f} was issued; try a longer `--time`"));
    }
    check
}

/// Returns whether all faults were over before the first operation succeeded.
fn is_idle_until_last_heal(facts: &Facts<'_>) -> bool {
    let Some(healed) = facts.last_heal().filter(|_| !facts.injections.is_empty()) else {
        return false;
    };
    let is_in_time =
        |outcome: &Outcome| matches!(outcome, Outcome::Ok { time, .. } if *time <= healed);
    !facts.history.operations.iter().any(|operation| is_in_time(&operation.outcome))
}

/// Returns a warning if functions were invoked but never succeeded. This is for histories from a
/// file, to which [`power`] does not apply.
#[must_use]
pub fn unsuccessful(facts: &Facts<'_>, counts: &BTreeMap<String, OutcomeCounts>) -> Vec<String> {
    let is_file = facts.nodes == 0;
    if !is_file || counts.values().all(|count| count.ok > 0) {
        return Vec::new();
    }
    let stated = facts.history.header.operations.as_ref();
    let is_expected = |f: &String| stated.is_none_or(|functions| functions.contains(f));
    let found = workloads::unsuccessful_functions(facts.history);
    found.iter().filter(|one| is_expected(&one.f)).map(ToString::to_string).collect()
}

/// Counts the malformed answers that cannot be attributed to the system with certainty. Such an answer proves nothing,
/// so the run must not be valid. If the answer certainly comes from the system, it is a violation in the workload's own
/// check instead.
fn meaningless_answers(facts: &Facts<'_>) -> usize {
    let protocol = |outcome: &Outcome| match outcome {
        Outcome::Info { error, .. } => error.as_deref() == Some(workloads::WRONG_ANSWER),
        _ => false,
    };
    facts.history.operations.iter().filter(|operation| protocol(&operation.outcome)).count()
}
