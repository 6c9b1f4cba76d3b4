//! The trait that every workload implements.

use crate::transactions::TransactionVerdict;
use crate::{
    Datum, DecodeError, Generator, Invocation, IsolationJudgement, OnlineJudge, Settings,
    StoreProgram,
};
use checker::{Judgement, Limits};
use history::{Header, History, Nanos, NodeId, Operation};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;

/// The operations that clients invoke, and the specification that every history must satisfy.
pub trait Workload: Sync {
    /// Returns the name of the workload, which is used on the command line and in the header of a history.
    fn name(&self) -> &'static str;

    /// Returns a description in one line, for `harness list workloads`.
    fn about(&self) -> &'static str;

    /// Returns the name of the check in the verdict, such as `linearizable`.
    fn check(&self) -> &'static str;

    /// Returns all functions that the generator may use.
    fn functions(&self) -> &'static [&'static str];

    /// Creates the generator for a run. Returns `None` if the workload can only judge histories.
    fn generator(&self, settings: &Settings) -> Option<Box<dyn Generator>>;

    /// Returns whether clients can run this workload. Some workloads can only judge histories.
    fn runs(&self) -> bool {
        let settings = Settings { seed: 0, keys: 1, retire_operations: 1, retire_unknown: 1 };
        self.generator(&settings).is_some()
    }

    /// Returns the operations that `node` must complete after the last fault, to show that it has
    /// recovered: a write and then a read, if the workload has both. `attempt` counts from 1.
    fn recovery(&self, node: NodeId, attempt: u64) -> Vec<Invocation> {
        change_and_read(node, "write", attempt, "read")
    }

    /// Returns whether every operation is a read, write, compare-and-set or delete of one key.
    fn is_key_value(&self) -> bool {
        false
    }

    /// Returns the program that performs the operations on any [`Store`](crate::Store). Systems
    /// that are not stores receive each invocation unchanged.
    fn on_store(&self) -> Option<StoreProgram> {
        None
    }

    /// Returns the state at the start of a run, for the header of its history.
    fn initial(&self) -> Value {
        Value::Null
    }

    /// Returns how long to wait before the final reads, so that eventually consistent nodes can
    /// converge.
    fn quiet(&self) -> Duration {
        Duration::ZERO
    }

    /// Judges `history`. Most workloads search for a legal order of the operations. The others
    /// check their own invariants.
    ///
    /// # Errors
    /// A [`DecodeError`] that names the first operation that does not belong to this workload.
    fn judge(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Result<Judgement, DecodeError>;

    /// Judges `history` by isolation levels. Returns `None` if the operations of this workload are not transactions.
    fn judge_isolation(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Option<Result<IsolationJudgement, DecodeError>> {
        let _ = (history, options);
        None
    }

    /// Like [`Self::judge_isolation`], but also returns warnings, such as writes that seem lost.
    fn judge_transactions(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Option<Result<TransactionVerdict, DecodeError>> {
        Some(self.judge_isolation(history, options)?.map(TransactionVerdict::from))
    }

    /// Marks the final reads in the history of a run, if the generator does not mark them itself. They began at `from`,
    /// after all faults were healed, and were sent to `nodes` nodes.
    ///
    /// An acknowledged write of a transaction that no final read shows violates every isolation level.
    fn mark_final_reads(&self, history: &mut History, from: Nanos, nodes: u16) {
        let _ = (history, from, nodes);
    }

    /// Marks the read-only transactions that did not run on `primary` as reads on asynchronous replicas. They need only
    /// be read atomic, even if the history promises snapshot isolation or serializability. If `primary` is `None`, any
    /// node may have been a replica.
    fn mark_replica_reads(&self, history: &mut History, primary: Option<NodeId>) {
        let _ = (history, primary);
    }

    /// Returns a standalone invalid history for a violation. `operations` contains the indexes of
    /// its invocations. Returns `None` if the operations can be written as recorded.
    fn excerpt(&self, history: &History, operations: &BTreeSet<u64>) -> Option<History> {
        let _ = (history, operations);
        None
    }

    /// Creates a judge for a history that is still being recorded, if the workload supports this. The judge starts with
    /// the initial value in `header`. The `limits` apply to each key.
    fn online(&self, header: &Header, limits: Limits) -> Option<Box<dyn OnlineJudge>> {
        let _ = (header, limits);
        None
    }

    /// Describes an operation, with its answer if it has one: `write 3`, `read → 7`.
    fn describe(&self, operation: &Operation) -> String;
}

/// The limits and options for judging a history.
#[derive(Clone)]
pub struct JudgeOptions<'a> {
    /// The limits of the search.
    pub limits: Limits,
    /// A cancellation callback that the judge polls often. Once it returns true, undecided keys
    /// stay unknown. Callers use it to implement time limits.
    pub stop: &'a (dyn Fn() -> bool + Sync),
    /// The number of keys that are searched concurrently; 0 counts as 1.
    pub threads: usize,
    /// Whether to return a legal order of the operations of each valid key.
    pub certify: bool,
}

/// Returns the usual recovery operations on the node's own key: `change` with a number, then `read`.
pub(crate) fn change_and_read(
    node: NodeId,
    change: &'static str,
    value: u64,
    read: &'static str,
) -> Vec<Invocation> {
    let key = format!("recovery-{node}");
    vec![Invocation::on_key(change, &key, json!(value)), Invocation::on_key(read, key, Value::Null)]
}

/// Returns the initial elements of a set or queue. Null means that there are none.
pub(crate) fn initial_items(history: &History) -> Result<Vec<Datum>, DecodeError> {
    match &history.header.initial {
        Value::Null => Ok(Vec::new()),
        items => crate::decode::datum_list(items, "the initial value")
            .map_err(|problem| DecodeError::of_initial(items, problem)),
    }
}
