//! Tests histories that an editor, a spreadsheet or a web page saved in another form. Each is read as the same history,
//! or refused with its cause.

use super::{all_said, line_of, options, read, refused};
use history::{Format, HistoryError, Unrecognised, read_foreign};

/// A write and a read of its value, in the formats whose lines differ most.
const HISTORIES: [(Format, &str); 5] = [
    (
        Format::Jsonl,
        r#"{"history":1,"workload":"register"}
{"index":0,"time":1,"process":0,"type":"invoke","f":"write","value":3}
{"index":1,"time":2,"process":0,"type":"ok","f":"write","value":3}
{"index":2,"time":3,"process":1,"type":"invoke","f":"read","value":null}
{"index":3,"time":4,"process":1,"type":"ok","f":"read","value":3}
"#,
    ),
    (
        Format::Edn,
        "{:process 0, :type :invoke, :f :write, :value 3}
{:process 0, :type :ok, :f :write, :value 3}
{:process 1, :type :invoke, :f :read, :value nil} ; a comment
{:process 1, :type :ok, :f :read, :value 3}
",
    ),
    (
        Format::Txt,
        "0\t:invoke\t:write\t3\n0\t:ok\t:write\t3\n1\t:invoke\t:read\tnil\n1\t:ok\t:read\t3\n",
    ),
    (
        Format::Elle,
        r#"{"process":0,"type":"invoke","f":"write","value":3}
{"process":0,"type":"ok","f":"write","value":3}
{"process":1,"type":"invoke","f":"read","value":null}
{"process":1,"type":"ok","f":"read","value":3}
"#,
    ),
    (Format::Csv, "client,op,value,start,end\n0,write,3,1,2\n1,read,3,3,4\n"),
];

/// Returns the line and the column at which a file is refused.
fn place_of_refusal(format: Format, bytes: &[u8]) -> (u64, u64) {
    match read_foreign(bytes, &options(format)) {
        Err(HistoryError::Event { line, column, .. }) => (line, column),
        other => panic!("{other:?}"),
    }
}

/// Returns a table with a write of the first value, and a read of the second.
fn table(written: &[u8], read: &[u8]) -> Vec<u8> {
    [b"client,op,start,end,value\n0,write,1,2,", written, b"\n1,read,3,4,", read, b"\n"].concat()
}

#[test]
fn a_code_block_and_bare_carriage_returns_are_refused_with_their_cause() {
    for (format, text) in HISTORIES {
        for (saved, cause) in [
            (text.replace('\n', "\r"), "carriage return"),
            (text.trim_end().replace('\n', "\r") + "\n", "carriage return"),
            (format!("\n```json\n{text}```\n"), "line 2, column 1: this opens a code block"),
        ] {
            assert_eq!(Format::detect(saved.as_bytes()), None, "{saved}");
            let problem = Unrecognised::explain(saved.as_bytes()).unwrap().problem;
            assert!(problem.contains(cause), "{problem}");

            // Naming the format does not get the file past the refusal.
            let error = refused(format, &saved);
            assert!(format == Format::Jsonl || error.contains(cause), "{error}");
        }
    }
}

#[test]
fn a_carriage_return_within_a_line_belongs_to_it() {
    let text = "0\t:invoke\t:write\t3\n0\t:info\t:write\t3\tcurl\r100 %\n";
    assert_eq!(read(Format::Txt, text).operations.len(), 1);
}

#[test]
fn no_two_bytes_of_a_latin1_table_become_one_value() {
    let mut values = std::collections::BTreeSet::new();
    for byte in 0x80..=0xff {
        let bytes = table(&[b'a', byte, b'z'], b"");
        let history = read_foreign(&bytes, &options(Format::Csv)).unwrap();
        values.insert(all_said(&history).remove(0));
        assert_eq!(line_of(Format::Csv, &bytes, 2), Some(3), "the read is in line 3");
    }
    assert_eq!(values.len(), 128);
}

#[test]
fn malformed_text_is_refused_where_it_stands() {
    // Either encoding would make two values of one letter.
    let (utf8, latin1) = ("é".as_bytes(), &b"\xe9"[..]);
    assert_eq!(place_of_refusal(Format::Csv, &table(utf8, latin1)), (3, 12));
    assert_eq!(place_of_refusal(Format::Csv, &table(latin1, utf8)), (2, 13));

    // The byte order mark says UTF-8.
    let marked = [b"\xef\xbb\xbf", &table(latin1, latin1)[..]].concat();
    assert_eq!(place_of_refusal(Format::Csv, &marked), (2, 13));

    // Only a table may be Latin-1.
    assert_eq!(place_of_refusal(Format::Txt, b"0\t:invoke\t:write\t\"\xe9\"\n"), (1, 19));

    // A surrogate lacks its other half.
    assert_eq!(place_of_refusal(Format::Edn, b"\xff\xfe\n\0a\0\x00\xd8b\0"), (2, 2));
}

#[test]
fn the_native_format_names_malformed_text_unless_the_last_line_was_cut() {
    let (format, text) = HISTORIES[0];
    let cut = [text.as_bytes(), b"{\"f\":\"\xc3"].concat();
    assert!(read_foreign(&cut, &options(format)).unwrap().left_out);

    let error = read_foreign(&[&cut[..], b"\"}\n"].concat(), &options(format)).unwrap_err();
    assert!(error.to_string().starts_with("line 6, column 7: this is not UTF-8"), "{error}");
}
