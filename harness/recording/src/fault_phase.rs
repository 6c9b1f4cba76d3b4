//! Tells the two events of a fault apart.

use serde::Deserialize;
use serde_json::Value;

/// Whether an event of the nemesis begins or ends its fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum FaultPhase {
    Start,
    #[serde(other)]
    End,
}

impl FaultPhase {
    /// Reads the phase from the value of an event.
    pub(crate) fn from_event(value: &Value) -> Self {
        Self::deserialize(&value["phase"]).unwrap_or(Self::End)
    }
}
