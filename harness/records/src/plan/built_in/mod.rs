//! What checks and reports know about the built-in systems. Those of a file need no such facts.

mod etcd;
pub mod postgres;

use super::PlanRecord;
use faults::Member;

/// The facts about one built-in system.
pub struct BuiltIn {
    pub name: &'static str,
    /// Whether every answer carries the revision of the whole store.
    pub has_revisions: bool,
    /// Whether the harness reads the protocol messages of the nodes.
    pub has_protocol_check: bool,
    /// Whether a replica stops for good if it misses more of the WAL than the harness lets its primary keep.
    pub has_limited_wal: bool,
    /// Whether the nodes have the election timeout of the plan.
    pub takes_election: bool,
    /// Whether `--bin` is a path even if it has no folder. If not, such a name is looked up on the PATH.
    pub is_program_a_path: bool,
    /// How the nodes are named in the system's own messages, if the names differ from those in the report.
    pub names: Option<&'static str>,
    /// Returns the number under which a member logs, if a replaced node gets a new one.
    pub logged_id: Option<fn(Member) -> u64>,
    /// Returns the promise of the primary, if the replicas promise less.
    pub primary: fn(&PlanRecord) -> Option<Primary>,
    /// Returns the published bugs of a version.
    pub known_bugs: fn(&str) -> Vec<KnownBug>,
}

/// How the programs of Maelstrom name the nodes.
pub const MAELSTROM_NAMES: &str = "n1 is n0 in the program's messages, n2 is n1, and so on";
/// The stride between the IDs of successive replacements of a node.
pub const ID_STEP: u64 = 1000;

const PLAIN: BuiltIn = BuiltIn {
    name: "",
    has_revisions: false,
    has_protocol_check: false,
    has_limited_wal: false,
    takes_election: false,
    is_program_a_path: false,
    names: None,
    logged_id: None,
    primary: |_| None,
    known_bugs: |_| Vec::new(),
};

const ALL: &[BuiltIn] = &[
    BuiltIn { name: "reference", takes_election: true, logged_id: Some(encode_id), ..PLAIN },
    BuiltIn {
        name: "etcd",
        has_revisions: true,
        takes_election: true,
        known_bugs: etcd::known_bugs,
        ..PLAIN
    },
    BuiltIn {
        name: "postgres",
        has_limited_wal: true,
        primary: |plan| postgres::primary(plan, Some(postgres::FIRST_PRIMARY)),
        ..PLAIN
    },
    BuiltIn {
        name: "postgres-failover",
        has_limited_wal: true,
        primary: |plan| postgres::primary(plan, None),
        ..PLAIN
    },
    BuiltIn {
        name: "maelstrom",
        has_protocol_check: true,
        is_program_a_path: true,
        names: Some(MAELSTROM_NAMES),
        ..PLAIN
    },
];

/// Returns the built-in system of this name.
pub fn find(name: &str) -> Option<&'static BuiltIn> {
    ALL.iter().find(|system| system.name == name)
}

pub(crate) fn names<'a>() -> impl Iterator<Item = &'a str> {
    ALL.iter().map(|system| system.name)
}

/// Encodes a member of the reference cluster as its ID in messages.
#[must_use]
pub fn encode_id(member: Member) -> u64 {
    u64::from(member.node.0) + ID_STEP * u64::from(member.incarnation)
}

/// What a primary promises beyond its replicas.
#[derive(Debug, PartialEq, Eq)]
pub struct Primary {
    /// The level of all transactions that write, and of those that read on `node`.
    pub level: &'static str,
    /// The node that is the primary for the whole run, or `None` if another may take over.
    pub node: Option<history::NodeId>,
}

/// A published bug of a version. A violation with its symptom names it as the likely cause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KnownBug {
    /// A node that was paused answers a read with an old revision. The text describes the bug.
    StaleReadAfterPause(String),
    /// A lease ends early after a leader change. The text describes the bug.
    EarlyLeaseExpiry(String),
}
