//! Says in a verdict how many moments were struck, and which fault or strike came before a failure.

use crate::records::{RunFolder, moments};
use crate::verdicts::explanation::{Origin, scene};
use crate::verdicts::facts::Facts;
use crate::verdicts::{Check, CheckName, Verdict, VerdictDocument};
use faults::{Aim, Entry, Growth, Moment, Receipt, Strike};
use records::plan::PlanRecord;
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

/// Completes the [`Origin`] of the failure with the last fault before it, and with its moment if it was a strike.
pub(super) fn name_last_strike(
    document: &mut VerdictDocument,
    facts: &Facts<'_>,
    receipts: &[Receipt],
) -> Option<()> {
    let scene = scene(document, facts.injections, facts.observations)
        .filter(|_| !facts.observations.is_empty())?;
    let last =
        receipts.iter().filter(|one| one.injected <= scene.to).max_by_key(|one| one.injected);
    let (strike, sentence) = last.and_then(strike_sentence).unzip();
    let invalid = document.checks.iter_mut().filter(|check| check.verdict == Verdict::Invalid);
    let check = invalid.min_by_key(|check| check.violations.is_empty())?;
    let mut origin = Origin::of(check);
    origin.name_faults(&scene, facts.injections, receipts, sentence.as_deref());
    match (check.violations.first_mut(), sentence) {
        (Some(violation), _) => origin.name_deposed(violation),
        (None, Some(sentence)) => check.warnings.insert(0, format!("before that, {sentence}")),
        (None, None) => {}
    }
    origin.store(check);
    check.facts.insert("last_strike".to_owned(), serde_json::json!(strike?));
    Some(())
}

fn strike_sentence(receipt: &Receipt) -> Option<(Strike, String)> {
    let strike = receipt.strike()?;
    let what = match receipt.fault.as_str() {
        "power-loss" => "lost power".to_owned(),
        "kill" => "was killed".to_owned(),
        "pause" => "was paused".to_owned(),
        "partition" => "was cut off".to_owned(),
        class => format!("got the fault {class}"),
    };
    let others = receipt.nodes.iter().filter(|node| **node != strike.node);
    let others = Vec::from_iter(others.map(ToString::to_string)).join(" ");
    let with = if others.is_empty() { "" } else { ", together with " };
    let sentence = format!("{} {what} {}{with}{others}", strike.node, strike.describe());
    Some((strike, sentence))
}
