//! Finds a message that a newer one has overtaken.
//!
//! Only the first delivery of each message is ordered, because a broker goes on while a consumer holds a message. A
//! request of unknown outcome may have been that first delivery, of one message, at any time after it began. So the
//! overtaken messages are matched to such requests, earliest deadline first.

use super::messages::{Delivery, Message, QueueHistory};
use crate::promise::{PromiseViolation, pluralized, process_and_node};
use crate::{FailureEvidence, Rule};
use history::Operation;

/// A delivery, and the position of its message.
pub(super) type Arrival<'a> = (&'a Operation, usize);

/// Which overtaken messages a loss explains.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Losses {
    None,
    /// The guarantee allows losses, so a message that never came out is not overtaken.
    Promised,
    /// The system is seen to lose messages. A node may then also lack a message that another node still delivers.
    Seen,
}

/// Returns a violation of the order that the `losses` do not explain.
pub(super) fn overtaking(queue: &QueueHistory<'_>, losses: Losses) -> Option<PromiseViolation> {
    let earliest = earliest_arrivals(queue);
    // For each overtaken message: by when it had to come out, its position, and the arrival that overtook
    // it.
    let mut overtaken = Vec::new();
    for (position, message) in queue.messages.iter().enumerate() {
        if message.copies() > 1 || (losses != Losses::None && message.deliveries.is_empty()) {
            continue;
        }
        let newer = first_newer(queue, position);
        let Some(arrival @ (overtaker, place)) = earliest[newer] else { continue };
        if losses == Losses::Seen && are_in_separate_copies(message, &queue.messages[place]) {
            continue;
        }

        // A delivery is late if a newer message came out before it began, or earlier in the same drain.
        let follows_in_drain =
            |delivery: &Delivery<'_>| delivery.after.is_some_and(|after| after >= newer);
        let is_late = |delivery: &Delivery<'_>| {
            overtaker.end.is_none_or(|end| end < delivery.by.start) || follows_in_drain(delivery)
        };
        if message.deliveries.iter().all(is_late) {
            let same_drain =
                message.deliveries.first().filter(|delivery| follows_in_drain(delivery));
            let shown = same_drain.and_then(|delivery| Some((delivery.by, delivery.after?)));
            overtaken.push((overtaker.end, position, shown.unwrap_or(arrival)));
        }
    }

    overtaken.sort_by_key(|(deadline, ..)| *deadline);
    for (excused, (deadline, position, arrival)) in overtaken.into_iter().enumerate() {
        // Each message so far has used up one request of unknown outcome.
        let next_request = queue.unanswered.get(excused);
        match next_request.filter(|request| deadline.is_some_and(|end| request.start <= end)) {
            // A drain may have received any number of messages.
            Some(request) if request.f == "drain" => return None,
            Some(_) => {}
            None => return Some(violation(queue, position, arrival, excused)),
        }
    }
    None
}

/// Returns whether each of two messages went in and out through a node of its own. That is how a deposed primary goes on
/// with its own copy of the queue.
fn are_in_separate_copies(older: &Message<'_>, newer: &Message<'_>) -> bool {
    let only_node = |message: &Message<'_>| {
        let node = message.enqueues.first()?.node?;
        (message.deliveries.first()?.by.node == Some(node)).then_some(node)
    };
    matches!((only_node(older), only_node(newer)), (Some(one), Some(other)) if one != other)
}

/// Returns for each position the delivery that ended first, among the messages from that position on.
pub(super) fn earliest_arrivals<'a>(queue: &QueueHistory<'a>) -> Vec<Option<Arrival<'a>>> {
    let mut earliest = vec![None; queue.messages.len() + 1];
    for (position, message) in queue.messages.iter().enumerate().rev() {
        let own = message.deliveries.iter().map(|delivery| (delivery.by, position));
        earliest[position] = own.chain(earliest[position + 1]).min_by_key(|(by, _)| by.end);
    }
    earliest
}

/// Returns the position from which on all messages were certainly enqueued after this one.
pub(super) fn first_newer(queue: &QueueHistory<'_>, position: usize) -> usize {
    let Some(enqueue) = queue.messages[position].enqueues.first() else { return position + 1 };
    queue.messages.partition_point(|other| {
        other.initial_copies > 0 || enqueue.end.is_none_or(|end| other.enqueues[0].start <= end)
    })
}

/// Reports that the message at `newer` overtook the one at `older`, after `excused` other overtakings.
fn violation(
    queue: &QueueHistory<'_>,
    older: usize,
    (by, newer): Arrival<'_>,
    excused: usize,
) -> PromiseViolation {
    let older = &queue.messages[older];
    let newer = &queue.messages[newer];
    let mut proof = [&older.enqueues[..], &newer.enqueues, &[by]].concat();
    proof.extend(older.deliveries.first().map(|delivery| delivery.by));

    let origin = older.origin();
    let consumer = process_and_node(by);
    let newer = newer.name();
    let sentence =
        format!("{origin}, but {consumer} received the newer message {newer} before it.");
    let evidence = FailureEvidence::of_change(older.enqueue(), None, by, older.objects());
    let older = older.name();
    let mut found = PromiseViolation::new(Rule::MessageOvertaken, &proof, sentence, evidence)
        .with_headline(format!(
            "{} delivered message {newer} before the older message {older}",
            queue.title()
        ))
        .with_culprit(by, format!("{older} had to come out first"));

    found.sentences.extend((excused > 0).then(|| {
        let overtaken = excused + 1;
        let requests = pluralized(excused, "request");
        format!(
            "By then {overtaken} messages were overtaken, and only {requests} of unknown outcome can have received one."
        )
    }));
    found
}
