//! Says whether the claim `detects_repeats` was tested.

use super::add_summary;
use crate::{Check, Doubt, Subject};
use records::{Observation, Observed};

const REMEDY: &str = "the workload's changes must send `{id}`, or the client program must say `\"ids\":true`; see `harness help claims`";
const HINT: &str = "if the store answers a repeat with an error, list that under `refused`";

/// Does nothing for a run without the claim.
pub(super) fn judge(check: &mut Check, observations: &[Observation]) {
    let counts = observations.iter().find_map(|observation| match observation.what {
        Observed::Repeats { counts, .. } => Some(counts),
        _ => None,
    });
    let Some(counts) = counts else { return };
    let claim = Subject::claim("detects_repeats");
    if counts.answered + counts.refused > 0 {
        check.tested.insert(claim);
        return add_summary(check, &counts.describe());
    }
    let text = "`detects_repeats` was not tested: no repeated request was answered";
    check.add_doubt(Doubt::untested(claim, text, REMEDY));
    check.hints.push(HINT.to_owned());
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Verdict;
    use records::RepeatCounts;

    #[test]
    fn a_claim_without_a_repeat_is_untested() {
        // One answered repeat is enough to test the claim.
        for (answered, verdict) in [(0, Verdict::Unknown), (1, Verdict::Valid)] {
            let counts = RepeatCounts { answered, ..Default::default() };
            let what = Observed::Repeats { counts, late: Vec::new() };
            let observations = [Observation { time: history::Nanos(1), what }];
            let mut check = Check::default();
            judge(&mut check, &observations);
            assert_eq!(check.verdict(), verdict);
            assert_eq!(check.tested.contains(&Subject::claim("detects_repeats")), answered > 0);
        }
    }
}
