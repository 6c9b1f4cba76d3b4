//! Parses a line with serde, which defines the format.
//!
//! Every error names the column and what was expected there. The `scan` module is faster and must
//! accept the same format.

use crate::header::ParsedHeader;
use crate::{Event, Header, HistoryError, VERSION, encoding, exact};
use serde::Deserialize;

/// Parses a line as the header. Also returns whether the header states the initial value of the
/// keys.
pub(super) fn header(line: &[u8]) -> Result<(Header, bool), HistoryError> {
    #[derive(Deserialize)]
    struct Probe {
        history: u64,
    }
    let refuse = |(column, problem)| HistoryError::Header { column, problem };
    // Check the version alone first, because the other fields depend on it.
    let probe: Probe = parse(line).map_err(refuse)?;
    if !(1..=u64::from(VERSION)).contains(&probe.history) {
        return Err(HistoryError::Version { found: probe.history });
    }
    let parsed: ParsedHeader = exactly(line).map_err(refuse)?;
    let has_initial = parsed.has_initial();
    let header = parsed.try_into().map_err(|problem| refuse((1, problem)))?;
    Ok((header, has_initial))
}

/// Parses a line as an event. The error consists of the column and the reason.
pub(super) fn event(line: &[u8]) -> Result<Event, (u64, String)> {
    let mut event: Event = exactly(line)
        .map_err(|(column, problem)| (column, format!("{problem}; expected an event")))?;
    exact::normalize_numbers(&mut event.value);
    Ok(event)
}

/// Parses an object without rounding any number. Numbers that serde would round are wrapped first,
/// and the caller unwraps them.
fn exactly<T>(line: &[u8]) -> Result<T, (u64, String)>
where
    T: for<'a> Deserialize<'a>,
{
    let plain = parse(line);
    let Some(wrapped) = std::str::from_utf8(line).ok().and_then(exact::wrap_inexact_numbers) else {
        return plain;
    };
    match parse(wrapped.as_bytes()) {
        Ok(parsed) => Ok(parsed),
        // Wrapping shifts the columns, so prefer the error of the original line, if it has an error.
        Err((_, problem)) => plain.and(Err((1, problem))),
    }
}

/// Parses an object. The error consists of the column and the reason.
fn parse<'a, T: Deserialize<'a>>(line: &'a [u8]) -> Result<T, (u64, String)> {
    // serde would accept an array and take its items as the fields, in order.
    match line.iter().position(|byte| !byte.is_ascii_whitespace()) {
        None => return Err((1, "the line is blank".to_owned())),
        Some(first) if line[first] != b'{' => {
            return Err((first as u64 + 1, "this is not a JSON object".to_owned()));
        }
        Some(_) => {}
    }
    serde_json::from_slice(line).map_err(|error| {
        if let Err(malformed) = str::from_utf8(line) {
            return (malformed.valid_up_to() as u64 + 1, encoding::malformed_problem("UTF-8"));
        }
        // An error on serde's second line lies after the newline, so report the end of the line.
        let column = if error.line() > 1 { line.len() } else { error.column() };
        let problem = if error.is_eof() {
            "the line ends in the middle of a value".to_owned()
        } else {
            describe(&error)
        };
        (column.max(1) as u64, problem)
    })
}

/// Returns the reason for an error of serde, without its position.
pub(crate) fn describe(error: &serde_json::Error) -> String {
    let text = error.to_string();
    match text.split_once(" at line ").map_or(&*text, |(problem, _)| problem) {
        "recursion limit exceeded" => {
            "values are nested deeper than 127, the recursion limit".to_owned()
        }
        problem => problem.to_owned(),
    }
}
