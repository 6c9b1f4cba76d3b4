//! Backups for the fault `restore`: chooses the addresses and the folder, and numbers the restored states.

use super::NodeControl;
use faults::{BackupMode, Backups, BoxFuture, RestoreOutcome};
use history::NodeId;
use std::collections::BTreeMap;
use systems::{BackupTrial, RestoredState};

/// The backups of a run so far.
#[derive(Default)]
pub(super) struct RestoreLog {
    begun: u64,
    restored: u64,
    /// The keys of the latest restored state.
    keys: BTreeMap<String, String>,
}

impl RestoreLog {
    /// Describes a state by its differences from the previous one.
    fn add(&mut self, state: RestoredState) -> RestoreOutcome {
        let RestoredState { from, until, revision, keys } = state;
        let differs = |key: &&String| keys.get(*key) != self.keys.get(*key);
        let changed = keys.keys().chain(self.keys.keys()).filter(differs);
        let changes = changed.map(|key| (key.clone(), keys.get(key).cloned())).collect();
        self.keys = keys;
        self.restored += 1;
        RestoreOutcome::Restored { number: self.restored, from, until, revision, changes }
    }
}

impl Backups for NodeControl {
    /// Takes a backup, restores it into a new cluster, and records the restored state. The node `first`
    /// is asked for the backup before the others.
    fn restore(&self, mode: BackupMode, first: Option<NodeId>) -> BoxFuture<'_, RestoreOutcome> {
        Box::pin(async move {
            let settings = &self.deployment.inner.settings;
            let (Some(try_backup), Some(folder)) =
                (settings.system.profile().faults.try_backup, &settings.folder)
            else {
                let reason = "this deployment has no folder for backups".to_owned();
                return RestoreOutcome::NotTaken { reason };
            };

            let number = {
                let mut log = self.restores.lock();
                log.begun += 1;
                log.begun
            };

            let addresses = self.deployment.client_addresses();
            let trial = BackupTrial {
                travel_time: self.deployment.travel_time(),
                mode,
                first: first.and_then(|node| addresses.get(&node).copied()),
                nodes: addresses.into_values().collect(),
                folder: folder.restore(number),
                now: &|| self.journal.now(),
            };

            match try_backup(trial).await {
                Ok(state) => self.restores.lock().add(state),
                Err(outcome) => outcome,
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use history::Nanos;
    use serde_json::json;

    #[test]
    fn a_state_is_recorded_as_its_differences_from_the_previous_one() {
        let mut log = RestoreLog::default();
        let mut add = |keys| {
            let keys = serde_json::from_value(keys).unwrap();
            json!(log.add(RestoredState { from: Nanos(1), until: Nanos(2), revision: None, keys }))
        };

        let first = json!({"kept": "1", "changed": "2", "deleted": "3"});
        assert_eq!(add(first.clone())["changes"], first);

        let second = add(json!({"kept": "1", "changed": "4", "new": "5"}));
        assert_eq!(second["changes"], json!({"changed": "4", "deleted": null, "new": "5"}));
        assert_eq!(second["number"], 2);
    }
}
