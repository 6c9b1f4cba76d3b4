//! The ids of clients and the numbers of requests.
//!
//! All come from one counter. So the numbers of a client grow, and a number alone identifies a request.

use serde_json::{Map, Value};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

/// The placeholders for the client id and the request's number.
pub(in super::super) const CLIENT: &str = "client";
pub(in super::super) const NUMBER: &str = "id";

/// Lower numbers are left to the user's own commands, such as `setup` and `probe`.
static NEXT: AtomicU64 = AtomicU64::new(1_000_000);

pub(super) fn new_client_id() -> Value {
    NEXT.fetch_add(1, Ordering::Relaxed).into()
}

/// What all copies of a request have in common, beside the operation.
#[derive(Clone)]
pub(in super::super) struct RequestId {
    pub(in super::super) client: Value,
    pub(in super::super) number: u64,
    /// The version that the first copy of a `cas` has sent. Reads may show a newer one before a repeat.
    pub(in super::super) version: OnceLock<Map<String, Value>>,
}

impl RequestId {
    pub(in super::super) fn new(client: Value) -> Self {
        Self { client, number: NEXT.fetch_add(1, Ordering::Relaxed), version: OnceLock::new() }
    }

    /// Returns the value of a placeholder.
    pub(in super::super) fn get(&self, name: &str) -> Option<Value> {
        match name {
            CLIENT => Some(self.client.clone()),
            NUMBER => Some(self.number.into()),
            _ => None,
        }
    }

    /// Creates the id of the only request of a new client.
    pub(in super::super) fn of_new_client() -> Self {
        Self::new(new_client_id())
    }
}
