//! Records small random histories from correct stores and from stores with various bugs.

use crate::recorded::{Event, Op, Recorded, Transaction};
use checker::transactions::{DataType, Outcome};
use std::ops::Range;

/// A small random number generator (SplitMix64).
pub(crate) struct Random(pub(crate) u64);

impl Random {
    pub(crate) fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) % limit as u64) as usize
    }

    pub(crate) fn percent(&mut self, chance: usize) -> bool {
        self.below(100) < chance
    }
}

/// How often a store makes each mistake, in percent.
struct Store {
    /// A transaction reads from an earlier state.
    stale: usize,
    /// A single read returns a random state instead of the snapshot of its transaction.
    torn: usize,
    /// A transaction does not see its own writes.
    blind: usize,
    /// A failed transaction takes effect.
    dirty: usize,
}

/// Records 2 to 5 transactions on 1 to 3 keys.
pub(crate) fn record(random: &mut Random, data_type: DataType) -> Recorded {
    let keys = 1 + random.below(3) as u32;
    let mut recorded = timeline(random, data_type, keys, 2..6);
    let store = match random.below(5) {
        0 => Store { stale: 0, torn: 0, blind: 0, dirty: 0 },
        1 | 2 => Store { stale: 40, torn: 0, blind: 0, dirty: 0 },
        3 => Store { stale: 20, torn: 20, blind: 0, dirty: 0 },
        _ => Store { stale: 20, torn: 10, blind: 5, dirty: 10 },
    };
    execute(random, &mut recorded, &store);
    recorded
}

/// Records 5 to 9 transactions on 2 to 4 keys, of a store whose transactions mostly read old states.
/// The violations of such a store often depend on the order of several writes.
pub(crate) fn record_tangled(random: &mut Random, data_type: DataType) -> Recorded {
    let keys = 2 + random.below(3) as u32;
    let mut recorded = timeline(random, data_type, keys, 5..10);
    let torn = 10 * random.below(3);
    execute(random, &mut recorded, &Store { stale: 60, torn, blind: 0, dirty: 0 });
    recorded
}

/// Chooses the transactions, and when each begins and ends.
pub(crate) fn timeline(
    random: &mut Random,
    data_type: DataType,
    keys: u32,
    counts: Range<usize>,
) -> Recorded {
    let count = counts.start + random.below(counts.len());
    let clients = 1 + random.below(4);
    let has_final_reads = random.percent(50);

    let mut transactions = Vec::new();
    let mut events = Vec::new();
    let mut value = 0;
    let mut open: Vec<Option<usize>> = vec![None; clients];
    let mut processes: Vec<u64> = (0..clients as u64).collect();

    while transactions.len() < count || open.iter().any(Option::is_some) {
        let client = random.below(clients);
        if let Some(txn) = open[client].take() {
            events.push(Event::Complete(txn));
            let transaction: &Transaction = &transactions[txn];
            if transaction.outcome == Outcome::Info {
                processes[client] += 100;
            }
        } else if transactions.len() < count {
            let outcome = match random.below(10) {
                0 => Outcome::Fail,
                1 => Outcome::Info,
                _ => Outcome::Ok,
            };
            let ops = (0..1 + random.below(3)).map(|_| {
                let key = random.below(keys as usize) as u32;
                value += 1;
                if random.percent(50) { Op::Write(key, value) } else { Op::Read(key, Vec::new()) }
            });
            let transaction =
                Transaction { process: processes[client], outcome, ops: ops.collect() };
            open[client] = Some(transactions.len());
            events.push(Event::Invoke(transactions.len()));
            transactions.push(transaction);
        }
    }

    if has_final_reads {
        let ops = (0..keys).map(|key| Op::Read(key, Vec::new())).collect();
        events.extend([Event::Invoke(transactions.len()), Event::Complete(transactions.len())]);
        transactions.push(Transaction { process: 999, outcome: Outcome::Ok, ops });
    }

    Recorded { data_type, transactions, events }
}

/// Executes the transactions at random times between their start and end, and fills in the reads.
fn execute(random: &mut Random, recorded: &mut Recorded, store: &Store) {
    let mut order = Vec::new();
    for (place, event) in recorded.events.iter().enumerate() {
        if let Event::Invoke(txn) = *event {
            let end = recorded.events.iter().position(|event| *event == Event::Complete(txn));
            let end = end.unwrap_or(recorded.events.len());
            order.push((place * 10 + random.below((end - place) * 10), txn));
        }
    }
    order.sort_unstable();
    let order: Vec<usize> = order.into_iter().map(|(_, txn)| txn).collect();

    let mut effects: Vec<Vec<Op>> = Vec::new();
    for txn in order {
        let mut snapshot = effects.len();
        if random.percent(store.stale) {
            snapshot = random.below(snapshot + 1);
        }

        let mut ops = recorded.transactions[txn].ops.clone();
        for place in 0..ops.len() {
            let mut seen =
                if random.percent(store.torn) { random.below(effects.len() + 1) } else { snapshot };
            seen = seen.min(effects.len());
            let own: Vec<Op> =
                if random.percent(store.blind) { Vec::new() } else { ops[..place].to_vec() };
            if let Op::Read(key, read) = &mut ops[place] {
                for op in effects[..seen].iter().flatten().chain(&own) {
                    if let Op::Write(written, value) = op
                        && written == key
                    {
                        if recorded.data_type == DataType::Register {
                            read.clear();
                        }
                        read.push(*value);
                    }
                }
            }
        }

        let takes_effect = match recorded.transactions[txn].outcome {
            Outcome::Ok => true,
            Outcome::Fail => random.percent(store.dirty),
            Outcome::Info => random.percent(50),
        };
        if takes_effect {
            effects.push(ops.clone());
        }
        recorded.transactions[txn].ops = ops;
    }
}
