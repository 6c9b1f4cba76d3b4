//! Tests what a file leaves in doubt, and the options that settle it.

use super::{all_said, options};
use history::{ForeignOptions, Format, Guess, History, HistoryError, Meaning, read_foreign};
use serde_json::json;

/// Reads a text with the arguments of `--field`, which spaces separate.
fn with_fields(text: &str, fields: &str) -> Result<History, HistoryError> {
    let fields = Vec::from_iter(fields.split_whitespace().map(|field| field.parse().unwrap()));
    let format = Format::detect_with(text.as_bytes(), &fields).ok_or(HistoryError::Empty)?;
    read_foreign(text.as_bytes(), &ForeignOptions { fields, ..options(format) })
}

/// Returns a table in which one client performs the rows one after another. Spaces separate the rows.
fn table(titles: &str, rows: &str) -> String {
    let timed = rows.split(' ').zip(1..).map(|(row, time)| format!("0,{row},{time}0,{time}5\n"));
    format!("client,{titles},start,end\n{}", String::from_iter(timed))
}

#[test]
fn a_doubt_is_refused_until_a_field_is_named() {
    for (titles, rows, field, last) in [
        ("kind,value", "write,1", "op=kind", "write - 1 → ok null"),
        ("op,key", "add,5 remove,5", "value=key", "remove - 5 → ok null"),
        ("op,value,status,timeout", "write,1,ok,1", "ignore=timeout", "write - 1 → ok null"),
        ("op,value,status,err", "write,1,ok,0.1", "ignore=err", "write - 1 → ok null"),
        ("op,value,old", "write,1, write,2,1", "ignore=old", "write - 2 → ok null"),
        (
            "op,value,found",
            "write,1, delete,,true delete,,false",
            "ignore=found",
            "delete - null → ok null",
        ),
        // An object may be an envelope or a value.
        (
            "op,value,result",
            r#"write,{"v":1}, read,,{"v":1}"#,
            "read-result=result",
            r#"read - null → ok {"v":1}"#,
        ),
        (
            "op,value,result",
            r#"write,1, read,,"{""value"":1,""age"":2}""#,
            "ignore=age",
            "read - null → ok 1",
        ),
    ] {
        let text = table(titles, rows);
        assert!(with_fields(&text, "").is_err(), "{text}");
        let history = with_fields(&text, field).unwrap();
        assert_eq!(all_said(&history).pop().unwrap(), format!("0 {last}"), "{text}");
    }
}

#[test]
fn an_ignored_field_is_a_guess_until_it_is_named() {
    for (titles, rows, meaning, last) in [
        ("op,value,x", "write,1,a write,2,b read,1,a", Meaning::Key, "read a null → ok 1"),
        (
            "op,key,value,x",
            "write,k,1,a write,k,2,b read,k,1,a",
            Meaning::Key,
            r#"read ["k","a"] null → ok 1"#,
        ),
        ("op,value,x", "write,1,ok write,2,aborted", Meaning::Status, "write - 2 → fail -"),
        (
            "op,value,ok,x",
            "write,1,ok,ok write,2,ok,aborted",
            Meaning::Status,
            "write - 2 → fail -",
        ),
        ("op,value,x", "write,1,true write,2,false", Meaning::Status, "write - 2 → info -"),
        ("op,value,x", "write,1, write,2,reset", Meaning::Error, "write - 2 → info reset"),
        ("op,value,x", "write,1,200 write,2,503", Meaning::Error, "write - 2 → info 503"),
        ("op,value,x", "write,1, read,0,1", Meaning::Answer, "read - null → ok 1"),
    ] {
        let text = table(titles, rows);
        let is_offered = |guess: &Guess| matches!(guess, Guess::IgnoredField { meaning: offered, .. } if *offered == meaning);
        assert!(with_fields(&text, "").unwrap().guesses.iter().any(is_offered), "{text}");
        assert_eq!(with_fields(&text, "ignore=x").unwrap().guesses, [], "{text}");

        let history = with_fields(&text, &format!("{}=x", meaning.name())).unwrap();
        assert_eq!(all_said(&history).pop().unwrap(), format!("0 {last}"), "{text}");
    }
}

#[test]
fn answers_of_updates_are_refused_until_they_are_dropped() {
    for (rows, last, why) in [
        ("write,5,,ok write,6,5,ok", "write - 6 → ok null", "a write returns the old value"),
        ("add,1,1,ok add,1,2,ok read,,2,ok", "read - null → ok 2", "an add returns the sum"),
        ("enqueue,1,false,ok", "enqueue - 1 → ok null", "the queue may have been full"),
        ("write,1,rejected,ok", "write - 1 → ok null", "the status decides"),
        ("write,1,7, write,2,timeout,", "write - 2 → info -", "without a status, the word does"),
        ("add,5,true, remove,5,true, remove,5,true,", "remove - 5 → ok null", "5 goes twice"),
        (
            "add,5,, remove,5,true, remove,5,true, add,5,,",
            "add - 5 → ok null",
            "5 returns too late",
        ),
        ("add,5,true, add,5,true, remove,5,true,", "remove - 5 → ok null", "5 is new twice"),
        ("write,1,, delete,,true, delete,,true,", "delete - null → ok null", "the key goes twice"),
    ] {
        let text = table("op,value,result,status", rows);
        assert!(with_fields(&text, "").is_err(), "{why}");
        let history = with_fields(&text, "read-result=result").unwrap();
        assert_eq!(all_said(&history).pop().unwrap(), format!("0 {last}"), "{why}");
    }
}

#[test]
fn a_field_that_cannot_matter_is_only_listed() {
    for (titles, rows, why) in [
        ("op,value,id", "write,1,7 read,1,8 read,1,9", "no value repeats"),
        ("op,value,run", "write,1,7 read,1,7", "the value never changes"),
        ("op,key,value,ok,node", "write,a,1,ok,x read,a,1,ok,y read,a,1,ok,x", "a node is no key"),
    ] {
        let history = with_fields(&table(titles, rows), "").unwrap();
        assert_eq!((history.warnings.len(), history.guesses), (1, Vec::new()), "{why}");
    }
}

#[test]
fn the_fields_of_events_can_be_named() {
    let edn = "{:who 0, :phase :invoke, :do :write, :row :a, :value 1}";
    let json = r#"{"who":0,"phase":"invoke","do":"write","row":"a","value":1}"#;
    for text in [edn, json] {
        let history = with_fields(text, "client=who status=phase op=do key=row").unwrap();
        assert_eq!(all_said(&history), ["0 write a 1 → open"]);
        assert!(with_fields(text, "client=who status=phase op=do key=rwo").is_err());
    }
}

#[test]
fn a_word_for_an_absent_value_becomes_null() {
    let csv = table("op,value", "read,0 write,1");
    let txt = "0 :invoke :read nil\n0 :ok :read 0\n0 :invoke :write 1\n";
    for (format, text) in [(Format::Csv, &*csv), (Format::Txt, txt)] {
        let options =
            ForeignOptions { absent: vec![json!(0)], initial: Some(json!(0)), ..options(format) };
        let history = read_foreign(text.as_bytes(), &options).unwrap();
        assert_eq!(all_said(&history)[0], "0 read - null → ok null");
        assert!(history.header.initial.is_null() && !history.absent_assumed);
    }
}

#[test]
fn a_promise_about_sessions_needs_the_order_of_each_client() {
    for (text, is_read) in [
        ("client,op,value,start,end\n0,write,1,1,2\n0,read,1,2,3\n", true),
        ("client,op,value,start,end\n0,write,1,1,3\n0,read,1,2,4\n", false),
        ("op,value,start,end\nwrite,1,1,2\nread,1,3,4\n", false),
    ] {
        let options = ForeignOptions { needs_sessions: true, ..options(Format::Csv) };
        assert_eq!(read_foreign(text.as_bytes(), &options).is_ok(), is_read, "{text}");
    }
}

#[test]
fn acknowledgements_may_differ_if_they_say_nothing() {
    for (rows, why) in [
        ("write,1,1 write,2,ok write,3,", "one write repeats its argument"),
        ("write,1,true delete,,true delete,,true", "a write returns true as well"),
        ("add,5,true remove,5,true add,5,true", "each operation changes the set"),
    ] {
        let history = with_fields(&table("op,value,result", rows), "");
        assert!(history.is_ok(), "{why}: {history:?}");
    }
}

#[test]
fn an_object_around_the_operations_hides_nothing() {
    let write = r#""op":"write","value":1,"start":1,"end":2"#;
    for name in ["key", "client", "initial"] {
        for text in [
            format!(r#"{{"{name}":5,"ops":[{{{write}}}]}}"#),
            format!(r#"{{"ops":[{{{write}}}],"{name}":5}}"#),
        ] {
            assert!(with_fields(&text, "").is_err(), "{text}");
            assert!(with_fields(&text, &format!("ignore={name}")).is_ok(), "{text}");
        }
    }

    let text = format!(
        r#"{{"client":0,"op":"write","value":2,"start":5,"end":6,"retries":[{{{write}}}]}}"#
    );
    let history = with_fields(&text, "ignore=x").unwrap();
    assert_eq!(all_said(&history), ["0 write - 2 → ok null"], "the object is an operation itself");
}

#[test]
fn a_written_object_keeps_its_fields() {
    let text = r#"{"client":0,"op":"write","input":{"type":"a","value":1},"start":1,"end":2}"#;
    let history = with_fields(text, "").unwrap();
    assert_eq!(history.operations[0].input, json!({"type": "a", "value": 1}));
}

#[test]
fn the_word_for_an_absent_value_may_be_an_error_and_no_item() {
    let read = |text: &str| {
        let options = ForeignOptions { absent: vec![json!("gone")], ..options(Format::Csv) };
        read_foreign(text.as_bytes(), &options)
    };
    let history = read(&table("op,value,error", "write,1, read,,gone")).unwrap();
    assert_eq!(all_said(&history)[1], "0 read - null → ok null");
    assert!(read(&table("op,value", "enqueue,gone dequeue,gone")).is_err());
}

#[test]
fn texts_are_no_sign_of_a_counter() {
    assert!(with_fields(&table("op,value", "add,1 read,1 add,2 read,1;2"), "").is_err());
}
