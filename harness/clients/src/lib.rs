//! The built-in systems and protocols: how their nodes start, and how their clients and probes talk.
//!
//! | module | contents |
//! |---|---|
//! | `registry` | the lists of systems and protocols |
//! | `etcd`, `postgres`, `maelstrom` | one built-in system each |
//! | `redis`, `http`, `grpc` | one protocol each, which a file chooses with `client = { protocol = "…" }` |
//! | `routing` | the client of these three: connections, deadlines and redirects |
//! | `response` | an answer over HTTP or gRPC |
//! | `results`, `open_writes` | which values they take for a result, and which operations write the same value at once |
//! | `grpc_connection` | the connections of the clients of etcd and of the reference store |
//! | `offer`, `ballast` | how several clients vary their requests |
//! | `targets` | which node a client asks next |
//!
//! To add a built-in system, write a folder here and add a line to `registry`. Nothing here starts a node.

// Shared code has seams that only an optional system uses.
#![cfg_attr(not(feature = "postgres"), allow(dead_code, unused_imports))]
#![allow(missing_docs, reason = "much is public only for the other crates of the program")]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests own their folders"))]

pub mod ballast;
pub mod etcd;
mod grpc;
pub mod grpc_connection;
mod http;
pub mod maelstrom;
mod offer;
mod open_writes;
#[cfg(feature = "postgres")]
pub mod postgres;
mod redis;
mod registry;
mod response;
mod results;
mod routing;
pub mod targets;
#[cfg(test)]
mod tests;

pub use registry::{Create, SYSTEMS, catalog};
