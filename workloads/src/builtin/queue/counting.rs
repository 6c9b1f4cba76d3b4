//! Counts the lost, repeated and unexpected messages of queues, and proves the first of each kind.
//!
//! Order and losses are judged separately, so one dequeue of unknown outcome can excuse both an
//! overtaken and a missing message.

use super::loss;
use super::messages::{Message, QueueHistory, acknowledges};
use crate::promise::{
    PromiseViolation, explain_failure, failed, pluralized, precedes, process_and_node, truncated,
};
use crate::{Datum, FailureEvidence, Rule};
use history::Operation;
use std::collections::HashSet;

/// Numbers of messages, summed over all queues.
#[derive(Debug, Default)]
pub(super) struct MessageCounts {
    /// Messages that reached a consumer.
    pub(super) delivered: usize,
    /// Messages that were abandoned, and also delivered another time.
    pub(super) redelivered: usize,
    pub(super) lost: usize,
    pub(super) repeated: usize,
    pub(super) unexpected: usize,
    /// Missing messages that dequeues of unknown outcome may have taken.
    pub(super) excused: usize,
    /// Missing messages of queues without a complete final drain.
    pub(super) undrained: usize,
    /// Messages that were enqueued more than once.
    pub(super) ambiguous: usize,
}

impl MessageCounts {
    /// Counts the messages of a queue. Returns a proof for a lost, a repeated and an unexpected one.
    pub(super) fn add(
        &mut self,
        queue: &QueueHistory<'_>,
        is_ordered: bool,
    ) -> [Option<PromiseViolation>; 3] {
        for message in &queue.messages {
            let deliveries = message.deliveries.len();
            self.delivered += usize::from(deliveries > 0);
            // A message is redelivered if any delivery before its last was abandoned.
            let mut earlier = message.deliveries.iter().rev().skip(1);
            self.redelivered += usize::from(earlier.any(|delivery| !acknowledges(delivery.by)));
            self.ambiguous += usize::from(message.copies() > 1);
        }
        [self.add_lost(queue, is_ordered), self.add_repeated(queue), self.add_unexpected(queue)]
    }

    /// Counts the messages that the queue had and no consumer acknowledged, and proves one loss. A dequeue of unknown
    /// outcome may have taken one message, and such a drain all of them.
    fn add_lost(&mut self, queue: &QueueHistory<'_>, is_ordered: bool) -> Option<PromiseViolation> {
        let is_missing = |position: &usize| {
            let message = &queue.messages[*position];
            message.is_certain() && message.acknowledgements().next().is_none()
        };
        let missing = Vec::from_iter((0..queue.messages.len()).filter(is_missing));
        let unanswered = |f: &str| queue.unanswered.iter().filter(|by| by.f == f).count();
        let Some(drain) = queue.final_drain() else {
            self.undrained += missing.len();
            return None;
        };
        let excused = unanswered("dequeue").min(missing.len());
        self.excused += excused;
        if unanswered("drain") > 0 {
            self.undrained += missing.len() - excused;
            return None;
        }
        self.lost += missing.len() - excused;
        loss::earliest(queue, &missing, drain, is_ordered)
    }

    /// Counts the messages that came again after their acknowledgement, and proves the first.
    fn add_repeated(&mut self, queue: &QueueHistory<'_>) -> Option<PromiseViolation> {
        let repeated = Vec::from_iter(
            queue.messages.iter().filter_map(|message| Some((message, repetition(message)?))),
        );
        self.repeated += repeated.len();
        let (message, deliveries) = repeated
            .into_iter()
            .min_by_key(|(_, deliveries)| deliveries.iter().map(|by| by.end).max())?;

        let [first, last] = [0, deliveries.len() - 1].map(|at| process_and_node(deliveries[at]));
        let name = message.name();
        let sentence =
            format!("{first} acknowledged message {name}, but {last} received it again.");
        let proof = [&message.enqueues[..], &deliveries].concat();
        let acknowledged = deliveries[0];
        let again = deliveries[deliveries.len() - 1];
        let evidence =
            FailureEvidence::of_change(Some(acknowledged), None, again, message.objects());
        let found = PromiseViolation::new(Rule::MessageRepeated, &proof, sentence, evidence)
            .with_headline(format!("{} delivered message {name} too often", queue.title()));
        // Of two deliveries that overlap, either may be the second.
        Some(match precedes(acknowledged, again) {
            true => found.with_culprit(again, format!("{name} had been acknowledged")),
            false => found,
        })
    }

    /// Counts the messages that were delivered without an enqueue that can explain them, and proves the first.
    fn add_unexpected(&mut self, queue: &QueueHistory<'_>) -> Option<PromiseViolation> {
        let (item, receiver) = queue.unexpected.first()?;
        self.unexpected +=
            queue.unexpected.iter().map(|(item, _)| item).collect::<HashSet<_>>().len();

        let mut enqueues =
            queue.operations.iter().copied().filter(|operation| operation.f == "enqueue");
        let enqueue =
            enqueues.find(|enqueue| Datum::from_json(&enqueue.input).as_ref() == Some(item));
        let why = match enqueue.map(failed) {
            None => "which no client enqueued",
            Some(true) => "although its enqueue had failed",
            Some(false) => "which was enqueued only later",
        };

        // Without their enqueues, the other messages of a drain would be unexpected too.
        let is_in_same_answer = |message: &&Message<'_>| {
            message.deliveries.iter().any(|delivery| delivery.by.index == receiver.index)
        };
        let others = queue
            .messages
            .iter()
            .filter(is_in_same_answer)
            .flat_map(|message| message.enqueues.first());
        let proof = Vec::from_iter(others.copied().chain(enqueue).chain([*receiver]));

        let consumer = process_and_node(receiver);
        let item = truncated(item.to_string());
        let sentence = format!("{consumer} received message {item}, {why}.");
        let evidence =
            FailureEvidence::of_change(enqueue, None, receiver, vec![format!("message {item}")]);
        let mut found = PromiseViolation::new(Rule::MessageUnexpected, &proof, sentence, evidence)
            .with_headline(format!("{} delivered message {item}, {why}", queue.title()))
            .with_culprit(receiver, format!("{item} was not in the queue"));
        found.sentences.extend(enqueue.and_then(explain_failure));
        Some(found)
    }

    /// Returns the counts under their names in `verdict.json`.
    pub(super) fn facts(&self) -> [(&'static str, usize); 7] {
        [
            ("delivered", self.delivered),
            ("redelivered", self.redelivered),
            ("lost", self.lost),
            ("repeated", self.repeated),
            ("unexpected", self.unexpected),
            ("excused", self.excused),
            ("undrained", self.undrained),
        ]
    }

    pub(super) fn summary(&self) -> String {
        let Self { lost, repeated, unexpected, .. } = self;
        let delivered = pluralized(self.delivered, "message");
        let mut text = format!(
            "{delivered} delivered, {lost} lost, {repeated} repeated, {unexpected} unexpected"
        );
        for (count, what) in [
            (self.redelivered, "came again after an abandon"),
            (self.excused, "may have gone to dequeues of unknown outcome"),
            (self.undrained, "may be lost, which only a complete final drain would show"),
            (self.ambiguous, "went in more than once, so the copies cannot be told apart"),
        ] {
            text.extend((count > 0).then(|| format!("; {count} {what}")));
        }
        text
    }
}

/// Returns an acknowledgement for each copy of a message, and one more delivery that cannot have come before them.
fn repetition<'a>(message: &Message<'a>) -> Option<Vec<&'a Operation>> {
    let copies = message.copies();
    let last = message.deliveries.get(copies..)?.last()?.by;
    let mut proof = Vec::from_iter(message.acknowledgements().take(copies + 1));
    if !acknowledges(last) && proof.len() == copies && proof.iter().all(|by| precedes(by, last)) {
        proof.push(last);
    }
    (proof.len() > copies).then_some(proof)
}
