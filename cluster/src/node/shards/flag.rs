//! Compares `--shards` with the data directory.
//!
//! The first entry with content decides whether a cluster has shards: their map, or a client's key.
//! A directory that holds neither starts with or without the flag, so a wrong first start can be
//! corrected. Nodes that disagree refuse each other's calls (`admission`), so the directory of the
//! one that is wrong gets no content.

use super::storage::Journal;
use super::view::MAP_KEY;
use crate::advice::REJOIN_WITH_SHARDS;
use crate::kv::{Action, Command, Store};
use crate::node::NodeError;
use crate::raft::{Entry, Payload};

/// What a data directory holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Content {
    /// At most votes, members and sessions.
    Nothing,
    /// The keys of a cluster without shards.
    Keys,
    /// The map of the shards.
    Shards,
}

impl Content {
    /// Finds the content from the snapshot and the log of the ordinary group, and from the journal.
    pub(crate) fn of(snapshot: Option<&Store>, log: &[Entry], journal: &Journal) -> Content {
        match snapshot {
            _ if journal.has_map() => Content::Shards,
            Some(store) if store.get(&MAP_KEY).is_some() => Content::Shards,
            // Without a journal, an empty snapshot may stand for keys that were deleted.
            Some(store) if store.key_count() > 0 || !journal.exists() => Content::Keys,
            _ => log.iter().find_map(Content::of_entry).unwrap_or(Content::Nothing),
        }
    }

    fn of_entry(entry: &Entry) -> Option<Content> {
        let Payload::Command(bytes) = &entry.payload else { return None };
        match Command::decode(bytes).map(|command| command.action) {
            Some(Action::OpenSession) => None,
            Some(Action::Cas { key, .. }) if *key == MAP_KEY => Some(Content::Shards),
            _ => Some(Content::Keys),
        }
    }
}

/// Refuses a start whose flag contradicts the content of the directory `place`.
pub(crate) fn check(
    has_flag: bool,
    content: Content,
    journal: &Journal,
    place: &str,
) -> Result<(), NodeError> {
    Err(NodeError::Config(match content {
        // The node would have forgotten its votes in the shards.
        Content::Shards if !journal.exists() => format!(
            "{place} belongs to a cluster with shards, but its files `shards-*` are missing: \
             {REJOIN_WITH_SHARDS}"
        ),
        Content::Shards if !has_flag => format!("{place} holds shards: add `--shards`"),
        Content::Keys if has_flag => format!(
            "{place} holds the keys of a cluster without shards: start the node without `--shards`. \
             A cluster cannot get shards later, not even by a restore: found a new one on empty \
             directories, and copy the keys with a client"
        ),
        _ => return Ok(()),
    }))
}
