//! The duty to go on serving: a service that has worked must not stop for the whole limit while no fault is in effect.
//!
//! `service` follows a service up to its first success after a heal. This file follows it from then on, and before the
//! first fault from the first successful write.

use super::{Attempt, Delay, Duty, RecoveryClaim, Service, Streak};
use history::Nanos;
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Debug, Default)]
pub(super) struct Relapses {
    /// When the last success of each service ended.
    last_successes: BTreeMap<Service, Nanos>,
    /// The failures since then.
    open: BTreeMap<Service, Streak>,
    /// The first relapse of each service that took the limit, and has ended.
    ended: BTreeMap<Service, Streak>,
}

impl Relapses {
    /// Ends the relapse of a service, and keeps it if it took the limit.
    pub(super) fn succeed(
        &mut self,
        service: Service,
        attempt: &Attempt<'_>,
        claim: &RecoveryClaim,
    ) {
        let Some(last_success) = self.last_successes.insert(service, attempt.ended) else { return };
        let attempt = &Attempt { invoked: attempt.invoked.max(last_success), ..*attempt };
        let mut streak = self.open.remove(&service).unwrap_or_else(|| Streak::new(attempt.invoked));
        streak.add(attempt, /* is_success */ true);

        // Patient clients see no failure in a stall. One slow answer through one node says too little.
        let is_late_everywhere = !matches!(service, Service::Through(..))
            && attempt.must_succeed(claim)
            && !streak.may_be_dead_connection();
        if streak.wait().length() >= claim.limit && (streak.has_failed_again || is_late_everywhere)
        {
            self.ended.entry(service).or_insert(streak);
        }
    }

    /// Counts a failure that a healthy system would not show. Only the work can begin a relapse, because a final read
    /// may take any time.
    pub(super) fn fail(
        &mut self,
        service: Service,
        attempt: &Attempt<'_>,
        is_working: bool,
        limit: Duration,
    ) {
        let Some(last_success) = self.last_successes.get(&service) else { return };
        // The service still worked at its last success, so an attempt that began earlier counts only from then.
        let attempt = &Attempt { invoked: attempt.invoked.max(*last_success), ..*attempt };

        if self.open.get(&service).is_some_and(|streak| streak.has_lapsed(attempt.invoked, limit)) {
            self.open.remove(&service);
        }
        if is_working {
            self.open.entry(service).or_insert_with(|| Streak::new(attempt.invoked));
        }
        if let Some(streak) = self.open.get_mut(&service) {
            streak.add(attempt, /* is_success */ false);
        }

        // A client that hangs in a read cannot write meanwhile, so that is no pause.
        for (other, streak) in &mut self.open {
            if other.node() == service.node() && !streak.has_lapsed(attempt.invoked, limit) {
                streak.asked_until = streak.asked_until.max(attempt.ended);
            }
        }
    }

    /// Forgets the failures that no success has followed.
    pub(super) fn forget_open(&mut self) {
        self.open.clear();
    }

    /// Forgets all failures.
    pub(super) fn forgive(&mut self) {
        self.open.clear();
        self.ended.clear();
    }

    /// Returns the relapses that took the limit. Those of the whole cluster come first.
    pub(super) fn delays(&self, limit: Duration) -> Vec<Delay> {
        // A single failure may only have hung on its connection.
        let open = self
            .open
            .iter()
            .filter(|(_, streak)| streak.has_failed_again && streak.wait().length() >= limit);
        let mut all = Vec::from_iter(self.ended.iter().chain(open));
        all.sort_by_key(|(service, _)| std::cmp::Reverse(**service));
        all.into_iter().map(|(service, streak)| streak.delay(Duty::KeepServing(*service))).collect()
    }

    pub(super) fn streaks(&self) -> impl Iterator<Item = &Streak> {
        self.open.values()
    }
}
