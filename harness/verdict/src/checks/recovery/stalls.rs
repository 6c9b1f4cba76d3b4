//! Tells the stalls of a calm period apart by what no longer worked.

use super::replay;
use crate::Reason;
use crate::evidence::facts::{Facts, completed, ok_operations};
use crate::failures::Finding;
use history::{Nanos, Operation, Outcome};
use records::recovery::{
    Access, CalmPeriod, Delay, Duty, RecoveryClaim, Service, Wait, time_between,
};
use records::{Observation, Observed};
use std::collections::BTreeSet;

/// What clients could not do. An earlier variant includes the later ones.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Outage<'a> {
    /// Reads may or may not work. After the work, they are only tried when a write has succeeded.
    Writes,
    Reads,
    SomeNodes,
    Function(&'a str),
}

/// Returns the failure that delays with one reason show. `reads` are the functions that only read.
pub(super) fn failure(
    facts: &Facts<'_>,
    period: CalmPeriod,
    reason: Reason,
    delays: &[Delay],
    reads: &[&str],
) -> Finding {
    let mut failure = Finding::of_reason(reason);
    failure.time = delays.iter().map(|delay| delay.wait.from).min();

    // A stuck key has more exact times: those of its own last success and first failure.
    let stuck = delays.iter().find_map(|delay| match &delay.duty {
        Duty::Key(keys, _) => stuck_since(&facts.history.operations, keys, delay.wait.from),
        _ => None,
    });
    if let Some((last_success, first_failure)) = stuck {
        failure.seen_right = Some(last_success);
        failure.time = Some(first_failure);
    }

    let outages = delays.iter().filter_map(|delay| outage(facts, period, delay, reads));
    // The minimum is the widest outage, which includes the others.
    let (detail, title) = match outages.min() {
        None | Some(Outage::Writes) => return failure,
        Some(Outage::Reads) => ("reads", "reads stopped working, but writes did not".to_owned()),
        Some(Outage::SomeNodes) => {
            ("node", "a node stopped serving, but others did not".to_owned())
        }
        Some(Outage::Function(name)) => (name, format!("`{name}` stopped working")),
    };
    failure.signature.detail = detail.to_owned();
    Finding { title, ..failure }
}

/// Returns when the last success on a stuck key began, and when the first attempt after it had failed. That is often in
/// a fault, long before the calm period in which requests for `keys` failed from `from` on.
///
/// Of several keys, those that failed most often since their last success count as stuck.
fn stuck_since(operations: &[Operation], keys: &[String], from: Nanos) -> Option<(Nanos, Nanos)> {
    let streak = |key: &String| {
        let on_key = Vec::from_iter(operations.iter().filter(|operation| uses_key(operation, key)));
        let is_success = |operation: &&Operation| matches!(operation.outcome, Outcome::Ok { .. });
        let last_success = on_key
            .iter()
            .rposition(|operation| is_success(operation) && operation.invoked < from)?;
        let failures = Vec::from_iter(
            on_key[last_success + 1..].iter().take_while(|operation| !is_success(operation)),
        );
        Some((failures.len(), on_key[last_success].invoked, completed(failures.first()?)?))
    };
    let streaks = Vec::from_iter(keys.iter().filter_map(streak));
    let most = streaks.iter().map(|(failures, ..)| *failures).max()?;

    let longest = streaks.into_iter().filter(|(failures, ..)| *failures == most);
    // Of these keys, take the earliest last success and the latest first failure.
    longest.map(|(_, right, wrong)| (right, wrong)).reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)))
}

/// Returns whether an operation names a key, by itself or in the steps of a transaction.
fn uses_key(operation: &Operation, key: &str) -> bool {
    match operation.input.as_array().filter(|_| operation.f == "txn") {
        Some(steps) => {
            steps.iter().any(|step| step[1] == key || history::value_text(&step[1]) == key)
        }
        None => operation.key.as_deref().unwrap_or_default() == key,
    }
}

/// Classifies a delay by what succeeded meanwhile. The other delays cannot tell, because a run may end when the first of
/// them reaches the limit.
fn outage<'a>(
    facts: &Facts<'_>,
    period: CalmPeriod,
    delay: &'a Delay,
    reads: &[&str],
) -> Option<Outage<'a>> {
    let from = match delay.duty {
        Duty::Serve(_) => period.from,
        Duty::KeepServing(_) | Duty::Function { .. } => delay.wait.from,
        _ => return None,
    };

    // The last tenth is left out, because the nodes of a cluster that recovers do not all return at once.
    let to = Nanos(delay.wait.to.0 - delay.wait.to.0.saturating_sub(delay.wait.from.0) / 10);
    let mut served = BTreeSet::new();
    for operation in &facts.history.operations {
        let is_inside =
            from <= operation.invoked && completed(operation).is_some_and(|end| end < to);
        let is_in_time = facts.timeout(operation).is_none();
        if is_inside && is_in_time && matches!(operation.outcome, Outcome::Ok { .. }) {
            served.insert(operation.f.as_str());
        }
    }

    let has_read = served.iter().any(|f| reads.contains(f));
    let has_written = served.iter().any(|f| !reads.contains(f));
    Some(match &delay.duty {
        _ if !has_written => Outage::Writes,
        Duty::Serve(service) | Duty::KeepServing(service) => match service {
            Service::Change | Service::ConditionalChange => Outage::Writes,
            Service::Through(_, Access::Read) | Service::Anywhere(Access::Read) if !has_read => {
                Outage::Reads
            }
            _ => Outage::SomeNodes,
        },
        Duty::Function { function, .. } if !served.contains(function.name.as_str()) => {
            Outage::Function(&function.name)
        }
        _ => Outage::SomeNodes,
    })
}

/// Returns whether `seen` is a panic after which the same process still served a write. Its node is then not down.
pub(super) fn is_overcome_panic(
    facts: &Facts<'_>,
    seen: &Observation,
    claim: &RecoveryClaim,
) -> bool {
    let Observed::SurvivedPanic { node, .. } = seen.what else { return false };
    let mut later = facts.observations.iter().filter(|other| other.time > seen.time);
    let restart = later.find(|other| other.what == Observed::Ready { node });
    ok_operations(&facts.history.operations).any(|(operation, end)| {
        operation.node == Some(node)
            && operation.invoked > seen.time
            && replay::attempt(facts, operation, end).is_change(claim)
            && restart.is_none_or(|restart| end < restart.time)
    })
}

/// Returns whether a node that had crashed was down before a delay reached its limit. The crash may explain the delay,
/// unless the delay went on for a whole limit after the node's return.
pub(super) fn follows_crash(facts: &Facts<'_>, delay: &Delay) -> bool {
    let limit = facts.recovery_limit;
    let leaves_limit = |from| {
        let rest = Wait { from, ..delay.wait };
        from <= delay.wait.from
            || (rest.length() >= limit && !facts.lost_time().explains(rest, limit))
    };
    facts.observations.iter().filter_map(Observation::crash).any(|crash| {
        let has_returned = facts.observations.iter().any(|seen| {
            let is_ready = matches!(seen.what, Observed::Ready { node } if node == crash.node);
            is_ready && seen.time >= crash.time && leaves_limit(seen.time)
        });
        !has_returned && time_between(delay.wait.from, crash.time) < limit
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use history::{Event, Header, History, Kind, Order, Process};
    use serde_json::json;

    #[test]
    fn a_key_is_stuck_since_its_own_last_success() {
        // Key 1 was only left alone after its success. Key 2 kept failing, also before the final reads of both.
        let steps =
            [(&[1][..], Kind::Ok), (&[2], Kind::Ok), (&[2], Kind::Fail), (&[1, 2], Kind::Fail)];
        let events = steps.iter().flat_map(|(keys, end)| [(keys, Kind::Invoke), (keys, *end)]);
        let events = events.zip(0..).map(|((keys, kind), index)| Event {
            index,
            time: Nanos(index),
            process: Process::Client(0),
            kind,
            f: "txn".to_owned(),
            key: None,
            value: keys.iter().map(|key| json!(["r", key, null])).collect(),
            node: None,
            error: None,
        });
        let history = History::from_events(Header::new("append"), events.collect(), Order::Time);

        // Each event has its index as its time, so the joint read begins at 6.
        let keys = ["1", "2"].map(str::to_owned);
        let window = stuck_since(&history.unwrap().operations, &keys, Nanos(6));
        assert_eq!(
            window,
            Some((Nanos(2), Nanos(5))),
            "key 2 last succeeded in the operation invoked at 2, and first failed at 5"
        );
    }
}
