//! Finds the acknowledged writes of registers that an older version has outlived.
//!
//! A write that no read shows may simply have been overwritten. It is missing only if a read after its acknowledgement
//! returned an *older* version. A version is certainly older if it is the initial one, or if the write was built on it:
//! the writer read that version, or one that was built on it, or depends on its writer (see `causes`). A version whose
//! writer had finished earlier is only probably older, because a store may order writes by its own timestamps. That is
//! enough for a warning.

use super::causes::Causes;
use super::{Evidence, Loss, LossReads, Losses, Search};
use crate::builtin::transactions::promise::Criterion;
use checker::transactions::{KeyId, Level, StoredAccess, TxnId, ValueId};
use std::collections::HashMap;

/// A transaction's accesses to one key.
#[derive(Clone, Copy)]
struct Visit {
    txn: TxnId,
    /// The result of the first access, if that was a read. `Some(None)` is the initial value.
    read: Option<Option<ValueId>>,
    /// The value of the last write.
    written: Option<ValueId>,
}

/// A version of a key: the position of its writer's visit, or `None` for the initial version.
type Version = Option<usize>;
const INITIAL_VERSION: Version = None;

/// The visits to a key, in the order of the transactions.
struct Register<'a> {
    search: &'a Search<'a>,
    key: KeyId,
    visits: &'a [Visit],
    /// For each visit, the version that it read, if that is known.
    reads: Vec<Option<Version>>,
}

/// Groups the accesses by register, and adds the missing writes of each register to `losses`.
pub(super) fn find(search: &Search<'_>, losses: &mut Losses) {
    let keys = visits_by_key(search);
    // Skip a register if its initial value was written again, because its reads are ambiguous.
    let keys = (0..).zip(&keys).filter(|(key, _)| search.rewritten.binary_search(key).is_err());
    let registers = keys.map(|(key, visits)| Register::new(search, key, visits));
    let promise = search.promise;
    // Dependencies serve only to prove a loss by final reads, and order the versions only from read
    // committed on.
    let mut causes = Causes::default();
    if !search.finals.is_empty() && promise.level.implies(Level::ReadCommitted) {
        let has_sessions = promise.criterion == Criterion::Level
            && promise.level.implies(Level::StrongSessionReadCommitted);
        let pairs = registers.clone().flat_map(|register| register.writers_and_readers()).collect();
        causes = Causes::new(pairs, if has_sessions { search.operations } else { &[] });
    }
    registers.for_each(|register| register.judge(&causes, losses));
}

/// Returns for each key what each transaction did to it: its read before any write, and its last write.
fn visits_by_key(search: &Search<'_>) -> Vec<Vec<Visit>> {
    let mut keys: Vec<Vec<Visit>> = vec![Vec::new(); search.transactions.key_count()];
    for txn in search.txns() {
        for (key, access) in search.transactions.accesses(txn) {
            let visits = &mut keys[key as usize];
            let own_visit = visits.last_mut().filter(|visit| visit.txn == txn);
            match (access, own_visit) {
                (StoredAccess::Write(value), Some(visit)) => visit.written = Some(value),
                (StoredAccess::Write(value), None) => {
                    visits.push(Visit { txn, read: None, written: Some(value) });
                }
                (StoredAccess::ReadRegister(value), None) => {
                    visits.push(Visit { txn, read: Some(value), written: None });
                }
                _ => {}
            }
        }
    }
    keys
}

impl<'a> Register<'a> {
    fn new(search: &'a Search<'a>, key: KeyId, visits: &'a [Visit]) -> Self {
        let writes =
            visits.iter().zip(0..).filter_map(|(visit, place)| Some((visit.written?, place)));
        let mut writes: Vec<(ValueId, usize)> = writes.collect();
        writes.sort_unstable();
        // The version is unknown if no transaction or several wrote the value.
        let version_read = |visit: &Visit| -> Option<Version> {
            let Some(value) = visit.read? else { return Some(INITIAL_VERSION) };
            let start = writes.partition_point(|(written, _)| *written < value);
            match writes[start..] {
                [_, (second, _), ..] if second == value => None,
                [(first, place), ..] if first == value => Some(Some(place)),
                _ => None,
            }
        };
        let reads = visits.iter().map(version_read).collect();
        Self { search, key, visits, reads }
    }

    fn txn(&self, place: usize) -> TxnId {
        self.visits[place].txn
    }

    fn writers_and_readers(&self) -> Vec<(TxnId, TxnId)> {
        let pair = |place: usize| Some((self.txn(self.reads[place]??), self.txn(place)));
        (0..self.visits.len()).filter_map(pair).collect()
    }

    /// Returns what depends on the writer of `version`, up to the last acknowledged write of the key.
    fn effects(&self, version: usize, causes: &Causes) -> HashMap<TxnId, TxnId> {
        let writers = self.visits.iter().filter(|visit| visit.written.is_some());
        let end = writers.filter_map(|visit| self.search.transactions.first_after(visit.txn)).max();
        causes.effects(self.txn(version), end.unwrap_or(0))
    }

    /// Returns the visit at `place`, the writer of the version that it read, and so on.
    fn lineage(&self, place: usize) -> impl Iterator<Item = usize> {
        // The limit ends a cycle, which only an invalid history has.
        std::iter::successors(Some(place), |place| self.reads[*place]?).take(self.visits.len())
    }

    /// Returns for each visit whether what it wrote is certainly newer than `version`.
    fn newer_than(&self, version: Version, causes: &Causes) -> Vec<bool> {
        let count = self.visits.len();
        let Some(version) = version else { return vec![true; count] };
        let mut is_newer = self.built_on(version);
        let effects = self.effects(version, causes);
        for (visit, is_newer) in self.visits.iter().zip(&mut is_newer) {
            *is_newer |= effects.contains_key(&visit.txn);
        }
        is_newer
    }

    /// Returns for each visit whether its [lineage](Self::lineage) leads back to `version`.
    fn built_on(&self, version: usize) -> Vec<bool> {
        let count = self.visits.len();
        // A visit has the same answer as its ancestors, so each walk stops at the first known answer.
        let mut known: Vec<Option<bool>> = vec![None; count];
        known[version] = Some(true);
        for place in 0..count {
            let is_built_on = self.lineage(place).find_map(|earlier| known[earlier]) == Some(true);
            for earlier in self.lineage(place) {
                if known[earlier].is_some() {
                    break;
                }
                known[earlier] = Some(is_built_on);
            }
        }
        // A version is not built on itself.
        known[version] = Some(false);
        known.into_iter().map(|is_built_on| is_built_on == Some(true)).collect()
    }

    /// Returns whether the reader at `place` began after the acknowledgement of the write at `writer`, and read a
    /// version that is probably older.
    fn misses(&self, place: usize, writer: usize) -> bool {
        let precedes = |earlier, later| self.search.precedes(self.txn(earlier), self.txn(later));
        if !precedes(writer, place) {
            return false;
        }
        match self.reads[place] {
            // The visit has no read, or the version that it read is unknown.
            None => false,
            Some(INITIAL_VERSION) => true,
            Some(Some(source)) => {
                let is_overwritten = self.reads[writer] == Some(Some(source));
                is_overwritten || precedes(source, writer)
            }
        }
    }

    /// Adds the missing writes of this register to `losses`. The writes that the last read was built on have survived.
    fn judge(&self, causes: &Causes, losses: &mut Losses) {
        let places = 0..self.visits.len();
        let read_places = places.clone().filter(|place| self.visits[*place].read.is_some());
        let Some(last_read) = read_places.clone().next_back() else { return };
        let mut surviving: Vec<usize> = self.lineage(last_read).collect();
        surviving.sort_unstable();

        let readers: Vec<TxnId> = read_places.clone().map(|place| self.txn(place)).collect();
        let final_reads: Vec<usize> =
            read_places.clone().filter(|place| self.search.is_final(self.txn(*place))).collect();
        let is_newer_than_final_reads = self.newer_than_all(&final_reads, causes);
        let last_readers = if is_newer_than_final_reads.contains(&true) {
            self.last_readers()
        } else {
            HashMap::new()
        };
        let last_read_of_other_version =
            read_places.rev().find(|place| self.reads[*place] != self.reads[last_read]);

        for place in places.filter(|place| surviving.binary_search(place).is_err()) {
            let Visit { txn: writer, written: Some(value), .. } = self.visits[place] else {
                continue;
            };
            let loss = |evidence| Loss { writer, key: self.key, value, evidence };
            // The write is proven lost if it preceded the final reads, and is newer than all that they returned.
            if is_newer_than_final_reads[place]
                && self.search.precedes(writer, self.txn(final_reads[0]))
            {
                let reads = self.loss_reads(place, final_reads[0], &last_readers);
                losses.add_proven(loss(Evidence::FinalReads), reads, || {
                    self.witnesses(place, &final_reads, causes)
                });
                continue;
            }

            // Without a proof, look for weaker evidence: a later surviving write that missed this one, a long
            // absence, or final reads that all miss it.
            let evidence = match self.overtaking_value(place, &surviving) {
                Some(value) => Some(Evidence::Overtaken(value)),
                None if self.misses(last_read, place) => {
                    let shown_by = last_read_of_other_version.map(|read| self.txn(read));
                    self.search.long_absence(writer, shown_by, &readers)
                }
                None => None,
            };
            let is_outlived =
                !final_reads.is_empty() && final_reads.iter().all(|read| self.misses(*read, place));
            if let Some(evidence) = evidence {
                losses.all.push(loss(evidence));
            } else if is_outlived {
                losses.all.push(loss(Evidence::Outlived));
            }
        }
    }

    /// Returns the last transaction that read each version.
    fn last_readers(&self) -> HashMap<usize, TxnId> {
        let reader = |place: usize| Some((self.reads[place]??, self.txn(place)));
        (0..self.visits.len()).filter_map(reader).collect()
    }

    /// Returns the reads that tell when the write at `place` was lost.
    fn loss_reads(
        &self,
        place: usize,
        first_final: usize,
        last_readers: &HashMap<usize, TxnId>,
    ) -> LossReads {
        let writer = self.txn(place);
        let last_sighting = last_readers.get(&place).copied().filter(|reader| *reader > writer);
        let from = self.search.first_after(writer, last_sighting);
        let mut later = self.visits.partition_point(|visit| visit.txn < from)..first_final;
        let first_miss = later.find(|reader| self.misses(*reader, place)).unwrap_or(first_final);
        LossReads {
            last_sighting,
            first_miss: self.txn(first_miss),
            first_final: self.txn(first_final),
        }
    }

    /// Returns the value of the first `surviving` visit that began after the write at `place`, if that visit missed the
    /// write. `surviving` is in ascending order.
    fn overtaking_value(&self, place: usize, surviving: &[usize]) -> Option<ValueId> {
        let writer = self.txn(place);
        let began_after_write = |other: &usize| self.search.precedes(writer, self.txn(*other));
        let next = *surviving.get(surviving.partition_point(|other| !began_after_write(other)))?;
        if self.misses(next, place) { self.visits[next].written } else { None }
    }

    /// Returns for each visit whether what it wrote is certainly newer than all that the final reads, and any reads
    /// after the first of them, returned.
    fn newer_than_all(&self, finals: &[usize], causes: &Causes) -> Vec<bool> {
        let count = self.visits.len();
        let Some(first) = finals.first() else { return vec![false; count] };
        let reading = (*first..count).filter(|place| self.visits[*place].read.is_some());
        let mut versions: Vec<Option<Version>> = reading.map(|place| self.reads[place]).collect();
        versions.sort_unstable();
        versions.dedup();
        let mut is_newer = vec![true; count];
        for version in versions {
            // Nothing is certainly newer than a version that is not known.
            let Some(version) = version else { return vec![false; count] };
            for (than_all, than_this) in is_newer.iter_mut().zip(self.newer_than(version, causes)) {
                *than_all &= than_this;
            }
            if !is_newer.contains(&true) {
                break;
            }
        }
        is_newer
    }

    /// Returns the final readers, and the transactions that lead from the versions that they read to the write at `place`.
    fn witnesses(&self, place: usize, finals: &[usize], causes: &Causes) -> Vec<TxnId> {
        let final_versions: Vec<usize> =
            finals.iter().filter_map(|reader| self.reads[*reader].flatten()).collect();
        // Follow the versions that the write was built on, back to the oldest that a final read returned.
        let mut lineage: Vec<usize> = self.lineage(place).collect();
        let oldest = lineage.iter().rposition(|writer| final_versions.contains(writer));
        lineage.truncate(oldest.map_or(0, |oldest| oldest + 1));
        let mut all = Vec::from_iter(lineage.iter().chain(finals).map(|place| self.txn(*place)));
        // The write depends on the other final versions through a chain of causes.
        for version in final_versions.into_iter().filter(|version| !lineage.contains(version)) {
            let cause_of = self.effects(version, causes);
            let writer = self.txn(place);
            all.extend(std::iter::successors(Some(writer), |txn| cause_of.get(txn).copied()));
        }
        all
    }
}
