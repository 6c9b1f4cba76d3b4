//! The progress events of a run. They are the only connection between the run and its presentation.
//!
//! The phases emit events, and the terminal or another listener renders them. Events are not evidence: everything
//! that a verdict needs is in the files of the run folder. Every variant has one line in the golden file
//! `harness/report/testdata/snapshots/status_lines.snap`, so a change of the output shows as a diff of that file.

use crate::live::LiveCluster;
use history::NodeId;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

/// The phases of a run, in order. Code, files, terminal, log and report use the same names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    /// Nodes and proxies start.
    Deploy,
    /// The cluster finds its first leader.
    Elect,
    /// Clients work, faults come and go.
    Work,
    /// Every fault still active is healed.
    Heal,
    /// Clients continue while the cluster recovers, within the recovery limit.
    Settle,
    /// Every key is read through every node.
    FinalReads,
    /// Nodes stop.
    Stop,
    /// The history is judged.
    Check,
    /// The HTML report is written.
    Report,
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Deploy => "deploy",
            Self::Elect => "elect",
            Self::Work => "work",
            Self::Heal => "heal",
            Self::Settle => "settle",
            Self::FinalReads => "final reads",
            Self::Stop => "stop",
            Self::Check => "check",
            Self::Report => "report",
        })
    }
}

/// An event of a run.
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// The plan is resolved; nothing runs yet.
    Planned {
        /// What clients do.
        workload: String,
        /// The system under test.
        system: String,
        /// Nodes of the cluster.
        nodes: u16,
        /// Concurrent clients.
        clients: usize,
        /// The seed, in the form in which users type it.
        seed: String,
    },
    /// Every node starts with this seeded bug.
    SeededBug(String),
    /// The nodes share this machine's network because network namespaces are unavailable. Holds the reason.
    SharedNetwork(String),
    /// The program under test has its own names for the nodes. The text explains them.
    NodeNames(String),
    /// Some classes of faults, or an operation, are left out.
    Omitted {
        /// The names of the faults, separated by commas, or the name of the operation.
        fault: String,
        /// Why they are left out.
        reason: String,
    },
    /// A phase begins. Shown only on the live line; the event that ends the phase prints a permanent line.
    Started(Phase),
    /// All nodes are up.
    Deployed {
        /// The nodes.
        nodes: Vec<NodeId>,
        /// The number of proxied links between the nodes.
        links: usize,
    },
    /// A first leader was observed.
    Elected {
        /// The leader.
        leader: NodeId,
        /// The term of the leader.
        term: u64,
    },
    /// Clients start.
    Working {
        /// The classes of faults that will be injected; empty for a run without faults.
        faults: Vec<String>,
    },
    /// A fault is in effect.
    Injected {
        /// The fault.
        fault: String,
        /// The affected nodes: `n2`, or for a partition its sides, such as `n1 n3 | n2 n4 n5`.
        detail: String,
    },
    /// A fault is over.
    Healed {
        /// The fault.
        fault: String,
        /// What was restored.
        detail: String,
    },
    /// The progress of the work, several times a second.
    Progress(WorkProgress),
    /// The progress of a simulation, in simulated time; shown like [`Event::Progress`].
    Simulated {
        /// The time simulated so far, over all clusters.
        simulated: Duration,
        /// The time to simulate in total.
        total: Duration,
        /// Clusters that were simulated and judged so far.
        clusters: u64,
    },
    /// A step that takes a while; shown like [`Event::Progress`].
    Busy {
        /// One word for the step, such as `Checking`.
        word: &'static str,
        /// What the step works on.
        with: String,
        /// How long the step has taken so far.
        elapsed: Duration,
    },
    /// A warning that the run may be a weaker test than it looks.
    Warning(String),
    /// Every fault is healed.
    AllHealed {
        /// Time from the last heal to the first ok operation.
        first_ok: Option<Duration>,
    },
    /// Every key was read through every node.
    FinalReads {
        /// Reads that succeeded.
        ok: u64,
        /// Reads that were sent.
        asked: u64,
    },
    /// The first SIGINT, SIGTERM or SIGHUP arrived.
    Stopping,
    /// The history is being judged.
    Checking {
        /// Operations recorded.
        operations: u64,
        /// Distinct keys in the history.
        keys: u64,
    },
    /// The verdict was written to the run folder.
    Checked {
        /// How long the search took.
        took: Duration,
        /// Operations judged.
        operations: u64,
        /// Distinct keys in the history.
        keys: u64,
    },
}

/// The progress of the work.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct WorkProgress {
    /// Time since the work began.
    pub elapsed: Duration,
    /// Planned length of the work.
    pub total: Duration,
    /// Operations completed so far.
    pub operations: u64,
    /// Ok operations per second since the previous progress event.
    pub rate_per_second: f64,
    /// The p99 latency since the previous progress event.
    pub p99: Option<Duration>,
    /// The leader last observed.
    pub leader: Option<NodeId>,
    /// The highest term observed.
    pub term: u64,
    /// Faults in effect, such as `kill n2`.
    pub faults: Vec<String>,
}

/// Receives events. `at` is the time since the start of the run, on the run's clock.
pub trait Sink: Send + Sync {
    /// Handles one event. This must not block for long, because the phases call it.
    fn emit(&self, at: Duration, event: Event);

    /// Handles an event that reports the progress of the work. Only a sink that shows the nodes calls `cluster`.
    fn emit_with_cluster(&self, at: Duration, event: Event, _cluster: &dyn Fn() -> LiveCluster) {
        self.emit(at, event);
    }
}

/// Discards all events; for tests and `--quiet`.
#[derive(Clone, Copy, Debug, Default)]
pub struct NullSink;

impl Sink for NullSink {
    fn emit(&self, _at: Duration, _event: Event) {}
}
