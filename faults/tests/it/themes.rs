//! Tests whole series of exploring runs: what their themes reach, and that they keep the claims.

use crate::fake_environment::FakeEnvironment;
use faults::{
    Budget, Capability, Entry, Fault, MomentLog, Nemesis, OwnClass, OwnClasses, Playback, Receipt,
    Round, RoundOptions, Settings, Target, registry,
};
use std::collections::BTreeSet;
use std::future::pending;
use std::time::Duration;

/// The classes of the built-in etcd. The last three are its own.
const ETCD: [&str; 22] = [
    "partition",
    "slow",
    "flap",
    "unreachable",
    "client-cut",
    "packet-loss",
    "packet-duplicate",
    "packet-reorder",
    "kill",
    "crash",
    "pause",
    "starve",
    "membership",
    "transfer",
    "power-loss",
    "disk-error",
    "disk-slow",
    "disk-hang",
    "clock",
    "compact",
    "defragment",
    "backup",
];
const FEW: [&str; 5] = ["partition", "kill", "pause", "snapshot", "slow"];
const RECOVERY: Duration = Duration::from_millis(700);

fn cluster(nodes: u16, crash: usize) -> FakeEnvironment {
    let mut environment = FakeEnvironment::new(nodes);
    environment.moments = Some(MomentLog::default().into());
    environment.machines = Some(Default::default());
    environment.lead(1);
    let seen = environment.seen.get_mut().unwrap();
    seen.budget = Some(Budget { crash, ..Budget::majority(nodes.into()) });
    seen.recovery = RECOVERY;
    seen.restart_delay = Duration::from_millis(300);
    seen.refuses_second_kill = true;
    environment
}

fn log(environment: &mut FakeEnvironment) -> &mut MomentLog {
    environment.moments.as_mut().unwrap().get_mut().unwrap()
}

/// Explores for three minutes.
async fn explore(environment: &FakeEnvironment, classes: &[&str], seed: u64) -> Vec<Receipt> {
    explore_with(Playback::default(), environment, classes, seed).await
}

async fn explore_with(
    mut playback: Playback,
    environment: &FakeEnvironment,
    classes: &[&str],
    seed: u64,
) -> Vec<Receipt> {
    let nodes = faults::Environment::nodes(environment).len();
    let mut settings = Settings::new(classes, nodes, Duration::from_secs(180), seed);
    settings.budget = environment.seen.lock().unwrap().budget.unwrap();
    let options = RoundOptions {
        election: Some(Duration::from_secs(1)),
        shuffles_opening: true,
        ..RoundOptions::default()
    };
    playback.election = options.election;
    playback.strikes_moments = true;
    playback.explores = true;
    playback.may_omit = true;
    playback.fits_classes = true;
    let rounds = Round::draw(&settings, &options).unwrap();
    let played =
        Nemesis::play_drawn(&rounds, &settings, playback, environment, |_| pending(), pending())
            .await;
    assert_eq!(played.unhealed, []);
    played.receipts
}

/// Two classes, whether the second began inside the first and not after it, and whether they shared a node.
type Pair = (String, String, bool, bool);

/// Returns the pairs in a run. *After* means sooner than the cluster could recover.
fn pairs(receipts: &[Receipt]) -> impl Iterator<Item = Pair> {
    let played = || receipts.iter().filter(|receipt| !receipt.nodes.is_empty());
    played().flat_map(move |first| {
        let healed = first.healed.unwrap();
        let span = first.injected.0 + 1..healed.0 + RECOVERY.as_nanos() as u64;
        played().filter(move |second| span.contains(&second.injected.0)).map(move |second| {
            let shares_node = second.nodes.iter().any(|node| first.nodes.contains(node));
            (first.fault.clone(), second.fault.clone(), second.injected < healed, shares_node)
        })
    })
}

fn is_allowed(first: &dyn Fault, second: &dyn Fault, is_inside: bool, shares_node: bool) -> bool {
    if !is_inside {
        return true;
    }
    let is_twin = first.name() == second.name() && !first.class().several_at_once;
    let is_down =
        first.class().takes_down && !(first.class().only_stops && second.class().reaches_stopped);
    let shares_disk =
        first.class().power == Capability::Disk && second.class().power == Capability::Disk;
    !(is_twin || shares_node && (is_down || shares_disk))
}

/// Simulates 20 runs with the faults that etcd gets. `--nocapture` shows how many of the allowed pairs they play.
#[tokio::test(start_paused = true)]
async fn a_series_plays_nearly_all_pairs_of_actions() {
    let own =
        ETCD[ETCD.len() - 3..].iter().map(|name| OwnClass::new(name, None, false, None, None));
    OwnClasses::from_iter(own)
        .scope(async {
            let mut seen = BTreeSet::new();
            let mut played = faults::PlayMemory::default();
            for seed in 1..=20 {
                let mut environment = cluster(5, 5);
                log(&mut environment).played = played;
                seen.extend(pairs(&explore(&environment, &ETCD, seed).await));
                played = log(&mut environment).played.clone();
            }

            let classes = ETCD.map(|name| registry::by_name(name).unwrap());
            let mut allowed = BTreeSet::new();
            for (first, second) in
                classes.iter().flat_map(|first| classes.map(|second| (*first, second)))
            {
                for (is_inside, shares_node) in
                    [(true, true), (true, false), (false, true), (false, false)]
                {
                    if is_allowed(first, second, is_inside, shares_node) {
                        allowed.insert((
                            first.name().to_owned(),
                            second.name().to_owned(),
                            is_inside,
                            shares_node,
                        ));
                    }
                }
            }

            let missing = &allowed - &seen;
            println!("{} of {} pairs were played", allowed.len() - missing.len(), allowed.len());
            // At most 5% of the allowed pairs may be missing.
            assert!(missing.len() * 20 <= allowed.len(), "{missing:?}");
        })
        .await;
}

/// Returns the most nodes that were killed or paused in a stretch without time for a recovery. A paused node counts
/// only during its fault.
fn most_lost(receipts: &[Receipt]) -> usize {
    let mut by_start = Vec::from_iter(receipts);
    by_start.sort_by_key(|receipt| receipt.injected);
    let mut killed = BTreeSet::new();
    let mut busy_until = 0;
    let mut most = 0;
    for receipt in by_start {
        if receipt.injected.0 >= busy_until + RECOVERY.as_nanos() as u64 {
            killed.clear();
        }
        busy_until = busy_until.max(receipt.healed.unwrap().0);
        let lost = &killed | &BTreeSet::from_iter(receipt.nodes.iter().copied());
        if ["kill", "pause"].contains(&receipt.fault.as_str()) {
            most = most.max(lost.len());
        }
        if receipt.fault == "kill" {
            killed = lost;
        }
    }
    most
}

#[tokio::test(start_paused = true)]
async fn a_restarted_node_counts_as_lost_until_a_recovery_unless_the_system_is_durable() {
    for seed in 1..=10 {
        for (nodes, minority) in [(3, 1), (5, 2)] {
            assert_eq!(
                most_lost(&explore(&cluster(nodes, minority), &FEW, seed).await),
                minority,
                "seed {seed}"
            );
        }
    }

    let mut durable = cluster(3, 3);
    durable.switched_off = &["drawn", "strike", "swap", "absence", "succession"];
    assert_eq!(
        most_lost(&explore(&durable, &FEW, 1).await),
        3,
        "a durable system may have all its nodes restarted"
    );
}

#[tokio::test(start_paused = true)]
async fn a_series_repeats_no_theme_while_others_are_left() {
    let mut played = faults::PlayMemory::default();
    let mut themes = Vec::new();
    for _ in 0..2 {
        let mut environment = cluster(5, 5);
        log(&mut environment).played = played;
        explore(&environment, &ETCD[..19], 1).await;
        let mut sources = log(&mut environment).sources.clone();
        sources.dedup();
        themes.extend(
            sources.iter().filter_map(|source| Some(source.split_once(": ")?.1.to_owned())),
        );
        played = log(&mut environment).played.clone();
    }
    assert!(themes.len() > 10 && BTreeSet::from_iter(&themes).len() == themes.len(), "{themes:?}");
}

#[tokio::test(start_paused = true)]
async fn a_replay_keeps_the_pace_of_themes_and_leaves_out_a_source_that_is_switched_off() {
    let mut first = cluster(3, 3);
    let receipts = explore(&first, &FEW, 1).await;

    let mut replay = |switched_off| {
        let mut environment = cluster(3, 3);
        environment.switched_off = switched_off;
        log(&mut environment).replayed = log(&mut first).strikes.clone();
        log(&mut environment).replayed_sources = log(&mut first).sources.clone();
        environment
    };

    let starts = |receipts: &[Receipt]| {
        Vec::from_iter(
            receipts[..60].iter().map(|receipt| (receipt.fault.clone(), receipt.injected)),
        )
    };
    assert_eq!(starts(&explore(&replay(&[]), &FEW, 2).await), starts(&receipts));

    let mut without = replay(&["theme"]);
    explore(&without, &FEW, 2).await;
    let has_themes = |log: &MomentLog| log.sources.iter().any(|source| source.starts_with("theme"));
    assert!(has_themes(log(&mut first)) && !has_themes(log(&mut without)));
}

#[tokio::test(start_paused = true)]
async fn a_run_begins_with_partitions_and_a_kill_and_tests_every_class() {
    // The fake environment cannot kill a process that is starting, as most faults of `crash` do.
    let classes = Vec::from_iter(ETCD[..19].iter().copied().filter(|class| *class != "crash"));
    for seed in 1..=5 {
        let receipts = explore(&cluster(3, 3), &classes, seed).await;
        assert_eq!(
            Vec::from_iter(receipts[..3].iter().map(|receipt| receipt.fault.as_str())),
            ["partition", "partition", "kill"]
        );
        let tested = receipts
            .iter()
            .filter(|receipt| receipt.effective)
            .map(|receipt| receipt.fault.as_str());
        assert_eq!(
            BTreeSet::from_iter(tested),
            BTreeSet::from_iter(classes.iter().copied()),
            "seed {seed}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn with_leases_the_leader_is_silenced_in_each_way_for_longer_than_an_election() {
    let mut environment = cluster(3, 3);
    environment.switched_off = &["drawn", "strike", "swap", "absence", "theme", "succession"];
    let classes = ["pause", "disk-hang", "partition"];
    let playback = Playback { has_leases: true, ..Playback::default() };
    let receipts = explore_with(playback, &environment, &classes, 1).await;
    for class in classes {
        let long = receipts.iter().filter(|receipt| {
            let length = Duration::from_nanos(receipt.healed.unwrap().0 - receipt.injected.0);
            receipt.fault == class && length >= Duration::from_secs(3)
        });
        assert!(long.count() >= 3, "{class}");
    }
}

/// Returns the successions of a run.
async fn successions(mut environment: FakeEnvironment) -> Vec<Vec<Entry>> {
    environment.switched_off = &["theme", "absence"];
    explore(&environment, &["partition", "kill", "slow"], 1).await;
    let log = log(&mut environment);
    let rounds = log.sources.iter().zip(&log.strikes).filter(|(source, _)| *source == "succession");
    rounds.map(|(_, round)| round.entries.clone()).collect()
}

#[tokio::test(start_paused = true)]
async fn a_leader_is_deposed_before_its_predecessor_returns_only_in_a_durable_system() {
    for (crash, is_durable) in [(3, true), (1, false)] {
        let mut has_overlap = false;
        for mut round in successions(cluster(3, crash)).await {
            round.retain(|entry| entry.target == Target::Leader);
            assert!(round.len() > 2, "{round:?}");
            has_overlap |=
                round.windows(2).any(|pair| pair[1].trigger.latest() < pair[0].latest_end());
        }
        assert_eq!(has_overlap, is_durable);
    }
}

#[tokio::test(start_paused = true)]
async fn deposed_leaders_return_during_and_after_slow_elections() {
    let rounds = successions(cluster(3, 3)).await;
    assert_eq!(rounds[0].last().unwrap().fault, "slow");
    let depositions = rounds.iter().flatten().filter(|entry| entry.target == Target::Leader);
    let failover = Duration::from_secs(2);
    let lengths = Vec::from_iter(depositions.map(|entry| entry.duration));
    assert!(lengths.iter().any(|length| *length < failover), "{lengths:?}");
    assert!(lengths.iter().any(|length| *length > failover * 3 / 2), "{lengths:?}");
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_never_changes_gets_no_succession() {
    let mut environment = cluster(3, 3);
    environment.seen.get_mut().unwrap().leader_changes = 0;
    assert_eq!(successions(environment).await.len(), 0);
}

#[tokio::test(start_paused = true)]
async fn message_faults_are_played_under_a_changed_load() {
    let receipts = explore(&cluster(3, 3), &["partition", "kill", "message"], 1).await;
    let loaded = receipts
        .iter()
        .filter(|receipt| receipt.fault == "message" && !receipt.how["load"].is_null());
    let injected = Vec::from_iter(loaded.map(|receipt| receipt.in_effect.is_some()));
    assert!(injected.len() >= 5 && !injected.contains(&false), "{injected:?}");
}

#[tokio::test(start_paused = true)]
async fn some_bursts_run_commands_beside_each_other_or_have_a_fault_throughout() {
    let own = ["compact", "backup"].map(|name| OwnClass::new(name, None, false, None, None));
    let classes = ["partition", "kill", "pause", "slow", "compact", "backup"];
    let mut bursts = Vec::new();
    for seed in 1..=3 {
        let mut environment = cluster(3, 3);
        OwnClasses::from_iter(own).scope(explore(&environment, &classes, seed)).await;
        let log = log(&mut environment);
        let rounds = log.sources.iter().zip(&log.strikes);
        let of_themes = rounds.filter(|(source, _)| source.starts_with("theme"));
        bursts.extend(of_themes.map(|(_, round)| round.entries.clone()));
    }

    let spans = |burst: &[Entry], class: &str| {
        let lasting = burst.iter().find(|entry| entry.fault == class && entry.id > 1);
        lasting.is_some_and(|entry| {
            entry.trigger.latest().is_zero() && entry.latest_end() >= burst[0].latest_end()
        })
    };

    assert!(bursts.iter().any(|burst| spans(burst, "compact") && spans(burst, "backup")));
    assert!(bursts.iter().any(|burst| spans(burst, "slow")));
    assert!(bursts.iter().flatten().any(|entry| entry.how["repeats"] == true));
}

#[tokio::test(start_paused = true)]
async fn a_class_without_an_effect_is_not_remembered() {
    // The fake relays pass no messages.
    let mut environment = cluster(3, 3);
    let receipts = explore(&environment, &["kill", "message"], 1).await;
    assert!(receipts.iter().filter(|receipt| receipt.fault == "message").count() > 5);
    let played = serde_json::to_string(&log(&mut environment).played).unwrap();
    assert!(played.contains("kill after kill") && !played.contains("message"), "{played}");
}

/// Returns the recorded rounds of one source.
fn rounds_of(environment: &mut FakeEnvironment, source: &str) -> Vec<Vec<Entry>> {
    let log = log(environment);
    let rounds = log.strikes.iter().zip(&log.sources).filter(|(_, name)| *name == source);
    rounds.map(|(round, _)| round.entries.clone()).collect()
}

#[tokio::test(start_paused = true)]
async fn only_a_durable_cluster_loses_its_majority_and_either_side_returns_first() {
    for crash in [3, 0] {
        let mut rounds = Vec::new();
        for seed in 1..=5 {
            let mut environment = cluster(3, crash);
            explore(&environment, &FEW, seed).await;
            rounds.extend(rounds_of(&mut environment, "overlap"));
        }

        let leader_returns_first = |round: &Vec<Entry>| {
            assert_eq!([round[0].target, round[1].target], [Target::Leader, Target::Followers]);
            round[0].duration < round[1].duration
        };
        let orders = BTreeSet::from_iter(rounds.iter().map(leader_returns_first));
        assert_eq!(
            orders.len(),
            if crash > 0 { 2 } else { 0 },
            "both orders occur in a durable cluster, and no such round in another"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_system_that_speaks_raft_has_its_elections_disturbed() {
    for reads_raft in [true, false] {
        let mut environment = cluster(3, 3);
        environment.seen.get_mut().unwrap().reads_raft = reads_raft;
        explore(&environment, &["partition", "kill", "message"], 1).await;
        let options = format!("{:?}", rounds_of(&mut environment, "election"));
        for part in ["hold", "delay_ms"] {
            assert_eq!(options.contains(part), reads_raft, "{part} in {options}");
        }
    }
}
