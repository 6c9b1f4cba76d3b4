//! Finds a calm time in which every change was refused with a conflict.
//!
//! A healthy system may answer any single change so, which is why the state machine does not count a conflict as a
//! relapse. But a system that commits nothing for its whole limit was not seen to work.

use super::replay;
use crate::evidence::facts::{Facts, completed};
use history::Kind;
use records::recovery::{RecoveryClaim, is_refusal, time_between};
use records::values::duration::short;
use records::values::text::thousands;

/// Fewer conflicts in a row are taken for chance.
const LEAST_CONFLICTS: u64 = 20;

/// Describes the first such time that lasted for the limit. Returns `None` if there is none.
pub(super) fn describe(facts: &Facts<'_>, claim: &RecoveryClaim) -> Option<String> {
    // When the first conflict since the last successful change began, and the number of conflicts since.
    let mut streak = None;
    for operation in &facts.history.operations {
        let Some(ended) = completed(operation) else { continue };
        let attempt = replay::attempt(facts, operation, ended);
        if !attempt.is_change(claim) {
            continue;
        }
        if attempt.kind == Kind::Ok {
            streak = None;
        }

        let is_conflict = !is_refusal(attempt.error) && attempt.error != workloads::MISMATCH;
        if !is_conflict || !attempt.must_succeed(claim) {
            continue;
        }
        let (from, count) = streak.unwrap_or((attempt.invoked, 0));
        let count = count + 1;
        streak = Some((from, count));

        let length = time_between(from, attempt.invoked);
        if count < LEAST_CONFLICTS || length < claim.limit {
            continue;
        }
        if facts.injections.iter().any(|fault| fault.overlaps(from, ended)) {
            streak = None;
            continue;
        }
        return Some(format!(
            "no write succeeded for {} from {:.1} s, without any fault in effect; but {} ended with a conflict, and a \
             healthy system may answer so",
            short(length),
            from.as_seconds(),
            thousands(count)
        ));
    }
    None
}
