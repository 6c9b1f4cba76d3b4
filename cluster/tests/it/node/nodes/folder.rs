//! The temporary folder of a cluster's data directories.

#![allow(clippy::print_stdout, reason = "the test runner captures it")]

use std::path::Path;

/// A temporary folder that a failed test keeps and names.
pub(crate) struct Folder(tempfile::TempDir);

impl Folder {
    /// Creates a folder, in memory if possible. A sync on a disk can wait for the writes of other
    /// programs.
    pub(crate) fn new() -> Folder {
        Folder(tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap())
    }

    pub(crate) fn path(&self) -> &Path {
        self.0.path()
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.disable_cleanup(true);
            println!("the files of this test are kept in {}", self.path().display());
        }
    }
}
