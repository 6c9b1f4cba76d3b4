//! The results of judging transactions by isolation levels.

use crate::FailureEvidence;
use checker::{CheckResult, Verdict, Violation};

/// The result of judging transactions.
#[derive(Clone, Debug)]
pub struct IsolationResult {
    /// The verdict on the promised level, with the violations that rule it out.
    pub judgement: CheckResult,
    /// For each violation, what its transactions did and how they depend on each other. Empty if the general search
    /// found the violations.
    pub proofs: Vec<TransactionProof>,
    /// The promised level, such as `serializable`.
    pub promise: String,
    /// The result for each level, strongest first. Empty if the history or the caller stated the
    /// promise.
    pub levels: Vec<LevelVerdict>,
}

/// The result of judging transactions, with what a user must be told besides.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct TransactionVerdict {
    /// The verdict on the promised level, and the findings on the others.
    pub isolation: IsolationResult,
    /// Writes that seem lost, and assumptions on which the verdict rests.
    pub warnings: Vec<String>,
    /// How many acknowledged writes the final reads lack. If there are any, they are the first violation.
    pub lost_writes: usize,
    /// Whether a list went on without an acknowledged append, and final reads do not settle whether it is lost.
    pub is_durability_in_doubt: bool,
    /// Whether the verdict is unknown only because the history shows too little.
    pub lacks_evidence: bool,
    pub(crate) summaries: Vec<AnomalySummary>,
}

impl TransactionVerdict {
    /// Returns the summary of one of the violations, if it is an anomaly or a lost commit.
    #[must_use]
    pub fn summary(&self, violation: &Violation) -> Option<&AnomalySummary> {
        self.summaries.iter().find(|summary| summary.sentences == violation.sentences)
    }
}

/// What went wrong in a violation of a rule or among transactions, in the user's terms.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AnomalySummary {
    /// What went wrong, in one line.
    pub headline: String,
    /// The transaction with the wrong read, by the index of its invocation. `None` if no single read is to blame.
    pub culprit: Option<u64>,
    /// A transaction that had ended before the culprit began, and that the culprit contradicts.
    pub contradicted: Option<u64>,
    /// What is wrong with the culprit's read, in a few words.
    pub objection: String,
    /// A shorter proof than the sentences of the violation. Empty if there is none.
    pub reasons: Vec<String>,
    /// The keys of the wrong reads. Empty if unknown.
    pub keys: Vec<String>,
    /// The proof of the violation that this summary belongs to.
    pub(crate) sentences: Vec<String>,
    pub(crate) name: Option<String>,
    pub(crate) evidence: FailureEvidence,
}

impl AnomalySummary {
    /// Returns the name of the anomaly, such as `G2-item`, if it has one.
    #[must_use]
    pub fn name(&self) -> Option<&str> {
        self.name.as_deref()
    }

    /// Returns whether the `reasons` tell another story than the steps of the violation.
    #[must_use]
    pub fn has_own_proof(&self) -> bool {
        self.reasons.first().is_some_and(|first| Some(first) != self.sentences.first())
    }

    /// Returns the last right answer and the first wrong one.
    #[must_use]
    pub fn evidence(&self) -> &FailureEvidence {
        &self.evidence
    }
}

impl From<IsolationResult> for TransactionVerdict {
    fn from(isolation: IsolationResult) -> Self {
        Self {
            isolation,
            warnings: Vec::new(),
            lost_writes: 0,
            is_durability_in_doubt: false,
            lacks_evidence: false,
            summaries: Vec::new(),
        }
    }
}

impl IsolationResult {
    /// Returns the strongest level that the history satisfies, if all levels were checked.
    #[must_use]
    pub fn strongest(&self) -> Option<&'static str> {
        self.levels.iter().find(|found| found.ruling == Verdict::Valid).map(|found| found.level)
    }
}

/// Whether a history satisfies a level.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LevelVerdict {
    /// The level, such as `serializable`.
    pub level: &'static str,
    /// Whether the history satisfies it.
    pub ruling: Verdict,
    /// The anomaly that violates the level, such as `G2-item`, or the reason why the verdict is unknown.
    pub reason: Option<String>,
}

/// What the transactions of a violation did, and how they depend on each other.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TransactionProof {
    /// A description of each transaction, such as `T1  read key x → [1]`. A wrong read stands between `»` and `«`.
    /// Long transactions and lists are shortened to what the proof needs.
    pub operations: Vec<String>,
    /// The dependencies of a cycle: each transaction came before the next, and the last before the first. Empty if the
    /// violation is not a cycle.
    pub cycle: Vec<Dependency>,
}

/// Why one operation came before another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dependency {
    /// The earlier operation, by the index of its invocation.
    pub from: u64,
    /// The later operation.
    pub to: u64,
    /// The kind of the dependency with its key, such as `rw x`. See `docs/reference/workloads.md`.
    pub why: String,
}
