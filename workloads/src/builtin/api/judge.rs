//! Turns the tracked objects of a whole history into a verdict, and its proofs into sentences.

use super::evidence::{ComparedObject, Evidence, accepted};
use super::object::{Comparison, Dispute};
use super::offer::{FUNCTIONS, OFFER, Offer, STATE_LIMIT_BYTES, Script, TOO_LARGE};
use super::paths::PathRules;
use super::tracker::{ObjectTracker, Proof, signature};
use crate::decode::unknown_function;
use crate::promise::{
    PromiseViolation, WorkloadVerdict, answer_and_end, find, pluralized, select, shortened,
};
use crate::{DecodeError, Examination, FailureEvidence, Rule};
use history::{Event, History, Nanos, Operation, Outcome};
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
    /// The requests that were or may have been served, also if they were rejected.
    pub script: Script,
    /// The same requests, as the server's own commands.
    pub commands: Vec<String>,
    /// The command that shows the state, if the client names one.
    pub show: Option<String>,
    /// What was seen, in one sentence.
    pub sentence: String,
    violation: PromiseViolation,
}

/// Returns the difference with the fewest requests for each signature, in the order of the violations. Missing data comes first.
#[must_use]
pub fn differences(history: &History) -> Vec<Difference> {
    differences_in(&track(history), history)
}

/// Returns the periods across which objects were compared. A fault that began in none of them has tested nothing.
#[must_use]
pub fn compared_periods(history: &History) -> Vec<(Nanos, Nanos)> {
    let tracker = track(history);
    let mut periods = Vec::new();
    for ComparedObject { since, reading, .. } in Evidence::of(&tracker).compared {
        periods.push((since, reading.invoked));
    }
    for proof in tracker.proofs.values() {
        periods.push((tracker.objects[proof.object].begun, proof.dispute.since));
    }
    periods
}

/// Returns what a difference of the object `name` rests on: its operations, those of the later objects that show that the
/// nodes had caught up, and the faults. Other objects showed which fields keep changing, so the offer ignores these.
pub(super) fn excerpt(history: &History, name: &str) -> History {
    let ObjectTracker { objects, rules, .. } = track(history);
    let later = objects
        .iter()
        .filter(|object| object.name == name)
        .flat_map(|object| &object.later_objects);
    let mut names = BTreeSet::from_iter(later.map(|position| objects[*position].name.as_str()));
    names.insert(name);

    let mut part =
        select(history, |operation| operation.key.as_deref().is_none_or(|key| names.contains(key)));
    part.nemesis.clone_from(&history.nemesis);

    for operation in part.operations.iter_mut().filter(|operation| operation.f == OFFER) {
        let Outcome::Ok { value: Value::Object(kinds), .. } = &mut operation.outcome else {
            continue;
        };
        for (kind, offered) in kinds {
            let changing = rules.get(kind).into_iter().flat_map(|rules| &rules.self_changing);
            let mut ignored = offered["ignore"].as_array().cloned().unwrap_or_default();
            ignored.extend(
                changing.filter(|pattern| !pattern.is_empty()).map(|pattern| json!(pattern)),
            );
            offered["ignore"] = ignored.into();
        }
    }

    part
}

fn track(history: &History) -> ObjectTracker {
    let mut tracker = ObjectTracker::new(&history.header);
    for event in history.events() {
        tracker.add(&event);
    }
    tracker
}

pub(super) fn judge(history: &History) -> Result<Examination, DecodeError> {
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
    let (objects, violations): (Vec<_>, Vec<_>) =
        differences.into_iter().map(|difference| (difference.object, difference.violation)).unzip();
    let mut examination = Examination::from(WorkloadVerdict::Invalid(violations));
    examination.result.message = message;
    for (violation, object) in examination.result.violations.iter_mut().zip(objects) {
        violation.key = Some(object);
    }
    Ok(examination)
}

pub(super) fn facts(history: &History) -> Vec<(&'static str, Value)> {
    let tracker = track(history);
    let evidence = Evidence::of(&tracker);
    let is_uncompared =
        |kind: &&String| evidence.compared.iter().all(|compared| compared.object.kind != **kind);
    let (compared_requests, accepted_requests) = evidence.request_counts();
    let (never_accepted, never_sent) = never_accepted(&tracker);
    vec![
        ("objects", json!(tracker.objects.len())),
        ("compared_after_fault", json!(evidence.compared.len())),
        ("accepted_requests", json!(accepted_requests)),
        ("compared_requests", json!(compared_requests)),
        ("never_accepted", json!(never_accepted)),
        ("never_sent", json!(never_sent)),
        ("never_compared", json!(Vec::from_iter(tracker.rules.keys().filter(is_uncompared)))),
        ("self_changing", json!(fields(&tracker, |rules| rules.self_changing.iter().collect()))),
        ("shown_late", json!(late_fields(&tracker))),
        ("respelled", json!(fields(&tracker, |rules| rules.respelled.iter().collect()))),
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

    if let Some(Proof { object, dispute, .. }) = tracker.doubts.values().next() {
        let object = &tracker.objects[*object];
        let cause = if object.has_unknown_outcome {
            "a request of unknown outcome"
        } else {
            "a change that showed late"
        };
        let (name, contrast) = (&object.name, contrast(dispute));
        return WorkloadVerdict::Unknown(format!(
            "in {name}, {contrast}; {cause} may explain that"
        ));
    }

    let objects = pluralized(tracker.objects.len(), "object");
    let evidence = Evidence::of(tracker);
    if let Some(lack) = lack(&evidence, tracker) {
        return WorkloadVerdict::Untested(format!("{objects}, but {lack}"));
    }

    let (compared, accepted) = evidence.request_counts();
    WorkloadVerdict::Valid(format!(
        "no difference in {objects}, {} of them compared across a fault, with {compared} of {accepted} accepted requests",
        evidence.compared.len()
    ))
}

/// Says why the `evidence` is too little for a pass.
fn lack(evidence: &Evidence<'_>, tracker: &ObjectTracker) -> Option<String> {
    let count = evidence.compared.len();
    let left_out = fields(tracker, |rules| rules.self_changing.iter().collect());
    let late = late_fields(tracker);
    Some(match count {
        0 if evidence.has_blind_reads && left_out.is_empty() => {
            "the compared states are all alike; `read` must show what the requests change"
                .to_owned()
        }
        0 if evidence.has_blind_reads => {
            format!(
                "nothing that the requests change was compared, apart from fields that keep changing: {}",
                listed(&left_out)
            )
        }
        0 if tracker.allows_losses => {
            "the promise allows lost writes, and no two nodes were compared after a fault"
                .to_owned()
        }
        _ if !late.is_empty() && !evidence.has_fresh_object() => format!(
            "none had settled before its first fault, because changes showed late at {}; run for longer, or ignore these fields",
            listed(&late)
        ),
        0 => "no state was read at every node before a fault and compared after it".to_owned(),
        _ if evidence.has_few_objects() => {
            format!(
                "only {count} of them were compared across a fault; try a lower `--rate` or fewer `--clients`"
            )
        }
        _ => format!(
            "most requests had no effect that was compared: {}",
            listed(&evidence.mostly_uncompared()?)
        ),
    })
}

/// Returns the offered requests that were never accepted, and those of them that were never sent either.
fn never_accepted(tracker: &ObjectTracker) -> (Vec<String>, Vec<String>) {
    let mut unseen = BTreeSet::new();
    for (kind, offered) in &tracker.offer.0 {
        unseen.extend(offered.templates().map(|(name, _)| (kind.clone(), name.to_owned())));
    }
    for object in &tracker.objects {
        for name in accepted(object) {
            unseen.remove(&(object.kind.clone(), name.to_owned()));
        }
    }
    let mut sent = tracker.drawn.clone();
    for object in &tracker.objects {
        sent.extend(
            object.requests.iter().map(|request| (object.kind.clone(), request.step.name.clone())),
        );
    }
    let text = |(kind, name): &(String, String)| format!("{kind} {name}");
    (unseen.iter().map(text).collect(), unseen.difference(&sent).map(text).collect())
}

fn late_fields(tracker: &ObjectTracker) -> Vec<String> {
    fields(tracker, |rules| rules.late.keys().collect())
}

/// Returns the signatures of some `patterns` of each kind.
fn fields(tracker: &ObjectTracker, patterns: fn(&PathRules) -> Vec<&String>) -> Vec<String> {
    let mut fields = Vec::new();
    for (kind, rules) in &tracker.rules {
        fields.extend(patterns(rules).into_iter().map(|pattern| signature(kind, pattern)));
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
    proofs.sort_by_key(|(_, proof)| (!proof.dispute.lacks_data(), proof.requests.len()));
    proofs
        .iter()
        .filter_map(|(signature, proof)| difference(signature, proof, tracker, history))
        .collect()
}

fn difference(
    signature: &str,
    proof: &Proof,
    tracker: &ObjectTracker,
    history: &History,
) -> Option<Difference> {
    let object = &tracker.objects[proof.object];
    let requests = Vec::from_iter(
        proof.requests.iter().filter_map(|request| find(history, request.operation)),
    );
    let steps = proof.requests.iter().map(|request| request.step.clone());
    let rules = &tracker.rules[&object.kind];
    let commands = Vec::from_iter(requests.iter().map(|request| command(request).to_owned()));
    let show = tracker.offer.0.get(&object.kind).and_then(|kind| kind.show.as_ref());

    let first_sign = object.first_sign(&proof.dispute, rules);
    let sentence = format!(
        "After {} to {} {}{}, {}.",
        pluralized(requests.len(), "request"),
        object.kind,
        object.name,
        faults(proof, first_sign, history),
        contrast(&proof.dispute),
    );

    let Dispute { readings, since, paths, .. } = &proof.dispute;
    let seconds = readings[1].invoked.0.saturating_sub(since.0) as f64 / 1e9;
    let mut sentences = vec![
        sentence.clone(),
        format!("It stayed so for {seconds:.1} s, with no request to it and no fault."),
    ];
    if !proof.dispute.lacks_data() && !paths[0].is_empty() {
        let line = format!("api.ignore = [{}]", json!(rules.pattern(&paths[0])));
        sentences.push(format!("If this field may differ, add `{line}` to the system file."));
    }

    let [first, second] =
        [find(history, readings[0].operation)?, find(history, readings[1].operation)?];
    let baseline = proof.dispute.is_with_baseline().then_some(first);
    let objects = vec![format!("{} {}", object.kind, object.name)];
    // Any request may have caused the difference. Without a baseline, the window starts at the first request.
    let last_right = baseline.or(requests.first().copied());
    let evidence = FailureEvidence::new(last_right, find(history, first_sign)?, objects);
    let shown = [&requests[..], &[first, second]].concat();
    let found = PromiseViolation::new(Rule::StateDiffers, &shown, String::new(), evidence);
    let mut violation = PromiseViolation { sentences, ..found };
    // If two nodes differ, either may be wrong.
    if first.node == second.node {
        let later = std::cmp::max_by_key(first, second, |read| read.index);
        violation = violation.with_culprit(later, "this differs from the other read".to_owned());
    }

    Some(Difference {
        signature: signature.to_owned(),
        object: object.name.clone(),
        script: Script { kind: object.kind.clone(), steps: steps.collect() },
        commands,
        show: show.map(|show| show.replace("{object}", &object.name)),
        sentence,
        violation,
    })
}

/// Returns a request as the server's own command. The answer may spell it better than the offer.
pub(super) fn command(request: &Operation) -> &str {
    let answered = answer_and_end(request).and_then(|(answer, _)| answer["command"].as_str());
    answered.or(request.input["command"].as_str()).unwrap_or(request.f.as_str())
}

/// Names the faults that ended between the first request and the `first_sign`: ` and a fault (kill n1)`.
fn faults(proof: &Proof, first_sign: u64, history: &History) -> String {
    let from = proof.requests.first().map_or(0, |request| request.operation);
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
    let values = dispute.values();
    let first = value_beside(values[0], values[1]);
    let second = value_beside(values[1], values[0]);
    let [first_node, node] = readings.each_ref().map(|reading| reading.node);
    let field =
        if paths[0].is_empty() { "its state".to_owned() } else { format!("`{}`", paths[0]) };
    match comparison {
        Comparison::WithBaseline(_) => format!("{field} went from {first} to {second} on {node}"),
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
