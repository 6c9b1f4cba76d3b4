//! How a run may change the work of its clients.

use serde::{Deserialize, Serialize};

/// What a run may do to its rate and its keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "the fields of `plan.json`")]
pub struct LoadPlan {
    /// Whether rounds keep the rate, because the user gave it, the workload needs it, or the run is short.
    pub keeps_rate: bool,
    /// Whether they keep the number of keys, because the user gave it.
    pub keeps_keys: bool,
    /// Whether the faults wait until it is clear whether the system bears the rate.
    pub watches_rate: bool,
    /// Whether the run has a lower rate than the default, because the default overloaded the system.
    pub has_lower_rate: bool,
}
