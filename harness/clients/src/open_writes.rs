//! Finds the operations that write the same value to the same key at the same time.
//!
//! A server may confirm a request with an outdated `If-Match` if its change has already been made (RFC 9110, 13.1.1).
//! So the success of such a `cas` proves nothing if another operation may have written its new value first.

use parking_lot::Mutex;
use serde_json::Value;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The most writes that are remembered. The oldest is dropped first, and its key has long been retired by then.
const MAX_OPEN: usize = 4096;

/// The writes that may yet take effect: those in progress, and those of unknown outcome.
#[derive(Default)]
pub(super) struct OpenWrites(Mutex<VecDeque<Arc<OpenWrite>>>);

/// A write that may yet take effect.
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
        for other in open.iter() {
            if other.key == write.key && other.value == write.value {
                other.has_duplicate.store(true, Ordering::SeqCst);
                write.has_duplicate.store(true, Ordering::SeqCst);
            }
        }
        if open.len() == MAX_OPEN {
            open.pop_front();
        }
        open.push_back(Arc::clone(&write));
        write
    }

    /// Forgets a write that can no longer take effect.
    pub(super) fn close(&self, write: &Arc<OpenWrite>) {
        self.0.lock().retain(|other| !Arc::ptr_eq(other, write));
    }
}

impl OpenWrite {
    /// Returns whether the key may have held the new value already. `found` is what this operation has read.
    pub(super) fn may_be_redundant(&self, found: Option<&Value>) -> bool {
        found == Some(&self.value) || self.has_duplicate.load(Ordering::SeqCst)
    }
}

#[cfg(test)]
mod tests {
    use super::OpenWrites;
    use serde_json::json;

    #[test]
    fn a_write_counts_until_it_is_closed_even_if_its_client_has_given_up() {
        let writes = OpenWrites::default();
        writes.close(&writes.begin(Some("k"), &json!(1)));
        drop(writes.begin(Some("k"), &json!(2)));

        assert!(
            !writes.begin(Some("k"), &json!(1)).may_be_redundant(None),
            "the earlier write of 1 was closed"
        );
        assert!(
            writes.begin(Some("k"), &json!(2)).may_be_redundant(None),
            "the earlier write of 2 was only dropped"
        );
    }
}
