//! Says in a verdict how many moments were struck, and which fault or strike came before a failure.

use super::CheckInput;
use crate::verdicts::explanation::{Origin, scene, strike_sentence};
use crate::verdicts::facts::Facts;
use crate::verdicts::{Check, CheckName, Verdict, VerdictDocument};
use faults::{Aim, Entry, Growth, Moment, Receipt};
use records::plan::PlanRecord;
use records::{RunFolder, moments};
use serde::{Deserialize, Serialize};

/// The fact of the check `coverage` that holds a [`MomentCoverage`].
const FACT: &str = "moments";
/// How many of the moments that were never struck the verdict names. The run's own file has all.
const NAMED_LIMIT: usize = 50;

/// How much was tried, by this run and the earlier ones that it knew of.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MomentCoverage {
    pub seen: usize,
    pub struck: usize,
    pub(crate) never_struck: Vec<Moment>,
    pub(crate) growth: Vec<Growth>,
}

impl VerdictDocument {
    #[doc(hidden)]
    pub fn moments(&self) -> Option<MomentCoverage> {
        let coverage = self.checks.iter().find(|check| check.is(CheckName::Coverage))?;
        MomentCoverage::deserialize(coverage.facts.get(FACT)?).ok()
    }
}

/// Adds the moments to the check `coverage`. It becomes unknown if a moment that the schedule names never came.
pub(super) fn add_to_coverage(
    check: &mut Check,
    plan: &PlanRecord,
    receipts: &[Receipt],
    folder: Option<&RunFolder>,
) {
    let has_come = |(entry, wanted): &(&Entry, Aim)| {
        let is_alike = |one: &&Receipt| {
            (&one.fault, one.target, one.how["among"].as_str())
                == (&entry.fault, entry.target, entry.kind())
        };
        let mut aims = receipts.iter().filter(is_alike).filter_map(Receipt::aim);
        aims.any(|aim| {
            aim.in_restart == wanted.in_restart
                && aim.any_of.iter().any(|moment| wanted.any_of.contains(moment))
        })
    };
    if let Some((Entry { fault: class, .. }, wanted)) =
        plan.written_moments().into_iter().find(|one| !has_come(one))
    {
        let wanted = Vec::from_iter(wanted.any_of.iter().map(Moment::to_string)).join("` or `");
        check.verdict = Verdict::Unknown;
        check.message = format!("no node reached the moment `{wanted}` while the {class} waited");
        check.hints = vec!["moments.json in the run's folder lists the moments that came; `within` sets how long a fault waits".to_owned()];
    }
    let log = folder.filter(|_| plan.pacing.strikes_moments).map_or(Ok(None), moments::read);
    let log = log.map_err(|error| check.warnings.push(error.to_string()));
    let Ok(Some(log)) = log else { return };
    let Growth { seen, struck, .. } = log.catalog.size(0);
    let never = log.catalog.iter().filter(|(_, record)| record.struck.is_empty());
    let never_struck = never.map(|(moment, _)| moment.clone()).take(NAMED_LIMIT).collect();
    if check.verdict == Verdict::Valid && seen > 0 {
        check.message += &format!(" · {struck} of {seen} moments struck");
    }
    let coverage = MomentCoverage { seen, struck, never_struck, growth: log.growth };
    check.facts.insert(FACT.to_owned(), serde_json::json!(coverage));
}

/// Completes the [`Origin`] of the failure with its faults and the kinds of its nodes, and records the last strike.
pub(super) fn complete_origin(
    document: &mut VerdictDocument,
    facts: &Facts<'_>,
    CheckInput { receipts, plan, .. }: &CheckInput,
) -> Option<()> {
    let scene = scene(document, facts.injections, facts.observations)
        .filter(|_| !facts.observations.is_empty())?;
    let invalid = document.checks.iter_mut().filter(|check| check.verdict == Verdict::Invalid);
    let check = invalid.min_by_key(|check| check.violations.is_empty())?;
    let mut origin = Origin::of(check);
    check.violations.iter_mut().take(1).for_each(|violation| origin.name_deposed(violation));
    origin.name_faults(check, scene.to, facts, receipts);
    origin.name_kinds(plan.iter().flat_map(|plan| &plan.kinds).map(|one| &one.kind));
    origin.store(check);
    let last =
        receipts.iter().filter(|one| one.injected <= scene.to).max_by_key(|one| one.injected);
    check.facts.insert("last_strike".to_owned(), serde_json::json!(last?.strike()?));
    if check.violations.is_empty() {
        check.warnings.insert(0, format!("before that, {}", strike_sentence(last?)?));
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verdicts::explanation::ShownChecks;
    use history::{Header, History, NodeId, Order};
    use serde_json::{from_value, json};

    #[test]
    fn the_last_strike_is_a_warning_only_in_the_document() {
        let history = History::from_events(Header::new("kv"), Vec::new(), Order::Time).unwrap();
        let mut input = CheckInput::of_history(String::new(), history);
        let strike =
            json!({"node": "n2", "moment": "connect", "in_restart": false, "waited_ms": 0});
        let receipt = json!({"id": 1, "fault": "kill", "target": "one", "nodes": ["n2"], "injected": 1, "in_effect": 1,
            "healed": 2, "evidence": {"strike": strike}, "effective": true, "reason": ""});
        input.receipts = vec![from_value(receipt).unwrap()];
        let exit =
            json!({"time": 9, "type": "exit", "node": "n2", "status": "", "cause": "unexplained"});
        let facts =
            Facts { observations: &[from_value(exit).unwrap()], ..Facts::of(&input.history) };
        let crashes = Check::new("crashes", Verdict::Invalid, "n2 ended").at_nodes(&[NodeId(2)]);
        let mut document = VerdictDocument::of("run", vec![crashes]);
        complete_origin(&mut document, &facts, &input);
        assert!(document.checks[0].warnings.concat().starts_with("before that, n2 was killed"));
        assert_eq!(ShownChecks::new(&document.checks).all_warnings().count(), 0);
    }
}
