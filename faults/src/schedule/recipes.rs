//! Recipes: combinations of faults that have found bugs in other systems.
//!
//! Some recipes begin within milliseconds of a leader change, when the new leader has hardly established itself. They
//! need another fault to depose the old leader, so their round begins with one, and the recipe waits for the leader
//! change. The new leader is identified only when the change happens.
//!
//! Other recipes begin at any time. Most of them bring back a node with stale or restored state and make it the leader,
//! because clients seldom see a follower's incorrect state.
//!
//! Some recipes leave something unfinished, such as a lost snapshot. If the cluster does not recover from that by itself,
//! the next round never begins.
//!
//! A recipe is plain data. Its steps name fault classes, so a recipe is only used in schedules that have all of its
//! classes.

use crate::class_name;
use crate::network::link::Heal;
use crate::network::shape::PartitionShape;
use crate::target::Target;

/// When a recipe begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// At a leader change caused by another fault.
    LeaderChange,
    /// At any time.
    AnyTime,
    /// At the end of a round. The recipe tests whether the cluster recovers by itself, so no other fault may follow.
    End,
}

/// The range of a step's delay from the start of its recipe, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct After(pub u64, pub u64);

/// One fault of a recipe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// The fault class.
    pub fault: &'static str,
    /// The nodes that are affected.
    pub target: Target,
    /// The index of an earlier step whose nodes this step reuses.
    pub same_as: Option<usize>,
    /// How the network is partitioned, if the step is a partition.
    pub shape: Option<PartitionShape>,
    /// What a partition's heal does with the held bytes. If this is `None`, the schedule chooses.
    pub heal: Option<Heal>,
    /// The options of the fault as JSON. If this is empty, the class draws them.
    pub how: &'static str,
    /// When the fault begins.
    pub when: After,
    /// The index of an earlier step. If set, the delay counts from that step's heal instead of the start of the recipe.
    pub healed: Option<usize>,
    /// Whether the fault begins before the heal of the step in `healed`, instead of after it.
    pub before_heal: bool,
    /// The range for the duration, in milliseconds.
    pub lasts: (u64, u64),
}

impl Step {
    /// Makes the step reuse the nodes of an earlier step.
    pub(super) const fn same_as(self, step: usize) -> Self {
        Self { same_as: Some(step), ..self }
    }

    /// Measures the step's delay from the heal of an earlier step.
    pub(super) const fn once_healed(self, step: usize) -> Self {
        Self { healed: Some(step), ..self }
    }

    /// Starts the step shortly before the heal of an earlier step.
    pub(super) const fn before_heal_of(self, step: usize) -> Self {
        Self { healed: Some(step), before_heal: true, ..self }
    }
}

/// A combination of faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Recipe {
    /// The name of the recipe.
    pub name: &'static str,
    /// What the recipe tests, as a sentence fragment.
    pub about: &'static str,
    /// When the recipe begins.
    pub start: Start,
    /// The faults, in the order in which they begin.
    pub steps: &'static [Step],
}

impl Recipe {
    /// Returns whether all fault classes of the recipe are available.
    pub fn is_possible(&self, mut has: impl FnMut(&str) -> bool) -> bool {
        self.steps.iter().all(|step| has(step.fault))
    }
}

/// Returns a step that depends on no other step. The fault class draws the options.
/// `lasts` is the range of the duration, in milliseconds.
pub(super) const fn step(
    fault: &'static str,
    target: Target,
    when: After,
    lasts: (u64, u64),
) -> Step {
    Step {
        fault,
        target,
        same_as: None,
        shape: None,
        heal: None,
        how: "",
        when,
        healed: None,
        before_heal: false,
        lasts,
    }
}

/// Returns a step that delays messages: long enough for an election to complete before they arrive, but short enough
/// for heartbeats to arrive in time.
pub(super) const fn delay(target: Target, when: After, lasts: (u64, u64)) -> Step {
    Step {
        how: r#"{"latency_ms":60,"jitter_ms":30}"#,
        ..step(class_name::SLOW, target, when, lasts)
    }
}

/// Returns a step that partitions the network.
pub(super) const fn divide(
    shape: PartitionShape,
    target: Target,
    when: After,
    lasts: (u64, u64),
) -> Step {
    Step { shape: Some(shape), ..step(class_name::PARTITION, target, when, lasts) }
}

/// The delay of a step that begins at the start of the recipe.
pub(super) const NOW: After = After(0, 0);
/// The range for the duration of a fault that outlasts two elections, in milliseconds.
const CUT_OFF: (u64, u64) = (1200, 2400);

/// Every recipe.
pub static RECIPES: [Recipe; 28] = [
    Recipe {
        name: "crash-leader",
        about: "the new leader crashes before its first entry has reached all nodes",
        start: Start::LeaderChange,
        steps: &[step(class_name::KILL, Target::Leader, After(0, 15), (500, 2000))],
    },
    Recipe {
        name: "crash-voters",
        about: "nodes crash right after they have voted, and lose what they have not written",
        start: Start::LeaderChange,
        steps: &[step(class_name::KILL, Target::Followers, After(0, 15), (300, 1500))],
    },
    Recipe {
        name: "isolate-with-one",
        about: "the new leader keeps one follower, and continues to accept writes that reach no majority",
        start: Start::LeaderChange,
        steps: &[divide(PartitionShape::Halves, Target::Leader, After(0, 10), (1500, 4000))],
    },
    Recipe {
        name: "isolate-alone",
        about: "the new leader is cut off before it knows which entries are committed",
        start: Start::LeaderChange,
        steps: &[divide(PartitionShape::Isolate, Target::Leader, After(0, 10), (1500, 4000))],
    },
    Recipe {
        name: "bridge",
        about: "the new leader is the only node that both halves can reach",
        start: Start::LeaderChange,
        steps: &[divide(PartitionShape::Bridge, Target::Leader, After(0, 10), (1500, 4000))],
    },
    Recipe {
        name: "pause-across-lease",
        about: "the new leader pauses for longer than its lease, and must notice that when it resumes",
        start: Start::LeaderChange,
        steps: &[step(class_name::PAUSE, Target::Leader, After(0, 15), (400, 1500))],
    },
    Recipe {
        name: "snapshot-then-kill",
        about: "the new leader crashes while its snapshot replaces the previous one",
        start: Start::LeaderChange,
        steps: &[
            step(class_name::SNAPSHOT, Target::Leader, After(0, 5), (100, 200)),
            step(class_name::KILL, Target::Leader, After(8, 40), (500, 2000)),
        ],
    },
    Recipe {
        name: "transfer-then-read",
        about: "clients continue to read from a leader that has just transferred its leadership",
        start: Start::LeaderChange,
        steps: &[step(class_name::TRANSFER, Target::Follower, After(0, 15), (100, 400))],
    },
    Recipe {
        name: "change-then-isolate",
        about: "the leader is cut off during a membership change",
        start: Start::LeaderChange,
        steps: &[
            step(class_name::MEMBERSHIP, Target::Follower, After(0, 10), (300, 1500)),
            divide(PartitionShape::Isolate, Target::Leader, After(5, 40), (1000, 3000)),
        ],
    },
    Recipe {
        name: "deposed-leader-leads-again",
        about: "a deposed leader leads again, with a log that had to be corrected",
        start: Start::AnyTime,
        steps: &[
            divide(PartitionShape::Isolate, Target::Leader, NOW, CUT_OFF),
            step(class_name::TRANSFER, Target::Follower, After(100, 600), (100, 400))
                .same_as(0)
                .once_healed(0),
        ],
    },
    Recipe {
        name: "next-leader-crashes",
        about: "the successor of a deposed leader crashes just after the deposed leader has returned",
        start: Start::AnyTime,
        steps: &[
            divide(PartitionShape::Isolate, Target::Leader, NOW, CUT_OFF),
            step(class_name::KILL, Target::Leader, After(0, 200), (500, 2000)).once_healed(0),
        ],
    },
    Recipe {
        name: "old-leader-with-one",
        about: "a leader keeps one follower while the others elect another leader",
        start: Start::AnyTime,
        steps: &[divide(PartitionShape::Halves, Target::Leader, NOW, CUT_OFF)],
    },
    Recipe {
        name: "leader-and-follower-sleep",
        about: "a leader and a follower pause, and resume together after the other nodes have elected a leader",
        start: Start::AnyTime,
        steps: &[step(class_name::PAUSE, Target::LeaderMinority, NOW, (1800, 3500))],
    },
    Recipe {
        name: "no-majority",
        about: "no side has a majority, so no side may elect a leader or commit",
        start: Start::AnyTime,
        steps: &[divide(PartitionShape::NoMajority, Target::Leader, NOW, (800, 2000))],
    },
    Recipe {
        name: "transfer-then-isolate",
        about: "the target of a leadership transfer is cut off during the transfer",
        start: Start::AnyTime,
        steps: &[
            step(class_name::TRANSFER, Target::Follower, NOW, (100, 400)),
            divide(PartitionShape::Isolate, Target::Follower, After(2, 15), CUT_OFF).same_as(0),
        ],
    },
    Recipe {
        name: "transfer-then-kill",
        about: "the target of a leadership transfer crashes during the transfer",
        start: Start::AnyTime,
        steps: &[
            step(class_name::TRANSFER, Target::Follower, NOW, (100, 400)),
            step(class_name::KILL, Target::Follower, After(2, 15), (500, 2000)).same_as(0),
        ],
    },
    Recipe {
        name: "transfer-then-pause",
        about: "the target of a leadership transfer pauses during the transfer, and resumes after the next election",
        start: Start::AnyTime,
        steps: &[
            step(class_name::TRANSFER, Target::Follower, NOW, (100, 400)),
            step(class_name::PAUSE, Target::Follower, After(2, 15), CUT_OFF).same_as(0),
        ],
    },
    Recipe {
        name: "restored-node-leads",
        about: "a node crashes right after its snapshot, and leads with the state that it has restored",
        start: Start::AnyTime,
        steps: &[
            step(class_name::SNAPSHOT, Target::Follower, NOW, (100, 200)),
            step(class_name::KILL, Target::Follower, After(8, 60), (200, 800)).same_as(0),
            step(class_name::TRANSFER, Target::Follower, After(100, 600), (100, 400))
                .same_as(0)
                .once_healed(1),
        ],
    },
    Recipe {
        name: "power-cycled-node-leads",
        about: "a node loses power right after its snapshot, and leads with the state that it had synced",
        start: Start::AnyTime,
        steps: &[
            step(class_name::SNAPSHOT, Target::Follower, NOW, (100, 200)),
            step(class_name::POWER_LOSS, Target::Follower, After(2, 60), (200, 800)).same_as(0),
            step(class_name::TRANSFER, Target::Follower, After(0, 500), (100, 400))
                .same_as(0)
                .once_healed(1),
        ],
    },
    Recipe {
        name: "lagging-node-leads",
        about: "a node that missed writes and a snapshot catches up and leads",
        start: Start::AnyTime,
        steps: &[
            divide(PartitionShape::Isolate, Target::Follower, NOW, CUT_OFF),
            step(class_name::SNAPSHOT, Target::Leader, After(1000, 1400), (100, 200)),
            step(class_name::TRANSFER, Target::Follower, After(50, 500), (100, 400))
                .same_as(0)
                .once_healed(0),
        ],
    },
    Recipe {
        name: "successor-cut-off",
        about: "messages of a deposed leader arrive just when its successor is cut off",
        start: Start::AnyTime,
        steps: &[
            divide(PartitionShape::Isolate, Target::Leader, NOW, CUT_OFF),
            divide(PartitionShape::Isolate, Target::Leader, After(5, 120), (800, 1800))
                .before_heal_of(0),
        ],
    },
    Recipe {
        name: "isolated-leader-crashes",
        about: "a leader restarts with entries that no majority has, and that its successor replaces",
        start: Start::AnyTime,
        steps: &[
            divide(PartitionShape::Isolate, Target::Leader, NOW, CUT_OFF),
            step(class_name::KILL, Target::Leader, After(150, 600), (100, 300)).same_as(0),
        ],
    },
    Recipe {
        name: "slow-leader-hands-over",
        about: "a leader learns late that another node has taken over",
        start: Start::AnyTime,
        steps: &[
            delay(Target::Leader, NOW, (1500, 2500)),
            step(class_name::TRANSFER, Target::Follower, After(200, 700), (100, 400)),
        ],
    },
    Recipe {
        name: "late-votes",
        about: "several candidates campaign at once, because their messages are slow",
        start: Start::AnyTime,
        steps: &[
            delay(Target::All, NOW, (2200, 3200)),
            divide(PartitionShape::Isolate, Target::Leader, After(100, 300), (1000, 1800)),
        ],
    },
    Recipe {
        name: "members-change-unseen",
        about: "a node misses a membership change, and learns of it from a snapshot",
        start: Start::AnyTime,
        steps: &[
            divide(PartitionShape::Isolate, Target::Follower, NOW, (2500, 3500)),
            step(class_name::MEMBERSHIP, Target::Follower, After(50, 300), (300, 500)),
        ],
    },
    Recipe {
        name: "snapshot-lost",
        about: "a node crashes while it receives a snapshot, and must get another one",
        start: Start::End,
        steps: &[
            divide(PartitionShape::Isolate, Target::Follower, NOW, (1000, 1400)),
            delay(Target::Follower, After(20, 100), (900, 1100)).same_as(0).before_heal_of(0),
            step(class_name::KILL, Target::Follower, After(150, 450), (200, 400))
                .same_as(0)
                .once_healed(0),
        ],
    },
    Recipe {
        name: "transfer-lost",
        about: "the target of a leadership transfer crashes before it is told to lead",
        start: Start::End,
        steps: &[
            delay(Target::Follower, NOW, (900, 1100)),
            step(class_name::TRANSFER, Target::Follower, After(250, 250), (100, 200)).same_as(0),
            step(class_name::KILL, Target::Follower, After(390, 450), (300, 600)).same_as(0),
        ],
    },
    Recipe {
        name: "voters-lose-power",
        about: "nodes lose power right after they have voted, and lose what they have not synced",
        start: Start::LeaderChange,
        steps: &[step(class_name::POWER_LOSS, Target::Followers, After(0, 15), (200, 800))],
    },
];

#[cfg(test)]
mod tests {
    use super::{After, RECIPES, Start};
    use std::collections::BTreeSet;

    #[test]
    fn every_recipe_strikes_at_once_and_refers_to_its_own_steps() {
        let names: BTreeSet<&str> = RECIPES.iter().map(|recipe| recipe.name).collect();
        assert_eq!(names.len(), RECIPES.len());
        for recipe in &RECIPES {
            let After(soonest, last) = recipe.steps[0].when;
            assert!(soonest <= last && last <= 20, "{}", recipe.name);
            for (step, place) in recipe.steps.iter().zip(0..) {
                assert_eq!(step.fault == "partition", step.shape.is_some(), "{}", recipe.name);
                assert!(step.lasts.0 >= 100 && step.lasts.0 <= step.lasts.1, "{}", recipe.name);
                assert!(step.same_as.is_none_or(|other| other < place), "{}", recipe.name);
                let healed = step.healed.is_none_or(|other| other < place);
                assert!(healed, "{}", recipe.name);
                let is_json = serde_json::from_str::<serde_json::Value>(step.how).is_ok();
                assert!(step.how.is_empty() || is_json, "{}", recipe.name);
                let waits = recipe.start == Start::LeaderChange;
                assert!(!waits || step.healed.is_none(), "{}: unknown time", recipe.name);
            }
        }
    }
}
