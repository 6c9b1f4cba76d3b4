//! Follows each failure through the nights, and decides whether it is new, known, back or gone.
//!
//! A rare bug can skip many nights. So a failure is gone only if chance is unlikely to explain the runs without it, and
//! only a failure that was gone can be back. The same test finds the last good night.

use super::counts::{NightCounts, count_runs};
use super::entry::KnownEntry;
use super::groups::{FailureGroup, group, one_per_run};
use super::journal::{EARLIER_NIGHTS, Measurement, NightJournal};
use super::known::objection;
use super::record::RunRecord;
use super::{proposal, shared};
use crate::campaigns::batch::{FailureRate, undecided_note};
use records::values::text::counted;
use serde::Serialize;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use verdict::Verdict;
use verdict::failures::Signature;

/// The highest chance of mere luck at which a failure is gone.
const GONE_CHANCE: f64 = 0.01;
/// The same for the last good night, which does not decide a verdict.
const GOOD_CHANCE: f64 = 0.05;
/// For how many nights a failure that no longer occurs is shown, unless the plan lists it.
const RECENT_NIGHTS: usize = 7;

/// What became of a failure by the latest night, in the order in which failures are shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum FailureStatus {
    New,
    Back,
    Old,
    /// It occurred, and the plan accepts it.
    Known,
    Gone,
    /// It did not occur, which may be chance.
    Absent,
}

/// A failure as its latest night had it, with its past.
#[derive(Debug, Serialize)]
pub(super) struct FailureRow<'a> {
    pub(super) id: String,
    pub(super) verdict: Verdict,
    pub(super) system: &'a str,
    /// A line such as `etcd: a node did not catch up`.
    pub(super) title: String,
    signature: Signature,
    /// The name of the check that found the failure.
    check: &'a str,
    pub(super) cause: Option<&'a Measurement>,
    /// The first class that the failure was measured to need.
    fault: Option<&'a String>,
    /// The titles of the other failures of these runs.
    pub(super) also: BTreeSet<&'a str>,
    /// The runs, never empty. The first is the example.
    pub(super) runs: Vec<&'a RunRecord>,
    /// How many of the runs have only a missed write, which is counted under this failure.
    pub(super) undecided_runs: usize,
    pub(super) status: FailureStatus,
    /// The reason with which the plan lists the failure.
    pub(super) known: Option<&'a String>,
    /// The start time of the earliest night with this failure; `None` if the failure is new.
    first_seen: Option<&'a str>,
    /// How many earlier nights had this failure.
    earlier_nights: usize,
    /// All nights, the oldest first.
    pub(super) nights: Vec<NightCounts<'a>>,
    last_good: Option<NightCounts<'a>>,
    first_bad: NightCounts<'a>,
    #[serde(skip)]
    episode: Episode,
    #[serde(skip)]
    pub(super) group: FailureGroup<'a>,
    /// The entries that have the id of the failure and do not accept it, each with the reason.
    #[serde(skip)]
    objections: Vec<(&'a KnownEntry, String)>,
    /// The nights to which `nights` belong.
    #[serde(skip)]
    journals: Vec<&'a NightJournal>,
}

/// The nights from the appearance or return of a failure to its last occurrence, as indexes.
#[derive(Debug)]
struct Episode {
    first: usize,
    last: usize,
    /// The night in which the failure was found to be gone.
    gone: Option<usize>,
    /// The same for the previous episode.
    gone_before: Option<usize>,
}

impl Episode {
    /// Returns the last episode of a failure. An occurrence after it was gone begins a new episode.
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

    fn status(&self, tonight: usize, is_accepted: bool) -> FailureStatus {
        match self.gone {
            Some(_) => FailureStatus::Gone,
            None if self.last < tonight => FailureStatus::Absent,
            None if is_accepted => FailureStatus::Known,
            None if self.gone_before.is_some() => FailureStatus::Back,
            None if self.first < tonight => FailureStatus::Old,
            None => FailureStatus::New,
        }
    }

    fn rate(&self, nights: &[NightCounts<'_>]) -> FailureRate {
        let bad = &nights[self.first..=self.last];
        let failures = bad.iter().map(|night| night.failed).sum();
        FailureRate { failures, runs: failures + passed(bad) }
    }

    /// Returns the chance that the `quiet` nights would have missed the failure.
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

impl<'a> FailureRow<'a> {
    /// Decides the status of a failure. The `journals` are sorted oldest first.
    fn new(group: FailureGroup<'a>, journals: &[&'a NightJournal]) -> Self {
        let nights = count_runs(&group, journals);
        let tonight = nights.len() - 1;
        let episode = Episode::latest(&nights);
        let example = group.example();

        let entries_in = |night: usize| &journals[night].header.plan.known;
        let known = group.entry.and_then(|entry| entries_in(tonight).get(entry));
        // An entry that is unchanged since before the failure came back must not accept the regression.
        let is_same = |(old, reason): (&KnownEntry, &String)| {
            Some(reason) == known && group.entry.is_some_and(|entry| entry.id == old.id)
        };
        let is_left_over =
            episode.gone_before.is_some() && entries_in(episode.first - 1).iter().any(is_same);
        let objections = entries_in(tonight)
            .keys()
            .filter(|_| known.is_none() && example.failure.verdict == Verdict::Invalid);
        let objections =
            objections.filter_map(|entry| Some((entry, objection(entry, &example, &group.scope)?)));

        let earlier = nights[..tonight].iter().filter(|night| night.failed > 0);
        let runs = one_per_run(group.latest());
        // A failure may come back through another bug.
        let cause = episode.gone_before.map_or(group.cause, |gone| group.cause_since(gone));

        let title = match journals[tonight].is_series {
            true => group.failure.title.clone(),
            false => format!("{}: {}", group.scope.subject, group.failure.title),
        };

        Self {
            id: group.scope.qualify(&group.failure.id()),
            verdict: example.failure.verdict,
            system: &example.run.system,
            title,
            signature: group.failure.signature.clone(),
            check: &example.failure.check,
            cause,
            fault: cause.and_then(|measured| measured.cause.needs.first()),
            also: group.other_titles(),
            runs: runs.iter().map(|seen| seen.run).collect(),
            undecided_runs: runs.iter().filter(|seen| seen.is_under_neighbour()).count(),
            status: episode.status(tonight, known.is_some() && !is_left_over),
            known,
            objections: objections.collect(),
            first_seen: earlier.clone().map(|night| night.started).min(),
            earlier_nights: earlier.count(),
            last_good: episode.last_good(&nights).map(|index| nights[index]),
            first_bad: nights[episode.first],
            nights,
            episode,
            group,
            journals: journals.to_vec(),
        }
    }

    pub(super) fn occurs(&self) -> bool {
        self.status < FailureStatus::Gone
    }

    fn tonight(&self) -> &NightJournal {
        self.journals[self.journals.len() - 1]
    }

    /// Returns the counts of each night, with the number of all its runs. Every rate that is shown has that denominator.
    pub(super) fn rates(&self) -> impl Iterator<Item = (&NightCounts<'a>, usize)> {
        self.nights.iter().zip(self.journals.iter().map(|night| night.runs.len()))
    }

    /// Returns the entries that would accept the failure, unless the plan has one.
    pub(super) fn entry_to_paste(&self) -> Option<String> {
        let is_unlisted = self.occurs() && self.verdict == Verdict::Invalid && self.known.is_none();
        (is_unlisted && self.tonight().can_advise()).then(|| proposal::entries(&self.group))
    }

    /// Returns whether an entry refers to this failure, whether it accepts it or not.
    pub(super) fn is_listed_by(&self, entry: &KnownEntry) -> bool {
        self.group.entry == Some(entry) || self.objections.iter().any(|(own, _)| *own == entry)
    }

    fn has_just_gone(&self) -> bool {
        self.episode.gone == Some(self.nights.len() - 1)
    }

    fn is_shown(&self) -> bool {
        let is_recent = self.nights.len() - 1 - self.episode.last <= RECENT_NIGHTS;
        let is_of_interest = is_recent || self.known.is_some() || self.has_just_gone();
        self.occurs() || (self.verdict == Verdict::Invalid && is_of_interest)
    }

    /// Returns the word for the status, and the verdict whose colour it has.
    pub(super) fn badge(&self) -> (&'static str, Verdict) {
        match (self.verdict, self.status) {
            (Verdict::Unknown, _) => ("UNKNOWN", Verdict::Unknown),
            (Verdict::Error, _) => ("ERROR", Verdict::Error),
            _ if self.tonight().is_series => ("INVALID", Verdict::Invalid),
            (_, FailureStatus::New) => ("NEW", Verdict::Invalid),
            (_, FailureStatus::Back) => ("BACK", Verdict::Invalid),
            (_, FailureStatus::Old) => ("OLD", Verdict::Invalid),
            (_, FailureStatus::Known) => ("KNOWN", Verdict::Unknown),
            (_, FailureStatus::Gone) => ("GONE", Verdict::Valid),
            (_, FailureStatus::Absent) => ("ABSENT", Verdict::Unknown),
        }
    }

    /// Returns the labelled sentences that every format shows.
    pub(super) fn notes(&self) -> Vec<(&'static str, String)> {
        let mut notes = vec![("Runs", self.frequency())];
        if self.occurs() {
            let seen =
                [shared::faults(&self.group)].into_iter().chain(shared::combination(&self.group));
            notes.extend(seen.map(|text| ("Seen", text)));
        }
        notes.extend(self.cause_note().map(|text| ("Cause", text)));

        if self.verdict != Verdict::Invalid {
            return notes;
        }
        if self.occurs() {
            notes
                .extend(undecided_note(self.undecided_runs as u64).map(|text| ("Undecided", text)));
            if self.nights.len() > 1 {
                let good = self.last_good.map_or("unknown".to_owned(), |night| night.label());
                let bad = self.first_bad.label();
                notes.push(("Since", format!("last good {good}, first bad {bad}")));
            }
        }

        let can_advise = self.tonight().can_advise();
        let advice = match self.status {
            _ if !can_advise => "",
            FailureStatus::Gone => " · remove this `[[known]]` from the plan",
            FailureStatus::New | FailureStatus::Back | FailureStatus::Old => {
                " · listed before its return; change the `reason` to accept it again"
            }
            FailureStatus::Absent if self.group.failure.stored_id.is_some() => {
                " · the failure may have another id now; list that id instead"
            }
            _ => "",
        };

        let conditions = self.conditions_note().unwrap_or_default();
        notes.extend(self.known.map(|reason| ("Listed", format!("{reason}{conditions}{advice}"))));
        if can_advise && self.status != FailureStatus::Gone {
            notes.extend(self.objections.iter().map(|(_, text)| ("Plan", text.clone())));
        }
        notes
    }

    /// Says which conditions of its entry the failure fits. With a pattern, the entry may have another id.
    fn conditions_note(&self) -> Option<String> {
        let entry = self.group.entry.filter(|entry| entry.has_conditions())?;
        let log = entry.log.iter().map(|_| "its `log`".to_owned());
        let conditions =
            Vec::from_iter(log.chain(entry.fault.iter().map(|class| format!("the fault {class}"))));
        Some(format!(" · as {}, with {}", entry.id, conditions.join(" and ")))
    }

    /// Says what was measured, or why an earlier cause may not apply.
    fn cause_note(&self) -> Option<String> {
        if let Some(Measurement { cause, run, .. }) = self.cause {
            return Some(format!("{cause} (measured on {run})"));
        }
        (self.status == FailureStatus::Back)
            .then(|| "unknown; another bug than before may fail in the same way".to_owned())
    }

    /// Says how many runs had the failure tonight or, if none did, how many have passed since it was last seen.
    fn frequency(&self) -> String {
        if self.occurs() {
            let mut text = format!("{} of {}", self.runs.len(), self.tonight().runs.len());
            if self.earlier_nights > 0 {
                text +=
                    &format!("; seen in {}", counted(self.earlier_nights as u64, "earlier night"));
            }
            return text;
        }
        let last = self.nights[self.episode.last].label();
        let since = &self.nights[self.episode.last + 1..];
        if since.iter().all(|night| night.runs == 0) {
            return format!(
                "last seen in {last}; no later run counts, because none had the flags of a run that failed"
            );
        }
        let passes = counted(passed(since) as u64, "run");
        let text = format!("last seen in {last}; since then, {passes} tested for it and passed");
        if self.episode.gone.is_some() { text } else { text + ", which may be luck" }
    }
}

/// Returns the nights to compare `journal` with. Like `earlier`, they are sorted newest first.
///
/// Usually these are the last [`EARLIER_NIGHTS`]. A failure that the plan lists as known may have gone and come back before
/// those nights. In that case all nights are returned, so that the outdated entry does not accept the regression.
pub(super) fn compared_nights(
    journal: &NightJournal,
    mut earlier: impl Iterator<Item = NightJournal>,
) -> Vec<NightJournal> {
    let accepted_after = |nights: &[NightJournal]| -> BTreeSet<String> {
        let all = rows(journal, nights).into_iter();
        all.filter(|row| row.status == FailureStatus::Known).map(|row| row.id).collect()
    };
    let mut nights = Vec::from_iter(earlier.by_ref().take(EARLIER_NIGHTS));
    let accepted = accepted_after(&nights);
    if accepted.is_empty() {
        return nights;
    }
    nights.extend(earlier);
    if accepted.is_subset(&accepted_after(&nights)) {
        nights.truncate(EARLIER_NIGHTS);
    }
    nights
}

/// Returns the failures of a night and those that it no longer has, the worst first. `earlier` is sorted newest first.
pub(super) fn rows<'a>(
    journal: &'a NightJournal,
    earlier: &'a [NightJournal],
) -> Vec<FailureRow<'a>> {
    let journals: Vec<_> = earlier.iter().rev().chain([journal]).collect();
    let groups = group(&journals, &journal.header.causes);
    let rows = groups.into_iter().map(|group| FailureRow::new(group, &journals));
    let mut rows: Vec<_> = rows.filter(FailureRow::is_shown).collect();
    rows.sort_by_key(|row| {
        let check = &row.group.example().failure.check;
        let gravity = Reverse(row.group.failure.gravity);
        (Reverse(row.verdict), row.status, gravity, row.system, Reverse(row.runs.len()), check)
    });
    rows
}
