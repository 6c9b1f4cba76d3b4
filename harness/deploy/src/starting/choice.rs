//! Chooses the launcher and the traffic for a cluster.

use super::OnWait;
use crate::launcher::LocalLauncher;
use crate::settings::HostSetup;
use crate::supervisor::{Mounts, Supervisor};
use crate::{Clock, DeployError, DeploySettings, Deployment, containers, hosts, traffic};
use records::values::exit::Failure;
use systems::System;

/// Returns how this machine's supervisor must mount simulated disks. `None` if the launcher mounts them elsewhere.
pub fn mounts(system: &dyn System, hosts: Option<&HostSetup>) -> Option<Mounts> {
    let has_containers = system.profile().nodes.containers.is_some();
    hosts.is_none().then_some(if has_containers { Mounts::Shared } else { Mounts::Deferred })
}

impl DeploySettings {
    /// Returns whether the launcher notes when each part of a node's log was written.
    pub fn has_stamped_logs(&self) -> bool {
        self.hosts.is_some()
    }
}

impl Deployment {
    /// Starts the network and the nodes, and returns once every node is ready. It blocks, so it must not be called on an
    /// async runtime. `on_wait` learns what it is waiting for.
    ///
    /// # Errors
    /// Something cannot be started. Everything that had been started is killed.
    pub fn start(
        supervisor: Supervisor,
        settings: DeploySettings,
        clock: Clock,
        on_wait: OnWait<'_>,
    ) -> Result<Self, Failure> {
        if let Some(setup) = settings.hosts.clone() {
            return hosts::start(&setup, settings, clock, on_wait);
        }
        match &settings.system.clone().profile().nodes.containers {
            Some(project) => containers::start(project, supervisor, settings, clock, on_wait),
            None => Ok(Self::start_processes(supervisor, settings, clock, on_wait)?),
        }
    }

    /// Starts the nodes as processes of this machine. The traffic comes first, because the disks must join its user
    /// namespace.
    fn start_processes(
        supervisor: Supervisor,
        settings: DeploySettings,
        clock: Clock,
        on_wait: OnWait<'_>,
    ) -> Result<Self, DeployError> {
        Self::launch(settings, clock, on_wait, |settings, running| {
            let traffic = traffic::start(settings, running)?;
            let DeploySettings { system, nodes, .. } = settings;

            let first_host = match (traffic.namespaces(), nodes.keys().next()) {
                (Some(namespaces), Some(node)) => namespaces.handle(*node),
                _ => None,
            };
            let user_namespace = first_host.as_ref().and_then(|host| {
                let (user, _) = host.descriptors();
                user
            });
            let is_private = true;
            supervisor.start_disks(is_private, user_namespace)?;

            let launcher = LocalLauncher::new(supervisor, &**system, nodes)?;
            let has_own_faults = system
                .lifecycle()
                .is_some_and(|lifecycle| !lifecycle.longest_fault_commands().is_zero());
            if let Some(namespaces) = traffic.namespaces() {
                launcher.attach_disks(namespaces)?;
            } else if settings.has_disks && has_own_faults {
                let why =
                    "own faults cannot see simulated disks otherwise; leave out the disk faults";
                return Err(DeployError::Namespaces(why.to_owned()));
            }

            Ok((Box::new(launcher), traffic))
        })
    }
}
