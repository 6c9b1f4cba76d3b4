//! The steps of a transaction, and their form in a history.

use crate::decode::{answer, unknown_function};
use crate::promise::shortened;
use history::Operation;
use serde::Deserialize;
use serde_json::{Value, json};
use std::fmt;
use std::ops::RangeInclusive;

/// A row of the table. It consists of one number.
pub(super) type Row = i64;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Statement {
    Insert(Row),
    /// A transaction commits only if it found the row that it deletes.
    Delete(Row),
    /// The condition, and the rows that were found, in ascending order. `None` without an answer.
    Read(RangeInclusive<Row>, Option<Vec<Row>>),
}

impl Statement {
    /// Parses a step, without the answer of a read.
    pub(super) fn parse(step: &Value) -> Option<Self> {
        Some(match step[0].as_str()? {
            "insert" => Self::Insert(step[1].as_i64()?),
            "delete" => Self::Delete(step[1].as_i64()?),
            "r" => {
                let (low, high) = Deserialize::deserialize(&step[1]).ok()?;
                Self::Read((low <= high).then_some(low..=high)?, None)
            }
            _ => return None,
        })
    }

    pub(super) fn to_json(&self) -> Value {
        match self {
            Self::Insert(row) => json!(["insert", row]),
            Self::Delete(row) => json!(["delete", row]),
            Self::Read(range, found) => json!(["r", [range.start(), range.end()], found]),
        }
    }

    /// Returns the rows that the step inserted, deleted or found.
    pub(super) fn rows(&self) -> &[Row] {
        match self {
            Self::Insert(row) | Self::Delete(row) => std::slice::from_ref(row),
            Self::Read(_, found) => found.as_deref().unwrap_or_default(),
        }
    }

    pub(super) fn has(&self, row: Row) -> bool {
        self.rows().binary_search(&row).is_ok()
    }

    /// Returns whether the step is a read that did not find `row`, although the row fits its condition.
    pub(super) fn misses(&self, row: Row) -> bool {
        matches!(self, Self::Read(range, Some(_)) if range.contains(&row) && !self.has(row))
    }

    /// Describes the step without its answer.
    pub(super) fn request(&self) -> String {
        match self {
            Self::Insert(row) => format!("insert row {row}"),
            Self::Delete(row) => format!("delete row {row}"),
            Self::Read(range, _) => format!("read rows {} to {}", range.start(), range.end()),
        }
    }
}

impl fmt::Display for Statement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Read(_, Some(found)) => {
                write!(f, "{} → {}", self.request(), shortened(&json!(found)))
            }
            _ => f.write_str(&self.request()),
        }
    }
}

/// Returns the steps of an operation, and why its answer is impossible, if it is.
///
/// # Errors
/// What is wrong with the request.
pub(super) fn decode(operation: &Operation) -> Result<(Vec<Statement>, Option<String>), String> {
    if operation.f != "txn" {
        return Err(unknown_function(operation, &["txn"]));
    }
    if operation.key.is_some() {
        return Err("there is only one table, so a transaction has no key".to_owned());
    }
    let steps =
        operation.input.as_array().and_then(|all| all.iter().map(Statement::parse).collect());
    let mut steps: Vec<Statement> = steps.ok_or_else(|| {
        let forms = r#"["insert", row], ["delete", row] and ["r", [low, high], null]"#;
        format!(
            "`txn` takes a list of {forms} with whole numbers, not {}",
            shortened(&operation.input)
        )
    })?;
    let answer = answer(operation).filter(|answer| !answer.is_null());
    let impossible = answer.and_then(|answer| fill_in(&mut steps, answer).err());
    Ok((steps, impossible))
}

/// Stores in each read the rows that `answer` gives for it. The error says why the answer is impossible.
fn fill_in(steps: &mut [Statement], answer: &Value) -> Result<(), String> {
    let requested = steps.iter().cloned().map(Some);
    let answers = match answer.as_array() {
        Some(answers) if answers.iter().map(Statement::parse).eq(requested) => answers,
        _ => return Err("does not repeat the steps of its request".to_owned()),
    };
    for (step, answer) in steps.iter_mut().zip(answers) {
        let Statement::Read(range, found) = step else { continue };
        // A read is `["r", condition, rows]`, where null stands for no rows.
        let rows = Option::<Vec<Row>>::deserialize(&answer[2]);
        let rows = rows.map_err(|_| "has a read that is not a list of rows")?;
        let rows = found.insert(rows.unwrap_or_default());
        rows.sort_unstable();
        if let Some(row) = rows.iter().find(|row| !range.contains(row)) {
            return Err(format!("has row {row}, which does not fit the condition of its read"));
        }
        if let Some(pair) = rows.windows(2).find(|pair| pair[0] == pair[1]) {
            return Err(format!("has row {} twice in one read", pair[0]));
        }
    }
    Ok(())
}
