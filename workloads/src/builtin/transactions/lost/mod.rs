//! Finds acknowledged writes that the system has forgotten.
//!
//! An isolation level without real time allows a transaction to take effect after everything else, so it allows a
//! system to forget one. Whether a missing write is a violation depends on the reads that lack it:
//!
//! - **Final reads** (see `marks`) must show every acknowledged write. If none of them shows it, the write is *lost*,
//!   which violates every level. One final read that shows it is enough, because the others may come from replicas
//!   that lag. A promise without durability gets a warning.
//! - **Other reads** may be stale. If the last read of a key lacks a write, the write *seems lost* when a short lag
//!   cannot explain that: the key went on without the write, or the write has been missing for a long time. This is
//!   only a warning.
//!
//! `lists` and `registers` find the missing writes of a key, and `report` puts them into words. They use only the
//! checker's arrays and a [`Clock`], so streamed files get the same result.

mod causes;
mod clock;
mod lists;
mod registers;
mod report;

pub(super) use clock::Clock;
pub(super) use report::LossReport;

use super::promise::Promise;
use checker::transactions::{DataType, History, KeyId, TxnId, ValueId};
use history::Operation;
use std::time::Duration;

/// A write that is missing for this long is not explained by the usual lag of a replica.
pub(crate) const LONGEST_LAG: Duration = Duration::from_secs(2);
/// In a history without times, a write must be missing from this many reads instead.
const FEWEST_MISSES: usize = 2;

/// An acknowledged write that the last read of its key lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Loss {
    writer: TxnId,
    key: KeyId,
    value: ValueId,
    evidence: Evidence,
}

/// Why a write is more than late.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Evidence {
    /// No final read shows the write.
    FinalReads,
    /// Each final read shows a version that is probably older.
    Outlived,
    /// This value was written after the acknowledgement, on top of a version without the write.
    Overtaken(ValueId),
    /// The write has been missing for this long.
    MissingFor(Duration),
    /// The write is missing from this many reads, in a history without times.
    MissingFrom(usize),
}

/// The missing writes of a history.
#[derive(Debug, Default)]
pub(super) struct Losses {
    /// In the order of the writers.
    all: Vec<Loss>,
    /// Of the writes that final reads lack, the one that was missed first.
    proof: Option<LossProof>,
}

/// The reads that tell when a write was lost.
#[derive(Clone, Copy, Debug)]
struct LossReads {
    /// The last read that showed the write, if it began after the writer.
    last_sighting: Option<TxnId>,
    /// The first read after that and after the acknowledgement, which lacks the write.
    first_miss: TxnId,
    first_final: TxnId,
}

#[derive(Debug)]
struct LossProof {
    loss: Loss,
    reads: LossReads,
    /// The transactions that prove the loss, in ascending order.
    transactions: Vec<TxnId>,
}

/// A history in which to look for missing writes.
pub(super) struct Search<'a> {
    pub(super) transactions: &'a History,
    pub(super) clock: &'a Clock,
    /// The transactions whose reads are final, in ascending order.
    pub(super) finals: &'a [TxnId],
    pub(super) promise: &'a Promise,
    /// The operation of each transaction. Only needed with final reads.
    pub(super) operations: &'a [Operation],
    /// The registers whose initial value was written again, in ascending order. They are not searched.
    pub(super) rewritten: &'a [KeyId],
}

impl Search<'_> {
    pub(super) fn run(&self) -> Losses {
        let mut losses = Losses::default();
        match self.transactions.data_type() {
            DataType::List => lists::find(self, &mut losses),
            DataType::Register => registers::find(self, &mut losses),
        }
        losses.all.sort_by_key(|loss| (loss.writer, loss.key));
        // Without a promise of durability, a loss is only a warning, so its proof is dropped.
        losses.proof.take_if(|_| !self.promise.is_durable());
        losses
    }

    fn txns(&self) -> std::ops::Range<TxnId> {
        0..self.transactions.len() as TxnId
    }

    /// Returns whether `earlier` was acknowledged before `later` began.
    fn precedes(&self, earlier: TxnId, later: TxnId) -> bool {
        self.transactions.first_after(earlier).is_some_and(|first| first <= later)
    }

    /// Returns the first transaction that began after `writer` was acknowledged, and after `shown_by` began.
    fn first_after(&self, writer: TxnId, shown_by: Option<TxnId>) -> TxnId {
        let acknowledged = self.transactions.first_after(writer).unwrap_or(writer);
        acknowledged.max(shown_by.map_or(0, |reader| reader + 1))
    }

    fn is_final(&self, txn: TxnId) -> bool {
        self.finals.binary_search(&txn).is_ok()
    }

    /// Decides whether a write has been missing for too long. `readers` are those of its key in ascending order, and
    /// `shown_by` is the last of them that may have seen the write.
    fn long_absence(
        &self,
        writer: TxnId,
        shown_by: Option<TxnId>,
        readers: &[TxnId],
    ) -> Option<Evidence> {
        let since = shown_by.map_or(writer, |reader| reader.max(writer));
        if let Some(time) = self.clock.between(since, *readers.last()?) {
            return (time >= LONGEST_LAG).then_some(Evidence::MissingFor(time));
        }
        // Without times, count the reads that lack the write instead.
        let first = self.transactions.first_after(writer)?.max(since + 1);
        let misses = readers.len() - readers.partition_point(|reader| *reader < first);
        (misses >= FEWEST_MISSES).then_some(Evidence::MissingFrom(misses))
    }
}

impl Losses {
    /// Adds a write that the final reads lack. `witnesses` returns the other transactions of its proof.
    ///
    /// Only the proof of the earliest miss is kept, so `witnesses` runs only for a new earliest one.
    fn add_proven(&mut self, loss: Loss, reads: LossReads, witnesses: impl FnOnce() -> Vec<TxnId>) {
        let is_earlier = |known: &LossProof| {
            (reads.first_miss, loss.writer) < (known.reads.first_miss, known.loss.writer)
        };
        if self.proof.as_ref().is_none_or(is_earlier) {
            let mut transactions = witnesses();
            transactions.extend([loss.writer, reads.first_miss]);
            transactions.extend(reads.last_sighting);
            transactions.sort_unstable();
            transactions.dedup();
            self.proof = Some(LossProof { loss: loss.clone(), reads, transactions });
        }
        self.all.push(loss);
    }
}
