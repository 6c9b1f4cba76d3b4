//! The commands of the state machine, and their encoding in the log.
//!
//! ```text
//! command = kind:u8 session:u64 sequence:u64 acknowledged:u64 content
//! kind    =  8 write key value   9 delete key   10 cas key from to   11 cas key to (key is absent)
//!         | 12, 13 like 10, 11, but already decided (a deliberate bug)
//!         |  7 open a session   14 write with a lease: key value lease:u64
//!         | 15 transaction (see `transaction`) decided:u8 (0 no, 1 false, 2 true; a deliberate bug)
//!         | 16 grant a lease: ttl_ms:u32   17 renew a lease: lease:u64   18 revoke a lease: lease:u64
//!         | 19 end a lease that is over: lease:u64 renewed:u64
//!         | 20 acquire a lock: name value lease:u64   21 release a lock: name token:u64
//!         |  1 to 6 like 8 to 13, from versions that kept no revisions
//! key, value, from, to, name = length:u32 bytes
//! ```
//!
//! Numbers are little-endian. Commands stay in the log on disk, so the meaning of a kind must never
//! change.
//!
//! Commands of kinds 1 to 6 set the revision of a key to 0, not to the index of the entry. This
//! keeps all nodes in the same state: some nodes may have restored these keys from an older
//! version's snapshot, which contains no revisions.

use std::sync::Arc;

use bytes::Bytes;

use super::transaction::Transaction;
use crate::encoding::{
    put_field, put_length, put_number, put_numbers, take, take_field, take_length, take_number,
};
use crate::raft::Index;

/// The lowest command kind that assigns revisions to keys.
const FIRST_WITH_REVISION: u8 = 7;

/// A command for the state machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command {
    /// The client's session; 0 if the command belongs to no session.
    pub session: u64,
    /// The operation's sequence number within its session.
    pub sequence: u64,
    /// The client has received the answers to all its operations up to this sequence number.
    pub acknowledged: u64,
    /// The operation.
    pub action: Action,
}

/// The operation of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Sets the value of a key.
    Write {
        /// The key.
        key: Bytes,
        /// The new value of the key.
        value: Bytes,
    },
    /// Removes a key.
    Delete {
        /// The key.
        key: Bytes,
    },
    /// Sets the value of a key if it has the value `from`.
    Cas {
        /// The key.
        key: Bytes,
        /// The expected value; `None` if the key must not exist.
        from: Option<Bytes>,
        /// The new value of the key.
        to: Bytes,
        /// Whether the leader already did the comparison before proposing the command. If so, it is
        /// not repeated. Set only with [`Bug::CasAtLeader`](crate::bug::Bug::CasAtLeader).
        decided: bool,
    },
    /// Opens a session. The session ID is the index of this log entry.
    OpenSession,
    /// Sets the value of a key. The key is deleted when the lease ends.
    WriteWithLease {
        /// The key.
        key: Bytes,
        /// The new value of the key.
        value: Bytes,
        /// The lease.
        lease: u64,
    },
    /// Executes a transaction.
    Transaction {
        /// The transaction.
        transaction: Box<Transaction>,
        /// Whether the conditions held when the command was proposed. `None` if they are checked
        /// when the command is applied. Set only with
        /// [`Bug::TransactionAtLeader`](crate::bug::Bug::TransactionAtLeader).
        decided: Option<bool>,
    },
    /// Grants a lease. The lease ID is the index of this log entry.
    GrantLease {
        /// The time to live.
        ttl_ms: u32,
    },
    /// Renews a lease.
    RenewLease {
        /// The lease.
        lease: u64,
    },
    /// Ends a lease at the request of a client.
    RevokeLease {
        /// The lease.
        lease: u64,
    },
    /// Ends a lease that has expired. Only leaders propose this.
    EndLease {
        /// The lease.
        lease: u64,
        /// The index of the last renewal known to the leader. The lease does not end if it has been
        /// renewed since.
        renewed: Index,
    },
    /// Acquires a lock, unless another client holds it.
    AcquireLock {
        /// The name of the lock, which is a key.
        name: Bytes,
        /// The value of the key.
        value: Bytes,
        /// The lease under which the lock is held.
        lease: u64,
    },
    /// Releases a lock if it is held with this token.
    ReleaseLock {
        /// The name of the lock.
        name: Bytes,
        /// The fencing token.
        token: u64,
    },
}

impl Command {
    /// Encodes the command for the log. The module documentation lists the kinds.
    pub fn encode(&self) -> Arc<[u8]> {
        const HEADER_BYTES: usize = 1 + 3 * size_of::<u64>();
        let (kind, fields) = self.action.kind_and_fields();
        let size =
            fields.iter().flatten().map(|field| size_of::<u32>() + field.len()).sum::<usize>();
        let mut bytes = Vec::with_capacity(HEADER_BYTES + size);
        bytes.push(kind);
        put_numbers(&mut bytes, &[self.session, self.sequence, self.acknowledged]);
        for field in fields.into_iter().flatten() {
            put_field(&mut bytes, field);
        }
        self.action.encode_numbers(&mut bytes);
        Arc::from(bytes)
    }

    /// Decodes a command. Returns `None` if `bytes` were not encoded by this version or an earlier
    /// one.
    pub fn decode(mut bytes: &[u8]) -> Option<Command> {
        let input = &mut bytes;
        let [stored_kind] = take(input)?;
        let [session, sequence, acknowledged] =
            [take_number(input)?, take_number(input)?, take_number(input)?];

        // Kinds 1 to 6 have the same content as 8 to 13.
        let current_kind =
            if stored_kind < FIRST_WITH_REVISION { stored_kind + 7 } else { stored_kind };
        let action = match current_kind {
            8 => Action::Write { key: take_field(input)?, value: take_field(input)? },
            9 => Action::Delete { key: take_field(input)? },
            kind @ (10 | 12) => Action::Cas {
                key: take_field(input)?,
                from: Some(take_field(input)?),
                to: take_field(input)?,
                decided: kind == 12,
            },
            kind @ (11 | 13) => Action::Cas {
                key: take_field(input)?,
                from: None,
                to: take_field(input)?,
                decided: kind == 13,
            },
            // Kind 0 is invalid, but was also mapped to 7.
            7 if stored_kind == 7 => Action::OpenSession,
            kind => Action::decode(kind, input)?,
        };

        input.is_empty().then_some(Command { session, sequence, acknowledged, action })
    }

    /// Checks whether the keys that an encoded command writes get a revision.
    pub(super) fn keeps_revisions(bytes: &[u8]) -> bool {
        bytes.first().is_some_and(|kind| *kind >= FIRST_WITH_REVISION)
    }
}

impl Action {
    /// Encodes the fields that follow the keys and values.
    fn encode_numbers(&self, bytes: &mut Vec<u8>) {
        match self {
            Action::Write { .. }
            | Action::Delete { .. }
            | Action::Cas { .. }
            | Action::OpenSession => {}
            Action::Transaction { transaction, decided } => {
                transaction.encode(bytes);
                // 0 is undecided, 1 is false, and 2 is true.
                bytes.push(decided.map_or(0, |holds| 1 + u8::from(holds)));
            }
            Action::GrantLease { ttl_ms } => put_length(bytes, *ttl_ms as usize),
            Action::EndLease { lease, renewed } => put_numbers(bytes, &[*lease, *renewed]),
            Action::WriteWithLease { lease: number, .. }
            | Action::RenewLease { lease: number }
            | Action::RevokeLease { lease: number }
            | Action::AcquireLock { lease: number, .. }
            | Action::ReleaseLock { token: number, .. } => put_number(bytes, *number),
        }
    }

    /// Returns the number of the action's kind, as listed in the module documentation, and its up
    /// to three keys and values in the order of their encoding.
    fn kind_and_fields(&self) -> (u8, [Option<&Bytes>; 3]) {
        match self {
            Action::Write { key, value } => (8, [Some(key), Some(value), None]),
            Action::Delete { key } => (9, [Some(key), None, None]),
            Action::Cas { key, from: Some(from), to, decided } => {
                (if *decided { 12 } else { 10 }, [Some(key), Some(from), Some(to)])
            }
            Action::Cas { key, from: None, to, decided } => {
                (if *decided { 13 } else { 11 }, [Some(key), Some(to), None])
            }
            Action::OpenSession => (7, [None; 3]),
            Action::WriteWithLease { key, value, .. } => (14, [Some(key), Some(value), None]),
            Action::Transaction { .. } => (15, [None; 3]),
            Action::GrantLease { .. } => (16, [None; 3]),
            Action::RenewLease { .. } => (17, [None; 3]),
            Action::RevokeLease { .. } => (18, [None; 3]),
            Action::EndLease { .. } => (19, [None; 3]),
            Action::AcquireLock { name, value, .. } => (20, [Some(name), Some(value), None]),
            Action::ReleaseLock { name, .. } => (21, [Some(name), None, None]),
        }
    }

    /// Decodes the content of a command of kinds 14 to 21.
    fn decode(kind: u8, input: &mut &[u8]) -> Option<Action> {
        Some(match kind {
            14 => Action::WriteWithLease {
                key: take_field(input)?,
                value: take_field(input)?,
                lease: take_number(input)?,
            },
            15 => Action::Transaction {
                transaction: Box::new(Transaction::decode(input)?),
                decided: match take(input)? {
                    [0] => None,
                    [decided @ (1 | 2)] => Some(decided == 2),
                    _ => return None,
                },
            },
            16 => Action::GrantLease { ttl_ms: take_length(input)? },
            17 => Action::RenewLease { lease: take_number(input)? },
            18 => Action::RevokeLease { lease: take_number(input)? },
            19 => Action::EndLease { lease: take_number(input)?, renewed: take_number(input)? },
            20 => Action::AcquireLock {
                name: take_field(input)?,
                value: take_field(input)?,
                lease: take_number(input)?,
            },
            21 => Action::ReleaseLock { name: take_field(input)?, token: take_number(input)? },
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::{Condition, KeyRange, Operation, RangeRead, Test};

    #[test]
    fn every_command_is_read_back_and_no_shorter_one_is() {
        let bytes = Bytes::from_static;
        let key = bytes(b"k");
        let from = Some(bytes(b""));
        let to = bytes(b"value");
        let range = KeyRange { start: key.clone(), end: to.clone() };
        let test = |test| Condition { key: key.clone(), test };
        let transaction = Transaction {
            conditions: vec![test(Test::Value(to.clone())), test(Test::Exists(true))],
            then: vec![
                Operation::Read(key.clone()),
                Operation::Range(RangeRead { range, limit: 3 }),
                Operation::Write { key: key.clone(), value: to.clone(), lease: 5 },
                Operation::Append { key: key.clone(), value: to.clone() },
            ],
            otherwise: vec![Operation::Delete(key.clone())],
        };

        let actions = [
            Action::Write { key: key.clone(), value: to.clone() },
            Action::Delete { key: key.clone() },
            Action::Cas { key: key.clone(), from: from.clone(), to: to.clone(), decided: false },
            Action::Cas { key: key.clone(), from: None, to: to.clone(), decided: false },
            Action::Cas { key: key.clone(), from, to: to.clone(), decided: true },
            Action::Cas { key: key.clone(), from: None, to: to.clone(), decided: true },
            Action::OpenSession,
            Action::WriteWithLease { key: key.clone(), value: to.clone(), lease: 5 },
            Action::Transaction { transaction: Box::new(transaction), decided: Some(false) },
            Action::GrantLease { ttl_ms: 100 },
            Action::RenewLease { lease: 5 },
            Action::RevokeLease { lease: 5 },
            Action::EndLease { lease: 5, renewed: 6 },
            Action::AcquireLock { name: key.clone(), value: to, lease: 5 },
            Action::ReleaseLock { name: key, token: 7 },
        ];

        for action in actions {
            let command = Command { session: 7, sequence: u64::MAX, acknowledged: 3, action };
            let bytes = command.encode();
            assert_eq!(Command::decode(&bytes), Some(command));
            for length in 0..bytes.len() {
                assert_eq!(Command::decode(&bytes[..length]), None);
            }
        }
    }
}
