//! Recipes that come early in each batch. Most of them briefly leave no majority, so only a system that survives an
//! outage gets them.

use crate::class_name;
use crate::network::shape::PartitionShape::{Isolate, OneWayOut};
use crate::schedule::recipes::{After, NOW, Recipe, Start, Step, delay, divide, step};
use crate::target::Target::{All, Follower, Followers, Leader, Majority};

/// The range for the duration of a fault that takes effect immediately, in milliseconds.
pub(super) const BRIEF: (u64, u64) = (100, 200);
pub(super) const TOGETHER: &str = r#"{"kind":"together"}"#;
pub(super) const AT_CRASH_POINT: &str = r#"{"slow_ms":0,"torn":"nothing","after_rename_ms":600}"#;
const LINGERS: &str = r#"{"lingers":true}"#;

pub(super) const fn with(how: &'static str, step: Step) -> Step {
    Step { how, ..step }
}

pub(super) static RECIPES: &[Recipe] = &[
    Recipe {
        name: "power-lost-twice",
        about: "all nodes lose power, and again after they have written behind the torn ends of their logs",
        start: Start::AnyTime,
        steps: &[
            with(
                r#"{"slow_ms":150,"torn":"sectors"}"#,
                step(class_name::POWER_LOSS, All, NOW, BRIEF),
            ),
            step(class_name::POWER_LOSS, All, After(200, 600), BRIEF).once_healed(0),
        ],
    },
    Recipe {
        name: "power-lost-in-election",
        about: "all nodes lose power while they store their votes",
        start: Start::AnyTime,
        steps: &[
            step(class_name::POWER_LOSS, All, NOW, BRIEF),
            step(class_name::TRANSFER, Follower, After(0, 10), BRIEF),
        ],
    },
    Recipe {
        name: "slow-disks-vote",
        about: "votes and entries take long to reach the disks, and must not count before",
        start: Start::AnyTime,
        steps: &[
            with(r#"{"ms":130}"#, step(class_name::DISK_SLOW, All, NOW, (1500, 1900))),
            step(class_name::TRANSFER, Follower, After(100, 300), BRIEF),
        ],
    },
    Recipe {
        name: "leader-disk-decides",
        about: "a majority is only reached with the slow disk of the leader",
        start: Start::AnyTime,
        steps: &[
            divide(Isolate, Followers, NOW, (800, 1200)),
            step(class_name::POWER_LOSS, Leader, After(50, 150), (400, 1200)),
        ],
    },
    Recipe {
        name: "installed-snapshot-restarts",
        about: "a deposed leader gets a snapshot in place of its log, and loses power",
        start: Start::AnyTime,
        steps: &[
            divide(Isolate, Leader, NOW, (900, 1200)),
            step(class_name::SNAPSHOT, Leader, After(100, 200), BRIEF).before_heal_of(0),
            with(AT_CRASH_POINT, step(class_name::POWER_LOSS, Follower, After(10, 10), BRIEF))
                .same_as(0)
                .before_heal_of(0),
        ],
    },
    Recipe {
        name: "snapshot-overtaken",
        about: "a snapshot is held up until the next leader has brought its receiver up to date",
        start: Start::AnyTime,
        steps: &[
            step(class_name::KILL, Follower, NOW, (500, 700)),
            step(class_name::SNAPSHOT, Leader, After(100, 200), BRIEF).before_heal_of(0),
            delay(Leader, After(20, 50), (700, 700)).before_heal_of(0),
            divide(Isolate, Leader, After(0, 350), (900, 1300)).once_healed(0),
        ],
    },
    Recipe {
        name: "transfer-to-absent-node",
        about: "the target of a leadership transfer is down from the start",
        start: Start::End,
        steps: &[
            with(
                r#"{"accept":"reset","established":"reset"}"#,
                step(class_name::UNREACHABLE, Follower, NOW, (700, 1100)),
            ),
            step(class_name::TRANSFER, Follower, After(2, 100), BRIEF).same_as(0),
        ],
    },
    Recipe {
        name: "syncs-fail-everywhere",
        about: "no disk writes anything, and every node must stop instead of trusting a second sync",
        start: Start::AnyTime,
        steps: &[with(r#"{"syncs":"every"}"#, step(class_name::DISK_ERROR, All, NOW, (400, 600)))],
    },
    Recipe {
        name: "elections-in-disorder",
        about: "messages are so late that votes and answers of earlier terms arrive in later ones",
        start: Start::End,
        steps: &[
            with(
                r#"{"drop_request":0.2,"duplicate":0.4,"delay_ms":[0,330],"replay":true}"#,
                step(class_name::MESSAGE, All, NOW, (3000, 3000)),
            ),
            step(class_name::TRANSFER, Follower, After(100, 300), BRIEF),
        ],
    },
    Recipe {
        name: "removed-leader-lingers",
        about: "a leader removes itself and keeps running, and must neither campaign nor serve reads",
        start: Start::End,
        steps: &[with(LINGERS, step(class_name::MEMBERSHIP, Leader, NOW, (1500, 1500)))],
    },
    Recipe {
        name: "majority-is-removed",
        about: "one change removes a majority that is cut off, so the other nodes must not commit it alone",
        start: Start::End,
        steps: &[
            divide(Isolate, Majority, NOW, (650, 800)),
            with(LINGERS, step(class_name::MEMBERSHIP, Majority, After(2, 2), BRIEF)).same_as(0),
        ],
    },
    Recipe {
        name: "snapshot-sync-fails",
        about: "the sync of a new snapshot fails, so the snapshot must not replace the log",
        start: Start::End,
        steps: &[
            with(r#"{"syncs":"new-file"}"#, step(class_name::DISK_ERROR, All, NOW, (200, 200))),
            step(class_name::SNAPSHOT, All, After(10, 10), BRIEF),
        ],
    },
    Recipe {
        name: "old-calls-return",
        about: "a forwarded write arrives again after its client has made later ones",
        start: Start::End,
        steps: &[with(
            r#"{"duplicate":0.2,"replay":true}"#,
            step(class_name::MESSAGE, All, NOW, (1500, 1500)),
        )],
    },
    Recipe {
        name: "old-terms-return",
        about: "a leader leads again, meets the messages of its earlier term, and is cut off",
        start: Start::End,
        steps: &[
            step(class_name::SNAPSHOT, Leader, NOW, BRIEF),
            step(class_name::TRANSFER, Follower, After(200, 200), BRIEF),
            step(class_name::TRANSFER, Follower, After(400, 400), BRIEF).same_as(0),
            with(r#"{"replay":true}"#, step(class_name::MESSAGE, All, After(400, 400), (600, 600))),
            divide(Isolate, Leader, After(850, 1000), (700, 900)),
        ],
    },
    Recipe {
        name: "unknown-member-leads",
        about: "a node misses a membership change, and returns when the new member leads",
        start: Start::End,
        steps: &[
            divide(Isolate, Follower, NOW, (1900, 1900)),
            step(class_name::MEMBERSHIP, Follower, After(10, 10), BRIEF),
            step(class_name::TRANSFER, Follower, After(300, 400), BRIEF)
                .same_as(1)
                .before_heal_of(0),
        ],
    },
    Recipe {
        name: "disks-fill-and-clear",
        about: "all disks are full for a while, and the nodes must notice without a restart that there is space again",
        start: Start::End,
        steps: &[with(r#"{"restart":false}"#, step(class_name::DISK_FULL, All, NOW, (2400, 2400)))],
    },
    Recipe {
        name: "full-disks-restart",
        about: "all nodes restart after their disks were full, and must have everything that they acknowledged",
        start: Start::End,
        steps: &[with(r#"{"restart":true}"#, step(class_name::DISK_FULL, All, NOW, (3000, 3000)))],
    },
    Recipe {
        name: "slow-disks-start",
        about: "all nodes restart, and reads queue up before the new leader has committed and applied its log",
        start: Start::End,
        steps: &[
            with(r#"{"ms":50}"#, step(class_name::DISK_SLOW, All, NOW, (1600, 1600))),
            with(TOGETHER, step(class_name::CRASH, All, After(20, 100), BRIEF)),
        ],
    },
    Recipe {
        name: "late-answers",
        about: "a leader that is no longer heard still receives answers to its earlier messages",
        start: Start::AnyTime,
        steps: &[
            with(r#"{"latency_ms":220}"#, step(class_name::SLOW, Leader, NOW, (1100, 1100))),
            divide(OneWayOut, Leader, After(15, 300), (900, 1100)).same_as(0),
        ],
    },
    Recipe {
        name: "clock-back-in-pause",
        about: "the wall clock of a paused leader is set back, and the leader resumes alone",
        start: Start::AnyTime,
        steps: &[
            with(r#"{"alone_percent":35}"#, step(class_name::PAUSE, Leader, NOW, (1200, 1600))),
            with(
                r#"{"step_ms":-5000}"#,
                step(class_name::CLOCK, Leader, After(30, 60), (1300, 1300)),
            )
            .same_as(0),
        ],
    },
    Recipe {
        name: "answers-lost-then-restart",
        about: "clients repeat writes that were applied before a snapshot and a restart",
        start: Start::AnyTime,
        steps: &[
            with(r#"{"held":"answers"}"#, step(class_name::CLIENT_CUT, Leader, NOW, (400, 800))),
            step(class_name::SNAPSHOT, All, After(150, 200), BRIEF),
            step(class_name::KILL, Leader, After(300, 400), BRIEF),
        ],
    },
    Recipe {
        name: "leader-lost-in-change",
        about: "the leader crashes between the steps of a membership change",
        start: Start::AnyTime,
        steps: &[
            delay(All, NOW, (900, 900)),
            step(class_name::MEMBERSHIP, Follower, After(5, 5), BRIEF),
            step(class_name::KILL, Leader, After(110, 170), (300, 900)),
        ],
    },
];
