//! Tests in simulated time how a run waits for a recovery, and when it ends.

use super::simulation::{Reply, SimulatedRun, Simulation};
use history::NodeId;
use reader::verdicts::Verdict;
use records::event::Event;
use records::values::exit::Exit;
use std::time::Duration;
use workloads::KvOperation;

const SECOND: Duration = Duration::from_secs(1);
const N3: NodeId = NodeId(3);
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
    late_node(SECOND * 8).schedule(TWO_FAULTS).run("--time 28s").expect(Exit::Valid);
    let run = late_node(SECOND * 15).schedule(TWO_FAULTS).run("--time 28s").expect(Exit::Invalid);
    assert!(run.check("recovery").message.starts_with("no write through n3"));
    assert!(run.judge_again().checks.contains(run.check("recovery")));
    let fast = late_node(SECOND * 15).schedule(TWO_FAULTS).fail_fast().run("--time 28s");
    assert!(fast.expect(Exit::Invalid).took < SECOND * 16);
}

#[test]
fn no_round_repairs_a_node_that_is_late() {
    let run = late_node(SECOND * 15).run("--faults pause --time 30s").expect(Exit::Invalid);
    assert_eq!(run.check("recovery").code(), Some("not-served"));
    assert!(run.lines("faults.jsonl").len() > 1, "the rounds go on after the recovery");
}

#[test]
fn a_replica_must_catch_up_in_every_calm_period() {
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
        assert_eq!(exact.check("coverage").verdict, Verdict::Unknown);
        assert_eq!(exact.verdict().seconds.work as u64, 4);
        assert_eq!([has_gone_on(&exact), has_gone_on(&open)], [false, true]);
    }
}

#[test]
fn without_flags_a_run_goes_on_only_if_it_must() {
    let run = Simulation::default().run("").expect(Exit::Valid);
    assert!(!has_gone_on(&run) && run.verdict().seconds.work < 31.5);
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
    assert_eq!(run.verdict().seconds.work as u64, 130);
    assert!(run.check("coverage").message.starts_with("the cluster was not seen to recover"));
}

#[test]
fn a_stalled_cluster_ends_its_run_after_twice_its_limit() {
    for (keys, limit, exit) in
        [("", 30, Exit::Unknown), ("recovery_limit = '10s'", 10, Exit::Invalid)]
    {
        let stuck = Simulation::of_file(keys)
            .replying(|call| if call.heals > 0 { Reply::Refuse("stuck") } else { Reply::Serve });
        let run = stuck.run("--faults pause --time 10m --rate 10").expect(exit);
        assert_eq!(run.check("recovery").code(), Some("not-served"));
        assert!((2 * limit..2 * limit + 20).contains(&run.took.as_secs()), "{:?}", run.took);
    }
}

#[test]
fn a_lost_node_ends_the_run_unless_the_others_are_still_tested() {
    for (flags, ends_early) in [("pause", true), ("none --nodes 1", true), ("none", false)] {
        let system =
            Simulation::default().at(SECOND * 3, |cluster| cluster.crash(NodeId(1), "bug"));
        let run =
            system.run(&format!("--time 40s --rate 10 --faults {flags}")).expect(Exit::Invalid);
        assert_eq!(run.took < SECOND * 25, ends_early, "{flags}: {:?}", run.took);
        assert_ne!(run.check("recovery").verdict, Verdict::Invalid);
    }
}

#[test]
fn a_written_schedule_is_played_to_its_end() {
    let run = Simulation::default().schedule(TWO_FAULTS).run("--min-time 1s --rate 10");
    assert_eq!(run.expect(Exit::Valid).verdict().seconds.work as u64, 26);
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
    run(SECOND * 8).expect(Exit::Valid);
    let stuck = run(Duration::MAX).expect(Exit::Invalid);
    assert!(stuck.check("recovery").message.starts_with("no cas through n3 succeeded"));
}

#[test]
fn a_function_that_only_conflicts_is_tried_for_the_whole_limit() {
    let kill = "[[entry]]\nat = '3s'\nfault = 'kill'\ntarget = 'n3'\nfor = '1s'\n";
    for (outage, exit) in [(SECOND * 12, Exit::Valid), (Duration::MAX, Exit::Unknown)] {
        let system = Simulation::of_file("recovery_limit = '15s'").replying(move |call| {
            let is_cas = matches!(call.operation, KvOperation::Cas { .. });
            let is_late = call.heals > 0 && call.since_heal < outage;
            if is_cas && is_late { Reply::Refuse("conflict") } else { Reply::Serve }
        });
        system.schedule(kill).run("--time 6s").expect(exit);
    }
}
