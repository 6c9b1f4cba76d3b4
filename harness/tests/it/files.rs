//! Tests `harness check` with several files. Each is judged and reported, whatever happens to the
//! others.

use crate::check::read_after_two_writes;
use crate::command::Place;
use serde_json::Value;

/// Returns a directory with a valid history, an invalid one, and a file that is not a history.
fn place() -> Place {
    let place = Place::new();
    place.file("good.jsonl", read_after_two_writes("7"));
    place.file("bad.jsonl", read_after_two_writes("3"));
    place.file("text", "hello\nworld\n");
    place
}

#[test]
fn each_file_gets_its_lines_and_all_get_a_summary() {
    let left = place().harness("check good.jsonl text bad.jsonl missing");
    assert_eq!((left.code, left.stderr.as_str()), (1, ""), "{left:?}");
    let expected = "       VALID good.jsonl · register · 3 operations
     REFUSED text
             text does not begin like a history
             hint: if it is one, say how it is written: `--format jsonl|edn|txt|log|porcupine|elle|awdit|isovista|csv|records`
     INVALID bad.jsonl · register · 3 operations
             n3 returned 3 for a after 7 had been acknowledged
             linearizable: no order of the operations on key a is legal
     REFUSED missing
             cannot read missing: No such file or directory (os error 2)
             hint: `harness list runs` lists the existing runs
────────────
     Summary 4 files: 1 valid, 1 invalid, 2 refused
       Proof harness check FILE   one file alone shows its proof
";
    assert_eq!(left.stdout, expected);
}

#[test]
fn the_worst_file_decides_the_exit_code() {
    let place = place();
    place.file("empty.jsonl", "{\"history\":1,\"workload\":\"kv\"}\n");
    for (files, code) in [
        ("good.jsonl good.jsonl", 0),
        // An empty history is unknown, which is worse than valid.
        ("good.jsonl empty.jsonl", 2),
        // An unreadable file is worse than that, and a violation is the worst.
        ("text empty.jsonl good.jsonl", 254),
        ("bad.jsonl text empty.jsonl", 1),
    ] {
        let left = place.harness(&format!("check {files}"));
        assert_eq!(left.code, code, "{files}: {}", left.stdout);
    }
}

#[test]
fn programs_get_one_document_a_line() {
    let left = place().harness("check --json good.jsonl text bad.jsonl");
    assert_eq!(left.code, 1, "{left:?}");
    let documents: Vec<Value> =
        left.stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let told: Vec<_> =
        documents.iter().map(|document| (&document["run"], &document["verdict"])).collect();
    let expected = [("good.jsonl", "valid"), ("text", "error"), ("bad.jsonl", "invalid")]
        .map(|(name, verdict)| (Value::from(name), Value::from(verdict)));
    assert_eq!(told, expected.iter().map(|(name, verdict)| (name, verdict)).collect::<Vec<_>>());
    assert!(left.stderr.starts_with("error: text does not begin like a history"), "{left:?}");
}

#[test]
fn one_certificate_is_for_one_history() {
    let place = place();
    let left = place.harness("check good.jsonl bad.jsonl --certificate c.jsonl");
    assert_eq!((left.code, left.stdout.as_str()), (254, ""), "{left:?}");
    assert!(left.stderr.contains("`--certificate` is for one history, and 2 were named"));
    assert!(!place.directory.path().join("c.jsonl").exists());
}

/// `--quiet` and `--json` exist for every command that judges, with the same help text.
#[test]
fn output_flags_mean_the_same_everywhere() {
    let place = place();
    let help = |verb: &str| -> Vec<String> {
        let text = place.harness(&format!("{verb} --help")).stdout;
        let of = |flag: &str| {
            let line = text.lines().skip_while(|line| line.trim() != flag).nth(1);
            line.unwrap_or_else(|| panic!("{verb} has no {flag}: {text}")).to_owned()
        };
        vec![of("--json"), of("-q, --quiet")]
    };

    assert_eq!(help("run"), help("check"));
    assert_eq!(help("run"), help("simulate"));

    for words in ["check good.jsonl", "simulate --seed 1 --nodes 3 --seconds 10"] {
        let loud = place.harness(words);
        let quiet = place.harness(&format!("{words} -q"));
        assert_eq!((quiet.stderr.as_str(), loud.code), ("", quiet.code));
        assert_eq!(loud.stdout.is_empty(), quiet.stdout.is_empty(), "it silences stderr only");
    }

    let left = place.harness("check text --quiet");
    assert!(left.stderr.starts_with("error: "), "errors are told all the same: {left:?}");
}
