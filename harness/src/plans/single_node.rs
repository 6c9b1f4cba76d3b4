//! Fault defaults and schedules for single-node systems.

use crate::systems::System;
use faults::{Capability, Schedule, ScheduleError, Settings};

/// A single server has faults for at most `1 / STRETCH` of the time.
const FAULT_TIME_DIVISOR: u32 = 3;

/// Returns the default of `--faults`. A single server has no links to cut, so it is killed and paused if it allows that.
pub(super) fn default_faults(system: &dyn System, nodes: u16) -> &'static str {
    let is_single = nodes == 1 && system.fault_budget(nodes).down > 0;
    match [Capability::Kill, Capability::Pause]
        .map(|power| is_single && system.profile().faults.capabilities.contains(&power))
    {
        [true, true] => "kill,pause",
        [true, false] => "kill",
        [false, true] => "pause",
        [false, false] => "partition",
    }
}

/// Draws a schedule. A single server is unavailable during most faults, so its schedule is drawn for a fraction of the
/// run and then spread over the whole run, provided all classes fit in that fraction.
pub(super) fn schedule(settings: Settings) -> Result<Schedule, ScheduleError> {
    if settings.nodes == 1
        && let Ok(mut schedule) = faults::schedule(&Settings {
            work: settings.work / FAULT_TIME_DIVISOR,
            ..settings.clone()
        })
    {
        for entry in &mut schedule.entries {
            let time = entry.trigger.latest() * FAULT_TIME_DIVISOR;
            entry.trigger = faults::Trigger::At { time };
        }
        return Ok(schedule);
    }
    faults::schedule(&settings)
}
