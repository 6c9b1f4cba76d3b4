//! The addresses of the other nodes.
//!
//! An address can come from three sources. The node's own settings take priority, because they may
//! name a proxy on purpose. Next is the configuration in the log. Last is the address that the
//! other node reported when it connected.
//!
//! A lagging node needs the reported address to answer a leader that is not in its configuration
//! yet. Otherwise it would never learn of that leader. An address does not make a node a member.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use crate::raft::{Configuration, NodeId};

/// The maximum number of self-reported peer addresses to keep. No cluster has more nodes than this.
const REPORTED_MAX: usize = 64;

/// The address book of a node, shared by everything that connects to other nodes.
#[derive(Clone, Debug, Default)]
pub(crate) struct AddressBook {
    inner: Arc<Mutex<Inner>>,
}

#[derive(Debug, Default)]
struct Inner {
    from_settings: BTreeMap<NodeId, SocketAddr>,
    from_configuration: BTreeMap<NodeId, SocketAddr>,
    reported: BTreeMap<NodeId, SocketAddr>,
    /// Where the nodes said that they listen for clients. Only operators use these.
    clients: BTreeMap<NodeId, SocketAddr>,
}

impl AddressBook {
    /// Creates an address book with the addresses from the settings.
    pub(crate) fn new(from_settings: BTreeMap<NodeId, SocketAddr>) -> AddressBook {
        let inner = Inner { from_settings, ..Inner::default() };
        AddressBook { inner: Arc::new(Mutex::new(inner)) }
    }

    /// Returns the address of a node, if known.
    pub(crate) fn get(&self, id: NodeId) -> Option<SocketAddr> {
        let inner = self.inner.lock();
        [&inner.from_settings, &inner.from_configuration, &inner.reported]
            .into_iter()
            .find_map(|m| m.get(&id).copied())
    }

    /// Updates the addresses from a new configuration.
    pub(crate) fn set_configuration(&self, configuration: &Configuration) {
        let parsed = configuration.addresses.iter();
        let parsed = parsed.filter_map(|(id, address)| Some((*id, address.parse().ok()?)));
        self.inner.lock().from_configuration = parsed.collect();
    }

    /// Stores the address that a connecting node reported for itself.
    pub(crate) fn report(&self, id: NodeId, address: SocketAddr) {
        insert_bounded(&mut self.inner.lock().reported, id, address);
    }

    /// Stores the client address that a connecting node reported for itself.
    pub(crate) fn report_client(&self, id: NodeId, address: SocketAddr) {
        insert_bounded(&mut self.inner.lock().clients, id, address);
    }

    /// Returns the client address of a node, if it has reported one.
    pub(crate) fn client(&self, id: NodeId) -> Option<SocketAddr> {
        self.inner.lock().clients.get(&id).copied()
    }
}

fn insert_bounded(reported: &mut BTreeMap<NodeId, SocketAddr>, id: NodeId, address: SocketAddr) {
    if reported.len() < REPORTED_MAX || reported.contains_key(&id) {
        reported.insert(id, address);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(port: u16) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], port))
    }

    #[test]
    fn what_was_given_wins_over_the_log_and_the_log_over_hearsay() {
        let book = AddressBook::new([(1, at(1))].into());
        [1, 2, 3].iter().for_each(|id| book.report(*id, at(30)));
        let mut configuration = Configuration::of([1, 2]);
        configuration.addresses =
            [(1, at(20).to_string().into()), (2, at(20).to_string().into())].into();
        book.set_configuration(&configuration);
        // Node 1 was given, node 2 is in the log, node 3 was only reported, and node 4 is unknown.
        assert_eq!(
            [1, 2, 3, 4].map(|id| book.get(id)),
            [Some(at(1)), Some(at(20)), Some(at(30)), None]
        );

        configuration.addresses = [(2, "nowhere".into())].into();
        book.set_configuration(&configuration);
        assert_eq!(book.get(2), Some(at(30)), "an address that does not parse is ignored");

        (10..200).for_each(|id| book.report(id, at(40)));
        assert!(
            book.get(199).is_none() && book.get(10).is_some(),
            "the number of reported addresses is bounded"
        );
    }
}
