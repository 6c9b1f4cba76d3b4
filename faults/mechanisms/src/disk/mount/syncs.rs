//! Decides what each sync covers.
//!
//! `O_SYNC`, `O_DSYNC`, `RWF_DSYNC` and `msync` cover a range of a file, but FUSE passes each of them on as a sync of the
//! whole file. The range of a synchronous write is that of the requests which its thread has just sent. The range of an
//! `msync` is among the arguments of the waiting thread. In doubt, the whole file is synced, and the disk notes that.

use super::caller::{self, SyncCall};
use super::{KernelReply, Mount};
use crate::disk::fuse::{Arguments, Header, requests};
use crate::disk::listener::Event;
use crate::disk::model::content::{ALL_PAGES, PAGE};
use faults::disk::{DiskCommand, Limitation};
use nix::errno::Errno;
use nix::libc::{O_DIRECT, O_DSYNC};
use nix::unistd::{SysconfVar, sysconf};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

/// For how long after `sync` or `syncfs` the kernel's writes of mapped pages belong to that call.
pub(super) const MAPPED_WRITES_LIMIT: Duration = Duration::from_secs(2);
/// After so many calls of `fsync` in a row, the disk stops asking `/proc` about syncs that include metadata, which
/// `msync` never does. Asking takes longer than the sync.
const PLAIN_SYNC_LIMIT: u8 = 16;
/// The least alignment that a real device demands for `O_DIRECT`.
const DIRECT_ALIGNMENT_BYTES: u64 = 512;

/// What is known about the syncs of one open file.
#[derive(Default)]
pub(super) struct HandleSyncs {
    /// The bytes of each thread's synchronous write, until its sync arrives.
    writes: BTreeMap<i32, Range<u64>>,
    plain_syncs: u8,
}

impl Mount {
    /// Takes the calls of `sync` and `syncfs`. `has_news` says whether a descriptor is readable.
    pub(super) fn receive_syncs(&mut self, has_news: bool) -> std::io::Result<()> {
        let due = Instant::now() + self.sync_delay;
        let events = self.listener.as_mut().map(|listener| listener.receive(has_news, due));
        for event in events.transpose()?.unwrap_or_default() {
            match event {
                Event::Sync if self.is_stopped() => self.figures.held += 1,
                Event::Sync => self.figures.slow_syncs += u64::from(!self.sync_delay.is_zero()),
                Event::Limited(limitation) => self.note(limitation),
                // `sync` returns no error, so its caller relies on it. The call may also have been for another disk.
                Event::Missed => {
                    self.sync_all();
                    self.note(Limitation::UnknownRange);
                    self.note(Limitation::InterruptedSync);
                }
            }
        }

        if has_news
            && let Some(tripwire) = &mut self.tripwire
            && tripwire.receive()?
        {
            if tripwire.has_tripped() {
                self.note(Limitation::ForeignSync);
            }
            self.sync_all();
        }
        Ok(())
    }

    pub(super) fn sync_all(&mut self) {
        self.tree.sync_all();
        self.synced_all = Some(Instant::now());
    }

    /// Carries out a write, and notes what a later sync must know about it.
    pub(super) fn write(&mut self, header: Header, fields: Arguments<'_>) -> KernelReply {
        // Decoding consumes the arguments, so `{ fields }` passes a copy.
        let (handle, offset, length) = requests::handle_and_range(&mut { fields })?;
        let (_, flags) = requests::write_flags(fields)?;
        let end = offset + length as u64;
        let is_writeback = requests::is_writeback(header, fields);

        // ext4 reserves the space of a mapped page before the page changes, so a full disk never drops such a change.
        // The limit of a full disk is therefore lifted during a writeback.
        let lifted_limit = self.tree.filled.take_if(|_| is_writeback);
        let taken_before = self.tree.taken();
        let reply = requests::write(&mut self.tree, header.inode, &mut { fields });
        self.tree.filled = self.tree.filled.or(lifted_limit);
        // The write went beyond the limit of the full disk.
        if lifted_limit.is_some_and(|limit| self.tree.taken() > limit.max(taken_before)) {
            self.note(Limitation::MappedOverflow);
        }
        if flags & O_DIRECT != 0 && !(offset | end).is_multiple_of(DIRECT_ALIGNMENT_BYTES) {
            self.note(Limitation::UnalignedWrite);
        }

        let reply = reply?;
        let file = self.tree.file_mut(header.inode)?;
        if is_writeback {
            file.is_mapped = true;
            // A writeback soon after `sync` or `syncfs` belongs to that call, and becomes durable.
            if self.synced_all.is_some_and(|synced| synced.elapsed() < MAPPED_WRITES_LIMIT) {
                self.tree.sync_range(header.inode, (offset, length as u64))?;
                self.note(match self.tripwire {
                    Some(_) => Limitation::ForeignSync,
                    None => Limitation::UnknownRange,
                });
            }
        } else if flags & O_DSYNC != 0 {
            // The thread's next sync covers this range.
            let writes = &mut self.handles.entry(handle).or_default().writes;
            let bytes = writes.entry(header.thread).or_insert(offset..end);
            *bytes = bytes.start.min(offset)..bytes.end.max(end);
        } else {
            file.has_direct_writes |= flags & O_DIRECT != 0;
        }
        Ok(reply)
    }

    /// Carries out the sync of a file, or fails it if a fault asks for that.
    pub(super) fn sync(&mut self, header: Header, fields: &mut Arguments<'_>) -> nix::Result<()> {
        const FUSE_FSYNC_FDATASYNC: u32 = 1;
        let inode = header.inode;
        let handle = fields.u64()?;
        let only_data = fields.u32()? & FUSE_FSYNC_FDATASYNC != 0;
        self.figures.syncs += 1;

        let pages = self.covered_pages(header, handle, only_data).unwrap_or_else(|| {
            // The controller syncs only whole files, and a disk in a user namespace may not look at its threads.
            if !self.watch.is_controller(header.thread) {
                self.note(Limitation::UnknownRange);
            }
            ALL_PAGES
        });

        let is_dirty = self.tree.file(inode)?.is_dirty_within(&pages);
        let fails = is_dirty
            && match self.sync_failure {
                None => false,
                // For a dirty file, `has_news` says whether it has a durable name. A new file has none.
                Some(DiskCommand::FailNewFileSync) => !self.tree.has_news(inode),
                Some(_) => self.tree.has_news(inode),
            };

        if fails {
            if self.sync_failure != Some(DiskCommand::FailEverySync) {
                self.sync_failure = None;
            }
            self.figures.failed_syncs += 1;
            self.tree.file_mut(inode)?.fail_sync(&pages);
            return Err(Errno::EIO);
        }

        self.tree.sync_pages(inode, &pages, only_data)
    }

    /// Returns the pages that a sync covers, or `None` if that matters and is not certain.
    ///
    /// Asking `/proc` for the caller's system call is slow. It is skipped if the handle has long
    /// seen only `fsync`, or if nothing is dirty outside the pages of the caller's synchronous
    /// write.
    fn covered_pages(
        &mut self,
        header: Header,
        handle: u64,
        only_data: bool,
    ) -> Option<Range<u64>> {
        let file = self.tree.file(header.inode).ok()?;
        let handle = self.handles.entry(handle).or_default();
        let sync_write_pages = handle.writes.remove(&header.thread).and_then(pages_around);

        let is_presumed_fsync =
            sync_write_pages.is_none() && !only_data && handle.plain_syncs >= PLAIN_SYNC_LIMIT;
        if is_presumed_fsync || file.is_clean_outside(&sync_write_pages.clone().unwrap_or_default())
        {
            return Some(ALL_PAGES);
        }

        let pages = match caller::sync_call(header.thread) {
            Some(SyncCall::File) => {
                handle.plain_syncs = handle.plain_syncs.saturating_add(1);
                return Some(ALL_PAGES);
            }
            Some(SyncCall::Memory(addresses)) => {
                caller::mapped_bytes(header, addresses).and_then(pages_around)
            }
            // Nothing points to a range: no synchronous write has come, and no mapped page that `msync` could mean.
            None if sync_write_pages.is_none() && !(only_data && file.is_mapped) => {
                return Some(ALL_PAGES);
            }
            Some(SyncCall::Other) | None if header.thread > 0 => sync_write_pages,
            Some(SyncCall::Other) | None => None,
        };

        handle.plain_syncs = 0;
        // Any sync may flush direct writes from the cache of the drive, so the range is then not certain.
        if file.has_direct_writes { None } else { pages }
    }
}

/// Returns the pages that the kernel writes for these bytes. Its own pages may be larger than those of the model.
fn pages_around(bytes: Range<u64>) -> Option<Range<u64>> {
    let unit = u64::try_from(sysconf(SysconfVar::PAGE_SIZE).ok()??).ok()?;
    Some(bytes.start / unit * unit / PAGE as u64..bytes.end.next_multiple_of(unit) / PAGE as u64)
}
