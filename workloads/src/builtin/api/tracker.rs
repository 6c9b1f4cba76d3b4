//! Follows all objects through the events of a history, in one pass.

use super::object::{Dispute, ObjectRecord, Reading};
use super::offer::{LAST, OFFER, Offer, READ, REQUEST, UNREADABLE, UNTOUCHED, is_rejected};
use super::paths::PathRules;
use crate::promise::FINAL;
use crate::{OnlineError, OnlineJudge, is_redirect};
use checker::registers::Model;
use history::{Event, Header, Kind, Nanos, NodeId, Process};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

/// The most signatures that are reported. States with random keys could give one for each object.
const MAX_SIGNATURES: usize = 100;

/// A proved dispute, with its object and the requests that the object had got.
#[derive(Debug)]
pub(super) struct Proof {
    pub(super) object: usize,
    pub(super) requests: Vec<u64>,
    pub(super) dispute: Dispute,
}

/// Objects are known by their positions in `objects`.
#[derive(Debug, Default)]
pub(super) struct ObjectTracker {
    /// Whether the promised model allows the loss of acknowledged writes.
    pub(super) allows_losses: bool,
    pub(super) offer: Offer,
    pub(super) rules: BTreeMap<String, PathRules>,
    pub(super) objects: Vec<ObjectRecord>,
    positions: HashMap<String, usize>,
    /// The nodes that are asked for states.
    nodes: BTreeSet<NodeId>,
    /// How often a fault has begun or ended.
    pub(super) period: u64,
    active_faults: u64,
    /// The open invocations, each with its period.
    open: BTreeMap<Process, (Event, u64)>,
    /// The signatures of the unproved disputes of each object.
    pub(super) disputed: BTreeMap<usize, BTreeSet<String>>,
    /// The shortest proof of each signature.
    pub(super) proofs: BTreeMap<String, Proof>,
    /// The objects that were compared after a fault, with a state of each.
    pub(super) compared: BTreeMap<usize, Reading>,
    /// The state of the untouched object, by kind.
    pub(super) untouched: BTreeMap<String, Value>,
    /// The first object with an unreadable state, and the error.
    pub(super) unreadable: Option<(usize, String)>,
    /// The newest object that each node has shown in this period.
    pub(super) newest_shown: BTreeMap<NodeId, usize>,
}

impl ObjectTracker {
    pub(super) fn new(header: &Header) -> Self {
        let model = header.consistency.as_deref().and_then(Model::from_name);
        let allows_losses = model
            .is_some_and(|model| model != Model::ReadAfterWrite && !model.implies(Model::Causal));
        Self { allows_losses, ..Self::default() }
    }

    pub(super) fn is_calm(&self) -> bool {
        self.active_faults == 0
    }

    /// Adds the next event. Returns its object if that has now had its last request.
    pub(super) fn add(&mut self, event: &Event) -> Option<usize> {
        if event.process == Process::Nemesis {
            let change = if event.value["phase"] == "start" { 1 } else { -1 };
            self.active_faults = self.active_faults.saturating_add_signed(change);
            self.period += 1;
            self.newest_shown.clear();
        } else if event.kind == Kind::Invoke {
            self.invoke(event);
        } else if event.f == OFFER && event.kind == Kind::Ok && self.offer.0.is_empty() {
            self.offer = Offer::parse(&event.value).ok()?;
            for (name, kind) in &self.offer.0 {
                self.rules.insert(name.clone(), PathRules::new(kind));
            }
        } else {
            let (invocation, period) = self.open.remove(&event.process)?;
            let name = invocation.key.as_ref()?;
            if name == UNTOUCHED && event.kind == Kind::Ok && event.value[UNREADABLE].is_null() {
                let kind = invocation.value["kind"].as_str()?;
                self.untouched.insert(kind.to_owned(), event.value.clone());
            }
            let position = *self.positions.get(name)?;
            if event.f == REQUEST {
                self.complete_request(position, invocation.index, period, event);
                let is_last = event.kind == Kind::Ok && invocation.value[LAST] == true;
                return (is_last || event.kind == Kind::Info).then_some(position);
            }
            self.complete_read(position, &invocation, period, event);
        }
        None
    }

    fn invoke(&mut self, event: &Event) {
        // The operations of the recovery have no kind.
        let Some(kind) = event.value["kind"].as_str() else { return };
        let Some(name) = &event.key else { return };
        self.open.insert(event.process, (event.clone(), self.period));
        if event.f == READ {
            self.nodes.extend(event.node);
            return;
        }
        let position = *self.positions.entry(name.clone()).or_insert_with(|| {
            self.rules.entry(kind.to_owned()).or_default();
            self.objects.push(ObjectRecord::new(name, kind, event.time));
            self.objects.len() - 1
        });
        self.objects[position].begin_request();
        self.disputed.remove(&position);
    }

    fn complete_request(&mut self, position: usize, operation: u64, period: u64, end: &Event) {
        let object = &mut self.objects[position];
        object.rests_since = Some(end.time);
        object.has_unknown_outcome |= end.kind == Kind::Info;
        if end.kind != Kind::Fail && !is_rejected(&end.value) {
            object.requests.push(operation);
            object.written_in = Some(period);
        }
    }

    fn complete_read(&mut self, position: usize, invocation: &Event, period: u64, end: &Event) {
        if let Some(error) = end.value[UNREADABLE].as_str() {
            self.unreadable.get_or_insert((position, error.to_owned()));
            return;
        }
        let is_calm = self.is_calm() && period == self.period;
        let object = &mut self.objects[position];
        let is_at_rest = object.rests_since.is_some_and(|since| since <= invocation.time);
        let Some(node) = invocation.node else { return };
        match end.kind {
            _ if !is_calm || !is_at_rest => {}
            Kind::Fail if end.error.as_deref().is_some_and(is_redirect) => {
                object.add_redirect(node, period);
            }
            Kind::Ok => {
                let reading = Reading {
                    operation: invocation.index,
                    node,
                    invoked: invocation.time,
                    is_final: invocation.value[FINAL] == true,
                    state: Arc::new(end.value.clone()),
                };
                object.add(reading, period, end.time, &self.rules[&object.kind]);
                self.learn(position);
                self.compare(position);
                self.count(position, node);
            }
            _ => {}
        }
    }

    /// Leaves out the fields that have changed by themselves in this object, also from earlier comparisons.
    fn learn(&mut self, position: usize) {
        let object = &self.objects[position];
        let rules = self.rules.entry(object.kind.clone()).or_default();
        let known = rules.self_changing.len();
        rules.self_changing.extend(object.self_changing(self.nodes.len()));
        if rules.self_changing.len() == known {
            return;
        }
        self.proofs.retain(|_, proof| {
            self.objects[proof.object].kind != object.kind
                || !rules.is_left_out(&proof.dispute.paths[0])
        });
        for position in std::mem::take(&mut self.disputed).into_keys() {
            self.compare(position);
        }
    }

    /// Records the disputes of an object, unless they have a proof that is at least as short.
    fn compare(&mut self, position: usize) {
        let object = &self.objects[position];
        let rules = &self.rules[&object.kind];
        let uses_baseline = !self.allows_losses && object.has_baseline(self.nodes.len());
        let mut disputes = BTreeMap::new();
        for dispute in object.disputes(rules, uses_baseline) {
            let signature = signature(&object.kind, &rules.pattern(&dispute.paths[0]));
            disputes.entry(signature).or_insert(dispute);
        }
        self.disputed.remove(&position);
        for (signature, dispute) in disputes {
            let is_wanted = match self.proofs.get(&signature) {
                Some(proof) => object.requests.len() < proof.requests.len(),
                None => self.proofs.len() < MAX_SIGNATURES,
            };
            if is_wanted && dispute.is_proved() {
                let requests = object.requests.clone();
                self.proofs.insert(signature, Proof { object: position, requests, dispute });
            } else if is_wanted {
                self.disputed.entry(position).or_default().insert(signature);
            }
        }
    }

    /// Notes what the latest read of an object at `node` has tested.
    fn count(&mut self, position: usize, node: NodeId) {
        let object = &self.objects[position];
        let reading = &object.latest[&node];
        let rules = &self.rules[&object.kind];
        if !rules.has_content("", &reading.state) {
            return;
        }
        let newest = self.newest_shown.entry(node).or_default();
        *newest = position.max(*newest);
        let is_compared = match self.allows_losses {
            true => object.latest.len() > 1,
            false => object.has_baseline(self.nodes.len()) && object.is_baseline_agreed(rules),
        };
        if is_compared && object.written_in.is_some_and(|period| period < self.period) {
            self.compared.insert(position, reading.clone());
        }
    }
}

/// Names a field of a kind of object: `stream /consumers/*`.
pub(super) fn signature(kind: &str, pattern: &str) -> String {
    format!("{kind} {}", if pattern.is_empty() { "/" } else { pattern })
}

impl OnlineJudge for ObjectTracker {
    fn push(&mut self, event: &Event) -> Result<(), OnlineError> {
        self.add(event);
        Ok(())
    }

    fn wait(&mut self, _: Nanos) -> Result<(), OnlineError> {
        Ok(())
    }

    fn is_violated(&self) -> bool {
        !self.proofs.is_empty()
    }
}
