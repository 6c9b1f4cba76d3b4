//! What a system file and the built-in client of a protocol know of each other.
//!
//! A [`Protocol`] brings a client, its workloads and, if it has roles, a probe. The claims and the nodes remain those of
//! the file. The crate `clients` implements the protocols.
//!
//! | module | contents |
//! |---|---|
//! | `settings` | what all protocols read from the file: the login, TLS and the variables |
//! | `secrets` | which of these values must not be recorded |
//! | `hosts` | which node has an address or a name that a server announces |

mod hosts;
pub(super) mod secrets;
mod settings;

pub use hosts::HostNames;
pub use settings::ProtocolSettings;

use super::ClientKey;
use super::file::Description;
use crate::{Catalog, ClientObservers, ClientProfile, ClientSettings, Probe};
use records::values::exit::nearest;
use std::net::SocketAddr;
use workloads::{KvClient, Workload};

/// Sets up a protocol. The error names a line of the file.
pub type CreateProtocol = fn(&ProtocolSettings<'_>) -> Result<Box<dyn Protocol>, String>;

/// A protocol with the settings of one file.
pub trait Protocol: Send + Sync {
    /// Returns what the clients can do.
    fn clients(&self) -> ClientProfile;

    /// Creates a client; see [`System::client`](crate::System::client).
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
        Box::new(crate::NoProbe)
    }

    /// Returns the model by which a workload is judged, unless the file names one.
    fn consistency(&self, _workload: &dyn Workload) -> Option<&'static str> {
        None
    }
}

/// Returns the function that sets up the protocol which the table `client` names.
pub(super) fn find(table: &ClientKey, catalog: Catalog) -> Result<CreateProtocol, String> {
    let key = table.require("protocol", "\"redis\"")?;
    let name = key.text()?;
    let known = Vec::from_iter(catalog.protocols.iter().map(|(name, _)| *name));
    let found =
        catalog.protocols.iter().find(|(protocol, _)| *protocol == name).map(|(_, create)| *create);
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
