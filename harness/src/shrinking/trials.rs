//! Runs a candidate on real nodes with different seeds, and counts how often the original failure recurs.

use super::candidate::Candidate;
use super::search::{CONFIRMATIONS, Trials};
use crate::args::ShrinkArgs;
use crate::batch::{RunPool, Symptom, symptoms};
use crate::engine::Signals;
use faults::disk::Confined;
use reader::output::terminal::announce;
use reader::verdicts::{Verdict, VerdictDocument, explanation};
use records::values::duration;
use records::values::exit::{Exit, Failure};
use records::{RunFolder, list_runs, point_latest, write_unmasked};
use runner::plans::Subject;
use runner::plans::schedule_text;
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// After this many consecutive runs that could not be judged, the environment is considered broken.
const MAX_ERRORS: usize = 6;

/// The longest run that reproduced the failure in the last trial that had one. It predicts the confirmation.
#[derive(Clone, Copy, Default)]
pub(super) struct MeasuredRun {
    /// How long the whole run took.
    pub(super) length: Duration,
    /// How long its work phase was allowed to take.
    pub(super) time: Duration,
}

impl MeasuredRun {
    /// Returns the time to keep for the confirmation, with a margin for slower runs.
    pub(super) fn reserve(self, jobs: u16) -> Duration {
        self.length.mul_f64(1.5) * rounds(jobs)
    }

    /// Returns the longest work phase with which the confirmation fits into `left`, with a run to spare. A run that
    /// failed early sets no limit, because a longer one would end just as early.
    pub(super) fn longest_time(self, left: Duration, jobs: u16) -> Duration {
        self.length.checked_sub(self.time).map_or(Duration::MAX, |overhead| {
            Duration::from_secs((left / (rounds(jobs) + 1)).saturating_sub(overhead).as_secs())
        })
    }
}

/// Returns how many runs of the confirmation follow each other.
fn rounds(jobs: u16) -> u32 {
    (CONFIRMATIONS as u32).div_ceil(jobs.into())
}

/// The outcomes of the runs of one candidate.
#[derive(Default)]
struct TrialCounts {
    /// The runs that reproduced the failure.
    hits: usize,
    misses: usize,
    /// The misses that failed in another way.
    others: usize,
}

impl TrialCounts {
    fn ended(&self) -> usize {
        self.hits + self.misses
    }

    /// Returns whether all `runs` have ended, or `needed` hits are reached or out of reach.
    fn is_decided(&self, runs: usize, needed: Option<usize>) -> bool {
        if self.ended() >= runs {
            return true;
        }
        let possible_hits = runs - self.misses;
        needed.is_some_and(|needed| self.hits >= needed || possible_hits < needed)
    }
}

pub(super) struct RealTrials<'a> {
    /// The verdict of the last run that reproduced the failure. Only the folder of this run is kept.
    pub(super) example: Option<VerdictDocument>,
    folder: PathBuf,
    wanted: Vec<Symptom>,
    args: &'a ShrinkArgs,
    signals: Signals,
    start: Instant,
    last_seed: u64,
    errors: usize,
    ended: usize,
    measured: MeasuredRun,
    known: Subject,
}

impl<'a> RealTrials<'a> {
    pub(super) fn new(
        run: &RunFolder,
        wanted: Vec<Symptom>,
        args: &'a ShrinkArgs,
    ) -> Result<Self, Failure> {
        let folder = run.shrink_trials();
        let signals = Signals::listen()?;
        fs::create_dir_all(&folder).map_err(|e| {
            Failure::environment(format!("cannot create {}: {e}", folder.display()))
        })?;
        Ok(Self {
            example: None,
            folder,
            wanted,
            args,
            signals,
            start: Instant::now(),
            last_seed: 0,
            errors: 0,
            ended: 0,
            measured: MeasuredRun::default(),
            known: Subject::default(),
        })
    }

    fn schedule(&self) -> PathBuf {
        self.folder.join("trial.toml")
    }

    /// Returns the time that is left for the search, or else for the confirmation.
    fn time_left(&self, is_search: bool) -> Duration {
        let reserve =
            if is_search { self.measured.reserve(self.args.jobs) } else { Duration::ZERO };
        self.args.budget.saturating_sub(self.start.elapsed() + reserve)
    }

    /// Runs `candidate` up to `runs` times, and counts the outcomes. Runs that outlast the budget are killed, and not
    /// counted. During the search, the trial ends as soon as `needed` hits are reached or out of reach.
    fn count(
        &mut self,
        candidate: &Candidate,
        runs: usize,
        needed: Option<usize>,
    ) -> Result<TrialCounts, Failure> {
        let command = candidate.command(&self.schedule());
        let mut pool = RunPool::new(&self.folder, self.args.jobs, &self.signals)?;
        let mut started = 0;
        let mut counts = TrialCounts::default();
        let is_search = needed.is_some();
        while !counts.is_decided(runs, needed) {
            while started < runs && pool.has_room() {
                started += 1;
                self.last_seed += 1;
                let seeded = command.clone().with("seed", self.last_seed);
                pool.add(Instant::now(), seeded, candidate.time);
            }
            let left = self.time_left(is_search);
            let Some((began, document)) = pool.wait_within(left) else {
                if !self.signals.any() {
                    break;
                }
                let failure = Failure::usage("interrupted before a schedule was confirmed")
                    .hint(format!("the last candidate was `{command}`"));
                return Err(Failure { exit: Exit::Interrupted, ..failure });
            };
            self.track_errors(&document)?;
            let found = symptoms(&document, command.value("workload").unwrap_or_default());
            if found.iter().any(|symptom| self.is_wanted(symptom)) {
                if counts.hits == 0 || began.elapsed() > self.measured.length {
                    self.measured = MeasuredRun { length: began.elapsed(), time: candidate.time };
                }
                counts.hits += 1;
                self.example = Some(document);
            } else {
                counts.misses += 1;
                counts.others += usize::from(document.verdict == Verdict::Invalid);
            }
            let progress = format!("{}/{runs}", counts.ended());
            let text = format!("{} failed so far", counts.hits);
            announce(self.args.output.quiet || is_search, &progress, &text);
        }
        Ok(counts)
    }

    fn is_wanted(&self, symptom: &Symptom) -> bool {
        self.wanted.iter().any(|wanted| wanted.is_same(symptom))
    }

    /// Counts the consecutive runs that could not be judged, and fails at [`MAX_ERRORS`].
    fn track_errors(&mut self, document: &VerdictDocument) -> Result<(), Failure> {
        self.errors = if document.verdict == Verdict::Error { self.errors + 1 } else { 0 };
        if self.errors == MAX_ERRORS {
            let failure =
                Failure::environment(format!("{MAX_ERRORS} runs in a row could not be judged"));
            return Err(failure.details([explanation::headline(document)]));
        }
        Ok(())
    }

    /// Removes the folders of all runs but the example. A folder that is still in use is removed next time.
    fn tidy(&self) {
        for run in list_runs(&self.folder).unwrap_or_default() {
            if self.example.as_ref().is_some_and(|example| example.run == run.name()) {
                let _ = point_latest(&self.folder, &run.name());
            } else {
                let _ = Confined::entry(&self.folder).join(run.name()).remove();
            }
        }
    }
}

impl Trials for RealTrials<'_> {
    /// Runs `candidate` up to `runs` times, and returns how often the wanted failure occurred. `needed` is the number of
    /// failures that the search asks for, and `None` for the final confirmation.
    ///
    /// If the search sees only other failures, this removes `--fail-fast` from the candidate and tries again.
    fn failures(
        &mut self,
        candidate: &mut Candidate,
        runs: usize,
        needed: Option<usize>,
    ) -> Result<usize, Failure> {
        write_unmasked(&self.schedule(), &schedule_text(&candidate.faults))?;
        // A variant may be invalid. For example, its faults may exceed the budget of a smaller cluster.
        if let Err(failure) = candidate.command(&self.schedule()).resolve(&mut self.known) {
            announce(
                self.args.output.quiet,
                "Skipping",
                &format!("{}: {failure}", candidate.size()),
            );
            self.ended = 0;
            return Ok(0);
        }
        let quiet = self.args.output.quiet;
        let is_confirmation = needed.is_none();
        if is_confirmation && !self.has_time() {
            announce(
                quiet,
                "Warning",
                "the search has used its part of the `--budget`, so the result may not be the smallest",
            );
        }
        let text = format!(
            "{}, rate {}, runs of up to {}",
            candidate.size(),
            candidate.rate,
            duration::text(candidate.time)
        );
        announce(quiet, if is_confirmation { "Confirming" } else { "Trying" }, &text);
        let counts = self.count(candidate, runs, needed);
        self.tidy();
        let TrialCounts { hits, misses, others } = counts?;
        self.ended = hits + misses;
        let other =
            if others > 0 { format!(", and in another way in {others}") } else { String::new() };
        announce(quiet, "", &format!("failed in {hits} of {}{other}", hits + misses));
        // With `--fail-fast`, another symptom of the bug may have ended the runs before the wanted one appeared.
        let may_be_hidden = others > 0 && hits == 0 && !is_confirmation;
        if may_be_hidden && candidate.fixed.flags.remove("fail-fast").is_some() {
            return self.failures(candidate, runs, needed);
        }
        Ok(hits)
    }

    fn has_time(&self) -> bool {
        !self.time_left(true).is_zero()
    }

    fn longest_confirmation(&self) -> Duration {
        self.measured.longest_time(self.time_left(false), self.args.jobs)
    }

    fn ended(&self) -> usize {
        self.ended
    }
}
