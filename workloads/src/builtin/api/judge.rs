//! Turns the tracked objects of a whole history into a verdict, and its proofs into sentences.

use super::object::{Comparison, Dispute, ObjectRecord, Reading};
use super::offer::{
    FUNCTIONS, OFFER, Offer, STATE_LIMIT_BYTES, Script, Step, TOO_LARGE, UNTOUCHED, is_rejected,
};
use super::tracker::{ObjectTracker, Proof, signature};
use crate::decode::unknown_function;
use crate::promise::{
    WorkloadVerdict, answer_and_end, direct_violation, find, pluralized, shortened,
};
use crate::{DecodeError, Rule};
use checker::{CheckResult, Violation};
use history::{Event, History, Nanos, Operation};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// How many items of a list a message names. The facts have them all.
const NAMED: usize = 12;

/// A difference that a history proves.
#[derive(Clone, Debug)]
pub struct Difference {
    /// The kind of object and the pattern of the path: `stream /consumers/*`.
    pub signature: String,
    /// The name of the object.
    pub object: String,
    /// The requests that were or may have been accepted.
    pub script: Script,
    /// The same requests, as the server's own commands.
    pub commands: Vec<String>,
    /// The command that shows the state, if the client names one.
    pub show: Option<String>,
    /// What was seen, in one sentence.
    pub sentence: String,
    violation: Violation,
}

/// Returns the difference with the fewest requests for each signature, in the order of the violations.
#[must_use]
pub fn differences(history: &History) -> Vec<Difference> {
    differences_in(&track(history), history)
}

/// Returns the periods across which objects were compared. A fault that began in none of them has tested nothing.
#[must_use]
pub fn compared_periods(history: &History) -> Vec<(Nanos, Nanos)> {
    let tracker = track(history);
    let mut periods = Vec::new();
    for (object, reading) in tracker.rules.keys().flat_map(|kind| compared(&tracker, kind)) {
        periods.extend(object.rests_since.map(|since| (since, reading.invoked)));
    }
    for proof in tracker.proofs.values() {
        periods.push((tracker.objects[proof.object].begun, proof.dispute.since));
    }
    periods
}

fn track(history: &History) -> ObjectTracker {
    let mut tracker = ObjectTracker::new(&history.header);
    for event in history.events() {
        tracker.add(&event);
    }
    tracker
}

pub(super) fn judge(history: &History) -> Result<CheckResult, DecodeError> {
    for operation in &history.operations {
        if !FUNCTIONS.contains(&operation.f.as_str()) {
            return Err(DecodeError::new(operation, unknown_function(operation, FUNCTIONS)));
        }
        if operation.f.as_str() == OFFER
            && let Some((answer, _)) = answer_and_end(operation)
        {
            Offer::parse(answer).map_err(|why| DecodeError::new(operation, why))?;
        }
    }
    let tracker = track(history);
    let differences = differences_in(&tracker, history);
    if differences.is_empty() {
        return Ok(verdict_without_proof(&tracker).into());
    }
    let signatures = Vec::from_iter(tracker.proofs.into_keys());
    let message = format!("states differ at {}", listed(&signatures));
    let violations = differences.into_iter().map(|difference| difference.violation).collect();
    Ok(CheckResult { message, violations, ..WorkloadVerdict::Invalid(Vec::new()).into() })
}

pub(super) fn facts(history: &History) -> Vec<(&'static str, Value)> {
    let tracker = track(history);
    let uncompared = tracker.rules.keys().filter(|kind| compared(&tracker, kind).is_empty());
    vec![
        ("objects", json!(tracker.objects.len())),
        ("compared_after_fault", json!(compared_count(&tracker))),
        ("never_accepted", json!(never_accepted(&tracker, history))),
        ("never_compared", json!(Vec::from_iter(uncompared))),
        ("self_changing", json!(self_changing(&tracker))),
    ]
}

fn verdict_without_proof(tracker: &ObjectTracker) -> WorkloadVerdict {
    if let Some((position, error)) = &tracker.unreadable {
        let name = &tracker.objects[*position].name;
        let limit = STATE_LIMIT_BYTES >> 10;
        return WorkloadVerdict::Unknown(match error.as_str() {
            TOO_LARGE => format!("the state of {name} exceeds {limit} KiB; show less, or a hash"),
            _ => format!("the state of {name} is not JSON; the clients' log may show the answer"),
        });
    }
    if let Some((position, signatures)) = tracker.disputed.first_key_value() {
        return WorkloadVerdict::Unknown(format!(
            "{} differs at {}, but was not seen to stay so for the recovery limit; if a field keeps changing, ignore it",
            tracker.objects[*position].name,
            listed(&Vec::from_iter(signatures.iter().cloned())),
        ));
    }
    let objects = pluralized(tracker.objects.len(), "object");
    match compared_count(tracker) {
        0 if !tracker.compared.is_empty() => WorkloadVerdict::Unknown(format!(
            "{objects}, but the compared states are all alike; `read` must show what the requests change"
        )),
        0 if tracker.allows_losses => WorkloadVerdict::Unknown(format!(
            "{objects}, but the promise allows lost writes, and no two nodes were compared after a fault"
        )),
        0 => WorkloadVerdict::Unknown(format!(
            "{objects}, but no state was read at every node before a fault and compared after it"
        )),
        count => WorkloadVerdict::Valid(format!(
            "no difference in {objects}, {count} of them compared across a fault"
        )),
    }
}

fn compared_count(tracker: &ObjectTracker) -> usize {
    tracker.rules.keys().map(|kind| compared(tracker, kind).len()).sum()
}

/// Returns the objects of a kind that were compared after a fault, by fields that were not left out later. Empty if the
/// read shows the same for all of them, and for the untouched object.
fn compared<'a>(tracker: &'a ObjectTracker, kind: &str) -> Vec<(&'a ObjectRecord, &'a Reading)> {
    let rules = &tracker.rules[kind];
    let mut reference = tracker.untouched.get(kind).map(|state| (UNTOUCHED, state));
    let mut varies = false;
    let mut compared = Vec::new();
    for (position, reading) in &tracker.compared {
        let object = &tracker.objects[*position];
        if object.kind == kind && rules.has_content("", &reading.state) {
            let (name, state) = *reference.get_or_insert((&object.name, &reading.state));
            varies = varies || rules.tells_apart([name, &object.name], [state, &reading.state]);
            compared.push((object, reading));
        }
    }
    if varies { compared } else { Vec::new() }
}

fn never_accepted(tracker: &ObjectTracker, history: &History) -> Vec<String> {
    let mut unseen = BTreeSet::new();
    for (kind, offered) in &tracker.offer.0 {
        unseen.extend(offered.templates().map(|(name, _)| (kind.as_str(), name)));
    }
    for operation in &history.operations {
        let request = operation.input["kind"].as_str().zip(operation.input["name"].as_str());
        if let Some(request) = request
            && answer_and_end(operation).is_some_and(|(answer, _)| !is_rejected(answer))
        {
            unseen.remove(&request);
        }
    }
    unseen.iter().map(|(kind, name)| format!("{kind} {name}")).collect()
}

fn self_changing(tracker: &ObjectTracker) -> Vec<String> {
    let mut fields = Vec::new();
    for (kind, rules) in &tracker.rules {
        fields.extend(rules.self_changing.iter().map(|pattern| signature(kind, pattern)));
    }
    fields
}

/// Names the first items of a list, and counts the others.
#[must_use]
pub fn listed(items: &[String]) -> String {
    match items.len().saturating_sub(NAMED) {
        0 => items.join(", "),
        others => format!("{} and {others} more", items[..NAMED].join(", ")),
    }
}

fn differences_in(tracker: &ObjectTracker, history: &History) -> Vec<Difference> {
    let mut proofs = Vec::from_iter(&tracker.proofs);
    proofs.sort_by_key(|(_, proof)| proof.requests.len());
    proofs.iter().map(|(signature, proof)| difference(signature, proof, tracker, history)).collect()
}

fn difference(
    signature: &str,
    proof: &Proof,
    tracker: &ObjectTracker,
    history: &History,
) -> Difference {
    let object = &tracker.objects[proof.object];
    let requests = Vec::from_iter(proof.requests.iter().filter_map(|index| find(history, *index)));
    let steps = requests.iter().filter_map(|request| Step::deserialize(&request.input).ok());
    let commands = Vec::from_iter(requests.iter().map(|request| command(request).to_owned()));
    let show = tracker.offer.0.get(&object.kind).and_then(|kind| kind.show.as_ref());
    let sentence = format!(
        "After {} to {} {}{}, {}.",
        pluralized(requests.len(), "request"),
        object.kind,
        object.name,
        faults(proof, object.first_sign(&proof.dispute, &tracker.rules[&object.kind]), history),
        contrast(&proof.dispute),
    );
    let Dispute { readings, since, .. } = &proof.dispute;
    let seconds = readings[1].invoked.0.saturating_sub(since.0) as f64 / 1e9;
    let sentences = vec![
        sentence.clone(),
        format!("It stayed so for {seconds:.1} s, with no request to it and no fault."),
    ];
    let mut operations = BTreeSet::from_iter(proof.requests.iter().copied());
    operations.extend(readings.iter().map(|reading| reading.operation));
    let violation =
        direct_violation(Rule::StateDiffers.code(), Vec::from_iter(operations), sentences);
    Difference {
        signature: signature.to_owned(),
        object: object.name.clone(),
        script: Script { kind: object.kind.clone(), steps: steps.collect() },
        commands,
        show: show.map(|show| show.replace("{object}", &object.name)),
        sentence,
        violation: Violation { key: Some(object.name.clone()), ..violation },
    }
}

/// Returns a request as the server's own command. The answer may spell it better than the offer.
pub(super) fn command(request: &Operation) -> &str {
    let answered = answer_and_end(request).and_then(|(answer, _)| answer["command"].as_str());
    answered.or(request.input["command"].as_str()).unwrap_or(request.f.as_str())
}

/// Names the faults that ended between the first request and the `first_sign`: ` and a fault (kill n1)`.
fn faults(proof: &Proof, first_sign: u64, history: &History) -> String {
    let from = proof.requests.first().copied().unwrap_or_default();
    let span = from..first_sign;
    let is_end = |event: &&Event| span.contains(&event.index) && event.value["phase"] != "start";
    match Vec::from_iter(history.nemesis.iter().filter(is_end))[..] {
        [] => String::new(),
        [fault] => {
            let nodes = fault.value["nodes"].as_array().into_iter().flatten();
            let words = [fault.f.as_str()].into_iter().chain(nodes.filter_map(Value::as_str));
            format!(" and a fault ({})", Vec::from_iter(words).join(" "))
        }
        ref faults => format!(" and {} faults", faults.len()),
    }
}

/// Says how two values differ: `` `/messages` went from 2 to 3 on n1``.
fn contrast(dispute: &Dispute) -> String {
    let Dispute { comparison, readings, paths, .. } = dispute;
    let values = [0, 1].map(|side| readings[side].state.pointer(&paths[side]));
    let first = value_beside(values[0], values[1]);
    let second = value_beside(values[1], values[0]);
    let [first_node, node] = readings.each_ref().map(|reading| reading.node);
    let field =
        if paths[0].is_empty() { "its state".to_owned() } else { format!("`{}`", paths[0]) };
    match comparison {
        Comparison::WithBaseline => format!("{field} went from {first} to {second} on {node}"),
        Comparison::BetweenNodes => {
            format!("{field} is {first} on {first_node}, but {second} on {node}")
        }
        Comparison::BetweenViews => {
            format!("{field} is {first} on {node}, but `{}` is {second}", paths[1])
        }
    }
}

/// Shortens a value. Long lists may begin alike, so they are told by their lengths and by an item that `other` lacks.
fn value_beside(value: Option<&Value>, other: Option<&Value>) -> String {
    let text = value.map_or_else(|| "absent".to_owned(), shortened);
    match (value, other) {
        (Some(Value::Array(items)), Some(Value::Array(others))) if text.ends_with('…') => {
            let extra = items.iter().find(|item| !others.contains(item));
            let extra = extra.map(|item| format!(" with {}", shortened(item)));
            pluralized(items.len(), "item") + &extra.unwrap_or_default()
        }
        _ => text,
    }
}
