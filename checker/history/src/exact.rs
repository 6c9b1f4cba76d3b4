//! Lossless handling of numbers that neither a 64-bit integer nor a double can represent.
//!
//! [`serde_json::Value`] rounds an integer beyond 64 bits, and a decimal with more than about 17
//! digits, to the nearest double. Two different values could then compare equal, and a wrong answer
//! would look right. To prevent this, such a number is stored as an object with the single field
//! `$number`, which contains the digits as text. Every other number is an ordinary JSON number.
//!
//! [`parse_value`] parses JSON into this representation and [`value_text`] prints it. History files
//! are written with the original digits. EDN ratios and `##NaN` have no JSON notation, so they
//! remain objects in files too.

use serde_json::{Map, Number, Value};

/// The only field of an object that wraps a number.
const NUMBER_FIELD: &str = "$number";

/// The prefix of a `$number` object in compact JSON. It never occurs inside a string, where the
/// quotes would be escaped.
const OPENING: &str = "{\"$number\":\"";
const CLOSING: &str = "\"}";

/// The number of digits that a double always preserves.
const SAFE_DIGITS: usize = 15;

/// The most digits with which a whole number is written out. Every double fits.
const WHOLE_DIGITS: usize = 309;

/// Parses JSON without rounding any number. Equal numbers become equal values: `1.0` and `1e0` are `1`.
///
/// ```
/// let value = history::parse_value("[18446744073709551617, 1]")?;
/// assert_ne!(value, history::parse_value("[18446744073709551616, 1]")?);
/// assert_eq!(history::value_text(&value), "[18446744073709551617,1]");
/// # Ok::<(), serde_json::Error>(())
/// ```
///
/// # Errors
/// Returns the error of [`serde_json::from_str`].
pub fn parse_value(json: &str) -> Result<Value, serde_json::Error> {
    let mut value = serde_json::from_str(wrap_inexact_numbers(json).as_deref().unwrap_or(json))?;
    normalize_numbers(&mut value);
    Ok(value)
}

/// Turns each whole number into an integer, so that numbers are compared by value. Nothing is rounded.
pub fn normalize_numbers(value: &mut Value) {
    let normalized = |token: &str| {
        let whole = Decimal::of(token).and_then(|decimal| decimal.whole_text());
        number(whole.as_deref().unwrap_or(token))
    };
    match value {
        Value::Number(double) if double.is_f64() => *value = normalized(&double.to_string()),
        Value::Array(items) => items.iter_mut().for_each(normalize_numbers),
        Value::Object(fields) => match fields.get(NUMBER_FIELD) {
            Some(Value::String(text)) if fields.len() == 1 && is_number(text) => {
                *value = normalized(text)
            }
            _ => fields.values_mut().for_each(normalize_numbers),
        },
        _ => {}
    }
}

/// Returns a value as compact JSON text. Numbers of any size are printed with all their digits.
///
/// Use this instead of `value.to_string()` wherever values are shown or compared as text.
#[must_use]
pub fn value_text(value: &Value) -> String {
    let text = value.to_string();
    if contains_exact_number(value) { unwrapped(&text, |_| true) } else { text }
}

/// Returns whether a value contains a number that is stored as text.
pub(crate) fn contains_exact_number(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(contains_exact_number),
        Value::Object(fields) => {
            is_exact_number(fields) || fields.values().any(contains_exact_number)
        }
        _ => false,
    }
}

pub(crate) fn is_exact_number(fields: &Map<String, Value>) -> bool {
    fields.len() == 1
        && matches!(fields.get(NUMBER_FIELD), Some(Value::String(text)) if is_exact_number_text(text))
}

/// Returns whether `text` is the canonical form of a number that `serde_json` cannot represent
/// exactly.
pub(crate) fn is_exact_number_text(text: &str) -> bool {
    match text.split_once('/') {
        Some((above, below)) => is_integer(above) && is_digits(below),
        None if is_number(text) => number(text) == exact_number(text),
        None => matches!(text, "##NaN" | "##Inf" | "##-Inf"),
    }
}

/// Replaces each `$number` object in compact JSON with the bare number.
pub(crate) fn exact_numbers_to_digits(json: &str) -> String {
    unwrapped(json, is_number)
}

/// Replaces each `$number` object in compact JSON with its text, if `wanted` accepts that text.
fn unwrapped(json: &str, wanted: impl Fn(&str) -> bool) -> String {
    let mut found = String::with_capacity(json.len());
    let mut rest = json;
    while let Some((before, after)) = rest.split_once(OPENING) {
        found.push_str(before);
        match after.split_once(CLOSING) {
            Some((text, after)) if is_exact_number_text(text) && wanted(text) => {
                found.push_str(text);
                rest = after;
            }
            _ => {
                found.push_str(OPENING);
                rest = after;
            }
        }
    }
    found + rest
}

/// Wraps a number that `serde_json` cannot represent exactly, such as `1/3`, in a `$number` object.
pub(crate) fn exact_number(text: &str) -> Value {
    Value::Object(Map::from_iter([(NUMBER_FIELD.to_owned(), Value::String(text.to_owned()))]))
}

/// Converts a JSON number literal to a value. Literals that differ only in redundant zeros become
/// equal values. An integer and a decimal remain distinct, because a time of `1.0` is in seconds.
pub(crate) fn number(token: &str) -> Value {
    if is_integer(token) {
        return match (token.parse::<i64>(), token.parse::<u64>()) {
            (Ok(number), _) => number.into(),
            (_, Ok(number)) => number.into(),
            _ => exact_number(token),
        };
    }
    let Some(decimal) = Decimal::of(token) else { return exact_number(token) };
    let double = token.parse::<f64>().ok().and_then(Number::from_f64);
    // Use the double only if it round-trips to the same digits. Otherwise the number was rounded.
    let kept = double.filter(|double| Decimal::of(&double.to_string()).as_ref() == Some(&decimal));
    kept.map_or_else(|| exact_number(&decimal.text()), Value::Number)
}

/// A decimal number: `0.digits` times ten to the power of `exponent`.
#[derive(PartialEq)]
struct Decimal {
    negative: bool,
    /// The digits without leading and trailing zeros. Empty for zero.
    digits: String,
    exponent: i64,
}

impl Decimal {
    /// Parses a number. Returns `None` if the exponent does not fit into 64 bits.
    fn of(token: &str) -> Option<Self> {
        let negative = token.starts_with('-');
        let unsigned = token.trim_prefix('-');
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all = format!("{whole}{fraction}");
        let significant = all.trim_start_matches('0');
        let leading_zeros = (all.len() - significant.len()) as i64;
        let digits = significant.trim_end_matches('0').to_owned();
        // The number is `0.digits` times ten to the `exponent`: 12.5 has the digits 125 and the
        // exponent 2.
        let exponent = match digits.is_empty() {
            true => 0,
            false => {
                exponent.parse::<i64>().ok()?.checked_add(whole.len() as i64 - leading_zeros)?
            }
        };
        Some(Self { negative, digits, exponent })
    }

    /// Returns the number as an integer, or `None` if it has a fraction or too many digits.
    fn whole_text(&self) -> Option<String> {
        if self.digits.is_empty() {
            return Some("0".to_owned());
        }
        let length = usize::try_from(self.exponent).ok()?;
        let sign = if self.negative { "-" } else { "" };
        let is_whole = (self.digits.len()..=WHOLE_DIGITS).contains(&length);
        is_whole.then(|| format!("{sign}{:0<length$}", self.digits))
    }

    /// Returns the canonical text. Only very large and very small numbers are written with an exponent.
    fn text(&self) -> String {
        let sign = if self.negative { "-" } else { "" };
        let digits = &self.digits;
        let length = self.digits.len() as i64;
        // The decimal point belongs after `point` digits. With the digits 125, a `point` of 2 gives
        // 12.5, and -1 gives 0.0125.
        match self.exponent {
            _ if digits.is_empty() => format!("{sign}0.0"),
            point @ 1..=40 if point < length => {
                let (whole, fraction) = digits.split_at(point as usize);
                format!("{sign}{whole}.{fraction}")
            }
            point @ 1..=40 => format!("{sign}{digits}{}.0", "0".repeat((point - length) as usize)),
            point @ -9..=0 => format!("{sign}0.{}{digits}", "0".repeat(-point as usize)),
            point => {
                let (first, others) = digits.split_at(1);
                let dot = if others.is_empty() { "" } else { "." };
                format!("{sign}{first}{dot}{others}e{}", i128::from(point) - 1)
            }
        }
    }
}

/// Wraps every number that serde might round or reject in a `$number` object. Returns `None` if
/// there are no such numbers. [`normalize_numbers`] reverses this. Invalid JSON is left unchanged, so
/// that serde rejects it.
pub(crate) fn wrap_inexact_numbers(json: &str) -> Option<String> {
    let bytes = json.as_bytes();
    let mut wrapped = String::new();
    let mut at = 0;
    // The input is copied only when a number has to be wrapped.
    let mut copied_until = 0;
    while at < bytes.len() {
        match bytes[at] {
            b'"' => at = end_of_string(bytes, at),
            b'-' | b'0'..=b'9' => {
                let start = at;
                at += bytes[at..].iter().take_while(|byte| is_of_number(**byte)).count();
                let token = &json[start..at];
                if may_be_rounded(token) && is_number(token) {
                    wrapped.extend([&json[copied_until..start], OPENING, token, CLOSING]);
                    copied_until = at;
                }
            }
            _ => at += 1,
        }
    }
    if wrapped.is_empty() { None } else { Some(wrapped + &json[copied_until..]) }
}

/// Returns whether serde may round or refuse this number.
fn may_be_rounded(token: &str) -> bool {
    let is_long =
        token.len() > SAFE_DIGITS && token.parse::<u64>().is_err() && token.parse::<i64>().is_err();
    is_long || token.contains(['e', 'E'])
}

/// Returns the offset after the end of the string that begins at `start`.
fn end_of_string(bytes: &[u8], start: usize) -> usize {
    let mut at = start + 1;
    while let Some(byte) = bytes.get(at) {
        match byte {
            b'"' => return at + 1,
            b'\\' => at += 2,
            _ => at += 1,
        }
    }
    bytes.len()
}

fn is_of_number(byte: u8) -> bool {
    matches!(byte, b'0'..=b'9' | b'.' | b'e' | b'E' | b'+' | b'-')
}

/// Returns whether this is a number in JSON notation.
fn is_number(token: &str) -> bool {
    let (mantissa, exponent) = token.split_once(['e', 'E']).unwrap_or((token, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, "0"));
    is_integer(whole) && is_digits(fraction) && is_digits(exponent.trim_prefix(['+', '-']))
}

fn is_integer(token: &str) -> bool {
    let digits = token.trim_prefix('-');
    is_digits(digits) && (digits.len() == 1 || !digits.starts_with('0'))
}

pub(crate) fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::{exact_number, exact_numbers_to_digits, parse_value, value_text};
    use serde_json::{Value, json};

    #[test]
    fn ordinary_json_is_left_to_serde() {
        for json in [
            // Numbers that fit, digits inside strings, and then malformed text, whose errors must be those of serde.
            "[0,18446744073709551615,-9223372036854775808,0.1,1.50,-2.5e-7]",
            "[0.30000000000000004,5e-324]",
            "{\"12345678901234567890123\":\"1e400 \\\"98765432109876543210987\"}",
            "123456789012345678901234.",
            "00000000000000000000000001",
            "\"12345678901234567890123",
            "\"\\",
        ] {
            let plain = serde_json::from_str::<Value>(json).map_err(|error| error.to_string());
            assert_eq!(parse_value(json).map_err(|error| error.to_string()), plain, "{json}");
        }
    }

    #[test]
    fn numbers_keep_their_value_and_get_one_spelling() {
        for (json, text) in [
            // Integers just beyond 64 bits, and beyond the precision of a double.
            ("18446744073709551616", "18446744073709551616"),
            ("-9223372036854775809", "-9223372036854775809"),
            ("9007199254740993.0", "9007199254740993"),
            // Equal numbers get one spelling.
            ("[1.0, 1e0, 10E-1, -0.0, -0, -1.2e3]", "[1,1,1,0,0,-1200]"),
            ("[1e21, 1000000000000000000001.0]", "[1000000000000000000000,1000000000000000000001]"),
            // More digits than a double holds.
            ("0.1234567890123456789", "0.1234567890123456789"),
            ("0.12345678901234567890", "0.1234567890123456789"),
            ("1.234567890123456789012e3", "1234.567890123456789012"),
            // Exponents beyond a double, and then beyond 64 bits.
            ("1e400", "1e400"),
            ("-12e-400", "-1.2e-399"),
            ("1e-400", "1e-400"),
            ("0.1e-9223372036854775808", "1e-9223372036854775809"),
            ("1e99999999999999999999", "1e99999999999999999999"),
            ("[1, {\"a\": 18446744073709551616}]", "[1,{\"a\":18446744073709551616}]"),
        ] {
            let value = parse_value(json).expect("it is JSON");
            assert_eq!(value_text(&value), text, "{json}");
            assert_eq!(exact_numbers_to_digits(&value.to_string()), text, "{json}");
            assert_eq!(parse_value(text).expect("it is JSON"), value, "{json}");
        }
    }

    #[test]
    fn a_number_is_not_its_text_and_other_objects_stay() {
        let number = parse_value("18446744073709551617").expect("it is JSON");
        assert_ne!(number, json!("18446744073709551617"));
        for value in
            [json!({"$number": "5"}), json!({"$number": 5}), json!("{\"$number\":\"1/3\"}")]
        {
            assert_eq!(value_text(&value), value.to_string());
        }
        let ratio = json!([exact_number("1/3"), Value::Null]);
        assert_eq!(value_text(&ratio), "[1/3,null]");
        assert_eq!(
            exact_numbers_to_digits(&ratio.to_string()),
            ratio.to_string(),
            "1/3 is not JSON"
        );
    }
}
