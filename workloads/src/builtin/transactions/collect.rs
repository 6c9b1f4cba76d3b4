//! Converts a history to the checker's compact representation.

use super::decode::{self, Access, Transaction};
use super::lost::Clock;
use super::marks::Marks;
use super::names::Names;
use crate::decode::answer;
use crate::promise::{failed, precedes, wrong_answer};
use crate::{Datum, DecodeError};
use checker::transactions::{self, DataType, KeyId, Outcome, TxnId, ValueId};
use history::{History, Operation, Process};
use std::collections::{BTreeMap, HashMap, HashSet};

/// The transactions of a history, plus the data needed to explain violations. A transaction's id is
/// the position of its operation.
pub(super) struct Collected {
    pub(super) transactions: transactions::History,
    pub(super) names: Names,
    /// The operations with impossible answers, each with an explanation.
    pub(super) impossible: Vec<(u64, String)>,
    pub(super) rewrites: Rewrites,
    pub(super) clock: Clock,
    /// The transactions that are marked as final reads, in ascending order.
    pub(super) finals: Vec<TxnId>,
    /// Whether a transaction is marked as a read on a replica.
    pub(super) has_replica_reads: bool,
}

/// Maps each initial value that was both read and written, with its key, to the position of its
/// first writer. A read of such a value may have seen the initial version or the written one.
pub(super) type Rewrites = BTreeMap<(KeyId, ValueId), usize>;

/// The version to attribute a read to, if its value is both the initial value and a written one.
#[derive(Clone, Copy)]
pub(super) enum Attribution {
    /// The read is left out.
    Unknown,
    /// The initial version.
    Initial,
    /// The written version, unless the reader ended before the writer began.
    WrittenOnceBegun,
    /// The written version, if the writer ended before the reader began.
    WrittenOnceEnded,
}

/// Converts the operations of a history.
///
/// # Errors
/// A [`DecodeError`] that names the first operation that is not a transaction.
pub(super) fn collect(data_type: DataType, history: &History) -> Result<Collected, DecodeError> {
    collect_with(data_type, history, &Rewrites::new(), Attribution::Initial)
}

/// Converts the operations again, with the `rewrites` that [`collect`] found. Keys and values keep their numbers.
pub(super) fn collect_with(
    data_type: DataType,
    history: &History,
    rewrites: &Rewrites,
    attribution: Attribution,
) -> Result<Collected, DecodeError> {
    HistoryConverter::new(data_type, history, rewrites, attribution).run()
}

/// Converts the operations again, as the primary must have ordered them. Keys and values keep their numbers.
///
/// A transaction on a replica keeps only its first read. A single read fits into any order, right after the write that
/// it returned, and it still shows the order of its key's versions.
pub(super) fn collect_primary(
    data_type: DataType,
    history: &History,
) -> Result<Collected, DecodeError> {
    let rewrites = Rewrites::new();
    let converter = HistoryConverter::new(data_type, history, &rewrites, Attribution::Initial);
    HistoryConverter { is_primary: true, ..converter }.run()
}

/// The invocation or completion of the operation at this position in the history.
enum Event {
    Invoke(usize),
    Complete(usize),
}

/// Returns all invocations and completions in order. At equal times, invocations come first,
/// because the operations are concurrent. Operations that never completed end last.
fn events(operations: &[Operation]) -> impl Iterator<Item = Event> {
    let end = |place: &usize| operations[*place].end.unwrap_or(u64::MAX);
    let completion = |place: &usize| match &operations[*place].outcome {
        history::Outcome::Ok { index, .. } | history::Outcome::Fail { index, .. } => *index,
        history::Outcome::Info { index, .. } => index.unwrap_or(u64::MAX),
    };
    let mut ended: Vec<usize> = (0..operations.len()).collect();
    ended.sort_by_key(|place| (end(place), completion(place)));
    let mut started = 0;
    let mut ended = ended.into_iter().peekable();
    std::iter::from_fn(move || {
        let next_end = ended.peek().map(end);
        if started < operations.len()
            && next_end.is_none_or(|next_end| operations[started].start <= next_end)
        {
            started += 1;
            return Some(Event::Invoke(started - 1));
        }
        ended.next().map(Event::Complete)
    })
}

/// Converts recorded operations into the checker's transactions.
struct HistoryConverter<'a> {
    data_type: DataType,
    history: &'a History,
    collected: Collected,
    /// For each process, its latest operation.
    latest: HashMap<u64, usize>,
    rewrites: &'a Rewrites,
    attribution: Attribution,
    /// Whether to shorten the transactions on replicas; see [`collect_primary`].
    is_primary: bool,
    /// The first writer of each key and value, excluding failed writes. Empty if the history has no
    /// initial values.
    written: HashMap<(KeyId, ValueId), usize>,
    /// The keys whose initial value was read, with that value.
    initial_reads: HashSet<(KeyId, ValueId)>,
}

impl<'a> HistoryConverter<'a> {
    fn new(
        data_type: DataType,
        history: &'a History,
        rewrites: &'a Rewrites,
        attribution: Attribution,
    ) -> Self {
        let collected = Collected {
            transactions: transactions::History::new(data_type),
            names: Names::default(),
            impossible: Vec::new(),
            rewrites: Rewrites::new(),
            clock: Clock::default(),
            finals: Vec::new(),
            has_replica_reads: false,
        };
        Self {
            data_type,
            history,
            collected,
            latest: HashMap::new(),
            rewrites,
            attribution,
            is_primary: false,
            written: HashMap::new(),
            initial_reads: HashSet::new(),
        }
    }

    fn run(mut self) -> Result<Collected, DecodeError> {
        for event in events(&self.history.operations) {
            match event {
                Event::Invoke(place) => self.invoke(place)?,
                Event::Complete(place) => self.complete(place)?,
            }
        }
        Ok(self.finish())
    }

    fn invoke(&mut self, place: usize) -> Result<(), DecodeError> {
        let operation = &self.history.operations[place];
        let Process::Client(process) = operation.process else {
            let problem = "the nemesis performs no operations".to_owned();
            return Err(DecodeError::new(operation, problem));
        };
        // At equal times, all transactions begin before any of them ends, but a process keeps its
        // order. So its previous transaction is marked as committed here, and gets its accesses
        // later, in `complete`.
        if let Some(previous) = self.latest.insert(process, place)
            && self.history.operations[previous].end == Some(operation.start)
            && answer(&self.history.operations[previous]).is_some()
        {
            self.collected.transactions.complete(previous as TxnId, Outcome::Ok);
        }
        let txn = self.collected.transactions.invoke(process);
        self.collected.clock.invoke(txn, operation.invoked);
        Ok(())
    }

    /// Adds the outcome and the accesses of the operation at `place`. Also notes an impossible answer, a final
    /// read and a read on a replica.
    fn complete(&mut self, place: usize) -> Result<(), DecodeError> {
        let operation = &self.history.operations[place];
        let Transaction { accesses, outcome, impossible } =
            decode::transaction(self.data_type, operation)
                .map_err(|problem| DecodeError::new(operation, problem))?;
        if let Some(why) = impossible {
            // The accesses omit the answer, because it does not match them.
            let asked = decode::text(self.data_type, &accesses);
            let sentence = wrong_answer(operation, &asked, &why);
            self.collected.impossible.push((operation.index, sentence));
        }

        let mut accesses: Vec<Numbered> = accesses
            .into_iter()
            .filter_map(|(key, access)| self.number(place, &key, access))
            .collect();
        let Marks { is_final, is_on_replica } = Marks::of(operation);
        self.collected.finals.extend(is_final.then_some(place as TxnId));
        self.collected.has_replica_reads |= is_on_replica;
        // For the order on the primary, a transaction on a replica keeps only its first read: a single read
        // fits into any order.
        if is_on_replica && self.is_primary {
            accesses.truncate(1);
        }

        let mut operations = self.collected.transactions.complete(place as TxnId, outcome);
        for access in accesses {
            match access {
                Numbered::Write(key, value) => operations.write(key, value),
                Numbered::ReadList(key, list) => operations.read_list(key, &list),
                Numbered::ReadRegister(key, value) => operations.read_register(key, value),
            };
        }
        Ok(())
    }

    /// Replaces the key and values of an access with their ids. Returns `None` for a read with an
    /// unknown result.
    fn number(&mut self, place: usize, key: &str, access: Access) -> Option<Numbered> {
        let operation = &self.history.operations[place];
        let id = self.collected.names.key(&decode::full_key(operation.key.as_deref(), key));
        Some(match access {
            Access::Write(value) => {
                let value = self.collected.names.value(&value);
                if self.has_initial_values() && !failed(operation) {
                    self.written.entry((id, value)).or_insert(place);
                }
                Numbered::Write(id, value)
            }
            Access::Read(items) if self.data_type == DataType::List => {
                let number = |item| self.collected.names.value(item);
                Numbered::ReadList(id, items?.iter().map(number).collect())
            }
            Access::Read(items) => {
                Numbered::ReadRegister(id, self.register(place, id, key, items?.first())?)
            }
        })
    }

    fn has_initial_values(&self) -> bool {
        let header = &self.history.header;
        !header.initial.is_null() || !header.initial_values.is_empty()
    }

    /// Returns the id of the value that a register read returned: `Some(None)` for the initial
    /// value, and `None` if the result is unknown.
    ///
    /// If a transaction also wrote the initial value, `self.attribution` decides which of the two versions was
    /// read.
    fn register(
        &mut self,
        place: usize,
        key_id: KeyId,
        key: &str,
        read: Option<&Datum>,
    ) -> Option<Option<ValueId>> {
        let initial = Datum::from_json(self.history.header.initial_of(Some(key)));
        let is_initial = read == initial.as_ref();
        let Some(read) = read else {
            return match is_initial {
                true => Some(None),
                false if self.history.null_reads_are_unknown => None,
                // The key started with a value, so null counts as a value of its own.
                false => Some(Some(self.collected.names.value(&Datum::Text("null".into())))),
            };
        };

        let value = self.collected.names.value(read);
        if !is_initial {
            return Some(Some(value));
        }

        self.initial_reads.insert((key_id, value));
        let Some(writer) = self.rewrites.get(&(key_id, value)) else { return Some(None) };
        let operations = &self.history.operations;
        let saw_rewrite = match self.attribution {
            Attribution::Unknown => return None,
            // The writer itself sees its write once it has made it.
            _ if *writer == place => self.written.contains_key(&(key_id, value)),
            Attribution::Initial => false,
            Attribution::WrittenOnceBegun => !precedes(&operations[place], &operations[*writer]),
            Attribution::WrittenOnceEnded => precedes(&operations[*writer], &operations[place]),
        };
        Some(saw_rewrite.then_some(value))
    }

    fn finish(mut self) -> Collected {
        self.collected.finals.sort_unstable();
        self.written.retain(|written, _| self.initial_reads.contains(written));
        self.collected.rewrites = self.written.into_iter().collect();
        self.collected
    }
}

/// An access whose key and values are replaced with ids.
enum Numbered {
    Write(KeyId, ValueId),
    ReadList(KeyId, Vec<ValueId>),
    ReadRegister(KeyId, Option<ValueId>),
}
