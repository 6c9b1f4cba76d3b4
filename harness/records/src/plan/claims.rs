//! The claims of a system's file that a run must test, because the user has left the choice of faults to the harness.

use serde::{Deserialize, Serialize};

/// A claim that only certain classes of faults put to the test.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClaimPlan {
    /// The key of the system's file, such as `durable`.
    pub key: String,
    /// The classes that test the claim.
    pub classes: Vec<String>,
    /// Why the run cannot inject any of them, in words for the user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<String>,
}

impl ClaimPlan {
    /// The key of the claim that acknowledged data outlives a crash of all nodes.
    pub const DURABLE: &str = "durable";

    /// Takes a class that the user has excluded out of the `claims`. A claim without a class need not be tested.
    pub fn leave_out(claims: &mut Vec<Self>, excluded: &str) {
        claims.retain_mut(|claim| {
            claim.classes.retain(|class| class != excluded);
            !claim.classes.is_empty()
        });
    }

    /// Says why the run cannot test the claim, or returns `None` if it can.
    pub fn why_untestable(&self) -> Option<String> {
        Some(format!("`{}` cannot be tested: {}", self.key, self.obstacle.as_ref()?))
    }
}
