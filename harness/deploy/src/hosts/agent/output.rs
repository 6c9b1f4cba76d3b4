//! Sends messages to the harness, and the files of the nodes as they grow.

use crate::assertions::{self, LibraryWatch, Tail};
use crate::hosts::protocol::{self, CHUNK_BYTES, FromAgent, OutputFile, Pipe};
use history::NodeId;
use parking_lot::Mutex;
use recording::logs::FileWatch;
use recording::ring::machine_time;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The least time between two looks at the files.
const PAUSE: Duration = Duration::from_millis(1);
/// How much of one file is sent at a time, so that a flood of output does not hold up the other logs.
const TURN_BYTES: u64 = 1 << 20;
/// For how long the backlog of a log may hold up the news of an exit. The supervisor's replies wait behind that news,
/// so nodes that end together share this time. It comes back at half the speed of the clock.
const BACKLOG_LIMIT: Duration = Duration::from_secs(2);

/// The way to the harness. A sender waits while the harness does not read, so nothing piles up here.
pub(super) struct Outbox(Mutex<Option<Pipe>>);

impl Outbox {
    pub(super) fn new(pipe: Pipe) -> Self {
        Self(Mutex::new(Some(pipe)))
    }

    pub(super) fn send(&self, message: &FromAgent, bytes: &[u8]) -> io::Result<()> {
        let mut pipe = self.0.lock();
        let sent = protocol::send(pipe.as_mut().ok_or(io::ErrorKind::BrokenPipe)?, message, bytes);
        // Nothing may follow half a frame.
        sent.inspect_err(|_| *pipe = None)
    }
}

/// The files that the nodes write.
pub(super) struct Tails {
    /// Each log, with how much of it has been sent.
    logs: BTreeMap<NodeId, (PathBuf, Mutex<u64>)>,
    /// Only this machine can see that assertions were overwritten, so they are sent as the lines of a [`Tail`].
    assertions: BTreeMap<NodeId, Mutex<[Tail; 2]>>,
    library: Option<LibraryWatch>,
    outbox: Arc<Outbox>,
    /// How much of [`BACKLOG_LIMIT`] was used, and when.
    waited: Mutex<(Duration, Instant)>,
}

impl Tails {
    /// Begins to follow the log and the assertions of each node, until the harness is gone.
    /// `files` has each node with the path of its log and the path of its assertions.
    pub(super) fn start(
        files: impl Iterator<Item = (NodeId, PathBuf, PathBuf)>,
        outbox: Arc<Outbox>,
    ) -> io::Result<Arc<Self>> {
        let mut paths = Vec::new();
        let mut logs = BTreeMap::new();
        let mut assertions = BTreeMap::new();
        for (node, log, sdk_file) in files {
            let assertion_files = assertions::files(sdk_file);
            paths.extend(assertion_files.iter().cloned());
            paths.push(log.clone());
            logs.insert(node, (log, Mutex::new(0)));
            assertions.insert(node, Mutex::new(assertion_files.map(Tail::new)));
        }
        let waited = Mutex::new((Duration::ZERO, Instant::now()));
        let tails =
            Arc::new(Self { logs, assertions, library: LibraryWatch::start(), outbox, waited });
        let shared = Arc::clone(&tails);
        std::thread::Builder::new()
            .name("tails".to_owned())
            .spawn(move || shared.follow(&paths))?;
        Ok(tails)
    }

    /// Sends what is new whenever a file in `paths` changes, until sending fails.
    fn follow(&self, paths: &[PathBuf]) {
        let mut watch = FileWatch::new(PAUSE);
        let all_logs = None;
        while let Ok(has_more) = self.send(all_logs) {
            for node in self.assertions.keys() {
                if self.send_assertions(*node, Tail::read).is_err() {
                    return;
                }
            }
            watch.wait(has_more, || paths.to_vec());
        }
    }

    /// Sends what a node has written before its exit, because the harness quotes the last lines as the reason.
    pub(super) fn send_last_lines(&self, node: NodeId) -> io::Result<()> {
        let mut waited = self.waited.lock();
        let (used_then, last_wait) = *waited;
        // All exits share `BACKLOG_LIMIT` for sending their logs, of which `used` is spent. Each
        // second since the last call gives half a second back.
        let used = used_then.saturating_sub(last_wait.elapsed() / 2);
        let began = Instant::now();
        while used + began.elapsed() < BACKLOG_LIMIT && self.send(Some(node))? {}
        *waited = (used + began.elapsed(), Instant::now());
        self.finish_assertions(node)
    }

    /// Sends all that is left, after the nodes have ended.
    pub(super) fn send_rest(&self) -> io::Result<()> {
        while self.send(None)? {}
        self.assertions.keys().try_for_each(|node| self.finish_assertions(*node))
    }

    fn finish_assertions(&self, node: NodeId) -> io::Result<()> {
        self.send_assertions(node, |tail, on_line| {
            let is_whole = false;
            tail.finish(is_whole, on_line);
            self.library.iter().filter_map(LibraryWatch::gap).for_each(|line| on_line(&line));
        })
    }

    /// Sends the lines that `read` takes from each file of a node's assertions.
    fn send_assertions(
        &self,
        node: NodeId,
        read: impl Fn(&mut Tail, &mut dyn FnMut(&[u8])),
    ) -> io::Result<()> {
        let Some(tails) = self.assertions.get(&node) else { return Ok(()) };
        let file = OutputFile::Assertions;
        let mut tails = tails.lock();
        let message = FromAgent::Output { node, file, time: machine_time() };

        let mut lines = Vec::new();
        let mut sent = Ok(());
        let send = |lines: &[u8]| {
            lines.chunks(CHUNK_BYTES).try_for_each(|chunk| self.outbox.send(&message, chunk))
        };

        for tail in tails.iter_mut() {
            read(tail, &mut |line| {
                lines.extend(line.iter().chain(b"\n"));
                if lines.len() >= CHUNK_BYTES {
                    // This hides no earlier error, because after an error every send fails.
                    sent = send(&std::mem::take(&mut lines));
                }
            });
        }

        sent.and_then(|()| send(&lines))
    }

    /// Sends the new bytes in the log of the node `only`, or in all logs if that is `None`.
    ///
    /// Each log gets at most `TURN_BYTES` in one call. Returns whether that has left bytes to send.
    fn send(&self, only: Option<NodeId>) -> io::Result<bool> {
        let mut has_more = false;
        for (&node, (path, sent_bytes)) in &self.logs {
            if only.is_some_and(|only| only != node) {
                continue;
            }
            has_more |= self.send_log(node, path, &mut sent_bytes.lock())?;
        }
        Ok(has_more)
    }

    /// Sends up to `TURN_BYTES` of a log from the offset `sent_bytes`, and advances that offset. Returns whether the
    /// limit has left bytes to send.
    fn send_log(&self, node: NodeId, path: &Path, sent_bytes: &mut u64) -> io::Result<bool> {
        let file = OutputFile::Log;
        let length = fs::metadata(path).map_or(*sent_bytes, |metadata| metadata.len());
        // The clock is read after the length, so that the stamp is not early.
        let time = machine_time();
        // A shell's `>/dev/stderr` empties the log.
        if length < *sent_bytes {
            *sent_bytes = 0;
        }
        let turn_end = length.min(*sent_bytes + TURN_BYTES);
        while *sent_bytes < turn_end {
            let mut bytes = vec![0; CHUNK_BYTES.min((turn_end - *sent_bytes) as usize)];
            let read = File::open(path).and_then(|file| file.read_at(&mut bytes, *sent_bytes));
            let Ok(count @ 1..) = read else { break };
            self.outbox.send(&FromAgent::Output { node, file, time }, &bytes[..count])?;
            *sent_bytes += count as u64;
        }
        Ok(*sent_bytes == turn_end && turn_end < length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns what an exit sends of a long log, if earlier exits have waited for `used`, and did so `age` ago.
    fn sent_at_exit(used: Duration, age: Duration, assertions: &str) -> Vec<u8> {
        let folder = tempfile::tempdir().unwrap();
        let [log, sent, sdk_file] = ["log", "sent", "sdk"].map(|name| folder.path().join(name));
        if !assertions.is_empty() {
            fs::write(folder.path().join("sdk.jsonl"), assertions).unwrap();
        }
        fs::write(&log, "\n".repeat(TURN_BYTES as usize) + "the reason").unwrap();
        let pipe = Pipe { end: File::create(&sent).unwrap().into(), limit: BACKLOG_LIMIT };
        let tails = Tails {
            logs: BTreeMap::from([(NodeId(1), (log, Mutex::new(0)))]),
            assertions: BTreeMap::from([(
                NodeId(1),
                Mutex::new(assertions::files(sdk_file).map(Tail::new)),
            )]),
            library: None,
            outbox: Arc::new(Outbox::new(pipe)),
            waited: Mutex::new((used, Instant::now().checked_sub(age).unwrap())),
        };
        tails.send_last_lines(NodeId(1)).unwrap();
        assert!(tails.waited.lock().0 > Duration::ZERO, "the wait is charged");
        fs::read(sent).unwrap()
    }

    #[test]
    fn the_last_line_of_a_long_log_is_sent_before_the_exit() {
        assert!(sent_at_exit(Duration::ZERO, Duration::ZERO, "").ends_with(b"the reason"));
        assert!(sent_at_exit(BACKLOG_LIMIT, 2 * BACKLOG_LIMIT, "").ends_with(b"the reason"));
    }

    #[test]
    fn nodes_that_end_together_share_the_wait_for_their_logs() {
        assert!(sent_at_exit(10 * BACKLOG_LIMIT, Duration::ZERO, "").is_empty());
    }

    #[test]
    fn an_exit_sends_all_assertions_and_says_that_the_last_one_is_torn() {
        let sent = sent_at_exit(10 * BACKLOG_LIMIT, Duration::ZERO, "[1]\n[2");
        assert!(String::from_utf8_lossy(&sent).contains("[1]\n{\"harness_gap\""));
    }
}
