//! Records why the solver added each edge.

use crate::hash::Table;
use crate::transactions::history::TxnId;

/// Why the solver added an edge.
#[derive(Default)]
pub(crate) struct Reason {
    /// The edges of the paths that excluded all alternatives.
    pub(crate) path: Vec<u32>,
    pub(crate) transactions: Vec<TxnId>,
    /// The assumptions, by their indexes in the solver's list.
    pub(crate) assumptions: Vec<usize>,
}

/// The reasons of all edges that the solver added, by the number of the edge.
#[derive(Default)]
pub(crate) struct Reasons(Vec<(u32, Reason)>);

impl Reasons {
    /// Adds the reason of a new edge.
    pub(crate) fn push(&mut self, edge: usize, reason: Reason) {
        self.0.push((edge as u32, reason));
    }

    /// Removes the reasons of all edges from this number on.
    pub(crate) fn truncate(&mut self, edges: usize) {
        self.0.truncate(self.0.partition_point(|(edge, _)| (*edge as usize) < edges));
    }

    /// Returns the reason of an edge, or `None` if the solver did not add the edge.
    fn of(&self, edge: u32) -> Option<&Reason> {
        let index = self.0.binary_search_by_key(&edge, |(number, _)| *number).ok()?;
        let (_, reason) = &self.0[index];
        Some(reason)
    }

    /// Expands the edges of a reason transitively into the transactions and assumptions that they
    /// depend on. The `path` of the result holds the edges that the solver did not add.
    pub(crate) fn trace(&self, reason: Reason) -> Reason {
        let mut traced = Reason::default();
        let mut visited_edges = Table::<u32, ()>::default();
        let mut open = vec![&reason];
        while let Some(Reason { path, transactions, assumptions }) = open.pop() {
            traced.transactions.extend(transactions);
            traced.assumptions.extend(assumptions);
            for &edge in path {
                let was_visited = visited_edges.insert(edge, ()).is_some();
                if was_visited {
                    continue;
                }
                match self.of(edge) {
                    Some(reason_of_edge) => open.push(reason_of_edge),
                    None => traced.path.push(edge),
                }
            }
        }
        traced.transactions.sort_unstable();
        traced.transactions.dedup();
        traced.assumptions.sort_unstable();
        traced.assumptions.dedup();
        traced
    }
}
