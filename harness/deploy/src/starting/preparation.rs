//! What happens before the first start of nodes that a file describes, and after a wipe: each gets its folder and its configuration
//! files, and its `prepare` command runs.
//!
//! The command is launched like the node itself, so it has the same network, user, disk and log. Files in the data
//! folder are written after it, because many servers create their data only in an empty folder.

use super::OnWait;
use crate::launcher::{LaunchError, LaunchStep, NodeSignal, write_private};
use crate::{DeployError, Inner, NodeProcess};
use history::NodeId;
use records::shared_folder;
use std::time::Duration;
use tokio::time::Instant;

/// How often to check whether the `prepare` commands have ended.
const PAUSE: Duration = Duration::from_millis(20);

impl Inner {
    /// Prepares the clients, and then all nodes at the same time.
    pub(super) fn prepare(&self, on_wait: OnWait<'_>) -> Result<(), DeployError> {
        if let Some(lifecycle) = self.settings.system.lifecycle()
            && let Some(paths) = self.settings.nodes.values().next()
        {
            lifecycle.begin_run(&paths.data);
            let files = lifecycle.certificates(None).map_err(DeployError::Disk)?;
            write_private(&shared_folder(&paths.data), &files, None).map_err(DeployError::Disk)?;
        }
        self.prepare_nodes(&Vec::from_iter(self.settings.nodes.keys().copied()), on_wait)
    }

    /// Prepares a node that has lost its data, as if it were a new machine.
    pub(crate) fn prepare_again(&self, node: NodeId) -> Result<(), DeployError> {
        self.prepare_nodes(&[node], &drop).inspect_err(|_| {
            // A command that hangs would keep the place of the node. If it has ended, the signal is refused.
            let _ = self.signal(node, NodeSignal::Kill);
        })
    }

    /// Writes each node's own files and certificates, runs its `prepare`, and then writes the files in its data folder.
    fn prepare_nodes(&self, nodes: &[NodeId], on_wait: OnWait<'_>) -> Result<(), DeployError> {
        let Some(lifecycle) = self.settings.system.lifecycle() else { return Ok(()) };
        let specs = nodes.iter().map(|node| self.spec(*node));
        let specs = specs.collect::<Result<Vec<_>, _>>()?;
        let write = |spec, in_data| {
            self.launcher
                .abilities()
                .commands
                .write_files(lifecycle, spec, in_data)
                .map_err(DeployError::Disk)
        };
        let mut running = Vec::new();
        for spec in &specs {
            let in_data = false;
            write(spec, in_data)?;
            let files = lifecycle.certificates(Some(spec)).map_err(DeployError::Disk)?;
            self.launcher
                .abilities()
                .commands
                .write_certificates(lifecycle, spec, files)
                .map_err(DeployError::Disk)?;
            if lifecycle.prepare(spec).is_some() {
                running.push(self.launch_process(spec, LaunchStep::Prepare)?);
            }
        }
        self.await_prepared(running, on_wait)?;
        let in_data = true;
        specs.iter().try_for_each(|spec| write(spec, in_data))
    }

    /// Waits until all `prepare` commands have succeeded, one has failed, or the limit of a start has passed.
    fn await_prepared(
        &self,
        mut running: Vec<NodeProcess>,
        on_wait: OnWait<'_>,
    ) -> Result<(), DeployError> {
        let limit = self.ready_limit();
        let deadline = Instant::now() + limit;
        while let Some(&first) = running.first() {
            let nodes: Vec<String> =
                running.iter().map(|process| process.node.to_string()).collect();
            on_wait(format!("for `prepare` of {}", nodes.join(" ")));
            if Instant::now() >= deadline {
                let reason =
                    format!("was not prepared within {} s (`start_limit`)", limit.as_secs());
                return Err(self.not_ready(first.node, reason));
            }

            for process in std::mem::take(&mut running) {
                match self.launcher.await_exit(process, PAUSE) {
                    Ok(status) if status.is_success() => {
                        self.process_log.lock().forget_exit(process)
                    }
                    Ok(status) => {
                        let reason =
                            format!("could not be prepared: `prepare` ended with {status}");
                        return Err(self.not_ready(process.node, reason));
                    }
                    Err(LaunchError::Timeout { .. }) => running.push(process),
                    Err(error) => return Err(error.into()),
                }
            }
        }
        Ok(())
    }
}
