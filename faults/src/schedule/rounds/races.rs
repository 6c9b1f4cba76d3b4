//! Short recipes that must hit a window of a few milliseconds. A batch of rounds holds each of them several times.

use super::recipes::{AT_CRASH_POINT, BRIEF, TOGETHER, with};
use crate::class_name;
use crate::network::link::Heal;
use crate::network::shape::PartitionShape::{Halves, Isolate, OneWayIn, OneWayOut};
use crate::schedule::recipes::{After, NOW, Recipe, Start, Step, delay, divide, step};
use crate::target::Target::{All, Follower, Followers, Leader, LeaderMinority};

const STAYS_LEARNER: &str = r#"{"learner_ms":700}"#;

pub(super) static RACES: &[Recipe] = &[
    Recipe {
        name: "successor-unnoticed",
        about: "a leader hands over, and hears only a minority while its successor takes writes",
        start: Start::End,
        steps: &[
            divide(OneWayIn, LeaderMinority, NOW, (300, 400)),
            step(class_name::TRANSFER, Follower, After(1, 1), BRIEF),
        ],
    },
    Recipe {
        name: "last-answers-held",
        about: "a leader gets the answers to its last heartbeats just before the others replace it",
        start: Start::End,
        steps: &[
            divide(OneWayIn, Leader, NOW, (250, 250)),
            divide(OneWayOut, Leader, After(20, 70), (560, 560)).same_as(0),
            divide(OneWayIn, Leader, After(274, 274), (360, 360)).same_as(0),
        ],
    },
    Recipe {
        name: "long-log-campaigns",
        about: "a deposed leader returns with a long uncommitted log, while its successor has committed only a little",
        start: Start::End,
        steps: &[
            divide(Halves, Leader, NOW, (480, 700)),
            divide(Isolate, Leader, After(5, 60), (600, 700)).before_heal_of(0),
        ],
    },
    Recipe {
        name: "two-elections-missed",
        about: "a deposed leader returns to a leader whose first append lies beyond the point where their logs part",
        start: Start::End,
        steps: &[
            divide(Isolate, Leader, NOW, (650, 800)),
            step(class_name::TRANSFER, Follower, After(100, 170), BRIEF).before_heal_of(0),
        ],
    },
    Recipe {
        name: "transfer-arrives-late",
        about: "the target of a transfer campaigns only after the leader has given up and committed more",
        start: Start::End,
        steps: &[
            step(class_name::PAUSE, Follower, NOW, (700, 900)),
            step(class_name::TRANSFER, Follower, After(1, 2), BRIEF).same_as(0),
        ],
    },
    Recipe {
        name: "change-is-overwritten",
        about: "a leader that is cut off begins a membership change, and returns before its successor repeats it",
        start: Start::End,
        steps: &[
            divide(Isolate, Leader, NOW, (400, 700)),
            step(class_name::MEMBERSHIP, Follower, After(3, 3), BRIEF),
        ],
    },
    Recipe {
        name: "recovery-is-recovered",
        about: "nodes lose power while they install a snapshot, and restart again after they have repaired their files",
        start: Start::End,
        steps: &[
            divide(Isolate, Followers, NOW, (400, 600)),
            step(class_name::SNAPSHOT, Leader, After(60, 100), BRIEF).before_heal_of(0),
            with(AT_CRASH_POINT, step(class_name::POWER_LOSS, Followers, After(10, 10), BRIEF))
                .same_as(0)
                .before_heal_of(0),
            step(class_name::KILL, Followers, After(100, 200), BRIEF).same_as(0).once_healed(2),
        ],
    },
    Recipe {
        name: "snapshot-interrupted",
        about: "the connection breaks while a snapshot arrives slowly",
        start: Start::End,
        steps: &[
            divide(Isolate, Follower, NOW, (350, 350)),
            step(class_name::SNAPSHOT, Leader, After(60, 100), BRIEF).before_heal_of(0),
            with(
                r#"{"bytes_per_second":250000}"#,
                step(class_name::SLOW, Follower, After(20, 20), (600, 600)),
            )
            .same_as(0)
            .before_heal_of(0),
            Step {
                heal: Some(Heal::Cut),
                ..divide(Isolate, Follower, After(250, 500), BRIEF).same_as(0).once_healed(0)
            },
        ],
    },
    Recipe {
        name: "short-logs-campaign",
        about: "all nodes restart while some lack the last entries, and no node knows that these are committed",
        start: Start::End,
        steps: &[
            divide(Isolate, Followers, NOW, (350, 350)),
            with(TOGETHER, step(class_name::CRASH, All, After(150, 250), BRIEF)),
        ],
    },
    Recipe {
        name: "candidate-unheard",
        about: "a node raises its term unnoticed, and returns to a leader of the term before",
        start: Start::End,
        steps: &[
            with(r#"{"latency_ms":70}"#, step(class_name::SLOW, Follower, NOW, (250, 250))),
            step(class_name::TRANSFER, Follower, After(1, 1), BRIEF).same_as(0),
            Step {
                heal: Some(Heal::Cut),
                ..divide(OneWayOut, Follower, After(110, 170), (200, 300)).same_as(0)
            },
        ],
    },
    Recipe {
        name: "answers-cut-off",
        about: "the connections of a leader break after it has taken requests, and before its answers arrive",
        start: Start::End,
        steps: &[Step { heal: Some(Heal::Cut), ..divide(OneWayOut, Leader, NOW, (150, 250)) }],
    },
    Recipe {
        name: "power-lost-in-snapshot",
        about: "all nodes lose power while they write a snapshot or compact their logs",
        start: Start::End,
        steps: &[
            with(AT_CRASH_POINT, step(class_name::POWER_LOSS, All, NOW, BRIEF)),
            step(class_name::SNAPSHOT, All, After(5, 20), BRIEF),
        ],
    },
    Recipe {
        name: "leader-sync-fails",
        about: "a leader stops on a failed sync, and its followers commit the entries that it could not store",
        start: Start::End,
        steps: &[
            delay(All, NOW, (400, 400)),
            step(class_name::DISK_ERROR, Leader, After(100, 150), (200, 200)),
        ],
    },
    Recipe {
        name: "snapshot-within-old-log",
        about: "a deposed leader gets a snapshot that ends among its uncommitted entries",
        start: Start::End,
        steps: &[
            divide(Isolate, Leader, NOW, (750, 750)),
            step(class_name::SNAPSHOT, Leader, After(100, 250), BRIEF).before_heal_of(0),
        ],
    },
    Recipe {
        name: "last-commit-missed",
        about: "a minority misses only the last entries that a leader commits, and then competes in the election",
        start: Start::End,
        steps: &[
            divide(Isolate, Followers, NOW, (100, 100)),
            divide(Isolate, Leader, After(40, 80), (600, 700)),
        ],
    },
    Recipe {
        name: "learner-without-majority",
        about: "a leader has a majority only if it counts a learner",
        start: Start::End,
        steps: &[
            with(STAYS_LEARNER, step(class_name::MEMBERSHIP, Follower, NOW, (20, 20))),
            divide(Isolate, Followers, After(550, 650), (300, 300)),
        ],
    },
    Recipe {
        name: "archives-stop-under-load",
        about: "archives are stopped while clients write, and must hold the last acknowledged writes",
        start: Start::End,
        steps: &[with(
            r#"{"mode":"follow","pause_ms":1}"#,
            step(class_name::RESTORE, All, NOW, (6000, 6000)),
        )],
    },
];
