//! The lines of `cluster.jsonl`: observations of the nodes, the phases and the harness.
//!
//! The first line is the header `{"cluster":2}`. Each further line is one observation with its time, appended as it
//! is made. All checks except the workload's own read these lines, during the run and from disk. Roles and terms are
//! sampled by polling, and only some samples are written.

mod counts;
mod crash;

pub use counts::{CallerStats, Counters, LateSending, RepeatCounts};
pub use crash::{Crash, CrashKind, RecordedStatus};

use crate::event::Phase;
use crate::lost_output::LostOutput;
use crate::{LineDamage, LineFile, Record, RunFolder, migrate};
use faults::NodeKind;
use history::{Nanos, NodeId};
use serde::de::value::{Error, StrDeserializer};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

/// The first line of `cluster.jsonl`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObservationHeader {
    /// The format version.
    pub cluster: u32,
}

impl ObservationHeader {
    /// The header that this version of the harness writes.
    pub const CURRENT: Self = Self { cluster: 2 };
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

impl Observation {
    /// Returns the observations of a run, and which lines were skipped.
    pub fn read_all(folder: &RunFolder) -> Record<(Vec<Self>, LineDamage)> {
        let current = ObservationHeader::CURRENT;
        let file = LineFile::new(folder.cluster(), "cluster", current.cluster).readable_from(1);
        file.open().map(|mut lines| {
            if lines.header() == Some(current) {
                return (lines.values(), lines.damage().clone());
            }

            let mut all = Vec::new();
            while let Some(line) = lines.next_value() {
                match migrate::observations(line) {
                    Ok(converted) => all.extend(converted),
                    Err(error) => lines.reject(&error.to_string()),
                }
            }
            (all, lines.damage().clone())
        })
    }

    /// Leaves out what nodes of other kinds have reported, because each kind has its own terms and indexes. `None`
    /// stands for all nodes.
    pub fn of_kind<'a>(all: &'a [Self], kind: Option<&NodeKind>) -> Cow<'a, [Self]> {
        let Some(kind) = kind else { return all.into() };
        let is_kept = |observation: &&Self| match &observation.what {
            Observed::Status { node, .. }
            | Observed::Replica { node, .. }
            | Observed::ReplicaUnknown { node, .. } => kind.nodes.contains(node),
            _ => true,
        };
        all.iter().filter(is_kept).cloned().collect()
    }

    /// Returns the node with its role and term, if this is an answer to a status request.
    pub fn status(&self) -> Option<(NodeId, Role, u64)> {
        let Observed::Status { node, role, term, .. } = &self.what else { return None };
        Some((*node, *role, *term))
    }
}

/// The role that a node reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Follows a leader.
    Follower,
    /// Campaigns, or asks in a pre-vote whether it could win.
    Candidate,
    /// Believes that it is the leader.
    Leader,
    /// The node is up. Used only for systems whose nodes report no role.
    Running,
}

impl Role {
    /// Returns the role of this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::deserialize(StrDeserializer::<Error>::new(name)).ok()
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Follower => "follower",
            Self::Candidate => "candidate",
            Self::Leader => "leader",
            Self::Running => "running",
        })
    }
}

/// What shows that a node has never followed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Absence {
    /// The node reported no other role than `candidate`.
    Candidate,
    /// The node reported no other index than this one, while others went on.
    Index(u64),
}

impl Absence {
    pub fn describe(self, node: NodeId) -> String {
        let seen = match self {
            Self::Candidate => "it kept reporting the role `candidate`".to_owned(),
            Self::Index(index) => format!("it stood still at index {index}"),
        };
        format!("{node} was never seen to follow: {seen}")
    }
}

/// The kinds of observations.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "kebab-case")]
pub enum Observed {
    /// A phase began.
    Phase {
        /// The phase.
        phase: Phase,
    },
    /// A node answered a status request.
    Status {
        /// The node.
        node: NodeId,
        /// The role that the node reports.
        role: Role,
        /// The term of the node.
        term: u64,
        /// The leader that the node knows of.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        leader: Option<NodeId>,
        /// The commit index of the node.
        commit: u64,
        /// The index of the last entry in the node's log.
        last: u64,
        /// Counters of events since the process started, if the node has such counters.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        counters: Option<Counters>,
    },
    /// A node did not answer a status request.
    Silent {
        /// The node.
        node: NodeId,
    },
    /// A node process started and serves requests.
    Ready {
        /// The node.
        node: NodeId,
    },
    /// A node process ended.
    Exit {
        /// The node.
        node: NodeId,
        /// How the process ended.
        status: RecordedStatus,
        /// Why the process ended.
        cause: ExitCause,
        /// Whether the node ended in order to be started again, with a code that `restart_on` lists.
        #[serde(default)]
        asks_restart: bool,
        /// The last lines of the node's log, if the exit is unexplained.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        log: Vec<String>,
    },
    /// A node logged a panic or a sanitizer's report, which did not end its process.
    SurvivedPanic {
        /// The node.
        node: NodeId,
        /// The lines of the panic.
        #[serde(default)]
        log: Vec<String>,
    },
    /// The harness's scheduling delays and the machine's CPU load since the previous sample.
    Harness {
        /// 99th percentile of timer delays, in milliseconds.
        stall_p99_ms: f64,
        /// The longest timer delay, in milliseconds.
        stall_max_ms: f64,
        /// The fraction of CPU time that was idle, 0 to 1.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        cpu_idle: Option<f64>,
        /// The fraction of CPU time stolen by the hypervisor, 0 to 1.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        cpu_steal: Option<f64>,
        /// Whether the machine was so busy that a slow cluster proves nothing.
        starved: bool,
    },
    /// Protocol violations in the output of a node, summed over all its processes. Only for systems
    /// whose protocol the harness reads.
    Protocol {
        /// The node.
        node: NodeId,
        /// How many violations there were; a lower bound if the output of a process was not read to its end.
        broken: u64,
        /// Descriptions of the first violations.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        lines: Vec<String>,
        /// Output that was not read, and messages that were not delivered.
        #[serde(flatten)]
        unread: LostOutput,
    },
    /// During the work phase, several nodes had the same state at the same applied index.
    EqualReplicas {
        /// The applied index.
        index: u64,
        /// The number of nodes.
        nodes: usize,
    },
    /// A node reported digests of its replicated state: after the clients had stopped, or earlier if nodes differed.
    Replica {
        /// The node.
        node: NodeId,
        /// The index of the last entry that the node had applied, or the revision of its store.
        index: u64,
        /// The digest of each part of the state.
        digests: BTreeMap<String, String>,
        /// The first keys on which nodes at the same index disagree, each with this node's value, or null if this node
        /// lacks the key.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        differing: BTreeMap<String, Option<String>>,
    },
    /// A running node did not report digests of its state in time.
    ReplicaUnknown {
        /// The node.
        node: NodeId,
        /// The last error.
        text: String,
    },
    /// A running node did not catch up with the others within the recovery limit.
    Behind {
        /// The node.
        node: NodeId,
        /// The index that the node had reached at the end of the wait.
        index: u64,
        /// The index that another node had reached at the start of the wait.
        target: u64,
    },
    /// A node that cannot be a spare did not follow at any time of the run.
    NeverFollowed {
        /// The node.
        node: NodeId,
        /// What its probe reported.
        absence: Absence,
    },
    /// The nodes' status responses violate a Raft safety invariant. Only the first violation is recorded.
    Unsafe {
        /// What the nodes answered.
        text: String,
    },
    /// How often a seeded bug of a node was reached and had an effect. No check reads these
    /// counters.
    Mark {
        /// The node.
        node: NodeId,
        /// The seeded bug.
        bug: String,
        /// How often the code of the bug ran.
        reached: u64,
        /// How often the bug changed the behaviour of the node.
        triggered: u64,
    },
    /// An external client program violated the client protocol.
    Finding {
        /// The node that the client is pinned to, or the last node that answered it, if known.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        node: Option<NodeId>,
        /// The finding, with the line that the client wrote.
        text: String,
        /// The request that the client was given, in backticks.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        request: Option<String>,
    },
    /// An audit of the nodes' sockets found no connection that bypasses the proxies.
    Audit {
        /// How many sockets of nodes were seen.
        sockets: usize,
        /// Statistics on caller identification so far, if the proxies have to identify callers.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        callers: Option<CallerStats>,
    },
    /// An audit found a connection that bypasses the proxies, or could not be done; or a node
    /// crashed, and none has ever served. The run must then not be judged.
    Unaudited {
        /// What the audit found.
        text: String,
    },
    /// The network carried every packet of the run, and saw none from one node to another.
    NoPeerTraffic,
    /// The work has ended on a system that claims to detect repeated requests.
    Repeats {
        /// The repeats of the whole work.
        counts: RepeatCounts,
        /// The first requests that were sent again after their operations had ended.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        late: Vec<LateSending>,
    },
    /// The healed cluster was asked for resting keys, through every node that serves. No fault came in between.
    Asked {
        /// When the first read began. The last one has ended by the time of the observation.
        from: Nanos,
        /// Whether the clients had stopped, and every key of the final reads got an answer.
        is_final: bool,
    },
    /// The load alone kept writes from succeeding, and the clients have almost stopped. The attempt ends here.
    #[serde(rename = "rate-lowered")]
    Overloaded,
    /// The cluster is proven to be stuck, and the harness kills these nodes to start them again.
    CureBegan { nodes: Vec<NodeId> },
    /// Those nodes are ready again, or have failed to start.
    CureEnded,
    /// An attempt at a command failed with a code by which a server blames itself. A later attempt may have succeeded.
    CommandFailed {
        /// The node beside which the command ran. `None` for `setup`.
        node: Option<NodeId>,
        /// The name of the command, how it ended, and what it printed.
        error: String,
    },
    /// The clients of the work phase have stopped.
    Clients {
        /// The processes of each client, in order. The other processes of the history are the harness's own.
        processes: Vec<Vec<u64>>,
    },
    /// A remark for the reader of the report, such as a warning. No code decides by its text.
    Note {
        /// The text of the note.
        text: String,
    },
}

impl Observed {
    /// Returns a warning if this observation makes the run a weaker test than it looks.
    pub fn warning(&self) -> Option<String> {
        match self {
            Self::Note { text } => Some(text.clone()),
            Self::CureBegan { nodes } => {
                let nodes = Vec::from_iter(nodes.iter().map(NodeId::to_string)).join(", ");
                Some(format!("the cluster was stuck, so the harness restarted {nodes}"))
            }
            Self::NoPeerTraffic => Some(
                "the nodes sent each other nothing in the whole run, so no fault between them could affect them".to_owned(),
            ),
            _ => None,
        }
    }
}

/// Why a node process ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ExitCause {
    /// A fault killed the process.
    Fault,
    /// The harness stopped the process at the end of the run.
    Stop,
    /// The process did not become ready after a restart, so the harness ended it.
    NotReady,
    /// The process stopped by itself because of a fault, such as a failed sync.
    Permitted,
    /// Nothing explains why the process ended.
    Unexplained,
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn both_versions_give_the_same_observation() {
        let exit = Observed::Exit {
            node: NodeId(2),
            status: RecordedStatus::Code(3),
            cause: ExitCause::Unexplained,
            asks_restart: false,
            log: Vec::new(),
        };
        let exit = Observation { time: Nanos(5), what: exit };
        let first = json!({"time": 5, "type": "exit", "node": "n2", "status": "exit code 3", "cause": "unexplained"});

        let root = tempfile::tempdir().unwrap();
        let folder = RunFolder::at(root.path());
        for (header, line) in [
            (r#"{"cluster":1}"#, &first),
            (r#"{"cluster":2}"#, &json!(exit)),
            // Without a header, the version is unknown.
            ("damaged", &first),
            ("damaged", &json!(exit)),
        ] {
            std::fs::write(folder.cluster(), format!("{header}\n{line}\n[]\n")).unwrap();
            let (all, damage) = Observation::read_all(&folder).present().unwrap();
            assert_eq!(all, std::slice::from_ref(&exit), "{header} {line}");
            assert!(damage.has_damaged_lines(), "the last line is no observation");
        }
    }
}
