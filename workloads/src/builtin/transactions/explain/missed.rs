//! Finds a simpler story among the transactions of a cycle: one read that lacks one write.
//!
//! The checker reports the anomaly of the weakest level, which makes no use of real time if it can do without. A lost
//! append then looks like writes in contradictory orders, and a read of half a transaction needs several cases.

use super::super::decode::key_words;
use super::summary::Summary;
use super::{Explainer, Focus, Which, WrongRead, number};
use checker::transactions::{
    Anomaly, AnomalyKind, DataType, History, KeyId, Proof, Reason, StoredAccess, TxnId, ValueId,
};

/// The maximum number of accesses that are searched pair by pair.
const SEARCH_LIMIT: usize = 100;

/// A read, with the elements of a list or at most one value of a register.
struct Read {
    txn: TxnId,
    key: KeyId,
    values: Vec<ValueId>,
}

#[derive(Clone, Copy)]
struct Write {
    txn: TxnId,
    key: KeyId,
    value: ValueId,
}

/// A read that lacks a write.
struct Miss<'a> {
    read: &'a Read,
    write: Write,
    /// The writer of the older value that a register returned.
    replaced: Option<TxnId>,
    /// Another write of the same transaction, which the reader saw. `None` if the writer had ended before the reader began.
    seen: Option<Write>,
}

impl Explainer<'_> {
    /// Returns the story of a missed write, if it is simpler than the anomaly. Its reasons rely on real time, so they
    /// are left out unless the system `promises_fresh_reads`.
    pub(super) fn missed_write(
        &self,
        anomaly: &Anomaly,
        promises_fresh_reads: bool,
    ) -> Option<Summary> {
        // Whether the cycle holds only under an assumed order of writes.
        let is_one_of_cases = self.cases.supposes(anomaly, self.data_type);
        let is_already_simple = match &anomaly.proof {
            Proof::Cycle(steps) => {
                let misses =
                    steps.iter().filter(|step| matches!(step.reason, Reason::Overwrite { .. }));
                steps.len() == 2 && misses.count() == 1 && !is_one_of_cases
            }
            _ if anomaly.kind == AnomalyKind::IncompatibleOrder => false,
            _ => return None,
        };

        let (reads, writes) = accesses(self.transactions, &anomaly.transactions);
        let miss = self.clearest_miss(&reads, &writes)?;
        let later_misses = self.later_misses(&miss);
        let is_partial_read = is_one_of_cases && miss.seen.is_some() && miss.replaced.is_none();
        let is_lost_write = || {
            later_misses > 0
                && matches!(anomaly.kind, AnomalyKind::G0 | AnomalyKind::IncompatibleOrder)
                && self.cases.keys(anomaly).contains(&miss.read.key)
        };

        // A weaker promise allows a stale read, so the headline must not blame one.
        let may_blame_read = promises_fresh_reads || is_partial_read || is_lost_write();
        let adds_nothing = is_already_simple && later_misses == 0;
        if !may_blame_read || adds_nothing || self.is_ambiguous(&miss) {
            return None;
        }

        let mut summary = self.story(anomaly, &miss, later_misses > 0);
        if promises_fresh_reads {
            summary.reasons = self.reasons(anomaly, &miss, later_misses);
        }
        Some(summary)
    }

    /// Finds a read that lacks a write. Prefers a miss that real time alone proves.
    fn clearest_miss<'a>(&self, reads: &'a [Read], writes: &[Write]) -> Option<Miss<'a>> {
        let mut first = None;
        for read in reads {
            for write in writes {
                let Some(miss) = self.miss(read, *write, reads, writes) else { continue };
                let is_by_real_time = miss.seen.is_none();
                if is_by_real_time {
                    return Some(miss);
                }
                first.get_or_insert(miss);
            }
        }
        first
    }

    fn precedes(&self, earlier: TxnId, later: TxnId) -> bool {
        self.transactions.first_after(earlier).is_some_and(|first| first <= later)
    }

    /// Returns a miss if `read` lacks `write`, although the writer had ended or the reader saw another of its writes. A
    /// register must have returned its initial value, or that of a writer that had ended earlier.
    fn miss<'a>(
        &self,
        read: &'a Read,
        write: Write,
        reads: &[Read],
        writes: &[Write],
    ) -> Option<Miss<'a>> {
        if read.txn == write.txn || read.key != write.key || read.values.contains(&write.value) {
            return None;
        }

        let mut replaced = None;
        if self.data_type == DataType::Register
            && let [old] = read.values[..]
        {
            let source = writes.iter().find(|other| other.key == read.key && other.value == old)?;
            // Unless its writer had ended first, the value that was read may be the newer one.
            if !self.precedes(source.txn, write.txn) {
                return None;
            }
            replaced = Some(source.txn);
        }

        if self.precedes(write.txn, read.txn) {
            return Some(Miss { read, write, replaced, seen: None });
        }

        // Real time does not order the two, so the reader must have seen another of the writer's keys.
        let reader_saw = |sibling: &Write| {
            reads.iter().any(|other| {
                other.txn == read.txn
                    && other.key == sibling.key
                    && other.values.contains(&sibling.value)
            })
        };
        let mut siblings =
            writes.iter().filter(|other| other.txn == write.txn && other.key != read.key);
        let seen = Some(*siblings.find(|sibling| reader_saw(sibling))?);
        Some(Miss { read, write, replaced, seen })
    }

    /// Returns whether a value that the story traces to its writer could have come from another write.
    fn is_ambiguous(&self, miss: &Miss<'_>) -> bool {
        let history = self.transactions;
        let is_repeated = |key: KeyId, value: ValueId| {
            let all = (0..history.len() as TxnId).flat_map(|txn| history.accesses(txn));
            let mut writes = all.filter(|(other_key, access)| {
                *other_key == key && matches!(access, StoredAccess::Write(other) if *other == value)
            });
            writes.nth(1).is_some()
        };
        self.rewrites_initial
            || (miss.replaced.is_some() && is_repeated(miss.read.key, miss.read.values[0]))
            || miss.seen.is_some_and(|seen| is_repeated(seen.key, seen.value))
    }

    /// Counts the reads of the list that began after the wrong read had ended, and lack the element too. Returns
    /// 0 if the reader or any later transaction saw the element, for registers, and if real time does not prove
    /// the miss.
    fn later_misses(&self, miss: &Miss<'_>) -> usize {
        let history = self.transactions;
        let Write { key, value, .. } = miss.write;
        let Some(first_after_reader) = history.first_after(miss.read.txn) else { return 0 };
        if miss.seen.is_some() || self.data_type != DataType::List {
            return 0;
        }

        let place = history.longest_list(key).iter().position(|element| *element == value);
        let reader = miss.read.txn;
        let mut misses = 0;
        // A read is stored as a prefix of the longest list, unless it diverges from that list.
        for txn in reader..history.len() as TxnId {
            for (_, access) in history.accesses(txn).filter(|(read_key, _)| *read_key == key) {
                let StoredAccess::ReadPrefix(length) = access else { continue };
                let shows_value = place.is_some_and(|at| at < length);
                if shows_value {
                    return 0;
                }
                misses += usize::from(txn >= first_after_reader);
            }
        }

        for (txn, read_key, list) in history.diverging_reads() {
            if txn < reader || read_key != key {
                continue;
            }
            if list.contains(&value) {
                return 0;
            }
            misses += usize::from(txn >= first_after_reader);
        }
        misses
    }

    /// Returns words such as `append of 1 to key x`.
    pub(super) fn write_words(&self, key: KeyId, value: ValueId) -> String {
        let noun = if self.data_type == DataType::List { "append" } else { "write" };
        format!(
            "{noun} of {} to {}",
            self.names.value_text(value),
            key_words(self.names.key_text(key))
        )
    }

    /// Writes the headline of a miss, and marks its read.
    fn story(&self, anomaly: &Anomaly, miss: &Miss<'_>, seems_lost: bool) -> Summary {
        let Write { txn, key, value } = miss.write;
        let [reader, writer] = [miss.read.txn, txn].map(|txn| number(anomaly, txn));
        let write = self.write_words(key, value);
        let headline = match miss.seen {
            Some(Write { key, value, .. }) => format!(
                "Transaction {reader} saw only a part of {writer}: its {}, but not its {write}",
                self.write_words(key, value)
            ),
            None if seems_lost => format!(
                "{writer}'s acknowledged {write} seems lost: {reader} and all later reads lack it"
            ),
            None => format!(
                "Transaction {reader} missed {writer}'s {write}, although {writer} had ended before {reader} began"
            ),
        };

        let texts = |Write { key, value, .. }: Write| {
            (self.names.key_text(key).to_owned(), self.names.value_text(value))
        };
        let (key, value) = texts(miss.write);
        let values: Vec<_> = [miss.write].into_iter().chain(miss.seen).map(texts).collect();
        let which = Which::First(
            miss.read.values.iter().map(|value| self.names.value_text(*value)).collect(),
        );
        let wrong = vec![WrongRead { txn: Some(miss.read.txn), key, which }];
        Summary {
            headline,
            objection: format!("{writer}'s {value} is missing"),
            contradicted: miss.seen.is_none().then_some(txn),
            focus: Focus {
                keys: values.iter().map(|(key, _)| key.clone()).collect(),
                values,
                wrong,
            },
            reasons: Vec::new(),
        }
    }

    /// Says why the reader had to see the write, and what it read instead.
    fn reasons(&self, anomaly: &Anomaly, miss: &Miss<'_>, later_misses: usize) -> Vec<String> {
        let Write { txn, key, value } = miss.write;
        let [reader, writer] = [miss.read.txn, txn].map(|txn| number(anomaly, txn));
        let ground = match miss.seen {
            Some(Write { key, value, .. }) => {
                format!("{reader} saw {writer}'s {}", self.write_words(key, value))
            }
            None => format!("{writer} was acknowledged before {reader} began"),
        };
        let duty = format!(
            "{ground}, so {reader} must not miss {writer}'s {}.",
            self.write_words(key, value)
        );

        let key = key_words(self.names.key_text(key));
        let value = self.names.value_text(value);
        let found = match (self.data_type, miss.replaced.map(|txn| number(anomaly, txn))) {
            (DataType::List, _) => format!("{reader} read {key} without {value}."),
            (_, None) => format!("{reader} read the initial value of {key}."),
            (_, Some(old)) => format!(
                "{reader} read {old}'s value, which is older: {old} had ended before {writer} began."
            ),
        };

        let later = match later_misses {
            0 => None,
            1 => Some(format!("The only later read of {key} lacks {value}, too.")),
            count => Some(format!("The {count} later reads of {key} lack {value}, too.")),
        };
        [duty, found].into_iter().chain(later).collect()
    }
}

/// Returns the reads and writes of `txns`, which are in ascending order. Looks at no more than `SEARCH_LIMIT`
/// accesses and as many diverging reads.
fn accesses(history: &History, txns: &[TxnId]) -> (Vec<Read>, Vec<Write>) {
    let diverging = history.diverging_reads().filter(|(txn, ..)| txns.binary_search(txn).is_ok());
    let mut reads: Vec<Read> = diverging
        .take(SEARCH_LIMIT)
        .map(|(txn, key, list)| Read { txn, key, values: list.to_vec() })
        .collect();

    let mut writes = Vec::new();
    let all =
        txns.iter().flat_map(|txn| history.accesses(*txn).map(|(key, access)| (*txn, key, access)));
    for (txn, key, access) in all.take(SEARCH_LIMIT) {
        match access {
            StoredAccess::Write(value) => writes.push(Write { txn, key, value }),
            StoredAccess::ReadRegister(value) => {
                reads.push(Read { txn, key, values: Vec::from_iter(value) })
            }
            StoredAccess::ReadPrefix(length) => {
                reads.push(Read { txn, key, values: history.longest_list(key)[..length].to_vec() })
            }
            _ => {}
        }
    }

    // Keep only the reads of acknowledged transactions.
    reads.retain(|read| history.first_after(read.txn).is_some());
    (reads, writes)
}
