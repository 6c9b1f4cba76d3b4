//! Says what a run of the workload `api` has not tested.

use crate::verdicts::fact::FactKey;
use crate::verdicts::{Check, Verdict};
use workloads::api::listed;

pub(super) fn warn_of_gaps(check: &mut Check) {
    let list = |name| check.get(FactKey::<Vec<String>>::new(name)).unwrap_or_default();
    let never_sent = list("never_sent");
    let mut rejected = list("never_accepted");
    rejected.retain(|request| !never_sent.contains(request));
    let mut gaps =
        vec![("these fields changed by themselves, and were left out", list("self_changing"))];
    if check.verdict != Verdict::Invalid {
        gaps.extend([
            ("these requests were never accepted", rejected),
            ("these requests were never sent", never_sent),
            ("no effect of a request was compared for these kinds", list("never_compared")),
            (
                "changes showed late here, so faults just after a request were not tested",
                list("shown_late"),
            ),
            ("an empty value had two forms here, such as `[]` and null", list("respelled")),
        ]);
    }
    gaps.retain(|(_, items)| !items.is_empty());
    check.warnings.extend(gaps.iter().map(|(text, items)| format!("{text}: {}", listed(items))));
}
