//! Finds an operation that was recorded as failed, although its effect is visible.

use super::{BlockedOperation, Explainer, MAX_VALUES, make_outcomes_unknown, part, reason};
use crate::promise::{explain_failure, failed, precedes};
use checker::{Verdict, Violation};
use history::Operation;
use std::collections::BTreeSet;

/// How many failed operations to try as the cause of a violation.
const MAX_FAILURES: usize = 24;
/// The largest number of failed operations that one explanation may name.
const MAX_NAMED: usize = 2;

impl Explainer<'_> {
    /// Finds an operation that observed the effect of a compare-and-set that was recorded as
    /// failed.
    ///
    /// Returns the advice and the index of that operation.
    pub(super) fn explain_visible_effect(
        &self,
        case: &BlockedOperation<'_>,
    ) -> Option<(Vec<String>, Vec<u64>)> {
        let written_values = self.written_values(case.operation);
        let has_no_other_source = |peer: &&&Operation| {
            let others = case.peers.iter().copied().filter(|other| other.index != peer.index);
            let observer = BlockedOperation {
                history: case.history,
                operation: peer,
                peers: others.collect(),
            };
            !precedes(peer, case.operation)
                && self.unwritten_values(&observer).iter().any(|item| written_values.contains(item))
        };
        let needs_written_value = |peer: &&&Operation| {
            self.required_values(peer).iter().any(|item| written_values.contains(item))
        };

        let witness = case
            .peers
            .iter()
            .filter(needs_written_value)
            .take(MAX_VALUES)
            .find(has_no_other_source)?;

        let mut advice = vec![format!(
            "{} shows a value that only {} could have written.",
            self.describe(case, witness),
            self.describe(case, case.operation)
        )];
        advice.extend(explain_failure(case.operation));
        Some((advice, vec![witness.index]))
    }

    /// Finds failed operations that explain the violation: if their outcomes are treated as unknown, the history is
    /// valid.
    pub(super) fn failures<'a>(
        &self,
        case: &BlockedOperation<'a>,
        violation: &Violation,
    ) -> Vec<&'a Operation> {
        let mut failures = self.candidate_failures(case);
        let explains =
            |failures: &[&Operation]| self.is_valid_if_unknown(case, violation, failures);
        if failures.is_empty() || !explains(&failures) {
            return Vec::new();
        }

        // Drop each failure without which the others still explain the violation, least likely first.
        let mut place = 0;
        while place < failures.len() {
            let failure = failures.remove(place);
            if failures.is_empty() || !explains(&failures) {
                failures.insert(place, failure);
                place += 1;
            }
        }

        // An explanation that names too many failures is not given.
        if failures.len() > MAX_NAMED {
            failures.clear();
        }
        failures
    }

    /// Returns the failed changes that the blocked operation may have observed, with the most likely last.
    fn candidate_failures<'a>(&self, case: &BlockedOperation<'a>) -> Vec<&'a Operation> {
        let required_values = self.required_values(case.operation);
        let is_needed = |failure: &Operation| {
            self.written_values(failure).iter().any(|item| required_values.contains(item))
        };
        let may_change = |peer: &Operation| !self.properties.reads.contains(&peer.f.as_str());
        let mut failures: Vec<&Operation> = case
            .peers
            .iter()
            .copied()
            .filter(|peer| failed(peer) && may_change(peer) && !precedes(case.operation, peer))
            .collect();
        let was_sent = |failure: &Operation| reason(failure) != "no-connection";
        failures.sort_by_key(|failure| (is_needed(failure), was_sent(failure), failure.index));
        failures.drain(..failures.len().saturating_sub(MAX_FAILURES));
        failures
    }

    /// Returns whether the counterexample becomes valid if the `failures` join it with unknown outcomes.
    fn is_valid_if_unknown(
        &self,
        case: &BlockedOperation<'_>,
        violation: &Violation,
        failures: &[&Operation],
    ) -> bool {
        let mut operations: BTreeSet<u64> = violation.operations.iter().copied().collect();
        operations.extend(failures.iter().flat_map(|failure| self.cas_dependencies(case, failure)));
        let mut part = part(case.history, &operations);
        part.operations.retain(|kept| failures.iter().all(|failure| failure.index != kept.index));
        part.operations.extend(failures.iter().copied().cloned());
        part.operations.sort_by_key(|operation| operation.index);
        make_outcomes_unknown(&mut part.operations, failures);
        self.verdict(&part) == Some(Verdict::Valid)
    }
}
