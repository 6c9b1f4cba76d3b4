//! Simulates whole clusters in simulated time, reproducibly from a seed.
//!
//! The simulator runs the same [`Raft`](crate::raft::Raft) core and the same state machine as a
//! real process, and simulates everything around them:
//!
//! * The network loses, duplicates, delays and reorders messages. Links are cut in one direction or
//!   both.
//! * Disks are slow, stall, and lose what was not synced.
//! * Nodes crash, pause and restart at any time, and their clocks run at different rates.
//! * Nodes take snapshots and send them, and an operator changes the members and the leader.
//! * Clients read, write, compare-and-set and retry during all of this. Others use leases, locks
//!   and transactions ([`Plan::locks`]).
//! * Leaders may send their entries through relays, and learners then serve reads ([`Layers`]).
//!
//! Some faults are triggered by the state of the cluster instead of the time. For example, a node
//! crashes immediately after it has won an election or sent a vote (`event_faults`). With leases
//! enabled ([`Plan::leases`]), some clients use lease reads. The clocks then stay within the
//! declared drift, and the wall clocks jump at arbitrary times.
//!
//! A run consists of *episodes*. Each episode starts a new cluster and randomly chooses which kinds
//! of faults occur, how often, and how large appends may be (swarm testing). A long run thus covers
//! many different configurations, and a failing episode is short. An episode has two phases:
//!
//! * In the *safety phase*, all chosen faults occur.
//! * In the *liveness phase*, the network recovers, but some nodes stay broken: crashed,
//!   partitioned, unable to receive, or with a stalled disk. Their number is limited to what the
//!   configuration tolerates. The other nodes must then make progress under one leader, complete
//!   any membership change, and end up with equal logs. An algorithm that is safe only because it
//!   does nothing thus fails.
//!
//! # Invariants
//!
//! * A seed determines every event of a run. There are no real clocks, threads or hash maps with
//!   random order. Each purpose has its own random stream, and so does each network link. Removing
//!   one fault therefore hardly changes the rest, which allows [`shrink()`] to reduce a failing
//!   run.
//! * The [`oracle`](Promise) observes every effect and every disk, and checks each invariant
//!   immediately, at a cost that does not depend on the length of the log. It also counts what
//!   happened ([`Facts`]), because a run without any events would prove nothing.
//!   [`explain`] returns the steps that lead to a violation.
//! * The simulator does not check what clients observe. It returns their history as
//!   [`ClientEvent`]s.
//!
//! # Not included
//!
//! Nothing is encoded as bytes: there are neither log files nor protocol buffers. A torn record is
//! simulated as one that the crash removed completely, which is also the result of recovery. The
//! tests of `wal` and `node` cover the rest.

mod actions;
mod clients;
mod disk;
mod event_faults;
mod event_queue;
mod faults;
mod liveness;
mod locks;
mod members;
mod network;
mod node;
mod oracle;
mod quorums;
pub(crate) mod random;
mod random_settings;
mod relays;
mod requests;
mod server;
mod shrink;
mod snapshots;
mod story;
pub(crate) mod words;
mod world;

pub(crate) use actions::Direction;
pub use actions::{Action, Target, Timed};
pub use clients::{ClientEvent, Kind};
pub use oracle::{Facts, Promise, Violation};
pub use requests::Call;
pub use shrink::{shrink, shrink_with};
pub use story::{Step, explain};

use crate::bug::{Bugs, LayerBug};
use crate::raft::NodeId;

/// Simulated time in microseconds since the start of an episode.
pub type Time = u64;
/// One millisecond.
pub const MS: Time = 1000;
/// One second.
pub const SECOND: Time = 1000 * MS;
/// The length of an episode, unless the run is shorter.
pub(crate) const EPISODE: Time = 60 * SECOND;
/// The minimum length of an episode, so that it has both phases.
pub const SHORTEST: Time = 10 * SECOND;

/// The settings of an episode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// Determines all random choices.
    pub seed: u64,
    /// The number of the episode within the run. Episodes with the same seed are independent of
    /// each other.
    pub episode: u64,
    /// The initial number of nodes, from 1 to [`NODES_MAX`]. Up to `SPARES` more nodes may join.
    pub nodes: u64,
    /// How long the clients run.
    pub length: Time,
    /// The bugs enabled on all nodes.
    pub bugs: Bugs,
    /// Whether leases are enabled and clients use them. Leases are also used if an enabled bug
    /// needs them.
    pub leases: bool,
    /// Whether additional clients use leases, locks and transactions. These clients also run if an
    /// enabled bug needs them.
    pub locks: bool,
    /// The faults and other actions in order of time, or `None` to choose them at random.
    pub actions: Option<Vec<Timed>>,
    /// How many of the final steps to keep in [`Outcome::trace`]. Tracing slows the simulation
    /// down.
    pub trace: usize,
}

/// The layers around the Raft core that the nodes of an episode run. Start from the default, which
/// has none, and set fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Layers {
    /// The number of relays of each leader, or 0. A bug of relays enables one relay.
    pub relays: u32,
}

impl Layers {
    fn has_relays(self, bugs: Bugs) -> bool {
        self.relays > 0 || bugs.has_layer(LayerBug::RelayAcksForOthers)
    }
}

/// The maximum number of nodes at the start.
pub const NODES_MAX: u64 = 7;
/// The maximum number of nodes that may join later.
pub(crate) const SPARES: u64 = 2;
/// The maximum number of nodes in total.
const ALL_NODES_MAX: usize = (NODES_MAX + SPARES) as usize;

impl Plan {
    /// Creates the settings of an episode of the default length with correct nodes.
    pub fn new(seed: u64, nodes: u64) -> Plan {
        let length = EPISODE;
        let bugs = Bugs::NONE;
        let leases = false;
        let locks = false;
        Plan { seed, episode: 0, nodes, length, bugs, leases, locks, actions: None, trace: 0 }
    }

    fn has_leases(&self) -> bool {
        self.leases || self.bugs.needs().lease
    }

    fn has_locks(&self) -> bool {
        self.locks || self.bugs.needs().locks
    }
}

/// Divides a run of `seconds` seconds into episodes of equal length, at most `EPISODE` each.
pub fn episodes(seed: u64, nodes: u64, seconds: u64, bugs: Bugs) -> impl Iterator<Item = Plan> {
    let total = seconds.saturating_mul(SECOND);
    let count = total.div_ceil(EPISODE).max(1);
    (0..count).map(move |episode| Plan {
        episode,
        length: total / count,
        bugs,
        ..Plan::new(seed, nodes)
    })
}

/// The result of an episode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The first violation. The episode ends there.
    pub violation: Option<Violation>,
    /// Counts of what happened.
    pub facts: Facts,
    /// How often a bug's code was reached.
    pub reached: u64,
    /// How often a correct node would have acted differently.
    pub triggered: u64,
    /// A hash of all events of the episode.
    pub digest: u64,
    /// The simulated duration of the episode.
    pub simulated: Time,
    /// The client history, in time order.
    pub history: Vec<ClientEvent>,
    /// The actions with their times. Pass the list in [`Plan::actions`] to replay the episode.
    pub actions: Vec<Timed>,
    /// Descriptions of the nodes that stayed broken in the liveness phase.
    pub broken: Vec<String>,
    /// The last steps, if [`Plan::trace`] requested them.
    pub trace: Vec<String>,
}

/// Runs an episode to its end or to the first violation.
///
/// # Panics
/// Panics if the plan has no nodes, more than [`NODES_MAX`], or less time than [`SHORTEST`].
pub fn simulate(plan: &Plan) -> Outcome {
    simulate_with(plan, Layers::default())
}

/// Like [`simulate`], with layers around the Raft core.
///
/// # Panics
/// Panics if [`simulate`] would.
pub fn simulate_with(plan: &Plan, layers: Layers) -> Outcome {
    let mut world = world::World::new(plan, layers);
    world.run();
    world.into_outcome()
}

/// Returns the array index of a node.
fn place(node: NodeId) -> usize {
    node as usize - 1
}
