//! Tests `harness check` on small histories written by hand.

use crate::command::Place;
use std::fmt::Write;

/// Returns a history of key `a`. Each operation is (process, function, input, outcome, output, start, end).
/// Times are in milliseconds. The outcome `fail` is a refused compare-and-set, and `open` never completes.
pub(crate) fn history(operations: &[(u64, &str, &str, &str, &str, u64, u64)]) -> String {
    let mut events = Vec::new();
    for (process, f, input, end, output, from, to) in operations {
        let who = format!(r#""process":{process},"key":"a","node":"n{}","f":"{f}""#, process + 1);
        events.push((*from, format!(r#"{who},"type":"invoke","value":{input}"#)));
        let error = if *end == "fail" { r#","error":"mismatch""# } else { "" };
        if *end != "open" {
            events.push((*to, format!(r#"{who},"type":"{end}","value":{output}{error}"#)));
        }
    }
    events.sort_by_key(|(time, _)| *time);
    let mut text = "{\"history\":1,\"workload\":\"register\",\"initial\":null}\n".to_owned();
    for (index, (time, event)) in events.iter().enumerate() {
        let millis = time * 1_000_000;
        writeln!(text, r#"{{"index":{index},"time":{millis},{event}}}"#).unwrap();
    }
    text
}

/// Returns a history that writes 3, then writes 7, and then reads `output`.
/// No operations overlap, so a read of 7 is valid, and a read of 3 is stale.
pub(crate) fn read_after_two_writes(output: &str) -> String {
    history(&[
        (0, "write", "3", "ok", "3", 0, 14),
        (1, "write", "7", "ok", "7", 20, 34),
        (2, "read", "null", "ok", output, 42, 50),
    ])
}

#[test]
fn a_valid_history() {
    let place = Place::new();
    place.file("h.jsonl", read_after_two_writes("7"));
    let left = place.harness("check h.jsonl");
    assert_eq!(left.code, 0, "{left:?}");
    assert!(left.stdout.contains("       VALID register"), "{}", left.stdout);
    assert!(left.stdout.contains("linearizable  valid"), "{}", left.stdout);
    assert_eq!(left.stderr, "");
}

#[test]
fn a_history_that_shows_too_little_is_untested_and_not_suspicious() {
    let place = Place::new();
    for (header, f, value) in [
        (r#""workload":"kv""#, "write", "1"),
        (r#""workload":"kv","consistency":"eventual""#, "write", "1"),
        (r#""workload":"kafka""#, "send", "1"),
        (r#""workload":"g-set""#, "add", "1"),
        (r#""workload":"g-counter""#, "add", "1"),
        (r#""workload":"ordered-broadcast""#, "broadcast", "1"),
        (r#""workload":"queue","consistency":"at-least-once""#, "enqueue", "1"),
        (r#""workload":"watch""#, "write", "1"),
        (r#""workload":"lock""#, "grant", r#"{"ttl_ms":1000}"#),
    ] {
        // The only operation times out.
        let event = |index, kind| {
            let fields = format!(r#""process":0,"key":"a","f":"{f}","value":{value}"#);
            format!(r#"{{"index":{index},"time":{index},"type":"{kind}",{fields}}}"#)
        };
        let lines = [format!(r#"{{"history":2,{header}}}"#), event(0, "invoke"), event(1, "info")];
        place.file("h.jsonl", lines.join("\n") + "\n");

        let left = place.harness("check h.jsonl --json");
        assert_eq!(left.code, 2, "{header}: {left:?}");
        assert_eq!(left.json()["checks"][0]["doubts"][0]["id"], "untested-work", "{header}");
    }
}

#[test]
fn an_invalid_history_shows_its_proof() {
    let place = Place::new();
    place.file("h.jsonl", read_after_two_writes("3"));
    let left = place.harness("check h.jsonl");
    assert_eq!(left.code, 1, "{left:?}");
    for part in ["     INVALID register", "Counterexample: ", "c2 → n3", "read → 3", "✗"] {
        assert!(left.stdout.contains(part), "{part}: {}", left.stdout);
    }

    let dumb = place.harness("check h.jsonl --workload kv");
    assert_eq!(dumb.code, 1, "a register is one key of kv: {dumb:?}");
}

/// A killed writer leaves half a line at the end. That line is not judged, so the verdict is unknown instead of
/// valid.
#[test]
fn a_torn_last_line_or_no_successful_operation_makes_the_verdict_unknown() {
    let place = Place::new();
    let whole = read_after_two_writes("3");
    place.file("h.jsonl", whole.trim_end());
    assert_eq!(
        place.harness("check h.jsonl").code,
        1,
        "a whole line without its newline is judged, and has the stale read"
    );

    // The cut line is the answer of the stale read, so the rest shows no violation.
    place.file("torn.jsonl", &whole[..whole.len() - 9]);
    let left = place.harness("check torn.jsonl");
    assert_eq!(left.code, 2, "{left:?}");
    assert!(left.stdout.contains("the last line was not judged"), "{}", left.stdout);

    // The only operation never completes.
    place.file("open.jsonl", history(&[(0, "write", "3", "open", "", 0, 0)]));
    let left = place.harness("check open.jsonl");
    assert_eq!(left.code, 2, "{left:?}");
    assert!(left.stdout.contains("no operation succeeded"), "{}", left.stdout);
}

/// A history with only writes, or only errors, could also come from a broken system, so its verdict is unknown. This
/// holds for every format.
#[test]
fn a_history_without_an_observation_does_not_pass() {
    let place = Place::new();
    place.file(
        "writes.edn",
        "{:process 0, :type :invoke, :f :write, :value 1}\n\
         {:process 0, :type :ok, :f :write, :value 1}\n",
    );
    let left = place.harness("check writes.edn");
    assert_eq!(left.code, 2, "{left:?}");
    assert!(left.stdout.contains("only write succeeded"), "{}", left.stdout);

    place.file(
        "errors.edn",
        "{:process 0, :type :invoke, :f :write, :value 1}\n\
         {:process 0, :type :info, :f :write, :value 1, :error :connection-refused}\n\
         {:process 1, :type :invoke, :f :read, :value nil}\n\
         {:process 1, :type :info, :f :read, :value nil, :error :connection-refused}\n",
    );
    let left = place.harness("check errors.edn");
    assert_eq!(left.code, 2, "{left:?}");
    for part in [
        "no operation succeeded, so nothing was shown",
        "warning: no read succeeded (1 attempt, which ended with `connection-refused`)",
        "warning: no write succeeded",
    ] {
        assert!(left.stdout.contains(part), "{part}: {}", left.stdout);
    }
}

#[test]
fn the_document_is_all_that_json_prints() {
    let place = Place::new();
    // The writes are of 3 and then 7, so a read of 3 is stale.
    for (output, verdict, code) in [("7", "valid", 0), ("3", "invalid", 1)] {
        place.file("h.jsonl", read_after_two_writes(output));
        let left = place.harness("check h.jsonl --json");
        assert_eq!(left.code, code);
        let document: serde_json::Value = serde_json::from_str(&left.stdout).unwrap();
        assert_eq!(document["verdict"], verdict);
        assert_eq!(document["format"], 1);
        assert_eq!(document["checks"][0]["name"], "linearizable");
        assert_eq!(document["counts"]["write"]["ok"], 2);
        assert_eq!(document["run"], "h.jsonl");
    }
}

#[test]
fn a_valid_history_is_told_which_answer_it_lacks() {
    let place = Place::new();
    let operations = [
        (0, "write", "3", "ok", "3", 0, 1),
        (0, "cas", "[3,4]", "ok", "[3,4]", 2, 3),
        (0, "cas", "[3,5]", "fail", "[3,5]", 4, 5),
    ];

    // Only the third operation is a refused compare-and-set.
    for (count, unseen) in [(2, r#"["cas-refused"]"#), (3, "null")] {
        place.file("h.jsonl", history(&operations[..count]));
        let left = place.harness("check h.jsonl");
        assert_eq!(
            (left.code, left.stdout.contains("warning: no compare-and-set")),
            (0, count == 2)
        );
        let json = place.harness("check h.jsonl --json").stdout;
        let document: serde_json::Value = serde_json::from_str(&json).unwrap();
        assert_eq!(document["checks"][0]["unseen_answers"].to_string(), unseen);
    }
}

#[test]
fn too_little_is_unknown() {
    let place = Place::new();
    // A header without any operation.
    place.file("header.jsonl", "{\"history\":1,\"workload\":\"kv\"}\n");
    let left = place.harness("check header.jsonl");
    assert_eq!(left.code, 2, "{left:?}");
    assert!(left.stdout.contains("UNKNOWN kv"), "{}", left.stdout);
}

#[test]
fn a_torn_last_line_is_left_out_with_a_warning() {
    let place = Place::new();
    let whole = read_after_two_writes("7");
    // The cut is within the last line. That line might have been wrong, so the verdict is unknown (2).
    place.file("h.jsonl", &whole[..whole.len() - 9]);
    let left = place.harness("check h.jsonl");
    assert_eq!(left.code, 2, "{left:?}");
    assert!(left.stdout.contains("warning: "), "{}", left.stdout);
}

#[test]
fn a_failed_compare_and_set_observes_only_when_told() {
    let place = Place::new();
    let text = history(&[
        (0, "write", "3", "ok", "3", 0, 10),
        (1, "cas", "[3,4]", "fail", "[3,4]", 20, 30),
        (2, "read", "null", "ok", "3", 40, 50),
    ]);
    place.file("ours.jsonl", &text);
    place.file("foreign.jsonl", text.replace(",\"error\":\"mismatch\"", ""));
    assert_eq!(
        place.harness("check ours.jsonl").code,
        1,
        "the mismatch contradicts the write of 3"
    );
    assert_eq!(
        place.harness("check foreign.jsonl").code,
        0,
        "a failure without that error says nothing about the value"
    );
    assert_eq!(
        place.harness("check foreign.jsonl --cas-fail-observes").code,
        1,
        "the flag makes every failure a mismatch"
    );
}

#[test]
fn the_initial_value_can_be_given() {
    let place = Place::new();
    place.file("h.jsonl", history(&[(0, "read", "null", "ok", "0", 0, 10)]));
    assert_eq!(place.harness("check h.jsonl").code, 1, "no operation wrote 0");
    assert_eq!(place.harness("check h.jsonl --initial 0").code, 0);
}

/// The file names neither the workload nor the initial value. The history is only invalid if it is
/// invalid for every possible workload and initial value.
#[test]
fn nobody_is_accused_on_an_assumption() {
    let place = Place::new();
    let operation = |process: u64, f: &str, input: &str, answer: &str| {
        format!(
            "{{:process {process}, :type :invoke, :f :{f}, :value {input}}}\n\
             {{:process {process}, :type :ok, :f :{f}, :value {answer}}}\n"
        )
    };

    // No operation writes 4, so the read is right only if 4 is the initial value.
    let register = [operation(0, "read", "nil", "4"), operation(1, "cas", "[4 6]", "[4 6]")];
    place.file("register.edn", register.concat());
    let left = place.harness("check register.edn");
    assert_eq!(left.code, 2, "{left:?}");
    for part in [
        "legal if the register held 4 at first, illegal if it was empty at first",
        "hint: `--initial 4` if the register held 4 at first (then it is valid)",
        "hint: `--initial null` if it was empty at first (then it is invalid)",
        "these contradict each other: read → 4 (c0, operation 0)",
    ] {
        assert!(left.stdout.contains(part), "{part}: {}", left.stdout);
    }

    assert_eq!(place.harness("check register.edn --initial 4").code, 0);
    assert_eq!(place.harness("check register.edn --initial null").code, 1);

    let set = [
        operation(0, "add", "1", "1"),
        operation(1, "read", "nil", "[]"),
        operation(1, "read", "nil", "[1]"),
    ];
    place.file("set.edn", set.concat());
    // The first read misses the add, which only the linearizable set forbids.
    for (flags, code) in [("", 2), (" --workload g-set", 0), (" --workload set", 1)] {
        let left = place.harness(&format!("check set.edn{flags}"));
        assert_eq!(left.code, code, "{flags}: {left:?}");
    }
}

#[test]
fn reading_stops_at_the_memory_limit() {
    let place = Place::new();
    // 3,000 values of 10 kB are 30 MB, far above the limit of 4 MiB.
    let value = "x".repeat(10_000);
    let event = |n| {
        format!(
            r#"{{"index":{n},"time":{n},"process":{n},"type":"invoke","f":"write","value":"{value}"}}"#
        ) + "\n"
    };
    place.file(
        "h.jsonl",
        "{\"history\":1,\"workload\":\"register\"}\n".to_owned()
            + &(0..3_000).map(event).collect::<String>(),
    );
    let left = place.harness("check h.jsonl --memory 4MiB");
    assert!(left.code == 2 && left.stdout.contains("before the whole file was read"), "{left:?}");
}

#[test]
fn a_check_does_not_abort_at_a_memory_limit_of_the_process() {
    let place = Place::new();
    let rows = (0..300_000).map(|row| format!("0,write,k,{row},{},{}\n", 2 * row, 2 * row + 1));
    place.file("long.csv", "client,op,key,value,start,end\n".to_owned() + &String::from_iter(rows));
    place.file(
        "wide.edn",
        format!("{{:type :invoke :f :write :process 0 :value [{}]}}", "1 ".repeat(8 << 20)),
    );

    // `ulimit -d` limits the memory of the process. The check may end as unknown (2) or with an error (255), but an
    // abort would leave no exit code.
    for (file, kibibytes, codes, why) in [
        ("long.csv", 110_000, &[2][..], "the check sees the limit coming"),
        ("wide.edn", 100_000, &[2, 255], "one operation may need all memory at once"),
    ] {
        let line = format!("ulimit -d {kibibytes}; exec \"$0\" check {file}");
        let mut shell = std::process::Command::new("sh");
        shell
            .args(["-c", &line, env!("CARGO_BIN_EXE_harness")])
            .current_dir(place.directory.path());
        let output = shell.output().unwrap();
        assert!(
            output.status.code().is_some_and(|code| codes.contains(&code)),
            "{why}: {output:?}"
        );
    }
}
