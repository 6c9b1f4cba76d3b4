//! Finds a few cycles that together rule out every order of the writes of a few transactions.
//!
//! If one order of two writes closes a cycle, the prover continues with the other order. If no
//! order does, it tries both. It always takes the cycle whose proof is shortest, counting the cycles
//! that its dependencies rest on. This is much slower than the solver, but gives shorter proofs.

use super::{Cycle, Part, WriteOrder};
use crate::hash::Table;
use crate::transactions::dependencies::Kind;
use crate::transactions::graph::paths::Paths;
use crate::transactions::graph::{Edge, Graph, Link};
use crate::transactions::history::KeyId;
use crate::transactions::level::{Isolation, Level};
use crate::{Budget, Halt, sort};
use std::collections::BTreeSet;
use std::collections::hash_map::Entry;
use std::rc::Rc;

/// The cost of a step in a proof. An edge of process order costs less, because a run of such edges
/// is one step.
const STEP: u32 = 16;
/// The cost of relying on an order that is only supposed.
const SUPPOSITION: u32 = 4 * STEP;

/// Returns the cycles, the last found first, or `None` if some order has no cycle that the level
/// forbids.
pub(super) fn cycles(
    part: Part,
    level: Level,
    budget: &mut Budget<'_>,
) -> Result<Option<Vec<Cycle>>, Halt> {
    let Part { graph, accesses, mut open } = part;
    let mut readers = Table::<_, Vec<u32>>::default();
    for reader in 0..graph.transactions.len() as u32 {
        for read in accesses.reads(reader) {
            readers.entry((read.key, read.writer)).or_default().push(reader);
        }
    }

    // `open` holds the pairs of writes with an unknown order, and is tried from its end. The order
    // of versions with many readers has the most consequences, so these pairs sort last.
    sort::by_key(&mut open, |order| {
        let count = |writer| readers.get(&(order.key, writer)).map_or(0, Vec::len);
        (count(order.earlier) + count(order.later)) as u64
    });

    let mut prover = Prover {
        certain: graph.edges.len(),
        graph,
        isolation: level.isolation(),
        readers,
        premises: Vec::new(),
        paths: Table::default(),
        cycles: Vec::new(),
        budget,
    };

    let Some(refutation) = prover.refute(open)? else { return Ok(None) };
    let newest_first = refutation.cycles.iter().rev();
    Ok(Some(newest_first.map(|cycle| prover.cycles[*cycle].clone()).collect()))
}

/// Cycles that rule out an order of two writes, or all orders.
#[derive(Clone, Default)]
struct Refutation {
    /// Indexes in `Prover::cycles`.
    cycles: BTreeSet<usize>,
    /// The suppositions that the refutation depends on, by the number of their first edge.
    suppositions: BTreeSet<usize>,
    cost: u32,
}

/// A dependency with the order of writes that it needs, and the cost of the cycle that it closes.
#[derive(Clone, Copy)]
struct Closing {
    ends: (u32, u32),
    kind: Kind,
    key: KeyId,
    order: Option<WriteOrder>,
    cost: u32,
}

struct Prover<'a, 'b> {
    graph: Graph,
    isolation: Isolation,
    /// The readers of each version, by key and writer.
    readers: Table<(KeyId, u32), Vec<u32>>,
    /// How many edges hold in every order.
    certain: usize,
    /// For each further edge, the order that it needs and the refutation of the opposite order.
    premises: Vec<(WriteOrder, Rc<Refutation>)>,
    /// The paths that lead back from the end of a `ww` edge (`false`) or an `rw` edge (`true`).
    paths: Table<(u32, bool), Paths>,
    cycles: Vec<Cycle>,
    budget: &'a mut Budget<'b>,
}

impl Prover<'_, '_> {
    /// Refutes all orders of the `open` pairs of writes. Returns `None` if some order has no
    /// forbidden cycle.
    fn refute(&mut self, mut open: Vec<WriteOrder>) -> Result<Option<Refutation>, Halt> {
        loop {
            self.paths.clear();
            if let Some(found) = self.cheapest_cycle()? {
                return Ok(Some(found));
            }

            // If one order of a pair closes a cycle, the opposite order is forced.
            let mut forced = Vec::new();
            let mut still_open = Vec::new();
            for order in open {
                let closings = [self.against(order)?, self.against(order.reversed())?];
                let cheapest = closings.into_iter().flatten().min_by_key(|closing| closing.cost);
                match cheapest {
                    Some(closing) => {
                        let forced_order =
                            if closing.order == Some(order) { order.reversed() } else { order };
                        forced.push((forced_order, self.refutation(closing)));
                    }
                    None => still_open.push(order),
                }
            }
            open = still_open;

            if forced.is_empty() {
                // Suppose an order. If its refutation uses the supposition, the opposite is forced.
                let Some(order) = open.pop() else { return Ok(None) };
                let first_supposed_edge = self.graph.edges.len();
                self.add(
                    order,
                    Refutation {
                        suppositions: [first_supposed_edge].into(),
                        cost: SUPPOSITION,
                        ..Refutation::default()
                    },
                );

                let Some(mut found) = self.refute(open.clone())? else { return Ok(None) };
                let uses_supposition = found.suppositions.remove(&first_supposed_edge);
                // The refutation holds without the supposition, so it rules out the opposite order too.
                if !uses_supposition {
                    return Ok(Some(found));
                }

                self.graph.truncate(first_supposed_edge);
                self.premises.truncate(first_supposed_edge - self.certain);
                forced.push((order.reversed(), found));
            }

            for (order, refutation_of_opposite) in forced {
                self.add(order, refutation_of_opposite);
            }
        }
    }

    /// Returns the dependencies that follow from an order, by their vertices.
    fn consequences(&self, order: WriteOrder) -> Vec<((u32, u32), Kind)> {
        let readers = self.readers.get(&(order.key, order.earlier)).into_iter().flatten();
        let overwrites = readers
            .filter(|reader| **reader != order.later)
            .map(|reader| (*reader, Kind::Overwrite));
        let all = [(order.earlier, Kind::Write)].into_iter().chain(overwrites);
        all.map(|(from, kind)| (self.graph.ends(from, order.later, kind), kind)).collect()
    }

    fn add(&mut self, order: WriteOrder, opposite: Refutation) {
        let opposite = Rc::new(opposite);
        for ((from, to), kind) in self.consequences(order) {
            self.graph.add(from, to, kind, order.key);
            self.premises.push((order, Rc::clone(&opposite)));
        }
    }

    fn premise(&self, edge: u32) -> Option<&(WriteOrder, Rc<Refutation>)> {
        self.premises.get((edge as usize).checked_sub(self.certain)?)
    }

    /// Returns the cheapest forbidden cycle of the graph, with all that it rests on.
    fn cheapest_cycle(&mut self) -> Result<Option<Refutation>, Halt> {
        // The total cost of the best cycle, the number of its closing edge, and that edge.
        let mut best: Option<(u32, u32, Closing)> = None;
        for number in 0..self.graph.edges.len() as u32 {
            let Edge { from, to, kind, key, .. } = self.graph.edges[number as usize];
            // An edge that needs an order of writes also costs the refutation of the opposite.
            let (order, premise_cost) = match self.premise(number) {
                Some((order, opposite)) => (Some(*order), opposite.cost),
                None => (None, 0),
            };

            let may_close_cycle = order.is_some() || kind == Kind::Overwrite;
            if !may_close_cycle {
                continue;
            }

            let Some(cost) = self.way_back((from, to), kind)? else { continue };
            let total = cost.saturating_add(premise_cost);
            if best.is_none_or(|(least, ..)| total < least) {
                best = Some((total, number, Closing { ends: (from, to), kind, key, order, cost }));
            }
        }

        Ok(best.map(|(total, number, closing)| {
            let mut found = Refutation { cost: total, ..self.refutation(closing) };
            self.include(&mut found, number);
            found
        }))
    }

    /// Returns the consequence of an order that closes the cheapest forbidden cycle.
    fn against(&mut self, order: WriteOrder) -> Result<Option<Closing>, Halt> {
        let mut best: Option<Closing> = None;
        for (ends, kind) in self.consequences(order) {
            if let Some(cost) = self.way_back(ends, kind)?
                && best.is_none_or(|best| cost < best.cost)
            {
                best = Some(Closing { ends, kind, key: order.key, order: Some(order), cost });
            }
        }
        Ok(best)
    }

    /// Returns the cost of the cheapest forbidden cycle that an edge closes.
    ///
    /// The rest of the cycle is a path from `to` back to `from`. Returns `None` if there is no such
    /// path. The paths from `to` are cached in `paths`.
    fn way_back(&mut self, (from, to): (u32, u32), kind: Kind) -> Result<Option<u32>, Halt> {
        self.budget.spend(1)?;
        let graph = &self.graph;
        let premises = &self.premises;
        let closes_with_overwrite = kind == Kind::Overwrite;

        let cost = |number: u32, edge: &Edge| {
            let is_allowed = match self.isolation {
                Isolation::Snapshot | Isolation::Serializable => true,
                // At the weaker levels, a reader need only see the writers that are visible to it.
                Isolation::Causal if closes_with_overwrite => {
                    matches!(edge.kind, Kind::Read | Kind::Process)
                }
                // Below causal consistency, only a direct read from the writer `to` makes it
                // visible.
                _ if closes_with_overwrite => edge.kind == Kind::Read && edge.from == to,
                _ => edge.kind != Kind::Overwrite,
            };

            // Edges beyond the `certain` ones need an order of writes, and include its proof.
            let cost = match (number as usize).checked_sub(self.certain) {
                Some(premise) => {
                    let (_, opposite) = &premises[premise];
                    opposite.cost.saturating_add(STEP)
                }
                // A run of process edges is shown as one step, and a helper vertex is not shown.
                None if edge.kind == Kind::Process => 1,
                None if graph.place(edge.from).is_none() => 0,
                None => STEP,
            };
            is_allowed.then_some(cost)
        };

        let paths = match self.paths.entry((to, closes_with_overwrite)) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(Paths::new(graph, to, cost, self.budget)?),
        };
        // A `ww` edge needs no reader, so it is preferred.
        Ok(paths
            .cost(from)
            .map(|cost| cost.saturating_add(STEP + u32::from(closes_with_overwrite))))
    }

    /// Records the cycle that a dependency closes, and returns it with all that it rests on.
    fn refutation(&mut self, closing: Closing) -> Refutation {
        let Closing { ends: (from, to), kind, key, order, cost } = closing;
        let path = self.paths[&(to, kind == Kind::Overwrite)].edges(&self.graph, from);
        let transaction = |vertex| {
            self.graph.place(vertex).map_or(0, |place| self.graph.transactions[place as usize])
        };

        let mut cycle =
            vec![(Link { from: transaction(from), to: transaction(to), kind, key }, order)];
        for link in self.graph.links(&path) {
            // A link may stand for several edges. It needs the order of writes of the edge that
            // leaves its first transaction.
            let starts_at_link =
                |edge: &&u32| transaction(self.graph.edges[**edge as usize].from) == link.from;
            let premise = path.iter().filter(starts_at_link).find_map(|edge| self.premise(*edge));
            match cycle.last_mut() {
                // Consecutive steps of one process are merged.
                Some((last, _)) if (last.kind, link.kind) == (Kind::Process, Kind::Process) => {
                    last.to = link.to;
                }
                _ => cycle.push((link, premise.map(|(order, _)| *order))),
            }
        }

        let mut found =
            Refutation { cycles: [self.cycles.len()].into(), cost, ..Refutation::default() };
        self.cycles.push(cycle);
        for edge in path {
            self.include(&mut found, edge);
        }
        found
    }

    /// Adds what an edge rests on to a refutation.
    fn include(&self, refutation: &mut Refutation, edge: u32) {
        if let Some((_, opposite)) = self.premise(edge) {
            refutation.cycles.extend(&opposite.cycles);
            refutation.suppositions.extend(&opposite.suppositions);
        }
    }
}
