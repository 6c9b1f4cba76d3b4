//! Cuts windows out of records that are written by hand. Times are in milliseconds.

use super::fates::Records;
use super::window::{Focus, MessageRecording, cut, values_in};
use records::messages::ring::{MessageId, RingRecord, RingStep};
use records::messages::{Content, Fate, Message, MessageWindow, numbers};
use serde_json::json;

const MS: u64 = 1_000_000;

/// A text that ends with `?` asks, and `yes` answers it.
fn describe(bytes: &[u8]) -> Content {
    let text = String::from_utf8_lossy(bytes).into_owned();
    Content {
        values: numbers(&text).map(str::to_owned).collect(),
        asks: text.ends_with('?').then_some(1),
        answers: (text == "yes").then_some(1),
        text,
        ..Content::default()
    }
}

/// Cuts the first 20 s, in which a partition holds the link from n1 to n2 from 100 to 200. The proof's value is 69.
///
/// Each step is (time, what happened, receiver, text). Each gap in the records is (node, from, to), in nanoseconds.
fn window(
    steps: &[(u64, RingStep, u16, &str)],
    gaps: &[(u16, u64, u64)],
) -> (MessageWindow, Vec<Message>) {
    let mut records = Records::default();
    for &(time, step, to, text) in steps {
        let id = MessageId::new(to, text.as_bytes());
        let content = text.as_bytes();
        records.add(RingRecord { step, from: 3 - to, id, time: time * MS, content });
    }
    let receipt = json!({
        "id": 1, "fault": "partition", "target": "leader", "nodes": ["n1"], "cut": [["n1", "n2"]],
        "injected": 0, "in_effect": 100 * MS, "healed": 200 * MS, "evidence": null, "effective": true, "reason": "",
    });
    let focus = Focus {
        stall: 0,
        from: 0,
        failure: 20_000 * MS,
        anchors: vec![20_000 * MS],
        values: vec!["69".to_owned()],
        receipts: vec![serde_json::from_value(receipt).unwrap()],
    };
    let recording = MessageRecording {
        nodes: 2,
        origin: 0,
        now: history::Nanos(30_000 * MS),
        describe,
        names: None,
    };
    cut(records, gaps, 30_000 * MS, recording, &focus)
}

#[test]
fn messages_get_only_the_fates_that_were_observed() {
    use Fate::*;
    use RingStep::Sent;
    let steps = [
        (10, Sent, 2, "write 69?"),
        (11, RingStep::Delivered, 2, "write 69?"),
        (110, Sent, 1, "yes"),
        (120, Sent, 2, "late"),
        (201, RingStep::Delivered, 2, "late"),
        (130, Sent, 2, "full"),
        (140, RingStep::Dropped, 2, "full"),
        (300, Sent, 2, "twin"),
        (310, Sent, 2, "twin"),
        (311, RingStep::Delivered, 2, "twin"),
        (600, Sent, 2, "in the gap"),
    ];

    let (window, messages) = window(&steps, &[(2, 500 * MS, 700 * MS)]);
    let fates: Vec<_> = messages
        .iter()
        .map(|message| {
            (message.fate, message.ended.0 / MS, message.held.is_some(), message.is_unsure)
        })
        .collect();
    // Each row has the fate, its time, whether a fault held the message, and whether the pairing is unsure.
    let expected = [
        (Delivered, 11, false, false),
        // `yes` never arrived before the records ended.
        (Missing, 30_000, false, false),
        (Delivered, 201, true, false),
        (Dropped, 140, true, false),
        // Two equal messages had one delivery, which may belong to either.
        // The first counts as missing at 500 ms, where the records of n2 break off.
        (Missing, 500, false, true),
        (Delivered, 311, false, true),
        // The receiver has no records of that time.
        (Unobserved, 600, false, false),
    ];

    assert_eq!(fates, expected);
    assert_eq!(messages[1].content.values, ["69"], "an answer confirms the values of its request");
    assert_eq!(window.notes[0], "The record of n2 lacks the time from 0.500 s to 0.700 s.");
}

#[test]
fn many_messages_are_cut_to_those_with_the_value_and_those_near_the_failure() {
    let long = format!("{} 69 end", "other 1 ".repeat(100));
    let mut steps = vec![(0, RingStep::Sent, 2, &*long)];
    steps.extend((1..=20_000).map(|time| (time, RingStep::Sent, 2, "noise")));

    let (window, messages) = window(&steps, &[]);
    // The first message has the value 69, so it is kept, and shortened around that value.
    assert!(messages.len() < 6_000 && messages[0].content.text.ends_with("1  69 end"));
    // The other messages that are kept are the latest.
    assert!(messages[0].content.text.len() < 160 && messages[1].sent.0 > 14_000 * MS);
    let counted: u64 = messages.iter().map(|message| 1 + message.skipped).sum();
    assert_eq!(
        (counted, window.total),
        (20_001, 20_001),
        "each message is either kept or counted as skipped"
    );
}

#[test]
fn messages_cannot_close_the_element_of_their_data() {
    // `##[` would start a workflow command of GitHub if the page were printed.
    let (window, messages) = window(&[(1, RingStep::Sent, 2, "</script>##[x]")], &[]);
    let page = super::diagram(&window, &messages).into_string();
    assert!(page.contains(r"\u003c/script>\u0023\u0023[x]"), "{page}");
}

#[test]
fn messages_are_followed_by_values_and_not_by_keys() {
    let values: Vec<_> = values_in("T2 read 2 from key 22, and 22 from key 2.").collect();
    assert_eq!(values, ["2", "22"]);
}
