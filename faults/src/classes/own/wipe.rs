//! Plays the faults in which a node returns as a new machine: `wipe`, and `membership` by commands.
//!
//! The node is killed, loses its data, is prepared again and starts. The fault lasts until the command `caught_up`
//! succeeds, because until then the node holds less than its peers may rely on. A `wipe` has no other commands.
//! `membership` runs `remove` before the kill, `add` before the start, and `join` after it.

use super::{OwnClass, Player, statement};
use crate::classes::disks::kill_all;
use crate::environment::{CommandStep, ObservedProcess};
use crate::error::EnvironmentError;
use crate::fault::{Fault, FaultEvidence};
use history::NodeId;
use serde_json::{Value, json};
use std::time::Duration;

impl Player<'_> {
    fn changes_members(&self) -> bool {
        self.class.class().name != OwnClass::WIPE
    }

    /// Takes the nodes out of service: removes them from the cluster, or else kills them.
    pub(super) async fn take_out(&self) -> Result<Value, EnvironmentError> {
        let Self { context, .. } = self;
        if !self.changes_members() {
            let gone =
                context.for_each_node(|node| context.environment.processes.kill(node)).await?;
            return Ok(json!({ "gone": gone }));
        }
        self.permit_exits(true);
        let removed = context.for_each_node(|node| self.run(CommandStep::Remove, node, "")).await?;
        Ok(json!({ "removed": removed }))
    }

    /// Waits for the time of the fault. Removed nodes are killed at its start, or at its end if they linger.
    pub(super) async fn kill(&self, seen: &mut Value) -> Result<(), EnvironmentError> {
        let entry = self.context.entry;
        let before = if entry.how["lingers"] == true { entry.duration } else { Duration::ZERO };
        self.context.sleep(before).await;
        if self.changes_members() {
            seen["gone"] = json!(kill_all(self.context).await);
        }
        self.context.sleep(entry.duration.saturating_sub(before)).await;
        Ok(())
    }

    /// Brings the nodes back one by one, and waits until each has caught up.
    ///
    /// `seen` is what the injection returned, or null if it failed. Nodes that were taken out are
    /// wiped and start anew, and others are only restarted. The fault is effective if the injection
    /// succeeded and each node had data to lose.
    pub(super) async fn rebuild(&self, seen: &Value) -> Result<FaultEvidence, EnvironmentError> {
        let was_injected = !seen.is_null();
        // A failed removal may have taken effect. If it cannot be completed either, the nodes keep their data.
        let mut are_taken_out = was_injected;
        if !was_injected && self.changes_members() && self.take_out().await.is_ok() {
            kill_all(self.context).await;
            are_taken_out = true;
        }

        let mut reasons = Vec::new();
        let mut returned = Vec::new();
        let mut why_ineffective = None;
        for &node in self.context.nodes {
            let process = if are_taken_out {
                if !self.commands.wipe(node).await? {
                    why_ineffective =
                        Some(format!("{node} had no file in {{data}}, so it lost no data"));
                }
                self.start_anew(node).await?
            } else {
                self.context.environment.processes.restart(node).await?
            };

            let printed = self.run(CommandStep::CaughtUp, node, "").await?;
            self.commands.permit_exit(node, false);
            let what =
                if self.changes_members() { "left, and joined empty" } else { "lost its data" };
            reasons.push(statement(node, &format!("{what}, and has caught up"), &printed));
            returned.push(process);
        }

        let mut evidence =
            json!({ "removed": seen["removed"], "gone": seen["gone"], "returned": returned });
        if self.changes_members() {
            // The field tells the receipt that a failed injection was a failed command.
            evidence["commands"] = json!([]);
        }
        let effective = was_injected && why_ineffective.is_none();
        Ok(FaultEvidence {
            effective,
            reason: why_ineffective.unwrap_or_else(|| reasons.join("; ")),
            evidence,
        })
    }

    /// Starts a node without data. A node that an earlier attempt has started keeps what it has received since.
    async fn start_anew(&self, node: NodeId) -> Result<ObservedProcess, EnvironmentError> {
        // `renew` deletes the data and prepares the node. If the node already has a process, it
        // only returns false.
        if self.commands.renew(node).await? {
            self.run(CommandStep::Add, node, "").await?;
        }
        let process = self.context.environment.processes.restart(node).await?;
        let learner_ms = self.context.entry.how["learner_ms"].as_u64().unwrap_or(0);
        self.context.sleep(Duration::from_millis(learner_ms)).await;
        self.run(CommandStep::Join, node, "").await?;
        Ok(process)
    }
}
