//! What a run has played, apart from its seed, and whether two runs are alike.
//!
//! Nights, series, `shrink` and `retest` all ask [`Played::likeness`]. Only alike runs share a rate of failures.

use super::RunCommand;
use crate::engine::rates;
use reader::verdicts::{VerdictDocument, judging};
use records::RunFolder;
use records::values::secrets::masked;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// All that decides whether a run can have a failure, apart from its seed and the tested files.
///
/// A field stays empty if it is the same for all runs that are compared, as the command is in a series. In
/// `trials.jsonl`, the default stands for what the failed run has played.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Played {
    #[serde(skip_serializing_if = "String::is_empty")]
    command: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    schedule: String,
    /// The length of the work phase.
    #[serde(skip_serializing_if = "Option::is_none")]
    seconds: Option<u64>,
    /// The value of `--rate`, unless the command has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    rate: Option<u64>,
    /// The faults and settings that a series or a night has given the run, in place of those of its command.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) steering: Vec<String>,
    /// The rates that the run tried in turn, if it lowered its rate.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) lowered_rates: Vec<u32>,
    /// Whether the run gave up the timers of fast rounds, because the machine was too busy.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_slower_timers: bool,
    /// Which classes the machine could not inject, and why.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) unavailable: Vec<String>,
}

/// How a run compares with another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Likeness {
    Alike,
    /// The run has played all that the other has, and more. Its pass counts, but it may fail more often.
    More,
    Different,
}

impl Played {
    /// Returns what a finished run has added to its command.
    pub(crate) fn of_run(folder: &RunFolder, document: &VerdictDocument) -> Self {
        let unavailable = document.unavailable_classes();
        let has_slower_timers =
            judging::read_plan(folder).is_ok_and(|plan| plan.pacing.has_slower_timers);
        Self {
            lowered_rates: rates::lowered(folder),
            has_slower_timers,
            unavailable,
            ..Self::default()
        }
    }

    /// Returns what a command of a night asks for.
    pub(crate) fn of_command(command: &RunCommand, time: Duration) -> Self {
        let rate = command.value("rate").and_then(|rate| rate.parse().ok());
        let mut left_out = vec!["fail-fast", "time", "min-time"];
        left_out.extend(rate.map(|_| "rate"));
        let command = without(command, &left_out);
        Self { command, seconds: Some(time.as_secs()), rate, ..Self::default() }
    }

    /// Returns what a trial of `shrink` plays. `schedule` is the text of the file that the command names.
    pub(crate) fn of_schedule(command: &RunCommand, schedule: &str) -> Self {
        let command = without(command, &["seed", "fail-fast", "schedule", "time"]);
        Self { command, schedule: masked(schedule), ..Self::default() }
    }

    /// Stands for the start of a server on a crash state that the failed run has kept.
    pub(crate) fn kept_state() -> Self {
        Self { command: "crash state".to_owned(), ..Self::default() }
    }

    pub(crate) fn lasting(self, time: Duration) -> Self {
        Self { seconds: Some(time.as_secs()), ..self }
    }

    pub(crate) fn is_own_plan(&self) -> bool {
        self.is_like(&Self::default())
    }

    pub(crate) fn is_like(&self, other: &Self) -> bool {
        self.likeness(other) == Likeness::Alike
    }

    pub(crate) fn likeness(&self, other: &Self) -> Likeness {
        if self == other {
            return Likeness::Alike;
        }

        // Steering and a lowered rate only take away from what the command asks for.
        let has_faults = self.steering.is_empty() || self.steering == other.steering;
        let has_load = self.lowered_rates.is_empty() || self.lowered_rates == other.lowered_rates;
        let has_classes = self.unavailable.iter().all(|lack| other.unavailable.contains(lack));
        let is_more = (&self.command, &self.schedule) == (&other.command, &other.schedule)
            && is_at_least(self.seconds, other.seconds)
            && is_at_least(self.rate, other.rate)
            // Other timers give other races, and not more of them.
            && self.has_slower_timers == other.has_slower_timers
            && has_faults
            && has_load
            && has_classes;
        if is_more { Likeness::More } else { Likeness::Different }
    }
}

fn without(command: &RunCommand, flags: &[&str]) -> String {
    let mut command = command.clone();
    command.flags.retain(|flag, _| !flags.contains(&flag.as_str()));
    masked(&command.to_string())
}

/// A value that was not given is not known to be more or less than one that was.
fn is_at_least(own: Option<u64>, other: Option<u64>) -> bool {
    match (own, other) {
        (Some(own), Some(other)) => own >= other,
        _ => own == other,
    }
}

#[cfg(test)]
mod tests {
    use super::Likeness::{Alike, Different, More};
    use super::*;

    #[test]
    fn runs_are_alike_only_if_they_played_the_same() {
        let asked = |flag: &str, value: &str, seconds| {
            let command = RunCommand::default().with("rate", 60).with(flag, value);
            Played::of_command(&command, Duration::from_secs(seconds))
        };
        let usual = || asked("rate", "60", 10);
        let lowered = |rates: &[u32]| Played { lowered_rates: rates.to_vec(), ..usual() };
        let steered = Played { steering: vec!["all,-kill".to_owned()], ..usual() };
        let slower = || Played { has_slower_timers: true, ..usual() };
        let lacking = Played { unavailable: vec!["no FUSE".to_owned()], ..usual() };

        for (own, other, expected, why) in [
            (asked("fail-fast", "", 10), usual(), Alike, "only a failure ends the run early"),
            (asked("rate", "70", 10), usual(), More, "it has a higher rate"),
            (asked("rate", "60", 20), usual(), More, "it lasts longer"),
            (asked("rate", "70", 5), usual(), Different, "a higher rate does not replace time"),
            (asked("nodes", "5", 10), usual(), Different, "it has another command"),
            (lowered(&[60, 2, 20]), usual(), Different, "its faults came at a lower rate"),
            (lowered(&[60, 2, 5]), lowered(&[60, 2, 20]), Different, "it ended at another rate"),
            (usual(), lowered(&[60, 2, 20]), More, "it kept the rate that the other gave up"),
            (steered.clone(), usual(), Different, "it left out a class"),
            (usual(), steered, More, "it left out nothing"),
            (slower(), usual(), Different, "it had fewer elections"),
            (usual(), slower(), Different, "a failure may need the longer timeouts"),
            (lacking, usual(), Different, "its machine lacked a class"),
        ] {
            assert_eq!(own.likeness(&other), expected, "{why}");
        }
    }
}
