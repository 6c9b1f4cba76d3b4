//! Tests that whatever the nemesis has played can be played again: by `--replay`, and from the schedules of `shrink`.
//!
//! The rounds are drawn by other code than the one that checks a recorded plan. So real plans are played
//! here in simulated time, against the fake cluster of the crate `faults`, and read back from a real run folder.

use super::candidate::Candidate;
use super::ranked_starts;
use crate::campaigns::batch::RunCommand;
use crate::campaigns::runs::first_plan;
use faults::samples::FakeEnvironment;
use faults::{MomentLog, Nemesis, Random, Receipt};
use plans::{Plan, TestSubject};
use records::values::exit::Failure;
use records::{Observation, RunFolder, moments, write_text};
use serde_json::{Value, json};
use std::future::ready;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;
use verdict::failures::{FailureKind, Finding, Gravity, Signature};

const SEEDS: Range<usize> = 66..91;
/// How many faults before a failure go into the schedules of `shrink`.
const CUT_FAULTS: usize = 40;
const FILE: &str = "name = 'store'\nabout = 'x'\nstart = ['sh']\nclient = ['sh']\n\
    ports = { peers = [1], client = 2 }\nshared_network = true\n";

/// The further keys of a system file, or else flags for the reference cluster; and the sizes of the cluster.
const SYSTEMS: [(&str, &[u16]); 7] = [
    ("", &[3, 5, 4, 7]),
    ("durable = true\nfailover = 'none'", &[3, 5]),
    ("durable = true\nprobe = ['sh']", &[3, 1, 5, 4]),
    ("survives = 1\nfailover = '2s'", &[3, 5]),
    ("--workload lock", &[3, 5]),
    ("failover = 'none'", &[3, 6]),
    ("--shards 3", &[5]),
];
const FAULTS: [&str; 5] = ["all", "all", "swarm", "all", "kill,pause"];
const SECONDS: [u32; 3] = [20, 30, 60];

/// What the nemesis has done with a plan.
struct Played {
    receipts: Vec<Receipt>,
    log: MomentLog,
}

/// Plays a plan as the engine does. If the nodes `log`, faults can strike their lines.
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn play(plan: &Plan, logs: bool) -> Played {
    let mut cluster = FakeEnvironment::new(plan.nodes);
    cluster.moments = Some(MomentLog::default().into());
    cluster.machines = Some(Default::default());
    cluster.lead(1);
    let state = cluster.seen.get_mut();
    state.budget = Some(plan.fault_budget);
    state.recovery = Duration::from_millis(300);
    state.refuses_second_kill = true;
    state.reads_raft = plan.seed.0.is_multiple_of(2);
    if logs {
        let times = (0..plan.time.as_millis() as u64).step_by(430);
        let lines = times.zip((1..=plan.nodes).cycle()).zip(["saved", "elected"].iter().cycle());
        state.lines = lines.map(|((time, node), line)| (time, node, *line)).collect();
    }

    let playback = plan.playback();
    let takeover = |_| ready(Some(Duration::from_millis(100 + plan.seed.0 % 7 * 150)));
    let settings = plan.schedule_settings();
    let stop = std::future::pending();
    let nemesis = Nemesis::play_rounds(&settings, &playback, cluster.environment(), takeover, stop);
    let receipts = plan.system().own_classes().scope(nemesis).await.receipts;
    Played { receipts, log: cluster.moments.unwrap().into_inner() }
}

/// Returns the run for a seed. The lengths of the tables are coprime, so the seeds go through their combinations.
fn command(seed: usize, folder: &Path) -> RunCommand {
    let (system, sizes) = SYSTEMS[seed % SYSTEMS.len()];
    let command = RunCommand::default()
        .with("seed", seed)
        .with("faults", FAULTS[seed % FAULTS.len()])
        .with("nodes", sizes[seed / SYSTEMS.len() % sizes.len()])
        .with("time", format!("{}s", SECONDS[seed % SECONDS.len()]))
        // Like the runs of a series, they then raise the rate however short they are.
        .with("moments", folder.join("shared.json").display());

    match system.strip_prefix("--").and_then(|flag| flag.split_once(' ')) {
        Some((flag, value)) => command.with(flag, value),
        None if system.is_empty() => command,
        None => {
            let path = folder.join("store.toml");
            write_text(&path, &format!("{FILE}{system}")).unwrap();
            command.with("system", path.display())
        }
    }
}

/// Records a run in `folder`, and returns its plan as `--replay` and `retest` read it.
fn read_back(plan: &Plan, played: &Played, folder: &Path) -> Result<Plan, Failure> {
    let run = RunFolder::at(folder);
    plan.write_to(&run)?;
    moments::write(&run, &played.log)?;
    let replay = RunCommand::default().with("replay", folder.display()).with_switch("quiet", true);
    // `retest` plays only the time up to the failure.
    first_plan(&replay.with("time", "5s").parse()?)
}

/// Returns what a replay must repeat: each fault with its nodes, links and options.
///
/// A line of a log may come from another node the next time, or not in time. With `logs`, only the recorded faults that
/// wait for no line count.
fn repeated_part(played: &Played, logs: bool) -> Vec<Value> {
    if logs {
        let entries = played.log.rounds.iter().flat_map(|round| &round.schedule.entries);
        entries.filter(|entry| entry.aim().is_none()).map(|entry| json!(entry)).collect()
    } else {
        played.receipts.iter().map(|it| json!([it.fault, it.nodes, it.cut, it.how])).collect()
    }
}

/// Returns the candidates with which `shrink` begins, if the run had failed after a random fault.
fn cuts(plan: &Plan, mut receipts: Vec<Receipt>) -> Vec<Candidate> {
    let mut random = Random::new(plan.seed.0, 0);
    receipts.truncate(1 + random.below(receipts.len().max(1) as u64) as usize);
    receipts.drain(..receipts.len().saturating_sub(CUT_FAULTS));
    let mut failure = Finding::new(Signature::new(FailureKind::Crash, ""), Gravity::Crash, "");
    failure.suspects = receipts.iter().rev().step_by(3).take(2).map(|it| it.id).collect();

    // With a known leader, the schedules name roles instead of nodes.
    let leader =
        r#"{"time":0,"type":"status","node":"n1","role":"leader","term":1,"commit":0,"last":0}"#;
    let leader: Observation = serde_json::from_str(leader).unwrap();
    let observations = Vec::from_iter(random.chance(50).then_some(leader));
    ranked_starts(&Candidate::from_plan(plan), plan, &failure, receipts, &observations)
}

/// Plays the run of a seed, its replay and its cuts.
fn play_twice_and_cut(seed: usize) {
    let folder = tempfile::tempdir().unwrap();
    let mut subject = TestSubject::default();
    let plan = command(seed, folder.path()).resolve(&mut subject).unwrap();
    let logs = seed % 8 < 3;
    let played = play(&plan, logs);

    let replay = read_back(&plan, &played, folder.path());
    let replay = replay.unwrap_or_else(|failure| panic!("seed {seed}: {failure}"));
    let original = repeated_part(&played, logs);
    let repeated = repeated_part(&play(&replay, logs), logs);
    for (original, repeated) in original.iter().zip(&repeated) {
        assert_eq!(original, repeated, "seed {seed}");
    }
    // Waits for lines may take longer, and leave no time for the last rounds.
    let least = if logs { original.len() / 2 } else { original.len() };
    assert!(repeated.len() >= least, "seed {seed}: {} of {}", repeated.len(), original.len());

    let path = folder.path().join("cut.toml");
    for cut in cuts(&replay, played.receipts) {
        let text = cut.schedule_text();
        write_text(&path, &text).unwrap();
        let resolved = cut.command(&path).resolve(&mut subject);
        resolved.unwrap_or_else(|failure| panic!("seed {seed}: {failure}\n{text}"));
    }
}

#[test]
fn whatever_was_played_can_be_replayed_and_shrunk() {
    SEEDS.for_each(play_twice_and_cut);
}
