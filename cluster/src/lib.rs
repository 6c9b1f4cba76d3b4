//! A replicated key-value store on Raft: the system that `harness` tests, written so that Raft can
//! be learned from it.
//!
//! One process is one node. It replicates a log to its peers, keeps its copy on its own disk, and
//! applies the entries to a map of keys to values. Clients can connect to any node over gRPC
//! ([`proto`], `cluster/docs/design.md`).
//!
//! | module | what it is | I/O |
//! |---|---|---|
//! | [`raft`] | the consensus algorithm, as a state machine | none |
//! | [`bug`] | deliberate bugs that can be enabled, for the harness to find | none |
//! | [`kv`] | the replicated state machine: the map and the session table | none |
//! | `relay` | followers that pass entries on, and the reads of learners | none |
//! | [`shard`] | an optional layer: a Raft group for each range of keys, and transactions across them | none |
//! | [`simulator`] | whole clusters in simulated time, reproducible from a seed | none |
//! | [`wal`] | the write-ahead log, with group commit and recovery | files |
//! | [`snapshot`] | snapshot files, written locally or received from another node | files |
//! | [`node`] | the node process around the other modules: driver, services, connections, timers | all |
//! | [`backup`] | backup files: taking, verifying and restoring them | files, gRPC |
//! | [`bug_counters`] | counters of the deliberate bugs, in a file that survives a crash | a mapped page |
//! | `config` | the settings of the Raft core | none |
//! | `encoding`, `members` | the encoding of numbers, and of a configuration, on disk | none |
//! | [`log`] | log messages on stderr | stderr |
//! | [`proto`] | the gRPC messages and services | – |
//! | [`codec`] | the encoding of the gRPC messages | none |
//!
//! This crate depends on no other crate of the workspace. The harness talks to it only through
//! sockets.

mod advice;
pub mod backup;
pub mod bug;
pub mod bug_counters;
pub mod codec;
mod config;
mod encoding;
pub mod kv;
pub mod log;
mod members;
pub mod node;
pub mod proto;
pub mod raft;
mod relay;
pub mod shard;
#[cfg(test)]
#[path = "../tests/it/simulated_time.rs"]
mod simulated_time;
pub mod simulator;
pub mod snapshot;
pub mod wal;
