//! What the primary and the replicas of PostgreSQL promise.

use super::Primary;
use crate::plan::Isolation;
use history::NodeId;

/// The node that creates the database.
pub const FIRST_PRIMARY: NodeId = NodeId(1);

/// The level of a history with reads on replicas. A replica shows transactions atomically, but possibly in a different
/// order than the primary, and it does not support the serializable level.
pub const REPLICA_LEVEL: &str = "read-atomic";

/// Returns the level that one server promises. PostgreSQL's repeatable read is snapshot isolation.
pub fn primary_level(isolation: Isolation) -> &'static str {
    match isolation {
        Isolation::ReadCommitted => "read-committed",
        Isolation::RepeatableRead => "snapshot-isolation",
        Isolation::Serializable => "serializable",
    }
}

/// Returns the promise of the primary, if the replicas promise less. It stays on one `node` unless another takes over.
pub(super) fn primary(plan: &super::PlanRecord, node: Option<NodeId>) -> Option<Primary> {
    let has_replicas = plan.nodes > 1 && plan.consistency.as_deref() == Some(REPLICA_LEVEL);
    let isolation = plan.isolation?;
    let promises_more = has_replicas && isolation > Isolation::ReadCommitted;
    promises_more.then(|| Primary { level: primary_level(isolation), node })
}
