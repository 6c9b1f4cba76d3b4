//! Takes a backup from a running cluster, and archives its log.
//!
//! The nodes are tried in turn. A broken copy of the state starts again, because the next node has
//! another revision. A broken stream of entries is resumed on any node, because committed entries are
//! the same everywhere.

use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use tonic::Streaming;

use super::file::{RECORD_MAX, Writer};
use super::{BackupError, Progress, Summary};
use crate::node::connect;
use crate::proto::backup_client::BackupClient;
use crate::proto::backup_response::Part;
use crate::proto::kv_client::KvClient;
use crate::proto::members_client::MembersClient;
use crate::proto::{
    BackupRequest, BackupResponse, BackupResume, ListMembersRequest, Reason, Request, Transaction,
    request, response,
};
use crate::raft::Index;

/// The pause before the next node is tried.
const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// How often a copy of the state may break before the backup fails.
const BROKEN_COPIES_MAX: usize = 5;
/// The shortest interval between two seals of an archive.
const SEAL_INTERVAL: Duration = Duration::from_millis(200);

/// The cluster to back up.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Source {
    /// The addresses for clients, in the order in which they are tried.
    pub nodes: Vec<SocketAddr>,
    /// How long to look for a node that serves the backup. An archive waits until it is stopped.
    pub timeout: Duration,
    /// Whether to archive the log after the state is copied.
    pub follow: bool,
}

impl Source {
    /// Returns the settings for a copy of the state, with a timeout of ten seconds.
    pub fn new(nodes: Vec<SocketAddr>) -> Source {
        Source { nodes, timeout: Duration::from_secs(10), follow: false }
    }

    /// Returns how long one node may be silent. This leaves time to try others if it is paused.
    fn attempt(&self) -> Duration {
        self.timeout / 3
    }

    /// Returns the time limit that a node is given, so that its reason arrives within the attempt.
    fn deadline_ms(&self) -> u32 {
        u32::try_from(self.attempt().as_millis() * 3 / 4).unwrap_or(u32::MAX).max(1)
    }
}

/// Writes a backup that holds everything that was acknowledged before this call.
///
/// With [`Source::follow`], committed entries are then archived until `stop` completes. The archive
/// holds everything that was acknowledged before `stop`, or the error is [`BackupError::Behind`].
///
/// # Errors
/// Returns an error if the file exists or cannot be written, or if no node delivers its state before
/// the timeout or `stop`. After [`BackupError::Behind`], the file is a valid backup.
pub async fn take(
    source: &Source,
    file: &Path,
    stop: impl Future<Output = ()>,
    mut progress: impl FnMut(Progress),
) -> Result<Summary, BackupError> {
    if source.nodes.is_empty() {
        return Err(BackupError::Refused("a backup needs the address of a node".to_owned()));
    }

    let writer = SharedWriter(Arc::new(Mutex::new(Writer::create(file)?)));
    let result = {
        let mut transfer = Transfer { source, writer: &writer, progress: &mut progress };
        let mut transferring = pin!(transfer.run());
        tokio::select! {
            result = &mut transferring => result,
            // After `stop`, the transfer goes on until the file has caught up, or time runs out.
            () = stop => tokio::select! {
                result = &mut transferring => result,
                result = timeout(source.timeout, catch_up(source, &writer)) => {
                    let reason = "no node confirmed in time that it has every acknowledged write";
                    let revision = writer.lock().contents.last.index;
                    result.map_err(|_| BackupError::Behind { revision, reason: reason.to_owned() })
                }
            }
        }
    };

    let close = |writer: &mut Writer| {
        if writer.contents.has_state {
            writer.seal(/* is_closed */ true)
        } else {
            Err(BackupError::Unavailable("it was stopped before the state was copied".into()))
        }
    };
    match result {
        Ok(()) => writer.run(close).await,
        // An archive that is behind is still a valid backup, so it is closed too.
        Err(error @ BackupError::Behind { .. }) => {
            writer.run(close).await?;
            Err(error)
        }
        Err(error) => Err(error),
    }
}

/// Waits until the archive has everything that was acknowledged before this call. Returns at once if
/// there is no archive yet. The caller limits the time.
async fn catch_up(source: &Source, writer: &SharedWriter) {
    if !writer.lock().contents.has_state {
        return;
    }
    for &node in source.nodes.iter().cycle() {
        if let Ok(Some(revision)) = timeout(source.attempt(), current_revision(node, writer)).await
        {
            while writer.lock().contents.last.index < revision {
                sleep(RETRY_PAUSE).await;
            }
            return;
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// Returns the current revision, unless the node may belong to another cluster than the archive.
async fn current_revision(node: SocketAddr, writer: &SharedWriter) -> Option<Index> {
    let channel = connect(node).await.ok()?;
    let view = MembersClient::new(channel.clone()).list(ListMembersRequest {}).await.ok()?;
    let view = view.into_inner();
    let archived = {
        let contents = &writer.lock().contents;
        contents.is_member(view.cluster, view.node, view.identity).then_some(contents.last.index)?
    };
    // An empty transaction changes nothing, and its result has the current revision.
    let operation = Some(request::Operation::Transaction(Transaction::default()));
    let read = Request { operation, forward: true, ..Request::default() };
    match KvClient::new(channel).execute(read).await.ok()?.into_inner().outcome? {
        // The cluster of the archive cannot be behind what was archived.
        response::Outcome::Transaction(result) => Some(result.revision).filter(|r| *r >= archived),
        _ => None,
    }
}

/// A writer that works on another thread, so that the runtime does not wait for the disk.
#[derive(Clone)]
struct SharedWriter(Arc<Mutex<Writer>>);

impl SharedWriter {
    fn lock(&self) -> MutexGuard<'_, Writer> {
        self.0.lock()
    }

    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Writer) -> Result<T, BackupError> + Send + 'static,
    ) -> Result<T, BackupError> {
        let writer = self.clone();
        let done = tokio::task::spawn_blocking(move || work(&mut writer.lock())).await;
        done.map_err(|error| BackupError::Unavailable(error.to_string()))?
    }
}

/// Why a node's stream ended.
struct Interruption {
    reason: String,
    /// Whether this node will never have the entries that the archive needs.
    is_final: bool,
}

impl Interruption {
    fn new(reason: impl Into<String>) -> Interruption {
        Interruption { reason: reason.into(), is_final: false }
    }
}

fn list_reasons(problems: &BTreeMap<SocketAddr, Interruption>) -> String {
    let reasons = problems.iter().map(|(node, problem)| format!("{node}: {}", problem.reason));
    reasons.collect::<Vec<_>>().join("; ")
}

/// A backup in progress.
struct Transfer<'a, P> {
    source: &'a Source,
    writer: &'a SharedWriter,
    progress: &'a mut P,
}

impl<P: FnMut(Progress)> Transfer<'_, P> {
    /// Tries the nodes in turn until the backup is complete. With `follow`, this ends only with an
    /// error.
    ///
    /// A node has *served* if it sent anything usable. Its interruption is *final* if the node will
    /// never have what was requested.
    async fn run(&mut self) -> Result<(), BackupError> {
        let mut last_served_at = Instant::now();
        let mut broken_copies = 0;
        // The last interruption of each node since a node has served.
        let mut problems: BTreeMap<SocketAddr, Interruption> = BTreeMap::new();

        for &node in self.source.nodes.iter().cycle() {
            let mut has_served = false;
            let Some(problem) = self.receive(node, &mut has_served).await? else { break };
            // This was a request for a fresh copy. A final refusal of that means that the cluster
            // takes no backups at all.
            if problem.is_final && !has_served && !self.writer.lock().contents.has_state {
                return Err(BackupError::Refused(problem.reason));
            }

            (self.progress)(Progress::Waiting { reason: format!("{node}: {}", problem.reason) });
            if has_served {
                last_served_at = Instant::now();
                problems.clear();
            }
            problems.insert(node, problem);

            let is_late = last_served_at.elapsed() >= self.source.timeout;
            if self.writer.lock().contents.has_state {
                if has_served {
                    self.seal().await?;
                }
                self.check_resumable(&problems, is_late)?;
            } else {
                broken_copies += usize::from(has_served);
                if is_late || broken_copies >= BROKEN_COPIES_MAX {
                    return Err(BackupError::Unavailable(list_reasons(&problems)));
                }
                self.writer.run(Writer::clear).await?;
            }

            sleep(RETRY_PAUSE).await;
        }
        Ok(())
    }

    /// Fails if no node will ever have the next entries. Once the timeout has passed (`is_late`), a
    /// single node that says so is enough.
    fn check_resumable(
        &self,
        problems: &BTreeMap<SocketAddr, Interruption>,
        is_late: bool,
    ) -> Result<(), BackupError> {
        let is_final = |node| problems.get(node).is_some_and(|problem| problem.is_final);
        let are_all_final = self.source.nodes.iter().all(is_final);
        let is_any_final = self.source.nodes.iter().any(is_final);
        // A node that is down may have the entries, but an archive must not stall unnoticed.
        if are_all_final || (is_late && is_any_final) {
            let revision = self.writer.lock().contents.last.index;
            return Err(BackupError::Behind { revision, reason: list_reasons(problems) });
        }
        Ok(())
    }

    /// Writes what one node sends. Returns why its stream ended, or `None` if the backup is
    /// complete. An error means that the file cannot be written. Sets `has_served` once the node
    /// has sent anything usable.
    async fn receive(
        &mut self,
        node: SocketAddr,
        has_served: &mut bool,
    ) -> Result<Option<Interruption>, BackupError> {
        let mut stream = match timeout(self.source.attempt(), call(node, self.request())).await {
            Ok(Ok(stream)) => stream,
            Ok(Err(reason)) => return Ok(Some(Interruption::new(reason))),
            Err(_) => return Ok(Some(Interruption::new("no answer"))),
        };

        let mut silence_limit = self.source.attempt();
        let mut last_sealed_at = None::<Instant>;
        let mut has_unsealed_records = false;
        loop {
            let part = match next_part(&mut stream, silence_limit).await {
                Ok(part) => part,
                Err(interruption) => return Ok(Some(interruption)),
            };

            let is_keepalive = matches!(&part, Part::Entries(batch) if batch.entries.is_empty());
            if !is_keepalive {
                let order_check = self.writer.run(|writer| writer.append(part)).await?;
                if let Err(problem) = order_check {
                    return Ok(Some(Interruption::new(problem)));
                }
                has_unsealed_records = true;
            }
            *has_served = true;

            let (has_state, bytes, total) = {
                let writer = self.writer.lock();
                let total = writer.contents.head.as_ref().map_or(0, |head| head.size);
                (writer.contents.has_state, writer.length(), total)
            };
            // Giving up on a copy costs more than giving up on a stream of entries.
            silence_limit = if has_state { self.source.attempt() } else { self.source.timeout };
            if !has_state {
                (self.progress)(Progress::Copying { bytes, total: total.max(bytes) });
                continue;
            }
            if !self.source.follow {
                return Ok(None);
            }

            // Sealing makes the records durable: at once the first time, then at intervals.
            let is_seal_due = last_sealed_at
                .is_none_or(|at| has_unsealed_records && at.elapsed() >= SEAL_INTERVAL);
            if is_seal_due {
                self.seal().await?;
                last_sealed_at = Some(Instant::now());
                has_unsealed_records = false;
            }
        }
    }

    fn request(&self) -> BackupRequest {
        let writer = self.writer.lock();
        let resume = writer.contents.head.clone().map(|head| BackupResume {
            cluster: head.cluster,
            identities: head.identities,
            after: Some(writer.contents.last),
        });
        BackupRequest { deadline_ms: self.source.deadline_ms(), follow: self.source.follow, resume }
    }

    async fn seal(&mut self) -> Result<(), BackupError> {
        let summary = self.writer.run(|writer| writer.seal(false)).await?;
        (self.progress)(Progress::Following { revision: summary.last_revision });
        Ok(())
    }
}

async fn call(
    node: SocketAddr,
    request: BackupRequest,
) -> Result<Streaming<BackupResponse>, String> {
    let mut client = BackupClient::new(connect(node).await?).max_decoding_message_size(RECORD_MAX);
    client.copy(request).await.map(tonic::Response::into_inner).map_err(|status| {
        match status.code() {
            tonic::Code::Unimplemented => {
                "this is not the client port of a node with backups".into()
            }
            _ => status.message().to_owned(),
        }
    })
}

/// Waits for the next record of a node, for at most `patience`.
async fn next_part(
    stream: &mut Streaming<BackupResponse>,
    patience: Duration,
) -> Result<Part, Interruption> {
    let next = timeout(patience, stream.message()).await;
    let next = next.map_err(|_| Interruption::new("no answer"))?;
    match next.map_err(|_| Interruption::new("the connection broke"))?.and_then(|next| next.part) {
        Some(Part::Error(error)) => {
            let is_final = matches!(error.reason(), Reason::RevisionTooOld | Reason::Malformed);
            Err(Interruption { reason: error.message, is_final })
        }
        Some(part) => Ok(part),
        None => Err(Interruption::new("the stream ended early")),
    }
}
