//! The launcher and the network of a simulated cluster. No socket is opened: the port of an address names its node.

use super::cluster::{Cluster, HEARTBEAT};
use super::trace::{Bug, Condition};
use deploy::launcher::{
    Abilities, ExitHook, ExitStatus, Inspection, LaunchError, LaunchStep, Launcher, NodeSignal,
};
use deploy::traffic::Traffic;
use deploy::{DeployError, NodeProcess};
use faults::{
    AppliedPlan, BoxFuture, CpuShare, EnvironmentError, Network, NetworkPlan, ProcessState,
    ProcessUsage,
};
use history::NodeId;
use mechanisms::netns::Namespaces;
use recording::recorder::RunClock;
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use systems::{FixedAddresses, NodeAddresses, NodeSpec, System};
use tokio::time::Instant;

/// Just above the time limit of an audit.
const SLOW_AUDIT_TIME: Duration = Duration::from_secs(16);

fn address(node: NodeId) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, node.0).into()
}

impl Launcher for Cluster {
    fn on_exit(&self, hook: ExitHook) {
        self.lock().exit_hook = Some(Arc::new(hook));
    }

    fn start(&self, _: &dyn System, spec: &NodeSpec, _: LaunchStep) -> Result<i32, LaunchError> {
        let mut state = self.lock();
        if state.behaviour.loses_writes {
            Arc::make_mut(&mut state.data).values.clear();
        }
        let is_broken = state.trace.has(Bug::NeverRestarts, Condition::Down(spec.node));
        let time = if is_broken { Duration::MAX } else { state.behaviour.restart_time };
        let ready_at = Instant::now().checked_add(time);
        let node = state.node(spec.node);
        node.pid += 1;
        node.ready_at = ready_at;
        node.exit = None;
        node.is_paused = false;
        Ok(node.pid)
    }

    fn await_ready(&self, _: NodeProcess, _: Duration) -> Result<String, LaunchError> {
        unreachable!("nodes with fixed addresses write no ready line")
    }

    fn signal(&self, node: NodeId, signal: NodeSignal) -> Result<i32, LaunchError> {
        if self.lock().node(node).exit.is_some() {
            return Err(LaunchError::Refused(format!("{node} is not running")));
        }
        match signal {
            NodeSignal::Kill => self.exit(node, ExitStatus::Signal(libc::SIGKILL)),
            NodeSignal::Terminate => self.exit(node, ExitStatus::Code(0)),
            NodeSignal::Stop => self.lock().node(node).is_paused = true,
            NodeSignal::Continue => self.lock().node(node).is_paused = false,
        }
        self.lock().note_heal();
        Ok(self.lock().node(node).pid)
    }

    fn state(&self, process: NodeProcess) -> ProcessState {
        match self.lock().node(process.node) {
            node if node.exit.is_some() => ProcessState::Gone,
            node if node.is_paused => ProcessState::Stopped,
            _ => ProcessState::Running,
        }
    }

    fn await_paused(&self, _: NodeProcess, _: bool, _: Duration) -> Result<(), String> {
        Ok(())
    }

    fn await_exit(&self, process: NodeProcess, limit: Duration) -> Result<ExitStatus, LaunchError> {
        let exit = || self.lock().node(process.node).exit;
        if exit().is_none() && !limit.is_zero() {
            // Each wait costs two switches between threads.
            RunClock::block_for(limit.max(HEARTBEAT));
        }
        exit().ok_or(LaunchError::Timeout { what: "an exit".to_owned(), limit })
    }

    fn throttle(&self, _: NodeId, _: CpuShare) -> Result<(), LaunchError> {
        Ok(())
    }

    fn usage(&self, _: NodeProcess) -> Option<ProcessUsage> {
        None
    }

    fn close(&self) -> Result<(), DeployError> {
        Ok(())
    }

    fn abilities(&self) -> Abilities<'_> {
        Abilities { inspection: Some(self), ..Abilities::NONE }
    }
}

impl Inspection for Cluster {
    fn audit(
        &self,
        running: &dyn Fn() -> BTreeMap<NodeId, i32>,
        _: Option<&Namespaces>,
    ) -> Result<usize, DeployError> {
        if self.lock().behaviour.slow_audits > 0 {
            self.lock().behaviour.slow_audits -= 1;
            RunClock::block_for(SLOW_AUDIT_TIME);
        }
        Ok(running().len())
    }
}

impl Traffic for Cluster {
    fn peer_address(&self, _: NodeId, to: NodeId) -> Option<SocketAddr> {
        Some(address(to))
    }

    fn client_address(&self, node: NodeId) -> Option<SocketAddr> {
        Some(address(node))
    }

    fn probe_address(&self, node: NodeId, _: NodeAddresses) -> Option<SocketAddr> {
        Some(address(node))
    }

    fn set_upstream(&self, _: NodeId, _: Option<NodeAddresses>) {}

    fn network(&self) -> &dyn Network {
        self
    }

    fn fixed_addresses(&self, node: NodeId) -> Option<FixedAddresses> {
        let known = address(node);
        Some(FixedAddresses { own: NodeAddresses { peer: known, client: known }, known })
    }

    fn is_listening(&self, node: NodeId, _: SocketAddr) -> bool {
        self.lock().node(node).is_listening()
    }
}

impl Network for Cluster {
    /// Under each plan, one byte tries to cross every link that has a rule.
    fn apply(&self, plan: NetworkPlan) -> BoxFuture<'_, Result<AppliedPlan, EnvironmentError>> {
        let mut state = self.lock();
        for (link, rule) in std::mem::replace(&mut state.network, plan).rules {
            let counters = state.applied.counters.entry(link).or_default();
            counters.read_bytes += 1;
            counters.forwarded_bytes += u64::from(!rule.holds());
            counters.slowed += u64::from(rule.is_slow());
        }
        state.applied.epoch += 1;
        state.note_heal();
        Box::pin(std::future::ready(Ok(state.applied.clone())))
    }

    fn release(&self) {
        self.lock().network = NetworkPlan::default();
    }
}
