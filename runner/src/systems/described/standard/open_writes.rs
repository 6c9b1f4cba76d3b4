//! Finds the operations that write the same value to the same key at the same time.
//!
//! A server may confirm a request with an outdated `If-Match` if its change has already been made (RFC 9110, 13.1.1).
//! So the success of such a `cas` proves nothing if another operation may have written its new value first.

use parking_lot::Mutex;
use serde_json::Value;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

/// The writes in progress, of which each client has at most one.
#[derive(Default)]
pub(super) struct OpenWrites(Mutex<Vec<Weak<OpenWrite>>>);

/// A write that is in progress until it is dropped.
pub(super) struct OpenWrite {
    key: Option<String>,
    value: Value,
    has_duplicate: AtomicBool,
}

impl OpenWrites {
    pub(super) fn begin(&self, key: Option<&str>, value: &Value) -> Arc<OpenWrite> {
        let key = key.map(str::to_owned);
        let write = Arc::new(OpenWrite { key, value: value.clone(), has_duplicate: false.into() });
        let mut open = self.0.lock();
        open.retain(|other| other.strong_count() > 0);
        for other in open.iter().filter_map(Weak::upgrade) {
            if other.key == write.key && other.value == write.value {
                other.has_duplicate.store(true, Ordering::SeqCst);
                write.has_duplicate.store(true, Ordering::SeqCst);
            }
        }
        open.push(Arc::downgrade(&write));
        write
    }
}

impl OpenWrite {
    /// Returns whether the key may have held the new value already. `found` is what this operation has read.
    pub(super) fn may_be_redundant(&self, found: Option<&Value>) -> bool {
        found == Some(&self.value) || self.has_duplicate.load(Ordering::SeqCst)
    }
}
