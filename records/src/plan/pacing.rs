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
#[expect(clippy::struct_excessive_bools, reason = "the fields of `plan.json`")]
pub struct Pacing {
    /// The failover time that the system states.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(serialize_with = "write_time", deserialize_with = "read_time")]
    pub failover: Option<Duration>,
    /// Whether the times of the rounds are scaled while they are played.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub scales_rounds: bool,
    /// Whether the run has chosen its classes, because the user did not name them.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub may_omit: bool,
    /// Whether rounds are shortened or passed over until every class has had its turn.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub fits_classes: bool,
    /// Whether the system states that no node ever takes over from another.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_leaderless: bool,
    /// Whether further rounds strike the moments that the run learns.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub strikes_moments: bool,
    /// Whether further rounds drive the system into its rare states, and vary the load.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub explores: bool,
    /// Whether these rounds keep the rate, because the user gave it or the workload needs it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub keeps_rate: bool,
    /// Whether they keep the number of keys, because the user gave it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub keeps_keys: bool,
    /// Whether clients keep the usual spelling of their operations, because `--faults` has the word `-spelling`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub keeps_spelling: bool,
    /// Whether a power loss may take what the servers of a system file left unsynced in their first start.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub tests_first_start: bool,
    /// Whether the run has the system's default timers, because the machine was too busy for those of fast rounds.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_slower_timers: bool,
    /// Whether the faults wait until it is clear whether the system bears the rate.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub watches_rate: bool,
    /// Whether the run has a lower rate than the default, because the default overloaded the system.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_lower_rate: bool,
    /// The least length of the work, if it goes on until the run has tested enough.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(serialize_with = "write_time", deserialize_with = "read_time")]
    pub min_time: Option<Duration>,
}

impl Pacing {
    /// Returns whether the rounds were drawn for named classes, and not for `all` or `swarm`.
    pub fn has_named_classes(self) -> bool {
        self.fits_classes && !self.may_omit
    }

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
