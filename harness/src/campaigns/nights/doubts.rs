//! Finds the doubts that keep a night from passing: those that the plan does not list, and no other run makes up for.

use super::journal::NightJournal;
use super::known::Scope;
use super::record::RunRecord;
use records::values::text::counted;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use verdict::{Doubt, Subject};

/// A doubt in the runs of one combination.
#[derive(Serialize)]
pub(super) struct OpenDoubt<'a> {
    /// The id with which the plan can list the doubt.
    id: String,
    pub(super) command: String,
    text: &'a str,
    remedy: &'a str,
    /// The folders of the runs, relative to the page.
    folders: Vec<String>,
    #[serde(skip)]
    is_suspicious: bool,
    #[serde(skip)]
    pub(super) runs: Vec<&'a RunRecord>,
}

impl OpenDoubt<'_> {
    /// Returns the label and the sentence that every format shows.
    pub(super) fn note(&self) -> (&'static str, String) {
        let Self { id, command, text, remedy, folders, .. } = self;
        let runs = counted(self.runs.len() as u64, "run");
        let mut sentence = format!("{text} · {id}, in {runs} of `{command}`");
        sentence.extend(folders.first().map(|folder| format!(", such as {folder}")));
        if !remedy.is_empty() {
            sentence += &format!(" · {remedy}");
        }
        (if self.is_suspicious { "Suspicious" } else { "Not tested" }, sentence)
    }
}

/// Returns what the runs have tested, each with the index of its combination.
fn tested(night: &NightJournal) -> BTreeSet<(usize, &Subject)> {
    let runs = night.runs.iter();
    runs.flat_map(|run| run.tested.iter().map(|subject| (run.id.combination, subject))).collect()
}

/// Returns the open doubts, the suspicious ones first.
pub(super) fn open(night: &NightJournal) -> Vec<OpenDoubt<'_>> {
    let plan = &night.header.plan;
    let tested = tested(night);
    let mut open = BTreeMap::new();
    for run in &night.runs {
        let combination = run.id.combination;
        // The exit code of a series is that of its worst run, so its runs do not make up for each other.
        let is_made_up_for = |doubt: &Doubt| {
            !night.is_series
                && doubt.subject().is_some_and(|it| tested.contains(&(combination, it)))
        };

        for doubt in run.doubts.iter().filter(|doubt| !is_made_up_for(doubt)) {
            let scope = Scope::new(night.command(run), "", plan);
            if plan.known.keys().any(|entry| scope.id_of(entry) == Some(&doubt.id)) {
                continue;
            }
            let is_suspicious = doubt.subject().is_none();
            let row =
                open.entry((!is_suspicious, combination, &doubt.id)).or_insert_with(|| OpenDoubt {
                    id: scope.qualify(&doubt.id),
                    command: night.command(run).to_string(),
                    text: &doubt.text,
                    remedy: &doubt.remedy,
                    folders: Vec::new(),
                    is_suspicious,
                    runs: Vec::new(),
                });
            if !row.runs.last().is_some_and(|last| std::ptr::eq(*last, run)) {
                row.runs.push(run);
                row.folders.extend((!run.folder.is_empty()).then(|| night.relative_folder(run)));
            }
        }
    }
    open.into_values().collect()
}

/// Says which classes the machine could not inject, which no run chose, and how many runs left some out.
pub(super) fn warnings(night: &NightJournal) -> Vec<String> {
    let unavailable = BTreeSet::from_iter(night.runs.iter().flat_map(|run| &run.unavailable));
    let mut warnings = Vec::from_iter(unavailable.into_iter().cloned());

    let tested = tested(night);
    let mut unchosen = BTreeMap::<_, BTreeSet<_>>::new();
    for run in &night.runs {
        let combination = run.id.combination;
        for class in &run.unchosen {
            if !tested.contains(&(combination, &Subject::Fault(class.clone()))) {
                unchosen.entry(combination).or_default().insert(class.as_str());
            }
        }
    }
    for (combination, classes) in unchosen {
        let command = &night.header.plan.combinations[combination].command;
        let classes = Vec::from_iter(classes).join(", ");
        warnings.push(format!(
            "no run of `{command}` tested {classes}; more `seeds` choose more classes"
        ));
    }

    let steered = night.runs.iter().filter(|run| run.faults.is_some()).count();
    if steered > 0 {
        let runs = counted(steered as u64, "run");
        warnings.push(format!("{runs} left out classes of faults, to look for further failures"));
    }
    warnings
}
