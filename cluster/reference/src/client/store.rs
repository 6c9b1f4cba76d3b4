//! Implements [`Store`] for the reference cluster: transactions, ranges, leases and locks.

use super::super::answer::{LEASE_NOT_FOUND, of_error, wrong};
use super::ReferenceClient;
use super::watch::{entry, prefix_end};
use cluster::proto::request::Operation;
use cluster::proto::response::Outcome;
use cluster::proto::{self, condition::Test, operation, operation_result};
use workloads::{
    ClientError, Committed, Guard, Store, StoreEntry, StoreFuture, StoreStep, WatchBatch,
};

impl ReferenceClient {
    /// Sends a request. `result` returns `None` for an answer of another kind.
    fn ask<T: Send + 'static>(
        &mut self,
        operation: Operation,
        result: fn(Outcome) -> Option<T>,
    ) -> StoreFuture<'_, T> {
        Box::pin(self.perform(operation, move |response| match response.outcome {
            Some(Outcome::Error(error)) => Err(of_error(error)),
            outcome => {
                outcome.and_then(result).ok_or_else(|| wrong("the result of another operation"))
            }
        }))
    }
}

/// Returns a function that extracts the contents of one kind of [`Outcome`].
macro_rules! expect {
    ($kind:ident) => {
        |outcome| match outcome {
            Outcome::$kind(result) => Some(result),
            _ => None,
        }
    };
}

impl Store for ReferenceClient {
    fn has_append(&self) -> bool {
        true
    }

    fn transact(
        &mut self,
        guards: Vec<Guard>,
        steps: Vec<StoreStep>,
    ) -> StoreFuture<'_, Option<Committed>> {
        let transaction = proto::Transaction {
            conditions: guards.into_iter().map(condition).collect(),
            then: steps.iter().cloned().map(step).collect(),
            otherwise: Vec::new(),
            consistency: self.consistency.into(),
        };

        Box::pin(async move {
            let result =
                self.ask(Operation::Transaction(transaction), expect!(Transaction)).await?;
            if !result.succeeded {
                return Ok(None);
            }

            let mut reads = Vec::new();
            for (step, done) in steps.iter().zip(result.results) {
                if let StoreStep::Read(key) = step
                    && let Some(operation_result::Result::Read(read)) = done.result
                {
                    let found = read
                        .value
                        .map(|value| entry(key.as_bytes(), &value, read.revision, read.created));
                    reads.push(found);
                }
            }
            Ok(Some(Committed { revision: result.revision, reads }))
        })
    }

    fn range(&mut self, prefix: String) -> StoreFuture<'_, Vec<StoreEntry>> {
        let end = prefix_end(&prefix);
        let consistency = self.consistency.into();
        let range = proto::Range { start: prefix.clone().into(), end, limit: 0, consistency };
        Box::pin(async move {
            let mut result = self.ask(Operation::Range(range), expect!(Range)).await?;
            if self.has_shards {
                super::keys::gather(&mut result, &prefix);
            }
            if result.more {
                return Err(ClientError::definite(
                    "too-large",
                    "the range does not fit into one answer",
                ));
            }
            Ok(result
                .entries
                .iter()
                .map(|stored| entry(&stored.key, &stored.value, stored.revision, stored.created))
                .collect())
        })
    }

    fn grant(&mut self, ttl_ms: u32) -> StoreFuture<'_, u64> {
        let granted = self.ask(Operation::GrantLease(proto::GrantLease { ttl_ms }), expect!(Lease));
        Box::pin(async { Ok(granted.await?.lease) })
    }

    fn renew(&mut self, lease: u64) -> StoreFuture<'_, bool> {
        let renewed = self.ask(Operation::RenewLease(proto::RenewLease { lease }), expect!(Lease));
        Box::pin(async {
            match renewed.await {
                Err(error) if error.code == LEASE_NOT_FOUND.code => Ok(false),
                other => other.map(|_| true),
            }
        })
    }

    fn revoke(&mut self, lease: u64) -> StoreFuture<'_, ()> {
        let revoked = self.ask(Operation::RevokeLease(proto::RevokeLease { lease }), expect!(Done));
        Box::pin(async { revoked.await.map(drop) })
    }

    fn acquire(&mut self, lock: String, lease: u64) -> StoreFuture<'_, Option<u64>> {
        let acquire = proto::AcquireLock {
            name: lock.into(),
            lease,
            value: format!("locked with lease {lease}").into(),
        };
        let acquired = self.ask(Operation::AcquireLock(acquire), expect!(Lock));
        Box::pin(async { acquired.await.map(|result| result.done.then_some(result.token)) })
    }

    fn release(&mut self, lock: String, token: u64) -> StoreFuture<'_, bool> {
        let release = proto::ReleaseLock { name: lock.into(), token };
        let released = self.ask(Operation::ReleaseLock(release), expect!(Lock));
        Box::pin(async { Ok(released.await?.done) })
    }

    fn watch(&mut self, prefix: String, from: u64) -> StoreFuture<'_, WatchBatch> {
        Box::pin(self.next_changes(prefix, from))
    }
}

fn condition(guard: Guard) -> proto::Condition {
    let (key, test) = match guard {
        Guard::Absent(key) => (key, Test::Exists(false)),
        Guard::ChangedAt(key, revision) => (key, Test::Revision(revision)),
        Guard::CreatedAt(key, revision) => (key, Test::Created(revision)),
    };
    proto::Condition { key: key.into(), test: Some(test) }
}

fn step(step: StoreStep) -> proto::Operation {
    use operation::Operation::{Append, Delete, Read, Write};
    let operation = match step {
        StoreStep::Read(key) => Read(key.into()),
        StoreStep::Write(key, value) => {
            Write(proto::Write { key: key.into(), value: value.into() })
        }
        StoreStep::Append(key, value) => {
            Append(proto::AppendValue { key: key.into(), value: value.into() })
        }
        StoreStep::Delete(key) => Delete(key.into()),
    };
    proto::Operation { operation: Some(operation) }
}
