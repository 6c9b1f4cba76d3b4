//! The isolation levels that the clients of a run can request.

use serde::{Deserialize, Serialize};

/// An isolation level of SQL, weakest first. What it promises depends on the system.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, clap::ValueEnum,
)]
#[serde(rename_all = "kebab-case")]
pub enum Isolation {
    /// A statement sees only committed data
    ReadCommitted,
    /// What a transaction has read stays the same
    RepeatableRead,
    /// Transactions behave as if they ran one at a time
    Serializable,
}

impl Isolation {
    /// Returns the level as it is written in a statement.
    #[must_use]
    pub fn sql(self) -> &'static str {
        match self {
            Self::ReadCommitted => "read committed",
            Self::RepeatableRead => "repeatable read",
            Self::Serializable => "serializable",
        }
    }
}
