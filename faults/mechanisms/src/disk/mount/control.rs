//! Carries out the commands that a mounted disk gets from its controller.

use super::Mount;
use super::crash_point::CrashPoint;
use faults::Random;
use faults::disk::{DiskCommand, DiskCounters, DiskReply, Sightings, Torn, WatchCommand};
use serde::Serialize;
use std::io::{Error, ErrorKind, Read, Result, Write};
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// How long files may stay open after the processes that used the disk have died.
const CLOSE_LIMIT: Duration = Duration::from_secs(2);
/// How long a power loss waits for the tripwire, because `syncfs` may return before the kernel has written the page.
const TRIPWIRE_WAIT: Duration = Duration::from_millis(200);
/// The longest command, in bytes.
const COMMAND_LIMIT_BYTES: usize = 1 << 20;
/// The random stream that chooses which unsynced sectors survive a power loss.
const TORN_STREAM: u64 = 1;

/// The result of a command from the controller: the answer of the disk, or an error message.
type ControlReply = std::result::Result<DiskReply, String>;

/// A power loss that waits until all files are closed.
#[derive(Clone, Copy)]
pub(super) struct PendingPowerLoss {
    torn: Torn,
    seed: u64,
    ordered: Instant,
}

impl Mount {
    /// Reads and carries out commands; returns `false` if the controller closed its connection.
    ///
    /// Each line is a command for the watch or for the disk. `line` keeps an incomplete line
    /// between calls.
    pub(super) fn read_commands(
        &mut self,
        control: &mut UnixStream,
        line: &mut Vec<u8>,
    ) -> Result<bool> {
        let mut buffer = [0; 4096];
        match control.read(&mut buffer) {
            Ok(0) => return Ok(false),
            Ok(length) => line.extend_from_slice(&buffer[..length]),
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(true),
            Err(error) if error.kind() == ErrorKind::Interrupted => return Ok(true),
            Err(error) => return Err(error),
        }

        while let Some(end) = line.iter().position(|byte| *byte == b'\n') {
            let text: Vec<u8> = line.drain(..=end).collect();
            if let Ok(command) = serde_json::from_slice(&text) {
                let sightings = self.execute_watch(command);
                self.answer_due();
                send_reply(control, Ok(sightings))?;
            } else if let Some(answer) = self.execute(serde_json::from_slice(&text)?) {
                send_reply(control, answer)?;
            }
        }

        if line.len() > COMMAND_LIMIT_BYTES {
            return Err(Error::other("a command is too long"));
        }
        Ok(true)
    }

    fn execute_watch(&mut self, command: WatchCommand) -> Sightings {
        match command {
            WatchCommand::Limitations => return self.report_limitations(),
            WatchCommand::HoldNext(kind) => self.late_operation = Some(kind),
            WatchCommand::EndSetUp => {
                self.watch.end_first_start();
                if let Some(set_up) = self.set_up.take() {
                    set_up.end(&mut self.tree);
                }
            }
            command => return self.watch.execute(command),
        }
        Sightings::default()
    }

    fn report_limitations(&self) -> Sightings {
        let ages =
            self.limitations.iter().map(|(limitation, first)| (*limitation, first.elapsed()));
        Sightings { limitations: ages.collect(), ..Sightings::default() }
    }

    /// Executes a command. Returns `None` if the reply is deferred.
    fn execute(&mut self, command: DiskCommand) -> Option<ControlReply> {
        match command {
            DiskCommand::Look => {}
            DiskCommand::FailSync | DiskCommand::FailEverySync | DiskCommand::FailNewFileSync => {
                self.sync_failure = Some(command);
            }
            DiskCommand::Evict => self.tree.evict(),
            DiskCommand::Fill => self.tree.fill(true),
            DiskCommand::Slow { ms } => self.sync_delay = Duration::from_millis(ms),
            DiskCommand::Hang => self.hangs = true,
            DiskCommand::HangAfterRename { syncs } => {
                self.crash_point = Some(CrashPoint::new(syncs))
            }
            DiskCommand::Heal => {
                self.clear();
                // Make all waiting requests and sync calls due at once.
                self.pending.iter_mut().for_each(|pending| pending.due = None);
                let calls = self.listener.iter_mut().flat_map(|listener| &mut listener.calls);
                calls.for_each(|call| call.due = Instant::now());
                self.answer_due();
            }
            DiskCommand::Lose { torn, seed } => {
                self.power_loss = Some(PendingPowerLoss { torn, seed, ordered: Instant::now() });
                return None;
            }
            // Copy the files into the real folder that the mount hides, so that they outlast the
            // mount.
            DiskCommand::Keep => {
                let folder =
                    PathBuf::from(format!("/proc/self/fd/{}", self.covered_folder.as_raw_fd()));
                if let Err(error) = self.tree.live().write(&folder) {
                    return Some(Err(format!("its files could not be kept: {error}")));
                }
            }
        }
        Some(Ok(self.reply()))
    }

    /// Ends all disk faults, and stops tracking the set-up.
    fn clear(&mut self) {
        self.sync_failure = None;
        self.sync_delay = Duration::ZERO;
        self.hangs = false;
        self.crash_point = None;
        self.late_operation = None;
        self.set_up = None;
        self.tree.fill(false);
    }

    /// Simulates the pending power loss once all files are closed. Otherwise a process could see an open file change,
    /// which cannot happen in a real power loss.
    ///
    /// Returns the reply to the command, or `None` if no power loss is pending or it must wait
    /// longer.
    pub(super) fn lose_if_closed(&mut self) -> Option<ControlReply> {
        let PendingPowerLoss { torn, seed, ordered } = self.power_loss?;
        if self.tripwire.is_some() && ordered.elapsed() < TRIPWIRE_WAIT {
            return None;
        }

        let open: u64 = self.references.values().map(|references| references.opens).sum();
        if open > 0 || !self.pending.is_empty() {
            if ordered.elapsed() < CLOSE_LIMIT {
                return None;
            }
            self.power_loss = None;
            return Some(Err(format!("{open} of its files are still open")));
        }
        self.power_loss = None;

        // A tripwire that is not set may have missed a sync, so nothing may be lost.
        if self.tripwire.as_ref().is_some_and(|wire| !wire.is_set()) {
            self.sync_all();
        }

        // Let all suspended syncs return: a caller that is still alive is not part of the node.
        if let Some(listener) = &mut self.listener {
            _ = listener.release(|_| true);
        }

        self.synced_all = None;
        let random = &mut Random::new(seed, TORN_STREAM);
        let (lost, remaining_digest) = self.watch.lose_power(&mut self.tree, torn, random);
        self.clear();
        self.closed.clear();
        Some(Ok(DiskReply { lost: Some(lost), digest: Some(remaining_digest), ..self.reply() }))
    }

    pub(super) fn reply(&self) -> DiskReply {
        let figures = DiskCounters { taken: self.tree.taken(), ..self.figures };
        DiskReply { figures, ..DiskReply::default() }
    }
}

pub(super) fn send_reply(
    control: &mut UnixStream,
    answer: std::result::Result<impl Serialize, String>,
) -> Result<()> {
    let mut line = serde_json::to_vec(&answer).map_err(Error::other)?;
    line.push(b'\n');
    control.write_all(&line)
}
