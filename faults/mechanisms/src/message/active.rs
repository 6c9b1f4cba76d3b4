//! The active message rules and their counters.

use super::calls::CallWatch;
use super::rivals::Rivals;
use faults::Link;
use faults::message::{MessageCounts, MessageFate, MessageRule};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::watch;

/// An active rule.
#[derive(Debug)]
pub(super) struct ActiveRule {
    pub(super) rule: MessageRule,
    /// Set if the rule holds the requests for votes.
    pub(super) rivals: Option<Rivals>,
    seed: u64,
    links: BTreeSet<Link>,
    counts: Mutex<BTreeMap<Link, MessageCounts>>,
}

impl ActiveRule {
    /// Updates the counters of a link.
    pub(super) fn count(&self, link: Link, what: impl FnOnce(&mut MessageCounts)) {
        let mut counts = self.counts.lock();
        what(counts.entry(link).or_default());
    }

    fn counts(&self) -> BTreeMap<Link, MessageCounts> {
        self.counts.lock().clone()
    }

    /// Records the arrival of message `number` on a link, and decides whether it is dropped,
    /// duplicated or delayed.
    pub(super) fn fate(&self, link: Link, number: u64) -> MessageFate {
        self.count(link, |counts| counts.requests += 1);
        self.rule.fate(self.seed, link, number)
    }

    /// Records the arrival of reply `number` on a link, and decides whether it is lost.
    pub(super) fn loses_reply(&self, link: Link, number: u64) -> bool {
        let lost = self.rule.loses_reply(self.seed, link, number);
        self.count(link, |counts| {
            counts.replies += 1;
            counts.dropped_replies += u64::from(lost);
        });
        lost
    }

    /// Returns the delay of reply `number` on a link. The other seed makes it independent of the request's delay.
    pub(super) fn reply_delay(&self, link: Link, number: u64) -> Duration {
        self.rule.fate(self.seed.wrapping_add(1), link, number).delay
    }

    /// Returns the random stream for replay decisions on a link at tick `moment`.
    pub(super) fn draws(&self, link: Link, moment: u64) -> faults::Random {
        faults::message::stream(!self.seed, link, moment)
    }
}

/// All active rules, keyed by the id of the fault that set them.
#[derive(Debug, Default)]
pub(super) struct ActiveRules {
    /// Whether rules do only what gRPC allows: nothing is repeated, and a stream has its order and no holes.
    pub(super) keeps_grpc_promises: bool,
    /// Set before the first call, if the calls are watched.
    pub(super) watch: OnceLock<Arc<CallWatch>>,
    active: Mutex<BTreeMap<u64, Arc<ActiveRule>>>,
    changes: watch::Sender<u64>,
}

impl ActiveRules {
    pub(super) fn new(keeps_grpc_promises: bool) -> Self {
        Self { keeps_grpc_promises, ..Self::default() }
    }

    /// Activates a rule on the given links. If a link has several rules, the one with the highest id applies.
    pub(super) fn begin(&self, id: u64, links: BTreeSet<Link>, mut rule: MessageRule, seed: u64) {
        if self.keeps_grpc_promises {
            rule.duplicate = 0.0;
            rule.replay = false;
        }
        self.insert(id, ActiveRule { rule, rivals: None, seed, links, counts: Mutex::default() });
    }

    /// Like [`Self::begin`], for a rule that only holds the requests for votes.
    pub(super) fn hold_votes(&self, id: u64, links: BTreeSet<Link>) {
        let rule = MessageRule::default();
        let rivals = Some(Rivals::default());
        self.insert(id, ActiveRule { rule, rivals, seed: 0, links, counts: Mutex::default() });
    }

    fn insert(&self, id: u64, active: ActiveRule) {
        self.active.lock().insert(id, Arc::new(active));
        self.changes.send_modify(|changes| *changes += 1);
    }

    /// Ends a rule and returns its counters; empty if the rule is not in effect.
    pub(super) fn end(&self, id: u64) -> BTreeMap<Link, MessageCounts> {
        let ended = self.active.lock().remove(&id);
        self.changes.send_modify(|changes| *changes += 1);
        ended.map(|active| active.counts()).unwrap_or_default()
    }

    /// Ends all rules.
    pub(super) fn clear(&self) {
        self.active.lock().clear();
        self.changes.send_modify(|changes| *changes += 1);
    }

    /// Returns the rule that applies to a link.
    pub(super) fn of(&self, link: Link) -> Option<Arc<ActiveRule>> {
        let active = self.active.lock();
        active.values().rev().find(|active| active.links.contains(&link)).cloned()
    }

    /// Waits until no rule applies to the link.
    pub(super) async fn healed(&self, link: Link) {
        // This cannot fail, because `self` keeps the sender alive.
        drop(self.changes().wait_for(|_| self.of(link).is_none()).await);
    }

    /// Waits until a rule asks for replays.
    pub(super) async fn await_replays(&self) {
        let has_replays = |_: &u64| self.active.lock().values().any(|active| active.rule.replay);
        // This cannot fail, because `self` keeps the sender alive.
        drop(self.changes().wait_for(has_replays).await);
    }

    /// Returns a receiver that is notified when a rule begins or ends.
    pub(super) fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }
}
