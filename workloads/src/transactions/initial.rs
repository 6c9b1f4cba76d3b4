//! Finds the initial values that registers may have had, if the history does not state them.

use super::decode::{self, Access};
use crate::Datum;
use crate::promise::precedes;
use checker::transactions::DataType;
use history::Operation;
use serde_json::Value;
use std::collections::{BTreeMap, HashMap};

/// Returns, for each key, the value that was read but never written. Returns `None` if a key has
/// several such values. Because 0 is the most common initial value, it also counts if it was read
/// before it was written.
pub(crate) fn unwritten_values(operations: &[Operation]) -> Option<BTreeMap<String, Value>> {
    let (mut first_writes, mut reads) = (HashMap::new(), Vec::new());
    for operation in operations {
        let transaction = decode::transaction(DataType::Register, operation).ok()?;
        for (key, access) in transaction.accesses {
            let key = (operation.key.as_deref(), key);
            match access {
                Access::Write(value) => _ = first_writes.entry((key, value)).or_insert(operation),
                Access::Read(value) => {
                    let value = value.into_iter().flatten().next();
                    reads.extend(value.map(|value| ((key, value), operation)));
                }
            }
        }
    }
    reads.retain(|(read, reader)| {
        let writer = first_writes.get(read);
        writer.is_none_or(|writer| read.1 == Datum::Integer(0) && precedes(reader, writer))
    });
    let mut values = BTreeMap::new();
    for (((_, key), value), _) in reads {
        let value: Value = serde_json::from_str(&value.to_string()).ok()?;
        if *values.entry(key.into_owned()).or_insert_with(|| value.clone()) != value {
            return None;
        }
    }
    Some(values)
}
