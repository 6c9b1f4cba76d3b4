//! What checks record for the terminal, the report and the nights. `docs/reference/verdict.md` describes each field.

use super::RaftRule;
use crate::verdicts::checks::coverage::MomentCoverage;
use crate::verdicts::checks::raft::{RaftProof, RuleCoverage};
use crate::verdicts::explanation::{FaultBar, Origin, StoredEvidence};
use crate::verdicts::failures::FailureKind;
use faults::Strike;
use history::{Nanos, NodeId};
use records::values::verdict::Verdict;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use workloads::{ModelViolation, Staleness};

/// Each check fills only some of these fields.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Details {
    // Any check
    /// The code of a [`Reason`](super::Reason).
    pub(crate) reason: Option<String>,
    pub(crate) nodes: Option<Vec<NodeId>>,
    pub(crate) moments: Vec<Nanos>,
    pub(crate) cause_warnings: Vec<String>,
    pub(crate) untested_kinds: Vec<FailureKind>,
    /// What was left out although a pass does not need it, with the reason.
    pub(crate) unjudged: Vec<String>,
    /// Whether the message of a pass limits it, or has figures that the user asked for.
    #[serde(skip)]
    pub(crate) has_news: bool,

    // The story of the first failure
    pub(crate) headline: Option<String>,
    pub(crate) broken_rule: Option<String>,
    pub(crate) last_strike: Option<Strike>,
    pub(crate) origin: Option<Origin>,
    pub(crate) exhibits: Option<Vec<Exhibit>>,
    pub(crate) exchanges: Vec<Exchange>,
    pub(crate) failure_evidence: Vec<StoredEvidence>,
    /// The faults to draw with each explained violation.
    pub(crate) fault_bars: Vec<Vec<FaultBar>>,
    /// The violations whose explanation does not use the whole counterexample.
    pub(crate) shorter_proofs: Vec<usize>,
    /// Pairs of a violation and an operation that its explanation does not need.
    pub(crate) unneeded_operations: Vec<(usize, u64)>,
    /// Pairs of a violation and an answer that may be wrong in place of the culprit.
    pub(crate) rival_answers: Vec<(usize, u64)>,
    /// Pairs of a violation and the repeated request that it shows.
    pub(crate) repeats: Vec<(usize, FaultBar)>,

    // The workload's check
    pub(crate) promise: Option<String>,
    pub(crate) model: Option<String>,
    pub keys: Option<u64>,
    pub(crate) algorithm: Option<String>,
    pub(crate) algorithms: Option<String>,
    pub(crate) levels: Vec<LevelResult>,
    pub(crate) advised_level: Option<String>,
    pub(crate) weakest_violated: Option<ModelViolation>,
    pub(crate) staleness: Option<Staleness>,
    pub(crate) lost_writes: u64,
    pub(crate) wrong_answers: Vec<String>,

    // `crashes`
    pub(crate) unexplained: Vec<String>,
    pub(crate) sanitizer: bool,
    pub(crate) upgrade_step: Option<String>,
    pub(crate) leads: Vec<Remark>,

    // `recovery`
    pub seconds: Option<f64>,
    pub(crate) limit_seconds: Option<f64>,
    pub(crate) period_seconds: Option<(f64, f64)>,

    // `coverage`
    pub(crate) durability: Option<Durability>,
    pub(crate) durability_untested: Option<String>,
    pub(crate) all_synced: bool,
    pub(crate) classes: Option<ClassCounts>,
    pub(crate) unavailable: Vec<String>,
    pub(crate) left_to_other_seeds: Vec<String>,
    pub(crate) crash_points: Option<MomentCoverage>,
    pub(crate) leaders_observed: Option<bool>,

    // `power`
    pub(crate) unsupported: Vec<String>,

    // `replicas`
    pub(crate) position: Option<String>,

    // `raft`
    pub(crate) proofs: Vec<RaftProof>,
    pub(crate) suspicions: Vec<RaftProof>,
    pub(crate) rules: BTreeMap<RaftRule, RuleCoverage>,

    // `revisions`
    pub(crate) answers: Option<u64>,

    // `states`
    pub(crate) started: Option<u64>,
    pub(crate) undecided: Option<u64>,
}

/// Whether an isolation level or a consistency model holds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct LevelResult {
    pub(crate) level: String,
    pub(crate) verdict: Verdict,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<String>,
}

/// The hardest crash of all nodes that would have shown a lost write.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Durability {
    Untested,
    Crash,
    PowerLoss,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct ClassCounts {
    pub(crate) tested: usize,
    pub(crate) available: usize,
}

/// A sentence for people, with a stable code for programs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Remark {
    pub(crate) code: String,
    pub(crate) text: String,
}

/// A table or some quoted lines, under a title.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Exhibit {
    pub(crate) title: String,
    /// The rows, starting with the heads of the columns.
    pub(crate) table: Vec<Vec<String>>,
    pub(crate) lines: Vec<String>,
}

/// The requests and answers of one operation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Exchange {
    /// The operation as the history has it, such as `c2 → n1: read → 3`.
    pub(crate) operation: String,
    pub(crate) lines: Vec<String>,
}
