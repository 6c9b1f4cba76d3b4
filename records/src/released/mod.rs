//! The observations of earlier releases, which cannot grow. `harness` exports them, and every line of `cluster.jsonl`
//! can be read as one. `conversion` translates them to and from their successors, whose fields have the documentation.
//! `crash` reads a log as 0.7.0 did, and `omitted` reads why an old plan left out a class.

mod conversion;
pub mod crash;
pub(crate) mod omitted;
#[cfg(test)]
mod tests;

pub(crate) use conversion::Line;
pub use conversion::{converted, finding, finding_text};
pub use omitted::Omitted;

use crate::event::Phase;
use crate::lost_output::LostOutput;
use crate::{CallerStats, Counters, ExitCause};
use history::{Nanos, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Reads the planned rate and the last rate from a note or a warning of 0.8.0, which had no other record of a lowered rate.
pub fn lowered_rate(text: &str) -> Option<(u32, u32)> {
    let (planned, rest) = text.strip_prefix("the rate was lowered from ")?.split_once(" to ")?;
    let (last, _) = rest.split_once(' ')?;
    Some((planned.parse().ok()?, last.parse().ok()?))
}

/// One observation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Observation {
    /// The time of the observation, on the recorder's clock.
    pub time: Nanos,
    /// The observation.
    #[serde(flatten)]
    pub what: Observed,
}

/// The kinds of observations.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "kebab-case")]
pub enum Observed {
    /// A phase began.
    Phase { phase: Phase },
    /// A node answered a status request. `role` is `leader`, `follower`, `candidate` or `running`.
    Status {
        node: NodeId,
        role: String,
        term: u64,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        leader: Option<NodeId>,
        commit: u64,
        last: u64,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        counters: Option<Counters>,
    },
    /// A node did not answer a status request.
    Silent { node: NodeId },
    /// A node process started and serves requests.
    Ready { node: NodeId },
    /// A node process ended, or survived a panic. `status` is a text such as `exit code 1`.
    Exit {
        node: NodeId,
        status: String,
        cause: ExitCause,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        log: Vec<String>,
    },
    /// The harness's scheduling delays and the machine's CPU load since the previous sample.
    Harness {
        stall_p99_ms: f64,
        stall_max_ms: f64,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        cpu_idle: Option<f64>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        cpu_steal: Option<f64>,
        starved: bool,
    },
    /// Protocol violations in the output of a node, summed over all its processes. Only for systems
    /// whose protocol the harness reads.
    Protocol {
        node: NodeId,
        broken: u64,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        lines: Vec<String>,
        #[serde(flatten)]
        unread: LostOutput,
    },
    /// During the work phase, several nodes had the same state at the same applied index.
    EqualReplicas { index: u64, nodes: usize },
    /// A node reported digests of its replicated state: after the clients had stopped, or earlier if nodes differed.
    Replica {
        node: NodeId,
        index: u64,
        digests: BTreeMap<String, String>,
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        differing: BTreeMap<String, Option<String>>,
    },
    /// A running node did not report digests of its state in time.
    ReplicaUnknown { node: NodeId, text: String },
    /// A running node did not catch up with the others within the recovery limit.
    Behind { node: NodeId, index: u64, target: u64 },
    /// The nodes' status responses violate a Raft safety invariant. Only the first violation is recorded.
    Unsafe { text: String },
    /// How often a seeded bug of a node was reached and had an effect. No check reads these
    /// counters.
    Mark { node: NodeId, bug: String, reached: u64, triggered: u64 },
    /// An external client program violated the client protocol.
    Finding {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        node: Option<NodeId>,
        text: String,
    },
    /// An audit of the nodes' sockets found no connection that bypasses the proxies.
    Audit {
        sockets: usize,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        callers: Option<CallerStats>,
    },
    /// An audit found a connection that bypasses the proxies, or could not be done. The run must
    /// then not be judged.
    Unaudited { text: String },
    /// A remark for the reader of the report, such as a warning.
    Note { text: String },
}
