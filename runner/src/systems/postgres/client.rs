//! The PostgreSQL client. Each operation is one transaction, which is never retried.
//!
//! A transaction cannot take effect before its `commit` is sent, so every earlier error is definite. Once `commit` is
//! sent, only a conflict is definite: a server may report other errors, such as a shutdown, even though the
//! transaction committed.
//!
//! A pinned client reads on its own node. Replicas refuse writes, so the client sends writes to the primary, as a
//! connection pool on that node would. Other clients use the primary alone. So do all clients of a system file, but a
//! pinned one asks its own node first, and waits for that node while it is down.

use super::connection::{Connection, Login, SqlError, within};
use super::statements::Transaction;
use crate::systems::{ClientSettings, Isolation, Role, Route};
use history::NodeId;
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;
use workloads::{
    BoxFuture, CONFLICT, ClientError, ErrorClass, Invocation, KvAnswer, KvClient, KvOperation,
};

/// A client of PostgreSQL; see the [module](self).
pub(super) struct PostgresClient {
    settings: ClientSettings,
    isolation: Isolation,
    login: Login,
    /// The idle connections, each with the role that its server had when it was opened.
    idle: BTreeMap<NodeId, (Connection, Role)>,
    /// The last known primary, or the next node to try.
    primary: NodeId,
    asked: Option<NodeId>,
    /// Whether a pinned client reads on its own node even if that is a replica.
    reads_replicas: bool,
}

impl PostgresClient {
    pub(super) fn new(settings: &ClientSettings, isolation: Isolation, login: Login) -> Self {
        Self {
            settings: settings.clone(),
            isolation,
            login,
            idle: BTreeMap::new(),
            primary: NodeId(1),
            asked: None,
            reads_replicas: true,
        }
    }

    /// Makes the client send all transactions to a primary, which may be any node.
    pub(super) fn primary_only(self) -> Self {
        let mut nodes = self.settings.addresses.keys().copied();
        let first = nodes.nth(self.settings.first % nodes.len().max(1));
        let primary = self.pinned().or(first).unwrap_or(self.primary);
        Self { primary, reads_replicas: false, ..self }
    }

    fn pinned(&self) -> Option<NodeId> {
        if let Route::Node(node) = self.settings.route { Some(node) } else { None }
    }

    async fn perform(
        &mut self,
        transaction: &Transaction,
        end: Instant,
    ) -> Result<Value, ClientError> {
        let left = || end.saturating_duration_since(Instant::now());
        let routed = within(left(), self.route(transaction.writes())).await;
        let (node, (sql, role)) = routed.map_err(|error| before_commit(&error))?;
        let isolation = match role {
            Role::Leader => self.isolation,
            _ => self.isolation.min(Isolation::RepeatableRead),
        };
        let executed = within(left(), transaction.execute(&sql, isolation)).await;
        let last = match &executed {
            Ok(_) => "commit",
            Err(error @ SqlError::Unanswered(_)) => return Err(before_commit(error)),
            Err(_) => "rollback",
        };
        let ended = within(left(), sql.query(last)).await.map_err(|error| after_commit(&error));
        if ended.as_ref().err().is_none_or(|error| error.code == CONFLICT) {
            self.idle.insert(node, (sql, role));
        }
        let answer = executed.map_err(|error| before_commit(&error))?;
        ended.map(|_| answer)
    }

    /// Chooses the node for a transaction, and returns a connection to it.
    async fn route(&mut self, writes: bool) -> Result<(NodeId, (Connection, Role)), SqlError> {
        if let Some(node) = self.pinned().filter(|_| self.reads_replicas && !writes) {
            return Ok((node, self.connect(node).await?));
        }
        let mut last_error = SqlError::Unanswered("no node is the primary".to_owned());
        for _ in 0..self.settings.addresses.len() {
            match self.connect(self.primary).await {
                Ok(found @ (_, Role::Leader)) => return Ok((self.primary, found)),
                Ok(_) => {}
                Err(error) if !self.reads_replicas && self.pinned() == Some(self.primary) => {
                    return Err(error);
                }
                Err(error) => last_error = error,
            }
            let mut nodes = self.settings.addresses.keys().copied();
            let next = nodes.clone().find(|node| *node > self.primary).or(nodes.next());
            self.primary = next.unwrap_or(self.primary);
        }
        Err(last_error)
    }

    async fn connect(&mut self, node: NodeId) -> Result<(Connection, Role), SqlError> {
        self.asked = Some(node);
        if let Some(idle) = self.idle.remove(&node) {
            return Ok(idle);
        }
        let address = self.settings.addresses.get(&node);
        let address = address.ok_or_else(|| SqlError::Unanswered(format!("there is no {node}")))?;
        let open = async {
            let sql = Connection::open(*address, &self.login).await?;
            let role = sql.role().await?;
            Ok((sql, role))
        };
        within(self.settings.attempt, open).await
    }
}

impl KvClient for PostgresClient {
    fn call<'a>(
        &'a mut self,
        _: &'a KvOperation,
        _: Duration,
    ) -> BoxFuture<'a, Result<KvAnswer, ClientError>> {
        Box::pin(async { Err(unsupported()) })
    }

    fn request<'a>(
        &'a mut self,
        invocation: &'a Invocation,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<Value, ClientError>> {
        Box::pin(async move {
            let transaction = Transaction::from_invocation(self.settings.workload, invocation);
            self.perform(&transaction.ok_or_else(unsupported)?, Instant::now() + deadline).await
        })
    }

    fn destination(&self, invocation: &Invocation) -> Option<NodeId> {
        let transaction = Transaction::from_invocation(self.settings.workload, invocation)?;
        (self.reads_replicas && transaction.writes()).then_some(self.primary)
    }

    /// A client that reads on its own node always reports that node, also for a write that went to the primary.
    fn node(&self) -> Option<NodeId> {
        self.pinned().filter(|_| self.reads_replicas).or(self.asked)
    }
}

fn unsupported() -> ClientError {
    ClientError::definite("unsupported", "the operation is not a transaction")
}

/// Converts an error that occurred before `commit` was sent.
fn before_commit(error: &SqlError) -> ClientError {
    let code = match error {
        SqlError::WrongAnswer(answer) => return ClientError::wrong_answer(answer),
        SqlError::InsufficientFunds => "insufficient-funds",
        SqlError::NoSuchRow => CONFLICT,
        SqlError::Unanswered(_) => "commit-not-sent",
        SqlError::Server { state, .. } => match state.as_str() {
            // A serialization failure, a deadlock, a duplicate key, and a lock that was held for too long.
            "40001" | "40P01" | "23505" | "55P03" => CONFLICT,
            "25006" => "read-only",
            "53300" => "refused-by-max_connections",
            "57P03" => "starting-up",
            _ => "server-error",
        },
    };
    ClientError::definite(code, error.to_string())
}

/// Converts the error of a `commit`.
fn after_commit(error: &SqlError) -> ClientError {
    match before_commit(error) {
        conflict @ ClientError { code: CONFLICT, .. } => conflict,
        other => ClientError { class: ErrorClass::Indefinite, code: "commit-unconfirmed", ..other },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ErrorClass::{Definite, Indefinite};

    #[test]
    fn after_the_commit_only_a_conflict_is_definite() {
        let server =
            |state: &str| SqlError::Server { state: state.to_owned(), message: String::new() };
        for (error, class) in [
            (server("40001"), Definite),
            (server("40003"), Indefinite),
            (server("57P01"), Indefinite),
            (server("58030"), Indefinite),
            (SqlError::Unanswered(String::new()), Indefinite),
        ] {
            assert_eq!(
                (before_commit(&error).class, after_commit(&error).class),
                (Definite, class),
                "{error}"
            );
        }
    }
}
