//! `predicate`: transactions insert and delete rows, and read all rows that fit a condition. This finds phantoms.
//!
//! | file | question |
//! |---|---|
//! | `step`, `generate` | what does a transaction do? |
//! | `table` | who inserted and deleted each row, and which parts of a history prove a violation? |
//! | `versions` | how do rows become the lists of [`checker::transactions`]? |
//! | `search` | was an absent row not inserted yet, or already deleted? |
//! | `lost` | has the system forgotten an acknowledged change? |
//! | `judge`, `explain` | which levels hold, and why is one violated? |
//!
//! There is no store program. A [`Store`](crate::Store) can neither read a range in a transaction nor guard one, so a
//! program would cause the phantoms itself, or hide them behind a lock of its own.

mod explain;
mod generate;
mod judge;
mod lost;
mod search;
mod step;
mod table;
mod versions;

use super::transactions::Transactions;
use crate::PlantedViolation::{DoubledElement, LostElement, StaleRead};
use crate::evidence::NeededAnswer;
use crate::promise::shortened;
use crate::{
    AnswerSource, DecodeError, Generator, Invocation, IsolationResult, JudgeOptions, Properties,
    Settings, TransactionVerdict, Workload,
};
use checker::CheckResult;
use history::{History, Nanos, NodeId, Operation};
use std::collections::BTreeSet;
use std::time::Duration;
use step::Statement;

/// The workload `predicate`.
pub(crate) struct Predicates;

impl Workload for Predicates {
    fn name(&self) -> &'static str {
        "predicate"
    }

    fn about(&self) -> &'static str {
        "rows: transactions that insert, delete and read by a condition, to find phantoms"
    }

    fn check(&self) -> &'static str {
        "isolation"
    }

    fn functions(&self) -> &'static [&'static str] {
        &["txn"]
    }

    fn properties(&self) -> Properties {
        Properties {
            has_independent_keys: false,
            shows_written_values: false,
            needed_answers: &[CONCURRENT_INSERT],
            answers: AnswerSource::Transactions,
            violations: &[LostElement, StaleRead, DoubledElement],
            weak_violations: Some(&[DoubledElement]),
            ..Properties::DEFAULT
        }
    }

    fn why_keys_grow(&self) -> Option<&'static str> {
        Some("each row is inserted only once")
    }

    fn generator(&self, settings: &Settings) -> Option<Box<dyn Generator>> {
        Some(Box::new(generate::PredicateGenerator::new(settings)))
    }

    fn recovery(&self, node: NodeId, attempt: u64) -> Vec<Invocation> {
        generate::recovery(node, attempt)
    }

    fn quiet(&self) -> Duration {
        Transactions::Append.quiet()
    }

    fn judge(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Result<CheckResult, DecodeError> {
        judge::judge(history, false, options).map(|verdict| verdict.isolation.judgement)
    }

    fn judge_isolation(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Option<Result<IsolationResult, DecodeError>> {
        Some(judge::judge(history, true, options).map(|verdict| verdict.isolation))
    }

    fn judge_transactions(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Option<Result<TransactionVerdict, DecodeError>> {
        Some(judge::judge(history, true, options))
    }

    fn mark_final_reads(&self, history: &mut History, from: Nanos, nodes: u16) {
        lost::mark_final_reads(history, from, nodes);
    }

    fn mark_replica_reads(&self, history: &mut History, primary: Option<NodeId>) {
        Transactions::Append.mark_replica_reads(history, primary);
    }

    fn excerpt(&self, history: &History, operations: &BTreeSet<u64>) -> Option<History> {
        let table =
            table::decode(history).ok().filter(|decoded| decoded.impossible.is_none())?.table;
        Some(
            table
                .with_transactions(|txn| operations.contains(&table.operation(txn).index))
                .to_history(history),
        )
    }

    fn describe(&self, operation: &Operation) -> String {
        match step::decode(operation) {
            Ok((steps, _)) => Vec::from_iter(steps.iter().map(Statement::to_string)).join(", "),
            Err(_) => format!("{} {}", operation.f, shortened(&operation.input)),
        }
    }
}

const CONCURRENT_INSERT: NeededAnswer = NeededAnswer {
    code: "concurrent-insert",
    functions: &["txn"],
    lack: "no transaction read a range while another inserted into it",
    defect: "allows phantoms",
    is_in: |history| {
        let Ok(table::Decoded { table, .. }) = table::decode(history) else { return false };
        table.transactions.iter().any(|transaction| {
            let reads = transaction.steps.iter().filter(|step| matches!(step, Statement::Read(..)));
            let inserters = reads
                .flat_map(|read| table.keys(read))
                .filter_map(|key| table.rows[key].1.inserter);
            inserters.map(|txn| table.operation(txn)).any(|other| {
                let reader = transaction.operation;
                other.process != reader.process
                    && Some(other.start) <= reader.end
                    && Some(reader.start) <= other.end
            })
        })
    },
};
