//! Keeps clients that a session no longer needs, so that the next session does not have to start a program.
//!
//! A program with a large driver takes a processor for a quarter of a second when it starts. The first operations, the
//! work, the recovery and the final reads would each start their own.

use super::clients::Clients;
use history::NodeId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use systems::patience;
use workloads::KvClient;

/// The maximum number of idle clients that are pinned to the same node, or to none.
const MAX_IDLE: usize = 4;

type IdleClients = BTreeMap<Option<NodeId>, Vec<Box<dyn KvClient>>>;

/// Returns clients that are used again if they allow it. `may_redirect` is [`Clients::may_redirect`].
pub(crate) fn with_reuse(clients: Arc<dyn Clients>, may_redirect: bool) -> Arc<dyn Clients> {
    Arc::new(ClientPool { clients, may_redirect, is_patient: false, idle: Mutex::default() })
}

struct ClientPool {
    clients: Arc<dyn Clients>,
    may_redirect: bool,
    /// Whether the clients are for patient workers. They need their own pool, because the timeout of a running client
    /// program cannot change.
    is_patient: bool,
    idle: Mutex<IdleClients>,
}

impl ClientPool {
    fn create(&self, node: Option<NodeId>, reader: bool) -> Box<dyn KvClient> {
        let create = || self.clients.client(node, reader);
        if self.is_patient { patience::create_client(create) } else { create() }
    }
}

impl Clients for ClientPool {
    fn client(&self, node: Option<NodeId>, reader: bool) -> Box<dyn KvClient> {
        let idle = self.idle.lock().get_mut(&node).and_then(Vec::pop);
        idle.unwrap_or_else(|| self.create(node, reader))
    }

    fn new_client(&self, node: Option<NodeId>, reader: bool) -> Box<dyn KvClient> {
        // The idle clients are as old as the one that failed.
        self.idle.lock().remove(&node);
        self.create(node, reader)
    }

    fn patient(&self) -> Option<Arc<dyn Clients>> {
        let clients = Arc::clone(&self.clients);
        Some(Arc::new(Self { clients, is_patient: true, idle: Mutex::default(), ..*self }))
    }

    fn may_repeat_forwarded(&self, is_pinned: bool) -> bool {
        self.clients.may_repeat_forwarded(is_pinned)
    }

    fn session_nodes(&self) -> &[NodeId] {
        self.clients.session_nodes()
    }

    fn may_redirect(&self) -> bool {
        self.may_redirect
    }

    fn may_miss_leader(&self) -> bool {
        self.clients.may_miss_leader()
    }

    fn release(&self, node: Option<NodeId>, mut client: Box<dyn KvClient>) {
        let mut idle = self.idle.lock();
        let idle = idle.entry(node).or_default();
        if client.is_reusable() && idle.len() < MAX_IDLE {
            client.resume_retrying();
            idle.push(client);
        }
    }

    fn close_idle(&self) {
        self.idle.lock().clear();
    }
}

/// A client that is released when it is dropped.
pub(super) struct HeldClient {
    /// `None` only during the drop, and after [`Self::take`].
    client: Option<Box<dyn KvClient>>,
    node: Option<NodeId>,
    clients: Arc<dyn Clients>,
}

impl HeldClient {
    pub(super) fn new(clients: &Arc<dyn Clients>, node: Option<NodeId>, reader: bool) -> Self {
        Self { client: Some(clients.client(node, reader)), node, clients: Arc::clone(clients) }
    }

    /// Moves the client out. `self` must be replaced before it is used again.
    pub(super) fn take(&mut self) -> Self {
        Self { client: self.client.take(), node: self.node, clients: Arc::clone(&self.clients) }
    }

    /// Ends the client, and takes one that was never used.
    pub(super) fn renew(&mut self, node: Option<NodeId>, reader: bool) {
        self.node = node;
        self.client = Some(self.clients.new_client(node, reader));
    }
}

impl Deref for HeldClient {
    type Target = Box<dyn KvClient>;

    fn deref(&self) -> &Self::Target {
        self.client.as_ref().expect("the client is held until the drop")
    }
}

impl DerefMut for HeldClient {
    fn deref_mut(&mut self) -> &mut Self::Target {
        self.client.as_mut().expect("the client is held until the drop")
    }
}

impl Drop for HeldClient {
    fn drop(&mut self) {
        if let Some(client) = self.client.take() {
            self.clients.release(self.node, client);
        }
    }
}
