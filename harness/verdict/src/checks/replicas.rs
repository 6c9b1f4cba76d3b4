//! The check `replicas`: nodes that have applied the same entries must hold the same state.
//!
//! As long as the leader answers all requests, clients cannot notice that a follower has diverged. This check compares
//! the nodes directly and needs no history: two different digests at the same index are a violation. Nodes at different
//! indexes are not compared.
//!
//! The nodes are compared at the end of a run, and some systems also allow it while clients work. The check also
//! reports any Raft safety violation that the observer saw.
//!
//! Raft's rules are: a term has one leader; learners and removed nodes do not campaign; votes and
//! committed entries are on a majority of disks and never lost; a leader commits only up to an
//! entry of its own term; a node's indexes are in order, and it truncates only on a conflict.

use crate::causes::advice::READ_LOGS;
use crate::evidence::facts::Facts;
use crate::failures::Finding;
use crate::{Check, CheckName, Doubt, Reason, Subject, Verdict};
use history::NodeId;
use records::Observed;
use records::values::text::first_of;
use std::collections::{BTreeMap, BTreeSet};

/// The last state that a node reported.
pub struct Replica<'a> {
    pub node: NodeId,
    pub digests: &'a BTreeMap<String, String>,
    pub differing: &'a BTreeMap<String, Option<String>>,
}

/// Compares the states of the nodes. A node that cannot be compared with another is a doubt.
/// Returns `None` if no node was asked, because the system does not provide digests or the run ended
/// early.
#[must_use]
pub fn replicas(facts: &Facts<'_>) -> Option<Check> {
    let mut by_index: BTreeMap<u64, Vec<Replica<'_>>> = BTreeMap::new();
    // The nodes that cannot be compared with another, each with the reason.
    let mut uncompared = Vec::new();
    let mut equal_indexes = BTreeSet::new();

    for observation in facts.observations {
        match &observation.what {
            Observed::Replica { node, index, digests, differing } => {
                // A comparison in mid-run and a break may both have recorded the state.
                let replicas = by_index.entry(*index).or_default();
                if !replicas.iter().any(|other| other.node == *node && other.digests == digests) {
                    replicas.push(Replica { node: *node, digests, differing });
                }
            }
            Observed::Unsafe { text } => {
                let message = format!("{text} (seen at {:.1} s)", observation.time.as_seconds());
                let check = Check::of(CheckName::Replicas, Verdict::Invalid, message);
                return Some(check.figure("differences", vec![text.clone()]));
            }
            Observed::EqualReplicas { index, .. } => {
                equal_indexes.insert(index);
            }
            Observed::ReplicaUnknown { node, text } if !facts.crashed_nodes().contains(node) => {
                uncompared.push(format!("{node}: {text}"));
            }
            _ => {}
        }
    }

    if by_index.is_empty() && uncompared.is_empty() {
        return None;
    }
    Some(compare_replicas(facts, &by_index, uncompared, equal_indexes.len()))
}

/// Compares the replicas that reported the same index.
///
/// `uncompared` describes the nodes that reported no state. `earlier_agreements` counts the indexes at which the
/// nodes agreed during the run.
fn compare_replicas(
    facts: &Facts<'_>,
    by_index: &BTreeMap<u64, Vec<Replica<'_>>>,
    mut uncompared: Vec<String>,
    earlier_agreements: usize,
) -> Check {
    let position = facts.position();
    let (compared, alone): (Vec<_>, Vec<_>) =
        by_index.iter().partition(|(_, replicas)| replicas.len() > 1);
    for (index, replicas) in alone {
        uncompared.push(format!("{} was at {position} {index}", replicas[0].node));
    }

    let (nodes, differences): (Vec<Vec<NodeId>>, Vec<String>) =
        compared.iter().flat_map(|(index, replicas)| differences(facts, **index, replicas)).unzip();
    let mut check = Check::passed(CheckName::Replicas, "");
    if let Some(message) = first_of(&differences) {
        check.message = message;
        check.set_reason(Some(Reason::DifferentStates));
        check.set_findings([Finding::of_reason(Reason::DifferentStates).proved_first_by(&check)]);
    } else if let Some((index, replicas)) = compared.last() {
        check.message =
            format!("{} nodes hold the same state at {position} {index}", replicas.len());
        if earlier_agreements > 0 {
            check.message += &format!(", and {earlier_agreements} times before");
        }
    }

    if !uncompared.is_empty() {
        let what = match compared.is_empty() {
            true => format!("no two nodes could be compared at the same {position}"),
            false => "the states of some nodes were not compared".to_owned(),
        };
        let text = format!("{what}: {}", uncompared.join(", "));
        check.add_doubt(Doubt::untested(Subject::of_check(CheckName::Replicas), text, READ_LOGS));
    }
    check.details.position = Some(position.to_owned());
    check.at_nodes(nodes.first().map_or(&[], Vec::as_slice)).figure("differences", differences)
}

/// Compares each node with the largest group of nodes that agree, and describes those that differ. Each description
/// comes with the node that differs, followed by that group.
fn differences(
    facts: &Facts<'_>,
    index: u64,
    replicas: &[Replica<'_>],
) -> Vec<(Vec<NodeId>, String)> {
    let equal_to = |replica: &Replica<'_>| -> Vec<&Replica<'_>> {
        replicas.iter().filter(|other| other.digests == replica.digests).collect()
    };
    // On a tie, pick the first group. `max_by_key` returns the last maximum, so iterate in
    // reverse.
    let groups = replicas.iter().rev().map(equal_to);
    let Some(largest_group) = groups.max_by_key(Vec::len) else { return Vec::new() };
    let others = replicas.iter().filter(|replica| replica.digests != largest_group[0].digests);
    let nodes = |first| {
        Vec::from_iter([first].into_iter().chain(largest_group.iter().map(|replica| replica.node)))
    };
    others
        .map(|replica| (nodes(replica.node), difference(facts, index, replica, &largest_group)))
        .collect()
}

/// Returns a sentence such as "n3 has applied the same entries as n1 and n2 (up to index 9), but
/// holds other data: key k1 has the value 7 on n3, and is missing on n1".
fn difference(
    facts: &Facts<'_>,
    index: u64,
    outlier: &Replica<'_>,
    most: &[&Replica<'_>],
) -> String {
    let node = outlier.node;
    let other = most[0];
    let nodes = listed(most.iter().map(|replica| replica.node.to_string()));
    let parts =
        other.digests.iter().filter(|(part, digest)| outlier.digests.get(*part) != Some(digest));
    let parts = listed(parts.map(|(part, _)| part.clone()));
    let same = match facts.has_revisions {
        true => format!("is at revision {index} like {nodes}"),
        false => format!("has applied the same entries as {nodes} (up to index {index})"),
    };
    let text = format!("{node} {same}, but holds other {parts}");
    match differing_key(outlier, other) {
        Some(example) => format!("{text}: {example}"),
        None => text,
    }
}

/// Describes the first key for which two replicas reported different values.
fn differing_key(outlier: &Replica<'_>, other: &Replica<'_>) -> Option<String> {
    let describe = |value: &Option<String>| match value {
        Some(value) => format!("has the value {value}"),
        None => "is missing".to_owned(),
    };
    let (key, value) =
        outlier.differing.iter().find(|(key, value)| other.differing.get(*key) != Some(value))?;
    let on_outlier = describe(value);
    let on_other = other.differing.get(key).map_or_else(|| "is unknown".to_owned(), describe);
    Some(format!("key {key} {on_outlier} on {}, and {on_other} on {}", outlier.node, other.node))
}

/// Joins words as in "a, b and c".
pub fn listed(words: impl Iterator<Item = String>) -> String {
    let words: Vec<String> = words.collect();
    match words.split_last() {
        Some((last, [])) => last.clone(),
        Some((last, first)) => format!("{} and {last}", first.join(", ")),
        None => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use history::{Event, Header, History, Nanos, Order};
    use records::Observation;

    /// A node that holds only the key `k`.
    /// The node has applied the entries up to `index`, and `k` has `value`.
    fn replica(node: u16, index: u64, value: &str) -> Observed {
        Observed::Replica {
            node: NodeId(node),
            index,
            digests: BTreeMap::from([
                ("data".to_owned(), value.to_owned()),
                ("members".to_owned(), "3".to_owned()),
            ]),
            differing: BTreeMap::from([("k".to_owned(), Some(value.to_owned()))]),
        }
    }

    fn silent(node: u16) -> Observed {
        Observed::ReplicaUnknown { node: NodeId(node), text: "no answer in 3 s".to_owned() }
    }

    fn judged(observed: Vec<Observed>) -> Option<Check> {
        judged_with(observed, false)
    }

    fn judged_with(observed: Vec<Observed>, has_revisions: bool) -> Option<Check> {
        let history = History::from_events(Header::new("kv"), Vec::<Event>::new(), Order::Time);
        let observations: Vec<Observation> =
            observed.into_iter().map(|what| Observation { time: Nanos(0), what }).collect();
        replicas(&Facts {
            nodes: 3,
            own_clients: true,
            has_revisions,
            observations: &observations,
            ..Facts::of(&history.unwrap())
        })
    }

    #[test]
    fn equal_states_are_valid() {
        let check = judged(vec![replica(1, 9, "7"), replica(2, 9, "7")]).unwrap();
        assert_eq!(check.verdict(), Verdict::Valid);
        assert_eq!(check.message, "2 nodes hold the same state at index 9");
    }

    #[test]
    fn the_node_that_differs_from_most_is_named_with_a_key() {
        let nodes = vec![replica(1, 9, "7"), replica(2, 9, "8"), replica(3, 9, "8")];
        let check = judged(nodes).unwrap();
        assert_eq!(check.verdict(), Verdict::Invalid);
        assert_eq!(
            check.message,
            "n1 has applied the same entries as n2 and n3 (up to index 9), but holds other data: \
             key k has the value 7 on n1, and has the value 8 on n2"
        );

        // Two nodes have no majority, so the first one serves as the reference.
        let two = judged(vec![replica(1, 9, "7"), replica(2, 9, "8")]).unwrap();
        assert!(two.message.starts_with("n2 has applied the same entries as n1 "), "{two:?}");
    }

    #[test]
    fn a_revision_is_not_called_an_index_of_the_log() {
        let check = judged_with(vec![replica(1, 9, "7"), replica(2, 9, "8")], true).unwrap();
        assert!(check.message.starts_with("n2 is at revision 9 like n1, but holds"), "{check:?}");
    }

    #[test]
    fn different_states_at_different_indexes_prove_nothing() {
        let check = judged(vec![replica(1, 9, "7"), replica(2, 10, "8")]).unwrap();
        assert_eq!(check.verdict(), Verdict::Unknown);
        assert!(check.message.ends_with("n1 was at index 9, n2 was at index 10"), "{check:?}");
    }

    #[test]
    fn a_node_that_was_not_compared_is_a_doubt() {
        let nodes = vec![replica(1, 9, "7"), replica(2, 9, "7"), silent(3)];
        let check = judged(nodes).unwrap();
        assert_eq!(check.verdict(), Verdict::Unknown);
        assert!(check.doubts[0].text.ends_with("n3: no answer in 3 s"), "{check:?}");

        // Here n1 has no other node to be compared with.
        assert_eq!(
            judged(vec![replica(1, 9, "7"), silent(2)]).unwrap().verdict(),
            Verdict::Unknown
        );
    }

    #[test]
    fn without_digests_there_is_no_check() {
        assert!(judged(Vec::new()).is_none());
    }
}
