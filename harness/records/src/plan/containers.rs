//! What a plan says about the containers of a compose file.

use super::{PlanRecord, built_in};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What a plan records about a project.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProjectRecord {
    /// The version of the Docker engine.
    pub engine: String,
    /// The version of Compose.
    pub compose: String,
    /// The SHA-256 of the compose files as written, one after the other.
    pub sha256: String,
    pub images: BTreeMap<String, ImageRecord>,
    /// The service of each node from n1 on, with its number if it has replicas.
    pub nodes: Vec<String>,
    /// The built-in system whose client and claims apply.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub built_in: Option<String>,
}

/// Which image a name stood for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageRecord {
    pub id: String,
    /// The name by which a registry serves exactly this image. `None` if it never was in one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<String>,
}

impl PlanRecord {
    /// Returns the system whose client and claims apply: the built-in one that has recognised the containers of a
    /// compose file, or else [`Self::system`].
    pub fn adapter(&self) -> &str {
        self.containers.as_ref().and_then(|plan| plan.built_in.as_deref()).unwrap_or(&self.system)
    }

    /// Returns whether the user wrote the client, so that a strange answer may be the client's mistake.
    pub fn has_client_program(&self) -> bool {
        built_in::find(self.adapter()).is_none()
    }

    /// Returns the kind and the container of each node, or the system's own note on its names. It calls no program.
    pub fn names_note(&self) -> Option<String> {
        let Some(record) = &self.containers else {
            let own_note = built_in::find(&self.system).and_then(|system| system.names);
            return self.kinds_note().or_else(|| own_note.map(str::to_owned));
        };
        let names = (1..).zip(&record.nodes).map(|(number, name)| format!("n{number} is {name}"));
        let kinds = self.kinds_note().map_or(String::new(), |kinds| kinds + "; ");
        Some(kinds + &Vec::from_iter(names).join(", "))
    }
}
