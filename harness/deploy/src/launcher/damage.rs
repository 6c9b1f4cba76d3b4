//! Damages a file in a data folder and undoes the damage, or wipes the folder.
//!
//! The place is always among the written data. Damage to the zeros of a preallocated file would test nothing.

use faults::Random;
use faults::disk::{Confined, FlippedBit, TruncatedFile};
use mechanisms::disk::data_ranges;
use std::fs::{self, File};
use std::io::{Error, ErrorKind, Result};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// How many of the newest files a node may still write to: its log, the log's next file and a snapshot.
const LIVE_FILES: usize = 3;
/// How often damage that may be anywhere prefers the live files, in percent. A server can have hundreds of others.
const LIVE_PERCENT: u64 = 60;
/// How far damage at rest stays from the last non-zero byte of its file, in bytes. In a file with less than twice as
/// much data, it stays in the first half.
const MARGIN_BYTES: usize = 64 * 1024;
/// A block of this many bytes counts as written if one of them is not zero.
const BLOCK_BYTES: usize = 16;
/// How many bytes before the damage must be unchanged for the damage to be undone.
const WITNESS_BYTES: u64 = 32;
/// The ID of the random stream that chooses the place.
const DAMAGE_STREAM: u64 = 1;
/// How many files behind a link are searched for data of the node.
const MAX_LINKED_FILES: usize = 10_000;

/// Where damage may be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DamageScope {
    /// In files that the node no longer writes to, and not near their ends. There, damage looks like a torn write.
    AtRest,
    /// Like `AtRest`, for a node with a second log. The files whose names begin with this prefix belong to that log, and
    /// each log has live files of its own.
    AtRestBeside(&'static str),
    /// In any file, at any byte.
    Anywhere,
}

/// A byte of a file that was chosen for damage.
pub(super) struct Place {
    folder: Confined,
    /// The path relative to the data folder.
    path: PathBuf,
    file: File,
    offset: u64,
    bit: u8,
}

/// What is needed to undo damage.
pub(super) struct Undo {
    folder: Confined,
    path: PathBuf,
    offset: u64,
    /// The bytes that the damage replaced or removed.
    original: Vec<Extent>,
    /// The length of the file before a truncation.
    length: Option<u64>,
    /// The bytes up to and including `offset`, as the damage left them.
    witness: Vec<u8>,
}

/// Bytes of a file with their offset. A sparse file may be far larger than the memory, so holes are never read.
type Extent = (u64, Vec<u8>);

impl Place {
    /// Chooses a place in `folder` or below it. Returns `None` if no file has one within `reach`. Files behind
    /// links and mounts are left out.
    pub(super) fn choose(folder: &Confined, reach: DamageScope, seed: u64) -> Result<Option<Self>> {
        let mut random = Random::new(seed, DAMAGE_STREAM);
        for path in unless_refused(candidates(folder, reach, &mut random))?.unwrap_or_default() {
            let extents = read_from(&File::open(folder.join(&path).path())?, 0)?;
            let content: Vec<u8> =
                Vec::from_iter(extents.iter().map(|(_, bytes)| &bytes[..])).concat();
            // `content` has no holes, so this gives the offset in the file for each of its bytes.
            let mut offsets = extents.iter().flat_map(|(at, bytes)| *at..at + bytes.len() as u64);
            if let Some(offset) =
                choose_offset(&content, reach, &mut random).and_then(|n| offsets.nth(n))
                && let Some(file) = unless_refused(folder.edit(&path))?
            {
                let folder = folder.clone();
                let bit = random.below(8) as u8;
                return Ok(Some(Self { folder, path, file, offset, bit }));
            }
        }
        Ok(None)
    }

    /// Flips a bit at this place, with one sync.
    pub(super) fn flip(self) -> Result<(FlippedBit, Undo)> {
        let offset = self.offset;
        let byte = read(&self.file, self.offset..self.offset + 1)?;
        self.file.write_all_at(&[byte[0] ^ (1 << self.bit)], offset)?;
        Ok((
            FlippedBit { file: self.name(), offset, bit: self.bit },
            self.finish(vec![(offset, byte)], None)?,
        ))
    }

    /// Cuts the file off at this place, with one sync.
    pub(super) fn truncate(self) -> Result<(TruncatedFile, Undo)> {
        let length = self.offset;
        let before = self.file.metadata()?.len();
        let original = read_from(&self.file, length)?;
        self.file.set_len(length)?;
        let truncated = TruncatedFile { file: self.name(), length, removed: before - length };
        Ok((truncated, self.finish(original, Some(before))?))
    }

    fn name(&self) -> String {
        self.path.display().to_string()
    }

    fn finish(self, original: Vec<Extent>, length: Option<u64>) -> Result<Undo> {
        let Self { folder, path, file, offset, .. } = self;
        file.sync_all()?;
        Ok(Undo { folder, path, offset, original, length, witness: witness(&file, offset)? })
    }
}

impl Undo {
    /// Restores the original bytes, with one sync. Does nothing and returns `false` if the node has since removed the
    /// file or rewritten the place.
    pub(super) fn apply(&self) -> Result<bool> {
        // The witness is the bytes up to the damaged place, as the damage left them.
        let is_unchanged = match File::open(self.folder.join(&self.path).path()) {
            Err(error) if error.kind() == ErrorKind::NotFound => false,
            file => witness(&file?, self.offset)? == self.witness,
        };
        if is_unchanged {
            let file = self.folder.edit(&self.path)?;
            self.original.iter().try_for_each(|(at, bytes)| file.write_all_at(bytes, *at))?;
            // Only a truncation has recorded a length.
            self.length.map_or(Ok(()), |length| file.set_len(length))?;
            file.sync_all()?;
        }
        Ok(is_unchanged)
    }
}

/// Empties a data folder durably, and returns whether it held a file. The folder stays, because a disk may be mounted there.
///
/// Removes nothing if a part of the data is out of reach: on a mount, or behind a link to something that has changed
/// `since` the run began. No system claims to survive the loss of only the other part.
pub(super) fn wipe(folder: &Confined, since: SystemTime) -> Result<bool> {
    let advise = |error: Error| match error.kind() {
        ErrorKind::CrossesDevices => Error::other(format!(
            "{error}, and the harness deletes nothing outside its run folder; keep the data in {{data}} itself, and \
             choose the drive with `--results`"
        )),
        _ => error,
    };
    let mut has_files = false;
    for (path, about) in folder.walk().map_err(advise)? {
        let path = folder.join(path).path();
        let about = about.map_err(advise)?;
        has_files |= about.is_file();
        if about.is_symlink() && leads_to_data(&path, &folder.path(), since) {
            let what =
                format!("{} links to files that may have changed in this run", path.display());
            return Err(advise(Error::new(ErrorKind::CrossesDevices, what)));
        }
    }
    folder.clear(&[]).map_err(advise)?;
    // Without this sync, a later power loss would restore the deleted directory entries.
    File::open(folder.path())?.sync_all().map(|()| has_files)
}

/// Returns whether a link leads out of the node's folder, to a file that has changed `since` or to too many to tell.
///
/// `data` is the data folder, whose parent is the node's folder.
fn leads_to_data(link: &Path, data: &Path, since: SystemTime) -> bool {
    let node_folder = data.parent().and_then(|node_folder| node_folder.canonicalize().ok());
    // `canonicalize` leaves the namespace of a simulated disk, and so would not find the link itself.
    let Ok(target) = fs::read_link(link).and_then(|to| link.with_file_name(to).canonicalize())
    else {
        return false;
    };
    let stays_inside = node_folder.is_some_and(|folder| target.starts_with(folder));
    !stays_inside && may_hold_changed_file(target, since)
}

/// Returns whether a file at or below `root` has changed `since`, or there are too many entries to tell.
fn may_hold_changed_file(root: PathBuf, since: SystemTime) -> bool {
    let mut unvisited = vec![root];
    for _ in 0..MAX_LINKED_FILES {
        let Some(path) = unvisited.pop() else { break };
        let Ok(metadata) = path.symlink_metadata() else { continue };
        if metadata.is_dir() {
            let Ok(entries) = fs::read_dir(path) else { continue };
            unvisited.extend(entries.flatten().map(|entry| entry.path()));
        } else if metadata.is_file() && metadata.modified().is_ok_and(|time| time >= since) {
            return true;
        }
    }
    !unvisited.is_empty()
}

/// Returns `None` in place of the error by which [`Confined`] refuses a link or a mount.
fn unless_refused<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::CrossesDevices => Ok(None),
        other => other.map(Some),
    }
}

/// Returns the regular files and the directories below `folder`, and the folder itself.
pub(super) fn walk(folder: &Path) -> Result<Vec<(PathBuf, fs::Metadata)>> {
    let entries = Confined::new(folder, 0).walk()?.into_iter();
    let below = entries.filter_map(|(path, about)| Some((folder.join(path), about.ok()?)));
    let all = [(folder.to_owned(), fs::metadata(folder)?)].into_iter().chain(below);
    Ok(all.filter(|(_, about)| about.is_dir() || about.is_file()).collect())
}

/// Returns the non-empty files within `reach`, in the order in which they are tried.
///
/// The `LIVE_FILES` most recently modified files count as live, and the others as at rest. With `AtRestBeside`, the
/// files with the prefix and those without it each have their own live files.
fn candidates(folder: &Confined, reach: DamageScope, random: &mut Random) -> Result<Vec<PathBuf>> {
    let mut files = files_oldest_first(folder)?;
    match reach {
        DamageScope::AtRest => {
            take_live(&mut files);
            random.shuffle(&mut files);
            Ok(files)
        }
        DamageScope::AtRestBeside(prefix) => {
            let has_prefix = |path: &PathBuf| {
                path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(prefix))
            };
            let (mut prefixed, mut others): (Vec<_>, Vec<_>) =
                files.into_iter().partition(has_prefix);
            take_live(&mut prefixed);
            take_live(&mut others);
            let mut at_rest = [prefixed, others].concat();
            random.shuffle(&mut at_rest);
            Ok(at_rest)
        }
        DamageScope::Anywhere => {
            let mut live = take_live(&mut files);
            let mut at_rest = files;
            random.shuffle(&mut at_rest);
            random.shuffle(&mut live);
            let groups =
                if random.chance(LIVE_PERCENT) { [live, at_rest] } else { [at_rest, live] };
            Ok(groups.concat())
        }
    }
}

/// Returns the non-empty files below `folder`, ordered by the time of their last change.
fn files_oldest_first(folder: &Confined) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for (path, metadata) in folder.walk()? {
        if let Ok(metadata) = metadata
            && metadata.is_file()
            && metadata.len() > 0
        {
            files.push((metadata.modified().ok(), path));
        }
    }
    files.sort();
    Ok(files.into_iter().map(|(_, path)| path).collect())
}

/// Removes the `LIVE_FILES` newest files from the list, and returns them.
fn take_live(oldest_first: &mut Vec<PathBuf>) -> Vec<PathBuf> {
    oldest_first.split_off(oldest_first.len().saturating_sub(LIVE_FILES))
}

/// Draws an offset in a written block within `reach`. At rest, a block is a single byte, so no zero is chosen.
fn choose_offset(content: &[u8], reach: DamageScope, random: &mut Random) -> Option<usize> {
    let written_end = content.iter().rposition(|byte| *byte != 0)? + 1;
    let is_at_rest = reach != DamageScope::Anywhere;
    let margin = if is_at_rest { MARGIN_BYTES.min(written_end / 2) } else { 0 };
    let block_bytes = if is_at_rest { 1 } else { BLOCK_BYTES };
    let blocks = content[..written_end - margin].chunks(block_bytes).enumerate();
    let mut written_blocks = blocks.filter(|(_, block)| block.iter().any(|byte| *byte != 0));
    let chosen = random.below(written_blocks.clone().count() as u64);
    let (block_index, block) = written_blocks.nth(chosen as usize)?;
    let offset_in_block = random.below(block.len() as u64) as usize;
    Some(block_index * block_bytes + offset_in_block)
}

/// Reads the byte at `offset` and up to [`WITNESS_BYTES`] before it, as far as the file reaches.
fn witness(file: &File, offset: u64) -> Result<Vec<u8>> {
    read(file, offset.saturating_sub(WITNESS_BYTES)..file.metadata()?.len().min(offset + 1))
}

fn read_from(file: &File, offset: u64) -> Result<Vec<Extent>> {
    let ranges = data_ranges(file)?.into_iter().map(|range| range.start.max(offset)..range.end);
    ranges.map(|range| Ok((range.start, read(file, range)?))).collect()
}

fn read(file: &File, range: Range<u64>) -> Result<Vec<u8>> {
    let mut bytes = vec![0; range.end.saturating_sub(range.start) as usize];
    file.read_exact_at(&mut bytes, range.start).map(|()| bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    /// Returns a folder with one preallocated log in a subfolder, and its path and content.
    fn live_log() -> (tempfile::TempDir, PathBuf, Vec<u8>) {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("wal/log");
        let content = [&[7, 0, 0, 9][..], &[0; 999]].concat();
        fs::create_dir(folder.path().join("wal")).unwrap();
        fs::write(&path, &content).unwrap();
        std::os::unix::fs::symlink("wal/log", folder.path().join("link")).unwrap();
        (folder, path, content)
    }

    #[test]
    fn damage_anywhere_reaches_every_written_byte_of_a_live_log() {
        let (folder, path, content) = live_log();
        let choose =
            |reach, seed| Place::choose(&Confined::entry(folder.path()), reach, seed).unwrap();
        assert!(choose(DamageScope::AtRest, 1).is_none(), "the only file is live");

        let mut offsets = BTreeSet::new();
        for seed in 0..30 {
            let (flipped, undo) = choose(DamageScope::Anywhere, seed).unwrap().flip().unwrap();
            let mut damaged = content.clone();
            damaged[flipped.offset as usize] ^= 1 << flipped.bit;
            assert_eq!((flipped.file.as_str(), fs::read(&path).unwrap()), ("wal/log", damaged));
            assert!(undo.apply().unwrap());
            offsets.insert(flipped.offset);
        }
        assert_eq!(
            offsets,
            BTreeSet::from([0, 1, 2, 3]),
            "the zeros after the first four bytes are only preallocated"
        );
    }

    #[test]
    fn a_busy_log_does_not_make_the_live_files_of_an_idle_one_look_old() {
        let folder = tempfile::tempdir().unwrap();
        for (second, name) in (0..).zip(["a1", "a2", "a3", "a4", "b1", "b2", "b3", "b4"]) {
            let path = folder.path().join(name);
            fs::write(&path, [1; 8]).unwrap();
            let time = std::time::UNIX_EPOCH + std::time::Duration::from_secs(second);
            File::open(path).unwrap().set_modified(time).unwrap();
        }
        let chosen = |seed| {
            Place::choose(&Confined::entry(folder.path()), DamageScope::AtRestBeside("b"), seed)
                .unwrap()
                .unwrap()
                .name()
        };
        assert_eq!(Vec::from_iter((0..30).map(chosen).collect::<BTreeSet<_>>()), ["a1", "b1"]);
    }

    #[test]
    fn data_behind_a_link_is_neither_damaged_nor_wiped() {
        for link in ["nodes", "nodes/n1", "nodes/n1/data", "nodes/n1/data/wal"] {
            let [run, user] = [(); 2].map(|()| tempfile::tempdir().unwrap());
            let at = run.path().join(link);
            let file = user.path().join("nodes/n1/data/wal/log");
            for path in [&at, &file] {
                fs::create_dir_all(path.parent().unwrap()).unwrap();
            }
            fs::write(&file, "keep").unwrap();
            std::os::unix::fs::symlink(user.path().join(link), at).unwrap();

            let data = records::confine(&run.path().join("nodes/n1/data"));
            assert!(Place::choose(&data, DamageScope::Anywhere, 1).unwrap().is_none());
            let refusal = wipe(&data, SystemTime::UNIX_EPOCH).unwrap_err().to_string();
            assert!(
                refusal.contains(&format!("{link} ")) && refusal.contains("--results"),
                "{refusal}"
            );

            // A link to files that the node only reads is removed.
            let later = SystemTime::now() + std::time::Duration::from_secs(1);
            assert_eq!(wipe(&data, later).ok(), link.ends_with("wal").then_some(false));
            assert_eq!(fs::read(file).unwrap(), b"keep");
        }
    }

    #[test]
    fn a_file_that_is_larger_than_the_memory_is_cut_and_restored() {
        let folder = tempfile::tempdir().unwrap();
        let data = Confined::entry(folder.path());
        // The file is sparse. It has 1 TiB, and its only written byte is in the middle.
        let far = 1 << 39;
        let file = data.join("map").create().unwrap();
        file.set_len(2 * far).and(file.write_all_at(&[7], far)).unwrap();

        let (cut, undo) =
            Place::choose(&data, DamageScope::Anywhere, 1).unwrap().unwrap().truncate().unwrap();
        assert_eq!((cut.length, cut.removed, undo.apply().unwrap()), (far, far, true));
        assert_eq!(
            (file.metadata().unwrap().len(), read(&file, far..far + 1).unwrap()),
            (2 * far, vec![7])
        );
    }

    #[test]
    fn a_truncation_is_undone_unless_the_node_has_appended() {
        for has_appended in [false, true] {
            let (folder, path, content) = live_log();
            let place = Place::choose(&Confined::entry(folder.path()), DamageScope::Anywhere, 1)
                .unwrap()
                .unwrap();

            let (truncated, undo) = place.truncate().unwrap();
            let mut left = fs::read(&path).unwrap();
            assert_eq!(left, content[..truncated.length as usize]);
            assert_eq!(
                truncated.length + truncated.removed,
                1003,
                "the log has 4 written and 999 preallocated bytes"
            );

            if has_appended {
                left.push(5);
                fs::write(&path, &left).unwrap();
            }

            assert_eq!(undo.apply().unwrap(), !has_appended);
            assert_eq!(fs::read(&path).unwrap(), if has_appended { left } else { content });
        }
    }
}
