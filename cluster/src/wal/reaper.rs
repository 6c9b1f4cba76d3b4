//! Frees the disk space of removed files gradually.
//!
//! Removing a large file can take the file system several hundred milliseconds, and syncs of all
//! other files wait in the meantime. A large file is therefore unlinked immediately, but its last
//! open descriptor goes to a separate thread. That thread truncates the file in steps before it
//! closes it. A file keeps its content if it has another hard link, or if a reader holds a shared
//! lock on it, as the readers of a `Directory` do.
//!
//! This is only an optimization. After a crash, or if the queue is full, the kernel frees the
//! remaining space at once.

use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::{self, JoinHandle};

/// The number of bytes freed at a time. Smaller files are closed directly.
const PIECE: u64 = 16 << 20;
/// The maximum number of files waiting to be freed. Each one needs a file descriptor.
const QUEUE: usize = 64;

/// The thread that frees space. Dropping this value waits until the thread has finished.
#[derive(Debug)]
pub(super) struct Reaper {
    /// `None` only while the value is being dropped.
    files: Option<SyncSender<File>>,
    thread: Option<JoinHandle<()>>,
}

impl Reaper {
    pub(super) fn start() -> std::io::Result<Reaper> {
        let (files, queue) = sync_channel::<File>(QUEUE);
        let thread = thread::Builder::new().name("reaper".to_owned());
        let thread = thread.spawn(move || queue.iter().for_each(|file| shrink(&file)))?;
        Ok(Reaper { files: Some(files), thread: Some(thread) })
    }

    /// Closes an unlinked file, and frees its space.
    pub(super) fn close(&self, file: File) {
        let is_large = file.metadata().is_ok_and(|metadata| metadata.len() > PIECE);
        if let (true, Some(files)) = (is_large, &self.files) {
            // If the queue is full, `try_send` returns the file, and it is closed here.
            drop(files.try_send(file));
        }
    }
}

impl Drop for Reaper {
    fn drop(&mut self) {
        self.files = None;
        if let Some(thread) = self.thread.take() {
            // The thread returns no result, and a panic was already printed.
            drop(thread.join());
        }
    }
}

fn shrink(file: &File) {
    let Ok(metadata) = file.metadata() else { return };
    let is_in_use = metadata.nlink() > 0 || file.try_lock().is_err();
    if is_in_use {
        return;
    }
    let mut left = metadata.len();
    while left > PIECE {
        left -= PIECE;
        if file.set_len(left).is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::disk::{Directory, Disk};
    use super::*;

    /// Removes a file of this length and closes the directory. Returns the size of the file
    /// afterwards, and whether its name still exists.
    fn left_of(length: u64) -> (u64, bool) {
        let folder = tempfile::tempdir().unwrap();
        let directory = Directory::open(&folder.path().join("data")).unwrap();
        drop(directory.create_empty("old").unwrap());
        let path = folder.path().join("data/old");
        let other = File::options().write(true).open(&path).unwrap();
        other.set_len(length).unwrap();
        directory.remove("old").unwrap();
        let named = path.exists();
        drop(directory);
        (other.metadata().unwrap().len(), named)
    }

    #[test]
    fn a_large_file_loses_its_name_at_once_and_is_given_back_in_pieces() {
        let (left, named) = left_of(5 * PIECE + 7);
        assert!(!named);
        // Another open descriptor still shows the size to which the reaper truncated the file.
        assert!((1..=PIECE).contains(&left), "{left}");
    }

    #[test]
    fn a_reader_and_a_hard_link_keep_the_whole_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        let directory = Directory::open(folder.path()).unwrap();
        for name in ["read", "linked"] {
            File::create(path(name)).unwrap().set_len(PIECE + 7).unwrap();
        }

        let mut reader = directory.reader("read", PIECE).unwrap();
        std::fs::hard_link(path("linked"), path("link")).unwrap();

        directory.remove("read").unwrap();
        directory.remove("linked").unwrap();
        drop(directory);

        assert_eq!(
            reader.read_to_end(&mut Vec::new()).unwrap(),
            7,
            "the reader gets the bytes after its offset"
        );
        assert_eq!(path("link").metadata().unwrap().len(), PIECE + 7);
    }

    #[test]
    fn a_small_file_is_closed_as_it_is() {
        assert_eq!(
            left_of(PIECE),
            (PIECE, false),
            "the file has lost its name, but is not truncated"
        );
    }
}
