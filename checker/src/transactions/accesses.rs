//! What each transaction read from other transactions, and which keys it wrote.

use super::history::{KeyId, NONE};

/// An external read: a transaction's first access to a key, if that access is a read.
#[derive(Clone, Copy, Debug)]
pub(super) struct ExternalRead {
    pub(super) key: KeyId,
    /// The index of the transaction that wrote the value, or `NONE` for the initial value.
    pub(super) writer: u32,
}

/// Positions in the `reads` and `writes` of [`Accesses`].
#[derive(Clone, Copy, Default)]
struct Offsets {
    reads: u32,
    writes: u32,
}

/// The read and write sets of a list of transactions. A transaction is identified by its index in
/// the list.
#[derive(Default)]
pub(super) struct Accesses {
    /// For each transaction, its end offsets in `reads` and `writes`.
    ends: Vec<Offsets>,
    reads: Vec<ExternalRead>,
    writes: Vec<KeyId>,
}

impl Accesses {
    /// Adds the accesses of the next transaction, in the order in which the transaction made them.
    /// Each is `(key, is_write, writer_index)`. Only reads use the index.
    pub(super) fn push(&mut self, accesses: impl Iterator<Item = (KeyId, bool, u32)>) {
        let mut accesses: Vec<_> = accesses.collect();
        accesses.sort_by_key(|(key, ..)| *key);
        for of_key in accesses.chunk_by(|(a, ..), (b, ..)| a == b) {
            // The sort is stable, so this is the first access to the key.
            let (key, is_write, writer) = of_key[0];
            if !is_write {
                self.reads.push(ExternalRead { key, writer });
            }
            if of_key.iter().any(|(_, is_write, _)| *is_write) {
                self.writes.push(key);
            }
        }
        self.ends
            .push(Offsets { reads: self.reads.len() as u32, writes: self.writes.len() as u32 });
    }

    fn begin(&self, place: u32) -> Offsets {
        if place == 0 { Offsets::default() } else { self.ends[place as usize - 1] }
    }

    /// Returns the external reads of a transaction, sorted by key.
    pub(super) fn reads(&self, place: u32) -> &[ExternalRead] {
        &self.reads[self.begin(place).reads as usize..self.ends[place as usize].reads as usize]
    }

    /// Returns the keys that a transaction wrote, in ascending order.
    pub(super) fn writes(&self, place: u32) -> &[KeyId] {
        &self.writes[self.begin(place).writes as usize..self.ends[place as usize].writes as usize]
    }

    /// Returns the total number of versions: one initial version for each key, and one for each
    /// write.
    pub(super) fn versions(&self, keys: usize) -> usize {
        keys + self.writes.len()
    }

    /// Returns the number of the version that `writer` wrote, or of the initial version.
    pub(super) fn version(&self, key: KeyId, writer: u32, keys: usize) -> usize {
        match self.ends.get(writer as usize) {
            None => key as usize,
            Some(_) => {
                let write = self.writes(writer).partition_point(|other| *other < key);
                keys + self.begin(writer).writes as usize + write
            }
        }
    }

    /// Returns all accesses, grouped and sorted by key.
    pub(super) fn by_key(&self) -> Vec<KeyAccesses> {
        // Each access is a key, a transaction, and the writer that it read from (`None` for a
        // write).
        let mut accesses: Vec<(KeyId, u32, Option<u32>)> = Vec::new();
        for place in 0..self.ends.len() as u32 {
            accesses
                .extend(self.reads(place).iter().map(|read| (read.key, place, Some(read.writer))));
            accesses.extend(self.writes(place).iter().map(|key| (*key, place, None)));
        }
        accesses.sort_unstable_by_key(|(key, ..)| *key);
        accesses
            .chunk_by(|(a, ..), (b, ..)| a == b)
            .map(|of_key| KeyAccesses {
                key: of_key[0].0,
                accesses: of_key.iter().map(|&(_, place, writer)| (place, writer)).collect(),
            })
            .collect()
    }

    /// Returns two transactions that read the same version of a key and both wrote the key.
    pub(super) fn lost_update(&self) -> Option<(u32, u32, KeyId)> {
        // An update is a key, the writer of the version that was read, and the transaction that
        // read and wrote the key. Sorting makes the updates of one version neighbours.
        let mut updates: Vec<(KeyId, u32, u32)> = Vec::new();
        for place in 0..self.ends.len() as u32 {
            let writes = self.writes(place);
            for read in self.reads(place) {
                if writes.binary_search(&read.key).is_ok() {
                    updates.push((read.key, read.writer, place));
                }
            }
        }
        updates.sort_unstable();
        for pair in updates.windows(2) {
            let (key, writer, updater) = pair[0];
            let (next_key, next_writer, next_updater) = pair[1];
            if key == next_key && writer == next_writer {
                return Some((updater, next_updater, key));
            }
        }
        None
    }
}

/// The accesses to one key.
pub(super) struct KeyAccesses {
    pub(super) key: KeyId,
    /// `(transaction, writer)` for each access, as indexes. `writer` wrote the value that was read,
    /// and is `None` if the access is a write.
    pub(super) accesses: Vec<(u32, Option<u32>)>,
}

/// Stands for the initial value in an [`ExternalRead`].
pub(super) const INITIAL: u32 = NONE;
