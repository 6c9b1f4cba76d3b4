//! The check `planted` (`--prove`): a history that would hide most violations does not pass.

use crate::{Check, CheckName, Doubt, Subject};
use history::{History, Outcome};
use serde_json::{Map, json};
use workloads::{JudgeOptions, PlantedCounts, Workload};

/// The minimum number of planted violations for a meaningful result.
const LEAST_PLANTED: u64 = 20;
/// Below this detection rate, the verdict is unknown.
const LEAST_PERCENT: u64 = 50;
/// Below this detection rate, the check warns.
const GOOD_PERCENT: u64 = 90;

/// Plants violations into copies of a valid history, and judges how many of them the workload's check catches.
#[must_use]
pub fn planted(workload: &dyn Workload, history: &History, options: &JudgeOptions<'_>) -> Check {
    if workload.name() == workloads::api::NAME {
        let text = "no violations can be planted in the workload `api`";
        return Check::doubted(CheckName::Planted, untested(text, "leave out `--prove`"));
    }

    let counts = workloads::plant_violations(workload, history, options);
    let unknown_outcomes = history
        .operations
        .iter()
        .filter(|operation| matches!(operation.outcome, Outcome::Info { .. }))
        .count();
    let workload_advice = workload.properties().advice_if_weak;

    // The advice is shown if too few violations are caught, or if time runs out.
    let advice = if (options.stop)() {
        "time ran out; `harness check RUN --prove --budget 10m` allows more".to_owned()
    } else if history.initial_assumed && history.workload_assumed {
        "the file states no promise; `--workload` and `--initial` do".to_owned()
    } else if let Some(advice) = workload_advice {
        advice.to_owned()
    } else if unknown_outcomes > 0 {
        format!(
            "{unknown_outcomes} operations of unknown outcome can explain wrong answers; a run with a longer `--timeout` leaves fewer"
        )
    } else {
        "concurrent operations can explain wrong answers; a run with fewer `--clients` or more `--keys` has fewer".to_owned()
    };
    judge_counts(&counts, advice, (options.stop)())
}

fn untested(text: &str, remedy: &str) -> Doubt {
    Doubt::untested(Subject::of_check(CheckName::Planted), text, remedy)
}

/// Judges the share of planted violations that were caught. `is_stopped` says that the planting was cut short.
fn judge_counts(counts: &[PlantedCounts], advice: String, is_stopped: bool) -> Check {
    let planted: u64 = counts.iter().map(|count| count.planted).sum();
    let caught: u64 = counts.iter().map(|count| count.caught).sum();
    let mut message = format!("caught {caught} of {planted} planted violations");
    let mut kinds = Map::new();
    for PlantedCounts { kind, planted, caught } in counts {
        message += &format!(" · {kind} {caught}/{planted}");
        kinds.insert((*kind).to_owned(), json!({ "planted": planted, "caught": caught }));
    }
    if caught < planted {
        message += " · overlaps, unknown outcomes or repeated values can explain the others";
    }

    let mut check = Check::passed(CheckName::Planted, &message);
    let has_too_few = planted < LEAST_PLANTED;
    let is_rate_below = |percent: u64| caught * 100 < planted * percent;
    if has_too_few && !is_stopped {
        check.add_doubt(untested(
            &format!("the history has places for only {planted} violations; {LEAST_PLANTED} are needed"),
            "record more reads of changing values: `harness run` with a longer `--time` or fewer `--keys`",
        ));
    } else if has_too_few || is_rate_below(LEAST_PERCENT) {
        check.add_doubt(untested(&message, &advice));
    } else if is_stopped || is_rate_below(GOOD_PERCENT) {
        check.warnings.push(advice);
    }

    check.figure("planted", planted).figure("caught", caught).figure("kinds", kinds)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Verdict;

    #[test]
    fn few_places_or_few_catches_are_no_pass() {
        for (planted, caught, expected) in [
            // The verdict, the warnings and the doubts: 90 % is good, 50 % is just enough, and 49 % is not.
            (100, 90, (Verdict::Valid, 0, 0)),
            (100, 50, (Verdict::Valid, 1, 0)),
            (100, 49, (Verdict::Unknown, 0, 1)),
            // One place too few.
            (19, 19, (Verdict::Unknown, 0, 1)),
        ] {
            let counts = [PlantedCounts { kind: "stale read", planted, caught }];
            let check = judge_counts(&counts, "advice".to_owned(), false);
            assert_eq!((check.verdict(), check.warnings.len(), check.doubts.len()), expected);
        }
    }
}
