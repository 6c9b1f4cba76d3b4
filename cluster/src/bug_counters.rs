//! Hit counters for the deliberate bugs, in a file that survives a node crash.
//!
//! If a bug was not found, it may never have had an effect. The node therefore counts how often
//! each bug was reached and triggered. The counters are in a memory-mapped page, so they survive a
//! SIGKILL and cost no system call. The counters are for developers and for bug detection
//! statistics. They do not affect the verdict.
//!
//! Layout, little-endian: `"MARKS\0\0\1"`, then from byte 64 on, for each bug of [`Bug::ALL`] in
//! order, `reached:u64 triggered:u64`. The same follows from byte 2048 on for [`LayerBug::ALL`]. A
//! restarted node continues to count.

use std::fs::{self, OpenOptions};
use std::io;
use std::path::Path;

use memmap2::MmapMut;

use crate::bug::{Bug, LayerBug, Mark};
use crate::encoding::u64_at;

const MAGIC: &[u8; 8] = b"MARKS\0\0\x01";
const PAGE_SIZE: u64 = 4096;
const COUNTERS_START: usize = 64;
const LAYER_COUNTERS_START: usize = 2048;
const COUNTER_BYTES: usize = 8;
/// Each bug has two counters: reached, then triggered.
const BYTES_PER_BUG: usize = 2 * COUNTER_BYTES;

/// The counters of one bug on one node, over all restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Count {
    /// The bug.
    pub bug: Bug,
    /// How often the changed code ran.
    pub reached: u64,
    /// How often a correct node would have decided differently.
    pub triggered: u64,
}

/// The counters of one bug of a layer on one node, over all restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LayerCount {
    /// The bug.
    pub bug: LayerBug,
    /// How often the changed code ran.
    pub reached: u64,
    /// How often a correct node would have decided differently.
    pub triggered: u64,
}

/// The memory-mapped counters of a running node. Only this node writes to them.
#[derive(Debug)]
pub struct BugCounters {
    page: MmapMut,
}

impl BugCounters {
    /// Opens the file with the counters, or creates it.
    ///
    /// # Errors
    /// Returns an error if the file cannot be created, resized or mapped, or has another format.
    pub fn open(path: &Path) -> io::Result<BugCounters> {
        let file =
            OpenOptions::new().read(true).write(true).create(true).truncate(false).open(path)?;
        if file.metadata()?.len() < PAGE_SIZE {
            file.set_len(PAGE_SIZE)?;
        }
        // SAFETY: no other process writes or truncates the file while this node runs, because the
        // path belongs to one node. Readers copy the page, and a torn counter is harmless.
        let mut page = unsafe { MmapMut::map_mut(&file)? };
        if page[..8] == [0; 8] {
            page[..8].copy_from_slice(MAGIC);
        }
        check(&page)?;
        Ok(BugCounters { page })
    }

    /// Increments a bug's reached or triggered counter.
    pub fn count(&mut self, bug: Bug, mark: Mark) {
        self.increment(place(bug), mark);
    }

    /// Increments the reached or triggered counter of a bug of a layer.
    pub(crate) fn count_layer(&mut self, bug: LayerBug, mark: Mark) {
        self.increment(layer_place(bug), mark);
    }

    /// Counts that a bug of a layer was reached, and whether it was triggered.
    pub(crate) fn reach_layer(&mut self, bug: LayerBug, is_triggered: bool) {
        self.count_layer(bug, Mark::Reached);
        if is_triggered {
            self.count_layer(bug, Mark::Triggered);
        }
    }

    fn increment(&mut self, place: usize, mark: Mark) {
        let at = place + if mark == Mark::Reached { 0 } else { COUNTER_BYTES };
        let count = u64_at(&self.page, at).wrapping_add(1);
        self.page[at..at + COUNTER_BYTES].copy_from_slice(&count.to_le_bytes());
    }
}

/// Reads the counters of a running or stopped node, one [`Count`] for each bug of [`Bug::ALL`].
///
/// # Errors
/// Returns an error if the file cannot be read or has another format.
pub fn read(path: &Path) -> io::Result<Vec<Count>> {
    let page = fs::read(path)?;
    check(&page)?;
    let count = |bug| Count {
        bug,
        reached: u64_at(&page, place(bug)),
        triggered: u64_at(&page, place(bug) + COUNTER_BYTES),
    };
    Ok(Bug::ALL.into_iter().map(count).collect())
}

/// Reads the counters of a running or stopped node, one [`LayerCount`] for each bug of
/// [`LayerBug::ALL`].
///
/// # Errors
/// Returns an error if the file cannot be read or has another format.
pub fn read_layers(path: &Path) -> io::Result<Vec<LayerCount>> {
    let page = fs::read(path)?;
    check(&page)?;
    let count = |&bug| LayerCount {
        bug,
        reached: u64_at(&page, layer_place(bug)),
        triggered: u64_at(&page, layer_place(bug) + COUNTER_BYTES),
    };
    Ok(LayerBug::ALL.iter().map(count).collect())
}

fn check(page: &[u8]) -> io::Result<()> {
    if page.len() as u64 >= PAGE_SIZE && page.starts_with(MAGIC) {
        return Ok(());
    }
    Err(io::Error::new(
        io::ErrorKind::InvalidData,
        "this is no page of marks, or of another version",
    ))
}

fn place(bug: Bug) -> usize {
    COUNTERS_START + BYTES_PER_BUG * bug as usize
}

fn layer_place(bug: LayerBug) -> usize {
    LAYER_COUNTERS_START + BYTES_PER_BUG * bug as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_go_on_after_a_restart_and_can_be_read_while_the_node_runs() {
        let place = tempfile::tempdir().unwrap();
        let path = place.path().join("marks");
        for incarnation in 1..=3 {
            let mut counters = BugCounters::open(&path).unwrap();
            counters.count(Bug::CasAtLeader, Mark::Reached);
            counters.count(Bug::CasAtLeader, Mark::Triggered);
            counters.count(Bug::LocalRead, Mark::Reached);
            let counts = read(&path).unwrap();
            assert_eq!(counts.len(), Bug::ALL.len());
            assert_eq!(
                counts[0],
                Count { bug: Bug::LocalRead, reached: incarnation, triggered: 0 }
            );
            assert_eq!(
                counts[6],
                Count { bug: Bug::CasAtLeader, reached: incarnation, triggered: incarnation }
            );
        }
    }

    #[test]
    fn the_two_kinds_of_bugs_are_counted_apart() {
        let place = tempfile::tempdir().unwrap();
        let path = place.path().join("marks");
        let mut counters = BugCounters::open(&path).unwrap();
        counters.count_layer(LayerBug::BackupTorn, Mark::Reached);
        counters.count_layer(LayerBug::BackupTorn, Mark::Reached);
        counters.count_layer(LayerBug::BackupTorn, Mark::Triggered);

        assert!(
            read(&path).unwrap().iter().all(|count| count.reached + count.triggered == 0),
            "hits of a layer bug do not count for the other kind"
        );
        let mut counts = read_layers(&path).unwrap();
        counts.retain(|count| count.reached + count.triggered > 0);
        assert_eq!(counts, [LayerCount { bug: LayerBug::BackupTorn, reached: 2, triggered: 1 }]);
    }

    #[test]
    fn another_kind_of_file_is_refused() {
        let place = tempfile::tempdir().unwrap();
        let path = place.path().join("marks");
        fs::write(&path, "not marks").unwrap();
        assert!(read(&path).is_err());
        assert!(BugCounters::open(&path).is_err());
    }
}
