//! Runs the commands of a system's own faults, and gives a node the state of a new machine.

use super::NodeControl;
use crate::Deployment;
use faults::{BoxFuture, CommandCall, CommandStep, Commands, EnvironmentError};
use history::NodeId;
use records::Observed;
use records::values::duration;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;
use workloads::ServerFault;

/// The pause between two attempts of a command.
const PAUSE: Duration = Duration::from_millis(200);
/// How long a built-in system may take for its maintenance.
const MAINTENANCE_LIMIT: Duration = Duration::from_secs(10);
/// The random stream for the arguments of that maintenance.
const ARGUMENT_STREAM: u64 = 40;

impl Deployment {
    /// Carries out a step of a fault that a built-in system defines. `Inject` asks the node for a
    /// maintenance operation, and returns its answer. Later steps only return that answer again.
    async fn maintain(&self, node: NodeId, call: CommandCall) -> Result<String, EnvironmentError> {
        if call.step != CommandStep::Inject {
            return Ok(call.injected);
        }
        let failed =
            |why: &str| EnvironmentError(format!("`{}` for {node} failed: {why}", call.class));
        let address = self.address(node).ok_or_else(|| failed("it is down"))?;
        let mut probe = self.probe(address);
        let arguments = faults::Random::new(call.seed, ARGUMENT_STREAM);
        // The wait ends with the node, because after a power loss the connection stays silent.
        let ended = async {
            while self.address(node).is_some() {
                tokio::time::sleep(PAUSE).await;
            }
        };
        tokio::select! {
            done = probe.maintain(&call.class, arguments, MAINTENANCE_LIMIT) => done.map_err(|why| failed(&why)),
            () = ended => Err(failed("it has ended")),
        }
    }

    /// Runs a command until it succeeds, its time is up, or `is_cancelled` returns true. `inject` gets one attempt, because
    /// it need not be safe to repeat.
    ///
    /// Returns what the command printed, or an empty text if the system has no such command. Passes the error of each
    /// attempt to `failed`, unless the attempt before it had the same.
    fn run_command(
        &self,
        node: NodeId,
        call: &CommandCall,
        leader: Option<NodeId>,
        is_cancelled: &dyn Fn() -> bool,
        failed: &dyn Fn(String),
    ) -> Result<String, String> {
        let Some(lifecycle) = self.tested_system().lifecycle() else { return Ok(String::new()) };
        let Some(limit) = lifecycle.limit_of(call) else { return Ok(String::new()) };
        let spec = self.inner.spec(node).map_err(|error| error.to_string())?;

        let deadline = Instant::now() + limit;
        let is_over = || is_cancelled() || Instant::now() >= deadline;
        let describe = |how: &str| format!("`{}` for {node} {how}", call.step.name());
        let mut last_failure = None;
        for attempt in 0.. {
            let peer = self.peer_of(node, leader, attempt).and_then(|peer| spec.peers.get(&peer));
            let peer: Option<IpAddr> = peer.map(std::net::SocketAddr::ip);
            match self
                .launcher()
                .abilities()
                .commands
                .run_fault_command(lifecycle, &spec, call, peer, &is_over)
            {
                Ok(Some(printed)) => return Ok(printed),
                // The attempt was cancelled, or its time ran out.
                Ok(None) => break,
                Err(how) if last_failure.as_ref() == Some(&how) => {}
                Err(how) => {
                    failed(describe(&how));
                    last_failure = Some(how);
                }
            }

            if call.step == CommandStep::Inject || Instant::now() + PAUSE >= deadline {
                break;
            }
            std::thread::sleep(PAUSE);
        }

        let how =
            last_failure.unwrap_or_else(|| format!("did not end within {}", duration::text(limit)));
        Err(describe(&how))
    }

    /// Returns another running node of the same kind: the leader first, and the others in turn for later attempts.
    fn peer_of(&self, node: NodeId, leader: Option<NodeId>, attempt: usize) -> Option<NodeId> {
        let mut peers = self.live();
        // A peer that may exit has been told to leave or to stop.
        peers.retain(|peer| *peer != node && !self.inner.process_log.lock().may_exit(*peer));
        let mut kinds =
            self.tested_system().profile().nodes.kinds.iter().map(|profile| &profile.kind.nodes);
        if let Some(own) = kinds.find(|nodes| nodes.contains(&node)) {
            peers.retain(|peer| own.contains(peer));
        }
        peers.sort_by_key(|peer| Some(*peer) != leader);
        peers.get(attempt.checked_rem(peers.len())?).copied()
    }
}

impl Commands for NodeControl {
    /// Runs a step of a system's own fault on `node`. Dropping the future cancels the command.
    fn run(
        &self,
        node: NodeId,
        call: CommandCall,
    ) -> BoxFuture<'_, Result<String, EnvironmentError>> {
        let is_built_in = self.deployment.tested_system().lifecycle().is_none();
        if is_built_in {
            return Box::pin(self.deployment.maintain(node, call));
        }

        let kind = self.kinds.iter().find(|kind| kind.nodes.contains(&node));
        let leader = match kind {
            Some(kind) => self.leaders.leader_of(kind),
            None => self.leaders.leader(),
        };

        // The future owns `waiting`, so the blocking thread sees when the future is dropped.
        let waiting = Arc::new(());
        let caller = Arc::downgrade(&waiting);
        let (sender, mut errors) = mpsc::unbounded_channel();
        let result = self.run_blocking(move |deployment| {
            let is_cancelled = || caller.strong_count() == 0;
            let failed = |error| drop(sender.send(error));
            Ok(deployment.run_command(node, &call, leader, &is_cancelled, &failed))
        });

        // A receipt has at most the error of the last attempt, and does not say when that was.
        let record_errors = async move {
            while let Some(error) = errors.recv().await {
                if ServerFault::find(&error).is_some() {
                    self.journal.record(Observed::CommandFailed { node: Some(node), error });
                }
            }
        };
        Box::pin(async move {
            let _waiting = waiting;
            let (result, ()) = tokio::join!(result, record_errors);
            result?.map_err(EnvironmentError)
        })
    }

    fn permit_exit(&self, node: NodeId, is_permitted: bool) {
        self.deployment.inner.process_log.lock().permit_exit(node, is_permitted);
    }

    fn wipe(&self, node: NodeId) -> BoxFuture<'_, Result<bool, EnvironmentError>> {
        self.run_blocking(move |deployment| {
            let is_durable = deployment.tested_system().profile().faults.opens_with_outage;
            let is_running = deployment.inner.process_log.lock().pid(node).is_some();
            Ok(is_running || deployment.inner.wipe(node)? || !is_durable)
        })
    }

    fn renew(&self, node: NodeId) -> BoxFuture<'_, Result<bool, EnvironmentError>> {
        self.run_blocking(move |deployment| {
            let inner = &deployment.inner;
            if inner.process_log.lock().pid(node).is_some() {
                return Ok(false);
            }
            inner.wipe(node).and_then(|_| inner.prepare_again(node)).map(|()| true)
        })
    }
}
