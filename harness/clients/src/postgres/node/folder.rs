//! The data folder of a node, with its database in a subfolder.
//!
//! A database is built in `new` and then renamed, so a kill never leaves a partial database. The final name, such as
//! `2-n3`, consists of a sequence number and the node that the database was copied from.

use super::super::sandbox::Sandbox;
use faults::disk::Confined;
use history::NodeId;
use nix::fcntl::{FcntlArg, FdFlag, fcntl};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// An open, locked data folder. All of PostgreSQL's processes inherit the descriptor, and thus hold
/// the lock.
pub(super) struct DataFolder {
    handle: File,
    sandbox: Sandbox,
}

impl DataFolder {
    /// Opens the folder once all processes of the previous server have ended. The deployment limits this wait.
    pub(super) fn lock(path: &Path, sandbox: Sandbox) -> io::Result<Self> {
        let handle = File::open(path)?;
        handle.lock()?;
        sandbox.give(&handle)?;
        fcntl(&handle, FcntlArg::F_SETFD(FdFlag::empty()))?;
        Ok(Self { handle, sandbox })
    }

    /// Returns a path through the descriptor, because the server's user may have no access to the parent folders.
    fn path(&self, name: &str) -> String {
        format!("/proc/self/fd/{}/{name}", self.handle.as_raw_fd())
    }

    fn entry(&self, name: &str) -> Confined {
        Confined::new(self.path("").as_ref(), 0).join(name)
    }

    /// Returns the sequence number and the source node of the current database.
    pub(super) fn current(&self) -> io::Result<Option<(u32, NodeId)>> {
        let parse = |entry: fs::DirEntry| {
            let name = entry.file_name();
            let (number, source) = name.to_str()?.split_once('-')?;
            Some((number.parse().ok()?, source.parse().ok()?))
        };
        Ok(fs::read_dir(self.path(""))?.flatten().filter_map(parse).max())
    }

    /// Prepares the current database for a start, and returns its path and its source.
    pub(super) fn database(&self) -> io::Result<(String, NodeId)> {
        let (number, source) = self.current()?.ok_or(ErrorKind::NotFound)?;
        let path = self.path(&format!("{number}-{source}"));
        // The lock proves that this file is stale. The server would trust it if the process ID in the file had been
        // reused.
        self.entry(&format!("{number}-{source}/postmaster.pid")).remove()?;
        Ok((path, source))
    }

    /// Returns a free path at which to build a database.
    pub(super) fn staging(&self) -> io::Result<String> {
        self.entry("new").remove().map(|()| self.path("new"))
    }

    /// Replaces the current database with the staged one.
    pub(super) fn install(&self, source: NodeId) -> io::Result<()> {
        let old = self.current()?;
        let number = old.map_or(1, |(number, _)| number + 1);
        self.entry("new").rename(&self.entry(&format!("{number}-{source}")))?;
        self.handle.sync_all()?;
        old.map_or(Ok(()), |(number, source)| self.entry(&format!("{number}-{source}")).remove())
    }

    /// Writes the password to a file that only the server's user can read, and returns its path.
    pub(super) fn password_file(&self, password: &str) -> io::Result<String> {
        let path = self.path("password");
        let mut file = File::options().append(true).create_new(true).mode(0o600).open(&path)?;
        self.sandbox.give(&file)?;
        file.write_all(password.as_bytes()).map(|()| path)
    }
}
