//! The watches that wait for changes.
//!
//! The task that serves a watch asks for the next changes, sends them to its client, and asks
//! again. The driver thus keeps no queue of changes for any client. If a slow client falls behind
//! the changes that the state machine retains, its watch ends with an error.

use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::Instant;

use super::Driver;
use crate::bug::Bug;
use crate::kv::{ChangeBatch, KeyRange, Store, TooOld};
use crate::raft::Index;

/// The longest interval between two progress reports of a watch.
pub(crate) const PROGRESS_MAX: Duration = Duration::from_secs(5);

/// A request for the next changes to a key range.
pub(crate) struct NextChanges {
    /// The first revision to report. 0 asks for the index of the last applied entry.
    pub(crate) from: Index,
    pub(crate) range: KeyRange,
    /// Whether this is the first request of a watch.
    pub(crate) is_first: bool,
    /// When to answer even if nothing has changed.
    pub(crate) due: Instant,
    pub(crate) reply: oneshot::Sender<Result<ChangeBatch, TooOld>>,
}

/// The requests that wait for changes.
#[derive(Default)]
pub(crate) struct Watches {
    waiting: Vec<NextChanges>,
    /// The index of the last entry whose changes were passed on.
    seen: Index,
}

impl Watches {
    /// Returns when the next request must be answered.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        self.waiting.iter().map(|request| request.due).min()
    }

    /// Tries to answer a request. Returns the request if it must keep waiting for changes.
    ///
    /// If nothing has changed by `request.due`, the answer is an empty batch that reports progress.
    fn answer(mut request: NextChanges, store: &mut Store, now: Instant) -> Option<NextChanges> {
        let applied = store.applied();
        if request.reply.is_closed() {
            return None;
        }

        // `from` is 0 for a watch that starts now. It first learns the current revision.
        if request.from == 0 {
            let batch = ChangeBatch { revision: applied, changes: Vec::new() };
            request.reply.send(Ok(batch)).ok();
            return None;
        }

        let result = match store.changes(request.from, &request.range) {
            Ok(batch) if batch.changes.is_empty() => {
                // This node may lag behind the revision that the client already knows.
                request.from = request.from.max(batch.revision + 1);
                if now < request.due {
                    return Some(request);
                }
                Ok(ChangeBatch { revision: request.from - 1, ..batch })
            }
            result => result,
        };
        request.reply.send(result).ok();
        None
    }

    /// Answers the watches that have new changes or are due for a progress report.
    fn update(&mut self, store: &mut Store, now: Instant) {
        if self.waiting.is_empty() {
            return;
        }
        if self.seen == store.applied() && self.next_due().is_none_or(|due| now < due) {
            return;
        }
        self.seen = store.applied();
        let waiting = std::mem::take(&mut self.waiting);
        let answer = |request| Watches::answer(request, store, now);
        // `answer` gives back the requests that must keep waiting.
        self.waiting = waiting.into_iter().filter_map(answer).collect();
    }
}

impl Driver {
    /// Answers a request for changes, or keeps the request until there are changes.
    pub(super) fn handle_watch(&mut self, mut request: NextChanges) {
        // Implements the bug `watch-repeats-change`: a resumed watch starts one revision too early.
        if request.is_first && request.from > 1 && self.responder.bugs.has(Bug::WatchRepeatsChange)
        {
            request.from -= 1;
            self.reach(Bug::WatchRepeatsChange, true);
        }
        let store = &mut self.responder.store;
        self.watches.waiting.extend(Watches::answer(request, store, Instant::now()));
    }

    /// Passes new changes on to the watches.
    pub(super) fn update_watches(&mut self, now: Instant) {
        self.watches.update(&mut self.responder.store, now);
    }
}
