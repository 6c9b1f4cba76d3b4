//! Finds a key that stays stuck while the rest of the system serves, as under a lock that is never released.
//!
//! A key is stuck if it was served earlier, and then all its reads or all its writes failed for the whole limit, through
//! whichever node. Clients must have kept asking, because two failures that lie far apart prove nothing.

use super::attempts::{changes_nothing, is_ok, was_sent};
use super::{Delay, time_between};
use crate::values::duration::short;
use crate::values::text::label;
use crate::verdicts::causes::errors::ErrorCounts;
use crate::verdicts::causes::starvation::Wait;
use crate::verdicts::facts::{Facts, completed};
use crate::verdicts::{Reason, is_redirect};
use history::{Nanos, Operation, Outcome};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use workloads::Properties;

/// A pause between two attempts may take at most one part in this many of the limit.
const PAUSES_PER_LIMIT: u32 = 3;
/// The maximum length of the keys in a sentence, in characters.
const KEYS_LIMIT: usize = 60;

/// Attempts in a row that all failed.
struct Streak<'a> {
    attempts: Vec<&'a Operation>,
    wait: Wait,
}

/// Returns the keys that have been stuck for the longest time, if that is at least the limit since `calm`.
pub(super) fn stuck_key(facts: &Facts<'_>, properties: &Properties, calm: Nanos) -> Option<Delay> {
    let streaks = streaks(facts, properties, calm);
    let is_long = |streak: &Streak<'_>| {
        streak.attempts.len() > 1
            && time_between(streak.wait.from, streak.wait.to) >= facts.recovery_limit
    };
    let ((keys, kind), Streak { attempts, wait }) = streaks
        .into_iter()
        .filter(|(_, streak)| is_long(streak))
        .max_by_key(|(_, streak)| time_between(streak.wait.from, streak.wait.to))?;
    let what = match keys.join(", ") {
        keys if keys.is_empty() => kind.to_owned(),
        keys => format!("{kind} of key {}", label(&keys, KEYS_LIMIT)),
    };
    let (from, to) = (wait.from.as_seconds(), wait.to.as_seconds());
    let attempts_text = format!("attempts at a {what} from {from:.1} s to {to:.1} s");
    let errors = ErrorCounts::of(attempts.into_iter()).describe(&attempts_text);
    Some(Delay {
        reason: Reason::StuckKey,
        message: format!("no {what} succeeded for {}", short(time_between(wait.from, wait.to))),
        evidence: errors.into_iter().collect(),
        waits: vec![wait],
    })
}

/// Returns the failures after `calm` that no success has followed, by their keys and their kind.
fn streaks<'a>(
    facts: &Facts<'a>,
    properties: &Properties,
    calm: Nanos,
) -> BTreeMap<(Vec<String>, &'static str), Streak<'a>> {
    let operations = &facts.history.operations;
    let can_write = operations.iter().any(|one| one.f == "write" && is_ok(one));
    // A client that never reads null may report a deleted key as an error.
    let reads_null = operations.iter().any(|one| {
        one.f == "read" && matches!(&one.outcome, Outcome::Ok { value, .. } if value.is_null())
    });
    let (mut served, mut deleted) = (BTreeSet::new(), BTreeSet::new());
    let mut last_success = BTreeMap::new();
    let mut streaks: BTreeMap<_, Streak<'_>> = BTreeMap::new();
    for operation in operations.iter().filter(|one| was_sent(one)) {
        let is_read =
            properties.reads.contains(&operation.f.as_str()) || changes_nothing(operation, &[]);
        let subject = (keys_of(operation), if is_read { "read" } else { "write" });
        if operation.f == "delete" && !reads_null {
            deleted.extend(subject.0.clone());
        }
        if is_ok(operation) {
            streaks.remove(&subject);
            for key in subject.0 {
                last_success.insert((key.clone(), subject.1), operation.invoked);
                served.insert(key);
            }
            continue;
        }
        let exists = |key| served.contains(key) && !(is_read && deleted.contains(key));
        if !subject.0.iter().any(exists) {
            continue;
        }
        // Other functions, such as a compare-and-set or an acquire, may rightly fail for ever.
        let must_succeed = is_read || operation.f == "write" && can_write;
        let is_answer = matches!(&operation.outcome, Outcome::Fail { error: Some(error), .. } if is_redirect(error));
        let (from, end) = (operation.invoked, completed(operation));
        let Some(to) = end.filter(|_| from >= calm && must_succeed && !is_answer) else { continue };
        let new = || Streak { attempts: Vec::new(), wait: Wait { from, to, has_ended: false } };
        let streak = streaks.entry(subject).or_insert_with(new);
        if time_between(streak.wait.to, from) > facts.recovery_limit / PAUSES_PER_LIMIT {
            *streak = new();
        }
        streak.wait.to = streak.wait.to.max(to);
        streak.attempts.push(operation);
    }
    // Transactions on several keys may keep conflicting, while others read each of these keys.
    streaks.retain(|(keys, kind), streak| {
        let since = Some(&streak.wait.from);
        keys.iter().any(|key| last_success.get(&(key.clone(), *kind)) <= since)
    });
    streaks
}

/// Returns the keys of an operation or a transaction. The empty key stands for the data of a workload without keys.
fn keys_of(operation: &Operation) -> Vec<String> {
    if operation.f != "txn" {
        return vec![operation.key.as_deref().unwrap_or_default().to_owned()];
    }
    let text = |key: &Value| key.as_str().map_or_else(|| key.to_string(), str::to_owned);
    let steps = operation.input.as_array().into_iter().flatten();
    BTreeSet::from_iter(steps.map(|step| text(&step[1]))).into_iter().collect()
}
