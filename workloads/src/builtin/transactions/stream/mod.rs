//! Streams a file of transactions directly into the checker's compact representation.
//!
//! A large history consists mostly of lists that repeat what earlier reads returned. The general
//! reader parses each list into JSON values. This reader instead compares its text with that of the
//! longest list, and stores only what the checker needs: a tenth of the file size.
//!
//! **This reader supports only what recorders usually write, and returns `None` for everything
//! else.** The caller then falls back to the general reader, which defines the formats and explains
//! every error. Both readers give the same verdict on each file that this reader accepts; a test
//! compares them.
//!
//! `blocks` splits the input, `text` and `events` find the parts of a line, and `recorder` adds them to the arrays. A
//! violation is explained with the operations themselves, which [`StreamedTransactions::select`] reads in a second
//! pass.

mod blocks;
mod events;
mod recorder;
mod text;

use super::Transactions;
use super::findings::Findings;
use super::initial::may_start_otherwise;
use super::judge::{check_with_losses, is_ambiguous};
use super::lost::{Clock, LossReport, Search};
use super::names::Names;
use super::promise::LevelsToCheck;
use crate::{IsolationResult, JudgeOptions, TransactionVerdict, Workload};
use blocks::Blocks;
use checker::transactions::{DataType, TxnId};
use events::EventLine;
use history::{
    ForeignOptions, Format, Header, History, Kind, Nanos, Order, Outcome, read_foreign, read_jsonl,
};
use recorder::Recorder;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::io::Read;

/// Transactions in the checker's compact form, without the operations of the history.
pub struct StreamedTransactions {
    workload: Transactions,
    format: Format,
    /// The header of the file, or a new header for a history of another tool.
    pub header: Header,
    /// How many transactions succeeded.
    pub ok: u64,
    /// How many transactions failed.
    pub fail: u64,
    /// How many transactions have an unknown outcome.
    pub info: u64,
    /// The time of the last event.
    pub end: Nanos,
    transactions: checker::transactions::History,
    names: Names,
    clock: Clock,
    /// For each transaction, how many events came before its invocation.
    positions: Vec<u32>,
    /// Whether the file numbers its events.
    has_indexes: bool,
    outcomes_by_period: Vec<(u64, u64)>,
}

impl StreamedTransactions {
    /// Reads a `jsonl` or `edn` history. `workload` and `consistency` override the header. Returns
    /// `None` if the caller must fall back to the general reader.
    #[must_use]
    pub fn read(
        mut input: impl Read + Send,
        format: Format,
        workload: Option<&str>,
        consistency: Option<&str>,
    ) -> Option<Self> {
        Self::read_any(&mut input, format, workload, consistency)
    }

    /// Reads a whole history. `workload` and `consistency` override its header. This function is not generic, so
    /// it is optimized like this crate instead of like the caller's.
    #[inline(never)]
    fn read_any(
        input: &mut (dyn Read + Send),
        format: Format,
        workload: Option<&str>,
        consistency: Option<&str>,
    ) -> Option<Self> {
        let mut blocks = Blocks::new(input, format);
        let mut header = match format {
            Format::Jsonl => read_jsonl(blocks.first_line()?.as_bytes()).ok()?.header,
            Format::Edn if blocks.begins_with_registers()? => Header::new("rw-register"),
            Format::Edn => Header::new("append"),
            _ => return None,
        };

        if let Some(workload) = workload {
            workload.clone_into(&mut header.workload);
        }
        if let Some(consistency) = consistency {
            header.consistency = Some(consistency.to_owned());
        }

        let workload =
            Transactions::ALL.into_iter().find(|workload| workload.name() == header.workload)?;
        // A history with initial values is left to the general reader.
        if !header.initial.is_null() || !header.initial_values.is_empty() {
            return None;
        }

        let mut reading = Reading::new(format, workload.data_type());
        blocks.for_each_group(|group| reading.handle(group))?;
        reading.finish(workload, header)
    }

    /// Judges the transactions. `again` reopens the input, to read the operations that prove a
    /// violation. Returns these operations with the judgement, or `None` if the caller must fall
    /// back to the general reader.
    #[must_use]
    pub fn judge<R: Read + Send>(
        &self,
        again: impl FnOnce() -> Option<R>,
        options: &JudgeOptions<'_>,
    ) -> Option<(IsolationResult, History)> {
        self.verdict(again, options).map(|(verdict, history)| (verdict.isolation, history))
    }

    /// Like [`Self::judge`], but also returns the warnings.
    ///
    /// `reopen` opens the input a second time, to fetch the operations of the anomalies. The returned history
    /// holds only those. Returns `None` if the general reader must judge the file.
    #[must_use]
    pub fn verdict<R: Read + Send>(
        &self,
        reopen: impl FnOnce() -> Option<R>,
        options: &JudgeOptions<'_>,
    ) -> Option<(TransactionVerdict, History)> {
        let to_check = LevelsToCheck::new(self.workload().default_promise(), &self.header);
        let Self { transactions, clock, .. } = self;
        // This reader declines marked reads and initial values, so nothing is final or rewritten.
        let promise = &to_check.promise;
        let loss_search =
            Search { transactions, clock, finals: &[], promise, operations: &[], rewritten: &[] };
        let ((report, cases), losses) = check_with_losses(&loss_search, &to_check, options);

        // Leave these cases to the general reader, which tries other initial values and uses a search for repeated appends.
        if is_ambiguous(&report, to_check.promise.level)
            || may_start_otherwise(transactions, &report)
        {
            return None;
        }

        let proof: BTreeSet<TxnId> = report
            .anomalies
            .iter()
            .flat_map(|anomaly| anomaly.transactions.iter().copied())
            .collect();
        let history = match proof.is_empty() {
            true => History::from_events(self.header.clone(), Vec::new(), Order::Time).ok()?,
            false => self.select(reopen()?, &proof)?,
        };

        let places: HashMap<TxnId, usize> = proof.iter().copied().zip(0..).collect();
        let findings = Findings {
            data_type: self.workload().data_type(),
            report: &report,
            cases: &cases,
            names: &self.names,
            transactions,
            limit_bytes: options.limits.bytes,
            rewritten_initial: None,
            operation: &|txn| history.operations.get(*places.get(&txn)?),
        };
        let mut verdict = findings.judgement(to_check);
        LossReport { findings: &findings, losses: &losses }.add_to(&mut verdict);
        Some((verdict, history))
    }

    /// Returns how many transactions ended with and without success before the first event of the nemesis, and after
    /// each of its events.
    #[must_use]
    pub fn outcomes_by_period(&self) -> &[(u64, u64)] {
        &self.outcomes_by_period
    }

    /// Returns the number of transactions.
    #[must_use]
    pub fn len(&self) -> usize {
        self.positions.len()
    }

    /// Returns whether there are no transactions.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.positions.is_empty()
    }

    fn workload(&self) -> Transactions {
        self.workload
    }

    /// Reads some transactions of the same input again, as complete operations.
    fn select(&self, input: impl Read + Send, transactions: &BTreeSet<TxnId>) -> Option<History> {
        let mut blocks = Blocks::new(input, self.format);
        if self.format == Format::Jsonl {
            blocks.first_line()?;
        }
        let wanted = transactions.iter().map(|txn| self.positions[*txn as usize]);
        let mut selection = Selection {
            format: self.format,
            position: 0,
            wanted: wanted.collect(),
            open: HashSet::new(),
            positions: Vec::new(),
            text: String::new(),
        };
        blocks.for_each_group(|group| selection.handle(group))?;
        selection.history(&self.header, self.has_indexes)
    }
}

/// The first pass, which adds all transactions to the arrays.
struct Reading {
    format: Format,
    recorder: Recorder,
    position: u32,
    has_indexes: bool,
    last_index: Option<u64>,
    last_time: u64,
    outcomes_by_period: Vec<(u64, u64)>,
}

impl Reading {
    fn new(format: Format, data_type: DataType) -> Self {
        Self {
            format,
            recorder: Recorder::new(data_type),
            position: 0,
            has_indexes: false,
            last_index: None,
            last_time: 0,
            outcomes_by_period: vec![(0, 0)],
        }
    }

    /// Returns `None` unless indexes and times increase as the general reader requires.
    fn check_order(&mut self, event: &EventLine<'_>) -> Option<()> {
        let is_first = self.position == 0 && self.last_index.is_none();
        if is_first {
            self.has_indexes = event.index.is_some();
        }
        let is_indexed = event.index.is_some() == self.has_indexes;
        let grows = is_first || !self.has_indexes || event.index > self.last_index;
        let is_timely = self.format != Format::Jsonl || event.time >= self.last_time;
        self.last_index = event.index;
        self.last_time = event.time;
        (is_indexed && grows && is_timely).then_some(())
    }

    /// Ends the open transactions and returns the history, or `None` if no read returned a result.
    fn finish(mut self, workload: Transactions, header: Header) -> Option<StreamedTransactions> {
        self.recorder.finish()?;
        let Recorder { transactions, names, clock, positions, ok, fail, has_observations, .. } =
            self.recorder;
        let info = positions.len() as u64 - ok - fail;
        has_observations.then_some(StreamedTransactions {
            workload,
            format: self.format,
            header,
            ok,
            fail,
            info,
            end: Nanos(self.last_time),
            transactions,
            names,
            clock,
            positions,
            has_indexes: self.has_indexes,
            outcomes_by_period: self.outcomes_by_period,
        })
    }

    /// Counts the end of a transaction, or begins a new period at an event of the nemesis.
    fn count(&mut self, event: &EventLine<'_>) {
        match (event.process, self.outcomes_by_period.last_mut()) {
            (Some(_), Some((ok, _))) if event.kind == Kind::Ok => *ok += 1,
            (Some(_), Some((_, other))) => *other += 1,
            _ => self.outcomes_by_period.push((0, 0)),
        }
    }

    /// Begins the transactions of a group of events with equal times. To preserve process order, a
    /// process's earlier transaction is marked as completed here. [`Self::handle`] completes it
    /// again, with its operations.
    fn begin_together(&mut self, group: &[(EventLine<'_>, &str)]) -> Option<()> {
        let mut begun = HashMap::new();
        for (event, _) in group {
            let Some(process) = event.process else { continue };
            if event.kind == Kind::Invoke {
                begun.insert(process, self.recorder.transactions.invoke(process));
            } else if event.kind == Kind::Ok {
                let txn = begun.get(&process).copied().or_else(|| self.recorder.open(process))?;
                self.recorder.transactions.complete(txn, checker::transactions::Outcome::Ok);
            }
        }
        Some(())
    }

    /// Adds a group of events with equal times. They are concurrent, so all their transactions
    /// begin before any of them ends.
    fn handle(&mut self, group: &[(EventLine<'_>, &str)]) -> Option<()> {
        for (event, _) in group {
            self.check_order(event)?;
        }

        let mut next_txn = self.recorder.transactions.len() as TxnId;
        // First begin the transactions in the checker's history, then record the events in file order.
        if let [(event, _)] = group {
            if event.kind == Kind::Invoke {
                self.recorder.transactions.invoke(event.process?);
            }
        } else {
            self.begin_together(group)?;
        }

        for (event, _) in group {
            if event.kind == Kind::Invoke {
                self.recorder.invoke(self.position, event, next_txn)?;
                next_txn += 1;
            } else {
                self.recorder.complete(event)?;
                self.count(event);
            }
            self.position = self.position.checked_add(1)?;
        }
        Some(())
    }
}

/// The second pass, which keeps the lines of some transactions.
struct Selection {
    format: Format,
    position: u32,
    wanted: HashSet<u32>,
    /// The processes whose transactions are kept and have not ended yet.
    open: HashSet<u64>,
    /// The positions of the lines that are kept.
    positions: Vec<u64>,
    text: String,
}

impl Selection {
    /// Keeps the line of each wanted invocation, and the line that completes it.
    fn handle(&mut self, group: &[(EventLine<'_>, &str)]) -> Option<()> {
        for (event, line) in group {
            let Some(process) = event.process else {
                self.position += 1;
                continue;
            };
            let is_kept = match event.kind {
                Kind::Invoke => self.wanted.contains(&self.position) && self.open.insert(process),
                _ => self.open.remove(&process),
            };
            if is_kept {
                self.text.push_str(line);
                self.text.push('\n');
                self.positions.push(u64::from(self.position));
            }
            self.position += 1;
        }
        Some(())
    }

    /// Parses the lines that were kept as a history.
    ///
    /// `has_indexes` says whether the lines state their indexes. Otherwise an index is a position in the whole
    /// file.
    fn history(self, header: &Header, has_indexes: bool) -> Option<History> {
        if self.format == Format::Jsonl {
            let first = serde_json::to_string(header).ok()?;
            return read_jsonl(format!("{first}\n{}", self.text).as_bytes()).ok();
        }

        let options = ForeignOptions {
            workload: Some(header.workload.clone()),
            ..ForeignOptions::new(self.format)
        };
        let mut history = read_foreign(self.text.as_bytes(), &options).ok()?;
        history.header = header.clone();

        // The reader numbered only the selected lines, so restore their positions in the whole
        // file.
        let original = |position: u64| self.positions.get(position as usize).copied();
        for operation in &mut history.operations {
            if !has_indexes {
                operation.index = original(operation.index)?;
                let end = operation.end.and_then(original);
                match &mut operation.outcome {
                    Outcome::Ok { index, .. } | Outcome::Fail { index, .. } => *index = end?,
                    Outcome::Info { index, .. } => *index = index.and_then(original),
                }
            }
            operation.start = original(operation.start)?;
            operation.end = operation.end.and_then(original);
        }
        Some(history)
    }
}
