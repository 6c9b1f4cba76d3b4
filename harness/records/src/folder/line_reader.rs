//! Splits any input into lines, in bounded memory.
//!
//! A file that grows by lines can end in gigabytes without a newline, such as the zeros that a power loss leaves.

use history::LONGEST_LINE_BYTES;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;

const BUFFER_BYTES: usize = 64 << 10;
/// How much of a line of a log is searched at a time.
pub const PIECE_BYTES: u64 = 1 << 20;

/// One line of the input.
#[derive(Debug, Default)]
pub struct Line {
    /// The number of the line, from 1.
    pub number: u64,
    /// How many bytes precede the line.
    pub offset: u64,
    /// The length of the whole line, without the newline.
    pub length: u64,
    /// The line without its newline. Of a line above the limit, only the start.
    pub bytes: Vec<u8>,
    /// Only the last line can lack its newline.
    pub has_newline: bool,
}

impl Line {
    /// Returns whether `bytes` is only the start of the line.
    pub fn is_shortened(&self) -> bool {
        (self.bytes.len() as u64) < self.length
    }

    /// Returns the offset of the next line.
    pub fn end(&self) -> u64 {
        self.offset + self.length + u64::from(self.has_newline)
    }
}

/// Reads lines of any length, and keeps at most [`LONGEST_LINE_BYTES`] of each.
pub(crate) struct LineReader<R = BufReader<File>> {
    input: R,
    /// Moves the input past zeros that need not be read, and returns their number.
    skip_hole: fn(&mut R) -> u64,
    line: Line,
}

impl LineReader {
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let input = BufReader::with_capacity(BUFFER_BYTES, File::open(path)?);
        Ok(Self { skip_hole, ..Self::new(input) })
    }
}

impl<R: BufRead> LineReader<R> {
    pub(crate) fn new(input: R) -> Self {
        Self { input, skip_hole: |_| 0, line: Line::default() }
    }

    /// Returns the next line, or `None` at the end of the input.
    pub(crate) fn next_line(&mut self) -> io::Result<Option<&Line>> {
        let line = &mut self.line;
        line.offset = line.end();
        line.number += 1;
        line.length = 0;
        line.bytes.clear();
        line.has_newline = false;

        loop {
            // Once a part of the line is missing, the rest only counts for the length.
            let is_kept = !line.is_shortened() && line.length < LONGEST_LINE_BYTES;
            let mut buffer = match self.input.fill_buf() {
                Ok([]) => return Ok((line.length > 0).then_some(&self.line)),
                Ok(buffer) => buffer,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => return Err(error),
            };
            let start = buffer;
            let taken = buffer.skip_until(b'\n')?;
            let part = start[..taken].strip_suffix(b"\n").unwrap_or(start);
            let ends_in_zero = part.last() == Some(&0);

            if is_kept {
                let room = (LONGEST_LINE_BYTES - line.length) as usize;
                line.bytes.extend_from_slice(&part[..part.len().min(room)]);
            }
            line.length += part.len() as u64;
            line.has_newline = part.len() < taken;
            self.input.consume(taken);

            if line.has_newline {
                return Ok(Some(&self.line));
            }
            // A zero at the end of the buffer may be the start of a hole in a sparse file.
            if ends_in_zero {
                line.length += (self.skip_hole)(&mut self.input);
            }
        }
    }

    /// Returns the line that was read last.
    pub(crate) fn line(&self) -> &Line {
        &self.line
    }
}

/// Splits a log as [`BufRead::split`] does. A line above [`PIECE_BYTES`] comes in pieces, so that a search sees all of it.
pub fn log_lines(mut log: impl BufRead) -> impl Iterator<Item = io::Result<Vec<u8>>> {
    std::iter::from_fn(move || (&mut log).take(PIECE_BYTES).split(b'\n').next())
}

/// Skips a hole in a sparse file. The buffer of `input` must be empty. Zeros that were really written are not skipped.
#[cfg(target_os = "linux")]
fn skip_hole(input: &mut BufReader<File>) -> u64 {
    use nix::errno::Errno;
    use nix::unistd::{Whence, lseek};

    let file = input.get_ref();
    let seek = || {
        // The file may grow, so its length is taken before the search.
        let length = file.metadata().ok()?.len().try_into().ok()?;
        let start = lseek(file, 0, Whence::SeekCur).ok()?;
        let end = match lseek(file, start, Whence::SeekData) {
            Err(Errno::ENXIO) => lseek(file, start.max(length), Whence::SeekSet),
            found => found,
        };
        u64::try_from(end.ok()? - start).ok()
    };
    seek().unwrap_or(0)
}

#[cfg(not(target_os = "linux"))]
fn skip_hole(_: &mut BufReader<File>) -> u64 {
    0
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::FileExt;

    /// Returns the offset, the length, the number of kept bytes and the newline of each line.
    fn shapes(mut reader: LineReader<impl BufRead>) -> Vec<(u64, u64, usize, bool)> {
        let shape = |line: &Line| (line.offset, line.length, line.bytes.len(), line.has_newline);
        std::iter::from_fn(|| reader.next_line().unwrap().map(shape)).collect()
    }

    #[test]
    fn lines_do_not_depend_on_the_size_of_the_buffer() {
        for capacity in 1..10 {
            let input = BufReader::with_capacity(capacity, &b"ab\n\n\0\0c\nde"[..]);
            let mut reader = LineReader::new(input);
            let next = || reader.next_line().unwrap().map(|line| line.bytes.clone());
            let lines = Vec::from_iter(std::iter::from_fn(next));
            assert_eq!(lines, [&b"ab"[..], b"", b"\0\0c", b"de"], "capacity {capacity}");
        }
    }

    #[test]
    fn a_long_line_is_kept_up_to_the_limit() {
        const LIMIT: u64 = LONGEST_LINE_BYTES;
        let input = io::repeat(b'x').take(LIMIT + 5).chain(&b"\nab"[..]);
        // Each shape has the offset, the whole length, the length that is kept, and whether a newline follows.
        assert_eq!(
            shapes(LineReader::new(BufReader::new(input))),
            [(0, LIMIT + 5, LIMIT as usize, true), (LIMIT + 6, 2, 2, false)]
        );
    }

    #[test]
    fn a_long_line_of_a_log_comes_in_pieces() {
        let log = io::repeat(0).take(PIECE_BYTES).chain(&b"panic\nend"[..]);
        let lengths = log_lines(BufReader::new(log)).map(|line| line.unwrap().len() as u64);
        assert_eq!(
            Vec::from_iter(lengths),
            [PIECE_BYTES, 5, 3],
            "the first line is split after one piece, which leaves `panic`"
        );
    }

    /// Reading these zeros would take minutes.
    #[cfg(target_os = "linux")]
    #[test]
    fn holes_are_counted_and_not_read() {
        const HOLE: u64 = 500 << 30;
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().write_all_at(b"\nab\n", HOLE).unwrap();
        file.as_file().set_len(2 * HOLE).unwrap();

        let shapes = shapes(LineReader::open(file.path()).unwrap());
        let places = Vec::from_iter(shapes.iter().map(|(offset, length, ..)| (*offset, *length)));
        // The file is a hole, `\nab\n`, and a second hole that is shorter by these four bytes.
        assert_eq!(places, [(0, HOLE), (HOLE + 1, 2), (HOLE + 4, HOLE - 4)]);
        // The bound is generous: only the zeros that were read before a hole was skipped are kept.
        assert!(shapes.iter().all(|(_, _, kept, _)| *kept < 4 << 20), "{shapes:?}");
    }
}
