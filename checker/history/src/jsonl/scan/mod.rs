//! A fast parser for lines in the form that recorders write.
//!
//! This parser reads a history of a million operations ten times as fast as a general parser. It
//! supports the nine fields in any order, unsigned and small negative integers, strings without
//! escapes, and lists of these. **It returns `None` for everything else**, and the caller falls
//! back to serde. So serde alone defines the format and produces errors. Any event that this parser
//! returns is identical to serde's, which a test checks on mutated lines. Strings and numbers are
//! scanned eight bytes at a time (`swar`).

mod swar;

use crate::pairing::BorrowedEvent;
use crate::{Kind, Nanos, NodeId, Process};
use serde_json::{Number, Value};

/// The maximum nesting depth, which is enough for a list of transactions. Deeper values are left to
/// serde.
const DEPTH_LIMIT: u32 = 4;

/// Parses the event on the first line of `text`. Returns it, and the length of the line with its
/// newline.
pub(super) fn line(text: &str) -> Option<(BorrowedEvent<'_>, usize)> {
    let value = |cursor: &mut Cursor<'_>| cursor.value(0);
    parse_usual(text, value).or_else(|| parse_any(text, value))
}

/// Parses the event on a line that ends with a newline, but leaves its value as text. `value` gets the rest of the
/// line, and returns the value at its start. The value of the event is `None` if the line has no such field.
///
/// Returns `None` for a line in an unusual form, which [`read_jsonl`](crate::read_jsonl) may still accept.
#[inline]
pub fn scan_event<'a>(
    line: &'a str,
    value: impl Fn(&'a str) -> Option<&'a str>,
) -> Option<BorrowedEvent<'a, Option<&'a str>>> {
    let value = |cursor: &mut Cursor<'a>| {
        let text = value(cursor.text.get(cursor.at..)?)?;
        cursor.at += text.len();
        // The outer `Some` means that parsing succeeded, and the inner that the field is present.
        Some(Some(text))
    };
    parse_usual(line, value).or_else(|| parse_any(line, value)).map(|(event, _)| event)
}

/// Returns whether the fastest parser accepts the first line of `text`.
#[cfg(test)]
pub(super) fn is_usual(text: &str) -> bool {
    parse_usual(text, |cursor| cursor.value(0)).is_some()
}

/// Parses a line exactly as this project writes it: with the usual field order and no whitespace.
/// This takes one comparison per field.
fn parse_usual<'a, V>(
    text: &'a str,
    value: impl Fn(&mut Cursor<'a>) -> Option<V>,
) -> Option<(BorrowedEvent<'a, V>, usize)> {
    let mut cursor = Cursor { text, at: 0 };
    cursor.expect_bytes(b"{\"index\":")?;
    let index = cursor.natural()?;
    cursor.expect_bytes(b",\"time\":")?;
    let time = Nanos(cursor.natural()?);
    cursor.expect_bytes(b",\"process\":")?;
    let process = Process::Client(cursor.natural()?);
    cursor.expect_bytes(b",\"type\":")?;
    let kind = cursor.kind()?;
    cursor.expect_bytes(b",\"f\":")?;
    let f = cursor.text()?;
    let key = if cursor.skip_if(b",\"key\":") { cursor.text_or_null()? } else { None };
    cursor.expect_bytes(b",\"value\":")?;
    let value = value(&mut cursor)?;
    let node = if cursor.skip_if(b",\"node\":") { cursor.node()? } else { None };
    let error = if cursor.skip_if(b",\"error\":") { cursor.text_or_null()? } else { None };
    cursor.expect_bytes(b"}\n")?;
    Some((BorrowedEvent { index, time, process, kind, f, key, value, node, error }, cursor.at))
}

/// Parses a line with the fields in any order.
fn parse_any<'a, V: Default>(
    text: &'a str,
    value: impl Fn(&mut Cursor<'a>) -> Option<V>,
) -> Option<(BorrowedEvent<'a, V>, usize)> {
    let mut cursor = Cursor { text, at: 0 };
    let mut fields = Fields::new();
    cursor.token(b'{')?;
    loop {
        cursor.skip_blank();
        fields.read(&mut cursor, &value)?;
        cursor.skip_blank();
        match cursor.next()? {
            b',' => {}
            b'}' => break,
            _ => return None,
        }
    }
    cursor.token(b'\n')?;
    Some((fields.line()?, cursor.at))
}

/// The fields that were read so far. If a field is repeated, the line is left to serde.
struct Fields<'a, V> {
    seen: u16,
    line: BorrowedEvent<'a, V>,
}

/// Bits of [`Fields::seen`].
const INDEX: u16 = 1;
const TIME: u16 = 1 << 1;
const PROCESS: u16 = 1 << 2;
const TYPE: u16 = 1 << 3;
const F: u16 = 1 << 4;
const KEY: u16 = 1 << 5;
const VALUE: u16 = 1 << 6;
const NODE: u16 = 1 << 7;
const ERROR: u16 = 1 << 8;
/// The fields that every line must have.
const REQUIRED: u16 = INDEX | TIME | PROCESS | TYPE | F;

impl<'a, V: Default> Fields<'a, V> {
    fn new() -> Self {
        let line = BorrowedEvent {
            index: 0,
            time: Nanos(0),
            process: Process::Client(0),
            kind: Kind::Invoke,
            f: "",
            key: None,
            value: V::default(),
            node: None,
            error: None,
        };
        Self { seen: 0, line }
    }

    /// Reads one field, dispatching on the first bytes of its name. Returns `None` if the field is unknown, has an
    /// unsupported value, or occurs twice. `value` parses the content of the field `value`.
    fn read(
        &mut self,
        cursor: &mut Cursor<'a>,
        value: impl Fn(&mut Cursor<'a>) -> Option<V>,
    ) -> Option<()> {
        let bit = match cursor.text.as_bytes().get(cursor.at + 1..cursor.at + 3)? {
            b"in" => {
                cursor.name(b"\"index\"")?;
                self.line.index = cursor.natural()?;
                INDEX
            }
            b"ti" => {
                cursor.name(b"\"time\"")?;
                self.line.time = Nanos(cursor.natural()?);
                TIME
            }
            b"pr" => {
                cursor.name(b"\"process\"")?;
                self.line.process = Process::Client(cursor.natural()?);
                PROCESS
            }
            b"ty" => {
                cursor.name(b"\"type\"")?;
                self.line.kind = cursor.kind()?;
                TYPE
            }
            b"f\"" => {
                cursor.name(b"\"f\"")?;
                self.line.f = cursor.text()?;
                F
            }
            b"ke" => {
                cursor.name(b"\"key\"")?;
                self.line.key = cursor.text_or_null()?;
                KEY
            }
            b"va" => {
                cursor.name(b"\"value\"")?;
                self.line.value = value(cursor)?;
                VALUE
            }
            b"no" => {
                cursor.name(b"\"node\"")?;
                self.line.node = cursor.node()?;
                NODE
            }
            b"er" => {
                cursor.name(b"\"error\"")?;
                self.line.error = cursor.text_or_null()?;
                ERROR
            }
            _ => return None,
        };

        let fresh = self.seen & bit == 0;
        self.seen |= bit;
        fresh.then_some(())
    }

    /// Returns the line if it has all required fields.
    fn line(self) -> Option<BorrowedEvent<'a, V>> {
        // An ok read needs a value. If it is missing, serde produces the error.
        let answer = if self.line.kind == Kind::Ok && self.line.f == "read" { VALUE } else { 0 };
        let needed = REQUIRED | answer;
        (self.seen & needed == needed).then_some(self.line)
    }
}

/// A position in the input. If one of its methods returns `None`, the line is left to serde.
struct Cursor<'a> {
    text: &'a str,
    at: usize,
}

impl<'a> Cursor<'a> {
    /// Returns the rest of the input.
    #[inline]
    fn rest(&self) -> Option<&'a [u8]> {
        self.text.as_bytes().get(self.at..)
    }

    #[inline]
    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    #[inline]
    fn next(&mut self) -> Option<u8> {
        let byte = self.peek()?;
        self.at += 1;
        Some(byte)
    }

    /// Skips whitespace other than newlines.
    #[inline]
    fn skip_blank(&mut self) {
        while matches!(self.peek(), Some(b' ' | b'\t' | b'\r')) {
            self.at += 1;
        }
    }

    /// Skips whitespace and consumes one byte. Returns `None` unless it is `wanted`.
    #[inline]
    fn token(&mut self, wanted: u8) -> Option<()> {
        self.skip_blank();
        (self.next()? == wanted).then_some(())
    }

    /// Consumes the literal `wanted`. Returns `None` if the input differs.
    #[inline]
    fn expect_bytes<const LENGTH: usize>(&mut self, wanted: &[u8; LENGTH]) -> Option<()> {
        let found = self.rest()?.first_chunk::<LENGTH>()? == wanted;
        self.at += LENGTH;
        found.then_some(())
    }

    /// Consumes the literal `wanted` if it comes next. Returns whether it did.
    #[inline]
    fn skip_if<const LENGTH: usize>(&mut self, wanted: &[u8; LENGTH]) -> bool {
        let rest = self.rest().unwrap_or_default();
        let found = rest.first_chunk::<LENGTH>() == Some(wanted);
        if found {
            self.at += LENGTH;
        }
        found
    }

    /// Reads the field name `wanted` and the colon after it.
    #[inline]
    fn name<const LENGTH: usize>(&mut self, wanted: &[u8; LENGTH]) -> Option<()> {
        self.expect_bytes(wanted)?;
        self.token(b':')?;
        self.skip_blank();
        Some(())
    }

    /// Reads the rest of a string after its opening quote. Supports only plain ASCII.
    #[inline(always)]
    fn ascii(&mut self) -> Option<&'a str> {
        let rest = self.rest()?;
        let mut length = 0;
        loop {
            let plain = swar::plain(rest.get(length..)?);
            length += plain;
            if plain < swar::BYTES {
                break;
            }
        }
        let text = self.text.get(self.at..self.at + length)?;
        self.at += length + 1;
        (*rest.get(length)? == b'"').then_some(text)
    }

    #[inline(always)]
    fn text(&mut self) -> Option<&'a str> {
        self.expect_bytes(b"\"")?;
        self.ascii()
    }

    #[inline(always)]
    fn text_or_null(&mut self) -> Option<Option<&'a str>> {
        if self.peek() == Some(b'n') {
            self.expect_bytes(b"null").map(|()| None)
        } else {
            self.text().map(Some)
        }
    }

    /// Reads the type of an event. The most common types are tried first.
    #[inline(always)]
    fn kind(&mut self) -> Option<Kind> {
        if self.skip_if(b"\"invoke\"") {
            Some(Kind::Invoke)
        } else if self.skip_if(b"\"ok\"") {
            Some(Kind::Ok)
        } else if self.skip_if(b"\"fail\"") {
            Some(Kind::Fail)
        } else {
            self.expect_bytes(b"\"info\"").map(|()| Kind::Info)
        }
    }

    #[inline]
    fn node(&mut self) -> Option<Option<NodeId>> {
        // Fast path for single-digit node numbers.
        if let Some([b'"', b'n', digit @ b'0'..=b'9', b'"']) = self.rest()?.first_chunk() {
            self.at += 4;
            return Some(Some(NodeId(u16::from(digit - b'0'))));
        }
        self.text_or_null()?.map_or(Some(None), |name| name.parse().ok().map(Some))
    }

    /// Reads an unsigned integer of at most nineteen digits, which always fits into 64 bits. The
    /// next character is not checked here. If the number has a fraction or an exponent, the caller
    /// finds an unexpected byte and leaves the line to serde.
    #[inline(always)]
    fn natural(&mut self) -> Option<u64> {
        let rest = self.rest()?;
        let mut number = 0_u64;
        let mut length = 0;
        while length < 20 {
            let (digits, value) = swar::digits(rest.get(length..)?);
            // Only a number of 20 digits or more can wrap, and that is refused below.
            number = number.wrapping_mul(swar::POWERS[digits]).wrapping_add(value);
            length += digits;
            if digits < swar::BYTES {
                break;
            }
        }
        self.at += length;
        let leading_zero = length > 1 && rest[0] == b'0';
        ((1..20).contains(&length) && !leading_zero).then_some(number)
    }

    #[inline]
    fn value(&mut self, depth: u32) -> Option<Value> {
        match self.peek()? {
            b'n' => self.expect_bytes(b"null").map(|()| Value::Null),
            b't' => self.expect_bytes(b"true").map(|()| Value::Bool(true)),
            b'f' => self.expect_bytes(b"false").map(|()| Value::Bool(false)),
            b'"' => self.text().map(|text| Value::String(text.to_owned())),
            b'-' => {
                self.at += 1;
                // serde reads minus zero as a floating-point number.
                let size = i64::try_from(self.natural()?).ok().filter(|size| *size > 0)?;
                Some(Value::Number(Number::from(-size)))
            }
            b'0'..=b'9' => self.natural().map(|number| Value::Number(number.into())),
            b'[' if depth < DEPTH_LIMIT => {
                self.at += 1;
                self.list(depth + 1).map(Value::Array)
            }
            _ => None,
        }
    }

    /// Reads the rest of a list after its opening bracket.
    fn list(&mut self, depth: u32) -> Option<Vec<Value>> {
        self.skip_blank();
        if self.peek() == Some(b']') {
            self.at += 1;
            return Some(Vec::new());
        }
        // Reserve space for the two values of a compare-and-set.
        let mut values = Vec::with_capacity(2);
        loop {
            self.skip_blank();
            values.push(self.value(depth)?);
            self.skip_blank();
            match self.next()? {
                b',' => {}
                b']' => return Some(values),
                _ => return None,
            }
        }
    }
}
