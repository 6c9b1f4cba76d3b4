//! Looks up what the transactions of a counterexample did, by the names that sentences use.

use crate::recorded::{Event, Op, Recorded, Transaction};
use checker::transactions::{DataType, Outcome, TxnId};

/// Returns the parts of `text` that stand for the `N` asterisks in `template`. Both verbs for a
/// write must have been replaced by "wrote".
pub(super) fn fields<'a, const N: usize>(template: &str, text: &'a str) -> Option<[&'a str; N]> {
    let mut literals = template.split('*');
    let mut rest = text.strip_prefix(literals.next()?)?;
    let mut found = Vec::new();
    for literal in literals {
        let (field, after) =
            if literal.is_empty() { (rest, "") } else { rest.split_once(literal)? };
        found.push(field);
        rest = after;
    }
    if rest.is_empty() { found.try_into().ok() } else { None }
}

/// Returns the number in a name such as `T3`, `k0` or `17`.
pub(super) fn number(name: &str) -> u32 {
    name.trim_start_matches(['T', 'k']).parse().unwrap_or(u32::MAX)
}

/// Returns whether `read` is what a text such as `7`, `[…, 3, 4]` or `its initial value` shows.
pub(super) fn shows(text: &str, read: &[u32]) -> bool {
    let items = text.trim_matches(['[', ']']).split(", ");
    let values: Vec<u32> = items.filter_map(|item| item.parse().ok()).collect();
    match (text.starts_with("[…"), text.ends_with("…]")) {
        (false, false) => read == values,
        (false, true) => read.starts_with(&values),
        (true, false) => read.ends_with(&values),
        (true, true) => read.windows(values.len()).any(|window| window == values),
    }
}

/// Some transactions of a history. The other transactions have done nothing.
pub(super) struct Counterexample<'a> {
    pub(super) recorded: &'a Recorded,
    pub(super) transactions: &'a [TxnId],
}

impl Counterexample<'_> {
    fn get(&self, txn: u32) -> Option<&Transaction> {
        if !self.transactions.contains(&txn) {
            return None;
        }
        self.recorded.transactions.get(txn as usize)
    }

    pub(super) fn has_lists(&self) -> bool {
        self.recorded.data_type == DataType::List
    }

    pub(super) fn has_outcome(&self, txn: u32, outcome: Outcome) -> bool {
        self.get(txn).is_some_and(|txn| txn.outcome == outcome)
    }

    /// Returns the operations of a transaction on a key. Reads count only if the outcome is ok.
    pub(super) fn ops(&self, txn: u32, key: u32) -> Vec<&Op> {
        let ops = self.get(txn).into_iter().flat_map(|txn| &txn.ops);
        let is_wanted = |op: &&Op| match op {
            Op::Write(other, _) => *other == key,
            Op::Read(other, _) => *other == key && self.has_outcome(txn, Outcome::Ok),
        };
        ops.filter(is_wanted).collect()
    }

    pub(super) fn reads(&self, txn: u32, key: u32) -> Vec<&[u32]> {
        let ops = self.ops(txn, key).into_iter();
        ops.filter_map(|op| if let Op::Read(_, read) = op { Some(&read[..]) } else { None })
            .collect()
    }

    pub(super) fn writes(&self, txn: u32, key: u32) -> Vec<u32> {
        let ops = self.ops(txn, key).into_iter();
        ops.filter_map(|op| if let Op::Write(_, value) = op { Some(*value) } else { None })
            .collect()
    }

    pub(super) fn all_reads(&self, key: u32) -> Vec<&[u32]> {
        self.transactions.iter().flat_map(|txn| self.reads(*txn, key)).collect()
    }

    pub(super) fn writer(&self, key: u32, value: u32) -> Option<u32> {
        self.transactions.iter().copied().find(|txn| self.writes(*txn, key).contains(&value))
    }

    pub(super) fn has_read(&self, txn: u32, key: u32, value: u32) -> bool {
        self.reads(txn, key).iter().any(|read| read.contains(&value))
    }

    /// Returns whether a transaction read a value, and wrote the key afterwards.
    pub(super) fn has_overwritten(&self, txn: u32, key: u32, value: u32) -> bool {
        let ops = self.ops(txn, key).into_iter();
        let mut later = ops.skip_while(|op| **op != Op::Read(key, vec![value]));
        later.any(|op| matches!(op, Op::Write(..)))
    }

    pub(super) fn is_committed(&self, txn: u32) -> bool {
        let is_read = |op: &Op| matches!(op, Op::Write(key, value) if self.all_reads(*key).iter().any(|read| read.contains(value)));
        self.get(txn).is_some_and(|txn| match txn.outcome {
            Outcome::Ok => true,
            Outcome::Fail => false,
            Outcome::Info => txn.ops.iter().any(is_read),
        })
    }

    pub(super) fn has_ended_before(&self, earlier: u32, later: u32) -> bool {
        let at = |wanted| self.recorded.events.iter().position(|event| *event == wanted);
        self.has_outcome(earlier, Outcome::Ok)
            && self.get(later).is_some()
            && at(Event::Complete(earlier as usize)) < at(Event::Invoke(later as usize))
    }

    pub(super) fn is_earlier_in_process(&self, earlier: u32, later: u32) -> bool {
        let process = |txn| self.get(txn).map(|txn| txn.process);
        self.has_ended_before(earlier, later) && process(earlier) == process(later)
    }
}
