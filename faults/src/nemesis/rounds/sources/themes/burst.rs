//! Composes a burst of a theme: one action, and others that begin inside it.
//!
//! The first action follows the last one of the previous burst, on the same node or on another. A crash may wait for a
//! moment. Every action is drawn by its class, and is left out if the system does not claim to survive the result.

use super::RoundOutcome;
use super::choice::{Place, Theme, Timing, is_crash, pair, remember};
use super::composer::{BRIEF, Composer, LEAD_IN, POWER_LOSS, at};
use super::convalescence::loses_files;
use super::source::RunState;
use crate::classes::registry;
use crate::entry::{Entry, whole_milliseconds};
use crate::environment::Receipt;
use crate::fault::{Capability, Fault, Load};
use crate::moments::{Moment, MomentLog};
use crate::nemesis::scope::Scope;
use crate::schedule::budget::Counting;
use crate::schedule::rounds::{entry_of, is_within_budget};
use crate::target::Target;
use history::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How often an action is drawn before it counts as impossible in its place.
const DRAFTS: usize = 12;
/// How long a crash waits for its moment, beyond the end of the action around it.
const WAIT: Duration = Duration::from_millis(300);

/// What earlier bursts have shown.
#[derive(Default)]
pub(super) struct Experience {
    /// The fault of this theme that has ended last.
    pub(super) previous: Option<Receipt>,
    /// The steps that nodes have made during each class, in bursts without a restart.
    steps: BTreeMap<String, BTreeSet<String>>,
}

impl Experience {
    pub(super) fn add(&mut self, outcome: &RoundOutcome) {
        let played = outcome.receipts.iter().filter(|receipt| !receipt.nodes.is_empty());
        if let Some(last) = played.clone().max_by_key(|receipt| receipt.healed) {
            self.previous = Some(last.clone());
        }
        if outcome.restarted().is_empty() {
            for receipt in played {
                self.steps.insert(
                    receipt.fault.clone(),
                    outcome.steps.values().flatten().cloned().collect(),
                );
            }
        }
    }
}

pub(super) struct Burst<'a, 'run> {
    theme: &'a Theme,
    experience: &'a Experience,
    composer: &'a mut Composer<'run>,
    log: &'a mut MomentLog,
    entries: Vec<Entry>,
    /// The node for which each entry was drawn.
    nodes: Vec<NodeId>,
}

impl<'a, 'run> Burst<'a, 'run> {
    pub(super) fn compose(
        theme: &'a Theme,
        experience: &'a Experience,
        run: &'a mut RunState<'run>,
        log: &'a mut MomentLog,
    ) -> Option<Vec<Entry>> {
        let mut burst = Self {
            theme,
            experience,
            composer: &mut run.composer,
            log,
            entries: Vec::new(),
            nodes: Vec::new(),
        };
        match &experience.previous {
            Some(previous) => {
                burst.add_related(Some(&previous.fault), previous.nodes[0], Timing::After)
            }
            None => burst.add_related(None, theme.focus, Timing::After),
        }
        let outer = burst.entries.first()?.fault.clone();
        for _ in 0..burst.composer.random.below(5) {
            burst.add_related(Some(&outer), burst.nodes[0], Timing::Inside);
        }
        if burst.composer.random.chance(80) {
            burst.aim_a_crash();
        }
        Some(burst.entries)
    }

    /// Adds an action in relation to an `earlier` one on `node`. Pairs that the series has not played come first.
    fn add_related(&mut self, earlier: Option<&str>, node: NodeId, timing: Timing) {
        let mut options = Vec::new();
        for &action in &self.theme.actions {
            for place in [Place::Same, Place::Other] {
                options.push((
                    action,
                    place,
                    earlier.map(|earlier| pair(earlier, action.name(), timing, place)),
                ));
            }
        }
        self.composer.random.shuffle(&mut options);
        options.sort_by_key(|(.., name)| {
            name.as_ref().is_some_and(|name| self.log.played.contains(name))
        });
        for (action, place, name) in options {
            let is_added = (0..DRAFTS).any(|_| self.try_to_add(action, node, place).is_some());
            // A pair that is impossible by itself must not stay attractive.
            if let Some(name) = name
                && (is_added || self.entries.len() <= 1)
            {
                remember(&mut self.log.played, name);
            }
            if is_added {
                return;
            }
        }
    }

    fn try_to_add(&mut self, action: &dyn Fault, related: NodeId, place: Place) -> Option<()> {
        let scope = Scope::of(&self.theme.pattern, self.composer.environment);
        let mut candidates = scope.nodes.clone();
        candidates.extend(scope.leader().into_iter().chain([self.theme.focus]));
        candidates.retain(|node| (*node == related) == (place == Place::Same));
        let node = self.composer.pick(&candidates)?;
        let mut entry = self.draw(action, node, scope.leader())?;
        entry.id = self.entries.len() as u64 + 1;
        entry.trigger = at(match self.entries.first() {
            Some(outer) => {
                outer.trigger.latest()
                    + self.composer.random.between(Duration::from_millis(1), outer.duration)
            }
            // A single node serves nothing during most faults.
            None if scope.nodes.len() == 1 => LEAD_IN + entry.duration,
            None => self.composer.any_magnitude(BRIEF, LEAD_IN * 4),
        });
        if !self.is_free(node, &entry, action) {
            return None;
        }
        if place == Place::Same && entry.target.size(scope.nodes.len()) == 1 {
            entry.same_as = self
                .entries
                .first()
                .filter(|outer| outer.target.size(scope.nodes.len()) == 1)
                .map(|outer| outer.id);
        }
        self.entries.push(entry);
        if !self.is_claimed(&self.entries) {
            self.entries.pop();
            return None;
        }
        self.nodes.push(node);
        Some(())
    }

    /// Draws an action that hits `node`. Returns `None` if its class has drawn one for another role.
    fn draw(&mut self, action: &dyn Fault, node: NodeId, leader: Option<NodeId>) -> Option<Entry> {
        let settings = self.composer.settings_of(&self.theme.pattern);
        let draft = action.draw(&mut self.composer.random, settings.nodes, &settings.budget);
        let mut entry = entry_of(action, draft, settings.nodes, &mut self.composer.random);
        let leads = leader.map(|leader| leader == node);
        entry.target = match (entry.target, leads) {
            (Target::Leader | Target::LeaderMinority, Some(false)) => return None,
            (Target::Follower | Target::Followers, Some(true)) => return None,
            (Target::One | Target::Leader, Some(true)) => Target::Leader,
            (Target::One | Target::Leader | Target::Follower, _) => Target::Node(node),
            // Faults of many nodes leave no room for others, and take long to heal.
            (Target::All | Target::Majority, _)
                if action.takes_down() && self.composer.random.chance(80) =>
            {
                return None;
            }
            (several, _) => several,
        };
        // A command does its work at once.
        let is_command = matches!(action.power(), Capability::Snapshot | Capability::Transfer);
        let longest = match self.entries.first() {
            _ if is_command => WAIT,
            Some(outer) => outer.duration,
            None => self.theme.longest,
        };
        let least = if action.tests_crashes() { BRIEF } else { LEAD_IN };
        entry.duration =
            self.composer.any_magnitude(least, longest).max(least).max(action.shortest_duration());
        self.theme.pattern.kind().into_iter().for_each(|kind| entry.set_kind(kind));
        entry.set_load_change(self.theme.load);
        action.check(&entry, settings.nodes, &settings.budget).is_ok().then_some(entry)
    }

    /// Returns whether no other action of the burst keeps `entry` from its node, or is kept from it by `entry`.
    fn is_free(&self, node: NodeId, entry: &Entry, action: &dyn Fault) -> bool {
        let is_for_many = |entry: &Entry| matches!(entry.target, Target::All | Target::Majority);
        self.entries.iter().zip(&self.nodes).all(|(other, other_node)| {
            let Some(class) = registry::by_name(&other.fault) else { return true };
            let mut both = [(other, class), (entry, action)];
            both.sort_by_key(|(entry, _)| entry.trigger.earliest());
            let [(first, first_class), (second, second_class)] = both;
            let overlaps = second.trigger.earliest() < first.latest_end() + first_class.heal_time();
            let shares_node = *other_node == node || is_for_many(first) || is_for_many(second);
            !(overlaps && shares_node && crate::nemesis::excludes(first_class, second_class))
        })
    }

    /// Returns whether the system claims to survive these entries. A node that has lost files is no part of an outage.
    fn is_claimed(&self, entries: &[Entry]) -> bool {
        let settings = self.composer.settings_of(&self.theme.pattern);
        let budget = &settings.budget;
        if !budget.survives_outage(settings.nodes)
            || entries.iter().any(|entry| loses_files(&entry.fault))
        {
            return is_within_budget(entries, &settings);
        }
        let is_outage = |entry: &Entry| {
            registry::by_name(&entry.fault)
                .is_some_and(|fault| fault.load(entry, settings.nodes, budget) == Load::Outage)
        };
        let counting =
            if entries.iter().any(is_outage) { Counting::Usual } else { Counting::WithOutages };
        budget.check(entries, settings.nodes, counting).is_ok()
    }

    /// Lets one crash wait for a moment: a rare step of the first action, or else a step of the usual work. The crash
    /// becomes the last entry, so that it can be dropped from the record if its moment does not come.
    fn aim_a_crash(&mut self) {
        let is_a_crash = |entry: &Entry| registry::by_name(&entry.fault).is_some_and(is_crash);
        let Some(position) = self.entries.iter().rposition(is_a_crash) else { return };
        let mut entries = self.entries.clone();
        let mut crash = entries.remove(position);
        if entries.iter().any(|entry| entry.same_as == Some(crash.id)) {
            return;
        }
        if crash.fault == POWER_LOSS {
            // The node is held at the moment, so slow syncs would only delay the loss.
            crash.how["slow_ms"] = 0.into();
        }
        let outer = &self.entries[0];
        let steps = self.experience.steps.get(&outer.fault);
        let fits = |moment: &Moment| steps.is_some_and(|steps| steps.contains(&moment.step()));
        let wait = (2, whole_milliseconds(outer.duration + WAIT));
        let catalog = &self.log.catalog;
        if position > 0
            && self.composer.random.chance(60)
            && self.composer.aim_at_rare(&mut crash, catalog, fits, wait)
        {
            crash.trigger = at(outer.trigger.latest() + Duration::from_millis(1));
        } else if !self.composer.aim_at_usual(&mut crash, catalog, WAIT) {
            return;
        }
        entries.push(crash);
        if self.is_claimed(&entries) {
            self.entries = entries;
        }
    }
}
