//! Follows all objects through the events of a history, in one pass.

use super::object::{Dispute, ObjectRecord, Reading, Request, between};
use super::offer::{
    LAST, OFFER, Offer, READ, REQUEST, SCRIPTED, Step, UNREADABLE, UNTOUCHED, is_rejected,
};
use super::paths::{PathRules, is_within};
use crate::promise::FINAL;
use crate::{DecodeError, OnlineJudge, is_redirect};
use checker::registers::Model;
use history::{Event, Header, Kind, Nanos, NodeId, Process};
use serde::Deserialize;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

/// The most signatures that are reported. States with random keys could give one for each object.
const MAX_SIGNATURES: usize = 100;

/// A proved dispute, with its object and the requests that the object had got.
#[derive(Debug)]
pub(super) struct Proof {
    pub(super) object: usize,
    pub(super) requests: Vec<Request>,
    pub(super) dispute: Dispute,
}

/// What an event has ended.
pub(super) enum Progress {
    /// The last request of the object.
    Requests(usize),
    Read(usize, NodeId),
}

#[derive(Debug)]
struct OpenOperation {
    invocation: Event,
    period: u64,
    /// The newest object that its node had shown by then.
    newest_shown: Option<usize>,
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
    pub(super) nodes: BTreeSet<NodeId>,
    /// How often a fault has begun or ended.
    pub(super) period: u64,
    active_faults: u64,
    period_start: Nanos,
    /// The length of all earlier calm periods.
    earlier_calm: Duration,
    open: BTreeMap<Process, OpenOperation>,
    /// The kind and the name of each request that was sent, unless a script asked for it.
    pub(super) drawn: BTreeSet<(String, String)>,
    /// The signatures of the unproved disputes of each object.
    pub(super) disputed: BTreeMap<usize, BTreeSet<String>>,
    /// The shortest proof of each signature.
    pub(super) proofs: BTreeMap<String, Proof>,
    /// The lasting changes that unfinished work of the server may explain, by signature.
    pub(super) doubts: BTreeMap<String, Proof>,
    /// The last read of each object that showed anything to compare.
    pub(super) last_contents: BTreeMap<usize, Reading>,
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

    /// Returns for how long no fault has been active, from the start until `now`.
    pub(super) fn calm_time(&self, now: Nanos) -> Duration {
        let in_period =
            if self.is_calm() { between(self.period_start, now) } else { Duration::ZERO };
        self.earlier_calm + in_period
    }

    /// Adds the next event.
    pub(super) fn add(&mut self, event: &Event) -> Option<Progress> {
        if event.process == Process::Nemesis {
            self.earlier_calm = self.calm_time(event.time);
            self.period_start = event.time;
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
            let open = self.open.remove(&event.process)?;
            let invocation = &open.invocation;
            let name = invocation.key.as_ref()?;
            if name == UNTOUCHED && event.kind == Kind::Ok && event.value[UNREADABLE].is_null() {
                let kind = invocation.value["kind"].as_str()?;
                self.untouched.insert(kind.to_owned(), event.value.clone());
            }

            let position = *self.positions.get(name)?;
            if event.f == REQUEST {
                self.complete_request(position, &open, event);
                let is_last = event.kind == Kind::Ok && invocation.value[LAST] == true;
                // An object gets no further request after one of unknown outcome.
                return (is_last || event.kind == Kind::Info)
                    .then_some(Progress::Requests(position));
            }
            self.complete_read(position, &open, event);
            return Some(Progress::Read(position, invocation.node?));
        }
        None
    }

    fn invoke(&mut self, event: &Event) {
        // The operations of the recovery have no kind.
        let Some(kind) = event.value["kind"].as_str() else { return };
        let Some(name) = &event.key else { return };
        let newest_shown = event.node.and_then(|node| self.newest_shown.get(&node).copied());
        let open = OpenOperation { invocation: event.clone(), period: self.period, newest_shown };
        self.open.insert(event.process, open);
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
        self.last_contents.remove(&position);
        let is_scripted = event.value[SCRIPTED] == true;
        if !is_scripted && let Some(request) = event.value["name"].as_str() {
            self.drawn.insert((kind.to_owned(), request.to_owned()));
        }
    }

    fn complete_request(&mut self, position: usize, open: &OpenOperation, end: &Event) {
        let calm_time = self.calm_time(end.time);
        let object = &mut self.objects[position];
        object.rests_since = Some(end.time);
        object.calm_at_rest = calm_time;
        object.has_unknown_outcome |= end.kind == Kind::Info;
        let Ok(step) = Step::deserialize(&open.invocation.value) else { return };
        if end.kind == Kind::Fail {
            return;
        }
        object.begun_in.get_or_insert(open.period);
        let is_rejected = is_rejected(&end.value);
        let is_accepted = end.kind == Kind::Ok && !is_rejected;
        object.requests.push(Request { operation: open.invocation.index, step, is_accepted });
        if !is_rejected {
            object.written_in = Some(open.period);
        }
    }

    fn complete_read(&mut self, position: usize, open: &OpenOperation, end: &Event) {
        if let Some(error) = end.value[UNREADABLE].as_str() {
            self.unreadable.get_or_insert((position, error.to_owned()));
            return;
        }

        let OpenOperation { invocation, period, newest_shown } = open;
        let object = &self.objects[position];
        // A read counts only if it began after the last request had ended, and met no fault.
        let Some(rests_since) = object.rests_since.filter(|since| *since <= invocation.time) else {
            return;
        };
        let Some(node) = invocation.node.filter(|_| self.is_calm() && *period == self.period)
        else {
            return;
        };

        if end.kind == Kind::Fail && end.error.as_deref().is_some_and(is_redirect) {
            self.objects[position].add_redirect(node, *period);
        } else if end.kind == Kind::Ok {
            let reading = Reading {
                operation: invocation.index,
                node,
                invoked: invocation.time,
                period: *period,
                age: self.calm_time(invocation.time).saturating_sub(object.calm_at_rest),
                later_object: newest_shown
                    .filter(|newest| self.objects[*newest].begun > rests_since),
                is_final: invocation.value[FINAL] == true,
                state: Arc::new(end.value.clone()),
            };
            let object = &mut self.objects[position];
            object.add(reading.clone(), end.time, &self.rules[&object.kind]);
            self.learn(position);
            self.note_content(position, reading);
        } else {
            return;
        }

        let object = &mut self.objects[position];
        object.settle(self.nodes.len(), &self.rules[&object.kind]);
        self.compare(position);
    }

    /// Applies the changes of this object to all of its kind.
    fn learn(&mut self, position: usize) {
        let object = &self.objects[position];
        if object.changes.patterns().next().is_none()
            || !object.latest.is_complete(self.nodes.len())
        {
            return;
        }

        let answering = object.latest.readings().count();
        let busy_for = between(object.begun, object.rests_since.unwrap_or_default());
        let rules = self.rules.entry(object.kind.clone()).or_default();
        let self_changing_before = rules.self_changing.len();
        let late_before = rules.late.clone();
        let proofs_before = self.proofs.len();

        rules.self_changing.extend(object.changes.self_changing(answering, busy_for));
        for (pattern, lateness) in object.changes.late(answering) {
            let longest = rules.late.entry(pattern).or_default();
            *longest = lateness.max(*longest);
        }
        let changing = &rules.self_changing;
        rules.late.retain(|pattern, _| !changing.iter().any(|field| is_within(pattern, field)));

        // What was just learned may show that the baseline of a proof was taken too early. It becomes a doubt.
        let is_hasty = |(_, proof): &(String, Proof)| {
            self.objects[proof.object].kind == object.kind && proof.dispute.is_hasty(rules)
        };
        let proofs = std::mem::take(&mut self.proofs).into_iter();
        let (hasty, sound): (BTreeMap<_, _>, _) = proofs.partition(is_hasty);
        self.proofs = sound;
        self.doubts.extend(hasty);

        let affects_all =
            rules.self_changing.len() != self_changing_before || self.proofs.len() != proofs_before;
        let affected = if affects_all {
            Vec::from_iter(0..self.objects.len())
        } else if rules.late != late_before {
            Vec::from_iter(self.disputed.keys().copied())
        } else {
            return;
        };

        for position in affected {
            self.compare(position);
        }
    }

    /// Returns what the latest reads of an object disagree about, with the clearest disputes first.
    pub(super) fn disputes(&self, position: usize) -> Vec<Dispute> {
        let object = &self.objects[position];
        let rules = &self.rules[&object.kind];
        let mut disputes = Vec::new();
        if !self.allows_losses {
            disputes = object.disputes_with_baseline(self.nodes.len(), rules);
        }
        disputes.extend(object.disputes_among_reads(rules));
        disputes.sort_by_key(|dispute| object.is_doubtful(dispute, rules));
        disputes
    }

    /// Records the disputes of an object, unless they have a proof that is at least as short.
    fn compare(&mut self, position: usize) {
        let found = self.disputes(position);
        let object = &self.objects[position];
        let rules = self.rules.entry(object.kind.clone()).or_default();

        let mut disputes = BTreeMap::new();
        for dispute in found {
            let pattern = rules.pattern(&dispute.paths[0]);
            if rules.is_respelled(&dispute.paths[0], dispute.values()) {
                rules.respelled.insert(pattern);
            } else {
                disputes.entry(signature(&object.kind, &pattern)).or_insert(dispute);
            }
        }

        self.disputed.remove(&position);
        for (signature, dispute) in disputes {
            let is_doubt = object.is_doubtful(&dispute, rules);
            let is_wanted = match self.proofs.get(&signature) {
                // One doubt is enough to make the verdict unknown, and a proof makes it needless.
                _ if is_doubt => self.proofs.is_empty() && self.doubts.is_empty(),
                Some(proof) => object.requests.len() < proof.requests.len(),
                None => self.proofs.len() < MAX_SIGNATURES,
            };
            if is_wanted && dispute.is_proved() {
                let kept = if is_doubt { &mut self.doubts } else { &mut self.proofs };
                let requests = object.requests.clone();
                kept.insert(signature, Proof { object: position, requests, dispute });
            } else if is_wanted {
                self.disputed.entry(position).or_default().insert(signature);
            }
        }
    }

    /// Notes that a node has shown an object, unless the state is empty.
    fn note_content(&mut self, position: usize, reading: Reading) {
        let object = &self.objects[position];
        if !self.rules[&object.kind].has_content("", &reading.state) {
            return;
        }
        let newest = self.newest_shown.entry(reading.node).or_default();
        *newest = position.max(*newest);
        if !self.allows_losses || object.latest.readings().count() > 1 {
            self.last_contents.insert(position, reading);
        }
    }
}

/// Names a field of a kind of object: `stream /consumers/*`.
pub(super) fn signature(kind: &str, pattern: &str) -> String {
    format!("{kind} {}", if pattern.is_empty() { "/" } else { pattern })
}

impl OnlineJudge for ObjectTracker {
    fn is_violated_after(&mut self, events: Vec<Event>) -> Result<bool, DecodeError> {
        for event in &events {
            self.add(event);
        }
        Ok(!self.proofs.is_empty())
    }
}
