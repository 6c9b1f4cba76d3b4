//! Chooses the actions, the load and the pace of a theme.
//!
//! A series remembers the names of its themes and pairs. A new theme is the most novel of some random candidates, so the
//! series works through all combinations without a fixed order, which parallel runs would have to agree on.

use super::composer::Composer;
use super::source::RunState;
use crate::classes::registry;
use crate::entry::{Entry, LoadChange, LoadMix};
use crate::fault::Fault;
use crate::nemesis::scope::Scope;
use history::NodeId;
use std::collections::BTreeSet;
use std::time::Duration;

/// A theme lasts so many failover times, but no more than one of so many parts of the run.
const FAILOVERS: u32 = 20;
const CANDIDATES: usize = 30;
/// How many names a series remembers.
const MEMORY_LIMIT: usize = 20_000;

pub(super) struct Theme {
    pub(super) actions: Vec<&'static dyn Fault>,
    /// An entry for the kind of node that the theme hits.
    pub(super) pattern: Entry,
    /// The node that most actions prefer.
    pub(super) focus: NodeId,
    pub(super) load: Option<LoadChange>,
    /// The longest that an action lasts, unless it needs more time for an effect.
    pub(super) longest: Duration,
    /// The time of the run after which no burst begins.
    pub(super) end: Duration,
}

impl Theme {
    pub(super) fn name(&self) -> String {
        name(&self.actions)
    }
}

/// When an action begins, in relation to another one.
#[derive(Clone, Copy)]
pub(super) enum Timing {
    Inside,
    After,
}

/// Which node an action hits, in relation to another one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    Same,
    Other,
}

/// Returns the name under which a pair of actions is remembered.
pub(super) fn pair(first: &str, second: &str, timing: Timing, place: Place) -> String {
    let timing = match timing {
        Timing::Inside => "inside",
        Timing::After => "after",
    };
    let place = if place == Place::Same { "there" } else { "elsewhere" };
    format!("{second} {timing} {first}, {place}")
}

pub(super) fn remember(played: &mut BTreeSet<String>, name: String) {
    if played.len() < MEMORY_LIMIT {
        played.insert(name);
    }
}

/// Returns whether the class ends a process at one instant, so that it can wait for a moment.
pub(super) fn is_crash(fault: &dyn Fault) -> bool {
    ["kill", "power-loss"].contains(&fault.name())
}

pub(super) fn choose(run: &mut RunState<'_>, played: &mut BTreeSet<String>) -> Option<Theme> {
    let composer = &mut run.composer;
    let pattern = composer.pick(&composer.patterns.clone())?.clone();
    let of_kind = composer.patterns.iter().filter(|entry| entry.kind() == pattern.kind());
    let mut classes = Vec::from_iter(of_kind.filter_map(|entry| registry::by_name(&entry.fault)));
    classes.dedup_by_key(|class| class.name());
    // Most themes give a turn to what is new. The others go deep with the core classes, such as a system's own.
    if composer.random.chance(25) && classes.iter().any(|class| class.is_core()) {
        classes.retain(|class| class.is_core());
    }
    let size = composer.random.weighted(&[(1, 1), (2, 2), (3, 3), (10, 4)])?;
    let has_crash = composer.random.chance(60);
    let candidates = (0..CANDIDATES).map(|_| draw_actions(composer, &classes, size, has_crash));
    let actions = candidates.max_by_key(|actions| {
        let untested = actions.iter().filter(|action| run.pacer.untested.contains(action.name()));
        (!played.contains(&name(actions)), new_pairs(actions, played) + untested.count() * 4)
    })?;
    remember(played, name(&actions));
    let length = (composer.failover * FAILOVERS)
        .min(composer.settings.work / FAILOVERS)
        .max(composer.failover);
    let longest = composer.any_magnitude(composer.failover / 2, composer.failover * 8).min(length);
    let mix = composer.pick(&[LoadMix::Usual, LoadMix::Contention, LoadMix::Growth])?;
    let load = composer.playback.heavy_load(mix);
    let focus = composer.pick(&Scope::of(&pattern, composer.environment).nodes)?;
    Some(Theme { actions, pattern, focus, load, longest, end: run.elapsed + length })
}

fn draw_actions(
    composer: &mut Composer<'_>,
    classes: &[&'static dyn Fault],
    size: usize,
    has_crash: bool,
) -> Vec<&'static dyn Fault> {
    let mut actions = classes.to_vec();
    composer.random.shuffle(&mut actions);
    if has_crash && let Some(crash) = actions.iter().position(|action| is_crash(*action)) {
        actions.swap(0, crash);
    }
    actions.truncate(size);
    actions.sort_by_key(|action| action.name());
    actions
}

fn name(actions: &[&dyn Fault]) -> String {
    Vec::from_iter(actions.iter().map(|action| action.name())).join(" ")
}

fn new_pairs(actions: &[&dyn Fault], played: &BTreeSet<String>) -> usize {
    let mut count = 0;
    for first in actions {
        for second in actions {
            for timing in [Timing::Inside, Timing::After] {
                let names = [Place::Same, Place::Other]
                    .map(|place| pair(first.name(), second.name(), timing, place));
                count += names.iter().filter(|name| !played.contains(*name)).count();
            }
        }
    }
    count
}
