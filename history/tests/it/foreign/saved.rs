//! Tests histories that an editor or a web page saved in another form. They must be read as the
//! same history, with the same line numbers.

use super::{all_said, options, read};
use history::{Format, is_plain, read_foreign, to_plain};

/// A write and a read of its value, in the formats whose lines differ most.
const HISTORIES: [(Format, &str); 4] = [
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
];

#[test]
fn the_form_of_the_text_changes_no_history() {
    for (format, text) in HISTORIES {
        let expected = all_said(&read(format, text));
        assert!(is_plain(text.as_bytes()));
        for saved in [
            // Carriage returns as line ends.
            text.replace('\n', "\r"),
            text.trim_end().replace('\n', "\r") + "\n",
            // A code block of Markdown.
            format!("```\n{text}```\n"),
            format!("```json\r\n{}```", text.replace('\n', "\r\n")),
            format!("```\n{text}"),
            format!("\u{feff}# A heading\n\n```` edn\n\n{text}\n````\n\n"),
            // Comments above the history.
            format!("# node n1, seed 3\n#\n{text}"),
            format!("; saved by hand\n// twice\n{text}"),
        ] {
            assert_eq!(Format::detect(saved.as_bytes()), Some(format), "{saved}");
            assert!(!is_plain(saved.as_bytes()), "{saved}");
            assert_eq!(all_said(&read(format, &saved)), expected, "{saved}");
        }
    }
}

#[test]
fn lines_keep_their_numbers() {
    for (format, text) in HISTORIES {
        let damaged = format!("# a comment\n```\n{text}damaged 1\n```\n");
        let error = read_foreign(damaged.as_bytes(), &options(format)).unwrap_err().to_string();
        let line = 3 + text.lines().count();
        assert!(error.starts_with(&format!("line {line}, column ")), "{error}");
    }
}

#[test]
fn text_after_a_code_block_is_refused() {
    for (format, text) in HISTORIES {
        let page = format!("```\n{text}```\n\nThis history is valid.\n");
        assert_eq!(Format::detect(page.as_bytes()), Some(format));
        let error = read_foreign(page.as_bytes(), &options(format)).unwrap_err().to_string();
        let line = 4 + text.lines().count();
        let problem = "text follows the code block; keep only the lines between its fences";
        assert_eq!(error, format!("line {line}, column 1: {problem}"));
    }
}

#[test]
fn what_may_belong_to_the_history_stays() {
    for text in [
        // In EDN, `#` also begins a tag or discards a value.
        "#jepsen.history.Op{:process 0, :type :ok}\n",
        "#_ {:process 0}\n",
        // A carriage return within an error is not a line end.
        "0\t:info\t:read\tnil\tcurl\r100 %\n",
        // One backtick opens no code block.
        "`a`\n",
        "\u{feff}\n\n{}",
    ] {
        assert!(is_plain(text.as_bytes()), "{text}");
        assert_eq!(to_plain(text.as_bytes()).unwrap(), text.as_bytes());
    }
}
