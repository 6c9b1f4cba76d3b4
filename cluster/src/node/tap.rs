//! Lets the program around a node watch the messages between nodes.
//!
//! Like a logger, the tap is set once for the process. It gets each message as bytes, which are the same at the sender
//! and at the receiver, and which [`decode`] reads. Requests that a follower forwards do not pass the tap.

use std::sync::OnceLock;

use bytes::Bytes;
use prost::Message as _;

use super::wire;
use crate::proto::{self, Envelope, SnapshotOffer, envelope::Body};
use crate::raft::{Message, NodeId, Position, Term};

/// How many bytes of commands are kept of one append. Later entries get an empty command.
const COMMAND_BYTES: usize = 8 << 10;
/// How many entries are kept of one append. The last one is always among them.
const ENTRIES: usize = 256;
/// The first byte of an encoded [`Envelope`].
const ENVELOPE: u8 = 0;
/// The first byte of an encoded [`SnapshotOffer`].
const SNAPSHOT: u8 = 1;

/// Gets the step, the sender, the receiver and the bytes of a message. It runs on the node's thread, so it must be quick.
pub type Tap = fn(Step, NodeId, NodeId, &[u8]);

static TAP: OnceLock<Tap> = OnceLock::new();

/// What has happened to a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// This node has queued the message for its receiver.
    Sent,
    /// The message has reached this node.
    Delivered,
    /// This node has dropped its message, because the queue was full.
    Dropped,
}

/// A message that has passed the tap.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Tapped {
    /// A Raft message or a notice. A long append is shortened.
    Envelope(Envelope),
    /// A snapshot, of which only the nodes, the term and the last position are kept.
    Snapshot(SnapshotOffer),
}

/// Sets the tap of this process, unless it has one.
pub fn install(tap: Tap) {
    TAP.get_or_init(|| tap);
}

/// Decodes the bytes that the tap got.
pub fn decode(bytes: &[u8]) -> Option<Tapped> {
    match bytes.split_first()? {
        (&ENVELOPE, rest) => Envelope::decode(rest).ok().map(Tapped::Envelope),
        (&SNAPSHOT, rest) => SnapshotOffer::decode(rest).ok().map(Tapped::Snapshot),
        _ => None,
    }
}

pub(super) fn envelope(step: Step, envelope: &Envelope) {
    if let Some(tap) = TAP.get()
        && !matches!(envelope.body, Some(Body::Hello(_)))
    {
        tap(step, envelope.from, envelope.to, &encode_envelope(envelope));
    }
}

pub(super) fn is_installed() -> bool {
    TAP.get().is_some()
}

/// Shows a message that goes through a relay, at its first sender or its last receiver.
pub(super) fn relayed(step: Step, message: &Message) {
    if is_installed() {
        envelope(step, &wire::encode(0, message.clone()));
    }
}

pub(super) fn snapshot(step: Step, from: NodeId, to: NodeId, term: Term, last: Position) {
    let Some(tap) = TAP.get() else { return };
    let last = Some(proto::Position { term: last.term, index: last.index });
    let offer = SnapshotOffer { from, to, term, last, ..SnapshotOffer::default() };
    tap(step, from, to, &encode(SNAPSHOT, &offer));
}

/// Encodes a message for the tap. An append is shortened if it is large or has a configuration.
fn encode_envelope(envelope: &Envelope) -> Vec<u8> {
    let is_plain = |append: &proto::Append| {
        append.entries.len() <= ENTRIES
            && append.entries.iter().all(|entry| entry.configuration.is_none())
            && append.entries.iter().flat_map(|entry| &entry.command).map(Bytes::len).sum::<usize>()
                <= COMMAND_BYTES
    };
    match &envelope.body {
        Some(Body::Append(append)) if !is_plain(append) => {
            let body = Some(Body::Append(shorten(append)));
            encode(ENVELOPE, &Envelope { body, ..*envelope })
        }
        _ => encode(ENVELOPE, envelope),
    }
}

/// Cuts an append down to [`ENTRIES`] entries and [`COMMAND_BYTES`], and removes all addresses.
fn shorten(append: &proto::Append) -> proto::Append {
    let (first, rest) = append.entries.split_at(append.entries.len().min(ENTRIES - 1));
    let mut entries: Vec<_> = first.iter().chain(rest.last()).cloned().collect();
    let mut bytes = 0;
    for entry in &mut entries {
        bytes += entry.command.as_ref().map_or(0, Bytes::len);
        if bytes > COMMAND_BYTES
            && let Some(command) = &mut entry.command
        {
            command.clear();
        }
        // The order of a hash map differs between the sender and the receiver.
        entry.configuration.iter_mut().for_each(|members| members.addresses.clear());
    }
    proto::Append { entries, ..*append }
}

fn encode(kind: u8, message: &impl prost::Message) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(1 + message.encoded_len());
    bytes.push(kind);
    // Encoding into a vector cannot fail.
    message.encode(&mut bytes).ok();
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tapped_append_is_bounded_and_keeps_its_last_entry() {
        let command = Some(Bytes::from(vec![7; 1000]));
        let entry = |index| proto::Entry { index, command: command.clone(), ..Default::default() };
        let append =
            proto::Append { entries: (1..=900).map(entry).collect(), ..Default::default() };
        let envelope = Envelope { body: Some(Body::Append(append)), ..Default::default() };

        let bytes = encode_envelope(&envelope);
        // The commands have their limit, and the rest of the entries takes less than that.
        assert!(bytes.len() < 2 * COMMAND_BYTES, "{}", bytes.len());

        let Some(Tapped::Envelope(Envelope { body: Some(Body::Append(kept)), .. })) =
            decode(&bytes)
        else {
            panic!("it is no append")
        };
        assert_eq!((&kept.entries[0], kept.entries[ENTRIES - 1].index), (&entry(1), 900));
    }
}
