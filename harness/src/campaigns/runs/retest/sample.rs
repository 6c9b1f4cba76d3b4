//! Counts the replays of some plans for one failure, and says which of these plans to play next.
//!
//! The plans take turns, and none supplies many more passes than the others. Two bugs can share an id, and the passes
//! of one bug's run say nothing about the other.

use super::campaign::Replay;
use super::counts::{MAX_WASTED, MIN_PASSES, RunCounts};
use super::original::Original;
use crate::campaigns::batch::FailureRate;
use records::RunFolder;
use std::time::Duration;
use verdict::VerdictDocument;
use verdict::failures::{Finding, Reach};
use verdict::trials::{SoughtFailure, TrialOutcome};

/// A replay that ends early lasts so many times as long as the failure took to show, and [`MARGIN`] more.
const MARGIN_FACTOR: f64 = 1.5;
const MARGIN: Duration = Duration::from_secs(3);
/// A crash state fails only some time after it was taken, when servers have started on it and on its controls.
const CRASH_STATE_MARGIN: Duration = Duration::from_secs(8);

/// How much of its plan a replay plays.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Length {
    Limited(Duration),
    Whole,
}

impl Length {
    /// Returns how long a replay must work to come well beyond a `failure` that showed at `time`.
    fn beyond(time: Option<Duration>, failure: &Finding) -> Self {
        let Some(time) = time else { return Self::Whole };
        let margin = if failure.is_of_crash_state() { CRASH_STATE_MARGIN } else { MARGIN };
        Self::Limited(Duration::from_secs((time.mul_f64(MARGIN_FACTOR) + margin).as_secs()))
    }

    fn beyond_finding(finding: &Finding) -> Self {
        Self::beyond(finding.time.map(|time| Duration::from_nanos(time.0)), finding)
    }
}

/// One plan of a sample.
pub(super) struct Member {
    /// The position among the originals of the retest.
    original: usize,
    /// The failure as the run of this plan had it.
    finding: Finding,
    sought: SoughtFailure,
    /// Present if the plan lacks a class that the failed run had. Counts its replays on the old code.
    pub(super) reduced: Option<FailureRate>,
    /// Whether a replay must still pass at full length. An edit may only have delayed the bug.
    pub(super) needs_whole_pass: bool,
    passes: usize,
    undecided: usize,
}

impl Member {
    pub(super) fn new(original: usize, finding: Finding, sought: SoughtFailure) -> Self {
        Self {
            original,
            finding,
            sought,
            reduced: None,
            needs_whole_pass: true,
            passes: 0,
            undecided: 0,
        }
    }

    /// Returns whether the plan lacks a class, and has not been seen to fail without it.
    pub(super) fn is_unconfirmed(&self) -> bool {
        self.reduced.is_some_and(|rate| rate.failures == 0)
    }

    fn is_given_up(&self, originals: &[Original]) -> bool {
        originals[self.original].code.is_none() || self.undecided >= self.passes + MAX_WASTED
    }
}

/// The plans that can show one failure, with their rates before the fix and now.
pub(super) struct Sample {
    pub(super) members: Vec<Member>,
    pub(super) counts: RunCounts,
    /// How long a replay must work to come beyond the failure in every run that counts.
    needed_length: Length,
    /// Why the last replay without the failure did not count.
    pub(super) shortfall: Option<&'static str>,
}

impl Sample {
    /// `seen` has the failure as each run that counts for the rate had it.
    pub(super) fn new(members: Vec<Member>, counts: RunCounts, seen: &[&Finding]) -> Self {
        let of_members = members.iter().map(|it| Length::beyond(it.sought.due(), &it.finding));
        let of_others = seen.iter().map(|seen| Length::beyond_finding(seen));
        let needed_length = of_members.chain(of_others).max().unwrap_or(Length::Whole);
        Self { members, counts, needed_length, shortfall: None }
    }

    fn member(&self, position: usize) -> Option<&Member> {
        self.members.iter().find(|member| member.original == position)
    }

    /// Returns how many passes count, if each plan has so many `passes`.
    fn counted(&self, passes: impl Fn(&Member) -> usize) -> usize {
        let fewest = self.members.iter().map(&passes).min().unwrap_or(0);
        self.members.iter().map(|member| passes(member).min(fewest + 1)).sum()
    }

    /// Returns the replay of the plan at `position` that a fix needs whatever the counts are.
    pub(super) fn wants_whole(&self, position: usize, originals: &[Original]) -> Option<Length> {
        let member = self.member(position).filter(|member| !member.is_given_up(originals))?;
        let is_wanted = member.needs_whole_pass && originals[position].running_whole == 0;
        is_wanted.then_some(Length::Whole)
    }

    /// Returns a replay of the plan at `position`, if a fix needs more passes and it is that plan's turn.
    pub(super) fn wants_pass(&self, position: usize, originals: &[Original]) -> Option<Length> {
        let member = self.member(position).filter(|member| !member.is_given_up(originals))?;
        let expected = |member: &Member| member.passes + originals[member.original].running;
        let has_turn = self.members.iter().all(|other| expected(member) <= expected(other));
        let lacks_passes = self.counted(expected) < self.counts.planned_passes();
        (has_turn && lacks_passes).then_some(self.needed_length)
    }

    /// Returns a replay of the plan at `position`, if code that has the failure needs a better rate.
    pub(super) fn wants_rate(&self, position: usize, originals: &[Original]) -> Option<Length> {
        self.member(position).filter(|member| !member.is_given_up(originals))?;
        let mut others = self.members.iter().filter(|other| !other.is_given_up(originals));
        let has_turn =
            others.all(|other| originals[position].started <= originals[other.original].started);

        let running = self.members.iter().map(|member| originals[member.original].running).sum();
        let is_wanted = match self.counts.is_of_old_code {
            true => self.counts.wants_measurement(running),
            false => self.counts.wants_rate(running),
        };
        (has_turn && is_wanted).then_some(self.needed_length)
    }

    /// Returns a replay on the old code, if the plan at `position` may still turn out to fail without its excluded classes.
    pub(super) fn wants_confirmation(
        &self,
        position: usize,
        originals: &[Original],
    ) -> Option<Length> {
        let member = self.member(position).filter(|member| !member.is_given_up(originals))?;
        let rate = member.reduced?;
        let is_open = rate.failures == 0 && rate.runs < MIN_PASSES;
        (is_open && originals[position].running == 0).then_some(Length::Whole)
    }

    /// Counts a replay that has ended in the folder `run`. Returns `None` if it says nothing about this sample.
    pub(super) fn add(
        &mut self,
        replay: &Replay,
        original: &Original,
        run: &RunFolder,
        document: &VerdictDocument,
    ) -> Option<TrialOutcome> {
        let member = self.members.iter_mut().find(|member| member.original == replay.position)?;
        let is_whole = replay.work_limit.is_none();
        let reach = Reach::of(document);
        let reach = if is_whole { reach } else { reach.cut_short() };

        // A replay that another failure has halted passes if it came further than its original. But that is no pass at
        // full length.
        let must_be_whole = is_whole && member.needs_whole_pass && !self.counts.is_of_old_code;
        let mut outcome =
            member.sought.outcome(&reach, if must_be_whole { None } else { Some(run) });
        let length = replay.work_limit.map_or(Length::Whole, Length::Limited);
        if outcome != TrialOutcome::Failed && length < self.needed_length {
            return None;
        }
        if outcome == TrialOutcome::Passed
            && let Some(shortfall) = original.work.shortfall(&member.finding, run, document)
        {
            self.shortfall = Some(shortfall);
            outcome = TrialOutcome::Untested;
        }

        if self.counts.is_of_old_code
            && let Some(rate) = &mut member.reduced
        {
            *rate = *rate + FailureRate::of([outcome == TrialOutcome::Failed].into_iter());
        }
        // An edit may have delayed the failure, so later replays must come beyond this one too.
        if let Some(seen) = member.finding.among(&document.failures) {
            self.needed_length = self.needed_length.max(Length::beyond_finding(seen));
        }

        let has_ended_early = !is_whole || (replay.fails_fast && !document.failures.is_empty());
        match outcome {
            TrialOutcome::Failed => self.counts.failures += 1,
            TrialOutcome::Passed => {
                member.passes += 1;
                member.needs_whole_pass &= !is_whole;
            }
            // Later replays go on to their end, so this one is no reason to give up.
            TrialOutcome::Untested if has_ended_early => {}
            TrialOutcome::Untested => {
                member.undecided += 1;
                self.counts.undecided += 1;
            }
        }

        // A rate needs every run. Only the passes that show a fix must be spread over the plans.
        self.counts.passes = match self.counts.is_of_old_code || self.counts.failures > 0 {
            true => self.members.iter().map(|member| member.passes).sum(),
            false => self.counted(|member| member.passes),
        };
        Some(outcome)
    }
}
