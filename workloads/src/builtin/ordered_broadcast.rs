//! `ordered-broadcast`: all nodes deliver the messages of a topic once, and in the same order.
//!
//! Each key is a topic, and a read lists what its node has delivered. Reads may lag, but of any two reads one is a
//! prefix of the other. Lost and invented messages are found as in `broadcast`. On a store, a topic is a list in one key.

use super::growing_set::{GrowingSet, QUIET_PERIOD};
use crate::PlantedViolation::{DoubledElement, LostElement, SwappedElements};
use crate::client::store::{self, Store, StoreProgram};
use crate::decode::{answer, initial_items};
use crate::generator::change_and_read;
use crate::generator::mix::{Argument, MixGenerator};
use crate::per_key::judge_keys;
use crate::promise::{
    FINAL, PromiseViolation, WorkloadVerdict, answer_field, failed, judge_whole_or_excerpt,
    pluralized, precedes, process_and_node, shortened,
};
use crate::{
    ClientError, Datum, DecodeError, Examination, FailureEvidence, Generator, Invocation,
    JudgeOptions, Properties, Rule, Settings, Workload,
};
use checker::{CheckResult, Verdict};
use history::{History, NodeId, Operation};
use serde_json::Value;
use std::collections::{HashMap, HashSet};
use std::time::Duration;

/// The workload `ordered-broadcast`.
pub(crate) struct OrderedBroadcast;

impl Workload for OrderedBroadcast {
    fn name(&self) -> &'static str {
        "ordered-broadcast"
    }

    fn about(&self) -> &'static str {
        "messages that all nodes deliver once and in the same order: broadcast, read"
    }

    fn check(&self) -> &'static str {
        "total-order"
    }

    fn functions(&self) -> &'static [&'static str] {
        GrowingSet::Broadcast.functions()
    }

    fn properties(&self) -> Properties {
        Properties {
            promise: Some("All nodes deliver the same messages, once and in the same order."),
            is_eventual: true,
            violations: &[LostElement, SwappedElements, DoubledElement],
            ..Properties::DEFAULT
        }
    }

    fn why_keys_grow(&self) -> Option<&'static str> {
        Some("each read returns all messages of its key")
    }

    fn generator(&self, settings: &Settings) -> Option<Box<dyn Generator>> {
        let mix = [("broadcast", 2, Argument::Unique), ("read", 1, Argument::None)];
        let generator = MixGenerator::new(settings, &mix, Some("read"));
        Some(Box::new(generator.with_final_argument(FINAL.into())))
    }

    fn recovery(&self, node: NodeId, attempt: u64) -> Vec<Invocation> {
        change_and_read(node, "broadcast", attempt, "read")
    }

    fn on_store(&self) -> Option<StoreProgram> {
        Some(|store, invocation| Box::pin(perform(store, invocation)))
    }

    fn quiet(&self) -> Duration {
        QUIET_PERIOD
    }

    fn judge(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Result<CheckResult, DecodeError> {
        Ok(self.judge_with_evidence(history, options)?.result)
    }

    /// Judges each topic twice: as a set, for lost and invented messages, and against its longest read, for order
    /// and repetitions. The verdict is unknown if no message was delivered.
    fn judge_with_evidence(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Result<Examination, DecodeError> {
        let mut delivered = 0;
        let mut examination = judge_whole_or_excerpt(history, |is_excerpt| {
            // This closure may run a second time, and must not count the messages twice.
            delivered = 0;
            judge_keys(history, options, |initial, operations| {
                let set_verdict =
                    GrowingSet::Broadcast.examine(initial, operations.iter().copied())?;
                let reads: Vec<Listing<'_>> =
                    operations.iter().filter_map(|read| Some((*read, messages(read)?))).collect();
                delivered += longest_length(&reads);
                let mut found = violations(&set_verdict, &reads, initial, &operations, is_excerpt);
                if is_excerpt {
                    found.truncate(1);
                }
                Ok(match found.is_empty() {
                    true => verdict_of_ordered_topic(set_verdict, &reads, &operations),
                    false => WorkloadVerdict::Invalid(found),
                })
            })
        })?;

        if examination.result.ruling == Verdict::Valid {
            if delivered == 0 {
                examination.set_untested("no read returned a message");
            } else {
                let messages = pluralized(delivered, "message");
                examination.result.message =
                    format!("{messages} in one order, none lost or repeated");
            }
        }
        Ok(examination)
    }

    fn describe(&self, operation: &Operation) -> String {
        match answer(operation) {
            Some(answer) if operation.f == "read" => {
                format!("read → {}", shortened(answer_field(answer, "messages")))
            }
            _ => GrowingSet::Broadcast.describe(operation),
        }
    }
}

/// A successful read, and the messages that it lists.
type Listing<'a> = (&'a Operation, &'a [Value]);

fn messages(read: &Operation) -> Option<&[Value]> {
    if read.f != "read" {
        return None;
    }
    match answer_field(answer(read)?, "messages") {
        Value::Null => Some(&[]),
        list => list.as_array().map(Vec::as_slice),
    }
}

fn longest_length(reads: &[Listing<'_>]) -> usize {
    reads.iter().map(|(_, messages)| messages.len()).max().unwrap_or(0)
}

/// Finds a repetition, a disagreement or an omission among the reads of one topic, and adds its violations as a set.
fn violations(
    set_verdict: &WorkloadVerdict,
    reads: &[Listing<'_>],
    initial: &Value,
    operations: &[&Operation],
    is_excerpt: bool,
) -> Vec<PromiseViolation> {
    let mut of_set = set_verdict.violations().to_vec();
    let is_loss = |found: &PromiseViolation| {
        matches!(found.rule, Rule::ElementLost | Rule::InitialElementLost)
    };
    let longest = reads.iter().max_by_key(|(_, messages)| messages.len());
    let mut found = Vec::from_iter(
        longest.and_then(|(_, longest)| repetition(longest, reads, initial, operations)),
    );

    if let Some(disagreement) = first_disagreement(reads) {
        let has_loss = of_set.iter().any(is_loss);
        // Beside another violation, a disagreement counts only if that violation does not explain it.
        let is_alone = is_excerpt || (found.is_empty() && of_set.is_empty());
        if is_alone
            || have_opposite_orders(reads)
            || disagree_on_the_rest(reads, initial, operations, has_loss)
        {
            found.push(disagreement);
        }
    } else if found.is_empty() {
        let before_final = reads.iter().copied().filter(|(read, _)| read.input != FINAL);
        let longest = before_final.max_by_key(|(_, messages)| messages.len());
        if let Some(omission) = reads.iter().find_map(|read| omission(*read, longest?, reads)) {
            found.push(omission);
            of_set.retain(|other| !is_loss(other));
        }
    }

    found.append(&mut of_set);
    found
}

/// Returns whether a read lists two messages in another order than the longest read. No loss does that.
fn have_opposite_orders(reads: &[Listing<'_>]) -> bool {
    let Some((_, longest)) = reads.iter().max_by_key(|(_, messages)| messages.len()) else {
        return false;
    };
    let first_places = HashMap::<_, _>::from_iter(
        longest.iter().enumerate().rev().map(|(place, message)| (message, place)),
    );
    reads.iter().any(|(_, messages)| {
        let mut seen = HashSet::new();
        let firsts = messages.iter().filter(|message| seen.insert(*message));
        !firsts.filter_map(|message| first_places.get(message)).is_sorted()
    })
}

/// Returns whether the reads still disagree without the messages that were repeated, made up or lost. Each of those
/// moves the messages after it.
fn disagree_on_the_rest(
    reads: &[Listing<'_>],
    initial: &Value,
    operations: &[&Operation],
    has_loss: bool,
) -> bool {
    let broadcasts =
        operations.iter().filter(|operation| operation.f == "broadcast" && !failed(operation));
    let mut sound = HashSet::<&Value>::from_iter(initial.as_array().into_iter().flatten());
    sound.extend(broadcasts.map(|broadcast| &broadcast.input));
    // After a loss, only the messages that every final read shows are compared.
    for (_, messages) in reads.iter().filter(|(read, _)| has_loss && read.input == FINAL) {
        sound = messages.iter().filter(|message| sound.contains(message)).collect();
    }

    let rest = Vec::from_iter(reads.iter().map(|(_, messages)| {
        let mut seen = HashSet::new();
        Vec::from_iter(
            messages.iter().filter(|message| sound.contains(message) && seen.insert(*message)),
        )
    }));
    let longest = rest.iter().max_by_key(|messages| messages.len());
    longest.is_some_and(|longest| rest.iter().any(|messages| !longest.starts_with(messages)))
}

/// Corrects the verdict on a topic as a set by what its final reads show. The reads must agree on the order.
fn verdict_of_ordered_topic(
    set_verdict: WorkloadVerdict,
    reads: &[Listing<'_>],
    operations: &[&Operation],
) -> WorkloadVerdict {
    let delivered = longest_length(reads);
    let finals = || reads.iter().filter(|(read, _)| read.input == FINAL);
    let has_final = finals().next().is_some();
    let has_lagging_final = finals().any(|(_, messages)| messages.len() < delivered);
    let finals_show_all = delivered == 0 || (has_final && !has_lagging_final);
    let is_acknowledged =
        |operation: &&Operation| operation.f == "broadcast" && answer(operation).is_some();

    match set_verdict {
        WorkloadVerdict::Valid(_) if has_lagging_final => WorkloadVerdict::Unknown(
            "the final reads differ in a message that may have arrived between them".to_owned(),
        ),
        // Without an acknowledged message, a topic can only lose what it has delivered.
        WorkloadVerdict::Untested(why)
            if finals_show_all && !operations.iter().any(is_acknowledged) =>
        {
            WorkloadVerdict::Valid(why)
        }
        unchanged => unchanged,
    }
}

/// Finds a message that the longest read, `messages`, lists more often than it was broadcast, and the first read that did.
fn repetition(
    messages: &[Value],
    reads: &[Listing<'_>],
    initial: &Value,
    operations: &[&Operation],
) -> Option<PromiseViolation> {
    let broadcasts = operations
        .iter()
        .copied()
        .filter(|operation| operation.f == "broadcast" && !failed(operation));
    let sent = broadcasts.clone().filter_map(|broadcast| Datum::from_json(&broadcast.input));
    let mut copies: HashMap<Datum, i64> = HashMap::new();
    for message in sent.chain(initial_items(initial).ok()?) {
        *copies.entry(message).or_default() += 1;
    }

    let position = messages.iter().position(|message| {
        let Some(datum) = Datum::from_json(message) else { return false };
        // A message that was never broadcast is no repetition. The check as a set reports it.
        let Some(left) = copies.get_mut(&datum) else { return false };
        *left -= 1;
        *left < 0
    })?;
    let message = &messages[position];
    let (read, _) = *reads.iter().find(|(_, listed)| listed.starts_with(&messages[..=position]))?;

    let proof =
        Vec::from_iter(broadcasts.filter(|broadcast| broadcast.input == *message).chain([read]));
    let reader = process_and_node(read);
    let message = shortened(message);
    let sentence = format!("{reader} read message {message} more often than it was broadcast.");
    let objects = vec![format!("message {message}")];
    let evidence = FailureEvidence::of_change(proof.first().copied(), None, read, objects);
    let found = PromiseViolation::new(Rule::MessageRepeated, &proof, sentence, evidence);
    Some(found.with_culprit(read, format!("{message} appears too often")))
}

/// Finds the first read that disagrees with an earlier one.
fn first_disagreement(reads: &[Listing<'_>]) -> Option<PromiseViolation> {
    let mut longest = *reads.first()?;
    for read in reads {
        if let Some(found) = disagreement(longest, *read) {
            return Some(found);
        }
        longest = std::cmp::max_by_key(longest, *read, |(_, messages)| messages.len());
    }
    None
}

/// Finds the first position at which two reads differ.
fn disagreement(a: Listing<'_>, b: Listing<'_>) -> Option<PromiseViolation> {
    let (read_a, messages_a) = a;
    let (read_b, messages_b) = b;
    let at = messages_a.iter().zip(messages_b).position(|(a, b)| a != b)?;
    let [first, second] = [a, b].map(|(read, messages)| {
        format!("{} read message {}", process_and_node(read), shortened(&messages[at]))
    });
    let sentence = format!("{first} at position {}, but {second} there.", at + 1);
    let evidence =
        FailureEvidence::of_conflict(read_a, [read_b], vec![format!("position {}", at + 1)]);
    Some(PromiseViolation::new(Rule::OrderDisputed, &[read_a, read_b], sentence, evidence))
}

/// Finds a message that a node delivered before the final reads, and that a final read lacks. Its broadcast need not
/// have been acknowledged.
fn omission(
    (last, shown): Listing<'_>,
    (read, earlier): Listing<'_>,
    reads: &[Listing<'_>],
) -> Option<PromiseViolation> {
    let message = earlier.get(shown.len())?;
    if last.input != FINAL || !precedes(read, last) {
        return None;
    }
    let [reader, last_reader] = [read, last].map(process_and_node);
    let message = shortened(message);
    let sentence =
        format!("{reader} read message {message}, but the final read of {last_reader} lacks it.");

    // Another node may only lag, but the node that had shown the message has lost it once it answers without it.
    let lacks_it = |(later, listed): &&Listing<'_>| {
        later.node == read.node && precedes(read, later) && listed.len() <= shown.len()
    };
    let first_wrong = reads.iter().find(lacks_it).map_or(last, |(later, _)| later);
    let evidence =
        FailureEvidence::new(Some(read), first_wrong, vec![format!("message {message}")]);
    let found = PromiseViolation::new(Rule::MessageLost, &[read, last], sentence, evidence);
    Some(found.with_culprit(last, format!("{message} is missing")))
}

async fn perform(store: &mut dyn Store, invocation: &Invocation) -> Result<Value, ClientError> {
    let change = |topic: &mut Vec<Value>| {
        if invocation.f == "read" {
            return topic.clone().into();
        }
        topic.push(invocation.value.clone());
        invocation.value.clone()
    };
    store::update(store, invocation.key_text().to_owned(), change).await
}
