//! Decides isolation levels by executing every order of the transactions on a plain store.
//!
//! The oracle shares no code and no method with the checker; in particular, it has no graph. It
//! tries every subset of the transactions with unknown outcomes, every order, and for snapshot
//! isolation every snapshot.

use crate::recorded::{Event, Op, Recorded};
use checker::transactions::{DataType, Level, Outcome};

/// Which ordering constraints of the history a level must preserve.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Order {
    Any,
    Process,
    RealTime,
}

/// Returns whether the transaction at a position in an order satisfies a level.
type IsLegal = fn(&Execution<'_>, usize) -> bool;

struct Execution<'a> {
    recorded: &'a Recorded,
    /// Returns whether the first transaction must come before the second.
    precedes: &'a dyn Fn(usize, usize) -> bool,
    order: &'a [usize],
}

/// Returns the per-transaction check and the ordering constraint of a level.
fn rule(level: Level) -> Option<(IsLegal, Order)> {
    let committed: IsLegal = |execution, place| execution.reads_committed(place);
    let atomic: IsLegal = |execution, place| execution.reads_atomic(place);
    let causal: IsLegal = |execution, place| execution.reads_causal(place);
    let snapshot: IsLegal = |execution, place| execution.has_snapshot(place);
    let latest: IsLegal = |execution, place| execution.reads_latest(place);
    Some(match level {
        Level::ReadCommitted => (committed, Order::Any),
        Level::StrongSessionReadCommitted => (committed, Order::Process),
        Level::StrongReadCommitted => (committed, Order::RealTime),
        Level::ReadAtomic => (atomic, Order::Any),
        Level::Causal => (causal, Order::Process),
        Level::SnapshotIsolation => (snapshot, Order::Any),
        Level::StrongSessionSnapshotIsolation => (snapshot, Order::Process),
        Level::StrongSnapshotIsolation => (snapshot, Order::RealTime),
        Level::RepeatableRead | Level::Serializable => (latest, Order::Any),
        Level::StrongSessionSerializable => (latest, Order::Process),
        Level::StrictSerializable => (latest, Order::RealTime),
        // At the other levels, reads may return anything, so there is nothing to execute.
        _ => return None,
    })
}

/// Returns whether the history satisfies the level, or `None` if the level has no rule here.
pub(crate) fn satisfies(recorded: &Recorded, level: Level) -> Option<bool> {
    let (is_legal, order) = rule(level)?;
    let at = |wanted: Event| recorded.events.iter().position(|event| *event == wanted);
    let precedes = |earlier: usize, later: usize| {
        let first = &recorded.transactions[earlier];
        let second = &recorded.transactions[later];
        let ended = if first.outcome == Outcome::Ok { at(Event::Complete(earlier)) } else { None };
        let is_earlier = match (ended, at(Event::Invoke(later))) {
            (Some(end), Some(start)) => end < start,
            _ => false,
        };
        is_earlier
            && match order {
                Order::Any => false,
                Order::Process => first.process == second.process,
                Order::RealTime => true,
            }
    };

    let count = recorded.transactions.len();
    let outcome = |txn: usize| recorded.transactions[txn].outcome;

    // A transaction with an unknown outcome may or may not have committed, so every subset is tried.
    Some((0..1_usize << count).any(|subset| {
        let is_in = |txn: usize| subset >> txn & 1 == 1;
        let fits = (0..count).all(|txn| match outcome(txn) {
            Outcome::Ok => is_in(txn),
            Outcome::Fail => !is_in(txn),
            Outcome::Info => true,
        });
        let mut chosen: Vec<usize> = (0..count).filter(|txn| is_in(*txn)).collect();
        fits && any_order(&mut chosen, 0, &mut |order| {
            let execution = Execution { recorded, precedes: &precedes, order };
            (0..order.len()).all(|place| is_legal(&execution, place))
        })
    }))
}

pub(crate) fn any_order(
    items: &mut Vec<usize>,
    fixed: usize,
    test: &mut dyn FnMut(&[usize]) -> bool,
) -> bool {
    if fixed == items.len() {
        return test(items);
    }
    for place in fixed..items.len() {
        items.swap(fixed, place);
        let found = any_order(items, fixed + 1, test);
        items.swap(fixed, place);
        if found {
            return true;
        }
    }
    false
}

impl Execution<'_> {
    fn ops(&self, place: usize) -> &[Op] {
        &self.recorded.transactions[self.order[place]].ops
    }

    /// Returns whether the reads of a transaction are checked. The reads of a transaction of
    /// unknown outcome prove nothing.
    fn reads_count(&self, place: usize) -> bool {
        self.recorded.transactions[self.order[place]].outcome == Outcome::Ok
    }

    fn respects_order(&self, place: usize) -> bool {
        (place + 1..self.order.len())
            .all(|later| !(self.precedes)(self.order[later], self.order[place]))
    }

    fn apply(&self, state: &mut Vec<u32>, value: u32) {
        if self.recorded.data_type == DataType::Register {
            state.clear();
        }
        state.push(value);
    }

    /// Returns what a key holds after the transactions at `places` and the operations `own`.
    fn state(&self, key: u32, places: &[usize], own: &[Op]) -> Vec<u32> {
        let mut state = Vec::new();
        for op in places.iter().flat_map(|place| self.ops(*place)).chain(own) {
            if let Op::Write(written, value) = op
                && *written == key
            {
                self.apply(&mut state, *value);
            }
        }
        state
    }

    fn writes(&self, place: usize, key: u32) -> bool {
        self.ops(place).iter().any(|op| matches!(op, Op::Write(written, _) if *written == key))
    }

    /// Serializable: each read returns the latest state.
    fn reads_latest(&self, place: usize) -> bool {
        let before: Vec<usize> = (0..place).collect();
        self.respects_order(place) && self.reads_from(place, &before)
    }

    fn reads_from(&self, place: usize, before: &[usize]) -> bool {
        let ops = self.ops(place);
        !self.reads_count(place)
            || ops.iter().enumerate().all(|(number, op)| match op {
                Op::Write(..) => true,
                Op::Read(key, read) => *read == self.state(*key, before, &ops[..number]),
            })
    }

    /// Snapshot isolation: all reads see one earlier state, and no other transaction has written
    /// the same keys since then.
    fn has_snapshot(&self, place: usize) -> bool {
        (0..=place).any(|snapshot| {
            let before: Vec<usize> = (0..snapshot).collect();
            let is_alone = (snapshot..place).all(|other| {
                !self
                    .ops(other)
                    .iter()
                    .any(|op| matches!(op, Op::Write(key, _) if self.writes(place, *key)))
            });
            let is_recent = (snapshot..self.order.len()).all(|later| {
                later == place || !(self.precedes)(self.order[later], self.order[place])
            });
            is_alone && is_recent && self.reads_from(place, &before)
        })
    }

    /// Returns the place of the transaction whose value was read, or `None` for the initial value.
    fn writer(&self, key: u32, read: &[u32]) -> Option<usize> {
        let value = *read.last()?;
        (0..self.order.len()).find(|place| self.ops(*place).contains(&Op::Write(key, value)))
    }

    /// Read committed: each read returns the state after an earlier transaction, or after an
    /// earlier operation of the same transaction.
    fn reads_committed(&self, place: usize) -> bool {
        let ops = self.ops(place);
        self.respects_order(place)
            && (!self.reads_count(place)
                || ops.iter().enumerate().all(|(number, op)| {
                    let Op::Read(key, read) = op else { return true };
                    let states = (0..=place).map(|end| Vec::from_iter(0..end));
                    let own = (1..=number).map(|end| &ops[..end]);
                    let before = Vec::from_iter(0..place);
                    states.map(|before| self.state(*key, &before, &[])).any(|state| state == *read)
                        || own.map(|own| self.state(*key, &before, own)).any(|state| state == *read)
                }))
    }

    /// Returns whether a transaction's reads agree with each other and with its own writes, and
    /// miss no write of a visible transaction.
    fn reads_visible(&self, place: usize, visible: &[usize]) -> bool {
        let ops = self.ops(place);
        !self.reads_count(place)
            || ops.iter().enumerate().all(|(number, op)| {
                let Op::Read(key, read) = op else { return true };
                let earlier = ops[..number].iter().rposition(|op| match op {
                    Op::Write(other, _) | Op::Read(other, _) => other == key,
                });
                let Some(earlier) = earlier else {
                    let writer = self.writer(*key, read);
                    return !visible.iter().any(|other| {
                        self.writes(*other, *key) && writer.is_none_or(|writer| writer < *other)
                    });
                };

                match &ops[earlier] {
                    Op::Read(_, before) => before == read,
                    Op::Write(_, value) => {
                        // If the transaction read the key before its first write, that read shows
                        // the state before the write. Otherwise any state is possible.
                        let first_write = ops
                            .iter()
                            .position(|op| matches!(op, Op::Write(other, _) if other == key));
                        let base =
                            ops[..first_write.unwrap_or(0)].iter().rev().find_map(|op| match op {
                                Op::Read(other, list) if other == key => Some(list.clone()),
                                _ => None,
                            });

                        let mut own = Vec::new();
                        for op in &ops[..number] {
                            if let Op::Write(other, value) = op
                                && other == key
                            {
                                self.apply(&mut own, *value);
                            }
                        }

                        if self.recorded.data_type == DataType::Register {
                            return read == &vec![*value];
                        }
                        let rest = read.strip_suffix(&own[..]);
                        rest.is_some_and(|rest| base.is_none_or(|base| base == rest))
                    }
                }
            })
    }

    fn read_from(&self, place: usize) -> Vec<usize> {
        if !self.reads_count(place) {
            return Vec::new();
        }
        let writers = self.ops(place).iter().filter_map(|op| match op {
            Op::Read(key, read) => self.writer(*key, read),
            Op::Write(..) => None,
        });
        writers.filter(|writer| *writer != place).collect()
    }

    fn reads_atomic(&self, place: usize) -> bool {
        self.reads_committed(place) && self.reads_visible(place, &self.read_from(place))
    }

    fn reads_causal(&self, place: usize) -> bool {
        let mut visible = Vec::new();
        let mut open = vec![place];
        while let Some(next) = open.pop() {
            let earlier = (0..self.order.len())
                .filter(|other| (self.precedes)(self.order[*other], self.order[next]));
            for other in self.read_from(next).into_iter().chain(earlier) {
                if !visible.contains(&other) {
                    visible.push(other);
                    open.push(other);
                }
            }
        }
        self.reads_committed(place) && self.reads_visible(place, &visible)
    }
}
