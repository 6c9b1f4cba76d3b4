//! Finds the acknowledged appends that the last read of their list lacks.

use super::{Evidence, Loss, LossReads, Losses, Search};
use checker::transactions::{KeyId, StoredAccess, TxnId, ValueId};
use std::collections::{BTreeMap, HashMap};

/// A read of a list.
#[derive(Clone, Copy)]
struct Read<'a> {
    txn: TxnId,
    list: &'a [ValueId],
    /// Whether the list is a prefix of the longest one.
    is_prefix: bool,
}

/// What happened to a key whose last read lacks an append.
#[derive(Default)]
struct Suspect<'a> {
    missing: Vec<(TxnId, ValueId)>,
    reads: Vec<Read<'a>>,
    appends: Vec<(TxnId, ValueId)>,
}

pub(super) fn find(search: &Search<'_>, losses: &mut Losses) {
    let mut suspects = suspects(search);
    if suspects.is_empty() {
        return;
    }
    for_each_read(search, |key, read| {
        suspects.entry(key).and_modify(|suspect| suspect.reads.push(read));
    });
    for_each_append(search, |txn, key, value| {
        suspects.entry(key).and_modify(|suspect| suspect.appends.push((txn, value)));
    });
    for (key, mut suspect) in suspects {
        suspect.reads.sort_by_key(|read| read.txn);
        suspect.judge(search, key, losses);
    }
}

fn for_each_read<'a>(search: &Search<'a>, mut visit: impl FnMut(KeyId, Read<'a>)) {
    let history = search.transactions;
    for txn in search.txns() {
        for (key, access) in history.accesses(txn) {
            if let StoredAccess::ReadPrefix(length) = access {
                let list = &history.longest_list(key)[..length];
                visit(key, Read { txn, list, is_prefix: true });
            }
        }
    }
    for (txn, key, list) in history.diverging_reads() {
        visit(key, Read { txn, list, is_prefix: false });
    }
}

fn for_each_append(search: &Search<'_>, mut visit: impl FnMut(TxnId, KeyId, ValueId)) {
    for txn in search.txns() {
        for (key, access) in search.transactions.accesses(txn) {
            if let StoredAccess::Write(value) = access {
                visit(txn, key, value);
            }
        }
    }
}

/// Returns the keys whose last read lacks an append that was acknowledged before it.
fn suspects<'a>(search: &Search<'a>) -> BTreeMap<KeyId, Suspect<'a>> {
    // A list that is never read keeps transaction 0 as its reader, which no append precedes.
    let mut last_reads: Vec<(TxnId, &[ValueId])> = vec![(0, &[]); search.transactions.key_count()];
    for_each_read(search, |key, read| {
        let (last_reader, last_list) = &mut last_reads[key as usize];
        if read.txn >= *last_reader {
            *last_reader = read.txn;
            *last_list = read.list;
        }
    });
    let shown = ShownElements::new(&last_reads);
    let mut suspects: BTreeMap<KeyId, Suspect<'_>> = BTreeMap::new();
    for_each_append(search, |txn, key, value| {
        let (last_reader, _) = last_reads[key as usize];
        if search.precedes(txn, last_reader) && !shown.contains(key, value) {
            suspects.entry(key).or_default().missing.push((txn, value));
        }
    });
    suspects
}

/// The elements that the last read of each key shows, in one allocation.
struct ShownElements {
    /// Grouped by key, and sorted within each key.
    elements: Vec<ValueId>,
    /// Where the elements of each key start, followed by the number of all elements.
    starts: Vec<usize>,
}

impl ShownElements {
    fn new(last_reads: &[(TxnId, &[ValueId])]) -> Self {
        let mut elements = Vec::new();
        let mut starts = vec![0];
        for (_, list) in last_reads {
            let start = elements.len();
            elements.extend_from_slice(list);
            elements[start..].sort_unstable();
            starts.push(elements.len());
        }
        Self { elements, starts }
    }

    fn contains(&self, key: KeyId, value: ValueId) -> bool {
        let key = key as usize;
        self.elements[self.starts[key]..self.starts[key + 1]].binary_search(&value).is_ok()
    }
}

impl Suspect<'_> {
    /// Returns the last transaction that read each element.
    fn last_sightings(&self) -> HashMap<ValueId, TxnId> {
        let mut sightings = HashMap::new();
        // How many elements of the longest list the later reads have shown already.
        let mut covered = 0;
        for read in self.reads.iter().rev() {
            let mut new = read.list;
            if read.is_prefix {
                new = read.list.get(covered..).unwrap_or_default();
                covered += new.len();
            }
            for value in new {
                sightings.entry(*value).or_insert(read.txn);
            }
        }
        sightings
    }

    /// Adds the missing appends to `losses`: as proven if the final reads lack them, or else if they were overtaken or
    /// have been missing for long.
    ///
    /// An append is overtaken if the last read shows another one that began after it had ended.
    fn judge(&self, search: &Search<'_>, key: KeyId, losses: &mut Losses) {
        let sightings = self.last_sightings();
        let mut readers: Vec<TxnId> = self.reads.iter().map(|read| read.txn).collect();
        readers.dedup();
        let finals: Vec<TxnId> =
            readers.iter().copied().filter(|txn| search.is_final(*txn)).collect();
        let newest_shown_append = self.newest_shown_append();

        for &(writer, value) in &self.missing {
            let loss = |evidence| Loss { writer, key, value, evidence };
            let shown_by = sightings.get(&value).copied();
            if let Some(&first_final) = finals.first()
                && search.precedes(writer, first_final)
            {
                let is_shown_at_end = shown_by.is_some_and(|reader| reader >= first_final);
                if !is_shown_at_end {
                    let from = search.first_after(writer, shown_by);
                    let first_miss = readers[readers.partition_point(|reader| *reader < from)];
                    let last_sighting = shown_by.filter(|reader| *reader > writer);
                    let reads = LossReads { last_sighting, first_miss, first_final };
                    losses.add_proven(loss(Evidence::FinalReads), reads, || finals.clone());
                }
            } else if let Some((newest_writer, newest_value)) = newest_shown_append
                && search.precedes(writer, newest_writer)
            {
                losses.all.push(loss(Evidence::Overtaken(newest_value)));
            } else if let Some(evidence) = search.long_absence(writer, shown_by, &readers) {
                losses.all.push(loss(evidence));
            }
        }
    }

    /// Returns the writer and the value of the latest append that the last read shows.
    fn newest_shown_append(&self) -> Option<(TxnId, ValueId)> {
        // A value that was appended again counts from its first append.
        let first_appends: HashMap<ValueId, TxnId> =
            self.appends.iter().rev().map(|(txn, value)| (*value, *txn)).collect();
        let last_list = self.reads.last()?.list;
        last_list.iter().filter_map(|value| Some((*first_appends.get(value)?, *value))).max()
    }
}
