//! Keeps a leader away until the other nodes serve, for a system that claims to fail over within a limit.
//!
//! A correct system serves soon, so this costs it little. A silence for the whole limit is a violation only if the
//! cluster was whole: after an earlier fault, the nodes have that same limit to recover. So a fault that closely
//! follows another is held only briefly. If it meets silence, it is repeated once, after a rest.
//!
//! A failover shows nothing about the loss of several nodes. So a fault that takes a whole minority with the leader is
//! held too, until the other nodes have served during one.

use super::Playback;
use super::failover::SHORTEST_MARGIN;
use crate::entry::whole_milliseconds;
use crate::environment::{Environment, Receipt};
use crate::schedule::{Round, Schedule};
use crate::target::Target;
use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

/// A rest or a hold exceeds the limit by one of so many parts, for the time that the nodes lose to a busy machine. A
/// brief hold takes one such part.
const PARTS_OF_LIMIT: u32 = 4;
/// A brief hold of a minority lasts at least this long. The verdict takes a much shorter silence for an election.
const LEAST_MINORITY_HOLD: Duration = Duration::from_secs(3);
/// How long after its start a fault is surely in effect. Earlier writes say nothing about it.
const INJECTION_TIME: Duration = Duration::from_millis(200);
/// A cluster serves if it has acknowledged a write within this time.
const RECENT: Duration = Duration::from_millis(500);
const POLL: Duration = Duration::from_millis(10);

/// What a held fault takes from the cluster.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Loss {
    /// The leader, by a fault of this class.
    Leader(String),
    /// The largest minority, by a fault of any class.
    Minority,
}

/// Decides which faults are held, and for how long.
pub(super) struct Vigil {
    /// `None` if the system claims no limit, or once a silence has lasted for the whole limit.
    limit: Option<Duration>,
    deadline: Duration,
    /// The losses during which the other nodes have served.
    served: BTreeSet<Loss>,
    /// When the last fault ended. `None` while the cluster is whole from its start.
    disturbed: Option<Instant>,
    /// A round that met silence, and was too brief to prove anything.
    suspect: Option<(Round, Loss)>,
    has_repeated: bool,
}

/// A fault that lasts until the other nodes serve.
pub(super) struct Hold {
    loss: Loss,
    start: Instant,
    /// When the fault ends if the cluster serves, counted from its start.
    planned: Duration,
    /// When it ends if the cluster does not serve.
    longest: Duration,
    /// Whether a silence until the fault's end is a violation.
    is_proof: bool,
    is_served: bool,
}

impl Loss {
    /// Returns `None` unless the round is a single fault that cuts off, kills or pauses the leader.
    pub(super) fn of(round: &Round) -> Option<Self> {
        match &round.schedule.entries[..] {
            _ if round.name != Round::FAILOVER => None,
            [entry] if entry.target == Target::LeaderMinority => Some(Self::Minority),
            [entry] => Some(Self::Leader(entry.fault.clone())),
            _ => None,
        }
    }
}

impl Vigil {
    pub(super) fn new(playback: &Playback) -> Self {
        Self {
            limit: playback.failover_limit,
            deadline: playback.deadline,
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
        loss: Option<Loss>,
        is_measuring: bool,
        left: Duration,
    ) -> Option<Hold> {
        let limit = self.limit?;
        let [entry] = &mut schedule.entries[..] else { return None };
        let loss = loss?;
        if !is_measuring && self.served.contains(&loss) {
            return None;
        }

        let delay = entry.trigger.latest();
        let left = left.saturating_sub(delay);
        let is_whole = self.disturbed.is_none_or(|time| time.elapsed() >= with_slack(limit));
        let is_proof = is_whole && limit + self.deadline <= left;
        // An operation that begins after the limit must have the time to fail.
        let whole_wait = with_slack(limit) + self.deadline * 2;
        let wanted = match loss {
            _ if is_proof => whole_wait,
            Loss::Leader(_) => limit.min(left) / PARTS_OF_LIMIT,
            // An election that needs every remaining node may take several tries.
            Loss::Minority => (limit.min(left) / 2).max(LEAST_MINORITY_HOLD),
        };

        // A longer measurement would take the time that its repetition needs.
        let planned = if is_measuring {
            entry.duration.min(whole_milliseconds(whole_wait))
        } else {
            entry.duration
        };
        entry.duration = planned.max(whole_milliseconds(wanted.min(left)));
        let start = Instant::now() + delay;
        Some(Hold { loss, start, planned, longest: entry.duration, is_proof, is_served: false })
    }

    /// Takes note of a round that has ended.
    pub(super) fn learn(&mut self, hold: Option<Hold>, mut round: Round, receipts: &[Receipt]) {
        self.disturbed = Some(Instant::now());
        let (Some(hold), [receipt]) = (hold, receipts) else { return };
        if !receipt.effective {
            return;
        }

        if hold.is_served {
            self.served.insert(hold.loss);
        } else if hold.is_proof {
            // The violation is proven, so no further fault needs to be held.
            self.limit = None;
        } else if !self.has_repeated && self.suspect.is_none() {
            // The silence was too brief to prove anything. The round is repeated once, after a rest.
            round.schedule.entries.iter_mut().for_each(|entry| entry.duration = hold.planned);
            self.served.remove(&hold.loss);
            self.suspect = Some((round, hold.loss));
        }
    }

    /// Rests until the cluster must be whole, and returns the round that met silence. Returns `None` at once if there
    /// is none, or if its proof would not end within `left`.
    pub(super) async fn await_repetition(&mut self, left: Duration) -> Option<Round> {
        let limit = self.limit?;
        let rest = with_slack(limit).saturating_sub(self.disturbed?.elapsed());
        let needed = rest + limit + self.deadline * 2;
        let (suspect, loss) = self.suspect.take_if(|_| needed <= left)?;

        self.has_repeated = true;
        self.served.remove(&loss);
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
            // While the heal restarts a minority, the first node that returns may complete a quorum.
            let is_returning = self.loss == Loss::Minority && self.start.elapsed() > self.longest;
            if writes > earlier && self.start.elapsed() > INJECTION_TIME && !is_returning {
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
