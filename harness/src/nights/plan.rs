//! The runs of a night, and which shard executes each.

use crate::args::Shard;
use crate::batch::RunCommand;
use records::values::duration::as_text;
use records::values::exit::Failure;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// The runs of a night. The same file gives the same plan on every machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NightPlan {
    /// The name of the file without its extension. Nights with the same name are compared.
    pub(crate) name: String,
    /// The time budget of each shard. All its planned work must end within this time.
    pub(crate) budget: Option<Duration>,
    pub(crate) combinations: Vec<Combination>,
    /// The causes that do not fail the night: the reason for each id.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) known: BTreeMap<String, String>,
}

/// One command, which is run with consecutive seeds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Combination {
    pub(crate) command: RunCommand,
    pub(crate) seeds: u64,
    /// The length of the work phase of each run.
    #[serde(with = "as_text")]
    pub(crate) time: Duration,
}

impl Combination {
    pub(crate) fn new(command: RunCommand, seeds: u64) -> Result<Self, Failure> {
        Ok(Self { time: command.parse()?.request.least_time(), command, seeds })
    }
}

/// Identifies a run within a night. Runs start in this order, so every combination runs once before any runs twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct RunId {
    /// The offset of the run's seed from the first seed.
    pub(crate) repetition: u64,
    /// The index into [`NightPlan::combinations`].
    pub(crate) combination: usize,
}

impl NightPlan {
    /// Returns the plan as it is written to the journal.
    pub(crate) fn without_secrets(&self) -> Self {
        let mut plan = self.clone();
        for combination in &mut plan.combinations {
            combination.command = combination.command.without_secrets();
        }
        plan
    }

    /// Returns the runs of a shard in order. Each run goes to the shard that has the least work so far.
    pub(crate) fn runs(&self, shard: Shard) -> Vec<RunId> {
        let mut runs = Vec::new();
        for (combination, planned) in self.combinations.iter().enumerate() {
            runs.extend((0..planned.seeds).map(|repetition| RunId { repetition, combination }));
        }
        runs.sort_unstable();
        // The work of each shard so far. Shard 1 is at index 0.
        let mut loads = vec![Duration::ZERO; shard.count];
        let mut own_runs = Vec::new();
        for run in runs {
            // Rotate the tie-break on each repetition, so that losing a shard does not lose all runs of a combination.
            let tie_break = |index: usize| (index + run.repetition as usize) % shard.count;
            let least_loaded =
                (0..shard.count).min_by_key(|&index| (loads[index], tie_break(index)));
            let Some(index) = least_loaded else { break };
            loads[index] = loads[index].saturating_add(self.combinations[run.combination].time);
            if index + 1 == shard.number {
                own_runs.push(run);
            }
        }
        own_runs
    }
}
