//! The check `assertions`. One false `always` is a violation. A `sometimes` that never held only shows that the run tested
//! too little.

use super::{Breach, invalid, source};
use crate::evidence::facts::Facts;
use crate::failures::{FailureKind, Finding, Gravity, Signature};
use crate::{Check, CheckName, Doubt, Subject, Turn};
use records::values::text::{first_of, label};
use records::{Assertion, AssertionKind, Stated, Statement};
use std::collections::BTreeMap;

/// The maximum length of an assertion's message in a sentence.
const QUOTED_CHARACTERS: usize = 120;
const UNSEEN_HINT: &str = "a longer `--time` or other `--faults` may reach that case";
const UNREAD_HINT: &str = "`harness help own-model` has the form and the limits of a statement";

/// Judges the stated assertions. Returns `None` if there are none, and none went unread.
pub(crate) fn check(statements: &[Statement], facts: &Facts<'_>) -> Option<Check> {
    let mut by_id: BTreeMap<_, Vec<(&Statement, &Assertion)>> = BTreeMap::new();
    let mut gaps = Vec::new();
    for statement in statements {
        match &statement.what {
            Stated::Assertion(assertion) => by_id
                .entry((&assertion.id, assertion.kind))
                .or_default()
                .push((statement, assertion)),
            Stated::Gap { text } => gaps.push(format!("{}: {text}", source(statement))),
            Stated::Program(_) | Stated::Quiet { .. } => {}
        }
    }
    if by_id.is_empty() && gaps.is_empty() {
        return None;
    }

    let mut broken = Vec::new();
    let mut unseen = Vec::new();
    let mut held = Vec::new();
    for reports in by_id.values() {
        let (_, assertion) = reports[0];
        let has_held = reports.iter().any(|(_, report)| report.holds == Some(true));
        if let Some(first_breach) = reports.iter().find(|(_, report)| report.is_broken()) {
            broken.push(*first_breach);
        } else if assertion.kind.must_be_seen() {
            let case = Subject::Case(assertion.id.clone());
            match has_held {
                true => held.push(case),
                false => unseen.push(Doubt::untested(case, never_seen(assertion), UNSEEN_HINT)),
            }
        }
    }

    broken.sort_by_key(|(statement, _)| statement.time);
    let texts: Vec<String> = broken.iter().map(|(_, assertion)| what_broke(assertion)).collect();
    let mut check = match first_of(&texts) {
        Some(message) => {
            invalid(CheckName::Assertions, message, broken.into_iter().map(breach).collect(), facts)
        }
        None => Check::passed(CheckName::Assertions, summary(by_id.keys().map(|(_, kind)| *kind))),
    };
    let never_held = Vec::from_iter(unseen.iter().map(|doubt| doubt.text.clone()));
    check.add_doubts(gaps.iter().map(|gap| Doubt::suspicious(gap, UNREAD_HINT)));
    check.add_doubts(unseen.into_iter().map(|doubt| doubt.with_turn(Turn::Round(None))));
    check.tested.extend(held);
    Some(
        check
            .figure("assertions", by_id.len())
            .figure("never_held", never_held)
            .figure("unread", gaps),
    )
}

fn quoted(assertion: &Assertion) -> String {
    format!("{} “{}”", assertion.kind.name(), label(&assertion.message, QUOTED_CHARACTERS))
}

fn what_broke(assertion: &Assertion) -> String {
    let how =
        if assertion.kind == AssertionKind::Unreachable { "was reached" } else { "was false" };
    format!("{} {how}", quoted(assertion))
}

fn never_seen(assertion: &Assertion) -> String {
    let how =
        if assertion.kind == AssertionKind::Sometimes { "never held" } else { "was never reached" };
    format!("{} {how}", quoted(assertion))
}

fn breach<'a>((statement, assertion): (&'a Statement, &Assertion)) -> Breach<'a> {
    let source = source(statement);
    let seconds = statement.time.as_seconds();
    let place = match assertion.location.as_str() {
        "" => String::new(),
        location => format!(", in {location}"),
    };
    let mut reasons = vec![format!("{source} reported this at {seconds:.2} s{place}.")];
    reasons
        .extend((!assertion.details.is_empty()).then(|| format!("Details: {}", assertion.details)));
    let signature = Signature::new(FailureKind::Assertion, &assertion.message);
    let mut failure = Finding::new(signature, Gravity::WrongAnswer, what_broke(assertion));
    failure.time = Some(statement.time);
    Breach { statement, failure, headline: format!("{source}: {}", what_broke(assertion)), reasons }
}

/// Returns `2 always, 1 sometimes: all as promised`.
fn summary(kinds: impl Iterator<Item = AssertionKind>) -> String {
    let mut counts = BTreeMap::new();
    for kind in kinds {
        *counts.entry(kind.name()).or_insert(0) += 1;
    }
    let counts: Vec<String> =
        counts.iter().map(|(name, count)| format!("{count} {name}")).collect();
    format!("{}: all as promised", counts.join(", "))
}
