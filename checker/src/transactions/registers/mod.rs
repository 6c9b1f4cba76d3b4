//! Checks histories of registers, whose versions have no known order.
//!
//! Each value is written to a key at most once, so a read shows which transaction wrote its value.
//! No read shows the order in which values replaced each other.

mod attempts;
mod deduction;
mod evidence;
mod execution;
mod reads;

use super::accesses::{Accesses, INITIAL};
use super::anomaly::{Anomaly, AnomalyKind, Proof};
use super::cases::{self, Finding};
use super::certain;
use super::dependencies::Kind;
use super::graph::Graph;
use super::graph::cycle::shortest_cycle;
use super::history::{History, KeyId, NONE, TxnId};
use super::level::{Isolation, Level, Order};
use super::report::Findings;
use super::solver::{Contradiction, Solver, Visibility};
use crate::{Budget, Halt};
use execution::execute;
pub(super) use reads::RegisterReads;

/// The steps for each operation within which the solver must confirm the guessed order.
const GUESS_STEPS: u64 = 4;
/// The steps for each operation that [`Registers::has_ordered_commits`] gets.
const ORDERED_COMMITS_STEPS: u64 = 200;

/// Checks the levels of `findings`.
pub(super) fn check(
    history: &History,
    findings: &mut Findings,
    budget: &mut Budget<'_>,
) -> Result<(), Halt> {
    let mut reads = RegisterReads::new(history);
    if let Some(value) = reads.ambiguous.first() {
        // Reads of a value that was written twice cannot be matched, so such keys are left out.
        findings.written_twice(history, *value);
        return check(&history.without_keys_of(&reads.ambiguous), findings, budget);
    }
    findings.anomalies.append(&mut reads.anomalies);
    let committed = (0..history.len() as TxnId).filter(|txn| reads.committed[*txn as usize]);
    let mut registers = Registers::new(history, &reads, committed.collect());
    let (isolation, _) = findings.strongest();
    // These levels need a search, which starts from the order that `execute` guesses.
    if isolation > Isolation::ReadCommitted {
        registers.execute(budget)?;
    }
    attempts::check(&registers, findings, budget);
    Ok(())
}

/// A subset of the committed transactions on registers.
struct Registers<'a> {
    history: &'a History,
    reads: &'a RegisterReads,
    transactions: Vec<TxnId>,
    accesses: Accesses,
    /// Whether some transaction ended before another began.
    has_times: bool,
    /// The rank of each transaction in the guessed serialization order. Empty if nothing was guessed.
    ranks: Vec<u32>,
}

impl<'a> Registers<'a> {
    /// Collects the accesses. Reads from transactions that are not in `transactions` are left out.
    fn new(history: &'a History, reads: &'a RegisterReads, transactions: Vec<TxnId>) -> Self {
        let mut accesses = Accesses::default();
        for txn in &transactions {
            accesses.push(history.ops_of(*txn).filter_map(|(_, op)| {
                let writer = match op.data {
                    // Only reads use the writer, so this is a placeholder.
                    _ if op.is_write() => INITIAL,
                    NONE => INITIAL,
                    value => {
                        let writer = reads.writer(op.key(), value)?;
                        transactions.binary_search(&writer).ok()? as u32
                    }
                };
                Some((op.key(), op.is_write(), writer))
            }));
        }
        // Times matter only if some transaction ended before another began.
        let has_times = history.next_after.iter().any(|next| (*next as usize) < history.len());
        Self { history, reads, transactions, accesses, has_times, ranks: Vec::new() }
    }

    /// Guesses the order of the transactions. The guess is nearly right if the system respects
    /// real-time order.
    fn execute(&mut self, budget: &mut Budget<'_>) -> Result<(), Halt> {
        let graph = self.graph(Level::StrictSerializable);
        let ends = self.transactions.iter().map(|txn| self.history.next_after[*txn as usize]);
        let keys = self.history.longest.len();
        self.ranks = execute(&graph, &self.accesses, ends.collect(), keys, budget)?;
        Ok(())
    }

    /// Returns whether the guessed order, with a few corrections, shows that all levels hold.
    fn is_guess_right(&self, budget: &mut Budget<'_>) -> bool {
        budget.at_most(GUESS_STEPS * self.history.ops.len() as u64, |budget| {
            let graph = self.graph(Level::StrictSerializable);
            let solver = self.solver(graph, Visibility::Everything, budget);
            solver.is_some_and(|mut solver| matches!(solver.solve(), Ok(None)))
        })
    }

    /// Returns whether snapshot isolation is known to hold with the commits in the order of
    /// processes and of real time. That is much faster to find than an arbitrary order, and true of
    /// stores that serve old snapshots from replicas.
    fn has_ordered_commits(&self, budget: &mut Budget<'_>) -> bool {
        let graph = certain::with_ordered_commits(self.history, &self.transactions, &self.accesses);
        let steps = ORDERED_COMMITS_STEPS * self.history.ops.len() as u64;
        matches!(
            budget.at_most(steps, |budget| deduction::decide(graph, &self.accesses, budget)),
            Ok(None)
        )
    }

    /// Decides a level within a number of steps. The proof of a violation may take further steps.
    fn check(
        &self,
        level: Level,
        steps: u64,
        findings: &Findings,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Finding>, Halt> {
        let visibility = match level.isolation() {
            Isolation::ReadUncommitted => return Ok(self.write_cycle(level, budget)),
            Isolation::ReadCommitted => None,
            Isolation::ReadAtomic => Some(Visibility::ReadFrom),
            Isolation::Causal => Some(Visibility::HappenedBefore),
            Isolation::Snapshot | Isolation::Serializable => Some(Visibility::Everything),
        };

        let mut graph = self.graph(level);
        if findings.anomalies.iter().any(|anomaly| anomaly.kind == AnomalyKind::Internal) {
            // `accesses` has only the first read of each key, and a later read may differ from it.
            self.add_reads(&mut graph, Kind::Read, |_, _| true);
        }
        if let Some(cycle) = shortest_cycle(&graph, Kind::Read, budget) {
            return Ok(Some(cases::of_cycle(self, level, &graph.links(&cycle)).into()));
        }

        let Some(visibility) = visibility else { return Ok(None) };
        // An anomaly that is already recorded violates this level, so no search is needed.
        if findings.is_broken(level) {
            return Ok(None);
        }
        if visibility == Visibility::Everything
            && let Some((updater, other, key)) = self.accesses.lost_update()
        {
            return Ok(Some(self.lost_update(updater, other, key).into()));
        }

        let found =
            budget.at_most(steps, |budget| self.search(level, graph, visibility, budget))?;
        Ok(found.map(|contradiction| cases::prove(self, level, contradiction, budget)))
    }

    /// Searches for an order of the versions, by the method that suits the level and the history.
    /// Returns `None` if the level holds.
    fn search(
        &self,
        level: Level,
        graph: Graph,
        visibility: Visibility,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Contradiction>, Halt> {
        let solve = |graph, budget: &mut Budget<'_>| {
            self.solver(graph, visibility, budget).map_or(Ok(None), |mut solver| solver.solve())
        };

        // A shortcut: it is much faster to find an order whose commits follow the processes.
        if level == Level::SnapshotIsolation && self.has_ordered_commits(budget) {
            return Ok(None);
        }

        // `deduction` needs one order of all transactions that respects the processes.
        let can_deduce = visibility == Visibility::Everything && level.order() != Order::Any;
        if !can_deduce {
            // Without times, the solver's first guess comes from the order of the processes.
            if !self.has_times {
                let sessions = self.graph(Level::StrongSessionReadCommitted);
                if let Some(ranks) = deduction::guess_ranks(&sessions, budget) {
                    let ranks = graph.by_vertex(|place| ranks[place as usize]);
                    let solver = Solver::new(graph, &self.accesses, visibility, &ranks, budget);
                    return solver.map_or(Ok(None), |mut solver| solver.solve());
                }
            }
            return solve(graph, budget);
        }

        // Real time keeps the solver's choices local, and then it is faster without `deduction`.
        if self.has_times && level.order() == Order::RealTime {
            return solve(graph, budget);
        }

        match deduction::decide(graph, &self.accesses, budget) {
            Err(Halt::Bytes) => solve(self.graph(level), budget),
            decided => decided,
        }
    }

    fn solver<'s, 'b>(
        &'s self,
        graph: Graph,
        visibility: Visibility,
        budget: &'s mut Budget<'b>,
    ) -> Option<Solver<'s, 'b>> {
        let ranks = graph.by_vertex(|place| self.ranks[place as usize]);
        Solver::new(graph, &self.accesses, visibility, &ranks, budget)
    }

    /// Returns the dependencies that are certain: reads, process order and real time.
    fn graph(&self, level: Level) -> Graph {
        certain::with_reads(self.history, &self.transactions, Some(&self.accesses), level)
    }

    /// Adds an edge from writer to reader for each read that `is_wanted` accepts. `is_wanted`
    /// receives the reader and the index of the read in the history.
    fn add_reads(&self, graph: &mut Graph, kind: Kind, is_wanted: impl Fn(TxnId, usize) -> bool) {
        for (reader, txn) in (0..).zip(&self.transactions) {
            for (place, op) in self.history.ops_of(*txn).filter(|(_, op)| !op.is_write()) {
                if let Some(writer) = self.reads.writer(op.key(), op.data)
                    && writer != *txn
                    && is_wanted(*txn, place)
                    && let Ok(writer) = self.transactions.binary_search(&writer)
                {
                    graph.connect(writer as u32, reader, kind, op.key());
                }
            }
        }
    }

    /// Looks for G0. If reads may return anything, the order of two versions is known only if a
    /// transaction read one version and then wrote the other.
    fn write_cycle(&self, level: Level, budget: &mut Budget<'_>) -> Option<Finding> {
        let mut graph = certain::ordered(self.history, &self.transactions, level);
        self.add_reads(&mut graph, Kind::Write, |txn, place| {
            let read = self.history.ops[place];
            let mut later = self.history.ops_of(txn).skip_while(|(other, _)| *other <= place);
            self.reads.is_final(read.key(), read.data)
                && later.any(|(_, op)| op.is_write() && op.key() == read.key())
        });
        let cycle = shortest_cycle(&graph, Kind::Write, budget)?;
        Some(cases::of_overwritten_reads(cases::of_cycle(self, level, &graph.links(&cycle))))
    }

    /// Describes two transactions that read the same version of a key, and both wrote the key.
    fn lost_update(&self, updater: u32, other: u32, key: KeyId) -> Anomaly {
        let [txn, other] = [updater, other].map(|place| self.transactions[place as usize]);
        let writer = self.accesses.reads(updater).iter().find(|read| read.key == key);
        let writer = writer.and_then(|read| self.transactions.get(read.writer as usize));
        let mut transactions: Vec<_> = [txn, other].into_iter().chain(writer.copied()).collect();
        transactions.sort_unstable();
        transactions.dedup();
        Anomaly {
            kind: AnomalyKind::LostUpdate,
            rules_out: Level::SnapshotIsolation,
            transactions,
            proof: Proof::Access { txn, key, value: None, other: Some(other) },
        }
    }
}
