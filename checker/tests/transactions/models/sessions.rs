//! Decides the session guarantees from pairs of operations, and by trying every order of each
//! register's writes for each process.

use crate::recorded::{Op, Recorded};
use checker::transactions::{DataType, Outcome};

struct Event {
    number: usize,
    txn: usize,
    process: u64,
    key: u32,
    is_write: bool,
    values: Vec<u32>,
}

impl Event {
    fn precedes(&self, other: &Self) -> bool {
        self.process == other.process && self.number < other.number
    }
}

/// Returns the operations without those of failed transactions, and without their values.
fn events(recorded: &Recorded) -> Vec<Event> {
    let kept = (0..).zip(&recorded.transactions).filter(|(_, txn)| txn.outcome != Outcome::Fail);
    let mut events = Vec::new();
    for (txn, transaction) in recorded
        .only(&Vec::from_iter(kept.map(|(txn, _)| txn)))
        .transactions
        .into_iter()
        .enumerate()
    {
        for op in transaction.ops {
            let (key, is_write, values) = match op {
                Op::Write(key, value) => (key, true, vec![value]),
                Op::Read(key, values) if transaction.outcome == Outcome::Ok => (key, false, values),
                Op::Read(..) => continue,
            };
            events.push(Event {
                number: events.len(),
                txn,
                process: transaction.process,
                key,
                is_write,
                values,
            });
        }
    }
    events
}

pub(super) fn satisfies(recorded: &Recorded, name: &str) -> bool {
    let [own_writes, own_reads, after_writes] =
        ["read-your-writes", "monotonic-reads", "monotonic-writes"]
            .map(|guarantee| name == guarantee || name == "pram");

    let events = events(recorded);
    let write = |value: &u32| {
        events.iter().find(|event| event.is_write && event.values == [*value]).expect("a write")
    };
    let values = |key, is_wanted: &dyn Fn(&Event) -> bool| {
        Vec::from_iter(
            events
                .iter()
                .filter(|event| event.key == key && is_wanted(event))
                .flat_map(|event| event.values.clone()),
        )
    };

    // A node that has `write` also has the values of `event`.
    let carries = |write: &Event, event: &Event| {
        event.precedes(write)
            && if event.is_write { after_writes } else { name == "writes-follow-reads" }
    };
    let required = |read: &Event| {
        values(read.key, &|event| {
            let earlier = events[..=read.number].iter().filter(|other| {
                !other.is_write && (other.txn == read.txn || own_reads && other.precedes(read))
            });
            let mut seen = earlier.filter_map(|other| other.values.last()).map(write);
            (event.precedes(read) && if event.is_write { own_writes } else { own_reads })
                || seen.any(|write| {
                    carries(write, event) && !(event.is_write && event.txn == write.txn)
                })
        })
    };

    let reads = events.iter().filter(|event| !event.is_write);
    reads.clone().all(|read| {
        let is_register = recorded.data_type == DataType::Register;
        let is_own = |event: &Event| event.process == read.process && event.key == read.key;

        // Whether an order of writes may go on with its last value.
        let fits = |order: &[u32]| {
            let last = write(&order[order.len() - 1]);
            let mut needed = values(read.key, &|event| carries(last, event));
            if is_register {
                needed.extend(values(read.key, &|event| {
                    own_writes && is_own(event) && event.is_write && event.precedes(last)
                }));
                needed.extend(
                    reads
                        .clone()
                        .filter(|event| is_own(event) && event.values == last.values)
                        .flat_map(required),
                );
            }
            needed.iter().all(|value| order.contains(value))
        };

        if is_register && !read.values.is_empty() {
            return has_order(
                &values(read.key, &|event| event.is_write),
                &[],
                &fits,
                &mut Vec::new(),
            );
        }
        required(read).iter().all(|value| read.values.contains(value))
            && (1..=read.values.len()).all(|end| fits(&read.values[..end]))
    })
}

/// `tried` holds the sets of remaining values for which no order was found.
fn has_order(
    rest: &[u32],
    order: &[u32],
    fits: &dyn Fn(&[u32]) -> bool,
    tried: &mut Vec<Vec<u32>>,
) -> bool {
    if tried.iter().any(|attempt| attempt == rest) {
        return false;
    }
    tried.push(rest.to_vec());
    rest.is_empty()
        || (0..rest.len()).any(|at| {
            let order = [order, &[rest[at]]].concat();
            fits(&order) && has_order(&[&rest[..at], &rest[at + 1..]].concat(), &order, fits, tried)
        })
}
