//! The order of the records in a backup.
//!
//! The head comes first. The blocks of the state are followed by their checksum, which the node
//! computed, so it also covers the way through the network. Entries continue the state without gaps,
//! and may come before the state is complete.

use crate::proto::backup_response::Part;
use crate::proto::{BackupHead, Configuration, Position};

/// What the records so far amount to.
#[derive(Debug, Default)]
pub(super) struct Contents {
    pub(super) head: Option<BackupHead>,
    /// The last entry, in the state or after it.
    pub(super) last: Position,
    /// The members as of `last`.
    pub(super) configuration: Configuration,
    /// Whether the state is complete.
    pub(super) has_state: bool,
    /// The checksum of the blocks.
    crc: u32,
}

impl Contents {
    /// Adds the next record.
    ///
    /// # Errors
    /// Returns the problem if the record cannot come next. Nothing is changed then.
    pub(super) fn add(&mut self, part: &Part) -> Result<(), &'static str> {
        match part {
            Part::Head(head) if self.head.is_none() => {
                self.last = head.last.unwrap_or_default();
                self.configuration = head.configuration.clone().unwrap_or_default();
                self.head = Some(head.clone());
            }
            _ if self.head.is_none() => return Err("the head is missing"),
            Part::Block(block) if !self.has_state => {
                self.crc = crc32c::crc32c_append(self.crc, block);
            }
            Part::End(crc) if *crc != self.crc => return Err("the checksum of the state is wrong"),
            Part::End(_) if !self.has_state => self.has_state = true,
            // Entries may come at any point after the head, also between the blocks of the state.
            Part::Entries(batch) => {
                // Check all entries first, so that an error changes nothing.
                for (entry, distance) in batch.entries.iter().zip(1_u64..) {
                    let expected_index = self.last.index.checked_add(distance);
                    if expected_index != Some(entry.index) {
                        return Err("the entries have a gap");
                    }
                }

                for entry in &batch.entries {
                    self.last = Position { term: entry.term, index: entry.index };
                    if let Some(configuration) = &entry.configuration {
                        self.configuration = configuration.clone();
                    }
                }
            }
            _ => return Err("a record is out of order"),
        }

        Ok(())
    }

    /// Checks whether a node is among the members as of `last`, with the data directory that the
    /// head knows for it, if any.
    pub(super) fn is_member(&self, cluster: u64, node: u64, identity: u64) -> bool {
        let Configuration { voters, outgoing, learners, .. } = &self.configuration;
        let is_known = |head: &BackupHead| {
            head.cluster == cluster && head.identities.get(&node).is_none_or(|own| *own == identity)
        };
        self.head.as_ref().is_some_and(is_known)
            && [voters, outgoing, learners].iter().any(|ids| ids.contains(&node))
    }

    /// Returns the revision of the state.
    pub(super) fn first_revision(&self) -> u64 {
        self.head.as_ref().and_then(|head| head.last).map_or(0, |last| last.index)
    }
}
