//! The client of Maelstrom nodes. It sends one request for each operation.
//!
//! A node cannot tell a retry from a new request, so no request is sent twice, and an operation
//! without an answer has an unknown outcome. Keys are sent as numbers, as Maelstrom does, because
//! many nodes expect that. In the workload `broadcast`, the client sends no operation until the
//! node knows its neighbours. The bridge makes sure that a node is told its neighbours only once.

use super::answer::{self, CONNECTION, NOT_EXPRESSIBLE, PROTOCOL, TIMEOUT, UNREACHED};
use super::connection::Connection;
use super::requests::{self, RequestFormat, WITH_TOPOLOGY};
use crate::targets::Targets;
use history::NodeId;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use systems::{ClientSettings, patience};
use tokio::time::{Instant, timeout_at};
use workloads::{BoxFuture, ClientError, Invocation, KvAnswer, KvClient, KvOperation};

/// The next request number, shared by all clients. After a restart, a bridge uses the same client
/// numbers again, so a late answer may reach the wrong client. That client does not know the
/// request number and ignores the answer.
static REQUESTS: AtomicU64 = AtomicU64::new(1);

/// A client of Maelstrom nodes; see the [module](self).
#[derive(Debug)]
pub struct MaelstromClient {
    /// Maelstrom nodes do not report a leader, so a client that is not pinned may ask any node.
    targets: Targets,
    attempt: Duration,
    workload: &'static str,
    connection: Option<Connection>,
    asked: Option<NodeId>,
}

impl MaelstromClient {
    /// Creates a client without a connection.
    #[must_use]
    pub fn new(settings: &ClientSettings) -> Self {
        let targets = Targets::new(settings);
        let attempt = settings.attempt;
        let workload = settings.workload;
        Self { targets, attempt, workload, connection: None, asked: None }
    }

    /// Sends a request and returns the body of the answer.
    async fn exchange(
        &mut self,
        mut body: Value,
        time_limit: Duration,
    ) -> Result<Value, ClientError> {
        let end = Instant::now() + time_limit.min(self.attempt);
        let Some((node, address)) = self.targets.current() else {
            return Err(UNREACHED.error("there is no such node"));
        };
        self.asked = Some(node);

        let open = self.connection.take().and_then(Connection::if_still_open);
        let mut connection = match open {
            Some(open) => open,
            None => match timeout_at(end, self.connect(address)).await {
                Ok(connection) => connection?,
                Err(_) => {
                    return Err(UNREACHED
                        .error("no greeting in time, or its node did not know its neighbours"));
                }
            },
        };

        let message_id = REQUESTS.fetch_add(1, Relaxed);
        body["msg_id"] = json!(message_id);
        match patience::timeout_at(end, Some(node), connection.ask(&body, message_id)).await {
            Ok(Ok(body)) => {
                // Only a connection that has answered is kept. After an error the next request opens a new one.
                self.connection = Some(connection);
                Ok(body)
            }
            Ok(Err(error)) => Err(CONNECTION.error(error.to_string())),
            Err(_) => Err(TIMEOUT.error("no answer in time")),
        }
    }

    /// Opens a connection and makes it ready for operations, without sending any operation.
    async fn connect(&self, address: SocketAddr) -> Result<Connection, ClientError> {
        let unreached = |error: std::io::Error| UNREACHED.error(error.to_string());
        let mut connection = Connection::open(address).await.map_err(unreached)?;
        if self.workload == WITH_TOPOLOGY {
            connection.await_topology().await.map_err(unreached)?;
        }
        Ok(connection)
    }

    /// Selects another node after an error, unless the client is pinned.
    fn move_on<T>(&mut self, answer: Result<T, ClientError>) -> Result<T, ClientError> {
        if answer.is_err() && !self.targets.is_pinned {
            self.targets.advance();
            self.connection = None;
        }
        answer
    }
}

impl KvClient for MaelstromClient {
    fn call<'a>(
        &'a mut self,
        operation: &'a KvOperation,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<KvAnswer, ClientError>> {
        Box::pin(async move {
            let request = requests::register_request(operation);
            let answer =
                match request.ok_or_else(|| NOT_EXPRESSIBLE.error(format!("{operation:?}"))) {
                    Ok(body) => self.exchange(body, deadline).await,
                    Err(error) => Err(error),
                };
            let answer = answer.and_then(|body| answer::of_body(operation, &body));
            self.move_on(answer)
        })
    }

    fn request<'a>(
        &'a mut self,
        invocation: &'a Invocation,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<Value, ClientError>> {
        Box::pin(async move {
            let Some(format) = RequestFormat::of(self.workload, invocation.f) else {
                return Err(NOT_EXPRESSIBLE.error(format!("{invocation:?}")));
            };
            let answer = self.exchange(format.body(invocation), deadline).await;
            let answer = answer.and_then(|body| {
                if body["type"] == "error" {
                    return Err(answer::client_error(&body));
                }
                let unfitting = || PROTOCOL.error(format!("no answer to this: {body}"));
                format.answer(invocation, &body).ok_or_else(unfitting)
            });
            self.move_on(answer)
        })
    }

    fn node(&self) -> Option<NodeId> {
        self.asked
    }
}

#[cfg(test)]
mod tests;
