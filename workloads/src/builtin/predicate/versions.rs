//! Translates a table for the checker of transactions.
//!
//! A row has three versions in a known order: not yet inserted, present, deleted. So it is a list to which its two
//! writers append, and a read by a condition reads every row that fits the condition: Adya's *version set*. A read
//! that does not find a row saw the first version or the last. Which one is the caller's choice.

use super::step::Statement;
use super::table::{Table, Transaction};
use crate::JudgeOptions;
use crate::decode::answer;
use crate::promise::{failed, precedes};
use checker::Halt;
use checker::transactions::{DataType, History, KeyId, Outcome, TxnId, ValueId};
use history::Process;
use std::collections::hash_map::Entry;
use std::collections::{BTreeSet, HashMap};

pub(super) const INSERTED: ValueId = 0;
const DELETED: ValueId = 1;
/// The memory that an access takes here and in the checker's history, with room for growing vectors.
const ACCESS_BYTES: u64 = 48;

/// What a step did to one row.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    Insert,
    Delete,
    Found,
    NotYetInserted,
    AlreadyDeleted,
}

/// A row that a read did not find, and that another transaction may have deleted.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Absence {
    pub(super) txn: usize,
    pub(super) step: usize,
    pub(super) key: usize,
}

/// The accesses of all transactions.
pub(super) struct Versions<'a> {
    pub(super) table: &'a Table<'a>,
    /// For each transaction, its certain accesses and the likely ones, each with its key.
    accesses: Vec<Vec<KeyAccess>>,
}

struct KeyAccess {
    key: KeyId,
    step: u32,
    access: Access,
    is_guess: bool,
}

impl<'a> Versions<'a> {
    /// With `allows_phantoms`, a read depends only on the rows that its transaction has found or changed so far.
    pub(super) fn new(
        table: &'a Table<'a>,
        allows_phantoms: bool,
        options: &JudgeOptions<'_>,
    ) -> Result<Self, Halt> {
        let steps = table.transactions.iter().flat_map(|txn| &txn.steps);
        // Each step needs memory for every row that it covers.
        if steps.map(|step| table.keys(step).len() as u64).sum::<u64>()
            > options.limits.bytes / ACCESS_BYTES
        {
            return Err(Halt::Bytes);
        }
        let accesses_unless_stopped =
            |txn| (!(options.stop)()).then(|| accesses(table, txn, allows_phantoms));
        let accesses: Option<_> =
            (0..table.transactions.len()).map(accesses_unless_stopped).collect();
        Ok(Self { table, accesses: accesses.ok_or(Halt::Stopped)? })
    }

    /// Returns the absences of a transaction, each with the version that it probably saw.
    pub(super) fn guesses(&self, txn: usize) -> impl Iterator<Item = (Absence, Access)> {
        self.accesses[txn]
            .iter()
            .filter(|row_access| row_access.is_guess)
            .map(move |guess| (guess.absence(txn), guess.access))
    }

    /// Builds the checker's history. `choose` gets each absence with its guess, and returns `None` to leave it out.
    ///
    /// Also returns the transactions of unknown outcome that must have committed, each with a witness that saw a change of
    /// it. The checker gets them as committed, because it would otherwise ignore that their deletes found the rows.
    pub(super) fn history(
        &self,
        choose: impl Fn(Absence, Access) -> Option<Access>,
    ) -> (History, HashMap<usize, usize>) {
        let table = self.table;
        let witnesses = self.witnesses(&choose);
        let history = in_order(table, |history, txn| {
            let operation = table.operation(txn);
            let outcome = if failed(operation) {
                Outcome::Fail
            } else if answer(operation).is_some() || witnesses.contains_key(&txn) {
                Outcome::Ok
            } else {
                Outcome::Info
            };

            let mut lists = history.complete(txn as TxnId, outcome);
            for row_access in &self.accesses[txn] {
                let Some(access) = row_access.resolve(txn, &choose) else { continue };
                let key = row_access.key;
                // Each row is a list that grows from `[]` to `[INSERTED]` and then to `[INSERTED, DELETED]`.
                match access {
                    Access::Insert => lists.write(key, INSERTED),
                    Access::Delete => lists.read_list(key, &[INSERTED]).write(key, DELETED),
                    Access::Found => lists.read_list(key, &[INSERTED]),
                    Access::NotYetInserted => lists.read_list(key, &[]),
                    Access::AlreadyDeleted => lists.read_list(key, &[INSERTED, DELETED]),
                };
            }
        });

        (history, witnesses)
    }

    /// Maps each transaction of unknown outcome that must have committed to a committed transaction that saw its
    /// change. That witness may have a witness itself.
    fn witnesses(&self, choose: &ChooseVersion<'_>) -> HashMap<usize, usize> {
        let table = self.table;
        let is_ok = |txn: &usize| answer(table.operation(*txn)).is_some();
        let mut witnesses = HashMap::new();
        let mut committed: Vec<usize> = (0..self.accesses.len()).filter(is_ok).collect();
        while let Some(txn) = committed.pop() {
            for row_access in &self.accesses[txn] {
                let (_, writers) = table.rows[row_access.key as usize];
                let seen_writer = match row_access.resolve(txn, choose) {
                    Some(Access::Found | Access::Delete) => writers.inserter,
                    Some(Access::AlreadyDeleted) => writers.deleter,
                    Some(Access::Insert | Access::NotYetInserted) | None => None,
                };
                let Some(writer) = seen_writer else { continue };
                let is_unknown = !is_ok(&writer) && !failed(table.operation(writer));
                if is_unknown && let Entry::Vacant(witness) = witnesses.entry(writer) {
                    witness.insert(txn);
                    committed.push(writer);
                }
            }
        }
        witnesses
    }
}

/// Takes an absence and its guessed version. Returns the version to assume, or `None` to leave the absence out.
type ChooseVersion<'a> = dyn Fn(Absence, Access) -> Option<Access> + 'a;

impl KeyAccess {
    /// Returns the access if it is certain, and otherwise lets `choose` decide.
    fn resolve(&self, txn: usize, choose: &ChooseVersion<'_>) -> Option<Access> {
        if self.is_guess { choose(self.absence(txn), self.access) } else { Some(self.access) }
    }

    fn absence(&self, txn: usize) -> Absence {
        Absence { txn, step: self.step as usize, key: self.key as usize }
    }
}

/// Builds the checker's history by replaying the starts and ends of the transactions in time order.
///
/// That history has no timestamps: real-time order follows from the order of invocations and completions. `complete`
/// is called once with the index of each transaction, to record its outcome and accesses. Transactions without an end
/// time complete last.
fn in_order(table: &Table<'_>, complete: impl Fn(&mut History, usize)) -> History {
    let mut history = History::new(DataType::List);
    // The running transactions as `(end, txn)`, so that the next to end comes first.
    let mut open = BTreeSet::<(u64, usize)>::new();
    let mut latest_of_process = HashMap::new();
    for (txn, Transaction { operation, .. }) in table.transactions.iter().enumerate() {
        while let Some(&(end, ended)) = open.first()
            && end < operation.start
        {
            open.pop_first();
            complete(&mut history, ended);
        }

        let process =
            if let Process::Client(number) = operation.process { number } else { u64::MAX };
        // A transaction that ends exactly at this start is still open, because equal times are concurrent. But `invoke`
        // records process order only after a commit, so the predecessor in this process is marked as committed early.
        // It stays in `open`, and `complete` later replaces this provisional completion.
        if let Some(previous) = latest_of_process.insert(process, txn)
            && open.contains(&(operation.start, previous))
            && answer(table.operation(previous)).is_some()
        {
            history.complete(previous as TxnId, Outcome::Ok);
        }

        history.invoke(process);
        open.insert((operation.end.unwrap_or(u64::MAX), txn));
    }

    open.into_iter().for_each(|(_, ended)| complete(&mut history, ended));
    history
}

/// Returns what each step of a transaction did to each row. The version of an absent row is a guess if another
/// transaction deletes that row.
fn accesses(table: &Table<'_>, txn: usize, allows_phantoms: bool) -> Vec<KeyAccess> {
    let steps = &table.transactions[txn].steps;
    let mut all = Vec::new();
    for (at, step) in steps.iter().enumerate() {
        for key in table.keys(step) {
            let (row, writers) = table.rows[key];
            let (access, is_guess) = match step {
                Statement::Insert(_) if writers.inserter == Some(txn) => (Access::Insert, false),
                Statement::Delete(_) if writers.deleter == Some(txn) => (Access::Delete, false),
                Statement::Insert(_) | Statement::Delete(_) => continue,
                // The remaining steps are reads.
                _ if step.has(row) => (Access::Found, false),
                _ if steps[..at].contains(&Statement::Delete(row)) => {
                    (Access::AlreadyDeleted, false)
                }
                // If phantoms are allowed, an absence counts only after an earlier step had the row.
                _ if allows_phantoms && !steps[..at].iter().any(|step| step.has(row)) => continue,
                _ => (Access::NotYetInserted, writers.deleter.is_some_and(|other| other != txn)),
            };
            all.push(KeyAccess { key: key as KeyId, step: at as u32, access, is_guess });
        }
    }

    guess(table, txn, &mut all);
    all
}

/// Guesses which absent rows were deleted, supposing that the reader saw one snapshot. A wrong guess only costs time.
fn guess(table: &Table<'_>, txn: usize, accesses: &mut [KeyAccess]) {
    // The writers that the certain accesses show to be inside and outside the snapshot.
    let mut seen = BTreeSet::new();
    let mut missed = BTreeSet::new();
    for row_access in accesses.iter().filter(|row_access| !row_access.is_guess) {
        let (_, writers) = table.rows[row_access.key as usize];
        match row_access.access {
            Access::Found | Access::Delete => {
                seen.extend(writers.inserter);
                missed.extend(writers.deleter);
            }
            Access::NotYetInserted => missed.extend(writers.inserter),
            Access::Insert | Access::AlreadyDeleted => {}
        }
    }

    // The snapshot was probably taken before the reader, or any writer that it missed, had ended.
    let later = missed.iter().chain([&txn]).map(|txn| table.operation(*txn));
    let latest_snapshot =
        later.filter(|operation| !failed(operation)).filter_map(|operation| operation.end).min();

    for row_access in accesses.iter_mut().filter(|row_access| row_access.is_guess) {
        let (_, writers) = table.rows[row_access.key as usize];
        let Some((inserter, deleter)) = writers.inserter.zip(writers.deleter) else { continue };
        let delete_start = table.operation(deleter).start;
        let may_see_delete = latest_snapshot.is_some_and(|snapshot| delete_start <= snapshot)
            && !missed.contains(&inserter)
            && !missed.contains(&deleter);
        let is_older = precedes(table.operation(inserter), table.operation(txn));
        let sees_insert = is_older || seen.contains(&inserter);
        if seen.contains(&deleter) || (may_see_delete && sees_insert) {
            row_access.access = Access::AlreadyDeleted;
        }
    }
}
