//! Tests of what is masked, and of what must stay.

use super::{MaskedWriter, Secret, Secrets};
use serde_json::json;

fn secrets(value: &str) -> Secrets {
    Secrets::new(vec![Secret { name: "A".to_owned(), value: value.to_owned() }])
}

fn masked(value: &str, text: &str) -> String {
    let mut text = text.to_owned();
    secrets(value).mask(&mut text);
    text
}

#[test]
fn a_secret_is_masked_in_each_spelling() {
    let value = r#"/p w\\"&é%"#;
    let once = json!(value).to_string();
    let twice = json!(once).to_string();
    for text in [
        value,
        &once[1..once.len() - 1],
        &twice[3..twice.len() - 3],
        r#"\/p w\\\\\"\u0026\u00e9%"#,
        "%2Fp+w%5C%5C%22%26%C3%A9%25",
        "/p%20w%5c%5c%22&%c3%a9%25",
        r"/p w\\&quot;&amp;\xc3\xa9%",
    ] {
        assert_eq!(masked(value, &format!("<{text}>")), "<[masked A]>", "{text}");
    }
}

#[test]
fn a_long_secret_is_masked_when_it_is_cut() {
    let value = "0123456789abcdefghijklmnopqrstuvwxyzABCD";
    let cut = format!("{}…{}", &value[..17], &value[20..]);
    assert_eq!(masked(value, &cut), "[masked A]…[masked A]");
    assert_eq!(masked(value, "0123456789"), "0123456789");
}

#[test]
fn a_short_word_or_a_number_is_masked_only_as_a_whole() {
    assert_eq!(masked("late", r"latest late\nlate"), r"latest [masked A]\n[masked A]");
    assert_eq!(masked("123456", "91234567 123456"), "91234567 [masked A]");
}

#[test]
fn what_checks_read_is_left_alone() {
    let mut error = "protocol: bad protocol".to_owned();
    secrets("protocol").mask_error(&mut error);
    assert_eq!(error, "protocol: bad [masked A]");
    let mut error = "bird-in-mine".to_owned();
    secrets("bird-in-mine").mask_error(&mut error);
    assert_eq!(error, "[masked A]");
    let mut record = json!({"type": "finding", "log": ["finding"], "text": "a finding"});
    secrets("finding").mask_record(&mut record);
    assert_eq!(record, json!({"type": "finding", "log": ["[masked A]"], "text": "a [masked A]"}));
    let mut answer = json!(["12345678", "hunter2-hunter3"]);
    secrets("12345678").mask_answer(&mut answer);
    secrets("hunter2-hunter3").mask_answer(&mut answer);
    assert_eq!(answer, json!(["12345678", "[masked A]"]));
}

#[test]
fn a_stream_is_masked_wherever_it_is_split() {
    let text = format!("a hunter2\n{} the end: hunter2", "-hunter2".repeat(9_000));
    for size in [3, 1_001, 70_000] {
        let mut written = Vec::new();
        let mut writer = MaskedWriter::new(&mut written, secrets("hunter2"));
        text.as_bytes().chunks(size).for_each(|chunk| writer.append(chunk).unwrap());
        drop(writer);
        assert!(written == text.replace("hunter2", "[masked A]").as_bytes(), "{size}");
    }
}
