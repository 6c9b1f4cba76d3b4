//! The settings for drawing a schedule, and the reasons why no schedule can be drawn.

use crate::fault::Budget;
use crate::random::Random;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// How often the faults of a class occur.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum Intensity {
    /// The faults of a class are several seconds apart.
    Rare,
    /// The faults of a class are about a second apart.
    #[default]
    Usual,
    /// The faults of a class follow each other almost at once.
    Dense,
}

impl Intensity {
    /// Every intensity.
    pub const ALL: [Self; 3] = [Self::Rare, Self::Usual, Self::Dense];

    /// Draws the gap between two faults of one class.
    pub(crate) fn gap(self, random: &mut Random) -> Duration {
        let usual = random.between(Duration::from_millis(400), Duration::from_millis(1800));
        match self {
            Self::Rare => usual * 4,
            Self::Usual => usual,
            Self::Dense => usual / 4,
        }
    }
}

/// The settings for drawing a schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The classes of fault to inject, by name.
    pub classes: Vec<String>,
    /// How often the faults of each class occur. Classes that are not listed use the default.
    pub intensities: BTreeMap<String, Intensity>,
    /// The number of nodes.
    pub nodes: usize,
    /// What the system claims to survive.
    pub budget: Budget,
    /// The length of the work phase.
    pub work: Duration,
    /// The seed of all random choices.
    pub seed: u64,
}

impl Settings {
    /// Creates settings with the budget of a quorum system. The budget allows at least one node to
    /// be down.
    #[must_use]
    pub fn new(classes: &[&str], nodes: usize, work: Duration, seed: u64) -> Self {
        let classes = classes.iter().map(|&class| class.to_owned()).collect();
        let majority = Budget::majority(nodes);
        let budget = Budget { down: majority.down.max(1), ..majority };
        Self { classes, intensities: BTreeMap::new(), nodes, budget, work, seed }
    }
}

/// The reason why no schedule can be drawn from the settings.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScheduleError {
    /// There is no class with this name.
    #[error("unknown fault `{0}`")]
    UnknownClass(String),
    /// The class cannot have an effect on this system.
    #[error("`{class}` would have no effect: {reason}")]
    CannotBite {
        /// The class.
        class: String,
        /// Why the class has no effect.
        reason: String,
    },
    /// The work phase is too short for all classes.
    #[error("a work phase of {} ms is too short for {classes} fault classes", work.as_millis())]
    TooShort {
        /// The length of the work phase.
        work: Duration,
        /// The number of requested classes.
        classes: usize,
    },
}
