//! Shards: a Raft group for each range of keys, and transactions across them.
//!
//! A reader who wants to learn Raft can skip this layer. The [`raft`](crate::raft) core knows nothing
//! of it, and it runs only on nodes that were started with `--shards`. Like the core, it has no I/O
//! and no clock, so the same code runs in a node, in the simulator and in the model checker.
//! `cluster/docs/shards.md` explains the design with diagrams.
//!
//! * The *map* says which group holds which range. It is a value in the cluster's ordinary Raft
//!   group, which every node follows. A node's map may be old. That is safe, because each group
//!   knows from its own log which keys it serves, and refuses the others.
//! * Any node *coordinates* a client's transaction. If all keys are in one shard, that takes one
//!   log entry, or none for a read. Otherwise the coordinator *prepares* the shards in the order of
//!   their keys, which locks the keys, and the last shard *decides* with one entry in its log.
//! * The coordinator remembers nothing that matters. The deciding shard delivers a commit to the
//!   others, and a shard that waits too long asks it, which aborts an undecided transaction.
//! * A *handover* gives a range to a new group. It splits a shard or moves it.
//!
//! With about 1,000 groups, the limits come in this order: checkpoints rewrite all groups;
//! handovers run one at a time; idle groups send heartbeats on one thread; every change rewrites
//! the whole map; a transaction takes a round for each shard.
//!
//! # Invariants
//!
//! * At most one group serves a key: the old group stops, by an entry in its log, before the new
//!   group gets the last piece.
//! * A transaction holds the locks of all its keys at the moment of its decision. The order of the
//!   decisions is therefore a serial order that agrees with real time.
//! * A transaction waits only for keys above all that it holds, so there are no deadlocks.
//! * A transaction is decided once. A shard that has finished with it refuses it from then on.
//! * Locks and decisions never move: a handover waits for them. Sessions move with the keys.
//!
//! Messages may be lost, delayed and reordered. The network must not duplicate a call, because a
//! refusal then would not prove that the call had no effect.
//!
//! # Reading order
//!
//! 1. `map`, `transaction`, `protocol`: the map, how a transaction can end, and what a group can be asked
//! 2. `part`: how a transaction is cut along the shards, and its results are joined
//! 3. `machine`, with `sessions` and `finished`: the replicated state of a shard
//! 4. `coordinator`, `duties`: the two-phase commit
//! 5. `handover`, `placement`: splits and moves, and who gets a shard
//! 6. `calls`: finding the leader of a group, and retrying
//! 7. `replica`, with `pieces`: a Raft core with its machine
//! 8. `host`, with `context` and `journal`: all replicas and calls of one node
//! 9. [`simulator`], `seeded_bugs` and `tests/model.rs`: how all of this is checked

mod calls;
mod context;
mod coordinator;
mod duties;
mod finished;
mod handover;
mod host;
mod journal;
mod machine;
mod map;
mod part;
mod pieces;
mod placement;
mod protocol;
mod replica;
mod seeded_bugs;
mod sessions;
pub mod simulator;
#[cfg(test)]
mod tests;
mod transaction;

pub(crate) use context::{Output, Settings};
pub(crate) use handover::Phase;
pub(crate) use host::Host;
pub(crate) use journal::{Checkpoint, Record};
pub(crate) use machine::Machine;
pub(crate) use map::{GroupId, Shard, ShardMap};
pub(crate) use placement::{Refused, Voters};
pub use placement::{SHARDS_MAX, founding_key};
pub(crate) use protocol::Letter;
pub(crate) use transaction::{Hindrance, SessionTag, TransactionEnd};

/// A time or a duration in microseconds.
pub(crate) type Time = u64;
