//! Groups the operations on one queue by message.

use crate::decode::queue::drained_items;
use crate::decode::{acknowledged, answer, datum, initial_items, unknown_function};
use crate::promise::{ImpossibleAnswers, failed, precedes, process_and_node, truncated};
use crate::{Datum, DecodeError};
use history::Operation;
use serde_json::Value;
use std::collections::HashMap;

pub(super) const FUNCTIONS: &[&str] = &["enqueue", "dequeue", "abandon", "drain"];

/// One time that a message reached a consumer.
#[derive(Clone, Copy)]
pub(super) struct Delivery<'a> {
    pub(super) by: &'a Operation,
    /// The position of the newest message that the same drain received earlier.
    pub(super) after: Option<usize>,
}

/// Returns whether a consumer acknowledges what it receives in this operation.
pub(super) fn acknowledges(operation: &Operation) -> bool {
    operation.f != "abandon"
}

/// A message that may have been enqueued.
pub(super) struct Message<'a> {
    item: Datum,
    /// The enqueues that did not fail.
    pub(super) enqueues: Vec<&'a Operation>,
    /// How often the initial value holds the message.
    pub(super) initial_copies: usize,
    /// In the order of their invocations.
    pub(super) deliveries: Vec<Delivery<'a>>,
}

impl<'a> Message<'a> {
    pub(super) fn name(&self) -> String {
        truncated(self.item.to_string())
    }

    /// Returns how often the message may have been put into the queue.
    pub(super) fn copies(&self) -> usize {
        self.initial_copies + self.enqueues.len()
    }

    pub(super) fn acknowledgements(&self) -> impl Iterator<Item = &'a Operation> {
        self.deliveries.iter().map(|delivery| delivery.by).filter(|by| acknowledges(by))
    }

    /// Returns whether the queue certainly had the message.
    pub(super) fn is_certain(&self) -> bool {
        self.initial_copies > 0 || !self.deliveries.is_empty() || self.confirmed().is_some()
    }

    fn confirmed(&self) -> Option<&'a Operation> {
        self.enqueues.iter().copied().find(|enqueue| answer(enqueue).is_some())
    }

    /// Returns the enqueue that was acknowledged, or else the first one.
    pub(super) fn enqueue(&self) -> Option<&'a Operation> {
        self.confirmed().or(self.enqueues.first().copied())
    }

    pub(super) fn objects(&self) -> Vec<String> {
        vec![format!("message {}", self.name())]
    }

    /// Says how the message got into the queue: `c1 on n2 enqueued message 7`.
    pub(super) fn origin(&self) -> String {
        match self.enqueue() {
            Some(by) => format!("{} enqueued message {}", process_and_node(by), self.name()),
            None => format!("The queue held message {} at first", self.name()),
        }
    }
}

/// The operations on one queue.
#[derive(Default)]
pub(super) struct QueueHistory<'a> {
    pub(super) operations: Vec<&'a Operation>,
    /// The initial messages, then the others in the order in which their enqueues began.
    pub(super) messages: Vec<Message<'a>>,
    positions: HashMap<Datum, usize>,
    /// The deliveries that no enqueue explains.
    pub(super) unexpected: Vec<(Datum, &'a Operation)>,
    /// The operations of consumers that have an unknown outcome, in the order of their invocations.
    pub(super) unanswered: Vec<&'a Operation>,
}

impl<'a> QueueHistory<'a> {
    /// Records the initial items, then all requests, then the deliveries. A drain with a malformed answer is
    /// recorded in `impossible`, and counts as unanswered.
    pub(super) fn decode(
        initial: &Value,
        operations: Vec<&'a Operation>,
        impossible: &mut ImpossibleAnswers,
    ) -> Result<Self, DecodeError> {
        let mut queue = Self::default();
        for item in initial_items(initial).map_err(|why| DecodeError::of_initial(initial, why))? {
            queue.message(item).initial_copies += 1;
        }
        for operation in &operations {
            queue.add_request(operation).map_err(|problem| DecodeError::new(operation, problem))?;
        }

        for operation in
            operations.iter().filter(|operation| operation.f != "enqueue" && !failed(operation))
        {
            match answer(operation) {
                None => queue.unanswered.push(operation),
                Some(item) if operation.f != "drain" => {
                    queue.deliver(Datum::from_json(item), operation)
                }
                Some(items) => match drained_items(items) {
                    Ok(items) => queue.deliver(items, operation),
                    Err(why) => {
                        impossible.record(operation, why);
                        queue.unanswered.push(operation);
                    }
                },
            }
        }

        Ok(Self { operations, ..queue })
    }

    /// Names the queue at the start of a sentence.
    pub(super) fn title(&self) -> String {
        match self.operations.first().and_then(|operation| operation.key.as_deref()) {
            Some(key) => format!("Queue {}", truncated(key.to_owned())),
            None => "The queue".to_owned(),
        }
    }

    fn message(&mut self, item: Datum) -> &mut Message<'a> {
        let position = *self.positions.entry(item.clone()).or_insert(self.messages.len());
        if position == self.messages.len() {
            // Most messages go in and come out once.
            let enqueues = Vec::with_capacity(1);
            let deliveries = Vec::with_capacity(1);
            self.messages.push(Message { item, enqueues, initial_copies: 0, deliveries });
        }
        &mut self.messages[position]
    }

    fn add_request(&mut self, by: &'a Operation) -> Result<(), String> {
        if !FUNCTIONS.contains(&by.f.as_str()) {
            return Err(unknown_function(by, FUNCTIONS));
        }
        if by.f == "enqueue" {
            let item = datum(&by.input, "an item")?;
            // Only the error matters here: it refuses an answer that is not an acknowledgement.
            acknowledged(by, ())?;
            if !failed(by) {
                self.message(item).enqueues.push(by);
            }
        }
        Ok(())
    }

    /// Records the items that `by` received. An item is unexpected unless it can have been in the queue by then.
    fn deliver(&mut self, items: impl IntoIterator<Item = Datum>, by: &'a Operation) {
        // The position of the newest message that `by` has received so far.
        let mut after = None;
        for item in items {
            let position = self.positions.get(&item).copied().filter(|position| {
                let message = &self.messages[*position];
                message.initial_copies > 0 || !precedes(by, message.enqueues[0])
            });
            match position {
                Some(position) => self.messages[position].deliveries.push(Delivery { by, after }),
                None => self.unexpected.push((item, by)),
            }
            after = after.max(position);
        }
    }

    /// Returns the last successful drain, if it began after every enqueue and every single delivery. Other drains may
    /// overlap it. An operation of unknown outcome never ends, so it need only have begun earlier.
    pub(super) fn final_drain(&self) -> Option<&'a Operation> {
        let drain = *self.operations.iter().rfind(|by| by.f == "drain" && answer(by).is_some())?;
        let is_settled = |other: &&Operation| match answer(other) {
            _ if other.f == "drain" || failed(other) => true,
            // This request received nothing, so it may overlap the drain.
            Some(Value::Null) if other.f != "enqueue" => true,
            Some(_) => precedes(other, drain),
            None => other.index < drain.index,
        };
        self.operations.iter().all(is_settled).then_some(drain)
    }
}
