//! Keeps nodes of other clusters away from the Raft core.
//!
//! Raft trusts every message: a leader of another cluster would replace this node's log. Therefore
//! every call between nodes (messages, snapshots and forwarded requests) carries a `greeting`, and
//! the receiver refuses the call unless the caller belongs to its cluster. A refused call changes
//! nothing in a node that has data. `notices` says when it stops a blank node.
//!
//! Older versions send no greeting. Their calls are accepted, and only the identity in each of
//! their messages is checked.
//!
//! Reading order:
//!
//! 1. `founders`: the first voters of the cluster, which Raft takes for granted.
//! 2. `identity`: how members notice that a node has lost its data.
//! 3. `greeting`: the rules that compare the founders and identities of two nodes.
//! 4. This file, which applies the rules to each call.
//!
//! `record` is the file format of the founders and the identities.

pub(super) mod founders;
pub(super) mod greeting;
pub(super) mod identity;
mod record;

use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use tokio::sync::mpsc;
use tonic::Status;
use tonic::metadata::MetadataMap;

use crate::log::{info, warning};
use crate::node::config::{Config, Options};
use crate::node::notices::{Mismatch, Notice};
use crate::raft::{NodeId, Role, Term};
use crate::wal::Disk;
use founders::{DEFAULT_CLUSTER, Founders, NodeIds, RESTORED_CLUSTERS, list};
use greeting::{Greeting, Refusal, Stage};
use identity::Identities;

/// The maximum number of different warnings that are remembered, so that each is logged once.
const LOGGED_MAX: usize = 64;

/// Greets other nodes and checks their greetings. Clones share the same state.
#[derive(Clone)]
pub(crate) struct Admission {
    inner: Arc<Inner>,
}

struct Inner {
    id: NodeId,
    cluster: u64,
    /// Whether the settings say that this node joins.
    joins: bool,
    has_shards: bool,
    disk: Arc<dyn Disk>,
    identities: Identities,
    /// Empty until the founders are known.
    founders: OnceLock<NodeIds>,
    /// The founders in the settings, if the data directory can neither confirm nor refute them.
    assumed: Option<NodeIds>,
    stage: Mutex<Stage>,
    logged: Mutex<BTreeSet<String>>,
}

impl Admission {
    /// Creates the admission of a node. The driver reports the node's role before any call arrives.
    pub(crate) fn new(
        config: &Config,
        options: &Options,
        disk: Arc<dyn Disk>,
        identities: Identities,
        founders: &Founders,
    ) -> Admission {
        let Config { id, cluster, join: joins, .. } = *config;
        let assumed = matches!(founders, Founders::Assumed(_)).then(|| founders.voters());
        let founders = founders.known().cloned().map(OnceLock::from).unwrap_or_default();
        let stage = Mutex::new(Stage::Active);
        let logged = Mutex::default();
        let has_shards = options.shards > 0;

        let inner = Inner {
            id,
            cluster,
            joins,
            has_shards,
            disk,
            identities,
            founders,
            assumed,
            stage,
            logged,
        };
        Admission { inner: Arc::new(inner) }
    }

    /// Returns the identities of this node and of the other members.
    pub(crate) fn identities(&self) -> &Identities {
        &self.inner.identities
    }

    /// Returns the founders, if this node knows them.
    pub(crate) fn founders(&self) -> Option<&NodeIds> {
        self.inner.founders.get()
    }

    /// Records the node's role and term, for later greetings.
    pub(crate) fn set_role(&self, role: Role, term: Term) {
        *self.inner.stage.lock() = match role {
            _ if term == 0 => Stage::Blank,
            Role::Leader => Stage::Leading,
            Role::Follower | Role::PreCandidate | Role::Candidate => Stage::Active,
        };
    }

    /// Returns this node's greeting for a call to node `to`.
    pub(crate) fn greeting(&self, to: NodeId) -> Greeting {
        let Inner { id, cluster, .. } = *self.inner;
        let mut identities = self.identities().of_members();
        identities.insert(id, self.identities().own());
        let stage = *self.inner.stage.lock();
        let founders = self.founders().cloned();
        let has_shards = Some(self.inner.has_shards);
        Greeting { cluster, from: id, to, founders, identities, stage, has_shards }
    }

    /// Checks a call from another node, and returns its greeting if it has one. The driver learns of
    /// a refusal through `notices`.
    pub(crate) async fn admit(
        &self,
        metadata: &MetadataMap,
        notices: &mpsc::Sender<Notice>,
    ) -> Result<Option<Greeting>, Status> {
        let Some(caller) = Greeting::of(metadata)? else { return Ok(None) };
        let own = self.greeting(caller.from);
        let from = caller.from;
        if let Err(refusal) = own.check(&caller) {
            if let Some(mismatch) = Self::mismatch(&refusal, &own, &caller) {
                let is_leader = caller.stage == Stage::Leading;
                // If the queue is full, the caller's next attempt causes another notice.
                notices.try_send(Notice::Refused { from, is_leader, mismatch }).ok();
            }
            return Err(self.refuse(&refusal));
        }
        // A node without data takes over the identities that the caller knows.
        if own.defers_to(&caller) {
            let mut others = caller.identities.clone();
            others.remove(&own.from);
            self.identities().adopt(others).await;
        }
        Ok(Some(caller))
    }

    /// Returns what the driver is told about a refusal, or `None` if it gets no notice.
    fn mismatch(refusal: &Refusal, own: &Greeting, caller: &Greeting) -> Option<Mismatch> {
        match refusal {
            Refusal::Misdirected { .. } => None,
            Refusal::OtherCluster { .. } => {
                // An empty directory gets the default ID, even in place of a restored one.
                let may_replace_restored = caller.to == own.from
                    && own.cluster == DEFAULT_CLUSTER
                    && RESTORED_CLUSTERS.contains(&caller.cluster);
                may_replace_restored.then_some(Mismatch::Cluster)
            }
            Refusal::OtherDirectory { node, .. } if *node == own.from => Some(Mismatch::Directory),
            Refusal::OtherShards { .. } => Some(Mismatch::Shards),
            _ => Some(Mismatch::Cluster),
        }
    }

    /// Checks a message on a call that was admitted earlier. A node that does not know the founders
    /// learns them from the first leader that it hears, and from then on refuses other clusters.
    ///
    /// If the leader contradicts the assumed founders, the node stores nothing: the leader may have
    /// taken its founders from wrong flags during an upgrade.
    pub(crate) async fn hear(&self, caller: &Greeting, is_from_leader: bool) -> Result<(), Status> {
        if is_from_leader
            && self.founders().is_none()
            && let Some(theirs) = caller.founders.clone()
        {
            if let Some(assumed) = self.inner.assumed.as_ref().filter(|own| **own != theirs) {
                self.warn_once(&format!(
                    "node {}, which leads, says that the cluster was founded by {}, but the flags \
                     of this node name {}: check `--peer` of both",
                    caller.from,
                    list(&theirs),
                    list(assumed)
                ));
            } else {
                let inner = Arc::clone(&self.inner);
                let learned = tokio::task::spawn_blocking(move || inner.learn(theirs)).await;
                learned.map_err(|error| Status::internal(error.to_string()))?;
            }
        }
        let checked = caller.check_founders(self.inner.id, self.founders());
        checked.map_err(|refusal| self.refuse(&refusal))
    }

    /// Logs a refusal once, and returns it as the answer to the caller.
    fn refuse(&self, refusal: &Refusal) -> Status {
        self.warn_once(&format!("refused a call: {refusal}"));
        Status::failed_precondition(refusal.to_string())
    }

    fn warn_once(&self, message: &str) {
        let mut logged = self.inner.logged.lock();
        if logged.len() >= LOGGED_MAX {
            logged.clear();
        }
        if logged.insert(message.to_owned()) {
            warning!("{message}");
        }
    }
}

impl Inner {
    /// Stores the founders, unless another call was faster.
    fn learn(&self, learned: NodeIds) {
        self.founders.get_or_init(|| {
            info!("the cluster was founded by {}", list(&learned));
            if self.joins && learned.contains(&self.id) {
                warning!("this node is a founder: start it with `--peer`, and without `--join`");
            }
            if let Err(error) = founders::save(&*self.disk, self.cluster, &learned) {
                warning!("the founders will be learned again after a restart: {error}");
            }
            learned
        });
    }
}
