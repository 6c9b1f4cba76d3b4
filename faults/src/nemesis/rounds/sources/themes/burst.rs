//! Composes a burst of a theme: one action, and others that begin inside it.
//!
//! The first action follows the last one of the previous burst, on the same node or on another. A crash may wait for a
//! moment. The theme's background lasts beside them. Every action is drawn by its class, and is left out if the system does
//! not claim to survive the result.

use super::choice::{Theme, is_crash};
use super::composer::{BRIEF, Composer, LEAD_IN, at};
use super::convalescence::loses_files;
use super::experience::Experience;
use super::is_maintenance;
use super::pairs::{Place, Timing, count_new, is_new};
use super::source::RunState;
use crate::class_name;
use crate::classes::{OwnClass, PowerLoss, SmallForm, registry};
use crate::entry::{Entry, whole_milliseconds};
use crate::fault::{Capability, Fault, Load};
use crate::moments::{Moment, MomentLog};
use crate::nemesis::Playback;
use crate::schedule::budget::Counting;
use crate::schedule::rounds::{entry_of, is_within_budget};
use crate::target::Target;
use history::NodeId;
use std::cmp::Reverse;
use std::time::Duration;

/// How often an action is drawn before it counts as impossible in its place.
const DRAFTS: usize = 12;
/// The most actions that are drawn inside the first one. A crash may be added to them.
const MOST_INNER_ACTIONS: u64 = 4;
/// How many rare moments a strike waits for: of the action around it, or else of any kind on a
/// disk.
const MOMENTS_OF_ACTION: usize = 2;
const MOMENTS_ON_DISK: usize = 30;
/// How long a crash waits for its moment, beyond the end of the action around it.
const WAIT: Duration = Duration::from_millis(300);

pub(super) struct Burst<'a, 'run> {
    theme: &'a Theme,
    experience: &'a Experience,
    composer: &'a mut Composer<'run>,
    log: &'a MomentLog,
    entries: Vec<Entry>,
    /// The node for which each entry was drawn.
    nodes: Vec<NodeId>,
}

impl<'a, 'run> Burst<'a, 'run> {
    /// Returns the entries of the next burst: the outer action, some actions inside it, and mostly a crash. Returns
    /// `None` if no outer action fits.
    pub(super) fn compose(
        theme: &'a Theme,
        experience: &'a Experience,
        run: &'a mut RunState<'run>,
        log: &'a MomentLog,
    ) -> Option<Vec<Entry>> {
        let mut burst = Self {
            theme,
            experience,
            composer: &mut run.composer,
            log,
            entries: Vec::new(),
            nodes: Vec::new(),
        };

        // The outer action is related to the last fault of the previous burst, if there was one.
        let (earlier, node) = match experience.previous.last() {
            Some(last) => (registry::by_name(&last.fault)?, last.nodes[0]),
            None => (theme.actions.first().copied()?, theme.focus),
        };
        burst.add_related(&theme.actions, earlier, node, Timing::After);
        let outer = registry::by_name(&burst.entries.first()?.fault)?;
        for _ in 0..=burst.composer.random.below(MOST_INNER_ACTIONS) {
            burst.add_related(&theme.actions, outer, burst.nodes[0], Timing::Inside);
        }

        // A crash meets another state each time, so it is worth repeating when its pairs are no longer new.
        let crashes =
            Vec::from_iter(theme.actions.iter().copied().filter(|action| is_crash(*action)));
        if burst.last_crash().is_none() && burst.composer.random.chance(85) {
            burst.add_related(&crashes, outer, burst.nodes[0], Timing::Inside);
        }

        for &action in &theme.background {
            (0..DRAFTS).find_map(|_| burst.try_to_add_background(action));
        }

        burst.aim();
        Some(burst.entries)
    }

    /// Adds an action in relation to an `earlier` one on `node`. Pairs that the series has not played come first.
    fn add_related(
        &mut self,
        actions: &[&'static dyn Fault],
        earlier: &dyn Fault,
        node: NodeId,
        timing: Timing,
    ) {
        let mut options = Vec::from_iter(
            actions.iter().flat_map(|action| [(*action, Place::Same), (*action, Place::Other)]),
        );
        self.composer.random.shuffle(&mut options);
        options.sort_by_cached_key(|(action, place)| {
            let leads_to_new = count_new(&self.log.played, *action, actions) > 0;
            Reverse((is_new(&self.log.played, earlier, *action, timing, *place), leads_to_new))
        });
        for (action, place) in options {
            if (0..DRAFTS).any(|_| self.try_to_add(action, node, place).is_some()) {
                return;
            }
        }
    }

    /// Draws the action once, on the `related` node or on another, and adds it if it fits the burst. Returns `None`
    /// if nothing was added.
    fn try_to_add(&mut self, action: &dyn Fault, related: NodeId, place: Place) -> Option<()> {
        let scope = self.composer.scope_of(&self.theme.pattern);
        let mut candidates = scope.nodes.clone();
        // The leader and the focus are listed again, so that they are picked more often.
        candidates.extend(scope.leader().into_iter().chain([self.theme.focus]));
        if place == Place::Same {
            candidates.retain(|node| *node == related);
        } else {
            candidates.retain(|node| *node != related);
        }
        let node = self.composer.pick(&candidates)?;

        let mut entry = self.draw(action, node, scope.leader())?;
        entry.id = self.entries.len() as u64 + 1;
        entry.trigger = at(match self.entries.first() {
            Some(outer) => {
                outer.trigger.latest()
                    + self.composer.random.between(Duration::from_millis(1), outer.duration)
            }
            // A single node serves nothing during most faults, so its clients first get as long to work.
            None if scope.nodes.len() == 1 => LEAD_IN + entry.duration,
            None => self.composer.any_magnitude(BRIEF / 2, LEAD_IN * 2),
        });
        if !self.is_free(node, &entry, action) {
            return None;
        }

        // `same_as` ties an inner action to whichever node the outer action hits when it is played.
        let may_be_tied = !action.class().is_own || entry.target == Target::Node(node);
        let hits_one_node = |entry: &Entry| entry.target.size(scope.nodes.len()) == 1;
        if place == Place::Same && may_be_tied && hits_one_node(&entry) {
            entry.same_as = match self.entries.first() {
                Some(outer) if hits_one_node(outer) => Some(outer.id),
                _ => None,
            };
        }
        self.add_if_claimed(entry, node)
    }

    /// Draws a fault of the background, which lasts from the start of the burst to its end. A command is run again and
    /// again, on any node. Another fault hits the focus. Returns `None` if nothing was added.
    fn try_to_add_background(&mut self, action: &dyn Fault) -> Option<()> {
        if self.entries.iter().any(|entry| entry.fault == action.name()) {
            return None;
        }
        let scope = self.composer.scope_of(&self.theme.pattern);
        let node = if action.class().is_own {
            self.composer.pick(&scope.nodes)?
        } else {
            self.theme.focus
        };
        let mut entry = self.draw(action, node, scope.leader())?;
        entry.id = self.entries.len() as u64 + 1;
        entry.trigger = at(Duration::ZERO);
        entry.duration = self.entries.iter().map(Entry::latest_end).max()?;
        if action.class().is_own {
            OwnClass::set_repeating(&mut entry.how);
        }
        let settings = self.composer.settings_of(&entry);
        action.check(&entry, settings.nodes, &settings.budget).ok()?;
        if !self.is_free(node, &entry, action) {
            return None;
        }
        self.add_if_claimed(entry, node)
    }

    fn add_if_claimed(&mut self, entry: Entry, node: NodeId) -> Option<()> {
        self.entries.push(entry);
        if !self.is_claimed(&self.entries) {
            self.entries.pop();
            return None;
        }
        self.nodes.push(node);
        Some(())
    }

    /// Draws an entry of `action` that hits `node`. Returns `None` if the drawn target is a role that `node` does not
    /// have, if the class rejects the entry, and for most targets of several nodes.
    fn draw(&mut self, action: &dyn Fault, node: NodeId, leader: Option<NodeId>) -> Option<Entry> {
        let settings = self.composer.settings_of(&self.theme.pattern);
        let mut draft = action.draw(&mut self.composer.random, settings.nodes, &settings.budget);
        SmallForm::vary(action, &mut draft, self.composer.environment, &mut self.composer.random);
        let mut entry = entry_of(action, draft, settings.nodes, &mut self.composer.random);

        let is_leader = leader.map(|leader| leader == node);
        // Faults of many nodes leave little room for others, so they are seldom kept.
        let is_for_many = entry.target.size(settings.nodes) > 1;
        entry.target = match (entry.target, is_leader) {
            _ if is_for_many && self.composer.random.chance(75) => return None,
            (Target::Leader, Some(false)) if action.class().is_own => return None,
            (Target::LeaderMinority, Some(false))
            | (Target::Follower | Target::Followers, Some(true)) => return None,
            // The system may allow its command only for this role, which can move before the action begins.
            (role @ (Target::Leader | Target::Follower), _) if action.class().is_own => role,
            (Target::One, _) if action.class().is_own => Target::Node(node),
            (Target::One | Target::Leader, Some(true)) => Target::Leader,
            (Target::One | Target::Leader | Target::Follower, _) => Target::Node(node),
            (several, _) => several,
        };

        self.draw_duration(action, &mut entry);
        entry.copy_kind(&self.theme.pattern);
        entry.set_load_change(self.theme.load);
        action.check(&entry, settings.nodes, &settings.budget).is_ok().then_some(entry)
    }

    /// Draws how long `entry` lasts, unless the system defines the class and states its length.
    fn draw_duration(&mut self, action: &dyn Fault, entry: &mut Entry) {
        const LONGEST_COMMAND: Duration = WAIT;
        const SHORTEST_CRASH: Duration = BRIEF;
        const SHORTEST_OTHER_FAULT: Duration = LEAD_IN;

        // A command, such as a snapshot or a transfer, does its work when it is injected, so it need not last long.
        let is_command = matches!(
            action.class().power,
            Capability::Snapshot | Capability::Backups | Capability::Shards | Capability::Transfer
        );
        let longest = match self.entries.first() {
            _ if is_command => LONGEST_COMMAND,
            Some(outer) => outer.duration,
            None => self.theme.longest,
        };

        let mut least =
            if action.class().tests_crashes { SHORTEST_CRASH } else { SHORTEST_OTHER_FAULT };
        // The theme's limit was drawn on a logarithmic scale, and so is the duration below. Together
        // they would seldom outlast a timeout, so the outer action often gets at least half the limit.
        let is_outer_action = self.entries.is_empty();
        if is_outer_action && self.composer.random.chance(40) {
            least = least.max(whole_milliseconds(longest / 2));
        }

        let has_stated_length =
            action.class().is_own && !action.class().shortest_duration.is_zero();
        if !has_stated_length {
            entry.duration = self
                .composer
                .any_magnitude(least, longest)
                .max(least)
                .max(action.class().shortest_duration);
        }
    }

    /// Returns whether no other action of the burst keeps `entry` from its node, or is kept from it by `entry`.
    fn is_free(&self, node: NodeId, entry: &Entry, action: &dyn Fault) -> bool {
        let is_for_many = |entry: &Entry| matches!(entry.target, Target::All | Target::Majority);
        self.entries.iter().zip(&self.nodes).all(|(other, other_node)| {
            let Some(class) = registry::by_name(&other.fault) else { return true };
            let mut both = [(other, class), (entry, action)];
            both.sort_by_key(|(entry, _)| entry.trigger.earliest());
            let [(first, first_class), (second, second_class)] = both;
            let overlaps =
                second.trigger.earliest() < first.latest_end() + first_class.class().heal_time;
            let shares_node = *other_node == node || is_for_many(first) || is_for_many(second);
            !(overlaps && shares_node && crate::fault::excludes(first_class, second_class))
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

    fn last_crash(&self) -> Option<usize> {
        self.entries.iter().rposition(|entry| {
            let is_sudden = SmallForm::of(&entry.fault, &entry.how).is_none();
            is_sudden && registry::by_name(&entry.fault).is_some_and(is_crash)
        })
    }

    /// Lets one action wait for a moment, and prefers a crash. It waits for a rare step, or for one of the usual work. It
    /// becomes the last entry, so that it can be dropped from the record if its moment does not come.
    fn aim(&mut self) {
        let can_strike = |entry: &Entry| {
            Playback::striking_classes().any(|class| class == entry.fault)
                && SmallForm::of(&entry.fault, &entry.how).is_none()
        };
        let position = self.last_crash().or_else(|| self.entries.iter().rposition(can_strike));
        let Some(position) = position else { return };

        let mut entries = self.entries.clone();
        let mut strike = entries.remove(position);
        // No entry may be tied to one that can be dropped.
        for entry in &mut entries {
            entry.same_as.take_if(|id| *id == strike.id);
        }

        if strike.fault == class_name::POWER_LOSS {
            // Slow syncs and a moment both decide when the power goes, so a loss keeps one of the two.
            if PowerLoss::has_slow_syncs(&strike.how) && self.composer.random.chance(25) {
                return;
            }
            PowerLoss::set_sync_delay(&mut strike.how, Duration::ZERO);
        }

        if self.composer.random.chance(60) {
            self.aim_at_rare_step(&mut strike, position);
        }
        if !self.composer.aim_at_usual(&mut strike, &self.log.catalog, WAIT) {
            return;
        }

        entries.push(strike);
        if self.is_claimed(&entries) {
            self.entries = entries;
        }
    }

    /// Lets `strike`, a copy of the entry at `position`, wait for a rare moment from the start of the outer action.
    /// It awaits the steps that this action causes, if its node can make any, and otherwise disk operations.
    fn aim_at_rare_step(&mut self, strike: &mut Entry, position: usize) {
        let outer = &self.entries[0];
        let catalog = &self.log.catalog;
        let wait = outer.duration + WAIT;
        // Maintenance keeps only its own node busy. Other nodes react to a fault, for example by an election.
        let is_local = registry::by_name(&outer.fault).is_some_and(is_maintenance);
        let is_on_outer_node = self.nodes[position] == self.nodes[0];
        let is_affected = position > 0 && (is_on_outer_node || !is_local);
        let mut is_aimed = false;
        if is_affected && let Some(steps) = self.experience.steps.get(&outer.fault) {
            let fits = |moment: &Moment| steps.contains(&moment.step());
            is_aimed = self.composer.aim_at_rare(strike, catalog, fits, (MOMENTS_OF_ACTION, wait));
        }
        if !is_aimed {
            // Few rare disk operations come within one wait, so many are awaited together.
            let limits = (MOMENTS_ON_DISK, wait);
            is_aimed = self.composer.aim_at_rare(strike, catalog, Moment::is_on_disk, limits);
        }
        if is_aimed {
            strike.trigger = at(outer.trigger.latest() + Duration::from_millis(1));
        }
    }
}
