//! Tests systems whose nodes each have one address for all callers, in separate network namespaces or in a shared
//! network. The nodes are those of the reference cluster, configured to listen on such addresses.

use crate::deployment::{Cluster, eventually, paths, read, settings, start, write};
use crate::folder::Folder;
use crate::skip::{has_namespaces, has_root, say};
use crate::wait::{PATIENCE, comes_true};
use deploy::DeploySettings;
use deploy::supervisor::evidence;
use faults::{Heal, Link, NetworkPlan};
use history::NodeId;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use reference::Reference;
use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};
use systems::{
    Addressing, ClientObservers, ClientSettings, NodeCommand, NodeSpec, Probe, Profile, Route,
    SharedSystem, System,
};
use workloads::{KvAnswer, KvClient};

const PEERS: u16 = 2380;
const CLIENTS: u16 = 2379;
const NOBODY: u32 = 65534;
/// The environment variable that makes a copy of this test program act as a harness.
const STAND_IN: &str = "NAMESPACES_TEST_STAND_IN";

/// The reference cluster as a system whose nodes have one address each.
struct Housed {
    profile: Profile,
    /// Whether the node evades signals: its program runs in a separate session, under a process that survives when the
    /// node is killed.
    escaping: bool,
}

impl Housed {
    fn new(escaping: bool) -> Self {
        let mut profile = Profile::new("housed", "the reference cluster in namespaces");
        profile.nodes.addressing =
            Addressing::OneAddress { peers: vec![PEERS], client: CLIENTS, unshared: None };
        Self { profile, escaping }
    }
}

impl System for Housed {
    fn profile(&self) -> &Profile {
        &self.profile
    }

    fn command(&self, spec: &NodeSpec) -> NodeCommand {
        let own = spec.addresses.unwrap().own;
        let mut command = Reference.command(spec);
        for argument in &mut command.args {
            *argument = match argument.split_once('=') {
                Some(("--listen-peer", _)) => format!("--listen-peer={}", own.peer),
                Some(("--listen-client", _)) => format!("--listen-client={}", own.client),
                _ => continue,
            };
        }
        if self.escaping {
            // With this flag, the program would exit once its ready pipe has no reader.
            command.args.retain(|argument| !argument.starts_with("--ready-fd"));
            let program = env!("CARGO_BIN_EXE_harness").to_owned();
            let line = r#"(setsid sh -c '"$@" & wait' sh "$@" &); sleep 600"#.to_owned();
            let before = ["-c".to_owned(), line, "sh".to_owned(), program];
            command.args.splice(0..0, before);
            command.program = "/bin/sh".into();
        }
        command
    }

    fn probe(&self, spec: Option<&NodeSpec>, address: SocketAddr) -> Box<dyn Probe> {
        Reference.probe(spec, address)
    }

    fn client(&self, settings: &ClientSettings, observers: &ClientObservers) -> Box<dyn KvClient> {
        Reference.client(settings, observers)
    }
}

/// Deploys three nodes, in one network or each in a namespace of its own.
fn deploy(shared_network: bool) -> Cluster {
    deploy_as(Housed::new(false), 3, shared_network)
}

fn deploy_as(system: Housed, nodes: u16, shared_network: bool) -> Cluster {
    let folder = Folder::new();
    let system = SharedSystem::Owned(Arc::new(system));
    let settings = settings(paths(folder.path(), nodes));
    let deployment = start(DeploySettings { system, shared_network, ..settings });
    Cluster { deployment: deployment.unwrap(), _folder: folder }
}

fn network(process: &str) -> String {
    let link = std::fs::read_link(format!("/proc/{process}/ns/net")).unwrap();
    link.to_str().unwrap().to_owned()
}

/// Returns the network namespaces of all nodes, which must all be different.
fn networks(cluster: &Cluster) -> BTreeSet<String> {
    let of = |node| network(&cluster.process(node).to_string());
    let networks: BTreeSet<String> = cluster.deployment.nodes().into_iter().map(of).collect();
    assert_eq!(networks.len(), 3);
    assert!(!networks.contains(&network("self")));
    networks
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_in_namespaces_is_cut_and_asked_past_the_cut() {
    if !has_namespaces() {
        return;
    }
    let cluster = tokio::task::spawn_blocking(|| deploy(false)).await.unwrap();
    networks(&cluster);
    is_cut_and_asked_past_the_cut(&cluster).await;
    assert_eq!(cluster.deployment.callers(), None, "nobody had to look for them");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_in_one_network_is_cut_and_asked_past_the_cut() {
    let cluster = tokio::task::spawn_blocking(|| deploy(true)).await.unwrap();
    let process = cluster.process(NodeId(1)).to_string();
    assert_eq!(network(&process), network("self"));
    is_cut_and_asked_past_the_cut(&cluster).await;

    let callers = cluster.deployment.callers().unwrap();
    assert!(callers.found >= 6 && callers.p50_us > 0, "each calls each: {callers:?}");

    // A second deployment at the same time does not interfere.
    let other = tokio::task::spawn_blocking(|| deploy(true)).await.unwrap();
    other.leader().await;
    assert!(other.deployment.audit().unwrap() > 0);
}

async fn is_cut_and_asked_past_the_cut(cluster: &Cluster) {
    let deployment = &cluster.deployment;
    let mut client = cluster.client(Route::Leader);
    assert_eq!(eventually(&mut *client, write("k", 1)).await, KvAnswer::Done);
    // The audit fails if nodes bypass the proxies, and otherwise counts their sockets.
    assert!(deployment.audit().unwrap() > 0);

    let old = cluster.leader().await;
    let cut: Vec<Link> = deployment
        .nodes()
        .into_iter()
        .filter(|node| *node != old)
        .flat_map(|node| [Link::new(old, node), Link::new(node, old)])
        .collect();
    let plan = NetworkPlan::hold(cut.iter().copied(), Heal::Deliver);
    let before = deployment.traffic().network().apply(plan).await.unwrap().counters;
    let deadline = Instant::now() + PATIENCE;
    let new = loop {
        let mut leader = None;
        for node in deployment.nodes().into_iter().filter(|node| *node != old) {
            // The status request bypasses the proxies, so even the node that is cut off answers.
            leader = cluster.status(node).await.ok().and_then(|status| status.leader).or(leader);
        }
        if let Some(new) = leader.filter(|leader| *leader != old) {
            break new;
        }
        assert!(Instant::now() < deadline, "nobody else led");
        tokio::time::sleep(Duration::from_millis(20)).await;
    };
    assert!(cluster.status(old).await.is_ok(), "it is asked past the cut");
    let mut pinned = cluster.client(Route::Node(new));
    assert_eq!(eventually(&mut *pinned, write("k", 2)).await, KvAnswer::Done);
    let after =
        deployment.traffic().network().apply(NetworkPlan::default()).await.unwrap().counters;
    for link in cut {
        let passed = after[&link].since(&before[&link]);
        assert_eq!(passed.forwarded_bytes, 0, "{link}: {passed:?}");
    }
    let mut pinned = cluster.client(Route::Node(old));
    assert_eq!(eventually(&mut *pinned, read("k")).await, KvAnswer::Value(Some(2)));

    let home = network(&cluster.process(old).to_string());
    deployment.kill(old).unwrap();
    assert!(cluster.status(old).await.is_err());
    deployment.restart(old).unwrap();
    assert_eq!(network(&cluster.process(old).to_string()), home);
    assert_eq!(eventually(&mut *pinned, read("k")).await, KvAnswer::Value(Some(2)));
    assert!(deployment.audit().unwrap() > 0);

    // The kernel kills the nodes when the supervisor ends.
    let nodes: Vec<i32> =
        deployment.nodes().into_iter().map(|node| cluster.process(node)).collect();
    let supervisor = deployment.record().guardian_pid.unwrap();
    kill(Pid::from_raw(i32::try_from(supervisor).unwrap()), Signal::SIGKILL).unwrap();
    let lives = |pid: &i32| evidence::thread_states(*pid).iter().any(|state| *state != 'Z');
    assert!(comes_true(|| !nodes.iter().any(lives)), "a node lives on");
}

#[test]
fn somebody_who_is_not_root_has_a_cluster_in_namespaces() {
    if !has_root("the test changes to another user") {
        return;
    }
    let folder = Folder::new();
    let open = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(folder.path(), open).unwrap();
    let copy = |from: &Path, name: &str| {
        let to = folder.path().join(name);
        // Another process writes, because a thread that forks meanwhile would keep the file open for writing.
        assert!(Command::new("cp").arg(from).arg(&to).status().unwrap().success());
        to
    };
    let tests = copy(&std::env::current_exe().unwrap(), "tests");
    let harness = copy(Path::new(env!("CARGO_BIN_EXE_harness")), "harness");

    let mut command = Command::new(tests);
    command.args(["--exact", "namespaces::a_cluster_in_namespaces_is_cut_and_asked_past_the_cut"]);
    command.args(["--nocapture"]).env("HARNESS_TEST_EXECUTABLE", harness).current_dir("/");
    let run = command.uid(NOBODY).gid(NOBODY).stdin(Stdio::null()).output().unwrap();
    let [said, why] = [run.stdout, run.stderr].map(|text| String::from_utf8(text).unwrap());

    if let Some((_, why)) = why.split_once("skipped: ") {
        return say(&format!("skipped: {why}"));
    }
    assert!(run.status.success() && said.contains("1 passed"), "{said}\n{why}");
}

/// A kill returns only when the node's ports are closed, and a restart needs them.
#[test]
fn a_kill_also_ends_a_daemon_that_has_left_its_node() {
    if !has_namespaces() {
        return;
    }
    // One node in its own namespace, whose program runs in another session.
    let cluster = deploy_as(Housed::new(true), 1, false);
    cluster.deployment.kill(NodeId(1)).unwrap();
    cluster.deployment.restart(NodeId(1)).unwrap();
}

#[test]
fn nothing_is_left_of_a_harness_that_is_killed() {
    if !has_namespaces() {
        return;
    }
    let folder = Folder::new();
    let mut stand_in = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "namespaces::stand_in_for_a_harness", "--ignored", "--nocapture"])
        .env(STAND_IN, "")
        .env("TMPDIR", folder.path())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();

    let lines = BufReader::new(stand_in.stdout.take().unwrap()).lines();
    let line = lines
        .map_while(Result::ok)
        .find_map(|line| line.split_once("networks ").map(|(_, networks)| networks.to_owned()))
        .expect("the stand-in names its networks");
    let networks: BTreeSet<&str> = line.split(' ').collect();
    let users = users_of(&networks);
    assert!(users.len() >= 4, "three nodes and who makes sockets for them: {users:?}");

    // The kernel would give the number of a closed namespace to the next one, which belongs to another test.
    let _open =
        Vec::from_iter(users.iter().map(|user| std::fs::File::open(format!("{user}/ns/net"))));

    stand_in.kill().unwrap();
    stand_in.wait().unwrap();
    assert!(comes_true(|| users_of(&networks).is_empty()), "{:?}", users_of(&networks));
}

/// Returns the processes in one of these network namespaces.
fn users_of(networks: &BTreeSet<&str>) -> Vec<String> {
    let processes = std::fs::read_dir("/proc").unwrap().flatten();
    let is_in = |place: &Path| {
        std::fs::read_link(place.join("ns/net"))
            .is_ok_and(|to| networks.contains(to.to_str().unwrap_or_default()))
    };
    let named = processes.map(|process| process.path()).filter(|place| is_in(place));
    named.map(|place| place.display().to_string()).collect()
}

/// Not a test: a subprocess of another test, which deploys a cluster in namespaces and waits to be killed.
#[test]
#[ignore = "a program that another test starts"]
fn stand_in_for_a_harness() {
    if std::env::var(STAND_IN).is_err() {
        return;
    }
    let cluster = deploy(false);
    let networks: Vec<String> = networks(&cluster).into_iter().collect();
    println!("networks {}", networks.join(" "));
    std::thread::sleep(PATIENCE);
}
