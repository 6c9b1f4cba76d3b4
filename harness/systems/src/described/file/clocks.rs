//! The keys that say how wrong the clocks of the nodes may be. Without them, a system gets no clock faults.

use crate::FaultProfile;
use faults::{Budget, Capability};
use records::values::duration;
use serde::Deserialize;
use std::time::Duration;

const MAX_DRIFT_PPM: u32 = 500_000;

/// How far the wall clock of a node may be from the true time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(super) enum Tolerance {
    #[default]
    None,
    Bound(Duration),
    Any,
}

impl TryFrom<String> for Tolerance {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        match (text.as_str(), duration::parse(&text)) {
            ("none", _) => Ok(Self::None),
            ("any", _) => Ok(Self::Any),
            (_, Ok(bound)) if bound.as_millis() > 0 => Ok(Self::Bound(bound)),
            _ => Err("expected `any`, `none` or a duration of at least 1ms".to_owned()),
        }
    }
}

/// How much too fast or too slow the clocks of a node may run, in parts per million.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(try_from = "i64")]
pub(super) struct Drift(u32);

impl TryFrom<i64> for Drift {
    type Error = String;

    fn try_from(ppm: i64) -> Result<Self, String> {
        let ppm = u32::try_from(ppm).ok().filter(|ppm| *ppm <= MAX_DRIFT_PPM);
        ppm.map(Self).ok_or_else(|| format!("expected a number from 0 to {MAX_DRIFT_PPM}"))
    }
}

/// What the file claims about clocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ClockClaim {
    pub(super) skew: Tolerance,
    pub(super) drift: Drift,
}

impl ClockClaim {
    /// Applies a word such as `clock_skew=any` from the command line. Returns whether it names one of the keys.
    pub(super) fn take_override(&mut self, word: &str) -> Result<bool, String> {
        let wrong = |why| format!("`{word}` after `--`: {why}");
        match word.split_once('=') {
            Some(("clock_skew", value)) => {
                self.skew = value.to_owned().try_into().map_err(wrong)?
            }
            Some(("clock_drift_ppm", value)) => {
                // A text that is no number gets the error of a number out of range.
                self.drift = value.parse::<i64>().unwrap_or(-1).try_into().map_err(wrong)?;
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Adds the claim to a budget. A drifting clock becomes skewed, so a drift counts only together with a skew.
    pub(super) fn extend(self, budget: Budget) -> Budget {
        match self.skew {
            Tolerance::None => budget,
            _ => Budget { wall_steps: true, drift_ppm: self.drift.0, ..budget },
        }
    }

    pub(super) fn add_to(self, faults: &mut FaultProfile) {
        if self.skew == Tolerance::None {
            let why = "the system claims to tolerate no `clock_skew`; `-- clock_skew=any` claims it for one run";
            return faults.rule_out(Capability::Clock, why);
        }
        faults.capabilities.push(Capability::Clock);
        if let Tolerance::Bound(bound) = self.skew {
            faults.max_clock_skew = Some(bound);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::read_with;
    use super::*;

    /// Returns whether the class is available, the bound in milliseconds, and the budget's steps and drift.
    fn claimed(text: &str, words: &[&str]) -> (bool, Option<u128>, bool, u32) {
        let mut claim = read_with(text).unwrap().claims.clocks;
        let mut faults = FaultProfile::default();
        assert!(words.iter().all(|word| claim.take_override(word).unwrap()));
        claim.add_to(&mut faults);
        let budget = claim.extend(Budget::default());
        let is_possible = faults.why_impossible(&faults::Clock, "a").is_none();
        let bound = faults.max_clock_skew.map(|bound| bound.as_millis());
        (is_possible, bound, budget.wall_steps, budget.drift_ppm)
    }

    #[test]
    fn a_system_tolerates_only_what_it_claims() {
        let both = "clock_skew = '2s'\nclock_drift_ppm = 200";
        assert_eq!(claimed("", &[]), (false, None, false, 0), "no claim, no clock faults");
        assert_eq!(
            claimed("clock_skew = 'any'", &[]),
            (true, None, true, 0),
            "any skew has no bound"
        );
        assert_eq!(claimed(both, &[]), (true, Some(2000), true, 200), "the keys give the bounds");
        assert_eq!(
            claimed(both, &["clock_skew=none"]),
            (false, None, false, 0),
            "the command line withdraws both claims"
        );
        assert_eq!(
            claimed(both, &["clock_skew=any", "clock_drift_ppm=7"]),
            (true, None, true, 7),
            "the command line overrides the file"
        );
    }

    #[test]
    fn a_wrong_claim_is_refused() {
        for (key, value) in
            [("clock_skew", "'0ms'"), ("clock_skew", "'all'"), ("clock_drift_ppm", "500001")]
        {
            let why = read_with(&format!("{key} = {value}")).unwrap_err();
            assert!(why.contains(&format!("write it like {key} = ")), "{why}");
            let word = format!("{key}={}", value.trim_matches('\''));
            assert!(ClockClaim::default().take_override(&word).is_err(), "{word}");
        }
    }
}
