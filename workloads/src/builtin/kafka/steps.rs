//! Reads logs in the notation of Jepsen and Maelstrom, where an operation is a list of steps.
//!
//! `[:send log message]` completes as `[:send log [offset message]]`, and `[:poll]` as
//! `[:poll {log [[offset message] …]}]`. A poll does not say at which offset it starts, so that is inferred:
//!
//! - A consumer continues after its last poll. That position is unknown after an `assign` or a poll without an answer,
//!   and for a consumer that subscribes, because the system may move its logs at any time. Within one operation, it
//!   moves only the logs that are marked as `rebalanced`.
//! - After an `assign` that seeks to the beginning, the position is 0.
//! - Otherwise the consumer starts at a committed offset, and only polled messages are committed. So it skips no message
//!   that was never polled, unless a poll without an answer may have taken that message.

use super::decode::{LogHistory, Placement, Poll, placements};
use crate::DecodeError;
use crate::decode::{answer, unknown_function};
use crate::promise::shortened;
use history::{Operation, Process, value_text};
use serde_json::Value;
use std::collections::{BTreeMap, HashMap};

const FUNCTIONS: &[&str] =
    &["send", "poll", "txn", "assign", "subscribe", "crash", "debug-topic-partitions"];

/// The start of a poll that is not inferred yet.
const UNKNOWN: i64 = i64::MIN;

/// Returns whether an operation is written in this notation. The message of a native send may be any value, but such a
/// send has a key.
pub(super) fn has_steps(operation: &Operation) -> bool {
    operation.key.is_none() && matches!(operation.input[0][0].as_str(), Some("send" | "poll"))
}

/// Returns whether an operation has several steps, or is called a transaction. Jepsen calls a transaction `send` or
/// `poll` if it has only such steps.
pub(super) fn is_transaction(operation: &Operation) -> bool {
    has_steps(operation) && (operation.f == "txn" || operation.input.get(1).is_some())
}

/// Returns whether the answer has a step with a result for each step of the invocation. A send that only repeats its
/// message says nothing, because an offset in its place may be the same number.
pub(super) fn has_expected_form(operation: &Operation) -> Option<bool> {
    let answer = answer(operation)?;
    let fits = |(at, step): (usize, &Value)| match step[0] == "poll" {
        true => Some(polled(&answer[at], operation).is_some()),
        false if answer[at] == *step => None,
        false => Some(answer[at][0] == "send" && answer[at][2].get(1).is_some()),
    };
    operation.input.as_array()?.iter().enumerate().filter_map(fits).min()
}

/// Where a consumer continues.
#[derive(Default)]
struct Consumer<'a> {
    /// For each log, the next offset and the operation that implies it.
    positions: HashMap<&'a str, (i64, &'a Operation)>,
    /// The last `assign`, if it seeks to the beginning.
    rewind: Option<&'a Operation>,
    is_subscribed: bool,
}

/// The logs and the consumers after some operations.
#[derive(Default)]
struct StepReader<'a> {
    history: LogHistory<'a>,
    consumers: HashMap<Process, Consumer<'a>>,
    /// The start of the first poll without an answer.
    first_unanswered: Option<u64>,
}

/// Groups the steps of all operations by log.
pub(super) fn decode(operations: &[Operation]) -> Result<LogHistory<'_>, DecodeError> {
    let mut reader = StepReader::default();
    for operation in operations {
        reader.add(operation).map_err(|problem| DecodeError::new(operation, problem))?;
    }
    Ok(reader.finish())
}

impl<'a> StepReader<'a> {
    /// Records the steps of an operation, or its effect on the consumer's position. Fails if it is malformed.
    fn add(&mut self, operation: &'a Operation) -> Result<(), String> {
        match operation.f.as_str() {
            "send" | "poll" | "txn" => self.add_steps(operation)?,
            "assign" | "subscribe" => self.reset_consumer(operation),
            "crash" => self.forget_position(operation),
            "debug-topic-partitions" => {}
            _ => return Err(unknown_function(operation, FUNCTIONS)),
        }
        Ok(())
    }

    /// Records an `assign` or a `subscribe`, after which the consumer's earlier positions no longer apply.
    fn reset_consumer(&mut self, operation: &'a Operation) {
        let seeks_to_start =
            operation.input.get("from-beginning").is_some() && answer(operation).is_some();
        let may_stay_subscribed = answer(operation).is_none()
            && self.consumers.get(&operation.process).is_some_and(|old| old.is_subscribed);
        let rewind = seeks_to_start.then_some(operation);
        let is_subscribed = operation.f == "subscribe" || may_stay_subscribed;
        let consumer = Consumer { rewind, is_subscribed, ..Consumer::default() };
        self.consumers.insert(operation.process, consumer);
    }

    /// Records the sends and polls of an operation. Fails if a step is malformed.
    fn add_steps(&mut self, operation: &'a Operation) -> Result<(), String> {
        let malformed = || {
            let found = shortened(&operation.input);
            format!(
                "the steps of `{}` are [:send log message] and [:poll], not {found}",
                operation.f
            )
        };
        let steps = operation.input.as_array().ok_or_else(malformed)?;
        for (at, step) in steps.iter().enumerate() {
            let result = answer(operation).map(|answer| &answer[at]);
            match step.as_array().map(Vec::as_slice) {
                Some([f, log, message]) if f == "send" => {
                    self.send(operation, log, message, result)?
                }
                Some([f] | [f, _]) if f == "poll" => self.poll(operation, result),
                _ => return Err(malformed()),
            }
        }
        Ok(())
    }

    /// Records a send step. `result` is the completed step, which ends with `[offset message]` or the bare message.
    fn send(
        &mut self,
        by: &'a Operation,
        name: &Value,
        sent: &Value,
        result: Option<&Value>,
    ) -> Result<(), String> {
        self.history.has_transactions |= is_transaction(by);
        let log = self.history.log(&log_name(name));
        let message = log.record_send(sent, by)?;
        let Some(result) = result else { return Ok(()) };
        // A bare message is acknowledged, but has no offset.
        let (offset, echoed) =
            if result[2] == *sent { (&Value::Null, sent) } else { (&result[2][0], &result[2][1]) };
        match offset.as_i64() {
            Some(offset) if echoed == sent => {
                log.acknowledged.push(Placement { offset, message, by, is_sent: true });
            }
            None if echoed == sent && offset.is_null() => log.without_offset.push(message),
            _ => self.history.impossible.record(by, "lacks a step [:send log [offset message]]"),
        }
        Ok(())
    }

    /// Records a poll step, and advances the consumer's position in each log that returned messages.
    fn poll(&mut self, by: &'a Operation, result: Option<&'a Value>) {
        // A step that only repeats `[:poll]` has no answer, and not an empty one.
        let result = result.filter(|step| step[0] != "poll" || step.get(1).is_some());
        let Some(logs) = result.and_then(|result| polled(result, by)) else {
            if result.is_some() {
                self.history.impossible.record(by, "lacks a step [:poll {log [[offset message]]}]");
            }
            self.first_unanswered.get_or_insert(by.start);
            return self.forget_position(by);
        };

        let consumer = self.consumers.entry(by.process).or_default();
        let rebalanced = result.and_then(|step| step[2]["rebalanced"].as_array());
        if rebalanced.is_some() {
            consumer.is_subscribed = true;
            consumer.rewind = None;
        }

        for (name, messages) in logs {
            if rebalanced
                .is_some_and(|rebalanced| rebalanced.iter().any(|log| log_name(log) == name))
            {
                // A rebalance may change the position between any two messages, so each counts as its own poll.
                let alone = |message| Poll { from: UNKNOWN, after: None, messages: vec![message] };
                self.history.log(name).polls.extend(messages.into_iter().map(alone));
                continue;
            }

            let Some(last) = messages.last() else { continue };
            let previous = consumer.positions.insert(name, (last.offset.saturating_add(1), by));
            // The offset at which this poll starts, and the operation that left the consumer there.
            let (from, after) = match (previous, consumer.rewind) {
                // A subscriber keeps its position only within one operation.
                (Some((offset, poll)), _) if !consumer.is_subscribed || poll.index == by.index => {
                    (offset, Some(poll))
                }
                (_, Some(assign)) => (0, Some(assign)),
                (_, None) => (UNKNOWN, None),
            };
            self.history.log(name).polls.push(Poll { from, after, messages });
        }
    }

    fn forget_position(&mut self, by: &Operation) {
        let consumer = self.consumers.entry(by.process).or_default();
        consumer.positions.clear();
        consumer.rewind = None;
    }

    /// Infers the start of the polls that did not continue from a known position.
    fn finish(mut self) -> LogHistory<'a> {
        for log in self.history.logs.values_mut() {
            let messages = log.polls.iter().flat_map(|poll| &poll.messages);
            let polled: BTreeMap<_, _> =
                messages.map(|message| (message.offset, message.by)).collect();
            for poll in log.polls.iter_mut().filter(|poll| poll.from == UNKNOWN) {
                let Placement { offset, by, .. } = poll.messages[0];
                // An unanswered poll may have taken the messages before `offset`. Otherwise this
                // poll starts right after the nearest lower offset that any poll returned.
                let may_be_taken = self.first_unanswered.is_some_and(|at| Some(at) <= by.end);
                (poll.from, poll.after) = match polled.range(..offset).next_back() {
                    _ if may_be_taken => (offset, None),
                    Some((earlier, by)) => (earlier + 1, Some(*by)),
                    None => (offset.min(0), None),
                };
            }
            // A poll names only the logs in which it found messages, so every log counts as polled.
            log.polls.push(Poll { from: 0, after: None, messages: Vec::new() });
        }
        self.history
    }
}

/// Returns the name by which polls know the log of a send.
pub(super) fn log_name(log: &Value) -> String {
    log.as_str().map_or_else(|| value_text(log), str::to_owned)
}

/// Returns the messages of each log in a completed poll step, or `None` if the step has the wrong form.
pub(super) fn polled<'a>(
    step: &'a Value,
    by: &'a Operation,
) -> Option<Vec<(&'a str, Vec<Placement<'a>>)>> {
    match &step[1] {
        _ if step[0] != "poll" => None,
        Value::Null => Some(Vec::new()),
        logs => {
            let logs = logs.as_object()?.iter();
            logs.map(|(name, pairs)| Some((name.as_str(), placements(pairs, by)?))).collect()
        }
    }
}
