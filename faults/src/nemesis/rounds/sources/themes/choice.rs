//! Chooses the actions, the load and the pace of a theme.
//!
//! A series remembers the names of its themes and pairs. A new theme is the most novel of some random candidates, so the
//! series works through all combinations without a fixed order, which parallel runs would have to agree on.

use super::composer::{BRIEF, Composer};
use super::convalescence::loses_files;
use super::experience::Experience;
use super::is_maintenance;
use super::pairs::count_new;
use super::source::RunState;
use crate::class_name;
use crate::classes::registry;
use crate::entry::{Entry, LoadChange};
use crate::fault::Fault;
use crate::moments::PlayMemory;
use history::NodeId;
use std::time::Duration;

/// A theme lasts so many failover times, but no more than one of so many parts of the run.
const FAILOVERS: u32 = 20;
const CANDIDATES: usize = 30;
/// How often the size of a theme is drawn before a theme is repeated. The small themes are soon used up.
const SIZE_DRAWS: usize = 5;
/// The classes that may last through a theme, with their weights. A cluster goes on serving under each.
const LASTING: [(u64, &str); 6] = [
    (3, class_name::SLOW),
    (3, class_name::MESSAGE),
    (2, class_name::DISK_SLOW),
    (1, class_name::PACKET_LOSS),
    (1, class_name::PACKET_REORDER),
    (1, class_name::STARVE),
];

pub(super) struct Theme {
    pub(super) actions: Vec<&'static dyn Fault>,
    /// The classes that are in effect throughout each burst.
    pub(super) background: Vec<&'static dyn Fault>,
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

/// Returns whether the class ends a process at one instant, so that it can wait for a moment.
pub(super) fn is_crash(fault: &dyn Fault) -> bool {
    [class_name::KILL, class_name::POWER_LOSS].contains(&fault.name())
}

/// Draws the next theme.
pub(super) fn choose(
    run: &mut RunState<'_>,
    experience: &Experience,
    played: &PlayMemory,
) -> Option<Theme> {
    let composer = &mut run.composer;
    let pattern = composer.any_pattern()?.clone();
    let of_kind = composer.patterns.iter().filter(|entry| entry.kind() == pattern.kind());
    let mut classes = Vec::from_iter(of_kind.filter_map(|entry| registry::by_name(&entry.fault)));
    classes.dedup_by_key(|class| class.name());
    let background = draw_background(composer, &classes);

    // Leave out the classes that take half of the time that a theme may have, except for crashes.
    let is_useful = |class: &&dyn Fault| {
        let is_quick = experience.cost(*class) < composer.settings.work / FAILOVERS / 2;
        is_crash(*class) || (is_quick && !experience.is_futile(*class))
    };
    if classes.iter().any(is_useful) {
        classes.retain(is_useful);
    }

    // Most themes give a turn to what is new. The others go deep with the core classes, such as a system's own.
    if composer.random.chance(15) && classes.iter().any(|class| class.class().is_core) {
        classes.retain(|class| class.class().is_core);
    }

    // Prefer a set of actions that was not played lately.
    let mut actions = Vec::new();
    for _ in 0..SIZE_DRAWS {
        actions = most_novel_actions(run, &classes, played)?;
        if !played.contains(&name(&actions)) {
            break;
        }
    }

    let composer = &mut run.composer;
    // The theme lasts several failovers if the run can afford them, but at least one failover and two restarts.
    let wanted = composer.failover * FAILOVERS;
    let affordable = composer.settings.work / FAILOVERS;
    let shortest = composer.failover.max(run.restart.unwrap_or_default() * 2);
    let length = wanted.min(affordable).max(shortest);

    // An action should leave time for its repetition, but may always last for a failover.
    let upper_bound = (length / 2).clamp(composer.failover, composer.failover * 4);
    let lower_bound = (composer.failover / 16).max(BRIEF);
    let longest_action = composer.any_magnitude(lower_bound, upper_bound);

    // A class may need writes for its first effect, and a rebuilt node to show that it follows.
    let needs_writes = actions
        .iter()
        .any(|action| run.pacer.untested.contains(action.name()) || loses_files(action.name()));
    let load = composer.any_load(needs_writes, longest_action);
    let focus = composer.pick(&composer.scope_of(&pattern).nodes)?;
    Some(Theme {
        actions,
        background,
        pattern,
        focus,
        load,
        longest: longest_action,
        end: run.elapsed + length,
    })
}

/// Draws the classes that accompany a theme. Some themes get most of the system's harmless commands, and some get a
/// lasting fault.
fn draw_background(
    composer: &mut Composer<'_>,
    classes: &[&'static dyn Fault],
) -> Vec<&'static dyn Fault> {
    let mut background = Vec::new();
    if composer.random.chance(35) {
        for &command in
            classes.iter().filter(|class| class.class().is_own && is_maintenance(**class))
        {
            if composer.random.chance(70) {
                background.push(command);
            }
        }
    }
    if composer.random.chance(35) {
        let lasting = Vec::from_iter(LASTING.into_iter().filter_map(|(weight, name)| {
            Some((weight, *classes.iter().find(|class| class.name() == name)?))
        }));
        background.extend(composer.random.weighted(&lasting));
    }
    background
}

/// Draws the size of a theme and whether it has a crash, and returns the most novel of some such themes.
fn most_novel_actions(
    run: &mut RunState<'_>,
    classes: &[&'static dyn Fault],
    played: &PlayMemory,
) -> Option<Vec<&'static dyn Fault>> {
    let composer = &mut run.composer;
    // Each pair is a weight and a number of actions.
    let size = composer.random.weighted(&[(1, 1), (2, 2), (3, 3), (14, 4)])?;
    let has_crash = composer.random.chance(85);
    let candidates = (0..CANDIDATES).map(|_| draw_actions(composer, classes, size, has_crash));
    candidates.max_by_key(|actions| {
        let untested = actions.iter().filter(|action| run.pacer.untested.contains(action.name()));
        let new_pairs: usize = actions.iter().map(|first| count_new(played, *first, actions)).sum();
        let is_new_theme = !played.contains(&name(actions));
        let novelty = new_pairs + untested.count() * 4;
        (is_new_theme, novelty)
    })
}

/// Draws up to `size` of the classes, sorted by name. With `has_crash`, a crash is among them if
/// the classes have any.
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
