//! Tests deployments of the reference cluster with real processes, proxies and clients.

use crate::folder::Folder;
use crate::wait::{PATIENCE, comes_true};
use deploy::supervisor::{ExitStatus, Supervisor, evidence};
use deploy::traffic::ProxyTraffic;
use deploy::{DeployError, DeploySettings, Deployment, NodeEvent, NodePaths};
use faults::message::MessageRule;
use faults::{Link, ProcessState};
use history::{Nanos, NodeId};
use records::ExitCause;
use records::values::exit::{Exit, Failure};
use reference::Reference;
use std::any::Any;
use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use systems::{ClientObservers, ClientSettings, NodeStatus, Role, Route, SharedSystem};
use workloads::{ClientError, ErrorClass, KvAnswer, KvClient, KvOperation};

const DEADLINE: Duration = Duration::from_secs(2);
const ATTEMPT: Duration = Duration::from_millis(500);

pub(crate) struct Cluster {
    pub(crate) deployment: Deployment,
    pub(crate) _folder: Folder,
}

pub(crate) fn paths(folder: &Path, nodes: u16) -> BTreeMap<NodeId, NodePaths> {
    let of = |node: NodeId| {
        let place = folder.join(node.to_string());
        std::fs::create_dir_all(&place).unwrap();
        let file = |name: &str| place.join(name);
        let log = file("log");
        let data = file("data");
        let marks = file("marks");
        (node, NodePaths { log, data, marks })
    };
    (1..=nodes).map(NodeId).map(of).collect()
}

/// Returns the settings of reference nodes with small segments.
pub(crate) fn settings(nodes: BTreeMap<NodeId, NodePaths>) -> DeploySettings {
    let mut settings = DeploySettings::new(SharedSystem::Static(&Reference), nodes);
    settings.node.segment_bytes = 1 << 20;
    settings
}

/// Returns the path of the harness binary. If the user cannot read the usual binary,
/// `HARNESS_TEST_EXECUTABLE` names a copy.
fn executable() -> PathBuf {
    let usual = || env!("CARGO_BIN_EXE_harness").into();
    std::env::var_os("HARNESS_TEST_EXECUTABLE").map_or_else(usual, Into::into)
}

pub(crate) fn start(settings: DeploySettings) -> Result<Deployment, Failure> {
    let supervisor = Supervisor::start(&executable()).unwrap();
    let begin = Instant::now();
    let clock = move || Nanos(u64::try_from(begin.elapsed().as_nanos()).unwrap());
    Deployment::start(supervisor, settings, Arc::new(clock), &drop)
}

fn cluster(nodes: u16) -> Cluster {
    let folder = Folder::new();
    let deployment = start(settings(paths(folder.path(), nodes))).unwrap();
    Cluster { deployment, _folder: folder }
}

impl Cluster {
    pub(crate) fn client(&self, route: Route) -> Box<dyn KvClient> {
        let settings = ClientSettings {
            route,
            addresses: self.deployment.client_addresses(),
            attempt: ATTEMPT,
            lease_reads: false,
            first: 0,
            workload: "kv",
        };
        self.deployment.tested_system().client(&settings, &ClientObservers::discarding())
    }

    pub(crate) async fn status(&self, node: NodeId) -> Result<NodeStatus, String> {
        let address = self.deployment.address(node).ok_or("it is down")?;
        self.deployment.probe(address).status(PATIENCE).await
    }

    /// Waits until all nodes report the same leader, and returns it.
    pub(crate) async fn leader(&self) -> NodeId {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let mut leaders = Vec::new();
            for node in self.deployment.live() {
                leaders.push(self.status(node).await.ok().and_then(|status| status.leader));
            }
            if let [Some(leader), rest @ ..] = leaders.as_slice()
                && rest.iter().all(|other| *other == Some(*leader))
                && self.status(*leader).await.is_ok_and(|status| status.role == Role::Leader)
            {
                return *leader;
            }
            assert!(Instant::now() < deadline, "no leader: {leaders:?}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    pub(crate) fn process(&self, node: NodeId) -> i32 {
        self.deployment.record().nodes[&node.to_string()].pid.unwrap()
    }
}

pub(crate) fn read(key: &str) -> KvOperation {
    KvOperation::Read { key: key.to_owned() }
}

pub(crate) fn write(key: &str, value: i64) -> KvOperation {
    KvOperation::Write { key: key.to_owned(), value }
}

fn cas(key: &str, from: i64, to: i64) -> KvOperation {
    KvOperation::Cas { key: key.to_owned(), from, to }
}

/// Performs an operation, and retries it while an election may be in progress.
pub(crate) async fn eventually(client: &mut dyn KvClient, operation: KvOperation) -> KvAnswer {
    let deadline = Instant::now() + PATIENCE;
    loop {
        // An operation that reached its deadline could take effect twice.
        match client.call(&operation, PATIENCE).await {
            Ok(answer) => return answer,
            Err(error) => assert!(Instant::now() < deadline, "{operation:?}: {error}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_serves_every_operation() {
    let cluster = cluster(3);
    cluster.leader().await;
    let mut follow = cluster.client(Route::Leader);
    let key = "k";
    assert_eq!(eventually(&mut *follow, read(key)).await, KvAnswer::Value(None));
    assert_eq!(eventually(&mut *follow, write(key, -1)).await, KvAnswer::Done);

    for node in cluster.deployment.nodes() {
        let value = i64::from(node.0);
        let mut pinned = cluster.client(Route::Node(node));
        // The previous node left its own number, and the first write left -1.
        let before = if node.0 == 1 { -1 } else { value - 1 };
        assert_eq!(eventually(&mut *pinned, read(key)).await, KvAnswer::Value(Some(before)));
        assert_eq!(eventually(&mut *pinned, cas(key, before, value)).await, KvAnswer::Swapped);
        // The same swap fails now, because the first one has replaced `before`.
        assert_eq!(eventually(&mut *pinned, cas(key, before, value)).await, KvAnswer::Mismatch);
        assert_eq!(pinned.node(), Some(node));
    }

    let delete = KvOperation::Delete { key: key.to_owned() };
    assert_eq!(eventually(&mut *follow, delete).await, KvAnswer::Done);
    assert_eq!(eventually(&mut *follow, read(key)).await, KvAnswer::Value(None));

    let stopped = cluster.deployment.stop(PATIENCE).await.unwrap();
    assert!(stopped.forced.is_empty(), "{stopped:?}");
    let exits = cluster.deployment.exits();
    assert_eq!(exits.len(), 3);
    assert!(exits.iter().all(|exit| exit.cause == ExitCause::Stop), "{exits:?}");
    assert!(cluster.deployment.panics().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_node_comes_back_with_its_data_on_other_ports() {
    let cluster = cluster(3);
    let deployment = &cluster.deployment;
    let mut client = cluster.client(Route::Leader);
    assert_eq!(eventually(&mut *client, write("k", 7)).await, KvAnswer::Done);
    let leader = cluster.leader().await;
    let pid = cluster.process(leader);
    let address = deployment.address(leader);

    let sighting = deployment.kill(leader).unwrap();
    assert_eq!((sighting.node, sighting.state), (leader, ProcessState::Gone));
    assert!(evidence::thread_states(pid).is_empty());
    assert_eq!((deployment.address(leader), deployment.live().len()), (None, 2));
    assert_matches!(deployment.kill(leader), Err(DeployError::NotRunning(_)));
    assert_eq!(eventually(&mut *client, read("k")).await, KvAnswer::Value(Some(7)));

    let sighting = deployment.restart(leader).unwrap();
    assert_eq!(sighting.state, ProcessState::Running);
    assert_ne!(i32::try_from(sighting.pid).unwrap(), pid);
    assert_ne!(deployment.address(leader), address);
    assert_eq!(deployment.restart(leader).unwrap(), sighting, "left alone");
    let mut pinned = cluster.client(Route::Node(leader));
    assert_eq!(eventually(&mut *pinned, read("k")).await, KvAnswer::Value(Some(7)));

    let exits = deployment.exits();
    assert_eq!(exits.len(), 1);
    assert_eq!((exits[0].pid, &exits[0].cause), (pid, &ExitCause::Fault));
    let ready =
        deployment.node_events(0).into_iter().filter(|c| matches!(c, NodeEvent::Ready { .. }));
    assert_eq!(ready.count(), 4, "three first starts and one restart");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_paused_leader_is_seen_stopped_and_gone_around() {
    let cluster = cluster(3);
    let deployment = &cluster.deployment;
    let leader = cluster.leader().await;
    let mut client = cluster.client(Route::Leader);
    assert_eq!(eventually(&mut *client, write("k", 1)).await, KvAnswer::Done);

    assert_eq!(deployment.pause(leader).unwrap().state, ProcessState::Stopped);
    let states = evidence::thread_states(cluster.process(leader));
    // `T` is the kernel's letter for a stopped thread.
    assert!(states.iter().all(|state| *state == 'T'), "{states:?}");
    assert!(!deployment.live().contains(&leader));
    assert_eq!(eventually(&mut *client, write("k", 2)).await, KvAnswer::Done);
    assert_ne!(client.node(), Some(leader));

    assert_eq!(deployment.resume(leader).unwrap().state, ProcessState::Running);
    let mut pinned = cluster.client(Route::Node(leader));
    assert_eq!(eventually(&mut *pinned, read("k")).await, KvAnswer::Value(Some(2)));

    deployment.pause(leader).unwrap();
    let stopped = deployment.stop(PATIENCE).await.unwrap();
    assert!(stopped.forced.is_empty(), "a paused node continues to be stopped: {stopped:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_exit_that_nobody_asked_for_is_unexplained() {
    let cluster = cluster(3);
    let node = NodeId(2);
    let pid = nix::unistd::Pid::from_raw(cluster.process(node));
    nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGABRT).unwrap();
    assert!(comes_true(|| !cluster.deployment.exits().is_empty()));

    let exit = cluster.deployment.exits().remove(0);
    assert_eq!((exit.node, &exit.cause), (node, &ExitCause::Unexplained));
    assert_eq!(exit.status, ExitStatus::Signal(6), "SIGABRT is signal 6");
    assert!(exit.log.iter().any(|line| line.contains("listening")), "{:?}", exit.log);
}

/// Without a quorum, operations need not succeed, but each must end by its deadline with a truthful outcome.
#[tokio::test(flavor = "multi_thread")]
async fn without_nodes_calls_end_at_their_deadline_without_hurry() {
    let cluster = cluster(3);
    let deployment = &cluster.deployment;
    let [mut writer, mut reader] = [(); 2].map(|()| cluster.client(Route::Leader));
    for client in [&mut writer, &mut reader] {
        assert_eq!(eventually(&mut **client, write("k", 1)).await, KvAnswer::Done);
    }

    for node in deployment.nodes() {
        deployment.kill(node).unwrap();
    }
    let traffic: &dyn Any = deployment.traffic();
    let hub = &traffic.downcast_ref::<ProxyTraffic>().unwrap().hub;
    let dialled = |node| hub.client_counters(node).unwrap().inward.dialled;
    let before: u64 = deployment.nodes().into_iter().map(dialled).sum();

    let fails = async |mut client: Box<dyn KvClient>,
                       operation: KvOperation,
                       class: ErrorClass,
                       code: &str| {
        // However late this task wakes up, the call sees its own deadline first.
        let call = tokio::time::timeout(
            DEADLINE + Duration::from_secs(1),
            client.call(&operation, DEADLINE),
        );
        let error = call.await.unwrap().unwrap_err();
        assert_eq!((error.class, error.code), (class, code), "{error}");
    };

    // The two clients with a session may have been heard. A new client has no session, so it sent nothing.
    tokio::join!(
        fails(writer, write("k", 2), ErrorClass::Indefinite, "connection"),
        fails(reader, read("k"), ErrorClass::Indefinite, "connection"),
        fails(cluster.client(Route::Leader), write("k", 3), ErrorClass::Definite, "no-session"),
    );

    let after: u64 = deployment.nodes().into_iter().map(dialled).sum();
    // Clients that retried without a pause would have dialled far more often.
    assert!(after - before < 100, "{} connections for three operations", after - before);
}

/// A node that accepted a write before it was cut off may still apply it, so the outcome is unknown.
#[tokio::test(flavor = "multi_thread")]
async fn a_write_into_a_minority_is_unknown_and_may_happen() {
    let cluster = cluster(3);
    let deployment = &cluster.deployment;
    let leader = cluster.leader().await;
    let mut pinned = cluster.client(Route::Node(leader));
    assert_eq!(eventually(&mut *pinned, write("k", 1)).await, KvAnswer::Done);

    // With both followers paused, the leader has no quorum.
    let others: Vec<_> = deployment.nodes().into_iter().filter(|node| *node != leader).collect();
    for node in &others {
        deployment.pause(*node).unwrap();
    }
    let error: ClientError = pinned.call(&write("k", 2), DEADLINE).await.unwrap_err();
    assert_eq!(error.class, ErrorClass::Indefinite, "{error}");

    for node in others {
        deployment.resume(node).unwrap();
    }
    let mut fresh = cluster.client(Route::Leader);
    let answer = eventually(&mut *fresh, read("k")).await;
    assert_matches!(answer, KvAnswer::Value(Some(1 | 2)));
}

#[test]
fn a_node_that_cannot_start_is_named_with_the_end_of_its_log() {
    let folder = Folder::new();
    let mut nodes = paths(folder.path(), 3);
    let file = folder.path().join("a file");
    std::fs::write(&file, "not a folder").unwrap();
    // n3 cannot create its data folder below a file.
    nodes.get_mut(&NodeId(3)).unwrap().data = file.join("data");

    let Err(failure) = start(settings(nodes)) else { panic!("a folder inside a file") };
    assert_eq!(failure.exit, Exit::Error);
    assert!(failure.message.starts_with("n3 exited before it was ready"), "{failure}");
    assert!(failure.details.iter().any(|line| line.contains("Not a directory")), "{failure:?}");
    assert!(!failure.hints.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn two_deployments_share_a_machine_and_one_may_be_slow() {
    let folder = Folder::new();
    let fast = cluster(1);
    let slow = tokio::task::spawn_blocking({
        let nodes = paths(folder.path(), 1);
        move || start(DeploySettings { slow_node: Some(NodeId(1)), ..settings(nodes) })
    });
    let slow = Cluster { deployment: slow.await.unwrap().unwrap(), _folder: folder };

    for (cluster, value) in [(&fast, 1), (&slow, 2)] {
        let mut client = cluster.client(Route::Leader);
        assert_eq!(eventually(&mut *client, write("k", value)).await, KvAnswer::Done);
        let begin = Instant::now();
        assert_eq!(eventually(&mut *client, read("k")).await, KvAnswer::Value(Some(value)));
        if value == 2 {
            // A slow node's connections take 40 ms longer in each direction.
            assert!(begin.elapsed() >= Duration::from_millis(80), "{:?}", begin.elapsed());
        }
    }

    // The end of one deployment must not affect the other.
    drop(fast.deployment);
    let mut client = slow.client(Route::Leader);
    assert_eq!(eventually(&mut *client, read("k")).await, KvAnswer::Value(Some(2)));
}

#[tokio::test(flavor = "multi_thread")]
async fn peers_speak_through_relays_where_there_are_any() {
    let folder = Folder::new();
    let deployment = start(DeploySettings { relays: true, ..settings(paths(folder.path(), 3)) });

    let cluster = Cluster { deployment: deployment.unwrap(), _folder: folder };
    let relays = cluster.deployment.traffic().messages().unwrap();
    let leader = cluster.leader().await;

    let nodes = cluster.deployment.nodes();
    let pairs = nodes.iter().flat_map(|&from| nodes.iter().map(move |&to| Link::new(from, to)));
    let links: BTreeSet<Link> = pairs.filter(|link| link.from != link.to).collect();
    let rule = MessageRule { duplicate: 0.5, delay_ms: [0, 40], ..MessageRule::default() };
    // 1 is the id of the fault, and 7 its seed.
    relays.begin(1, links.clone(), rule, 7);

    let mut client = cluster.client(Route::Leader);
    for value in 0..20 {
        assert_eq!(eventually(&mut *client, write("k", value)).await, KvAnswer::Done);
    }

    let counts = relays.end(1);
    // Only links from or to the leader carry messages, because followers do not send any to each
    // other.
    for link in links.iter().filter(|link| link.from == leader || link.to == leader) {
        let counts = counts[link];
        assert!(counts.duplicated > 0 && counts.delayed > 0, "{link}: {counts:?}");
    }

    // Despite the duplicates and delays, every node answers with the last of the writes.
    for node in nodes {
        let mut pinned = cluster.client(Route::Node(node));
        assert_eq!(eventually(&mut *pinned, read("k")).await, KvAnswer::Value(Some(19)));
    }
}
