//! The fast reader gives the same verdict as the general one, or leaves the file to the general
//! reader.

use super::recorded::{Recorded, Store};
use super::verdict;
use crate::options;
use checker::Verdict;
use history::{ForeignOptions, Format, History, read_foreign, read_jsonl};
use workloads::{StreamedTransactions, TransactionVerdict};

fn streamed(text: &str, format: Format) -> Option<(TransactionVerdict, History)> {
    let transactions = StreamedTransactions::read(text.as_bytes(), format, None, None)?;
    transactions.verdict(|| Some(text.as_bytes()), &options())
}

/// Formats the user-visible parts of a judgement.
fn shown(verdict: &TransactionVerdict, history: &History) -> String {
    let judged = &verdict.isolation;
    let mut text = format!("{:?} {}\n", judged.judgement.ruling, judged.judgement.message);
    text += &format!("{:#?}\n{:?}\n{:?}\n", judged.levels, judged.proofs, verdict.warnings);
    for violation in &judged.judgement.violations {
        let operations = history.operations.iter();
        let proof = operations.filter(|operation| violation.operations.contains(&operation.index));
        text += &format!("{:?}\n", violation.sentences);
        text.extend(proof.map(|operation| format!("{operation:?}\n")));
    }
    text
}

#[test]
fn both_readers_agree() {
    // How many files were invalid, valid, or left to the general reader.
    let mut verdicts = [0; 3];
    let mut warned = 0;
    for seed in 0..400 {
        let store = if seed % 2 == 0 { Store::Faulty } else { Store::Correct };
        for workload in ["append", "rw-register"] {
            let recorded = Recorded::random(seed, workload, store, 20);
            let texts = [
                (Format::Jsonl, recorded.jsonl()),
                // Turns nanoseconds into seconds.
                (
                    Format::Jsonl,
                    recorded
                        .jsonl()
                        .replace(",\"process", "000000000,\"process")
                        .replace(":0000000000", ":0"),
                ),
                (Format::Edn, recorded.edn(true)),
                (Format::Edn, recorded.edn(false)),
            ];

            for (format, text) in texts {
                let history = match format {
                    Format::Jsonl => read_jsonl(text.as_bytes()),
                    _ => read_foreign(text.as_bytes(), &ForeignOptions::new(format)),
                };
                let history = history.expect("a history");
                let Some((judged, part)) = streamed(&text, format) else {
                    verdicts[2] += 1;
                    continue;
                };

                let expected = verdict(&history);
                assert_eq!(shown(&judged, &part), shown(&expected, &history), "{seed}\n{text}");
                warned += judged.warnings.len();
                verdicts[usize::from(judged.isolation.judgement.ruling == Verdict::Valid)] += 1;
            }
        }
    }

    let [invalid, valid, left] = verdicts;
    // These loose bounds only show that the 3,200 files reach every case.
    assert!(invalid > 100 && valid > 100 && left < 200 && warned > 10, "{verdicts:?} {warned}");
}

#[test]
fn unusual_files_are_left_to_the_general_reader() {
    let text = Recorded::random(1, "append", Store::Correct, 20).jsonl();
    assert!(streamed(&text, Format::Jsonl).is_some());
    let unusual = [
        ("a last line that is cut", text[..text.len() - 2].to_owned()),
        ("a field twice", text.replace("\"f\":", "\"time\":0,\"f\":")),
        ("an escaped key", text.replace("\"k1\"", "\"k\\u0031\"")),
        ("a list as a key", text.replace("\"k1\"", "[1]")),
        ("an index that does not grow", text.replace("\"index\":5,", "\"index\":4,")),
        ("a final read", text.replace("null]", "\"final\"]")),
        ("another workload", text.replacen("append", "kv", 1)),
        ("an initial value", text.replacen("\"append\"", "\"append\",\"initial\":1", 1)),
    ];
    for (what, text) in unusual {
        assert!(streamed(&text, Format::Jsonl).is_none(), "{what}");
    }
}

#[test]
fn files_of_other_recorders_are_streamed() {
    let recorded = Recorded::random(2, "append", Store::Faulty, 60);
    let jsonl = recorded.jsonl();
    let edn = recorded.edn(false);
    let nemesis =
        r#"{"index":999,"time":999,"process":"nemesis","type":"info","f":"kill","value":{"a":1}}"#;
    let exception = r#":exception #error {:via [{:message "a \"}\""}], :at (a \])}, :f"#;
    let texts = [
        // No last end of line, Windows line ends with empty lines, and spaces.
        (Format::Jsonl, jsonl.trim_end().to_owned()),
        (Format::Jsonl, jsonl.replace('\n', "\r\n\r\n")),
        (Format::Jsonl, jsonl.replace(",\"", ", \"").replace(':', ": ")),
        // Another order of the fields, an escaped quote, and an event of the nemesis.
        (Format::Jsonl, jsonl.replace(r#""f":"txn","#, "").replace(r#""n1""#, r#""n1","f":"txn""#)),
        (Format::Jsonl, jsonl.replace(r#""fail","#, r#""fail","error":"a \"b\"","#)),
        (Format::Jsonl, format!("{jsonl}{nemesis}\n")),
        // Reads without an argument, events of the nemesis, and an exception.
        (Format::Edn, edn.replace(" nil]", "]")),
        (Format::Edn, format!("{{:type :invoke, :f :start, :process :nemesis}}\n{edn}")),
        (Format::Edn, format!("{{:type :info, :value {{1 #{{2}}}}, :process :nemesis}}\n{edn}")),
        (Format::Edn, edn.replace(":info, :f", &format!(":info, {exception}"))),
    ];

    for (format, text) in texts {
        assert!(text != jsonl && text != edn, "the replacement changed the text");
        let history =
            read_foreign(text.as_bytes(), &ForeignOptions::new(format)).expect("a history");
        let (judged, part) = streamed(&text, format).unwrap_or_else(|| panic!("declined:\n{text}"));
        assert_eq!(judged.isolation.judgement.ruling, Verdict::Invalid);
        assert_eq!(shown(&judged, &part), shown(&verdict(&history), &history), "{text}");
    }
}

/// Blanks make the file longer than two blocks. If all times are equal, one group of events spans all blocks.
#[test]
fn files_of_several_blocks_are_streamed() {
    let jsonl = Recorded::random(2, "append", Store::Faulty, 60).jsonl();
    let without_time = |line: &str| match (line.find("\"time\":"), line.find(",\"process")) {
        (Some(start), Some(end)) => format!("{}\"time\":0{}\n", &line[..start], &line[end..]),
        _ => format!("{line}\n"),
    };
    for text in [jsonl.lines().map(without_time).collect(), jsonl] {
        let blanks = " ".repeat((9 << 20) / text.lines().count());
        let long = text.replace('\n', &format!("{blanks}\n"));
        let (judged, part) = streamed(&long, Format::Jsonl).expect("it is streamed");
        let history = read_jsonl(text.as_bytes()).expect("a history");
        assert_eq!(shown(&judged, &part), shown(&verdict(&history), &history));
    }
}
