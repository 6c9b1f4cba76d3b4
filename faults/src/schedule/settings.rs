//! The settings for drawing a schedule, and the reasons why no schedule can be drawn.

use crate::classes::registry;
use crate::fault::{Budget, Fault, NodeKind};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// How often the faults of a class occur.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum Intensity {
    /// A class has half of its usual weight.
    Rare,
    /// A class has its usual weight.
    #[default]
    Usual,
    /// A class has four times its usual weight.
    Dense,
}

impl Intensity {
    /// Every intensity.
    pub const ALL: [Self; 3] = [Self::Rare, Self::Usual, Self::Dense];
}

/// The settings for drawing a schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScheduleSettings {
    /// The classes of fault to inject, by name.
    pub classes: Vec<String>,
    /// How often the faults of each class occur. Classes that are not listed use the default.
    pub intensities: BTreeMap<String, Intensity>,
    /// The number of nodes.
    pub nodes: usize,
    /// What the system claims to survive.
    pub budget: Budget,
    /// The kind of node that these settings describe, if the system has several.
    pub kind: Option<NodeKind>,
    /// The kinds that faults may hit, each with its classes. Empty if all nodes are alike.
    pub kinds: Vec<(NodeKind, Vec<String>)>,
    /// The length of the work phase.
    pub work: Duration,
    /// The seed of all random choices.
    pub seed: u64,
}

impl ScheduleSettings {
    /// Creates settings with the budget of a quorum system. The budget allows at least one node to
    /// be down.
    #[must_use]
    pub fn new(classes: &[&str], nodes: usize, work: Duration, seed: u64) -> Self {
        let classes = classes.iter().map(|&class| class.to_owned()).collect();
        let majority = Budget::majority(nodes);
        let budget = Budget { down: majority.down.max(1), ..majority };
        Self {
            classes,
            intensities: BTreeMap::new(),
            nodes,
            budget,
            kind: None,
            kinds: Vec::new(),
            work,
            seed,
        }
    }

    /// Returns the settings for each kind of node, as if it were the whole cluster.
    pub(crate) fn of_each_kind(&self) -> Vec<Self> {
        let of_kind = |(kind, classes): &(NodeKind, Vec<String>)| Self {
            classes: classes.clone(),
            nodes: kind.nodes.len(),
            budget: kind.budget,
            kind: Some(kind.clone()),
            kinds: Vec::new(),
            ..self.clone()
        };
        if self.kinds.is_empty() {
            vec![self.clone()]
        } else {
            self.kinds.iter().map(of_kind).collect()
        }
    }

    /// Checks that each class is known, and can have an effect.
    ///
    /// # Errors
    /// Names the first class that is not.
    pub fn check(&self) -> Result<(), ScheduleError> {
        self.of_each_kind().iter().try_for_each(|settings| settings.faults().map(drop))
    }

    pub(crate) fn has(&self, class: &str) -> bool {
        self.classes.iter().any(|name| name == class)
    }

    /// Returns the classes in the order of the registry, followed by any others in the order of their names.
    pub(crate) fn faults(&self) -> Result<Vec<&'static dyn Fault>, ScheduleError> {
        let mut faults: Vec<_> =
            self.classes.iter().map(|class| self.fault(class)).collect::<Result<_, _>>()?;
        faults.sort_by_key(|fault| {
            let place = registry::all().iter().position(|other| other.name() == fault.name());
            (place.unwrap_or(usize::MAX), fault.name())
        });
        faults.dedup_by_key(|fault| fault.name());
        Ok(faults)
    }

    /// Finds a class, and checks that it can have an effect on this system.
    fn fault(&self, class: &str) -> Result<&'static dyn Fault, ScheduleError> {
        let fault = registry::by_name(class)
            .ok_or_else(|| ScheduleError::UnknownClass(class.to_owned()))?;
        let reason = fault.class().why_unfit(self.nodes, &self.budget).map(str::to_owned);
        match reason {
            Some(reason) => Err(ScheduleError::CannotBite { class: class.to_owned(), reason }),
            None => Ok(fault),
        }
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
