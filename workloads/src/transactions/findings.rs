//! Combines the checker's per-level results into a verdict on the promised level.

use super::explain::{Explainer, TransactionProof};
use super::names::Names;
use super::promise::{LevelsToCheck, Promise, STRONGEST_FIRST};
use crate::decode::IMPOSSIBLE;
use checker::transactions::{DataType, KeyId, Level, Report, TxnId, Undecided, ValueId};
use checker::{Halt, Judgement, Ruling, UnknownKey, Violation};
use history::Operation;

/// The result of judging transactions.
#[derive(Clone, Debug)]
pub struct IsolationJudgement {
    /// The verdict on the promised level, with the violations that rule it out.
    pub judgement: Judgement,
    /// For each violation, what its transactions did and how they depend on each other. Empty if the general search
    /// found the violations.
    pub proofs: Vec<TransactionProof>,
    /// The promised level, such as `serializable`.
    pub promise: String,
    /// The result for each level, strongest first. Empty if the history or the caller stated the
    /// promise.
    pub levels: Vec<LevelFinding>,
}

impl IsolationJudgement {
    /// Returns the strongest level that the history satisfies, if all levels were checked.
    #[must_use]
    pub fn strongest(&self) -> Option<&'static str> {
        self.levels.iter().find(|found| found.ruling == Ruling::Valid).map(|found| found.level)
    }

    /// Replaces the verdict with the result of the general search for a strictly serializable
    /// order.
    pub(super) fn decide_strict(&mut self, judgement: Judgement) {
        let strict = Level::StrictSerializable.name();
        for found in &mut self.levels {
            let is_decided = judgement.ruling == Ruling::Valid
                || judgement.ruling == Ruling::Invalid && found.level == strict;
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
        let judgement = &mut self.judgement;
        let message = sentence.trim_end_matches('.');
        judgement.message = match judgement.ruling {
            Ruling::Invalid => format!("{message}; {}", judgement.message),
            Ruling::Valid | Ruling::Unknown => message.to_owned(),
        };
        judgement.ruling = Ruling::Invalid;
        judgement.valid = 0;
        judgement.unknown.clear();
        let impossible: Vec<Violation> = impossible.iter().map(impossible_answer).collect();
        self.proofs.splice(0..0, vec![TransactionProof::default(); impossible.len()]);
        judgement.violations.splice(0..0, impossible);
        for found in &mut self.levels {
            found.ruling = Ruling::Invalid;
            found.reason = Some("impossible answer".to_owned());
        }
    }
}

fn impossible_answer((index, sentence): &(u64, String)) -> Violation {
    Violation {
        key: None,
        operations: vec![*index],
        earlier: None,
        by: IMPOSSIBLE,
        exact: true,
        steps: Vec::new(),
        blocked: Vec::new(),
        others: Vec::new(),
        sentences: vec![sentence.clone()],
    }
}

/// Whether a history satisfies a level.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LevelFinding {
    /// The level, such as `serializable`.
    pub level: &'static str,
    /// Whether the history satisfies it.
    pub ruling: Ruling,
    /// The anomaly that violates the level, such as `G2-item`, or the reason why the ruling is unknown.
    pub reason: Option<String>,
}

/// The checker's findings on a history.
pub(super) struct Findings<'a> {
    pub(super) data_type: DataType,
    pub(super) report: &'a Report,
    pub(super) names: &'a Names,
    /// The memory limit of the check, in bytes.
    pub(super) limit_bytes: u64,
    /// An example from the [`Rewrites`](super::collect::Rewrites), used to explain why a level is unknown.
    pub(super) rewritten_initial: Option<(KeyId, ValueId)>,
    /// Returns the operation of a transaction.
    pub(super) operation: &'a dyn Fn(TxnId) -> Option<&'a Operation>,
}

impl Findings<'_> {
    /// Returns the ruling on a level that was checked, with the reason if it is not valid.
    fn ruling(&self, level: Level) -> (Ruling, Option<String>) {
        let Some(found) = self.report.levels.iter().find(|found| found.level == level) else {
            return (Ruling::Unknown, None);
        };
        if let (Ruling::Unknown, None, Some((key, value))) =
            (found.ruling, found.undecided, self.rewritten_initial)
        {
            let (key, value) = (self.names.key_text(key), self.names.value_text(value));
            let reason = format!("{value}, the initial value of {key}, was also written to {key}");
            return (Ruling::Unknown, Some(reason));
        }
        let anomaly = found.anomaly.and_then(|place| self.report.anomalies.get(place));
        let reason = anomaly.map(|anomaly| anomaly.name());
        (found.ruling, reason.or_else(|| found.undecided.map(|undecided| self.reason(undecided))))
    }

    fn reason(&self, undecided: Undecided) -> String {
        match undecided {
            Undecided::WrittenTwice { key, value, writers } => {
                let (key, value) = (self.names.key_text(key), self.names.value_text(value));
                let [one, other] = writers.map(|txn| match (self.operation)(txn) {
                    Some(operation) => operation.index.to_string(),
                    None => "?".to_owned(),
                });
                format!(
                    "{value} was written to {key} more than once (operations {one} and {other}), so reads cannot be matched \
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

    fn levels(&self) -> Vec<LevelFinding> {
        let finding = |level: Level| {
            let (ruling, reason) = self.ruling(level);
            LevelFinding { level: level.name(), ruling, reason }
        };
        STRONGEST_FIRST.into_iter().map(finding).collect()
    }

    /// Returns the verdict on the promised level. Adds the findings on all levels if the promise was not stated.
    pub(super) fn judgement(&self, to_check: LevelsToCheck) -> IsolationJudgement {
        let LevelsToCheck { promise, is_stated } = to_check;
        let levels = if is_stated { Vec::new() } else { self.levels() };
        let (ruling, message) = self.verdict(&promise);
        let (violations, proofs) = match ruling {
            Ruling::Invalid => self.violations(&promise),
            Ruling::Unknown | Ruling::Valid => (Vec::new(), Vec::new()),
        };
        let unknown = (ruling == Ruling::Unknown).then(|| self.unknown(promise.sufficient));
        let judgement = Judgement {
            ruling,
            message,
            partitions: 1,
            valid: usize::from(ruling == Ruling::Valid),
            violations,
            unknown: unknown.flatten().into_iter().collect(),
            ..Judgement::default()
        };
        IsolationJudgement { judgement, proofs, promise: promise.name, levels }
    }

    fn verdict(&self, promise: &Promise) -> (Ruling, String) {
        let name = &promise.name;
        let (sufficient, reason) = self.ruling(promise.sufficient);
        let necessary = promise.necessary.map(|level| self.ruling(level));
        let reason = reason.unwrap_or_default();
        match (sufficient, necessary) {
            (Ruling::Valid, _) => (Ruling::Valid, format!("the transactions are {name}")),
            (_, Some((Ruling::Invalid, reason))) => {
                (Ruling::Invalid, format!("not {name}: {}", reason.unwrap_or_default()))
            }
            (Ruling::Unknown, _) => (Ruling::Unknown, reason),
            (Ruling::Invalid, _) => {
                let level = promise.sufficient;
                let message =
                    format!("{name} is not judged, and the stronger {level} is violated: {reason}");
                (Ruling::Unknown, message)
            }
        }
    }

    /// Returns the violations of the promised level, the worst first, each with its proof.
    fn violations(&self, promise: &Promise) -> (Vec<Violation>, Vec<TransactionProof>) {
        let Some(necessary) = promise.necessary else { return (Vec::new(), Vec::new()) };
        let anomalies = self.report.anomalies.iter();
        anomalies
            .filter(|anomaly| necessary.implies(anomaly.rules_out))
            .map(|anomaly| {
                let explainer = Explainer {
                    data_type: self.data_type,
                    names: self.names,
                    operation: self.operation,
                };
                explainer.explain(anomaly)
            })
            .unzip()
    }

    /// Returns the limit that left the level undecided, so that the caller can suggest a remedy.
    fn unknown(&self, level: Level) -> Option<UnknownKey> {
        let found = self.report.levels.iter().find(|found| found.level == level)?;
        let Some(Undecided::Halted(halt)) = found.undecided else { return None };
        Some(UnknownKey {
            key: None,
            reason: self.reason(Undecided::Halted(halt)),
            halt: Some(halt),
            declined: None,
            explored: 0,
            reached: format!("{level} was not decided"),
        })
    }
}

/// The placeholder reason for a stopped check. The caller replaces it with its own.
const STOPPED: &str = "the check was stopped";
