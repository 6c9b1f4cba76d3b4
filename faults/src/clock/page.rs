//! The memory-mapped file that the harness shares with a node's clock shim.
//!
//! Each node has one file of two pages. The harness writes clock offsets into the first page, which the node maps
//! read-only. The node counts its clock readings (*answers*) in the second page, which the harness reads. The harness
//! uses plain reads and writes, because Linux keeps them coherent with the node's mappings. All numbers are 64-bit
//! words in native byte order.
//!
//! | first page | | second page | |
//! |---|---|---|---|
//! | 0 | version, 1 | 0 | process that opened the file last |
//! | 8 | epoch: slot `epoch % 2` is in effect | 8 | answers from the wall clock |
//! | 16 | slot 0: anchor, steady ahead, wall ahead, rate | 16 | of those, how many were wrong |
//! | 48 | slot 1 | 24 | by how much the last answer was ahead |
//! | | | 32 … 48 | the same for the steady clocks, where wrong means at a wrong rate |
//!
//! Updates are double-buffered: the harness writes the inactive slot, then switches to it atomically with a single
//! write of the epoch. The steady clocks do not jump, because the new slot starts with their accumulated offset.
//!
//! The file outlives restarts of the node, so a restarted node continues with the same clocks. It is a regular
//! file in the run folder, so a crashed run leaves nothing in the machine's shared memory.

use nix::time::{ClockId, clock_gettime};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;

/// The shared library that is preloaded into a node.
pub const SHIM: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/clock.so"));
/// The environment variable that tells the shim where the node's page is.
pub const PAGE_VARIABLE: &str = "HARNESS_CLOCK_PAGE";

const VERSION: u64 = 1;
const EPOCH_AT: u64 = 8;
const SLOTS_AT: u64 = 16;
const SLOT_BYTES: u64 = 32;
const EVIDENCE_AT: u64 = 4096;
const FILE_BYTES: u64 = 8192;

/// The offset and drift of a node's clocks relative to the machine's clock. The default is no skew.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Skew {
    /// How far the wall clock is ahead of the machine's, in milliseconds. Negative values mean behind.
    pub step_ms: i64,
    /// The drift of all clocks relative to the machine's clock, in parts per million. Negative values mean slower.
    pub rate_ppm: i32,
}

/// How often a node has read its clocks since the start of the run, and how many of these readings were skewed. The
/// node's clock shim keeps both counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockReading {
    /// The process that opened the page last; 0 if no process has.
    pub pid: u64,
    /// How often the node read the wall clock.
    pub wall_answers: u64,
    /// How many wall clock readings differed from the machine's clock.
    pub wall_off: u64,
    /// How far the wall clock was ahead of the machine's clock when the node last read it, in nanoseconds.
    pub wall_ahead_ns: i64,
    /// How often the node read a steady clock.
    pub steady_answers: u64,
    /// How many steady clock readings were made while the clock's rate differed from the machine's.
    pub steady_off: u64,
    /// How far the steady clock was ahead of the machine's clock when the node last read it, in nanoseconds.
    pub steady_ahead_ns: i64,
}

/// The harness's side of one node's clock file.
#[derive(Debug)]
pub struct ClockPage {
    file: File,
    current: Mutex<Slot>,
}

/// The current skew, as stored in the first page.
#[derive(Clone, Copy, Debug, Default)]
struct Slot {
    epoch: u64,
    anchor_ns: i64,
    steady_ahead_ns: i64,
    wall_ahead_ns: i64,
    rate_ppm: i64,
}

impl Slot {
    /// Returns how far the steady clocks are ahead of the machine's at `now`.
    fn steady_ahead_at(&self, now: i64) -> i64 {
        let gained = i128::from(now - self.anchor_ns) * i128::from(self.rate_ppm) / 1_000_000;
        self.steady_ahead_ns + i64::try_from(gained).unwrap_or(0)
    }

    fn bytes(&self) -> Vec<u8> {
        [self.anchor_ns, self.steady_ahead_ns, self.wall_ahead_ns, self.rate_ppm]
            .into_iter()
            .flat_map(i64::to_ne_bytes)
            .collect()
    }
}

impl ClockPage {
    /// Creates the clock file of a node, without any skew.
    ///
    /// # Errors
    /// If the file exists or cannot be written.
    pub fn create(path: &Path) -> io::Result<Self> {
        let file = File::options().read(true).write(true).create_new(true).open(path)?;
        file.set_len(FILE_BYTES)?;
        file.write_all_at(&VERSION.to_ne_bytes(), 0)?;
        Ok(Self { file, current: Mutex::default() })
    }

    /// Replaces the current skew by `skew`, which is in effect when this returns.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn set(&self, skew: Skew) -> io::Result<()> {
        let mut current = self.current.lock();
        let now = now_ns()?;
        let next = Slot {
            epoch: current.epoch + 1,
            anchor_ns: now,
            steady_ahead_ns: current.steady_ahead_at(now),
            wall_ahead_ns: skew.step_ms.saturating_mul(1_000_000),
            rate_ppm: i64::from(skew.rate_ppm),
        };
        self.file.write_all_at(&next.bytes(), SLOTS_AT + SLOT_BYTES * (next.epoch % 2))?;
        self.file.write_all_at(&next.epoch.to_ne_bytes(), EPOCH_AT)?;
        *current = next;
        Ok(())
    }

    /// Reads the counters that the node's clock shim has written so far.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn reading(&self) -> io::Result<ClockReading> {
        let mut words = [0_u64; 7];
        for (place, word) in (0..).zip(&mut words) {
            let mut bytes = [0; 8];
            self.file.read_exact_at(&mut bytes, EVIDENCE_AT + 8 * place)?;
            *word = u64::from_ne_bytes(bytes);
        }
        let [pid, wall_answers, wall_off, wall_ahead, steady_answers, steady_off, steady_ahead] =
            words;
        Ok(ClockReading {
            pid,
            wall_answers,
            wall_off,
            wall_ahead_ns: wall_ahead.cast_signed(),
            steady_answers,
            steady_off,
            steady_ahead_ns: steady_ahead.cast_signed(),
        })
    }
}

/// Returns the machine's monotonic time. The anchor of a [`Slot`] is measured on this clock.
fn now_ns() -> io::Result<i64> {
    let now = Duration::from(clock_gettime(ClockId::CLOCK_MONOTONIC)?);
    i64::try_from(now.as_nanos()).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_steady_clocks_are_continuous_over_every_change() {
        let mut slot = Slot { rate_ppm: 50_000, ..Slot::default() };
        assert_eq!(slot.steady_ahead_at(20_000_000), 1_000_000);
        slot = Slot {
            anchor_ns: 20_000_000,
            steady_ahead_ns: slot.steady_ahead_at(20_000_000),
            rate_ppm: -100_000,
            ..slot
        };
        assert_eq!(slot.steady_ahead_at(20_000_000), 1_000_000);
        assert_eq!(slot.steady_ahead_at(40_000_000), -1_000_000);
    }

    #[test]
    fn a_page_is_never_one_that_was_there_before() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("clock");
        let page = ClockPage::create(&path).unwrap();
        assert_eq!(page.reading().unwrap(), ClockReading::default());
        assert!(ClockPage::create(&path).is_err());
    }
}
