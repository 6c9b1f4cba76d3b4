//! Forwards replies from the target to the caller. A reply may begin late, and its messages may be lost.

use super::calls::WatchedCall;
use super::frame::{Framer, Piece, is_grpc};
use super::http2::{self, CallFailure};
use super::relay_link::RelayLink;
use super::requests::RequestEnd;
use bytes::Bytes;
use h2::client::ResponseFuture;
use h2::server::SendResponse;
use h2::{Reason, RecvStream, SendStream};
use http::{HeaderMap, Response};
use std::future::{Future, poll_fn};
use std::time::Duration;

/// How long a caller waits for a lost reply if it has no time limit of its own.
const LOST_REPLY_LIMIT: Duration = Duration::from_secs(30);

/// Forwards the reply until it ends. If the reply is dropped, waits until the caller gives up.
pub(super) async fn pass_on(
    relay: &RelayLink,
    path: &str,
    watched: Option<&WatchedCall<'_>>,
    response: ResponseFuture,
    respond: &mut SendResponse<Bytes>,
) -> Result<RequestEnd, CallFailure> {
    let response = async {
        let response = response.await?;
        if is_grpc(response.headers()) {
            relay.delay_reply().await;
        } else {
            relay.note_untouched("HTTP/2 without gRPC");
        }
        Ok::<_, CallFailure>(response)
    };
    let response = tokio::select! {
        biased;
        response = response => response?,
        reason = poll_fn(|context| respond.poll_reset(context)) => return Err(reset_reason(reason)),
    };

    let (head, body) = response.into_parts();
    let framer = Framer::of(&head.headers);
    let mut reply = Reply { path, watched, framer, arrived: 0, lost: 0 };
    reply.show_status(relay, &head.headers);

    let has_no_body = body.is_end_stream();
    let mut to_caller = respond.send_response(Response::from_parts(head, ()), has_no_body)?;
    if has_no_body {
        return Ok(RequestEnd::Sent);
    }

    let outcome = reply.pump(relay, body, &mut to_caller).await;
    if let Err(CallFailure::Reset(reason)) = &outcome {
        to_caller.send_reset(*reason);
    }
    if matches!(outcome, Ok(RequestEnd::Dropped)) {
        if !gives_up(relay, poll_fn(|context| to_caller.poll_reset(context))).await {
            to_caller.send_reset(Reason::CANCEL);
        }
        // The call is over. `Dropped` would make `forward_call` wait for the caller again.
        return Ok(RequestEnd::Sent);
    }
    outcome
}

/// Lets the caller of a lost call wait. Returns whether it gave up (`reset`) by itself. The wait ends with the fault,
/// because the recovery limit of the system counts from the heal.
pub(super) async fn gives_up(relay: &RelayLink, reset: impl Future) -> bool {
    tokio::select! {
        _ = reset => true,
        () = relay.wait_during_rule(LOST_REPLY_LIMIT) => false,
    }
}

fn reset_reason(reason: Result<Reason, h2::Error>) -> CallFailure {
    reason.map_or_else(CallFailure::from, CallFailure::Reset)
}

struct Reply<'a> {
    path: &'a str,
    watched: Option<&'a WatchedCall<'a>>,
    framer: Framer,
    arrived: u64,
    lost: u64,
}

impl Reply<'_> {
    /// Forwards the reply's messages and trailers to the caller, except for the messages that the
    /// rule drops. If it drops all of them, returns `Dropped` and leaves the stream open.
    async fn pump(
        &mut self,
        relay: &RelayLink,
        mut body: RecvStream,
        to: &mut SendStream<Bytes>,
    ) -> Result<RequestEnd, CallFailure> {
        while let Some(data) = unless_reset(to, http2::next(&mut body)).await? {
            self.framer.push(&data);
            while let Some(piece) = self.framer.next() {
                let is_lost = piece.message().is_some() && self.loses(relay);
                if let Some(watched) = self.watched {
                    watched.note_answer(piece.message(), is_lost);
                }
                match piece {
                    _ if is_lost => {
                        if relay.rules.keeps_grpc_promises {
                            return unless_reset(to, relay.lose_call(self.arrived == 1)).await;
                        }
                    }
                    Piece::Message(bytes) | Piece::Part(bytes) => http2::send(to, bytes).await?,
                }
            }
        }

        if self.lost > 0 && self.lost == self.arrived {
            // Send nothing, because trailers without a message would still be a reply.
            return Ok(RequestEnd::Dropped);
        }

        http2::send(to, self.framer.rest()).await?;
        match body.trailers().await? {
            Some(trailers) => {
                self.show_status(relay, &trailers);
                to.send_trailers(trailers)?;
            }
            None => to.send_data(Bytes::new(), true)?,
        }
        Ok(RequestEnd::Sent)
    }

    /// Shows headers or trailers to the watch. A call that fails at once has its status in the headers.
    fn show_status(&self, relay: &RelayLink, headers: &HeaderMap) {
        if let Some(watch) = relay.rules.watch.get() {
            watch.note_status(relay.link.to, self.path, headers);
        }
        if let Some(watched) = self.watched
            && headers.get("grpc-status").is_some_and(|status| status == "0")
        {
            watched.note_clean_end();
        }
    }

    /// Counts a message of the reply, and returns whether it is dropped.
    fn loses(&mut self, relay: &RelayLink) -> bool {
        self.arrived += 1;
        let number = relay.next_reply_number();
        let loses = relay.rules.of(relay.link).is_some_and(|a| a.loses_reply(relay.link, number));
        self.lost += u64::from(loses);
        loses
    }
}

/// Waits for the next data, unless the caller gives up first.
async fn unless_reset<T>(
    to: &mut SendStream<Bytes>,
    next: impl Future<Output = Result<T, CallFailure>>,
) -> Result<T, CallFailure> {
    tokio::select! {
        biased;
        next = next => next,
        reason = poll_fn(|context| to.poll_reset(context)) => Err(reset_reason(reason)),
    }
}
