//! Waits until nodes with fixed addresses are ready.
//!
//! Such a node is ready once its ports are open, unless its file names one port or a command. All nodes are awaited at
//! the same time, because a node may need its peers to become ready, and because the node that dies is the one to
//! report.

use super::{OnWait, not_ready_in};
use crate::launcher::{LaunchError, ReadyCheck};
use crate::{DeployError, Inner, NodeProcess};
use history::NodeId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;
use systems::{Lifecycle, NodeAddresses, NodeSpec};
use tokio::time::Instant;

/// How often to check whether a node is listening.
const PORT_PAUSE: Duration = Duration::from_millis(10);
/// The shortest and the longest pause between two runs of a node's `ready` command. Within these, the pause is as long
/// as the last run, so that a heavy command leaves the processor to the starting nodes.
const COMMAND_PAUSES: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(1));
/// How often to report what the start is waiting for, and to look for ready nodes that have died.
const REPORT_INTERVAL: Duration = Duration::from_millis(100);

/// How to see whether a node is ready.
enum Readiness<'a> {
    /// These ports are open. Each has a note on what it is for.
    Ports(Vec<(SocketAddr, &'static str)>),
    /// The `ready` command of this node succeeds.
    Command(&'a Lifecycle, Box<NodeSpec>),
}

/// What each node that is not ready yet still lacks.
type Missing = Mutex<BTreeMap<NodeId, String>>;

impl Inner {
    /// Waits until all nodes are ready, or one of them has ended.
    pub(super) fn connect_all(
        &self,
        processes: &[NodeProcess],
        deadline: Instant,
        on_wait: OnWait<'_>,
    ) -> Result<(), DeployError> {
        // For each node that is not ready yet, a text that says what it still lacks.
        let missing = processes.iter().map(|process| (process.node, String::new()));
        let missing = &Mutex::new(BTreeMap::from_iter(missing));
        let is_abandoned = AtomicBool::new(false);
        let is_over = &|| is_abandoned.load(Ordering::Relaxed) || Instant::now() >= deadline;
        let (sender, results) = mpsc::channel();

        std::thread::scope(|scope| {
            for &process in processes {
                let sender = sender.clone();
                scope.spawn(move || {
                    let note = |what| drop(missing.lock().insert(process.node, what));
                    let result = self.connect_fixed(process, self.ready_limit(), is_over, &note);
                    // The receiver outlives this thread.
                    let _ = sender.send((process, result));
                });
            }

            let result = self.collect(&results, missing, on_wait);
            is_abandoned.store(true, Ordering::Relaxed);
            result
        })
    }

    /// Waits for the result of each node in `missing`, and meanwhile tells `on_wait` what the nodes still lack.
    ///
    /// Fails at once if a node exits or panics. If nodes were only late, returns the error of the lowest of them at the end.
    fn collect(
        &self,
        results: &Receiver<(NodeProcess, Result<(), DeployError>)>,
        missing: &Missing,
        on_wait: OnWait<'_>,
    ) -> Result<(), DeployError> {
        let mut ready = Vec::new();
        let mut late = BTreeMap::new();
        let mut searched = Instant::now();
        while !missing.lock().is_empty() {
            let Ok((process, result)) = results.recv_timeout(REPORT_INTERVAL) else {
                self.check_still_running(&ready)?;
                self.check_panics(self.settings.nodes.keys().copied(), &mut searched)?;
                on_wait(describe(&missing.lock()));
                continue;
            };

            missing.lock().remove(&process.node);
            match result {
                Ok(()) => ready.push(process),
                Err(error) if self.has_ended(process) => return Err(error),
                Err(error) => {
                    late.insert(process.node, error);
                }
            }
        }

        match late.into_values().next() {
            Some(error) => Err(error),
            None => Ok(()),
        }
    }

    /// Fails if a node that was `ready` has exited since.
    fn check_still_running(&self, ready: &[NodeProcess]) -> Result<(), DeployError> {
        for process in ready {
            if let Ok(status) = self.launcher.await_exit(*process, Duration::ZERO) {
                let reason = format!("exited while other nodes were starting ({status})");
                return Err(self.not_ready(process.node, reason));
            }
        }
        Ok(())
    }

    /// Waits until one node is ready or `is_over` returns true, and then lets traffic reach the node. `limit` only
    /// appears in the error. `on_missing` is told what the node still lacks.
    pub(super) fn connect_fixed(
        &self,
        process: NodeProcess,
        limit: Duration,
        is_over: &dyn Fn() -> bool,
        on_missing: &dyn Fn(String),
    ) -> Result<(), DeployError> {
        let node = process.node;
        let own = self.traffic.fixed_addresses(node).ok_or(DeployError::NoSuchNode(node))?.own;
        tracing::debug!(%node, pid = process.pid, ?own, "waiting until a node is ready");
        let readiness = self.readiness(node, own)?;

        let mut missing = "its `ready` command did not end".to_owned();
        let mut searched = Instant::now();
        loop {
            let began = Instant::now();
            let pause = match &readiness {
                Readiness::Ports(ports) => {
                    let Some(closed) = self.closed_ports(node, ports) else { break };
                    missing = closed;
                    PORT_PAUSE
                }
                Readiness::Command(lifecycle, spec) => {
                    let is_over = || is_over() || self.has_ended(process);
                    match self
                        .launcher
                        .abilities()
                        .commands
                        .run_ready_command(lifecycle, spec, &is_over)
                    {
                        ReadyCheck::Passed => break,
                        ReadyCheck::Cancelled => {}
                        ReadyCheck::Failed(how) => missing = format!("its `ready` command {how}"),
                        ReadyCheck::Hopeless(how) => {
                            let reason = format!("cannot become ready: its `ready` command {how}");
                            return Err(self.not_ready(node, reason));
                        }
                    }
                    let (shortest, longest) = COMMAND_PAUSES;
                    began.elapsed().clamp(shortest, longest)
                }
            };

            on_missing(missing.clone());
            self.check_panics([node], &mut searched)?;
            // The wait for an exit is also the pause between two checks.
            let reason = match self.launcher.await_exit(process, pause) {
                Ok(status) if matches!(readiness, Readiness::Ports(_)) => {
                    format!("exited before it listened ({status})")
                }
                Ok(status) => format!("exited before it was ready ({status})"),
                Err(LaunchError::Timeout { .. }) if !is_over() => continue,
                Err(LaunchError::Timeout { .. }) => {
                    return Err(self.too_late(node, limit, &missing));
                }
                Err(error) => return Err(error.into()),
            };
            return Err(self.not_ready(node, reason));
        }

        self.admit(process, own)
    }

    /// Chooses what shows that a node is ready: its `ready` command or port, or else its ports for peers and clients.
    fn readiness(&self, node: NodeId, own: NodeAddresses) -> Result<Readiness<'_>, DeployError> {
        let lifecycle = self.settings.system.lifecycle();
        let spec = self.spec(node)?;
        if let Some(lifecycle) = lifecycle
            && lifecycle.ready_command(&spec).is_some()
        {
            return Ok(Readiness::Command(lifecycle, Box::new(spec)));
        }
        let profile = &self.settings.system.profile().nodes;
        let ready_port = lifecycle.and_then(|lifecycle| lifecycle.ready_port(&spec));
        let ports = match ready_port {
            Some(port) => vec![(SocketAddr::new(own.client.ip(), port), "`ready`")],
            None if profile.is_port_unknown => Vec::new(),
            None if profile.ports(node).client.is_none() => {
                let has_peer_port = own.peer.port() != 0;
                if has_peer_port { vec![(own.peer, "for peers")] } else { Vec::new() }
            }
            None if own.peer == own.client => vec![(own.client, "for clients")],
            None => vec![(own.peer, "for peers"), (own.client, "for clients")],
        };
        Ok(Readiness::Ports(ports))
    }

    /// Says which of the ports are closed. `None` if all are open.
    fn closed_ports(&self, node: NodeId, ports: &[(SocketAddr, &str)]) -> Option<String> {
        let closed = ports.iter().filter(|(at, _)| !self.traffic.is_listening(node, *at));
        let closed: Vec<String> = closed.map(|(at, note)| format!("{at} ({note})")).collect();
        (!closed.is_empty()).then(|| format!("nothing is listening at {}", closed.join(" and ")))
    }

    fn too_late(&self, node: NodeId, limit: Duration, missing: &str) -> DeployError {
        let mut error = self.not_ready(node, format!("{}: {missing}", not_ready_in(limit)));
        if let (DeployError::NotReady { advice, .. }, Some(_)) =
            (&mut error, self.settings.system.lifecycle())
        {
            advice.get_or_insert_with(|| {
                "`ready` in the system's file says when a node is ready, and `start_limit` how long that may take".to_owned()
            });
        }
        error
    }

    pub(super) fn has_ended(&self, process: NodeProcess) -> bool {
        !matches!(
            self.launcher.await_exit(process, Duration::ZERO),
            Err(LaunchError::Timeout { .. })
        )
    }
}

/// Names the nodes that are awaited, and what the first of them lacks.
fn describe(missing: &BTreeMap<NodeId, String>) -> String {
    let nodes: Vec<String> = missing.keys().map(NodeId::to_string).collect();
    let first = missing.values().find(|what| !what.is_empty());
    format!("for {}{}", nodes.join(" "), first.map_or(String::new(), |what| format!(": {what}")))
}
