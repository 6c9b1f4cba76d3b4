//! Judges transactions, as a consumer at Kafka's `read_committed` must see them. Every list of steps is a transaction.
//!
//! - If a poll returns one message of a transaction, the transaction has committed, with all its messages.
//! - A poll returns only messages of transactions that have already committed. So none comes from an aborted one
//!   (G1a), no transactions poll each other's messages in a cycle (G1c), and none polls its own.
//!
//! Kafka lets the sends of transactions interleave (G0), so the order of offsets is no dependency.

use super::decode::{LogHistory, LogOperations, Placement};
use super::steps::{is_transaction, log_name, polled};
use crate::decode::answer;
use crate::promise::{PromiseViolation, explain_failure, process_and_node, truncated};
use crate::{FailureEvidence, Rule};
use history::{Operation, Outcome, value_text};
use serde_json::Value;
use std::collections::{BTreeMap, HashMap};

/// A poll that returned a message of a transaction.
pub(super) struct Dependency<'a> {
    writer: &'a Operation,
    reader: &'a Operation,
    log: String,
    message: String,
}

impl Dependency<'_> {
    fn text(&self) -> String {
        let [reader, writer] = [self.reader, self.writer].map(process_and_node);
        let [message, log] = [&self.message, &self.log].map(|text| truncated(text.clone()));
        format!("{reader} polled {message} from log {log}, which the transaction of {writer} sent")
    }
}

/// Returns the steps in the completion. A transaction whose commit got no answer may have results too.
fn results(operation: &Operation) -> &Value {
    answer(operation).or_else(|| operation.unusual.as_ref()?.value.as_ref()).unwrap_or(&Value::Null)
}

/// Treats the sends of a transaction of unknown outcome as acknowledged, if a poll returned one of them. Returns one
/// such poll for each transaction, by the index of the transaction.
pub(super) fn infer_commits<'a>(history: &mut LogHistory<'a>) -> BTreeMap<u64, Dependency<'a>> {
    let mut commits = BTreeMap::new();
    for (name, log) in &history.logs {
        for Placement { message, by, .. } in log.polls.iter().flat_map(|poll| &poll.messages) {
            if let Some(&writer) = log.sends.get(message)
                && matches!(writer.outcome, Outcome::Info { .. })
                && is_transaction(writer)
            {
                let log = name.clone();
                let message = message.clone();
                let read = Dependency { writer, reader: by, log, message };
                commits.entry(writer.index).or_insert(read);
            }
        }
    }
    for poll in commits.values() {
        acknowledge_sends(history, poll.writer);
    }
    commits
}

/// Records the sends of the transaction `by` as acknowledged, with their offsets where its completion has them.
fn acknowledge_sends<'a>(history: &mut LogHistory<'a>, by: &'a Operation) {
    let steps = by.input.as_array().into_iter().flatten().enumerate();
    for (at, step) in steps.filter(|(_, step)| step[0] == "send") {
        let log = history.log(&log_name(&step[1]));
        let message = value_text(&step[2]);
        // `[:send log message]` completes as `[:send log [offset message]]`.
        let pair = &results(by)[at][2];
        let offset = if pair[1] == step[2] { pair[0].as_i64() } else { None };
        match offset {
            Some(offset) => {
                log.acknowledged.push(Placement { offset, message, by, is_sent: true });
            }
            None => log.without_offset.push(message),
        }
    }
}

/// Adds the polls to a violation which prove that its transactions committed.
pub(super) fn with_commits(
    mut found: PromiseViolation,
    commits: &BTreeMap<u64, Dependency<'_>>,
) -> PromiseViolation {
    let mut operations = found.operations.clone();
    operations.dedup();
    for read in operations.iter().filter_map(|index| commits.get(index)) {
        found.operations.push(read.reader.index);
        found.sentences.push(format!("{}, so all of it must have committed.", read.text()));
        // The skipped message belongs to a transaction of which another message was polled.
        if found.rule == Rule::PollSkipped {
            found.rule = Rule::TornTransaction;
            found.message = found.rule.summary().to_owned();
        }
    }
    found
}

/// Checks that no poll returned a message of a transaction that aborted.
pub(super) fn check_aborted(log: &LogOperations<'_>) -> Result<(), PromiseViolation> {
    for placement in log.polls.iter().flat_map(|poll| &poll.messages) {
        if let Some(send) = log.sends.get(&placement.message).filter(|send| is_transaction(send))
            && let Some(why) = explain_failure(send)
        {
            let sentence =
                format!("{}, but its transaction aborted (G1a). {why}", placement.text());
            return Err(PromiseViolation::new(
                Rule::UncommittedPoll,
                &[send, placement.by],
                sentence,
                FailureEvidence::of_change(Some(send), None, placement.by, placement.objects()),
            )
            .with_headline(format!(
                "a poll returned message {} of an aborted transaction",
                placement.name()
            )));
        }
    }
    Ok(())
}

/// Finds transactions that polled each other's messages, by a depth-first search.
pub(super) fn find_cycle(history: &LogHistory<'_>) -> Option<PromiseViolation> {
    let writers = history.logs.values().flat_map(|log| log.sends.values().copied());
    let mut unvisited: BTreeMap<u64, &Operation> = writers
        .filter(|writer| is_transaction(writer))
        .map(|writer| (writer.index, writer))
        .collect();

    while let Some((index, root)) = unvisited.pop_first() {
        let mut path = vec![PathEntry { index, unexplored: dependencies(history, root) }];
        // The position in `path` of each transaction on it.
        let mut depths = HashMap::from([(index, 0)]);
        while let Some(current) = path.last_mut() {
            let Some(writer) = current.unexplored.last().map(|read| read.writer) else {
                depths.remove(&current.index);
                path.pop();
                continue;
            };

            if let Some(depth) = depths.get(&writer.index) {
                let edges = path[*depth..].iter().filter_map(|entry| entry.unexplored.last());
                return cycle(&Vec::from_iter(edges));
            } else if unvisited.remove(&writer.index).is_some() {
                depths.insert(writer.index, path.len());
                let unexplored = dependencies(history, writer);
                path.push(PathEntry { index: writer.index, unexplored });
            } else {
                // The writer is not a transaction, or an earlier visit found no cycle through it.
                current.unexplored.pop();
            }
        }
    }
    None
}

/// A transaction on the path of the depth-first search.
struct PathEntry<'a> {
    index: u64,
    /// The dependencies that may still lead to a cycle. The last leads to the next entry of the path.
    unexplored: Vec<Dependency<'a>>,
}

/// Returns a dependency for each message that `reader` polled and whose send is known.
fn dependencies<'a>(history: &LogHistory<'a>, reader: &'a Operation) -> Vec<Dependency<'a>> {
    let steps = results(reader).as_array().into_iter().flatten();
    let mut reads = Vec::new();
    for (log, messages) in steps.filter_map(|step| polled(step, reader)).flatten() {
        reads.extend(messages.into_iter().filter_map(|Placement { message, .. }| {
            let writer = *history.logs.get(log)?.sends.get(&message)?;
            Some(Dependency { writer, reader, log: log.to_owned(), message })
        }));
    }
    reads
}

/// Builds the violation for polls that form a cycle.
fn cycle(reads: &[&Dependency<'_>]) -> Option<PromiseViolation> {
    let operations = Vec::from_iter(reads.iter().map(|read| read.reader));
    let mut sentences = Vec::from_iter(reads.iter().map(|read| format!("{}.", read.text())));
    let (rule, conclusion) = match operations.len() {
        1 => (Rule::UncommittedPoll, "That is the same transaction, so it had not committed yet."),
        _ => (
            Rule::DependencyCycle,
            "A poll returns only committed messages, so none of these transactions can have committed first (G1c).",
        ),
    };
    sentences.push(conclusion.to_owned());

    let headline = match operations.len() {
        1 => "A transaction polled its own message before it had committed".to_owned(),
        count => format!("{count} transactions polled each other's messages"),
    };

    let messages = reads.iter().map(|read| format!("message {}", truncated(read.message.clone())));
    let evidence = FailureEvidence::of_conflict(
        operations.first()?,
        operations.iter().copied(),
        messages.collect(),
    );
    let found = PromiseViolation::new(rule, &operations, String::new(), evidence);
    Some(PromiseViolation { sentences, ..found }.with_headline(headline))
}
