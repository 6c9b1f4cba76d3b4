//! Transfer: the leader is told to transfer its leadership, as an operator does before maintenance.
//!
//! Nothing breaks, so nothing has to be healed. The fault tests a change of leader without any
//! unresponsive node.

use crate::class_name;
use crate::entry::Entry;
use crate::environment::Handover;
use crate::error::TryFuture;
use crate::fault::{Budget, Capability, Class, Draft, Fault, FaultContext, FaultEvidence, Load};
use crate::random::Random;
use crate::target::Target;
use serde::Deserialize;
use serde_json::{Value, json};
use std::time::Duration;

/// The fault class `transfer`.
#[derive(Clone, Copy, Debug)]
pub struct Transfer;

const CLASS: Class = Class {
    about: "has the leader hand its leadership over to a node by name; all processes and links stay whole, so it does \
         not test that the loss of a leader is noticed",
    reproduction_step: "transfer the leadership to NODES",
    fewest_nodes: (2, "a cluster of one node has no other node to lead"),
    is_core: true,
    can_target_down_node: true,
    ..Class::new(class_name::TRANSFER, Capability::Transfer)
};

impl Fault for Transfer {
    fn class(&self) -> &Class {
        &CLASS
    }

    fn draw(&self, random: &mut Random, _nodes: usize, _budget: &Budget) -> Draft {
        let duration = random.between(Duration::from_millis(100), Duration::from_millis(400));
        let load = Load::Nodes(0);
        let how = Value::Null;
        Draft { target: Target::Follower, shape: None, heal: None, duration, load, how }
    }

    /// Returns no load, because a transfer disables no node.
    fn load(&self, _entry: &Entry, _nodes: usize, _budget: &Budget) -> Load {
        Load::Nodes(0)
    }

    fn check(&self, entry: &Entry, nodes: usize, _budget: &Budget) -> Result<(), String> {
        entry.check_no_options()?;
        if entry.target == Target::Leader || entry.target.size(nodes) != 1 {
            return Err(format!(
                "a transfer needs one node that does not lead, not `{}`",
                entry.target
            ));
        }
        Ok(())
    }

    fn inject<'a>(&'a self, context: &'a FaultContext<'a>) -> TryFuture<'a, Value> {
        Box::pin(async move {
            context.require_nodes()?;
            Ok(json!(context.administration()?.transfer(context.nodes[0]).await?))
        })
    }

    /// Undoes nothing. Only checks that the handover in `seen` made the chosen node the leader of a
    /// later term.
    fn heal<'a>(
        &'a self,
        context: &'a FaultContext<'a>,
        seen: &'a Value,
    ) -> TryFuture<'a, FaultEvidence> {
        Box::pin(async move {
            let (effective, reason) = match Handover::deserialize(seen) {
                Err(_) => (false, "leadership was not handed over".to_owned()),
                Ok(done) if context.nodes.first() != Some(&done.to) => {
                    (false, format!("{} leads, which was not asked to", done.to))
                }
                Ok(done) if done.to == done.from || done.to_term <= done.from_term => {
                    (false, format!("{} led already", done.to))
                }
                Ok(done) => {
                    let Handover { from, from_term, to, to_term } = done;
                    (true, format!("{from} led term {from_term}, then {to} led term {to_term}"))
                }
            };
            Ok(FaultEvidence { effective, reason, evidence: seen.clone() })
        })
    }
}
