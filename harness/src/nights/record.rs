//! The record that a night keeps of each run. The summary page needs nothing else, so run folders may be deleted.

use super::plan::{RunId, system};
use super::symptom::{self, Symptom, suspects};
use crate::batch::RunCommand;
use reader::output::exhibits::plain_lines;
use reader::verdicts::ClassTests;
use reader::verdicts::failures::{DistinctFailure, Reach, failures};
use reader::verdicts::judging::read_plan;
use reader::verdicts::{Check, CheckName, Verdict, VerdictDocument, Violation, explanation};
use records::RunFolder;
use records::values::text::label;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// How many lines of a proof are kept, and how many characters of each.
const PROOF_LINES: usize = 8;
const LINE_LIMIT: usize = 300;

/// A failure of a run, with the start of its proof.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct RecordedFailure {
    #[serde(flatten)]
    pub(crate) failure: DistinctFailure,
    pub(super) proof: Vec<String>,
    /// The symptoms under which earlier releases would have counted the failure. Never empty.
    pub(super) symptoms: Vec<Symptom>,
}

/// The result of one run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct RunRecord {
    #[serde(flatten)]
    pub(crate) id: RunId,
    pub(crate) seed: String,
    /// The name of the run folder; empty if the run did not start.
    pub(crate) folder: String,
    /// The system name plus the flags that select a variant of it, such as `postgres serializable`.
    pub(crate) system: String,
    pub(crate) verdict: Verdict,
    pub(crate) headline: String,
    /// The value of `--faults`, if the night has steered the run away from some classes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) faults: Option<String>,
    /// The distinct failures, the gravest first. Old journals have only symptoms.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) failures: Vec<RecordedFailure>,
    /// Which failures the run could have shown. `None` in old journals.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) reach: Option<Reach>,
    /// Which classes the run has tested. `None` if anything else is undecided.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) classes: Option<ClassTests>,
    pub(super) symptoms: Vec<Symptom>,
    /// For each symptom, a headline and the start of its proof. Old journals have no proofs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) proofs: Vec<Vec<String>>,
    /// The message of the first check that came to no decision, which an invalid verdict would hide.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) undecided: Option<String>,
    /// The verdicts of all such checks, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) undecided_checks: BTreeMap<String, Verdict>,
    /// The classes of the faults before the violation, the most recent first. Only old ids need them.
    pub(crate) suspects: Vec<String>,
    /// The time from the start of the nodes to the last event.
    pub(crate) seconds: f64,
    /// How long the system needed to serve clients after the last fault.
    pub(crate) recovery_seconds: Option<f64>,
    pub(crate) operations: u64,
    pub(crate) leader_changes: u64,
    /// Whether no node reported that it leads, so that `leader_changes` says nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) leaders_unobserved: bool,
    pub(crate) effective_faults: u64,
    /// The classes of the faults that had an effect.
    pub(crate) effective_classes: BTreeSet<String>,
    /// Which classes the machine could not inject, and why.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) unavailable: Vec<String>,
    /// Whether a seeded bug changed the behaviour of a node.
    pub(crate) is_bug_triggered: bool,
    /// How many moments had been seen and struck by the end of this run, with those of earlier runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) moments: Option<[usize; 2]>,
}

impl RunRecord {
    /// Summarizes a run whose folder is in `runs`.
    pub(crate) fn new(
        id: RunId,
        command: &RunCommand,
        document: &VerdictDocument,
        runs: &Path,
    ) -> Self {
        let folder = RunFolder::open(&runs.join(&document.run)).ok();
        // The plan and the suspects are needed only to describe a violation.
        let failed_folder = if document.verdict == Verdict::Invalid { folder } else { None };
        let plan = failed_folder.as_ref().and_then(|folder| read_plan(folder).ok());
        let recovery = document.checks.iter().find(|check| check.is(CheckName::Recovery));
        let effective = Vec::from_iter(
            document.coverage.faults.iter().filter(|(_, class)| class.effective > 0),
        );
        let workload = plan.as_ref().map_or("", |plan| &plan.workload);
        let (symptoms, failed_checks): (Vec<_>, Vec<_>) =
            symptom::all(document, workload).into_iter().unzip();
        let is_undecided =
            |check: &&Check| matches!(check.verdict, Verdict::Unknown | Verdict::Error);
        let undecided = Vec::from_iter(document.checks.iter().filter(is_undecided));
        Self {
            id,
            seed: command.value("seed").unwrap_or_default().to_owned(),
            folder: document.run.clone(),
            system: system(command),
            verdict: document.verdict,
            headline: explanation::headline(document),
            faults: None,
            failures: recorded_failures(document, workload),
            reach: Some(Reach::of(document)),
            classes: document.class_tests(),
            symptoms,
            proofs: failed_checks.into_iter().map(proof_of_symptom).collect(),
            undecided: undecided.first().map(|check| label(&check.message, LINE_LIMIT)),
            undecided_checks: undecided
                .iter()
                .map(|check| (check.name.clone(), check.verdict))
                .collect(),
            suspects: failed_folder.map(|folder| suspects(&folder, document)).unwrap_or_default(),
            seconds: document.seconds.run,
            recovery_seconds: recovery.and_then(|check| check.facts.get("seconds")?.as_f64()),
            operations: document.totals().total(),
            leader_changes: document.coverage.leader_changes,
            leaders_unobserved: document.leader_changes().is_none(),
            effective_faults: effective.iter().map(|(_, class)| class.effective).sum(),
            effective_classes: effective.into_iter().map(|(name, _)| name.clone()).collect(),
            unavailable: document.unavailable_classes(),
            moments: document.moments().map(|moments| [moments.seen, moments.struck]),
            is_bug_triggered: document.coverage.marks.values().any(|mark| mark.triggered > 0),
        }
    }

    /// Returns the class of the last fault before the violation, as an old id names it.
    pub(super) fn last_suspect(&self) -> &str {
        self.suspects.first().map_or("none", String::as_str)
    }

    pub(super) fn distinct_failures(&self) -> Vec<DistinctFailure> {
        self.failures.iter().map(|recorded| recorded.failure.clone()).collect()
    }

    /// Returns whether the run was tested completely, and passed this check.
    pub(super) fn has_passed(&self, check: &str) -> bool {
        // An old journal does not say whether a failure ended the run early.
        let is_complete = self.undecided.is_none() && self.proofs.len() == self.symptoms.len();
        is_complete && self.symptoms.iter().all(|symptom| symptom.check != check)
    }
}

fn recorded_failures(document: &VerdictDocument, workload: &str) -> Vec<RecordedFailure> {
    let all = failures(document);
    let mut recorded = Vec::new();
    for failure in &all {
        let Some(check) = failure.check_in(document) else { continue };
        let of_check = Vec::from_iter(all.iter().filter(|other| other.check == failure.check));
        // The exhibits of a check show only its first failure.
        let exhibits = if of_check[0] == failure { std::slice::from_ref(check) } else { &[] };
        let headline = label(&failure.headline, LINE_LIMIT);
        recorded.push(RecordedFailure {
            failure: DistinctFailure { headline, ..failure.clone() },
            proof: short_proof(failure.violation_in(document), exhibits),
            symptoms: symptom::of_failure(failure, &of_check, check, workload),
        });
    }
    recorded
}

/// Returns the headline of a check, followed by the first lines of its proof.
fn proof_of_symptom(check: Check) -> Vec<String> {
    let mut lines = short_proof(check.violations.first(), std::slice::from_ref(&check));
    let headline = explanation::headline(&VerdictDocument::of("", vec![check]));
    lines.insert(0, label(&headline, LINE_LIMIT));
    lines
}

/// Returns the first lines of the explanation of a violation, and of the exhibits of `checks`.
fn short_proof(violation: Option<&Violation>, checks: &[Check]) -> Vec<String> {
    let explained = violation.and_then(|violation| violation.explanation.as_ref());
    let mut lines = explained.map(|explanation| explanation.reasons.clone()).unwrap_or_default();
    lines.extend(plain_lines(checks));
    if lines.len() > PROOF_LINES {
        lines.truncate(PROOF_LINES - 1);
        lines.push("The report has the rest of the proof.".to_owned());
    }
    lines.iter().map(|line| label(line, LINE_LIMIT)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_with_shards_is_another_system() {
        assert_eq!(system(&RunCommand::default()), "reference");
        assert_eq!(system(&RunCommand::default().with("shards", 4)), "reference shards");
    }

    #[test]
    fn a_skipped_fault_is_no_suspect() {
        let root = tempfile::tempdir().unwrap();
        let folder = RunFolder::at(root.path());
        let kill = serde_json::json!({"id": 1, "fault": "kill", "target": "one", "nodes": ["n1"],
            "injected": 1, "evidence": null, "effective": false, "reason": ""});
        let skipped = kill.to_string().replace("kill", "pause").replace("\"n1\"", "");
        std::fs::write(folder.faults(), format!("{{\"faults\":1}}\n{kill}\n{skipped}\n")).unwrap();
        assert_eq!(suspects(&folder, &VerdictDocument::of("run", Vec::new())), ["kill"]);
    }
}
