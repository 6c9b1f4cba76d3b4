//! Masks a stream, in which a secret may be split between two writes.

use super::{PART_BYTES, Secrets, replace};
use std::io::{self, Write};

/// How much of an unfinished line is held back at most, in bytes.
const LINE_LIMIT_BYTES: usize = 64 << 10;
/// How much of a longer line stays held back. It is enough to recognise a secret that begins before it.
const OVERLAP_BYTES: usize = 1 << 10;

/// Passes on whole lines, and the rest when it is dropped. Without secrets, it holds nothing back.
pub struct MaskedWriter<W: Write> {
    output: W,
    secrets: Secrets,
    held: Vec<u8>,
}

impl<W: Write> MaskedWriter<W> {
    pub fn new(output: W, secrets: Secrets) -> Self {
        Self { output, secrets, held: Vec::new() }
    }

    /// Masks and writes the complete lines, and holds back the rest. Of a very long line, only the end is held back,
    /// because a secret may begin there.
    pub fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.secrets.is_empty() {
            return self.output.write_all(bytes);
        }
        self.held.extend_from_slice(bytes);
        let line_end = bytes.iter().rposition(|byte| *byte == b'\n');
        match line_end {
            Some(at) => {
                let unfinished_bytes = bytes.len() - at - 1;
                self.pass_on(self.held.len() - unfinished_bytes)
            }
            None if self.held.len() > LINE_LIMIT_BYTES => {
                self.pass_on(self.held.len() - OVERLAP_BYTES)
            }
            None => Ok(()),
        }
    }

    /// Ends a stream that was cut with a note. The last bytes are dropped, because they may begin a secret.
    pub fn end_with(&mut self, note: &[u8]) -> io::Result<()> {
        self.pass_on(self.held.len().saturating_sub(PART_BYTES))?;
        self.held.clear();
        self.output.write_all(note)
    }

    /// Writes the first `length` bytes, and the rest of a secret that begins in them.
    fn pass_on(&mut self, length: usize) -> io::Result<()> {
        let found = Vec::from_iter(
            self.secrets
                .find(&self.held, |_| true)
                .take_while(|occurrence| occurrence.start < length),
        );
        let length = found.last().map_or(length, |last| last.end.max(length));
        let masked = replace(&self.held[..length], &found);
        self.held.drain(..length);
        self.output.write_all(&masked)
    }
}

impl<W: Write> Drop for MaskedWriter<W> {
    fn drop(&mut self) {
        // Errors cannot be returned here, and only the end of a log is lost.
        let _ = self.pass_on(self.held.len());
    }
}
