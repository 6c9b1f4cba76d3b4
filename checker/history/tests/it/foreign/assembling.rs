//! Tests the rules that apply to every format.

use super::{all_said, named, options, read, refused, refused_with};
use history::{ForeignOptions, Format, HistoryError, Nanos, read_foreign};
use serde_json::{Value, json};
use std::assert_matches;

#[test]
fn what_only_the_functions_tell_is_marked() {
    let text = "{:process 0, :type :invoke, :f :w, :value 1}\n";
    let told = |options: &ForeignOptions| {
        let history = read_foreign(text.as_bytes(), options).unwrap();
        (history.workload_assumed, history.initial_assumed)
    };

    // Each pair says whether the workload and the initial value were assumed.
    assert_eq!(told(&options(Format::Edn)), (true, true));
    assert_eq!(told(&named(Format::Edn, "register")), (false, true));
    let initial = ForeignOptions { initial: Some(json!(0)), ..options(Format::Edn) };
    assert_eq!(told(&initial), (true, false));
}

#[test]
fn the_order_of_the_lines_decides() {
    let text = "{:process 0, :type :invoke, :f :w, :value 1, :time 900, :index 5}\n\
                {:process 1, :type :invoke, :f :r, :value nil, :time 100, :index 9}\n\
                {:process 0, :type :ok, :f :w, :value 1, :time -1, :index 12}\n";
    let history = read(Format::Edn, text);
    assert_eq!(all_said(&history), ["0 write - 1 → ok 1", "1 read - null → open"]);
    let first = &history.operations[0];
    // The index and the time are kept as recorded, but the start and the end are positions in the file.
    assert_eq!((first.index, first.start, first.end, first.invoked), (5, 0, Some(2), Nanos(900)));
    assert!(history.warnings.is_empty());
}

#[test]
fn an_index_is_kept_if_it_increases() {
    for (first, second, indexes, warnings) in [
        (":index 5", ":index 9", [5, 9], 0),
        ("", "", [0, 1], 0),
        (":index 5", "", [5, 6], 0),
        (":index 5", ":index 2", [5, 6], 1),
    ] {
        let text = format!(
            "{{:process 0, :type :invoke, :f :w {first}}}\n{{:process 1, :type :invoke, :f :w {second}}}"
        );
        let history = read(Format::Edn, &text);
        assert!(history.operations.iter().map(|operation| operation.index).eq(indexes), "{text}");
        assert_eq!(history.warnings.len(), warnings, "{text}");
    }
}

#[test]
fn a_process_that_goes_on_after_info_gets_a_fresh_number() {
    let text = "{:process 0, :type :invoke, :f :write, :value 1}\n\
                {:process 7, :type :invoke, :f :write, :value 2}\n\
                {:process 0, :type :info, :f :write, :value :oops, :error [:timeout 3]}\n\
                {:process 0, :type :invoke, :f :write, :value 3}\n\
                {:process 0, :type :info, :f :write, :value nil}\n\
                {:process 0, :type :invoke, :f :write, :value 4}\n\
                {:process 0, :type :ok, :f :write, :value 4}\n";
    let history = read(Format::Edn, text);
    assert_eq!(
        all_said(&history),
        [
            // 7 is the highest number in the file, so process 0 goes on as 8 and then as 9.
            "0 write - 1 → info [\"timeout\",3]",
            "7 write - 2 → open",
            "8 write - 3 → info -",
            "9 write - 4 → ok 4",
        ]
    );
    assert_eq!(history.warnings.len(), 1);
    assert!(history.warnings[0].starts_with("2 operations"), "{}", history.warnings[0]);
}

#[test]
fn what_cannot_have_happened_is_refused_with_its_line() {
    let invoke = "{:process 0, :type :invoke, :f :write, :value 1}\n";
    let ok = "{:process 0, :type :ok, :f :write, :value 1}\n";
    for (text, said) in [
        (format!("\n{invoke}\n{invoke}"), "line 4: process 0 invokes again while"),
        (format!("{invoke}{ok}{ok}"), "line 3: ok of process 0, which has no open operation"),
        (format!("{invoke}{}", ok.replace("write", "cas")), "line 2: ok of `cas`"),
        (
            format!("{invoke}{}{ok}", ok.replace(":ok", ":info")),
            "line 3: ok of process 0, which has no open operation",
        ),
    ] {
        let found = refused(Format::Edn, &text);
        assert!(found.starts_with(said), "{text}: {found}");
    }
}

#[test]
fn whatever_has_a_name_is_the_nemesis() {
    let text = "{:process :nemesis, :type :info, :f :start, :value {\"n1\" #{\"n2\"}}}\n\
                {:process :nemesis-2, :type :invoke, :value :x}\n\
                {:process :nemesis-2, :type :ok, :f :r, :value :y}\n\
                {:process 0, :type :invoke, :f :w, :value 1}\n";
    let history = read(Format::Edn, text);
    let said: Vec<String> =
        history.nemesis.iter().map(|event| format!("{} {}", event.f, event.value)).collect();
    assert_eq!(said, ["start {\"n1\":[\"n2\"]}", "nemesis \"x\"", "r \"y\""]);
    assert_eq!(all_said(&history), ["0 write - 1 → open"]);
}

const PAIRS: &str = "{:process 0, :type :invoke, :f :write, :value [1 5]}\n\
    {:process 1, :type :invoke, :f :read, :value [:a nil]}\n\
    {:process 2, :type :invoke, :f :cas, :value [[2 3] [5 6]]}\n\
    {:process 0, :type :ok, :f :write, :value [1 5]}\n\
    {:process 1, :type :ok, :f :read, :value [:a 7]}\n\
    {:process :nemesis, :type :info, :f :start, :value nil}\n\
    {:process 2, :type :fail, :f :cas, :value nil, :error :mismatch}\n";

#[test]
fn pairs_are_keys_only_where_the_caller_says_so() {
    let independent = ForeignOptions { independent: true, ..options(Format::Edn) };
    let history = read_foreign(PAIRS.as_bytes(), &independent).unwrap();
    assert_eq!(
        all_said(&history),
        [
            "0 write 1 5 → ok 5",
            "1 read a null → ok 7",
            // In other tools the error `mismatch` may mean anything, so it gets a colon.
            "2 cas [2,3] [5,6] → fail :mismatch",
        ]
    );
    // Without `--independent`, the two keys would be one register, and a correct history would look
    // wrong.
    let said = refused_with(&named(Format::Edn, "register"), PAIRS);
    assert!(said.starts_with("line 2: this read is invoked with a pair"), "{said}");

    for (text, said) in [
        (PAIRS.replace("[1 5]", "5"), "line 1, column 1: with --independent a value is a pair"),
        (PAIRS.replace("[:a 7]", "[:b 7]"), "line 5: ok with key `b`, but process 1 had invoked"),
        (PAIRS.replace("[:a 7]", "7"), "line 5, column 1: with --independent a value is a pair"),
        (PAIRS.replace(":value [1 5]", ":key 3, :value 5"), "line 1, column 1: this operation has"),
    ] {
        let found = refused_with(&independent, &text);
        assert!(found.starts_with(said), "{text}: {found}");
    }
}

/// A recorded key is never dropped, because that would merge two keys into one.
#[test]
fn a_key_field_is_kept_in_every_format() {
    let text = "{:process 0, :type :invoke, :f :write, :key 3, :value 1}\n\
                {:process 0, :type :ok, :f :write, :value 1}\n\
                {:process 0, :type :invoke, :f :write, :value 1}\n";
    assert_eq!(all_said(&read(Format::Edn, text)), ["0 write 3 1 → ok 1", "0 write - 1 → open"]);
}

fn deduced(lines: &[(&str, &str, &str)]) -> Result<String, String> {
    let text: String = (0..)
        .zip(lines)
        .flat_map(|(process, (f, input, output))| {
            let line = |kind, value| {
                format!("{{:process {process}, :type :{kind}, :f :{f}, :value {value}}}\n")
            };
            [line("invoke", input), line("ok", output)]
        })
        .collect();
    read_foreign(text.as_bytes(), &options(Format::Edn))
        .map(|history| history.header.workload)
        .map_err(|error| error.to_string())
}

#[test]
fn the_workload_is_deduced_only_where_one_is_possible() {
    for (lines, workload) in [
        (&[("r", "nil", "1"), ("w", "1", "1")][..], Some("register")),
        (&[("read", "nil", "1"), ("cas", "[1 2]", "[1 2]")], Some("register")),
        (&[("get", "nil", "1"), ("put", "1", "1")], Some("register")),
        (&[("add", "1", "1"), ("read", "nil", "[1]")], Some("set")),
        (&[("add", "1", "1"), ("read", "nil", "#{1}"), ("read", "nil", "[]")], Some("set")),
        (&[("add", "1", "1"), ("read", "nil", "1")], Some("counter")),
        (&[("enqueue", "1", "1"), ("dequeue", "nil", "1")], Some("queue")),
        (&[("acquire", "nil", "1"), ("release", "nil", "nil")], Some("lock")),
        (&[("txn", "[[:append 1 2] [:r 1 nil]]", "[]")], Some("append")),
        (&[("append", "\"a\"", "\"a\""), ("get", "nil", "\"a\"")], Some("porcupine-kv")),
        (&[("enqueue", "1", "1"), ("drain", "nil", "[1]")], Some("queue")),
        (&[("generate", "nil", "1")], Some("unique-ids")),
        (&[("broadcast", "1", "1"), ("read", "nil", "[1]")], Some("broadcast")),
        (&[("echo", "1", "1")], Some("echo")),
        // Reads alone and adds alone each fit several workloads.
        (&[("read", "nil", "1")], None),
        (&[("add", "1", "1")], None),
        // Lists speak for a set as often as numbers speak for a counter.
        (&[("add", "1", "1"), ("read", "nil", "[1]"), ("read", "nil", "1")], None),
        (&[("append", "1", "1"), ("read", "nil", "[1]")], None),
        (&[("txn", "[[:w 1 2] [:r 1 nil]]", "[]")], Some("rw-register")),
        // No workload mixes writes and appends.
        (&[("txn", "[[:w 1 2] [:append 1 2]]", "[]")], None),
        (
            &[("transfer", "{:from 1 :to 2 :amount 1}", "nil"), ("read", "nil", "{1 2}")],
            Some("bank"),
        ),
    ] {
        match (deduced(lines), workload) {
            (Ok(found), Some(workload)) => assert_eq!(found, workload, "{lines:?}"),
            (Err(said), None) => assert!(
                said.starts_with("line 1: cannot determine the workload: ")
                    && said.ends_with("; name it with --workload")
                    && said.contains("which fit several workloads or none"),
                "{lines:?}: {said}"
            ),
            (found, _) => panic!("{lines:?}: {found:?}, expected {workload:?}"),
        }
    }

    let nemesis = "{:process :nemesis, :type :info, :f :kill}\n";
    assert!(refused(Format::Edn, nemesis).contains("no client invokes anything"));
}

#[test]
fn final_reads_ask_for_everything_where_others_promise_nothing() {
    let text = "{:process 0, :type :invoke, :f :add, :value 1}\n\
                {:process 1, :type :invoke, :f :read, :value nil}\n\
                {:process 1, :type :ok, :f :read, :value 0}\n\
                {:process 1, :type :invoke, :f :read, :value nil, :final? true}\n\
                {:process 1, :type :ok, :f :read, :value 1, :final? true}\n";
    let inputs = |text: &str, options: &ForeignOptions| {
        let history = read_foreign(text.as_bytes(), options).unwrap();
        let reads = history.operations[1..].iter().map(|read| read.input.clone()).collect();
        (history.header.workload, Value::Array(reads))
    };
    let eventual = |name: &str| (name.to_owned(), json!([null, "final"]));
    assert_eq!(inputs(text, &options(Format::Edn)), eventual("pn-counter"));
    let lists = text.replace(":value 0", ":value []").replace(":value 1,", ":value [1],");
    assert_eq!(inputs(&lists, &options(Format::Edn)), eventual("g-set"));
    assert_eq!(inputs(text, &named(Format::Edn, "g-counter")), eventual("g-counter"));
    let counter = inputs(text, &named(Format::Edn, "counter"));
    assert_eq!(counter, ("counter".to_owned(), json!([null, null])));
}

#[test]
fn a_compare_and_set_may_have_its_key_beside_its_values() {
    let text = "{:process 0, :type :invoke, :f :cas, :value [:a [1 2]]}\n\
                {:process 0, :type :ok, :f :cas, :value [:a [1 2]]}\n";
    let independent = ForeignOptions { independent: true, ..options(Format::Edn) };
    let read = |text: &str| read_foreign(text.as_bytes(), &independent);
    assert_eq!(read(&text.replace("[1 2]", "1 2")).unwrap(), read(text).unwrap());
    assert!(read(&text.replace("[1 2]", "1 2").replace("cas", "write")).is_err());
}

#[test]
fn a_function_that_no_workload_has_is_named_with_its_line() {
    let text = b"0 :invoke :write 1\n1 :invoke :push 1\n";
    let error = read_foreign(text, &options(Format::Txt)).unwrap_err();
    assert_matches!(error, HistoryError::Function { line: 2, function } if function == "push");
}

#[test]
fn without_functions_only_lists_of_micro_operations_are_transactions() {
    let text = "{:process 0, :type :invoke, :value [[:append 1 2] [:r 1 nil]]}\n\
                {:process 0, :type :fail, :value nil}\n\
                {:process 1, :type :invoke, :value []}\n\
                {:process 1, :type :ok, :value []}\n";
    let history = read(Format::Edn, text);
    assert_eq!(
        all_said(&history),
        ["0 txn - [[\"append\",1,2],[\"r\",1,null]] → fail -", "1 txn - [] → ok []"]
    );
    assert_eq!(history.header.workload, "append");
    let named_elsewhere =
        text.replace(":process 0, :type :invoke", ":process 0, :type :invoke, :f :txn");
    assert!(refused(Format::Edn, &named_elsewhere).starts_with("line 2, column 1: an operation"));
    for (from, to) in
        [("[:r 1 nil]", "[:w 1]"), ("[:r 1 nil]", "[:inc 1 nil]"), (":ok, :value []", ":ok")]
    {
        let said = refused(Format::Edn, &text.replace(from, to));
        assert!(said.ends_with(", column 1: an operation needs :f"), "{said}");
    }
}

#[test]
fn options_replace_what_the_bytes_do_not_say() {
    let given = ForeignOptions { initial: Some(json!(0)), ..named(Format::Edn, "kv") };
    let text = "{:process 0, :type :invoke, :f :read, :value nil}\n";
    let history = read_foreign(text.as_bytes(), &given).unwrap();
    assert_eq!((&*history.header.workload, &history.header.initial), ("kv", &json!(0)));
    assert_eq!(read(Format::Edn, &text.replace("read", "write")).header.initial, json!(null));

    let ours = "\u{feff}{\"history\":1,\"workload\":\"kv\",\"initial\":3}\n\
        {\"index\":0,\"time\":1,\"process\":0,\"type\":\"invoke\",\"f\":\"read\",\"key\":\"a\",\"value\":null}\n";
    let history = read(Format::Jsonl, ours);
    assert_eq!((&*history.header.workload, &history.header.initial), ("kv", &json!(3)));
    assert_eq!(all_said(&history), ["0 read a null → open"]);

    let given = ForeignOptions { format: Format::Jsonl, workload: Some("set".to_owned()), ..given };
    let history = read_foreign(ours.as_bytes(), &given).unwrap();
    assert_eq!((&*history.header.workload, &history.header.initial), ("set", &json!(0)));

    let given = ForeignOptions { independent: true, ..options(Format::Jsonl) };
    assert!(refused_with(&given, ours).contains("its keys are in its `key` fields"));
}

#[test]
fn a_client_with_a_name_is_refused_and_not_dropped() {
    let edn = "{:process \"c2\", :type :invoke, :f :write, :value 1}\n\
               {:process \"c2\", :type :ok, :f :write, :value 1}\n";
    let txt = ":c2\t:invoke\t:write\t1\n:c2\t:fail\t:write\t1\n";
    for (format, text) in [(Format::Edn, edn), (Format::Txt, txt)] {
        let error = refused(format, text);
        assert!(error.starts_with("line 2") && error.contains("c2` completes"), "{error}");
    }
}

#[test]
fn fractions_and_dates_order_the_events() {
    // Returns the values of two writes in their final order, and the number of warnings.
    let writes = |first: &str, second: &str| {
        let line = |value, time| {
            format!(
                r#"{{"process":{value},"type":"invoke","f":"w","value":{value},"time":{time}}}"#
            )
        };
        let history = read(Format::Elle, &[line(1, first), line(2, second)].join("\n"));
        let values: Vec<Value> =
            history.operations.into_iter().map(|operation| operation.input).collect();
        (json!(values), history.warnings.len())
    };

    for (earlier, later) in [
        ("9.5", "10.25"),
        ("9.5", "10"),
        ("0.5", "1e+18"),
        (r#""9""#, r#""10""#),
        (r#""2024-01-01T00:00:09Z""#, r#""2024-01-01T00:00:09.5Z""#),
        (r#""2024-01-01T05:00:00+05:00""#, r#""2024-01-01 00:00:01""#),
    ] {
        assert_eq!(writes(earlier, later), (json!([1, 2]), 0), "{earlier} {later}");
        assert_eq!(writes(later, earlier), (json!([2, 1]), 1), "{later} {earlier}");
    }

    // Times that cannot be used leave the order of the lines, with a warning.
    assert_eq!(writes("7", "-1"), (json!([1, 2]), 1));
    assert_eq!(writes(r#""noon""#, r#""dawn""#), (json!([1, 2]), 1));
}

#[test]
fn removals_and_lookups_tell_the_workload() {
    for (functions, workload) in [
        (["write", "delete"], "kv"),
        (["add", "remove"], "set"),
        (["add", "contains"], "set"),
        (["send", "poll"], "kafka"),
    ] {
        let line = |(process, f)| format!("{process}\t:invoke\t:{f}\t1\n");
        let text: String = functions.into_iter().enumerate().map(line).collect();
        assert_eq!(read(Format::Txt, &text).header.workload, workload);
    }
}

#[test]
fn removals_from_a_number_are_not_taken_for_a_set() {
    let text = "0\t:invoke\t:remove\t1\n1\t:invoke\t:read\tnil\n1\t:ok\t:read\t3\n";
    assert!(refused(Format::Txt, text).contains("--workload"));
}

#[test]
fn final_reads_are_marked_for_an_unknown_workload_on_request() {
    let text = b"{:process 0, :type :invoke, :f :read, :value nil, :final? true}\n";
    let options = named(Format::Edn, "own");
    let plain = read_foreign(text, &options).unwrap();
    let marked =
        read_foreign(text, &ForeignOptions { needs_final_reads: true, ..options }).unwrap();
    assert!(plain.operations[0].input.is_null());
    assert_eq!(marked.operations[0].input, "final");
}
