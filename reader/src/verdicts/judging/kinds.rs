//! Compares the replicas kind by kind, because indexes and digests mean nothing between kinds.

use crate::verdicts::facts::Facts;
use crate::verdicts::{self, Check};
use records::Observation;
use records::plan::PlanRecord;

/// Compares the replicas within each kind, and returns the worst result.
pub(super) fn replicas(facts: &Facts<'_>, plan: &PlanRecord) -> Option<Check> {
    if plan.kinds.is_empty() {
        return verdicts::replicas::replicas(facts);
    }
    let checks = plan.kinds.iter().rev().filter_map(|one| {
        verdicts::replicas::replicas(&Facts {
            observations: &Observation::of_kind(facts.observations, Some(&one.kind)),
            ..*facts
        })
    });
    checks.max_by_key(|check| check.verdict)
}
