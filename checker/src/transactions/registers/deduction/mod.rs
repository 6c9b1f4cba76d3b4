//! Deduces the order of most versions from the order of the processes, before any search.
//!
//! Of two transactions that wrote a key, T1 wrote the earlier version if T1 began before T2
//! committed, or if T1 committed before some reader of T2's version began. Then T1 and all readers
//! of its version precede T2. These dependencies order further versions, so the rule is applied in
//! rounds. Vector clocks find the last such T1 of each process, which is the only one that matters.
//!
//! The versions that stay unordered were written at nearly the same time, so the solver has only
//! local choices left. Without this step, a history that has no times makes the solver assume
//! orders that turn out wrong thousands of transactions later.

mod clocks;

use crate::hash::Table;
use crate::transactions::accesses::{Accesses, INITIAL, KeyAccesses};
use crate::transactions::dependencies::Kind;
use crate::transactions::graph::cycle::shortest_cycle;
use crate::transactions::graph::paths::Paths;
use crate::transactions::graph::{Edge, Graph};
use crate::transactions::history::{KeyId, NONE};
use crate::transactions::solver::{Contradiction, Solver, Visibility};
use crate::{Budget, Halt};
use clocks::{Clocks, raise};
use std::cmp::Reverse;

/// How many steps the search for a short cycle may take.
const CYCLE_STEPS: u64 = 300_000;

/// Decides a level for which all transactions see one order. `graph` holds the certain
/// dependencies, and has no cycle. Returns `None` if the level holds.
pub(super) fn decide(
    graph: Graph,
    accesses: &Accesses,
    budget: &mut Budget<'_>,
) -> Result<Option<Contradiction>, Halt> {
    let clocks = Clocks::new(&graph);
    let bytes = graph.len() * (4 * clocks.width() + 400);
    budget.with_reserved(bytes as u64, |budget| solve(graph, clocks, accesses, budget))
}

/// Estimates the position of each vertex from the order of the processes in `graph`. Returns `None`
/// if the graph has a cycle or too many processes, or if memory is short.
pub(super) fn guess_ranks(graph: &Graph, budget: &mut Budget<'_>) -> Option<Vec<u32>> {
    let clocks = Clocks::new(graph);
    let sorted = graph.sort(|_| 0);
    let is_tracked =
        sorted.len() == graph.len() && sorted.iter().all(|vertex| clocks.spot(*vertex).is_some());
    let bytes = size_of::<u32>() * graph.len() * clocks.width();
    budget
        .with_reserved(bytes as u64, |_| Ok(is_tracked.then(|| clocks.ranks(graph, &sorted))))
        .ok()?
}

/// Applies the rule until it adds no edge, then leaves the unordered versions to the solver.
fn solve(
    mut graph: Graph,
    mut clocks: Clocks,
    accesses: &Accesses,
    budget: &mut Budget<'_>,
) -> Result<Option<Contradiction>, Halt> {
    let mut keys = Key::all(&graph, accesses, &clocks);
    for key in &keys {
        key.add_initial_reads(&mut graph);
    }

    let mut deductions =
        Deductions { first: graph.edges.len(), list: Vec::new(), position: vec![0; graph.len()] };
    let sorted = loop {
        let sorted = graph.sort(|_| 0);
        // The sort leaves out the vertices that are on a cycle.
        let has_cycle = sorted.len() < graph.len();
        if has_cycle {
            return deductions.contradiction(&graph, budget).map(Some);
        }

        let edges_before = graph.edges.len();
        apply_rule(&mut graph, &sorted, &mut keys, &mut clocks, &mut deductions, budget)?;
        if graph.edges.len() == edges_before {
            break sorted;
        }
    };

    let ranks = clocks.ranks(&graph, &sorted);
    let solver = Solver::new(graph, accesses, Visibility::Everything, &ranks, budget);
    let Some(mut solver) = solver else { return Ok(None) };
    let Some(mut found) = solver.solve()? else { return Ok(None) };
    deductions.support(&solver.into_graph(), &mut found, budget)?;
    Ok(Some(found))
}

/// Applies the rule once to all versions. `sorted` holds the vertices in topological order.
fn apply_rule(
    graph: &mut Graph,
    sorted: &[u32],
    keys: &mut [Key],
    clocks: &mut Clocks,
    deductions: &mut Deductions,
    budget: &mut Budget<'_>,
) -> Result<(), Halt> {
    for (position, vertex) in (0..).zip(sorted) {
        deductions.position[*vertex as usize] = position;
    }
    let known = graph.edges.len();
    budget.spend(known as u64)?;
    clocks.update(graph, sorted);
    let mut round = Round { graph, clocks, deductions, known };
    for key in keys {
        budget.spend(key.versions.len() as u64)?;
        round.order_versions(key);
    }
    Ok(())
}

/// A written version of a key. Transactions are identified by their indexes in the graph.
struct Version {
    writer: u32,
    readers: Vec<u32>,
    /// The sum of the version's horizon in the last round. A round skips the version unless the
    /// horizon has grown.
    horizon: u32,
}

/// The versions of a key.
struct Key {
    key: KeyId,
    initial_readers: Vec<u32>,
    versions: Vec<Version>,
    /// For each tracked process that wrote the key: the process, and for each of its versions the
    /// number of the commit in the process and the index in `versions`.
    processes: Vec<(usize, Vec<(u32, u32)>)>,
}

impl Key {
    /// Groups versions by the process that wrote them, for the field `processes`.
    ///
    /// Each process comes with a pair for each version: the number of its commit in the process,
    /// and its index in `versions`.
    fn by_process(versions: &[Version], clocks: &Clocks) -> Vec<(usize, Vec<(u32, u32)>)> {
        let mut commits = Vec::new();
        for (index, version) in (0_u32..).zip(versions) {
            if let Some((process, number)) = clocks.spot(version.writer) {
                commits.push((process, number, index));
            }
        }
        commits.sort_unstable();
        let mut processes = Vec::new();
        for of_process in commits.chunk_by(|(a, ..), (b, ..)| a == b) {
            let (process, ..) = of_process[0];
            let written = of_process.iter().map(|&(_, number, index)| (number, index)).collect();
            processes.push((process, written));
        }
        processes
    }

    /// Collects the versions of every key, with their readers.
    fn all(graph: &Graph, accesses: &Accesses, clocks: &Clocks) -> Vec<Self> {
        accesses.by_key().into_iter().map(|of_key| Self::new(of_key, graph, clocks)).collect()
    }

    /// Collects the versions of a key, with their readers. An access is a transaction and the
    /// writer that it read from, or `None` for a write.
    fn new(of_key: KeyAccesses, graph: &Graph, clocks: &Clocks) -> Self {
        let writers = of_key.accesses.iter().filter(|(_, read_from)| read_from.is_none());
        let mut versions: Vec<_> = writers
            .map(|(writer, _)| Version { writer: *writer, readers: Vec::new(), horizon: NONE })
            .collect();
        versions.sort_unstable_by_key(|version| version.writer);
        let mut initial_readers = Vec::new();
        for (reader, writer) in of_key.accesses {
            let Some(writer) = writer else { continue };
            if let Ok(index) = versions.binary_search_by_key(&writer, |version| version.writer) {
                versions[index].readers.push(reader);
            } else if writer == INITIAL {
                initial_readers.push(reader);
            }
        }
        let processes = Self::by_process(&versions, clocks);
        Self::keep_last_of_each_process(&mut initial_readers, graph, clocks);
        Self { key: of_key.key, initial_readers, versions, processes }
    }

    /// Keeps only the last reader of each tracked process, which stands for the earlier readers.
    fn keep_last_of_each_process(readers: &mut Vec<u32>, graph: &Graph, clocks: &Clocks) {
        readers.sort_unstable_by_key(|reader| Reverse(clocks.spot(*reader)));
        let process = |reader: u32| clocks.spot(graph.start(reader)).map(|(process, _)| process);
        readers.dedup_by(|reader, last| {
            process(*reader).is_some() && process(*reader) == process(*last)
        });
    }

    /// Adds that the readers of the initial value precede the first writer of each process.
    fn add_initial_reads(&self, graph: &mut Graph) {
        for (_, versions) in &self.processes {
            let (_, first) = versions[0];
            let writer = self.versions[first as usize].writer;
            for reader in self.initial_readers.iter().filter(|reader| **reader != writer) {
                graph.connect(*reader, writer, Kind::Overwrite, self.key);
            }
        }
    }
}

/// A version that must precede the version that is being ordered.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct EarlierVersion {
    /// The position of the writer in the topological order.
    position: u32,
    writer: u32,
    /// The index in `Key::versions`.
    index: u32,
}

/// One application of the rule to all versions.
struct Round<'a> {
    graph: &'a mut Graph,
    clocks: &'a Clocks,
    deductions: &'a mut Deductions,
    /// How many edges the clocks know.
    known: usize,
}

impl Round<'_> {
    /// Orders each version of a key after the last version of each process within its horizon.
    ///
    /// The *horizon* of a version is, for each process, the last commit that must precede it.
    fn order_versions(&mut self, key: &mut Key) {
        let mut horizon = Vec::new();
        let mut earlier = Vec::new();
        for index in 0..key.versions.len() {
            self.horizon(&key.versions[index], &mut horizon);
            let sum = horizon.iter().sum();
            // A horizon only grows, so an equal sum means that it has not changed.
            let previous_sum = std::mem::replace(&mut key.versions[index].horizon, sum);
            if previous_sum == sum {
                continue;
            }
            self.collect_earlier(key, index, &horizon, &mut earlier);
            // A version that precedes another earlier version needs no edges of its own.
            while let Some(latest) = earlier.iter().max().copied() {
                self.add(key.key, &key.versions[latest.index as usize], &key.versions[index]);
                earlier.retain(|other| {
                    other.writer != latest.writer
                        && !self.clocks.reaches(self.first_vertex(other.writer), latest.writer)
                });
            }
        }
    }

    /// Adds each process's last version within `horizon` to `earlier`, skipping the version `later`.
    fn collect_earlier(
        &self,
        key: &Key,
        later: usize,
        horizon: &[u32],
        earlier: &mut Vec<EarlierVersion>,
    ) {
        for (process, versions) in &key.processes {
            let within = versions.partition_point(|(commit, _)| *commit <= horizon[*process]);
            let last = versions[..within].iter().rfind(|(_, index)| *index as usize != later);
            let Some(&(_, index)) = last else { continue };
            let writer = key.versions[index as usize].writer;
            let position = self.deductions.position[writer as usize];
            earlier.push(EarlierVersion { position, writer, index });
        }
    }

    /// Returns the earliest vertex of a transaction that the clocks track.
    fn first_vertex(&self, place: u32) -> u32 {
        if self.clocks.has_starts { self.graph.start(place) } else { place }
    }

    /// Computes for each process the last commit whose version must precede this version.
    fn horizon(&self, version: &Version, horizon: &mut Vec<u32>) {
        // In its process, the commit of a transaction directly follows the start.
        let to_commit = u32::from(self.clocks.has_starts);
        horizon.clear();
        horizon.extend(self.clocks.of(version.writer).iter().map(|count| count + to_commit));
        for reader in &version.readers {
            raise(horizon, self.clocks.of(self.graph.start(*reader)));
        }
    }

    /// Adds the new dependencies that follow from the order of two versions.
    fn add(&mut self, key: KeyId, earlier: &Version, later: &Version) {
        let readers = earlier.readers.iter().filter(|reader| **reader != later.writer);
        let overwrites = readers.map(|reader| (*reader, Kind::Overwrite));
        for (from, kind) in [(earlier.writer, Kind::Write)].into_iter().chain(overwrites) {
            let (from, to) = self.graph.ends(from, later.writer, kind);
            if self.clocks.reaches(from, to) {
                continue;
            }
            // Record the path that forces this order: from the earlier writer to the later writer,
            // or to a reader of the later version.
            let reads =
                later.readers.iter().map(|reader| (earlier.writer, self.graph.start(*reader)));
            let mut paths =
                [(self.first_vertex(earlier.writer), later.writer)].into_iter().chain(reads);
            if let Some(path) = paths.find(|(from, to)| self.clocks.reaches(*from, *to)) {
                self.deductions.list.push(Deduction { path, known: self.known as u32 });
                self.graph.add(from, to, kind, key);
            }
        }
    }
}

/// Why an edge was added.
struct Deduction {
    /// The ends of a path that rules out the other order of the two versions.
    path: (u32, u32),
    /// The path uses only edges with lower numbers than this.
    known: u32,
}

/// The reasons of the deduced edges.
struct Deductions {
    /// The number of the first deduced edge.
    first: usize,
    list: Vec<Deduction>,
    /// The position of each vertex in the last topological order.
    position: Vec<u32>,
}

impl Deductions {
    /// Returns the contradiction in a graph that has a cycle.
    fn contradiction(&self, graph: &Graph, budget: &mut Budget<'_>) -> Result<Contradiction, Halt> {
        let cycle =
            budget.at_most(CYCLE_STEPS, |budget| shortest_cycle(graph, Kind::Overwrite, budget));
        let edges = cycle.unwrap_or_default();
        let links = graph.links(&edges);
        let support = graph.accessors(&edges).collect();
        let mut found = Contradiction { links, support, edges };
        self.support(graph, &mut found, budget)?;
        Ok(found)
    }

    /// Adds the transactions that show why the deduced edges of a contradiction exist.
    ///
    /// Each deduced edge rests on a path of older edges. These may be deduced too, so `found.edges`
    /// serves as the work list, and ends up empty.
    fn support(
        &self,
        graph: &Graph,
        found: &mut Contradiction,
        budget: &mut Budget<'_>,
    ) -> Result<(), Halt> {
        let mut explained_paths = Table::<(u32, u32), ()>::default();
        while let Some(edge) = found.edges.pop() {
            let Some(deduction) = self.behind(edge) else { continue };
            let is_explained = explained_paths.insert(deduction.path, ()).is_some();
            if is_explained {
                continue;
            }
            let (from, to) = deduction.path;
            let cost = |number: u32, edge: &Edge| self.cost_in_proof(deduction, number, edge);
            let path = Paths::new(graph, from, cost, budget)?.edges(graph, to);
            let ends = [from, to].into_iter().filter_map(|vertex| graph.place(vertex));
            found.support.extend(ends.map(|place| graph.transactions[place as usize]));
            found.support.extend(graph.accessors(&path));
            found.edges.extend(path);
        }
        Ok(())
    }

    /// Returns the cost of the edge with this `number` on the path that proves a deduction, or
    /// `None` if that path cannot use the edge.
    fn cost_in_proof(&self, deduction: &Deduction, number: u32, edge: &Edge) -> Option<u32> {
        let (_, end) = deduction.path;
        let is_older = number < deduction.known;
        let leads_past_end = self.position[edge.to as usize] > self.position[end as usize];
        if !is_older || leads_past_end {
            return None;
        }
        // Process order and real time have no key, and add no transaction to a proof.
        if edge.key == NONE {
            return Some(0);
        }
        // An edge of a later round needs a longer proof.
        Some(self.behind(number).map_or(1, |earlier| earlier.known))
    }

    /// Returns the deduction that added an edge, if one did.
    fn behind(&self, edge: u32) -> Option<&Deduction> {
        self.list.get((edge as usize).checked_sub(self.first)?)
    }
}
