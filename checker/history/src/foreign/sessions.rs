//! Reads the text formats that isolation checkers use to exchange histories.
//!
//! AWDIT writes one read or write of a register on each line, `r KEY VALUE` or `w KEY VALUE`. A line of hyphens
//! separates two transactions, and a line of equals signs separates two sessions. IsoVista and PolySI write
//! `r(KEY,VALUE,SESSION,TRANSACTION)`.
//!
//! In IsoVista's format the transaction -1 stands for all aborted transactions, and keys start at 0 or at what a setup
//! transaction writes (see [`state_initial_value`]). All other transactions committed.
//!
//! These formats have no times. Each session becomes a process. The
//! order of transactions in different sessions is unknown, so all events get the same time, which
//! makes the sessions concurrent.

use super::raw::{RawEvent, RecordedProcess};
use super::source::{Block, Progress, Source};
use super::text::{SyntaxError, lines};
use super::{Format, completions, txt};
use crate::{History, HistoryError, Kind, Operation, Process};
use serde_json::{Value, json};
use std::collections::{HashMap, HashSet};

/// The transaction number with which IsoVista and Plume mark the accesses of aborted transactions.
const ABORTED: i64 = -1;
/// The positions in an access such as `["w", key, value]`.
const FUNCTION: usize = 0;
const KEY: usize = 1;
const VALUE: usize = 2;

/// What a line says.
enum Entry {
    /// A read or write. In IsoVista's format, it names its session and its transaction.
    Access(Value, Option<(u64, i64)>),
    NextTransaction,
    NextSession,
}

/// Returns the events of a file. AWDIT's sessions are numbered from `next_session`, which is advanced past them.
pub(super) fn read(
    source: &mut Source<'_>,
    format: Format,
    next_session: &mut u64,
) -> Result<impl Iterator<Item = RawEvent> + use<>, HistoryError> {
    // Each transaction is its completion, on the line of its first access.
    let mut transactions: Vec<RawEvent> = Vec::new();
    // The position in `transactions` of each pair of a session and a transaction number.
    let mut positions = HashMap::new();
    let mut current_transaction = 0;
    let empty = RawEvent { f: Some("txn".into()), value: json!([]), ..RawEvent::default() };
    source.parse(&|block, progress, _| parse(block, progress, format), |place, entry| {
        match entry {
            Entry::NextTransaction => current_transaction += 1,
            Entry::NextSession => *next_session += 1,
            Entry::Access(access, numbers) => {
                let (session, transaction) =
                    numbers.unwrap_or((*next_session, current_transaction));
                // The file does not say which aborted accesses belong together, so each is a transaction.
                let is_aborted = transaction == ABORTED;
                let position = match is_aborted {
                    true => transactions.len(),
                    false => *positions.entry((session, transaction)).or_insert(transactions.len()),
                };
                if position == transactions.len() {
                    transactions.push(RawEvent {
                        line: place.line,
                        process: RecordedProcess::Client(session),
                        kind: if is_aborted { Kind::Fail } else { Kind::Ok },
                        error: is_aborted.then(|| "aborted".into()),
                        ..empty.clone()
                    });
                }
                if let Value::Array(accesses) = &mut transactions[position].value {
                    accesses.push(access);
                }
            }
        }
        Ok(())
    })?;
    *next_session += 1;
    Ok(transactions.into_iter().flat_map(completions::with_invocation))
}

fn parse(
    block: &Block,
    progress: &mut Progress<(), Entry>,
    format: Format,
) -> Result<(), SyntaxError> {
    let text = block.whole_lines();
    for line in lines(text) {
        progress.at = line.at;
        let entry = match line.text.trim() {
            words if format == Format::IsoVista => isovista_access(words)
                .ok_or("expected `r(KEY,VALUE,SESSION,TRANSACTION)` or the same with `w`"),
            words if is_rule(words, '=') => Ok(Entry::NextSession),
            words if is_rule(words, '-') => Ok(Entry::NextTransaction),
            words => awdit_access(words)
                .map(|access| Entry::Access(access, None))
                .ok_or("expected `r KEY VALUE`, `w KEY VALUE`, --- or ==="),
        };
        progress.items.push((line.at, Some(entry.map_err(|why| line.refuse(why))?)));
    }
    progress.at = text.len();
    Ok(())
}

/// States the initial value of a history in IsoVista's format, unless the caller has stated another one.
///
/// A setup transaction ran before all sessions began, which no order of events can say at every isolation level. So it
/// is removed, and its value becomes the initial one. Without it keys start at 0, unless other transactions write 0.
pub(super) fn state_initial_value(history: &mut History, lines: &mut Vec<u64>) {
    let setup = setup(&history.operations);
    let writes_zero =
        |operation| accesses(operation).any(|access| access[FUNCTION] == "w" && access[VALUE] == 0);
    let initial = match &setup {
        Some((_, value)) => value.clone(),
        None if history.operations.iter().any(writes_zero) => return,
        None => json!(0),
    };
    let caller_stated_another = !history.initial_assumed && history.header.initial != initial;
    if caller_stated_another {
        return;
    }
    if let Some((place, value)) = setup {
        history.operations.remove(place);
        lines.remove(place);
        if value != 0 {
            history.warnings.push(format!(
                "the first transaction writes {value} to every key, so it counts as the setup before all sessions"
            ));
        }
    }
    history.header.initial = initial;
    history.initial_assumed = false;
}

/// Returns the position of the setup transaction and the value that it writes, if there is such a transaction.
///
/// A setup is the first transaction, belongs to session 0, and does nothing but write one value:
/// - If the value is 0, that is enough.
/// - The value 1 never counts, because it is the first write of every key if each key has a counter.
/// - Any other value may come from an ordinary transaction. It counts only if the transaction is alone in its session
///   and writes all of several keys, and no later access has the value 0.
fn setup(operations: &[Operation]) -> Option<(usize, Value)> {
    let place = operations.iter().position(|operation| accesses(operation).next().is_some())?;
    let (first, rest) = operations[place..].split_first()?;
    let value = &accesses(first).next()?[VALUE];
    let is_uniform =
        accesses(first).all(|access| access[FUNCTION] == "w" && access[VALUE] == *value);
    if !is_uniform || first.process != Process::Client(0) {
        return None;
    }
    let is_setup = *value == 0 || (*value != 1 && initializes_all_keys(first, rest));
    is_setup.then(|| (place, value.clone()))
}

/// Returns whether `first` writes several keys, and the `rest` are in other sessions, access no other key, and never
/// have the value 0.
fn initializes_all_keys(first: &Operation, rest: &[Operation]) -> bool {
    let keys: HashSet<Option<i64>> = accesses(first).map(|access| access[KEY].as_i64()).collect();
    let follows_setup = |operation: &Operation| {
        accesses(operation).all(|access| {
            operation.process != first.process
                && keys.contains(&access[KEY].as_i64())
                && access[VALUE] != 0
        })
    };
    keys.len() > 1 && rest.iter().all(follows_setup)
}

/// Returns the accesses of a transaction if it committed.
fn accesses(operation: &Operation) -> impl Iterator<Item = &Value> {
    operation.answer().and_then(Value::as_array).into_iter().flatten()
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
    line.len() >= 3 && line.chars().all(|found| found == character)
}

fn awdit_access(line: &str) -> Option<Value> {
    let [function @ ("r" | "w"), key, value, ""] = txt::first_words(line) else { return None };
    Some(json!([function, number(key)?, number(value)?]))
}

/// Parses `r(KEY,VALUE,SESSION,TRANSACTION)`, or the same with `w`.
fn isovista_access(line: &str) -> Option<Entry> {
    let (function, rest) = line.strip_suffix(')')?.split_once('(')?;
    let numbers: Option<Vec<i64>> = rest.split(',').map(|text| number(text.trim())).collect();
    let [key, value, session, transaction] = numbers?[..] else { return None };
    // `ABORTED`, which is -1, is the only negative number that a transaction may have.
    let is_access = matches!(function, "r" | "w") && transaction >= ABORTED;
    // An aborted transaction has no place in the order of its session, so it may have no session.
    let session =
        u64::try_from(if transaction == ABORTED { session.max(0) } else { session }).ok()?;
    is_access.then(|| Entry::Access(json!([function, key, value]), Some((session, transaction))))
}

fn number(text: &str) -> Option<i64> {
    text.parse().ok()
}
