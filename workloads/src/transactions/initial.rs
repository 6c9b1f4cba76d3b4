//! Finds the initial value that all registers may have had, if the history does not state it.

use super::decode::{self, Access};
use crate::Datum;
use crate::promise::precedes;
use checker::transactions::DataType;
use history::Operation;
use serde_json::Value;
use std::collections::{HashMap, HashSet};

/// Returns the value that was read from a key to which no transaction wrote it. Returns `None` if there is no such
/// value or more than one, because most systems give all keys the same initial value. The most common initial value,
/// 0, also counts if it was only written after it had been read.
pub(crate) fn unwritten_value(operations: &[Operation]) -> Option<Value> {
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
    let values: HashSet<&Datum> = reads.iter().map(|((_, value), _)| value).collect();
    let [value] = values.into_iter().collect::<Vec<_>>()[..] else { return None };
    serde_json::from_str(&value.to_string()).ok()
}
