//! Starts and stops clusters of processes, for this cluster and for etcd.
//!
//! Every child process is another instance of this program. A child either runs a node or execs
//! etcd. Before it execs etcd, the child asks the kernel to kill it when the parent dies. No
//! process thus survives the benchmark, however it ends.

use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use cluster::node::{self, Config};
use nix::sys::prctl;
use nix::sys::signal::Signal;
use tempfile::TempDir;

use crate::Result;
use crate::client::{Client, System};
use crate::grpc::Connection;
use crate::links::Links;

/// The first argument of a child process that runs a node of this cluster.
pub(crate) const NODE: &str = "--serve-node";
/// The first argument of a child process that runs an etcd member.
pub(crate) const ETCD: &str = "--serve-etcd";
/// The heartbeat interval of this cluster and of etcd. It is etcd's default.
pub(crate) const HEARTBEAT: Duration = Duration::from_millis(100);
/// The election timeout of this cluster and of etcd. It is etcd's default.
pub(crate) const ELECTION: Duration = Duration::from_millis(1000);
/// How long to wait for a cluster to become ready.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// How often to check whether a cluster is ready.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The size and the settings of a cluster. Only the default applies to etcd.
#[derive(Clone, Copy)]
pub(crate) struct Layout {
    pub(crate) nodes: usize,
    pub(crate) relays: u32,
    pub(crate) shards: u32,
    pub(crate) election: Duration,
    /// Whether the nodes reach each other through [`Links`].
    pub(crate) has_links: bool,
}

impl Default for Layout {
    fn default() -> Layout {
        Layout { nodes: 3, relays: 0, shards: 0, election: ELECTION, has_links: false }
    }
}

/// A cluster with a process for each node.
pub(crate) struct Cluster {
    pub(crate) system: System,
    pub(crate) members: Vec<Member>,
    layout: Layout,
    links: Option<Links>,
    // The directory is declared after the members, so that it is removed after they have stopped.
    directory: TempDir,
}

/// A process of a cluster.
pub(crate) struct Member {
    pub(crate) peer: SocketAddr,
    pub(crate) client: SocketAddr,
    child: Option<Child>,
}

impl Drop for Member {
    fn drop(&mut self) {
        self.kill();
    }
}

impl Member {
    /// Returns the process id, or `None` if the member is not running.
    pub(crate) fn pid(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    /// Kills the member with SIGKILL and waits until it has ended.
    pub(crate) fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            // The process may already have ended.
            drop(child.kill());
            drop(child.wait());
        }
    }

    /// Connects a client to the member.
    pub(crate) async fn connect(&self, system: System) -> Result<Client> {
        Ok(Client { system, connection: Connection::open(self.client).await? })
    }
}

impl Cluster {
    /// Starts a cluster in the temporary directory and waits until it has a leader.
    pub(crate) async fn start(system: System) -> Result<Cluster> {
        Cluster::launch(system, Layout::default()).await
    }

    /// Starts this cluster with another layout, and waits until it has a leader.
    pub(crate) async fn start_with(layout: Layout) -> Result<Cluster> {
        Cluster::launch(System::Ours, layout).await
    }

    /// Returns the links between the nodes.
    pub(crate) fn links(&self) -> Result<&Links> {
        Ok(self.links.as_ref().ok_or("the nodes of this cluster connect directly")?)
    }

    async fn launch(system: System, layout: Layout) -> Result<Cluster> {
        // Keep all listeners open until every address is known, so that all ports are different.
        let mut ports = Vec::new();
        for _ in 0..2 * layout.nodes {
            ports.push(TcpListener::bind((own_ip(), 0))?);
        }
        let addresses: Vec<_> =
            ports.iter().map(TcpListener::local_addr).collect::<Result<_, _>>()?;
        let peers: Vec<_> = addresses.iter().copied().step_by(2).collect();
        let links = if layout.has_links { Some(Links::start(&peers).await?) } else { None };
        drop(ports);

        let member = |own: &[SocketAddr]| Member { peer: own[0], client: own[1], child: None };
        let members = addresses.chunks(2).map(member).collect();
        let mut cluster =
            Cluster { system, members, layout, links, directory: tempfile::tempdir()? };

        for place in 0..cluster.members.len() {
            cluster.start_member(place)?;
        }
        cluster.leader().await?;
        Ok(cluster)
    }

    /// Starts or restarts a member.
    pub(crate) fn start_member(&mut self, place: usize) -> Result<()> {
        let mut command = Command::new(std::env::current_exe()?);
        match self.system {
            System::Ours => command.arg(NODE).args(self.node_arguments(place)),
            System::Etcd => command.arg(ETCD).args(self.etcd_arguments(place)),
        };
        let log = File::create(self.directory.path().join(format!("n{}.log", place + 1)))?;
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
        self.members[place].child = Some(command.spawn()?);
        Ok(())
    }

    fn node_arguments(&self, place: usize) -> Vec<String> {
        let member = &self.members[place];
        let data = self.directory.path().join(format!("n{}", place + 1));
        let own = [(place + 1).to_string(), data.display().to_string()];
        let own = own.into_iter().chain([member.peer.to_string(), member.client.to_string()]);
        let Layout { relays, shards, election, .. } = self.layout;
        let own =
            own.chain([relays.to_string(), shards.to_string(), election.as_millis().to_string()]);
        let address = |other: usize| match &self.links {
            Some(links) => links.address(place, other),
            None => self.members[other].peer,
        };
        let others = (0..self.members.len()).filter(|other| *other != place);
        own.chain(others.map(|other| format!("{}={}", other + 1, address(other)))).collect()
    }

    fn etcd_arguments(&self, place: usize) -> Vec<String> {
        let url = |address: SocketAddr| format!("http://{address}");
        let peers = self.members.iter().enumerate();
        let peers: Vec<_> =
            peers.map(|(other, member)| format!("n{}={}", other + 1, url(member.peer))).collect();
        let Member { peer, client, .. } = self.members[place];
        let data = self.directory.path().join(format!("n{}", place + 1));
        let flags = [
            ("name", format!("n{}", place + 1)),
            ("data-dir", data.display().to_string()),
            ("listen-client-urls", url(client)),
            ("advertise-client-urls", url(client)),
            ("listen-peer-urls", url(peer)),
            ("initial-advertise-peer-urls", url(peer)),
            ("initial-cluster", peers.join(",")),
            ("heartbeat-interval", HEARTBEAT.as_millis().to_string()),
            ("election-timeout", ELECTION.as_millis().to_string()),
        ];
        flags.into_iter().map(|(name, value)| format!("--{name}={value}")).collect()
    }

    /// Waits until all members know the leader, and returns its index in `members`.
    pub(crate) async fn leader(&self) -> Result<usize> {
        let end = Instant::now() + START_TIMEOUT;
        loop {
            let mut leader = None;
            let mut knowing = 0;
            for (place, member) in self.members.iter().enumerate() {
                let Ok(mut client) = member.connect(self.system).await else { continue };
                let Ok(status) = client.status().await else { continue };
                knowing += usize::from(status.has_leader);
                leader = status.leads.then_some(place).or(leader);
            }
            match leader {
                Some(leader) if knowing == self.members.len() => return Ok(leader),
                _ if Instant::now() > end => {
                    return Err(format!("{:?}: no leader that all know", self.system).into());
                }
                _ => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Returns the process ids of all running members.
    pub(crate) fn pids(&self) -> Vec<u32> {
        self.members.iter().filter_map(Member::pid).collect()
    }

    /// Returns the total number of log syncs on all nodes so far, or `None` if the cluster does not
    /// report it.
    pub(crate) async fn syncs(&self) -> Result<Option<u64>> {
        let mut sum = None;
        for member in &self.members {
            if let Some(syncs) = member.connect(self.system).await?.status().await?.syncs {
                sum = Some(sum.unwrap_or(0) + syncs);
            }
        }
        Ok(sum)
    }
}

/// Returns the loopback address of all nodes. Connections come from 127.0.0.1, so they cannot take
/// the port of a node that is not running yet.
fn own_ip() -> Ipv4Addr {
    let [.., high, low] = std::process::id().to_be_bytes();
    Ipv4Addr::new(127, 1, high, low)
}

/// Runs a node of this cluster until it ends.
pub(crate) fn serve_node(arguments: &[String]) -> Result<()> {
    let [id, data, peer, client, relays, shards, election_ms, peers @ ..] = arguments else {
        return Err(
            "a node needs id, data directory, three addresses, three settings and peers".into()
        );
    };
    let mut config = Config::new(id.parse()?, PathBuf::from(data));
    config.listen_peer = peer.parse()?;
    config.listen_client = client.parse()?;
    config.heartbeat = HEARTBEAT;
    config.election = Duration::from_millis(election_ms.parse()?);
    config.parent_death_signal = true;
    for peer in peers {
        let (id, address) = peer.split_once('=').ok_or("a peer is ID=ADDRESS")?;
        config.peers.insert(id.parse()?, address.parse()?);
    }
    let mut options = node::Options::default();
    options.relays = relays.parse()?;
    options.shards = shards.parse()?;
    Ok(node::run_with(config, options)?)
}

/// Replaces this process with an etcd member. Returns only if etcd cannot be started.
pub(crate) fn serve_etcd(arguments: &[String]) -> Result<()> {
    prctl::set_pdeathsig(Signal::SIGKILL)?;
    Err(Command::new("etcd").args(arguments).exec().into())
}

/// Returns the version of etcd on this machine, or `None` if it is not installed.
pub(crate) fn etcd_version() -> Option<String> {
    let output = Command::new("etcd").arg("--version").stdin(Stdio::null()).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    text.lines().next()?.rsplit(' ').next().map(str::to_owned)
}
