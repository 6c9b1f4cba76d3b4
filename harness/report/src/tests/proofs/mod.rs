//! Checks what a proof shows and marks, in small cases and against the truth of generated histories.

mod confirmed;

use crate::drawing::Drawing;
use serde_json::{Value, json};
use verdict::judging::{CheckInput, CheckOptions, judge, write_counterexample};
use verdict::{Explanation, Verdict, VerdictDocument, explanation};

/// An operation on the key `k`. `value` is the answer of a read, and otherwise the argument.
struct Call {
    start: u64,
    end: u64,
    f: &'static str,
    value: Value,
    /// `ok`, `info`, or the error of a failure.
    outcome: &'static str,
}

/// Parses operations of the form `start-end function value`. A `?` after the end makes the outcome unknown,
/// and a fourth word is the error of a failure. The value of a `contains` is its element with its answer.
fn calls(text: &'static str) -> Vec<Call> {
    let call = |text: &'static str| {
        let words = Vec::from_iter(text.split(' '));
        let (start, end) = words[0].split_once('-').unwrap();
        Call {
            start: start.parse().unwrap(),
            end: end.trim_end_matches('?').parse().unwrap(),
            f: words[1],
            value: serde_json::from_str(words[2]).unwrap(),
            outcome: words.get(3).unwrap_or(if end.ends_with('?') { &"info" } else { &"ok" }),
        }
    };
    text.split("; ").map(call).collect()
}

/// Returns a history in which each operation has a process of its own, numbered like `calls`.
fn history(workload: &str, calls: &[Call]) -> Vec<u8> {
    let mut events = Vec::new();
    for (process, call) in calls.iter().enumerate() {
        let (argument, result) = match call.f {
            "read" | "dequeue" => (&Value::Null, &call.value),
            "contains" => (&call.value[0], &call.value[1]),
            _ => (&call.value, &call.value),
        };
        let error = Some(call.outcome).filter(|outcome| !["ok", "info"].contains(outcome));
        let outcome = if error.is_some() { "fail" } else { call.outcome };
        for (time, kind, value, error) in
            [(call.start, "invoke", argument, None), (call.end, outcome, result, error)]
        {
            events.push(json!({"time": time, "process": process, "type": kind, "f": call.f, "key": "k", "value": value, "node": "n1", "error": error}));
        }
    }
    events.sort_by_key(|event| event["time"].as_u64());
    let mut text = format!("{}\n", json!({"history": 1, "workload": workload, "initial": null}));
    for (index, mut event) in events.into_iter().enumerate() {
        event["index"] = index.into();
        text += &format!("{event}\n");
    }
    text.into_bytes()
}

fn judged(history: &[u8]) -> (CheckInput, VerdictDocument) {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, history).unwrap();
    let options = CheckOptions::default();
    let input = CheckInput::from_file(file.path(), &options).unwrap();
    let document = judge(&input, &options).unwrap().0;
    (input, document)
}

fn drawn(document: &VerdictDocument) -> (Drawing, Explanation) {
    let (check, explanation) = explanation::first(document).unwrap();
    (Drawing::new(check, 0, &explanation), explanation)
}

/// Returns the rows of the first drawing, with their marks.
fn rows(document: &VerdictDocument) -> String {
    let bars = drawn(document).0.bars.into_iter();
    let rows = bars.map(|bar| if bar.is_marked { bar.text + " ✗" } else { bar.text });
    Vec::from_iter(rows).join("; ")
}

/// Judges the stored counterexample of a verdict.
fn judged_alone(input: &CheckInput, document: &VerdictDocument) -> VerdictDocument {
    let mut file = Vec::new();
    write_counterexample(&mut file, &input.history, document.violations().next().unwrap()).unwrap();
    judged(&file).1
}

#[test]
fn a_proof_starts_from_the_last_confirmed_state_also_when_checked_alone() {
    // Each history ends with a stale read of 1. The drawing marks it with ✗, and leaves out the changes that the proof
    // does not need.
    for (operations, expected) in [
        (
            "1-2 write 1; 3-4 write 2; 5-6 cas [2,3]; 7-8 delete null; 9-10 read null; 11-12 read 1",
            "write 1; delete; read → null; read → 1 ✗",
        ),
        (
            "1-2 write 1; 3-4 write 2; 5-6 write 3; 7-8 cas [3,4]; 9-10 cas [4,5]; 11-12 read 1",
            "write 1; cas 4 → 5; read → 1 ✗",
        ),
        (
            "1-2 write 1; 3-6 write 2; 4-5 write 3; 7-8 read 2; 9-10 read 1",
            "write 1; write 2; read → 2; read → 1 ✗",
        ),
        (
            "1-2 write 1; 3-4 write 2; 5-6? write 3; 7-8 read 3; 9-10 read 1",
            "write 1; write 2; write 3; read → 3; read → 1 ✗",
        ),
        (
            "1-2 write 7; 3-4? write 1; 5-6 cas [1,2]; 7-8 write 3; 9-10 write 4; 11-12 read 1",
            "write 1; cas 1 → 2; write 4; read → 1 ✗",
        ),
    ] {
        let (input, document) = judged(&history("kv", &calls(operations)));
        assert_eq!(rows(&document), expected);
        assert_eq!(judged_alone(&input, &document).verdict, Verdict::Invalid, "{operations}");
        let alone = rows(&judged_alone(&input, &document));
        assert!(alone.ends_with("read → 1 ✗") && alone.matches('✗').count() == 1, "{alone}");
    }
}

#[test]
fn a_key_that_stays_after_its_deletion_is_said_to_have_returned() {
    let operations = "1-2 write 1; 3-4 write 2; 5-6 delete null; 7-8 read 1; 9-10 read 1";
    let headline = explanation::headline(&judged(&history("kv", &calls(operations))).1);
    assert!(headline.starts_with("A deleted key has returned: "), "{headline}");
}

#[test]
fn two_answers_are_marked_only_if_either_may_be_the_wrong_one() {
    for (workload, operations, expected) in [
        // The change overlaps both reads, so each of them could be right alone.
        (
            "kv",
            "1-2 write 1; 3-9 delete null; 4-5 read null; 6-7 read 1",
            "write 1; delete; read → null ✗; read → 1 ✗",
        ),
        ("counter", "1-9 add 2; 2-3 read 2; 4-5 read 0", "read → 2 ✗; read → 0 ✗"),
        ("set", "1-9 add 2; 2-3 read [2]; 4-5 read []", "add 2; read → {2} ✗; read → {} ✗"),
        // The change was acknowledged before both reads, so only the second is wrong.
        ("counter", "1-2 add 2; 3-4 read 2; 5-6 read 0", "read → 2; read → 0 ✗"),
        (
            "set",
            "1-2 add 1; 3-4 remove 1; 5-6 read []; 7-8 read [1]",
            "add 1; remove 1; read → {}; read → {1} ✗",
        ),
    ] {
        let document = judged(&history(workload, &calls(operations))).1;
        assert_eq!(rows(&document), expected);
        let is_neutral =
            explanation::headline(&document).starts_with("Two answers for k cannot both be");
        assert_eq!(is_neutral, expected.matches('✗').count() == 2, "{operations}");
    }
}

/// Returns a source of numbers below a limit.
fn random(mut state: u64) -> impl FnMut(u64) -> u64 {
    move |limit| {
        state =
            state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) % limit
    }
}

/// Returns a legal history of a register with slow and unanswered operations, except that one read may be stale.
/// Also returns the process of that read.
fn with_stale_read(seed: u64) -> (Vec<Call>, usize) {
    let mut below = random(seed);
    let mut values = vec![Value::Null];
    let mut calls = Vec::new();
    let stale = 10 + below(20);
    for number in 0..40 {
        let current = values[values.len() - 1].clone();
        let (f, value) = match below(10) {
            _ if number == stale => {
                let age = 1 + below(3) as usize;
                ("read", values[(values.len() - 1).saturating_sub(age)].clone())
            }
            0..5 => ("read", current),
            5 => ("delete", Value::Null),
            6 | 7 if !current.is_null() => ("cas", json!([current, number])),
            _ => ("write", json!(number)),
        };
        if f != "read" {
            values.push(if f == "delete" { Value::Null } else { json!(number) });
        }

        let moment = 10_000 + 100 * number;
        let reach = if below(4) == 0 { 1_000 } else { 90 };
        let is_answered = f == "read" || below(10) > 0;
        calls.push(Call {
            start: moment - 1 - below(reach),
            end: moment + 1 + below(reach),
            f,
            value,
            outcome: if is_answered { "ok" } else { "info" },
        });
    }
    (calls, stale as usize)
}

#[test]
fn the_wrong_answer_is_always_marked_and_the_other_reads_are_explained() {
    let mut proofs_by_marks = [0; 2];
    for seed in 0..400 {
        let (calls, stale) = with_stale_read(seed);
        let (input, document) = judged(&history("kv", &calls));
        if document.verdict != Verdict::Invalid {
            continue;
        }

        let bars = drawn(&document).0.bars;
        let context = format!("seed {seed}, c{stale}: {}", rows(&document));
        let marked = Vec::from_iter(bars.iter().filter(|bar| bar.is_marked));
        assert!(marked.iter().any(|bar| bar.caller == format!("c{stale} → n1")), "{context}");
        proofs_by_marks[usize::from(marked.len() > 1)] += 1;

        // If the proof has the write of a value that a read shows, the drawing must have it too.
        for bar in bars.iter().filter(|bar| marked.len() > 1 || !bar.is_marked) {
            let Some(value) = bar.text.strip_prefix("read → ") else { continue };
            let writes = |text: &str| match value {
                "null" => text == "delete",
                _ => !text.starts_with("read") && text.ends_with(&format!(" {value}")),
            };
            let is_in_proof = document
                .violations()
                .next()
                .unwrap()
                .operations
                .iter()
                .any(|row| writes(&row.text));
            let is_drawn = bars.iter().any(|other| writes(&other.text));
            assert_eq!(is_drawn, is_in_proof, "{context}");
        }

        assert_eq!(judged_alone(&input, &document).verdict, Verdict::Invalid, "{context}");
    }

    // Both kinds of proof must occur, and most must name a single answer.
    let [one, several] = proofs_by_marks;
    assert!(several >= 10 && one > several, "{proofs_by_marks:?}");
}
