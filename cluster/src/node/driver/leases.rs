//! Expires leases that were not renewed in time.
//!
//! Only the leader does this. It proposes the end of a lease as a command, so that the lease ends
//! at the same point of the log on all nodes.

use std::time::Duration;

use tokio::time::Instant;

use super::Driver;
use crate::kv::{Action, Command, LeaseTimers};
use crate::node::NodeError;
use crate::raft::{Event, Proposal, Role};

/// The tag for lease expiry proposals. No client request has this tag, so the results are ignored.
const TAG: u64 = u64::MAX;

/// The deadlines of the leases, measured by the clock of this node.
pub(crate) struct LeaseClock {
    start: Instant,
    timers: LeaseTimers,
}

impl LeaseClock {
    pub(crate) fn new() -> LeaseClock {
        LeaseClock { start: Instant::now(), timers: LeaseTimers::default() }
    }

    /// Clears all deadlines. Called when this node loses leadership.
    pub(crate) fn stop(&mut self) {
        self.timers.stop();
    }

    /// Returns when the next lease expires.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.timers.next().map(|micros| self.start + Duration::from_micros(micros))
    }
}

impl Driver {
    /// On a leader, proposes the end of each expired lease.
    pub(super) fn end_leases(&mut self) -> Result<(), NodeError> {
        if self.role != Role::Leader {
            return Ok(());
        }
        let now = self.leases.start.elapsed().as_micros() as u64;
        self.leases.timers.update(&mut self.responder.store, now);
        let due = self.leases.timers.take_due(now);
        // On a full disk, leases do not end until there is space. `take_due` returns them again
        // after a while.
        if due.is_empty() || self.disk_full {
            return Ok(());
        }
        let propose = |(lease, renewed)| {
            let action = Action::EndLease { lease, renewed };
            let command = Command { session: 0, sequence: 0, acknowledged: 0, action };
            Proposal { tag: TAG, command: command.encode() }
        };
        self.step(Event::Propose(due.into_iter().map(propose).collect()))
    }
}
