//! Groups the runs that did not pass by their cause: one symptom of one system, after one class of faults.
//!
//! A run usually has several faults before its failure, and may have several symptoms, so grouping is a greedy set
//! cover: the cause that matches the most remaining runs gets the next row. Ties go to the fault that came closest to
//! the failures. If a symptom has appeared without any fault, that cause matches all runs with the symptom.
//!
//! The fault of a cause is only a suspect. `harness shrink` finds out which faults are needed.

use super::journal::NightJournal;
use super::record::RunRecord;
use crate::commands::batch::Symptom;
use reader::verdicts::Verdict;
use serde::Serialize;
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// What the runs of one row have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct Cause<'a> {
    pub(super) verdict: Verdict,
    pub(super) system: &'a str,
    #[serde(flatten)]
    pub(super) symptom: &'a Symptom,
    /// `None` if the symptom needs no fault, or if the runs are not invalid.
    pub(super) fault: Option<&'a str>,
}

impl<'a> Cause<'a> {
    /// Returns the candidate causes of a run.
    fn candidates(run: &'a RunRecord) -> impl Iterator<Item = Self> {
        run.symptoms.iter().flat_map(move |symptom| {
            let faults = run.suspects.iter().map(|class| Some(class.as_str()));
            let faults = faults.chain(run.suspects.is_empty().then_some(None));
            faults.map(move |fault| Self {
                verdict: run.verdict,
                system: &run.system,
                symptom,
                fault,
            })
        })
    }

    fn shares_symptom(&self, run: &RunRecord) -> bool {
        run.verdict == self.verdict
            && run.system == self.system
            && run.symptoms.iter().any(|one| one.is_same(self.symptom))
    }

    /// Returns how many other fault classes came between this cause's fault and the failure, or `None` if the run does
    /// not match.
    fn distance(&self, run: &RunRecord) -> Option<usize> {
        let position = |fault| run.suspects.iter().position(|class| class == fault);
        self.shares_symptom(run).then(|| self.fault.map_or(Some(0), position))?
    }

    /// Returns the label for the fault under which the symptom appeared.
    pub(super) fn fault_text(&self) -> &str {
        self.fault.unwrap_or(if self.verdict == Verdict::Invalid { "none needed" } else { "–" })
    }
}

/// A cause with its runs.
#[derive(Debug, Serialize)]
pub(super) struct CauseRow<'a> {
    #[serde(flatten)]
    pub(super) cause: Cause<'a>,
    /// The start time of the earliest night with this cause; `None` if the cause is new.
    pub(super) first_seen: Option<&'a str>,
    /// How many earlier nights had this cause.
    pub(super) earlier_nights: usize,
    /// The kinds of the other symptoms of these runs.
    pub(super) also: BTreeSet<&'a str>,
    /// The runs, never empty. The shortest comes first, because it is the easiest to read.
    pub(super) runs: Vec<&'a RunRecord>,
}

impl<'a> CauseRow<'a> {
    fn new(cause: Cause<'a>, mut runs: Vec<&'a RunRecord>, earlier: &'a [NightJournal]) -> Self {
        runs.sort_by(|a, b| a.seconds.total_cmp(&b.seconds).then(a.id.cmp(&b.id)));
        let others =
            runs.iter().flat_map(|run| &run.symptoms).filter(|one| !one.is_same(cause.symptom));
        let also = others.map(|symptom| symptom.kind.as_str()).collect();
        let mut row = Self { cause, first_seen: None, earlier_nights: 0, also, runs };
        let known: Vec<_> = earlier.iter().filter(|night| row.appears_in(&night.runs)).collect();
        row.first_seen = known.iter().map(|night| night.header.started.as_str()).min();
        row.earlier_nights = known.len();
        row
    }

    /// Returns whether any of `others`, the runs of another night, could be grouped into this row.
    pub(super) fn appears_in(&self, others: &[RunRecord]) -> bool {
        let is_common = |class| self.runs.iter().all(|run| run.suspects.contains(class));
        others.iter().filter(|other| self.cause.shares_symptom(other)).any(|other| {
            self.cause.fault.is_none()
                || other.suspects.is_empty()
                || other.suspects.iter().any(is_common)
        })
    }

    /// Returns `new`, or `since` and the day on which the cause was first seen.
    pub(super) fn age(&self) -> String {
        let day = self.first_seen.and_then(|started| started.split('T').next());
        day.map_or("new".to_owned(), |day| format!("since {day}"))
    }
}

/// Returns one row per cause, sorted by verdict (worst first), then with new causes first.
pub(super) fn group<'a>(runs: &'a [RunRecord], earlier: &'a [NightJournal]) -> Vec<CauseRow<'a>> {
    let mut left: Vec<&RunRecord> =
        runs.iter().filter(|run| run.verdict != Verdict::Valid).collect();
    let mut rows = Vec::new();
    while let Some(cause) = commonest(&left) {
        let runs = left.extract_if(.., |run| cause.distance(run).is_some()).collect();
        rows.push(CauseRow::new(cause, runs, earlier));
    }
    rows.sort_by_key(|row| (Reverse(row.cause.verdict), row.first_seen.is_some(), row.cause));
    rows
}

fn commonest<'a>(runs: &[&'a RunRecord]) -> Option<Cause<'a>> {
    let key = |one: &'a Symptom| (&one.check, one.reason.as_ref().unwrap_or(&one.kind));
    let mut by_symptom: std::collections::BTreeMap<_, Vec<&RunRecord>> = [].into();
    for run in runs {
        run.symptoms
            .iter()
            .for_each(|symptom| by_symptom.entry(key(symptom)).or_default().push(run));
    }
    let causes: BTreeSet<Cause<'a>> = runs.iter().flat_map(|run| Cause::candidates(run)).collect();
    causes.into_iter().min_by_key(|cause| {
        let distances =
            by_symptom[&key(cause.symptom)].iter().filter_map(|run| cause.distance(run));
        (Reverse(distances.clone().count()), distances.sum::<usize>())
    })
}
