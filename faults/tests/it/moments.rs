//! Tests faults that wait for a log line, and the strikes that a run chooses. `mounted_disk` tests the moments of disks.

use crate::entries::{known_timers, play_run};
use faults::samples::FakeEnvironment;
use faults::{
    Budget, MomentLog, Nemesis, Playback, Receipt, Round, Run, Schedule, ScheduleSettings,
};
use history::NodeId;
use serde_json::json;
use std::future::pending;
use std::time::Duration;

/// Returns three nodes, of which n1 leads, that log these lines at these times in milliseconds.
fn cluster(lines: impl IntoIterator<Item = (u64, u16, &'static str)>) -> FakeEnvironment {
    let mut environment = FakeEnvironment::new(3);
    environment.moments = Some(MomentLog::default().into());
    environment.seen.lock().lines = lines.into_iter().collect();
    environment.lead(1);
    environment
}

async fn kill_at(
    environment: &FakeEnvironment,
    target: &str,
    any_of: &[&str],
    in_restart: bool,
) -> Option<Receipt> {
    let entry = json!({ "id": 1, "seed": 1, "fault": "kill", "target": target, "duration_ms": 100, "trigger": { "at": { "ms": 100 } },
        "how": { "moment": { "any_of": any_of, "within_ms": 1000, "in_restart": in_restart } } });
    let schedule = Schedule { entries: vec![serde_json::from_value(entry).unwrap()] };
    Nemesis::play(&schedule, environment.environment(), pending()).await.receipts.pop()
}

#[tokio::test(start_paused = true)]
async fn a_fault_hits_the_first_node_of_its_target_that_logs_the_line() {
    // Each line has its time in milliseconds, its node and its text.
    let lines = [(50, 2, "saved 1"), (200, 2, "other"), (300, 1, "saved 2"), (400, 3, "saved 3")];
    for (target, node, time_ms) in [("one", 1, 300), ("follower", 3, 400)] {
        let receipt = kill_at(&cluster(lines), target, &["log sav*d"], false).await.unwrap();
        assert_eq!(
            (&receipt.nodes[..], receipt.injected.0 / 1_000_000),
            (&[NodeId(node)][..], time_ms)
        );
        assert_eq!(receipt.strike().unwrap().describe(), "within 14 ms after the log line `saved`");
    }
    assert_eq!(
        kill_at(&cluster(lines), "n2", &["log saved"], false).await,
        None,
        "n2 logs the line only before the fault is due"
    );
}

#[tokio::test(start_paused = true)]
async fn a_less_wanted_moment_counts_only_later() {
    for (rare_ms, struck) in [(500, "log rare"), (900, "log often")] {
        let environment =
            cluster((0..100).map(|n| (n * 10, 2, "often")).chain([(rare_ms, 3, "rare")]));
        let receipt =
            kill_at(&environment, "one", &["log rare", "log often"], false).await.unwrap();
        assert_eq!(receipt.how["moment"]["any_of"], json!([struck]));
    }
}

#[tokio::test(start_paused = true)]
async fn a_restart_is_struck_only_if_its_moment_comes() {
    for (line, kills) in [("recovered", 2), ("other", 1)] {
        let environment = cluster([(300, 2, line)]);
        let receipt = kill_at(&environment, "n2", &["log recovered"], true).await.unwrap();
        assert_eq!(environment.log_text().matches("kill n2").count(), kills);
        assert_eq!(
            (receipt.effective, receipt.strike().is_some()),
            (true, kills == 2),
            "the fault is effective either way, and is a strike only if it killed again"
        );
        assert!(environment.seen.lock().down.is_empty());
    }
}

/// Plays four minutes on nodes that survive the loss of only one, and log three lines at different rates.
async fn run(seed: u64, rounds: Vec<Round>) -> MomentLog {
    let every = |ms, line| {
        (0..240_000).step_by(ms).zip((1..=3).cycle()).map(move |(at, node)| (at, node, line))
    };
    let environment =
        cluster(every(100, "often").chain(every(700, "sometimes")).chain(every(1900, "rare")));
    // A strike in a restart may try to kill a node that is not up yet.
    environment.seen.lock().refuses_second_kill = true;
    let mut settings = ScheduleSettings::new(&["kill"], 3, Duration::from_secs(240), seed);
    settings.budget = Budget { down: 1, crash: 1, ..Budget::default() };

    let playback = Playback { rounds, strikes_moments: true, ..known_timers() };
    play_run(&settings, &playback, &environment).await;
    environment.moments.unwrap().into_inner()
}

#[tokio::test(start_paused = true)]
async fn a_run_strikes_every_moment_and_a_replay_waits_only_for_those_that_came() {
    let moments = |rounds: &[Round]| {
        Vec::from_iter(
            rounds.iter().filter_map(|round| Some(round.schedule.entries[0].aim()?.any_of)),
        )
    };
    for seed in 0..3 {
        let MomentLog { growth, mut rounds, .. } = run(seed, Vec::new()).await;
        let size = growth.last().unwrap();
        assert_eq!((size.seen, size.struck), (3, 3), "seed {seed}");

        rounds.retain(|round| round.name == "strike");
        let struck = moments(&rounds);
        assert!(struck.len() > 3 && struck.iter().all(|any_of| any_of.len() == 1), "{struck:?}");
        assert!(moments(&run(seed + 10, rounds).await.rounds).starts_with(&struck), "seed {seed}");
    }
}

/// Makes nodes log what they do only in rare states: in a snapshot, and on their return from a long partition.
async fn log_rare_states(environment: &FakeEnvironment) {
    let mut events = 0;
    let mut receipts = 0;
    loop {
        tokio::time::sleep(Duration::from_millis(20)).await;
        let mut seen = environment.seen.lock();
        let mut lines = Vec::new();
        let soon = environment.now().0 / 1_000_000 + 60;

        let starts = seen.events[events..].iter().filter(|event| event.1["phase"] == "start");
        for (_, event) in starts.filter(|(class, _)| class == "snapshot") {
            let nodes: Vec<NodeId> = serde_json::from_value(event["nodes"].clone()).unwrap();
            lines.extend(nodes.iter().map(|node| (soon, node.0, "compacting")));
        }
        let seconds = |receipt: &Receipt| {
            receipt.healed.unwrap().as_seconds() - receipt.injected.as_seconds()
        };
        let returns = seen.receipts[receipts..].iter().filter(|receipt| seconds(receipt) > 12.0);
        lines.extend(returns.map(|receipt| (soon, receipt.nodes[0].0, "installing")));

        events = seen.events.len();
        receipts = seen.receipts.len();
        seen.lines.extend(lines);
    }
}

#[tokio::test(start_paused = true)]
async fn a_long_run_strikes_in_maintenance_and_in_the_return_from_a_long_absence() {
    let environment = cluster([]);
    environment.seen.lock().refuses_second_kill = true;
    let settings =
        ScheduleSettings::new(&["kill", "partition", "snapshot"], 3, Duration::from_secs(1800), 1);
    let playback = Playback { strikes_moments: true, ..known_timers() };
    let (receipts, _) = tokio::select! {
        played = play_run(&settings, &playback, &environment) => played,
        () = log_rare_states(&environment) => unreachable!(),
    };

    let struck =
        Vec::from_iter(receipts.iter().filter_map(|receipt| Some(receipt.strike()?.describe())));
    for line in ["compacting", "installing"] {
        assert!(struck.iter().any(|moment| moment.contains(line)), "{line}");
    }
}
