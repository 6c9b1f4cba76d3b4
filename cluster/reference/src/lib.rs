//! The reference cluster: one `harness node` process per node, used over gRPC.
//!
//! This crate makes the store one [`System`] among others. From the crate `cluster`, it uses the
//! network protocol, the names of the seeded bugs, the reader of the seeded bugs' counter
//! files, the library for backups, and the simulator. No node runs in the harness's own process,
//! except for simulated nodes, which are plain values.
//!
//! | module | contents |
//! |---|---|
//! | [`answer`] | the table that classifies every answer and every error as definite or indefinite |
//! | `attempt_log` | the rule that decides the outcome of an operation from its attempts |
//! | [`client`] | an operation as several attempts, with one deadline and one sequence number |
//! | `messages` | the record of the messages between nodes, and what they mean |
//! | [`probe`] | a node's status |
//! | [`administrator`] | membership changes, leadership transfers, snapshots on demand, member IDs |
//! | `members` | the calls behind `harness client members`, `transfer` and `snapshot` |
//! | `backup` | a backup and its restore as a new cluster, for the fault `restore` |
//! | `release` | the cluster as another build of the harness runs it (`--bin`) |
//! | `shards` | the cluster with shards: its profile, where clients put their keys, the calls that list and move shards, and their monitor |
//! | [`simulate`] | whole clusters in simulated time, for `harness simulate` |

#![allow(missing_docs, reason = "much is public only for the other crates of the program")]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests own their folders"))]

pub mod administrator;
pub mod answer;
pub(crate) mod attempt_log;
mod backup;
mod channel;
pub mod client;
mod containers;
pub mod members;
pub mod messages;
pub mod probe;
mod release;
pub mod shards;
pub mod simulate;

use cluster::bug::{Bug, LayerBug};
use faults::{Budget, Capability, Member};
use mechanisms::netns;
use recording::ring;
use records::messages::MessageFormat;
use records::values::exit::Failure;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::LazyLock;
use std::time::Duration;
use systems::{
    BugCount, ClientObservers, ClientProfile, ClientSettings, FaultProfile, INCARNATIONS, Layers,
    NodeCommand, NodeProfile, NodeSpec, OWN_PROGRAM, Probe, Profile, READY_FD, RESTORE_WORKLOADS,
    Recovery, Scaling, SeededBug, Selection, System, Timing,
};
use workloads::KvClient;

/// The default maximum clock drift when the nodes run with a lease-read bug. `--lease-drift`
/// overrides it.
const LEASE_BUG_DRIFT_PPM: u32 = 50_000;
/// The minimum number of operations per log entry. Most operations are reads, which add no entry.
const OPERATIONS_PER_ENTRY: u32 = 5;
/// The minimum default interval between two snapshots, in log entries.
const SNAPSHOT_EVERY_MIN: u64 = 20;
/// How many entries stay in the log behind a snapshot if the snapshot interval varies. With so few, a `snapshot` fault
/// makes every lagging node install a snapshot, whatever interval the leader has drawn. Every second node keeps
/// none, so that its first snapshot as a leader ends among the uncommitted entries of its predecessor.
const SHORT_TAILS: [u64; 2] = [2, 0];
/// The ratio of the segment size to the maximum message size. With small segments, a node then needs several appends or
/// snapshot chunks to catch up, as it would with a large data set.
const MESSAGES_PER_SEGMENT: u64 = 32;
/// The bounds of the maximum message size.
const MESSAGE_BYTES_MIN: u64 = 256;
const MESSAGE_BYTES_MAX: u64 = 1 << 20;
/// The least message size with shards. A handover takes a round of consensus for each quarter of it, and must fit into a
/// round of faults.
const SHARDED_MESSAGE_BYTES_MIN: u64 = 16 << 10;
/// The upper limit of `--nodes`. A run has a proxy for each ordered pair of nodes.
const MAX_NODES: u16 = 25;

/// The reference cluster of this workspace.
#[derive(Clone, Copy, Debug)]
pub struct Reference;

impl Reference {
    pub fn create(selection: &Selection) -> Result<Box<dyn System + Send>, Failure> {
        if let Some(first) = selection.arguments.first() {
            let message = format!("`{first}` after `--`: system `reference` takes no arguments");
            return Err(Failure::usage(message));
        }
        Ok(match &selection.program {
            Some(program) => Box::new(release::Release::new(program.clone())),
            None => Box::new(Self),
        })
    }
}

impl System for Reference {
    fn profile(&self) -> &Profile {
        static PROFILE: LazyLock<Profile> = LazyLock::new(profile);
        &PROFILE
    }

    fn command(&self, spec: &NodeSpec) -> NodeCommand {
        let settings = &spec.settings;
        let mut args = vec!["node".to_owned()];
        let mut flag = |name: &str, value: String| args.push(format!("--{name}={value}"));

        // A node that is replaced joins as a new member. Its incarnation counts the replacements.
        let joins_later = spec.incarnation > 0;
        let member_id =
            |node, incarnation| administrator::encode_id(Member { node, incarnation }).to_string();
        flag("id", member_id(spec.node, spec.incarnation));
        flag("data", spec.data.display().to_string());
        for (peer, address) in &spec.peers {
            // `--peer` names a voter of a new cluster. A node that joins later only needs the
            // addresses of its peers (`--dial`).
            let name = if joins_later { "dial" } else { "peer" };
            flag(name, format!("{}={address}", member_id(*peer, 0)));
            if settings.replaceable {
                // Every future replacement of the peer has a new ID, but the same address.
                for incarnation in 1..=INCARNATIONS {
                    flag("dial", format!("{}={address}", member_id(*peer, incarnation)));
                }
            }
        }

        let own_ip =
            if spec.host.is_some() { netns::address(spec.node) } else { Ipv4Addr::LOCALHOST };
        flag("listen-peer", format!("{own_ip}:0"));
        flag("listen-client", format!("{own_ip}:0"));
        flag("ready-fd", READY_FD.to_string());

        flag("heartbeat", format!("{}ms", settings.heartbeat.as_millis()));
        flag("election", format!("{}ms", settings.election.as_millis()));
        flag("segment-size", settings.segment_bytes.to_string());
        flag("message-size", max_message_bytes(spec).to_string());
        if let Some(entries) = settings.snapshot_every {
            flag("snapshot-every", entries.to_string());
        }
        // A seed means that the snapshot interval varies. Even and odd nodes then keep different tails.
        if settings.snapshot_seed.is_some() {
            flag("snapshot-tail", SHORT_TAILS[usize::from(spec.node.0 % 2)].to_string());
        }

        if let Some(ppm) = settings.lease_drift_ppm {
            flag("lease-drift", ppm.to_string());
        }
        if let Some(shards) = settings.layers.shards {
            flag("shards", shards.to_string());
        }
        if let Some(relays) = settings.layers.relays {
            flag("relays", relays.to_string());
        }
        if let Some(bug) = &settings.bug {
            flag("bug", bug.clone());
            flag("marks", spec.bug_counters.display().to_string());
        }
        if joins_later {
            args.push("--join".to_owned());
        }

        NodeCommand {
            program: spec.program_or(OWN_PROGRAM.as_ref()),
            args,
            env: vec![ring::variable(&spec.data)],
        }
    }

    fn client(&self, settings: &ClientSettings, _: &ClientObservers) -> Box<dyn KvClient> {
        Box::new(client::ReferenceClient::new(settings))
    }

    fn probe(&self, _: Option<&NodeSpec>, address: SocketAddr) -> Box<dyn Probe> {
        Box::new(probe::ReferenceProbe::new(address))
    }

    /// Operations complete only while a majority of the nodes runs. Safety holds even if all nodes
    /// stop and restart, because an acknowledged write is on the disks of a majority. No guarantee
    /// depends on wall clocks, and only leases depend on clock rates. Elections still succeed if
    /// clock rates are off by 5%.
    fn fault_budget(&self, nodes: u16) -> Budget {
        Budget::majority(usize::from(nodes))
    }
}

/// Returns the maximum size of a node's messages, which grows with the size of its log segments.
fn max_message_bytes(spec: &NodeSpec) -> u64 {
    let has_shards = spec.settings.layers.shards.is_some();
    let least = if has_shards { SHARDED_MESSAGE_BYTES_MIN } else { MESSAGE_BYTES_MIN };
    (spec.settings.segment_bytes / MESSAGES_PER_SEGMENT).clamp(least, MESSAGE_BYTES_MAX)
}

fn profile() -> Profile {
    use Capability::{
        Backups, Clock, Cut, Disk, Kill, Membership, Message, Pause, Snapshot, Transfer,
    };
    let about = "the Raft key-value cluster of this workspace, one `harness node` process a node";
    let heartbeat = Duration::from_millis(15);
    let election = Duration::from_millis(45);

    let mut faults = FaultProfile::default();
    faults.capabilities =
        vec![Cut, Kill, Pause, Membership, Transfer, Snapshot, Backups, Disk, Clock, Message];
    // This leaves time for a slow machine, a long log and a few failed elections.
    faults.recovery = Recovery::claimed(Duration::from_secs(30), 100);
    faults.try_backup = Some(backup::try_backup);

    Profile {
        recognizer: Some(containers::RECOGNIZER),
        scaling: Some(Scaling {
            sharded: &shards::ShardedReference,
            max_shards: shards::MAX_FOUNDING_SHARDS,
            unsharded_workloads: shards::UNSUPPORTED_WORKLOADS,
            layers_of_bug,
        }),
        version_note: Some(env!("CARGO_PKG_VERSION")),
        nodes: NodeProfile {
            can_run_on_hosts: true,
            has_leaders: true,
            max_count: MAX_NODES,
            program: Some(PathBuf::from(OWN_PROGRAM)),
            has_variants: true,
            takes_settings: true,
            messages: Some(MessageFormat { describe: messages::describe, is_counted: false }),
            fastest_timing: Some(Timing { heartbeat, election }),
            // This is roughly the number of log entries that are written in one second. After a snapshot, the log keeps
            // half that many. A node that was down for one or two seconds therefore needs a snapshot to catch up.
            snapshot_every: |rate| {
                Some(u64::from(rate / OPERATIONS_PER_ENTRY).max(SNAPSHOT_EVERY_MIN))
            },
            ..NodeProfile::default()
        },
        clients: ClientProfile { is_store: true, has_leases: true, ..ClientProfile::default() },
        faults,
        administrator: Box::new(|| Some(Box::new(administrator::ReferenceAdministrator))),
        bugs: (Bug::ALL.into_iter().map(seeded_bug))
            .chain(LayerBug::ALL.iter().map(seeded_layer_bug))
            .collect(),
        read_bug_counters: Box::new(read_bug_counters),
        ..Profile::new("reference", about)
    }
}

fn seeded_bug(bug: Bug) -> SeededBug {
    SeededBug {
        name: bug.name(),
        about: bug.about(),
        lease_drift_ppm: bug.needs().lease.then_some(LEASE_BUG_DRIFT_PPM),
        workloads: workloads_for(bug),
    }
}

fn seeded_layer_bug(bug: &LayerBug) -> SeededBug {
    let workloads: &[&str] = match bug {
        LayerBug::BackupFromAnyNode | LayerBug::BackupTorn | LayerBug::ArchiveStopsEarly => {
            &RESTORE_WORKLOADS
        }
        LayerBug::ExpiryIgnoresRenewal => &["lock"],
        // The bug needs a workload that writes the same value more than once.
        LayerBug::SkipUnchangedWrite => &["register"],
        _ => shards::workloads_for(*bug),
    };
    SeededBug { name: bug.name(), about: bug.about(), lease_drift_ppm: None, workloads }
}

/// Returns the shards or relays that the nodes need to run the code of a seeded bug.
fn layers_of_bug(name: &str) -> Layers {
    let bug = LayerBug::ALL.iter().copied().find(|bug| bug.name() == name);
    let needs_shards = bug.is_some_and(|bug| !shards::workloads_for(bug).is_empty());
    let needs_relays = bug == Some(LayerBug::RelayAcksForOthers);
    Layers { shards: needs_shards.then_some(4), relays: needs_relays.then_some(2) }
}

/// Returns the workloads that exercise the buggy operation, the most effective first. Empty for bugs that `kv` can
/// show.
fn workloads_for(bug: Bug) -> &'static [&'static str] {
    match bug {
        Bug::WatchDropsChange | Bug::WatchRepeatsChange | Bug::WatchSkipsGap => &["watch"],
        Bug::TransactionAtLeader => &[
            "append",
            "rw-register",
            "bank",
            "bank-overdraft",
            "counter",
            "queue",
            "unordered-queue",
        ],
        Bug::TransactionInHalves => &["bank", "bank-overdraft", "append", "rw-register", "causal"],
        Bug::RangeFromAnyNode => &["set"],
        _ if bug.needs().locks => &["lock"],
        _ => &[],
    }
}

/// Reads the counters of the bugs in the Raft core and in its layers. A count names its file by the index in `files`.
fn read_bug_counters(files: &[PathBuf]) -> Vec<BugCount> {
    let counts = |(file, path): (usize, &PathBuf)| {
        let core = cluster::bug_counters::read(path).unwrap_or_default().into_iter();
        let layers = cluster::bug_counters::read_layers(path).unwrap_or_default().into_iter();
        (core.map(|count| (count.bug.name(), count.reached, count.triggered)))
            .chain(layers.map(|count| (count.bug.name(), count.reached, count.triggered)))
            .map(move |(bug, reached, triggered)| BugCount { file, bug, reached, triggered })
    };
    files.iter().enumerate().flat_map(counts).collect()
}
