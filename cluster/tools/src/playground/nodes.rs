//! The cluster of the playground: a run's deployment and observer, with fixed ports in front of the clients' proxies.

use super::NODES;
use super::words::Fault;
use deploy::Deployment;
use deploy::supervisor::Supervisor;
use engine::observer::Observer;
use engine::{RunOptions, live_view};
use faults::{Heal, Link, NetworkPlan};
use history::{Header, Nanos, NodeId};
use nix::fcntl::OFlag;
use nix::sys::stat::Mode;
use parking_lot::Mutex;
use plans::{Plan, Request};
use recording::recorder::{Journal, Recorder, RunClock};
use records::RunFolder;
use records::live::{Completions, LiveCluster, NodeCondition};
use records::values::exit::Failure;
use records::values::seed::Seed;
use std::collections::BTreeSet;
use std::fmt::Display;
use std::fs::{DirBuilder, File};
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::DirBuilderExt;
use std::sync::Arc;
use std::time::Duration;
use systems::{ClientObservers, ClientSettings, Route};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use workloads::{KvClient, KvOperation};

/// Node `n` serves clients on this port plus `n`, where `harness client` looks by default.
const BASE_PORT: u16 = 7000;
/// The time between two reads of the playground's own client.
const READ_PAUSE: Duration = Duration::from_millis(100);
/// The timeout of such a read at one node. The read may try each node once.
const READ_ATTEMPT: Duration = Duration::from_millis(300);

/// Running nodes, and the faults in effect.
pub(super) struct Cluster {
    deployment: Deployment,
    observer: Observer,
    cut_off: Mutex<BTreeSet<NodeId>>,
    reads: Arc<Mutex<Completions>>,
    /// The forwarders of the fixed ports, and the client that reads.
    tasks: JoinSet<()>,
}

impl Cluster {
    /// Opens the ports and starts the nodes.
    pub(super) async fn start() -> Result<Self, Failure> {
        let mut listeners = Vec::new();
        for node in (1..=NODES).map(NodeId) {
            listeners.push(listen(node).await?);
        }
        let deployment = tokio::task::spawn_blocking(deploy).await.map_err(failed)??;

        let mut tasks = JoinSet::new();
        for (listener, proxy) in listeners.into_iter().zip(deployment.client_addresses().values()) {
            tasks.spawn(forward(listener, *proxy));
        }
        let reads = Arc::default();
        tasks.spawn(keep_reading(client(&deployment), Arc::clone(&reads)));

        let nodes = Arc::new(deployment.clone());
        let observer = Observer::start(&deployment.nodes(), nodes, discarding_journal()?);
        Ok(Self { deployment, observer, cut_off: Mutex::default(), reads, tasks })
    }

    /// Returns what the live view shows.
    pub(super) fn state(&self) -> LiveCluster {
        let nodes = live_view::nodes(&self.deployment, &self.observer, &self.held_links());
        let mut faults = Vec::new();
        for node in &nodes {
            match node.condition {
                NodeCondition::Down => faults.push(format!("kill {}", node.id)),
                NodeCondition::Paused => faults.push(format!("pause {}", node.id)),
                _ => {}
            }
        }
        faults.extend(self.cut_off.lock().iter().map(|node| format!("cut {node}")));
        LiveCluster { nodes, faults, completions: Some(*self.reads.lock()) }
    }

    pub(super) async fn inject(&self, fault: Fault, node: NodeId) -> Result<(), Failure> {
        let act = match fault {
            Fault::Cut => {
                self.cut_off.lock().insert(node);
                return self.apply_cuts().await;
            }
            // The order matters: a node that is down can be cut off, but neither killed nor paused.
            _ if !self.deployment.is_ready(node) => {
                let hint = format!("`heal {node}` starts it again");
                return Err(Failure::usage(format!("{node} is down")).hint(hint));
            }
            Fault::Kill => Deployment::kill,
            Fault::Pause => Deployment::pause,
        };
        let done = self.deployment.spawn_blocking(move |deployment| act(deployment, node));
        done.await.map_err(failed)??;
        Ok(())
    }

    /// Ends all faults of a node. Returns whether it had any.
    pub(super) async fn heal(&self, node: NodeId) -> Result<bool, Failure> {
        let was_cut_off = self.cut_off.lock().remove(&node);
        self.apply_cuts().await?;
        if self.deployment.live().contains(&node) {
            return Ok(was_cut_off);
        }

        let is_paused = self.deployment.is_ready(node);
        let act = if is_paused { Deployment::resume } else { Deployment::restart };
        let done = self.deployment.spawn_blocking(move |deployment| act(deployment, node));
        done.await.map_err(failed)??;
        Ok(true)
    }

    /// Ends the nodes, and returns once they and their folder are gone.
    pub(super) async fn stop(mut self) -> Result<(), Failure> {
        self.observer.stop();
        self.tasks.shutdown().await;
        // The data is not kept, so the nodes get no time to shut down.
        self.deployment.stop(Duration::ZERO).await?;
        Ok(())
    }

    fn held_links(&self) -> BTreeSet<(NodeId, NodeId)> {
        let mut links = BTreeSet::new();
        for &node in self.cut_off.lock().iter() {
            let others = (1..=NODES).map(NodeId).filter(|other| *other != node);
            links.extend(others.flat_map(|other| [(node, other), (other, node)]));
        }
        links
    }

    async fn apply_cuts(&self) -> Result<(), Failure> {
        let links = self.held_links().into_iter().map(|(from, to)| Link::new(from, to));
        let plan = NetworkPlan::hold(links, Heal::Deliver);
        self.deployment.traffic().network().apply(plan).await.map(drop).map_err(failed)
    }
}

/// Returns the address at which clients reach a node.
pub(super) fn address(node: NodeId) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, BASE_PORT + node.0).into()
}

async fn listen(node: NodeId) -> Result<TcpListener, Failure> {
    let address = address(node);
    TcpListener::bind(address).await.map_err(|error| match error.kind() {
        ErrorKind::AddrInUse => {
            let port = address.port();
            Failure::environment(format!("the playground needs {address}, which is in use")).hint(
                format!("stop the other playground or server; `ss -ltnp sport {port}` names it"),
            )
        }
        _ => Failure::environment(format!("the playground cannot listen on {address}: {error}")),
    })
}

/// Starts the nodes as a run without faults would, in a temporary folder. The supervisor removes that folder, because
/// it outlives this process even after SIGKILL.
fn deploy() -> Result<Deployment, Failure> {
    let seed = Seed::draw().map_err(failed)?;
    let mut request = Request::default();
    request.nodes = Some(NODES);
    request.faults = Some("none".to_owned());
    let plan = Plan::resolve(&request, seed)?;

    let root = std::env::temp_dir().join(format!("harness-playground-{seed}"));
    let root = std::path::absolute(root).map_err(failed)?;
    let is_embedded = false;
    let supervisor = Supervisor::start_own(is_embedded, None).map_err(failed)?;
    supervisor.remove_folder_at_end(root.clone()).map_err(failed)?;
    DirBuilder::new().mode(0o700).create(&root).map_err(|error| {
        Failure::environment(format!("cannot create {}: {error}", root.display()))
            .hint("`TMPDIR` chooses another place")
    })?;

    let nodes = Vec::from_iter((1..=NODES).map(NodeId));
    let folder = RunFolder::at(&root);
    let clock = RunClock::start();
    let settings =
        engine::start_settings(&plan, &folder, &nodes, &RunOptions::default(), clock.clone())?;
    let now = Arc::new(move || Nanos(clock.elapsed().as_nanos() as u64));
    Deployment::start(supervisor, settings, now, &drop)
}

/// Carries the connections to a fixed port on to a proxy.
async fn forward(listener: TcpListener, proxy: SocketAddr) {
    loop {
        let Ok((mut client, _)) = listener.accept().await else {
            // The process is out of descriptors, or the client is gone.
            tokio::time::sleep(READ_PAUSE).await;
            continue;
        };
        tokio::spawn(async move {
            let mut node = TcpStream::connect(proxy).await?;
            client.set_nodelay(true)?;
            node.set_nodelay(true)?;
            tokio::io::copy_bidirectional(&mut client, &mut node).await
        });
    }
}

fn client(deployment: &Deployment) -> Box<dyn KvClient> {
    let settings = ClientSettings {
        route: Route::Leader,
        addresses: deployment.client_addresses(),
        attempt: READ_ATTEMPT,
        lease_reads: false,
        first: 0,
        workload: "kv",
    };
    deployment.tested_system().client(&settings, &ClientObservers::discarding())
}

/// Shows whether the cluster serves. Reads need a majority, and leave the user's data alone.
async fn keep_reading(mut client: Box<dyn KvClient>, reads: Arc<Mutex<Completions>>) {
    let read = KvOperation::Read { key: "playground".to_owned() };
    let mut turns = tokio::time::interval(READ_PAUSE);
    turns.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
    loop {
        turns.tick().await;
        match client.call(&read, READ_ATTEMPT * NODES.into()).await {
            Ok(_) => reads.lock().ok += 1,
            Err(_) => reads.lock().fail += 1,
        }
    }
}

/// Returns a journal for the observer. Nothing is judged here, so nothing is kept.
fn discarding_journal() -> Result<Arc<Journal>, Failure> {
    let flags = OFlag::O_WRONLY | OFlag::O_CLOEXEC;
    let null =
        || nix::fcntl::open("/dev/null", flags, Mode::empty()).map(File::from).map_err(failed);
    let recorder = Recorder::start(null()?, &Header::new("kv"))?;
    Ok(Arc::new(Journal::start(Arc::new(recorder), null()?).map_err(failed)?))
}

fn failed(error: impl Display) -> Failure {
    Failure::environment(format!("the playground failed: {error}"))
}
