//! Recipes that aim at one step of a consensus protocol. Most must hit a window of a few milliseconds.
//!
//! Many bring back a node with stale or restored state and make it the leader, because clients seldom see the state of a
//! follower. A recipe that tests whether the cluster recovers by itself is not stirred, because that could repair it.

use super::super::recipe::Choice::OneOf;
use super::super::recipe::{Recipe, Step, any, delay, divide, fault, isolate, recipe};
use super::{ABSENCE, BRIEF_CRASH, DEPOSE, SILENCE};
use crate::class_name::{
    CLIENT_CUT, CLOCK, CRASH, DISK_ERROR, DISK_FULL, DISK_SLOW, KILL, MEMBERSHIP, MESSAGE, PAUSE,
    POWER_LOSS, RESTORE, SLOW, SNAPSHOT, TRANSFER, UNREACHABLE,
};
use crate::network::shape::PartitionShape::{Bridge, Halves, NoMajority, OneWayIn, OneWayOut};
use crate::target::Target::{All, Follower, Followers, Leader, LeaderMinority, Majority};

pub(super) const TOGETHER: &str = r#"{"kind":"together"}"#;
const LINGERS: &str = r#"{"lingers":true}"#;
const HAND_OVER: Step = fault(TRANSFER, Follower);
const REPLACE: Step = fault(MEMBERSHIP, Follower);
const AFTER_RENAME: Step =
    fault(POWER_LOSS, All).with(r#"{"slow_ms":0,"torn":"nothing","after_rename_ms":600}"#);

pub(super) static RECIPES: &[Recipe] = &[
    // The new leader is hit before its first entry has reached all nodes.
    recipe(
        "new-leader-fails",
        20,
        &[
            DEPOSE,
            any(OneOf(&[
                (2, fault(KILL, Leader)),
                (2, isolate(Leader)),
                (2, divide(Halves, Leader)),
                (1, divide(Bridge, Leader)),
                (2, fault(PAUSE, Leader)),
            ]))
            .at_new_leader(None, 0, 15)
            .lasts(500, 1000),
        ],
    )
    .stirred(),
    // Nodes crash right after they have voted, and lose what they have not stored.
    recipe(
        "voters-crash",
        6,
        &[DEPOSE, BRIEF_CRASH.on(Followers).at_new_leader(None, 0, 15).lasts(200, 600)],
    )
    .stirred(),
    // The new leader crashes while its snapshot replaces the previous one.
    recipe(
        "snapshot-then-kill",
        4,
        &[
            DEPOSE,
            fault(SNAPSHOT, Leader).at_new_leader(None, 0, 5),
            fault(KILL, Leader).at_new_leader(None, 8, 40).lasts(500, 900),
        ],
    )
    .stirred(),
    // Clients continue to read from a leader that has just transferred its leadership.
    recipe("transfer-then-read", 4, &[DEPOSE, HAND_OVER.at_new_leader(None, 0, 15)]).stirred(),
    // The leader is cut off during a membership change.
    recipe(
        "change-then-isolate",
        4,
        &[
            DEPOSE,
            REPLACE.at_new_leader(None, 0, 10).lasts(300, 600),
            isolate(Leader).at_new_leader(None, 5, 40).lasts(1000, 1000),
        ],
    )
    .stirred(),
    // A deposed leader leads again, with a log that had to be corrected.
    recipe(
        "deposed-leader-leads-again",
        4,
        &[isolate(Leader).lasts(1200, 1500), HAND_OVER.same_as(0).after(0, 100, 600)],
    )
    .stirred(),
    // The successor of a deposed leader crashes just after the deposed leader has returned.
    recipe(
        "next-leader-crashes",
        3,
        &[isolate(Leader).lasts(1200, 1500), fault(KILL, Leader).after(0, 0, 200).lasts(500, 900)],
    )
    .stirred(),
    // A leader keeps one follower while the others elect another leader.
    recipe("old-leader-with-one", 4, &[divide(Halves, Leader).lasts(1200, 1500)]).stirred(),
    // A leader and a follower pause, and resume together after the other nodes have elected a leader.
    recipe("leader-and-follower-sleep", 3, &[fault(PAUSE, LeaderMinority).lasts(1800, 2200)])
        .stirred(),
    // No side has a majority, so no side may elect a leader or commit.
    recipe("no-majority", 3, &[divide(NoMajority, Leader).lasts(800, 1100)]).stirred(),
    // The target of a transfer is hit during the transfer.
    recipe(
        "transfer-interrupted",
        10,
        &[HAND_OVER, ABSENCE.on(Follower).same_as(0).at(2, 15).lasts(700, 1500)],
    )
    .stirred(),
    // A node crashes right after its snapshot, and leads with the state that it has restored.
    recipe(
        "restored-node-leads",
        8,
        &[
            fault(SNAPSHOT, Follower),
            BRIEF_CRASH.on(Follower).same_as(0).at(2, 60).lasts(200, 350),
            HAND_OVER.same_as(0).after(1, 50, 600),
        ],
    )
    .stirred(),
    // A node that missed writes and a snapshot catches up and leads.
    recipe(
        "lagging-node-leads",
        4,
        &[
            isolate(Follower).lasts(1200, 1500),
            fault(SNAPSHOT, Leader).at(1000, 1400),
            HAND_OVER.same_as(0).after(0, 50, 500),
        ],
    )
    .stirred(),
    // A leader restarts with entries that no majority has, and that its successor replaces.
    recipe(
        "isolated-leader-crashes",
        3,
        &[isolate(Leader).lasts(1200, 1500), fault(KILL, Leader).same_as(0).at(150, 600)],
    )
    .stirred(),
    // A leader learns late that another node has taken over.
    recipe("slow-leader-hands-over", 4, &[delay(Leader).lasts(1500, 1750), HAND_OVER.at(200, 700)])
        .stirred(),
    // A node misses a membership change, and learns of it from a snapshot.
    recipe(
        "members-change-unseen",
        4,
        &[isolate(Follower).lasts(2500, 2750), REPLACE.at(50, 300).lasts(300, 350)],
    )
    .stirred(),
    // The clock of a leader is wrong while the others replace it.
    recipe(
        "isolated-leader-clock",
        8,
        &[SILENCE.lasts(1200, 1500), fault(CLOCK, Leader).same_as(0).at(50, 100).lasts(1200, 1500)],
    ),
    // A node crashes while it receives a snapshot, and must get another one.
    recipe(
        "snapshot-lost",
        3,
        &[
            isolate(Follower).lasts(1000, 1100),
            delay(Follower).same_as(0).before_heal(0, 20, 100).lasts(900, 950),
            fault(KILL, Follower).same_as(0).after(0, 150, 450).lasts(200, 250),
        ],
    ),
    // The target of a transfer crashes before it is told to lead.
    recipe(
        "transfer-lost",
        4,
        &[
            delay(Follower).lasts(900, 950),
            HAND_OVER.same_as(0).at(250, 250),
            fault(KILL, Follower).same_as(0).at(390, 450).lasts(300, 375),
        ],
    ),
    // All nodes lose power, and again after they have written behind the torn ends of their logs.
    recipe(
        "power-lost-twice",
        10,
        &[
            fault(POWER_LOSS, All).with(r#"{"slow_ms":150,"torn":"sectors"}"#),
            fault(POWER_LOSS, All).after(0, 200, 600),
        ],
    )
    .stirred(),
    // All nodes lose power while they store their votes.
    recipe("power-lost-in-election", 8, &[fault(POWER_LOSS, All), HAND_OVER.at(0, 10)]).stirred(),
    // Votes and entries take long to reach the disks, and must not count before.
    recipe(
        "slow-disks-vote",
        8,
        &[fault(DISK_SLOW, All).with(r#"{"ms":130}"#).lasts(1500, 1600), HAND_OVER.at(100, 300)],
    )
    .stirred(),
    // A majority is only reached with the slow disk of the leader.
    recipe(
        "leader-disk-decides",
        6,
        &[
            isolate(Followers).lasts(800, 900),
            fault(POWER_LOSS, Leader).at(50, 150).lasts(400, 600),
        ],
    )
    .stirred(),
    // A deposed leader gets a snapshot in place of its log, and loses power.
    recipe(
        "installed-snapshot-restarts",
        8,
        &[
            isolate(Leader).lasts(900, 975),
            fault(SNAPSHOT, Leader).before_heal(0, 100, 200),
            AFTER_RENAME.on(Follower).same_as(0).before_heal(0, 10, 10),
        ],
    )
    .stirred(),
    // A snapshot is held up until the next leader has brought its receiver up to date.
    recipe(
        "snapshot-overtaken",
        8,
        &[
            fault(KILL, Follower).lasts(500, 550),
            fault(SNAPSHOT, Leader).before_heal(0, 100, 200),
            delay(Leader).before_heal(0, 20, 50).lasts(700, 700),
            isolate(Leader).after(0, 0, 350).lasts(900, 1000),
        ],
    )
    .stirred(),
    // The target of a transfer is down from the start.
    recipe(
        "transfer-to-absent-node",
        8,
        &[
            fault(UNREACHABLE, Follower)
                .with(r#"{"accept":"reset","established":"reset"}"#)
                .lasts(700, 800),
            HAND_OVER.same_as(0).at(2, 100),
        ],
    ),
    // No disk writes anything, and every node must stop instead of trusting a second sync.
    recipe(
        "syncs-fail-everywhere",
        6,
        &[fault(DISK_ERROR, All).with(r#"{"syncs":"every"}"#).lasts(400, 450)],
    )
    .stirred(),
    // Messages are so late that votes and answers of earlier terms arrive in later ones.
    recipe(
        "elections-in-disorder",
        8,
        &[
            fault(MESSAGE, All)
                .with(r#"{"drop_request":0.2,"duplicate":0.4,"delay_ms":[0,330],"replay":true}"#)
                .lasts(3000, 3000),
            DEPOSE.at(100, 300),
        ],
    ),
    // A leader removes itself and keeps running, and must neither campaign nor serve reads.
    recipe(
        "removed-leader-lingers",
        8,
        &[fault(MEMBERSHIP, Leader).with(LINGERS).lasts(1500, 1500)],
    ),
    // One change removes a majority that is cut off, so the other nodes must not commit it alone.
    recipe(
        "majority-is-removed",
        8,
        &[
            isolate(Majority).lasts(650, 690),
            fault(MEMBERSHIP, Majority).with(LINGERS).same_as(0).at(2, 2),
        ],
    ),
    // The sync of a new snapshot fails, so the snapshot must not replace the log.
    recipe(
        "snapshot-sync-fails",
        8,
        &[
            fault(DISK_ERROR, All).with(r#"{"syncs":"new-file"}"#).lasts(200, 200),
            fault(SNAPSHOT, All).at(10, 10),
        ],
    ),
    // A forwarded write arrives again after its client has made later ones.
    recipe(
        "old-calls-return",
        6,
        &[fault(MESSAGE, All).with(r#"{"duplicate":0.2,"replay":true}"#).lasts(1500, 1500)],
    ),
    // A leader leads again, meets the messages of its earlier term, and is cut off.
    recipe(
        "old-terms-return",
        8,
        &[
            fault(SNAPSHOT, Leader),
            HAND_OVER.at(200, 200),
            HAND_OVER.same_as(0).at(400, 400),
            fault(MESSAGE, All).with(r#"{"replay":true}"#).at(400, 400).lasts(600, 600),
            isolate(Leader).at(850, 1000).lasts(700, 750),
        ],
    ),
    // A node misses a membership change, and returns when the new member leads.
    recipe(
        "unknown-member-leads",
        8,
        &[
            isolate(Follower).lasts(1900, 1900),
            REPLACE.at(10, 10),
            HAND_OVER.same_as(1).before_heal(0, 300, 400),
        ],
    ),
    // All disks are full for a while; the nodes must notice the new space, and keep all that they acknowledged.
    recipe("disks-fill", 6, &[fault(DISK_FULL, All).lasts(2500, 3000)]),
    // All nodes restart, and reads queue up before the new leader has committed and applied its log.
    recipe(
        "slow-disks-start",
        6,
        &[
            fault(DISK_SLOW, All).with(r#"{"ms":50}"#).lasts(1600, 1600),
            fault(CRASH, All).with(TOGETHER).at(20, 100),
        ],
    ),
    // A leader that is no longer heard still receives answers to its earlier messages.
    recipe(
        "late-answers",
        6,
        &[
            fault(SLOW, Leader).with(r#"{"latency_ms":220}"#).lasts(1100, 1100),
            divide(OneWayOut, Leader).same_as(0).at(15, 300).lasts(900, 950),
        ],
    )
    .stirred(),
    // The wall clock of a paused leader is set back, and the leader resumes alone.
    recipe(
        "clock-back-in-pause",
        8,
        &[
            fault(PAUSE, Leader).with(r#"{"alone_percent":35}"#).lasts(1200, 1300),
            fault(CLOCK, Leader)
                .with(r#"{"step_ms":-5000}"#)
                .same_as(0)
                .at(30, 60)
                .lasts(1300, 1300),
        ],
    )
    .stirred(),
    // Clients repeat writes that were applied before a snapshot and a restart.
    recipe(
        "answers-lost-then-restart",
        8,
        &[
            fault(CLIENT_CUT, Leader).with(r#"{"held":"answers"}"#).lasts(400, 500),
            fault(SNAPSHOT, All).at(150, 200).sometimes(100),
            fault(KILL, Leader).at(300, 400),
        ],
    )
    .stirred(),
    // The leader crashes between the steps of a membership change.
    recipe(
        "leader-lost-in-change",
        8,
        &[
            delay(All).lasts(900, 900),
            REPLACE.at(5, 5),
            fault(KILL, Leader).at(110, 170).lasts(300, 450),
        ],
    )
    .stirred(),
    // A leader hands over, and hears only a minority while its successor takes writes.
    recipe(
        "successor-unnoticed",
        20,
        &[divide(OneWayIn, LeaderMinority).lasts(300, 325), HAND_OVER.at(1, 1)],
    ),
    // A leader gets the answers to its last heartbeats just before the others replace it.
    recipe(
        "last-answers-held",
        8,
        &[
            divide(OneWayIn, Leader).lasts(250, 250),
            divide(OneWayOut, Leader).same_as(0).at(20, 70).lasts(560, 560),
            divide(OneWayIn, Leader).same_as(0).at(274, 274).lasts(360, 360),
        ],
    ),
    // A deposed leader returns to a leader whose first append lies beyond the point where their logs part.
    recipe(
        "two-elections-missed",
        20,
        &[isolate(Leader).lasts(650, 690), HAND_OVER.before_heal(0, 100, 170)],
    ),
    // The target of a transfer campaigns only after the leader has given up and committed more.
    recipe(
        "transfer-arrives-late",
        20,
        &[fault(PAUSE, Follower).lasts(700, 750), HAND_OVER.same_as(0).at(1, 2)],
    ),
    // A leader that is cut off begins a membership change, and returns before its successor repeats it.
    recipe("change-is-overwritten", 20, &[isolate(Leader).lasts(400, 475), REPLACE.at(3, 3)]),
    // Nodes lose power while they install a snapshot, and restart again after they have repaired their files.
    recipe(
        "recovery-is-recovered",
        20,
        &[
            isolate(Followers).lasts(400, 450),
            fault(SNAPSHOT, Leader).before_heal(0, 60, 100),
            AFTER_RENAME.on(Followers).same_as(0).before_heal(0, 10, 10),
            fault(KILL, Followers).same_as(0).after(2, 100, 200),
        ],
    ),
    // The connection breaks while a snapshot arrives slowly.
    recipe(
        "snapshot-interrupted",
        20,
        &[
            isolate(Follower).lasts(350, 350),
            fault(SNAPSHOT, Leader).before_heal(0, 60, 100),
            fault(SLOW, Follower)
                .with(r#"{"bytes_per_second":250000}"#)
                .same_as(0)
                .before_heal(0, 20, 20)
                .lasts(600, 600),
            isolate(Follower).resetting().same_as(0).after(0, 250, 500),
        ],
    ),
    // All nodes restart while some lack the last entries, and no node knows that these are committed.
    recipe(
        "short-logs-campaign",
        12,
        &[isolate(Followers).lasts(350, 350), fault(CRASH, All).with(TOGETHER).at(150, 250)],
    ),
    // A node raises its term unnoticed, and returns to a leader of the term before.
    recipe(
        "candidate-unheard",
        20,
        &[
            fault(SLOW, Follower).with(r#"{"latency_ms":70}"#).lasts(250, 250),
            HAND_OVER.same_as(0).at(1, 1),
            divide(OneWayOut, Follower).resetting().same_as(0).at(110, 170).lasts(200, 225),
        ],
    ),
    // The connections of a leader break after it has taken requests, and before its answers arrive.
    recipe("answers-cut-off", 10, &[divide(OneWayOut, Leader).resetting().lasts(150, 175)]),
    // All nodes lose power while they write a snapshot or compact their logs.
    recipe("power-lost-in-snapshot", 20, &[AFTER_RENAME, fault(SNAPSHOT, All).at(5, 20)]),
    // A leader stops on a failed sync, and its followers commit the entries that it could not store.
    recipe(
        "leader-sync-fails",
        12,
        &[delay(All).lasts(400, 400), fault(DISK_ERROR, Leader).at(100, 150).lasts(200, 200)],
    ),
    // A deposed leader gets a snapshot that ends among its uncommitted entries.
    recipe(
        "snapshot-within-old-log",
        20,
        &[isolate(Leader).lasts(750, 750), fault(SNAPSHOT, Leader).before_heal(0, 100, 250)],
    ),
    // A minority misses only the last entries that a leader commits, and then competes in the election.
    recipe(
        "last-commit-missed",
        12,
        &[isolate(Followers).lasts(100, 100), isolate(Leader).at(40, 80).lasts(600, 625)],
    ),
    // A leader has a majority only if it counts a learner.
    recipe(
        "learner-without-majority",
        20,
        &[
            REPLACE.with(r#"{"learner_ms":700}"#).lasts(20, 20),
            isolate(Followers).at(550, 650).lasts(300, 300),
        ],
    ),
    // Archives are stopped while clients write, and must hold the last acknowledged writes.
    recipe(
        "archives-stop-under-load",
        12,
        &[fault(RESTORE, All).with(r#"{"mode":"follow","pause_ms":1}"#).lasts(6000, 6000)],
    ),
];
