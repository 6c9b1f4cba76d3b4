//! Splits the input into blocks of whole lines.
//!
//! Each thread parses one block at a time. Blocks are split at newlines. Lines are limited to
//! [`LONGEST_LINE_BYTES`], which also bounds the size of a block. A file without newlines is
//! therefore refused before it is fully in memory.

use super::LONGEST_LINE_BYTES;
use std::io::{self, Read};

/// The reason why there are no more lines.
#[derive(Debug)]
pub(super) enum InputEnd {
    /// The end of the input. Holds the last line if it has no newline.
    Input(Vec<u8>),
    /// Reading the input failed.
    Failed(io::Error),
    /// The next line exceeds the maximum length.
    LongLine,
}

/// A block of whole lines.
pub(super) struct Block {
    /// The buffer that holds the lines. Bytes after `whole` are unspecified.
    pub(super) bytes: Vec<u8>,
    /// The offset of the first line.
    pub(super) start: usize,
    /// The offset after the last line.
    pub(super) whole: usize,
    /// The reason why there are no more blocks, or `None` if there are more.
    pub(super) end: Option<InputEnd>,
}

impl Block {
    pub(super) fn lines(&self) -> &[u8] {
        &self.bytes[self.start..self.whole]
    }
}

/// An input that is split into blocks of whole lines.
pub struct LineBlocks<R> {
    input: R,
    size: usize,
    /// The incomplete line carried over from the previous block.
    incomplete_line: Vec<u8>,
    returned: Option<Block>,
    ended: bool,
}

impl<R: Read> LineBlocks<R> {
    /// Splits `input` into blocks of about `size` bytes.
    pub fn new(input: R, size: usize) -> Self {
        Self { input, size: size.max(1), incomplete_line: Vec::new(), returned: None, ended: false }
    }

    /// Returns the next lines, and whether they are the last ones. The very last line may lack its newline. The text
    /// reuses `buffer`. Returns `None` if reading fails, a line is too long, or the input is not UTF-8.
    pub fn next_text(&mut self, buffer: String) -> Option<(String, bool)> {
        let Some(Block { mut bytes, whole, end, .. }) = self.next(buffer.into_bytes()) else {
            return Some((String::new(), true));
        };
        // `whole` is the length of the complete lines, and `end` says why no block follows.
        bytes.truncate(whole);
        match &end {
            None => {}
            Some(InputEnd::Input(_)) => bytes.append(&mut self.incomplete_line),
            Some(InputEnd::Failed(_) | InputEnd::LongLine) => return None,
        }
        Some((String::from_utf8(bytes).ok()?, end.is_some()))
    }

    /// Puts back the end of the latest text. The next text begins with it. It counts towards the length of a line.
    pub fn unread(&mut self, text: &str) {
        self.incomplete_line = [text.as_bytes(), &self.incomplete_line].concat();
        self.ended = false;
    }

    /// Puts back a block that was only partly used. [`Self::next`] returns it again.
    pub(super) fn put_back(&mut self, block: Block) {
        self.returned = Some(block);
    }

    /// Ends the input: no more blocks follow.
    pub(super) fn stop(&mut self) {
        self.ended = true;
        self.returned = None;
    }

    /// Returns the next block, or `None` at the end. The block reuses the buffer `bytes`.
    pub(super) fn next(&mut self, mut bytes: Vec<u8>) -> Option<Block> {
        // A block that was handed to `put_back` comes first.
        if let Some(block) = self.returned.take() {
            return Some(block);
        }
        if self.ended {
            return None;
        }
        let length = self.incomplete_line.len();
        grow(&mut bytes, length);
        bytes[..length].copy_from_slice(&self.incomplete_line);
        self.incomplete_line.clear();
        Some(self.read_block(bytes, length))
    }

    /// Reads on after the first `length` of `bytes`, until they hold a whole line or the input ends.
    fn read_block(&mut self, mut bytes: Vec<u8>, mut length: usize) -> Block {
        let longest = LONGEST_LINE_BYTES as usize;
        loop {
            // Read at least a block's size. Within a long line, double the length, up to the limit for a line.
            let read_size = self.size.max(length);
            let wanted_length = (length + read_size).min(longest).max(length);
            grow(&mut bytes, wanted_length);
            let (read, failure) = fill(&mut self.input, &mut bytes[length..wanted_length]);

            let last_newline = bytes[length..length + read].iter().rposition(|byte| *byte == b'\n');
            // The length of the whole lines. The bytes after them begin the next block.
            let whole = last_newline.map_or(0, |at| length + at + 1);
            length += read;
            let is_input_over = length < wanted_length;
            let rest = &bytes[whole..length];

            let end = match failure {
                Some(error) => Some(InputEnd::Failed(error)),
                None if is_input_over => Some(InputEnd::Input(rest.to_vec())),
                None if last_newline.is_some() => None,
                None if length >= longest => Some(InputEnd::LongLine),
                // The first line is not complete yet.
                None => continue,
            };
            self.ended = end.is_some();
            self.incomplete_line.extend_from_slice(rest);
            return Block { bytes, start: 0, whole, end };
        }
    }
}

/// Makes `bytes` at least `length` long. A new buffer is allocated as zeros, so a small input touches few of its pages.
fn grow(bytes: &mut Vec<u8>, length: usize) {
    if bytes.capacity() < length {
        // Later blocks are a little longer, because they begin with the rest of the previous one.
        let mut larger = vec![0; length + length / 8];
        larger[..bytes.len()].copy_from_slice(bytes);
        larger.truncate(length);
        *bytes = larger;
    } else if bytes.len() < length {
        bytes.resize(length, 0);
    }
}

/// Reads until `bytes` is full or the input ends. Returns the number of bytes read, and the I/O
/// error if there was one.
fn fill(input: &mut impl Read, bytes: &mut [u8]) -> (usize, Option<io::Error>) {
    let mut length = 0;
    while length < bytes.len() {
        match input.read(&mut bytes[length..]) {
            Ok(0) => break,
            Ok(read) => length += read,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return (length, Some(error)),
        }
    }
    (length, None)
}
