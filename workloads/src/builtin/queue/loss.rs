//! Finds when a lost message first went missing, and proves its loss.
//!
//! Only the final drain proves a loss, but an earlier answer usually *passes over* the message: it finds the queue
//! empty, or returns a newer message. An ordered queue must not do the latter before the first delivery. Any other
//! passing over is allowed, so it is a sign only once it has lasted longer than for any message that still came out.

use super::messages::{Message, QueueHistory};
use super::order::{Arrival, earliest_arrivals, first_newer};
use crate::decode::answer;
use crate::promise::{PromiseViolation, process_and_node};
use crate::{FailureEvidence, Rule};
use history::Operation;

/// An answer to a consumer, with the position of the newest message in it. That is `None` if the answer was empty.
type Answer<'a> = (&'a Operation, Option<usize>);

/// The answers of one queue, and how long they have passed over messages that were not lost.
struct Signs<'q, 'a> {
    queue: &'q QueueHistory<'a>,
    is_ordered: bool,
    /// In the order in which they began.
    answers: Vec<Answer<'a>>,
    /// The empty ones among `answers`.
    empty: Vec<&'a Operation>,
    arrivals: Vec<Option<Arrival<'a>>>,
    /// The longest time from the first passing over of a message to its first delivery.
    longest_delay: u64,
    /// The longest time from an abandon to the next delivery. `None` if no abandoned message came again.
    longest_redelivery: Option<u64>,
}

impl<'q, 'a> Signs<'q, 'a> {
    fn new(queue: &'q QueueHistory<'a>, is_ordered: bool) -> Self {
        let is_empty = |by: &&Operation| {
            let is_nothing = |items: &serde_json::Value| {
                items.is_null() || (by.f == "drain" && items.as_array().is_some_and(Vec::is_empty))
            };
            by.f != "enqueue" && answer(by).is_some_and(is_nothing)
        };
        let empty = Vec::from_iter(queue.operations.iter().copied().filter(is_empty));

        let mut answers = Vec::from_iter(empty.iter().map(|by| (*by, None)));
        for (position, message) in queue.messages.iter().enumerate() {
            answers.extend(message.deliveries.iter().map(|delivery| (delivery.by, Some(position))));
        }
        answers.sort_by_key(|(by, _)| by.start);

        let mut signs = Self {
            queue,
            is_ordered,
            answers,
            empty,
            arrivals: earliest_arrivals(queue),
            longest_delay: 0,
            longest_redelivery: None,
        };
        for (position, message) in queue.messages.iter().enumerate() {
            signs.measure_delays(position, message);
        }
        signs
    }

    fn measure_delays(&mut self, position: usize, message: &Message<'a>) {
        if let Some(first) = message.deliveries.first()
            && let Some((passing, _)) = self.first_passing(position)
        {
            let delay = first.by.start.saturating_sub(end(passing));
            self.longest_delay = self.longest_delay.max(delay);
        }

        for pair in message.deliveries.windows(2).filter(|pair| pair[0].by.f == "abandon") {
            let delay = pair[1].by.start.saturating_sub(end(pair[0].by));
            self.longest_redelivery = self.longest_redelivery.max(Some(delay));
        }
    }

    /// Returns the first delivery of a message that was certainly enqueued after the one at `position`.
    fn first_overtaking(&self, position: usize) -> Option<Answer<'a>> {
        let (by, newer) = self.arrivals[first_newer(self.queue, position)]?;
        Some((by, Some(newer)))
    }

    /// Returns the first answer that passed over a message after its enqueue.
    fn first_passing(&self, position: usize) -> Option<Answer<'a>> {
        let enqueued = self.queue.messages[position].enqueues.first().map(|enqueue| end(enqueue));
        let later = self.empty.partition_point(|by| Some(by.start) <= enqueued);
        let empty = self.empty.get(later).map(|by| (*by, None));
        earlier(empty, self.first_overtaking(position))
    }

    /// Returns the first answer that began after `time`, and passed over the message at `position`.
    fn passing_after(&self, position: usize, time: u64) -> Option<Answer<'a>> {
        let newer = first_newer(self.queue, position);
        let later = self.answers.partition_point(|(by, _)| by.start <= time);
        let passes = |(_, newest): &Answer<'_>| newest.is_none_or(|newest| newest >= newer);
        self.answers[later..].iter().copied().find(passes)
    }

    /// Returns the first sign that the message at `position` is gone.
    fn first(&self, position: usize) -> Option<Answer<'a>> {
        if let Some(abandon) = self.queue.messages[position].deliveries.last() {
            let due = end(abandon.by).saturating_add(self.longest_redelivery?);
            return self.passing_after(position, due);
        }

        let first @ (passing, _) = self.first_passing(position)?;
        if self.longest_delay == 0 {
            return Some(first);
        }
        let overdue = self.passing_after(position, end(passing).saturating_add(self.longest_delay));
        if self.is_ordered { earlier(overdue, self.first_overtaking(position)) } else { overdue }
    }
}

fn end(operation: &Operation) -> u64 {
    operation.end.unwrap_or(u64::MAX)
}

fn earlier<'a>(a: Option<Answer<'a>>, b: Option<Answer<'a>>) -> Option<Answer<'a>> {
    a.into_iter().chain(b).min_by_key(|(by, _)| end(by))
}

/// Proves the earliest loss among the messages at the positions `missing`, which the final `drain` did not return.
/// Returns `None` if dequeues of unknown outcome may have taken them all.
///
/// Each such dequeue excuses the first message that went missing after it began.
pub(super) fn earliest(
    queue: &QueueHistory<'_>,
    missing: &[usize],
    drain: &Operation,
    is_ordered: bool,
) -> Option<PromiseViolation> {
    let unanswered = Vec::from_iter(queue.unanswered.iter().filter(|by| by.f == "dequeue"));
    if missing.len() <= unanswered.len() {
        return None;
    }

    let signs = Signs::new(queue, is_ordered);
    let sign_of = |position| signs.first(position).filter(|(by, _)| end(by) < end(drain));
    let deadline = |sign: Option<Answer<'_>>| end(sign.map_or(drain, |(by, _)| by));
    let mut gone = Vec::from_iter(missing.iter().map(|position| (*position, sign_of(*position))));
    gone.sort_by_key(|(_, sign)| deadline(*sign));
    // Pair the messages with the dequeues in order, and take the first message that its dequeue cannot excuse.
    let (_, (position, sign)) = gone.into_iter().enumerate().find(|(excused, (_, sign))| {
        unanswered.get(*excused).is_none_or(|dequeue| dequeue.start > deadline(*sign))
    })?;

    let message = &queue.messages[position];
    let found = violation(queue, message, sign, drain);
    let (queue, name) = (queue.title(), message.name());
    if unanswered.is_empty() {
        return Some(found.with_headline(format!("{queue} lost message {name}")));
    }

    // It is certain that some of the messages are lost, but not that this one is.
    let (count, excused) = (missing.len(), unanswered.len());
    let others = count - 1;
    let mut found =
        found.with_headline(format!("{queue} lost messages: {name} and {others} more are missing"));
    found.sentences.push(format!(
        "Dequeues of unknown outcome can have taken at most {excused} of the {count} missing messages, so the rest are lost."
    ));
    Some(found)
}

/// Builds the violation for a message that is still missing after the final `drain`.
fn violation(
    queue: &QueueHistory<'_>,
    message: &Message<'_>,
    sign: Option<Answer<'_>>,
    drain: &Operation,
) -> PromiseViolation {
    let name = message.name();
    // No delivery of a missing message was acknowledged, so the last one was abandoned.
    let abandon = message.deliveries.last().map(|delivery| delivery.by);
    let before = match abandon.map(process_and_node) {
        Some(consumer) => {
            format!(
                "{consumer} received message {name} and did not acknowledge it, but it never came again"
            )
        }
        None => format!("{}, but it never came out", message.origin()),
    };
    let sentence = format!("{before}, not even in the final drain of {}.", process_and_node(drain));

    let first_wrong = sign.map_or(drain, |(by, _)| by);
    let newer = sign.and_then(|(_, newest)| Some(&queue.messages[newest?]));
    let mut proof = [&message.enqueues[..], abandon.as_slice(), &[first_wrong, drain]].concat();
    proof.extend(newer.iter().flat_map(|newer| &newer.enqueues));
    let evidence =
        FailureEvidence::of_change(message.enqueue(), abandon, first_wrong, message.objects());
    let mut found = PromiseViolation::new(Rule::MessageLost, &proof, sentence, evidence);

    if sign.is_some() {
        let consumer = process_and_node(first_wrong);
        let answer = match newer {
            Some(newer) => format!("received the newer message {}", newer.name()),
            None => "found the queue empty".to_owned(),
        };
        found.sentences.push(format!("An earlier sign of the loss: {consumer} {answer}."));
    }
    found.with_culprit(drain, format!("{name} is missing"))
}
