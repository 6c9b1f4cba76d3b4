//! Finds the initial values that keys may have had, if the history does not state them.

use super::decode::{self, Access};
use super::marks::{is_read, micros};
use crate::Datum;
use crate::decode::answer;
use crate::promise::{precedes, shortened};
use checker::transactions::{self, AnomalyKind, DataType, KeyId, Report, StoredAccess, TxnId};
use history::{History, Operation, Outcome};
use serde_json::{Value, json};
use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

/// The most common initial value.
const ZERO: Datum = Datum::Integer(0);

/// A history with the initial values that its reads suggest.
pub(super) struct Start {
    pub(super) history: History,
    /// A clause such as `every key held 0`.
    pub(super) assumption: String,
}

/// Returns the most plausible start of a history that does not state one, unless its keys seem to start empty.
pub(super) fn start(data_type: DataType, history: &History) -> Option<Start> {
    match data_type {
        _ if !history.initial_assumed => None,
        DataType::List => of_lists(history),
        DataType::Register => of_registers(history),
    }
}

/// Returns whether [`start`] may find something that explains an anomaly. This needs only the checker's arrays.
pub(super) fn may_start_otherwise(history: &transactions::History, report: &Report) -> bool {
    if report.anomalies.is_empty() {
        return false;
    }
    let reads_unwritten =
        report.anomalies.iter().any(|anomaly| anomaly.kind == AnomalyKind::UnwrittenValue);
    match history.data_type() {
        DataType::Register => reads_unwritten || reads_zero_early(history),
        DataType::List => reads_unwritten && lists_begin_alike(history),
    }
}

/// Returns whether some list has an element, and all such lists begin with the same element.
fn lists_begin_alike(history: &transactions::History) -> bool {
    let keys = 0..history.key_count() as KeyId;
    let mut firsts = keys.filter_map(|key| history.longest_list(key).first());
    let Some(first) = firsts.next() else { return false };
    firsts.all(|other| other == first)
}

/// Returns whether a register was read as 0 before the first write of 0 to it began.
fn reads_zero_early(history: &transactions::History) -> bool {
    // For each key, the first transaction that began after a read of 0 had ended. The first write of 0 clears it.
    let mut first_after_read = vec![Some(TxnId::MAX); history.key_count()];
    for txn in 0..history.len() as TxnId {
        for (key, access) in history.accesses(txn) {
            let first = &mut first_after_read[key as usize];
            match access {
                StoredAccess::ReadRegister(Some(0)) => {
                    *first = history.first_after(txn).min(*first)
                }
                StoredAccess::Write(0) if first.take().is_some_and(|first| first <= txn) => {
                    return true;
                }
                _ => {}
            }
        }
    }
    false
}

/// The reads of registers that no write explains.
struct Unwritten {
    /// For each key, the values in the order in which they were first read.
    values: BTreeMap<String, Vec<Datum>>,
    /// The keys that were read as null.
    empty: HashSet<String>,
    /// The values that were read from a key before its first write was acknowledged.
    early: HashSet<(String, Datum)>,
}

/// Finds the values that were read but never written. A value that was read before it was written also counts if it is
/// 0, the most common initial value, or if other reads show that the keys did not start empty.
///
/// Also returns the keys that were read as `empty`, and the `early` values, which were read by a transaction that
/// did not follow the first committed write of the key.
fn unwritten(operations: &[Operation]) -> Option<Unwritten> {
    let RegisterAccesses { first_writes, reads, empty } = register_accesses(operations)?;
    let mut values = BTreeMap::<String, Vec<Datum>>::new();
    let mut seen = HashSet::new();
    let mut early = HashSet::new();
    let starts_filled =
        empty.is_empty() && reads.iter().any(|read| !first_writes.contains_key(&read.found));
    for RegisterRead { found, reader, follows_commit } in reads {
        let writer = first_writes.get(&found);
        let RegisterValue { key, value, .. } = found;
        let may_be_initial = writer
            .is_none_or(|writer| (value == ZERO || starts_filled) && precedes(reader, writer));
        if !may_be_initial {
            continue;
        }
        if !follows_commit {
            early.insert((key.to_string(), value.clone()));
        }
        if seen.insert((key.clone(), value.clone())) {
            values.entry(key.into_owned()).or_default().push(value);
        }
    }
    Some(Unwritten { values, empty, early })
}

/// A value in a register.
#[derive(PartialEq, Eq, Hash)]
struct RegisterValue<'a> {
    /// The key of the whole operation, as with `--independent`.
    outer_key: Option<&'a str>,
    key: Cow<'a, str>,
    value: Datum,
}

struct RegisterRead<'a> {
    found: RegisterValue<'a>,
    reader: &'a Operation,
    /// Whether the read came after the first committed write of the register.
    follows_commit: bool,
}

struct RegisterAccesses<'a> {
    first_writes: HashMap<RegisterValue<'a>, &'a Operation>,
    /// The reads that found a value.
    reads: Vec<RegisterRead<'a>>,
    /// The keys that were read as null.
    empty: HashSet<String>,
}

/// Collects the reads and the first write of each value. Returns `None` if an operation is not a transaction.
fn register_accesses(operations: &[Operation]) -> Option<RegisterAccesses<'_>> {
    let mut first_writes = HashMap::new();
    let mut reads = Vec::new();
    let mut empty = HashSet::new();
    let mut first_commits: HashMap<_, &Operation> = HashMap::new();

    for operation in operations {
        let transaction = decode::transaction(DataType::Register, operation).ok()?;
        let outer_key = operation.key.as_deref();
        for (key, access) in transaction.accesses {
            match access {
                Access::Write(value) => {
                    if answer(operation).is_some() {
                        first_commits.entry((outer_key, key.clone())).or_insert(operation);
                    }
                    let written = RegisterValue { outer_key, key, value };
                    first_writes.entry(written).or_insert(operation);
                }
                Access::Read(None) => {}
                Access::Read(Some(mut values)) => {
                    // A read of a register has at most one value, and none if the key was empty.
                    let Some(value) = values.pop() else {
                        empty.insert(key.into_owned());
                        continue;
                    };
                    let first_commit = first_commits.get(&(outer_key, key.clone()));
                    let follows_commit = first_commit.is_some_and(|writer| {
                        writer.index == operation.index || precedes(writer, operation)
                    });
                    let found = RegisterValue { outer_key, key, value };
                    reads.push(RegisterRead { found, reader: operation, follows_commit });
                }
            }
        }
    }

    Some(RegisterAccesses { first_writes, reads, empty })
}

/// Returns, for each key, the value that was read but never written. Returns `None` if a key has several such values.
pub(crate) fn unwritten_values(operations: &[Operation]) -> Option<BTreeMap<String, Value>> {
    let only = |(key, values): (String, Vec<Datum>)| match &values[..] {
        [value] => Some((key, to_json(value)?)),
        _ => None,
    };
    unwritten(operations)?.values.into_iter().map(only).collect()
}

pub(super) fn to_json(value: &Datum) -> Option<Value> {
    serde_json::from_str(&value.to_string()).ok()
}

/// Gives each register the unwritten value that it shares with the most keys, if that is a plausible start.
fn of_registers(history: &History) -> Option<Start> {
    let Unwritten { values, empty, early } = unwritten(&history.operations)?;
    let mut keys_with: HashMap<&Datum, usize> = HashMap::new();
    for value in values.values().flatten() {
        *keys_with.entry(value).or_default() += 1;
    }
    let mut chosen = BTreeMap::new();
    for (key, values) in &values {
        // Among equally common values, 0 wins.
        let value =
            values.iter().min_by_key(|value| (Reverse(keys_with[value]), **value != ZERO))?;
        // A value is plausible if it is 0 or several keys show it. Any other must have been read early, in a
        // history where no key was read as empty. Otherwise the system more likely invented it.
        let is_read_early = empty.is_empty() && early.contains(&(key.clone(), value.clone()));
        let is_plausible = is_read_early || *value == ZERO || keys_with[value] > 1;
        if is_plausible && !empty.contains(key) && !history.header.initial_values.contains_key(key)
        {
            chosen.insert(key.clone(), to_json(value)?);
        }
    }
    let has_empty_keys = !empty.is_empty();
    start_with(history, chosen, has_empty_keys)
}

/// Returns the history with the `chosen` initial values, or `None` if no value was chosen. If the values are equal and
/// no key was read as empty, every key gets that value.
fn start_with(
    history: &History,
    chosen: BTreeMap<String, Value>,
    has_empty_keys: bool,
) -> Option<Start> {
    let (key, first) = chosen.first_key_value()?;
    let shown = shortened(first);
    let are_equal = chosen.values().all(|value| value == first);
    let mut history = history.clone();
    if are_equal && !has_empty_keys {
        history.header.initial.clone_from(first);
        return Some(Start { history, assumption: format!("every key held {shown}") });
    }
    let assumption = if !are_equal {
        format!("key {key} held {shown} and other keys held values of their own")
    } else if chosen.len() > 1 {
        format!("{} keys held {shown}", chosen.len())
    } else {
        format!("key {key} held {shown}")
    };
    history.header.initial_values.extend(chosen);
    Some(Start { history, assumption })
}

/// Removes the elements with which every read of the history begins, if nobody appended them. A single list with such
/// elements is more likely an invention of the system, unless the element is 0.
fn of_lists(history: &History) -> Option<Start> {
    let mut prefix = None::<&[Value]>;
    let mut keys = BTreeSet::new();
    let answers = history.operations.iter().filter_map(answer).flat_map(micros);
    // A read is `["r", key, list]`.
    for read in answers.filter(|micro| is_read(micro)) {
        let list = micros(&read[2]);
        let same = prefix.unwrap_or(list).iter().zip(list).take_while(|(a, b)| a == b);
        prefix = Some(&list[..same.count()]);
        keys.insert(read[1].to_string());
    }
    let appended = appended_elements(history);
    let is_unwritten = |element: &&Value| {
        Datum::from_json(element).is_some_and(|datum| !appended.contains(&datum))
    };
    let prefix: Vec<&Value> = prefix?.iter().take_while(is_unwritten).collect();
    let is_likely_invented = keys.len() == 1 && prefix != [&json!(0)];
    if prefix.is_empty() || is_likely_invented {
        return None;
    }
    let assumption = format!("every list began with {}", shortened(&json!(prefix)));
    Some(Start { history: without_prefix(history, prefix.len()), assumption })
}

/// Returns the elements that any transaction tried to append.
fn appended_elements(history: &History) -> HashSet<Datum> {
    let requests = history.operations.iter().flat_map(|operation| micros(&operation.input));
    let appends = requests.filter(|step| !is_read(step));
    appends.filter_map(|append| Datum::from_json(&append[2])).collect()
}

/// Returns a copy of the history in which each list that was read lacks its first `length` elements.
fn without_prefix(history: &History, length: usize) -> History {
    let mut stripped = history.clone();
    for operation in &mut stripped.operations {
        let Outcome::Ok { value: Value::Array(answer), .. } = &mut operation.outcome else {
            continue;
        };
        let reads = answer.iter_mut().filter(|micro| is_read(micro));
        for list in reads.filter_map(|read| read.get_mut(2)?.as_array_mut()) {
            list.drain(..length);
        }
    }
    stripped
}
