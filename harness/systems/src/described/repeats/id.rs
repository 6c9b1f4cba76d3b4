//! The ids of clients and the numbers of requests.
//!
//! All come from one counter. So the numbers of a client grow, and a number alone identifies a request. A store
//! that allows no gaps gets *dense* numbers, which count 1, 2, 3 for each client.

use serde_json::{Map, Value};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

/// The placeholders for the client id and the request's number.
pub const CLIENT: &str = "client";
pub const NUMBER: &str = "id";
pub const DENSE_NUMBER: &str = "id:dense";

/// Lower numbers are left to the user's own commands, such as `setup` and `probe`.
static NEXT: AtomicU64 = AtomicU64::new(1_000_000);

pub(super) fn new_client_id() -> Value {
    NEXT.fetch_add(1, Ordering::Relaxed).into()
}

/// What all copies of a request have in common, beside the operation.
#[derive(Clone)]
pub struct RequestId {
    pub(in super::super) client: Value,
    pub(in super::super) number: u64,
    /// The version that the first copy of a `cas` has sent. Reads may show a newer one before a repeat.
    pub version: OnceLock<Map<String, Value>>,
    /// Drawn when a request first needs it, so that other requests leave no gap.
    dense_number: OnceLock<u64>,
    /// How many dense numbers the client has drawn.
    dense_count: Arc<AtomicU64>,
}

impl RequestId {
    pub(in super::super) fn new(client: Value) -> Self {
        Self {
            client,
            number: NEXT.fetch_add(1, Ordering::Relaxed),
            version: OnceLock::new(),
            dense_number: OnceLock::new(),
            dense_count: Arc::default(),
        }
    }

    /// Creates the id of another request of the same client.
    pub fn successor(&self) -> Self {
        Self { dense_count: Arc::clone(&self.dense_count), ..Self::new(self.client.clone()) }
    }

    pub fn has_dense_number(&self) -> bool {
        self.dense_number.get().is_some()
    }

    /// Returns the value of a placeholder.
    pub fn get(&self, name: &str) -> Option<Value> {
        match name {
            CLIENT => Some(self.client.clone()),
            NUMBER => Some(self.number.into()),
            DENSE_NUMBER => {
                let draw = || self.dense_count.fetch_add(1, Ordering::Relaxed) + 1;
                Some((*self.dense_number.get_or_init(draw)).into())
            }
            _ => None,
        }
    }

    /// Creates the id of the only request of a new client.
    pub fn of_new_client() -> Self {
        Self::new(new_client_id())
    }
}
