//! A watch that stays open between operations.

use super::super::answer::{AttemptError, STATUS, TIMEOUT, of_error, of_status};
use bytes::Bytes;
use cluster::proto::{WatchRequest, WatchResponse};
use history::NodeId;
use std::time::Duration;
use tokio::time::timeout;
use tonic::Streaming;
use workloads::{StoreEntry, WatchBatch};

/// How often a node reports progress if nothing changes.
const PROGRESS_MS: u32 = 100;
/// The maximum number of responses in one batch.
const RESPONSES_MAX: usize = 1024;

/// A watch stream and its position.
#[derive(Debug)]
pub(super) struct OpenWatch {
    pub(super) node: Option<NodeId>,
    pub(super) prefix: String,
    /// The first revision that was not reported yet.
    pub(super) from: u64,
    pub(super) stream: Streaming<WatchResponse>,
}

impl OpenWatch {
    /// Returns the request that opens a watch.
    pub(super) fn request(prefix: &str, from: u64) -> WatchRequest {
        let start = prefix.to_owned().into();
        let end = Some(prefix_end(prefix));
        WatchRequest { start, end, from, progress_ms: PROGRESS_MS }
    }

    /// Waits for a response, and returns a batch of all responses that have arrived by then.
    pub(super) async fn next(&mut self, limit: Duration) -> Result<WatchBatch, AttemptError> {
        // So far the watch has covered only the revisions before `from`.
        let mut batch = WatchBatch { through: self.from.saturating_sub(1), changes: Vec::new() };
        for count in 0..RESPONSES_MAX {
            // After the first response, take only those that have already arrived.
            let wait = if count == 0 { limit } else { Duration::ZERO };
            let response = match timeout(wait, self.stream.message()).await {
                Ok(response) => response.map_err(|status| of_status(&status))?,
                Err(_) if count == 0 => {
                    return Err(AttemptError::new(TIMEOUT, "the watch is silent"));
                }
                Err(_) => break,
            };
            let response =
                response.ok_or_else(|| AttemptError::new(STATUS, "the watch has ended"))?;
            if let Some(error) = response.error {
                return Err(of_error(error));
            }

            batch.through = batch.through.max(response.revision);
            for change in response.changes {
                let value = change.value.unwrap_or_default();
                batch.changes.push(entry(&change.key, &value, change.revision, change.created));
            }
        }

        self.from = batch.through.saturating_add(1);
        Ok(batch)
    }
}

/// Returns the exclusive end of the key range for `prefix`. The byte 0xff never occurs in UTF-8.
pub(super) fn prefix_end(prefix: &str) -> Bytes {
    [prefix.as_bytes(), &[0xff]].concat().into()
}

/// Converts a key with its value to text.
pub(super) fn entry(key: &[u8], value: &[u8], revision: u64, created: u64) -> StoreEntry {
    let [key, value] = [key, value].map(|bytes| String::from_utf8_lossy(bytes).into_owned());
    StoreEntry { key, value, revision, created }
}
