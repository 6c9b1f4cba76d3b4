//! Turns a request into a plan, in which every default and every random choice is decided.
//!
//! `node_settings` has the decisions about the nodes.

use super::classes::{check_applicable, find_faults, is_drawn};
use super::machines::{DEADLINE_ATTEMPTS, Machines, find_deadline, find_machines};
use super::replay::containers;
use super::request::{USUAL_ATTEMPT, USUAL_RATE};
use super::schedule::entries::{check_entries, find_fault};
use super::schedule::{budget, kinds, pacing, rounds, upgrade};
use super::schedule_file::{self, WrittenSchedule};
use super::workload::{find_operations, find_promise, requested_workload};
use super::{ClientCounts, Plan, PlanRecord, Request, TestSubject, programs, ranges};
use crate::shards_and_relays;
use faults::{NodeKind, Schedule};
use node_settings::{
    find_bug, find_lease_drift, find_nodes, find_pre_vote, find_retirement, find_snapshot_every,
    find_timing, within_leases,
};
use records::values::exit::Failure;
use records::values::seed::Seed;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;
use systems::{Installation, KindProfile, Setting, System, Timing};
use workloads::{Workload, under_model};

/// The number of nodes, unless the seed chooses it.
pub(super) const USUAL_NODES: u16 = 5;
pub(super) const SEGMENT_BYTES: u64 = 4 << 20;
/// The size of a log segment in plans with disk faults. At the default rate, clients write about a hundred entries of
/// seventy bytes a second. A node therefore rolls over to a new segment about every second. Some disk faults only have
/// an effect if nodes create new files so often.
const SMALL_SEGMENT_BYTES: u64 = 8 << 10;

impl Plan {
    /// Resolves a request. All random choices come from `seed`.
    ///
    /// # Errors
    /// When a name is unknown, a number is out of range, or a fault could have no effect.
    pub fn resolve(request: &Request, seed: Seed) -> Result<Self, Failure> {
        Self::resolve_for(request, seed, TestSubject::default())
    }

    /// Like [`Self::resolve`], with what a test brings along, or with the loaded system of an earlier plan.
    pub fn resolve_for(
        request: &Request,
        seed: Seed,
        mut subject: TestSubject,
    ) -> Result<Self, Failure> {
        let draws_thresholds = is_drawn(request);
        let (ref request, drawn_arguments) =
            subject.draw_settings(request, seed, draws_thresholds)?;
        let system = subject.load(request.selection(), programs::workload_name(request))?;
        let time = request.least_time();
        let min_time = request.min_time();
        let request =
            &Request { time, min_time, ..shards_and_relays::complete(request, &*system)? };
        let system = shards_and_relays::with_layers(system, request.layers())?;
        subject.under_test = Some(system.clone());
        subject.start_model(request.model.as_deref(), &*system)?;
        let resolve = || Self::resolve_on(&*system, request, seed, subject);
        // While `resolve` runs, the registry of faults also knows the system's own classes.
        let mut plan = system.own_classes().sync_scope(resolve)?;
        plan.drawn_arguments = drawn_arguments;
        Ok(plan)
    }

    /// Checks the request against a loaded system, decides every setting, and then adds the faults.
    #[expect(clippy::too_many_lines, reason = "it has one line for each field of a plan")]
    fn resolve_on(
        system: &dyn System,
        request: &Request,
        seed: Seed,
        subject: TestSubject,
    ) -> Result<Self, Failure> {
        let selection = request.selection();
        let workload = requested_workload(request, system, &subject)?;
        let nodes = find_nodes(request, system, seed);
        check_sizes(request, system, nodes)?;
        let machines = find_machines(request, system, nodes, &subject)?;
        let (Installation { version, warning, .. }, shared_network) = machines.check(system)?;

        let timing = find_timing(request, system, &machines)?;
        let (workload, consistency) = find_promise(request, system, workload, nodes)?;
        let bug = request.bug.as_ref().map(|name| find_bug(name, system, workload)).transpose()?;
        let fast_timing = rounds::timing(request, system, nodes, &machines, timing);
        let timing = fast_timing.unwrap_or(timing);
        let has_fast_rounds = fast_timing.is_some();

        let drift = find_lease_drift(request, system)?.or_else(|| bug.as_ref()?.lease_drift_ppm);
        let selected =
            find_faults(request, system, workload, &machines, nodes, seed, has_fast_rounds)?;
        let (retire_operations, retire_unknown) = find_retirement(request, workload);

        let record = PlanRecord {
            plan: PlanRecord::FORMAT,
            system: selection.name,
            version,
            warning,
            program: selection.program,
            arguments: selection.arguments,
            drawn_arguments: Vec::new(),
            containers: containers::record(system),
            upgrade: upgrade::requested(request)?,
            shared_network,
            workload: workload.name().to_owned(),
            programs: programs::of(request),
            scripts: Vec::new(),
            operations: find_operations(workload, system, consistency.as_deref()),
            isolation: system.profile().clients.isolation,
            consistency,
            seed,
            nodes,
            kinds: system.profile().nodes.kinds.clone(),
            hosts: machines.names(),
            shards: request.shards,
            relays: request.relays,
            clients: ClientCounts::divide(request.clients, serving_nodes(system, nodes)),
            rate_per_second: request.rate.unwrap_or(USUAL_RATE),
            time: request.time,
            keys: request.keys,
            retire_operations,
            retire_unknown,
            deadline: find_deadline(request, &machines),
            attempt: request.attempt.unwrap_or(machines.attempt()),
            heartbeat: timing.heartbeat,
            election: timing.election,
            segment_bytes: SEGMENT_BYTES,
            snapshot_every: find_snapshot_every(request, system, seed),
            varies_snapshots: false,
            lease_drift_ppm: drift,
            pre_vote: find_pre_vote(request, system)?,
            slow_node: request.slow_node,
            bug: bug.map(|bug| bug.name.to_owned()),
            recovery_limit: find_recovery_limit(system, timing, &machines),
            recovery_unclaimed: !system.profile().faults.recovery.is_claimed,
            fault_budget: within_leases(system.fault_budget(nodes), drift),
            faults: selected.classes,
            intensities: selected.intensities,
            swarm: selected.swarm,
            omitted: selected.omitted,
            claims: selected.claims,
            schedule: Schedule::default(),
            rounds: Vec::new(),
            replayed: Vec::new(),
            hit_kinds: Vec::new(),
            spares_kinds: false,
            load: Default::default(),
            tests_first_start: false,
            has_slower_timers: false,
            pacing: pacing::of(system, request),
            base_directory: None,
            own_workload: subject.own,
        };

        let mut plan = Self { record, subject };
        plan.add_faults(request, system, has_fast_rounds)?;
        plan.settle_keys(request, workload);
        plan.admit_programs()?;
        machines.admit_timeouts(&plan, system)?;
        Ok(plan)
    }

    /// Keeps the rounds from adding keys beyond a bound, or warns that the workload cannot keep it.
    fn settle_keys(&mut self, request: &Request, workload: &dyn Workload) {
        self.load.keeps_keys |= self.has_bounded_keys();
        let of_keys = request.key_bound.warning(workload, self.keys);
        let warnings = self.warning.take().into_iter().chain(of_keys);
        self.warning = warnings.reduce(|first, second| format!("{first}; {second}"));
    }

    /// Loads the schedule or prepares the rounds, and adapts the settings of the nodes to it.
    fn add_faults(
        &mut self,
        request: &Request,
        system: &dyn System,
        has_fast_rounds: bool,
    ) -> Result<(), Failure> {
        if self.record.upgrade.is_some() {
            if self.workload == workloads::api::NAME {
                let why = "`--workload api` cannot judge an upgrade, because two versions may show one state differently";
                return Err(Failure::usage(why)
                    .hint("leave out `--upgrade-to`, or choose another workload"));
            }
            // `draw_upgrade` plans these steps, so the class gets no rounds.
            self.record.faults.retain(|class| class != faults::class_name::UPGRADE);
        }

        match &request.schedule {
            Some(path) => self.load_schedule(path)?,
            None => self.prepare_rounds(request, system)?,
        }

        if has_fast_rounds {
            self.speed_up(request, system);
        }
        self.draw_upgrade(request, system)?;
        self.check_upgrade(system)?;
        self.lose_held_messages(system);

        if has_fast_rounds || request.schedule.is_some() {
            self.vary_snapshots(request, system);
        }
        self.size_segments();

        self.check_targets()?;
        self.check_layers()
    }

    /// Sets the segment size. Some classes of faults need small segments.
    fn size_segments(&mut self) {
        let mut classes = self.faults.iter().filter_map(|class| faults::registry::by_name(class));
        let small = classes.any(|fault| fault.class().wants_new_files);
        self.segment_bytes = match (small, self.varies_snapshots) {
            (false, _) => SEGMENT_BYTES,
            (true, false) => SMALL_SEGMENT_BYTES,
            // Only rounds vary the snapshots, and their faults are shorter.
            (true, true) => SMALL_SEGMENT_BYTES / 2,
        };
    }

    /// Uses the schedule in the file at `path`. Its classes replace those of `--faults`. A schedule that repeats
    /// becomes the rounds of the run. The run is lengthened to fit the schedule, unless the user has given its exact
    /// time.
    fn load_schedule(&mut self, path: &Path) -> Result<(), Failure> {
        let refuse = |why: String| {
            Failure::usage(format!("cannot use the schedule {}: {why}", path.display()))
                .hint("`harness help schedules` shows how one is written; a run's plan holds one under `schedule`")
        };

        let WrittenSchedule { schedule, repeats, scripts, .. } =
            schedule_file::read(path).map_err(refuse)?;
        if !scripts.is_empty() && self.workload != workloads::api::NAME {
            return Err(refuse("its `scripts` need `--workload api`".to_owned()));
        }

        self.scripts = scripts;
        self.faults = schedule.classes().into_iter().map(str::to_owned).collect();
        self.faults.sort_unstable();
        self.omitted.clear();
        self.claims.clear();
        self.swarm.clear();
        self.intensities.clear();

        if repeats {
            let check_budget = |part: &Schedule, kind: &NodeKind| {
                budget::check_round(part, kind.nodes.len(), &kind.budget)
            };
            kinds::check_each(&schedule, &self.system().kinds(self.nodes), check_budget)
                .map_err(refuse)?;
            self.repeat_in_rounds(&schedule);
            let shortest_run = self.rounds[0].length() + Duration::from_secs(1);
            self.make_room(shortest_run);
            if shortest_run > self.time {
                return Err(refuse(
                    "`--time` must be at least 1s longer than one round".to_owned(),
                ));
            }
        } else {
            schedule.entries.iter().for_each(|entry| self.make_room(entry.latest_end()));
            self.schedule = schedule;
        }

        self.check_schedule()
            .map_err(|failure| Failure { hints: failure.hints, ..refuse(failure.message) })
    }

    /// Checks that a plan from a file can be run: its names are known, and its schedule, which may be edited by hand,
    /// stays within the fault budget. This also renews what depends on the machines: the version of the system, and
    /// whether nodes share a network.
    ///
    /// # Errors
    /// When the plan cannot be run.
    pub fn check(&mut self) -> Result<(), Failure> {
        self.restore_secrets()?;
        let system = &*self.load_system()?;
        system.check(Setting::Nodes(self.nodes))?;

        let machines = self.machines()?;
        let (installation, shared_network) = machines.check(system)?;
        machines.admit_timeouts(self, system)?;
        Installation { version: self.version, warning: self.warning, .. } = installation;
        self.renew_containers(system);
        self.kinds.clone_from(&system.profile().nodes.kinds);
        self.check_upgrade(system)?;
        self.shared_network = shared_network;

        let workload = under_model(self.load_workload(system)?, self.consistency.as_deref());
        // The file that describes the system may have changed since the plan was written.
        let asked = self.functions(workload);
        let supported = find_operations(workload, system, None);
        // An empty list means that the system supports every operation.
        if !supported.is_empty() {
            self.operations =
                supported.into_iter().filter(|f| asked.contains(&f.as_str())).collect();
        }

        self.admit_programs()?;
        self.check_layers()?;
        system.own_classes().sync_scope(|| self.check_schedule())
    }

    /// Checks that every fault of the schedule and the rounds is well formed, can take effect, and fits the budget.
    pub(super) fn check_schedule(&self) -> Result<(), Failure> {
        let system = &**self.system();
        let machines = self.machines()?;
        // A drawn round may have come after the planned time.
        let extension = if self.draws_rounds() { Self::LONGEST_EXTENSION } else { Duration::ZERO };
        self.schedules().try_for_each(|schedule| check_entries(schedule, self.time + extension))?;

        let mut kinds = system.kinds(self.nodes);
        for class in self.classes().collect::<BTreeSet<_>>() {
            check_applicable(find_fault(class, "--schedule")?, system, &machines, &kinds)
                .map_err(|why| Failure::usage(format!("`{class}` would have no effect: {why}")))?;
        }
        if self.has_written_disk_moment() {
            check_applicable(&faults::DiskSlow, system, &machines, &kinds).map_err(|why| {
                Failure::usage(format!("a `moment` on a disk cannot be seen: {why}"))
            })?;
        }

        for kind in &mut kinds {
            kind.budget = within_leases(kind.budget, self.lease_drift_ppm);
        }
        self.check_named_nodes_exist()?;

        // The plan's own schedule comes first, and the rounds follow.
        for (place, schedule) in self.schedules().enumerate() {
            let is_round = place > 0;
            let check =
                |part: &Schedule, kind: &NodeKind| budget::check_claim(part, kind, is_round);
            kinds::check_each(schedule, &kinds, check).map_err(Failure::usage)?;
        }

        Ok(())
    }

    /// Checks that no entry is aimed at a node beyond the cluster.
    fn check_named_nodes_exist(&self) -> Result<(), Failure> {
        let nodes = self.nodes;
        for entry in self.schedules().flat_map(|schedule| &schedule.entries) {
            if matches!(entry.target, faults::Target::Node(node) if !(1..=self.nodes).contains(&node.0))
            {
                let id = entry.id;
                let node = entry.target;
                return Err(Failure::usage(format!(
                    "entry {id}: there is no {node}; the nodes are n1 to n{nodes}"
                )));
            }
        }
        Ok(())
    }
}

fn serving_nodes(system: &dyn System, nodes: u16) -> u16 {
    nodes - KindProfile::without_clients(&system.profile().nodes.kinds).len() as u16
}

fn check_sizes(request: &Request, system: &dyn System, nodes: u16) -> Result<(), Failure> {
    ranges::check_ranges(request, system, nodes)?;
    system.check(Setting::Nodes(nodes))?;
    system.check(Setting::Clients { clients: request.clients, nodes })
}

/// An operation that hangs after the last heal may take its whole deadline, so the limit grows as the deadline does.
fn find_recovery_limit(system: &dyn System, timing: Timing, machines: &Machines) -> Duration {
    let growth = (machines.attempt() - USUAL_ATTEMPT) * DEADLINE_ATTEMPTS;
    system.profile().faults.recovery.limit(timing.election) + growth
}

mod node_settings;
#[cfg(test)]
mod tests;
