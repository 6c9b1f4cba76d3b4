//! Builds the time axis: phases, faults and the states of nodes.

use super::clock::{Clock, micros};
use super::page::{FaultBand, NodeLane, PhaseBand, RoleInterval};
use crate::verdicts::coverage::upgrades;
use faults::{Link, Receipt, Trigger};
use history::{Event, Nanos, NodeId};
use records::plan::PlanRecord;
use records::values::duration::short;
use records::values::text::label;
use records::{Observation, Observed, SURVIVED_PANIC};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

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
pub(super) fn faults(receipts: &[Receipt], nemesis: &[Event], clock: Clock) -> Vec<FaultBand> {
    let mut bands: BTreeMap<u64, FaultBand> = BTreeMap::new();
    for event in nemesis {
        let Some(id) = event.value.get("id").and_then(Value::as_u64) else { continue };
        let phase = event.value.get("phase").and_then(Value::as_str);
        let band = bands.entry(id).or_insert_with(|| from_event(id, event, clock));
        if phase == Some("end") {
            band.end = Some(clock.position(event.time, event.index));
        }
    }
    for receipt in receipts {
        bands.insert(receipt.id, from_receipt(receipt));
    }
    let mut bands: Vec<FaultBand> = bands.into_values().collect();
    let foreign = nemesis.iter().filter(|event| event.value.get("id").is_none());
    bands.extend(foreign.take(FOREIGN_EVENTS_LIMIT).map(|event| from_foreign_event(event, clock)));
    bands.sort_by_key(|band| (band.start, band.id));
    bands
}

fn from_event(id: u64, event: &Event, clock: Clock) -> FaultBand {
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
        reason: "no receipt was recorded".to_owned(),
    }
}

/// Converts a foreign nemesis event to a zero-length band. Other tools do not record which event ends which fault.
fn from_foreign_event(event: &Event, clock: Clock) -> FaultBand {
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
            let (armed, after, latest) = (short(armed), short(after), short(latest));
            format!("{target}, {after} after a leader change between {armed} and {latest}")
        }
    }
}

fn from_receipt(receipt: &Receipt) -> FaultBand {
    let nodes: Vec<String> = receipt.nodes.iter().map(NodeId::to_string).collect();
    let nodes = nodes.join(" ");
    let detail = match (sides(&receipt.cut), receipt.shape) {
        (Some(sides), _) => sides,
        (None, Some(shape)) => format!("{shape} {nodes}"),
        (None, None) => nodes,
    };
    FaultBand {
        id: receipt.id,
        fault: receipt.fault.clone(),
        detail,
        planned: receipt.planned.map_or_else(String::new, |when| planned(receipt, when)),
        start: micros(receipt.in_effect.unwrap_or(receipt.injected)),
        end: receipt.healed.map(micros),
        effective: Some(receipt.effective),
        reason: receipt.reason.clone(),
    }
}

/// Returns the groups of nodes that are completely separated by the links in `cut`, such as `n1 n3 ┃ n2 n4 n5`.
/// `None` if there are no such groups.
fn sides(cut: &[Link]) -> Option<String> {
    let cut: BTreeSet<(NodeId, NodeId)> = cut.iter().map(|link| (link.from, link.to)).collect();
    let nodes: BTreeSet<NodeId> = cut.iter().flat_map(|&(from, to)| [from, to]).collect();
    let mut groups: Vec<Vec<NodeId>> = Vec::new();
    for node in nodes {
        let parted = |other: NodeId| cut.contains(&(node, other)) && cut.contains(&(other, node));
        let (mut own, others): (Vec<_>, Vec<_>) =
            groups.into_iter().partition(|group| group.iter().any(|&other| !parted(other)));
        groups = others;
        let mut joined: Vec<NodeId> = own.drain(..).flatten().chain([node]).collect();
        joined.sort_unstable();
        groups.push(joined);
    }
    groups.sort();
    let side =
        |group: &Vec<NodeId>| group.iter().map(NodeId::to_string).collect::<Vec<_>>().join(" ");
    (groups.len() > 1).then(|| groups.iter().map(side).collect::<Vec<_>>().join(" ┃ "))
}

/// Returns the observed states of each node.
pub(super) fn nodes(observations: &[Observation]) -> Vec<NodeLane> {
    let mut lanes: BTreeMap<NodeId, Vec<RoleInterval>> = BTreeMap::new();
    for observation in observations {
        let Some((node, role, term)) = sample(&observation.what) else { continue };
        extend(lanes.entry(node).or_default(), observation.time, role, term);
    }
    lanes.into_iter().map(|(node, stretches)| NodeLane { node, stretches }).collect()
}

/// Returns the periods in which each node ran each variant, for the scripts. Empty in a run without an upgrade.
pub(super) fn versions(plan: Option<&PlanRecord>, receipts: &[Receipt]) -> Value {
    let Some((plan, upgrade)) = plan.and_then(|plan| Some((plan, plan.upgrade.as_ref()?))) else {
        return json!([]);
    };
    let changes = upgrades::changes(receipts);
    let period = |start: u64, is_upgraded: bool| {
        let version = &upgrade.versions[usize::from(is_upgraded)];
        json!({ "start": start, "version": version, "is_upgraded": is_upgraded })
    };
    let lane = |node: NodeId| {
        let own = changes.iter().filter(|change| change.node == node);
        let later = own.map(|change| period(micros(change.time), change.is_upgraded));
        json!({ "node": node, "periods": Vec::from_iter([period(0, false)].into_iter().chain(later)) })
    };
    (1..=plan.nodes).map(NodeId).map(lane).collect()
}

fn sample(what: &Observed) -> Option<(NodeId, &str, u64)> {
    match what {
        Observed::Status { node, role, term, .. } => Some((*node, role, *term)),
        Observed::Silent { node } => Some((*node, RoleInterval::SILENT, 0)),
        Observed::Exit { node, status, .. } if status != SURVIVED_PANIC => {
            Some((*node, RoleInterval::DOWN, 0))
        }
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
        _ => stretches.push(RoleInterval { start: time, end: time, role: role.to_owned(), term }),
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
            (4, "down", 0),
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

    fn links(pairs: &[(u16, u16)]) -> Vec<Link> {
        pairs.iter().map(|&(from, to)| Link { from: NodeId(from), to: NodeId(to) }).collect()
    }

    #[test]
    fn a_divided_network_shows_its_sides() {
        let isolated = links(&[(1, 2), (2, 1), (1, 3), (3, 1)]);
        assert_eq!(sides(&isolated).as_deref(), Some("n1 ┃ n2 n3"));
        let one_way = links(&[(1, 2), (1, 3)]);
        assert_eq!(sides(&one_way), None);
        assert_eq!(sides(&[]), None);
    }
}
