//! Breaks networks, disks and clocks on Linux, without root and without changing the machine.
//!
//! Each mechanism implements one interface of the crate `faults`. The caller decides when a fault begins and ends: this
//! crate does not use schedules, classes of faults or verdicts.
//!
//! | module | implements | with |
//! |---|---|---|
//! | [`packets`] | [`faults::Network`] | a switch in user space, between the namespaces of [`netns`] |
//! | [`proxy`] | [`faults::Network`] | a TCP proxy for each link |
//! | [`message`] | [`faults::Messages`] | relays of HTTP/2, in front of either network |
//! | [`disk`] | the commands of [`faults::disk`] | a file system in user space |
//! | [`clock`] | the skews of [`faults::clock`] | `ptrace` |
//!
//! Invariants, each covered by a test:
//! - a network plan takes effect on all links at once, and nothing crosses a held link afterwards;
//! - held bytes are delivered exactly once and in order, or their connection is reset.

#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests own their folders"))]

pub mod clock;
pub mod disk;
pub mod message;
pub mod netns;
pub mod packets;
pub mod proxy;
mod thread;

use faults::Capability;

/// Checks whether this machine provides what a capability [needs](Capability::needs).
///
/// # Errors
/// Says what is missing and how to fix it, as a sentence fragment.
pub fn check_machine(capability: Capability) -> Result<(), String> {
    match capability {
        Capability::Disk => disk::namespace::probe(),
        Capability::Clock => clock::probe(),
        _ => Ok(()),
    }
}
