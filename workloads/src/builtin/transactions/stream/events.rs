//! Parses the events of a history, but leaves their values as text.

use super::text::Cursor;
use history::{Event, Kind, Process, scan_event};

/// One line of a history.
#[derive(Clone, Copy, Debug)]
pub(super) struct EventLine<'a> {
    /// The index of the event, if the file has indexes.
    pub(super) index: Option<u64>,
    pub(super) time: u64,
    /// The client process, or `None` for the nemesis.
    pub(super) process: Option<u64>,
    pub(super) kind: Kind,
    /// The micro-operations as text. This is always a part of the line.
    pub(super) value: &'a str,
}

/// Parses a line of this project's format, with its newline.
#[inline]
pub(super) fn jsonl(line: &str) -> Option<EventLine<'_>> {
    client_json(line).or_else(|| json_without_answer(line))
}

/// Parses the event of a client's transaction in one of the usual forms.
#[inline]
fn client_json(line: &str) -> Option<EventLine<'_>> {
    let event = scan_event(line, |rest| Cursor::new(rest).value())?;
    let (Process::Client(process), "txn", None) = (event.process, event.f, event.key) else {
        return None;
    };
    let index = Some(event.index);
    let process = Some(process);
    Some(EventLine { index, time: event.time.0, process, kind: event.kind, value: event.value? })
}

/// Parses a line whose value is not needed: an event of the nemesis, or a transaction that ended with an error.
#[cold]
fn json_without_answer(line: &str) -> Option<EventLine<'_>> {
    let Event { index, time, process, kind, f, key, .. } = serde_json::from_str(line).ok()?;
    let process = match (process, kind) {
        (Process::Nemesis, Kind::Info) => None,
        (Process::Client(number), Kind::Fail | Kind::Info) if f == "txn" && key.is_none() => {
            Some(number)
        }
        _ => return None,
    };
    // The empty value is a slice of `line`, because the block computes its offset in the text.
    Some(EventLine { index: Some(index), time: time.0, process, kind, value: &line[..0] })
}

/// Parses a line of Jepsen's `history.edn`.
#[inline]
pub(super) fn edn(line: &str) -> Option<EventLine<'_>> {
    let line = line.trim_ascii_end();
    edn_with(line, Cursor::value).or_else(|| edn_with(line, Cursor::any_value))
}

/// Parses the EDN map of a transaction or of the nemesis, with `read_value` for its `:value`.
#[inline]
fn edn_with<'a>(
    line: &'a str,
    read_value: impl Fn(&mut Cursor<'a>) -> Option<&'a str>,
) -> Option<EventLine<'a>> {
    let mut cursor = Cursor::new(line);
    cursor.skip("#jepsen.history.Op");
    cursor.expect("{")?;

    let mut index = None;
    let mut time = 0;
    let mut process = None;
    let mut found_kind = None;
    let mut value = &line[..0];
    let mut f = "";
    loop {
        cursor.skip_separators();
        if cursor.skip("}") {
            break;
        }

        cursor.expect(":")?;
        let field = cursor.word()?.text;
        cursor.skip_separators();
        match field {
            "index" => index = Some(cursor.natural()?),
            "time" => time = cursor.natural()?,
            "process" if cursor.skip(":nemesis") => process = Some(Process::Nemesis),
            "process" => process = Some(Process::Client(cursor.natural()?)),
            "type" => found_kind = Some(kind(cursor.word()?.text)?),
            "f" => f = cursor.word()?.text,
            "value" => value = read_value(&mut cursor)?,
            // The general reader keeps the transactions of different keys apart.
            "key" => return None,
            _ => {
                cursor.any_value()?;
            }
        }
    }

    let kind = found_kind?;
    let (process, kind) = match process? {
        Process::Nemesis => (None, Kind::Info),
        Process::Client(number) if f == "txn" => (Some(number), kind),
        Process::Client(_) => return None,
    };
    cursor.rest.is_empty().then_some(EventLine { index, time, process, kind, value })
}

#[inline]
fn kind(name: &str) -> Option<Kind> {
    match name {
        "invoke" => Some(Kind::Invoke),
        "ok" => Some(Kind::Ok),
        "fail" => Some(Kind::Fail),
        "info" => Some(Kind::Info),
        _ => None,
    }
}
