//! Bit flip: one bit in a file of a node is flipped while the node is down.
//!
//! A node must detect the damage. It may refuse to start, but it must not start with data that it never wrote. The bit
//! is never in the newest file or near the end of a file: damage to the last record looks like a torn write, and no log
//! can tell the two apart. If a node refuses to start, it stays down until the fault is healed. Then the bit is flipped
//! back, as if the file had been restored from a copy, and the node starts again with its old data. The node's data is
//! never wiped, because this fault cannot remove the node from the cluster.
//!
//! The fault works on ordinary files and needs no special disk.

use crate::classes::disks::{disks, first_not_running, kill_all};
use crate::disk::FlippedBit;
use crate::entry::Entry;
use crate::environment::ObservedProcess;
use crate::error::TryFuture;
use crate::fault::{Budget, Capability, Context, Draft, Evidence, Fault};
use crate::random::Random;
use crate::target::Target;
use history::NodeId;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;

/// The fault class `bit-flip`.
#[derive(Clone, Copy, Debug)]
pub struct BitFlip;

/// The damage to one node, and how the node reacted.
#[derive(Debug, Serialize, Deserialize)]
struct DamagedNode {
    node: NodeId,
    flipped: FlippedBit,
    /// Why the node refused to start; `None` if it started.
    refused: Option<String>,
}

impl Fault for BitFlip {
    fn name(&self) -> &'static str {
        "bit-flip"
    }

    fn about(&self) -> &'static str {
        "kills nodes, flips one bit in an idle file of each, and restarts them; a node that refuses to start stays down until \
         the bit is restored, so it does not test how a node is replaced"
    }

    fn reproduction_step(&self) -> String {
        "kill NODES, flip one bit in an older data file, and restart".to_owned()
    }

    fn power(&self) -> Capability {
        Capability::Kill
    }

    fn wants_new_files(&self) -> bool {
        true
    }

    fn why_over_budget(&self, budget: &Budget) -> Option<String> {
        let nothing = budget.damaged == 0;
        nothing.then(|| "the system does not claim to survive damage to its files".to_owned())
    }

    fn draw(&self, random: &mut Random, nodes: usize, budget: &Budget) -> Draft {
        let several = budget.damaged.min(budget.down) >= Target::Minority.size(nodes) && nodes > 2;
        let choices = [(80, Target::One), (if several { 20 } else { 0 }, Target::Minority)];
        let target = random.weighted(&choices).unwrap_or(Target::One);
        let duration = random.between(Duration::from_millis(500), Duration::from_secs(2));
        Draft::new(target, nodes, duration)
    }

    fn check(&self, entry: &Entry, nodes: usize, budget: &Budget) -> Result<(), String> {
        entry.check_no_options()?;
        let (hit, most) = (entry.target.size(nodes), budget.damaged);
        if hit <= most {
            return Ok(());
        }
        Err(format!("{hit} of {nodes} nodes would be damaged at once, at most {most} may"))
    }

    fn heal_time(&self) -> Duration {
        Duration::from_millis(1500)
    }

    fn takes_down(&self) -> bool {
        true
    }

    fn inject<'a>(&'a self, context: &'a Context<'a>) -> TryFuture<'a, Value> {
        Box::pin(async move {
            let mut hits = Vec::new();
            for &node in context.nodes {
                context.environment.kill(node).await?;
                let seed = context.entry.seed ^ u64::from(node.0);
                let flipped = disks(context)?.flip(node, seed).await?;
                let restarted = context.environment.restart(node).await;
                match flipped {
                    Some(flipped) => {
                        let refused = restarted.err().map(|error| error.to_string());
                        hits.push(DamagedNode { node, flipped, refused });
                    }
                    None => {
                        restarted?;
                    }
                }
            }
            Ok(json!(hits))
        })
    }

    fn heal<'a>(&'a self, context: &'a Context<'a>, seen: &'a Value) -> TryFuture<'a, Evidence> {
        Box::pin(async move {
            let hits = Vec::<DamagedNode>::deserialize(seen).unwrap_or_default();
            kill_all(context).await;
            let mut turned_back = Vec::new();
            for &node in context.nodes {
                turned_back.push(disks(context)?.flip_back(node).await?);
            }
            let restarted = context.restart_all().await?;
            Ok(prove(context, &hits, &turned_back, &restarted))
        })
    }
}

fn prove(
    context: &Context<'_>,
    hits: &[DamagedNode],
    back: &[bool],
    restarted: &[ObservedProcess],
) -> Evidence {
    let refused = hits.iter().filter(|hit| hit.refused.is_some()).count();
    let (effective, reason) = if hits.is_empty() {
        (false, "no node had an idle file".to_owned())
    } else if let Some(node) = first_not_running(context.nodes, restarted) {
        (false, format!("{node} was not seen running again"))
    } else {
        let all = hits.len();
        (true, format!("{all} nodes were started on a flipped bit, {refused} of them refused"))
    };
    let evidence = json!({ "hits": hits, "turned_back": back, "restarted": restarted });
    Evidence { effective, reason, evidence }
}
