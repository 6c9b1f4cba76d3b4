//! Tests systems that are stuck only in part. Each run has one node, a limit of 10 s, and a fault that ends at 9 s.

use super::{is_stuck, recovery_of};
use crate::records::shards::tests::split;
use crate::records::shards::{ReplicaReport, ShardEvent, ShardRecord};
use crate::records::{ExitCause, Observation, Observed};
use crate::verdicts::causes::advice::drop_useless_time;
use crate::verdicts::facts::{Facts, Injection};
use crate::verdicts::{Check, coverage::coverage};
use history::{Event, Header, History, Nanos, NodeId, Order};
use serde_json::json;
use std::ops::Range;
use std::time::Duration;
use workloads::Properties;

fn at(second: u64) -> Nanos {
    Nanos(second * 1_000_000_000)
}

fn fault(class: &str, start: u64, end: Option<u64>) -> Injection {
    let (fault, detail) = (class.to_owned(), "n1".to_owned());
    Injection {
        id: start,
        fault,
        detail,
        start: at(start),
        end: end.map(at),
        ..Injection::default()
    }
}

struct Run {
    /// Each operation with its second, as `function key type detail`. The detail is an error, or the answer of an `ok`.
    operations: Vec<(u64, &'static str)>,
    injections: Vec<Injection>,
    observations: Vec<Observation>,
    shards: Vec<ShardRecord>,
    is_claimed: bool,
}

impl Run {
    /// Returns a run in which key `a` is served before the fault, and key `b` after it.
    fn new() -> Self {
        Self {
            operations: vec![(1, "write a ok"), (9, "write b ok"), (9, "read b ok")],
            injections: vec![fault("kill", 5, Some(9))],
            observations: Vec::new(),
            shards: Vec::new(),
            is_claimed: true,
        }
    }

    /// Adds an operation in each of the seconds.
    fn with(mut self, seconds: Range<u64>, operation: &'static str) -> Self {
        self.operations.extend(seconds.map(|second| (second, operation)));
        self
    }

    fn seen(mut self, second: u64, what: Observed) -> Self {
        self.observations.push(Observation { time: at(second), what });
        self
    }

    fn line(mut self, second: u64, what: ShardEvent) -> Self {
        self.shards.push(ShardRecord { time: at(second), what });
        self
    }

    fn judge<T>(&self, judge: impl Fn(&Facts<'_>) -> T) -> T {
        let mut events: Vec<Event> = Vec::new();
        for (process, (second, operation)) in self.operations.iter().enumerate() {
            let words: Vec<&str> = operation.split(' ').collect();
            let steps = words[1].split(',').map(|key| json!(["r", key, null]));
            let input = json!((words[0] == "txn").then(|| Vec::from_iter(steps)));
            for (late, kind, detail) in [(0, "invoke", None), (1000, words[2], words.get(3))] {
                let (value, error) = match detail {
                    Some(answer) if kind == "ok" => (json!(answer), None),
                    error => (input.clone(), error),
                };
                let event = json!({"index": 0, "time": at(*second).0 + late, "process": process, "type": kind,
                    "f": words[0], "key": words[1], "value": value, "node": "n1", "error": error});
                events.push(serde_json::from_value(event).unwrap());
            }
        }
        events.sort_by_key(|event| event.time);
        events.iter_mut().zip(0..).for_each(|(event, index)| event.index = index);
        judge(&Facts {
            requested: &["kill".to_owned(), "pause".to_owned()],
            nodes: 1,
            own_clients: true,
            recovery_limit: Duration::from_secs(10),
            recovery_claimed: self.is_claimed,
            functions: &["read", "write"],
            history: &History::from_events(Header::new("kv"), events, Order::Time).unwrap(),
            injections: &self.injections,
            observations: &self.observations,
        })
    }

    fn check(&self) -> Check {
        self.judge(|facts| recovery_of(facts, &Properties::DEFAULT, &self.shards, &[]))
    }

    /// Returns the verdict and the reason.
    fn result(&self) -> String {
        let check = self.check();
        format!("{} {}", check.verdict, check.code().unwrap_or("-"))
    }
}

#[test]
fn a_key_that_fails_for_the_whole_limit_is_stuck() {
    let stuck = || Run::new().with(10..21, "read a info timeout");
    assert_eq!(stuck().result(), "invalid stuck-key");
    assert_eq!(stuck().check().message, "no read of key a succeeded for 10.0 s");
    assert!(stuck().check().violations[0].sentences[1].starts_with("11 of 11 attempts"));
    let writes = Run::new().with(10..21, "write a fail locked").with(10..21, "read a ok");
    assert_eq!(writes.result(), "invalid stuck-key");
    let longer = writes.with(22..40, "read a info timeout").check().message;
    assert_eq!(longer, "no read of key a succeeded for 17.0 s");
    assert_eq!(Run { is_claimed: false, ..stuck() }.result(), "unknown stuck-key");
    assert_eq!(Run { injections: Vec::new(), ..stuck() }.result(), "invalid stuck-key");
    let (stall_p99_ms, stall_max_ms, cpu_idle, cpu_steal) = (900.0, 900.0, None, None);
    let starved =
        Observed::Harness { stall_p99_ms, stall_max_ms, cpu_idle, cpu_steal, starved: true };
    assert_eq!(stuck().seen(20, starved).result(), "unknown stuck-key");
    let (node, status, cause) = (NodeId(1), String::new(), ExitCause::Permitted);
    let exit = Observed::Exit { node, status, cause, log: Vec::new() };
    assert_eq!(stuck().seen(9, exit).result(), "unknown -");
}

#[test]
fn other_failures_of_a_key_accuse_nobody() {
    let failing = |seconds| Run::new().with(seconds, "read a info timeout");
    let operations = vec![(1, "delete a ok"), (9, "write b ok"), (9, "read b ok 1")];
    let deleted = Run { operations, ..Run::new() };
    let conflicting = || Run::new().with(10..30, "txn a,b fail conflict");
    assert_eq!(conflicting().with(15..16, "txn a ok").result(), "invalid stuck-key");
    for (run, why) in [
        (failing(6..18), "the limit counts from the heal"),
        (failing(10..30).with(25..26, "read a ok"), "it was served in the end"),
        (failing(10..12).with(20..22, "read a info timeout"), "nobody asked in between"),
        (Run::new().with(10..30, "read c fail absent"), "it was never served"),
        (deleted.with(10..30, "read a fail no-key-a"), "it was deleted"),
        (conflicting().with(15..16, "txn a ok").with(16..17, "txn b ok"), "each key was read"),
        (Run::new().with(10..30, "read a fail not-leader"), "the wrong node was asked"),
        (Run::new().with(10..30, "cas a fail mismatch"), "that is an answer"),
    ] {
        assert_eq!(run.result(), "valid -", "{why}");
    }
}

#[test]
fn open_transactions_are_stuck_only_if_they_outlast_the_clients() {
    let busy = |run: Run, since, second| {
        let busy_since = Some(at(since));
        let replica = ReplicaReport { group: 2, prepared: 1, busy_since, ..Default::default() };
        run.line(second, ShardEvent::Replica { node: NodeId(1), replica }).result()
    };
    assert_eq!(busy(Run::new(), 6, 19), "invalid stuck-transaction");
    assert_eq!([busy(Run::new(), 6, 18), busy(Run::new(), 12, 21)], ["valid -"; 2]);
    assert_eq!(busy(Run::new().with(10..40, "write b ok"), 6, 40), "valid -");
}

#[test]
fn a_split_must_end_within_the_limit_after_all_other_faults() {
    let result = |kill_end, last_seen| {
        let (whole, in_transit) = (split().remove(0), split().remove(3));
        let run = Run::new().line(0, whole).line(4, in_transit.clone()).line(last_seen, in_transit);
        let injections = vec![fault("split", 4, None), fault("kill", 5, kill_end)];
        Run { injections, ..run }.result()
    };
    assert_eq!(result(Some(9), 19), "invalid stuck-handover");
    assert_eq!([result(Some(9), 18), result(None, 30)], ["unknown -"; 2]);
}

#[test]
fn shards_that_never_rest_are_stuck_only_if_all_nodes_answered() {
    let result = |is_stuck| {
        let unfinished = Some("group 1 had no leader".to_owned());
        Run::new().line(30, ShardEvent::End { unfinished, is_stuck }).result()
    };
    assert_eq!([result(true), result(false)], ["invalid stuck-shard", "valid -"]);
}

#[test]
fn a_run_ends_only_when_a_node_has_had_its_whole_limit() {
    let is_over = |seconds| {
        let run = Run { operations: Vec::new(), ..Run::new() }.with(seconds, "write a fail busy");
        assert_eq!(run.result(), "invalid not-served");
        run.judge(|facts| is_stuck(facts, &Properties::DEFAULT, &[]))
    };
    assert_eq!([is_over(10..21), is_over(19..21)], [true, false]);
}

#[test]
fn more_time_is_not_advised_for_a_system_that_does_not_recover() {
    let hints = |run: Run| {
        run.judge(|facts| {
            let mut checks = [run.check(), coverage(facts).0];
            drop_useless_time(&mut checks, facts, false);
            checks[1].hints.len()
        })
    };
    let stuck = Run { is_claimed: false, ..Run::new().with(10..21, "read a info timeout") };
    let unhealed = Run { injections: vec![fault("kill", 5, None)], ..Run::new() };
    assert_eq!([hints(Run::new()), hints(stuck), hints(unhealed)], [1, 0, 0]);
}
