//! Decides levels for which the order of some versions is unknown.
//!
//! The solver keeps a topological order of the transactions under the known dependencies, and
//! executes the transactions in this order. For snapshot isolation, the order has the start and the
//! commit of each transaction. If each read returns the value that was written last, the level
//! holds, and the order is the proof. Otherwise T3 read a value of T1, although T2 wrote the key in
//! between. So T2 came before T1, or after T3:
//!
//! - If one of these possibilities contradicts the known dependencies, the other one becomes a
//!   known dependency.
//! - If both contradict them, the level is violated.
//! - If neither does, the solver assumes one. If that leads to a contradiction, the solver
//!   backtracks and takes the other.
//!
//! Read atomic and causal consistency do not require that all transactions see the same order.
//! There, T2 came before T1 if T3 saw T2, so the solver needs no assumptions. This is the method of
//! AWDIT (Møldrup and Pavlogiannis, 2025).

mod ordered;
mod reasons;

use super::accesses::{Accesses, INITIAL, KeyAccesses};
use super::dependencies::Kind;
use super::graph::{Graph, Link};
use super::history::{KeyId, TxnId};

use crate::{Budget, Halt};
pub(super) use ordered::OrderedGraph;
pub(super) use reasons::{Reason, Reasons};
use std::collections::VecDeque;

/// Which writes of other transactions a transaction must see.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Visibility {
    /// Writes of the transactions that it read from.
    ReadFrom,
    /// Writes of all transactions that happened before it, by `wr` and process order.
    HappenedBefore,
    /// All writes that precede it in one total order of the transactions.
    Everything,
}

/// The proof that a level is violated.
pub(super) struct Contradiction {
    /// A cycle in one order of the versions.
    pub(super) links: Vec<Link>,
    /// The transactions that contradict each other in every order of the versions.
    pub(super) support: Vec<TxnId>,
    /// The edges that the contradiction rests on, of those that were known before the search.
    pub(super) edges: Vec<u32>,
}

/// A dependency between two transactions, which are identified by their indexes in the graph.
#[derive(Clone, Copy, Debug)]
struct Dependency {
    from: u32,
    to: u32,
    kind: Kind,
    key: KeyId,
}

/// A disjunction: one of the two dependencies must hold. `first` is `None` if only the second is
/// possible.
struct Choice {
    first: Option<Dependency>,
    second: Dependency,
    /// The index of the transaction that causes the choice, such as the writer of a value that was
    /// read.
    because: u32,
}

/// A decision point: where to backtrack to, and the dependency to add instead of the assumed one.
struct Assumption {
    /// How many edges the graph had before the assumption.
    edges: usize,
    otherwise: Dependency,
}

/// The indexes of the keys that may have conflicts. Each key is queued at most once at a time.
struct KeyQueue {
    indexes: VecDeque<usize>,
    is_queued: Vec<bool>,
}

impl KeyQueue {
    fn full(key_count: usize) -> Self {
        Self { indexes: (0..key_count).collect(), is_queued: vec![true; key_count] }
    }

    fn push(&mut self, index: usize) {
        if !self.is_queued[index] {
            self.is_queued[index] = true;
            self.indexes.push_back(index);
        }
    }

    fn pop(&mut self) -> Option<usize> {
        let index = self.indexes.pop_front()?;
        self.is_queued[index] = false;
        Some(index)
    }
}

/// The state of the search.
pub(super) struct Solver<'a, 'b> {
    order: OrderedGraph,
    accesses: &'a Accesses,
    visibility: Visibility,
    assumptions: Vec<Assumption>,
    reasons: Reasons,
    /// Whether an assumption was withdrawn while the current key was examined.
    has_backtracked: bool,
    budget: &'a mut Budget<'b>,
}

impl<'a, 'b> Solver<'a, 'b> {
    /// Prepares the search. `ranks` guesses the position of each vertex.
    /// Returns `None` if the known dependencies have a cycle.
    pub(super) fn new(
        graph: Graph,
        accesses: &'a Accesses,
        visibility: Visibility,
        ranks: &[u32],
        budget: &'a mut Budget<'b>,
    ) -> Option<Self> {
        let order = OrderedGraph::new(graph, |vertex| ranks[vertex as usize])?;
        let assumptions = Vec::new();
        let reasons = Reasons::default();
        Some(Self {
            order,
            accesses,
            visibility,
            assumptions,
            reasons,
            has_backtracked: false,
            budget,
        })
    }

    /// Returns the graph, with the edges that the solver added.
    pub(super) fn into_graph(self) -> Graph {
        self.order.graph
    }

    /// Decides the level, by resolving the conflicts of key after key until no key has any left.
    /// Returns `None` if the level holds.
    pub(super) fn solve(&mut self) -> Result<Option<Contradiction>, Halt> {
        let keys = self.accesses.by_key();
        let mut queue = KeyQueue::full(keys.len());
        while let Some(key_index) = queue.pop() {
            for choice in self.conflicts(&keys[key_index])? {
                if let Some(contradiction) = self.choose(&choice)? {
                    return Ok(Some(contradiction));
                }
            }
            // A choice that leads to backtracking stays unresolved, even if its transactions do not move.
            if std::mem::take(&mut self.has_backtracked) {
                queue.push(key_index);
            }
            self.queue_keys_of_moved(&keys, &mut queue);
        }
        Ok(None)
    }

    /// Queues the keys of the transactions that moved in the order, which may have new conflicts.
    fn queue_keys_of_moved(&mut self, keys: &[KeyAccesses], queue: &mut KeyQueue) {
        for vertex in std::mem::take(&mut self.order.moved) {
            let Some(moved) = self.order.graph.place(vertex) else { continue };
            let reads = self.accesses.reads(moved).iter().map(|read| read.key);
            for key in reads.chain(self.accesses.writes(moved).iter().copied()) {
                if let Ok(key_index) = keys.binary_search_by_key(&key, |of_key| of_key.key) {
                    queue.push(key_index);
                }
            }
        }
    }

    /// Executes the accesses to a key in the current order. Returns a choice for each wrong read,
    /// and for each pair of concurrent transactions that write the key.
    fn conflicts(&mut self, of_key: &KeyAccesses) -> Result<Vec<Choice>, Halt> {
        let key = of_key.key;
        // A read happens at the start of its transaction, and a write at the commit. At the same
        // position, the read sorts first. `read_from` is `None` for a write.
        let mut accesses: Vec<_> = of_key
            .accesses
            .iter()
            .map(|(place, read_from)| {
                let vertex =
                    if read_from.is_some() { self.order.graph.start(*place) } else { *place };
                (self.order.position[vertex as usize], read_from.is_none(), *place, *read_from)
            })
            .collect();
        accesses.sort_unstable();
        self.budget.spend(accesses.len() as u64)?;

        let mut choices = Vec::new();
        let mut writers = Vec::<u32>::new();
        for (_, _, place, read_from) in accesses {
            if let Some(writer) = read_from {
                let overwriters = writers.iter().rev().take_while(|other| **other != writer);
                let sees_all = self.visibility == Visibility::Everything;
                // If every earlier write is visible, the latest one is enough to make the read wrong.
                let most = if sees_all { 1 } else { usize::MAX };
                for other in overwriters.take(most) {
                    if sees_all || self.sees(place, *other)?.is_some() {
                        choices.push(choice(place, writer, *other, key));
                    }
                }
                continue;
            }

            // This writer began before the previous one committed, but one must precede the other.
            if let Some(other) = writers.last().copied()
                && self.order.is_before(self.order.graph.start(place), other)
            {
                let dependency = |from, to| Dependency { from, to, kind: Kind::Write, key };
                let first = Some(dependency(other, place));
                let second = dependency(place, other);
                choices.push(Choice { first, second, because: place });
            }
            writers.push(place);
        }
        Ok(choices)
    }

    /// Returns the path that makes `other` visible to the transaction `place`, or `None` if there
    /// is none.
    fn sees(&mut self, place: u32, other: u32) -> Result<Option<Vec<u32>>, Halt> {
        if self.visibility == Visibility::HappenedBefore {
            let is_used = |kind| matches!(kind, Kind::Read | Kind::Process);
            return self.order.path(other, place, is_used, self.budget);
        }
        self.budget.spend(1)?;
        let mut edges = self.order.graph.leaving(other);
        let edge = edges.find(|(_, edge)| edge.to == place && edge.kind == Kind::Read);
        Ok(edge.map(|(number, _)| vec![number]))
    }

    /// Resolves a choice by adding a dependency, unless the current order already satisfies the
    /// choice.
    fn choose(&mut self, choice: &Choice) -> Result<Option<Contradiction>, Halt> {
        let sees_all = self.visibility == Visibility::Everything;
        if choice.first.is_some_and(|first| self.is_met(first))
            || (sees_all && self.is_met(choice.second))
        {
            return Ok(None);
        }
        self.conclude(choice)
    }

    /// Adds the dependency that follows from a choice, or an assumption if none follows.
    ///
    /// One of the two dependencies of a choice must hold. A path in the graph *against* one of them
    /// forces the other. Paths against both are a contradiction, which is returned unless an
    /// assumption can be withdrawn.
    fn conclude(&mut self, choice: &Choice) -> Result<Option<Contradiction>, Halt> {
        let against_first = match choice.first {
            Some(first) => self.against(first)?,
            // There is no first dependency, so it is ruled out without a path.
            None => Some(Vec::new()),
        };
        let against_second = if self.visibility == Visibility::Everything {
            self.against(choice.second)?
        } else {
            self.sees(choice.second.from, choice.second.to)?
        };

        match (choice.first, against_first, against_second) {
            (_, Some(against_first), Some(against_second)) => {
                let reason = self.reason(choice, [against_first, against_second.clone()].concat());
                self.contradict(choice.second, &against_second, reason)
            }
            (_, Some(against_first), None) => {
                let reason = self.reason(choice, against_first);
                self.add(choice.second, reason)
            }
            (Some(first), None, Some(against_second)) => {
                let reason = self.reason(choice, against_second);
                self.add(first, reason)
            }
            (Some(first), None, None) => self.assume(first, choice.second),
            _ => Ok(None),
        }
    }

    /// Returns whether the current order satisfies a dependency.
    fn is_met(&self, wanted: Dependency) -> bool {
        let (from, to) = self.order.graph.ends(wanted.from, wanted.to, wanted.kind);
        self.order.is_before(from, to)
    }

    /// Returns a path that contradicts a dependency, if there is one.
    fn against(&mut self, wanted: Dependency) -> Result<Option<Vec<u32>>, Halt> {
        let (from, to) = self.order.graph.ends(wanted.from, wanted.to, wanted.kind);
        self.order.path(to, from, |_| true, self.budget)
    }

    fn add(&mut self, new: Dependency, reason: Reason) -> Result<Option<Contradiction>, Halt> {
        self.reasons.push(self.order.graph.edges.len(), reason);
        let (from, to) = self.order.graph.ends(new.from, new.to, new.kind);
        self.order.add(from, to, new.kind, new.key, self.budget)?;
        Ok(None)
    }

    /// Assumes the dependency that changes the order less, and remembers the other dependency.
    fn assume(
        &mut self,
        first: Dependency,
        second: Dependency,
    ) -> Result<Option<Contradiction>, Halt> {
        let distance = |wanted: Dependency| {
            let (from, to) = self.order.graph.ends(wanted.from, wanted.to, wanted.kind);
            self.order.position[from as usize].abs_diff(self.order.position[to as usize])
        };
        let (assumed, otherwise) =
            if distance(first) < distance(second) { (first, second) } else { (second, first) };
        let transactions = vec![self.transaction(assumed.from), self.transaction(assumed.to)];
        let reason =
            Reason { path: Vec::new(), transactions, assumptions: vec![self.assumptions.len()] };
        self.assumptions.push(Assumption { edges: self.order.graph.edges.len(), otherwise });
        self.add(assumed, reason)
    }

    /// Backjumps to the latest assumption that the contradiction depends on, and takes its
    /// alternative. If there is no such assumption, the level is violated, and the contradiction is
    /// returned.
    fn contradict(
        &mut self,
        closing: Dependency,
        path: &[u32],
        reason: Reason,
    ) -> Result<Option<Contradiction>, Halt> {
        let mut links = self.order.graph.links(path);
        let [from, to] = [closing.from, closing.to].map(|place| self.transaction(place));
        links.insert(0, Link { from, to, kind: closing.kind, key: closing.key });

        let mut reason = self.reasons.trace(reason);
        self.budget.spend(reason.path.len() as u64)?;
        while let Some(wrong) = reason.assumptions.pop() {
            self.has_backtracked = true;
            // Withdraw this assumption and everything that was added after it.
            let Assumption { edges, otherwise } = self.assumptions.swap_remove(wrong);
            self.assumptions.truncate(wrong);
            self.order.graph.truncate(edges);
            self.reasons.truncate(edges);

            let ends = [otherwise.from, otherwise.to].map(|place| self.transaction(place));
            reason.transactions.extend(ends);
            let Some(path) = self.against(otherwise)? else {
                return self.add(otherwise, reason);
            };
            // The alternative closes a cycle too, so go back to an earlier assumption.
            reason.path.extend(path);
            reason = self.reasons.trace(reason);
        }

        let Reason { path: edges, transactions: mut support, .. } = reason;
        support.extend(self.order.graph.accessors(&edges));
        Ok(Some(Contradiction { links, support, edges }))
    }

    fn transaction(&self, place: u32) -> TxnId {
        self.order.graph.transactions[place as usize]
    }

    /// Returns the reason for a conclusion that rests on a choice and a path.
    fn reason(&self, choice: &Choice, path: Vec<u32>) -> Reason {
        let places = [choice.second.from, choice.second.to, choice.because];
        let places = places.into_iter().filter(|place| *place != INITIAL);
        let transactions = places.map(|place| self.transaction(place)).collect();
        Reason { path, transactions, assumptions: Vec::new() }
    }
}

/// Returns the choice for a write by `other` between `writer`'s write and `reader`'s read of it.
fn choice(reader: u32, writer: u32, other: u32, key: KeyId) -> Choice {
    let first = Dependency { from: other, to: writer, kind: Kind::Write, key };
    let second = Dependency { from: reader, to: other, kind: Kind::Overwrite, key };
    Choice { first: (writer != INITIAL).then_some(first), second, because: writer }
}
