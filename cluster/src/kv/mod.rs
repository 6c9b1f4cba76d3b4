//! The replicated state machine: a map of keys to values, changed only by committed entries.
//!
//! Every node applies the same entries in the same order, so the result must depend only on the
//! entries: no clock, no randomness, no hash map order. Conditions, as in a compare-and-set, are
//! decided when the entry is applied, not when it is proposed. The session table ([`sessions`]),
//! which detects retried commands, is part of the state.
//!
//! The maps are persistent data structures (`imbl`), so copying the whole state is cheap. A
//! snapshot is written from such a copy while the node continues to work. Reads are not commands:
//! they are answered from the state once Raft confirms that it is recent enough.
//!
//! | file | what it adds |
//! |---|---|
//! | `command` | the commands, and their encoding in the log |
//! | `keys`, `stored_value` | the keys with their revisions |
//! | `range` | reading the keys in a range |
//! | `transaction`, `execution` | transactions on several keys |
//! | `leases`, `lease_timers` | keys that are deleted unless a client renews their lease |
//! | `locks` | locks with fencing tokens |
//! | `recent` | the latest changes, for watches |
//! | `sessions` | the answers to earlier commands, for retries |
//! | `export`, `digest` | snapshots and digests of the state |
//! | `backup` | the state after a restore from a backup |
//! | `values` | transactions on a bare map, for shards |

mod backup;
mod command;
mod digest;
mod execution;
mod export;
mod keys;
mod lease_timers;
mod leases;
mod locks;
mod range;
mod recent;
pub mod sessions;
mod stored_value;
#[cfg(test)]
mod tests;
mod transaction;
pub(crate) mod values;

use std::sync::Arc;

use bytes::Bytes;

use crate::bug::{Bug, Bugs, LayerBug, Mark};
use crate::raft::{Entry, Index, Payload};
pub use command::{Action, Command};
pub use digest::Digests;
pub(crate) use execution::RESULT_BYTES_MAX;
pub(crate) use export::BLOCK_MAX;
use keys::Keys;
pub(crate) use lease_timers::LeaseTimers;
pub use range::RangeResult;
pub(crate) use range::{KeyRange, RangeRead};
pub use recent::Change;
use recent::RecentChanges;
pub(crate) use recent::{ChangeBatch, TooOld};
use sessions::{Lookup, Sessions};
pub(crate) use stored_value::StoredValue;
pub use transaction::{
    Condition, Operation, OperationResult, Test, Transaction, TransactionResult,
};

/// The maximum size of a key in bytes.
pub(crate) const KEY_MAX: usize = 4 << 10;
/// The maximum size of a value in bytes.
pub const VALUE_MAX: usize = 1 << 20;

/// The result of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// A write, a delete or the end of a lease was applied.
    Done,
    /// A compare-and-set took effect.
    Swapped,
    /// A compare-and-set found another value and changed nothing.
    Mismatch,
    /// A session was opened.
    Opened(u64),
    /// The session is not in the session table; nothing was changed.
    SessionExpired,
    /// The answer for this sequence number is no longer stored; nothing was changed.
    SessionStale,
    /// The entry does not contain a command that this version supports; nothing was changed.
    Malformed,
    /// A transaction was executed.
    Transaction(Arc<TransactionResult>),
    /// A lease was granted or renewed.
    Leased {
        /// The lease.
        lease: u64,
        /// Its time to live.
        ttl_ms: u32,
    },
    /// The lease does not exist; nothing was changed.
    LeaseNotFound,
    /// A lock was acquired, with this fencing token.
    Acquired(u64),
    /// A lock was released.
    Released,
    /// The lock is held with this token, or is free if the token is 0; nothing was changed.
    Held(u64),
    /// A value or the result would be too large; nothing was changed.
    TooLarge,
}

/// The result of applying an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// The answer to the command.
    pub answer: Answer,
    /// Whether the command was a duplicate, so that `answer` comes from the session table.
    pub replayed: bool,
}

/// The state machine of one node.
#[derive(Clone, Debug, Default)]
pub struct Store {
    keys: Keys,
    sessions: Sessions,
    applied: Index,
    bugs: Bugs,
    marks: Vec<(Bug, Mark)>,
    /// A change that the bug `transaction-in-halves` has held back.
    held_back: Option<Operation>,
}

impl Store {
    /// Creates an empty store.
    pub fn new(bugs: Bugs) -> Store {
        Store { bugs, ..Store::default() }
    }

    /// Returns the index of the last applied entry.
    pub fn applied(&self) -> Index {
        self.applied
    }

    /// Returns the number of keys.
    pub fn key_count(&self) -> usize {
        self.keys.map.len()
    }

    /// Returns the session table, which detects retried commands.
    pub fn sessions(&self) -> &Sessions {
        &self.sessions
    }

    /// Returns the value of a key after the last applied entry.
    pub fn read(&self, key: &[u8]) -> Option<Bytes> {
        self.keys.map.get(key).map(|stored| stored.value.clone())
    }

    /// Returns the value of a key with its revisions and its lease.
    pub fn get(&self, key: &[u8]) -> Option<&StoredValue> {
        self.keys.map.get(key)
    }

    /// Returns all keys and values, in key order.
    pub fn iter(&self) -> impl Iterator<Item = (&Bytes, &Bytes)> {
        self.keys.map.iter().map(|(key, stored)| (key, &stored.value))
    }

    /// Returns the keys and values in a range.
    pub fn range(&self, read: &RangeRead) -> RangeResult {
        self.keys.range(read)
    }

    /// Executes a read-only transaction. Returns `None` if the result is too large, or if the
    /// transaction would change something.
    pub fn query(&self, transaction: &Transaction) -> Option<TransactionResult> {
        self.keys.query(self.applied, transaction)
    }

    /// Checks whether a compare-and-set that expects the value `from` would take effect now.
    pub fn matches(&self, key: &[u8], from: Option<&Bytes>) -> bool {
        self.keys.map.get(key).map(|stored| &stored.value) == from
    }

    /// Checks whether the conditions of a transaction hold now.
    pub fn satisfies(&self, conditions: &[Condition]) -> bool {
        self.keys.satisfies(conditions)
    }

    /// Returns the number of leases.
    pub(crate) fn lease_count(&self) -> usize {
        self.keys.leases.table.len()
    }

    /// Checks whether a lease was renewed after its expiry in `entry` was proposed. Returns `None`
    /// unless the entry is the expiry of an existing lease.
    pub(crate) fn is_outdated_expiry(&self, entry: &Entry) -> Option<bool> {
        let Payload::Command(bytes) = &entry.payload else { return None };
        let Action::EndLease { lease, renewed } = Command::decode(bytes)?.action else {
            return None;
        };
        Some(self.keys.leases.table.get(&lease)?.renewed != renewed)
    }

    /// Returns which deliberate bugs were reached or triggered since the last call.
    pub(crate) fn take_marks(&mut self) -> Vec<(Bug, Mark)> {
        std::mem::take(&mut self.marks)
    }

    fn mark(&mut self, bug: Bug, is_triggered: bool) {
        self.marks.push((bug, Mark::Reached));
        if is_triggered {
            self.marks.push((bug, Mark::Triggered));
        }
    }

    /// Advances the applied index past an entry that has no command.
    pub fn skip(&mut self, index: Index) {
        self.applied = index;
    }

    /// Applies a committed entry. Returns `None` if the entry has no command.
    pub(crate) fn apply_entry(&mut self, entry: &Entry) -> Option<Applied> {
        let Payload::Command(command) = &entry.payload else {
            self.skip(entry.index);
            return None;
        };
        Some(self.apply(entry.index, command))
    }

    /// Applies a committed command. A retry that the session table recognises gets the stored
    /// answer, marked as `replayed`, and is not executed again.
    pub fn apply(&mut self, index: Index, bytes: &[u8]) -> Applied {
        self.applied = index;
        // Only the bug `transaction-in-halves` holds back part of the previous entry.
        if self.held_back.is_some() {
            self.finish_transaction(index);
        }

        let fresh = |answer| Applied { answer, replayed: false };
        let Some(command) = Command::decode(bytes) else { return fresh(Answer::Malformed) };
        // The commands of older versions have no revision.
        let revision = if Command::keeps_revisions(bytes) { index } else { 0 };

        if command.action == Action::OpenSession {
            self.sessions.open(index);
            return fresh(Answer::Opened(index));
        }
        let has_session = command.session != 0;
        if !has_session {
            return fresh(self.execute(index, revision, command.action));
        }

        let known = self.sessions.look_up(index, command.session, command.sequence);
        match known {
            Lookup::Expired => return fresh(Answer::SessionExpired),
            Lookup::New => {}
            // Implements the bug `retry-double-apply`: a retried command is executed again.
            Lookup::Applied(_) | Lookup::Stale if self.bugs.has(Bug::RetryDoubleApply) => {
                self.mark(Bug::RetryDoubleApply, true);
            }
            // Implements the bug `retry-forgets-answer`: every retried compare-and-set is reported
            // as successful.
            Lookup::Applied(answer)
                if self.bugs.has(Bug::RetryForgetsAnswer)
                    && matches!(answer, Answer::Done | Answer::Swapped | Answer::Mismatch) =>
            {
                self.mark(Bug::RetryForgetsAnswer, answer == Answer::Mismatch);
                let is_cas = matches!(command.action, Action::Cas { .. });
                let answer = if is_cas { Answer::Swapped } else { Answer::Done };
                return Applied { answer, replayed: true };
            }
            // The client counts the time to live from when it sent this retry, so a retried command
            // must renew the lease again.
            Lookup::Applied(Answer::Leased { lease, .. }) => {
                let answer = self.execute(index, revision, Action::RenewLease { lease });
                return Applied { answer, replayed: true };
            }
            Lookup::Applied(answer) => return Applied { answer, replayed: true },
            Lookup::Stale => return fresh(Answer::SessionStale),
        }

        let answer = self.execute(index, revision, command.action);
        let Command { session, sequence, acknowledged, .. } = command;
        self.sessions.record(session, sequence, acknowledged, answer.clone());
        fresh(answer)
    }

    /// Executes the action of the entry at `index`. Writes without a lease, deletes and
    /// compare-and-sets use `revision`, which is 0 for entries written by older versions.
    fn execute(&mut self, index: Index, revision: Index, action: Action) -> Answer {
        const NO_LEASE: u64 = 0;
        if revision == 0 {
            // Watches cannot report changes without a revision, so the recent changes start after
            // this entry.
            self.keys.recent = RecentChanges::new(index + 1);
        }

        match action {
            Action::Write { key, value } => {
                self.keys.write(revision, key, value, NO_LEASE);
                Answer::Done
            }
            Action::Delete { key } => {
                self.keys.delete(revision, key);
                Answer::Done
            }
            Action::Cas { key, from, to, decided } => {
                let matches = self.matches(&key, from.as_ref());
                // Implements the bug `cas-at-leader`: the leader's earlier comparison counts.
                let trusts_leader = decided && self.bugs.has(Bug::CasAtLeader);
                if !matches {
                    if !trusts_leader {
                        return Answer::Mismatch;
                    }
                    self.marks.push((Bug::CasAtLeader, Mark::Triggered));
                }
                self.keys.write(revision, key, to, NO_LEASE);
                Answer::Swapped
            }
            Action::WriteWithLease { lease, .. } if !self.keys.leases.exists(lease) => {
                Answer::LeaseNotFound
            }
            Action::WriteWithLease { key, value, lease } => {
                self.keys.write(index, key, value, lease);
                Answer::Done
            }
            Action::Transaction { transaction, decided } => {
                self.execute_transaction(index, *transaction, decided)
            }
            Action::GrantLease { ttl_ms } => {
                self.keys.leases.grant(index, ttl_ms);
                Answer::Leased { lease: index, ttl_ms }
            }
            Action::RenewLease { lease } => match self.keys.leases.renew(index, lease) {
                Some(ttl_ms) => Answer::Leased { lease, ttl_ms },
                None => Answer::LeaseNotFound,
            },
            Action::RevokeLease { lease } => {
                self.keys.end_lease(index, lease, None);
                Answer::Done
            }
            Action::EndLease { lease, renewed } => {
                // Implements the bug `expiry-ignores-renewal`: the lease ends unconditionally.
                let is_checked = !self.bugs.has_layer(LayerBug::ExpiryIgnoresRenewal);
                self.keys.end_lease(index, lease, is_checked.then_some(renewed));
                Answer::Done
            }
            Action::AcquireLock { name, value, lease } => self.acquire(index, name, value, lease),
            Action::ReleaseLock { name, token } => self.release(index, name, token),
            // `apply` handles this case.
            Action::OpenSession => Answer::Malformed,
        }
    }
}
