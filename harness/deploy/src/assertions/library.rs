//! Notices that a process has loaded the native library of the Antithesis SDKs on this machine.
//!
//! An SDK that finds this library writes to no file, and outside their platform the library drops what it is given. The
//! library is replaced only in containers. Here the kernel tells whether it was opened, so that a run whose processes
//! use no SDK keeps its verdict.

use super::gap_line;
use recording::logs::Inotify;
use std::path::Path;

/// The path at which all SDKs look for the library.
pub(crate) const LIBRARY: &str = "/usr/lib/libvoidstar.so";

/// A watch on a library that exists.
pub struct LibraryWatch {
    /// `None` if the kernel has refused the watch.
    events: Option<Inotify>,
}

impl LibraryWatch {
    /// Begins to watch. Returns `None` if this machine does not have the library.
    pub fn start() -> Option<Self> {
        Self::at(LIBRARY)
    }

    fn at(path: &str) -> Option<Self> {
        let path = Path::new(path);
        if !path.exists() {
            return None;
        }
        let events = Inotify::new().filter(|events| events.add(path, libc::IN_OPEN).is_ok());
        Some(Self { events })
    }

    /// Returns a line that says why assertions may be missing, unless no process has opened the library.
    pub fn gap(&self) -> Option<Vec<u8>> {
        let why = format!(
            "an SDK on its machine gives its assertions to {LIBRARY}, which drops them; move that file away for the run"
        );
        self.events.as_ref().is_none_or(Inotify::take_events).then(|| gap_line(&why))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_library_that_was_opened_is_a_gap() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("library").display().to_string();
        assert!(LibraryWatch::at(&path).is_none(), "a library that does not exist needs no watch");

        std::fs::write(&path, "").unwrap();
        let watch = LibraryWatch::at(&path).unwrap();
        assert_eq!(
            watch.gap().is_some(),
            watch.events.is_none(),
            "before the file is opened, only a failed watch is a gap"
        );

        std::fs::File::open(&path).unwrap();
        assert!(watch.gap().is_some());
    }
}
