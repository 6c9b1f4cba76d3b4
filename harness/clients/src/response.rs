//! The answer of a server, and what is certain about its body.

pub(crate) use crate::routing::TOO_LONG;

use crate::routing::{ANSWER_LIMIT_BYTES, QUOTE_LENGTH};
use flate2::read::{MultiGzDecoder, ZlibDecoder};
use hyper::header::{CONTENT_ENCODING, CONTENT_LENGTH, LOCATION, TRANSFER_ENCODING};
use hyper::http::response::Parts;
use hyper::{HeaderMap, StatusCode, Uri};
use parking_lot::Mutex;
use records::values::secrets::excerpt;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;

/// The statuses of answers that never have a body.
const WITHOUT_CONTENT: [u16; 3] = [204, 205, 304];
const BYTE_ORDER_MARK: char = '\u{feff}';
/// Added to a status of gRPC that has no name, which keeps it apart from those of HTTP.
const UNNAMED_STATUS_OFFSET: u16 = 1000;
/// The only key of the object that stands for `bytes` of gRPC which are not UTF-8.
pub(crate) const BINARY: &str = "base64";
/// The names of the statuses of gRPC, by their numbers.
pub(crate) const GRPC_STATUSES: [&str; 17] = [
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
#[derive(Default)]
pub(crate) struct ServerAnswer {
    /// A status of HTTP or of gRPC. Their numbers do not overlap.
    pub(crate) status: u16,
    pub(crate) headers: HeaderMap,
    /// The body, or `None` if its coding cannot be undone.
    pub(crate) text: Option<String>,
    /// The body as JSON, if it is whole.
    pub(crate) json: Option<Value>,
    /// Whether the body is certainly whole. Without a length, a cut connection looks like its end.
    pub(crate) is_whole: bool,
    /// The host in the header `Location`.
    pub(crate) location: Option<String>,
    /// Why the client cannot read the body, unless a cut connection may explain that.
    pub(crate) unreadable: Option<String>,
    /// The pointers to the fields that several messages of a stream have set. `json` has only the last value.
    pub(crate) overwritten: BTreeSet<String>,
}

impl ServerAnswer {
    pub(crate) const GRPC_OK: u16 = 0;

    /// Converts a number that a server of gRPC sends to a status.
    pub(crate) fn grpc_status(number: u64) -> Option<u16> {
        let number = u16::try_from(number).ok()?;
        let has_name = usize::from(number) < GRPC_STATUSES.len();
        if has_name { Some(number) } else { number.checked_add(UNNAMED_STATUS_OFFSET) }
    }

    /// Returns the status as a system file has it.
    pub(crate) fn status_name(&self) -> String {
        match GRPC_STATUSES.get(usize::from(self.status)) {
            Some(name) => (*name).to_owned(),
            None => {
                self.status.checked_sub(UNNAMED_STATUS_OFFSET).unwrap_or(self.status).to_string()
            }
        }
    }

    /// Reads an answer. One that `is_for_head` has no body, whatever its headers say. The only error is [`TOO_LONG`].
    pub(crate) fn new(head: &Parts, body: &[u8], is_for_head: bool) -> Result<Self, String> {
        let header = |name| Some(head.headers.get(name)?.to_str().ok()?.to_ascii_lowercase());
        let status = head.status.as_u16();
        let has_length = match header(TRANSFER_ENCODING) {
            _ if is_for_head || WITHOUT_CONTENT.contains(&status) => true,
            Some(codings) => codings.ends_with("chunked"),
            None => head.headers.contains_key(CONTENT_LENGTH),
        };

        let coding = header(CONTENT_ENCODING).unwrap_or_default();
        let may_be_cut = !has_length && ["gzip", "x-gzip", "deflate"].contains(&coding.as_str());
        let (text, unreadable) = match unpack(&coding, body, ANSWER_LIMIT_BYTES) {
            Ok(bytes) => (Some(text_of(&bytes)), None),
            Err(why) if why == TOO_LONG => return Err(why),
            Err(why) => (None, (!may_be_cut).then_some(why)),
        };

        // Without a length, a number that was cut short would still parse. All other JSON shows where it ends.
        let complete = text.as_ref().filter(|text| has_length || !text.ends_with(char::is_numeric));
        let json = complete.and_then(|text| history::parse_value(text).ok());

        let location =
            head.headers.get(LOCATION).and_then(|uri| Uri::try_from(uri.as_bytes()).ok());
        let location = location.and_then(|uri| Some(uri.host()?.to_owned()));
        let headers = head.headers.clone();
        let is_whole = has_length || json.is_some();
        Ok(Self { status, headers, is_whole, text, json, location, unreadable, ..Self::default() })
    }

    pub(crate) fn whole_text(&self) -> Option<&str> {
        if self.is_whole { self.text.as_deref() } else { None }
    }

    /// Returns whether the body could be JSON whose end is missing.
    pub(crate) fn may_be_cut_json(&self) -> bool {
        let text = self.text.as_deref().unwrap_or_default();
        !self.is_whole && !serde_json::from_str::<Value>(text).is_err_and(|error| error.is_syntax())
    }

    /// Returns whether the body has this text. The names of fields are no part of what a gRPC server sends.
    pub(crate) fn contains(&self, part: &str) -> Option<bool> {
        match &self.json {
            Some(message) if self.status == Self::GRPC_OK => Some(has_text(message, part)),
            _ => Some(self.text.as_ref()?.contains(part)),
        }
    }

    /// Returns the number, text or bytes at a JSON pointer or in a header. An empty text counts as absent.
    pub(crate) fn part_at(&self, place: &str) -> Option<Value> {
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

    pub(crate) fn text_at(&self, place: &str) -> Option<String> {
        let part = self.part_at(place)?;
        Some(part.as_str().map_or_else(|| part.to_string(), str::to_owned))
    }

    /// Returns the status as in `404 Not Found` or `NOT_FOUND`.
    pub(crate) fn status_text(&self) -> String {
        match StatusCode::from_u16(self.status) {
            Ok(status) => status.to_string(),
            Err(_) => self.status_name(),
        }
    }

    /// Returns the code of an error in the history, such as `status-500` or `status-UNAVAILABLE`.
    pub(crate) fn code(&self) -> &'static str {
        static CODES: Mutex<BTreeMap<u16, &str>> = Mutex::new(BTreeMap::new());
        let mut codes = CODES.lock();
        codes.get(&self.status).copied().unwrap_or_else(|| {
            let code: &'static str = format!("status-{}", self.status_name()).leak();
            codes.insert(self.status, code);
            code
        })
    }

    pub(crate) fn quoted(&self) -> String {
        let Some(text) = &self.text else {
            return self.unreadable.as_deref().unwrap_or("the body cannot be unpacked").to_owned();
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

fn text_of(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).trim_start_matches(BYTE_ORDER_MARK).to_owned()
}

/// Undoes the coding of a body or a message. Stops with [`TOO_LONG`] as soon as the result exceeds the limit.
pub(crate) fn unpack(coding: &str, body: &[u8], limit_bytes: usize) -> Result<Vec<u8>, String> {
    let reader: Box<dyn Read + '_> = match coding {
        _ if body.is_empty() => Box::new(body),
        "gzip" | "x-gzip" => Box::new(MultiGzDecoder::new(body)),
        "deflate" => Box::new(ZlibDecoder::new(body)),
        // Some servers name their character set here.
        "" | "identity" | "none" | "utf-8" => Box::new(body),
        _ => return Err(format!("the answer is packed with `{coding}`, not with gzip or deflate")),
    };
    let mut bytes = Vec::new();
    let read = reader.take(limit_bytes as u64 + 1).read_to_end(&mut bytes);
    read.map_err(|error| format!("the answer cannot be unpacked with `{coding}`: {error}"))?;
    if bytes.len() > limit_bytes { Err(TOO_LONG.to_owned()) } else { Ok(bytes) }
}
