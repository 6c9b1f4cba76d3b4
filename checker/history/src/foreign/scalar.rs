//! The scalars of EDN: numbers, keywords, symbols, characters, and the escapes in strings.
//!
//! Numbers keep all their digits. Otherwise two different numbers could become the same double, and
//! a wrong answer would look right.

use crate::exact::{self, is_digits};
use serde_json::Value;

/// Parses a token that is not a collection, a string or a character.
pub(super) fn atom(token: &str) -> Result<Value, String> {
    let unsigned = token.trim_prefix(['+', '-']);
    if unsigned.starts_with(|first: char| first.is_ascii_digit()) {
        return number(token).ok_or_else(|| format!("`{}` is not a number", shortened(token)));
    }
    match token {
        "nil" => Ok(Value::Null),
        "true" => Ok(Value::Bool(true)),
        "false" => Ok(Value::Bool(false)),
        _ => match token.strip_prefix(':') {
            Some(name) if name.is_empty() || name.starts_with(':') => {
                Err(format!("`{}` is not a keyword such as :read", shortened(token)))
            }
            Some(name) => Ok(Value::String(name.to_owned())),
            None if token.starts_with(['^', '\'', '`', '~', '@', '\\']) => {
                Err(format!("`{}` is not a value", shortened(token)))
            }
            None => Ok(Value::String(token.to_owned())),
        },
    }
}

/// Returns the start of a token, for an error message.
pub(super) fn shortened(token: &str) -> &str {
    token.char_indices().nth(40).map_or(token, |(end, _)| &token[..end])
}

/// Lists the first few names, each in backticks.
pub(super) fn listed(names: &[impl AsRef<str>]) -> String {
    const SHOWN: usize = 12;
    let shown = names.iter().take(SHOWN).map(|name| format!("`{}`", shortened(name.as_ref())));
    let more = (names.len() > SHOWN).then(|| "…".to_owned());
    Vec::from_iter(shown.chain(more)).join(", ")
}

/// Returns the end of a message that lists these unknown fields. Empty if there are none.
pub(super) fn unknown_fields(names: &[impl AsRef<str>]) -> String {
    let list = (!names.is_empty()).then(|| format!("; the unknown fields are {}", listed(names)));
    list.unwrap_or_default()
}

/// Parses an integer, a ratio or a decimal. Returns `None` if the token is malformed or ambiguous.
fn number(token: &str) -> Option<Value> {
    let token = token.trim_prefix('+');
    let unsigned = token.trim_prefix('-');
    if let Some(hexadecimal) = unsigned.strip_prefix("0x") {
        // The address of an object, as in `#object[java.lang.Object 0x3fa1 "…"]`. Its value does
        // not matter.
        return hexadecimal.bytes().all(|b| b.is_ascii_hexdigit()).then(|| token.into());
    }
    let integer_digits = unsigned.bytes().take_while(u8::is_ascii_digit).count();
    if integer_digits > 1 && unsigned.starts_with('0') {
        // Clojure would read this as an octal number, and other programs as a decimal one.
        return None;
    }
    match &unsigned[integer_digits..] {
        // The suffix `N` marks a big integer.
        "" | "N" => Some(exact::number(token.trim_suffix('N'))),
        rest => match rest.strip_prefix('/') {
            Some(denominator) => is_digits(denominator).then(|| exact::exact_number(token)),
            None => fraction(token, rest),
        },
    }
}

/// Parses a number with a fraction or an exponent. `rest` is the part after the leading digits.
fn fraction(token: &str, rest: &str) -> Option<Value> {
    // The suffix `M` marks a big decimal.
    let token = token.trim_suffix('M');
    let rest = rest.trim_suffix('M');
    let (fraction, exponent) = rest.split_once(['e', 'E']).unwrap_or((rest, "0"));
    let is_fraction_valid =
        matches!(fraction, "" | ".") || fraction.strip_prefix('.').is_some_and(is_digits);
    let is_exponent_valid = is_digits(exponent.trim_prefix(['+', '-']));
    (is_fraction_valid && is_exponent_valid).then(|| exact::number(token))
}

/// Returns the character with this name. The name is given without the backslash.
pub(super) fn character(name: &str) -> Option<char> {
    let mut characters = name.chars();
    match (characters.next(), characters.as_str()) {
        (Some(only), "") => Some(only),
        (Some('u'), digits) if digits.len() == 4 => char::from_u32(code(digits, 16)?),
        (Some('o'), digits) if digits.len() <= 3 => char::from_u32(code(digits, 8)?),
        _ => match name {
            "newline" => Some('\n'),
            "space" => Some(' '),
            "tab" => Some('\t'),
            "return" => Some('\r'),
            "backspace" => Some('\u{8}'),
            "formfeed" => Some('\u{c}'),
            _ => None,
        },
    }
}

/// Parses the escape at the start of `text`. Returns the character and the length of the escape in
/// bytes.
pub(super) fn escape(text: &str) -> Option<(char, usize)> {
    let plain = |character| Some((character, 2));
    match text.as_bytes().get(1)? {
        b'n' => plain('\n'),
        b't' => plain('\t'),
        b'r' => plain('\r'),
        b'b' => plain('\u{8}'),
        b'f' => plain('\u{c}'),
        b'"' => plain('"'),
        b'\\' => plain('\\'),
        b'u' => unicode_escape(text),
        b'0'..=b'7' => {
            // An octal escape has up to three digits, as in `\101`.
            let digits = text[1..].bytes().take(3).take_while(|b| matches!(b, b'0'..=b'7')).count();
            Some((char::from_u32(code(&text[1..=digits], 8)?)?, 1 + digits))
        }
        _ => None,
    }
}

/// Like [`escape`], for `\uXXXX`. Java writes a character beyond 16 bits as two such escapes, a surrogate pair.
fn unicode_escape(text: &str) -> Option<(char, usize)> {
    const LENGTH: usize = r"\uXXXX".len();
    let first = code(text.get(2..LENGTH)?, 16)?;
    if let Some(character) = char::from_u32(first) {
        return Some((character, LENGTH));
    }
    let second = code(text.get(LENGTH..2 * LENGTH)?.strip_prefix("\\u")?, 16)?;
    let character = char::decode_utf16([first as u16, second as u16]).next()?.ok()?;
    Some((character, 2 * LENGTH))
}

/// Parses digits. Unlike the standard parser, this accepts no sign.
fn code(digits: &str, radix: u32) -> Option<u32> {
    if digits.is_empty() || !digits.chars().all(|digit| digit.is_digit(radix)) {
        return None;
    }
    u32::from_str_radix(digits, radix).ok()
}
