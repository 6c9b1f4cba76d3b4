//! Moves nodes to the variant of `--upgrade-to` and back, and observes what they run.
//!
//! The variant is a part of a node's specification, so every later start, probe and command of the node follows it.

use super::NodeControl;
use crate::launcher::LaunchError;
use crate::stopping::SHUTDOWN_LIMIT;
use crate::{DeployError, Deployment, NodeProcess};
use faults::{BoxFuture, EnvironmentError, ObservedProcess, ObservedVersion, Upgrades};
use history::NodeId;
use std::time::{Duration, Instant};

/// How long a node may take at least to report its version. A slow system gets a part of the time of its restart.
const VERSION_LIMIT: Duration = Duration::from_secs(3);
/// The maximum length of a version that a command prints.
const VERSION_CHARACTERS: usize = 200;
/// The pause after a request for the version has failed. A node may open its port before it answers.
const VERSION_PAUSE: Duration = Duration::from_millis(100);

impl Deployment {
    /// Stops a node and chooses the variant of its later starts. A system may support an upgrade only after a clean
    /// shutdown, so the node gets the time for one.
    fn switch(&self, node: NodeId, is_upgraded: bool) -> Result<ObservedProcess, DeployError> {
        let inner = &self.inner;
        let system = &**self.tested_system();
        let old = inner.spec(node)?;
        // A shell that is the first process of a container ignores SIGTERM, and would use up a longer limit.
        let is_container = system.profile().nodes.containers.is_some();
        let limit = if is_container {
            SHUTDOWN_LIMIT
        } else {
            SHUTDOWN_LIMIT.max(self.own_restart_limit() / 2)
        };
        let stopped = self.shut_down(node, limit)?;
        let mut new = old.clone();
        new.settings.variant = if is_upgraded { inner.settings.node.variant.clone() } else { None };
        let refused = || LaunchError::Refused("the launcher cannot upgrade nodes".to_owned());
        let variants = self.launcher().abilities().variants.ok_or_else(refused)?;
        variants.change_variant(system, &old, &new)?;
        inner.is_upgraded.lock().insert(node, is_upgraded);
        Ok(stopped.process)
    }
}

impl NodeControl {
    /// Asks a node for its version: by the command of the system's file, or else by the probe.
    async fn ask_version(&self, node: NodeId, deadline: Instant) -> Result<Option<String>, String> {
        let deployment = &self.deployment;
        let (Some(address), Ok(spec)) = (deployment.address(node), deployment.inner.spec(node))
        else {
            return Ok(None);
        };
        let lifecycle = deployment.tested_system().lifecycle();
        let Some(command) = lifecycle.and_then(|lifecycle| lifecycle.version_command(&spec)) else {
            let limit = deadline.saturating_duration_since(Instant::now());
            return deployment.probe(address).version(limit).await;
        };
        let output =
            self.run_blocking(move |_| Ok(command.attempt(&|| Instant::now() >= deadline)));
        let output = output.await.map_err(|error| error.0)?;
        let line = output
            .text()
            .lines()
            .map(str::trim)
            .find(|line| !line.is_empty())
            .map(records::values::secrets::masked)
            .map(|line| records::values::text::label(&line, VERSION_CHARACTERS));
        if line.is_some() && output.is_success() { Ok(line) } else { Err(output.failure()) }
    }
}

impl Upgrades for NodeControl {
    fn is_upgraded(&self, node: NodeId) -> bool {
        self.deployment.inner.is_upgraded(node)
    }

    /// The version of a system is that of its main kind.
    fn changes_version(&self, node: NodeId) -> bool {
        let variant = self.deployment.inner.settings.node.variant.as_ref();
        variant.is_some_and(|variant| variant.changes_version)
            && self.kinds.first().is_none_or(|main| main.nodes.contains(&node))
    }

    fn switch(
        &self,
        node: NodeId,
        is_upgraded: bool,
    ) -> BoxFuture<'_, Result<ObservedProcess, EnvironmentError>> {
        self.run_blocking(move |deployment| deployment.switch(node, is_upgraded))
    }

    /// Returns the version that a node reports and the program that it runs. The version is asked for again until a
    /// deadline, and is absent if no attempt succeeds.
    fn observe(&self, node: NodeId) -> BoxFuture<'_, ObservedVersion> {
        Box::pin(async move {
            let deadline =
                Instant::now() + VERSION_LIMIT.max(self.deployment.own_restart_limit() / 4);
            let version = loop {
                match self.ask_version(node, deadline).await {
                    Ok(version) => break version,
                    Err(why) if Instant::now() + VERSION_PAUSE >= deadline => {
                        tracing::debug!(%node, %why, "a node reports no version");
                        break None;
                    }
                    Err(_) => tokio::time::sleep(VERSION_PAUSE).await,
                }
            };
            let program = self.run_blocking(move |deployment| {
                let pid = deployment.inner.process_log.lock().pid(node);
                Ok(pid.and_then(|pid| {
                    deployment.launcher().abilities().variants?.program(NodeProcess { node, pid })
                }))
            });
            ObservedVersion::new(version, program.await.ok().flatten())
        })
    }
}
