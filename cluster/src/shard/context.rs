//! What all replicas and calls of a node share: the settings, the time, and the output.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use super::Time;
use super::journal::Record;
use super::map::GroupId;
use super::protocol::Letter;
use super::seeded_bugs::SeededBugs;
use super::transaction::{SessionTag, TransactionEnd};
use crate::bug::{Bugs, LayerBug, Mark};
use crate::raft::{Index, Limits, NodeId, Term};

/// The settings of the shards on one node.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) id: NodeId,
    pub(crate) heartbeat: Time,
    /// The shortest election timeout.
    pub(crate) election: Time,
    pub(crate) limits: Limits,
    /// Only the bugs of this layer count. The Raft cores of shards are always correct.
    pub(crate) bugs: Bugs,
    /// The seed of the election timeouts.
    pub(crate) seed: u64,
    /// Whether to fill in [`Output::commits`].
    pub(crate) reports_commits: bool,
}

impl Settings {
    /// Returns the interval at which the driver must call `Host::tick`. All timers of a node fire
    /// on these ticks, so that the heartbeats of all groups share their frames.
    pub(crate) fn tick(&self) -> Time {
        (self.heartbeat / 4).max(1)
    }

    /// Returns the size of a piece of a handover or a snapshot: a quarter of an append.
    pub(super) fn piece_bytes(&self) -> usize {
        self.limits.append_bytes.div_ceil(4)
    }
}

/// What the driver must do.
#[derive(Default)]
pub(crate) struct Output {
    /// The letters for each node.
    pub(crate) letters: BTreeMap<NodeId, Vec<Letter>>,
    /// The next write to the journal, unless it is empty.
    pub(crate) records: Vec<Record>,
    /// The outcomes of clients' transactions, by tag.
    pub(crate) outcomes: Vec<(u64, TransactionEnd)>,
    /// The groups that this node has begun to lead.
    pub(crate) elected: Vec<(GroupId, Term)>,
    /// The log entries that have committed a transaction.
    pub(crate) commits: Vec<(GroupId, Index, SessionTag)>,
    pub(crate) marks: Vec<(LayerBug, Mark)>,
    /// Values that may take long to free, so that another thread should drop them.
    pub(crate) garbage: Vec<Box<dyn Send>>,
}

pub(super) struct Context {
    pub(super) settings: Settings,
    pub(super) now: Time,
    /// The position in the journal that [`Output::records`] will get.
    pub(super) position: u64,
    /// Whether the journal is so far behind that no new entries are accepted.
    pub(super) is_backlogged: bool,
    pub(super) bugs: SeededBugs,
    pub(super) output: Output,
    random: ChaCha8Rng,
}

impl Context {
    pub(super) fn new(settings: Settings, now: Time, position: u64) -> Context {
        let random = ChaCha8Rng::seed_from_u64(settings.seed);
        let bugs = SeededBugs { enabled: settings.bugs, marks: Vec::new() };
        let output = Output::default();
        Context { settings, now, position, is_backlogged: false, bugs, output, random }
    }

    pub(super) fn send(&mut self, to: NodeId, letter: Letter) {
        self.output.letters.entry(to).or_default().push(letter);
    }

    /// Returns the time after this many of the shortest election timeouts.
    pub(super) fn after_elections(&self, count: u64) -> Time {
        self.now + count * self.settings.election
    }

    pub(super) fn random_below(&mut self, limit: Time) -> Time {
        self.random.next_u64() % limit.max(1)
    }
}
