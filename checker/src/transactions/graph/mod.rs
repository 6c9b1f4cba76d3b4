//! A materialized dependency graph, for the transactions that need further checks.
//!
//! Serializability requires one order of the transactions, so each transaction is one vertex.
//! Snapshot isolation requires one order of their starts and commits: a transaction reads what had
//! been committed at its start, and two transactions that write the same key do not overlap. So for
//! snapshot isolation, each transaction is two vertices. Most dependencies lead from a commit to a
//! start; only an `rw` edge leads from a start to a commit. In both cases, the level is violated if
//! the graph has a cycle.

pub(super) mod cycle;
pub(super) mod paths;

use super::dependencies::{Dependencies, Kind};
use super::history::{KeyId, NONE, TxnId};
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// An edge. It is linked into two adjacency lists: the outgoing edges of `from` and the incoming
/// edges of `to`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Edge {
    pub(super) from: u32,
    pub(super) to: u32,
    next_out: u32,
    next_in: u32,
    pub(super) kind: Kind,
    pub(super) key: KeyId,
}

/// A dependency between two transactions on a path or cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Link {
    pub(super) from: TxnId,
    pub(super) to: TxnId,
    pub(super) kind: Kind,
    pub(super) key: KeyId,
}

/// Transactions with their dependencies. A transaction is identified by its index in
/// `transactions`.
pub(super) struct Graph {
    pub(super) transactions: Vec<TxnId>,
    /// Whether start and commit are two vertices.
    pub(super) is_split: bool,
    first_out: Vec<u32>,
    first_in: Vec<u32>,
    pub(super) edges: Vec<Edge>,
}

impl Graph {
    /// Creates a graph with these transactions, `others` helper vertices, and no dependencies.
    ///
    /// With `is_split`, each transaction gets a start vertex, with an edge to its commit.
    pub(super) fn new(transactions: Vec<TxnId>, others: usize, is_split: bool) -> Self {
        let count = transactions.len() * (1 + usize::from(is_split)) + others;
        let mut new = Self {
            transactions,
            is_split,
            first_out: vec![NONE; count],
            first_in: vec![NONE; count],
            edges: Vec::new(),
        };
        if is_split {
            for place in 0..new.transactions.len() as u32 {
                new.add(new.start(place), place, Kind::Process, NONE);
            }
        }
        new
    }

    /// Materializes the subgraph induced by `members`, which must be sorted.
    pub(super) fn of_component(graph: &Dependencies<'_>, members: &[u32], is_split: bool) -> Self {
        let transactions: Vec<_> =
            members.iter().copied().filter(|vertex| graph.is_transaction(*vertex)).collect();
        let others = members.len() - transactions.len();
        let mut new = Self::new(transactions, others, is_split);
        for (from, vertex) in (0..).zip(members) {
            let mut frame = graph.frame(*vertex);
            while let Some(successor) = graph.next(&mut frame) {
                if let Ok(to) = members.binary_search(&successor.vertex) {
                    new.connect(from, to as u32, successor.kind, successor.key);
                }
            }
        }
        new
    }

    /// Adds a dependency. Transactions are numbered first, followed by the helper vertices.
    pub(super) fn connect(&mut self, from: u32, to: u32, kind: Kind, key: KeyId) {
        let (from, to) = self.ends(from, to, kind);
        self.add(from, to, kind, key);
    }

    /// Returns the vertices that a dependency connects. `from` and `to` are numbers as in
    /// [`connect`](Self::connect).
    pub(super) fn ends(&self, from: u32, to: u32, kind: Kind) -> (u32, u32) {
        let count = self.transactions.len() as u32;
        let commit = |number| if number < count { number } else { self.other(number - count) };
        let start = |number| if number < count { self.start(number) } else { commit(number) };
        match kind {
            Kind::Overwrite => (start(from), commit(to)),
            _ => (commit(from), start(to)),
        }
    }

    /// Returns the vertex of a transaction's start.
    pub(super) fn start(&self, place: u32) -> u32 {
        if self.is_split { place + self.transactions.len() as u32 } else { place }
    }

    fn other(&self, number: u32) -> u32 {
        number + self.transactions.len() as u32 * (1 + u32::from(self.is_split))
    }

    /// Returns the index of the transaction that a vertex belongs to, if any.
    #[inline]
    pub(super) fn place(&self, vertex: u32) -> Option<u32> {
        let count = self.transactions.len() as u32;
        match vertex {
            _ if vertex < count => Some(vertex),
            _ if self.is_split && vertex < 2 * count => Some(vertex - count),
            _ => None,
        }
    }

    /// Adds an edge between two vertices.
    pub(super) fn add(&mut self, from: u32, to: u32, kind: Kind, key: KeyId) {
        let edge = self.edges.len() as u32;
        let next_out = std::mem::replace(&mut self.first_out[from as usize], edge);
        let next_in = std::mem::replace(&mut self.first_in[to as usize], edge);
        self.edges.push(Edge { from, to, next_out, next_in, kind, key });
    }

    /// Removes the newest edges, so that `count` edges are left.
    pub(super) fn truncate(&mut self, count: usize) {
        while self.edges.len() > count {
            if let Some(edge) = self.edges.pop() {
                self.first_out[edge.from as usize] = edge.next_out;
                self.first_in[edge.to as usize] = edge.next_in;
            }
        }
    }

    /// Returns the number of vertices.
    pub(super) fn len(&self) -> usize {
        self.first_out.len()
    }

    /// Returns the outgoing edges of a vertex, with their indexes.
    #[inline]
    pub(super) fn leaving(&self, vertex: u32) -> impl Iterator<Item = (u32, &Edge)> {
        let mut next = self.first_out[vertex as usize];
        std::iter::from_fn(move || {
            let edge = self.edges.get(next as usize)?;
            Some((std::mem::replace(&mut next, edge.next_out), edge))
        })
    }

    /// Returns the incoming edges of a vertex.
    #[inline]
    pub(super) fn entering(&self, vertex: u32) -> impl Iterator<Item = &Edge> {
        let mut next = self.first_in[vertex as usize];
        std::iter::from_fn(move || {
            let edge = self.edges.get(next as usize)?;
            next = edge.next_in;
            Some(edge)
        })
    }

    /// Returns whether an edge leads to a helper vertex for a point in time, not to a transaction.
    /// `dependencies` calls such a vertex a *moment*.
    pub(super) fn is_moment(&self, edge: &Edge) -> bool {
        edge.kind == Kind::RealTime && self.place(edge.to).is_none()
    }

    /// Returns the real-time edge that enters a vertex's transaction, and the source of that edge:
    /// the helper vertex for the point in time just before the transaction began.
    pub(super) fn beginning(&self, vertex: u32) -> Option<(u32, u32)> {
        // The edges that enter a vertex form a linked list, which ends with `NONE`.
        let mut next = self.first_in[self.start(self.place(vertex)?) as usize];
        while let Some(edge) = self.edges.get(next as usize) {
            if edge.kind == Kind::RealTime {
                return Some((next, edge.from));
            }
            next = edge.next_in;
        }
        None
    }

    /// Returns the vertices in topological order, without those that are on a cycle or reachable
    /// from one. Among ready vertices, the lowest `priority` goes first.
    pub(super) fn sort(&self, priority: impl Fn(u32) -> u32) -> Vec<u32> {
        let mut waiting = vec![0_u32; self.len()];
        for edge in &self.edges {
            waiting[edge.to as usize] += 1;
        }
        let mut ready: BinaryHeap<_> = (0..self.len() as u32)
            .filter(|vertex| waiting[*vertex as usize] == 0)
            .map(|vertex| Reverse((priority(vertex), vertex)))
            .collect();
        let mut sorted = Vec::with_capacity(self.len());
        while let Some(Reverse((_, vertex))) = ready.pop() {
            sorted.push(vertex);
            for (_, edge) in self.leaving(vertex) {
                waiting[edge.to as usize] -= 1;
                if waiting[edge.to as usize] == 0 {
                    ready.push(Reverse((priority(edge.to), edge.to)));
                }
            }
        }
        sorted
    }

    /// Returns a value for each vertex: that of its transaction's index, or 0 for a helper vertex.
    pub(super) fn by_vertex(&self, value: impl Fn(u32) -> u32) -> Vec<u32> {
        (0..self.len() as u32).map(|vertex| self.place(vertex).map_or(0, &value)).collect()
    }

    /// Returns the transactions at the ends of the `ww`, `wr` and `rw` edges among `edges`. A proof
    /// needs no others, because process order and real time are transitive.
    pub(super) fn accessors(&self, edges: &[u32]) -> impl Iterator<Item = TxnId> {
        let edges = edges.iter().map(|edge| &self.edges[*edge as usize]);
        let ends = edges.filter(|edge| edge.key != NONE).flat_map(|edge| [edge.from, edge.to]);
        ends.filter_map(|end| self.place(end)).map(|place| self.transactions[place as usize])
    }

    /// Turns the edges of a path or cycle into the dependencies between its transactions.
    pub(super) fn links(&self, path: &[u32]) -> Vec<Link> {
        let mut links = Vec::new();
        // A link may pass through helper vertices. It has the kind of the edge that leaves its
        // first transaction.
        let mut open = None;
        for edge in path.iter().map(|edge| self.edges[*edge as usize]) {
            if let Some(from) = self.place(edge.from) {
                open = Some((from, edge.kind, edge.key));
            }
            if let (Some((from, kind, key)), Some(to)) = (open, self.place(edge.to))
                && from != to
            {
                let from = self.transactions[from as usize];
                let to = self.transactions[to as usize];
                links.push(Link { from, to, kind, key });
            }
        }
        links
    }
}
