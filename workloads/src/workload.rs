//! The trait that every workload implements.

use crate::client::completion_of_error;
use crate::generator::change_and_read;
use crate::{
    BoxFuture, Completion, DecodeError, Examination, Generator, Invocation, IsolationResult,
    JudgeOptions, KvClient, OnlineJudge, Properties, Settings, StoreProgram, TransactionVerdict,
    execute,
};
use checker::{CheckResult, Limits};
use history::{Header, History, Nanos, NodeId, Operation};
use serde_json::Value;
use std::collections::BTreeSet;
use std::time::Duration;

/// Performs an operation through a client, within a deadline.
pub(crate) type ClientProgram =
    for<'a> fn(&'a mut dyn KvClient, &'a Invocation, Duration) -> BoxFuture<'a, Completion>;

/// The operations that clients invoke, and the specification that every history must satisfy.
///
/// [`Linearizable`](crate::Linearizable) implements this trait for any sequential specification.
pub trait Workload: Sync {
    /// Returns the name of the workload, which is used on the command line and in the header of a history.
    fn name(&self) -> &'static str;

    /// Returns a description in one line, for `harness list workloads`.
    fn about(&self) -> &'static str;

    /// Returns the name of the check in the verdict.
    fn check(&self) -> &'static str {
        "linearizable"
    }

    /// Returns all functions that the generator may use.
    fn functions(&self) -> &'static [&'static str];

    /// Returns what reports, explanations and clients need to know about the workload.
    fn properties(&self) -> Properties {
        Properties::DEFAULT
    }

    /// Returns the workload that takes the place of this one under a consistency model, if that model has a check,
    /// functions or properties of its own.
    fn for_model(&self, _model: &str) -> Option<&'static dyn Workload> {
        None
    }

    /// Creates the generator for a run. Returns `None` if the workload can only judge histories.
    fn generator(&self, settings: &Settings) -> Option<Box<dyn Generator>>;

    /// Returns why the generator needs ever new keys, if it cannot keep a bound. The text follows "because".
    fn why_keys_grow(&self) -> Option<&'static str> {
        None
    }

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

    /// Returns whether `answer` says that the system has not made the change of [`Self::recovery`].
    fn is_declined(&self, _recovery: &Invocation, _answer: &Value) -> bool {
        false
    }

    /// Returns the functions that cannot complete in some state, if it is known that all others can.
    fn waiting_functions(&self) -> Option<BTreeSet<&'static str>> {
        None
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

    /// Returns the program that performs the operations on any client, if they do not go to it unchanged.
    fn on_client(&self) -> Option<ClientProgram> {
        None
    }

    /// Returns the state at the start of a run, for the header of its history.
    fn initial(&self) -> Value {
        Value::Null
    }

    /// Returns how long to wait before the final reads, so that eventually consistent nodes can
    /// converge, or leases can expire.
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
    ) -> Result<CheckResult, DecodeError>;

    /// Like [`Self::judge`], but keeps the evidence of each violation. A built-in workload that checks its own
    /// invariants judges here. By default, the caller takes the evidence from the operations of the counterexample.
    ///
    /// # Errors
    /// As for [`Self::judge`].
    fn judge_with_evidence(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Result<Examination, DecodeError> {
        self.judge(history, options).map(Examination::from)
    }

    /// Judges `history` by isolation levels. Returns `None` if the operations of this workload are not transactions.
    fn judge_isolation(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Option<Result<IsolationResult, DecodeError>> {
        let _ = (history, options);
        None
    }

    /// Like [`Self::judge_isolation`], but also returns warnings, such as writes that seem lost. Registers that
    /// promise less than linearizability answer here too, because their proofs also span several keys.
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

    /// Returns further facts about a history for the verdict, such as the number of lost messages.
    fn facts(&self, _history: &History, _options: &JudgeOptions<'_>) -> Vec<(&'static str, Value)> {
        Vec::new()
    }

    /// Returns a standalone invalid history for a violation. `operations` contains the indexes of
    /// its invocations. Returns `None` if the operations can be written as recorded.
    fn excerpt(&self, history: &History, operations: &BTreeSet<u64>) -> Option<History> {
        let _ = (history, operations);
        None
    }

    /// Returns the operation of a counterexample that has the wrong answer, by the index of its invocation. It is
    /// asked only if [`Properties::culprit`] is unknown.
    fn culprit(&self, _counterexample: &[&Operation]) -> Option<u64> {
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

/// Returns the workload that runs and judges `workload` under the promised `model`; see [`Workload::for_model`].
#[must_use]
pub fn under_model<'a>(workload: &'a dyn Workload, model: Option<&str>) -> &'a dyn Workload {
    model.and_then(|model| workload.for_model(model)).unwrap_or(workload)
}

/// Performs one invocation of `workload` through `client` and returns how it ended.
pub async fn perform(
    workload: &dyn Workload,
    client: &mut dyn KvClient,
    invocation: &Invocation,
    deadline: Duration,
) -> Completion {
    if workload.is_key_value() {
        return execute(client, invocation, deadline).await;
    }
    if let Some(program) = workload.on_client() {
        return program(client, invocation, deadline).await;
    }
    // If the system is a store, the workload may have a program that carries out the invocation on
    // it. Otherwise the system gets the invocation unchanged.
    let answer = match workload.on_store().zip(client.store(deadline)) {
        Some((program, store)) => program(store, invocation).await,
        None => client.request(invocation, deadline).await,
    };
    answer.map_or_else(completion_of_error, Completion::Ok)
}
