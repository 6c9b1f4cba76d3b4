//! The faults `packet-loss`, `packet-duplicate` and `packet-reorder` each disturb a share of the packets between some
//! nodes and their peers, in both directions.
//!
//! Any IP network may do these things, so they are fair to every system. TCP repairs them and only becomes slower. A
//! protocol on UDP sees them. A fault counts as effective if it affected at least one packet.
//!
//! With the option `connection`, a `packet-loss` holds or resets one TCP connection, and leaves all others alone.

use crate::class_name;
use crate::classes::SmallForm;
use crate::classes::traffic::{idle, links_touching};
use crate::entry::Entry;
use crate::environment::{Disturbance, Packets};
use crate::error::{EnvironmentError, TryFuture};
use crate::fault::{
    Budget, Capability, Class, Draft, Fault, FaultContext, FaultEvidence, Load, draw_target,
};
use crate::network::link::Link;
use crate::random::Random;
use crate::target::Target;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;

/// The default of `how.percent`.
const USUAL_PERCENT: u8 = 10;
/// The longest delay that does not disrupt a cluster, as for `slow`.
const HARMLESS_DELAY_MS: u64 = 100;

/// The random stream that chooses the peer of a single connection.
const PEER_STREAM: u64 = 2;

/// The values of `how.connection`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum ConnectionFate {
    Hang,
    Reset,
}

/// Defines a class and its options. A further option is a duration, which lies between 1 and its maximum and is the
/// argument of the disturbance. `fate` completes the sentence "3 of 40 packets …". The class's own methods follow.
macro_rules! packet_class {
    (
        $class:ident, name: $name:expr, about: $about:literal, step: $step:literal,
        options: $options:ident $({ $option:ident: $default:literal, max: $max:literal })?,
        $(single: $single:ident,)?
        disturbance: $disturbance:ident, fate: $fate:literal, $($methods:item)*
    ) => {
        #[doc = concat!("A class of faults: ", $about, ".")]
        #[derive(Clone, Copy, Debug)]
        pub struct $class;

        /// The options of the class, from the `how` of a schedule entry.
        #[derive(Clone, Copy, Debug, Serialize, Deserialize)]
        #[serde(default, deny_unknown_fields)]
        struct $options {
            /// The share of the packets that is disturbed.
            percent: u8,
            $($option: u64,)?
            $(#[serde(skip_serializing_if = "Option::is_none")] $single: Option<ConnectionFate>,)?
        }

        impl Default for $options {
            fn default() -> Self {
                Self { percent: USUAL_PERCENT, $($option: $default,)? $($single: None,)? }
            }
        }

        impl Fault for $class {
            fn class(&self) -> &Class {
                const CLASS: Class = Class {
                    about: $about,
                    reproduction_step: $step,
                    needs_packets: true,
                    fewest_nodes: (2, "a cluster of one node sends no packets between nodes"),
                    can_target_down_node: true,
                    // A delay must stay harmless, whatever the timers of the nodes are.
                    scaled_options: Some(&[]),
                    ..Class::new($name, Capability::Cut)
                };
                &CLASS
            }

            fn check(&self, entry: &Entry, _nodes: usize, _budget: &Budget) -> Result<(), String> {
                let how: $options = entry.options_or_default()?;
                $(check_range(stringify!($option), how.$option, $max)?;)?
                check_range("percent", how.percent.into(), 100)
            }

            fn inject<'a>(&'a self, context: &'a FaultContext<'a>) -> TryFuture<'a, Value> {
                Box::pin(async move {
                    let how: $options = context.options_or_default()?;
                    // Only `packet-loss` has `$single`, its option `connection`.
                    $(if let Some(fate) = how.$single {
                        return begin_on_connection(context, fate, how.percent);
                    })?
                    let disturbance = Disturbance::$disturbance $((Duration::from_millis(how.$option)))?;
                    begin(context, disturbance, how.percent)
                })
            }

            fn heal<'a>(&'a self, context: &'a FaultContext<'a>, _seen: &'a Value) -> TryFuture<'a, FaultEvidence> {
                Box::pin(async move { Ok(end(context, $fate)) })
            }

            $($methods)*
        }
    };
}

packet_class! {
    PacketLoss,
    name: class_name::PACKET_LOSS,
    about: "loses a share of the packets between nodes; TCP resends them after a pause, UDP does not",
    step: "lose some packets between NODES and their peers for TIME",
    options: PacketLossOptions,
    single: connection,
    disturbance: Lose,
    fate: "were lost",

    /// TCP waits at least 200 ms before it resends the last packet of a burst, so the affected nodes count as down.
    fn draw(&self, random: &mut Random, nodes: usize, budget: &Budget) -> Draft {
        let target = draw_target(random, nodes, budget, [50, 30, 20]);
        let duration = random.between(Duration::from_secs(2), Duration::from_secs(5));
        let percent = random.weighted(&[(1, 5), (2, 15), (1, 40)]).unwrap_or(USUAL_PERCENT);
        let how = json!(PacketLossOptions { percent, connection: None });
        Draft { how, ..Draft::new(target, nodes, duration) }
    }
}

packet_class! {
    PacketDuplicate,
    name: class_name::PACKET_DUPLICATE,
    about: "delivers a share of the packets between nodes twice; TCP drops the copies, UDP passes them on",
    step: "repeat some packets between NODES and their peers for TIME",
    options: PacketDuplicateOptions,
    disturbance: Repeat,
    fate: "arrived twice",

    fn draw(&self, random: &mut Random, _nodes: usize, _budget: &Budget) -> Draft {
        let percent = random.weighted(&[(1, 10), (1, 50)]).unwrap_or(USUAL_PERCENT);
        draw_harmless(random, json!(PacketDuplicateOptions { percent }))
    }

    fn load(&self, _entry: &Entry, _nodes: usize, _budget: &Budget) -> Load {
        Load::Nodes(0)
    }
}

packet_class! {
    PacketReorder,
    name: class_name::PACKET_REORDER,
    about: "delays a share of the packets between nodes, so that later ones pass them; TCP restores the order, UDP does not",
    step: "reorder some packets between NODES and their peers for TIME",
    options: PacketReorderOptions { delay_ms: 50, max: 10_000 },
    disturbance: Reorder,
    fate: "arrived after later ones",

    fn draw(&self, random: &mut Random, _nodes: usize, _budget: &Budget) -> Draft {
        let percent = random.weighted(&[(1, 10), (1, 30)]).unwrap_or(USUAL_PERCENT);
        let delay_ms = 20 + random.below(HARMLESS_DELAY_MS - 19);
        draw_harmless(random, json!(PacketReorderOptions { percent, delay_ms }))
    }

    fn load(&self, entry: &Entry, nodes: usize, _budget: &Budget) -> Load {
        let how: PacketReorderOptions = entry.options_or_default().unwrap_or_default();
        Load::Nodes(if how.delay_ms <= HARMLESS_DELAY_MS { 0 } else { entry.target.size(nodes) })
    }

}

fn check_range(option: &str, value: u64, max: u64) -> Result<(), String> {
    if (1..=max).contains(&value) { Ok(()) } else { Err(format!("`{option}` is 1 to {max}")) }
}

/// Draws a fault that disables no node, because every packet still arrives.
fn draw_harmless(random: &mut Random, how: Value) -> Draft {
    let target = if random.chance(70) { Target::All } else { Target::Leader };
    let duration = random.between(Duration::from_secs(2), Duration::from_secs(6));
    Draft { target, shape: None, heal: None, duration, load: Load::Nodes(0), how }
}

fn begin(
    context: &FaultContext<'_>,
    disturbance: Disturbance,
    percent: u8,
) -> Result<Value, EnvironmentError> {
    let links = links_touching(&context.environment.processes.nodes(), context.nodes);
    packets(context)?.begin(context.entry.id, &links, disturbance, percent, context.entry.seed);
    Ok(Value::Null)
}

/// Tells the network to hold or reset one connection between a target node and one peer.
///
/// Only one pair of nodes is armed, so that only one part of the network chooses the connection.
/// Pairs that have connected before are preferred, and among them those with the leader, because
/// followers may have nothing to say to each other.
fn begin_on_connection(
    context: &FaultContext<'_>,
    fate: ConnectionFate,
    percent: u8,
) -> Result<Value, EnvironmentError> {
    let FaultContext { environment, entry, .. } = context;
    let mut links = links_touching(&environment.processes.nodes(), context.nodes);
    Random::new(entry.seed, PEER_STREAM).shuffle(&mut links);
    let leader = environment.leaders.leader();
    let rank = |link: &Link| {
        let is_used = environment.network.opened_connections(*link) > 0;
        let touches_leader = leader == Some(link.from) || leader == Some(link.to);
        (is_used, touches_leader)
    };
    let disturbance = match fate {
        ConnectionFate::Hang => Disturbance::HoldConnection,
        ConnectionFate::Reset => Disturbance::ResetConnection,
    };
    if let Some(link) = links.into_iter().max_by_key(rank) {
        let both = [link, link.reversed()];
        packets(context)?.begin(entry.id, &both, disturbance, percent, entry.seed);
    }
    Ok(Value::Null)
}

/// Ends the disturbance, and returns its evidence. `fate` completes the sentence "3 of 10 packets
/// …".
fn end(context: &FaultContext<'_>, fate: &str) -> FaultEvidence {
    let fate = match SmallForm::of(&context.entry.fault, &context.entry.how) {
        Some(SmallForm::HungConnection) => "were held on one connection",
        Some(SmallForm::ResetConnection) => "led to the reset of a connection",
        _ => fate,
    };
    let counts = packets(context).map(|packets| packets.end(context.entry.id)).unwrap_or_default();
    let sent: u64 = counts.values().map(|counts| counts.sent).sum();
    let affected: u64 = counts.values().map(|counts| counts.affected).sum();
    let link = |(link, counts)| json!({"link": link, "counts": counts});
    let links: Vec<Value> = counts.into_iter().map(link).collect();
    let evidence = json!({ "links": links });
    let reason = match sent {
        _ if links.is_empty() => "it never took effect".to_owned(),
        0 => return idle("no packet was sent over these links", evidence),
        _ => format!("{affected} of {sent} packets {fate}"),
    };
    FaultEvidence { effective: affected > 0, reason, evidence }
}

fn packets<'a>(context: &FaultContext<'a>) -> Result<&'a dyn Packets, EnvironmentError> {
    let none = || EnvironmentError("the network of this run carries no packets".to_owned());
    context.environment.network.packets().ok_or_else(none)
}
