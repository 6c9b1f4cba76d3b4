//! Reads the system on this host, and checks what the host has and allows.

use super::LoadSystem;
use super::cache::Cache;
use crate::hosts::protocol::{HostFacts, SystemCopy};
use faults::Fault;
use records::values::exit::Failure;
use std::time::Duration;
use systems::described::ClientKind;
use systems::{Installation, Selection, SharedSystem, Side};

/// Returns the system and the facts of this host.
///
/// # Errors
/// The host lacks a program, or does not allow namespaces.
pub(super) fn survey(
    copy: &SystemCopy,
    cache: &Cache,
    load: LoadSystem,
) -> Result<(SharedSystem, HostFacts), Failure> {
    let system = load(
        &Selection {
            name: cache.path(&copy.system).display().to_string(),
            program: copy.program.as_ref().map(|program| cache.path(program)),
            arguments: copy.arguments.clone(),
            isolation: copy.isolation,
        },
        ClientKind::Unused,
    )?;
    let system = system.with_layers(copy.layers);

    let Installation { version, warning, .. } = system.check_side(Side::Nodes)?;
    mechanisms::packets::probe().map_err(|error| {
        Failure::usage(format!("nodes need network namespaces, but {}", error.reason()))
            .hint("log in as root, or allow user namespaces there (user.max_user_namespaces, kernel.apparmor_restrict_unprivileged_userns)")
    })?;

    let obstacle = |fault: &&dyn Fault| {
        Some((fault.name().to_owned(), mechanisms::check_machine(fault.class().power).err()?))
    };
    let obstacles = faults::registry::all().iter().filter_map(obstacle).collect();
    let cache = cache.root.clone();
    // The harness measures the round trip and fills it in.
    let round_trip = Duration::ZERO;
    Ok((system, HostFacts { version, warning, obstacles, cache, round_trip }))
}
