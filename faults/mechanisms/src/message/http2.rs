//! HTTP/2 helpers shared by requests and replies.

use super::frame::{Framer, Piece};
use bytes::Bytes;
use h2::client::{ResponseFuture, SendRequest};
use h2::{Reason, RecvStream, SendStream};
use http::Request;
use http::request::Parts;
use std::future::poll_fn;

/// Why a call cannot continue.
#[derive(Debug)]
pub(super) enum CallFailure {
    /// One side reset the stream.
    Reset(Reason),
    /// The connection was lost, along with all its calls.
    Gone,
}

impl From<h2::Error> for CallFailure {
    fn from(error: h2::Error) -> Self {
        if error.is_io() || error.is_go_away() {
            return Self::Gone;
        }
        Self::Reset(error.reason().unwrap_or(Reason::CANCEL))
    }
}

/// Opens a new call with the headers of another call.
pub(super) async fn open(
    sender: SendRequest<Bytes>,
    head: &Parts,
    ended: bool,
) -> Result<(ResponseFuture, SendStream<Bytes>), CallFailure> {
    let mut sender = sender.ready().await?;
    Ok(sender.send_request(Request::from_parts(head.clone(), ()), ended)?)
}

/// Sends bytes as fast as the receiver's flow control allows.
pub(super) async fn send(to: &mut SendStream<Bytes>, mut bytes: Bytes) -> Result<(), CallFailure> {
    while !bytes.is_empty() {
        to.reserve_capacity(bytes.len());
        while to.capacity() == 0 {
            match poll_fn(|context| to.poll_capacity(context)).await {
                Some(more) => drop(more?),
                None => return Err(closed(to).await),
            }
        }
        let now = bytes.split_to(to.capacity().min(bytes.len()));
        to.send_data(now, /* end_of_stream */ false)?;
    }
    Ok(())
}

/// Returns the reason why no more bytes can be sent.
async fn closed(to: &mut SendStream<Bytes>) -> CallFailure {
    poll_fn(|context| to.poll_reset(context))
        .await
        .map_or_else(CallFailure::from, CallFailure::Reset)
}

/// Reads the next chunk of a stream and releases its flow control capacity. Returns `None` at the end of the stream.
pub(super) async fn next(from: &mut RecvStream) -> Result<Option<Bytes>, CallFailure> {
    let Some(data) = from.data().await else { return Ok(None) };
    let data = data?;
    from.flow_control().release_capacity(data.len())?;
    Ok(Some(data))
}

/// Makes a unary call, and returns the message of the reply if it has one.
/// Runs `sent` once the whole request has been sent, before it waits for the reply.
pub(super) async fn call(
    sender: SendRequest<Bytes>,
    head: &Parts,
    message: Bytes,
    sent: impl FnOnce(),
) -> Result<Option<Bytes>, CallFailure> {
    let (response, mut to) = open(sender, head, /* end_of_stream */ false).await?;
    send(&mut to, message).await?;
    to.send_data(Bytes::new(), /* end_of_stream */ true)?;
    sent();
    let (head, mut body) = response.await?.into_parts();
    let mut framer = Framer::of(&head.headers);
    let mut answer = None;
    while let Some(data) = next(&mut body).await? {
        framer.push(&data);
        while let Some(piece) = framer.next() {
            if let Piece::Message(message) = piece {
                answer = Some(message);
            }
        }
    }
    Ok(answer)
}
