//! The first released `Plan`, which has only the fields of its time.

use super::cli::RunArgs;
use super::parts::plan::{Field, released_plan};
use crate::engine::worker::ClientRole;
pub use records::plan::ClientCounts;
use records::plan::{OwnWorkload, Pacing, PlanRecord, Programs};
pub use records::released::Omitted;
use records::values::duration;
use records::values::exit::Failure;
use records::values::seed::Seed;
use runner::plans;
use std::time::Duration;

macro_rules! declare {
    ($($field:ident: $type:ty,)*) => {
        #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
        #[serde(from = "PlanRecord", into = "PlanRecord")]
        pub struct Plan {
            $(pub $field: $type,)*
        }

        impl From<plans::Plan> for Plan {
            fn from(plan: plans::Plan) -> Self {
                Self { $($field: plan.record.$field.converted(),)* }
            }
        }

        impl Plan {
            pub(super) fn successor(&self) -> plans::Plan {
                plans::Plan::from(PlanRecord {
                    $($field: Clone::clone(&self.$field).converted(),)*
                    containers: None,
                    drawn_arguments: Vec::new(),
                    upgrade: None,
                    hosts: Vec::new(),
                    kinds: Vec::new(),
                    shards: None,
                    relays: None,
                    programs: Programs::default(),
                    pacing: Pacing::default(),
                    scripts: Vec::new(),
                    strikes: Vec::new(),
                    strike_sources: Vec::new(),
                    shares: Default::default(),
                    own_workload: OwnWorkload::default(),
                })
            }
        }
    };
}
released_plan!(declare);

impl Plan {
    pub fn resolve(args: &RunArgs, seed: Seed) -> Result<Self, Failure> {
        let args = crate::args::RunArgs::from(args.clone());
        args.check_count()?;
        let mut plan = plans::Plan::resolve(&args.request, seed)?.record;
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
                plan.omitted.push(Omitted { fault, reason: reason.clone() }.into());
            }
        }
        Ok(plan.into())
    }
}

impl ClientRole {
    #[must_use]
    pub fn deadline(self, plan: &Plan) -> Duration {
        self.deadline_in(&plan.successor())
    }
}
