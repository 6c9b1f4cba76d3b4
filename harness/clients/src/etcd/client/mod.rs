//! The etcd client.
//!
//! An operation makes one or more attempts before its deadline, each with its own timeout. etcd has
//! no sessions with which to deduplicate retries. A write is therefore retried only after attempts
//! that certainly had no effect; after an attempt that may have had one, the operation ends with an
//! unknown outcome. A read has no effect and may be retried after any error. The result of a read
//! is the answer to its last attempt. That attempt begins and ends within the operation, so a
//! retried read is as linearizable as a single one. After [`KvClient::stop_retrying`], a write
//! makes a single attempt.
//!
//! Members forward requests to the leader when necessary, so a pinned client always asks the same
//! member. A client that follows the leader looks for it before the first attempt and after each
//! failed attempt. While no leader is known, and after a member has failed to answer, the client
//! tries the members round-robin.
//!
//! Every answer about keys carries the revision of the whole store. The client records the revision in [`RevisionLog`],
//! with timestamps taken just before and just after the successful attempt.

mod messages;
mod objects;
mod store;
mod watch;

use super::answer::{self, Answer, AttemptError, MALFORMED, Next, PROTOCOL, TIMEOUT};
use super::api::{
    self, Compare, DeleteRangeRequest, Login, PutRequest, RangeRequest, RequestOp, Stub,
};
use super::probe::{Hosts, Members};
use crate::ballast;
use crate::targets::Targets;
use history::NodeId;
use recording::recorder::RevisionLog;
use records::Revision;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use systems::retry_timer::RetryTimer;
use systems::{ClientSettings, Connector, patience};
use tokio::time::{Instant, timeout};
use workloads::api::{OFFER, READ, REQUEST};
use workloads::{
    BoxFuture, ClientError, ErrorClass, Invocation, KvAnswer, KvClient, KvOperation, Store,
};

/// How long to wait for a member to name the leader, unless a fifth of an attempt is longer.
const LOCATE_LIMIT: Duration = Duration::from_millis(100);

/// When a failed attempt may be retried.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Repeat {
    /// The request is safe to execute twice.
    Always,
    /// Only if the attempt certainly had no effect.
    IfRefused,
}

/// The result of an attempt. It includes the revision only if the revision is linearizable.
type AttemptResult<T> = Result<(T, Option<SeenRevision>), AttemptError>;

/// The fields of a [`Revision`] that come from the request and its answer.
struct SeenRevision {
    f: String,
    key: String,
    revision: u64,
    wrote: bool,
}

impl SeenRevision {
    fn new(f: &str, key: &str, revision: Option<u64>, wrote: bool) -> Option<Self> {
        Some(Self { f: f.to_owned(), key: key.to_owned(), revision: revision?, wrote })
    }
}

/// A client of etcd; see the [module](self).
pub struct EtcdClient {
    targets: Targets,
    attempt: Duration,
    /// Whether to retry a write after a definite error.
    retries_writes: bool,
    /// Whether the server is known to be etcd with its usual limits. Only then is ballast sent.
    varies_requests: bool,
    /// Whether a member reported that the current target is the leader, and no attempt has failed since.
    located: bool,
    members: Members,
    login: Option<Arc<Login>>,
    connector: Connector,
    stubs: BTreeMap<NodeId, Stub>,
    asked: Option<NodeId>,
    revisions: Option<Arc<RevisionLog>>,
    /// When the current operation must end.
    deadline: Instant,
    watch: Option<watch::OpenWatch>,
    /// The oldest revision of the member that cancelled the last watch.
    oldest_revision: Option<u64>,
}

impl EtcdClient {
    /// Creates a client without a connection. It records the revision of every answer in
    /// `revisions`, if given.
    #[must_use]
    pub fn new(settings: &ClientSettings, revisions: Option<Arc<RevisionLog>>) -> Self {
        Self {
            targets: Targets::new(settings),
            attempt: settings.attempt,
            retries_writes: true,
            varies_requests: false,
            located: false,
            members: Members::default(),
            login: None,
            connector: Connector::default(),
            stubs: BTreeMap::new(),
            asked: None,
            revisions,
            deadline: Instant::now(),
            watch: None,
            oldest_revision: None,
        }
    }

    /// Makes the client find the leader among containers with these names.
    pub(super) fn with_hosts(mut self, hosts: Option<Hosts>) -> Self {
        self.members.hosts = hosts;
        self
    }

    pub(super) fn with_access(self, connector: Connector, login: Option<Arc<Login>>) -> Self {
        Self { login, connector, ..self }
    }

    pub(super) fn with_varied_requests(self, varies_requests: bool) -> Self {
        Self { varies_requests, ..self }
    }

    /// Returns further steps for a write. None are wasted on a client whose last attempt has failed.
    fn take_ballast(&self) -> Vec<RequestOp> {
        let is_served = self.asked.is_some_and(|node| self.stubs.contains_key(&node));
        if self.varies_requests && is_served {
            super::ballast::steps(ballast::take())
        } else {
            Vec::new()
        }
    }

    /// Retries until an attempt succeeds or the operation must end. `send` makes one attempt on a member.
    async fn perform<T, F: Future<Output = AttemptResult<T>>>(
        &mut self,
        repeat: Repeat,
        mut send: impl FnMut(NodeId, Stub) -> F,
    ) -> Result<T, ClientError> {
        let mut error_to_report = None::<AttemptError>;
        let mut retry_timer = RetryTimer::until(self.deadline);
        while let Some(left) = retry_timer.left() {
            let locate_limit = LOCATE_LIMIT.max(self.attempt / 5);
            self.locate(left.min(locate_limit)).await;

            let Some(left) = retry_timer.left() else { break };
            let error = match self.attempt(&mut send, left.min(self.attempt)).await {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };

            let is_indefinite = error.row.class == ErrorClass::Indefinite;
            let may_retry = repeat == Repeat::Always || (self.retries_writes && !is_indefinite);
            let is_last_attempt = error.row.next == Next::Stop || !may_retry;
            let is_timeout = error.row == TIMEOUT;

            self.select_next(is_timeout);
            keep_for_report(&mut error_to_report, error);
            if is_last_attempt {
                break;
            }
            // A timeout has already taken time, so only other errors back off.
            if !is_timeout {
                retry_timer.pause().await;
            }
        }

        Err(final_error(error_to_report))
    }

    /// Makes one attempt, and records the revision of the answer.
    async fn attempt<T, F: Future<Output = AttemptResult<T>>>(
        &mut self,
        send: &mut impl FnMut(NodeId, Stub) -> F,
        limit: Duration,
    ) -> Result<T, AttemptError> {
        let Some((node, stub)) = self.stub() else {
            return Err(AttemptError::new(MALFORMED, "there is no such member"));
        };
        self.asked = Some(node);
        let begin = self.revisions.as_ref().map(|revisions| revisions.now());
        let answered = patience::timeout(limit, Some(node), send(node, stub)).await;
        let (answer, seen) =
            answered.map_err(|_| AttemptError::new(TIMEOUT, "no answer in time"))??;
        if let (Some(log), Some(begin), Some(seen)) = (&self.revisions, begin, seen) {
            let SeenRevision { f, key, revision, wrote } = seen;
            log.append(&Revision { begin, end: log.now(), node, f, key, revision, wrote });
        }
        Ok(answer)
    }

    /// Asks a member who the leader is, and targets the leader unless it is in its timeout
    /// cooldown.
    async fn locate(&mut self, limit: Duration) {
        if self.targets.is_pinned || self.located {
            return;
        }
        let Some((_, mut stub)) = self.stub() else { return };
        let leader = timeout(limit, self.members.leader(&mut stub)).await;
        let Ok(Ok(Some(leader))) = leader else { return };
        self.located = self.targets.select(leader);
    }

    /// Drops the connection after a failed attempt, and selects the next member unless the client
    /// is pinned.
    fn select_next(&mut self, is_timeout: bool) {
        if let Some(node) = self.asked {
            self.stubs.remove(&node);
        }
        if self.targets.is_pinned {
            return;
        }
        if is_timeout {
            self.targets.start_cooldown();
        }
        self.targets.advance();
        self.located = false;
    }

    /// Returns the next member to ask and a stub for it, over an existing or a new connection.
    fn stub(&mut self) -> Option<(NodeId, Stub)> {
        let (node, address) = self.targets.current()?;
        let open = || Stub::lazy(&self.connector, address, self.login.clone(), self.attempt);
        Some((node, self.stubs.entry(node).or_insert_with(open).clone()))
    }
}

/// Updates the error to report if no attempt succeeds: the last indefinite error, or else the last definite error.
fn keep_for_report(kept: &mut Option<AttemptError>, error: AttemptError) {
    let has_indefinite_error =
        kept.as_ref().is_some_and(|kept| kept.row.class != ErrorClass::Definite);
    if error.row.class == ErrorClass::Indefinite || !has_indefinite_error {
        *kept = Some(error);
    }
}

impl KvClient for EtcdClient {
    fn call<'a>(
        &'a mut self,
        operation: &'a KvOperation,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<KvAnswer, ClientError>> {
        self.deadline = Instant::now() + deadline;
        let reads = matches!(operation, KvOperation::Read { .. });
        let repeat = if reads { Repeat::Always } else { Repeat::IfRefused };
        let is_write = matches!(operation, KvOperation::Write { .. });
        let ballast = if is_write { self.take_ballast() } else { Vec::new() };
        let send = move |_, stub| send(stub, operation, ballast.clone());
        Box::pin(self.perform(repeat, send))
    }

    fn request<'a>(
        &'a mut self,
        invocation: &'a Invocation,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<Value, ClientError>> {
        self.deadline = Instant::now() + deadline;
        let object = invocation.key.as_deref().unwrap_or_default();
        let send = move |_, stub| objects::send(stub, object, &invocation.value);
        Box::pin(async move {
            match invocation.f {
                OFFER => Ok(objects::offer()),
                REQUEST => self.perform(Repeat::IfRefused, send).await,
                READ => self.perform(Repeat::Always, |_, stub| objects::read(stub, object)).await,
                f => Err(ClientError::definite("unsupported", format!("there is no {f} here"))),
            }
        })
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

/// Returns the error to report when no attempt succeeded. If there was no attempt at all, nothing
/// was sent, so the error is definite.
fn final_error(worst: Option<AttemptError>) -> ClientError {
    match worst {
        // The history quotes this message, so no explanation is added to it.
        Some(AttemptError { row: PROTOCOL, message }) => {
            ClientError { class: PROTOCOL.class, code: PROTOCOL.code, message }
        }
        Some(AttemptError { row, message }) => ClientError {
            class: row.class,
            code: row.code,
            message: format!("{} ({message})", row.about),
        },
        None => ClientError {
            class: ErrorClass::Definite,
            code: "not-sent",
            message: "the deadline passed before the first attempt".to_owned(),
        },
    }
}

/// Makes one attempt of a key-value operation, and returns the answer with the revision that it showed. `ballast` holds
/// extra requests, which a write carries along in one transaction.
async fn send(
    stub: Stub,
    operation: &KvOperation,
    ballast: Vec<RequestOp>,
) -> AttemptResult<KvAnswer> {
    let Answer { answer, revision, wrote } = fetch_answer(stub, operation, ballast).await?;
    Ok((answer, SeenRevision::new(function(operation), operation.key(), revision, wrote)))
}

async fn fetch_answer(
    mut stub: Stub,
    operation: &KvOperation,
    ballast: Vec<RequestOp>,
) -> Result<Answer, AttemptError> {
    let key = operation.key().as_bytes().to_vec();
    Ok(match operation {
        KvOperation::Read { key: name } => {
            answer::of_range(name, &stub.range(RangeRequest { key, range_end: Vec::new() }).await?)?
        }
        KvOperation::Write { value, .. } if !ballast.is_empty() => {
            let put = Some(PutRequest { key, value: text(*value), lease: 0 });
            let mut success = ballast;
            success.push(RequestOp { put, ..RequestOp::default() });
            let header = stub.txn(api::TxnRequest { compare: Vec::new(), success }).await?.header;
            answer::of_put(&api::PutResponse { header })
        }
        KvOperation::Write { value, .. } => {
            answer::of_put(&stub.put(PutRequest { key, value: text(*value), lease: 0 }).await?)
        }
        KvOperation::Delete { .. } => {
            answer::of_delete(&stub.delete_range(DeleteRangeRequest { key }).await?)
        }
        KvOperation::Cas { from, to, .. } => {
            answer::of_txn(&stub.txn(swap(key, *from, *to)).await?)
        }
    })
}

/// Returns a transaction that writes `to` if the value of the key is `from`.
fn swap(key: Vec<u8>, from: i64, to: i64) -> api::TxnRequest {
    let target = Compare::VALUE;
    let value = Some(text(from));
    let compare = vec![Compare { target, key: key.clone(), value, ..Compare::default() }];
    let put = Some(PutRequest { key, value: text(to), lease: 0 });
    api::TxnRequest { compare, success: vec![RequestOp { put, ..RequestOp::default() }] }
}

/// Encodes a value as decimal text, so that a dump of a member's store is readable.
fn text(value: i64) -> Vec<u8> {
    value.to_string().into_bytes()
}

/// Returns the name of the operation in the history.
fn function(operation: &KvOperation) -> &'static str {
    match operation {
        KvOperation::Read { .. } => "read",
        KvOperation::Write { .. } => "write",
        KvOperation::Cas { .. } => "cas",
        KvOperation::Delete { .. } => "delete",
    }
}

#[cfg(test)]
mod tests;
