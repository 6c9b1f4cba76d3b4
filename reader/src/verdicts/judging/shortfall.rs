//! Finds what a run in progress has yet to test, by the rules of the checks that will judge it.

use super::{CheckInput, CheckOptions, find_workload, model, requested_classes};
use crate::verdicts::coverage::{failover, moments, upgrades};
use crate::verdicts::crashes::crashes;
use crate::verdicts::facts::Facts;
use crate::verdicts::injection::injections;
use crate::verdicts::{Verdict, coverage, power, promises};
use faults::Receipt;
use history::Nanos;
use records::event::Phase;
use records::plan::{OwnWorkload, PlanRecord};
use records::recovery::time_between;
use records::{NO_PEER_TRAFFIC, Observation, Observed, RunFolder};

/// A reason why the verdict would be unknown if the work ended now, or a pass incomplete.
pub struct Shortfall {
    pub remedy: Remedy,
    pub text: String,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Remedy {
    /// The nemesis must end what it has planned.
    Patience,
    /// A further round of faults, with this class or with any.
    Round(Option<String>),
    Operations,
    /// A further round with this class, without which the run is valid too.
    OptionalRound(String),
}

/// Returns what the run has yet to test. Empty if it has tested enough, or if it cannot become valid.
///
/// The files do not say yet since when the next round has waited, and whether the nodes never talk to each other.
pub fn find(
    folder: &RunFolder,
    own: OwnWorkload,
    waiting_since: Option<Nanos>,
    are_links_unused: bool,
) -> Vec<Shortfall> {
    let Ok(mut recorded) = CheckInput::from_folder(folder) else { return Vec::new() };
    if let Some(plan) = &mut recorded.plan {
        plan.own_workload = own;
    }
    if are_links_unused {
        let what = Observed::Note { text: NO_PEER_TRAFFIC.to_owned() };
        recorded.observations.insert(0, Observation { time: Nanos(0), what });
    }
    let workload = find_workload(&recorded, &CheckOptions::default());
    let Ok(workload) = workload else { return Vec::new() };
    let Some(plan) = &recorded.plan else { return Vec::new() };
    let receipts = &recorded.receipts;
    let ended = injections(&recorded.receipts, &[]);
    let requested = requested_classes(&recorded, &ended);
    let functions = plan.functions(workload);
    let observations = &Observation::of_kind(&recorded.observations, plan.watched_kind());
    let options = CheckOptions::default();
    let effects = own.model.map(|model| model::brief_effects(model, &recorded.history, &options));
    let effects = effects.as_ref();
    let facts = &Facts { observations, effects, ..recorded.facts(&requested, &functions, &ended) };
    let stated = promises::checks(&recorded.statements, facts);
    let has_failed =
        stated.iter().chain([&crashes(facts)]).any(|check| check.verdict == Verdict::Invalid);
    if has_failed || ended.iter().any(|fault| fault.end.is_none()) {
        return Vec::new();
    }

    let mut lacks = Vec::new();
    if !plan.has_only_programs() {
        lacks.extend(power::shortfall(facts));
    }
    let is_refuted = false;
    let conditions =
        coverage::Conditions::new(facts, receipts, Some(plan), workload.properties(), is_refuted);
    lacks.extend(coverage::shortfalls(facts, (!plan.has_only_programs()).then_some(&conditions)));
    lacks.extend(unplayed(facts, plan, receipts));
    if let Some(check) = stated.into_iter().find(promises::has_unseen_case) {
        let remedy = if plan.rounds.is_empty() { Remedy::Operations } else { Remedy::Round(None) };
        lacks.push(Shortfall { remedy, text: check.message });
    }
    // Half of the time that `coverage` allows, because the wait goes on while the files are read.
    let start = facts.phase(Phase::Work).unwrap_or_default();
    let allowed = |since| time_between(start, since).max(coverage::USUAL_WAIT) / 2;
    if waiting_since.is_some_and(|since| time_between(since, facts.end()) > allowed(since)) {
        let text = "the cluster was not seen to recover".to_owned();
        lacks.push(Shortfall { remedy: Remedy::Patience, text });
    }
    lacks.extend(coverage::classes::awaited(plan, &conditions));
    lacks
}

/// Returns the failovers, upgrades and moments that the plan calls for, and that have not come.
fn unplayed(facts: &Facts<'_>, plan: &PlanRecord, receipts: &[Receipt]) -> Vec<Shortfall> {
    let mut parts = vec![
        (failover::part(facts, plan, receipts), Remedy::Round(Some("partition".to_owned()))),
        (upgrades::part(facts, plan, receipts), Remedy::Patience),
    ];
    parts.extend(moments::missed(plan, receipts).map(|part| (part, Remedy::Round(None))));
    let unknown = parts.into_iter().filter(|(part, _)| part.verdict != Verdict::Valid);
    unknown.map(|(check, remedy)| Shortfall { remedy, text: check.message }).collect()
}
