//! Tests that a guess never decides a history, that the named flags settle it, and that ordinary files need no flag.

use crate::check_formats::gzip;
use crate::command::Place;
use serde_json::{Value, json};

const VALID: i32 = 0;
const INVALID: i32 = 1;
const UNKNOWN: i32 = 2;

/// Returns the operations, which follow each other, in each format that has fields. An operation has the fields of a
/// record without a client and times. `error` makes it fail.
fn forms(operations: &Value) -> [(&'static str, String); 3] {
    let mut records = String::new();
    let mut events = String::new();
    let mut edn = String::new();
    for (operation, process) in operations.as_array().unwrap().iter().zip(0..) {
        let mut record = operation.clone();
        record["start"] = json!(10 * process);
        record["end"] = json!(10 * process + 5);
        records += &format!("{record}\n");

        let mut completion = operation.clone();
        completion["process"] = json!(process);
        completion["type"] = json!(if operation["error"].is_null() { "ok" } else { "fail" });
        let mut invocation = completion.clone();
        invocation["type"] = json!("invoke");
        invocation["error"] = Value::Null;
        if operation["f"] == "read" {
            invocation["value"] = Value::Null;
        }
        for event in [invocation, completion] {
            events += &format!("{event}\n");
            let fields =
                event.as_object().unwrap().iter().map(|(name, value)| format!(":{name} {value} "));
            edn += &format!("{{{}}}\n", String::from_iter(fields).replace("null", "nil"));
        }
    }
    [("records", records), ("events", events), ("edn", edn)]
}

/// Returns a `call` and a `return` for each function. The `return` has the given fields.
fn calls(operations: &[(&str, Value)]) -> String {
    let mut text = String::new();
    for (process, (f, fields)) in operations.iter().enumerate() {
        let argument = if *f == "read" { Value::Null } else { fields["value"].clone() };
        let call = json!({"process": process, "type": "call", "f": f, "value": argument});
        let mut completion = json!({"process": process, "type": "return", "f": f});
        for (name, value) in fields.as_object().unwrap() {
            completion[name] = value.clone();
        }
        text += &format!("{call}\n{completion}\n");
    }
    text
}

/// Returns the write of 1, the write of 2 and a read of `answer`, whose field `name` has these values.
fn with_field(name: &str, values: Value, answer: Value) -> Value {
    json!([
        {"f": "write", "key": "k", "value": 1, name: values[0]},
        {"f": "write", "key": "k", "value": 2, name: values[1]},
        {"f": "read", "key": "k", "value": answer, name: values[2]},
    ])
}

/// Expects that a text is unknown, also compressed and from a pipe, and that each flag is named and gives its verdict.
#[track_caller]
fn is_settled_by(text: &str, flags: [(&str, i32); 2]) {
    let place = Place::new();
    place.file("h", text);
    let left = place.harness("check h --json");
    assert_eq!(left.code, UNKNOWN, "{text}: {left:?}");
    assert_eq!(place.harness_reading("check -", &gzip(text)).code, UNKNOWN, "{text}");
    for (flag, code) in flags {
        assert!(left.stdout.contains(&format!("`{flag}`")), "{flag}: {left:?}");
        assert_eq!(place.harness(&format!("check h {flag}")).code, code, "{text} {flag}");
    }
}

#[track_caller]
fn has_verdict(text: &str, code: i32, why: &str) {
    let left = Place::new().harness_reading("check -", text.as_bytes());
    assert_eq!(left.code, code, "{why}: {text}: {left:?}");
}

#[test]
fn an_ignored_field_decides_nothing() {
    for (values, answer, flag, with, without) in [
        // The read is stale, unless the second write went to another object.
        (json!(["top", "low", "top"]), 1, "--field key=x", VALID, INVALID),
        // The read is stale, unless the second write may not have happened.
        (json!(["ok", "timeout", "done"]), 1, "--field status=x", VALID, INVALID),
        (json!(["Yes", "No", "Yes"]), 1, "--field status=x", VALID, INVALID),
        (json!([200, 503, 204]), 1, "--field error=x", VALID, INVALID),
        // The read is fresh, unless it shows an aborted write.
        (json!(["ok", "aborted", "done"]), 2, "--field status=x", INVALID, VALID),
    ] {
        for (_, text) in forms(&with_field("x", values, json!(answer))) {
            is_settled_by(&text, [(flag, with), ("--field ignore=x", without)]);
        }
    }
}

#[test]
fn an_ignored_key_hides_no_stale_read() {
    let write = |value, shelf| json!({"f": "write", "value": value, "shelf": shelf});
    let read = json!({"f": "read", "value": 1, "shelf": "top"});
    for (_, text) in forms(&json!([write(1, "top"), write(2, "top"), write(1, "low"), read])) {
        is_settled_by(&text, [("--field key=shelf", INVALID), ("--field ignore=shelf", VALID)]);
    }
}

#[test]
fn a_harmless_field_changes_no_verdict() {
    for (name, values, why) in [
        ("request", json!([7, 8, 9]), "no value repeats"),
        ("run", json!(["a", "a", "a"]), "the value never changes"),
        ("server", json!(["a", "a", "b"]), "nothing was written through b"),
        ("revision", json!(["r1", "r2", null]), "every write has it, so it is no error"),
        ("node", json!(["a", "b", "a"]), "a node is no key"),
        ("latency_ms", json!([3, 7, 3]), "nor is a latency"),
        ("node_id", json!([1, 2, 1]), "nor is the number of a node"),
    ] {
        for (answer, code) in [(1, INVALID), (2, VALID)] {
            for (_, text) in forms(&with_field(name, values.clone(), json!(answer))) {
                has_verdict(&text, code, why);
            }
        }
    }
}

#[test]
fn an_ignored_time_decides_nothing() {
    // By the times, the read lies between the writes. By the lines, it follows both.
    for (answer, by_time, by_line) in [(1, VALID, INVALID), (2, INVALID, VALID)] {
        let operations = with_field("at", json!([100, 500, 300]), json!(answer));
        for (_, text) in &forms(&operations)[1..] {
            // Each completion is shortly after its invocation.
            let lines = text.lines().map(|line| match line.contains("invoke") {
                true => format!("{line}\n"),
                false => line.replace("00", "50") + "\n",
            });
            let text = String::from_iter(lines);
            is_settled_by(&text, [("--field time=at", by_time), ("--field ignore=at", by_line)]);
        }
    }
}

#[test]
fn an_error_that_only_reads_get_decides_nothing() {
    let failing = |f, error| json!({"f": f, "value": if f == "read" { json!(null) } else { json!(2) }, "error": error});
    let after_a_write = |rest: &[Value]| {
        let first = [json!({"f": "write", "value": 1}), json!({"f": "read", "value": 1})];
        forms(&[&first[..], rest].concat().into()).map(|(_, text)| text)
    };
    let txt = "0 :invoke :write 1\n0 :ok :write 1\n0 :invoke :read nil\n0 :ok :read 1\n\
               0 :invoke :read nil\n0 :fail :read nil NoSuchKey\n";
    for text in
        after_a_write(&[failing("read", "NoSuchKey")]).iter().map(String::as_str).chain([txt])
    {
        is_settled_by(text, [("--absent NoSuchKey", INVALID), ("--absent null", VALID)]);
    }

    for (rest, why) in [
        (&[failing("read", "i/o timeout")][..], "a timeout is no answer"),
        (&[failing("read", "connection reset by peer")], "nor is a lost connection"),
        (&[failing("read", "refused"), failing("write", "refused")], "a write gets the error too"),
    ] {
        after_a_write(rest).iter().for_each(|text| has_verdict(text, VALID, why));
    }
}

#[test]
fn an_error_of_an_event_may_be_in_several_places() {
    for field in ["err", "exception", "value"] {
        let missing = json!({"type": "fail", field: "Missing"});
        let text = calls(&[
            ("write", json!({"value": 4})),
            ("read", json!({"value": 4})),
            ("read", missing),
        ]);
        is_settled_by(&text, [("--absent Missing", INVALID), ("--absent null", VALID)]);
    }
}

#[test]
fn a_completion_is_read_like_a_record() {
    let write = |value: u64| ("write", json!({"value": value, "ok": true}));
    let read = |value: u64| ("read", json!({"value": value}));
    let swap = ("cas", json!({"value": [4, 5], "swapped": true}));
    for (second, last, code, why) in [
        (("write", json!({"value": 5})), read(4), VALID, "`ok` is omitted, so it is false"),
        (
            ("write", json!({"value": 5, "ok": true, "err": "busy"})),
            read(4),
            VALID,
            "it has an error",
        ),
        (("write", json!({"value": 5, "result": "timeout"})), read(4), VALID, "it timed out"),
        (swap, ("cas", json!({"value": [4, 6]})), VALID, "the second cas did not swap"),
        (read(4), ("read", json!({"value": 0, "found": false})), INVALID, "the write is lost"),
        (
            read(4),
            ("read", json!({"type": "ok", "value": null, "result": 4})),
            INVALID,
            "the value counts",
        ),
        (
            ("cas", json!({"type": "ok", "value": [4, 5], "result": false})),
            read(5),
            VALID,
            "the type says that the cas swapped",
        ),
    ] {
        has_verdict(&calls(&[write(4), second, last]), code, why);
    }
}

#[test]
fn a_flag_may_deny_every_cas() {
    let cas = |from: u64| ("cas", json!({"value": [from, 9], "took": false}));
    let text =
        calls(&[("write", json!({"value": 4})), cas(7), cas(8), ("read", json!({"value": 4}))]);
    is_settled_by(&text, [("--field status=took", VALID), ("--field ignore=took", INVALID)]);
}

#[test]
fn an_omitted_key_is_the_empty_key() {
    for (answer, code, why) in
        [(1, VALID, "2 went to another key"), (2, INVALID, "nobody wrote 2 there")]
    {
        let operations = json!([
            {"f": "write", "value": 1},
            {"f": "write", "key": "k", "value": 2},
            {"f": "read", "key": "k", "value": 2},
            {"f": "read", "value": answer},
        ]);
        forms(&operations)[..2].iter().for_each(|(_, text)| has_verdict(text, code, why));
    }
}

#[test]
fn a_time_may_be_equal_or_missing() {
    // By the lines, the read follows the second write. By the times, it need not.
    for times in [json!([1, 2, 3, 4, 4, 5]), json!([null, 1, 6, 7, 3, 4])] {
        let [_, (_, events), _] = forms(&with_field("x", json!([]), json!(1)));
        let lines = events.lines().zip(times.as_array().unwrap());
        let text =
            String::from_iter(lines.map(|(line, time)| {
                line.replacen('{', &format!("{{\"elapsed\":{time},"), 1) + "\n"
            }));
        is_settled_by(
            &text,
            [("--field time=elapsed", VALID), ("--field ignore=elapsed", INVALID)],
        );
    }
}

#[test]
fn a_folder_is_not_judged_by_a_part_of_its_history() {
    let [_, (_, events), _] = forms(&with_field("x", json!([]), json!(2)));
    for (other, is_judged) in
        [("second.jsonl", false), ("results.jsonl", true), ("jepsen.log", true)]
    {
        let place = Place::new();
        place.file("run/first.jsonl", &events);
        place.file(&format!("run/{other}"), "connecting\n");
        assert_eq!(place.harness("check run").code == VALID, is_judged, "beside {other}");
    }
}

#[test]
fn an_unfinished_last_line_decides_nothing() {
    let table = |rows: &str| format!("op,start,end,value\nwrite,1,2,10\n{rows}");
    let txt =
        |rest: &str| format!("0 :invoke :write 10\n0 :ok :write 10\n0 :invoke :read nil\n{rest}");
    let [(_, records), (_, events), (_, edn)] = forms(&with_field("x", json!([]), json!(2)));
    let cut = |text: &str| text[..text.len() - 9].to_owned();
    for (text, code, why) in [
        (table("read,3,4,1"), UNKNOWN, "the answer may be 10"),
        (table("read,3,4,1\n"), INVALID, "the line is whole"),
        (table("read,3,4,10"), VALID, "only the newline is missing"),
        (table("read,3,4,1\nread,5,6,10"), INVALID, "the violation does not need the last line"),
        (table("read,4,5,20\nwrite,3,6,2"), UNKNOWN, "the argument may be 20"),
        (table("read,4,5,20\nwrite,3"), UNKNOWN, "the lost record may write 20"),
        (txt("0 :ok :read 1"), UNKNOWN, "the answer may be 10"),
        (txt("0 :ok :read 10"), VALID, "only the newline is missing"),
        (txt("0 :ok :read 1\n0 :inv"), INVALID, "no event can depend on a later one"),
        ("w 0 12\n---\nr 0 1".to_owned(), UNKNOWN, "the answer may be 12"),
        ("w 0 22\n---\nr 0 1".to_owned(), INVALID, "no written value begins with 1"),
        (cut(&records), UNKNOWN, "the last record was not judged"),
        (cut(&events), UNKNOWN, "the last event was not judged"),
        (cut(&edn), UNKNOWN, "the last event was not judged"),
    ] {
        has_verdict(&text, code, why);
    }
}

#[test]
fn an_early_read_is_not_final() {
    for (update, answer) in [("broadcast", "[]"), ("add", "[]"), ("add", "0")] {
        let early = format!(
            "0 :invoke :{update} 1\n0 :ok :{update} 1\n1 :invoke :read nil\n1 :ok :read {answer}\n"
        );
        has_verdict(&early, INVALID, "the last read lacks the update");
        let text = format!("{early}1 :invoke :read nil\n1 :fail :read nil :net-timeout\n");
        has_verdict(&text, UNKNOWN, "the last read has no answer");
    }
}

#[test]
fn a_poll_without_its_answer_points_to_the_other_history() {
    let place = Place::new();
    let event =
        |kind, f, value| format!("{{:process 0, :type :{kind}, :f :{f}, :value [{value}]}}\n");
    let events = [
        event("invoke", "send", "[:send 1 7]"),
        event("ok", "send", "[:send 1 [0 7]]"),
        event("invoke", "poll", "[:poll]"),
        event("ok", "poll", "[:poll]"),
    ];
    place.file("run/history.edn", events.concat());
    place.file("run/history.txt", "");
    let left = place.harness("check run --json");
    assert!(
        left.code == UNKNOWN && left.stdout.contains("`harness check run/history.txt`"),
        "{left:?}"
    );
}

#[test]
fn whatever_is_read_as_a_file_is_read_in_its_folder() {
    let [(_, records), (_, events), (_, edn)] = forms(&with_field("x", json!([]), json!(1)));
    for (name, content) in [
        ("history.edn.gz", gzip(&edn)),
        ("history.jsonl", events.into_bytes()),
        ("operations.json.gz", gzip(records)),
    ] {
        let place = Place::new();
        place.file("run/notes.txt", "The second attempt.\n");
        place.file(&format!("run/{name}"), content);
        assert_eq!(place.harness("check run").code, INVALID, "{name} has a stale read");
    }
}

#[test]
fn a_field_that_others_have_is_empty_where_it_is_left_out() {
    let write = |value| json!({"f": "write", "value": value, "ok": true});
    let read = |value| json!({"f": "read", "value": value});
    let cas = |from, to| json!({"f": "cas", "value": [from, to]});
    let swap = json!({"f": "cas", "value": [1, 2], "swapped": true});
    let empty_read = json!({"f": "read"});
    // The first form has records, and the second has events.
    for (operations, form_count, code, why) in [
        (json!([empty_read, write(1), read(1)]), 2, VALID, "the first read finds nothing"),
        (json!([write(1), read(1), empty_read]), 2, INVALID, "the write is lost"),
        (json!([write(1), {"f": "write", "value": 2}, read(1)]), 1, VALID, "`ok` is false"),
        (json!([write(1), swap, cas(1, 3), read(2)]), 1, VALID, "the second cas finds 2"),
        (json!([write(1), swap, cas(2, 3), read(2)]), 1, INVALID, "the second cas must swap"),
    ] {
        forms(&operations)[..form_count].iter().for_each(|(_, text)| has_verdict(text, code, why));
    }
}

#[test]
fn a_line_without_a_client_and_a_function_is_a_mark() {
    for (answer, code) in [(1, INVALID), (2, VALID)] {
        for (form, text) in forms(&with_field("x", json!([]), json!(answer))) {
            let mark = if form == "edn" { "{:phase :load}" } else { r#"{"phase":"load"}"# };
            has_verdict(&format!("{mark}\n{text}{mark}\n"), code, "the marks change nothing");
        }
    }
}

#[test]
fn the_words_for_a_start_and_an_end_name_events() {
    let stale = with_field("x", json!([]), json!(1));
    let mut failed = stale.clone();
    failed[1]["error"] = json!("reset");
    for (operations, code, why) in
        [(stale, INVALID, "2 replaced 1"), (failed, VALID, "the write of 2 has an error")]
    {
        for (start, end) in [("\"call\"", "\"return\""), ("\"begin\"", "\"end\"")] {
            for (_, text) in &forms(&operations)[1..] {
                let text = text
                    .replace("\"invoke\"", start)
                    .replace("\"ok\"", end)
                    .replace("\"fail\"", end);
                has_verdict(&text, code, why);
            }
        }
    }
}
