//! Lays drawn rounds end to end, for callers that need one schedule with fixed times.
//!
//! Nothing shows such a schedule when the cluster has recovered. It reserves the usual time for each heal instead, and
//! leaves out the rounds that exceed the fault budget. No fault is active at the end of the work phase, so that
//! operations are seen to succeed after the last heal.

use crate::classes::registry;
use crate::entry::{Entry, Trigger, whole_milliseconds};
use crate::fault::Fault;
use crate::schedule::Schedule;
use crate::schedule::rounds::{Round, RoundOptions, USUAL_ELECTION, is_within_budget};
use crate::schedule::settings::{ScheduleError, Settings};
use std::collections::BTreeSet;
use std::time::Duration;

/// The least time for the first fault of a class.
const SHORTEST_FAULT: Duration = Duration::from_millis(100);
/// The time between two rounds, in which clients are served.
const PAUSE: Duration = Duration::from_millis(300);

/// Draws a schedule with fixed times for these settings. The times suit an election timeout of 300 ms.
///
/// # Errors
/// If a class is unknown or cannot have an effect on this cluster, or the work phase is too short for all classes.
pub fn schedule(settings: &Settings) -> Result<Schedule, ScheduleError> {
    let options = RoundOptions { election: Some(USUAL_ELECTION), ..RoundOptions::default() };
    let schedule = Schedule::of_rounds(&Round::draw(settings, &options)?, settings);
    let classes = settings.faults()?.len();
    let is_complete = schedule.classes().len() == classes;
    is_complete.then_some(schedule).ok_or(ScheduleError::TooShort { work: settings.work, classes })
}

impl Schedule {
    /// Returns the faults of as many rounds as fit into the work phase. The first fault of a class is shortened to
    /// leave time for the other classes. In a very short run, some classes are missing nevertheless.
    #[must_use]
    pub fn of_rounds(rounds: &[Round], settings: &Settings) -> Self {
        let work = settings.work;
        // The end is free of faults for 5% of the work phase or a second, but for no more than a quarter of it.
        let quiet_end = Duration::from_secs(1).max(work / 20).min(work / 4);
        let last_heal = work.saturating_sub(quiet_end);

        let mut unplayed: BTreeSet<&str> = settings.classes.iter().map(String::as_str).collect();
        let mut start = whole_milliseconds(Duration::from_millis(500).min(work / 30));
        let mut entries = Vec::<Entry>::new();
        let mut skipped_in_a_row = 0;

        for round in rounds.iter().cycle() {
            let mut schedule = round.schedule.clone();
            let time_left = last_heal.saturating_sub(start);
            let has_new_class = schedule.classes().iter().any(|class| unplayed.contains(class));
            // A new class gets an equal share of the time that is left.
            if has_new_class && let [entry] = &mut schedule.entries[..] {
                let time_for_heals = unplayed.iter().map(|class| heal_time(class)).sum();
                let time_per_class =
                    time_left.saturating_sub(time_for_heals) / unplayed.len() as u32;
                entry.shorten(time_per_class.max(SHORTEST_FAULT));
            }

            let ends =
                schedule.entries.iter().map(|entry| entry.latest_end() + heal_time(&entry.fault));
            let length = ends.max().unwrap_or_default();
            // A round without a new class waits until every class has been played.
            let may_play = has_new_class || unplayed.is_empty();
            let fits =
                may_play && length <= time_left && is_within_budget(&schedule.entries, settings);
            if !fits {
                skipped_in_a_row += 1;
                if skipped_in_a_row > rounds.len() {
                    break;
                }
                continue;
            }

            unplayed.retain(|class| !schedule.classes().contains(class));
            let last_id = entries.last().map_or(0, |entry| entry.id);
            schedule.renumber(last_id);
            let moved = |entry: Entry| Entry { trigger: later(entry.trigger, start), ..entry };
            entries.extend(schedule.entries.into_iter().map(moved));
            start += length;
            if unplayed.is_empty() {
                start += PAUSE;
            }
            skipped_in_a_row = 0;
        }

        entries.sort_by_key(|entry| entry.trigger.earliest());
        number_in_order(&mut entries);
        Self { entries }
    }
}

fn heal_time(class: &str) -> Duration {
    registry::by_name(class).map_or(Duration::ZERO, Fault::heal_time)
}

fn later(trigger: Trigger, by: Duration) -> Trigger {
    match trigger {
        Trigger::At { time } => Trigger::At { time: time + by },
        Trigger::OnLeaderChange { armed, after, latest } => {
            Trigger::OnLeaderChange { armed: armed + by, after, latest: latest + by }
        }
    }
}

/// Numbers the entries from 1, and updates their references to each other.
fn number_in_order(entries: &mut [Entry]) {
    let mut ids: Vec<(u64, u64)> = entries.iter().map(|entry| entry.id).zip(1..).collect();
    ids.sort_unstable();
    let new_id =
        |old: u64| ids.binary_search_by_key(&old, |(old, _)| *old).map_or(0, |at| ids[at].1);
    for entry in entries {
        entry.id = new_id(entry.id);
        entry.same_as = entry.same_as.map(new_id);
    }
}
