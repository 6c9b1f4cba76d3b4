//! The duty to serve a write and a read through every node.
//!
//! The nodes of a system from a file may divide the work, so that only a leader or the owner of a key serves. Such a
//! node has recovered when it sends its clients to the right place: its client follows the redirect and names the node
//! that answered, or reports the redirect as its error.
//!
//! After the work, the harness keeps asking each node for operations that must succeed. During the work, the workload
//! chooses. A failure then counts only if a healthy system would not have answered so, and if clients kept asking.

use super::relapses::Relapses;
use super::streak::is_long_pause;
use super::{Access, Attempt, RecoveryClaim, Service, Streak, is_refusal};
use history::{Kind, Nanos, NodeId};
use std::collections::BTreeMap;
use std::time::Duration;

/// What clients have asked in one calm period.
#[derive(Debug, Default)]
pub(super) struct ServiceDuties {
    streaks: BTreeMap<Service, Streak>,
    /// When each node last failed or redirected an operation.
    last_failures: BTreeMap<(NodeId, Access), Nanos>,
    pub(super) relapses: Relapses,
}

impl ServiceDuties {
    /// Counts an attempt for its nodes, and then for the cluster as a whole.
    ///
    /// `is_working` says that the run is in its work phase, where not every failure counts.
    pub(super) fn add(&mut self, attempt: &Attempt<'_>, is_working: bool, claim: &RecoveryClaim) {
        let access = Access::new(claim.functions.reads.contains(&attempt.f));
        let only_reads = attempt.only_reads(claim);
        let is_redirect = attempt.was_redirected();
        let is_unconditional = only_reads || claim.functions.unconditional.contains(&attempt.f);
        let is_outage = self.shows_outage(attempt, access, is_unconditional, is_redirect);
        self.add_for_nodes(attempt, access, is_outage, is_working, claim);
        self.add_for_cluster(attempt, access, is_outage, is_working, claim);
    }

    /// Counts an attempt for the node that answered, and for a node that redirected it there. `is_outage` is the result
    /// of [`Self::shows_outage`]. `is_working` says that the run is in its work phase, where not every failure counts.
    fn add_for_nodes(
        &mut self,
        attempt: &Attempt<'_>,
        access: Access,
        is_outage: bool,
        is_working: bool,
        claim: &RecoveryClaim,
    ) {
        let is_redirect = attempt.was_redirected();
        let pause_limit = is_working.then_some(claim.limit);
        let has_changed_node = claim.may_redirect && attempt.asked != attempt.node;
        let redirecting_node = if has_changed_node { attempt.asked } else { None };

        for node in attempt.node.into_iter().chain(redirecting_node) {
            let has_failed_elsewhere = attempt.kind == Kind::Fail && attempt.node != Some(node);
            let redirects = is_redirect || has_failed_elsewhere;
            // If the system may redirect, a node does its part by sending the client on, whatever happens there.
            let serves = attempt.is_ok() || (claim.may_redirect && redirects);
            let service = Service::Through(node, access);

            if serves || is_outage || !is_working {
                self.count(service, attempt, serves, pause_limit);
            }

            if serves {
                self.relapses.succeed(service, attempt, claim);
            } else if is_outage && attempt.must_succeed(claim) {
                self.relapses.fail(service, attempt, is_working, claim.limit);
            }

            if !attempt.is_ok() && (is_outage || is_redirect) {
                self.last_failures.insert((node, access), attempt.ended);
            }
        }
    }

    /// Counts an attempt for the services that any node may provide. `is_outage` is the result of
    /// [`Self::shows_outage`]. `is_working` says that the run is in its work phase, where not every failure counts.
    fn add_for_cluster(
        &mut self,
        attempt: &Attempt<'_>,
        access: Access,
        is_outage: bool,
        is_working: bool,
        claim: &RecoveryClaim,
    ) {
        let is_redirect = attempt.was_redirected();
        let pause_limit = is_working.then_some(claim.limit);

        // Clients that only ask followers do not show that there is no leader.
        let has_failed_lately = |node: &NodeId| {
            let last = self.last_failures.get(&(*node, access));
            last.is_some_and(|last| !is_long_pause(*last, attempt.invoked, claim.limit))
        };
        let is_cluster_outage =
            is_outage || (is_redirect && claim.serving.iter().all(has_failed_lately));

        let is_change = attempt.is_change(claim);
        if is_change && !is_redirect && attempt.error != workloads::MISMATCH {
            self.count(Service::ConditionalChange, attempt, attempt.is_ok(), pause_limit);
        }

        if attempt.is_ok() || is_cluster_outage || !is_working {
            self.count(Service::Anywhere(access), attempt, attempt.is_ok(), pause_limit);
            if is_change {
                self.count(Service::Change, attempt, attempt.is_ok(), pause_limit);
            }
        }

        let service = if is_change { Service::Change } else { Service::Anywhere(Access::Read) };
        if attempt.is_ok() {
            self.relapses.succeed(service, attempt, claim);
        } else if is_cluster_outage && !claim.functions.subscriptions.contains(&attempt.f) {
            self.relapses.fail(service, attempt, is_working, claim.limit);
        }
    }

    /// Returns whether the attempt's outcome is unknown, or is a refusal that a healthy system would not give. A
    /// redirect is neither.
    fn shows_outage(
        &self,
        attempt: &Attempt<'_>,
        access: Access,
        is_unconditional: bool,
        is_redirect: bool,
    ) -> bool {
        // A conditional change may rightly fail, but not with an error that is already in this node's streak of failures.
        let streak =
            attempt.node.and_then(|node| self.streaks.get(&Service::Through(node, access)));
        let is_known_error = streak.is_some_and(|streak| streak.errors.contains_key(attempt.error));
        let must_succeed = is_unconditional || is_known_error;
        let is_refused = must_succeed && is_refusal(attempt.error) && !is_redirect;
        (attempt.kind == Kind::Info && !is_redirect) || is_refused
    }

    /// Adds an attempt to a streak. With a `limit`, a long pause begins the streak anew.
    ///
    /// Until the streak has a success, the attempt also keeps the streak of the opposite access from lapsing.
    fn count(
        &mut self,
        service: Service,
        attempt: &Attempt<'_>,
        is_success: bool,
        limit: Option<Duration>,
    ) {
        let has_lapsed =
            |streak: &Streak| limit.is_some_and(|limit| streak.has_lapsed(attempt.invoked, limit));
        let streak = self.streaks.entry(service).or_insert_with(|| Streak::new(attempt.invoked));
        if has_lapsed(streak) {
            streak.restart(attempt.invoked);
        }
        streak.add(attempt, is_success);

        if streak.took().is_some() {
            return;
        }

        // A client that hangs in a read cannot write meanwhile, so that is no pause.
        let opposite = |access| if access == Access::Write { Access::Read } else { Access::Write };
        let sibling = match service {
            Service::Through(node, access) => Service::Through(node, opposite(access)),
            Service::Anywhere(access) => Service::Anywhere(opposite(access)),
            Service::Change | Service::ConditionalChange => return,
        };
        if let Some(sibling) = self.streaks.get_mut(&sibling).filter(|streak| !has_lapsed(streak)) {
            sibling.asked_until = sibling.asked_until.max(attempt.ended);
        }
    }

    pub(super) fn forget_lapsed(&mut self, now: Nanos, limit: Duration) {
        self.streaks.retain(|_, streak| {
            !streak.has_lapsed(now, limit) || streak.long_wait(limit).is_some()
        });
    }

    pub(super) fn streaks(&self) -> impl Iterator<Item = (Service, &Streak)> {
        self.streaks.iter().map(|(service, streak)| (*service, streak))
    }

    /// Returns whether the node has served, or `None` if it was not asked.
    pub(super) fn has_served(&self, node: NodeId, access: Access) -> Option<bool> {
        self.streaks.get(&Service::Through(node, access)).map(|streak| streak.took().is_some())
    }
}
