//! The table of isolation levels or consistency models, as the terminal and the report show it.

use crate::{Check, CheckName, Verdict};
use records::values::text::duration;

/// The levels with the same result.
pub struct LevelRow {
    pub(crate) names: String,
    pub verdict: Verdict,
    pub(crate) reason: String,
}

impl LevelRow {
    pub fn text(&self) -> String {
        let Self { names, reason, .. } = self;
        if reason.is_empty() { names.clone() } else { format!("{names}: {reason}") }
    }

    pub fn result(&self) -> &'static str {
        match self.verdict {
            Verdict::Valid => "holds",
            Verdict::Invalid => "violated",
            Verdict::Unknown | Verdict::Error => "unknown",
        }
    }
}

/// Which levels hold for a history that does not keep its promise.
pub struct LevelTable {
    pub title: &'static str,
    pub rows: Vec<LevelRow>,
    /// The proof for the weakest model that is violated, unless that is the promise itself.
    pub proof: Option<String>,
}

impl LevelTable {
    /// Groups the levels of a check by their results. `None` if the check is valid or has no levels.
    ///
    /// `shown` holds the operations of the counterexample that the reader sees, whose proof is not repeated.
    pub fn of(check: &Check, shown: &[u64]) -> Option<Self> {
        if check.verdict() == Verdict::Valid || check.details.levels.is_empty() {
            return None;
        }
        let mut rows: Vec<LevelRow> = Vec::new();
        for result in check.details.levels.clone() {
            let reason = workloads::anomaly_in_words(&result.reason.unwrap_or_default());
            match rows
                .iter_mut()
                .find(|known| known.verdict == result.verdict && known.reason == reason)
            {
                Some(same) => same.names += &format!(", {}", result.level),
                None => {
                    rows.push(LevelRow { names: result.level, verdict: result.verdict, reason });
                }
            }
        }
        let proof = weakest_model_proof(check, shown);
        // Violated levels come first.
        rows.sort_by_key(|row| row.verdict != Verdict::Invalid);
        let title =
            if check.is(CheckName::Isolation) { "Isolation levels" } else { "Consistency models" };
        Some(Self { title, rows, proof })
    }
}

/// Returns the proof for the weakest violated model, unless that is the promised model. `shown` holds the operations
/// of the counterexample that the reader sees.
fn weakest_model_proof(check: &Check, shown: &[u64]) -> Option<String> {
    let violation = check.details.weakest_violated.as_ref()?;
    if check.weaker_promise() == Some(&violation.level) {
        return None;
    }
    let is_shown = violation.operations.iter().all(|index| shown.contains(index));
    let text = if is_shown && !may_rest_on_real_time(check) {
        "the counterexample shows that too.".to_owned()
    } else {
        format!("{}. {}", violation.headline, violation.sentences.join(" "))
    };
    Some(format!("The weakest violated model is {}: {text}", violation.level))
}

/// Returns whether the story of the first violation may rely on real time, which a weaker model ignores.
fn may_rest_on_real_time(check: &Check) -> bool {
    let Some(first) = check.violations.first() else { return false };
    super::has_shorter_proof(check, 0)
        || first.explanation.as_ref().is_some_and(|explanation| explanation.contradicted.is_some())
        || check.weaker_promise().is_none() && first.operations.len() > 1
}

/// Says how stale the reads were, if that was measured.
pub(super) fn staleness(check: &Check) -> Option<String> {
    let found = check.details.staleness.as_ref()?;
    if found.stale == 0 {
        return (check.verdict() == Verdict::Valid).then(|| "no read was stale".to_owned());
    }
    // A file without times has only the versions.
    let lag = |ns, versions| {
        let time =
            if found.worst_ns > 0 { format!("{} and ", duration(ns)) } else { String::new() };
        format!("{time}{versions} version{}", if versions == 1 { "" } else { "s" })
    };
    let median = lag(found.median_ns, found.median_versions);
    let worst = lag(found.worst_ns, found.worst_versions);
    let by =
        if median == worst { worst } else { format!("a median of {median}, and at worst {worst}") };
    Some(format!("stale reads: {} of {}, by {by}", found.stale, found.reads))
}
