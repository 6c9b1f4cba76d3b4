//! Tests history files: round trips, truncated files, and error locations.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use history::{
    Event, Header, History, HistoryError, Kind, Nanos, NodeId, Order, Outcome, Process, Writer,
    read_jsonl, write_counterexample,
};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use serde_json::{Value, json};
use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};

struct Random(ChaCha8Rng);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0.next_u64() % bound
    }
}

/// Returns a random history that a recorder could have written. It has some sequential clients and
/// a nemesis. A client gets a new number after an info.
fn events(seed: u64, length: usize) -> Vec<Event> {
    let mut draw = Random(ChaCha8Rng::seed_from_u64(seed));
    let workers = 1 + draw.below(5);
    let mut open: Vec<Option<Event>> = vec![None; workers as usize];
    let mut processes: Vec<u64> = (0..workers).collect();
    let mut index = 0;
    let mut time = 0;
    let mut fresh = workers;
    let mut events = Vec::new();

    while events.len() < length {
        index += 1 + draw.below(3);
        time += draw.below(3);
        let worker = draw.below(workers) as usize;
        let event = if draw.below(20) == 0 {
            Event {
                index,
                time: Nanos(time),
                process: Process::Nemesis,
                kind: Kind::Info,
                f: "partition".to_owned(),
                key: None,
                value: json!({"id": draw.below(3), "phase": "start", "nodes": ["n1"]}),
                node: None,
                error: None,
            }
        } else if let Some(invocation) = open[worker].take() {
            let kind = [Kind::Ok, Kind::Ok, Kind::Fail, Kind::Info][draw.below(4) as usize];
            if kind == Kind::Info {
                processes[worker] = fresh;
                fresh += 1;
            }
            // Usually only a fail or an info has an error. One event in eight breaks that rule.
            let is_unusual = draw.below(8) == 0;
            let has_error = if is_unusual { kind == Kind::Ok } else { kind != Kind::Ok };
            let error = has_error.then(|| "time\"out\n ✗".to_owned());
            let mut event = Event { index, time: Nanos(time), kind, error, ..invocation };
            if draw.below(4) == 0 {
                event.value = json!({"b": [draw.below(9)], "a": null});
            }
            if draw.below(4) == 0 {
                event.node = [None, Some(NodeId(9))][draw.below(2) as usize];
            }
            event
        } else {
            let invocation = Event {
                index,
                time: Nanos(time),
                process: Process::Client(processes[worker]),
                kind: Kind::Invoke,
                f: ["read", "write", "cas"][draw.below(3) as usize].to_owned(),
                key: (draw.below(4) != 0).then(|| format!("k{}", draw.below(3))),
                value: [Value::Null, json!(draw.below(100)), json!([1, 2]), json!("a\nb")]
                    [draw.below(4) as usize]
                    .clone(),
                node: (draw.below(2) == 0).then_some(NodeId(1 + worker as u16)),
                error: (draw.below(8) == 0).then(|| "early".to_owned()),
            };
            open[worker] = Some(invocation.clone());
            invocation
        };
        events.push(event);
    }
    events
}

fn header() -> Header {
    Header {
        initial: json!(7),
        seed: Some("5eed".to_owned()),
        start: Some("2026-11-20T15:24:19Z".to_owned()),
        ..Header::new("kv")
    }
}

fn write(events: &[Event]) -> Vec<u8> {
    let mut writer = Writer::new(Vec::new(), &header()).unwrap();
    for event in events {
        writer.append(event).unwrap();
    }
    writer.into_inner()
}

fn refused(text: &str) -> String {
    read_jsonl(text.as_bytes()).unwrap_err().to_string()
}

/// Returns a history file with the usual header and these lines.
fn with_header(lines: &str) -> String {
    format!("{{\"history\":1,\"workload\":\"kv\"}}\n{lines}")
}

#[test]
fn what_is_written_is_read_back() {
    for seed in 0..300 {
        let events = events(seed, seed as usize % 60);
        let history = read_jsonl(&write(&events)[..]).unwrap();
        assert_eq!(history.events(), events, "seed {seed}");
        assert_eq!(history.header, header());
        assert!(history.warnings.is_empty());
        let invocations = events.iter().filter(|event| event.kind == Kind::Invoke).count();
        assert_eq!(history.operations.len(), invocations);
    }
}

#[test]
fn a_file_torn_at_any_byte_is_its_whole_events() {
    for seed in 0..5 {
        let events = events(seed, 12);
        let file = write(&events);
        let header_bytes = file.iter().position(|byte| *byte == b'\n').unwrap();
        for length in 0..=file.len() {
            let torn = &file[..length];
            let result = read_jsonl(torn);
            if length < header_bytes {
                assert!(result.is_err(), "seed {seed}: a header cut at {length} was accepted");
                continue;
            }
            let history = result.unwrap();
            let whole = torn.iter().filter(|byte| **byte == b'\n').count().saturating_sub(1);
            // If only the newline is missing, the last event is complete.
            let is_event = file.get(length) == Some(&b'\n') && length > header_bytes;
            let whole = whole + usize::from(is_event);
            assert_eq!(history.events(), &events[..whole], "seed {seed}, {length} bytes");
            let is_torn = !is_event && torn.last() != Some(&b'\n');
            assert_eq!(history.left_out, is_torn && length > header_bytes);
            assert_eq!(history.warnings.is_empty(), !is_torn);
        }
    }
}

#[test]
fn a_counterexample_keeps_indexes_and_header() {
    let history = read_jsonl(&write(&events(4, 60))[..]).unwrap();
    let chosen: BTreeSet<u64> =
        history.operations.iter().step_by(3).map(|operation| operation.index).collect();
    let file = write_counterexample(Vec::new(), &history, &chosen).unwrap();
    let smaller = read_jsonl(&file[..]).unwrap();
    assert_eq!(smaller.header, history.header);
    let kept: Vec<_> =
        history.operations.iter().filter(|operation| chosen.contains(&operation.index)).collect();
    assert_eq!(smaller.operations.iter().collect::<Vec<_>>(), kept);
}

#[test]
fn a_counterexample_repeats_the_lines_of_its_operations() {
    for seed in 0..100 {
        let events = events(seed, 50);
        let text = String::from_utf8(write(&events)).unwrap();
        let history = read_jsonl(text.as_bytes()).unwrap();
        let chosen: BTreeSet<u64> =
            history.operations.iter().step_by(2).map(|operation| operation.index).collect();
        let file = write_counterexample(Vec::new(), &history, &chosen).unwrap();
        let mut of_chosen: BTreeMap<Process, bool> = BTreeMap::new();
        let lines = text.lines().skip(1).zip(&events).filter(|(_, event)| {
            if event.kind == Kind::Invoke {
                of_chosen.insert(event.process, chosen.contains(&event.index));
            }
            of_chosen.get(&event.process).copied().unwrap_or_default()
        });
        let header = text.lines().next().into_iter();
        let expected: Vec<&str> = header.chain(lines.map(|(line, _)| line)).collect();
        let written = String::from_utf8(file).unwrap();
        assert_eq!(written.lines().collect::<Vec<_>>(), expected, "seed {seed}");
    }
}

#[test]
fn a_byte_order_mark_is_skipped_and_nothing_else_is() {
    let lines = "{\"index\":0,\"time\":1,\"process\":0,\"type\":\"invoke\",\"f\":\"read\"}\n";
    let text = with_header(lines);
    let marked = format!("\u{feff}{text}");
    assert_eq!(read_jsonl(marked.as_bytes()).unwrap(), read_jsonl(text.as_bytes()).unwrap());
    assert_matches!(read_jsonl("\u{feff}".as_bytes()), Err(HistoryError::Empty));

    let torn = read_jsonl("\u{feff}{\"history\":1,\"workload\":\"kv\"}".as_bytes()).unwrap();
    assert_eq!(torn.warnings.len(), 1, "the header lacks its newline");

    let twice = refused(&format!("\u{feff}{marked}"));
    assert!(twice.starts_with("line 1, column 1: this is not a JSON object"), "{twice}");
    let inside = refused(&with_header(&format!("\u{feff}{lines}")));
    assert!(inside.starts_with("line 2, column 1: this is not a JSON object"), "{inside}");
}

#[test]
fn blank_lines_mean_nothing() {
    let line = |index: u64| {
        format!(
            "{{\"index\":{index},\"time\":1,\"process\":{index},\"type\":\"invoke\",\"f\":\"read\"}}"
        )
    };
    let text = with_header(&format!("{}\n{}\n", line(0), line(1)));
    let history = read_jsonl(text.as_bytes()).unwrap();
    for other in [
        text.replace('\n', "\r\n"),
        text.replace('\n', "\n\n"),
        format!("\u{feff}\r\n \n{text}\n\r\n  "),
        text.trim_end().to_owned(),
    ] {
        assert_eq!(read_jsonl(other.as_bytes()).unwrap(), history, "{other:?}");
    }

    // Blank lines still count in the line number of an error.
    let said = refused(&format!("{}\n\n{}\n", text, line(0)));
    assert_eq!(said, "line 6: index 0 after index 1, expected a greater one");
}

#[test]
fn equal_names_of_a_history_are_one_allocation() {
    let history = brief(&["0 invoke write k", "0 ok write k", "1 invoke write k"]).unwrap();
    let [first, second] = &history.operations[..] else { panic!("two operations") };
    assert!(std::ptr::eq(first.f.as_str(), second.f.as_str()));
    assert!(std::ptr::eq(first.key.as_deref().unwrap(), second.key.as_deref().unwrap()));
}

#[test]
fn one_line_is_one_write_and_nothing_follows_a_failed_one() {
    /// Keeps each write, and fails once when it has `room` of them. Later writes would succeed again.
    struct Disk {
        writes: Vec<Vec<u8>>,
        room: Option<usize>,
    }
    impl Write for Disk {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            if self.room.take_if(|room| *room == self.writes.len()).is_some() {
                return Err(io::Error::other("disk full"));
            }
            self.writes.push(bytes.to_vec());
            Ok(bytes.len())
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    let events = events(1, 10);
    let mut writer = Writer::new(Disk { writes: Vec::new(), room: Some(6) }, &header()).unwrap();
    for event in &events[..5] {
        writer.append(event).unwrap();
    }
    assert!(writer.append(&events[5]).is_err(), "the header and five events fill the disk");
    let again = writer.append(&events[6]).unwrap_err().to_string();
    assert!(again.contains("an earlier line"), "{again}");

    let writes = writer.into_inner().writes;
    assert_eq!(writes.len(), 6, "nothing follows the failed write, although there is room again");
    for write in writes {
        let newline = write.iter().position(|byte| *byte == b'\n');
        assert_eq!(newline, Some(write.len() - 1), "a write is exactly one line");
    }
}

#[test]
fn a_header_alone_is_an_empty_history() {
    let history = read_jsonl(with_header("").as_bytes()).unwrap();
    assert!(history.operations.is_empty());
    assert_eq!(history.header.initial, Value::Null);
}

#[test]
fn a_header_says_more_in_version_2() {
    let text = "{\"history\":2,\"workload\":\"kv\",\"initial\":null,\"consistency\":\"sequential\",\
                \"initial_values\":{\"a\":18446744073709551617,\"b\":0},\
                \"operations\":[\"read\",\"write\"],\"earlier_operations\":7}\n";
    let history = read_jsonl(text.as_bytes()).unwrap();

    let header = &history.header;
    assert_eq!(header.consistency.as_deref(), Some("sequential"));
    assert_eq!(
        (header.initial_of(Some("b")), header.initial_of(Some("c"))),
        // `b` has a value of its own, and `c` gets the common one.
        (&json!(0), &Value::Null)
    );
    assert_eq!(header.operations, Some(vec!["read".to_owned(), "write".to_owned()]));
    assert_eq!(header.earlier_operations, 7);

    let again = write_counterexample(Vec::new(), &history, &BTreeSet::new()).unwrap();
    assert_eq!(String::from_utf8(again).unwrap(), text);

    let resumed = header.for_remainder(Some("b"), json!(3), 8);
    assert_eq!((resumed.initial_of(Some("b")), resumed.earlier_operations), (&json!(3), 8));

    assert_eq!(
        read_jsonl("{\"history\":2,\"workload\":\"kv\"}\n".as_bytes()).unwrap().header,
        Header::new("kv")
    );

    let old = refused(&text.replace("\"history\":2", "\"history\":1"));
    assert!(old.contains("`consistency` needs version 2"), "{old}");
    let unknown = refused(&text.replace("sequential", "Serial"));
    assert!(
        unknown.contains("`Serial` is not a consistency model; known are strict-"),
        "{unknown}"
    );
}

#[test]
fn what_was_not_stated_is_marked() {
    let read = |header: &str| read_jsonl(format!("{header}\n").as_bytes()).unwrap();
    let silent = read("{\"history\":1,\"workload\":\"kv\"}");
    assert!(silent.initial_assumed && !silent.workload_assumed);
    assert!(
        !read("{\"history\":1,\"workload\":\"kv\",\"initial\":null}").initial_assumed,
        "an explicit null is a stated value"
    );
    assert!(
        !History::from_events(Header::new("kv"), Vec::new(), Order::Time).unwrap().initial_assumed
    );
}

#[test]
fn numbers_of_any_size_are_kept_and_written_again() {
    let numbers =
        ["18446744073709551617", "18446744073709551616", "[-9223372036854775809,{\"a\":1e400}]"];
    let mut text =
        "{\"history\":1,\"workload\":\"register\",\"initial\":99999999999999999999}\n".to_owned();
    for (index, number) in numbers.iter().enumerate() {
        text.push_str(&format!(
            "{{\"index\":{index},\"time\":{index},\"process\":{index},\"type\":\"invoke\",\
             \"f\":\"write\",\"value\":{number}}}\n"
        ));
    }
    let history = read_jsonl(text.as_bytes()).unwrap();
    assert_ne!(history.operations[0].input, history.operations[1].input);
    let all = history.operations.iter().map(|operation| operation.index).collect();
    let written = write_counterexample(Vec::new(), &history, &all).unwrap();
    assert_eq!(String::from_utf8(written).unwrap(), text);
}

#[test]
fn what_is_not_a_history_is_named() {
    assert_matches!(read_jsonl(&b""[..]), Err(HistoryError::Empty));
    let binary: Vec<u8> = (0..=255).collect();
    assert_matches!(read_jsonl(&binary[..]), Err(HistoryError::Header { .. }));
    let garbage = refused("[1,\"kv\"]\n");
    assert!(garbage.starts_with("line 1, column 1: this is not a JSON object"), "{garbage}");
    for version in [0, 3] {
        let said = refused(&format!("{{\"history\":{version},\"workload\":\"kv\"}}\n"));
        assert!(
            said.contains(&format!("format version {version}, and only versions 1 to 2")),
            "{said}"
        );
    }
    let workload = refused("{\"history\":1}\n");
    assert!(workload.contains("missing field `workload`"), "{workload}");
    assert!(refused("{\"history\":1,\"workl").contains("ends in the middle"));
}

#[test]
fn a_malformed_line_is_named_with_its_column() {
    for (line, expected) in [
        ("{\"index\":0,\"time\":\n", "line 2, column 19: the line ends in the middle of a value"),
        ("{\"index\":-1}\n", "line 2, column 11: invalid value: integer `-1`, expected u64"),
        (
            "{\"index\":0,\"time\":1,\"process\":0,\"type\":\"maybe\",\"f\":\"read\"}\n",
            "line 2, column 46: unknown variant `maybe`, expected one of `invoke`, `ok`, `fail`, `info`",
        ),
        (
            "{\"index\":0,\"time\":1,\"process\":\"c1\",\"type\":\"ok\",\"f\":\"read\"}\n",
            "process must be a number or \"nemesis\", not \"c1\"",
        ),
        (
            "{\"index\":0,\"time\":1,\"process\":0,\"type\":\"ok\",\"f\":\"read\",\"node\":\"3\"}\n",
            "`3` is not a node name such as `n3`",
        ),
        ("{\"index\":0,\"time\":1,\"process\":0,\"type\":\"ok\"}\n", "missing field `f`"),
        (
            "{\"index\":0,\"time\":1,\"process\":0,\"type\":\"ok\",\"f\":\"read\",\"val\":3}\n",
            "unknown field `val`, expected one of",
        ),
        (
            "{\"index\":0,\"time\":1,\"process\":0,\"type\":\"ok\",\"f\":\"read\"}\n",
            "an ok read needs the `value` it returned",
        ),
    ] {
        let message = refused(&with_header(line));
        assert!(message.contains(expected), "{line}\n  gave     {message}\n  expected {expected}");
    }

    // A line that is not UTF-8.
    let not_text = [with_header("{\"f\":\"").as_bytes(), b"\xff\xfe\"}\n"].concat();
    let message = read_jsonl(&not_text[..]).unwrap_err().to_string();
    assert!(message.starts_with("line 2, column "), "{message}");
}

/// Reads a history from lines of the form `process type f key`. Successive events are one
/// nanosecond apart.
fn brief(lines: &[&str]) -> Result<History, HistoryError> {
    let mut file = with_header("").into_bytes();
    for (index, line) in lines.iter().enumerate() {
        let words: Vec<&str> = line.split(' ').collect();
        let event = json!({
            "index": index, "time": index, "process": words[0].parse::<u64>().unwrap(),
            "type": words[1], "f": words[2], "key": words[3], "value": 1,
        });
        writeln!(file, "{event}").unwrap();
    }
    read_jsonl(&file[..])
}

#[test]
fn events_that_cannot_follow_each_other_are_named() {
    for (lines, expected) in [
        (
            &["0 invoke read a", "0 invoke read a"][..],
            "line 3: process 0 invokes again while its operation 0 is open",
        ),
        (&["0 ok read a"], "line 2: ok of process 0, which has no open operation"),
        (
            &["0 invoke read a", "0 ok write a"],
            "line 3: ok of `write`, but process 0 had invoked `read` (index 0)",
        ),
        (
            &["0 invoke read a", "0 ok read b"],
            "line 3: ok with key `b`, but process 0 had invoked with key `a` (index 0)",
        ),
        (
            &["0 invoke read a", "0 info read a", "0 invoke read a"],
            "line 4: process 0 invokes again although its operation 0 ended as info",
        ),
        (
            &["0 invoke read a", "0 info read a", "0 ok read a"],
            "line 4: ok of process 0, which has no open operation",
        ),
    ] {
        let message = brief(lines).unwrap_err().to_string();
        assert!(message.contains(expected), "{lines:?}\n  gave     {message}");
    }
}

#[test]
fn indexes_and_times_must_agree() {
    let line = |index: u64, time: u64, process: u64| {
        format!(
            "{{\"index\":{index},\"time\":{time},\"process\":{process},\"type\":\"invoke\",\"f\":\"read\"}}\n"
        )
    };
    let message = refused(&with_header(&(line(4, 5, 0) + &line(4, 6, 1))));
    assert_eq!(message, "line 3: index 4 after index 4, expected a greater one");
    let message = refused(&with_header(&(line(4, 5, 0) + &line(3, 6, 1))));
    assert_eq!(message, "line 3: index 3 after index 4, expected a greater one");
    let message = refused(&with_header(&(line(4, 5, 0) + &line(9, 4, 1))));
    assert_eq!(message, "line 3: index 9 has time 4, which is before the time 5 of index 4");
    assert!(
        read_jsonl(with_header(&(line(4, 5, 0) + &line(9, 5, 1))).as_bytes()).is_ok(),
        "equal times are allowed"
    );
}

#[test]
fn where_position_decides_clocks_do_not() {
    let mut events: Vec<Event> = events(2, 40);
    // Make the clock run backwards.
    for event in &mut events {
        event.time = Nanos(1_000 - event.time.0);
    }
    assert!(History::from_events(header(), events.clone(), Order::Time).is_err());

    let history = History::from_events(header(), events, Order::Position).unwrap();
    for operation in &history.operations {
        let place = history.events().iter().position(|event| event.index == operation.index);
        assert_eq!(operation.start, place.unwrap() as u64);
        assert!(operation.end.is_none_or(|end| end > operation.start));
    }
}

#[test]
fn outcomes_are_what_was_recorded() {
    let history = brief(&[
        "0 invoke write a",
        "1 invoke write a",
        "2 invoke read a",
        "0 info write a",
        "1 fail write a",
    ])
    .unwrap();
    let outcomes: Vec<_> =
        history.operations.iter().map(|operation| (&operation.outcome, operation.end)).collect();
    assert_matches!(
        outcomes[0],
        (Outcome::Info { index: Some(3), .. }, None),
        "an info has no end, because it may still take effect"
    );
    assert_matches!(
        outcomes[1],
        (Outcome::Fail { index: 4, .. }, Some(4)),
        "a fail ends with its completion"
    );
    assert_matches!(
        outcomes[2],
        (Outcome::Info { index: None, .. }, None),
        "an operation without a completion is an info without an index"
    );
}
