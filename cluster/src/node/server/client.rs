//! The services for clients and operators.

use std::net::SocketAddr;
use std::sync::Arc;

use tokio::sync::oneshot;
use tonic::{Request as Call, Response as Answer, Status, Streaming};

use super::DriverHandle;
use super::backup::stop_archive_early;
use super::forward::Forwarder;
use super::session::{self, SessionStream};
use super::validate::is_read;
use super::watch::{self, WatchStream};
use crate::bug::LayerBug;
use crate::node::config::DEADLINE_MAX;
use crate::node::driver::state::StateRequest;
use crate::node::reply::{RequestKind, STOPPING, not_applied};
use crate::proto::admin_server::Admin;
use crate::proto::kv_server::Kv;
use crate::proto::{
    AddLearner, ChangeRequest, ChangeResponse, OpenSessionRequest, OpenSessionResponse,
    ReadStateRequest, ReadStateResponse, Reason, Request, Response, SessionRequest, StatusRequest,
    StatusResponse, TakeSnapshotRequest, TakeSnapshotResponse, TransferRequest, TransferResponse,
    Voters, WatchRequest, change_request, response,
};
use crate::raft::Change;

/// Serves client requests, locally or by forwarding them to the leader.
pub(super) struct ClientService {
    driver: DriverHandle,
    forwarder: Forwarder,
}

impl ClientService {
    pub(super) fn new(driver: DriverHandle, forwarder: Forwarder) -> ClientService {
        ClientService { driver, forwarder }
    }

    /// Executes a request. If another node leads and the request allows it, forwards it there.
    pub(super) async fn answer(&self, request: Request) -> Response {
        let deadline = super::deadline(request.deadline_ms);
        let arrival = self.driver.metrics.arrive(request.operation.as_ref().is_some_and(is_read));
        let to_forward = request.forward.then(|| request.clone());
        let reply = self.driver.execute(request, deadline).await;

        let leader = reply.other_leader();
        let local = reply.into_response(self.driver.id);
        let mut answer = match (leader, to_forward) {
            (Some(leader), Some(request)) => {
                // Boxed, because the forwarding future is several times larger than that of a local
                // call, and would otherwise increase the size of every call.
                Box::pin(self.forwarder.execute(leader, request, deadline, local)).await
            }
            _ => local,
        };

        // Implements the bug `archive-stops-early`, on the empty transaction with which an archive
        // asks for the current revision.
        if self.driver.bugs.has_layer(LayerBug::ArchiveStopsEarly)
            && let Some(response::Outcome::Transaction(result)) = &mut answer.outcome
            && result.succeeded
            && result.results.is_empty()
        {
            Box::pin(stop_archive_early(&self.driver, &mut result.revision)).await;
        }

        self.driver.metrics.record(arrival, &answer);
        answer
    }
}

#[tonic::async_trait]
impl Kv for ClientService {
    async fn open_session(
        &self,
        call: Call<OpenSessionRequest>,
    ) -> Result<Answer<OpenSessionResponse>, Status> {
        let request = call.into_inner();
        let deadline = super::deadline(request.deadline_ms);
        let arrival = self.driver.metrics.arrive(/* is_read */ false);
        let reply = self.driver.open_session(deadline).await;
        let leader = reply.other_leader();
        let local = reply.into_session(self.driver.id);
        let answer = match leader {
            Some(leader) if request.forward => {
                Box::pin(self.forwarder.open_session(leader, request, deadline, local)).await
            }
            _ => local,
        };
        self.driver.metrics.record(arrival, &answer);
        Ok(Answer::new(answer))
    }

    async fn execute(&self, call: Call<Request>) -> Result<Answer<Response>, Status> {
        Ok(Answer::new(self.answer(call.into_inner()).await))
    }

    type SessionStream = SessionStream;

    async fn session(
        &self,
        call: Call<Streaming<SessionRequest>>,
    ) -> Result<Answer<SessionStream>, Status> {
        let driver = self.driver.clone();
        let forwarder = self.forwarder.clone();
        let stream = session::serve(driver, forwarder, call.into_inner());
        stream.inspect_err(|_| self.driver.metrics.refuse_stream()).map(Answer::new)
    }

    type WatchStream = WatchStream;

    async fn watch(&self, call: Call<WatchRequest>) -> Result<Answer<WatchStream>, Status> {
        let stream = watch::serve(self.driver.clone(), call.into_inner());
        stream.inspect_err(|_| self.driver.metrics.refuse_stream()).map(Answer::new)
    }
}

/// Validates and converts an operator's membership change.
fn parse_change(change: Option<change_request::Change>) -> Result<RequestKind, &'static str> {
    Ok(RequestKind::Change(match change.ok_or("the request has no change")? {
        change_request::Change::AddLearner(AddLearner { id, address }) => {
            // The address stays in the log, so an unusable one must be rejected.
            if address.parse::<SocketAddr>().is_err() {
                return Err("the address is no IP address with a port");
            }
            Change::AddLearner { id, address: address.into() }
        }
        change_request::Change::Promote(id) => Change::Promote { id },
        change_request::Change::Remove(id) => Change::Remove { id },
        change_request::Change::Voters(Voters { ids }) => Change::Voters(ids.into_iter().collect()),
    }))
}

#[tonic::async_trait]
impl Admin for ClientService {
    async fn status(&self, _: Call<StatusRequest>) -> Result<Answer<StatusResponse>, Status> {
        let (reply, answer) = oneshot::channel();
        let busy = |_| Status::resource_exhausted("too many status requests are waiting");
        self.driver.status.try_send(reply).map_err(busy)?;
        let stopping = |_| Status::unavailable(STOPPING);
        answer.await.map(Answer::new).map_err(stopping)
    }

    /// Returns a digest of the state after entry `at`, or of the current state if `at` is 0.
    async fn read_state(
        &self,
        call: Call<ReadStateRequest>,
    ) -> Result<Answer<ReadStateResponse>, Status> {
        let busy = || Status::resource_exhausted("too many state requests are running");
        let permit = Arc::clone(&self.driver.state_readers).try_acquire_owned();
        let permit = permit.map_err(|_| busy())?;

        let (reply, answer) = oneshot::channel();
        let at = call.into_inner().at;
        self.driver.state.try_send(StateRequest { at, reply }).map_err(|_| busy())?;

        let missing = |_| match at {
            0 => Status::unavailable(STOPPING),
            _ => Status::unavailable("the node does not have the state after that entry"),
        };
        let late = |_| Status::deadline_exceeded("the node has not applied that entry");
        let in_time = tokio::time::timeout(DEADLINE_MAX, answer).await.map_err(late)?;
        let id = self.driver.id;
        let state = in_time.map_err(missing)?;

        let digesting = tokio::task::spawn_blocking(move || {
            // The thread continues even if the caller is gone, so it keeps the permit until it
            // ends.
            let _permit = permit;
            state.response(id)
        });
        digesting.await.map(Answer::new).map_err(|e| Status::internal(e.to_string()))
    }

    async fn change(&self, call: Call<ChangeRequest>) -> Result<Answer<ChangeResponse>, Status> {
        let ChangeRequest { deadline_ms, change } = call.into_inner();
        let reply = match parse_change(change) {
            Ok(kind) => self.driver.submit(kind, super::deadline(deadline_ms)).await,
            Err(message) => self.driver.refuse(not_applied(Reason::Malformed, message)),
        };
        Ok(Answer::new(reply.into_change(self.driver.id)))
    }

    async fn take_snapshot(
        &self,
        _: Call<TakeSnapshotRequest>,
    ) -> Result<Answer<TakeSnapshotResponse>, Status> {
        let (index, error) = match self.driver.take_snapshot().await {
            Ok(index) => (index, None),
            Err(error) => (0, Some(error)),
        };
        let node = self.driver.id;
        let term = self.driver.term();
        Ok(Answer::new(TakeSnapshotResponse { node, term, index, error }))
    }

    async fn transfer(
        &self,
        call: Call<TransferRequest>,
    ) -> Result<Answer<TransferResponse>, Status> {
        let TransferRequest { to, deadline_ms } = call.into_inner();
        let kind = RequestKind::Transfer((to != 0).then_some(to));
        let reply = self.driver.submit(kind, super::deadline(deadline_ms)).await;
        Ok(Answer::new(reply.into_transfer(self.driver.id)))
    }
}
