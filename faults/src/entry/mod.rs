//! One fault of a schedule, as a plain value: its class, when it begins, how long it lasts and which nodes it affects.

mod load;
pub(crate) mod milliseconds;

pub use load::{LoadChange, LoadLimits, LoadMix, LoadWeights};

use crate::moments::Aim;
use crate::network::link::Heal;
use crate::network::shape::PartitionShape;
use crate::target::Target;
use history::NodeId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;

/// The option in `how` that names the [kind of node](crate::NodeKind). It is the same for all classes.
pub(crate) const KIND: &str = "among";
/// The option in `how` that holds the [`Aim`]. It is the same for all classes.
pub(crate) const AIM: &str = "moment";
/// The option in `how` that holds the [`LoadChange`]. It is the same for all classes.
const LOAD: &str = "load";
/// The option in `how` that lists the nodes of one side of the shape [`PartitionShape::Split`].
const SIDE: &str = "side";

/// When a fault is injected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Trigger {
    /// At a fixed time.
    At {
        /// The time since the start of the schedule.
        #[serde(rename = "ms", with = "crate::entry::milliseconds")]
        time: Duration,
    },
    /// After the first change of leader observed at or after `armed`. The fault is injected no later than `latest`.
    OnLeaderChange {
        /// When to start watching for a leader change.
        #[serde(rename = "armed_ms", with = "crate::entry::milliseconds")]
        armed: Duration,
        /// The delay between the change and the injection.
        #[serde(rename = "after_ms", with = "crate::entry::milliseconds")]
        after: Duration,
        /// The deadline for the injection. It applies even without a leader change.
        #[serde(rename = "latest_ms", with = "crate::entry::milliseconds")]
        latest: Duration,
    },
}

impl Trigger {
    /// Returns the earliest time at which the trigger can fire.
    #[must_use]
    pub fn earliest(&self) -> Duration {
        match *self {
            Self::At { time } => time,
            Self::OnLeaderChange { armed, .. } => armed,
        }
    }

    /// Returns the latest time at which the trigger can fire.
    #[must_use]
    pub fn latest(&self) -> Duration {
        match *self {
            Self::At { time } => time,
            Self::OnLeaderChange { latest, .. } => latest,
        }
    }
}

/// One fault of a schedule.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Entry {
    /// The number of the entry, starting at 1. It also connects the start event and the end event in the
    /// history.
    pub id: u64,
    /// The name of the fault class in [`crate::registry`].
    pub fault: String,
    /// When the fault is injected.
    pub trigger: Trigger,
    /// How long the fault lasts.
    #[serde(rename = "duration_ms", with = "crate::entry::milliseconds")]
    pub duration: Duration,
    /// The nodes that are affected.
    pub target: Target,
    /// The id of an earlier entry whose nodes to reuse. The target then only says how many nodes are affected. If all
    /// nodes of the earlier entry are down, the target is resolved as usual.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub same_as: Option<u64>,
    /// How the network is partitioned, for faults that partition it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shape: Option<PartitionShape>,
    /// What happens to open connections when the fault is healed, if the fault holds links.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heal: Option<Heal>,
    /// Further options, such as the latency of a slow link. Each fault class defines and checks its own
    /// fields. Null if the class needs no options.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub how: Value,
    /// The seed for random choices during the injection, such as the node for the target `one`.
    pub seed: u64,
}

impl Entry {
    /// Returns the latest time at which the fault can still be in effect, if nothing is delayed.
    #[must_use]
    pub fn latest_end(&self) -> Duration {
        let wait_for_moment = match self.aim() {
            // A fault that strikes again in its restart lasts twice.
            Some(aim) if aim.in_restart => aim.within + self.duration,
            Some(aim) => aim.within,
            None => Duration::ZERO,
        };
        self.trigger.latest() + wait_for_moment + self.duration
    }

    /// Shortens the wait for a moment, so that the entry ends by `end` if it can.
    pub fn limit_wait(&mut self, end: Duration) {
        let Some(mut aim) = self.aim() else { return };
        let overrun = self.latest_end().saturating_sub(end);
        aim.within = whole_milliseconds(aim.within.saturating_sub(overrun));
        self.set_aim(Some(&aim));
    }

    /// Returns the moments that the entry waits for once it is due.
    #[must_use]
    pub fn aim(&self) -> Option<Aim> {
        Aim::deserialize(self.how.get(AIM)?).ok()
    }

    /// Returns how the clients work from shortly before the entry is due until it has ended, if not as usual.
    #[must_use]
    pub fn load_change(&self) -> Option<LoadChange> {
        LoadChange::deserialize(crate::migrate::load(self.how.get(LOAD)?)).ok()
    }

    /// Returns the [kind of node](crate::NodeKind) that the entry names.
    #[must_use]
    pub fn kind(&self) -> Option<&str> {
        self.how.get(KIND)?.as_str()
    }

    /// Sets or removes the aim. A `how` that is no table stays as wrong as it is.
    pub fn set_aim(&mut self, aim: Option<&Aim>) {
        if self.aim().as_ref() != aim {
            self.set_common_option(AIM, json!(aim));
        }
    }

    /// Sets or removes the change of the load. A `how` that is no table stays as wrong as it is.
    pub fn set_load_change(&mut self, load: Option<LoadChange>) {
        if self.load_change() != load {
            self.set_common_option(LOAD, json!(load));
        }
    }

    /// Names the kind of node among which the target is chosen. A `how` that is no table stays as wrong as it is.
    pub fn set_kind(&mut self, name: &str) {
        if self.kind() != Some(name) {
            self.set_common_option(KIND, json!(name));
        }
    }

    /// Sets an option that all classes have, or removes it if `value` is null. Also spells out the defaults of a load.
    fn set_common_option(&mut self, name: &str, value: Value) {
        if value.is_null() {
            remove_option(&mut self.how, name);
        } else if self.how.is_null() || self.how.is_object() {
            self.how[name] = value;
        }
        if let Some(load) = self.load_change() {
            self.how[LOAD] = json!(load);
        }
    }

    /// Returns the nodes of one side, if the shape is a split.
    pub(crate) fn side(&self) -> Option<Vec<NodeId>> {
        Vec::deserialize(self.how.get(SIDE)?).ok()
    }

    pub(crate) fn set_side(&mut self, side: &[NodeId]) {
        self.how[SIDE] = json!(side);
    }

    /// Returns `how` without the options that all classes have. One that cannot be read stays, so that the class
    /// rejects it.
    #[must_use]
    pub fn class_options(&self) -> Value {
        let mut options = self.how.clone();
        if self.kind().is_some() {
            remove_option(&mut options, KIND);
        }
        if self.aim().is_some() {
            remove_option(&mut options, AIM);
        }
        if self.load_change().is_some() {
            remove_option(&mut options, LOAD);
        }
        options
    }

    /// Shortens the fault and its delay in the same proportion, so that it ends no later than `end`.
    pub(crate) fn shorten(&mut self, end: Duration) {
        if self.latest_end() > end {
            let factor = end.div_duration_f64(self.latest_end());
            let time = whole_milliseconds(self.trigger.latest().mul_f64(factor));
            self.trigger = Trigger::At { time };
            self.duration = whole_milliseconds(end.saturating_sub(time));
        }
    }

    /// Parses `how` into the options of the fault class. The error is a sentence fragment.
    pub(crate) fn options<T: DeserializeOwned>(&self) -> Result<T, String> {
        T::deserialize(self.class_options())
            .map_err(|error| format!("`how` of a {}: {error}", self.fault))
    }

    /// Like [`options`](Self::options), but returns the default options if there is no `how`.
    pub(crate) fn options_or_default<T: DeserializeOwned + Default>(&self) -> Result<T, String> {
        if self.class_options().is_null() { Ok(T::default()) } else { self.options() }
    }

    /// Fails if there is a `how`, for a class that has no options.
    pub(crate) fn check_no_options(&self) -> Result<(), String> {
        if self.class_options().is_null() {
            Ok(())
        } else {
            Err(format!("a {} takes no `how`", self.fault))
        }
    }
}

/// Removes an option from a `how`, which becomes null if it has no other.
pub(crate) fn remove_option(how: &mut Value, name: &str) {
    let Some(options) = how.as_object_mut() else { return };
    if options.remove(name).is_some() && options.is_empty() {
        *how = Value::Null;
    }
}

/// Rounds a time down to the resolution of schedules.
pub(crate) fn whole_milliseconds(time: Duration) -> Duration {
    Duration::from_millis(u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(how: &Value) -> Entry {
        let trigger = json!({"at": {"ms": 5}});
        let fields = json!({"id": 1, "fault": "kill", "trigger": trigger, "duration_ms": 10, "target": "one", "how": how, "seed": 2});
        serde_json::from_value(fields).unwrap()
    }

    #[test]
    fn the_common_options_are_separate_from_those_of_the_class() {
        let stored = entry(&json!({
            "orderly": true,
            "among": "db",
            "moment": {"any_of": [], "within_ms": 100},
            "load": {"speedup": 10, "mix": "growth"},
        }));

        assert_eq!(stored.class_options(), json!({"orderly": true}));
        assert_eq!(stored.kind(), Some("db"));
        assert_eq!(stored.load_change().map(|load| load.speedup.get()), Some(10));
        // The entry begins at 5 ms and lasts 10 ms.
        assert_eq!(
            stored.latest_end(),
            Duration::from_millis(115),
            "the wait for the moment adds 100 ms"
        );

        let mut rebuilt = entry(&stored.class_options());
        rebuilt.set_kind("db");
        rebuilt.set_aim(stored.aim().as_ref());
        rebuilt.set_load_change(stored.load_change());
        assert_eq!(rebuilt, stored);
    }

    #[test]
    fn options_that_cannot_be_read_are_kept_for_the_class_to_reject() {
        for how in [json!({"load": {"sped": 2}}), json!({"moment": 1, "among": 2}), json!("loud")] {
            let mut stored = entry(&how);
            stored.set_aim(None);
            stored.set_load_change(None);
            assert_eq!(stored.class_options(), how);
            assert!(stored.check_no_options().is_err(), "{how}");
        }
    }
}
