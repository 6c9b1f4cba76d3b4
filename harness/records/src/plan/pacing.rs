//! How the rounds of a plan are fitted to the system while they are played.
//!
//! If the harness does not set a system's timeouts, the times of its rounds are scaled to the failover time that the run
//! measures. A measured time is therefore no part of the plan. The receipts of the run hold it.

use crate::values::duration;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::time::Duration;

/// How the faults of a run follow the failover time of the system.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Pacing {
    /// The failover time that the system states.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(serialize_with = "write_time", deserialize_with = "read_time")]
    pub failover: Option<Duration>,
    /// Whether the times of the rounds follow the failover time that the run measures.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub scales_rounds: bool,
    /// Whether the run has chosen its classes, because the user did not name them.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub may_omit: bool,
    /// Whether the system states that no node ever takes over from another.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_leaderless: bool,
    /// The least length of the work, if it goes on until the run has tested enough.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(serialize_with = "write_time", deserialize_with = "read_time")]
    pub min_time: Option<Duration>,
}

impl Pacing {
    pub(super) fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

#[expect(clippy::ref_option, reason = "serde passes a reference")]
fn write_time<S: Serializer>(time: &Option<Duration>, serializer: S) -> Result<S::Ok, S::Error> {
    time.map(duration::text).serialize(serializer)
}

fn read_time<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
    duration::as_text::deserialize(deserializer).map(Some)
}
