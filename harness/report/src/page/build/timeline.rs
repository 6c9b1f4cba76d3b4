//! Builds the time axis: phases, faults and the states of nodes.

use crate::page::clock::{AxisClock, micros};
use crate::page::content::{FaultBand, NodeLane, PhaseBand, RoleInterval};
use faults::{Receipt, Trigger};
use history::{Event, Nanos, NodeId};
use records::plan::PlanRecord;
use records::values::duration::short;
use records::values::text::label;
use records::{Observation, Observed};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use verdict::checks::coverage::upgrades;
use verdict::evidence::facts::Injection;
use verdict::injection::injections;

/// The maximum number of nemesis events to draw for a foreign history.
const FOREIGN_EVENTS_LIMIT: usize = 1_000;

/// Returns the recorded phases. Each lasts until the next one begins, and the last one until `end`.
pub(super) fn phases(observations: &[Observation], end: u64) -> Vec<PhaseBand> {
    let mut bands: Vec<PhaseBand> = Vec::new();
    for observation in observations {
        let Observed::Phase { phase } = &observation.what else { continue };
        let start = micros(observation.time);
        if let Some(last) = bands.last_mut() {
            last.end = start;
        }
        bands.push(PhaseBand { name: phase.to_string(), start, end: end.max(start) });
    }
    bands
}

/// Returns the faults, from their receipts. Faults without a receipt, as in a run that was killed, come from the
/// history.
pub(super) fn faults(
    receipts: &[Receipt],
    observations: &[Observation],
    nemesis: &[Event],
    clock: AxisClock,
) -> Vec<FaultBand> {
    let mut bands: BTreeMap<u64, FaultBand> = BTreeMap::new();
    for event in nemesis {
        let Some(id) = event.value.get("id").and_then(Value::as_u64) else { continue };
        let phase = event.value.get("phase").and_then(Value::as_str);
        let band = bands.entry(id).or_insert_with(|| from_event(id, event, clock));
        if phase == Some("end") {
            band.end = Some(clock.position(event.time, event.index));
        }
    }

    // A receipt replaces what the history says about the same fault.
    for receipt in receipts {
        bands.remove(&receipt.id);
    }
    let mut bands: Vec<FaultBand> = bands.into_values().collect();
    bands.extend(receipts.iter().flat_map(|receipt| from_receipt(receipt, observations)));

    // The nemesis events of other tools have no ID by which to pair them, so each becomes a band of its own.
    let foreign = nemesis.iter().filter(|event| event.value.get("id").is_none());
    bands.extend(foreign.take(FOREIGN_EVENTS_LIMIT).map(|event| from_foreign_event(event, clock)));
    bands.sort_by_key(|band| (band.start, band.id));
    bands
}

fn from_event(id: u64, event: &Event, clock: AxisClock) -> FaultBand {
    let names = event.value.get("nodes").and_then(Value::as_array).map(Vec::as_slice);
    let names: Vec<&str> = names.unwrap_or_default().iter().filter_map(Value::as_str).collect();
    FaultBand {
        id,
        fault: event.f.clone(),
        detail: names.join(" "),
        planned: String::new(),
        start: clock.position(event.time, event.index),
        end: None,
        effective: None,
        reason: "its effect was not recorded".to_owned(),
    }
}

/// Converts a foreign nemesis event to a zero-length band. Other tools do not record which event ends which fault.
fn from_foreign_event(event: &Event, clock: AxisClock) -> FaultBand {
    let band = from_event(event.index, event, clock);
    let value =
        if event.value.is_null() { String::new() } else { history::value_text(&event.value) };
    let detail = label(&format!("{} {value}", event.f), 120);
    FaultBand { fault: "nemesis".to_owned(), detail, end: Some(band.start), ..band }
}

/// Returns the planned target and time of a fault. Times count from the start of its schedule or round.
fn planned(receipt: &Receipt, when: Trigger) -> String {
    let target = receipt.target;
    match when {
        Trigger::At { time } => format!("{target}, {} into its schedule", short(time)),
        Trigger::OnLeaderChange { armed, after, latest } => {
            let armed = short(armed);
            let after = short(after);
            let latest = short(latest);
            format!("{target}, {after} after a leader change between {armed} and {latest}")
        }
    }
}

/// Returns the bands of the fault with this receipt. A fault may have had an effect without counting as a test.
fn from_receipt(receipt: &Receipt, observations: &[Observation]) -> Vec<FaultBand> {
    let fault = &injections(std::slice::from_ref(receipt), &[])[0];
    let effective = fault.had_effect(observations);
    let is_uncounted = effective == Some(true) && !receipt.effective;
    let prefix = if is_uncounted { "not counted as a test: " } else { "" };
    let band = |bar: Injection| FaultBand {
        id: receipt.id,
        fault: bar.fault,
        detail: bar.detail,
        planned: receipt.planned.map_or_else(String::new, |when| planned(receipt, when)),
        start: micros(bar.start),
        end: bar.end.map(micros),
        effective,
        reason: format!("{prefix}{}", receipt.reason),
    };
    fault.as_observed(observations).iter().flat_map(Injection::bars).map(band).collect()
}

/// Returns the observed states of each node, in a run that lasts until `end`.
pub(super) fn nodes(observations: &[Observation], end: u64) -> Vec<NodeLane> {
    let mut lanes: BTreeMap<NodeId, Vec<RoleInterval>> = BTreeMap::new();
    for observation in observations {
        let Some((node, role, term)) = sample(&observation.what) else { continue };
        extend(lanes.entry(node).or_default(), observation.time, &role, term);
    }

    // Without a probe, no sample prolongs the last state. A node that never came back is down until the others stop.
    let last_sample = lanes.values().flatten().map(|stretch| stretch.end).max().unwrap_or(0);
    for last in lanes.values_mut().filter_map(|stretches| stretches.last_mut()) {
        match last.role.as_str() {
            RoleInterval::UP => last.end = last.end.max(end),
            RoleInterval::DOWN => last.end = last_sample,
            _ => {}
        }
    }
    lanes.into_iter().map(|(node, stretches)| NodeLane { node, stretches }).collect()
}

/// Returns the periods in which each node ran each variant, for the scripts. Empty in a run without an upgrade.
pub(crate) fn versions(plan: Option<&PlanRecord>, receipts: &[Receipt]) -> Value {
    let Some(plan) = plan else { return json!([]) };
    let Some(upgrade) = &plan.upgrade else { return json!([]) };
    let changes = upgrades::changes(receipts);
    let period = |start: u64, is_upgraded: bool| {
        let version = &upgrade.versions[usize::from(is_upgraded)];
        json!({ "start": start, "version": version, "is_upgraded": is_upgraded })
    };
    let lane = |node: NodeId| {
        let mut periods = vec![period(0, false)];
        for change in changes.iter().filter(|change| change.node == node) {
            periods.push(period(micros(change.time), change.is_upgraded));
        }
        json!({ "node": node, "periods": periods })
    };
    (1..=plan.nodes).map(NodeId).map(lane).collect()
}

/// Returns the node, the role and the term that an observation shows. A start, silence and an exit count as roles with
/// term 0.
fn sample(what: &Observed) -> Option<(NodeId, String, u64)> {
    match what {
        Observed::Status { node, role, term, .. } => Some((*node, role.to_string(), *term)),
        Observed::Ready { node } => Some((*node, RoleInterval::UP.to_owned(), 0)),
        Observed::Silent { node } => Some((*node, RoleInterval::SILENT.to_owned(), 0)),
        Observed::Exit { node, .. } => Some((*node, RoleInterval::DOWN.to_owned(), 0)),
        _ => None,
    }
}

/// Extends the last period if the role and the term are still the same, or else starts a new one. A node without a
/// process stays `down` while it does not answer.
fn extend(stretches: &mut Vec<RoleInterval>, time: Nanos, role: &str, term: u64) {
    let time = micros(time);
    match stretches.last_mut() {
        Some(last) if last.role == RoleInterval::DOWN && role == RoleInterval::SILENT => {
            last.end = time
        }
        Some(last) if last.role == role && last.term == term => last.end = time,
        // A poll may find the role before the node counts as ready, and the role says more.
        Some(last) if role == RoleInterval::UP && last.is_reported() => {}
        last => {
            // Starts and exits are not polled, so it is known that these states lasted until now.
            if let Some(last) = last
                && (last.role == RoleInterval::UP || role == RoleInterval::UP)
            {
                last.end = time;
            }
            stretches.push(RoleInterval { start: time, end: time, role: role.to_owned(), term });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_samples_are_one_stretch_and_the_dead_stay_dead() {
        let mut stretches = Vec::new();
        for (at, role, term) in [
            (1, "follower", 1),
            (2, "follower", 1),
            (3, "leader", 2),
            // The node became ready just after a poll, and keeps its role.
            (3, "up", 0),
            (4, "down", 0),
            // A node that is down is silent too, so this sample extends the stretch `down`.
            (5, "silent", 0),
            (6, "follower", 2),
        ] {
            extend(&mut stretches, Nanos(at * 1_000), role, term);
        }

        let drawn: Vec<_> =
            stretches.iter().map(|s| (s.start, s.end, s.role.as_str(), s.term)).collect();
        assert_eq!(
            drawn,
            [(1, 2, "follower", 1), (3, 3, "leader", 2), (4, 5, "down", 0), (6, 6, "follower", 2)]
        );
    }

    #[test]
    fn without_a_probe_a_node_is_up_from_each_start_to_its_exit() {
        let seen = |(at, node, what): (u64, &str, &str)| {
            let observation = json!({"time": at * 1_000, "type": what, "node": node, "status": {"other": ""}, "cause": "fault"});
            serde_json::from_value::<Observation>(observation).unwrap()
        };
        let observations = [
            (1, "n1", "ready"),
            (1, "n2", "ready"),
            (3, "n1", "exit"),
            (4, "n2", "exit"),
            (5, "n1", "ready"),
        ];

        let lanes = nodes(&observations.map(seen), 9);

        let drawn = |lane: usize| {
            Vec::from_iter(lanes[lane].stretches.iter().map(|s| (s.start, s.end, s.role.as_str())))
        };
        assert_eq!(drawn(0), [(1, 3, "up"), (3, 5, "down"), (5, 9, "up")], "n1 runs to the end");
        assert_eq!(drawn(1), [(1, 4, "up"), (4, 5, "down")], "n2 is down until the last sample");
    }
}
