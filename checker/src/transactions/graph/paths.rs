//! Finds the cheapest paths from one vertex, so that proofs rest on few dependencies.

use super::{Edge, Graph};
use crate::transactions::history::NONE;
use crate::{Budget, Halt};
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// The cheapest path to a vertex. Both fields are `NONE` if there is no path.
#[derive(Clone, Copy)]
struct Arrival {
    cost: u32,
    last_edge: u32,
}

/// For each vertex, the cost of the cheapest path to it and the last edge of that path.
pub(in crate::transactions) struct Paths(Vec<Arrival>);

impl Paths {
    /// Runs Dijkstra's algorithm. `cost` receives each edge with its number, and returns `None` if
    /// paths must not use the edge.
    pub(in crate::transactions) fn new(
        graph: &Graph,
        from: u32,
        cost: impl Fn(u32, &Edge) -> Option<u32>,
        budget: &mut Budget<'_>,
    ) -> Result<Self, Halt> {
        budget.spend(graph.len() as u64 / 16)?;
        let mut found = vec![Arrival { cost: NONE, last_edge: NONE }; graph.len()];
        found[from as usize].cost = 0;

        let mut open = BinaryHeap::from([Reverse((0, from))]);
        while let Some(Reverse((so_far, vertex))) = open.pop() {
            // An outdated entry: a cheaper path to this vertex was found after it was queued.
            if so_far > found[vertex as usize].cost {
                continue;
            }

            for (number, edge) in graph.leaving(vertex) {
                budget.spend(1)?;
                let Some(cost) = cost(number, edge) else { continue };
                // The cost `NONE` is reserved for vertices that were not reached.
                let total = cost.saturating_add(so_far).min(NONE - 1);
                if total < found[edge.to as usize].cost {
                    found[edge.to as usize] = Arrival { cost: total, last_edge: number };
                    open.push(Reverse((total, edge.to)));
                }
            }
        }
        Ok(Self(found))
    }

    /// Returns the cost of the path to a vertex, or `None` if there is no path.
    pub(in crate::transactions) fn cost(&self, to: u32) -> Option<u32> {
        Some(self.0[to as usize].cost).filter(|cost| *cost != NONE)
    }

    /// Returns the edges of the path to a vertex.
    pub(in crate::transactions) fn edges(&self, graph: &Graph, mut to: u32) -> Vec<u32> {
        let mut path = Vec::new();
        while let Some(edge) = graph.edges.get(self.0[to as usize].last_edge as usize) {
            path.push(self.0[to as usize].last_edge);
            to = edge.from;
        }
        path.reverse();
        path
    }
}
