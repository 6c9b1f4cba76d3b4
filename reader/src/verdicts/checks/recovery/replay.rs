//! Feeds the recorded events of a run to the state machine, in the order of their times.

use crate::verdicts::evidence::facts::{Facts, completed, is_handover};
use faults::Cause;
use history::{Kind, Nanos, NodeId, Operation, Outcome};
use records::recovery::{Attempt, Claim, Input, Recovery, error_of_declined};
use records::shards::ShardRecord;
use std::collections::BTreeMap;

/// Returns the state machine after all events. Faults and observations come before operations of the same time.
pub(super) fn replay(facts: &Facts<'_>, claim: Claim, shards: &[ShardRecord]) -> Recovery {
    let mut others = faults(facts);
    others.extend(
        facts
            .observations
            .iter()
            .map(|observation| (observation.time, Input::Observed(&observation.what))),
    );
    others.extend(shards.iter().map(|record| (record.time, Input::Shards(&record.what))));
    others.sort_by_key(|(time, _)| *time);
    let operations = facts.history.operations.iter();
    // An event holds the operation that it completes, or `None` if it is an invocation.
    let mut events = Vec::from_iter(operations.clone().map(|operation| (operation.invoked, None)));
    events
        .extend(operations.filter_map(|operation| Some((completed(operation)?, Some(operation)))));
    events.sort_by_key(|(time, _)| *time);

    let mut machine = Recovery::new(claim, facts.lost_time());
    let mut others = others.into_iter().peekable();
    for (time, ended) in events {
        while let Some((time, input)) = others.next_if(|(other, _)| *other <= time) {
            machine.step(time, input);
        }
        machine.step(
            time,
            ended.map_or(Input::Invoked, |operation| {
                Input::Completed(attempt(facts, operation, time))
            }),
        );
    }
    others.for_each(|(time, input)| machine.step(time, input));
    machine
}

/// Returns the inputs for the beginning and the end of each fault.
///
/// A fault disturbs from its first event in the history, which may be long before it is in effect.
fn faults(facts: &Facts<'_>) -> Vec<(Nanos, Input<'static>)> {
    // In reverse, so that the map keeps the first event of each fault.
    let events = facts.history.nemesis.iter().rev();
    let starts = BTreeMap::from_iter(events.map(|event| (event.value["id"].as_u64(), event.time)));
    let mut inputs = Vec::new();
    for fault in facts.injections {
        let id = fault.id;
        let is_handover = is_handover(&fault.fault);
        let start = starts.get(&Some(id)).map_or(fault.start, |start| fault.start.min(*start));
        inputs.push((start, Input::Injected { id, is_handover }));
        inputs.extend(fault.end.map(|end| (end.max(start), Input::Healed { id })));
        if fault.end.is_none() && fault.cause == Some(Cause::MembersUnchanged) {
            let given_up = facts.history.nemesis.last().zip(fault.nodes.first());
            inputs.extend(given_up.map(|(last, node)| (last.time, Input::ChangeGivenUp(*node))));
        }
    }
    inputs
}

/// Converts a completed operation for the state machine.
///
/// An `ok` that changed nothing becomes a mismatch if the state forced that, and otherwise a refusal.
fn attempt<'a>(facts: &Facts<'_>, operation: &'a Operation, ended: Nanos) -> Attempt<'a> {
    let is_declined =
        facts.effects.is_some_and(|effects| effects.declined.contains(&operation.index));
    let (kind, error, found_nothing) = match &operation.outcome {
        Outcome::Ok { value, .. } if is_declined => {
            (Kind::Fail, Some(error_of_declined(value)), false)
        }
        Outcome::Ok { .. } if facts.changed_nothing(operation) => {
            (Kind::Fail, Some(workloads::MISMATCH), false)
        }
        Outcome::Ok { value, .. } => (Kind::Ok, None, value.is_null()),
        Outcome::Fail { error, .. } => (Kind::Fail, error.as_deref(), false),
        Outcome::Info { error, .. } => (Kind::Info, error.as_deref(), false),
    };
    Attempt {
        f: operation.f.as_str(),
        key: operation.key.as_deref(),
        input: &operation.input,
        asked: asked(operation),
        node: operation.node,
        invoked: operation.invoked,
        ended,
        kind,
        error: error.unwrap_or_default(),
        found_nothing,
    }
}

/// Returns the node that the invocation names, or else the node that answered.
pub(in crate::verdicts) fn asked(operation: &Operation) -> Option<NodeId> {
    operation.unusual.as_ref().and_then(|unusual| unusual.asked).or(operation.node)
}
