//! Tests schedules that repeat whenever the cluster is healthy, in simulated time.

use super::simulation::{Reply, Simulation};
use crate::values::exit::Exit;
use serde_json::json;
use workloads::KvOperation;

fn repeating(fault: &str) -> String {
    format!("entry = [{{ on = 'healthy', fault = '{fault}', target = 'n2', for = '50ms' }}]")
}

#[test]
fn a_schedule_repeats_on_the_node_that_it_names() {
    let run = Simulation::default()
        .schedule(&repeating("pause"))
        .run("--time 5s --rate 200")
        .expect(Exit::Valid);
    let receipts = run.lines("faults.jsonl");
    assert!(receipts.len() > 1, "{receipts:?}");
    assert!(receipts.iter().all(|receipt| receipt["nodes"] == json!(["n2"])), "{receipts:?}");
}

#[test]
fn a_system_without_leaders_becomes_healthy_too() {
    let run = Simulation::of_file("").schedule(&repeating("kill")).run("--time 8s --clients 2");
    let warnings = &run.check("coverage").warnings;
    assert!(warnings.iter().any(|one| one.starts_with("no kill hit n1 or n3")), "{warnings:?}");
}

#[test]
fn the_first_round_waits_until_there_is_something_to_lose() {
    let system = Simulation::default().schedule(&repeating("kill")).replying(|call| {
        let is_early = call.heals == 0 && call.since_heal.as_secs() < 3;
        let is_read = matches!(call.operation, KvOperation::Read { .. });
        if is_early && !is_read { Reply::Refuse("not-yet") } else { Reply::Serve }
    });
    let first = &system.run("--time 10s").lines("faults.jsonl")[0];
    assert!(first["injected"].as_u64() > Some(3_000_000_000), "{first}");
}
