//! Receives snapshots from other nodes (`InstallSnapshot`).
//!
//! The chunks of a snapshot go to a thread that writes them to disk. If the disk is slow, the
//! stream applies backpressure to the sender. Only one snapshot is received at a time. Another
//! sender is rejected and tries again later. An interrupted transfer resumes after the last byte
//! received.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;
use tonic::{Status, Streaming};

use super::{DriverHandle, Ordering};
use crate::log::{info, warning};
use crate::node::driver::snapshots::SnapshotEvent;
use crate::node::reply::STOPPING;
use crate::proto::{SnapshotAnswer, SnapshotChunk, SnapshotOffer, SnapshotWanted};
use crate::raft::{NodeId, Position, Term};
use crate::snapshot::Offer;

/// The maximum number of chunks queued for the disk.
const CHUNK_QUEUE: usize = 4;
/// How long a sender may be silent before its transfer is abandoned.
const SENDER_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns how much of the offered snapshot has already arrived.
pub(super) async fn answer_offer(
    driver: &DriverHandle,
    offer: &SnapshotOffer,
) -> Result<SnapshotWanted, Status> {
    let (_, _, offer) = check(driver, Some(offer))?;
    // Only one snapshot is received at a time.
    let Ok(receiving) = Arc::clone(&driver.receiving).try_lock_owned() else {
        return Ok(SnapshotWanted { wanted: false, offset: 0 });
    };
    let files = driver.files.clone();
    let look = move || {
        let _receiving = receiving;
        files.received_bytes(&offer)
    };
    let arrived = tokio::task::spawn_blocking(look).await;
    match arrived.map_err(|error| Status::internal(error.to_string()))? {
        Ok(offset) => Ok(SnapshotWanted { wanted: true, offset }),
        Err(error) => Err(Status::aborted(error.to_string())),
    }
}

/// Receives a snapshot. Returns once the core has processed it.
pub(super) async fn install(
    driver: &DriverHandle,
    mut stream: Streaming<SnapshotChunk>,
) -> Result<SnapshotAnswer, Status> {
    let busy = |_| Status::resource_exhausted("another snapshot is being received");
    let receiving = Arc::clone(&driver.receiving).try_lock_owned().map_err(busy)?;

    let first = next(&mut stream).await?.ok_or_else(|| Status::invalid_argument("no chunk"))?;
    let (from, term, offer) = check(driver, first.offer.as_ref())?;
    let Offer { last, size, .. } = offer;
    info!(
        "receiving a snapshot of {size} bytes up to {last} from node {from}, after the first {}",
        first.offset
    );

    let (chunks, received) = mpsc::channel(CHUNK_QUEUE);
    let files = driver.files.clone();
    let resume_offset = first.offset;
    let writing = tokio::task::spawn_blocking(move || {
        // If the connection breaks, this function is dropped, but the thread continues. The lock is
        // therefore held by the thread.
        let _receiving = receiving;
        match files.received_bytes(&offer)? {
            stored_bytes if stored_bytes == resume_offset => files.receive(offer, received),
            stored_bytes => Err(files.gap_error(&offer, resume_offset, stored_bytes)),
        }
    });

    let stream_result = forward_chunks(&mut stream, first, chunks).await;
    // The thread has finished or is about to, because its channel is closed.
    let written = writing.await.map_err(|error| Status::internal(error.to_string()))?;
    let (snapshot, store) = match written {
        Ok(decoded) => decoded,
        Err(error) => {
            warning!("the snapshot from node {from} was not taken: {error}");
            // If the stream broke, that is the cause to report.
            stream_result?;
            return Err(Status::aborted(error.to_string()));
        }
    };

    let (processed, is_processed) = oneshot::channel();
    let event = SnapshotEvent::Arrived { from, term, snapshot, store: Box::new(store), processed };
    let stopping = || Status::unavailable(STOPPING);
    driver.snapshot_events.send(event).await.map_err(|_| stopping())?;
    is_processed.await.map_err(|_| stopping())?;
    Ok(SnapshotAnswer { term: driver.term.load(Ordering::Relaxed) })
}

/// Checks that an offer is complete and meant for this node. Returns its sender, term and file.
fn check(
    driver: &DriverHandle,
    offer: Option<&SnapshotOffer>,
) -> Result<(NodeId, Term, Offer), Status> {
    let refused = Status::invalid_argument;
    let offer = offer.ok_or_else(|| refused("the first chunk has no offer"))?;
    let SnapshotOffer { cluster, from, to, term, size, crc, .. } = *offer;
    if cluster != driver.cluster || to != driver.id {
        return Err(refused("this snapshot is for another node or cluster, or from a stranger"));
    }
    let last = offer.last.ok_or_else(|| refused("the offer does not say what it covers"))?;
    let last = Position { term: last.term, index: last.index };
    Ok((from, term, Offer { last, size, crc }))
}

async fn next(stream: &mut Streaming<SnapshotChunk>) -> Result<Option<SnapshotChunk>, Status> {
    let silent = |_| Status::deadline_exceeded("the sender fell silent");
    timeout(SENDER_TIMEOUT, stream.message()).await.map_err(silent)?
}

/// Forwards chunks to the writer thread until the stream ends or the thread stops.
async fn forward_chunks(
    stream: &mut Streaming<SnapshotChunk>,
    first: SnapshotChunk,
    chunks: mpsc::Sender<Bytes>,
) -> Result<(), Status> {
    let mut offset = first.offset;
    let mut chunk = Some(first);
    while let Some(SnapshotChunk { offset: at, bytes, .. }) = chunk {
        if at != offset {
            return Err(Status::invalid_argument("the chunks are not in order"));
        }
        offset += bytes.len() as u64;
        if chunks.send(bytes).await.is_err() {
            break;
        }
        chunk = next(stream).await?;
    }
    Ok(())
}
