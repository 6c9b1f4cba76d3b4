//! The figures of a verdict document that no check decides: outcomes, durations, and the delays of the harness.

use crate::evidence::facts::Facts;
use crate::{HarnessFacts, OutcomeCounts, Seconds};
use history::{Nanos, Operation, Outcome};
use records::Observed;
use records::event::Phase;
use std::collections::BTreeMap;

/// Counts the outcomes of the operations, by function.
pub fn counts(operations: &[Operation]) -> BTreeMap<String, OutcomeCounts> {
    let mut counts: BTreeMap<&str, OutcomeCounts> = BTreeMap::new();
    for operation in operations {
        let count = counts.entry(operation.f.as_str()).or_default();
        match operation.outcome {
            Outcome::Ok { .. } => count.ok += 1,
            Outcome::Fail { .. } => count.fail += 1,
            Outcome::Info { .. } => count.info += 1,
        }
    }
    counts.into_iter().map(|(f, count)| (f.to_owned(), count)).collect()
}

/// Returns the longest delays of the harness and the highest CPU load during the run.
pub(super) fn harness_facts(facts: &Facts<'_>) -> HarnessFacts {
    let mut worst = HarnessFacts::default();
    for observation in facts.observations {
        if let Observed::Harness { stall_p99_ms, stall_max_ms, cpu_idle, cpu_steal, starved } =
            observation.what
        {
            worst.cpu_idle_least = least(worst.cpu_idle_least, cpu_idle);
            worst.cpu_steal_most = most(worst.cpu_steal_most, cpu_steal);
            worst.stall_p99_ms = worst.stall_p99_ms.max(stall_p99_ms);
            worst.stall_max_ms = worst.stall_max_ms.max(stall_max_ms);
            worst.starved |= starved;
        }
    }
    worst
}

fn least(a: Option<f64>, b: Option<f64>) -> Option<f64> {
    a.into_iter().chain(b).reduce(f64::min)
}

fn most(a: Option<f64>, b: Option<f64>) -> Option<f64> {
    a.into_iter().chain(b).reduce(f64::max)
}

/// Returns the durations of the run and of its work.
pub(super) fn seconds(facts: &Facts<'_>) -> Seconds {
    let work = match (facts.phase(Phase::Work), facts.phase(Phase::Heal)) {
        (Some(from), Some(to)) => Nanos(to.0.saturating_sub(from.0)).as_seconds(),
        _ => 0.0,
    };
    Seconds { run: facts.end().as_seconds(), work, check: 0.0 }
}
