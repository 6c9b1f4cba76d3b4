//! Reads the text formats that isolation checkers use to exchange histories.
//!
//! AWDIT writes one read or write of a register on each line, `r KEY VALUE` or `w KEY VALUE`. A line of hyphens
//! separates two transactions, and a line of equals signs separates two sessions. IsoVista and PolySI write
//! `r(KEY,VALUE,SESSION,TRANSACTION)`.
//!
//! These formats have no times, and all transactions committed. Each session becomes a process. The
//! order of transactions in different sessions is unknown, so all events get the same time, which
//! makes the sessions concurrent.

use super::raw::{RawEvent, RecordedEvents, RecordedProcess};
use super::text::{Line, SyntaxError, Text};
use crate::{HistoryError, Kind, Nanos};
use serde_json::{Value, json};
use std::collections::HashMap;

/// A read or write, with its session and transaction.
struct Access {
    value: Value,
    session: u64,
    transaction: u64,
}

/// Returns the operations of a history in AWDIT's format.
pub(super) fn read_awdit(text: &Text<'_>) -> Result<RecordedEvents, HistoryError> {
    let (mut session, mut transaction) = (0, 0);
    let parse = |line: &Line<'_>| {
        let words = line.text.trim();
        if is_rule(words, '=') {
            (session, transaction) = (session + 1, transaction + 1);
            return Ok(None);
        }
        if is_rule(words, '-') {
            transaction += 1;
            return Ok(None);
        }
        let value =
            awdit_access(words).ok_or("expected `r KEY VALUE`, `w KEY VALUE`, --- or ===")?;
        Ok(Some(Access { value, session, transaction }))
    };
    collect(text, parse)
}

/// Returns the operations of a history in IsoVista's format.
pub(super) fn read_isovista(text: &Text<'_>) -> Result<RecordedEvents, HistoryError> {
    collect(text, |line| {
        let access = isovista_access(line.text.trim());
        access.map(Some).ok_or("expected `r(KEY,VALUE,SESSION,TRANSACTION)` or the same with `w`")
    })
}

/// Returns whether a line is an access in AWDIT's format.
pub(super) fn looks_like_awdit(line: &str) -> bool {
    awdit_access(line.trim()).is_some()
}

/// Returns whether a line is an access in IsoVista's format.
pub(super) fn looks_like_isovista(line: &str) -> bool {
    isovista_access(line.trim()).is_some()
}

fn is_rule(line: &str, character: char) -> bool {
    line.len() >= 3 && line.chars().all(|one| one == character)
}

fn awdit_access(line: &str) -> Option<Value> {
    let mut words = line.split_ascii_whitespace();
    let (function, key, value) = (words.next()?, words.next()?, words.next()?);
    let is_access = matches!(function, "r" | "w") && words.next().is_none();
    is_access.then(|| Some(json!([function, number(key)?, number(value)?])))?
}

fn isovista_access(line: &str) -> Option<Access> {
    let (function, rest) = line.strip_suffix(')')?.split_once('(')?;
    let mut numbers = rest.split(',').map(|text| number(text.trim()));
    let (key, value) = (numbers.next()??, numbers.next()??);
    let (session, transaction) = (numbers.next()??, numbers.next()??);
    let is_access = matches!(function, "r" | "w") && numbers.next().is_none();
    let (session, transaction) = (u64::try_from(session).ok()?, u64::try_from(transaction).ok()?);
    is_access.then(|| Access { value: json!([function, key, value]), session, transaction })
}

fn number(text: &str) -> Option<i64> {
    text.parse().ok()
}

/// A transaction with the line of its first access.
struct Transaction {
    line: u64,
    session: u64,
    accesses: Vec<Value>,
}

/// Collects the accesses of each transaction, in the order of the file.
fn collect(
    text: &Text<'_>,
    mut parse: impl FnMut(&Line<'_>) -> Result<Option<Access>, &'static str>,
) -> Result<RecordedEvents, HistoryError> {
    let mut transactions: Vec<Transaction> = Vec::new();
    let mut places = HashMap::new();
    for line in text.lines().filter(|line| !line.text.trim().is_empty()) {
        let access = parse(&line);
        let access = access.map_err(|why| text.refuse(SyntaxError::new(line.at, why)))?;
        let Some(Access { value, session, transaction }) = access else { continue };
        let place = *places.entry((session, transaction)).or_insert(transactions.len());
        if place == transactions.len() {
            transactions.push(Transaction { line: line.number, session, accesses: Vec::new() });
        }
        transactions[place].accesses.push(value);
    }
    let events = transactions.into_iter().flat_map(|transaction| {
        let asked = transaction.accesses.iter().map(|access| match &access[0] {
            function if function == "r" => json!([function, access[1], null]),
            _ => access.clone(),
        });
        let asked = Value::Array(asked.collect());
        [(Kind::Invoke, asked), (Kind::Ok, Value::Array(transaction.accesses))].map(
            |(kind, value)| RawEvent {
                line: transaction.line,
                index: None,
                time: Some(Nanos(0)),
                process: RecordedProcess::Client(transaction.session),
                kind,
                f: Some("txn".to_owned()),
                key: None,
                value,
                error: None,
                other_time: None,
                is_final: false,
            },
        )
    });
    Ok(RecordedEvents { events: events.collect(), left_out: false })
}
