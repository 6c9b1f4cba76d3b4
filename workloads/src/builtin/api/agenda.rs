//! Chooses which object a run reads next at each node.
//!
//! An object is read when it comes to rest, after the next faults, and now and then at random. An object is also read at
//! doubling intervals while it is disputed or *watched*. It is watched until it has a baseline, and some are watched for good, to
//! see whether they change late or by themselves. So the number of reads grows with the number of objects, and not with its square.

use super::baseline::settling_time;
use super::object::{ObjectRecord, between};
use super::offer::{self, SCRIPTED, UNTOUCHED};
use super::tracker::{ObjectTracker, Progress};
use crate::Invocation;
use crate::promise::FINAL;
use history::{Event, Header, Nanos, NodeId, Random};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How many of the newest objects are read again after a round of faults.
const RECENT: usize = 40;
/// The shortest time between two reads of a disputed object at one node.
const LEAST_INTERVAL: Duration = Duration::from_millis(50);
/// The shortest time between two reads of a watched object at one node.
const LEAST_WATCH_INTERVAL: Duration = Duration::from_millis(250);
/// One in so many objects is watched for good.
const WATCHED_ONE_IN: usize = 4;
/// A field that changes by itself is expected to change again within this time.
const LONGEST_TICK: Duration = Duration::from_millis(2500);
/// How many disputed objects get a control.
const CONTROLS: usize = 3;
/// The control of `o7` is `o0c7`. A client may turn names into numbers, so digits alone would not tell the two apart.
const CONTROL_PREFIX: &str = "o0c";

/// A read that should be made now.
#[derive(Debug)]
pub struct DueRead {
    /// The read.
    pub invocation: Invocation,
    /// For how long the object has looked the same, if it is disputed and no backlog can explain that.
    pub disputed_for: Duration,
}

impl DueRead {
    /// Says that the nodes have had all the time that they may take to agree.
    pub fn mark_final(&mut self) {
        self.invocation.value[FINAL] = true.into();
    }
}

#[derive(Debug, Default)]
struct NodeAgenda {
    unread: BTreeSet<usize>,
    last_asked: BTreeMap<usize, Nanos>,
    /// The watched objects, each after the calm time of its next read.
    watched: BTreeSet<(Duration, usize)>,
    /// The same times, by object.
    watch_times: BTreeMap<usize, Duration>,
    /// The kinds for which the untouched object was asked for.
    known_kinds: BTreeSet<String>,
    /// Whether the reader has taken an unread object, and has not yet come back for the next.
    is_reading: bool,
    /// Whether the last urgent read was of a disputed object.
    has_read_dispute: bool,
}

/// The reads that a run owes.
#[derive(Debug)]
pub struct Agenda {
    tracker: ObjectTracker,
    limit: Duration,
    /// Whether the system promises that its nodes catch up within `limit`.
    pub is_limit_claimed: bool,
    random: Random,
    nodes: BTreeMap<NodeId, NodeAgenda>,
    /// The objects in the order in which they came to rest.
    resting: Vec<usize>,
    /// When the clients stopped sending requests.
    work_ended: Option<Nanos>,
}

impl Agenda {
    /// Creates the agenda for `nodes`, which may take `limit` to agree.
    #[must_use]
    pub fn new(header: &Header, nodes: &[NodeId], limit: Duration, seed: u64) -> Self {
        Self {
            tracker: ObjectTracker::new(header),
            limit,
            is_limit_claimed: true,
            random: Random::new(seed, 0),
            nodes: nodes.iter().map(|node| (*node, NodeAgenda::default())).collect(),
            resting: Vec::new(),
            work_ended: None,
        }
    }

    /// Adds the next event of the history.
    pub fn add(&mut self, event: &Event) {
        match self.tracker.add(event) {
            Some(Progress::Requests(position)) => {
                self.resting.push(position);
                self.read_everywhere(position);
            }
            Some(Progress::Read(position, node)) => self.watch(position, node, event.time),
            None => {}
        }
    }

    /// Plans the next read of an object at `node`, if it is watched.
    fn watch(&mut self, position: usize, node: NodeId, now: Nanos) {
        let ObjectTracker { objects, rules, nodes, allows_losses, .. } = &self.tracker;
        let object = &objects[position];
        // An object is guarded once it has a baseline. If losses are allowed, it needs none.
        let is_guarded =
            *allows_losses || object.guarded_since(nodes.len(), &rules[&object.kind]).is_some();
        let is_watched = !is_guarded
            || position.is_multiple_of(WATCHED_ONE_IN)
            || is_control(object)
            || self.is_changing(object, now);
        let Some(own) = self.nodes.get_mut(&node) else { return };
        if let Some(time) = own.watch_times.remove(&position) {
            own.watched.remove(&(time, position));
        }
        if is_watched && object.written_in.is_some() {
            let calm_time = self.tracker.calm_time(now);
            // Waiting for as long as the object has been unchanged doubles the interval with each read.
            let still_for = calm_time.saturating_sub(object.calm_at_rest + object.changed_at);
            let time = calm_time + still_for.max(LEAST_WATCH_INTERVAL);
            own.watch_times.insert(position, time);
            own.watched.insert((time, position));
        }
    }

    /// Returns whether a field that is compared has lately changed in an object.
    fn is_changing(&self, object: &ObjectRecord, now: Nanos) -> bool {
        let rules = &self.tracker.rules[&object.kind];
        self.tracker.calm_time(now) < object.calm_at_rest + object.changed_at + LONGEST_TICK
            && object.changes.patterns().any(|pattern| !rules.is_left_out(pattern))
    }

    /// Returns whether further reads may yet show that a field changes by itself.
    #[must_use]
    pub fn has_changing_object(&self, now: Nanos) -> bool {
        self.settling_time().is_some()
            && self.tracker.objects.iter().any(|object| self.is_changing(object, now))
    }

    /// Returns for how long an object must rest to have a baseline. `None` if all requests have shown at once.
    #[must_use]
    pub fn settling_time(&self) -> Option<Duration> {
        self.tracker.rules.values().filter_map(|rules| rules.lateness()).max().map(settling_time)
    }

    /// Returns the read of a watched object that is due at `node`.
    pub fn watching_read(&mut self, node: NodeId, now: Nanos) -> Option<DueRead> {
        let own = self.nodes.get_mut(&node)?;
        let (time, position) = *own.watched.first()?;
        if !self.tracker.is_calm() || time > self.tracker.calm_time(now) {
            return None;
        }
        own.watched.pop_first();
        Some(self.take(node, position, now))
    }

    /// Returns the requests for a few *controls*: new objects that get the requests of one that has left its baseline. If a
    /// control changes without a fault, the baseline was taken too early.
    #[must_use]
    pub fn controls(&self) -> Vec<Vec<Invocation>> {
        let ObjectTracker { objects, disputed, offer, .. } = &self.tracker;
        let has_changed = |position: &&usize| {
            self.tracker.disputes(**position).iter().any(|dispute| dispute.is_with_baseline())
        };
        let mut changed =
            Vec::from_iter(disputed.keys().filter(has_changed).map(|position| &objects[*position]));
        changed.sort_by_key(|object| object.requests.len());

        let control = |object: &ObjectRecord| {
            let name = object.name.replacen('o', CONTROL_PREFIX, 1);
            let mut requests = Vec::new();
            for (number, request) in (1..).zip(&object.requests) {
                let mut invocation = offer.invocation(
                    &object.kind,
                    &name,
                    &request.step,
                    number == object.requests.len(),
                );
                invocation.value[SCRIPTED] = true.into();
                requests.push(invocation);
            }
            requests
        };

        changed.into_iter().take(CONTROLS).map(control).collect()
    }

    /// Says that no further requests follow.
    pub fn end_work(&mut self, now: Nanos) {
        self.work_ended = Some(now);
    }

    /// Asks for the newest objects to be read again, and for the untouched one if no node has shown it.
    pub fn revisit_recent(&mut self) {
        for node in self.nodes.values_mut() {
            node.unread.extend(self.resting.iter().rev().take(RECENT));
            node.known_kinds.retain(|kind| self.tracker.untouched.contains_key(kind));
        }
    }

    /// Returns a read of any resting object at `node`. If no fault is active and all readers are idle, they read it too.
    pub fn random_read(&mut self, node: NodeId, now: Nanos) -> Option<DueRead> {
        let position = *self.resting.get(self.random.below(self.resting.len() as u64) as usize)?;
        if self.tracker.is_calm() && !self.has_unread() {
            self.read_everywhere(position);
        }
        Some(self.take(node, position, now))
    }

    /// Returns an urgent read at `node`. Disputed objects take turns with the newest unread one, whose read may be what ends
    /// a dispute. The untouched object comes before the first of each kind.
    pub fn due_read(&mut self, node: NodeId, now: Nanos) -> Option<DueRead> {
        let own = self.nodes.get_mut(&node)?;
        own.is_reading = false;
        if !self.tracker.is_calm() {
            return None;
        }

        let is_due = |position: &&usize| {
            let Some(&asked) = own.last_asked.get(position) else { return true };
            // The interval doubles with the age, but one read falls on the limit. After it, the interval is fixed.
            let age = between(self.tracker.objects[**position].still_since, asked);
            let until_limit = self.limit.checked_sub(age).unwrap_or(self.limit / 8);
            between(asked, now) >= age.min(until_limit).max(LEAST_INTERVAL)
        };
        let due = self.tracker.disputed.keys().filter(is_due);
        // An object that was never asked for has `None`, and so comes first.
        let longest_due = due.min_by_key(|position| own.last_asked.get(position));

        let is_turn_of_unread = own.has_read_dispute && !own.unread.is_empty();
        let disputed = if is_turn_of_unread { None } else { longest_due };
        own.has_read_dispute = disputed.is_some();
        let position = *disputed.or(own.unread.last())?;

        let kind = &self.tracker.objects[position].kind;
        if own.known_kinds.insert(kind.clone()) {
            let invocation = offer::read(kind, UNTOUCHED);
            return Some(DueRead { invocation, disputed_for: Duration::ZERO });
        }
        Some(self.take(node, position, now))
    }

    /// Returns how many objects have come to rest.
    #[must_use]
    pub fn resting_count(&self) -> usize {
        self.resting.len()
    }

    /// Returns whether some node has yet to answer for an object.
    #[must_use]
    pub fn has_unread(&self) -> bool {
        self.nodes.values().any(|node| !node.unread.is_empty() || node.is_reading)
    }

    /// Returns the disputed objects. Until the work ends, only signatures without a proof count.
    #[must_use]
    pub fn disputed(&self) -> BTreeSet<usize> {
        let is_new = |signature: &String| !self.tracker.proofs.contains_key(signature);
        let disputed =
            self.tracker.disputed.iter().filter(|(_, signatures)| {
                self.work_ended.is_some() || signatures.iter().any(is_new)
            });
        disputed.map(|(position, _)| *position).collect()
    }

    fn read_everywhere(&mut self, position: usize) {
        for node in self.nodes.values_mut() {
            node.unread.insert(position);
        }
    }

    fn take(&mut self, node: NodeId, position: usize, now: Nanos) -> DueRead {
        let own = self.nodes.entry(node).or_default();
        if self.tracker.is_calm() {
            own.is_reading = own.unread.remove(&position);
            own.last_asked.insert(position, now);
        }
        let object = &self.tracker.objects[position];
        let disputed_for = between(self.disputed_since(position).unwrap_or(now), now);
        DueRead { invocation: offer::read(&object.kind, &object.name), disputed_for }
    }

    /// Under load, a correct replica may fall behind without bound. So the time of a dispute counts only if each node
    /// shows an object that was begun during it, or else from the end of the work. Without a claimed limit, a node may
    /// stay behind the others even then.
    fn disputed_since(&self, position: usize) -> Option<Nanos> {
        let ObjectTracker { objects, disputed, newest_shown, period, .. } = &self.tracker;
        let object = &objects[position];
        if !disputed.contains_key(&position) || object.read_in != *period {
            return None;
        }

        let shows_later_object = |node: &NodeId| {
            let newest = newest_shown.get(node).map(|newest| &objects[*newest]);
            newest.is_some_and(|newest| newest.begun > object.still_since)
        };
        if object.latest.readings().all(|reading| shows_later_object(&reading.node)) {
            return Some(object.still_since);
        }

        let is_behind = |node: &NodeId| {
            let newest = newest_shown.get(node);
            let has_passed_object = newest.is_some_and(|newest| {
                object.rests_since.is_none_or(|since| objects[*newest].begun > since)
            });
            let is_another_ahead =
                newest_shown.values().any(|other| newest.is_none_or(|newest| newest < other));
            !has_passed_object && is_another_ahead
        };
        if !self.is_limit_claimed
            && object.latest.readings().any(|reading| is_behind(&reading.node))
        {
            return None;
        }

        self.work_ended.map(|ended| ended.max(object.still_since))
    }
}

fn is_control(object: &ObjectRecord) -> bool {
    object.name.starts_with(CONTROL_PREFIX)
}
