//! Stops reading a history when the check reaches its time or memory limit.
//!
//! The limits apply once an input is longer than [`FREE_BYTES`] or makes the reader wait. A short file is always
//! read, so that the search can say how far it came.

use super::open::Pipes;
use super::{CheckOptions, memory};
use checker::Halt;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, poll};
use parking_lot::Mutex;
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::os::fd::AsFd;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

/// How much of an input is read regardless of the limits, in bytes.
const FREE_BYTES: usize = 1 << 20;
/// How often to measure the memory of the process. A measurement reads a system file.
const MEMORY_INTERVAL: Duration = Duration::from_millis(5);
/// How long to wait for input before the limits are checked again, in milliseconds.
const WAIT_MS: u8 = 50;

/// The time and memory limits of one check, shared by everything that reads its input.
pub struct ReadLimits<'a> {
    pub(super) options: &'a CheckOptions,
    /// When the check began. The time limit counts from then.
    pub started: Instant,
    next_measurement: Mutex<Instant>,
    halt: Arc<OnceLock<Halt>>,
    pub(super) pipes: Pipes,
}

impl<'a> ReadLimits<'a> {
    /// Starts the clock of a check.
    pub fn new(options: &'a CheckOptions) -> Self {
        let started = Instant::now();
        Self {
            options,
            started,
            next_measurement: Mutex::new(started),
            halt: Arc::default(),
            pipes: Pipes::default(),
        }
    }

    /// Returns the same limits for reading with other options.
    pub(super) fn with_options<'b>(&self, options: &'b CheckOptions) -> ReadLimits<'b> {
        let halt = Arc::clone(&self.halt);
        ReadLimits {
            started: self.started,
            halt,
            pipes: self.pipes.clone(),
            ..ReadLimits::new(options)
        }
    }

    /// Returns the same limits for reading what an earlier reading has taken from pipes.
    pub(super) fn with_pipes(&self, pipes: &Pipes) -> Self {
        Self { pipes: pipes.clone(), ..self.with_options(self.options) }
    }

    /// Returns whether reading must stop. Once true, it stays true.
    pub(super) fn is_reached(&self) -> bool {
        let now = Instant::now();
        let mut next = self.next_measurement.lock();
        if self.options.cancelled.load(Ordering::Relaxed)
            || now - self.started >= self.options.budget
        {
            let _ = self.halt.set(Halt::Stopped);
        } else if now >= *next {
            *next = now + MEMORY_INTERVAL;
            if memory::exceeds(self.options.memory_bytes) {
                let _ = self.halt.set(Halt::Bytes);
            }
        }
        self.halt().is_some()
    }

    /// Returns the limit that stopped the reading, if any.
    pub(super) fn halt(&self) -> Option<Halt> {
        self.halt.get().copied()
    }

    fn check(&self) -> io::Result<()> {
        match self.is_reached() {
            true => Err(io::Error::other("a limit of the check was reached")),
            false => Ok(()),
        }
    }
}

/// A reader that fails once a limit is reached.
pub(super) struct LimitedReader<'a, R> {
    input: R,
    limits: &'a ReadLimits<'a>,
    read_bytes: usize,
}

impl<'a, R> LimitedReader<'a, R> {
    pub(super) fn new(input: R, limits: &'a ReadLimits<'a>) -> Self {
        Self { input, limits, read_bytes: 0 }
    }
}

impl<R: Read> Read for LimitedReader<'_, R> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        if self.read_bytes > FREE_BYTES {
            self.limits.check()?;
        }
        let count = self.input.read(bytes)?;
        self.read_bytes = self.read_bytes.saturating_add(count);
        Ok(count)
    }
}

/// A pipe or a terminal, on which a read waits only until a limit is reached.
pub(super) struct LimitedPipe<'a> {
    pub(super) pipe: &'a File,
    pub(super) limits: &'a ReadLimits<'a>,
}

impl Read for LimitedPipe<'_> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        let mut wait_ms = 0;
        loop {
            match poll(&mut [PollFd::new(self.pipe.as_fd(), PollFlags::POLLIN)], wait_ms) {
                Ok(0) | Err(Errno::EINTR) => {}
                Ok(_) => match self.pipe.read(bytes) {
                    Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                    read => return read,
                },
                Err(error) => return Err(error.into()),
            }
            self.limits.check()?;
            wait_ms = WAIT_MS;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::fd::OwnedFd;

    #[test]
    fn reading_a_long_input_ends_at_either_limit() {
        for (length, memory_bytes, budget, halt) in [
            // No limit, then no time, then no memory.
            (2 * FREE_BYTES, u64::MAX, Duration::MAX, None),
            (2 * FREE_BYTES, u64::MAX, Duration::ZERO, Some(Halt::Stopped)),
            (2 * FREE_BYTES, 1, Duration::MAX, Some(Halt::Bytes)),
            // A short input is read whatever the limits are.
            (FREE_BYTES, 1, Duration::ZERO, None),
        ] {
            let options = CheckOptions { memory_bytes, budget, ..CheckOptions::default() };
            let limits = ReadLimits::new(&options);
            let mut reader = LimitedReader::new(io::repeat(0).take(length as u64), &limits);
            let copied = io::copy(&mut reader, &mut io::sink());
            assert_eq!((limits.halt(), copied.is_ok()), (halt, halt.is_none()));
        }
    }

    #[test]
    fn waiting_for_a_silent_pipe_ends_with_the_budget() {
        let options = CheckOptions { budget: Duration::from_millis(10), ..CheckOptions::default() };
        let limits = ReadLimits::new(&options);
        let (reader, _writer) = io::pipe().unwrap();
        let mut pipe = LimitedPipe { pipe: &OwnedFd::from(reader).into(), limits: &limits };
        assert!(pipe.read(&mut [0]).is_err());
        assert_eq!(limits.halt(), Some(Halt::Stopped));
    }
}
