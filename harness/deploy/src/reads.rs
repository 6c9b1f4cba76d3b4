//! Notices that a file is read. Times of access alone miss reads with `O_NOATIME`, and all reads on some volumes.

use nix::sys::inotify::{AddWatchFlags, InitFlags, Inotify, WatchDescriptor};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::sync::LazyLock;
use std::time::SystemTime;

/// A user may have only a few instances of inotify, so all watches share one.
static WATCHES: LazyLock<Option<Mutex<Watches>>> = LazyLock::new(|| {
    let inotify = Inotify::init(InitFlags::IN_NONBLOCK | InitFlags::IN_CLOEXEC).ok()?;
    Some(Mutex::new(Watches { inotify, files: HashMap::new() }))
});

struct Watches {
    inotify: Inotify,
    files: HashMap<WatchDescriptor, WatchedInode>,
}

#[derive(Default)]
struct WatchedInode {
    /// The device and the number of the inode.
    id: (u64, u64),
    watchers: usize,
    reads: u64,
}

impl Watches {
    /// Counts the reads that the kernel has reported, except those of the inode `own`.
    fn collect(&mut self, own: Option<(u64, u64)>) {
        while let Ok(events) = self.inotify.read_events() {
            for event in events {
                let has_lost_events = event.mask.contains(AddWatchFlags::IN_Q_OVERFLOW);
                let is_read = event.mask.contains(AddWatchFlags::IN_ACCESS);
                for (watch, inode) in self.files.iter_mut().filter(|(_, it)| Some(it.id) != own) {
                    inode.reads += u64::from(has_lost_events || (is_read && *watch == event.wd));
                }
            }
        }
    }
}

/// A file that is kept open, because its reader may replace it afterwards.
pub(crate) struct ReadWatch {
    file: File,
    accessed: SystemTime,
    /// The watch, and how many reads it had seen before. `None` if the kernel has no more watches.
    watch: Option<(WatchDescriptor, u64)>,
}

impl ReadWatch {
    pub(crate) fn new(file: File) -> io::Result<Self> {
        let about = file.metadata()?;
        let watch = WATCHES.as_ref().and_then(|watches| {
            let mut watches = watches.lock();
            watches.collect(None);
            let path = format!("/proc/self/fd/{}", file.as_raw_fd());
            let watch = watches.inotify.add_watch(path.as_str(), AddWatchFlags::IN_ACCESS).ok()?;
            let inode = watches.files.entry(watch).or_default();
            inode.id = (about.dev(), about.ino());
            inode.watchers += 1;
            Some((watch, inode.reads))
        });
        Ok(Self { file, accessed: about.accessed()?, watch })
    }

    /// Returns whether the file was read since the watch began, or may have been.
    pub(crate) fn is_read(&self) -> bool {
        let Some((watches, (watch, earlier))) = WATCHES.as_ref().zip(self.watch) else {
            return true;
        };
        let mut watches = watches.lock();
        watches.collect(None);
        // The kernel reports no read through a mapping, but it dates the mapping.
        let accessed = self.file.metadata().and_then(|about| about.accessed());
        watches.files[&watch].reads > earlier || accessed.is_ok_and(|time| time != self.accessed)
    }
}

impl Drop for ReadWatch {
    fn drop(&mut self) {
        let Some((watches, (watch, _))) = WATCHES.as_ref().zip(self.watch) else { return };
        let mut watches = watches.lock();
        watches.files.entry(watch).and_modify(|inode| inode.watchers -= 1);
        if watches.files[&watch].watchers == 0 {
            watches.files.remove(&watch);
            // The kernel may have removed the watch with its file system.
            let _ = watches.inotify.rm_watch(watch);
        }
    }
}

/// Lets the harness `read` a file, so that this does not look like a read of a node.
pub(crate) fn unnoticed<T>(
    file: &File,
    read: impl FnOnce(&File) -> io::Result<T>,
) -> io::Result<T> {
    let about = file.metadata()?;
    let Some(mut watches) = WATCHES.as_ref().map(Mutex::lock) else { return read(file) };
    watches.collect(None);
    let result = read(file);
    watches.collect(Some((about.dev(), about.ino())));
    result
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read, Write};
    use std::os::unix::fs::OpenOptionsExt;

    #[test]
    fn only_a_read_by_another_is_noticed_even_without_a_time_of_access() {
        let mut written = tempfile::NamedTempFile::new().unwrap();
        let path = written.path().to_owned();
        let open = || File::options().read(true).custom_flags(libc::O_NOATIME).open(&path).unwrap();
        let watch = ReadWatch::new(open()).unwrap();

        written.write_all(b"7").unwrap();
        unnoticed(&open(), |mut file| file.read_exact(&mut [0])).unwrap();
        assert!(!watch.is_read(), "a write and the harness's own read do not count");

        open().read_exact(&mut [0]).unwrap();
        assert!(watch.is_read());
        assert!(!ReadWatch::new(open()).unwrap().is_read(), "a later watch starts afresh");
    }
}
