//! The Raft consensus algorithm, as a state machine that does no I/O.
//!
//! Raft (Ongaro and Ousterhout, 2014) keeps a replicated log consistent on several nodes, even
//! though messages get lost, nodes crash and restart, and a crashed node looks like a slow one.
//! Time is divided into *terms*. Each term has at most one leader, and only the leader adds entries
//! to the log. Section numbers (§) refer to the paper; "thesis" is Ongaro's dissertation.
//!
//! This module contains the whole algorithm. It has no I/O, no clock, no randomness and no threads:
//! an [`Event`] goes in, and [`Effect`]s come out.
//!
//! ```
//! use cluster::raft::{Config, Configuration, Effect, Event, Raft, Recovered, Role, Timer};
//!
//! let mut node = Raft::new(Config::new(1, Configuration::of([1])), Recovered::default());
//! let mut effects = Vec::new();
//! node.start(&mut effects);
//! node.step(Event::Timeout(Timer::Election), &mut effects);
//! // The node votes for itself. The vote counts once it is durable.
//! let Some(Effect::Persist(batch)) = effects.iter().find(|e| matches!(e, Effect::Persist(_)))
//! else { panic!("a vote is written down") };
//! let ticket = batch.ticket;
//! node.step(Event::Durable { ticket }, &mut effects);
//! assert_eq!(node.role(), Role::Leader);
//! ```
//!
//! A node is a plain value (`Clone`, `Eq`, `Hash`), so the same code runs in three places: in a
//! real process, where a driver owns the sockets, the disk and the timers; in golden scripts, which
//! record its expected behaviour message by message; and in a seeded simulator, which searches for
//! violations of its invariants.
//!
//! # The algorithm in one page
//!
//! *Leader election.* A follower that receives no heartbeat for a randomized election timeout
//! becomes a candidate: it increments its term and requests votes. Each node votes for at most one
//! candidate in a term, records that vote on disk, and votes only for a candidate whose log is at
//! least as up-to-date as its own. A candidate that wins a majority becomes leader. Any two
//! majorities share a node, so a term has at most one leader.
//!
//! *Log replication.* The leader appends commands to its log and sends the entries to its
//! followers. Each append names the position that precedes its entries. A follower that does not
//! have that position rejects the append, and the leader retries from an earlier position until the
//! two logs agree. The follower then deletes its conflicting entries and appends the leader's.
//!
//! *Commitment.* An entry of the leader's own term is committed once a majority has it on disk.
//! This also commits all preceding entries. Every later leader needs a vote from that majority, so
//! it has the entry too. Committed entries are therefore never lost, and every node applies them in
//! the same order.
//!
//! *Log compaction.* A node writes its state machine to a file, a *snapshot*, and discards the log
//! entries that the snapshot covers. If the leader has discarded entries that a follower still
//! needs, it sends the snapshot instead (§7).
//!
//! *Reads* bypass the log, but the leader must not answer from stale state. It therefore exchanges
//! heartbeats with a majority after the read arrived, and answers once it has applied everything
//! that was committed by then. If the clocks of all nodes run at nearly the same rate, the leader
//! can instead rely on its last successful heartbeat round for a limited time: a *lease*.
//!
//! *Cluster membership changes.* The set of voters is itself an entry in the log. While it changes,
//! decisions need a majority of the old voters and a majority of the new ones.
//!
//! # Terms used here
//!
//! | word | meaning |
//! |---|---|
//! | term | a numbered period of time with at most one leader |
//! | entry, index, position | a command in the log; its place in the log; index and term together, written `3@1` |
//! | durable | on this node's disk, so that it survives a crash |
//! | matched | the highest index up to which a follower's durable log is known to equal the leader's |
//! | committed | guaranteed to be in the log of every later leader |
//! | applied | passed to the state machine |
//! | base | the position that precedes the first entry of a compacted log |
//! | round | a numbered exchange of heartbeats that confirms that the leader still leads |
//!
//! # Invariants
//!
//! * Election safety: at most one leader can be elected in a given term.
//! * Leader append-only: a leader never overwrites or deletes entries in its own log.
//! * Log matching: if two logs contain the same position, they are identical up to that position.
//! * Leader completeness: an entry committed in a term is in the logs of the leaders of all later
//!   terms.
//! * State machine safety: no two nodes apply different entries at the same index.
//! * Every discarded entry is covered by a durable snapshot on the same node.
//! * Votes and acknowledgements are sent only after the data that they promise is durable.
//! * A read returns the effects of every write that was acknowledged before the read began.
//!
//! [`Raft::check`] checks the invariants that concern a single node.
//! [`simulator`](crate::simulator) and `cluster/tests/it/model` check the others.
//!
//! # Reading order
//!
//! 1. `rules`: the decisions that safety depends on
//! 2. `message`: the messages between nodes
//! 3. `event`: the interface to the driver
//! 4. `node`: the state of a node, event dispatch and terms
//! 5. `election`: pre-vote, votes, and when a leader gives up (§5.2, §5.4.1, thesis §9.6)
//! 6. `replication`, with `progress` for flow control: how logs become equal and entries are
//!    committed (§5.3, §5.4.2)
//! 7. `gate`: what has to wait for the disk
//! 8. `snapshot`: compacting the log (§7)
//! 9. `reads`, `lease`: linearizable reads, with and without asking a majority (thesis §6.4)
//! 10. `transfer`: handing over leadership (thesis §3.10)
//! 11. `membership`, with `quorum`: changing members (§6)
//!
//! The other files are small: `log`, `limits`, `status`, `invariants`, `trace`, `normal`.
//!
//! # What the driver must do
//!
//! * Call [`Raft::start`] once, then [`Raft::step`] for one event at a time, and carry out the
//!   effects in order.
//! * Write [`Effect::Persist`] batches in order, and report [`Event::Durable`] only after an fsync.
//! * Draw a new random election timeout each time the timer is set. [`Timer::Contact`] must not be
//!   longer than the shortest election timeout, and the heartbeat interval must be several times
//!   shorter.
//! * With leases, call [`Raft::set_clock`] before each step, with a clock that never goes back or
//!   stands still.
//! * Stop the node when a write fails.
//! * After a restart, start the state machine from the snapshot in [`Recovered`], or empty. The
//!   commands after the snapshot are applied again.
//! * Send [`Event::ApplyMore`] as long as [`Raft::more_to_apply`] returns true.
//! * Report [`Event::SnapshotTaken`] and [`Event::SnapshotArrived`] only for a file that survives a
//!   crash in full. [`Recovered`] contains the newest such file.
//!
//! # Not included
//!
//! Commands are opaque bytes. Client sessions, which make retries harmless, belong to the state
//! machine and are therefore part of its snapshots.
#![forbid(unsafe_code)]

mod election;
mod event;
pub(crate) mod gate;
mod invariants;
mod lease;
mod limits;
pub(crate) mod log;
mod membership;
mod message;
mod node;
mod normal;
mod progress;
pub(crate) mod quorum;
mod reads;
mod replication;
pub(crate) mod rules;
mod snapshot;
mod status;
mod trace;
mod transfer;

pub use crate::config::Config;
pub use event::{
    Batch, ClockReading, Effect, Event, HardState, Proposal, Recovered, Rejection, Role, Snapshot,
    Timer,
};
pub use limits::{Lease, Limits};
pub(crate) use message::Hint;
pub use message::{Body, Entry, Index, Message, NodeId, Payload, Position, Term};
pub use node::Raft;
pub use quorum::{Change, Configuration};
