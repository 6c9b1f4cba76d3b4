//! The table of recipes. A new recipe is one row in any of these files.
//!
//! The rows here fit most systems. `consensus` aims at single steps of elections, snapshots and changes of members, and
//! `shards` at transactions across shards. `faults/DESIGN.md` names the bugs that need each kind of row.

mod consensus;
mod shards;

use super::recipe::Choice::{FirstOf, Maintenance, OneOf, Subject, Theme};
use super::recipe::Length::{AnyMagnitude, Brief, Long, Longest, Throughout};
use super::recipe::{Need, Recipe, Step, Wait, Work, any, delay, divide, fault, isolate, recipe};
use crate::class_name::{
    CRASH, DISK_HANG, DISK_SLOW, KILL, MESSAGE, PACKET_LOSS, PACKET_REORDER, PAUSE, POWER_LOSS,
    RESTORE, SLOW, STARVE, TRANSFER,
};
use crate::entry::LoadMix::{Contention, Growth};
use crate::moments::Moment;
use crate::network::shape::PartitionShape::{Halves, OneWayOut};
use crate::schedule::Round;
use crate::target::Target::{All, Follower, Followers, Leader, LeaderMinority, Minority, One};

/// Returns all recipes except [`ONE_CLASS`].
pub(super) fn all() -> impl Iterator<Item = &'static Recipe> {
    [GENERAL, RAFT, consensus::RECIPES, shards::RECIPES].into_iter().flatten()
}

/// The recipe that has a row for each class of the run.
pub(super) static ONE_CLASS: Recipe = recipe("", 2, &[any(Subject).length(Brief)]);

/// The steps that follow those of a [stirred](Recipe::is_stirred) recipe. A node reads its files only at a start, and the
/// next snapshot would replace the files that a faulty recovery has damaged.
pub(super) static STIRRING: [Step; 2] = [
    fault(KILL, Follower).same_as(0).after(LAST, 60, 300).lasts(40, 40).sometimes(30),
    DELAYS.sometimes(45),
];

pub(super) const FOLLOWER_CUT: &str = "follower-cut";
pub(super) const LONG_ABSENCE: &str = "long-absence";

/// Stands for the index of the step before.
const LAST: usize = usize::MAX;

/// Replaces the leader.
const DEPOSE: Step = any(OneOf(&[
    (35, isolate(Leader)),
    (20, divide(Halves, Leader)),
    (10, divide(OneWayOut, Leader)),
    (15, fault(KILL, Leader)),
    (10, fault(PAUSE, Leader)),
    (10, fault(TRANSFER, Follower)),
]))
.lasts(600, 900);

/// Replaces the leader, which keeps its connections and is back as soon as the fault ends.
const SILENCE: Step = any(OneOf(&[(2, isolate(Leader)), (1, fault(PAUSE, Leader))]));

/// Keeps followers from the others. What was sent to them meanwhile is lost.
const ABSENCE: Step = any(OneOf(&[
    (2, isolate(Followers).resetting()),
    (1, fault(KILL, Followers)),
    (1, fault(PAUSE, Followers)),
]));

/// Ends a process, which restarts at once.
const BRIEF_CRASH: Step =
    any(OneOf(&[(3, fault(KILL, One)), (2, fault(POWER_LOSS, One))])).lasts(30, 30);

/// A crash of one node, or of so many that the others cannot repair what it loses.
const WIDE_CRASH: Step = any(OneOf(&[
    (4, fault(KILL, One)),
    (2, fault(KILL, Minority)),
    (2, fault(KILL, All)),
    (4, fault(POWER_LOSS, One)),
    (3, fault(POWER_LOSS, Minority)),
    (5, fault(POWER_LOSS, All)),
]))
.lasts(30, 30);

/// Without delays, loopback and disks are so fast that a step of the protocol ends before a fault can interrupt it.
const DELAYS: Step = any(OneOf(&[
    (30, fault(SLOW, All).with(r#"{"latency_ms":30,"jitter_ms":15}"#)),
    (30, fault(SLOW, All).with(r#"{"latency_ms":60,"jitter_ms":30}"#)),
    (30, fault(DISK_SLOW, All).with(r#"{"ms":80}"#)),
    (25, fault(MESSAGE, All)),
]))
.length(Throughout);

/// Delays all messages. Otherwise the first candidate has won before a second one begins.
const SLOW_ELECTIONS: Step =
    any(OneOf(&[(3, delay(All)), (1, fault(MESSAGE, All).with(r#"{"delay_ms":[0,330]}"#))]))
        .length(Throughout)
        .sometimes(100);

/// A fault under which a cluster goes on serving.
const MILD: Step = any(OneOf(&[
    (3, fault(SLOW, One)),
    (3, fault(MESSAGE, All)),
    (2, fault(DISK_SLOW, One)),
    (1, fault(PACKET_LOSS, One)),
    (1, fault(PACKET_REORDER, One)),
    (1, fault(STARVE, One)),
]));

const ACTION: Step = any(Theme).length(AnyMagnitude);

/// Keeps a long absence from being a long time without other faults.
const MEANWHILE: Step = ACTION.on(Leader).every(4000);

/// Takes the leader away with the rest of the largest minority. Only a kill restarts nodes, so it is the last choice.
const LOSS_OF_MINORITY: Step = any(FirstOf(&[
    isolate(LeaderMinority),
    fault(PAUSE, LeaderMinority),
    fault(KILL, LeaderMinority),
]));

/// Deposes each leader as its predecessor returns, so the nodes hold unfinished work of several leaders.
const SUCCESSION: &[Step] = &[
    DEPOSE.at(100, 200).lasts(750, 1250),
    DEPOSE.before_heal(LAST, 10, 100).lasts(750, 1250),
    DEPOSE.before_heal(LAST, 10, 100).lasts(750, 1250).sometimes(90),
    DEPOSE.before_heal(LAST, 10, 100).lasts(750, 1250).sometimes(90),
    fault(KILL, Follower).inside(0).lasts(40, 40).sometimes(40),
    fault(KILL, Follower).inside(2).lasts(40, 40).sometimes(40),
    SLOW_ELECTIONS,
];

/// Lets each leader return during the election. All nodes then vote, so rival candidates can each hope for a majority.
const CONTESTS: &[Step] = &[
    SILENCE.at(100, 200).lasts(300, 650),
    SILENCE.after(LAST, 300, 650).lasts(300, 650),
    SILENCE.after(LAST, 300, 650).lasts(300, 650),
    SILENCE.after(LAST, 300, 650).lasts(300, 650).sometimes(90),
    SILENCE.after(LAST, 300, 650).lasts(300, 650).sometimes(90),
    SILENCE.after(LAST, 300, 650).lasts(300, 650).sometimes(90),
    SLOW_ELECTIONS,
];

/// Cuts off the leader while no other node can replace it, and then deposes its successor. If a leader is lost alone,
/// its successor soon buries its unfinished work under new work.
const FOLLOWERS_RETURN_FIRST: &[Step] = &[
    isolate(Leader).resetting().at(100, 100).lasts(1750, 2250),
    ABSENCE.at(100, 100).lasts(500, 1000),
    isolate(Leader).resetting().at_new_leader(Some(1), 60, 500).lasts(1500, 1500),
    isolate(Leader).resetting().at_new_leader(Some(0), 60, 500).lasts(500, 500).sometimes(60),
];

static GENERAL: &[Recipe] = &[
    // The first of these rows that a run has measures the failover time.
    recipe(Round::FAILOVER, 20, &[isolate(Leader).lasts(1000, 1250)]).needs(Need::Leader).owed(),
    recipe(Round::FAILOVER, 25, &[fault(PAUSE, Leader).lasts(1000, 1250)])
        .needs(Need::Leader)
        .owed(),
    recipe(Round::FAILOVER, 15, &[fault(KILL, Leader).lasts(1000, 1250)])
        .needs(Need::Leader)
        .owed(),
    recipe(Round::FAILOVER, 8, &[LOSS_OF_MINORITY.lasts(1000, 1250)]).needs(Need::Minority).owed(),
    // These two are never drawn. A roll call plays the first that the run has.
    recipe(Round::ROLL_CALL, 0, &[LOSS_OF_MINORITY.lasts(500, 500)]).needs(Need::Minority),
    recipe(Round::ROLL_CALL, 0, &[LOSS_OF_MINORITY.on(Leader).lasts(500, 500)]).needs(Need::Leader),
    // Loses the writes that were acknowledged just before. The time varies, so that it meets any phase of a periodic flush.
    recipe(
        Round::OUTAGE,
        30,
        &[any(FirstOf(&[
            fault(POWER_LOSS, All).with(r#"{"slow_ms":200}"#),
            fault(CRASH, All).with(consensus::TOGETHER),
            fault(KILL, All),
        ]))
        .at(300, 1000)
        .lasts(100, 100)],
    )
    .needs(Need::Outage)
    .unscaled()
    .owed(),
    // A follower that is cut off returns stale values at once or never.
    recipe(FOLLOWER_CUT, 3, &[isolate(Follower).lasts(1500, 2000)]).owed(),
    recipe("orderly-stop", 1, &[fault(KILL, One).with(r#"{"orderly":true}"#)])
        .needs(Need::Shutdown)
        .unscaled()
        .owed(),
    // Knows no bug: a few random classes meet in any order, without a recovery between them.
    recipe(
        "burst",
        110,
        &[
            ACTION.at(15, 200),
            ACTION.inside(0).near(0).sometimes(80),
            ACTION.inside(0).near(LAST).sometimes(40),
            ACTION.after(0, 0, 150).near(0).sometimes(80),
            ACTION.inside(LAST).near(LAST).sometimes(60),
            ACTION.after(LAST, 0, 150).near(LAST).sometimes(50),
            BRIEF_CRASH.inside(LAST).near(LAST).awaiting(Wait::Provoked(400)).sometimes(60),
            any(Maintenance).length(Throughout).sometimes(30),
            MILD.length(Throughout).sometimes(30),
        ],
    )
    .under(Work::Random)
    .unscaled(),
    recipe("strike", 25, &[WIDE_CRASH.at(100, 100).awaiting(Wait::Untried)])
        .under(Work::Heavy(Growth))
        .unscaled(),
    recipe("strike-in-restart", 7, &[BRIEF_CRASH.at(100, 100).awaiting(Wait::Restart)])
        .under(Work::Heavy(Growth))
        .unscaled(),
    // Much maintenance makes only the writes that a node makes all the time, so one row crashes it by the clock.
    recipe(
        "maintenance",
        30,
        &[any(Maintenance).at(200, 200), BRIEF_CRASH.same_as(0).at(202, 350)],
    )
    .under(Work::Random)
    .unscaled(),
    recipe(
        "strike-in-maintenance",
        30,
        &[
            any(Maintenance).at(200, 200),
            BRIEF_CRASH.same_as(0).at(200, 200).awaiting(Wait::Provoked(800)),
        ],
    )
    .under(Work::Random)
    .unscaled(),
    // After a long absence, most systems send a follower their whole state. Clients see that state only if it leads.
    recipe("absence", 7, &[ABSENCE.length(Long), DEPOSE.after(0, 150, 600), MEANWHILE])
        .under(Work::Heavy(Growth)),
    // Outlasts the server's own timers and buffers. A node that is cut off keeps running, so its timers expire too.
    // A long run plays this row once, and never draws it.
    recipe(
        LONG_ABSENCE,
        0,
        &[
            any(FirstOf(&[
                isolate(Follower).resetting(),
                fault(PAUSE, Follower),
                fault(KILL, Follower),
            ]))
            .length(Longest),
            MEANWHILE,
        ],
    )
    .under(Work::Heavy(Growth))
    .unscaled(),
    recipe(
        "strike-in-catch-up",
        10,
        &[
            ABSENCE.length(Long),
            BRIEF_CRASH.same_as(0).after(0, 0, 0).awaiting(Wait::Provoked(2000)),
        ],
    )
    .under(Work::Heavy(Growth))
    .unscaled(),
    recipe("succession", 40, SUCCESSION).needs(Need::Leader).under(Work::Heavy(Growth)),
    recipe("contests", 45, CONTESTS).needs(Need::Leader).under(Work::Heavy(Contention)),
    // Few elections go wrong, so a system on which they take little time gets many more.
    recipe("succession", 150, SUCCESSION).needs(Need::QuickFailover).under(Work::Heavy(Growth)),
    recipe("contests", 150, CONTESTS).needs(Need::QuickFailover).under(Work::Heavy(Contention)),
    recipe("followers-return-first", 50, FOLLOWERS_RETURN_FIRST).under(Work::Heavy(Growth)),
    // A minority misses writes, and returns as all others crash. Only one of these restarts, and must have kept the writes.
    recipe(
        "swap",
        8,
        &[
            fault(KILL, Followers).at(100, 100).lasts(550, 550),
            fault(KILL, LeaderMinority).at(620, 620).lasts(1800, 1800),
            BRIEF_CRASH.at(621, 621).lasts(250, 250),
        ],
    ),
    // A lease lasts longer than an election. A process keeps its old beliefs through each of these classes.
    recipe(
        "long-silence",
        50,
        &[any(OneOf(&[
            (1, fault(PAUSE, Leader)),
            (1, fault(DISK_HANG, Leader)),
            (1, isolate(Leader)),
        ]))
        .lasts(2400, 4800)],
    )
    .needs(Need::Leases),
    recipe(
        "backup-in-faults",
        15,
        &[DEPOSE, ACTION.inside(0).sometimes(50), fault(RESTORE, All).length(Throughout)],
    ),
];

/// On loopback, an election is over within a millisecond, and seldom has two candidates. These rows have large weights,
/// because messages show what they provoke far sooner than clients do.
static RAFT: &[Recipe] = &[
    // Holds the requests for votes until two candidates meet, and crashes the voter between the two.
    recipe(
        "rivals",
        300,
        &[
            SILENCE.at(100, 100).lasts(625, 625),
            fault(MESSAGE, All).with(r#"{"hold":"votes"}"#).at(100, 100).lasts(2000, 2000),
            BRIEF_CRASH.at(100, 100).awaiting(Wait::Message(&Moment::Vote, 2000)).sometimes(100),
        ],
    )
    .needs(Need::Raft),
    // An answer may come after its candidate has begun the next election.
    recipe(
        "late-votes",
        300,
        &[
            SILENCE.at(100, 100).lasts(625, 625),
            any(OneOf(&[
                (1, fault(MESSAGE, All).with(r#"{"delay_ms":[150,300]}"#)),
                (1, fault(MESSAGE, All).with(r#"{"delay_ms":[230,460]}"#)),
            ]))
            .at(100, 100)
            .lasts(2000, 2000),
        ],
    )
    .needs(Need::Raft),
    recipe("followers-return-first", 100, FOLLOWERS_RETURN_FIRST)
        .needs(Need::Raft)
        .under(Work::Heavy(Growth)),
    // Deposes the leader when its newest entry has reached only one follower.
    recipe(
        "half-sent-entry",
        30,
        &[ABSENCE.on(Leader).lasts(625, 625).awaiting(Wait::Message(&Moment::Append, 300))],
    )
    .needs(Need::Raft),
    // Crashes a follower that has just acknowledged entries, and deposes the leader before it can send them again.
    recipe(
        "lone-acknowledgement",
        30,
        &[
            ABSENCE.on(Leader).at(200, 200).lasts(1250, 1250),
            BRIEF_CRASH.on(Follower).at(100, 100).awaiting(Wait::Message(&Moment::Ack, 100)),
        ],
    )
    .needs(Need::Raft),
];
