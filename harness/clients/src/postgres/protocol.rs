//! Lends the client and the probe to a system file with `protocol = "postgres"`.
//!
//! The file's own programs may promote any server. So all transactions go to the primary, wherever that is.

use super::client::PostgresClient;
use super::connection::{Connection, Login, SqlError, USER, within};
use super::probe::StatusProbe;
use super::tables::{self, SET_UP_LIMIT};
use history::NodeId;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use systems::connector::Preamble;
use systems::described::protocol::{Protocol, ProtocolSettings};
use systems::{ClientObservers, ClientProfile, ClientSettings, Isolation, Probe, Role, SetUpError};
use workloads::{KvClient, Workload};

/// The message `SSLRequest`.
const SSL_REQUEST: &[u8] = &[0, 0, 0, 8, 4, 210, 22, 47];

pub(crate) fn create(settings: &ProtocolSettings<'_>) -> Result<Box<dyn Protocol>, String> {
    settings.table.allow(&["protocol", "user", "password", "database", "tls"])?;
    let user = settings.user.clone().unwrap_or_else(|| USER.to_owned());
    let preamble = Preamble { tls_request: Some(SSL_REQUEST), ..Preamble::default() };
    let login = Login {
        password: settings.password.clone().unwrap_or_default(),
        database: settings.text("database")?.unwrap_or_else(|| user.clone()),
        connector: settings.connector(preamble)?,
        settings: Arc::default(),
        user,
    };
    let isolation = settings.isolation.unwrap_or(Isolation::Serializable);
    // Released files may map the name `client` to a user, so the certificate keeps that name.
    let advice = if settings.user.is_none()
        && settings.certificate() == Some("{client_certificate}")
    {
        "the user is `postgres`, but the certificate is made out to `client`; to log in by certificate, add `user = \"postgres\"` under `client`, and otherwise check `password`"
    } else {
        "check `user`, `password`, `database` and `tls` under `client`"
    };
    Ok(Box::new(PostgresProtocol { login, isolation, advice }))
}

struct PostgresProtocol {
    login: Login,
    isolation: Isolation,
    /// What to do about a refused login.
    advice: &'static str,
}

impl Protocol for PostgresProtocol {
    fn clients(&self) -> ClientProfile {
        let login = self.login.clone();
        let advice = self.advice;
        ClientProfile {
            set_up: Some(Arc::new(move |nodes| Box::pin(set_up(login.clone(), advice, nodes)))),
            connector: Some(self.login.connector.clone()),
            ..super::clients(self.isolation)
        }
    }

    fn client(&self, settings: &ClientSettings, _: &ClientObservers) -> Box<dyn KvClient> {
        Box::new(PostgresClient::new(settings, self.isolation, self.login.clone()).primary_only())
    }

    fn probe(&self, address: SocketAddr) -> Box<dyn Probe> {
        Box::new(StatusProbe::new(address, self.login.clone()))
    }

    fn consistency(&self, workload: &dyn Workload) -> Option<&'static str> {
        super::has_levels(workload).then_some(super::primary_level(self.isolation))
    }
}

/// Creates the tables on the first node that is a primary.
async fn set_up(
    login: Login,
    advice: &str,
    nodes: BTreeMap<NodeId, SocketAddr>,
) -> Result<(), SetUpError> {
    let mut last_error = SetUpError { why: SqlError::NoPrimary.to_string(), is_final: false };
    for (node, address) in nodes {
        let step = async {
            let mut sql = Connection::open(address, &login).await?;
            let is_primary = sql.role().await? == Role::Leader;
            if is_primary {
                tables::create(&mut sql, &login).await?;
            }
            Ok(is_primary)
        };
        match within(SET_UP_LIMIT, step).await {
            Ok(true) => return Ok(()),
            Ok(false) => {}
            Err(error) => last_error = tables::explain(node, &error, advice),
        }
    }
    Err(last_error)
}
