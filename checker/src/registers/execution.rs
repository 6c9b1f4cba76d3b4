//! A history together with the source of each read.
//!
//! Every model requires that each value was written, and that no read caused its own source. The
//! operations can then be sorted so that each follows its source and the earlier operations of its
//! session. The algorithms name operations by their places in this order.

use super::anomaly::{Anomaly, AnomalyKind, Link, Step, shortened};
use super::operation::Operation;
use std::collections::BTreeSet;

/// No operation. As a source, this means that the operation has no read to judge.
pub(super) const NONE: u32 = u32::MAX;
/// The source of a read of the initial value.
pub(super) const INITIAL: u32 = u32::MAX - 1;
/// The source of a read whose value no operation wrote. Smaller numbers are operations.
pub(super) const UNWRITTEN: u32 = u32::MAX - 2;
/// The place of an operation while the operations before it are being sorted.
const OPEN: u32 = u32::MAX - 1;

/// An operation that took effect.
#[derive(Clone, Copy, Debug)]
pub(super) struct Access {
    /// The position in the history.
    pub(super) operation: u32,
    pub(super) session: u32,
    pub(super) key: u32,
    pub(super) source: u32,
    /// The previous access of the session.
    pub(super) previous: u32,
    pub(super) is_write: bool,
    pub(super) start: u64,
    pub(super) end: u64,
}

/// The operations that took effect, if each read has the given source.
pub(super) struct Execution<'a> {
    operations: &'a [Operation],
    sources: &'a [u32],
    pub(super) accesses: Vec<Access>,
    pub(super) keys: usize,
    pub(super) sessions: usize,
    /// For each operation of unknown outcome, a read which shows that it happened.
    witnesses: Vec<u32>,
}

impl<'a> Execution<'a> {
    /// Sorts the operations, and asks `decide` unless they already violate every model. The anomaly
    /// that is returned names positions in the history, and includes the sources of its reads.
    pub(super) fn judge<E>(
        operations: &'a [Operation],
        sources: &'a [u32],
        decide: impl FnOnce(&Self) -> Result<Option<Anomaly>, E>,
    ) -> Result<Option<Anomaly>, E> {
        let count = |number: fn(&Operation) -> u32| {
            operations.iter().map(|operation| number(operation) as usize + 1).max().unwrap_or(0)
        };
        let mut execution = Self {
            operations,
            sources,
            accesses: Vec::with_capacity(operations.len()),
            keys: count(|operation| operation.key),
            sessions: count(|operation| operation.session),
            witnesses: vec![NONE; operations.len()],
        };
        let mut anomaly = execution.sort();
        if anomaly.is_none() {
            let position_in_history = |place: u32| execution.at(place).operation;
            anomaly = decide(&execution)?.map(|found| found.renumbered(position_in_history));
        }
        Ok(anomaly.map(|anomaly| with_causes(anomaly, &[sources, &execution.witnesses])))
    }

    pub(super) fn at(&self, place: u32) -> &Access {
        &self.accesses[place as usize]
    }

    pub(super) fn operation(&self, access: &Access) -> &Operation {
        &self.operations[access.operation as usize]
    }

    pub(super) fn places(&self) -> impl Iterator<Item = (u32, &Access)> {
        (0..).zip(&self.accesses)
    }

    /// Returns the step from one access to another, if the first had ended before the second began.
    /// With equal times, that is known only within a session.
    pub(super) fn precedence(&self, from: u32, to: u32) -> Option<Step> {
        let (first, second) = (self.at(from), self.at(to));
        match first.session == second.session {
            true => (from < to).then_some(Step { from, to, link: Link::Session }),
            false => (first.end < second.start).then_some(Step { from, to, link: Link::RealTime }),
        }
    }

    /// Fills `accesses`, as nearly in the order of the invocations as the sources allow. Returns
    /// an anomaly if a read has an unwritten value, or if the causes form a cycle.
    fn sort(&mut self) -> Option<Anomaly> {
        let operations = self.operations;
        let previous = previous_in_session(operations, self.sessions);
        let mut places = vec![NONE; operations.len()];
        // The path from `root` back to the cause that is being placed.
        let mut stack: Vec<Step> = Vec::new();

        // The first read of an unknown write is the best guess of when the write took effect.
        for (root, _) in (0..).zip(operations).filter(|(_, operation)| !operation.is_unknown) {
            // A depth-first search places the causes of `root` first. `OPEN` and `NONE` both mean
            // that an operation has no place yet.
            while places[root as usize] >= OPEN {
                let to = stack.last().map_or(root, |step| step.from);
                places[to as usize] = OPEN;
                let previous = previous[to as usize];
                let source = self.sources[to as usize];
                if source == UNWRITTEN {
                    return Some(Anomaly::of_read(AnomalyKind::Unwritten, to, None, Vec::new()));
                }

                let is_missing = |index: u32| index < UNWRITTEN && places[index as usize] >= OPEN;
                let causes = [(previous, Link::Session), (source, Link::ReadFrom)];
                let Some((from, link)) = causes.into_iter().find(|(from, _)| is_missing(*from))
                else {
                    // Both causes are placed. Markers such as `NONE` are out of range, and stay as
                    // they are.
                    let place = |index: u32| places.get(index as usize).copied().unwrap_or(index);
                    places[to as usize] = self.push(to, place(source), place(previous));
                    stack.pop();
                    continue;
                };

                stack.push(Step { from, to, link });
                if places[from as usize] == OPEN {
                    return Some(Anomaly::of_cycles(vec![cycle(&stack)]));
                }

                // A proof needs `to` as the evidence that this operation happened.
                if operations[from as usize].is_unknown {
                    self.witnesses[from as usize] = to;
                }
            }
        }
        None
    }

    fn push(&mut self, operation: u32, source: u32, previous: u32) -> u32 {
        let Operation { session, key, write, start, end, .. } = self.operations[operation as usize];
        let is_write = write.is_some();
        self.accesses.push(Access {
            operation,
            session,
            key,
            source,
            previous,
            is_write,
            start,
            end,
        });
        self.accesses.len() as u32 - 1
    }
}

/// Returns, for each operation, the previous operation of its session, or [`NONE`].
fn previous_in_session(operations: &[Operation], sessions: usize) -> Vec<u32> {
    let mut last_of_session = vec![NONE; sessions];
    let mut previous: Vec<u32> = Vec::with_capacity(operations.len());
    for (index, operation) in (0..).zip(operations) {
        previous.push(last_of_session[operation.session as usize]);
        last_of_session[operation.session as usize] = index;
    }
    previous
}

/// Returns the cycle that the last step of a backward search has closed.
pub(super) fn cycle(stack: &[Step]) -> Vec<Step> {
    let closing = stack.last().map(|step| step.from);
    let first = stack.iter().rposition(|step| Some(step.to) == closing).unwrap_or(0);
    let mut steps = shortened(stack[first..].iter().rev().copied());
    // Move the trailing session steps to the front, where they merge with leading ones.
    let turn = steps.iter().rposition(|step| step.link != Link::Session).map_or(0, |at| at + 1);
    steps.rotate_left(turn);
    shortened(steps)
}

/// Adds to a counterexample all operations to which the tables `causes` lead from it.
pub(super) fn with_causes(mut anomaly: Anomaly, causes: &[&[u32]]) -> Anomaly {
    let mut all = BTreeSet::new();
    while let Some(index) = anomaly.operations.pop() {
        if index < UNWRITTEN && all.insert(index) {
            anomaly.operations.extend(causes.iter().map(|table| table[index as usize]));
        }
    }
    Anomaly { operations: all.into_iter().collect(), ..anomaly }
}
