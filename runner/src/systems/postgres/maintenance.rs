//! Makes PostgreSQL recycle its log, evict pages and rewrite tables within a short run.

use crate::systems::Choice;
use faults::{OwnClass, Target};

const CHECKPOINT: &str = "checkpoint";

pub(super) fn classes(primary: Target) -> Vec<&'static OwnClass> {
    [CHECKPOINT, "vacuum"].map(|name| OwnClass::new(name, None, false, Some(primary), None)).into()
}

/// Returns the statements of one of the [`classes`], and what they achieve. The tables stand in for `TABLES`.
pub(super) fn statements(class: &str) -> (&'static [&'static str], &'static str) {
    if class == CHECKPOINT {
        let switch_and_write =
            &["select pg_switch_wal() where not pg_is_in_recovery()", CHECKPOINT];
        return (switch_and_write, "wrote a checkpoint");
    }
    // In a conflict with a client, the client gives way.
    let rewrite = &[
        "set lock_timeout = '5s'; set deadlock_timeout = '5s'",
        "vacuum freeze TABLES",
        "vacuum full TABLES",
    ];
    (rewrite, "froze and rewrote the tables")
}

/// None of these weakens isolation or durability, and all versions accept them.
pub(super) fn thresholds(_version: Option<&str>) -> Vec<Choice> {
    vec![
        Choice::new("--max_wal_size", &["2MB", "8MB", "64MB"]),
        Choice::new("--shared_buffers", &["1MB", "16MB"]),
        Choice::new("--wal_buffers", &["32kB", "512kB"]),
    ]
}
