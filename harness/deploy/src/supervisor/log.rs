//! The log of a child.
//!
//! A child writes to a pipe, and the supervisor masks what it copies to the file. The file thus never holds a secret,
//! even if the harness is killed. In a run without secrets, the child appends to the file itself.

use nix::fcntl::{FcntlArg, OFlag, fcntl};
use records::values::secrets::{MaskedWriter, Secrets};
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::{MetadataExt, fchown};

/// The size of one read, which is the usual size of a pipe.
const READ_BYTES: usize = 64 << 10;
/// So many reads empty the largest pipe that an ordinary process can have.
const LAST_READS: usize = 16;

pub(super) struct ChildLog {
    writer: MaskedWriter<File>,
    pipe: Option<File>,
    buffer: Vec<u8>,
}

impl ChildLog {
    /// Returns the log, and the file to which the child writes.
    pub(super) fn new(file: File, secrets: Secrets) -> io::Result<(Self, File)> {
        let (pipe, output) = if secrets.is_empty() {
            (None, file.try_clone()?)
        } else {
            let (read, write) = nix::unistd::pipe2(OFlag::O_CLOEXEC)?;
            fcntl(&read, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
            // Some servers open `/dev/stdout` anew, which only the owner of the pipe may do.
            let _ = fchown(&write, Some(file.metadata()?.uid()), None);
            (Some(read.into()), write.into())
        };
        let writer = MaskedWriter::new(file, secrets);
        Ok((Self { writer, pipe, buffer: vec![0; READ_BYTES] }, output))
    }

    /// Returns the pipe, while the child may write to it.
    pub(super) fn fd(&self) -> Option<BorrowedFd<'_>> {
        self.pipe.as_ref().map(AsFd::as_fd)
    }

    /// Copies what the pipe holds.
    pub(super) fn copy(&mut self) {
        let Some(pipe) = &mut self.pipe else { return };
        match pipe.read(&mut self.buffer) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Ok(0) | Err(_) => self.pipe = None,
            // As in `append`, errors are ignored.
            Ok(count) => drop(self.writer.append(&self.buffer[..count])),
        }
    }

    /// Errors are ignored, as a child would ignore them.
    pub(super) fn append(&mut self, bytes: &[u8]) {
        let _ = self.writer.append(bytes);
    }
}

impl Drop for ChildLog {
    fn drop(&mut self) {
        (0..LAST_READS).for_each(|_| self.copy());
    }
}
