//! Tests that earlier and later versions can read each other's `cluster.jsonl`.

use crate::RecordedStatus::{Code, Other, Signal};
use crate::{ExitCause, Observation, Observed};
use history::{Nanos, NodeId};
use serde_json::{Value, from_value, json};

const NODE: NodeId = NodeId(2);

fn exit_line(status: &str, cause: &str) -> Value {
    json!({"time": 5, "type": "exit", "node": "n2", "status": status, "cause": cause})
}

#[track_caller]
fn assert_stored_as(what: Observed, line: Value) {
    let observation = Observation { time: Nanos(5), what };
    assert_eq!(json!(observation), line);
    assert_eq!(from_value::<Observation>(line).unwrap(), observation);
}

#[test]
fn a_status_is_stored_as_its_released_text() {
    for (status, asks_restart, text) in [
        (Code(3), false, "exit code 3"),
        (Code(3), true, "exit code 3, to be restarted"),
        (Signal(9), false, "SIGKILL"),
        // This signal has no name.
        (Signal(40), false, "signal 40"),
        (Other("signal 9".to_owned()), false, "signal 9"),
    ] {
        let cause = ExitCause::NotReady;
        let exit = Observed::Exit { node: NODE, status, cause, asks_restart, log: Vec::new() };
        assert_stored_as(exit, exit_line(text, "not-ready"));
    }
}

#[test]
fn facts_are_stored_as_their_released_phrases() {
    let panic = Observed::SurvivedPanic { node: NODE, log: Vec::new() };
    assert_stored_as(panic, exit_line("a panic that its process survived", "unexplained"));

    let text = "the nodes sent each other nothing in the whole run, so no fault between them could affect them";
    assert_stored_as(Observed::NoPeerTraffic, json!({"time": 5, "type": "note", "text": text}));

    let request = Some("`x`".to_owned());
    assert_stored_as(
        Observed::Finding { node: None, text: "it ended".to_owned(), request },
        json!({"time": 5, "type": "finding", "text": "it ended; it was asked `x`"}),
    );
}

#[test]
fn a_fact_that_a_released_line_would_lose_is_stored_beside_it() {
    let text = "it wrote `; it was asked `".to_owned();
    let exact = json!({"type": "finding", "text": text});
    let line = json!({"time": 5, "type": "finding", "text": text, "exact": exact});
    let released: super::Observation = from_value(line.clone()).unwrap();
    assert_eq!(released.what, super::Observed::Finding { node: None, text: text.clone() });
    assert_stored_as(Observed::Finding { node: None, text, request: None }, line);
}

#[test]
fn a_fact_of_a_later_version_is_read_as_its_released_line() {
    let line = json!({"time": 5, "type": "silent", "node": "n2", "exact": {"type": "later"}});
    assert_eq!(from_value::<Observation>(line).unwrap().what, Observed::Silent { node: NODE });
}
