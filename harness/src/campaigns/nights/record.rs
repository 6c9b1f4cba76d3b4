//! The record that a night keeps of each run. The summary page needs nothing else, so run folders may be deleted.

use super::entry::KnownEntries;
use super::plan::{RunId, system};
use crate::campaigns::batch::RunCommand;
use faults::Receipt;
use records::RunFolder;
use records::logs::LogReader;
use records::values::text::{label, without_colours};
use report::exhibits::plain_lines;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use verdict::failures::{FailureKind, Finding, Reach, distinct};
use verdict::judging::{read_cluster_events, read_plan};
use verdict::{Check, CheckName, Doubt, Subject, Verdict, VerdictDocument, Violation, explanation};

/// How many lines of a proof are kept, and how many characters of each.
const PROOF_LINES: usize = 8;
const LINE_LIMIT: usize = 300;
/// How many bytes of each line of a log are compared with a pattern.
const SEARCHED_BYTES: u64 = 1 << 16;

/// A finding of a run, with the start of its proof.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct RecordedFailure {
    #[serde(flatten)]
    pub(crate) failure: Finding,
    pub(super) proof: Vec<String>,
    /// The promise that was broken. Empty if the failure is not proven.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) promise: String,
    /// The classes of the failure's suspects, which are the likeliest faults in or before its window.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) suspect_classes: BTreeSet<String>,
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
    /// The size of the cluster, which the seed may have chosen. `None` if unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) nodes: Option<u16>,
    pub(crate) verdict: Verdict,
    pub(crate) headline: String,
    /// The value of `--faults`, if the night has steered the run away from some classes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) faults: Option<String>,
    /// Empty unless the default rate was too high. The last entry is the rate that the run had.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) lowered_rates: Vec<u32>,
    /// Whether the run gave up the timers of fast rounds, because the machine was too busy.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_slower_timers: bool,
    /// The first finding of each failure, the gravest first, and then the later ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) failures: Vec<RecordedFailure>,
    /// For each pattern in the plan's `[[known]]`, whether a node has logged such a line. Crashes do not need that.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) logged: BTreeMap<String, bool>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) doubts: Vec<Doubt>,
    /// What the run makes up for in the other runs of its combination.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) tested: BTreeSet<Subject>,
    /// Which failures the run could have shown.
    pub(crate) reach: Reach,
    /// The classes of `--faults all` that the run left to other seeds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) unchosen: Vec<String>,
    /// The time from the start of the nodes to the last event.
    pub(crate) seconds: f64,
    /// How long the system needed to serve clients after the last fault.
    pub(crate) recovery_seconds: Option<f64>,
    pub(crate) operations: u64,
    pub(crate) leader_changes: u64,
    /// Whether no node reported that it leads, so that `leader_changes` says nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) leaders_unobserved: bool,
    pub(crate) injected_faults: u64,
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
        let found = &document.findings();
        let receipts = match &folder {
            Some(folder) if !found.is_empty() => read_cluster_events(folder).0,
            _ => Vec::new(),
        };

        let plan = folder.as_ref().and_then(|folder| read_plan(folder).ok());
        let nodes = plan.as_ref().map(|plan| plan.nodes);
        // The command of a replay has no seed.
        let seed = command.value("seed").map(str::to_owned);
        let seed = seed.or(plan.as_ref().map(|plan| plan.seed.to_string()));
        let slowed = plan.iter().filter(|plan| plan.load.has_lower_rate);

        let recovery = document.checks.iter().find(|check| check.is(CheckName::Recovery));
        let effective = Vec::from_iter(
            document.coverage.faults.iter().filter(|(_, class)| class.effective > 0),
        );
        let workload = plan.as_ref().map_or("", |plan| &plan.workload);

        let mut doubts = Vec::from_iter(document.doubts().cloned());
        if document.checks.is_empty() {
            doubts.push(Doubt::suspicious(
                "the run has no verdict",
                "`harness check RUN` judges what it recorded",
            ));
        }
        // The run that makes up for untested work may have been steered to other classes.
        if doubts.iter().any(|doubt| doubt.subject() == Some(&Subject::Work)) {
            for subject in document.checks.iter().flat_map(|check| &check.tested) {
                let Subject::Fault(class) = subject else { continue };
                let text = format!("the run met {class}, but its work was not tested");
                doubts.push(Doubt::untested(subject.clone(), text, "add `seeds`"));
            }
        }
        for doubt in &mut doubts {
            doubt.text = label(&doubt.text, LINE_LIMIT);
        }

        Self {
            id,
            seed: seed.unwrap_or_default(),
            folder: document.run.clone(),
            system: system(command),
            nodes,
            verdict: document.verdict,
            headline: explanation::headline(document),
            faults: None,
            lowered_rates: slowed.map(|plan| plan.rate_per_second).collect(),
            has_slower_timers: plan.as_ref().is_some_and(|plan| plan.has_slower_timers),
            failures: recorded_failures(found, document, workload, &receipts),
            logged: BTreeMap::new(),
            doubts,
            tested: document.tested(),
            reach: Reach::of(document),
            unchosen: document.unchosen_classes(),
            seconds: document.seconds.run,
            recovery_seconds: recovery.and_then(|check| check.details.seconds),
            operations: document.totals().total(),
            leader_changes: document.coverage.leader_changes,
            leaders_unobserved: document.leader_changes().is_none(),
            injected_faults: document.coverage.faults.values().map(|class| class.injected).sum(),
            effective_faults: effective.iter().map(|(_, class)| class.effective).sum(),
            effective_classes: effective.into_iter().map(|(name, _)| name.clone()).collect(),
            unavailable: document.unavailable_classes(),
            moments: document.moments().map(|moments| [moments.seen, moments.struck]),
            is_bug_triggered: document.coverage.marks.values().any(|mark| mark.triggered > 0),
        }
    }

    /// Searches the logs of a failed run for the patterns of the `known` entries. The folder may be deleted later.
    pub(crate) fn search_logs(&mut self, known: &KnownEntries, folder: &RunFolder) {
        let entries = known.keys().filter(|entry| !entry.has_crash_pattern());
        let mut unseen =
            Vec::from_iter(entries.filter_map(|entry| Some(entry.log.as_ref()?.regex())));
        if self.failures.is_empty() || unseen.is_empty() {
            return;
        }

        // Count every pattern as logged at first. The last line corrects those that no line has matched.
        self.logged.extend(unseen.iter().map(|log| (log.as_str().to_owned(), true)));
        for mut reader in folder.logs().iter().flat_map(|log| LogReader::open(log, SEARCHED_BYTES))
        {
            while !unseen.is_empty()
                && let Ok(Some(line)) = reader.next_line()
            {
                let text = String::from_utf8_lossy(&line.bytes);
                let text = without_colours(text.trim_end());
                unseen.retain(|log| !log.is_match(text.as_bytes()));
            }
        }
        self.logged.extend(unseen.iter().map(|log| (log.as_str().to_owned(), false)));
    }

    pub(super) fn distinct_failures(&self) -> Vec<Finding> {
        distinct(self.failures.iter().map(|recorded| &recorded.failure))
            .into_iter()
            .cloned()
            .collect()
    }
}

fn recorded_failures(
    found: &[&Finding],
    document: &VerdictDocument,
    workload: &str,
    receipts: &[Receipt],
) -> Vec<RecordedFailure> {
    let mut recorded = Vec::new();
    for &failure in found {
        let Some(check) = failure.check_in(document) else { continue };
        let first_of_check = found.iter().find(|other| other.check == failure.check);
        // The exhibits of a check show only its first failure.
        let exhibits =
            if first_of_check == Some(&failure) { std::slice::from_ref(check) } else { &[] };

        let headline = label(&failure.headline, LINE_LIMIT);
        let suspects = receipts.iter().filter(|receipt| failure.suspects.contains(&receipt.id));
        recorded.push(RecordedFailure {
            failure: Finding { headline, ..failure.clone() },
            proof: short_proof(failure.violation_in(document), exhibits),
            promise: broken_promise(failure, check, workload),
            suspect_classes: suspects.map(|receipt| receipt.fault.clone()).collect(),
        });
    }
    recorded
}

fn broken_promise(failure: &Finding, check: &Check, workload: &str) -> String {
    if failure.verdict != Verdict::Invalid {
        return String::new();
    }
    let mut own = check.clone();
    // A check has the reason of its first violation.
    if let FailureKind::Reason(reason) = failure.signature.kind
        && failure.violation != Some(0)
    {
        own.set_reason(Some(reason));
    }
    explanation::promise(&own, workloads::by_name(workload))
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
}
