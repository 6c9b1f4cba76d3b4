//! Keeps the end of a process's output in bounded memory, and quotes it in errors.

use nix::poll::{PollFd, PollFlags, poll};
use records::fatal_error;
use records::values::secrets::masked;
use records::values::text::without_colours;
use std::io::Read;
use std::os::fd::AsFd;
use std::process::ExitStatus;

/// The maximum output of a command, in bytes.
pub(super) const OUTPUT_LIMIT_BYTES: usize = 64 * 1024;
/// How many lines of a failing command's output its error quotes.
const QUOTED_LINES: usize = 3;
/// The maximum length of a quoted line, in characters.
const QUOTED_LENGTH: usize = 300;

/// How a command ended, and what it printed.
#[derive(Debug)]
pub struct CommandOutput {
    pub(super) ending: Ending,
    pub(super) stdout: OutputTail,
    pub(super) stderr: OutputTail,
}

impl CommandOutput {
    pub fn is_success(&self) -> bool {
        matches!(self.ending, Ending::Exited(status) if status.success())
    }

    /// Returns whether the command was ended before it had finished.
    pub fn is_cancelled(&self) -> bool {
        matches!(self.ending, Ending::Cancelled)
    }

    /// Returns whether a signal ended the command. A shell or a container engine reports that as a code above 128.
    pub fn is_killed(&self) -> bool {
        matches!(self.ending, Ending::Exited(status) if status.code().is_none_or(|code| (129..160).contains(&code)))
    }

    /// Returns whether the program could not be run at all, so that another attempt is useless.
    pub fn is_hopeless(&self) -> bool {
        match self.ending {
            // These are the codes of a shell that cannot execute or find a program.
            Ending::Exited(status) => matches!(status.code(), Some(126 | 127)),
            Ending::Cancelled => false,
            Ending::Broken(_) => true,
        }
    }

    /// Returns the start of the last line of the standard output that is not empty, without control characters.
    pub fn last_line(&self) -> String {
        let text = masked(&self.stdout.text());
        let line = text.lines().map(str::trim).rfind(|line| !line.is_empty()).unwrap_or_default();
        line.chars().map(|c| if c.is_control() { ' ' } else { c }).take(QUOTED_LENGTH).collect()
    }

    /// Returns the standard output, followed by the standard error.
    pub fn text(&self) -> String {
        self.stdout.text() + &self.stderr.text()
    }

    /// Continues a sentence that starts with the command's name. Quotes the standard error, or the standard output
    /// if the command printed nothing else.
    pub fn failure(&self) -> String {
        let is_silent = self.stderr.text().trim().is_empty();
        let quoted = if is_silent { &self.stdout } else { &self.stderr };
        with_quote(self.ending.to_string(), &quoted.text())
    }
}

#[derive(Debug, thiserror::Error)]
pub(super) enum Ending {
    #[error("failed ({0})")]
    Exited(ExitStatus),
    #[error("did not end")]
    Cancelled,
    #[error("{0}")]
    Broken(String),
}

/// The last bytes of a stream.
#[derive(Clone, Debug)]
pub(crate) struct OutputTail {
    bytes: Vec<u8>,
    limit_bytes: usize,
    /// How many earlier bytes were dropped.
    pub(super) dropped: usize,
}

impl OutputTail {
    pub(crate) fn new(limit_bytes: usize) -> Self {
        Self { bytes: Vec::new(), limit_bytes, dropped: 0 }
    }

    pub(crate) fn push(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
        let excess = self.bytes.len().saturating_sub(self.limit_bytes);
        self.bytes.drain(..excess);
        self.dropped += excess;
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub(super) fn text(&self) -> String {
        without_colours(&String::from_utf8_lossy(&self.bytes)).into_owned()
    }

    /// Reads what is available now. One read empties a pipe of the usual size.
    pub(super) fn read_from(&mut self, pipe: &mut (impl Read + AsFd)) -> std::io::Result<()> {
        if poll(&mut [PollFd::new(pipe.as_fd(), PollFlags::POLLIN)], 0_u8)? == 0 {
            return Ok(());
        }
        let mut buffer = vec![0; OUTPUT_LIMIT_BYTES];
        let count = pipe.read(&mut buffer)?;
        self.push(&buffer[..count]);
        Ok(())
    }
}

/// Adds the fatal error in `printed` to a message, or else its last lines.
pub(super) fn with_quote(message: String, printed: &str) -> String {
    let printed = masked(printed);
    let lines: Vec<&str> = printed.lines().filter(|line| !line.trim().is_empty()).collect();
    let last = lines[lines.len().saturating_sub(QUOTED_LINES)..].iter();
    let last = last.map(|line| line.trim().chars().take(QUOTED_LENGTH).collect::<String>());
    match fatal_error::find(&lines) {
        Some(error) => format!("{message}: {}", error.message),
        None if lines.is_empty() => message,
        None => format!("{message}: {}", last.collect::<Vec<_>>().join(" | ")),
    }
}
