//! Determines which faults took effect. The facts come from the receipts or, if the harness ended before it wrote
//! one, from the history.

use super::facts::{Course, Injection};
use faults::{Cause, Link, PartitionShape, Receipt, SmallForm, class_name};
use history::{Event, Nanos, NodeId};
use records::values::text::{duration, label};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};

/// The reason given for a fault without a receipt.
const NO_RECEIPT: &str = "its effect was not recorded: the harness ended first";
/// The maximum length of a caption, in characters.
const CAPTION_LIMIT: usize = 90;

/// Combines receipts and nemesis events by id. A fault that never took effect is included as ineffective.
///
/// A receipt replaces the events of its fault. A command's failure is dropped if another fault interrupted it.
#[must_use]
pub fn injections(receipts: &[Receipt], nemesis: &[Event]) -> Vec<Injection> {
    let mut by_id = from_events(nemesis);
    for receipt in receipts {
        let mut injection = from_receipt(receipt);
        if injection.command_failure.is_some()
            && receipts.iter().any(|other| interrupts(other, receipt))
        {
            injection.command_failure = None;
        }
        by_id.insert(receipt.id, injection);
    }
    let mut all: Vec<Injection> = by_id.into_values().map(Injection::with_detail).collect();
    all.sort_by_key(|injection| (injection.start, injection.id));
    all
}

/// Pairs the start and end events of the nemesis, and returns the faults by id.
fn from_events(nemesis: &[Event]) -> BTreeMap<u64, Injection> {
    let mut by_id: BTreeMap<u64, Injection> = BTreeMap::new();
    for event in nemesis {
        let Some(id) = event.value.get("id").and_then(serde_json::Value::as_u64) else { continue };
        let phase = event.value.get("phase").and_then(serde_json::Value::as_str);
        match (phase, by_id.get_mut(&id)) {
            (Some("start"), None) => {
                by_id.insert(id, from_event(id, event));
            }
            (Some("end"), Some(injection)) => injection.end = Some(event.time),
            _ => {}
        }
    }
    by_id
}

/// Returns the last fault that had ended the process of `node` by `time`, among the `effects` of a run.
pub fn last_outage(effects: &[Injection], node: NodeId, time: Nanos) -> Option<&Injection> {
    effects
        .iter()
        .rfind(|fault| fault.ends_processes() && fault.nodes.contains(&node) && fault.start <= time)
}

/// Returns whether `other` took down a node of `fault` while that lasted. A sound command fails then too.
fn interrupts(other: &Receipt, fault: &Receipt) -> bool {
    let begins_in_time = |a: &Receipt, b: &Receipt| b.healed.is_none_or(|end| a.injected <= end);
    other.id != fault.id
        && begins_in_time(other, fault)
        && begins_in_time(fault, other)
        && other.nodes.iter().any(|node| fault.nodes.contains(node))
        && faults::registry::by_name(&other.fault).is_some_and(|fault| fault.class().takes_down)
}

fn from_event(id: u64, event: &Event) -> Injection {
    Injection {
        id,
        fault: event.f.clone(),
        nodes: Vec::deserialize(&event.value["nodes"]).unwrap_or_default(),
        cut: Vec::deserialize(&event.value["cut"]).unwrap_or_default(),
        shape: PartitionShape::deserialize(&event.value["shape"]).ok(),
        form: SmallForm::deserialize(&event.value["form"]).ok(),
        clock_change: String::new(),
        detail: String::new(),
        began: event.time,
        start: event.time,
        end: None,
        cause: Some(Cause::Other),
        ineffective: Some(NO_RECEIPT.to_owned()),
        command_failure: None,
        fixed_timers: Vec::new(),
        course: Course::Unrecorded,
    }
}

/// Creates an injection from its receipt. The end time comes from the receipt only, because the history has an end
/// event even if healing failed.
fn from_receipt(receipt: &Receipt) -> Injection {
    let form = SmallForm::of(&receipt.fault, &receipt.how);
    let start = match form {
        // A node may stop serving long before it ends.
        Some(SmallForm::OrderlyStop) => receipt.injected,
        _ => receipt.in_effect.unwrap_or(receipt.injected),
    };

    Injection {
        id: receipt.id,
        fault: receipt.fault.clone(),
        nodes: receipt.nodes.clone(),
        cut: receipt.cut.clone(),
        shape: receipt.shape,
        form,
        clock_change: clock_change(receipt),
        detail: String::new(),
        began: receipt.injected,
        start,
        end: receipt.healed,
        cause: receipt.cause(),
        ineffective: (!receipt.effective).then(|| receipt.reason.clone()),
        command_failure: receipt.command_failure().map(str::to_owned),
        fixed_timers: faults::Clock::nodes_with_fixed_timers(receipt),
        course: course(receipt),
    }
}

/// Says which way a fault moved the clocks, and how far: `set back by 5.679 s`. Empty if the receipt does not tell.
fn clock_change(receipt: &Receipt) -> String {
    let Some(skew) = faults::Clock::applied_skew(receipt) else { return String::new() };
    let mut changes = Vec::new();
    if skew.step_ms != 0 {
        let direction = if skew.step_ms < 0 { "back" } else { "forward" };
        let step = duration(skew.step_ms.unsigned_abs().saturating_mul(1_000_000));
        let strobe = if faults::Clock::is_strobe(&receipt.how) { " on and off" } else { "" };
        changes.push(format!("set {direction} by {step}{strobe}"));
    }
    if skew.rate_ppm != 0 {
        let direction = if skew.rate_ppm < 0 { "slowed" } else { "sped up" };
        changes.push(format!("{direction} by {} ppm", skew.rate_ppm.unsigned_abs()));
    }
    changes.join(" and ")
}

fn course(receipt: &Receipt) -> Course {
    match receipt.fault.as_str() {
        _ if receipt.in_effect.is_none() => Course::NotInjected,
        class_name::CRASH if faults::Crash::is_rolling(&receipt.how) => Course::Rolling,
        class_name::POWER_LOSS if faults::PowerLoss::has_slow_syncs(&receipt.how) => {
            Course::SlowSyncsFirst
        }
        _ => faults::Pause::paused_until(receipt).map_or(Course::Steady, Course::PausedUntil),
    }
}

impl Injection {
    pub(crate) fn with_detail(self) -> Self {
        let shape = self.shape.map_or("", PartitionShape::name);
        let manner = self.form.map_or(shape, SmallForm::name);
        let mut detail = detail(&self.nodes, &self.shown_cut(), manner);
        if !self.clock_change.is_empty() {
            detail = format!("{detail} {}", self.clock_change);
        }
        Self { detail, ..self }
    }

    /// Returns the links that describe the fault. The sides of a pause would not tell which of them was paused.
    fn shown_cut(&self) -> Vec<(NodeId, NodeId)> {
        if self.fault == class_name::PAUSE && !self.nodes.is_empty() {
            return Vec::new();
        }
        self.cut.iter().map(|Link { from, to }| (*from, *to)).collect()
    }

    /// Returns the separate sides of a partition, the smallest first. Empty if there are none.
    fn sides(&self) -> Vec<Vec<NodeId>> {
        let mut sides = sides(&self.shown_cut());
        sides.sort_by_key(Vec::len);
        if sides.len() > 1 { sides } else { Vec::new() }
    }

    /// Returns whether the fault splits the nodes into groups that cannot reach each other.
    pub(crate) fn has_sides(&self) -> bool {
        let cut = Vec::from_iter(self.cut.iter().map(|Link { from, to }| (*from, *to)));
        sides(&cut).len() > 1
    }

    /// Returns the nodes that suffered most: the smallest side of a partition, or else the nodes that were hit.
    pub(crate) fn targets(&self) -> Vec<NodeId> {
        self.sides().into_iter().next().unwrap_or_else(|| self.nodes.clone())
    }

    /// Names the fault in words that can follow "after".
    pub fn noun(&self) -> String {
        match self.fault.as_str() {
            _ if self.form == Some(SmallForm::OrderlyStop) => "an orderly stop".to_owned(),
            class_name::POWER_LOSS => "a power loss".to_owned(),
            class_name::KILL | class_name::CRASH => "a kill".to_owned(),
            class => format!("the fault {class}"),
        }
    }

    /// Describes the fault and its target: `n2 killed`.
    pub(crate) fn caption(&self) -> String {
        let Self { fault, detail, shape, .. } = self;
        let nodes = names(&self.nodes);
        if let Some(form) = self.form {
            return label(&form.caption(&nodes), CAPTION_LIMIT);
        }

        let sides = Vec::from_iter(self.sides().iter().map(|side| names(side)));
        let is_split = *shape != Some(PartitionShape::Bridge);
        let text = match (fault.as_str(), &sides[..]) {
            (class_name::PARTITION, [few, many]) if is_split => {
                format!("{few} cut off from {many}")
            }
            (class_name::PARTITION, _) => match shape {
                Some(PartitionShape::OneWayIn) => format!("traffic to {nodes} cut off"),
                Some(PartitionShape::OneWayOut) => format!("traffic from {nodes} cut off"),
                _ => format!("network partition {detail}"),
            },
            (class_name::POWER_LOSS, []) => format!("{nodes} lost power"),
            (class_name::DISK_SLOW, []) => format!("syncs of {nodes} slowed"),
            (class_name::WIPE, []) => format!("data of {nodes} wiped"),
            (class_name::MOVE | class_name::SPLIT, []) => format!("{fault} of a shard"),
            (class_name::KILL | class_name::CRASH, []) => format!("{nodes} killed"),
            (class_name::PAUSE, []) => format!("{nodes} paused"),
            (class_name::FLAP, [few, many]) if is_split => {
                format!("{few} cut off from {many} on and off")
            }
            (_, [few, many]) if is_split => format!("{fault}, with {few} cut off from {many}"),
            _ => format!("{fault} {detail}"),
        };
        label(text.trim(), CAPTION_LIMIT)
    }
}

/// Describes the target of a fault: `n2`, or `n1 n3 ┃ n2 n4 n5`, or the name of the shape if the partition has no
/// separate sides.
#[must_use]
pub fn detail(nodes: &[NodeId], cut: &[(NodeId, NodeId)], shape: &str) -> String {
    let sides = sides(cut);
    if sides.len() > 1 {
        let sides = sides.iter().map(|side| names(side)).collect::<Vec<_>>().join(" ┃ ");
        // The nodes of the bridge belong to neither side.
        return if shape == "bridge" {
            format!("{sides} bridged by {}", names(nodes))
        } else {
            sides
        };
    }
    let nodes = names(nodes);
    if shape.is_empty() { nodes } else { format!("{shape} {nodes}").trim_end().to_owned() }
}

fn names(nodes: &[NodeId]) -> String {
    nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(" ")
}

/// Groups the nodes in `cut` so that nodes in different groups cannot communicate in either direction. There is a
/// single group if the partition has no separate sides.
fn sides(cut: &[(NodeId, NodeId)]) -> Vec<Vec<NodeId>> {
    let cut: BTreeSet<(NodeId, NodeId)> = cut.iter().copied().collect();
    let mut unassigned: BTreeSet<NodeId> = cut.iter().flat_map(|(from, to)| [*from, *to]).collect();
    let mut sides = Vec::new();
    while let Some(first) = unassigned.pop_first() {
        // A breadth-first search along the links that work in at least one direction.
        let mut side = vec![first];
        let mut visited = 0;
        while visited < side.len() {
            let member = side[visited];
            let is_cut_both_ways =
                |other: &NodeId| cut.contains(&(member, *other)) && cut.contains(&(*other, member));
            side.extend(unassigned.iter().filter(|other| !is_cut_both_ways(other)));
            unassigned.retain(|other| !side.contains(other));
            visited += 1;
        }
        side.sort_unstable();
        sides.push(side);
    }
    sides
}

#[cfg(test)]
mod tests {
    use super::{NO_RECEIPT, detail, injections};
    use crate::Overlap;
    use faults::{Cause, Receipt};
    use history::{Event, Kind, Nanos, NodeId, Process};
    use serde_json::json;

    /// Returns the links between two groups of nodes. Each link from `a` to `b` is followed by its reverse.
    fn both(a: &[u16], b: &[u16]) -> Vec<(NodeId, NodeId)> {
        let pairs = a.iter().flat_map(|a| b.iter().map(move |b| (NodeId(*a), NodeId(*b))));
        pairs.flat_map(|(a, b)| [(a, b), (b, a)]).collect()
    }

    #[test]
    fn an_orderly_stop_is_no_kill() {
        let how = json!({ "orderly": true });
        let stop = &injections(&[Receipt { how, ..receipt("kill", &json!({})) }], &[])[0];
        assert_eq!(stop.caption(), "n2 told to stop");
        assert_eq!(stop.detail, "orderly-stop n2");
        assert!(!stop.tests_crashes(), "a node that stops in order has no crash to recover from");
    }

    #[test]
    fn a_clock_fault_says_which_way_and_how_far() {
        let step = json!({"step_ms": -5679});
        let strobe = json!({"step_ms": 20, "strobe_ms": 50});
        let drift = json!({"rate_ppm": -40000});
        for (how, applied, caption) in [
            (&step, &step, "clock n2 set back by 5.679 s"),
            (&strobe, &strobe, "clock n2 set forward by 20.0 ms on and off"),
            (&drift, &drift, "clock n2 slowed by 40000 ppm"),
            // The system's bound has reduced the step.
            (&step, &json!({"step_ms": -500}), "clock n2 set back by 500.0 ms"),
            // The receipt lacks the step, and that of the schedule may be too large.
            (&step, &json!(null), "clock n2"),
        ] {
            let receipt = receipt("clock", &json!({"how": how, "evidence": {"applied": applied}}));
            let fault = &injections(&[receipt], &[])[0];
            assert_eq!(fault.caption(), caption);
            assert_eq!(fault.nodes, [NodeId(2)], "{caption}");
        }
    }

    #[test]
    fn sides_are_named() {
        let cut = both(&[1, 3], &[2, 4, 5]);
        assert_eq!(detail(&[NodeId(1), NodeId(3)], &cut, "isolate"), "n1 n3 ┃ n2 n4 n5");

        // A cut in one direction leaves no separate sides, so the name of the shape is shown.
        let one_way: Vec<_> = cut.into_iter().step_by(2).collect();
        assert_eq!(detail(&[NodeId(1), NodeId(3)], &one_way, "one-way-out"), "one-way-out n1 n3");
        assert_eq!(detail(&[NodeId(2)], &[], ""), "n2");
    }

    /// Returns the receipt of fault 1, which hit n2 and was never healed. `fields` replace those of the receipt.
    fn receipt(fault: &str, fields: &serde_json::Value) -> Receipt {
        let mut receipt = json!({"id": 1, "fault": fault, "target": "one", "nodes": ["n2"], "injected": 3,
            "in_effect": 4, "healed": null, "evidence": null, "effective": false, "reason": ""});
        receipt.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        serde_json::from_value(receipt).unwrap()
    }

    #[test]
    fn a_stored_detail_has_the_caption_of_its_values() {
        let alone = both(&[2], &[1, 3]);
        let bridged = both(&[1], &[3]);
        for (fault, shape, cut, caption) in [
            ("kill", None, &[][..], "n2 killed"),
            ("pause", None, &alone, "n2 paused"),
            ("flap", None, &alone, "n2 cut off from n1 n3 on and off"),
            ("partition", Some("isolate"), &alone, "n2 cut off from n1 n3"),
            ("partition", Some("one-way-out"), &alone[..1], "traffic from n2 cut off"),
            ("partition", Some("bridge"), &bridged, "network partition n1 ┃ n3 bridged by n2"),
        ] {
            let new = &injections(&[receipt(fault, &json!({"shape": shape, "cut": cut}))], &[])[0];
            // An earlier release stored only the text of the detail, from which the loader reads the values again.
            let old = crate::migrate::injection(&Overlap::from(new));
            assert_eq!([new.caption(), old.caption()], [caption; 2]);
            assert_eq!(new.targets(), old.targets());
        }
    }

    #[test]
    fn the_sentence_of_a_receipt_counts_only_if_it_has_no_cause() {
        let stuck = "could not be healed: the members did not change in 14 s: no node leads";
        for (evidence, reason, cause) in [
            // Older receipts have only the sentence.
            (json!(null), stuck, Cause::MembersUnchanged),
            (json!({}), "nothing tried to cross a held link", Cause::NoTraffic),
            // A recorded cause wins, even one that this version does not know.
            (json!({"cause": "other"}), stuck, Cause::Other),
            (json!({"cause": "of-a-later-version"}), stuck, Cause::Other),
            (json!({"cause": "no-traffic"}), stuck, Cause::NoTraffic),
        ] {
            let receipt = receipt("flap", &json!({"evidence": evidence, "reason": reason}));
            assert_eq!(injections(&[receipt], &[])[0].cause, Some(cause), "{evidence}");
        }
    }

    /// Returns the event of the history with which fault 1, a kill of n2, starts or ends.
    fn event(time: u64, phase: &str) -> Event {
        Event {
            index: time,
            time: Nanos(time),
            process: Process::Nemesis,
            kind: Kind::Info,
            f: "kill".to_owned(),
            key: None,
            value: json!({"id": 1, "phase": phase, "nodes": ["n2"]}),
            node: None,
            error: None,
        }
    }

    #[test]
    fn a_fault_without_a_receipt_does_not_count() {
        let found = injections(&[], &[event(3, "start"), event(9, "end")]);
        assert_eq!(found.len(), 1, "the start and the end are one fault");
        assert_eq!(found[0].end, Some(Nanos(9)));
        assert_eq!(found[0].detail, "n2");
        assert_eq!(found[0].ineffective.as_deref(), Some(NO_RECEIPT));
    }

    #[test]
    fn only_the_receipt_says_that_a_fault_was_healed() {
        let receipt = receipt("kill", &json!({}));
        let found = injections(&[receipt], &[event(3, "start"), event(9, "end")]);
        assert_eq!(
            (found.len(), found[0].end),
            (1, None),
            "the history has an end event even if healing failed"
        );
    }
}
