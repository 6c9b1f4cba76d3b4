//! The final reads: every key that was ever used is read through every live node.
//!
//! These reads reveal data that a node lost or did not replicate. They are recorded like all other
//! operations. One process per node begins, and a few more join it if the reads take long, because
//! a client may be expensive to start. Reads that do not fit in the time limit are counted and reported.
//!
//! If no node serves a key, one process per node keeps asking for it. The check `recovery` then sees whether it is stuck.

use crate::worker::{Session, WorkerContext};
use history::NodeId;
use recording::recorder::{RecordError, Recorder};
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::Instant;
use workloads::{Completion, Invocation};

/// How many processes read through one node concurrently, at most.
const READERS_PER_NODE: usize = 3;
/// How long the reads through a node go on before further processes join.
const JOIN_AFTER: Duration = Duration::from_secs(2);
/// The usual number of attempts per read.
const ATTEMPTS: u32 = 3;
/// Time between two attempts.
const PAUSE: Duration = Duration::from_millis(50);
/// How long unanswered reads are repeated if the system has no limit to be held to.
const SECOND_CHANCE: Duration = Duration::from_secs(2);
/// The time that nodes get before each comparison of their values.
const AGREEMENT_PAUSE: Duration = Duration::from_secs(1);

/// The result of the final reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ReadCounts {
    /// Reads that succeeded.
    pub(crate) ok: u64,
    /// Reads that were planned: keys times nodes, except those that a node redirected and another one served,
    /// and those that may have waited for another state.
    pub(crate) asked: u64,
}

/// Reads each of `keys` through each of `nodes`. The reads through a node end `limit` after its client is ready. Only
/// a key that no node serves is asked for longer, for `patience`. Then ends all idle clients, because no operation follows.
pub(crate) async fn final_reads(
    context: &WorkerContext,
    nodes: &[NodeId],
    keys: Vec<Invocation>,
    limit: Duration,
    patience: Option<Duration>,
) -> Result<ReadCounts, RecordError> {
    let mut ended = read_everywhere(context, nodes, keys, limit, patience).await;
    if let (Ok(reads), None) = (&ended, patience) {
        ended = ask_again(context, nodes, reads).await.and(ended);
    }
    context.clients.close_idle();
    let keys = ended?;
    let mut counts = ReadCounts::default();
    for key in keys.iter() {
        let ok = key.ok.load(Ordering::Relaxed);
        // A node that redirected the read owes no answer, provided that another node has served it.
        let excused = if ok > 0 { key.redirected.load(Ordering::Relaxed) } else { 0 };
        counts.ok += ok;
        // A read that the state of its key may block is never counted as unanswered.
        counts.asked += if key.may_wait { ok } else { nodes.len() as u64 - excused };
    }
    Ok(counts)
}

/// Briefly repeats the reads that no node has answered. A short spell of refusals may have taken all their attempts.
async fn ask_again(
    context: &WorkerContext,
    nodes: &[NodeId],
    reads: &[FinalRead],
) -> Result<(), RecordError> {
    let end = Instant::now() + SECOND_CHANCE;
    for read in reads.iter().filter(|read| !read.may_wait) {
        for node in nodes {
            if read.ok.load(Ordering::Relaxed) == 0 && Instant::now() < end {
                let mut session = Session::open(context.clone(), Some(*node));
                insist(&mut session, read, Instant::now() + PAUSE * ATTEMPTS * 2).await?;
            }
        }
    }
    Ok(())
}

/// Reads `keys` again and again until all nodes show the same values, or until `limit` has passed.
pub(crate) async fn await_agreement(
    context: &WorkerContext,
    nodes: &[NodeId],
    mut keys: Vec<Invocation>,
    limit: Duration,
) -> Result<(), RecordError> {
    let end = Instant::now() + limit;

    // Nodes that all show writes late would agree at once, so a write of the recovery must show first.
    let recovery_reads =
        Vec::from_iter(nodes.iter().filter_map(|node| context.workload.recovery(*node, 1).pop()));
    while Instant::now() < end {
        let reads =
            read_everywhere(context, nodes, recovery_reads.clone(), end - Instant::now(), None)
                .await?;
        let is_shown =
            |read: &FinalRead| read.first_answer.get().is_some_and(|value| !value.is_null());
        if reads.iter().any(is_shown) {
            break;
        }
        tokio::time::sleep(AGREEMENT_PAUSE).await;
    }

    // Each pass reads only the keys on which the nodes did not yet agree.
    while !keys.is_empty() && Instant::now() < end {
        tokio::time::sleep(AGREEMENT_PAUSE).await;
        let reads = read_everywhere(context, nodes, keys, end - Instant::now(), None).await?;
        let lacks_agreement = |read: &&FinalRead| {
            read.answers() < nodes.len() as u64 || read.is_disputed.load(Ordering::Relaxed)
        };
        keys = reads.iter().filter(lacks_agreement).map(|read| read.invocation.clone()).collect();
    }
    Ok(())
}

/// Runs [`read_through`] for all `nodes` at the same time, and returns the results for each key.
async fn read_everywhere(
    context: &WorkerContext,
    nodes: &[NodeId],
    keys: Vec<Invocation>,
    limit: Duration,
    patience: Option<Duration>,
) -> Result<Arc<[FinalRead]>, RecordError> {
    let waiting = context.workload.waiting_functions().unwrap_or_default();
    let keys: Arc<[FinalRead]> =
        keys.into_iter().map(|read| FinalRead::new(read, &waiting)).collect();
    let through =
        |node: &NodeId| read_through(context.clone(), *node, Arc::clone(&keys), limit, patience);
    if !keys.is_empty() {
        join_all(nodes.iter().map(through).collect()).await?;
    }
    Ok(keys)
}

/// A read, and through how many nodes it succeeded or was redirected.
struct FinalRead {
    invocation: Invocation,
    /// Whether the state of the key may keep the read from completing.
    may_wait: bool,
    ok: AtomicU64,
    redirected: AtomicU64,
    first_answer: OnceLock<Value>,
    /// Whether another answer differed from the first.
    is_disputed: AtomicBool,
}

impl FinalRead {
    fn new(invocation: Invocation, waiting: &BTreeSet<&str>) -> Self {
        let may_wait = waiting.contains(invocation.f);
        let (ok, redirected, first_answer, is_disputed) = Default::default();
        Self { invocation, may_wait, ok, redirected, first_answer, is_disputed }
    }

    /// Returns how often the read was answered, with a value or a redirect.
    fn answers(&self) -> u64 {
        self.ok.load(Ordering::Relaxed) + self.redirected.load(Ordering::Relaxed)
    }
}

/// The reads through one node, which its processes share.
struct NodeReads {
    recorder: Arc<Recorder>,
    keys: Arc<[FinalRead]>,
    next: AtomicUsize,
    end: Instant,
    patience: Option<Duration>,
    /// Whether a process keeps asking for a key, or has done so in vain.
    has_insisted: AtomicBool,
}

impl NodeReads {
    /// Returns the next read that no process has taken.
    fn take_next(&self) -> Option<&FinalRead> {
        self.keys.get(self.next.fetch_add(1, Ordering::Relaxed))
    }

    /// Claims the right to keep asking for a key. Returns `false` if it is taken.
    fn try_begin_insisting(&self) -> bool {
        !self.has_insisted.swap(true, Ordering::Relaxed)
    }
}

/// Reads all `keys` through one node, or as many as it reaches within `limit`. Further processes join the first if it
/// takes longer than [`JOIN_AFTER`]. `patience` is how long to keep asking for a key that is not served.
async fn read_through(
    context: WorkerContext,
    node: NodeId,
    keys: Arc<[FinalRead]>,
    limit: Duration,
    patience: Option<Duration>,
) -> Result<(), RecordError> {
    let mut first = Session::open(context.clone(), Some(node));
    first.ready().await;

    let next = AtomicUsize::new(0);
    let end = Instant::now() + limit;
    let has_insisted = AtomicBool::new(false);
    let recorder = Arc::clone(&context.recorder);
    let reads = Arc::new(NodeReads { recorder, keys, next, end, patience, has_insisted });

    let mut tasks = JoinSet::new();
    tasks.spawn(read_all(first, Arc::clone(&reads)));
    if let Ok(Some(ended)) = tokio::time::timeout(JOIN_AFTER, tasks.join_next()).await {
        return ended.unwrap_or(Ok(()));
    }

    // The first process is still reading after `JOIN_AFTER`, so further ones share its list.
    let unread_keys = reads.keys.len().saturating_sub(reads.next.load(Ordering::Relaxed));
    for _ in 0..unread_keys.min(READERS_PER_NODE - 1) {
        tasks.spawn(read_all(Session::open(context.clone(), Some(node)), Arc::clone(&reads)));
    }
    join_all(tasks).await?;

    let Some(patience) = patience else { return Ok(()) };
    let has_insisted_in_vain = reads.has_insisted.load(Ordering::Relaxed);
    if has_insisted_in_vain {
        return Ok(());
    }

    // While one process insisted on a key, the others may have passed over keys that were just as late.
    let end = end.min(Instant::now() + patience);
    for read in reads.keys.iter() {
        if read.answers() == 0 && !read.may_wait && Instant::now() < end {
            insist(&mut Session::open(context.clone(), Some(node)), read, end).await?;
        }
    }
    Ok(())
}

pub(super) async fn join_all(
    mut tasks: JoinSet<Result<(), RecordError>>,
) -> Result<(), RecordError> {
    while let Some(ended) = tasks.join_next().await {
        // A panic would be a harness bug. The reads of that task then count as unanswered.
        ended.unwrap_or(Ok(()))?;
    }
    Ok(())
}

/// Takes reads from the shared list until the list or the time ends. Each read gets [`ATTEMPTS`] attempts.
/// If all fail and there is patience, one process at a time keeps asking for that key.
async fn read_all(mut session: Session, reads: Arc<NodeReads>) -> Result<(), RecordError> {
    while let Some(read) = reads.take_next() {
        for attempt in 1..=ATTEMPTS {
            let _ = tokio::time::timeout_at(reads.end, session.ready()).await;
            if Instant::now() >= reads.end {
                return Ok(());
            }

            let completion = session.perform(&read.invocation).await?;
            if let Completion::Ok(answer) = completion {
                count_answer(read, answer);
                break;
            }

            // A redirect is final at the last attempt, or once another node has served the key.
            let accepts_redirect = attempt == ATTEMPTS || read.ok.load(Ordering::Relaxed) > 0;
            if accepts_redirect && session.was_redirected(&completion) {
                read.redirected.fetch_add(1, Ordering::Relaxed);
                break;
            }

            // The state of the key may keep such a read from completing, so it is not repeated.
            if read.may_wait {
                break;
            }

            if attempt < ATTEMPTS {
                tokio::time::sleep(PAUSE).await;
            } else if let Some(patience) = reads.patience
                && reads.try_begin_insisting()
            {
                let start = Instant::now();
                let mut is_served = false;
                while !is_served && !reads.recorder.has_expired(start.elapsed(), patience) {
                    is_served = insist(&mut session, read, Instant::now() + PAUSE * 4).await?;
                }
                // After a wait in vain the flag stays set, so that no process waits for another key.
                reads.has_insisted.store(!is_served, Ordering::Relaxed);
            }
        }
    }
    Ok(())
}

/// Counts an answer, and marks the read as disputed if its first answer was different.
fn count_answer(read: &FinalRead, mut answer: Value) {
    // The elements of a set may come in any order.
    if let Value::Array(elements) = &mut answer {
        elements.sort_by_key(Value::as_i64);
    }
    let differs = *read.first_answer.get_or_init(|| answer.clone()) != answer;
    read.is_disputed.fetch_or(differs, Ordering::Relaxed);
    read.ok.fetch_add(1, Ordering::Relaxed);
}

/// Repeats a read until some node has served it, or until `end`. Returns whether a node has served it.
async fn insist(
    session: &mut Session,
    read: &FinalRead,
    end: Instant,
) -> Result<bool, RecordError> {
    while read.ok.load(Ordering::Relaxed) == 0 {
        tokio::time::sleep(PAUSE).await;
        let _ = tokio::time::timeout_at(end, session.ready()).await;
        if Instant::now() >= end {
            return Ok(false);
        }
        if let Completion::Ok(_) = session.perform(&read.invocation).await? {
            read.ok.fetch_add(1, Ordering::Relaxed);
        }
    }
    Ok(true)
}
