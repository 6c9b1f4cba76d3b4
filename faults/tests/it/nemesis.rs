//! Tests that the nemesis plays a schedule as written, and always heals every fault.

use crate::entries::draw_rounds;
use faults::samples::FakeEnvironment;
use faults::{
    Entry, Heal, Link, Nemesis, PartitionShape, PlayedSchedule, Receipt, Round, Schedule,
    ScheduleSettings, Target, Trigger,
};
use serde_json::json;
use std::future::pending;
use std::time::Duration;
use tokio::time::{sleep, timeout};

fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

fn entry(id: u64, fault: &str, trigger: Trigger, duration: u64, target: Target) -> Entry {
    let shape = (fault == "partition").then_some(PartitionShape::Isolate);
    let heal = shape.map(|_| Heal::Deliver);
    let duration = ms(duration);
    Entry {
        id,
        fault: fault.to_owned(),
        trigger,
        duration,
        target,
        same_as: None,
        shape,
        heal,
        how: serde_json::Value::Null,
        seed: id,
    }
}

fn at(time: u64) -> Trigger {
    Trigger::At { time: ms(time) }
}

fn schedule_of(entries: impl IntoIterator<Item = Entry>) -> Schedule {
    Schedule { entries: entries.into_iter().collect() }
}

async fn play(stage: &FakeEnvironment, schedule: &Schedule) -> PlayedSchedule {
    Nemesis::play(schedule, stage.environment(), pending()).await
}

#[tokio::test(start_paused = true)]
async fn a_quiet_period_heals_faults_and_leaves_out_those_that_become_due() {
    let stage = FakeEnvironment::new(3);
    let kill = |id, time| entry(id, "kill", at(time), 900, Target::One);
    let schedule = schedule_of([kill(1, 0), kill(2, 1000), kill(3, 2000)]);

    let (played, ()) = tokio::join!(play(&stage, &schedule), async {
        for (pause, is_quiet) in [(300, true), (1500, false)] {
            sleep(ms(pause)).await;
            stage.quiet.send_replace(is_quiet);
        }
    });

    let healed =
        played.receipts.iter().map(|receipt| (receipt.id, receipt.healed.unwrap().0 / 100_000_000));
    assert_eq!(
        Vec::from_iter(healed),
        [(1, 3), (3, 29)],
        "the first kill is healed at 0.3 s, the second is left out, and the third ends at 2.9 s"
    );
}

#[tokio::test(start_paused = true)]
async fn a_schedule_is_played_as_written() {
    let stage = FakeEnvironment::new(3);
    stage.lead(2);
    let change = Trigger::OnLeaderChange { armed: ms(900), after: ms(40), latest: ms(3000) };
    let schedule = schedule_of([
        entry(1, "partition", at(500), 2000, Target::Leader),
        entry(2, "pause", change, 300, Target::Leader),
        entry(3, "kill", at(4000), 500, Target::One),
    ]);

    let (played, ()) = tokio::join!(play(&stage, &schedule), async {
        // Between two polls, so that the order of tasks within one instant does not matter.
        sleep(ms(1201)).await;
        stage.lead(3);
    });

    // The poll at 1202 ms sees the new leader, and the pause follows 40 ms later. In the fake
    // environment, each action on a process takes 10 ms.
    let golden = "0 n2 leads
  500 start partition 1
  500 hold [1>2 2>1 2>3 3>2]
 1201 n3 leads
 1242 start pause 2
 1252 pause n3
 1562 resume n3
 1562 end pause 2
 2500 hold []
 2500 end partition 1
 4000 start kill 3
 4010 kill n2
 4520 restart n2
 4520 end kill 3
 4520 hold []";
    assert_eq!(stage.log_text().trim_start(), golden);
    assert_eq!(played.unhealed, []);
    assert!(played.receipts.iter().all(|receipt| receipt.effective), "{played:?}");

    let seen: Vec<Option<u64>> = played
        .receipts
        .iter()
        .map(|receipt| receipt.event_seen.map(|seen| seen.0 / 1_000_000))
        .collect();
    assert_eq!(seen, [None, Some(1202), None], "only one waited for an event, and it came");

    let seen = stage.seen.lock();
    let cut = json!([["n1", "n2"], ["n2", "n1"], ["n2", "n3"], ["n3", "n2"]]);
    let start = json!({
        "id": 1, "phase": "start", "target": "leader", "nodes": ["n2"], "cut": cut,
        "shape": "isolate",
    });
    assert_eq!(seen.events[0], ("partition".to_owned(), start));
    let receipts: Vec<u64> = played.receipts.iter().map(|receipt| receipt.id).collect();
    assert_eq!(receipts, [1, 2, 3]);
}

#[tokio::test(start_paused = true)]
async fn a_change_that_never_comes_is_not_waited_for() {
    let stage = FakeEnvironment::new(3);
    let trigger = Trigger::OnLeaderChange { armed: ms(100), after: ms(40), latest: ms(700) };
    let played = play(&stage, &schedule_of([entry(1, "kill", trigger, 500, Target::Leader)])).await;
    assert_eq!(played.receipts[0].injected.0, 700_000_000, "the fault begins at its latest time");
    assert_eq!(played.receipts[0].note.as_deref(), Some("no leader was known: any node"));
}

/// A paused node may run again while it is still cut off from the others.
#[tokio::test(start_paused = true)]
async fn a_node_may_wake_up_before_it_hears_the_others() {
    let stage = FakeEnvironment::new(3);
    stage.lead(2);
    let pause = entry(1, "pause", at(500), 1000, Target::Leader);
    let how = json!({"alone_percent": 30});
    let played = play(&stage, &schedule_of([Entry { how, ..pause }])).await;
    let golden = "0 n2 leads
  500 start pause 1
  500 hold [1>2 2>1 2>3 3>2]
  510 pause n2
 1220 resume n2
 1530 resume n2
 1530 hold []
 1530 end pause 1
 1530 hold []";
    assert_eq!(stage.log_text().trim_start(), golden);
    let receipt = &played.receipts[0];
    assert!(receipt.effective && receipt.cut.len() == 4, "{receipt:?}");
    assert!(receipt.reason.contains("nothing crossed 4 held links"), "{}", receipt.reason);
}

/// A paused leader may resume together with a follower, while both are still cut off from the other
/// nodes.
#[tokio::test(start_paused = true)]
async fn two_nodes_may_wake_up_together() {
    let stage = FakeEnvironment::new(5);
    stage.lead(2);
    let pause = entry(1, "pause", at(500), 1000, Target::LeaderMinority);
    let how = json!({"alone_percent": 30, "together": true});
    let played = play(&stage, &schedule_of([Entry { how, ..pause }])).await;
    let receipt = &played.receipts[0];
    assert_eq!((receipt.nodes.len(), receipt.cut.len()), (2, 12), "{receipt:?}");
    let inside =
        |link: &Link| receipt.nodes.contains(&link.from) == receipt.nodes.contains(&link.to);
    assert!(!receipt.cut.iter().any(inside), "{receipt:?}");
}

/// An entry can target the same nodes as an earlier entry, unless those nodes are down.
#[tokio::test(start_paused = true)]
async fn the_nodes_of_an_earlier_fault_are_hit_again() {
    for (between, again) in [("partition", true), ("kill", false)] {
        for seed in 0..20 {
            let stage = FakeEnvironment::new(5);
            stage.lead(2);
            let later = entry(3, "pause", at(1000), 300, Target::Follower);
            let schedule = schedule_of([
                Entry { seed, ..entry(1, "transfer", at(100), 100, Target::Follower) },
                Entry { same_as: Some(1), ..entry(2, between, at(500), 2000, Target::Follower) },
                Entry { same_as: Some(1), ..later },
            ]);

            let played = play(&stage, &schedule).await;
            let [first, second, third] =
                [0, 1, 2].map(|place: usize| &played.receipts[place].nodes);
            assert_eq!(first, second);
            assert_eq!(first == third, again, "{between}, seed {seed}");
        }
    }
}

/// A clock fault may target a paused node, which sees the change when it resumes. It does not target dead nodes.
#[tokio::test(start_paused = true)]
async fn only_a_clock_is_set_of_a_node_that_is_stopped() {
    for (first, second, reached) in [
        ("pause", "clock", true),
        ("kill", "clock", false),
        ("pause", "pause", false),
        ("pause", "kill", false),
    ] {
        let stage = FakeEnvironment::new(3);
        stage.lead(2);
        let mut entries = [(1, first, 500), (2, second, 560)]
            .map(|(id, fault, time)| entry(id, fault, at(time), 1000, Target::Leader));
        entries[1].how = if second == "clock" { json!({"step_ms": -9}) } else { json!(null) };
        let played = play(&stage, &schedule_of(entries)).await;
        let [one, two] = [0, 1].map(|place: usize| &played.receipts[place].nodes);
        assert_eq!(one == two, reached, "{second} after {first}: {one:?} {two:?}");
    }
}

fn one_of_each() -> Schedule {
    schedule_of([
        entry(1, "partition", at(100), 5000, Target::One),
        entry(2, "pause", at(200), 5000, Target::One),
        entry(3, "kill", at(300), 5000, Target::One),
        entry(4, "kill", at(9000), 5000, Target::One),
    ])
}

#[tokio::test(start_paused = true)]
async fn a_stop_heals_at_once_and_injects_no_more() {
    let stage = FakeEnvironment::new(5);
    let played = Nemesis::play(&one_of_each(), stage.environment(), sleep(ms(1000))).await;
    let seen = stage.seen.lock();
    assert_eq!(played.receipts.len(), 3, "three faults had begun");
    assert!(played.receipts.iter().all(|receipt| receipt.healed.unwrap().0 < 1_050_000_000));
    assert!(seen.down.is_empty() && seen.plan.rules.is_empty());
    assert_eq!(
        (seen.events.len(), seen.receipts.len()),
        (6, 3),
        "each fault has a start event, an end event and a receipt"
    );
}

#[tokio::test(start_paused = true)]
async fn a_dropped_nemesis_releases_what_it_can() {
    let stage = FakeEnvironment::new(5);
    let dropped = timeout(ms(1000), play(&stage, &one_of_each())).await;
    assert!(dropped.is_err(), "the schedule has not ended in time");

    let seen = stage.seen.lock();
    assert!(seen.plan.rules.is_empty(), "links are held");
    let killed = &seen.receipts.iter().find(|receipt| receipt.fault == "kill").unwrap().nodes;
    assert!(seen.down.iter().eq(killed), "only the killed node is down: {:?}", seen.down);
    let ends = seen.events.iter().filter(|(_, value)| value["phase"] == "end").count();
    assert_eq!((ends, seen.receipts.len()), (3, 3), "each of the three active faults is ended");
    assert!(seen.receipts.iter().all(|receipt| !receipt.effective));
}

#[tokio::test(start_paused = true)]
async fn a_heal_that_fails_is_tried_again() {
    for (failures, healed) in [(2, true), (100, false)] {
        let stage = FakeEnvironment::new(3);
        stage.fail("restart", failures);
        let schedule = schedule_of([entry(1, "kill", at(100), 500, Target::One)]);
        let played = play(&stage, &schedule).await;

        assert_eq!(played.unhealed.is_empty(), healed, "{played:?}");
        assert_eq!(played.receipts[0].healed.is_some(), healed);
        assert_eq!(played.receipts[0].effective, healed);
        assert_eq!(stage.seen.lock().events.len(), 2, "an end in any case");
    }
}

/// If the first of several nodes cannot be healed, the others still come back.
#[tokio::test(start_paused = true)]
async fn one_node_that_cannot_be_healed_does_not_keep_the_others_down() {
    for (fault, verb) in [("kill", "restart"), ("pause", "resume")] {
        let stage = FakeEnvironment::new(5);
        stage.fail_first_of(verb);
        let schedule = schedule_of([entry(1, fault, at(100), 500, Target::Minority)]);
        let played = play(&stage, &schedule).await;

        let nodes = &played.receipts[0].nodes;
        assert_eq!(nodes.len(), 2, "a minority of five has two nodes");
        assert_eq!(played.unhealed.len(), 1, "{fault}");
        assert_eq!(stage.seen.lock().down.len(), 1, "{fault}");
    }
}

/// A node that is still down after a failed heal is not chosen by later faults.
#[tokio::test(start_paused = true)]
async fn a_node_that_did_not_come_back_is_chosen_by_nobody() {
    let stage = FakeEnvironment::new(3);
    stage.fail("restart", 100);
    let schedule = schedule_of([
        entry(1, "kill", at(100), 500, Target::One),
        entry(2, "pause", at(5000), 500, Target::All),
    ]);
    let played = play(&stage, &schedule).await;
    let lost = &played.receipts[0].nodes;
    let others = &played.receipts[1].nodes;
    assert_eq!((lost.len(), others.len()), (1, 2), "{played:?}");
    assert!(!others.contains(&lost[0]), "{played:?}");
}

/// A panic in the recorder ends the run, but active faults are still released.
#[tokio::test(start_paused = true)]
async fn a_panic_of_the_recorder_does_not_keep_a_fault_in_effect() {
    let stage = std::sync::Arc::new(FakeEnvironment::new(5));
    stage.fail("record kill", 1);
    let playing = std::sync::Arc::clone(&stage);
    let played = tokio::spawn(async move {
        let schedule = schedule_of([
            entry(1, "pause", at(100), 5000, Target::One),
            entry(2, "kill", at(300), 5000, Target::One),
        ]);
        play(&playing, &schedule).await
    });

    assert!(played.await.is_err_and(|error| error.is_panic()));
    assert!(stage.seen.lock().down.is_empty(), "paused still");
}

#[tokio::test(start_paused = true)]
async fn what_failed_half_way_is_healed_and_counts_for_nothing() {
    for (fault, verb) in [("partition", "apply"), ("kill", "kill"), ("pause", "pause")] {
        let stage = FakeEnvironment::new(5);
        stage.fail(verb, 1);
        let schedule = schedule_of([entry(1, fault, at(100), 500, Target::Minority)]);
        let played = play(&stage, &schedule).await;

        let receipt = &played.receipts[0];
        assert!(receipt.in_effect.is_none() && !receipt.effective, "{receipt:?}");
        assert!(receipt.reason.starts_with("could not be injected"), "{}", receipt.reason);
        assert!(receipt.healed.is_some());
        let seen = stage.seen.lock();
        assert!(seen.down.is_empty() && seen.plan.rules.is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn every_drawn_round_can_be_played_within_its_budget() {
    for seed in 0..10 {
        let mut settings = ScheduleSettings::new(
            &["partition", "kill", "pause"],
            5,
            Duration::from_secs(30),
            seed,
        );
        // A system that survives an outage also gets rounds without a majority.
        settings.budget.crash = settings.budget.down;

        for Round { schedule, .. } in draw_rounds(&settings) {
            let stage = FakeEnvironment::new(5);
            stage.lead(3);
            let played = play(&stage, &schedule).await;

            let seen = stage.seen.lock();
            assert_eq!(played.receipts.len(), schedule.entries.len());
            assert!(
                played.receipts.iter().all(|receipt| receipt.effective),
                "seed {seed}: {played:?}"
            );
            assert!(seen.most_down <= settings.budget.down, "seed {seed}");
            assert!(seen.down.is_empty() && seen.plan.rules.is_empty());
        }
    }
}

/// Each call takes 10 ms. A node may need its peers to become ready, so no restart may wait for another.
#[tokio::test(start_paused = true)]
async fn nodes_that_were_killed_together_are_restarted_together() {
    let environment = FakeEnvironment::new(3);
    let schedule = schedule_of([entry(1, "kill", at(0), 100, Target::All)]);
    let played = Nemesis::play(&schedule, environment.environment(), pending()).await;
    let Receipt { in_effect, healed, .. } = played.receipts[0];
    assert_eq!(
        Duration::from_nanos(healed.unwrap().0 - in_effect.unwrap().0),
        ms(110),
        "the duration of 100 ms, and one call for all restarts"
    );
}
