//! The verdict of a night, and everything that its page shows. This is also the content of `night.json`.

use super::doubts::{self, OpenDoubt};
use super::entry::KnownEntry;
use super::journal::NightJournal;
use super::plan::RunId;
use super::record::RunRecord;
use super::rows::{FailureRow, FailureStatus, rows};
use super::{commit, known};
use crate::args::NightShard;
use history::shell_word;
use records::values::text::{counted, shell_path};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use verdict::Verdict;

/// The format version of `night.json`.
pub(super) const FORMAT: u32 = 1;
/// How many doubts the pages show.
const SHOWN_DOUBTS: usize = 20;

#[derive(Serialize)]
pub(super) struct NightSummary<'a> {
    pub(super) format: u32,
    pub(super) name: String,
    pub(super) verdict: Verdict,
    pub(super) totals: NightTotals<'a>,
    /// How many planned runs did not take place.
    pub(super) not_run: usize,
    /// Why parts of the plan were not tested. A night with a gap is not valid.
    pub(super) gaps: Vec<String>,
    /// The doubts that the plan does not list, and that no other run makes up for. A night with one is not valid.
    pub(super) doubts: Vec<OpenDoubt<'a>>,
    /// A sentence for each seeded bug whose runs found no violation. Such a night is not valid.
    pub(super) missed_bugs: Vec<String>,
    /// The classes of faults that were left out, which a valid night may have too.
    pub(super) warnings: Vec<String>,
    /// What the entries of the plan leave untested.
    #[serde(skip_serializing_if = "Option::is_none")]
    excused: Option<String>,
    /// How many unknown runs have no open doubt.
    completed_by_others: u64,
    /// The failures of this night.
    #[serde(rename = "causes")]
    pub(super) failures: Vec<FailureRow<'a>>,
    /// The violations of the previous night that did not recur. Their `status` says whether that may be chance.
    gone: Vec<FailureRow<'a>>,
    /// The other recent or listed violations that did not recur.
    absent: Vec<FailureRow<'a>>,
    /// The ids that the plan lists, but that neither this nor an earlier night had.
    unseen_known: Vec<&'a String>,
    #[serde(skip)]
    pub(super) journal: &'a NightJournal,
    /// The earlier nights, the newest first.
    pub(super) earlier: Vec<NightTotals<'a>>,
    pub(super) combinations: Vec<CombinationRuns<'a>>,
}

/// The figures by which nights are compared.
#[derive(Serialize)]
pub(super) struct NightTotals<'a> {
    pub(super) started: &'a str,
    commit: Option<&'a str>,
    pub(super) valid: u64,
    pub(super) invalid: u64,
    pub(super) unknown: u64,
    pub(super) error: u64,
    pub(super) operations: u64,
    pub(super) effective_faults: u64,
    pub(super) effective_classes: BTreeSet<&'a String>,
    pub(super) leader_changes: u64,
    /// Whether no run could count its changes of leader.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) leaders_unobserved: bool,
    pub(super) recovery_median_seconds: Option<f64>,
    pub(super) recovery_max_seconds: Option<f64>,
}

/// The runs of one command, by seed.
#[derive(Serialize)]
pub(super) struct CombinationRuns<'a> {
    pub(super) command: String,
    pub(super) runs: Vec<&'a RunRecord>,
}

impl<'a> NightTotals<'a> {
    fn new(journal: &'a NightJournal) -> Self {
        let runs = &journal.runs;
        let with = |verdict| runs.iter().filter(|run| run.verdict == verdict).count() as u64;
        let mut recoveries: Vec<f64> = runs.iter().filter_map(|run| run.recovery_seconds).collect();
        recoveries.sort_by(f64::total_cmp);
        Self {
            started: &journal.header.started,
            commit: journal.header.commit.as_deref(),
            valid: with(Verdict::Valid),
            invalid: with(Verdict::Invalid),
            unknown: with(Verdict::Unknown),
            error: with(Verdict::Error),
            operations: runs.iter().map(|run| run.operations).sum(),
            effective_faults: runs.iter().map(|run| run.effective_faults).sum(),
            effective_classes: runs.iter().flat_map(|run| &run.effective_classes).collect(),
            leader_changes: runs.iter().map(|run| run.leader_changes).sum(),
            leaders_unobserved: !runs.is_empty() && runs.iter().all(|run| run.leaders_unobserved),
            recovery_median_seconds: recoveries.get(recoveries.len() / 2).copied(),
            recovery_max_seconds: recoveries.last().copied(),
        }
    }

    pub(super) fn runs(&self) -> u64 {
        self.valid + self.invalid + self.unknown + self.error
    }

    /// Formats the start time as `2026-01-31 02:17`.
    pub(super) fn minute(&self) -> String {
        self.started.replace('T', " ").chars().take(16).collect()
    }
}

impl<'a> NightSummary<'a> {
    /// Summarizes a night. `earlier` is sorted newest first.
    pub(super) fn new(journal: &'a NightJournal, earlier: &'a [NightJournal]) -> Self {
        let plan = &journal.header.plan;
        let shard = journal.header.shard;
        let totals = NightTotals::new(journal);
        let planned = plan.runs(shard);
        let mut combinations = runs_by_combination(journal);
        let gaps = untested_parts(journal, &planned, &combinations);
        combinations.retain(|combination| !combination.runs.is_empty());

        let rows = rows(journal, earlier);
        let is_unseen = |entry: &&KnownEntry| {
            !entry.is_doubt() && !rows.iter().any(|row| row.is_listed_by(entry))
        };
        let unseen_known = plan.known.keys().filter(is_unseen).map(|entry| &entry.id).collect();
        let (failures, others): (Vec<_>, Vec<_>) = rows.into_iter().partition(FailureRow::occurs);
        // A failure can be gone only if the night was complete.
        let (gone, absent) =
            others.into_iter().partition(|row| gaps.is_empty() && is_retested(row, journal));

        let doubts = doubts::open(journal);
        let has_doubt =
            |run| doubts.iter().flat_map(|doubt| &doubt.runs).any(|own| std::ptr::eq(*own, run));
        let unknown_runs = journal.runs.iter().filter(|run| run.verdict == Verdict::Unknown);
        let completed_by_others = unknown_runs.filter(|run| !has_doubt(*run)).count() as u64;
        let missed_bugs = missed_bugs(journal);

        let is_unaccepted = |row: &FailureRow<'_>| {
            row.verdict == Verdict::Invalid && row.status != FailureStatus::Known
        };
        let has_tested_all = gaps.is_empty() && (missed_bugs.is_empty() || journal.is_series);
        let verdict = if failures.iter().any(is_unaccepted) {
            Verdict::Invalid
        } else if totals.error == totals.runs() {
            Verdict::Error
        } else if doubts.is_empty() && totals.error == 0 && has_tested_all {
            Verdict::Valid
        } else {
            Verdict::Unknown
        };

        Self {
            format: FORMAT,
            name: match shard {
                NightShard::SINGLE => plan.name.clone(),
                NightShard { number, count } => format!("{}, shard {number}/{count}", plan.name),
            },
            verdict,
            totals,
            not_run: planned.len().saturating_sub(journal.runs.len()),
            gaps,
            doubts,
            missed_bugs,
            warnings: doubts::warnings(journal),
            excused: known::excused(plan),
            completed_by_others,
            failures,
            gone,
            absent,
            unseen_known,
            journal,
            earlier: earlier.iter().map(NightTotals::new).collect(),
            combinations,
        }
    }

    /// Splits the failures into the proven ones, and the stalls of a system that claims no limit.
    pub(super) fn split_failures(&self) -> (&[FailureRow<'a>], &[FailureRow<'a>]) {
        self.failures.split_at(self.failures.partition_point(|row| row.verdict == Verdict::Invalid))
    }

    /// Returns the failures of this night, followed by those that it did not have.
    pub(super) fn rows(&self) -> impl Iterator<Item = &FailureRow<'a>> {
        self.failures.iter().chain(&self.gone).chain(&self.absent)
    }

    /// Returns the labelled sentences about the night as a whole.
    pub(super) fn notes(&self) -> impl Iterator<Item = (&'static str, String)> {
        let gaps = self.gaps.iter().map(|gap| ("Not tested", gap.clone()));
        let missed = self.missed_bugs.iter().map(|bug| ("Not found", bug.clone()));
        let nights = counted(self.earlier.len() as u64 + 1, "night");
        // The runs that did not take place might have had the failure.
        let is_complete = self.journal.can_advise() && self.gaps.is_empty();
        let unseen = self.unseen_known.iter().filter(move |_| is_complete).map(move |id| {
            ("Not seen", format!("the known failure {id}, in {nights}; check its id, or remove it"))
        });
        let warnings = self.warnings.iter().map(|text| ("Warning", text.clone()));
        let doubts = self.doubts.iter().take(SHOWN_DOUBTS).map(OpenDoubt::note);
        let hidden = self.doubts.len().checked_sub(SHOWN_DOUBTS).filter(|more| *more > 0);
        let hidden = hidden.map(|more| ("Doubts", format!("night.json has {more} more")));
        let excused = self.excused.clone().map(|text| ("Excused", text));
        doubts.chain(hidden).chain(gaps).chain(missed).chain(excused).chain(warnings).chain(unseen)
    }

    /// Returns the labelled commands to copy for the example of a failure.
    pub(super) fn commands(&self, row: &FailureRow<'_>) -> Vec<(&'static str, String)> {
        let example = row.runs[0];
        if !row.occurs() || example.folder.is_empty() {
            return Vec::new();
        }

        let run = shell_path(&self.journal.run_folder(example).root().to_string_lossy());
        let failure = row.group.example().failure;
        // `--around`, and by default `shrink` and `retest`, follow the gravest failure of the run.
        let (choice, around) = if failure.signature == example.failures[0].failure.signature {
            (String::new(), " --around violation")
        } else {
            (format!(" --failure {}", shell_word(&failure.id())), "")
        };

        let mut commands = Vec::new();
        if row.status != FailureStatus::Known {
            commands.push(("Logs", format!("harness logs {run}{around}")));
        }
        if row.cause.is_none() {
            commands.push(("Shrink", format!("harness shrink {run}{choice}")));
        }
        commands.push(("Retest", format!("harness retest {run}{choice}")));
        commands
    }

    pub(super) fn headline(&self) -> String {
        let (violations, _) = self.split_failures();
        let with = |status| violations.iter().filter(|row| row.status == status).count();
        let failures = counted(violations.len() as u64, "distinct failure");
        let finding = match violations {
            [] => "No violation was found".to_owned(),
            _ => format!("Only known failures were found ({})", violations.len()),
        };

        match self.verdict {
            Verdict::Invalid if self.journal.is_series => failures,
            Verdict::Invalid => {
                let mut text = format!("{failures}, {} new", with(FailureStatus::New));
                for (status, word) in
                    [(FailureStatus::Back, "back"), (FailureStatus::Known, "known")]
                {
                    if with(status) > 0 {
                        text += &format!(", {} {word}", with(status));
                    }
                }
                text
            }
            Verdict::Valid => finding,
            Verdict::Error if self.totals.error == self.totals.runs() => {
                "No run could be judged".to_owned()
            }
            Verdict::Unknown | Verdict::Error => finding + ", but not everything was tested",
        }
    }

    /// Returns a line such as `12 runs · 10 valid · 2 invalid · 85 faults · commit 4a75608c`.
    pub(super) fn counts(&self) -> String {
        let NightTotals { valid, invalid, unknown, error, .. } = self.totals;
        let has_only_known = self.verdict != Verdict::Invalid;
        let parts = [
            (valid, "valid"),
            (invalid, if has_only_known { "with known failures" } else { "invalid" }),
            (unknown - self.completed_by_others, "unknown"),
            (self.completed_by_others, "lacking only what other runs tested or the plan lists"),
            (error, "with an error"),
            (
                self.not_run as u64,
                if self.gaps.is_empty() { "left out by the time budget" } else { "not run" },
            ),
        ];
        let parts = parts
            .iter()
            .filter(|(number, _)| *number > 0)
            .map(|(number, word)| format!(" · {number} {word}"));
        let commit =
            self.totals.commit.map(|commit| format!(" · commit {}", commit::short(commit)));
        let faults = self.injected_faults().map(|faults| format!(" · {faults}"));
        counted(self.totals.runs(), "run") + &parts.chain(faults).chain(commit).collect::<String>()
    }

    /// Counts the faults of all runs. Returns `None` if none is known, but an error may have left no record of them.
    fn injected_faults(&self) -> Option<String> {
        match self.journal.runs.iter().map(|run| run.injected_faults).sum::<u64>() {
            0 if self.totals.error > 0 => None,
            0 => Some("no fault was injected".to_owned()),
            injected => Some(counted(injected, "fault")),
        }
    }

    /// Returns the trend table, one row per night, starting with this one. Each cell holds its text and the value for
    /// its bar.
    pub(super) fn trend(&self) -> Vec<[(String, f64); TREND_COLUMNS.len()]> {
        let number = |value: u64| (report::terminal::status::thousands(value), value as f64);
        let without_bar = |text: String| (text, 0.0);
        let missing = || without_bar("–".to_owned());
        let time = |seconds: Option<f64>| match seconds {
            Some(seconds) => (records::values::text::duration((seconds * 1e9) as u64), seconds),
            None => missing(),
        };

        let row = |night: &NightTotals<'_>| {
            [
                without_bar(night.minute()),
                night.commit.map(commit::short).map_or_else(missing, without_bar),
                number(night.runs()),
                number(night.invalid),
                number(night.operations),
                number(night.effective_faults),
                number(night.effective_classes.len() as u64),
                if night.leaders_unobserved { missing() } else { number(night.leader_changes) },
                time(night.recovery_median_seconds),
                time(night.recovery_max_seconds),
            ]
        };
        std::iter::once(&self.totals).chain(&self.earlier).map(row).collect()
    }
}

/// Returns each combination of the plan with its runs, which are sorted by ID.
fn runs_by_combination(journal: &NightJournal) -> Vec<CombinationRuns<'_>> {
    let mut combinations = Vec::new();
    for planned in &journal.header.plan.combinations {
        combinations
            .push(CombinationRuns { command: planned.command.to_string(), runs: Vec::new() });
    }
    for run in &journal.runs {
        combinations[run.id.combination].runs.push(run);
    }
    for combination in &mut combinations {
        combination.runs.sort_by_key(|run| run.id);
    }
    combinations
}

/// Returns a sentence for each reason why `planned` runs did not take place. `combinations` are all those of the plan.
fn untested_parts(
    journal: &NightJournal,
    planned: &[RunId],
    combinations: &[CombinationRuns<'_>],
) -> Vec<String> {
    let mut gaps: Vec<String> = journal.gaps.iter().cloned().collect();
    if !journal.has_ended {
        let noun = if journal.is_series { "series" } else { "night" };
        gaps.push(format!("the {noun} was interrupted"));
    }
    let first_runs = planned.iter().filter(|run| run.repetition == 0);
    let untested = first_runs.filter(|run| combinations[run.combination].runs.is_empty()).count();
    if untested > 0 {
        gaps.push(format!("{} of the plan had no run", counted(untested as u64, "combination")));
    }
    gaps
}

/// Returns whether a failure occurred in the previous night, and this night has judged a run of the same system.
fn is_retested(row: &FailureRow<'_>, journal: &NightJournal) -> bool {
    let failed_last_night = matches!(row.nights[..], [.., previous, _] if previous.failed > 0);
    let mut judged = journal.runs.iter().filter(|run| run.verdict != Verdict::Error);
    failed_last_night && judged.any(|run| run.system == row.system)
}

/// Returns a sentence for each seeded bug that had judged runs, but no invalid one.
fn missed_bugs(journal: &NightJournal) -> Vec<String> {
    let mut by_bug: BTreeMap<&str, Vec<&RunRecord>> = BTreeMap::new();
    for run in journal.runs.iter().filter(|run| run.verdict != Verdict::Error) {
        if let Some(bug) = journal.command(run).value("bug") {
            by_bug.entry(bug).or_default().push(run);
        }
    }
    by_bug.retain(|_, runs| runs.iter().all(|run| run.verdict != Verdict::Invalid));
    let sentence = |(bug, runs): (&str, Vec<&RunRecord>)| {
        let effect = match runs.iter().filter(|run| run.is_bug_triggered).count() {
            0 => "it was never seen to change what a node did".to_owned(),
            number => format!("it changed what a node did in {number}"),
        };
        format!("the seeded bug {bug}, in {}; {effect}", counted(runs.len() as u64, "run"))
    };
    by_bug.into_iter().map(sentence).collect()
}

/// The headings of [`NightSummary::trend`].
pub(super) const TREND_COLUMNS: [&str; 10] = [
    "start (UTC)",
    "commit",
    "runs",
    "invalid",
    "operations",
    "effective faults",
    "fault classes",
    "leader changes",
    "median recovery",
    "longest recovery",
];
