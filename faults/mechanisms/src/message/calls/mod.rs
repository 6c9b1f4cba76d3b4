//! Records the calls that the relays forward, as [`faults::message::calls`] defines them.
//!
//! `watch` makes the records, for which `decode` reads Raft's fields with `wire`. `watched_call` follows one call, and
//! `pairing` matches its answers to its requests. `stops` holds a node's messages back at a moment.

mod decode;
mod pairing;
mod stops;
mod watch;
mod watched_call;
mod wire;

pub use watch::CallWatch;
pub(super) use watched_call::WatchedCall;
