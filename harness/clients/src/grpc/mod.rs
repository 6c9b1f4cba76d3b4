//! Calls of gRPC with one request. The rest of the client sees their messages as JSON, and a stream as one message.
//!
//! `protos` finds the user's files, and `source` parses each. `json` converts messages, and `fields` checks the names
//! that a system file uses. `raft` finds the messages of Raft in the files of the peers.
//!
//! A call goes directly over HTTP/2. A gRPC library makes up statuses such as `UNAVAILABLE` when a connection breaks,
//! and a file may list that status as a refusal. Here, every status comes from the server.

pub(super) mod fields;
mod json;
mod protos;
mod raft;
mod source;

pub(super) use protos::{KEYS, Protos};
pub(crate) use raft::raft_layout;

use crate::grpc_connection::is_unprocessed;
use crate::response::{ServerAnswer, TOO_LONG, unpack};
use crate::routing::{ANSWER_LIMIT_BYTES, NOT_PROCESSED};
use bytes::Bytes;
use h2::client::SendRequest;
use hyper::header::HeaderValue;
use hyper::{HeaderMap, Request};
use percent_encoding::percent_decode;
use prost_reflect::{Kind, MessageDescriptor, MethodDescriptor};
use std::time::Duration;
use systems::patience;

/// `grpc-timeout` has at most eight digits.
const MAX_TIMEOUT_MS: u128 = 99_999_999;
/// The status `UNKNOWN`.
const UNKNOWN_STATUS: u16 = 2;

/// An encoded call. It travels as an extension of a request, which keeps the JSON as its body for proofs.
#[derive(Clone)]
pub(super) struct EncodedCall {
    frame: Bytes,
    method: MethodDescriptor,
    limit: Duration,
}

impl EncodedCall {
    /// Encodes the JSON in `body`. `key` is that of the operation, and `limit` is how long the client waits.
    pub(super) fn new(
        method: &MethodDescriptor,
        body: &str,
        key: Option<&str>,
        limit: Duration,
    ) -> Result<Self, String> {
        let mut fields = serde_json::from_str(body).map_err(|error| error.to_string())?;
        if let Some(key) = key {
            json::number_key(&Kind::Message(method.input()), &mut fields, key);
        }
        let message = json::encode(&method.input(), &fields)?;
        let length = u32::try_from(message.len()).map_err(|_| "the request is too large")?;
        let frame = [&[UNCOMPRESSED][..], &length.to_be_bytes(), &message].concat();
        Ok(Self { frame: frame.into(), method: method.clone(), limit })
    }
}

/// The first byte of a frame. The length of its message follows.
const UNCOMPRESSED: u8 = 0;

/// Makes a call once. `origin` is the scheme and the host. After an error other than [`NOT_PROCESSED`], the outcome
/// is unknown.
pub(super) async fn call(
    sender: &mut SendRequest<Bytes>,
    origin: &str,
    request: Request<String>,
) -> Result<ServerAnswer, String> {
    let mut request = request.map(drop);
    let call: EncodedCall = request.extensions_mut().remove().ok_or("the call has no message")?;
    let uri = format!("{origin}{}", request.uri());
    *request.uri_mut() = uri.parse().map_err(|_| "no valid host")?;
    // In `grpc-timeout`, `m` stands for milliseconds.
    let limit = patience::announced(call.limit);
    let timeout = format!("{}m", limit.as_millis().clamp(1, MAX_TIMEOUT_MS));
    let timeout = HeaderValue::from_str(&timeout).map_err(|error| error.to_string())?;
    request.headers_mut().entry("grpc-timeout").or_insert(timeout);

    let broken = |error: h2::Error| error.to_string();
    let (response, mut stream) = sender.send_request(request, false).map_err(unanswered)?;
    stream.send_data(call.frame, true).map_err(broken)?;
    let (head, mut stream) = response.await.map_err(unanswered)?.into_parts();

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
    let number = metadata.get("grpc-status").and_then(|code| code.to_str().ok()?.parse().ok());
    match number.map(|number| ServerAnswer::grpc_status(number).unwrap_or(UNKNOWN_STATUS)) {
        Some(ServerAnswer::GRPC_OK) => success(&call.method, &body, metadata),
        Some(status) => Ok(failure(status, metadata)),
        None => Err(format!("the answer has no status of gRPC; that of HTTP is {}", head.status)),
    }
}

/// Describes an error before the headers of the answer.
fn unanswered(error: h2::Error) -> String {
    if is_unprocessed(&error) { NOT_PROCESSED.to_owned() } else { error.to_string() }
}

fn success(
    method: &MethodDescriptor,
    body: &[u8],
    headers: HeaderMap,
) -> Result<ServerAnswer, String> {
    let frames = frames(body).ok_or("the answer ends within a message")?;
    if frames.len() != 1 && !method.is_server_streaming() {
        return Err(format!("the answer has {} messages instead of one", frames.len()));
    }
    let coding = headers.get("grpc-encoding").and_then(|name| name.to_str().ok());
    let answer = match join_messages(&method.output(), &frames, coding.unwrap_or_default()) {
        Ok(answer) => answer,
        Err(why) if why == TOO_LONG => return Err(why),
        Err(why) => ServerAnswer { unreadable: Some(why), ..ServerAnswer::default() },
    };
    Ok(ServerAnswer { status: ServerAnswer::GRPC_OK, headers, is_whole: true, ..answer })
}

/// Returns the body of an answer with these messages. The size limit holds for all of them together.
fn join_messages(
    output: &MessageDescriptor,
    frames: &[(u8, &[u8])],
    coding: &str,
) -> Result<ServerAnswer, String> {
    let mut joined = json::JoinedMessages::new(output);
    let mut left_bytes = ANSWER_LIMIT_BYTES;
    for (flag, bytes) in frames {
        let message = unpack(if *flag == UNCOMPRESSED { "" } else { coding }, bytes, left_bytes)?;
        left_bytes -= message.len();
        joined.add(output, &message)?;
    }
    let json::JoinedMessages { json, overwritten } = joined;
    Ok(ServerAnswer {
        text: Some(json.to_string()),
        json: Some(json),
        overwritten,
        ..ServerAnswer::default()
    })
}

fn failure(status: u16, headers: HeaderMap) -> ServerAnswer {
    let encoded = headers.get("grpc-message").map(|text| text.as_bytes()).unwrap_or_default();
    let text = Some(percent_decode(encoded).decode_utf8_lossy().into_owned());
    ServerAnswer { status, headers, text, is_whole: true, ..ServerAnswer::default() }
}

/// Splits a body into its messages, each with the first byte of its frame.
fn frames(mut body: &[u8]) -> Option<Vec<(u8, &[u8])>> {
    let mut frames = Vec::new();
    while let Some((flag, rest)) = body.split_first() {
        let (length, rest) = rest.split_first_chunk()?;
        let (message, rest) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
        frames.push((*flag, message));
        body = rest;
    }
    Some(frames)
}
