//! Detects nodes that come back under their old ID with a new data directory.
//!
//! Such a node has forgotten its votes and acknowledgements, while the other nodes still rely on
//! them. Two leaders could then be elected in one term. Therefore each data directory has an
//! *identity*, a random number chosen when the directory was created, and every message between
//! nodes carries it. Directories of older versions get an identity too.
//!
//! Every new connection starts with a `Hello`. A member durably stores the first identity that it
//! sees for each other member, and drops messages with a different identity. A node also sends the
//! identities that it knows with each call (`greeting`), so the new node learns that it is not the
//! one that the caller means. It stops if the caller leads (`notices`).
//!
//! When an id leaves the configuration, its identity is forgotten, also in the file. The protection
//! has four limits:
//!
//! * A member that never heard from the old node, or of it, accepts the new one.
//! * A copy of a directory has the same identity, even if it lacks later votes and entries.
//! * A member can miss that an id was removed and added again. This happens if the member received
//!   a snapshot of the later state, or stopped before it updated the file. The member then
//!   continues to reject the new node. Ids should therefore not be reused.
//! * Changes that cannot be written because the disk is full are lost at the next restart.
//!
//! ```text
//! identity = "RAFTNODE" format:u32 count:u32 own:u64 (id:u64 identity:u64)* crc:u32      see `record`
//! ```

use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::sync::Arc;

use super::record::RecordFile;
use crate::log::warning;
use crate::node::NodeError;
use crate::raft::{Configuration, NodeId};
use crate::wal::Disk;

pub(crate) const FILE: RecordFile = RecordFile { name: "identity", magic: b"RAFTNODE", width: 2 };

/// The identities of this node and of the other members. Clones share the same state.
#[derive(Clone)]
pub(crate) struct Identities {
    inner: Arc<Inner>,
}

struct Inner {
    own: u64,
    disk: Arc<dyn Disk>,
    known: Mutex<KnownMembers>,
    /// Locked while the file is written.
    saving: Mutex<()>,
}

#[derive(Default)]
struct KnownMembers {
    members: BTreeSet<NodeId>,
    identities: BTreeMap<NodeId, u64>,
}

impl Identities {
    /// Reads the identities from the data directory. A new directory gets its own identity, which
    /// is durable when this returns.
    ///
    /// # Errors
    /// Returns an error if the disk fails or the file is damaged.
    pub(crate) fn open(disk: Arc<dyn Disk>) -> Result<Identities, NodeError> {
        let (own, identities) = if let Some((own, pairs)) = FILE.read(&*disk)? {
            (own, pairs.as_chunks().0.iter().map(|[id, identity]| (*id, *identity)).collect())
        } else {
            // A random number other than 0, which in a message means that there is no identity.
            let own = RandomState::new().hash_one(FILE.name).max(1);
            save(&*disk, own, &BTreeMap::new())?;
            (own, BTreeMap::new())
        };
        let known = Mutex::new(KnownMembers { members: BTreeSet::new(), identities });
        Ok(Identities { inner: Arc::new(Inner { own, disk, known, saving: Mutex::default() }) })
    }

    /// Returns the identity of this node's data directory.
    pub(crate) fn own(&self) -> u64 {
        self.inner.own
    }

    /// Returns the known identities of the other members.
    pub(crate) fn of_members(&self) -> BTreeMap<NodeId, u64> {
        self.inner.known.lock().identities.clone()
    }

    /// Checks whether `id` is a member with an unknown identity.
    pub(crate) fn lacks(&self, id: NodeId) -> bool {
        let known = self.inner.known.lock();
        known.members.contains(&id) && !known.identities.contains_key(&id)
    }

    /// Takes over the identities that another node knows, in place of those that this node has
    /// seen. They are persisted, on another thread, before this returns.
    pub(crate) async fn adopt(&self, mut theirs: BTreeMap<NodeId, u64>) {
        {
            let known = self.inner.known.lock();
            theirs.retain(|id, identity| {
                known.members.contains(id) && known.identities.get(id) != Some(&*identity)
            });
        }
        if theirs.is_empty() {
            return;
        }
        let inner = Arc::clone(&self.inner);
        drop(tokio::task::spawn_blocking(move || inner.adopt(theirs)).await);
    }

    /// Forgets the identities of nodes that are not in the new configuration, and updates the file
    /// in the background. Otherwise the old identity would be reloaded at the next restart, and a
    /// new node with the same id would be rejected forever.
    pub(crate) fn set_configuration(&self, configuration: &Configuration) {
        let mut known = self.inner.known.lock();
        known.members = configuration.members();
        let KnownMembers { members, identities } = &mut *known;
        let before = identities.len();
        identities.retain(|id, _| members.contains(id));
        if identities.len() < before {
            let inner = Arc::clone(&self.inner);
            // Write the file on another thread, because the disk may be slow and the caller has to
            // send heartbeats.
            drop(tokio::task::spawn_blocking(move || inner.save_known()));
        }
    }

    /// Checks whether to accept a message with this id and identity. A member's first identity is
    /// persisted, on another thread, before this returns.
    pub(crate) async fn accepts(&self, id: NodeId, identity: u64) -> bool {
        if let Some(answer) = self.inner.known.lock().accepts(id, identity) {
            return answer;
        }
        let inner = Arc::clone(&self.inner);
        let remembered = tokio::task::spawn_blocking(move || inner.remember(id, identity)).await;
        remembered.unwrap_or(false)
    }
}

/// Returns the members whose identities a data directory holds. Changes nothing on the disk.
pub(crate) fn heard(disk: &dyn Disk) -> Result<BTreeSet<NodeId>, NodeError> {
    Ok(FILE.read(disk)?.into_iter().flat_map(|(_, pairs)| pairs).step_by(2).collect())
}

impl KnownMembers {
    /// Checks whether to accept a message with this id and identity. Returns `None` if this is the
    /// first message from a member.
    fn accepts(&self, id: NodeId, identity: u64) -> Option<bool> {
        match self.identities.get(&id) {
            Some(known) => Some(*known == identity),
            None if self.members.contains(&id) => None,
            // According to this node's configuration, the sender is not a member. The configuration
            // may be outdated, so the message is accepted.
            None => Some(true),
        }
    }
}

impl Inner {
    /// Persists the first identity of a member. Returns whether to accept its message, which is
    /// false only if another identity was stored meanwhile.
    fn remember(&self, id: NodeId, identity: u64) -> bool {
        let _saving = self.saving.lock();
        let mut identities = {
            let known = self.known.lock();
            if let Some(answer) = known.accepts(id, identity) {
                return answer;
            }
            known.identities.clone()
        };

        identities.insert(id, identity);
        if let Err(error) = save(&*self.disk, self.own, &identities) {
            warning!("the identity of node {id} will be lost at a restart: {error}");
        }

        {
            let mut known = self.known.lock();
            // The node may have left the configuration while the file was written. Its identity
            // must then be forgotten.
            if known.members.contains(&id) {
                known.identities.insert(id, identity);
                return true;
            }
        }

        self.write_known();
        true
    }

    fn adopt(&self, theirs: BTreeMap<NodeId, u64>) {
        let _saving = self.saving.lock();
        {
            let mut known = self.known.lock();
            let KnownMembers { members, identities } = &mut *known;
            identities.extend(theirs.into_iter().filter(|(id, _)| members.contains(id)));
        }
        self.write_known();
    }

    /// Writes the known identities to the file.
    fn save_known(&self) {
        let _saving = self.saving.lock();
        self.write_known();
    }

    /// Writes the file. The caller must hold the lock `saving`.
    fn write_known(&self) {
        let identities = self.known.lock().identities.clone();
        if let Err(error) = save(&*self.disk, self.own, &identities) {
            warning!("a change of the known identities will be lost at a restart: {error}");
        }
    }
}

fn save(disk: &dyn Disk, own: u64, identities: &BTreeMap<NodeId, u64>) -> io::Result<()> {
    FILE.write(disk, own, identities.iter().flat_map(|(id, identity)| [*id, *identity]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wal::MemoryDisk;

    fn open(disk: &MemoryDisk) -> Identities {
        Identities::open(Arc::new(disk.clone())).unwrap()
    }

    #[tokio::test]
    async fn the_first_identity_of_a_member_is_remembered_through_a_power_cut() {
        let disk = MemoryDisk::new();
        let identities = open(&disk);
        let own = identities.own();
        identities.set_configuration(&Configuration::of([1, 2, 3]));
        assert!(identities.accepts(2, 77).await);
        assert!(
            identities.accepts(2, 77).await && !identities.accepts(2, 78).await,
            "the first identity stays the only one"
        );

        disk.crash();
        let identities = open(&disk);
        assert_eq!(identities.own(), own);
        identities.set_configuration(&Configuration::of([1, 2, 3]));
        assert!(
            !identities.accepts(2, 78).await && identities.accepts(2, 77).await,
            "the identity has survived the crash"
        );
        assert!(identities.accepts(3, 5).await && !identities.accepts(3, 6).await);
        assert_ne!(open(&MemoryDisk::new()).own(), own, "another directory, another identity");
    }

    #[tokio::test]
    async fn who_is_no_member_is_believed_and_forgotten() {
        let disk = MemoryDisk::new();
        let identities = open(&disk);
        identities.set_configuration(&Configuration::of([1, 2]));
        assert!(
            identities.accepts(9, 1).await && identities.accepts(9, 2).await,
            "node 9 is no member, so any identity passes"
        );
        assert!(identities.accepts(2, 77).await);

        identities.set_configuration(&Configuration::of([1]));
        identities.set_configuration(&Configuration::of([1, 2]));
        assert!(identities.accepts(2, 78).await, "the id was free");
        assert!(
            !open(&disk).inner.known.lock().accepts(2, 77).unwrap(),
            "the file holds the new identity"
        );
    }

    /// Waits up to a minute for another thread to make `condition` true. On timeout, the
    /// caller's assertions report the failure.
    async fn until(condition: impl Fn() -> bool) {
        for _ in 0..6000 {
            if condition() {
                break;
            }
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
    }

    #[tokio::test]
    async fn what_was_forgotten_stays_so_through_a_restart() {
        let disk = MemoryDisk::new();
        let identities = open(&disk);
        identities.set_configuration(&Configuration::of([1, 2]));
        assert!(identities.accepts(2, 77).await);

        identities.set_configuration(&Configuration::of([1]));
        identities.set_configuration(&Configuration::of([1, 2]));
        // Wait for the file without calling `accepts`, which would store the identity of the new
        // node.
        until(|| open(&disk).inner.known.lock().identities.is_empty()).await;
        let identities = open(&disk);
        identities.set_configuration(&Configuration::of([1, 2]));
        assert!(identities.accepts(2, 78).await, "the old identity came back");
    }

    #[tokio::test]
    async fn who_leaves_while_it_is_remembered_is_forgotten() {
        let disk = MemoryDisk::new();
        let identities = open(&disk);
        identities.set_configuration(&Configuration::of([1, 2]));

        disk.stall(true);
        let admitting = tokio::spawn({
            let identities = identities.clone();
            async move { identities.accepts(2, 77).await }
        });
        let is_written = || disk.names().unwrap().iter().any(|name| name == "identity.tmp");
        until(is_written).await;
        assert!(is_written());

        identities.set_configuration(&Configuration::of([1]));
        disk.stall(false);
        assert!(admitting.await.unwrap(), "who is no member is believed");
        assert!(identities.inner.known.lock().identities.is_empty());
        assert!(open(&disk).inner.known.lock().identities.is_empty());
    }

    #[tokio::test]
    async fn on_a_full_disk_what_was_heard_is_known_all_the_same() {
        let disk = MemoryDisk::new();
        crate::log::silence();
        let identities = open(&disk);
        identities.set_configuration(&Configuration::of([1, 2]));
        disk.fill();
        assert!(identities.accepts(2, 77).await && !identities.accepts(2, 78).await);
    }

    #[test]
    fn a_damaged_file_is_refused() {
        let disk = MemoryDisk::new();
        disk.put(FILE.name, vec![0; 40]);
        let error = Identities::open(Arc::new(disk)).map(drop).unwrap_err();
        assert!(error.to_string().contains("identity"), "{error}");
    }
}
