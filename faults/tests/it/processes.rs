//! Tests crashes, starved nodes and clocks against a fake environment: which calls the faults make, in which order, and
//! when a fault counts as effective.

use crate::entries::{draw_entries, draw_rounds, plain_entry};
use faults::clock::{ClockReading, Skew};
use faults::samples::FakeEnvironment;
use faults::{
    BackupMode, Backups, BoxFuture, Budget, Clocks, CpuShare, Entry, Environment, EnvironmentError,
    Nemesis, ObservedProcess, ObservedShutdown, PlayedSchedule, ProcessUsage, Processes,
    Processors, Receipt, RestoreOutcome, Schedule, ScheduleSettings, Target, registry,
};
use history::NodeId;
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::future::pending;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A [`FakeEnvironment`] whose nodes have their own clocks and can be starved.
pub(crate) struct FakeProcesses {
    pub(crate) stage: FakeEnvironment,
    pub(crate) shards: crate::shards::FakeShards,
    pub(crate) variants: crate::upgrades::FakeVariants,
    start: Instant,
    deeds: Mutex<Vec<String>>,
    readings: Mutex<BTreeMap<NodeId, ClockReading>>,
    skews: Mutex<BTreeMap<NodeId, Skew>>,
    rations: Mutex<BTreeMap<NodeId, CpuShare>>,
    /// Whether the faults take effect: nodes read their clocks, and stop as requested when starved.
    obedient: bool,
    /// How long a node takes from starting to serving requests.
    recovery: Duration,
    max_clock_skew: Option<Duration>,
}

impl FakeProcesses {
    pub(crate) fn new(nodes: u16, obedient: bool) -> Self {
        let stage = FakeEnvironment::new(nodes);
        stage.lead(2);
        Self {
            stage,
            shards: Default::default(),
            variants: Default::default(),
            start: Instant::now(),
            deeds: Mutex::default(),
            readings: Mutex::default(),
            skews: Mutex::default(),
            rations: Mutex::default(),
            obedient,
            recovery: Duration::ZERO,
            max_clock_skew: None,
        }
    }

    pub(crate) fn environment(&self) -> Environment<'_> {
        Environment {
            processes: self,
            max_clock_skew: self.max_clock_skew,
            backups: Some(self),
            shards: Some(&self.shards),
            upgrades: Some(self),
            clocks: Some(self),
            processors: Some(self),
            ..self.stage.environment()
        }
    }

    fn note(&self, deed: String) {
        let time = self.start.elapsed().as_millis();
        self.deeds.lock().push(format!("{time} {deed}"));
    }

    fn deeds(&self) -> String {
        self.deeds.lock().join("\n")
    }
}

impl Backups for FakeProcesses {
    fn restore(&self, _: BackupMode, _: Option<NodeId>) -> BoxFuture<'_, RestoreOutcome> {
        Box::pin(async { RestoreOutcome::NotTaken { reason: "a fake has no data".to_owned() } })
    }
}

impl Processes for FakeProcesses {
    fn nodes(&self) -> Vec<NodeId> {
        self.stage.nodes()
    }

    fn kill(&self, node: NodeId) -> BoxFuture<'_, Result<ObservedProcess, EnvironmentError>> {
        self.stage.kill(node)
    }

    fn shut_down(&self, node: NodeId) -> BoxFuture<'_, Result<ObservedShutdown, EnvironmentError>> {
        Box::pin(async move {
            self.note(format!("stop {node}"));
            let process = self.stage.kill(node).await?;
            let was_ready = process.pid.is_multiple_of(100);
            Ok(ObservedShutdown { process, was_ready, was_killed: !was_ready })
        })
    }

    fn restart(&self, node: NodeId) -> BoxFuture<'_, Result<ObservedProcess, EnvironmentError>> {
        Box::pin(async move {
            let sighting = self.stage.restart(node).await?;
            if self.recovery.is_zero() {
                return Ok(sighting);
            }
            sleep(self.recovery).await;
            let died = self.stage.seen.lock().down.contains(&node);
            let error = || EnvironmentError("it exited before it was ready".to_owned());
            (!died).then_some(sighting).ok_or_else(error)
        })
    }

    fn pause(&self, node: NodeId) -> BoxFuture<'_, Result<ObservedProcess, EnvironmentError>> {
        self.stage.pause(node)
    }

    fn resume(&self, node: NodeId) -> BoxFuture<'_, Result<ObservedProcess, EnvironmentError>> {
        self.stage.resume(node)
    }

    fn release(&self, paused: &[NodeId]) {
        Processes::release(&self.stage, paused);
        self.note(format!("release {paused:?}"));
    }
}

impl Clocks for FakeProcesses {
    fn set(&self, node: NodeId, skew: Skew) -> Result<(), EnvironmentError> {
        self.note(format!("{node} {:+} ms {:+} ppm", skew.step_ms, skew.rate_ppm));
        self.skews.lock().insert(node, skew);
        let mut readings = self.readings.lock();
        let reading = readings.entry(node).or_default();
        // Each node reads its clocks ten times under each skew.
        if self.obedient && skew != Skew::default() {
            reading.wall_off += 10;
            reading.steady_off += if skew.rate_ppm == 0 { 0 } else { 10 };
            reading.steady_ahead_ns += i64::from(skew.rate_ppm) * 1000;
        }
        Ok(())
    }

    fn reading(&self, node: NodeId) -> Result<ClockReading, EnvironmentError> {
        Ok(self.readings.lock().get(&node).copied().unwrap_or_default())
    }
}

impl Processors for FakeProcesses {
    fn ration(
        &self,
        node: NodeId,
        ration: Option<CpuShare>,
    ) -> BoxFuture<'_, Result<(), EnvironmentError>> {
        Box::pin(async move {
            let mut rations = self.rations.lock();
            match ration {
                Some(CpuShare { run_ms, stop_ms }) => {
                    self.note(format!("{node} runs {run_ms} ms, stops {stop_ms} ms"));
                    rations.insert(node, CpuShare { run_ms, stop_ms });
                }
                None => {
                    self.note(format!("{node} runs"));
                    rations.remove(&node);
                }
            }
            Ok(())
        })
    }

    fn look(&self, node: NodeId) -> BoxFuture<'_, Result<ProcessUsage, EnvironmentError>> {
        Box::pin(async move {
            let now = u64::try_from(self.start.elapsed().as_millis()).unwrap();
            let rations = self.rations.lock();
            let stopped = |ration: &CpuShare| now % 100 >= ration.run_ms;
            let stopped = self.obedient && rations.get(&node).is_some_and(stopped);
            Ok(ProcessUsage { pid: 7, cpu_ms: now, stopped })
        })
    }
}

fn entry(fault: &str, target: Target, milliseconds: u64, how: Value) -> Entry {
    Entry { how, seed: 3, ..plain_entry(fault, target, 100, milliseconds) }
}

async fn play(hands: &FakeProcesses, entry: Entry) -> Receipt {
    let schedule = Schedule { entries: vec![entry] };
    let mut played = Nemesis::play(&schedule, hands.environment(), pending()).await;
    assert_eq!(played.unhealed, []);
    played.receipts.pop().unwrap()
}

#[tokio::test(start_paused = true)]
async fn all_nodes_crash_at_once() {
    let hands = FakeProcesses::new(3, true);
    let receipt = play(&hands, entry("crash", Target::All, 500, json!({"kind": "together"}))).await;
    let golden = "    0 n2 leads
  100 start crash 1
  110 kill n1
  110 kill n2
  110 kill n3
  620 restart n1
  620 restart n2
  620 restart n3
  620 end crash 1
  620 hold []";
    assert_eq!(hands.stage.log_text(), golden);
    assert!(receipt.effective, "{receipt:?}");
}

#[tokio::test(start_paused = true)]
async fn a_rolling_restart_has_one_node_down_at_a_time() {
    let hands = FakeProcesses::new(3, true);
    let receipt = play(&hands, entry("crash", Target::All, 600, json!({"kind": "rolling"}))).await;
    assert!(receipt.effective, "{receipt:?}");
    let seen = hands.stage.seen.lock();
    assert_eq!(seen.most_down, 1);
    let deeds = |verb: &str| seen.log.iter().filter(|line| line.contains(verb)).count();
    assert_eq!((deeds("kill n"), deeds("restart n")), (3, 6), "each, and all looked at again");
}

#[tokio::test(start_paused = true)]
async fn a_rolling_restart_that_is_stopped_brings_its_node_back_and_counts_for_nothing() {
    let hands = FakeProcesses::new(5, true);
    let crash = entry("crash", Target::All, 5000, json!({"kind": "rolling"}));
    let schedule = Schedule { entries: vec![crash] };
    let stop = sleep(Duration::from_millis(1300));
    let PlayedSchedule { receipts, unhealed } =
        Nemesis::play(&schedule, hands.environment(), stop).await;
    assert_eq!(unhealed, []);
    assert!(!receipts[0].effective);
    assert!(
        receipts[0].reason.contains("should have been killed 1 times, but was killed 0 times"),
        "{receipts:?}"
    );
    assert!(
        receipts[0].healed.unwrap().as_seconds() < 1.4,
        "the fault is healed right after the stop at 1.3 s"
    );
    assert!(hands.stage.seen.lock().down.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_loop_kills_again_what_has_just_been_started() {
    let served = FakeProcesses::new(3, true);
    let how = json!({"kind": "loop", "times": 4});
    let receipt = play(&served, entry("crash", Target::Leader, 1200, how)).await;
    assert!(!receipt.effective, "each served before it was killed: {receipt:?}");

    let hands =
        FakeProcesses { recovery: Duration::from_millis(30), ..FakeProcesses::new(3, true) };
    let how = json!({"kind": "loop", "times": 4});
    let receipt = play(&hands, entry("crash", Target::Leader, 1200, how)).await;
    assert!(receipt.effective, "{receipt:?}");

    let seen = hands.stage.seen.lock();
    let kills = seen.log.iter().filter(|line| line.contains("kill n2")).count();
    assert_eq!(kills, 4);
    let killed = receipt.evidence["killed"].as_array().unwrap();
    let pids: Vec<u64> = killed.iter().map(|dead| dead["pid"].as_u64().unwrap()).collect();
    assert_eq!(pids, [200, 201, 202, 203], "a new process each time");
    assert!(seen.down.is_empty());
}

#[tokio::test(start_paused = true)]
async fn an_orderly_stop_may_come_again_in_the_start_and_says_how_it_ended() {
    let hands =
        FakeProcesses { recovery: Duration::from_millis(30), ..FakeProcesses::new(3, true) };
    let how = json!({"orderly": true, "again_ms": 10});
    let receipt = play(&hands, entry("kill", Target::Leader, 500, how)).await;
    assert!(receipt.effective && hands.stage.seen.lock().down.is_empty());
    assert_eq!(
        receipt.reason,
        "n2 was told to stop, and ended; n2 was told to stop during its start, but ended only by SIGKILL"
    );
}

/// If a node does not come back after a crash, the fault counts neither as healed nor as effective.
#[tokio::test(start_paused = true)]
async fn a_crash_after_which_a_node_does_not_come_back_is_not_healed() {
    let hands = FakeProcesses::new(3, true);
    hands.stage.fail("restart", 100);
    let crash = entry("crash", Target::Leader, 300, json!({"kind": "together"}));
    let played =
        Nemesis::play(&Schedule { entries: vec![crash] }, hands.environment(), pending()).await;
    assert_eq!(played.unhealed.len(), 1);
    assert!(!played.receipts[0].effective);
}

#[tokio::test(start_paused = true)]
async fn a_starved_node_is_watched_and_then_runs() {
    for (obedient, effective) in [(true, true), (false, false)] {
        let hands = FakeProcesses::new(3, obedient);
        let how = json!({"run_percent": 20});
        let receipt = play(&hands, entry("starve", Target::Leader, 1000, how)).await;
        assert_eq!(receipt.effective, effective, "{receipt:?}");
        let deeds = hands.deeds();
        assert!(deeds.starts_with("100 n2 runs 20 ms, stops 80 ms"), "{deeds}");
        assert!(deeds.ends_with("n2 runs"), "{deeds}");
        assert!(hands.rations.lock().is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn a_clock_counts_only_if_its_node_was_told_another_time() {
    for how in [json!({"step_ms": -5000}), json!({"rate_ppm": 40000}), json!({"rate_ppm": -40000})]
    {
        for obedient in [true, false] {
            let hands = FakeProcesses::new(3, obedient);
            let receipt = play(&hands, entry("clock", Target::Leader, 1000, how.clone())).await;
            assert_eq!(receipt.effective, obedient, "{receipt:?}");
            let healed = hands.skews.lock().get(&NodeId(2)).copied();
            assert_eq!(healed, Some(Skew::default()), "{how}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_strobe_goes_to_and_fro() {
    let hands = FakeProcesses::new(3, true);
    let how = json!({"step_ms": -5000, "strobe_ms": 300});
    let receipt = play(&hands, entry("clock", Target::Leader, 1000, how)).await;
    let golden = "100 n2 -5000 ms +0 ppm
400 n2 +0 ms +0 ppm
700 n2 -5000 ms +0 ppm
1000 n2 +0 ms +0 ppm
1100 n2 +0 ms +0 ppm";
    assert_eq!(hands.deeds(), golden);
    assert!(receipt.effective);
}

#[tokio::test(start_paused = true)]
async fn a_clock_stays_within_the_claimed_bound() {
    for (how, expected) in [
        // A step is cut to the claimed 50 ms.
        (json!({"step_ms": -5000}), "-50 ms +0 ppm"),
        // A smaller step stays.
        (json!({"step_ms": 20}), "+20 ms +0 ppm"),
        // A drift is limited, too.
        (json!({"rate_ppm": 40000}), "+0 ms +25000 ppm"),
        // A step and a drift share the bound.
        (json!({"step_ms": 5000, "rate_ppm": -40000}), "+25 ms -12500 ppm"),
    ] {
        let max_clock_skew = Some(Duration::from_millis(50));
        let hands = FakeProcesses { max_clock_skew, ..FakeProcesses::new(3, true) };
        play(&hands, entry("clock", Target::Leader, 1000, how)).await;
        assert_eq!(hands.deeds(), format!("100 n2 {expected}\n1100 n2 +0 ms +0 ppm"));
    }
}

/// If a run is abandoned, no node stays starved.
#[tokio::test(start_paused = true)]
async fn what_is_in_effect_is_released_when_the_nemesis_is_dropped() {
    let hands = FakeProcesses::new(3, true);
    let starve = entry("starve", Target::Leader, 5000, json!({"run_percent": 20}));
    let schedule = Schedule { entries: vec![starve] };
    let playing = Nemesis::play(&schedule, hands.environment(), pending());
    assert!(tokio::time::timeout(Duration::from_secs(1), playing).await.is_err());
    assert!(hands.deeds().ends_with("release [NodeId(2)]"), "{}", hands.deeds());
}

#[test]
fn what_is_asked_beyond_the_claims_is_refused() {
    let least = Budget { drift_ppm: 200, wall_steps: false, crash: 2, ..Budget::majority(5) };
    let most = Budget::majority(5);
    let together = json!({"kind": "together"});
    // The last column is a part of the error, and is empty if the entry is accepted.
    for (fault, target, how, budget, said) in [
        ("clock", Target::One, json!({"step_ms": 5}), most, ""),
        ("clock", Target::One, json!({"rate_ppm": -50_000}), most, ""),
        ("clock", Target::One, json!({"rate_ppm": 50_001}), most, "claims to survive 50000"),
        ("clock", Target::One, json!({"rate_ppm": 201}), least, "claims to survive 200"),
        ("clock", Target::One, json!({"step_ms": 5}), least, "does not claim to survive a wall"),
        ("clock", Target::One, json!({"strobe_ms": 50}), most, "needs a `step_ms` or"),
        ("clock", Target::One, json!({"step_ms": 5, "strobe_ms": 1}), most, "at least 20"),
        ("clock", Target::One, json!({"step_ms": i64::MIN}), most, "more than a year"),
        ("clock", Target::One, json!({"setp_ms": 5}), most, "unknown field"),
        ("clock", Target::One, Value::Null, most, "the `how` of a clock"),
        ("crash", Target::All, together.clone(), most, ""),
        ("crash", Target::All, together, least, "5 nodes crash at once"),
        ("kill", Target::One, json!({"again_ms": 5}), most, "only an `orderly`"),
        ("crash", Target::One, json!({"kind": "loop"}), most, "a loop needs `times`"),
        ("crash", Target::One, json!({"kind": "loop", "times": 3}), most, ""),
        ("crash", Target::All, json!({"kind": "rolling", "times": 3}), most, "only a loop"),
        ("crash", Target::All, json!({"kind": "twice"}), most, "unknown variant"),
        ("starve", Target::One, json!({"run_percent": 1}), most, ""),
        ("starve", Target::One, json!({"run_percent": 100}), most, "not of 1 to 99"),
    ] {
        let entry = entry(fault, target, 500, how);
        let checked = registry::by_name(fault).unwrap().check(&entry, 5, &budget);
        let right = match &checked {
            Ok(()) => said.is_empty(),
            Err(error) => !said.is_empty() && error.contains(said),
        };
        assert!(right, "{fault} {}: {checked:?}", entry.how);
    }
}

/// Every drawn fault is valid, and every form of these classes is drawn.
#[test]
fn what_is_drawn_is_within_the_claims() {
    let all = ["partition", "kill", "crash", "starve", "clock"];
    let mut kinds = BTreeMap::<String, u32>::new();
    for seed in 0..20 {
        for nodes in [3, 5] {
            let mut settings = ScheduleSettings::new(&all, nodes, Duration::from_secs(60), seed);
            settings.budget.drift_ppm = if seed % 2 == 0 { 50_000 } else { 100 };
            settings.budget.wall_steps = seed % 3 > 0;

            for entry in &draw_entries(&settings) {
                let fault = registry::by_name(&entry.fault).unwrap();
                assert_eq!(fault.check(entry, nodes, &settings.budget), Ok(()), "{entry:?}");
                let fields =
                    entry.how.as_object().into_iter().flatten().map(|(name, how)| {
                        how.as_str().map_or_else(|| name.clone(), str::to_owned)
                    });
                fields.for_each(|field| *kinds.entry(field).or_default() += 1);
            }
        }
    }

    for kind in ["together", "rolling", "loop", "run_percent", "step_ms", "strobe_ms", "rate_ppm"] {
        assert!(kinds.get(kind).is_some_and(|count| *count > 5), "{kind}: {kinds:?}");
    }
}

#[test]
fn a_system_that_relies_on_every_clock_gets_no_clock_fault() {
    let mut settings = ScheduleSettings::new(&["clock"], 5, Duration::from_secs(30), 1);
    settings.budget = Budget { drift_ppm: 0, wall_steps: false, ..settings.budget };
    let error = settings.check().unwrap_err().to_string();
    assert_eq!(
        error,
        "`clock` would have no effect: the system does not claim to survive clock errors"
    );
}

/// On average, a run of two minutes cuts a leader off and sets its wall clock back right afterwards.
#[test]
fn clocks_are_off_when_leaders_are_cut_off() {
    let mut together = 0;
    for seed in 0..20 {
        let settings =
            ScheduleSettings::new(&["clock", "partition"], 5, Duration::from_secs(120), seed);
        for round in draw_rounds(&settings) {
            let drawn = round.schedule.entries;
            let joins = |clock: &&Entry| {
                let cut = clock.same_as.map(|id| &drawn[id as usize - 1]);
                clock.how["step_ms"].as_i64().is_some_and(|ms| ms <= -500)
                    && cut.is_some_and(|cut| {
                        cut.target == Target::Leader
                            && clock.trigger.latest()
                                <= cut.trigger.latest() + Duration::from_millis(150)
                    })
            };
            together += drawn.iter().filter(joins).count();
        }
    }
    assert!(together >= 20, "{together} in 20 runs");
}
