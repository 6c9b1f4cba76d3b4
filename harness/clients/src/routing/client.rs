//! Performs an operation as attempts on one node after another, until its outcome is known or its deadline has passed.

use super::{
    CLIENT_LIMIT, Call, NOT_PROCESSED, QUOTE_LENGTH, Reply, TOO_LONG, Transport, client_limit,
    leader, unknown,
};
use crate::open_writes::OpenWrite;
use crate::results;
use history::NodeId;
use records::values::secrets::excerpt;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use systems::described::protocol::HostNames;
use systems::described::repeats::{Repeater, RequestId};
use systems::described::request::{ClientRequest, ModelRequest};
use systems::{ClientNotes, ClientObservers, ClientSettings, Route, patience};
use tokio::time::{Instant, timeout_at};
use workloads::{
    BoxFuture, CONFLICT, ClientError, ErrorClass, ExternalModel, Invocation, KvAnswer, KvClient,
    KvOperation, MISMATCH, WRONG_ANSWER,
};

/// How many requests an operation may make beyond one for each node.
const SPARE_REQUESTS: usize = 2;
/// A connection of this age is replaced after a redirect or an error, because a proxy may have tied it to a demoted
/// server. A younger one is kept, so that the clients of a replica do not connect for every operation.
const RECONNECT_AGE: Duration = Duration::from_millis(200);
/// The error of a `cas` that the server may have confirmed without comparing.
const SAME_VALUE: &str = "same-value";

/// A client that sends operations over a [`Transport`]; see the [module](self).
pub(crate) struct RoutingClient<T: Transport> {
    pub(crate) transport: Arc<T>,
    pub(super) settings: ClientSettings,
    hosts: Arc<HostNames>,
    notes: Arc<dyn ClientNotes>,
    pub(crate) repeater: Repeater,
    /// The idle connections, each with the time at which it was opened.
    idle: BTreeMap<NodeId, (T::Connection, Instant)>,
    /// The nodes whose last connection broke or timed out.
    lost: BTreeSet<NodeId>,
    /// The node at which the next operation begins.
    pub(crate) first: Option<NodeId>,
    pub(crate) asked: Option<NodeId>,
    /// The node of the last request, if it has served that request.
    pub(crate) serving: Option<NodeId>,
    /// Where changes go since one of them has ended in an unknown redirect.
    pub(super) detour: Option<NodeId>,
    /// The node and the code of the last error in the log.
    logged: Option<(NodeId, &'static str)>,
}

impl<T: Transport> RoutingClient<T> {
    pub(crate) fn new(
        transport: &Arc<T>,
        hosts: &Arc<HostNames>,
        settings: &ClientSettings,
        observers: &ClientObservers,
    ) -> Self {
        let mut nodes = settings.addresses.keys().copied();
        let first = match settings.route {
            Route::Node(node) => Some(node),
            Route::Leader => nodes.nth(settings.first % nodes.len().max(1)),
        };

        Self {
            transport: Arc::clone(transport),
            settings: settings.clone(),
            hosts: Arc::clone(hosts),
            notes: Arc::clone(&observers.notes),
            repeater: Repeater::new(&observers.notes),
            idle: BTreeMap::new(),
            lost: BTreeSet::new(),
            first,
            asked: None,
            serving: None,
            detour: None,
            logged: None,
        }
    }

    /// Sends an operation to the node in charge, and converts the reply to its result.
    async fn perform<R: ClientRequest>(
        &mut self,
        operation: &R,
        time_limit: Duration,
    ) -> Result<R::Output, ClientError> {
        let fields = operation.fields();
        let id = RequestId::of_new_client();
        let mut call = Call::new(&self.settings, &fields, &id);
        let end = Instant::now() + time_limit;

        let write = self.begin_write(&call);
        let (node, reply) = if call.f == "cas" && self.transport.compares_versions() {
            self.read_and_swap(&mut call, write.as_deref(), end).await?
        } else if let Some(unsent) = self.find_leader(&call, end).await? {
            unsent
        } else {
            self.deliver(&mut call, end).await?
        };
        self.end_write(write, &reply);

        let outcome = match reply {
            Reply::Done(value) => result(operation, &call, &value),
            Reply::Missing => {
                result(operation, &call, &results::of_missing_key(call.workload, call.f))
            }
            Reply::Empty => operation.ok(None).map_err(|_| {
                ClientError::wrong_answer("no content; say under `missing` or `ok` what that means")
            }),
            Reply::Mismatch => {
                return operation.mismatch().ok_or_else(|| ClientError::definite(MISMATCH, ""));
            }
            Reply::Conflict => return Err(ClientError::definite(CONFLICT, "")),
            Reply::Redirect { .. } => Err(redirected()),
            Reply::UnknownRedirect { .. } => Err(leader::unknown_redirect()),
            Reply::Error(error) => Err(error),
        };
        outcome.inspect_err(|error| self.note_error(node, call.f, error))
    }

    fn begin_write(&self, call: &Call<'_>) -> Option<Arc<OpenWrite>> {
        Some(self.transport.open_writes()?.begin(call.key, call.new_value()?))
    }

    fn end_write(&self, write: Option<Arc<OpenWrite>>, reply: &Reply) {
        let may_happen_later = match reply {
            Reply::Error(error) => {
                error.class == ErrorClass::Indefinite && error.code != SAME_VALUE
            }
            Reply::UnknownRedirect { .. } => true,
            _ => false,
        };
        if !may_happen_later
            && let Some(write) = write
            && let Some(writes) = self.transport.open_writes()
        {
            writes.close(&write);
        }
    }

    /// Performs a `cas` on a store that compares versions: reads the key, and then sends the conditional write. A
    /// refused write is a mismatch if the read has found another value, because the checkers treat a mismatch as such a
    /// read. Otherwise it is a conflict, because a version may change while the value stays.
    async fn read_and_swap(
        &mut self,
        cas: &mut Call<'_>,
        write: Option<&OpenWrite>,
        end: Instant,
    ) -> Result<(NodeId, Reply), ClientError> {
        let mut read = Call { f: "read", value: &Value::Null, ..*cas };
        let (read_node, reply) = self.deliver(&mut read, end).await?;
        let found = match reply {
            Reply::Done(value) => results::of_value(read.workload, read.f, &value),
            Reply::Missing => Some(Value::Null),
            Reply::Empty => None,
            // The write has not been sent, whatever became of the read.
            Reply::Error(error) if error.code != WRONG_ANSWER => {
                return Ok((
                    read_node,
                    Reply::Error(ClientError::definite(error.code, error.message)),
                ));
            }
            other => return Ok((read_node, other)),
        };

        let has_other_value = found.is_some() && found.as_ref() != cas.expected();
        let answered = self.deliver(cas, end).await?;
        let is_change = cas.expected() != cas.new_value();
        let may_be_redundant = write.is_some_and(|write| write.may_be_redundant(found.as_ref()));
        match answered {
            (write_node, Reply::Done(_) | Reply::Empty) if is_change && may_be_redundant => {
                let why = "the key may have held the new value, and `If-Match` then need not fail";
                Ok((write_node, Reply::Error(unknown(SAME_VALUE, why))))
            }
            (write_node, Reply::Mismatch) if !has_other_value => Ok((write_node, Reply::Conflict)),
            (_, Reply::Mismatch) => {
                // The write may have been redirected, but the node of the read has shown the other value.
                self.asked = Some(read_node);
                Ok((read_node, Reply::Mismatch))
            }
            answered => Ok(answered),
        }
    }

    /// Sends an operation to one node after the other, for as long as they redirect it. Returns the last answer.
    pub(crate) async fn follow(
        &mut self,
        call: &mut Call<'_>,
        end: Instant,
    ) -> Result<(NodeId, Reply), ClientError> {
        let mut node =
            self.first_for(call).ok_or_else(|| not_sent("no node serves clients".to_owned()))?;
        let mut asked = Vec::new();
        loop {
            asked.push(node);
            let reply = match self.ask(node, call, end).await {
                // The operation may have taken effect. Only a harmless one can be sent again.
                Reply::UnknownRedirect { to } if call.is_harmless() => {
                    Reply::Redirect { to, is_key_moving: false }
                }
                Reply::UnknownRedirect { to } => {
                    self.detour = self.redirect_target(node, to.as_deref(), &[node]);
                    return Ok((node, Reply::UnknownRedirect { to }));
                }
                reply => reply,
            };

            let Reply::Redirect { to, is_key_moving } = &reply else {
                self.move_to(node);
                return Ok((node, reply));
            };

            // This redirect is newer than the one that began the detour.
            self.detour = None;
            call.is_key_moving |= *is_key_moving;
            let next = self.redirect_target(node, to.as_deref(), &asked);
            let may_ask_again = asked.len() < self.settings.addresses.len() + SPARE_REQUESTS;
            match next {
                Some(next) if may_ask_again && Instant::now() < end => node = next,
                _ => return Ok((node, reply)),
            }
        }
    }

    /// Returns the node to ask after a redirect by the node `from`: the `suggested_host` if that is another node that
    /// serves clients, or else a node that was not `asked` yet.
    fn redirect_target(
        &self,
        from: NodeId,
        suggested_host: Option<&str>,
        asked: &[NodeId],
    ) -> Option<NodeId> {
        let named = suggested_host.and_then(|host| self.hosts.node(host));
        // A store may number its nodes in another way, so a number is tried only once.
        let numbered = suggested_host.and_then(|host| host.parse().ok()).map(NodeId);
        match named.or(numbered.filter(|node| !asked.contains(node))) {
            Some(node) if node != from && self.settings.addresses.contains_key(&node) => Some(node),
            _ => self.others(from).find(|other| !asked.contains(other)),
        }
    }

    /// Sends an operation to one node. Connecting and sending may each take `call.limit`, but must finish by `end`. The
    /// connection is kept if the node has served the operation, or has answered on a connection younger than
    /// [`RECONNECT_AGE`].
    async fn ask(&mut self, node: NodeId, call: &Call<'_>, end: Instant) -> Reply {
        self.asked = Some(node);
        self.serving = None;
        let step_deadline = || end.min(Instant::now() + call.limit);

        // The node counts as lost until it has answered.
        let was_lost = !self.lost.insert(node);
        let late = "no answer in time";
        let opened = timeout_at(step_deadline(), self.connection(node, call, was_lost)).await;
        let (mut connection, opened_at) = match opened.unwrap_or_else(|_| Err(late.to_owned())) {
            Ok(connection) => connection,
            Err(why) => return Reply::Error(not_sent(why)),
        };

        let answer = self.transport.send(&mut connection, call);
        let sent = patience::timeout_at(step_deadline(), Some(node), answer).await;
        let reply = match sent {
            Ok(Ok(reply)) => {
                self.lost.remove(&node);
                let is_served = !matches!(
                    reply,
                    Reply::Redirect { .. } | Reply::UnknownRedirect { .. } | Reply::Error(_)
                );
                self.serving = is_served.then_some(node);
                if is_served || opened_at.elapsed() < RECONNECT_AGE {
                    self.idle.insert(node, (connection, opened_at));
                }
                reply
            }
            Ok(Err(why)) if why == TOO_LONG => Reply::Error(client_limit(why)),
            Ok(Err(why)) if why == NOT_PROCESSED => Reply::Error(not_sent(why)),
            Ok(Err(why)) => Reply::Error(unknown("connection", why)),
            Err(_) => Reply::Error(unknown("timeout", late)),
        };

        if let Reply::Error(ClientError { code: CLIENT_LIMIT, message, .. }) = &reply {
            let f = call.f;
            self.notes.give_up(&format!("the client gave up on `{f}` at {node}: {message}"));
        }
        reply
    }

    /// Returns the idle connection to a node if it is still open, or else a new one, with the time of its opening.
    async fn connection(
        &mut self,
        node: NodeId,
        call: &Call<'_>,
        was_lost: bool,
    ) -> Result<(T::Connection, Instant), String> {
        if let Some((mut idle, since)) = self.idle.remove(&node)
            && T::is_open(&mut idle).await
        {
            return Ok((idle, since));
        }
        let address =
            self.settings.addresses.get(&node).ok_or_else(|| format!("there is no {node}"))?;
        Ok((self.transport.open(*address, call, was_lost).await?, Instant::now()))
    }

    /// Returns the other nodes, beginning after `node`.
    fn others(&self, node: NodeId) -> impl Iterator<Item = NodeId> {
        let nodes = self.settings.addresses.keys().copied();
        let later = nodes.clone().filter(move |other| *other > node);
        later.chain(nodes.filter(move |other| *other < node))
    }

    fn move_to(&mut self, node: NodeId) {
        if self.settings.route == Route::Leader {
            self.first = Some(node);
        }
    }

    /// Leaves the node, and logs the error unless it repeats the last one. The history has only its code.
    pub(super) fn note_error(&mut self, node: NodeId, f: &str, error: &ClientError) {
        let next = self.others(node).next();
        if self.detour == Some(node) {
            self.detour = next;
        }
        self.move_to(self.detour.or(next).unwrap_or(node));
        if self.logged.replace((node, error.code)) != Some((node, error.code)) {
            self.notes.log_output(format!("{node}: {f}: {error}\n").as_bytes());
        }
    }
}

pub(super) fn redirected() -> ClientError {
    ClientError::definite("redirect", "no node that was asked is in charge")
}

fn not_sent(why: String) -> ClientError {
    ClientError::definite("no-connection", why)
}

/// Converts the value in an answer to the result of the operation.
pub(super) fn result<R: ClientRequest>(
    operation: &R,
    call: &Call<'_>,
    value: &Value,
) -> Result<R::Output, ClientError> {
    let understood = results::of_value(call.workload, call.f, value);
    understood
        .and_then(|result| operation.ok(Some(&result)).ok())
        .ok_or_else(|| not_understood(value))
}

/// Creates the error for a value that is no result of its operation.
pub(crate) fn not_understood(value: &Value) -> ClientError {
    ClientError::wrong_answer(format!(
        "the value {}",
        excerpt(&history::value_text(value), QUOTE_LENGTH)
    ))
}

impl<T: Transport> KvClient for RoutingClient<T> {
    fn call<'a>(
        &'a mut self,
        operation: &'a KvOperation,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<KvAnswer, ClientError>> {
        Box::pin(self.perform(operation, deadline))
    }

    fn request<'a>(
        &'a mut self,
        invocation: &'a Invocation,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<Value, ClientError>> {
        if self.settings.workload == ExternalModel::NAME {
            return Box::pin(
                async move { self.perform(&ModelRequest(invocation), deadline).await },
            );
        }
        Box::pin(self.perform(invocation, deadline))
    }

    fn is_reusable(&self) -> bool {
        true
    }

    fn stop_retrying(&mut self) {
        self.repeater.is_stopped = true;
    }

    fn resume_retrying(&mut self) {
        self.repeater.is_stopped = false;
    }

    fn node(&self) -> Option<NodeId> {
        self.asked
    }
}
