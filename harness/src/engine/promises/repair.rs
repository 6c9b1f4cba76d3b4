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
    let is_in_word = |c: char| c.is_ascii_alphanumeric() || "+-.".contains(c);
    while let Some(first) = rest.chars().next() {
        let (token, length) = match first {
            '"' => string(rest),
            _ if is_in_word(first) => {
                let word = &rest[..rest.find(|c| !is_in_word(c)).unwrap_or(rest.len())];
                let is_valid = serde_json::from_str::<Value>(word).is_ok();
                (if is_valid { word.to_owned() } else { format!("\"{word}\"") }, word.len())
            }
            _ => (first.to_string(), first.len_utf8()),
        };
        depth += usize::from(matches!(first, '{' | '['));
        if depth <= MAX_DEPTH {
            text += &token;
        } else if depth == MAX_DEPTH + 1 && matches!(first, '}' | ']') {
            // One placeholder stands for the whole value that is too deep.
            text += "\"…\"";
        }
        depth = depth.saturating_sub(usize::from(matches!(first, '}' | ']')));
        rest = &rest[length..];
    }
    text
}

/// Repairs the JSON string with which `text` begins. Also returns how many bytes of `text` it takes up. Unpaired
/// surrogates become U+FFFD. Stray backslashes and control characters are escaped.
fn string(text: &str) -> (String, usize) {
    let mut string = "\"".to_owned();
    let mut at = 1;
    while let Some(next) = text[at..].chars().next() {
        let rest = &text[at..];
        // The lengths are those of `\n`, of `\u00e9`, and of a pair of surrogates.
        let mut escapes = [2, 6, 12].into_iter().filter_map(|length| rest.get(..length));
        let is_valid =
            |escape: &&str| serde_json::from_str::<String>(&format!("\"{escape}\"")).is_ok();
        let (piece, length) = match next {
            '"' => return (string + "\"", at + 1),
            '\\' => match escapes.find(is_valid) {
                Some(escape) => (escape.to_owned(), escape.len()),
                None if rest.get(2..6).is_some_and(is_surrogate) => ("\u{fffd}".to_owned(), 6),
                None => ("\\\\".to_owned(), 1),
            },
            ..' ' => (format!("\\u{:04x}", u32::from(next)), 1),
            _ => (next.to_string(), next.len_utf8()),
        };
        string += &piece;
        at += length;
    }
    (string, at)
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
            (
                &b"[NaN,-Infinity,-nan,inf,1e999,-1.5,null]"[..],
                r#"["NaN","-Infinity","-nan","inf","1e999",-1.5,null]"#,
            ),
            (br#""\udcff \ud83d\ude00 \ud83d\n \\udcff \"NaN""#, r#""� 😀 �\n \\udcff \"NaN""#),
            (b"\"\xff\t\\x\"", r#""�\t\\x""#),
        ] {
            let line = ["\u{feff}{\"a\":".as_bytes(), value, b"}"].concat();
            assert_eq!(parsed(&line).as_deref(), Some(expected));
        }
        let deep = format!(r#"{{"b":{}{},"a":1}}"#, "[".repeat(500), "]".repeat(500));
        assert_eq!(parsed(deep.as_bytes()).as_deref(), Some("1"));
    }

    #[test]
    fn a_line_of_another_shape_stays_wrong() {
        for line in ["word", r#"{"a":"torn"#, r#"{"a":1}}"#, r#"{"a":"\"#] {
            assert_eq!(parsed(line.as_bytes()), None, "{line}");
        }
    }
}
