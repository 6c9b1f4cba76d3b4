//! Says which models hold for a history of registers, and how stale its reads were.

use super::collect::{Collected, Sessions};
use super::{ModelOutcome, decide, explain, has_models, why_halted, with_short_search};
use crate::decode::register::RegisterDecoder;
use crate::{JudgeOptions, LevelVerdict, Workload};
use checker::Verdict;
use checker::registers::{Anomaly, Model, stale_reads};
use history::{History, Outcome};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A history of registers, prepared for questions beyond its promise.
pub struct RegisterHistory<'a>(Collected<'a>);

/// The proof that a model is violated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ModelViolation {
    /// The name of the model.
    pub level: String,
    /// The counterexample, by the indexes of its invocations.
    pub operations: Vec<u64>,
    /// What went wrong, in one line.
    pub headline: String,
    /// The proof.
    pub sentences: Vec<String>,
}

/// How far reads were behind. The medians are those of the stale reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Staleness {
    /// How many reads were answered.
    pub reads: u64,
    /// How many of them returned a value that had been replaced before they began.
    pub stale: u64,
    /// The median time since the first missed write was acknowledged.
    pub median_ns: u64,
    /// The longest such time.
    pub worst_ns: u64,
    /// The median number of missed writes.
    pub median_versions: u64,
    /// The largest number of missed writes.
    pub worst_versions: u64,
}

impl<'a> RegisterHistory<'a> {
    /// Returns `None` for other workloads, and if an operation or an answer is malformed.
    #[must_use]
    pub fn new(workload: &dyn Workload, history: &'a History) -> Option<Self> {
        let decoder =
            has_models(workload).then(|| RegisterDecoder { functions: workload.functions() })?;
        let collected = Collected::new(&decoder, history, Sessions::AtOneNode).ok()?;
        collected.impossible.is_none().then_some(Self(collected))
    }

    /// Decides each model below linearizability by a short search. Returns the results, strongest
    /// first, and the proof for a weakest model that is violated.
    #[must_use]
    pub fn models(
        &self,
        options: &JudgeOptions<'_>,
    ) -> (Vec<LevelVerdict>, Option<ModelViolation>) {
        let options = with_short_search(options, self.0.history);
        let mut rows = BTreeMap::<Model, (Verdict, Option<&str>)>::new();
        let mut weakest: Option<(Model, Anomaly)> = None;

        // If the strongest model holds, most others need no check. The others are checked from the weakest up.
        let strongest = &Model::ALL[..1];
        let weakest_first = Model::ALL.iter().rev();
        for &model in strongest.iter().chain(weakest_first) {
            if rows.contains_key(&model) {
                continue;
            }

            let (verdict, reason) = match decide(&self.0, model, &options) {
                ModelOutcome::Holds(_) if self.0.has_moves && model.has_sessions() => {
                    (Verdict::Valid, Some("while a client stays with one node"))
                }
                ModelOutcome::Holds(_) => (Verdict::Valid, None),
                ModelOutcome::Halted(halt) => (Verdict::Unknown, Some(why_halted(halt))),
                ModelOutcome::Unclear(why) | ModelOutcome::Untested(why) => {
                    (Verdict::Unknown, Some(why))
                }
                ModelOutcome::Violated(anomaly) => {
                    let reason = explain::rule(&anomaly).summary();
                    if weakest.as_ref().is_none_or(|(known, _)| *known <= model) {
                        weakest = Some((model, anomaly));
                    }
                    (Verdict::Invalid, Some(reason))
                }
            };

            // A model that holds settles all weaker ones, and a model that is violated settles all stronger ones.
            for &other in Model::ALL {
                let shares_verdict = match verdict {
                    Verdict::Valid => model.implies(other),
                    Verdict::Invalid => other.implies(model),
                    Verdict::Unknown => other == model,
                };
                if shares_verdict {
                    rows.insert(other, (verdict, reason));
                }
            }
        }

        let levels = rows.into_iter().map(|(model, (verdict, reason))| LevelVerdict {
            level: model.name(),
            ruling: verdict,
            reason: reason.map(str::to_owned),
        });
        let weakest = weakest.map(|(model, anomaly)| self.proof(model, &anomaly));
        (levels.collect(), weakest)
    }

    fn proof(&self, model: Model, anomaly: &Anomaly) -> ModelViolation {
        let (violation, _, summary) = explain::violation(&self.0, anomaly);
        ModelViolation {
            level: model.name().to_owned(),
            operations: violation.operations,
            headline: summary.headline,
            sentences: violation.sentences,
        }
    }

    /// Measures how stale the reads were: in versions, and in the time from the acknowledgement of the missed
    /// write to the invocation of the read.
    #[must_use]
    pub fn staleness(&self) -> Staleness {
        let Collected { operations, recorded, .. } = &self.0;
        let stale = stale_reads(operations);
        let delays = stale.iter().map(|stale_read| {
            let read = recorded[stale_read.read as usize];
            let missed_write = recorded[stale_read.missed as usize];
            match missed_write.outcome {
                Outcome::Ok { time: acknowledged, .. } => {
                    read.invoked.0.saturating_sub(acknowledged.0)
                }
                Outcome::Fail { .. } | Outcome::Info { .. } => 0,
            }
        });
        let (median_ns, worst_ns) = median_and_worst(delays.collect());

        let versions = stale.iter().map(|read| u64::from(read.versions));
        let (median_versions, worst_versions) = median_and_worst(versions.collect());

        let reads = operations
            .iter()
            .filter(|operation| operation.write.is_none() && operation.refused.is_none())
            .count() as u64;
        Staleness {
            reads,
            stale: stale.len() as u64,
            median_ns,
            worst_ns,
            median_versions,
            worst_versions,
        }
    }
}

fn median_and_worst(mut values: Vec<u64>) -> (u64, u64) {
    values.sort_unstable();
    values.last().map_or((0, 0), |worst| (values[values.len() / 2], *worst))
}
