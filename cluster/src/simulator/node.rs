//! A simulated process: the core, its state machine, disk and timers, and the events that wait
//! while it is paused.

use super::disk::Disk;
use super::event_queue::SimulationEvent;
use super::random_settings::RandomSettings;
use super::server::Server;
use super::{MS, Plan, Time, place};
use crate::kv::{LeaseTimers, Store};
use crate::raft::{ClockReading, Config, Configuration, Lease, NodeId, Raft, Role, Timer};
use crate::relay::Relays;

/// The shortest election timeout, measured by the node's own clock.
pub(super) const ELECTION_TIMEOUT: Time = 300 * MS;
/// The time on a node's clocks at the start of an episode.
const CLOCK_START: Time = 1000 * super::SECOND;

/// The state of a simulated process.
pub(super) struct Node {
    pub(super) config: Config,
    /// `None` while the node is down.
    pub(super) raft: Option<Raft>,
    /// `None` while the node is down, and in episodes without relays.
    pub(super) relays: Option<Box<Relays>>,
    pub(super) role: Role,
    pub(super) disk: Disk,
    pub(super) store: Store,
    pub(super) lease_timers: LeaseTimers,
    /// A hash of all applied entries. Nodes with the same state have the same hash.
    pub(super) state_hash: u64,
    /// The number of entries applied since the last snapshot.
    pub(super) entries_since_snapshot: u64,
    /// Whether a snapshot is being written.
    pub(super) writing: bool,
    /// Whether the node leads and has committed nothing since its election.
    pub(super) is_new_leader: bool,
    pub(super) server: Server,
    pub(super) timers: [SimulatedTimer; 3],
    /// How many times the node was started.
    pub(super) incarnation: u64,
    /// The number of pauses since the start of the episode.
    pub(super) pause: u64,
    /// The events that have arrived during the current pause; `None` if the node is not paused.
    pub(super) held_events: Option<Vec<SimulationEvent>>,
    /// The time until which the disk completes no sync.
    pub(super) stalled_until: Time,
    /// The offset of the node's wall clock.
    pub(super) wall_offset: i64,
    /// The extra latency of each sync during a slowdown.
    pub(super) slowed_by: Time,
    /// When the slowdown ends.
    pub(super) slowed_until: Time,
    /// If set, the next sync fails, and the node is down for this long.
    pub(super) failing: Option<Time>,
    /// Whether the node stays broken in the liveness phase.
    pub(super) broken: bool,
}

/// A timer. At most one event is scheduled for each timer. The event may come before the timer's
/// deadline.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SimulatedTimer {
    pub(super) deadline: Option<Time>,
    pub(super) scheduled: Option<Time>,
}

impl Node {
    pub(super) fn new(id: NodeId, plan: &Plan, settings: &RandomSettings) -> Node {
        // Nodes that join later start without a configuration, until a leader contacts them.
        let known_voters = if id <= plan.nodes { plan.nodes } else { 0 };
        let first = Configuration::of(1..=known_voters);
        let mut config = Config::new(id, first);
        config.bugs = plan.bugs;
        config.limits = settings.limits;
        let drift_ppm = RandomSettings::DRIFT * 1000;
        config.lease =
            plan.has_leases().then_some(Lease { election_us: ELECTION_TIMEOUT, drift_ppm });

        Node {
            config,
            raft: None,
            relays: None,
            role: Role::Follower,
            disk: Disk::default(),
            store: Store::new(plan.bugs),
            lease_timers: LeaseTimers::default(),
            state_hash: 0,
            entries_since_snapshot: 0,
            writing: false,
            is_new_leader: false,
            server: Server::default(),
            timers: [SimulatedTimer::default(); 3],
            incarnation: 0,
            pause: 0,
            held_events: None,
            stalled_until: 0,
            wall_offset: 0,
            slowed_by: 0,
            slowed_until: 0,
            failing: None,
            broken: false,
        }
    }

    /// Stops the node immediately. The content of its disk remains.
    pub(super) fn stop(&mut self) {
        self.raft = None;
        self.relays = None;
        self.role = Role::Follower;
        self.is_new_leader = false;
        self.failing = None;
        self.server.clear();
        self.lease_timers.stop();
        self.disk.discard_unsynced();
        self.timers.iter_mut().for_each(|timer| timer.deadline = None);
        self.held_events = None;
    }

    /// Loads the state machine from the snapshot, or starts with an empty one.
    pub(super) fn load(&mut self) {
        let file = self.disk.file.as_ref();
        self.store = file.map_or_else(|| Store::new(self.config.bugs), |file| file.store.clone());
        self.state_hash = file.map_or(0, |file| file.state_hash);
        self.entries_since_snapshot = 0;
        self.writing = false;
    }

    /// Checks whether the node is running and not paused.
    pub(super) fn is_awake(&self) -> bool {
        self.raft.is_some() && self.held_events.is_none()
    }

    pub(super) fn timer(&mut self, timer: Timer) -> &mut SimulatedTimer {
        &mut self.timers[match timer {
            Timer::Election => 0,
            Timer::Heartbeat => 1,
            Timer::Contact => 2,
        }]
    }

    /// Returns the current time on the node's clocks.
    pub(super) fn clocks(&self, now: Time, settings: &RandomSettings) -> ClockReading {
        let steady = CLOCK_START + now * settings.rates[place(self.config.id)] / 1000;
        ClockReading { steady, wall: steady.saturating_add_signed(self.wall_offset) }
    }

    /// Returns the node's term if it is a leader.
    pub(super) fn term_led(&self) -> Option<u64> {
        self.raft.as_ref().filter(|raft| raft.role() == Role::Leader).map(Raft::term)
    }
}

/// Returns the duration of a timer on this node's clock. `luck` randomizes the election timeout.
pub(super) fn timer_duration(
    timer: Timer,
    luck: u64,
    settings: &RandomSettings,
    node: NodeId,
) -> Time {
    let usual = match timer {
        Timer::Election => ELECTION_TIMEOUT + luck % settings.spread,
        Timer::Heartbeat => 100 * MS,
        Timer::Contact => ELECTION_TIMEOUT,
    };
    // A clock's rate is in thousandths of the true rate.
    usual * 1000 / settings.rates[place(node)]
}
