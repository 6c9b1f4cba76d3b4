//! Chooses the messages that are kept, so that the file and the page stay small.
//!
//! First come the messages with a value of the proof, then those of elections and repairs, then all others. Within each
//! rank, those nearest in time to the proof's operations and the faults come first.

use records::messages::{Content, Fate, Message, Weight};
use records::values::text::label;
use std::collections::HashMap;

/// How many bytes the kept messages may take as JSON.
const BUDGET_BYTES: usize = 600_000;
/// How many messages with the same value, link and fate get the first rank. Gossip repeats a value without end.
const REPEATS: usize = 3;
/// How many values of a message are kept besides those of the proof.
const VALUES: usize = 16;
const TEXT_CHARACTERS: usize = 140;
/// A routine message is ranked as if it were this many times farther from the anchors.
const ROUTINE_PENALTY: u64 = 4;

/// Returns how far a time is from the nearest of the sorted `anchors`.
pub(super) fn distance(anchors: &[u64], time: u64) -> u64 {
    let next = anchors.partition_point(|anchor| *anchor < time);
    let near = anchors.iter().skip(next.saturating_sub(1)).take(2);
    near.map(|anchor| anchor.abs_diff(time)).min().unwrap_or(0)
}

/// Shortens what a message says. The values of the proof stay.
pub(super) fn shorten(content: &mut Content, proof: &[String]) {
    let followed: Vec<String> =
        proof.iter().filter(|value| content.values.contains(value)).cloned().collect();
    content.values.retain(|value| !followed.contains(value));
    content.values.drain(..content.values.len().saturating_sub(VALUES));
    content.text = shorten_text(&content.text, followed.first());
    content.kind = label(&content.kind, 40);
    content.values.extend(followed);
}

/// Shortens a text to about [`TEXT_CHARACTERS`]. If that could cut off the last occurrence of the number `value`, half of
/// the length goes to the beginning of the text, and half to the part with that number.
fn shorten_text(text: &str, value: Option<&String>) -> String {
    /// A value beyond this offset may be lost if the text is simply cut.
    const LAST_SAFE_OFFSET: usize = TEXT_CHARACTERS - 20;
    const HALF: usize = TEXT_CHARACTERS / 2;
    let place = value.and_then(|value| last_offset(text, value));
    let Some(place) = place.filter(|place| *place > LAST_SAFE_OFFSET) else {
        return label(text, TEXT_CHARACTERS);
    };
    let start = start_of_lead(text, place);
    let clip = |text: &str| label(&text.chars().take(HALF).collect::<String>(), HALF);
    let ellipsis = if text[start..].chars().nth(HALF).is_some() { " …" } else { "" };
    format!("{} …{}{ellipsis}", clip(text), clip(&text[start..]))
}

/// Returns the offset of the last number in `text` that equals `value`.
fn last_offset(text: &str, value: &str) -> Option<usize> {
    let number = records::messages::numbers(text).filter(|number| *number == value).last()?;
    // The number is a slice of the text.
    Some(number.as_ptr().addr() - text.as_ptr().addr())
}

/// Returns where the second part of a shortened text begins, a little before the value at the offset `place`.
fn start_of_lead(text: &str, place: usize) -> usize {
    /// How many bytes before the value are kept at most, apart from a split character.
    const LEAD_BYTES: usize = 30;
    let start = text.floor_char_boundary(place - LEAD_BYTES);
    // Begin the second part at a space, if there is one before the value.
    text[start..place].find(' ').map_or(start, |space| start + space)
}

/// Gives each answer the values of its request, and makes the answer to a routine request routine.
pub(super) fn connect_answers(messages: &mut [Message]) {
    // The position of each request, by its sender, its receiver and its number.
    let mut requests: HashMap<(u16, u16, u64), usize> = HashMap::new();
    for at in 0..messages.len() {
        let Message { from, to, content: Content { asks, answers, .. }, .. } = messages[at];
        if let Some(&request) = answers.and_then(|number| requests.get(&(to, from, number))) {
            let request = messages[request].content.clone();
            inherit(&mut messages[at].content, request);
        }
        if let Some(number) = asks {
            requests.insert((from, to, number), at);
        }
    }
}

/// Adds the last values of a request to its answer. An ordinary answer also takes the weight of the request.
fn inherit(answer: &mut Content, request: Content) {
    let Content { values, weight, .. } = request;
    answer.values.retain(|value| !values.contains(value));
    answer.values.extend(values.into_iter().rev().take(2 * VALUES));
    if answer.weight == Weight::Ordinary {
        answer.weight = weight;
    }
}

/// Returns the positions of the messages, the most important first.
fn by_importance(messages: &[Message], proof: &[String], anchors: &[u64]) -> Vec<usize> {
    // On each link, a value of the proof promotes only `REPEATS` delivered messages, and as many undelivered ones.
    let mut seen: HashMap<(&str, u16, u16, bool), usize> = HashMap::new();
    let mut order = Vec::new();
    for (at, Message { from, to, content, fate, sent, .. }) in messages.iter().enumerate() {
        let mut has_proof_value = false;
        for value in content.values.iter().filter(|value| proof.contains(value)) {
            let count = seen.entry((value, *from, *to, *fate == Fate::Delivered)).or_default();
            *count += 1;
            has_proof_value |= *count <= REPEATS;
        }
        let anchor_distance = distance(anchors, sent.0);
        let rank = match content.weight {
            _ if has_proof_value => (0, anchor_distance),
            Weight::Notable => (1, anchor_distance),
            Weight::Ordinary => (2, anchor_distance),
            Weight::Routine => (2, anchor_distance.saturating_mul(ROUTINE_PENALTY)),
        };
        order.push((rank, at));
    }
    order.sort_unstable();
    order.into_iter().map(|(_, at)| at).collect()
}

/// Returns the messages that fit the budget, in their order. Each counts those that are left out before it.
///
/// `proof` has the values of the proof, and `anchors` the times of its operations and of the faults.
pub(super) fn choose(messages: Vec<Message>, proof: &[String], anchors: &[u64]) -> Vec<Message> {
    let mut is_kept = vec![false; messages.len()];
    let mut bytes = 0;
    for at in by_importance(&messages, proof, anchors) {
        bytes += serde_json::to_string(&messages[at]).map_or(0, |line| line.len());
        if bytes > BUDGET_BYTES {
            break;
        }
        is_kept[at] = true;
    }
    let mut kept = Vec::new();
    let mut skipped = 0;
    for (message, is_kept) in messages.into_iter().zip(is_kept) {
        // Messages that were left out before this step still count.
        skipped += message.skipped;
        if is_kept {
            kept.push(Message { skipped: std::mem::take(&mut skipped), ..message });
        } else {
            skipped += 1;
        }
    }
    kept
}
