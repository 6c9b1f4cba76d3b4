//! Lends the client and the probe to a system file with `protocol = "etcd"`.

use super::api::{self, Login};
use super::client::EtcdClient;
use super::probe::{EtcdProbe, Hosts};
use crate::systems::described::standard::{Protocol, ProtocolSettings};
use crate::systems::{ClientObservers, ClientProfile, ClientSettings, Probe, SetUp, SetUpError};
use history::NodeId;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use workloads::KvClient;

/// The timeout of one attempt to log in before the first operation.
const LOGIN_LIMIT: Duration = Duration::from_secs(5);
/// The errors that another attempt to log in would get too.
const REFUSALS: [&str; 2] = [
    "etcdserver: authentication failed, invalid user ID or password",
    "etcdserver: authentication is not enabled",
];

pub(in crate::systems) fn create(
    settings: &ProtocolSettings<'_>,
) -> Result<Box<dyn Protocol>, String> {
    settings.table.allow(&["protocol", "user", "password"])?;
    let login = (settings.user.is_some() || settings.password.is_some()).then(|| {
        let user = settings.user.clone().unwrap_or_else(|| "root".to_owned());
        Arc::new(Login::new(user, settings.password.clone().unwrap_or_default()))
    });
    Ok(Box::new(EtcdProtocol { hosts: Arc::clone(&settings.hosts.fixed), login }))
}

struct EtcdProtocol {
    hosts: Hosts,
    login: Option<Arc<Login>>,
}

impl Protocol for EtcdProtocol {
    fn clients(&self) -> ClientProfile {
        let set_up = self.login.clone().map(|login| -> SetUp {
            Arc::new(move |nodes| Box::pin(log_in(Arc::clone(&login), nodes)))
        });
        ClientProfile { set_up, ..super::clients() }
    }

    fn client(&self, settings: &ClientSettings, observers: &ClientObservers) -> Box<dyn KvClient> {
        let client = EtcdClient::new(settings, observers.revisions.clone());
        Box::new(client.with_hosts(Some(Arc::clone(&self.hosts))).with_login(self.login.clone()))
    }

    fn probe(&self, address: SocketAddr) -> Box<dyn Probe> {
        let probe = EtcdProbe::new(address).with_hosts(Some(Arc::clone(&self.hosts)));
        Box::new(probe.with_login(self.login.clone()))
    }
}

/// Gets the first token of a run, so that a wrong password ends the run at once.
async fn log_in(login: Arc<Login>, nodes: BTreeMap<NodeId, SocketAddr>) -> Result<(), SetUpError> {
    let Some((node, address)) = nodes.first_key_value() else { return Ok(()) };
    let mut stub = api::Stub::new(api::channel(*address, LOGIN_LIMIT));
    api::within(LOGIN_LIMIT, login.renew(&mut stub)).await.map(drop).map_err(|why| {
        let is_final = REFUSALS.contains(&why.as_str());
        let advice = if is_final { "; check `user` and `password` under `client`" } else { "" };
        SetUpError { why: format!("{node}: {why}{advice}"), is_final }
    })
}
