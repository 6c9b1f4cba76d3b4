//! Tests that an impossible answer is a violation of its own and does not hide other violations.

use crate::promise::tests::{Line, Line::*, judge, read};

#[test]
fn impossible_answers_are_violations() {
    for (workload, f, input, answer, why) in [
        ("set", "read", "null", "[4,4]", "shows 4 twice, and a set holds an element once"),
        ("set", "read", "null", "3", "is not a list"),
        ("set", "read", "null", "[null]", "shows null, which is not an element"),
        ("set", "contains", "4", "[]", "is neither true nor false"),
        ("counter", "read", "null", "1.5", "is not a whole number"),
        ("counter", "read", "null", "\"5\"", "is not a number"),
        ("counter", "read", "null", "1e400", "is larger than any sum of these adds"),
        ("register", "write", "3", "4", "returns a different value than was written"),
        ("kv", "cas", "[1,2]", "[1,3]", "returns a different value than was written"),
        ("porcupine-kv", "read", "null", "[\"x\"]", "is not a string"),
        ("lock", "acquire", "null", "1.5", "is not a whole number"),
        ("lock", "acquire", "null", "\"3\"", "is not a whole number"),
        ("append", "txn", r#"[["r","x",null]]"#, "7", "is not a list of micro-operations"),
        ("append", "txn", r#"[["r","x",null]]"#, "[]", "answers 0 micro-operations, not 1"),
        (
            "append",
            "txn",
            r#"[["r","x",null]]"#,
            r#"[["r","y",[]]]"#,
            r#"answers ["r","y",[]], which is not its micro-operation 1"#,
        ),
        (
            "append",
            "txn",
            r#"[["r","x",null]]"#,
            r#"[["r","x",3]]"#,
            "reads 3, which is not a list",
        ),
    ] {
        let judged = judge(workload, &[Ok(f, input, answer)]);
        let is_transaction = f == "txn";
        let begins = if is_transaction {
            "invalid: read key x → "
        } else {
            "invalid: no order of the operations"
        };
        assert!(judged.starts_with(begins), "{judged}");
        assert!(judged.contains(&format!(" → {answer} (c0 → n1) {why}.")), "{judged}");
    }
}

/// Some systems answer null instead of an empty list or 0, or 5.0 instead of 5. These answers are
/// valid.
#[test]
fn other_ways_to_say_the_same_are_right() {
    let right: &[(&str, &[Line])] = &[
        ("set", &[Ok("read", "null", "null"), Ok("add", "4", "true")]),
        ("set", &[Ok("add", "4", "4"), Ok("contains", "4", "1"), Ok("contains", "5", "0")]),
        ("counter", &[Ok("read", "null", "null"), Ok("add", "5", "5"), Ok("read", "null", "5.0")]),
        ("porcupine-kv", &[Ok("read", "null", "null"), Ok("write", "\"x\"", "\"ok\"")]),
        ("append", &[Ok("txn", r#"[["r","x",null]]"#, r#"[["r","x",null]]"#)]),
        ("append", &[Ok("txn", r#"[["append","x",1]]"#, "null")]),
        ("lock", &[Ok("acquire", "null", "true")]),
    ];
    for (workload, lines) in right {
        let judged = judge(workload, lines);
        assert!(judged.starts_with("valid"), "{judged}");
    }
}

/// The second write has an impossible answer, so its outcome counts as unknown and 2 may be read. Nothing wrote 7, so
/// the last read is another violation.
#[test]
fn an_impossible_answer_hides_no_other_violation() {
    let lines = [
        Ok("write", "1", "1"),
        Ok("write", "2", "9"),
        Ok("read", "null", "2"),
        Ok("read", "null", "7"),
    ];
    let judged = judge("register", &lines);
    for sentence in [
        "[2] write 2 → 9 (c1 → n1) returns a different value than was written.",
        "read → 7 (c3 → n1) cannot follow",
    ] {
        assert!(judged.contains(sentence), "{judged}");
    }

    let judged = judge("register", &lines[..3]);
    assert_eq!(judged.matches("cannot follow").count(), 0, "{judged}");
}

#[test]
fn a_missing_id_and_an_element_twice_in_a_growing_set_are_violations() {
    let judged = judge("unique-ids", &[Ok("generate", "null", "null")]);
    assert!(judged.starts_with("invalid") && judged.ends_with("is not an id."), "{judged}");
    let twice = |add| [Ok(add, "1", "1"), Ok("read", "\"final\"", "[1,1]")];
    let judged = read("g-set", &twice("add")).unwrap();
    assert!(judged.violations[0].sentences[0].ends_with("shows 1 twice."), "{judged:?}");
    assert!(judge("broadcast", &twice("broadcast")).starts_with("valid"));
}
