//! Unary calls of gRPC. The rest of the client sees their messages as JSON.
//!
//! `protos` reads the user's files, `json` converts messages, and `fields` checks the names that a system file uses.
//!
//! A call goes directly over HTTP/2. A gRPC library makes up statuses such as `UNAVAILABLE` when a connection breaks,
//! and a file may list that status as a refusal. Here, every status comes from the server.

pub(super) mod fields;
mod json;
mod protos;

pub(super) use protos::{KEYS, Protos};

use super::super::routing::ANSWER_LIMIT_BYTES;
use super::response::{Answer, TOO_LONG};
use bytes::Bytes;
use h2::client::SendRequest;
use hyper::{HeaderMap, Request};
use percent_encoding::percent_decode;
use prost_reflect::{MessageDescriptor, MethodDescriptor};

/// An encoded call. It travels as an extension of a request, which keeps the JSON as its body for proofs.
#[derive(Clone)]
pub(super) struct EncodedCall {
    frame: Bytes,
    output: MessageDescriptor,
}

impl EncodedCall {
    pub(super) fn new(method: &MethodDescriptor, body: &str) -> Result<Self, String> {
        let fields = serde_json::from_str(body).map_err(|error| error.to_string())?;
        let message = json::encode(&method.input(), &fields)?;
        let length = u32::try_from(message.len()).map_err(|_| TOO_LONG)?;
        let frame = [&[UNCOMPRESSED][..], &length.to_be_bytes(), &message].concat();
        Ok(Self { frame: frame.into(), output: method.output() })
    }
}

/// The first byte of a frame. The length of its message follows.
const UNCOMPRESSED: u8 = 0;

/// Makes a call once. `origin` is the scheme and the host. After an error, the outcome is unknown.
pub(super) async fn call(
    sender: &mut SendRequest<Bytes>,
    origin: &str,
    request: Request<String>,
) -> Result<Answer, String> {
    let mut request = request.map(drop);
    let call: EncodedCall = request.extensions_mut().remove().ok_or("the call has no message")?;
    let uri = format!("{origin}{}", request.uri());
    *request.uri_mut() = uri.parse().map_err(|_| "no valid host")?;
    let broken = |error: h2::Error| error.to_string();
    let (response, mut stream) = sender.send_request(request, false).map_err(broken)?;
    stream.send_data(call.frame, true).map_err(broken)?;
    let (head, mut stream) = response.await.map_err(broken)?.into_parts();
    let mut body = Vec::new();
    while let Some(chunk) = stream.data().await {
        let chunk = chunk.map_err(broken)?;
        stream.flow_control().release_capacity(chunk.len()).map_err(broken)?;
        body.extend_from_slice(&chunk);
        if body.len() > ANSWER_LIMIT_BYTES {
            return Err(TOO_LONG.to_owned());
        }
    }
    // An answer without a message may have its status in the headers.
    let mut metadata = head.headers;
    metadata.extend(stream.trailers().await.map_err(broken)?.unwrap_or_default());
    let status = metadata.get("grpc-status").and_then(|code| code.to_str().ok()?.parse().ok());
    match status {
        Some(Answer::GRPC_OK) => success(&call.output, &body, metadata),
        Some(status) if Answer::grpc_name(status).is_some() => Ok(failure(status, metadata)),
        _ => Err(format!("the answer has no status of gRPC; that of HTTP is {}", head.status)),
    }
}

fn success(output: &MessageDescriptor, body: &[u8], headers: HeaderMap) -> Result<Answer, String> {
    let message = only_message(body).ok_or("the answer is not one uncompressed message")?;
    let json = json::decode(output, message)?;
    let text = Some(json.to_string());
    let status = Answer::GRPC_OK;
    Ok(Answer { status, headers, text, json: Some(json), is_whole: true, location: None })
}

fn failure(status: u16, headers: HeaderMap) -> Answer {
    let encoded = headers.get("grpc-message").map(|text| text.as_bytes()).unwrap_or_default();
    let text = Some(percent_decode(encoded).decode_utf8_lossy().into_owned());
    Answer { status, headers, text, json: None, is_whole: true, location: None }
}

fn only_message(body: &[u8]) -> Option<&[u8]> {
    let (length, message) = body.strip_prefix(&[UNCOMPRESSED])?.split_first_chunk()?;
    (u32::from_be_bytes(*length) as usize == message.len()).then_some(message)
}
