//! Slow: the traffic to and from some nodes is delayed, has jitter or a limited rate, arrives in small pieces, or
//! stalls as if packets were lost.
//!
//! Nothing is lost or reordered (see [`Pace`]). Failure detectors are designed to tolerate slow nodes, but timeouts,
//! leases and flow control often are not. The fault counts as effective if the proxy delayed some data, and more than
//! half of that data got the full requested delay.

use crate::class_name;
use crate::classes::traffic::{self, TrafficDelta, TrafficDirection};
use crate::entry::Entry;
use crate::error::TryFuture;
use crate::fault::{
    Budget, Capability, Class, Draft, Fault, FaultContext, FaultEvidence, Load, draw_target,
};
use crate::network::link::{ClientRule, LinkRule, NetworkPlan};
use crate::network::pace::{Distribution, Pace};
use crate::random::Random;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;

/// The fault class `slow`.
#[derive(Clone, Copy, Debug)]
pub struct Slow;

/// The options of the fault `slow`, from the `how` of a schedule entry. At least one effect must be set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct SlowOptions {
    /// The constant delay in each direction.
    latency_ms: u64,
    /// The maximum of the random extra delay, or its mean if the distribution is exponential.
    jitter_ms: u64,
    distribution: Distribution,
    /// The throughput limit of a link in each direction.
    bytes_per_second: u64,
    /// The largest number of bytes in one write.
    slice_bytes: u32,
    /// The pause between two writes, if `slice_bytes` limits their size.
    slice_pause_ms: u64,
    /// The percentage of 10 ms slots whose data is delayed as if it had been lost and retransmitted.
    stall_percent: u8,
    /// Whether the nodes' client traffic is slowed too.
    clients: bool,
}

/// The longest allowed delay. It exceeds the usual timeouts of nodes and clients, so a larger value must be a mistake.
const MAX_DELAY_MS: u64 = 10_000;
/// The longest delay that does not disrupt a cluster: a third of the shortest default election timeout.
const HARMLESS_DELAY_MS: u64 = 100;
/// The smallest allowed slice. With smaller ones, nearly all traffic would be packet headers.
const MIN_SLICE_BYTES: u32 = 16;
/// The lowest allowed rate. A slower link would carry next to nothing during a run.
const MIN_BYTES_PER_SECOND: u64 = 1000;

impl SlowOptions {
    fn rule(&self, seed: u64) -> LinkRule {
        let ms = Duration::from_millis;
        let pace = Pace {
            jitter: ms(self.jitter_ms),
            distribution: self.distribution,
            bytes_per_second: self.bytes_per_second,
            slice_bytes: self.slice_bytes,
            slice_pause: ms(self.slice_pause_ms),
            stall_percent: self.stall_percent,
            seed,
        };
        LinkRule { pace, ..LinkRule::delayed(ms(self.latency_ms)) }
    }

    /// Returns whether heartbeats and elections still succeed, so that the nodes do not count as down.
    fn is_harmless(&self) -> bool {
        let Self { latency_ms, jitter_ms, distribution, clients, .. } = *self;
        let only_latency = Self { latency_ms, jitter_ms, distribution, clients, ..Self::default() };
        *self == only_latency
            && distribution == Distribution::Uniform
            && latency_ms + jitter_ms <= HARMLESS_DELAY_MS
    }

    fn check(&self) -> Result<(), String> {
        let Self { latency_ms, jitter_ms, slice_bytes, slice_pause_ms, stall_percent, .. } = *self;
        let longest = latency_ms.max(jitter_ms).max(slice_pause_ms);

        // Any seed will do for this check.
        if !self.rule(0).is_slow() {
            return Err("it asks for nothing: try `\"how\": {\"latency_ms\": 100}`".to_owned());
        }
        if longest > MAX_DELAY_MS {
            return Err(format!("{longest} ms is longer than {MAX_DELAY_MS} ms"));
        }
        if self.bytes_per_second != 0 && self.bytes_per_second < MIN_BYTES_PER_SECOND {
            return Err(format!(
                "`bytes_per_second` is 0 (no limit) or at least {MIN_BYTES_PER_SECOND}"
            ));
        }
        if (slice_bytes == 0) != (slice_pause_ms == 0) {
            return Err("`slice_bytes` and `slice_pause_ms` go together".to_owned());
        }
        if slice_bytes != 0 && slice_bytes < MIN_SLICE_BYTES {
            return Err(format!("`slice_bytes` is 0 (no slices) or at least {MIN_SLICE_BYTES}"));
        }
        if stall_percent > 100 {
            return Err("`stall_percent` is at most 100".to_owned());
        }

        Ok(())
    }

    /// Draws one kind of slowness, often with jitter.
    fn draw(random: &mut Random) -> Self {
        let exponential = random.chance(50);
        let distribution =
            if exponential { Distribution::Exponential } else { Distribution::Uniform };
        let clients = random.chance(50);
        let mut how = Self { distribution, clients, ..Self::default() };
        match random.below(100) {
            0..45 => {
                how.latency_ms = 10 + random.below(111);
                how.jitter_ms = random.below(how.latency_ms);
            }
            45..65 => how.stall_percent = u8::try_from(1 + random.below(5)).unwrap_or(1),
            65..85 => how.bytes_per_second = 20_000 + random.below(280_001),
            _ => {
                how.slice_bytes = u32::try_from(32 + random.below(225)).unwrap_or(32);
                how.slice_pause_ms = 1 + random.below(3);
            }
        }
        how
    }
}

const CLASS: Class = Class {
    about: "delays traffic to and from nodes: latency with jitter, a limited rate, small writes with pauses, \
         or stalls as long as TCP waits when packets are lost; no packet is really lost",
    reproduction_step: "delay the traffic of NODES for TIME",
    is_core: true,
    fewest_nodes: (2, "a cluster of one node has no link to slow down"),
    can_target_down_node: true,
    // The pause between two slices sets a rate, so it does not depend on the timers of the nodes.
    scaled_options: Some(&["latency_ms", "jitter_ms"]),
    ..Class::new(class_name::SLOW, Capability::Cut)
};

impl Fault for Slow {
    fn class(&self) -> &Class {
        &CLASS
    }

    fn draw(&self, random: &mut Random, nodes: usize, budget: &Budget) -> Draft {
        let target = draw_target(random, nodes, budget, [50, 30, 20]);
        let duration = random.between(Duration::from_secs(2), Duration::from_secs(5));
        let how = json!(SlowOptions::draw(random));
        Draft { how, ..Draft::new(target, nodes, duration) }
    }

    fn load(&self, entry: &Entry, nodes: usize, _budget: &Budget) -> Load {
        let is_harmless =
            entry.options_or_default::<SlowOptions>().is_ok_and(|how| how.is_harmless());
        Load::Nodes(if is_harmless { 0 } else { entry.target.size(nodes) })
    }

    fn check(&self, entry: &Entry, _nodes: usize, _budget: &Budget) -> Result<(), String> {
        entry.options_or_default::<SlowOptions>()?.check()
    }

    fn inject<'a>(&'a self, context: &'a FaultContext<'a>) -> TryFuture<'a, Value> {
        Box::pin(async move {
            let how = context.options_or_default::<SlowOptions>()?;
            let rule = how.rule(context.entry.seed);
            let links =
                traffic::links_touching(&context.environment.processes.nodes(), context.nodes);
            let mut touched: Vec<TrafficDirection> =
                links.iter().copied().map(TrafficDirection::Link).collect();
            let rules = links.into_iter().map(|link| (link, rule)).collect();
            let mut plan = NetworkPlan { rules, ..NetworkPlan::default() };
            if how.clients {
                for &node in context.nodes {
                    plan.clients.insert(node, ClientRule { inward: rule, outward: rule });
                    touched.extend([
                        TrafficDirection::FromClients(node),
                        TrafficDirection::ToClients(node),
                    ]);
                }
            }
            let applied = context.add_plan(plan).await?;
            Ok(traffic::read_counters(&applied, touched))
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
    let slowed = traffic::total(deltas, |counters| counters.slowed);
    // `prompt` counts the pieces that got less than the requested delay, or none at all.
    let prompt = traffic::total(deltas, |counters| counters.prompt);
    let (effective, reason) = if deltas.is_empty() {
        (false, "it never took effect".to_owned())
    } else if slowed == 0 {
        (false, "nothing that passed was late".to_owned())
    } else if prompt * 2 >= slowed {
        (false, format!("{prompt} pieces passed sooner than asked, {slowed} late"))
    } else {
        (true, format!("{slowed} pieces passed late, {prompt} of them sooner than asked"))
    };
    FaultEvidence { effective, reason, evidence: json!({ "wires": deltas }) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::link::LinkCounters;
    use history::NodeId;

    fn delta(slowed: u64, prompt: u64) -> TrafficDelta {
        let counters =
            LinkCounters { slowed, prompt, forwarded_bytes: 9, ..LinkCounters::default() };
        TrafficDelta {
            direction: TrafficDirection::Link(crate::Link::new(NodeId(1), NodeId(2))),
            counters,
        }
    }

    #[test]
    fn only_lateness_is_a_proof() {
        assert!(!prove(&[]).effective, "there are no counters");
        assert!(!prove(&[delta(0, 0)]).effective, "bytes passed in time");
        assert!(!prove(&[delta(10, 5)]).effective, "half of it too early");
        assert!(
            prove(&[delta(0, 0), delta(10, 4)]).effective,
            "one link that was mostly late is enough"
        );
    }

    #[test]
    fn what_is_drawn_can_be_played() {
        let mut random = Random::new(3, 1);
        let mut kinds = [0; 4];
        for _ in 0..200 {
            let how = SlowOptions::draw(&mut random);
            assert_eq!(how.check(), Ok(()), "{how:?}");
            let asks = [
                how.latency_ms > 0,
                how.stall_percent > 0,
                how.bytes_per_second > 0,
                how.slice_bytes > 0,
            ];
            for (count, asks) in kinds.iter_mut().zip(asks) {
                *count += u32::from(asks);
            }
        }

        assert!(kinds.iter().all(|&count| count > 20), "{kinds:?}");
    }

    #[test]
    fn what_makes_no_sense_is_refused() {
        let check = |how: Value| serde_json::from_value::<SlowOptions>(how).unwrap().check();
        assert_eq!(check(json!({"latency_ms": 50, "clients": true})), Ok(()));
        assert!(check(json!({"clients": true})).unwrap_err().contains("asks for nothing"));
        assert!(check(json!({"latency_ms": 60_000})).is_err());
        assert!(check(json!({"slice_bytes": 100})).is_err());
        assert!(check(json!({"slice_bytes": 2, "slice_pause_ms": 1})).is_err());
        assert!(check(json!({"bytes_per_second": 10})).is_err());
        assert!(check(json!({"stall_percent": 101})).is_err());
        assert!(
            serde_json::from_value::<SlowOptions>(json!({"latency": 50})).is_err(),
            "no such word"
        );
    }
}
