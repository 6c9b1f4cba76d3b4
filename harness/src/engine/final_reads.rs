//! The final reads: every key that was ever used is read through every live node.
//!
//! These reads reveal data that a node lost or did not replicate. They are recorded like all other
//! operations. A few processes per node read concurrently within a time limit. Reads that do not
//! fit in the limit are counted and reported.

use crate::engine::worker::{Session, WorkerContext};
use crate::records::recorder::RecordError;
use history::NodeId;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::Instant;
use workloads::{Completion, Invocation};

/// How many processes read through one node concurrently.
const READERS_PER_NODE: usize = 3;
/// The maximum number of attempts per read.
const ATTEMPTS: u32 = 3;
/// Time between two attempts.
const PAUSE: Duration = Duration::from_millis(50);

/// The result of the final reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ReadCounts {
    /// Reads that succeeded.
    pub(super) ok: u64,
    /// Reads that were planned: keys times nodes.
    pub(super) asked: u64,
}

/// Reads each of `keys` through each of `nodes`, until `limit` has passed.
pub(super) async fn final_reads(
    context: &WorkerContext,
    nodes: &[NodeId],
    keys: Vec<Invocation>,
    limit: Duration,
) -> Result<ReadCounts, RecordError> {
    let asked = (keys.len() * nodes.len()) as u64;
    let reads = Arc::new(SharedReads { keys, end: Instant::now() + limit, ok: AtomicU64::new(0) });
    let mut tasks = JoinSet::new();
    for node in nodes {
        let next = Arc::new(AtomicUsize::new(0));
        for _ in 0..READERS_PER_NODE.min(reads.keys.len()) {
            let session = Session::open(context.clone(), Some(*node));
            tasks.spawn(read_all(session, Arc::clone(&reads), Arc::clone(&next)));
        }
    }
    while let Some(ended) = tasks.join_next().await {
        // A panic would be a harness bug. The reads of that task then count as unanswered.
        if let Ok(ended) = ended {
            ended?;
        }
    }
    Ok(ReadCounts { ok: reads.ok.load(Ordering::Relaxed), asked })
}

struct SharedReads {
    keys: Vec<Invocation>,
    end: Instant,
    ok: AtomicU64,
}

async fn read_all(
    mut session: Session,
    reads: Arc<SharedReads>,
    next: Arc<AtomicUsize>,
) -> Result<(), RecordError> {
    while let Some(read) = reads.keys.get(next.fetch_add(1, Ordering::Relaxed)) {
        for attempt in 1..=ATTEMPTS {
            if Instant::now() >= reads.end {
                return Ok(());
            }
            if let Completion::Ok(_) = session.perform(read).await? {
                reads.ok.fetch_add(1, Ordering::Relaxed);
                break;
            }
            if attempt < ATTEMPTS {
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
    Ok(())
}
