//! Says what a run of the workload `api` has not tested.

use crate::{Check, Verdict};
use serde::Deserialize;
use serde_json::{Map, Value};
use workloads::api::listed;

/// `reported` is what the workload says about the history.
pub(super) fn review(check: &mut Check, reported: &Map<String, Value>) {
    let compared = reported.get("compared_after_fault").and_then(Value::as_u64);
    check.details.has_news |= compared > Some(0);

    let list = |name| {
        let items = reported.get(name).and_then(|items| Vec::<String>::deserialize(items).ok());
        items.unwrap_or_default()
    };
    let never_sent = list("never_sent");
    let mut rejected = list("never_accepted");
    rejected.retain(|request| !never_sent.contains(request));
    let mut gaps =
        vec![("these fields changed by themselves, and were left out", list("self_changing"))];
    if check.verdict() != Verdict::Invalid {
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
