//! Decides the isolation models by trying every outcome and every order of the commits.
//!
//! Adya's models are decided by their forbidden cycles, and those of Cerone, Bernardi and Gotsman by
//! trying every visibility relation against their axioms. Transactions are named by their positions.

use crate::oracle::{self, any_order};
use crate::recorded::{Op, Recorded};
use checker::transactions::{DataType, Level, Outcome};

/// An operation with the position of the transaction that wrote its version.
#[derive(Clone, Copy)]
struct Event {
    key: u32,
    is_write: bool,
    version: Option<usize>,
}

/// The committed transactions in one order.
pub(super) struct Execution(Vec<Vec<Event>>);

/// Returns all executions that are read committed.
pub(super) fn executions(recorded: &Recorded) -> Vec<Execution> {
    let mut found = Vec::new();
    if oracle::satisfies(recorded, Level::ReadCommitted) != Some(true) {
        return found;
    }
    let all = 0..recorded.transactions.len();
    for subset in 0..1_usize << all.len() {
        let is_in = |txn: &usize| subset >> txn & 1 == 1;
        let excluded = |txn| if is_in(&txn) { Outcome::Fail } else { Outcome::Ok };
        if all.clone().all(|txn| recorded.transactions[txn].outcome != excluded(txn)) {
            any_order(&mut all.clone().filter(is_in).collect(), 0, &mut |order| {
                found.extend(Execution::new(recorded, order));
                false
            });
        }
    }
    found
}

/// Returns whether the axiom INT holds: each read agrees with the earlier operations on its key.
pub(super) fn is_internally_consistent(recorded: &Recorded) -> bool {
    recorded.transactions.iter().filter(|txn| txn.outcome == Outcome::Ok).all(|txn| {
        let mut keys = vec![(false, Vec::new()); 4];
        txn.ops.iter().all(|op| match op {
            Op::Write(key, value) => {
                let known = &mut keys[*key as usize].1;
                known.retain(|_| recorded.data_type == DataType::List);
                known.push(*value);
                true
            }
            Op::Read(key, read) => {
                let (is_whole, known) =
                    std::mem::replace(&mut keys[*key as usize], (true, read.clone()));
                if is_whole { *read == known } else { read.ends_with(&known) }
            }
        })
    })
}

impl Execution {
    fn new(recorded: &Recorded, order: &[usize]) -> Option<Self> {
        let mut keys = vec![Vec::<(u32, usize)>::new(); 4];
        let mut all = Vec::new();
        for (place, txn) in order.iter().map(|txn| &recorded.transactions[*txn]).enumerate() {
            let mut events = Vec::new();
            for op in &txn.ops {
                match *op {
                    Op::Write(key, value) => {
                        keys[key as usize].push((value, place));
                        events.push(Event { key, is_write: true, version: Some(place) });
                    }
                    Op::Read(..) if txn.outcome != Outcome::Ok => {}
                    Op::Read(key, ref read) => {
                        let mut writes = keys[key as usize].iter();
                        let mut version = None;
                        for value in read {
                            let write = writes.find(|write| {
                                recorded.data_type == DataType::List || write.0 == *value
                            });
                            version = Some(write.filter(|write| write.0 == *value)?.1);
                        }
                        events.extend((version != Some(place)).then_some(Event {
                            key,
                            is_write: false,
                            version,
                        }));
                    }
                }
            }
            all.push(events);
        }
        Some(Self(all))
    }

    pub(super) fn satisfies(&self, name: &str, is_internal: bool) -> bool {
        let depends = |from, to: usize| self.0[to].iter().any(|event| self.leads_to(from, *event));
        match name {
            // G-cursor.
            "cursor-stability" => self
                .no_miss(|txn, at, missed| missed < txn && self.writes(txn, self.0[txn][at].key)),
            "monotonic-atomic-view" => self.no_miss(|txn, at, missed| {
                self.0[txn][..at].iter().any(|event| event.version == Some(missed))
            }),
            // G-monotonic, in the graph in which the reader is unfolded into its operations.
            "monotonic-view" => self.no_miss(|txn, at, missed| {
                let reached = self.reached(missed, depends);
                reached.iter().any(|writer| {
                    self.0[txn][..at].iter().any(|event| self.leads_to(*writer, *event))
                })
            }),
            "monotonic-snapshot-read" => {
                (0..self.0.len()).all(|txn| self.has_snapshots(txn, &self.0[txn], 0))
            }
            _ if !is_internal => false,
            // G-single, which is also G-SIb if all transactions start at the beginning.
            "consistent-view" | "forward-consistent-view" => {
                self.no_miss(|txn, _, missed| self.reached(missed, depends).contains(&txn))
            }
            // G-update.
            "update-serializable" => self.no_miss(|txn, _, missed| {
                let edge = |from: usize, to| {
                    self.0[from].iter().any(|event| event.is_write)
                        && (depends(from, to)
                            || self.0[from].iter().any(|event| self.misses(*event, to)))
                };
                self.reached(missed, edge).contains(&txn)
            }),
            _ => self.has_visibility(name, &[]),
        }
    }

    fn writes(&self, txn: usize, key: u32) -> bool {
        self.0[txn].iter().any(|event| event.is_write && event.key == key)
    }

    /// Returns whether there is a `wr` or `ww` edge from a transaction to an operation.
    fn leads_to(&self, txn: usize, event: Event) -> bool {
        if event.is_write {
            Some(txn) < event.version && self.writes(txn, event.key)
        } else {
            event.version == Some(txn)
        }
    }

    fn misses(&self, event: Event, txn: usize) -> bool {
        !event.is_write && event.version < Some(txn) && self.writes(txn, event.key)
    }

    /// Returns whether `is_forbidden` rejects no `rw` edge. It receives the reader, its operation and the writer.
    fn no_miss(&self, is_forbidden: impl Fn(usize, usize, usize) -> bool) -> bool {
        self.0.iter().enumerate().all(|(txn, events)| {
            (0..events.len()).all(|at| {
                (0..self.0.len()).all(|other| {
                    other == txn || !self.misses(events[at], other) || !is_forbidden(txn, at, other)
                })
            })
        })
    }

    fn reached(&self, from: usize, edge: impl Fn(usize, usize) -> bool) -> Vec<usize> {
        let mut reached = vec![from];
        while let Some(next) = (0..self.0.len())
            .find(|next| !reached.contains(next) && reached.iter().any(|known| edge(*known, *next)))
        {
            reached.push(next);
        }
        reached
    }

    fn latest(&self, key: u32, visible: usize) -> Option<usize> {
        (0..self.0.len()).rfind(|txn| visible >> txn & 1 == 1 && self.writes(*txn, key))
    }

    /// Tries every snapshot from `oldest` on for each operation.
    fn has_snapshots(&self, txn: usize, events: &[Event], oldest: usize) -> bool {
        let [event, rest @ ..] = events else { return true };
        let latest = |snapshot: usize| self.latest(event.key, (1 << snapshot) - 1);
        let needed = if event.is_write { latest(txn) } else { event.version };
        (oldest..=txn)
            .any(|snapshot| latest(snapshot) == needed && self.has_snapshots(txn, rest, snapshot))
    }

    /// Tries every set of visible transactions for the next transaction.
    fn has_visibility(&self, name: &str, earlier: &[usize]) -> bool {
        let txn = earlier.len();
        let Some(events) = self.0.get(txn) else { return true };
        let mut sets = (0..1_usize << txn).filter(|visible| {
            let sees = |other: usize| visible >> other & 1 == 1;
            let ext = events
                .iter()
                .all(|event| event.is_write || self.latest(event.key, *visible) == event.version);
            let trans_vis = || (0..txn).all(|other| !sees(other) || earlier[other] & !visible == 0);
            let no_conflict = || {
                (0..txn).all(|other| {
                    sees(other)
                        || !events
                            .iter()
                            .any(|event| event.is_write && self.writes(other, event.key))
                })
            };

            ext && match name {
                "update-atomic" => no_conflict(),
                "causal-cerone" => trans_vis(),
                "parallel-snapshot-isolation" => trans_vis() && no_conflict(),
                "prefix" => (visible + 1).is_power_of_two(),
                _ => panic!("{name} has no oracle"),
            }
        });

        sets.any(|visible| self.has_visibility(name, &[earlier, &[visible]].concat()))
    }
}
