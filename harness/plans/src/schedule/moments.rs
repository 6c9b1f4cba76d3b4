//! Decides what the rounds of a run may vary, and checks the entries that name a moment.

use super::rounds::seeks_rare_states;
use crate::{Plan, Request};
use faults::{Entry, Schedule};
use std::time::Duration;
use systems::System;

/// The least length of a run that tests the files of the first start.
const FIRST_START_TIME: Duration = Duration::from_secs(120);

impl Plan {
    /// Decides whether rounds may change the rate and the keys, and whether the run tests the nodes' first start.
    pub(super) fn limit_variation(&mut self, request: &Request, system: &dyn System) {
        // The time to converge or to drain at the end is fixed, so a backlog could look like a loss.
        let has_backlog = self.workload().is_none_or(|workload| {
            workload.properties().is_eventual || workload.functions().contains(&"drain")
        }) || self.consistency.as_deref() == Some("eventual");
        let has_no_clients = self.has_only_programs();
        self.load.keeps_rate = request.rate.is_some()
            || has_backlog
            || has_no_clients
            || !seeks_rare_states(request, system);
        self.load.keeps_keys = request.keys != Request::default().keys
            || has_no_clients
            || !seeks_rare_states(request, system);

        // Only every second seed tests the first start. A defect there shows early and every time,
        // so it would hide all others.
        self.tests_first_start = self.time >= FIRST_START_TIME
            && self.seed.0.is_multiple_of(2)
            && system.profile().faults.is_set_up_durable
            && system.profile().nodes.containers.is_none();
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
pub(crate) fn check(schedule: &Schedule) -> Result<(), String> {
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
    let is_crash =
        [faults::class_name::KILL, faults::class_name::POWER_LOSS].contains(&entry.fault.as_str());
    is_crash && entry.target.size(usize::MAX) == 1
}
