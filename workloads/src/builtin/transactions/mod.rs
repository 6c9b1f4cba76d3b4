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
//! | `marks` | what is a read entitled to see? |
//! | `stream` | how is a file read that is too large for `history::History`? |
//! | `judge`, `findings` | does the history satisfy the promised level, and which levels does it satisfy? |
//! | `lost` | has the system forgotten an acknowledged write? |
//! | `folding` | which anomalies remain if the lost writes are left out? |
//! | `convergence` | do the final reads agree, if the system promises only that? |
//! | `guesses`, `order`, `initial` | what if the file leaves the order of micro-operations or the initial values open? |
//! | `cut` | what if the file is an excerpt that lacks some writers? |
//! | `explain` | why is a level violated, in the operations of the history? |
//! | `excerpt` | which part of the history proves a violation on its own? |
//!
//! If a value was appended to a list twice, the history is judged by the general search, which
//! supports only strict serializability.
//!
//! Reads are final only if some node showed a new write at once. Without final reads, a write seems
//! lost if the last read shows later writes, or if it has been missing for 2 s.

mod collect;
mod convergence;
mod cut;
mod decode;
mod excerpt;
mod explain;
mod findings;
mod folding;
mod generate;
mod guesses;
mod initial;
pub(super) mod judge;
pub(crate) mod lost;
pub(super) mod marks;
mod names;
mod order;
mod perform;
pub(crate) mod promise;
mod stream;

pub use explain::anomaly_in_words;
pub(crate) use initial::unwritten_values;
pub use stream::StreamedTransactions;

use crate::PlantedViolation::{
    DoubledElement, InventedValue, LostElement, StaleRead, SwappedElements,
};
use crate::properties::{AnswerSource, DISTINCT_VALUES, Object, Properties};
use crate::{
    DecodeError, Generator, Invocation, IsolationResult, JudgeOptions, Settings, StoreProgram,
    TransactionVerdict, Workload,
};
use checker::transactions::{DataType, Level};
use checker::{CheckResult, Limits, Verdict};
use history::{History, Nanos, NodeId, Operation};
use std::collections::BTreeSet;
use std::time::Duration;

/// How long a run waits before its final reads. Most levels allow a commit to become visible late.
const QUIET: Duration = Duration::from_secs(1);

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

    fn properties(&self) -> Properties {
        let usual = Properties { answers: AnswerSource::Transactions, ..Properties::DEFAULT };
        // Weak levels allow stale and reordered reads of registers.
        match self {
            Self::Append => Properties {
                object: Object::List,
                violations: &[LostElement, SwappedElements, DoubledElement, StaleRead],
                weak_violations: Some(&[LostElement, SwappedElements, DoubledElement]),
                advice_if_slow: Some(DISTINCT_VALUES),
                ..usual
            },
            Self::RwRegister => Properties { weak_violations: Some(&[InventedValue]), ..usual },
            Self::LongFork => Properties { violations: &[InventedValue], ..usual },
            Self::Causal => {
                Properties { violations: &[InventedValue], has_sessions: true, ..usual }
            }
        }
    }

    fn why_keys_grow(&self) -> Option<&'static str> {
        match self {
            Self::Append => Some("its lists, and so each read, would grow for ever"),
            Self::LongFork => Some("each key is written only once"),
            Self::RwRegister | Self::Causal => None,
        }
    }

    fn generator(&self, settings: &Settings) -> Option<Box<dyn Generator>> {
        Some(match self {
            Self::LongFork => Box::new(generate::LongForkTransactions::new(settings)),
            _ => Box::new(generate::MixedTransactions::new(
                settings,
                decode::write_function(self.data_type()),
            )),
        })
    }

    fn recovery(&self, node: NodeId, attempt: u64) -> Vec<Invocation> {
        generate::recovery(decode::write_function(self.data_type()), node, attempt)
    }

    fn on_store(&self) -> Option<StoreProgram> {
        Some(match self.data_type() {
            DataType::List => |store, txn| Box::pin(perform::perform(store, txn, DataType::List)),
            DataType::Register => {
                |store, txn| Box::pin(perform::perform(store, txn, DataType::Register))
            }
        })
    }

    fn quiet(&self) -> Duration {
        QUIET
    }

    fn judge(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Result<CheckResult, DecodeError> {
        guesses::judge(*self, history, options).map(|verdict| verdict.isolation.judgement)
    }

    fn judge_isolation(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Option<Result<IsolationResult, DecodeError>> {
        Some(guesses::judge(*self, history, options).map(|verdict| verdict.isolation))
    }

    fn judge_transactions(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Option<Result<TransactionVerdict, DecodeError>> {
        Some(guesses::judge(*self, history, options))
    }

    fn mark_final_reads(&self, history: &mut History, from: Nanos, nodes: u16) {
        marks::mark_final_reads(history, from, nodes);
    }

    fn mark_replica_reads(&self, history: &mut History, primary: Option<NodeId>) {
        marks::mark_replica_reads(history, primary);
    }

    fn excerpt(&self, history: &History, operations: &BTreeSet<u64>) -> Option<History> {
        let limits = Limits::default();
        let stop = &|| false;
        let options = JudgeOptions { limits, stop, threads: 1, certify: false };
        // The verdict may rest on a guess, such as other initial values. Try those histories first.
        let readings = guesses::readings(self.data_type(), history);
        readings.iter().chain([history]).find_map(|history| {
            let part = excerpt::excerpt(self.data_type(), history, operations)?;
            // A violation that the general search found may depend on the values of other transactions.
            (self.judge(&part, &options).ok()?.ruling == Verdict::Invalid).then_some(part)
        })
    }

    fn describe(&self, operation: &Operation) -> String {
        decode::describe(self.data_type(), operation)
    }
}
