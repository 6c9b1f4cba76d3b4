//! Warns of functions that did little although no fault was in effect.
//!
//! A correct system may be overloaded, or in a state that forbids a change. So no verdict rests on these warnings.

use super::is_ok;
use crate::causes::busy_machine::RATE_ADVICE;
use crate::evidence::facts::{Facts, completed};
use history::{Operation, Outcome};
use records::recovery::is_redirect;
use records::values::text::label;
use std::collections::BTreeMap;

/// Parts of the errors that mean a timeout, in lower case.
const TIMEOUTS: [&str; 3] = ["timeout", "timed", "deadline"];
/// The maximum length of a quoted error, in characters.
const ERROR_LIMIT: usize = 60;
/// Fewer unanswered calls are taken for chance.
const LEAST_UNANSWERED: usize = 5;
/// So is less than one in this many calls.
const CALLS_PER_UNANSWERED: usize = 20;
/// A function has stopped if its earlier rate would have given this many more effects.
const LEAST_MISSED_EFFECTS: usize = 20;

/// Returns the warnings about all functions. `work` holds the operations of the work phase.
pub(super) fn warnings(facts: &Facts<'_>, work: &[&Operation]) -> Vec<String> {
    let mut warnings = Vec::new();
    let subscriptions = facts.properties().subscriptions;
    for (f, calls) in by_function(work.iter().copied()) {
        if !facts.may_wait(f) && !subscriptions.contains(&f) {
            warnings.extend(unanswered(facts, f, &calls));
        }
    }
    // A system that has stopped serving altogether is left to the checks `recovery` and `crashes`.
    let operations = &facts.history.operations;
    let while_serving = operations.iter().rposition(is_ok).map_or(0, |last| last + 1);
    for (f, calls) in by_function(operations.iter().take(while_serving)) {
        warnings.extend(without_effect(facts, f, &calls));
    }
    warnings
}

fn by_function<'a>(
    operations: impl Iterator<Item = &'a Operation>,
) -> BTreeMap<&'a str, Vec<&'a Operation>> {
    let mut functions = BTreeMap::<_, Vec<_>>::new();
    for operation in operations {
        functions.entry(operation.f.as_str()).or_default().push(operation);
    }
    functions
}

/// Warns if many `calls` timed out or had an unknown outcome before the first fault.
fn unanswered(facts: &Facts<'_>, f: &str, calls: &[&Operation]) -> Option<String> {
    let first_fault = facts.injections.iter().map(|fault| fault.began).min();
    let mut all = 0;
    let mut errors = Vec::new();
    for call in calls {
        let Some(end) = completed(call) else { continue };
        let may_have_met_fault = first_fault.is_some_and(|began| began <= end);
        if may_have_met_fault {
            continue;
        }
        all += 1;
        if is_timeout(error(call)) || matches!(call.outcome, Outcome::Info { .. }) {
            errors.push(error(call));
        }
    }

    let count = errors.len();
    if count < LEAST_UNANSWERED || count * CALLS_PER_UNANSWERED < all {
        return None;
    }

    let timeouts = errors.iter().filter(|error| is_timeout(error)).count();
    Some(match errors.iter().find(|error| !is_timeout(error)) {
        Some(other) if timeouts < LEAST_UNANSWERED => format!(
            "without any fault, {} of {all} calls of {f} had an unknown outcome, with errors such as `{}`",
            count - timeouts,
            label(other, ERROR_LIMIT)
        ),
        _ => format!("without any fault, {timeouts} of {all} calls of {f} timed out{RATE_ADVICE}"),
    })
}

fn is_timeout(error: &str) -> bool {
    let error = error.to_lowercase();
    TIMEOUTS.iter().any(|part| error.contains(part))
}

/// Warns if the system always declined the function, or if its effects ended for good.
fn without_effect(facts: &Facts<'_>, f: &str, calls: &[&Operation]) -> Option<String> {
    let Some(last) = calls.iter().rposition(|call| has_effect(facts, call)) else {
        let declined = &facts.effects?.declined;
        let count = calls.iter().filter(|call| declined.contains(&call.index)).count();
        return (count > 0).then(|| {
            format!(
                "no {f} changed the state, although the model allowed it in {count} of {} calls",
                calls.len()
            )
        });
    };
    let (earlier, later) = calls.split_at(last + 1);
    let effects = earlier.iter().filter(|call| has_effect(facts, call)).count();
    // `idle` counts the later calls that had no effect, although neither a fault nor a redirect hindered them.
    let idle = later
        .iter()
        .filter(|call| is_undisturbed(facts, call) && !is_redirect(error(call)))
        .count();
    let since = completed(calls[last])?.as_seconds();
    // At the earlier rate, the idle calls would have had `idle * effects / earlier.len()` effects.
    let has_stopped = idle * effects >= LEAST_MISSED_EFFECTS * earlier.len();
    has_stopped.then(|| format!("{f} worked in {effects} of {} calls until {since:.1} s, but in none of {idle} later calls without a fault", earlier.len()))
}

/// Returns whether the call succeeded, and did not answer that it had done nothing.
fn has_effect(facts: &Facts<'_>, call: &Operation) -> bool {
    let is_null = matches!(&call.outcome, Outcome::Ok { value, .. } if value.is_null());
    let is_idle = facts.effects.is_none()
        && is_null
        && facts.properties().null_if_idle.contains(&call.f.as_str());
    is_ok(call) && !is_idle && !facts.changed_nothing(call)
}

fn is_undisturbed(facts: &Facts<'_>, call: &Operation) -> bool {
    let Some(end) = completed(call) else { return false };
    !facts.injections.iter().any(|fault| fault.overlaps(call.invoked, end))
}

fn error(call: &Operation) -> &str {
    match &call.outcome {
        Outcome::Ok { .. } => "",
        Outcome::Fail { error, .. } | Outcome::Info { error, .. } => {
            error.as_deref().unwrap_or_default()
        }
    }
}
