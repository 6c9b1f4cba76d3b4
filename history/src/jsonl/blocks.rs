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

/// The remaining input, to be split into blocks.
pub(super) struct Blocks<R> {
    input: R,
    size: usize,
    /// The incomplete line carried over from the previous block.
    incomplete_line: Vec<u8>,
    returned: Option<Block>,
    ended: bool,
}

impl<R: Read> Blocks<R> {
    /// Splits `input` into blocks of about `size` bytes.
    pub(super) fn new(input: R, size: usize) -> Self {
        Self { input, size, incomplete_line: Vec::new(), returned: None, ended: false }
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
        if let Some(block) = self.returned.take() {
            return Some(block);
        }
        if self.ended {
            return None;
        }
        let longest = LONGEST_LINE_BYTES as usize;
        let mut length = self.incomplete_line.len();
        bytes.resize(bytes.len().max(length), 0);
        bytes[..length].copy_from_slice(&self.incomplete_line);
        self.incomplete_line.clear();
        loop {
            let target = (length + self.size).min(longest);
            if bytes.len() < target {
                bytes.resize(target, 0);
            }
            let (read, failure) = fill(&mut self.input, &mut bytes[length..target]);
            let newline = bytes[length..length + read].iter().rposition(|byte| *byte == b'\n');
            let whole = newline.map(|at| length + at + 1);
            let short = length + read < target;
            length += read;
            let rest = whole.unwrap_or(0)..length;
            let end = match failure {
                Some(error) => Some(InputEnd::Failed(error)),
                None if short => Some(InputEnd::Input(bytes[rest.clone()].to_vec())),
                None if whole.is_none() && length >= longest => Some(InputEnd::LongLine),
                None if whole.is_none() => continue,
                None => None,
            };
            self.ended = end.is_some();
            self.incomplete_line.extend_from_slice(&bytes[rest]);
            return Some(Block { bytes, start: 0, whole: whole.unwrap_or(0), end });
        }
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
