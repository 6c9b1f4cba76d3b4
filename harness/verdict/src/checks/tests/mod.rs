//! Tests each check on small examples, and on similar examples with another verdict. This file builds the
//! examples.

mod coverage;
mod crashes;
mod power;
mod recovery;

use super::coverage::coverage;
use super::crashes::crashes;
use super::power::power;
use super::recovery::recovery;
use crate::Verdict;
use crate::evidence::facts::{Facts, Injection};
use faults::Cause;
use history::{Event, Header, History, Kind, Nanos, NodeId, Order, Outcome, Process};
use records::event::Phase;
use records::{ExitCause, Observation, Observed, RecordedStatus, Role};
use serde_json::json;
use std::time::Duration;

const SECOND: u64 = 1_000_000_000;

/// Returns a history of operations given as (function, node, invoked, completed, outcome), with times in seconds.
fn history(operations: &[(&str, u16, u64, u64, Kind)]) -> History {
    let mut events = Vec::new();
    for (process, (f, node, invoked, ended, kind)) in operations.iter().enumerate() {
        for (time, kind) in [(*invoked, Kind::Invoke), (*ended, *kind)] {
            events.push(Event {
                index: 0,
                time: Nanos(time * SECOND),
                process: Process::Client(process as u64),
                kind,
                f: (*f).to_owned(),
                key: Some("k".to_owned()),
                value: json!(null),
                node: Some(NodeId(*node)),
                error: None,
            });
        }
    }
    events.sort_by_key(|event| (event.time, event.kind != Kind::Invoke));
    for (index, event) in events.iter_mut().enumerate() {
        event.index = index as u64;
    }
    History::from_events(Header::new("kv"), events, Order::Time).unwrap()
}

/// Returns the facts of a run with two nodes and a recovery limit of 30 s. `requested` names its classes of faults.
fn facts<'a>(
    history: &'a History,
    injections: &'a [Injection],
    observations: &'a [Observation],
    requested: &'a [String],
) -> Facts<'a> {
    Facts {
        requested,
        nodes: 2,
        own_clients: true,
        recovery_limit: Duration::from_secs(30),
        functions: &["read", "write"],
        injections,
        observations,
        ..Facts::of(history)
    }
}

/// Returns a kill of n2 from `start` to `end`, in seconds. Without an `end`, it was never healed.
/// `ineffective` says why it had no effect.
fn kill(start: u64, end: Option<u64>, ineffective: Option<&str>) -> Injection {
    Injection {
        id: start,
        fault: "kill".to_owned(),
        detail: "n2".to_owned(),
        start: Nanos(start * SECOND),
        end: end.map(|end| Nanos(end * SECOND)),
        ineffective: ineffective.map(str::to_owned),
        nodes: vec![NodeId(2)],
        cause: ineffective.map(|_| Cause::Other),
        ..Injection::default()
    }
}

/// Returns an observation at the second `at`.
fn seen(at: u64, what: Observed) -> Observation {
    Observation { time: Nanos(at * SECOND), what }
}

/// Returns an exit of n2 after a panic.
fn exit(cause: ExitCause) -> Observed {
    let log = vec!["panicked at raft.rs".to_owned()];
    exit_with(101, cause, log)
}

fn exit_with(code: i32, cause: ExitCause, log: Vec<String>) -> Observed {
    let status = RecordedStatus::Code(code);
    Observed::Exit { node: NodeId(2), status, cause, asks_restart: false, log }
}

/// Returns an observation that the machine was overloaded at the second `at`.
fn starved(at: u64) -> Observation {
    let stall_p99_ms = 900.0;
    let stall_max_ms = 2000.0;
    let cpu_idle = None;
    let cpu_steal = None;
    seen(at, Observed::Harness { stall_p99_ms, stall_max_ms, cpu_idle, cpu_steal, starved: true })
}

fn leads(node: u16, term: u64) -> Observed {
    let role = Role::Leader;
    Observed::Status {
        node: NodeId(node),
        role,
        term,
        leader: None,
        commit: 0,
        last: 0,
        counters: None,
    }
}

/// Operations that succeed through both nodes right after a heal at 10 s.
const SERVED: [(&str, u16, u64, u64, Kind); 6] = [
    ("write", 1, 1, 2, Kind::Ok),
    ("read", 1, 6, 7, Kind::Ok),
    ("write", 1, 10, 11, Kind::Ok),
    ("read", 1, 11, 12, Kind::Ok),
    ("read", 2, 11, 13, Kind::Ok),
    ("write", 2, 11, 13, Kind::Ok),
];
