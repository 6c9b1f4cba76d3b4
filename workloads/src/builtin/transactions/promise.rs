//! The isolation level that a system promises.

use crate::JudgeOptions;
use checker::Verdict;
use checker::transactions::{
    Anomaly, Cases, History, Level, LevelRuling, Model, ModelReport, Report, check_model,
    check_with_cases,
};
use history::Header;

/// A promised consistency model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Promise {
    /// The name under which the model was promised.
    pub(crate) name: String,
    /// The promised level, or a level that implies the promise. [`Self::check`] files its verdict under this level.
    pub(crate) level: Level,
    pub(crate) criterion: Criterion,
}

/// What decides whether a promise is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Criterion {
    Level,
    Model(Model),
    /// Final reads must agree, which `convergence` judges. If there are none, only the level can confirm the promise.
    Convergence {
        has_final_reads: bool,
    },
    /// The name means nothing for transactions, so nothing violates it.
    Undefined,
}

impl Promise {
    /// Returns the promise of a model with this name, one of [`Header::consistency_models`].
    pub(crate) fn from_name(name: &str) -> Self {
        let name = Header::consistency_model(name).unwrap_or(name);
        let (level, criterion) = match (name, Model::from_name(name)) {
            (_, Some(model)) => (model.stronger_level(), Criterion::Model(model)),
            ("eventual", _) => (Level::Causal, Criterion::Convergence { has_final_reads: false }),
            // For transactions, each of these models equals the serializable level with the same ordering guarantee.
            ("linearizable", _) => (Level::StrictSerializable, Criterion::Level),
            ("sequential" | "session-serializable", _) => {
                (Level::StrongSessionSerializable, Criterion::Level)
            }
            ("view-serializable" | "1SR", _) => (Level::Serializable, Criterion::Level),
            _ => Level::from_name(name)
                .map_or((Level::StrictSerializable, Criterion::Undefined), |level| {
                    (level, Criterion::Level)
                }),
        };
        Self { name: name.to_owned(), level, criterion }
    }

    /// Checks `levels`, which begin with the level of the promise. If the promise is a model, or convergence with
    /// final reads, checks only that, and reports the result under `self.level`.
    pub(crate) fn check(
        &self,
        history: &History,
        levels: &[Level],
        options: &JudgeOptions<'_>,
    ) -> (Report, Cases) {
        let JudgeOptions { limits, stop, .. } = *options;
        let (verdict, undecided, anomalies, cases) = match self.criterion {
            Criterion::Model(model) => {
                let ModelReport { ruling: verdict, undecided, anomalies, cases, .. } =
                    check_model(history, model, limits, stop);
                (verdict, undecided, anomalies, cases)
            }
            Criterion::Convergence { has_final_reads: true } => {
                let (Report { levels, mut anomalies }, cases) =
                    check_with_cases(history, &[Level::ReadUncommitted], limits, stop);
                anomalies.retain(|anomaly| self.forbids(anomaly));
                let verdict = match levels[0].ruling {
                    _ if !anomalies.is_empty() => Verdict::Invalid,
                    Verdict::Unknown => Verdict::Unknown,
                    // Any anomaly that was found is one that convergence allows.
                    Verdict::Valid | Verdict::Invalid => Verdict::Valid,
                };
                (verdict, levels[0].undecided, anomalies, cases)
            }
            _ => return check_with_cases(history, levels, limits, stop),
        };

        // The ruling refers to its anomaly by position.
        let anomaly = if anomalies.is_empty() { None } else { Some(0) };
        (
            Report {
                levels: vec![LevelRuling {
                    level: self.level,
                    ruling: verdict,
                    anomaly,
                    undecided,
                }],
                anomalies,
            },
            cases,
        )
    }

    /// Returns whether an anomaly that [`Self::check`] found violates the promise.
    pub(crate) fn forbids(&self, anomaly: &Anomaly) -> bool {
        match self.criterion {
            Criterion::Level => self.level.implies(anomaly.rules_out),
            Criterion::Model(_) => true,
            Criterion::Convergence { .. } => anomaly.kind.is_impossible_read(),
            Criterion::Undefined => false,
        }
    }

    /// Returns whether the final reads must show every acknowledged write.
    pub(crate) fn is_durable(&self) -> bool {
        self.criterion == Criterion::Level
            || matches!(self.criterion, Criterion::Model(model) if model.weaker_level().is_some())
    }
}

impl From<Level> for Promise {
    fn from(level: Level) -> Self {
        Self::from_name(level.name())
    }
}

/// All levels from strong to weak. If several levels hold, the first of them is reported as the strongest.
pub(crate) const STRONGEST_FIRST: [Level; 15] = [
    Level::StrictSerializable,
    Level::StrongSessionSerializable,
    Level::Serializable,
    Level::RepeatableRead,
    Level::StrongSnapshotIsolation,
    Level::StrongSessionSnapshotIsolation,
    Level::SnapshotIsolation,
    Level::Causal,
    Level::ReadAtomic,
    Level::StrongReadCommitted,
    Level::StrongSessionReadCommitted,
    Level::ReadCommitted,
    Level::StrongReadUncommitted,
    Level::StrongSessionReadUncommitted,
    Level::ReadUncommitted,
];

/// Which levels to check.
pub(crate) struct LevelsToCheck {
    pub(crate) promise: Promise,
    /// Whether the history or the caller stated the promise. Otherwise all levels are checked.
    pub(crate) is_stated: bool,
}

impl LevelsToCheck {
    pub(crate) fn new(default: Level, header: &Header) -> Self {
        let stated = header.consistency.as_deref().map(Promise::from_name);
        let is_stated = stated.is_some();
        Self { promise: stated.unwrap_or_else(|| default.into()), is_stated }
    }

    pub(crate) fn levels(&self) -> Vec<Level> {
        let mut levels =
            if self.is_stated { vec![self.promise.level] } else { STRONGEST_FIRST.to_vec() };
        // The checker prioritises the first level, so put the one that decides the verdict first.
        levels.sort_by_key(|level| *level != self.promise.level);
        levels
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_model_of_transactions_has_a_criterion() {
        for name in Header::consistency_models().take_while(|name| *name != "ordered-sequential") {
            assert_ne!(Promise::from_name(name).criterion, Criterion::Undefined, "{name}");
        }
        for level in Level::ALL {
            assert!(history::CONSISTENCY_MODELS.contains(&level.name()), "{level}");
            let promise = Promise::from(level);
            assert_eq!((promise.level, promise.criterion), (level, Criterion::Level));
        }
    }
}
