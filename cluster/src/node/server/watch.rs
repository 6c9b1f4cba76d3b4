//! Watches: streams of changes to a key range.
//!
//! Each watch has a task that asks the driver for the next changes and sends them. The task asks
//! again only after the transport has taken them, so changes for a slow client do not accumulate in
//! memory.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use super::DriverHandle;
use super::validate::key_range;
use crate::kv::{ChangeBatch, KeyRange, TooOld};
use crate::node::driver::watches::{NextChanges, PROGRESS_MAX};
use crate::node::reply::{STOPPING, not_applied};
use crate::node::results;
use crate::node::shards::requests::unsupported;
use crate::proto::{Error, Reason, WatchRequest, WatchResponse};

/// The maximum number of watches on a node.
pub(super) const WATCHES_MAX: usize = 1024;
/// The shortest interval between two progress reports.
const PROGRESS_MIN: Duration = Duration::from_millis(10);
/// The maximum number of responses buffered for the transport.
const RESPONSES_AHEAD: usize = 1;

/// The responses of a watch.
pub(super) type WatchStream = ReceiverStream<Result<WatchResponse, Status>>;

/// Starts a watch. Fails if too many watches are open.
pub(super) fn serve(driver: DriverHandle, request: WatchRequest) -> Result<WatchStream, Status> {
    let full = |_| Status::resource_exhausted("too many watches are open");
    let permit = Arc::clone(&driver.watch_permits).try_acquire_owned().map_err(full)?;
    let (responses, stream) = mpsc::channel(RESPONSES_AHEAD);
    tokio::spawn(async move {
        let _permit = permit;
        tokio::select! {
            () = responses.closed() => {}
            last = run(&driver, request, &responses) => {
                responses.send(Ok(last)).await.ok();
            }
        }
    });
    Ok(ReceiverStream::new(stream))
}

/// Sends changes until the watch cannot continue. Returns the last response.
async fn run(
    driver: &DriverHandle,
    request: WatchRequest,
    responses: &mpsc::Sender<Result<WatchResponse, Status>>,
) -> WatchResponse {
    let WatchRequest { start, end, mut from, progress_ms } = request;
    let node = driver.id;

    // `revision` is how far the watch got. `oldest` is the oldest available revision if the watch
    // fell behind, and otherwise 0.
    let end_watch = |revision: u64, error: Error, oldest| WatchResponse {
        node,
        revision,
        changes: Vec::new(),
        error: Some(error),
        oldest,
    };

    if driver.shards.is_some() {
        return end_watch(0, unsupported("watches"), 0);
    }

    let range = match end {
        // Without an end, a single key is watched. `key_range` only validates it.
        None => key_range(start, bytes::Bytes::new()).map(|range| KeyRange::of_key(&range.start)),
        Some(end) => key_range(start, end),
    };
    let range = match range {
        Ok(range) => range,
        Err(error) => return end_watch(0, error, 0),
    };

    let progress_interval = match progress_ms {
        0 => PROGRESS_MAX,
        ms => Duration::from_millis(ms.into()).clamp(PROGRESS_MIN, PROGRESS_MAX),
    };

    let mut is_first = true;
    loop {
        let (reply, answer) = oneshot::channel();
        let due = Instant::now() + progress_interval;
        let next = NextChanges { from, range: range.clone(), is_first, due, reply };
        is_first = false;
        // An error means that the driver has stopped.
        drop(driver.watches.send(next).await);

        match answer.await {
            Ok(Ok(ChangeBatch { revision, changes })) => {
                from = revision + 1;
                let changes = changes.into_iter().map(results::change).collect();
                let response =
                    WatchResponse { node, revision, changes, ..WatchResponse::default() };
                // An error means that the client is gone. `serve` then ends this task.
                drop(responses.send(Ok(response)).await);
            }
            Ok(Err(TooOld { oldest })) => {
                let message = format!("changes are available from revision {oldest} on");
                let error = not_applied(Reason::RevisionTooOld, message);
                return end_watch(from.saturating_sub(1), error, oldest);
            }
            Err(_) => {
                let error = not_applied(Reason::Stopping, STOPPING);
                return end_watch(from.saturating_sub(1), error, 0);
            }
        }
    }
}
