//! Keeps followers behind while the others take many writes, and strikes them as they catch up.
//!
//! After a short absence, a follower works off a backlog from the log. After a long one, most systems send it their whole
//! state instead. No system tells where that border is, so the long absence grows until the return looks different.
//! The node that has returned is then made the leader.

use super::composer::{Composer, at};
use super::outcome::RoundOutcome;
use super::promotion::{CLASSES, promote};
use super::source::{Proposal, RoundSource, RunState};
use crate::classes::registry;
use crate::entry::{Entry, LoadMix, whole_milliseconds};
use crate::moments::{Catalog, Exploration, Moment, MomentLog};
use crate::network::link::Heal;
use crate::target::Target;
use history::NodeId;
use std::collections::BTreeSet;
use std::time::Duration;

/// How many writes the first long absence should miss. Most systems keep some thousands of entries.
const FIRST_WRITES: f64 = 12_000.0;
/// A short absence lasts about one failover time, within these bounds.
const SHORT: [Duration; 2] = [Duration::from_millis(400), Duration::from_millis(1500)];
/// A long absence takes at most one of so many parts of the run, and at most [`LONGEST`].
const LONGEST_PART: u32 = 5;
const LONGEST: Duration = Duration::from_secs(120);
/// How long the clients work hard before a long absence.
const WARM_UP: Duration = Duration::from_millis(600);
/// The latest time after the return for a crash that knows no rare step.
const CATCH_UP: Duration = Duration::from_millis(400);
/// How many moments of a catch-up a crash waits for. With more, the first would always win.
const ARMED: usize = 3;
/// The longest wait for them.
const RETURN: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct Lags {
    /// The first short absence. Long ones are compared with it, so they have its class and kind of node.
    first: Option<Entry>,
    /// The steps that only the absent nodes made, in all short absences and in the last one.
    usual_steps: BTreeSet<String>,
    short_steps: BTreeSet<String>,
    /// The further steps of the last return that looked different.
    long_steps: BTreeSet<String>,
    /// The length of the next long absence. Zero until a short one has shown the rate of writes.
    length: Duration,
    /// Whether even the longest absence has shown nothing new.
    is_exhausted: bool,
    stage: Stage,
}

/// What the source is playing, or owes.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Short,
    Long,
    Returned(NodeId),
    Promotion,
}

impl RoundSource for Lags {
    fn is_due(&self, _run: &RunState<'_>, _log: &MomentLog) -> bool {
        matches!(self.stage, Stage::Returned(_))
    }

    /// Promotes the node that has returned from a long absence, or else proposes another absence.
    fn propose(&mut self, run: &mut RunState<'_>, log: &mut MomentLog) -> Option<Proposal> {
        let composer = &mut run.composer;
        let is_short = self.length.is_zero()
            || self.length > run.left
            || self.is_exhausted && composer.random.chance(95);
        let round;
        (self.stage, round) = match self.stage {
            Stage::Returned(node) => (Stage::Promotion, promote(composer, node)),
            _ if is_short => (Stage::Short, self.draw_short(composer, &log.catalog)),
            _ => (Stage::Long, self.draw_long(composer, &log.catalog)),
        };
        run.fit(round?)
    }

    fn learn(&mut self, outcome: &RoundOutcome, run: &RunState<'_>, log: &mut MomentLog) {
        if self.stage == Stage::Promotion {
            return;
        }
        let is_long = self.stage == Stage::Long;
        self.compare(
            is_long,
            outcome,
            run.composer.settings.work,
            log.exploration.get_or_insert_default(),
        );
        if is_long && let Some(node) = outcome.receipts.last().and_then(|last| last.nodes.first()) {
            self.stage = Stage::Returned(*node);
        }
    }
}

impl Lags {
    /// Returns a round with a short absence. The first has no crash, because it is the baseline.
    fn draw_short(&mut self, composer: &mut Composer<'_>, catalog: &Catalog) -> Option<Vec<Entry>> {
        // `length` is zero until a short absence has shown the rate of writes.
        let is_first = self.length.is_zero();
        let mut absence = match is_first {
            true => CLASSES.iter().find_map(|class| composer.entry(&[*class], None))?,
            false => composer.entry(&CLASSES, None)?,
        };
        let [least, most] = SHORT;
        let usual = composer.failover.clamp(least, most);
        absence.duration = composer.random.between(usual * 2 / 3, usual * 4 / 3);
        let mut round = leave_behind(composer, absence)?;
        if is_first {
            self.first = round.first().cloned();
        } else if composer.random.chance(85) {
            let steps = composer.random.chance(30).then_some(&self.short_steps);
            strike_return(composer, catalog, &mut round, steps);
        }
        Some(round)
    }

    /// Returns a round that repeats the first absence for `self.length`, or `None` while that is
    /// unknown. Once a long return has shown new steps, most rounds add a crash to the return.
    fn draw_long(&self, composer: &mut Composer<'_>, catalog: &Catalog) -> Option<Vec<Entry>> {
        if self.length.is_zero() {
            return None;
        }
        let mut absence = composer.copy(self.first.as_ref()?);
        absence.trigger = at(WARM_UP);
        absence.duration = whole_milliseconds(self.length);
        let mut round = leave_behind(composer, absence)?;
        if !self.long_steps.is_empty() && composer.random.chance(85) {
            let steps = composer.random.chance(80).then_some(&self.long_steps);
            strike_return(composer, catalog, &mut round, steps);
        }
        Some(round)
    }

    /// Counts an effective absence in `record`, and sets the length of the next long absence from the steps of its
    /// return. A crash brings steps of its own, so only a return without one is compared. `work` is the length of the
    /// work phase.
    fn compare(
        &mut self,
        is_long: bool,
        outcome: &RoundOutcome,
        work: Duration,
        record: &mut Exploration,
    ) {
        let is_effective = outcome.receipts.first().is_some_and(|absence| absence.effective);
        if !is_effective {
            return;
        }

        let Some(first) = &self.first else { return };
        record.lags += 1;
        record.most_missed_writes = record.most_missed_writes.max(outcome.writes);
        let has_crash = outcome.receipts.len() > 1;
        if has_crash {
            record.struck_returns += 1;
            return;
        }

        let steps = outcome.own_steps();
        let longest = LONGEST.min(work / LONGEST_PART);
        if is_long {
            self.compare_long_return(&steps - &self.usual_steps, outcome, longest, record);
            return;
        }

        if self.length.is_zero() {
            // The first long absence should miss `FIRST_WRITES` writes, and last at least three
            // times as long as this short absence.
            let factor = (FIRST_WRITES / outcome.writes.max(1) as f64).max(3.0);
            let needed = first.duration.mul_f64(factor);
            // If so many writes are far out of reach, spend little time: only a system with a much shorter log would send its state.
            self.length = if needed > longest * 5 { longest / 4 } else { longest.min(needed) };
        }

        self.usual_steps.extend(steps.iter().cloned());
        self.short_steps = steps;
    }

    /// Approaches the border at which returns begin to look different: the next long absence is a little shorter
    /// if this return did, and else twice as long. No short absence has shown the `new_steps`.
    fn compare_long_return(
        &mut self,
        new_steps: BTreeSet<String>,
        outcome: &RoundOutcome,
        longest: Duration,
        record: &mut Exploration,
    ) {
        if is_different(&new_steps, outcome) {
            record.different_returns += 1;
            self.long_steps = new_steps;
            self.is_exhausted = false;
            self.length = self.length * 9 / 10;
        } else {
            self.is_exhausted = self.length >= longest && self.long_steps.is_empty();
            self.length = longest.min(self.length * 2);
        }
    }
}

/// Returns whether these new steps look like another way of catching up. Lines count only if no disk is seen, because a
/// node that is alone for long logs more in any case.
fn is_different(new: &BTreeSet<String>, outcome: &RoundOutcome) -> bool {
    let has_disk = outcome.steps.values().flatten().any(|step| step.starts_with("write "));
    let signs: &[&str] = if has_disk { &["create ", "rename "] } else { &["log "] };
    new.iter().any(|step| signs.iter().any(|sign| step.starts_with(sign)))
}

/// Returns a round in which as many followers as possible are absent. What was sent to them meanwhile is lost.
fn leave_behind(composer: &Composer<'_>, mut absence: Entry) -> Option<Vec<Entry>> {
    absence.heal = absence.shape.map(|_| Heal::Cut);
    composer.add_load(&mut absence, LoadMix::Growth);
    let has_followers = composer.settings_of(&absence).nodes > 1;
    let round = composer.round(&absence, &[Target::Followers, Target::Follower]);
    if has_followers { round } else { None }
}

/// Adds a crash to a `round` whose first entry is an absence. The crash waits for a rare moment among the `steps` of
/// a catch-up. If there is none, it comes a little after the return, and sometimes hits the leader instead of the
/// returning node.
fn strike_return(
    composer: &mut Composer<'_>,
    catalog: &Catalog,
    round: &mut Vec<Entry>,
    steps: Option<&BTreeSet<String>>,
) {
    let returns_at = round[0].latest_end();
    let absent = round[0].target;
    let longest_wait = round[0].duration.min(RETURN);
    let Some(mut crash) = composer.crash(round, returns_at) else { return };
    crash.same_as = Some(round[0].id);

    let is_catch_up_step =
        |moment: &Moment| steps.is_some_and(|steps| steps.contains(&moment.step()));
    if !composer.aim_at_rare(&mut crash, catalog, is_catch_up_step, (ARMED, longest_wait)) {
        let heal_time = registry::by_name(&round[0].fault)
            .map_or(Duration::ZERO, |fault| fault.class().heal_time);
        let delay = composer.random.between(Duration::ZERO, CATCH_UP.min(composer.failover));
        crash.trigger = at(returns_at + heal_time + delay);
        crash.target = absent;
        // The followers are still behind, so without the leader no majority is up to date.
        let settings = composer.settings_of(&crash);
        if settings.budget.survives_outage(settings.nodes) && composer.random.chance(15) {
            crash.same_as = None;
            crash.target = Target::Leader;
        }
        // An absent node writes nothing, so its usual disk operations show that the catch-up has begun.
        composer.aim_at_usual(&mut crash, catalog, longest_wait);
    }

    composer.add(round, crash);
}
