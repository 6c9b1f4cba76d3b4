//! Tests faults that wait for a log line, and the strikes that a run chooses. `mounted_disk` tests the moments of disks.

use crate::fake_environment::FakeEnvironment;
use faults::{
    Budget, Environment, LoadChange, LoadMix, MomentLog, Nemesis, Playback, Receipt, Round,
    RoundOptions, Schedule, Settings, Target,
};
use history::NodeId;
use serde_json::json;
use std::future::pending;
use std::time::Duration;

/// Returns three nodes, of which n1 leads, that log these lines at these times in milliseconds.
fn cluster(lines: impl IntoIterator<Item = (u64, u16, &'static str)>) -> FakeEnvironment {
    let mut environment = FakeEnvironment::new(3);
    environment.moments = Some(MomentLog::default().into());
    environment.seen.lock().unwrap().lines = lines.into_iter().collect();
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
    Nemesis::play(&schedule, environment, pending()).await.receipts.pop()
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
        assert!(environment.seen.lock().unwrap().down.is_empty());
    }
}

/// Plays two minutes on nodes that survive the loss of only one, and log three lines at different rates.
async fn run(seed: u64, replayed: Vec<Schedule>) -> MomentLog {
    let every = |ms, line| {
        (0..120_000).step_by(ms).zip((1..=3).cycle()).map(move |(at, node)| (at, node, line))
    };
    let environment =
        cluster(every(100, "often").chain(every(700, "sometimes")).chain(every(3100, "rare")));
    environment.moments.as_ref().unwrap().lock().unwrap().replayed = replayed;
    let mut settings = Settings::new(&["pause", "partition"], 3, Duration::from_secs(120), seed);
    settings.budget = Budget { down: 1, crash: 1, ..Budget::default() };
    let rounds = Round::draw(&settings, &RoundOptions::default()).unwrap();
    let playback = Playback {
        strikes_moments: true,
        election: Some(Duration::from_millis(100)),
        ..Playback::default()
    };

    Nemesis::play_drawn(&rounds, &settings, playback, &environment, |_| pending(), pending()).await;
    environment.moments.unwrap().into_inner().unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_run_strikes_every_moment_and_a_replay_repeats_them() {
    let moments = |log: &MomentLog| {
        Vec::from_iter(
            log.strikes.iter().map(|round| round.entries.last().unwrap().aim().unwrap().any_of),
        )
    };
    for seed in 0..3 {
        let mut log = run(seed, Vec::new()).await;
        let size = log.growth.last().unwrap();
        assert_eq!((size.seen, size.struck), (3, 3), "seed {seed}");
        // The rare line may not come again within the wait.
        log.strikes.retain(|round| round.entries[0].how["moment"]["any_of"][0] != "log rare");
        let again = run(seed + 10, log.strikes.clone()).await;
        assert!(
            log.strikes.len() > 3 && moments(&again).starts_with(&moments(&log)),
            "seed {seed}"
        );
    }
}

/// Makes nodes log what they do only in rare states: in a snapshot, when the leader is paused, and on their return from
/// a partition of more than 12 s.
async fn log_rare_states(environment: &FakeEnvironment) {
    let mut events = 0;
    let mut receipts = 0;
    loop {
        tokio::time::sleep(Duration::from_millis(20)).await;
        let mut seen = environment.seen.lock().unwrap();
        let mut lines = Vec::new();
        let soon = environment.now().0 / 1_000_000 + 60;
        for (class, event) in
            seen.events[events..].iter().filter(|event| event.1["phase"] == "start")
        {
            for node in serde_json::from_value::<Vec<NodeId>>(event["nodes"].clone()).unwrap() {
                lines.extend((class == "snapshot").then_some((soon, node.0, "compacting")));
                let is_missed = class == "pause" && event["target"] == "leader";
                lines.extend(is_missed.then_some((soon, node.0 % 3 + 1, "campaigning")));
            }
        }
        let returns = seen.receipts[receipts..].iter().filter(|receipt| seconds(receipt) > 12.0);
        lines.extend(returns.map(|receipt| (soon, receipt.nodes[0].0, "installing")));
        events = seen.events.len();
        receipts = seen.receipts.len();
        seen.lines.extend(lines);
    }
}

fn seconds(receipt: &Receipt) -> f64 {
    receipt.healed.unwrap().as_seconds() - receipt.injected.as_seconds()
}

/// Explores three nodes for a quarter of an hour, without themes. They survive a crash of `crash` nodes.
async fn explore(crash: usize, replayed: Vec<Schedule>) -> (FakeEnvironment, Vec<Receipt>) {
    explore_without(&["theme"], crash, replayed).await
}

async fn explore_without(
    sources: &'static [&'static str],
    crash: usize,
    replayed: Vec<Schedule>,
) -> (FakeEnvironment, Vec<Receipt>) {
    let seed = replayed.len() as u64;

    let mut environment = cluster([]);
    environment.switched_off = sources;
    // The other lines are rare beside this one.
    let catalog = serde_json::from_value(json!({"log serving": {"seen": 100_000}})).unwrap();
    environment.moments.as_ref().unwrap().lock().unwrap().catalog = catalog;
    environment.seen.lock().unwrap().recovery = Duration::from_millis(300);
    environment.moments.as_ref().unwrap().lock().unwrap().replayed = replayed;

    let classes = ["kill", "partition", "pause", "snapshot", "transfer"];
    let mut settings = Settings::new(&classes, 3, Duration::from_secs(900), seed);
    settings.budget.crash = crash;
    let options =
        RoundOptions { election: Some(Duration::from_millis(500)), ..RoundOptions::default() };
    let playback = Playback {
        strikes_moments: true,
        explores: true,
        election: options.election,
        ..Playback::default()
    };
    let rounds = Round::draw(&settings, &options).unwrap();

    let played = tokio::select! {
        biased;
        () = log_rare_states(&environment) => unreachable!(),
        played = Nemesis::play_drawn(&rounds, &settings, playback, &environment, |_| pending(), pending()) => played,
    };
    (environment, played.receipts)
}

fn is_struck_at(receipt: &Receipt, line: &str) -> bool {
    receipt.strike().is_some_and(|strike| strike.moment.to_string() == format!("log {line}"))
}

#[tokio::test(start_paused = true)]
async fn an_absence_grows_until_the_return_differs_which_is_struck_and_then_leads() {
    let (_, receipts) = explore(3, Vec::new()).await;
    let struck = receipts.iter().position(|receipt| is_struck_at(receipt, "installing")).unwrap();
    let [absence, crash, next] = &receipts[struck - 1..struck + 2] else { unreachable!() };
    assert!((12.0..24.0).contains(&seconds(absence)), "{absence:?}");
    assert_eq!([&absence.nodes, &next.nodes], [&crash.nodes; 2]);
    assert_eq!(next.fault, "transfer");
}

#[tokio::test(start_paused = true)]
async fn maintenance_and_elections_are_struck_only_within_the_claim() {
    for crash in [1, 3] {
        let (environment, receipts) = explore_without(&[], crash, Vec::new()).await;
        let count = |line| receipts.iter().filter(|receipt| is_struck_at(receipt, line)).count();
        assert!(count("compacting") > 10, "{}", count("compacting"));
        assert_eq!(
            count("campaigning") > 0,
            crash == 3,
            "only a system that survives the crash of all has its elections struck"
        );
        assert_eq!(
            environment.seen.lock().unwrap().most_down > 1,
            crash == 3,
            "otherwise at most one node is down at a time"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn an_outdated_node_meets_a_restarted_one_without_the_leader() {
    let (_, receipts) = explore(3, Vec::new()).await;
    let is_transfer = |receipt: &&Receipt| receipt.fault == "transfer" && receipt.effective;
    let is_named =
        |receipt: &Receipt| receipt.fault == "kill" && matches!(receipt.target, Target::Node(_));
    let swaps = Vec::from_iter(
        receipts.split(|receipt| !is_named(receipt)).filter(|all| matches!(all.len(), 3 | 5)),
    );
    assert!([3, 5].iter().all(|kills| swaps.iter().any(|swap| swap.len() == *kills)));

    for swap in swaps {
        let [outdated, .., leader, witness] = swap else { unreachable!() };
        let transfer = receipts.iter().filter(is_transfer).rfind(|receipt| receipt.id < leader.id);
        assert_eq!(leader.nodes[0], transfer.map_or(NodeId(1), |receipt| receipt.nodes[0]));
        assert!(swap.iter().all(|receipt| receipt.effective), "{swap:?}");
        // The outdated node, the witness and the leader go down in this order, and then return in it.
        let down = [outdated, witness, leader].map(|receipt| Some(receipt.injected));
        let up = [outdated, witness, leader].map(|receipt| receipt.healed);
        assert!([down, up].concat().is_sorted_by(|a, b| a < b), "{swap:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_replay_repeats_all_rounds_and_loads_of_an_exploration() {
    let (first, receipts) = explore(3, Vec::new()).await;
    let recorded = first.moments.as_ref().unwrap().lock().unwrap().strikes.clone();
    let (second, again) = explore(3, recorded).await;

    let by_clock = |receipts: &[Receipt]| {
        let faults = receipts.iter().filter(|receipt| receipt.strike().is_none()).take(200);
        Vec::from_iter(
            faults.map(|receipt| (receipt.fault.clone(), receipt.target, receipt.how.clone())),
        )
    };
    assert_eq!(by_clock(&receipts), by_clock(&again));

    for (environment, receipts) in [(first, receipts), (second, again)] {
        let loads = environment.seen.into_inner().unwrap().loads;
        assert_eq!(loads.last().unwrap().1, LoadChange::default());
        let has_stretch = loads.windows(2).any(|pair| {
            let (from, load) = pair[0];
            let (to, _) = pair[1];
            (load.mix, load.speedup.get()) == (LoadMix::Contention, 10)
                && to.as_seconds() - from.as_seconds() > 9.0
                && receipts.iter().all(|receipt| !(from..to).contains(&receipt.injected))
        });
        assert!(has_stretch, "a stretch of contention without faults is played");
    }
}
