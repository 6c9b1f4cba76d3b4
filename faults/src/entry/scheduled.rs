//! The successor of [`Entry`], which was released and cannot get further fields.
//!
//! Code that makes or changes faults uses [`ScheduledFault`]. Files, schedules and the trait [`Fault`](crate::Fault) have
//! an [`Entry`], which stores the further fields as options in `how`. Only this file writes them there.

use super::{AIM, Entry, KIND, LOAD, LoadChange, Trigger, remove_option, whole_milliseconds};
use crate::moments::Aim;
use crate::network::link::Heal;
use crate::network::shape::PartitionShape;
use crate::target::Target;
use serde_json::{Value, json};
use std::time::Duration;

/// One fault of a schedule. A field without a description is that of [`Entry`].
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScheduledFault {
    pub id: u64,
    pub fault: String,
    pub trigger: Trigger,
    pub duration: Duration,
    pub target: Target,
    pub same_as: Option<u64>,
    pub shape: Option<PartitionShape>,
    pub heal: Option<Heal>,
    pub seed: u64,
    /// The options that the fault's class defines. Null if there are none.
    pub options: Value,
    /// The name of the [kind of node](crate::NodeKind) among which the target is chosen.
    pub kind: Option<String>,
    /// The moments that the fault waits for once it is due.
    pub aim: Option<Aim>,
    /// How the clients work from shortly before the fault is due until it has ended, if not as usual.
    pub load: Option<LoadChange>,
}

impl ScheduledFault {
    /// Returns the latest time at which the fault can still be in effect, if nothing is delayed.
    #[must_use]
    pub fn latest_end(&self) -> Duration {
        super::latest_end(self.trigger, self.aim.as_ref(), self.duration)
    }

    /// Shortens the wait for a moment, so that the fault ends by `end` if it can.
    pub fn limit_wait(&mut self, end: Duration) {
        let overrun = self.latest_end().saturating_sub(end);
        if let Some(aim) = &mut self.aim {
            aim.within = whole_milliseconds(aim.within.saturating_sub(overrun));
        }
    }

    /// Returns the fault in its released form.
    #[must_use]
    pub fn to_entry(&self) -> Entry {
        let mut how = self.options.clone();
        // Options that are no table stay as wrong as they are, and the class rejects them.
        if how.is_null() || how.is_object() {
            let fields =
                [(KIND, json!(self.kind)), (AIM, json!(self.aim)), (LOAD, json!(self.load))];
            for (name, value) in fields.into_iter().filter(|(_, value)| !value.is_null()) {
                how[name] = value;
            }
        }
        let Self { id, trigger, duration, target, same_as, shape, heal, seed, .. } = *self;
        let fault = self.fault.clone();
        Entry { id, fault, trigger, duration, target, same_as, shape, heal, how, seed }
    }

    /// Returns these faults in their released form.
    #[must_use]
    pub fn to_entries(faults: &[Self]) -> Vec<Entry> {
        faults.iter().map(Self::to_entry).collect()
    }
}

impl From<&Entry> for ScheduledFault {
    /// A field that cannot be read stays among the options, so that the class rejects it.
    fn from(entry: &Entry) -> Self {
        let kind = entry.kind().map(str::to_owned);
        let aim = entry.aim();
        let load = entry.load_change();
        let mut options = entry.how.clone();
        for (name, is_read) in
            [(KIND, kind.is_some()), (AIM, aim.is_some()), (LOAD, load.is_some())]
        {
            if is_read {
                remove_option(&mut options, name);
            }
        }
        let Entry { id, trigger, duration, target, same_as, shape, heal, seed, .. } = *entry;
        let fault = entry.fault.clone();
        Self {
            id,
            fault,
            trigger,
            duration,
            target,
            same_as,
            shape,
            heal,
            seed,
            options,
            kind,
            aim,
            load,
        }
    }
}

impl Entry {
    /// Changes the entry through its successor.
    #[doc(hidden)]
    pub fn edit(&mut self, change: impl FnOnce(&mut ScheduledFault)) {
        let original = ScheduledFault::from(&*self);
        let mut fault = original.clone();
        change(&mut fault);
        // The conversion spells out the defaults of a load, so an entry without a change is left alone.
        if fault != original {
            *self = fault.to_entry();
        }
    }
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
    fn the_further_fields_leave_the_options_and_return_to_them() {
        let stored = entry(&json!({
            "orderly": true,
            "among": "db",
            "moment": {"any_of": [], "within_ms": 100},
            "load": {"speedup": 10, "mix": "growth"},
        }));
        let fault = ScheduledFault::from(&stored);
        assert_eq!(fault.options, json!({"orderly": true}));
        assert_eq!(fault.kind.as_deref(), Some("db"));
        assert_eq!(fault.load.map(|load| load.speedup.get()), Some(10));
        assert_eq!(fault.latest_end(), Duration::from_millis(115));
        assert_eq!(fault.to_entry(), stored);
    }

    #[test]
    fn options_that_cannot_be_read_are_kept_for_the_class_to_reject() {
        for how in [json!({"load": {"sped": 2}}), json!({"moment": 1, "among": 2}), json!("loud")] {
            let stored = entry(&how);
            assert_eq!(ScheduledFault::from(&stored).to_entry(), stored);
            assert!(stored.check_no_options().is_err(), "{how}");
        }
    }
}
