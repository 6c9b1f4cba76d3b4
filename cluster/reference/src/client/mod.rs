//! The client of the reference cluster.
//!
//! An operation makes one or more attempts before its deadline. All attempts of a write use the
//! same session and sequence number, so the cluster executes the write at most once. The client
//! opens its session before the first write and does not share it. Reads need no session.
//!
//! After [`KvClient::stop_retrying`], a write makes a single attempt, which waits until the
//! deadline. The outcome of the write is what the node answered. If a node refuses a write but
//! applies it anyway, the history therefore shows the contradiction.
//!
//! Every wait has its own timeout. The client backs off exponentially between attempts, except
//! after a timeout or a leader hint (an answer that names another node as the leader). It follows
//! at most two consecutive hints without backing off, so two nodes that name each other cannot
//! cause a busy loop. After an attempt on a node times out, the client ignores hints to that node
//! for a while. Followers keep naming a partitioned leader until they notice its absence, and
//! following such a hint would cost a second timeout.

mod store;
mod watch;

use super::answer::{self, AttemptError, PROTOCOL, TIMEOUT};
use super::attempt_log::{AttemptLog, OperationState};
use super::channel;
use super::probe::node_id;
use super::shards::keys;
use bytes::Bytes;
use clients::grpc_connection::UnaryConnection;
use clients::targets::Targets;
use cluster::proto::kv_client::KvClient as Stub;
use cluster::proto::request::Operation;
use cluster::proto::{self, Consistency, OpenSessionRequest, Request};
use history::NodeId;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;
use systems::retry_timer::{RetryTimer, SHORTEST_ATTEMPT};
use systems::{ClientSettings, Connector, patience};
use tokio::time::Instant;
use watch::OpenWatch;
use workloads::{
    BoxFuture, ClientError, ErrorClass, KvAnswer, KvClient, KvOperation, Store, WatchBatch,
};

const EXECUTE: &str = "/cluster.v1.Kv/Execute";
const OPEN_SESSION: &str = "/cluster.v1.Kv/OpenSession";

/// A client of the reference cluster; see the [module](self).
#[derive(Debug)]
pub struct ReferenceClient {
    targets: Targets,
    forward: bool,
    /// Whether the client spreads its keys over shards, and repeats acknowledged writes.
    has_shards: bool,
    consistency: Consistency,
    attempt: Duration,
    /// Whether to retry a write after a failed attempt.
    retries_writes: bool,
    connections: BTreeMap<NodeId, UnaryConnection>,
    session: Option<Session>,
    asked: Option<NodeId>,
    /// When the current operation must end.
    deadline: Instant,
    watch: Option<OpenWatch>,
}

#[derive(Clone, Copy, Debug)]
struct Session {
    id: u64,
    /// The sequence number of the last operation in this session.
    sequence: u64,
}

impl ReferenceClient {
    /// Creates a client without a session or a connection.
    #[must_use]
    pub fn new(settings: &ClientSettings) -> Self {
        let targets = Targets::new(settings);
        Self {
            forward: targets.is_pinned,
            targets,
            has_shards: false,
            consistency: match settings.lease_reads {
                true => Consistency::Lease,
                false => Consistency::Linearizable,
            },
            attempt: settings.attempt,
            retries_writes: true,
            connections: BTreeMap::new(),
            session: None,
            asked: None,
            deadline: Instant::now(),
            watch: None,
        }
    }

    /// Makes the client store each key under a prefix that spreads the keys over the shards, and send some writes again
    /// after they were acknowledged.
    pub(super) fn for_shards(self) -> Self {
        Self { has_shards: true, ..self }
    }

    /// Retries a request until it is answered or the deadline passes. `convert` extracts the result from the response.
    async fn perform<T>(
        &mut self,
        mut operation: Operation,
        convert: impl Fn(proto::Response) -> Result<T, AttemptError>,
    ) -> Result<T, ClientError> {
        if self.has_shards {
            keys::spread_request(&mut operation);
        }

        let mut retry_timer = RetryTimer::until(self.deadline);
        let is_write = !only_reads(&operation);
        let mut request =
            Request { forward: self.forward, operation: Some(operation), ..Request::default() };
        let may_retry = self.retries_writes || !is_write;

        if is_write {
            let session = self.next_sequence(&mut retry_timer).await?;
            request.session = session.id;
            request.sequence = session.sequence;
            // The client starts an operation only after it knows the outcome of the previous one,
            // so the cluster may forget the answers to all earlier operations.
            request.acknowledged = session.sequence - 1;
        }

        let mut attempt_log = AttemptLog::default();
        // The first attempt is made even if no time is left.
        let mut guaranteed_time = Some(SHORTEST_ATTEMPT);
        while let Some(left) = retry_timer.left().or(guaranteed_time) {
            guaranteed_time = None;
            let limit = if may_retry { left.min(self.attempt) } else { left };
            request.deadline_ms = milliseconds(patience::announced(limit));
            let attempt = self.execute(request.clone(), limit).await.and_then(&convert);
            let error = attempt.as_ref().err().cloned();

            if let OperationState::Over(outcome) = attempt_log.record(attempt) {
                if error.is_some_and(|error| error.row == answer::SESSION_EXPIRED) {
                    self.session = None;
                }
                // With shards, every second write is sent again later, to test that the cluster ignores the duplicate.
                // Reads have the sequence number 0.
                let is_odd_write = request.sequence % 2 == 1;
                if outcome.is_ok() && self.has_shards && is_odd_write {
                    self.repeat_later(request);
                }
                return outcome;
            }

            let Some(error) = error else { continue };
            if !may_retry {
                self.choose_target(&error);
                break;
            }
            self.recover(&error, &mut retry_timer).await;
        }

        Err(attempt_log.final_error())
    }

    /// Sends an acknowledged write again after the time of one attempt, as if its answer had been lost. The cluster must
    /// ignore it, even if another group holds the keys by then. Real retries seldom span a handover.
    fn repeat_later(&mut self, request: Request) {
        let limit = self.attempt;
        let Ok(connection) = self.connection().cloned() else { return };
        tokio::spawn(async move {
            tokio::time::sleep(limit).await;
            // The answer belongs to no operation. A second effect shows in later reads.
            let call = connection.call::<proto::Response>(EXECUTE, tonic::Request::new(request));
            let _ = tokio::time::timeout(limit, call).await;
        });
    }

    /// Returns the session with the next sequence number, and opens a session first if there is
    /// none. An error is definite, because no part of the operation was sent. If a session was
    /// opened but the answer was lost, the session is never used.
    async fn next_sequence(
        &mut self,
        retry_timer: &mut RetryTimer,
    ) -> Result<Session, ClientError> {
        let mut last_error = "the deadline passed".to_owned();
        while self.session.is_none() {
            let Some(left) = retry_timer.left() else {
                return Err(ClientError {
                    class: ErrorClass::Definite,
                    code: "no-session",
                    message: format!("no session could be opened ({last_error})"),
                });
            };
            match self.open_session(left.min(self.attempt)).await {
                Ok(id) => self.session = Some(Session { id, sequence: 0 }),
                Err(error) => {
                    self.recover(&error, retry_timer).await;
                    last_error = error.message;
                }
            }
        }

        let session = self.session.as_mut().expect("the loop above leaves one");
        session.sequence += 1;
        Ok(*session)
    }

    async fn open_session(&mut self, limit: Duration) -> Result<u64, AttemptError> {
        use proto::open_session_response::Outcome;
        let request =
            OpenSessionRequest { deadline_ms: milliseconds(limit), forward: self.forward };
        let call = self.connection()?.call(OPEN_SESSION, tonic::Request::new(request));
        let answer = tokio::time::timeout(limit, call).await;
        let response: proto::OpenSessionResponse = self.response_or_disconnect(answer)?;
        match response.outcome {
            Some(Outcome::Session(id)) if id != 0 => Ok(id),
            Some(Outcome::Error(error)) => Err(answer::of_error(error)),
            _ => Err(AttemptError::new(PROTOCOL, "neither a session nor an error")),
        }
    }

    /// Sends a request once, to the node to ask.
    async fn execute(
        &mut self,
        request: Request,
        limit: Duration,
    ) -> Result<proto::Response, AttemptError> {
        let (node, _) = self.ask_target()?;
        let call = self.connection()?.call(EXECUTE, tonic::Request::new(request));
        let answer = patience::timeout(limit, Some(node), call).await;
        self.response_or_disconnect(answer)
    }

    /// Returns the next changes of a watch. Resumes a broken watch, on another node unless the client is pinned.
    async fn next_changes(&mut self, prefix: String, from: u64) -> Result<WatchBatch, ClientError> {
        let mut retry_timer = RetryTimer::until(self.deadline);
        let mut attempt_log = AttemptLog::default();
        while let Some(left) = retry_timer.left() {
            let error = match self.read_watch(&prefix, from, left).await {
                Ok(batch) => return Ok(batch),
                Err(error) => error,
            };
            if let OperationState::Over(end) = attempt_log.record(Err(error.clone())) {
                return end;
            }
            self.recover(&error, &mut retry_timer).await;
        }
        Err(attempt_log.final_error())
    }

    /// Reads one batch, from the open watch if it stands at `from`, or else from a new one.
    async fn read_watch(
        &mut self,
        prefix: &str,
        from: u64,
        left: Duration,
    ) -> Result<WatchBatch, AttemptError> {
        // Opening and reading may each take this long.
        let limit = (left / 2).min(self.attempt);
        let mut watch = match self.watch.take() {
            Some(open) if open.prefix == prefix && open.from == from => open,
            _ => {
                let (_, address) = self.ask_target()?;
                let mut stub = Stub::new(channel::lazy(address, limit));
                let opened =
                    tokio::time::timeout(limit, stub.watch(OpenWatch::request(prefix, from))).await;
                OpenWatch {
                    node: self.asked,
                    prefix: prefix.to_owned(),
                    from,
                    stream: self.response_or_disconnect(opened)?.into_inner(),
                }
            }
        };

        self.asked = watch.node;
        let batch = watch.next(limit).await?;
        self.watch = Some(watch);
        Ok(batch)
    }

    /// Returns the node to ask with its address, and notes that it was asked.
    fn ask_target(&mut self) -> Result<(NodeId, SocketAddr), AttemptError> {
        let Some((node, address)) = self.targets.current() else {
            return Err(AttemptError::new(answer::MALFORMED, "there is no such node"));
        };
        self.asked = Some(node);
        Ok((node, address))
    }

    /// Returns an existing or a new connection to the node to ask.
    fn connection(&mut self) -> Result<&UnaryConnection, AttemptError> {
        let (node, address) = self.ask_target()?;
        let open = || UnaryConnection::new(Connector::default(), address);
        Ok(self.connections.entry(node).or_insert_with(open))
    }

    /// Returns the node's response. If there is none, drops the connection and returns the error.
    fn response_or_disconnect<T>(
        &mut self,
        answer: Result<Result<T, tonic::Status>, tokio::time::error::Elapsed>,
    ) -> Result<T, AttemptError> {
        let error = match answer {
            Ok(Ok(response)) => return Ok(response),
            Ok(Err(status)) => answer::of_status(&status),
            Err(_) => AttemptError::new(TIMEOUT, "no answer in time"),
        };
        if let Some(node) = self.asked {
            self.connections.remove(&node);
        }
        Err(error)
    }

    /// Selects the node to ask next, and pauses if necessary.
    async fn recover(&mut self, error: &AttemptError, retry_timer: &mut RetryTimer) {
        let is_hinted = self.choose_target(error);
        if is_hinted && retry_timer.may_skip_pause() {
            return;
        }
        if error.row != TIMEOUT {
            retry_timer.pause().await;
        }
    }

    /// Selects the node to ask next. Returns whether the choice follows a leader hint.
    fn choose_target(&mut self, error: &AttemptError) -> bool {
        if self.targets.is_pinned {
            return false;
        }
        if error.row == TIMEOUT {
            self.targets.start_cooldown();
        }
        let current = self.targets.current().map(|(node, _)| node);
        let hint = node_id(error.leader).filter(|leader| Some(*leader) != current);
        let is_hinted = hint.is_some_and(|leader| self.targets.select(leader));
        if !is_hinted {
            self.targets.advance();
        }
        is_hinted
    }
}

impl KvClient for ReferenceClient {
    fn call<'a>(
        &'a mut self,
        operation: &'a KvOperation,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<KvAnswer, ClientError>> {
        self.deadline = Instant::now() + deadline;
        let request = request(operation, self.consistency);
        Box::pin(self.perform(request, |response| answer::of_response(operation, response)))
    }

    fn store(&mut self, deadline: Duration) -> Option<&mut dyn Store> {
        self.deadline = Instant::now() + deadline;
        Some(self)
    }

    fn stop_retrying(&mut self) {
        self.retries_writes = false;
    }

    fn node(&self) -> Option<NodeId> {
        self.asked
    }
}

fn request(operation: &KvOperation, consistency: Consistency) -> Operation {
    let key = Bytes::copy_from_slice(operation.key().as_bytes());
    match operation {
        KvOperation::Read { .. } => {
            Operation::Read(proto::Read { key, consistency: consistency.into() })
        }
        KvOperation::Write { value, .. } => {
            Operation::Write(proto::Write { key, value: text(*value) })
        }
        KvOperation::Cas { from, to, .. } => {
            Operation::Cas(proto::Cas { key, from: Some(text(*from)), to: text(*to) })
        }
        KvOperation::Delete { .. } => Operation::Delete(proto::Delete { key }),
    }
}

/// Returns whether a request is read-only, and so needs no session.
fn only_reads(operation: &Operation) -> bool {
    let is_read = |step: &proto::Operation| {
        matches!(step.operation, Some(proto::operation::Operation::Read(_)))
    };
    match operation {
        Operation::Read(_) | Operation::Range(_) => true,
        Operation::Transaction(steps) => steps.then.iter().chain(&steps.otherwise).all(is_read),
        _ => false,
    }
}

/// Encodes a value as decimal text, so that a dump of a node's log is readable.
fn text(value: i64) -> Bytes {
    Bytes::from(value.to_string())
}

/// Converts a timeout to milliseconds. Never returns 0, which would select the node's default
/// timeout.
pub(super) fn milliseconds(limit: Duration) -> u32 {
    u32::try_from(limit.as_millis()).unwrap_or(u32::MAX).max(1)
}

#[cfg(test)]
mod tests;
