//! Refuses tables whose reads would look wrong only because of how the table was saved.

use super::call::Call;
use super::refuse;
use crate::{HistoryError, Kind, value_text};
use serde_json::Value;
use std::collections::{HashMap, HashSet};

fn answered_reads(calls: &[Call]) -> impl Iterator<Item = &Call> {
    calls.iter().filter(|call| call.f == "read" && call.kind == Kind::Ok)
}

/// Fails if no read has an answer. The caller knows that the answers may be in a field that was ignored.
pub(super) fn refuse_empty_reads(calls: &[Call]) -> Result<(), HistoryError> {
    match answered_reads(calls).next() {
        Some(first) if answered_reads(calls).all(|read| read.answer.is_null()) => Err(refuse(
            first.line,
            "no read has an answer, and some fields have unknown names; name the field with the \
             answers `result`, or remove the unknown fields",
        )),
        _ => Ok(()),
    }
}

/// Fails if a read returns a number that was written only in another notation, such as `1,500` for `1500`.
pub(super) fn refuse_reformatted_numbers(calls: &[Call]) -> Result<(), HistoryError> {
    let written = || {
        calls.iter().filter_map(|call| match &*call.f {
            "write" => Some(&call.input),
            "cas" => call.input.get(1),
            _ => None,
        })
    };
    let exact: HashSet<String> = written().map(value_text).collect();
    let by_digits: HashMap<String, &Value> =
        written().filter_map(|value| Some((digits(value)?, value))).collect();

    for read in answered_reads(calls).filter(|read| !exact.contains(&value_text(&read.answer))) {
        let similar = digits(&read.answer).and_then(|digits| by_digits.get(&digits));
        if let Some(similar) = similar.filter(|it| it.is_string() != read.answer.is_string()) {
            let problem = format!(
                "this read returns {}, and {} was written; give all numbers the same format",
                value_text(&read.answer),
                value_text(similar)
            );
            return Err(refuse(read.line, problem));
        }
    }
    Ok(())
}

/// Fails if an answer differs from an argument, or from an empty cell, only in the spaces around it.
pub(super) fn refuse_stray_spaces(calls: &[Call]) -> Result<(), HistoryError> {
    // Appends build texts that no argument has.
    if calls.iter().any(|call| call.f == "append") {
        return Ok(());
    }

    // The second element of a cas is the value that it writes.
    let arguments = calls.iter().map(|call| call.input.get(1).unwrap_or(&call.input));
    let mut exact: HashSet<&str> = arguments.filter_map(Value::as_str).collect();
    exact.insert("");
    let trimmed: HashSet<&str> = exact.iter().map(|text| text.trim()).collect();

    for call in calls.iter().filter(|call| matches!(&*call.f, "read" | "dequeue")) {
        let Some(answer) = call.answer.as_str() else { continue };
        if !exact.contains(answer) && trimmed.contains(answer.trim()) {
            let problem = format!(
                "this {} returns {}, which may be wrong only in the spaces around it; remove the \
                 spaces that belong to no value",
                call.f,
                value_text(&call.answer)
            );
            return Err(refuse(call.line, problem));
        }
    }
    Ok(())
}

/// Returns the digits of a number, or of a text that has only digits and separators.
fn digits(value: &Value) -> Option<String> {
    let mut text = match value {
        Value::String(text) => text.clone(),
        Value::Number(number) => number.to_string(),
        _ => return None,
    };
    text.retain(|letter| !letter.is_whitespace() && !matches!(letter, ',' | '.' | '\''));
    text.chars().all(|letter| letter.is_ascii_digit() || letter == '-').then_some(text)
}
