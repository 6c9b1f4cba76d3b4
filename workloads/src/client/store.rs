//! The interface of stores with transactions, ranges, leases, locks and watches, such as etcd.
//!
//! A workload's [`StoreProgram`] implements each operation as calls to a [`Store`]. The workload then runs on every
//! store, and the store's client does not know the workload. Values are JSON text.
//!
//! Invariant: only the last call of a program may change the state. Its outcome is the outcome of
//! the operation.

use crate::client::error::{BoxFuture, ClientError, WRONG_ANSWER};
use crate::invocation::Invocation;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// The error code for an operation that aborted because another client changed its keys first.
pub const CONFLICT: &str = "conflict";
/// The error code for a watch whose revisions the node has already compacted.
pub const COMPACTED: &str = "compacted";

/// The future returned by a [`Store`] call.
pub type StoreFuture<'a, T> = BoxFuture<'a, Result<T, ClientError>>;

/// Performs an operation as a sequence of store calls. The answer has the same form as in
/// `history.jsonl`.
pub(crate) type StoreProgram =
    for<'a> fn(&'a mut dyn Store, &'a Invocation) -> StoreFuture<'a, Value>;

/// A client of a store. All calls share the deadline of the current operation, and fail once it has
/// passed.
pub trait Store: Send {
    /// Returns whether a transaction may contain [`StoreStep::Append`] and change a key several times.
    fn has_append(&self) -> bool;

    /// Executes `steps` atomically if all `guards` hold. Returns `None` if a guard does not hold.
    fn transact(
        &mut self,
        guards: Vec<Guard>,
        steps: Vec<StoreStep>,
    ) -> StoreFuture<'_, Option<Committed>>;

    /// Returns all keys that start with `prefix`, in order.
    fn range(&mut self, prefix: String) -> StoreFuture<'_, Vec<StoreEntry>>;

    /// Creates a lease that lasts at least `ttl_ms`, and returns its id.
    fn grant(&mut self, ttl_ms: u32) -> StoreFuture<'_, u64>;

    /// Restarts the timer of a lease. Returns `false` if the lease has ended.
    fn renew(&mut self, lease: u64) -> StoreFuture<'_, bool>;

    /// Ends a lease and frees its locks. Succeeds even if the lease has already ended.
    fn revoke(&mut self, lease: u64) -> StoreFuture<'_, ()>;

    /// Creates the key `lock` with a lease. Returns the fencing token, or `None` if the lock is held.
    fn acquire(&mut self, lock: String, lease: u64) -> StoreFuture<'_, Option<u64>>;

    /// Frees a lock. Returns `false` if it was not held with this token.
    fn release(&mut self, lock: String, token: u64) -> StoreFuture<'_, bool>;

    /// Returns the next changes to keys with `prefix`, starting at revision `from`, exactly as the
    /// store sent them. Waits briefly if there are none. A call that resumes where the previous one
    /// ended reuses its stream.
    fn watch(&mut self, prefix: String, from: u64) -> StoreFuture<'_, WatchBatch>;

    /// Returns the oldest revision that can be watched, if the store named it when the last watch failed with
    /// [`COMPACTED`].
    fn oldest_revision(&self) -> Option<u64> {
        None
    }
}

/// A condition of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Guard {
    /// The key does not exist.
    Absent(String),
    /// The key was last changed at this revision.
    ChangedAt(String, u64),
    /// The key was created at this revision. For a lock: it is held with this token.
    CreatedAt(String, u64),
}

/// A step of a transaction. It sees the effects of the steps before it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoreStep {
    /// Reads a key.
    Read(String),
    /// Sets a key to a value.
    Write(String, String),
    /// Adds text to the end of a key's value.
    Append(String, String),
    /// Removes a key.
    Delete(String),
}

/// The result of a transaction that was executed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Committed {
    /// The revision of its changes.
    pub revision: u64,
    /// One element for each [`StoreStep::Read`]; `None` if the key does not exist.
    pub reads: Vec<Option<StoreEntry>>,
}

/// A key with its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreEntry {
    /// The key.
    pub key: String,
    /// The value. Empty in a change that deleted the key.
    pub value: String,
    /// The revision of the last change.
    pub revision: u64,
    /// The revision at which the key was created. 0 in a change that deleted the key.
    pub created: u64,
}

/// Changes that a watch has delivered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchBatch {
    /// The revision up to which the store claims to have delivered every change. At least
    /// `from - 1`.
    pub through: u64,
    /// The changes.
    pub changes: Vec<StoreEntry>,
}

/// Executes a transaction. Fails with [`CONFLICT`] if a guard does not hold.
pub(crate) async fn commit(
    store: &mut dyn Store,
    guards: Vec<Guard>,
    steps: Vec<StoreStep>,
) -> Result<Committed, ClientError> {
    let reads = steps.iter().filter(|step| matches!(step, StoreStep::Read(_))).count();
    match store.transact(guards, steps).await? {
        None => Err(ClientError::definite(CONFLICT, "another client changed a key first")),
        Some(committed) if committed.reads.len() == reads => Ok(committed),
        Some(Committed { reads: results, .. }) => {
            Err(ClientError::wrong_answer(format!("{} results for {reads} reads", results.len())))
        }
    }
}

/// Reads several keys at one revision.
pub(crate) async fn read(
    store: &mut dyn Store,
    keys: &[String],
) -> Result<Vec<Option<StoreEntry>>, ClientError> {
    let steps = keys.iter().cloned().map(StoreStep::Read).collect();
    Ok(commit(store, Vec::new(), steps).await?.reads)
}

/// Reads keys for an optimistic update. Also returns guards that hold until one of the keys
/// changes.
///
/// If the read gets no answer, the change is never sent. So the operation certainly did not happen.
pub(crate) async fn read_for_update(
    store: &mut dyn Store,
    keys: &[String],
) -> Result<(Vec<Option<StoreEntry>>, Vec<Guard>), ClientError> {
    let entries = read(store, keys).await.map_err(|error| match error.code {
        WRONG_ANSWER => error,
        _ => ClientError::definite("not-sent", error.to_string()),
    })?;
    let guards = keys.iter().cloned().zip(&entries).map(|(key, entry)| match entry {
        Some(entry) => Guard::ChangedAt(key, entry.revision),
        None => Guard::Absent(key),
    });
    let guards = guards.collect();
    Ok((entries, guards))
}

/// Changes the value of one key atomically, and returns the result of `change`. A missing key has the default value.
/// Writes nothing if the value stays the same.
pub(crate) async fn update<T>(
    store: &mut dyn Store,
    key: String,
    change: impl FnOnce(&mut T) -> Value,
) -> Result<Value, ClientError>
where
    T: Clone + Default + PartialEq + Serialize + DeserializeOwned,
{
    let (entries, guards) = read_for_update(store, std::slice::from_ref(&key)).await?;
    let before: T = parse(entries[0].as_ref())?.unwrap_or_default();
    let mut after = before.clone();
    let answer = change(&mut after);
    if after != before {
        let write = StoreStep::Write(key, serde_json::json!(after).to_string());
        commit(store, guards, vec![write]).await?;
    }
    Ok(answer)
}

/// Parses the value of a key. Clients write only what they can parse, so anything else is a wrong answer.
pub(crate) fn parse<T: DeserializeOwned>(
    entry: Option<&StoreEntry>,
) -> Result<Option<T>, ClientError> {
    entry.map(|entry| parse_text(&entry.value)).transpose()
}

/// Parses a value; see [`parse`].
pub(crate) fn parse_text<T: DeserializeOwned>(text: &str) -> Result<T, ClientError> {
    serde_json::from_str(text).map_err(|_| ClientError::wrong_answer(format!("the value {text:?}")))
}

/// Converts the argument of an invocation to the type that its function takes.
pub(crate) fn argument<T: DeserializeOwned>(value: &Value) -> Result<T, ClientError> {
    T::deserialize(value).map_err(|error| ClientError::definite("malformed", error.to_string()))
}
