//! Tests models that speak the protocol of an outside program, but run in this process.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use crate::options;
use crate::oracle::random::Random;
use checker::{CheckResult, Halt, Limits, Verdict};
use history::{ForeignOptions, Format, History, NodeId, read_foreign, read_jsonl};
use serde_json::{Value, json};
use std::assert_matches;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use workloads::{
    Caller, ExternalModel, JudgeOptions, Settings, Workload, by_name, counterexample_header,
};

/// Returns the outcomes of a function with its argument in a state.
type Transition = fn(&Value, &str, &Value) -> Value;

fn model(
    first_line: &Value,
    mut step: impl FnMut(&Value, &str, &Value) -> Value + Send + 'static,
) -> ExternalModel {
    let ask = move |request: &str| {
        let steps: Vec<Value> = serde_json::from_str(request).unwrap();
        let outcomes = steps
            .iter()
            .map(|asked| step(&asked["state"], asked["f"].as_str().unwrap(), &asked["value"]));
        Ok(Value::from_iter(outcomes).to_string())
    };
    ExternalModel::new("m", &first_line.to_string(), ask).unwrap()
}

fn register(state: &Value, f: &str, value: &Value) -> Value {
    match f {
        "read" => json!([[state, state]]),
        "write" => json!([[value, value]]),
        _ if value[0] == *state => json!([[value, value[1]]]),
        _ => json!([["mismatch", state]]),
    }
}

fn queue(state: &Value, f: &str, value: &Value) -> Value {
    let items = state.as_array().unwrap();
    match (f, items.split_first()) {
        ("enqueue", _) => json!([[value, Value::from_iter(items.iter().chain([value]).cloned())]]),
        (_, Some((first, rest))) => json!([[first, rest]]),
        (_, None) => json!([[null, state]]),
    }
}

fn of_registers(step: impl FnMut(&Value, &str, &Value) -> Value + Send + 'static) -> ExternalModel {
    model(&json!({"initial": null, "reads": ["read"]}), step)
}

fn judge(workload: &dyn Workload, history: &History) -> CheckResult {
    workload.judge(history, &options()).unwrap()
}

fn history(header: &Value, events: impl IntoIterator<Item = Value>) -> History {
    let mut text = format!("{header}\n");
    for (index, mut event) in events.into_iter().enumerate() {
        event["index"] = json!(index);
        event["time"] = event.get("time").cloned().unwrap_or(json!(index));
        text += &format!("{event}\n");
    }
    read_jsonl(text.as_bytes()).unwrap()
}

fn header() -> Value {
    json!({"history": 1, "workload": "model", "initial": null})
}

/// Returns the events of one process, which invokes functions with arguments and gets these results.
fn in_turn(
    key: &str,
    operations: impl IntoIterator<Item = (&'static str, Value, Value)>,
) -> Vec<Value> {
    let event =
        |kind, f, value| json!({"process": 0, "type": kind, "f": f, "key": key, "value": value});
    let both = |(f, value, result)| [event("invoke", f, value), event("ok", f, result)];
    operations.into_iter().flat_map(both).collect()
}

/// Writes and reads the numbers below `count`. The last read returns `last`.
fn writes_and_reads(key: &str, count: u64, last: u64) -> Vec<Value> {
    let read = |number| json!(if number + 1 == count { last } else { number });
    let pair =
        |number| [("write", json!(number), json!(number)), ("read", Value::Null, read(number))];
    in_turn(key, (0..count).flat_map(pair))
}

/// Simulates four clients of an object. Some outcomes are unknown, and a few answers are wrong.
fn random_history(seed: u64, initial: &Value, step: Transition, functions: &[&str]) -> History {
    let mut random = Random::new(seed);
    let mut state = initial.clone();
    let mut events = Vec::new();
    let mut processes = 4..;
    let mut clients: [(usize, Option<Value>, Option<Value>); 4] =
        std::array::from_fn(|process| (process, None, None));
    let ticks_per_time = *random.one(&[1, 1, 4]);

    for tick in 0..30 + random.below(40) {
        let (process, open, result) = &mut clients[random.below(4)];
        let Some(event) = open else {
            let f = *random.one(functions);
            let number = random.below(4);
            let value = match f {
                "cas" => json!([random.below(4), number]),
                "write" | "enqueue" => json!(number),
                _ => Value::Null,
            };
            let event = json!({"process": process, "time": tick / ticks_per_time, "type": "invoke", "f": f, "value": value});
            events.push(open.insert(event).clone());
            continue;
        };

        match result.take() {
            _ if random.percent(4) => {
                event["type"] = json!("info");
                *process = processes.next().unwrap();
            }
            None => {
                let outcome = &step(&state, event["f"].as_str().unwrap(), &event["value"])[0];
                *result = Some(outcome[0].clone());
                state = outcome[1].clone();
                continue;
            }
            Some(result) if result == "mismatch" => {
                event["type"] = json!("fail");
                event["error"] = result;
            }
            Some(result) => {
                let is_wrong = event["value"].is_null() && random.percent(20);
                event["value"] = if is_wrong { json!(random.below(4)) } else { result };
                event["type"] = json!("ok");
            }
        }

        event["time"] = json!(tick / ticks_per_time);
        events.extend(open.take());
    }

    history(&header(), events)
}

/// Returns the first counterexample as the history that would be written to a file.
fn counterexample(whole: &History, result: &CheckResult) -> History {
    let violation = &result.violations[0];
    let later = |earlier| counterexample_header(&whole.header, violation.key.as_deref(), earlier);
    let header = violation.earlier.as_ref().map_or(whole.header.clone(), later);
    let events = whole.select(&BTreeSet::from_iter(violation.operations.iter().copied()));
    History::from_events(header, events, whole.order).unwrap()
}

#[test]
fn a_register_and_a_queue_agree_with_the_built_in_ones() {
    let objects: [(_, _, Transition, &[&str]); 2] = [
        ("register", Value::Null, register, &["read", "write", "cas"]),
        ("queue", json!([]), queue, &["enqueue", "dequeue"]),
    ];

    for (name, initial, step, functions) in objects {
        let outside = model(&json!({"initial": initial, "reads": ["read"]}), step);
        let mut invalid = 0;
        let mut excerpts = 0;
        for seed in 0..150 {
            let history = random_history(seed, &initial, step, functions);
            let result = judge(&outside, &history);
            assert_eq!(
                result.ruling,
                judge(by_name(name).unwrap(), &history).ruling,
                "{name} {seed}"
            );

            if let Some(violation) = result.violations.first() {
                let again = judge(&outside, &counterexample(&history, &result));
                assert_eq!(again.ruling, Verdict::Invalid, "{name} {seed}");
                invalid += 1;
                excerpts += usize::from(violation.earlier.is_some());
            }
        }

        assert!((20..130).contains(&invalid) && excerpts > 0, "{name}: {invalid}, {excerpts}");
    }
}

#[test]
fn a_counterexample_begins_in_a_late_state() {
    let result = judge(&of_registers(register), &history(&header(), writes_and_reads("k", 50, 48)));
    let violation = &result.violations[0];
    assert_eq!(violation.operations, [196, 198], "only the last write and the stale read");
    let earlier = violation.earlier.as_ref().unwrap();
    assert_eq!(
        (earlier.operations, earlier.state.as_str()),
        (98, "48"),
        "49 writes and 49 reads came before, and left the value 48"
    );
    assert_eq!(violation.blocked[0].why, "finds 49, so the result would be read → 49");
}

#[test]
fn a_read_decides_between_possible_states() {
    let coin = of_registers(|state, f, _| match f {
        "toss" => json!([[null, "heads"], [null, "tails"]]),
        _ => json!([[state, state]]),
    });
    let verdict = |events: &[&str]| {
        let operation = |event: &&str| match *event {
            "toss" => ("toss", Value::Null, Value::Null),
            side => ("read", Value::Null, json!(side)),
        };
        judge(&coin, &history(&header(), in_turn("k", events.iter().map(operation)))).ruling
    };
    assert_eq!(verdict(&["toss", "heads", "heads", "toss", "tails"]), Verdict::Valid);
    assert_eq!(verdict(&["toss", "heads", "tails"]), Verdict::Invalid);
}

#[test]
fn steps_are_asked_together_and_shared_by_keys() {
    let requests = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&requests);
    let ask = move |request: &str| {
        counter.fetch_add(1, Ordering::Relaxed);
        let steps: Vec<Value> = serde_json::from_str(request).unwrap();
        Ok(Value::from_iter(steps.iter().map(|_| json!([[null, 0]]))).to_string())
    };
    let model = ExternalModel::new("m", r#"{"initial":0}"#, ask).unwrap();
    let key = |key| in_turn(key, (0..100).map(|number| ("put", json!(number), Value::Null)));
    let result = judge(&model, &history(&header(), ["a", "b", "c"].into_iter().flat_map(key)));
    assert_eq!(result.ruling, Verdict::Valid);
    assert!(requests.load(Ordering::Relaxed) < 50, "{requests:?}");
}

#[test]
fn a_broken_model_decides_nothing() {
    let with_memory = || {
        let mut calls = 0;
        of_registers(move |state, f, value| {
            calls += 1;
            let mut outcomes = register(state, f, value);
            outcomes.as_array_mut().unwrap().push(json!([-calls, state]));
            outcomes
        })
    };

    let models: [(&dyn Fn() -> ExternalModel, _); 3] = [
        (&with_memory, "answers differently to the same step"),
        (
            &|| of_registers(|_, _, value| json!([[value, [value]]])),
            "changes the state in one of its `reads`",
        ),
        (
            &|| of_registers(|state, _, _| json!([1, state])),
            "in place of a list of [result, state] pairs",
        ),
    ];

    for (model, why) in models {
        // The last read is right with 9, and stale with 3.
        for last in [9, 3] {
            let result = judge(&model(), &history(&header(), writes_and_reads("k", 10, last)));
            assert_eq!((result.ruling, result.violations.len()), (Verdict::Unknown, 0), "{why}");
            assert!(result.message.contains(why), "{}", result.message);
        }
    }
}

#[test]
fn states_without_bound_reach_the_memory_limit() {
    let log = model(&json!({"initial": ""}), |state, _, _| {
        json!([[null, state.as_str().unwrap().to_owned() + &"x".repeat(1000)]])
    });
    let history =
        history(&header(), in_turn("k", (0..200).map(|_| ("put", Value::Null, Value::Null))));
    let limits = Limits { bytes: 4 << 20, ..Limits::default() };
    let result = log.judge(&history, &JudgeOptions { limits, ..options() }).unwrap();
    assert_eq!((result.ruling, result.unknown[0].halt), (Verdict::Unknown, Some(Halt::Bytes)));
    assert!(result.message.contains("without bound"), "{}", result.message);
}

#[test]
fn a_disagreement_with_one_client_accuses_neither_side() {
    let mut of_run = header();
    of_run["seed"] = json!("1");
    let result = |header, key| {
        let events = [writes_and_reads(key, 5, 3), writes_and_reads("k2", 5, 3)].concat();
        judge(&of_registers(register), &history(header, events))
    };

    let solo = result(&of_run, "solo-k1");
    assert_eq!((solo.ruling, solo.violations.len()), (Verdict::Unknown, 0));
    assert!(solo.message.contains("answered read → 3, but the model finds 4"), "{}", solo.message);
    assert_eq!(result(&of_run, "k1").ruling, Verdict::Invalid, "several clients use this key");
    assert_eq!(
        result(&header(), "solo-k1").ruling,
        Verdict::Invalid,
        "without a seed the history is not of a run, so the name of the key means nothing"
    );
}

#[test]
fn a_model_that_accepts_wrong_answers_is_noticed() {
    let history = history(&header(), writes_and_reads("k", 20, 19));
    assert_eq!(of_registers(register).warnings(&history, &options()), Ok(Vec::new()));
    let lax = of_registers(|state, f, value| match f {
        "read" => (0..20).map(|result| json!([result, state])).collect(),
        _ => register(state, f, value),
    });
    let warnings = lax.warnings(&history, &options()).unwrap();
    assert_matches!(&warnings[..], [warning] if warning.contains("20 of 20") && warning.contains("`read`"));
}

#[test]
fn operations_are_drawn_from_the_first_line() {
    let operations = json!({"put": [{"id": "$unique"}], "get": ["$recent"], "list": []});
    let model =
        model(&json!({"initial": 0, "operations": operations, "reads": ["get", "list"]}), register);
    let settings = Settings { seed: 1, keys: 1, retire_operations: 1_000, retire_unknown: 1 };
    let mut generator = model.generator(&settings).unwrap();

    let mut latest = 0;
    for worker in 0..200 {
        let reads_only = worker % 2 == 1;
        let drawn = generator.next(&Caller { worker, reads_only });
        match drawn.f {
            "put" => {
                latest += 1;
                assert_eq!((drawn.value, reads_only), (json!({"id": latest}), false));
            }
            // `$recent` is one of the last 8 numbers.
            "get" => assert!(latest - drawn.value.as_u64().unwrap() < 8),
            _ => assert_eq!(drawn.value, Value::Null),
        }
    }

    assert!(latest > 8, "more ids were drawn than count as recent");
    assert_eq!(Vec::from_iter(generator.final_reads().iter().map(|read| read.f)), ["get", "list"]);

    // Not JSON, no initial state, an unknown field, and a read that is no operation.
    for line in [
        "hello",
        "{}",
        r#"{"initial":0,"read":[]}"#,
        r#"{"initial":0,"operations":{"a":[]},"reads":["b"]}"#,
    ] {
        assert!(ExternalModel::new("m", line, |_| Ok(String::new())).is_err(), "{line}");
    }
}

/// With equal times on two keys, the checker may have to search both keys together.
#[test]
fn a_coarse_clock_accuses_no_system_with_several_keys() {
    let outside = of_registers(register);
    for seed in 0..300 {
        let mut random = Random::new(seed);
        let mut values = [Value::Null, Value::Null];
        let mut events = Vec::new();
        for _ in 0..10 {
            let process = random.below(3);
            let key = random.below(2);
            let is_write = random.percent(50);
            let input = if is_write { json!(random.below(2)) } else { Value::Null };
            if is_write {
                values[key] = input.clone();
            }
            let f = if is_write { "write" } else { "read" };
            for mut event in in_turn(&format!("k{key}"), [(f, input, values[key].clone())]) {
                event["process"] = json!(process);
                event["time"] = json!(1);
                events.push(event);
            }
        }

        events.sort_by_key(|event| event["process"].as_u64());
        assert_eq!(judge(&outside, &history(&header(), events)).ruling, Verdict::Valid, "{seed}");
    }
}

#[test]
fn only_a_model_with_reads_can_test_durability() {
    assert!(of_registers(register).properties().shows_lost_writes);
    assert!(!model(&json!({"initial": null}), register).properties().shows_lost_writes);
}

#[test]
fn a_model_may_list_a_set_in_any_order() {
    let state = json!({"tags": [[3, 2.0], "b", "a"]});
    let model = model(&json!({"initial": state}), register);
    for (tags, verdict) in [
        // A set may have any order, also within another set.
        ("#{:a :b [3.0 2]}", Verdict::Valid),
        ("#{:a :b #{2 3}}", Verdict::Valid),
        // A list keeps its order.
        ("#{:a :b [2 3]}", Verdict::Invalid),
        // An element is missing.
        ("#{:a [3 2]}", Verdict::Invalid),
        // The tags are a list here, in another order.
        ("[:a :b [3 2]]", Verdict::Invalid),
    ] {
        let edn =
            "{:process 0 :type :invoke :f :read} {:process 0 :type :ok :f :read :value {:tags _}}";
        let txt = "0 :invoke :read nil\n0 :ok :read {:tags _}\n";
        for (format, text) in [(Format::Edn, edn), (Format::Txt, txt)] {
            let workload = Some(ExternalModel::NAME.to_owned());
            let options = ForeignOptions { workload, ..ForeignOptions::new(format) };
            let history = read_foreign(text.replace('_', tags).as_bytes(), &options).unwrap();
            assert_eq!(judge(&model, &history).ruling, verdict, "{format}: {tags}");
        }
    }
}

/// A stock of items. `buy` and `ask` wait for an item, and `supply` may be declined.
fn stock() -> ExternalModel {
    let operations = json!({"ask": [], "buy": [], "clear": [], "count": [], "supply": []});
    let first_line = json!({"initial": 0, "operations": operations, "reads": ["ask", "count"]});
    model(&first_line, |state, f, _| match (f, state.as_u64().unwrap()) {
        ("ask" | "buy", 0) => json!([]),
        ("buy", items) => json!([[null, items - 1]]),
        ("clear", _) => json!([[null, 0]]),
        ("supply", items) => json!([["done", items + 1], ["busy", items]]),
        (_, items) => json!([[items, items]]),
    })
}

fn of_stock(answers: &[(&'static str, Value)]) -> History {
    let operations = answers.iter().map(|(f, answer)| (*f, Value::Null, answer.clone()));
    history(&header(), in_turn("k", operations))
}

#[test]
fn a_node_recovers_by_operations_that_must_succeed() {
    let stock = stock();
    let steps = stock.recovery(NodeId(1), 1);
    assert_eq!(Vec::from_iter(steps.iter().map(|step| step.f)), ["supply", "count"]);
    assert_ne!(stock.recovery(NodeId(1), 2)[0].key, steps[0].key);
    assert_eq!(stock.waiting_functions(), Some(["ask", "buy"].into()));
    assert!(stock.is_declined(&steps[0], &json!("busy")));
    assert!(!stock.is_declined(&steps[0], &json!("done")));
}

#[test]
fn the_state_decides_whether_an_answer_was_a_change() {
    let clear = || ("clear", Value::Null);
    let history =
        of_stock(&[clear(), ("supply", json!("busy")), ("supply", json!("done")), clear()]);
    let effects = stock().effects(&history, &options());
    assert_eq!(effects.unchanged, [0, 2].into());
    assert_eq!(effects.declined, [2].into());
}

#[test]
fn a_history_without_a_change_or_an_observation_shows_nothing() {
    let review = |answer: &str, last| {
        stock().warnings(&of_stock(&[("supply", json!(answer)), last]), &options())
    };
    assert!(review("busy", ("count", json!(0))).unwrap_err().contains("every change was refused"));
    assert!(review("done", ("clear", Value::Null)).unwrap_err().contains("depends on the state"));
    assert_eq!(review("done", ("buy", Value::Null)), Ok(Vec::new()));
}

#[test]
fn a_run_whose_state_may_never_have_changed_shows_nothing() {
    let review = |step: Transition, reads: Value, count: u64| {
        let operations = json!({"count": [], "take": []});
        let model = model(&json!({"initial": 0, "operations": operations, "reads": reads}), step);
        let answers = [("take", Value::Null, Value::Null), ("count", Value::Null, json!(count))];
        let mut history = history(&header(), in_turn("k", answers));
        history.header.seed = Some("1".into());
        model.warnings(&history, &options()).err().unwrap_or_default()
    };

    let never: Transition = |state, f, _| match f {
        "take" => json!([[null, state]]),
        _ => json!([[state, state]]),
    };
    let silently: Transition = |state, f, _| match f {
        "take" => json!([[null, 1], [null, state]]),
        _ => json!([[state, state]]),
    };

    for step in [never, silently] {
        assert!(review(step, json!(["count"]), 0).contains("left its initial state"));
    }
    assert_eq!(review(silently, json!(["count"]), 1), "", "the count of 1 shows a change");
    assert_eq!(
        review(never, json!(["count", "take"]), 0),
        "",
        "a model that has only reads need not change"
    );
}
