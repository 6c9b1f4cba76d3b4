//! Validates client requests and converts them for the driver.
//!
//! A request must be checked completely before it reaches the log, because a command in the log is
//! applied by every node.

use bytes::Bytes;

use crate::kv::{
    Action, Command, Condition, KEY_MAX, KeyRange, Operation, RangeRead, Test, Transaction,
    VALUE_MAX,
};
use crate::node::reply::{Query, RequestKind, not_applied};
use crate::proto::{
    self, AcquireLock, Consistency, Error, GrantLease, Read, Reason, ReleaseLock, RenewLease,
    Request, RevokeLease, Write, WriteWithLease, condition, operation, request,
};

/// The maximum number of conditions and operations in a transaction.
const TRANSACTION_ITEMS_MAX: usize = 1024;
/// The maximum size of the keys and values in a transaction, in bytes.
const TRANSACTION_BYTES_MAX: usize = KEY_MAX + VALUE_MAX;
/// The shortest time to live of a lease, in milliseconds.
const TTL_MIN_MS: u32 = 100;

/// Validates and converts a request.
pub(super) fn request_kind(request: Request) -> Result<RequestKind, Error> {
    let Request { session, sequence, acknowledged, operation, .. } = request;
    let operation = operation.ok_or_else(|| malformed("the request has no operation"))?;
    let action = match operation {
        request::Operation::Read(Read { key, consistency }) => {
            check_key(&key)?;
            return read(Query::Key(key), consistency);
        }
        request::Operation::Range(range) => {
            let consistency = range.consistency;
            return read(Query::Range(Box::new(range_read(range)?)), consistency);
        }
        request::Operation::Transaction(transaction) => {
            let consistency = transaction.consistency;
            let transaction = Box::new(convert_transaction(transaction)?);
            if transaction.is_read() {
                return read(Query::Transaction(transaction), consistency);
            }
            Action::Transaction { transaction, decided: None }
        }
        request::Operation::Write(Write { key, value }) => {
            check_pair(&key, &value)?;
            Action::Write { key, value }
        }
        request::Operation::WriteWithLease(WriteWithLease { key, value, lease }) => {
            check_pair(&key, &value)?;
            Action::WriteWithLease { key, value, lease }
        }
        request::Operation::Cas(cas) => {
            check_pair(&cas.key, &cas.to)?;
            limit("value to compare with", cas.from.as_deref().unwrap_or_default(), VALUE_MAX)?;
            Action::Cas { key: cas.key, from: cas.from, to: cas.to, decided: false }
        }
        request::Operation::Delete(delete) => {
            check_key(&delete.key)?;
            Action::Delete { key: delete.key }
        }
        request::Operation::GrantLease(GrantLease { ttl_ms }) if ttl_ms < TTL_MIN_MS => {
            let message =
                format!("a lease of {ttl_ms} ms is too short; the minimum is {TTL_MIN_MS}");
            return Err(not_applied(Reason::Malformed, message));
        }
        request::Operation::GrantLease(GrantLease { ttl_ms }) => Action::GrantLease { ttl_ms },
        request::Operation::RenewLease(RenewLease { lease }) => Action::RenewLease { lease },
        request::Operation::RevokeLease(RevokeLease { lease }) => Action::RevokeLease { lease },
        request::Operation::AcquireLock(AcquireLock { name, lease, value }) => {
            check_pair(&name, &value)?;
            Action::AcquireLock { name, value, lease }
        }
        request::Operation::ReleaseLock(ReleaseLock { name, token }) => {
            check_key(&name)?;
            Action::ReleaseLock { name, token }
        }
    };

    if session != 0 && sequence == 0 {
        return Err(malformed("a request with a session needs a sequence, starting at 1"));
    }
    Ok(RequestKind::Command(Command { session, sequence, acknowledged, action }))
}

/// Checks whether an operation is read-only, so that a failed attempt certainly had no effect.
pub(super) fn is_read(operation: &request::Operation) -> bool {
    match operation {
        request::Operation::Read(_) | request::Operation::Range(_) => true,
        request::Operation::Transaction(transaction) => {
            transaction.then.iter().chain(&transaction.otherwise).all(|operation| {
                use operation::Operation::{Range, Read};
                matches!(operation.operation, Some(Read(_) | Range(_)))
            })
        }
        _ => false,
    }
}

fn malformed(message: &str) -> Error {
    not_applied(Reason::Malformed, message)
}

fn read(query: Query, consistency: i32) -> Result<RequestKind, Error> {
    match Consistency::try_from(consistency) {
        Ok(Consistency::Linearizable) => Ok(RequestKind::Read(query)),
        Ok(Consistency::Lease) => Ok(RequestKind::LeaseRead(query)),
        Ok(Consistency::Stale) => Ok(RequestKind::StaleRead(query)),
        Err(_) => Err(malformed("this version does not support the requested consistency")),
    }
}

/// Validates the bounds of a range.
pub(super) fn key_range(start: Bytes, end: Bytes) -> Result<KeyRange, Error> {
    check_key(&start)?;
    // The end may be the successor of the longest key.
    limit("end of the range", &end, KEY_MAX + 1)?;
    Ok(KeyRange { start, end })
}

fn range_read(range: proto::Range) -> Result<RangeRead, Error> {
    let proto::Range { start, end, limit, .. } = range;
    Ok(RangeRead { range: key_range(start, end)?, limit })
}

fn convert_transaction(transaction: proto::Transaction) -> Result<Transaction, Error> {
    let proto::Transaction { conditions, then, otherwise, .. } = transaction;
    let items = conditions.len() + then.len() + otherwise.len();
    if items > TRANSACTION_ITEMS_MAX {
        let message = format!(
            "the transaction has {items} conditions and operations; the limit is \
             {TRANSACTION_ITEMS_MAX}"
        );
        return Err(not_applied(Reason::TooLarge, message));
    }

    let mut bytes = 0;
    let mut operations = |list: Vec<proto::Operation>| {
        list.into_iter()
            .map(|operation| convert_operation(operation, &mut bytes))
            .collect::<Result<Vec<_>, Error>>()
    };
    let then = operations(then)?;
    let otherwise = operations(otherwise)?;
    let conditions =
        conditions.into_iter().map(|condition| convert_condition(condition, &mut bytes));
    let conditions = conditions.collect::<Result<_, _>>()?;

    if bytes > TRANSACTION_BYTES_MAX {
        let message = format!(
            "the keys and values of the transaction have {bytes} bytes; the limit is \
             {TRANSACTION_BYTES_MAX}"
        );
        return Err(not_applied(Reason::TooLarge, message));
    }

    Ok(Transaction { conditions, then, otherwise })
}

/// Validates a condition, and adds the size of its key and value to `bytes`.
fn convert_condition(condition: proto::Condition, bytes: &mut usize) -> Result<Condition, Error> {
    let proto::Condition { key, test } = condition;
    *bytes += check_key(&key)?;
    let test = match test.ok_or_else(|| malformed("a condition has no test"))? {
        condition::Test::Value(value) => {
            *bytes += limit("value to compare with", &value, VALUE_MAX)?;
            Test::Value(value)
        }
        condition::Test::Exists(exists) => Test::Exists(exists),
        condition::Test::Revision(revision) => Test::Revision(revision),
        condition::Test::Created(revision) => Test::Created(revision),
    };
    Ok(Condition { key, test })
}

/// Validates an operation, and adds the size of its keys and value to `bytes`.
fn convert_operation(operation: proto::Operation, bytes: &mut usize) -> Result<Operation, Error> {
    let operation = operation.operation.ok_or_else(|| malformed("an operation is empty"))?;
    Ok(match operation {
        operation::Operation::Read(key) => {
            *bytes += check_key(&key)?;
            Operation::Read(key)
        }
        operation::Operation::Range(range) => {
            *bytes += range.start.len() + range.end.len();
            Operation::Range(range_read(range)?)
        }
        operation::Operation::Write(Write { key, value }) => {
            *bytes += check_pair(&key, &value)?;
            Operation::Write { key, value, lease: 0 }
        }
        operation::Operation::WriteWithLease(WriteWithLease { key, value, lease }) => {
            *bytes += check_pair(&key, &value)?;
            Operation::Write { key, value, lease }
        }
        operation::Operation::Append(proto::AppendValue { key, value }) => {
            *bytes += check_pair(&key, &value)?;
            Operation::Append { key, value }
        }
        operation::Operation::Delete(key) => {
            *bytes += check_key(&key)?;
            Operation::Delete(key)
        }
    })
}

fn check_pair(key: &[u8], value: &[u8]) -> Result<usize, Error> {
    Ok(check_key(key)? + limit("value", value, VALUE_MAX)?)
}

fn check_key(key: &[u8]) -> Result<usize, Error> {
    limit("key", key, KEY_MAX)
}

/// Returns the size of `bytes` if it is within the limit.
fn limit(what: &str, bytes: &[u8], most: usize) -> Result<usize, Error> {
    if bytes.len() <= most {
        return Ok(bytes.len());
    }
    let message = format!("the {what} has {} bytes; the limit is {most}", bytes.len());
    Err(not_applied(Reason::TooLarge, message))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use std::assert_matches;

    use super::*;

    fn reason(request: Request) -> Reason {
        request_kind(request).unwrap_err().reason()
    }

    #[test]
    fn a_request_is_checked_before_it_reaches_the_log() {
        let write = |key: usize, value: usize| {
            let key = vec![0; key].into();
            let value = vec![0; value].into();
            Some(request::Operation::Write(Write { key, value }))
        };
        let request = |operation| Request { operation, ..Request::default() };

        assert_eq!(reason(request(None)), Reason::Malformed);
        assert_eq!(reason(request(write(KEY_MAX + 1, 0))), Reason::TooLarge);
        assert_eq!(reason(request(write(1, VALUE_MAX + 1))), Reason::TooLarge);
        assert!(request_kind(request(write(KEY_MAX, VALUE_MAX))).is_ok());
        assert_eq!(
            reason(Request { session: 5, ..request(write(1, 1)) }),
            Reason::Malformed,
            "a session needs a sequence"
        );

        let value = vec![0; VALUE_MAX + 1].into();
        let write = Write { key: Bytes::from("k"), value };
        let then = vec![proto::Operation { operation: Some(operation::Operation::Write(write)) }];
        let transaction = proto::Transaction { then, ..proto::Transaction::default() };
        let transaction = Some(request::Operation::Transaction(transaction));
        assert_eq!(reason(request(transaction)), Reason::TooLarge);

        let read =
            |consistency| Some(request::Operation::Read(Read { key: Bytes::new(), consistency }));
        assert!(
            request_kind(Request { session: 5, ..request(read(0)) }).is_ok(),
            "a read needs no sequence"
        );
        assert_matches!(request_kind(request(read(1))), Ok(RequestKind::LeaseRead(_)));
        assert_matches!(request_kind(request(read(2))), Ok(RequestKind::StaleRead(_)));
        assert_eq!(reason(request(read(77))), Reason::Malformed, "77 is no consistency level");
    }
}
