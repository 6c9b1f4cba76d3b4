//! A connection to a server, and a probe that asks a server for its role.

use super::maintenance;
use crate::systems::{NodeStatus, Probe, Role};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::AbortHandle;
use tokio_postgres::{Client, Config, NoTls, SimpleQueryMessage};
use workloads::BoxFuture;

/// The name of the superuser, and of the database.
pub(super) const USER: &str = "postgres";

/// A query for three numbers: whether the server is a replica (1 or 0), its timeline, and its position in the log. A
/// checkpoint may be older than a promotion, so the timeline of a primary is taken from the name of its log file.
const STATUS: &str = "select r::int, \
    case when r then (pg_control_checkpoint()).timeline_id \
        else ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int end, \
    case when r then pg_last_wal_replay_lsn() else pg_current_wal_lsn() end - '0/0'::pg_lsn \
    from pg_is_in_recovery() r";
/// A query for the tables of all workloads.
const TABLES: &str = "select tablename from pg_tables where schemaname = 'public'";

/// Why a statement has no result.
#[derive(Debug, thiserror::Error)]
pub(super) enum SqlError {
    /// The server answered with an error. `state` is its SQLSTATE.
    #[error("{state}: {message}")]
    Server { state: String, message: String },
    /// The connection broke or the statement timed out.
    #[error("{0}")]
    Unanswered(String),
    /// The server returned a value that no client could have written.
    #[error("{0}")]
    WrongAnswer(String),
    /// The client abandons a transfer for lack of funds.
    #[error("insufficient funds")]
    InsufficientFunds,
    /// The client abandons a transaction, because the row that it should delete is not there.
    #[error("no such row")]
    NoSuchRow,
}

impl From<tokio_postgres::Error> for SqlError {
    fn from(error: tokio_postgres::Error) -> Self {
        match error.as_db_error() {
            Some(error) => Self::Server {
                state: error.code().code().to_owned(),
                message: error.message().to_owned(),
            },
            None => Self::Unanswered(error.to_string()),
        }
    }
}

/// Waits for `answer`, for at most `limit`.
pub(super) async fn within<T>(
    limit: Duration,
    answer: impl Future<Output = Result<T, SqlError>>,
) -> Result<T, SqlError> {
    let answer = tokio::time::timeout(limit, answer).await;
    answer.map_err(|_| SqlError::Unanswered("no answer in time".to_owned()))?
}

/// How a session logs in. It holds a password, so it is not `Debug`.
#[derive(Clone)]
pub(super) struct Login {
    pub(super) user: String,
    pub(super) password: String,
    pub(super) database: String,
    /// Settings for the session, as on the server's command line.
    pub(super) options: String,
}

impl Login {
    /// Returns the login for a server that the harness has created.
    pub(super) fn superuser(password: &str) -> Self {
        let [user, password, database] = [USER, password, USER].map(str::to_owned);
        Self { user, password, database, options: String::new() }
    }
}

/// A session on a server. Dropping it closes the socket, and the server then rolls back an open transaction.
pub(super) struct Connection {
    client: Client,
    driver: AbortHandle,
}

impl Connection {
    pub(super) async fn open(address: SocketAddr, login: &Login) -> Result<Self, SqlError> {
        let broken = |error: std::io::Error| SqlError::Unanswered(error.to_string());
        let stream = TcpStream::connect(address).await.map_err(broken)?;
        stream.set_nodelay(true).map_err(broken)?;
        let mut config = Config::new();
        config.user(&login.user).password(&login.password).dbname(&login.database);
        let (client, driver) = config.options(&login.options).connect_raw(stream, NoTls).await?;
        Ok(Self { client, driver: tokio::spawn(driver).abort_handle() })
    }

    /// Executes a statement, and returns the columns of all its rows in one list.
    pub(super) async fn query(&self, statement: &str) -> Result<Vec<String>, SqlError> {
        let mut columns = Vec::new();
        for message in self.client.simple_query(statement).await? {
            if let SimpleQueryMessage::Row(row) = message {
                for index in 0..row.len() {
                    columns.push(row.try_get(index)?.unwrap_or_default().to_owned());
                }
            }
        }
        Ok(columns)
    }

    /// Returns the server's role. Unlike [`Self::status`], this works with other servers that speak the protocol.
    pub(super) async fn role(&self) -> Result<Role, SqlError> {
        let is_replica = self.query("select pg_is_in_recovery()").await? == ["t"];
        Ok(if is_replica { Role::Follower } else { Role::Leader })
    }

    /// Returns the server's status. A primary is a leader, and its timeline is the term.
    pub(super) async fn status(&self) -> Result<NodeStatus, SqlError> {
        let columns = self.query(STATUS).await?;
        let numbers: Vec<u64> = columns.iter().filter_map(|text| text.parse().ok()).collect();
        let [is_replica, timeline, at] = numbers[..] else {
            return Err(SqlError::Unanswered(format!("the status {columns:?} is incomplete")));
        };
        let role = if is_replica == 1 { Role::Follower } else { Role::Leader };
        Ok(NodeStatus {
            commit: at,
            applied: at,
            durable: at,
            last: at,
            ..NodeStatus::of(role, timeline)
        })
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

/// Probes one server's status, reusing its connection.
pub(super) struct StatusProbe {
    address: SocketAddr,
    login: Login,
    connection: Option<Connection>,
}

impl StatusProbe {
    pub(super) fn new(address: SocketAddr, login: Login) -> Self {
        Self { address, login, connection: None }
    }
}

impl Probe for StatusProbe {
    fn maintain<'a>(
        &'a mut self,
        class: &'a str,
        limit: Duration,
    ) -> BoxFuture<'a, Result<String, String>> {
        let work = async move {
            let connection = Connection::open(self.address, &self.login).await?;
            let tables = connection.query(TABLES).await?.join(", ");
            let (statements, done) = maintenance::statements(class);
            for statement in statements {
                connection.query(&statement.replace("TABLES", &tables)).await?;
            }
            Ok(done.to_owned())
        };
        Box::pin(async move { within(limit, work).await.map_err(|error| error.to_string()) })
    }

    fn status(&mut self, limit: Duration) -> BoxFuture<'_, Result<NodeStatus, String>> {
        let ask = async move {
            let connection = match self.connection.take() {
                Some(open) => open,
                None => Connection::open(self.address, &self.login).await?,
            };
            let status = match connection.status().await {
                // An unknown function, an unsupported feature, or missing rights.
                Err(SqlError::Server { state, .. })
                    if ["42883", "0A000", "42501"].contains(&&*state) =>
                {
                    NodeStatus::of(connection.role().await?, 0)
                }
                status => status?,
            };
            self.connection = Some(connection);
            Ok(status)
        };
        Box::pin(async move { within(limit, ask).await.map_err(|error| error.to_string()) })
    }
}
