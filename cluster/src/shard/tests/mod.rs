//! Tests of the shards: single machines, the placement, the simulator and the model checker.

mod machine;
mod model;
mod placement;
mod simulation;

use bytes::Bytes;

use super::transaction::TransactionId;
use crate::kv::{Operation, Transaction};

fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

fn id(number: u64) -> TransactionId {
    TransactionId { node: 1, serial: (1, number) }
}

fn read(key: &str) -> Operation {
    Operation::Read(bytes(key))
}

fn append(key: &str, value: &str) -> Operation {
    Operation::Append { key: bytes(key), value: bytes(value) }
}

fn transaction(then: impl IntoIterator<Item = Operation>) -> Transaction {
    Transaction { then: then.into_iter().collect(), ..Transaction::default() }
}
