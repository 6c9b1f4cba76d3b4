//! Scales the times of a recipe to the speed of the system.

use super::recipe::{Choice, Need, Recipe, Step};
use crate::entry::{Entry, whole_milliseconds};
use crate::fault::Fault;
use crate::random::Random;
use crate::schedule::settings::ScheduleSettings;
use crate::target::Target;
use serde_json::{Value, json};
use std::time::Duration;

/// The failover time that recipes assume.
const USUAL_FAILOVER: Duration = ms(500);
/// The election timeout that they assume, for a system whose timers the harness sets.
const USUAL_ELECTION: Duration = ms(300);
/// The part of each time that is not scaled. It covers a call or a signal, which does not depend on the nodes' timers.
const UNSCALED: Duration = ms(10);

pub(super) const fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// Returns how long a fault may last in a run of this length.
pub(super) fn longest_fault(work: Duration) -> Duration {
    (work / 5).min(Duration::from_secs(120))
}

/// How the times of one round are scaled.
#[derive(Clone, Copy)]
pub(super) struct Pace {
    pub(super) failover: Duration,
    /// The factor for starts and durations.
    factor: f64,
    /// The factor for the delays among the options of a fault.
    option_factor: f64,
}

impl Pace {
    /// Returns the pace of a recipe. It becomes shorter on a fast system. On a slow one, it becomes longer only if a
    /// step names the leader, because other faults need not outlast an election.
    pub(super) fn new(recipe: &Recipe, failover: Duration, election: Option<Duration>) -> Self {
        let speed = match election {
            Some(election) => election.div_duration_f64(USUAL_ELECTION),
            None => failover.div_duration_f64(USUAL_FAILOVER),
        };
        let factor = match recipe.is_scaled {
            true if recipe.steps.iter().any(hits_leader) => speed,
            true => speed.min(1.0),
            false => 1.0,
        };
        // Longer delays would only make every operation time out, unless they are meant to outlast an election.
        let option_factor = if recipe.need == Some(Need::Raft) { factor } else { factor.min(1.0) };
        Self { failover, factor, option_factor }
    }

    /// Returns how many times as long as on a usual system a round takes, and at least 1.
    pub(super) fn stretch(self) -> u64 {
        self.factor.round().max(1.0) as u64
    }

    pub(super) fn scale(self, time: Duration) -> Duration {
        whole_milliseconds(time.min(UNSCALED) + time.saturating_sub(UNSCALED).mul_f64(self.factor))
    }

    /// Returns how long a heal usually takes that takes at most `limit`.
    pub(super) fn usual_heal(self, limit: Duration) -> Duration {
        whole_milliseconds((limit / 2).mul_f64(self.factor.min(1.0)).min(self.failover))
    }

    /// Scales the delays among the options of an entry, unless its class would reject the result.
    pub(super) fn scale_options(
        self,
        fault: &dyn Fault,
        entry: &mut Entry,
        settings: &ScheduleSettings,
    ) {
        let mut scaled = entry.clone();
        for (name, option) in scaled.how.as_object_mut().into_iter().flatten() {
            if fault.class().scales_option(name) {
                scale_option(option, self.option_factor);
            }
        }
        if fault.check(&scaled, settings.nodes, &settings.budget).is_ok() {
            *entry = scaled;
        }
    }
}

fn hits_leader(step: &Step) -> bool {
    match (step.target, step.class) {
        (Some(target), _) => matches!(target, Target::Leader | Target::LeaderMinority),
        (None, Choice::OneOf(steps)) => steps.iter().any(|(_, inner)| hits_leader(inner)),
        (None, Choice::FirstOf(steps)) => steps.iter().any(hits_leader),
        (None, _) => false,
    }
}

/// Scales a number of milliseconds, or a list of them.
fn scale_option(option: &mut Value, factor: f64) {
    if let Some(list) = option.as_array_mut() {
        list.iter_mut().for_each(|element| scale_option(element, factor));
    } else if let Some(milliseconds) = option.as_f64() {
        *option = json!((milliseconds * factor).round() as u64);
    }
}

/// Draws a time of which each order of magnitude between the bounds is as likely as any other.
pub(super) fn any_magnitude(random: &mut Random, least: Duration, most: Duration) -> Duration {
    let doublings = (most.as_millis() / least.as_millis().max(1)).max(2).ilog2();
    let high = most / (1 << random.below(doublings.min(20).into()));
    random.between(high / 2, high)
}
