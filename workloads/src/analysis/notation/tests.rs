//! For each workload, answers in another notation, and one wrong answer among usual ones.

use super::{Notation, client_notation, misspelled_mismatches, notation};
use crate::by_name;
use crate::promise::tests::{Line, Line::*, history, options};
use checker::Verdict;
use history::Outcome;

fn guessed(workload: &str, lines: &[Line]) -> Option<Notation> {
    let mut history = history(workload, lines);
    history.workload_assumed = true;
    notation(by_name(workload).expect("listed"), &history)
}

#[test]
fn a_form_is_a_notation_only_if_every_answer_has_it_and_the_workload_is_a_guess() {
    let write = Ok("write", "1", "1");
    let add = Ok("add", "1", "1");
    let enqueue = Ok("enqueue", "1", "1");
    let send = Ok("send", "1", "0");
    let grant = Ok("grant", r#"{"ttl_ms":9}"#, "1");
    let changes = r#"{"through":1,"changes":[[1,"",1]]}"#;
    let transfer = Ok("transfer", r#"{"from":1,"to":2,"amount":5}"#, "null");
    let append = Ok("txn", r#"[["append",1,1]]"#, "null");
    let put = Ok("txn", r#"[["w",1,1]]"#, "null");
    let read = r#"[["r",1,null]]"#;
    let steps = Ok("send", r#"[["send",1,1]]"#, r#"[["send",1,[0,1]]]"#);

    // A row has an operation that comes first, and then a call with an answer in an odd and in the usual form.
    for (workload, first, f, input, odd, usual) in [
        ("register", write, "read", "null", r#"{"value":1}"#, "7"),
        ("register", write, "read", "null", r#""1""#, "1"),
        ("kv", write, "read", "null", "1.5", "1"),
        ("register", Ok("read", "null", "null"), "write", "1", "17", "1"),
        ("porcupine-kv", Ok("append", r#""a""#, "null"), "read", "null", r#"["a"]"#, r#""b""#),
        ("set", add, "read", "null", r#"[{"id":1}]"#, "[2]"),
        (
            "append",
            Ok("txn", read, read),
            "txn",
            r#"[["append",1,1]]"#,
            r#"[["append",1,[1]]]"#,
            r#"[["append",1,1]]"#,
        ),
        ("set", add, "contains", "1", r#""yes""#, "false"),
        ("g-set", add, "read", "null", r#"["1"]"#, "[1]"),
        ("broadcast", Ok("broadcast", "1", "1"), "read", "null", r#"{"seen":[1]}"#, "[1]"),
        ("queue", enqueue, "dequeue", "null", r#"{"body":1}"#, "1"),
        ("queue", enqueue, "drain", "null", "1", "[1]"),
        ("lock", Ok("release", "null", "null"), "acquire", "null", r#""3""#, "3"),
        ("lock", grant, "acquire", r#"{"lease":1}"#, r#""3""#, "3"),
        ("lock", grant, "renew", r#"{"lease":1}"#, "1", "false"),
        ("lock", grant, "read", "null", r#"{"token":3,"value":"1"}"#, r#"{"token":3,"value":1}"#),
        ("counter", add, "read", "null", r#""1""#, "7"),
        ("kafka", send, "list_committed_offsets", r#"[""]"#, r#"{"":"0"}"#, r#"{"":0}"#),
        ("watch", write, "watch", r#"{"from":1}"#, r#"{"through":1,"changes":[{}]}"#, changes),
        ("bank", transfer, "read", "null", r#"{"1":"5"}"#, r#"{"1":5}"#),
        ("bank", transfer, "read", "null", r#"[{"id":1,"balance":5}]"#, "[5]"),
        ("kafka", send, "poll", r#"{"":0}"#, r#"{"":[1]}"#, r#"{"":[[0,1]]}"#),
        ("kafka", steps, "poll", r#"[["poll"]]"#, r#"[["poll",[1]]]"#, r#"[["poll",{}]]"#),
        (
            "kafka",
            Info("poll", r#"[["poll"]]"#),
            "send",
            r#"[["send",1,5]]"#,
            r#"[["send",1,0]]"#,
            r#"[["send",1,[0,5]]]"#,
        ),
        ("append", append, "txn", read, r#"[["r",1,"1"]]"#, r#"[["r",1,[1]]]"#),
        ("append", append, "txn", read, "[[1]]", r#"[["r",1,[1]]]"#),
        ("rw-register", put, "txn", read, r#"[["r",1,[1]]]"#, r#"[["r",1,1]]"#),
        ("echo", Info("echo", "1"), "echo", "1", r#"{"body":1}"#, "2"),
        ("unique-ids", Info("generate", "null"), "generate", "null", "null", "2"),
    ] {
        let odd = Ok(f, input, odd);
        let usual = Ok(f, input, usual);
        assert!(guessed(workload, &[first, odd, odd]).is_some(), "{workload}: {odd:?}");
        assert!(guessed(workload, &[first, odd, usual]).is_none(), "{workload}: {usual:?}");
        let stated = history(workload, &[first, odd, odd]);
        assert!(notation(by_name(workload).expect("listed"), &stated).is_none(), "{workload}");
    }
}

#[test]
fn the_other_answers_are_judged_without_the_notation() {
    let remainder = |workload, lines: &[Line]| {
        let rest = guessed(workload, lines).expect("a notation").remainder?;
        Some(by_name(workload)?.judge(&rest, &options()).expect("its operations").ruling)
    };
    let register = |read| {
        remainder(
            "register",
            &[Ok("write", "1", "71"), Ok("write", "2", "72"), Ok("read", "null", read)],
        )
    };
    assert_eq!(register("2"), Some(Verdict::Valid));
    assert_eq!(register("1"), Some(Verdict::Invalid));
    assert_eq!(register("72"), None, "the answer of a write may be its value");
    let lost = [Ok("write", "1", "1"), Ok("read", "null", "[1]"), Ok("read", "null", "null")];
    assert_eq!(remainder("register", &lost), Some(Verdict::Invalid));
    let enqueue = Ok("enqueue", "1", "1");
    let empty = Ok("dequeue", "null", r#""empty""#);
    let dequeue = Ok("dequeue", "null", "1");
    assert_eq!(remainder("queue", &[enqueue, dequeue, empty]), Some(Verdict::Valid));
    assert_eq!(remainder("queue", &[enqueue, empty, dequeue]), Some(Verdict::Invalid));
}

#[test]
fn a_counter_may_answer_with_a_row_and_an_acquire_with_its_argument() {
    let add = Ok("add", "1", "1");
    let read = Ok("read", "null", "[2]");
    assert!(guessed("set", &[add, add, read]).is_some());
    assert!(guessed("set", &[add, Ok("add", "2", "2"), read]).is_none());
    let with_sum =
        |first, sum| guessed("set", &[Ok("add", first, first), add, Ok("read", "null", sum)]);
    assert!(with_sum("5", "[6]").is_some());
    assert!(with_sum("5", "[7]").is_none(), "neither a set nor a counter gives this");
    assert!(with_sum("0", "[1]").is_none(), "a set has lost 0");
    assert!(guessed("lock", &[Ok("acquire", r#""me""#, r#""me""#)]).is_none());
}

#[test]
fn arguments_may_name_keys() {
    let writes = [Ok("write", "[1,5]", "null"), Ok("write", "[2,6]", "null")];
    for (rest, is_keyed) in [
        // Each argument begins with what looks like a key.
        ([Ok("read", "1", "[1,5]"), Ok("read", "2", "[2,6]")], true),
        ([Ok("cas", "[1,[5,7]]", "[1,[5,7]]"), Ok("cas", "[2,[6,7]]", "[2,[6,7]]")], true),
        // These reads name no key, so the pairs may be values.
        ([Ok("read", "null", "[1,5]"), Ok("read", "null", "[2,6]")], false),
        ([Ok("read", "[1,5]", "[1,5]"), Ok("read", "[2,6]", "[2,6]")], false),
    ] {
        assert_eq!(guessed("register", &[writes, rest].concat()).is_some(), is_keyed, "{rest:?}");
    }
}

#[test]
fn a_misspelled_mismatch_matters_only_if_it_hides_a_violation() {
    let hidden = |from, spelling: &str| {
        let mut history = history("kv", &[Ok("write", "3", "3"), Fail("cas", from)]);
        let Outcome::Fail { error, .. } = &mut history.operations[1].outcome else { panic!() };
        *error = Some(spelling.into());
        misspelled_mismatches(by_name("kv").expect("listed"), &history, &options()).is_some()
    };

    for spelling in ["Mismatch", "MISMATCH", ":mismatch", "cas_mismatch", "mismatch: found 4"] {
        assert!(hidden("[3,5]", spelling) && !hidden("[4,5]", spelling), "{spelling}");
    }
    assert!(!hidden("[3,5]", "overloaded"), "this error does not resemble `mismatch`");
}

#[test]
fn a_client_program_is_blamed_only_for_a_form_that_every_answer_has() {
    let blamed = |reads: [&'static str; 2]| {
        let lines =
            [Ok("add", "1", "1"), Ok("read", "null", reads[0]), Ok("read", "null", reads[1])];
        let found =
            client_notation(by_name("counter").expect("listed"), &history("counter", &lines));
        found.map(|found| found.alternatives.message)
    };
    let expected = "the client program is probably wrong: no answer of `read` has the expected form, a whole number";
    assert_eq!(blamed([r#""1""#, r#""1""#]).as_deref(), Some(expected));
    assert_eq!(blamed([r#""1""#, "1"]), None, "one answer has the expected form");
}
