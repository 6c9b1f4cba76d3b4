//! The thread that notes when the logs of a run grow.

use super::{FileWatch, LogFile, WatchThread};
use history::{Nanos, NodeId};
use records::RunFolder;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::PathBuf;
use std::time::Duration;

/// The least time between two stamps of a log.
const PAUSE: Duration = Duration::from_millis(1);
/// How many stamps a log may have at the start of the run.
pub(super) const INITIAL_STAMPS: u64 = 10_000;
/// A log may have one more stamp after each such time. This bounds the index of a log that never stops growing.
pub(super) const NANOS_PER_STAMP: u64 = 10_000_000;

/// Stamps all logs of a run until it is dropped, and then everything that was written so far.
pub struct Stamper {
    _thread: WatchThread,
}

impl Stamper {
    /// Starts the thread. `now` is the run's clock. The `skipped` logs get their stamps elsewhere.
    pub fn start(
        folder: RunFolder,
        skipped: Vec<PathBuf>,
        now: impl Fn() -> Nanos + Send + 'static,
    ) -> io::Result<Self> {
        let stamp = move |watch: FileWatch| stamp_logs(watch, &folder, &skipped, &now);
        Ok(Self { _thread: FileWatch::new(PAUSE).spawn("log-stamps", stamp)? })
    }
}

/// Polls the index of every log whenever `watch` wakes up, and a last time when it ends.
fn stamp_logs(
    mut watch: FileWatch,
    folder: &RunFolder,
    skipped: &[PathBuf],
    now: &dyn Fn() -> Nanos,
) {
    let mut indexes: BTreeMap<PathBuf, Index> = BTreeMap::new();
    let mut is_last_poll = false;
    while !is_last_poll {
        let has_work_left = indexes.values().any(|index| index.is_behind);
        // `wait` calls this when logs may have appeared, but not once the thread is told to stop.
        let paths_to_watch = || index_new_logs(folder, skipped, &mut indexes);
        let is_running = watch.wait(has_work_left, paths_to_watch);
        is_last_poll = !is_running;
        if is_last_poll {
            index_new_logs(folder, skipped, &mut indexes);
        }
        for index in indexes.values_mut() {
            index.poll(&now, is_last_poll);
        }
    }
}

/// Gives each new log an index. Returns the paths to watch: the logs, and the folders in which new logs appear.
fn index_new_logs(
    folder: &RunFolder,
    skipped: &[PathBuf],
    indexes: &mut BTreeMap<PathBuf, Index>,
) -> Vec<PathBuf> {
    for log in folder.logs().into_iter().filter(|log| !skipped.contains(&log.path)) {
        indexes.entry(log.path.clone()).or_insert_with(|| Index::new(log));
    }
    let folders = [folder.root().join("nodes"), folder.containers()];
    Vec::from_iter(indexes.keys().cloned().chain(folders))
}

/// The log of a node, which this process writes together with its index.
pub struct StampedLog {
    file: File,
    index: Index,
    time: Nanos,
}

impl StampedLog {
    pub fn create(folder: &RunFolder, node: NodeId) -> io::Result<Self> {
        let log = LogFile { name: node.to_string(), path: folder.node_log(node) };
        let file = File::options().append(true).create(true).open(&log.path)?;
        Ok(Self { file, index: Index::new(log), time: Nanos(0) })
    }

    /// Appends bytes that the node had written by `time`. Stamps never go back, even if the estimate of a clock does.
    pub fn append(&mut self, time: Nanos, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all(bytes)?;
        self.time = self.time.max(time);
        let time = self.time;
        self.index.poll(&|| time, false);
        Ok(())
    }

    /// Stamps the bytes whose stamp was put off.
    pub fn finish(&mut self) {
        let time = self.time;
        self.index.poll(&|| time, true);
    }
}

/// The index of one log. Its file is created when the log first grows.
pub(super) struct Index {
    log: LogFile,
    file: Option<File>,
    /// The length of the log in the last stamp.
    length: u64,
    stamps: u64,
    /// Whether the last poll has put a stamp off.
    is_behind: bool,
}

impl Index {
    pub(super) fn new(log: LogFile) -> Self {
        Self { log, file: None, length: 0, stamps: 0, is_behind: false }
    }

    /// Writes a stamp, the time with the log's length, if that length has changed. The rate of stamps
    /// is limited: unless the poll `is_last`, a stamp may be put off, which sets `is_behind`.
    pub(super) fn poll(&mut self, now: &impl Fn() -> Nanos, is_last: bool) {
        self.is_behind = false;
        let Ok(length) = fs::metadata(&self.log.path).map(|file| file.len()) else { return };
        if length == self.length {
            return;
        }
        // The clock is read after the length, so that the stamp is not early.
        let time = now();
        let allowed_stamps = INITIAL_STAMPS + time.0 / NANOS_PER_STAMP;
        self.is_behind = !is_last && self.stamps >= allowed_stamps;
        if !self.is_behind {
            self.length = length;
            self.stamps += 1;
            // No finding rests on a stamp, and readers show lines without one.
            let _ = self.write(time);
        }
    }

    /// Appends a stamp. The first call creates the index with its header.
    fn write(&mut self, time: Nanos) -> io::Result<()> {
        let file = match &mut self.file {
            Some(file) => file,
            None => {
                let mut file = File::create_new(self.log.index())?;
                file.write_all(b"{\"times\":1}\n")?;
                self.file.insert(file)
            }
        };
        file.write_all(format!("[{},{}]\n", time.0, self.length).as_bytes())
    }
}
