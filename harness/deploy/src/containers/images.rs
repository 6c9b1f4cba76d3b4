//! Gives the container of a node another image, for the fault `upgrade`.
//!
//! A container cannot change its image, so Compose creates it again from a changed override file. The new container has
//! the same name, addresses and volumes. A run with upgrades therefore refers to containers by their names.

use super::creation;
use super::docker::Docker;
use super::supervision::ProjectSupervisor;
use records::values::exit::Failure;
use records::{RunFolder, write_unmasked};
use serde_json::Value;
use systems::compose::Project;

/// Returns the ID of an image that the engine has.
pub fn image_id(image: &str) -> Result<String, String> {
    let id = Docker::default().call(&["image", "inspect", "--format={{.Id}}", "--", image])?;
    Ok(id.trim().to_owned())
}

/// What Compose needs to create a container of the run again.
pub(super) struct Recreation {
    pub(super) folder: RunFolder,
    /// The name of the run's project.
    pub(super) name: String,
}

impl Recreation {
    /// Replaces the stopped container `id`, which is the only one of its service.
    pub(super) fn replace(
        &self,
        supervisor: &ProjectSupervisor,
        project: &Project,
        (service, id): (&str, &str),
        image: &str,
    ) -> Result<(), Failure> {
        let path = self.folder.compose_override();
        let unreadable =
            |why: String| Failure::environment(format!("cannot read {}: {why}", path.display()));
        let text = std::fs::read_to_string(&path).map_err(|error| unreadable(error.to_string()))?;
        let mut file: Value =
            serde_json::from_str(&text).map_err(|error| unreadable(error.to_string()))?;
        file["services"][service]["image"] = image.into();
        write_unmasked(&path, &format!("{file:#}\n"))?;

        let ignore_progress = &drop;
        let only_this_service = ["--no-deps", "--force-recreate", service];
        creation::compose_up(
            supervisor,
            project,
            &self.name,
            &self.folder,
            &only_this_service,
            ignore_progress,
        )?;

        // The new container has the restart policy of the file again, but the engine must restart no node.
        supervisor
            .docker
            .call(&["update", "--restart=no", id])
            .map(drop)
            .map_err(Failure::environment)
    }
}
