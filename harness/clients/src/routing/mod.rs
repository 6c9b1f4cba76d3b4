//! A client for protocols with one answer to each request.
//!
//! A pinned client begins each operation at its own node. Another client stays with a node until that one fails.
//! The exception is a change that a redirect would leave with an unknown outcome; see `leader`.
//!
//! Invariants:
//! - A request is sent again only after a node has answered with a redirect, and only if that says that nothing
//!   happened or the request has no effect. The file may also claim that the store detects repeats; see `numbered`.
//! - An error is definite only if the request was not sent, or if the node said so.
//! - A connection is used again only after a whole answer, so a late answer is never taken for that of a later request.
//! - What the client cannot send or read ends the run. Otherwise the server would seem stuck or wrong.
//!
//! This file has the trait of a protocol, and `client` the attempts.

mod client;
mod leader;
mod numbered;

pub(super) use client::{RoutingClient, not_understood};
pub(super) use numbered::CLIENT_ID;

use super::open_writes::OpenWrites;
use client::redirected;
use serde_json::Value;
use std::net::SocketAddr;
use std::time::Duration;
use systems::ClientSettings;
use systems::described::repeats::RequestId;
use workloads::{ClientError, ErrorClass};

/// The size of the largest answer.
pub(super) const ANSWER_LIMIT_BYTES: usize = 8 << 20;
/// Why a connection is given up if an answer exceeds [`ANSWER_LIMIT_BYTES`], packed or unpacked.
pub(crate) const TOO_LONG: &str = "the answer is larger than the limit of 8 MiB";
/// Why a connection is given up if the server guarantees that it has not begun the request.
pub(super) const NOT_PROCESSED: &str = "the server did not accept the request";
/// How much of an answer an error quotes, in characters.
pub(super) const QUOTE_LENGTH: usize = 200;

/// One operation, as it is sent to one node.
pub(super) struct Call<'a> {
    pub(super) workload: &'static str,
    pub(super) f: &'a str,
    pub(super) key: Option<&'a str>,
    pub(super) value: &'a Value,
    pub(super) id: &'a RequestId,
    /// Whether a copy of this request may have been executed already.
    pub(super) is_repeat: bool,
    /// Whether a node has redirected the operation because its key is being moved.
    pub(super) is_key_moving: bool,
    /// The time limit of the request.
    pub(super) limit: Duration,
}

impl<'a> Call<'a> {
    /// Creates the call for an operation with these fields.
    fn new(settings: &ClientSettings, fields: &'a Value, id: &'a RequestId) -> Self {
        Self {
            workload: settings.workload,
            f: fields["f"].as_str().unwrap_or_default(),
            key: fields["key"].as_str(),
            value: &fields["value"],
            id,
            is_repeat: false,
            is_key_moving: false,
            limit: settings.attempt,
        }
    }

    /// Returns the value that a `cas` expects.
    pub(super) fn expected(&self) -> Option<&Value> {
        self.value.get("from").or(self.value.get(0))
    }

    /// Returns the value that a `write` or a `cas` stores.
    fn new_value(&self) -> Option<&Value> {
        match self.f {
            "write" => Some(self.value),
            "cas" => self.value.get("to").or(self.value.get(1)),
            _ => None,
        }
    }
}

/// What a node has answered.
#[derive(Debug, PartialEq)]
pub(super) enum Reply {
    /// The operation was executed, and the answer has this value. That of a write is null.
    Done(Value),
    /// The operation was executed, and the answer has no content.
    Empty,
    /// The key does not exist.
    Missing,
    /// The condition of the operation did not hold.
    Mismatch,
    /// A `cas` was not executed, although the key may hold the expected value.
    Conflict,
    /// The operation was not executed, because another node is in charge. `to` is its host, if the answer names it.
    Redirect {
        to: Option<String>,
        is_key_moving: bool,
    },
    /// Another node is in charge, but the operation may take effect. `to` is as in [`Self::Redirect`].
    UnknownRedirect {
        to: Option<String>,
    },
    Error(ClientError),
}

/// The requests and answers of one protocol.
pub(super) trait Transport: Send + Sync + 'static {
    type Connection: Send;

    /// Opens a connection for `call`. A proxy accepts it even if its node is down, which is likely if the last one
    /// `was_lost`.
    fn open(
        &self,
        address: SocketAddr,
        call: &Call<'_>,
        was_lost: bool,
    ) -> impl Future<Output = Result<Self::Connection, String>> + Send;

    /// Returns whether an idle connection can take another request.
    fn is_open(connection: &mut Self::Connection) -> impl Future<Output = bool> + Send;

    /// Returns whether the condition of a `cas` is a version that a read has shown.
    fn compares_versions(&self) -> bool {
        false
    }

    /// Returns the writes in progress, if a server may confirm a `cas` merely because its new value is there.
    fn open_writes(&self) -> Option<&OpenWrites> {
        None
    }

    /// Returns whether the request for `call` fills the placeholder `name` from its [`RequestId`].
    fn sends_id(&self, _call: &Call<'_>, _name: &str) -> bool {
        false
    }

    /// Returns whether the store assigns client ids, in answer to the function [`CLIENT_ID`].
    fn assigns_client_ids(&self) -> bool {
        false
    }

    /// Returns whether the answer to `call` may be a [`Reply::UnknownRedirect`].
    fn has_unknown_redirect(&self, _call: &Call<'_>) -> bool {
        false
    }

    /// Returns whether a `read` of the key of `call` can be sent, and has no effect.
    fn can_read_before(&self, _call: &Call<'_>) -> bool {
        false
    }

    /// Sends an operation once. After an error, the connection is useless. The outcome is then unknown, unless the
    /// error is [`NOT_PROCESSED`].
    fn send(
        &self,
        connection: &mut Self::Connection,
        call: &Call<'_>,
    ) -> impl Future<Output = Result<Reply, String>> + Send;
}

/// Creates the error of an operation that may have happened.
pub(super) fn unknown(code: &'static str, message: impl Into<String>) -> ClientError {
    ClientError { class: ErrorClass::Indefinite, code, message: message.into() }
}

/// The error that ends the run as a failure of the harness.
const CLIENT_LIMIT: &str = "client-limit";

/// Creates the error for a request that the client cannot build, or an answer that it cannot read.
pub(super) fn client_limit(cause: impl Into<String>) -> ClientError {
    unknown(CLIENT_LIMIT, cause)
}
