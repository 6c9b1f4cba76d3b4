//! Groups the findings of several nights into the rows of a page. No verdict depends on a group.
//!
//! The findings that one entry of `[[known]]` accepts share a row. The others are grouped by their ids and subjects, and a
//! symptom is shown under a failure of its night that explains it.

use super::entry::KnownEntry;
use super::journal::{Measurement, NightJournal};
use super::known::{Scope, accepts};
use super::record::{RecordedFailure, RunRecord};
use std::collections::{BTreeMap, BTreeSet};
use verdict::Verdict;
use verdict::failures::{FailureKind, Finding};

/// One finding of one run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Occurrence<'a> {
    pub(super) night: &'a NightJournal,
    pub(super) run: &'a RunRecord,
    pub(super) recorded: &'a RecordedFailure,
    pub(super) failure: &'a Finding,
    /// The kind of the failure, or that of its neighbour.
    pub(super) counted_as: &'a FailureKind,
}

impl<'a> Occurrence<'a> {
    /// Returns the findings of a night, the best examples first.
    fn all_in(night: &'a NightJournal) -> Vec<Self> {
        let mut ranked = Vec::new();
        for run in &night.runs {
            for (position, recorded) in run.failures.iter().enumerate() {
                let failure = &recorded.failure;
                // A symptom needs its neighbours in place. A report proves only the first failure of its run, and a
                // short run with few classes of faults is the easiest to read.
                let rank =
                    (!failure.neighbours().is_empty(), position, failure.faults_before.len());
                let counted_as = &failure.signature.kind;
                ranked.push((rank, Self { night, run, recorded, failure, counted_as }));
            }
        }
        ranked.sort_by(|(rank, a), (other, b)| {
            rank.cmp(other)
                .then(a.run.seconds.total_cmp(&b.run.seconds))
                .then(a.run.id.cmp(&b.run.id))
        });
        ranked.into_iter().map(|(_, seen)| seen).collect()
    }

    /// Returns whether the finding is counted under another kind of failure than its own.
    pub(super) fn is_under_neighbour(&self) -> bool {
        *self.counted_as != self.failure.signature.kind
    }

    /// Returns the finding with the signature, the title and the gravity under which it is counted.
    fn counted(&self) -> Finding {
        if !self.is_under_neighbour() {
            return self.failure.clone();
        }
        let Finding { signature, title, gravity, .. } =
            Finding::of_answer_kind(self.counted_as.clone());
        Finding { signature, title, gravity, ..self.failure.clone() }
    }

    /// Returns the entry in tonight's plan that accepts this finding. One with its own id is preferred, and then one
    /// with conditions.
    fn entry(&self, scope: &Scope, tonight: &'a NightJournal) -> Option<&'a KnownEntry> {
        // What an earlier night has not recorded counts for the entry, so that the failure keeps its past.
        let is_past = !std::ptr::eq(self.night, tonight);
        let entries = tonight.header.plan.known.keys().filter(|entry| {
            self.failure.verdict == Verdict::Invalid
                && accepts(entry, self, scope).unwrap_or(is_past)
        });
        let id = self.failure.id();
        entries.min_by_key(|entry| (scope.id_of(entry) != Some(&id), !entry.has_conditions()))
    }
}

/// One distinct failure in all nights.
#[derive(Debug)]
pub(super) struct FailureGroup<'a> {
    /// The failure of the example, as it is counted.
    pub(super) failure: Finding,
    pub(super) scope: Scope,
    pub(super) cause: Option<&'a Measurement>,
    /// The entry in the latest plan that accepts these findings.
    pub(super) entry: Option<&'a KnownEntry>,
    /// The findings in each night, the oldest night first. In each night, the best example comes first.
    pub(super) nights: Vec<Vec<Occurrence<'a>>>,
}

impl<'a> FailureGroup<'a> {
    /// Returns the findings in the latest night that had any.
    pub(super) fn latest(&self) -> &[Occurrence<'a>] {
        self.nights.iter().rfind(|night| !night.is_empty()).expect("a group has an occurrence")
    }

    pub(super) fn example(&self) -> Occurrence<'a> {
        self.latest()[0]
    }

    /// Returns the cause, if it was measured on a run of the night at this index or of a later one.
    pub(super) fn cause_since(&self, index: usize) -> Option<&'a Measurement> {
        let mut occurrences = self.nights[index..].iter().flatten();
        self.cause.filter(|measured| occurrences.any(|seen| seen.run.folder == measured.run))
    }

    /// Returns the titles of the other failures in the runs of the latest night.
    pub(super) fn other_titles(&self) -> BTreeSet<&'a str> {
        let all = self.latest().iter().flat_map(|own| &own.run.failures);
        all.map(|other| &*other.failure.title)
            .filter(|title| *title != self.failure.title)
            .collect()
    }
}

/// Returns the id of each finding of a run, and whether the plan of its night accepts that finding.
pub(super) fn judged_ids(night: &NightJournal, run: &RunRecord) -> BTreeSet<(String, bool)> {
    let judge = |recorded: &RecordedFailure| {
        let failure = &recorded.failure;
        let seen =
            Occurrence { night, run, recorded, failure, counted_as: &failure.signature.kind };
        let scope = Scope::new(night.command(run), &failure.check, &night.header.plan);
        (failure.id(), seen.entry(&scope, night).is_some())
    };
    run.failures.iter().map(judge).collect()
}

/// Returns the first of these findings of each run.
pub(super) fn one_per_run<'a>(findings: &[Occurrence<'a>]) -> Vec<Occurrence<'a>> {
    let mut runs = BTreeSet::new();
    findings.iter().copied().filter(|seen| runs.insert(std::ptr::from_ref(seen.run))).collect()
}

/// What the findings of one row share.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Label<'a> {
    Accepted(&'a KnownEntry),
    /// The verdict, the subject and the id.
    Unlisted(Verdict, String, String),
}

fn label<'a>(seen: &Occurrence<'_>, scope: &Scope, entry: Option<&'a KnownEntry>) -> Label<'a> {
    match entry {
        Some(entry) => Label::Accepted(entry),
        None => Label::Unlisted(seen.failure.verdict, scope.subject.clone(), seen.counted().id()),
    }
}

/// Groups the findings of all `journals`, which are sorted oldest first.
pub(super) fn group<'a>(
    journals: &[&'a NightJournal],
    causes: &'a [Measurement],
) -> Vec<FailureGroup<'a>> {
    let Some(tonight) = journals.last() else { return Vec::new() };
    let mut groups: BTreeMap<Label<'a>, FailureGroup<'a>> = BTreeMap::new();
    // The newest night goes first, so that a group takes its failure from its latest occurrence.
    for (index, night) in journals.iter().enumerate().rev() {
        for seen in Occurrence::all_in(night) {
            let scope =
                Scope::new(night.command(seen.run), &seen.failure.check, &tonight.header.plan);
            let entry = seen.entry(&scope, tonight);
            let has_row = |other: &Occurrence<'a>| match entry {
                Some(entry) => scope.id_of(entry) == Some(&other.counted().id()),
                None => groups
                    .get(&label(other, &scope, None))
                    .is_some_and(|it| !it.nights[index].is_empty()),
            };
            let neighbours = seen.failure.neighbours().iter();
            let mut neighbours = neighbours.map(|counted_as| Occurrence { counted_as, ..seen });
            let seen = neighbours.find(has_row).unwrap_or(seen);

            let group = groups.entry(label(&seen, &scope, entry)).or_insert_with(|| {
                let failure = seen.counted();
                let cause = causes.iter().find(|measured| {
                    (&measured.subject, &measured.cause.id) == (&scope.subject, &failure.id())
                        && measured
                            .cause
                            .needs
                            .iter()
                            .all(|class| failure.faults_before.contains(class))
                });
                FailureGroup {
                    failure,
                    scope,
                    cause,
                    entry,
                    nights: vec![Vec::new(); journals.len()],
                }
            });
            group.nights[index].push(seen);
        }
    }
    groups.into_values().collect()
}
