//! Prepares the rounds of a run, and decides whether they are fast.
//!
//! The more elections a run has, the more bugs it finds. In fast rounds, nodes therefore get the shortest timeouts that
//! their system offers, and the timing of faults and clients is scaled to match.

use crate::classes::is_drawn;
use crate::machines::Machines;
use crate::{Plan, Request, choice};
use faults::{Round, Schedule, ScheduleError};
use records::values::exit::Failure;
use std::time::Duration;
use systems::{System, Timing};

/// The least time for each class that the user names.
const LEAST_CLASS_TIME: Duration = Duration::from_millis(400);
/// The minimum length of a run in fast rounds, in election timeouts. It leaves time for one round per class.
const LEAST_ELECTIONS: u32 = 300;
/// A run of this length has time for rare states, which take many writes.
const LONG_RUN: Duration = Duration::from_secs(60);
/// How many attempts fit into the deadline of an operation.
const ATTEMPTS: u32 = 5;
/// The number of differently seeded variants of a schedule file. After that many rounds, the variants repeat.
const VARIANTS: u64 = 16;

/// Returns the node timing if the run is played in fast rounds. `given` is the timing from the command line.
pub(crate) fn timing(
    request: &Request,
    system: &dyn System,
    nodes: u16,
    machines: &Machines,
    given: Timing,
) -> Option<Timing> {
    let has_user_timing =
        request.election.is_some() || request.heartbeat.is_some() || request.slow_node.is_some();
    let timing = match system.profile().nodes.fastest_timing {
        Some(fastest) if !has_user_timing => machines.timing(fastest),
        _ => given,
    };
    let allows_fast_rounds = request.drawn_faults() == Some("all")
        && nodes >= 3
        && system.profile().nodes.takes_settings
        && system.fault_budget(nodes).survives_outage(usize::from(nodes))
        && request.time >= timing.election * LEAST_ELECTIONS;
    allows_fast_rounds.then_some(timing)
}

/// Returns whether a run should make many writes: it is long, or one of a series.
///
/// The reference cluster, which alone has a `fastest_timing`, would miss its short timeouts at a higher rate.
pub(super) fn seeks_rare_states(request: &Request, system: &dyn System) -> bool {
    (request.time >= LONG_RUN || request.has_memory)
        && system.profile().nodes.fastest_timing.is_none()
}

/// Returns the cluster sizes from which the seed chooses.
pub(crate) fn sizes(request: &Request, system: &dyn System) -> [u16; 6] {
    if seeks_rare_states(request, system) { choice::SMALL_SIZES } else { choice::SIZES }
}

impl Plan {
    /// Repeats a schedule from a file in rounds. The seed varies the random choices of each round.
    pub(crate) fn repeat_in_rounds(&mut self, schedule: &Schedule) {
        let round = |number| {
            let mut schedule = schedule.clone();
            for entry in &mut schedule.entries {
                // JSON readers that use doubles keep only 53 bits of an integer.
                entry.seed = self.seed.derive(&format!("round {number} entry {}", entry.id)) >> 11;
            }
            Round { name: Round::WRITTEN.to_owned(), schedule }
        };
        self.rounds = (0..VARIANTS).map(round).collect();
        self.deadline = self.deadline.min(self.attempt * ATTEMPTS);
    }

    /// Lets each node draw its own snapshot interval, unless the command line gives one.
    pub(crate) fn vary_snapshots(&mut self, request: &Request, system: &dyn System) {
        if !self.has_rounds() || request.snapshot_every.is_some() {
            return;
        }
        // Snapshots grow during a run, so a long run takes them less often. A schedule file keeps the interval of a
        // short run, because `shrink` plays the same file for different times.
        let most_minutes = if request.schedule.is_some() { 1 } else { 30 };
        let minutes = (self.time.as_secs() / 60).clamp(1, most_minutes);
        let usual = (system.profile().nodes.snapshot_every)(self.rate_per_second);
        self.snapshot_every = usual.map(|entries| entries * minutes);
        self.varies_snapshots = usual.is_some();
    }

    /// Checks that rounds can be drawn, and decides how they are paced. With `all` or `swarm`, a short time is no
    /// mistake of the user's.
    pub(crate) fn prepare_rounds(
        &mut self,
        request: &Request,
        system: &dyn System,
    ) -> Result<(), Failure> {
        let classes = self.faults.len();
        if classes == 0 {
            return Ok(());
        }

        let may_omit = is_drawn(request);
        let least = LEAST_CLASS_TIME * if may_omit { 1 } else { classes as u32 };
        self.make_room(least.max(Duration::from_secs(1)));
        if self.time < least {
            let error = ScheduleError::TooShort { work: self.time, classes };
            return Err(Failure::usage(error.to_string()).hint("try a longer `--time`"));
        }

        self.choose_kinds(request, system)?;
        self.schedule_settings().check().map_err(|error| Failure::usage(error.to_string()))?;
        self.pacing.may_omit = may_omit;
        self.pacing.scales_rounds = !system.profile().nodes.takes_settings && self.nodes > 1;
        self.limit_variation(request, system);
        Ok(())
    }

    /// Adapts the settings that the command line does not specify to fast rounds.
    pub(crate) fn speed_up(&mut self, request: &Request, system: &dyn System) {
        if request.attempt.is_none() {
            // Clients must give up on a deposed leader early enough to write through the new leader.
            self.attempt = (self.tuning().attempt)(self.election).min(self.attempt);
            self.deadline = self.attempt * ATTEMPTS;
        }
        if system.profile().clients.has_leases && choice::has_leases(self.seed) {
            self.record.lease_drift_ppm.get_or_insert(self.record.fault_budget.drift_ppm);
        }
    }

    /// Returns whether the harness has shortened the timers of the nodes, so that it may also take that back.
    pub fn has_shortened_timers(&self, request: &Request) -> bool {
        let usual = self.system().profile().nodes.timing;
        request.election.is_none() && self.election < usual.election
    }

    /// Resolves `request` again, as if it named the system's default timers. The new plan must test the same classes.
    /// Its rounds are slower, so it goes on until it has, even if the request fixes the time.
    ///
    /// # Errors
    /// When the machines no longer allow the run.
    pub fn with_slower_timers(&self, request: &Request) -> Result<Self, Failure> {
        let election = Some(self.system().profile().nodes.timing.election);
        let min_time = Some(request.least_time());
        let request =
            Request { election, min_time, time: Request::default().time, ..request.clone() };

        let mut plan = Self::resolve_for(&request, self.seed, self.subject.clone())?;
        plan.faults.clone_from(&self.faults);
        plan.omitted.clone_from(&self.omitted);
        plan.has_slower_timers = true;
        Ok(plan)
    }

    /// Returns whether the clients must keep up with rounds that last only a few election timeouts.
    pub fn has_brief_rounds(&self) -> bool {
        self.has_rounds()
            && self.known_profile().is_some_and(|profile| profile.nodes.takes_settings)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use records::values::seed::Seed;

    fn all() -> Request {
        Request { faults: Some("all".to_owned()), ..Request::default() }
    }

    #[test]
    fn only_timers_that_the_harness_has_shortened_may_change() {
        let short = Some(Duration::from_millis(45));
        for (request, expected, why) in [
            (all(), true, "fast rounds have 45 ms"),
            (Request::default(), false, "it has the default timers"),
            (Request { heartbeat: short, ..all() }, false, "a given heartbeat keeps the default"),
            (
                Request { election: short, heartbeat: Some(Duration::from_millis(15)), ..all() },
                false,
                "the user has asked for 45 ms",
            ),
        ] {
            let plan = Plan::resolve(&request, Seed(3)).unwrap();
            assert_eq!(plan.has_shortened_timers(&request), expected, "{why}");
        }
    }

    #[test]
    fn slower_timers_are_the_defaults_and_a_replay_keeps_them() {
        let request = Request { attempt: Some(Duration::from_millis(80)), ..all() };
        let fast = Plan::resolve(&request, Seed(3)).unwrap();
        let slower = fast.with_slower_timers(&request).unwrap();
        let replay: Plan = serde_json::from_str(&serde_json::to_string(&slower).unwrap()).unwrap();

        let usual = Plan::resolve(&Request::default(), Seed(3)).unwrap();
        assert_eq!((replay.heartbeat, replay.election), (usual.heartbeat, usual.election));
        assert_eq!(Some(replay.attempt), request.attempt, "the user has given it");
        assert_eq!((replay.seed, replay.nodes), (fast.seed, fast.nodes));
        assert!(replay.has_slower_timers);
        assert_eq!(replay.faults, fast.faults, "a busy machine must not make a pass easier");
        assert_eq!((replay.time, replay.pacing.min_time), (fast.time, Some(fast.time)));
        assert!(!slower.has_shortened_timers(&request), "a run starts again only once");
    }
}
