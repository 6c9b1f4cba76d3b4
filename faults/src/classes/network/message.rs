//! The fault class `message`: it draws rules for the relays, and proves their effect from the
//! relays' counters.

use crate::class_name;
use crate::classes::traffic::links_touching;
use crate::entry::Entry;
use crate::error::{EnvironmentError, TryFuture};
use crate::fault::{Budget, Capability, Class, Draft, Fault, FaultContext, FaultEvidence, Load};
use crate::message::{MessageCounts, MessageRule, Messages};
use crate::network::link::Link;
use crate::random::Random;
use crate::target::Target;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

/// The fault class `message`.
#[derive(Clone, Copy, Debug)]
pub struct Message;

/// The options of a fault that holds the requests for votes, in place of a [`MessageRule`].
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct HoldOptions {
    hold: String,
}

const VOTES: &str = "votes";

const CLASS: Class = Class {
    about: "loses, delays and reorders gRPC calls between nodes and their answers, whatever they contain; \
         if the system claims to survive replays, it also repeats them, and disturbs single messages of a stream",
    reproduction_step: "disturb single gRPC messages of NODES for TIME",
    fewest_nodes: (2, "a cluster of one node sends no messages"),
    left_out_of_all: Some(
        "it needs a relay between the nodes; a system file adds it to `all` with `grpc_peers = true`",
    ),
    ..Class::new(class_name::MESSAGE, Capability::Message)
};

impl Fault for Message {
    fn class(&self) -> &Class {
        &CLASS
    }

    fn draw(&self, random: &mut Random, _nodes: usize, _budget: &Budget) -> Draft {
        let target =
            random.weighted(&[(80, Target::All), (20, Target::Leader)]).unwrap_or(Target::All);
        let duration = random.between(Duration::from_secs(3), Duration::from_secs(8));
        let how = json!(draw_rule(random));
        Draft { target, shape: None, heal: None, duration, load: Load::Nodes(0), how }
    }

    /// Returns no load: the fault disables no node, because most messages arrive, and Raft sends
    /// lost messages again.
    fn load(&self, _entry: &Entry, _nodes: usize, _budget: &Budget) -> Load {
        Load::Nodes(0)
    }

    fn check(&self, entry: &Entry, _nodes: usize, _budget: &Budget) -> Result<(), String> {
        if !is_hold(entry) {
            return rule(entry)?.check();
        }
        let HoldOptions { hold } = entry.options()?;
        if hold == VOTES { Ok(()) } else { Err(format!("`hold` can only be \"{VOTES}\"")) }
    }

    fn inject<'a>(&'a self, context: &'a FaultContext<'a>) -> TryFuture<'a, Value> {
        Box::pin(async move {
            let FaultContext { entry, environment, nodes, .. } = *context;
            let messages = messages(context)?;
            let links = links_touching(&environment.processes.nodes(), nodes).into_iter().collect();
            if !is_hold(entry) {
                messages.begin(entry.id, links, rule(entry).map_err(EnvironmentError)?, entry.seed);
            } else if messages.reads_raft() {
                messages.hold_votes(entry.id, links);
            } else {
                return Err(EnvironmentError(
                    "`hold` needs `raft` in the system's file".to_owned(),
                ));
            }
            Ok(Value::Null)
        })
    }

    fn heal<'a>(
        &'a self,
        context: &'a FaultContext<'a>,
        _seen: &'a Value,
    ) -> TryFuture<'a, FaultEvidence> {
        Box::pin(async move {
            let messages = messages(context)?;
            let counts = messages.end(context.entry.id);
            let mut evidence = prove(&counts);
            if is_hold(context.entry) {
                evidence.reason = describe_hold(&counts);
            }
            let asks_for_repeats =
                rule(context.entry).is_ok_and(|rule| rule.replay || rule.duplicate > 0.0);
            if asks_for_repeats && !messages.can_repeat() {
                evidence.reason += "; repeats need the claim `survives_replays`";
            }
            for (port, protocol) in messages.untouched() {
                evidence.reason +=
                    &format!("; port {port} carries {protocol}, which is not tested");
            }
            Ok(evidence)
        })
    }
}

/// Draws a rule. Most rules reorder messages, because reordering finds the most bugs. Delays long enough to prevent an
/// election are rare.
fn draw_rule(random: &mut Random) -> MessageRule {
    let max_delay_ms = random.weighted(&[(20, 0), (30, 40), (30, 100), (20, 200)]).unwrap_or(100);
    let drop_request = draw_share(random, 60, [1, 5, 15]);
    let drop_reply = draw_share(random, 40, [5, 10, 20]);
    let duplicate = draw_share(random, 80, [5, 20, 50]);
    // Repeats need a claim that the system may lack, so every rule also delays or loses messages.
    let loses = drop_request > 0.0 || drop_reply > 0.0;
    let max_delay_ms = if max_delay_ms == 0 && !loses { 40 } else { max_delay_ms };
    let keeps_order = max_delay_ms == 0 && duplicate == 0.0;
    let replay = random.chance(60) || keeps_order;
    MessageRule { drop_request, drop_reply, duplicate, delay_ms: [0, max_delay_ms], replay }
}

/// Draws a share of the messages, from 0 to 1. With a chance of `chance_percent` it is any of
/// `percents`, and otherwise zero.
fn draw_share(random: &mut Random, chance_percent: u64, percents: [u32; 3]) -> f64 {
    let happens = random.chance(chance_percent);
    let equally_weighted = percents.map(|percent| (1, percent));
    let percent = random.weighted(&equally_weighted).unwrap_or(0);
    if happens { f64::from(percent) / 100.0 } else { 0.0 }
}

fn is_hold(entry: &Entry) -> bool {
    entry.how.get("hold").is_some()
}

fn describe_hold(counts: &BTreeMap<Link, MessageCounts>) -> String {
    let held: u64 = counts.values().map(|link| link.dropped_requests).sum();
    let delivered: u64 = counts.values().map(|link| link.delayed).sum();
    format!("{held} requests for votes were held, and {delivered} were delivered beside a rival's")
}

fn rule(entry: &Entry) -> Result<MessageRule, String> {
    entry.options()
}

fn messages<'a>(context: &FaultContext<'a>) -> Result<&'a dyn Messages, EnvironmentError> {
    let none = || EnvironmentError("the nodes' calls do not go through relays here".to_owned());
    context.environment.messages.ok_or_else(none)
}

fn prove(counts: &BTreeMap<Link, MessageCounts>) -> FaultEvidence {
    let all = counts.values().fold(MessageCounts::default(), |sum, link| MessageCounts {
        requests: sum.requests + link.requests,
        replies: sum.replies + link.replies,
        dropped_requests: sum.dropped_requests + link.dropped_requests,
        dropped_replies: sum.dropped_replies + link.dropped_replies,
        duplicated: sum.duplicated + link.duplicated,
        delayed: sum.delayed + link.delayed,
        reordered: sum.reordered + link.reordered,
        replayed: sum.replayed + link.replayed,
    });

    let MessageCounts {
        dropped_requests, dropped_replies, duplicated, reordered, replayed, ..
    } = all;
    let reason = match (all.requests, all.touched()) {
        (0, 0) => "no message came".to_owned(),
        (seen, 0) => format!("of {seen} messages each arrived once and in order"),
        (seen, _) => format!(
            "of {seen} messages {dropped_requests} and {dropped_replies} answers were lost, {duplicated} came twice, \
             {reordered} came after later ones, {replayed} old ones came again"
        ),
    };

    let links: Vec<Value> =
        counts.iter().map(|(link, c)| json!({"link": link, "counts": c})).collect();
    FaultEvidence {
        effective: all.touched() > 0,
        reason,
        evidence: json!({ "counts": all, "links": links }),
    }
}
