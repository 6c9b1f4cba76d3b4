//! Stops reading a large file when the check reaches its time or memory limit.

use super::memory;
use checker::Halt;
use std::io::{self, Read};

/// How often to check the limits, in bytes read.
const INTERVAL_BYTES: usize = 16 << 20;

/// A reader that fails once a limit is reached.
pub(super) struct LimitedReader<'a, R> {
    input: R,
    memory_bytes: u64,
    stop: &'a (dyn Fn() -> bool + Sync),
    unchecked_bytes: usize,
    /// The limit that was reached.
    pub(super) halt: Option<Halt>,
}

impl<'a, R> LimitedReader<'a, R> {
    pub(super) fn new(input: R, memory_bytes: u64, stop: &'a (dyn Fn() -> bool + Sync)) -> Self {
        Self { input, memory_bytes, stop, unchecked_bytes: 0, halt: None }
    }
}

impl<R: Read> Read for LimitedReader<'_, R> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        if self.unchecked_bytes >= INTERVAL_BYTES {
            self.unchecked_bytes = 0;
            if (self.stop)() {
                self.halt = Some(Halt::Stopped);
            } else if memory::resident().is_some_and(|used| used > self.memory_bytes) {
                self.halt = Some(Halt::Bytes);
            }
        }
        if self.halt.is_some() {
            return Err(io::Error::other("a limit of the check was reached"));
        }
        let count = self.input.read(bytes)?;
        self.unchecked_bytes += count;
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reading_ends_at_either_limit() {
        for (memory_bytes, is_late, halt) in [
            (u64::MAX, false, None),
            (u64::MAX, true, Some(Halt::Stopped)),
            (1, false, Some(Halt::Bytes)),
        ] {
            let (input, stop) = (io::repeat(0).take(2 * INTERVAL_BYTES as u64), || is_late);
            let mut reader = LimitedReader::new(input, memory_bytes, &stop);
            let copied = io::copy(&mut reader, &mut io::sink());
            assert_eq!((reader.halt, copied.is_ok()), (halt, halt.is_none()));
        }
    }
}
