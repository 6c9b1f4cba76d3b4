//! Finds the elements that a growing set has lost, and those that no add explains.

use crate::promise::{
    FinalReadNodes, PromiseViolation, WorkloadVerdict, answer_and_end, explain_failure, failed,
    pluralized, precedes, process_and_node, truncated,
};
use crate::{Datum, FailureEvidence, Rule};
use history::Operation;
use std::collections::{BTreeSet, HashMap, HashSet};

pub(super) struct SetRead<'a> {
    pub(super) operation: &'a Operation,
    pub(super) last: bool,
    pub(super) shown: Vec<Datum>,
    /// Whether the read shows an element twice. Its counterexample has no adds, so it can only show a loss besides.
    pub(super) is_impossible: bool,
}

/// All adds by element, and all reads.
#[derive(Default)]
pub(super) struct SetHistory<'a> {
    pub(super) initial: BTreeSet<Datum>,
    pub(super) adds: HashMap<Datum, Vec<&'a Operation>>,
    pub(super) reads: Vec<SetRead<'a>>,
    pub(super) final_read_nodes: FinalReadNodes,
}

impl SetHistory<'_> {
    /// Reports lost and unexplained elements. Without any, the set is valid only if an add was acknowledged and
    /// the final reads were answered.
    pub(super) fn verdict(&self) -> WorkloadVerdict {
        let lost = self.lost();
        let wrong: Vec<PromiseViolation> = lost
            .first
            .into_iter()
            .chain(self.find_lost_initial())
            .chain(self.find_unexplained())
            .collect();
        if !wrong.is_empty() {
            return WorkloadVerdict::Invalid(wrong);
        }

        let final_reads = self.reads.iter().filter(|read| read.last).count();
        let kept = pluralized(lost.acknowledged, "acknowledged element");
        match (final_reads, lost.acknowledged, self.final_read_nodes.unanswered()) {
            (0, ..) => WorkloadVerdict::Untested(
                "no final read was answered, so lost elements cannot be detected".to_owned(),
            ),
            (_, 0, _) => WorkloadVerdict::Untested("no add was acknowledged".to_owned()),
            (.., Some(silent)) => WorkloadVerdict::Untested(format!(
                "the contents of {silent} are unknown: no final read was answered there"
            )),
            (final_reads, _, None) => WorkloadVerdict::Valid(format!(
                "{kept}, none missing from {}",
                pluralized(final_reads, "final read")
            )),
        }
    }

    /// Finds acknowledged elements that are missing from a later final read.
    fn lost(&self) -> LostElements {
        let acknowledged = self.acknowledged_adds();
        let mut missing: HashSet<&Datum> = HashSet::new();
        let mut first = None;
        for read in self.reads.iter().filter(|read| read.last) {
            let shown: HashSet<&Datum> = read.shown.iter().collect();
            for AcknowledgedAdd { element, add, end } in &acknowledged {
                let start = read.operation.start;
                // Equal times alone do not order the two, so `had_added` decides that case.
                let was_added_before =
                    *end < start || (*end == start && self.had_added(element, read));
                if was_added_before && !shown.contains(element) {
                    missing.insert(element);
                    first.get_or_insert((*element, *add, read.operation));
                }
            }
        }

        let first = first.map(|(element, add, read)| {
            let kept = acknowledged.iter().filter(|add| !missing.contains(add.element));
            let sightings = self.sightings(element, add, read, &Vec::from_iter(kept));
            loss(element, add, sightings, read, missing.len())
        });
        LostElements { acknowledged: acknowledged.len(), first }
    }

    /// Returns the last read that showed a lost element on the node of `final_read`, and the first sign of the loss.
    ///
    /// A node may lag. So if it never showed the element, the sign is its first read after the longest lag of a `kept` one.
    fn sightings<'a>(
        &'a self,
        element: &Datum,
        add: &Operation,
        final_read: &'a Operation,
        kept: &[&AcknowledgedAdd<'_>],
    ) -> (Option<&'a Operation>, &'a Operation) {
        let on_node = || {
            self.reads.iter().filter(|read| {
                read.operation.node == final_read.node && read.operation.index < final_read.index
            })
        };
        let shown_by =
            on_node().rfind(|read| read.shown.contains(element)).map(|read| read.operation);

        // The lag of a read is the time since the end of the oldest add that it lacks.
        let lag = |read: &SetRead<'_>| {
            let shown: HashSet<&Datum> = read.shown.iter().collect();
            let oldest =
                kept.iter().filter(|add| !shown.contains(add.element)).map(|add| add.end).min()?;
            read.operation.start.checked_sub(oldest)
        };

        let due = match shown_by {
            Some(read) => read.end.max(add.end),
            None => add.end.map(|end| {
                end.saturating_add(self.reads.iter().filter_map(lag).max().unwrap_or(0))
            }),
        };
        let sign = on_node().find(|read| due.is_none_or(|due| read.operation.start > due));
        (shown_by, sign.map_or(final_read, |read| read.operation))
    }

    /// Returns the add of each element that was acknowledged first, in invocation order.
    fn acknowledged_adds(&self) -> Vec<AcknowledgedAdd<'_>> {
        let mut acknowledged = Vec::new();
        for (element, adds) in &self.adds {
            let ends = adds.iter().filter_map(|add| answer_and_end(add).map(|(_, end)| (add, end)));
            if let Some((add, end)) = ends.min_by_key(|(_, end)| *end) {
                acknowledged.push(AcknowledgedAdd { element, add, end });
            }
        }
        acknowledged.sort_by_key(|first| first.add.index);
        acknowledged
    }

    /// Finds a final read that lacks an element of the initial value.
    fn find_lost_initial(&self) -> Option<PromiseViolation> {
        self.reads.iter().filter(|read| read.last).find_map(|read| {
            let element = self.initial.iter().find(|element| !read.shown.contains(element))?;
            let element = truncated(element.to_string());
            let reader = process_and_node(read.operation);
            let sentence = format!("The final read of {reader} does not show {element}.");
            let evidence =
                FailureEvidence::new(None, read.operation, vec![format!("element {element}")]);
            let found = PromiseViolation::new(
                Rule::InitialElementLost,
                &[read.operation],
                sentence,
                evidence,
            );
            let message = format!("{element} is lost: present at first, but missing at the end");
            Some(
                PromiseViolation { message, ..found }
                    .with_culprit(read.operation, format!("{element} is missing")),
            )
        })
    }

    /// Returns whether an add of this element had certainly ended when a read began.
    fn had_added(&self, element: &Datum, read: &SetRead<'_>) -> bool {
        let mut adds = self.adds.get(element).into_iter().flatten();
        adds.any(|add| precedes(add, read.operation))
    }

    /// Finds the first read that shows an element before the add of the element started.
    fn find_unexplained(&self) -> Option<PromiseViolation> {
        self.reads.iter().filter(|read| !read.is_impossible).find_map(|read| {
            let element =
                read.shown.iter().find(|element| !self.may_show(element, read.operation))?;
            Some(self.unexplained_violation(element, read))
        })
    }

    /// Returns whether `element` can have been in the set by the end of `read`.
    fn may_show(&self, element: &Datum, read: &Operation) -> bool {
        let mut adds = self.adds.get(element).into_iter().flatten();
        self.initial.contains(element) || adds.any(|add| !failed(add) && !precedes(read, add))
    }

    /// Says why `read` must not show the element `unexplained`.
    fn unexplained_violation(&self, unexplained: &Datum, read: &SetRead<'_>) -> PromiseViolation {
        // Include the adds of every element that the read shows, this one too. Otherwise the
        // other elements would look as if they had never been added when the counterexample is
        // judged alone.
        let adds = read.shown.iter().filter_map(|element| self.adds.get(element)).flatten();
        let proof = Vec::from_iter(adds.copied().chain([read.operation]));

        let add = self.adds.get(unexplained).and_then(|adds| adds.first().copied());
        let (rule, why, advice) = match self.adds.get(unexplained) {
            None => (Rule::NeverAdded, "which no client added", None),
            Some(adds) => match adds.iter().find(|add| failed(add)) {
                Some(add) if adds.iter().all(|add| failed(add)) => {
                    (Rule::AddFailed, "although adding it had failed", explain_failure(add))
                }
                _ => (Rule::AddedLater, "which was added only later", None),
            },
        };

        let unexplained = truncated(unexplained.to_string());
        let sentence =
            format!("The read of {} shows {unexplained}, {why}.", process_and_node(read.operation));
        let objects = vec![format!("element {unexplained}")];
        let evidence = FailureEvidence::of_change(add, None, read.operation, objects);
        let mut found = PromiseViolation::new(rule, &proof, sentence, evidence);
        found.message = format!("a read shows {unexplained}, {why}");
        found.sentences.extend(advice);
        found.with_culprit(read.operation, format!("{unexplained} must not be there"))
    }
}

/// Reports that the final `read` lacks the `element` of `add`. `lost_count` includes that element.
fn loss(
    element: &Datum,
    add: &Operation,
    (shown_by, first_wrong): (Option<&Operation>, &Operation),
    read: &Operation,
    lost_count: usize,
) -> PromiseViolation {
    let element = truncated(element.to_string());
    let subject = match lost_count {
        1 => format!("{element} is"),
        more => format!("{element} and {} more are", more - 1),
    };

    let sentence = format!(
        "{} added {element} and the add was acknowledged; the final read of {} does not show it.",
        process_and_node(add),
        process_and_node(read)
    );
    let node = read.node.map_or("The system".to_owned(), |node| node.to_string());
    let headline = match add.f.as_str() {
        "broadcast" => format!(
            "{node} lacked message {element} at the end, although its broadcast had been acknowledged"
        ),
        _ => {
            format!("{node} returned the set without {element}, although its add was acknowledged")
        }
    };

    let evidence = FailureEvidence::of_change(
        Some(add),
        shown_by,
        first_wrong,
        vec![format!("element {element}")],
    );
    let found = PromiseViolation::new(Rule::ElementLost, &[add, read], sentence, evidence);
    PromiseViolation {
        message: format!("{subject} lost: acknowledged, but missing at the end"),
        ..found
    }
    .with_headline(headline)
    .with_culprit(read, format!("{element} is missing"))
}

struct AcknowledgedAdd<'a> {
    element: &'a Datum,
    add: &'a Operation,
    end: u64,
}

struct LostElements {
    acknowledged: usize,
    first: Option<PromiseViolation>,
}
