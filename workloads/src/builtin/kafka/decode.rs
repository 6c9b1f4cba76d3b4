//! Groups the operations of a history by log.

use crate::DecodeError;
use crate::decode::{answer, unknown_function};
use crate::promise::{ImpossibleAnswers, failed, process_and_node, truncated};
use history::{Operation, value_text};
use serde_json::Value;
use std::collections::{BTreeMap, HashMap, HashSet};

pub(super) const FUNCTIONS: &[&str] = &["send", "poll", "commit_offsets", "list_committed_offsets"];

/// A message's offset, as reported by a send or a poll.
pub(super) struct Placement<'a> {
    pub(super) offset: i64,
    pub(super) message: String,
    pub(super) by: &'a Operation,
    /// True if `by` sent the message, false if `by` polled it.
    pub(super) is_sent: bool,
}

impl Placement<'_> {
    /// Describes the placement: `c1 on n2 sent 7 at offset 5`.
    pub(super) fn text(&self) -> String {
        let verb = if self.is_sent { "sent" } else { "polled" };
        format!("{} {verb} {} at offset {}", process_and_node(self.by), self.name(), self.offset)
    }

    pub(super) fn name(&self) -> String {
        truncated(self.message.clone())
    }

    pub(super) fn objects(&self) -> Vec<String> {
        vec![format!("message {}", self.name()), format!("offset {}", self.offset)]
    }
}

/// What a poll returned for one log.
pub(super) struct Poll<'a> {
    /// The first offset that it asked for.
    pub(super) from: i64,
    /// The earlier operation that implies `from`, if the poll does not state it.
    pub(super) after: Option<&'a Operation>,
    pub(super) messages: Vec<Placement<'a>>,
}

/// The operations on one log.
#[derive(Default)]
pub(super) struct LogOperations<'a> {
    /// All sends, by their message.
    pub(super) sends: HashMap<String, &'a Operation>,
    pub(super) acknowledged: Vec<Placement<'a>>,
    /// The messages that were acknowledged without an offset.
    pub(super) without_offset: Vec<String>,
    pub(super) polls: Vec<Poll<'a>>,
    /// Whether the last answered poll from offset 0 and all later polls returned nothing.
    pub(super) ends_empty: bool,
    /// The commits that may have happened.
    pub(super) commits: Vec<(i64, &'a Operation)>,
    /// The offsets that were listed as committed.
    pub(super) listed: Vec<(i64, &'a Operation)>,
}

impl<'a> LogOperations<'a> {
    /// Records that a message was sent, and returns its text.
    pub(super) fn record_send(
        &mut self,
        message: &Value,
        by: &'a Operation,
    ) -> Result<String, String> {
        let message = value_text(message);
        match self.sends.insert(message.clone(), by) {
            None => Ok(message),
            Some(_) => {
                Err("this message was sent to the log before; `kafka` needs unique messages"
                    .to_owned())
            }
        }
    }
}

/// The names by which polls and sends know the logs.
struct LogNames<'a> {
    polled: HashSet<&'a str>,
    sent: HashSet<&'a str>,
}

impl<'a> LogNames<'a> {
    fn new(operations: &'a [Operation]) -> Self {
        let polls = operations.iter().filter(|operation| operation.f == "poll");
        let polled = polls.filter_map(|poll| poll.input.as_object()).flat_map(|logs| logs.keys());
        let sent = operations.iter().filter_map(|operation| operation.key.as_deref());
        Self { polled: polled.map(String::as_str).collect(), sent: sent.collect() }
    }

    /// Returns the log of a send. With `--independent`, the key `"1"` keeps its quotes, but in the map of a poll it has
    /// none. The quotes stay if they tell two logs apart.
    fn of_send<'b>(&self, send: &'b Operation) -> &'b str {
        let key = send.key.as_deref().unwrap_or_default();
        let bare = key.strip_prefix('"').and_then(|key| key.strip_suffix('"'));
        bare.filter(|bare| !self.polled.contains(key) && !self.sent.contains(*bare)).unwrap_or(key)
    }
}

/// The operations on all logs.
#[derive(Default)]
pub(super) struct LogHistory<'a> {
    pub(super) logs: BTreeMap<String, LogOperations<'a>>,
    /// Whether some sends belong to transactions.
    pub(super) has_transactions: bool,
    pub(super) impossible: ImpossibleAnswers,
}

impl<'a> LogHistory<'a> {
    pub(super) fn decode(operations: &'a [Operation]) -> Result<Self, DecodeError> {
        let mut history = Self::default();
        let names = LogNames::new(operations);
        for operation in operations {
            history
                .add(operation, &names)
                .map_err(|problem| DecodeError::new(operation, problem))?;
        }
        Ok(history)
    }

    /// Records an operation under the logs that it touches. A malformed argument is an error, and a malformed
    /// answer is recorded as impossible.
    fn add(&mut self, operation: &'a Operation, names: &LogNames<'_>) -> Result<(), String> {
        let requested_offsets = || {
            offsets(&operation.input)
                .ok_or_else(|| format!("`{}` needs {{log: offset}}", operation.f))
        };

        match operation.f.as_str() {
            "send" => return self.add_send(operation, names.of_send(operation)),
            "poll" => {
                if self.add_poll(operation, requested_offsets()?).is_none() {
                    self.impossible
                        .record(operation, "is not of the form {log: [[offset, message]]}");
                }
            }
            "commit_offsets" => {
                let offsets = requested_offsets()?;
                if !failed(operation) {
                    for (log, offset) in offsets {
                        self.log(log).commits.push((offset, operation));
                    }
                }
            }
            "list_committed_offsets" => {
                let Some(answered) = answer(operation) else { return Ok(()) };
                let Some(listed) = offsets(answered) else {
                    self.impossible.record(operation, "is not of the form {log: offset}");
                    return Ok(());
                };
                for (log, offset) in listed {
                    self.log(log).listed.push((offset, operation));
                }
            }
            _ => return Err(unknown_function(operation, FUNCTIONS)),
        }
        Ok(())
    }

    /// Returns the log with this name.
    pub(super) fn log(&mut self, name: &str) -> &mut LogOperations<'a> {
        self.logs.entry(name.to_owned()).or_default()
    }

    fn add_send(&mut self, by: &'a Operation, name: &str) -> Result<(), String> {
        let log = self.log(name);
        let message = log.record_send(&by.input, by)?;
        match answer(by).map(Value::as_i64) {
            Some(Some(offset)) => {
                log.acknowledged.push(Placement { offset, message, by, is_sent: true });
            }
            Some(None) => self.impossible.record(by, "is not an offset"),
            None => {}
        }
        Ok(())
    }

    /// Records a poll in each log that it `asked` for. Returns `None` if the answer has the wrong form.
    fn add_poll(&mut self, by: &'a Operation, asked: Vec<(&'a str, i64)>) -> Option<()> {
        for (log, from) in asked {
            let messages = placements(answer(by).map_or(&Value::Null, |answer| &answer[log]), by)?;
            let log = self.log(log);
            // A log ends empty if its last answered poll from 0 and all later polls returned
            // nothing.
            if from == 0 && answer(by).is_some() {
                log.ends_empty = messages.is_empty();
            }
            log.ends_empty &= messages.is_empty();
            log.polls.push(Poll { from, after: None, messages });
        }
        answer(by).is_none_or(Value::is_object).then_some(())
    }
}

/// Parses the pairs `[offset, message]` that a poll returned for one log. Returns `None` if they have the wrong form.
pub(super) fn placements<'a>(pairs: &Value, by: &'a Operation) -> Option<Vec<Placement<'a>>> {
    let placement = |pair: &Value| {
        let offset = pair[0].as_i64()?;
        let message = value_text(pair.get(1)?);
        Some(Placement { offset, message, by, is_sent: false })
    };
    match pairs {
        Value::Null => Some(Vec::new()),
        pairs => pairs.as_array()?.iter().map(placement).collect(),
    }
}

fn offsets(value: &Value) -> Option<Vec<(&str, i64)>> {
    value.as_object()?.iter().map(|(log, offset)| Some((log.as_str(), offset.as_i64()?))).collect()
}
