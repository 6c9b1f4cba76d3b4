//! The runs of a night, and which shard executes each.

use super::entry::{self, KnownEntries};
use crate::args::NightShard;
use crate::campaigns::batch::RunCommand;
use records::values::duration::as_text;
use records::values::exit::Failure;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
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
    /// The failures that do not fail the night: the reason for each entry.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty", with = "entry::as_list")]
    pub(crate) known: KnownEntries,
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

/// Returns the name of the system, with the flags that select a variant of it.
pub(super) fn system(command: &RunCommand) -> String {
    let mut words = vec![command.value("system").unwrap_or("reference")];
    words.extend(["bin", "isolation", "bug"].iter().filter_map(|flag| command.value(flag)));
    words.extend(["shards", "relays"].into_iter().filter(|flag| command.value(flag).is_some()));
    words.extend(command.arguments.iter().map(String::as_str));
    words.join(" ")
}

/// Returns the workload with the flags that say how it is judged, if `check` is that of a workload. A crash is the same
/// under every workload, but a wrong answer is not.
fn workload<'a>(command: &'a RunCommand, check: &str) -> Vec<&'a str> {
    if workloads::all().iter().all(|workload| workload.check() != check) {
        return Vec::new();
    }
    let mut words = vec![command.value("workload").unwrap_or("kv")];
    words.extend(["model", "consistency"].iter().filter_map(|flag| command.value(flag)));
    words
}

/// Returns what has failed if `check` fails: a system, or a system under a workload. Ids hash it, so it must never change.
pub(super) fn subject(command: &RunCommand, check: &str) -> String {
    match workload(command, check).join(" ") {
        words if words.is_empty() || words == "kv" => system(command),
        words => format!("{}, {words}", system(command)),
    }
}

/// Returns the hash by which an id names a subject. It must never change.
pub(super) fn short_hash(text: &str) -> String {
    let digest = Sha256::digest(text);
    format!("{:02x}{:02x}{:02x}", digest[0], digest[1], digest[2])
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
    pub(crate) fn runs(&self, shard: NightShard) -> Vec<RunId> {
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
