//! Simulates clusters with shards, reproducibly from a seed.
//!
//! Every node runs the same `Host` as a real process. The simulator supplies links that lose, delay
//! and reorder frames, disks that lose what was not synced, crashes, pauses, splits, moves and
//! changes of voters. Clients send transactions with conditions and ranges to any node, and retry.
//!
//! The oracle executes each transaction on a single map at the moment at which a shard decides it.
//! Every answer must agree with that map. An episode ends with a calm phase in which one node may
//! stay dead: all locks must then be released, the handover must end, and the data must be complete.
//!
//! The ordinary Raft group is not simulated here; [`crate::simulator`] does that. It is replaced by a
//! register that holds the map, which nodes learn late, and which two nodes may try to change at once.

mod clients;
mod faults;
mod oracle;
mod story;
#[cfg(test)]
mod throughput;
mod world;

use std::collections::BTreeMap;

use crate::bug::Bugs;
use crate::simulator::{EPISODE, SECOND, Step, Time};

/// The settings of an episode.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Plan {
    /// Determines all random choices.
    pub seed: u64,
    /// The number of the episode within the run.
    pub episode: u64,
    /// The initial number of nodes, at least 1.
    pub nodes: u64,
    /// The initial number of shards, from 1 to [`SHARDS_MAX`](super::SHARDS_MAX).
    pub shards: u32,
    /// How long the faults last.
    pub length: Time,
    /// The bugs enabled on all nodes. Only those of the shards have an effect.
    pub bugs: Bugs,
}

/// Divides a run of `seconds` seconds into episodes of equal length, at most `EPISODE` each.
pub fn episodes(
    seed: u64,
    nodes: u64,
    shards: u32,
    seconds: u64,
    bugs: Bugs,
) -> impl Iterator<Item = Plan> {
    let total = seconds.saturating_mul(SECOND);
    let count = total.div_ceil(EPISODE).max(1);
    (0..count).map(move |episode| Plan {
        seed,
        episode,
        nodes,
        shards,
        length: total / count,
        bugs,
    })
}

/// The guarantees that the oracle checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Promise {
    /// Every answer agrees with one order of the transactions, which respects real time.
    StrictSerializability,
    /// A transaction commits at most once, however often it is sent.
    ExactlyOnce,
    /// A transaction that was refused has no effect.
    DefiniteFailure,
    /// Without faults, all keys can be read, handovers and transactions end, and replicas agree.
    Recovery,
}

impl Promise {
    fn name(self) -> &'static str {
        match self {
            Promise::StrictSerializability => "strict serializability",
            Promise::ExactlyOnce => "exactly once",
            Promise::DefiniteFailure => "definite failure",
            Promise::Recovery => "recovery",
        }
    }
}

/// A broken promise.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Violation {
    /// The promise.
    pub kind: Promise,
    /// The name of the promise, such as "strict serializability".
    pub promise: &'static str,
    /// What has happened.
    pub text: String,
    /// When the oracle noticed it.
    pub time: Time,
    /// The steps that lead to the violation.
    pub steps: Vec<Step>,
}

/// The result of an episode.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Outcome {
    /// The first violation. The episode ends there.
    pub violation: Option<Violation>,
    /// How often each kind of event happened, by name.
    pub counts: BTreeMap<&'static str, u64>,
    /// How often a bug's code was reached.
    pub reached: u64,
    /// How often a correct node would have acted differently.
    pub triggered: u64,
    /// The simulated duration of the episode.
    pub simulated: Time,
}

/// Runs an episode to its end or to the first violation.
///
/// # Panics
/// Panics if the plan has no nodes or no shards.
pub fn simulate(plan: &Plan) -> Outcome {
    assert!(plan.nodes > 0 && plan.shards > 0, "{plan:?}");
    faults::Episode::new(plan).run()
}
