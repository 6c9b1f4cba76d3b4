//! Says which faults, restarts and losses of data came before a failure.
//!
//! The faults are chosen by their times and targets alone. Whether the failure needs them is for `shrink` to measure.

use super::circumstances::leader_at;
use super::effects::{effects, listed};
use crate::verdicts::evidence::facts::{Facts, Injection};
use faults::{Fault, OwnClass, Receipt, registry};
use history::{Nanos, NodeId};
use records::values::text::{and_more, duration, label};
use records::{Observation, Observed};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// How many of the last faults before the failure are named.
const LAST_FAULTS: usize = 3;
/// How many of the first faults, and of the first restarts, are named since things were last seen to be right.
const FIRST_FAULTS: usize = 2;
/// How many files of a node are named.
const NAMED_FILES: usize = 2;
/// The receipt of a power loss lists at most this many files of a node.
const RECORDED_FILES: usize = 20;

/// What happened to the nodes before a failure. A text is empty if there is nothing to say.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Prelude {
    /// A line for each named fault, in the order of their starts, and one for each loss of files in it.
    pub(super) fault: String,
    /// When these faults took effect.
    pub(super) starts: Option<Vec<Nanos>>,
    /// The number and the classes of the other faults.
    others: String,
    restarts: String,
    /// The data that nodes lost in the other faults.
    lost: String,
}

impl Prelude {
    /// Describes the time before a failure that showed at `to`. Things were last seen to be right at `from`: on
    /// the failed `nodes`, or in the whole cluster if there are none.
    pub(super) fn new(
        nodes: &[NodeId],
        from: Option<Nanos>,
        to: Nanos,
        facts: &Facts<'_>,
        receipts: &[Receipt],
    ) -> Self {
        let all = effects(facts.injections, facts.observations);
        let earlier = Vec::from_iter(all.into_iter().filter_map(|fault| fault.seen_at(to)));
        let (named, others) = choose(&earlier, nodes, from, to, facts.observations);
        let fault = if !named.is_empty() {
            Vec::from_iter(named.iter().map(|fault| describe(fault, receipts, to, facts)))
                .join("\n")
        } else if facts.injections.iter().all(|fault| fault.began > to) {
            "None had been injected.".to_owned()
        } else {
            "None was seen to have an effect by then.".to_owned()
        };
        let hides_restart = others.iter().any(|fault| fault.ends_processes());
        Self {
            fault,
            starts: Some(named.iter().map(|fault| fault.start).collect()),
            others: count_classes(&others),
            restarts: if hides_restart { restarts(to, facts) } else { String::new() },
            lost: earlier_losses(&others, receipts, to),
        }
    }

    pub(super) fn lines(self) -> Vec<(&'static str, String)> {
        let mut lines = Vec::from_iter(self.fault.lines().map(|line| ("Fault", line.to_owned())));
        lines.extend([
            ("Other faults", self.others),
            ("Restarts", self.restarts),
            ("Lost data", self.lost),
        ]);
        lines
    }
}

/// Divides the faults into those to name and the others. A fault that is still in effect counts as the most recent.
fn choose<'a>(
    faults: &'a [Injection],
    nodes: &[NodeId],
    from: Option<Nanos>,
    to: Nanos,
    observations: &[Observation],
) -> (Vec<&'a Injection>, Vec<&'a Injection>) {
    let mut by_end = Vec::from_iter(faults);
    by_end.sort_by_key(|fault| fault.end.map_or(to, |end| end.min(to)));
    let last = by_end.into_iter().rev().take(LAST_FAULTS);
    let since = faults.iter().filter(|fault| from.is_some_and(|from| fault.overlaps(from, to)));
    let hits = |fault: &&Injection| fault.targets().iter().any(|node| nodes.contains(node));
    let since = since.filter(|fault| nodes.is_empty() || hits(fault));
    let may_hit_leader = |fault: &&Injection| {
        leader_at(fault.start, observations).is_none_or(|(_, leader)| fault.nodes.contains(&leader))
    };
    let restarts = since.clone().filter(|fault| fault.ends_processes());
    let restarts = restarts.filter(|fault| hits(fault) || may_hit_leader(fault));
    let pause = since.clone().filter(hits).find(|fault| fault.fault == faults::Pause.name());
    let first = since.take(FIRST_FAULTS).chain(restarts.take(FIRST_FAULTS)).chain(pause);
    let last_restart = faults.iter().filter(hits).rfind(|fault| fault.ends_processes());
    let named = Vec::from_iter(first.chain(last_restart).chain(last));
    faults.iter().partition(|fault| named.contains(fault))
}

/// Says what a fault did, and how long before the failure at `to`.
fn describe(fault: &Injection, receipts: &[Receipt], to: Nanos, facts: &Facts<'_>) -> String {
    let receipt = receipt_of(fault, receipts);
    let subject =
        receipt.and_then(|receipt| fault.strike_sentence(receipt, to, facts.observations));
    let mut text = fault.sentence(subject, to);
    let mut losers: BTreeMap<String, Vec<NodeId>> = BTreeMap::new();
    for (node, loss) in unsynced_data(fault, receipts) {
        losers.entry(loss).or_default().push(node);
    }
    for (loss, nodes) in losers {
        text += &format!(".\n{} thereby lost {loss}", listed(nodes));
    }
    text + "."
}

fn count_classes(faults: &[&Injection]) -> String {
    // The turns of a rolling crash share an id.
    let mut classes: BTreeMap<&str, BTreeSet<u64>> = BTreeMap::new();
    for fault in faults {
        classes.entry(&fault.fault).or_default().insert(fault.id);
    }
    sentence(classes.iter().map(|(class, ids)| format!("{class} ×{}", ids.len())), ", ")
}

/// Says how often each node had become ready again by `to`, and when it last had.
fn restarts(to: Nanos, facts: &Facts<'_>) -> String {
    let mut starts: BTreeMap<NodeId, Vec<Nanos>> = BTreeMap::new();
    for observation in facts.observations.iter().take_while(|seen| seen.time <= to) {
        if let Observed::Ready { node } = observation.what {
            starts.entry(node).or_default().push(observation.time);
        }
    }
    let clauses = starts.iter().filter_map(|(node, starts)| {
        let restarts = &starts[1..];
        let ago = duration(to.0 - restarts.last()?.0);
        Some(format!("{node} ×{}, last {ago} before", restarts.len()))
    });
    sentence(clauses, "; ")
}

/// Says how often each node lost data in these faults, and what it lost last.
fn earlier_losses(faults: &[&Injection], receipts: &[Receipt], to: Nanos) -> String {
    let mut nodes: BTreeMap<NodeId, (usize, String)> = BTreeMap::new();
    for fault in faults {
        let mut losses = unsynced_data(fault, receipts);
        let damages = fault.fault == OwnClass::WIPE
            || registry::by_name(&fault.fault).is_some_and(Fault::damages_files);
        if damages && fault.ineffective.is_none() {
            losses.extend(fault.nodes.iter().map(|node| (*node, fault.noun())));
        }
        for (node, loss) in losses {
            let (count, last) = nodes.entry(node).or_default();
            *count += 1;
            *last = format!("{} before ({loss})", duration(to.0 - fault.start.0));
        }
    }
    sentence(
        nodes.iter().map(|(node, (count, last))| format!("{node} ×{count}, last {last}")),
        "; ",
    )
}

/// Names the files in which each node lost data, if the fault is a power loss.
fn unsynced_data(fault: &Injection, receipts: &[Receipt]) -> Vec<(NodeId, String)> {
    let nodes = receipt_of(fault, receipts).into_iter().flat_map(faults::PowerLoss::lost_files);
    let name = |files: &[String]| {
        let named = listed(files.iter().take(NAMED_FILES).map(|file| label(file, 60)));
        match files.len().saturating_sub(NAMED_FILES) {
            more if files.len() >= RECORDED_FILES => format!("{named}, and at least {more} more"),
            more => and_more(&named, more),
        }
    };
    nodes.map(|(node, files)| (node, format!("unsynced data in {}", name(&files)))).collect()
}

/// The slow syncs before a power loss have its id, but its receipt does not describe them.
fn receipt_of<'a>(fault: &Injection, receipts: &'a [Receipt]) -> Option<&'a Receipt> {
    receipts.iter().find(|receipt| receipt.id == fault.id && receipt.fault == fault.fault)
}

fn sentence(clauses: impl Iterator<Item = String>, separator: &str) -> String {
    let text = Vec::from_iter(clauses).join(separator);
    if text.is_empty() { text } else { text + "." }
}
