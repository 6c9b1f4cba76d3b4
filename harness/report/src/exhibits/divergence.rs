//! The exhibits of diverged replicas: the keys and digests by node, and the logs since the last agreement.

use super::quotes::{self, LogDigest};
use super::{Exhibit, Sources};
use crate::log_text::seconds;
use history::{Nanos, NodeId};
use records::values::text::label;
use records::{Observation, Observed};
use verdict::checks::replicas::{Replica, listed};
use verdict::explanation::{Scene, may_store};
use verdict::{Check, Reason};

const SHOWN_KEYS: usize = 5;
const SHOWN_LINES: usize = 8;
/// The maximum length of a key, a value or a digest, in characters.
const CELL_LIMIT: usize = 20;

/// Returns the exhibits of the first difference, and gives the check a headline without the keys.
pub(super) fn exhibits(check: &mut Check, sources: &Sources<'_>, scene: &Scene) -> Vec<Exhibit> {
    let nodes = check.failed_nodes();
    // The first node is the one that differs. But if only two were compared, either may be the wrong one.
    let suspects = if nodes.len() > 2 { &nodes[..1] } else { &nodes[..] };
    // The system's word for a position in its log.
    let position = check.details.position.as_deref().unwrap_or("position").to_owned();
    let mut exhibits = Vec::new();
    if check.reason() == Some(Reason::DifferentStates)
        && let [node, others @ ..] = &nodes[..]
        && let Some(states) = states(sources, suspects, scene, &position)
    {
        exhibits = states;
        let others = listed(others.iter().map(NodeId::to_string));
        check.set_headline(format!("the state of {node} differs from that of {others}"));
    }
    exhibits.push(rarest_lines(sources, suspects, scene, &position));
    exhibits
}

/// Quotes the rarest lines since the nodes last agreed. `position` is the system's word for an index of its log.
fn rarest_lines(
    sources: &Sources<'_>,
    suspects: &[NodeId],
    scene: &Scene,
    position: &str,
) -> Exhibit {
    let from = scene.agreement.map_or(scene.from, |(time, _)| time);
    let mut title = format!("The rarest lines from {} s to {} s", seconds(from), seconds(scene.to));
    if let Some((_, index)) = scene.agreement {
        title += &format!("; all nodes had agreed at {position} {index}");
    }
    let lines = LogDigest::read(sources.folder, &(from..=scene.to)).rarest(suspects, SHOWN_LINES);
    Exhibit::of_lines(title, lines)
}

/// Returns the table of what differs, and the messages about its keys.
///
/// The table compares the first state that the first suspect reported with those of its kind of node at the same index.
/// `position` is the system's word for that index. Returns `None` if the suspect reported no state.
fn states(
    sources: &Sources<'_>,
    suspects: &[NodeId],
    scene: &Scene,
    position: &str,
) -> Option<Vec<Exhibit>> {
    let suspect = *suspects.first()?;
    let mut kinds = sources.plan.iter().flat_map(|plan| &plan.kinds).map(|profile| &profile.kind);
    let kind = kinds.find(|kind| kind.nodes.contains(&suspect));
    let observations = Observation::of_kind(sources.observations, kind);

    let reported = observations.iter().filter_map(|observation| {
        let Observed::Replica { node, index, digests, differing } = &observation.what else {
            return None;
        };
        Some((*index, Replica { node: *node, digests, differing }))
    });
    let (index, suspect_state) = reported.clone().find(|(_, replica)| replica.node == suspect)?;
    let mut replicas =
        Vec::from_iter(reported.filter(|(at, _)| *at == index).map(|(_, replica)| replica));

    // The suspect's state comes first, and equal states are adjacent.
    replicas.sort_by_key(|replica| {
        (replica.digests != suspect_state.digests, replica.digests, replica.node)
    });
    replicas.dedup_by_key(|replica| replica.node);
    // Nodes that agree share a column.
    let groups = Vec::from_iter(replicas.chunk_by(|left, right| left.digests == right.digests));
    let keys = Vec::from_iter(suspect_state.differing.keys().take(SHOWN_KEYS).map(String::as_str));

    let mut table = vec![heading_row(&groups)];
    table.extend(keys.iter().map(|key| key_row(key, &groups, sources, scene.to)));
    table.extend(digest_rows(&suspect_state, &groups));

    let values = held_values(&keys, &groups);
    let more = if suspect_state.differing.len() > SHOWN_KEYS { "; more keys differ" } else { "" };
    let messages = quotes::about_keys(sources.folder, &keys, &values, suspects, scene.to);
    Some(vec![
        Exhibit::of_table(format!("What the nodes held at {position} {index}{more}"), table),
        Exhibit::of_lines("Recent messages about these keys".to_owned(), messages),
    ])
}

/// The replicas that share a column of the table, because their digests are equal. Never empty.
type EqualReplicas<'a> = &'a [Replica<'a>];

fn heading_row(groups: &[EqualReplicas<'_>]) -> Vec<String> {
    let mut row = vec!["part".to_owned()];
    for group in groups {
        row.push(listed(group.iter().map(|replica| replica.node.to_string())));
    }
    row
}

/// Returns the row that shows what each group held for `key` at the time `compared`.
fn key_row(
    key: &str,
    groups: &[EqualReplicas<'_>],
    sources: &Sources<'_>,
    compared: Nanos,
) -> Vec<String> {
    let mut row = vec![format!("key {}", label(key, CELL_LIMIT))];
    for group in groups {
        row.push(match group[0].differing.get(key) {
            Some(Some(value)) => value_cell(sources, key, value, compared),
            Some(None) => "missing".to_owned(),
            None => "unknown".to_owned(),
        });
    }
    row
}

/// Returns a row for each part of the state in which some group has another digest than the suspect.
fn digest_rows(suspect: &Replica<'_>, groups: &[EqualReplicas<'_>]) -> Vec<Vec<String>> {
    let mut rows = Vec::new();
    for (part, digest) in suspect.digests {
        let digests =
            groups.iter().map(|group| group[0].digests.get(part).map_or("unknown", String::as_str));
        if digests.clone().any(|other| other != digest) {
            let mut row = vec![format!("digest of {part}")];
            row.extend(digests.map(|digest| label(digest, CELL_LIMIT)));
            rows.push(row);
        }
    }
    rows
}

/// Returns every value that a group holds for any of the `keys`.
fn held_values<'a>(keys: &[&str], groups: &[EqualReplicas<'a>]) -> Vec<&'a String> {
    let mut values = Vec::new();
    for &key in keys {
        for group in groups {
            if let Some(Some(value)) = group[0].differing.get(key) {
                values.push(value);
            }
        }
    }
    values
}

/// Returns a value, with the time at which a client last sent it for this key.
fn value_cell(sources: &Sources<'_>, key: &str, value: &str, compared: Nanos) -> String {
    let write = sources
        .history
        .operations
        .iter()
        .rfind(|operation| operation.invoked <= compared && may_store(operation, key, value));
    let sent = write.map(|write| format!(" (sent at {} s)", seconds(write.invoked)));
    label(value, CELL_LIMIT) + &sent.unwrap_or_default()
}
