//! When the changes of a [`Tree`] become durable, and which of the others a power loss leaves.
//!
//! Every change has a time on the tree's own clock. A change of names or of a file's shape also gets a record in the
//! *journal*. To *commit* a record is to apply it to the durable version. The data of a file has no records: it reaches
//! the disk apart from them (`file.rs`), which is how a name can survive without its data.
//!
//! On ext4, records are committed in their order. A sync commits up to the last change of the synced inode, and a power
//! loss leaves a longer prefix. Under strict POSIX, a sync commits only the records of the synced inode, and a power loss
//! leaves any records that make a consistent tree.

use super::content::{ALL_PAGES, pages_of};
use super::file::{Cut, Reshape};
use super::metadata::Xattrs;
use super::{Kind, ROOT, Tree};
use faults::Random;
use faults::disk::{LostData, LostFiles, Promises, Torn};
use nix::errno::Errno;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// How many records may wait. Beyond that, the oldest one is committed, as by a real journal that is full.
const RECORD_LIMIT: usize = 1024;
/// The share of power losses after which all records may survive. The others end at a random time.
const LATEST_CUT_PERCENT: u64 = 40;
/// The chance of each record to survive, where the order is free.
const UNORDERED_SURVIVAL_PERCENT: u64 = 60;

/// A directory, a name in it, and the inode that the name refers to afterwards.
type Naming = (u64, String, Option<u64>);

/// A change that is not yet durable. It survives a power loss as a whole or not at all.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    time: u64,
    change: Change,
}

#[derive(Clone, Debug)]
enum Change {
    /// `has_directory` says whether a directory gets or loses a name.
    Names {
        namings: Vec<Naming>,
        has_directory: bool,
    },
    Shape(u64, Reshape),
    /// All extended attributes that an inode has afterwards.
    Xattrs(u64, Xattrs),
}

impl Record {
    fn namings(&self) -> &[Naming] {
        match &self.change {
            Change::Names { namings, .. } => namings,
            Change::Shape(..) | Change::Xattrs(..) => &[],
        }
    }

    /// Returns what the record changes: names in directories, or a file with an empty name.
    fn places(&self) -> Vec<(u64, &str)> {
        match &self.change {
            Change::Names { namings, .. } => {
                namings.iter().map(|(at, name, _)| (*at, &**name)).collect()
            }
            Change::Shape(file, _) | Change::Xattrs(file, _) => vec![(*file, "")],
        }
    }

    fn touches_any(&self, inodes: &BTreeSet<u64>) -> bool {
        self.places().iter().any(|(inode, _)| inodes.contains(inode))
    }
}

impl Tree {
    /// Changes names in one atomic step. Each naming is a directory, which must exist, a name in
    /// it, and the inode that gets the name, or `None` to remove the name.
    pub(crate) fn set_names(&mut self, namings: &[(u64, &str, Option<u64>)]) -> Result<(), Errno> {
        self.clock += 1;
        let of_data = false;
        let mut has_directory = false;
        for &(directory, name, inode) in namings {
            let names = self.names_mut(directory)?;
            let old = match inode {
                Some(inode) => names.insert(name.to_owned(), inode),
                None => names.remove(name),
            };
            self.note_change(directory, of_data);
            for (inode, is_gained) in [(old, false), (inode, true)] {
                let Some(inode) = inode else { continue };
                self.count_name(directory, inode, is_gained);
                self.note_change(inode, of_data);
                has_directory |= self.attributes(inode).is_ok_and(|about| about.directory);
            }
        }
        let namings =
            namings.iter().map(|&(at, name, inode)| (at, name.to_owned(), inode)).collect();
        self.record(Change::Names { namings, has_directory });
        Ok(())
    }

    /// Changes the length of a file, or punches a hole into it.
    pub(crate) fn reshape(&mut self, inode: u64, reshape: Reshape) -> Result<(), Errno> {
        self.clock += 1;
        let now = self.clock;
        self.change_file(inode, |file| file.reshape(reshape, now))?;
        self.note_change(inode, /* of_data */ true);
        self.record(Change::Shape(inode, reshape));
        Ok(())
    }

    /// Replaces the extended attributes of an inode.
    pub(crate) fn set_xattrs(&mut self, inode: u64, xattrs: Xattrs) -> Result<(), Errno> {
        self.metadata_mut(inode)?.xattrs.clone_from(&xattrs);
        self.clock += 1;
        self.note_change(inode, false);
        self.record(Change::Xattrs(inode, xattrs));
        Ok(())
    }

    /// Starts to write a file that replaces other content, as ext4 does with `auto_da_alloc`. The length enters the journal
    /// at once, but a commit does not wait for the data.
    pub(crate) fn start_writeback(&mut self, inode: u64) {
        if self.promises == Promises::Ext4
            && let Ok(file) = self.file_mut(inode)
            && file.is_dirty()
        {
            file.writeback_age = Some(0);
            let size = file.live().size();
            self.clock += 1;
            self.record(Change::Shape(inode, Reshape::Resize(size)));
            self.note_change(inode, /* of_data */ true);
        }
    }

    /// Completes the writebacks that started before the previous call. A file that has changed since is left out.
    pub(crate) fn finish_writeback(&mut self) {
        let files = self.inodes.iter_mut().filter_map(|(number, inode)| {
            let Kind::File(file) = &mut inode.kind else { return None };
            let age = file.writeback_age.as_mut()?;
            *age += 1;
            (*age > 1).then_some(*number)
        });
        for file in files.collect::<Vec<_>>() {
            let _ = self.sync_file(file);
        }
    }

    /// Notes that a sync of this inode must commit the journal up to now. `fdatasync` must only if the change is `of_data`.
    pub(crate) fn note_change(&mut self, inode: u64, of_data: bool) {
        if let Some(inode) = self.inodes.get_mut(&inode) {
            inode.changed = self.clock;
            if of_data {
                inode.data_changed = self.clock;
            }
        }
    }

    fn record(&mut self, change: Change) {
        self.journal.push(Record { time: self.clock, change });
        if self.journal.len() > RECORD_LIMIT {
            self.commit_until(self.journal[0].time);
        }
    }

    pub(crate) fn commit_until(&mut self, time: u64) {
        self.committed = self.committed.max(time);
        self.commit(|record| record.time <= time);
    }

    /// Takes the chosen records out of the journal, and applies them to the durable version in
    /// their order.
    fn commit(&mut self, mut is_chosen: impl FnMut(&Record) -> bool) {
        let chosen: Vec<Record> = self.journal.extract_if(.., |record| is_chosen(record)).collect();
        for Record { time, change } in chosen {
            match change {
                Change::Names { namings, .. } => {
                    namings.into_iter().for_each(|naming| self.commit_name(naming))
                }
                Change::Xattrs(inode, xattrs) => {
                    if let Ok(metadata) = self.metadata_mut(inode) {
                        metadata.durable_xattrs = xattrs;
                    }
                }
                Change::Shape(inode, reshape) => {
                    if let Ok(file) = self.file_mut(inode) {
                        file.commit(reshape, time);
                    }
                }
            }
        }
    }

    /// Applies a naming to the durable directory. The inode that is left without the name loses a
    /// reference.
    fn commit_name(&mut self, (directory, name, inode): Naming) {
        let kind = self.inodes.get_mut(&directory).map(|directory| &mut directory.kind);
        let unnamed = match (kind, inode) {
            (Some(Kind::Directory { durable, .. }), Some(inode)) => durable.insert(name, inode),
            (Some(Kind::Directory { durable, .. }), None) => durable.remove(&name),
            _ => inode,
        };
        unnamed.into_iter().for_each(|inode| self.forget_name(inode));
    }

    /// Commits what a sync of this inode makes durable. Under strict POSIX, that includes the directories which unsynced
    /// renames link to it.
    fn commit_for(&mut self, inode: u64, only_data: bool) {
        if self.promises == Promises::Ext4 {
            let synced = &self.inodes[&inode];
            return self.commit_until(if only_data { synced.data_changed } else { synced.changed });
        }
        let linked = self.linked_inodes(inode);
        self.commit(|record| record.touches_any(&linked));
    }

    /// Returns `inode` and all directories that records link to it, directly or through others. A
    /// rename from `a/` to `b/` links these two directories.
    fn linked_inodes(&self, inode: u64) -> BTreeSet<u64> {
        let mut linked = BTreeSet::from([inode]);
        loop {
            let count_before = linked.len();
            for record in &self.journal {
                if record.touches_any(&linked) {
                    linked.extend(record.namings().iter().map(|(directory, ..)| directory));
                }
            }
            if linked.len() == count_before {
                return linked;
            }
        }
    }

    /// Makes the content and the length of a file durable, like `fsync`.
    ///
    /// # Errors
    /// `ENOENT`, `EISDIR`.
    pub fn sync_file(&mut self, inode: u64) -> Result<(), Errno> {
        self.sync_pages(inode, &ALL_PAGES, false)
    }

    /// Like [`sync_file`](Self::sync_file), for `fdatasync`. On ext4, it does not commit a rename of the file.
    ///
    /// # Errors
    /// `ENOENT`, `EISDIR`.
    pub fn sync_data(&mut self, inode: u64) -> Result<(), Errno> {
        self.sync_pages(inode, &ALL_PAGES, true)
    }

    /// Like [`sync_data`](Self::sync_data), but only for the pages of a range, as with `O_DSYNC` or `msync`.
    ///
    /// # Errors
    /// `ENOENT`, `EISDIR`.
    pub fn sync_range(&mut self, inode: u64, (offset, length): (u64, u64)) -> Result<(), Errno> {
        self.sync_pages(inode, &pages_of(offset, length), true)
    }

    /// Makes these pages of a file durable, with the records that they need. `only_data` is set for
    /// `fdatasync`.
    pub(crate) fn sync_pages(
        &mut self,
        inode: u64,
        pages: &Range<u64>,
        only_data: bool,
    ) -> Result<(), Errno> {
        let covers_all_dirty_pages = self.file(inode)?.is_clean_outside(pages);

        if self.promises == Promises::Ext4 {
            let is_reshape =
                |record: &&Record| matches!(record.change, Change::Shape(file, _) if file == inode);
            let last_reshape =
                self.journal.iter().rfind(is_reshape).map_or(0, |record| record.time);
            self.commit_until(last_reshape);
        }

        // On ext4, a data sync that only overwrites durable pages needs no further commit. The dirty
        // pages outside the range have no blocks yet, so the journal knows nothing of them.
        let can_skip_journal = !covers_all_dirty_pages
            && only_data
            && self.promises == Promises::Ext4
            && self.file(inode)?.is_in_place(pages);
        if !can_skip_journal {
            self.commit_for(inode, only_data);
        }

        let file = self.file_mut(inode)?;
        if covers_all_dirty_pages {
            file.sync();
        } else {
            file.sync_pages(pages);
        }
        Ok(())
    }

    /// Makes the names in a directory durable.
    ///
    /// # Errors
    /// `ENOENT`, `ENOTDIR`.
    pub fn sync_directory(&mut self, directory: u64) -> Result<(), Errno> {
        self.names_mut(directory)?;
        self.commit_for(directory, false);
        Ok(())
    }

    /// Makes everything durable, like `syncfs`.
    pub fn sync_all(&mut self) {
        self.commit_until(self.clock);
        for inode in self.inodes.values_mut() {
            if let Kind::File(file) = &mut inode.kind {
                file.sync();
            }
        }
    }

    /// Draws the time at which a power loss cuts the journal, commits the records up to it that
    /// survive, and returns that time. On ext4 all of them survive; under strict POSIX some may
    /// not.
    fn commit_survivors(&mut self, random: &mut Random) -> u64 {
        let cut_time = if random.chance(LATEST_CUT_PERCENT) {
            self.clock
        } else {
            self.committed + random.below(self.clock - self.committed + 1)
        };
        let is_ordered = self.promises == Promises::Ext4 || random.chance(50);

        // A place is what a record changes: a name in a directory, or an inode itself.
        let mut lost_places = BTreeSet::new();
        let mut has_lost_directory = false;
        // The changes of one name or file keep their order. So do all changes around one of a directory, because files
        // could otherwise move into a directory that does not exist.
        self.commit(|record| {
            let places = record.places().into_iter().map(|(inode, name)| (inode, name.to_owned()));
            let is_directory = matches!(record.change, Change::Names { has_directory: true, .. });
            let depends_on_lost_record = has_lost_directory
                || (is_directory && !lost_places.is_empty())
                || places.clone().any(|place| lost_places.contains(&place));
            let survives = record.time <= cut_time
                && !depends_on_lost_record
                && (is_ordered || random.chance(UNORDERED_SURVIVAL_PERCENT));
            if !survives {
                lost_places.extend(places);
                has_lost_directory |= is_directory;
            }
            survives
        });
        cut_time
    }

    /// Simulates a power loss. With [`Torn::Nothing`], only what is durable survives. Otherwise some unsynced changes of
    /// names and lengths survive too, and the unsynced sectors that `torn` keeps.
    pub fn lose(&mut self, torn: Torn, random: &mut Random) -> LostData {
        let (lost, _files) = self.lose_inodes(torn, random);
        lost
    }

    /// Like [`lose`](Self::lose), and also returns the paths of the files that lost bytes or their name. `torn_file` has
    /// lost a part of a write.
    pub(crate) fn lose_files(
        &mut self,
        torn: Torn,
        torn_file: Option<u64>,
        random: &mut Random,
    ) -> (LostData, LostFiles) {
        let before = self.file_paths();
        let (lost, mut changed) = self.lose_inodes(torn, random);
        changed.extend(torn_file);
        let after = self.file_paths();

        let mut files = LostFiles::default();
        for (path, file) in before {
            if changed.contains(&file) {
                files.data.push(path.clone());
            }
            if after.get(&path) != Some(&file) {
                files.names.push(path);
            }
        }
        (lost, files)
    }

    fn file_paths(&self) -> BTreeMap<String, u64> {
        let mut files = BTreeMap::new();
        let mut next = vec![(String::new(), ROOT)];
        while let Some((path, inode)) = next.pop() {
            match self.entries(inode) {
                Ok(entries) => next.extend(
                    entries.into_iter().map(|(name, child)| (format!("{path}/{name}"), child)),
                ),
                // Only a directory has entries, so this is a file.
                Err(_) => drop(files.insert(path.trim_start_matches('/').to_owned(), inode)),
            }
        }
        files
    }

    /// Simulates a power loss: cuts the journal, and resets each inode to what survives. Returns
    /// the totals of what was lost, and the files that lost bytes.
    fn lose_inodes(&mut self, torn: Torn, random: &mut Random) -> (LostData, BTreeSet<u64>) {
        let mut files_with_loss = BTreeSet::new();
        let journal_end =
            if torn == Torn::Nothing { self.committed } else { self.commit_survivors(random) };
        let lost_shapes = self.discard_journal();

        let mut total = LostData::default();
        let is_ext4 = self.promises == Promises::Ext4;
        for (number, inode) in &mut self.inodes {
            // Data of an inode that the program has removed does not count as lost.
            let mut ignored = LostData::default();
            let lost = if inode.links.is_removed { &mut ignored } else { &mut total };
            if inode.metadata.xattrs != inode.metadata.durable_xattrs {
                lost.names += 1;
            }
            inode.metadata.xattrs.clone_from(&inode.metadata.durable_xattrs);

            match &mut inode.kind {
                Kind::File(file) => {
                    let shapes = lost_shapes.get(number).map_or(&[][..], Vec::as_slice);
                    let before_first_lost_shape =
                        shapes.first().map_or(self.clock, |(time, _)| time - 1);
                    let time = if is_ext4 { journal_end } else { before_first_lost_shape };
                    let has_data_first = is_ext4 && file.is_syncing;
                    let bytes_before = lost.bytes;
                    file.lose(torn, Cut { time, lost: shapes, has_data_first }, random, lost);
                    if lost.bytes > bytes_before {
                        files_with_loss.insert(*number);
                    }
                }
                Kind::Directory { live, durable } => {
                    let changed =
                        live.iter().filter(|(name, number)| durable.get(*name) != Some(number));
                    let restored = durable.keys().filter(|name| !live.contains_key(*name));
                    lost.names += (changed.count() + restored.count()) as u64;
                    live.clone_from(durable);
                }
            }
        }

        self.committed = self.clock;
        let is_full = false;
        self.fill(is_full);
        self.recount();
        (total, files_with_loss)
    }

    /// Empties the journal. Returns the resizes and holes that it had for each inode, with their
    /// times, oldest first.
    fn discard_journal(&mut self) -> BTreeMap<u64, Vec<(u64, Reshape)>> {
        let mut lost_shapes = BTreeMap::<u64, Vec<_>>::new();
        for Record { time, change } in std::mem::take(&mut self.journal) {
            if let Change::Shape(inode, reshape) = change {
                lost_shapes.entry(inode).or_default().push((time, reshape));
            }
        }
        lost_shapes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_power_loss_names_the_files_that_lost_bytes_or_their_name() {
        let mut tree = Tree::new(Promises::Posix, 1 << 20);
        let folder = tree.make_directory(ROOT, "wal", 0o755).unwrap();
        let [log, _, torn] =
            ["log", "safe", "torn"].map(|name| tree.create(folder, name, 0o644).unwrap());
        tree.sync_all();
        tree.write(log, 0, b"entry").unwrap();
        let new = tree.create(ROOT, "new", 0o644).unwrap();
        tree.write(new, 0, b"state").unwrap();
        tree.sync_data(new).unwrap();
        let (_, files) = tree.lose_files(Torn::Nothing, Some(torn), &mut Random::new(1, 1));
        assert_eq!(files.data, ["wal/log", "wal/torn"]);
        assert_eq!(files.names, ["new"], "its bytes were synced, and its folder was not");
    }
}
