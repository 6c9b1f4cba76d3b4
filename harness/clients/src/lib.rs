//! The built-in systems and protocols: how their nodes start, and how their clients and probes talk.
//!
//! | module | contents |
//! |---|---|
//! | `registry` | the lists of systems and protocols |
//! | `etcd`, `postgres`, `maelstrom` | one built-in system each |
//! | `standard` | the clients of Redis, HTTP and gRPC |
//! | `grpc` | the connections of the gRPC clients of `reference` and `etcd` |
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
pub mod grpc;
pub mod maelstrom;
mod offer;
#[cfg(feature = "postgres")]
pub mod postgres;
mod registry;
mod standard;
pub mod targets;

pub use registry::{Create, SYSTEMS, catalog};
