//! Decides sequential consistency by building a legal order of all operations.
//!
//! The reads are appended to the order as they ended. Before an operation is appended, so is
//! everything that it waits for:
//!
//! - the previous operation of its session, and its source;
//! - for a write, all reads of the value that the write would replace;
//! - for a write in an *ordered* history, all operations that had ended before it began.
//!
//! If every operation is appended, the order is legal. Otherwise operations wait for each other in
//! a cycle. If that cycle rests on a guessed order of two writes, `write_orders` reverses a guess,
//! and the search takes back the operations from the earlier write on.
//!
//! The problem is NP-complete (Gibbons and Korach, 1997). But a real store applies its writes in
//! about the order in which they are first read, so a wrong guess is usually noticed within a few
//! operations, and the time is linear. The solver of transactions does not fit: it revisits a whole
//! key after each change, and cannot apply real time to writes alone.

use super::anomaly::{Anomaly, Link, Step};
use super::execution::{Execution, INITIAL, NONE, UNWRITTEN, cycle};
use super::write_orders::WriteOrders;
use crate::{Budget, Halt, sort};

/// The position of an access that waits for others.
const WAITING: u32 = NONE - 1;

/// The state of a key at the end of the order.
#[derive(Clone, Copy)]
struct Register {
    write: u32,
    /// The first read of `write` that may be missing from the order.
    reader: u32,
}

struct Search<'a> {
    execution: &'a Execution<'a>,
    is_ordered: bool,
    /// Each access so far, with the state of its key before.
    order: Vec<(u32, Register)>,
    positions: Vec<u32>,
    registers: Vec<Register>,
    /// The reads of each write, as linked lists.
    first_reader: Vec<u32>,
    next_reader: Vec<u32>,
    /// For each write, when its last read began, or else the write itself.
    last_seen: Vec<u64>,
    /// The accesses by their ends, and the place of each access in that list.
    by_end: Vec<u32>,
    end_ranks: Vec<u32>,
    /// How many accesses at the front of `by_end` are in the order; and the same if writes are ignored.
    done: usize,
    reads_done: usize,
    /// The chain of accesses that wait for each other.
    waits: Vec<Step>,
    orders: WriteOrders,
}

/// Returns the cycles that rule out every order, or `None` if some order is legal.
///
/// With `is_ordered`, each write must follow the operations that ended before it began.
pub(super) fn check(
    execution: &Execution<'_>,
    is_ordered: bool,
    budget: &mut Budget<'_>,
) -> Result<Option<Anomaly>, Halt> {
    let mut search = Search::new(execution, is_ordered);
    let mut furthest = 0;
    // The number of cycles since the search last placed more reads than ever before.
    let mut stalls = 0;

    while let Some(root) = search.next_read().or_else(|| search.next_access()) {
        let Some(cycle) = search.append(root, budget)? else { continue };
        stalls = if search.reads_done > furthest { 1 } else { stalls + 1 };
        furthest = furthest.max(search.reads_done);

        // The order of two writes that a step assumes, if any.
        let assumed_order = |step: &Step| match step.link {
            Link::Assumed => Some((step.from, step.to)),
            Link::AssumedOverwrite => Some((execution.at(step.from).source, step.to)),
            _ => None,
        };

        // The last new guess is reversed first. The likeliest mistake is the step furthest back in time.
        let mut steps = cycle.clone();
        sort::by_key(&mut steps, |step| {
            execution.at(step.from).start.saturating_sub(execution.at(step.to).start)
        });
        let guesses: Vec<(u32, u32)> = steps.iter().filter_map(assumed_order).collect();

        match search.orders.reverse_one(cycle, &guesses, stalls, budget)? {
            Some(postponed) => search.take_back(postponed),
            None => return Ok(Some(Anomaly::of_cycles(search.orders.proof()))),
        }
    }
    Ok(None)
}

/// Returns for each write the latest start among the write itself and its reads.
fn last_seen(execution: &Execution<'_>) -> Vec<u64> {
    let mut times = Vec::from_iter(execution.accesses.iter().map(|access| access.start));
    for access in &execution.accesses {
        if let Some(time) = times.get_mut(access.source as usize) {
            *time = access.start.max(*time);
        }
    }
    times
}

impl<'a> Search<'a> {
    /// Prepares a search with an empty order. The readers of each value form a linked list, sorted
    /// by end. It starts at `first_reader`, or at the register for an initial value, and continues
    /// in `next_reader`.
    fn new(execution: &'a Execution<'a>, is_ordered: bool) -> Self {
        let count = execution.accesses.len();
        let mut by_end: Vec<u32> = (0..count as u32).collect();
        sort::by_key(&mut by_end, |place| execution.at(*place).end);

        let mut registers = vec![Register { write: INITIAL, reader: NONE }; execution.keys];
        let mut first_reader = vec![NONE; count];
        let mut next_reader = vec![NONE; count];
        let mut end_ranks = vec![NONE; count];
        // Go backwards, because each reader is put at the head of its list.
        for (rank, place) in by_end.iter().enumerate().rev() {
            end_ranks[*place as usize] = rank as u32;
            let access = execution.at(*place);
            let list_head = match access.source {
                NONE => continue,
                INITIAL => &mut registers[access.key as usize].reader,
                source => &mut first_reader[source as usize],
            };
            next_reader[*place as usize] = std::mem::replace(list_head, *place);
        }

        Self {
            execution,
            is_ordered,
            order: Vec::with_capacity(count),
            positions: vec![NONE; count],
            registers,
            first_reader,
            next_reader,
            last_seen: last_seen(execution),
            by_end,
            end_ranks,
            done: 0,
            reads_done: 0,
            waits: Vec::new(),
            orders: WriteOrders::default(),
        }
    }

    fn is_missing(&self, place: u32) -> bool {
        place < UNWRITTEN && self.positions[place as usize] >= WAITING
    }

    /// Returns the missing access that ended first.
    fn next_access(&mut self) -> Option<u32> {
        self.done +=
            self.by_end[self.done..].iter().take_while(|place| !self.is_missing(**place)).count();
        self.by_end.get(self.done).copied()
    }

    /// Returns the missing read that ended first.
    fn next_read(&mut self) -> Option<u32> {
        let is_done =
            |place: &&u32| !self.is_missing(**place) || self.execution.at(**place).source == NONE;
        self.reads_done += self.by_end[self.reads_done..].iter().take_while(is_done).count();
        self.by_end.get(self.reads_done).copied()
    }

    /// Appends `root` after all that it waits for, unless a guess is changed or a cycle is found first.
    ///
    /// Returns the cycle, if any. `waits` is the stack of a depth-first search.
    fn append(&mut self, root: u32, budget: &mut Budget<'_>) -> Result<Option<Vec<Step>>, Halt> {
        while self.is_missing(root) {
            budget.spend(1)?;
            let to = self.waits.last().map_or(root, |step| step.from);
            self.positions[to as usize] = WAITING;
            let Some((from, link)) = self.awaited(to) else {
                self.waits.pop();
                self.push_to_order(to);
                continue;
            };

            self.waits.push(Step { from, to, link });
            // For an overwrite, `from` reads the current value of the key that `to` writes.
            let current = self.execution.at(from).source;
            if link == Link::AssumedOverwrite && self.seems_older(to, current) {
                // Guess that `to` precedes the current write, which must therefore leave the order.
                self.orders.find_or_guess((to, current));
                self.take_back(current);
                break;
            }

            if self.positions[from as usize] == WAITING {
                return Ok(Some(cycle(&self.waits)));
            }
        }
        Ok(None)
    }

    /// Appends an access that waits for nothing, and updates the state of its key.
    fn push_to_order(&mut self, place: u32) {
        let access = self.execution.at(place);
        let mut register = self.registers[access.key as usize];
        self.positions[place as usize] = self.order.len() as u32;
        // The old state of the key is saved for `take_back`.
        self.order.push((place, register));
        if access.is_write {
            register = Register { write: place, reader: self.first_reader[place as usize] };
        }
        // Skip the readers that are in the order already.
        while register.reader != NONE && !self.is_missing(register.reader) {
            register.reader = self.next_reader[register.reader as usize];
        }
        self.registers[access.key as usize] = register;
    }

    /// Returns whether `write` should rather be guessed to precede the `current` write of its key.
    /// Otherwise much later reads would be appended now, and many guesses would be made blindly.
    /// With real time, such a mistake ends in a cycle at once.
    fn seems_older(&self, write: u32, current: u32) -> bool {
        let first_read = self.execution.at(self.first_reader[current as usize]);
        !self.is_ordered
            && self.execution.at(write).start <= first_read.end
            && self.last_seen[write as usize] < self.last_seen[current as usize]
            && !self.orders.before(write).any(|earlier| earlier == current)
    }

    /// Returns a missing access that must come before the one at `place`, and why.
    ///
    /// An access is *missing* until it is in the order.
    fn awaited(&mut self, place: u32) -> Option<(u32, Link)> {
        let execution = self.execution;
        let access = self.execution.at(place);
        if self.is_missing(access.previous) {
            return Some((access.previous, Link::Session));
        }
        if self.is_missing(access.source) {
            return Some((access.source, Link::ReadFrom));
        }
        if !access.is_write {
            return None;
        }
        if self.is_ordered
            && let Some(ended) =
                self.next_access().filter(|next| execution.at(*next).end < access.start)
        {
            return Some((ended, Link::RealTime));
        }
        if let Some(write) = self.orders.before(place).find(|write| self.is_missing(*write)) {
            return Some((write, Link::Assumed));
        }
        self.awaited_reader(place)
    }

    /// Returns a missing read of the value that `write` would replace. The link says whether that
    /// value is known to be older than `write`, or only assumed to be.
    fn awaited_reader(&self, write: u32) -> Option<(u32, Link)> {
        let access = self.execution.at(write);
        let current = self.registers[access.key as usize];
        let next = |reader: &u32| self.next_reader.get(*reader as usize).copied();
        let mut readers = std::iter::successors(Some(current.reader), next);
        let reader = readers.find(|reader| *reader != write && self.is_missing(*reader))?;
        let is_binding = |step: Step| self.is_ordered || step.link == Link::Session;
        let is_certainly_older = current.write == INITIAL
            || current.write == access.source
            || self.execution.precedence(current.write, write).is_some_and(is_binding);
        Some((reader, if is_certainly_older { Link::Overwrite } else { Link::AssumedOverwrite }))
    }

    /// Removes `write` and everything after it from the order, and ends all waits.
    fn take_back(&mut self, write: u32) {
        self.waits.drain(..).for_each(|step| self.positions[step.to as usize] = NONE);
        while !self.is_missing(write)
            && let Some((place, register)) = self.order.pop()
        {
            let access = self.execution.at(place);
            let rank = self.end_ranks[place as usize] as usize;
            self.positions[place as usize] = NONE;
            self.registers[access.key as usize] = register;
            // Move the two cursors into `by_end` back, so that the access is appended again.
            self.done = self.done.min(rank);
            if access.source != NONE {
                self.reads_done = self.reads_done.min(rank);
            }
        }
    }
}
