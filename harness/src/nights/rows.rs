//! Follows each cause through the nights, and decides whether it is new, known, back or gone.
//!
//! A rare bug can skip many nights. So a cause is gone only if chance is unlikely to explain the runs without it, and
//! only a cause that was gone can be back. The same test finds the last good night.

use super::causes::{Cause, Causes, group};
use super::commit;
use super::journal::NightJournal;
use crate::batch::FailureRate;
use reader::output::terminal::status::count;
use reader::verdicts::Verdict;
use serde::Serialize;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// The highest chance of mere luck at which a cause is gone.
const GONE_CHANCE: f64 = 0.01;
/// The same for the last good night, which does not decide a verdict.
const GOOD_CHANCE: f64 = 0.05;
/// How many earlier nights a night is usually compared with.
const EARLIER_NIGHTS: usize = 30;
/// For how many nights a cause that no longer occurs is shown, unless the plan lists it.
const RECENT_NIGHTS: usize = 7;

/// What became of a cause by the latest night, in the order in which causes are shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum CauseStatus {
    New,
    Back,
    Old,
    /// It occurred, and the plan accepts it.
    Known,
    Gone,
    /// It did not occur, which may be chance.
    Absent,
}

/// The runs of one night, counting only the commands that have ever had the cause.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct NightCounts<'a> {
    started: &'a str,
    commit: Option<&'a str>,
    pub(super) failed: usize,
    /// The runs that were tested completely, and did not have the symptom.
    pub(super) passed: usize,
    pub(super) runs: usize,
}

impl NightCounts<'_> {
    pub(super) fn day(&self) -> &str {
        self.started.split('T').next().unwrap_or_default()
    }

    /// Returns `4a75608c (2026-01-31)`, or only the day.
    pub(super) fn label(&self) -> String {
        match self.commit {
            Some(commit) => format!("{} ({})", commit::short(commit), self.day()),
            None => self.day().to_owned(),
        }
    }
}

/// A cause as its latest night had it, with its past.
#[derive(Debug, Serialize)]
pub(super) struct CauseRow<'a> {
    #[serde(flatten)]
    pub(super) cause: Cause<'a>,
    pub(super) status: CauseStatus,
    /// The reason with which the plan lists the cause.
    pub(super) known: Option<&'a String>,
    /// The start time of the earliest night with this cause; `None` if the cause is new.
    first_seen: Option<&'a str>,
    /// How many earlier nights had this cause.
    earlier_nights: usize,
    /// All nights, the oldest first.
    pub(super) nights: Vec<NightCounts<'a>>,
    last_good: Option<NightCounts<'a>>,
    first_bad: NightCounts<'a>,
    #[serde(skip)]
    episode: Episode,
    #[serde(skip)]
    pub(super) has_changed_fault: bool,
}

/// The nights from the appearance or return of a cause to its last occurrence, as indexes.
#[derive(Debug)]
struct Episode {
    first: usize,
    last: usize,
    /// The night in which the cause was found to be gone.
    gone: Option<usize>,
    /// The same for the previous episode.
    gone_before: Option<usize>,
}

impl Episode {
    /// Returns the last episode of a cause. A failure after the cause was gone begins a new episode.
    fn latest(nights: &[NightCounts<'_>]) -> Self {
        let first = nights.iter().position(|night| night.failed > 0).unwrap_or_default();
        let mut episode = Self { first, last: first, gone: None, gone_before: None };
        for (index, night) in nights.iter().enumerate().skip(first) {
            if night.failed > 0 && episode.gone.is_some() {
                episode = Self { first: index, last: index, gone: None, gone_before: episode.gone };
            } else if night.failed > 0 {
                episode.last = index;
            } else if episode.chance(nights, &nights[episode.last + 1..=index]) <= GONE_CHANCE {
                // So many runs have passed since the last failure that chance is unlikely to explain it.
                episode.gone.get_or_insert(index);
            }
        }
        episode
    }

    fn rate(&self, nights: &[NightCounts<'_>]) -> FailureRate {
        let bad = &nights[self.first..=self.last];
        let failures = bad.iter().map(|night| night.failed).sum();
        FailureRate { failures, runs: failures + passed(bad) }
    }

    /// Returns the chance that the `quiet` nights would have missed the cause.
    fn chance(&self, nights: &[NightCounts<'_>], quiet: &[NightCounts<'_>]) -> f64 {
        self.rate(nights).chance_of_passes(passed(quiet))
    }

    /// Returns the latest night from which so many runs passed before this episode that chance is unlikely. That is no
    /// earlier than the night in which the previous episode was gone.
    fn last_good(&self, nights: &[NightCounts<'_>]) -> Option<usize> {
        let is_good =
            |index: &usize| self.chance(nights, &nights[*index..self.first]) <= GOOD_CHANCE;
        (0..self.first).rfind(is_good).max(self.gone_before)
    }
}

fn passed(nights: &[NightCounts<'_>]) -> usize {
    nights.iter().map(|night| night.passed).sum()
}

impl<'a> CauseRow<'a> {
    /// Decides the status of a cause. `journals` and `causes` have one item for each night, the oldest first.
    fn new(cause: &Cause<'a>, journals: &[&'a NightJournal], causes: &[Causes<'a>]) -> Self {
        let nights = count_runs(cause, journals, causes);
        let tonight = nights.len() - 1;
        // The nights from the appearance or return of the cause to its last occurrence.
        let episode = Episode::latest(&nights);
        // The reason with which the plan of a night accepts this cause under `[[known]]`.
        let listed_reason = |night: usize| journals[night].header.plan.known.get(&cause.id);
        let known = if cause.verdict == Verdict::Invalid { listed_reason(tonight) } else { None };
        let is_back = episode.gone_before.is_some();
        // An entry that is unchanged since before the cause came back must not accept the regression.
        let is_left_over = is_back && known == listed_reason(episode.first - 1);
        let status = match episode.gone {
            Some(_) => CauseStatus::Gone,
            None if episode.last < tonight => CauseStatus::Absent,
            None if known.is_some() && !is_left_over => CauseStatus::Known,
            None if is_back => CauseStatus::Back,
            None if episode.first < tonight => CauseStatus::Old,
            None => CauseStatus::New,
        };
        let earlier = nights[..tonight].iter().filter(|night| night.failed > 0);
        Self {
            cause: cause.clone(),
            status,
            known,
            first_seen: earlier.clone().map(|night| night.started).min(),
            earlier_nights: earlier.count(),
            last_good: episode.last_good(&nights).map(|index| nights[index]),
            first_bad: nights[episode.first],
            nights,
            episode,
            has_changed_fault: has_changed_fault(&cause.id, causes),
        }
    }

    pub(super) fn occurs(&self) -> bool {
        self.status < CauseStatus::Gone
    }

    fn has_just_gone(&self) -> bool {
        self.episode.gone == Some(self.nights.len() - 1)
    }

    fn is_shown(&self) -> bool {
        let is_recent = self.nights.len() - 1 - self.episode.last <= RECENT_NIGHTS;
        let is_of_interest = is_recent || self.known.is_some() || self.has_just_gone();
        self.occurs() || (self.cause.verdict == Verdict::Invalid && is_of_interest)
    }

    /// Returns the word for the status, and the verdict whose colour it has.
    pub(super) fn badge(&self) -> (&'static str, Verdict) {
        match (self.cause.verdict, self.status) {
            (Verdict::Unknown, _) => ("UNKNOWN", Verdict::Unknown),
            (Verdict::Error, _) => ("ERROR", Verdict::Error),
            (_, CauseStatus::New) => ("NEW", Verdict::Invalid),
            (_, CauseStatus::Back) => ("BACK", Verdict::Invalid),
            (_, CauseStatus::Old) => ("OLD", Verdict::Invalid),
            (_, CauseStatus::Known) => ("KNOWN", Verdict::Unknown),
            (_, CauseStatus::Gone) => ("GONE", Verdict::Valid),
            (_, CauseStatus::Absent) => ("ABSENT", Verdict::Unknown),
        }
    }

    /// Returns the labelled sentences that every format shows.
    pub(super) fn notes(&self) -> Vec<(&'static str, String)> {
        let mut notes = vec![("Runs", self.frequency())];
        if self.cause.verdict != Verdict::Invalid {
            return notes;
        }
        if self.occurs() {
            let good = self.last_good.map_or("unknown".to_owned(), |night| night.label());
            notes
                .push(("Since", format!("last good {good}, first bad {}", self.first_bad.label())));
        }
        let advice = match self.status {
            CauseStatus::Gone => " · remove this `[[known]]` from the plan",
            CauseStatus::Back => {
                " · listed before its return; change the `reason` to accept it again"
            }
            _ => "",
        };
        notes.extend(self.known.map(|reason| ("Listed", format!("{reason}{advice}"))));
        notes.extend(self.other_cause_warning().map(|text| ("Warning", text)));
        notes.extend(self.hidden_failure_warning().map(|text| ("Warning", text)));
        notes
    }

    /// Warns if runs are attributed to a cause of an earlier night, although they failed after another fault.
    fn other_cause_warning(&self) -> Option<String> {
        let doubtful = self.cause.doubtful_runs();
        if !self.occurs() || self.status == CauseStatus::New || doubtful == 0 {
            return None;
        }
        let runs = count(doubtful as u64, "run");
        Some(format!("{runs} failed after another fault, and may have another cause"))
    }

    /// Warns if the plan accepts this cause, but another check of its runs came to no decision.
    fn hidden_failure_warning(&self) -> Option<String> {
        if self.status != CauseStatus::Known {
            return None;
        }
        let reasons =
            Vec::from_iter(self.cause.runs.iter().filter_map(|run| run.undecided.as_ref()));
        let why = reasons.first()?;
        let runs = count(reasons.len() as u64, "run");
        Some(format!("{runs} may have missed another failure: {why}"))
    }

    /// Says how many runs had the cause tonight or, if none did, how many had it earlier and how many have passed
    /// since.
    fn frequency(&self) -> String {
        let last = &self.nights[self.episode.last];
        if self.occurs() {
            let earlier = count(self.earlier_nights as u64, "earlier night");
            return format!("{} of {}; seen in {earlier}", last.failed, last.runs);
        }
        let FailureRate { failures, runs } = self.episode.rate(&self.nights);
        let since = passed(&self.nights[self.episode.last + 1..]);
        let doubt = if self.episode.gone.is_some() { "" } else { ", too few to call it gone" };
        format!("{failures} of {runs} failed until {}; {since} passed since{doubt}", last.label())
    }
}

/// Returns whether the failures no longer come directly after their fault, and chance is unlikely to explain that.
/// A run is doubtful if another fault came closer to its failure. Such runs alone prove nothing, because many bugs show
/// only after further faults.
fn has_changed_fault(id: &str, causes: &[Causes<'_>]) -> bool {
    // `direct` is the share of direct failures up to the last night that had any. `runs_since` counts the later runs.
    let mut direct = FailureRate { failures: 0, runs: 0 };
    let mut runs_since = 0;
    for cause in causes.iter().filter_map(|night| night.get(id)) {
        runs_since += cause.runs.len();
        if cause.doubtful_runs() < cause.runs.len() {
            direct.failures += cause.runs.len() - cause.doubtful_runs();
            direct.runs += std::mem::take(&mut runs_since);
        }
    }
    direct.chance_of_passes(runs_since) <= GONE_CHANCE
}

/// Counts the runs of each night, among the commands that have had `cause` in any night. `journals` and `causes` have
/// one item for each night.
fn count_runs<'a>(
    cause: &Cause<'_>,
    journals: &[&'a NightJournal],
    causes: &[Causes<'a>],
) -> Vec<NightCounts<'a>> {
    let mut commands = BTreeSet::new();
    for (night, night_causes) in journals.iter().zip(causes) {
        if let Some(occurrence) = night_causes.get(&cause.id) {
            commands.extend(occurrence.runs.iter().map(|run| night.command(run)));
        }
    }
    let mut counts = Vec::new();
    for (&night, night_causes) in journals.iter().zip(causes) {
        let runs = night.runs.iter().filter(|run| commands.contains(night.command(run)));
        counts.push(NightCounts {
            started: &night.header.started,
            commit: night.header.commit.as_deref(),
            failed: night_causes.get(&cause.id).map_or(0, |occurrence| occurrence.runs.len()),
            passed: runs.clone().filter(|run| run.has_passed(&cause.symptom.check)).count(),
            runs: runs.count(),
        });
    }
    counts
}

/// Returns the nights to compare `journal` with. Like `earlier`, they are sorted newest first.
///
/// Usually these are the last [`EARLIER_NIGHTS`]. A cause that the plan lists as known may have gone and come back before
/// those nights. In that case all nights are returned, so that the outdated entry does not accept the regression.
pub(super) fn compared_nights(
    journal: &NightJournal,
    mut earlier: impl Iterator<Item = NightJournal>,
) -> Vec<NightJournal> {
    let ids_with = |status: CauseStatus, nights: &[NightJournal]| -> BTreeSet<String> {
        let matching = rows(journal, nights).into_iter().filter(|row| row.status == status);
        matching.map(|row| row.cause.id).collect()
    };
    let mut nights = Vec::from_iter(earlier.by_ref().take(EARLIER_NIGHTS));
    let accepted = ids_with(CauseStatus::Known, &nights);
    if accepted.is_empty() {
        return nights;
    }
    nights.extend(earlier);
    let regressions = ids_with(CauseStatus::Back, &nights);
    if accepted.is_disjoint(&regressions) {
        nights.truncate(EARLIER_NIGHTS);
    }
    nights
}

/// Returns the causes of a night and those that it no longer has, the worst first. `earlier` is sorted newest first.
pub(super) fn rows<'a>(
    journal: &'a NightJournal,
    earlier: &'a [NightJournal],
) -> Vec<CauseRow<'a>> {
    let journals: Vec<_> = earlier.iter().rev().chain([journal]).collect();
    let current = journal.runs.iter().flat_map(|run| &run.symptoms).collect();
    let mut causes = Vec::new();
    for night in &journals {
        causes.push(group(night, &causes, &current));
    }
    // For each id, the cause of the latest night overwrites the earlier ones.
    let latest: BTreeMap<_, _> = causes.iter().flatten().collect();
    let rows = latest.into_values().map(|cause| CauseRow::new(cause, &journals, &causes));
    let mut rows: Vec<_> = rows.filter(CauseRow::is_shown).collect();
    rows.sort_by_key(|row| {
        (Reverse(row.cause.verdict), row.status, row.cause.system, row.cause.symptom)
    });
    rows
}
