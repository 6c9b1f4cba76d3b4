//! Parses EDN, Clojure's data notation, into JSON values.
//!
//! The result preserves everything that JSON can express. Nothing is evaluated.
//!
//! | EDN | JSON |
//! |---|---|
//! | nil, booleans, strings | themselves |
//! | keyword `:a/b`, symbol `a/b` | the string `a/b` |
//! | character `\a`, `\newline` | a string of that one character |
//! | integer, also `7N`; double; decimal `1.5M` | a number with all its digits (see `exact`) |
//! | ratio `1/3`, `##NaN`, `##Inf` | an object that contains this text (see `exact`) |
//! | list, vector | an array in the order written |
//! | set | an array in one order for all sets with the same elements (see `sets`) |
//! | map | an object; a key that is not a scalar is named by its text |
//! | regular expression `#"a+"` | the string `a+` |
//! | tagged value `#tag x` | `x` |
//!
//! Commas are whitespace, and `; …` and `#_ x` are comments. The nesting depth is limited, so that
//! a malicious file cannot exhaust the stack. A map with duplicate keys is refused, because JSON
//! would keep only one of them.

use super::raw::Cell;
use super::scalar;
use super::text::SyntaxError;
use crate::exact::{exact_number, is_exact_number, normalize_numbers, value_text};
use crate::sets;
use serde_json::{Map, Value};

/// The maximum nesting depth. JSON readers usually have the same limit.
const MAX_DEPTH: usize = 127;

type Read<T> = Result<T, SyntaxError>;

/// Reads one value after another.
pub(super) struct Reader<'a> {
    text: &'a str,
    at: usize,
    depth: usize,
    /// How many map keys so far were collections.
    collections_as_keys: usize,
    /// Whether sets stay distinct from lists.
    pub(super) marks_sets: bool,
}

impl<'a> Reader<'a> {
    /// Creates a reader that starts at the offset `at`, which must be a character boundary.
    pub(super) fn new(text: &'a str, at: usize) -> Self {
        Self { text, at, depth: 0, collections_as_keys: 0, marks_sets: false }
    }

    /// Returns the current offset.
    pub(super) fn at(&self) -> usize {
        self.at
    }

    /// Skips whitespace and comments. Returns the next byte without consuming it, or `None` at the
    /// end.
    #[inline(always)]
    pub(super) fn skip_to_next(&mut self) -> Read<Option<u8>> {
        while self.peek().is_some_and(is_blank) {
            self.at += 1;
        }
        match self.peek() {
            Some(b';' | b'#') => self.skip_comments(),
            other => Ok(other),
        }
    }

    fn skip_comments(&mut self) -> Read<Option<u8>> {
        loop {
            match self.peek() {
                Some(byte) if is_blank(byte) => self.at += 1,
                Some(b';') => {
                    let rest = &self.text[self.at..];
                    self.at += rest.find('\n').unwrap_or(rest.len());
                }
                Some(b'#') if self.text[self.at..].starts_with("#_") => {
                    // `#_` discards the value that follows it.
                    self.at += 2;
                    self.value()?;
                }
                other => return Ok(other),
            }
        }
    }

    /// Skips the one-byte delimiter that [`Self::skip_to_next`] returned.
    pub(super) fn advance(&mut self) {
        self.at += 1;
    }

    /// Reads the next value.
    pub(super) fn value(&mut self) -> Read<Value> {
        if self.depth == MAX_DEPTH {
            let problem = format!("values are nested deeper than {MAX_DEPTH}");
            return Err(SyntaxError::new(self.at, problem));
        }

        self.depth += 1;
        let value = match self.skip_to_next()? {
            None => Err(SyntaxError::cut(self.at, "the input ends where a value was expected")),
            Some(b'"') => self.string().map(Value::String),
            Some(b'\\') => self.character(),
            Some(b'[') => self.sequence(b']').map(Value::Array),
            Some(b'(') => self.sequence(b')').map(Value::Array),
            Some(b'{') => self.map().map(Value::Object),
            Some(b'#') => self.dispatch(),
            Some(byte @ (b']' | b')' | b'}')) => Err(SyntaxError::new(
                self.at,
                format!("`{}` where a value was expected", byte as char),
            )),
            Some(_) => {
                let at = self.at;
                let token = self.token();
                scalar::atom(token).map_err(|problem| SyntaxError::new(at, problem))
            }
        };
        self.depth -= 1;
        value
    }

    /// Reads the map of an operation, and passes each field to `set` without building the map.
    pub(super) fn operation(
        &mut self,
        mut set: impl FnMut(&str, Cell<'a>) -> Result<(), String>,
    ) -> Read<()> {
        let start = self.at;
        if matches!(self.text.as_bytes()[start..], [b'#', letter, ..] if letter.is_ascii_alphabetic())
        {
            self.token();
        }
        if self.skip_to_next()? != Some(b'{') {
            self.value()?;
            let problem = "expected an operation, a map such as {:process 0, :type :invoke, …}";
            return Err(SyntaxError::new(start, problem));
        }

        let open = self.at;
        self.advance();
        self.depth = 1;
        while self.has_item(open, b'}')? {
            let at = self.at;
            let name = self.cell()?;
            self.skip_to_next()?;
            let value = self.cell()?;
            let name = name.as_str().unwrap_or_default();
            set(name, value).map_err(|problem| SyntaxError::new(at, problem))?;
        }
        self.depth = 0;
        Ok(())
    }

    /// Reads the value at the current offset. Keywords, small numbers and nil take a short cut, as they are most of a
    /// history.
    #[inline(always)]
    fn cell(&mut self) -> Read<Cell<'a>> {
        let at = self.at;
        let token = self.token();
        match token.as_bytes() {
            [b':', letter, ..] if letter.is_ascii_alphabetic() => {
                return Ok(Cell::Word(&token[1..]));
            }
            b"nil" => return Ok(Cell::Value(Value::Null)),
            [b'0'] | [b'1'..=b'9', ..] => {
                if let Ok(number) = token.parse::<u64>() {
                    return Ok(Cell::Value(number.into()));
                }
            }
            _ => {}
        }
        self.at = at;
        self.value().map(Cell::Value)
    }

    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    /// Returns the text up to the next delimiter.
    #[inline(always)]
    fn token(&mut self) -> &'a str {
        let rest = &self.text[self.at..];
        let end = rest.bytes().position(|byte| DELIMITERS[usize::from(byte)]).unwrap_or(rest.len());
        self.at += end;
        &rest[..end]
    }

    /// Returns whether the collection that began at `open` has another item. Otherwise skips its closing bracket.
    #[inline(always)]
    fn has_item(&mut self, open: usize, close: u8) -> Read<bool> {
        let next = self.skip_to_next()?.ok_or_else(|| self.unclosed(open, close))?;
        self.at += usize::from(next == close);
        Ok(next != close)
    }

    /// Reads the values from the opening bracket at the current offset up to `close`.
    fn sequence(&mut self, close: u8) -> Read<Vec<Value>> {
        let open = self.at;
        self.advance();
        let mut items = Vec::with_capacity(4);
        while self.has_item(open, close)? {
            items.push(self.cell()?.into_value());
        }
        Ok(items)
    }

    /// Reads a set as a sorted list, so that equal sets become equal lists. Integers come first,
    /// then the other elements, sorted by their text.
    fn set(&mut self) -> Read<Value> {
        let mut items = self.sequence(b'}')?;
        items.iter_mut().for_each(normalize_numbers);
        items.sort_by_cached_key(|item| match item.as_i64() {
            Some(number) => (false, number, String::new()),
            None => (true, 0, value_text(item)),
        });
        Ok(if self.marks_sets { sets::marked(items) } else { Value::Array(items) })
    }

    fn map(&mut self) -> Read<Map<String, Value>> {
        let open = self.at;
        self.advance();
        let mut map = Map::new();
        while self.has_item(open, b'}')? {
            let at = self.at;
            let key = self.key()?;
            let value = self.value()?;
            if map.contains_key(&key) {
                return Err(SyntaxError::new(at, format!("this map has the key `{key}` twice")));
            }
            map.insert(key, value);
        }
        Ok(map)
    }

    /// Reads the key of a map, and converts it to the key of a JSON object.
    fn key(&mut self) -> Read<String> {
        let at = self.at;
        // If this count grows while the key is read, the key contains a map with a collection as a
        // key.
        let count_before = self.collections_as_keys;
        let mut key = self.value()?;
        normalize_numbers(&mut key);
        sets::to_lists(&mut key);
        match key {
            Value::String(text) => return Ok(text),
            Value::Null => return Ok("nil".to_owned()),
            Value::Bool(_) | Value::Number(_) => return Ok(key.to_string()),
            Value::Object(ref fields) if is_exact_number(fields) => return Ok(value_text(&key)),
            Value::Array(_) | Value::Object(_) => {}
        }
        self.collections_as_keys += 1;
        // A collection used as a key is converted to text. With nested keys, the quote escapes
        // would double at each level, so the source text is used instead.
        let is_flat = self.collections_as_keys == count_before + 1;
        Ok(if is_flat { value_text(&key) } else { self.text[at..self.at].to_owned() })
    }

    fn unclosed(&self, open: usize, close: u8) -> SyntaxError {
        let opened = self.text.as_bytes()[open] as char;
        let close = close as char;
        SyntaxError::cut(open, format!("this `{opened}` is never closed: expected `{close}`"))
    }

    /// Reads a value that starts with `#`: a set, a regular expression, a map with a namespace, a tagged value, or a
    /// value such as `##Inf`.
    fn dispatch(&mut self) -> Read<Value> {
        let start = self.at;
        self.advance();
        match self.peek() {
            Some(b'{') => self.set(),
            Some(b'"') => self.pattern(),
            Some(b'#') => {
                self.advance();
                match self.token() {
                    "Inf" | "-Inf" | "NaN" => Ok(exact_number(&self.text[start..self.at])),
                    _ => Err(SyntaxError::new(start, "expected ##Inf, ##-Inf or ##NaN")),
                }
            }
            Some(b':') => {
                self.advance();
                let namespace = self.token();
                self.qualified(start, namespace)
            }
            Some(byte) if byte.is_ascii_alphabetic() => {
                // Skip the tag, and return the value after it.
                self.token();
                self.value()
            }
            _ => Err(SyntaxError::new(start, "`#` starts neither a set, a tag nor a comment here")),
        }
    }

    /// Reads a regular expression, which Clojure prints in the data of exceptions.
    fn pattern(&mut self) -> Read<Value> {
        let open = self.at;
        self.advance();
        while let Some(byte) = self.peek() {
            self.at += if byte == b'\\' { 2 } else { 1 };
            if byte == b'"' {
                return Ok(self.text[open + 1..self.at - 1].into());
            }
        }
        self.at = open;
        Err(self.unclosed(open, b'"'))
    }

    /// Reads a namespaced map, `#:name{:a 1}`, in which all keys share a namespace.
    fn qualified(&mut self, start: usize, namespace: &str) -> Read<Value> {
        if self.skip_to_next()? != Some(b'{') {
            return Err(SyntaxError::cut(start, "expected a map after `#:` and a namespace"));
        }
        let map = self.map()?.into_iter().map(|(key, value)| (format!("{namespace}/{key}"), value));
        Ok(Value::Object(map.collect()))
    }

    fn character(&mut self) -> Read<Value> {
        let start = self.at;
        self.advance();
        let Some(first) = self.text[self.at..].chars().next() else {
            return Err(SyntaxError::new(start, "the input ends in the middle of a character"));
        };
        // The first character always belongs to the value, because `\(` and `\;` are characters
        // too.
        self.at += first.len_utf8();
        self.token();
        // `token` has skipped the rest of a name such as `newline`.
        scalar::character(&self.text[start + 1..self.at])
            .map(|found| Value::String(found.to_string()))
            .ok_or_else(|| {
                SyntaxError::new(start, "this is not a character such as \\a or \\newline")
            })
    }

    fn string(&mut self) -> Read<String> {
        let open = self.at;
        self.advance();
        let mut found = String::new();
        loop {
            let rest = &self.text[self.at..];
            let Some(plain_length) = rest.find(['"', '\\']) else {
                return Err(SyntaxError::cut(open, "this string is never closed: expected `\"`"));
            };
            found.push_str(&rest[..plain_length]);
            self.at += plain_length;
            if rest.as_bytes()[plain_length] == b'"' {
                self.advance();
                return Ok(found);
            }
            let (escaped, length) = scalar::escape(&rest[plain_length..]).ok_or_else(|| {
                SyntaxError::new(self.at, "this is not an escape such as \\n or \\u263a")
            })?;
            found.push(escaped);
            self.at += length;
        }
    }
}

const fn is_blank(byte: u8) -> bool {
    matches!(byte, b' ' | b',' | b'\t' | b'\n' | b'\r' | 0x0b | 0x0c)
}

/// Whether each byte ends a token.
static DELIMITERS: [bool; 256] = {
    let mut table = [false; 256];
    let mut byte = 0;
    while byte < 128 {
        let is_mark = matches!(byte, b'(' | b')' | b'[' | b']' | b'{' | b'}' | b'"' | b';');
        table[byte as usize] = is_mark || is_blank(byte);
        byte += 1;
    }
    table
};
