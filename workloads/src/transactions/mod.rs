//! Workloads whose operations are transactions on several keys: `append`, `rw-register`, `long-fork` and `causal`.
//!
//! [`checker::transactions`] decides which isolation levels a history satisfies. This module converts the operations
//! for it and explains the result. Read the files in this order:
//!
//! | file | question |
//! |---|---|
//! | `generate`, `perform` | which transactions does a run invoke, and how does a store perform them? |
//! | `decode` | what did a transaction do, and what did the system answer? |
//! | `names` | which numbers stand for the keys and values? |
//! | `collect` | how does a history become the arrays of the checker? |
//! | `promise` | which level did the system promise? |
//! | `initial` | which value may the registers have held at first? |
//! | `stream` | how is a file read that is too large for `history::History`? |
//! | `judge`, `findings` | does the history satisfy the promised level, and which levels does it satisfy? |
//! | `explain` | why is a level violated, in the operations of the history? |
//! | `excerpt` | which part of the history proves a violation on its own? |
//!
//! If a value was appended to a list twice, the history is judged by the general search, which
//! supports only strict serializability.

mod collect;
mod decode;
mod excerpt;
mod explain;
mod findings;
mod generate;
mod initial;
mod judge;
mod names;
mod perform;
mod promise;
mod stream;

pub use explain::{Dependency, TransactionProof};
pub(crate) use initial::unwritten_values;
pub use judge::{IsolationJudgement, LevelFinding};
pub use stream::StreamedTransactions;

use crate::{DecodeError, Generator, Invocation, JudgeOptions, Settings, StoreProgram, Workload};
use checker::transactions::{DataType, Level};
use checker::{Judgement, Limits, Ruling};
use history::{History, NodeId, Operation};
use std::collections::BTreeSet;

/// A workload of transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transactions {
    Append,
    RwRegister,
    LongFork,
    Causal,
}

impl Transactions {
    pub(crate) const ALL: [Self; 4] =
        [Self::Append, Self::RwRegister, Self::LongFork, Self::Causal];

    fn data_type(self) -> DataType {
        match self {
            Self::Append => DataType::List,
            Self::RwRegister | Self::LongFork | Self::Causal => DataType::Register,
        }
    }

    /// Returns the name of the write micro-operation.
    fn write_step(self) -> &'static str {
        if self == Self::Append { "append" } else { "w" }
    }

    /// Returns the level that is judged if neither the history nor the caller states one.
    fn default_promise(self) -> Level {
        match self {
            Self::Append | Self::RwRegister => Level::StrictSerializable,
            Self::LongFork => Level::SnapshotIsolation,
            Self::Causal => Level::Causal,
        }
    }
}

impl Workload for Transactions {
    fn name(&self) -> &'static str {
        match self {
            Self::Append => "append",
            Self::RwRegister => "rw-register",
            Self::LongFork => "long-fork",
            Self::Causal => "causal",
        }
    }

    fn about(&self) -> &'static str {
        match self {
            Self::Append => "lists: transactions that append and read",
            Self::RwRegister => "registers: transactions that write unique values and read",
            Self::LongFork => {
                "registers written once and read in groups, judged by snapshot isolation"
            }
            Self::Causal => "as rw-register, judged by causal consistency",
        }
    }

    fn check(&self) -> &'static str {
        "isolation"
    }

    fn functions(&self) -> &'static [&'static str] {
        &["txn"]
    }

    fn generator(&self, settings: &Settings) -> Option<Box<dyn Generator>> {
        Some(match self {
            Self::LongFork => Box::new(generate::LongForkTransactions::new(settings)),
            _ => Box::new(generate::MixedTransactions::new(settings, self.write_step())),
        })
    }

    fn recovery(&self, node: NodeId, attempt: u64) -> Vec<Invocation> {
        generate::recovery(self.write_step(), node, attempt)
    }

    fn on_store(&self) -> Option<StoreProgram> {
        Some(match self.data_type() {
            DataType::List => |store, txn| Box::pin(perform::perform(store, txn, DataType::List)),
            DataType::Register => {
                |store, txn| Box::pin(perform::perform(store, txn, DataType::Register))
            }
        })
    }

    fn judge(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Result<Judgement, DecodeError> {
        judge::judge(*self, history, options).map(|judged| judged.judgement)
    }

    fn judge_isolation(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Option<Result<IsolationJudgement, DecodeError>> {
        Some(judge::judge(*self, history, options))
    }

    fn excerpt(&self, history: &History, operations: &BTreeSet<u64>) -> Option<History> {
        let part = excerpt::excerpt(self.data_type(), history, operations)?;
        let (limits, stop) = (Limits::default(), &|| false);
        let options = JudgeOptions { limits, stop, threads: 1, certify: false };
        // A violation that the general search found may depend on the values of other transactions.
        let judged = judge::judge(*self, &part, &options).ok()?;
        (judged.judgement.ruling == Ruling::Invalid).then_some(part)
    }

    fn describe(&self, operation: &Operation) -> String {
        decode::describe(self.data_type(), operation)
    }
}
