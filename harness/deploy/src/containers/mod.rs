//! Runs the containers of a compose file as a project of their own, and leaves nothing of it in the engine.
//!
//! | read | for |
//! |---|---|
//! | `setup` | the steps from a file to containers that are ready to start |
//! | `layout`, `subnets`, `volumes` | where the containers and their data are |
//! | `override_file`, `creation` | how Compose is told, and what is changed afterwards |
//! | `startup` | the first start, in the order of `depends_on` |
//! | `hooks` | the files and hooks that Compose provides at a start |
//! | `launcher` | later starts, signals and exits |
//! | `processes` | how clocks and signals reach the processes in a container |
//! | `images` | how a node gets another image |
//! | `container` | how the user's programs run in a container |
//! | `upkeep` | what happens to the containers that are no nodes |
//! | `supervision` | which process removes the project at the end |
//! | `labels`, `removal` | what belongs to which run, and how it is removed |
//! | `docker` | the calls of the `docker` program |
//!
//! The supervisor knows the project's name before anything is created, and removes the project however the harness
//! ends. Images are neither built nor removed here, and `traffic` carries the packets.

mod container;
mod creation;
mod docker;
mod hooks;
mod images;
mod instrumented;
mod labels;
mod launcher;
mod layout;
mod override_file;
mod processes;
mod removal;
mod setup;
mod startup;
mod subnets;
mod supervision;
#[cfg(test)]
mod tests;
mod upkeep;
mod volumes;

pub use docker::Docker;
pub use images::image_id;
pub use removal::{Leftover, Removal, leftovers};
pub use volumes::disk_obstacle;

use super::launcher::OnWait;
use super::supervisor::Supervisor;
use super::{Clock, DeploySettings, Deployment, Inner, side_by_side};
use history::NodeId;
use records::values::exit::Failure;
use startup::Startup;
use std::sync::Arc;
use std::time::Duration;
use systems::compose::Project;

/// The name by which the supervisor knows the process of Compose. No node has it.
const COMPOSE_KEY: NodeId = NodeId(u16::MAX);
/// How long a health check, a one-shot container or the hooks of a start may take at least.
const STEP_LIMIT: Duration = Duration::from_secs(300);

/// Creates and starts the containers of a project, and returns once every node is ready.
pub(super) fn start(
    project: &Project,
    supervisor: Supervisor,
    settings: DeploySettings,
    clock: Clock,
    on_wait: OnWait<'_>,
) -> Result<Deployment, Failure> {
    let limit = settings.system.profile().nodes.ready_limit.unwrap_or_default().max(STEP_LIMIT);

    // `Inner` keeps the launcher only as a trait object, so the closure also leaves the concrete one here.
    let mut created = None;
    let inner = Inner::new(settings, clock, |settings, _| {
        let setup::Created { launcher, traffic, policies } =
            setup::create(project, supervisor, settings, limit, on_wait)?;
        let launcher = Arc::new(launcher);
        created = Some((Arc::clone(&launcher), policies));
        Ok::<_, Failure>((Box::new(launcher), traffic))
    })?;

    let mut processes = Vec::new();
    if let Some((launcher, policies)) = created {
        let startup = Startup::new(project, launcher.containers(), &policies);
        processes = startup.run(&launcher, &|node| inner.spawn_first(node), limit, on_wait)?;
        upkeep::start(&launcher, project, policies).map_err(|error| {
            Failure::environment(format!("a thread cannot be started: {error}"))
        })?;
    }

    Ok(inner.await_first(processes, on_wait)?)
}
