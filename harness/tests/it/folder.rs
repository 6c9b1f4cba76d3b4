//! Temporary folders that keep the evidence of a failed test.

use std::path::Path;
use tempfile::TempDir;

/// A new folder `harness-test-*` in `TMPDIR`. A test that passes removes it, and one that fails prints its path.
pub(crate) struct Folder(TempDir);

impl Folder {
    pub(crate) fn new() -> Self {
        Self(TempDir::with_prefix("harness-test-").unwrap())
    }

    pub(crate) fn path(&self) -> &Path {
        self.0.path()
    }
}

impl Drop for Folder {
    #[allow(clippy::print_stderr, reason = "the test runner shows the line with the failure")]
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.disable_cleanup(true);
            eprintln!("the files of this test are kept in {}", self.path().display());
        }
    }
}
