//! The released `Plan`.

use super::cli::RunArgs;
use crate::engine::worker::ClientRole;
use crate::plans;
pub use crate::plans::{ClientCounts, Omitted};
use crate::systems::{Isolation, Selection};
use crate::values::duration;
use crate::values::exit::Failure;
use crate::values::seed::Seed;
use history::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use workloads::Workload;

predecessor! {
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    #[serde(from = "plans::Plan", into = "plans::Plan")]
    Plan of plans::Plan {
        plan: u32,
        system: String,
        version: Option<String>,
        warning: Option<String>,
        program: Option<PathBuf>,
        arguments: Vec<String>,
        shared_network: Option<String>,
        workload: String,
        operations: Vec<String>,
        isolation: Option<Isolation>,
        consistency: Option<String>,
        seed: Seed,
        nodes: u16,
        clients: ClientCounts,
        rate_per_second: u32,
        time: Duration,
        keys: usize,
        retire_operations: u64,
        retire_unknown: u64,
        deadline: Duration,
        attempt: Duration,
        heartbeat: Duration,
        election: Duration,
        segment_bytes: u64,
        snapshot_every: Option<u64>,
        varies_snapshots: bool,
        lease_drift_ppm: Option<u32>,
        pre_vote: Option<bool>,
        slow_node: Option<NodeId>,
        bug: Option<String>,
        recovery_limit: Duration,
        recovery_unclaimed: bool,
        fault_budget: faults::Budget,
        faults: Vec<String>,
        intensities: BTreeMap<String, faults::Intensity>,
        swarm: Vec<String>,
        omitted: Vec<Omitted>,
        repeat_ineffective: bool,
        schedule: faults::Schedule,
        rounds: Vec<faults::Round>,
        base_directory: Option<PathBuf>,
    } new {
        containers: None,
        drawn_arguments: Vec::new(),
        upgrade: None,
        hosts: Vec::new(),
        kinds: Vec::new(),
        shards: None,
        relays: None,
        programs: plans::Programs::default(),
        pacing: plans::Pacing::default(),
        strikes: Vec::new(),
        subject: plans::Subject::default(),
    }
}

impl Plan {
    pub const FORMAT: u32 = plans::Plan::FORMAT;
    pub const OLDEST_REPLAYABLE_VERSION: u32 = plans::Plan::OLDEST_REPLAYABLE_VERSION;

    pub(super) fn successor(&self) -> plans::Plan {
        self.clone().into()
    }

    pub fn resolve(args: &RunArgs, seed: Seed) -> Result<Self, Failure> {
        let args = crate::commands::cli::RunArgs::from(args.clone());
        args.check_count()?;
        let mut plan = plans::Plan::resolve(&args.request, seed)?;
        // This type cannot say how rounds are fitted to the run, so such rounds get fixed times.
        if plan.pacing.scales_rounds || plan.pacing.fits_classes {
            let rounds = std::mem::take(&mut plan.rounds);
            plan.schedule = faults::Schedule::of_rounds(&rounds, &plan.schedule_settings());
            plan.repeat_ineffective = true;
            let classes = plan.schedule.classes();
            let reason = format!("{} is too short for more classes", duration::text(plan.time));
            for fault in plan.faults.extract_if(.., |class| !classes.contains(&class.as_str())) {
                if !plan.pacing.may_omit || classes.is_empty() {
                    return Err(Failure::usage(reason).hint("try a longer `--time`"));
                }
                plan.intensities.remove(&fault);
                plan.omitted.push(Omitted { fault, reason: reason.clone() });
            }
        }
        Ok(plan.into())
    }

    pub fn check(&mut self) -> Result<(), Failure> {
        let mut plan = self.successor();
        let checked = plan.check();
        *self = plan.into();
        checked
    }

    #[must_use]
    pub fn selection(&self) -> Selection {
        self.successor().selection()
    }

    #[must_use]
    pub fn system_name(&self) -> String {
        self.successor().system_name()
    }

    #[must_use]
    pub fn node_names(&self) -> Option<&'static str> {
        self.successor().node_names()
    }

    #[must_use]
    pub fn directory(&self) -> Option<PathBuf> {
        self.successor().directory()
    }

    #[must_use]
    pub fn functions(&self, workload: &dyn Workload) -> Vec<&'static str> {
        self.successor().functions(workload)
    }

    #[must_use]
    pub fn has_disk_faults(&self) -> bool {
        self.successor().has_disk_faults()
    }

    #[must_use]
    pub fn has_clock_faults(&self) -> bool {
        self.successor().has_clock_faults()
    }
}

impl ClientRole {
    #[must_use]
    pub fn deadline(self, plan: &Plan) -> Duration {
        self.deadline_in(&plan.successor())
    }
}
