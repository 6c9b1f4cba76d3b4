//! The built-in clients of standard protocols, which a file chooses with `client = { protocol = "…" }`.
//!
//! A [`Protocol`] brings a client, its workloads and, if it has roles, a probe. The claims and the nodes remain those of
//! the file. `registry` lists the protocols. Those of built-in systems are in the folders of these systems.
//!
//! | module | contents |
//! |---|---|
//! | `settings` | what all protocols read from the file: the login, TLS and the variables |
//! | `secrets` | which of these values must not be recorded |
//! | `hosts` | which node has an address or a name that a server announces |
//! | `routing` | the client of the two protocols below: connections, deadlines and redirects |
//! | `open_writes` | which operations write the same value at the same time |
//! | `results` | which values these two protocols understand as the result of an operation |
//! | `redis` | the commands of Redis, and what its errors prove |
//! | `http` | requests and answers that the file describes |

mod hosts;
pub(in crate::systems) mod http;
mod open_writes;
pub(in crate::systems) mod redis;
mod results;
mod routing;
pub(super) mod secrets;
mod settings;

pub(crate) use hosts::HostNames;
pub(crate) use settings::ProtocolSettings;

use super::file::Description;
use super::file::client::ClientKey;
use crate::systems::registry::PROTOCOLS;
use crate::systems::{ClientObservers, ClientProfile, ClientSettings, Probe};
use records::values::exit::nearest;
use std::net::SocketAddr;
use workloads::{KvClient, Workload};

/// Sets up a protocol. The error names a line of the file.
pub(crate) type CreateProtocol = fn(&ProtocolSettings<'_>) -> Result<Box<dyn Protocol>, String>;

/// A protocol with the settings of one file.
pub(crate) trait Protocol: Send + Sync {
    /// Returns what the clients can do.
    fn clients(&self) -> ClientProfile;

    /// Creates a client; see [`System::client`](crate::systems::System::client).
    fn client(&self, settings: &ClientSettings, observers: &ClientObservers) -> Box<dyn KvClient>;

    /// Returns whether the request of some change carries its number.
    fn sends_ids(&self) -> bool {
        false
    }

    /// Returns whether a node can be asked for its role.
    fn has_roles(&self) -> bool {
        true
    }

    /// Creates a probe of the node at `address`. Only called if the protocol has roles.
    fn probe(&self, _address: SocketAddr) -> Box<dyn Probe> {
        Box::new(crate::systems::NoProbe)
    }

    /// Returns the model by which a workload is judged, unless the file names one.
    fn consistency(&self, _workload: &dyn Workload) -> Option<&'static str> {
        None
    }
}

/// Returns the function that sets up the protocol which the table `client` names.
pub(super) fn find(table: &ClientKey) -> Result<CreateProtocol, String> {
    let key = table.require("protocol", "\"redis\"")?;
    let name = key.text()?;
    let known = Vec::from_iter(PROTOCOLS.iter().map(|(name, _)| *name));
    let found = PROTOCOLS.iter().find(|(protocol, _)| *protocol == name).map(|(_, create)| *create);
    found.ok_or_else(|| {
        let remedy = nearest(name, &known).map(|near| format!("did you mean `{near}`?"));
        let remedy = remedy.unwrap_or_else(|| format!("there are {}", known.join(", ")));
        key.wrong(&format!("unknown protocol `{name}`; {remedy}"))
    })
}

/// Returns what the clients of a protocol can do, within the file's `workloads` and `operations`.
pub(super) fn clients(
    protocol: &dyn Protocol,
    table: &ClientKey,
    file: &Description,
) -> Result<ClientProfile, String> {
    let detects_repeats = file.claims.detects_repeats == Some(true);
    if detects_repeats && !protocol.sends_ids() {
        let why = "`detects_repeats` is claimed, but no write has an id; put `{client}` and `{id}` into the requests of HTTP or gRPC, or remove the claim";
        return Err(table.wrong(why));
    }
    let mut clients = ClientProfile { is_standard: true, detects_repeats, ..protocol.clients() };
    if !file.lists_workloads && file.operations.is_none() {
        return Ok(clients);
    }
    let all = workloads::all().iter().filter(|workload| clients.supports(**workload));
    let supported: Vec<&str> = all.map(|workload| workload.name()).collect();
    if let Some(name) = file.workloads.iter().find(|name| !supported.contains(name)) {
        let supported = supported.join(", ");
        let why = format!("this client has no workload `{name}`; in `workloads`, list some of");
        return Err(table.wrong(&format!("{why} {supported}")));
    }
    clients.workloads.clone_from(&file.workloads);
    clients.default_workload = super::default_workload(&file.workloads);
    clients.operations = file.operations.clone().or(clients.operations);
    Ok(clients)
}

#[cfg(test)]
mod tests;
