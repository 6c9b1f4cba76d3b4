//! The check `assertions`. One false `always` is a violation. A `sometimes` that never held only shows that the run tested
//! too little.

use super::{Breach, invalid, source};
use crate::verdicts::evidence::facts::Facts;
use crate::verdicts::failures::{DistinctFailure, FailureKind, Gravity, Signature};
use crate::verdicts::{Check, CheckName, Verdict, fact};
use records::values::text::{first_of, label};
use records::{Assertion, AssertionKind, Stated, Statement};
use std::collections::BTreeMap;

/// The maximum length of an assertion's message in a sentence.
const QUOTED_CHARACTERS: usize = 120;

/// Judges the stated assertions. Returns `None` if there are none, and none went unread.
pub(in crate::verdicts) fn check(statements: &[Statement], facts: &Facts<'_>) -> Option<Check> {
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
    for reports in by_id.values() {
        let (_, assertion) = reports[0];
        let has_held = reports.iter().any(|(_, report)| report.holds == Some(true));
        if let Some(first_breach) = reports.iter().find(|(_, report)| report.is_broken()) {
            broken.push(*first_breach);
        } else if assertion.kind.must_be_seen() && !has_held {
            unseen.push(never_seen(assertion));
        }
    }

    broken.sort_by_key(|(statement, _)| statement.time);
    let texts: Vec<String> = broken.iter().map(|(_, assertion)| what_broke(assertion)).collect();
    let check = if let Some(message) = first_of(&texts) {
        invalid(CheckName::Assertions, message, broken.into_iter().map(breach).collect(), facts)
            .with_symptoms(texts)
    } else if let Some(message) = first_of(&gaps) {
        Check::of(CheckName::Assertions, Verdict::Unknown, message)
    } else if let Some(message) = first_of(&unseen) {
        let mut check = Check::of(CheckName::Assertions, Verdict::Unknown, message);
        check.hints.push("a longer `--time` or other `--faults` may reach that case".to_owned());
        check
    } else {
        Check::of(
            CheckName::Assertions,
            Verdict::Valid,
            summary(by_id.keys().map(|(_, kind)| *kind)),
        )
    };

    Some(
        check
            .fact("assertions", by_id.len())
            .with(fact::NEVER_HELD, unseen)
            .with(fact::UNREAD, gaps),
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
    let mut failure = DistinctFailure::new(signature, Gravity::WrongAnswer, what_broke(assertion));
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
