//! Lease reads: a recently confirmed leader answers reads without another heartbeat round (thesis
//! §6.4.1).
//!
//! A node that hears from its leader votes for no other node for one election timeout. Once a
//! quorum has answered a heartbeat round, no other node can become leader until one election
//! timeout after that round was *sent*. Until then, this leader knows every committed entry and can
//! answer a read immediately. This saves a round trip for each read.
//!
//! Lease reads depend on clocks, unlike everything else in this module. The clocks need not show
//! the same time, but they must run at the same rate, up to a *drift* that the operator declares.
//! If a clock drifts further, lease reads can be stale; the rest of the algorithm stays safe.
//! Leases are therefore off by default ([`Config::lease`](super::Config::lease)), and a client has
//! to request them for each read.
//!
//! # Why it is safe
//!
//! * A lease starts when its round was sent, not when an answer arrived. An answer can be delayed
//!   until the follower's election timeout has already expired.
//! * The lease is shorter than the election timeout, to allow for a slow clock on the leader and a
//!   fast one on a follower. It lasts for (1 − drift) / (1 + drift) of the timeout.
//! * A restarted node does not know whether it had heard from a leader. For one election timeout
//!   after its start, it therefore does not vote ([`Raft::start`]).
//! * For one election timeout after it has heard from its leader, a node does not vote. This holds
//!   even if its term increases in the meantime, for example through an answer from a former
//!   candidate. A lease is a promise about time, so it also binds the node in the new term.
//! * A leadership transfer asks the followers to vote despite a lease. That request can be delayed,
//!   so once it was sent, the leader has no lease for the rest of its term, even if the transfer is
//!   abandoned.
//! * A change of voters does not end a lease. A round is confirmed by the majorities in effect at
//!   that time. Every leader elected under the same configuration needs a vote from one of the
//!   nodes that confirmed the round. If this leader adds voters later, a candidate can win with
//!   their votes only if its log contains the new configuration. Such a candidate received that
//!   configuration from this leader after the round was sent, so it does not campaign for an
//!   election timeout either.
//!
//! All nodes need the same lease settings and the same election timeout. A node without leases may
//! vote too early.
//!
//! # How the time is measured
//!
//! With leases enabled, every heartbeat starts a round (see `reads`), so an idle leader keeps its
//! lease. The leader records the send time of only one round, the *timed* round. When that round or
//! a later one is confirmed, the lease runs from the recorded time, and the next round becomes the
//! timed round. The leader therefore remembers a single time, however many rounds are lost.
//!
//! The driver provides the time ([`Raft::set_clock`]). The clock must be monotonic and keep running
//! while the machine is suspended. A wall clock guarantees neither.

use super::event::{ClockReading, Effect};
use super::limits::Lease;
use super::node::{Raft, RoleState};
use super::rules::Effects;

/// The state of a leader's lease in its term.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct LeaseState {
    /// The heartbeat round that is being timed, and when it was sent.
    timed: Option<(u64, ClockReading)>,
    /// The send time and confirmation time of the last timed round that a quorum answered.
    confirmed: Option<(ClockReading, ClockReading)>,
    /// Whether a successor was told to campaign. From then on there is no lease in this term.
    ended: bool,
}

impl Lease {
    /// Returns the lease duration in microseconds on the leader's clock, counted from when the
    /// heartbeat round was sent. If every clock runs at 1 ± drift times the true rate, the lease
    /// ends before the election timeout of any follower.
    pub fn length(self) -> u64 {
        let million = 1_000_000;
        let drift = self.drift_ppm.min(million);
        let length = u128::from(self.election_us) * u128::from(million - drift);
        u64::try_from(length / u128::from(million + drift)).unwrap_or(u64::MAX)
    }
}

impl Raft {
    /// Sets the current time. Must be called before [`Raft::step`], with a time read after the
    /// event arrived. Has no effect without leases.
    pub fn set_clock(&mut self, now: ClockReading) {
        if self.keeps_leases() {
            self.now = now;
        }
    }

    /// Checks whether lease reads are enabled. If so, this node refuses to vote while a lease that
    /// it has confirmed may be valid.
    pub(crate) fn keeps_leases(&self) -> bool {
        self.config.lease.is_some()
    }

    /// Starts a heartbeat round. Remembers when it was sent, unless an earlier round is still being
    /// timed.
    pub(super) fn start_round(&mut self) {
        let now = self.config.lease.map(|_| self.now);
        let RoleState::Leader(leadership) = &mut self.role_state else { return };
        leadership.reads.started += 1;
        let lease = &mut leadership.lease;
        if lease.timed.is_none() {
            lease.timed = now.map(|now| (leadership.reads.started, now));
        }
    }

    /// Starts a new lease if a quorum has answered the timed round.
    pub(super) fn round_confirmed(&mut self) {
        let now = self.now;
        let RoleState::Leader(leadership) = &mut self.role_state else { return };
        let confirmed = leadership.reads.confirmed;
        let lease = &mut leadership.lease;
        if let Some((_, sent)) = lease.timed.take_if(|(round, _)| *round <= confirmed) {
            lease.confirmed = Some((sent, now));
        }
    }

    /// Ends the lease for the rest of the term, because another node was told to campaign.
    pub(super) fn end_lease(&mut self) {
        if let RoleState::Leader(leadership) = &mut self.role_state {
            leadership.lease.ended = true;
        }
    }

    /// Handles reads that may use a lease. Without a valid lease, they are handled like other
    /// reads.
    pub(super) fn read_by_lease(&mut self, tags: &[u64], effects: &mut Effects<'_>) {
        let first = match &self.role_state {
            RoleState::Leader(leadership) => leadership.first_of_term,
            _ => return self.read(tags, effects),
        };
        // Until its own no-op entry is committed, a leader does not know all committed entries (see
        // `reads`).
        let sees_all = self.commit >= first && self.applied >= self.commit;
        if !sees_all || !self.holds_lease(effects) {
            return self.read(tags, effects);
        }
        let index = self.commit;
        effects.extend(tags.iter().map(|tag| Effect::LeaseReady { tag: *tag, index }));
    }

    fn holds_lease(&self, effects: &mut Effects<'_>) -> bool {
        let (RoleState::Leader(leadership), Some(lease)) = (&self.role_state, self.config.lease)
        else {
            return false;
        };
        if leadership.lease.ended {
            return false;
        }
        // When the last confirmed timed round was sent, and when a quorum had answered it.
        let Some((sent, heard)) = leadership.lease.confirmed else { return false };
        effects.rules.is_lease_valid(lease, sent, heard, self.now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_is_over_before_any_clock_within_the_drift_has_run_an_election_timeout() {
        for drift_ppm in [0, 200, 50_000, 300_000] {
            for election_us in [1, 999, 150_000, 1_000_000, 60_000_000] {
                let length = Lease { election_us, drift_ppm }.length();
                // Even if the leader's clock is as slow and the follower's clock as fast as
                // allowed, the lease ends before the follower's election timeout.
                let slow = 1_000_000 - drift_ppm;
                let fast = 1_000_000 + drift_ppm;
                assert!(length * fast <= election_us * slow, "{election_us} {drift_ppm}");
                assert!(
                    (length + 1) * fast > election_us * slow,
                    "and not shorter than it must be"
                );
            }
        }

        assert_eq!(
            Lease { election_us: 300_000, drift_ppm: 50_000 }.length(),
            271_428,
            "300,000 * 0.95 / 1.05, rounded down"
        );
        assert_eq!(
            Lease { election_us: u64::MAX, drift_ppm: u64::MAX }.length(),
            0,
            "an impossible drift leaves no lease"
        );
    }
}
