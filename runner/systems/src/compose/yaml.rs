//! Reads a YAML document into JSON values, with the line of each key.
//!
//! Only whole numbers, `true`, `false` and `null` are converted. All other scalars stay texts, so that a version such
//! as `3.10` keeps its digits. Errors never quote the document, because it may hold passwords.

use saphyr_parser::{Event, Parser, ScalarStyle, Span, StrInput};
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// How deeply values may be nested.
const MAX_DEPTH: usize = 64;
/// How many values a document may have. Aliases can multiply them.
const MAX_VALUES: usize = 1_000_000;
/// The parser's anchor ID for a value without an anchor.
const NO_ANCHOR: usize = 0;

/// The first document of a text.
#[derive(Debug, Default)]
pub(super) struct Document {
    pub(super) value: Value,
    /// The line of each key, by its path. The items of a list have their index as a key.
    pub(super) lines: BTreeMap<Vec<String>, usize>,
}

/// Parses a text. The error names the line.
pub(super) fn parse(text: &str) -> Result<Document, String> {
    let (anchors, lines, path) = Default::default();
    let mut reader = Reader { parser: Parser::new_from_str(text), anchors, lines, path, count: 0 };
    loop {
        match reader.next()? {
            (Event::StreamStart | Event::DocumentStart(_), _) => {}
            (Event::StreamEnd, _) => return Ok(Document::default()),
            (event, span) => {
                let value = reader.value(event, span)?;
                return Ok(Document { value, lines: reader.lines });
            }
        }
    }
}

struct Reader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    /// Each anchored value, with the number of values in it.
    anchors: BTreeMap<usize, (Value, usize)>,
    lines: BTreeMap<Vec<String>, usize>,
    path: Vec<String>,
    count: usize,
}

impl<'a> Reader<'a> {
    fn next(&mut self) -> Result<(Event<'a>, Span), String> {
        let event = self.parser.next_event().ok_or("it ends too early")?;
        event.map_err(|error| format!("line {}: {}", error.marker().line(), error.info()))
    }

    /// Reads the value that begins with `event`, and remembers it if it has an anchor.
    fn value(&mut self, event: Event<'a>, span: Span) -> Result<Value, String> {
        let count_before = self.count;
        let line = span.start.line();
        self.count += 1;
        if self.path.len() > MAX_DEPTH || self.count > MAX_VALUES {
            return Err(format!("line {line}: too many values, or too deeply nested"));
        }

        // Only a scalar without quotes or a tag can be something other than a string.
        let (value, anchor) = match event {
            Event::Scalar(text, ScalarStyle::Plain, anchor, None) => (plain(&text), anchor),
            Event::Scalar(text, _, anchor, _) => (text.into_owned().into(), anchor),
            Event::SequenceStart(anchor, _) => (self.list()?, anchor),
            Event::MappingStart(anchor, _) => (self.mapping()?, anchor),
            Event::Alias(anchor) if self.anchors.contains_key(&anchor) => {
                let (anchored, count) = &self.anchors[&anchor];
                // An alias counts as all the values that it copies.
                self.count += count;
                (anchored.clone(), NO_ANCHOR)
            }
            _ => return Err(format!("line {line}: expected a value")),
        };

        if anchor != NO_ANCHOR {
            self.anchors.insert(anchor, (value.clone(), self.count - count_before));
        }
        Ok(value)
    }

    /// Reads the value of `key`, which stands at `at`.
    fn member(&mut self, key: String, at: Span, next: (Event<'a>, Span)) -> Result<Value, String> {
        self.path.push(key);
        self.lines.insert(self.path.clone(), at.start.line());
        let (event, span) = next;
        let value = self.value(event, span);
        self.path.pop();
        value
    }

    fn list(&mut self) -> Result<Value, String> {
        let mut items = Vec::new();
        loop {
            match self.next()? {
                (Event::SequenceEnd, _) => return Ok(items.into()),
                (event, at) => items.push(self.member(items.len().to_string(), at, (event, at))?),
            }
        }
    }

    /// Reads the members of a mapping up to its end. The merge key `<<` adds those of another mapping, or of a list of
    /// mappings.
    fn mapping(&mut self) -> Result<Value, String> {
        let mut members = Map::new();
        loop {
            let (key, at) = match self.next()? {
                (Event::MappingEnd, _) => return Ok(members.into()),
                (event @ (Event::Scalar(..) | Event::Alias(_)), at) => (self.value(event, at)?, at),
                (_, at) => return Err(format!("line {}: expected a key", at.start.line())),
            };
            let key = text(&key).unwrap_or_default();
            let next = self.next()?;
            let value = self.member(key.clone(), at, next)?;
            if key != "<<" {
                members.insert(key, value);
                continue;
            }
            // The mapping's own keys win over merged ones, and earlier sources over later ones.
            let sources = value.as_array().map_or(std::slice::from_ref(&value), Vec::as_slice);
            for (key, value) in sources.iter().flat_map(entries) {
                members.entry(key).or_insert_with(|| value.clone());
            }
        }
    }
}

/// Converts a scalar without quotes. A number such as `007` stays a text, so that it keeps its digits.
fn plain(text: &str) -> Value {
    match text {
        "" | "~" | "null" => Value::Null,
        "true" => true.into(),
        "false" => false.into(),
        _ => match text.parse::<i64>() {
            Ok(number) if number.to_string() == text => number.into(),
            _ => text.into(),
        },
    }
}

/// Returns a scalar as text. `None` for `null`, a list or a mapping.
pub(super) fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

/// Returns the members of a mapping. Any other value has none.
pub(super) fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// Returns the items of a list. Any other value has none.
pub(super) fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Returns the scalars of a list, or a single scalar, as texts.
pub(super) fn texts(value: &Value) -> Vec<String> {
    items(value).chain([value]).filter_map(text).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn anchors_are_merged_and_only_exact_numbers_are_converted() {
        let text = "x: &x {a: 1, b: 3.10}\ny:\n  a: '007'\n  <<: *x\n  c: [007, true, ~]\n";
        let Document { value, lines } = parse(text).unwrap();
        assert_eq!(value["y"], json!({"a": "007", "b": "3.10", "c": ["007", true, null]}));
        assert_eq!(lines[&["y", "c"].map(str::to_owned)[..]], 5, "`c` stands on the fifth line");
    }

    #[test]
    fn a_document_that_would_fill_the_memory_is_refused() {
        let level = |n: u32| format!("a{n}: &a{n} [{}]\n", format!("*a{}, ", n - 1).repeat(9));
        let text = format!("a0: &a0 x\n{}", (1..12).map(level).collect::<String>());
        assert!(parse(&text).unwrap_err().contains("too many values"));
        assert!(parse(&"- ".repeat(200)).unwrap_err().contains("too deeply"));
    }
}
