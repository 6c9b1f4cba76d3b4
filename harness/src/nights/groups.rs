//! Collects the runs of several nights that had the same failure.
//!
//! Two failures are the same if they have one signature and one subject, unless only one of them came after the faults
//! that the failure was measured to need. A run without signatures, which is undecided or from an earlier release, is
//! grouped by its symptoms.

use super::classes::TestedClasses;
use super::journal::{Measurement, NightJournal};
use super::plan::{NightPlan, subject};
use super::record::RunRecord;
use super::symptom::{Symptom, short_hash};
use reader::verdicts::Verdict;
use reader::verdicts::failures::{DistinctFailure, FailureKind, Gravity};
use std::collections::{BTreeMap, BTreeSet};

/// One failure of one run, or the reason why the run is undecided.
#[derive(Clone, Copy, Debug)]
pub(super) struct Occurrence<'a> {
    pub(super) night: &'a NightJournal,
    pub(super) run: &'a RunRecord,
    pub(super) failure: Option<&'a DistinctFailure>,
    /// Never empty.
    pub(super) symptoms: &'a [Symptom],
    pub(super) headline: &'a str,
    pub(super) proof: &'a [String],
}

impl<'a> Occurrence<'a> {
    /// Returns everything that went wrong in a night.
    pub(super) fn all_in(night: &'a NightJournal) -> Vec<Self> {
        let tested = TestedClasses::of(night);
        let runs = night.runs.iter().filter(|run| !tested.completes(run));
        runs.flat_map(|run| Self::of_run(night, run)).collect()
    }

    fn of_run(night: &'a NightJournal, run: &'a RunRecord) -> Vec<Self> {
        let mut all = Vec::from_iter(run.failures.iter().map(|recorded| Self {
            night,
            run,
            failure: Some(&recorded.failure),
            symptoms: &recorded.symptoms,
            headline: &recorded.failure.headline,
            proof: &recorded.proof,
        }));
        if all.iter().any(|occurrence| occurrence.verdict() == run.verdict) {
            return all;
        }
        // A run that is not invalid counts only under its first symptom.
        let limit = if run.verdict == Verdict::Invalid { usize::MAX } else { 1 };
        for (position, symptoms) in run.symptoms.chunks(1).enumerate().take(limit) {
            let proof = run.proofs.get(position).and_then(|lines| lines.split_first());
            let (headline, proof) = proof.unwrap_or((&run.headline, &[]));
            all.push(Self { night, run, failure: None, symptoms, headline, proof });
        }
        all
    }

    pub(super) fn verdict(&self) -> Verdict {
        self.failure.map_or(self.run.verdict, |failure| failure.verdict)
    }

    pub(super) fn symptom(&self) -> &'a Symptom {
        &self.symptoms[0]
    }

    pub(super) fn title(&self) -> &'a str {
        self.failure.map_or(&self.symptom().kind, |failure| &failure.title)
    }

    fn subject(&self) -> String {
        subject(self.night.command(self.run), &self.symptom().check)
    }

    /// Returns the first part of the id that earlier releases gave to one of the symptoms.
    pub(super) fn old_hash(&self, symptom: &Symptom) -> String {
        symptom.hash(self.run.verdict, &self.run.system, self.night.command(self.run))
    }

    /// Returns whether this is a loss of data. Earlier releases said so only in the headline.
    pub(super) fn is_loss(&self) -> bool {
        match self.failure {
            Some(failure) => failure.gravity == Gravity::DataLoss,
            None => self.headline.contains(" is lost"),
        }
    }

    /// Returns whether this is a loss, or a missing write of which that cannot be told.
    pub(super) fn may_be_loss(&self) -> bool {
        self.is_loss() || self.has_kind(&FailureKind::MissedWrite)
    }

    pub(super) fn has_kind(&self, kind: &FailureKind) -> bool {
        self.failure.is_some_and(|failure| failure.signature.kind == *kind)
    }

    /// Returns whether an earlier release would have recorded this occurrence as it recorded `old`.
    fn continues(&self, old: &Self) -> bool {
        let needs_headline = self.failure.is_some() && self.symptom().may_hide_loss();
        self.symptoms.iter().any(|symptom| symptom.is_same(old.symptom()))
            && (self.verdict(), self.subject()) == (old.verdict(), old.subject())
            && (!needs_headline || self.is_loss() == old.is_loss())
    }
}

/// One distinct failure in all nights.
#[derive(Debug)]
pub(super) struct FailureGroup<'a> {
    /// The id of the signature with the needed faults that its runs lacked, or else the hash of the symptom.
    pub(super) name: String,
    pub(super) subject: String,
    pub(super) cause: Option<&'a Measurement>,
    /// The occurrences in each night, the oldest night first. In each night, the best example comes first.
    pub(super) nights: Vec<Vec<Occurrence<'a>>>,
}

impl<'a> FailureGroup<'a> {
    /// Creates the group to which `occurrence` belongs, without any occurrence.
    fn new(occurrence: &Occurrence<'a>, causes: &'a [Measurement], nights: usize) -> Self {
        let nights = vec![Vec::new(); nights];
        let subject = occurrence.subject();
        let Some(failure) = occurrence.failure else {
            let name = occurrence.old_hash(occurrence.symptom());
            return Self { name, subject, cause: None, nights };
        };
        let id = failure.id();
        let mut name = id.clone();
        for measured in causes {
            if measured.subject != subject || measured.cause.id != id {
                continue;
            }
            let needs = &measured.cause.needs;
            if needs.iter().all(|class| failure.faults_before.contains(class)) {
                return Self { name, subject, cause: Some(measured), nights };
            }
            name += &format!("-without-{}", needs.join("+"));
        }
        Self { name, subject, cause: None, nights }
    }

    /// Returns the occurrences in the latest night that had any.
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

    /// Says how the losses in the night at `index` differ from those of all earlier nights, if they do.
    pub(super) fn novelty(&self, index: usize) -> Option<&'static str> {
        let follows_crash = mostly_follow_crash(&self.nights[index])?;
        let mut earlier = self.nights[..index].iter().filter(|night| !night.is_empty());
        let text = if follows_crash {
            "in most runs, writes went missing only across a crash, unlike earlier with this id"
        } else {
            "in most runs, writes went missing with no crash in between, unlike earlier with this id"
        };
        earlier.all(|night| mostly_follow_crash(night) == Some(!follows_crash)).then_some(text)
    }

    /// Returns the titles of the other failures in the runs of the latest night.
    pub(super) fn other_titles(&self) -> BTreeSet<&'a str> {
        let all = self.latest().iter().flat_map(|own| Occurrence::of_run(own.night, own.run));
        all.map(|other| other.title()).filter(|title| *title != self.example().title()).collect()
    }

    /// Returns the id with which `plan` can list the failure. It names the subject if the plan has any other.
    pub(super) fn id_in(&self, plan: &NightPlan) -> String {
        let example = self.example();
        if example.failure.is_none() {
            return format!("{}-{}", self.name, example.run.last_suspect());
        }
        let check = &example.symptom().check;
        let mut subjects = plan.combinations.iter().map(|planned| subject(&planned.command, check));
        if subjects.all(|other| other == self.subject) { self.name.clone() } else { self.full_id() }
    }

    /// Returns the id that is valid in every plan.
    pub(super) fn full_id(&self) -> String {
        format!("{}@{}", self.name, short_hash(&self.subject))
    }
}

/// Returns whether most of these losses came only after a crash. `None` at a tie, or if the runs do not say.
fn mostly_follow_crash(occurrences: &[Occurrence<'_>]) -> Option<bool> {
    let answers = occurrences.iter().filter_map(|seen| seen.failure?.follows_crash);
    [true, false].into_iter().find(|wanted| {
        answers.clone().filter(|answer| answer == wanted).count() * 2 > occurrences.len()
    })
}

/// Groups the failures of all `journals`, which are sorted oldest first.
pub(super) fn group<'a>(
    journals: &[&'a NightJournal],
    causes: &'a [Measurement],
) -> Vec<FailureGroup<'a>> {
    let mut groups: BTreeMap<_, FailureGroup<'a>> = BTreeMap::new();
    // The newest night goes first, so that a symptom in an old journal can join the failure that continues it.
    for (index, night) in journals.iter().enumerate().rev() {
        let mut occurrences = Occurrence::all_in(night);
        // A short run with few classes of faults is the easiest to read.
        occurrences.sort_by(|a, b| {
            let classes = |one: &Occurrence<'_>| one.failure.map(|its| its.faults_before.len());
            let by_length = a.run.seconds.total_cmp(&b.run.seconds);
            classes(a).cmp(&classes(b)).then(by_length).then(a.run.id.cmp(&b.run.id))
        });
        for occurrence in occurrences {
            let group = match successor(groups.values_mut(), &occurrence, index) {
                Some(group) => group,
                None => {
                    let new = FailureGroup::new(&occurrence, causes, journals.len());
                    groups.entry((occurrence.verdict(), new.full_id())).or_insert(new)
                }
            };
            let runs = &mut group.nights[index];
            if runs.last().is_none_or(|last| !std::ptr::eq(last.run, occurrence.run)) {
                runs.push(occurrence);
            }
        }
    }
    groups.into_values().collect()
}

/// Returns the most frequent failure after the night at `index` that continues an occurrence without a signature.
fn successor<'g, 'a>(
    groups: impl Iterator<Item = &'g mut FailureGroup<'a>>,
    old: &Occurrence<'a>,
    index: usize,
) -> Option<&'g mut FailureGroup<'a>> {
    if old.failure.is_some() {
        return None;
    }
    let later = |group: &FailureGroup<'_>| group.nights[index + 1..].iter().flatten().count();
    let candidates = groups.filter(|group| later(group) > 0 && group.example().continues(old));
    candidates.max_by_key(|group| later(group))
}
