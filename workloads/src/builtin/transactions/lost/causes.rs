//! Finds the transactions that depend on a transaction.
//!
//! From read committed on, dependencies form no cycle. So a transaction writes newer versions than all that it depends
//! on, through whichever keys.

use checker::transactions::TxnId;
use history::{Operation, Outcome};
use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};

/// Pairs of a transaction and another that directly depends on it, in ascending order.
#[derive(Default)]
pub(super) struct Causes(Vec<(TxnId, TxnId)>);

impl Causes {
    /// Joins the pairs of a writer and its reader with the order of each process in `sessions`.
    pub(super) fn new(mut pairs: Vec<(TxnId, TxnId)>, sessions: &[Operation]) -> Self {
        let mut last = HashMap::new();
        for (txn, operation) in (0..).zip(sessions) {
            if !matches!(operation.outcome, Outcome::Fail { .. }) {
                pairs.extend(last.insert(operation.process, txn).map(|previous| (previous, txn)));
            }
        }
        pairs.sort_unstable();
        Self(pairs)
    }

    /// Returns the transactions before `end` that depend on `first`, each with its cause on a shortest path.
    pub(super) fn effects(&self, first: TxnId, end: TxnId) -> HashMap<TxnId, TxnId> {
        let mut effects = HashMap::new();
        let mut open = VecDeque::from([first]);
        while let Some(cause) = open.pop_front() {
            for effect in self.direct_effects(cause).take_while(|effect| *effect < end) {
                if effect != first
                    && let Entry::Vacant(entry) = effects.entry(effect)
                {
                    entry.insert(cause);
                    open.push_back(effect);
                }
            }
        }
        effects
    }

    /// Returns the transactions that directly depend on `cause`, in ascending order.
    fn direct_effects(&self, cause: TxnId) -> impl Iterator<Item = TxnId> {
        let start = self.0.partition_point(|(from, _)| *from < cause);
        let pairs = self.0[start..].iter().take_while(move |(from, _)| *from == cause);
        pairs.map(|(_, effect)| *effect)
    }
}
