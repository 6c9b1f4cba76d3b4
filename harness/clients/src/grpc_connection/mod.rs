//! The connections of the gRPC clients of `reference` and `etcd`.
//!
//! The calls of clients and probes go directly over HTTP/2, because tonic's channel costs as much processor time for
//! each call as the server needs to answer it. Streams and rare calls use tonic. `late_pong` saves packets to etcd.

mod late_pong;
#[cfg(test)]
mod tests;

use bytes::{BufMut, Bytes};
use h2::Reason;
use h2::client::{Builder, ResponseFuture, SendRequest};
use late_pong::LatePong;
use prost::Message;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::sync::Arc;
use systems::Connector;
use tokio::sync::Mutex;
use tonic::codegen::http::header::{CONTENT_TYPE, HeaderValue, TE};
use tonic::codegen::http::uri::{PathAndQuery, Uri};
use tonic::codegen::http::{Method, Request};
use tonic::{Code, Status};

/// The size of the largest answer, which holds all keys of a store.
pub(crate) const ANSWER_LIMIT_BYTES: usize = 256 << 20;
/// How much a server may send before it has to wait.
const WINDOW_BYTES: u32 = 4 << 20;
/// The first byte of a frame. The length of its message follows.
const UNCOMPRESSED: u8 = 0;

/// A connection for calls with one request and one answer. Clones share it.
///
/// It opens with the first call, and again if it has closed since the last one. A call is never sent twice. There is no
/// timeout and no keepalive, so callers limit each call, and drop the connection after an error.
#[derive(Clone, Debug)]
pub struct UnaryConnection {
    connector: Connector,
    address: SocketAddr,
    origin: Uri,
    sender: Arc<Mutex<Option<SendRequest<Bytes>>>>,
}

/// Returns the scheme and the host of requests. etcd takes the user from a client's certificate only with `https`.
pub(crate) fn origin(connector: &Connector, address: SocketAddr) -> Uri {
    let scheme = if connector.has_tls() { "https" } else { "http" };
    let origin = format!("{scheme}://{}", connector.host(address));
    origin.parse().expect("an address or a DNS name is a valid authority")
}

impl UnaryConnection {
    pub fn new(connector: Connector, address: SocketAddr) -> Self {
        Self { origin: origin(&connector, address), connector, address, sender: Arc::default() }
    }

    /// Calls the method at `path`. A failure of the connection is reported as `Unavailable`.
    pub async fn call<B: Message + Default>(
        &self,
        path: &'static str,
        request: tonic::Request<impl Message>,
    ) -> Result<B, Status> {
        let (metadata, _, message) = request.into_parts();
        let mut uri = self.origin.clone().into_parts();
        uri.path_and_query = Some(PathAndQuery::from_static(path));
        let mut head = Request::new(());
        *head.method_mut() = Method::POST;
        *head.uri_mut() = Uri::from_parts(uri).expect("the origin has a scheme and a host");
        *head.headers_mut() = metadata.into_headers();
        head.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
        head.headers_mut().insert(TE, HeaderValue::from_static("trailers"));
        let response = self.send(head, frame(&message)?).await?;
        let message = receive(response).await?;
        B::decode(message).map_err(|error| Status::internal(error.to_string()))
    }

    /// Queues the headers and the body together, so that they leave in one packet.
    async fn send(&self, head: Request<()>, body: Bytes) -> Result<ResponseFuture, Status> {
        let mut kept = self.sender.lock().await;
        let is_open = match &mut *kept {
            Some(sender) => poll_fn(|context| sender.poll_ready(context)).await.is_ok(),
            None => false,
        };
        let sender = match &mut *kept {
            Some(sender) if is_open => sender,
            closed => closed.insert(self.open().await?),
        };
        let (response, mut stream) = sender.send_request(head, false).map_err(unanswered)?;
        stream.send_data(body, true).map_err(broken)?;
        Ok(response)
    }

    async fn open(&self) -> Result<SendRequest<Bytes>, Status> {
        let socket = self.connector.connect(self.address).await.map_err(broken)?;
        let (reader, writer) = tokio::io::split(socket);
        let (sender, connection) = Builder::new()
            .enable_push(false)
            .initial_window_size(WINDOW_BYTES)
            .initial_connection_window_size(WINDOW_BYTES)
            .handshake(tokio::io::join(reader, LatePong::new(writer)))
            .await
            .map_err(broken)?;
        // The task ends when the last clone and the last call are dropped.
        tokio::spawn(connection);
        Ok(sender)
    }
}

fn broken(error: impl ToString) -> Status {
    Status::unavailable(error.to_string())
}

/// Returns whether an error before the headers of the answer proves that the server has not processed the call.
///
/// A server has not processed a refused stream, nor one above the last stream of its GOAWAY (RFC 9113, 8.7). h2 gives
/// an orderly GOAWAY only to such streams.
pub(crate) fn is_unprocessed(error: &h2::Error) -> bool {
    let harmless = if error.is_go_away() { Reason::NO_ERROR } else { Reason::REFUSED_STREAM };
    error.is_remote() && error.reason() == Some(harmless)
}

/// The source of a status for a call that the server has not processed. No status that a server sends has a source.
#[derive(Debug, thiserror::Error)]
#[error("the server did not accept the request")]
pub(crate) struct Unprocessed;

/// Converts an error before the headers of the answer.
fn unanswered(error: h2::Error) -> Status {
    let mut status = broken(&error);
    if is_unprocessed(&error) {
        status.set_source(Arc::new(Unprocessed));
    }
    status
}

fn frame(message: &impl Message) -> Result<Bytes, Status> {
    let length = message.encoded_len();
    let mut frame = Vec::with_capacity(1 + size_of::<u32>() + length);
    frame.put_u8(UNCOMPRESSED);
    frame.put_u32(length.try_into().map_err(|_| Status::out_of_range("the request is too large"))?);
    message.encode(&mut frame).expect("a vector grows as needed");
    Ok(frame.into())
}

/// Returns the only message of an answer, if the server has ended the call with the status `Ok`.
async fn receive(response: ResponseFuture) -> Result<Bytes, Status> {
    let (head, mut stream) = response.await.map_err(unanswered)?.into_parts();
    let mut body = Vec::new();
    while let Some(chunk) = stream.data().await {
        let chunk = chunk.map_err(broken)?;
        stream.flow_control().release_capacity(chunk.len()).map_err(broken)?;
        body.extend_from_slice(&chunk);
        if body.len() > ANSWER_LIMIT_BYTES {
            return Err(Status::out_of_range("the answer is too large"));
        }
    }

    // An answer without a message may have its status in the headers.
    let trailers = stream.trailers().await.map_err(broken)?.unwrap_or(head.headers);
    match Status::from_header_map(&trailers) {
        Some(status) if status.code() == Code::Ok => {}
        Some(status) => return Err(status),
        None => {
            let why = format!("the answer has no status of gRPC; that of HTTP is {}", head.status);
            return Err(Status::unknown(why));
        }
    }

    let body = Bytes::from(body);
    // A message begins with one byte that says whether it is compressed, and four bytes of length.
    match body.split_first_chunk::<5>() {
        Some((&[UNCOMPRESSED, ref length @ ..], message))
            if u32::from_be_bytes(*length) as usize == message.len() =>
        {
            Ok(body.slice_ref(message))
        }
        _ => Err(Status::internal("the answer is not one uncompressed message")),
    }
}
