//! Says what a run of the workload `api` has not tested.

use crate::verdicts::fact::FactKey;
use crate::verdicts::{Check, Verdict};
use workloads::api::listed;

const GAPS: [(FactKey<Vec<String>>, &str); 3] = [
    (FactKey::new("never_accepted"), "these requests were never accepted"),
    (FactKey::new("never_compared"), "no effect of a request was compared for these kinds"),
    (FactKey::new("self_changing"), "these fields changed by themselves, and were left out"),
];

pub(super) fn warn_of_gaps(check: &mut Check) {
    for (fact, text) in GAPS {
        let items = check.get(fact).unwrap_or_default();
        if !items.is_empty() && check.verdict != Verdict::Invalid {
            check.warnings.push(format!("{text}: {}", listed(&items)));
        }
    }
}
