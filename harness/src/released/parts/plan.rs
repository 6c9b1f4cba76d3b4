//! The two released types of a plan. Each has the public fields of [`PlanRecord`] and the methods that need a system.

use records::plan::{Omission, PlanRecord};
use records::released::Omitted;
use records::values::exit::Failure;
use records::values::seed::Seed;
use runner::plans::{self, Request};

/// Converts a field between a released plan and the record. Only the omitted classes have different types.
pub(in crate::released) trait Field<T> {
    fn converted(self) -> T;
}

impl<T> Field<T> for T {
    fn converted(self) -> T {
        self
    }
}

impl Field<Vec<Omitted>> for Vec<Omission> {
    fn converted(self) -> Vec<Omitted> {
        self.into_iter().map(Omitted::from).collect()
    }
}

impl Field<Vec<Omission>> for Vec<Omitted> {
    fn converted(self) -> Vec<Omission> {
        self.into_iter().map(Omission::from).collect()
    }
}

/// Calls `$declare!` with the fields that both types have, and gives the `Plan` that it declares their methods.
macro_rules! released_plan {
    ($declare:ident) => {
        $declare! {
            plan: u32,
            system: String,
            version: Option<String>,
            warning: Option<String>,
            program: Option<std::path::PathBuf>,
            arguments: Vec<String>,
            shared_network: Option<String>,
            workload: String,
            operations: Vec<String>,
            isolation: Option<records::plan::Isolation>,
            consistency: Option<String>,
            seed: Seed,
            nodes: u16,
            clients: records::plan::ClientCounts,
            rate_per_second: u32,
            time: std::time::Duration,
            keys: usize,
            retire_operations: u64,
            retire_unknown: u64,
            deadline: std::time::Duration,
            attempt: std::time::Duration,
            heartbeat: std::time::Duration,
            election: std::time::Duration,
            segment_bytes: u64,
            snapshot_every: Option<u64>,
            varies_snapshots: bool,
            lease_drift_ppm: Option<u32>,
            pre_vote: Option<bool>,
            slow_node: Option<history::NodeId>,
            bug: Option<String>,
            recovery_limit: std::time::Duration,
            recovery_unclaimed: bool,
            fault_budget: faults::Budget,
            faults: Vec<String>,
            intensities: std::collections::BTreeMap<String, faults::Intensity>,
            swarm: Vec<String>,
            omitted: Vec<records::released::Omitted>,
            repeat_ineffective: bool,
            schedule: faults::Schedule,
            rounds: Vec<faults::Round>,
            base_directory: Option<std::path::PathBuf>,
        }

        impl From<PlanRecord> for Plan {
            fn from(record: PlanRecord) -> Self {
                runner::plans::Plan::from(record).into()
            }
        }

        impl From<Plan> for PlanRecord {
            fn from(plan: Plan) -> Self {
                plan.successor().record
            }
        }

        impl Plan {
            pub const FORMAT: u32 = PlanRecord::FORMAT;
            pub const OLDEST_REPLAYABLE_VERSION: u32 = PlanRecord::OLDEST_REPLAYABLE_VERSION;

            pub fn check(&mut self) -> Result<(), Failure> {
                let mut plan = self.successor();
                let checked = plan.check();
                *self = plan.into();
                checked
            }

            #[must_use]
            pub fn selection(&self) -> runner::systems::Selection {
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
            pub fn directory(&self) -> Option<std::path::PathBuf> {
                self.successor().directory()
            }

            #[must_use]
            pub fn functions(&self, workload: &dyn workloads::Workload) -> Vec<&'static str> {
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
    };
}
pub(in crate::released) use released_plan;

macro_rules! declare {
    ($($field:ident: $type:ty,)*) => {
        /// The plan of one run; `plan.json`. [`PlanRecord`] explains the fields.
        #[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
        #[serde(from = "PlanRecord", into = "PlanRecord")]
        #[non_exhaustive]
        pub struct Plan {
            $(pub $field: $type,)*
            pub shards: Option<u32>,
            pub relays: Option<u32>,
            /// Holds what has no public field.
            whole: Box<plans::Plan>,
        }

        impl From<plans::Plan> for Plan {
            fn from(whole: plans::Plan) -> Self {
                let PlanRecord { $($field,)* shards, relays, .. } = whole.record.clone();
                Self { $($field: $field.converted(),)* shards, relays, whole: Box::new(whole) }
            }
        }

        impl Plan {
            pub(in crate::released) fn successor(&self) -> plans::Plan {
                let Self { $($field,)* shards, relays, whole } = self.clone();
                let record = PlanRecord { $($field: $field.converted(),)* shards, relays, ..whole.record };
                plans::Plan { record, subject: whole.subject }
            }
        }
    };
}
released_plan!(declare);

impl Plan {
    /// Resolves a request. All random choices come from `seed`.
    ///
    /// # Errors
    /// When a name is unknown, a number is out of range, or a fault could have no effect.
    pub fn resolve(request: &Request, seed: Seed) -> Result<Self, Failure> {
        plans::Plan::resolve(request, seed).map(Self::from)
    }
}

impl PartialEq for Plan {
    fn eq(&self, other: &Self) -> bool {
        self.successor() == other.successor()
    }
}
