//! Sends messages to the harness, and the files of the nodes as they grow.

use crate::deployment::hosts::protocol::{self, CHUNK_BYTES, FromAgent, OutputFile, Pipe};
use crate::records::recorder::ring::machine_time;
use history::NodeId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How often the length of each file is read.
const POLL_INTERVAL: Duration = Duration::from_millis(1);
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

/// The files that the nodes append to, each with how much of it has been sent.
pub(super) struct Tails {
    files: BTreeMap<(NodeId, OutputFile), (PathBuf, Mutex<u64>)>,
    outbox: Arc<Outbox>,
    /// How much of [`BACKLOG_LIMIT`] was used, and when.
    waited: Mutex<(Duration, Instant)>,
}

impl Tails {
    /// Begins to follow the files, until the harness is gone.
    pub(super) fn start(
        files: impl Iterator<Item = ((NodeId, OutputFile), PathBuf)>,
        outbox: Arc<Outbox>,
    ) -> io::Result<Arc<Self>> {
        let files = files.map(|(key, path)| (key, (path, Mutex::new(0)))).collect();
        let waited = Mutex::new((Duration::ZERO, Instant::now()));
        let tails = Arc::new(Self { files, outbox, waited });
        let followed = Arc::clone(&tails);
        std::thread::Builder::new().name("tails".to_owned()).spawn(move || {
            while followed.send(None).is_ok() {
                std::thread::sleep(POLL_INTERVAL);
            }
        })?;
        Ok(tails)
    }

    /// Sends what a node has written before its exit, because the harness quotes the last lines as the reason.
    pub(super) fn send_last_lines(&self, node: NodeId) -> io::Result<()> {
        let mut waited = self.waited.lock();
        let (used, began) = (waited.0.saturating_sub(waited.1.elapsed() / 2), Instant::now());
        while used + began.elapsed() < BACKLOG_LIMIT && self.send(Some(node))? {}
        *waited = (used + began.elapsed(), Instant::now());
        Ok(())
    }

    /// Sends what one node, or else every node, has written so far. Returns whether more is left of a very long backlog.
    pub(super) fn send(&self, only: Option<NodeId>) -> io::Result<bool> {
        let mut has_more = false;
        for (&(node, file), (path, sent)) in &self.files {
            if only.is_some_and(|only| only != node) {
                continue;
            }
            let mut sent = sent.lock();
            let length = fs::metadata(path).map_or(*sent, |about| about.len());
            // The clock is read after the length, so that the stamp is not early.
            let time = machine_time();
            // A shell's `>/dev/stderr` empties the log.
            if length < *sent {
                *sent = 0;
            }
            let end = length.min(*sent + TURN_BYTES);
            while *sent < end {
                let mut bytes = vec![0; CHUNK_BYTES.min((end - *sent) as usize)];
                let read = File::open(path).and_then(|file| file.read_at(&mut bytes, *sent));
                let Ok(count @ 1..) = read else { break };
                self.outbox.send(&FromAgent::Output { node, file, time }, &bytes[..count])?;
                *sent += count as u64;
            }
            has_more |= *sent == end && end < length;
        }
        Ok(has_more)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns what an exit sends of a long log, if earlier exits have waited for `used`, and did so `age` ago.
    fn sent_at_exit(used: Duration, age: Duration) -> Vec<u8> {
        let folder = tempfile::tempdir().unwrap();
        let [log, sent] = ["log", "sent"].map(|name| folder.path().join(name));
        fs::write(&log, "\n".repeat(TURN_BYTES as usize) + "the reason").unwrap();
        let pipe = Pipe { end: File::create(&sent).unwrap().into(), limit: BACKLOG_LIMIT };
        let tails = Tails {
            files: BTreeMap::from([((NodeId(1), OutputFile::Log), (log, Mutex::new(0)))]),
            outbox: Arc::new(Outbox::new(pipe)),
            waited: Mutex::new((used, Instant::now().checked_sub(age).unwrap())),
        };
        tails.send_last_lines(NodeId(1)).unwrap();
        assert!(tails.waited.lock().0 > Duration::ZERO, "the wait is charged");
        fs::read(sent).unwrap()
    }

    #[test]
    fn the_last_line_of_a_long_log_is_sent_before_the_exit() {
        assert!(sent_at_exit(Duration::ZERO, Duration::ZERO).ends_with(b"the reason"));
        assert!(sent_at_exit(BACKLOG_LIMIT, 2 * BACKLOG_LIMIT).ends_with(b"the reason"));
    }

    #[test]
    fn nodes_that_end_together_share_the_wait_for_their_logs() {
        assert!(sent_at_exit(10 * BACKLOG_LIMIT, Duration::ZERO).is_empty());
    }
}
