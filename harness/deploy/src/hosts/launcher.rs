//! The launcher of nodes on other hosts. Each method asks the agent of a node's host, which calls its local launcher.

use super::connection::{CALL_LIMIT, TRANSFER_LIMIT};
use super::fleet::{Fleet, Host};
use super::paths;
use super::protocol::{Audited, NodeRequest, PortableSpec, Request};
use crate::launcher::{
    Abilities, ExitHook, ExitStatus, Fetcher, FileKind, Hosts, Inspection, LaunchError, LaunchStep,
    Launcher, NodeCommands, NodeDisks, NodeSignal, ReadyCheck,
};
use crate::{DeployError, DeploySettings, HostRecord, NodeProcess};
use faults::clock::{ClockReading, Skew};
use faults::disk::{DiskCommand, DiskReply, FlippedBit, Sightings, TruncatedFile, WatchCommand};
use faults::{Clocks, CommandCall, CpuShare, EnvironmentError, ProcessState, ProcessUsage};
use history::NodeId;
use mechanisms::netns::Namespaces;
use mechanisms::packets::PacketNetwork;
use recording::stall::Stalls;
use records::values::exit::Failure;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use systems::{Lifecycle, NodeFile, NodeSpec, NodeStatus, Probe, ReplicaState, System};
use tokio::sync::watch;
use workloads::BoxFuture;

pub(super) struct HostLauncher {
    fleet: Arc<Fleet>,
    network: Arc<PacketNetwork>,
    has_disks: bool,
}

impl HostLauncher {
    pub(super) fn new(
        fleet: Arc<Fleet>,
        network: Arc<PacketNetwork>,
        settings: &DeploySettings,
    ) -> Self {
        Self { fleet, network, has_disks: settings.has_disks }
    }

    fn ask<T: DeserializeOwned>(&self, node: NodeId, request: NodeRequest) -> Result<T, String> {
        self.fleet.ask(node, request).map_err(|error| error.to_string())
    }

    /// Sends a request that lets the agent wait for up to `limit`.
    fn ask_slowly<T: DeserializeOwned>(
        &self,
        node: NodeId,
        request: NodeRequest,
        limit: Duration,
    ) -> Result<T, LaunchError> {
        self.fleet.begin(node, request)?.wait(limit + CALL_LIMIT)
    }
}

impl Launcher for HostLauncher {
    fn on_exit(&self, hook: ExitHook) {
        self.fleet.on_exit.get_or_init(|| hook);
    }

    fn start(&self, _: &dyn System, spec: &NodeSpec, step: LaunchStep) -> Result<i32, LaunchError> {
        self.fleet.ask(spec.node, NodeRequest::Start(spec.into(), step))
    }

    fn await_ready(&self, process: NodeProcess, limit: Duration) -> Result<String, LaunchError> {
        self.ask_slowly(process.node, NodeRequest::AwaitReady(process.pid, limit), limit)
    }

    fn signal(&self, node: NodeId, signal: NodeSignal) -> Result<i32, LaunchError> {
        self.fleet.ask(node, NodeRequest::Signal(signal))
    }

    fn state(&self, process: NodeProcess) -> ProcessState {
        self.fleet.ask(process.node, NodeRequest::State(process.pid)).unwrap_or(ProcessState::Gone)
    }

    fn await_paused(
        &self,
        process: NodeProcess,
        is_paused: bool,
        limit: Duration,
    ) -> Result<(), String> {
        let request = NodeRequest::AwaitPaused(process.pid, is_paused, limit);
        self.ask_slowly(process.node, request, limit).map_err(|error| error.to_string())
    }

    fn await_exit(&self, process: NodeProcess, limit: Duration) -> Result<ExitStatus, LaunchError> {
        self.fleet.await_exit(process, limit)
    }

    fn throttle(&self, node: NodeId, share: CpuShare) -> Result<(), LaunchError> {
        self.fleet.ask(node, NodeRequest::Throttle(share))
    }

    fn usage(&self, process: NodeProcess) -> Option<ProcessUsage> {
        self.fleet.ask(process.node, NodeRequest::Usage(process.pid)).ok()?
    }

    fn close(&self) -> Result<(), DeployError> {
        Ok(self.fleet.close()?)
    }

    fn leave(&self) {
        self.fleet.leave();
    }

    fn abilities(&self) -> Abilities<'_> {
        Abilities {
            commands: self,
            hosts: Some(self),
            inspection: Some(self),
            disks: Some(self),
            clocks: Some(self),
            ..Abilities::NONE
        }
    }
}

impl NodeCommands for HostLauncher {
    fn write_files(&self, _: &Lifecycle, spec: &NodeSpec, in_data: bool) -> Result<(), String> {
        self.ask(spec.node, NodeRequest::WriteFiles { spec: spec.into(), in_data })
    }

    fn write_certificates(
        &self,
        _: &Lifecycle,
        spec: &NodeSpec,
        files: Vec<NodeFile>,
    ) -> Result<(), String> {
        self.ask(spec.node, NodeRequest::WriteCertificates(spec.into(), files))
    }

    fn run_ready_command(
        &self,
        _: &Lifecycle,
        spec: &NodeSpec,
        is_over: &dyn Fn() -> bool,
    ) -> ReadyCheck {
        let call = self.fleet.begin(spec.node, NodeRequest::RunReadyCommand(spec.into()));
        let checked =
            call.and_then(|call| call.wait_unless(is_over).unwrap_or(Ok(ReadyCheck::Cancelled)));
        checked.unwrap_or_else(|error| ReadyCheck::Hopeless(format!("cannot be run: {error}")))
    }

    fn run_fault_command(
        &self,
        _: &Lifecycle,
        spec: &NodeSpec,
        call: &CommandCall,
        peer: Option<IpAddr>,
        is_over: &dyn Fn() -> bool,
    ) -> Result<Option<String>, String> {
        let request = NodeRequest::RunFaultCommand(spec.into(), call.clone(), peer);
        let begun = self.fleet.begin(spec.node, request);
        // The outer result is that of the call, and the inner result that of the command. A cancelled
        // call counts as a cancelled command, which is `Ok(None)`.
        let result = begun.and_then(|begun| begun.wait_unless(is_over).unwrap_or(Ok(Ok(None))));
        result.unwrap_or_else(|error| Err(format!("cannot be run: {error}")))
    }

    fn probe(
        &self,
        system: &dyn System,
        spec: Option<&NodeSpec>,
        address: SocketAddr,
    ) -> Box<dyn Probe> {
        match spec.filter(|spec| system.profile().nodes.is_probed_by_program(spec.node)) {
            Some(spec) => Box::new(HostProbe {
                fleet: Arc::clone(&self.fleet),
                node: spec.node,
                spec: spec.into(),
            }),
            None => system.probe(spec, address),
        }
    }

    fn prepare_stop(
        &self,
        system: &dyn System,
        spec: &NodeSpec,
        _: SocketAddr,
        pid: i32,
        limit: Duration,
    ) {
        let request = NodeRequest::PrepareStop(spec.into(), pid, limit);
        // If the host does not answer, the SIGTERM that follows fails too.
        if let Ok(Some(warning)) = self.ask_slowly(spec.node, request, limit)
            && let Some(lifecycle) = system.lifecycle()
        {
            lifecycle.failed_stop.lock().get_or_insert(warning);
        }
    }
}

impl Hosts for HostLauncher {
    fn fetcher(&self, kind: FileKind) -> Option<Fetcher> {
        let fleet = Arc::clone(&self.fleet);
        Some(Box::new(move || fleet.fetch(kind)))
    }

    fn records(&self) -> Vec<HostRecord> {
        self.fleet.hosts.iter().map(Host::record).collect()
    }

    fn round_trip(&self) -> Duration {
        let round_trip = |host: &Host| host.connection.clock.lock().round_trip();
        self.fleet.hosts.iter().map(round_trip).max().unwrap_or_default()
    }

    fn take_stalls(&self) -> (Stalls, Duration) {
        let stalls = self.fleet.hosts.iter().map(|host| host.connection.take_stalls());
        let worst = stalls.reduce(|(stalls_a, delay_a), (stalls_b, delay_b)| {
            (stalls_a.worst(stalls_b), delay_a.max(delay_b))
        });
        worst.unwrap_or_default()
    }

    fn loss(&self) -> watch::Receiver<Option<Failure>> {
        self.fleet.loss.subscribe()
    }
}

impl Inspection for HostLauncher {
    /// A successful audit also proves that no host had been lost before it.
    fn audit(
        &self,
        _: &dyn Fn() -> BTreeMap<NodeId, i32>,
        _: Option<&Namespaces>,
    ) -> Result<usize, DeployError> {
        paths::confirm(&self.fleet, &self.network)
            .map_err(|failure| DeployError::Unaudited(failure.message))?;
        let audits = self.fleet.ask_all::<Audited>(|_| Request::Audit);
        let audits = audits.map_err(|error| DeployError::Unaudited(error.to_string()))?;
        audits.into_iter().sum::<Audited>().map_err(DeployError::Bypassed)
    }
}

impl NodeDisks for HostLauncher {
    fn are_mounted(&self) -> bool {
        self.has_disks
    }

    fn request(&self, node: NodeId, order: DiskCommand) -> Result<DiskReply, String> {
        self.ask(node, NodeRequest::Disk(order))
    }

    fn watch(&self, node: NodeId, command: WatchCommand) -> Result<Sightings, String> {
        self.ask(node, NodeRequest::WatchDisk(command))
    }

    fn release(&self) {
        let _ = self.fleet.ask_all::<()>(|_| Request::ReleaseDisks);
    }

    fn write_back(&self) -> Result<(), String> {
        self.fleet
            .ask_all_within::<()>(TRANSFER_LIMIT, |_| Request::WriteBackDisks)
            .map(drop)
            .map_err(|error| error.to_string())
    }

    fn flip(&self, node: NodeId, seed: u64) -> io::Result<Option<FlippedBit>> {
        self.fleet.ask(node, NodeRequest::Flip(seed)).map_err(io::Error::other)
    }

    fn truncate(&self, node: NodeId, seed: u64) -> io::Result<Option<TruncatedFile>> {
        self.fleet.ask(node, NodeRequest::Truncate(seed)).map_err(io::Error::other)
    }

    fn flip_back(&self, node: NodeId) -> io::Result<bool> {
        self.fleet.ask(node, NodeRequest::FlipBack).map_err(io::Error::other)
    }

    fn wipe(&self, node: NodeId) -> io::Result<bool> {
        self.fleet.ask(node, NodeRequest::Wipe).map_err(io::Error::other)
    }
}

impl Clocks for HostLauncher {
    fn set(&self, node: NodeId, skew: Skew) -> Result<(), EnvironmentError> {
        self.ask(node, NodeRequest::SetClock(skew)).map_err(EnvironmentError)
    }

    fn reading(&self, node: NodeId) -> Result<ClockReading, EnvironmentError> {
        self.ask(node, NodeRequest::ReadClock).map_err(EnvironmentError)
    }

    fn has_fixed_timers(&self, node: NodeId) -> Result<bool, EnvironmentError> {
        self.ask(node, NodeRequest::HasFixedTimers).map_err(EnvironmentError)
    }
}

/// Reads the answers of a probe program that runs beside its node.
struct HostProbe {
    fleet: Arc<Fleet>,
    node: NodeId,
    spec: PortableSpec,
}

impl HostProbe {
    /// Asks the node's agent, without the probe's time limit.
    ///
    /// The agent answers at once, so the limit of a probe would only measure the way to the host.
    fn ask<T: DeserializeOwned + Send + 'static>(
        &self,
        request: NodeRequest,
    ) -> BoxFuture<'_, Result<T, String>> {
        let fleet = Arc::clone(&self.fleet);
        let node = self.node;
        Box::pin(async move {
            let asked = tokio::task::spawn_blocking(move || fleet.ask(node, request)).await;
            asked.map_err(|error| error.to_string())?.map_err(|error| error.to_string())
        })
    }
}

impl Probe for HostProbe {
    fn status<'a>(&'a mut self, _: Duration) -> BoxFuture<'a, Result<NodeStatus, String>> {
        self.ask(NodeRequest::Status(self.spec.clone()))
    }

    fn state<'a>(&'a mut self, _: Duration) -> BoxFuture<'a, Result<Option<ReplicaState>, String>> {
        self.ask(NodeRequest::ReplicaState(self.spec.clone()))
    }
}
