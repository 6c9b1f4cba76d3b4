//! The PostgreSQL client. Each operation is one transaction, which is never retried.
//!
//! A transaction cannot take effect before its `commit` is sent, so every earlier error is definite. Once `commit` is
//! sent, only a conflict or a rollback is definite: a server may report other errors, such as a shutdown, even though
//! the transaction committed.
//!
//! A primary is a server that accepts writes. Every transaction asks for that as it begins, because a connection can
//! outlive the role of its server.
//!
//! A pinned client reads on its own node. Replicas refuse writes, so the client sends writes to the primary, as a
//! connection pool on that node would. Other clients use the primary alone. So do all clients of a system file, but a
//! pinned one asks its own node first, and waits for that node while it is down. In the workload `api`, every pinned
//! client reads on its own node.

use super::connection::{Connection, Login, SqlError, within};
use super::objects;
use super::statements::{Transaction, store_ballast};
use crate::ballast;
use history::NodeId;
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;
use systems::{ClientSettings, Isolation, Role, Route, patience};
use tokio::time::Instant;
use workloads::{
    BoxFuture, CONFLICT, ClientError, ErrorClass, Invocation, KvAnswer, KvClient, KvOperation, api,
};

/// The code of an operation that found no server which accepts writes.
const READ_ONLY: &str = "read-only";
const INSUFFICIENT_FUNDS: &str = "insufficient-funds";
const NOT_APPLIED: &str = "not-applied";

/// A connection, with the role that its server had when it was opened.
struct Session {
    node: NodeId,
    sql: Connection,
    role: Role,
}

impl Session {
    /// Begins a transaction. Returns whether the server still has its role.
    async fn begin(&mut self, isolation: Isolation, writes: bool) -> Result<bool, SqlError> {
        let isolation = match self.role {
            Role::Leader => isolation,
            // A replica refuses serializable transactions.
            _ => isolation.min(Isolation::RepeatableRead),
        };
        Ok(self.sql.begin(isolation, writes).await? == self.role)
    }
}

/// A client of PostgreSQL; see the [module](self).
pub(super) struct PostgresClient {
    settings: ClientSettings,
    isolation: Isolation,
    login: Login,
    idle: BTreeMap<NodeId, Session>,
    /// The last known primary, or the next node to try.
    primary: NodeId,
    asked: Option<NodeId>,
    /// Whether a pinned client reads on its own node even if that is a replica.
    reads_replicas: bool,
    /// Whether the harness has set up the servers. Only then is ballast sent.
    varies_requests: bool,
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
            varies_requests: false,
        }
    }

    /// Makes the client send all transactions to a primary, which may be any node.
    pub(super) fn primary_only(self) -> Self {
        let mut nodes = self.settings.addresses.keys().copied();
        let first = nodes.nth(self.settings.first % nodes.len().max(1));
        let primary = self.pinned().or(first).unwrap_or(self.primary);
        Self { primary, reads_replicas: self.settings.workload == api::NAME, ..self }
    }

    pub(super) fn with_varied_requests(self, varies_requests: bool) -> Self {
        Self { varies_requests, ..self }
    }

    fn pinned(&self) -> Option<NodeId> {
        if let Route::Node(node) = self.settings.route { Some(node) } else { None }
    }

    /// Runs and commits a transaction by `end`. Keeps its session for the next one if that is safe.
    async fn perform(
        &mut self,
        transaction: &Transaction,
        end: Instant,
    ) -> Result<Value, ClientError> {
        let time_left = || end.saturating_duration_since(Instant::now());
        let routed = within(time_left(), self.route(transaction.writes())).await;
        let mut session = routed.map_err(|error| before_commit(&error))?;

        let statements = async {
            let answer = transaction.execute(&mut session.sql, self.isolation).await?;
            if self.varies_requests && transaction.writes() {
                store_ballast(&mut session.sql, ballast::take()).await?;
            }
            Ok(answer)
        };
        let executed = within(time_left(), statements).await;

        let mut is_transaction_closed = true;
        let outcome = match executed {
            Ok(answer) => {
                // Only the commit is worth a longer wait. Before it, a hang-up is a definite failure.
                let commit = patience::timeout_at(end, Some(session.node), session.sql.commit());
                match commit.await.unwrap_or_else(|_| Err(SqlError::late())) {
                    Ok(()) => Ok(answer),
                    Err(error) => Err(after_commit(&error)),
                }
            }
            // Without an answer, no rollback is tried: the session is dropped, which closes its connection.
            Err(error @ SqlError::Unanswered(_)) => return Err(before_commit(&error)),
            Err(error) => {
                is_transaction_closed = within(time_left(), session.sql.rollback()).await.is_ok();
                Err(before_commit(&error))
            }
        };

        // The session is kept after a success, a conflict or a lack of funds. Any other error may be due to the session.
        match outcome.as_ref().map_err(|error| error.code) {
            Ok(_) | Err(CONFLICT | INSUFFICIENT_FUNDS) if is_transaction_closed => {
                self.idle.insert(session.node, session);
            }
            Err(READ_ONLY) => self.try_next_node(),
            _ => {}
        }
        outcome
    }

    /// Performs an operation of the workload `api` by `end`.
    async fn perform_on_table(
        &mut self,
        invocation: &Invocation,
        end: Instant,
    ) -> Result<Value, ClientError> {
        // Only the operation that asks for the offered requests has no key.
        let Some(table) = &invocation.key else { return Ok(objects::offer()) };
        let time_left = || end.saturating_duration_since(Instant::now());
        let writes = invocation.f == api::REQUEST;
        let routed = within(time_left(), self.route(writes)).await;
        let mut session = routed.map_err(|error| before_commit(&error))?;
        let answer = if writes {
            let command = invocation.value["command"].as_str().unwrap_or_default();
            let sent = within(time_left(), objects::send(&mut session.sql, command)).await;
            sent.map_err(|error| unconfirmed(&error))?
        } else {
            let read = within(time_left(), objects::read(&mut session.sql, table)).await;
            read.map_err(|error| before_commit(&error))?
        };
        self.idle.insert(session.node, session);
        Ok(answer)
    }

    /// Chooses the node for a transaction, and begins the transaction there.
    async fn route(&mut self, writes: bool) -> Result<Session, SqlError> {
        if let Some(node) = self.reading_node(writes) {
            return self.begin(node, writes).await;
        }
        // `self.primary` is only a guess, which `try_next_node` advances.
        let mut last_error = SqlError::NoPrimary;
        for _ in 0..self.settings.addresses.len() {
            match self.begin(self.primary, writes).await {
                Ok(session) => return Ok(session),
                Err(SqlError::NoPrimary) => {}
                // Only the clients of a system file never read replicas. If such a client is pinned, it stays with its own
                // node while that node is down.
                Err(error) if !self.reads_replicas && self.pinned() == Some(self.primary) => {
                    return Err(error);
                }
                Err(error) => last_error = error,
            }
            self.try_next_node();
        }
        Err(last_error)
    }

    /// Returns the client's own node, if a transaction runs there whatever its role.
    fn reading_node(&self, writes: bool) -> Option<NodeId> {
        if self.reads_replicas && !writes { self.pinned() } else { None }
    }

    fn try_next_node(&mut self) {
        let mut nodes = self.settings.addresses.keys().copied();
        let next = nodes.clone().find(|node| *node > self.primary).or(nodes.next());
        self.primary = next.unwrap_or(self.primary);
    }

    /// Begins a transaction on a node. Replaces an idle connection that was closed, or whose server has another role.
    async fn begin(&mut self, node: NodeId, writes: bool) -> Result<Session, SqlError> {
        self.asked = Some(node);
        let needs_primary = self.reading_node(writes).is_none();
        let is_suitable = |session: &Session| session.role == Role::Leader || !needs_primary;
        // `Session::begin` returns whether the server still has the role that the session has recorded.
        if let Some(mut idle) = self.idle.remove(&node)
            && is_suitable(&idle)
            && matches!(idle.begin(self.isolation, writes).await, Ok(true))
        {
            return Ok(idle);
        }
        let mut session = within(self.settings.attempt, self.connect(node)).await?;
        if is_suitable(&session) && session.begin(self.isolation, writes).await? {
            return Ok(session);
        }
        Err(SqlError::NoPrimary)
    }

    async fn connect(&self, node: NodeId) -> Result<Session, SqlError> {
        let address = self.settings.addresses.get(&node);
        let address = address.ok_or_else(|| SqlError::Unanswered(format!("there is no {node}")))?;
        let mut sql = Connection::open(*address, &self.login).await?;
        let role = sql.role().await?;
        Ok(Session { node, sql, role })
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
        if self.settings.workload == api::NAME {
            return Box::pin(self.perform_on_table(invocation, Instant::now() + deadline));
        }
        Box::pin(async move {
            let transaction = Transaction::from_invocation(self.settings.workload, invocation);
            self.perform(&transaction.ok_or_else(unsupported)?, Instant::now() + deadline).await
        })
    }

    fn destination(&self, invocation: &Invocation) -> Option<NodeId> {
        let transaction = Transaction::from_invocation(self.settings.workload, invocation);
        let writes = transaction.map_or(invocation.f == api::REQUEST, |known| known.writes());
        (self.reads_replicas && writes).then_some(self.primary)
    }

    /// A client that reads on its own node always reports that node, also for a write that went to the primary.
    fn node(&self) -> Option<NodeId> {
        self.reading_node(false).or(self.asked)
    }
}

fn unsupported() -> ClientError {
    ClientError::definite("unsupported", "the operation is not a transaction")
}

/// Converts an error that occurred before `commit` was sent.
fn before_commit(error: &SqlError) -> ClientError {
    let code = match error {
        SqlError::WrongAnswer(answer) => return ClientError::wrong_answer(answer),
        SqlError::InsufficientFunds => INSUFFICIENT_FUNDS,
        SqlError::InDoubt(_) => return unconfirmed(error),
        SqlError::NotApplied(_) => NOT_APPLIED,
        SqlError::NoPrimary => READ_ONLY,
        SqlError::NoSuchRow => CONFLICT,
        SqlError::Unanswered(_) => "commit-not-sent",
        SqlError::Server { state, .. } => match state.as_str() {
            // A serialization failure, a deadlock, a duplicate key, and a lock that was held for too long.
            "40001" | "40P01" | "23505" | "55P03" => CONFLICT,
            "25006" => READ_ONLY,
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
        definite @ ClientError { code: CONFLICT | NOT_APPLIED, .. } => definite,
        _ => unconfirmed(error),
    }
}

fn unconfirmed(error: &SqlError) -> ClientError {
    let message = error.to_string();
    ClientError { class: ErrorClass::Indefinite, code: "commit-unconfirmed", message }
}

#[cfg(test)]
mod tests;
