//! Repairs what the SDKs write but `serde_json` refuses, so that odd details do not hide a violation.

use serde_json::Value;

/// How deeply values may be nested. The parser has a limit of its own.
const MAX_DEPTH: usize = 100;

/// Returns an object as valid JSON if only its values are wrong. Words such as `NaN` and `-inf`, numbers out of range
/// and values that are nested too deeply become strings. Invalid UTF-8 and unpaired surrogates become U+FFFD.
pub(super) fn repaired(line: &[u8]) -> String {
    let line = String::from_utf8_lossy(line);
    let mut rest = line.trim_start_matches('\u{feff}').trim_start();
    let mut text = String::with_capacity(rest.len());
    let mut depth = 0_usize;
    if !rest.starts_with('{') {
        return text;
    }

    while let Some(first) = rest.chars().next() {
        let (token, length) = match first {
            '"' => string(rest),
            _ if is_in_word(first) => word(rest),
            _ => (first.to_string(), first.len_utf8()),
        };

        let opens = matches!(first, '{' | '[');
        let closes = matches!(first, '}' | ']');
        if opens {
            depth += 1;
        }
        if depth <= MAX_DEPTH {
            text += &token;
        } else if depth == MAX_DEPTH + 1 && closes {
            // One placeholder stands for the whole value that is too deep.
            text += "\"…\"";
        }
        if closes {
            depth = depth.saturating_sub(1);
        }

        rest = &rest[length..];
    }
    text
}

fn is_in_word(c: char) -> bool {
    c.is_ascii_alphanumeric() || "+-.".contains(c)
}

/// Returns the number or bare word with which `text` begins, in quotes unless it is valid JSON.
/// Also returns how many bytes of `text` it takes up.
fn word(text: &str) -> (String, usize) {
    let length = text.find(|c| !is_in_word(c)).unwrap_or(text.len());
    let word = &text[..length];
    let is_valid = serde_json::from_str::<Value>(word).is_ok();
    let token = if is_valid { word.to_owned() } else { format!("\"{word}\"") };
    (token, length)
}

/// Repairs the JSON string with which `text` begins. Also returns how many bytes of `text` it takes up. Unpaired
/// surrogates become U+FFFD. Stray backslashes and control characters are escaped.
fn string(text: &str) -> (String, usize) {
    let mut string = "\"".to_owned();
    let mut at = 1;
    while let Some(next) = text[at..].chars().next() {
        let (piece, length) = match next {
            '"' => return (string + "\"", at + 1),
            '\\' => escape(&text[at..]),
            '\0'..='\x1f' => (format!("\\u{:04x}", u32::from(next)), 1),
            _ => (next.to_string(), next.len_utf8()),
        };
        string += &piece;
        at += length;
    }
    (string, at)
}

/// Repairs the escape sequence with which `text` begins. Also returns how many bytes of `text` it
/// takes up.
fn escape(text: &str) -> (String, usize) {
    const SHORT: usize = r"\n".len();
    const UNICODE: usize = r"\u00e9".len();
    const SURROGATE_PAIR: usize = 2 * UNICODE;
    for length in [SHORT, UNICODE, SURROGATE_PAIR] {
        if let Some(escape) = text.get(..length)
            && serde_json::from_str::<String>(&format!("\"{escape}\"")).is_ok()
        {
            return (escape.to_owned(), length);
        }
    }
    let is_unpaired_surrogate =
        text.starts_with(r"\u") && text.get(SHORT..UNICODE).is_some_and(is_surrogate);
    if is_unpaired_surrogate { ("\u{fffd}".to_owned(), UNICODE) } else { (r"\\".to_owned(), 1) }
}

fn is_surrogate(digits: &str) -> bool {
    u16::from_str_radix(digits, 16).is_ok_and(|unit| (0xd800..0xe000).contains(&unit))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(line: &[u8]) -> Option<String> {
        Some(serde_json::from_str::<Value>(&repaired(line)).ok()?["a"].to_string())
    }

    #[test]
    fn values_that_the_parser_refuses_are_kept_as_text() {
        for (value, expected) in [
            // Numbers that JSON cannot hold become strings.
            (
                &b"[NaN,-Infinity,-nan,inf,1e999,-1.5,null]"[..],
                r#"["NaN","-Infinity","-nan","inf","1e999",-1.5,null]"#,
            ),
            // Unpaired surrogates are replaced, and a pair is kept.
            (br#""\udcff \ud83d\ude00 \ud83d\n \\udcff \"NaN""#, r#""� 😀 �\n \\udcff \"NaN""#),
            // A backslash that begins no valid escape is kept as text.
            (br#""C:\xd800 \added""#, r#""C:\\xd800 \\added""#),
            // Invalid UTF-8 is replaced, and a raw tab is escaped.
            (b"\"\xff\t\\x\"", r#""�\t\\x""#),
        ] {
            let line = ["\u{feff}{\"a\":".as_bytes(), value, b"}"].concat();
            assert_eq!(parsed(&line).as_deref(), Some(expected));
        }

        let deep = format!(r#"{{"b":{}{},"a":1}}"#, "[".repeat(500), "]".repeat(500));
        assert_eq!(
            parsed(deep.as_bytes()).as_deref(),
            Some("1"),
            "a value that is too deep does not hide the next field"
        );
    }

    #[test]
    fn a_line_of_another_shape_stays_wrong() {
        // No object, an unclosed string, a brace too many, and a line that ends inside an escape.
        for line in ["word", r#"{"a":"torn"#, r#"{"a":1}}"#, r#"{"a":"\"#] {
            assert_eq!(parsed(line.as_bytes()), None, "{line}");
        }
    }
}
