//! Decides whether `--faults all` is played in rounds, and chooses the settings of such a run.
//!
//! The more elections a run has, the more bugs it finds. Nodes therefore get the shortest timeouts that their system
//! offers, and the timing of faults and clients is scaled to match.

use super::Request;
use super::hosts::Machines;
use super::{Plan, choice};
use crate::systems::{System, Timing};
use crate::values::exit::Failure;
use crate::values::seed::Seed;
use faults::{Round, Schedule};
use std::time::Duration;

/// The minimum run length, in election timeouts. It leaves time for one round per class.
const LEAST_ELECTIONS: u32 = 300;
/// The default of `--attempt`.
pub(super) const USUAL_ATTEMPT: Duration = Duration::from_millis(500);
/// The default of `--rate`.
pub(super) const USUAL_RATE: u32 = 500;
/// How many attempts fit into the deadline of an operation.
const ATTEMPTS: u32 = 5;
/// The number of differently seeded variants of a schedule file. After that many rounds, the variants repeat.
const VARIANTS: u64 = 16;

/// Returns the node timing if the run is played in rounds. `given` is the timing from the command line.
pub(super) fn timing(
    request: &Request,
    system: &dyn System,
    nodes: u16,
    machines: &Machines,
    given: Timing,
) -> Option<Timing> {
    let is_typed =
        request.election.is_some() || request.heartbeat.is_some() || request.slow_node.is_some();
    let fastest = system.profile().nodes.fastest_timing.filter(|_| !is_typed);
    let timing = fastest.map_or(given, |fastest| machines.timing(fastest));
    let is_possible = request.faults.as_deref() == Some("all")
        && nodes >= 3
        && system.profile().nodes.takes_settings
        && system.fault_budget(nodes).survives_outage(usize::from(nodes))
        && request.time >= timing.election * LEAST_ELECTIONS;
    is_possible.then_some(timing)
}

impl Plan {
    /// Repeats a schedule from a file in rounds. The seed varies the random choices of each round.
    pub(super) fn repeat_in_rounds(&mut self, schedule: &Schedule) {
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

    /// Returns a copy of this plan with the same schedule file and a different seed.
    pub(crate) fn with_seed(&self, seed: Seed) -> Self {
        let mut plan = Self { seed, ..self.clone() };
        if let Some(round) = self.rounds.first() {
            plan.repeat_in_rounds(&round.schedule);
        }
        plan
    }

    /// Lets each node of a run in rounds draw its own snapshot interval, unless the command line gives one.
    pub(super) fn vary_snapshots(&mut self, request: &Request, system: &dyn System) {
        if self.rounds.is_empty() || request.snapshot_every.is_some() {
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

    /// Draws the rounds, and adapts the settings that the command line does not specify.
    pub(super) fn draw_rounds(
        &mut self,
        request: &Request,
        system: &dyn System,
    ) -> Result<(), Failure> {
        if request.attempt.is_none() {
            // Clients must give up on a deposed leader early enough to write through the new leader.
            self.attempt = (self.tuning().attempt)(self.election).min(self.attempt);
            self.deadline = self.attempt * ATTEMPTS;
        }
        if system.profile().clients.has_leases && choice::has_leases(self.seed) {
            self.lease_drift_ppm.get_or_insert(self.fault_budget.drift_ppm);
        }
        self.rounds = (self.tuning().rounds)(&self.schedule_settings(), self.election)
            .map_err(|error| Failure::usage(error.to_string()))?;
        Ok(())
    }
}
