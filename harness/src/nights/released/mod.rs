//! Keeps the journals and ids of releases up to 0.6 working, which had symptoms in place of signatures.
//!
//! `symptom` computes what those releases would have recorded, for the fields of the journal and for the ids in plans.
//! This file converts their records when a journal is read, and `ids` decides what their ids accept. The ids of later
//! releases are the `former_ids` of a failure.

mod ids;
mod symptom;

pub(super) use ids::{has_id, listed_ids};

use super::groups::Occurrence;
use super::record::{RecordedFailure, RunRecord, headline_of, short_proof};
use reader::verdicts::failures::{DistinctFailure, FailureKind, Gravity, Signature};
use reader::verdicts::{Check, Verdict, VerdictDocument};
use records::RunFolder;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::OnceLock;
use symptom::Symptom;

/// The released fields of a run in a journal.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct RunFields {
    symptoms: Vec<Symptom>,
    /// For each symptom, a headline and the start of its proof. The oldest journals have none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    proofs: Vec<Vec<String>>,
    /// The classes of the faults before the violation, the most recent first.
    pub(super) suspects: Vec<String>,
}

impl RunFields {
    /// `folder` is that of an invalid run.
    pub(super) fn new(
        document: &VerdictDocument,
        workload: &str,
        folder: Option<&RunFolder>,
    ) -> Self {
        let mut symptoms = Vec::new();
        let mut proofs = Vec::new();
        for (symptom, check) in symptom::all(document, workload) {
            let mut lines = short_proof(check.violations.first(), std::slice::from_ref(&check));
            lines.insert(0, headline_of(&check));
            symptoms.push(symptom);
            proofs.push(lines);
        }
        let suspects = folder.map(|folder| symptom::suspects(folder, document));
        Self { symptoms, proofs, suspects: suspects.unwrap_or_default() }
    }

    /// Returns the class of the last fault before the violation, as an old id names it.
    fn last_suspect(&self) -> &str {
        self.suspects.first().map_or("none", String::as_str)
    }
}

/// The released fields of a failure in a journal.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct FailureFields {
    /// Empty only in a damaged journal, which is refused.
    symptoms: Vec<Symptom>,
}

/// The released fields of a failure in `night.json`.
#[derive(Debug, Serialize)]
pub(super) struct RowFields<'a>(&'a Symptom);

impl FailureFields {
    /// `failures` are all those of `check`.
    pub(super) fn new(
        failure: &DistinctFailure,
        failures: &[&DistinctFailure],
        check: &Check,
        workload: &str,
    ) -> Self {
        Self { symptoms: symptom::of_failure(failure, failures, check, workload) }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.symptoms.is_empty()
    }

    pub(super) fn in_row(&self) -> RowFields<'_> {
        RowFields(&self.symptoms[0])
    }
}

impl RunRecord {
    /// Adds what the record of an earlier release has only in its symptoms.
    pub(super) fn upgraded(mut self) -> Self {
        for recorded in self.failures.iter_mut().filter(|recorded| recorded.promise.is_empty()) {
            let first = recorded.released.symptoms.first();
            recorded.promise = first.map(|symptom| symptom.promise.clone()).unwrap_or_default();
        }
        // A record that already explains its verdict needs no conversion.
        if self.findings().any(|recorded| recorded.failure.verdict == self.verdict) {
            return self;
        }
        let converted =
            Vec::from_iter((0..self.released.symptoms.len()).map(|at| self.convert(at)));
        match self.verdict {
            Verdict::Invalid => self.failures.extend(converted),
            _ => self.obstacle = converted.into_iter().next(),
        }
        self
    }

    /// Makes a failure of the symptom at `position`.
    fn convert(&self, position: usize) -> RecordedFailure {
        let symptom = &self.released.symptoms[position];
        let lines = self.released.proofs.get(position).and_then(|lines| lines.split_first());
        let (headline, proof) = lines.unwrap_or((&self.headline, &[]));
        let signature = match self.verdict {
            Verdict::Invalid => Signature::new(symptom.check.clone().into(), symptom.identity()),
            _ => Signature::new(FailureKind::Undecided, &symptom.check),
        };

        // Only the headline told a loss from other failures.
        let is_loss = headline.contains(" is lost");
        let gravity = if is_loss { Gravity::DataLoss } else { Gravity::WrongAnswer };
        let failure = DistinctFailure {
            check: symptom.check.clone(),
            verdict: self.verdict,
            headline: headline.clone(),
            ..DistinctFailure::new(signature, gravity, &symptom.kind)
        };

        RecordedFailure {
            failure,
            proof: proof.to_vec(),
            promise: symptom.promise.clone(),
            suspect_classes: BTreeSet::new(),
            old_log: OnceLock::new(),
            released: FailureFields { symptoms: vec![symptom.clone()] },
        }
    }

    /// Returns whether the run was tested completely, and passed this check.
    pub(super) fn has_passed(&self, check: &str) -> bool {
        let RunFields { symptoms, proofs, .. } = &self.released;
        // The oldest journals do not say whether a failure ended the run early.
        let is_complete = self.undecided.is_none() && proofs.len() == symptoms.len();
        is_complete && symptoms.iter().all(|symptom| symptom.check != check)
    }
}

impl Occurrence<'_> {
    /// Returns whether this violation was converted from a symptom, and so has no real signature.
    pub(super) fn is_converted(&self) -> bool {
        self.run.reach.is_none() && self.failure.verdict == Verdict::Invalid
    }

    /// Returns the first part of the old id of a converted violation.
    pub(super) fn converted_name(&self) -> String {
        self.old_hash(&self.symptoms()[0])
    }

    /// Returns the old id of a converted violation.
    pub(super) fn converted_id(&self) -> String {
        format!("{}-{}", self.converted_name(), self.run.released.last_suspect())
    }

    /// Returns whether an earlier release would have recorded this occurrence as it recorded the converted `old`.
    pub(super) fn continues_converted(&self, old: &Occurrence<'_>) -> bool {
        let needs_headline = !self.is_converted() && self.symptoms()[0].may_hide_loss();
        self.symptoms().iter().any(|symptom| symptom.is_same(&old.symptoms()[0]))
            && (!needs_headline || is_loss(self.failure) == is_loss(old.failure))
    }

    fn symptoms(&self) -> &[Symptom] {
        &self.recorded.released.symptoms
    }

    fn old_hash(&self, symptom: &Symptom) -> String {
        symptom.hash(self.run.verdict, &self.run.system, self.night.command(self.run))
    }
}

fn is_loss(failure: &DistinctFailure) -> bool {
    failure.gravity == Gravity::DataLoss
}
