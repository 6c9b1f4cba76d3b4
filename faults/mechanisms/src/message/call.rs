//! Forwards one gRPC call between two nodes. The request and the reply are forwarded concurrently.
//! The call ends with the reply, or earlier if a connection is lost or the whole request is dropped
//! on purpose.

use super::calls::WatchedCall;
use super::http2::{self, CallFailure};
use super::relay_link::RelayLink;
use super::replies;
use super::requests::{RequestEnd, Requests};
use bytes::Bytes;
use h2::client::SendRequest;
use h2::server::SendResponse;
use h2::{Reason, RecvStream};
use http::Request;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;

/// Forwards a call to the target node, and the reply back to the caller.
///
/// If a connection was lost, returns the unanswered call. Dropping it would reset the call, but without a relay the
/// caller would see its connection close.
pub(super) async fn forward_call(
    relay: Arc<RelayLink>,
    sender: SendRequest<Bytes>,
    request: Request<RecvStream>,
    mut respond: SendResponse<Bytes>,
) -> Option<SendResponse<Bytes>> {
    match pass_on(&relay, sender, request, &mut respond).await {
        Ok(RequestEnd::Sent) => {}
        Ok(RequestEnd::Dropped) => {
            if !replies::gives_up(&relay, poll_fn(|context| respond.poll_reset(context))).await {
                respond.send_reset(Reason::CANCEL);
            }
        }
        Err(CallFailure::Reset(reason)) => respond.send_reset(reason),
        Err(CallFailure::Gone) => return Some(respond),
    }
    None
}

/// Opens the call at the target, and forwards the request and the reply until the call ends.
async fn pass_on(
    relay: &Arc<RelayLink>,
    sender: SendRequest<Bytes>,
    request: Request<RecvStream>,
    respond: &mut SendResponse<Bytes>,
) -> Result<RequestEnd, CallFailure> {
    let (head, body) = request.into_parts();
    let head = Arc::new(head);
    let opened = tokio::select! {
        biased;
        opened = http2::open(sender.clone(), &head, body.is_end_stream()) => opened,
        caller_reset = poll_fn(|context| respond.poll_reset(context)) => {
            // The caller has given up, so nothing is left to forward.
            return match caller_reset {
                Ok(_) => Ok(RequestEnd::Sent),
                Err(error) => Err(error.into()),
            };
        }
    };

    // If the target accepts no more calls, it has not processed this one. Report that as `REFUSED_STREAM`.
    let refused = |failure| match failure {
        CallFailure::Gone => CallFailure::Reset(Reason::REFUSED_STREAM),
        reset @ CallFailure::Reset(_) => reset,
    };
    let (response, to_target) = opened.map_err(refused)?;

    let path = head.uri.path();
    let watched =
        relay.rules.watch.get().and_then(|watch| WatchedCall::new(watch, relay.link, path));
    let watched = watched.as_ref();
    let mut requests =
        Requests::new(watched, Arc::clone(relay), Arc::clone(&head), sender, body, to_target);
    let mut request = pin!(requests.pass_on());
    let mut reply = pin!(replies::pass_on(relay, path, watched, response, respond));

    let mut is_request_open = true;
    loop {
        tokio::select! {
            biased;
            replied = &mut reply => return replied,
            request_end = &mut request, if is_request_open => match request_end {
                Ok(RequestEnd::Dropped) => return Ok(RequestEnd::Dropped),
                Err(CallFailure::Gone) => return Err(CallFailure::Gone),
                // If the request was reset, the reply decides how the call ends: it was either reset too, or has
                // already arrived.
                Ok(RequestEnd::Sent) | Err(CallFailure::Reset(_)) => is_request_open = false,
            },
        }
    }
}
