//! What checks record for the terminal, the report and the nights.
//!
//! The comments of the fields are published in `docs/reference/verdict.schema.json`.

use super::{Check, RaftRule};
use crate::checks::coverage::MomentCoverage;
use crate::checks::raft::{RaftProof, RuleCoverage};
use crate::explanation::{FaultBar, Origin, StoredEvidence};
use crate::failures::FailureKind;
use faults::Strike;
use history::{Nanos, NodeId};
use records::values::verdict::Verdict;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use workloads::{ModelViolation, Staleness};

/// Each check fills only some of these fields.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Details {
    // Any check
    /// The code of the first failure.
    pub(crate) reason: Option<String>,
    /// The nodes at which the first failure showed, if its proof has no operations.
    #[cfg_attr(test, schemars(with = "Option<Vec<String>>"))]
    pub(crate) nodes: Option<Vec<NodeId>>,
    /// The time of each violation, if the violations have no operations.
    #[cfg_attr(test, schemars(with = "Vec<u64>"))]
    pub(crate) moments: Vec<Nanos>,
    /// The warnings of `coverage` that may explain a failure.
    pub cause_warnings: Vec<String>,
    /// The kinds of failure that the check did not look for throughout the run.
    #[cfg_attr(test, schemars(with = "Vec<String>"))]
    pub(crate) untested_kinds: Vec<FailureKind>,
    /// What was left out although a pass does not need it, with the reason.
    pub(crate) unjudged: Vec<String>,
    /// Whether the message of a pass limits it, or has figures that the user asked for.
    #[serde(skip)]
    pub has_news: bool,

    // The story of the first failure
    /// A shorter form of `message`, if `exhibits` has the details.
    pub(crate) headline: Option<String>,
    /// The first rule of Raft, or guarantee of a simulation, that was broken, as a sentence.
    pub broken_rule: Option<String>,
    /// The last fault at a moment before the failure: the `node`, the `moment`, and whether the node was `in_restart`.
    /// `waited_ms` is how long the fault waited for that moment, and `delay_ms` at most how late it took effect.
    #[cfg_attr(test, schemars(with = "Option<serde_json::Value>"))]
    pub(crate) last_strike: Option<Strike>,
    /// The sentences under the headline. They only serve the terminal and the report.
    #[cfg_attr(test, schemars(with = "serde_json::Value"))]
    pub origin: Option<Origin>,
    /// The evidence for a crash, a stall or diverged replicas.
    pub exhibits: Option<Vec<Exhibit>>,
    /// What a built-in client sent and received for the operations of a proof.
    pub exchanges: Vec<Exchange>,
    /// For the first violations of a workload: the position of the `violation`, the `objects` concerned, and three
    /// operations. These are the `change` that was lost or contradicted, the `last_right` answer and the `first_wrong`
    /// one. Each has `operation`, `node`, `invoked` and `completed`.
    #[cfg_attr(test, schemars(with = "Vec<serde_json::Value>"))]
    pub(crate) failure_evidence: Vec<StoredEvidence>,
    /// The faults to draw with each explained violation: their captions, starts and ends.
    #[cfg_attr(test, schemars(with = "Vec<Vec<(String, u64, Option<u64>)>>"))]
    pub(crate) fault_bars: Vec<Vec<FaultBar>>,
    /// The violations whose explanation does not use the whole counterexample.
    pub(crate) shorter_proofs: Vec<usize>,
    /// Pairs of a violation and an operation that its explanation does not need.
    pub(crate) unneeded_operations: Vec<(usize, u64)>,
    /// Pairs of a violation and an answer that may be wrong in place of the culprit.
    pub(crate) rival_answers: Vec<(usize, u64)>,
    /// Pairs of a violation and the repeated request that it shows.
    #[cfg_attr(test, schemars(with = "Vec<(usize, (String, u64, Option<u64>))>"))]
    pub(crate) repeats: Vec<(usize, FaultBar)>,

    // The workload's check
    /// The consistency model that was judged.
    pub promise: Option<String>,
    /// The user's own model that judged the history.
    pub(crate) model: Option<String>,
    /// How many keys were judged.
    pub keys: Option<u64>,
    /// The algorithm that decided the only key.
    pub algorithm: Option<String>,
    /// How many keys each algorithm decided.
    pub algorithms: Option<String>,
    /// The results for single models or isolation levels, from strong to weak.
    pub levels: Vec<LevelResult>,
    /// The strongest model that holds, if the user stated no model and nothing was lost.
    pub(crate) advised_level: Option<String>,
    /// The proof for the weakest violated model, with `level`, `operations`, `headline` and `sentences`. `None` if that
    /// model is linearizability.
    #[cfg_attr(test, schemars(with = "Option<serde_json::Value>"))]
    pub(crate) weakest_violated: Option<ModelViolation>,
    /// How many `reads` were answered, and how many were `stale`. `median_ns` and `worst_ns` give the time since the
    /// first missed write, and `median_versions` and `worst_versions` the number of missed writes.
    #[cfg_attr(test, schemars(with = "Option<serde_json::Value>"))]
    pub(crate) staleness: Option<Staleness>,
    /// How many acknowledged writes are lost.
    pub(crate) lost_writes: u64,
    /// The first answers that did not fit their requests.
    pub wrong_answers: Vec<String>,

    /// In `crashes`: the exits that nothing explains.
    pub unexplained: Vec<String>,
    /// In `crashes`: whether the first crash is the report of a sanitizer.
    pub(crate) sanitizer: bool,
    /// In `crashes`: the upgrade or downgrade before the first unexplained exit.
    pub upgrade_step: Option<String>,
    /// In `crashes`: the observations that suggest a defect without proving it.
    pub(crate) leads: Vec<Remark>,

    /// In `recovery`: how long the slowest node took to recover.
    pub seconds: Option<f64>,
    /// In `recovery`: the time limit.
    pub limit_seconds: Option<f64>,
    /// In `recovery`: the start and the end of the period without faults in which the system was late.
    pub(crate) period_seconds: Option<(f64, f64)>,
    /// In `recovery`: the nodes of each bare majority that acknowledged writes during a random fault.
    #[cfg_attr(test, schemars(with = "Vec<String>"))]
    pub(crate) needed_nodes: Vec<NodeId>,
    /// In `recovery`: the nodes that answered a read after the first random fault. If a probe tells the leader, only its
    /// answers count.
    #[cfg_attr(test, schemars(with = "Vec<String>"))]
    pub(crate) served_nodes: Vec<NodeId>,

    /// In `coverage`: how long the longest fault lasted that had an effect.
    pub longest_fault_seconds: Option<f64>,
    /// In `coverage`: the hardest crash of all nodes at once.
    pub(crate) durability: Option<Durability>,
    /// In `coverage`: why the durability of a built-in system was not tested.
    pub(crate) durability_untested: Option<String>,
    /// In `coverage`: whether a power loss found all data already synced.
    pub(crate) all_synced: bool,
    /// In `coverage`: how many classes of faults were tested, and how many were available.
    pub(crate) classes: Option<ClassCounts>,
    /// In `coverage`: the classes that fit the system, but that this machine could not inject, with the reason. They
    /// count as `available`.
    pub(crate) unavailable: Vec<String>,
    /// In `coverage`: the classes of `--faults all` that this run did not choose.
    pub(crate) left_to_other_seeds: Vec<String>,
    /// In `coverage`: how many moments were seen and tested.
    pub(crate) crash_points: Option<MomentCoverage>,
    /// In `coverage`: false if neither the probes nor the writes show which node leads.
    pub(crate) leaders_observed: Option<bool>,

    /// In `power`: the functions that the system rejects.
    pub(crate) unsupported: Vec<String>,

    /// In `replicas`: what the system calls a place in its log, `index` or `revision`.
    pub position: Option<String>,

    /// In `raft`: the first violation of each rule.
    pub proofs: Vec<RaftProof>,
    /// In `raft`: the first violation of each rule that rests on a guess.
    pub suspicions: Vec<RaftProof>,
    /// In `raft`: how far each rule was judged.
    #[cfg_attr(test, schemars(with = "BTreeMap<String, RuleCoverage>"))]
    pub rules: BTreeMap<RaftRule, RuleCoverage>,

    /// In `revisions`: how many answers had a revision.
    pub(crate) answers: Option<u64>,

    /// In `states`: on how many crash states a server started.
    pub(crate) started: Option<u64>,
    /// In `states`: how many crash states proved nothing.
    pub(crate) undecided: Option<u64>,
    /// In `states`: the workload's check of the first crash state with a wrong answer. Its operations are those of that
    /// state's `trial.jsonl`.
    #[cfg_attr(test, schemars(with = "Option<super::publish::PublishedCheck>"))]
    pub trial: Option<Box<Check>>,
}

/// Whether an isolation level or a consistency model holds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LevelResult {
    pub(crate) level: String,
    #[cfg_attr(test, schemars(with = "String"))]
    pub(crate) verdict: Verdict,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<String>,
}

/// The hardest crash of all nodes that would have shown a lost write.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Durability {
    Untested,
    Crash,
    PowerLoss,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClassCounts {
    pub(crate) tested: usize,
    pub(crate) available: usize,
}

/// A sentence for people, with a stable code for programs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Remark {
    /// For a lead, `error` or `growth`.
    pub(crate) code: String,
    pub(crate) text: String,
}

/// A table or some quoted lines, under a title.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Exhibit {
    pub title: String,
    /// The rows, starting with the heads of the columns.
    pub table: Vec<Vec<String>>,
    /// The quoted lines of a log.
    pub lines: Vec<String>,
}

impl Exhibit {
    pub fn of_lines(title: String, lines: Vec<String>) -> Self {
        Self { title, lines, table: Vec::new() }
    }

    pub fn of_table(title: String, table: Vec<Vec<String>>) -> Self {
        Self { title, table, lines: Vec::new() }
    }
}

/// The requests and answers of one operation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Exchange {
    /// The operation as the history has it, such as `c2 → n1: read → 3`.
    pub operation: String,
    /// What was sent and received.
    pub lines: Vec<String>,
}

impl Exchange {
    /// Returns whether a request was sent again.
    pub fn has_repeat(&self) -> bool {
        let remark = format!("! {}", records::RepeatCounts::REMARK);
        self.lines.iter().any(|line| line.starts_with(&remark))
    }
}
