//! The verdicts and proofs of the models that are not levels.

use super::{Txn, history, judge};
use checker::Verdict::{self, Invalid, Unknown, Valid};
use history::History;
use workloads::by_name;

/// Builds a history of transactions that run one after the other, each given by its process and its answer. The reads
/// of process 9 are final.
fn serial(workload: &str, model: &str, answers: &[(u64, &'static str)]) -> History {
    let txn = |(at, &(process, answer)): (u64, &(u64, _))| -> Txn {
        (
            process,
            2 * at,
            2 * at + 1,
            if process == 9 { r#"[["r","x","final"]]"# } else { answer },
            answer,
        )
    };
    history(
        workload,
        &format!(",\"consistency\":\"{model}\""),
        &Vec::from_iter((0..).zip(answers).map(txn)),
    )
}

/// Returns the verdict and its sentences, and checks that a counterexample is invalid on its own.
fn told(history: &History) -> (Verdict, String) {
    let judgement = judge(history).judgement;
    let workload = by_name(&history.header.workload).expect("a workload");
    for violation in &judgement.violations {
        assert!(
            workload.excerpt(history, &violation.operations.iter().copied().collect()).is_some()
        );
    }
    (
        judgement.ruling,
        judgement.violations.iter().map(|violation| violation.sentences.join(" ")).collect(),
    )
}

#[test]
fn the_order_of_reads_matters_to_monotonic_atomic_view() {
    let both = r#"[["append","x",1],["append","y",1]]"#;
    let reading = |read| serial("append", "monotonic-atomic-view", &[(0, both), (1, read)]);
    assert_eq!(told(&reading(r#"[["r","y",[]],["r","x",[1]]]"#)).0, Valid);
    let mut history = reading(r#"[["r","x",[1]],["r","y",[]]]"#);
    let (verdict, text) = told(&history);
    assert_eq!(verdict, Invalid);
    assert!(
        text.contains(
            "T2 should have seen T1's write, but did not. In short: monotonic-atomic-view promises"
        ),
        "{text}"
    );
    // The file no longer says which read came first.
    history.operations[1].input.as_array_mut().unwrap().reverse();
    assert_eq!(judge(&history).judgement.ruling, Unknown);
}

#[test]
fn a_proof_about_a_session_gives_the_order_of_the_writes() {
    let [one, two] = [r#"[["r","x",1]]"#, r#"[["r","x",2]]"#];
    let steps =
        [(0, r#"[["w","x",1]]"#), (0, r#"[["w","x",2]]"#), (0, one), (1, one), (1, two), (1, one)];
    for (model, expected) in [
        (
            "read-your-writes",
            "That is newer than T1's 1, because T1 and T2 were run one after the other",
        ),
        ("monotonic-reads", "If 2 took effect on key x before 1: T4 read key x as 2"),
        ("session-serializable", "G-single-item-process"),
    ] {
        let (verdict, text) = told(&serial("rw-register", model, &steps));
        assert!(verdict == Invalid && text.contains(expected), "{model}: {text}");
    }
}

#[test]
fn a_value_that_was_written_twice_never_passes() {
    let steps = [(0, r#"[["w","x",1]]"#), (1, r#"[["w","x",1]]"#), (2, r#"[["r","x",1]]"#)];
    for model in ["prefix", "pram"] {
        assert_eq!(told(&serial("rw-register", model, &steps)).0, Unknown, "{model}");
    }
}

#[test]
fn eventual_consistency_needs_final_reads_that_agree() {
    let all = r#"[["r","x",[1,2]]]"#;
    let swapped = r#"[["r","x",[2,1]]]"#;
    let short = r#"[["r","x",[1]]]"#;
    let start = [(0, r#"[["append","x",1]]"#), (0, r#"[["append","x",2]]"#), (0, swapped)];
    for (end, expected) in [
        // Client 9 makes final reads. Only these must agree, in order and in length.
        (&[(9, all), (9, all)][..], Valid),
        (&[(9, all), (9, swapped)], Invalid),
        (&[(9, all), (9, short)], Invalid),
        // An append came between the final reads.
        (&[(9, all), (0, r#"[["append","x",3]]"#), (9, r#"[["r","x",[1,2,3]]]"#)], Valid),
        // A repeated element is wrong in any read.
        (&[(0, r#"[["r","x",[1,1]]]"#), (9, all), (9, all)], Invalid),
        // There are no final reads.
        (&[(1, all), (1, all)], Unknown),
    ] {
        assert_eq!(
            told(&serial("append", "eventual", &[&start, end].concat())).0,
            expected,
            "{end:?}"
        );
    }

    let steps = [(0, r#"[["w","x",1]]"#), (9, r#"[["r","x",1]]"#), (9, r#"[["r","x",null]]"#)];
    let (_, text) = told(&serial("rw-register", "eventual", &steps));
    assert!(
        text.starts_with(
            "Two final reads of key x disagree: T2 found 1 where T3 found the initial value."
        ),
        "{text}"
    );
}
