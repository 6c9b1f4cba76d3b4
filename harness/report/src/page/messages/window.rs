//! Cuts the rings of all nodes down to the messages around the first failure.

use super::choice;
use super::fates::{Records, SentMessage};
use crate::terminal::status::thousands;
use faults::Receipt;
use history::{Nanos, NodeId};
use records::messages::{Content, Fate, Message, MessageWindow, SERVICES, numbers, ring};
use records::{ResultsError, RunFolder, write_text};
use serde_json::json;
use verdict::explanation::Scene;
use verdict::{VerdictDocument, Violation};

const MILLISECOND: u64 = 1_000_000;
/// How much earlier than the scene the window begins.
const MARGIN_BEFORE: u64 = 500 * MILLISECOND;
/// How much later than the scene the window ends.
const MARGIN_AFTER: u64 = 100 * MILLISECOND;
/// How much of a stall is enough to show which messages repeat.
const LONGEST_STALL: u64 = 5_000 * MILLISECOND;
/// How long before and after the window records are read, to pair messages that were long on their way.
const SEARCH: u64 = 10_000 * MILLISECOND;
/// A message that arrived sooner was sent after its link was released, and before the receipt says so.
const SHORTEST_HOLD: u64 = 5 * MILLISECOND;
/// How many messages are decoded.
const MAX_DECODED: usize = 60_000;
/// How many bytes of messages are decoded.
const MAX_DECODED_BYTES: usize = 16 << 20;
/// How many values are followed by default.
const FOLLOWED: usize = 3;

/// How the messages of a run were recorded.
#[derive(Clone, Copy, Debug)]
pub struct MessageRecording {
    pub nodes: u16,
    /// The machine's time at the start of the run.
    pub origin: u64,
    /// The time of the run at which the rings are read.
    pub now: Nanos,
    pub describe: fn(&[u8]) -> Content,
    /// How the names of nodes in messages differ from those in the report, if they do.
    pub names: Option<&'static str>,
}

/// The time around a failure, and what a reader looks for in it.
#[derive(Debug)]
pub struct Focus {
    pub(super) from: u64,
    pub(super) failure: u64,
    /// How much of a stall that begins at `failure` is kept.
    pub(super) stall: u64,
    /// The sorted times of the proof's operations, the faults and the failure.
    pub(super) anchors: Vec<u64>,
    pub(super) values: Vec<String>,
    pub(super) receipts: Vec<Receipt>,
}

/// Writes `messages.jsonl` from the rings.
pub fn write_window(
    folder: &RunFolder,
    recording: MessageRecording,
    focus: &Focus,
) -> Result<(), ResultsError> {
    let searched = focus.from.saturating_sub(SEARCH)..=focus.to() + SEARCH;
    let mut records = Records::default();
    let mut gaps = Vec::new();
    let since_start = |time: u64| time.saturating_sub(recording.origin);

    for node in 1..=recording.nodes {
        // `read` calls the closure for each record, and returns the periods that the ring lacks.
        let missing = ring::read(&folder.node_ring(NodeId(node)), |record| {
            let time = since_start(record.time);
            if searched.contains(&time) {
                records.add(ring::RingRecord { time, ..record });
            }
        });
        gaps.extend(
            missing.into_iter().map(|(from, to)| (node, since_start(from), since_start(to))),
        );
    }

    let end = recording.now.0.min(*searched.end());
    let (window, messages) = cut(records, &gaps, end, recording, focus);

    let mut text = format!("{}\n", json!(window));
    for message in &messages {
        text += &format!("{}\n", json!(message));
    }
    write_text(&folder.messages(), &text)
}

impl Focus {
    /// Chooses the period whose messages are shown, and the *anchors*: the times near which messages matter most. These are
    /// the failure, the starts and ends of the first violation's operations, and those of the faults leading up to it.
    pub fn new(verdict: &VerdictDocument, scene: &Scene, receipts: Vec<Receipt>) -> Self {
        let violation = verdict.violations().next();
        let failure = scene.to.0;
        let mut anchors = vec![failure];
        for row in violation.iter().flat_map(|violation| &violation.operations) {
            anchors.push(row.invoked.0);
            anchors.extend(row.completed.map(|time| time.0));
        }
        let earliest = anchors.iter().copied().fold(scene.from.0, u64::min);
        let from = earliest.saturating_sub(MARGIN_BEFORE);
        for receipt in &receipts {
            for Nanos(time) in [receipt.in_effect, receipt.healed].into_iter().flatten() {
                if (from..failure).contains(&time) {
                    anchors.push(time);
                }
            }
        }
        anchors.sort_unstable();
        let values = violation.map(proof_values).unwrap_or_default();
        let stall = (scene.until.0 - failure).min(LONGEST_STALL);
        Self { from, failure, stall, anchors, values, receipts }
    }

    fn to(&self) -> u64 {
        self.failure + self.stall + MARGIN_AFTER
    }

    /// Returns the class of the fault that held the link of a message when it was sent.
    fn holder(&self, sent: &SentMessage) -> Option<String> {
        let has_waited = sent.end.is_none_or(|(_, time)| time >= sent.time + SHORTEST_HOLD);
        if !has_waited {
            return None;
        }
        for receipt in &self.receipts {
            let had_begun = receipt.in_effect.is_some_and(|start| start.0 <= sent.time);
            let was_healed = receipt.healed.is_some_and(|end| end.0 <= sent.time);
            if !had_begun || was_healed {
                continue;
            }
            if receipt.cut.iter().any(|link| link.from.0 == sent.from && link.to.0 == sent.id.to) {
                return Some(receipt.fault.clone());
            }
        }
        None
    }
}

/// Returns the values that the explanation names and the operations have, or else those of the first operations.
fn proof_values(violation: &Violation) -> Vec<String> {
    let texts = violation.operations.iter().map(|row| row.text.as_str());
    let headline = violation.explanation.as_ref().map_or("", |explanation| &explanation.headline);
    let in_operations: Vec<&str> = texts.flat_map(values_in).collect();
    let in_headline: Vec<&str> =
        values_in(headline).filter(|value| in_operations.contains(value)).collect();
    let candidates = if in_headline.is_empty() { in_operations } else { in_headline };
    let mut values: Vec<String> = Vec::new();
    for value in candidates {
        if values.len() < FOLLOWED && !values.iter().any(|followed| followed == value) {
            values.push(value.to_owned());
        }
    }
    values
}

/// Returns the numbers of a text, except those that follow the word `key`.
pub(super) fn values_in(text: &str) -> impl Iterator<Item = &str> {
    let before = |number: &str| &text[..number.as_ptr().addr() - text.as_ptr().addr()];
    numbers(text).filter(move |number| !before(number).ends_with("key "))
}

/// Returns the window and its messages. `gaps` are the periods for which a node lacks records, as
/// `(node, from, to)`. All records end at `end`.
pub(super) fn cut(
    records: Records,
    gaps: &[(u16, u64, u64)],
    end: u64,
    recording: MessageRecording,
    focus: &Focus,
) -> (MessageWindow, Vec<Message>) {
    let mut sent = records.pair();
    sent.retain(|message| (focus.from..=focus.to()).contains(&message.time));
    let mut messages = decode(&sent, gaps, end, recording, focus);
    choice::connect_answers(&mut messages);
    let messages = choice::choose(messages, &focus.values, &focus.anchors);

    let mut notes = notes(focus, gaps, sent.len(), messages.len());
    notes.extend(recording.names.map(|names| format!("Lanes have the report's names: {names}.")));
    let window = MessageWindow {
        // This field is the format version.
        messages: 1,
        nodes: recording.nodes,
        from: Nanos(focus.from),
        to: Nanos(focus.to()),
        failure: Nanos(focus.failure),
        total: sent.len() as u64,
        values: focus.values.clone(),
        notes,
    };
    (window, messages)
}

/// Decodes the messages nearest to the anchors, as many as the limits allow. Each counts those left out before it.
/// `gaps` and `end` are as for [`cut`].
fn decode(
    sent: &[SentMessage],
    gaps: &[(u16, u64, u64)],
    end: u64,
    recording: MessageRecording,
    focus: &Focus,
) -> Vec<Message> {
    let mut messages = Vec::new();
    let distance_limit = reach(sent, &focus.anchors);
    let mut skipped = 0;
    for message in sent {
        if choice::distance(&focus.anchors, message.time) >= distance_limit {
            skipped += 1;
            continue;
        }

        let mut content = (recording.describe)(&message.content);
        choice::shorten(&mut content, &focus.values);
        let (fate, ended) = message.end.unwrap_or_else(|| absence(message, gaps, end));
        messages.push(Message {
            sent: Nanos(message.time),
            from: message.from,
            to: message.id.to,
            content,
            fate,
            ended: Nanos(ended),
            is_unsure: message.is_unsure,
            held: focus.holder(message),
            skipped: std::mem::take(&mut skipped),
        });
    }
    messages
}

/// Returns the distance from the anchors below which messages are decoded.
fn reach(sent: &[SentMessage], anchors: &[u64]) -> u64 {
    let mut sizes: Vec<(u64, usize)> = sent
        .iter()
        .map(|message| (choice::distance(anchors, message.time), message.content.len()))
        .collect();
    sizes.sort_unstable();
    let mut bytes = 0;
    for (count, (distance, size)) in sizes.into_iter().enumerate() {
        bytes += size;
        if count >= MAX_DECODED || bytes > MAX_DECODED_BYTES {
            return distance;
        }
    }
    u64::MAX
}

/// Says how long the receiver's record shows that a message did not arrive.
fn absence(sent: &SentMessage, gaps: &[(u16, u64, u64)], end: u64) -> (Fate, u64) {
    let later = gaps.iter().filter(|(node, _, to)| *node == sent.id.to && *to > sent.time);
    let until = later.map(|(_, from, _)| *from).fold(end, u64::min);
    if until <= sent.time || sent.id.to == SERVICES {
        return (Fate::Unobserved, sent.time);
    }
    (Fate::Missing, until)
}

/// Returns sentences about the gaps in the records, and about how many messages were kept.
fn notes(focus: &Focus, gaps: &[(u16, u64, u64)], total: usize, kept: usize) -> Vec<String> {
    let seconds = |time: u64| format!("{:.3} s", time as f64 / 1e9);
    let mut notes = Vec::new();
    for (node, from, to) in
        gaps.iter().filter(|(_, from, to)| *from < focus.to() && *to > focus.from)
    {
        let from = seconds(*from.max(&focus.from));
        let to = seconds(*to.min(&focus.to()));
        notes.push(format!("The record of n{node} lacks the time from {from} to {to}."));
    }

    if !notes.is_empty() {
        notes.push(
            "The record does not cover the whole failure: only the beginning and the end of a long \
             run are kept. With `--fail-fast`, a run ends at its first violation."
                .to_owned(),
        );
    }

    let period = format!("from {} to {}", seconds(focus.from), seconds(focus.to()));
    notes.push(match total {
        0 => format!("No message between nodes was recorded {period}."),
        _ if kept == total => {
            format!("All {} recorded messages {period} are here.", thousands(total as u64))
        }
        _ => format!(
            "Of {} recorded messages {period}, {} are here: first those with a value of the proof, \
             then those of elections and repairs, then those nearest to the operations and faults.",
            thousands(total as u64),
            thousands(kept as u64)
        ),
    });
    notes
}
