//! The faults `bit-flip` and `truncate` kill a node, damage one of its files, and start it again.
//!
//! A node must detect the damage. It may refuse to start, but it must not serve data that it never wrote. A node that
//! refuses stays down until the heal. The heal undoes the damage, as if the file had been restored from a copy, and
//! starts the node again. The node's data is never wiped, because the fault cannot remove the node from the cluster.
//!
//! These faults work on ordinary files and need no special disk.

use crate::class_name;
use crate::classes::disks::{disks, first_not_running, kill_all};
use crate::entry::Entry;
use crate::error::{EnvironmentError, TryFuture};
use crate::fault::{Budget, Capability, Claim, Class, Draft, Fault, FaultContext, FaultEvidence};
use crate::random::Random;
use crate::target::Target;
use serde_json::{Value, json};
use std::time::Duration;

/// Defines a class that does the given damage.
macro_rules! damage_class {
    ($class:ident, name: $name:expr, about: $about:literal, step: $step:literal, damage: $damage:expr,) => {
        #[doc = concat!("A class of faults: ", $about, ".")]
        #[derive(Clone, Copy, Debug)]
        pub struct $class;

        impl Fault for $class {
            fn class(&self) -> &Class {
                const CLASS: Class = Class {
                    about: $about,
                    reproduction_step: $step,
                    wants_new_files: matches!($damage, Damage::FlippedBit),
                    fewest_nodes: (2, "a single node has no peer to repair it"),
                    claim: Some(Claim::Damage),
                    heal_time: Duration::from_millis(1500),
                    takes_down: true,
                    damages_files: true,
                    ..Class::new($name, Capability::Kill)
                };
                &CLASS
            }

            fn draw(&self, random: &mut Random, nodes: usize, budget: &Budget) -> Draft {
                let several =
                    budget.damaged.min(budget.down) >= Target::Minority.size(nodes) && nodes > 2;
                let choices = [(80, Target::One), (if several { 20 } else { 0 }, Target::Minority)];
                let target = random.weighted(&choices).unwrap_or(Target::One);
                let duration = random.between(Duration::from_millis(500), Duration::from_secs(2));
                Draft::new(target, nodes, duration)
            }

            fn check(&self, entry: &Entry, nodes: usize, budget: &Budget) -> Result<(), String> {
                entry.check_no_options()?;
                let hit = entry.target.size(nodes);
                let most = budget.damaged;
                if hit <= most {
                    return Ok(());
                }
                Err(format!("{hit} of {nodes} nodes would be damaged at once, at most {most} may"))
            }

            fn inject<'a>(&'a self, context: &'a FaultContext<'a>) -> TryFuture<'a, Value> {
                Box::pin(inject(context, $damage))
            }

            fn heal<'a>(
                &'a self,
                context: &'a FaultContext<'a>,
                seen: &'a Value,
            ) -> TryFuture<'a, FaultEvidence> {
                Box::pin(heal(context, $damage, seen))
            }
        }
    };
}

damage_class! {
    BitFlip,
    name: class_name::BIT_FLIP,
    about: "kills nodes, flips one bit in a file of each, and restarts them; a node that refuses to start stays down until \
            the bit is restored, so it does not test how a node is replaced",
    step: "kill NODES, flip one bit in a data file, and restart",
    damage: Damage::FlippedBit,
}

damage_class! {
    Truncate,
    name: class_name::TRUNCATE,
    about: "kills nodes, cuts the end off one file of each, and restarts them; a node that refuses to start stays down until \
            the file is restored, so it does not test how a node is replaced",
    step: "kill NODES, cut the end off a data file, and restart",
    damage: Damage::Truncation,
}

/// What is done to the file.
#[derive(Clone, Copy, Debug)]
enum Damage {
    /// Which bytes may be hit depends on what the system claims ([`crate::disk::Disks::flip`]).
    FlippedBit,
    /// The lost bytes may have been synced and acknowledged. To the node, that looks like a torn write, so it can
    /// recover only with the help of its peers. This needs a stronger claim than a flipped bit does.
    Truncation,
}

/// Kills each node, damages one of its files, and tries to restart it. Returns a list of the
/// damaged nodes, each with the place of the damage and the reason if it refused to start.
async fn inject(context: &FaultContext<'_>, damage: Damage) -> Result<Value, EnvironmentError> {
    let mut hits = Vec::new();
    for &node in context.nodes {
        context.environment.processes.kill(node).await?;
        let disks = disks(context)?;
        let seed = context.entry.seed ^ u64::from(node.0);
        let (name, place) = match damage {
            Damage::FlippedBit => ("flipped", json!(disks.flip(node, seed).await?)),
            Damage::Truncation => ("truncated", json!(disks.truncate(node, seed).await?)),
        };
        let restarted = context.environment.processes.restart(node).await;
        if place.is_null() {
            // Nothing was damaged, so the node has no reason to refuse.
            restarted?;
        } else {
            let refused = restarted.err().map(|error| error.to_string());
            hits.push(json!({ "node": node, name: place, "refused": refused }));
        }
    }
    Ok(json!(hits))
}

/// Kills the nodes, undoes the damage of either kind, and restarts them. `seen` is the list from
/// [`inject`]. The fault is effective if a file was damaged and all nodes run again.
async fn heal(
    context: &FaultContext<'_>,
    damage: Damage,
    seen: &Value,
) -> Result<FaultEvidence, EnvironmentError> {
    let hits = seen.as_array().map_or(&[][..], Vec::as_slice);
    kill_all(context).await;
    let mut turned_back = Vec::new();
    for &node in context.nodes {
        turned_back.push(disks(context)?.flip_back(node).await?);
    }
    let restarted = context.restart_all().await?;

    let (effective, reason) = if hits.is_empty() {
        (false, "no node had a file that may be damaged".to_owned())
    } else if let Some(node) = first_not_running(context.nodes, &restarted) {
        (false, format!("{node} was not seen running again"))
    } else {
        let all = hits.len();
        let refused = hits.iter().filter(|hit| !hit["refused"].is_null()).count();
        let what = match damage {
            Damage::FlippedBit => "a flipped bit",
            Damage::Truncation => "a truncated file",
        };
        (true, format!("{all} nodes were started on {what}, {refused} of them refused"))
    };

    let evidence = json!({ "hits": hits, "turned_back": turned_back, "restarted": restarted });
    Ok(FaultEvidence { effective, reason, evidence })
}
