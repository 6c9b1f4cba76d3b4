//! A connection to a server, or to a pooler in front of one.
//!
//! A pooler may give each transaction another session of the server. So a connection has no startup options, no
//! prepared statements and no settings that outlast a transaction.
//!
//! The driver only logs in. It hides the tag of an answer, without which a commit looks like a rollback.

use super::answer::{QueryAnswer, Report};
use bytes::BytesMut;
use postgres_protocol::message::{backend::Message, frontend};
use recording::exchanges;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use systems::connector::{Connector, Stream};
use systems::{Isolation, Role};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_postgres::{Config, NoTls};

/// Shows `on` on a replica and on a primary that was made read-only. libpq chooses its server in the same way.
const SHOW_READ_ONLY: &str = "show transaction_read_only";
/// How many bytes one read from the socket has room for.
const READ_BYTES: usize = 4096;
/// The name of the superuser, and of the database.
pub(super) const USER: &str = "postgres";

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
    /// The server said that a write changed no row, or that it rolled the transaction back.
    #[error("the answer {0}")]
    NotApplied(String),
    /// The server left open whether the transaction took effect, or whether it will last.
    #[error("{0}")]
    InDoubt(String),
    /// No node accepts writes.
    #[error("every node is a replica or read-only")]
    NoPrimary,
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

impl SqlError {
    pub(super) fn late() -> Self {
        Self::Unanswered("no answer in time".to_owned())
    }
}

impl From<io::Error> for SqlError {
    fn from(error: io::Error) -> Self {
        Self::Unanswered(error.to_string())
    }
}

/// Waits for `answer`, for at most `limit`.
pub(super) async fn within<T>(
    limit: Duration,
    answer: impl Future<Output = Result<T, SqlError>>,
) -> Result<T, SqlError> {
    let answer = tokio::time::timeout(limit, answer).await;
    answer.map_err(|_| SqlError::late())?
}

/// How a session logs in. It holds a password, so it is not `Debug`.
#[derive(Clone)]
pub(super) struct Login {
    pub(super) user: String,
    pub(super) password: String,
    pub(super) database: String,
    pub(super) connector: Connector,
    /// The `set local` statements of every transaction. The set-up finds out which ones this user may run.
    pub(super) settings: Arc<OnceLock<Vec<&'static str>>>,
}

impl Login {
    /// Returns the login for a server that the harness has created.
    pub(super) fn superuser(password: &str) -> Self {
        let [user, password, database] = [USER, password, USER].map(str::to_owned);
        Self { user, password, database, connector: Connector::default(), settings: Arc::default() }
    }
}

/// A session on a server. Dropping it closes the socket, and the server then rolls back an open transaction.
///
/// It must be dropped if a statement was cancelled or [unanswered](SqlError::Unanswered).
pub(super) struct Connection {
    stream: Stream,
    received: BytesMut,
    settings: Vec<&'static str>,
    is_in_transaction: bool,
}

impl Connection {
    pub(super) async fn open(address: SocketAddr, login: &Login) -> Result<Self, SqlError> {
        let mut stream = login.connector.connect(address).await?;
        let mut config = Config::new();
        config.user(&login.user).password(&login.password).dbname(&login.database);
        drop(config.connect_raw(&mut stream, NoTls).await?);
        let settings = login.settings.get().cloned().unwrap_or_default();
        Ok(Self { stream, received: BytesMut::new(), settings, is_in_transaction: false })
    }

    /// Returns `Leader` if the server accepts writes, and `Follower` if it does not.
    pub(super) async fn role(&mut self) -> Result<Role, SqlError> {
        // Some poolers send a statement outside a transaction to a replica.
        self.ask_role(&format!("begin; {SHOW_READ_ONLY}; rollback")).await
    }

    /// Begins a transaction, and returns the [role](Self::role) of the server that runs it.
    pub(super) async fn begin(
        &mut self,
        isolation: Isolation,
        writes: bool,
    ) -> Result<Role, SqlError> {
        // `read write` would override the setting that fences an old primary.
        let begin = format!("begin isolation level {}", isolation.sql());
        let mut statements = vec![begin.as_str(), SHOW_READ_ONLY];
        if !writes {
            statements.push("set transaction read only");
        }
        statements.extend(&self.settings);
        self.ask_role(&statements.join("; ")).await
    }

    async fn ask_role(&mut self, statements: &str) -> Result<Role, SqlError> {
        let is_read_only = self.query(statements).await? == ["on"];
        Ok(if is_read_only { Role::Follower } else { Role::Leader })
    }

    pub(super) async fn commit(&mut self) -> Result<(), SqlError> {
        let answer = self.exchange("commit").await?;
        match (answer.tag.as_str(), answer.notices.into_iter().find(Report::doubts_commit)) {
            (_, Some(warning)) => Err(SqlError::InDoubt(warning.message)),
            ("COMMIT", None) => Ok(()),
            ("ROLLBACK", None) => Err(SqlError::NotApplied(answer.tag)),
            (tag, None) => Err(SqlError::InDoubt(format!("the answer {tag:?}"))),
        }
    }

    /// Executes statements that commit by themselves. An error leaves no transaction open.
    pub(super) async fn autocommit(&mut self, statements: &str) -> Result<(), SqlError> {
        let answer = self.exchange(statements).await;
        if self.is_in_transaction {
            self.rollback().await?;
        }
        match answer?.notices.into_iter().find(Report::doubts_commit) {
            Some(warning) => Err(SqlError::InDoubt(warning.message)),
            None => Ok(()),
        }
    }

    pub(super) async fn rollback(&mut self) -> Result<(), SqlError> {
        self.exchange("rollback").await.map(drop)
    }

    /// Executes any statement, and returns the columns of all its rows in one list.
    pub(super) async fn query(&mut self, statement: &str) -> Result<Vec<String>, SqlError> {
        Ok(self.execute(statement).await?.columns)
    }

    /// Like [`Self::query`], for a statement whose answer must be a table, even if an empty one.
    pub(super) async fn select(&mut self, statement: &str) -> Result<Vec<String>, SqlError> {
        let answer = self.execute(statement).await?;
        if !answer.is_whole_table() {
            return Err(SqlError::WrongAnswer(format!("{:?} without its rows", answer.tag)));
        }
        Ok(answer.columns)
    }

    /// Executes a statement that must change a row.
    pub(super) async fn change(&mut self, statement: &str) -> Result<(), SqlError> {
        let answer = self.execute(statement).await?;
        if answer.count() == Some(0) { Err(SqlError::NotApplied(answer.tag)) } else { Ok(()) }
    }

    /// Executes a statement that must not end an open transaction.
    async fn execute(&mut self, statement: &str) -> Result<QueryAnswer, SqlError> {
        let was_in_transaction = self.is_in_transaction;
        let answer = self.exchange(statement).await?;
        if was_in_transaction && !self.is_in_transaction {
            return Err(SqlError::InDoubt("the transaction ended before its commit".to_owned()));
        }
        Ok(answer)
    }

    async fn exchange(&mut self, statement: &str) -> Result<QueryAnswer, SqlError> {
        let mut answer = QueryAnswer::default();
        exchanges::sent(|| statement.to_owned());
        let ended = self.send_and_receive(statement, &mut answer).await;
        exchanges::received(|| answer.describe());
        // A server closes the connection after a fatal error, and that error says more.
        if let Some(Report { state, message, .. }) = answer.error {
            return Err(SqlError::Server { state, message });
        }
        ended?;
        Ok(answer)
    }

    /// Sends a query, and adds the server's messages to `answer` until the server is ready for the next one.
    async fn send_and_receive(
        &mut self,
        statement: &str,
        answer: &mut QueryAnswer,
    ) -> io::Result<()> {
        const IDLE: u8 = b'I';
        let mut request = BytesMut::new();
        frontend::query(statement, &mut request)?;
        self.stream.write_all(&request).await?;
        self.stream.flush().await?;
        loop {
            while let Some(message) = Message::parse(&mut self.received)? {
                if let Message::ReadyForQuery(ready) = message {
                    self.is_in_transaction = ready.status() != IDLE;
                    return Ok(());
                }
                answer.add(message)?;
            }
            self.received.reserve(READ_BYTES);
            if self.stream.read_buf(&mut self.received).await? == 0 {
                return Err(io::Error::other("the connection was closed"));
            }
        }
    }
}
