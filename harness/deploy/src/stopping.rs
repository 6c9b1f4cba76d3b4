//! Stops a deployment: the system prepares its nodes, each node receives a signal, and nodes that
//! have not stopped in time are killed. Afterwards nothing is left running, or the error says what
//! is. A fault stops a single node in the same way.

use super::launcher::{ExitStatus, LaunchError, NodeSignal};
use super::node_process::sighting;
use super::process_log::Intent;
use super::{DeployError, Deployment, Inner, KILL_LIMIT, NodeProcess};
use faults::{ObservedShutdown, ProcessState};
use history::NodeId;
use std::time::{Duration, Instant};

/// How long a node may take at least to shut down, including its `stop` command. It is killed afterwards.
pub(super) const SHUTDOWN_LIMIT: Duration = Duration::from_secs(6);

/// How a deployment ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stopped {
    /// Nodes that did not stop on SIGTERM in time and were killed.
    pub forced: Vec<NodeId>,
}

impl Deployment {
    /// Stops every node, kills those that have not stopped after `grace`, closes the launcher, and checks that nothing is
    /// left. If the system asks for it (`NodeProfile::is_killed_at_the_end`), the nodes are killed at once. Blocks for
    /// up to `grace` plus a few seconds.
    ///
    /// # Errors
    /// Something is still running.
    pub(crate) fn stop_blocking(&self, grace: Duration) -> Result<Stopped, DeployError> {
        self.inner.active_faults.lock().is_stopping = true;
        self.prepare_stop(grace / 2);
        self.inner.stop(grace)
    }

    /// Like `stop_blocking`, but without blocking the caller's runtime.
    ///
    /// # Errors
    /// Something is still running.
    pub async fn stop(&self, grace: Duration) -> Result<Stopped, DeployError> {
        match self.spawn_blocking(move |deployment| deployment.stop_blocking(grace)).await {
            Ok(stopped) => stopped,
            Err(error) => Err(LaunchError::LeftRunning(error.to_string()).into()),
        }
    }

    /// Says in which ways the stops so far have tested less than they seem to.
    pub fn stop_warnings(&self) -> Vec<String> {
        let lifecycle = self.tested_system().lifecycle();
        let mut warnings =
            Vec::from_iter(lifecycle.and_then(|lifecycle| lifecycle.failed_stop.lock().take()));
        let process_log = self.inner.process_log.lock();
        if let Some((node, limit)) = process_log.forced_shutdown {
            warnings.push(format!(
                "{node} did not shut down within {} s and was killed, so that stop was not orderly; let it end at SIGTERM or by a command in `stop`",
                limit.as_secs()
            ));
        }
        if let Some(node) = process_log.unchecked_for_leaks.first() {
            warnings.push(format!(
                "LeakSanitizer could not search {node} for leaks at an exit; it does not work in a traced process, as under a clock fault"
            ));
        }
        warnings
    }

    /// Stops one node while the run goes on, and kills it if it has not ended after `limit`.
    ///
    /// The system may use half of `limit` to prepare a ready node, before the node gets the signal to terminate.
    pub(super) fn shut_down(
        &self,
        node: NodeId,
        limit: Duration,
    ) -> Result<ObservedShutdown, DeployError> {
        let spec = self.inner.spec(node)?;
        let address = self.address(node);
        let pid = self.inner.process_log.lock().record_intent(node, Intent::Shutdown);
        let process = NodeProcess { node, pid: pid.ok_or(DeployError::NotRunning(node))? };

        let deadline = Instant::now() + limit;
        if let Some(address) = address {
            let system = &**self.tested_system();
            self.launcher().abilities().commands.prepare_shutdown(
                system,
                &spec,
                address,
                process.pid,
                limit / 2,
            );
        }

        // A signal fails if the node has just ended.
        let _ = self.inner.signal(node, NodeSignal::Terminate);
        let time_left = deadline.saturating_duration_since(Instant::now());
        let status = self.launcher().await_exit(process, time_left).or_else(|_| {
            // Only a node that was ready is expected to shut down in order, so only that one earns a warning.
            if address.is_some() {
                self.inner.process_log.lock().forced_shutdown.get_or_insert((node, limit));
            }
            let _ = self.inner.signal(node, NodeSignal::Kill);
            self.launcher().await_exit(process, KILL_LIMIT)
        })?;

        self.inner.await_closed_ports(node)?;
        // A shell or a container reports a signal as 128 plus its number.
        let kill_statuses =
            [ExitStatus::Signal(libc::SIGKILL), ExitStatus::Code(128 + libc::SIGKILL)];
        Ok(ObservedShutdown {
            process: sighting(node, process.pid, ProcessState::Gone),
            was_ready: address.is_some(),
            was_killed: kill_statuses.contains(&status),
        })
    }

    /// Lets the system prepare all running nodes for shutdown, in parallel and for at most `limit`
    /// each. A node that exits in the meantime counts as stopped.
    fn prepare_stop(&self, limit: Duration) {
        let system = &**self.tested_system();
        let running = self.inner.process_log.lock().running();
        std::thread::scope(|scope| {
            for (node, pid) in running {
                let (Some(probe_address), Ok(spec)) = (self.address(node), self.inner.spec(node))
                else {
                    continue;
                };
                self.inner.process_log.lock().record_intent(node, Intent::Stop);
                // A paused node cannot answer, so resume it first. The signal may fail if the node
                // has just exited.
                let _ = self.inner.signal(node, NodeSignal::Continue);
                scope.spawn(move || {
                    self.launcher().abilities().commands.prepare_stop(
                        system,
                        &spec,
                        probe_address,
                        pid,
                        limit,
                    )
                });
            }
        });
    }
}

impl Inner {
    /// Signals all nodes, kills those that have not ended after `grace`, and closes the launcher.
    fn stop(&self, grace: Duration) -> Result<Stopped, DeployError> {
        let running = self.process_log.lock().running();
        for (node, _) in &running {
            let (intent, signal) = match self.settings.system.profile().nodes.is_killed_at_the_end {
                true => (Intent::Force, NodeSignal::Kill),
                false => (Intent::Stop, NodeSignal::Terminate),
            };
            self.process_log.lock().record_intent(*node, intent);
            // A paused process handles SIGTERM only after SIGCONT. Both signals may fail if the
            // node has just exited, which the process log records.
            let _ = self.signal(*node, NodeSignal::Continue);
            let _ = self.signal(*node, signal);
        }

        let deadline = Instant::now() + grace;
        let mut forced = Vec::new();
        for (node, pid) in &running {
            let left = deadline.saturating_duration_since(Instant::now());
            if self.launcher.await_exit(NodeProcess { node: *node, pid: *pid }, left).is_err() {
                self.process_log.lock().record_intent(*node, Intent::Force);
                let _ = self.signal(*node, NodeSignal::Kill);
                forced.push(*node);
            }
        }

        for (node, pid) in running {
            self.launcher.await_exit(NodeProcess { node, pid }, KILL_LIMIT)?;
        }

        if let Some(commands) = self.launcher.abilities().commands.fault_commands() {
            commands.end(None);
        }
        self.launcher.close()?;
        Ok(Stopped { forced })
    }
}
