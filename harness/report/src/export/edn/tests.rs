//! Exports a history of every workload, reads it again, and compares the verdicts.

use super::{EdnExport, edn};
use history::{ForeignOptions, Format, History, read_foreign, read_jsonl};
use serde_json::{Value, json};
use verdict::Verdict;
use verdict::judging::{self, CheckInput, CheckOptions};

/// For each workload: the end of its header, its operations, and a wrong answer for the last one. An operation is
/// `f key argument answer`, where `-` is no key and `!` a mismatch.
const HISTORIES: [(&str, &str, &str, &str); 30] = [
    ("kv", "", "write a 1 null; write b 2 2; delete a null null; read a null null", "1"),
    ("kv", r#","initial":null"#, "write a 1 1; read a null 1; cas a [1,2] [1,2]", "!"),
    ("register", r#","initial":0"#, "read a null 0; read b null 0; read a null 0", "null"),
    ("register", r#","initial":0,"initial_values":{"1":5}"#, "read 1 null 5; read 1 null 5", "0"),
    (
        "predicate",
        "",
        r#"txn - [["insert",1],["insert",2]] =; txn - [["delete",1]] =; txn - [["r",[0,9],null]] [["r",[0,9],[2]]]"#,
        r#"[["r",[0,9],[1]]]"#,
    ),
    ("unique-ids", "", "generate - null 1; generate - null 2; generate - null 3", "1"),
    ("echo", "", r#"echo - "a" "a"; echo - "b" "b"; echo - {"c":1.5} {"c":1.5}"#, r#""b""#),
    ("broadcast", "", r#"broadcast - 1 1; read - null []; read - "final" [1]"#, "[]"),
    ("g-set", "", r#"add - 1 1; read - null []; read - "final" [1]"#, "[]"),
    ("g-counter", "", r#"add - 2 2; read - null 0; read - "final" 2"#, "0"),
    ("pn-counter", "", r#"add - 2 2; add - -5 -5; read - "final" -3"#, "2"),
    ("set", r#","initial":[7]"#, "add a 1 1; contains b 1 false; read a null [1,7]", "[7]"),
    ("counter", r#","initial":10"#, "add a 1 1; add b 2 2; read a null 11", "10"),
    ("queue", "", "enqueue 1 5 5; enqueue 1 6 6; dequeue 2 null null; dequeue 1 null 5", "6"),
    (
        "unordered-queue",
        "",
        "enqueue a 5 5; enqueue a 6 6; dequeue a null 6; dequeue a null 5",
        "6",
    ),
    ("lock", "", "acquire a null 1; acquire b null 1; release a null null; acquire a null 2", "1"),
    (
        "lock",
        "",
        r#"grant - {"ttl_ms":900} 4; acquire a {"lease":4} 7; write a {"token":7,"value":3} true;
           release a {"token":7} true; acquire a {"lease":4} 8; read a null {"token":8,"value":3}"#,
        r#"{"token":8,"value":9}"#,
    ),
    (
        "watch",
        "",
        r#"write 1 5 1; write 2 6 2; watch - {"from":1,"until":2} {"through":2,"changes":[[1,"1",5],[2,"2",6]]}"#,
        r#"{"through":2,"changes":[[2,"2",6]]}"#,
    ),
    (
        "kafka",
        "",
        r#"send 1 5 0; send 2 6 0; commit_offsets - {"1":0} {"1":0}; poll - {"1":0,"2":0} {"1":[[0,5]],"2":[[0,6]]}"#,
        r#"{"1":[[0,6]],"2":[[0,6]]}"#,
    ),
    (
        "kafka",
        "",
        r#"send 1 5 0; send 1 6 1; poll - {"1":0} {"1":[[0,5],[1,6]]}"#,
        r#"{"1":[[1,6]]}"#,
    ),
    (
        "append",
        "",
        r#"txn - [["append","x",1]] =; txn - [["append",1,2]] =; txn - [["r","x",null]] [["r","x",[1]]]"#,
        r#"[["r","x",[]]]"#,
    ),
    (
        "append",
        r#","consistency":"read-committed""#,
        r#"txn - [["append","x",1]] =; txn - [["r","x","final"]] [["r","x",[1]]]"#,
        r#"[["r","x",[]]]"#,
    ),
    (
        "rw-register",
        r#","initial":0,"consistency":"read-committed""#,
        r#"txn - [["w","x",1]] =; txn - [["r","x",null]] [["r","x",0]]"#,
        r#"[["r","x",9]]"#,
    ),
    (
        "long-fork",
        "",
        r#"txn - [["w",1,1]] =; txn - [["w",2,1]] =; txn - [["r",1,null],["r",2,null]] [["r",1,1],["r",2,null]];
           txn - [["r",1,null],["r",2,null]] [["r",1,null],["r",2,null]]"#,
        r#"[["r",1,null],["r",2,1]]"#,
    ),
    (
        "causal",
        "",
        r#"txn - [["w",1,1]] =; txn - [["w",2,1]] =; txn - [["r",1,null],["r",2,null]] [["r",1,1],["r",2,1]]"#,
        r#"[["r",1,null],["r",2,1]]"#,
    ),
    (
        "bank",
        r#","initial":{"a":5,"b":5}"#,
        r#"transfer - {"from":"a","to":"b","amount":2} =; read - null {"a":3,"b":7}"#,
        r#"{"a":3,"b":5}"#,
    ),
    (
        "bank-overdraft",
        "",
        r#"read - null {"a":0,"b":5}; transfer - {"from":"a","to":"b","amount":2} =; read - null {"a":-2,"b":7}"#,
        r#"{"a":-2,"b":5}"#,
    ),
    (
        "ordered-broadcast",
        "",
        r#"broadcast a 1 =; broadcast a 2 =; read a null [1]; read a "final" [1,2]"#,
        "[2,1]",
    ),
    (
        "queue",
        r#","consistency":"at-least-once""#,
        "enqueue a 1 =; abandon a null 1; drain a null [1,1]",
        "[]",
    ),
    (
        "porcupine-kv",
        r#","initial":"""#,
        r#"append a "x" =; append a "y" =; read a null "xy""#,
        r#""yx""#,
    ),
];

/// Builds a history in which one process performs the operations. `time` gives the time of each event by its position.
/// If `last_process` is not 0, another process performs the last operation.
fn history(
    (workload, header, operations): (&str, &str, &str),
    last_answer: Option<&str>,
    time: fn(usize) -> usize,
    last_process: u64,
) -> History {
    let mut text = format!("{{\"history\":2,\"workload\":\"{workload}\"{header}}}\n");
    let operations: Vec<&str> = operations.split(';').collect();
    for (number, operation) in operations.iter().enumerate() {
        // The words are the function, the key, the argument and the answer.
        let words: Vec<&str> = operation.split_whitespace().collect();
        let is_last = number + 1 == operations.len();
        let answer = if is_last { last_answer.unwrap_or(words[3]) } else { words[3] };
        let completion = match answer {
            // `!` is a mismatch, and `=` repeats the argument.
            "!" => ("fail", words[2]),
            "=" => ("ok", words[2]),
            answer => ("ok", answer),
        };

        for (index, (kind, value)) in (2 * number..).zip([("invoke", words[2]), completion]) {
            let event = json!({
                "index": index, "time": time(index), "type": kind, "f": words[0], "node": "n1",
                "process": if is_last { last_process } else { 0 },
                "key": Some(words[1]).filter(|key| *key != "-"),
                "value": serde_json::from_str::<Value>(value).expect("JSON"),
                "error": (kind == "fail").then_some("mismatch"),
            });
            text += &format!("{event}\n");
        }
    }
    read_jsonl(text.as_bytes()).expect("a history")
}

fn verdict(history: History) -> Verdict {
    let input = CheckInput::of_history(String::new(), history);
    judging::judge(&input, &CheckOptions::default()).expect("operations of the workload").0.verdict
}

fn read_again(text: &str, independent: bool) -> History {
    let format = Format::detect(text.as_bytes()).expect("a format");
    let options = ForeignOptions { independent, ..ForeignOptions::new(format) };
    read_foreign(text.as_bytes(), &options).expect("an export")
}

#[test]
fn every_workload_keeps_its_verdict() {
    // A history of `api` is valid only with faults, which these rows cannot have.
    for workload in workloads::all().iter().filter(|workload| workload.name() != "api") {
        assert!(HISTORIES.iter().any(|row| row.0 == workload.name()), "{}", workload.name());
    }

    // The times are all different, equal in threes, or all equal.
    let clocks: [fn(usize) -> usize; 3] = [|at| at + 1, |at| at / 3, |_| 0];
    for (workload, header, operations, wrong) in HISTORIES {
        let row = (workload, header, operations);
        for (answer, expected) in [(None, Verdict::Valid), (Some(wrong), Verdict::Invalid)] {
            assert_eq!(verdict(history(row, answer, clocks[0], 0)), expected, "{row:?}");
            for (clock, process) in clocks.into_iter().flat_map(|clock| [(clock, 0), (clock, 1)]) {
                let original = history(row, answer, clock, process);
                let text = edn(&original, None).expect("an export").text;
                let original = verdict(original);
                for independent in [false, true] {
                    assert_eq!(verdict(read_again(&text, independent)), original, "{text}");
                }
            }
        }
    }
}

#[test]
fn sessions_without_times_stay_concurrent() {
    // Each access is `(key,value,session,transaction)`. Session 0 reads in its second transaction what session 1 writes
    // in its last. The format has no times, so that is legal.
    let text =
        "w(1,1,0,1)\nr(2,2,0,2)\nw(3,1,0,3)\nw(4,1,1,4)\nw(5,1,1,5)\nw(6,1,1,6)\nw(2,2,1,7)\n";
    let original = read_again(text, false);
    let EdnExport { text, warnings } = edn(&original, None).expect("an export");
    assert_eq!(verdict(read_again(&text, false)), Verdict::Valid);
    assert!(warnings[0].contains("a real-time order that was not observed"), "{warnings:?}");

    // If the order of the exported lines counts, the read comes before the write.
    let by_line = text.replace(":by-time true", ":by-time false");
    assert_eq!(verdict(read_again(&by_line, false)), Verdict::Invalid);
}

#[test]
fn what_the_original_left_open_stays_open() {
    // 2 overtakes 1, but the file does not state that the queue keeps its order.
    let text = "0\t:invoke\t:enqueue\t1\n0\t:ok\t:enqueue\t1\n0\t:invoke\t:enqueue\t2\n0\t:ok\t:enqueue\t2\n\
                0\t:invoke\t:dequeue\tnil\n0\t:ok\t:dequeue\t2\n";
    let export = edn(&read_again(text, false), None).expect("an export");
    assert_eq!(verdict(read_again(&export.text, false)), Verdict::Unknown);
    assert_eq!(export.warnings, [""; 0]);

    // No operation appends 1 or 2, but a file without invocations may be an excerpt.
    let excerpt = "{:process 0, :type :ok, :f :txn, :value [[:r :x [1 2]] [:append :x 3]]}\n";
    let export = edn(&read_again(excerpt, false), None).expect("an export");
    assert_eq!(verdict(read_again(&export.text, false)), Verdict::Unknown);
}

#[test]
fn knossos_gets_the_initial_value_and_the_argument_of_each_write() {
    let row = ("register", r#","initial":0"#, "write a 1 null; read b null 0");
    // Only the key `a` is exported.
    let export = edn(&history(row, None, |at| at + 1, 0), Some("a")).expect("an export");

    let lines: Vec<&str> = export.text.lines().collect();
    // The first two lines are an added write of the initial 0. The real write shows its argument 1, not its answer.
    let write = ":type :ok, :process 1, :f :write, :value 0, :key \"a\", :initial? true}";
    assert!(lines[1].ends_with(write), "{lines:?}");
    assert!(lines[3].contains(":type :ok, :process 0, :f :write, :value 1,"), "{lines:?}");
    assert_eq!(
        read_again(&export.text, false).operations.len(),
        1,
        "the reader does not count the initial write as an operation"
    );
}

#[test]
fn what_other_checkers_miss_gets_a_warning() {
    for (row, expected) in [
        // One key that starts empty needs no warning.
        (("register", "", "write a 1 1; read a null 1"), None),
        (("register", "", "write a 1 1; write b 1 1"), Some("the history has 2 keys")),
        (("register", r#","initial":0"#, "read a null 0"), Some("begins with a write")),
        (("register", "", "read a null null"), Some("1 of the reads returned nil")),
        (("register", "", "cas a [1,2] !"), Some("found another value")),
        (("counter", r#","initial":5"#, "read a null 5"), Some("no initial value")),
        (("kafka", "", "send 1 5 0"), Some("do not know these operations")),
        (("append", r#","consistency":"serializable""#, "txn - [] []"), Some("`serializable`")),
    ] {
        let warnings = edn(&history(row, None, |at| at, 0), None).expect("an export").warnings;
        assert_eq!(warnings.len(), usize::from(expected.is_some()), "{warnings:?}");
        assert!(expected.is_none_or(|part| warnings[0].contains(part)), "{warnings:?}");
    }
}
