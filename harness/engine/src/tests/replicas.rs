//! Tests replicas that differ, lag or lose their roles, in simulated time.

use crate::simulation::{Reply, Simulation};
use history::NodeId;
use records::values::exit::Exit;
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);
const FLAGS: &str = "--faults all --time 70s";
const KILL: &str = "[[entry]]\nat = '2s'\nfault = 'kill'\ntarget = 'n2'\nfor = '1s'\n";

/// Returns a system in which n2 reports a wrong digest for `time`, starting 20 s into the run.
fn diverging_for(time: Duration) -> Simulation {
    Simulation::of_file("probe = 'x'\nrecovery_limit = '2s'\ndoes_not_survive = ['crash']")
        .printing_digests()
        .at(SECOND * 20, |cluster| cluster.set_diverged(NodeId(2), true))
        .at(SECOND * 20 + time, |cluster| cluster.set_diverged(NodeId(2), false))
        .fail_fast()
}

/// Returns whether a difference involves n2. Of only two nodes at one index, either may be named first.
fn names_n2(message: &str) -> bool {
    message.contains("has applied the same entries as") && message.contains("n2")
}

#[test]
fn a_difference_that_would_be_repaired_before_the_end_stops_the_run() {
    // n2 is repaired at 55 s, and the work would last for 70 s. So only a comparison in mid-run can see it.
    let run = diverging_for(SECOND * 35).run(FLAGS).expect(Exit::Invalid);
    let message = &run.check("replicas").message;
    assert!(names_n2(message), "{message}");
    assert!(run.took < SECOND * 55, "{:?}", run.took);
}

#[test]
fn a_node_that_stays_behind_does_not_hide_a_difference_of_the_others() {
    // A node that has followed the log and then stays behind would fail `recovery` first.
    let run = diverging_for(SECOND * 35)
        .at(Duration::ZERO, |cluster| cluster.set_lagging(NodeId(3), true));
    let run = run.run(FLAGS).expect(Exit::Invalid);
    let message = &run.check("replicas").message;
    assert!(names_n2(message), "{message}");
}

#[test]
fn a_brief_difference_shows_while_clients_work() {
    // A run without faults takes no breaks, and n2 is repaired long before the end.
    let run = diverging_for(SECOND * 2).run("--faults none --time 30s").expect(Exit::Invalid);
    let message = &run.check("replicas").message;
    assert!(names_n2(message), "{message}");
    assert!(run.took < SECOND * 23, "{:?}", run.took);
}

#[test]
fn equal_replicas_are_compared_throughout_the_faults() {
    let run = Simulation::of_file("probe = 'x'").printing_digests().run(FLAGS).expect(Exit::Valid);

    // The message also counts the comparisons before the last one.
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

    // The work ends at 5 s, so n2 has until about 35 s. The run ends soon after n2 has caught up.
    let took = lagging_until(25).expect(Exit::Valid).took;
    assert!(took < SECOND * 28, "{took:?}");
    lagging_until(40).expect(Exit::Invalid);
}

#[test]
fn a_run_waits_for_a_node_to_rejoin_for_as_long_as_the_system_claims() {
    // n2 is a candidate from its restart at 3 s until `seconds`. With a limit of 10 s, 12 is in time, and 99 is not.
    let outside_until = |claim: &str, seconds| {
        Simulation::of_file(&format!("probe = 'x'\n{claim}"))
            .schedule(KILL)
            .at(SECOND * 3, |cluster| cluster.set_candidate(NodeId(2), true))
            .at(SECOND * seconds, |cluster| cluster.set_candidate(NodeId(2), false))
            .run("--time 6s")
    };

    let claim = "recovery_limit = '10s'";
    assert_eq!(
        outside_until(claim, 12).expect(Exit::Valid).took.as_secs(),
        12,
        "the run ends as soon as n2 has rejoined"
    );
    // Without a claimed limit, a node that stays outside breaks no promise.
    outside_until("", 99).expect(Exit::Unknown);
    let run = outside_until(claim, 99).expect(Exit::Invalid);
    assert!(run.check("recovery").message.starts_with("n2 did not rejoin within 10"));
    assert!(run.judge_again().checks.contains(run.check("recovery")));
}

#[test]
fn the_replicas_of_a_fixed_primary_are_all_named_if_they_stop() {
    let run = Simulation::of_file("failover = 'none'\nrecovery_limit = '10s'")
        .printing_digests()
        .schedule(KILL)
        .at(SECOND * 5, |cluster| cluster.set_lagging(NodeId(2), true))
        .at(SECOND * 5, |cluster| cluster.set_lagging(NodeId(3), true))
        .run("--time 8s")
        .expect(Exit::Invalid);
    let message = &run.check("recovery").message;
    assert!(message.starts_with("n2 and n3 did not catch up"), "{message}");
}

#[test]
fn a_loss_shows_although_only_one_node_serves() {
    // Only n1 serves, and all data is lost when it restarts.
    let run = Simulation::of_file("")
        .replying(|call| if call.node.0 == 1 { Reply::Serve } else { Reply::Refuse("not-leader") })
        .schedule(&KILL.replace("n2", "n1").replace("1s", "100ms"))
        .losing_writes()
        .run("--time 6s --keys 30+")
        .expect(Exit::Invalid);
    let told = serde_json::to_string(run.verdict()).unwrap();
    assert!(told.contains(r#""id":"lost-write-"#), "{told}");
}

/// Returns a fixed primary whose replica n2 is a candidate from the start.
fn unformed() -> Simulation {
    Simulation::of_file("failover = 'none'\nrecovery_limit = '3s'")
        .printing_digests()
        .schedule(KILL)
        .with_candidates(&[2])
}

#[test]
fn faults_begin_when_every_node_has_joined() {
    // n2 joins at 5 s, and only then do the 6 s of work begin.
    let late = || unformed().at(SECOND * 5, |cluster| cluster.set_candidate(NodeId(2), false));
    let took = late().run("--time 6s").expect(Exit::Valid).took;
    assert!((11..14).contains(&took.as_secs()), "{took:?}");

    // The node drops out again shortly before its kill.
    let lost = late().at(SECOND * 6, |cluster| cluster.set_candidate(NodeId(2), true));
    let run = lost.run("--time 6s").expect(Exit::Invalid);
    assert!(run.check("recovery").message.starts_with("n2 did not rejoin"));
}

#[test]
fn a_node_that_never_follows_is_no_pass_unless_it_may_be_a_spare() {
    // A system with digests counts as having only real replicas, so n2 cannot be a spare.
    let never = "n2 was never seen to follow";
    let run = unformed().run("--time 6s").expect(Exit::Unknown);
    assert!(run.check("coverage").message.starts_with(never));
    assert!(run.judge_again().checks.contains(run.check("coverage")));

    // With the user's own probe, a candidate may be a spare, but only if some other node follows.
    let own_probe = |nodes| {
        Simulation::of_file("probe = 'x'").with_candidates(nodes).run("--faults none --time 6s")
    };
    own_probe(&[2, 3]).expect(Exit::Unknown);
    let spare = own_probe(&[2]).expect(Exit::Valid);
    assert!(spare.check("coverage").warnings.iter().any(|text| text.starts_with(never)));
}

#[test]
fn an_index_that_never_moves_is_no_pass() {
    let lagging_until = |seconds| {
        Simulation::of_file("failover = 'none'")
            .printing_digests()
            .at(SECOND / 4, |cluster| cluster.set_lagging(NodeId(2), true))
            .at(SECOND * seconds, |cluster| cluster.set_lagging(NodeId(2), false))
            .run("--faults none --time 6s")
    };

    // After its 6 s of work, the run waits for the index to move. Without a claimed limit, it waits for 30 s.
    lagging_until(25).expect(Exit::Valid);
    let run = lagging_until(99).expect(Exit::Unknown);
    assert!(run.check("coverage").message.contains("it stood still at index"));
}
