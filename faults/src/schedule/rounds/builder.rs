//! Draws the faults of one round. All times here assume an election timeout of [`USUAL_ELECTION`], and are scaled to
//! the actual election timeout at the end.

use super::{Round, restarts_nodes};
use crate::class_name;
use crate::classes::{DiskSlow, Partition, Slow, registry};
use crate::entry::{Entry, Trigger, whole_milliseconds};
use crate::fault::{Capability, Draft, Fault};
use crate::network::link::Heal;
use crate::network::pace::AcceptPolicy;
use crate::network::shape::PartitionShape;
use crate::random::Random;
use crate::schedule::Schedule;
use crate::schedule::recipes::{After, NOW, Recipe, Start, Step, divide, step};
use crate::schedule::settings::Settings;
use crate::target::Target;
use serde_json::{Value, json};
use std::time::Duration;

/// The election timeout that the times in classes and recipes assume.
pub(crate) const USUAL_ELECTION: Duration = ms(300);
/// How long a fault waits for a change of leader.
const LEADER_CHANGE_WAIT: Duration = ms(800);
/// The longest duration of a fault that follows a change of leader.
const LONGEST_FOLLOW_UP: Duration = ms(1000);
/// The part of each delay that is not scaled with the election timeout. This part covers a call or a signal, which does
/// not depend on the nodes' timers.
const UNSCALED: Duration = ms(10);
/// How many times to redraw a fault to get options that suit its target.
const MAX_DRAFTS: usize = 8;
/// How many faults are drawn for a storm.
const STORM_DRAWS: usize = 8;
/// The share of storms in which messages or syncs are delayed.
const STORM_BACKGROUND_PERCENT: u64 = 70;
/// The share of rounds that end with another restart of a node that has just recovered.
const RESTART_PERCENT: u64 = 40;
/// With fewer classes than this, a class that only examines the system accompanies every round.
const MANY_CLASSES: usize = 6;
/// The least delay of a fault that joins another one. By then the first is in effect, but no new leader is elected.
const JOIN_DELAY: Duration = ms(50);

/// Ways to replace the leader, with their weights.
const UNSEAT: [(u64, Step); 6] = [
    (35, divide(PartitionShape::Isolate, Target::Leader, NOW, (600, 1800))),
    (20, divide(PartitionShape::Halves, Target::Leader, NOW, (600, 1800))),
    (10, divide(PartitionShape::OneWayOut, Target::Leader, NOW, (600, 1800))),
    (15, step(class_name::KILL, Target::Leader, NOW, (300, 1500))),
    (10, step(class_name::PAUSE, Target::Leader, NOW, (600, 1800))),
    (10, step(class_name::TRANSFER, Target::Follower, NOW, (100, 100))),
];

/// The fault classes used in a storm (a round of short, overlapping random faults), with their weights.
const STORM: [(u64, &str); 8] = [
    (38, class_name::PARTITION),
    (16, class_name::KILL),
    (8, class_name::PAUSE),
    (10, class_name::POWER_LOSS),
    (12, class_name::TRANSFER),
    (6, class_name::SNAPSHOT),
    (5, class_name::CLIENT_CUT),
    (5, class_name::UNREACHABLE),
];

const fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// A round that is being drawn.
pub(super) struct RoundBuilder<'a> {
    settings: &'a Settings,
    random: &'a mut Random,
    entries: Vec<Entry>,
}

impl<'a> RoundBuilder<'a> {
    pub(super) fn new(settings: &'a Settings, random: &'a mut Random) -> Self {
        Self { settings, random, entries: Vec::new() }
    }

    /// Adds the steps of a recipe, and a change of leader if the recipe waits for one.
    pub(super) fn add_recipe(&mut self, recipe: &Recipe) {
        let awaits_new_leader = recipe.start == Start::LeaderChange;
        if awaits_new_leader {
            self.unseat_leader(Trigger::At { time: Duration::ZERO });
        }

        let first_step = self.entries.len();
        for step in recipe.steps {
            let After(soonest, latest) = step.when;
            let delay = self.random.between(ms(soonest), ms(latest));
            // `step.healed` names an earlier step from whose heal the delay counts.
            let trigger = match step.healed.map(|earlier| &self.entries[first_step + earlier]) {
                _ if awaits_new_leader => on_leader_change(delay),
                None => Trigger::At { time: delay },
                Some(earlier) if step.before_heal => {
                    Trigger::At { time: earlier.latest_end().saturating_sub(delay) }
                }
                Some(earlier) => Trigger::At { time: expected_end(earlier) + delay },
            };

            let Some(mut entry) = self.step_entry(step, trigger) else { return };
            entry.same_as = step.same_as.map(|earlier| self.entries[first_step + earlier].id);
            let holds_messages =
                entry.same_as.is_some() || entry.shape == Some(PartitionShape::OneWayIn);
            if holds_messages && entry.heal.is_some() {
                // The step holds back responses, or messages caused by an earlier step. The heal must deliver them
                // instead of dropping them.
                entry.heal = Some(Heal::Deliver);
            }
            entry.heal = step.heal.or(entry.heal);
            if awaits_new_leader {
                entry.duration = entry.duration.min(LONGEST_FOLLOW_UP);
            }
            self.entries.push(entry);
        }

        // End-of-schedule recipes get no background delays. Delays could trigger an election, which would repair what
        // the recipe deliberately leaves unfinished.
        if recipe.start != Start::End {
            self.add_restart();
            let background_percent = if awaits_new_leader { 80 } else { 35 };
            self.add_background(background_percent);
        }
    }

    /// Adds a fault of this class, and often a change of leader during it or right after it.
    pub(super) fn add_class(&mut self, fault: &dyn Fault) {
        let mut draft = self.draft(fault);
        let shortened = (draft.duration / 2).min(ms(1500));
        draft.duration = shortened.max(fault.class().shortest_duration * 2);
        let time = self.random.between(draft.duration / 2, draft.duration + ms(300));
        let entry = self.entry(fault, draft, Trigger::At { time: Duration::ZERO });
        self.entries.push(entry);
        let unseat_percent = if fault.class().is_core { 70 } else { 30 };
        if self.settings.nodes > 1 && self.random.chance(unseat_percent) {
            self.unseat_leader(Trigger::At { time });
        }
    }

    /// Adds one fault of this class that is just long enough to have an effect. A fault that would restart all nodes
    /// is drawn again, because that may take long.
    pub(super) fn add_brief(&mut self, fault: &dyn Fault) {
        let is_quick = |draft: &Draft| !fault.class().takes_down || draft.target != Target::All;
        let quick = (0..MAX_DRAFTS).map(|_| self.draft(fault)).find(is_quick);
        let mut draft = quick.unwrap_or_else(|| self.draft(fault));
        draft.duration = draft.duration.min(ms(1500)).max(fault.class().shortest_duration);
        let entry = self.entry(fault, draft, Trigger::At { time: Duration::ZERO });
        self.entries.push(entry);
    }

    /// Adds one step at the start of the round, if it is possible on this system.
    pub(super) fn add_step(&mut self, step: &Step) {
        let entry = self.step_entry(step, Trigger::At { time: Duration::ZERO });
        self.entries.extend(entry);
    }

    /// Adds short random faults that overlap.
    pub(super) fn add_storm(&mut self) {
        let mut time = Duration::ZERO;
        for _ in 0..STORM_DRAWS {
            let class = self.random.weighted(&STORM);
            let Some(fault) = class.and_then(|class| self.available(class)) else { continue };
            let duration = self.random.between(ms(150), ms(900));
            let draft = Draft { duration, ..self.draft(fault) };
            let entry = self.entry(fault, draft, Trigger::At { time });
            self.add_unless_active(entry);
            time += self.random.between(ms(20), ms(550));
        }
        self.add_restart();
        self.add_background(STORM_BACKGROUND_PERCENT);
    }

    /// Deposes so many leaders in a row, each around the time at which its predecessor returns. The nodes then
    /// hold unfinished work of several leaders.
    ///
    /// A system that does not survive an outage gets one fault at a time, and no kill: the restart could lose the
    /// writes that the returning node has missed.
    pub(super) fn add_succession(&mut self, leaders: usize) {
        let may_overlap = self.settings.budget.survives_outage(self.settings.nodes);
        // Beyond 66 ms, `slow` with its jitter counts against the budget.
        let delay_ms = 30 + self.random.below(if may_overlap { 71 } else { 37 });
        // An election takes a timeout, and some messages one after the other.
        let election = ms(600 + 5 * delay_ms);

        let mut trigger = Trigger::At { time: ms(200) };
        for _ in 0..leaders {
            let Some(fault) = self.unseating(trigger, /* may_kill */ may_overlap) else { break };
            let start = trigger.latest();
            let end = start + self.random.between(election, election + ms(500));
            // A fault that waits for a new leader mostly begins early, and must not end early too.
            let head_start = (start - trigger.earliest()) / 5;
            self.add_unless_active(Entry { duration: end - start + head_start, ..fault });

            if !may_overlap {
                // If scaling makes this gap too short for the heal, the budget ends the round here.
                trigger = Trigger::At { time: end + ms(300) };
                continue;
            }

            if self.random.chance(20) {
                let time = self.random.between(start, end);
                self.interrupt_follower(Trigger::At { time });
            }

            let latest = end - self.random.between(UNSCALED, ms(100));
            trigger = if self.random.chance(50) {
                let after = self.random.between(Duration::ZERO, ms(5 * delay_ms));
                Trigger::OnLeaderChange { armed: start, after, latest }
            } else {
                Trigger::At { time: latest }
            };
        }

        self.add_delays(delay_ms);
    }

    /// Deposes so many leaders in a row, each of which returns during the election. All nodes then vote, so rival
    /// candidates can each hope for a majority.
    pub(super) fn add_contests(&mut self, leaders: usize) {
        // Beyond 66 ms, `slow` with its jitter counts against the budget.
        let delay_ms = 40 + self.random.below(27);
        let longest = USUAL_ELECTION * 3 / 2 + ms(4 * delay_ms);
        let mut time = ms(200);
        for _ in 0..leaders {
            let trigger = Trigger::At { time };
            let Some(fault) = self.unseating(trigger, /* may_kill */ false) else { return };
            let duration = self.random.between(USUAL_ELECTION, longest);
            self.add_unless_active(Entry { duration, ..fault });
            time += duration + self.random.between(USUAL_ELECTION, longest);
        }
        self.add_delays(delay_ms);
    }

    /// Cuts off or restarts a follower, too briefly for an election.
    fn interrupt_follower(&mut self, trigger: Trigger) {
        let cut = divide(PartitionShape::Isolate, Target::Follower, NOW, (100, 400));
        let kill = step(class_name::KILL, Target::Follower, NOW, (40, 40));
        let step = if self.random.chance(50) { cut } else { kill };
        let entry = self.step_entry(&step, trigger);
        self.entries.extend(entry);
    }

    /// Adds the classes that show little by themselves, unless the round has them already. A class that works best on
    /// an isolated node joins a first fault that deposes the leader. A class that only examines the system lasts for
    /// the whole round, if the run has few classes.
    pub(super) fn add_companions(&mut self) {
        let Some(first) = self.entries.first().cloned() else { return };
        let Settings { classes, nodes, budget, .. } = self.settings;
        let Entry { target, shape, heal, duration, ref how, .. } = first;
        let deposes_leader = registry::by_name(&first.fault).is_some_and(|fault| {
            let load = fault.load(&first, *nodes, budget);
            let draft = Draft { target, shape, heal, duration, load, how: how.clone() };
            target == Target::Leader
                && fault.class().replaces_leader(&draft)
                && !restarts_nodes(fault)
        });

        let round_end = self.entries.iter().map(expected_end).max().unwrap_or_default();
        for fault in self.settings.faults().unwrap_or_default() {
            let entry = if fault.class().pairs_with_isolation && deposes_leader {
                let time = first.trigger.latest() + self.random.between(JOIN_DELAY, JOIN_DELAY * 2);
                let duration_ms = duration.as_millis() as u64;
                let step = step(fault.name(), Target::Leader, NOW, (duration_ms, duration_ms));
                let entry = self.step_entry(&step, Trigger::At { time });
                entry.map(|entry| Entry { same_as: Some(first.id), ..entry })
            } else if fault.class().is_examination && classes.len() < MANY_CLASSES {
                let draft = Draft { duration: round_end, ..self.draft(fault) };
                Some(self.entry(fault, draft, Trigger::At { time: Duration::ZERO }))
            } else {
                None
            };

            let is_new =
                |entry: &Entry| self.entries.iter().all(|other| other.fault != entry.fault);
            self.entries.extend(entry.filter(is_new));
        }
    }

    /// Returns the round, with its times scaled to the election timeout of the nodes.
    pub(super) fn finish(self, name: &str, election: Duration) -> Round {
        let factor = election.div_duration_f64(USUAL_ELECTION);
        let mut schedule = Schedule { entries: self.entries };
        scale(&mut schedule, factor, factor, self.settings);
        Round { name: name.to_owned(), schedule }
    }

    /// Sometimes restarts a node soon after it has recovered from this round. A node reads its files only at a start, and
    /// the next snapshot would replace the files that a faulty recovery has damaged.
    fn add_restart(&mut self) {
        let mut entries = self.entries.iter().rev();
        let last = entries.find(|entry| {
            registry::by_name(&entry.fault).is_some_and(|fault| fault.class().causes_recovery)
        });
        let end = self.entries.iter().map(expected_end).max();
        let (Some(same_as), Some(end)) = (last.map(|entry| entry.id), end) else { return };
        if self.random.chance(RESTART_PERCENT) {
            let time = end + self.random.between(ms(60), ms(300));
            let kill = step(class_name::KILL, Target::Follower, NOW, (40, 40));
            let entry = self.step_entry(&kill, Trigger::At { time });
            self.entries.extend(entry.map(|entry| Entry { same_as: Some(same_as), ..entry }));
        }
    }

    /// With a probability of `percent`, delays all messages or all syncs during the whole round. Without these delays,
    /// loopback and in-memory disks are so fast that a protocol step ends before a fault can interrupt it.
    fn add_background(&mut self, percent: u64) {
        if self.random.chance(percent) {
            let delay_ms = 20 + self.random.below(41);
            self.add_delays(delay_ms);
        }
    }

    /// Delays all messages by about `delay_ms` during the whole round, or all syncs by twice as much.
    fn add_delays(&mut self, delay_ms: u64) {
        let length = self.entries.iter().map(Entry::latest_end).max();
        let Some(duration) = length else { return };
        let mut choices =
            vec![(60, class_name::SLOW), (30, class_name::DISK_SLOW), (25, class_name::MESSAGE)];
        choices.retain(|(_, class)| self.available(class).is_some());
        let Some(fault) = self.random.weighted(&choices).and_then(registry::by_name) else {
            return;
        };
        let mut draft = Draft { target: Target::All, duration, ..self.draft(fault) };
        match fault.name() {
            class_name::SLOW => draft.how = Slow::with_latency(delay_ms, delay_ms / 2),
            class_name::DISK_SLOW => draft.how = DiskSlow::with_delay(delay_ms * 2),
            _ => {}
        }
        let uses_disks =
            self.entries.iter().any(|entry| registry::needs(&entry.fault, Capability::Disk));
        let is_second_disk_fault = uses_disks && fault.class().power == Capability::Disk;
        if !is_second_disk_fault {
            let entry = self.entry(fault, draft, Trigger::At { time: Duration::ZERO });
            self.add_unless_active(entry);
        }
    }

    fn unseat_leader(&mut self, trigger: Trigger) {
        let entry = self.unseating(trigger, /* may_kill */ true);
        self.entries.extend(entry);
    }

    /// Draws a fault that replaces the leader.
    fn unseating(&mut self, trigger: Trigger, may_kill: bool) -> Option<Entry> {
        let mut choices = UNSEAT.to_vec();
        choices.retain(|(_, step)| self.available(step.fault).is_some());
        choices.retain(|(_, step)| may_kill || step.fault != class_name::KILL);
        let step = self.random.weighted(&choices)?;
        self.step_entry(&step, trigger)
    }

    /// Adds the entry, unless it would overlap a fault of its class and the class does not allow this.
    fn add_unless_active(&mut self, entry: Entry) {
        let may_overlap =
            registry::by_name(&entry.fault).is_some_and(|fault| fault.class().several_at_once);
        let is_active = |other: &Entry| {
            other.fault == entry.fault && entry.trigger.earliest() < expected_end(other)
        };
        if may_overlap || !self.entries.iter().any(is_active) {
            self.entries.push(entry);
        }
    }

    /// Draws the entry for a step. Returns `None` if the step is not possible on this system.
    fn step_entry(&mut self, step: &Step, trigger: Trigger) -> Option<Entry> {
        let fault = self.available(step.fault)?;
        let suited = (0..MAX_DRAFTS).map(|_| self.draft(fault)).find(|d| d.target == step.target);
        let drawn = suited.unwrap_or_else(|| self.draft(fault));
        // Keep faults short: playing more rounds finds more bugs than making each fault longer.
        let (least, most) = step.lasts;
        let duration = self.random.between(ms(least), ms(least + (most - least) / 4));
        let mut draft = Draft { target: step.target, shape: step.shape, duration, ..drawn };
        if !step.how.is_empty() {
            draft.how = serde_json::from_str(step.how).ok()?;
        }
        Some(self.entry(fault, draft, trigger)).filter(|entry| is_accepted(entry, self.settings))
    }

    fn available(&self, class: &str) -> Option<&'static dyn Fault> {
        if self.settings.has(class) { registry::by_name(class) } else { None }
    }

    fn draft(&mut self, fault: &dyn Fault) -> Draft {
        fault.draw_for_round(self.random, self.settings.nodes, &self.settings.budget)
    }

    /// Returns the next entry of the round, without adding it.
    fn entry(&mut self, fault: &dyn Fault, draft: Draft, trigger: Trigger) -> Entry {
        let id = self.entries.len() as u64 + 1;
        Entry { id, trigger, ..entry_of(fault, draft, self.settings.nodes, self.random) }
    }
}

/// Turns a draft into the first entry of a round.
pub(crate) fn entry_of(
    fault: &dyn Fault,
    draft: Draft,
    nodes: usize,
    random: &mut Random,
) -> Entry {
    let Draft { target, shape, heal, duration, mut how, .. } = draft;
    if shape.is_some() {
        // Accept new connections. The kernel retries an unanswered connection attempt only after a second, which is
        // longer than most rounds.
        Partition::set_accept_policy(&mut how, AcceptPolicy::Serve);
    }
    if shape == Some(PartitionShape::Split) {
        Partition::draw_side(&mut how, nodes, random);
    }
    // JSON readers that use doubles keep only 53 bits of an integer.
    let seed = random.draw() >> 11;
    let fault = fault.name().to_owned();
    let trigger = Trigger::At { time: Duration::ZERO };
    Entry { id: 1, fault, trigger, duration, target, same_as: None, shape, heal, how, seed }
}

/// Multiplies the times of a round by `factor`, and the delays in its options by `option_factor`. Of each time, only
/// the part above [`UNSCALED`] is multiplied.
pub(crate) fn scale(schedule: &mut Schedule, factor: f64, option_factor: f64, settings: &Settings) {
    let scale = |time: Duration| {
        whole_milliseconds(time.min(UNSCALED) + time.saturating_sub(UNSCALED).mul_f64(factor))
    };

    for entry in &mut schedule.entries {
        entry.duration = scale(entry.duration);
        entry.trigger = match entry.trigger {
            Trigger::At { time } => Trigger::At { time: scale(time) },
            Trigger::OnLeaderChange { armed, after, latest } => {
                let [armed, after, latest] = [armed, after, latest].map(scale);
                Trigger::OnLeaderChange { armed, after, latest }
            }
        };

        let mut scaled = entry.clone();
        let fault = registry::by_name(&entry.fault);
        for (name, option) in scaled.how.as_object_mut().into_iter().flatten() {
            if fault.is_some_and(|fault| fault.class().scales_option(name)) {
                scale_option(option, option_factor);
            }
        }
        // The entry keeps its options if its class rejects the scaled ones.
        if is_accepted(&scaled, settings) {
            *entry = scaled;
        }
    }
}

fn on_leader_change(after: Duration) -> Trigger {
    Trigger::OnLeaderChange { armed: Duration::ZERO, after, latest: LEADER_CHANGE_WAIT + after }
}

/// Returns when the heal is usually complete. [`crate::Class::heal_time`] is an upper limit.
fn expected_end(entry: &Entry) -> Duration {
    let heal =
        registry::by_name(&entry.fault).map_or(Duration::ZERO, |fault| fault.class().heal_time);
    entry.latest_end() + heal / 2
}

fn is_accepted(entry: &Entry, settings: &Settings) -> bool {
    let check = |fault: &dyn Fault| fault.check(entry, settings.nodes, &settings.budget).is_ok();
    registry::by_name(&entry.fault).is_some_and(check)
}

/// Scales a number of milliseconds, or a list of them.
fn scale_option(option: &mut Value, factor: f64) {
    if let Some(list) = option.as_array_mut() {
        list.iter_mut().for_each(|element| scale_option(element, factor));
    } else if let Some(milliseconds) = option.as_f64() {
        *option = json!((milliseconds * factor).round() as u64);
    }
}
