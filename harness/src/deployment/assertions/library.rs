//! Notices that a process has loaded the native library of the Antithesis SDKs on this machine.
//!
//! An SDK that finds this library writes to no file, and outside their platform the library drops what it is given. The
//! library is replaced only in containers. Here the kernel tells whether it was opened, so that a run whose processes
//! use no SDK keeps its verdict.

use super::gap_line;
use std::ffi::CString;
use std::fs::File;
use std::io::{ErrorKind, Read};
use std::os::fd::FromRawFd;
use std::path::Path;

/// The path at which all SDKs look for the library.
pub(crate) const LIBRARY: &str = "/usr/lib/libvoidstar.so";

/// A watch on a library that exists.
pub(crate) struct LibraryWatch {
    /// `None` if the kernel has refused the watch.
    events: Option<File>,
}

impl LibraryWatch {
    /// Begins to watch. Returns `None` if this machine does not have the library.
    pub(crate) fn start() -> Option<Self> {
        Self::at(LIBRARY)
    }

    fn at(path: &str) -> Option<Self> {
        Path::new(path).exists().then(|| Self { events: watch_opens(path) })
    }

    /// Returns a line that says why assertions may be missing, unless no process has opened the library.
    pub(crate) fn gap(&self) -> Option<Vec<u8>> {
        let read = self.events.as_ref().map(|mut events| events.read(&mut [0; 1024]));
        let is_unused = matches!(read, Some(Err(error)) if error.kind() == ErrorKind::WouldBlock);
        let why = format!(
            "an SDK on its machine gives its assertions to {LIBRARY}, which drops them; move that file away for the run"
        );
        (!is_unused).then(|| gap_line(&why))
    }
}

fn watch_opens(path: &str) -> Option<File> {
    let path = CString::new(path).ok()?;
    // SAFETY: the call takes no pointer.
    let descriptor = unsafe { libc::inotify_init1(libc::IN_NONBLOCK | libc::IN_CLOEXEC) };
    // SAFETY: the descriptor is new, so nothing else owns it.
    let events = (descriptor >= 0).then(|| unsafe { File::from_raw_fd(descriptor) })?;
    // SAFETY: `path` ends with a NUL byte, and outlives the call.
    let watch = unsafe { libc::inotify_add_watch(descriptor, path.as_ptr(), libc::IN_OPEN) };
    (watch >= 0).then_some(events)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_library_that_was_opened_is_a_gap() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("library").display().to_string();
        assert!(LibraryWatch::at(&path).is_none());
        std::fs::write(&path, "").unwrap();
        let watch = LibraryWatch::at(&path).unwrap();
        assert_eq!(watch.gap().is_some(), watch.events.is_none());
        File::open(&path).unwrap();
        assert!(watch.gap().is_some());
    }
}
