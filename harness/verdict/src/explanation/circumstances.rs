//! Describes the cluster during a violation: the roles of the nodes that answered, and the faults.
//!
//! Roles are polled, so a change between two polls is reported as a change and not as either role. No role is
//! stated for a node that had not answered a poll since it started, or that had stopped answering them.

use super::effects;
use crate::document::{Check, NodeRole, OperationRow, Overlap, Violation};
use crate::evidence::facts::{Facts, Injection};
use history::{Nanos, NodeId};
use records::{Observation, Observed, Role};
use std::collections::BTreeMap;

/// How many operations to annotate with a role, counted from the end of the counterexample.
const ROLES_LIMIT: usize = 60;
/// The maximum number of faults to name.
pub(crate) const FAULTS_LIMIT: usize = 6;
/// The maximum number of new leaders to name.
const LEADERS_LIMIT: usize = 4;
/// A poll that comes this long after an answer is too late to show the node's role at the time of the answer.
const NEXT_POLL_NANOS: u64 = 300_000_000;

/// Returns the role of the node of each operation, and sentences about faults and deposed leaders.
pub(super) fn describe(
    violation: &Violation,
    injections: &[Injection],
    observations: &[Observation],
) -> (Vec<NodeRole>, Vec<String>) {
    // Only a history without observations has its faults named here. Those of a run are named by its `Origin`.
    let mut sentences: Vec<String> = Vec::new();
    if observations.is_empty() {
        sentences.extend(faults(violation, injections));
    }

    let mut roles = Vec::new();
    let skipped = violation.operations.len().saturating_sub(ROLES_LIMIT);
    for row in &violation.operations[skipped..] {
        let Some((text, deposed)) = role(row, observations) else { continue };
        roles.push(NodeRole { operation: row.operation, text, is_deposed: deposed.is_some() });
        if let Some(sentence) = deposed
            && !sentences.contains(&sentence)
        {
            sentences.push(sentence);
        }
    }

    let names_deposed_leader = roles.iter().any(|role| role.is_deposed);
    sentences.extend(election(violation, observations, names_deposed_leader));
    (roles, sentences)
}

/// Returns a sentence that lists the changes of leader between the first invocation and the last answer.
///
/// Returns `None` if there was no change, or only one and another sentence tells it (`is_one_change_told`).
fn election(
    violation: &Violation,
    observations: &[Observation],
    is_one_change_told: bool,
) -> Option<String> {
    let start = violation.operations.first()?.invoked;
    let end = violation.operations.iter().filter_map(|row| row.completed).max()?;
    let leaders = successive_leaders(start, end, observations)?;
    let (first_leader, successors) = leaders.split_first()?;
    if successors.is_empty() || (successors.len() == 1 && is_one_change_told) {
        return None;
    }
    let later: Vec<String> = successors.iter().map(NodeId::to_string).collect();
    let skipped = later.len().saturating_sub(LEADERS_LIMIT);
    let others = if skipped > 0 { "others, then to " } else { "" };
    let later = later[skipped..].join(", then to ");
    Some(format!("Meanwhile the leader changed from {first_leader} to {others}{later}."))
}

/// Returns the leader at `start`, and then each node that took over until `end`. `None` if the first is unknown.
fn successive_leaders(
    start: Nanos,
    end: Nanos,
    observations: &[Observation],
) -> Option<Vec<NodeId>> {
    let mut leaders = vec![leader_at(start, observations)?];
    let later = newest_leaders(observations).filter(|(time, _)| (start..=end).contains(time));
    leaders.extend(later.map(|(_, leader)| leader));
    leaders.dedup_by_key(|(term, _)| *term);
    leaders.dedup_by_key(|(_, node)| *node);
    Some(leaders.into_iter().map(|(_, node)| node).collect())
}

/// Returns the newest leader that had been seen by `time`, with its term.
pub(super) fn leader_at(time: Nanos, observations: &[Observation]) -> Option<(u64, NodeId)> {
    let earlier = &observations[..observations.partition_point(|seen| seen.time <= time)];
    newest_leaders(earlier).last().map(|(_, leader)| leader)
}

/// Returns the time, the term and the node of each poll that shows the newest leader.
///
/// A leader is outdated only if another was seen in a later term after its own claim began. So a new claim counts
/// whatever its term, because terms go back if nodes lose their files.
fn newest_leaders(observations: &[Observation]) -> impl Iterator<Item = (Nanos, (u64, NodeId))> {
    let mut last_polls = BTreeMap::new();
    let mut newest_term = 0;
    observations.iter().filter_map(move |observation| {
        if let Observed::Exit { node, .. } = observation.what {
            last_polls.remove(&node);
        }
        let (node, role, term) = observation.status()?;
        let is_new_claim = last_polls.insert(node, (role, term)) != Some((role, term));
        if role != Role::Leader || (!is_new_claim && term < newest_term) {
            return None;
        }
        newest_term = term;
        Some((observation.time, (term, node)))
    })
}

/// Returns the leader at `from`, and every node that was seen to lead until `to`.
pub(super) fn leaders_between(from: Nanos, to: Nanos, observations: &[Observation]) -> Vec<NodeId> {
    let polls = observations.iter().filter(|observation| (from..=to).contains(&observation.time));
    let later = polls.filter_map(Observation::status).filter(|(_, role, _)| *role == Role::Leader);
    let first = leader_at(from, observations).map(|(_, node)| node);
    first.into_iter().chain(later.map(|(node, ..)| node)).collect()
}

/// Returns the leader that the node of an operation followed, and whether that leader was deposed by the time of the
/// answer. `None` unless the last polls before the invocation and before the answer agree.
pub(super) fn followed(row: &OperationRow, observations: &[Observation]) -> Option<(NodeId, bool)> {
    let asked = row.node?;
    let answered = row.completed?;
    // Returns the leader and the term that the node last reported, if its role at `time` is known to be follower.
    let known_at = |time| {
        role_at(asked, time, observations)?;
        let end = observations.partition_point(|observation| observation.time <= time);
        let poll = observations[..end].iter().rfind(|poll| status_of(asked, poll).is_some())?;
        let Observed::Status { leader, .. } = poll.what else { return None };
        let (role, term) = status_of(asked, poll)?;
        if role == Role::Follower { Some((leader?, term)) } else { None }
    };
    let (leader, term) = known_at(row.invoked)?;
    if known_at(answered) != Some((leader, term)) {
        return None;
    }
    let newest = leader_at(answered, observations);
    Some((leader, newest.is_some_and(|(newer, other)| newer > term && other != leader)))
}

/// Returns the role of a node when it answered. If the node was a deposed leader at the invocation but not at the
/// answer, returns both roles.
fn role(row: &OperationRow, observations: &[Observation]) -> Option<(String, Option<String>)> {
    let answered = role_at(row.node?, row.completed.unwrap_or(row.invoked), observations);
    match (role_at(row.node?, row.invoked, observations), answered) {
        (Some((asked, Some(sentence))), Some((later, None))) => {
            Some((format!("{asked}, then {later}"), Some(sentence)))
        }
        (_, answered) => answered,
    }
}

/// Returns the role of a node at a time. For a deposed leader, also returns a sentence that names its successor.
///
/// If the polls before and after `time` differ, the text names both roles. Returns `None` if the role is unknown.
pub(super) fn role_at(
    node: NodeId,
    time: Nanos,
    observations: &[Observation],
) -> Option<(String, Option<String>)> {
    let (before, after) =
        observations.split_at(observations.partition_point(|observation| observation.time <= time));

    // Polls count only within one life of the node's process.
    let mut earlier = before.iter().rev().take_while(|observation| !is_exit_of(node, observation));
    let last_status = earlier.clone().find_map(|observation| status_of(node, observation))?;
    let (role, term) = last_status;
    if role == Role::Running {
        return None;
    }

    if role == Role::Leader
        && let Some((other_term, leader)) = leader_at(time, observations)
        && other_term > term
    {
        let sentence = format!(
            "{node} had last reported that it led term {term}, but {leader} already led term {other_term}."
        );
        return Some((format!("deposed {}", status_text(last_status)), Some(sentence)));
    }

    let next_status = status_soon_after(node, time, after);
    // A node that has fallen silent keeps its role only if the next poll confirms it.
    let silence = Observed::Silent { node };
    let last_poll = earlier.find(|observation| {
        status_of(node, observation).is_some() || observation.what == silence
    })?;
    if last_poll.what == silence && next_status != Some(last_status) {
        return None;
    }

    let text = match next_status {
        Some(next_status) if next_status != last_status => {
            format!("{}, then {}", status_text(last_status), status_text(next_status))
        }
        _ => status_text(last_status),
    };
    Some((text, None))
}

/// Returns the role and the term in the node's first poll among the `later` observations, unless that poll came too
/// long after `time` or from a new process.
fn status_soon_after(node: NodeId, time: Nanos, later: &[Observation]) -> Option<(Role, u64)> {
    later
        .iter()
        .take_while(|observation| observation.time.0.saturating_sub(time.0) < NEXT_POLL_NANOS)
        .take_while(|observation| !is_exit_of(node, observation))
        .find_map(|observation| status_of(node, observation))
}

/// Returns the role and the term of a node, if the observation is a poll of that node.
fn status_of(node: NodeId, observation: &Observation) -> Option<(Role, u64)> {
    let (polled, role, term) = observation.status()?;
    (polled == node).then_some((role, term))
}

fn status_text((role, term): (Role, u64)) -> String {
    if term == 0 { role.to_string() } else { format!("{role}, term {term}") }
}

fn is_exit_of(node: NodeId, observation: &Observation) -> bool {
    matches!(observation.what, Observed::Exit { node: ended, .. } if ended == node)
}

/// Names the faults during a violation, which the drawing of a history without a clock cannot show.
fn faults(violation: &Violation, injections: &[Injection]) -> Option<String> {
    let count = violation.faults.len();
    if count == 0 {
        return None;
    }
    let mut named = captions(violation, injections);
    named.dedup();
    if count > FAULTS_LIMIT {
        named.push(format!("{} earlier", count - FAULTS_LIMIT));
    }
    Some(format!("Faults during these operations: {}.", named.join("; ")))
}

/// Names the faults at the moment of the next violation of `check`, or else the last one before it. Returns `None` for
/// the first violation, because its `Origin` names the faults.
pub(crate) fn fault_sentence(check: &Check, time: Nanos, facts: &Facts<'_>) -> Option<String> {
    if check.violations.is_empty() {
        return None;
    }
    let all = effects(facts.injections, facts.observations);
    let earlier = Vec::from_iter(all.into_iter().filter_map(|fault| fault.seen_at(time)));
    let active = earlier.iter().filter(|fault| fault.overlaps(time, time)).take(FAULTS_LIMIT);
    let active =
        Vec::from_iter(active.map(|fault| fault.sentence(None, "the failure", time))).join("; ");
    Some(match earlier.iter().max_by_key(|fault| fault.end) {
        _ if !active.is_empty() => format!("Faults at that time: {active}."),
        Some(last) => format!(
            "No fault was active. The last one: {}.",
            last.sentence(None, "the failure", time)
        ),
        None => "No fault had taken effect yet.".to_owned(),
    })
}

/// Returns a sentence about the role of a node at one moment.
pub(crate) fn role_sentence(
    node: NodeId,
    time: Nanos,
    observations: &[Observation],
) -> Option<String> {
    let (role, deposed) = role_at(node, time, observations)?;
    Some(deposed.unwrap_or_else(|| format!("The role of {node}: {role}.")))
}

/// Describes the last faults of a violation.
fn captions(violation: &Violation, injections: &[Injection]) -> Vec<String> {
    let caption = |overlap: &Overlap| {
        let is_same =
            |fault: &&Injection| fault.start == overlap.start && Overlap::from(*fault) == *overlap;
        match injections.iter().find(is_same) {
            Some(fault) => fault.summary(),
            None => format!("{} {}", overlap.fault, overlap.detail),
        }
    };
    let earlier = violation.faults.len().saturating_sub(FAULTS_LIMIT);
    violation.faults[earlier..].iter().map(caption).collect()
}
