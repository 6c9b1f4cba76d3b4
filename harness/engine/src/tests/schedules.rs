//! Tests written schedules, and rounds that begin whenever the cluster is healthy, in simulated time.

use crate::simulation::{Reply, Simulation};
use faults::Entry;
use plans::schedule_text;
use records::moments;
use records::values::exit::Exit;
use serde_json::json;
use std::time::Duration;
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
    let receipts = run.expect(Exit::Valid).lines("faults.jsonl");
    assert!(receipts.iter().any(|receipt| receipt["fault"] == "kill"), "{receipts:?}");
}

/// Returns a system that refuses writes for its first three seconds.
fn slow_to_start(schedule: &str) -> Simulation {
    Simulation::default().schedule(schedule).replying(|call| {
        let is_early = call.heals == 0 && call.since_heal.as_secs() < 3;
        let is_read = matches!(call.operation, KvOperation::Read { .. });
        if is_early && !is_read { Reply::Refuse("not-yet") } else { Reply::Serve }
    })
}

#[test]
fn the_first_round_waits_until_there_is_something_to_lose() {
    let first = &slow_to_start(&repeating("kill")).run("--time 10s").lines("faults.jsonl")[0];
    // The time is in nanoseconds. No write succeeds in the first 3 s.
    assert!(first["injected"].as_u64() > Some(3_000_000_000), "{first}");
}

#[test]
fn a_schedule_with_times_waits_for_writes_unless_the_time_of_the_run_is_given() {
    let entry =
        |at| format!("[[entry]]\nat = '{at}'\nfault = 'pause'\ntarget = 'n2'\nfor = '50ms'\n");
    let schedule = entry("100ms") + &entry("2s");
    // With `--min-time`, the schedule begins 3 s late, with the first write. With `--time`, it begins at once.
    for (flag, seconds) in [("--min-time 1s", [3, 5]), ("--time 5s", [0, 2])] {
        let run = slow_to_start(&schedule).run(&format!("{flag} --rate 200")).expect(Exit::Valid);
        let receipts = run.lines("faults.jsonl");
        let injected =
            receipts.iter().map(|receipt| receipt["injected"].as_u64().unwrap() / 1_000_000_000);
        assert_eq!(Vec::from_iter(injected), seconds, "{flag}");
    }
}

#[test]
fn an_entry_changes_the_load_while_it_lasts() {
    let entry = "[[entry]]\nat = '3s'\nfault = 'pause'\ntarget = 'n2'\nfor = '10ms'\n\
        how.load = { speedup = 10, mix = 'growth' }";
    let events = Simulation::default().schedule(entry).run("--time 6s").lines("history.jsonl");

    let writes = events.iter().filter(|event| event["type"] == "invoke" && event["f"] == "write");
    let seconds =
        Vec::from_iter(writes.map(|event| event["time"].as_u64().unwrap() / 1_000_000_000));
    let [before, during, after] =
        [1, 2, 4].map(|second| seconds.iter().filter(|invoked| **invoked == second).count());

    // The usual rate is 40 operations a second, of which only some are writes. The load begins ahead of its fault, so
    // second 2 has the raised rate.
    assert!(before < 25 && during > 60 && after < 25, "{before} {during} {after}");
}

#[test]
fn clients_rest_and_leave_out_operations_only_while_an_entry_lasts() {
    let entry = "[[entry]]\nat = '3s'\nfault = 'pause'\ntarget = 'n2'\nfor = '2s'\n\
        how.load = { rest_ms = 1000, weights = { write = 0 } }";
    let run = Simulation::default().schedule(entry).run("--time 9s --rate 200").expect(Exit::Valid);

    let events = run.lines("history.jsonl");
    let is_invoked = |f: &str, second: u64| {
        let middle_ms = second * 1000 + 250..second * 1000 + 950;
        let invoked = events.iter().filter(|event| event["type"] == "invoke" && event["f"] == f);
        let mut times_ms = invoked.map(|event| event["time"].as_u64().unwrap() / 1_000_000);
        times_ms.any(|time| middle_ms.contains(&time))
    };

    // The load begins with a rest in second 2. In second 3 the clients work without writes, then they rest again.
    let seconds = [1, 2, 3, 4, 6];
    assert_eq!(seconds.map(|second| is_invoked("read", second)), [true, false, true, false, true]);
    assert_eq!(
        seconds.map(|second| is_invoked("write", second)),
        [true, false, false, false, true]
    );
}

/// A replay checks each round against the claim, with other code than the one that chose it.
#[test]
fn a_long_run_keeps_a_given_rate_and_the_claim() {
    for (is_durable, nodes) in [(true, 3), (false, 3), (false, 5)] {
        let system = Simulation::of_file(&format!("probe = 'x'\ndurable = {is_durable}"));
        let flags = format!("--faults partition,kill,pause --time 3m --nodes {nodes} --clients 10");
        let run = system.run(&flags).expect(Exit::Valid);
        assert_eq!(run.published("coverage")["durability"] == "crash", is_durable);

        let receipts = run.lines("faults.jsonl");
        let speedups =
            receipts.iter().filter_map(|receipt| receipt["how"]["load"]["speedup"].as_u64());
        assert_eq!(speedups.max(), Some(1), "no round raises the rate");

        let mut plan = run.plan.clone();
        plan.replayed = moments::read(&run.folder).unwrap().unwrap().rounds;
        assert_eq!(plan.check().map_err(|failure| failure.message), Ok(()));
    }
}

/// `shrink` hands the faults of a run to its trials as a written schedule.
#[test]
fn every_drawn_round_is_read_back() {
    let system = || Simulation::of_file("probe = 'x'\ndurable = true");
    let run = system().run("--faults partition,slow,kill,pause --time 40s");
    let rounds = moments::read(&run.folder).unwrap().unwrap().rounds;
    assert!(rounds.len() > 10, "{}", rounds.len());

    for round in rounds {
        let written = schedule_text(&round.schedule.entries);
        let trial = system().schedule(&written).ending_after(Duration::ZERO).run("--time 1m");
        let mut read = trial.plan.rounds[0].schedule.entries.clone();
        read.sort_by_key(|entry| entry.id);
        assert_eq!(read.len(), round.schedule.entries.len(), "{written}");

        for (read, drawn) in read.into_iter().zip(round.schedule.entries) {
            // The file holds no seeds, and the parser fills in a shape where none was drawn.
            let shape = drawn.shape.and(read.shape);
            assert_eq!(Entry { seed: drawn.seed, shape, ..read }, drawn);
        }
    }
}
