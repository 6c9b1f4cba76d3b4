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

/// The size of one read. It is that of a pipe, so one read takes all that a child has left.
const READ_BYTES: usize = 64 << 10;

pub(super) struct ChildLog {
    writer: MaskedWriter<File>,
    pipe: Option<File>,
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
        Ok((Self { writer: MaskedWriter::new(file, secrets), pipe }, output))
    }

    /// Returns the pipe, while the child may write to it.
    pub(super) fn fd(&self) -> Option<BorrowedFd<'_>> {
        self.pipe.as_ref().map(AsFd::as_fd)
    }

    /// Copies what the pipe holds.
    pub(super) fn copy(&mut self) {
        let Some(pipe) = &mut self.pipe else { return };
        let mut buffer = vec![0; READ_BYTES];
        match pipe.read(&mut buffer) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Ok(0) | Err(_) => self.pipe = None,
            Ok(count) => self.append(&buffer[..count]),
        }
    }

    /// Errors are ignored, as a child would ignore them.
    pub(super) fn append(&mut self, bytes: &[u8]) {
        let _ = self.writer.append(bytes);
    }
}

impl Drop for ChildLog {
    fn drop(&mut self) {
        self.copy();
    }
}
