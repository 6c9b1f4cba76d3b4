//! Builds the entries of hand-written schedules.

use faults::{Entry, Target, Trigger};
use std::time::Duration;

/// Returns an entry without options. Its id and its seed are 1.
pub(crate) fn plain_entry(fault: &str, target: Target, at_ms: u64, duration_ms: u64) -> Entry {
    Entry {
        id: 1,
        fault: fault.to_owned(),
        trigger: Trigger::At { time: Duration::from_millis(at_ms) },
        duration: Duration::from_millis(duration_ms),
        target,
        same_as: None,
        shape: None,
        heal: None,
        how: serde_json::Value::Null,
        seed: 1,
    }
}
