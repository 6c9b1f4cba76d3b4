//! Says whether the claim `detects_repeats` was tested.

use super::parts::{lack, summary};
use crate::verdicts::Check;
use records::{Observation, Observed};

const HINTS: [&str; 2] = [
    "the workload's changes must send `{id}`, or the client program must say `\"ids\":true`; see `harness help claims`",
    "if the store answers a repeat with an error, list that under `refused`",
];

/// Returns `None` for a run without the claim.
pub(super) fn part(observations: &[Observation]) -> Option<Check> {
    let counts = observations.iter().find_map(|observation| match observation.what {
        Observed::Repeats { counts } => Some(counts),
        _ => None,
    })?;
    if counts.answered + counts.refused > 0 {
        return Some(summary(counts.describe()));
    }
    let text = "`detects_repeats` was not tested: no repeated request was answered";
    Some(Check { hints: HINTS.map(str::to_owned).into(), ..lack(text) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verdicts::Verdict;
    use records::RepeatCounts;

    #[test]
    fn a_claim_without_a_repeat_is_untested() {
        // One answered repeat is enough to test the claim.
        for (answered, verdict) in [(0, Verdict::Unknown), (1, Verdict::Valid)] {
            let what =
                Observed::Repeats { counts: RepeatCounts { answered, ..Default::default() } };
            let observations = [Observation { time: history::Nanos(1), what }];
            assert_eq!(part(&observations).unwrap().verdict, verdict);
        }
    }
}
