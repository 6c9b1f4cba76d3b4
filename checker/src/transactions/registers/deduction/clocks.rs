//! Vector clocks, which tell in constant time whether a path leads from one vertex to another.

use crate::sort;
use crate::transactions::dependencies::Kind;
use crate::transactions::graph::{Edge, Graph};
use crate::transactions::history::NONE;

/// The most processes that a clock tracks. Paths that begin in other processes are not noticed.
const MOST_PROCESSES: usize = 128;

/// For each vertex and process, how many vertices of the process have a path to the vertex.
pub(super) struct Clocks {
    /// For each vertex, its process, or `NONE`, and its number in the process, counted from 1.
    spots: Vec<(u32, u32)>,
    /// The number of vertices of each process.
    lengths: Vec<u32>,
    counts: Vec<u32>,
    /// Whether the processes order the starts of their transactions, or only the commits.
    pub(super) has_starts: bool,
}

impl Clocks {
    /// Finds the longest processes of a graph. Call [`update`](Self::update) to set the clocks.
    pub(super) fn new(graph: &Graph) -> Self {
        let has_starts = processes_include_starts(graph);
        let mut processes = vertices_by_process(graph, has_starts);
        // The complement of the length sorts the longest processes first.
        sort::by_key(&mut processes, |vertices| !(vertices.len() as u64));
        processes.truncate(MOST_PROCESSES);
        let mut spots = vec![(NONE, 0); graph.len()];
        for (process, vertices) in (0..).zip(&processes) {
            for (number, vertex) in (1..).zip(vertices) {
                spots[*vertex as usize] = (process, number);
            }
        }
        let lengths = processes.iter().map(|vertices| vertices.len() as u32).collect();
        Self { spots, lengths, counts: Vec::new(), has_starts }
    }

    /// Returns how many processes a clock tracks.
    pub(super) fn width(&self) -> usize {
        self.lengths.len()
    }

    /// Returns the process of a vertex and its number in the process, if the process is tracked.
    pub(super) fn spot(&self, vertex: u32) -> Option<(usize, u32)> {
        let (process, number) = self.spots[vertex as usize];
        (process != NONE).then_some((process as usize, number))
    }

    /// Returns the clock of a vertex. The clock does not count the vertex itself.
    pub(super) fn of(&self, vertex: u32) -> &[u32] {
        &self.counts[vertex as usize * self.width()..][..self.width()]
    }

    /// Returns whether a path is known to lead from one vertex to another.
    pub(super) fn reaches(&self, from: u32, to: u32) -> bool {
        self.spot(from).is_some_and(|(process, number)| self.of(to)[process] >= number)
    }

    /// Sets the clocks. `sorted` holds all vertices in topological order.
    pub(super) fn update(&mut self, graph: &Graph, sorted: &[u32]) {
        self.spread(sorted.iter(), |vertex| graph.entering(vertex).map(|edge| edge.from));
    }

    /// Estimates for each vertex how many vertices precede it: halfway between the vertices that
    /// must precede it and those that may.
    pub(super) fn ranks(mut self, graph: &Graph, sorted: &[u32]) -> Vec<u32> {
        self.update(graph, sorted);
        let must_precede = self.sums();
        self.update_backwards(graph, sorted);
        let must_follow = self.sums();
        let all: u32 = self.lengths.iter().sum();
        let may_precede = must_follow.into_iter().map(|following| all - following);
        must_precede.into_iter().zip(may_precede).map(|(must, may)| must.midpoint(may)).collect()
    }

    /// Returns for each vertex how many vertices its clock counts in all processes together.
    fn sums(&self) -> Vec<u32> {
        (0..self.spots.len() as u32).map(|vertex| self.of(vertex).iter().sum()).collect()
    }

    /// Numbers each process from its end, and sets the clocks to count the vertices that must follow.
    fn update_backwards(&mut self, graph: &Graph, sorted: &[u32]) {
        for (process, number) in self.spots.iter_mut().filter(|(process, _)| *process != NONE) {
            *number = self.lengths[*process as usize] + 1 - *number;
        }
        self.spread(sorted.iter().rev(), |vertex| graph.leaving(vertex).map(|(_, edge)| edge.to));
    }

    /// Sets the clock of each vertex from those of its `sources`, which come earlier in `vertices`.
    fn spread<'a, Sources: Iterator<Item = u32>>(
        &mut self,
        vertices: impl Iterator<Item = &'a u32>,
        sources: impl Fn(u32) -> Sources,
    ) {
        let width = self.width();
        self.counts.resize(self.spots.len() * width, 0);
        let mut clock = vec![0; width];
        for vertex in vertices {
            clock.fill(0);
            for source in sources(*vertex) {
                // The process of the source and its number in that process, if the process is
                // tracked.
                let spot = self.spot(source);
                // A clock that counts the source also counts everything that leads to the source.
                let is_counted = spot.is_some_and(|(process, number)| clock[process] >= number);
                if is_counted {
                    continue;
                }

                raise(&mut clock, self.of(source));
                if let Some((process, number)) = spot {
                    clock[process] = number;
                }
            }
            self.counts[*vertex as usize * width..][..width].copy_from_slice(&clock);
        }
    }
}

/// Returns whether transactions have separate start vertices, and process order passes through
/// these instead of joining the commits directly.
fn processes_include_starts(graph: &Graph) -> bool {
    let is_commit = |vertex: u32| (vertex as usize) < graph.transactions.len();
    let joins_commits =
        |edge: &Edge| edge.kind == Kind::Process && is_commit(edge.from) && is_commit(edge.to);
    graph.is_split && !graph.edges.iter().any(joins_commits)
}

/// Returns the vertices of each process in order: its commits, and with `has_starts` its starts too.
fn vertices_by_process(graph: &Graph, has_starts: bool) -> Vec<Vec<u32>> {
    let commits = 0..graph.transactions.len() as u32;
    let next_in_process = |vertex: &u32| {
        let (_, edge) = graph.leaving(*vertex).find(|(_, edge)| edge.kind == Kind::Process)?;
        Some(edge.to)
    };
    // The edge from a start to its own commit does not count.
    let is_from_predecessor =
        |edge: &Edge| edge.kind == Kind::Process && commits.contains(&edge.from);
    let mut processes = Vec::new();
    for commit in commits.clone() {
        let first = if has_starts { graph.start(commit) } else { commit };
        if !graph.entering(first).any(is_from_predecessor) {
            processes.push(std::iter::successors(Some(first), next_in_process).collect());
        }
    }
    processes
}

/// Raises each entry of `clock` to that of `other`.
pub(super) fn raise(clock: &mut [u32], other: &[u32]) {
    for (own, other) in clock.iter_mut().zip(other) {
        *own = (*own).max(*other);
    }
}
