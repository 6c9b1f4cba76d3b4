//! Follows the history of the live run, to know what had happened by the time of a crash state.

use faults::{Capability, Random};
use history::{Event, Kind, Nanos, NodeId, Process};
use serde::Deserialize;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead};
use std::ops::Range;
use workloads::{Invocation, Properties};

/// The most bytes of the history that are kept as events. Beyond that, the oldest keys are forgotten.
const KEPT_LIMIT_BYTES: usize = 32 << 20;
/// How many of the keys that were changed last a trial reads, and how many others.
const RECENT_KEYS: usize = 5;
const OTHER_KEYS: usize = 3;
/// The most reads of a trial whose workload has no independent keys.
const READ_LIMIT: usize = 100;
const NEVER: Nanos = Nanos(u64::MAX);

#[derive(Default)]
struct KeyEvents {
    events: Vec<Event>,
    bytes: usize,
}

/// The replacement of a member. Its period ends at [`NEVER`] while it is in progress.
struct Replacement {
    node: NodeId,
    period: Range<Nanos>,
}

pub(super) struct Past {
    /// `None` if no answers are judged, so that only faults matter.
    properties: Option<Properties>,
    /// The part of a line that has been written so far.
    line: String,
    /// If the keys depend on each other, all events have the key `None`.
    keys: BTreeMap<Option<String>, KeyEvents>,
    forgotten: BTreeSet<Option<String>>,
    bytes: usize,
    /// When the last fault ended that replaced the files or the program of a node.
    undisturbed_since: BTreeMap<NodeId, Nanos>,
    damaged: BTreeSet<NodeId>,
    /// When the harness itself replaced a member. Earlier states stay usable, with the member's earlier name.
    replacements: Vec<Replacement>,
}

/// The reads of a trial, and the events before the crash that their answers must agree with.
pub(super) struct Expectation {
    pub(super) reads: Vec<Invocation>,
    pub(super) events: Vec<Event>,
}

impl Past {
    pub(super) fn new(properties: Option<Properties>) -> Self {
        Self {
            properties,
            line: String::new(),
            keys: BTreeMap::new(),
            forgotten: BTreeSet::new(),
            bytes: 0,
            undisturbed_since: BTreeMap::new(),
            damaged: BTreeSet::new(),
            replacements: Vec::new(),
        }
    }

    /// Reads the events that were added to the history since the last call.
    pub(super) fn follow(&mut self, history: &mut impl BufRead) -> io::Result<()> {
        while history.read_line(&mut self.line)? > 0 && self.line.ends_with('\n') {
            let line = std::mem::take(&mut self.line);
            // Without `properties`, no answers are judged, so only the lines of faults are parsed.
            if self.properties.is_some() || line.contains("nemesis") {
                match serde_json::from_str::<Event>(&line)? {
                    event if event.process == Process::Nemesis => self.add_fault(&event),
                    event => self.add(event, line.len()),
                }
            }
        }
        Ok(())
    }

    /// Notes the start or end of a fault that damages a node's files, or replaces them, its program or the member.
    fn add_fault(&mut self, event: &Event) {
        let Some(class) = faults::registry::by_name(&event.f) else { return };
        let nodes = Vec::<NodeId>::deserialize(&event.value["nodes"]).unwrap_or_default();
        let is_start = event.value["phase"] == "start";
        if class.class().damages_files {
            self.damaged.extend(nodes);
        } else if class.class().power == Capability::Membership && !class.class().is_own {
            // The harness itself replaces the member, so its earlier states stay usable.
            self.note_replacement(nodes, event.time, is_start);
        } else if (class.class().is_own && class.class().takes_down)
            || class.class().power == Capability::Membership
            || class.name() == faults::class_name::UPGRADE
        {
            // Until the fault ends, no state of these nodes counts as undisturbed.
            let since = if is_start { NEVER } else { event.time };
            self.undisturbed_since.extend(nodes.into_iter().map(|node| (node, since)));
        }
    }

    /// Notes that the harness starts or ends a replacement of `nodes`. Either closes the
    /// replacements of these nodes that are still open.
    fn note_replacement(&mut self, nodes: Vec<NodeId>, time: Nanos, is_start: bool) {
        for Replacement { node, period } in &mut self.replacements {
            if nodes.contains(node) {
                period.end = period.end.min(time);
            }
        }
        if is_start {
            for node in nodes {
                self.replacements.push(Replacement { node, period: time..NEVER });
            }
        }
    }

    /// Keeps an event of a client under its key. `bytes` is the length of its line.
    fn add(&mut self, event: Event, bytes: usize) {
        let Some(properties) = &self.properties else { return };
        let key = if properties.has_independent_keys { event.key.clone() } else { None };
        if self.forgotten.contains(&key) {
            return;
        }
        let kept = self.keys.entry(key).or_default();
        kept.events.push(event);
        kept.bytes += bytes;
        self.bytes += bytes;
        if self.bytes > KEPT_LIMIT_BYTES {
            self.forget_oldest_key();
        }
    }

    fn forget_oldest_key(&mut self) {
        let last_use = |kept: &KeyEvents| kept.events.last().map(|event| event.time);
        let oldest = self.keys.iter().min_by_key(|(_, kept)| last_use(kept));
        let key = oldest.and_then(|(key, _)| key.clone());
        if let Some(removed) = self.keys.remove(&key) {
            self.bytes -= removed.bytes;
        }
        self.forgotten.insert(key);
    }

    /// Returns whether the files of a node at `time` were its own work, and fit the program that it runs now.
    pub(super) fn is_undisturbed(&self, node: NodeId, time: Nanos) -> bool {
        let was_being_replaced = self
            .replacements
            .iter()
            .any(|replacement| replacement.node == node && replacement.period.contains(&time));
        !self.damaged.contains(&node)
            && !was_being_replaced
            && self.undisturbed_since.get(&node).is_none_or(|since| *since < time)
    }

    /// Returns how many replacements of a node had begun by `time`.
    pub(super) fn replacements(&self, node: NodeId, time: Nanos) -> usize {
        self.replacements
            .iter()
            .filter(|replacement| replacement.node == node && replacement.period.start <= time)
            .count()
    }

    /// Returns the reads for a trial of the state at `time`, chosen among the workload's final `reads`, with the
    /// earlier events of their keys. An operation that was open at `time` has no completion, so its outcome is
    /// unknown. Returns `None` if nothing can be judged.
    pub(super) fn expectation(
        &self,
        time: Nanos,
        mut reads: Vec<Invocation>,
        random: &mut Random,
    ) -> Option<Expectation> {
        let properties = self.properties.as_ref()?;
        // The key `None` holds all events of a workload whose keys depend on each other.
        if self.forgotten.contains(&None) {
            return None;
        }

        let mut keys = BTreeSet::from_iter(self.keys.keys().cloned());
        let needs_all_keys = keys.contains(&None) || reads.iter().any(|read| read.key.is_none());
        // If the history cannot be split by key, none of it may be missing.
        if needs_all_keys {
            if !self.forgotten.is_empty() {
                return None;
            }
            let surplus = reads.len().saturating_sub(READ_LIMIT);
            reads.drain(..surplus);
        } else {
            self.sample_reads(&mut reads, time, properties, random);
            keys = reads.iter().map(|read| read.key.clone()).collect();
        }

        let mut events = Vec::from_iter(keys.iter().flat_map(|key| self.events_until(key, time)));
        events.sort_by_key(|event| event.index);
        let events = events.into_iter().cloned().collect();
        (!reads.is_empty()).then_some(Expectation { reads, events })
    }

    /// Keeps the reads of the keys that were changed last before `time`, and a few others at random.
    fn sample_reads(
        &self,
        reads: &mut Vec<Invocation>,
        time: Nanos,
        properties: &Properties,
        random: &mut Random,
    ) {
        let is_change = |event: &&Event| {
            event.kind == Kind::Ok && !properties.reads.contains(&event.f.as_str())
        };
        reads.retain(|read| !self.events_until(&read.key, time).is_empty());
        reads.sort_by_cached_key(|read| {
            let last_change = self.events_until(&read.key, time).iter().rfind(is_change);
            Reverse(last_change.map(|event| event.time))
        });
        random.shuffle(reads.get_mut(RECENT_KEYS..).unwrap_or_default());
        reads.truncate(RECENT_KEYS + OTHER_KEYS);
    }

    /// Returns the events of `key` up to and including `time`.
    fn events_until(&self, key: &Option<String>, time: Nanos) -> &[Event] {
        let Some(KeyEvents { events, .. }) = self.keys.get(key) else { return &[] };
        &events[..events.partition_point(|event| event.time <= time)]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    #[test]
    fn a_trial_reads_the_last_changes_and_knows_nothing_after_its_state() {
        let line = |time: u64| {
            let kind = ["invoke", "ok"][time as usize % 2];
            let key = format!("k{}", time / 2);
            let event = json!({"index": time, "time": time, "process": 1, "type": kind,
                "f": "write", "key": key, "value": 1});
            format!("{event}\n")
        };

        // The write of key `kN` is invoked at time 2N, and completes at time 2N + 1.
        let text = String::from_iter((0..99).map(line));
        let mut past = Past::new(Some(Properties::DEFAULT));
        // The chunks end inside lines, as a file does that is still being written.
        text.as_bytes().chunks(50).for_each(|mut part| past.follow(&mut part).unwrap());

        let at = |time| {
            let reads =
                (0..50).map(|key| Invocation::on_key("read", format!("k{key}"), Value::Null));
            past.expectation(Nanos(time), reads.collect(), &mut Random::new(1, 1)).unwrap()
        };

        // Only the events up to the time of the state are known.
        assert_eq!(Vec::from_iter(at(2).events.iter().map(|event| event.index)), [0, 1, 2]);

        // At time 61, the write of `k30` has just completed.
        let keys = Vec::from_iter(at(61).reads.into_iter().filter_map(|read| read.key));
        assert_eq!(
            keys[..RECENT_KEYS],
            ["k30", "k29", "k28", "k27", "k26"],
            "the keys that were written last come first"
        );
        assert_eq!(
            at(61).events.len(),
            2 * (RECENT_KEYS + OTHER_KEYS),
            "each key has an invocation and a completion"
        );
    }

    #[test]
    fn no_state_counts_that_a_fault_has_tampered_with() {
        // The columns: a state during the fault, one from before it, and one after it.
        for (class, expected) in [
            ("kill", [true, true, true]),
            ("membership", [false, true, true]),
            ("upgrade", [false, false, true]),
            ("bit-flip", [false, false, false]),
        ] {
            let mut past = Past::new(None);

            // Adds an event of a fault of n2 at `time`. Returns whether the state of n2 at the time `state` counts.
            let mut after = |time: u64, phase: &str, state| {
                let event = json!({"index": time, "time": time, "process": "nemesis",
                    "type": "info", "f": class, "value": {"phase": phase, "nodes": ["n2"]}});
                past.follow(&mut format!("{event}\n").as_bytes()).unwrap();
                assert!(past.is_undisturbed(NodeId(1), Nanos(state)));
                past.is_undisturbed(NodeId(2), Nanos(state))
            };
            assert_eq!(
                [after(2, "start", 3), after(4, "end", 1), after(4, "end", 5)],
                expected,
                "{class}"
            );

            let counts = [1, 3].map(|time| past.replacements(NodeId(2), Nanos(time)));
            assert_eq!(
                counts,
                [0, usize::from(class == "membership")],
                "only `membership` replaces the node"
            );
            assert_eq!(past.is_undisturbed(NodeId(2), Nanos(3)), class == "kill");
        }
    }
}
