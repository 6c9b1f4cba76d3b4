//! The power of the hosts.
//!
//! The switch drops all packets from and to a host that is off, so the FINs and resets of its dying processes reach
//! nobody. The host then gets a new network namespace and a new device. Its new kernel knows none of the old connections,
//! and resets each one when the other end sends on it.

use super::parts::Request;
use super::table::Port;
use super::{PacketNetwork, devices};
use crate::netns::NamespaceError;
use faults::{EnvironmentError, PowerEffect, PowerStep};
use history::NodeId;
use std::sync::Arc;

impl PacketNetwork {
    /// Carries out a step of a power loss, and returns its effects. Blocks for some ten milliseconds.
    ///
    /// # Errors
    /// The node's host cannot be created anew, or a part of the network does not reply.
    pub fn switch_power(
        &self,
        node: NodeId,
        step: PowerStep,
    ) -> Result<Vec<PowerEffect>, EnvironmentError> {
        let failed = |error| EnvironmentError(format!("the machine of {node}: {error}"));
        let mut effects = self.switch_own_power(node, step).map_err(failed)?;
        let others = self.ask_others(Request::Power(node, step))?;
        effects.extend(others.into_iter().flat_map(|other| other.effects));
        Ok(effects)
    }

    /// Carries out the step, unless the node belongs to another part of the network.
    fn switch_own_power(
        &self,
        node: NodeId,
        step: PowerStep,
    ) -> Result<Vec<PowerEffect>, NamespaceError> {
        use PowerEffect::{EmptyShm, HalfOpenClients, HalfOpenPeers, NewNetworkStack, Silence};
        let table = Arc::clone(&self.shared.switch().table);
        let port = table
            .interfaces
            .values()
            .find(|interface| interface.host == node)
            .map(|interface| interface.port);

        Ok(match (step, port) {
            (_, None | Some(Port::Trunk(_))) => Vec::new(),
            (PowerStep::Off, _) => {
                self.shared.switch().ports.unpowered.insert(node);
                vec![Silence]
            }
            // The engine gives a container a new network stack and an empty `/dev/shm` at every start.
            (PowerStep::Reset, Some(Port::Uplink(_))) => {
                vec![HalfOpenPeers, HalfOpenClients, NewNetworkStack, EmptyShm]
            }
            (PowerStep::Reset, Some(Port::Host(_))) => {
                let connect = || devices::reconnect(&self.namespaces, &table, node);
                let mut effects = self.namespaces.reboot(node, connect)?;
                effects.extend([HalfOpenPeers, HalfOpenClients, NewNetworkStack]);
                effects
            }
            (PowerStep::On, _) => {
                self.shared.switch().ports.unpowered.remove(&node);
                Vec::new()
            }
        })
    }
}
