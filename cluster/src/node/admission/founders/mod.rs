//! The founders of a cluster: its voters until the log contains a configuration.
//!
//! Raft is safe only if all nodes start from the same configuration. A node that forgets its peers
//! elects itself and acknowledges writes that the others never see. Therefore the settings name the
//! founders only once. The first start stores them before the node sends or answers anything, and
//! later starts are compared with the data directory:
//!
//! * While the founders are the members, a start with other peers is refused.
//! * After a membership change, the log names the members, and the settings only give addresses.
//! * A node that joins stores an empty set, and learns the founders from its first leader.
//!
//! Only ids are stored, so addresses may change at every start.
//!
//! Directories of older versions have no such file. [`infer`] finds their founders where the other
//! files show them. Otherwise the node learns them from a leader, like a node that joins. The oldest
//! directories have no identity either, and show only whether the node may have run alone
//! ([`needs_mark`]). These mistakes in the first start after an upgrade cannot be recognized:
//!
//! * The settings omit a founder that the node has never heard from. The node stores too few
//!   founders, and later refuses the right settings.
//! * A node of 0.1.0 that was the last leader or a candidate starts without peers. It becomes a
//!   cluster of its own, and the other nodes never see its new writes.
//! * A node of 0.1.0 that ran alone starts with peers. Their leader can overwrite its log.
//! * A leader of 0.2.0, which sends no cluster id, calls a node that has run alone by mistake. The
//!   node follows that leader, and loses its own writes.
//!
//! ```text
//! founders = "RAFTFNDR" format:u32 count:u32 cluster:u64 id:u64* crc:u32      see `record`
//! ```

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::io;

use super::identity;
use super::record::RecordFile;
use crate::advice::SAVE_WRITES;
use crate::log::warning;
use crate::node::{Config, NodeError};
use crate::raft::{Configuration, NodeId, Payload, Recovered};
use crate::wal::{self, Disk, WalError};

const FILE: RecordFile = RecordFile { name: "founders", magic: b"RAFTFNDR", width: 1 };
/// An empty file in a directory that had a log before it had an identity. Its node may have had
/// peers, although it knows the identity of none.
const ASSUMED_MARK: &str = "founders-assumed";

/// The ID of a cluster whose settings name no other.
pub(crate) const DEFAULT_CLUSTER: u64 = 1;
/// The IDs from which a restore chooses. They are exact in a JSON number.
pub(crate) const RESTORED_CLUSTERS: std::ops::Range<u64> = 1 << 32..1 << 53;

/// A set of nodes.
pub(crate) type NodeIds = BTreeSet<NodeId>;

/// What a data directory says about its founders, before the node opens the other files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Stored {
    /// The directory is new, or a version without identities wrote it.
    Nothing,
    /// The directory has the file [`ASSUMED_MARK`], and no founders.
    Marked,
    /// The directory has an identity but no founders. An older version wrote it, or the first start
    /// was interrupted.
    OnlyIdentity,
    /// The founders. Empty if the node joins and has not learned them.
    Founders(NodeIds),
}

/// The founders with which a node starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Founders {
    /// The founders are certain, and other nodes are compared with them.
    Known(NodeIds),
    /// Nothing in the directory confirms or contradicts the founders in the settings.
    Assumed(NodeIds),
    /// The node has its configuration from a snapshot, or waits for a leader.
    Unknown,
}

impl Founders {
    /// Returns the founders if they are certain.
    pub(crate) fn known(&self) -> Option<&NodeIds> {
        match self {
            Founders::Known(ids) => Some(ids),
            Founders::Assumed(_) | Founders::Unknown => None,
        }
    }

    /// Returns the voters until the log contains a configuration.
    pub(crate) fn voters(&self) -> NodeIds {
        match self {
            Founders::Known(ids) | Founders::Assumed(ids) => ids.clone(),
            Founders::Unknown => NodeIds::new(),
        }
    }
}

/// Returns the ID of the node's cluster. It is the one in the settings, unless they have the default
/// and the directory belongs to a restored cluster.
///
/// # Errors
/// Returns an error if the disk fails or the file is damaged.
pub(crate) fn cluster(disk: &dyn Disk, configured: u64) -> Result<u64, NodeError> {
    match stored_cluster(disk)? {
        Some(cluster) if configured == DEFAULT_CLUSTER && RESTORED_CLUSTERS.contains(&cluster) => {
            Ok(cluster)
        }
        _ => Ok(configured),
    }
}

/// Returns the ID of the cluster that the directory belongs to, if it stores its founders.
///
/// # Errors
/// Returns an error if the disk fails or the file is damaged.
pub(crate) fn stored_cluster(disk: &dyn Disk) -> Result<Option<u64>, NodeError> {
    Ok(FILE.read(disk)?.map(|(cluster, _)| cluster))
}

/// Reads the founders. Must be called before the identity and the log are opened, because opening
/// creates them if they are missing.
///
/// # Errors
/// Returns an error if the disk fails, a file is damaged or missing, or the directory belongs to
/// another cluster ID.
pub(crate) fn read(disk: &dyn Disk, cluster: u64) -> Result<Stored, NodeError> {
    let names = disk.names()?;
    let has_identity = names.iter().any(|name| name == identity::FILE.name);
    let Some((theirs, ids)) = FILE.read(disk)? else {
        if names.iter().any(|name| name == ASSUMED_MARK) {
            return Ok(Stored::Marked);
        }
        return Ok(if has_identity { Stored::OnlyIdentity } else { Stored::Nothing });
    };

    let place = disk.place();
    if theirs != cluster {
        return Err(NodeError::Config(format!(
            "{place} belongs to cluster {theirs}, not to cluster {cluster}: check `--cluster` \
             and `--data`"
        )));
    }

    // The founders are written last, so the other files have existed. A node that kept its identity
    // and lost its log would vote again, and no other node could tell.
    let has_log = names.iter().any(|name| wal::is_segment(name));
    if !has_identity || !has_log {
        let missing = if has_log { "the file `identity`" } else { "every segment of the log" };
        let message = format!("{missing} is missing, although a node has run here");
        return Err(WalError::Damaged { file: place, offset: 0, message }.into());
    }

    Ok(Stored::Founders(ids.into_iter().collect()))
}

/// Durably stores the founders.
pub(crate) fn save(disk: &dyn Disk, cluster: u64, founders: &NodeIds) -> io::Result<()> {
    FILE.write(disk, cluster, founders.iter().copied())
}

/// Checks whether a directory has data, but shows no founders and has no identity. It must get a
/// [`mark`] before the identity is created. Without the mark, the directory would then look like that
/// of a node that has always run alone.
///
/// # Errors
/// Returns an error if the settings name no peers although the node had some.
pub(crate) fn needs_mark(
    config: &Config,
    disk: &dyn Disk,
    stored: &Stored,
    recovered: &Recovered,
) -> Result<bool, NodeError> {
    let has_only_data =
        *stored == Stored::Nothing && !is_blank(recovered) && from_log(recovered).is_none();
    if !has_only_data {
        return Ok(false);
    }
    // A node that runs alone has voted for itself in its last term.
    if is_alone(config) && recovered.hard_state.vote != Some(config.id) {
        return Err(refusal(disk, &needs_peers(config.id)));
    }
    Ok(!is_alone(config))
}

/// Durably creates the file [`ASSUMED_MARK`].
pub(crate) fn mark(disk: &dyn Disk) -> io::Result<()> {
    disk.create_empty(ASSUMED_MARK)?.sync()?;
    disk.sync()
}

/// Decides with which founders the node starts. `heard` are the members whose identities the
/// directory holds.
///
/// # Errors
/// Returns an error if the settings contradict the directory.
pub(crate) fn decide(
    config: &Config,
    disk: &dyn Disk,
    stored: &Stored,
    recovered: &Recovered,
    heard: &NodeIds,
) -> Result<Founders, NodeError> {
    let place = disk.place();
    let refuse = |problem: String| refusal(disk, &problem);
    let founders = match stored {
        Stored::Founders(ids) if ids.is_empty() => Founders::Unknown,
        Stored::Founders(ids) => Founders::Known(ids.clone()),
        Stored::Marked if heard.is_empty() => assume(config, recovered).map_err(refuse)?,
        Stored::Marked | Stored::OnlyIdentity => infer(config, recovered, heard).map_err(refuse)?,
        Stored::Nothing => from_log(recovered).unwrap_or_else(|| from_settings(config)),
    };
    if let Some(advice) = compare(config, &founders, recovered).map_err(refuse)? {
        warning!("the data directory {place} {advice}");
    }
    Ok(founders)
}

/// Stores the founders that [`decide`] has returned, if the directory lacks them.
///
/// # Errors
/// Returns an error if a first start cannot write.
pub(crate) fn store_if_new(
    config: &Config,
    disk: &dyn Disk,
    stored: &Stored,
    recovered: &Recovered,
    founders: &Founders,
) -> Result<(), NodeError> {
    if matches!(stored, Stored::Founders(_)) {
        return Ok(());
    }

    let must_store = match founders {
        Founders::Known(_) => true,
        Founders::Assumed(_) => false,
        // A node without data that joins a cluster stores an empty list.
        Founders::Unknown => is_blank(recovered),
    };

    if must_store && let Err(error) = save(disk, config.cluster, &founders.voters()) {
        let message = format!("cannot store the founders in {}: {error}", disk.place());
        if is_blank(recovered) {
            return Err(io::Error::new(error.kind(), message).into());
        }
        // The directory of an older version must open on a full disk too. The next start infers the
        // same founders.
        warning!("{message}");
    }

    Ok(())
}

/// Returns the error for a refused start. `problem` continues a sentence about the directory.
fn refusal(disk: &dyn Disk, problem: &str) -> NodeError {
    NodeError::Config(format!("the data directory {} {problem}", disk.place()))
}

fn needs_peers(id: NodeId) -> String {
    format!("belongs to a node with peers: start node {id} with `--peer` for every other founder")
}

/// Finds the founders of a marked directory if the node has heard from no member. It may have had
/// peers, so a start without peers is refused unless a snapshot or the log has a configuration.
fn assume(config: &Config, recovered: &Recovered) -> Result<Founders, String> {
    if let Some(founders) = from_log(recovered) {
        return Ok(founders);
    }
    if !is_alone(config) {
        return Ok(if config.join { Founders::Unknown } else { Founders::Assumed(named(config)) });
    }
    let problem = needs_peers(config.id);
    if recovered.hard_state.vote != Some(config.id) {
        return Err(problem);
    }
    Err(format!(
        "{problem}. If it has always run alone, and an earlier start had wrong flags, delete the \
         file `{ASSUMED_MARK}`"
    ))
}

/// Returns the founders that the settings name.
fn from_settings(config: &Config) -> Founders {
    if config.join { Founders::Unknown } else { Founders::Known(named(config)) }
}

/// Returns what the configurations in a snapshot or log show, or `None` if there are none.
fn from_log(recovered: &Recovered) -> Option<Founders> {
    if recovered.snapshot.is_some() {
        // The members may have changed before the snapshot.
        return Some(Founders::Unknown);
    }
    // The first change either adds a learner, or is joint and contains the old voters.
    let first = configurations(recovered).next()?;
    Some(Founders::Known(if first.is_joint() { &first.outgoing } else { &first.voters }.clone()))
}

/// Finds the founders of a directory that has an identity but does not store them.
///
/// `heard` are the members whose identities the directory holds. An error continues a sentence
/// about the directory.
fn infer(config: &Config, recovered: &Recovered, heard: &NodeIds) -> Result<Founders, String> {
    if let Some(founders) = from_log(recovered) {
        return Ok(founders);
    }
    // The members have never changed, so every member that this node has heard is a founder.
    let id = config.id;
    if heard.is_empty() {
        if is_blank(recovered) {
            return Ok(from_settings(config));
        }
        let has_run_alone = recovered.hard_state.vote == Some(id);
        return Ok(if has_run_alone { Founders::Known([id].into()) } else { Founders::Unknown });
    }
    let named = named(config);
    let certain_founders = heard | &NodeIds::from([id]);
    if config.join || !named.is_superset(&certain_founders) {
        return Err(format!(
            "belongs to a cluster with {}: start node {id} with `--peer` for every other founder, \
             and without `--join`",
            list(&certain_founders)
        ));
    }
    Ok(if named == certain_founders { Founders::Known(named) } else { Founders::Assumed(named) })
}

/// Compares the members that the flags name with those in the directory.
///
/// Returns `None` if they agree, a warning if the node starts anyway with the directory's members,
/// and an error if the start is refused. Both texts continue a sentence about the directory.
fn compare(
    config: &Config,
    founders: &Founders,
    recovered: &Recovered,
) -> Result<Option<String>, String> {
    let id = config.id;
    let named = named(config);
    let founder_ids = founders.voters();
    let members =
        configurations(recovered).last().map_or(founder_ids.clone(), Configuration::members);
    let is_founder = founder_ids.contains(&id);
    let agrees = if config.join { !is_founder } else { named == founder_ids || named == members };
    if agrees {
        return Ok(None);
    }

    let alternative = advice_if_flags_are_right(recovered, members.len());
    if members.is_empty() {
        let problem = "belongs to a node that joins a cluster: start it with `--join`";
        if is_blank(recovered) {
            return Err(format!("{problem}. {alternative}"));
        }
        return Ok(Some(format!("{problem}. The node waits for a leader")));
    }

    // `--join` does no harm to a founder that needs other nodes for a majority. A sole founder would
    // acknowledge writes that the operator expects in another cluster.
    let is_harmless_join = config.join && founder_ids.len() != 1;
    if is_founder && members == founder_ids && !is_harmless_join {
        let flags =
            if config.join { "say `--join`".to_owned() } else { format!("name {}", list(&named)) };
        let remedy = flags_of_founder(id, &founder_ids);
        let way_out = undo_upgrade(&founder_ids, &named, recovered).unwrap_or_default();
        return Err(format!(
            "belongs to a cluster founded by {}, but the flags {flags}: start node {id} {remedy}. \
             `--dial` gives the address of a node that joins later. {way_out}{alternative}",
            list(&founder_ids)
        ));
    }

    Ok(Some(format!(
        "belongs to a cluster of {}, and these are the members whatever the flags say: give a \
         `--peer` for each other member, and no `--join`",
        list(&members)
    )))
}

/// Says what to do with a directory that does not belong to the cluster that the flags name.
fn advice_if_flags_are_right(recovered: &Recovered, member_count: usize) -> String {
    if is_blank(recovered) {
        "If its first start was wrong, delete the directory: it holds no data".to_owned()
    } else if member_count == 1 {
        format!("If its first start was wrong, {SAVE_WRITES}")
    } else {
        "If the node is meant for another cluster, it needs another directory: check `--data`"
            .to_owned()
    }
}

/// Words the flags that founder `id` needs, to follow "start node N".
fn flags_of_founder(id: NodeId, founders: &NodeIds) -> String {
    let peers: Vec<String> = founders
        .iter()
        .filter(|peer| **peer != id)
        .map(|peer| format!("--peer {peer}=ADDRESS"))
        .collect();
    if peers.is_empty() {
        "without `--peer` and `--join`".to_owned()
    } else {
        format!("with `{}` and no other `--peer`", peers.join(" "))
    }
}

/// Returns advice for the case that an upgrade has stored too few founders, if following it is safe.
///
/// Any two majorities overlap if their sets differ by one node, so no committed entry is lost. A
/// sole founder has run as a cluster of its own, and a configuration would override the flags.
fn undo_upgrade(stored: &NodeIds, named: &NodeIds, recovered: &Recovered) -> Option<String> {
    let omitted = named.difference(stored).next()?;
    let has_one_more = named.is_superset(stored) && named.len() == stored.len() + 1;
    let has_only_entries = !is_blank(recovered) && configurations(recovered).next().is_none();
    (has_one_more && stored.len() > 1 && has_only_entries).then(|| {
        format!(
            "If node {omitted} is a founder that the first start after an upgrade omitted, keep the \
             flags and delete only the file `{}`. ",
            FILE.name
        )
    })
}

/// Checks whether the settings describe a cluster of one node.
fn is_alone(config: &Config) -> bool {
    !config.join && named(config).len() == 1
}

/// Returns this node and its peers in the settings.
fn named(config: &Config) -> NodeIds {
    config.peers.keys().copied().chain([config.id]).collect()
}

/// Checks whether the node has neither voted nor stored an entry. Both need a term.
fn is_blank(recovered: &Recovered) -> bool {
    recovered.hard_state.term == 0 && recovered.snapshot.is_none()
}

/// Returns the configurations in the snapshot and in the log after it, oldest first.
fn configurations(recovered: &Recovered) -> impl Iterator<Item = &Configuration> {
    let snapshot = recovered.snapshot.as_ref();
    let covered = snapshot.map_or(0, |snapshot| snapshot.last.index);
    let later = recovered.log.iter().filter(move |entry| entry.index > covered);
    let later = later.filter_map(|entry| match &entry.payload {
        Payload::Configuration(configuration) => Some(&**configuration),
        Payload::Noop | Payload::Command(_) => None,
    });
    snapshot.map(|snapshot| &*snapshot.configuration).into_iter().chain(later)
}

/// Formats a set of nodes, as in "nodes 1, 2, 3" or "node 1 alone".
pub(crate) fn list(ids: &NodeIds) -> String {
    let numbers: Vec<String> = ids.iter().map(NodeId::to_string).collect();
    match &numbers[..] {
        [only] => format!("node {only} alone"),
        _ => format!("nodes {}", numbers.join(", ")),
    }
}
