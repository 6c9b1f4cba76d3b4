//! Advice for a run that is unknown because a busy machine kept its cluster in elections.

use crate::evidence::facts::Facts;
use crate::{Check, Verdict, VerdictDocument};
use history::Nanos;
use records::event::Phase;
use records::plan::{PlanRecord, built_in};
use records::recovery::Wait;
use records::values::duration::text;
use std::time::Duration;

/// Fewer elections do not explain why a run has tested too little.
const LEAST_ELECTIONS: usize = 5;
/// An election counts if this time before it was free of faults, and the nodes lost more than half of it.
const CALM_TIME: Duration = Duration::from_secs(2);
/// The end of a warning about timeouts, which the elections explain better.
pub(crate) const RATE_ADVICE: &str =
    "; a lower `--rate` or a longer `--timeout` shows whether the load is the cause";

/// If elections under load explain an unknown verdict, says so in place of the advice on the time and the rate.
pub(crate) fn advise(document: &mut VerdictDocument, facts: &Facts<'_>, plan: &PlanRecord) {
    let takes_election = built_in::find(&plan.system).is_some_and(|system| system.takes_election);
    let election = takes_election.then_some(plan.election);
    if document.verdict == Verdict::Unknown {
        replace_advice(&mut document.checks, facts, election);
    }
}

fn replace_advice(checks: &mut [Check], facts: &Facts<'_>, election: Option<Duration>) {
    let elections = elections_under_load(facts);
    if elections < LEAST_ELECTIONS {
        return;
    }

    let remedy = match election {
        Some(election) => format!("start a run with a longer `--election` than {}", text(election)),
        None => "give the nodes a longer election timeout".to_owned(),
    };
    let remedy = format!(
        "the machine was too busy for the cluster to keep a leader: {elections} elections began without a fault; stop other work, or {remedy}"
    );
    for check in checks.iter_mut().filter(|check| check.judges_liveness()) {
        for warning in &mut check.warnings {
            *warning = warning.replace(RATE_ADVICE, "");
        }
        for doubt in &mut check.doubts {
            doubt.remedy.clone_from(&remedy);
        }
    }
}

/// Counts how often a node reported a new term during the work or later, while the machine was busy and no fault was near.
fn elections_under_load(facts: &Facts<'_>) -> usize {
    let Some(work) = facts.phase(Phase::Work) else { return 0 };
    let lost = facts.lost_time();
    let is_due_to_load = |time: Nanos| {
        let before = Wait::until(time, CALM_TIME);
        let has_fault = facts.injections.iter().any(|fault| fault.overlaps(before.from, time));
        time >= work && !has_fault && lost.explains(before, CALM_TIME / 2)
    };

    let mut highest_term = 0;
    let mut elections = 0;
    for observation in facts.observations {
        let Some((_, _, term)) = observation.status() else { continue };
        if term > highest_term {
            highest_term = term;
            elections += usize::from(is_due_to_load(observation.time));
        }
    }
    elections
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::evidence::facts::Injection;
    use crate::{CheckName, Doubt};
    use history::{Header, History, Order};
    use records::recovery::{Loss, WaitRecord};
    use records::{Observation, Observed};
    use serde_json::json;

    const LONGER: &str = "try a longer `--time`";

    fn at(second: u64) -> Nanos {
        Nanos(second * 1_000_000_000)
    }

    /// Returns the hints of a check after a run with a new term in each second from 11 to 20.
    /// The busy machine takes `lost_percent` of each second from the nodes.
    fn hints(name: CheckName, lost_percent: u64, injections: &[Injection]) -> Vec<String> {
        let work = Observation { time: at(1), what: Observed::Phase { phase: Phase::Work } };
        let mut observations = vec![work];
        for term in 11..=20 {
            let status = json!({"type": "status", "node": "n1", "role": "leader", "term": term, "commit": 0, "last": 0});
            let what = serde_json::from_value(status).unwrap();
            observations.push(Observation { time: at(term), what });
        }
        let lost = Nanos(at(1).0 * lost_percent / 100);
        let loss =
            |second| WaitRecord::Machine(Loss { from: at(second), to: at(second + 1), lost });
        let waits = Vec::from_iter((0..20).map(loss));
        let history = History::from_events(Header::new("kv"), Vec::new(), Order::Time).unwrap();
        let waits = Some(&waits[..]);
        let facts = Facts { observations: &observations, injections, waits, ..Facts::of(&history) };

        let mut checks = [Check::doubted(name, Doubt::suspicious("too little", LONGER))];
        replace_advice(&mut checks, &facts, Some(Duration::from_millis(45)));
        checks[0].doubts.iter().map(|doubt| doubt.remedy.clone()).collect()
    }

    #[test]
    fn elections_on_a_busy_machine_replace_the_advice_to_run_longer() {
        let hint = "the machine was too busy for the cluster to keep a leader: 10 elections began without a fault; \
                    stop other work, or start a run with a longer `--election` than 45ms";
        assert_eq!(hints(CheckName::Coverage, 90, &[]), [hint]);
    }

    #[test]
    fn the_machine_is_not_blamed_for_what_it_does_not_explain() {
        let fault = Injection { start: at(5), end: Some(at(15)), ..Injection::default() };
        for (name, lost_percent, faults, why) in [
            (CheckName::Coverage, 30, vec![], "the nodes had most of their time"),
            (CheckName::Coverage, 90, vec![fault], "only three elections are far from the fault"),
            (CheckName::Linearizable, 90, vec![], "a longer timeout does not shorten a search"),
        ] {
            assert_eq!(hints(name, lost_percent, &faults), [LONGER], "{why}");
        }
    }
}
