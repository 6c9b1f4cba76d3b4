//! Other [spellings](crate::spelling) of reads, writes, deletes and compare-and-sets.
//!
//! An operation becomes the only step of a transaction. It may name its key as a range, and ask for the previous value.

use super::super::answer::{self, Answer, AttemptError, PROTOCOL};
use super::super::api::{
    Compare, DeleteRangeResponse, Header, PutResponse, RangeRequest, RangeResponse, Stub,
    TxnResponse, noted,
};
use super::{swap, text};
use crate::spelling;
use prost::Message;
use recording::exchanges;
use workloads::KvOperation;

/// The operator `LESS` of a comparison.
const LESS: i32 = 2;

/// Where the operation stands in its transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Branch {
    Success,
    /// After a comparison that cannot hold.
    Failure,
    /// In a transaction within the transaction.
    Nested,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Spelling {
    branch: Branch,
    /// Whether a read or a delete names the range that holds only its key.
    is_range: bool,
    /// Whether a write or a delete asks for the previous value.
    prev_kv: bool,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct Transaction {
    #[prost(message, repeated, tag = "1")]
    compare: Vec<Compare>,
    #[prost(message, repeated, tag = "2")]
    success: Vec<SpelledOperation>,
    #[prost(message, repeated, tag = "3")]
    failure: Vec<SpelledOperation>,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct SpelledOperation {
    #[prost(message, optional, tag = "1")]
    range: Option<RangeRequest>,
    #[prost(message, optional, tag = "2")]
    put: Option<Put>,
    #[prost(message, optional, tag = "3")]
    delete: Option<Delete>,
    #[prost(message, optional, tag = "4")]
    txn: Option<Transaction>,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct Put {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
    #[prost(bool, tag = "4")]
    prev_kv: bool,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct Delete {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    range_end: Vec<u8>,
    #[prost(bool, tag = "3")]
    prev_kv: bool,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct TransactionResult {
    #[prost(message, optional, tag = "1")]
    header: Option<Header>,
    #[prost(bool, tag = "2")]
    succeeded: bool,
    #[prost(message, repeated, tag = "3")]
    responses: Vec<StepResult>,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct StepResult {
    #[prost(message, optional, tag = "1")]
    range: Option<RangeResponse>,
    #[prost(message, optional, tag = "2")]
    put: Option<PutResponse>,
    #[prost(message, optional, tag = "3")]
    delete: Option<DeleteRangeResponse>,
    #[prost(message, optional, tag = "4")]
    txn: Option<TransactionResult>,
}

impl Spelling {
    /// Returns `None` for the usual spelling.
    pub(super) fn choose() -> Option<Self> {
        let branch = spelling::choose(&[Branch::Success, Branch::Failure, Branch::Nested])?;
        let [is_range, prev_kv] = [(); 2].map(|()| spelling::choose(&[()]).is_some());
        Some(Self { branch, is_range, prev_kv })
    }

    /// Makes one attempt of the operation.
    pub(super) async fn send(
        self,
        stub: &mut Stub,
        operation: &KvOperation,
    ) -> Result<Answer, AttemptError> {
        exchanges::sent(|| format!("Txn of {operation:?}, {self:?}"));
        let path = "/etcdserverpb.KV/Txn";
        let result = noted(stub.call(path, self.transaction(operation)).await)?;
        self.answer(operation, result).unwrap_or_else(|| {
            Err(AttemptError::new(PROTOCOL, "a transaction without the result of its step"))
        })
    }

    fn transaction(self, operation: &KvOperation) -> Transaction {
        let steps = vec![self.step(operation)];
        match self.branch {
            Branch::Success => Transaction { success: steps, ..Transaction::default() },
            Branch::Failure => {
                // No key was created before revision 0.
                let key = operation.key().into();
                let never =
                    Compare { result: LESS, target: Compare::CREATED, key, ..Compare::default() };
                let compare = vec![Compare { created: Some(0), ..never }];
                Transaction { compare, failure: steps, ..Transaction::default() }
            }
            Branch::Nested => {
                let txn = Some(Transaction { success: steps, ..Transaction::default() });
                Transaction {
                    success: vec![SpelledOperation { txn, ..SpelledOperation::default() }],
                    ..Transaction::default()
                }
            }
        }
    }

    fn step(self, operation: &KvOperation) -> SpelledOperation {
        let Self { is_range, prev_kv, .. } = self;
        let key = operation.key().as_bytes().to_vec();
        // The key with a zero byte appended is the next possible key, so the range holds only this one.
        let range_end = if is_range { [&key[..], &[0]].concat() } else { Vec::new() };
        let put = |value: i64| SpelledOperation {
            put: Some(Put { key: key.clone(), value: text(value), prev_kv }),
            ..SpelledOperation::default()
        };

        match *operation {
            KvOperation::Read { .. } => SpelledOperation {
                range: Some(RangeRequest { key, range_end }),
                ..SpelledOperation::default()
            },
            KvOperation::Write { value, .. } => put(value),
            KvOperation::Delete { .. } => SpelledOperation {
                delete: Some(Delete { key, range_end, prev_kv }),
                ..SpelledOperation::default()
            },
            KvOperation::Cas { from, to, .. } => {
                let compare = swap(key.clone(), from, to).compare;
                let txn =
                    Some(Transaction { compare, success: vec![put(to)], failure: Vec::new() });
                SpelledOperation { txn, ..SpelledOperation::default() }
            }
        }
    }

    /// Returns `None` if the result lacks the step. Only the outermost header has the revision.
    fn answer(
        self,
        operation: &KvOperation,
        mut result: TransactionResult,
    ) -> Option<Result<Answer, AttemptError>> {
        let header = result.header;
        let mut step = result.responses.pop()?;
        if self.branch == Branch::Nested {
            step = step.txn?.responses.pop()?;
        }

        Some(match operation {
            KvOperation::Read { key } => {
                answer::of_range(key, &RangeResponse { header, ..step.range? })
            }
            KvOperation::Write { .. } => {
                step.put?;
                Ok(answer::of_put(&PutResponse { header }))
            }
            KvOperation::Delete { .. } => {
                Ok(answer::of_delete(&DeleteRangeResponse { header, ..step.delete? }))
            }
            KvOperation::Cas { .. } => {
                let succeeded = step.txn?.succeeded;
                Ok(answer::of_txn(&TxnResponse { header, succeeded, responses: Vec::new() }))
            }
        })
    }
}
