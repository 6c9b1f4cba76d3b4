//! Adds the results for each isolation level to the check of a transactional history.

use crate::evidence::facts::Facts;
use crate::{Check, Dependency, LevelResult, Verdict};
use records::values::text::printable;
use workloads::{IsolationResult, LevelVerdict};

/// Adds the promised level, the findings on all levels, and the strongest level that holds. Also adds the cycle of each
/// violation, and numbers the violation's transactions to match the explanation.
pub(super) fn add(mut check: Check, judged: &IsolationResult) -> Check {
    for (violation, proof) in check.violations.iter_mut().zip(&judged.proofs) {
        let dependency = |edge: &workloads::Dependency| Dependency {
            from: edge.from,
            to: edge.to,
            why: edge.why.clone(),
        };
        violation.cycle = proof.cycle.iter().map(dependency).collect();
        for (row, text) in violation.operations.iter_mut().zip(&proof.operations) {
            row.text.clone_from(text);
        }
    }
    check.details.promise = Some(judged.promise.clone());
    add_table(check, &judged.levels)
}

/// Adds the findings on `levels`, which are sorted from strong to weak.
pub(super) fn add_table(mut check: Check, levels: &[LevelVerdict]) -> Check {
    let result = |found: &LevelVerdict| LevelResult {
        level: found.level.to_owned(),
        verdict: super::convert_verdict(found.ruling),
        reason: found.reason.clone(),
    };
    check.details.levels = levels.iter().map(result).collect();
    if !levels.is_empty() {
        check.set_figure("strongest_level", check.strongest_level());
    }
    check
}

/// Advises the strongest level that holds, unless a promise was stated. Built-in systems state theirs. After a loss, the
/// caller gives no such advice, because it would hide the loss.
pub(super) fn advise(check: &mut Check, facts: &Facts<'_>) {
    let is_stated = facts.own_clients || facts.history.header.consistency.is_some();
    if is_stated || check.verdict() == Verdict::Valid {
        return;
    }
    check.details.advised_level = check.strongest_level();
}

impl Check {
    pub fn advice(&self) -> Option<String> {
        let level = printable(self.details.advised_level.as_ref()?);
        Some(format!(
            "no promise was stated, so the default was checked; the strongest level that this history keeps is `--consistency {level}`"
        ))
    }

    pub fn strongest_level(&self) -> Option<String> {
        let mut levels = self.details.levels.iter();
        Some(levels.find(|found| found.verdict == Verdict::Valid)?.level.clone())
    }
}
