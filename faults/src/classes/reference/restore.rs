//! The fault `restore` takes backups while clients work, and restores each as a new cluster beside the run.
//!
//! The fault disables nothing. Its purpose is to overlap other faults, so it recurs often and takes one backup
//! after the other while it lasts. The receipt records what each new cluster held. Whether that was right is decided later,
//! from the history.

use crate::class_name;
use crate::entry::Entry;
use crate::environment::{BackupMode, Backups, Receipt, RestoreOutcome};
use crate::error::{EnvironmentError, TryFuture};
use crate::fault::{Budget, Capability, Class, Draft, Fault, FaultContext, FaultEvidence, Load};
use crate::random::Random;
use crate::target::Target;
use serde::Deserialize;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::Instant;

/// The random stream that chooses the mode and the node of each backup.
const BACKUP_STREAM: u64 = 2;
const MODES: [(u64, BackupMode); 3] =
    [(50, BackupMode::Copy), (20, BackupMode::Follow), (30, BackupMode::AtRevision)];
const DEFAULT_PAUSE_MS: u64 = 200;
const LONGEST_PAUSE_MS: u64 = 60_000;

/// The fault class `restore`.
#[derive(Clone, Copy, Debug)]
pub struct Restore;

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct RestoreOptions {
    /// The mode of all backups. Without it, each backup draws its own.
    mode: Option<BackupMode>,
    /// The pause between two backups.
    pause_ms: Option<u64>,
}

impl Restore {
    /// Returns what became of each backup, with `None` for an outcome that cannot be read.
    #[must_use]
    pub fn outcomes(receipt: &Receipt) -> Vec<Option<RestoreOutcome>> {
        let backups = receipt.evidence["backups"].as_array().into_iter().flatten();
        backups.map(|outcome| RestoreOutcome::deserialize(outcome).ok()).collect()
    }
}

const CLASS: Class = Class {
    about: "takes backups while clients work, restores each as a new cluster of one node beside the run, and records its \
         keys for the check `restores`; clients never move to the new cluster",
    reproduction_step: "take backups from NODES for TIME, and restore each as a new cluster",
    can_target_down_node: true,
    ..Class::new(class_name::RESTORE, Capability::Backups)
};

impl Fault for Restore {
    fn class(&self) -> &Class {
        &CLASS
    }

    /// A round is short, so it has time for one backup.
    fn draw(&self, random: &mut Random, _nodes: usize, _budget: &Budget) -> Draft {
        draft(random.between(Duration::from_millis(100), Duration::from_millis(400)))
    }

    /// Returns no load, because a backup disables no node.
    fn load(&self, _entry: &Entry, _nodes: usize, _budget: &Budget) -> Load {
        Load::Nodes(0)
    }

    fn check(&self, entry: &Entry, _nodes: usize, _budget: &Budget) -> Result<(), String> {
        match entry.options_or_default::<RestoreOptions>()?.pause_ms {
            Some(pause) if pause > LONGEST_PAUSE_MS => {
                Err(format!("`pause_ms` of a restore is at most {LONGEST_PAUSE_MS}"))
            }
            _ => Ok(()),
        }
    }

    fn inject<'a>(&'a self, context: &'a FaultContext<'a>) -> TryFuture<'a, Value> {
        Box::pin(async move { context.require_nodes().and(backups(context)).map(|_| json!([])) })
    }

    /// Takes and restores backups until the fault ends, and appends each outcome to `seen`.
    fn sustain<'a>(
        &'a self,
        context: &'a FaultContext<'a>,
        seen: &'a mut Value,
    ) -> TryFuture<'a, ()> {
        Box::pin(async move {
            let backups = backups(context)?;
            let options = context.options_or_default::<RestoreOptions>()?;
            let pause = Duration::from_millis(options.pause_ms.unwrap_or(DEFAULT_PAUSE_MS));
            let mut random = Random::new(context.entry.seed, BACKUP_STREAM);

            let end = Instant::now() + context.entry.duration;
            let time_left = || end.saturating_duration_since(Instant::now());
            // The first backup may outlast the entry, or else a slow machine would never finish one.
            let mut backup_limit = Duration::MAX;

            loop {
                let mode = options.mode.or(random.weighted(&MODES)).unwrap_or(BackupMode::Copy);
                let nodes: Vec<_> = context.nodes.iter().map(|node| (1, *node)).collect();
                let prefers_lagging_node = context.entry.target == Target::All && random.chance(70);
                let drawn = random.weighted(&nodes);
                // `None` asks the node that lags most, which is the likeliest to serve a wrong
                // backup.
                let first_asked = if prefers_lagging_node { None } else { drawn };

                let outcome = tokio::select! {
                    biased;
                    outcome = backups.restore(mode, first_asked) => outcome,
                    _ = context.sleep(backup_limit) => return Ok(()),
                };
                if let Some(outcomes) = seen.as_array_mut() {
                    outcomes.push(json!(outcome));
                }

                let wait = pause.max(Duration::from_millis(1)).min(time_left());
                let is_interrupted = !context.sleep(wait).await;
                if is_interrupted || time_left().is_zero() {
                    return Ok(());
                }
                backup_limit = time_left();
            }
        })
    }

    fn heal<'a>(
        &'a self,
        _context: &'a FaultContext<'a>,
        seen: &'a Value,
    ) -> TryFuture<'a, FaultEvidence> {
        Box::pin(async move { Ok(prove(seen)) })
    }
}

fn draft(duration: Duration) -> Draft {
    let load = Load::Nodes(0);
    let how = Value::Null;
    Draft { target: Target::All, shape: None, heal: None, duration, load, how }
}

fn backups<'a>(context: &FaultContext<'a>) -> Result<&'a dyn Backups, EnvironmentError> {
    let missing = || EnvironmentError("this cluster cannot be backed up".to_owned());
    context.environment.backups.ok_or_else(missing)
}

/// The fault is effective if any backup was restored or found unusable. Otherwise the reason names
/// the last obstacle.
fn prove(seen: &Value) -> FaultEvidence {
    let outcomes = Vec::<RestoreOutcome>::deserialize(seen).unwrap_or_default();
    let mut restored = 0;
    let mut unusable = 0;
    let mut obstacle = "the fault ended first";
    for outcome in &outcomes {
        match outcome {
            RestoreOutcome::Restored { .. } => restored += 1,
            RestoreOutcome::Unusable { .. } => unusable += 1,
            RestoreOutcome::NotTaken { reason } | RestoreOutcome::Undecided { reason } => {
                obstacle = reason;
            }
        }
    }
    let tried = outcomes.len();
    let reason = match (restored, unusable) {
        (0, 0) => format!("no backup was restored: {obstacle}"),
        (_, 0) => format!("backups restored and read: {restored} of {tried}"),
        _ => format!("backups restored and read: {restored} of {tried}; unusable: {unusable}"),
    };
    let effective = restored + unusable > 0;
    FaultEvidence { effective, reason, evidence: json!({ "backups": outcomes }) }
}

#[cfg(test)]
mod tests {
    use super::prove;
    use serde_json::{Value, json};

    #[test]
    fn only_a_backup_that_was_tried_out_counts() {
        let down = json!({"outcome": "not-taken", "reason": "no leader"});
        let slow = json!({"outcome": "undecided", "reason": "too slow"});
        let cut = json!({"outcome": "unusable", "at": 5, "reason": "cut"});
        let read =
            json!({"outcome": "restored", "number": 1, "from": 1, "until": 2, "changes": {}});

        let nothing = prove(&json!([slow, down]));
        assert!(!nothing.effective && !prove(&Value::Null).effective);
        assert_eq!(nothing.reason, "no backup was restored: no leader");

        assert!(prove(&json!([cut])).effective, "an unusable backup was tried out too");
        let proof = prove(&json!([down, read]));
        assert_eq!((proof.effective, &*proof.reason), (true, "backups restored and read: 1 of 2"));
        assert_eq!(proof.evidence["backups"], json!([down, read]));
    }
}
