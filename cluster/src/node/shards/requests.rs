//! Converts the requests of clients into transactions, and their outcomes into replies.
//!
//! With shards, every read is linearizable, whatever the client has asked for. Replies have term 0,
//! because a transaction may pass through several groups.

use std::sync::Arc;

use crate::kv::{
    Action, Answer, Command, Condition, KeyRange, Operation, OperationResult, Test, Transaction,
    TransactionResult,
};
use crate::node::reply::{Query, Reply, ReplyBody, RequestKind, not_applied, unknown_outcome};
use crate::proto::{Error, ReadKind, Reason};
use crate::shard::{self, Hindrance, SessionTag};

/// The start and the end of the empty range with which a node asks the ordinary group for its read index.
pub(crate) const READ_INDEX_KEY: &[u8] = &[0];

/// What a client expects as the answer.
#[derive(Clone, Copy, Debug)]
pub(super) enum Shape {
    Key,
    Range,
    Query,
    Done,
    Cas,
    Transaction,
}

/// Checks whether a request is about the clients' keys, which the shards hold.
pub(crate) fn is_for_shards(kind: &RequestKind) -> bool {
    match kind {
        RequestKind::Read(Query::Range(read)) => {
            // With this one empty range, a node asks the ordinary group for its read index.
            let KeyRange { start, end } = &read.range;
            start != READ_INDEX_KEY || end != READ_INDEX_KEY
        }
        RequestKind::Command(command) => command.action != Action::OpenSession,
        RequestKind::Read(_) | RequestKind::LeaseRead(_) | RequestKind::StaleRead(_) => true,
        RequestKind::Transfer(_) | RequestKind::Change(_) => false,
    }
}

/// Returns the error for something that needs one order of all changes, such as "watches".
pub(crate) fn unsupported(what: &str) -> Error {
    let message = format!("a cluster with shards has no {what}; see `harness help shards`");
    not_applied(Reason::Malformed, message)
}

/// Converts a request for which [`is_for_shards`] holds.
///
/// The shape says which kind of reply the client expects. Leases and locks are refused.
pub(super) fn transaction(kind: RequestKind) -> Result<(Shape, SessionTag, Transaction), Error> {
    let transaction_of =
        |operation| Transaction { then: vec![operation], ..Transaction::default() };
    let Command { session, sequence, acknowledged, action } = match kind {
        RequestKind::Read(query)
        | RequestKind::LeaseRead(query)
        | RequestKind::StaleRead(query) => {
            let (shape, transaction) = match query {
                Query::Key(key) => (Shape::Key, transaction_of(Operation::Read(key))),
                Query::Range(read) => (Shape::Range, transaction_of(Operation::Range(*read))),
                Query::Transaction(transaction) => (Shape::Query, *transaction),
            };
            return Ok((shape, SessionTag::default(), transaction));
        }
        RequestKind::Command(command) => command,
        RequestKind::Transfer(_) | RequestKind::Change(_) => {
            return Err(unsupported("such request"));
        }
    };

    let has_lease =
        |operation: &Operation| matches!(operation, Operation::Write { lease: 1.., .. });
    let (shape, transaction) = match action {
        Action::Write { key, value } => {
            (Shape::Done, transaction_of(Operation::Write { key, value, lease: 0 }))
        }
        Action::Delete { key } => (Shape::Done, transaction_of(Operation::Delete(key))),
        Action::Cas { key, from, to, .. } => {
            let test = from.map_or(Test::Exists(false), Test::Value);
            let conditions = vec![Condition { key: key.clone(), test }];
            let write = transaction_of(Operation::Write { key, value: to, lease: 0 });
            (Shape::Cas, Transaction { conditions, ..write })
        }
        Action::Transaction { transaction, .. }
            if !transaction.then.iter().chain(&transaction.otherwise).any(has_lease) =>
        {
            (Shape::Transaction, *transaction)
        }
        _ => return Err(unsupported("leases and locks")),
    };

    Ok((shape, SessionTag { session, sequence, acknowledged }, transaction))
}

/// Converts the outcome of a transaction.
pub(super) fn reply(shape: Shape, outcome: shard::TransactionEnd) -> Reply {
    let outcome = match outcome {
        shard::TransactionEnd::Executed { result, replayed } => {
            return Reply { term: 0, replayed, outcome: executed(shape, result) };
        }
        shard::TransactionEnd::TooLarge => ReplyBody::Answer(Answer::TooLarge),
        shard::TransactionEnd::SessionExpired => ReplyBody::Answer(Answer::SessionExpired),
        shard::TransactionEnd::SessionStale => ReplyBody::Answer(Answer::SessionStale),
        shard::TransactionEnd::NotApplied(hindrance) => ReplyBody::Error(hindered(hindrance)),
        shard::TransactionEnd::Unknown => ReplyBody::Error(unknown_outcome(
            Reason::Deadline,
            "the deciding shard has not said in time whether the transaction has committed",
        )),
    };
    Reply::new(0, outcome)
}

/// Converts the result of a transaction into the answer that the original request expects.
fn executed(shape: Shape, result: Arc<TransactionResult>) -> ReplyBody {
    match (shape, result.results.first()) {
        (Shape::Key, Some(OperationResult::Value(stored))) => {
            ReplyBody::Value(stored.as_ref().map(|stored| stored.value.clone()), ReadKind::Index, 0)
        }
        (Shape::Range, Some(OperationResult::Range(range))) => {
            ReplyBody::Range(range.clone(), ReadKind::Index, result.revision)
        }
        (Shape::Key | Shape::Range | Shape::Query, _) => {
            ReplyBody::Transaction(Arc::unwrap_or_clone(result), ReadKind::Index)
        }
        (Shape::Done, _) => ReplyBody::Answer(Answer::Done),
        (Shape::Cas, _) if result.succeeded => ReplyBody::Answer(Answer::Swapped),
        (Shape::Cas, _) => ReplyBody::Answer(Answer::Mismatch),
        (Shape::Transaction, _) => ReplyBody::Answer(Answer::Transaction(result)),
    }
}

fn hindered(hindrance: Hindrance) -> Error {
    let (reason, message) = match hindrance {
        Hindrance::NoMap => (Reason::NoLeader, "this node has no map of the shards yet".to_owned()),
        Hindrance::NoLeader(group) => {
            (Reason::NoLeader, format!("no leader of group {group} has answered"))
        }
        Hindrance::Moved(group) => (
            Reason::Deadline,
            format!("group {group} has handed the keys over, and this node has no newer map"),
        ),
        Hindrance::Blocked(group) => {
            (Reason::Deadline, format!("the keys stayed locked in group {group}"))
        }
        Hindrance::Overloaded => (Reason::Overloaded, "too many requests are waiting".to_owned()),
    };
    not_applied(reason, message)
}
