//! Tests the workload `api` in simulated time.

use crate::simulation::{Reply, Simulation};
use history::NodeId;
use records::values::exit::Exit;
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);
const FLAGS: &str = "--workload api --faults kill,partition --time 30s";

/// Returns a system whose nodes answer reads from their own copies, and claim to catch up within 3 s.
fn system() -> Simulation {
    Simulation::of_file("workloads = ['api']\nrecovery_limit = '3s'").replying(|_| Reply::Stale)
}

#[test]
fn a_replica_that_falls_far_behind_and_a_clock_in_the_state_are_no_violation() {
    // n3 lags for longer than the limit, but under load a correct replica may. It catches up before the work ends.
    let run = system()
        .at(SECOND * 8, |cluster| cluster.set_lagging(NodeId(3), true))
        .at(SECOND * 20, |cluster| cluster.set_lagging(NodeId(3), false))
        .run(FLAGS)
        .expect(Exit::Valid);

    // Each simulated object has a field `seconds`, which changes by itself and so is not compared.
    assert!(run.check("stable").warnings[0].ends_with("left out: cell /seconds"));
}

#[test]
fn a_replica_that_stays_behind_breaks_only_a_claimed_limit() {
    // n3 stops updating its copy at 8 s, and never catches up. That breaks the 3 s which `system()` claims. Without a
    // `recovery_limit`, n3 may only be slow, so the verdict is unknown.
    let unclaimed = Simulation::of_file("workloads = ['api']").replying(|_| Reply::Stale);
    for (system, exit) in [(system(), Exit::Invalid), (unclaimed, Exit::Unknown)] {
        let system = system.at(SECOND * 8, |cluster| cluster.set_lagging(NodeId(3), true));
        system.run("--workload api --faults partition --time 10s --rate 50").expect(exit);
    }
}

/// Returns a schedule with one script, a kill after 2 s, and a pause after 7 s.
fn schedule(step: &str) -> String {
    let entry =
        |at, fault| format!("{{at = '{at}s', fault = '{fault}', target = 'n2', for = '1s'}}");
    let script = format!(r#"{{"kind":"cell","steps":[{step}]}}"#);
    format!("scripts = ['{script}']\nentry = [{}, {}]", entry(2, "kill"), entry(7, "pause"))
}

#[test]
fn a_script_must_fit_the_offer() {
    for (step, exit) in [
        // The simulated client offers one request: `set`, with the argument `to`.
        (r#"{"name":"set","args":{"to":9}}"#, Exit::Valid),
        // `set` has no argument `too`.
        (r#"{"name":"set","args":{"too":1}}"#, Exit::Usage),
        // `get` is not offered.
        (r#"{"name":"get"}"#, Exit::Usage),
        // The script has no step.
        ("", Exit::Usage),
    ] {
        system().schedule(&schedule(step)).run("--workload api --time 12s --rate 20").expect(exit);
    }
}

#[test]
fn a_class_is_untested_if_no_object_was_compared_across_it() {
    // Until the kill has healed, only the untouched object `o0` can be read. So no written object is seen both before
    // and after the kill.
    let system = system().schedule(&schedule(r#"{"name":"set"}"#)).replying(|call| {
        let is_read = matches!(call.operation, workloads::KvOperation::Read { .. });
        let is_early = call.heals == 0 && !call.operation.key().starts_with("o0");
        if is_read && is_early { Reply::Refuse("rejected") } else { Reply::Stale }
    });

    let run = system.run("--workload api --time 12s --rate 20").expect(Exit::Unknown);
    assert_eq!(run.check("coverage").message, "no object was compared across the last kill");
}

#[test]
fn the_faults_wait_until_a_passing_difference_is_proved() {
    // n2 is right again before the 30 s of work end, so the final reads cannot prove the difference.
    let run = system()
        .at(SECOND * 8, |cluster| cluster.set_diverged(NodeId(2), true))
        .at(SECOND * 22, |cluster| cluster.set_diverged(NodeId(2), false))
        .run(FLAGS)
        .expect(Exit::Invalid);
    assert_eq!(run.verdict().failures[0].signature.detail, "cell /has_diverged");
}

#[test]
fn a_loss_on_all_nodes_has_a_counterexample_that_stands_alone() {
    let run = system().losing_writes().fail_fast().run(FLAGS).expect(Exit::Invalid);

    // Judge the counterexample without the rest of the history. A lost object reads as null.
    let text = std::fs::read(run.folder.root().join("counterexample.jsonl")).unwrap();
    let found = workloads::api::differences(&history::read_jsonl(&text[..]).unwrap());
    assert!(found[0].sentence.contains("to null"), "{found:?}");
}
