//! Small histories with the verdict and the words that each model gives them.

use crate::promise::tests::options;
use crate::{RegisterHistory, TransactionVerdict, alternatives, by_name};
use checker::Verdict::{self, Invalid, Unknown, Valid};
use checker::registers::Model;
use history::{Event, Header, History, Order};
use serde_json::{Value, json};

/// Reads operations such as `0 write x 1`, one after the other. The words `info`, `fail`, `final`,
/// `mismatch` and a node may follow.
fn history(model: &str, script: &str) -> History {
    let mut events = Vec::new();
    for line in script.split(';') {
        let words: Vec<&str> = line.split_whitespace().collect();
        let [process, value] = [0, 3].map(|at| serde_json::from_str::<Value>(words[at]).unwrap());
        let option = |known: &[&str]| words[4..].iter().copied().find(|word| known.contains(word));
        let input = if words[1] == "read" { json!(option(&["final"])) } else { value.clone() };
        let end = option(&["info", "fail"]).map_or(("ok", value), |kind| (kind, input.clone()));
        for (kind, value) in [("invoke", input), end] {
            let event = json!({"index": events.len(), "time": events.len() * 10, "process": process,
                "type": kind, "f": words[1], "key": words[2], "value": value, "node": option(&["n1", "n2"]),
                "error": if kind == "fail" { option(&["mismatch"]) } else { None }});
            events.push(serde_json::from_value::<Event>(event).unwrap());
        }
    }
    let header = Header { consistency: Some(model.to_owned()), ..Header::new("kv") };
    History::from_events(header, events, Order::Time).unwrap()
}

fn judge(history: &History) -> TransactionVerdict {
    by_name("kv").unwrap().judge_transactions(history, &options()).unwrap().unwrap()
}

fn verdict_of(model: &str, script: &str) -> Verdict {
    judge(&history(model, script)).isolation.judgement.ruling
}

/// Returns the headline and the proof, which the counterexample alone must repeat.
fn told(model: &str, script: &str) -> String {
    let whole = history(model, script);
    let verdict = judge(&whole);
    let violation = &verdict.isolation.judgement.violations[0];
    let alone =
        crate::promise::select(&whole, |operation| violation.operations.contains(&operation.index));
    assert_eq!(judge(&alone).summaries, verdict.summaries);
    format!("{}. {}", verdict.summaries[0].headline, violation.sentences.join(" "))
}

const REPLY_WITHOUT_POST: &str = "0 write x 1; 1 read x 1; 1 write y 2; 2 read y 2; 2 read x null";
const TWO_ORDERS: &str = "0 write x 1; 1 write x 2; 0 read x 2; 1 read x 1";

#[test]
fn the_table_names_the_weakest_model_that_each_classic_anomaly_violates() {
    for (script, weakest, strongest) in [
        // A row has the weakest violated model and the strongest that holds. Here a client misses its own write.
        ("0 write x 1; 0 write x 2; 0 read x 1", "read-your-writes", "writes-follow-reads"),
        // A client loses sight of a value that it has read.
        ("0 write x 1 info; 1 read x 1; 1 read x null", "monotonic-reads", "read-after-write"),
        // A client sees the second write of another, but not the first.
        (
            "0 write x 1; 0 write y 2; 1 read y 2; 1 read x null",
            "monotonic-writes",
            "writes-follow-reads",
        ),
        (REPLY_WITHOUT_POST, "writes-follow-reads", "pram"),
        (TWO_ORDERS, "read-after-write", "causal"),
        // A client reads an older write in place of its own.
        ("0 write x 1; 1 write x 2; 1 read x 1", "read-after-write", "sequential"),
        // Two compare-and-sets succeed from the same value.
        (
            "0 write x 1; 1 cas x [1,2] info; 2 cas x [1,3]; 3 read x 2",
            "sequential",
            "read-after-write",
        ),
        // The final reads disagree.
        ("0 write x 1; 1 read x 1 final; 2 read x null final", "eventual", "ordered-sequential"),
    ] {
        let history = history("linearizable", script);
        let (levels, proof) =
            RegisterHistory::new(by_name("kv").unwrap(), &history).unwrap().models(&options());
        assert_eq!(proof.unwrap().level, weakest, "{script}");
        assert_eq!(
            levels.iter().find(|result| result.ruling == Valid).unwrap().level,
            strongest,
            "{script}"
        );
        for row in levels {
            assert_eq!(verdict_of(row.level, script), row.ruling, "{} {script}", row.level);
        }
    }
}

#[test]
fn a_proof_speaks_of_the_operations() {
    assert_eq!(
        told("causal", REPLY_WITHOUT_POST),
        "c2 read null from key x after it had seen an effect of the newer 1. \
         c0's write x = 1 was seen by c1's read x → 1. c1's read x → 1 came before its write y = 2. \
         c1's write y = 2 was seen by c2's read y → 2. c2's read y → 2 came before its read x → null. \
         So null is older than 1, and c2 had to find 1 or a newer value."
    );

    for (model, script, part) in [
        (
            "sequential",
            TWO_ORDERS,
            "If 1 took effect on key x before 2: c1's write 2 came before its read → 1.",
        ),
        (
            "sequential",
            TWO_ORDERS,
            "If 2 took effect on key x before 1: c0's write 1 came before its read → 2.",
        ),
        (
            "pram",
            "0 write x 1 fail; 1 read x 1",
            "Only c0's write 1 has the value 1. That is recorded as `fail`",
        ),
        ("causal", "0 write x 1; 1 read x null final", "write of 1 is missing at the end"),
        (
            "read-after-write",
            "0 delete x null; 0 write x 1; 1 read x null",
            "written more than once",
        ),
        ("read-after-write", "0 read x 1; 1 write x 1", "before that value was written"),
    ] {
        assert!(told(model, script).contains(part), "{}", told(model, script));
    }
}

#[test]
fn a_client_that_moves_or_gets_no_answer_accuses_nobody() {
    for (script, expected) in [
        // The client misses its own write on the same node.
        ("0 write x 1 n1; 0 read x null n1", Invalid),
        // The client has moved to another node, which may lag.
        ("0 write x 1 n1; 0 read x null n2", Unknown),
        // Another client may read an old value.
        ("0 write x 1 n1; 0 read x 1 n2; 1 read x null n2", Valid),
        // An unanswered write may take effect late.
        ("0 write x 1 info; 1 write x 2; 1 read x 2; 1 read x 1", Valid),
        // One final read has no answer, so its node may have the write.
        ("0 write x 1; 1 read x null final n1; 2 read x null final n2 info", Valid),
    ] {
        assert_eq!(verdict_of("ordered-sequential", script), expected, "{script}");
    }
}

#[test]
fn only_final_reads_must_have_converged() {
    for (end, expected) in [
        ("2 read x 1 final n1; 3 read x 1 final n2", Valid),
        // The final reads disagree.
        ("2 read x 1 final n1; 3 read x 2 final n2", Invalid),
        // One final read has no answer.
        ("2 read x 1 final n1; 3 read x 1 final n2 info", Unknown),
        // Reads that are not final may disagree, as long as the last read of each node agrees.
        ("2 read x 1 n1; 3 read x 2 n2", Unknown),
        ("2 read x 1 n1; 3 read x 2 n2; 4 read x 2 n1", Valid),
        // A write follows the last read.
        ("2 read x 1; 3 write x 3; 4 read y null", Unknown),
        // The final reads have different keys.
        ("2 read x 1 final n1; 3 read y null final n2", Unknown),
        // The unanswered write may have arrived between the final reads.
        ("2 write x 3 info; 3 read x 3 final n1; 4 read x 2 final n2", Unknown),
    ] {
        assert_eq!(
            verdict_of("eventual", &format!("0 write x 1; 1 write x 2; {end}")),
            expected,
            "{end}"
        );
    }
}

#[test]
fn a_node_that_lags_at_the_end_is_a_warning_if_the_model_allows_it() {
    let verdict =
        judge(&history("sequential", "0 write x 1; 1 read x 1 final; 2 read x null final"));
    assert_eq!(verdict.isolation.judgement.ruling, Valid);
    assert!(verdict.warnings[0].starts_with("the final reads violate eventual"), "{verdict:?}");
}

#[test]
fn an_isolation_level_takes_each_operation_for_a_transaction() {
    let script = "0 write x 1; 0 cas x [1,2]; 0 read x 1";
    assert_ne!(verdict_of("serializable", &format!("{script}; 0 delete x null")), Invalid);
    assert_eq!(
        verdict_of("strong-session-serializable", "0 write x 1 n1; 0 read x null n2"),
        Valid
    );
    assert_eq!(verdict_of("serializable", script), Valid);
    assert_eq!(verdict_of("strong-session-serializable", script), Invalid);
    let lost_update = "0 write x 1; 1 cas x [1,2]; 2 cas x [1,3]";
    assert_eq!(verdict_of("read-committed", lost_update), Valid);
    assert_eq!(verdict_of("snapshot-isolation", lost_update), Invalid);
}

#[test]
fn a_late_read_may_show_an_initial_value_that_the_file_does_not_state() {
    let hint = |script| {
        let history = History { initial_assumed: true, ..history("causal", script) };
        let judged = judge(&history).isolation.judgement;
        Some(alternatives(by_name("kv")?, &history, &judged, &options())?.hints.remove(0))
    };
    assert!(hint("0 write x 1; 1 read x 0").unwrap().starts_with("`--initial 0`"));
    assert_eq!(
        hint("0 write x 1; 0 read x 0"),
        None,
        "the client had overwritten any initial value itself"
    );
}

#[test]
fn staleness_is_measured_from_the_first_missed_write() {
    let script =
        "0 write x 1; 0 write x 2; 0 write x 3; 1 read x null; 1 read x 1; 1 read x 3; 2 read x 2";
    let history = history("sequential", script);
    let found = RegisterHistory::new(by_name("kv").unwrap(), &history).unwrap().staleness();
    let expected = json!({"reads": 4, "stale": 3, "median_ns": 50, "worst_ns": 70, "median_versions": 2, "worst_versions": 3});
    assert_eq!(json!(found), expected);
}

#[test]
fn a_lost_write_passes_no_model_in_silence() {
    let writes = "0 write x 1; 0 write x 2; 0 write y 7; 1 read y 7; 1 write x 3";
    let levels = ["read-committed", "serializable", "strong-session-serializable"];
    for last in [1, 2] {
        let script = format!("{writes}; 2 read x 1 final n1; 3 read x {last} final n2");
        for model in Model::ALL.iter().map(|model| model.name()).chain(levels) {
            let judged = judge(&history(model, &script)).isolation.judgement;
            assert!(judged.ruling == Invalid || judged.message.contains("lost"), "{judged:?}");
        }
        assert!(told("causal", &script).contains("is missing at the end"));
        assert_eq!(verdict_of("strong-session-serializable", &script), Invalid);
        assert_eq!(verdict_of("pram", &script), Valid);
    }

    let lagging = format!("{writes}; 2 read x 1 final n1; 3 read x 3 final n2");
    assert_eq!(
        judge(&history("causal", &lagging)).isolation.judgement.message,
        "causal holds on 2 keys"
    );
}

#[test]
fn a_refused_compare_and_set_found_another_value() {
    let own = "0 write x 1; 0 cas x [1,2] fail mismatch";
    let foreign = "1 write x 1; 0 cas x [1,2] fail mismatch";
    let unwritten = "0 cas x [null,2] fail mismatch; 0 read x null";
    for model in Model::ALL.iter().filter(|model| **model != Model::Eventual) {
        let is_invalid = |script| verdict_of(model.name(), script) == Invalid;
        assert_eq!(is_invalid(own), model.implies(Model::ReadYourWrites), "{model:?}");
        assert_eq!(is_invalid(foreign), *model == Model::ReadAfterWrite, "{model:?}");
        assert!(is_invalid(unwritten) && !is_invalid("0 write x 1; 0 cas x [1,2] fail"));
    }

    for (level, expected) in [
        // The columns are `own`, `foreign` and `unwritten`. Without sessions, the cas may precede the write.
        ("serializable", [Valid, Valid, Invalid]),
        // A session must see its own write.
        ("strong-session-serializable", [Invalid, Valid, Invalid]),
        // Real time orders the write of the other client too.
        ("strong-snapshot-isolation", [Invalid; 3]),
    ] {
        assert_eq!(
            [own, foreign, unwritten].map(|script| verdict_of(level, script)),
            expected,
            "{level}"
        );
    }

    let headline =
        "c0 was refused a compare-and-set from 1 on key x after it had written 1 itself.";
    assert!(told("sequential", own).starts_with(headline));
}

#[test]
fn a_delete_is_not_called_null() {
    for (model, reader) in [("read-after-write", 1), ("read-your-writes", 0)] {
        let text = told(model, &format!("0 write x 1; 0 delete x null; {reader} read x 1"));
        assert!(text.contains("delet") && !text.contains("null"), "{text}");
    }
}
