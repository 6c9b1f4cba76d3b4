//! Tests the search against a simulated probabilistic bug, and the descriptions of faults.

mod limits;

use super::candidate::{Candidate, Variant};
use super::execution::{Ending, MeasuredRun};
use super::search::{Shrunk, shrink};
use super::settings::DrawnSetting;
use super::steps::{fault, steps};
use super::trial::{Goal, Trial, Trials, is_over};
use crate::campaigns::batch::RunCommand;
use faults::{Entry, Random, Target, Trigger};
use records::values::exit::Failure;
use std::time::Duration;
use verdict::failures::{FailureKind, Finding, Gravity, Signature};

fn calm_plan() -> plans::Plan {
    RunCommand::default().with("faults", "none").resolve(&mut Default::default()).unwrap()
}

/// Returns a candidate on three nodes with one fault of each class, in this order.
///
/// The faults begin 100 ms apart, last for 50 ms, and hit the same follower.
fn start(classes: &[&str]) -> Candidate {
    let entry = |(id, class): (u64, &&str)| Entry {
        id,
        fault: (*class).to_owned(),
        trigger: Trigger::At { time: Duration::from_millis(100 * id) },
        duration: Duration::from_millis(50),
        target: Target::Follower,
        same_as: (id > 1).then(|| id - 1),
        shape: None,
        heal: None,
        how: serde_json::Value::Null,
        seed: 0,
    };
    let calm = Candidate { nodes: 3, ..Candidate::from_plan(&calm_plan()) };
    calm.with_faults(Vec::from_iter((1..).zip(classes).map(entry)))
}

/// A bug that needs a kill, a pause, 5 clients and 3 nodes, and no `sync=on`. Given those, it triggers with a fixed
/// probability per second.
struct SimulatedBug {
    random: Random,
    percent: u64,
    /// Whether a run without the failure could have shown it.
    is_tested: bool,
    longest_confirmation: Duration,
    /// The first second of a run in which the bug can show.
    earliest: u64,
    /// For how many seconds all runs have worked.
    spent: u64,
    /// If set, the bug needs no fault, and this is its chance in a second of a run without faults.
    percent_without_faults: Option<u64>,
    /// The number of faults in the schedule of each run.
    played: Vec<usize>,
    original_time: Duration,
    /// For how many seconds the search is meant to work. The simulation does not enforce it.
    budget: u64,
    /// If set, the bug shows in only this percentage of the runs that have a `slow` fault, however long they are.
    percent_of_slow_runs: Option<u64>,
}

impl SimulatedBug {
    /// Returns a bug that shows with a chance of `percent` in each second of a run, from the fourth on.
    fn new(seed: u64, percent: u64) -> Self {
        let random = Random::new(seed, 0);
        Self {
            random,
            percent,
            is_tested: true,
            longest_confirmation: Duration::MAX,
            earliest: 4,
            spent: 0,
            percent_without_faults: None,
            played: Vec::new(),
            original_time: Duration::MAX,
            budget: 0,
            percent_of_slow_runs: None,
        }
    }

    fn shrunk(mut self) -> Shrunk {
        shrink(&starts(), &mut self).unwrap().unwrap()
    }

    fn run(&mut self, trial: &mut Trial) {
        let candidate = &trial.candidate;
        let has = |class: &str| candidate.classes().contains(class);
        let is_safe = candidate.fixed.arguments.contains(&"sync=on".to_owned());
        self.played.push(candidate.faults.len());

        let percent = match self.percent_without_faults {
            Some(percent) if candidate.faults.is_empty() => percent,
            _ => self.percent,
        };
        // The bug needs a kill and a pause, five clients and three nodes.
        let can_fail = (self.percent_without_faults.is_some() || has("kill") && has("pause"))
            && candidate.clients >= 5
            && candidate.nodes >= 3
            && !is_safe;
        let odds = self.percent_of_slow_runs.filter(|_| has("slow"));
        let can_fail = can_fail && odds.is_none_or(|percent| self.random.chance(percent));

        let mut seconds = self.earliest..=candidate.time.as_secs();
        if can_fail && let Some(second) = seconds.find(|_| self.random.chance(percent)) {
            self.spent += second;
            let rounds = second as usize - 3;
            trial.most_faults = trial.most_faults.max(rounds * candidate.faults.len());
            trial.hits += 1;
            trial.slowest = trial.slowest.max(Duration::from_secs(second));
        } else {
            self.spent += candidate.time.as_secs();
            trial.misses += 1;
            trial.passes += usize::from(self.is_tested);
        }
    }
}

impl Trials for SimulatedBug {
    fn race(&mut self, trials: &mut [Trial]) -> Result<(), Failure> {
        while !is_over(trials)
            && let Some(trial) = trials.iter_mut().find(|trial| trial.missing_runs() > 0)
        {
            self.run(trial);
        }
        Ok(())
    }

    fn longest_confirmation(&self) -> Duration {
        self.longest_confirmation
    }

    fn original_time(&self) -> Duration {
        self.original_time
    }

    fn has_most_of_budget(&self) -> bool {
        self.spent < self.budget / 2
    }
}

/// Returns the candidates with which a search begins. Only the last has both a kill and a pause.
fn starts() -> [Candidate; 3] {
    [
        start(&[]),
        start(&["pause"]),
        start(&["slow", "kill", "clock", "clock", "slow", "pause", "slow"]),
    ]
}

#[test]
fn exactly_what_a_certain_bug_needs_remains() {
    let Shrunk { confirmation, needs, .. } = SimulatedBug::new(0, 100).shrunk();
    // The lightest load has too few clients for the bug. The next lightest has two keys.
    assert_eq!(confirmation.candidate.size(), "2 faults, 5 clients, 2 keys, 3 nodes");
    assert_eq!(confirmation.hits, 10, "every confirming run fails");
    assert_eq!(needs, ["kill", "pause"]);
    assert!(
        shrink(&starts()[..2], &mut SimulatedBug::new(0, 100)).unwrap().is_none(),
        "the first two starts lack what the bug needs"
    );
}

/// The likeliest start has faults, as after a run in which they came by chance before the failure.
fn starts_after_faults() -> [Candidate; 2] {
    [start(&["kill", "pause"]), start(&[])]
}

#[test]
fn a_bug_that_needs_no_fault_is_never_played_with_one() {
    let mut bug = SimulatedBug { percent_without_faults: Some(100), ..SimulatedBug::new(0, 100) };
    let shrunk = shrink(&starts_after_faults(), &mut bug).unwrap().unwrap();

    assert!(
        shrunk.is_complete() && bug.played.iter().all(|faults| *faults == 0),
        "{:?}",
        bug.played
    );
    assert_eq!(super::publish::without_faults(&shrunk), None, "the cause says it");
}

#[test]
fn a_bug_that_needs_faults_pays_one_short_run_whose_pass_proves_nothing() {
    // The search gets both starts, and then only the one with faults.
    let [with, without] = [2, 1].map(|count| {
        let mut bug = SimulatedBug { is_tested: false, ..SimulatedBug::new(0, 100) };
        let shrunk = shrink(&starts_after_faults()[..count], &mut bug).unwrap().unwrap();
        assert!(shrunk.needs.is_empty(), "no control run has tested anything");
        assert_eq!(super::publish::without_faults(&shrunk), None);
        bug.spent
    });
    assert_eq!(
        with - without,
        start(&[]).time.as_secs(),
        "the only extra cost is one run without faults"
    );
}

#[test]
fn a_result_that_keeps_a_fault_names_the_runs_that_failed_without_one() {
    let mut kept_faults = 0;
    for seed in 0..30 {
        let mut bug =
            SimulatedBug { percent_without_faults: Some(8), ..SimulatedBug::new(seed, 100) };
        let shrunk = shrink(&starts_after_faults(), &mut bug).unwrap().unwrap();
        if !shrunk.confirmation.has_faults() || shrunk.without_faults.failures == 0 {
            continue;
        }

        kept_faults += 1;
        let text = super::publish::without_faults(&shrunk).unwrap();
        assert!(text.starts_with("The failure needs no fault"), "{text}");
        assert!(shrunk.needs.is_empty(), "seed {seed}: a run has failed without any class");
    }
    assert!(kept_faults > 0, "the bug is so rare without faults that some results keep one");
}

#[test]
fn bounded_keys_stay_bounded() {
    let command = RunCommand::default().with("faults", "none").with("keys", 8);
    let start = Candidate::from_plan(&command.resolve(&mut Default::default()).unwrap());
    // A run with one key would not keep the bound, so `least_keys` must be higher.
    let fewest = Candidate { keys: start.least_keys, ..start };
    let mut command = fewest.command("unused".as_ref());
    command.flags.remove("schedule");
    assert!(command.resolve(&mut Default::default()).unwrap().has_bounded_keys());
}

#[test]
fn the_keys_that_show_a_loss_are_kept() {
    let starts = starts().map(|start| Candidate { least_keys: 8, ..start });
    let shrunk = shrink(&starts, &mut SimulatedBug::new(0, 100)).unwrap().unwrap();
    assert_eq!(shrunk.confirmation.candidate.size(), "2 faults, 5 clients, 8 keys, 3 nodes");
}

#[test]
fn only_the_setting_that_a_bug_needs_is_named() {
    let mut start = start(&["kill", "pause"]);
    // Each drawn setting comes with its other value, if it has one. Only `sync=on` stops the simulated bug.
    let settings = [("size=1", Some("size=2")), ("sync=off", Some("sync=on")), ("--a=1", None)];
    for (word, other) in settings {
        start.fixed.arguments.push(word.to_owned());
        start.settings.push(DrawnSetting { word: word.into(), other: other.map(Into::into) });
    }
    let shrunk = shrink(&[start], &mut SimulatedBug::new(0, 100)).unwrap().unwrap();
    let needs = Vec::from_iter(shrunk.settings.iter().map(DrawnSetting::describe_need));
    assert_eq!(needs, ["needs sync=off: failed in 0 of 3 runs with sync=on"]);
}

#[test]
fn some_part_of_a_script_keeps_the_needed_requests_until_only_they_remain() {
    use workloads::api::{Script, Step};
    let step = |number: u8| Step { name: number.to_string(), args: Default::default() };
    let needed = [3, 17, 18, 40, 79].map(step);
    let mut candidate = start(&["kill"]);
    candidate.scripts = vec![Script { kind: String::new(), steps: (0..80).map(step).collect() }];

    // Like the search, go on with the shortest part that fails. A part fails if it has all five needed requests.
    for _ in 0..16 {
        let parts = super::requests::with_parts(&candidate).unwrap().scripts.into_iter();
        let failed = parts.filter(|part| needed.iter().all(|step| part.steps.contains(step)));
        if let Some(shortest) = failed.min_by_key(|part| part.steps.len()) {
            candidate.scripts = vec![shortest];
        }
    }
    assert_eq!(candidate.scripts[0].steps, needed);
}

#[test]
fn control_runs_that_tested_nothing_show_no_need() {
    let shrunk = SimulatedBug { is_tested: false, ..SimulatedBug::new(0, 100) }.shrunk();
    assert!(shrunk.is_complete() && shrunk.needs.is_empty());
}

#[test]
fn each_part_of_a_load_is_dropped_by_itself() {
    let mut candidate = start(&["kill"]);
    let load = serde_json::json!({"rest_ms": 5, "cold_keys": 9});
    candidate.faults[0].set_load_change(serde_json::from_value(load).unwrap());

    let parts = |variant: &Variant| {
        variant.candidate.faults[0].load_change().map(|load| (load.rest_ms, load.cold_keys))
    };
    // The first three variants have fewer nodes or fewer clients.
    let left = Vec::from_iter(candidate.plainer().iter().skip(3).take(3).map(parts));
    assert_eq!(
        left,
        [None, Some((Some(5), None)), Some((None, Some(9)))],
        "first the whole load goes, then the cold keys, then the rests"
    );
}

#[test]
fn runs_that_another_failure_ended_are_counted_under_its_id() {
    let trial = Trial {
        hits: 3,
        cut_short: 4,
        other_failures: ["missed-write-10ffe8".to_owned()].into(),
        ..Trial::new(Goal::Confirm, start(&[]).into())
    };
    let result = super::publish::result(&trial, "absent".as_ref(), Ending::Finished).unwrap();

    assert!(result.ends_with("; the failure missed-write-10ffe8 ended 4 of them"), "{result}");
    assert!(trial.outcome().ends_with("; the failure missed-write-10ffe8 ended 4 more"));
}

#[test]
fn a_confirmation_ends_when_it_cannot_succeed() {
    let trial = |misses| Trial { hits: 1, misses, ..Trial::new(Goal::Confirm, start(&[]).into()) };
    assert_eq!(
        [1, 2].map(|misses| trial(misses).missing_runs()),
        [8, 0],
        "nine of ten runs must fail, so a second miss ends it"
    );
}

#[test]
fn a_race_waits_for_a_larger_reduction_but_not_for_a_likelier_start() {
    // In each race, the second of three trials is accepted with two hits. The first has no hit, and `earlier_misses`.
    let is_over = |earlier_misses, variant: &dyn Fn() -> Variant| {
        let trial = |hits, misses| Trial { hits, misses, ..Trial::new(Goal::Search, variant()) };
        is_over(&[trial(0, earlier_misses), trial(2, 0), trial(0, 0)])
    };
    let reduction = || start(&["kill"]).without_class("kill");
    assert_eq!(
        [0, 1].map(|misses| is_over(misses, &reduction)),
        [false, true],
        "the earlier reduction could still win until it has missed"
    );
    assert!(is_over(0, &|| start(&["kill"]).into()), "an earlier start with faults is not awaited");
    let calm = || start(&[]).into();
    assert_eq!(
        [0, 1].map(|misses| is_over(misses, &calm)),
        [false, true],
        "faults may be needless"
    );
}

#[test]
fn one_failure_is_enough_in_the_first_round_or_in_a_long_run_of_a_start() {
    // A round has one fault, so `most_faults` counts the rounds until the failure. A start has no `change`.
    // A run is long from 20 s on.
    for (change, time, most_faults, expected) in
        [("", 8, 1, true), ("", 8, 2, false), ("", 30, 9, true), ("without pause", 30, 9, false)]
    {
        let variant = start(&["kill"]).lasting(Duration::from_secs(time)).described(change);
        let trial = Trial { hits: 1, most_faults, ..Trial::new(Goal::Search, variant) };
        assert_eq!(trial.is_accepted(), expected, "{change} {time} {most_faults}");
    }
}

#[test]
fn a_failure_that_shows_at_once_is_shrunk_in_few_short_runs() {
    let mut bug = SimulatedBug::new(0, 100);
    let shrunk = shrink(&[start(&["kill", "pause"])], &mut bug).unwrap().unwrap();
    // A failing run takes 4 s, so the ten confirming runs alone take 40 s of this.
    assert!(shrunk.is_complete() && bug.spent <= 110, "{} s", bug.spent);
}

#[test]
fn a_late_failure_gets_long_runs_and_keeps_its_load() {
    let mut bug = SimulatedBug { earliest: 40, ..SimulatedBug::new(0, 100) };
    let start = start(&["kill", "pause"]);
    let shrunk = shrink(std::slice::from_ref(&start), &mut bug).unwrap().unwrap();
    assert_eq!(shrunk.confirmation.candidate.size(), start.size());
    // A short run, a long one, the confirmation, and three runs without each class.
    assert_eq!(bug.spent, 8 + 40 + 10 * 40 + 6 * 60);
}

#[test]
fn a_round_has_no_idle_time_that_its_faults_do_not_need() {
    let starts = |candidate: Candidate| {
        Vec::from_iter(candidate.faults.iter().map(|entry| entry.trigger.earliest().as_millis()))
    };
    let mut spread = start(&["pause", "slow", "pause"]);
    for (entry, time) in spread.faults.iter_mut().zip([300, 3450, 6550]) {
        entry.trigger = Trigger::At { time: Duration::from_millis(time) };
    }

    assert_eq!(
        starts(spread.without_class("slow").candidate),
        [300, 3450],
        "the last fault moves up into the place of the removed one"
    );
    // Each fault now begins 1 s after the one before it has healed.
    assert_eq!(
        starts(spread.hurried()),
        [300, 1450, 2550],
        "the gaps shrink, and the first fault keeps its time"
    );

    let downtime = |target| {
        let mut crash = start(&["kill"]);
        crash.faults[0].target = target;
        crash.faults[0].duration = Duration::from_secs(2);
        crash.hurried().faults[0].duration.as_millis()
    };
    assert_eq!(
        [Target::All, Target::Leader].map(downtime),
        [100, 2000],
        "only a crash of all nodes can be brief, since no other node must take over"
    );
}

#[test]
fn the_search_widens_to_the_earlier_faults_that_stopped_or_cut_off_a_node() {
    let classes = ["kill", "pause", "slow", "partition", "kill", "packet-loss", "pause"];
    let receipt = |(id, class): (u64, &str)| {
        let cut = Vec::from_iter((class == "partition").then_some(["n1", "n2"]));
        let receipt = serde_json::json!({"id": id, "fault": class, "target": "n1", "nodes": ["n1"], "cut": cut,
            "injected": id * 3_000_000_000, "effective": true, "reason": "", "evidence": null});
        serde_json::from_value::<faults::Receipt>(receipt).unwrap()
    };
    let receipts = Vec::from_iter((1..).zip(classes).map(receipt));
    let ids = |entries: &Vec<Entry>| Vec::from_iter(entries.iter().map(|entry| entry.id));

    // The ids count from 1. The first schedule has the last 4 outages, and the second has up to 16.
    let widened = super::episodes::outages(&calm_plan(), &receipts, &[]);
    assert_eq!(
        Vec::from_iter(widened.iter().map(ids)),
        [&[2, 4, 5, 7][..], &[1, 2, 4, 5, 7]],
        "the slowdown and the packet loss stop no node and cut no link"
    );
}

#[test]
fn a_crash_is_cut_to_the_requests_of_one_object() {
    let requests = [
        ("o1", "create", "ok"),
        ("o1", "push", "fail"),
        ("o1", "push", "ok"),
        ("o2", "create", "ok"),
        ("o1", "limit", "ok"),
        ("o1", "drop", "info"),
        ("o3", "create", "ok"),
        ("o4", "create", "ok"),
    ];

    let mut text = r#"{"history":1,"workload":"api","initial":null}"#.to_owned() + "\n";
    for (time, (key, name, outcome)) in (0_u64..).zip(requests) {
        let value =
            serde_json::json!({"kind": "list", "name": name, "command": format!("{name} {key}")});
        for (index, kind) in [(2 * time, "invoke"), (2 * time + 1, outcome)] {
            let event = serde_json::json!({"index": index, "time": index, "process": time, "type": kind,
                "f": "request", "key": key, "value": value});
            text += &format!("{event}\n");
        }
    }

    let history = history::read_jsonl(text.as_bytes()).unwrap();
    // Request `i` is invoked at time `2 * i`, so the crash comes between the last two requests.
    let crash = Some(history::Nanos(13));
    let mut replay = super::requests::replaying(&start(&[]), &history.operations, crash);
    // The latest object comes first. The request to o4 came after the crash.
    assert_eq!(
        Vec::from_iter(replay.commands.iter().map(|own| &own[0])),
        ["create o3", "create o1", "create o2"]
    );

    let crashes = |variant: &Variant| {
        variant.candidate.scripts.iter().any(|script| {
            let has = |name: &str| script.steps.iter().any(|step| step.name == name);
            has("create") && has("push") && has("drop")
        })
    };
    while let Some(smaller) = super::requests::fewer(&replay).into_iter().find(crashes) {
        replay = smaller.candidate;
    }
    assert_eq!(replay.commands, [["create o1", "push o1", "drop o1"]]);
}

#[test]
fn only_a_spent_budget_is_called_too_small() {
    let hints = |ending: Ending| ending.failure("").hints.len();
    assert_eq!(
        [Ending::Finished, Ending::OutOfBudget, Ending::Interrupted].map(hints),
        [0, 1, 0],
        "only an exhausted budget gets a hint"
    );
}

#[test]
fn a_rare_bug_gets_runs_that_are_long_enough_and_no_false_cause() {
    let is_shrunk = |seed: &u64| {
        let Shrunk { confirmation, needs, .. } = SimulatedBug::new(*seed, 10).shrunk();
        assert!(needs.iter().all(|class| class == "kill" || class == "pause"), "{seed}: {needs:?}");
        confirmation.is_reliable() && confirmation.candidate.faults.len() == 2
    };
    let shrunk = (0..100).filter(is_shrunk).count();
    assert!(shrunk >= 90, "{shrunk} of 100");
}

#[test]
fn steps_refer_to_each_other_after_a_fault_is_removed() {
    // Steps 1 to 3 come before the faults, so the pause is step 4. It begins after one election timeout of 300 ms.
    let smaller = start(&["slow", "pause", "kill"]).without_class("slow").candidate;
    let steps: Vec<String> = smaller.faults.iter().map(|entry| fault(entry, 5)).collect();
    assert_eq!(
        steps,
        [
            "300ms after step 3, stop 1 follower with SIGSTOP, and send SIGCONT after 50ms.",
            "400ms after step 3, kill the node of step 4 with SIGKILL, and restart on the same data after 50ms.",
        ]
    );
}

#[test]
fn steps_name_the_shards_and_the_peers_of_a_partial_partition() {
    let plan = RunCommand::default()
        .with("faults", "none")
        .with("shards", 4)
        .resolve(&mut Default::default())
        .unwrap();
    let mut faults = start(&["partition"]).faults;
    faults[0].how = serde_json::json!({"from": "map"});
    let example = verdict::VerdictDocument::provisional("run");
    let failure = Finding::new(Signature::new(FailureKind::Crash, ""), Gravity::Crash, "");
    let steps = steps(&Candidate::from_plan(&plan).with_faults(faults), &plan, &example, &failure);
    assert!(steps[0].contains(", with 4 shards, "), "{steps:?}");
    assert!(steps[3].ends_with("and the leader of the shard map for 50ms."), "{steps:?}");
}

#[test]
fn trials_on_hosts_keep_the_timeouts_of_the_failed_run() {
    let mut plan = calm_plan();
    assert_eq!(
        Candidate::from_plan(&plan).fixed.value("election"),
        None,
        "the default timing needs no flag"
    );
    plan.hosts = vec!["a".to_owned()];
    assert_eq!(
        Candidate::from_plan(&plan).fixed.value("election"),
        Some("300ms"),
        "on hosts, the default could differ from run to run"
    );
}

#[test]
fn the_confirmation_gets_the_time_that_its_runs_need() {
    let seconds = Duration::from_secs;
    let late = MeasuredRun { length: seconds(60), time: seconds(50) };
    // Ten runs of 60 s with a margin of 1.5 take ten turns with one job, and three turns with four.
    assert_eq!((late.reserve(1), late.reserve(4)), (seconds(900), seconds(270)));
    // 900 s for ten runs and a spare one leave 81 s each, of which 10 s are not work.
    assert_eq!(late.longest_time(late.reserve(1), 1), seconds(71));
    let early = MeasuredRun { length: seconds(5), ..late };
    assert_eq!(
        early.longest_time(early.reserve(1), 1),
        Duration::MAX,
        "a failure that comes early leaves the time unlimited"
    );
}

#[test]
fn confirming_runs_are_shortened_to_fit_but_not_below_the_trials() {
    let seconds = |limit| {
        let longest_confirmation = Duration::from_secs(limit);
        let shrunk = SimulatedBug { longest_confirmation, ..SimulatedBug::new(0, 100) }.shrunk();
        shrunk.confirmation.candidate.time.as_secs()
    };
    assert_eq!(
        [100, 11, 0].map(seconds),
        [12, 11, 6],
        "without a tight limit they take 12 s, and never less than the 6 s of the trials"
    );
}

#[test]
fn an_unconfirmed_result_says_so_and_replaces_no_schedule() {
    let earlier = tempfile::NamedTempFile::new().unwrap();
    // Returns the result after so many confirming runs, all of which failed. The schedule would be written to `path`.
    let result = |runs, path: &std::path::Path| {
        let trial = Trial { hits: runs, ..Trial::new(Goal::Confirm, start(&[]).into()) };
        super::publish::result(&trial, path, Ending::OutOfBudget)
    };
    let absent = earlier.path().with_extension("toml");
    assert!(result(0, &absent).unwrap().starts_with("Not confirmed"));
    assert!(result(0, earlier.path()).unwrap_err().message.contains("not confirmed"));
    assert!(result(3, earlier.path()).unwrap().starts_with("Failed in 3 of 3 runs"));
}

#[test]
fn the_faults_of_a_burst_are_delayed_only_as_far_as_the_claims_need() {
    // Returns when the faults begin, in milliseconds, if the system claims to survive `crash` nodes that are down.
    let starts = |crash| {
        let mut entries = [(0, "kill"), (300, "kill"), (310, "snapshot")].map(|(ms, class)| {
            let entry = serde_json::json!({"id": ms + 1, "fault": class, "trigger": {"at": {"ms": ms}},
                "duration_ms": 100, "target": "n1", "seed": 1});
            serde_json::from_value::<Entry>(entry).unwrap()
        });
        let budget = faults::Budget { crash, ..faults::Budget::majority(3) };
        super::episodes::space_out(&mut entries, |near| {
            budget.check(near, 3, faults::Counting::WithOutages).is_ok()
        });
        entries.map(|entry| entry.trigger.earliest().as_millis())
    };

    assert_eq!(starts(3), [0, 300, 310], "three nodes may be down at once, so nothing moves");
    assert_eq!(
        starts(1),
        [0, 700, 710],
        "the second kill must wait, and the snapshot keeps its distance to it"
    );
}
