//! A simulated disk for tests that guarantees only what [`Disk`] promises.
//!
//! * [`MemoryDisk::crash`] simulates a power failure: it drops all writes that were not synced, and
//!   undoes created and renamed files if the directory was not synced.
//! * With [`MemoryDisk::ignore_syncs`], `sync` does nothing. This shows that the tests would notice
//!   a missing `fdatasync`.
//! * [`MemoryDisk::fail_after`] makes the n-th change and all later ones fail, to stop a writer at
//!   any point.
//! * [`MemoryDisk::fill`] leaves no space for new data.
//! * [`MemoryDisk::fail_sync`] lets one sync fail. As on Linux, the data of this sync is then
//!   treated as written, and is lost at the next [`MemoryDisk::crash`] or [`MemoryDisk::evict`]
//!   unless it is written again.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use super::disk::{Disk, DiskFile};

/// An in-memory disk. Clones share its content.
#[derive(Clone, Debug, Default)]
pub(crate) struct MemoryDisk {
    inner: Arc<Mutex<Inner>>,
}

#[derive(Debug, Default)]
struct Inner {
    files: Vec<Content>,
    names: BTreeMap<String, usize>,
    durable_names: BTreeMap<String, usize>,
    ignore_syncs: bool,
    fail_syncs: bool,
    /// How many more syncs succeed before one fails; `None` if all succeed.
    fail_sync: Option<u64>,
    /// The maximum total size of all files, if limited.
    capacity: Option<u64>,
    stalled: bool,
    syncs: u64,
    /// How many more operations succeed before [`MemoryDisk::fail_after`] takes effect, if it was
    /// called.
    left: Option<u64>,
}

#[derive(Debug, Default)]
struct Content {
    grows: bool,
    now: Vec<u8>,
    durable: Vec<u8>,
    /// The ranges that the next sync writes. Real disks write whole pages, so they lose less.
    dirty: Vec<Range<usize>>,
}

impl MemoryDisk {
    /// Creates an empty disk.
    pub(crate) fn new() -> MemoryDisk {
        MemoryDisk::default()
    }

    /// Simulates a power failure: drops everything that was not synced.
    pub(crate) fn crash(&self) {
        self.crash_torn(|_| 0);
    }

    /// Simulates a power failure in which the removal of `name`, if there was one, has overtaken
    /// the earlier changes of the directory.
    pub(crate) fn crash_after_removal(&self, name: &str) {
        let is_removed = !self.inner.lock().names.contains_key(name);
        if is_removed {
            self.inner.lock().durable_names.remove(name);
        }
        self.crash();
    }

    /// Simulates a power failure in the middle of writes. `kept` maps the length of each unsynced
    /// write to the number of bytes that survive.
    pub(crate) fn crash_torn(&self, mut kept: impl FnMut(usize) -> usize) {
        let mut inner = self.inner.lock();
        inner.names = inner.durable_names.clone();
        for file in &mut inner.files {
            for Range { start, end } in std::mem::take(&mut file.dirty) {
                file.persist(start..start + kept(end - start));
            }
            file.now.clone_from(&file.durable);
        }
        // The restart lifts the limit of `fail_after`.
        inner.left = None;
    }

    /// Drops clean data from the simulated page cache, so that it is read from the disk again. The
    /// data of a failed sync is then lost.
    pub(crate) fn evict(&self) {
        for file in &mut self.inner.lock().files {
            let mut now = file.durable.clone();
            now.resize(file.now.len(), 0);
            for range in &file.dirty {
                now[range.clone()].copy_from_slice(&file.now[range.clone()]);
            }
            file.now = now;
        }
    }

    /// Makes all mutating operations (writes, syncs, renames and so on) fail after this many more,
    /// until [`MemoryDisk::crash`] or [`MemoryDisk::revive`].
    pub(crate) fn fail_after(&self, changes: u64) {
        self.inner.lock().left = Some(changes);
    }

    /// Makes operations succeed again, as after a process restart. Written data is still there.
    pub(crate) fn revive(&self) {
        self.inner.lock().left = None;
    }

    /// Checks whether the limit of [`MemoryDisk::fail_after`] has been reached.
    pub(crate) fn has_failed(&self) -> bool {
        self.inner.lock().left == Some(0)
    }

    /// Restarts the disk after a power failure or a process kill. Returns whether the limit of
    /// [`MemoryDisk::fail_after`] had been reached.
    pub(crate) fn restart(&self, power_cut: bool) -> bool {
        let died = self.has_failed();
        if power_cut {
            self.crash();
        } else {
            self.revive();
        }
        died
    }

    /// While `lying` is true, `sync` succeeds without doing anything.
    pub(crate) fn ignore_syncs(&self, lying: bool) {
        self.inner.lock().ignore_syncs = lying;
    }

    /// Makes all further file syncs fail.
    pub(crate) fn fail_syncs(&self) {
        self.inner.lock().fail_syncs = true;
    }

    /// Makes one file sync fail, after `others` successful ones. The data can still be read, but
    /// later syncs succeed without writing it.
    pub(crate) fn fail_sync(&self, others: u64) {
        self.inner.lock().fail_sync = Some(others);
    }

    /// Limits the total size of all files, or removes the limit.
    pub(crate) fn limit(&self, capacity: Option<u64>) {
        self.inner.lock().capacity = capacity;
    }

    /// Fills the disk. Space that is freed later can be used.
    pub(crate) fn fill(&self) {
        let mut inner = self.inner.lock();
        inner.capacity = Some(inner.used());
    }

    /// While `stalled` is true, file syncs block.
    pub(crate) fn stall(&self, stalled: bool) {
        self.inner.lock().stalled = stalled;
    }

    /// Returns the number of file syncs.
    pub(crate) fn syncs(&self) -> u64 {
        self.inner.lock().syncs
    }

    /// Durably replaces the content of a file, to simulate corruption.
    pub(crate) fn put(&self, name: &str, bytes: Vec<u8>) {
        self.set(name, bytes, false);
    }

    /// Durably replaces the content of a file that can grow, such as a snapshot.
    pub(crate) fn put_growing(&self, name: &str, bytes: Vec<u8>) {
        self.set(name, bytes, true);
    }

    fn set(&self, name: &str, bytes: Vec<u8>, grows: bool) {
        let mut inner = self.inner.lock();
        let id = inner.files.len();
        inner.files.push(Content { grows, now: bytes.clone(), durable: bytes, dirty: Vec::new() });
        inner.names.insert(name.to_owned(), id);
        inner.durable_names.insert(name.to_owned(), id);
    }

    /// Returns a copy of the durable content, for [`MemoryDisk::restore`].
    pub(crate) fn image(&self) -> Vec<(String, Vec<u8>)> {
        let inner = self.inner.lock();
        let named = inner.durable_names.iter();
        named.map(|(name, id)| (name.clone(), inner.files[*id].durable.clone())).collect()
    }

    /// Replaces the whole content with an earlier copy.
    pub(crate) fn restore(&self, image: Vec<(String, Vec<u8>)>) {
        let mut inner = self.inner.lock();
        inner.names.clear();
        inner.durable_names.clear();
        drop(inner);
        for (name, bytes) in image {
            self.put(&name, bytes);
        }
    }
}

impl Content {
    /// Writes a range to the disk.
    fn persist(&mut self, range: Range<usize>) {
        if self.durable.len() < range.end {
            self.durable.resize(range.end, 0);
        }
        self.durable[range.clone()].copy_from_slice(&self.now[range]);
    }
}

impl Inner {
    fn id(&self, name: &str) -> io::Result<usize> {
        self.names.get(name).copied().ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn used(&self) -> u64 {
        self.names.values().map(|id| self.files[*id].now.len() as u64).sum()
    }

    /// Returns an error if there is no space for `bytes` more bytes.
    fn space(&self, bytes: u64) -> io::Result<()> {
        match self.capacity {
            Some(capacity) if self.used() + bytes > capacity => {
                Err(io::ErrorKind::StorageFull.into())
            }
            _ => Ok(()),
        }
    }

    /// Counts a mutating operation. Fails once the limit of [`MemoryDisk::fail_after`] is reached.
    fn change(&mut self) -> io::Result<()> {
        match &mut self.left {
            None => Ok(()),
            Some(0) => Err(io::Error::other("the machine is off")),
            Some(left) => {
                *left -= 1;
                Ok(())
            }
        }
    }
}

impl Disk for MemoryDisk {
    fn place(&self) -> String {
        "memory".to_owned()
    }

    fn names(&self) -> io::Result<Vec<String>> {
        Ok(self.inner.lock().names.keys().cloned().collect())
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        let inner = self.inner.lock();
        Ok(inner.files[inner.id(name)?].now.clone())
    }

    fn create(&self, name: &str, size: u64) -> io::Result<Box<dyn DiskFile>> {
        let mut inner = self.inner.lock();
        inner.change()?;
        inner.names.remove(name);
        inner.space(size)?;
        let id = inner.files.len();
        let zeros = vec![0; size as usize];
        let now = zeros.clone();
        let durable = zeros;
        inner.files.push(Content { now, durable, ..Content::default() });
        inner.names.insert(name.to_owned(), id);
        Ok(Box::new(MemoryFile { disk: self.clone(), id }))
    }

    fn create_empty(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        let mut inner = self.inner.lock();
        inner.change()?;
        let id = inner.files.len();
        inner.files.push(Content { grows: true, ..Content::default() });
        inner.names.insert(name.to_owned(), id);
        Ok(Box::new(MemoryFile { disk: self.clone(), id }))
    }

    fn reader(&self, name: &str, from: u64) -> io::Result<Box<dyn io::Read + Send>> {
        let mut cursor = io::Cursor::new(self.read(name)?);
        cursor.set_position(from);
        Ok(Box::new(cursor))
    }

    fn length(&self, name: &str) -> io::Result<u64> {
        Ok(self.read(name)?.len() as u64)
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        let id = self.inner.lock().id(name)?;
        Ok(Box::new(MemoryFile { disk: self.clone(), id }))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut inner = self.inner.lock();
        inner.change()?;
        let id = inner.id(from)?;
        inner.names.remove(from);
        inner.names.insert(to.to_owned(), id);
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut inner = self.inner.lock();
        inner.change()?;
        inner.id(name)?;
        inner.names.remove(name);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let mut inner = self.inner.lock();
        inner.change()?;
        inner.durable_names = inner.names.clone();
        Ok(())
    }
}

struct MemoryFile {
    disk: MemoryDisk,
    id: usize,
}

impl DiskFile for MemoryFile {
    fn write(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let mut inner = self.disk.inner.lock();
        inner.change()?;
        let start = offset as usize;
        let end = start + bytes.len();
        let added_bytes = end.saturating_sub(inner.files[self.id].now.len());
        if added_bytes > 0 && inner.files[self.id].grows {
            inner.space(added_bytes as u64)?;
            inner.files[self.id].now.resize(end, 0);
        }
        let file = &mut inner.files[self.id];
        let Some(target) = file.now.get_mut(start..end) else {
            return Err(io::Error::other("a write past the end"));
        };
        target.copy_from_slice(bytes);
        file.dirty.push(start..end);
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        let mut inner = self.disk.inner.lock();
        while inner.stalled {
            drop(inner);
            thread::sleep(Duration::from_millis(1));
            inner = self.disk.inner.lock();
        }

        inner.change()?;
        inner.syncs += 1;
        // `fail_syncs` fails every sync. `fail_sync` counts down to a single failure.
        let fails = inner.fail_syncs || inner.fail_sync == Some(0);
        inner.fail_sync = inner.fail_sync.and_then(|others| others.checked_sub(1));
        if fails {
            // As on Linux, the pages count as clean after a failed sync, although they are not
            // written.
            inner.files[self.id].dirty.clear();
            return Err(io::Error::other("the disk is broken"));
        }

        if !inner.ignore_syncs {
            let file = &mut inner.files[self.id];
            for range in std::mem::take(&mut file.dirty) {
                file.persist(range);
            }
        }
        Ok(())
    }
}
