//! The runs of one candidate, and the rules that say when they are enough.

use super::candidate::{Candidate, Variant};
use records::values::duration;
use records::values::exit::Failure;
use records::values::text::counted;
use std::collections::BTreeSet;
use std::time::Duration;
use verdict::VerdictDocument;
use workloads::api::Difference;

/// How many runs confirm the result, and how many of them must fail.
pub(super) const CONFIRMATIONS: usize = 10;
const RELIABLE: usize = 9;
/// By how many the hits of an accepted variant outnumber its misses.
const LEAD: usize = 2;
/// A run of this length is too costly to be repeated during the search.
pub(super) const LONG_RUN: Duration = Duration::from_secs(20);
/// How many runs without a class must pass to show that the class is needed.
pub(super) const CONTROL_RUNS: usize = 3;

/// What a trial asks about its candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Goal {
    /// Does it fail in most runs?
    Search,
    /// Which of its scripts fail? One run proves that, so it may use the time that is kept for the confirmation.
    Scripts,
    /// How many of ten runs fail?
    Confirm,
    /// Does it fail in no run, or in most?
    Control,
}

/// A candidate with the outcomes of its runs so far.
#[derive(Clone, Debug)]
pub(super) struct Trial {
    pub(super) goal: Goal,
    /// See [`Variant::change`].
    pub(super) change: String,
    pub(super) candidate: Candidate,
    /// The runs that had the failure.
    pub(super) hits: usize,
    pub(super) misses: usize,
    /// The misses that could have shown the failure.
    pub(super) passes: usize,
    /// The further runs that another failure has ended.
    pub(super) cut_short: usize,
    /// The ids of those other failures.
    pub(super) other_failures: BTreeSet<String>,
    /// Whether some run had another failure that may have ended its faults.
    pub(super) has_halted: bool,
    /// The longest time that clients worked before the failure showed.
    pub(super) slowest: Duration,
    /// The verdict of that slowest run.
    pub(super) example: Option<VerdictDocument>,
    /// The most faults that a run had injected when the failure showed.
    pub(super) most_faults: usize,
    /// The proof with the fewest requests, if the candidate has scripts.
    pub(super) difference: Option<Difference>,
    /// Whether the candidate cannot run. For example, its faults may exceed the budget of a smaller cluster.
    pub(super) is_refused: bool,
}

impl Trial {
    pub(super) fn new(goal: Goal, Variant { change, candidate }: Variant) -> Self {
        Self {
            goal,
            change,
            candidate,
            hits: 0,
            misses: 0,
            passes: 0,
            cut_short: 0,
            other_failures: BTreeSet::new(),
            has_halted: false,
            slowest: Duration::ZERO,
            example: None,
            most_faults: 0,
            difference: None,
            is_refused: false,
        }
    }

    pub(super) fn runs(&self) -> usize {
        self.hits + self.misses
    }

    /// Says what is tried: a change such as `without pause`, or else the faults and the length of a run.
    pub(super) fn name(&self) -> String {
        if !self.change.is_empty() {
            return self.change.clone();
        }
        let classes = Vec::from_iter(self.candidate.classes()).join(", ");
        let faults = match self.candidate.faults.len() {
            0 => "no fault".to_owned(),
            1 => classes,
            faults => format!("{faults} faults ({classes})"),
        };
        format!("{faults} for {}", duration::text(self.candidate.time))
    }

    /// Says how the runs have ended so far.
    pub(super) fn outcome(&self) -> String {
        let rate = format!("failed in {} of {}", self.hits, counted(self.runs() as u64, "run"));
        match self.cut_short {
            0 => rate,
            runs => format!("{rate}; {} ended {runs} more", self.describe_others()),
        }
    }

    /// Names the other failures that have ended runs.
    pub(super) fn describe_others(&self) -> String {
        let ids = Vec::from_iter(self.other_failures.iter().map(String::as_str));
        match ids[..] {
            [id] => format!("the failure {id}"),
            _ => format!("the failures {}", ids.join(", ")),
        }
    }

    /// Returns whether the candidate is a smaller variant of one that fails. The search can do without it.
    pub(super) fn is_reduction(&self) -> bool {
        self.goal == Goal::Search && !self.change.is_empty()
    }

    pub(super) fn has_faults(&self) -> bool {
        !self.candidate.faults.is_empty()
    }

    pub(super) fn is_reliable(&self) -> bool {
        self.hits >= RELIABLE
    }

    /// Returns whether the search goes on with this candidate.
    pub(super) fn is_accepted(&self) -> bool {
        match self.goal {
            Goal::Scripts => self.hits > 0,
            Goal::Search if self.hits > 0 && self.misses == 0 && self.is_one_hit_enough() => true,
            Goal::Search | Goal::Control => self.hits >= self.misses + LEAD,
            Goal::Confirm => false,
        }
    }

    /// Returns whether no hit needed a second round, or without faults more than the shortest run.
    pub(super) fn fails_at_once(&self) -> bool {
        match self.candidate.faults.len() {
            0 => self.slowest.min(self.candidate.time) <= self.candidate.least_time(),
            round => self.most_faults <= round,
        }
    }

    /// A failure in the first round says as much as two in runs with several rounds. A long run is not repeated to choose
    /// a start, because the confirmation can make a rare failure reliable with yet more rounds.
    fn is_one_hit_enough(&self) -> bool {
        self.fails_at_once() || (!self.is_reduction() && self.candidate.time >= LONG_RUN)
    }

    /// Returns how many more runs are certainly needed. The trial is decided if there are none.
    pub(super) fn missing_runs(&self) -> usize {
        if self.is_refused || self.is_accepted() {
            return 0;
        }
        match self.goal {
            Goal::Confirm if self.hits > 0 && self.misses > CONFIRMATIONS - RELIABLE => 0,
            Goal::Confirm if self.misses >= CONFIRMATIONS / 2 => 0,
            Goal::Confirm => CONFIRMATIONS.saturating_sub(self.runs()),
            Goal::Control if self.hits == 0 && self.misses - self.passes < CONTROL_RUNS => {
                CONTROL_RUNS.saturating_sub(self.passes)
            }
            // A miss takes the whole time of a run, so only a candidate that has failed is allowed one.
            _ => usize::from(self.misses <= self.hits.min(1)),
        }
    }
}

/// Returns the trials that may still win a race: those before the first one that is accepted.
pub(super) fn contenders(trials: &[Trial]) -> &[Trial] {
    &trials[..trials.iter().position(Trial::is_accepted).unwrap_or(trials.len())]
}

/// Returns whether a race is over. Among reductions, an earlier trial is a larger step, so its outcome is awaited. So is
/// that of a first trial without faults, because it shows whether the winner's faults are needless.
pub(super) fn is_over(trials: &[Trial]) -> bool {
    let has_winner = trials.iter().any(|trial| trial.is_accepted() && !trial.is_reduction());
    let awaits_first =
        trials.first().is_some_and(|first| !first.has_faults() && first.missing_runs() > 0);
    (has_winner && !awaits_first)
        || contenders(trials).iter().all(|trial| trial.missing_runs() == 0)
}

/// Runs candidates.
pub(super) trait Trials {
    /// Adds runs to the trials, preferring the first ones, until the race [is over](is_over) or the budget is
    /// spent. May change a candidate's flags to expose the failure.
    fn race(&mut self, trials: &mut [Trial]) -> Result<(), Failure>;

    /// Returns the longest work phase with which the confirmation fits into the budget.
    fn longest_confirmation(&self) -> Duration;

    /// Returns for how long the clients of the failed run were allowed to work.
    fn original_time(&self) -> Duration;

    /// Returns whether more than half of the budget is left.
    fn has_most_of_budget(&self) -> bool;
}
