//! Finds the vertices that lie on cycles.
//!
//! This is Pearce's variant of Tarjan's algorithm, with one number for each vertex and an explicit
//! stack instead of recursion. In a valid history, most vertices have edges only to finished
//! vertices, so they are finished at once.

use super::dependencies::{Dependencies, Frame};
use crate::{Budget, Halt};

/// The index of a vertex that the search has not reached.
const UNVISITED: u32 = 0;

/// Returns the vertices of each strongly connected component that has more than one vertex. If
/// there is no such component, the graph has no cycle.
///
/// The search begins with the last transaction. Most edges lead to later transactions, which have
/// already been explored. So the stack stays shallow and memory is read sequentially.
pub(super) fn components(
    graph: &Dependencies<'_>,
    budget: &mut Budget<'_>,
) -> Result<Vec<Vec<u32>>, Halt> {
    let mut search = Search {
        graph,
        index: vec![UNVISITED; graph.vertices() as usize],
        next: 1,
        finished: u32::MAX,
        path: Vec::new(),
        open: Vec::new(),
        found: Vec::new(),
    };
    for txn in (0..graph.history.len() as u32).rev() {
        for root in [Some(txn), graph.moment(txn)].into_iter().flatten() {
            if search.index[root as usize] == UNVISITED {
                search.explore(root, budget)?;
            }
        }
    }
    Ok(search.found)
}

/// A frame of the depth-first search.
struct Visit {
    frame: Frame,
    /// False if the vertex reaches a vertex that was found earlier and is still open.
    is_root: bool,
}

impl Visit {
    /// Gives the visited vertex the index of a successor, if that index is lower.
    #[inline]
    fn lower_index_to(&mut self, successor: u32, index: &mut [u32]) {
        let vertex = self.frame.vertex as usize;
        if index[successor as usize] < index[vertex] {
            index[vertex] = index[successor as usize];
            self.is_root = false;
        }
    }
}

struct Search<'a> {
    graph: &'a Dependencies<'a>,
    /// The index of each vertex, or 0 if it is unvisited. Open vertices count up from 1, and
    /// finished vertices count down from `u32::MAX`.
    index: Vec<u32>,
    next: u32,
    finished: u32,
    path: Vec<Visit>,
    /// Tarjan's stack: fully explored vertices whose component is not complete yet.
    open: Vec<u32>,
    found: Vec<Vec<u32>>,
}

impl Search<'_> {
    /// Searches depth first from `root`. The index of an open vertex drops to the lowest index that
    /// it reaches. A vertex whose index never dropped is the root of a component.
    fn explore(&mut self, root: u32, budget: &mut Budget<'_>) -> Result<(), Halt> {
        self.enter(root, budget)?;
        while let Some(visit) = self.path.last_mut() {
            let vertex = visit.frame.vertex;
            if let Some(successor) = self.graph.next(&mut visit.frame) {
                if self.index[successor.vertex as usize] == UNVISITED {
                    self.enter(successor.vertex, budget)?;
                } else {
                    visit.lower_index_to(successor.vertex, &mut self.index);
                }
                continue;
            }
            if visit.is_root {
                self.finish(vertex);
            } else {
                self.open.push(vertex);
            }
            self.path.pop();
            if let Some(parent) = self.path.last_mut() {
                parent.lower_index_to(vertex, &mut self.index);
            }
        }
        Ok(())
    }

    #[inline]
    fn enter(&mut self, vertex: u32, budget: &mut Budget<'_>) -> Result<(), Halt> {
        budget.spend(1)?;
        // A vertex that leads only to finished vertices is on no cycle, and needs no frame.
        let is_finished = |other: u32| self.index[other as usize] > self.finished;
        if self.graph.leads_only_to(vertex, is_finished) {
            self.index[vertex as usize] = self.finished;
            self.finished -= 1;
            return Ok(());
        }
        self.index[vertex as usize] = self.next;
        self.next += 1;
        self.path.push(Visit { frame: self.graph.frame(vertex), is_root: true });
        Ok(())
    }

    /// Removes the component that contains `root` from the open vertices, and records it.
    #[inline]
    fn finish(&mut self, root: u32) {
        let root_index = self.index[root as usize];
        let last_outside =
            self.open.iter().rposition(|open| self.index[*open as usize] < root_index);
        let members = self.open.split_off(last_outside.map_or(0, |last| last + 1));
        // The root and the other members give their indexes back, and share the index `finished`.
        // It counts down from `u32::MAX`, so it never lowers the index of an open vertex.
        self.next -= 1 + members.len() as u32;
        for member in members.iter().chain([&root]) {
            self.index[*member as usize] = self.finished;
        }
        self.finished -= 1;
        if !members.is_empty() {
            self.found.push([members, vec![root]].concat());
        }
    }
}
