//! Session streams: a client's concurrent calls, multiplexed over one stream.
//!
//! A unary call needs headers, an HTTP/2 stream and a task of its own, which cost more than the
//! operation itself. On a session stream, each call is a single message with an id, and its answer
//! repeats the id. Answers are sent as soon as they are ready, in any order. One task reads the
//! calls. The driver puts the answers into an [`Outbox`], from which the transport takes them.
//!
//! Invariants:
//! * Every call that was read is answered exactly once, unless the stream breaks. Then the outcome
//!   of all unanswered calls is unknown, as with unary calls.
//! * At most [`OUTSTANDING_MAX`] calls are in progress: received, but not yet answered. At the
//!   limit, the node stops reading, and HTTP/2 flow control slows the client down. Ranges and
//!   transactions count as several calls.
//! * At most [`STREAMS_MAX`] streams are open. Further streams are rejected immediately.
//! * If the driver's queue is full, the stream waits instead of answering "overloaded", because the
//!   stream's own calls are what fills the queue.
//!
//! Concurrent calls on a stream have no defined order: two writes to the same key can be applied in
//! either order, like two concurrent unary calls.

use parking_lot::Mutex;
use std::collections::VecDeque;
use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use tokio::sync::OwnedSemaphorePermit;
use tokio::task::AbortHandle;
use tokio::time::Instant;
use tokio_stream::Stream;
use tonic::{Status, Streaming};

use super::DriverHandle;
use super::forward::Forwarder;
use super::validate::is_read;
use crate::node::metrics::requests::Arrival;
use crate::node::reply::{
    PendingRequest, Reply, ReplyTo, RequestKind, STOPPING, not_applied, unknown_outcome,
};
use crate::proto::{
    OpenSessionRequest, Reason, Request, SessionRequest, SessionResponse, request, session_request,
    session_response,
};

/// The maximum number of unanswered calls on a stream.
const OUTSTANDING_MAX: usize = 1024;
/// The weight of a range or transaction in the limit on outstanding calls. These calls weigh more
/// because their answers can be large.
const LARGE_CALL: usize = 64;
/// The maximum number of open streams on a node.
pub(super) const STREAMS_MAX: usize = 256;

/// The answers to be sent on a stream, and the number of unanswered calls.
struct Outbox {
    driver: DriverHandle,
    forwarder: Forwarder,
    state: Mutex<OutboxState>,
}

#[derive(Default)]
struct OutboxState {
    /// The answers, each with the weight of its call.
    answers: VecDeque<(usize, SessionResponse)>,
    /// The total weight of the calls that were read but whose answers the transport has not yet
    /// taken.
    outstanding: usize,
    /// Whether the client has sent its last call.
    finished: bool,
    /// Wakes the transport, which waits for an answer.
    transport: Option<Waker>,
    /// Wakes the reading task, which waits until it may read another call.
    reader: Option<Waker>,
}

impl OutboxState {
    /// Wakes the transport, because an answer is ready or the stream may have ended.
    fn changed(&mut self) {
        if let Some(transport) = self.transport.take() {
            transport.wake();
        }
    }

    /// Checks whether another call may be read. If not, wakes `context` once there is capacity.
    fn poll_capacity(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if self.outstanding < OUTSTANDING_MAX {
            return Poll::Ready(());
        }
        self.reader = Some(context.waker().clone());
        Poll::Pending
    }

    /// Returns the next answer, or `None` once all calls are answered and no more will come.
    fn poll_answer(&mut self, context: &mut Context<'_>) -> Poll<Option<SessionResponse>> {
        if let Some((weight, answer)) = self.answers.pop_front() {
            self.outstanding -= weight;
            // The task that reads calls may be waiting for this capacity.
            if let Some(reader) = self.reader.take() {
                reader.wake();
            }
            return Poll::Ready(Some(answer));
        }
        if self.finished && self.outstanding == 0 {
            return Poll::Ready(None);
        }
        self.transport = Some(context.waker().clone());
        Poll::Pending
    }
}

impl Outbox {
    /// Records the metrics of a call, and queues its answer for the transport.
    fn push(&self, (id, weight, arrival): (u64, usize, Arrival), answer: session_response::Answer) {
        match &answer {
            session_response::Answer::Execute(answer) => {
                self.driver.metrics.record(arrival, answer)
            }
            session_response::Answer::OpenSession(answer) => {
                self.driver.metrics.record(arrival, answer)
            }
        }
        let mut state = self.state.lock();
        state.answers.push_back((weight, SessionResponse { id, answer: Some(answer) }));
        state.changed();
    }
}

/// The answers of one stream. The transport drops this value when the client disconnects, which
/// also stops the reading task.
pub(crate) struct SessionStream {
    outbox: Arc<Outbox>,
    reader: AbortHandle,
    _place: OwnedSemaphorePermit,
}

impl Drop for SessionStream {
    fn drop(&mut self) {
        self.reader.abort();
    }
}

impl Stream for SessionStream {
    type Item = Result<SessionResponse, Status>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.outbox.state.lock().poll_answer(context).map(|answer| answer.map(Ok))
    }
}

/// Starts to answer the calls on a stream. Fails if too many streams are open.
pub(super) fn serve(
    driver: DriverHandle,
    forwarder: Forwarder,
    calls: Streaming<SessionRequest>,
) -> Result<SessionStream, Status> {
    let full = |_| Status::resource_exhausted("too many session streams are open");
    let place = Arc::clone(&driver.streams).try_acquire_owned().map_err(full)?;
    let outbox = Arc::new(Outbox { driver, forwarder, state: Mutex::default() });
    let reader = tokio::spawn(read(Arc::clone(&outbox), calls)).abort_handle();
    Ok(SessionStream { outbox, reader, _place: place })
}

/// Reads calls until the client ends the stream or disconnects.
async fn read(outbox: Arc<Outbox>, mut calls: Streaming<SessionRequest>) {
    loop {
        poll_fn(|context| outbox.state.lock().poll_capacity(context)).await;
        let Ok(Some(call)) = calls.message().await else { break };
        let weight = if has_large_answer(&call) { LARGE_CALL } else { 1 };
        outbox.state.lock().outstanding += weight;
        start_call(&outbox, call, weight).await;
    }
    let mut state = outbox.state.lock();
    state.finished = true;
    state.changed();
}

fn has_large_answer(call: &SessionRequest) -> bool {
    let Some(session_request::Call::Execute(request)) = &call.call else { return false };
    let operation = request.operation.as_ref();
    matches!(operation, Some(request::Operation::Range(_) | request::Operation::Transaction(_)))
}

/// Passes a call to the driver, or answers it directly. `weight` is how many calls it counts as.
async fn start_call(
    outbox: &Arc<Outbox>,
    SessionRequest { id, call }: SessionRequest,
    weight: usize,
) {
    let arrival = outbox.driver.metrics.arrive(matches!(
        &call,
        Some(session_request::Call::Execute(request)) if request.operation.as_ref().is_some_and(is_read)
    ));

    let (checked, deadline, kind) = match call {
        Some(session_request::Call::Execute(request)) => {
            let deadline = super::deadline(request.deadline_ms);
            let to_forward = request.forward.then(|| Box::new(request.clone()));
            (super::validate::request_kind(request), deadline, CallKind::Execute(to_forward))
        }
        Some(session_request::Call::OpenSession(request)) => {
            let deadline = super::deadline(request.deadline_ms);
            let to_forward = request.forward.then_some(request);
            (Ok(RequestKind::open_session()), deadline, CallKind::OpenSession(to_forward))
        }
        None => {
            let error =
                not_applied(Reason::Malformed, "the call is empty or of an unsupported kind");
            (Err(error), Instant::now(), CallKind::Execute(None))
        }
    };

    let call = UnansweredCall {
        outbox: Arc::clone(outbox),
        id,
        weight,
        arrival,
        deadline,
        kind: Some(kind),
    };

    match checked {
        Ok(kind) => {
            let queue = outbox.driver.queue_for(&kind);
            let request = PendingRequest { kind, deadline, reply: ReplyTo::Stream(call) };
            if let Err(refused) = queue.send(request).await {
                refused.0.reply.send(outbox.driver.refuse(not_applied(Reason::Stopping, STOPPING)));
            }
        }
        Err(error) => call.answer(outbox.driver.refuse(error)),
    }
}

/// A call awaiting its answer. If it is dropped unanswered, the client gets an error.
pub(crate) struct UnansweredCall {
    outbox: Arc<Outbox>,
    id: u64,
    /// The weight of this call in the limit on outstanding calls.
    weight: usize,
    arrival: Arrival,
    deadline: Instant,
    /// The kind of the call, or `None` once it is answered.
    kind: Option<CallKind>,
}

/// The kind of a call, with a copy of the request if it may be forwarded to the leader.
enum CallKind {
    Execute(Option<Box<Request>>),
    OpenSession(Option<OpenSessionRequest>),
}

impl fmt::Debug for UnansweredCall {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "UnansweredCall({})", self.id)
    }
}

impl Drop for UnansweredCall {
    fn drop(&mut self) {
        // The driver has stopped. The outcome is unknown, because it may already have proposed the
        // call.
        if self.kind.is_some() {
            self.send_reply(self.outbox.driver.refuse(unknown_outcome(Reason::Stopping, STOPPING)));
        }
    }
}

impl UnansweredCall {
    /// Answers the call. If this node is not the leader and forwarding is allowed, the leader's
    /// answer is sent instead.
    pub(crate) fn answer(mut self, reply: Reply) {
        self.send_reply(reply);
    }

    // Each forwarded call gets a task, because the driver must not wait. The limit on outstanding
    // calls also limits the number of tasks.
    /// Puts the answer to this call into the outbox. Does nothing if the call was already answered.
    ///
    /// A call that may be forwarded has kept its request. If `reply` names another leader, a task
    /// forwards that request, and answers the call with the result.
    fn send_reply(&mut self, reply: Reply) {
        use session_response::Answer;
        let Some(kind) = self.kind.take() else { return };
        let call = (self.id, self.weight, self.arrival);
        let node = self.outbox.driver.id;
        let deadline = self.deadline;

        match (kind, reply.other_leader()) {
            (CallKind::Execute(Some(request)), Some(leader)) => {
                let outbox = Arc::clone(&self.outbox);
                let local = reply.into_response(node);
                tokio::spawn(async move {
                    let remote = outbox.forwarder.execute(leader, *request, deadline, local);
                    outbox.push(call, Answer::Execute(remote.await));
                });
            }
            (CallKind::OpenSession(Some(request)), Some(leader)) => {
                let outbox = Arc::clone(&self.outbox);
                let local = reply.into_session(node);
                tokio::spawn(async move {
                    let remote = outbox.forwarder.open_session(leader, request, deadline, local);
                    outbox.push(call, Answer::OpenSession(remote.await));
                });
            }
            (CallKind::Execute(_), _) => {
                self.outbox.push(call, Answer::Execute(reply.into_response(node)));
            }
            (CallKind::OpenSession(_), _) => {
                self.outbox.push(call, Answer::OpenSession(reply.into_session(node)));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    #[test]
    fn no_more_is_read_than_the_other_side_takes() {
        let mut state = OutboxState::default();
        let mut context = Context::from_waker(Waker::noop());
        for id in 0..OUTSTANDING_MAX as u64 {
            assert!(state.poll_capacity(&mut context).is_ready());
            state.outstanding += 1;
            state.answers.push_back((1, SessionResponse { id, answer: None }));
        }

        assert!(
            state.poll_capacity(&mut context).is_pending(),
            "answered, but nobody took the answers"
        );

        assert!(state.poll_answer(&mut context).is_ready());
        assert!(
            state.poll_capacity(&mut context).is_ready(),
            "taking one answer makes room for one call"
        );
    }

    #[test]
    fn only_ranges_and_transactions_have_large_answers() {
        let is_large = |operation| {
            let request = Request { operation: Some(operation), ..Request::default() };
            let call = Some(session_request::Call::Execute(request));
            has_large_answer(&SessionRequest { id: 1, call })
        };

        assert!(is_large(request::Operation::Range(Default::default())));
        assert!(is_large(request::Operation::Transaction(Default::default())));
        assert!(!is_large(request::Operation::Write(Default::default())));
        assert!(!has_large_answer(&SessionRequest::default()));
    }

    #[test]
    fn a_stream_ends_when_the_last_call_was_answered() {
        let mut state = OutboxState { finished: true, outstanding: 1, ..OutboxState::default() };
        let mut context = Context::from_waker(Waker::noop());
        assert!(state.poll_answer(&mut context).is_pending(), "one call is not answered yet");
        state.answers.push_back((1, SessionResponse::default()));
        assert_matches!(state.poll_answer(&mut context), Poll::Ready(Some(_)));
        assert_matches!(state.poll_answer(&mut context), Poll::Ready(None));
    }
}
