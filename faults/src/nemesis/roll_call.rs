//! Decides when each node must show its state, before a restart or a snapshot can repair it.
//!
//! A *roll call* takes the leader away, with the rest of a minority, until each node has led. All other nodes are then
//! *needed*, so one that is stuck causes a silence, which `SilenceWatch` decides. Each new leader *serves* the reads that
//! follow every round, so one whose state is damaged gives a wrong answer. The node that is taken away has already
//! led, so a roll call does not repair what it has yet to see.
//!
//! A node gets stuck most often when it returns from an absence, and a restart cures that. So a single round of a roll
//! call also comes between the two.

use crate::classes::registry;
use crate::environment::Receipt;
use crate::schedule::Round;
use crate::schedule::budget::restarts_nodes;
use history::NodeId;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// After a roll call, other rounds go on for so many times its length. The first one comes after half of that.
const SPACING: u32 = 12;
/// What a round takes besides its failover: the margin of the fault, the recovery and the reads.
const ROUND_OVERHEAD: Duration = Duration::from_millis(700);

/// After a briefer absence, a node has little to catch up on.
const LEAST_ABSENCE: Duration = Duration::from_secs(1);

/// A roll call that has begun.
struct Progress {
    began: Instant,
    rounds: usize,
    leaders: BTreeSet<NodeId>,
}

pub(super) struct RollCalls {
    /// How many nodes are called. Zero if the run can have no roll call.
    nodes: usize,
    start: Instant,
    /// When the next roll call is due. `None` before the first.
    due: Option<Instant>,
    current: Option<Progress>,
    has_begun_last: bool,
    /// Whether a node has been away since the last round of a roll call.
    has_had_absence: bool,
}

impl RollCalls {
    pub(super) fn new(nodes: usize) -> Self {
        Self {
            nodes,
            start: Instant::now(),
            due: None,
            current: None,
            has_begun_last: false,
            has_had_absence: false,
        }
    }

    /// Takes note of the round `name`, which has ended.
    pub(super) fn learn(&mut self, name: &str, receipts: &[Receipt]) {
        let is_absence = |receipt: &Receipt| {
            let takes_down =
                registry::by_name(&receipt.fault).is_some_and(|fault| fault.class().takes_down);
            let length_ns =
                receipt.healed.map_or(0, |healed| healed.0.saturating_sub(receipt.injected.0));
            (takes_down || !receipt.cut.is_empty())
                && Duration::from_nanos(length_ns) >= LEAST_ABSENCE
        };
        self.has_had_absence =
            name != Round::ROLL_CALL && (self.has_had_absence || receipts.iter().any(is_absence));
    }

    /// Returns whether a single round of a roll call should come before `round`.
    pub(super) fn must_precede(&self, round: &Round) -> bool {
        let mut classes = round.schedule.classes().into_iter().filter_map(registry::by_name);
        // A failover restarts only the leader, and needs the other nodes as a roll call does.
        self.has_had_absence && round.name != Round::FAILOVER && classes.any(restarts_nodes)
    }

    /// Begins a roll call if one is due, unless the last one will soon follow.
    pub(super) fn begin_if_due(&mut self, failover: Duration, left: Duration) {
        let length = (failover + ROUND_OVERHEAD) * self.nodes as u32;
        let due = self.due.unwrap_or(self.start + length * SPACING / 2);
        if self.current.is_none() && Instant::now() >= due && left > length * 2 {
            self.begin();
        }
    }

    /// Begins the roll call that ends the run, unless it has begun before.
    pub(super) fn begin_last(&mut self) {
        if !self.has_begun_last {
            self.has_begun_last = true;
            self.begin();
        }
    }

    fn begin(&mut self) {
        self.current =
            Some(Progress { began: Instant::now(), rounds: 0, leaders: BTreeSet::new() });
    }

    /// Notes the present `leader`, and returns whether the roll call needs a further round.
    ///
    /// The harness cannot choose the next leader, so it gives up after as many rounds as there are nodes. If the leader
    /// is unknown, these rounds take each node away in turn.
    pub(super) fn needs_round(&mut self, leader: Option<NodeId>) -> bool {
        let Some(current) = &mut self.current else { return false };
        current.leaders.extend(leader);
        if current.leaders.len() >= self.nodes || current.rounds >= self.nodes {
            self.end();
            return false;
        }
        current.rounds += 1;
        true
    }

    /// Ends the present roll call, if there is one.
    pub(super) fn end(&mut self) {
        if let Some(current) = self.current.take() {
            self.due = Some(Instant::now() + current.began.elapsed() * SPACING);
        }
    }
}
