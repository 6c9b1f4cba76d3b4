//! Searches for a small candidate that fails reliably, even though individual runs are nondeterministic.
//!
//! A variant is accepted if it fails in three of four short runs. Luck lets some weak variants through, so the result
//! is confirmed by ten new and longer runs. If too few of them fail, the search backtracks. The
//! search leaves a part of the budget to these runs, and nothing runs once the budget is spent.

use super::candidate::Candidate;
use records::values::exit::Failure;
use std::time::Duration;

/// How many runs confirm the result, and how many of them must fail.
pub(super) const CONFIRMATIONS: usize = 10;
const RELIABLE: usize = 9;
/// How many runs try a variant, and how many of them must fail.
const TRIAL_RUNS: usize = 4;
const TRIAL_FAILURES: usize = 3;
/// How many runs an initial candidate gets to fail once.
const FIRST_RUNS: usize = 2;
/// How many times longer the confirmation runs are. A failure rate of 50 % in short runs becomes 98 %.
const CONFIRMATION_FACTOR: u32 = 6;
/// The cap when lengthening a run.
const LONGEST_RUN: Duration = Duration::from_secs(240);
/// The maximum number of faults that fit in a twenty-line schedule file.
const MOST_FAULTS: usize = 16;
/// Successive multipliers for the run length, tried until a candidate fails.
const TIME_FACTORS: [u32; 4] = [1, 3, 9, 27];

/// The kinds of variants, in the order in which they are tried.
const STAGES: [fn(&Candidate) -> Vec<Candidate>; 5] = [
    Candidate::fewer_faults,
    Candidate::plainer_faults,
    Candidate::fewer_clients,
    Candidate::fewer_operations,
    Candidate::fewer_nodes,
];

/// Runs candidates.
pub(super) trait Trials {
    /// Runs the candidate up to `runs` times and returns how many runs reproduce the failure. With `needed`, stops as
    /// soon as that count is reached or out of reach. May change the candidate's flags to expose the failure.
    fn failures(
        &mut self,
        candidate: &mut Candidate,
        runs: usize,
        needed: Option<usize>,
    ) -> Result<usize, Failure>;

    /// Returns whether the time budget allows another trial, and the confirmation after it.
    fn has_time(&self) -> bool;

    /// Returns the longest work phase with which the confirmation fits into the budget.
    fn longest_confirmation(&self) -> Duration {
        Duration::MAX
    }

    /// Returns how many runs of the last call of [`Self::failures`] have ended.
    fn ended(&self) -> usize {
        CONFIRMATIONS
    }
}

/// The result of a search.
#[derive(Debug)]
pub(super) struct Shrunk {
    pub(super) candidate: Candidate,
    /// How many of the [`CONFIRMATIONS`] failed.
    pub(super) failures: usize,
    /// How many of them ended within the budget.
    pub(super) runs: usize,
}

impl Shrunk {
    pub(super) fn is_reliable(&self) -> bool {
        self.failures >= RELIABLE
    }

    /// Returns whether the result is reliable, and small enough to read.
    pub(super) fn is_complete(&self) -> bool {
        self.is_reliable() && self.candidate.faults.len() <= MOST_FAULTS
    }
}

/// Shrinks the first of `starts` that reproduces the failure. Returns `None` if none does.
pub(super) fn shrink(
    starts: &[Candidate],
    trials: &mut dyn Trials,
) -> Result<Option<Shrunk>, Failure> {
    let Some(mut best) = reproduce(starts, trials)? else { return Ok(None) };
    let mut accepted = vec![best.clone()];
    let mut tried = Vec::new();
    // Each stage is a function that returns smaller variants of a candidate.
    for stage in STAGES {
        while let Some(mut variant) =
            stage(&best).into_iter().find(|variant| trials.has_time() && !tried.contains(variant))
        {
            tried.push(variant.clone());
            if fails_often(&mut variant, trials)? {
                accepted.push(variant.clone());
                best = variant;
            }
        }
    }
    confirm(best, accepted, trials)
}

/// Measures how often `best` fails in longer runs. While it fails too rarely and time is left, backtracks through
/// `accepted`, the candidates that led to it. Returns the one that failed most often, and the smallest in a tie.
fn confirm(
    mut best: Candidate,
    mut accepted: Vec<Candidate>,
    trials: &mut dyn Trials,
) -> Result<Option<Shrunk>, Failure> {
    let mut confirmed = Vec::new();
    loop {
        let mut candidate = longer(&best, CONFIRMATION_FACTOR);
        candidate.time = candidate.time.min(trials.longest_confirmation()).max(best.time);
        let failures = trials.failures(&mut candidate, CONFIRMATIONS, None)?;
        confirmed.push(Shrunk { candidate, failures, runs: trials.ended() });
        // Backtrack by undoing the last third of the accepted steps.
        accepted.truncate(accepted.len() * 2 / 3);
        match accepted.last() {
            Some(larger) if failures < RELIABLE && trials.has_time() => best = larger.clone(),
            _ => return Ok(confirmed.into_iter().rev().max_by_key(|shrunk| shrunk.failures)),
        }
    }
}

fn longer(candidate: &Candidate, factor: u32) -> Candidate {
    Candidate {
        time: (candidate.time * factor).min(LONGEST_RUN).max(candidate.time),
        ..candidate.clone()
    }
}

fn fails_often(candidate: &mut Candidate, trials: &mut dyn Trials) -> Result<bool, Failure> {
    Ok(trials.failures(candidate, TRIAL_RUNS, Some(TRIAL_FAILURES))? >= TRIAL_FAILURES)
}

/// Returns a candidate that fails often, or else one that has failed at least once.
fn reproduce(starts: &[Candidate], trials: &mut dyn Trials) -> Result<Option<Candidate>, Failure> {
    let mut rare = None;
    let candidates = TIME_FACTORS
        .into_iter()
        .flat_map(|factor| starts.iter().map(move |start| longer(start, factor)));
    for mut candidate in candidates {
        if !trials.has_time() {
            break;
        }
        let needed_failures = Some(1);
        if trials.failures(&mut candidate, FIRST_RUNS, needed_failures)? == 0 {
            continue;
        }
        // The candidate can fail. Lengthen its runs until it fails often.
        for mut extended in [1, 2, 4].map(|factor| longer(&candidate, factor)) {
            if trials.has_time() && fails_often(&mut extended, trials)? {
                return Ok(Some(extended));
            }
        }
        rare.get_or_insert(candidate);
    }
    Ok(rare)
}
