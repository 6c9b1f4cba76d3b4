//! Brute-force definitions of the delivery guarantees of queues, of total-order broadcast, and of Kafka's transactions.

#![expect(clippy::unwrap_used, clippy::print_stdout, reason = "the helpers are part of the tests")]

use super::random::Random;
use crate::options;
use checker::Verdict;
use serde_json::{Value, json};
use std::collections::HashSet;
use workloads::by_name;

/// An operation of a process of its own.
#[derive(Clone)]
struct Call {
    f: &'static str,
    input: Value,
    kind: &'static str,
    output: Value,
    start: usize,
    end: usize,
}

impl Call {
    /// Draws the times and the outcome of the operation at this position.
    fn draw(random: &mut Random, at: usize, f: &'static str, input: Value) -> Self {
        let kind = *random.one(&["ok", "ok", "ok", "ok", "ok", "ok", "info", "info", "fail"]);
        let start = 3 * at + 4 - random.below(4);
        let end = 3 * at + 4 + random.below(3);
        Self { f, output: input.clone(), input, kind, start, end }
    }

    fn last(f: &'static str, input: Value, output: Value) -> Self {
        Self { f, input, kind: "ok", output, start: 100, end: 101 }
    }

    /// Draws whether the operation takes effect. Some failed ones wrongly do.
    fn happens(&self, random: &mut Random) -> bool {
        self.kind == "ok" || random.percent(if self.kind == "info" { 60 } else { 10 })
    }

    fn precedes(&self, other: &Self) -> bool {
        self.kind == "ok" && self.end < other.start
    }

    fn received(&self) -> &[Value] {
        match &self.output {
            _ if self.kind != "ok" || matches!(self.f, "enqueue" | "broadcast") => &[],
            Value::Null => &[],
            Value::Array(items) => items,
            item => std::slice::from_ref(item),
        }
    }
}

fn text(header: &Value, calls: &[Call]) -> String {
    let mut events = Vec::new();
    for (process, call) in calls.iter().enumerate() {
        events.push((call.start, process, "invoke", call.f, &call.input));
        events.push((call.end, process, call.kind, call.f, &call.output));
    }
    events.sort_by_key(|event| event.0);
    let lines = events.iter().enumerate().map(|(index, (time, process, kind, f, value))| {
        format!(r#"{{"index":{index},"time":{time},"process":{process},"type":"{kind}","f":"{f}","value":{value}}}"#)
    });
    format!("{header}\n{}\n", Vec::from_iter(lines).join("\n"))
}

/// Compares the verdicts with `truth`, and judges each counterexample alone.
fn compare(
    header: &Value,
    record: fn(&mut Random) -> Vec<Call>,
    truth: impl Fn(&[Call]) -> Verdict,
) {
    let name = header["workload"].as_str().unwrap();
    let Some(seeds) = super::seeds(name) else { return };
    let judge = |file: &[u8]| {
        let history = history::read_jsonl(file).unwrap();
        (by_name(name).unwrap().judge(&history, &options()).unwrap(), history)
    };

    let mut seen = [0; 3];
    for seed in seeds {
        let calls = record(&mut Random::new(seed));
        let text = text(header, &calls);
        let (judged, history) = judge(text.as_bytes());
        assert_eq!(judged.ruling, truth(&calls), "seed {seed}: {}\n{text}", judged.message);
        seen[judged.ruling as usize] += 1;
        for violation in &judged.violations {
            let kept = violation.operations.iter().copied().collect();
            let file = history::write_counterexample(Vec::new(), &history, &kept).unwrap();
            assert_eq!(judge(&file).0.ruling, Verdict::Invalid, "seed {seed}, alone\n{text}");
        }
    }

    let [valid, invalid, unknown] = seen;
    let all: u64 = seen.iter().sum();
    assert!(all < 1_000 || valid.min(invalid) * 20 > all, "too one-sided: {seen:?}");
    println!("{header}: {valid} valid, {invalid} invalid, {unknown} unknown, no difference");
}

fn verdict(is_possible: bool, is_shown: bool) -> Verdict {
    match (is_possible, is_shown) {
        (false, _) => Verdict::Invalid,
        (true, false) => Verdict::Unknown,
        (true, true) => Verdict::Valid,
    }
}

/// Sometimes loses, repeats, moves or invents an item.
fn disturb(random: &mut Random, items: &mut Vec<Value>) {
    if !items.is_empty() {
        let at = random.below(items.len());
        match random.below(24) {
            0 => drop(items.remove(at)),
            1 => items.push(items[at].clone()),
            2 => items[at] = json!(random.below(8)),
            3..6 => items.swap(0, at),
            _ => {}
        }
    }
}

/// Records a faulty queue that holds the message 9 at first.
fn record_queue(random: &mut Random) -> Vec<Call> {
    let mut queue = vec![json!(9)];
    let mut calls = Vec::new();
    for at in 0..2 + random.below(6) {
        let takes = *random.one(&["dequeue", "dequeue", "dequeue", "abandon", "abandon", "drain"]);
        let mut call = match random.percent(45) {
            true => Call::draw(random, at, "enqueue", json!(at)),
            false => Call::draw(random, at, takes, Value::Null),
        };

        match call.f {
            _ if !call.happens(random) => {}
            "enqueue" => queue.push(json!(at)),
            "drain" => call.output = std::mem::take(&mut queue).into(),
            _ if queue.is_empty() || random.percent(10) => {}
            "dequeue" => call.output = queue.remove(0),
            _ => {
                call.output = queue[0].clone();
                queue.rotate_left(random.below(2));
            }
        }

        disturb(random, &mut queue);
        calls.push(call);
    }

    calls.push(match random.percent(85) {
        true => Call::last("drain", Value::Null, queue.into()),
        false => Call::last("enqueue", json!(8), json!(8)),
    });
    calls
}

/// A broker that keeps one rule at a time, and how far each operation has come.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct Broker {
    waiting: Vec<Value>,
    held: Vec<Value>,
    acknowledged: Vec<Value>,
    steps: Vec<usize>,
}

#[derive(Clone, Copy, PartialEq)]
enum Promise {
    /// First deliveries are in order. With `true`, the messages that are passed over are lost.
    Order(bool),
    NoRepeat,
    NoInvention,
}

impl Broker {
    fn deliver(mut self, item: &Value, call: &Call, promise: Promise) -> Option<Self> {
        match (self.waiting.iter().position(|waiting| waiting == item), promise) {
            (Some(1..), Promise::Order(false)) => return None,
            (Some(at), Promise::Order(true)) => drop(self.waiting.drain(..=at)),
            (Some(at), _) => drop(self.waiting.remove(at)),
            (None, _) if !self.held.contains(item) => return None,
            (None, Promise::NoRepeat) if self.acknowledged.contains(item) => return None,
            (None, _) => {}
        }
        self.held.push(item.clone());
        self.acknowledged.extend((call.f != "abandon" && call.kind == "ok").then(|| item.clone()));
        Some(self)
    }

    /// Tries every order of the steps. A drain has one step for each message.
    fn explains(&self, calls: &[Call], promise: Promise, tried: &mut HashSet<Self>) -> bool {
        let is_open = |at: &usize| match (calls[*at].kind, calls[*at].f) {
            ("fail", _) => false,
            ("info", "drain") => true,
            ("info", _) | (_, "enqueue") => self.steps[*at] == 0,
            _ => self.steps[*at] < calls[*at].received().len(),
        };

        let open = Vec::from_iter((0..calls.len()).filter(is_open));
        if open.iter().all(|at| calls[*at].kind == "info") {
            return true;
        }

        let mut ready =
            open.iter().filter(|at| !open.iter().any(|o| calls[*o].precedes(&calls[**at])));
        tried.insert(self.clone())
            && ready.any(|at| {
                let call = &calls[*at];
                let mut next = self.clone();
                next.steps[*at] += 1;
                let items = match (call.f, call.kind) {
                    ("enqueue", _) => {
                        next.waiting.push(call.input.clone());
                        return next.explains(calls, promise, tried);
                    }
                    (_, "ok") => &call.received()[self.steps[*at]..][..1],
                    _ if matches!(promise, Promise::Order(_)) => &self.waiting,
                    _ => &[],
                };
                let mut states =
                    items.iter().filter_map(|item| next.clone().deliver(item, call, promise));
                states.any(|next| next.explains(calls, promise, tried))
            })
    }
}

fn judge_queue(calls: &[Call], is_ordered: bool, model: &str) -> Verdict {
    let may_lose = model == "at-most-once";
    let keeps = |promise| {
        let broker =
            Broker { waiting: vec![json!(9)], steps: vec![0; calls.len()], ..Broker::default() };
        broker.explains(calls, promise, &mut HashSet::new())
    };

    let is_safe =
        keeps(if model == "at-least-once" { Promise::NoInvention } else { Promise::NoRepeat })
            && (!is_ordered || keeps(Promise::Order(may_lose)));

    let is_missing = |item: &Value| {
        let has = |call: &Call| call.received().contains(item);
        let was_sent = |call: &Call| has(call) || (call.kind == "ok" && call.input == *item);
        let is_acknowledged = calls.iter().any(|call| has(call) && call.f != "abandon");
        (*item == 9 || calls.iter().any(was_sent)) && !is_acknowledged
    };
    let missing = (0..10).filter(|item| !may_lose && is_missing(&json!(item))).count();
    let unknown = |f| calls.iter().filter(|call| call.f == f && call.kind == "info").count();

    let is_drained = calls.last().unwrap().f == "drain";
    let is_complete = missing <= if is_drained { unknown("dequeue") } else { 0 };
    let has_output = calls.iter().any(|call| !call.received().is_empty());
    verdict(
        is_safe && (is_complete || !is_drained || unknown("drain") > 0),
        is_complete && has_output,
    )
}

#[test]
fn delivery_guarantees() {
    for workload in ["queue", "unordered-queue"] {
        for model in by_name(workload).unwrap().properties().own_models {
            let header =
                json!({"history": 2, "workload": workload, "consistency": model, "initial": [9]});
            compare(&header, record_queue, |calls| judge_queue(calls, workload == "queue", model));
        }
    }
}

/// Returns whether `fits` accepts some sequence of distinct calls that begins with `chosen`.
fn some_sequence<'a>(
    chosen: &[&'a Call],
    rest: &[&'a Call],
    fits: &dyn Fn(&[&Call]) -> bool,
) -> bool {
    fits(chosen)
        || (0..rest.len()).any(|at| {
            let others = [&rest[..at], &rest[at + 1..]].concat();
            some_sequence(&[chosen, &[rest[at]]].concat(), &others, fits)
        })
}

fn record_topic(random: &mut Random) -> Vec<Call> {
    let mut topic = Vec::new();
    let mut calls = Vec::new();
    for at in 0..2 + random.below(5) {
        let mut call = Call::draw(random, at, "broadcast", json!(at));
        if random.percent(40) {
            let output = topic[..topic.len().saturating_sub(random.below(2))].into();
            call = Call { f: "read", input: Value::Null, output, ..call };
        } else if call.happens(random) {
            topic.push(json!(at));
        }
        disturb(random, &mut topic);
        calls.push(call);
    }
    calls.push(Call::last("read", json!("final"), topic.into()));
    calls
}

/// Some sequence of the broadcasts has every acknowledged one. Each read is a prefix of it, and the final read all of it.
#[test]
fn total_order() {
    compare(&json!({"history": 1, "workload": "ordered-broadcast"}), record_topic, |calls| {
        let sent =
            Vec::from_iter(calls.iter().filter(|call| call.f != "read" && call.kind != "fail"));
        let last = calls.last().unwrap().received();
        let fits = |order: &[&Call]| {
            let is_prefix = |read: &Call| {
                let mut items = read.received().iter().enumerate();
                items.all(|(at, item)| {
                    order.get(at).is_some_and(|by| by.input == *item && !read.precedes(by))
                })
            };
            order.len() == last.len()
                && calls.iter().all(is_prefix)
                && sent.iter().all(|call| call.kind != "ok" || last.contains(&call.input))
        };
        verdict(some_sequence(&[], &sent, &fits), !last.is_empty())
    });
}

/// Records concurrent transactions. Number `n` sends `n` to the logs 0 and 1 at offset `n`, and to a log of its own, and
/// may poll the own log of any transaction. At the end, one poll reads all logs up to a last message.
fn record_transactions(random: &mut Random) -> Vec<Call> {
    let count = 2 + random.below(3);
    let mut calls = Vec::new();
    let mut logs = json!({"0": [], "1": []});

    for n in 0..=count {
        let steps = |sent: Value, poll: Value| {
            json!([["send", 0, sent], ["send", 1, sent], ["send", n + 2, sent], poll])
        };
        let mut call = Call::draw(random, 0, "txn", steps(json!(n), json!(["poll"])));
        call.kind = if n == count { "ok" } else { call.kind };
        let other = random.below(count + 1);
        let mut polled = json!({});
        if call.kind == "ok" && random.percent(if other == n { 5 } else { 60 }) {
            polled[(other + 2).to_string()] = json!([[other, other]]);
        }

        call.output = steps(json!([n, n]), json!(["poll", polled]));
        if call.happens(random) {
            logs[(n + 2).to_string()] = json!([[n, n]]);
            for log in ["0", "1"] {
                if n == count || random.percent(95) {
                    logs[log].as_array_mut().unwrap().push(json!([n, n]));
                }
            }
        }
        calls.push(call);
    }

    // The first message fixes the offset at which the last poll starts.
    for log in ["0", "1"] {
        logs[log].as_array_mut().unwrap().insert(0, json!([-1, -1]));
    }
    let first = |sent: Value| json!([["send", 0, sent], ["send", 1, sent]]);
    calls.push(Call {
        start: 0,
        end: 0,
        ..Call::last("send", first(json!(-1)), first(json!([-1, -1])))
    });
    calls.push(Call::last("poll", json!([["poll"]]), json!([["poll", logs]])));
    calls
}

/// The transactions that commit have an order in which each polls only earlier ones, and the logs hold just their messages.
#[test]
fn kafka_transactions() {
    compare(&json!({"history": 1, "workload": "kafka"}), record_transactions, |calls| {
        let all = Vec::from_iter(calls.iter().filter(|call| call.f == "txn"));
        let logs = &calls.last().unwrap().output[0][1];
        let fits = |order: &[&Call]| {
            let position = |n: &Value| order.iter().position(|call| call.input[0][2] == *n);
            all.iter().all(|call| {
                let own = position(&call.input[0][2]);
                let steps = &call.output;
                let is_shown = |at: usize| {
                    logs[steps[at][1].to_string()]
                        .as_array()
                        .is_some_and(|log| log.contains(&steps[at][2]))
                };
                let mut polled = steps[3][1].as_object().unwrap().values();
                call.kind != if own.is_some() { "fail" } else { "ok" }
                    && (0..3).all(|at| is_shown(at) == own.is_some())
                    && polled.all(|log| position(&log[0][1]).is_some_and(|at| Some(at) < own))
            })
        };
        verdict(some_sequence(&[], &all, &fits), true)
    });
}
