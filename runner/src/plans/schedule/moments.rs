//! Decides whether a run strikes the moments that it learns, and checks the entries that name a moment.

use super::rounds::{STRIKING_TIME, wants_to_explore};
use crate::plans::{Plan, Request};
use faults::{Entry, Fault, Schedule};
use records::values::exit::Failure;
use std::collections::BTreeMap;
use std::time::Duration;

/// The least length of a run that tests the files of the first start.
const FIRST_START_TIME: Duration = Duration::from_secs(120);

impl Plan {
    /// Decides which rounds the run adds to the drawn ones.
    pub(in crate::plans) fn allow_further_rounds(&mut self, request: &Request, is_fast: bool) {
        self.pacing.strikes_moments = self.has_room_for_strikes();
        self.pacing.explores =
            self.pacing.strikes_moments && wants_to_explore(request, &**self.system(), self.seed);
        if self.pacing.explores {
            self.limit_exploration(request);
            // A system with its fastest timing would miss its short timeouts at a higher rate.
            let is_tuned = is_fast && self.system().profile().nodes.fastest_timing.is_some();
            self.pacing.keeps_rate |= is_tuned;
        }
        self.shares = self.usual_shares();
    }

    /// Decides what a run that explores may vary: the rate, the keys, and whether it tests the nodes' first start.
    fn limit_exploration(&mut self, request: &Request) {
        // The time to converge or to drain at the end is fixed, so a backlog could look like a loss.
        let has_backlog = self.workload().is_none_or(|workload| {
            workload.properties().is_eventual || workload.functions().contains(&"drain")
        }) || self.consistency.as_deref() == Some("eventual");
        let has_no_clients = self.has_only_programs();
        self.pacing.keeps_rate = request.rate.is_some() || has_backlog || has_no_clients;
        self.pacing.keeps_keys = request.keys != Request::default().keys || has_no_clients;
        self.pacing.keeps_spelling = request.keeps_spelling();
        // Only every second seed tests the first start. A defect there shows early and every time,
        // so it would hide all others.
        self.pacing.tests_first_start = self.time >= FIRST_START_TIME
            && self.seed.0.is_multiple_of(2)
            && self.system().profile().faults.is_set_up_durable
            && self.system().profile().nodes.containers.is_none();
    }

    fn usual_shares(&self) -> BTreeMap<String, u32> {
        self.playback().shares(self.nodes.into(), &self.schedule_settings())
    }

    /// Checks that an edited plan gives shares only to the sources that its run has.
    pub(in crate::plans) fn check_shares(&self) -> Result<(), Failure> {
        let usual = self.usual_shares();
        let Some(unknown) = self.shares.keys().find(|name| !usual.contains_key(*name)) else {
            return Ok(());
        };
        let known = Vec::from_iter(usual.keys().map(String::as_str));
        Err(Failure::unknown_name("source", unknown, "`shares`", &known))
    }

    /// Returns whether the drawn rounds leave room for strikes. The rounds of shards are long, and have their own aims.
    fn has_room_for_strikes(&self) -> bool {
        let has = |class: &str| self.faults.iter().any(|chosen| chosen == class);
        let strikes_every_step = self.nodes == 1 && has(faults::PowerLoss.name());
        let can_strike = faults::Playback::striking_classes().any(has);
        strikes_every_step || (can_strike && self.time >= STRIKING_TIME && self.shards.is_none())
    }

    /// Returns the name under which runs share their moments. Other settings or workloads reach other moments.
    pub fn catalog_name(&self) -> String {
        let mut words = vec![self.system.clone(), self.workload.clone()];
        words.extend(self.version.clone());
        words.extend(self.bug.clone());
        let arguments = self.without_secrets().arguments;
        words.extend(arguments.into_iter().skip(self.drawn_arguments.len()));
        if let Some(program) = &self.program {
            words.push(program.display().to_string());
        }
        if self.has_disk_faults() {
            words.push("with disks".to_owned());
        }
        words.join(" ")
    }
}

/// Checks the entries that wait for a moment. The *aim* of such an entry names the moment, and limits the wait.
pub(in crate::plans) fn check(schedule: &Schedule) -> Result<(), String> {
    let mut aimed =
        Vec::from_iter(schedule.entries.iter().filter_map(|entry| Some((entry, entry.aim()?))));
    aimed.sort_by_key(|(entry, _)| entry.trigger.earliest());

    let mut previous: Option<&Entry> = None;
    for (entry, aim) in aimed {
        if aim.in_restart && !crashes_one_node(entry) {
            return Err(format!(
                "entry {}: `in_restart` is for a kill or a power-loss of one node",
                entry.id
            ));
        }

        let reuses_target_too_early = |other: &&Entry| {
            other.same_as == Some(entry.id)
                && other.trigger.earliest() <= entry.trigger.latest() + aim.within
        };
        if let Some(other) = schedule.entries.iter().find(reuses_target_too_early) {
            return Err(format!(
                "entry {}: `same_as = {}` may still wait for its moment; begin later, or shorten `within`",
                other.id, entry.id
            ));
        }

        if let Some(other) = previous
            && other.latest_end() > entry.trigger.earliest()
        {
            return Err(format!(
                "entries {} and {} both have a `moment`, so they must not overlap; begin the second later, or shorten `within`",
                other.id, entry.id
            ));
        }
        previous = Some(entry);
    }

    Ok(())
}

/// Returns whether an entry is a kill or a power loss of a single node, however large the cluster is.
fn crashes_one_node(entry: &Entry) -> bool {
    let is_crash = [faults::Kill.name(), faults::PowerLoss.name()].contains(&entry.fault.as_str());
    is_crash && entry.target.size(usize::MAX) == 1
}

#[cfg(test)]
mod tests {
    use super::*;
    use records::values::seed::Seed;

    #[test]
    fn three_of_four_short_runs_explore_if_they_have_a_memory() {
        for (faults, has_memory, expected) in
            [("all", true, 6), ("partition,kill", true, 6), ("all", false, 0)]
        {
            let faults = Some(faults.to_owned());
            let request = Request { faults, has_memory, ..Request::default() };
            let plans = (0..8).map(|seed| Plan::resolve(&request, Seed(seed)).unwrap());
            assert_eq!(plans.filter(|plan| plan.pacing.explores).count(), expected);
        }
    }

    #[test]
    fn the_reference_cluster_does_not_explore_in_a_single_run() {
        for faults in ["all", "swarm", "partition,kill"] {
            let faults = Some(faults.to_owned());
            let request = Request { faults, time: Duration::from_secs(600), ..Request::default() };
            assert!(!Plan::resolve(&request, Seed(1)).unwrap().pacing.explores);
        }
    }
}
