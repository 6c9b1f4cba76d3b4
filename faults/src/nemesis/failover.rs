//! Measures the failover time of a system whose timers the harness does not set.
//!
//! A round named [`Round::FAILOVER`] holds its fault until another node has taken over. If the leader is unknown, such
//! rounds try one node after the other, and soon let go of a node that the others do not miss. If they miss no node, or
//! never take over, there is nothing to measure, and these rounds are played like the rest.

use super::Playback;
use super::scope::Scope;
use crate::class_name;
use crate::entry::{Entry, whole_milliseconds};
use crate::environment::Environment;
use crate::schedule::Round;
use crate::schedule::settings::ScheduleSettings;
use crate::target::Target;
use history::NodeId;
use std::future::pending;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The failover time that is assumed while none is known.
const ASSUMED: Duration = Duration::from_secs(1);
/// The shortest failover time that faults follow. Shorter faults would end before they have an effect.
const SHORTEST: Duration = Duration::from_millis(100);
/// The longest wait for the first failover, if no time is stated.
const LONGEST_FIRST_WAIT: Duration = Duration::from_secs(60);
/// How long a fault goes on at least, once its outcome is known.
pub(super) const SHORTEST_MARGIN: Duration = Duration::from_millis(200);
/// How long a fault goes on at most after the failover. In this time, clients use both the old leader and the new one.
const LONGEST_MARGIN: Duration = Duration::from_millis(2500);

/// How a measuring round has ended.
#[derive(Clone, Copy, Default)]
enum Outcome {
    /// No other node took over in time.
    #[default]
    Stuck,
    /// The others went on without the node.
    Unmissed,
    TookOver(Duration),
}

/// What a run knows about the failover time.
#[derive(Default)]
pub(super) struct Failover {
    election: Option<Duration>,
    stated: Option<Duration>,
    /// The kind of node whose failover all rounds follow, and its number of nodes.
    kind: Option<String>,
    nodes: usize,
    /// Whether there may be a failover to measure.
    can_measure: bool,
    /// The measured times, sorted.
    measured: Vec<Duration>,
    /// The class of the first measurement. Only its times count: a killed node is often missed sooner than a silent one.
    class: Option<String>,
    /// The stated time, until a partition has outlasted it or a failover.
    to_outlast: Option<Duration>,
    /// How the current round has ended so far.
    outcome: Outcome,
    /// How many nodes in a row were not missed.
    unmissed: usize,
    /// How many rounds were aimed at the next node in turn.
    turn: usize,
}

impl Failover {
    /// `kind` has the settings of the nodes to measure, or is `None` if no node can fail over.
    pub(super) fn new(kind: Option<&ScheduleSettings>, playback: &Playback) -> Self {
        Self {
            election: playback.election,
            stated: playback.failover,
            kind: kind.and_then(|settings| Some(settings.kind.as_ref()?.name.clone())),
            nodes: kind.map_or(0, |settings| settings.nodes),
            can_measure: kind.is_some() && playback.election.is_none(),
            to_outlast: playback.failover,
            ..Self::default()
        }
    }

    /// Returns the longer of the stated time and the median of the measured times.
    fn known(&self) -> Option<Duration> {
        let median = self.measured.get(self.measured.len() / 2).copied();
        self.stated.max(median).map(|time| time.max(SHORTEST))
    }

    /// Returns the failover time that rounds should assume.
    pub(super) fn assumed(&self) -> Duration {
        let elections = self.election.map(|time| time * 2);
        whole_milliseconds(elections.or(self.known()).unwrap_or(ASSUMED))
    }

    /// Returns whether the first measurement is still to come.
    pub(super) fn must_measure(&self) -> bool {
        self.can_measure && self.measured.is_empty()
    }

    /// Returns whether the last measuring round has hit a node that nobody missed, and other nodes are left to try.
    pub(super) fn is_searching(&self) -> bool {
        self.unmissed > 0
    }

    /// Returns whether a round ends when other nodes have taken over. That takes a single node to watch.
    pub(super) fn is_measured_by(&self, round: &Round) -> bool {
        let [entry] = &round.schedule.entries[..] else { return false };
        let hits_leader = entry.target == Target::Leader && entry.kind() == self.kind.as_deref();
        self.can_measure && round.name == Round::FAILOVER && hits_leader
    }

    /// Returns how long a measuring round may wait for another node to take over.
    pub(super) fn longest_wait(&self, work: Duration) -> Duration {
        whole_milliseconds(match self.known() {
            Some(failover) => failover * 3 + LONGEST_MARGIN,
            // The wait is in vain if no node ever takes over, so it must leave time for other rounds.
            None => LONGEST_FIRST_WAIT.min(work * 2 / 5),
        })
    }

    /// Returns the node that a fault of the leader will hit. If the leader is unknown and the harness does not set the
    /// timers, aims the fault at the next node in turn.
    pub(super) fn aim(
        &mut self,
        entry: &mut Entry,
        environment: &Environment<'_>,
    ) -> Option<NodeId> {
        if self.election.is_some() || entry.target != Target::Leader {
            return None;
        }
        let scope = Scope::of(entry, environment);
        scope.leader().or_else(|| {
            let node = *scope.nodes.get(self.turn.checked_rem(scope.nodes.len())?)?;
            self.turn += 1;
            entry.target = Target::Node(node);
            Some(node)
        })
    }

    /// Completes a little after the other nodes have taken over during `fault`.
    ///
    /// `takeover` gives the time that they needed, or `None` if they did not miss the node. If it gives nothing while
    /// the fault lasts, this never completes.
    pub(super) async fn outlast(
        &mut self,
        fault: &Entry,
        takeover: impl Future<Output = Option<Duration>>,
    ) {
        // Once the heal has begun, it may be the node itself that serves again.
        let Ok(time) = timeout(fault.duration, takeover).await else { return pending().await };
        self.outcome = time.map_or(Outcome::Unmissed, Outcome::TookOver);

        // Other shards go on without the node, so one partition outlasts the stated time in any case.
        let stated = self.to_outlast.take_if(|_| fault.fault == class_name::PARTITION);
        let owed = if time.is_none() { stated.unwrap_or_default() } else { Duration::ZERO };
        sleep(owed + time.unwrap_or_default().clamp(SHORTEST_MARGIN, LONGEST_MARGIN)).await;
    }

    /// Takes note of a measuring round with a fault of this class.
    pub(super) fn learn(&mut self, class: &str) {
        let unmissed = std::mem::take(&mut self.unmissed) + 1;
        match std::mem::take(&mut self.outcome) {
            Outcome::TookOver(time) => {
                if self.class.get_or_insert_with(|| class.to_owned()) == class {
                    let place = self.measured.partition_point(|other| *other < time);
                    self.measured.insert(place, time);
                }
            }
            Outcome::Unmissed if unmissed < self.nodes => self.unmissed = unmissed,
            // Measuring goes on only if it has worked before.
            Outcome::Unmissed | Outcome::Stuck => self.can_measure = !self.measured.is_empty(),
        }
    }
}
