//! The lines under a headline: which node gave the wrong answer, which group held its key, and after which fault.
//!
//! A history records the node that a client asked, and not the node that produced the answer. So a follower is named
//! together with its leader, and neither is said to have served the request.

use super::circumstances::{followed, leaders_between};
use crate::verdicts::facts::{Facts, Injection};
use crate::verdicts::{Check, CheckName, OutcomeKind, Verdict, Violation};
use faults::{Fault, NodeKind, Receipt, registry};
use history::{Nanos, NodeId};
use records::Observation;
use records::values::text::{and_more, duration, label};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The fact of a failed check that holds its [`Origin`].
const FACT: &str = "origin";
/// How long after its heal a fault still counts, because nodes restart, elect and catch up.
const AFTERMATH_NANOS: u64 = 5_000_000_000;
/// How long a write may be on its way to the other nodes.
const REPLICATION_NANOS: u64 = 1_000_000_000;
/// The maximum number of faults to name, and of files that lost data.
const NAMED_LIMIT: usize = 2;
/// The receipt of a power loss lists at most this many files of a node.
const RECORDED_FILES: usize = 20;

/// Where and when the first failure of a check showed. A text is empty if it is unknown.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Origin {
    pub(super) node: String,
    /// Whether `node` says that another node may have produced the answer.
    pub(super) is_forwarded: bool,
    /// Whether the failure is a lost write, or may be one.
    pub(super) is_loss: bool,
    kind: String,
    pub(super) shard: String,
    fault: String,
    /// When the faults that `fault` names took effect.
    starts: Option<Vec<Nanos>>,
    /// The nodes of the failure, starting with the one at which it showed.
    nodes: Vec<NodeId>,
    /// The deposed leader that the node with the wrong answer followed.
    deposed: Option<NodeId>,
    /// The operation that the wrong answer conflicts with: its outcome, its invocation and its completion.
    conflict: Option<(OutcomeKind, Nanos, Nanos)>,
    /// The groups that held the keys.
    pub(super) groups: Vec<u64>,
    /// The keys of the wrong reads, if the system stores them under these names.
    pub(super) keys: Vec<String>,
}

impl Origin {
    /// Returns the labelled lines for the failure that the headline names.
    pub(crate) fn lines(checks: &[Check]) -> Vec<(&'static str, String)> {
        Self::lines_beside(checks, false)
    }

    /// Like [`Self::lines`]. Beside a drawing, the nodes are left out unless there is more to say about them.
    pub(crate) fn lines_beside(checks: &[Check], has_drawing: bool) -> Vec<(&'static str, String)> {
        // Only that failure is given a fault.
        let failed = checks.iter().filter(|check| check.verdict == Verdict::Invalid);
        let origin =
            failed.map(Self::of).min_by_key(|one| one.fault.is_empty()).unwrap_or_default();
        let node = if has_drawing && !origin.is_forwarded { String::new() } else { origin.node };
        let lines = [
            ("Node", node),
            ("Kind", origin.kind),
            ("Shard", origin.shard),
            ("Fault", origin.fault),
        ];
        lines.into_iter().filter(|(_, text)| !text.is_empty()).collect()
    }

    /// Returns whether the drawing of the first violation shows the fault that took effect at `start`.
    pub(crate) fn fault_filter(check: &Check) -> impl Fn(Nanos) -> bool + use<> {
        let starts = Self::of(check).starts;
        move |start| starts.as_ref().is_none_or(|starts| starts.contains(&start))
    }

    pub(in crate::verdicts) fn of_fault(fault: String) -> Self {
        Self { fault, ..Self::default() }
    }

    /// Forgets the nodes and their leaders, which are those of the map in a cluster with shards.
    pub(super) fn without_leaders(self) -> Self {
        Self { keys: self.keys, ..Self::default() }
    }

    pub(in crate::verdicts) fn of(check: &Check) -> Self {
        check.facts.get(FACT).and_then(|fact| Self::deserialize(fact).ok()).unwrap_or_default()
    }

    pub(in crate::verdicts) fn store(self, check: &mut Check) {
        check.facts.insert(FACT.to_owned(), serde_json::json!(self));
    }

    /// Names the nodes of the wrong answer and of the answer that it contradicts.
    pub(super) fn new(
        violation: &Violation,
        keys: Vec<String>,
        observations: &[Observation],
    ) -> Self {
        let mut origin = Self { keys, ..Self::default() };
        let Some(explanation) = &violation.explanation else { return origin };
        let rows = &violation.operations;
        let row_of = |index: Option<u64>| rows.iter().find(|row| Some(row.operation) == index);
        let failed = rows.iter().rfind(|row| {
            row.outcome == OutcomeKind::Fail && Some(row.operation) != explanation.culprit
        });
        let conflict = row_of(explanation.contradicted).or(failed);
        origin.conflict = conflict.and_then(|row| Some((row.outcome, row.invoked, row.completed?)));
        let mut name = |index: Option<u64>| {
            let row = row_of(index)?;
            let (node, leader) = (row.node?, followed(row, observations));
            origin.nodes.extend([node].into_iter().chain(leader.map(|(leader, _)| leader)));
            origin.is_forwarded |= leader.is_some() && index == explanation.culprit;
            if index == explanation.culprit {
                origin.deposed =
                    leader.and_then(|(leader, is_deposed)| is_deposed.then_some(leader));
            }
            let role = explanation.roles.iter().find(|role| role.operation == row.operation);
            Some(match (leader, role) {
                (Some((leader, is_deposed)), _) => {
                    let deposed = if is_deposed { "deposed " } else { "" };
                    format!(
                        "{node}, a follower that may have passed the request to its {deposed}leader {leader}"
                    )
                }
                (None, Some(role)) => format!("{node} ({})", role.text),
                (None, None) => node.to_string(),
            })
        };
        let unknown =
            || explanation.culprit.map(|_| "a node that the client did not record".to_owned());
        let Some(wrong) = name(explanation.culprit).or_else(unknown) else {
            let nodes = BTreeSet::from_iter(rows.iter().filter_map(|row| row.node));
            if !nodes.is_empty() {
                origin.node = format!("The answers came from {}.", listed(nodes));
            }
            return origin;
        };
        let node_of = |index: Option<u64>| row_of(index).and_then(|row| row.node);
        let is_same = node_of(explanation.culprit) == node_of(explanation.contradicted);
        let earlier = name(explanation.contradicted).map(|node| match is_same {
            true => " It contradicts its own earlier answer.".to_owned(),
            false => format!(" It contradicts an answer from {node}."),
        });
        origin.node = format!("The wrong answer came from {wrong}.{}", earlier.unwrap_or_default());
        origin
    }

    /// Adds to the headline that the wrong answer came through a follower of a deposed leader.
    pub(in crate::verdicts) fn name_deposed(&self, violation: &mut Violation) {
        if let Some((leader, explanation)) = self.deposed.zip(violation.explanation.as_mut()) {
            explanation.headline += &format!(
                ", while {} was last seen following the deposed leader {leader}",
                self.nodes[0]
            );
        }
    }

    /// Names the faults that touched both the nodes and the time of the failure of `check`, which showed at `to`.
    ///
    /// The nodes are those of the proof and their leaders. A fault that had ended before the proof began is named only
    /// if there is no other, and if it hit the very node at which the failure showed.
    pub(in crate::verdicts) fn name_faults(
        &mut self,
        check: &Check,
        to: Nanos,
        facts: &Facts<'_>,
        receipts: &[Receipt],
    ) {
        let first = check.violations.first();
        let rows = first.map_or(&[][..], |one| &one.operations);
        let contradicted = first.and_then(|one| one.explanation.as_ref()?.contradicted);
        let conflict = rows.iter().find(|row| Some(row.operation) == contradicted);
        let recent = Nanos(to.0.saturating_sub(AFTERMATH_NANOS));
        let from = conflict.or(rows.first()).map_or(recent, |row| row.invoked);
        if self.groups.is_empty() && self.nodes.is_empty() && !self.is_forwarded {
            self.nodes.extend(
                check.failed_nodes().into_iter().chain(rows.iter().filter_map(|row| row.node)),
            );
        }
        let leaders = leaders_between(from, to, facts.observations);
        let is_near = |node: &NodeId| self.nodes.contains(node) || leaders.contains(node);
        let failing = self.failing_node(first);
        // If only two replicas were compared, either may be the wrong one.
        let is_tie = check.is(CheckName::Replicas) && self.nodes.len() == 2;
        let suspected = if is_tie { self.nodes.clone() } else { Vec::from_iter(failing) };
        let hits = |one: &Injection| suspected.iter().any(|node| one.targets().contains(node));
        let receipt = |fault: &Injection| receipts.iter().find(|one| one.id == fault.id);
        let moves_key = |one: &Injection| receipt(one).and_then(|one| self.moves_key(one));
        let touches = |one: &&Injection| {
            moves_key(one).unwrap_or_else(|| {
                self.nodes.is_empty()
                    || one.targets().iter().any(is_near)
                    || one.cut.iter().any(|link| is_near(&link.from) && is_near(&link.to))
            })
        };
        let earlier = facts.injections.iter().filter(|one| one.began <= to && may_matter(one));
        let lasts_until = |one: &Injection, time: u64| one.end.is_none_or(|end| end.0 >= time);
        // A replica keeps its damage, and a system that is stuck stays so.
        let is_lasting = check.is(CheckName::Replicas) || check.is(CheckName::Recovery);
        let is_timely = |one: &&Injection| {
            lasts_until(one, from.0) || is_lasting && (failing.is_none() || hits(one))
        };
        let mut named = Vec::from_iter(earlier.clone().filter(is_timely).filter(touches));
        named.sort_by_key(|one| {
            let is_between = conflict.is_some_and(|row| row.invoked <= one.start);
            std::cmp::Reverse((moves_key(one), hits(one), one.is_crash() && is_between, one.start))
        });
        self.promote_writer(&mut named, conflict.and_then(|row| row.node));
        promote_partition(&mut named, from);
        let suspects = named.iter().filter(|one| hits(one)).count();
        let crash = if check.is(CheckName::Revisions) { self.last_crash(&named) } else { None };
        named.truncate(if rows.is_empty() { 1 } else { NAMED_LIMIT });
        if let Some(crash) = crash.filter(|crash| named.iter().all(|one| one.id != crash.id)) {
            named.insert(0, crash);
        }
        let describe = |one: &Injection| self.describe(one, receipt(one), to);
        let before = earlier
            .clone()
            .rfind(|one| hits(one) && lasts_until(one, from.0.saturating_sub(AFTERMATH_NANOS)));
        let fault = match before {
            _ if check.is(CheckName::Replicas) && suspects > 1 => {
                format!(
                    "{}. It was the last of {suspects} on {}",
                    describe(named[0]),
                    listed(&suspected)
                )
            }
            _ if !named.is_empty() => {
                Vec::from_iter(named.iter().map(|one| describe(one))).join(". Also: ")
            }
            Some(before) => format!("None at that time. Shortly before: {}", describe(before)),
            None if facts.injections.iter().all(|one| one.began > to) => {
                "None had been injected".to_owned()
            }
            None => "None touched these nodes at that time".to_owned(),
        };
        (self.fault, self.starts) =
            (fault + ".", Some(named.iter().map(|one| one.start).collect()));
    }

    /// Either node of two contradicting revisions may be the wrong one, and a restart is what changes its count.
    fn last_crash<'a>(&self, faults: &[&'a Injection]) -> Option<&'a Injection> {
        let crashes = faults.iter().copied().filter(|fault| {
            fault.is_crash() && fault.targets().iter().any(|node| self.nodes.contains(node))
        });
        crashes.max_by_key(|fault| fault.start)
    }

    /// Moves the first fault of the node that acknowledged a write forward. A write is lost early, by such a fault,
    /// unless a crash loses it later.
    fn promote_writer(&self, named: &mut [&Injection], writer: Option<NodeId>) {
        let early = (0..named.len())
            .filter(|at| writer.is_some_and(|node| named[*at].targets().contains(&node)));
        if let Some(at) = early.min_by_key(|at| named[*at].start).filter(|at| *at > 0) {
            let is_first = self.is_loss && (named[at].is_crash() || !named[0].is_crash());
            named[usize::from(!is_first)..=at].rotate_right(1);
        }
    }

    /// Returns the node at which the failure showed. With shards, only the node that the client asked is known.
    fn failing_node(&self, violation: Option<&Violation>) -> Option<NodeId> {
        self.nodes.first().copied().or_else(|| {
            let culprit = violation?.explanation.as_ref()?.culprit?;
            violation?.operations.iter().find(|row| row.operation == culprit)?.node
        })
    }

    /// Says what a fault did, and how long before the failure at `to`.
    fn describe(&self, fault: &Injection, receipt: Option<&Receipt>, to: Nanos) -> String {
        let text = match (
            receipt.and_then(strike_sentence),
            receipt.and_then(|one| self.moves_key(one)),
        ) {
            (Some(sentence), _) => sentence,
            (_, Some(true)) => format!("{} of the key's shard", fault.fault),
            _ if fault.fault == "pause" && !fault.cut.is_empty() => {
                fault.caption() + " and cut off"
            }
            _ => fault.caption(),
        };
        timed(&text, fault, to) + &receipt.and_then(|one| self.lost_files(one)).unwrap_or_default()
    }

    /// Names the files that lost data in a power loss, if possible those of the node at which the failure showed.
    fn lost_files(&self, receipt: &Receipt) -> Option<String> {
        let files =
            BTreeMap::<NodeId, Vec<String>>::deserialize(&receipt.evidence["files"]).ok()?;
        let own = self.nodes.iter().find_map(|node| files.get_key_value(node));
        let (node, files) = own.or(files.first_key_value())?;
        let named = listed(files.iter().take(NAMED_LIMIT).map(|file| label(file, 60)));
        let named = match files.len().saturating_sub(NAMED_LIMIT) {
            more if files.len() >= RECORDED_FILES => format!("{named}, and at least {more} more"),
            more => and_more(&named, more),
        };
        Some(format!("; {node} lost unsynced data in {named}"))
    }

    /// Says of which kinds the nodes of the failure are.
    pub(in crate::verdicts) fn name_kinds<'a>(
        &mut self,
        kinds: impl Iterator<Item = &'a NodeKind>,
    ) {
        let texts = kinds.filter_map(|kind| {
            let nodes = listed(kind.nodes.iter().filter(|node| self.nodes.contains(node)));
            (!nodes.is_empty()).then(|| format!("{} ({nodes})", kind.name))
        });
        self.kind = listed(texts);
    }

    /// Returns whether a handover filled a group that held a key. `None` for other faults, or if that is unknown.
    fn moves_key(&self, receipt: &Receipt) -> Option<bool> {
        let is_handover = matches!(receipt.fault.as_str(), "split" | "move");
        let group = receipt.evidence.get("group")?.as_u64()?;
        (is_handover && !self.groups.is_empty()).then(|| self.groups.contains(&group))
    }
}

/// Moves a partition that was in effect at the time of a write before a fault that came much later. A lost write may show
/// only in the final reads, after many faults that have nothing to do with it.
fn promote_partition(named: &mut [&Injection], written: Nanos) {
    let soon = Nanos(written.0 + REPLICATION_NANOS);
    let partition =
        named.iter().position(|fault| !fault.cut.is_empty() && fault.overlaps(written, soon));
    if let Some(place) = partition
        && named[0].start.0 > written.0 + AFTERMATH_NANOS
    {
        named[..=place].rotate_right(1);
    }
}

/// A fault that takes nodes down is without a proven effect also if they never come back.
fn may_matter(fault: &Injection) -> bool {
    fault.ineffective.is_none()
        || !fault.nodes.is_empty() && registry::by_name(&fault.fault).is_some_and(Fault::takes_down)
}

fn timed(text: &str, fault: &Injection, failed: Nanos) -> String {
    let ago = |time: Nanos| duration(failed.0.saturating_sub(time.0));
    let start = ago(fault.start);
    match fault.end.filter(|end| *end < failed) {
        Some(end) => format!("{text}, from {start} to {} before the failure", ago(end)),
        None => format!("{text}, starting {start} before the failure"),
    }
}

fn listed(items: impl IntoIterator<Item = impl ToString>) -> String {
    Vec::from_iter(items.into_iter().map(|item| item.to_string())).join(", ")
}

/// Describes a fault that struck at a moment.
pub(in crate::verdicts) fn strike_sentence(receipt: &Receipt) -> Option<String> {
    let strike = receipt.strike()?;
    let what = match receipt.fault.as_str() {
        "power-loss" => "lost power".to_owned(),
        "kill" if receipt.how["orderly"] == true => "was told to stop".to_owned(),
        "kill" => "was killed".to_owned(),
        "pause" => "was paused".to_owned(),
        "partition" => "was cut off".to_owned(),
        class => format!("got the fault {class}"),
    };
    let others = listed(receipt.nodes.iter().filter(|node| **node != strike.node));
    let with = if others.is_empty() { "" } else { ", together with " };
    Some(format!("{} {what} {}{with}{others}", strike.node, strike.describe()))
}
