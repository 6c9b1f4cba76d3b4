//! Tests files that are not histories, or are in an unsupported form. The message must say what the
//! file is and where the problem is.

use history::{Format, Unrecognised};

const TXT: &str = "0\t:invoke\t:write\t3\n0\t:ok\t:write\t3\n";
const HEADER: &str = r#"{"history":1,"workload":"kv"}"#;
const EVENT: &str =
    r#"{"index":0,"time":1,"process":0,"type":"invoke","f":"read","key":"a","value":null}"#;

/// Asserts that each file is explained with exactly the given problem, and with advice that
/// contains the given text.
#[track_caller]
fn explained(files: &[(&str, &str, &str)]) {
    for (text, problem, advice) in files {
        assert_eq!(Format::detect(text.as_bytes()), None, "{text}");
        let found = Unrecognised::explain(text.as_bytes());
        let found = found.unwrap_or_else(|| panic!("nothing is said of {text}"));
        assert_eq!(found.problem, *problem, "{text}");
        assert!(found.advice.contains(advice), "{found:?}");
    }
}

#[test]
fn cells_between_other_separators() {
    let advice = "save it with tabs between the cells and without quotes around them";
    let quoted = TXT.replace('\t', "\"\t\"").replace('\n', "\"\n").replace("0\"", "\"0\"");
    explained(&[
        (&TXT.replace('\t', ";"), "has semicolons between its cells (line 1)", advice),
        (&TXT.replace('\t', ","), "has commas between its cells (line 1)", advice),
        (&TXT.replace('\t', " | "), "has vertical bars between its cells (line 1)", advice),
        (&quoted, "has quotes around its cells (line 1)", advice),
        (
            &format!("Run 5;;;\n\nprocess;type;f;value\n{}", TXT.replace('\t', ";")),
            "has semicolons between its cells (line 4)",
            advice,
        ),
    ]);
}

#[test]
fn text_above_a_history() {
    let advice = "delete the lines above it";
    let problem = "has other text above its history, which begins on line 3";
    explained(&[
        (&format!("Run 5\n\n{TXT}"), problem, advice),
        (&format!("# Run 5\nprocess\ttype\tf\tvalue\n{TXT}"), problem, advice),
        (&format!("# Run 5\n// seed 3\n{HEADER}\n{EVENT}\n"), problem, advice),
        (&format!("Run 5\n\n{HEADER}\n{EVENT}\n"), problem, advice),
        ("#Run5 at noon\n\n{:process 0, :type :ok}", problem, advice),
        (&format!("This is the history:\n```\n{TXT}```\n"), problem, advice),
    ]);
}

#[test]
fn our_own_format_in_other_forms() {
    let pretty = format!("{}\n{}\n", HEADER.replace(',', ",\n  "), EVENT.replace(',', ",\n  "));
    let table = "index,time,process,type,f,key,value\n0,1,0,invoke,read,a,\n";
    let quoted = format!("\"{}\"\n", HEADER.replace('"', "\"\""));
    let own = "{\"history\":1,\"workload\":\"kv\"}, then one object a line";
    explained(&[
        (
            &format!("[{HEADER},{EVENT}]"),
            "is a history within one JSON array",
            "`jq -c '.[]' FILE`",
        ),
        (&pretty, "is a history whose header spans several lines", "`jq -c . FILE`"),
        (table, "is a table with an operation in each row (line 1)", own),
        (&table.replace(',', ";"), "is a table with an operation in each row (line 1)", own),
        (&quoted, "has quotes around its lines and doubled ones in them (line 1)", own),
    ]);
}

#[test]
fn a_damaged_beginning_has_its_place() {
    let begins = |problem: &str| format!("does not begin like a history: {problem}");
    let cells = "expected process, type, function and value between tabs";
    let kinds = "expected :invoke, :ok, :fail or :info";
    explained(&[
        (
            &format!("0.5{}", &TXT[1..]),
            &begins(&format!("line 1, column 1: `0.5` is not a process; {cells}")),
            "correct that line",
        ),
        (
            &TXT.replacen("0\t:invoke", "0\t:began", 1),
            &begins(&format!("line 1, column 3: :type is :began, {kinds}")),
            "correct that line",
        ),
        (
            &TXT[1..],
            &begins(&format!("line 1, column 1: `` is not a process; {cells}")),
            "correct that line",
        ),
        (
            &format!("\n{}", HEADER.replace('1', "NaN")),
            &begins("line 2, column 12: expected value"),
            "correct that line",
        ),
        (
            "{:process 0,\n :type invoke",
            &begins("line 1, column 1: this `{` is never closed: expected `}`"),
            "correct that line",
        ),
    ]);
}

#[test]
fn unknown_names_are_listed() {
    let problem = "has no operation that is understood: its fields are `end`, `kind`, `start`";
    explained(&[
        (r#"[{"end":2,"kind":"read","start":1}]"#, problem, "--field"),
        ("[{:end 2, :kind :read, :start 1}]", problem, "--field"),
        ("end,kind,start\n2,read,1\n", problem, "--field"),
    ]);
}

#[test]
fn files_that_are_taken_for_a_history() {
    let run = "give the folder of the run, or the history.jsonl in it";
    explained(&[
        (
            "{\n  \"format\": 1,\n  \"verdict\": \"valid\",\n  \"checks\": []\n}\n",
            "looks like the verdict.json of a run",
            run,
        ),
        (
            "{\n  \"plan\": 2,\n  \"workload\": \"kv\"\n}\n",
            "looks like the plan.json of a run",
            run,
        ),
        ("{\"faults\":1}\n{\"id\":1}\n", "looks like the faults.jsonl of a run", run),
        ("{:valid? true, :count 3}", "holds the results of a Jepsen test", "history.edn"),
        ("<!DOCTYPE html>\n<html>", "is an HTML page", "history.jsonl of a run"),
        ("\n<?xml version=\"1.0\"?>", "is an XML document", "history.jsonl of a run"),
        ("[ ]\n", "is an empty JSON array", "operations that were recorded"),
        ("PK\x03\x04\x14\0", "is a zip archive, as spreadsheets are (.xlsx, .ods)", "extract"),
        ("BZh91AY&SY", "is compressed with bzip2, and only gzip is read", "`bzip2 -dc FILE |"),
        ("JEPSEN\0\0\0\x01", "is the binary file of a Jepsen test", "history.edn"),
        ("{\0:\0p\0", "is not UTF-8 text", "if it is UTF-16, save it as UTF-8"),
        (&format!("{:\0<257}ustar\x0000", "run/"), "is a tar archive", "extract it"),
    ]);

    let zstd = Unrecognised::explain(b"\x28\xb5\x2f\xfd\x04\x58").unwrap();
    assert_eq!(zstd.problem, "is compressed with zstd, and only gzip is read");
    let xz = Unrecognised::explain(b"\xfd7zXZ\0\0\x04").unwrap();
    assert_eq!(xz.problem, "is compressed with xz, and only gzip is read");
}

#[test]
fn of_anything_else_nothing_is_said() {
    for text in ["", "\n\n", "hello\nworld\n", "0\t:invoke\t:read\tnil", "[[[", "a,b;c\n1,2;3\n"] {
        assert_eq!(Unrecognised::explain(text.as_bytes()), None, "{text}");
    }
    // Binary data of no known format.
    assert_eq!(Unrecognised::explain(&[0, 159, 146, 150, 10, 255, 254, 0]), None);
    // Deep nesting must not overflow the stack.
    assert_eq!(Unrecognised::explain("[".repeat(1_000_000).as_bytes()), None);
}
