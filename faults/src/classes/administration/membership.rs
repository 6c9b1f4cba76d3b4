//! Membership: a node is removed from the cluster under load, and a new node takes its place.
//!
//! The process of the old node ends for good, and its data is deleted. The new node gets a new identity, because an
//! empty node with the old identity could contradict votes and acknowledgements that the cluster relies on. It catches
//! up as a learner, and then becomes a voter. Several nodes leave in a single change, and their successors join one by
//! one.
//!
//! If the outcome of a removal is unknown, the fault completes the removal instead of undoing it. Only this leads to
//! the same final configuration whether or not the first attempt took effect.

use crate::class_name;
use crate::entry::Entry;
use crate::environment::{Administration, Members, ObservedProcess, ProcessState};
use crate::error::{EnvironmentError, TryFuture};
use crate::fault::{Budget, Capability, Class, Draft, Fault, FaultContext, FaultEvidence, Load};
use crate::random::Random;
use crate::target::Target;
use serde::Deserialize;
use serde_json::{Value, json};
use std::time::Duration;

/// The longest time that a new node can be kept as a learner. It is a part of the heal.
const MAX_LEARNER_MS: u64 = 2000;

/// The fault class `membership`.
#[derive(Clone, Copy, Debug)]
pub struct Membership;

/// The options of a membership change, from the `how` of a schedule entry.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct MembershipOptions {
    /// Whether removed nodes keep running until their successors start. They must neither disturb the cluster nor serve
    /// old data.
    lingers: bool,
    /// How long new nodes stay learners at least. A learner must not count towards any majority.
    learner_ms: u64,
}

const CLASS: Class = Class {
    about: "takes a node out of the cluster under load, ends its process and its data, and lets a new one in its place \
         join as a learner and become a voter; several nodes leave in one change, but join one at a time",
    reproduction_step: "remove NODES from the cluster, and add empty nodes instead after TIME",
    fewest_nodes: (3, "with fewer than 3 nodes none can be spared"),
    heal_time: Duration::from_secs(4),
    takes_down: true,
    ..Class::new(class_name::MEMBERSHIP, Capability::Membership)
};

impl Fault for Membership {
    fn class(&self) -> &Class {
        &CLASS
    }

    fn draw(&self, random: &mut Random, _nodes: usize, _budget: &Budget) -> Draft {
        let choices = [(45, Target::Leader), (30, Target::Follower), (25, Target::One)];
        let target = random.weighted(&choices).unwrap_or(Target::One);
        let duration = random.between(Duration::from_millis(300), Duration::from_secs(3));
        let load = Load::Nodes(1);
        let how = json!({ "lingers": random.chance(60) });
        Draft { target, shape: None, heal: None, duration, load, how }
    }

    fn check(&self, entry: &Entry, nodes: usize, _budget: &Budget) -> Result<(), String> {
        let MembershipOptions { learner_ms, .. } = entry.options_or_default()?;
        // Nodes join one at a time, because a system may refuse a second learner.
        if learner_ms > MAX_LEARNER_MS || (learner_ms > 0 && entry.target.size(nodes) > 1) {
            return Err(format!("`learner_ms` is for one node, and at most {MAX_LEARNER_MS}"));
        }
        if entry.target.size(nodes) >= nodes {
            return Err(format!("one member must stay, and `{}` would remove all", entry.target));
        }
        Ok(())
    }

    fn inject<'a>(&'a self, context: &'a FaultContext<'a>) -> TryFuture<'a, Value> {
        Box::pin(async move {
            let administration = administration(context)?;
            may_leave(context, administration)?;
            Ok(json!({ "without": administration.remove_all(context.nodes).await? }))
        })
    }

    /// Kills the removed nodes: at once, or at the end of the fault if they are to linger. Records
    /// their ended processes in `seen`.
    fn sustain<'a>(
        &'a self,
        context: &'a FaultContext<'a>,
        seen: &'a mut Value,
    ) -> TryFuture<'a, ()> {
        Box::pin(async move {
            let MembershipOptions { lingers, .. } = context.options_or_default()?;
            let before_kill = if lingers { context.entry.duration } else { Duration::ZERO };
            context.sleep(before_kill).await;
            let administration = administration(context)?;
            let mut gone = Vec::new();
            for &node in context.nodes {
                // The kill may fail because the node has ended by itself when it learned of its removal.
                let killed = context.environment.processes.kill(node).await.ok();
                gone.extend(killed.or_else(|| administration.ended_process(node)));
            }
            seen["gone"] = json!(gone);
            context.sleep(context.entry.duration - before_kill).await;
            Ok(())
        })
    }

    /// Replaces each removed node by a new one, and admits that as a voter. `seen` is what the
    /// injection returned, or null if it failed.
    fn heal<'a>(
        &'a self,
        context: &'a FaultContext<'a>,
        seen: &'a Value,
    ) -> TryFuture<'a, FaultEvidence> {
        Box::pin(async move {
            let Ok(administration) = administration(context) else {
                let reason = "there was no node to remove".to_owned();
                return Ok(FaultEvidence { effective: false, reason, evidence: Value::Null });
            };

            if seen.is_null() {
                // If a node cannot be replaced, the injection did not remove it. Another attempt
                // would fail too.
                if let Err(EnvironmentError(reason)) = may_leave(context, administration) {
                    return Ok(FaultEvidence { effective: false, reason, evidence: Value::Null });
                }
                // The injection failed, so it is unknown whether the nodes were removed.
                administration.remove_all(context.nodes).await?;
            }

            let mut replaced = Vec::new();
            let mut members_after = Members::default();
            for &node in context.nodes {
                replaced.push(administration.replace(node).await?);
            }
            keep_as_learners(context, administration).await?;
            for &node in context.nodes {
                members_after = administration.admit(node).await?;
            }

            Ok(prove(seen, &replaced, &members_after))
        })
    }
}

/// Returns the administration of the cluster, if the fault has a node to remove.
fn administration<'a>(
    context: &FaultContext<'a>,
) -> Result<&'a dyn Administration, EnvironmentError> {
    context.require_nodes()?;
    context.administration()
}

/// Adds the new nodes as learners and waits, if the options ask for that.
async fn keep_as_learners(
    context: &FaultContext<'_>,
    administration: &dyn Administration,
) -> Result<(), EnvironmentError> {
    let MembershipOptions { learner_ms, .. } = context.options_or_default()?;
    if learner_ms > 0 {
        for &node in context.nodes {
            administration.add_learner(node).await?;
        }
        context.sleep(Duration::from_millis(learner_ms)).await;
    }
    Ok(())
}

fn may_leave(
    context: &FaultContext<'_>,
    administration: &dyn Administration,
) -> Result<(), EnvironmentError> {
    context.nodes.iter().try_for_each(|node| administration.may_leave(*node))
}

/// Checks that each node left the voters and ended, and that its successor votes. `seen` is what
/// the injection returned, and `replaced` are the new processes.
fn prove(seen: &Value, replaced: &[ObservedProcess], after_admission: &Members) -> FaultEvidence {
    let after_removal: Members = parse(seen, "without").unwrap_or_default();
    let gone: Vec<ObservedProcess> = parse(seen, "gone").unwrap_or_default();
    let reasons: Result<Vec<String>, String> = replaced
        .iter()
        .map(|new| prove_replacement(new, &gone, &after_removal, after_admission))
        .collect();
    FaultEvidence {
        effective: reasons.is_ok(),
        reason: reasons.map_or_else(|why| why, |all| all.join("; ")),
        evidence: json!({
            "without": after_removal, "gone": gone, "replaced": replaced, "with": after_admission
        }),
    }
}

/// Says how the process `new` has replaced its predecessor in `gone`, or else which step was not
/// observed.
fn prove_replacement(
    new: &ObservedProcess,
    gone: &[ObservedProcess],
    after_removal: &Members,
    after_admission: &Members,
) -> Result<String, String> {
    let node = new.node;
    if after_removal.voters.is_empty() {
        return Err("its removal was not observed".to_owned());
    }
    let Some(old) = gone.iter().find(|old| old.node == node) else {
        return Err(format!("the old process of {node} was not seen to end"));
    };
    if old.state != ProcessState::Gone || old.pid == new.pid {
        return Err(format!("process {} of {node} was still there", old.pid));
    }
    if after_removal.voter(node).is_some() {
        return Err(format!("{node} still voted after its removal"));
    }

    match after_admission.voter(node) {
        Some(member) if after_admission.index > after_removal.index => Ok(format!(
            "{node} left as of entry {}; {member} votes as of entry {}",
            after_removal.index, after_admission.index
        )),
        _ => Err(format!("{node} was not seen to vote again")),
    }
}

fn parse<T: serde::de::DeserializeOwned>(seen: &Value, name: &str) -> Option<T> {
    serde_json::from_value(seen.get(name)?.clone()).ok()
}

#[cfg(test)]
mod tests {
    use super::prove;
    use crate::environment::{Member, Members, ObservedProcess, ProcessState};
    use history::NodeId;
    use serde_json::{Value, json};

    fn members(index: u64, voters: &[(u16, u32)]) -> Members {
        let voters = voters
            .iter()
            .map(|(node, incarnation)| Member { node: NodeId(*node), incarnation: *incarnation });
        Members { index, voters: voters.collect(), learners: Vec::new() }
    }

    fn sighting(pid: u32, state: ProcessState) -> ObservedProcess {
        ObservedProcess { node: NodeId(2), pid, state }
    }

    #[test]
    fn only_a_node_that_left_and_came_back_as_another_counts() {
        let seen =
            |without: &Members, gone: &ObservedProcess| json!({"without": without, "gone": [gone]});
        let gone = sighting(20, ProcessState::Gone);
        let new = sighting(21, ProcessState::Running);
        let without = members(7, &[(1, 0), (3, 0)]);
        let with = members(9, &[(1, 0), (2, 1), (3, 0)]);

        let proof = prove(&seen(&without, &gone), std::slice::from_ref(&new), &with);
        assert!(proof.effective, "{}", proof.reason);
        assert_eq!(proof.reason, "n2 left as of entry 7; n2, incarnation 2 votes as of entry 9");

        let still = members(7, &[(1, 0), (2, 0), (3, 0)]);
        let older = members(6, &[(1, 0), (2, 1), (3, 0)]);
        for (seen, replaced, with) in [
            // The injection failed.
            (Value::Null, &new, &with),
            // The old process was not seen to end.
            (json!({"without": without, "gone": []}), &new, &with),
            // The node still voted after its removal.
            (seen(&still, &gone), &new, &with),
            // The old process still runs.
            (seen(&without, &sighting(20, ProcessState::Running)), &new, &with),
            // The replacement is the old process.
            (seen(&without, &gone), &gone, &with),
            // The node does not vote again.
            (seen(&without, &gone), &new, &without),
            // The node votes only in a list from before its removal.
            (seen(&without, &gone), &new, &older),
        ] {
            let proof = prove(&seen, std::slice::from_ref(replaced), with);
            assert!(!proof.effective, "{}", proof.reason);
        }
    }
}
