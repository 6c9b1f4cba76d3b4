//! The lines under a headline: which node gave the wrong answer, which group held its key, and after which fault.
//!
//! A history records the node that a client asked, and not the node that produced the answer. So a follower is named
//! together with its leader, and neither is said to have served the request.

use super::circumstances::{followed, leaders_between};
use super::divergence;
use super::effects::{effects, listed};
use super::own_exits;
use super::proof::answer;
use crate::verdicts::evidence::facts::{Facts, Injection};
use crate::verdicts::fact::FactKey;
use crate::verdicts::{
    Check, CheckName, Explanation, OperationRow, OutcomeKind, Reason, Verdict, Violation,
};
use faults::{NodeKind, Receipt};
use history::{Nanos, NodeId};
use records::Observation;
use records::values::text::{and_more, label};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The fact of a failed check that holds its [`Origin`].
pub(crate) const ORIGIN: FactKey<Origin> = FactKey::new("origin");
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
    /// An exit before the failure that was not injected.
    #[serde(skip_serializing_if = "String::is_empty")]
    exit: String,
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

/// How likely a fault is to have caused a failure. Greater is likelier, and an earlier field outweighs all later fields.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Likelihood {
    /// See [`Origin::moves_key`].
    moves_key: Option<bool>,
    explains_loss: bool,
    hits_suspect: bool,
    /// Whether the fault is a crash after the contradicted operation began.
    may_lose_write: bool,
    /// Whether the fault does more than slow things down.
    is_severe: bool,
    start: Nanos,
}

impl Origin {
    /// Returns the labelled lines for the failure that the headline names.
    pub(crate) fn lines(checks: &[Check]) -> Vec<(&'static str, String)> {
        Self::lines_beside(checks, false)
    }

    /// Returns the labelled lines under the headline. Beside a drawing, the nodes are left out unless the request may
    /// have been forwarded.
    pub(crate) fn lines_beside(checks: &[Check], has_drawing: bool) -> Vec<(&'static str, String)> {
        // Only the origin of the main failure names a fault, so prefer an origin that does.
        let failed = checks.iter().filter(|check| check.verdict == Verdict::Invalid);
        let origin =
            failed.map(Self::of).min_by_key(|origin| origin.fault.is_empty()).unwrap_or_default();
        let node = if has_drawing && !origin.is_forwarded { String::new() } else { origin.node };
        let lines = [
            ("Node", node),
            ("Kind", origin.kind),
            ("Shard", origin.shard),
            ("Fault", origin.fault),
            ("Exit", origin.exit),
        ];
        lines.into_iter().filter(|(_, text)| !text.is_empty()).collect()
    }

    /// Returns whether the drawing of the first violation shows the fault that took effect at `start`.
    pub(super) fn fault_filter(check: &Check) -> impl Fn(Nanos) -> bool + use<> {
        let starts = Self::of(check).starts;
        move |start| starts.as_ref().is_none_or(|starts| starts.contains(&start))
    }

    pub(in crate::verdicts) fn of_fault(fault: String) -> Self {
        Self { fault, ..Self::default() }
    }

    /// Forgets the nodes and their leaders, which are those of the map in a cluster with shards.
    pub(super) fn without_leaders(self) -> Self {
        Self { keys: self.keys, is_loss: self.is_loss, ..Self::default() }
    }

    pub(in crate::verdicts) fn of(check: &Check) -> Self {
        check.get(ORIGIN).unwrap_or_default()
    }

    pub(in crate::verdicts) fn store(self, check: &mut Check) {
        check.set(ORIGIN, self);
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
        let culprit = row_of(explanation.culprit);
        let contradicted = row_of(explanation.contradicted);
        if let Some(row) = contradicted.or(failed)
            && let Some(completed) = row.completed
        {
            origin.conflict = Some((row.outcome, row.invoked, completed));
        }
        if explanation.culprit.is_none() {
            let nodes = BTreeSet::from_iter(rows.iter().filter_map(|row| row.node));
            if !nodes.is_empty() {
                origin.node = format!("The answers came from {}.", listed(nodes));
            }
            return origin;
        }

        origin.node = origin.add_answers(culprit, contradicted, explanation, observations);
        origin
    }

    /// Records the nodes of the wrong answer and of the answer that it contradicts. Returns sentences that name them.
    fn add_answers(
        &mut self,
        culprit: Option<&OperationRow>,
        contradicted: Option<&OperationRow>,
        explanation: &Explanation,
        observations: &[Observation],
    ) -> String {
        let wrong = culprit.and_then(|row| self.add_node(row, explanation, observations));
        let wrong = wrong.as_deref().unwrap_or("a node that the client did not record");
        let mut text = format!("The wrong answer came from {wrong}.");
        if let Some(row) = contradicted
            && let Some(name) = self.add_node(row, explanation, observations)
        {
            if culprit.is_some_and(|culprit| culprit.node == row.node) {
                text += " It contradicts its own earlier answer.";
            } else {
                text += &format!(" It contradicts an answer from {name}.");
            }
        }
        text
    }

    /// Records the node of an operation and the leader that it followed. Returns a description of the node.
    fn add_node(
        &mut self,
        row: &OperationRow,
        explanation: &Explanation,
        observations: &[Observation],
    ) -> Option<String> {
        let node = row.node?;
        self.nodes.push(node);
        let Some((leader, is_deposed)) = followed(row, observations) else {
            return match explanation.roles.iter().find(|role| role.operation == row.operation) {
                Some(role) => Some(format!("{node} ({})", role.text)),
                None => Some(node.to_string()),
            };
        };
        self.nodes.push(leader);
        if explanation.culprit == Some(row.operation) {
            self.is_forwarded = true;
            self.deposed = is_deposed.then_some(leader);
        }
        let deposed = if is_deposed { "deposed " } else { "" };
        Some(format!(
            "{node}, a follower that may have passed the request to its {deposed}leader {leader}"
        ))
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

    /// Names the faults that are nearest to the failure of `check`, which showed at `to`.
    ///
    /// A fault that had ended before the proof began is named only if there is no other, and if it hit the very node at
    /// which the failure showed.
    pub(in crate::verdicts) fn name_faults(
        &mut self,
        check: &Check,
        to: Nanos,
        facts: &Facts<'_>,
        receipts: &[Receipt],
    ) {
        let rows = check.violations.first().map_or(&[][..], |first| &first.operations);
        let recent = Nanos(to.0.saturating_sub(AFTERMATH_NANOS));
        // The proof begins at `from`. A failure without operations looks back for a fixed time.
        let from = contradicted(check).or(rows.first()).map_or(recent, |row| row.invoked);
        if self.groups.is_empty() && self.nodes.is_empty() && !self.is_forwarded {
            self.nodes.extend(
                check.failed_nodes().into_iter().chain(rows.iter().filter_map(|row| row.node)),
            );
        }
        let all = effects(facts.injections, facts.observations);
        let earlier = Vec::from_iter(all.into_iter().filter_map(|fault| fault.seen_at(to)));
        let suspects = self.suspects(check);
        let faults_of_suspects =
            Vec::from_iter(earlier.iter().filter(|fault| hits(fault, &suspects)));

        let mut named = self.likeliest_faults(&earlier, check, from, to, facts, receipts);
        if check.is(CheckName::Recovery) {
            named = since_last_answer(&faults_of_suspects, &suspects, facts).unwrap_or(named);
        }
        if check.reason() == Some(Reason::DifferentStates)
            && let Some(start) = divergence::earliest_start(facts)
        {
            named = while_diverging(&faults_of_suspects, &named, start, to);
        }

        let describe = |fault: &&Injection| self.describe(fault, receipts, to, facts);
        let mut text = Vec::from_iter(named.iter().map(describe)).join(". Also: ");
        let aftermath = Nanos(from.0.saturating_sub(AFTERMATH_NANOS));
        if named.is_empty() {
            text = match faults_of_suspects.iter().rfind(|fault| fault.overlaps(aftermath, to)) {
                Some(last) => format!("None at that time. Shortly before: {}", describe(last)),
                None if facts.injections.iter().all(|fault| fault.began > to) => {
                    "None had been injected".to_owned()
                }
                None => "None was seen to have an effect at that time".to_owned(),
            };
        } else if check.is(CheckName::Replicas) && faults_of_suspects.len() > named.len() {
            let count = faults_of_suspects.len();
            text += &format!(". In all, {count} faults had hit {}", listed(&suspects));
        }
        self.fault = text + ".";
        self.starts = Some(named.iter().map(|fault| fault.start).collect());
        self.name_exit(check, aftermath, to, facts);
    }

    /// Names an exit between `from` and `to` that was not injected, unless the failure is itself a crash.
    fn name_exit(&mut self, check: &Check, from: Nanos, to: Nanos, facts: &Facts<'_>) {
        if check.is(CheckName::Crashes) {
            return;
        }
        let from = if is_lasting(check) { Nanos(0) } else { from };
        self.exit =
            own_exits::sentence(facts.observations, from..to, &self.nodes).unwrap_or_default();
    }

    /// Returns the few `faults` that most likely caused the failure of `check`. Its proof lasts from `from` to `to`.
    fn likeliest_faults<'a>(
        &self,
        faults: &'a [Injection],
        check: &Check,
        from: Nanos,
        to: Nanos,
        facts: &Facts<'_>,
        receipts: &[Receipt],
    ) -> Vec<&'a Injection> {
        let suspects = self.suspects(check);
        let mut named = Vec::from_iter(faults.iter().filter(|fault| {
            let may_hit_suspect = suspects.is_empty() || hits(fault, &suspects);
            fault.overlaps(from, to) || (is_lasting(check) && may_hit_suspect)
        }));
        self.rank(&mut named, check, &leaders_between(from, to, facts.observations), receipts);
        promote_partition(&mut named, from);
        let restart = self.last_restart(check, &named);
        let has_operations =
            check.violations.first().is_some_and(|first| !first.operations.is_empty());
        named.truncate(if has_operations { NAMED_LIMIT } else { 1 });
        if let Some(restart) = restart
            && !named.contains(&restart)
        {
            if self.is_loss {
                named.push(restart);
            } else {
                named.insert(0, restart);
            }
        }
        named
    }

    /// Sorts the likeliest cause to the front. Faults that touched no node of the proof and no leader stay only if there
    /// are no others, because a request may pass through any node.
    fn rank(
        &self,
        faults: &mut Vec<&Injection>,
        check: &Check,
        leaders: &[NodeId],
        receipts: &[Receipt],
    ) {
        let involved_nodes = [self.nodes.as_slice(), leaders].concat();
        let moves_key = |fault: &Injection| self.moves_key(receipt_of(fault, receipts)?);
        let is_near = |fault: &&Injection| {
            if let Some(has_moved_key) = moves_key(fault) {
                return has_moved_key;
            }
            let cuts_near_link = fault.cut.iter().any(|link| {
                involved_nodes.contains(&link.from) && involved_nodes.contains(&link.to)
            });
            self.nodes.is_empty() || hits(fault, &involved_nodes) || cuts_near_link
        };
        if faults.iter().any(is_near) {
            faults.retain(is_near);
        }
        let suspects = self.suspects(check);
        let conflict = contradicted(check);
        faults.sort_by_key(|fault| {
            let may_lose_write =
                fault.is_crash() && conflict.is_some_and(|row| row.invoked <= fault.start);
            std::cmp::Reverse(Likelihood {
                moves_key: moves_key(fault),
                explains_loss: self.is_loss && may_lose_write,
                hits_suspect: hits(fault, &suspects),
                may_lose_write,
                is_severe: !matches!(fault.fault.as_str(), "slow" | "disk-slow"),
                start: fault.start,
            })
        });
        self.promote_writer(faults, conflict.and_then(|row| row.node));
    }

    /// Returns the nodes that may be the wrong ones. If only two replicas were compared, either may be.
    fn suspects(&self, check: &Check) -> Vec<NodeId> {
        if check.is(CheckName::Replicas) && self.nodes.len() == 2 {
            return self.nodes.clone();
        }
        Vec::from_iter(self.failing_node(check.violations.first()))
    }

    /// Returns the last restart of a node with a wrong state, or the last crash before a write was missed. It is named
    /// whatever its rank.
    fn last_restart<'a>(&self, check: &Check, faults: &[&'a Injection]) -> Option<&'a Injection> {
        // Either node of two contradicting revisions may be the wrong one.
        let nodes =
            if check.is(CheckName::Revisions) { self.nodes.clone() } else { self.suspects(check) };
        let own = faults.iter().copied().filter(|fault| hits(fault, &nodes));
        match check.known_name()? {
            CheckName::Revisions | CheckName::Replicas | CheckName::Crashes => {
                own.filter(|fault| fault.ends_processes()).max_by_key(|fault| fault.start)
            }
            _ if self.is_loss => faults
                .iter()
                .copied()
                .filter(|fault| fault.is_crash())
                .max_by_key(|fault| fault.start),
            _ => None,
        }
    }

    /// Moves the first fault of the node that acknowledged a write forward. A write is lost early, by such a fault,
    /// unless a crash loses it later.
    fn promote_writer(&self, named: &mut [&Injection], writer: Option<NodeId>) {
        let early = (0..named.len())
            .filter(|at| writer.is_some_and(|node| named[*at].targets().contains(&node)));
        if let Some(at) = early.min_by_key(|at| named[*at].start).filter(|at| *at > 0) {
            let is_first = self.is_loss && (named[at].is_crash() || !named[0].is_crash());
            let new_place = usize::from(!is_first);
            named[new_place..=at].rotate_right(1);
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
    fn describe(
        &self,
        fault: &Injection,
        receipts: &[Receipt],
        to: Nanos,
        facts: &Facts<'_>,
    ) -> String {
        let Some(receipt) = receipt_of(fault, receipts) else { return fault.sentence(None, to) };
        let subject = match self.moves_key(receipt) {
            Some(true) => Some(format!("{} of the key's shard", fault.fault)),
            _ => fault.strike_sentence(receipt, to, facts.observations),
        };
        fault.sentence(subject, to) + &self.lost_files(receipt).unwrap_or_default()
    }

    /// Names the nodes that lost data in a power loss, and the files of one: if possible, where the failure showed.
    fn lost_files(&self, receipt: &Receipt) -> Option<String> {
        let files = faults::PowerLoss::lost_files(receipt);
        let own = self.nodes.iter().find_map(|node| files.get_key_value(node));
        let losers = Vec::from_iter(files.keys());
        let (node, files) = own.or(files.first_key_value())?;
        let named = listed(files.iter().take(NAMED_LIMIT).map(|file| label(file, 60)));
        let named = match files.len().saturating_sub(NAMED_LIMIT) {
            more if files.len() >= RECORDED_FILES => format!("{named}, and at least {more} more"),
            more => and_more(&named, more),
        };
        // With several nodes, the text reads "n1, n2 lost unsynced data, n1 in FILES".
        let example = if losers.len() > 1 { format!(", {node}") } else { String::new() };
        Some(format!("; {} lost unsynced data{example} in {named}", listed(losers)))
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
        let group = faults::filled_group(receipt)?;
        (!self.groups.is_empty()).then(|| self.groups.contains(&group))
    }
}

/// Moves a partition that was in effect at the time of a write before a fault that came much later. A lost write may show
/// only in the final reads, after many faults that have nothing to do with it.
fn promote_partition(named: &mut [&Injection], written: Nanos) {
    let replicated_by = Nanos(written.0 + REPLICATION_NANOS);
    let hinders_replication =
        |fault: &&Injection| !fault.cut.is_empty() && fault.overlaps(written, replicated_by);
    let Some(place) = named.iter().position(hinders_replication) else { return };
    let is_first_much_later = named[0].start.0 > written.0 + AFTERMATH_NANOS;
    if is_first_much_later {
        named[..=place].rotate_right(1);
    }
}

/// Returns the first faults after the last answer of a stuck node. Later ones may have found it stuck already.
fn since_last_answer<'a>(
    faults: &[&'a Injection],
    nodes: &[NodeId],
    facts: &Facts<'_>,
) -> Option<Vec<&'a Injection>> {
    let mut operations = facts.history.operations.iter();
    let served = operations.rfind(|operation| {
        operation.node == nodes.first().copied() && answer(operation).is_some()
    })?;
    let first = faults.iter().position(|fault| fault.start >= served.invoked)?;
    Some(faults[first..].iter().copied().take(NAMED_LIMIT).collect())
}

/// Returns the faults to name for replicas that began to differ between `from` and `to`: the first restarts of the
/// suspects in that time, because later ones may have found the damage done, and then the `latest_faults`.
///
/// A fault that had ended by `from` comes last. It stays, because it may have damaged what no digest covers.
fn while_diverging<'a>(
    faults_of_suspects: &[&'a Injection],
    latest_faults: &[&'a Injection],
    from: Nanos,
    to: Nanos,
) -> Vec<&'a Injection> {
    let restarts = faults_of_suspects.iter().copied().filter(|fault| fault.ends_processes());
    let mut named = Vec::from_iter(restarts.filter(|fault| fault.overlaps(from, to)));
    named.truncate(NAMED_LIMIT);
    for fault in latest_faults {
        if !named.contains(fault) {
            named.push(fault);
        }
    }
    named.sort_by_key(|fault| !fault.overlaps(from, to));
    named.truncate(NAMED_LIMIT + 1);
    named
}

/// Returns whether the cause may lie long before the failure: a replica keeps its damage, and a stuck system stays so.
fn is_lasting(check: &Check) -> bool {
    check.is(CheckName::Replicas) || check.is(CheckName::Recovery)
}

fn hits(fault: &Injection, nodes: &[NodeId]) -> bool {
    fault.targets().iter().any(|node| nodes.contains(node))
}

/// The slow syncs before a power loss have its id, but its receipt does not describe them.
fn receipt_of<'a>(fault: &Injection, receipts: &'a [Receipt]) -> Option<&'a Receipt> {
    receipts.iter().find(|receipt| receipt.id == fault.id && receipt.fault == fault.fault)
}

/// Returns the operation that the first wrong answer contradicts.
fn contradicted(check: &Check) -> Option<&OperationRow> {
    let first = check.violations.first()?;
    let index = first.explanation.as_ref()?.contradicted?;
    first.operations.iter().find(|row| row.operation == index)
}
