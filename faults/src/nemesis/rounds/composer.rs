//! Makes the entries of the rounds that are chosen while the run goes on, and keeps them within the system's claim.

use super::Playback;
use crate::class_name;
use crate::classes::{Partition, PowerLoss, registry};
use crate::disk::Torn;
use crate::entry::{Entry, LoadChange, LoadLimits, LoadMix, Trigger, whole_milliseconds};
use crate::environment::Environment;
use crate::fault::Fault;
use crate::moments::{Aim, Catalog, Moment};
use crate::nemesis::scope::Scope;
use crate::network::pace::AcceptPolicy;
use crate::network::shape::PartitionShape;
use crate::random::Random;
use crate::schedule::rounds::{Round, is_within_budget};
use crate::schedule::settings::Settings;
use crate::target::Target;
use serde_json::Value;
use std::time::Duration;

const STREAM: u64 = 107;
/// How long clients work before a round, so that they see what the last one has left.
pub(super) const LEAD_IN: Duration = Duration::from_millis(100);
/// How long a crashed node stays down, unless it is to be replaced.
pub(super) const BRIEF: Duration = Duration::from_millis(30);
/// How many usual moments a crash waits for. They begin to count one after the other.
const USUAL_MOMENTS: usize = 4;

/// Returns one drawn fault for each class, kind of node and target. The composer uses no other classes and kinds, so that
/// its rounds stay within the run's faults.
pub(super) fn patterns_of(rounds: &[Round]) -> Vec<Entry> {
    let drawn = rounds.iter().filter(|round| round.name != Round::OUTAGE);
    let mut patterns = Vec::from_iter(drawn.flat_map(|round| &round.schedule.entries));
    patterns.sort_by_key(|entry| (&entry.fault, entry.kind(), entry.target.name()));
    patterns.dedup_by_key(|entry| (&entry.fault, entry.kind(), entry.target.name()));
    patterns.into_iter().cloned().collect()
}

pub(super) struct Composer<'a> {
    /// See [`patterns_of`].
    pub(super) patterns: &'a [Entry],
    pub(super) settings: &'a Settings,
    pub(super) playback: Playback,
    pub(super) environment: &'a dyn Environment,
    pub(super) random: Random,
    /// The failover time, as far as it is known.
    pub(super) failover: Duration,
}

impl<'a> Composer<'a> {
    pub(super) fn new(
        patterns: &'a [Entry],
        settings: &'a Settings,
        playback: Playback,
        environment: &'a dyn Environment,
    ) -> Self {
        let random = Random::new(settings.seed, STREAM);
        Self { patterns, settings, playback, environment, random, failover: Duration::ZERO }
    }

    /// Draws one of the weighted classes that the run has, and returns its plainest fault: a brief one of any node.
    /// With `beside`, the fault is for the kind of node that this entry hits.
    pub(super) fn entry(
        &mut self,
        classes: &[(u64, &str)],
        beside: Option<&Entry>,
    ) -> Option<Entry> {
        let mut choices: Vec<(u64, &Entry)> = Vec::new();
        for pattern in self.patterns {
            let class = classes.iter().find(|(_, class)| *class == pattern.fault);
            let fits = beside.is_none_or(|other| other.kind() == pattern.kind());
            if fits && let Some((weight, _)) = class {
                choices.push((*weight, pattern));
            }
        }
        // A class with several patterns must not be drawn more often for that.
        choices.dedup_by(|(_, a), (_, b)| a.fault == b.fault && a.kind() == b.kind());
        let pattern = self.random.weighted(&choices)?;

        let mut entry = Entry {
            target: Target::One,
            shape: pattern.shape.map(|_| PartitionShape::Isolate),
            how: Value::Null,
            ..self.copy(pattern)
        };
        entry.copy_kind(pattern);

        if entry.shape.is_some() {
            Partition::set_accept_policy(&mut entry.how, AcceptPolicy::Serve);
        }
        if entry.fault == class_name::POWER_LOSS {
            let torn =
                [(35, Torn::Nothing), (20, Torn::Sectors), (15, Torn::Pages), (30, Torn::Subset)];
            PowerLoss::set_torn(&mut entry.how, self.random.weighted(&torn).unwrap_or_default());
        }
        Some(entry)
    }

    /// Returns a brief fault like `pattern`, as the first of a round.
    pub(super) fn copy(&mut self, pattern: &Entry) -> Entry {
        // JSON readers that use doubles keep only 53 bits of an integer.
        let seed = self.random.draw() >> 11;
        let trigger = at(LEAD_IN);
        Entry { id: 1, trigger, duration: BRIEF, same_as: None, seed, ..pattern.clone() }
    }

    /// Returns a brief crash that joins a round at `time`, under the same load. A disk has one fault at a time.
    pub(super) fn crash(&mut self, round: &[Entry], time: Duration) -> Option<Entry> {
        let is_taken = round.iter().any(|entry| entry.fault == class_name::POWER_LOSS);
        let classes =
            [(60, class_name::KILL), (if is_taken { 0 } else { 40 }, class_name::POWER_LOSS)];
        let mut crash = self.entry(&classes, round.first())?;
        crash.set_load_change(round.first()?.load_change());
        let id = round.iter().map(|entry| entry.id).max()? + 1;
        Some(Entry { id, trigger: at(time), ..crash })
    }

    /// Makes `crash` wait, for at most `within`, for any of up to `most` rare moments that fit and
    /// were tried least. Returns false, and leaves `crash` alone, if there are none.
    pub(super) fn aim_at_rare(
        &mut self,
        crash: &mut Entry,
        catalog: &Catalog,
        fits: impl Fn(&Moment) -> bool,
        (most, within): (usize, Duration),
    ) -> bool {
        let in_restart = false;
        let mut wanted = catalog.most_wanted(&crash.fault, in_restart, fits, &mut self.random);
        wanted.retain(|candidate| candidate.is_rare);

        // Prefer disk operations: there are far more kinds of log lines, and few of them matter.
        let has_disk = wanted.iter().any(|candidate| candidate.moment.is_on_disk());
        let aims_at_disk = has_disk && self.random.chance(80);
        wanted.retain(|candidate| candidate.moment.is_on_disk() == aims_at_disk);

        let Some(fewest_tries) = wanted.first().map(|candidate| candidate.tries) else {
            return false;
        };
        wanted.retain(|candidate| candidate.tries == fewest_tries);
        self.random.shuffle(&mut wanted);

        let any_of =
            Vec::from_iter(wanted.into_iter().take(most).map(|candidate| candidate.moment));
        let at_once = any_of.len();
        crash.set_aim(Some(&Aim { at_once, ..Aim::new(any_of, whole_milliseconds(within)) }));
        true
    }

    /// Lets a crash wait for the end of a disk operation that is a part of the usual work. Moments that it awaits
    /// already have the first half of the wait to themselves. Returns whether the crash waits for anything.
    pub(super) fn aim_at_usual(
        &mut self,
        crash: &mut Entry,
        catalog: &Catalog,
        within: Duration,
    ) -> bool {
        let mut aim =
            crash.aim().unwrap_or_else(|| Aim::new(Vec::new(), whole_milliseconds(within)));
        let mut usual = catalog.usual();
        self.random.shuffle(&mut usual);
        aim.any_of.extend(usual.into_iter().take(USUAL_MOMENTS).cloned());
        if aim.any_of.is_empty() {
            return false;
        }
        crash.set_aim(Some(&aim));
        true
    }

    pub(super) fn any_pattern(&mut self) -> Option<&'a Entry> {
        self.pick(&Vec::from_iter(self.patterns))
    }

    pub(super) fn pick<T: Copy>(&mut self, choices: &[T]) -> Option<T> {
        choices.get(self.random.below(choices.len().max(1) as u64) as usize).copied()
    }

    /// Draws a time of which each order of magnitude between the bounds is as likely as any other.
    pub(super) fn any_magnitude(&mut self, least: Duration, most: Duration) -> Duration {
        let doublings = (most.as_millis() / least.as_millis().max(1)).max(2).ilog2();
        let high = most / (1 << self.random.below(doublings.min(20).into()));
        self.random.between(high / 2, high)
    }

    /// Lets the clients work hard during an entry, as far as the user's settings allow.
    pub(super) fn add_load(&self, entry: &mut Entry, mix: LoadMix) {
        entry.set_load_change(self.playback.heavy_load(mix));
    }

    /// Draws a load from all that the user's settings allow. `None` is the usual one.
    pub(super) fn any_load(
        &mut self,
        needs_writes: bool,
        longest_rest: Duration,
    ) -> Option<LoadChange> {
        let Playback { keeps_rate, keeps_keys, explores, .. } = self.playback;
        let limits = LoadLimits { keeps_rate, keeps_keys, needs_writes, longest_rest };
        let mix = self.random.weighted(&[
            (2, LoadMix::Usual),
            (3, LoadMix::Contention),
            (3, LoadMix::Growth),
            (3, LoadMix::Drain),
            (1, LoadMix::OneKey),
        ])?;
        let heavy = self.playback.heavy_load(mix).unwrap_or_default();
        let mut load = heavy.widened(&mut self.random, limits);
        load.varies_spelling &= !self.playback.keeps_spelling;
        (explores && load != LoadChange::default()).then_some(load)
    }

    /// Returns the nodes among which an entry's target is chosen.
    pub(super) fn scope_of(&self, entry: &Entry) -> Scope<'a> {
        Scope::of(entry, self.environment)
    }

    /// Returns the settings of the kind of node that an entry hits.
    pub(super) fn settings_of(&self, entry: &Entry) -> Settings {
        let scope = self.scope_of(entry);
        let budget = scope.budget().unwrap_or(self.settings.budget);
        Settings { nodes: scope.nodes.len(), budget, ..self.settings.clone() }
    }

    /// Adds an entry to a round if the system claims to survive the result, by the rule for drawn rounds. Returns
    /// whether it does.
    pub(super) fn add(&self, round: &mut Vec<Entry>, entry: Entry) -> bool {
        let settings = self.settings_of(&entry);
        let nodes = settings.nodes;
        let budget = &settings.budget;
        let is_valid = |fault: &dyn Fault| fault.check(&entry, nodes, budget).is_ok();
        if budget.down == 0 || !registry::by_name(&entry.fault).is_some_and(is_valid) {
            return false;
        }
        round.push(entry);
        let is_claimed = budget.survives_outage(nodes) || is_within_budget(round, &settings);
        if !is_claimed {
            round.pop();
        }
        is_claimed
    }

    /// Returns a round of one entry, with the first of these targets that the system survives.
    pub(super) fn round(&self, entry: &Entry, targets: &[Target]) -> Option<Vec<Entry>> {
        let mut round = Vec::new();
        let mut entries = targets.iter().map(|&target| Entry { target, ..entry.clone() });
        let is_added = entries.any(|entry| self.add(&mut round, entry));
        is_added.then_some(round)
    }
}

pub(super) fn at(time: Duration) -> Trigger {
    Trigger::At { time: whole_milliseconds(time) }
}
