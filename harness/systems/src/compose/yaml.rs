//! Reads a YAML document into JSON values, with the line of each key.
//!
//! Only whole numbers, `true`, `false` and `null` are converted. All other scalars stay texts, so that a version such
//! as `3.10` keeps its digits. Errors never quote the document, because it may hold passwords.

use libyaml_safer::{EventData, Parser, ScalarStyle};
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// How deeply values may be nested.
const MAX_DEPTH: usize = 64;
/// How many values a document may have. Aliases can multiply them.
const MAX_VALUES: usize = 1_000_000;

/// The first document of a text.
#[derive(Debug, Default)]
pub(super) struct Document {
    pub(super) value: Value,
    /// The line of each key, by its path. The items of a list have their index as a key.
    pub(super) lines: BTreeMap<Vec<String>, usize>,
}

/// Parses a text. The error names the line.
pub(super) fn parse(text: &str) -> Result<Document, String> {
    // The parser panics if a block of text ends without a line break.
    let text = format!("{text}\n");
    let mut parser = Parser::new();
    parser.set_input(text.as_bytes());
    let (anchors, lines, path) = Default::default();
    let mut reader = Reader { parser, anchors, lines, path, count: 0 };
    loop {
        match reader.next()? {
            (EventData::StreamStart { .. } | EventData::DocumentStart { .. }, _) => {}
            (EventData::StreamEnd, _) => return Ok(Document::default()),
            (event, line) => {
                let value = reader.value(event, line)?;
                return Ok(Document { value, lines: reader.lines });
            }
        }
    }
}

struct Reader<'a> {
    parser: Parser<&'a [u8]>,
    /// Each anchored value, with the number of values in it.
    anchors: BTreeMap<String, (Value, usize)>,
    lines: BTreeMap<Vec<String>, usize>,
    path: Vec<String>,
    count: usize,
}

impl Reader<'_> {
    /// Returns the next event, with its line.
    fn next(&mut self) -> Result<(EventData, usize), String> {
        let event = self.parser.parse().map_err(|error| match error.problem_mark() {
            Some(mark) => format!("line {}: {}", mark.line + 1, error.problem()),
            None => error.problem().to_owned(),
        })?;
        Ok((event.data, event.start_mark.line as usize + 1))
    }

    /// Reads the value that begins with `event`, and remembers it if it has an anchor.
    fn value(&mut self, event: EventData, line: usize) -> Result<Value, String> {
        let count_before = self.count;
        self.count += 1;
        if self.path.len() > MAX_DEPTH || self.count > MAX_VALUES {
            return Err(format!("line {line}: too many values, or too deeply nested"));
        }

        // Only a scalar without quotes or a tag can be something other than a string.
        let (value, anchor) = match event {
            EventData::Scalar { value, style: ScalarStyle::Plain, tag: None, anchor, .. } => {
                (plain(&value), anchor)
            }
            EventData::Scalar { value, anchor, .. } => (value.into(), anchor),
            EventData::SequenceStart { anchor, .. } => (self.list()?, anchor),
            EventData::MappingStart { anchor, .. } => (self.mapping()?, anchor),
            EventData::Alias { anchor } if self.anchors.contains_key(&anchor) => {
                let (anchored, count) = &self.anchors[&anchor];
                // An alias counts as all the values that it copies.
                self.count += count;
                (anchored.clone(), None)
            }
            _ => return Err(format!("line {line}: expected a value")),
        };

        if let Some(anchor) = anchor {
            self.anchors.insert(anchor, (value.clone(), self.count - count_before));
        }
        Ok(value)
    }

    /// Reads the value of `key`, which stands in the line `at`.
    fn member(
        &mut self,
        key: String,
        at: usize,
        next: (EventData, usize),
    ) -> Result<Value, String> {
        self.path.push(key);
        self.lines.insert(self.path.clone(), at);
        let (event, line) = next;
        let value = self.value(event, line);
        self.path.pop();
        value
    }

    fn list(&mut self) -> Result<Value, String> {
        let mut items = Vec::new();
        loop {
            match self.next()? {
                (EventData::SequenceEnd, _) => return Ok(items.into()),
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
                (EventData::MappingEnd, _) => return Ok(members.into()),
                (event @ (EventData::Scalar { .. } | EventData::Alias { .. }), at) => {
                    (self.value(event, at)?, at)
                }
                (_, at) => return Err(format!("line {at}: expected a key")),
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
    fn what_compose_accepts_beyond_the_standard_is_read() {
        for (text, expected) in [
            ("a:\n  b: [\n    \"x\",\n    \"y\"\n  ]\n", json!(["x", "y"])),
            ("a:\n  b: [x,\n  y]\n", json!(["x", "y"])),
            ("a:\n  b: {\n    x: 'y'\n}\n", json!({"x": "y"})),
            ("a:\n  b: \"x\n  y\"\n", json!("x y")),
            ("a:\n  b: 'x\ny'\n", json!("x y")),
            ("a:\n  b: \"x\"# why\n", json!("x")),
            ("a:\n  b: |-\n    x", json!("x")),
        ] {
            assert_eq!(parse(text).unwrap().value["a"]["b"], expected, "{text}");
        }
    }

    #[test]
    fn a_file_that_is_cut_anywhere_causes_no_panic() {
        let text = "%YAML 1.1\n---\na: &x !t%21 [\"b\\u00e9\\n\", 'c', {d: *x}] # e\nf: >+2\n   g\n? h\n: - !!str i\n";
        for end in 0..text.len() {
            let _ = parse(&text[..end]);
        }
    }

    #[test]
    fn a_document_that_would_fill_the_memory_is_refused() {
        let level = |n: u32| format!("a{n}: &a{n} [{}]\n", format!("*a{}, ", n - 1).repeat(9));
        let text = format!("a0: &a0 x\n{}", (1..12).map(level).collect::<String>());
        assert!(parse(&text).unwrap_err().contains("too many values"));
        assert!(parse(&"- ".repeat(200)).unwrap_err().contains("too deeply"));
    }
}
