//! Narrows down when replicas began to differ. A comparison may come long after that.

use crate::evidence::facts::Facts;
use history::{Nanos, Operation, Outcome};
use records::{Observation, Observed};
use std::collections::{BTreeMap, BTreeSet};

/// Returns a time at which the difference did not exist yet. `None` if no record tells one.
pub(super) fn earliest_start(facts: &Facts<'_>) -> Option<Nanos> {
    let agreed = last_agreement(facts.observations).map(|(time, _)| time);
    agreed.max(first_differing_write(facts))
}

/// Returns the time and the index at which all nodes last held the same state, before the first difference.
///
/// A comparison of only some nodes does not count, because it may lack the node that differs. The time is that of the
/// first comparison at the index, because some nodes reach an index late.
pub(super) fn last_agreement(observations: &[Observation]) -> Option<(Nanos, u64)> {
    let mut ready_nodes = BTreeSet::new();
    let mut first_compared = BTreeMap::new();
    let mut agreement = None;
    for observation in observations {
        match observation.what {
            Observed::Ready { node } => {
                ready_nodes.insert(node);
            }
            Observed::EqualReplicas { index, nodes } => {
                let time = *first_compared.entry(index).or_insert(observation.time);
                if nodes >= ready_nodes.len() {
                    agreement = Some((time, index));
                }
            }
            // The states of single replicas are recorded only at a difference and at the end of the run.
            Observed::Replica { .. } => break,
            _ => {}
        }
    }
    agreement
}

/// Returns when a client first sent any of the values that differ. `None` unless the history has all of them.
fn first_differing_write(facts: &Facts<'_>) -> Option<Nanos> {
    let mut held = BTreeSet::new();
    for observation in facts.observations {
        if let Observed::Replica { differing, .. } = &observation.what {
            held.extend(differing);
        }
    }
    let mut times = Vec::new();
    for (key, value) in held {
        let first = facts.history.operations.iter().find(|operation| match value {
            Some(value) => may_store(operation, key, value),
            // The key may have been missing ever since its first use.
            None => has_key(operation, key),
        })?;
        times.push(first.invoked);
    }
    times.into_iter().min()
}

/// Returns whether the operation sent this value for this key, and did not fail.
pub fn may_store(operation: &Operation, key: &str, value: &str) -> bool {
    // The input of a compare-and-set ends with the new value.
    let input = operation.input.as_array().and_then(|pair| pair.last()).unwrap_or(&operation.input);
    has_key(operation, key)
        && !matches!(operation.outcome, Outcome::Fail { .. })
        && history::value_text(input) == value
}

fn has_key(operation: &Operation, key: &str) -> bool {
    operation.key.as_ref().is_some_and(|own| own.as_str() == key)
}
