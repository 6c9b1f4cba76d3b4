//! The ranges of the numbers on the command line.

use super::request::{Request, USUAL_ATTEMPT, USUAL_RATE};
use records::values::exit::Failure;
use std::time::Duration;
use systems::System;

const CLIENTS: std::ops::RangeInclusive<u64> = 1..=1_000;
/// A request through a slow node is delayed six times: between the client and that node, to the leader, and for a quorum.
const SLOW_NODE_ATTEMPT: Duration = Duration::from_millis(300);
const RATE: std::ops::RangeInclusive<u64> = 1..=100_000;
const KEYS: std::ops::RangeInclusive<u64> = 1..=10_000;
/// The allowed clock drift for leases, in parts per million. With more drift, a lease would expire before the next
/// heartbeat.
const LEASE_DRIFT: std::ops::RangeInclusive<u64> = 0..=400_000;
const TIME: std::ops::RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_secs(24 * 3600);
const SHORTEST_ATTEMPT: Duration = Duration::from_millis(1);

/// Refuses the first number or duration of the request that is out of its range.
pub(super) fn check_ranges(
    request: &Request,
    system: &dyn System,
    nodes: u16,
) -> Result<(), Failure> {
    check_range("--nodes", u64::from(nodes), &(1..=system.profile().nodes.max_count.into()))?;
    check_range("--clients", request.clients as u64, &CLIENTS)?;
    check_range("--rate", u64::from(request.rate.unwrap_or(USUAL_RATE)), &RATE)?;
    check_range("--keys", request.keys as u64, &KEYS)?;
    if let Some(entries) = request.snapshot_every {
        check_range("--snapshot-every", entries, &(1..=1_000_000_000))?;
    }
    if let Some(ppm) = request.lease_drift {
        check_range("--lease-drift", ppm.into(), &LEASE_DRIFT)?;
    }
    check_durations(request)?;
    if let Some(node) = request.slow_node.filter(|node| !(1..=nodes).contains(&node.0)) {
        return Err(Failure::usage(format!("`--slow-node {node}`: the nodes are n1 to n{nodes}")));
    }
    if request.slow_node.is_some() && request.attempt.is_some_and(|time| time < SLOW_NODE_ATTEMPT) {
        let least = records::values::duration::text(SLOW_NODE_ATTEMPT);
        return Err(Failure::usage(
            "`--timeout` is too short for `--slow-node`: that node could never answer in time",
        )
        .hint(format!("give at least {least}, or leave out `--timeout`")));
    }
    Ok(())
}

/// Checks `--min-time` or else `--time`, and `--timeout`.
fn check_durations(request: &Request) -> Result<(), Failure> {
    if let Some(time) = request.min_time
        && (time.is_zero() || time > *TIME.end())
    {
        let given = records::values::duration::text(time);
        return Err(Failure::usage(format!("`--min-time {given}` is out of range: 1ms to 24h")));
    }
    if request.min_time.is_none() && !TIME.contains(&request.time) {
        let given = records::values::duration::text(request.time);
        return Err(Failure::usage(format!("`--time {given}` is out of range: 1s to 24h")));
    }
    let attempt = request.attempt.unwrap_or(USUAL_ATTEMPT);
    if !(SHORTEST_ATTEMPT..=Duration::from_secs(60)).contains(&attempt) {
        let given = records::values::duration::text(attempt);
        return Err(Failure::usage(format!("`--timeout {given}` is out of range: 1ms to 1m")));
    }
    Ok(())
}

/// Checks that the value of a flag is in its range.
pub fn check_range(
    flag: &str,
    given: u64,
    range: &std::ops::RangeInclusive<u64>,
) -> Result<(), Failure> {
    if range.contains(&given) {
        return Ok(());
    }
    let (low, high) = (range.start(), range.end());
    Err(Failure::usage(format!("`{flag} {given}` is out of range: {low} to {high}")))
}
