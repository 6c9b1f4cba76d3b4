//! Chooses the next round and its times. Scaled rounds follow the failover time of the system, which is stated or measured on the way.
//!
//! A round named [`Round::FAILOVER`] holds its fault until another node has taken over, and so measures that time. If
//! the leader is unknown, the round tries one node after the other, and soon lets go of a node that the others do not
//! miss. If they miss no node, or never take over, there is nothing to measure, and such rounds are played like the rest.

use super::Playback;
use super::companions;
use super::untested::UntestedClasses;
use crate::class_name;
use crate::classes::registry;
use crate::entry::{Entry, Trigger, whole_milliseconds};
use crate::environment::{Environment, Receipt};
use crate::nemesis::scope::Scope;
use crate::schedule::Schedule;
use crate::schedule::rounds::{Round, is_within_budget, restarts_nodes, scale};
use crate::schedule::settings::Settings;
use crate::target::Target;
use history::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The time that is kept for each class that must still have its turn: a brief fault, and the recovery from it.
const TIME_PER_CLASS: Duration = Duration::from_millis(1500);
/// An exploring run shortens the first fault of a class to no less than this.
const BRIEF_OPENING: Duration = Duration::from_millis(500);
/// The failover time that is assumed while none is known.
const ASSUMED_FAILOVER: Duration = Duration::from_secs(1);
/// The shortest failover time that faults follow. Shorter faults would end before they have an effect.
const SHORTEST_FAILOVER: Duration = Duration::from_millis(100);
/// The longest wait for the first failover, if no time is stated.
const LONGEST_FIRST_WAIT: Duration = Duration::from_secs(60);
/// How long a fault goes on at least, once its outcome is known.
pub(super) const SHORTEST_MARGIN: Duration = Duration::from_millis(200);
/// How long a fault goes on at most after the failover. In this time, clients use both the old leader and the new one.
pub(super) const LONGEST_MARGIN: Duration = Duration::from_millis(2500);

/// Chooses the next round and its times from what the earlier rounds have shown.
pub(super) struct Pacer<'a> {
    rounds: &'a [Round],
    settings: &'a Settings,
    /// How many rounds were played or passed over.
    position: usize,
    /// The classes that no round has had yet.
    unplayed: BTreeSet<&'a str>,
    pub(super) untested: UntestedClasses<'a>,
    playback: Playback,
    /// The time at the end of the run in which classes without an effect get further attempts.
    attempts_time: Duration,
    /// The measured failover times, sorted.
    measured: Vec<Duration>,
    /// The class of the first measurement. Only its times count: a killed node is often missed sooner than a silent one.
    measuring_class: Option<String>,
    /// Whether there may be a failover to measure.
    can_measure: bool,
    /// Whether the last measurement has succeeded, and is to be repeated.
    measures_again: bool,
    /// How many nodes in a row were not missed.
    unmissed: usize,
    /// How many rounds were aimed at the next node in turn.
    turn: usize,
    /// How many rounds each class has had after the planned time.
    further_turns: BTreeMap<String, u32>,
}

impl<'a> Pacer<'a> {
    pub(super) fn new(
        rounds: &'a [Round],
        settings: &'a Settings,
        playback: Playback,
        has_shards: bool,
    ) -> Self {
        // Rounds with shards are longer and use fewer classes, so more classes remain.
        let attempts_time = if has_shards { settings.work * 3 / 4 } else { settings.work * 2 / 5 };
        Self {
            rounds,
            settings,
            position: 0,
            unplayed: rounds.iter().flat_map(|round| round.schedule.classes()).collect(),
            untested: UntestedClasses::new(rounds),
            playback,
            attempts_time,
            measured: Vec::new(),
            measuring_class: None,
            can_measure: playback.is_scaled,
            measures_again: false,
            unmissed: 0,
            turn: 0,
            further_turns: BTreeMap::new(),
        }
    }

    /// Returns the longer of the stated time and the median of the measured times.
    fn known_failover(&self) -> Option<Duration> {
        let median = self.measured.get(self.measured.len() / 2).copied();
        self.playback.failover.max(median).map(|time| time.max(SHORTEST_FAILOVER))
    }

    /// Returns whether a node was seen to take over from another.
    pub(super) fn has_measured(&self) -> bool {
        !self.measured.is_empty()
    }

    /// Returns whether an exploring run should measure a further failover. Timeouts are random, so a single time may
    /// be off by half. Only a fast system can afford several.
    fn needs_measurement(&self) -> bool {
        let spent: Duration = self.measured.iter().sum();
        self.playback.explores && self.measured.len() < 5 && spent < self.settings.work / 80
    }

    /// Returns the failover time that other rounds should assume.
    pub(super) fn assumed_failover(&self) -> Duration {
        let elections = self.playback.election.map(|time| time * 2);
        elections.or(self.known_failover()).unwrap_or(ASSUMED_FAILOVER)
    }

    /// Returns whether every class has had its turn, and no further attempt is owed.
    pub(super) fn has_opened(&self) -> bool {
        self.unplayed.is_empty() && !self.untested.has_attempts()
    }

    /// Takes note of the faults of any source. In an exploring run, a class with an effect has had its turn.
    pub(super) fn record(&mut self, receipts: &[Receipt]) {
        self.untested.record(receipts);
        if self.playback.explores {
            self.unplayed.retain(|class| self.untested.contains(class));
        }
    }

    /// Returns the time that an exploring run keeps at its end for the classes that are still untested.
    pub(super) fn reserve(&self) -> Duration {
        if !self.playback.explores || self.has_opened() {
            return Duration::ZERO;
        }
        let classes = self.untested.count() as u32;
        let rounds = if self.shares_openings() { classes.div_ceil(2) } else { classes };
        let needed = (TIME_PER_CLASS + self.assumed_failover()) * rounds;
        let has_named_classes = self.playback.fits_classes && !self.playback.may_omit;
        if has_named_classes { needed * 3 } else { needed.min(self.settings.work / 2) }
    }

    /// Returns whether the drawn rounds must come before all others. An exploring run begins with a partition and a kill,
    /// and ends with the classes that are still untested. In another run with an opening, every class has its turn
    /// first, but classes that may be left out get only half of the run.
    pub(super) fn is_behind(&self, left: Duration) -> bool {
        let Playback { is_scaled, fits_classes, explores, .. } = self.playback;
        let work = self.settings.work;
        if explores {
            let is_beginning = [class_name::PARTITION, class_name::KILL]
                .iter()
                .any(|class| self.unplayed.contains(class));
            let margin = work / 16;
            let is_short_of_time = !self.has_opened() && left < self.reserve() + margin;
            return is_beginning || is_short_of_time;
        }
        let is_first_half = left > work / 2;
        let is_opening = fits_classes || (is_scaled && is_first_half);
        is_opening && !self.unplayed.is_empty()
    }

    /// Like [`Self::next`], for a round that an earlier run has played. The seed of its fault shows whether it measured.
    pub(super) fn repeat(&mut self, round: Schedule, left: Duration) -> Option<(Schedule, bool)> {
        self.unplayed.retain(|class| round.entries.iter().all(|entry| entry.fault != *class));
        let seeds = |round: &Schedule| Vec::from_iter(round.entries.iter().map(|entry| entry.seed));
        let mut failovers = self.rounds.iter().filter(|drawn| measures_failover(drawn));
        let is_measuring = failovers.any(|drawn| seeds(&drawn.schedule) == seeds(&round));
        (!left.is_zero()).then_some((round, is_measuring && self.can_measure))
    }

    /// Returns how much of `left` a round with these classes may take, so that the others still have their turn.
    fn room(&self, classes: &[&str], left: Duration) -> Duration {
        let others = self.unplayed.iter().filter(|class| !classes.contains(class)).count() as u32;
        if !self.playback.fits_classes {
            return left;
        }
        let spare = left.saturating_sub(TIME_PER_CLASS * others);
        let is_new = (others as usize) < self.unplayed.len();
        // Each further class needs as much time for its fault, and for the recovery before it.
        if is_new { spare.max(left / (2 * others + 1)) } else { spare }
    }

    /// Like [`Self::next`], for a round with `class` after the planned time. Single faults are preferred, and last
    /// longer with each turn. A class without an effect is played alone, because other faults may have prevented it.
    pub(super) fn further(&mut self, class: &str, left: Duration) -> Option<(Schedule, bool)> {
        self.unplayed.clear();
        let turn =
            *self.further_turns.entry(class.to_owned()).and_modify(|turn| *turn += 1).or_insert(1);

        let mut rounds = Vec::from_iter(
            self.rounds.iter().filter(|round| round.schedule.classes().contains(&class)),
        );
        rounds.sort_by_key(|round| round.schedule.entries.len());
        let count = rounds.len();

        // Each turn starts one round further on, and takes the first round that fits.
        let skipped = turn as usize - 1;
        rounds.into_iter().cycle().skip(skipped).take(count).find_map(|round| {
            let is_played_alone = round.schedule.entries.len() > 1
                && round.name != Round::WRITTEN
                && self.untested.contains(class);
            let is_measuring = measures_failover(round)
                && !is_played_alone
                && self.can_measure
                && self.known_failover().is_some();
            let is_new = false;
            let mut schedule = self.fitted(round, is_new, is_measuring, left)?;

            if is_played_alone {
                let entry = schedule.entries.into_iter().find(|entry| entry.fault == class)?;
                let trigger = Trigger::At { time: Duration::ZERO };
                schedule.entries = vec![Entry { id: 1, trigger, same_as: None, ..entry }];
            }
            if round.name != Round::WRITTEN
                && let [entry] = &mut schedule.entries[..]
            {
                entry.duration = (entry.duration * turn).min(left);
            }
            Some((schedule, is_measuring))
        })
    }

    /// Returns the next schedule that ends within `left`, and whether it measures a failover.
    ///
    /// That is another attempt for a class that has had no effect, if one is due, or else the next
    /// round in the cycle that fits.
    pub(super) fn next(&mut self, left: Duration) -> Option<(Schedule, bool)> {
        let Playback { is_scaled, fits_classes, .. } = self.playback;
        let is_late = left < self.attempts_time;
        let is_attempt_due = if self.unplayed.is_empty() {
            is_late || fits_classes || self.playback.explores
        } else {
            // An attempt is not scaled, and would take the time of the classes that are still to come.
            is_late && !is_scaled && !fits_classes
        };
        if is_attempt_due && let Some(attempt) = self.untested.next_attempt(left) {
            return Some((attempt, false));
        }

        for _ in self.rounds {
            let round = &self.rounds[self.position % self.rounds.len()];
            self.position += 1;
            if self.playback.explores && round.name == Round::OUTAGE {
                continue;
            }

            let classes = round.schedule.classes();
            let is_new = classes.iter().any(|class| self.unplayed.contains(class));
            let is_measuring = measures_failover(round) && self.can_measure;
            // Other sources have tested many classes, so an exploring run turns to the rest.
            let must_measure = is_measuring && (self.measured.is_empty() || self.measures_again);
            let is_needed = is_new
                || must_measure
                || self.unplayed.is_empty()
                || round.name == Round::FOLLOWER_CUT;
            if self.playback.explores && !is_needed {
                continue;
            }

            if let Some(mut schedule) = self.fitted(round, is_new, is_measuring, left) {
                self.unplayed.retain(|class| !classes.contains(class));
                if is_new && self.shares_openings() && round.name != Round::FAILOVER {
                    self.add_companions(&mut schedule, left);
                }
                return Some((schedule, is_measuring));
            }
        }
        None
    }

    /// Returns whether several classes may have their first turn together. One at a time, they would take half of a short
    /// run, and more on a busy machine.
    fn shares_openings(&self) -> bool {
        self.playback.explores && self.playback.may_omit
    }

    /// Lets further classes have their first turn beside a single fault.
    fn add_companions(&mut self, schedule: &mut Schedule, left: Duration) {
        let is_ordinary =
            |round: &&Round| ![Round::FAILOVER, Round::OUTAGE].contains(&&*round.name);
        if schedule.entries.len() > 1 {
            return;
        }
        for round in self.rounds.iter().filter(is_ordinary) {
            let [entry] = &round.schedule.entries[..] else { continue };
            if self.unplayed.contains(entry.fault.as_str())
                && let Some(fitted) =
                    self.fitted(round, /* is_new */ true, /* is_measuring */ false, left)
                && companions::join(&mut schedule.entries, &fitted.entries[0], self.settings)
            {
                self.unplayed.remove(entry.fault.as_str());
            }
        }
    }

    /// Returns the round's faults with their real times, or `None` if the round should be passed over.
    ///
    /// `is_new` says that the round has a class that was not played yet, and `is_measuring` that it
    /// waits for a failover. `left` is the time that remains for all rounds. If every class must
    /// get a turn, a new single fault is shortened to fit.
    fn fitted(
        &self,
        round: &Round,
        is_new: bool,
        is_measuring: bool,
        left: Duration,
    ) -> Option<Schedule> {
        let work = self.settings.work.max(left);
        let round_limit = self.room(&round.schedule.classes(), left);
        let mut schedule =
            if self.playback.is_scaled { self.scaled(round)? } else { round.schedule.clone() };

        if self.playback.explores
            && is_new
            && let [entry] = &mut schedule.entries[..]
        {
            // The opening of a fast system must not take the time of hundreds of its elections.
            let least =
                registry::by_name(&entry.fault)?.class().shortest_duration.max(BRIEF_OPENING);
            let enough = whole_milliseconds(self.assumed_failover() * 3 / 2);
            entry.duration = entry.duration.min(enough.max(least));
        }

        let length = schedule.entries.iter().map(Entry::latest_end).max()?;
        let must_be_played = is_new && self.playback.fits_classes;
        let is_scaled_failover = round.name == Round::FAILOVER && self.playback.is_scaled;
        if !is_scaled_failover {
            if must_be_played && let [entry] = &mut schedule.entries[..] {
                entry.shorten(round_limit);
                return (!entry.duration.is_zero()).then_some(schedule);
            }
            // One long round must not take the time of many others.
            let is_short = length <= (work / 3).max(round.length());
            return (is_short && length < round_limit).then_some(schedule);
        }

        let entry = schedule.entries.first_mut()?;
        let wanted = if is_measuring { self.wait_for_failover(work) } else { length };
        // The first failover may take nearly the whole run. Later ones leave time for the classes that are still to come.
        let other_unplayed_classes = self.unplayed.len() - usize::from(is_new);
        let must_share = other_unplayed_classes > 0 && !self.measured.is_empty();
        let share = if must_share { left / 2 } else { left };
        entry.duration = wanted.min(round_limit).min(share);

        let least = if must_be_played {
            Duration::from_millis(1)
        } else if is_new {
            SHORTEST_MARGIN
        } else {
            length.min(wanted)
        };
        (entry.duration >= least).then_some(schedule)
    }

    /// Scales a round to the failover time. Returns `None` if the scaling takes the round beyond the budget.
    fn scaled(&self, round: &Round) -> Option<Schedule> {
        let mut schedule = round.schedule.clone();
        let factor = round.factor(self.known_failover().unwrap_or(ASSUMED_FAILOVER));
        // Longer delays would only make every operation time out.
        let delay_factor = factor.min(1.0);
        scale(&mut schedule, factor, delay_factor, self.settings);
        // Heals and brief gaps are not scaled, so faults that were drawn apart can overlap.
        let fits = |schedule: &Schedule| is_within_budget(&schedule.entries, self.settings);
        let may_overlap = self.settings.budget.survives_outage(self.settings.nodes);
        if !may_overlap && !fits(&schedule) && fits(&round.schedule) {
            return None;
        }
        Some(schedule)
    }

    /// Returns how long a measuring round may wait for another node to take over.
    fn wait_for_failover(&self, work: Duration) -> Duration {
        if let Some(failover) = self.known_failover() {
            return failover * 3 + LONGEST_MARGIN;
        }
        // The wait is in vain if no node ever takes over, so it must leave time for many other rounds.
        let is_hurried = self.playback.explores && self.playback.may_omit;
        let share = if is_hurried { work / 5 } else { work * 2 / 5 };
        share.min(LONGEST_FIRST_WAIT)
    }

    /// Returns the node that a schedule hits first, if it begins with the leader. If the leader is unknown, aims the
    /// fault at the next node in turn.
    pub(super) fn aim(
        &mut self,
        schedule: &mut Schedule,
        environment: &dyn Environment,
    ) -> Option<NodeId> {
        let is_aimed =
            |entry: &&mut Entry| self.playback.is_scaled && entry.target == Target::Leader;
        let first = schedule.entries.first_mut().filter(is_aimed)?;
        let scope = Scope::of(first, environment);
        scope.leader().or_else(|| {
            let nodes = &scope.nodes;
            let node = *nodes.get(self.turn.checked_rem(nodes.len())?)?;
            self.turn += 1;
            first.target = Target::Node(node);
            Some(node)
        })
    }

    /// Takes note of how a measuring round ended. `takeover` is `None` if the others did not take over in time,
    /// and `Some(None)` if they did not miss the node.
    #[expect(clippy::option_option, reason = "the result of a wait that may not have ended")]
    pub(super) fn learn(&mut self, class: &str, takeover: Option<Option<Duration>>) {
        self.measures_again = false;
        let unmissed = std::mem::take(&mut self.unmissed) + 1;
        let restarts = registry::by_name(class).is_some_and(restarts_nodes);
        let Some(takeover_time) = takeover else {
            // Measuring goes on only if it has worked before.
            self.can_measure = !self.measured.is_empty();
            return;
        };

        match takeover_time {
            Some(time) => {
                // Only the times of the first measured class are kept, in ascending order.
                let first_class = self.measuring_class.get_or_insert_with(|| class.to_owned());
                if first_class == class {
                    let place = self.measured.partition_point(|other| *other < time);
                    self.measured.insert(place, time);
                    if self.needs_measurement() {
                        self.measures_again = true;
                        self.position = self.position.saturating_sub(1);
                    }
                }
            }
            // A search with restarts would take too long. The next such round tries the next node.
            None if restarts => {}
            None if unmissed < self.settings.nodes => {
                // The same round is played again, for the next node.
                self.unmissed = unmissed;
                self.position = self.position.saturating_sub(1);
            }
            None if self.measured.is_empty() => {
                // No node was missed. The round is played once more, for its full length.
                self.can_measure = false;
                self.position = self.position.saturating_sub(1);
            }
            None => {}
        }
    }
}

/// Returns whether a round can measure the failover time. That takes a single node to watch.
fn measures_failover(round: &Round) -> bool {
    let hits_minority = |entry: &Entry| entry.target == Target::LeaderMinority;
    round.name == Round::FAILOVER && !round.schedule.entries.iter().any(hits_minority)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_further_round_has_no_other_fault_while_its_class_has_had_no_effect() {
        let entry = |id, fault: &str, same_as| Entry {
            id,
            fault: fault.to_owned(),
            trigger: Trigger::At { time: Duration::from_millis(id) },
            duration: Duration::from_millis(100),
            target: Target::Follower,
            same_as,
            shape: None,
            heal: None,
            how: serde_json::Value::Null,
            seed: id,
        };
        let entries = vec![entry(1, "pause", None), entry(2, "transfer", Some(1))];
        let rounds = [Round { name: "race".to_owned(), schedule: Schedule { entries } }];
        let left = Duration::from_secs(30);
        let settings = Settings::new(&["pause", "transfer"], 3, left, 1);
        let mut pacer = Pacer::new(&rounds, &settings, Playback::default(), false);
        let trigger = Trigger::At { time: Duration::ZERO };
        let alone = Entry { id: 1, trigger, ..entry(2, "transfer", None) };
        assert_eq!(pacer.further("transfer", left).unwrap().0.entries, [alone]);
        pacer.untested = UntestedClasses::new(&[]);
        assert_eq!(pacer.further("transfer", left).unwrap().0, rounds[0].schedule);
    }
}
