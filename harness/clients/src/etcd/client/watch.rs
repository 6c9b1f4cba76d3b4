//! A watch that stays open between operations.
//!
//! A batch claims to be complete only up to its last event. Progress notifications are not requested, because older
//! releases send them ahead of the events.

use super::super::answer::{AttemptError, STATUS};
use super::super::api::{
    StatusRequest, Stub, WatchCreateRequest, WatchRequest, WatchResponse, noted, prefix_end,
};
use history::NodeId;
use std::time::Duration;
use tokio::time::timeout;
use tonic::{Code, Streaming};
use workloads::{StoreEntry, WatchBatch};

/// The maximum number of responses in one batch.
const RESPONSES_MAX: usize = 1024;

/// What a member sent on a watch stream.
pub(super) enum WatchProgress {
    Batch(WatchBatch),
    /// The member cancelled the watch, because it has no revisions before `oldest`.
    Compacted {
        oldest: u64,
    },
}

/// A watch stream and its position.
pub(super) struct OpenWatch {
    node: NodeId,
    prefix: String,
    /// The first revision that was not reported yet.
    from: u64,
    stream: Streaming<WatchResponse>,
    /// The connection that carries the stream.
    stub: Stub,
    is_cancelled: bool,
}

impl OpenWatch {
    pub(super) async fn open(
        stub: Stub,
        node: NodeId,
        prefix: &str,
        from: u64,
    ) -> Result<Self, AttemptError> {
        let mut stub = stub.with_one_connection();
        let key = prefix.into();
        let range_end = prefix_end(prefix);
        let create = Some(WatchCreateRequest { key, range_end, start_revision: from });
        let stream = stub.watch(WatchRequest { create }).await?;
        Ok(Self { node, prefix: prefix.to_owned(), from, stream, stub, is_cancelled: false })
    }

    /// Returns whether this stream can be reused for a watch with these arguments.
    pub(super) fn is_at(&self, node: NodeId, prefix: &str, from: u64) -> bool {
        !self.is_cancelled && self.node == node && self.prefix == prefix && self.from == from
    }

    /// Succeeds if the stream's connection still reaches the member. A refusal to tell the status shows that too.
    pub(super) async fn check_connection(&mut self) -> Result<(), AttemptError> {
        if let Err(error) = self.stub.status(StatusRequest {}).await
            && error.code() != Code::Unimplemented
            && !error.message().ends_with("permission denied")
        {
            return Err(error.into());
        }
        Ok(())
    }

    /// Waits up to `wait` for a change, and returns all changes that have arrived by then. If there are none because
    /// the revision to watch from was compacted, returns the oldest revision instead.
    pub(super) async fn next(&mut self, wait: Duration) -> Result<WatchProgress, AttemptError> {
        let mut changes: Vec<StoreEntry> = Vec::new();
        for _ in 0..RESPONSES_MAX {
            // After the first change, take only the responses that have already arrived.
            let wait = if changes.is_empty() { wait } else { Duration::ZERO };
            let Ok(response) = timeout(wait, self.stream.message()).await else { break };
            match noted(response)? {
                Some(WatchResponse { compact_revision: oldest @ 1.., .. }) => {
                    // Report the changes that came first, so that they are judged. The next call opens a new stream.
                    if changes.is_empty() {
                        return Ok(WatchProgress::Compacted { oldest: oldest.unsigned_abs() });
                    }
                    self.is_cancelled = true;
                    break;
                }
                Some(WatchResponse { canceled: false, events, .. }) => {
                    changes.extend(
                        events.iter().filter_map(|event| event.pair.as_ref()).map(StoreEntry::from),
                    );
                }
                _ => return Err(AttemptError::new(STATUS, "the watch has ended")),
            }
        }

        let revisions = changes.iter().map(|change| change.revision);
        let through = revisions.fold(self.from.saturating_sub(1), u64::max);
        self.from = through.saturating_add(1);
        Ok(WatchProgress::Batch(WatchBatch { through, changes }))
    }
}
