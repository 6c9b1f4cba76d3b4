//! The opening of a run: one round for each class.
//!
//! A run may have time for little else, so the most valuable rounds come first: a failover, a follower that is cut off,
//! and the core classes. Classes that restart nodes come last, because a restart may take half of the run. A long run
//! begins with the partitions, which measure the failover, and a kill. Its other classes come in any order.

use super::builder::{RoundBuilder, USUAL_ELECTION};
use super::{Round, RoundOptions, restarts_nodes};
use crate::class_name;
use crate::entry::Entry;
use crate::fault::Fault;
use crate::network::shape::PartitionShape::Isolate;
use crate::random::Random;
use crate::schedule::recipes::{NOW, Step, divide, step};
use crate::schedule::settings::Settings;
use crate::target::Target::{All, Follower, Leader};
use std::time::Duration;

/// The failover time that the times of rounds assume if the election timeout is unknown.
const USUAL_FAILOVER: Duration = Duration::from_millis(500);
/// The faults that make other nodes take over from the leader.
const FAILOVERS: [Step; 3] = [
    divide(Isolate, Leader, NOW, (750, 750)),
    step(class_name::PAUSE, Leader, NOW, (750, 750)),
    step(class_name::KILL, Leader, NOW, (750, 750)),
];
/// How long these faults last if the election timeout is known: two elections, and some writes through the new leader.
const TWO_ELECTIONS: (u64, u64) = (1500, 1500);
/// A follower that is cut off returns stale values at once or never, so this fault need not outlast a failover.
const FOLLOWER_CUT: Step = divide(Isolate, Follower, NOW, (2000, 2000));

impl Round {
    pub(crate) const FOLLOWER_CUT: &str = "follower-cut";

    /// Returns the factor for the round's times on a system with this failover time. Only a round that can depose a
    /// leader is scaled. Any other fault has the same effect on a slow system as on a fast one.
    pub(crate) fn factor(&self, failover: Duration) -> f64 {
        let can_depose = |entry: &Entry| {
            FAILOVERS.iter().any(|step| step.fault == entry.fault)
                && (entry.target != All || entry.shape.is_some())
        };
        let factor = failover.div_duration_f64(USUAL_FAILOVER);
        match self.schedule.entries.iter().any(can_depose) {
            true if self.name == Self::FOLLOWER_CUT => factor.min(1.0),
            true => factor,
            false => 1.0,
        }
    }
}

/// Returns one round for each class. No fault takes more than half of the run.
pub(super) fn draw(
    classes: &[&'static dyn Fault],
    settings: &Settings,
    options: &RoundOptions,
    random: &mut Random,
) -> Vec<Round> {
    let mut classes = if options.skips_opening { Vec::new() } else { classes.to_vec() };
    random.shuffle(&mut classes);
    classes.sort_by_key(|fault| {
        let is_first = fault.name() == FOLLOWER_CUT.fault;
        let is_second = options.shuffles_opening && fault.name() == class_name::KILL;
        let early = [options.favours(*fault), is_first, is_second];
        let value = [!restarts_nodes(*fault), fault.class().is_core, fault.class().has_shapes];
        let value = if options.shuffles_opening { [false; 3] } else { value };
        // The first criterion that differs decides. Ties keep their shuffled order.
        std::cmp::Reverse((early, value))
    });

    let mut rounds = Vec::new();
    for fault in classes {
        if let Some(step) = FAILOVERS.iter().find(|step| step.fault == fault.name()) {
            rounds.extend(depose(step, settings, options, random));
        } else {
            let mut builder = RoundBuilder::new(settings, random);
            builder.add_brief(fault);
            rounds.push(builder.finish(fault.name(), USUAL_ELECTION));
        }
        if fault.name() == FOLLOWER_CUT.fault {
            let mut builder = RoundBuilder::new(settings, random);
            builder.add_step(&FOLLOWER_CUT);
            rounds.push(builder.finish(Round::FOLLOWER_CUT, USUAL_ELECTION));
        }
    }

    // A single node also rests before each round, for twice the length of the round.
    let longest = settings.work / if settings.nodes == 1 { 6 } else { 2 };
    for entry in rounds.iter_mut().flat_map(|round| &mut round.schedule.entries) {
        entry.shorten(longest);
    }
    rounds
}

/// Returns a round that measures the failover time, or `None` if no class of the run can cause a failover.
pub(super) fn failover(
    settings: &Settings,
    options: &RoundOptions,
    random: &mut Random,
) -> Option<Round> {
    FAILOVERS.iter().find_map(|step| depose(step, settings, options, random))
}

/// Returns a round that hits the leader, or `None` if the class of `step` is not available.
fn depose(
    step: &Step,
    settings: &Settings,
    options: &RoundOptions,
    random: &mut Random,
) -> Option<Round> {
    let lasts = if options.election.is_some() { TWO_ELECTIONS } else { step.lasts };
    let mut builder = RoundBuilder::new(settings, random);
    builder.add_step(&Step { lasts, ..*step });
    let name = if options.measures_failover() { Round::FAILOVER } else { step.fault };
    let round = builder.finish(name, options.election.unwrap_or(USUAL_ELECTION));
    (!round.schedule.entries.is_empty()).then_some(round)
}
