//! Checks the consistency models that lie between the isolation levels, and the session guarantees.
//!
//! Each isolation model is one axiom, in the manner of Biswas and Enea (2019): the commits have an
//! order in which no read returns an older version than a *visible* transaction wrote. The models
//! differ only in what is visible.
//!
//! | file | question |
//! |---|---|
//! | `model` | what must be visible under each model? |
//! | `committed` | which transactions committed, and what did they read from each other? |
//! | `view`, `sweep` | in a given order of commits, which reads miss a visible write? |
//! | `search` | is there an order without such a read? |
//! | `proof` | which few transactions show that there is none? |
//! | `sessions` | do the session guarantees hold, which need no common order? |

mod committed;
mod model;
mod proof;
mod search;
mod sessions;
mod sweep;
mod view;

pub use model::Model;

use super::anomaly::Anomaly;
use super::cases::{Cases, Finding};
use super::check_within;
use super::history::{DataType, History};
use super::level::Level;
use super::report::{Report, Undecided};
use crate::{Budget, Halt, Limits, Verdict};
use committed::{Committed, Writers};
use model::{Isolation, Rule};

/// The estimated memory for each operation, in bytes.
const BYTES_PER_OPERATION: u64 = 300;
/// The steps for each operation after which a search of registers first lets a stronger level try.
const STEPS_PER_OPERATION: u64 = 500;

/// Whether a history satisfies a [`Model`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ModelReport {
    /// Valid if some choice of the unknown outcomes satisfies the model.
    pub ruling: Verdict,
    /// The anomalies that violate the model. Their `rules_out` need not be the weakest such level.
    pub anomalies: Vec<Anomaly>,
    /// Explains the anomalies.
    pub cases: Cases,
    /// For an unknown verdict, the reason.
    pub undecided: Option<Undecided>,
}

/// Checks whether a history satisfies a model. `limits` and `stop` work as in [`check`](super::check).
pub fn check_model(
    history: &History,
    model: Model,
    limits: Limits,
    stop: &(dyn Fn() -> bool + Sync),
) -> ModelReport {
    let budget = &mut Budget::new(limits, stop);
    // The check of read committed finds the basic anomalies. Keep those that the model forbids.
    let (Report { levels, mut anomalies }, mut cases) =
        check_within(history, &[Level::ReadCommitted], budget);
    anomalies.retain(|anomaly| match model.weaker_level() {
        Some(level) => level.implies(anomaly.rules_out),
        None => anomaly.kind.is_impossible_read(),
    });

    let read_committed = &levels[0];
    let mut undecided = read_committed.undecided;
    let has_halted = matches!(undecided, Some(Undecided::Halted(_)));
    if anomalies.is_empty() && !has_halted {
        let bytes = BYTES_PER_OPERATION * history.ops.len() as u64;
        match budget.with_reserved(bytes, |budget| decide(history, model, &mut undecided, budget)) {
            Ok(None) => {}
            Ok(Some(finding)) => {
                anomalies.push(finding.anomaly.clone());
                cases.push(finding);
            }
            Err(halt) => undecided = Some(Undecided::Halted(halt)),
        }
    }

    let verdict = if !anomalies.is_empty() {
        // A violation is certain even if other parts stayed undecided.
        undecided = None;
        Verdict::Invalid
    } else if undecided.is_some() {
        Verdict::Unknown
    } else {
        Verdict::Valid
    };
    ModelReport { ruling: verdict, anomalies, cases, undecided }
}

/// Looks for a violation in the keys whose reads can be matched to writes. Sets `undecided` if there are other keys.
fn decide(
    history: &History,
    model: Model,
    undecided: &mut Option<Undecided>,
    budget: &mut Budget<'_>,
) -> Result<Option<Finding>, Halt> {
    let writers = Writers::new(history);
    if let Some(&(key, value)) = writers.ambiguous().first() {
        let twice = history.written_twice(key, value);
        *undecided = twice.map(|writers| Undecided::WrittenTwice { key, value, writers });
        return decide(&history.without_keys_of(writers.ambiguous()), model, undecided, budget);
    }
    match model.rule() {
        Rule::Session(guarantees) => sessions::check(history, guarantees, budget),
        Rule::Isolation(rule) => decide_isolation(
            &Committed::all(history, &writers),
            rule,
            model.stronger_level(),
            budget,
        ),
    }
}

/// Looks for a violation of an isolation model, which holds if the level `stronger` does.
///
/// A stronger level leaves fewer orders of the writes to registers, and may be much faster to
/// confirm. So the two searches take turns, until that level is known to be violated.
fn decide_isolation(
    committed: &Committed<'_>,
    rule: Isolation,
    stronger: Level,
    budget: &mut Budget<'_>,
) -> Result<Option<Finding>, Halt> {
    if let Some(anomaly) = proof::lost_update(committed, rule) {
        return Ok(Some(anomaly.into()));
    }

    let history = committed.history;
    let mut steps_per_turn = match history.data_type {
        DataType::List => u64::MAX,
        DataType::Register => STEPS_PER_OPERATION * (history.ops.len() as u64 + 1),
    };
    loop {
        match budget.at_most(steps_per_turn, |budget| search::decide(committed, rule, budget)) {
            // This fails only if the whole budget is spent, not just this turn.
            Err(Halt::Steps) => budget.spend(0)?,
            Err(halt) => return Err(halt),
            Ok(None) => return Ok(None),
            Ok(Some(refutation)) => {
                return Ok(Some(proof::prove(committed, rule, stronger, refutation, budget)));
            }
        }

        // `with_reserved` takes back what `check_within` reserves.
        let (report, _) = budget.with_reserved(0, |budget| {
            Ok(budget.at_most(steps_per_turn, |budget| check_within(history, &[stronger], budget)))
        })?;
        steps_per_turn = match report.levels[0].ruling {
            Verdict::Valid => return Ok(None),
            Verdict::Invalid => u64::MAX,
            Verdict::Unknown => steps_per_turn.saturating_mul(4),
        };
    }
}
