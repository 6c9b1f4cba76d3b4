//! Flap: some links are held and released over and over, as with a bad cable or a port that restarts.
//!
//! Each hold is shorter than most timeouts, and the time until the next hold is too short for a recovery. Connections,
//! elections and transfers are therefore interrupted again and again. The proxy switches the links itself, so the period
//! does not depend on how busy the harness is. The fault counts as effective if each link was held at least twice,
//! traffic tried to cross a held link, and none got through.

use crate::class_name;
use crate::classes::traffic::{self, TrafficDelta};
use crate::entry::Entry;
use crate::error::TryFuture;
use crate::fault::{Budget, Capability, Class, Draft, Fault, FaultContext, FaultEvidence, Load};
use crate::network::link::{Heal, Link, LinkRule};
use crate::network::pace::FlapPeriod;
use crate::network::shape::PartitionShape;
use crate::random::{Random, SHAPE_STREAM};
use crate::target::Target;
use history::NodeId;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;

/// The fault class `flap`.
#[derive(Clone, Copy, Debug)]
pub struct Flap;

/// The options of a flap, from the `how` of a schedule entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct FlapOptions {
    held_ms: u64,
    free_ms: u64,
}

impl Default for FlapOptions {
    fn default() -> Self {
        Self { held_ms: 300, free_ms: 300 }
    }
}

/// The allowed range for `held_ms` and `free_ms`. A shorter hold is just a slow link, and a longer
/// one is a partition.
const PERIOD_MS: std::ops::RangeInclusive<u64> = 10..=10_000;

const CLASS: Class = Class {
    about: "holds the links of nodes and releases them, over and over with a fixed period; connections over them are \
         kept or reset at each release, and a new one is accepted and waits for the next",
    reproduction_step: "hold back and release LINKS in turns for TIME",
    fewest_nodes: (2, "a cluster of one node has no link that could flap"),
    // Returns enough time for two holds, even with the longest random period.
    shortest_duration: Duration::from_millis(1200),
    has_shapes: true,
    has_heals: true,
    ..Class::new(class_name::FLAP, Capability::Cut)
};

impl Fault for Flap {
    fn class(&self) -> &Class {
        &CLASS
    }

    fn draw(&self, random: &mut Random, nodes: usize, _budget: &Budget) -> Draft {
        let target =
            random.weighted(&[(65, Target::Leader), (35, Target::One)]).unwrap_or(Target::One);
        let duration = random.between(Duration::from_secs(2), Duration::from_secs(5));
        let deliver = (70, Heal::Deliver);
        let mixed = (20, Heal::Mixed);
        let heal = random.weighted(&[deliver, mixed, (10, Heal::Cut)]);
        let how = FlapOptions { held_ms: 30 + random.below(301), free_ms: 30 + random.below(201) };
        let load = Load::Nodes(target.size(nodes));
        Draft { target, shape: None, heal, duration, load, how: json!(how) }
    }

    fn check(&self, entry: &Entry, _nodes: usize, _budget: &Budget) -> Result<(), String> {
        let FlapOptions { held_ms, free_ms } = entry.options_or_default()?;
        if !PERIOD_MS.contains(&held_ms) || !PERIOD_MS.contains(&free_ms) {
            return Err("`held_ms` and `free_ms` of a flap are between 10 and 10000".to_owned());
        }
        Ok(())
    }

    fn cut(
        &self,
        _environment: &crate::Environment<'_>,
        entry: &Entry,
        nodes: &[NodeId],
        chosen: &[NodeId],
    ) -> Vec<Link> {
        let shape = entry.shape.unwrap_or(PartitionShape::Isolate);
        let mut random = Random::new(entry.seed, SHAPE_STREAM);
        shape.links(nodes, chosen, &mut random).into_iter().collect()
    }

    fn inject<'a>(&'a self, context: &'a FaultContext<'a>) -> TryFuture<'a, Value> {
        Box::pin(async move {
            let how: FlapOptions = context.options_or_default()?;
            let ms = Duration::from_millis;
            let flap = Some(FlapPeriod { held: ms(how.held_ms), free: ms(how.free_ms) });
            let hold = LinkRule::hold(context.entry.heal.unwrap_or_default());
            let rule = LinkRule { flap, ..hold.seeded(context.entry.seed) };
            traffic::hold_links(context, rule).await
        })
    }

    fn heal<'a>(
        &'a self,
        context: &'a FaultContext<'a>,
        seen: &'a Value,
    ) -> TryFuture<'a, FaultEvidence> {
        Box::pin(async move { Ok(prove(&traffic::end_plan(context, seen).await?)) })
    }
}

fn prove(deltas: &[TrafficDelta]) -> FaultEvidence {
    // The counters at the start were read before the first hold, so every hold is counted.
    let fewest_holds = deltas.iter().map(|delta| delta.counters.flaps).min().unwrap_or(0);
    let leaked = traffic::total(deltas, |counters| counters.leaked_bytes);
    let held_bytes = traffic::total(deltas, |counters| counters.held_bytes);
    let hung = traffic::total(deltas, |counters| counters.hung);
    let evidence = json!({ "wires": deltas });

    let (effective, reason) = if deltas.is_empty() {
        (false, "it never took effect".to_owned())
    } else if leaked > 0 {
        (false, format!("{leaked} bytes crossed links that were held"))
    } else if fewest_holds < 2 {
        // A link that was held only once has seen a partition, and no flapping.
        (false, format!("a link was held {fewest_holds} times only"))
    } else if held_bytes == 0 && hung == 0 {
        return traffic::idle("nothing tried to cross a held link", evidence);
    } else {
        (
            true,
            format!(
                "each link was held {fewest_holds} times or more, {held_bytes} bytes and {hung} new connections waited"
            ),
        )
    };
    FaultEvidence { effective, reason, evidence }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::classes::traffic::TrafficDirection;
    use crate::network::link::LinkCounters;

    fn delta(counters: LinkCounters) -> TrafficDelta {
        TrafficDelta {
            direction: TrafficDirection::Link(Link::new(NodeId(1), NodeId(2))),
            counters,
        }
    }

    #[test]
    fn two_holds_that_were_tried_and_did_not_leak_are_a_proof() {
        let good = LinkCounters { flaps: 2, held_bytes: 5, ..LinkCounters::default() };
        assert!(prove(&[delta(good)]).effective);
        let hung = LinkCounters { flaps: 2, hung: 1, ..LinkCounters::default() };
        assert!(prove(&[delta(hung)]).effective);

        assert!(!prove(&[]).effective, "there are no counters");
        assert!(
            !prove(&[delta(LinkCounters { leaked_bytes: 1, ..good })]).effective,
            "a byte crossed a held link"
        );
        assert!(
            !prove(&[delta(good), delta(LinkCounters { flaps: 1, ..good })]).effective,
            "each link must be held twice"
        );
        assert!(
            !prove(&[delta(LinkCounters { held_bytes: 0, ..good })]).effective,
            "nothing tried to cross"
        );
    }
}
