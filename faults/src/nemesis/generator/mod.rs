//! Draws the next round of a run: one draw from one weighted table.
//!
//! The table has a row for each recipe and for each class, once for each kind of node. [`Generator::weight`] has all
//! rules that change a weight. If a drawn row is impossible now, or does not fit into the time, another is drawn.
//!
//! Read `recipe` first, and then `recipes`. `builder` turns a row into faults, with the `times` of the system, within
//! its `claims`, and aimed by `strikes`. Nothing here remembers earlier runs, except for the catalog of moments.

mod builder;
mod claims;
mod recipe;
mod recipes;
mod strikes;
mod times;

use super::Playback;
use super::failover::Failover;
use crate::class_name::KILL;
use crate::classes::SmallForm;
use crate::entry::{Entry, LoadChange, Trigger};
use crate::environment::{Environment, Receipt};
use crate::fault::{Fault, NodeKind};
use crate::random::Random;
use crate::schedule::settings::{Intensity, ScheduleSettings};
use crate::schedule::{Round, Schedule};
use crate::target::Target;
use builder::{Builder, is_maintenance};
use recipe::{Choice, Need, Recipe, Step, Work};
use std::collections::BTreeMap;
use std::time::Duration;
use strikes::Strikes;
use times::{Pace, longest_fault};

const STREAM: u64 = 107;
/// The factor for the weight of a row that has not been played.
const UNPLAYED: u64 = 2;
/// The factor for a row that the run owes, such as that of an untested class.
const OWED: u64 = 4;
/// The further factor for such a row once the time is short.
const URGENT: u64 = 1 << 16;
/// The weights of a row that comes before all others, and of one that comes even before that.
const NEXT: u64 = 1 << 44;
const FIRST: u64 = 1 << 60;
/// The time that is kept for each untested class: a brief fault, and the recovery from it.
const TIME_PER_CLASS: Duration = Duration::from_millis(1500);
/// The time is short once less is left than so many times what the run owes.
const MARGIN: u32 = 2;
/// A class is no longer owed after so many rounds of its own without an effect.
const MOST_ATTEMPTS: u32 = 5;
/// A round takes no more than a third of the run, or this time.
const SHORT_ROUND: Duration = Duration::from_secs(3);
/// Up to this failover time, a short run has room for dozens of elections beside its other faults.
const QUICK_FAILOVER: Duration = Duration::from_millis(400);
/// A run of this length has one fault that is about as long as its faults may be.
const LONG_RUN: Duration = Duration::from_secs(60);
/// The most classes in a theme. Most bugs need two or three things to meet.
const THEME_SIZE: usize = 3;

/// A row of the table.
struct Row {
    recipe: &'static Recipe,
    /// The class of a row of [`recipes::ONE_CLASS`].
    subject: Option<&'static dyn Fault>,
    /// The index of the kind of node.
    kind: usize,
    /// The classes that each round of the row surely tests. The other faults of a combination may keep a class from
    /// having an effect, so only single faults have any.
    classes: Vec<&'static str>,
    is_played: bool,
}

pub(super) struct Generator<'a> {
    /// The settings for each kind of node that faults may hit.
    kinds: Vec<ScheduleSettings>,
    playback: &'a Playback,
    environment: &'a Environment<'a>,
    table: Vec<Row>,
    /// The row of the last round that was drawn.
    last: Option<usize>,
    random: Random,
    strikes: Strikes,
    /// The classes that have had no effect, each with the number of its own rounds.
    untested: BTreeMap<&'static str, u32>,
    /// How many rounds each class has had after the planned time.
    further_turns: BTreeMap<String, u32>,
    pub(super) failover: Failover,
}

impl<'a> Generator<'a> {
    pub(super) fn new(
        settings: &ScheduleSettings,
        playback: &'a Playback,
        environment: &'a Environment<'a>,
    ) -> Self {
        let kinds = settings.of_each_kind();
        let mut table = Vec::new();
        for (kind, settings) in kinds.iter().enumerate() {
            let row =
                |recipe, subject, classes| Row { recipe, subject, kind, classes, is_played: false };
            for recipe in
                recipes::all().filter(|recipe| is_possible(recipe, settings, playback, environment))
            {
                // A crash of all nodes hits all kinds.
                if recipe.name != Round::OUTAGE
                    || table.iter().all(|row: &Row| row.recipe.name != Round::OUTAGE)
                {
                    table.push(row(recipe, None, tested_classes(recipe, settings)));
                }
            }
            for fault in settings.faults().unwrap_or_default() {
                table.push(row(&recipes::ONE_CLASS, Some(fault), vec![fault.name()]));
            }
        }

        let measured_kind =
            table.iter().find(|row| row.recipe.name == Round::FAILOVER).map(|row| &kinds[row.kind]);
        Self {
            failover: Failover::new(measured_kind, playback),
            untested: table.iter().filter_map(|row| Some((row.subject?.name(), 0))).collect(),
            kinds,
            playback,
            environment,
            table,
            last: None,
            random: Random::new(settings.seed, STREAM),
            strikes: Strikes::default(),
            further_turns: BTreeMap::new(),
        }
    }

    /// Draws a round that ends within `left`. Returns `None` if no row fits.
    pub(super) fn next(&mut self, left: Duration) -> Option<Round> {
        let is_short = self.is_short(left);
        let mut weights =
            Vec::from_iter((0..self.table.len()).map(|place| self.weight(place, is_short, left)));

        while weights.iter().any(|weight| *weight > 0) {
            let place = self.random.weighted_index(weights.iter().copied());
            weights[place] = 0;
            let attempts =
                self.table[place].subject.and_then(|fault| self.untested.get(fault.name()));
            if let Some(round) =
                self.play_row(place, attempts.map_or(1, |attempts| attempts + 1), left)
            {
                return Some(round);
            }
        }
        None
    }

    /// Returns how long the rounds that the run owes will probably take.
    pub(super) fn owed_time(&self) -> Duration {
        let classes = self.untested.keys().filter(|class| self.owes_class(class)).count();
        let rows = self.table.iter().filter(|row| row.recipe.is_owed && !row.is_played).count();
        (TIME_PER_CLASS + self.failover.assumed()) * (classes + rows / 2) as u32
    }

    /// Returns whether `left` is short for what the run owes.
    fn is_short(&self, left: Duration) -> bool {
        left < self.owed_time() * MARGIN
    }

    pub(super) fn has_time_for_roll_call(&self, left: Duration) -> bool {
        !self.failover.must_measure() && !self.is_short(left)
    }

    /// Returns the row of the roll call. With shards, no single node leads.
    fn roll_call_row(&self) -> Option<usize> {
        if self.playback.has_shards {
            return None;
        }
        self.table.iter().position(|row| row.recipe.name == Round::ROLL_CALL)
    }

    /// Returns how many nodes a roll call examines, or 0 if the run can have none.
    pub(super) fn called_nodes(&self) -> usize {
        self.roll_call_row().map_or(0, |place| self.kinds[self.table[place].kind].nodes)
    }

    /// Returns the kind of these nodes, if the system has several.
    pub(super) fn called_kind(&self) -> Option<&NodeKind> {
        self.kinds[self.table[self.roll_call_row()?].kind].kind.as_ref()
    }

    /// Returns a round of a roll call that is planned to end within `left`.
    pub(super) fn roll_call(&mut self, left: Duration) -> Option<Round> {
        let place = self.roll_call_row()?;
        let mut entries = self.draw_entries(place)?;
        if let Some(kind) = self.called_kind() {
            entries.iter_mut().for_each(|entry| kind.adopt(entry));
        }
        let round = Round { name: Round::ROLL_CALL.to_owned(), schedule: Schedule { entries } };
        (round.length() <= left).then_some(round)
    }

    /// Draws a round with `class` after the planned time. The rows with a single step take turns, and last ever longer.
    pub(super) fn further(&mut self, class: &str, left: Duration) -> Option<Round> {
        let turn =
            *self.further_turns.entry(class.to_owned()).and_modify(|turn| *turn += 1).or_insert(1);
        let is_single = |row: &Row| {
            // An orderly stop tests less than a kill.
            row.classes == [class] && row.recipe.need != Some(Need::Shutdown)
        };
        let mut places =
            Vec::from_iter((0..self.table.len()).filter(|place| is_single(&self.table[*place])));
        let skipped = (turn as usize - 1).checked_rem(places.len())?;
        places.rotate_left(skipped);
        places.into_iter().find_map(|place| self.play_row(place, turn, left))
    }

    /// Takes note of a round that has ended, whether it was drawn here or not.
    pub(super) fn learn(&mut self, round: &Schedule, receipts: &[Receipt]) {
        let is_whole = |receipt: &&Receipt| SmallForm::of(&receipt.fault, &receipt.how).is_none();
        for receipt in receipts.iter().filter(is_whole).filter(|receipt| receipt.effective) {
            self.untested.remove(receipt.fault.as_str());
        }
        self.strikes.learn(&round.entries, receipts);

        let Some(mut log) = self.environment.moments.map(|log| log.lock()) else { return };
        // A moment of a restart that does not come must not stay the least tried.
        for aim in round.entries.iter().filter_map(Entry::aim).filter(|aim| aim.in_restart) {
            aim.any_of
                .iter()
                .for_each(|moment| log.catalog.update(moment, |record| record.restarts += 1));
        }
        if self.playback.strikes_moments {
            self.strikes.catalog.clone_from(&log.catalog);
        }
    }

    /// Returns the weight of a row for the next draw. `is_short` says that the time is short for what the run owes.
    fn weight(&self, place: usize, is_short: bool, left: Duration) -> u64 {
        let row = &self.table[place];
        if row.recipe.name == Round::ROLL_CALL {
            return 0;
        }

        let is_first_failover =
            self.table.iter().position(|row| row.recipe.name == Round::FAILOVER) == Some(place);
        // A round that has not met the unknown leader is repeated for the next node. With restarts, that would take too long.
        let is_repeated =
            self.failover.is_searching() && self.last == Some(place) && row.classes != [KILL];
        if is_repeated || (is_first_failover && self.failover.must_measure()) {
            return FIRST;
        }

        // No other round shows what these do, and a short run would seldom draw them.
        let work = self.kinds[row.kind].work;
        let is_due = match row.recipe.name {
            // The claim `durable` needs this round, and a slow restart may use up the end of the run.
            Round::OUTAGE => is_short || left < work / 2,
            recipes::LONG_ABSENCE => {
                let has_room = left > longest_fault(work) + self.owed_time();
                work >= LONG_RUN && has_room && left < work * 3 / 4
            }
            recipes::FOLLOWER_CUT => is_short,
            _ => false,
        };
        if is_due && !row.is_played {
            return NEXT;
        }

        // A cluster that has just started need only survive the loss of one node.
        let has_had_failover =
            self.table.iter().any(|row| row.recipe.name == Round::FAILOVER && row.is_played);
        if row.recipe.need == Some(Need::Minority) && !row.is_played {
            // Its proof may need a rest and a repetition, so it comes right after that.
            return if has_had_failover { NEXT } else { 0 };
        }

        if row.recipe.need == Some(Need::QuickFailover) && self.failover.assumed() > QUICK_FAILOVER
        {
            return 0;
        }

        let mut weight = row.recipe.weight;
        if let Some(fault) = row.subject {
            weight = weight * self.class_weight(fault) / 2;
        }
        if !row.is_played {
            weight *= UNPLAYED;
        }
        let is_owed = match row.subject {
            Some(fault) => self.owes_class(fault.name()),
            None => row.recipe.is_owed && !row.is_played,
        };
        if is_owed {
            return weight * if is_short { OWED * URGENT } else { OWED };
        }

        // Otherwise the few rounds that a slow system stretches would take most of the run.
        weight.div_ceil(self.pace(row.recipe).stretch())
    }

    fn pace(&self, recipe: &Recipe) -> Pace {
        Pace::new(recipe, self.failover.assumed(), self.playback.election)
    }

    /// Returns the weight of a class among the others.
    fn class_weight(&self, fault: &dyn Fault) -> u64 {
        // UDP does not hide the faults of single packets.
        let is_core =
            fault.class().is_core || (self.playback.uses_udp && fault.class().needs_packets);
        let intensity = match self.kinds[0].intensities.get(fault.name()) {
            Some(Intensity::Rare) => 1,
            None | Some(Intensity::Usual) => 2,
            Some(Intensity::Dense) => 8,
        };
        intensity * if is_core { 3 } else { 1 }
    }

    fn owes_class(&self, class: &str) -> bool {
        self.untested.get(class).is_some_and(|attempts| *attempts < MOST_ATTEMPTS)
    }

    /// Returns a round of a row that ends within `left`, and notes it as played. A single fault lasts `attempt` times
    /// as long as usual.
    fn play_row(&mut self, place: usize, attempt: u32, left: Duration) -> Option<Round> {
        let mut entries = self.draw_entries(place)?;
        let Row { recipe, subject, kind, .. } = self.table[place];
        let settings = &self.kinds[kind];

        if let [entry] = &mut entries[..] {
            entry.duration *= attempt;
            // In many systems only the leader dials, so a fault of the calls to it has nothing to act on. Every second
            // attempt therefore hits a follower.
            let is_built_in = subject.is_some_and(|fault| !fault.class().is_own);
            if is_built_in
                && attempt.is_multiple_of(2)
                && entry.target == Target::Leader
                && settings.nodes > 1
            {
                entry.target = Target::Follower;
            }
        }
        if settings.nodes == 1 {
            rest_before(&mut entries);
        }
        let hits_all_kinds = recipe.need == Some(Need::Outage) && !self.playback.spares_kinds;
        if !hits_all_kinds && let Some(kind) = &settings.kind {
            entries.iter_mut().for_each(|entry| kind.adopt(entry));
        }

        let name = subject.map_or(recipe.name, |fault| fault.name()).to_owned();
        let mut round = Round { name, schedule: Schedule { entries } };
        self.fit(&mut round, place, attempt, left)?;

        self.table[place].is_played = true;
        self.last = Some(place);
        if let Some(attempts) = subject.and_then(|fault| self.untested.get_mut(fault.name())) {
            *attempts += 1;
        }
        Some(round)
    }

    /// Shortens a single fault to the time that its round may take. Returns `None` if the round does not fit.
    fn fit(&self, round: &mut Round, place: usize, attempt: u32, left: Duration) -> Option<()> {
        let Row { recipe, subject, kind, ref classes, .. } = self.table[place];
        let settings = &self.kinds[kind];
        let is_measuring = self.failover.is_measured_by(round);
        if is_measuring {
            round.schedule.entries[0].duration =
                self.failover.longest_wait(settings.work.max(left));
        }

        // Each other class that is untested must still get its turn.
        let others =
            self.untested.keys().filter(|class| self.owes_class(class) && !classes.contains(class));
        let others = others.count() as u32;
        let is_first_outage = recipe.name == Round::OUTAGE && !self.table[place].is_played;
        let is_needed =
            classes.iter().any(|class| self.owes_class(class)) || attempt > 1 || is_first_outage;
        let spare = left.saturating_sub(TIME_PER_CLASS * others);
        // A needed round gets at least half as much time as each of these classes.
        let time_limit = if is_needed { spare.max(left / (2 * others + 1)) } else { spare };

        let accepts_any_length = (is_measuring && self.failover.must_measure())
            || (is_needed && subject.is_some())
            || is_first_outage;
        if let [entry] = &mut round.schedule.entries[..]
            && (accepts_any_length || is_measuring)
        {
            // A measurement that can wait is played only if it outlasts the assumed failover by half.
            let least = if accepts_any_length {
                Duration::from_millis(1)
            } else {
                self.failover.assumed() * 3 / 2
            };
            entry.shorten(time_limit);
            if entry.duration < least {
                return None;
            }
        } else if round.length() > time_limit.min(SHORT_ROUND.max(settings.work.max(left) / 3)) {
            return None;
        }
        Some(())
    }

    /// Draws the faults of a row, with the load of the clients.
    fn draw_entries(&mut self, place: usize) -> Option<Vec<Entry>> {
        let Row { recipe, subject, kind, .. } = self.table[place];
        let classes = subject.map_or_else(|| self.draw_theme(kind), |fault| vec![fault]);
        let pace = self.pace(recipe);
        let builder = Builder {
            settings: &self.kinds[kind],
            playback: self.playback,
            environment: self.environment,
            random: &mut self.random,
            strikes: &self.strikes,
            pace,
            classes,
            entries: Vec::new(),
            places: Vec::new(),
        };
        let mut entries = builder.build(recipe)?;

        // A class may need writes for its first effect, and a rebuilt node to show that it follows.
        let is_untested = |entry: &Entry| self.untested.contains_key(entry.fault.as_str());
        let needs_writes = entries.iter().any(is_untested) || claims::any_loses_files(&entries);
        let load = match (recipe.load, self.playback.load) {
            (Work::Heavy(mix), Some(limits)) => LoadChange::heavy(mix, limits),
            (Work::Random, Some(limits)) => {
                LoadChange::draw(&mut self.random, limits, needs_writes, self.failover.assumed())
            }
            (Work::Usual, _) | (_, None) => LoadChange::default(),
        };
        if load != LoadChange::default() {
            entries.iter_mut().for_each(|entry| entry.set_load_change(Some(load)));
        }
        Some(entries)
    }

    /// Draws a few classes for one round. A class may be drawn twice.
    fn draw_theme(&mut self, kind: usize) -> Vec<&'static dyn Fault> {
        let faults = self.kinds[kind].faults().unwrap_or_default().into_iter();
        let weighted = Vec::from_iter(faults.map(|fault| {
            let factor = if self.owes_class(fault.name()) { OWED } else { 1 };
            (self.class_weight(fault) * factor, fault)
        }));
        (0..THEME_SIZE).filter_map(|_| self.random.weighted(&weighted)).collect()
    }
}

/// Returns whether a kind of node has what a recipe needs, and a class for each required step.
fn is_possible(
    recipe: &Recipe,
    settings: &ScheduleSettings,
    playback: &Playback,
    environment: &Environment<'_>,
) -> bool {
    // If no node may be missing, none has to take over.
    let has_leader = settings.nodes > 1 && settings.budget.down > 0 && !playback.is_leaderless;
    let minority = Target::Minority.size(settings.nodes);
    let has_need = recipe.need.is_none_or(|need| match need {
        // The failover time is not known yet, so `weight` checks at each draw whether it is quick.
        Need::Leader | Need::QuickFailover => has_leader,
        // A minority of the nodes may be a majority of a shard.
        Need::Minority => {
            // Without a limit, a silence proves nothing, and only a roll call has a use for the round.
            let is_useful = playback.failover_limit.is_some() || recipe.name == Round::ROLL_CALL;
            (2..=settings.budget.down).contains(&minority)
                && has_leader
                && is_useful
                && !playback.has_shards
        }
        Need::Outage => playback.tests_outage,
        Need::Shutdown => environment.processes.can_shut_down() && playback.load.is_some(),
        Need::Leases => playback.has_leases,
        Need::Raft => environment.messages.is_some_and(|messages| messages.reads_raft()),
        Need::Shards => playback.has_shards,
    });

    let is_available = |step: &Step| !available_classes(step, settings).is_empty();
    has_need && recipe.steps.iter().all(|step| step.chance.is_some() || is_available(step))
}

/// Returns the classes of the run from which a step chooses.
fn available_classes(step: &Step, settings: &ScheduleSettings) -> Vec<&'static str> {
    let faults = settings.faults().unwrap_or_default().into_iter();
    let is_role = step.target.is_some_and(|target| !matches!(target, Target::One | Target::All));
    match step.class {
        _ if is_role && settings.nodes == 1 => Vec::new(),
        Choice::Class(name) => Vec::from_iter(settings.has(name).then_some(name)),
        Choice::OneOf(steps) => {
            steps.iter().flat_map(|(_, inner)| available_classes(inner, settings)).collect()
        }
        Choice::FirstOf(steps) => {
            steps.iter().flat_map(|inner| available_classes(inner, settings)).take(1).collect()
        }
        Choice::Subject | Choice::Theme => faults.map(|fault| fault.name()).collect(),
        Choice::Maintenance => {
            faults.filter(|fault| is_maintenance(*fault)).map(|fault| fault.name()).collect()
        }
    }
}

/// Returns the class of an owed recipe with a single fault, unless the fault has a choice of classes.
fn tested_classes(recipe: &Recipe, settings: &ScheduleSettings) -> Vec<&'static str> {
    let classes = match recipe.steps {
        [step] if recipe.is_owed => available_classes(step, settings),
        _ => Vec::new(),
    };
    if classes.len() == 1 { classes } else { Vec::new() }
}

/// Delays a round by twice the length of its faults, because a single node serves nothing during most of them.
fn rest_before(entries: &mut [Entry]) {
    let ends = entries.iter().map(|entry| entry.trigger.latest() + entry.duration);
    let start = entries.iter().map(|entry| entry.trigger.latest()).min().unwrap_or_default();
    let rest = (ends.max().unwrap_or_default() - start) * 2;
    for entry in entries {
        entry.trigger = Trigger::At { time: entry.trigger.latest() + rest };
    }
}
