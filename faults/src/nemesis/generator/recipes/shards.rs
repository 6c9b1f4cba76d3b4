//! Recipes for a system with shards. They aim at the time between the prepare and the commit of a transaction, and at
//! keys in transit. The target `leader` is mostly the leader of a busy shard; the environment decides that.

use super::super::recipe::{Need, Recipe, Step, fault, isolate, recipe};
use super::LAST;
use super::consensus::TOGETHER;
use crate::class_name::{CLIENT_CUT, CRASH, DISK_SLOW, KILL, MOVE, SLOW, SPLIT};
use crate::target::Target::{All, Follower, Leader};

/// Together, these rows get about two thirds of the rounds.
const WEIGHT: u64 = 140;

/// Delays all messages, so that each round of consensus takes long enough to be hit. A transaction takes several rounds,
/// and would time out under the delays of other recipes.
const WIDEN: Step = fault(SLOW, All).with(r#"{"latency_ms":10,"jitter_ms":25}"#);
/// Cuts the leader of a shard off from its followers until they have replaced it.
const LOSE_FOLLOWERS: Step = isolate(Leader).with(r#"{"from":"replicas"}"#).lasts(700, 700);
const AGAIN: Step = LOSE_FOLLOWERS.after(LAST, 150, 300);
const LOSE_MAP: Step = isolate(Follower).with(r#"{"from":"map"}"#);
/// Holds all answers to clients for as long as a handover takes, and then resets their connections.
const LOSE_ANSWERS: Step =
    fault(CLIENT_CUT, All).with(r#"{"held":"answers"}"#).resetting().lasts(2000, 2000);

const fn of_shards(name: &'static str, steps: &'static [Step]) -> Recipe {
    recipe(name, WEIGHT, steps).needs(Need::Shards)
}

pub(super) static RECIPES: &[Recipe] = &[
    // One node hears of decisions late, while other transactions ask for the same keys.
    of_shards(
        "decisions-arrive-late",
        &[fault(SLOW, Leader).with(r#"{"latency_ms":30,"jitter_ms":80}"#).lasts(1500, 1500)],
    ),
    // A transaction is acknowledged long before all its shards have stored the decision.
    of_shards(
        "commits-stored-slowly",
        &[fault(DISK_SLOW, All).with(r#"{"ms":80}"#).lasts(1500, 1500)],
    ),
    // The leader of a shard crashes between the prepare and the commit of a transaction.
    of_shards(
        "prepared-leader-crashes",
        &[WIDEN.lasts(700, 700), fault(KILL, Leader).at(300, 600).lasts(300, 450)],
    ),
    // All nodes crash between the prepare and the commit of a transaction.
    of_shards(
        "prepared-cluster-crashes",
        &[WIDEN.lasts(600, 600), fault(CRASH, All).with(TOGETHER).at(300, 550)],
    ),
    // One leader of a shard after the other is asked to prepare, but reaches none of its followers.
    of_shards("prepare-not-replicated", &[LOSE_FOLLOWERS, AGAIN, AGAIN, AGAIN, AGAIN, AGAIN]),
    // The leader of a shard keeps its followers and its prepared transactions, but hears no other node.
    of_shards(
        "decision-not-delivered",
        &[
            WIDEN.lasts(600, 600),
            isolate(Leader).with(r#"{"from":"other-nodes"}"#).at(300, 550).lasts(1100, 1200),
        ],
    ),
    // Keys change and transactions are prepared while their shard is copied.
    of_shards("slow-move", &[WIDEN.lasts(1800, 1800), fault(MOVE, Leader).at(100, 200)]),
    // The leader of a shard crashes while the shard is in transit.
    of_shards(
        "move-loses-leader",
        &[
            WIDEN.lasts(1000, 1000),
            fault(MOVE, Leader).at(20, 20),
            fault(KILL, Leader).at(100, 900).lasts(300, 450),
        ],
    ),
    // A node misses the new maps, and goes on asking the groups that have given keys away.
    of_shards(
        "split-with-old-map",
        &[
            LOSE_MAP.lasts(7000, 7000),
            fault(SPLIT, Leader).at(20, 20),
            fault(SPLIT, Follower).at(1200, 1200),
        ],
    ),
    // A node misses the new maps, and goes on asking the groups that have moved.
    of_shards(
        "move-with-old-map",
        &[
            LOSE_MAP.lasts(5500, 5500),
            fault(MOVE, Leader).at(20, 20),
            fault(MOVE, Follower).at(1500, 1500),
        ],
    ),
    // Clients repeat writes that were applied before their keys were handed over.
    of_shards("retries-follow-keys", &[LOSE_ANSWERS, fault(MOVE, Leader).at(200, 400)]),
    // Clients repeat writes that were applied before their shard was split.
    of_shards("retries-straddle-split", &[LOSE_ANSWERS, fault(SPLIT, Leader).at(200, 400)]),
];
