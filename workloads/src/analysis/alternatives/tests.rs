//! Tests the full messages for small histories, and compares random histories against an exhaustive
//! search of initial values.

use super::*;
use crate::MISMATCH;
use crate::promise::tests::options;
use history::{Header, Nanos, Order, Outcome, Process, Random};
use serde_json::from_str;

/// One operation: key, start, end, function, argument as JSON, and `info`, `fail`, `mismatch` or the answer as JSON.
type Line<'a> = (&'a str, u64, u64, &'a str, &'a str, &'a str);

/// Returns a history whose file states neither the workload nor the initial value.
fn history(workload: &str, lines: &[Line<'_>]) -> History {
    let header = Header::new(workload);
    let mut history = History::from_events(header, Vec::new(), Order::Position).unwrap();
    history.workload_assumed = true;
    history.initial_assumed = true;
    history.operations = lines.iter().zip(0..).map(operation).collect();
    history
}

fn operation((line, number): (&Line<'_>, u64)) -> Operation {
    let (key, start, end, f, input, answer) = *line;
    let index = 2 * number + 1;
    let time = Nanos(end);
    let outcome = match answer {
        "info" => Outcome::Info { index: None, time: None, error: None },
        "fail" => Outcome::Fail { index, time, error: None },
        "mismatch" => Outcome::Fail { index, time, error: Some(MISMATCH.into()) },
        answer => Outcome::Ok { index, time, value: from_str(answer).unwrap() },
    };
    Operation {
        index: 2 * number,
        process: Process::Client(number),
        f: f.into(),
        key: (!key.is_empty()).then(|| key.into()),
        input: from_str(input).unwrap(),
        node: None,
        invoked: Nanos(start),
        start,
        end: (answer != "info").then_some(end),
        outcome,
        unusual: None,
    }
}

fn judge(history: &History) -> (CheckResult, Option<Alternatives>) {
    let workload = by_name(&history.header.workload).unwrap();
    let judgement = workload.judge(history, &options()).unwrap();
    let found = alternatives(workload, history, &judgement, &options());
    (judgement, found)
}

/// Returns the verdict as text. If it is unknown, the message and the hints follow, one per line.
fn told(history: &History) -> String {
    match judge(history) {
        (judgement, None) => format!("{:?}", judgement.ruling).to_lowercase(),
        (_, Some(found)) => format!("unknown: {}\n{}", found.message, found.hints.join("\n")),
    }
}

fn assert_told(workload: &str, lines: &[Line<'_>], expected: &[&str]) {
    assert_eq!(told(&history(workload, lines)), expected.join("\n"), "{workload}: {lines:?}");
}

/// Each key is valid on its own with the initial value 0. Together they are invalid, because each
/// process wrote one key before reading the other.
#[test]
fn a_start_value_must_explain_all_keys_together() {
    let mut text = "{\"history\":1,\"workload\":\"kv\"}\n".to_owned();
    let operations =
        [(1, "write", "x", 1), (1, "read", "y", 0), (2, "write", "y", 1), (2, "read", "x", 0)];
    for (place, (process, f, key, value)) in operations.iter().enumerate() {
        for (offset, kind) in ["invoke", "ok"].iter().enumerate() {
            text += &format!(
                "{{\"index\":{},\"time\":1,\"process\":{process},\"type\":\"{kind}\",\
                 \"f\":\"{f}\",\"key\":\"{key}\",\"value\":{value}}}\n",
                2 * place + offset
            );
        }
    }

    let history = history::read_jsonl(text.as_bytes()).unwrap();
    assert!(history.initial_assumed && history.has_equal_times);
    assert_eq!(told(&history), "invalid");
}

#[test]
fn a_weaker_model_in_the_header_is_not_accused_of_breaking_a_stronger_one() {
    let stale: [Line<'_>; 2] = [("", 0, 1, "add", "1", "1"), ("", 2, 3, "read", "null", "0")];
    let told_with = |model: &str, lines: &[Line<'_>]| {
        let mut history = history("counter", lines);
        history.workload_assumed = false;
        history.initial_assumed = false;
        history.header.consistency = Some(model.to_owned());
        told(&history)
    };
    assert_eq!(told_with("linearizable", &stale), "invalid");
    assert_eq!(
        told_with("sequential", &stale),
        "unknown: not linearizable, but the header promises only `sequential`, which is not judged\n\
         `\"consistency\":\"linearizable\"` in the header if that is promised (then it is invalid)"
    );
    let invented = [("", 2, 3, "read", "null", "7")];
    assert_eq!(told_with("sequential", &invented), "invalid");
    let early = [("", 0, 1, "read", "null", "7"), ("", 2, 3, "add", "7", "7")];
    assert_eq!(told_with("linearizable", &early), "invalid");
    assert!(told_with("sequential", &early).starts_with("unknown"), "clocks may differ");
    assert!(told_with("eventual", &invented).starts_with("unknown"), "there need not be one order");
}

const WHICH: &str = "; the file does not say which";

#[test]
fn a_register_may_have_held_something() {
    let lines = [
        ("", 0, 1, "read", "null", "0"),
        ("", 2, 3, "cas", "[0,7]", "[0,7]"),
        ("", 4, 5, "read", "null", "7"),
    ];
    let message =
        "unknown: legal if the register held 0 at first, illegal if it was empty at first";
    let expected = [
        &format!("{message}{WHICH}"),
        "`--initial 0` if the register held 0 at first (then it is valid)",
        "`--initial null` if it was empty at first (then it is invalid)",
    ];
    assert_told("register", &lines, &expected);

    let mut stated = history("register", &lines);
    stated.initial_assumed = false;
    assert_eq!(told(&stated), "invalid", "what was stated is not doubted");

    let (_, found) = judge(&history("register", &lines));
    let conflict = "if it was empty at first, these contradict each other: \
                    read → 0 (c0, operation 0)";
    assert_eq!(found.unwrap().conflict, conflict);
}

#[test]
fn no_start_value_explains_a_lost_write() {
    for lines in [
        // After the write, a read shows an earlier state.
        vec![("", 0, 1, "write", "1", "1"), ("", 2, 3, "read", "null", "null")],
        vec![("", 0, 1, "write", "1", "1"), ("", 2, 3, "read", "null", "0")],
        vec![
            ("", 0, 1, "read", "null", "0"),
            ("", 2, 3, "write", "1", "1"),
            ("", 4, 5, "read", "null", "0"),
        ],
        // The value changed without a write.
        vec![("", 0, 1, "read", "null", "0"), ("", 2, 3, "read", "null", "5")],
        // A read returned the new value, and a later one returned null again.
        vec![
            ("", 0, 9, "write", "1", "1"),
            ("", 1, 2, "read", "null", "1"),
            ("", 3, 4, "read", "null", "null"),
        ],
    ] {
        assert_told("register", &lines, &["invalid"]);
    }
}

/// The counterexample of this violation does not contain the write of 0. Without this write, the first comparison
/// cannot fail if the initial value is 2.
#[test]
fn a_proof_with_failed_comparisons_refutes_no_start_value() {
    let lines = [
        ("", 0, 1, "write", "0", "info"),
        ("", 5, 11, "cas", "[2,1]", "mismatch"),
        ("", 8, 9, "read", "null", "2"),
        ("", 9, 10, "cas", "[1,2]", "mismatch"),
    ];
    let mut history = history("register", &lines);
    history.order = Order::Time;
    assert!(told(&history).contains("`--initial 2` if"));
}

/// If an initial value is stated and no operation clears the key, a null read counts as unanswered.
/// So 0 is a possible initial value.
#[test]
fn reads_of_null_do_not_hide_a_start_value() {
    let lines = [
        ("", 0, 1, "read", "null", "null"),
        ("", 2, 3, "read", "null", "0"),
        ("", 4, 5, "cas", "[0,1]", "[0,1]"),
    ];
    assert!(told(&history("register", &lines)).contains("`--initial 0` if"));
}

#[test]
fn keys_may_have_held_different_values_and_the_others_must_be_legal() {
    let mut lines = vec![
        ("a", 0, 1, "read", "null", "0"),
        ("b", 2, 3, "read", "null", "0"),
        ("c", 4, 5, "write", "1", "1"),
        ("c", 6, 7, "read", "null", "1"),
    ];
    let same = told(&history("register", &lines));
    assert!(
        same.contains("`--initial 0` if every key held 0 at first (then it is valid)"),
        "{same}"
    );

    // The keys show different values.
    lines[1].5 = "5";
    let expected = [
        "unknown: legal if key a held 0 and key b held 5 at first, illegal if it was empty at \
         first; the file does not say which",
        "`\"initial_values\":{\"a\":0,\"b\":5}` in the header of a JSON Lines history if key a held \
         0 and key b held 5 at first (then it is valid)",
        "`--initial null` if it was empty at first (then it is invalid)",
    ];
    assert_told("register", &lines, &expected);

    // This compare-and-set succeeded, so key b must have started out empty.
    lines[1] = ("b", 2, 3, "cas", "[null,5]", "[null,5]");
    assert!(told(&history("register", &lines)).contains("\"initial_values\":{\"a\":0}"));

    // No initial value explains a wrong read after the write of key c.
    lines[3].5 = "2";
    assert_told("register", &lines, &["invalid"]);
}

/// A check stops early after the first violation, so the keys that it left undecided have to be judged again.
#[test]
fn a_key_that_was_not_decided_may_be_illegal() {
    let mut lines = [
        ("a", 0, 1, "read", "null", "0"),
        ("b", 2, 3, "write", "1", "1"),
        ("b", 4, 5, "read", "null", "1"),
    ];
    // Key b is valid if its read shows the written 1. Otherwise the initial value of a is no excuse.
    for (answer, explained) in [("1", true), ("2", false)] {
        lines[2].5 = answer;
        let history = history("register", &lines);
        let (mut judgement, _) = judge(&history);
        judgement.violations.retain(|violation| violation.key.as_deref() == Some("a"));
        judgement.unknown.push(checker::UnknownKey {
            key: Some("b".to_owned()),
            reason: String::new(),
            halt: None,
            declined: None,
            explored: 0,
            reached: String::new(),
        });

        let register = by_name("register").unwrap();
        let found = alternatives(register, &history, &judgement, &options());
        assert_eq!(found.is_some(), explained, "{found:?}");
    }
}

#[test]
fn sets_may_be_behind_until_the_end() {
    let old = [
        ("", 0, 1, "add", "1", "1"),
        ("", 2, 3, "read", "null", "[]"),
        ("", 4, 5, "add", "2", "2"),
        ("", 6, 7, "read", "null", "[1,2]"),
    ];

    let message = "unknown: legal if reads may be stale and all nodes eventually agree, illegal if \
                   each read must show all that was acknowledged before it";
    let strict = "`--workload set` if each read must show all that was acknowledged before it (then \
                  it is invalid)";
    let weaker = "`--workload g-set` if reads may be stale and all nodes eventually agree";
    let expected = [&format!("{message}{WHICH}"), &format!("{weaker} (then it is valid)"), strict];
    assert_told("set", &old, &expected);

    // The same history with its last read marked as final, by its input.
    let mut marked = old;
    marked[3].4 = "\"final\"";
    let expected = [&format!("{message}{WHICH}"), &format!("{weaker} (then it is valid)"), strict];
    assert_told("set", &marked, &expected);

    let mut stated = history("set", &old);
    stated.workload_assumed = false;
    assert_eq!(told(&stated), "invalid", "what was stated is not doubted");

    let mut removed = old.to_vec();
    removed.push(("", 8, 9, "remove", "2", "2"));
    removed.push(("", 10, 11, "read", "null", "[1]"));
    // There is no hint at `g-set`, which has no removes.
    assert_told("set", &removed, &[&format!("{message}{WHICH}"), strict]);

    // The last read still shows the removed element.
    removed[5].5 = "[1,2]";
    assert_told("set", &removed, &["invalid"]);
}

#[test]
fn what_a_set_lost_or_invented_stays_invalid() {
    // The last read lacks an element, or shows one that was never added.
    for shown in ["[]", "[2]", "[1]", "[1,2,3]"] {
        let lines = [
            ("", 0, 1, "add", "1", "1"),
            ("", 2, 3, "add", "2", "2"),
            ("", 4, 5, "read", "null", "[1]"),
            ("", 6, 7, "read", "null", shown),
        ];
        assert_told("set", &lines, &["invalid"]);
    }
}

#[test]
fn nothing_is_in_a_set_twice() {
    let lines = [("", 0, 1, "add", "4", "4"), ("", 2, 3, "read", "null", "[4,4]")];
    assert_told("set", &lines, &["invalid"]);
}

#[test]
fn a_set_may_have_held_something() {
    let lines = [
        ("", 0, 1, "read", "null", "[7,8]"),
        ("", 2, 3, "add", "1", "1"),
        ("", 4, 5, "read", "null", "[1,7,8]"),
    ];
    let expected = [
        "unknown: legal if the set held [7,8] at first, illegal if it was empty at first; the \
         file does not say which",
        "`--initial '[7,8]'` if the set held [7,8] at first (then it is valid)",
        "`--initial null` if it was empty at first (then it is invalid)",
    ];
    assert_told("set", &lines, &expected);
}

#[test]
fn counters_may_be_behind_until_the_end() {
    let mut lines = [
        ("", 0, 1, "add", "3", "3"),
        ("", 2, 3, "read", "null", "0"),
        ("", 4, 5, "add", "2", "2"),
        ("", 6, 7, "read", "\"final\"", "5"),
        ("", 8, 9, "read", "\"final\"", "5"),
    ];
    let expected = [
        "unknown: legal if reads may be stale and all nodes eventually agree, illegal if each read \
         must show all that was acknowledged before it; the file does not say which",
        "`--workload g-counter` if reads may be stale and all nodes eventually agree (then it is valid)",
        "`--workload counter` if each read must show all that was acknowledged before it (then it is \
         invalid)",
    ];
    assert_told("counter", &lines, &expected);

    // No subset of the adds has the sum 1.
    lines[1].5 = "1";
    assert_told("counter", &lines, &["invalid"]);

    // A final read misses an add.
    lines[1].5 = "0";
    lines[4].5 = "3";
    assert_told("counter", &lines, &["invalid"]);
}

#[test]
fn a_counter_may_have_counted_before() {
    let lines = |first, second| {
        [
            ("", 0, 1, "add", "1", "1"),
            ("", 2, 3, "read", "null", first),
            ("", 4, 5, "add", "1", "1"),
            ("", 6, 7, "read", "null", second),
        ]
    };
    let expected = [
        "unknown: legal if the counter held 5 at first, illegal if it was 0 at first; the file does \
         not say which",
        "`--initial 5` if the counter held 5 at first (then it is valid)",
        "`--initial 0` if it was 0 at first (then it is invalid)",
    ];
    assert_told("counter", &lines("6", "7"), &expected);
    // A sum that is too small is a lost add, not another initial value.
    assert_told("counter", &lines("0", "1"), &["invalid"]);
    assert_told("counter", &lines("6", "6"), &["invalid"]);
}

#[test]
fn a_queue_may_have_held_something() {
    let lines = [
        ("", 0, 1, "enqueue", "1", "1"),
        ("", 2, 3, "dequeue", "null", "8"),
        ("", 4, 5, "dequeue", "null", "9"),
        ("", 6, 7, "dequeue", "null", "1"),
    ];
    let expected = [
        "unknown: legal if the queue held [8,9] at first, illegal if it was empty at first; the \
         file does not say which",
        "`--initial '[8,9]'` if the queue held [8,9] at first (then it is valid)",
        "`--initial null` if it was empty at first (then it is invalid)",
    ];
    assert_told("queue", &lines, &expected);

    // The same item comes out twice.
    let twice = [lines[0], lines[3], lines[3]];
    let expected = [
        "unknown: legal if items may come out more than once, illegal if each item must come out \
         once; the file does not say which",
        "`--workload queue --consistency at-least-once` if items may come out more than once (then \
         it is valid)",
        "`--workload queue` if each item must come out once (then it is invalid)",
    ];
    assert_told("queue", &twice, &expected);
}

#[test]
fn a_queue_may_have_no_order() {
    let mut lines = [
        ("", 0, 1, "enqueue", "1", "1"),
        ("", 2, 3, "enqueue", "2", "2"),
        ("", 4, 5, "dequeue", "null", "2"),
        ("", 6, 7, "dequeue", "null", "1"),
    ];
    let expected = [
        "unknown: legal if items may come out in any order, illegal if items must come out in the \
         order in which they went in; the file does not say which",
        "`--workload unordered-queue` if items may come out in any order (then it is valid)",
        "`--workload queue` if items must come out in the order in which they went in (then it is \
         invalid)",
    ];
    assert_told("queue", &lines, &expected);

    // Item 2 comes out twice, and item 1 is lost.
    lines[3] = ("", 6, 7, "drain", "null", "[2]");
    assert_told("queue", &lines, &["invalid"]);
}

/// Returns a few operations at random times, with random answers.
fn random(
    draw: &mut Random,
    draw_call: &dyn Fn(&mut Random) -> (&'static str, String, String),
) -> History {
    let count = 2 + draw.below(5);
    let drawn: Vec<(u64, u64, &str, String, String)> = (0..count)
        .map(|place| {
            let start = 3 * place + draw.below(3);
            let (f, input, answer) = draw_call(draw);
            (start, start + 1 + draw.below(8), f, input, answer)
        })
        .collect();
    let lines: Vec<Line<'_>> = drawn
        .iter()
        .map(|(start, end, f, input, answer)| ("", *start, *end, *f, &**input, &**answer))
        .collect();
    let mut history = history("register", &lines);
    history.operations.sort_by_key(|operation| operation.start);
    for (operation, number) in history.operations.iter_mut().zip(0..) {
        operation.index = 2 * number;
    }
    history
}

fn shown(operation: &Operation) -> String {
    let Operation { index, start, end, f, input, outcome, .. } = operation;
    format!("{index}: {start} to {end:?}: {f} {input} {outcome:?}")
}

/// Judges random histories of one workload with each of the initial values `starts`. If `alternatives` finds no
/// explanation, the history must be invalid with all of these values.
fn compare(
    workload: &str,
    starts: &[Value],
    draw_call: &dyn Fn(&mut Random) -> (&'static str, String, String),
) {
    let mut invalid = 0;
    let mut unknown = 0;
    for seed in 0..400 {
        let mut history = random(&mut Random::new(seed, 7), draw_call);
        workload.clone_into(&mut history.header.workload);
        history.workload_assumed = false;
        // In a history ordered by time, null reads always count as answered, regardless of the
        // initial value.
        history.order = Order::Time;
        let (judgement, found) = judge(&history);
        if judgement.ruling != Verdict::Invalid {
            assert_eq!(found, None);
            continue;
        }

        let legal: Vec<&Value> = starts
            .iter()
            .filter(|start| {
                let mut history = history.clone();
                history.header.initial = (*start).clone();
                let judged = by_name(workload).unwrap().judge(&history, &options()).unwrap();
                judged.ruling == Verdict::Valid
            })
            .collect();

        let lines: Vec<String> = history.operations.iter().map(shown).collect();
        let proof = &judgement.violations[0].operations;
        assert_eq!(
            found.is_some(),
            !legal.is_empty(),
            "legal from {legal:?}, found {found:?}, proof {proof:?}:\n{}",
            lines.join("\n")
        );
        invalid += usize::from(found.is_none());
        unknown += usize::from(found.is_some());
    }

    assert!(invalid > 20 && unknown > 20, "{workload}: {invalid} invalid, {unknown} unknown");
}

#[test]
fn a_register_is_invalid_only_if_it_is_from_every_start_value() {
    let starts: Vec<Value> = [json!(null)].into_iter().chain((0..9).map(|n| json!(n))).collect();
    compare("register", &starts, &|draw| {
        let value = |draw: &mut Random| draw.below(3).to_string();
        let first = value(draw);
        let second = value(draw);
        let pair = format!("[{first},{second}]");
        match draw.below(9) {
            0 | 1 => ("write", first.clone(), first),
            2 => ("write", first, "info".to_owned()),
            3 => ("cas", pair.clone(), pair),
            4 => ("cas", pair, "info".to_owned()),
            5 => ("cas", pair, "mismatch".to_owned()),
            _ => ("read", "null".to_owned(), first),
        }
    });
}

#[test]
fn a_counter_is_invalid_only_if_it_is_from_every_start_value() {
    let starts: Vec<Value> = (0..20).map(|start| json!(start)).collect();
    compare("counter", &starts, &|draw| {
        let amount = (1 + draw.below(2)).to_string();
        match draw.below(5) {
            0 | 1 => ("add", amount.clone(), amount),
            2 => ("add", amount, "info".to_owned()),
            _ => ("read", "null".to_owned(), (3 + draw.below(4)).to_string()),
        }
    });
}

#[test]
fn a_set_that_grows_is_invalid_only_if_it_is_from_every_start_value() {
    let list = |bits: u64| {
        let elements: Vec<u64> = (0..3).filter(|element| bits >> element & 1 == 1).collect();
        json!(elements)
    };
    let starts: Vec<Value> = (0..8).map(list).collect();
    compare("set", &starts, &|draw| {
        let element = draw.below(3).to_string();
        match draw.below(5) {
            0 | 1 => ("add", element.clone(), element),
            2 => ("add", element, "info".to_owned()),
            _ => ("read", "null".to_owned(), list(draw.below(8) | draw.below(8)).to_string()),
        }
    });
}

#[test]
fn another_start_value_and_a_weaker_promise_are_tried_together() {
    for (workload, start, end) in [("set", "[9]", "[1,9]"), ("counter", "100", "101")] {
        let both = format!("`--workload g-{workload} --initial {}`", shell_word(start));
        let mut lines = [
            ("", 0, 1, "read", "null", start),
            ("", 2, 3, "add", "1", "1"),
            ("", 4, 5, "read", "null", start),
            ("", 6, 7, "read", "null", end),
        ];
        let text = told(&history(workload, &lines));
        assert!(text.contains(&both) && text.contains("(then it is valid)"), "{text}");

        // The last read misses the add too.
        lines[3].5 = start;
        assert_told(workload, &lines, &["invalid"]);
    }
}

#[test]
fn a_start_value_does_not_hide_a_timeout_that_is_recorded_as_fail() {
    let found = |workload, write, read, answer| {
        let lines = [("", 0, 1, write, "4", "fail"), ("", 2, 3, read, "null", answer)];
        let mut history = history(workload, &lines);
        let error = Some("timeout".into());
        history.operations[0].outcome = Outcome::Fail { index: 1, time: Nanos(1), error };
        judge(&history).1
    };

    assert_eq!(found("set", "add", "read", "[4]"), None, "the timed-out add explains the element");
    assert_eq!(
        found("queue", "enqueue", "dequeue", "4"),
        None,
        "the timed-out enqueue explains the item"
    );
    let conflict = found("register", "write", "read", "4").unwrap().conflict;
    assert!(conflict.contains("write 4 (operation 0). That is recorded as `fail`"), "{conflict}");
}

#[test]
fn a_growing_set_must_keep_its_initial_elements() {
    let lines = [("", 0, 1, "add", "1", "1"), ("", 2, 3, "read", "\"final\"", "[1]")];
    let mut history = history("g-set", &lines);
    history.header.initial = json!([9]);
    assert_eq!(told(&history), "invalid");
}
