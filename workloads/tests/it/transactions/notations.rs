//! Tests files that leave something open: a guess must neither accuse a correct system nor hide a wrong answer.

use super::{Txn, history, judge, level_verdict, verdict};
use crate::options;
use checker::Verdict;
use history::History;
use workloads::by_name;

fn serial(workload: &str, header: &str, steps: &[(&'static str, &'static str)]) -> History {
    let txn = |(at, &(asked, answered))| (at, 2 * at, 2 * at + 1, asked, answered);
    history(workload, header, &(0..).zip(steps).map(txn).collect::<Vec<Txn>>())
}

const WRITE: (&str, &str) = (r#"[["w","x",1]]"#, r#"[["w","x",1]]"#);

#[test]
fn a_read_may_be_invoked_without_null_but_not_completed() {
    let short = r#"[["r","x"]]"#;
    for (answer, expected) in
        [(r#"[["r","x",1]]"#, Verdict::Valid), (r#"[["r","x",null]]"#, Verdict::Invalid)]
    {
        assert_eq!(
            judge(&serial("rw-register", "", &[WRITE, (short, answer)])).judgement.ruling,
            expected
        );
    }
    let history = serial("rw-register", "", &[WRITE, (short, short)]);
    let refusal = by_name("rw-register").unwrap().judge(&history, &options()).unwrap_err();
    assert!(refusal.to_string().contains("without a result"), "{refusal}");
}

#[test]
fn the_order_of_an_answer_is_a_notation_unless_it_decides_the_verdict() {
    let other_key = r#"[["w","y",2],["r","x",null]]"#;
    let same_key = r#"[["w","x",2],["r","x",null]]"#;
    let in_order = (r#"[["w","z",3],["r","z",null]]"#, r#"[["w","z",3],["r","z",3]]"#);
    let only_read = (in_order.0, r#"[["r","z",3]]"#);
    let sorted = (
        r#"[["w","y",5],["w","x",2],["r","x",null],["r","y",null]]"#,
        r#"[["r","x",1],["w","x",2],["r","y",null],["w","y",5]]"#,
    );
    for (steps, expected, words) in [
        // The recorder may sort its answers, unless another answer keeps its order.
        (vec![sorted], Verdict::Unknown, "invocations, not"),
        (vec![sorted, in_order], Verdict::Invalid, "answers"),
        // The order across keys does not matter here.
        (vec![(other_key, r#"[["r","x",1],["w","y",2]]"#)], Verdict::Valid, ""),
        (vec![(other_key, r#"[["r","x",1],["w","y",2]]"#), in_order], Verdict::Valid, ""),
        // A stale read or another written value is wrong in any order.
        (vec![(other_key, r#"[["r","x",null],["w","y",2]]"#)], Verdict::Invalid, "G-single"),
        (vec![(other_key, r#"[["r","x",1],["w","y",9]]"#)], Verdict::Invalid, "answers"),
        // On one key, the order decides whether the read is right.
        (vec![(same_key, r#"[["r","x",1],["w","x",2]]"#)], Verdict::Unknown, "invocations, not"),
        (vec![(same_key, r#"[["r","x",2],["w","x",2]]"#)], Verdict::Unknown, "completions, not"),
        // This read is wrong in both orders.
        (vec![(same_key, r#"[["r","x",null],["w","x",2]]"#)], Verdict::Invalid, "not strict"),
        // Another answer keeps its order and its writes, so the recorder has no such habit.
        (vec![(same_key, r#"[["r","x",1],["w","x",2]]"#), in_order], Verdict::Invalid, "answers"),
        (vec![(other_key, r#"[["r","x",1]]"#), in_order], Verdict::Invalid, "answers 1"),
    ] {
        let judged = judge(&serial("rw-register", "", &[&[WRITE], &steps[..]].concat())).judgement;
        assert!(
            judged.ruling == expected && judged.message.contains(words),
            "{steps:?}: {judged:?}"
        );
    }

    let without_writes = [(WRITE.0, "[]"), (other_key, r#"[["r","x",1]]"#), only_read];
    assert_eq!(judge(&serial("rw-register", "", &without_writes)).judgement.ruling, Verdict::Valid);
    let run = serial("rw-register", r#","seed":"7""#, &without_writes);
    assert_eq!(
        judge(&run).judgement.ruling,
        Verdict::Invalid,
        "a run records what the system said"
    );
}

#[test]
fn an_unstated_start_does_not_bury_a_write_skew() {
    let writes = [r#"[["r","x",null],["w","y",1]]"#, r#"[["r","y",null],["w","x",2]]"#];
    let appends = [r#"[["r","x",null],["append","y",1]]"#, r#"[["r","y",null],["append","x",2]]"#];
    for (workload, asked, answers) in [
        ("rw-register", writes, [r#"[["r","x",0],["w","y",1]]"#, r#"[["r","y",0],["w","x",2]]"#]),
        (
            "rw-register",
            writes,
            [r#"[["r","x",10],["w","y",1]]"#, r#"[["r","y","a"],["w","x",2]]"#],
        ),
        (
            "append",
            appends,
            [r#"[["r","x",[7]],["append","y",1]]"#, r#"[["r","y",[7]],["append","x",2]]"#],
        ),
    ] {
        let transactions = [(0, 0, 5, asked[0], answers[0]), (1, 1, 6, asked[1], answers[1])];
        let open = history(workload, "", &transactions);
        let found = verdict(&open);
        assert_eq!(
            found.isolation.judgement.message,
            "not strict-serializable: transactions missed each other's writes (G2-item)"
        );
        assert_eq!(level_verdict(&found.isolation, "snapshot-isolation"), Verdict::Valid);
        assert!(found.warnings[0].contains("the verdict assumes"), "{:?}", found.warnings);
        let part = by_name(workload).unwrap().excerpt(&open, &[0, 1].into()).unwrap();
        assert_eq!(judge(&part).judgement.message, found.isolation.judgement.message);
        let stated = judge(&history(workload, r#","initial":null"#, &transactions));
        assert!(stated.judgement.message.contains("unwritten-value"), "{stated:?}");
    }
}

#[test]
fn a_start_value_may_be_written_again() {
    let steps = [
        (r#"[["r","x"],["r","y"]]"#, r#"[["r","x",10],["r","y",20]]"#),
        (r#"[["w","x",10]]"#, r#"[["w","x",10]]"#),
    ];
    let found = verdict(&serial("rw-register", "", &steps));
    assert_eq!(found.warnings, [""; 0], "no anomaly remains if the keys held 10 and 20");
}

#[test]
fn an_invented_value_is_not_taken_for_the_start() {
    let late = judge(&serial("rw-register", "", &[WRITE, (r#"[["r","x"]]"#, r#"[["r","x",99]]"#)]));
    assert_eq!(level_verdict(&late, "read-uncommitted"), Verdict::Invalid);

    let both = r#"[["r","x",null],["r","y",null]]"#;
    for answers in [
        // A key has two values that no transaction wrote, or only one key has such a value.
        [r#"[["r","x",0],["r","y",0]]"#, r#"[["r","x",99],["r","y",0]]"#],
        [r#"[["r","x",99],["r","y",0]]"#, r#"[["r","x",0],["r","y",0]]"#],
        [r#"[["r","x",null],["r","y",99]]"#, r#"[["r","x",null],["r","y",99]]"#],
    ] {
        let judged = judge(&serial("rw-register", "", &answers.map(|answer| (both, answer))));
        assert!(judged.judgement.violations[0].sentences[0].contains("99"), "{judged:?}");
    }

    for (answer, expected) in [
        // Both lists may have begun with 7.
        (r#"[["r","x",[7]],["r","y",[7]]]"#, Verdict::Unknown),
        // Only one list has the 7.
        (r#"[["r","x",[7]],["r","y",[]]]"#, Verdict::Invalid),
    ] {
        assert_eq!(judge(&serial("append", "", &[(both, answer)])).judgement.ruling, expected);
    }
}

#[test]
fn an_excerpt_may_lack_the_writers_of_what_it_reads() {
    let skew = [
        "[:r :a [4 6]] [:append :b 1]",
        "[:r :b [9]] [:append :a 2]",
        "[:r :a [4 6 2]] [:r :b [9 1]]",
    ];
    let lost = ["[:r :a 10] [:w :a 1]", "[:r :a 10] [:w :a 2]", "[:r :a 30]"];
    let skew_from_start = ["[:r :a 10] [:w :b 1]", "[:r :b 10] [:w :a 2]"];
    for (transactions, expected) in [
        // An anomaly among the transactions of the excerpt counts. An unwritten value alone does not.
        (&skew[..], Verdict::Invalid),
        (&skew[..1], Verdict::Unknown),
        (&lost[..], Verdict::Invalid),
        (&lost[..2], Verdict::Invalid),
        (&lost[1..], Verdict::Unknown),
        (&skew_from_start[..], Verdict::Invalid),
    ] {
        let lines = transactions.iter().map(|steps| format!("{{:type :ok, :value [{steps}]}}\n"));
        let text = lines.collect::<Vec<_>>().concat();
        let options = history::ForeignOptions::new(history::Format::Edn);
        let mut excerpt = history::read_foreign(text.as_bytes(), &options).unwrap();
        let judged = judge(&excerpt).judgement;
        assert_eq!(judged.ruling, expected, "{text}{judged:?}");
        assert!(!judged.message.contains("unwritten-value"), "{text}{judged:?}");
        excerpt.initial_assumed = false;
        assert_eq!(judge(&excerpt).judgement.ruling, Verdict::Invalid, "{text}");
    }
}
