//! Tests files with one record for each operation, as JSON and as CSV.

use super::{all_said, line_of, named, options, read};
use history::{Format, History, HistoryError, Order, read_foreign};
use std::assert_matches;

const TITLES: &str = "client,op,key,value,result,status,start,end\n";
const ROWS: &str = "0,write,é,3,,ok,10,20\n1,cas,é,\"[3,4]\",true,ok,15,30\n0,read,é,,4,ok,40,50\n";
const SAID: [&str; 3] =
    ["0 write é 3 → ok null", "1 cas é [3,4] → ok [3,4]", "0 read é null → ok 4"];

fn detect_and_read(bytes: impl AsRef<[u8]>) -> Result<History, HistoryError> {
    let bytes = bytes.as_ref();
    let format = Format::detect(bytes);
    assert!(format.is_some(), "{}", String::from_utf8_lossy(bytes));
    read_foreign(bytes, &options(format.unwrap()))
}

fn table(rows: &str) -> History {
    detect_and_read(format!("{TITLES}{rows}\n")).unwrap()
}

#[test]
fn every_way_to_save_a_table_gives_the_same_operations() {
    let clean = format!("{TITLES}{ROWS}");
    let separated = |by: &str| clean.replace(',', by).replace(&format!("[3{by}4]"), "[3,4]");
    let reversed = Vec::from_iter(ROWS.lines().rev()).join("\n");
    let indented = String::from_iter(separated(";").lines().flat_map(|line| [";", line, "\n"]));
    let texts = [
        separated(";"),
        separated("\t"),
        separated(" , "),
        indented,
        format!("\u{feff}{}", clean.replace('\n', "\r\n")),
        format!("{TITLES}{reversed}\n"),
        format!("Run 5,,,\n\n{clean},,,\n{TITLES}"),
        format!("\"Client ID\",Operation,Key,Input,Output,Outcome,Call Time,returned_at\n{ROWS}"),
    ];
    let mut files = Vec::from(texts.map(String::into_bytes));
    files.push(format!("\u{feff}{clean}").encode_utf16().flat_map(u16::to_le_bytes).collect());
    files.push(clean.chars().map(|letter| u8::try_from(letter).unwrap()).collect());
    let expected = detect_and_read(&clean).unwrap();
    assert_eq!((all_said(&expected), expected.order), (SAID.map(String::from).into(), Order::Time));
    for file in files {
        assert_eq!(detect_and_read(&file).unwrap(), expected, "{}", String::from_utf8_lossy(&file));
    }
}

#[test]
fn a_table_is_also_named_txt_and_records_are_also_named_elle() {
    let table = format!("{TITLES}{ROWS}");
    let record = r#"{"process":0,"f":"write","value":3,"type":"ok","start":10,"end":20}"#;
    for (text, format, other_name) in
        [(&*table, Format::Csv, Format::Txt), (record, Format::Records, Format::Elle)]
    {
        assert_eq!(Format::detect(text.as_bytes()), Some(format));
        assert_eq!(read(other_name, text), read(format, text));
    }
}

#[test]
fn json_may_be_flat_or_nested_as_in_porcupine() {
    let flat = [
        r#"{"process":0,"f":"write","key":"é","value":3,"type":"ok","start":10,"end":20}"#,
        r#"{"process":1,"f":"cas","key":"é","old":3,"new":4,"result":true,"start":15,"end":30}"#,
        r#"{"process":0,"type":"read","key":"é","value":4,"start":40,"end":50}"#,
    ];
    let nested = [
        r#"{"ClientId":0,"Input":{"Op":"Put","Key":"é","Value":3},"Call":10,"Output":{"Value":0},"Return":20}"#,
        r#"{"ClientId":1,"Input":{"Op":"CAS","Key":"é","Arg1":3,"Arg2":4},"Call":15,"Output":{"Ok":true},"Return":30}"#,
        r#"{"ClientId":0,"Input":{"Op":"Get","Key":"é","Value":0},"Call":40,"Output":{"Value":4},"Return":50}"#,
    ];
    let beside = [
        r#"{"client":0,"op":"put","key":"é","args":{"value":3},"call":10,"return":20,"result":{"type":"ok"}}"#,
        r#"{"client":1,"op":"cas","args":{"key":"é","from":3,"to":4},"call":15,"return":30,"result":{"ok":true}}"#,
        r#"{"client":0,"op":"get","key":"é","args":{},"call":40,"return":50,"result":{"type":"value","value":4}}"#,
    ];
    for records in [flat, nested, beside] {
        for text in [
            records.join("\n"),
            format!("[\n{}\n]", records.join(",\n")),
            format!("[]\n[{}]", records.join("]\n[")),
            format!(r#"{{"nodes":[1,2],"ops":[{}],"seed":7}}"#, records.join(",")),
        ] {
            assert_eq!(all_said(&detect_and_read(&text).unwrap()), SAID, "{text}");
        }
    }
}

#[test]
fn only_a_certain_failure_is_a_failure() {
    for (row, outcome, why) in [
        ("write,a,1,,fail,1,2", "fail -", "the word of Jepsen"),
        ("write,a,1,,failed,1,2", "info -", "people also write this for a lost connection"),
        ("write,a,1,,Timed Out,1,2", "info -", "the write may still happen"),
        ("write,a,1,timeout,fail,1,2", "info -", "a timeout is never a failure"),
        ("write,a,1,,fail,1,", "open", "there was no answer"),
        ("write,a,1,,,1,-1", "open", "a placeholder"),
        ("write,a,1,,,1,9223372036854775807", "open", "the placeholder of Porcupine"),
        ("write,a,1,OK,,1,2", "ok null", "the word is no answer"),
        ("cas,a,\"[1,2]\",FALSE,ok,1,2", "fail mismatch", "the server compared and refused"),
        ("cas,a,\"[1,2]\",false,timeout,1,2", "info -", "false is only the default"),
        ("read,a,,,ok,1,2", "ok null", "an empty cell is an absent value"),
        ("read,a,,,not_found,1,2", "ok null", "that is an answer"),
        ("read,a,,rejected,ok,1,2", "ok \"rejected\"", "beside a status, an answer is data"),
        ("read,a,9,ok,,1,2", "ok 9", "the answer is in `value`"),
        ("read,a,,timeout,,1,2", "info -", "nobody wrote this word"),
    ] {
        let history = table(&format!("0,{row}\n1,write,a,9,,,5,6"));
        assert_eq!(all_said(&history)[0].split(" → ").nth(1), Some(outcome), "{row}: {why}");
    }
    let stored = table("0,write,a,timeout,,,1,2\n0,read,a,,timeout,,3,4");
    assert_eq!(all_said(&stored)[1], "0 read a null → ok \"timeout\"", "this word was written");
    let among_values = table("0,write,a,1,,,1,2\n0,read,a,,1,,3,4\n0,read,a,,done,,5,6");
    assert_eq!(all_said(&among_values)[2], "0 read a null → ok \"done\"");

    for empty in ["N/A", "NaN", "None", "<nil>", "-", "0"] {
        let history = detect_and_read(format!("op,value,error,start,end\nwrite,1,{empty},1,2\n"));
        assert_eq!(all_said(&history.unwrap()), ["0 write - 1 → ok null"], "{empty}");
    }
}

#[test]
fn an_update_happened_if_its_result_or_its_status_says_so() {
    for (result_and_status, outcome, why) in [
        ("true,", "ok null", "an acknowledgement"),
        ("7,", "ok 7", "the argument is repeated"),
        (r#"{"type":"write_ok"},"#, "ok null", "the body of Maelstrom"),
        ("6,ok", "ok null", "the status decides, and the answer never changes"),
    ] {
        let history = table(&format!("0,write,a,7,{result_and_status},1,2"));
        assert_eq!(all_said(&history), [format!("0 write a 7 → {outcome}")], "{why}");
    }

    let text = format!("{TITLES}0,write,a,7,12,,1,2\n");
    let watched = read_foreign(text.as_bytes(), &named(Format::Txt, "watch")).unwrap();
    assert_eq!(all_said(&watched), ["0 write a 7 → ok 12"], "the answer is the revision");
}

#[test]
fn an_answer_for_a_model_is_not_dropped_silently() {
    for (status, outcome, warnings, why) in [
        ("ok", "ok \"pending\"", 0, "the status decides"),
        ("", "info -", 1, "the word may be an answer"),
        ("timeout", "info -", 0, "the status agrees"),
    ] {
        let text = format!("{TITLES}0,state,a,,pending,{status},1,2\n");
        let history = read_foreign(text.as_bytes(), &named(Format::Txt, "model")).unwrap();

        assert_eq!(all_said(&history), [format!("0 state a null → {outcome}")], "{why}");
        let counted = history.warnings.iter().filter(|it| it.starts_with("1 of the answers"));
        assert_eq!(counted.count(), warnings, "{why}");
    }
}

#[test]
fn a_model_gets_the_fields_that_are_not_the_function_the_key_or_the_outcome() {
    for (input, output, said) in [
        (r#""From":0,"To":1"#, r#""Ticket":1,"Err":"""#, r#"{"From":0,"To":1} → ok {"Ticket":1}"#),
        (r#""Value":1"#, r#""Status":"full""#, r#"1 → ok {"Status":"full"}"#),
    ] {
        let text = format!(
            r#"{{"Input":{{"Op":"move","Key":"a",{input}}},"Output":{{{output}}},"Call":1,"Return":2}}"#
        );
        let history = read_foreign(text.as_bytes(), &named(Format::Records, "model")).unwrap();
        assert_eq!(all_said(&history), [format!("0 move a {said}")]);
    }
}

#[test]
fn an_answer_of_a_read_is_not_dropped_silently() {
    for (status, warnings, why) in
        [("", 1, "the word may be a value that nobody wrote"), ("timeout", 0, "the status agrees")]
    {
        let history = table(&format!("0,read,a,,pending,{status},1,2\n0,write,a,7,,ok,3,4"));

        assert_eq!(all_said(&history)[0], "0 read a null → info -", "{why}");
        let counted = history.warnings.iter().filter(|it| it.starts_with("1 of the answers"));
        assert_eq!(counted.count(), warnings, "{why}");
    }
}

#[test]
fn an_error_that_contains_a_stored_word_stays_an_error() {
    for (update, result, outcome, why) in [
        ("write,a,ok", "error: broken pipe", "info error: broken pipe", "only `ok` was written"),
        ("write,a,timeout", "read timeout", "info -", "a write replaces the whole value"),
        (
            "append,a,ok",
            "error: broken pipe",
            "info error: broken pipe",
            "`ok` does not explain `error`",
        ),
        ("append,a,timeout", "xtimeout", "ok \"xtimeout\"", "appends join their words"),
    ] {
        let history = table(&format!("0,{update},,,1,2\n0,read,a,,{result},,3,4"));
        assert_eq!(all_said(&history)[1], format!("0 read a null → {outcome}"), "{why}");
    }
}

#[test]
fn an_empty_text_is_an_empty_queue_unless_it_was_enqueued() {
    for (item, answer) in [("\"x\"", "null"), ("\"\"", "\"\"")] {
        let dequeue = r#"{"Input":{"Op":"dequeue"},"Output":{"Value":""},"Call":1,"Return":4}"#;
        let enqueue =
            format!(r#"{{"Input":{{"Op":"enqueue","Value":{item}}},"Call":2,"Return":3}}"#);
        let history = detect_and_read(format!("{dequeue}\n{enqueue}")).unwrap();
        assert_eq!(all_said(&history)[0], format!("0 dequeue - null → ok {answer}"), "{item}");
    }
}

#[test]
fn spaces_belong_to_a_value_unless_they_are_padding() {
    for (text, value, why) in [
        ("op,value,start,end\nappend,a ,1,2\n", "\"a \"", "the titles have no spaces"),
        ("op,value,\"start, ms\",end_ms\nappend,a ,1,2\n", "\"a \"", "this space is in a title"),
        ("op,value,start,end\nappend,1 ,1,2\n", "\"1 \"", "a number would lose the space"),
        ("op,value,start,end\nappend,\"1 \",1,2\n", "\"1 \"", "the space is within quotes"),
        ("op,start,end,value\r\nappend,1,2,a\r\n", "\"a\"", "a line ending is no space"),
        ("op, value, start, end\nappend, a, 1, 2\n", "\"a\"", "the titles are padded"),
        ("op,value,start,end\nwrite, 3, 1, 2\n", "3", "the row is padded"),
    ] {
        let history = detect_and_read(text).unwrap();
        assert_eq!(history.operations[0].input.to_string(), value, "{why}");
    }
}

#[test]
fn go_spells_an_absent_value_in_three_ways() {
    let write = r#"{"Input":{"Op":"put","Value":"x"},"Call":5,"Return":6}"#;
    for output in
        [r#"{"Value":""}"#, r#"{"Value":0,"Exists":false,"Ok":false}"#, r#"{"Status":"ok"}"#]
    {
        let read = format!(r#"{{"Input":{{"Op":"get"}},"Output":{output},"Call":1,"Return":2}}"#);
        let history = detect_and_read(format!("{read}\n{write}")).unwrap();
        assert_eq!(all_said(&history)[0], "0 read - null → ok null", "{output}");
    }
}

#[test]
fn times_keep_every_digit() {
    for (start, end, nanoseconds) in [
        ("1700000000000000001", "1700000000000000002", 1),
        ("1700000000.000000001", "1700000000.000000002", 1),
        // A decimal comma: half a second.
        ("\"0,5\"", "2", 1_500_000_000),
        ("2024-05-01T12:00:00+02:00", "2024-05-01 10:00:00.25 +0000 UTC", 250_000_000),
        ("2024/05/01 23:59:59", "2024/05/02 00:00:00", 1_000_000_000),
        ("10:00:00.1", "10:00:00.3", 200_000_000),
    ] {
        let write = &table(&format!("0,write,a,1,,,{start},{end}")).operations[0];
        assert_eq!(write.end, Some(write.start + nanoseconds), "{start}");
    }
    let units = detect_and_read("op,value,start_ms,end (s)\nwrite,1,500,2\n").unwrap();
    assert_eq!(units.operations[0].end, Some(2_000_000_000));
}

#[test]
fn operations_share_a_process_only_if_one_ended_before_the_other() {
    for (first, second, shares, why) in [
        (",1,2", ",3,4", true, "one follows the other"),
        (",1,3", ",3,4", true, "the client is sequential, and the starts give the order"),
        (",3,3", ",3,4", false, "equal starts are concurrent"),
        (",1,9", ",3,4", false, "they overlap"),
        ("timeout,1,2", ",3,4", false, "the first may still be running"),
    ] {
        let history = table(&format!("c7,write,a,2,,{second}\nc7,write,a,1,,{first}"));
        let processes = Vec::from_iter(history.operations.iter().map(|it| it.process.to_string()));
        assert_eq!(processes, ["c7", if shares { "c7" } else { "c8" }], "{why}");
    }
    let pipelined = table("0,write,a,1,,,1,3\n0,write,a,2,,,3,9\n0,write,a,3,,,4,5").operations;
    assert_ne!(pipelined[0].process, pipelined[1].process, "this client is not sequential");
    let lock = table("0,acquire,a,,,,1,3\n0,release,a,,,,3,4");
    assert_eq!(lock.operations[0].process, lock.operations[1].process, "the holder releases");
}

#[test]
fn what_could_be_misread_is_refused_with_its_line() {
    for (row, problem) in [
        ("0,write,a,1,,,9,8", "before its start"),
        ("0,write,a,1,,,,8", "needs its start"),
        ("0,write,a,1,,,01/02/2024 10:00,", "is not a time"),
        ("0,write,a,1,,,2016-12-31T23:59:60.1Z,", "leap second"),
        ("0,write,a,1.0,,,3,4", "would be one value"),
        ("0,write,a,1,,,1.7E+18,", "with all its digits"),
        ("0,write,a,1,,,\"1,100\",\"1,200\"", "thousands separator"),
        ("0,write,a,1,,,2024-05-01T10:00:00Z,", "cannot be compared"),
        ("0,write,a,1,,503,3,4", "`503` is not an outcome"),
        ("0,write,a,1,connection refused,,3,4", "`connection refused` is not an outcome"),
        ("0,write,a,1,503,,3,4", "`503` is not an outcome"),
        ("0,write,a,2,1,,3,4", "`1` is not an outcome"),
        ("0,write,a,{},not_ok,,3,4", "`not_ok` is not an outcome"),
        ("0,write,a,1,STORED,,3,4", "`STORED` is not an outcome"),
        ("0, write, a, x,,, 3, 4", "may be padding"),
        ("0,read,a,, ,,3,4", "only in its spaces"),
        ("0,write,a,1,false,,3,4", "can mean several things"),
        ("0,write,,1,,,3,4", "has no key"),
        ("0,1,a,1,,,3,4", "write its name"),
        ("0,read,a,1,,,3,4", "its answer in `result`"),
        ("0,cas,a,1,true,,3,4", "needs two values"),
        ("0,cas,a,\"[1,2]\",1,,3,4", "whether it swapped"),
        ("0,cas,a,[1,2],true,,3,4", "has 9 cells"),
        ("0,read,a,1,3,4", "has 6 cells"),
        ("0,write,a,\"1,,,3,4", "never closed"),
    ] {
        let error = detect_and_read(format!("{TITLES}0,write,a,1,,,1,2\n{row}\n")).unwrap_err();
        let error = error.to_string();
        assert!(error.starts_with("line 3, ") && error.contains(problem), "{row}: {error}");
    }
    for (text, problem) in [
        ("client,op,start,end\n0,acquire,1,3\n0,acquire,2,4\n", "needs a `client`"),
        ("op,value,start,latency\nwrite,1,1,2\n", "no operation has an end"),
        ("op;value;result;start;end\nwrite;1,500;;1;2\nread;;1500;3;4\n", "the same format"),
        ("op,value,start,end\nwrite,x ,1,2\nread,x,3,4\n", "only in its spaces"),
        (
            r#"{"Input":{"op":"cas","old":1,"new":2},"Output":{"ok":true,"result":false},"Call":1,"Return":2}"#,
            "keep only the field that says whether it swapped",
        ),
        (
            r#"[{"op":"w","v":1,"call":1,"end":2},{"op":"cas","v":[1,2],"call":1,"end":2}]"#,
            "record 2",
        ),
        (r#"{"a":[{"op":"w","v":1,"end":2,"call":1}],"b":[{"op":"w","end":2}]}"#, "a second array"),
        ("op,value,result,ok,start,end\nadd,1,2,ok,1,2\nread,,2,ok,3,4\n", "--model"),
        (
            r#"{"op":"put","v":1,"status":"ok","result":{"ok":false},"call":1,"end":2}"#,
            "returned false",
        ),
        (
            r#"{"op":"put","v":0,"call":1,"end":2}{"op":"get","result":{},"call":3,"end":4}"#,
            "absent or 0",
        ),
        ("op,value,start,call,end\nwrite,1,1,0,2\n", "`call` means the same"),
        ("write,1,1,2\nop,value,start,end\nwrite,2,3,4\n", "above the titles"),
        (
            r#"{"op":"put","v":1,"call":1,"end":2}{"op":"read","reply":1,"start":3,"end":4}"#,
            "needs its answer",
        ),
    ] {
        let error = detect_and_read(text).unwrap_err().to_string();
        assert!(error.contains(problem), "{text}: {error}");
    }
}

#[test]
fn a_row_of_endless_separators_is_refused_before_it_is_split() {
    let error = detect_and_read(format!("{TITLES}{ROWS}{}\n", ",".repeat(2 << 20))).unwrap_err();
    assert_matches!(error, HistoryError::Event { line: 5, .. }, "{error}");
}

#[test]
fn clients_and_keys_keep_their_names() {
    let history = table("5,write,7,1,,,1,2\n3,write,007,2,,,3,4");
    assert_eq!(all_said(&history), ["5 write 7 1 → ok null", "3 write 007 2 → ok null"]);
    assert!(history.warnings.is_empty(), "{:?}", history.warnings);
}

#[test]
fn an_operation_has_the_line_of_its_row() {
    let text = format!("{TITLES}0,read,a,,1,,5,6\n1,write,a,1,,,1,9\n");
    let lines = [0, 1].map(|index| line_of(Format::Txt, &text, index));
    assert_eq!(lines, [Some(3), Some(2)], "the write on line 3 begins before the read on line 2");
}
