//! Checks histories of registers, whose versions have no known order.
//!
//! Each value is written to a key at most once, so a read shows which transaction wrote its value.
//! No read shows the order in which values replaced each other.

use super::accesses::{Accesses, INITIAL};
use super::anomaly::{Anomaly, AnomalyKind, Proof, Reason, Step};
use super::cycle::shortest_cycle;
use super::dependencies::Kind;
use super::execution::execute;
use super::graph::{Graph, Link};
use super::history::{History, KeyId, NONE, Outcome, TxnId};
use super::level::{Isolation, Level, Order};
use super::register_reads::RegisterReads;
use super::report::Findings;
use super::solver::{Contradiction, Solver, Visibility};
use crate::{Budget, Halt};

/// The check looks for a simpler proof only if a contradiction has at most this many transactions.
const MOST_SATURATED: usize = 200;

/// The minimum number of steps that each weaker level gets once the first level is violated.
/// Without real time the search can take very long, and the verdict should not wait for it.
const STEPS_AFTER_VERDICT: u64 = 10_000_000;

/// Checks the levels of `findings`.
pub(super) fn check(
    history: &History,
    findings: &mut Findings,
    budget: &mut Budget<'_>,
) -> Result<(), Halt> {
    let mut reads = RegisterReads::new(history);
    if let Some(value) = reads.ambiguous.first() {
        findings.written_twice(history, *value);
        return check(&history.without_keys_of(&reads.ambiguous), findings, budget);
    }
    findings.anomalies.append(&mut reads.anomalies);
    let committed = (0..history.len() as TxnId).filter(|txn| reads.committed[*txn as usize]);
    let mut registers = Registers::new(history, &reads, committed.collect());
    if findings.strongest().0 > Isolation::ReadCommitted {
        registers.execute(budget)?;
    }
    let levels = findings.levels_to_check();
    // Most histories satisfy the strongest level, which implies all others. The strongest level is
    // also the fastest to check, because real time leaves few orders.
    let is_needed =
        findings.anomalies.is_empty() && findings.strongest().0 > Isolation::ReadCommitted;
    let mut strict =
        is_needed.then(|| registers.check(Level::StrictSerializable, findings, budget));
    let steps = match strict {
        Some(Ok(None)) => return Ok(()),
        Some(Ok(Some(_))) if findings.first_level() == Some(Level::StrictSerializable) => {
            Some(STEPS_AFTER_VERDICT + 200 * history.ops.len() as u64)
        }
        _ => None,
    };
    for level in levels {
        let known = strict.take_if(|_| level == Level::StrictSerializable);
        findings.check_level(level, |findings| match (known, steps) {
            (Some(known), _) => known,
            (_, Some(steps)) => {
                budget.at_most(steps, |budget| registers.check(level, findings, budget))
            }
            _ => registers.check(level, findings, budget),
        });
    }
    Ok(())
}

/// A subset of the committed transactions on registers.
struct Registers<'a> {
    history: &'a History,
    reads: &'a RegisterReads,
    transactions: Vec<TxnId>,
    accesses: Accesses,
    /// The rank of each transaction in the guessed serialization order.
    ranks: Vec<u32>,
}

impl<'a> Registers<'a> {
    /// Collects the accesses. Reads from transactions that are not in `transactions` are left out.
    fn new(history: &'a History, reads: &'a RegisterReads, transactions: Vec<TxnId>) -> Self {
        let mut accesses = Accesses::default();
        for txn in &transactions {
            accesses.push(history.ops_of(*txn).filter_map(|(_, op)| {
                let writer = match op.data {
                    _ if op.is_write() => INITIAL,
                    NONE => INITIAL,
                    value => {
                        transactions.binary_search(&reads.writer(op.key(), value)?).ok()? as u32
                    }
                };
                Some((op.key(), op.is_write(), writer))
            }));
        }
        let ranks = (0..transactions.len() as u32).collect();
        Self { history, reads, transactions, accesses, ranks }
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

    fn check(
        &self,
        level: Level,
        findings: &Findings,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Anomaly>, Halt> {
        let visibility = match level.isolation() {
            // No read shows the order in which values were replaced, so some order always fits.
            Isolation::ReadUncommitted => return Ok(None),
            Isolation::ReadCommitted => None,
            Isolation::ReadAtomic => Some(Visibility::ReadFrom),
            Isolation::Causal => Some(Visibility::HappenedBefore),
            Isolation::Snapshot | Isolation::Serializable => Some(Visibility::Everything),
        };
        let graph = self.graph(level);
        if let Some(cycle) = shortest_cycle(&graph, Kind::Read, budget) {
            return Ok(Some(self.anomaly(level, &graph.links(&cycle), &[], false)));
        }
        let Some(visibility) = visibility else { return Ok(None) };
        if findings.is_broken(level) {
            return Ok(None);
        }
        if visibility == Visibility::Everything
            && let Some((one, other, key)) = self.accesses.lost_update()
        {
            return Ok(Some(self.lost_update(one, other, key)));
        }
        let Some(mut solver) = self.solver(graph, visibility, budget) else { return Ok(None) };
        let Some(mut found) = solver.solve()? else { return Ok(None) };
        if found.has_cases && found.support.len() <= MOST_SATURATED {
            // Most contradictions between so few transactions can be proved without assumptions.
            let part = Self::new(self.history, self.reads, found.support.clone());
            let solver = part.solver(part.graph(level), visibility, budget);
            if let Some(simple) = solver.map_or(Ok(None), |mut solver| solver.saturate())? {
                found = simple;
            }
        }
        let Contradiction { links, support, has_cases } = found;
        Ok(Some(self.anomaly(level, &links, &support, has_cases)))
    }

    fn solver<'s, 'b>(
        &'s self,
        graph: Graph,
        visibility: Visibility,
        budget: &'s mut Budget<'b>,
    ) -> Option<Solver<'s, 'b>> {
        Solver::new(graph, &self.accesses, visibility, |place| self.ranks[place as usize], budget)
    }

    /// Returns the dependencies that are certain: reads, process order and real time.
    fn graph(&self, level: Level) -> Graph {
        let count = self.transactions.len() as u32;
        let has_moments = level.order() == Order::RealTime;
        let moments = if has_moments { count as usize } else { 0 };
        let is_split = level.isolation() == Isolation::Snapshot;
        let mut graph = Graph::new(self.transactions.clone(), moments, is_split);
        for (place, txn) in (0..count).zip(&self.transactions) {
            let (place, txn) = (place, *txn as usize);
            for read in self.accesses.reads(place) {
                if read.writer != INITIAL && read.writer != place {
                    graph.connect(read.writer, place, Kind::Read, read.key);
                }
            }
            if level.order() >= Order::Process
                && let Some(next) = self.next_in_process(txn)
            {
                graph.connect(place, next, Kind::Process, NONE);
            }
            if has_moments {
                let end = self.history.next_after[txn];
                let next = self.transactions.partition_point(|txn| *txn < end) as u32;
                if next < count {
                    graph.connect(place, count + next, Kind::RealTime, NONE);
                }
                graph.connect(count + place, place, Kind::RealTime, NONE);
                if place + 1 < count {
                    graph.connect(count + place, count + place + 1, Kind::RealTime, NONE);
                }
            }
        }
        graph
    }

    /// Returns the index of the next transaction of a process.
    fn next_in_process(&self, txn: usize) -> Option<u32> {
        let mut next = self.history.next_in_process[txn];
        while next != NONE {
            if let Ok(place) = self.transactions.binary_search(&next) {
                return Some(place as u32);
            }
            next = self.history.next_in_process[next as usize];
        }
        None
    }

    fn lost_update(&self, one: u32, other: u32, key: KeyId) -> Anomaly {
        let [txn, other] = [one, other].map(|place| self.transactions[place as usize]);
        let writer = self.accesses.reads(one).iter().find(|read| read.key == key);
        let writer = writer.and_then(|read| self.transactions.get(read.writer as usize));
        let transactions = [txn, other].into_iter().chain(writer.copied()).collect();
        Anomaly {
            kind: AnomalyKind::LostUpdate,
            rules_out: Level::SnapshotIsolation,
            transactions: self.with_witnesses(transactions),
            proof: Proof::Access { txn, key, value: None, other: Some(other) },
        }
    }

    fn anomaly(&self, level: Level, links: &[Link], support: &[TxnId], has_cases: bool) -> Anomaly {
        let mut transactions = support.to_vec();
        transactions.extend(links.iter().map(|link| link.from));
        let kinds: Vec<_> = links.iter().map(|link| link.kind).collect();
        let kind =
            if has_cases { AnomalyKind::CyclicVersions } else { AnomalyKind::of_cycle(&kinds) };
        let steps = links
            .iter()
            .map(|link| Step { from: link.from, to: link.to, reason: self.reason(*link) })
            .collect();
        let transactions = self.with_witnesses(transactions);
        Anomaly { kind, rules_out: level, transactions, proof: Proof::Cycle(steps) }
    }

    fn reason(&self, link: Link) -> Reason {
        let Link { from, to, kind, key } = link;
        let accesses = |txn, is_write| {
            let ops = self.history.ops_of(txn).map(|(_, op)| op);
            ops.filter(move |op| op.key() == key && op.is_write() == is_write).map(|op| op.data)
        };
        let written = |txn| accesses(txn, true).last().unwrap_or(0);
        match kind {
            Kind::Process => Reason::Process,
            Kind::RealTime => Reason::RealTime,
            Kind::Write => Reason::Write { key, earlier: written(from), later: written(to) },
            Kind::Read => {
                let value = accesses(to, false)
                    .find(|value| self.reads.writer(key, *value) == Some(from))
                    .unwrap_or(0);
                Reason::Read { key, value }
            }
            Kind::Overwrite => {
                let read = accesses(from, false).take(1).filter(|value| *value != NONE).collect();
                Reason::Overwrite { key, read, written: written(to) }
            }
        }
    }

    /// Adds a witness for each transaction of unknown outcome: a transaction whose read proves that
    /// it committed.
    fn with_witnesses(&self, mut transactions: Vec<TxnId>) -> Vec<TxnId> {
        for place in 0..transactions.len() {
            let txn = transactions[place];
            if self.history.outcome[txn as usize] == Outcome::Info {
                transactions.extend(self.reads.shown_by.get(&txn));
            }
        }
        transactions.sort_unstable();
        transactions.dedup();
        transactions
    }
}
