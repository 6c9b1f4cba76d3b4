//! Lets a thread sleep until one of some files changes.
//!
//! The kernel reports changes through inotify. If it refuses, mostly because the user has too many instances or
//! watches, the files are polled. A write from another machine is never reported, so every wait ends after
//! [`QUIET_LIMIT`].

use crate::OwnedThread;
use libc::{IN_ATTRIB, IN_CREATE, IN_MODIFY, IN_MOVE_SELF, IN_MOVED_TO, IN_ONLYDIR};
use nix::NixPath;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, ppoll};
use parking_lot::{Condvar, Mutex};
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::{AsFd, AsRawFd, FromRawFd};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The longest time between two looks at the files.
const QUIET_LIMIT: Duration = Duration::from_millis(500);
/// How often new files are searched for while the files are polled.
const SEARCH_INTERVAL: Duration = Duration::from_millis(100);

/// An inotify instance. Reading it never blocks.
pub struct Inotify(File);

impl Inotify {
    /// Returns `None` if the kernel refuses.
    pub fn new() -> Option<Self> {
        // SAFETY: the call takes no pointer.
        let descriptor = unsafe { libc::inotify_init1(libc::IN_NONBLOCK | libc::IN_CLOEXEC) };
        // SAFETY: the descriptor is new, so nothing else owns it.
        (descriptor >= 0).then(|| Self(unsafe { File::from_raw_fd(descriptor) }))
    }

    /// Watches `path` for `events`, and returns the number of the watch. A new watch has the highest number so far.
    pub fn add(&self, path: &Path, events: u32) -> nix::Result<i32> {
        Errno::result(path.with_nix_path(|path| {
            // SAFETY: `path` ends with a NUL byte, and outlives the call.
            unsafe { libc::inotify_add_watch(self.0.as_raw_fd(), path.as_ptr(), events) }
        })?)
    }

    /// Takes the events that have arrived. Returns whether one of them is not a write.
    pub fn take_events(&self) -> bool {
        const MASK_FIELD: std::ops::Range<usize> = 4..8;
        let mut events = [0; 4096];
        let count = (&self.0).read(&mut events).unwrap_or(0);
        // The event of a write has no name, so the first other event begins at a multiple of this size.
        let (events, _) = events[..count].as_chunks::<{ size_of::<libc::inotify_event>() }>();
        events.iter().any(|event| event[MASK_FIELD] != IN_MODIFY.to_ne_bytes())
    }

    /// Watches a file for changes, or a folder for new entries. A missing path is awaited in the folder above it.
    fn add_nearest(&self, path: &Path) -> nix::Result<i32> {
        match (self.add(path, IN_ONLYDIR | IN_CREATE | IN_MOVED_TO | IN_MOVE_SELF), path.parent()) {
            (Err(Errno::ENOTDIR), _) => self.add(path, IN_MODIFY | IN_ATTRIB | IN_MOVE_SELF),
            (Err(Errno::ENOENT), Some(folder)) => self.add_nearest(folder),
            (added, _) => added,
        }
    }

    /// Causes an event: the end of a watch is one.
    fn wake(&self) {
        if let Ok(watch) = self.add(Path::new("/"), IN_MOVE_SELF) {
            // SAFETY: the call takes no pointer.
            unsafe { libc::inotify_rm_watch(self.0.as_raw_fd(), watch) };
        }
    }
}

/// Tells one thread when to look at its files.
pub struct FileWatch {
    shared: Arc<Shared>,
    pause: Duration,
    pub(super) quiet_limit: Duration,
    next_look: Instant,
    next_search: Instant,
    newest_watch: i32,
    /// Whether the kernel watches all files.
    is_complete: bool,
}

struct Shared {
    inotify: Option<Inotify>,
    is_stopped: Mutex<bool>,
    stopped: Condvar,
}

impl FileWatch {
    /// Creates a watch that leaves at least `pause` between two looks, however fast the files change.
    pub fn new(pause: Duration) -> Self {
        Self::with(Inotify::new(), pause)
    }

    pub(super) fn with(inotify: Option<Inotify>, pause: Duration) -> Self {
        Self {
            shared: Arc::new(Shared { inotify, is_stopped: false.into(), stopped: Condvar::new() }),
            pause,
            quiet_limit: QUIET_LIMIT,
            next_look: Instant::now(),
            next_search: Instant::now(),
            newest_watch: 0,
            is_complete: false,
        }
    }

    /// Passes the watch to `work`, on a new thread.
    pub fn spawn(
        self,
        name: &str,
        work: impl FnOnce(Self) + Send + 'static,
    ) -> io::Result<WatchThread> {
        let shared = Arc::clone(&self.shared);
        Ok(WatchThread { shared, _thread: OwnedThread::spawn(name, move || work(self))? })
    }

    /// Waits until a file may have changed, or only for the pause if the caller `has_work_left`. Returns `false` once
    /// the [`WatchThread`] is dropped.
    ///
    /// `search` is called when files may have come or gone. It returns the files, and the folders in which further
    /// ones may appear. They need not exist yet.
    pub fn wait(&mut self, has_work_left: bool, search: impl FnOnce() -> Vec<PathBuf>) -> bool {
        let Shared { inotify, is_stopped, stopped } = &*self.shared;
        // `is_complete` means that the kernel watches all files.
        let can_wait_for_events = self.is_complete && !has_work_left && !*is_stopped.lock();
        if let Some(inotify) = inotify.as_ref()
            && can_wait_for_events
        {
            let limit = self.next_search.saturating_duration_since(Instant::now());
            let events = PollFd::new(inotify.0.as_fd(), PollFlags::POLLIN);
            // An interrupted wait only causes one more look.
            let _ = ppoll(&mut [events], Some(limit.into()), None);
        }

        // Keep the pause between two looks, unless the thread is stopped meanwhile.
        stopped.wait_while_until(&mut is_stopped.lock(), |is_stopped| !*is_stopped, self.next_look);
        if *is_stopped.lock() {
            return false;
        }

        let now = Instant::now();
        self.next_look = now + self.pause;
        let may_have_other_files = inotify.as_ref().is_some_and(Inotify::take_events);
        if may_have_other_files || self.next_search <= now {
            let search_interval = self.add(&search());
            self.next_search = now + search_interval;
        }

        true
    }

    /// Watches `paths`, and returns the time until the next search.
    fn add(&mut self, paths: &[PathBuf]) -> Duration {
        // The highest watch descriptor, or `None` if a path cannot be watched. The kernel counts
        // descriptors upwards, so a higher number than before shows a new watch.
        let newest = self.shared.inotify.as_ref().and_then(|inotify| {
            paths
                .iter()
                .try_fold(0, |newest, path| Some(inotify.add_nearest(path).ok()?.max(newest)))
        });
        self.is_complete = newest.is_some();
        match newest {
            // A file may have been created just before its folder was watched.
            Some(newest) if newest > self.newest_watch => {
                self.newest_watch = newest;
                Duration::ZERO
            }
            Some(_) => self.quiet_limit,
            None => SEARCH_INTERVAL,
        }
    }
}

/// The thread of a [`FileWatch`]. Dropping this stops the watch, and waits for the thread.
pub struct WatchThread {
    shared: Arc<Shared>,
    _thread: OwnedThread,
}

impl WatchThread {
    /// Makes the thread search for its files again.
    pub fn search_again(&self) {
        self.shared.inotify.iter().for_each(Inotify::wake);
    }
}

impl Drop for WatchThread {
    fn drop(&mut self) {
        *self.shared.is_stopped.lock() = true;
        self.shared.stopped.notify_one();
        self.search_again();
    }
}
