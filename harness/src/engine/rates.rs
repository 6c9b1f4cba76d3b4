//! `rates.json`: the rates that a run played while it looked for one that the system bears.
//!
//! That load comes before the planned time, so the plan lacks it. It can cause a failure, so a replay plays it too.

use super::phases::overload;
use crate::migrate;
use records::record::read_json;
use records::values::duration::as_text;
use records::{ResultsError, RunFolder, write_json};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use std::time::Duration;

const FORMAT: u32 = 1;

/// A time in which the clients had one rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RatePeriod {
    pub(crate) rate_per_second: u32,
    /// The time since the start of the run.
    #[serde(with = "as_text")]
    pub(crate) from: Duration,
    #[serde(with = "as_text")]
    pub(crate) until: Duration,
}

#[derive(Serialize, Deserialize)]
struct RatesFile {
    rates: u32,
    periods: Vec<RatePeriod>,
}

fn path(run: &RunFolder) -> PathBuf {
    run.root().join("rates.json")
}

pub(super) fn write(run: &RunFolder, periods: Vec<RatePeriod>) -> Result<(), ResultsError> {
    write_json(&path(run), &RatesFile { rates: FORMAT, periods })
}

/// Returns what a run played before its planned time. Empty if its rate was fixed.
pub(crate) fn read(run: &RunFolder) -> Vec<RatePeriod> {
    if let Some(file) = read_json::<RatesFile>(&path(run), "rates", FORMAT).present() {
        return file.periods;
    }
    match migrate::lowered_rate(run) {
        Some((planned, last)) => overload::longest_search(planned, last),
        None => Vec::new(),
    }
}

/// Returns the rates that a run tried in turn. Empty if it kept one rate.
pub(crate) fn lowered(run: &RunFolder) -> Vec<u32> {
    let periods = read(run);
    if periods.len() < 2 {
        return Vec::new();
    }
    periods.iter().map(|period| period.rate_per_second).collect()
}
