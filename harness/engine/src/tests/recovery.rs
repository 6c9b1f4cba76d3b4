//! Tests in simulated time how a run waits for a recovery, and when it ends.

use crate::simulation::{Reply, SimulatedRun, Simulation};
use history::NodeId;
use plans::{ClientCounts, Plan};
use records::event::Event;
use records::values::exit::Exit;
use std::collections::BTreeSet;
use std::time::Duration;
use verdict::Verdict;
use workloads::{KvAnswer, KvOperation};

const SECOND: Duration = Duration::from_secs(1);
const N3: NodeId = NodeId(3);
/// The key of a system whose crashed nodes stay down.
const NO_RESTART: &str = "powers = ['cut', 'pause']\n";
/// Two brief faults of n2, with a calm period from 2 s to 25 s between them.
const TWO_FAULTS: &str = "[[entry]]\nat = '1s'\nfault = 'kill'\ntarget = 'n2'\nfor = '1s'\n\
    [[entry]]\nat = '25s'\nfault = 'pause'\ntarget = 'n2'\nfor = '1s'\n";

/// Returns a system that claims 10 s, and in which n3 refuses changes for `outage` after the first heal.
fn late_node(outage: Duration) -> Simulation {
    Simulation::of_file("recovery_limit = '10s'").replying(move |call| {
        let is_change = !matches!(call.operation, KvOperation::Read { .. });
        let is_late = call.node == N3 && call.heals == 1 && call.since_heal < outage;
        if is_change && is_late { Reply::Refuse("loading") } else { Reply::Serve }
    })
}

fn has_gone_on(run: &SimulatedRun) -> bool {
    let says_so = |text: &String| text.ends_with("the run goes on for at most 2m");
    run.events.iter().any(|(_, event)| matches!(event, Event::Warning(text) if says_so(text)))
}

#[test]
fn a_limit_that_is_missed_between_two_faults_is_a_violation() {
    // An outage of 8 s is within the claimed 10 s, and one of 15 s is not. Both end before the second fault.
    late_node(SECOND * 8).schedule(TWO_FAULTS).run("--time 28s").expect(Exit::Valid);

    let run = late_node(SECOND * 15).schedule(TWO_FAULTS).run("--time 28s").expect(Exit::Invalid);
    assert!(run.check("recovery").message.starts_with("no write through n3"));
    assert!(run.judge_again().checks.contains(run.check("recovery")));

    let fast = late_node(SECOND * 15).schedule(TWO_FAULTS).fail_fast().run("--time 28s");
    assert!(
        fast.expect(Exit::Invalid).took < SECOND * 16,
        "the run ends when the limit is missed, and not after its 28 s"
    );
}

#[test]
fn no_round_repairs_a_node_that_is_late() {
    // At this rate, n3 is asked for a change before the other nodes have shown their recovery.
    let run = late_node(SECOND * 15).run("--faults pause --time 19s --rate 200");
    let run = run.expect(Exit::Invalid);
    assert_eq!(run.check("recovery").code(), Some("not-served"));
    assert!(run.lines("faults.jsonl").len() > 1, "the rounds go on after the recovery");
}

#[test]
fn a_replica_must_catch_up_in_every_calm_period() {
    // At 10 s, the replica catches up in time. At 20 s, it has lagged beyond the limit.
    for (until, code) in [(10, None), (20, Some("node-behind"))] {
        let run = Simulation::default()
            .schedule(TWO_FAULTS)
            .at(SECOND / 2, |cluster| cluster.set_lagging(N3, true))
            .at(SECOND * until, |cluster| cluster.set_lagging(N3, false))
            .run("--time 28s");
        assert_eq!(run.check("recovery").code(), code);
    }
}

#[test]
fn a_run_goes_on_until_every_class_has_had_its_turn() {
    for seed in 1..=3 {
        let run = |time: &str| {
            let slow = Simulation::default().replying(|call| {
                let is_loading = call.heals > 0 && call.since_heal < SECOND * 4;
                if is_loading { Reply::Refuse("loading") } else { Reply::Serve }
            });
            slow.run(&format!("--faults partition,kill,pause --seed {seed} {time}"))
        };

        let exact = run("--time 4s");
        let open = run("--min-time 4s").expect(Exit::Valid);
        assert_eq!(
            exact.check("coverage").verdict(),
            Verdict::Unknown,
            "4 s are too short for three classes"
        );
        assert_eq!(exact.verdict().seconds.work as u64, 4, "`--time` is exact");
        assert_eq!(
            [has_gone_on(&exact), has_gone_on(&open)],
            [false, true],
            "only `--min-time` lets the run go on"
        );
    }
}

#[test]
fn without_flags_a_run_goes_on_only_if_it_must() {
    // The work lasts for 30 s by default, and the last roll call for at most 5 s.
    let run = Simulation::default().run("").expect(Exit::Valid);
    assert!(!has_gone_on(&run) && run.verdict().seconds.work < 35.1);

    // The run goes on to see a delete succeed, but gives up if none ever does.
    for (first_delete, exit) in [(SECOND * 33, Exit::Valid), (Duration::MAX, Exit::Unknown)] {
        let system = Simulation::default().replying(move |call| match call.operation {
            KvOperation::Delete { .. } if call.since_heal < first_delete => Reply::Refuse("busy"),
            _ => Reply::Serve,
        });
        let run = system.run("--faults none").expect(exit);
        assert!(has_gone_on(&run) && run.took < SECOND * 60, "{:?}", run.took);
    }
}

#[test]
fn a_run_does_not_go_on_beyond_its_bound() {
    let stuck = Simulation::of_file("recovery_limit = '10m'").replying(|call| {
        let is_loading = call.heals > 0 && call.since_heal < SECOND * 130;
        if is_loading { Reply::Refuse("loading") } else { Reply::Serve }
    });
    let run = stuck.run("--faults kill,pause --min-time 10s --rate 2").expect(Exit::Unknown);
    // The work lasts for the 10 s of `--min-time` and the 120 s of `Plan::LONGEST_EXTENSION`.
    assert_eq!(run.verdict().seconds.work as u64, 130);
    assert!(run.check("coverage").message.starts_with("the cluster was not seen to recover"));
}

#[test]
fn a_stalled_cluster_ends_its_run_after_twice_its_limit() {
    // The cluster never serves after its first heal. Without a claim, the limit is 30 s, and missing it proves nothing.
    for (keys, limit, exit) in
        [("", 30, Exit::Unknown), ("recovery_limit = '10s'", 10, Exit::Invalid)]
    {
        let stuck = Simulation::of_file(keys)
            .replying(|call| if call.heals > 0 { Reply::Refuse("stuck") } else { Reply::Serve });
        let run = stuck.run("--faults pause --time 10m --rate 10").expect(exit);
        assert_eq!(run.check("recovery").code(), Some("not-served"));
        // The 20 s are slack for the time before the stall, and for the last phases.
        assert!((2 * limit..2 * limit + 20).contains(&run.took.as_secs()), "{:?}", run.took);
    }
}

#[test]
fn a_lost_node_ends_the_run_unless_the_others_are_still_tested() {
    // The run goes on only if it has other nodes, and no faults to inject.
    for (flags, ends_early) in [("pause", true), ("none --nodes 1", true), ("none", false)] {
        // The restart of the crashed node is given up after 10 s.
        let system = Simulation::default()
            .restarting_in(Duration::MAX)
            .at(SECOND * 3, |cluster| cluster.crash(NodeId(1), "bug"));
        let run =
            system.run(&format!("--time 40s --rate 10 --faults {flags}")).expect(Exit::Invalid);
        assert_eq!(run.took < SECOND * 35, ends_early, "{flags}: {:?}", run.took);
        assert_ne!(run.check("recovery").verdict(), Verdict::Invalid);
    }
}

#[test]
fn a_written_schedule_is_played_to_its_end() {
    let run = Simulation::default().schedule(TWO_FAULTS).run("--min-time 1s --rate 10");
    assert_eq!(
        run.expect(Exit::Valid).verdict().seconds.work as u64,
        26,
        "the last fault of the schedule ends after 26 s"
    );
}

#[test]
fn a_function_that_fails_on_one_node_is_tried_for_the_whole_limit() {
    let kill = "[[entry]]\nat = '6s'\nfault = 'kill'\ntarget = 'n3'\nfor = '1s'\n";
    let run = |outage: Duration| {
        let system = Simulation::of_file("recovery_limit = '10s'").replying(move |call| {
            let is_cas = matches!(call.operation, KvOperation::Cas { .. });
            let is_late = call.node == N3 && call.heals > 0 && call.since_heal < outage;
            if is_cas && is_late { Reply::Refuse("no-script") } else { Reply::Serve }
        });
        system.schedule(kill).run("--time 11s --rate 100")
    };

    // The work ends 4 s after the heal. An outage of 8 s outlasts the work, but not the limit of 10 s.
    run(SECOND * 8).expect(Exit::Valid);
    let stuck = run(Duration::MAX).expect(Exit::Invalid);
    assert!(stuck.check("recovery").message.starts_with("no cas through n3 succeeded"));
}

#[test]
fn a_function_that_only_conflicts_is_tried_for_the_whole_limit() {
    let kill = "[[entry]]\nat = '3s'\nfault = 'kill'\ntarget = 'n3'\nfor = '1s'\n";
    // An outage of 12 s ends within the limit of 15 s.
    for (outage, exit) in [(SECOND * 12, Exit::Valid), (Duration::MAX, Exit::Unknown)] {
        let system = Simulation::of_file("recovery_limit = '15s'").replying(move |call| {
            let is_cas = matches!(call.operation, KvOperation::Cas { .. });
            let is_late = call.heals > 0 && call.since_heal < outage;
            if is_cas && is_late { Reply::Refuse("conflict") } else { Reply::Serve }
        });
        system.schedule(kill).run("--time 6s").expect(exit);
    }
}

/// Returns a schedule with one fault of n1, which leads at first. `keys` has the class and its options.
fn fault_of_n1(at_seconds: u32, seconds: u32, keys: &str) -> String {
    format!("[[entry]]\nat = '{at_seconds}s'\nfor = '{seconds}s'\ntarget = 'n1'\n{keys}\n")
}

/// Returns the system of a file, in which no node takes over from the first leader.
fn without_failover(keys: &str) -> Simulation {
    Simulation::of_file(keys).at(Duration::ZERO, |cluster| cluster.set_failover(Duration::MAX))
}

fn warns(run: &SimulatedRun, words: &str) -> bool {
    run.check("recovery").warnings.iter().any(|warning| warning.contains(words))
}

/// Returns whether the check `recovery` has a doubt with these words in its text or its remedy.
fn doubts(run: &SimulatedRun, words: &str) -> bool {
    let mut doubts = run.check("recovery").doubts.iter();
    doubts.any(|doubt| doubt.text.contains(words) || doubt.remedy.contains(words))
}

fn has_seen_failover(run: &SimulatedRun) -> bool {
    run.published("recovery")["failover_seen"] == true
}

/// The keys of a system that claims to serve again within 5 s. Its nodes report their roles.
const LIMIT: &str = "recovery_limit = '5s'\nprobe = 'x'\n";
const PARTITION: &str = "fault = 'partition'";

#[test]
fn the_others_must_serve_while_a_minority_is_away() {
    for class in ["partition", "kill", "pause"] {
        // The leader is away from 2 s on for 9 s, which is longer than the limit of 5 s.
        let schedule = fault_of_n1(2, 9, &format!("fault = '{class}'"));
        let correct = Simulation::of_file(LIMIT).schedule(&schedule).run("--time 13s");
        assert!(has_seen_failover(&correct.expect(Exit::Valid)), "{class}");

        let run =
            without_failover(LIMIT).schedule(&schedule).run("--time 13s").expect(Exit::Invalid);
        let failures = &run.verdict().failures;
        let ids = Vec::from_iter(failures.iter().map(|failure| failure.id()));
        assert!(ids.len() == 1 && ids[0].starts_with("no-failover-"), "{class}: {ids:?}");
        assert!(run.judge_again().checks.contains(run.check("recovery")), "{class}");
    }
}

#[test]
fn in_a_silence_clients_are_replaced_and_keys_stay_bounded() {
    let run = Simulation::of_file(LIMIT)
        .replying(
            |call| if call.has_absent_node { Reply::Refuse("no-leader") } else { Reply::Serve },
        )
        .schedule(&fault_of_n1(2, 9, PARTITION))
        .run("--time 13s --keys 4 --clients 1")
        .expect(Exit::Invalid);
    let history = run.lines("history.jsonl");

    let keys = BTreeSet::from_iter(history.iter().filter_map(|event| event["key"].as_str()));
    assert!(keys.len() <= 4 + 1 + 3, "the first write and each node add a key: {keys:?}");

    // In a silence, a failing client is replaced after each fifth of the limit, which is every second here.
    let refused =
        history.iter().filter(|event| event["key"] == "recovery-n2" && event["type"] == "fail");
    let processes = BTreeSet::from_iter(refused.map(|event| event["process"].as_u64()));
    assert!(processes.len() >= 5, "a refusal alone ends no process: {processes:?}");
}

#[test]
fn a_failover_may_take_nearly_the_whole_limit() {
    // The first failover ends within the limit, and the second does not.
    for (seconds, code) in [(4, None), (9, Some("no-failover"))] {
        let run = Simulation::of_file(LIMIT)
            .at(Duration::ZERO, move |cluster| cluster.set_failover(SECOND * seconds))
            .schedule(&fault_of_n1(2, 12, PARTITION))
            .run("--time 16s");
        assert_eq!(run.check("recovery").code(), code, "after {seconds} s");
    }
}

#[test]
fn a_silence_accuses_nobody_unless_the_others_claimed_to_serve() {
    let long = || fault_of_n1(2, 9, PARTITION);
    let brief_pause = fault_of_n1(1, 1, "fault = 'pause'");
    let overlap = long() + &fault_of_n1(4, 6, "fault = 'slow'\nhow.latency_ms = 10");
    let one_way = fault_of_n1(2, 9, "fault = 'partition'\nshape = 'one-way-in'");
    let two_nodes = format!("{LIMIT}survives = 1");
    let fixed_leader = format!("{LIMIT}failover = 'none'");

    // No node ever takes over. `doubt` has words of the expected doubt, or is `None` if the check must pass.
    for (keys, schedule, nodes, doubt, why) in [
        ("probe = 'x'", long(), 3, Some("no failover happened"), "there is no limit"),
        (LIMIT, fault_of_n1(2, 4, PARTITION), 3, Some("no failover happened"), "it was brief"),
        (LIMIT, brief_pause + &fault_of_n1(3, 9, PARTITION), 3, Some("last heal"), "not yet whole"),
        (&fixed_leader, long(), 3, None, "no node claims to take over"),
        (LIMIT, overlap, 3, Some("for 2.0 s"), "only the time before the second fault counts"),
        (LIMIT, one_way, 3, None, "the others still hear the leader"),
        (&two_nodes, long(), 2, None, "one of two nodes is no minority"),
    ] {
        let flags = format!("--time 14s --nodes {nodes}");
        let run = without_failover(keys).schedule(&schedule).run(&flags);
        let check = run.check("recovery");
        let verdict = if doubt.is_some() { Verdict::Unknown } else { Verdict::Valid };
        assert_eq!(check.verdict(), verdict, "{why}: {check:?}");
        assert!(doubt.is_none_or(|words| doubts(&run, words)), "{why}: {check:?}");
        assert_eq!(warns(&run, "`survives` is unproven"), keys == fixed_leader, "{why}: {check:?}");
    }
}

#[test]
fn a_majority_that_lacks_a_crashed_node_need_not_serve() {
    // With n1 cut off and n3 crashed, n2 is alone and cannot take over.
    let run = Simulation::of_file(&format!("{LIMIT}{NO_RESTART}"))
        .at(SECOND * 3, |cluster| cluster.crash(N3, "bug"))
        .schedule(&fault_of_n1(2, 9, PARTITION))
        .run("--time 13s");
    assert_ne!(run.check("recovery").code(), Some("no-failover"));
}

#[test]
fn a_silence_after_a_crash_is_noted_but_is_no_second_failure() {
    let after_crashes = |system: Simulation, crashes: &[(u32, u16)]| {
        let mut system = system.schedule(&fault_of_n1(1, 1, "fault = 'pause'"));
        for &(second, node) in crashes {
            system = system.at(SECOND * second, move |cluster| cluster.crash(NodeId(node), "bug"));
        }
        system.run("--time 16s").expect(Exit::Invalid)
    };

    let keys = &format!("{LIMIT}{NO_RESTART}");
    let without_limit = &format!("probe = 'x'\n{NO_RESTART}");
    // Each crash is a second and a node. n1 is the leader.
    for (system, crashes, is_noted, why) in [
        (without_failover(keys), &[(4, 1)][..], true, "no node takes over"),
        (without_failover(keys), &[(4, 1), (7, 2)], true, "the second crash came too late"),
        (Simulation::of_file(keys), &[(4, 1)], false, "the others serve"),
        (Simulation::of_file(keys), &[(4, 1), (4, 2)], false, "a majority has crashed"),
        (Simulation::of_file(keys), &[(4, 1), (7, 2)], false, "the first node is still down"),
        (without_failover(without_limit), &[(4, 1)], true, "a doubt needs no limit"),
    ] {
        let run = after_crashes(system, crashes);
        assert_eq!(doubts(&run, "has succeeded since a crash"), is_noted, "{why}");

        let failures = &run.verdict().failures;
        assert!(failures.iter().all(|failure| failure.id().starts_with("crash-")), "{why}");
    }
}

#[test]
fn the_others_are_asked_even_if_every_client_waits_for_the_lost_node() {
    // The only client is pinned to the follower n3, which is cut off. The other two nodes can still serve.
    let pin_to_last_node = |plan: &mut Plan| {
        plan.clients =
            ClientCounts { pinned_readers: 0, pinned: 1, following: 0, single_attempt: 0 };
    };
    let schedule = fault_of_n1(2, 9, PARTITION).replace("n1", "n3");
    let correct = Simulation::of_file(LIMIT).editing(pin_to_last_node);
    let run = correct.schedule(&schedule).run("--time 13s");
    assert_eq!(run.check("recovery").verdict(), Verdict::Valid);

    // The only client follows the leader, which is cut off.
    let run = without_failover(LIMIT).schedule(&fault_of_n1(2, 9, PARTITION));
    assert_eq!(run.run("--time 13s --clients 1").check("recovery").verdict(), Verdict::Invalid);
}

#[test]
fn a_majority_is_not_accused_unless_each_of_its_nodes_was_asked() {
    // The harness has no writes of its own for this workload, and no client asks n2.
    let ask_leader_and_n3 = |plan: &mut Plan| {
        plan.clients =
            ClientCounts { pinned_readers: 0, pinned: 1, following: 1, single_attempt: 0 };
    };
    let system =
        without_failover(&format!("{LIMIT}workloads = ['g-set']")).editing(ask_leader_and_n3);
    let run = system.schedule(&fault_of_n1(2, 9, PARTITION)).run("--time 13s --workload g-set");

    let check = run.check("recovery");
    assert_eq!(check.verdict(), Verdict::Unknown, "{check:?}");
    assert!(check.message.contains("not every other node was asked"), "{check:?}");
}

#[test]
fn all_faults_keep_the_leader_away_for_the_whole_limit_only_if_nobody_serves() {
    let keys = "recovery_limit = '20s'\nprobe = 'x'\ndurable = true\n\
        powers = ['cut', 'kill', 'pause']\ndoes_not_survive = ['power-loss']";
    for seed in 1..=3 {
        let flags = format!("--faults all --time 30s --seed {seed}");
        let run = without_failover(keys).run(&flags).expect(Exit::Invalid);
        assert_eq!(run.check("recovery").code(), Some("no-failover"), "seed {seed}");

        let correct = Simulation::of_file(keys).run(&flags).expect(Exit::Valid);
        assert!(has_seen_failover(&correct), "seed {seed}");
        let faults = correct.lines("faults.jsonl").len();
        assert!(faults >= 10, "seed {seed}: a correct system keeps its faults, but had {faults}");
    }
}

/// Returns the system of a file, which serves only while four nodes reach each other.
fn needing_four(keys: &str) -> Simulation {
    Simulation::of_file(keys).at(Duration::ZERO, |cluster| cluster.set_quorum(4))
}

#[test]
fn all_faults_keep_a_whole_minority_away_if_the_system_claims_to_survive_that() {
    // The simulated nodes restart at once, which leaves a repeated `crash` without an effect.
    for (keys, seconds) in [(LIMIT, 40), (LIMIT, 60), ("recovery_limit = '5s'\n", 40)] {
        for seed in 1..=2 {
            let flags = format!("--faults all,-crash --nodes 5 --time {seconds}s --seed {seed}");
            let run = needing_four(keys).run(&flags);
            assert_eq!(run.check("recovery").code(), Some("no-failover"), "{keys} {flags}");

            let correct = Simulation::of_file(keys).run(&flags).expect(Exit::Valid);
            assert!(!warns(&correct, "no failover"), "{keys} {flags}");
        }
    }

    // This system claims to survive the loss of only one node, which leaves the four that it needs.
    let modest = needing_four(&format!("{LIMIT}survives = 1"));
    let run = modest.run("--faults all,-crash --nodes 5 --time 40s").expect(Exit::Valid);
    assert!(!warns(&run, "no failover"));
}

#[test]
fn a_replay_keeps_the_minority_away_again() {
    let flags = "--faults all,-crash --nodes 5 --time 40s";
    let run = needing_four(LIMIT).run(flags).expect(Exit::Invalid);
    let replay = needing_four(LIMIT).replaying(&run.folder, None).run(flags);
    assert_eq!(replay.check("recovery").code(), Some("no-failover"));
}

#[test]
fn a_failover_without_one_node_does_not_excuse_a_silence_without_two() {
    // Without one of five nodes, the four others serve. Without two, they do not, but 3 s break no limit of 60 s.
    let keys = "recovery_limit = '60s'\nprobe = 'x'";
    let one = fault_of_n1(1, 2, PARTITION);
    let two = fault_of_n1(6, 3, PARTITION).replace("n1", "leader-minority");
    let written = needing_four(keys).schedule(&(one + &two)).run("--nodes 5 --time 12s");
    assert!(warns(&written.expect(Exit::Valid), "no failover happened"));

    let drawn = needing_four(LIMIT).run("--faults all,-crash --nodes 5 --time 15s");
    assert_eq!(drawn.check("recovery").code(), Some("no-failover"));
}

#[test]
fn a_silence_after_an_earlier_fault_is_repeated_after_a_rest() {
    for time in ["--time 50s", "--min-time 14s"] {
        let run = Simulation::of_file(LIMIT)
            .at(SECOND * 3, |cluster| cluster.set_failover(Duration::MAX))
            .run(&format!("--faults all {time}"));
        assert_eq!(
            run.expect(Exit::Invalid).check("recovery").code(),
            Some("no-failover"),
            "{time}"
        );
    }
}

#[test]
fn a_silence_is_decided_however_short_the_run_is() {
    // The partition closely follows another fault, so its first silence proves nothing.
    let slow_first = |plan: &mut Plan| {
        let slow = serde_json::json!({"id": 1, "fault": "slow", "trigger": {"at": {"ms": 0}}, "duration_ms": 1000,
            "target": "one", "how": {"latency_ms": 20}, "seed": 1});
        let round = serde_json::json!({"name": "slow", "schedule": {"entries": [slow]}});
        plan.replayed = vec![serde_json::from_value(round).unwrap()];
    };
    let long_limit = "recovery_limit = '60s'\nprobe = 'x'";
    for (system, why) in [
        (without_failover(LIMIT).editing(slow_first), "it is repeated after a rest"),
        (without_failover(long_limit), "the first fault lasts for the limit"),
    ] {
        let run = system.run("--faults slow,partition --time 8s --rate 10").expect(Exit::Invalid);
        assert_eq!(run.check("recovery").code(), Some("no-failover"), "{why}");
    }
}

#[test]
fn a_run_without_a_limit_says_that_no_failover_happened() {
    let run = without_failover("probe = 'x'").run("--faults all --time 20s").expect(Exit::Unknown);
    assert!(doubts(&run, "no failover happened") && doubts(&run, "`recovery_limit`"));
    assert!(!has_seen_failover(&run));
    assert_eq!(run.published("recovery")["untested_kinds"][0], "no-failover");
}

#[test]
fn the_limit_holds_from_the_first_successful_write() {
    let late_kill = fault_of_n1(20, 1, "fault = 'kill'");

    // A stall begins `from` seconds after heal number `heals`, where 0 is the start of the run, and lasts for
    // `seconds`. It hits `node`, or all nodes. The limit is 5 s.
    for (heals, from, seconds, node, exit, why) in [
        (0, 2, 9, None, Exit::Invalid, "before the first fault"),
        (0, 2, 9, Some(N3), Exit::Invalid, "through one node"),
        (1, 2, 9, None, Exit::Invalid, "after the cluster had recovered"),
        (0, 2, 3, None, Exit::Valid, "within the limit"),
    ] {
        let stall = SECOND * from..SECOND * (from + seconds);
        let system = Simulation::of_file(LIMIT).replying(move |call| {
            let is_stalled = call.heals == heals
                && stall.contains(&call.since_heal)
                && node.is_none_or(|node| node == call.node);
            if is_stalled { Reply::Slow(SECOND * 60) } else { Reply::Serve }
        });
        let run = system.schedule(&late_kill).run("--time 36s");
        assert_eq!(run.result.as_ref().unwrap().exit, exit, "{why}: {:?}", run.check("recovery"));
        assert!(run.judge_again().checks.contains(run.check("recovery")), "{why}");
    }
}

#[test]
fn a_leader_that_serves_alone_does_not_prove_a_failover() {
    for (keys, why) in [(LIMIT, "the others missed the limit"), ("probe = 'x'", "none took over")] {
        // During the partition, the isolated leader acknowledges writes, and the majority refuses everything.
        let system = without_failover(keys).replying(|call| match call.operation {
            _ if !call.has_absent_node => Reply::Serve,
            KvOperation::Write { .. } if call.is_cut_off => Reply::Answer(KvAnswer::Done),
            _ => Reply::Refuse("no-leader"),
        });
        let run = system.schedule(&fault_of_n1(2, 9, PARTITION)).run("--time 13s");

        let check = run.check("recovery");
        assert_eq!(check.verdict(), Verdict::Unknown, "{why}: {check:?}");
        assert!(check.message.contains("only n1 acknowledged writes"), "{why}: {check:?}");
    }
}
