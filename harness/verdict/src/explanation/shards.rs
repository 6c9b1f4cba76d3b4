//! Describes the groups of a cluster with shards during a violation: their handovers and their new leaders.

use super::Origin;
use crate::{Check, Violation};
use history::Nanos;
use records::shards::{GroupHistory, ShardRecord, groups};
use records::values::shard_keys::stored_key;
use records::values::text::printable;

/// The maximum number of handovers, and of new leaders, to name. The latest ones are named.
const NAMED_LIMIT: usize = 3;

/// Replaces what the explanations say about leaders. That describes the group that keeps the map, which serves no keys.
pub(crate) fn add_shards(checks: &mut [Check], records: &[ShardRecord]) {
    let groups: Vec<GroupHistory> = groups(records).into_values().collect();
    for check in checks {
        for violation in &mut check.violations {
            replace_circumstances(violation, &groups);
        }
        replace_origin(check, &groups);
    }
}

/// Makes the explanation of a violation tell what the groups did meanwhile, in place of the roles of nodes.
fn replace_circumstances(violation: &mut Violation, groups: &[GroupHistory]) {
    let from = violation.operations.iter().map(|row| row.invoked).min();
    let to = violation.operations.iter().filter_map(|row| row.completed).max();
    let Some((from, to)) = from.zip(to) else { return };
    let Some(explanation) = &mut violation.explanation else { return };
    explanation.roles.clear();
    explanation.circumstances = sentences(groups, from, to);
}

/// Makes the [`Origin`] of a check name the groups that held its keys, and the node that the client asked.
fn replace_origin(check: &mut Check, groups: &[GroupHistory]) {
    let Some(first) = check.violations.first() else { return };
    let mut origin = Origin::of(check).without_leaders();
    let keys = origin.keys.iter().take(NAMED_LIMIT);
    let (holders, homes): (Vec<_>, Vec<_>) =
        keys.filter_map(|key| home(key, groups, answer_time(first)?)).unzip();
    origin.groups = holders;
    origin.shard = homes.join(" ");
    let culprit = first.explanation.as_ref().and_then(|explanation| explanation.culprit);
    let row = first.operations.iter().find(|row| Some(row.operation) == culprit);
    if let Some(asked) = row.and_then(|row| row.node) {
        origin.is_forwarded = true;
        origin.node = format!(
            "The client asked {asked}, which passes requests on to the group that holds the key."
        );
    }
    origin.store(check);
}

/// Returns the time of the wrong answer, or else that of the last one.
fn answer_time(violation: &Violation) -> Option<Nanos> {
    let culprit = violation.explanation.as_ref()?.culprit;
    let rows = violation.operations.iter();
    rows.max_by_key(|row| (Some(row.operation) == culprit, row.completed))?.completed
}

/// Returns the group that held a key at a time, and a sentence that also says from which group the key had come.
fn home(key: &str, groups: &[GroupHistory], time: Nanos) -> Option<(u64, String)> {
    let holder = holder_at(key, groups, time)?;
    let key = printable(key);
    let to = name_with_leader(holder, time);
    let Some(handover) = holder.handover else {
        return Some((holder.shard.group, format!("Key {key} was in {to}.")));
    };
    let end = handover.end.filter(|end| *end <= time);
    let source = groups.iter().find(|group| group.shard.group == handover.source)?;
    let from = name_with_leader(source, end.unwrap_or(time));
    let verb = handover.verb();
    let start = handover.start.as_seconds();
    let sentence = match end.map(|end| end.as_seconds()) {
        Some(end) => {
            format!("Key {key} was {verb} from {from} to {to} between {start:.2} s and {end:.2} s.")
        }
        None => format!("Key {key} was being {verb} from {from} to {to} since {start:.2} s."),
    };
    Some((holder.shard.group, sentence))
}

/// Returns the group that had most recently been given a key by `time`.
fn holder_at<'a>(key: &str, groups: &'a [GroupHistory], time: Nanos) -> Option<&'a GroupHistory> {
    let stored = String::from_utf8_lossy(&stored_key(key.as_bytes())).into_owned();
    // `None` for a group without a handover, which sorts before every time.
    let held_since = |group: &GroupHistory| group.handover.map(|handover| handover.start);
    let holders = groups
        .iter()
        .filter(|group| group.shard.contains(&stored) && held_since(group) <= Some(time));
    holders.max_by_key(|group| held_since(group))
}

/// Names a group, with its leader at `time` if that is known.
fn name_with_leader(group: &GroupHistory, time: Nanos) -> String {
    let leader = group.leaders.iter().rfind(|(seen, ..)| *seen <= time);
    let leader = leader.map(|(_, node, _)| format!(" (leader {node})"));
    format!("{}{}", group.shard, leader.unwrap_or_default())
}

/// Describes the handovers and the changes of leader between two times.
fn sentences(groups: &[GroupHistory], from: Nanos, to: Nanos) -> Vec<String> {
    let mut handovers = Vec::new();
    let mut leaders = Vec::new();
    for GroupHistory { shard, handover, leaders: terms } in groups {
        if let Some(handover) = handover
            && handover.start <= to
            && handover.end.is_none_or(|end| end >= from)
        {
            let verb = handover.verb();
            let source = handover.source;
            handovers.push((handover.start, format!("keys {verb} from group {source} to {shard}")));
        }

        for consecutive in terms.windows(2) {
            let (_, old, _) = &consecutive[0];
            let (time, new, _) = &consecutive[1];
            if old != new && (from..=to).contains(time) {
                leaders.push((*time, format!("{new} followed {old} in group {}", shard.group)));
            }
        }
    }

    let mut sentences = Vec::new();
    sentences.extend(latest_events("Handovers", handovers));
    sentences.extend(latest_events("New leaders", leaders));
    sentences
}

/// Returns a sentence that names the latest events and counts the others. `None` without events.
fn latest_events(opening: &str, mut events: Vec<(Nanos, String)>) -> Option<String> {
    if events.is_empty() {
        return None;
    }
    events.sort();
    let earlier = events.len().saturating_sub(NAMED_LIMIT);
    let mut named: Vec<String> = events.drain(earlier..).map(|(_, text)| text).collect();
    if earlier > 0 {
        named.push(format!("{earlier} earlier"));
    }
    Some(format!("{opening} meanwhile: {}.", named.join("; ")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use records::shards::samples::{split, timed};

    #[test]
    fn a_key_is_tied_to_the_handover_of_its_range() {
        let groups: Vec<GroupHistory> = groups(&timed(split())).into_values().collect();

        // In group 1, n2 follows n1 as the leader at 2 s. From 3 s to 6 s, the range with key 2 moves to group 2.
        let at = |key, seconds: u64| home(key, &groups, Nanos(seconds * 1_000_000_000)).unwrap().1;
        assert_eq!(at("1", 9), "Key 1 was in group 1 on n1 n2 n3 (leader n2).");
        assert_eq!(at("2", 1), "Key 2 was in group 1 on n1 n2 n3 (leader n1).");
        let way =
            "split off from group 1 on n1 n2 n3 (leader n2) to group 2 on n1 n2 n3 (leader n3)";
        assert_eq!(at("2", 4), format!("Key 2 was being {way} since 3.00 s."));
        assert_eq!(at("2", 9), format!("Key 2 was {way} between 3.00 s and 6.00 s."));
    }

    #[test]
    fn only_what_happened_during_the_operations_is_named() {
        let groups: Vec<GroupHistory> = groups(&timed(split())).into_values().collect();
        // Group 1 changes its leader at 2 s, and hands keys to group 2 from 3 s to 6 s.
        let during = |from: u64, to: u64| {
            sentences(&groups, Nanos(from * 1_000_000_000), Nanos(to * 1_000_000_000)).join(" ")
        };
        assert_eq!(during(0, 2), "New leaders meanwhile: n2 followed n1 in group 1.");
        assert_eq!(
            during(4, 5),
            "Handovers meanwhile: keys split off from group 1 to group 2 on n1 n2 n3."
        );
        // n1 claims to lead again at 7 s, but in its old term.
        assert_eq!(during(7, 9), "");
    }
}
