//! Small simulated stores, each of which keeps one model and no more.
//!
//! Three nodes apply each other's commits late, and at times one node is cut off. Some clients get no answer.

use crate::random::Random;
use crate::recorded::{Event, Op, Recorded, Transaction};
use checker::transactions::{DataType, Outcome};
use std::collections::HashMap;

const NODES: usize = 3;
const CLIENTS: usize = 6;

/// How a store works.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Design {
    /// Nodes apply one log. They go on doing so during a transaction, and catch up for a write.
    Statements,
    /// Nodes apply one log, also during a transaction. A write does not wait.
    LateStatements,
    /// Nodes apply one log, and a transaction reads a snapshot. Every transaction commits.
    Log,
    /// Nodes apply commits in causal order. A transaction fails if its node lacks a write to a key that it writes.
    Certified,
    /// The same, but an update fails if its node lacks any commit with a conflicting read or write.
    SerialUpdates,
    /// Nodes apply the commits of each other node in their order, as they arrive.
    Pipelines,
}

/// How large a run is, and how long its partitions last, both in transactions.
#[derive(Clone, Copy, Debug)]
pub(super) struct Size {
    pub(super) transactions: usize,
    pub(super) partition: usize,
    /// How many keys are in use, and after how many transactions one is replaced.
    pub(super) keys: (usize, usize),
}

#[derive(Default)]
struct Node {
    /// How many commits of each log the node has applied.
    applied: [usize; NODES],
    values: HashMap<u32, Vec<u32>>,
}

struct Store {
    design: Design,
    data_type: DataType,
    nodes: [Node; NODES],
    /// The commits of each node, with what it had applied. A common log is the first.
    logs: [Vec<(Vec<Op>, [usize; NODES])>; NODES],
    /// The last commit in each log that wrote a key, or that read it.
    last: HashMap<(u32, bool), [usize; NODES]>,
}

impl Store {
    fn has_one_log(&self) -> bool {
        matches!(self.design, Design::Statements | Design::LateStatements | Design::Log)
    }

    /// Applies at most `count` commits of a log.
    fn receive(&mut self, node: usize, log: usize, count: usize) {
        let node = &mut self.nodes[node];
        for (ops, needed) in self.logs[log].iter().skip(node.applied[log]).take(count) {
            if self.design != Design::Pipelines
                && needed.iter().zip(node.applied).any(|(needed, applied)| *needed > applied)
            {
                return;
            }
            node.applied[log] += 1;
            for op in ops {
                if let Op::Write(key, value) = op {
                    let values = node.values.entry(*key).or_default();
                    values.retain(|_| self.data_type == DataType::List);
                    values.push(*value);
                }
            }
        }
    }

    /// Runs a transaction that reads no key after writing it. Returns whether it committed.
    fn run(&mut self, node: usize, ops: &mut [Op], is_cut_off: bool) -> bool {
        let access = |op: &Op| match op {
            Op::Write(key, _) => (*key, true),
            Op::Read(key, _) => (*key, false),
        };

        for op in ops.iter_mut() {
            match self.design {
                Design::Statements if access(op).1 && is_cut_off => return false,
                Design::Statements if access(op).1 => self.receive(node, 0, usize::MAX),
                Design::Statements | Design::LateStatements if !is_cut_off => {
                    self.receive(node, 0, 1)
                }
                _ => {}
            }
            if let Op::Read(key, read) = op {
                *read = self.nodes[node].values.get(key).cloned().unwrap_or_default();
            }
        }

        let applied = self.nodes[node].applied;
        let lacks = |access| {
            self.last
                .get(&access)
                .is_some_and(|last| last.iter().zip(applied).any(|(last, applied)| *last > applied))
        };
        let conflicts = ops.iter().map(access).any(|(key, is_write)| match self.design {
            Design::Certified => is_write && lacks((key, true)),
            Design::SerialUpdates => lacks((key, true)) || is_write && lacks((key, false)),
            _ => false,
        });

        let is_update = ops.iter().any(|op| access(op).1);
        if is_update && !conflicts {
            let log = if self.has_one_log() { 0 } else { node };
            self.logs[log].push((ops.to_vec(), applied));
            for op in ops {
                self.last.entry(access(op)).or_default()[log] = self.logs[log].len();
            }
            self.receive(node, log, usize::from(!self.has_one_log()));
        }
        !(is_update && conflicts)
    }
}

/// Records a run of a store.
pub(super) fn record(
    design: Design,
    data_type: DataType,
    size: Size,
    random: &mut Random,
) -> Recorded {
    let (nodes, logs, last) = Default::default();
    let mut store = Store { design, data_type, nodes, logs, last };
    let mut transactions = Vec::<Transaction>::new();
    let mut events = Vec::new();
    let mut value = 0;
    let mut processes = Vec::from_iter(0..CLIENTS as u64);
    // The open transaction of each client, and whether it has run.
    let mut open = [None::<(usize, bool)>; CLIENTS];

    while transactions.len() < size.transactions || open.iter().any(Option::is_some) {
        let client = random.below(CLIENTS);
        let count = transactions.len();
        let is_cut_off = |node| count / size.partition % (2 * NODES) == 2 * node + 1;

        let node = random.below(NODES);
        let log = random.below(NODES);
        if !is_cut_off(node) && (store.has_one_log() || !is_cut_off(log)) {
            store.receive(node, log, random.below(12));
        }

        match open[client].take() {
            Some((txn, true)) => events.push(Event::Complete(txn)),
            Some((txn, false)) => {
                let Transaction { ops, outcome, .. } = &mut transactions[txn];
                if !store.run(client % NODES, ops, is_cut_off(client % NODES)) {
                    *outcome = Outcome::Fail;
                }
                if random.percent(1) {
                    *outcome = Outcome::Info;
                    processes[client] += CLIENTS as u64;
                }
                open[client] = Some((txn, true));
            }
            None if count < size.transactions => {
                let mut ops = Vec::new();
                for _ in 0..=random.below(4) {
                    let key = (count / size.keys.1 + random.below(size.keys.0)) as u32;
                    let is_written =
                        ops.iter().any(|op| matches!(op, Op::Write(other, _) if *other == key));
                    value += 1;
                    ops.push(if is_written || random.percent(35) {
                        Op::Write(key, value)
                    } else {
                        Op::Read(key, Vec::new())
                    });
                }

                transactions.push(Transaction {
                    process: processes[client],
                    outcome: Outcome::Ok,
                    ops,
                });
                events.push(Event::Invoke(count));
                open[client] = Some((count, false));
            }
            None => {}
        }
    }
    Recorded { data_type, transactions, events }
}
