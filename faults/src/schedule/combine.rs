//! Adds fault combinations while a schedule is being drawn: predefined combinations (*recipes*), and faults that
//! accompany another fault.

use crate::classes::registry;
use crate::entry::Trigger;
use crate::fault::{Draft, Load};
use crate::random::Random;
use crate::schedule::lane::Lane;
use crate::schedule::place::{PlacedFault, Placement, SHORTEST_FAULT, whole_milliseconds};
use crate::schedule::recipes::{After, RECIPES, Recipe, Start, Step};
use crate::target::Target;
use std::ops::Range;
use std::time::Duration;

/// The random stream that chooses the recipes that follow a leader change.
const RECIPE_STREAM: u64 = 102;
/// The random stream that spreads recipes over the run.
const SPREAD_STREAM: u64 = 104;

/// The probability that a recipe follows a fault that deposes the leader, in percent.
const RECIPES_PERCENT: u64 = 60;
/// How far to postpone a recipe each time it does not fit into the fault budget.
const RECIPE_STEP: Duration = Duration::from_millis(500);
/// How many recipes to try after a fault that deposes the leader. The first that fits into the fault budget is used.
const MAX_RECIPES: usize = 3;
/// The probability that a schedule's second recipe is a partition that leaves no majority, in percent. The first recipe
/// cuts the leader off.
const NO_MAJORITY_PERCENT: u64 = 60;
/// How long a recipe waits for a leader change. With the default timeouts, an election takes 300 to 600 ms.
const LEADER_CHANGE_WAIT: Duration = Duration::from_millis(1500);
/// How long an accompanying fault outlasts a leader's pause, so that the leader is still affected when it resumes.
const AFTER_RESUME: Duration = Duration::from_millis(600);
/// The minimum delay between the start of a fault and the start of an accompanying fault. By then the first fault is in
/// effect, but no new leader has been elected.
const JOIN_DELAY: Duration = Duration::from_millis(50);
/// How many times to redraw a fault to get the required target.
const MAX_DRAFTS: usize = 6;

/// How much time at the end of a schedule is reserved for the last recipe.
const LAST_RECIPE_TIME: Duration = Duration::from_millis(3500);

/// When a fault combination ([`Recipe`]) begins.
#[derive(Clone, Copy)]
enum Moment {
    /// At this time after the start of the run.
    At(Duration),
    /// After a change of leader between these times.
    LeaderChange(Duration, Duration),
}

/// Combines the faults of a schedule.
pub(super) struct Combiner {
    /// The recipes that can begin at any time, in the order in which they are tried.
    recipes: Vec<&'static Recipe>,
    /// The recipes for the end of the schedule, in the order in which they are tried.
    last: Vec<&'static Recipe>,
    spread: Random,
    followers: Random,
    /// How many placed faults [`Self::follow_up`] has already examined.
    considered: usize,
}

impl Combiner {
    pub(super) fn new(seed: u64, lanes: &[Lane]) -> Self {
        let [mut spread, followers] =
            [SPREAD_STREAM, RECIPE_STREAM].map(|one| Random::new(seed, one));
        let mut recipes = possible(Start::AnyTime, lanes);
        spread.shuffle(&mut recipes);
        // Try recipes that leave no majority first. They need a period without other faults, which is hard to find once
        // the schedule fills up.
        if spread.chance(NO_MAJORITY_PERCENT) {
            recipes.sort_by_key(|recipe| !recipe.leaves_no_majority());
        }
        let mut last = possible(Start::End, lanes);
        spread.shuffle(&mut last);
        Self { recipes, last, spread, followers, considered: 0 }
    }

    /// If the schedule is long enough, adds a recipe at its end, and keeps this time free of other faults.
    pub(super) fn end(&mut self, placement: &mut Placement<'_>) {
        if placement.last_heal < LAST_RECIPE_TIME * 4 {
            return;
        }
        let start = placement.last_heal - LAST_RECIPE_TIME;
        let moment = Moment::At(start);
        let found =
            self.last.iter().find_map(|recipe| steps(placement, recipe, moment, &mut self.spread));
        if let Some(found) = found {
            found.into_iter().for_each(|step| placement.add(step));
            placement.close(start);
        }
    }

    /// Divides the run into `count` parts, and adds a recipe to each part in `turns` if there is room. Even parts
    /// (counting from 0) prefer recipes that cut the leader off, and odd parts prefer the other recipes.
    pub(super) fn spread(&mut self, placement: &mut Placement<'_>, turns: Range<u32>, count: u32) {
        for turn in turns {
            let part = placement.last_heal / count;
            let delay = self.spread.between(Duration::from_millis(300).min(part / 8), part / 4);
            let from = whole_milliseconds(part * turn + delay);
            let times = (0..).map(|step| from + RECIPE_STEP * step);
            let times: Vec<Duration> = times.take_while(|time| *time < part * (turn + 1)).collect();
            self.recipes.sort_by_key(|recipe| recipe.cuts_leader_off() != (turn % 2 == 0));
            let placed = self.recipes.iter().enumerate().find_map(|(place, recipe)| {
                let mut times = times.iter();
                let steps = times
                    .find_map(|at| steps(placement, recipe, Moment::At(*at), &mut self.spread))?;
                Some((place, steps))
            });
            if let Some((place, steps)) = placed {
                // These faults do not postpone the next fault in their lanes, because the schedule would then have
                // fewer faults.
                steps.into_iter().for_each(|step| placement.add(step));
                // Move the used recipe to the end, so that recipes that did not fit are tried first in the next part.
                let used = self.recipes.remove(place);
                self.recipes.push(used);
            }
        }
    }

    /// Follows up on the faults placed since the last call. Each one that deposes the leader gets accompanying faults,
    /// and often a recipe after it.
    pub(super) fn follow_up(&mut self, placement: &mut Placement<'_>, lanes: &mut [Lane]) {
        while self.considered < placement.faults.len() {
            let first = placement.faults[self.considered].clone();
            self.considered += 1;
            let wanted = self.followers.chance(RECIPES_PERCENT);
            if !first.fault.replaces_leader(&first.draft) {
                continue;
            }
            join(placement, lanes, &first);
            // Add no recipe after a fault that itself waited for a leader change, or the chain would never end.
            if wanted && matches!(first.trigger, Trigger::At { .. }) {
                self.add_recipe(placement, lanes, &first);
            }
        }
    }

    /// Adds a recipe that waits for the change of leader that `first` causes. Tries up to [`MAX_RECIPES`] recipes, and
    /// adds the first one that fits into the budget.
    fn add_recipe(
        &mut self,
        placement: &mut Placement<'_>,
        lanes: &mut [Lane],
        first: &PlacedFault,
    ) {
        let mut recipes = possible(Start::LeaderChange, lanes);
        self.followers.shuffle(&mut recipes);
        let armed = first.start();
        let wait = first.duration.max(SHORTEST_FAULT * 5).min(LEADER_CHANGE_WAIT);
        let moment = Moment::LeaderChange(armed, armed + wait);
        let found = recipes
            .into_iter()
            .take(MAX_RECIPES)
            .find_map(|recipe| steps(placement, recipe, moment, &mut self.followers));
        for placed in found.into_iter().flatten() {
            let mut lanes = lanes.iter_mut();
            if let Some(lane) = lanes.find(|lane| lane.fault.name() == placed.fault.name()) {
                lane.wait_after_next(&placed);
            }
            placement.add(placed);
        }
    }
}

fn possible(start: Start, lanes: &[Lane]) -> Vec<&'static Recipe> {
    let has = |class: &str| lanes.iter().any(|lane| lane.fault.name() == class);
    RECIPES.iter().filter(|recipe| recipe.start == start && recipe.is_possible(has)).collect()
}

/// Adds a fault of each class that works best on an isolated node ([`crate::Fault::pairs_with_isolation`]). These
/// faults hit the same leader as `first`. They begin when `first` is in effect, and before a new leader is elected.
fn join(placement: &mut Placement<'_>, lanes: &mut [Lane], first: &PlacedFault) {
    let stopped = first.fault.only_stops().then_some(first.duration);
    let until = stopped.map_or(Duration::ZERO, |time| time + AFTER_RESUME);
    let name = first.fault.name();
    let joins = |lane: &&mut Lane| lane.fault.pairs_with_isolation() && lane.fault.name() != name;
    for lane in lanes.iter_mut().filter(joins) {
        let after = lane.random.between(Duration::ZERO, JOIN_DELAY);
        let mut drafts = (0..MAX_DRAFTS).map(|_| lane.draft(placement.settings));
        let draft = drafts.find(|draft| {
            let one_at_most = draft.load != Load::Outage && draft.load.nodes() <= 1;
            draft.target == Target::Leader && one_at_most
        });
        let Some(mut draft) = draft else { continue };
        draft.duration = draft.duration.max(until);
        let trigger = first.trigger.later(whole_milliseconds(JOIN_DELAY + after));
        if let Some(joined) = placement.fitted(lane.fault, draft, trigger) {
            lane.wait_after_next(&joined);
            placement.add(joined);
        }
    }
}

/// Places the steps of a recipe. Returns `None` unless all steps fit into the budget.
fn steps(
    placement: &mut Placement<'_>,
    recipe: &Recipe,
    moment: Moment,
    random: &mut Random,
) -> Option<Vec<PlacedFault>> {
    let (mut steps, mut reserved): (Vec<PlacedFault>, _) = (Vec::new(), Vec::new());
    for (place, step) in recipe.steps.iter().enumerate() {
        let trigger = trigger(step, moment, &steps, random);
        let own_nodes = Some(placement.faults.len() + place);
        let shared_nodes = step.same_as.map_or(own_nodes, |earlier| steps[earlier].shared_nodes);
        let placed =
            [Some(step.target), single_node_target(step.target)].into_iter().flatten().find_map(
                |target| fitted_step(placement, step, target, (trigger, shared_nodes), random),
            );
        let Some(placed) = placed else { break };
        let same_as = step.same_as.map(|earlier| placement.faults.len() + earlier);
        reserved.push(placement.reserve(&placed));
        steps.push(PlacedFault { same_as, ..placed });
    }
    reserved.into_iter().for_each(|one| placement.release(one));
    (steps.len() == recipe.steps.len()).then_some(steps)
}

/// Places one step of a recipe. The fault class draws any options that the recipe leaves unset.
fn fitted_step(
    placement: &Placement<'_>,
    step: &Step,
    target: Target,
    (trigger, shared_nodes): (Trigger, Option<usize>),
    random: &mut Random,
) -> Option<PlacedFault> {
    let fault = registry::by_name(step.fault)?;
    let (nodes, budget) = (placement.settings.nodes, &placement.settings.budget);
    // Some options only make sense for some targets, so draw again until the target is the right one.
    let mut drawn = fault.draw(random, nodes, budget);
    for _ in 0..MAX_DRAFTS {
        if drawn.target == target {
            break;
        }
        drawn = fault.draw(random, nodes, budget);
    }
    let (least, most) = step.lasts;
    let duration = random.between(Duration::from_millis(least), Duration::from_millis(most));
    // In a short run, one recipe must not use up the time for the others.
    let duration = whole_milliseconds(duration.min(placement.last_heal / 4));
    let mut draft = Draft { target, shape: step.shape, duration, ..drawn };
    if !step.how.is_empty() {
        draft.how = serde_json::from_str(step.how).ok()?;
    }
    if step.shape.is_some_and(|shape| nodes < shape.least_nodes()) {
        return None;
    }
    let same_as = None;
    let draft_of = draft.clone();
    let probe = PlacedFault { fault, draft: draft_of, trigger, duration, same_as, shared_nodes };
    let probe = probe.entry(1, 0);
    fault.check(&probe, nodes, budget).ok()?;
    draft.load = fault.load(&probe, nodes, budget);
    placement.fitted_with(fault, draft, trigger, shared_nodes)
}

/// Returns the trigger for a recipe step. `steps` holds the earlier steps, which are already placed.
fn trigger(step: &Step, moment: Moment, steps: &[PlacedFault], random: &mut Random) -> Trigger {
    let After(soonest, last) = step.when;
    let after = random.between(Duration::from_millis(soonest), Duration::from_millis(last));
    match moment {
        Moment::At(start) => {
            let time = match step.healed.map(|earlier| &steps[earlier]) {
                None => start + after,
                Some(earlier) if step.before_heal => earlier.heal().saturating_sub(after),
                Some(earlier) => earlier.end() + after,
            };
            Trigger::At { time }
        }
        Moment::LeaderChange(armed, latest) => {
            Trigger::OnLeaderChange { armed, after, latest: latest + after }
        }
    }
}

/// Returns the single-node fallback for a multi-node target.
fn single_node_target(target: Target) -> Option<Target> {
    match target {
        Target::Followers => Some(Target::Follower),
        Target::LeaderMinority => Some(Target::Leader),
        Target::Minority => Some(Target::One),
        _ => None,
    }
}
