//! Tests how rounds are drawn, and that each one waits until the cluster has recovered.

use crate::entries::{cluster, draw_rounds, known_timers, play_run};
use faults::samples::FakeEnvironment;
use faults::{
    BoxFuture, Budget, Entry, Nemesis, NodeKind, Playback, Receipt, Round, ScheduleSettings,
    Target, Trigger, registry,
};
use history::NodeId;
use serde_json::json;
use std::collections::BTreeSet;
use std::future::pending;
use std::sync::atomic::{AtomicU16, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::sleep;

const WORK: Duration = Duration::from_secs(30);
const CORE: [&str; 5] = ["kill", "partition", "pause", "power-loss", "slow"];

/// Returns a written round with a single fault that lasts one second.
fn written(class: &str) -> Round {
    let entry = json!({"id": 1, "fault": class, "trigger": {"at": {"ms": 0}},
        "duration_ms": 1000, "target": "one", "seed": 1});
    serde_json::from_value(json!({"name": Round::WRITTEN, "schedule": {"entries": [entry]}}))
        .unwrap()
}

async fn play(rounds: Vec<Round>, environment: &FakeEnvironment) -> Vec<Receipt> {
    let playback = Playback { rounds, ..known_timers() };
    let settings = ScheduleSettings::new(&[], 3, WORK, 0);
    Nemesis::play_rounds(
        &settings,
        &playback,
        environment.environment(),
        |_| pending(),
        sleep(WORK),
    )
    .await
    .receipts
}

async fn rounds_of(settings: &ScheduleSettings, playback: &Playback) -> Vec<Round> {
    play_run(settings, playback, &cluster(settings)).await.1
}

fn entries(rounds: &[Round]) -> impl Iterator<Item = &Entry> {
    rounds.iter().flat_map(|round| &round.schedule.entries)
}

#[tokio::test(start_paused = true)]
async fn a_round_waits_until_the_cluster_has_recovered() {
    let environment = FakeEnvironment::new(3);
    environment.seen.lock().recovery = Duration::from_secs(8);
    let receipts = play(vec![written("kill"), written("pause")], &environment).await;
    let text = |receipt: &Receipt| {
        format!("{} {} {:.0}", receipt.id, receipt.fault, receipt.injected.as_seconds())
    };
    let played: Vec<String> = receipts.iter().map(text).collect();
    assert_eq!(played, ["1 kill 8", "2 pause 17", "3 kill 26"]);
}

#[tokio::test(start_paused = true)]
async fn no_round_follows_a_fault_that_was_not_healed() {
    let environment = FakeEnvironment::new(3);
    environment.fail("restart", 3);
    let receipts = play(vec![written("kill")], &environment).await;
    assert_eq!(receipts.len(), 1, "the first kill cannot be healed");
}

#[tokio::test(start_paused = true)]
async fn a_replay_plays_the_recorded_rounds_whatever_its_seed_is() {
    let recorded = rounds_of(&ScheduleSettings::new(&CORE, 3, WORK, 1), &known_timers()).await;
    let playback = Playback { rounds: recorded.clone(), ..known_timers() };
    let again = rounds_of(&ScheduleSettings::new(&CORE, 3, WORK * 2, 2), &playback).await;
    assert!(recorded.len() > 10 && again.starts_with(&recorded));
    assert!(again.len() > recorded.len(), "the rest of the time gets new rounds");
}

/// No node ever takes over, so the first fault takes all the time that it gets.
#[tokio::test(start_paused = true)]
async fn every_class_and_the_outage_have_their_turn_in_a_short_run() {
    for seed in 0..30 {
        for (seconds, election) in [(6, None), (20, None), (5, known_timers().election)] {
            let settings = ScheduleSettings::new(&CORE, 3, Duration::from_secs(seconds), seed);
            let playback = Playback { election, tests_outage: true, ..Playback::default() };
            let (receipts, rounds) = play_run(&settings, &playback, &cluster(&settings)).await;

            let played = BTreeSet::from_iter(receipts.iter().map(|receipt| receipt.fault.as_str()));
            assert_eq!(played, CORE.into(), "seed {seed}, {seconds} s");
            assert!(
                rounds.iter().any(|round| round.name == Round::OUTAGE),
                "seed {seed}, {seconds} s"
            );
        }
    }
}

/// The list of recipes is private, so this reads it from the source.
#[tokio::test(start_paused = true)]
async fn every_recipe_can_be_played() {
    let mut classes = Vec::from_iter(registry::all().iter().map(|fault| fault.name()));
    classes.retain(|class| *class != "upgrade");
    let mut played = BTreeSet::new();
    for (seed, has_shards) in (0..8).zip([false, false, false, true].into_iter().cycle()) {
        let settings = ScheduleSettings::new(&classes, 5, WORK * 20, seed);
        let environment = cluster(&settings);
        environment.seen.lock().reads_raft = seed == 0;
        let election = Some(Duration::from_millis(100));
        let playback = Playback { election, has_shards, has_leases: true, ..Playback::default() };
        played.extend(
            play_run(&settings, &playback, &environment)
                .await
                .1
                .into_iter()
                .map(|round| round.name),
        );
    }

    let source = [
        include_str!("../../src/nemesis/generator/recipes/mod.rs"),
        include_str!("../../src/nemesis/generator/recipes/consensus.rs"),
        include_str!("../../src/nemesis/generator/recipes/shards.rs"),
    ]
    .concat();
    let rows = source.split("recipe(").chain(source.split("of_shards("));
    let names = rows.filter_map(|row| row.trim_start().strip_prefix('"')?.split('"').next());
    // The fake nodes cannot be asked to stop, and the row of a class has no name of its own.
    let unplayed = Vec::from_iter(names.filter(|name| !played.contains(*name)));
    assert_eq!(unplayed, ["", "orderly-stop"]);
}

#[tokio::test(start_paused = true)]
async fn rounds_keep_pace_with_the_election_timeout() {
    let settings = ScheduleSettings::new(&["partition", "slow"], 5, WORK * 10, 1);
    let playback = Playback { election: Some(Duration::from_millis(60)), ..Playback::default() };
    let rounds = rounds_of(&settings, &playback).await;

    // The recipe has a latency of 220 ms for 1,100 ms. The system is five times as fast, and 10 ms are not scaled.
    let slow =
        &rounds.iter().find(|round| round.name == "late-answers").unwrap().schedule.entries[0];
    assert_eq!((&slow.how, slow.duration.as_millis()), (&json!({"latency_ms": 44}), 228));
}

/// Returns the rounds of a long run on a system that states this failover time.
async fn rounds_with_failover(failover: Duration) -> Vec<Round> {
    let settings = ScheduleSettings::new(&CORE, 3, WORK * 200, 1);
    rounds_of(&settings, &Playback { failover: Some(failover), ..Playback::default() }).await
}

/// Otherwise a short run on a slow system has no time to test all its classes.
#[tokio::test(start_paused = true)]
async fn the_row_of_a_class_stays_brief_on_a_slow_system() {
    let rounds = rounds_with_failover(Duration::from_secs(5)).await;

    for class in CORE {
        let first = rounds.iter().find(|round| round.name == class).unwrap();
        let duration = first.schedule.entries[0].duration;
        assert!(duration < Duration::from_secs(1), "{class} lasts {duration:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_sooner_a_system_fails_over_the_more_successions_it_gets() {
    // `burst` has the weight 110 on every system.
    for (failover_ms, expected, why) in [
        (300, 0.4..0.8, "two rows have the weights 40 and 150"),
        (500, 2.0..4.0, "only the first row is left"),
        (2000, 8.0..16.0, "its rounds take four times as long, so it has a quarter of its weight"),
    ] {
        let rounds = rounds_with_failover(Duration::from_millis(failover_ms)).await;
        let count = |name| rounds.iter().filter(|round| round.name == name).count() as f64;
        let bursts_per_succession = count("burst") / count("succession");
        assert!(expected.contains(&bursts_per_succession), "{bursts_per_succession}: {why}");
    }
}

/// A restart may take any time, and may lose the writes that an earlier fault has kept from another node.
#[test]
fn a_restart_leaves_room_for_no_other_node_unless_the_system_is_durable() {
    for (crash, expected) in [(1, false), (3, true)] {
        let mut has_both = false;
        for seed in 0..10 {
            let mut settings =
                ScheduleSettings::new(&["kill", "partition", "pause"], 3, WORK * 4, seed);
            settings.budget.crash = crash;
            has_both |= draw_rounds(&settings).iter().any(|round| {
                let free = round.schedule.entries.iter().filter(|entry| entry.same_as.is_none());
                round.schedule.classes().contains(&"kill") && free.count() > 1
            });
        }
        assert_eq!(has_both, expected, "a crash of {crash} nodes is claimed");
    }
}

/// A split names its side in `how`, so a fault on "the same node" may hit the other side.
#[test]
fn no_fault_shares_its_budget_with_a_partition_that_may_spare_its_target() {
    for seed in 0..10 {
        let mut settings =
            ScheduleSettings::new(&["kill", "partition", "pause"], 3, WORK * 10, seed);
        settings.budget.crash = 1;
        for Round { schedule, .. } in draw_rounds(&settings) {
            let mut tied_to = schedule.entries.iter().filter_map(|entry| entry.same_as);
            assert!(
                tied_to.all(|id| schedule.entries[id as usize - 1].target != Target::All),
                "{schedule:?}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_row_is_played_only_if_the_system_has_what_it_needs() {
    type Change = fn(&mut Playback, &FakeEnvironment);
    type Sign = fn(&Round) -> bool;
    let cases: [(&str, Change, Sign); 5] = [
        (
            "a leader",
            |playback, _| playback.is_leaderless = false,
            |round| {
                let waits = |entry: &Entry| matches!(entry.trigger, Trigger::OnLeaderChange { .. });
                round.name == Round::FAILOVER || round.schedule.entries.iter().any(waits)
            },
        ),
        (
            "a limit for a failover",
            |playback, _| {
                playback.is_leaderless = false;
                playback.failover_limit = Some(Duration::from_secs(1));
            },
            |round| {
                round.name == Round::FAILOVER
                    && round.schedule.entries[0].target == Target::LeaderMinority
            },
        ),
        ("leases", |playback, _| playback.has_leases = true, |round| round.name == "long-silence"),
        (
            "Raft",
            |_, cluster| cluster.seen.lock().reads_raft = true,
            |round| round.name == "rivals",
        ),
        (
            "durability",
            |playback, _| playback.tests_outage = true,
            |round| round.name == Round::OUTAGE,
        ),
    ];

    for (need, supply, is_sign) in cases {
        for has_need in [false, true] {
            let settings = ScheduleSettings::new(&["partition", "kill", "message"], 5, WORK * 2, 1);
            let environment = cluster(&settings);
            let mut playback = Playback { is_leaderless: true, ..known_timers() };
            if has_need {
                supply(&mut playback, &environment);
            }
            let (_, rounds) = play_run(&settings, &playback, &environment).await;
            assert_eq!(rounds.iter().any(is_sign), has_need, "{need}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn each_kind_of_node_gets_only_its_own_classes() {
    let kind = |name, first: u16| {
        NodeKind::new(name, (first..first + 3).map(NodeId).collect(), Budget::majority(3))
    };
    let kinds = [(kind("db", 1), "kill"), (kind("store", 4), "partition")];
    let mut settings = ScheduleSettings::new(&["kill", "partition"], 6, WORK, 1);
    settings.kinds =
        kinds.iter().map(|(kind, class)| (kind.clone(), vec![(*class).to_owned()])).collect();
    let mut environment = cluster(&settings);
    environment.kinds = kinds.map(|(kind, _)| kind).into();

    let (_, rounds) = play_run(&settings, &known_timers(), &environment).await;
    let hit =
        BTreeSet::from_iter(entries(&rounds).map(|entry| (entry.kind(), entry.fault.as_str())));
    assert_eq!(hit, [(Some("db"), "kill"), (Some("store"), "partition")].into());
}

#[test]
fn a_single_node_works_for_most_of_each_round() {
    for round in
        draw_rounds(&ScheduleSettings::new(&["kill", "pause", "power-loss"], 1, WORK * 4, 1))
    {
        let starts = round.schedule.entries.iter().map(|entry| entry.trigger.earliest());
        assert!(starts.min().unwrap() * 3 >= round.length() * 2, "{round:?}");
    }
}

/// How the fake cluster of [`play_paced`] reacts when a node is hit.
#[derive(Clone, Copy)]
enum Leadership {
    /// The next node takes over from the leader after this time.
    MovesAfter(Duration),
    /// No node ever takes over from n1.
    Fixed,
    /// No node is ever missed.
    Absent,
}

/// Plays a minute of paced rounds on three nodes without a probe. Returns the receipts and the number of failovers.
async fn play_paced(
    classes: &[&str],
    stated: Option<Duration>,
    leadership: Leadership,
) -> (Vec<Receipt>, u16) {
    let settings = ScheduleSettings::new(classes, 3, Duration::from_secs(60), 1);
    let budget = Budget { crash: 1, ..settings.budget };
    let settings = ScheduleSettings { budget, ..settings };
    let environment = FakeEnvironment::new(3);
    let failovers = AtomicU16::new(0);
    environment.seen.lock().recovery = Duration::from_millis(500);

    let await_takeover = |node: NodeId| -> BoxFuture<'_, Option<Duration>> {
        let failovers = &failovers;
        let leader = 1 + (2 + failovers.load(Relaxed) * 2) % 3;
        Box::pin(async move {
            match leadership {
                Leadership::MovesAfter(time) if node.0 == leader => {
                    sleep(time).await;
                    failovers.fetch_add(1, Relaxed);
                    Some(time)
                }
                Leadership::Fixed if node.0 == 1 => pending().await,
                _ => None,
            }
        })
    };

    let end = sleep(settings.work);
    let playback = Playback { failover: stated, ..Playback::default() };
    let played =
        Nemesis::play_rounds(&settings, &playback, environment.environment(), await_takeover, end)
            .await;
    (played.receipts, failovers.load(Relaxed))
}

fn seconds(receipt: &Receipt) -> f64 {
    receipt.healed.unwrap().as_seconds() - receipt.injected.as_seconds()
}

#[tokio::test(start_paused = true)]
async fn a_hidden_leader_is_found_and_cut_off_until_it_is_replaced() {
    for failover in [3, 12] {
        let leadership = Leadership::MovesAfter(Duration::from_secs(failover));
        let (receipts, failovers) = play_paced(&["partition", "pause"], None, leadership).await;

        let first: Vec<String> = receipts[..3]
            .iter()
            .map(|receipt| format!("{} {:.1}", receipt.nodes[0], seconds(receipt)))
            .collect();
        // The search tries n1 and n2 briefly, and keeps n3 away until it is replaced.
        assert_eq!(first, ["n1 0.2", "n2 0.2", &format!("n3 {}.5", failover + 2)]);
        assert!(
            failovers >= 2,
            "each class has a failover of {failover} s, but there were {failovers}"
        );
        assert!(
            receipts
                .iter()
                .any(|receipt| receipt.fault == "pause" && seconds(receipt) > failover as f64)
        );
        assert!(receipts.iter().all(|receipt| receipt.healed.unwrap().as_seconds() < 59.9));
    }
}

#[tokio::test(start_paused = true)]
async fn faults_become_shorter_for_a_fast_system() {
    let leadership = Leadership::MovesAfter(Duration::from_millis(100));
    let (receipts, _) = play_paced(&["partition"], None, leadership).await;
    // Only the absences of followers are long.
    let mut of_leader = receipts.iter().filter(|receipt| receipt.target == Target::Leader);
    assert!(receipts.len() > 50 && of_leader.all(|receipt| seconds(receipt) < 0.7));
}

#[tokio::test(start_paused = true)]
async fn the_search_for_a_failover_ends_if_there_is_none() {
    let (receipts, _) = play_paced(&["partition"], None, Leadership::Fixed).await;
    assert_eq!(
        receipts.iter().filter(|receipt| seconds(receipt) > 12.0).count(),
        1,
        "only one fault waits for a failover for more than a fifth of the run"
    );
    assert!(receipts.len() > 10);

    let stated = Some(Duration::from_secs(4));
    let (receipts, _) = play_paced(&["partition"], stated, Leadership::Absent).await;
    let first: Vec<String> =
        receipts[..3].iter().map(|receipt| format!("{:.1}", seconds(receipt))).collect();
    assert_eq!(first, ["4.2", "0.2", "0.2"], "one partition outlasts the stated time");
}
