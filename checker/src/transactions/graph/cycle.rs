//! Finds a short cycle to show to the user as the proof.

use super::Graph;
use crate::Budget;
use crate::transactions::dependencies::Kind;
use crate::transactions::history::NONE;
use std::collections::VecDeque;

/// How many vertices the search for a shorter cycle may visit: about half a second of work.
const STEPS: u64 = 30_000_000;

/// Returns a cycle as the numbers of its edges, or `None` if the graph has no cycle. Every cycle
/// must have an edge of the kind `through`.
///
/// The returned cycle is a shortest one, unless the search reaches its limit. Then it is the
/// shortest cycle found so far. The length of a cycle is its number of transactions. Only the
/// *core* is searched: the vertices on cycles and between them.
pub(in crate::transactions) fn shortest_cycle(
    graph: &Graph,
    through: Kind,
    budget: &mut Budget<'_>,
) -> Option<Vec<u32>> {
    let core = core(graph);
    let mut best = any_cycle(graph, &core)?;
    let mut search = Search::new(graph, &core);
    let mut length = graph.links(&best).len() as u32;
    let starts = possible_starts(graph, &core, through);

    // A cycle of two transactions is common and quickly found. No cycle is shorter, so the search
    // ends there.
    budget.at_most(STEPS, |budget| {
        for at_most in [2, u32::MAX] {
            for start in &starts {
                let limit = at_most.min(length - 1);
                if limit < 2 {
                    return;
                }
                match search.cycle(*start, through, limit, budget) {
                    Ok(Some(found)) => {
                        length = graph.links(&found).len() as u32;
                        best = found;
                    }
                    Ok(None) => {}
                    Err(_) => return,
                }
            }
        }
    });
    Some(best)
}

/// Returns the vertices in `core` that belong to a transaction and have an outgoing edge of the
/// kind `through`.
fn possible_starts(graph: &Graph, core: &[bool], through: Kind) -> Vec<u32> {
    (0..graph.len() as u32)
        .filter(|vertex| core[*vertex as usize] && graph.place(*vertex).is_some())
        .filter(|vertex| graph.leaving(*vertex).any(|(_, edge)| edge.kind == through))
        .collect()
}

/// Returns which vertices are on a cycle, or on a path from one cycle to another.
fn core(graph: &Graph) -> Vec<bool> {
    let mut core = vec![true; graph.len()];
    // A topological sort returns exactly the vertices that no cycle leads to.
    for vertex in graph.sort(|_| 0) {
        core[vertex as usize] = false;
    }
    remove_dead_ends(graph, &mut core);
    core
}

/// Removes the vertices that lead to no cycle from `core`, by repeatedly removing *sinks*: vertices
/// without a successor in `core`.
fn remove_dead_ends(graph: &Graph, core: &mut [bool]) {
    let mut successors = vec![0_u32; graph.len()];
    for edge in &graph.edges {
        successors[edge.from as usize] += u32::from(core[edge.to as usize]);
    }
    let mut sinks: Vec<u32> = (0..graph.len() as u32)
        .filter(|vertex| core[*vertex as usize] && successors[*vertex as usize] == 0)
        .collect();
    while let Some(vertex) = sinks.pop() {
        core[vertex as usize] = false;
        for edge in graph.entering(vertex) {
            successors[edge.from as usize] -= 1;
            if core[edge.from as usize] && successors[edge.from as usize] == 0 {
                sinks.push(edge.from);
            }
        }
    }
}

/// Follows edges within the core until a vertex repeats. The cycle begins with a transaction.
fn any_cycle(graph: &Graph, core: &[bool]) -> Option<Vec<u32>> {
    let mut vertex = core.iter().position(|is_core| *is_core)? as u32;
    let mut index_in_path = vec![NONE; graph.len()];
    let mut path = Vec::new();
    while index_in_path[vertex as usize] == NONE {
        index_in_path[vertex as usize] = path.len() as u32;
        let (number, edge) = graph.leaving(vertex).find(|(_, edge)| core[edge.to as usize])?;
        path.push(number);
        vertex = edge.to;
    }
    let mut cycle = path.split_off(index_in_path[vertex as usize] as usize);
    let is_transaction = |edge: &u32| graph.place(graph.edges[*edge as usize].from).is_some();
    let first = cycle.iter().position(is_transaction)?;
    cycle.rotate_left(first);
    Some(cycle)
}

/// How a search reached a vertex.
#[derive(Clone, Copy, Default)]
struct Visit {
    round: u32,
    distance: u32,
    /// The last edge of the path to the vertex.
    edge: u32,
}

/// A breadth-first search that is repeated from many vertices.
struct Search<'a> {
    graph: &'a Graph,
    core: &'a [bool],
    /// The last visit of each vertex.
    found: Vec<Visit>,
    round: u32,
    queue: VecDeque<(u32, u32)>,
}

impl<'a> Search<'a> {
    fn new(graph: &'a Graph, core: &'a [bool]) -> Self {
        let found = vec![Visit::default(); graph.len()];
        Self { graph, core, found, round: 0, queue: VecDeque::new() }
    }

    /// Returns the shortest cycle of at most `limit` transactions that leaves `start` by an edge of
    /// kind `through`. An edge within a transaction, or to a vertex that is not a transaction, does
    /// not add to the length.
    fn cycle(
        &mut self,
        start: u32,
        through: Kind,
        limit: u32,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Vec<u32>>, crate::Halt> {
        self.round += 1;
        self.queue.clear();
        self.extend(start, 0, limit, |kind| kind == through);
        while let Some((vertex, distance)) = self.queue.pop_front() {
            budget.spend(1)?;
            // A shorter path has reached this vertex since it was queued.
            if self.found[vertex as usize].distance < distance {
                continue;
            }
            if vertex == start {
                return Ok(Some(self.path_to(start)));
            }
            self.extend(vertex, distance, limit, |_| true);
        }
        Ok(None)
    }

    /// Queues the successors of `vertex` that it reaches by a shorter path than before, within
    /// `limit`. An edge that adds no length queues its end first, as in a 0-1 breadth-first search.
    fn extend(&mut self, vertex: u32, distance: u32, limit: u32, is_used: impl Fn(Kind) -> bool) {
        let from = self.graph.place(vertex);
        for (number, edge) in self.graph.leaving(vertex) {
            if !self.core[edge.to as usize] || !is_used(edge.kind) {
                continue;
            }
            let to = self.graph.place(edge.to);
            let enters_other_transaction = to.is_some() && to != from;
            let new_distance = distance + u32::from(enters_other_transaction);
            let visit = &mut self.found[edge.to as usize];
            let is_shortest_yet = visit.round != self.round || new_distance < visit.distance;
            if new_distance > limit || !is_shortest_yet {
                continue;
            }
            *visit = Visit { round: self.round, distance: new_distance, edge: number };
            if enters_other_transaction {
                self.queue.push_back((edge.to, new_distance));
            } else {
                self.queue.push_front((edge.to, new_distance));
            }
        }
    }

    /// Returns the edges of the cycle by which the last search came back to `start`.
    fn path_to(&self, start: u32) -> Vec<u32> {
        let mut path = Vec::new();
        let mut vertex = start;
        loop {
            let edge = self.found[vertex as usize].edge;
            path.push(edge);
            vertex = self.graph.edges[edge as usize].from;
            if vertex == start {
                path.reverse();
                return path;
            }
        }
    }
}
