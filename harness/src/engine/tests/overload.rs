//! Tests when a run lowers its rate.

use super::simulation::{Reply, SimulatedRun, Simulation};
use crate::engine::rates;
use parking_lot::Mutex;
use reader::verdicts::Verdict;
use reader::verdicts::judging::{read_cluster_events, read_plan};
use records::Observed;
use std::time::Duration;
use tokio::time::Instant;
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

fn recorded_rate(run: &SimulatedRun) -> u32 {
    read_plan(&run.folder).unwrap().rate_per_second
}

fn warnings(run: &SimulatedRun) -> String {
    run.check("coverage").warnings.concat()
}

#[test]
fn an_overloaded_system_gets_a_lower_rate_and_then_its_faults() {
    let run = slow_system().with_default_rate().run(FLAGS);
    let rate = recorded_rate(&run);
    assert!(rate <= 20, "{rate}");
    assert!(warnings(&run).contains(&format!("lowered from 500 to {rate} ")), "{}", warnings(&run));
    assert!(run.verdict().coverage.faults["pause"].injected > 0);

    let periods = rates::read(&run.folder);
    let [first, .., last] = periods[..] else { panic!("{periods:?}") };
    assert_eq!(
        (first.rate_per_second, last.rate_per_second),
        (500, rate),
        "all rates are recorded"
    );
    assert!(periods.is_sorted_by(|a, b| a.from < a.until && a.until == b.from), "{periods:?}");

    let recorded = rates::lowered(&run.folder);
    std::fs::remove_file(run.folder.root().join("rates.json")).unwrap();
    assert_eq!(rates::lowered(&run.folder), recorded, "an earlier release left only the warning");
    assert_eq!(run.check("power").verdict(), Verdict::Valid);
}

#[test]
fn a_replay_plays_the_higher_rates_again_and_is_forgiven_their_stall() {
    let original = slow_system().with_default_rate().run(FLAGS);
    let replay = slow_system().replaying(&original.folder, None).run(FLAGS);
    assert_eq!(rates::lowered(&replay.folder), rates::lowered(&original.folder));

    let marks = |run: &SimulatedRun| {
        let (_, observations) = read_cluster_events(&run.folder);
        observations.iter().filter(|seen| seen.what == Observed::RateLowered).count()
    };
    assert_eq!([marks(&original), marks(&replay)], [1, 1], "the check `recovery` needs this mark");
}

#[test]
fn a_chosen_rate_and_a_rate_that_works_are_kept() {
    for system in [slow_system(), Simulation::of_file("").with_default_rate()] {
        // The rate is settled before the planned time begins.
        let run = system.run(&format!("{FLAGS} --time 5s"));
        assert_eq!(recorded_rate(&run), 500, "the rate was not lowered");
        assert!(!warnings(&run).contains("operations a second"), "{}", warnings(&run));
    }
}

#[test]
fn the_rate_is_kept_if_writes_are_slow_without_load() {
    let system = Simulation::of_file("").replying(|call| {
        let is_read = matches!(call.operation, KvOperation::Read { .. });
        let is_of_work = call.operation.key().starts_with('k');
        if is_of_work && !is_read { Reply::Slow(Duration::from_secs(9)) } else { Reply::Serve }
    });
    let run = system.with_default_rate().run(FLAGS);
    assert_eq!(recorded_rate(&run), 500, "a lower rate would not make the writes faster");
    assert!(warnings(&run).contains("so the rate was kept"), "{}", warnings(&run));
}
