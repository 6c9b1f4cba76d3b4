//! Names the operations that change a disk, counts them as [moments](Moment), and stops the disk at a wanted one.
//!
//! Holding an operation delays the node, so the disk holds nothing until a wanted moment comes. From then on it answers
//! no request, so the files stay as they were at that moment.

use crate::disk::fuse::{Arguments, Header, op, requests};
use crate::disk::model::content::{PAGE, SECTOR};
use crate::disk::model::{Kind, ROOT, Tree};
use crate::disk::states::{DividedWrite, Snapshots};
use faults::disk::{LostData, LostFiles, Promises, Sightings, Torn, WatchCommand};
use faults::{Moment, Random, matches, path_kind};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// A disk that hears nothing from its controller for this long goes on, and waits for no moment any more.
const SILENCE_LIMIT: Duration = Duration::from_secs(3);
/// The most moments in one reply, which must fit into the buffer of a socket.
const SEEN_LIMIT: usize = 128;
/// The most files that a power loss names.
const FILES_LIMIT: usize = 20;
/// The most inodes and threads that are remembered.
const MEMORY_LIMIT: usize = 4096;
/// In a series of equal operations, the seed chooses among so many.
const SERIES_LENGTH: u64 = 4;

/// A moment at which the disk is to stop.
struct Wanted {
    moment: Moment,
    from: Instant,
    /// The latest operation that matched the first half of the moment.
    after: Option<String>,
    /// How often the moment is still let pass.
    skips: u64,
}

/// The first part of a write, which reaches the disk if the power fails.
struct Tear {
    inode: u64,
    offset: u64,
    kept: Vec<u8>,
    lost_bytes: u64,
}

#[derive(Default)]
pub(super) struct Watch {
    /// The process of the controller. Its own operations, such as damage to a file, are no moments.
    pub(super) controller: Option<i32>,
    /// The thread of the last operation that was not the controller's.
    node_thread: i32,
    last_command: Option<Instant>,
    paths: BTreeMap<u64, Option<String>>,
    /// The last operation, and that of each thread.
    previous: Option<String>,
    previous_of_thread: BTreeMap<i32, String>,
    /// The inode and the end of the last operation, if that was a write that filled the rest of a page.
    filled_page: Option<(u64, u64)>,
    sightings: Sightings,
    wanted: Vec<Wanted>,
    seed: u64,
    tear: Option<Tear>,
    lost_files: Option<LostFiles>,
    pub(super) snapshots: Snapshots,
}

impl Watch {
    /// Carries out a command. Unless it asks for crash states or lost files, returns the moments
    /// seen since the last report, and the wanted moment that was reached, if any.
    pub(super) fn execute(&mut self, command: WatchCommand) -> Sightings {
        let now = Instant::now();
        match command {
            WatchCommand::States(command) => {
                self.last_command.get_or_insert(now);
                return Sightings {
                    state: self.snapshots.execute(command),
                    ..Sightings::default()
                };
            }
            WatchCommand::LostFiles => {
                return Sightings { lost_files: self.lost_files.clone(), ..Sightings::default() };
            }
            // `Report` only wants the result below. The mount carries out the other three itself.
            WatchCommand::Report
            | WatchCommand::Limitations
            | WatchCommand::HoldNext(_)
            | WatchCommand::EndSetUp => {}
            WatchCommand::Release => self.release(),
            WatchCommand::NewProcess => self.previous = None,
            WatchCommand::StopAt(moments, seed) => {
                let wanted = moments.into_iter().map(|(moment, delay)| {
                    // In a series of equal operations, the seed chooses how many to let pass.
                    let is_series =
                        matches!(&moment, Moment::Between(Some(previous), next) if previous == next);
                    let skips = if is_series { seed % SERIES_LENGTH } else { 0 };
                    Wanted { moment, from: now + delay, after: None, skips }
                });
                self.wanted = wanted.collect();
                self.seed = seed;
            }
        }

        self.last_command = Some(now);
        Sightings {
            seen: std::mem::take(&mut self.sightings.seen),
            reached: self.sightings.reached.clone(),
            ..Sightings::default()
        }
    }

    /// Forgets all of a watched first start but its snapshots. Strikes would wait in vain for its moments.
    pub(super) fn end_first_start(&mut self) {
        if self.snapshots.end_first_start() {
            let snapshots = std::mem::take(&mut self.snapshots);
            *self = Self { controller: self.controller, snapshots, ..Self::default() };
        }
    }

    pub(super) fn is_holding(&self) -> bool {
        self.sightings.reached.is_some()
    }

    pub(super) fn release_if_abandoned(&mut self) {
        if self.last_command.is_some_and(|last| last.elapsed() > SILENCE_LIMIT) {
            self.release();
        }
    }

    fn release(&mut self) {
        self.wanted = Vec::new();
        self.sightings.reached = None;
        self.tear = None;
    }

    /// Simulates a power loss. The first part of a held write becomes durable just before it. Also returns the
    /// digest of the files that must be left.
    pub(super) fn lose_power(
        &mut self,
        tree: &mut Tree,
        torn: Torn,
        random: &mut Random,
    ) -> (LostData, u64) {
        let mut tear = self.tear.take();
        if let Some(Tear { inode, offset, kept, .. }) = &tear {
            let persisted = tree.write(*inode, *offset, kept).and_then(|()| tree.sync_data(*inode));
            if persisted.is_err() {
                tear = None;
            }
        }
        self.release();
        self.paths.clear();

        // If nothing unsynced survives, the result is known before the loss.
        let predicted_digest = (torn == Torn::Nothing).then(|| tree.durable().digest());
        let (mut lost, mut files) =
            tree.lose_files(torn, tear.as_ref().map(|write| write.inode), random);
        files.data.truncate(FILES_LIMIT);
        files.names.truncate(FILES_LIMIT);
        self.lost_files = Some(files);

        if let Some(Tear { kept, lost_bytes, .. }) = tear {
            lost.torn_bytes += kept.len() as u64;
            lost.bytes += lost_bytes;
        }
        (lost, predicted_digest.unwrap_or_else(|| tree.durable().digest()))
    }

    /// Counts the moments of a request that is about to change the disk, and offers them to the
    /// snapshots. If one of them is wanted, the watch holds the disk from now on.
    ///
    /// Every such request has a moment before it. A write that can tear has another in its middle.
    /// The watch is idle until its first command, and ignores the controller's own requests.
    pub(super) fn observe(&mut self, tree: &Tree, header: Header, fields: Arguments<'_>) {
        if self.last_command.is_none() {
            return;
        }
        let Some((verb, name)) = requests::change(header, fields) else { return };
        if self.is_controller(header.thread) {
            return;
        }

        let Some(path) = self.path_kind_of(tree, header.inode, name) else { return };
        if matches!(verb, "rename" | "remove") || self.paths.len() > MEMORY_LIMIT {
            self.paths.clear();
        }

        let operation = format!("{verb} {path}");
        let divided_write = self.divide_write(tree, header, fields);
        let tearable_path = divided_write.map(|_| path.as_str());
        self.sightings.reached = self.advance_wanted(&operation, tearable_path);
        let previous_operation = self.predecessor(header.thread, &operation, &path);

        if let Some(DividedWrite { inode, offset, kept, lost }) = divided_write {
            let stops_in_write =
                matches!(self.sightings.reached, Some((_, Moment::DuringWrite(_))));
            if stops_in_write {
                let lost_bytes = lost.len() as u64;
                self.tear = Some(Tear { inode, offset, kept: kept.to_vec(), lost_bytes });
            }
            self.count_moment(tree, Moment::DuringWrite(path), divided_write);
        }
        self.count_moment(tree, Moment::Between(previous_operation, operation), divided_write);
    }

    /// Returns the path of `name` in the directory `inode`, with `N` in place of numbers. An empty
    /// name stands for the inode itself. Returns `None` if the inode has no path.
    fn path_kind_of(&mut self, tree: &Tree, inode: u64, name: &str) -> Option<String> {
        let path = self.paths.entry(inode).or_insert_with(|| find_path(tree, inode)).as_ref()?;
        let is_root = path.is_empty() && name.is_empty();
        Some(if is_root { "./".to_owned() } else { path_kind(&format!("{path}{name}")) })
    }

    /// Shows an operation to the wanted moments. Returns the first that it reaches, with its index.
    fn advance_wanted(
        &mut self,
        operation: &str,
        tearable_path: Option<&str>,
    ) -> Option<(usize, Moment)> {
        let now = Instant::now();
        for (index, wanted) in self.wanted.iter_mut().enumerate() {
            if wanted.from <= now
                && let Some(moment) = wanted.advance(operation, tearable_path)
            {
                return Some((index, moment));
            }
        }
        None
    }

    /// Offers a moment to the snapshots, and counts it as seen.
    fn count_moment(&mut self, tree: &Tree, moment: Moment, write: Option<DividedWrite<'_>>) {
        self.snapshots.observe(tree, &moment, write);
        if self.sightings.seen.len() < SEEN_LIMIT || self.sightings.seen.contains_key(&moment) {
            *self.sightings.seen.entry(moment).or_default() += 1;
        }
    }

    /// Notes an operation, and returns the one that it follows. Threads that work on different files meet by chance, so
    /// each has a sequence of its own.
    fn predecessor(&mut self, thread: i32, operation: &str, path: &str) -> Option<String> {
        if self.previous_of_thread.len() > MEMORY_LIMIT {
            self.previous_of_thread.clear();
        }
        let own = self.previous_of_thread.insert(thread, operation.to_owned());
        let last = self.previous.replace(operation.to_owned())?;
        match own {
            // The disk's last operation was on another file, so the thread's own last operation
            // counts.
            Some(own) if !last.ends_with(path) => Some(own),
            _ => Some(last),
        }
    }

    /// Returns whether a thread is the controller's. Remembers the last other thread, to spare a
    /// look into `/proc`.
    pub(super) fn is_controller(&mut self, thread: i32) -> bool {
        let has_thread =
            |process| std::fs::exists(format!("/proc/{process}/task/{thread}")).unwrap_or(false);
        let is_controller = thread != self.node_thread && self.controller.is_some_and(has_thread);
        if !is_controller {
            self.node_thread = thread;
        }
        is_controller
    }

    /// Divides a write where a power loss could tear it: between sectors, or between pages if it
    /// extends a file on ext4. Returns `None` for other requests, and for a write that cannot tear.
    fn divide_write<'a>(
        &mut self,
        tree: &Tree,
        header: Header,
        mut fields: Arguments<'a>,
    ) -> Option<DividedWrite<'a>> {
        let filled_page = self.filled_page.take();
        if header.operation != op::WRITE {
            return None;
        }
        let (offset, bytes) = requests::written(&mut fields).ok()?;
        let end = offset.checked_add(bytes.len() as u64)?;

        // The kernel may pass on one write in two requests, which meet at the border of a page.
        if filled_page == Some((header.inode, offset)) {
            return Some(DividedWrite { inode: header.inode, offset, kept: &[], lost: bytes });
        }
        let fills_rest_of_page =
            end.is_multiple_of(PAGE as u64) && !offset.is_multiple_of(PAGE as u64);
        self.filled_page = fills_rest_of_page.then_some((header.inode, end));

        let extends = end > tree.attributes(header.inode).ok()?.size;
        let unit =
            if extends && tree.promises == Promises::Ext4 { PAGE as u64 } else { SECTOR as u64 };

        // The seed chooses one of the borders inside the write. Without any, it cannot tear.
        let first_unit = offset / unit;
        let last_unit = end.checked_sub(1)? / unit;
        let border_count = last_unit.checked_sub(first_unit)?;
        let kept_units = 1 + self.seed.checked_rem(border_count)?;
        let border = (first_unit + kept_units) * unit;
        let (kept, lost) = bytes.split_at((border - offset) as usize);
        Some(DividedWrite { inode: header.inode, offset, kept, lost })
    }
}

impl Wanted {
    /// Returns the moment without wildcards, if this operation reaches it. `tearable` is the path of a write that can tear.
    fn advance(&mut self, operation: &str, tearable: Option<&str>) -> Option<Moment> {
        match &self.moment {
            Moment::DuringWrite(pattern) => tearable
                .filter(|path| matches(pattern, path))
                .map(|path| Moment::DuringWrite(path.to_owned())),
            Moment::Between(after, before) => {
                // `after` and `before` are patterns. `self.after` is the operation that has matched
                // `after`.
                let is_first_half_met = after.is_some() == self.after.is_some();
                if is_first_half_met && matches(before, operation) {
                    if self.skips == 0 {
                        return Some(Moment::Between(self.after.take(), operation.to_owned()));
                    }
                    self.skips -= 1;
                } else if after.as_ref().is_some_and(|after| matches(after, operation)) {
                    self.after = Some(operation.to_owned());
                }
                None
            }
            _ => None,
        }
    }
}

/// Returns a path of an inode, or `None` if it has no name. That of a directory ends with a slash, and that of the root
/// is empty.
fn find_path(tree: &Tree, inode: u64) -> Option<String> {
    if inode == ROOT {
        return Some(String::new());
    }
    let (parent, name) = tree.inodes.iter().find_map(|(number, other)| match &other.kind {
        Kind::Directory { live, .. } => {
            let (name, _) = live.iter().find(|(_, child)| **child == inode)?;
            Some((*number, name))
        }
        Kind::File(_) => None,
    })?;
    let slash = if tree.attributes(inode).ok()?.directory { "/" } else { "" };
    Some(format!("{}{name}{slash}", find_path(tree, parent)?))
}
