//! Copies the reports of defects into a node's log, if the node has written them to another file.
//!
//! Everything that judges a node reads only its log. A thread therefore follows the files that `search` finds, from a
//! start of the node to its exit. It cannot wait for the end of the run, because a restart or a power loss may empty them.

mod search;
#[cfg(test)]
mod tests;

pub(super) use search::FileSearch;

use crate::logs::{self, is_panic, plain};
use history::NodeId;
use parking_lot::Mutex;
use records::fatal_error::{is_abort, uncaught};
use records::logs::crash::record;
use records::logs::is_failed_leak_check;
use records::values::secrets::masked;
use search::SideFile;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::time::{Duration, Instant};

/// The pause between two looks grows with the age of the node, between these limits.
const SHORTEST_PAUSE: Duration = Duration::from_millis(2);
const LONGEST_PAUSE: Duration = Duration::from_secs(1);
/// How long an exit waits for the last look. A simulated disk may be slow.
const FINISH_LIMIT: Duration = Duration::from_secs(1);
/// How many lines are copied from the heading of a report on.
const REPORT_LINES: usize = 60;
/// A longer line is read in parts.
const LINE_BYTES: u64 = 1 << 16;
/// How much of the end of a file is searched for an uncaught exception.
const END_BYTES: u64 = 1 << 18;

/// The log of a node, during one start.
pub(super) struct NodeLog {
    path: PathBuf,
    /// Where the output of this start begins.
    start: u64,
    crash_marks: Vec<String>,
}

impl NodeLog {
    pub(super) fn new(path: &Path, crash_marks: &[String]) -> Self {
        let start = path.metadata().map_or(0, |about| about.len());
        Self { path: path.to_owned(), start, crash_marks: crash_marks.to_vec() }
    }

    fn tail(&self) -> io::Result<String> {
        logs::tail(&self.path, self.start)
    }

    fn is_heading(&self, line: &str) -> bool {
        is_panic(line, &self.crash_marks) || is_failed_leak_check(line) || is_abort(line.trim_end())
    }

    /// Appends with one write, so that the node's own lines do not come in between.
    fn append(&self, report: &str) -> io::Result<()> {
        if report.is_empty() {
            return Ok(());
        }
        File::options().append(true).open(&self.path)?.write_all(masked(report).as_bytes())
    }
}

/// How far each file has been read.
type Offsets = BTreeMap<PathBuf, u64>;

/// The thread that follows the files of one node.
struct FollowingThread {
    /// Dropping this asks the thread for its last look.
    stop: Sender<()>,
    finished: Receiver<Offsets>,
}

/// The threads that follow the running nodes.
#[derive(Default)]
pub(super) struct SideLogs {
    threads: Mutex<BTreeMap<NodeId, FollowingThread>>,
    offsets: Mutex<BTreeMap<NodeId, Offsets>>,
}

impl SideLogs {
    /// Follows a node that has just been started. `processes` lists its processes.
    pub(super) fn follow(
        &self,
        node: NodeId,
        mut search: FileSearch,
        processes: impl Fn() -> Vec<i32> + Send + 'static,
    ) {
        let (stop, stopped) = mpsc::channel();
        let (finish, finished) = mpsc::channel();
        self.threads.lock().insert(node, FollowingThread { stop, finished });
        search.earlier_offsets = self.offsets.lock().remove(&node).unwrap_or_default();
        std::thread::spawn(move || {
            let began = Instant::now();
            loop {
                copy_all(&mut search, &processes());
                let pause = (began.elapsed() / 4).clamp(SHORTEST_PAUSE, LONGEST_PAUSE);
                if stopped.recv_timeout(pause) != Err(RecvTimeoutError::Timeout) {
                    break;
                }
            }
            copy_rest(&mut search);
            // This fails only if the exit has stopped waiting.
            let _ = finish.send(search.into_offsets());
        });
    }

    /// Completes the log of a node that has ended.
    pub(super) fn finish(&self, node: NodeId) {
        let Some(thread) = self.threads.lock().remove(&node) else { return };
        drop(thread.stop);
        if let Ok(offsets) = thread.finished.recv_timeout(FINISH_LIMIT) {
            self.offsets.lock().insert(node, offsets);
        }
    }
}

fn copy_all(search: &mut FileSearch, processes: &[i32]) {
    search.look(processes);
    for file in search.files.values_mut() {
        if let Err(error) = copy_reports(file, &search.log) {
            tracing::debug!(path = ?file.path, %error, "cannot copy from a node's file");
        }
    }
}

/// Takes the last look. Only now does it show whether the node has survived an exception.
fn copy_rest(search: &mut FileSearch) {
    copy_all(search, &[]);
    for file in search.files.values() {
        if let Err(error) = copy_exception(file, &search.log) {
            tracing::debug!(path = ?file.path, %error, "cannot copy the end of a node's file");
        }
    }
}

/// Reads the new complete lines of a file, and appends the reports among them to the log.
fn copy_reports(file: &mut SideFile, log: &NodeLog) -> io::Result<()> {
    let mut opened = file.open()?;
    let length = opened.metadata()?.len();

    // A file that has shrunk is read again from its start.
    if length < file.offset {
        file.start = 0;
        file.offset = 0;
    }

    opened.seek(SeekFrom::Start(file.offset))?;
    let mut reader = BufReader::new(opened.take(length - file.offset));
    let mut report = String::new();
    loop {
        let mut bytes = Vec::new();
        let count = (&mut reader).take(LINE_BYTES).read_until(b'\n', &mut bytes)? as u64;
        if !bytes.ends_with(b"\n") && count < LINE_BYTES {
            return log.append(&report);
        }

        file.offset += count;
        let line = plain(&bytes);
        // With `tee`, the log has the report already.
        if log.is_heading(&line) && !log.tail()?.contains(&masked(&line)) {
            log.append(&report)?;
            report = origin(file);
            file.lines_to_copy = REPORT_LINES;
        }

        if file.lines_to_copy > 0 {
            file.lines_to_copy -= 1;
            report += &line;
        }
    }
}

/// Appends the uncaught exception with which a file ends, unless the log has an uncaught error already.
fn copy_exception(file: &SideFile, log: &NodeLog) -> io::Result<()> {
    let mut opened = file.open()?;
    opened.seek(SeekFrom::Start(file.offset.saturating_sub(END_BYTES).max(file.start)))?;
    let mut bytes = Vec::new();
    opened.take(END_BYTES + LINE_BYTES).read_to_end(&mut bytes)?;
    let text = masked(&plain(&bytes));
    let lines = filled_lines(&text);
    if uncaught(&lines).is_none() || uncaught(&filled_lines(&log.tail()?)).is_some() {
        return Ok(());
    }
    log.append(&format!("{}{}\n", origin(file), record(&lines).join("\n")))
}

fn filled_lines(text: &str) -> Vec<&str> {
    text.lines().filter(|line| !line.trim().is_empty()).collect()
}

fn origin(file: &SideFile) -> String {
    format!("harness: copied from {}\n", file.path.display())
}
