//! The small forms of some classes: options with which a fault does less than the name of its class says.
//!
//! Bursts draw them, and schedules can ask for them. Reports take their words from here.

use super::traffic::links_touching;
use crate::class_name;
use crate::environment::Environment;
use crate::fault::{Draft, Fault};
use crate::random::Random;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// A small form of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SmallForm {
    /// A `kill` that asks its nodes to stop. It tests no crash.
    OrderlyStop,
    /// A `packet-loss` that holds one connection.
    HungConnection,
    /// A `packet-loss` that resets one connection.
    ResetConnection,
    /// A `disk-hang` of one operation.
    LateOperation,
}

impl SmallForm {
    /// Returns the form that the options of an entry or a receipt ask for.
    #[must_use]
    pub fn of(class: &str, how: &Value) -> Option<Self> {
        match class {
            class_name::KILL if how["orderly"] == true => Some(Self::OrderlyStop),
            class_name::PACKET_LOSS if how["connection"] == "hang" => Some(Self::HungConnection),
            class_name::PACKET_LOSS if how["connection"] == "reset" => Some(Self::ResetConnection),
            class_name::DISK_HANG if how["only"].is_string() => Some(Self::LateOperation),
            _ => None,
        }
    }

    /// Returns the name of the form in histories and reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::OrderlyStop => "orderly-stop",
            Self::HungConnection => "hung-connection",
            Self::ResetConnection => "reset-connection",
            Self::LateOperation => "late-operation",
        }
    }

    /// Describes what happened to `nodes`.
    #[must_use]
    pub fn caption(self, nodes: &str) -> String {
        match self {
            Self::OrderlyStop => format!("{nodes} told to stop"),
            Self::HungConnection => format!("one connection of {nodes} held"),
            Self::ResetConnection => format!("one connection of {nodes} reset"),
            Self::LateOperation => format!("one disk operation of {nodes} held"),
        }
    }

    /// Like [`crate::Class::reproduction_step`].
    #[must_use]
    pub fn reproduction_step(self) -> &'static str {
        match self {
            Self::OrderlyStop => "stop NODES with SIGTERM, and restart on the same data after TIME",
            Self::HungConnection => "hold one TCP connection between NODES and a peer for TIME",
            Self::ResetConnection => "reset one TCP connection between NODES and a peer",
            Self::LateOperation => "block one disk operation of NODES for TIME",
        }
    }

    /// Sometimes turns a draft into a small form that the environment can play.
    pub fn vary(
        class: &dyn Fault,
        draft: &mut Draft,
        environment: &Environment<'_>,
        random: &mut Random,
    ) {
        if class.class().is_own {
            return;
        }

        draft.how = match class.name() {
            class_name::KILL if environment.processes.can_shut_down() && random.chance(30) => {
                // A start takes between milliseconds and seconds, so `again_ms` is drawn on a
                // logarithmic scale, from 4 ms to about a second.
                let least = 4 << random.below(8);
                if random.chance(50) {
                    json!({ "orderly": true, "again_ms": least + random.below(least) })
                } else {
                    json!({ "orderly": true })
                }
            }
            class_name::PACKET_LOSS if has_peer_connections(environment) && random.chance(65) => {
                json!({
                    "connection": random.weighted(&[(1, "hang"), (1, "reset")]),
                    "percent": random.weighted(&[(1, 10), (1, 50)]),
                })
            }
            class_name::DISK_HANG if random.chance(50) => {
                json!({ "only": random.weighted(&[(3, "sync"), (2, "write"), (1, "name")]) })
            }
            class_name::DISK_ERROR if random.chance(20) => json!({ "syncs": "new-file" }),
            _ => return,
        };
    }
}

fn has_peer_connections(environment: &Environment<'_>) -> bool {
    let nodes = environment.processes.nodes();
    let mut links = links_touching(&nodes, &nodes).into_iter();
    links.any(|link| environment.network.opened_connections(link) > 0)
}
