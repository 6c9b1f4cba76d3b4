//! Groups the operations of a history by log.

use crate::DecodeError;
use crate::decode::{answer, unknown_function};
use crate::promise::{ImpossibleAnswers, failed, process_and_node, truncated};
use history::{Operation, value_text};
use serde_json::Value;
use std::collections::{BTreeMap, HashMap};

pub(super) const FUNCTIONS: &[&str] = &["send", "poll", "commit_offsets", "list_committed_offsets"];

/// A message's offset, as reported by a send or a poll.
pub(super) struct Placement<'a> {
    pub(super) offset: i64,
    pub(super) message: String,
    pub(super) by: &'a Operation,
}

impl Placement<'_> {
    /// Describes the placement: `c1 on n2 sent 7 at offset 5`.
    pub(super) fn text(&self) -> String {
        let verb = if self.by.f == "send" { "sent" } else { "polled" };
        let message = truncated(self.message.clone());
        format!("{} {verb} {message} at offset {}", process_and_node(self.by), self.offset)
    }
}

/// The operations on one log.
#[derive(Default)]
pub(super) struct LogOperations<'a> {
    /// All sends, by their message.
    pub(super) sends: HashMap<String, &'a Operation>,
    pub(super) acknowledged: Vec<Placement<'a>>,
    /// For each poll, the first offset that it asked for and what it got.
    pub(super) polls: Vec<(i64, Vec<Placement<'a>>)>,
    /// Whether the last answered poll from offset 0 and all later polls returned nothing.
    pub(super) ends_empty: bool,
    /// The commits that may have happened.
    pub(super) commits: Vec<(i64, &'a Operation)>,
    /// The offsets that were listed as committed.
    pub(super) listed: Vec<(i64, &'a Operation)>,
}

/// The operations on all logs.
#[derive(Default)]
pub(super) struct LogHistory<'a> {
    pub(super) logs: BTreeMap<&'a str, LogOperations<'a>>,
    pub(super) impossible: ImpossibleAnswers,
}

impl<'a> LogHistory<'a> {
    pub(super) fn decode(operations: &'a [Operation]) -> Result<Self, DecodeError> {
        let mut history = Self::default();
        for operation in operations {
            history.add(operation).map_err(|problem| DecodeError::new(operation, problem))?;
        }
        Ok(history)
    }

    fn add(&mut self, by: &'a Operation) -> Result<(), String> {
        if by.f == "poll"
            && by.input.as_array().is_some_and(|steps| steps.iter().any(Value::is_array))
        {
            return Err(
                "Jepsen's lists of steps, such as `[[:poll]]`, are not supported for `kafka`; \
                        `harness help histories` shows the operations"
                    .to_owned(),
            );
        }
        let asked =
            || offsets(&by.input).ok_or_else(|| format!("`{}` needs {{log: offset}}", by.f));
        match by.f.as_str() {
            "send" => return self.add_send(by),
            "poll" => {
                if self.add_poll(by, asked()?).is_none() {
                    self.impossible.record(by, "is not of the form {log: [[offset, message]]}");
                }
            }
            "commit_offsets" => {
                for (log, offset) in asked()?.into_iter().filter(|_| !failed(by)) {
                    self.logs.entry(log).or_default().commits.push((offset, by));
                }
            }
            "list_committed_offsets" => {
                let listed = answer(by).map(offsets);
                if listed == Some(None) {
                    self.impossible.record(by, "is not of the form {log: offset}");
                }
                for (log, offset) in listed.flatten().unwrap_or_default() {
                    self.logs.entry(log).or_default().listed.push((offset, by));
                }
            }
            _ => return Err(unknown_function(by, FUNCTIONS)),
        }
        Ok(())
    }

    fn add_send(&mut self, by: &'a Operation) -> Result<(), String> {
        let log = self.logs.entry(by.key.as_deref().unwrap_or_default()).or_default();
        let message = value_text(&by.input);
        if log.sends.insert(message.clone(), by).is_some() {
            return Err(
                "this message was sent to the log before; `kafka` needs unique messages".to_owned()
            );
        }
        match answer(by).map(Value::as_i64) {
            Some(Some(offset)) => log.acknowledged.push(Placement { offset, message, by }),
            Some(None) => self.impossible.record(by, "is not an offset"),
            None => {}
        }
        Ok(())
    }

    /// Returns `None` if the answer has the wrong form.
    fn add_poll(&mut self, by: &'a Operation, asked: Vec<(&'a str, i64)>) -> Option<()> {
        let placement = |pair: &Value| {
            Some(Placement { offset: pair[0].as_i64()?, message: value_text(pair.get(1)?), by })
        };
        for (log, from) in asked {
            let messages = match answer(by).map(|answer| &answer[log]) {
                None | Some(Value::Null) => Vec::new(),
                Some(pairs) => pairs.as_array()?.iter().map(placement).collect::<Option<_>>()?,
            };
            let log = self.logs.entry(log).or_default();
            if from == 0 && answer(by).is_some() {
                log.ends_empty = messages.is_empty();
            }
            log.ends_empty &= messages.is_empty();
            log.polls.push((from, messages));
        }
        answer(by).is_none_or(Value::is_object).then_some(())
    }
}

fn offsets(value: &Value) -> Option<Vec<(&str, i64)>> {
    value.as_object()?.iter().map(|(log, offset)| Some((log.as_str(), offset.as_i64()?))).collect()
}
