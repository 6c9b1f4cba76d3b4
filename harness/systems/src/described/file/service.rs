//! The keys that say what a service manager does for the nodes of a kind.

use super::entry::{Entry, Parsed};
use super::kinds::KindKeys;
use records::values::exit_status::{ExitStatus, RUST_PANIC};
use serde::Deserialize;
use toml::Spanned;

/// The value of `restart_on`.
#[derive(Deserialize)]
#[serde(untagged, expecting = "expected exit codes from 0 to 255, or \"failure\"")]
enum ExitCodes {
    Listed(Vec<u8>),
    Named(ExitGroup),
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum ExitGroup {
    Failure,
}

pub(super) fn exit_codes(entry: &Entry<'_>) -> Parsed<Vec<i32>> {
    Ok(match entry.parse()? {
        ExitCodes::Listed(codes) => codes.into_iter().map(i32::from).collect(),
        ExitCodes::Named(ExitGroup::Failure) => (1..=255).filter(|code| !is_crash(*code)).collect(),
    })
}

/// Returns whether an exit code stands for a panic, or in a shell for a signal other than a request to stop.
fn is_crash(code: i32) -> bool {
    let status = ExitStatus::Code(code);
    let is_request = status.is_signal(libc::SIGINT) || status.is_signal(libc::SIGTERM);
    status == RUST_PANIC || ((129..160).contains(&code) && !is_request)
}

/// Checks that `start_after` names only kinds that exist, and that no kinds wait for each other in a cycle.
pub(super) fn check_order(kinds: &[KindKeys]) -> Parsed {
    let names = Vec::from_iter(kinds.iter().map(|kind| kind.name.as_str()));
    let awaited = || kinds.iter().flat_map(|kind| &kind.start_after);
    if let Some(name) = awaited().find(|name| !is_among(name, &names)) {
        let why =
            format!("`start_after`: there is no kind `{name}`; there are {}", names.join(", "));
        return Err((name.span().start, why));
    }
    let startable = startable_kinds(kinds);
    let Some(name) = awaited().find(|name| !is_among(name, &startable)) else { return Ok(()) };
    let why = format!("`start_after`: `{name}` can never start, because kinds wait for each other");
    Err((name.span().start, why))
}

/// Returns the names of the kinds that wait for no cycle, directly or not.
fn startable_kinds(kinds: &[KindKeys]) -> Vec<&str> {
    let mut started = Vec::new();
    // Each pass starts at least one more kind, unless the rest wait for each other.
    for _ in kinds {
        let can_start =
            |kind: &&KindKeys| kind.start_after.iter().all(|name| is_among(name, &started));
        started = kinds.iter().filter(can_start).map(|kind| kind.name.as_str()).collect();
    }
    started
}

fn is_among(name: &Spanned<String>, names: &[&str]) -> bool {
    names.contains(&name.get_ref().as_str())
}
