//! Tests replicas of a system file that differ for a while, in simulated time.

use super::simulation::Simulation;
use history::NodeId;
use records::values::exit::Exit;
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);
const FLAGS: &str = "--faults all --time 70s";

/// Returns a system in which n2 reports a wrong digest for `time`, starting 20 s into the run.
fn diverging_for(time: Duration) -> Simulation {
    Simulation::of_file("probe = 'x'\nrecovery_limit = '2s'\ndoes_not_survive = ['crash']")
        .printing_digests()
        .at(SECOND * 20, |cluster| cluster.set_diverged(NodeId(2), true))
        .at(SECOND * 20 + time, |cluster| cluster.set_diverged(NodeId(2), false))
        .fail_fast()
}

#[test]
fn a_difference_that_would_be_repaired_before_the_end_stops_the_run() {
    let run = diverging_for(SECOND * 35).run(FLAGS).expect(Exit::Invalid);
    let message = &run.check("replicas").message;
    assert!(message.starts_with("n2 has applied the same entries as n1 and n3"), "{message}");
    assert!(run.took < SECOND * 55, "{:?}", run.took);
}

#[test]
fn a_node_that_stays_behind_does_not_hide_a_difference_of_the_others() {
    let run =
        diverging_for(SECOND * 35).at(SECOND * 20, |cluster| cluster.set_lagging(NodeId(3), true));
    let run = run.run(FLAGS).expect(Exit::Invalid);
    let message = &run.check("replicas").message;
    assert!(message.starts_with("n2 has applied the same entries as n1 "), "{message}");
}

#[test]
fn a_difference_that_ends_in_the_break_accuses_nobody() {
    let run = diverging_for(SECOND * 9).run(FLAGS).expect(Exit::Valid);
    let message = &run.check("replicas").message;
    assert!(message.ends_with("times before"), "{message}");
}

#[test]
fn a_replica_of_an_eventual_workload_may_lag_for_the_recovery_limit() {
    let lagging_until = |seconds| {
        Simulation::of_file("workloads = ['g-set']\nrecovery_limit = '30s'")
            .at(SECOND * 2, |cluster| cluster.set_lagging(NodeId(2), true))
            .at(SECOND * seconds, |cluster| cluster.set_lagging(NodeId(2), false))
            .run("--workload g-set --faults none --time 5s")
    };
    let took = lagging_until(25).expect(Exit::Valid).took;
    assert!(took < SECOND * 28, "{took:?}");
    lagging_until(40).expect(Exit::Invalid);
}
