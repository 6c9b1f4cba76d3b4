//! The campaign of `shrink`: it gives runs to the trials that may still win a race.

use super::execution::{RealTrials, StartedRun};
use super::trial::{Goal, Trial, contenders, is_over};
use crate::campaigns::batch::{Campaign, Demand, RunEnd, RunOrder};
use records::values::exit::Failure;
use std::cmp::Reverse;
use std::time::Instant;
use verdict::VerdictDocument;

pub(super) struct Race<'r, 'a> {
    real: &'r mut RealTrials<'a>,
    trials: &'r mut [Trial],
    goal: Goal,
    /// How many runs of each trial are in progress.
    running: Vec<usize>,
    last_start: Vec<Instant>,
}

impl<'r, 'a> Race<'r, 'a> {
    pub(super) fn new(real: &'r mut RealTrials<'a>, trials: &'r mut [Trial], goal: Goal) -> Self {
        let running = vec![0; trials.len()];
        let last_start = vec![Instant::now(); trials.len()];
        Self { real, trials, goal, running, last_start }
    }

    /// Returns the position of the trial that gets the next run.
    fn next_trial(&self) -> Option<usize> {
        let wants_run = |at: &usize| self.running[*at] < self.trials[*at].missing_runs();
        let positions = 0..contenders(self.trials).len();
        positions.filter(wants_run).min_by_key(|at| Reverse(self.trials[*at].hits))
    }

    /// Returns whether runs are in progress that could decide the race, and all of them are overdue.
    fn is_stuck(&self) -> bool {
        let positions = 0..contenders(self.trials).len();
        let mut busy = positions.filter(|at| self.running[*at] > 0).peekable();
        let is_overdue =
            |at: usize| self.real.is_overdue(&self.trials[at], self.last_start[at].elapsed());
        busy.peek().is_some() && busy.all(is_overdue)
    }

    /// Counts the runs that were killed at the end of the loop.
    pub(super) fn count_killed_runs(self) {
        let is_stuck = self.is_stuck() && !is_over(self.trials);
        let contending = contenders(self.trials).len();
        for (trial, killed) in self.trials.iter_mut().zip(self.running).take(contending) {
            // Failing runs end sooner, so the rate must count the others as passes.
            for _ in 0..killed {
                self.real.keep(trial, &VerdictDocument::provisional(""));
            }
            if is_stuck && killed > 0 {
                trial.misses += killed;
                self.real.show(trial);
            }
        }
    }
}

impl Campaign for Race<'_, '_> {
    type Tag = StartedRun;

    fn next(&mut self) -> Result<Option<RunOrder<StartedRun>>, Failure> {
        while let Some(position) = self.next_trial() {
            let trial = &mut self.trials[position];
            if trial.runs() + trial.cut_short + self.running[position] == 0 {
                self.real.prepare(trial, position)?;
            }
            if !trial.is_refused {
                self.running[position] += 1;
                self.last_start[position] = Instant::now();
                return Ok(Some(self.real.order(trial, position)));
            }
        }
        Ok(None)
    }

    fn add(&mut self, run: StartedRun, end: RunEnd) -> Result<(), Failure> {
        self.running[run.trial] -= 1;
        self.real.track_errors(&end.document)?;
        let trial = &mut self.trials[run.trial];
        self.real.count(trial, &run, end.document);
        self.real.show(trial);
        Ok(())
    }

    fn demand(&self) -> Demand {
        let is_out_of_time = self.real.time_left(self.goal).is_zero();
        let has_ended = is_over(self.trials) || is_out_of_time || self.is_stuck();
        if has_ended { Demand::Kill } else { Demand::Runs }
    }
}
