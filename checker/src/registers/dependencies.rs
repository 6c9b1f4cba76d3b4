//! The writes that a node must show whenever it shows a given write.
//!
//! The graph has a vertex for the read and one for the write of each access. Each vertex depends on
//! at most two vertices with smaller numbers:
//!
//! | vertex | depends on |
//! |---|---|
//! | read | its source, and the previous read of the session |
//! | write | the previous write of the session to the same key, or with monotonic writes to any key |
//! | write, if writes follow reads | the previous read of the session |
//!
//! Writes-follow-reads alone says nothing about two writes of a session, so it lacks the second row.

use super::anomaly::{Link, Step};
use super::execution::{Execution, NONE, UNWRITTEN};
use super::model::Model;
use crate::hash::Table;
use crate::{Budget, Halt};
use std::collections::VecDeque;

pub(super) fn read_vertex(access: u32) -> u32 {
    2 * access
}

pub(super) fn write_vertex(access: u32) -> u32 {
    2 * access + 1
}

pub(super) fn access_of(vertex: u32) -> u32 {
    vertex / 2
}

pub(super) fn is_write(vertex: u32) -> bool {
    vertex % 2 == 1
}

/// The graph of one model.
pub(super) struct Dependencies {
    edges: Vec<[u32; 2]>,
    /// For each vertex, the last search that reached it, and from where.
    reached: Vec<(u32, u32)>,
    search: u32,
}

impl Dependencies {
    /// Builds the graph. The model decides whether a write depends on the previous write of its
    /// chain, and on the previous read of its session. `NONE` stands for an absent edge.
    pub(super) fn new(execution: &Execution<'_>, model: Model) -> Self {
        let follows_reads = model.implies(Model::WritesFollowReads);
        let spans_keys = model.implies(Model::MonotonicWrites);
        let mut edges = vec![[NONE; 2]; 2 * execution.accesses.len()];
        // The latest read vertex of each session, and the latest write vertex of each chain. A
        // chain is a session with one key, or the whole session if the model spans keys.
        let mut reads = vec![NONE; execution.sessions];
        let mut writes = Table::<(u32, u32), u32>::default();

        for (place, access) in execution.places() {
            let read = &mut reads[access.session as usize];
            let reads_a_write = access.source < UNWRITTEN;
            if reads_a_write {
                edges[read_vertex(place) as usize] = [write_vertex(access.source), *read];
                *read = read_vertex(place);
            }

            if access.is_write {
                let chain = (access.session, if spans_keys { 0 } else { access.key });
                let previous_write = writes.insert(chain, write_vertex(place)).unwrap_or(NONE);
                let write_edge =
                    if model == Model::WritesFollowReads { NONE } else { previous_write };
                let read_edge = if follows_reads { *read } else { NONE };
                edges[write_vertex(place) as usize] = [write_edge, read_edge];
            }
        }
        Self { reached: vec![(0, 0); edges.len()], edges, search: 0 }
    }

    /// Returns the vertices from `floor` on that `vertex` directly depends on.
    pub(super) fn of(&self, vertex: u32, floor: u32) -> impl Iterator<Item = u32> + use<> {
        self.edges[vertex as usize]
            .into_iter()
            .filter(move |neighbour| (floor..NONE).contains(neighbour))
    }

    /// Returns a path with few sessions from the write `first` to one of the writes `last`, if one
    /// of them depends on `first`.
    pub(super) fn path(
        &mut self,
        first: u32,
        last: impl IntoIterator<Item = u32>,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Vec<Step>>, Halt> {
        // The search runs backwards from `last`. Its number marks the vertices that it has visited.
        self.search += 1;
        let target = write_vertex(first);
        let mut queue: VecDeque<_> =
            last.into_iter().map(|write| (write_vertex(write), NONE)).collect();
        while let Some((vertex, reached_from)) = queue.pop_front() {
            budget.spend(1)?;
            let (last_search, _) = self.reached[vertex as usize];
            if last_search == self.search {
                continue;
            }

            self.reached[vertex as usize] = (self.search, reached_from);
            if vertex == target {
                return Ok(Some(self.steps_from(target)));
            }

            for earlier in self.of(vertex, target) {
                // A 0-1 breadth-first search, in which steps within a session are free.
                match link(earlier, vertex) {
                    Link::Session => queue.push_front((earlier, vertex)),
                    _ => queue.push_back((earlier, vertex)),
                }
            }
        }
        Ok(None)
    }

    /// Returns the path that the last search found, from `vertex` to where the search began.
    fn steps_from(&self, mut vertex: u32) -> Vec<Step> {
        let mut steps = Vec::new();
        loop {
            let (_, next) = self.reached[vertex as usize];
            if next == NONE {
                break;
            }
            steps.push(Step {
                from: access_of(vertex),
                to: access_of(next),
                link: link(vertex, next),
            });
            vertex = next;
        }
        steps
    }
}

fn link(earlier: u32, later: u32) -> Link {
    if is_write(earlier) && !is_write(later) { Link::ReadFrom } else { Link::Session }
}
