//! Tests how rounds are drawn, and that each one waits until the cluster has recovered.

use crate::fake_environment::FakeEnvironment;
use faults::{
    BoxFuture, Budget, Environment, Nemesis, Playback, RECIPES, Receipt, Round, RoundOptions,
    Settings, Trigger, registry,
};
use history::NodeId;
use serde_json::json;
use std::collections::BTreeSet;
use std::future::pending;
use std::sync::atomic::{AtomicU16, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::sleep;

const WORK: Duration = Duration::from_secs(30);

fn drawn(nodes: usize, election_ms: u64, seed: u64) -> (Settings, Vec<Round>) {
    let classes: Vec<&str> = registry::all().iter().map(|fault| fault.name()).collect();
    let settings = Settings::new(&classes, nodes, WORK, seed);
    let election = Some(Duration::from_millis(election_ms));
    let options = RoundOptions { election, skips_opening: true, ..RoundOptions::default() };
    let drawn = Round::draw(&settings, &options).unwrap();
    (settings, drawn)
}

/// Returns a round with a single fault that lasts one second.
fn round(class: &str) -> Round {
    let entry = json!({"id": 1, "fault": class, "trigger": {"at": {"ms": 0}},
        "duration_ms": 1000, "target": "one", "seed": 1});
    serde_json::from_value(json!({"name": class, "schedule": {"entries": [entry]}})).unwrap()
}

async fn play(rounds: &[Round], environment: &FakeEnvironment) -> Vec<Receipt> {
    let settings = Settings::new(&[], environment.nodes().len(), WORK, 0);
    let playback = Playback::default();
    Nemesis::play_drawn(rounds, &settings, playback, environment, |_| pending(), sleep(WORK))
        .await
        .receipts
}

#[test]
fn every_class_and_every_whole_recipe_is_dealt() {
    for (nodes, seed) in (3..=6).cycle().zip(0..20) {
        let (settings, rounds) = drawn(nodes, 60, seed);
        let names: BTreeSet<&str> = rounds.iter().map(|round| round.name.as_str()).collect();
        assert!(settings.classes.iter().all(|class| names.contains(class.as_str())), "{names:?}");
        for recipe in &RECIPES {
            let round = rounds.iter().find(|round| round.name == recipe.name).unwrap();
            assert!(round.schedule.entries.len() >= recipe.steps.len(), "{round:?}");
        }
    }
}

#[test]
fn recipes_with_options_or_a_majority_are_possible_at_every_size() {
    for nodes in 3..=6 {
        let (_, rounds) = drawn(nodes, 45, 1);
        for (name, steps) in [
            ("majority-is-removed", 2),
            ("recovery-is-recovered", 4),
            ("elections-in-disorder", 2),
            ("syncs-fail-everywhere", 1),
            ("snapshot-sync-fails", 2),
        ] {
            let round = rounds.iter().find(|round| round.name == name);
            assert!(round.is_some_and(|round| round.schedule.entries.len() >= steps), "{name}");
        }
    }
}

#[test]
fn rounds_keep_pace_with_the_election_timeout() {
    let [(_, fast), (_, usual)] = [60, 300].map(|election_ms| drawn(5, election_ms, 1));
    for (fast, usual) in fast.iter().zip(&usual) {
        let difference = fast.length().abs_diff(usual.length() / 5);
        assert!(difference < Duration::from_millis(20), "{fast:?} {usual:?}");
    }
    let votes = fast.iter().find(|round| round.name == "late-votes").unwrap();
    assert_eq!(votes.schedule.entries[0].how, json!({"latency_ms": 12, "jitter_ms": 6}));
    let clock = fast.iter().find(|round| round.name == "clock-back-in-pause").unwrap();
    assert_eq!(clock.schedule.entries[1].how, json!({"step_ms": -5000}), "a step is not scaled");
    let disks = fast.iter().find(|round| round.name == "slow-disks-start").unwrap();
    assert_eq!(disks.schedule.entries[0].how, json!({"ms": 10}));
}

#[tokio::test(start_paused = true)]
async fn a_round_waits_until_the_cluster_has_recovered() {
    let environment = FakeEnvironment::new(3);
    environment.seen.lock().unwrap().recovery = Duration::from_secs(8);
    let receipts = play(&[round("kill"), round("pause")], &environment).await;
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
    assert_eq!(
        play(&[round("kill")], &environment).await.len(),
        1,
        "the first kill cannot be healed"
    );
}

#[tokio::test(start_paused = true)]
async fn a_class_whose_round_would_come_too_late_is_played_earlier() {
    let rounds = [vec![round("kill"); 40], vec![round("pause")]].concat();
    let receipts = play(&rounds, &FakeEnvironment::new(3)).await;
    assert_eq!(receipts.iter().filter(|receipt| receipt.fault == "pause").count(), 1);
    assert!(receipts.last().unwrap().healed.unwrap().as_seconds() < 29.5, "the end is quiet");
}

#[test]
fn some_rounds_end_with_a_restart_of_a_node_that_has_just_recovered() {
    let rounds = (0..20).flat_map(|seed| drawn(5, 300, seed).1);
    let mut restarts = BTreeSet::new();
    for round in rounds.filter(|round| round.name == "old-leader-with-one") {
        let (partition, others) = round.schedule.entries.split_first().unwrap();
        let kill = others.iter().find(|entry| entry.fault == "kill");
        restarts.insert(kill.is_some());
        if let Some(kill) = kill {
            assert_eq!(kill.same_as, Some(partition.id));
            assert!(kill.trigger.earliest() > partition.latest_end(), "{round:?}");
        }
    }
    assert_eq!(restarts.len(), 2, "some rounds have a restart, and some have none");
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
    let settings = Settings::new(classes, 3, Duration::from_secs(60), 1);
    let budget = Budget { crash: 1, ..settings.budget };
    let settings = Settings { budget, ..settings };
    let environment = FakeEnvironment::new(3);
    let failovers = AtomicU16::new(0);
    environment.seen.lock().unwrap().recovery = Duration::from_millis(500);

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

    let rounds = Round::draw(&settings, &RoundOptions::default()).unwrap();
    let end = sleep(settings.work);
    let playback = Playback { is_scaled: true, failover: stated, ..Playback::default() };
    let played =
        Nemesis::play_drawn(&rounds, &settings, playback, &environment, await_takeover, end).await;
    (played.receipts, failovers.load(Relaxed))
}

fn seconds(receipt: &Receipt) -> f64 {
    receipt.healed.unwrap().as_seconds() - receipt.injected.as_seconds()
}

#[tokio::test(start_paused = true)]
async fn a_hidden_leader_is_found_and_cut_off_until_it_is_replaced() {
    for (failover, least) in [(3, 4), (12, 3)] {
        let leadership = Leadership::MovesAfter(Duration::from_secs(failover));
        let (receipts, failovers) = play_paced(&["partition", "pause"], None, leadership).await;

        let first: Vec<String> = receipts[..3]
            .iter()
            .map(|receipt| format!("{} {:.1}", receipt.nodes[0], seconds(receipt)))
            .collect();
        // The search tries n1 and n2 briefly, and keeps n3 away until it is replaced.
        assert_eq!(first, ["n1 0.2", "n2 0.2", &format!("n3 {}.5", failover + 2)]);
        assert!(failovers >= least, "{failovers} failovers of {failover} s");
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
    assert!(receipts.len() > 50 && receipts.iter().all(|receipt| seconds(receipt) < 0.7));
}

#[tokio::test(start_paused = true)]
async fn the_search_for_a_failover_ends_if_there_is_none() {
    let (receipts, _) = play_paced(&["partition"], None, Leadership::Fixed).await;
    assert_eq!(
        receipts.iter().filter(|receipt| seconds(receipt) > 10.0).count(),
        1,
        "only one fault waits long for a failover"
    );
    assert!(receipts.len() > 10);

    let stated = Some(Duration::from_secs(4));
    let (receipts, _) = play_paced(&["partition"], stated, Leadership::Absent).await;
    let first: Vec<String> =
        receipts[..4].iter().map(|receipt| format!("{:.1}", seconds(receipt))).collect();
    assert_eq!(first, ["4.2", "0.2", "0.2", "5.9"], "then the stated time counts");
}

#[test]
fn paced_rounds_play_every_class_first_and_restart_nodes_last() {
    let classes = ["kill", "partition", "pause", "power-loss", "slow"];
    for seed in 0..10 {
        let rounds =
            Round::draw(&Settings::new(&classes, 5, WORK, seed), &RoundOptions::default()).unwrap();
        let first: Vec<&str> =
            rounds[..6].iter().flat_map(|round| round.schedule.classes()).collect();
        assert_eq!(first[..2], ["partition"; 2]);
        let sorted =
            |classes: &[&str]| BTreeSet::from_iter(classes.iter().map(|&class| class.to_owned()));
        assert_eq!(sorted(&first[2..4]), sorted(&["pause", "slow"]));
        assert_eq!(sorted(&first[4..]), sorted(&["kill", "power-loss"]));
    }
}

/// A restart may take any time, so with a budget of one node, nothing may hit another node after a kill.
#[test]
fn a_paced_round_stays_within_the_budget_however_slow_a_restart_is() {
    let mut combined = 0;
    for seed in 0..40 {
        let settings = Settings::new(&["kill", "partition", "pause"], 5, WORK, seed);
        let settings =
            Settings { budget: Budget { down: 1, crash: 1, ..Budget::default() }, ..settings };
        for round in Round::draw(&settings, &RoundOptions::default()).unwrap() {
            let entries = &round.schedule.entries;
            combined += usize::from(entries.len() > 1);
            assert!(entries.iter().all(|entry| entry.shape.is_some() || entry.target.size(5) == 1));
            for kill in entries.iter().filter(|entry| entry.fault == "kill") {
                let is_later =
                    |entry: &&faults::Entry| entry.trigger.earliest() > kill.trigger.earliest();
                assert_eq!(entries.iter().find(is_later), None, "{round:?}");
            }
        }
    }
    assert!(combined > 100, "{combined}");
}

fn draw(classes: &[&str], nodes: usize, change: impl Fn(&mut RoundOptions)) -> Vec<Round> {
    let mut options = RoundOptions::default();
    change(&mut options);
    Round::draw(&Settings::new(classes, nodes, WORK * 4, 1), &options).unwrap()
}

#[test]
fn without_a_leader_no_round_waits_for_one() {
    for is_leaderless in [false, true] {
        let rounds =
            draw(&["kill", "partition", "pause"], 5, |it| it.is_leaderless = is_leaderless);
        let mut entries = rounds.iter().flat_map(|round| &round.schedule.entries);
        let waits = entries.any(|entry| matches!(entry.trigger, Trigger::OnLeaderChange { .. }));
        let measures = rounds.iter().any(|round| round.name == Round::FAILOVER);
        assert_eq!([waits, measures], [!is_leaderless; 2]);
    }
}

#[test]
fn faults_of_packets_come_first_where_nodes_use_udp() {
    for uses_udp in [false, true] {
        let classes = ["partition", "pause", "packet-loss", "packet-reorder"];
        let rounds = draw(&classes, 3, |it| it.uses_udp = uses_udp);
        assert!(rounds[..2].iter().all(|round| round.name.starts_with("packet-") == uses_udp));
    }
}

#[test]
fn a_single_node_works_for_two_thirds_of_each_round() {
    for round in draw(&["kill", "pause", "power-loss"], 1, |_| ()) {
        let starts = round.schedule.entries.iter().map(|entry| entry.trigger.earliest());
        assert!(starts.min().unwrap() * 3 >= round.length() * 2, "{round:?}");
    }
}

#[test]
fn backups_are_taken_during_the_other_faults() {
    let rounds = draw(&["kill", "partition", "restore"], 5, |_| ());
    assert!(rounds[4..].iter().all(
        |round| round.name == Round::FAILOVER || round.schedule.classes().contains(&"restore")
    ));
}

/// No node ever takes over. A round always waits for the recovery, so a slow cluster gets fewer classes.
#[tokio::test(start_paused = true)]
async fn every_named_class_has_its_turn_in_a_short_run_if_the_cluster_recovers() {
    let classes = ["kill", "partition", "pause"];
    for (seconds, recovery_ms, is_scaled, count) in
        [(2, 100, true, 3), (3, 0, false, 3), (5, 1500, true, 2), (8, 2500, false, 2)]
    {
        let settings = Settings::new(&classes, 3, Duration::from_secs(seconds), 1);
        let options = RoundOptions {
            election: (!is_scaled).then_some(Duration::from_millis(300)),
            ..RoundOptions::default()
        };
        let playback = Playback { is_scaled, fits_classes: true, ..Playback::default() };
        let rounds = Round::draw(&settings, &options).unwrap();

        let environment = FakeEnvironment::new(3);
        environment.seen.lock().unwrap().recovery = Duration::from_millis(recovery_ms);
        let takeover = |_| pending();
        let end = sleep(settings.work);
        let played =
            Nemesis::play_drawn(&rounds, &settings, playback, &environment, takeover, end).await;

        let seen =
            BTreeSet::from_iter(played.receipts.iter().map(|receipt| receipt.fault.as_str()));
        assert_eq!(seen.len(), count, "{seconds} s");
        assert!(
            played
                .receipts
                .iter()
                .all(|receipt| receipt.healed.unwrap().as_seconds() < seconds as f64 - 0.3)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_stuck_cluster_gets_no_further_class_in_a_long_run() {
    let environment = FakeEnvironment::new(3);
    let playback = Playback { fits_classes: true, ..Playback::default() };
    let rounds = [round("kill"), round("pause")];
    let settings = Settings::new(&[], 3, WORK, 1);
    let takeover = |_| pending();
    let end = sleep(WORK);

    let play = Nemesis::play_drawn(&rounds, &settings, playback, &environment, takeover, end);
    let (played, ()) = tokio::join!(play, async {
        sleep(Duration::from_millis(500)).await;
        environment.seen.lock().unwrap().recovery = WORK;
    });
    assert_eq!(played.receipts.len(), 1, "the cluster never recovers from the first round");
}

#[tokio::test(start_paused = true)]
async fn an_exploring_run_measures_several_failovers_only_if_they_are_quick() {
    for (failover_ms, expected) in [(100, 5), (2000, 1)] {
        let environment = FakeEnvironment::new(3);
        let settings = Settings::new(&["partition"], 3, Duration::from_secs(60), 1);
        let rounds = Round::draw(&settings, &RoundOptions::default()).unwrap();
        let playback = Playback { is_scaled: true, explores: true, ..Playback::default() };
        let takeover = |_| async move {
            sleep(Duration::from_millis(failover_ms)).await;
            Some(Duration::from_millis(failover_ms))
        };

        let end = sleep(settings.work);
        let played =
            Nemesis::play_drawn(&rounds, &settings, playback, &environment, takeover, end).await;
        let follower_cut =
            played.receipts.iter().position(|receipt| receipt.target == faults::Target::Follower);
        assert_eq!(
            follower_cut,
            Some(expected),
            "the cut of a follower comes after the measuring rounds"
        );
    }
}
