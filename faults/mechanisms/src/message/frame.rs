//! Splits the data of a call into gRPC messages.
//!
//! Each message consists of a one-byte compression flag, a four-byte big-endian length, and the payload. This file
//! parses only that framing. A message longer than [`MESSAGE_LIMIT_BYTES`] is not reassembled: its
//! bytes are forwarded as they arrive, like non-gRPC data.

use bytes::{Bytes, BytesMut};

/// The size limit for messages that are reassembled, in bytes. It also limits how much a [`Framer`] buffers.
pub(super) const MESSAGE_LIMIT_BYTES: usize = 1 << 20;
/// The size of the compression flag and the length.
const PREFIX_BYTES: usize = 5;

/// Returns whether these are the headers of a gRPC request or reply.
pub(super) fn is_grpc(headers: &http::HeaderMap) -> bool {
    let kind = headers.get(http::header::CONTENT_TYPE).map(http::HeaderValue::as_bytes);
    kind.is_some_and(|kind| kind.starts_with(b"application/grpc"))
}

/// Returns a message without its prefix, or `None` if it is compressed.
pub(super) fn payload(message: &[u8]) -> Option<&[u8]> {
    let (prefix, payload) = message.split_at_checked(PREFIX_BYTES)?;
    (prefix[0] == 0).then_some(payload)
}

/// A piece of the data, as returned by a [`Framer`].
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Piece {
    /// A complete message, including its prefix.
    Message(Bytes),
    /// Other bytes: a part of a message that is too long, or data that is not gRPC.
    Part(Bytes),
}

impl Piece {
    /// Returns the bytes of a complete message.
    pub(super) fn message(&self) -> Option<&[u8]> {
        match self {
            Self::Message(bytes) => Some(bytes),
            Self::Part(_) => None,
        }
    }
}

/// Splits data into messages. Concatenating the pieces gives exactly the input.
#[derive(Debug, Default)]
pub(super) struct Framer {
    buffer: BytesMut,
    /// How many bytes of the current oversized message have not been passed on yet.
    passing: usize,
    /// Whether the data is not gRPC.
    raw: bool,
}

impl Framer {
    /// Creates a framer for a call with these headers.
    pub(super) fn of(headers: &http::HeaderMap) -> Self {
        Self { raw: !is_grpc(headers), ..Self::default() }
    }

    /// Adds received data.
    pub(super) fn push(&mut self, data: &[u8]) {
        self.buffer.extend_from_slice(data);
    }

    /// Returns the next complete piece, if there is one.
    pub(super) fn next(&mut self) -> Option<Piece> {
        // Data that is not gRPC (`raw`) and the remaining bytes of an oversized message (`passing`)
        // go on as they come.
        if self.raw || self.passing > 0 {
            let all = self.buffer.len();
            let length = if self.raw { all } else { self.passing.min(all) };
            self.passing = self.passing.saturating_sub(length);
            return (length > 0).then(|| Piece::Part(self.buffer.split_to(length).freeze()));
        }
        let length: [u8; 4] = self.buffer.get(1..PREFIX_BYTES)?.try_into().ok()?;
        let whole = PREFIX_BYTES + usize::try_from(u32::from_be_bytes(length)).ok()?;
        if whole > MESSAGE_LIMIT_BYTES {
            self.passing = whole;
            return self.next();
        }
        (self.buffer.len() >= whole).then(|| Piece::Message(self.buffer.split_to(whole).freeze()))
    }

    /// Returns whether some parts of a message have been returned, and others are yet to come.
    pub(super) fn is_within_oversized_message(&self) -> bool {
        self.passing > 0
    }

    /// Returns the remaining bytes. Empty unless the data ended in the middle of a message.
    pub(super) fn rest(&mut self) -> Bytes {
        self.buffer.split().freeze()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::HeaderMap;

    fn grpc() -> Framer {
        let mut headers = HeaderMap::new();
        headers.insert("content-type", "application/grpc+proto".parse().unwrap());
        Framer::of(&headers)
    }

    fn message(length: usize) -> Vec<u8> {
        let mut bytes = vec![0];
        bytes.extend(u32::try_from(length).unwrap().to_be_bytes());
        bytes.extend((0..length).map(|at| u8::try_from(at % 251).unwrap()));
        bytes
    }

    #[test]
    fn messages_come_out_whole_however_the_data_is_sliced() {
        let lengths = [0, 1, 300, MESSAGE_LIMIT_BYTES + 7, 2, MESSAGE_LIMIT_BYTES - 5];
        let data: Vec<u8> = lengths.iter().flat_map(|&length| message(length)).collect();
        for slice in [1, 3, 16_384, data.len()] {
            let mut framer = grpc();
            let mut all = Vec::new();
            let mut whole = Vec::new();

            for part in data.chunks(slice) {
                framer.push(part);
                while let Some(piece) = framer.next() {
                    let (Piece::Message(bytes) | Piece::Part(bytes)) = &piece;
                    all.extend_from_slice(bytes);
                    if let Piece::Message(bytes) = piece {
                        whole.push(bytes.len() - PREFIX_BYTES);
                    }
                }
            }

            assert!(all == data, "slices of {slice}");
            // The oversized message is missing here, because it comes out in parts.
            assert_eq!(whole, [0, 1, 300, 2, MESSAGE_LIMIT_BYTES - 5], "slices of {slice}");
            assert!(framer.rest().is_empty());
        }
    }

    #[test]
    fn what_is_cut_off_and_what_is_no_grpc_is_passed_on_as_it_is() {
        let mut framer = grpc();
        framer.push(&message(10)[..8]);
        assert_eq!(framer.next(), None, "the message is incomplete");
        assert_eq!(framer.rest(), message(10)[..8]);

        // Without the headers of gRPC, the data is not split into messages.
        let mut raw = Framer::of(&HeaderMap::new());
        raw.push(b"abc");
        assert_eq!(raw.next(), Some(Piece::Part(Bytes::from_static(b"abc"))));
    }
}
