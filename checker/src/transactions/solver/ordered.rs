//! An acyclic graph whose vertices stay in topological order while edges are added.
//!
//! This is the algorithm of Pearce and Kelly (2006): an edge that points backwards moves only the
//! vertices between its endpoints.

use crate::transactions::dependencies::Kind;
use crate::transactions::graph::Graph;
use crate::transactions::history::{KeyId, NONE};
use crate::{Budget, Halt};
use std::collections::VecDeque;
use std::ops::RangeInclusive;

/// A graph with a topological order of its vertices.
pub(in crate::transactions) struct OrderedGraph {
    pub(in crate::transactions) graph: Graph,
    /// For each vertex, its position in the order.
    pub(in crate::transactions) position: Vec<u32>,
    /// The vertices that moved since the caller last emptied this list.
    pub(in crate::transactions) moved: Vec<u32>,
    /// For each vertex, the last round that visited it, and its parent edge.
    found: Vec<(u32, u32)>,
    round: u32,
}

impl OrderedGraph {
    /// Sorts a graph topologically. Returns `None` if it has a cycle.
    pub(in crate::transactions) fn new(
        graph: Graph,
        priority: impl Fn(u32) -> u32,
    ) -> Option<Self> {
        let vertices = graph.sort(priority);
        if vertices.len() < graph.len() {
            return None;
        }
        let mut position = vec![0; vertices.len()];
        for (place, vertex) in (0..).zip(&vertices) {
            position[*vertex as usize] = place;
        }
        // For each vertex, the last search that visited it and the edge by which it came.
        let found = vec![(0, NONE); vertices.len()];
        Some(Self { graph, position, moved: Vec::new(), found, round: 0 })
    }

    /// Returns whether a vertex comes before another in the current order.
    pub(in crate::transactions) fn is_before(&self, a: u32, b: u32) -> bool {
        self.position[a as usize] < self.position[b as usize]
    }

    /// Returns the edges of a short path that uses only edge kinds accepted by `is_used`. A run of
    /// real-time edges is shortened to its first and last edge.
    ///
    /// The search is breadth first, and marks the visited vertices with a new `round`. Real time is
    /// a chain of helper vertices, the *moments*, with an edge to each transaction as it begins.
    pub(in crate::transactions) fn path(
        &mut self,
        from: u32,
        to: u32,
        is_used: impl Fn(Kind) -> bool,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Vec<u32>>, Halt> {
        if from == to {
            return Ok(Some(Vec::new()));
        }
        // All edges lead forwards in the order, so no path leads back.
        if self.is_before(to, from) {
            return Ok(None);
        }

        self.round += 1;
        self.found[from as usize] = (self.round, NONE);
        let beginning = if is_used(Kind::RealTime) { self.graph.beginning(to) } else { None };
        let mut queue = VecDeque::from([from]);
        while let Some(vertex) = queue.pop_front() {
            budget.spend(1)?;
            for (number, edge) in self.graph.leaving(vertex) {
                // Moments are numbered in the order of time, so this moment leads to `to`.
                if let Some((last_edge, moment_before_to)) = beginning
                    && self.graph.is_moment(edge)
                    && edge.to <= moment_before_to
                {
                    return Ok(Some([self.path_to(vertex), vec![number, last_edge]].concat()));
                }

                let (visited_in, parent) = &mut self.found[edge.to as usize];
                let is_beyond = self.position[edge.to as usize] > self.position[to as usize];
                if *visited_in == self.round || is_beyond || !is_used(edge.kind) {
                    continue;
                }

                *visited_in = self.round;
                *parent = number;
                if edge.to == to {
                    return Ok(Some(self.path_to(to)));
                }
                queue.push_back(edge.to);
            }
        }
        Ok(None)
    }

    /// Returns the edges by which the last search reached a vertex.
    fn path_to(&self, mut vertex: u32) -> Vec<u32> {
        let parent = |vertex: u32| self.found[vertex as usize].1;
        let mut path = Vec::new();
        while let Some(edge) = self.graph.edges.get(parent(vertex) as usize) {
            path.push(parent(vertex));
            vertex = edge.from;
        }
        path.reverse();
        path
    }

    /// Adds an edge. There must be no path from `to` to `from`.
    pub(in crate::transactions) fn add(
        &mut self,
        from: u32,
        to: u32,
        kind: Kind,
        key: KeyId,
        budget: &mut Budget<'_>,
    ) -> Result<(), Halt> {
        if !self.is_before(from, to) {
            self.reorder(from, to, budget)?;
        }
        self.graph.add(from, to, kind, key);
        Ok(())
    }

    /// Moves `from` and its ancestors ahead of `to` and its descendants.
    fn reorder(&mut self, from: u32, to: u32, budget: &mut Budget<'_>) -> Result<(), Halt> {
        let between = self.position[to as usize]..=self.position[from as usize];
        let mut ancestors = self.reach(from, /* is_forward */ false, &between, budget)?;
        let mut descendants = self.reach(to, /* is_forward */ true, &between, budget)?;
        let position_of = |vertex: &u32| self.position[*vertex as usize];
        ancestors.sort_unstable_by_key(position_of);
        descendants.sort_unstable_by_key(position_of);
        let mut new_order = ancestors;
        new_order.append(&mut descendants);
        // These vertices share out the positions that they had, so no other vertex moves.
        let mut positions: Vec<u32> = new_order.iter().map(position_of).collect();
        positions.sort_unstable();
        for (position, vertex) in positions.into_iter().zip(new_order) {
            self.position[vertex as usize] = position;
            self.moved.push(vertex);
        }
        Ok(())
    }

    /// Returns the vertices with positions in `between` that are reachable from `start`. Follows
    /// edges backwards if `is_forward` is false.
    fn reach(
        &mut self,
        start: u32,
        is_forward: bool,
        between: &RangeInclusive<u32>,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<u32>, Halt> {
        self.round += 1;
        let mut open = vec![start];
        let mut reached = Vec::new();
        while let Some(vertex) = open.pop() {
            let (visited_in, _) = &mut self.found[vertex as usize];
            if *visited_in == self.round || !between.contains(&self.position[vertex as usize]) {
                continue;
            }

            budget.spend(1)?;
            *visited_in = self.round;
            reached.push(vertex);
            if is_forward {
                open.extend(self.graph.leaving(vertex).map(|(_, edge)| edge.to));
            } else {
                open.extend(self.graph.entering(vertex).map(|edge| edge.from));
            }
        }
        Ok(reached)
    }
}
