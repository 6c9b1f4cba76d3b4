//! Lends the client and the probe to a system file with `protocol = "etcd"`.

use super::api::{self, Login};
use super::client::EtcdClient;
use super::probe::{EtcdProbe, Hosts};
use history::NodeId;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use systems::connector::{Connector, Preamble};
use systems::described::protocol::{Protocol, ProtocolSettings};
use systems::{ClientObservers, ClientProfile, ClientSettings, Probe, SetUp, SetUpError};
use workloads::KvClient;

/// The timeout of one attempt to log in before the first operation.
const LOGIN_LIMIT: Duration = Duration::from_secs(5);
const NO_USER: &str = "etcdserver: user name is empty";
/// The errors that another attempt to log in would get too.
const REFUSALS: [&str; 4] = [
    NO_USER,
    "etcdserver: authentication failed, invalid user ID or password",
    "auth: authentication failed, password was given for no password user",
    "etcdserver: authentication is not enabled",
];

pub(crate) fn create(settings: &ProtocolSettings<'_>) -> Result<Box<dyn Protocol>, String> {
    settings.table.allow(&["protocol", "user", "password", "tls"])?;
    // Without a token, etcd takes the user from the common name of the client's certificate.
    let needs_token =
        settings.password.is_some() || settings.user.is_some() && settings.certificate().is_none();
    let login = needs_token.then(|| {
        let user = settings.user.clone().unwrap_or_else(|| "root".to_owned());
        Arc::new(Login::new(user, settings.password.clone().unwrap_or_default()))
    });
    let connector = settings.connector(Preamble::GRPC)?;
    Ok(Box::new(EtcdProtocol { hosts: Arc::clone(&settings.hosts.fixed), login, connector }))
}

#[derive(Clone)]
struct EtcdProtocol {
    hosts: Hosts,
    login: Option<Arc<Login>>,
    connector: Connector,
}

impl Protocol for EtcdProtocol {
    fn clients(&self) -> ClientProfile {
        let protocol = self.clone();
        let set_up: SetUp = Arc::new(move |nodes| Box::pin(log_in(protocol.clone(), nodes)));
        let connector = Some(self.connector.clone());
        ClientProfile { set_up: Some(set_up), connector, ..super::clients() }
    }

    fn client(&self, settings: &ClientSettings, observers: &ClientObservers) -> Box<dyn KvClient> {
        let client = EtcdClient::new(settings, observers.revisions.clone());
        let client = client.with_hosts(Some(Arc::clone(&self.hosts)));
        Box::new(client.with_access(self.connector.clone(), self.login.clone()))
    }

    fn probe(&self, address: SocketAddr) -> Box<dyn Probe> {
        let probe = EtcdProbe::new(address).with_hosts(Some(Arc::clone(&self.hosts)));
        Box::new(probe.with_access(self.connector.clone(), self.login.clone()))
    }
}

/// Gets the first token of a run, so that a wrong or missing password ends the run at once.
async fn log_in(
    protocol: EtcdProtocol,
    nodes: BTreeMap<NodeId, SocketAddr>,
) -> Result<(), SetUpError> {
    let Some((node, address)) = nodes.first_key_value() else { return Ok(()) };
    let mut stub = api::Stub::lazy(&protocol.connector, *address, None, LOGIN_LIMIT);
    let read = api::RangeRequest { key: b"login".to_vec(), range_end: Vec::new() };
    let admitted = match &protocol.login {
        Some(login) => api::within(LOGIN_LIMIT, login.renew(&mut stub)).await.map(drop),
        // Without a login, a read shows whether the cluster demands one.
        None => match api::within(LOGIN_LIMIT, stub.range(read)).await {
            Err(why) if why == NO_USER => Err(why),
            _ => Ok(()),
        },
    };
    admitted.map_err(|why| {
        let is_final = REFUSALS.contains(&why.as_str());
        let advice = if is_final { "; check `user` and `password` under `client`" } else { "" };
        SetUpError { why: format!("{node}: {why}{advice}"), is_final }
    })
}
