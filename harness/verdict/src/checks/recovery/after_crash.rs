//! Finds a cluster that has stopped taking writes since a minority crashed.
//!
//! That is no failure of its own, because the crash may have come before another node was able to take over. But a
//! node that stays down ends the run, so it can hide that the system never fails over.

use super::{replay, stalls};
use crate::evidence::facts::{Facts, completed};
use history::{Kind, Nanos};
use records::plan::PlanRecord;
use records::recovery::{RecoveryClaim, time_between};
use records::{Observation, Observed};
use std::collections::BTreeSet;
use std::time::Duration;

/// Returns whether no write has succeeded since a crash that the system claims to survive, although a client tried one
/// after the `patience` had passed.
pub(super) fn stays_silent(
    facts: &Facts<'_>,
    plan: &PlanRecord,
    claim: &RecoveryClaim,
    patience: Duration,
) -> bool {
    let crashes = Vec::from_iter(facts.observations.iter().filter_map(Observation::crash));
    if crashes.is_empty() {
        return false;
    }

    let operations = facts.history.operations.iter();
    let attempts = operations
        .filter_map(|operation| Some(replay::attempt(facts, operation, completed(operation)?)));
    let writes = attempts.filter(|attempt| attempt.is_change(claim));
    let last_success = writes.clone().rfind(|write| write.kind == Kind::Ok);
    let silent_from = last_success.map_or(Nanos(0), |write| write.invoked);
    let Some(first) = crashes.iter().find(|crash| crash.time >= silent_from) else { return false };

    // A node that crashes later, as at the final stop, does not explain the silence until then.
    let is_early = |time: Nanos| time_between(first.time, time) < patience;
    let mut lost = BTreeSet::new();
    for seen in facts.observations.iter().filter(|seen| is_early(seen.time)) {
        if let Some(crash) = seen.crash()
            && !stalls::is_overcome_panic(facts, seen, claim)
        {
            lost.insert(crash.node);
        } else if let Observed::Ready { node } = seen.what {
            lost.remove(&node);
        }
    }

    let was_asked = writes.clone().any(|write| !is_early(write.invoked));
    was_asked && !lost.is_empty() && plan.survives_without(&Vec::from_iter(lost))
}
