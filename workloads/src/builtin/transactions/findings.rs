//! Combines the checker's per-level results into a verdict on the promised level.

use super::explain::{Explainer, anomaly_in_words};
use super::names::Names;
use super::promise::{Criterion, LevelsToCheck, Promise, STRONGEST_FIRST};
use crate::promise::direct_violation;
use crate::rule::IMPOSSIBLE;
use crate::{IsolationResult, LevelVerdict, TransactionProof, TransactionVerdict};
use checker::transactions::{
    self, Cases, DataType, KeyId, Level, Report, TxnId, Undecided, ValueId,
};
use checker::{CheckResult, Halt, UnknownKey, Verdict, Violation};
use history::Operation;

impl IsolationResult {
    /// Replaces the verdict with the result of the general search for a strictly serializable
    /// order.
    pub(super) fn decide_strict(&mut self, judgement: CheckResult) {
        let strict = Level::StrictSerializable.name();
        for found in &mut self.levels {
            // Strict serializability implies every level, but its violation says nothing of the
            // others.
            let is_decided = judgement.ruling == Verdict::Valid
                || judgement.ruling == Verdict::Invalid && found.level == strict;
            if is_decided {
                found.ruling = judgement.ruling;
                found.reason = None;
            }
        }
        self.proofs.clear();
        self.judgement = judgement;
    }

    /// Adds the operations with impossible answers, which violate every level.
    pub(super) fn add_impossible(&mut self, impossible: &[(u64, String)]) {
        let Some((_, sentence)) = impossible.first() else { return };
        let violations = impossible.iter().map(|(index, sentence)| {
            let violation = direct_violation(IMPOSSIBLE, vec![*index], vec![sentence.clone()]);
            (violation, TransactionProof::default())
        });
        let message = sentence.trim_end_matches('.');
        self.violate_every_level(message, "impossible answer", violations.collect());
    }

    /// Puts violations that no level allows before the others. `reason` names them in the table of levels.
    pub(super) fn violate_every_level(
        &mut self,
        message: &str,
        reason: &str,
        violations: Vec<(Violation, TransactionProof)>,
    ) {
        let judgement = &mut self.judgement;
        judgement.message = match judgement.ruling {
            Verdict::Invalid => format!("{message}; {}", judgement.message),
            Verdict::Valid | Verdict::Unknown => message.to_owned(),
        };
        judgement.ruling = Verdict::Invalid;
        judgement.valid = 0;
        judgement.unknown.clear();
        let (violations, proofs): (Vec<_>, Vec<_>) = violations.into_iter().unzip();
        self.proofs.splice(0..0, proofs);
        judgement.violations.splice(0..0, violations);
        for found in &mut self.levels {
            found.ruling = Verdict::Invalid;
            found.reason = Some(reason.to_owned());
        }
    }

    /// Replaces the verdict with unknown, because it depends on something that the file does not say.
    pub(super) fn leave_undecided(&mut self, message: String) {
        self.judgement = CheckResult {
            ruling: Verdict::Unknown,
            message,
            partitions: 1,
            ..CheckResult::default()
        };
        self.proofs.clear();
        self.levels.clear();
    }
}

/// The checker's findings on a history.
pub(super) struct Findings<'a> {
    pub(super) data_type: DataType,
    pub(super) report: &'a Report,
    pub(super) cases: &'a Cases,
    pub(super) names: &'a Names,
    pub(super) transactions: &'a transactions::History,
    /// The memory limit of the check, in bytes.
    pub(super) limit_bytes: u64,
    /// An example from the [`Rewrites`](super::collect::Rewrites), used to explain why a level is unknown.
    pub(super) rewritten_initial: Option<(KeyId, ValueId)>,
    /// Returns the operation of a transaction.
    pub(super) operation: &'a dyn Fn(TxnId) -> Option<&'a Operation>,
}

impl<'a> Findings<'a> {
    /// Returns the verdict on a level that was checked, with the reason if it is not valid.
    fn level_verdict(&self, level: Level) -> (Verdict, Option<String>) {
        let Some(found) = self.report.levels.iter().find(|found| found.level == level) else {
            return (Verdict::Unknown, None);
        };
        // If the checker gives no reason, the ambiguous reads of an initial value are the cause.
        if let (Verdict::Unknown, None, Some((key, value))) =
            (found.ruling, found.undecided, self.rewritten_initial)
        {
            let key = self.names.key_text(key);
            let value = self.names.value_text(value);
            let reason = format!("{value}, the initial value of {key}, was also written to {key}");
            return (Verdict::Unknown, Some(reason));
        }
        let anomaly = found.anomaly.and_then(|place| self.report.anomalies.get(place));
        let reason = anomaly.map(|anomaly| anomaly.name());
        (found.ruling, reason.or_else(|| found.undecided.map(|undecided| self.reason(undecided))))
    }

    fn reason(&self, undecided: Undecided) -> String {
        match undecided {
            Undecided::WrittenTwice { key, value, writers } => {
                let key = self.names.key_text(key);
                let value = self.names.value_text(value);
                let [first, second] = writers.map(|txn| match (self.operation)(txn) {
                    Some(operation) => operation.index.to_string(),
                    None => "?".to_owned(),
                });
                format!(
                    "{value} was written to {key} more than once (operations {first} and {second}), so reads cannot be matched \
                     to writes"
                )
            }
            Undecided::Halted(Halt::Bytes) => {
                let limit = match self.limit_bytes >> 20 {
                    0 => format!("{} KiB", self.limit_bytes >> 10),
                    mebibytes => format!("{mebibytes} MiB"),
                };
                format!("the check needs more than its {limit} of memory")
            }
            Undecided::Halted(Halt::Steps) => "the step limit was reached".to_owned(),
            Undecided::Halted(_) => STOPPED.to_owned(),
        }
    }

    fn levels(&self) -> Vec<LevelVerdict> {
        let finding = |level: Level| {
            let (verdict, reason) = self.level_verdict(level);
            LevelVerdict { level: level.name(), ruling: verdict, reason }
        };
        STRONGEST_FIRST.into_iter().map(finding).collect()
    }

    /// Returns the verdict on the promised level. Adds the findings on all levels if the promise was not stated.
    pub(super) fn judgement(&self, to_check: LevelsToCheck) -> TransactionVerdict {
        let LevelsToCheck { promise, is_stated } = to_check;
        let levels = if is_stated { Vec::new() } else { self.levels() };
        let (verdict, message) = self.verdict(&promise);

        // The worst violation comes first.
        let anomalies = self.report.anomalies.iter();
        let forbidden =
            anomalies.filter(|anomaly| verdict == Verdict::Invalid && promise.forbids(anomaly));
        let (violations, proofs, summaries): (Vec<_>, Vec<_>, Vec<_>) =
            forbidden.map(|anomaly| self.explainer().explain(anomaly, &promise)).collect();

        let unknown = (verdict == Verdict::Unknown).then(|| self.unknown(&promise));
        let lacks_evidence = verdict == Verdict::Unknown
            && promise.criterion == (Criterion::Convergence { has_final_reads: false });
        let judgement = CheckResult {
            ruling: verdict,
            message,
            partitions: 1,
            valid: usize::from(verdict == Verdict::Valid),
            violations,
            unknown: unknown.flatten().into_iter().collect(),
            ..CheckResult::default()
        };
        let isolation = IsolationResult { judgement, proofs, promise: promise.name, levels };
        TransactionVerdict {
            lacks_evidence,
            summaries: summaries.into_iter().flatten().collect(),
            ..isolation.into()
        }
    }

    /// Returns the verdict on the promise with its message. If only a stronger level fails, the verdict is unknown.
    fn verdict(&self, promise: &Promise) -> (Verdict, String) {
        let name = &promise.name;
        let (verdict, reason) = self.level_verdict(promise.level);
        let anomaly = self.report.anomalies.iter().find(|anomaly| promise.forbids(anomaly));
        match (verdict, anomaly) {
            (Verdict::Valid, _) => (Verdict::Valid, format!("the transactions are {name}")),
            (_, Some(anomaly)) => {
                (Verdict::Invalid, format!("not {name}: {}", anomaly_in_words(&anomaly.name())))
            }
            (Verdict::Unknown, _) => (Verdict::Unknown, reason.unwrap_or_default()),
            _ if promise.criterion == Criterion::Undefined => {
                (Verdict::Unknown, format!("{name} is not defined for transactions"))
            }
            _ => (Verdict::Unknown, NO_FINAL_READS.to_owned()),
        }
    }

    pub(super) fn explainer(&self) -> Explainer<'a> {
        Explainer {
            data_type: self.data_type,
            names: self.names,
            cases: self.cases,
            rewrites_initial: self.rewritten_initial.is_some(),
            transactions: self.transactions,
            operation: self.operation,
        }
    }

    /// Returns the limit that left the level undecided, so that the caller can suggest a remedy.
    fn unknown(&self, promise: &Promise) -> Option<UnknownKey> {
        let level = promise.level;
        let found = self.report.levels.iter().find(|found| found.level == level)?;
        let Some(Undecided::Halted(halt)) = found.undecided else { return None };
        Some(UnknownKey {
            key: None,
            reason: self.reason(Undecided::Halted(halt)),
            halt: Some(halt),
            declined: None,
            explored: 0,
            reached: format!("{} was not decided", promise.name),
        })
    }
}

const NO_FINAL_READS: &str =
    "no key has two final reads, so it is not known whether the nodes converged";

/// The placeholder reason for a stopped check. The caller replaces it with its own.
const STOPPED: &str = "the check was stopped";
