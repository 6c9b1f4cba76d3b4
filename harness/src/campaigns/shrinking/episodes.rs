//! Reconstructs schedules from the faults that a run injected.
//!
//! An episode is a round, or else a group of faults that overlap. Most failures come from the episode of one of their
//! suspects. A state may also have gone wrong long before it showed, so the search then widens to the earlier faults.

use super::candidate::{delayed, healed, lead_in};
use faults::{Capability, Counting, Entry, NodeKind, Receipt, Target, Trigger, class_name};
use history::{Nanos, NodeId};
use plans::Plan;
use records::{Observation, Role};
use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::time::Duration;

/// How many of the last outages are tried together.
const OUTAGE_COUNTS: [usize; 2] = [4, 16];

/// Returns the initial schedules of the search, cheapest and most likely first: the episodes of the `suspects`, and
/// growing suffixes of the episodes. Finally, the first and last of these fault ranges are retried
/// on the exact nodes that the run hit. The `receipts` are in the order in which they were [`due`].
pub(super) fn schedules(
    plan: &Plan,
    receipts: &[Receipt],
    suspects: &[u64],
    observations: &[Observation],
) -> Vec<Vec<Entry>> {
    let has_rounds = plan.has_rounds();
    let position = |id: &u64| receipts.iter().position(|receipt| receipt.id == *id);
    let suspects = Vec::from_iter(suspects.iter().filter_map(position));
    let ranges = ranges(&starts(receipts, has_rounds), &suspects, receipts.len());
    let replay = |range: &Range<usize>| entries(plan, &receipts[range.clone()], observations);
    let mut schedules = Vec::from_iter(ranges.iter().map(replay));
    for range in ranges.first().into_iter().chain(ranges.last()) {
        let pinned = pinned_entries(plan, &receipts[range.clone()], observations);
        if !schedules.contains(&pinned) {
            schedules.push(pinned);
        }
    }
    schedules
}

/// Returns schedules with ever more of the last faults that stopped a node or cut it off. These make a node lag, restart
/// or take over, and the other faults between them would only make a round longer.
pub(super) fn outages(
    plan: &Plan,
    receipts: &[Receipt],
    observations: &[Observation],
) -> Vec<Vec<Entry>> {
    let is_outage = |receipt: &&Receipt| {
        let class = faults::registry::by_name(&receipt.fault);
        !receipt.cut.is_empty() || class.is_some_and(|fault| fault.class().takes_down)
    };
    let outages = Vec::from_iter(receipts.iter().filter(is_outage).cloned());
    let last =
        |count: usize| entries(plan, &outages[outages.len().saturating_sub(count)..], observations);
    OUTAGE_COUNTS.map(last).into()
}

/// Returns the position of the first fault of each episode.
fn starts(receipts: &[Receipt], has_rounds: bool) -> Vec<usize> {
    let mut starts = Vec::new();
    let mut busy_until = 0;
    for (position, receipt) in receipts.iter().enumerate() {
        // A round's planned times are relative to its start.
        let offset = match receipt.planned {
            Some(trigger) if has_rounds => trigger.earliest(),
            _ => Duration::ZERO,
        };
        let episode_start = due(receipt).0.saturating_sub(offset.as_nanos() as u64);
        if episode_start >= busy_until {
            starts.push(position);
        }
        busy_until = busy_until.max(receipt.healed.unwrap_or(receipt.injected).0);
    }
    starts
}

/// Returns when a fault was injected, or began to wait for its moment.
pub(super) fn due(receipt: &Receipt) -> Nanos {
    let waited = receipt.strike().map_or(0, |strike| strike.waited.as_nanos() as u64);
    Nanos(receipt.injected.0.saturating_sub(waited))
}

/// Returns the ranges of faults to try: the episode of each suspect, with the likeliest suspect alone in second place,
/// and the last 1, 2, 4, … episodes together. `starts` has the position of each
/// episode's first fault, `suspects` has positions too, and `faults` counts all faults.
fn ranges(starts: &[usize], suspects: &[usize], faults: usize) -> Vec<Range<usize>> {
    let mut ranges = Vec::new();
    for &suspect in suspects {
        let next = starts.partition_point(|start| *start <= suspect);
        ranges.push(starts[next - 1]..starts.get(next).copied().unwrap_or(faults));
        // The first suspect is the likeliest, so it is also tried without the rest of its episode.
        if ranges.len() == 1 {
            ranges.push(suspect..suspect + 1);
        }
    }
    for (count, &start) in (1_usize..).zip(starts.iter().rev()) {
        if count.is_power_of_two() || start == 0 {
            ranges.push(start..faults);
        }
    }
    let mut seen = HashSet::new();
    ranges.retain(|range| seen.insert(range.clone()));
    ranges
}

/// Returns schedule entries that replay these faults with their observed delays and roles.
fn entries(plan: &Plan, receipts: &[Receipt], observations: &[Observation]) -> Vec<Entry> {
    let entries =
        (0..receipts.len()).map(|position| replayed_entry(plan, receipts, position, observations));
    as_written(entries.collect(), plan)
}

/// Like [`entries`], but a fault that hit a single node targets that node instead of its role.
fn pinned_entries(plan: &Plan, receipts: &[Receipt], observations: &[Observation]) -> Vec<Entry> {
    let mut entries = entries(plan, receipts, observations);
    for (entry, receipt) in entries.iter_mut().zip(receipts) {
        let keeps_same_as = plan.draws_rounds() && entry.same_as.is_some();
        if let [node] = receipt.nodes[..]
            && !keeps_same_as
        {
            entry.target = Target::Node(node);
            entry.same_as = None;
        }
    }
    entries
}

/// Returns the entry of the plan that led to `receipt`. With rounds, it may be an equal entry of another round.
fn planned_entry<'a>(plan: &'a Plan, receipt: &Receipt) -> Option<&'a Entry> {
    let has_rounds = plan.has_rounds();
    let similar = plan.schedules().flat_map(|schedule| &schedule.entries).filter(|entry| {
        entry.fault == receipt.fault
            && Some(entry.trigger) == receipt.planned
            && entry.target == receipt.target
            && entry.shape == receipt.shape
            && entry.how == receipt.how
            && (has_rounds || entry.id == receipt.id)
    });
    let measured = between(receipt.injected, receipt.healed.unwrap_or(receipt.injected));
    similar.min_by_key(|entry| entry.duration.abs_diff(measured))
}

/// Returns the entry that replays the fault at `position`.
///
/// The entry targets the role that the nodes had. Where it must hit the nodes of an earlier fault again, it names that
/// fault in `same_as`.
fn replayed_entry(
    plan: &Plan,
    receipts: &[Receipt],
    position: usize,
    observations: &[Observation],
) -> Entry {
    let receipt = &receipts[position];
    let planned = planned_entry(plan, receipt);
    let earlier_faults = &receipts[..position];
    let target = replayed_target(plan, receipt, observations);

    // Drawn faults may have met on one node by chance.
    let is_nested =
        plan.draws_rounds() && earlier_faults.iter().any(|earlier| encloses(earlier, receipt));
    let reuses_nodes = is_nested
        || matches!(target, Target::Follower | Target::Followers)
        || receipt.aim().is_some()
        || planned.is_some_and(|entry| entry.same_as.is_some());
    let predecessors = || earlier_faults.iter().filter(|earlier| precedes(earlier, receipt));
    let same_nodes_as = if reuses_nodes {
        predecessors().rfind(|earlier| covers_nodes(earlier, receipt))
    } else {
        None
    };

    // In the replay, an earlier fault may have to wait longer for its moment than it did.
    let waits = predecessors().filter_map(longest_wait);
    let trigger = replayed_trigger(plan, receipts, receipt, waits.sum());

    Entry {
        id: receipt.id,
        fault: receipt.fault.clone(),
        trigger: delayed(trigger, |time| time + lead_in(plan.election)),
        duration: duration(plan, receipt, planned),
        target,
        same_as: same_nodes_as.map(|earlier| earlier.id),
        shape: receipt.shape,
        heal: receipt.heal,
        how: receipt.how.clone(),
        seed: 0,
    }
}

/// Returns the role that the nodes of `receipt` had when the fault hit them.
fn replayed_target(plan: &Plan, receipt: &Receipt, observations: &[Observation]) -> Target {
    match receipt.failover() {
        // The others took over from this node, so it led, even if no probe said so.
        Some(_) => Target::Leader,
        // The observed leader is that of the shard map, but a schedule means the leader of a busy shard.
        None if plan.shards.is_some() => receipt.target,
        // Without a probe, the run took the only node that accepted writes.
        None if receipt.target == Target::Leader && receipt.note.is_none() => Target::Leader,
        None => role(receipt.target, &receipt.nodes, leader_at(plan, observations, receipt)),
    }
}

/// Returns whether `earlier` was still in effect on the same nodes when `later` was injected.
fn encloses(earlier: &Receipt, later: &Receipt) -> bool {
    earlier.nodes == later.nodes && earlier.healed.is_none_or(|end| end > later.injected)
}

/// Returns whether `earlier` had hit by the time `later` was due. Unless `earlier` was aimed at a moment, it must have
/// hit at least a millisecond before.
fn precedes(earlier: &Receipt, later: &Receipt) -> bool {
    match earlier.aim() {
        Some(_) => earlier.injected <= due(later),
        None => !between(earlier.injected, due(later)).is_zero(),
    }
}

/// Returns whether `earlier` hit the same nodes as `later`, or a group of followers that includes them.
fn covers_nodes(earlier: &Receipt, later: &Receipt) -> bool {
    let includes_nodes = later.nodes.iter().all(|node| earlier.nodes.contains(node));
    earlier.nodes == later.nodes || (earlier.target == Target::Followers && includes_nodes)
}

/// Returns how long a fault that is aimed at a moment may take to hit and to heal. `None` for other faults.
fn longest_wait(receipt: &Receipt) -> Option<Duration> {
    let aim = receipt.aim()?;
    let class = faults::registry::by_name(&receipt.fault)?;
    Some(aim.within + class.class().heal_time)
}

/// Returns when to inject the fault of `receipt`, counted from the first of `receipts` and delayed by `waits`.
fn replayed_trigger(
    plan: &Plan,
    receipts: &[Receipt],
    receipt: &Receipt,
    waits: Duration,
) -> Trigger {
    let first = &receipts[0];
    let time = between(due(first), due(receipt)) + waits;
    match receipt.event_seen {
        // The fault was triggered by a change of leader that came after the first replayed fault.
        Some(seen) if seen > first.injected => {
            // The last fault before the change of leader counts as its cause.
            let cause = receipts.iter().rfind(|earlier| earlier.injected < seen).unwrap_or(receipt);
            let armed = (between(due(first), cause.injected) + waits).min(time);
            let after = between(seen, receipt.injected);
            Trigger::OnLeaderChange { armed, after, latest: time + plan.election }
        }
        _ => Trigger::At { time },
    }
}

/// Adds what a written schedule must state, and a run with drawn faults does by itself.
fn as_written(mut entries: Vec<Entry>, plan: &Plan) -> Vec<Entry> {
    if plan.tests_first_start {
        for loss in entries.iter_mut().filter(|entry| entry.fault == class_name::POWER_LOSS) {
            faults::PowerLoss::include_first_start(&mut loss.how);
        }
    }
    entries
}

/// Makes `entries` a schedule that a run accepts: the system claims to survive it, and each fault can hit its target.
pub(super) fn fit_claims(entries: &mut [Entry], plan: &Plan) {
    plan.system().own_classes().sync_scope(|| {
        // The leader is only polled for, so the node of a transfer may have seemed to lead already.
        for entry in entries.iter_mut().filter(|entry| entry.target == Target::Leader) {
            let class = faults::registry::by_name(&entry.fault);
            if class.is_some_and(|class| class.class().power == Capability::Transfer) {
                entry.target = Target::Follower;
            }
        }

        let recorded = entries.to_vec();
        space_out(entries, |near| is_claimed(near, plan));
        if !is_claimed(entries, plan) {
            entries.clone_from_slice(&recorded);
            name_followed_nodes(entries);
            space_out(entries, |near| is_claimed(near, plan));
        }
    });
}

/// Replaces each `same_as` that leads to a named node by that name.
///
/// Faults that name one node count once against the budget, but only while no `same_as` follows them. So a link can put
/// two earlier faults beyond the claims, and no delay of the later fault helps.
fn name_followed_nodes(entries: &mut [Entry]) {
    let mut named = HashMap::new();
    for entry in entries {
        if let Some(node) = entry.same_as.and_then(|id| named.get(&id)) {
            entry.target = Target::Node(*node);
            entry.same_as = None;
        }
        if let (Target::Node(node), None) = (entry.target, entry.same_as) {
            named.insert(entry.id, node);
        }
    }
}

/// Returns whether the system claims to survive these faults. Each kind of node has its own budget.
fn is_claimed(entries: &[Entry], plan: &Plan) -> bool {
    let kinds = Vec::from_iter(plan.kinds.iter().map(|profile| profile.kind.clone()));
    if kinds.is_empty() {
        return plan.fault_budget.check(entries, plan.nodes.into(), Counting::WithOutages).is_ok();
    }
    kinds.iter().all(|kind| {
        let mut own = entries.to_vec();
        own.retain(|entry| NodeKind::of(entry, &kinds).is_none_or(|hit| hit == kind));
        kind.budget.check(&own, kind.nodes.len(), Counting::WithOutages).is_ok()
    })
}

/// Delays faults until the schedule stays within the claims. A run goes on as soon as a heal is complete, but a
/// schedule must allow for the longest usual heal.
pub(super) fn space_out(entries: &mut [Entry], is_claimed: impl Fn(&[Entry]) -> bool) {
    const STEP: Duration = Duration::from_millis(200);
    let mut delay = Duration::ZERO;
    // The entries from `first` on follow each other without a pause, so each may affect how the next one counts.
    let mut first = 0;
    let mut busy_until = Duration::ZERO;
    for position in 0..entries.len() {
        let recorded = entries[position].trigger;
        loop {
            entries[position].trigger = delayed(recorded, |time| time + delay);
            if busy_until <= entries[position].trigger.earliest() {
                first = position;
            }
            // No delay helps a fault that is too much by itself.
            if first == position || is_claimed(&entries[first..=position]) {
                break;
            }
            delay += STEP;
        }
        busy_until = busy_until.max(healed(&entries[position]));
    }
}

/// Returns a fault's intended duration. The receipt's times are inexact: they include the heal, and a failure may have
/// cut the fault short.
fn duration(plan: &Plan, receipt: &Receipt, planned: Option<&Entry>) -> Duration {
    let measured = match (receipt.in_effect, receipt.healed) {
        (Some(from), Some(to)) => Some(between(from, to)),
        _ => None,
    };
    let is_recorded = planned.is_some_and(|entry| {
        plan.replayed.iter().any(|round| round.schedule.entries.contains(entry))
    });
    let planned = planned.map(|entry| entry.duration);
    // A drawn round may have been scaled, or `planned` may be a similar entry of another one.
    let duration =
        if !plan.has_rounds() || is_recorded { planned.or(measured) } else { measured.or(planned) };
    let duration = duration.unwrap_or(plan.election).max(Duration::from_millis(1));
    // A restart may take far longer than the failover that the fault waited for.
    match receipt.failover() {
        Some(failover) => duration.min(failover * 2 + plan.attempt),
        None => duration,
    }
}

/// Returns the role of the nodes that a fault really hit, or the node itself if no leader was observed.
fn role(target: Target, hit: &[NodeId], leader: Option<NodeId>) -> Target {
    let hits_leader = leader.map(|leader| hit.contains(&leader));
    match (target, hits_leader, hit) {
        (Target::One | Target::Follower | Target::Node(_), Some(true), _) => Target::Leader,
        (Target::One | Target::Node(_), Some(false), _) => Target::Follower,
        (Target::Minority | Target::Followers, Some(true), _) => Target::LeaderMinority,
        (Target::Minority, Some(false), _) => Target::Followers,
        (Target::All, ..) => target,
        (_, None, [node]) => Target::Node(*node),
        (Target::Followers, None, _) => Target::Minority,
        _ => target,
    }
}

/// Returns the node that led when a fault began, among the kind of node that it hit.
fn leader_at(plan: &Plan, observations: &[Observation], receipt: &Receipt) -> Option<NodeId> {
    let mut kinds = plan.kinds.iter().map(|planned| &planned.kind.nodes);
    let nodes_of_kind = kinds.find(|nodes| receipt.nodes.iter().any(|node| nodes.contains(node)));
    // The highest term wins, and within a term the latest observation.
    let mut newest = None;
    for observation in observations {
        let Some((node, Role::Leader, term)) = observation.status() else { continue };
        let is_of_kind = nodes_of_kind.is_none_or(|nodes| nodes.contains(&node));
        if is_of_kind && observation.time <= receipt.injected {
            newest = newest.max(Some((term, observation.time, node)));
        }
    }
    newest.map(|(_term, _time, node)| node)
}

/// Returns the time between two moments in whole milliseconds, the resolution of schedules.
fn between(from: Nanos, to: Nanos) -> Duration {
    Duration::from_millis(to.0.saturating_sub(from.0) / 1_000_000)
}

#[cfg(test)]
mod tests {
    use super::{NodeId, Target, role};

    #[test]
    fn a_node_is_called_a_follower_only_if_another_one_led() {
        let [n1, n2] = [1, 2].map(NodeId);
        // The arguments are the planned target, the nodes that were hit, and the observed leader.
        // If no leader was observed, any of the nodes may have led.
        assert_eq!(role(Target::Followers, &[n1], None), Target::Node(n1));
        assert_eq!(role(Target::Followers, &[n1, n2], None), Target::Minority);

        assert_eq!(role(Target::Follower, &[n1], Some(n1)), Target::Leader);
        assert_eq!(role(Target::Follower, &[n1], Some(n2)), Target::Follower);
    }

    #[test]
    fn the_episodes_of_suspects_are_tried_first_then_the_last_and_all_faults_last() {
        // Five faults form episodes that begin at 0, 2 and 3. In the second line, faults 1 and 2 are suspects.
        assert_eq!(super::ranges(&[0, 2, 3], &[], 5), [3..5, 2..5, 0..5]);
        // The first suspect is also tried alone, right after its episode.
        assert_eq!(super::ranges(&[0, 2, 3], &[1, 2], 5), [0..2, 1..2, 2..3, 3..5, 2..5, 0..5]);
        assert!(super::ranges(&[], &[], 0).is_empty());
    }
}
