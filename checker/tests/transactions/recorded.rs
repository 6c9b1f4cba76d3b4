//! A history as plain data, which both the oracle and the checker can use.

use checker::transactions::{DataType, History, Outcome, TxnId};
use std::fmt;

/// An operation, with what it returned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Op {
    Write(u32, u32),
    /// The elements of a list, or at most one value of a register.
    Read(u32, Vec<u32>),
}

#[derive(Clone, Debug)]
pub(crate) struct Transaction {
    pub process: u64,
    pub outcome: Outcome,
    pub ops: Vec<Op>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    Invoke(usize),
    Complete(usize),
}

/// The transactions in the order of their invocations, and the order of all events.
#[derive(Clone)]
pub(crate) struct Recorded {
    pub data_type: DataType,
    pub transactions: Vec<Transaction>,
    pub events: Vec<Event>,
}

impl Recorded {
    pub(crate) fn history(&self) -> History {
        let mut history = History::new(self.data_type);
        for event in &self.events {
            match *event {
                Event::Invoke(txn) => {
                    assert_eq!(history.invoke(self.transactions[txn].process), txn as TxnId);
                }
                Event::Complete(txn) => {
                    let Transaction { outcome, ops, .. } = &self.transactions[txn];
                    let mut operations = history.complete(txn as TxnId, *outcome);
                    for op in ops {
                        match op {
                            Op::Write(key, value) => operations.write(*key, *value),
                            Op::Read(key, list) if self.data_type == DataType::List => {
                                operations.read_list(*key, list)
                            }
                            Op::Read(key, value) => {
                                operations.read_register(*key, value.first().copied())
                            }
                        };
                    }
                }
            }
        }

        history
    }

    /// Removes all transactions that are not in `kept`, and their values from the remaining reads.
    pub(crate) fn only(&self, kept: &[TxnId]) -> Self {
        let place = |txn: usize| kept.binary_search(&(txn as TxnId)).ok();
        let removed: Vec<(u32, u32)> = (0..self.transactions.len())
            .filter(|txn| place(*txn).is_none())
            .flat_map(|txn| self.transactions[txn].ops.iter())
            .filter_map(
                |op| if let Op::Write(key, value) = op { Some((*key, *value)) } else { None },
            )
            .collect();

        let transactions = kept.iter().map(|txn| {
            let mut transaction = self.transactions[*txn as usize].clone();
            transaction.ops.retain_mut(|op| match op {
                Op::Write(..) => true,
                Op::Read(key, values) => {
                    let before = values.len();
                    values.retain(|value| !removed.contains(&(*key, *value)));
                    self.data_type == DataType::List || values.len() == before
                }
            });
            transaction
        });

        let events = self.events.iter().filter_map(|event| match event {
            Event::Invoke(txn) => place(*txn).map(Event::Invoke),
            Event::Complete(txn) => place(*txn).map(Event::Complete),
        });

        Self {
            data_type: self.data_type,
            transactions: transactions.collect(),
            events: events.collect(),
        }
    }
}

/// One line for each event, such as `3: 1 ok w0=7 r0=[7]` for process 1 and transaction 3.
impl fmt::Debug for Recorded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for event in &self.events {
            let (Event::Invoke(txn) | Event::Complete(txn)) = *event;
            let Transaction { process, outcome, ops } = &self.transactions[txn];
            write!(f, "\n{txn}: {process} ")?;
            if matches!(event, Event::Invoke(_)) {
                write!(f, "begins")?;
                continue;
            }
            write!(f, "{outcome:?}")?;
            for op in ops {
                match op {
                    Op::Write(key, value) => write!(f, " w{key}={value}")?,
                    Op::Read(key, read) => write!(f, " r{key}={read:?}")?,
                }
            }
        }
        Ok(())
    }
}
