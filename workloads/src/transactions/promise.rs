//! The isolation level that a system promises.

use checker::transactions::Level;
use history::Header;

/// A promised consistency model, bracketed by levels that the checker supports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Promise {
    /// The name under which the model was promised.
    pub(super) name: String,
    /// The history is valid if it satisfies this level.
    pub(super) sufficient: Level,
    /// The history is invalid if it violates this level. This is the same level as `sufficient` if the checker supports
    /// the model itself, and `None` if no level is known to be necessary.
    pub(super) necessary: Option<Level>,
}

impl Promise {
    /// Returns the promise of a model with this name, one of [`history::CONSISTENCY_MODELS`].
    pub(super) fn from_name(name: &str) -> Self {
        let (sufficient, necessary) = match name {
            // For transactions, each of these models equals the serializable level with the same ordering guarantee.
            "linearizable" => (Level::StrictSerializable, Some(Level::StrictSerializable)),
            "sequential" => {
                (Level::StrongSessionSerializable, Some(Level::StrongSessionSerializable))
            }
            "cursor-stability" => (Level::RepeatableRead, Some(Level::ReadCommitted)),
            "monotonic-atomic-view" => (Level::SnapshotIsolation, Some(Level::ReadCommitted)),
            _ => match Level::from_name(name) {
                Some(level) => (level, Some(level)),
                None => (Level::Causal, None),
            },
        };
        Self { name: name.to_owned(), sufficient, necessary }
    }

    /// Returns the levels to check.
    pub(super) fn levels(&self) -> Vec<Level> {
        let mut levels = vec![self.sufficient];
        levels.extend(self.necessary.filter(|necessary| *necessary != self.sufficient));
        levels
    }
}

impl From<Level> for Promise {
    fn from(level: Level) -> Self {
        Self { name: level.name().to_owned(), sufficient: level, necessary: Some(level) }
    }
}

/// All levels from strong to weak. If several levels hold, the first of them is reported as the strongest.
pub(super) const STRONGEST_FIRST: [Level; 15] = [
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
pub(super) struct LevelsToCheck {
    pub(super) promise: Promise,
    /// Whether the history or the caller stated the promise. Otherwise all levels are checked.
    pub(super) is_stated: bool,
}

impl LevelsToCheck {
    pub(super) fn new(default: Level, header: &Header) -> Self {
        let stated = header.consistency.as_deref().map(Promise::from_name);
        let is_stated = stated.is_some();
        Self { promise: stated.unwrap_or_else(|| default.into()), is_stated }
    }

    pub(super) fn levels(&self) -> Vec<Level> {
        let mut levels =
            if self.is_stated { self.promise.levels() } else { STRONGEST_FIRST.to_vec() };
        // The checker prioritises the first level, so put the one that decides the verdict first.
        levels.sort_by_key(|level| Some(*level) != self.promise.necessary);
        levels
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_model_has_levels_that_enclose_it() {
        for name in history::CONSISTENCY_MODELS {
            let Promise { sufficient, necessary, .. } = Promise::from_name(name);
            assert!(necessary.is_none_or(|necessary| sufficient.implies(necessary)), "{name}");
        }
        for level in Level::ALL {
            assert!(history::CONSISTENCY_MODELS.contains(&level.name()), "{level}");
            assert_eq!(Promise::from_name(level.name()), Promise::from(level));
        }
    }
}
