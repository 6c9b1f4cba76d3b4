//! Generates transactions that read a range and then change it.
//!
//! Clients work on a few *blocks* of numbers, so that they insert into the ranges that others are reading. A full block
//! is replaced, which keeps the answers short. Only even rows are deleted: a missed row that stays proves a phantom by
//! itself.

use super::step::{Row, Statement};
use crate::generator::random::WorkerStreams;
use crate::{Caller, Completion, Generator, Invocation, Settings};
use history::{NodeId, Random};

const BLOCK_ROWS: Row = 20;
const FINAL_READ_ROWS: Row = 1000;

struct Block {
    first: Row,
    unused: Vec<Row>,
    /// Acknowledged rows that no transaction may have deleted.
    deletable: Vec<Row>,
}

impl Block {
    /// Takes the next block from the numbers that start at `end`.
    fn take(end: &mut Row) -> Self {
        let first = std::mem::replace(end, *end + BLOCK_ROWS);
        Self { first, unused: (first..*end).collect(), deletable: Vec::new() }
    }

    /// Returns a read of the whole block, its lower half or its upper half.
    fn draw_read(&self, random: &mut Random) -> Statement {
        let half = BLOCK_ROWS / 2;
        let ranges = [(0, BLOCK_ROWS), (0, half), (half, BLOCK_ROWS)];
        let (from, to) = ranges[random.below(ranges.len() as u64) as usize];
        Statement::Read(self.first + from..=self.first + to - 1, None)
    }

    fn take_unused_row(&mut self, random: &mut Random) -> Row {
        let place = random.below(self.unused.len() as u64) as usize;
        self.unused.swap_remove(place)
    }
}

pub(super) struct PredicateGenerator {
    streams: WorkerStreams,
    blocks: Vec<Block>,
    /// The first number that belongs to no block yet.
    end: Row,
}

impl PredicateGenerator {
    pub(super) fn new(settings: &Settings) -> Self {
        let mut end = 0;
        let blocks = (0..settings.keys.max(1)).map(|_| Block::take(&mut end)).collect();
        Self { streams: WorkerStreams::new(settings.seed), blocks, end }
    }
}

fn transaction(steps: &[Statement]) -> Invocation {
    Invocation { f: "txn", key: None, value: steps.iter().map(Statement::to_json).collect() }
}

/// Inserts a negative row, which belongs to no block, and reads it.
pub(super) fn recovery(node: NodeId, attempt: u64) -> Vec<Invocation> {
    let row = -(Row::from(node.0) * 1_000_000 + attempt as Row);
    vec![transaction(&[Statement::Insert(row)]), transaction(&[Statement::Read(row..=row, None)])]
}

pub(super) fn is_recovery_row(row: Row) -> bool {
    row < 0
}

impl Generator for PredicateGenerator {
    /// Generates two to four steps, starting with a read. A read covers a block or one half of it.
    fn next(&mut self, caller: &Caller) -> Invocation {
        // Two of the four kinds of step. The other two insert, as does a delete without a deletable row.
        const READ: u64 = 0;
        const DELETE: u64 = 1;

        let random = self.streams.of(caller.worker);
        let mut steps = Vec::new();
        let mut block_index = 0;
        let step_count = 2 + random.below(3);
        for _ in 0..step_count {
            // Two steps in three stay in the block of the step before, or in the first block.
            let draws_block = random.below(3) == 0;
            if draws_block {
                block_index = random.below(self.blocks.len() as u64) as usize;
            }

            let block = &mut self.blocks[block_index];
            let kind = if caller.reads_only || steps.is_empty() { READ } else { random.below(4) };
            let step = if kind == READ {
                block.draw_read(random)
            } else if kind == DELETE
                && let Some(row) = block.deletable.pop()
            {
                Statement::Delete(row)
            } else {
                Statement::Insert(block.take_unused_row(random))
            };
            steps.push(step);

            if block.unused.is_empty() {
                *block = Block::take(&mut self.end);
            }
        }

        transaction(&steps)
    }

    fn complete(&mut self, _: &Caller, invocation: &Invocation, completion: &Completion) {
        for step in invocation.value.as_array().into_iter().flatten().filter_map(Statement::parse) {
            // An even row can be deleted once its insert is acknowledged, and again after a failed delete.
            if let (Statement::Insert(row), Completion::Ok(_))
            | (Statement::Delete(row), Completion::Fail { .. }) = (step, completion)
                && row % 2 == 0
                && let Some(block) =
                    self.blocks.iter_mut().find(|block| block.first == row - row % BLOCK_ROWS)
            {
                block.deletable.push(row);
            }
        }
    }

    fn final_reads(&self) -> Vec<Invocation> {
        let read =
            |first| transaction(&[Statement::Read(first..=first + FINAL_READ_ROWS - 1, None)]);
        (0..self.end).step_by(FINAL_READ_ROWS as usize).map(read).collect()
    }
}
