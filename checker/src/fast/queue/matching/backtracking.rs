//! One attempt of the search: walks through the timeline, and backtracks when a call does not fit.

use super::{MatchSearch, Random, Removal};
use crate::fast::queue::empty_answers::EmptyTimes;
use crate::fast::queue::timeline::{StepKind, Timeline};
use crate::{Budget, Halt};

/// The probability, in percent, of a random choice instead of the best one while retrying after a
/// backtrack.
const RANDOM_CHOICE_PERCENT: u64 = 3;
/// The probability, in percent, of backtracking to a call that involved the conflicting items.
const GUIDED_BACKTRACK_PERCENT: u64 = 80;
/// The probability, in percent, that a failure also changes the guesses of when the queue was
/// empty.
const MOVED_EMPTY_TIMES_PERCENT: u64 = 50;

impl MatchSearch<'_> {
    /// Tries to put all calls in order. Returns false after too many failures.
    pub(super) fn run(
        &mut self,
        timeline: &Timeline,
        most_failures: u64,
        budget: &mut Budget<'_>,
    ) -> Result<bool, Halt> {
        let items = self.last_failure.len();
        let mut empty_times = EmptyTimes::new(timeline, items, budget)?;
        let random = &mut Random(1 + self.attempt);
        let mut now = 0;
        let mut farthest = 0;
        let mut since_progress = 0;
        let mut backtracked_to = u32::MAX;

        while (now as usize) < timeline.events.len() {
            budget.spend(1)?;
            let (step, is_end) = timeline.events[now as usize];
            let ends_take = is_end && matches!(self.steps[step as usize].kind, StepKind::Take(_));
            // Choose at random always where the search resumes, and sometimes while it redoes
            // a part. Elsewhere the chance is 1 %, or 0 in the first attempt.
            let random_percent = match now {
                _ if now == backtracked_to => 100,
                _ if now <= farthest && since_progress > 0 => RANDOM_CHOICE_PERCENT,
                _ => u64::from(self.attempt > 0),
            };

            let matched =
                !ends_take || self.match_dequeue(now, step, random_percent, random, budget)?;
            let may_hold_items = empty_times.steps_at(now).next().is_none();
            let fits = matched && (may_hold_items || self.remove_all(now, budget)?);
            if fits {
                for empty in empty_times.steps_at(now) {
                    self.trail.push((now, Removal::FoundEmpty { empty }));
                }
                now += 1;
                continue;
            }

            if now > farthest {
                farthest = now;
                since_progress = 0;
            }
            since_progress += 1;
            self.failures += 1;
            if self.failures >= most_failures {
                return Ok(false);
            }

            now = self.backtrack_position(now, since_progress, random);
            backtracked_to = now;
            self.undo(now);
            if random.percent(MOVED_EMPTY_TIMES_PERCENT) {
                empty_times
                    .guess_again(now..farthest, self.steps, &mut |limit| random.below(limit));
            }
        }
        Ok(true)
    }

    /// Returns the position to backtrack to: before a call that involved the conflicting items, or
    /// a random earlier position. The longer the search makes no progress, the further it
    /// backtracks.
    fn backtrack_position(&self, now: u32, since_progress: u64, random: &mut Random) -> u32 {
        // Every 400th failure without progress is unguided, and its reach has no cap.
        let is_long_jump = since_progress.is_multiple_of(400);
        let reach = if is_long_jump { since_progress } else { 20 + 10 * since_progress.min(300) };
        let mut position = now.saturating_sub(1 + random.below(reach) as u32);
        if !is_long_jump && random.percent(GUIDED_BACKTRACK_PERCENT) {
            let mut removals_to_undo = 1 + random.below(4 + since_progress / 4);
            for (at, removal) in self.trail.iter().rev() {
                if *at < now && self.was_involved(removal) {
                    position = *at;
                    removals_to_undo -= 1;
                    if removals_to_undo == 0 {
                        break;
                    }
                }
            }
        }
        position
    }

    /// Returns whether the removed item was blamed for the latest failure.
    fn was_involved(&self, removal: &Removal) -> bool {
        match removal {
            Removal::Taken { put, .. }
            | Removal::TakenByUnknown { put }
            | Removal::Drained { put } => {
                self.last_failure[self.item(*put) as usize] == self.failures
            }
            Removal::UnknownDrain { .. } | Removal::FoundEmpty { .. } => false,
        }
    }
}
