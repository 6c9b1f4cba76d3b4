//! Collects the runs of several nights that had the same failure.
//!
//! Two failures are the same if they have one signature and one subject, unless only one of them came after the faults
//! that the failure was measured to need. A failure is counted under a neighbour that explains it, if its night has one.
//! The occurrences that fit the conditions of an entry of `[[known]]` are a group of their own.

use super::classes::TestedClasses;
use super::entry::KnownEntry;
use super::journal::{Measurement, NightJournal};
use super::plan::{NightPlan, short_hash, subject};
use super::record::{RecordedFailure, RunRecord};
use faults::class_name;
use reader::verdicts::Verdict;
use reader::verdicts::failures::{DistinctFailure, FailureKind};
use std::collections::{BTreeMap, BTreeSet};

/// One failure of one run, or the reason why the run is undecided.
#[derive(Clone, Copy, Debug)]
pub(super) struct Occurrence<'a> {
    pub(super) night: &'a NightJournal,
    pub(super) run: &'a RunRecord,
    pub(super) recorded: &'a RecordedFailure,
    pub(super) failure: &'a DistinctFailure,
    /// The kind of the failure, or that of its neighbour.
    pub(super) counted_as: &'a FailureKind,
}

impl<'a> Occurrence<'a> {
    /// Returns everything that went wrong in a night.
    pub(super) fn all_in(night: &'a NightJournal) -> Vec<Self> {
        let tested = TestedClasses::of(night);
        let mut all = Vec::new();
        // A run that lacks only classes which other runs have tested is nothing to report.
        for run in night.runs.iter().filter(|run| !tested.completes(run)) {
            for recorded in run.findings() {
                let failure = &recorded.failure;
                all.push(Self {
                    night,
                    run,
                    recorded,
                    failure,
                    counted_as: &failure.signature.kind,
                });
            }
        }
        all
    }

    pub(super) fn is_under_neighbour(&self) -> bool {
        *self.counted_as != self.failure.signature.kind
    }

    /// Returns whether the failure's window has a fault of this class. `None` if the record does not tell.
    pub(super) fn has_fault(&self, class: &str) -> Option<bool> {
        match &self.failure.faults_in_window {
            Some(classes) => Some(classes.contains(class)),
            None if self.failure.faults_before.contains(class) => None,
            None => Some(false),
        }
    }

    /// Returns whether the window of each later occurrence in the run has one of these classes.
    pub(super) fn recurs_only_with(&self, classes: &[&str]) -> bool {
        let mut windows = self.failure.recurrences.iter().map(|again| &again.faults_in_window);
        windows.all(|window| classes.iter().any(|class| window.contains(*class)))
    }

    /// Returns whether the log fits the entry's pattern. `None` if nothing was recorded that tells.
    ///
    /// The lines before a crash count only if the entry names the crash. They may be there by chance, or be those of
    /// an error that the process has survived.
    fn fits_log(&self, entry: &KnownEntry, is_named: bool) -> Option<bool> {
        let Some(log) = &entry.log else { return Some(true) };
        let mut outputs = self.failure.outputs.iter();
        match self.failure.signature.kind {
            FailureKind::Crash if outputs.len() == 0 => None,
            FailureKind::Crash if is_named => {
                Some(outputs.all(|output| output.fits_with_earlier_lines(&log.regex())))
            }
            FailureKind::Crash => Some(outputs.all(|output| output.fits(&log.regex()))),
            _ => self.run.logged.get(log.text()).copied(),
        }
    }
}

/// One distinct failure in all nights.
#[derive(Debug)]
pub(super) struct FailureGroup<'a> {
    /// The failure of the example, with the signature, the title and the gravity under which that is counted.
    pub(super) failure: DistinctFailure,
    /// The id of `failure`.
    pub(super) id: String,
    /// The needed faults that the runs lacked, such as `-without-partition`.
    pub(super) lacked: String,
    pub(super) subject: String,
    pub(super) cause: Option<&'a Measurement>,
    /// The entry with conditions, in the latest plan, that these occurrences fit.
    pub(super) entry: Option<&'a KnownEntry>,
    /// The occurrences in each night, the oldest night first. In each night, the best example comes first.
    pub(super) nights: Vec<Vec<Occurrence<'a>>>,
}

impl<'a> FailureGroup<'a> {
    /// Creates the group to which `occurrence` belongs, without any occurrence.
    fn new(
        occurrence: &Occurrence<'a>,
        causes: &'a [Measurement],
        journals: &[&'a NightJournal],
    ) -> Self {
        let mut failure = occurrence.failure.clone();
        if occurrence.is_under_neighbour() {
            let DistinctFailure { signature, title, gravity, .. } =
                DistinctFailure::of_answer_kind(occurrence.counted_as.clone());
            failure = DistinctFailure { signature, title, gravity, ..failure };
        }

        let subject = subject(occurrence.night.command(occurrence.run), &failure.check);
        let id = failure.id();
        let mut lacked = String::new();
        let mut cause = None;
        // The first measured cause whose classes all came before the failure is its cause. The others go into its name.
        for measured in causes {
            if measured.subject != subject || measured.cause.id != id {
                continue;
            }
            let needs = &measured.cause.needs;
            if needs.iter().all(|class| failure.faults_before.contains(class)) {
                cause = Some(measured);
                break;
            }
            lacked += &format!("-without-{}", needs.join("+"));
        }

        let nights = vec![Vec::new(); journals.len()];
        let group = Self { failure, id, lacked, subject, cause, entry: None, nights };
        let entry = journals.last().and_then(|tonight| group.fitting_entry(occurrence, tonight));
        Self { entry, ..group }
    }

    /// Returns the entry in tonight's plan that accepts an occurrence by its conditions. An entry that has the id of the
    /// occurrence is preferred.
    fn fitting_entry(
        &self,
        seen: &Occurrence<'_>,
        tonight: &'a NightJournal,
    ) -> Option<&'a KnownEntry> {
        let plan = &tonight.header.plan;
        let entries = plan.known.keys().filter(|entry| entry.has_conditions());
        let (named, others): (Vec<_>, Vec<_>) =
            entries.partition(|entry| self.is_named_by(entry, plan));

        // What an earlier night has not recorded counts for the entry, so that the failure keeps its past. Tonight it does not.
        let is_past = !std::ptr::eq(seen.night, tonight);
        let has_fault = |entry: &KnownEntry| {
            let Some(class) = &entry.fault else { return true };
            seen.has_fault(class).unwrap_or(is_past)
                && seen.recurs_only_with(&entry.listed_faults(&plan.known))
        };
        let by_id = named
            .iter()
            .find(|entry| has_fault(entry) && seen.fits_log(entry, true).unwrap_or(is_past));
        if by_id.is_some()
            || self.failure.signature.kind != FailureKind::Crash
            || self.entry_in(plan).is_some()
        {
            return by_id.copied();
        }

        others.into_iter().find(|entry| {
            let has_subject = match entry.id.split_once('@') {
                Some((_, subject)) => subject == short_hash(&self.subject),
                None => self.is_only_subject_of(plan),
            };
            entry.has_crash_pattern()
                && has_subject
                && has_fault(entry)
                && seen.fits_log(entry, false) == Some(true)
        })
    }

    /// Returns whether an entry of `plan` has the id of this failure, whatever its conditions.
    pub(super) fn is_named_by(&self, entry: &KnownEntry, plan: &NightPlan) -> bool {
        entry.id == self.full_id() || (entry.id == self.name() && self.is_only_subject_of(plan))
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

    /// Returns whether the latest build with this crash has raised it in different source lines. Between two builds, an
    /// edit may have moved a line.
    pub(super) fn has_several_places(&self) -> bool {
        let latest = &self.example().night.header;
        // A run with an upgrade has two builds.
        let has_one_build =
            |seen: &&Occurrence<'_>| !seen.run.effective_classes.contains(class_name::UPGRADE);
        // Without a hash of the files, no two runs are known to have the same build.
        if latest.files.is_empty() {
            return self.latest().iter().filter(has_one_build).any(|seen| count_places([seen]) > 1);
        }

        let of_build = self.nights.iter().flatten().filter(has_one_build).filter(|seen| {
            let header = &seen.night.header;
            header.files == latest.files && header.commit == latest.commit
        });
        count_places(of_build) > 1
    }

    /// Returns the titles of the other failures in the runs of the latest night.
    pub(super) fn other_titles(&self) -> BTreeSet<&'a str> {
        let all = self.latest().iter().flat_map(|own| own.run.findings());
        all.map(|other| &*other.failure.title)
            .filter(|title| *title != self.failure.title)
            .collect()
    }

    /// Returns the id without the subject.
    pub(super) fn name(&self) -> String {
        format!("{}{}", self.id, self.lacked)
    }

    /// Returns the id with which `plan` can list the failure. It names the subject if the plan has any other.
    pub(super) fn id_in(&self, plan: &NightPlan) -> String {
        if self.is_only_subject_of(plan) { self.name() } else { self.full_id() }
    }

    /// Returns the entry with which `plan` lists the failure. One whose conditions the occurrences fit is preferred.
    pub(super) fn entry_in<'p>(&self, plan: &'p NightPlan) -> Option<&'p KnownEntry> {
        let fitting = self.entry.and_then(|entry| Some(plan.known.get_key_value(entry)?.0));
        let unconditional = plan.known.keys().filter(|entry| !entry.has_conditions());
        fitting.into_iter().chain(unconditional).find(|entry| self.is_named_by(entry, plan))
    }

    pub(super) fn is_only_subject_of(&self, plan: &NightPlan) -> bool {
        let mut combinations = plan.combinations.iter();
        combinations.all(|planned| subject(&planned.command, &self.failure.check) == self.subject)
    }

    /// Returns the form of the id that is valid in every plan.
    fn full_id(&self) -> String {
        format!("{}@{}", self.name(), short_hash(&self.subject))
    }

    fn key(&self) -> GroupKey {
        // The crashes that fit one pattern are one failure, whatever their ids.
        let has_any_id = self.entry.is_some_and(|entry| entry.has_crash_pattern());
        let id = if has_any_id { short_hash(&self.subject) } else { self.full_id() };
        (self.failure.verdict, id, self.entry.cloned())
    }
}

type GroupKey = (Verdict, String, Option<KnownEntry>);

/// Returns in how many different source lines these crashes were raised.
fn count_places<'a>(crashes: impl IntoIterator<Item = &'a Occurrence<'a>>) -> usize {
    let outputs = crashes.into_iter().flat_map(|seen| &seen.failure.outputs);
    let places = outputs.map(|output| &output.source_lines).filter(|lines| !lines.is_empty());
    BTreeSet::from_iter(places).len()
}

/// Returns whether most of these losses came only after a crash. `None` at a tie, or if the runs do not say.
fn mostly_follow_crash(occurrences: &[Occurrence<'_>]) -> Option<bool> {
    let losses = Vec::from_iter(occurrences.iter().filter(|seen| !seen.is_under_neighbour()));
    let answers = losses.iter().filter_map(|seen| seen.failure.follows_crash);
    [true, false]
        .into_iter()
        .find(|wanted| answers.clone().filter(|answer| answer == wanted).count() * 2 > losses.len())
}

/// Groups the failures of all `journals`, which are sorted oldest first.
pub(super) fn group<'a>(
    journals: &[&'a NightJournal],
    causes: &'a [Measurement],
) -> Vec<FailureGroup<'a>> {
    let mut groups = BTreeMap::new();
    let group_of = |occurrence: &Occurrence<'a>| FailureGroup::new(occurrence, causes, journals);
    // The newest night goes first, so that a group takes its failure from its latest occurrence.
    for (index, night) in journals.iter().enumerate().rev() {
        let mut occurrences = Occurrence::all_in(night);
        // A missed write needs its neighbours in place. A report proves only the first failure of its run, and a short
        // run with few classes of faults is the easiest to read.
        occurrences.sort_by(|a, b| {
            let rank = |Occurrence { failure, run, .. }: &Occurrence<'_>| {
                let position = run.failures.iter().position(|own| own.failure == **failure);
                (!failure.neighbours().is_empty(), position, failure.faults_before.len())
            };
            let by_length = a.run.seconds.total_cmp(&b.run.seconds);
            rank(a).cmp(&rank(b)).then(by_length).then(a.run.id.cmp(&b.run.id))
        });

        for occurrence in occurrences {
            let occurrence = under_neighbour(occurrence, &groups, index, group_of);
            let own = group_of(&occurrence);
            let runs = &mut groups.entry(own.key()).or_insert(own).nights[index];
            // A run counts only once for each failure.
            if runs.iter().all(|seen| !std::ptr::eq(seen.run, occurrence.run)) {
                runs.push(occurrence);
            }
        }
    }
    groups.into_values().collect()
}

/// Counts an occurrence under its first neighbour that the night at `index` has, or under a listed loss. It stays as it is without such
/// a neighbour, or if the plan lists its own failure. A listed stale read accepts no missed write, which may be a loss.
fn under_neighbour<'a>(
    occurrence: Occurrence<'a>,
    groups: &BTreeMap<GroupKey, FailureGroup<'a>>,
    index: usize,
    group_of: impl Fn(&Occurrence<'a>) -> FailureGroup<'a>,
) -> Occurrence<'a> {
    let plan = &occurrence.night.header.plan;
    let is_listed = |group: &FailureGroup<'_>| group.entry_in(plan).is_some();
    let neighbours = occurrence.failure.neighbours();
    if neighbours.is_empty() || is_listed(&group_of(&occurrence)) {
        return occurrence;
    }

    for counted_as in neighbours {
        let counted = Occurrence { counted_as, ..occurrence };
        let neighbour = group_of(&counted);
        let is_seen =
            groups.get(&neighbour.key()).is_some_and(|seen| !seen.nights[index].is_empty());
        let is_counted = match *counted_as {
            FailureKind::LOST_WRITE => is_seen || is_listed(&neighbour),
            FailureKind::StaleRead => is_seen && !is_listed(&neighbour),
            _ => is_seen,
        };
        if is_counted {
            return counted;
        }
    }
    occurrence
}
