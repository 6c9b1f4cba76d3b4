//! Says which faults, restarts and losses of data came before a failure.
//!
//! The named faults are the suspects of its window. Whether the failure needs them is for `shrink` to measure.

use super::effects::{effects, listed};
use super::suspects::damages_files;
use super::window::{Symptom, Window};
use crate::evidence::facts::{Facts, Injection};
use faults::{PowerLoss, Receipt};
use history::{Nanos, NodeId};
use records::Observed;
use records::values::text::{and_more, duration, label};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// How many files of a node are named.
const NAMED_FILES: usize = 2;
/// The receipt of a power loss lists at most this many files of a node.
const RECORDED_FILES: usize = 20;

/// What happened to the nodes before a failure. A text is empty if there is nothing to say.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Prelude {
    /// The times of the window, if the named faults were chosen among others, or the proof comes later.
    #[serde(skip_serializing_if = "String::is_empty")]
    window: String,
    /// A line for each named fault, the likeliest first.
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
    /// Describes the time before a failure. Its times count back from the `event` at `to`.
    pub(super) fn new(
        window: &Window,
        event: &str,
        to: Nanos,
        facts: &Facts<'_>,
        receipts: &[Receipt],
    ) -> Self {
        let all = effects(facts.injections, facts.observations);
        let suspects = window.suspects(&all, facts.observations);
        let earlier = window.earlier_faults(&all);
        let others = Vec::from_iter(earlier.iter().filter(|fault| !suspects.contains(fault)));

        let lines =
            suspects.iter().map(|fault| describe(fault, window, receipts, event, to, facts));
        let mut fault = Vec::from_iter(lines).join("\n");
        if suspects.is_empty() {
            fault = describe_absence(window, &earlier, receipts, to, facts);
        }

        let is_proof_later = window.seen_wrong < to;
        let shows_window = is_proof_later || !others.is_empty();
        let hides_restart = others.iter().any(|fault| fault.ends_processes());
        Self {
            window: if shows_window { describe_window(window, to) } else { String::new() },
            fault,
            starts: Some(suspects.iter().map(|fault| fault.start).collect()),
            others: count_classes(&others),
            restarts: if hides_restart { restarts(to, facts) } else { String::new() },
            lost: earlier_losses(&others, window, receipts, to),
        }
    }

    /// Returns all labelled lines except those of the named faults.
    pub(super) fn detail_lines(self) -> [(&'static str, String); 4] {
        [
            ("Window", self.window),
            ("Other faults", self.others),
            ("Restarts", self.restarts),
            ("Lost data", self.lost),
        ]
    }
}

/// Says that none of the `earlier` faults can be the cause.
fn describe_absence(
    window: &Window,
    earlier: &[Injection],
    receipts: &[Receipt],
    to: Nanos,
    facts: &Facts<'_>,
) -> String {
    if let Some(end) = earlier.iter().filter_map(|fault| fault.end).max() {
        let ago = duration(window.seen_wrong.0.saturating_sub(end.0));
        let is_active = |fault: &Injection| fault.overlaps(window.seen_wrong, window.seen_wrong);
        let has_idle_fault = facts.injections.iter().any(is_active);
        let none = if has_idle_fault { "None had a visible effect" } else { "None was active" };
        return format!("{none} at the time. The previous fault had ended {ago} earlier.");
    }

    let has_load_begun = receipts.iter().any(|receipt| load_start(receipt) <= window.seen_wrong);
    if has_load_begun || facts.injections.iter().any(|fault| fault.began <= window.seen_wrong) {
        return "None was seen to have an effect by then.".to_owned();
    }

    // A change that was only late at first may have been lost in a later fault.
    if window.symptom == Symptom::Loss && !facts.injections.is_empty() {
        return "None had been injected when the change was first missed.".to_owned();
    }

    let when = if window.seen_wrong < to { " when the failure first showed" } else { "" };
    format!("None had been injected{when}. So the failure needs no fault.")
}

/// Returns when a fault began to wait for its moment. Its load begins then.
fn load_start(receipt: &Receipt) -> Nanos {
    let waited = receipt.strike().map_or(0, |strike| strike.waited.as_nanos() as u64);
    Nanos(receipt.injected.0.saturating_sub(waited))
}

fn describe_window(window: &Window, to: Nanos) -> String {
    let wrong = window.seen_wrong.as_seconds();
    let mut text = match window.seen_right {
        Some(right) => {
            format!(
                "From {:.3} s (last seen correct) to {wrong:.3} s (first seen wrong)",
                right.as_seconds()
            )
        }
        None => format!("Up to {wrong:.3} s (first seen wrong)"),
    };
    if window.seen_wrong < to {
        let earlier = duration(to.0 - window.seen_wrong.0);
        text += &format!(", {earlier} before the failure in the proof");
    }
    text + "."
}

/// Says what a fault did, and how long before the `event` at `to`.
fn describe(
    fault: &Injection,
    window: &Window,
    receipts: &[Receipt],
    event: &str,
    to: Nanos,
    facts: &Facts<'_>,
) -> String {
    let receipt = receipt_of(fault, receipts);
    let subject =
        receipt.and_then(|receipt| fault.strike_sentence(receipt, to, facts.observations));
    let mut text = fault.sentence(subject, event, to);
    let mut losers: BTreeMap<String, Vec<NodeId>> = BTreeMap::new();
    for (node, loss) in lost_files(fault, window, receipts) {
        losers.entry(loss).or_default().push(node);
    }
    for (loss, nodes) in losers {
        text += &format!(". {} thereby lost {loss}", listed(nodes));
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
fn earlier_losses(
    faults: &[&Injection],
    window: &Window,
    receipts: &[Receipt],
    to: Nanos,
) -> String {
    let mut nodes: BTreeMap<NodeId, (usize, String)> = BTreeMap::new();
    for fault in faults {
        let mut losses = lost_files(fault, window, receipts);
        if damages_files(fault) && fault.ineffective.is_none() {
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

/// Says which data and which names of files each node lost, if the fault is a power loss and that can explain the failure.
fn lost_files(fault: &Injection, window: &Window, receipts: &[Receipt]) -> Vec<(NodeId, String)> {
    let Some(receipt) = receipt_of(fault, receipts) else { return Vec::new() };
    let mut losses: BTreeMap<NodeId, Vec<String>> = BTreeMap::new();
    for (node, files) in PowerLoss::lost_files(receipt) {
        losses.entry(node).or_default().push(format!("unsynced data in {}", name_files(&files)));
    }
    for (node, files) in PowerLoss::lost_names(receipt) {
        let files = name_files(&files);
        let loss = format!("the creation or rename of {files}, because a folder was not synced");
        losses.entry(node).or_default().push(loss);
    }

    losses.retain(|node, _| window.may_depend_on_data(*node, fault));
    losses.into_iter().map(|(node, losses)| (node, losses.join(", and "))).collect()
}

fn name_files(files: &[String]) -> String {
    let named = listed(files.iter().take(NAMED_FILES).map(|file| label(file, 60)));
    match files.len().saturating_sub(NAMED_FILES) {
        // The receipt's list is full, so it may have left out further files.
        more if files.len() >= RECORDED_FILES => format!("{named}, and at least {more} more"),
        more => and_more(&named, more),
    }
}

/// The slow syncs before a power loss have its id, but its receipt does not describe them.
fn receipt_of<'a>(fault: &Injection, receipts: &'a [Receipt]) -> Option<&'a Receipt> {
    receipts.iter().find(|receipt| receipt.id == fault.id && receipt.fault == fault.fault)
}

fn sentence(clauses: impl Iterator<Item = String>, separator: &str) -> String {
    let text = Vec::from_iter(clauses).join(separator);
    if text.is_empty() { text } else { text + "." }
}
