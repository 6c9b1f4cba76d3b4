//! An in-memory store that delays and drops requests and answers.

use history::NodeId;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::time::Duration;
use workloads::{
    ClientError, Committed, ErrorClass, Guard, KvAnswer, KvClient, KvOperation, Store, StoreEntry,
    StoreFuture, StoreStep, WatchBatch,
};

/// A bug that the store exhibits intermittently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Defect {
    IgnoresGuards,
    LosesWrite,
    ReusesRevision,
    ShortensLease,
}

#[derive(Default)]
pub(crate) struct StoreState {
    pub(crate) now_ms: u64,
    pub(crate) defect: Option<Defect>,
    revision: u64,
    keys: BTreeMap<String, StoreEntry>,
    changes: Vec<StoreEntry>,
    /// The TTL and the expiry time of each lease.
    leases: BTreeMap<u64, (u64, u64)>,
}

impl StoreState {
    fn errs(&self, defect: Defect) -> bool {
        self.defect == Some(defect) && self.now_ms.is_multiple_of(3)
    }

    /// Ends leases and frees their locks. The value of a lock names its lease.
    fn expire(&mut self) {
        for (lease, _) in self.leases.iter().filter(|(_, (_, end))| *end <= self.now_ms) {
            let holder = format!("lease {lease}");
            self.keys.retain(|_, entry| entry.value != holder);
        }
        self.leases.retain(|_, (_, end)| *end > self.now_ms);
    }

    fn write(&mut self, key: String, value: String) {
        let created = self.keys.get(&key).map_or(self.revision, |old| old.created);
        let entry = StoreEntry { key: key.clone(), value, revision: self.revision, created };
        self.changes.push(entry.clone());
        self.keys.insert(key, entry);
    }

    fn transact(&mut self, guards: &[Guard], mut steps: Vec<StoreStep>) -> Option<Committed> {
        let holds = |guard: &Guard| match guard {
            Guard::Absent(key) => !self.keys.contains_key(key),
            Guard::ChangedAt(key, at) => self.keys.get(key).is_some_and(|old| old.revision == *at),
            Guard::CreatedAt(key, at) => self.keys.get(key).is_some_and(|old| old.created == *at),
        };
        if !guards.iter().all(holds) && !self.errs(Defect::IgnoresGuards) {
            return None;
        }

        steps.pop_if(|last| self.errs(Defect::LosesWrite) && !matches!(last, StoreStep::Read(_)));
        self.revision += u64::from(!self.errs(Defect::ReusesRevision));

        let mut reads = Vec::new();
        for step in steps {
            match step {
                StoreStep::Read(key) => reads.push(self.keys.get(&key).cloned()),
                StoreStep::Write(key, value) => self.write(key, value),
                StoreStep::Delete(key) => drop(self.keys.remove(&key)),
                StoreStep::Append(key, text) => {
                    let old = self.keys.get(&key).map(|old| old.value.clone()).unwrap_or_default();
                    self.write(key, old + &text);
                }
            }
        }
        Some(Committed { revision: self.revision, reads })
    }
}

pub(crate) struct MemoryClient {
    pub(crate) state: Arc<Mutex<StoreState>>,
    pub(crate) rng: ChaCha8Rng,
    pub(crate) has_append: bool,
    pub(crate) loses_messages: bool,
}

impl MemoryClient {
    /// Simulates the transit of a request or an answer. Other clients run in the meantime.
    async fn carry(&mut self) -> Result<(), ClientError> {
        std::future::poll_fn(|_| {
            if self.rng.next_u32().is_multiple_of(2) { Poll::Pending } else { Poll::Ready(()) }
        })
        .await;
        if self.loses_messages && self.rng.next_u32().is_multiple_of(80) {
            return Err(ClientError {
                class: ErrorClass::Indefinite,
                code: "timeout",
                message: String::new(),
            });
        }
        Ok(())
    }

    fn ask<T: Send>(
        &mut self,
        apply: impl FnOnce(&mut StoreState) -> T + Send + 'static,
    ) -> StoreFuture<'_, T> {
        Box::pin(async move {
            self.carry().await?;
            let answer = {
                let mut state = self.state.lock().expect("no panic");
                state.expire();
                apply(&mut state)
            };
            self.carry().await.map(|()| answer)
        })
    }
}

impl Store for MemoryClient {
    fn has_append(&self) -> bool {
        self.has_append
    }

    fn transact(
        &mut self,
        guards: Vec<Guard>,
        steps: Vec<StoreStep>,
    ) -> StoreFuture<'_, Option<Committed>> {
        assert!(self.has_append || !steps.iter().any(|step| matches!(step, StoreStep::Append(..))));
        self.ask(move |state| state.transact(&guards, steps))
    }

    fn range(&mut self, prefix: String) -> StoreFuture<'_, Vec<StoreEntry>> {
        self.ask(move |state| {
            state.keys.values().filter(|entry| entry.key.starts_with(&prefix)).cloned().collect()
        })
    }

    fn grant(&mut self, ttl_ms: u32) -> StoreFuture<'_, u64> {
        self.ask(move |state| {
            let ttl_ms = u64::from(ttl_ms) / if state.errs(Defect::ShortensLease) { 4 } else { 1 };
            state.revision += 1;
            state.leases.insert(state.revision, (ttl_ms, state.now_ms + ttl_ms));
            state.revision
        })
    }

    fn renew(&mut self, lease: u64) -> StoreFuture<'_, bool> {
        self.ask(move |state| {
            state.leases.get_mut(&lease).map(|(ttl, end)| *end = state.now_ms + *ttl).is_some()
        })
    }

    fn revoke(&mut self, lease: u64) -> StoreFuture<'_, ()> {
        self.ask(move |state| {
            state.leases.insert(lease, (0, 0));
        })
    }

    fn acquire(&mut self, lock: String, lease: u64) -> StoreFuture<'_, Option<u64>> {
        let write = StoreStep::Write(lock.clone(), format!("lease {lease}"));
        self.ask(move |state| {
            state.leases.get(&lease)?;
            Some(state.transact(&[Guard::Absent(lock)], vec![write])?.revision)
        })
    }

    fn release(&mut self, lock: String, token: u64) -> StoreFuture<'_, bool> {
        let delete = StoreStep::Delete(lock.clone());
        self.ask(move |state| {
            state.transact(&[Guard::CreatedAt(lock, token)], vec![delete]).is_some()
        })
    }

    fn watch(&mut self, _: String, from: u64) -> StoreFuture<'_, WatchBatch> {
        self.ask(move |state| {
            let first = state.changes.partition_point(|change| change.revision < from);
            WatchBatch { through: state.revision, changes: state.changes[first..].to_vec() }
        })
    }
}

impl KvClient for MemoryClient {
    fn call<'a>(&'a mut self, _: &'a KvOperation, _: Duration) -> StoreFuture<'a, KvAnswer> {
        panic!("workloads for stores make no key-value calls")
    }

    fn store(&mut self, _: Duration) -> Option<&mut dyn Store> {
        Some(self)
    }

    fn node(&self) -> Option<NodeId> {
        None
    }
}
