//! Guesses the order in which transactions on registers took effect, by executing them.
//!
//! A transaction can be executed when the registers hold what it read, and it would not overwrite a
//! value that another transaction has yet to read. Of several such transactions, the one with the
//! earliest end is executed first. For most valid histories, this finds a legal order in one pass.
//! If no transaction can be executed, one is executed anyway, and the solver corrects the order.

use crate::transactions::accesses::{Accesses, ExternalRead};
use crate::transactions::graph::Graph;
use crate::transactions::history::{KeyId, NONE};
use crate::{Budget, Halt};
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// Returns the rank of each transaction in a topological order of `graph`. `ends` holds the time by
/// which each transaction must have taken effect.
pub(super) fn execute(
    graph: &Graph,
    accesses: &Accesses,
    ends: Vec<u32>,
    key_count: usize,
    budget: &mut Budget<'_>,
) -> Result<Vec<u32>, Halt> {
    let mut execution = Execution::new(graph, accesses, ends, key_count);
    let mut ranks = vec![NONE; graph.transactions.len()];
    let mut next_rank = 0;
    while let Some((vertex, is_forced)) = execution.next() {
        budget.spend(1)?;
        if let Some(place) = graph.place(vertex) {
            let was_executed = ranks[place as usize] != NONE;
            if was_executed {
                continue;
            }
            let may_execute = is_forced || execution.fits(place);
            if !may_execute {
                continue;
            }

            ranks[place as usize] = next_rank;
            next_rank += 1;
            execution.apply(place);
        }
        execution.release(vertex);
    }

    // Transactions on a cycle have no rank yet.
    for rank in ranks.iter_mut().filter(|rank| **rank == NONE) {
        *rank = next_rank;
        next_rank += 1;
    }
    Ok(ranks)
}

struct Execution<'a> {
    graph: &'a Graph,
    accesses: &'a Accesses,
    ends: Vec<u32>,
    /// The remaining in-degree of each vertex.
    before: Vec<u32>,
    /// The vertices that may come next, ordered by the end of their transactions.
    ready: BinaryHeap<Reverse<(u32, u32)>>,
    /// Transactions that could not be executed when they were tried.
    blocked: BinaryHeap<Reverse<(u32, u32)>>,
    /// For each key, the transactions to try again after the key has changed.
    waiting: Vec<Vec<u32>>,
    /// For each key, its current version.
    current: Vec<usize>,
    /// For each version, how many transactions still have to read it.
    readers: Vec<u32>,
}

impl<'a> Execution<'a> {
    /// Starts with each key at its initial version, which has the number of the key.
    /// `ends` is as in [`execute`].
    fn new(graph: &'a Graph, accesses: &'a Accesses, ends: Vec<u32>, key_count: usize) -> Self {
        let mut new = Self {
            graph,
            accesses,
            ends,
            before: vec![0; graph.len()],
            ready: BinaryHeap::new(),
            blocked: BinaryHeap::new(),
            waiting: vec![Vec::new(); key_count],
            current: (0..key_count).collect(),
            readers: vec![0; accesses.versions(key_count)],
        };
        new.count_readers();
        new.queue_first_vertices();
        new
    }

    /// Counts the readers of each version. Also lowers the end of its writer to that of each
    /// reader, because the writer must have taken effect by then.
    fn count_readers(&mut self) {
        for reader in (0..self.graph.transactions.len() as u32).rev() {
            for read in self.accesses.reads(reader) {
                let version = self.version(read);
                self.readers[version] += 1;
                let reader_end = self.ends[reader as usize];
                // The initial value has no writer.
                if let Some(writer_end) = self.ends.get_mut(read.writer as usize) {
                    *writer_end = reader_end.min(*writer_end);
                }
            }
        }
    }

    /// Counts the predecessors of each vertex, and queues the vertices without a predecessor.
    fn queue_first_vertices(&mut self) {
        for edge in &self.graph.edges {
            self.before[edge.to as usize] += 1;
        }
        for vertex in 0..self.graph.len() as u32 {
            if self.before[vertex as usize] == 0 {
                self.push(vertex);
            }
        }
    }

    fn version(&self, read: &ExternalRead) -> usize {
        self.accesses.version(read.key, read.writer, self.current.len())
    }

    fn push(&mut self, vertex: u32) {
        // Vertices that are not transactions only connect others, so they come first.
        let end = self.graph.place(vertex).map_or(0, |place| self.ends[place as usize]);
        self.ready.push(Reverse((end, vertex)));
    }

    /// Returns the vertex to try next, and whether to execute it even if `fits` returns false.
    fn next(&mut self) -> Option<(u32, bool)> {
        let ready = self.ready.pop().map(|Reverse((_, vertex))| (vertex, false));
        ready.or_else(|| self.blocked.pop().map(|Reverse((_, vertex))| (vertex, true)))
    }

    /// Returns whether a transaction can be executed. If not, it is tried again later.
    fn fits(&mut self, place: u32) -> bool {
        let Some(key) = self.blocking_key(place) else { return true };
        self.waiting[key as usize].push(place);
        self.blocked.push(Reverse((self.ends[place as usize], place)));
        false
    }

    /// Returns a key that does not hold what a transaction read, or that the transaction would
    /// overwrite while other transactions have yet to read it.
    fn blocking_key(&self, place: u32) -> Option<KeyId> {
        let reads = self.accesses.reads(place);
        for read in reads {
            if self.current[read.key as usize] != self.version(read) {
                return Some(read.key);
            }
        }
        self.accesses.writes(place).iter().copied().find(|&key| {
            let remaining_reads = self.readers[self.current[key as usize]];
            let own_reads = u32::from(reads.iter().any(|read| read.key == key));
            remaining_reads > own_reads
        })
    }

    /// Executes a transaction, and retries those that waited for its keys.
    fn apply(&mut self, place: u32) {
        for read in self.accesses.reads(place) {
            let version = self.version(read);
            self.readers[version] -= 1;
            // The last remaining reader may be the transaction that replaces the version.
            if self.readers[version] <= 1 {
                self.wake(read.key);
            }
        }
        for key in self.accesses.writes(place) {
            self.current[*key as usize] = self.accesses.version(*key, place, self.current.len());
            self.wake(*key);
        }
    }

    fn wake(&mut self, key: KeyId) {
        for place in std::mem::take(&mut self.waiting[key as usize]) {
            self.push(place);
        }
    }

    /// Marks a vertex as done, so that its successors may come next.
    fn release(&mut self, vertex: u32) {
        for (_, edge) in self.graph.leaving(vertex) {
            self.before[edge.to as usize] -= 1;
            if self.before[edge.to as usize] == 0 {
                self.push(edge.to);
            }
        }
    }
}
