//! Tests `harness check` on all formats, intact and damaged. The verdict must not depend on the format, and a file that
//! is not a history is refused with a clear message.

use crate::check::read_after_two_writes;
use crate::command::{Left, Place};
use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::json;
use std::io::Write;

/// An event: its process, type, function and value.
type EventFields<'a> = (u64, &'a str, &'a str, &'a str);

/// Returns one history in every format, with the name of the format. The history writes 3, then writes 7, and then
/// reads `output`.
fn forms(output: &str) -> [(&'static str, String); 6] {
    let steps = [
        (0, "invoke", "write", "3"),
        (0, "ok", "write", "3"),
        (1, "invoke", "write", "7"),
        (1, "ok", "write", "7"),
        (2, "invoke", "read", "nil"),
        (2, "ok", "read", output),
    ];
    let each = |line: &dyn Fn(&EventFields) -> String| -> String {
        steps.iter().map(|step| line(step) + "\n").collect()
    };
    [
        ("jsonl", read_after_two_writes(output)),
        ("edn", each(&|(p, t, f, v)| format!("{{:process {p}, :type :{t}, :f :{f}, :value {v}}}"))),
        ("txt", each(&|(p, t, f, v)| format!("{p}\t:{t}\t:{f}\t{v}"))),
        ("log", each(&|(p, t, f, v)| format!("INFO  jepsen.util - {p}\t:{t}\t:{f}\t{v}"))),
        (
            "porcupine",
            each(&|(p, t, f, v)| {
                let f = if *f == "read" { "get" } else { "put" };
                let v = if *v == "nil" { "nil".to_owned() } else { format!("\"{v}\"") };
                format!("{{:process {p}, :type :{t}, :f :{f}, :key \"a\", :value {v}}}")
            }),
        ),
        (
            "elle",
            each(&|(p, t, f, v)| {
                let v = v.replace("nil", "null");
                format!("{{\"process\":{p},\"type\":\"{t}\",\"f\":\"{f}\",\"value\":{v}}}")
            }),
        ),
    ]
}

pub(crate) fn gzip(content: impl AsRef<[u8]>) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(content.as_ref()).unwrap();
    encoder.finish().unwrap()
}

/// Expects an error that contains `says`, exit code 254 and an empty stdout.
fn refused(left: &Left, says: &str) {
    assert_eq!((left.code, left.stdout.as_str()), (254, ""), "{left:?}");
    let first = left.stderr.lines().next().unwrap_or_default();
    assert!(first.starts_with("error: ") && first.contains(says), "`{says}` is not in {left:?}");
    assert!(!left.stderr.contains("internal error"), "{left:?}");
}

#[test]
fn every_form_is_known_by_its_content_and_by_its_name() {
    let place = Place::new();
    // The read of 7 is valid, and that of 3 is stale.
    for (output, code) in [("7", 0), ("3", 1)] {
        for (format, text) in forms(output) {
            // The file name does not reveal the format.
            place.file("history", &text);
            let left = place.harness("check history");
            assert_eq!(left.code, code, "{format}: {left:?}");

            let named = place.harness(&format!("check history --format {format}"));
            // The flag reappears in the commands that the output suggests. Nothing else may differ.
            let stdout = named.stdout.replace(&format!(" --format={format}"), "");
            assert_eq!((named.code, stdout), (code, left.stdout), "{format}");

            place.file("history", gzip(&text));
            assert_eq!(place.harness("check history").code, code, "{format} compressed");

            let piped = place.harness_reading("check -", text.as_bytes());
            assert_eq!(piped.code, code, "{format} from standard input: {piped:?}");

            let marked = [b"\xef\xbb\xbf", text.as_bytes()].concat();
            let marked = place.harness_reading("check -", &marked);
            assert_eq!(marked.code, code, "{format} after a byte order mark: {marked:?}");
        }
    }
}

#[test]
fn a_form_that_it_is_not_is_refused_where_that_shows() {
    let place = Place::new();
    let all = forms("7");
    for (name, text) in &all {
        place.file("history", text);
        for (format, _) in all.iter().filter(|(format, _)| format != name) {
            // A file in one format is refused if it is read as another. The exception is a
            // key-value log of Porcupine, which is also valid EDN.
            let left = place.harness(&format!("check history --format {format}"));
            if (*name, *format) == ("porcupine", "edn") {
                assert_eq!(left.code, 0, "{left:?}");
            } else {
                refused(&left, "history is not a history: ");
            }
        }
    }
    refused(&place.harness("check history --format xml"), "`xml` is not a format");
}

#[test]
fn compressed_standard_input_is_read_too() {
    let place = Place::new();
    let left = place.harness_reading("check - --json", &gzip(read_after_two_writes("3")));
    assert_eq!(left.code, 1, "{left:?}");
    let document: serde_json::Value = serde_json::from_str(&left.stdout).unwrap();
    assert_eq!(document["run"], "standard input");

    refused(&place.harness_reading("check -", b""), "standard input is not a history: the history");
    refused(
        &place.harness_reading("check -", b"?"),
        "standard input does not begin like a history",
    );
}

#[test]
fn the_folder_of_a_jepsen_run_is_judged_by_its_history() {
    let place = Place::new();
    let form = |name: &str, output: &str| {
        forms(output).into_iter().find(|(form, _)| *form == name).map(|(_, text)| text).unwrap()
    };
    place.file("run/results.edn", "{:valid? true}");
    let left = place.harness("check run");
    refused(&left, "run is not a run folder and holds no history");
    assert!(left.stderr.contains("a folder of Jepsen one of history.edn, "), "{left:?}");

    // Each further file takes precedence over those before it. The read of 7 is valid, and that of 3 is stale.
    place.file("run/jepsen.log", form("log", "7"));
    assert_eq!(place.harness("check run").code, 0);
    place.file("run/history.txt", form("txt", "3"));
    assert_eq!(place.harness("check run").code, 1);
    place.file("run/history.edn", "");
    assert_eq!(place.harness("check run").code, 1, "an empty file says nothing");
    place.file("run/history.edn", form("edn", "7"));
    assert_eq!(place.harness("check run/").code, 0);
}

#[test]
fn what_windows_programs_save_is_read() {
    let place = Place::new();
    for (format, text) in forms("7") {
        // A byte order mark, CRLF and UTF-16.
        let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let wide: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        place.file("wide", wide);
        assert_eq!(place.harness("check wide").code, 0, "{format}");
    }
}

#[test]
fn another_form_of_a_history_is_named_with_what_to_do() {
    let place = Place::new();
    // The form at index 2 is `txt`, which separates its cells by tabs.
    place.file("h.csv", forms("7")[2].1.replace('\t', ";"));
    let left = place.harness("check h.csv");
    refused(&left, "h.csv has semicolons between its cells (line 1)");
    assert!(left.stderr.contains("hint: save it with tabs between the cells"), "{left:?}");
}

#[test]
fn keys_within_values_are_taken_apart() {
    let place = Place::new();
    // Each value is a pair of a key and a value: 5 is written to key 1, and key 2 is read as empty.
    let text = "{:process 0, :type :invoke, :f :write, :value [1 5]}
{:process 0, :type :ok, :f :write, :value [1 5]}
{:process 0, :type :invoke, :f :read, :value [2 nil]}
{:process 0, :type :ok, :f :read, :value [2 nil]}
";
    place.file("h.edn", text);
    assert_eq!(place.harness("check h.edn").code, 0, "only a pair can be [2 nil]");
    assert_eq!(place.harness_reading("check -", text.as_bytes()).code, 0, "a pipe is read again");
    let left = place.harness("check h.edn --independent --json");
    assert_eq!(left.code, 0, "{left:?}");
    let document: serde_json::Value = serde_json::from_str(&left.stdout).unwrap();
    assert_eq!(document["checks"][0]["keys"], 2, "{left:?}");

    // The native format has a field for the key, so the flag makes no sense there.
    place.file("h.jsonl", read_after_two_writes("7"));
    let left = place.harness("check h.jsonl --independent");
    refused(&left, "h.jsonl is in the native format");
}

#[test]
fn what_the_caller_says_is_believed() {
    let place = Place::new();
    let read = |f: &str, value: &str| {
        format!(
            "{{:process 0, :type :invoke, :f :{f}, :value nil}}\n\
             {{:process 0, :type :ok, :f :{f}, :value {value}}}\n"
        )
    };

    // The only operation is a read of 0, which fits a register as well as a counter.
    place.file("h.edn", read("read", "0"));
    refused(&place.harness("check h.edn"), "cannot determine the workload");
    assert_eq!(place.harness("check h.edn --workload register").code, 2, "it may have been 0");
    assert_eq!(place.harness("check h.edn --workload register --initial null").code, 1);
    assert_eq!(place.harness("check h.edn --workload register --initial 0").code, 0);
    assert_eq!(place.harness("check h.edn --workload counter").code, 0, "it counts from 0");
    refused(&place.harness("check h.edn --workload kw"), "unknown workload `kw` in `--workload`");
    refused(&place.harness("check h.edn --workload counter --initial []"), "the initial value []");
    refused(&place.harness("check h.edn --workload queue"), "h.edn: operation 0 (index of its ");
}

#[test]
fn a_notation_neither_accuses_nor_hides() {
    let place = Place::new();
    let write = "0\t:invoke\t:write\t3\n0\t:ok\t:write\t3\n";
    let read = |answer: &str| format!("0\t:invoke\t:read\tnil\n0\t:ok\t:read\t{answer}\n");
    let refusal = "0\t:invoke\t:cas\t[3 4]\n0\t:fail\t:cas\t[3 4]\t:Mismatch\n".to_owned();
    for (rest, flags, code, says) in [
        // If every answer has an odd shape, the notation may be at fault.
        (read("{:v 3}"), "", 2, "`--workload register` if the system really gave these answers"),
        (read("{:v 3}"), "--workload register", 1, "INVALID"),
        // One plain answer shows that the notation is understood.
        (read("{:v 3}") + &read("3"), "", 1, "INVALID"),
        (read("{:v 3}") + &read("nil"), "", 1, "read → null"),
        // `Mismatch` may or may not mean that the comparison failed.
        (read("3") + &refusal, "", 2, "spell the error `mismatch`"),
        (read("3") + &refusal, "--cas-fail-observes", 1, "INVALID"),
    ] {
        place.file("h.txt", format!("{write}{rest}"));
        let left = place.harness(&format!("check h.txt {flags}"));
        assert!(left.code == code && left.stdout.contains(says), "{rest} {flags}: {left:?}");
    }
}

#[test]
fn an_export_warns_on_standard_error() {
    let place = Place::new();
    // The form at index 1 is `edn`.
    place.file("h", &forms("7")[1].1);
    let left = place.harness("report h --initial 0 --as edn -o -");
    assert!(left.stderr.contains("warning: EDN has no initial value"), "{left:?}");
    // Standard output is still a history, so the warning did not get into it.
    assert_eq!(place.harness_reading("check -", left.stdout.as_bytes()).code, 0);
}

#[test]
fn what_is_no_history_is_refused() {
    let place = Place::new();
    let noise: Vec<u8> =
        (0..4096_u32).map(|n| (n.wrapping_mul(2_654_435_761) >> 13) as u8).collect();
    place.file("empty", "");
    place.file("empty.gz", gzip(""));
    place.file("blank", "\n\n  \n");
    // UTF-16 without a byte order mark.
    place.file("wide", "{\0:\0p\0");
    place.file("noise", &noise);
    place.file("prose", "It was the best of times.\nIt was the worst of times.\n");
    // These two bytes begin every gzip file.
    place.file("noise.gz", [&[0x1f, 0x8b][..], &noise].concat());
    place.file("header-only.gz", [0x1f, 0x8b]);
    place.file(
        "trailing.gz",
        [gzip(read_after_two_writes("7")), b"something that follows".to_vec()].concat(),
    );
    place.file("folder/readme", "");

    for (name, says) in [
        ("empty", "empty is not a history: the history is empty"),
        ("empty.gz", "empty.gz is not a history: the history is empty"),
        ("blank", "blank does not begin like a history"),
        ("wide", "wide is not UTF-8 text"),
        ("noise", "noise does not begin like a history"),
        ("prose", "prose does not begin like a history"),
        ("noise.gz", "its compressed data is damaged"),
        ("header-only.gz", "its compressed data ends too early"),
        ("trailing.gz", "its compressed data is damaged"),
        ("folder", "folder is not a run folder"),
        ("nowhere", "cannot read nowhere"),
    ] {
        refused(&place.harness(&format!("check {name}")), says);
    }
}

/// A truncated compressed file is never judged, however little is missing.
#[test]
fn a_compressed_history_that_was_cut_is_refused() {
    let place = Place::new();
    for (format, text) in
        forms("7").into_iter().filter(|(format, _)| ["jsonl", "edn"].contains(format))
    {
        let whole = gzip(&text);
        // The first two bytes are needed to recognize gzip.
        for kept in (2..whole.len()).step_by(9).chain([whole.len() - 1]) {
            place.file("cut.gz", &whole[..kept]);
            let left = place.harness("check cut.gz");
            refused(&left, "its compressed data ends too early");
            let left = place.harness(&format!("check cut.gz --format {format}"));
            refused(&left, "its compressed data ends too early");
        }
    }
}

/// Returns a history that is hard to judge. Thirty concurrent transactions append to two lists, and a read returns the
/// lists in opposite orders. Each value is appended twice, so the checker must search for an order, and every order
/// leads to a different state.
fn hard() -> String {
    let mut events = Vec::new();
    for process in 0..30_u64 {
        let value = json!([["append", "x", process / 2], ["append", "y", process / 2]]);
        for (time, kind) in [(process, "invoke"), (1000 + process, "ok")] {
            let event = json!({"process": process, "type": kind, "f": "txn", "value": value});
            events.push((time, event));
        }
    }

    let shown: Vec<u64> = (0..30).map(|process| process / 2).collect();
    let reversed: Vec<u64> = shown.iter().copied().rev().collect();
    for (time, kind, x, y) in
        [(2000, "invoke", json!(null), json!(null)), (2001, "ok", json!(shown), json!(reversed))]
    {
        let value = json!([["r", "x", x], ["r", "y", y]]);
        events.push((time, json!({"process": 30, "type": kind, "f": "txn", "value": value})));
    }

    events.sort_by_key(|(time, _)| *time);
    let mut text = "{\"history\":1,\"workload\":\"append\"}\n".to_owned();
    for (index, (time, mut event)) in events.into_iter().enumerate() {
        event["index"] = json!(index);
        event["time"] = json!(time);
        text.push_str(&format!("{event}\n"));
    }
    text
}

#[test]
fn a_budget_that_ends_says_which_and_how_far_it_came() {
    let place = Place::new();
    place.file("h.jsonl", hard());
    let left = place.harness("check h.jsonl --budget 0s");
    refused(&left, "`0s` leaves no time to decide anything");

    let left = place.harness("check h.jsonl --budget 300ms");
    assert_eq!(left.code, 2, "{left:?}");
    for part in [
        "Undecided: the history: the time limit of 300ms was reached (no faster algorithm: ",
        "answered operations were put in order; ",
        "looked at",
        "hint: search longer",
        "if each value is written only once",
    ] {
        assert!(left.stdout.contains(part), "{part}: {}", left.stdout);
    }

    let left = place.harness("check h.jsonl --memory 1KiB");
    assert_eq!(left.code, 2, "{left:?}");
    for part in ["more than its 1 KiB of memory", "hint: search with more memory"] {
        assert!(left.stdout.contains(part), "{part}: {}", left.stdout);
    }
    assert!(!left.stdout.contains("search longer"), "time would not help: {}", left.stdout);
}

#[test]
fn a_verdict_that_cannot_be_written_is_no_success() {
    let place = Place::new();
    // Every write to `/dev/full` fails. The valid history then ends with an error (255), and the invalid one with 1.
    for (output, code) in [("7", 255), ("3", 1)] {
        place.file("h.jsonl", read_after_two_writes(output));
        for words in ["check h.jsonl --json", "check h.jsonl"] {
            let left = place.harness_writing_to(words, "/dev/full");
            assert_eq!(left.code, code, "a violation stays one: {left:?}");
            assert!(left.stderr.contains("cannot write to standard output"), "{left:?}");
        }
    }
}

#[test]
fn one_record_for_each_operation_is_judged() {
    let place = Place::new();
    // Each case is the status, the start and the end of the write of 7. The read of 3 lasts from 5 to 6.
    for (second_write, code, why) in [
        ("ok,3,4", 1, "7 replaced 3 before the read began"),
        ("ok,3,5", 1, "the write ends as the read begins, and one client makes both"),
        ("timeout,3,4", 0, "the write may never have happened"),
    ] {
        let rows = format!("0,read,3,ok,5,6\n0,write,3,ok,1,2\n0,write,7,{second_write}\n");
        place.file("h.csv", format!("client,op,value,status,start,end\n{rows}"));
        assert_eq!(place.harness("check h.csv").code, code, "{why}");
    }

    let put = |value, call: u64| json!({"Input": {"Op": "put", "Value": value}, "Call": call, "Return": call + 1});
    for (answer, code) in [("new", 0), ("old", 1)] {
        let get =
            json!({"Input": {"Op": "get"}, "Output": {"Value": answer}, "Call": 5, "Return": 6});
        place.file("h.json", json!([get, put("old", 1), put("new", 3)]).to_string());
        assert_eq!(place.harness("check h.json").code, code, "the last put wrote `new`");
    }
}

#[test]
fn flags_settle_what_records_leave_open() {
    let place = Place::new();
    place.file("a.csv", "op,value,start,end\nwrite,1,1,2\nread,1,5,6\n");
    place.file("b.csv", "op,value,start,end\nwrite,2,3,4\nread,2,5,6\n");
    place.file("kind.csv", "kind,value,start,end\nread,-1,1,2\nwrite,1,3,4\nread,1,5,6\n");
    place.file("zero.csv", "op,value,start,end\nwrite,1,1,2\ndelete,,3,4\nread,0,5,6\n");
    for (words, code, why) in [
        ("a.csv b.csv", 0, "each file is legal alone"),
        ("a.csv b.csv --join", 1, "the read of 1 is stale"),
        ("kind.csv --initial -1", 254, "no field is known to be the function"),
        ("kind.csv --initial -1 --field op=kind", 0, "the first read finds the initial value"),
        ("zero.csv", 2, "0 may stand for the deleted value"),
        ("zero.csv --absent 0", 0, "it does"),
        ("zero.csv --absent null", 1, "nobody wrote 0"),
    ] {
        assert_eq!(place.harness(&format!("check {words}")).code, code, "{words}: {why}");
    }
}
