//! Backs up the running reference cluster, restores the backup, starts a node on it and reads all keys.
//!
//! The steps are those of an operator, and the restored node is a real `harness node` process without seeded bugs.
//! Only the system's own refusal makes a backup unusable. A timeout, a signal or an error of the machine leaves the
//! question undecided.

use super::channel;
use cluster::backup::{self, BackupError, Progress, Source, Target};
use cluster::node::Addresses;
use cluster::proto::kv_client::KvClient as Stub;
use cluster::proto::{self, Consistency, RangeResult, request, response};
use faults::disk::Confined;
use faults::{BackupMode, Random, RestoreOutcome};
use history::Nanos;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};
use systems::{BackupTrial, OWN_PROGRAM, RestoredState};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use workloads::BoxFuture;

/// How long to look for a node that serves the backup, and to wait for each of its messages.
const SOURCE_LIMIT: Duration = Duration::from_millis(1500);
/// The limits of a backup and of its restore. The nemesis lets a fault overrun by 10 s.
const BACKUP_LIMIT: Duration = Duration::from_secs(3);
const RESTORE_LIMIT: Duration = Duration::from_secs(6);
/// How long a node of the running cluster may take to name its revision.
const REVISION_LIMIT: Duration = Duration::from_millis(100);
/// How long the log is archived before a revision is chosen, and again after that. Each time is drawn between these two:
/// a node sends entries at intervals, and a fixed time would stop every archive at the same point of an interval.
const SHORTEST_FOLLOW: Duration = Duration::from_millis(20);
const LONGEST_FOLLOW: Duration = Duration::from_millis(120);
/// The pause between reads while the restored node elects itself.
const READ_PAUSE: Duration = Duration::from_millis(10);

/// A revision of the running cluster, with the interval of the linearizable read that returned it.
type ReadRevision = (Nanos, Nanos, u64);

/// Takes a backup, restores it, and returns the keys of the restored node. The error says whether the backup was not
/// taken, is unusable, or could not be judged. Implements [`TryBackup`](systems::TryBackup).
pub(super) fn try_backup(
    trial: BackupTrial<'_>,
) -> BoxFuture<'_, Result<RestoredState, RestoreOutcome>> {
    Box::pin(async move {
        let not_taken = |reason: String| RestoreOutcome::NotTaken { reason };
        let folder = TrialFolder::create(&trial.folder).map_err(|e| not_taken(e.to_string()))?;
        let taken = timeout(BACKUP_LIMIT, take(&trial, &folder.backup())).await;
        let state = taken.map_err(|_| not_taken("the backup took too long".to_owned()))?;
        let state = state.map_err(|error| not_taken(error.to_string()))?;
        let at = (trial.now)();
        match timeout(RESTORE_LIMIT, restore_and_read(Arc::new(folder), state.revision)).await {
            Ok(Ok(keys)) => Ok(RestoredState { keys, ..state }),
            Ok(Err(RestoreFailure::Refused(reason))) => {
                Err(RestoreOutcome::Unusable { at, reason })
            }
            Ok(Err(RestoreFailure::Machine(reason))) => Err(RestoreOutcome::Undecided { reason }),
            Err(_) => {
                let reason = format!("the restore took longer than {} s", RESTORE_LIMIT.as_secs());
                Err(RestoreOutcome::Undecided { reason })
            }
        }
    })
}

/// Takes the backup. Returns the interval in which the cluster must have had the backup's state, and the revision to
/// restore if one was chosen. The keys are left empty.
async fn take(trial: &BackupTrial<'_>, file: &Path) -> Result<RestoredState, BackupError> {
    let first = match trial.first {
        Some(first) => Some(first),
        None => lagging_node(trial).await,
    };
    let mut source = Source::new(trial.nodes.clone());
    // `false` sorts before `true`, so `first` moves to the front and the others keep their order.
    source.nodes.sort_by_key(|node| Some(*node) != first);
    source.timeout = SOURCE_LIMIT;
    source.follow = trial.mode != BackupMode::Copy;

    let mut from = (trial.now)();
    let mut chosen = None;
    let following = Notify::new();
    let progress = |progress: Progress| {
        if matches!(progress, Progress::Following { .. }) {
            following.notify_one();
        }
    };

    let mut random = Random::new(from.0, 0);
    // A backup that follows the cluster stops when this future ends.
    let stop = async {
        following.notified().await;
        sleep(random.between(SHORTEST_FOLLOW, LONGEST_FOLLOW)).await;
        if trial.mode == BackupMode::AtRevision {
            chosen = read_revision(trial).await;
        }
        sleep(random.between(SHORTEST_FOLLOW, LONGEST_FOLLOW)).await;
        // A complete archive holds everything that was acknowledged before it was stopped.
        from = (trial.now)();
    };
    let summary = backup::take(&source, file, stop, progress).await?;

    // The chosen revision is restored unless the archive begins after it. If the archive ends before it, the restore
    // is refused, which is a violation: the archive must hold that revision.
    let (from, until, revision) = match chosen {
        Some((from, until, revision)) if revision >= summary.first_revision => {
            (from, until, Some(revision))
        }
        _ => (from, (trial.now)(), None),
    };
    Ok(RestoredState { from, until, revision, keys: BTreeMap::new() })
}

/// Returns the node that has applied least, of those that answer.
async fn lagging_node(trial: &BackupTrial<'_>) -> Option<SocketAddr> {
    let answers = ask_revisions(trial, Consistency::Stale).join_all().await;
    answers.into_iter().flatten().min().map(|(_, node)| node)
}

/// Reads the cluster's revision linearizably. Returns the times before and after the read, and the revision.
async fn read_revision(trial: &BackupTrial<'_>) -> Option<ReadRevision> {
    let from = (trial.now)();
    let mut answers = ask_revisions(trial, Consistency::Linearizable);
    while let Some(answer) = answers.join_next().await {
        if let Ok(Some((revision, _))) = answer {
            return Some((from, (trial.now)(), revision));
        }
    }
    None
}

/// Asks all nodes at once for the revision at which they read.
fn ask_revisions(
    trial: &BackupTrial<'_>,
    consistency: Consistency,
) -> JoinSet<Option<(u64, SocketAddr)>> {
    let limit = REVISION_LIMIT + trial.travel_time;
    let ask = |&node: &SocketAddr| async move {
        let range =
            proto::Range { limit: 1, consistency: consistency.into(), ..Default::default() };
        Some((read_range(node, range, limit).await?.applied, node))
    };
    trial.nodes.iter().map(ask).collect()
}

async fn read_range(node: SocketAddr, range: proto::Range, limit: Duration) -> Option<RangeResult> {
    let operation = Some(request::Operation::Range(range));
    let mut stub = Stub::new(channel::lazy(node, limit));
    let answer = timeout(limit, stub.execute(proto::Request { operation, ..Default::default() }));
    match answer.await.ok()?.ok()?.into_inner().outcome? {
        response::Outcome::Range(result) => Some(result),
        _ => None,
    }
}

/// Why a complete backup did not become a cluster that answers.
#[derive(Debug)]
enum RestoreFailure {
    Refused(String),
    Machine(String),
}

impl RestoreFailure {
    /// Classifies the error of a restore. Only what is wrong with the file itself counts against the system.
    fn of_restore(error: &BackupError, file: &Path, revision: Option<u64>) -> Self {
        let is_in_file = match error {
            BackupError::Damaged { .. } => true,
            // A restore also refuses a clock that was set back. Loading refuses only a missing revision.
            BackupError::Refused(_) => {
                matches!(backup::load(file, revision), Err(BackupError::Refused(_)))
            }
            _ => false,
        };
        if is_in_file { Self::Refused(error.to_string()) } else { Self::Machine(error.to_string()) }
    }

    /// Classifies the exit of a restored node. It counts against the system only if the node failed by itself and said
    /// why, and no system call had failed. Exit code 0 follows a SIGTERM, and a full disk may leave the log empty or cut.
    fn of_exit(code: Option<i32>, log: &str) -> Self {
        let last = log.lines().last().unwrap_or("no reason was logged");
        let text = format!("the restored node ended: {last}");
        let has_os_error = ["(os error ", "Os { code: "].iter().any(|mark| log.contains(mark));
        match code {
            Some(1..) if log.ends_with('\n') && !has_os_error => Self::Refused(text),
            _ => Self::Machine(text),
        }
    }
}

impl From<io::Error> for RestoreFailure {
    fn from(error: io::Error) -> Self {
        Self::Machine(error.to_string())
    }
}

/// Restores the backup in `folder`, starts a node on it, and reads all keys page by page.
async fn restore_and_read(
    folder: Arc<TrialFolder>,
    revision: Option<u64>,
) -> Result<BTreeMap<String, String>, RestoreFailure> {
    // The thread shares the folder, so that it is removed after the thread's last write even if this future is dropped.
    let shared = Arc::clone(&folder);
    let restoring = tokio::task::spawn_blocking(move || {
        let mut target = Target::new(shared.0.join("data"));
        target.revision = revision;
        let file = shared.backup();
        backup::restore(&file, &target, |_| ())
            .map_err(|error| RestoreFailure::of_restore(&error, &file, revision))
    });
    let restored = restoring.await.map_err(io::Error::other)??;
    let Some((id, data)) = restored.directories.first_key_value() else {
        return Err(RestoreFailure::Refused("the restore made no data directory".to_owned()));
    };

    let mut node = RestoredNode::start(*id, data, folder.0.join("log"))?;
    let address = node.address().await?;

    let mut keys = BTreeMap::new();
    let mut range = proto::Range::default();
    range.set_consistency(Consistency::Linearizable);
    loop {
        let Some(page) = read_range(address, range.clone(), RESTORE_LIMIT).await else {
            node.check_running()?;
            sleep(READ_PAUSE).await;
            continue;
        };

        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        keys.extend(page.entries.iter().map(|entry| (text(&entry.key), text(&entry.value))));
        match page.entries.last() {
            // Appending a zero byte gives the smallest key after the last one.
            Some(last) if page.more => range.start = [&last.key[..], &[0]].concat().into(),
            _ => return Ok(keys),
        }
    }
}

/// The folder of one backup and its new cluster. It is removed when dropped.
struct TrialFolder(PathBuf);

impl TrialFolder {
    fn create(path: &Path) -> io::Result<Self> {
        fs::create_dir(path)?;
        Confined::entry(path).close_to_others();
        Ok(Self(path.to_owned()))
    }

    fn backup(&self) -> PathBuf {
        self.0.join("backup")
    }
}

impl Drop for TrialFolder {
    fn drop(&mut self) {
        if let Err(error) = Confined::entry(&self.0).remove() {
            tracing::debug!(%error, folder = %self.0.display(), "a restored cluster was not removed");
        }
    }
}

/// The process of a restored node. It is killed when dropped, and by the kernel if the harness dies. If the harness dies
/// before the node has asked for that, the node fails to write its ready line and exits.
struct RestoredNode {
    process: Child,
    log: PathBuf,
}

impl RestoredNode {
    /// Starts `harness node` on the restored `data`. The node writes its ready line to standard output.
    fn start(id: u64, data: &Path, log: PathBuf) -> io::Result<Self> {
        let process = Command::new(OWN_PROGRAM)
            .arg0(std::env::args_os().next().unwrap_or_default())
            .args(["node", "--parent-death-signal", "--ready-fd=1", "--segment-size=1048576"])
            .args(["--heartbeat=10ms", "--election=30ms", &format!("--id={id}"), "--data"])
            .arg(data)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            // The last two parts of the path, the trial's folder and the file, must not be symbolic links.
            .stderr(Confined::new(&log, 2).create()?)
            .process_group(0)
            .spawn()?;
        Ok(Self { process, log })
    }

    /// Waits until the node is ready, and returns its address for clients.
    async fn address(&mut self) -> Result<SocketAddr, RestoreFailure> {
        let pipe = self.process.stdout.take().ok_or(io::Error::from(io::ErrorKind::BrokenPipe))?;
        let mut line = String::new();
        BufReader::new(tokio::process::ChildStdout::from_std(pipe)?).read_line(&mut line).await?;
        if let Ok(addresses) = serde_json::from_str::<Addresses>(&line) {
            return Ok(addresses.client);
        }
        // The node wrote no ready line. Wait for its exit, which says why.
        loop {
            self.check_running()?;
            sleep(READ_PAUSE).await;
        }
    }

    fn check_running(&mut self) -> Result<(), RestoreFailure> {
        let Some(status) = self.process.try_wait()? else { return Ok(()) };
        Err(RestoreFailure::of_exit(status.code(), &fs::read_to_string(&self.log)?))
    }
}

impl Drop for RestoredNode {
    fn drop(&mut self) {
        // Both calls fail only if the process is gone already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    #[test]
    fn a_node_is_accused_only_if_it_gave_a_reason_of_its_own() {
        for (code, log, is_accused) in [
            // The node names an error, or panics.
            (Some(255), "starting\nerror: the snapshot is damaged\n", true),
            (Some(101), "panicked at kv/mod.rs\n", true),
            // The log has no complete line with a reason.
            (Some(255), "", false),
            (Some(255), "starting\nerror: the log", false),
            // The machine has run out of space or of threads.
            (Some(255), "no space (os error 28)\nhint: check the disk\n", false),
            (Some(101), "failed to spawn thread: Os { code: 11 }\nnote: backtrace\n", false),
            // The node was stopped or killed from outside.
            (Some(0), "stopping on SIGTERM\n", false),
            (None, "starting\n", false),
        ] {
            let failure = RestoreFailure::of_exit(code, log);
            assert_eq!(matches!(failure, RestoreFailure::Refused(_)), is_accused, "{log}");
        }
    }

    #[tokio::test]
    async fn a_damaged_backup_is_the_fault_of_the_system_and_a_missing_one_is_not() {
        let place = tempfile::tempdir().unwrap();
        let path = place.path().join("trial");
        let folder = TrialFolder::create(&path).unwrap();
        fs::write(folder.backup(), [7; 200]).unwrap();
        let damaged = restore_and_read(Arc::new(folder), None).await;
        assert_matches!(damaged, Err(RestoreFailure::Refused(_)));
        let folder = TrialFolder::create(&path).expect("the first folder was removed");
        let missing = restore_and_read(Arc::new(folder), None).await;
        assert_matches!(missing, Err(RestoreFailure::Machine(_)));
    }
}
