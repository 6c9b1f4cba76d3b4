//! Tests the meaning of each outcome, and the error for each invalid operation.

use super::super::{Decoded, call, describe, label};
use super::*;
use crate::by_name;
use crate::promise::tests::options;
use checker::Verdict;
use history::{Header, History, Nanos, NodeId, Order, Process};
use serde_json::json;

const ALL: RegisterDecoder = RegisterDecoder { functions: &["read", "write", "cas", "delete"] };

fn operation(f: &str, input: Value, outcome: Outcome) -> Operation {
    Operation {
        index: 12,
        process: Process::Client(5),
        f: f.into(),
        key: Some("k1".into()),
        input,
        node: Some(NodeId(2)),
        invoked: Nanos(10),
        start: 10,
        end: match outcome {
            Outcome::Info { .. } => None,
            _ => Some(20),
        },
        outcome,
        unusual: None,
    }
}

fn ok(value: Value) -> Outcome {
    Outcome::Ok { index: 13, time: Nanos(20), value }
}

fn fail(error: &str) -> Outcome {
    Outcome::Fail { index: 13, time: Nanos(20), error: Some(error.into()) }
}

fn info() -> Outcome {
    Outcome::Info { index: None, time: None, error: None }
}

fn said(f: &str, input: Value, outcome: Outcome) -> Option<(Op<Datum>, Option<Ret<Datum>>)> {
    match call(&ALL, &operation(f, input, outcome)).expect("sensible") {
        Decoded::Call(call) => Some((call.op, call.answer.map(|answer| answer.ret))),
        Decoded::DidNotHappen => None,
        Decoded::Impossible(_, why) => panic!("it {why}"),
    }
}

fn number(value: i64) -> Datum {
    Datum::Integer(value)
}

#[test]
fn answers_are_answers() {
    let read = |value| said("read", Value::Null, ok(value));
    assert_eq!(read(json!(7)), Some((Op::Read, Some(Ret::Value(Some(number(7)))))));
    assert_eq!(read(Value::Null), Some((Op::Read, Some(Ret::Value(None)))));
    let text = Datum::Text(r#""x""#.into());
    assert_eq!(read(json!("x")), Some((Op::Read, Some(Ret::Value(Some(text))))));
    let write = said("write", json!(3), ok(json!(3)));
    assert_eq!(write, Some((Op::Write(number(3)), Some(Ret::Done))));
    let cas = said("cas", json!([1, 2]), ok(json!([1, 2])));
    assert_eq!(cas, Some((Op::Cas(Some(number(1)), number(2)), Some(Ret::Swapped))));
    let delete = said("delete", Value::Null, ok(Value::Null));
    assert_eq!(delete, Some((Op::Delete, Some(Ret::Done))));
}

#[test]
fn a_mismatch_observes_and_no_other_failure_does() {
    let cas = || Op::Cas(Some(number(1)), number(2));
    assert_eq!(said("cas", json!([1, 2]), fail("mismatch")), Some((cas(), Some(Ret::Mismatch))));
    assert_eq!(said("cas", json!([1, 2]), fail("overloaded")), None, "the cas did not happen");
    assert_eq!(
        said("write", json!(3), fail("mismatch")),
        None,
        "only a cas can observe a mismatch"
    );
}

#[test]
fn unknown_outcomes_have_no_answer() {
    assert_eq!(said("write", json!(3), info()), Some((Op::Write(number(3)), None)));
}

#[test]
fn nonsense_is_named_by_its_operation() {
    let refused = |f: &str, input: Value| refusal(&ALL, &operation(f, input, info()));
    assert_eq!(
        refused("enqueue", json!(1)),
        "operation 12 (index of its invocation; by c5): unknown function `enqueue`; there are `read`, `write`, `cas`, `delete`"
    );
    assert_eq!(
        refused("cas", json!(1)),
        "operation 12 (index of its invocation; by c5): the value of a cas must be [from, to], not 1"
    );
    assert_eq!(
        refused("cas", json!([1, null])),
        "operation 12 (index of its invocation; by c5): a cas cannot write null"
    );
    let few = RegisterDecoder { functions: &["read", "write", "cas"] };
    let error = refusal(&few, &operation("delete", Value::Null, info()));
    assert!(error.ends_with("there are `read`, `write`, `cas`"), "{error}");
}

#[test]
fn operations_are_told_in_words() {
    let text = |f: &str, input: Value, outcome| describe(&ALL, &operation(f, input, outcome));
    assert_eq!(text("read", Value::Null, ok(json!(7))), "read → 7");
    assert_eq!(text("read", Value::Null, ok(Value::Null)), "read → null");
    assert_eq!(text("write", json!(3), info()), "write 3");
    assert_eq!(text("cas", json!([1, 2]), fail("mismatch")), "cas 1 → 2 mismatch");
    assert_eq!(text("delete", Value::Null, ok(Value::Null)), "delete");
    assert_eq!(text("enqueue", json!(1), info()), "enqueue 1");
}

#[test]
fn calls_are_labelled_for_people() {
    let operation = operation("read", Value::Null, info());
    let index = operation.index;
    let mut history =
        History::from_events(Header::new("kv"), Vec::new(), Order::Time).expect("empty");
    history.operations.push(operation);
    assert_eq!(label(&history, index).as_deref(), Some("c5 → n2"));
    assert_eq!(label(&history, index + 1), None, "no operation has this index");
}

fn refusal(registers: &RegisterDecoder, operation: &Operation) -> String {
    call(registers, operation).err().expect("it makes no sense").to_string()
}

#[test]
fn a_null_that_says_nothing_observes_nothing() {
    let mut history =
        History::from_events(Header::new("kv"), Vec::new(), Order::Time).expect("empty");
    history.header.initial = json!(1);
    history.operations.push(operation("read", Value::Null, ok(Value::Null)));
    for (is_unknown, verdict) in [(true, Verdict::Valid), (false, Verdict::Invalid)] {
        history.null_reads_are_unknown = is_unknown;
        let judged = by_name("kv").expect("it is listed").judge(&history, &options());
        assert_eq!(judged.expect("it makes sense").ruling, verdict);
    }
}

/// The answer `false` to a compare-and-set is ambiguous. It is refused, because a wrong guess could
/// cause a false alarm.
#[test]
fn an_ok_that_may_mean_anything_is_refused() {
    for (f, input, answer) in [
        ("cas", json!([1, 2]), json!(false)),
        ("write", json!(3), json!(false)),
        ("delete", Value::Null, json!(1)),
    ] {
        let error = refusal(&ALL, &operation(f, input, ok(answer)));
        assert!(error.contains("repeats its value or has none"), "{error}");
    }
}

#[test]
fn an_ok_may_say_that_all_went_well() {
    for answer in [json!(true), json!("OK"), json!({"type": "write_ok"})] {
        assert_eq!(
            said("write", json!(3), ok(answer)),
            Some((Op::Write(number(3)), Some(Ret::Done)))
        );
    }
}

#[test]
fn a_key_may_begin_with_a_value_of_its_own() {
    let judged = |workload: &str, f: &str, rest: &str, values: &str| {
        let text = format!(
            r#"{{"history":2,"workload":"{workload}","initial":null,"initial_values":{values}}}
{{"index":0,"time":0,"process":0,"type":"invoke","f":"{f}","key":"a","value":null}}
{{"index":1,"time":9,"process":0,"type":"ok","f":"{f}","key":"a","value":{rest}}}
"#
        );
        let history = history::read_jsonl(text.as_bytes()).expect("a history");
        let judged = by_name(workload).expect("it is listed").judge(&history, &options());
        judged.map(|judgement| judgement.ruling).map_err(|error| error.to_string())
    };

    for (workload, value) in [
        ("kv", "7"),
        ("register", "7"),
        ("counter", "7"),
        ("porcupine-kv", "\"x\""),
        ("set", "[7]"),
    ] {
        // The read is of key a, so only an initial value of that key explains it.
        for (key, verdict) in [("a", Verdict::Valid), ("b", Verdict::Invalid)] {
            let values = format!("{{\"{key}\":{value}}}");
            assert_eq!(judged(workload, "read", value, &values), Ok(verdict), "{workload}");
        }
    }

    let error = judged("lock", "acquire", "null", r#"{"a":7}"#).expect_err("a lock begins free");
    assert!(error.contains("does not support per-key initial values"), "{error}");
}
