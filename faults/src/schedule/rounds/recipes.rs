//! The recipes that only rounds use. Most of them briefly leave no majority. A schedule with fixed times allows that
//! for a single fault, but not for a combination.

use crate::network::shape::PartitionShape::{Halves, Isolate, OneWayIn, OneWayOut};
use crate::schedule::recipes::{After, NOW, Recipe, Start, Step, delay, divide, step};
use crate::target::Target::{All, Follower, Followers, Leader, LeaderMinority};

/// The range for the duration of a fault that takes effect immediately, in milliseconds.
const BRIEF: (u64, u64) = (100, 200);
const TOGETHER: &str = r#"{"kind":"together"}"#;

const fn with(how: &'static str, step: Step) -> Step {
    Step { how, ..step }
}

pub(super) static RECIPES: &[Recipe] = &[
    Recipe {
        name: "power-lost-twice",
        about: "all nodes lose power, and again after they have written behind the torn ends of their logs",
        start: Start::AnyTime,
        steps: &[
            with(r#"{"slow_ms":150,"torn":"sectors"}"#, step("power-loss", All, NOW, BRIEF)),
            step("power-loss", All, After(200, 600), BRIEF).once_healed(0),
        ],
    },
    Recipe {
        name: "power-lost-in-snapshot",
        about: "all nodes lose power while they write a snapshot or compact their logs",
        start: Start::AnyTime,
        steps: &[step("power-loss", All, NOW, BRIEF), step("snapshot", All, After(5, 150), BRIEF)],
    },
    Recipe {
        name: "power-lost-in-election",
        about: "all nodes lose power while they store their votes",
        start: Start::AnyTime,
        steps: &[
            step("power-loss", All, NOW, BRIEF),
            step("transfer", Follower, After(0, 10), BRIEF),
        ],
    },
    Recipe {
        name: "slow-disks-vote",
        about: "votes and entries take long to reach the disks, and must not count before",
        start: Start::AnyTime,
        steps: &[
            with(r#"{"ms":130}"#, step("disk-slow", All, NOW, (1500, 1900))),
            step("transfer", Follower, After(100, 300), BRIEF),
        ],
    },
    Recipe {
        name: "leader-disk-decides",
        about: "a majority is only reached with the slow disk of the leader",
        start: Start::AnyTime,
        steps: &[
            divide(Isolate, Followers, NOW, (800, 1200)),
            step("power-loss", Leader, After(50, 150), (400, 1200)),
        ],
    },
    Recipe {
        name: "corrected-log-restarts",
        about: "a deposed leader restarts right after its log was corrected",
        start: Start::AnyTime,
        steps: &[
            divide(Isolate, Leader, NOW, (700, 1100)),
            step("kill", Follower, After(50, 300), BRIEF).same_as(0).once_healed(0),
        ],
    },
    Recipe {
        name: "installed-snapshot-restarts",
        about: "a deposed leader gets a snapshot in place of its log, and loses power",
        start: Start::AnyTime,
        steps: &[
            divide(Isolate, Leader, NOW, (2200, 2600)),
            step("snapshot", Leader, After(100, 200), BRIEF).before_heal_of(0),
            with(
                r#"{"slow_ms":40,"torn":"nothing"}"#,
                step("power-loss", Follower, After(0, 300), BRIEF).same_as(0).once_healed(0),
            ),
        ],
    },
    Recipe {
        name: "snapshot-interrupted",
        about: "the connection breaks while a snapshot arrives slowly",
        start: Start::End,
        steps: &[
            step("kill", Follower, NOW, (1800, 2200)),
            step("snapshot", Leader, After(100, 200), BRIEF).before_heal_of(0),
            with(
                r#"{"bytes_per_second":20000}"#,
                step("slow", Follower, After(20, 50), (900, 900)),
            )
            .same_as(0)
            .before_heal_of(0),
            with(
                r#"{"accept":"reset","established":"reset"}"#,
                step("unreachable", Follower, After(200, 500), BRIEF).same_as(0).once_healed(0),
            ),
        ],
    },
    Recipe {
        name: "snapshot-overtaken",
        about: "a snapshot is held up until the next leader has brought its receiver up to date",
        start: Start::AnyTime,
        steps: &[
            step("kill", Follower, NOW, (1800, 2200)),
            step("snapshot", Leader, After(100, 200), BRIEF).before_heal_of(0),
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
                step("unreachable", Follower, NOW, (700, 1100)),
            ),
            step("transfer", Follower, After(2, 100), BRIEF).same_as(0),
        ],
    },
    Recipe {
        name: "short-logs-campaign",
        about: "all nodes restart while some lack the last entries, and no node knows that these are committed",
        start: Start::End,
        steps: &[
            divide(Isolate, Followers, NOW, (350, 350)),
            with(TOGETHER, step("crash", All, After(150, 250), BRIEF)),
            divide(Isolate, Followers, After(1600, 1600), (350, 350)),
            with(TOGETHER, step("crash", All, After(1750, 1850), BRIEF)),
        ],
    },
    Recipe {
        name: "late-answers",
        about: "a leader that is no longer heard still receives answers to its earlier messages",
        start: Start::AnyTime,
        steps: &[
            with(r#"{"latency_ms":220}"#, step("slow", Leader, NOW, (1100, 1100))),
            divide(OneWayOut, Leader, After(15, 300), (900, 1100)).same_as(0),
        ],
    },
    Recipe {
        name: "clock-back-in-pause",
        about: "the wall clock of a paused leader is set back, and the leader resumes alone",
        start: Start::AnyTime,
        steps: &[
            with(r#"{"alone_percent":35}"#, step("pause", Leader, NOW, (1200, 1600))),
            with(r#"{"step_ms":-5000}"#, step("clock", Leader, After(30, 60), (1300, 1300)))
                .same_as(0),
        ],
    },
    Recipe {
        name: "answers-lost-then-restart",
        about: "clients repeat writes that were applied before a snapshot and a restart",
        start: Start::AnyTime,
        steps: &[
            with(r#"{"held":"answers"}"#, step("client-cut", Leader, NOW, (400, 800))),
            step("snapshot", All, After(150, 200), BRIEF),
            step("kill", Leader, After(300, 400), BRIEF),
        ],
    },
    Recipe {
        name: "leader-lost-in-change",
        about: "the leader crashes between the steps of a membership change",
        start: Start::AnyTime,
        steps: &[
            delay(All, NOW, (900, 900)),
            step("membership", Follower, After(5, 5), BRIEF),
            step("kill", Leader, After(110, 170), (300, 900)),
        ],
    },
];

/// Short recipes that must hit a window of a few milliseconds. A deck holds each of them several times.
pub(super) static RACES: &[Recipe] = &[
    Recipe {
        name: "successor-unnoticed",
        about: "a leader hands over, and hears only a minority while its successor takes writes",
        start: Start::End,
        steps: &[
            divide(OneWayIn, LeaderMinority, NOW, (300, 400)),
            step("transfer", Follower, After(1, 1), BRIEF),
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
            step("transfer", Follower, After(100, 170), BRIEF).before_heal_of(0),
        ],
    },
    Recipe {
        name: "transfer-arrives-late",
        about: "the target of a transfer campaigns only after the leader has given up and committed more",
        start: Start::End,
        steps: &[
            step("pause", Follower, NOW, (700, 900)),
            step("transfer", Follower, After(1, 2), BRIEF).same_as(0),
        ],
    },
    Recipe {
        name: "change-is-overwritten",
        about: "a leader that is cut off begins a membership change, and returns before its successor repeats it",
        start: Start::End,
        steps: &[
            divide(Isolate, Leader, NOW, (400, 700)),
            step("membership", Follower, After(3, 3), BRIEF),
        ],
    },
    Recipe {
        name: "recovery-is-recovered",
        about: "nodes crash between two syncs of a snapshot, and again after they have repaired their files",
        start: Start::End,
        steps: &[
            with(r#"{"ms":240}"#, step("disk-slow", Followers, NOW, (600, 600))),
            step("snapshot", All, After(10, 100), BRIEF),
            step("kill", Followers, After(350, 550), BRIEF).same_as(0),
            step("kill", Followers, After(1200, 1300), BRIEF).same_as(0),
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
        about: "a node joins while the voters have no majority",
        start: Start::AnyTime,
        steps: &[
            step("membership", Follower, NOW, (300, 300)),
            divide(Isolate, Followers, After(330, 520), (600, 700)),
        ],
    },
];
