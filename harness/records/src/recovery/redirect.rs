//! Recognizes refusals, and those by which a healthy node sends its clients to another node.

use serde_json::Value;
pub use workloads::is_redirect;
use workloads::{CONFLICT, MISMATCH};

/// Stands for an `ok` with which a system declined a change that its model allowed.
pub(super) const DECLINED: &str = "ok, but no change";

/// The error of an `info` whose node is not in charge, but may have begun the operation while it was. The node has
/// answered, so this counts as a redirect.
pub const UNKNOWN_REDIRECT: &str = "unknown-redirect";

/// Returns whether a failed operation was refused, as opposed to executed with a negative result.
pub fn is_refusal(error: &str) -> bool {
    // `txn-conflict` is what Maelstrom calls a conflict.
    ![MISMATCH, CONFLICT, "txn-conflict"].contains(&error)
}

/// Returns the error that stands for the answer to a declined change.
pub fn error_of_declined(answer: &Value) -> &str {
    answer.as_str().filter(|text| is_redirect(text)).unwrap_or(DECLINED)
}

#[cfg(test)]
mod tests {
    use super::is_redirect;

    #[test]
    fn a_redirect_is_told_from_an_outage() {
        for error in ["MOVED 3999 10.77.0.1:6379", "NotWritablePrimary", "READONLY", "not_leader"] {
            assert!(is_redirect(error), "{error}");
        }

        // These errors name no other node that serves.
        for error in [
            "no-leader",
            "CLUSTERDOWN",
            "non-primary",
            "removed",
            "starting",
            "",
            "NotPrimaryOrSecondary",
            "follower has no leader",
        ] {
            assert!(!is_redirect(error), "{error}");
        }
    }
}
