//! What is constant about a class of faults.

use super::{Budget, Capability};
use std::time::Duration;

/// The constants of a class of faults. A class names those in which it differs from [`Class::new`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent of each other")]
pub struct Class {
    /// The name of the class in flags, files and reports.
    pub name: &'static str,
    /// A sentence for users that says what the fault does and what it does not test.
    pub about: &'static str,
    /// How to cause the fault by hand, as a step of a bug report. `NODES` stands for the target, `LINKS` for the
    /// held links, and `TIME` for the duration.
    pub reproduction_step: &'static str,
    /// The access to the system that the fault needs.
    pub power: Capability,
    /// The [kind of node](super::NodeKind) to which the class is limited, if there is one.
    pub only_kind: Option<&'static str>,
    /// Why `--faults all` includes the class only in fast rounds, or `None` if `all` always includes it.
    pub left_out_of_all: Option<&'static str>,
    /// The shortest duration that is likely to have an effect. The first fault of the class lasts at least this
    /// long, even in a schedule with many classes.
    pub shortest_duration: Duration,
    /// The usual upper bound on how long a heal takes. A schedule reserves this time.
    pub heal_time: Duration,
    /// Whether the fault needs the nodes to create new files regularly in order to have an effect. If so, the
    /// nodes are configured to keep their files small.
    pub wants_new_files: bool,
    /// Whether the system itself defines the class; see [`crate::OwnClass`].
    pub is_own: bool,
    /// Whether the fault acts on single packets, which proxies do not carry.
    pub needs_packets: bool,
    /// Whether this is a core class: one that finds the most bugs or takes hardly any time. `--faults all`
    /// always includes the core classes, even in a run that is too short for all classes. Core classes are also drawn
    /// more often.
    pub is_core: bool,
    /// Whether an entry may choose how the network is partitioned.
    pub has_shapes: bool,
    /// Whether an entry may choose what happens to connections when the network heals.
    pub has_heals: bool,
    /// Whether two faults of the class may be in effect at once. If so, randomly drawn schedules let some
    /// faults of the class overlap. Two faults that take nodes down never choose the same node.
    pub several_at_once: bool,
    /// Whether the affected nodes stop responding, so that no other fault should choose them.
    pub takes_down: bool,
    /// Whether the fault tests that nodes survive being killed. The verdict then names the nodes that no such
    /// fault has hit.
    pub tests_crashes: bool,
    /// Whether the fault damages the files of its nodes, so that they count towards [`Budget::damaged`].
    pub damages_files: bool,
    /// Whether the fault stops processes instead of killing them, so that they continue
    /// when it is healed.
    pub only_stops: bool,
    /// Whether the fault may target a node that another fault has paused. The effect then shows when the node
    /// resumes.
    pub reaches_stopped: bool,
    /// Whether the fault may target a node that another fault has taken down, or is about to take down. Such a
    /// node is chosen only by `same_as`, by the target `all`, by its name, or if no other node is left.
    pub can_target_down_node: bool,
    /// The fewest nodes on which the fault can have an effect, and why fewer are too few.
    pub fewest_nodes: (usize, &'static str),
    /// What a system must claim to survive, or else every fault of the class exceeds its budget.
    pub claim: Option<Claim>,
    /// The options that rounds scale with the election timeout. `None` stands for all options in milliseconds: `ms`,
    /// and names that end in `_ms`.
    pub scaled_options: Option<&'static [&'static str]>,
}

/// A kind of fault that only some systems claim to survive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Claim {
    /// A node crashes.
    Crashes,
    /// A clock jumps or drifts.
    ClockErrors,
    /// Synced files are damaged.
    Damage,
}

impl Class {
    /// Returns a class that leaves its nodes running and heals at once. It still needs its two texts.
    #[must_use]
    pub const fn new(name: &'static str, power: Capability) -> Self {
        Self {
            name,
            about: "",
            reproduction_step: "",
            power,
            only_kind: None,
            left_out_of_all: None,
            shortest_duration: Duration::ZERO,
            heal_time: Duration::from_millis(50),
            wants_new_files: matches!(power, Capability::Disk),
            is_own: false,
            needs_packets: false,
            is_core: false,
            has_shapes: false,
            has_heals: false,
            several_at_once: false,
            takes_down: false,
            tests_crashes: false,
            damages_files: false,
            only_stops: false,
            reaches_stopped: false,
            can_target_down_node: false,
            fewest_nodes: (1, "there is no node"),
            claim: None,
            scaled_options: None,
        }
    }

    /// Returns why no fault of the class fits a cluster of this size and this budget, or `None` if some do.
    #[must_use]
    pub fn why_unfit(&self, nodes: usize, budget: &Budget) -> Option<&'static str> {
        let (fewest, why_too_few) = self.fewest_nodes;
        if nodes < fewest {
            return Some(why_too_few);
        }
        if !budget.admits(self, nodes) {
            return Some(
                "a node could lose data, and the system can spare no node; see `survives` and `durable`",
            );
        }
        match self.claim? {
            Claim::Crashes if budget.crash == 0 => {
                Some("the system does not claim to survive a crash of a node")
            }
            Claim::ClockErrors if !budget.wall_steps && budget.drift_ppm == 0 => {
                Some("the system does not claim to survive clock errors")
            }
            Claim::Damage if budget.damaged == 0 => {
                Some("the system does not claim to survive damage to its files")
            }
            Claim::Crashes | Claim::ClockErrors | Claim::Damage => None,
        }
    }

    /// Returns whether rounds scale this option with the election timeout.
    pub(crate) fn scales_option(&self, name: &str) -> bool {
        match self.scaled_options {
            Some(names) => names.contains(&name),
            None => name == "ms" || name.ends_with("_ms"),
        }
    }
}
