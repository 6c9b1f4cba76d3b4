//! Decides whether each process of a run must stay with one node.
//!
//! A session is the conversation of one client with one node, as in Jepsen and Maelstrom. A system that promises each
//! session its own past promises nothing to a client that has moved to another node. A client may move in the middle of
//! an operation, when the invocation is already recorded. So such clients are not used where sessions are judged.

use checker::transactions::Level;
use workloads::Workload;

/// The models that are no isolation level themselves, and are judged by a level with sessions.
const OTHER_SESSION_MODELS: [&str; 8] = [
    "sequential",
    "session-serializable",
    "pram",
    "writes-follow-reads",
    "read-your-writes",
    "monotonic-reads",
    "monotonic-writes",
    "eventual",
];

/// Returns whether a run judges the order within each process, and not merely as a part of real-time order.
/// `consistency` is the stated promise. `is_store` says that the system is a store, which promises real-time order.
pub(crate) fn judges_sessions(
    workload: &dyn Workload,
    consistency: Option<&str>,
    is_store: bool,
) -> bool {
    if let Some(model) = workloads::register_model(workload, consistency) {
        return model.has_sessions();
    }
    match (workload.check(), consistency) {
        (_, Some(model)) if workload.is_key_value() => has_sessions(model),
        ("isolation", Some(model)) => has_sessions(model),
        // Without a stated promise, the result lists all levels, including those with sessions.
        ("isolation", None) => !is_store || workload.properties().has_sessions,
        _ => workload.properties().has_sessions,
    }
}

/// Returns whether a model promises the order within each session, but not real-time order.
fn has_sessions(model: &str) -> bool {
    match Level::from_name(model) {
        Some(level) => {
            level.implies(Level::StrongSessionReadUncommitted)
                && !level.implies(Level::StrongReadUncommitted)
        }
        None => OTHER_SESSION_MODELS.contains(&model),
    }
}

#[cfg(test)]
mod tests {
    use super::judges_sessions;

    #[test]
    fn processes_stay_with_their_nodes_only_if_their_order_is_judged() {
        for (workload, consistency, is_store, expected) in [
            // These models promise something about the order within a process.
            ("append", Some("strong-session-serializable"), true, true),
            ("rw-register", Some("causal"), true, true),
            ("append", Some("read-your-writes"), false, true),
            // These are judged by real time, or without regard to processes.
            ("append", Some("strict-serializable"), false, false),
            ("append", Some("linearizable"), false, false),
            ("append", Some("snapshot-isolation"), false, false),
            ("append", Some("consistent-view"), false, false),
            // Without a named model, the workload and the system decide.
            ("append", None, false, true),
            ("append", None, true, false),
            ("causal", None, true, true),
            // A model of registers says itself whether it has sessions.
            ("kv", Some("ordered-sequential"), false, true),
            ("kv", Some("read-after-write"), false, false),
            // In other workloads, only the workload decides, even if a model is named.
            ("kafka", None, false, true),
            ("lock", Some("sequential"), true, false),
        ] {
            let judged = workloads::by_name(workload).unwrap();
            let judged = judges_sessions(judged, consistency, is_store);
            assert_eq!(judged, expected, "{workload} {consistency:?}");
        }
    }
}
