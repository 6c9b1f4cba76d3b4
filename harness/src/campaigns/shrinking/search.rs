//! Searches for a small candidate that fails reliably, even though individual runs are nondeterministic.
//!
//! The first run has no faults, so that no fault is blamed for a bug that needs none. If it passes, that proves nothing.
//!
//! The variants of a candidate race each other in runs that are just long enough, and the smallest that fails wins. Luck
//! lets some weak variants through, so the result is confirmed by ten new and longer runs. If too few of them fail, the
//! search backtracks, and then begins again from another start while most of the budget is left. Finally, control runs
//! leave out each class of faults and each drawn setting, to measure whether the failure needs it.
//!
//! Longer runs than the original's may confirm a rare failure and measure its cause, but they are never the result.

use super::candidate::{Candidate, Variant};
use super::requests;
use super::settings::DrawnSetting;
use super::trial::{CONTROL_RUNS, Goal, LONG_RUN, Trial, Trials};
use records::values::exit::Failure;
use serde::Serialize;
use std::collections::BTreeSet;
use std::time::Duration;

/// How many times longer a run is than the failure has lately taken to show.
const TRIAL_MARGIN: f64 = 1.5;
const CONFIRMATION_MARGIN: u32 = 3;
/// How many times longer than a trial the runs are after a confirmation has failed. A rate of 50 % becomes 98 %.
const RETRY_FACTOR: u32 = 6;
/// The cap when lengthening a run.
const LONGEST_RUN: Duration = Duration::from_secs(240);
/// The maximum number of faults that fit in a twenty-line schedule file.
const MOST_FAULTS: usize = 16;
/// A rare failure keeps this many faults, because each attempt to remove one takes minutes.
const FEW_FAULTS: usize = 4;
/// The length of a run in which a rare failure has many chances. Its cost falls mostly on the starts that never fail.
const PATIENT_RUN: Duration = Duration::from_secs(60);
/// How many of the likeliest starts also get the longest run.
const LIKELY_STARTS: u32 = 4;
/// What a run costs apart from its work phase. This is generous, so that many short runs do not put off a long one.
const OVERHEAD: Duration = Duration::from_secs(15);

/// The result of a search.
#[derive(Debug)]
pub(super) struct Shrunk {
    pub(super) confirmation: Trial,
    /// See [`Confirmation::shortened`].
    pub(super) shortened: Option<Trial>,
    /// The classes without which the candidate stopped failing.
    pub(super) needs: Vec<String>,
    /// The drawn settings without which it stopped failing.
    pub(super) settings: Vec<DrawnSetting>,
    pub(super) without_faults: FaultlessRuns,
}

/// The runs without faults, among all trials of a search.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct FaultlessRuns {
    pub(super) runs: usize,
    pub(super) failures: usize,
}

impl Shrunk {
    /// Returns whether the result is reliable, and small enough to read.
    pub(super) fn is_complete(&self) -> bool {
        is_complete(&self.confirmation)
    }

    /// Returns the trial whose command the user gets.
    pub(super) fn offered(&self) -> &Trial {
        self.shortened.as_ref().unwrap_or(&self.confirmation)
    }
}

fn is_complete(confirmation: &Trial) -> bool {
    confirmation.is_reliable() && confirmation.candidate.faults.len() <= MOST_FAULTS
}

/// The best of the trials that have counted the failures of a result.
struct Confirmation {
    trial: Trial,
    /// The same candidate within the time of the original run, if only the longer runs of `trial` are reliable.
    shortened: Option<Trial>,
}

impl Confirmation {
    fn merit(&self) -> (bool, usize) {
        (is_complete(&self.trial), self.trial.hits)
    }
}

/// Shrinks the first of `starts` that reproduces the failure. Returns `None` if none does.
pub(super) fn shrink(
    starts: &[Candidate],
    trials: &mut dyn Trials,
) -> Result<Option<Shrunk>, Failure> {
    let mut search = Search {
        trials,
        sufficient: BTreeSet::new(),
        has_halted: false,
        without_faults: FaultlessRuns::default(),
    };
    let mut untried = starts.to_vec();
    let Some(mut best) = search.attempt(&mut untried)? else { return Ok(None) };

    while !is_complete(&best.trial) && search.trials.has_most_of_budget() {
        // The search depends on luck, so a start may end in a better variant next time.
        if untried.is_empty() {
            untried = starts.to_vec();
        }
        match search.attempt(&mut untried)? {
            Some(next) if next.merit() > best.merit() => best = next,
            Some(_) => {}
            None => untried.clear(),
        }
    }
    search.measure_needs(best).map(Some)
}

struct Search<'a> {
    trials: &'a mut dyn Trials,
    /// The classes of each candidate that has failed at least once.
    sufficient: BTreeSet<BTreeSet<String>>,
    /// See [`Trial::has_halted`].
    has_halted: bool,
    without_faults: FaultlessRuns,
}

impl Search<'_> {
    fn race(
        &mut self,
        goal: Goal,
        variants: impl IntoIterator<Item = Variant>,
    ) -> Result<Vec<Trial>, Failure> {
        let mut trials =
            Vec::from_iter(variants.into_iter().map(|variant| Trial::new(goal, variant)));
        self.trials.race(&mut trials)?;
        let failed = trials.iter().filter(|trial| trial.hits > 0);
        self.sufficient.extend(failed.map(|trial| trial.candidate.classes()));
        self.has_halted |= trials.iter().any(|trial| trial.has_halted);
        for trial in trials.iter().filter(|trial| !trial.has_faults()) {
            self.without_faults.runs += trial.runs();
            self.without_faults.failures += trial.hits;
        }
        Ok(trials)
    }

    /// Shrinks one of `starts` that reproduces the failure, and removes it from them. Returns `None` if none does.
    fn attempt(&mut self, starts: &mut Vec<Candidate>) -> Result<Option<Confirmation>, Failure> {
        let Some(start) = self.reproduce(starts)? else { return Ok(None) };
        starts.retain(|other| other.faults != start.candidate.faults);

        let start = if start.difference.is_some() { self.reduce_requests(start)? } else { start };
        let accepted = self.reduce(start)?;
        self.confirm(&accepted).map(Some)
    }

    /// Returns the trial of a candidate that fails often, or else of one that has failed at least once.
    fn reproduce(&mut self, starts: &[Candidate]) -> Result<Option<Trial>, Failure> {
        let mut queue = Vec::new();
        for (rank, start) in (1_u32..).zip(starts) {
            let longest = if rank <= LIKELY_STARTS { LONGEST_RUN } else { PATIENT_RUN };
            let lengths = [start.time, PATIENT_RUN, longest].map(|time| time.max(start.time));
            queue.extend(lengths.map(|time| (rank, start.lasting(time))));
        }
        queue.dedup();
        // A likely start gets its longer runs before an unlikely one gets any.
        queue.sort_by_key(|(rank, candidate)| (candidate.time + OVERHEAD) * *rank);
        if let Some(position) = queue.iter().position(|(_, candidate)| candidate.faults.is_empty())
        {
            queue[..=position].rotate_right(1);
        }

        let variants = queue.into_iter().map(|(_, candidate)| candidate.into());
        let failed = self.race(Goal::Search, variants)?.into_iter().filter(|trial| trial.hits > 0);
        let merit = |trial: &Trial| {
            let needs_no_fault = trial.is_accepted() && !trial.has_faults();
            (needs_no_fault, trial.is_accepted(), trial.hits)
        };
        Ok(failed.rev().max_by_key(merit))
    }

    /// Shortens the script that proves a difference, for as long as some part of it fails.
    fn reduce_requests(&mut self, mut start: Trial) -> Result<Trial, Failure> {
        while let Some(parts) = requests::with_parts(&start.candidate) {
            // If not even the whole script fails, the run was too short for its parts.
            let mut failed = winner(self.race(Goal::Scripts, [parts.clone().into()])?);
            if failed.is_none() {
                failed = winner(self.race(Goal::Scripts, [longer(&parts, 3).into()])?);
            }
            let Some(shortest) = failed.and_then(|trial| trial.difference) else { break };
            if shortest.script.steps.len() == requests::request_count(&start.candidate.scripts) {
                break;
            }
            start.candidate = requests::repeating(&start.candidate, shortest);
        }
        Ok(start)
    }

    /// Returns `start` and the trials of ever smaller variants that fail often.
    fn reduce(&mut self, start: Trial) -> Result<Vec<Trial>, Failure> {
        let longest = longer(&start.candidate, 2).time;
        let has_shortest_script = start.difference.is_some();
        let mut best = start.candidate.clone();
        let mut accepted = vec![start];
        let mut tried = BTreeSet::new();

        loop {
            let delay = recent_delay(&accepted);
            let is_rare = delay > LONG_RUN && !accepted[accepted.len() - 1].fails_at_once();

            let mut variants = Vec::new();
            if !is_rare || best.faults.len() > FEW_FAULTS {
                variants.extend(best.fewer_faults());
            }
            if !has_shortest_script {
                variants.extend(requests::fewer(&best));
            }
            // A lighter load takes more rounds to fail. A cluster that dies has no more, and a rare failure needs too many.
            if !self.has_halted && !is_rare {
                variants.extend(best.plainer());
            }

            variants.retain(|variant| !tried.contains(&variant.change));
            let time = longest.min(delay.mul_f64(TRIAL_MARGIN));
            for variant in &mut variants {
                variant.candidate = variant.candidate.lasting(time);
            }

            let trials = self.race(Goal::Search, variants)?;
            let decided = trials.iter().filter(|trial| trial.missing_runs() == 0);
            // A variant that has failed too, but is a smaller step than the winner, may be combined with the winner.
            let rejected = decided.filter(|trial| !trial.is_accepted());
            tried.extend(rejected.map(|trial| trial.change.clone()));

            let Some(winner) = winner(trials) else { return Ok(accepted) };
            tried.insert(winner.change.clone());
            best = winner.candidate.clone();
            accepted.push(winner);
        }
    }

    /// Measures how often the last of the `accepted` candidates fails. While that is too rare, lengthens the runs up to
    /// the time of the original, and then backtracks. Only after that do the runs get longer than the original.
    ///
    /// If no trial is reliable, returns the one that failed most often within the original's time, and the first in a tie.
    fn confirm(&mut self, mut accepted: &[Trial]) -> Result<Confirmation, Failure> {
        let limit = self.trials.original_time();
        let smallest = &accepted[accepted.len() - 1].candidate;
        let time = (recent_delay(accepted) * CONFIRMATION_MARGIN).min(longer(smallest, 2).time);
        let first = self.count_failures(smallest, time.min(limit))?;

        let mut best = first.clone();
        // The trials that the limit has shortened, each with the time that it would have had.
        let mut limited = Vec::new();
        while let Some(Trial { candidate, .. }) = accepted.last()
            && !best.is_reliable()
        {
            let wanted = longer(candidate, RETRY_FACTOR).time.max(time);
            let next = match candidate.lasting(wanted.min(limit)) == first.candidate {
                true => first.clone(),
                false => self.count_failures(candidate, wanted.min(limit))?,
            };
            if next.hits > best.hits {
                best = next.clone();
            }
            if wanted > limit {
                limited.push((next, wanted));
            }
            // Backtrack by undoing the last third of the accepted steps.
            accepted = &accepted[..accepted.len() * 2 / 3];
        }

        if !best.is_reliable() {
            for (shortened, wanted) in limited {
                let trial = self.count_failures(&shortened.candidate, wanted)?;
                if trial.is_reliable() {
                    let is_longer = trial.candidate.time > shortened.candidate.time;
                    return Ok(Confirmation { trial, shortened: is_longer.then_some(shortened) });
                }
            }
        }
        Ok(Confirmation { trial: best, shortened: None })
    }

    /// Makes the ten runs of a confirmation. They last for `time`, or as long as the budget allows.
    fn count_failures(&mut self, candidate: &Candidate, time: Duration) -> Result<Trial, Failure> {
        let affordable = self.trials.longest_confirmation().max(candidate.time);
        let candidate = candidate.lasting(time.min(affordable));
        Ok(self.race(Goal::Confirm, [candidate.into()])?.remove(0))
    }

    /// Runs a reliable candidate without each of its classes. A variant that still fails reliably replaces it.
    fn measure_needs(&mut self, best: Confirmation) -> Result<Shrunk, Failure> {
        let Confirmation { trial: confirmation, shortened } = best;
        if !confirmation.is_reliable() {
            let without_faults = self.without_faults;
            return Ok(Shrunk {
                confirmation,
                shortened,
                needs: Vec::new(),
                settings: Vec::new(),
                without_faults,
            });
        }

        let candidate = &confirmation.candidate;
        let time = candidate.time.min(confirmation.slowest.mul_f64(TRIAL_MARGIN));
        let baseline = candidate.lasting(time);
        let mut classes = candidate.classes();
        // A change of the load would go with its fault, and the failure may need only that load.
        for entry in candidate.faults.iter().filter(|entry| entry.load_change().is_some()) {
            classes.remove(&entry.fault);
        }

        let variants = classes.iter().map(|class| baseline.without_class(class));
        let controls = self.race(Goal::Control, variants)?;
        let mut needs = Vec::new();
        for (class, control) in classes.into_iter().zip(&controls) {
            // A class is needed only if the runs without it passed, and no schedule without it has failed.
            let is_in_every_hit = self.sufficient.iter().all(|classes| classes.contains(&class));
            if control.passes >= CONTROL_RUNS && is_in_every_hit {
                needs.push(class);
            }
        }

        if let Some(smaller) = winner(controls) {
            let smaller = self.confirm(&[smaller])?;
            if smaller.trial.is_reliable() {
                return self.measure_needs(smaller);
            }
        }

        let settings = self.measure_settings(&baseline)?;
        Ok(Shrunk { confirmation, shortened, needs, settings, without_faults: self.without_faults })
    }

    /// Returns the drawn settings that the failure needs. Mostly it needs none, which one trial shows.
    fn measure_settings(&mut self, candidate: &Candidate) -> Result<Vec<DrawnSetting>, Failure> {
        let all = &candidate.settings[..];
        // If the failure still shows with other values for all settings, it needs none of them.
        if all.is_empty() || !self.passes(candidate.with_others(all))? {
            return Ok(Vec::new());
        }
        if all.len() == 1 {
            return Ok(all.to_vec());
        }
        let mut needed = Vec::new();
        for setting in all.chunks(1) {
            if self.passes(candidate.with_others(setting))? {
                needed.extend_from_slice(setting);
            }
        }
        Ok(needed)
    }

    /// Returns whether enough control runs could have shown the failure, and none did.
    fn passes(&mut self, variant: Variant) -> Result<bool, Failure> {
        let control = self.race(Goal::Control, [variant])?.remove(0);
        Ok(control.hits == 0 && control.passes >= CONTROL_RUNS)
    }
}

fn winner(trials: Vec<Trial>) -> Option<Trial> {
    trials.into_iter().find(Trial::is_accepted)
}

/// Returns how long the failure took to show in the last two trials. One trial has too few runs to tell.
fn recent_delay(accepted: &[Trial]) -> Duration {
    accepted.iter().rev().take(2).map(|trial| trial.slowest).max().unwrap_or_default()
}

fn longer(candidate: &Candidate, factor: u32) -> Candidate {
    candidate.lasting((candidate.time * factor).min(LONGEST_RUN).max(candidate.time))
}
