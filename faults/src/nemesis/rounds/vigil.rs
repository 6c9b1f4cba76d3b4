//! Keeps a leader away until the other nodes serve, for a system that claims to fail over within a limit.
//!
//! A correct system serves soon, so this costs it little. A silence for the whole limit is a violation only if the
//! cluster was whole: after an earlier fault, the nodes have that same limit to recover. So a fault that closely
//! follows another is held only briefly. If it meets silence, it is repeated once, after a rest.

use super::Playback;
use super::pacer::SHORTEST_MARGIN;
use crate::class_name;
use crate::entry::{Entry, Trigger, whole_milliseconds};
use crate::environment::{Environment, Receipt};
use crate::network::shape::PartitionShape;
use crate::schedule::Schedule;
use crate::schedule::rounds::Round;
use crate::target::Target;
use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

/// A rest or a hold exceeds the limit by one of so many parts, for the time that the nodes lose to a busy machine. A
/// brief hold takes one such part.
const PARTS_OF_LIMIT: u32 = 4;
/// How long after its start a fault is surely in effect. Earlier writes say nothing about it.
const INJECTION_TIME: Duration = Duration::from_millis(200);
/// A cluster serves if it has acknowledged a write within this time.
const RECENT: Duration = Duration::from_millis(500);
const POLL: Duration = Duration::from_millis(10);

/// Decides which faults are held, and for how long.
pub(super) struct Vigil {
    /// `None` if the system claims no limit, or once a silence has lasted for the whole limit.
    limit: Option<Duration>,
    deadline: Duration,
    /// The seeds of the drawn faults that take the leader away, each alone in its round.
    seeds: BTreeSet<u64>,
    /// The classes during which the other nodes have served.
    served: BTreeSet<String>,
    /// When the last fault ended. `None` while the cluster is whole from its start.
    disturbed: Option<Instant>,
    /// A round that met silence, and was too brief to prove anything.
    suspect: Option<Schedule>,
    has_repeated: bool,
}

/// A fault that lasts until the other nodes serve.
pub(super) struct Hold {
    start: Instant,
    /// When the fault ends if the cluster serves, counted from its start.
    planned: Duration,
    /// Whether a silence until the fault's end is a violation.
    is_proof: bool,
    is_served: bool,
}

impl Vigil {
    pub(super) fn new(rounds: &[Round], playback: Playback) -> Self {
        let mut seeds = BTreeSet::new();
        for round in rounds.iter().filter(|round| round.name != Round::WRITTEN) {
            if let [entry] = &round.schedule.entries[..]
                && takes_leader_away(entry)
            {
                seeds.insert(entry.seed);
            }
        }
        Self {
            limit: playback.failover_limit,
            deadline: playback.deadline,
            seeds,
            served: BTreeSet::new(),
            disturbed: (!playback.is_whole_at_start).then(Instant::now),
            suspect: None,
            has_repeated: false,
        }
    }

    /// Lengthens the fault of a round that is about to be played, within `left`. Returns `None` if the round keeps its
    /// times. A round that `is_measuring` waits for a failover anyway.
    pub(super) fn hold(
        &self,
        schedule: &mut Schedule,
        is_measuring: bool,
        left: Duration,
    ) -> Option<Hold> {
        let limit = self.limit?;
        let [entry] = &mut schedule.entries[..] else { return None };
        let is_open = is_measuring || !self.served.contains(&entry.fault);
        if !is_open || !self.seeds.contains(&entry.seed) {
            return None;
        }

        let delay = entry.trigger.latest();
        let left = left.saturating_sub(delay);
        let is_whole = self.disturbed.is_none_or(|time| time.elapsed() >= with_slack(limit));
        let is_proof = is_whole && limit + self.deadline <= left;
        // An operation that begins after the limit must have the time to fail.
        let whole_wait = with_slack(limit) + self.deadline * 2;
        let wanted = if is_proof { whole_wait } else { limit.min(left) / PARTS_OF_LIMIT };

        // A longer measurement would take the time that its repetition needs.
        let planned = if is_measuring {
            entry.duration.min(whole_milliseconds(whole_wait))
        } else {
            entry.duration
        };
        entry.duration = planned.max(whole_milliseconds(wanted.min(left)));
        Some(Hold { start: Instant::now() + delay, planned, is_proof, is_served: false })
    }

    /// Takes note of a round that has ended.
    pub(super) fn learn(&mut self, hold: Option<Hold>, round: &Schedule, receipts: &[Receipt]) {
        self.disturbed = Some(Instant::now());
        let (Some(hold), [receipt]) = (hold, receipts) else { return };
        if !receipt.effective {
            return;
        }

        if hold.is_served {
            self.served.insert(receipt.fault.clone());
        } else if hold.is_proof {
            // The violation is proven, so no further fault needs to be held.
            self.limit = None;
        } else if !self.has_repeated && self.suspect.is_none() {
            // The silence was too brief to prove anything. The round is repeated once, after a rest.
            let mut suspect = round.clone();
            suspect.entries.iter_mut().for_each(|entry| entry.duration = hold.planned);
            self.served.remove(&receipt.fault);
            self.suspect = Some(suspect);
        }
    }

    /// Rests until the cluster must be whole, and returns the round that met silence. Returns `None` at once if there
    /// is none, or if its proof would not end within `left`.
    pub(super) async fn await_repetition(&mut self, left: Duration) -> Option<Schedule> {
        let limit = self.limit?;
        let rest = with_slack(limit).saturating_sub(self.disturbed?.elapsed());
        let needed = rest + limit + self.deadline * 2;
        let suspect = self.suspect.take_if(|_| needed <= left)?;

        self.has_repeated = true;
        for class in suspect.classes() {
            self.served.remove(class);
        }
        sleep(rest).await;
        Some(suspect)
    }
}

impl Hold {
    /// Completes when the cluster serves, but not before `measured` has completed or the planned time has passed.
    pub(super) async fn await_service(
        &mut self,
        measured: impl Future<Output = ()>,
        environment: &dyn Environment,
    ) {
        let mut measured = pin!(measured);
        let mut is_measured = false;
        let mut writes = environment.acknowledged_writes();
        let mut first_write = None;
        let mut last_write: Option<Instant> = None;
        let planned_end = self.start + self.planned;

        loop {
            // A fault under which the cluster serves ends exactly as planned.
            let now = Instant::now();
            let next_look =
                if now < planned_end { planned_end.min(now + POLL) } else { now + POLL };
            tokio::select! {
                biased;
                () = &mut measured, if !is_measured => is_measured = true,
                () = sleep_until(next_look) => {}
            }

            let earlier = std::mem::replace(&mut writes, environment.acknowledged_writes());
            if writes > earlier && self.start.elapsed() > INJECTION_TIME {
                first_write.get_or_insert_with(Instant::now);
                last_write = Some(Instant::now());
            }

            // The margin shows that the first write did not need the heal.
            self.is_served = first_write.is_some_and(|time| time.elapsed() >= SHORTEST_MARGIN);
            let is_serving = last_write.is_some_and(|time| time.elapsed() < RECENT);
            let is_due = is_measured || Instant::now() >= planned_end;
            if is_due && self.is_served && is_serving {
                return;
            }
        }
    }
}

fn with_slack(limit: Duration) -> Duration {
    limit + limit / PARTS_OF_LIMIT
}

/// Returns whether a fault cuts off, kills or pauses the leader at a fixed time.
fn takes_leader_away(entry: &Entry) -> bool {
    let is_clean = match entry.fault.as_str() {
        class_name::PARTITION => entry.shape == Some(PartitionShape::Isolate),
        class => [class_name::KILL, class_name::PAUSE].contains(&class),
    };
    is_clean && entry.target == Target::Leader && matches!(entry.trigger, Trigger::At { .. })
}
