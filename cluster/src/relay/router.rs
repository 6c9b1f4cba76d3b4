//! The leader's side: which appends go through which relay, and how the leader goes around one.
//!
//! The followers are dealt into the groups in the order of their IDs. The members of a group take
//! turns as its relay: a relay stays until it fails, and the next member follows it.
//!
//! | what the leader sees | what it does |
//! |---|---|
//! | the core repeats an append, because a follower answers heartbeats and has acknowledged nothing for two of them | sends the append directly, and replaces the relay that lost it |
//! | twice in a row, an append is lost between a relay and one follower | sends to that follower directly for a while, unless direct appends are lost too |
//! | half of a group takes more than half an election timeout to acknowledge | replaces the relay |
//! | a follower has sent nothing directly for an election timeout | sends to it directly, and does not use it as a relay |
//! | a follower needs entries that the relay has discarded | sends them directly |
//!
//! The first reaction is another relay, and not direct appends to the whole group. A leader with
//! an overloaded link sees slow answers too, and direct appends would multiply its load.

use std::collections::{BTreeMap, VecDeque};

use super::packet::{AppendHeader, Bundle, Packet};
use super::window::Window;
use super::{Micros, Output};
use crate::raft::{Body, Configuration, Entry, Index, Message, NodeId, Term};

/// For how many election timeouts a follower gets its appends directly after two losses in a row.
pub(super) const DIRECT_TIMEOUTS: u64 = 10;
/// For how many election timeouts relays must work after a loss, so that the next loss does not
/// count as the second in a row.
const RECOVERY_TIMEOUTS: u64 = 2;
/// The minimum number of election timeouts between two replacements of a slow relay in one group.
/// The cause may be the leader's own link, and a new relay needs the entries in flight again.
const SLOW_TIMEOUTS: u64 = 10;
/// A bundle is sent without waiting for the flush once its commands have this many bytes.
const BUNDLE_BYTES: usize = 1 << 20;

/// The routes from a leader to its followers.
#[derive(Debug, Default)]
pub(super) struct Router {
    id: NodeId,
    relays: usize,
    election: Micros,
    /// The other members of the configuration.
    members: Vec<NodeId>,
    /// The term that this node leads, or 0. There are groups only while it leads.
    term: Term,
    groups: Vec<Group>,
}

/// Followers that share a relay.
#[derive(Debug, Default)]
struct Group {
    followers: BTreeMap<NodeId, Follower>,
    relay: Option<NodeId>,
    /// The last node that was chosen as the relay, or 0.
    last_chosen: NodeId,
    /// The entries that were sent to the relay.
    window: Window,
    /// The appends that wait for the next flush.
    bundle: Bundle,
    bundle_bytes: usize,
    /// The time until which a slow relay is not replaced.
    tolerates_until: Micros,
}

/// What the leader's layer knows about one follower.
#[derive(Debug, Default)]
struct Follower {
    /// The time until which relays may be used for this follower, unless it is heard again.
    alive_until: Micros,
    /// Whether the follower's last message was the answer to a heartbeat.
    has_answered_heartbeat: bool,
    /// The last index of the last append.
    sent: Index,
    /// The highest index that the follower has acknowledged.
    matched: Index,
    /// The unanswered appends that went through a relay, oldest first. The core limits their number.
    in_flight: VecDeque<RelayedAppend>,
    /// When a relay last lost an append, unless relays have worked since.
    lost_at: Option<Micros>,
    /// The time until which all appends go directly.
    direct_until: Micros,
}

#[derive(Clone, Copy, Debug)]
struct RelayedAppend {
    last: Index,
    relay: NodeId,
    sent_at: Micros,
}

impl Router {
    pub(super) fn new(id: NodeId, relays: usize, election: Micros) -> Router {
        Router { id, relays, election, ..Router::default() }
    }

    /// Forms new groups if the members have changed.
    pub(super) fn set_members(&mut self, configuration: &Configuration) {
        let members: Vec<_> =
            configuration.members().into_iter().filter(|id| *id != self.id).collect();
        if members != self.members {
            self.members = members;
            self.form_groups();
        }
    }

    /// Forgets all followers. `term` is the term that this node leads from now on, or 0.
    pub(super) fn start_term(&mut self, term: Term) {
        self.term = term;
        self.groups.clear();
        self.form_groups();
    }

    /// Deals the members into the groups. Appends that wait for the flush are lost.
    fn form_groups(&mut self) {
        let mut known: BTreeMap<_, _> =
            self.groups.drain(..).flat_map(|group| group.followers).collect();
        // The term is 0 while this node does not lead.
        let count = if self.term == 0 { 0 } else { self.relays.min(self.members.len()) };
        for first in 0..count {
            let members = self.members.iter().skip(first).step_by(count);
            let followers = members.map(|id| (*id, known.remove(id).unwrap_or_default())).collect();
            self.groups.push(Group { followers, ..Group::default() });
        }
        // A relay without other members would save nothing.
        self.groups.retain(|group| group.followers.len() > 1);
    }

    /// Records a follower's message, before the core gets it. `is_direct` is false if the message
    /// came through a relay.
    pub(super) fn observe(&mut self, message: &Message, is_direct: bool, now: Micros) {
        let found = self.groups.iter_mut().find_map(|group| group.followers.get_mut(&message.from));
        let Some(follower) = found else { return };
        if message.term != self.term {
            return;
        }
        if is_direct {
            follower.alive_until = now + self.election;
        }
        follower.has_answered_heartbeat = matches!(message.body, Body::HeartbeatAnswer { .. });
        if let Body::AppendAccepted { matched } = message.body {
            follower.matched = follower.matched.max(matched);
            let in_flight_before = follower.in_flight.len();
            follower.in_flight.retain(|append| append.last > matched);
            let has_relay_delivered = follower.in_flight.len() < in_flight_before;
            if has_relay_delivered {
                // Forget an old loss, so that the next loss does not count as the second in a row.
                follower.lost_at.take_if(|at| now > *at + RECOVERY_TIMEOUTS * self.election);
            }
        }
    }

    /// Adds an append to the bundle of its group, or returns the append if it goes directly.
    pub(super) fn route(
        &mut self,
        message: Message,
        now: Micros,
        outputs: &mut Vec<Output>,
    ) -> Option<Message> {
        let Message { to, term, body: Body::Append { base, ref entries, commit }, .. } = message
        else {
            return Some(message);
        };
        if term != self.term {
            self.start_term(term);
        }
        let header = AppendHeader { to, base, count: entries.len() as u64, commit };
        let group = self.groups.iter_mut().find(|group| group.followers.contains_key(&to));
        let Some(group) = group else { return Some(message) };
        if !group.may_relay(header, now, self.election, outputs) {
            return Some(message);
        }
        group.bundle.term = term;
        group.add(header, entries, now, outputs);
        None
    }

    /// Sends the bundles, and gives up the relays that are slow or silent.
    pub(super) fn flush(&mut self, now: Micros, outputs: &mut Vec<Output>) {
        for group in &mut self.groups {
            group.send_bundle(outputs);
            let Some(relay) = group.relay else { continue };
            if !group.followers.get(&relay).is_some_and(|relay| relay.uses_relays(now)) {
                group.relay = None;
            } else if now >= group.tolerates_until && group.is_slow(now, self.election / 2) {
                group.relay = None;
                // The next relay is not replaced for slowness before this time.
                group.tolerates_until = now + SLOW_TIMEOUTS * self.election;
            }
        }
    }
}

impl Group {
    /// Records an append of the core, and decides whether it may go through the relay.
    ///
    /// An append that repeats a lost one goes directly, and the relay that lost it is replaced.
    fn may_relay(
        &mut self,
        append: AppendHeader,
        now: Micros,
        election_timeout: Micros,
        outputs: &mut Vec<Output>,
    ) -> bool {
        let Some(follower) = self.followers.get_mut(&append.to) else { return false };
        let base = append.base.index;
        let is_repeated = base < follower.sent;
        follower.sent = base + append.count;

        // A repetition means a loss if the follower answers heartbeats. The core also repeats entries
        // after a rejection, but that shows that the route works.
        let is_lost = is_repeated && follower.has_answered_heartbeat;
        let oldest_in_flight = follower.in_flight.front().copied();
        if is_repeated {
            follower.in_flight.clear();
        }

        if !is_lost {
            let has_relay_dropped_entries = self.relay.is_some() && self.window.has_passed(base);
            return follower.uses_relays(now) && !has_relay_dropped_entries;
        }

        let Some(RelayedAppend { relay, last, .. }) = oldest_in_flight else {
            // A direct append was lost, so the relays are not the cause.
            follower.lost_at = None;
            follower.direct_until = 0;
            return false;
        };

        // After its second loss, a follower gets direct appends for a while. A loss on the way to
        // a relay other than itself does not count, because it says nothing about this follower.
        let has_reached_relay =
            self.followers.get(&relay).is_some_and(|follower| follower.matched >= last);
        if (has_reached_relay || relay == append.to)
            && let Some(follower) = self.followers.get_mut(&append.to)
        {
            let has_lost_before = follower.lost_at.replace(now).is_some();
            if has_lost_before {
                follower.direct_until = now + DIRECT_TIMEOUTS * election_timeout;
            }
        }

        if self.relay == Some(relay) {
            self.send_bundle(outputs);
            self.relay = None;
        }
        false
    }

    /// Adds an append to the bundle, with those of its entries that the relay lacks.
    ///
    /// Sends the bundle if it is full.
    fn add(
        &mut self,
        append: AppendHeader,
        entries: &[Entry],
        now: Micros,
        outputs: &mut Vec<Output>,
    ) {
        let relay = self.relay.unwrap_or_else(|| self.choose_relay(append.to, now, outputs));
        if let Some(follower) = self.followers.get_mut(&append.to) {
            let last = append.base.index + append.count;
            follower.in_flight.push_back(RelayedAppend { last, relay, sent_at: now });
        }
        for entry in entries {
            let is_new_to_relay = self.window.insert(entry);
            if is_new_to_relay {
                self.bundle_bytes += entry.payload.size();
                self.bundle.entries.push(entry.clone());
            }
        }
        self.bundle.appends.push(append);
        if self.bundle_bytes >= BUNDLE_BYTES {
            self.send_bundle(outputs);
        }
    }

    /// Makes the next usable member the relay. The member `usable` is known to be usable.
    fn choose_relay(&mut self, usable: NodeId, now: Micros, outputs: &mut Vec<Output>) -> NodeId {
        let candidates = self.followers.iter().filter(|(_, follower)| follower.uses_relays(now));
        // Take the lowest ID above the last relay, or else start again from the lowest ID.
        let next = candidates.map(|(id, _)| *id).min_by_key(|id| (*id <= self.last_chosen, *id));
        let relay = next.unwrap_or(usable);
        self.relay = Some(relay);
        self.last_chosen = relay;
        self.window = Window::default();
        outputs.push(Output::Chosen { relay, group: self.followers.keys().copied().collect() });
        relay
    }

    fn send_bundle(&mut self, outputs: &mut Vec<Output>) {
        if let Some(relay) = self.relay
            && !self.bundle.appends.is_empty()
        {
            outputs.push(Output::Send(relay, Packet::Bundle(std::mem::take(&mut self.bundle))));
            self.bundle_bytes = 0;
            // The relay trims its window after each bundle too.
            self.window.trim();
        }
    }

    /// Checks whether half of the members have left an append through the current relay unanswered
    /// for longer than `patience`.
    fn is_slow(&self, now: Micros, patience: Micros) -> bool {
        let is_late = |follower: &&Follower| {
            let Some(oldest) = follower.in_flight.front() else { return false };
            Some(oldest.relay) == self.relay && now > oldest.sent_at + patience
        };
        let members = || self.followers.values().filter(|follower| follower.uses_relays(now));
        2 * members().filter(is_late).count() >= members().count()
    }
}

impl Follower {
    /// Checks whether this follower may get appends through a relay, and may be one.
    fn uses_relays(&self, now: Micros) -> bool {
        (self.direct_until..self.alive_until).contains(&now)
    }
}
