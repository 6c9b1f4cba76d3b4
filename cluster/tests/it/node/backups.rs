//! Backups of running clusters, and the clusters that are restored from them.

#![expect(clippy::unwrap_used, reason = "a test may fail where it stands")]

use std::assert_matches;
use std::future::pending;
use std::path::Path;
use std::time::Duration;

use cluster::backup::{self, BackupError, Progress, Source, Summary, Target};
use cluster::bug::{Bugs, LayerBug};
use cluster::proto::admin_client::AdminClient;
use cluster::proto::{Reason, TakeSnapshotRequest, WatchRequest};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::nodes::{Answer, Folder, Nodes, read, stale_read, write};
use crate::simulated_time::simulate_time;

const TIMEOUT: Duration = Duration::from_secs(30);

fn source(nodes: &Nodes, ids: &[u64]) -> Source {
    let mut source = Source::new(ids.iter().map(|id| nodes.client_address(*id)).collect());
    source.timeout = TIMEOUT;
    source
}

/// Writes a key, whichever node leads.
async fn put(nodes: &Nodes, key: &str, value: &str) {
    while nodes.client(nodes.leader().await).await.execute(write(key, value)).await != Answer::Done
    {
    }
}

/// A running archive. Dropping `stop` ends it.
struct Archive {
    stop: oneshot::Sender<()>,
    task: JoinHandle<Result<Summary, BackupError>>,
}

/// Starts an archive, and waits until it has the state.
async fn follow(mut source: Source, file: &Path) -> Archive {
    source.follow = true;
    let (stop, stopped) = oneshot::channel();
    let file = file.to_owned();
    let (report, mut has_state) = watch::channel(false);
    let task = tokio::spawn(async move {
        let progress = |progress| {
            report.send_modify(|has| *has |= matches!(progress, Progress::Following { .. }));
        };
        backup::take(&source, &file, async { drop(stopped.await) }, progress).await
    });
    timeout(TIMEOUT, has_state.wait_for(|has| *has)).await.unwrap().unwrap();
    Archive { stop, task }
}

#[tokio::test(start_paused = true)]
async fn an_archive_survives_the_death_of_its_node_and_ends_with_all_acknowledged_writes() {
    simulate_time!();
    let mut nodes = Nodes::start(3, Bugs::NONE);
    let folder = Folder::new();
    let file = folder.path().join("archive");

    put(&nodes, "before", "1").await;
    let leader = nodes.leader().await;

    let Archive { stop, task } = follow(source(&nodes, &[leader, 1, 2, 3]), &file).await;
    put(&nodes, "during", "2").await;
    nodes.stop(leader);
    put(&nodes, "after", "3").await;
    drop(stop);
    let summary = task.await.unwrap().unwrap();

    assert_eq!(backup::verify(&file, |_| {}).unwrap(), summary);
    assert_eq!(
        (summary.keys, summary.is_closed, summary.voters),
        (1, true, vec![1, 2, 3]),
        "the summary counts the keys of the copied state"
    );
    let store = backup::load(&file, None).unwrap();
    assert_eq!(
        (store.key_count(), store.digests().data),
        (3, nodes.states().await[0].data),
        "the archived entries add two keys"
    );
}

#[tokio::test(start_paused = true)]
async fn an_archive_whose_entries_are_discarded_says_so_and_stays_usable() {
    simulate_time!();
    let nodes = Nodes::start_with(3, Bugs::NONE, |config| config.snapshot_tail = Some(0));
    let mut nodes = nodes;
    let folder = Folder::new();
    let file = folder.path().join("archive");
    put(&nodes, "k", "1").await;

    let archive = follow(source(&nodes, &[1]), &file).await;
    nodes.stop(1);
    put(&nodes, "k", "2").await;
    nodes.states().await;

    for id in [2, 3] {
        let address = format!("http://{}", nodes.client_address(id));
        let mut admin = AdminClient::connect(address).await.unwrap();
        admin.take_snapshot(TakeSnapshotRequest {}).await.unwrap();
    }

    // The leader's queue for node 1 still holds the entries, and a restart empties it.
    [2, 3].into_iter().for_each(|id| nodes.stop(id));
    [1, 2, 3].into_iter().for_each(|id| nodes.start_again(id));

    let error = timeout(TIMEOUT, archive.task).await.unwrap().unwrap().unwrap_err();
    assert_matches!(error, BackupError::Behind { .. }, "{error}");
    assert!(error.to_string().contains("the log begins at entry"), "{error}");
    assert_eq!(backup::load(&file, None).unwrap().read(b"k"), Some("1".into()));
}

#[tokio::test(start_paused = true)]
async fn an_archive_that_is_stopped_before_it_has_caught_up_says_so() {
    simulate_time!();
    let mut nodes = Nodes::start(3, Bugs::NONE);
    let folder = Folder::new();
    let file = folder.path().join("archive");
    put(&nodes, "k", "1").await;
    let mut source = source(&nodes, &[1]);
    source.timeout = Duration::from_secs(6);
    let Archive { stop, task } = follow(source, &file).await;
    nodes.stop(1);
    put(&nodes, "k", "2").await;
    drop(stop);
    let error = task.await.unwrap().unwrap_err();
    assert_matches!(error, BackupError::Behind { .. }, "{error}");
    assert_eq!(backup::load(&file, None).unwrap().read(b"k"), Some("1".into()));

    let empty = folder.path().join("empty");
    let link = folder.path().join("link");
    std::fs::create_dir(&empty).and_then(|()| std::os::unix::fs::symlink(&empty, &link)).unwrap();
    backup::restore(&file, &Target::new(&link), |_| {}).unwrap();
    assert!(link.is_symlink() && empty.join("node-1").is_dir());
}

#[tokio::test(start_paused = true)]
async fn with_the_bug_archive_stops_early_an_archive_lacks_the_last_write() {
    simulate_time!();
    let nodes = Nodes::start(1, Bugs::NONE.with_layer(LayerBug::ArchiveStopsEarly));
    let folder = Folder::new();
    // The node may happen to send the write before the archive is stopped.
    for attempt in 0..200 {
        let key = format!("attempt-{attempt}");
        let file = folder.path().join(&key);
        let Archive { stop, task } = follow(source(&nodes, &[1]), &file).await;
        put(&nodes, &key, "1").await;
        drop(stop);
        task.await.unwrap().unwrap();
        if backup::load(&file, None).unwrap().read(key.as_bytes()).is_none() {
            return;
        }
    }
    panic!("every archive has the last write");
}

#[tokio::test(start_paused = true)]
async fn a_node_that_lacks_acknowledged_writes_serves_a_backup_only_with_the_bug() {
    simulate_time!();
    for bugs in [Bugs::NONE, Bugs::NONE.with_layer(LayerBug::BackupFromAnyNode)] {
        let mut nodes = Nodes::start(3, bugs);
        let folder = Folder::new();
        let file = folder.path().join("backup");

        nodes.stop(1);
        put(&nodes, "k", "1").await;
        [2, 3].into_iter().for_each(|id| nodes.stop(id));
        nodes.start_again(1);

        let mut source = source(&nodes, &[1]);
        if bugs == Bugs::NONE {
            let patient = source.clone();
            source.timeout = Duration::from_millis(300);
            let error = backup::take(&source, &file, pending(), |_| {}).await.unwrap_err();
            assert_matches!(error, BackupError::Unavailable(_), "{error}");
            assert_eq!(
                std::fs::read_dir(folder.path()).unwrap().count(),
                0,
                "a failed backup leaves no file"
            );
            nodes.start_again(2);
            source = patient;
        }

        let summary = backup::take(&source, &file, pending(), |_| {}).await.unwrap();
        assert_eq!(
            (summary.node, summary.keys),
            (1, u64::from(bugs == Bugs::NONE)),
            "only the bug loses the key"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_restored_cluster_and_an_old_node_beside_it_leave_each_other_alone() {
    simulate_time!();
    let mut nodes = Nodes::start(3, Bugs::NONE);
    let folder = Folder::new();
    let file = folder.path().join("backup");
    put(&nodes, "k", "saved").await;
    backup::take(&source(&nodes, &[1]), &file, pending(), |_| {}).await.unwrap();
    put(&nodes, "k", "lost").await;
    let seen = nodes.states().await[0].applied;
    nodes.ids().for_each(|id| nodes.stop(id));

    let mut target = Target::new(folder.path().join("new"));
    target.founders = nodes.ids().map(|id| (id, None)).collect();
    let restored = backup::restore(&file, &target, |_| {}).unwrap();

    for id in [1, 2] {
        nodes.replace_data(id, &restored.directories[&id]);
        nodes.start_again(id);
    }
    put(&nodes, "new", "1").await;

    let mut client = nodes.client(nodes.leader().await).await;
    client.forward = true;
    let old_watch = WatchRequest { start: "k".into(), from: seen + 1, ..WatchRequest::default() };
    let ended = client.kv.watch(old_watch).await.unwrap().into_inner().message().await;
    assert_eq!(ended.unwrap().unwrap().error.unwrap().reason(), Reason::RevisionTooOld);

    // The old node has the number and the address of the third founder.
    nodes.start_again(3);
    sleep(Duration::from_millis(600)).await;
    let old = nodes.status(3).await.unwrap();
    assert!(old.leader == 0 && (seen..restored.revision).contains(&old.last), "{old:?}");
    nodes.stop(3);
    while matches!(client.execute(read("k")).await, Answer::Error(..)) {
        sleep(Duration::from_millis(10)).await;
    }
    for id in [1, 2] {
        assert_eq!(nodes.client(id).await.execute(stale_read("k")).await, Answer::value("saved"));
    }

    let salvaged = folder.path().join("salvaged");
    backup::salvage(&nodes.data(3), 3, &salvaged).unwrap();
    let store = backup::load(&salvaged, None).unwrap();
    assert_eq!(
        (store.read(b"k"), store.read(b"new")),
        (Some("lost".into()), None),
        "the old node has only the writes of the old cluster"
    );
}
