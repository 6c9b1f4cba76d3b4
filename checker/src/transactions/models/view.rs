//! Keeps an order of the commits, and finds the reads that miss a visible write in that order.
//!
//! Only a read that was overwritten before its transaction committed can miss a write. A search
//! then follows the dependencies of the reader backwards, as far as the first write that it missed.

use super::committed::{Cause, Committed, Hop, Op};
use super::model::{Closure, Isolation, Scope};
use crate::hash::Table;
use crate::transactions::accesses::INITIAL;
use crate::transactions::dependencies::Kind;
use crate::transactions::graph::Graph;
use crate::transactions::history::{KeyId, NONE};
use crate::transactions::solver::OrderedGraph;
use crate::{Budget, Halt, sort};
use std::collections::VecDeque;

/// An order of the commits.
pub(super) struct View<'a> {
    pub(super) committed: &'a Committed<'a>,
    pub(super) order: OrderedGraph,
    /// For each edge of the graph, the dependencies that it stands for.
    pub(super) meanings: Vec<Vec<Hop>>,
    /// The writers of each key, in the order of the commits.
    writers: Table<KeyId, Vec<u32>>,
    /// The reads of each version, by key and writer, with their transactions.
    readers: Table<(KeyId, u32), Vec<(u32, Op)>>,
    /// For each transaction, the last round that visited it, and the hop towards the reader.
    visits: Vec<Option<(u32, Hop)>>,
    round: u32,
}

impl<'a> View<'a> {
    /// Orders the commits by the known dependencies, and otherwise by the ends of the transactions.
    pub(super) fn new(committed: &'a Committed<'a>) -> Self {
        let mut writers = Table::<KeyId, Vec<u32>>::default();
        let mut readers = Table::<_, Vec<_>>::default();
        let mut hops = Vec::new();
        for place in committed.places() {
            for write in committed.writes(place) {
                writers.entry(write.key).or_default().push(place);
            }
            for read in committed.reads(place) {
                readers.entry((read.key, read.writer)).or_default().push((place, read));
                hops.push(Hop { from: read.writer, to: place, cause: Cause::Read(read) });
            }
        }

        for (key, writers) in &mut writers {
            writers.dedup();
            chain_writers(committed, *key, writers, &mut hops);
        }
        // The initial state is not a transaction, so it has no place in the order.
        hops.retain(|hop| hop.from != INITIAL);

        let order = guess_order(committed, &hops);
        for writers in writers.values_mut() {
            sort::by_key(writers, |place| order.position[*place as usize].into());
        }

        let meanings = hops.into_iter().map(|hop| vec![hop]).collect();
        let visits = vec![None; committed.transactions.len()];
        Self { committed, order, meanings, writers, readers, visits, round: 0 }
    }

    /// Returns the position of a commit, counted from 1. The initial values have the position 0.
    pub(super) fn position(&self, place: u32) -> u32 {
        self.order.position.get(place as usize).map_or(0, |position| position + 1)
    }

    /// Puts the start of a path before its end. Returns the transactions that moved, and their readers.
    pub(super) fn add(
        &mut self,
        path: Vec<Hop>,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<u32>, Halt> {
        let from = path[0].from;
        let to = path[path.len() - 1].to;
        // Only the commits between these two positions can move.
        let first = self.order.position[to as usize];
        let last = self.order.position[from as usize];

        // The new edge stands for `path`. Backtracking may have removed edges since the last call.
        self.meanings.truncate(self.order.graph.edges.len());
        self.meanings.push(path);
        self.order.add(from, to, Kind::Write, NONE, budget)?;

        let mut affected = std::mem::take(&mut self.order.moved);
        let mut writes =
            Vec::from_iter(affected.iter().flat_map(|place| self.committed.writes(*place)));
        for write in &writes {
            affected
                .extend(self.readers(write.key, write.writer).iter().map(|&(reader, _)| reader));
        }

        writes.sort_unstable_by_key(|op| op.key);
        writes.dedup_by_key(|op| op.key);
        for write in writes {
            let sorted_count = self.sort_writers(write.key, first, last);
            budget.spend(sorted_count as u64)?;
        }
        Ok(affected)
    }

    /// Sorts the writers of a key at the positions `first..=last` again. Returns their number.
    fn sort_writers(&mut self, key: KeyId, first: u32, last: u32) -> usize {
        let position = |place: &u32| self.order.position[*place as usize];
        let writers = self.writers.entry(key).or_default();
        let start = writers.partition_point(|writer| position(writer) < first);
        let end = writers.partition_point(|writer| position(writer) <= last);
        writers[start..end].sort_by_key(position);
        end - start
    }

    fn readers(&self, key: KeyId, writer: u32) -> &[(u32, Op)] {
        self.readers.get(&(key, writer)).map_or(&[], Vec::as_slice)
    }

    /// Returns the writers of a key that committed between two transactions.
    pub(super) fn between(&self, key: KeyId, after: u32, before: u32) -> &[u32] {
        let writers = self.writers.get(&key).map_or(&[][..], Vec::as_slice);
        let writers =
            &writers[..writers.partition_point(|writer| self.order.is_before(*writer, before))];
        &writers[writers.partition_point(|writer| self.position(*writer) <= self.position(after))..]
    }

    /// Returns a forbidden cycle that begins with a read, if that read misses a visible write.
    pub(super) fn cycle(
        &mut self,
        reader: u32,
        read: Op,
        rule: Isolation,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Vec<Hop>>, Halt> {
        // A new round discards the visits of the previous search.
        self.round += 1;
        let Some(mut cycle) = self.missed(reader, read, rule, budget)? else { return Ok(None) };
        cycle.insert(0, Hop { from: reader, to: cycle[0].from, cause: Cause::Miss(read) });
        Ok(Some(cycle))
    }

    /// Returns the path to the reader from a transaction that the read should have seen.
    ///
    /// Returns `None` if the read misses no visible write.
    fn missed(
        &mut self,
        reader: u32,
        read: Op,
        rule: Isolation,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Vec<Hop>>, Halt> {
        budget.spend(1)?;
        let Some(&first_overwriter) = self.between(read.key, read.writer, reader).first() else {
            return Ok(None);
        };

        let mut visible = self.directly_visible(reader, read, rule, budget)?;
        visible.retain(|hop| self.position(hop.from) >= self.position(first_overwriter));
        // A directly visible transaction may itself have overwritten the version.
        if let Some(hop) =
            visible.iter().find(|hop| self.committed.write(hop.from, read.key).is_some())
        {
            return Ok(Some(vec![*hop]));
        }

        if self.follows_dependencies(reader, rule) {
            let writer =
                self.find_writer(visible.into(), read.key, first_overwriter, rule.closure, budget)?;
            return Ok(writer.map(|writer| self.path_to_reader(writer, reader)));
        }

        // Otherwise only the order of the commits can make the overwriter visible.
        let committed_before = |to| Hop { from: first_overwriter, to, cause: Cause::Commit };
        let latest = visible.into_iter().max_by_key(|hop| self.position(hop.from));
        Ok(match rule.closure {
            Closure::Commits => latest.map(|hop| vec![committed_before(hop.from), hop]),
            Closure::Updates => Some(vec![committed_before(reader)]),
            _ => None,
        })
    }

    /// Returns the hops from `writer` to `reader` that the last `find_writer` followed backwards.
    fn path_to_reader(&self, writer: u32, reader: u32) -> Vec<Hop> {
        let mut path = Vec::new();
        let mut place = writer;
        while place != reader
            && let Some((_, hop)) = self.visits[place as usize]
        {
            path.push(hop);
            place = hop.to;
        }
        path
    }

    /// Returns whether what a transaction must see follows from chains of dependencies.
    pub(super) fn follows_dependencies(&self, reader: u32, rule: Isolation) -> bool {
        match rule.closure {
            Closure::Direct | Closure::Commits => false,
            Closure::Reads | Closure::Writes => true,
            Closure::Updates => !self.is_update(reader),
        }
    }

    /// Returns a hop for each operation of the reader that makes a transaction visible to the read.
    pub(super) fn directly_visible(
        &self,
        reader: u32,
        read: Op,
        rule: Isolation,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<Hop>, Halt> {
        let mut hops = Vec::new();
        for op in self.committed.ops(reader) {
            budget.spend(1)?;
            let scope = if op.is_write { rule.writes } else { rule.reads };
            let is_in_scope = match scope {
                Scope::Nothing => false,
                Scope::SameKey => op.key == read.key,
                Scope::Earlier => op.index < read.index,
                Scope::All => true,
            };
            if !is_in_scope {
                continue;
            }

            let mut hop = self.source(reader, *op);
            // A write normally sees the previous writer of its key, and earlier writers through that
            // one. `Closure::Direct` follows no chains, so the writer that matters is looked up here.
            if op.is_write && rule.closure == Closure::Direct {
                // Find the last writer of both keys, by scanning the key with fewer writers.
                let read_writers = self.between(read.key, read.writer, reader);
                let op_writers = self.between(op.key, read.writer, reader);
                let (writers, other_key) = if read_writers.len() <= op_writers.len() {
                    (read_writers, op.key)
                } else {
                    (op_writers, read.key)
                };
                budget.spend(writers.len() as u64)?;
                hop.from = writers
                    .iter()
                    .copied()
                    .rfind(|writer| self.committed.write(*writer, other_key).is_some())
                    .unwrap_or(INITIAL);
            }

            hops.push(hop);
        }
        Ok(hops)
    }

    /// Returns the hop from the writer of the version that an operation read or replaced.
    fn source(&self, to: u32, op: Op) -> Hop {
        if !op.is_write {
            return Hop { from: op.writer, to, cause: Cause::Read(op) };
        }
        let from = self.between(op.key, INITIAL, to).last().copied().unwrap_or(INITIAL);
        Hop { from, to, cause: Cause::Write(op.key) }
    }

    fn is_update(&self, place: u32) -> bool {
        self.committed.writes(place).next().is_some()
    }

    /// Searches backwards for a writer of `key` that did not commit before `first`.
    fn find_writer(
        &mut self,
        mut open: VecDeque<Hop>,
        key: KeyId,
        first: u32,
        closure: Closure,
        budget: &mut Budget<'_>,
    ) -> Result<Option<u32>, Halt> {
        while let Some(hop) = open.pop_front() {
            budget.spend(1)?;
            let place = hop.from;
            if self.position(place) < self.position(first)
                || self.visits[place as usize].is_some_and(|(round, _)| round == self.round)
            {
                continue;
            }
            self.visits[place as usize] = Some((self.round, hop));
            if self.committed.write(place, key).is_some() {
                return Ok(Some(place));
            }
            open.extend(self.dependencies(place, closure));
        }
        Ok(None)
    }

    /// Returns the hops from the transactions that a visible transaction makes visible.
    pub(super) fn dependencies(&self, to: u32, closure: Closure) -> impl Iterator<Item = Hop> {
        let ops = self.committed.ops(to).iter();
        ops.filter(move |op| !op.is_write || closure >= Closure::Writes).flat_map(move |op| {
            let source = self.source(to, *op);
            // Under `Updates`, a write also follows each writing transaction that read the version
            // that it overwrote.
            let has_misses = op.is_write && closure == Closure::Updates;
            let readers = if has_misses { self.readers(op.key, source.from) } else { &[] };
            let updates = readers.iter().filter(|(reader, _)| self.is_update(*reader));
            updates
                .map(move |&(from, read)| Hop { from, to, cause: Cause::Miss(read) })
                .chain([source])
        })
    }
}

/// Adds `ww` hops that chain the `writers` of a key, as far as a list shows their versions. The
/// other writers sort last, and each follows the end of that chain.
fn chain_writers(committed: &Committed<'_>, key: KeyId, writers: &mut [u32], hops: &mut Vec<Hop>) {
    sort::by_key(writers, |place| committed.version(*place, key).unwrap_or(NONE).into());
    let mut end_of_chain = INITIAL;
    for writer in writers.iter().copied() {
        hops.push(Hop { from: end_of_chain, to: writer, cause: Cause::Write(key) });
        if committed.version(writer, key).is_some() {
            end_of_chain = writer;
        }
    }
}

/// Returns an order of the commits that respects `hops`, and otherwise follows the transactions' ends.
fn guess_order(committed: &Committed<'_>, hops: &[Hop]) -> OrderedGraph {
    let mut graph = Graph::new(committed.transactions.clone(), 0, false);
    for hop in hops {
        let kind = if let Cause::Read(_) = hop.cause { Kind::Read } else { Kind::Write };
        graph.add(hop.from, hop.to, kind, NONE);
    }
    let ends = estimated_ends(committed, &graph);
    OrderedGraph::new(graph, |place| ends[place as usize]).expect("read committed leaves no cycle")
}

/// Estimates by when each transaction had committed, as the first transaction to begin after that.
fn estimated_ends(committed: &Committed<'_>, graph: &Graph) -> Vec<u32> {
    // A transaction of unknown outcome has no end, and most likely committed soon after it began.
    let end = |txn: &u32| committed.history.first_after(*txn).unwrap_or(txn + 1);
    let mut ends = Vec::from_iter(committed.transactions.iter().map(end));
    // A transaction committed no later than the known end of any transaction that depends on it.
    let topological_order = graph.sort(|_| 0);
    for place in topological_order.into_iter().rev() {
        for (_, edge) in graph.leaving(place) {
            let is_known =
                committed.history.first_after(committed.transactions[edge.to as usize]).is_some();
            if is_known {
                ends[place as usize] = ends[place as usize].min(ends[edge.to as usize]);
            }
        }
    }
    ends
}
