//! Records the containers of a compose file in a plan.

use crate::Plan;
use systems::System;
use systems::compose::ProjectRecord;

/// Returns what the plan records about the containers of a system, if it has any.
pub(crate) fn record(system: &dyn System) -> Option<ProjectRecord> {
    system.profile().nodes.containers.as_ref().map(|project| project.record.clone())
}

impl Plan {
    /// Records the containers as they are today. Adds what has changed to the plan's warning.
    pub(crate) fn renew_containers(&mut self, system: &dyn System) {
        let before = std::mem::replace(&mut self.containers, record(system));
        if let (Some(before), Some(now)) = (before, &self.record.containers) {
            let warnings =
                Vec::from_iter(self.record.warning.take().into_iter().chain(changes(&before, now)));
            self.warning = (!warnings.is_empty()).then(|| warnings.join("; "));
        }
    }
}

/// Returns a warning if the compose file or an image has changed.
fn changes(before: &ProjectRecord, now: &ProjectRecord) -> Option<String> {
    let mut changed = Vec::new();
    if before.sha256 != now.sha256 {
        changed.push("the compose file".to_owned());
    }
    for (name, image) in &now.images {
        if before.images.get(name).is_none_or(|old| old.id != image.id) {
            changed.push(format!("the image `{name}`"));
        }
    }
    (!changed.is_empty()).then(|| format!("changed since the first run: {}", changed.join(", ")))
}
