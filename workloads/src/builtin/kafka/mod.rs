//! `kafka`: append-only logs with offsets, as in Maelstrom's workload of that name.
//!
//! Clients `send` unique messages to logs and `poll` them from an offset. They record their
//! progress with `commit_offsets`, and resume from the result of `list_committed_offsets`.
//! `generate` produces the operations, `decode` reads them from a history, and `rules` judges them. `steps`
//! reads the notation of Jepsen, and `transactions` has the rules for its lists of steps. `folding` takes away
//! what a broken rule explains.
#![expect(clippy::result_large_err, reason = "a check returns its violation once")]

mod decode;
mod folding;
mod generate;
mod rules;
mod steps;
mod transactions;

use crate::PlantedViolation::{DoubledElement, LostElement, SwappedElements};
use crate::client::store::{self, Store, StoreProgram, StoreStep};
use crate::promise::{answer_and_end, judge_whole_or_excerpt, shortened};
use crate::properties::{AnswerSource, Properties};
use crate::{
    ClientError, DecodeError, Examination, Generator, Invocation, JudgeOptions, Settings, Workload,
};
use checker::CheckResult;
use checker::transactions::Level;
use history::{History, NodeId, Operation};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

/// The first log key reserved for the recovery phase. All other keys are smaller.
const RECOVERY_KEYS: u64 = 1_000_000_000;

/// The workload `kafka`.
pub(crate) struct Kafka;

impl Workload for Kafka {
    fn name(&self) -> &'static str {
        "kafka"
    }

    fn about(&self) -> &'static str {
        "append-only logs: send, poll from an offset, commit offsets"
    }

    fn check(&self) -> &'static str {
        "logs"
    }

    fn functions(&self) -> &'static [&'static str] {
        decode::FUNCTIONS
    }

    fn properties(&self) -> Properties {
        Properties {
            promise: Some(
                "Each offset of a log holds one message, and polls return all committed messages and no others.",
            ),
            // The offsets of one process's sends must increase.
            has_sessions: true,
            without_result: &["commit_offsets"],
            subscriptions: &["poll", "list_committed_offsets"],
            sends: &["send"],
            answers: AnswerSource::Fields("poll"),
            violations: &[LostElement, SwappedElements, DoubledElement],
            ..Properties::DEFAULT
        }
    }

    fn generator(&self, settings: &Settings) -> Option<Box<dyn Generator>> {
        Some(Box::new(generate::LogGenerator::new(settings)))
    }

    fn recovery(&self, node: NodeId, attempt: u64) -> Vec<Invocation> {
        let key = RECOVERY_KEYS + u64::from(node.0);
        vec![Invocation::on_key("send", key.to_string(), json!(attempt))]
    }

    fn on_store(&self) -> Option<StoreProgram> {
        Some(|store, invocation| Box::pin(perform(store, invocation)))
    }

    fn quiet(&self) -> Duration {
        Duration::from_secs(3)
    }

    fn judge(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Result<CheckResult, DecodeError> {
        Ok(self.judge_with_evidence(history, options)?.result)
    }

    fn judge_with_evidence(
        &self,
        history: &History,
        _: &JudgeOptions<'_>,
    ) -> Result<Examination, DecodeError> {
        judge_whole_or_excerpt(history, |is_excerpt| {
            let logs = match history.operations.iter().any(steps::has_steps) {
                true => steps::decode(&history.operations)?,
                false => decode::LogHistory::decode(&history.operations)?,
            };
            let level = history.header.consistency.as_deref().and_then(Level::from_name);
            let isolated = level.is_none_or(|level| level.implies(Level::ReadCommitted));
            Ok(rules::judge(logs, isolated, is_excerpt).into())
        })
    }

    fn describe(&self, operation: &Operation) -> String {
        let asked = format!("{} {}", operation.f, shortened(&operation.input));
        match (operation.f.as_str(), answer_and_end(operation)) {
            ("commit_offsets", _) | (_, None) => asked,
            (f, Some((answer, _))) if steps::has_steps(operation) => {
                format!("{f} → {}", shortened(answer))
            }
            ("send", Some((offset, _))) => format!("{asked} → offset {}", shortened(offset)),
            (_, Some((answer, _))) => format!("{asked} → {}", shortened(answer)),
        }
    }
}

/// Returns whether the answer of a send, poll or listing has the form that its function requires. Returns `None`
/// for other operations, and for answers that are missing or empty.
pub(crate) fn has_expected_form(operation: &Operation) -> Option<bool> {
    if steps::has_steps(operation) {
        return steps::has_expected_form(operation);
    }
    let (answer, _) = answer_and_end(operation)?;
    match (operation.f.as_str(), answer.as_object()) {
        ("send", _) => Some(answer.is_i64()),
        ("poll", None) => Some(false),
        ("poll", Some(logs)) => {
            let filled = logs.values().filter(|pairs| **pairs != json!([]));
            // One well-formed log is enough: `max` acts as `any`, but gives `None` without logs.
            filled.map(|pairs| decode::placements(pairs, operation).is_some()).max()
        }
        ("list_committed_offsets", None) => Some(false),
        ("list_committed_offsets", Some(logs)) => {
            logs.values().filter(|offset| !offset.is_null()).map(Value::is_i64).max()
        }
        _ => None,
    }
}

/// Performs an operation on a store. A log is a list in one key, and its committed offset is in another key.
async fn perform(store: &mut dyn Store, invocation: &Invocation) -> Result<Value, ClientError> {
    let input = &invocation.value;
    let offset_key = |log: &String| format!("{log}/committed");

    let mut answer = json!({});
    match invocation.f {
        "send" => {
            let append = |log: &mut Vec<Value>| {
                log.push(input.clone());
                json!(log.len() - 1)
            };
            answer = store::update(store, invocation.key_text().to_owned(), append).await?;
        }
        "poll" => {
            for (key, from) in store::argument::<BTreeMap<String, usize>>(input)? {
                let entries = store::read(store, std::slice::from_ref(&key)).await?;
                let log: Vec<Value> = store::parse(entries[0].as_ref())?.unwrap_or_default();
                answer[key] = json!(Vec::from_iter(log.iter().enumerate().skip(from)));
            }
        }
        "commit_offsets" => {
            let offsets: BTreeMap<String, u64> = store::argument(input)?;
            let writes =
                offsets.iter().map(|(log, at)| StoreStep::Write(offset_key(log), at.to_string()));
            store::commit(store, Vec::new(), writes.collect()).await?;
            answer = input.clone();
        }
        // The remaining function is `list_committed_offsets`.
        _ => {
            for log in store::argument::<Vec<String>>(input)? {
                let entries = store::read(store, &[offset_key(&log)]).await?;
                if let Some(offset) = store::parse(entries[0].as_ref())? {
                    answer[log] = offset;
                }
            }
        }
    }
    Ok(answer)
}

#[cfg(test)]
mod tests;
