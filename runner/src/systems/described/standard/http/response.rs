//! The answer of a server, and what is certain about its body.

use super::super::routing::{ANSWER_LIMIT_BYTES, QUOTE_LENGTH};
use flate2::read::{MultiGzDecoder, ZlibDecoder};
use hyper::header::{CONTENT_ENCODING, CONTENT_LENGTH, LOCATION, TRANSFER_ENCODING};
use hyper::http::response::Parts;
use hyper::{HeaderMap, StatusCode, Uri};
use records::values::secrets::excerpt;
use serde_json::Value;
use std::io::Read;
use std::sync::LazyLock;

/// The statuses of answers that never have a body.
const WITHOUT_CONTENT: [u16; 3] = [204, 205, 304];
const BYTE_ORDER_MARK: char = '\u{feff}';
/// Why a connection is given up if an answer exceeds [`ANSWER_LIMIT_BYTES`].
pub(super) const TOO_LONG: &str = "length limit exceeded";
/// The only key of the object that stands for `bytes` of gRPC which are not UTF-8.
pub(super) const BINARY: &str = "base64";
/// The names of the statuses of gRPC, by their numbers.
pub(super) const GRPC_STATUSES: [&str; 17] = [
    "OK",
    "CANCELLED",
    "UNKNOWN",
    "INVALID_ARGUMENT",
    "DEADLINE_EXCEEDED",
    "NOT_FOUND",
    "ALREADY_EXISTS",
    "PERMISSION_DENIED",
    "RESOURCE_EXHAUSTED",
    "FAILED_PRECONDITION",
    "ABORTED",
    "OUT_OF_RANGE",
    "UNIMPLEMENTED",
    "INTERNAL",
    "UNAVAILABLE",
    "DATA_LOSS",
    "UNAUTHENTICATED",
];

/// The answer of a server.
pub(super) struct Answer {
    /// A status of HTTP or of gRPC. Their numbers do not overlap.
    pub(super) status: u16,
    pub(super) headers: HeaderMap,
    /// The body, or `None` if its coding cannot be undone.
    pub(super) text: Option<String>,
    /// The body as JSON, if it is whole.
    pub(super) json: Option<Value>,
    /// Whether the body is certainly whole. Without a length, a cut connection looks like its end.
    pub(super) is_whole: bool,
    /// The host in the header `Location`.
    pub(super) location: Option<String>,
}

impl Answer {
    pub(super) const GRPC_OK: u16 = 0;

    pub(super) fn grpc_name(status: u16) -> Option<&'static str> {
        GRPC_STATUSES.get(usize::from(status)).copied()
    }

    /// Reads an answer. One that `is_for_head` has no body, whatever its headers say.
    pub(super) fn new(head: &Parts, body: &[u8], is_for_head: bool) -> Self {
        let header = |name| Some(head.headers.get(name)?.to_str().ok()?.to_ascii_lowercase());
        let status = head.status.as_u16();
        let has_length = match header(TRANSFER_ENCODING) {
            _ if is_for_head || WITHOUT_CONTENT.contains(&status) => true,
            Some(codings) => codings.ends_with("chunked"),
            None => head.headers.contains_key(CONTENT_LENGTH),
        };
        let text = decode(&header(CONTENT_ENCODING).unwrap_or_default(), body);
        // Without a length, a number that was cut short would still parse. All other JSON shows where it ends.
        let complete = text.as_ref().filter(|text| has_length || !text.ends_with(char::is_numeric));
        let json = complete.and_then(|text| history::parse_value(text).ok());
        let location =
            head.headers.get(LOCATION).and_then(|uri| Uri::try_from(uri.as_bytes()).ok());
        let location = location.and_then(|uri| Some(uri.host()?.to_owned()));
        let headers = head.headers.clone();
        Self { status, headers, is_whole: has_length || json.is_some(), text, json, location }
    }

    pub(super) fn whole_text(&self) -> Option<&str> {
        if self.is_whole { self.text.as_deref() } else { None }
    }

    /// Returns whether the body could be JSON whose end is missing.
    pub(super) fn may_be_cut_json(&self) -> bool {
        let text = self.text.as_deref().unwrap_or_default();
        !self.is_whole && !serde_json::from_str::<Value>(text).is_err_and(|error| error.is_syntax())
    }

    /// Returns whether the body has this text. The names of fields are no part of what a gRPC server sends.
    pub(super) fn contains(&self, part: &str) -> Option<bool> {
        match &self.json {
            Some(message) if self.status == Self::GRPC_OK => Some(has_text(message, part)),
            _ => Some(self.text.as_ref()?.contains(part)),
        }
    }

    /// Returns the number, text or bytes at a JSON pointer or in a header. An empty text counts as absent.
    pub(super) fn part_at(&self, place: &str) -> Option<Value> {
        let part = if place.starts_with('/') {
            self.json.as_ref()?.pointer(place)?.clone()
        } else {
            Value::from(self.headers.get(place)?.to_str().ok()?)
        };
        let is_binary = self.status == Self::GRPC_OK && part.get(BINARY).is_some();
        let is_usable =
            part.is_number() || is_binary || part.as_str().is_some_and(|text| !text.is_empty());
        is_usable.then_some(part)
    }

    pub(super) fn text_at(&self, place: &str) -> Option<String> {
        let part = self.part_at(place)?;
        Some(part.as_str().map_or_else(|| part.to_string(), str::to_owned))
    }

    /// Returns the status as in `404 Not Found` or `NOT_FOUND`.
    pub(super) fn status_text(&self) -> String {
        match StatusCode::from_u16(self.status) {
            Ok(status) => status.to_string(),
            Err(_) => Self::grpc_name(self.status).unwrap_or_default().to_owned(),
        }
    }

    /// Returns the code of an error in the history, such as `status-500` or `status-UNAVAILABLE`.
    pub(super) fn code(&self) -> &'static str {
        static CODES: LazyLock<Vec<String>> = LazyLock::new(|| {
            let name = |status| Answer::grpc_name(status).map_or(status.to_string(), str::to_owned);
            (0..1000).map(|status| format!("status-{}", name(status))).collect()
        });
        CODES.get(usize::from(self.status)).map_or("status", String::as_str)
    }

    pub(super) fn quoted(&self) -> String {
        let Some(text) = &self.text else {
            return "the `Content-Encoding` of the body cannot be read".to_owned();
        };
        let note = if self.is_whole { "" } else { ", without a `Content-Length`" };
        format!("the body is {:?}{note}", excerpt(text, QUOTE_LENGTH))
    }
}

fn has_text(json: &Value, part: &str) -> bool {
    match json {
        Value::String(text) => text.contains(part),
        Value::Array(items) => items.iter().any(|item| has_text(item, part)),
        Value::Object(fields) => fields.values().any(|field| has_text(field, part)),
        _ => false,
    }
}

/// Undoes the coding of a body. Some servers compress although the request forbids it.
fn decode(coding: &str, body: &[u8]) -> Option<String> {
    let reader: Box<dyn Read + '_> = match coding {
        _ if body.is_empty() => Box::new(body),
        "gzip" | "x-gzip" => Box::new(MultiGzDecoder::new(body)),
        "deflate" => Box::new(ZlibDecoder::new(body)),
        // Some servers name their character set here.
        "" | "identity" | "none" | "utf-8" => Box::new(body),
        _ => return None,
    };
    let mut bytes = Vec::new();
    reader.take(ANSWER_LIMIT_BYTES as u64 + 1).read_to_end(&mut bytes).ok()?;
    let text = String::from_utf8_lossy(&bytes);
    (bytes.len() <= ANSWER_LIMIT_BYTES).then(|| text.trim_start_matches(BYTE_ORDER_MARK).to_owned())
}
