//! The built-in systems and protocols: how their nodes start, and how their clients and probes talk.
//!
//! | module | contents |
//! |---|---|
//! | `registry` | the lists of systems and protocols, and the choice of a system by name or file |
//! | `reference`, `etcd`, `postgres`, `maelstrom` | one built-in system each |
//! | `standard` | the clients of Redis, HTTP and gRPC |
//! | `grpc` | the connections of the gRPC clients of `reference` and `etcd` |
//! | `offer`, `ballast` | how several clients vary their requests |
//! | `targets` | which node a client asks next |
//!
//! To add a built-in system, write a folder here and add a line to `registry`. Nothing here starts a node, and only
//! `reference` uses the crate `cluster`.

// Shared code has seams that only an optional system uses.
#![cfg_attr(
    not(all(feature = "postgres", feature = "reference")),
    allow(dead_code, unused_imports)
)]
#![allow(missing_docs, reason = "much is public only for the other crates of the program")]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests own their folders"))]

pub mod ballast;
pub mod etcd;
mod grpc;
pub mod maelstrom;
mod offer;
#[cfg(feature = "postgres")]
pub mod postgres;
#[cfg(feature = "reference")]
pub mod reference;
mod registry;
mod standard;
mod targets;

pub use registry::{all, built_in, catalog, load, select};

/// Advances paused time in small steps. Tests that talk over loopback need this, because time would otherwise jump to
/// the next timeout whenever the kernel delivers a packet late. Their sockets must not use Nagle's algorithm.
#[cfg(test)]
fn step_paused_time() {
    tokio::spawn(async {
        loop {
            tokio::time::sleep(std::time::Duration::from_millis(1)).await;
        }
    });
}
