//! The encoding of the state machine in a snapshot.
//!
//! ```text
//! block  = record+                       ends with the record that reaches 64 KiB
//! record = 1 applied:u64 evicted:u64                            the first one
//!        | 5 lease:u64 ttl_ms:u32 renewed:u64                   in order of leases
//!        | 4 key stored                                         in order of keys
//!        | 3 session:u64 used:u64 floor:u64 count:u32 answer*   in order of sessions
//!        | 6 oldest:u64                                         the first revision of the changes
//!        | 7 revision:u64 key (0 | 1 stored)                    recent changes, in their order
//!        | 2 key value                                          from versions without revisions
//! stored = value created:u64 revision:u64 lease:u64
//! answer = sequence:u64 kind:u8 content                         see `encode_answer`
//! key, value = length:u32 bytes
//! ```
//!
//! The export contains everything that later commands depend on, including the session table:
//! without it, a command that is retried after a restore would take effect twice. The eviction
//! order of sessions follows from `used`, so it is not stored. This module rejects data that
//! [`Store::export`] could not have written. Other corruption is detected by the checksums of the
//! snapshot file.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdMap;

use super::keys::Keys;
use super::leases::Lease;
use super::range::RangeResult;
use super::recent::RecentChanges;
use super::sessions::{Session, Sessions, value_bytes};
use super::stored_value::StoredValue;
use super::transaction::{OperationResult, TransactionResult};
use super::{Answer, Store};
use crate::bug::{Bug, Bugs};
use crate::encoding::{
    put_field, put_length, put_number, put_numbers, take, take_bool, take_field, take_length,
    take_list, take_number,
};

/// The target size of a block in bytes. A block ends with the record that reaches this size.
pub(super) const BLOCK: usize = 64 << 10;
/// The maximum size of a block: almost 64 KiB, plus the largest record.
pub(crate) const BLOCK_MAX: usize = BLOCK + (6 << 20);

// The first byte of each kind of record.
const HEAD: u8 = 1;
const PAIR_WITHOUT_REVISIONS: u8 = 2;
const SESSION: u8 = 3;
const PAIR: u8 = 4;
const LEASE: u8 = 5;
const OLDEST_REVISION: u8 = 6;
const CHANGE: u8 = 7;

impl Store {
    /// Returns the encoded state, one block at a time.
    pub fn export(&self) -> impl Iterator<Item = Vec<u8>> + '_ {
        // Implements the bug `snapshot-drops-sessions`.
        let drops_sessions = self.bugs.has(Bug::SnapshotDropsSessions);
        let sessions = if drops_sessions { None } else { Some(&self.sessions.table) };

        let mut head = vec![HEAD];
        put_number(&mut head, self.applied);
        put_number(&mut head, self.sessions.evicted);

        let Keys { map, leases, recent } = &self.keys;
        let detaches_leases = self.bugs.has(Bug::SnapshotDetachesLeases);
        let leases = leases.table.iter().map(|(id, lease)| encode_lease(*id, lease));
        let pairs = map.iter().map(move |(key, stored)| {
            // Implements the bug `snapshot-detaches-leases`.
            if detaches_leases && stored.lease != 0 {
                encode_pair(key, &StoredValue { lease: 0, ..stored.clone() })
            } else {
                encode_pair(key, stored)
            }
        });

        let sessions =
            sessions.into_iter().flatten().map(|(id, session)| encode_session(*id, session));

        let mut oldest = vec![OLDEST_REVISION];
        put_number(&mut oldest, recent.oldest);
        let recent = std::iter::once(oldest).chain(recent.encoded(0).map(encode_change));

        BlockPacker(std::iter::once(head).chain(leases).chain(pairs).chain(sessions).chain(recent))
    }

    /// Restores the state from exported blocks.
    ///
    /// # Errors
    /// Returns an error if a block cannot be read, or was not written by [`Store::export`].
    pub fn import(
        bugs: Bugs,
        blocks: impl Iterator<Item = io::Result<Vec<u8>>>,
    ) -> io::Result<Store> {
        let mut import = Import::default();
        for block in blocks {
            let block = block?;
            let mut rest = &block[..];
            while !rest.is_empty() {
                import.read_record(&mut rest).ok_or_else(|| {
                    io::Error::new(
                        io::ErrorKind::InvalidData,
                        "a record of the state cannot be decoded",
                    )
                })?;
            }
        }
        import
            .finish(bugs)
            .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "the state is not complete"))
    }
}

/// Packs records into blocks.
struct BlockPacker<I>(I);

impl<I: Iterator<Item = Vec<u8>>> Iterator for BlockPacker<I> {
    type Item = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        let mut block = self.0.next()?;
        // The last record may make the block larger than `BLOCK`. Otherwise, a record that does not
        // fit would have to be kept for the next block.
        while block.len() < BLOCK
            && let Some(record) = self.0.next()
        {
            block.extend_from_slice(&record);
        }
        Some(block)
    }
}

/// Encodes a key with its value.
pub(super) fn encode_pair(key: &Bytes, stored: &StoredValue) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(33 + key.len() + stored.value.len());
    bytes.push(PAIR);
    put_field(&mut bytes, key);
    stored.encode(&mut bytes);
    bytes
}

/// Encodes a lease without its keys, because each key is encoded with its lease.
pub(super) fn encode_lease(id: u64, lease: &Lease) -> Vec<u8> {
    let mut bytes = vec![LEASE];
    put_number(&mut bytes, id);
    put_length(&mut bytes, lease.ttl_ms as usize);
    put_number(&mut bytes, lease.renewed);
    bytes
}

fn encode_change((revision, encoded): (u64, &[u8])) -> Vec<u8> {
    [&[CHANGE][..], &revision.to_le_bytes(), encoded].concat()
}

/// Encodes a session with its answers.
pub(super) fn encode_session(id: u64, session: &Session) -> Vec<u8> {
    let mut bytes = vec![SESSION];
    put_numbers(&mut bytes, &[id, session.used, session.floor]);
    put_length(&mut bytes, session.answers.len());
    for (sequence, answer) in &session.answers {
        put_number(&mut bytes, *sequence);
        encode_answer(&mut bytes, answer);
    }
    bytes
}

/// Appends the kind of an answer and its content. The kinds are stored, so they must not change.
fn encode_answer(bytes: &mut Vec<u8>, answer: &Answer) {
    let (kind, number) = match answer {
        Answer::Done => (1, None),
        Answer::Swapped => (2, None),
        Answer::Mismatch => (3, None),
        Answer::Opened(session) => (4, Some(session)),
        Answer::SessionExpired => (5, None),
        Answer::SessionStale => (6, None),
        Answer::Malformed => (7, None),
        Answer::Transaction(_) => (8, None),
        Answer::Leased { lease, .. } => (9, Some(lease)),
        Answer::LeaseNotFound => (10, None),
        Answer::Acquired(token) => (11, Some(token)),
        Answer::Released => (12, None),
        Answer::Held(token) => (13, Some(token)),
        Answer::TooLarge => (14, None),
    };

    bytes.push(kind);
    if let Some(number) = number {
        put_number(bytes, *number);
    }

    match answer {
        Answer::Leased { ttl_ms, .. } => put_length(bytes, *ttl_ms as usize),
        Answer::Transaction(result) => {
            put_number(bytes, result.revision);
            bytes.push(u8::from(result.succeeded));
            put_length(bytes, result.results.len());
            result.results.iter().for_each(|result| encode_result(bytes, result));
        }
        _ => {}
    }
}

/// Appends the kind of a result and its content. The kinds are stored, so they must not change.
fn encode_result(bytes: &mut Vec<u8>, result: &OperationResult) {
    match result {
        OperationResult::Done => bytes.push(1),
        OperationResult::Value(None) => bytes.push(2),
        OperationResult::Value(Some(stored)) => {
            bytes.push(3);
            stored.encode(bytes);
        }
        OperationResult::Range(RangeResult { entries, more }) => {
            bytes.extend([4, u8::from(*more)]);
            put_length(bytes, entries.len());
            for (key, stored) in entries {
                put_field(bytes, key);
                stored.encode(bytes);
            }
        }
    }
}

/// A state that is being restored.
#[derive(Default)]
struct Import {
    head: Option<(u64, u64)>,
    keys: Keys,
    /// The first revision of the recent changes. `None` for snapshots written before revisions were
    /// introduced.
    oldest: Option<u64>,
    table: OrdMap<u64, Session>,
}

impl Import {
    /// Reads one record from the front of `rest`. Returns `None` if it is malformed, repeated or out
    /// of order.
    fn read_record(&mut self, rest: &mut &[u8]) -> Option<()> {
        let [kind] = take(rest)?;
        // The head is the first record, and occurs only once.
        let is_first = self.head.is_none();
        if (kind == HEAD) != is_first {
            return None;
        }

        match kind {
            HEAD => self.head = Some((take_number(rest)?, take_number(rest)?)),
            PAIR_WITHOUT_REVISIONS => {
                let key = take_field(rest)?;
                let value = take_field(rest)?;
                let stored = StoredValue { value, ..StoredValue::default() };
                if self.keys.map.insert(key, stored).is_some() {
                    return None;
                }
            }
            SESSION => {
                let id = take_number(rest)?;
                let used = take_number(rest)?;
                let floor = take_number(rest)?;
                let answer = |rest: &mut &[u8]| Some((take_number(rest)?, take_answer(rest)?));
                let answers: BTreeMap<u64, Answer> = take_list(rest, answer)?.into_iter().collect();
                let bytes = answers.values().map(value_bytes).sum();
                let session = Session { used, floor, answers, bytes };
                if self.table.insert(id, session).is_some() {
                    return None;
                }
            }
            PAIR => {
                let key = take_field(rest)?;
                let stored = StoredValue::decode(rest)?;
                // The leases are exported before the keys, so this lease must have been read already.
                if !self.keys.leases.exists(stored.lease) {
                    return None;
                }
                if self.keys.replace(&key, Some(stored)).is_some() {
                    return None;
                }
            }
            LEASE => {
                let id = take_number(rest)?;
                let lease = Lease::new(take_length(rest)?, take_number(rest)?);
                if self.keys.leases.table.insert(id, lease).is_some() {
                    return None;
                }
            }
            OLDEST_REVISION => {
                if self.oldest.is_some() {
                    return None;
                }
                let oldest = take_number(rest)?;
                self.oldest = Some(oldest);
                self.keys.recent = RecentChanges::new(oldest);
            }
            CHANGE => {
                let revision = take_number(rest)?;
                let key = take_field(rest)?;
                let value = if take_bool(rest)? { Some(StoredValue::decode(rest)?) } else { None };
                if revision < self.oldest? {
                    return None;
                }
                self.keys.recent.push(revision, &key, value.as_ref());
            }
            _ => return None,
        }

        Some(())
    }

    /// Returns the restored state. Returns `None` if the first record is missing.
    fn finish(self, bugs: Bugs) -> Option<Store> {
        let Import { head, mut keys, oldest, table } = self;
        let (applied, evicted) = head?;
        if oldest.is_none() {
            // The export predates revisions and lists no changes, so watches can start only after
            // it.
            keys.recent = RecentChanges::new(applied + 1);
        }
        // Implements the bug `watch-skips-gap`: the changes are lost, but the list claims to be
        // complete.
        let has_gap = bugs.has(Bug::WatchSkipsGap) && !keys.recent.is_empty();
        if has_gap {
            keys.recent = RecentChanges::new(1);
        }
        let by_use = table.iter().map(|(id, session)| (session.used, *id)).collect();
        let bytes = table.values().map(|session| session.bytes).sum();
        let sessions = Sessions { table, by_use, evicted, bytes };
        let mut store = Store { keys, sessions, applied, bugs, ..Store::default() };
        if has_gap {
            store.mark(Bug::WatchSkipsGap, true);
        }
        Some(store)
    }
}

/// Takes what `encode_answer` wrote from the front of `rest`.
fn take_answer(rest: &mut &[u8]) -> Option<Answer> {
    Some(match take(rest)? {
        [1] => Answer::Done,
        [2] => Answer::Swapped,
        [3] => Answer::Mismatch,
        [4] => Answer::Opened(take_number(rest)?),
        [5] => Answer::SessionExpired,
        [6] => Answer::SessionStale,
        [7] => Answer::Malformed,
        [8] => Answer::Transaction(Arc::new(TransactionResult {
            revision: take_number(rest)?,
            succeeded: take_bool(rest)?,
            results: take_list(rest, take_result)?,
        })),
        [9] => Answer::Leased { lease: take_number(rest)?, ttl_ms: take_length(rest)? },
        [10] => Answer::LeaseNotFound,
        [11] => Answer::Acquired(take_number(rest)?),
        [12] => Answer::Released,
        [13] => Answer::Held(take_number(rest)?),
        [14] => Answer::TooLarge,
        _ => return None,
    })
}

/// Takes what `encode_result` wrote from the front of `rest`.
fn take_result(rest: &mut &[u8]) -> Option<OperationResult> {
    Some(match take(rest)? {
        [1] => OperationResult::Done,
        [2] => OperationResult::Value(None),
        [3] => OperationResult::Value(Some(StoredValue::decode(rest)?)),
        [4] => {
            let more = take_bool(rest)?;
            let entry = |rest: &mut &[u8]| Some((take_field(rest)?, StoredValue::decode(rest)?));
            OperationResult::Range(RangeResult { entries: take_list(rest, entry)?, more })
        }
        _ => return None,
    })
}
