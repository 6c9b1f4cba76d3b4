//! Gives backups their copy of the state, and the entries that are applied afterwards.
//!
//! A copy of the state is cheap, because it shares its memory with the live state. Entries are put
//! into a bounded [`Feed`] in the iteration that applies them, before a snapshot can discard them.
//! The log is never kept for a backup: a backup that falls behind both its feed and the log ends.

use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;

use tokio::sync::oneshot;

use super::Driver;
use crate::bug::LayerBug;
use crate::kv::Store;
use crate::node::reply::not_applied;
use crate::proto::{Error, Reason};
use crate::raft::{Configuration, Entry, Index, Position, Raft, Role};

/// The soft limit on the size of the entries in a feed, in bytes.
const FEED_BYTES_MAX: usize = 16 << 20;
/// The soft limit on the size of the entries that are taken from a feed at once, in bytes.
const BATCH_BYTES_MAX: usize = 1 << 20;

/// A request of a backup to the driver.
pub(crate) enum BackupInput {
    /// Asks for a copy of the state.
    Copy(CopyRequest),
    /// Asks for the entries after a position.
    Follow(Position, Feed),
    /// Counts that a bug was reached, and whether it was triggered.
    Mark(LayerBug, bool),
    /// Asks for the last index that was sent to a running archive, for `archive-stops-early`.
    LastSent(oneshot::Sender<Option<Index>>),
}

/// A request for a copy of the state.
pub(crate) struct CopyRequest {
    /// The copy is made once the entry with this index is applied.
    pub(crate) at_least: Index,
    /// Receives the entries after the copy.
    pub(crate) feed: Option<Feed>,
    pub(crate) reply: oneshot::Sender<StateCopy>,
}

/// The replicated state after the entry at `last`.
pub(crate) struct StateCopy {
    pub(crate) last: Position,
    pub(crate) configuration: Arc<Configuration>,
    pub(crate) store: Store,
}

/// The applied entries that a backup has not sent yet. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Feed(Arc<Mutex<Backlog>>);

#[derive(Default)]
struct Backlog {
    entries: VecDeque<Entry>,
    bytes: usize,
    /// Why no more entries will come.
    error: Option<Error>,
}

impl Feed {
    /// Takes the next entries, which may be none.
    ///
    /// # Errors
    /// Returns an error if all entries were taken and no more will come.
    pub(crate) fn take(&self) -> Result<Vec<Entry>, Error> {
        let mut backlog = self.0.lock();
        let mut batch = Vec::new();
        let mut bytes = 0;
        while bytes < BATCH_BYTES_MAX
            && let Some(entry) = backlog.entries.pop_front()
        {
            bytes += weight(&entry);
            batch.push(entry);
        }
        backlog.bytes -= bytes;
        if batch.is_empty()
            && let Some(error) = &backlog.error
        {
            return Err(error.clone());
        }
        Ok(batch)
    }

    /// Queues the applied entries that follow `after`, as far as the feed has room, and advances
    /// `after`. Returns false if the feed has ended: the log does not continue `after`, or the
    /// backup is gone.
    fn fill(&self, after: &mut Position, raft: &Raft) -> bool {
        let mut backlog = self.0.lock();
        if raft.applied() >= after.index {
            // Applied entries are the same on all nodes, so another term means another cluster.
            backlog.error = match raft.term_at(after.index) {
                Some(term) if term == after.term => None,
                Some(_) => Some(other_cluster()),
                None => Some(discarded(after.index + 1, raft.first())),
            };
        }
        if backlog.error.is_some() {
            return false;
        }
        for entry in raft.applied_after(after.index) {
            if backlog.bytes >= FEED_BYTES_MAX {
                break;
            }
            backlog.bytes += weight(entry);
            backlog.entries.push_back(entry.clone());
            *after = entry.position();
        }
        // The backup holds the other reference for as long as it runs.
        Arc::strong_count(&self.0) > 1
    }

    /// Returns the index of the last entry that was taken, if the feed is filled up to `after`.
    fn last_taken(&self, after: Position) -> Index {
        self.0.lock().entries.front().map_or(after.index, |entry| entry.index - 1)
    }
}

fn weight(entry: &Entry) -> usize {
    size_of::<Entry>() + entry.payload.size()
}

/// Returns the error for a backup that was begun on another cluster.
pub(crate) fn other_cluster() -> Error {
    not_applied(Reason::Malformed, "this node belongs to another cluster than the backup")
}

fn discarded(needed: Index, first: Index) -> Error {
    let message = format!("entry {needed} is needed next, but the log begins at entry {first}");
    not_applied(Reason::RevisionTooOld, message)
}

/// The backups that wait for the driver. The service limits their number.
#[derive(Default)]
pub(crate) struct Backups {
    copies: Vec<CopyRequest>,
    /// Each feed, with the last entry that was put into it.
    feeds: Vec<(Position, Feed)>,
}

impl Driver {
    /// Accepts a request of a backup. [`Driver::update_backups`] answers it.
    pub(super) fn handle_backup(&mut self, input: BackupInput) {
        match input {
            BackupInput::Copy(request) => self.responder.backups.copies.push(request),
            BackupInput::Follow(after, feed) => self.responder.backups.feeds.push((after, feed)),
            BackupInput::Mark(bug, is_triggered) => {
                // The copy of a leader lacks nothing, unless the leader was deposed unnoticed.
                let is_harmless = bug == LayerBug::BackupFromAnyNode && self.role == Role::Leader;
                self.reach_layer(bug, is_triggered && !is_harmless);
            }
            BackupInput::LastSent(reply) => {
                // Report how far the most advanced backup has read its feed.
                let feeds = self.responder.backups.feeds.iter();
                reply.send(feeds.map(|(after, feed)| feed.last_taken(*after)).max()).ok();
            }
        }
    }

    /// Makes the copies that are due, and passes new entries to the feeds.
    ///
    /// A copy is due once the index that it asks for is applied.
    pub(super) fn update_backups(&mut self) {
        let raft = &self.raft;
        let store = &self.responder.store;
        let Backups { copies, feeds } = &mut self.responder.backups;
        copies.retain(|request| !request.reply.is_closed());
        for request in copies.extract_if(.., |request| request.at_least <= store.applied()) {
            let snapshot = raft.snapshot_at_applied();
            let last = Position { index: store.applied(), ..snapshot.last };
            // A node that joined knows no configuration before the first change of members. The
            // founders were the members then.
            let configuration = match self.admission.founders() {
                Some(founders) if snapshot.configuration.voters.is_empty() => {
                    Arc::new(Configuration::of(founders.iter().copied()))
                }
                _ => snapshot.configuration,
            };
            if let Some(feed) = request.feed {
                feeds.push((last, feed));
            }
            drop(request.reply.send(StateCopy { last, configuration, store: store.clone() }));
        }
        feeds.retain_mut(|(after, feed)| feed.fill(after, raft));
    }
}
