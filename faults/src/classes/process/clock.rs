//! Clock: the wall clock of a node jumps, or all of its clocks run too fast or too slow.
//!
//! * A *step* sets the wall clock forwards or back. Healing restores the correct time, which is another step. A
//!   *strobe* alternates between the wrong and the right time until the fault ends.
//! * A *rate* makes all clocks of the node run faster or slower. The steady (monotonic) clocks do not jump when the
//!   fault begins or ends. They never go back: after the heal, they run at the opposite rate until they agree with the
//!   machine's. Healing restores the correct wall clock time.
//!
//! If the system claims a bound on the skew, a step and a rate are reduced so that the wall clock stays within it.
//!
//! The fault counts as effective if the node read a clock while the fault lasted. Its tracer
//! ([`crate::clock`]) counts these readings. It cannot tell whether the difference mattered to the node.
//!
//! A clock fault loses nothing, so it does not count towards the fault budget. Leases and timestamp ordering
//! are most likely to break when the other nodes make progress without the affected node. Clock faults are therefore
//! scheduled together with a fault that isolates the leader. A stopped node may be
//! hit too ([`Class::reaches_stopped`]): it wakes up to a different time, like a machine after suspend.
//!
//! The built-in systems get any skew, because the leases of the reference cluster and etcd use a
//! monotonic clock (etcd-io/etcd#16432), and PostgreSQL's snapshots consist of transaction IDs.

use crate::class_name;
use crate::clock::{ClockReading, Clocks, Skew};
use crate::entry::Entry;
use crate::environment::Receipt;
use crate::error::{EnvironmentError, TryFuture};
use crate::fault::{
    Budget, Capability, Claim, Class, Draft, Fault, FaultContext, FaultEvidence, Load,
};
use crate::random::Random;
use crate::target::Target;
use history::NodeId;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;

/// The largest step: a year.
const MAX_STEP_MS: u64 = 366 * 86_400_000;
/// The smallest allowed `strobe_ms`.
const MIN_STROBE_MS: u64 = 20;
/// How much longer than planned a drift may last on a busy machine without passing a bound.
const LATE_HEAL: Duration = Duration::from_secs(1);

/// The fault class `clock`.
#[derive(Clone, Copy, Debug)]
pub struct Clock;

/// The options of a clock fault, from the `how` of a schedule entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ClockOptions {
    /// How far the wall clock is set forwards, in milliseconds. Negative values set it back.
    #[serde(default, skip_serializing_if = "is_zero")]
    step_ms: i64,
    /// The half-period of a strobe: how often the wall clock switches between the skewed and the correct time. If
    /// unset, the clock stays skewed until the fault is healed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    strobe_ms: Option<u64>,
    /// How much faster all clocks run, in parts per million. Negative values make them slower.
    #[serde(default, skip_serializing_if = "is_zero")]
    rate_ppm: i32,
}

fn is_zero<T: PartialEq + Default>(number: &T) -> bool {
    *number == T::default()
}

impl ClockOptions {
    fn from_entry(entry: &Entry) -> Result<Self, String> {
        entry.options().map_err(|error| format!("the {error}"))
    }

    /// Returns the options of the entry, reduced to the system's bound.
    fn in_effect(context: &FaultContext<'_>) -> Result<Self, EnvironmentError> {
        let how = Self::from_entry(context.entry).map_err(EnvironmentError)?;
        let bound = context.environment.max_clock_skew;
        Ok(bound.map_or(how, |bound| how.within(bound, context.entry.duration)))
    }

    /// Reduces the fault so that the wall clock is never off by more than `bound`. A step and a rate get half each.
    fn within(self, bound: Duration, duration: Duration) -> Self {
        let share = if self.step_ms != 0 && self.rate_ppm != 0 { bound / 2 } else { bound };
        let max_step = i64::try_from(share.as_millis()).unwrap_or(i64::MAX);
        let max_rate = (share.div_duration_f64(duration + LATE_HEAL) * 1e6) as i32;
        let step_ms = self.step_ms.clamp(-max_step, max_step);
        let rate_ppm = self.rate_ppm.clamp(-max_rate, max_rate);
        Self { step_ms, rate_ppm, ..self }
    }

    fn skew(self) -> Skew {
        Skew { step_ms: self.step_ms, rate_ppm: self.rate_ppm }
    }

    /// Draws a random clock fault within the budget.
    fn draw(random: &mut Random, budget: &Budget) -> Self {
        let may_step = u64::from(budget.wall_steps);
        let may_drift = u64::from(budget.drift_ppm > 0);
        // Most steps go back, because that prolongs leases that should have expired. A step forwards only ends leases
        // early.
        let goes_back = random.chance(85);
        let step_ms = draw_step(random);
        let strobe_ms = 50 + random.below(450);
        let is_full_rate = random.chance(50);
        let partial_rate = random.below(u64::from(budget.drift_ppm)) + 1;
        let rate = if is_full_rate {
            budget.drift_ppm
        } else {
            u32::try_from(partial_rate).unwrap_or(u32::MAX)
        };
        let sign = if goes_back { -1 } else { 1 };
        let step = Self { step_ms: sign * step_ms, ..Self::default() };
        let strobe = Self { strobe_ms: Some(strobe_ms), ..step };
        let rate_ppm = i32::try_from(i64::from(rate) * sign).unwrap_or(0);
        let drift = Self { rate_ppm, ..Self::default() };
        // A kind that the budget forbids gets the weight 0.
        let choices = [(60 * may_step, step), (20 * may_step, strobe), (20 * may_drift, drift)];
        random.weighted(&choices).unwrap_or_default()
    }

    fn check(self, budget: &Budget) -> Result<(), String> {
        let most = budget.drift_ppm;
        if self.step_ms == 0 && self.rate_ppm == 0 {
            return Err("a clock needs a `step_ms` or a `rate_ppm` in its `how`".to_owned());
        }
        if self.step_ms != 0 && !budget.wall_steps {
            return Err("the system does not claim to survive a wall clock step".to_owned());
        }
        if self.step_ms.unsigned_abs() > MAX_STEP_MS {
            return Err("a `step_ms` of more than a year".to_owned());
        }
        if self.rate_ppm.unsigned_abs() > most {
            let rate = self.rate_ppm;
            return Err(format!("a `rate_ppm` of {rate}; the system claims to survive {most}"));
        }
        match self.strobe_ms {
            Some(_) if self.step_ms == 0 => Err("a `strobe_ms` without a `step_ms`".to_owned()),
            Some(ms) if ms < MIN_STROBE_MS => {
                Err(format!("a `strobe_ms` of {ms}; at least {MIN_STROBE_MS}"))
            }
            _ => Ok(()),
        }
    }
}

/// Draws the size of a clock step in milliseconds, at most a minute. Some steps are so small that only a comparison of
/// two nodes shows them.
fn draw_step(random: &mut Random) -> i64 {
    let ranges = [(15, (5, 500)), (60, (500, 10_000)), (25, (10_000, 60_000))];
    let (low, high) = random.weighted(&ranges).unwrap_or((5, 500));
    i64::try_from(low + random.below(high - low + 1)).unwrap_or(0)
}

impl Clock {
    /// Returns the nodes with timers that did not follow the drift. Empty for other faults.
    #[must_use]
    pub fn nodes_with_fixed_timers(receipt: &Receipt) -> Vec<NodeId> {
        Vec::deserialize(&receipt.evidence["fixed_timers"]).unwrap_or_default()
    }

    /// Returns the skew that the nodes got, which the system's bound may have made smaller than that of the schedule.
    /// `None` for other faults, and if the receipt does not record it.
    #[must_use]
    pub fn applied_skew(receipt: &Receipt) -> Option<Skew> {
        if receipt.fault != class_name::CLOCK {
            return None;
        }
        ClockOptions::deserialize(&receipt.evidence["applied"]).ok().map(ClockOptions::skew)
    }

    /// Returns whether the wall clock alternates between the wrong and the right time.
    #[must_use]
    pub fn is_strobe(how: &Value) -> bool {
        ClockOptions::deserialize(how).is_ok_and(|how| how.strobe_ms.is_some())
    }
}

const CLASS: Class = Class {
    about: "sets the wall clock of nodes, once or back and forth, or makes their clocks run too fast or too slow within \
         the skew and the drift that the system claims to survive; the steady clocks never jump, and no wait ends \
         early by the node's clocks",
    reproduction_step: "change the clock of NODES for TIME",
    claim: Some(Claim::ClockErrors),
    reaches_stopped: true,
    // Steps and strobes are errors of a clock, so they do not depend on the timers of the nodes.
    scaled_options: Some(&[]),
    ..Class::new(class_name::CLOCK, Capability::Clock)
};

impl Fault for Clock {
    fn class(&self) -> &Class {
        &CLASS
    }

    fn draw(&self, random: &mut Random, nodes: usize, budget: &Budget) -> Draft {
        let several = if nodes > 1 { 15 } else { 0 };
        let choices = [(60, Target::Leader), (25, Target::One), (several, Target::All)];
        let target = random.weighted(&choices).unwrap_or(Target::One);
        let duration = random.between(Duration::from_secs(1), Duration::from_millis(2500));
        let how = json!(ClockOptions::draw(random, budget));
        Draft { target, shape: None, heal: None, duration, load: Load::Nodes(0), how }
    }

    fn load(&self, _entry: &Entry, _nodes: usize, _budget: &Budget) -> Load {
        Load::Nodes(0)
    }

    fn check(&self, entry: &Entry, _nodes: usize, budget: &Budget) -> Result<(), String> {
        ClockOptions::from_entry(entry)?.check(budget)
    }

    fn inject<'a>(&'a self, context: &'a FaultContext<'a>) -> TryFuture<'a, Value> {
        Box::pin(async move {
            context.require_nodes()?;
            let how = ClockOptions::in_effect(context)?;
            let before = readings(context)?;
            set(context, how.skew())?;
            Ok(json!(before))
        })
    }

    fn sustain<'a>(
        &'a self,
        context: &'a FaultContext<'a>,
        _seen: &'a mut Value,
    ) -> TryFuture<'a, ()> {
        Box::pin(async move {
            let how = ClockOptions::in_effect(context)?;
            let Some(strobe) = how.strobe_ms.map(Duration::from_millis) else {
                context.sleep(context.entry.duration).await;
                return Ok(());
            };
            // Setting the clocks takes time, which must not prolong the fault.
            let began = tokio::time::Instant::now();
            let left = || context.entry.duration.saturating_sub(began.elapsed());
            let mut is_stepped = true;
            // `sleep` returns false if the fault must end early.
            while context.sleep(strobe.min(left())).await && !left().is_zero() {
                is_stepped = !is_stepped;
                let without_step = Skew { step_ms: 0, ..how.skew() };
                set(context, if is_stepped { how.skew() } else { without_step })?;
            }
            Ok(())
        })
    }

    fn heal<'a>(
        &'a self,
        context: &'a FaultContext<'a>,
        seen: &'a Value,
    ) -> TryFuture<'a, FaultEvidence> {
        Box::pin(async move {
            // Reset the clocks first, so that a failure to read the counters does not leave them skewed.
            set(context, Skew::default())?;
            let how = ClockOptions::in_effect(context)?;
            let mut found = prove(how, seen, &readings(context)?);
            // The evidence names the nodes with timers that could not be made to follow the drift.
            let mut fixed = Vec::new();
            if how.rate_ppm != 0 {
                for &node in context.nodes {
                    if clocks(context)?.has_fixed_timers(node)? {
                        fixed.push(node);
                    }
                }
            }
            if !fixed.is_empty() {
                found.evidence["fixed_timers"] = json!(fixed);
            }
            Ok(found)
        })
    }
}

fn clocks<'a>(context: &FaultContext<'a>) -> Result<&'a dyn Clocks, EnvironmentError> {
    let missing = || EnvironmentError("the nodes have no clocks of their own".to_owned());
    context.environment.clocks.ok_or_else(missing)
}

/// Sets the clocks of all affected nodes, continuing past errors.
fn set(context: &FaultContext<'_>, skew: Skew) -> Result<(), EnvironmentError> {
    let clocks = clocks(context)?;
    let each = context.nodes.iter().map(|&node| clocks.set(node, skew));
    each.fold(Ok(()), Result::and)
}

/// The clock readings of one node since the start of the run.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct NodeClock {
    node: NodeId,
    reading: ClockReading,
}

fn readings(context: &FaultContext<'_>) -> Result<Vec<NodeClock>, EnvironmentError> {
    let clocks = clocks(context)?;
    let read_clock = |&node: &NodeId| Ok(NodeClock { node, reading: clocks.reading(node)? });
    context.nodes.iter().map(read_clock).collect()
}

/// The clock readings of one node while the fault lasted.
#[derive(Clone, Copy, Debug, Serialize)]
struct Difference {
    node: NodeId,
    wall_answers: u64,
    wall_off: u64,
    steady_answers: u64,
    steady_off: u64,
    steady_gained_us: i64,
}

impl Difference {
    fn between(before: &NodeClock, after: &NodeClock) -> Self {
        let (first, last) = (&before.reading, &after.reading);
        Self {
            node: before.node,
            wall_answers: last.wall_answers.saturating_sub(first.wall_answers),
            wall_off: last.wall_off.saturating_sub(first.wall_off),
            steady_answers: last.steady_answers.saturating_sub(first.steady_answers),
            steady_off: last.steady_off.saturating_sub(first.steady_off),
            steady_gained_us: (last.steady_ahead_ns - first.steady_ahead_ns) / 1000,
        }
    }
}

/// Compares the nodes' clock counters at the injection (`seen`) with those at the heal. A step is
/// effective if a node read a wrong time of day, and a rate if a node read a steady clock that had
/// drifted in the requested direction.
fn prove(how: ClockOptions, seen: &Value, after: &[NodeClock]) -> FaultEvidence {
    let before = Vec::<NodeClock>::deserialize(seen).unwrap_or_default();
    let differences: Vec<Difference> =
        before.iter().zip(after).map(|(first, last)| Difference::between(first, last)).collect();

    let wrong_wall_reads: u64 = differences.iter().map(|difference| difference.wall_off).sum();
    let has_drifted = |difference: &&Difference| {
        let has_read_wrong_time = difference.steady_off > 0;
        let requested_direction = i64::from(how.rate_ppm.signum());
        has_read_wrong_time && difference.steady_gained_us.signum() == requested_direction
    };
    let drifted = differences.iter().filter(has_drifted).count();

    let (effective, reason) = if differences.is_empty() {
        (false, "it never took effect".to_owned())
    } else if how.step_ms != 0 && wrong_wall_reads == 0 {
        (false, "no node read the time of day while its wall clock was off".to_owned())
    } else if how.rate_ppm != 0 && drifted == 0 {
        (false, "no node's clock was seen to drift".to_owned())
    } else if how.rate_ppm != 0 {
        let rate = how.rate_ppm;
        (true, format!("the clocks of {drifted} nodes were seen to drift by {rate} ppm"))
    } else {
        let step = how.step_ms;
        (true, format!("{wrong_wall_reads} reads of the time of day were {step} ms off"))
    };
    FaultEvidence { effective, reason, evidence: json!({ "told": differences, "applied": how }) }
}
