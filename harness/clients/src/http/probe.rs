//! The table `client.probe`: a request that asks a node for its role, and perhaps for its index and digest.

use super::condition::{self, Condition};
use super::connection::Connection;
use super::request::{self, RequestTemplate};
use crate::grpc::Protos;
use crate::response::ServerAnswer;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use systems::connector::Connector;
use systems::described::ClientKey;
use systems::described::protocol::ProtocolSettings;
use systems::described::repeats::RequestId;
use systems::{NodeStatus, Probe, ReplicaState, Role};
use workloads::BoxFuture;

const KEYS: &[&str] = &["leader", "candidate", "term", "applied", "digest"];

/// Returns the table `client.probe`. Without any of the [`KEYS`], it is the function `probe` of a model.
pub(super) fn table(client: &ClientKey) -> Option<&ClientKey> {
    client.get("probe").filter(|table| KEYS.iter().any(|key| table.get(key).is_some()))
}

/// The request of a probe, and how its answer is read.
pub(super) struct RoleQuery {
    template: RequestTemplate,
    /// Any other success comes from a follower.
    roles: Vec<(Condition, Role)>,
    term: Option<String>,
    /// The place of the index of the last entry in the node's state.
    applied: Option<String>,
    /// The place of a hash of that state.
    digest: Option<String>,
}

impl RoleQuery {
    pub(super) fn parse(
        table: &ClientKey,
        settings: &ProtocolSettings<'_>,
        protos: Option<&Protos>,
    ) -> Result<Self, String> {
        table.allow(&[request::keys(protos), KEYS].concat())?;
        table.require("leader", r#"{ at = "/role", equals = "LEADER" }"#)?;
        let template = RequestTemplate::parse(table, settings, protos)?;
        let message = template.output();
        let mut roles = Vec::new();
        for (name, role) in [("candidate", Role::Candidate), ("leader", Role::Leader)] {
            for key in table.get(name).into_iter().flat_map(ClientKey::items) {
                roles.push((Condition::parse(key, message.as_ref())?, role));
            }
        }

        let place =
            |name| table.get(name).map(|key| condition::place(key, message.as_ref())).transpose();
        let digest = place("digest")?;
        if digest.is_some() {
            table.require("applied", r#""/applied""#)?;
        }

        let id = RequestId::of_new_client();
        // Build the request once, so that a mistake in the file shows before the run.
        template
            .build(&|name| id.get(name), None, Duration::ZERO)
            .map_err(|why| table.wrong(&why))?;
        Ok(Self { template, roles, term: place("term")?, applied: place("applied")?, digest })
    }

    fn role(&self, answer: &ServerAnswer) -> Option<Role> {
        for (condition, role) in &self.roles {
            if condition.holds(answer)? {
                return Some(*role);
            }
        }
        (answer.status == ServerAnswer::GRPC_OK || answer.status == 200).then_some(Role::Follower)
    }

    fn term(&self, answer: &ServerAnswer) -> Option<u64> {
        let Some(place) = &self.term else { return Some(0) };
        answer.text_at(place)?.parse().ok()
    }

    /// Reads an answer. The error names the part that it lacks.
    fn read(&self, answer: &ServerAnswer) -> Result<ProbeAnswer, &'static str> {
        let role = self.role(answer).ok_or("role")?;
        let term = self.term(answer).ok_or("term")?;
        let text_at = |place: &Option<String>| answer.text_at(place.as_ref()?);
        let applied = text_at(&self.applied).and_then(|text| text.parse().ok());
        let digest = text_at(&self.digest);

        // A spare may have no state. A leader has one, so the file names a wrong place.
        if role == Role::Leader {
            if self.applied.is_some() && applied.is_none() {
                return Err("index");
            }
            if self.digest.is_some() && digest.is_none() && applied != Some(0) {
                return Err("digest");
            }
        }

        let status = NodeStatus { applied: applied.unwrap_or(0), ..NodeStatus::of(role, term) };
        let state = applied.zip(digest).map(|(index, digest)| {
            let digests = BTreeMap::from([("data".to_owned(), digest)]);
            ReplicaState { index, digests, content: None }
        });
        Ok(ProbeAnswer { status, state })
    }
}

struct ProbeAnswer {
    status: NodeStatus,
    state: Option<ReplicaState>,
}

/// Asks one node for its role.
pub(super) struct RequestProbe {
    pub(super) query: Arc<RoleQuery>,
    pub(super) connector: Connector,
    pub(super) address: SocketAddr,
    pub(super) idle: Option<Connection>,
}

impl RequestProbe {
    async fn ask_within(&mut self, limit: Duration) -> Result<ProbeAnswer, String> {
        tokio::time::timeout(limit, self.ask(limit)).await.map_err(|_| "no answer in time")?
    }

    async fn ask(&mut self, limit: Duration) -> Result<ProbeAnswer, String> {
        let mut connection = match self.idle.take() {
            Some(connection) => connection,
            None => Connection::open(&self.connector, self.address).await?,
        };
        connection.reopen_if_closed(&self.connector).await?;
        let id = RequestId::of_new_client();
        let request = self.query.template.build(&|name| id.get(name), None, limit)?;
        let answer = connection.ask(request, &[]).await?;
        self.idle = Some(connection);
        let lacks =
            |what| format!("the probe got no {what}: {}, {}", answer.code(), answer.quoted());
        self.query.read(&answer).map_err(lacks)
    }
}

impl Probe for RequestProbe {
    fn status<'a>(&'a mut self, limit: Duration) -> BoxFuture<'a, Result<NodeStatus, String>> {
        Box::pin(async move { Ok(self.ask_within(limit).await?.status) })
    }

    fn state(&mut self, limit: Duration) -> BoxFuture<'_, Result<Option<ReplicaState>, String>> {
        Box::pin(async move {
            match self.query.digest {
                Some(_) => Ok(self.ask_within(limit).await?.state),
                None => Ok(None),
            }
        })
    }
}
