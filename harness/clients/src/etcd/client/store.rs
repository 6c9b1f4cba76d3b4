//! Implements [`Store`] for etcd: transactions, ranges, leases and locks.
//!
//! A lock is a key with a lease. Its fencing token is the revision that created the key.

use super::super::answer::{self, AttemptError, COMPACTED, LEASE_NOT_FOUND, UNCONFIRMED};
use super::super::api::{
    Compare, DeleteRangeRequest, LeaseGrantRequest, LeaseRequest, PutRequest, RangeRequest,
    RequestOp, Stub, TxnRequest, TxnResponse, prefix_end,
};
use super::watch::{OpenWatch, WatchProgress};
use super::{EtcdClient, Repeat, SeenRevision, final_error};
use tokio::sync::Mutex;
use workloads::{
    ClientError, Committed, Guard, Store, StoreEntry, StoreFuture, StoreStep, WatchBatch,
};

/// The key that is written to confirm a renewal.
const RENEWAL_KEY: &str = "renewal";
/// The lease ID of a key without a lease.
const NO_LEASE: u64 = 0;

impl EtcdClient {
    /// Executes a transaction, and returns `None` if one of the `guards` does not hold. Attaches the written keys to
    /// `lease`, unless it is [`NO_LEASE`].
    async fn txn(
        &mut self,
        guards: Vec<Guard>,
        steps: Vec<StoreStep>,
        lease: u64,
    ) -> Result<Option<Committed>, ClientError> {
        // etcd executes the operations in `success` if all comparisons hold.
        let mut success =
            steps.iter().map(|step| request_op(step, lease)).collect::<Result<Vec<_>, _>>()?;
        if success.iter().any(|step| step.put.is_some()) {
            success.extend(self.take_ballast());
        }
        let request = &TxnRequest { compare: guards.into_iter().map(compare).collect(), success };

        let only_reads = steps.iter().all(|step| matches!(step, StoreStep::Read(_)));
        let f = if only_reads { "read" } else { "txn" };
        let repeat = if only_reads { Repeat::Always } else { Repeat::IfRefused };
        let key = steps.first().map_or("", key_of);

        let send = |_, mut stub: Stub| async move {
            let response = stub.txn(request.clone()).await?;
            let revision = answer::revision(response.header.as_ref());
            let seen = SeenRevision::new(f, key, revision, has_written(&response));
            let ranges = response.responses.iter().filter_map(|result| result.range.as_ref());
            let reads = ranges.map(|range| range.pairs.first().map(StoreEntry::from)).collect();
            let committed = Committed { revision: revision.unwrap_or(0), reads };
            Ok((response.succeeded.then_some(committed), seen))
        };
        self.perform(repeat, send).await
    }
}

/// Returns whether a transaction has put a key, or deleted a key that existed.
fn has_written(response: &TxnResponse) -> bool {
    response.responses.iter().any(|result| {
        result.put.is_some() || result.delete.as_ref().is_some_and(|delete| delete.deleted > 0)
    })
}

impl Store for EtcdClient {
    fn has_append(&self) -> bool {
        false
    }

    fn transact(
        &mut self,
        guards: Vec<Guard>,
        steps: Vec<StoreStep>,
    ) -> StoreFuture<'_, Option<Committed>> {
        Box::pin(self.txn(guards, steps, NO_LEASE))
    }

    fn range(&mut self, prefix: String) -> StoreFuture<'_, Vec<StoreEntry>> {
        Box::pin(self.perform(Repeat::Always, move |_, mut stub| {
            let prefix = prefix.clone();
            async move {
                let request =
                    RangeRequest { key: prefix.clone().into(), range_end: prefix_end(&prefix) };
                let response = stub.range(request).await?;
                let revision = answer::revision(response.header.as_ref());
                let entries = response.pairs.iter().map(StoreEntry::from).collect();
                let wrote = false;
                Ok((entries, SeenRevision::new("read", &prefix, revision, wrote)))
            }
        }))
    }

    fn grant(&mut self, ttl_ms: u32) -> StoreFuture<'_, u64> {
        let ttl_seconds = ttl_ms.div_ceil(1000).into();
        Box::pin(self.perform(Repeat::IfRefused, move |_, mut stub| async move {
            Ok((stub.lease_grant(LeaseGrantRequest { ttl_seconds }).await?.id, None))
        }))
    }

    fn renew(&mut self, lease: u64) -> StoreFuture<'_, bool> {
        Box::pin(self.perform(Repeat::Always, move |_, stub| async move {
            Ok((renew_and_confirm(stub, lease).await?, None))
        }))
    }

    fn revoke(&mut self, lease: u64) -> StoreFuture<'_, ()> {
        Box::pin(self.perform(Repeat::IfRefused, move |_, mut stub| async move {
            match stub.lease_revoke(LeaseRequest { id: lease }).await.map_err(AttemptError::from) {
                Err(error) if error.row != LEASE_NOT_FOUND => Err(error),
                _ => Ok(((), None)),
            }
        }))
    }

    fn acquire(&mut self, lock: String, lease: u64) -> StoreFuture<'_, Option<u64>> {
        let guards = vec![Guard::Absent(lock.clone())];
        let acquired = self.txn(guards, vec![StoreStep::Write(lock, lease.to_string())], lease);
        Box::pin(async { Ok(acquired.await?.map(|committed| committed.revision)) })
    }

    fn release(&mut self, lock: String, token: u64) -> StoreFuture<'_, bool> {
        let guards = vec![Guard::CreatedAt(lock.clone(), token)];
        let released = self.txn(guards, vec![StoreStep::Delete(lock)], NO_LEASE);
        Box::pin(async { Ok(released.await?.is_some()) })
    }

    fn watch(&mut self, prefix: String, from: u64) -> StoreFuture<'_, WatchBatch> {
        Box::pin(async move {
            // The stream that the next attempt may continue.
            let kept = &Mutex::new(self.watch.take());
            let prefix = prefix.as_str();
            // The attempt also needs time to open the stream, and to ask for the status if nothing has changed.
            let wait = self.attempt / 3;

            let send = |node, stub| async move {
                let mut kept = kept.lock().await;
                let mut open = match kept.take().filter(|open| open.is_at(node, prefix, from)) {
                    Some(open) => open,
                    None => OpenWatch::open(stub, node, prefix, from).await?,
                };

                // A timeout here may lose changes, so it must drop the stream.
                let progress = open.next(wait).await?;
                // From here on, the stream outlives a timeout. A new one would hide what a member sends after a stall.
                let open = kept.insert(open);
                if matches!(&progress, WatchProgress::Batch(batch) if batch.changes.is_empty())
                    && let Err(error) = open.check_connection().await
                {
                    *kept = None;
                    return Err(error);
                }

                let seen_revision = None;
                Ok((progress, seen_revision))
            };

            match self.perform(Repeat::Always, send).await? {
                WatchProgress::Batch(batch) => {
                    self.watch = kept.lock().await.take();
                    Ok(batch)
                }
                WatchProgress::Compacted { oldest } => {
                    self.oldest_revision = Some(oldest);
                    let message = format!("the oldest revision is {oldest}");
                    Err(final_error(Some(AttemptError::new(COMPACTED, message))))
                }
            }
        })
    }

    fn oldest_revision(&self) -> Option<u64> {
        self.oldest_revision
    }
}

/// Renews a lease, and returns whether it existed.
///
/// A renewal does not go through Raft, so a deposed leader may answer it. Neither success nor failure therefore
/// proves anything. The client follows up with a write under the lease, which shows whether the lease exists. If the
/// term has not changed, the write also shows that the real leader made the renewal.
async fn renew_and_confirm(mut stub: Stub, lease: u64) -> Result<bool, AttemptError> {
    let renewal = stub.lease_keep_alive(LeaseRequest { id: lease }).await?;
    let term = renewal.header.map(|header| header.raft_term);
    let write = PutRequest { key: RENEWAL_KEY.into(), value: Vec::new(), lease };
    let written = stub.put(write).await.map(|put| put.header.map(|header| header.raft_term));
    match written.map_err(AttemptError::from) {
        Ok(later_term) if renewal.ttl_seconds > 0 && later_term == term => Ok(true),
        Ok(_) => Err(AttemptError::new(UNCONFIRMED, "the leader has changed")),
        Err(error) if error.row == LEASE_NOT_FOUND => Ok(false),
        Err(error) => Err(AttemptError::new(UNCONFIRMED, error.message)),
    }
}

fn compare(guard: Guard) -> Compare {
    let (key, target, created, changed) = match guard {
        Guard::Absent(key) => (key, Compare::CREATED, Some(0), None),
        Guard::CreatedAt(key, revision) => (key, Compare::CREATED, Some(revision), None),
        Guard::ChangedAt(key, revision) => (key, Compare::CHANGED, None, Some(revision)),
    };
    Compare { key: key.into(), target, created, changed, ..Compare::default() }
}

fn key_of(step: &StoreStep) -> &str {
    use StoreStep::{Append, Delete, Read, Write};
    let (Read(key) | Write(key, _) | Append(key, _) | Delete(key)) = step;
    key
}

fn request_op(step: &StoreStep, lease: u64) -> Result<RequestOp, ClientError> {
    let mut op = RequestOp::default();
    let key = key_of(step).into();
    match step {
        StoreStep::Read(_) => op.range = Some(RangeRequest { key, range_end: Vec::new() }),
        StoreStep::Write(_, value) => {
            op.put = Some(PutRequest { key, value: value.clone().into(), lease })
        }
        StoreStep::Delete(_) => op.delete = Some(DeleteRangeRequest { key }),
        StoreStep::Append(..) => {
            return Err(ClientError::definite("unsupported", "etcd cannot append"));
        }
    }
    Ok(op)
}
