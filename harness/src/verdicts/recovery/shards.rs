//! Finds transactions and handovers of shards that never end.
//!
//! Only answers of nodes count as evidence. While something lasts, the observer repeats its line every second.

use super::{Delay, time_between};
use crate::records::shards::{ShardEvent, ShardRecord, groups};
use crate::values::duration::short;
use crate::values::text::printable;
use crate::verdicts::Reason;
use crate::verdicts::causes::starvation::Wait;
use crate::verdicts::facts::{Facts, completed};
use history::Nanos;
use std::collections::BTreeMap;
use std::time::Duration;

/// A busy shard may always have some open transaction. It must also have had one while no client worked for this long.
const IDLE_TIME: Duration = Duration::from_secs(3);

/// Returns what has lasted for the whole limit since `calm`. A cause comes before its effects.
pub(super) fn delays(facts: &Facts<'_>, records: &[ShardRecord], calm: Nanos) -> Vec<Delay> {
    let found = [
        stuck_transaction(facts, records, calm),
        stuck_handover(facts, records, calm),
        stuck_shard(facts, records),
    ];
    found.into_iter().flatten().collect()
}

/// Returns the wait from `from` to `to`, if it took the whole limit.
fn long_wait(facts: &Facts<'_>, from: Nanos, to: Nanos) -> Option<Wait> {
    (time_between(from, to) >= facts.recovery_limit).then_some(Wait { from, to, has_ended: false })
}

fn stuck_transaction(facts: &Facts<'_>, records: &[ShardRecord], calm: Nanos) -> Option<Delay> {
    let mut latest = BTreeMap::new();
    for ShardRecord { time, what } in records {
        if let ShardEvent::Replica { node, replica } = what
            && let Some(since) = replica.busy_since
            && let Some(wait) = long_wait(facts, since.max(calm), *time)
        {
            latest.insert(replica.group, (node, replica, since, wait));
        }
    }
    latest.into_values().find_map(|(node, replica, since, wait)| {
        let idle = Some(longest_idle_time(facts, wait)).filter(|idle| *idle >= IDLE_TIME)?;
        let (group, limit) = (replica.group, short(facts.recovery_limit));
        let (since, end) = (since.as_seconds(), wait.to.as_seconds());
        let (prepared, undelivered) = (replica.prepared, replica.undelivered);
        Some(Delay {
            reason: Reason::StuckTransaction,
            message: format!(
                "a transaction in group {group} did not end within {limit} of the last heal"
            ),
            evidence: vec![
                format!(
                    "from {since:.1} s to {end:.1} s, the leader of group {group} reported open transactions in \
                     every answer, also while no client worked for {}",
                    short(idle)
                ),
                format!(
                    "at the end, {node} had {prepared} prepared, whose keys are locked, and {undelivered} decided but \
                     not delivered"
                ),
            ],
            waits: vec![wait],
        })
    })
}

/// Returns the longest time within `wait` in which no operation was open.
fn longest_idle_time(facts: &Facts<'_>, wait: Wait) -> Duration {
    let (mut longest, mut busy_until) = (Duration::ZERO, wait.from);
    for operation in facts.history.operations.iter().take_while(|one| one.invoked < wait.to) {
        longest = longest.max(time_between(busy_until, operation.invoked));
        busy_until = busy_until.max(completed(operation).unwrap_or(wait.to));
    }
    longest.max(time_between(busy_until, wait.to))
}

fn stuck_handover(facts: &Facts<'_>, records: &[ShardRecord], calm: Nanos) -> Option<Delay> {
    let groups = groups(records);
    records.iter().rev().find_map(|ShardRecord { time, what }| {
        let ShardEvent::Map { node, map } = what else { return None };
        let target = map.in_transit.as_ref()?;
        let handover = groups.get(&target.group)?.handover?;
        let wait = long_wait(facts, handover.start.max(calm), *time)?;
        let kind = if handover.is_split { "split" } else { "move" };
        let (source, limit) = (handover.source, short(facts.recovery_limit));
        let (start, end) = (handover.start.as_seconds(), time.as_seconds());
        Some(Delay {
            reason: Reason::StuckHandover,
            message: format!(
                "the {kind} of group {source} did not end within {limit} of the last heal"
            ),
            evidence: vec![format!(
                "the {kind} began at {start:.1} s, and at {end:.1} s {node} reported that {} were still in transit to \
                 {target}",
                printable(&target.keys())
            )],
            waits: vec![wait],
        })
    })
}

/// Finds what kept the shards from coming to rest after the final reads.
fn stuck_shard(facts: &Facts<'_>, records: &[ShardRecord]) -> Option<Delay> {
    records.iter().find_map(|ShardRecord { time, what }| {
        let ShardEvent::End { unfinished: Some(what), is_stuck: true } = what else { return None };
        let limit = short(facts.recovery_limit);
        Some(Delay {
            reason: Reason::StuckShard,
            message: format!("{what} within {limit} of the last heal"),
            evidence: vec![format!(
                "after the clients had stopped, all nodes answered every poll for {limit}, and that did not change"
            )],
            waits: vec![Wait::given_up(*time, facts.recovery_limit)],
        })
    })
}
