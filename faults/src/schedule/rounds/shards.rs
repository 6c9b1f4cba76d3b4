//! Rounds for a system with shards. They aim at the time between the prepare and the commit of a transaction, and at
//! keys in transit. The target `leader` is mostly the leader of a busy shard; the environment decides that.

use super::recipes::{BRIEF, TOGETHER, with};
use super::{Round, RoundKind, RoundOptions};
use crate::class_name;
use crate::classes::registry;
use crate::entry::Entry;
use crate::fault::Capability;
use crate::network::link::Heal;
use crate::network::shape::PartitionShape::Isolate;
use crate::random::Random;
use crate::schedule::recipes::{After, NOW, Recipe, Start, Step, divide, step};
use crate::schedule::settings::Settings;
use crate::target::Target::{All, Follower, Leader};

/// The random stream of the rounds from [`RECIPES`].
const SHARD_STREAM: u64 = 106;
/// How many rounds from [`RECIPES`] come before each other round.
const AIMED_ROUNDS: usize = 2;
/// The number of nodes of a shard.
const REPLICAS: usize = 3;

const FROM_REPLICAS: &str = r#"{"from":"replicas"}"#;
const FROM_OTHER_NODES: &str = r#"{"from":"other-nodes"}"#;
const FROM_MAP: &str = r#"{"from":"map"}"#;
/// Cuts the leader of a shard off from its followers until they have replaced it.
const LOSE_FOLLOWERS: Step = with(FROM_REPLICAS, divide(Isolate, Leader, NOW, (700, 700)));
const LOSE_FOLLOWERS_AGAIN: Step = Step { when: After(150, 300), ..LOSE_FOLLOWERS };
/// Holds all answers to clients for as long as a handover takes, and then resets their connections.
const LOSE_ANSWERS: Step = Step {
    heal: Some(Heal::Cut),
    ..with(r#"{"held":"answers"}"#, step(class_name::CLIENT_CUT, All, NOW, (2000, 2000)))
};

/// Returns a step that delays all messages, so that each round of consensus takes long enough to be hit. A transaction
/// takes several rounds, and would time out under the delays of the other recipes.
const fn widen(lasts: u64) -> Step {
    with(r#"{"latency_ms":10,"jitter_ms":25}"#, step(class_name::SLOW, All, NOW, (lasts, lasts)))
}

static RECIPES: &[Recipe] = &[
    Recipe {
        name: "decisions-arrive-late",
        about: "one node hears of decisions late, while other transactions ask for the same keys",
        start: Start::End,
        steps: &[with(
            r#"{"latency_ms":30,"jitter_ms":80}"#,
            step(class_name::SLOW, Leader, NOW, (1500, 1500)),
        )],
    },
    Recipe {
        name: "commits-stored-slowly",
        about: "a transaction is acknowledged long before all its shards have stored the decision",
        start: Start::End,
        steps: &[with(r#"{"ms":80}"#, step(class_name::DISK_SLOW, All, NOW, (1500, 1500)))],
    },
    Recipe {
        name: "prepared-leader-crashes",
        about: "the leader of a shard crashes between the prepare and the commit of a transaction",
        start: Start::End,
        steps: &[widen(700), step(class_name::KILL, Leader, After(300, 600), (300, 900))],
    },
    Recipe {
        name: "prepared-cluster-crashes",
        about: "all nodes crash between the prepare and the commit of a transaction",
        start: Start::End,
        steps: &[widen(600), with(TOGETHER, step(class_name::CRASH, All, After(300, 550), BRIEF))],
    },
    Recipe {
        name: "prepare-not-replicated",
        about: "one leader of a shard after the other is asked to prepare, but reaches none of its followers",
        start: Start::End,
        steps: &[
            LOSE_FOLLOWERS,
            LOSE_FOLLOWERS_AGAIN.once_healed(0),
            LOSE_FOLLOWERS_AGAIN.once_healed(1),
            LOSE_FOLLOWERS_AGAIN.once_healed(2),
            LOSE_FOLLOWERS_AGAIN.once_healed(3),
            LOSE_FOLLOWERS_AGAIN.once_healed(4),
        ],
    },
    Recipe {
        name: "decision-not-delivered",
        about: "the leader of a shard keeps its followers and its prepared transactions, but hears no other node",
        start: Start::End,
        steps: &[
            widen(600),
            with(FROM_OTHER_NODES, divide(Isolate, Leader, After(300, 550), (1100, 1500))),
        ],
    },
    Recipe {
        name: "slow-move",
        about: "keys change and transactions are prepared while their shard is copied",
        start: Start::End,
        steps: &[widen(1800), step(class_name::MOVE, Leader, After(100, 200), BRIEF)],
    },
    Recipe {
        name: "move-loses-leader",
        about: "the leader of a shard crashes while the shard is in transit",
        start: Start::End,
        steps: &[
            widen(1000),
            step(class_name::MOVE, Leader, After(20, 20), BRIEF),
            step(class_name::KILL, Leader, After(100, 900), (300, 900)),
        ],
    },
    Recipe {
        name: "split-with-old-map",
        about: "a node misses the new maps, and goes on asking the groups that have given keys away",
        start: Start::End,
        steps: &[
            with(FROM_MAP, divide(Isolate, Follower, NOW, (7000, 7000))),
            step(class_name::SPLIT, Leader, After(20, 20), BRIEF),
            step(class_name::SPLIT, Follower, After(1200, 1200), BRIEF),
        ],
    },
    Recipe {
        name: "move-with-old-map",
        about: "a node misses the new maps, and goes on asking the groups that have moved",
        start: Start::End,
        steps: &[
            with(FROM_MAP, divide(Isolate, Follower, NOW, (5500, 5500))),
            step(class_name::MOVE, Leader, After(20, 20), BRIEF),
            step(class_name::MOVE, Follower, After(1500, 1500), BRIEF),
        ],
    },
    Recipe {
        name: "retries-follow-keys",
        about: "clients repeat writes that were applied before their keys were handed over",
        start: Start::End,
        steps: &[LOSE_ANSWERS, step(class_name::MOVE, Leader, After(200, 400), BRIEF)],
    },
    Recipe {
        name: "retries-straddle-split",
        about: "clients repeat writes that were applied before their shard was split",
        start: Start::End,
        steps: &[LOSE_ANSWERS, step(class_name::SPLIT, Leader, After(200, 400), BRIEF)],
    },
];

/// Puts rounds from [`RECIPES`] between the `others`. Drops the rounds that remove several members at once, because a
/// shard would lose its majority for good.
pub(super) fn interleave(
    mut others: Vec<Round>,
    settings: &Settings,
    options: &RoundOptions,
) -> Vec<Round> {
    let removes_several = |entry: &Entry| {
        registry::needs(&entry.fault, Capability::Membership)
            && entry.target.size(settings.nodes) > 1
    };
    others.retain(|round| !round.schedule.entries.iter().any(removes_several));

    let is_possible = |recipe: &&'static Recipe| {
        let needs_other_nodes = recipe.steps.iter().any(|step| step.how == FROM_OTHER_NODES);
        recipe.is_possible(|class| settings.has(class))
            && RoundKind::Recipe(recipe).fits(settings, options)
            && (settings.nodes > REPLICAS || !needs_other_nodes)
    };

    let mut random = Random::new(settings.seed, SHARD_STREAM);
    let mut rounds = Vec::new();
    let mut queued_recipes = Vec::new();
    for other in others {
        if queued_recipes.len() < AIMED_ROUNDS {
            let mut shuffled = Vec::from_iter(RECIPES.iter().filter(is_possible));
            random.shuffle(&mut shuffled);
            queued_recipes.extend(shuffled);
        }
        for recipe in queued_recipes.drain(..AIMED_ROUNDS.min(queued_recipes.len())) {
            rounds.extend(RoundKind::Recipe(recipe).draw(settings, options, &mut random));
        }
        rounds.push(other);
    }
    rounds
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn every_recipe_is_whole_and_members_leave_one_at_a_time() {
        let classes: Vec<&str> = registry::all().iter().map(|fault| fault.name()).collect();
        for nodes in 4..=7 {
            let settings = Settings::new(&classes, nodes, Duration::from_secs(30), 1);
            let options = RoundOptions {
                election: Some(Duration::from_millis(90)),
                has_shards: true,
                skips_opening: true,
                ..RoundOptions::default()
            };
            let drawn = Round::draw(&settings, &options).unwrap();
            for recipe in RECIPES {
                let round = drawn.iter().find(|round| round.name == recipe.name).unwrap();
                assert_eq!(round.schedule.entries.len(), recipe.steps.len(), "{round:?}");
            }

            let entries = drawn.iter().flat_map(|round| &round.schedule.entries);
            let sizes = entries.filter(|entry| entry.fault == "membership");
            assert_eq!(sizes.map(|entry| entry.target.size(nodes)).max(), Some(1));
        }
    }
}
