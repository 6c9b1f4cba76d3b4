//! Performs a transaction on a store.
//!
//! Applications do this in two ways, and both are tested. A *direct* transaction is one call with
//! all steps. An *optimistic* transaction reads its keys, executes the steps in the client, and
//! writes the results on the condition that no key has changed. A list is stored as text, with a
//! comma before each element.

use crate::client::store::{self, Store, StoreStep};
use crate::{ClientError, Invocation};
use checker::transactions::DataType;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// A step as it is recorded: function, key and value.
type RecordedStep = (String, u64, Value);

/// Performs a transaction, and returns its steps with the values that were read.
pub(super) async fn perform(
    store: &mut dyn Store,
    invocation: &Invocation,
    data_type: DataType,
) -> Result<Value, ClientError> {
    let mut recorded: Vec<RecordedStep> = store::argument(&invocation.value)?;
    let steps = recorded.iter().map(store_step).collect();
    let texts = if is_direct(&recorded, store.has_append()) {
        let reads = store::commit(store, Vec::new(), steps).await?.reads;
        reads.into_iter().map(|entry| entry.map(|entry| entry.value)).collect()
    } else {
        let keys: BTreeSet<String> = recorded.iter().map(|(_, key, _)| key.to_string()).collect();
        optimistic(store, Vec::from_iter(keys), steps).await?
    };

    for ((_, _, value), text) in recorded.iter_mut().filter(|(f, ..)| f == "r").zip(texts) {
        *value = match (data_type, text) {
            (DataType::Register, None) => Value::Null,
            (DataType::Register, Some(text)) => store::parse_text(&text)?,
            (DataType::List, None) => json!([]),
            // The stored `,1,2` becomes `[1,2]`.
            (DataType::List, Some(text)) => store::parse_text(&(text.replacen(',', "[", 1) + "]"))?,
        };
    }
    Ok(json!(recorded))
}

fn store_step((f, key, value): &RecordedStep) -> StoreStep {
    match f.as_str() {
        "r" => StoreStep::Read(key.to_string()),
        "append" => StoreStep::Append(key.to_string(), format!(",{value}")),
        _ => StoreStep::Write(key.to_string(), value.to_string()),
    }
}

/// Returns whether to run the transaction directly rather than optimistically. If the store allows
/// both, the choice depends on the first written value, so it is reproducible from the seed.
fn is_direct(steps: &[RecordedStep], has_append: bool) -> bool {
    if !has_append && !writes_distinct_registers(steps) {
        return false;
    }
    let first_write = steps.iter().find(|(f, ..)| f != "r");
    let first_value = first_write.and_then(|(.., value)| value.as_u64());
    first_value.is_none_or(|value| value % 2 == 1)
}

/// Returns whether the steps append nothing, and write no key twice.
fn writes_distinct_registers(steps: &[RecordedStep]) -> bool {
    let mut written = BTreeSet::new();
    let mut writes = steps.iter().filter(|(f, ..)| f != "r");
    writes.all(|(f, key, _)| f == "w" && written.insert(key))
}

/// Runs a transaction optimistically, and returns the text that each read saw.
async fn optimistic(
    store: &mut dyn Store,
    keys: Vec<String>,
    steps: Vec<StoreStep>,
) -> Result<Vec<Option<String>>, ClientError> {
    let (entries, guards) = store::read_for_update(store, &keys).await?;
    let found = keys.into_iter().zip(entries).filter_map(|(key, entry)| Some((key, entry?.value)));
    let before: BTreeMap<String, String> = found.collect();
    let mut after = before.clone();
    let mut reads = Vec::new();
    for step in steps {
        match step {
            StoreStep::Read(key) => reads.push(after.get(&key).cloned()),
            StoreStep::Write(key, value) => drop(after.insert(key, value)),
            StoreStep::Append(key, text) => after.entry(key).or_default().push_str(&text),
            StoreStep::Delete(_) => unreachable!("recorded transactions do not delete"),
        }
    }
    // Only the keys that changed are written.
    after.retain(|key, value| before.get(key) != Some(value));
    let writes = after.into_iter().map(|(key, value)| StoreStep::Write(key, value)).collect();
    store::commit(store, guards, writes).await?;
    Ok(reads)
}
