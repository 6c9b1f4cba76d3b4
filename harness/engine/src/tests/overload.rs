//! Tests when an attempt gives way to one with a lower rate.

use crate::simulation::{Reply, SimulatedRun, Simulation};
use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::Instant;
use verdict::Verdict;
use workloads::KvOperation;

const FLAGS: &str = "--clients 20 --rate 500 --faults pause --time 20s";

/// Returns a system that performs five writes a second, also those that their clients have given up.
fn slow_system() -> Simulation {
    let busy_until = Mutex::new(None::<Instant>);
    Simulation::of_file("").replying(move |call| {
        if matches!(call.operation, KvOperation::Read { .. }) {
            return Reply::Serve;
        }
        let now = Instant::now();
        let mut busy_until = busy_until.lock();
        let done = busy_until.unwrap_or(now).max(now) + Duration::from_millis(200);
        *busy_until = Some(done);
        Reply::Slow(done - now)
    })
}

fn warnings(run: &SimulatedRun) -> String {
    run.check("coverage").warnings.concat()
}

#[test]
fn an_overloaded_attempt_ends_before_its_faults_and_a_gentler_one_has_them() {
    let mut run = slow_system().with_default_rate().run(FLAGS);
    let mut rates = Vec::new();
    while let Some(plan) = run.gentler_plan() {
        assert!(!run.verdict().coverage.faults.values().any(|class| class.injected > 0));
        rates.push(plan.rate_per_second);
        run = slow_system().with_default_rate().playing(plan).run(FLAGS);
    }

    assert_eq!(rates[..2], [100, 20], "each attempt has the next lower rate");
    assert!(warnings(&run).contains("this run has only"), "{}", warnings(&run));
    assert!(run.verdict().coverage.faults["pause"].injected > 0);
    assert_eq!(run.check("power").verdict(), Verdict::Valid);
}

#[test]
fn only_the_replay_of_an_overloaded_attempt_may_give_way() {
    let overloaded = slow_system().with_default_rate().run(FLAGS);
    let healthy = Simulation::of_file("").with_default_rate().run(&format!("{FLAGS} --time 5s"));
    for (original, gives_way, why) in [
        (overloaded, true, "the replay has met the same load"),
        (healthy, false, "a lower rate would not test what the original did"),
    ] {
        let replay = slow_system().replaying(&original.folder, None).run(FLAGS);
        assert_eq!(replay.gentler_plan().is_some(), gives_way, "{why}");
    }
}

#[test]
fn a_chosen_rate_and_a_rate_that_works_are_kept() {
    // The first system is overloaded, but the user chose its rate. The second keeps up with the default rate.
    for system in [slow_system(), Simulation::of_file("").with_default_rate()] {
        // The rate is settled before the planned time begins.
        let run = system.run(&format!("{FLAGS} --time 5s"));
        assert!(run.gentler_plan().is_none(), "the attempt stands");
        assert!(!warnings(&run).contains("operations a second"), "{}", warnings(&run));
    }
}

#[test]
fn the_rate_is_kept_if_writes_are_slow_without_load() {
    let system = Simulation::of_file("").replying(|call| {
        let is_read = matches!(call.operation, KvOperation::Read { .. });
        // The first write of a run has another key. It must succeed, or the work would not begin.
        let is_of_work = call.operation.key().starts_with('k');
        if is_of_work && !is_read { Reply::Slow(Duration::from_secs(9)) } else { Reply::Serve }
    });
    let run = system.with_default_rate().run(FLAGS);
    assert!(run.gentler_plan().is_none(), "a lower rate would not make the writes faster");
    assert!(warnings(&run).contains("so the rate was kept"), "{}", warnings(&run));
}
