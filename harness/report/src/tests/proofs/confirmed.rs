//! Checks the words of proofs that start from a confirmed state, and that they never refute a right answer.

use super::{Call, calls, drawn, history, judged, judged_alone, random, rows};
use history::Operation;
use serde_json::{Value, json};
use verdict::explanation::{Recording, restart_proof};
use verdict::judging::CheckInput;
use verdict::{Blocked, OperationRow, OutcomeKind, Verdict, Violation};

/// Asserts the drawn rows and the sentences of a proof, and that its file is invalid on its own.
/// In the sentences, `c0` is the client of the first operation, `c1` that of the second, and so on.
#[track_caller]
fn assert_proof(workload: &str, operations: &'static str, expected_rows: &str, sentences: &str) {
    let (input, document) = judged(&history(workload, &calls(operations)));
    assert_eq!(rows(&document), expected_rows);
    let mut reasons = drawn(&document).1.reasons;
    reasons.retain(|reason| !reason.starts_with("No later answer"));
    assert_eq!(reasons.join(" "), sentences);
    assert_eq!(judged_alone(&input, &document).verdict, Verdict::Invalid);
}

#[test]
fn a_counter_is_summed_up_from_its_last_read() {
    assert_proof(
        "counter",
        "1-2 add 50; 3-4 add 7; 5-6 read 57; 7-8? add 4; 9-10? add 4; 11-12? add 2; 13-14 add 2; 15-16 read 62",
        "read → 57; add 4; add 4; add 2; add 2; read → 62 ✗",
        "57 (read by c2), plus 2 acknowledged, plus any of 4, 4 and 2, cannot be 62.",
    );
}

#[test]
fn an_add_in_doubt_counts_again_unless_the_read_must_have_counted_it() {
    // Only the add of 5 explains the first read, so it cannot count again.
    assert_proof(
        "counter",
        "1-2? add 5; 3-4? add 1; 5-6 read 5; 7-8 read 10",
        "add 1; read → 5; read → 10 ✗",
        "5 (read by c2), plus perhaps 1, cannot be 10.",
    );
    assert_proof(
        "counter",
        "1-2 add 7; 3-6 add 5; 4-5 read 12; 7-8 read 17",
        "read → 12; read → 17 ✗",
        "12 (read by c2), plus nothing, cannot be 17. \
         c1's add 5 overlapped that read, but must be part of the 12: the other adds do not reach it.",
    );
    // The read has counted either 3, or 1 and 2.
    assert_proof(
        "counter",
        "1-2 add 10; 3-4? add 1; 3-4? add 2; 3-4? add 3; 5-6 read 13; 7-8 read 19",
        "add 1; add 2; add 3; read → 13; read → 19 ✗",
        "10 (acknowledged before c4's read), plus any of 1, 2 and 3, cannot be 19. \
         It would be 19 if an add of 3 counted twice.",
    );
}

#[test]
fn a_sum_blames_no_single_add() {
    // Of the two failed adds, only c2's is named, because c3's never had a connection.
    assert_proof(
        "counter",
        "1-2 add 7; 3-4 read 7; 5-6 add 3 busy; 7-8 add 3 no-connection; 9-10 add 3; 11-12 read 13",
        "read → 7; add 3; add 3; read → 13 ✗",
        "7 (read by c1), plus 3 acknowledged, cannot be 13. It would be 13 if an add of 3 counted twice, \
         or if c2's add 3, which failed with \"busy\", was counted.",
    );
}

#[test]
fn a_set_is_proved_wrong_by_one_element() {
    assert_proof(
        "set",
        "1-2 add 1; 3-4 add 2; 5-6 read [1,2]; 7-8 add 3; 9-10 read [1,3]",
        "add 2; read → {1, 2}; read → {1, 3} ✗",
        "c1's add 2 had finished before c4's read began. Nothing removed 2 since, so it must still be there.",
    );
    assert_proof(
        "set",
        "1-2 add 1; 3-4 read [1,2]; 5-6 read [1]",
        "read → {1, 2} ✗",
        "No add of 2 had begun when this answer came.",
    );
}

#[test]
fn a_string_goes_on_from_its_last_read() {
    assert_proof(
        "porcupine-kv",
        r#"1-2 append "a"; 3-4 append "b"; 5-6 read "ab"; 7-8 append "c"; 9-10 read "abcc""#,
        r#"read → "ab"; append "c"; read → "abcc" ✗"#,
        r#"The text that c2 read, plus "c" acknowledged, cannot go on with "cc"."#,
    );
}

#[test]
fn a_queue_is_proved_wrong_by_its_items() {
    assert_proof(
        "queue",
        "1-2 enqueue 1; 3-4 enqueue 2; 5-6 dequeue 2",
        "enqueue 1; enqueue 2; dequeue → 2 ✗",
        "c0's enqueue 1 had finished before c1's enqueue 2 began. No dequeue had taken 1 when this answer came.",
    );
}

/// Returns a random change, and the state that it leaves.
fn change(workload: &str, state: &Value, choice: u64) -> (&'static str, Value, Value) {
    let mut items = state.as_array().cloned().unwrap_or_default();
    let letter = ["a", "b", "ab", "c", "d"][choice as usize % 5];
    match workload {
        "counter" => {
            let amount = [1, 2, 3, 5, 5, -2][choice as usize % 6];
            ("add", json!(amount), json!(state.as_i64().unwrap() + amount))
        }
        "set" => {
            let (element, is_add) = (json!(choice % 4), !choice.is_multiple_of(3));
            items.retain(|item| *item != element);
            items.extend(is_add.then(|| element.clone()));
            (if is_add { "add" } else { "remove" }, element, items.into())
        }
        _ if choice.is_multiple_of(6) => ("write", json!(letter), json!(letter)),
        _ => ("append", json!(letter), json!(state.as_str().unwrap().to_owned() + letter)),
    }
}

/// Returns a history with slow, failed and unanswered changes, in which one read has a changed answer that may still
/// be right. Also returns the process of that read.
fn with_changed_answer(workload: &str, seed: u64) -> (Vec<Call>, u64) {
    let mut below = random(seed);
    let mut states = vec![match workload {
        "counter" => json!(0),
        "set" => json!([]),
        _ => json!(""),
    }];

    let changed = 6 + below(10);
    let mut calls = Vec::new();
    for number in 0..18 {
        let current = states[states.len() - 1].clone();
        let (f, value, next) = change(workload, &current, below(60));
        let outcome = ["ok", "ok", "ok", "ok", "info", "busy"][below(6) as usize];
        let (f, mut value, outcome) = match below(5) {
            _ if number == changed && below(2) == 0 => ("read", next, "ok"),
            _ if number == changed => {
                ("read", states[states.len().saturating_sub(2 + below(2) as usize)].clone(), "ok")
            }
            0 | 1 => ("read", current, "ok"),
            _ => {
                let has_happened = outcome == "ok" || (outcome == "info" && below(2) == 0);
                states.extend(has_happened.then_some(next));
                (f, value, outcome)
            }
        };

        let asks_for_one = f == "read" && workload == "set" && below(3) == 0;
        if asks_for_one {
            let element = json!(below(4));
            value = json!([element, value.as_array().unwrap().contains(&element)]);
        }

        // A change of unknown outcome may take effect long after its client has given up.
        let moment = 10_000 + 100 * number;
        let reach = if below(4) == 0 { 600 } else { 90 };
        let start = moment - 1 - below(reach);
        let end = if outcome == "info" { start + 1 } else { moment + 1 + below(reach) };
        calls.push(Call {
            start,
            end,
            f: if asks_for_one { "contains" } else { f },
            value,
            outcome,
        });
    }
    (calls, changed)
}

/// Returns the sentences with which an argument refutes `read`, if it does.
fn refutation(input: &CheckInput, read: &Operation) -> Option<Vec<String>> {
    let row = |operation: &Operation| OperationRow {
        operation: operation.index,
        process: String::new(),
        node: None,
        text: String::new(),
        outcome: OutcomeKind::Ok,
        invoked: operation.invoked,
        completed: None,
        error: None,
        place: None,
    };
    let blocked = vec![Blocked { operation: read.index, text: String::new(), why: String::new() }];
    let mut violation = Violation { operations: vec![row(read)], blocked, ..Violation::default() };

    let history = &input.history;
    let recording = Recording {
        workload: workloads::by_name(&history.header.workload),
        operations: &history.operations,
        ..Recording::default()
    };

    restart_proof(&mut violation, 0, history, &recording, row)?;
    // This sentence only repeats the word of the checker.
    let is_of_checker = violation.sentences.iter().any(|text| text.contains("no such order"));
    (!is_of_checker).then_some(violation.sentences)
}

#[test]
fn an_argument_refutes_no_answer_of_a_legal_history_and_marks_the_wrong_one() {
    for workload in ["counter", "set", "porcupine-kv"] {
        let (mut legal, mut illegal, mut argued) = (0, 0, 0);
        for seed in 0..500 {
            let (calls, changed) = with_changed_answer(workload, seed);
            let (input, document) = judged(&history(workload, &calls));
            if document.verdict == Verdict::Valid {
                legal += 1;
                let operations = input.history.operations.iter();
                for read in
                    operations.filter(|read| ["read", "contains"].contains(&read.f.as_str()))
                {
                    assert_eq!(refutation(&input, read), None, "{workload}, seed {seed}");
                }
            } else if document.verdict == Verdict::Invalid {
                illegal += 1;
                let (drawing, explanation) = drawn(&document);
                let context = format!("{workload}, seed {seed}, c{changed}: {}", rows(&document));
                let mut marked = drawing.bars.iter().filter(|bar| bar.is_marked);
                assert!(marked.any(|bar| bar.caller == format!("c{changed} → n1")), "{context}");
                assert_eq!(judged_alone(&input, &document).verdict, Verdict::Invalid, "{context}");

                let text = explanation.reasons.join(" ");
                assert!(!text.contains("legal"), "{context}: {text}");
                argued += u32::from(!text.contains("no such order"));
            }
        }

        // The test needs many histories of both kinds, and most violations must get an argument.
        let counts = format!("{workload}: {legal} legal, {illegal} illegal, {argued} argued");
        assert!(legal > 100 && illegal > 50 && argued * 10 > illegal * 7, "{counts}");
    }
}
