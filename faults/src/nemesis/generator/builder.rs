//! Turns a recipe into the faults of one round.

use super::claims;
use super::recipe::{Choice, Length, Recipe, Start, Step};
use super::recipes::STIRRING;
use super::strikes::Strikes;
use super::times::{Pace, any_magnitude, longest_fault, ms};
use crate::classes::{OwnClass, Partition, SmallForm, registry};
use crate::entry::{Entry, Trigger};
use crate::environment::Environment;
use crate::fault::{Capability, Draft, Fault};
use crate::nemesis::Playback;
use crate::network::link::Heal;
use crate::network::pace::AcceptPolicy;
use crate::network::shape::PartitionShape::{Isolate, OneWayIn, OneWayOut, Split};
use crate::random::Random;
use crate::schedule::settings::ScheduleSettings;
use crate::target::Target;
use std::time::Duration;

/// How often a step is drawn before it counts as impossible in its place.
const STEP_DRAWS: usize = 4;
/// How often a class draws a fault, to get options that suit the target of a step.
const DRAFTS: usize = 8;
/// How long a fault waits for a change of leader, before scaling.
const LEADER_CHANGE_WAIT_MS: u64 = 900;
const SHORTEST_FAULT: Duration = ms(30);
/// The number of nodes of a shard.
const REPLICAS: usize = 3;

/// A round that is being drawn.
pub(super) struct Builder<'a> {
    /// The settings of the kind of node that the round hits.
    pub(super) settings: &'a ScheduleSettings,
    pub(super) playback: &'a Playback,
    pub(super) environment: &'a Environment<'a>,
    pub(super) random: &'a mut Random,
    pub(super) strikes: &'a Strikes,
    pub(super) pace: Pace,
    /// The classes for [`Choice::Theme`], or the one for [`Choice::Subject`].
    pub(super) classes: Vec<&'static dyn Fault>,
    pub(super) entries: Vec<Entry>,
    /// For each step so far, the index of its entry. A step that was left out has that of the step before.
    pub(super) places: Vec<usize>,
}

impl Builder<'_> {
    /// Returns the faults of a round, or `None` if a required step is impossible.
    pub(super) fn build(mut self, recipe: &Recipe) -> Option<Vec<Entry>> {
        let stirring = if recipe.is_stirred { &STIRRING[..] } else { &[] };
        for step in recipe.steps.iter().chain(stirring) {
            let is_wanted = step.chance.is_none_or(|percent| self.random.chance(percent));
            let count = match step.interval {
                Some(interval) => self.entries.first()?.duration.as_millis() as u64 / interval,
                None => u64::from(is_wanted),
            };
            for _ in 0..count {
                let is_added = (0..STEP_DRAWS).any(|_| self.try_to_add(step).is_some());
                if !is_added && step.chance.is_none() {
                    return None;
                }
            }
            self.places.push(self.entries.len().checked_sub(1)?);
        }
        Some(self.entries)
    }

    /// Draws the step once, and adds it if the round stays within the claims of the system.
    fn try_to_add(&mut self, step: &Step) -> Option<()> {
        let (fault, step) = self.choose_class(step)?;
        let mut entry = self.draw_entry(fault, &step)?;
        entry.trigger = self.draw_trigger(&step)?;
        entry.duration = self.draw_duration(fault, &step, entry.duration)?;
        self.tie(fault, &step, &mut entry);
        self.pace.scale_options(fault, &mut entry, self.settings);
        if let Some(wait) = step.wait {
            self.strikes.aim(&mut entry, wait, self.pace, self.settings.nodes, self.random);
        }

        if !self.fits(fault, &entry) {
            return None;
        }
        self.entries.push(entry);
        if !claims::allow(&self.entries, self.settings) {
            self.entries.pop();
            return None;
        }
        Some(())
    }

    /// Returns the class of a step, and the step with what that choice has decided.
    fn choose_class(&mut self, step: &Step) -> Option<(&'static dyn Fault, Step)> {
        let is_available =
            |inner: &Step| matches!(inner.class, Choice::Class(name) if self.settings.has(name));
        let inner = match step.class {
            Choice::Class(_) => Some(*step).filter(is_available)?,
            Choice::FirstOf(steps) => steps.iter().copied().find(is_available)?,
            Choice::OneOf(steps) => {
                let mut steps = steps.to_vec();
                steps.retain(|(_, inner)| is_available(inner));
                self.random.weighted(&steps)?
            }
            Choice::Subject | Choice::Theme => {
                let choices = Vec::from_iter(self.classes.iter().map(|fault| (1, *fault)));
                return Some((self.random.weighted(&choices)?, *step));
            }
            Choice::Maintenance => {
                let faults = self.settings.faults().ok()?.into_iter();
                let choices =
                    Vec::from_iter(faults.map(|fault| (is_maintenance(fault).into(), fault)));
                return Some((self.random.weighted(&choices)?, *step));
            }
        };

        let Choice::Class(name) = inner.class else { return None };
        let target = step.target.or(inner.target);
        let chosen = Step { target, shape: inner.shape, heal: inner.heal, how: inner.how, ..*step };
        Some((registry::by_name(name)?, chosen))
    }

    /// Lets the class draw a fault, and overrides what the step states. The entry has the duration of the draft.
    fn draw_entry(&mut self, fault: &dyn Fault, step: &Step) -> Option<Entry> {
        let ScheduleSettings { nodes, budget, .. } = self.settings;
        // A crash of many nodes leaves little room for the other faults of a theme.
        let prefers_one_node = matches!(step.class, Choice::Theme)
            && fault.class().takes_down
            && self.random.chance(75);
        let is_suited = |draft: &Draft| match step.target {
            Some(target) => draft.target == target,
            None => !prefers_one_node || draft.target.size(*nodes) == 1,
        };
        let suited = (0..DRAFTS).map(|_| fault.draw(self.random, *nodes, budget)).find(is_suited);
        let mut draft = suited.unwrap_or_else(|| fault.draw(self.random, *nodes, budget));

        if let Some(target) = step.target {
            // A single node has no role.
            let is_role = !matches!(target, Target::One | Target::All);
            if is_role && *nodes == 1 {
                return None;
            }
            draft.target = target;
            // A class of a theme may have drawn a shape that does not suit this target.
            let is_shaped_theme = matches!(step.class, Choice::Theme) && draft.shape.is_some();
            draft.shape = if is_shaped_theme { Some(Isolate) } else { step.shape };
        }
        // A small form tests less than its class, and a short run may have no other fault of it.
        if matches!(step.class, Choice::Theme) && self.playback.load.is_some() {
            SmallForm::vary(fault, &mut draft, self.environment, self.random);
        }

        let Draft { target, shape, heal, duration, mut how, .. } = draft;
        if !step.how.is_empty() {
            how = serde_json::from_str(step.how).ok()?;
        }
        if shape.is_some() {
            // The kernel retries an unanswered connection attempt only after a second, which is longer than most rounds.
            Partition::set_accept_policy(&mut how, AcceptPolicy::Serve);
        }
        if shape == Some(Split) {
            Partition::draw_side(&mut how, *nodes, self.random);
        }
        if fault.class().is_own && step.length == Length::Throughout {
            OwnClass::set_repeating(&mut how);
        }

        // A step that holds back answers, or the messages that an earlier step has caused, must deliver them.
        let holds_messages = step.same_as.is_some() || shape == Some(OneWayIn);
        let heal = match heal {
            Some(_) if shape.is_some() && self.playback.loses_messages => Some(Heal::Cut),
            Some(_) if holds_messages => step.heal.or(Some(Heal::Deliver)),
            drawn => step.heal.or(drawn),
        };

        Some(Entry {
            id: self.entries.len() as u64 + 1,
            fault: fault.name().to_owned(),
            trigger: Trigger::At { time: Duration::ZERO },
            duration,
            target,
            same_as: None,
            shape,
            heal,
            how,
            // JSON readers that use doubles keep only 53 bits of an integer.
            seed: self.random.draw() >> 11,
        })
    }

    fn draw_trigger(&mut self, step: &Step) -> Option<Trigger> {
        let (soonest, latest) = step.delay;
        let delay = self.pace.scale(self.random.between(ms(soonest), ms(latest)));
        let time = match step.start {
            Start::Round => delay,
            Start::Inside(index) => {
                let outer = self.earlier(index);
                let start = outer.trigger.latest();
                let length = outer.duration;
                start + self.random.between(delay, length)
            }
            Start::AfterHeal(index) => self.healed(self.earlier(index)) + delay,
            Start::BeforeHeal(index) => self.earlier(index).latest_end().saturating_sub(delay),
            Start::NewLeader(_) if self.playback.is_leaderless => return None,
            Start::NewLeader(after) => {
                let armed = after.map_or(Duration::ZERO, |index| self.earlier(index).latest_end());
                let latest = armed + self.pace.scale(ms(LEADER_CHANGE_WAIT_MS)) + delay;
                return Some(Trigger::OnLeaderChange { armed, after: delay, latest });
            }
        };
        Some(Trigger::At { time })
    }

    fn draw_duration(
        &mut self,
        fault: &dyn Fault,
        step: &Step,
        drafted: Duration,
    ) -> Option<Duration> {
        let Pace { failover, .. } = self.pace;
        let work = self.settings.work;
        let shortest = fault.class().shortest_duration;
        let duration = match step.length {
            Length::Throughout => return self.entries.iter().map(Entry::latest_end).max(),
            // The system has stated how long its own fault lasts.
            _ if fault.class().is_own && !shortest.is_zero() => shortest,
            Length::Between(least, most) => {
                self.pace.scale(self.random.between(ms(least), ms(most)))
            }
            Length::Brief => self.pace.scale(drafted.min(ms(900)).max(shortest)),
            // A command does its work when it is injected.
            Length::AnyMagnitude if is_command(fault) => ms(100),
            Length::AnyMagnitude => {
                let longest = (failover * 4).min(work / 10);
                any_magnitude(self.random, SHORTEST_FAULT, longest).max(shortest)
            }
            Length::Long => {
                let least = failover.clamp(ms(400), ms(1500));
                any_magnitude(self.random, least, longest_fault(work))
            }
            Length::Longest => {
                self.random.between(longest_fault(work) * 9 / 10, longest_fault(work))
            }
        };
        Some(duration.max(ms(1)))
    }

    /// Lets the entry hit the nodes of an earlier one, if the step asks for that.
    fn tie(&mut self, fault: &dyn Fault, step: &Step, entry: &mut Entry) {
        let Some((index, percent)) = step.same_as else { return };
        let is_wanted = self.random.chance(percent);
        let earlier = self.earlier(index);
        // The system may allow its own command only for one role.
        let keeps_role = fault.class().is_own && entry.target != Target::One;
        let is_later = earlier.trigger.latest() <= entry.trigger.earliest();
        // Other shapes need not cut off their target, so a budget could not count the two faults as one.
        let counts_once =
            earlier.shape.is_none_or(|shape| matches!(shape, Isolate | OneWayIn | OneWayOut));
        let is_durable = self.settings.budget.survives_outage(self.settings.nodes);
        let is_allowed = counts_once || (is_durable && !claims::any_loses_files(&self.entries));
        if is_wanted && is_later && is_allowed && !keeps_role && earlier.aim().is_none() {
            entry.same_as = Some(earlier.id);
        }
    }

    /// Returns whether the class accepts the entry, and the entry can take effect beside the earlier ones.
    fn fits(&self, fault: &dyn Fault, entry: &Entry) -> bool {
        let ScheduleSettings { nodes, budget, .. } = self.settings;
        let class = fault.class();
        let is_well_formed = fault.check(entry, *nodes, budget).is_ok()
            && entry.shape.is_none_or(|shape| *nodes >= shape.least_nodes());

        let clashes = self.entries.iter().any(|other| {
            let overlaps = entry.trigger.earliest() < self.healed(other)
                && other.trigger.earliest() < entry.latest_end();
            let is_twin = other.fault == entry.fault && !class.several_at_once;
            let shares_disk =
                class.power == Capability::Disk && registry::needs(&other.fault, Capability::Disk);
            overlaps && (is_twin || shares_disk)
        });
        // The other nodes must be up to date before one loses its copy.
        let is_too_late = claims::loses_files(fault) && !self.entries.is_empty();

        // A shard would lose its majority for good if several members left at once.
        let removes_several =
            class.power == Capability::Membership && entry.target.size(*nodes) > 1;
        let lacks_other_nodes = entry.how["from"] == "other-nodes" && *nodes <= REPLICAS;
        let breaks_shards = self.playback.has_shards && (removes_several || lacks_other_nodes);

        is_well_formed && !clashes && !is_too_late && !breaks_shards
    }

    /// Returns the entry of an earlier step. An index beyond the steps stands for the last entry.
    fn earlier(&self, step: usize) -> &Entry {
        &self.entries[self.places.get(step).copied().unwrap_or(self.entries.len() - 1)]
    }

    /// Returns when an entry counts as healed. [`crate::Class::heal_time`] is an upper limit, for which only a system
    /// that cannot lose its majority must wait.
    fn healed(&self, entry: &Entry) -> Duration {
        let limit =
            registry::by_name(&entry.fault).map_or(Duration::ZERO, |fault| fault.class().heal_time);
        let is_durable = self.settings.budget.survives_outage(self.settings.nodes);
        entry.latest_end() + if is_durable { self.pace.usual_heal(limit) } else { limit }
    }
}

/// Returns whether a class asks a node for work beside its service.
pub(super) fn is_maintenance(fault: &dyn Fault) -> bool {
    fault.class().power == Capability::Snapshot && !fault.class().takes_down
}

fn is_command(fault: &dyn Fault) -> bool {
    use Capability::{Backups, Shards, Snapshot, Transfer};
    matches!(fault.class().power, Snapshot | Backups | Shards | Transfer)
}
