//! The nodes of this host: a local launcher, and this host's part of the packet network.

use super::output::{Outbox, Tails};
use super::{Reply, launched, reply, value};
use crate::hosts::archive;
use crate::hosts::protocol::{
    self, Audited, FromAgent, NodeRequest, Orders, PortableSpec, Refusal,
};
use crate::launcher::{
    FileKind, Inspection, LaunchError, Launcher, LocalLauncher, NodeDisks, ProcessExit,
    assertion_file, create_machines,
};
use crate::supervisor::{Mounts, Supervisor};
use crate::traffic::hosts::open_node_ports;
use crate::traffic::{Forwarders, is_listening_in};
use crate::{DeployError, NodePaths, NodeProcess, assertions};
use history::NodeId;
use mechanisms::packets::PacketNetwork;
use parking_lot::Mutex;
use records::RunFolder;
use records::values::secrets::Secrets;
use std::collections::BTreeMap;
use std::error::Error;
use std::io;
use std::net::UdpSocket;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use systems::{NodeSpec, System};

pub(super) struct Nodes {
    system: &'static dyn System,
    folder: RunFolder,
    paths: BTreeMap<NodeId, NodePaths>,
    launcher: LocalLauncher,
    pub(super) network: PacketNetwork,
    ports: Forwarders,
    outbox: Arc<Outbox>,
    tails: Arc<Tails>,
    /// The last process of each node.
    started: Mutex<BTreeMap<NodeId, i32>>,
    /// Runs the probe programs.
    runtime: tokio::runtime::Runtime,
}

impl Nodes {
    /// Creates everything that the nodes need. None of them runs yet.
    pub(super) fn deploy(
        system: &'static dyn System,
        orders: Orders,
        socket: UdpSocket,
        folder: &RunFolder,
        outbox: &Arc<Outbox>,
    ) -> Result<Self, Box<dyn Error>> {
        let Orders { layout, part, has_disks, secrets } = orders;
        let network = PacketNetwork::start_part(&layout, part, socket)?;

        let mut paths = BTreeMap::new();
        for node in network.namespaces().nodes() {
            folder.create_node(node)?;
            paths.insert(node, NodePaths::of(folder, node)?);
        }
        create_machines(network.namespaces(), system, &paths);

        let files = paths
            .iter()
            .map(|(&node, paths)| (node, paths.log.clone(), assertion_file(system, &paths.data)));
        let tails = Tails::start(files, Arc::clone(outbox))?;

        Secrets::new(secrets).make_known();
        let is_embedded = false;
        let supervisor = Supervisor::start_own(is_embedded, has_disks.then_some(Mounts::Private))?;
        let launcher = LocalLauncher::new(supervisor, system, &paths)?;
        launcher.attach_disks(network.namespaces())?;

        let followed = Arc::clone(&tails);
        let harness = Arc::clone(outbox);
        launcher.on_exit(Box::new(move |ProcessExit { node, pid, status }| {
            let exited = FromAgent::Exited { node, pid, status };
            // If the harness is gone, the main thread notices that too.
            let _ = followed.send_last_lines(node).and_then(|()| harness.send(&exited, &[]));
        }));

        Ok(Self {
            system,
            folder: folder.clone(),
            paths,
            launcher,
            ports: open_node_ports(network.namespaces(), system.profile())?,
            network,
            outbox: Arc::clone(outbox),
            tails,
            started: Mutex::default(),
            runtime: tokio::runtime::Builder::new_multi_thread()
                .worker_threads(1)
                .enable_all()
                .build()?,
        })
    }

    /// Carries out a request about one node of this host. A command that it runs ends early once `is_cancelled`
    /// holds.
    pub(super) fn handle(
        &self,
        node: NodeId,
        request: NodeRequest,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Reply {
        let missing = |what: &str| Refusal::Refused(format!("{node} has no {what} on its host"));
        let paths = self.paths.get(&node).ok_or_else(|| missing("place"))?;
        let launcher = &self.launcher;
        let system = self.system;
        let disks = self.disks();

        let lifecycle = || system.lifecycle().ok_or_else(|| missing("system file"));
        let clocks = || launcher.abilities().clocks.ok_or_else(|| missing("clocks of its own"));
        let probe_address = self.ports.probes.get(&node).copied().ok_or_else(|| missing("probe"));
        let process = |pid| NodeProcess { node, pid };
        let spec = |spec| self.spec(node, paths, spec);

        match request {
            NodeRequest::WriteFiles { spec: given, in_data } => reply(
                launcher.abilities().commands.write_files(lifecycle()?, &spec(given), in_data),
            ),
            NodeRequest::WriteCertificates(given, files) => reply(
                launcher.abilities().commands.write_certificates(lifecycle()?, &spec(given), files),
            ),
            NodeRequest::Start(given, step) => {
                let pid = launcher.start(system, &spec(given), step);
                launched(pid.inspect(|pid| _ = self.started.lock().insert(node, *pid)))
            }
            NodeRequest::AwaitReady(pid, limit) => {
                launched(launcher.await_ready(process(pid), limit))
            }
            NodeRequest::RunReadyCommand(given) => {
                value(launcher.abilities().commands.run_ready_command(
                    lifecycle()?,
                    &spec(given),
                    is_cancelled,
                ))
            }
            NodeRequest::RunFaultCommand(given, call, peer) => {
                value(launcher.abilities().commands.run_fault_command(
                    lifecycle()?,
                    &spec(given),
                    &call,
                    peer,
                    is_cancelled,
                ))
            }
            NodeRequest::IsListening(at) => {
                value(is_listening_in(self.network.namespaces(), node, at))
            }
            NodeRequest::Status(given) => {
                let mut probe = system.probe(Some(&spec(given)), probe_address?);
                reply(self.runtime.block_on(probe.status(Duration::ZERO)))
            }
            NodeRequest::ReplicaState(given) => {
                let mut probe = system.probe(Some(&spec(given)), probe_address?);
                reply(self.runtime.block_on(probe.state(Duration::ZERO)))
            }
            NodeRequest::PrepareStop(given, pid, limit) => {
                system.stop(&spec(given), probe_address?, pid, limit);
                value(system.lifecycle().and_then(|lifecycle| lifecycle.failed_stop.lock().take()))
            }
            NodeRequest::Signal(signal) => launched(launcher.signal(node, signal)),
            NodeRequest::State(pid) => value(launcher.state(process(pid))),
            NodeRequest::AwaitPaused(pid, is_paused, limit) => {
                reply(launcher.await_paused(process(pid), is_paused, limit))
            }
            NodeRequest::Throttle(share) => launched(launcher.throttle(node, share)),
            NodeRequest::Usage(pid) => value(launcher.usage(process(pid))),
            NodeRequest::Disk(order) => reply(disks.request(node, order)),
            NodeRequest::WatchDisk(command) => reply(disks.watch(node, command)),
            NodeRequest::Flip(seed) => reply(disks.flip(node, seed)),
            NodeRequest::Truncate(seed) => reply(disks.truncate(node, seed)),
            NodeRequest::FlipBack => reply(disks.flip_back(node)),
            NodeRequest::Wipe => reply(disks.wipe(node)),
            NodeRequest::SetClock(skew) => reply(clocks()?.set(node, skew)),
            NodeRequest::ReadClock => reply(clocks()?.reading(node)),
            NodeRequest::HasFixedTimers => reply(clocks()?.has_fixed_timers(node)),
            NodeRequest::SendFiles(kind) => reply(self.send_files(node, paths, kind)),
        }
    }

    pub(super) fn disks(&self) -> &dyn NodeDisks {
        &self.launcher.disks
    }

    /// Audits the sockets of the nodes that still run.
    pub(super) fn audit(&self) -> Reply {
        let exit = |node, pid| self.launcher.await_exit(NodeProcess { node, pid }, Duration::ZERO);
        // `exit` does not wait, so a timeout means that the process still runs.
        let running = || {
            let mut started = self.started.lock().clone();
            started
                .retain(|node, pid| matches!(exit(*node, *pid), Err(LaunchError::Timeout { .. })));
            started
        };
        // No process has the ID 0, so this only asks whether the supervisor, and with it every node, is gone.
        if let Err(gone @ LaunchError::Gone(_)) = exit(NodeId(0), 0) {
            return Err(Refusal::Broken(gone.to_string()));
        }
        match self.launcher.audit(&running, Some(self.network.namespaces())) {
            Ok(sockets) => value(Audited::Ok(sockets)),
            Err(DeployError::Bypassed(leaks)) => value(Audited::Err(leaks)),
            Err(DeployError::Unaudited(why)) => Err(Refusal::Refused(why)),
            Err(other) => Err(Refusal::Refused(other.to_string())),
        }
    }

    /// Ends all nodes, and sends the rest of their output.
    pub(super) fn close(&self) -> Result<(), Box<dyn Error>> {
        let closed = self.launcher.close();
        self.tails.send_rest()?;
        Ok(closed?)
    }

    fn spec(&self, node: NodeId, paths: &NodePaths, given: PortableSpec) -> NodeSpec {
        let PortableSpec { incarnation, addresses, peers, settings } = given;
        let data = paths.data.clone();
        let bug_counters = paths.marks.clone();
        let host = self.network.namespaces().handle(node);
        NodeSpec { node, incarnation, addresses, peers, data, bug_counters, settings, host }
    }

    /// Sends an archive of a node's files of this kind. The log and the assertions were sent while they grew.
    fn send_files(&self, node: NodeId, paths: &NodePaths, kind: FileKind) -> io::Result<()> {
        let ring = self.folder.node_ring(node);
        let assertions = assertions::files(assertion_file(self.system, &paths.data));
        let is_wanted = |path: &Path| {
            let is_data = path.starts_with(&paths.data) || path.starts_with(&ring);
            is_data == (kind == FileKind::Data)
                && path != paths.log
                && !assertions.iter().any(|file| file == path)
        };
        let out = protocol::chunks(|bytes| self.outbox.send(&FromAgent::Archive, bytes));
        archive::pack_folder(&self.folder.node(node), is_wanted, out)
    }
}
