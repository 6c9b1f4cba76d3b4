//! Feeds the recorded events of a run to the state machine, in the order of their times.

use crate::evidence::facts::{Facts, is_handover};
use faults::Cause;
use history::{Kind, Nanos, NodeId, Operation, Outcome};
use records::recovery::{
    Attempt, Input, RecoveryClaim, RecoveryMonitor, Timeout, error_of_declined,
};
use records::shards::ShardRecord;
use std::collections::BTreeMap;

/// Returns the state machine after all events. Faults and observations come before operations of the same time.
pub(super) fn replay(
    facts: &Facts<'_>,
    claim: RecoveryClaim,
    shards: &[ShardRecord],
) -> RecoveryMonitor {
    let mut cluster_inputs = faults(facts);
    for observation in facts.observations {
        cluster_inputs.push((observation.time, Input::Observed(&observation.what)));
    }
    cluster_inputs.extend(shards.iter().map(|record| (record.time, Input::Shards(&record.what))));
    cluster_inputs.sort_by_key(|(time, _)| *time);

    let mut machine = RecoveryMonitor::new(claim, facts.lost_time());
    let mut cluster_inputs = cluster_inputs.into_iter().peekable();
    for (time, event) in operation_events(facts) {
        while let Some((earlier, input)) = cluster_inputs.next_if(|(other, _)| *other <= time) {
            machine.step(earlier, input);
        }
        let input = match event {
            OperationEvent::Invoked => Input::Invoked,
            OperationEvent::Completed(operation) => {
                Input::Completed(attempt(facts, operation, time))
            }
        };
        machine.step(time, input);
    }

    for (time, input) in cluster_inputs {
        machine.step(time, input);
    }
    machine
}

enum OperationEvent<'a> {
    Invoked,
    Completed(&'a Operation),
}

/// Returns the events of the operations, sorted by time. Invocations come before completions of the same time.
fn operation_events<'a>(facts: &Facts<'a>) -> Vec<(Nanos, OperationEvent<'a>)> {
    let operations = &facts.history.operations;
    let invocations =
        operations.iter().map(|operation| (operation.invoked, OperationEvent::Invoked));
    let mut events = Vec::from_iter(invocations);
    for operation in operations {
        if let Some(time) = facts.awaited_until(operation) {
            events.push((time, OperationEvent::Completed(operation)));
        }
    }
    events.sort_by_key(|(time, _)| *time);
    events
}

/// Returns the inputs for the beginning and the end of each fault.
///
/// A fault disturbs from its first event in the history, which may be long before it is in effect.
///
/// A change of members that never ended and changed nothing counts as given up at the last event of the nemesis.
fn faults(facts: &Facts<'_>) -> Vec<(Nanos, Input<'static>)> {
    // In reverse, so that the map keeps the first event of each fault.
    let events = facts.history.nemesis.iter().rev();
    let first_events =
        BTreeMap::from_iter(events.map(|event| (event.value["id"].as_u64(), event.time)));
    let mut inputs = Vec::new();
    for fault in facts.injections {
        let id = fault.id;
        let is_handover = is_handover(&fault.fault);
        let start =
            first_events.get(&Some(id)).map_or(fault.start, |start| fault.start.min(*start));
        inputs.push((start, Input::Injected { id, is_handover }));
        inputs.extend(fault.end.map(|end| (end.max(start), Input::Healed { id })));
        if fault.end.is_none()
            && fault.cause == Some(Cause::MembersUnchanged)
            && let Some(last_event) = facts.history.nemesis.last()
            && let Some(node) = fault.nodes.first()
        {
            inputs.push((last_event.time, Input::ChangeGivenUp(*node)));
        }
    }
    inputs
}

/// Converts a completed operation for the state machine.
///
/// An `ok` that changed nothing becomes a mismatch if the state forced that, and otherwise a refusal. An operation
/// that stayed open after its timeout ends there, whatever was answered later.
pub(super) fn attempt<'a>(
    facts: &Facts<'_>,
    operation: &'a Operation,
    ended: Nanos,
) -> Attempt<'a> {
    let is_declined =
        facts.effects.is_some_and(|effects| effects.declined.contains(&operation.index));
    let mut found_nothing = false;
    let timeout = facts.timeout(operation);
    let (kind, error) = match &operation.outcome {
        _ if timeout.is_some() => (Kind::Info, Some(Timeout::ERROR)),
        Outcome::Ok { value, .. } if is_declined => (Kind::Fail, Some(error_of_declined(value))),
        Outcome::Ok { .. } if facts.changed_nothing(operation) => {
            (Kind::Fail, Some(workloads::MISMATCH))
        }
        Outcome::Ok { value, .. } => {
            found_nothing = value.is_null();
            (Kind::Ok, None)
        }
        Outcome::Fail { error, .. } => (Kind::Fail, error.as_deref()),
        Outcome::Info { error, .. } => (Kind::Info, error.as_deref()),
    };

    Attempt {
        f: operation.f.as_str(),
        key: operation.key.as_deref(),
        input: &operation.input,
        asked: asked(operation),
        node: timeout.map_or(operation.node, |timeout| timeout.node),
        invoked: operation.invoked,
        ended: timeout.map_or(ended, |timeout| timeout.at),
        kind,
        error: error.unwrap_or_default(),
        found_nothing,
    }
}

/// Returns the node that the invocation names, or else the node that answered.
pub(crate) fn asked(operation: &Operation) -> Option<NodeId> {
    operation.unusual.as_ref().and_then(|unusual| unusual.asked).or(operation.node)
}
