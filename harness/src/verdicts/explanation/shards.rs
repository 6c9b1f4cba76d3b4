//! Describes the groups of a cluster with shards during a violation: their handovers and their new leaders.

use crate::records::shards::{GroupHistory, ShardRecord, groups};
use crate::values::text::printable;
use crate::verdicts::Check;
use history::Nanos;

/// The maximum number of handovers, and of new leaders, to name. The latest ones are named.
const NAMED_LIMIT: usize = 3;

/// Replaces what the explanations say about leaders. That describes the group that keeps the map, which serves no keys.
pub(in crate::verdicts) fn add_shards(checks: &mut [Check], records: &[ShardRecord]) {
    let groups: Vec<GroupHistory> = groups(records).into_values().collect();
    for violation in checks.iter_mut().flat_map(|check| &mut check.violations) {
        let from = violation.operations.iter().map(|row| row.invoked).min();
        let to = violation.operations.iter().filter_map(|row| row.completed).max();
        let (Some(explanation), Some((from, to))) = (&mut violation.explanation, from.zip(to))
        else {
            continue;
        };
        explanation.roles.clear();
        // The first sentence names the faults.
        explanation.circumstances.truncate(1);
        explanation.circumstances.extend(sentences(&groups, from, to));
    }
}

fn sentences(groups: &[GroupHistory], from: Nanos, to: Nanos) -> Vec<String> {
    let (mut handovers, mut leaders) = (Vec::new(), Vec::new());
    for GroupHistory { shard, handover, leaders: terms } in groups {
        let overlaps =
            handover.filter(|one| one.start <= to && one.end.is_none_or(|end| end >= from));
        handovers.extend(overlaps.map(|one| {
            let (keys, verb, source) = (printable(&shard.keys()), one.verb(), one.source);
            (one.start, format!("{keys} {verb} from group {source} to {shard}"))
        }));
        for ((_, old, _), (time, new, _)) in terms.iter().zip(terms.iter().skip(1)) {
            if old != new && (from..=to).contains(time) {
                leaders.push((*time, format!("{new} followed {old} in group {}", shard.group)));
            }
        }
    }
    let sentence = |(opening, mut events): (&str, Vec<(Nanos, String)>)| {
        events.sort();
        let earlier = events.len().saturating_sub(NAMED_LIMIT);
        let mut named: Vec<String> = events.drain(earlier..).map(|(_, text)| text).collect();
        named.extend((earlier > 0).then(|| format!("{earlier} earlier")));
        (!named.is_empty()).then(|| format!("{opening} meanwhile: {}.", named.join("; ")))
    };
    [("Handovers", handovers), ("New leaders", leaders)].into_iter().filter_map(sentence).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::shards::tests::{split, timed};

    #[test]
    fn only_what_happened_during_the_operations_is_named() {
        let groups: Vec<GroupHistory> = groups(&timed(split())).into_values().collect();
        let during = |from: u64, to: u64| {
            sentences(&groups, Nanos(from * 1_000_000_000), Nanos(to * 1_000_000_000)).join(" ")
        };
        assert_eq!(during(0, 2), "New leaders meanwhile: n2 followed n1 in group 1.");
        assert_eq!(
            during(4, 5),
            "Handovers meanwhile: keys m.. split off from group 1 to group 2 on n1 n2 n3."
        );
        assert_eq!(during(7, 9), "");
    }
}
