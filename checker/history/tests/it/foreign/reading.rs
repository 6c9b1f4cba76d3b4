//! Tests how each format's operations are parsed, and how malformed ones are refused.

use super::{all_said, line_of, options, read, refused};
use history::{Format, Guess, Order, read_foreign};
use serde_json::json;

#[test]
fn edn_is_one_map_a_line_or_one_vector_or_list() {
    let lines = "{:process 0, :type :invoke, :f :write, :value 1}\r\n\
                 ; a comment\r\n\
                 #jepsen.history.Op{:process 0, :type :ok, :f :write, :value 1, :extra {:a [1]}}\r\n";
    let expected = ["0 write - 1 → ok 1"];
    for text in [
        lines.to_owned(),
        format!("[{lines}]"),
        format!("({lines})"),
        format!("; before\n#_ [1]\n[{lines}] ; after\n"),
        format!("\u{feff}{lines}"),
        lines.replace("\r\n", "\n").replace(":process", "\"process\""),
    ] {
        let history = read(Format::Edn, &text);
        assert_eq!(all_said(&history), expected, "{text}");
        assert_eq!(history.order, Order::Position);
        assert_eq!(history.warnings.len(), 1, "`:extra` is ignored");
        assert!(!history.left_out);
    }
}

#[test]
fn edn_refuses_what_is_no_operation() {
    let op = "{:process 0, :type :invoke, :f :write, :value 1}";
    for (text, place, problem) in [
        (format!("{op}\n[{op}]"), "line 2, column 1: ", "one operation after another"),
        (format!("[{op}]\n{op}"), "line 2, column 1: ", "unexpected text after"),
        (format!("[{op}]\n[{op}]"), "line 2, column 1: ", "one vector or list"),
        (format!("[{op} 3]"), "line 1, column 51: ", "expected an operation"),
        (format!("[{op}"), "line 1, column 50: ", "never closed"),
        (format!("{op} ]"), "line 1, column 50: ", "`]` where a value"),
        ("{:type :invoke, :f :read}".to_owned(), "line 1, column 1: ", "needs :process"),
        (op.replace("0", "nil"), "line 1, column 1: ", "needs :process"),
        (op.replace("0", "-1"), "line 1, column 1: ", ":process is -1"),
        (op.replace("0", "1.0"), "line 1, column 1: ", ":process is 1.0"),
        (op.replace("0", "\"3\""), "line 1, column 1: ", ":process is \"3\""),
        (op.replace("0", "9223372036854775808"), "line 1, column 1: ", "from 0 to 2^63"),
        (op.replace(":invoke", ":invok"), "line 1, column 1: ", ":type is :invok"),
        (op.replace(":type :invoke,", ""), "line 1, column 1: ", "needs :type"),
        (op.replace(":write", "3"), "line 1, column 1: ", ":f is 3"),
        (format!("{op}\n{}", op.replace(":f :write,", "")), "line 2, column 1: ", "needs :f"),
        (String::new(), "line 1, column 1: ", "no operation"),
        ("; nothing\n[]\n".to_owned(), "line 3, column 1: ", "no operation"),
    ] {
        let said = refused(Format::Edn, &text);
        assert!(said.starts_with(place) && said.contains(problem), "{text}: {said}");
    }
}

/// A misspelt :value would otherwise be read as nil and look like a wrong answer.
#[test]
fn an_ok_read_needs_its_value() {
    let edn = "{:process 0, :type :invoke, :f :r}\n{:process 0, :type :ok, :f :r, :valeu 3}\n";
    assert!(refused(Format::Edn, edn).starts_with("line 2, column 1: an ok read needs the :value"));
    let json = r#"{"process":0,"type":"invoke","f":"write","value":3}
                  {"process":1,"type":"invoke","f":"read"}
                  {"process":1,"type":"ok","f":"read","valeu":3}"#;
    assert!(refused(Format::Elle, json).starts_with("line 3, "), "no read shows where answers are");
}

#[test]
fn txt_is_cells_between_tabs() {
    let text = "0\t:invoke\t:cas\t[1 2]\n\n\
                :nemesis\t:info\t:start\tCut off {:n1 \"\n\
                0\t:fail\t:cas\t[1 2]\tclojure.lang.ExceptionInfo: no\tleader\r\n\
                1\t:invoke\t:read\tnil\n\
                1\t:ok\t:read\t\"a b\"\n";
    let history = read(Format::Txt, text);
    assert_eq!(
        all_said(&history),
        [
            "0 cas - [1,2] → fail clojure.lang.ExceptionInfo: no\tleader",
            "1 read - null → ok \"a b\""
        ]
    );
    assert_eq!(history.nemesis[0].value, json!("Cut off {:n1 \""));

    for (text, said) in [
        ("0\t:invoke\t:read\n", "line 1, column 1: expected process, type, function and value"),
        ("0\t:invok\t:read\tnil\n", "line 1, column 3: :type is :invok"),
        ("0\tinvoke\t:read\tnil\n", "line 1, column 3: `invoke` is not a type"),
        ("\n0\t:invoke\tread\tnil\n", "line 2, column 11: `read` is not a function"),
        ("0\t:invoke\t:write\t1 2\n", "line 1, column 20: unexpected text after the value"),
        ("0\t:invoke\t:write\t[1 (]\n", "line 1, column 22: `]` where a value"),
        ("0\t:invoke\t:write\t\n", "line 1, column 18: the input ends where a value"),
        ("a b\t:invoke\t:write\t1\n", "line 1, column 1: `a b` is not a process"),
        ("1.5\t:invoke\t:write\t1\n", "line 1, column 1: `1.5` is not a process"),
    ] {
        let found = refused(Format::Txt, text);
        assert!(found.starts_with(said), "{text}: {found}");
    }
}

#[test]
fn txt_errors_go_on_over_lines() {
    let text = "0\t:invoke\t:write\t1\n\
        0\t:info\t:write\t1\tindeterminate: the answer was\n\n{:code 7}\n\
        \tat a.b(C.java:12)\n ... 23 more\n12 bytes were read\n :type :timeout\n\
        1\t:invoke\t:read\tnil\n1\t:ok\t:read\t1\n";
    let expected = ["0 write - 1 → info indeterminate: the answer was", "1 read - null → ok 1"];
    assert_eq!(all_said(&read(Format::Txt, text)), expected);

    // A damaged operation must not pass for one more line of the error.
    for (damaged, column) in [
        ("1\tinvoke\t:read\tnil", 3),
        ("1\t:invok\t:read\tnil", 3),
        ("1:invoke\t:read\tnil", 1),
        ("\t:invoke\t:read\tnil", 1),
        ("x\t:invoke\t:read\tnil", 1),
        ("1\t:invoke\t:read", 1),
        ("1 :invoke", 1),
    ] {
        let said = refused(Format::Txt, &text.replace("1\t:invoke\t:read\tnil", damaged));
        assert!(said.starts_with(&format!("line 9, column {column}: ")), "{damaged}: {said}");
    }

    // Only an error may go on over several lines.
    let no_error = text.replace("\tindeterminate: the answer was", "");
    assert!(refused(Format::Txt, &no_error).starts_with("line 4, column 1: "));
}

#[test]
fn txt_may_have_blanks_for_tabs() {
    let tabs = "0\t:invoke\t:cas\t[1 {:a \"b c\"}]\n0\t:info\t:cas\t[1 {:a \"b c\"}]\t[:timeout 5]\n\
        :nemesis\t:info\t:start\tCut off {:n1}\n1\t:invoke\t:read\tnil\n1\t:ok\t:read\tnil\n";
    let blanks = tabs.replace('\t', "   ");
    assert_eq!(Format::detect(blanks.as_bytes()), Some(Format::Txt));
    assert_eq!(read(Format::Txt, &blanks), read(Format::Txt, tabs));
    let indented = format!("    {}", blanks.replace('\n', "\n    "));
    assert_eq!(read(Format::Txt, &indented), read(Format::Txt, tabs));
    let said = refused(Format::Txt, "0 :invoke :write 1 2\n");
    assert!(said.starts_with("line 1, column 20: unexpected text after the value"), "{said}");
}

/// The last line is cut off: `3` may be the start of `34`.
#[test]
fn a_last_line_without_newline_is_in_doubt_where_values_do_not_end_themselves() {
    let txt = "0\t:invoke\t:write\t34\n0\t:ok\t:write\t3";
    let log = "INFO  jepsen.util - 0\t:invoke\t:write\t34\nINFO  jepsen.util - 0\t:ok\t:write\t3";
    // A closed list and `nil` are complete without a newline. An open list is not.
    for (value, is_left_out) in [("[[1] [2]]", false), ("nil", false), ("[[1] [2]", true)] {
        let text = format!("0\t:invoke\t:write\tnil\n0\t:ok\t:write\t{value}");
        assert_eq!(read(Format::Txt, &text).left_out, is_left_out, "{value}");
    }

    // A line of early Jepsen may also have lost its error, so it is left out.
    assert!(read(Format::Log, log).left_out);
    assert_eq!(read(Format::Txt, txt).guesses, [Guess::LastLine(0)]);
    for (format, text) in [(Format::Txt, txt), (Format::Log, log)] {
        let history = read(format, &format!("{}4\n", text));
        assert_eq!(all_said(&history), ["0 write - 34 → ok 34"]);
        assert!(!history.left_out && history.warnings.is_empty() && history.guesses.is_empty());
    }
}

const LOG: &str = "INFO  jepsen.core - starting 3 workers\n\
    INFO  jepsen.util - 0\t:invoke\t:cas\t[1 2]\n\
    INFO  jepsen.util - 1   :invoke :read   nil\n\
    WARN  something else entirely: jepsen.util\n\
    INFO  jepsen.util - 0\t:fail\t:cas\t[1 2]\n\
    INFO  jepsen.util - :nemesis\t:info\t:start\tnil\n\
    INFO  jepsen.util - 1   :fail   :read   :timed-out\n\
    INFO  jepsen.util - 1   :invoke :write  3\n\
    INFO  jepsen.util - 1   :info   :write  :timed-out\n\
    INFO  jepsen.util - 2   :invoke :cas    [0 1]\n\
    INFO  jepsen.util - 2   :fail   :cas    [0 1]\tno-leader\n\
    INFO  jepsen.util - 3   :invoke :cas    [0 1]\n\
    INFO  jepsen.util - 4   :invoke :cas    [0 1]\n\
    INFO  jepsen.util - 4   :info   :cas    [0 1]\n";

#[test]
fn log_keeps_operations_and_skips_the_rest() {
    let history = read(Format::Log, LOG);
    assert_eq!(
        all_said(&history),
        [
            "0 cas - [1,2] → fail mismatch",
            "1 read - null → fail timed-out",
            "1 write - 3 → info timed-out",
            "2 cas - [0,1] → fail no-leader",
            "3 cas - [0,1] → open",
            "4 cas - [0,1] → info -",
        ]
    );
    assert_eq!((history.nemesis.len(), &*history.header.workload), (1, "register"));
}

/// In logs of later versions, a failed compare-and-set without an error is not necessarily a
/// mismatch.
#[test]
fn log_knows_the_lines_of_later_versions() {
    let text = "INFO [2019-04-01 11:25:23,790] jepsen test runner - jepsen.core Relative time begins now\n\
        INFO [2019-04-01 11:25:23,791] jepsen worker 1 - jepsen.util 1\t:invoke\t:read\tnil\n\
        INFO [2019-04-01 11:25:23,792] jepsen worker nemesis - jepsen.util :nemesis\t:info\t:stop\tnil\n\
        INFO [2019-04-01 11:25:23,794] jepsen worker 1 - jepsen.util 1\t:ok\t:read\t2\n\
        INFO [2019-04-01 11:25:23,795] jepsen worker 0 - jepsen.util 0\t:invoke\t:cas\t[0 4]\n\
        INFO [2019-04-01 11:25:23,796] jepsen worker 0 - jepsen.util 0\t:fail\t:cas\t[0 4]\n\
        INFO [2019-04-01 11:25:23,797] jepsen worker 0 - jepsen.util 0\t:invoke\t:write\t7\n\
        INFO [2019-04-01 11:25:23,798] jepsen worker 0 - jepsen.util 0\t:info\t:write\t7\t[:crash \"it\\n broke\"]\n\
        \tat a.stack.Trace\n\
        2024-08-10 07:24:27,635{GMT}\tINFO\t[jepsen worker 2] jepsen.util: 2\t:invoke\t:read\tnil\n";

    assert_eq!(Format::detect(text.as_bytes()), Some(Format::Log));
    let history = read(Format::Log, text);
    assert_eq!(
        all_said(&history),
        [
            "1 read - null → ok 2",
            "0 cas - [0,4] → fail -",
            "0 write - 7 → info [:crash \"it\\n broke\"]",
            "2 read - null → open",
        ]
    );
    assert_eq!(history.nemesis.len(), 1);
}

#[test]
fn log_refuses_what_looks_like_an_operation_and_is_none() {
    for (line, said) in [
        ("INFO  jepsen.util - 3", "line 2, column 21: expected process"),
        ("INFO  jepsen.util - 3 :inv", "line 2, column 21: expected process"),
        ("INFO  jepsen.util - 3 :inv :read nil", "line 2, column 23: :type is :inv"),
        ("INFO  jepsen.util - 3 :ok :read", "line 2, column 21: expected process"),
        ("INFO  jepsen.util - 3 :ok :read [1", "line 2, column 33: this `[` is never closed"),
    ] {
        let text = format!("INFO  jepsen.util - 3 :invoke :read nil\n{line}\n");
        let found = refused(Format::Log, &text);
        assert!(found.starts_with(said), "{line}: {found}");
    }

    // Lines of another logger are skipped, which leaves no operation.
    let none = refused(Format::Log, "INFO  jepsen.utils 3 :invoke :read nil\nnothing\n");
    assert!(none.starts_with("line 3, column 1: there is no operation"), "{none}");
}

const PORCUPINE: &str = "{:process 3, :type :invoke, :f :get, :key \"0\", :value nil}\n\
    {:process 1, :type :invoke, :f :put, :key \"0\", :value \"x\"}\n\
    {:process 3, :type :ok, :f :get, :key \"0\", :value \"\"}\n\
    {:process 1, :type :ok, :f :put, :key \"0\", :value \"x\"}\n\
    {:process 1, :type :invoke, :f :append, :key \"0\", :value \"y\"}\n";

#[test]
fn porcupine_has_a_key_and_starts_with_the_empty_string() {
    let history = read(Format::Porcupine, PORCUPINE);
    assert_eq!(
        all_said(&history),
        ["3 read 0 null → ok \"\"", "1 write 0 \"x\" → ok \"x\"", "1 append 0 \"y\" → open"]
    );
    assert_eq!(history.header.workload, "porcupine-kv");
    assert_eq!(history.header.initial, json!(""));
    let keyless = PORCUPINE.replace(":append, :key \"0\"", ":append");
    let said = refused(Format::Porcupine, &keyless);
    assert!(said.starts_with("line 5, column 1: an operation of this format needs :key"), "{said}");
}

#[test]
fn elle_is_an_array_or_one_object_a_line() {
    let ops = [
        r#"{"process":0,"type":"invoke","value":[["append",1,2],["r",1,null]],"index":4}"#,
        r#"{"process":"nemesis","type":"info","f":"kill"}"#,
        r#"{"process":0,"type":"ok","value":[["append",1,2],["r",1,[2]]],"index":7}"#,
    ];
    for text in [
        format!("[{}]", ops.join(",")),
        format!("\u{feff} [\r\n{}\r\n]\n", ops.join(",\r\n")),
        format!("{}\n", ops.join("\n")),
        format!("[]\n[{}]\n[{}]\n", ops[..2].join(","), ops[2]),
        format!(r#"{{"nodes":[{{"id":1}}],"history":[{}],"seed":7}}"#, ops.join(",")),
    ] {
        let history = read(Format::Elle, &text);
        let expected = r#"0 txn - [["append",1,2],["r",1,null]] → ok [["append",1,2],["r",1,[2]]]"#;
        assert_eq!(all_said(&history), [expected], "{text}");
        assert_eq!((history.nemesis.len(), &*history.header.workload), (1, "append"));
    }
}

#[test]
fn elle_keeps_numbers_beyond_64_bits() {
    let op = |value: &str| {
        format!("{{\"process\":0,\"type\":\"invoke\",\"f\":\"write\",\"value\":{value}}}\n")
    };
    for number in
        ["18446744073709551616", "-9223372036854775809", "1e999", "[0.12345678901234567891]"]
    {
        let history = read(Format::Elle, &op(number));
        assert_eq!(history::value_text(&history.operations[0].input), number);
    }
}

/// If the times ever decrease, the file may be a native history that lost its header, so it is
/// ordered by time.
#[test]
fn elle_goes_by_times_where_they_go_back() {
    let text = |times: [u64; 4]| {
        let lines = [(0, "invoke", "1"), (0, "ok", "1"), (1, "invoke", "null"), (1, "ok", "null")];
        let line = |(index, (process, kind, value)): (usize, (u64, &str, &str))| {
            let f = if process == 0 { "write" } else { "read" };
            format!(
                "{{\"index\":{index},\"time\":{},\"process\":{process},\"type\":\"{kind}\",\
                 \"f\":\"{f}\",\"value\":{value}}}\n",
                times[index]
            )
        };
        lines.into_iter().enumerate().map(line).collect::<String>()
    };

    // Returns the order, the start and the end of the read, and the number of warnings.
    let orders = |times| {
        let history = read(Format::Elle, &text(times));
        let read = &history.operations[1];
        (history.order, read.start, read.end, history.warnings.len())
    };

    assert_eq!(
        orders([10, 20, 30, 40]),
        (Order::Position, 2, Some(3), 0),
        "increasing times agree with the lines"
    );
    assert_eq!(
        orders([7, 7, 7, 7]),
        (Order::Position, 2, Some(3), 0),
        "a recorder without a clock leaves the order of the lines"
    );
    assert_eq!(orders([10, 20, 20, 40]), (Order::Time, 20, Some(40), 1), "they are concurrent");
    assert_eq!(
        orders([10, 40, 22, 50]),
        (Order::Time, 22, Some(50), 1),
        "the read began before the write ended"
    );
    let warning = &read(Format::Elle, &text([10, 40, 22, 50])).warnings[0];
    assert!(warning.starts_with("line 3: the time goes back"), "{warning}");
    let said = refused(Format::Elle, &text([10, 40, 22, 20]));
    assert!(said.starts_with("line 4: ok of process 1, which has no open operation"), "{said}");
}

#[test]
fn elle_refuses_what_json_readers_forgive() {
    let op = r#"{"process":0,"type":"invoke","f":"write","value":1}"#;
    for (text, said) in [
        (op.replace("1}", "1,\"value\":2}"), "line 1, column 1: the field `value` appears twice"),
        (op.replace(":1}", ":{\"a\":1,\n\"a\":2}}"), "line 1, column 1: the field `a` appears"),
        (format!("[{op},\n{op} {op}]"), "line 2, column 53: expected `,` or `]`"),
        (format!("[{op},\n"), "line 2, column 1: the input ends within its array"),
        (format!("[{op}"), "line 1, column 53: the input ends within its array"),
        (format!("[{op}] x"), "line 1, column 55: expected an operation"),
        (format!("[{op}, 3]"), "line 1, column 55: expected an operation"),
        (op.replace("1}", "[1}"), "line 1, column 52: expected `,` or `]`"),
        (op.replace("1}", "tru}"), "line 1, column 53: expected ident"),
        ("[]".to_owned(), "line 1, column 1: there is no operation"),
    ] {
        let found = refused(Format::Elle, &text);
        assert!(found.starts_with(said), "{text}: {found}");
    }

    let deep = op.replace("1}", &format!("{}{}}}", "[".repeat(9999), "]".repeat(9999)));
    assert!(refused(Format::Elle, &deep).contains("recursion limit"));
}

#[test]
fn utf16_is_read_where_its_mark_says_so() {
    let ours = "{\"history\":1,\"workload\":\"kv\"}\n";
    let edn = "{:process 0, :type :invoke, :f :write, :value \"é😀\"}\r\n";
    for (format, text) in [(Format::Jsonl, ours), (Format::Edn, edn)] {
        let marked: Vec<u16> = "\u{feff}".encode_utf16().chain(text.encode_utf16()).collect();
        let little: Vec<u8> = marked.iter().flat_map(|unit| unit.to_le_bytes()).collect();
        let big: Vec<u8> = marked.iter().flat_map(|unit| unit.to_be_bytes()).collect();
        for bytes in [&little, &big] {
            assert_eq!(Format::detect(bytes), Some(format));
            assert_eq!(read_foreign(bytes, &options(format)).unwrap(), read(format, text));
            let cut = read_foreign(&bytes[..bytes.len() - 1], &options(format)).unwrap_err();
            assert!(cut.to_string().contains("is not UTF-16"), "{cut}");
        }
    }
}

#[test]
fn bytes_that_are_no_text_are_refused_where_they_stand() {
    for format in [Format::Edn, Format::Txt, Format::Log, Format::Porcupine, Format::Elle] {
        let bytes = b"\xef\xbb\xbfab\n; \xff\n";
        let error = read_foreign(bytes, &options(format)).unwrap_err();
        assert!(error.to_string().starts_with("line 2, column 3: this is not UTF-8"), "{error}");
    }
}

#[test]
fn current_versions_of_jepsen_log_operations_under_another_name() {
    let log = "INFO [2026-01-02 03:04:05,678] jepsen worker 0 - jepsen.print 0\t:invoke\t:write\t1\n\
               2026-01-02 03:04:05,679{GMT}\tINFO\t[jepsen worker 0] jepsen.print: 0\t:ok\t:write\t1\n";
    assert_eq!(Format::detect(log.as_bytes()), Some(Format::Log));
    assert_eq!(all_said(&read(Format::Log, log)), ["0 write - 1 → ok 1"]);
}

#[test]
fn a_regular_expression_is_read_as_its_text() {
    assert_eq!(super::written(r#"#"\d\"+""#), r#"\d\"+"#);
}

#[test]
fn an_odd_answer_does_not_hide_the_workload() {
    for (answers, workload) in [
        // `nil` counts for neither workload, and the more common of lists and numbers decides.
        (["nil", "nil", "[1]"], "set"),
        (["[1]", "7", "[1]"], "set"),
        (["nil", "\"x\"", "99999999999999999999999"], "counter"),
    ] {
        let reads = answers.map(|answer| format!("1 :invoke :read nil\n1 :ok :read {answer}\n"));
        let text = format!("0 :invoke :add 1\n{}", reads.concat());
        assert_eq!(read(Format::Txt, &text).header.workload, workload, "{text}");
    }
}

#[test]
fn the_line_of_an_operation_is_found_by_its_index() {
    let event = r#"{"index":7,"time":1,"process":0,"type":"invoke","f":"read"}"#;
    let jsonl = format!("{{\"history\":1,\"workload\":\"kv\"}}\n\n{event}\n");
    for (format, text, index) in [
        (Format::Jsonl, &*jsonl, 7),
        (Format::Edn, "; a comment\n\n{:index 7, :process 0, :type :invoke, :f :write}\n", 7),
        // This format has no indexes, so events are numbered from 0.
        (Format::Txt, "0 :invoke :read nil\n\n1 :invoke :write 1\n", 1),
    ] {
        assert_eq!(line_of(format, text, index), Some(3), "{text}");
    }
}
