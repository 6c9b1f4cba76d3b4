//! Tests the search against a simulated probabilistic bug, and the descriptions of faults.

use super::candidate::{Candidate, Variant};
use super::execution::MeasuredRun;
use super::search::{Shrunk, shrink};
use super::settings::DrawnSetting;
use super::steps::{fault, steps};
use super::trial::{Goal, Trial, Trials, is_won};
use crate::batch::RunCommand;
use faults::{Entry, Random, Target, Trigger};
use reader::verdicts::failures::{DistinctFailure, FailureKind, Gravity, Signature};
use records::values::exit::Failure;
use std::time::Duration;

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
    let plan =
        RunCommand::default().with("faults", "none").resolve(&mut Default::default()).unwrap();
    Candidate::from_plan(&plan).with_entries(&Vec::from_iter((1..).zip(classes).map(entry)))
}

/// A bug that needs a kill, a pause, 5 clients and 3 nodes, and no `sync=on`. Given those, it triggers with a fixed
/// probability per second.
struct SimulatedBug {
    random: Random,
    percent: u64,
    /// Whether a run without the failure could have shown it.
    is_tested: bool,
    longest_confirmation: Duration,
}

impl SimulatedBug {
    fn new(seed: u64, percent: u64) -> Self {
        let random = Random::new(seed, 0);
        Self { random, percent, is_tested: true, longest_confirmation: Duration::MAX }
    }

    fn shrunk(mut self) -> Shrunk {
        shrink(&starts(), &mut self).unwrap().unwrap()
    }

    fn run(&mut self, trial: &mut Trial) {
        let candidate = &trial.candidate;
        let has = |class: &str| candidate.classes().contains(class);
        let is_safe = candidate.fixed.arguments.contains(&"sync=on".to_owned());
        let can_fail = has("kill")
            && has("pause")
            && candidate.clients >= 5
            && candidate.nodes >= 3
            && !is_safe;
        let mut seconds = 4..=candidate.time.as_secs();
        if can_fail && let Some(second) = seconds.find(|_| self.random.chance(self.percent)) {
            trial.hits += 1;
            trial.slowest = trial.slowest.max(Duration::from_secs(second));
        } else {
            trial.misses += 1;
            trial.passes += usize::from(self.is_tested);
        }
    }
}

impl Trials for SimulatedBug {
    fn race(&mut self, trials: &mut [Trial]) -> Result<(), Failure> {
        while !trials.iter().any(Trial::is_accepted)
            && let Some(trial) = trials.iter_mut().find(|trial| trial.missing_runs() > 0)
        {
            self.run(trial);
        }
        Ok(())
    }

    fn has_time(&self) -> bool {
        true
    }

    fn longest_confirmation(&self) -> Duration {
        self.longest_confirmation
    }
}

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
    assert_eq!(confirmation.candidate.size(), "2 faults, 5 clients, 1 key, 3 nodes");
    assert_eq!(confirmation.hits, 10);
    assert_eq!(needs, ["kill", "pause"]);
    assert!(shrink(&starts()[..2], &mut SimulatedBug::new(0, 100)).unwrap().is_none());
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
    candidate.faults[0].load = serde_json::from_value(load).unwrap();
    let parts = |variant: &Variant| {
        variant.candidate.faults[0].load.map(|load| (load.rest_ms, load.cold_keys))
    };
    let left = Vec::from_iter(candidate.plainer().iter().skip(1).take(3).map(parts));
    assert_eq!(left, [None, Some((Some(5), None)), Some((None, Some(9)))]);
}

#[test]
fn a_confirmation_ends_when_it_cannot_succeed() {
    let trial = |misses| Trial { hits: 1, misses, ..Trial::new(Goal::Confirm, start(&[]).into()) };
    assert_eq!([1, 2].map(|misses| trial(misses).missing_runs()), [8, 0]);
}

#[test]
fn a_race_waits_for_a_larger_step_that_fails_as_quickly() {
    let new = Trial::new(Goal::Search, start(&[]).into());
    let trial =
        |hits, seconds| Trial { hits, slowest: Duration::from_secs(seconds), ..new.clone() };
    let earlier = [trial(1, 5), trial(1, 8), trial(0, 0)];
    assert_eq!(earlier.map(|first| is_won(&[first, trial(2, 4)])), [false, true, true]);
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
    faults[0].options = serde_json::json!({"from": "map"});
    let example = reader::verdicts::VerdictDocument::provisional("run");
    let failure = DistinctFailure::new(Signature::new(FailureKind::Crash, ""), Gravity::Crash, "");
    let steps = steps(&Candidate::from_plan(&plan).with_faults(faults), &plan, &example, &failure);
    assert!(steps[0].contains(", with 4 shards, "), "{steps:?}");
    assert!(steps[3].ends_with("and the leader of the shard map for 50ms."), "{steps:?}");
}

#[test]
fn trials_on_hosts_keep_the_timeouts_of_the_failed_run() {
    let mut plan =
        RunCommand::default().with("faults", "none").resolve(&mut Default::default()).unwrap();
    assert_eq!(Candidate::from_plan(&plan).fixed.value("election"), None);
    plan.hosts = vec!["a".to_owned()];
    assert_eq!(Candidate::from_plan(&plan).fixed.value("election"), Some("300ms"));
}

#[test]
fn the_confirmation_gets_the_time_that_its_runs_need() {
    let seconds = Duration::from_secs;
    let late = MeasuredRun { length: seconds(60), time: seconds(50) };
    assert_eq!((late.reserve(1), late.reserve(4)), (seconds(900), seconds(270)));
    assert_eq!(late.longest_time(late.reserve(1), 1), seconds(71));
    let early = MeasuredRun { length: seconds(5), ..late };
    assert_eq!(early.longest_time(early.reserve(1), 1), Duration::MAX);
}

#[test]
fn confirming_runs_are_shortened_to_fit_but_not_below_the_trials() {
    let seconds = |limit| {
        let longest_confirmation = Duration::from_secs(limit);
        let shrunk = SimulatedBug { longest_confirmation, ..SimulatedBug::new(0, 100) }.shrunk();
        shrunk.confirmation.candidate.time.as_secs()
    };
    assert_eq!([100, 11, 0].map(seconds), [16, 11, 8]);
}

#[test]
fn an_unconfirmed_result_says_so_and_replaces_no_schedule() {
    let earlier = tempfile::NamedTempFile::new().unwrap();
    let result = |runs, path: &std::path::Path| {
        let trial = Trial { hits: runs, ..Trial::new(Goal::Confirm, start(&[]).into()) };
        super::publish::result(&trial, path)
    };
    let absent = earlier.path().with_extension("toml");
    assert!(result(0, &absent).unwrap().starts_with("Not confirmed"));
    assert!(result(0, earlier.path()).unwrap_err().message.contains("not confirmed"));
    assert!(result(3, earlier.path()).unwrap().starts_with("Failed in 3 of 3 runs"));
}

#[test]
fn the_faults_of_a_theme_are_delayed_only_as_far_as_the_claims_need() {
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
    assert_eq!(starts(3), [0, 300, 310]);
    assert_eq!(starts(1), [0, 700, 710]);
}
