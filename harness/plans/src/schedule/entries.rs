//! Checks the entries of a schedule by themselves, without the claims of a system.

use super::moments;
use faults::{Fault, Schedule};
use records::values::exit::Failure;
use std::collections::BTreeMap;
use std::time::Duration;

/// Checks the entries of a schedule, and their references to each other.
pub(crate) fn check_entries(schedule: &Schedule, work: Duration) -> Result<(), Failure> {
    let mut places = BTreeMap::new();
    for (place, entry) in schedule.entries.iter().enumerate() {
        if places.insert(entry.id, place).is_some() {
            return Err(Failure::usage(format!("two entries have the id {}", entry.id)));
        }
        check_entry(entry, work)
            .map_err(|why| Failure::usage(format!("entry {}: {why}", entry.id)))?;
    }

    for (place, entry) in schedule.entries.iter().enumerate() {
        let Some(other) = entry.same_as else { continue };
        let is_other_earlier = places.get(&other).is_some_and(|&other_place| {
            let trigger = schedule.entries[other_place].trigger;
            // The nemesis begins the entries of one instant in the order of the schedule.
            let wins_tie = other_place < place && trigger.latest() <= entry.trigger.earliest();
            wins_tie || trigger.earliest() < entry.trigger.latest()
        });
        if !is_other_earlier {
            let id = entry.id;
            let why = "no entry with this id begins earlier";
            return Err(Failure::usage(format!("entry {id}: `same_as = {other}`: {why}")));
        }
    }
    moments::check(schedule).map_err(Failure::usage)
}

/// Validates an entry for a work phase of length `work`.
fn check_entry(entry: &faults::Entry, work: Duration) -> Result<(), String> {
    let fault = find_fault(&entry.fault, "--schedule").map_err(|unknown| unknown.message)?;
    if entry.duration.is_zero() {
        return Err("its duration is zero".to_owned());
    }
    if let faults::Trigger::OnLeaderChange { armed, after, latest } = entry.trigger
        && latest < armed.saturating_add(after)
    {
        return Err("its latest start is before its earliest start".to_owned());
    }
    if entry.latest_end() > work {
        return Err("it ends after the work does".to_owned());
    }
    if entry.shape.is_some() && !fault.class().has_shapes {
        return Err(format!("a {} has no `shape`; leave it out", entry.fault));
    }
    if entry.heal.is_some() && !fault.class().has_heals {
        return Err(format!("a {} has no `heal`; leave it out", entry.fault));
    }
    Ok(())
}

/// Returns the class of this name, which was given in `flag`.
pub(crate) fn find_fault(name: &str, flag: &str) -> Result<&'static dyn Fault, Failure> {
    faults::registry::by_name(name).ok_or_else(|| {
        if name == faults::OwnClass::WIPE {
            let why = "`wipe` is no fair test: the system does not claim to survive the loss of a node's data";
            return Failure::usage(why).hint("a system file claims it with a table `[faults.wipe]`");
        }
        let known: Vec<&str> = faults::registry::in_scope().into_iter().map(|fault| fault.name()).collect();
        Failure::unknown_name("fault", name, flag, &known)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schedule_file::parse;

    #[test]
    fn same_as_names_an_entry_that_begins_first() {
        for (first, second, is_accepted, why) in [
            ("at = '1s'", "at = '2s', same_as = 1", true, "it is earlier"),
            ("at = '1s'", "at = '1s', same_as = 1", true, "it comes first within the instant"),
            ("at = '1s', same_as = 2", "at = '1s'", false, "it comes second within the instant"),
            ("at = '1s'", "at = '1s', same_as = 2", false, "it is the entry itself"),
            ("on = 'leader-change', from = '1s'", "at = '1s', same_as = 1", false, "it waits"),
        ] {
            let entry = |keys| format!("{{ fault = 'slow', for = '1s', {keys} }}");
            let written = parse(&format!("entry = [{}, {}]", entry(first), entry(second))).unwrap();
            let checked = check_entries(&written.schedule, Duration::from_secs(60));
            assert_eq!(checked.is_ok(), is_accepted, "{why}");
        }
    }
}
