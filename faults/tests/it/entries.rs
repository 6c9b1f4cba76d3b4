//! Builds entries by hand, and draws rounds of them.

use faults::{Entry, Round, RoundOptions, ScheduleError, Settings, Target, Trigger};
use std::time::Duration;

/// Returns an entry without options. Its id and its seed are 1.
pub(crate) fn plain_entry(fault: &str, target: Target, at_ms: u64, duration_ms: u64) -> Entry {
    Entry {
        id: 1,
        fault: fault.to_owned(),
        trigger: Trigger::At { time: Duration::from_millis(at_ms) },
        duration: Duration::from_millis(duration_ms),
        target,
        same_as: None,
        shape: None,
        heal: None,
        how: serde_json::Value::Null,
        seed: 1,
    }
}

/// Draws the rounds for an election timeout of 300 ms.
pub(crate) fn draw_rounds(settings: &Settings) -> Result<Vec<Round>, ScheduleError> {
    let options =
        RoundOptions { election: Some(Duration::from_millis(300)), ..RoundOptions::default() };
    Round::draw(settings, &options)
}

/// Returns the entries of all rounds of [`draw_rounds`].
pub(crate) fn draw_entries(settings: &Settings) -> Vec<Entry> {
    draw_rounds(settings).unwrap().into_iter().flat_map(|round| round.schedule.entries).collect()
}
