//! Checks histories of lists. The longest list that was read shows the order of the versions.

mod evidence;
mod reads;
mod shortcuts;

use super::accesses::{Accesses, INITIAL};
use super::anomaly::{Anomaly, AnomalyKind, Proof};
use super::cases::{self, Finding};
use super::components::components;
use super::dependencies::{Dependencies, Kind};
use super::graph::Graph;
use super::graph::cycle::shortest_cycle;
use super::history::{History, KeyId, TxnId};
use super::level::{Isolation, Level};
use super::report::Findings;
use super::solver::{Solver, Visibility};
use super::versions::Versions;
use crate::{Budget, Halt, sort};
use reads::list_reads;
use shortcuts::shortened;

/// Decides each isolation level that the caller asked for. `findings` lists these levels, and
/// receives the results.
pub(super) fn check(
    history: &History,
    findings: &mut Findings,
    budget: &mut Budget<'_>,
) -> Result<(), Halt> {
    let versions = Versions::new(history);
    if let Some(value) = versions.ambiguous.first() {
        // Reads of a value that was written twice cannot be matched, so such keys are left out.
        findings.written_twice(history, *value);
        let rest = history.without_keys_of(&versions.ambiguous);
        drop(versions);
        return check(&rest, findings, budget);
    }
    for mut anomaly in list_reads(history, &versions) {
        anomaly.transactions = sorted(anomaly.transactions);
        findings.anomalies.push(anomaly);
    }
    let (isolation, order) = findings.strongest();
    let dependencies = Dependencies { history, versions: &versions, isolation, order };
    check_cycles(&dependencies, findings, budget)
}

/// Checks each level for cycles of the dependencies that the level considers.
fn check_cycles(
    dependencies: &Dependencies<'_>,
    findings: &mut Findings,
    budget: &mut Budget<'_>,
) -> Result<(), Halt> {
    let mut components = components(dependencies, budget)?;
    // The smallest component has the shortest proof.
    sort::by_key(&mut components, |members| members.len() as u64);
    let levels = findings.levels_to_check();
    let components: Vec<_> = components
        .into_iter()
        .map(|members| Component::new(dependencies, members, &levels, budget))
        .collect();
    for level in levels {
        for component in &components {
            findings.check_level(level, |findings| component.check(level, findings, budget));
        }
    }
    Ok(())
}

/// A strongly connected component of the dependency graph for the strongest level.
struct Component<'a> {
    dependencies: &'a Dependencies<'a>,
    /// In ascending order.
    members: Vec<u32>,
    /// A level that is known to hold.
    holds: Option<Level>,
}

/// If a component has more vertices than this, a subgraph is searched for a cycle first.
const PART: usize = 200_000;

/// Estimated memory per vertex of a materialized graph, in bytes.
const BYTES_PER_VERTEX: u64 = 150;

impl<'a> Component<'a> {
    fn new(
        dependencies: &'a Dependencies<'a>,
        mut members: Vec<u32>,
        levels: &[Level],
        budget: &mut Budget<'_>,
    ) -> Self {
        members.sort_unstable();
        let mut new = Self { dependencies, members, holds: None };
        new.holds = new.snapshots(levels, budget);
        new
    }

    /// Returns the strongest of the snapshot isolation levels if the component satisfies it. Weaker
    /// levels then need no check. This helps because many systems provide snapshots, and their
    /// write skew creates large components.
    fn snapshots(&self, levels: &[Level], budget: &mut Budget<'_>) -> Option<Level> {
        let snapshots = levels.iter().filter(|level| level.isolation() == Isolation::Snapshot);
        let level = *snapshots.max_by_key(|level| level.order())?;
        let is_acyclic = self.with_graph(level, &self.members, budget, |graph, _| {
            Ok(graph.sort(|_| 0).len() == graph.len())
        });
        (is_acyclic == Ok(true) && !self.has_open_order()).then_some(level)
    }

    /// Looks for a violation of `level` in this component.
    fn check(
        &self,
        level: Level,
        findings: &Findings,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Finding>, Halt> {
        if self.holds.is_some_and(|stronger| stronger.implies(level)) {
            return Ok(None);
        }
        // In a huge component, first look for a cycle among the earliest transactions.
        if self.members.len() > PART {
            let members = self.dependencies.first(&self.members, PART / 2);
            let found = self.with_graph(level, &members, budget, |graph, budget| {
                Ok(self.cycle(level, &graph, budget))
            })?;
            if found.is_some() {
                return Ok(found);
            }
        }
        self.with_graph(level, &self.members, budget, |graph, budget| {
            self.check_graph(level, graph, findings, budget)
        })
    }

    /// Returns the anomaly of a short cycle in `graph`, if there is a cycle.
    fn cycle(&self, level: Level, graph: &Graph, budget: &mut Budget<'_>) -> Option<Finding> {
        // The search for a short cycle starts at edges of this kind.
        let through = match level.isolation() {
            Isolation::ReadUncommitted => Kind::Write,
            Isolation::ReadCommitted | Isolation::ReadAtomic | Isolation::Causal => Kind::Read,
            Isolation::Snapshot | Isolation::Serializable => Kind::Overwrite,
        };
        let cycle = shortest_cycle(graph, through, budget)?;
        let Dependencies { history, versions, .. } = *self.dependencies;
        let links = shortened(history, versions, &graph.links(&cycle));
        Some(cases::of_cycle(self, level, &links).into())
    }

    /// Looks for a cycle. Read atomic, causal and snapshot isolation can be violated without one,
    /// so the solver then decides these levels.
    fn check_graph(
        &self,
        level: Level,
        graph: Graph,
        findings: &Findings,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Finding>, Halt> {
        if let Some(anomaly) = self.cycle(level, &graph, budget) {
            return Ok(Some(anomaly));
        }

        let visibility = match level.isolation() {
            Isolation::ReadAtomic => Visibility::ReadFrom,
            Isolation::Causal => Visibility::HappenedBefore,
            Isolation::Snapshot => Visibility::Everything,
            _ => return Ok(None),
        };
        if findings.is_broken(level) {
            return Ok(None);
        }

        // Without a cycle, snapshot isolation can fail only by the order of appends that no read shows.
        if level.isolation() == Isolation::Snapshot && !self.has_open_order() {
            return Ok(None);
        }

        let accesses = self.accesses(&graph.transactions);
        if level.isolation() == Isolation::Snapshot
            && let Some((txn, other, key)) = accesses.lost_update()
        {
            let [txn, other] = [txn, other].map(|place| graph.transactions[place as usize]);
            return Ok(Some(Self::lost_update(txn, other, key).into()));
        }

        // The solver's first guess is the order of the invocations.
        let ranks = graph.by_vertex(|place| place);
        let Some(mut solver) = Solver::new(graph, &accesses, visibility, &ranks, budget) else {
            return Ok(None);
        };
        let found = solver.solve()?;
        Ok(found.map(|contradiction| cases::prove(self, level, contradiction, budget)))
    }

    /// Materializes a level's dependency graph on `members`, and runs `work` on it.
    fn with_graph<T>(
        &self,
        level: Level,
        members: &[u32],
        budget: &mut Budget<'_>,
        work: impl FnOnce(Graph, &mut Budget<'_>) -> Result<T, Halt>,
    ) -> Result<T, Halt> {
        let isolation = match level.isolation() {
            // These levels allow some cycles with `rw` edges, so their graph leaves those edges
            // out.
            Isolation::ReadAtomic | Isolation::Causal => Isolation::ReadCommitted,
            isolation => isolation,
        };
        let dependencies = Dependencies { isolation, order: level.order(), ..*self.dependencies };
        budget.with_reserved(BYTES_PER_VERTEX * members.len() as u64, |budget| {
            let is_split = isolation == Isolation::Snapshot;
            work(Graph::of_component(&dependencies, members, is_split), budget)
        })
    }

    /// Returns whether some key has unobserved appends from several transactions of the component.
    fn has_open_order(&self) -> bool {
        let Dependencies { history, versions, .. } = *self.dependencies;
        let is_transaction = |vertex: &u32| self.dependencies.is_transaction(*vertex);
        let mut unread_appends: Vec<(KeyId, TxnId)> = Vec::new();
        for txn in self.members.iter().copied().take_while(is_transaction) {
            for (place, op) in history.ops_of(txn) {
                let is_unread = versions.of_op[place] == versions.tail_version(op.key());
                if is_unread {
                    unread_appends.push((op.key(), txn));
                }
            }
        }
        unread_appends.sort_unstable();
        unread_appends.dedup();
        let mut by_key = unread_appends.chunk_by(|(key, _), (next_key, _)| key == next_key);
        by_key.any(|appends| appends.len() > 1)
    }

    /// Returns what the sorted `transactions` read from each other, and which keys they wrote.
    fn accesses(&self, transactions: &[TxnId]) -> Accesses {
        let Dependencies { history, versions, .. } = *self.dependencies;
        let mut accesses = Accesses::default();
        for txn in transactions {
            accesses.push(history.ops_of(*txn).map(|(place, op)| {
                let writer = versions.writer[versions.of_op[place] as usize];
                // A writer outside the component comes before all transactions of the component,
                // like the initial value.
                let writer =
                    transactions.binary_search(&writer).map_or(INITIAL, |place| place as u32);
                (op.key(), op.is_write(), writer)
            }));
        }
        accesses
    }

    fn lost_update(txn: TxnId, other: TxnId, key: KeyId) -> Anomaly {
        let transactions = sorted(vec![txn, other]);
        Anomaly {
            kind: AnomalyKind::LostUpdate,
            rules_out: Level::SnapshotIsolation,
            transactions,
            proof: Proof::Access { txn, key, value: None, other: Some(other) },
        }
    }
}

fn sorted(mut transactions: Vec<TxnId>) -> Vec<TxnId> {
    transactions.sort_unstable();
    transactions.dedup();
    transactions
}
