//! Adds to the check of registers which models hold, and how stale reads were.

use crate::evidence::facts::Facts;
use crate::{Check, Verdict};
use workloads::{JudgeOptions, LevelVerdict, RegisterHistory, Workload};

/// Adds the staleness of the reads and, if the check is invalid, the verdict under each weaker model.
///
/// A linearizable history keeps every model and has no stale read, so it is not examined again. `is_loss` says
/// that a violation is a lost write.
pub(super) fn add(
    mut check: Check,
    workload: &dyn Workload,
    facts: &Facts<'_>,
    options: &JudgeOptions<'_>,
    is_loss: bool,
) -> Check {
    let history = facts.history;
    // Record the promise here, because a check that is undecided due to an assumption does not have it yet.
    let promise =
        workloads::weaker_register_promise(workload, history.header.consistency.as_deref());
    check.details.promise = promise.map(str::to_owned).or(check.details.promise);

    let is_invalid = check.verdict() == Verdict::Invalid;
    let is_examined = is_invalid || check.weaker_promise().is_some();
    if !is_examined {
        return check;
    }

    let Some(registers) = RegisterHistory::new(workload, history) else { return check };
    check.details.staleness = Some(registers.staleness());
    if !is_invalid {
        return check;
    }

    let (mut levels, weakest) = registers.models(options);
    // The broken promise is linearizability or follows from it, so linearizability is broken too.
    levels.insert(
        0,
        LevelVerdict { level: "linearizable", ruling: checker::Verdict::Invalid, reason: None },
    );
    let mut check = super::levels::add_table(check, &levels);
    check.details.weakest_violated = weakest;

    if !is_loss {
        super::levels::advise(&mut check, facts);
    }
    check
}
