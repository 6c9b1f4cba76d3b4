//! Serves `Kv.Execute`, the call that carries almost all requests, without tonic's generated code.
//!
//! tonic treats a unary call as two streams of one message each. That costs more than Raft and the
//! state machine together. In gRPC, the body of a unary request or response is one message after a
//! prefix: a byte that says whether the message is compressed, and four bytes of length. The status
//! follows the response as a trailer.

use std::convert::Infallible;
use std::sync::Arc;

use bytes::{BufMut, Bytes};
use http_body_util::{BodyExt, StreamBody};
use hyper::HeaderMap;
use hyper::body::{Frame, Incoming};
use hyper::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use prost::Message;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http;

use super::client::ClientService;
use crate::node::config::REQUEST_MAX;
use crate::proto::{Request, Response};

const PREFIX_SIZE: usize = 5;
const UNCOMPRESSED: u8 = 0;
const GRPC_ENCODING: HeaderName = HeaderName::from_static("grpc-encoding");
const GRPC_STATUS: HeaderName = HeaderName::from_static("grpc-status");

/// Checks whether a call is for [`execute`]. Calls that name a compression are left to tonic.
pub(super) fn is_execute(call: &http::Request<Incoming>) -> bool {
    call.uri().path() == "/cluster.v1.Kv/Execute" && !call.headers().contains_key(GRPC_ENCODING)
}

/// Receives a request, executes it and returns the response.
pub(super) async fn execute(
    service: Arc<ClientService>,
    body: Incoming,
) -> Result<http::Response<Body>, Infallible> {
    let request = match receive(body).await {
        Ok(request) => request,
        Err(status) => return Ok(status.into_http()),
    };
    Ok(respond(&service.answer(request).await))
}

/// Reads a body to its end, and decodes its only message.
async fn receive(mut body: Incoming) -> Result<Request, Status> {
    let not_one_message = || Status::internal("the request is not one uncompressed message");
    let mut bytes = Vec::new();
    let mut size = None;

    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| Status::from_error(error.into()))?;
        let Some(data) = frame.data_ref() else { continue };
        bytes.extend_from_slice(data);

        // gRPC puts a flag for compression and the length before each message.
        let Some(&[flag, ref length @ ..]) = bytes.first_chunk::<PREFIX_SIZE>() else { continue };
        let length = u32::from_be_bytes(*length) as usize;
        if length > REQUEST_MAX {
            let message = format!("the request has {length} bytes; the limit is {REQUEST_MAX}");
            return Err(Status::out_of_range(message));
        }
        if flag != UNCOMPRESSED || bytes.len() > PREFIX_SIZE + length {
            return Err(not_one_message());
        }
        size = Some(PREFIX_SIZE + length);
    }

    if size != Some(bytes.len()) {
        return Err(not_one_message());
    }
    let message = Bytes::from(bytes).slice(PREFIX_SIZE..);
    Request::decode(message).map_err(|error| Status::internal(error.to_string()))
}

/// Encodes a response with the gRPC status "OK". An error of the store is part of the message.
fn respond(response: &Response) -> http::Response<Body> {
    let length = response.encoded_len();
    let mut bytes = Vec::with_capacity(PREFIX_SIZE + length);
    bytes.put_u8(UNCOMPRESSED);
    bytes.put_u32(length as u32);
    // Encoding into a vector cannot fail.
    response.encode(&mut bytes).ok();
    let trailers = HeaderMap::from_iter([(GRPC_STATUS, HeaderValue::from_static("0"))]);
    let frames = [Frame::data(Bytes::from(bytes)), Frame::trailers(trailers)];
    let body = StreamBody::new(tokio_stream::iter(frames.map(Ok::<_, Status>)));
    let mut response = http::Response::new(Body::new(body));
    response.headers_mut().insert(CONTENT_TYPE, tonic::metadata::GRPC_CONTENT_TYPE);
    response
}
