//! Adds what is known about lost commits to the check of a transactional history.

use crate::verdicts::evidence::facts::Facts;
use crate::verdicts::{Check, Verdict, fact};
use workloads::TransactionVerdict;

/// Adds the warnings and the number of lost writes. A run does not pass if a commit seems lost and the final reads
/// could not settle that.
pub(super) fn add(mut check: Check, verdict: &TransactionVerdict, facts: &Facts<'_>) -> Check {
    check.warnings.extend(verdict.warnings.iter().cloned());
    // A history from a file has no nodes.
    let is_run = facts.nodes > 0;
    if is_run && verdict.is_durability_in_doubt && check.verdict == Verdict::Valid {
        check.verdict = Verdict::Unknown;
        check.hints.push(
            "final reads prove a loss only if all faults were healed, every node answered them, and a node showed \
             a new write at once"
                .to_owned(),
        );
    }
    match verdict.lost_writes {
        0 => check,
        count => check.with(fact::LOST_WRITES, count as u64),
    }
}
