//! Damages a file in a data folder, and undoes the damage.
//!
//! The place is always among the written data. Damage to the zeros of a preallocated file would test nothing.

use faults::Random;
use faults::disk::{FlippedBit, TruncatedFile};
use std::fs::{self, File};
use std::io::{ErrorKind, Result};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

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
const WITNESS_BYTES: usize = 32;
/// The ID of the random stream that chooses the place.
const DAMAGE_STREAM: u64 = 1;

/// Where damage may be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reach {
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
    path: PathBuf,
    /// The path relative to the data folder.
    name: String,
    content: Vec<u8>,
    offset: usize,
    bit: u8,
}

/// What is needed to undo damage.
pub(super) struct Undo {
    path: PathBuf,
    offset: usize,
    /// The bytes that were at `offset`.
    original: Vec<u8>,
    /// The bytes just before `offset`.
    witness: Vec<u8>,
    /// The byte that the damage left at `offset`; `None` if the file ends there.
    damaged: Option<u8>,
}

impl Place {
    /// Chooses a place in `folder` or below it. Returns `None` if no file has one within `reach`.
    pub(super) fn choose(folder: &Path, reach: Reach, seed: u64) -> Result<Option<Self>> {
        let mut random = Random::new(seed, DAMAGE_STREAM);
        for path in candidates(folder, reach, &mut random)? {
            let content = fs::read(&path)?;
            if let Some(offset) = choose_offset(&content, reach, &mut random) {
                let name = path.strip_prefix(folder).unwrap_or(&path).display().to_string();
                return Ok(Some(Self { path, name, content, offset, bit: random.below(8) as u8 }));
            }
        }
        Ok(None)
    }

    /// Flips a bit at this place, with one sync.
    pub(super) fn flip(self) -> Result<(FlippedBit, Undo)> {
        let byte = self.content[self.offset] ^ (1 << self.bit);
        write_synced(&self.path, self.offset, &[byte])?;
        let undo = self.undo(1, Some(byte));
        Ok((FlippedBit { file: self.name, offset: self.offset as u64, bit: self.bit }, undo))
    }

    /// Cuts the file off at this place, with one sync.
    pub(super) fn truncate(self) -> Result<(TruncatedFile, Undo)> {
        let (length, removed) = (self.offset as u64, self.content.len() - self.offset);
        let file = File::options().write(true).open(&self.path)?;
        file.set_len(length)?;
        file.sync_all()?;
        let undo = self.undo(removed, None);
        Ok((TruncatedFile { file: self.name, length, removed: removed as u64 }, undo))
    }

    fn undo(&self, length: usize, damaged: Option<u8>) -> Undo {
        let (path, offset) = (self.path.clone(), self.offset);
        let original = self.content[offset..offset + length].to_vec();
        let witness = self.content[offset.saturating_sub(WITNESS_BYTES)..offset].to_vec();
        Undo { path, offset, original, witness, damaged }
    }
}

impl Undo {
    /// Restores the original bytes, with one sync. Does nothing and returns `false` if the node has since removed the
    /// file or rewritten the place.
    pub(super) fn apply(&self) -> Result<bool> {
        let content = match fs::read(&self.path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
            content => content?,
        };
        let is_unchanged =
            content.get(..self.offset).is_some_and(|before| before.ends_with(&self.witness))
                && content.get(self.offset).copied() == self.damaged;
        if is_unchanged {
            write_synced(&self.path, self.offset, &self.original)?;
        }
        Ok(is_unchanged)
    }
}

/// Returns the regular files and the directories below `folder`, and the folder itself. What a running node removes
/// meanwhile is left out.
pub(super) fn walk(folder: &Path) -> Result<Vec<(PathBuf, fs::Metadata)>> {
    let mut found = vec![(folder.to_owned(), fs::metadata(folder)?)];
    let mut next = vec![folder.to_owned()];
    while let Some(folder) = next.pop() {
        let entries = match fs::read_dir(folder) {
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            entries => entries?,
        };
        for entry in entries.flatten() {
            let Ok(metadata) = entry.metadata() else { continue };
            next.extend(metadata.is_dir().then(|| entry.path()));
            found.extend(
                (metadata.is_dir() || metadata.is_file()).then(|| (entry.path(), metadata)),
            );
        }
    }
    Ok(found)
}

/// Returns the non-empty files within `reach`, in the order in which they are tried.
fn candidates(folder: &Path, reach: Reach, random: &mut Random) -> Result<Vec<PathBuf>> {
    let files = walk(folder)?.into_iter().filter(|(_, file)| file.is_file() && file.len() > 0);
    let mut files: Vec<_> = files.map(|(path, file)| (file.modified().ok(), path)).collect();
    files.sort();
    let mut older: Vec<PathBuf> = files.into_iter().map(|(_, path)| path).collect();
    if let Reach::AtRestBeside(prefix) = reach {
        let is_second = |path: &PathBuf| {
            path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(prefix))
        };
        let mut logs =
            <[Vec<PathBuf>; 2]>::from(older.into_iter().partition::<Vec<_>, _>(is_second));
        logs.iter_mut().for_each(|log| log.truncate(log.len().saturating_sub(LIVE_FILES)));
        let mut older = logs.concat();
        random.shuffle(&mut older);
        return Ok(older);
    }
    let mut live = older.split_off(older.len().saturating_sub(LIVE_FILES));
    random.shuffle(&mut older);
    if reach == Reach::AtRest {
        return Ok(older);
    }
    random.shuffle(&mut live);
    Ok(if random.chance(LIVE_PERCENT) { [live, older] } else { [older, live] }.concat())
}

fn choose_offset(content: &[u8], reach: Reach, random: &mut Random) -> Option<usize> {
    let extent = content.iter().rposition(|byte| *byte != 0)? + 1;
    let (end, block) = match reach {
        Reach::AtRest | Reach::AtRestBeside(_) => (extent - MARGIN_BYTES.min(extent / 2), 1),
        Reach::Anywhere => (extent, BLOCK_BYTES),
    };
    let blocks = content[..end].chunks(block).enumerate();
    let mut written = blocks.filter(|(_, bytes)| bytes.iter().any(|byte| *byte != 0));
    let chosen = random.below(written.clone().count() as u64);
    let (number, bytes) = written.nth(chosen as usize)?;
    Some(number * block + random.below(bytes.len() as u64) as usize)
}

fn write_synced(path: &Path, offset: usize, bytes: &[u8]) -> Result<()> {
    let file = File::options().write(true).open(path)?;
    file.write_all_at(bytes, offset as u64)?;
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    /// Returns a folder with one preallocated log in a subfolder, and its path and content.
    fn live_log() -> (tempfile::TempDir, PathBuf, Vec<u8>) {
        let folder = tempfile::tempdir().unwrap();
        let (path, content) =
            (folder.path().join("wal/log"), [&[7, 0, 0, 9][..], &[0; 999]].concat());
        fs::create_dir(folder.path().join("wal")).unwrap();
        fs::write(&path, &content).unwrap();
        std::os::unix::fs::symlink("wal/log", folder.path().join("link")).unwrap();
        (folder, path, content)
    }

    #[test]
    fn damage_anywhere_reaches_every_written_byte_of_a_live_log() {
        let (folder, path, content) = live_log();
        let choose = |reach, seed| Place::choose(folder.path(), reach, seed).unwrap();
        assert!(choose(Reach::AtRest, 1).is_none());
        let mut offsets = BTreeSet::new();
        for seed in 0..30 {
            let (flipped, undo) = choose(Reach::Anywhere, seed).unwrap().flip().unwrap();
            let mut damaged = content.clone();
            damaged[flipped.offset as usize] ^= 1 << flipped.bit;
            assert_eq!((flipped.file.as_str(), fs::read(&path).unwrap()), ("wal/log", damaged));
            assert!(undo.apply().unwrap());
            offsets.insert(flipped.offset);
        }
        assert_eq!(offsets, BTreeSet::from([0, 1, 2, 3]));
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
            Place::choose(folder.path(), Reach::AtRestBeside("b"), seed).unwrap().unwrap().name
        };
        assert_eq!(Vec::from_iter((0..30).map(chosen).collect::<BTreeSet<_>>()), ["a1", "b1"]);
    }

    #[test]
    fn a_truncation_is_undone_unless_the_node_has_appended() {
        for has_appended in [false, true] {
            let (folder, path, content) = live_log();
            let place = Place::choose(folder.path(), Reach::Anywhere, 1).unwrap().unwrap();
            let (truncated, undo) = place.truncate().unwrap();
            let mut left = fs::read(&path).unwrap();
            assert_eq!(left, content[..truncated.length as usize]);
            assert_eq!(truncated.length + truncated.removed, 1003);
            if has_appended {
                left.push(5);
                fs::write(&path, &left).unwrap();
            }
            assert_eq!(undo.apply().unwrap(), !has_appended);
            assert_eq!(fs::read(&path).unwrap(), if has_appended { left } else { content });
        }
    }
}
