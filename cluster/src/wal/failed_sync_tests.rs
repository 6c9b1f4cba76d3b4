//! Alternates failed syncs, restarts and power failures. Entries that the log has reported as
//! durable must never be lost.
//!
//! After a failed sync, the simulated disk behaves like Linux. The data can still be read, even
//! after a restart of the process, but it is not on the disk, and later syncs do not write it.

use std::sync::Arc;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use super::segments::Segments;
use super::tests::{batch, entry};
use super::*;
use crate::bug::Bugs;
use crate::raft::Entry;

/// The number of failed syncs, and of power failures, to inject per log.
const EACH: u32 = 200;

struct Trial {
    disk: MemoryDisk,
    random: ChaCha8Rng,
    /// The entries written so far, except those lost in a restart.
    written: Vec<Entry>,
    /// The number of entries that the log has reported as durable, after a write or when it was
    /// opened.
    durable: usize,
    failed_syncs: u32,
}

impl Trial {
    fn below(&mut self, bound: u64) -> u64 {
        self.random.next_u64() % bound
    }

    /// Opens the log, checks that no durable entry is missing, and writes some entries. Ends at the
    /// first failed sync.
    fn live(&mut self, size: u64) {
        let disk: Arc<dyn Disk> = Arc::new(self.disk.clone());
        match Segments::open(Arc::clone(&disk), 1, size, Bugs::NONE) {
            Ok((log, contents, _)) => {
                let found = contents.entries.len();
                assert!(found >= self.durable, "{found} entries of {} are left", self.durable);
                assert_eq!(contents.entries, self.written[..found]);
                self.written.truncate(found);
                self.durable = found;
                self.write(log);
            }
            Err(WalError::Io { .. }) => self.failed_syncs += 1,
            Err(error) => panic!("after {} failed syncs: {error}", self.failed_syncs),
        }
        // A real process would end now. Here, the thread that prepares a segment may still run.
        while Arc::strong_count(&disk) > 1 {
            std::thread::yield_now();
        }
    }

    fn write(&mut self, mut log: Segments) {
        for _ in 0..self.below(12) {
            let index = self.written.len() as u64 + 1;
            let text = "x".repeat(self.below(150) as usize);
            // The term makes each entry different from a lost one with the same index.
            let term = u64::from(self.failed_syncs) + 1;
            self.written.push(entry(index, term, &text));
            log.push(vec![batch(index, vec![entry(index, term, &text)])]);
            if log.flush().is_err() {
                self.failed_syncs += 1;
                return;
            }
            self.durable = self.written.len();
        }
    }
}

#[test]
fn nothing_durable_is_lost_by_failed_syncs_restarts_and_power_failures() {
    for (seed, size) in [(1, 512), (2, 1024), (3, 4096)] {
        let mut trial = Trial {
            disk: MemoryDisk::new(),
            random: ChaCha8Rng::seed_from_u64(seed),
            written: Vec::new(),
            durable: 0,
            failed_syncs: 0,
        };

        let mut power_failures = 0;
        while trial.failed_syncs < EACH || power_failures < EACH {
            if trial.below(4) > 0 {
                // Opening the log takes up to two file syncs, so some of the injected failures hit
                // recovery.
                let others = trial.below(5);
                trial.disk.fail_sync(others);
            }

            trial.live(size);
            match trial.below(5) {
                0 | 1 => {}
                2 => trial.disk.evict(),
                _ => {
                    let torn = trial.below(3);
                    trial.disk.crash_torn(|length| length * torn as usize / 2);
                    power_failures += 1;
                }
            }
        }
        assert!(trial.durable > 100, "{} entries", trial.durable);
    }
}

#[test]
fn a_long_torn_record_is_erased_although_the_first_repair_fails() {
    const SIZE: usize = 13 << 18;
    let disk = MemoryDisk::new();
    let open = || Segments::open(Arc::new(disk.clone()), 1, SIZE as u64, Bugs::NONE).map(drop);
    open().unwrap();

    let mut bytes = disk.read("wal-00000001").unwrap();
    bytes[SIZE - 100] = 7;
    disk.put("wal-00000001", bytes);

    disk.fail_sync(0);
    open().unwrap_err();
    open().unwrap();

    disk.crash();
    let bytes = disk.read("wal-00000001").unwrap();
    assert_eq!(
        (bytes[SEGMENT_HEADER_SIZE], bytes[SIZE - 100]),
        (0, 0),
        "both ends of the torn record are erased"
    );
}
