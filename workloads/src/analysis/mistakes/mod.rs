//! Explains violations that are probably caused by mistakes in a client or recorder.
//!
//! Many violations are recording mistakes rather than bugs in the system: a timeout recorded as a
//! failure, a number read as a string, mixed-up keys, or clock skew. [`explain`] searches the whole
//! history for such a mistake, and prepends the explanation to the violation's sentences.
//!
//! The operations that the explanation names are added to the violation, so that they are printed, drawn and written to
//! `counterexample.jsonl`. The write that a stale read saw is added too. Without it, the counterexample would seem to
//! show a value that was never written.
//!
//! Invariant: judging the counterexample alone gives the same sentences. The sentences are
//! therefore taken from the verdict on the counterexample, not on the whole history. If the
//! explanation names more operations, they are added and the counterexample is judged again
//! ([`Explainer::explain_until_stable`]).
//!
//! `failures` finds failed operations with an effect, for which `writers` follows the values.

mod failures;
mod misplaced;
mod missing_element;
mod values;
mod writers;

pub(crate) use values::are_alike;

use crate::analysis::judge::counterexample_header;
use crate::decode::label;
use crate::promise::{self, explain_failure, failed, find, may_be_misrecorded, truncated};
use crate::rule::IMPOSSIBLE;
use crate::{JudgeOptions, MISMATCH, Object, Properties, Workload};
use checker::{CheckResult, Limits, Verdict, Violation};
use history::{Header, History, Operation, Outcome, Process};
use serde_json::Value;
use std::cell::Cell;
use std::collections::{BTreeSet, HashMap, HashSet};

/// How many violations to explain. Users only read the first few.
const MAX_EXPLAINED: usize = 64;
/// How many times a counterexample may change before giving up on a stable explanation.
const MAX_ROUNDS: usize = 6;
/// How many values per answer to look up writers for.
const MAX_VALUES: usize = 16;
/// A history with more operations than this gets at most [`MAX_SEARCHES`] searches for values.
const MANY_OPERATIONS: usize = 50_000;
const MAX_SEARCHES: usize = 8;
/// The step limit for judging a counterexample. Reaching it takes less than a tenth of a second.
const STEPS: u64 = 1_000_000;

/// Explains each violation by a common mistake where possible, and adds the operations that the
/// explanation names. Then moves the explained violations to the front. Within each group, they
/// stay sorted by size.
pub fn explain(
    workload: &dyn Workload,
    history: &History,
    judgement: &mut CheckResult,
    options: &JudgeOptions<'_>,
) {
    explain_mistakes(workload, history, judgement, options);
}

/// Like [`explain`], adds advice to the violations and moves those with a likely mistake to the front. Returns
/// for each violation how many of its first sentences do not come from the search.
pub fn explain_mistakes(
    workload: &dyn Workload,
    history: &History,
    judgement: &mut CheckResult,
    options: &JudgeOptions<'_>,
) -> Vec<usize> {
    let steps = STEPS.min(options.limits.steps);
    let limits = Limits { steps, ..options.limits };
    let options = JudgeOptions { limits, threads: 1, certify: false, ..options.clone() };
    let properties = workload.properties();
    let explainer = Explainer { workload, properties, options, searches: Cell::new(MAX_SEARCHES) };

    let peers = by_key(history, &judgement.violations);
    let violations = std::mem::take(&mut judgement.violations);
    // Each violation, with whether a mistake explains it and the number of its sentences of advice.
    let mut ranked: Vec<_> =
        violations.into_iter().map(|violation| (violation, (false, 0))).collect();
    for (violation, (has_mistake, advice_count)) in ranked.iter_mut().take(MAX_EXPLAINED) {
        if properties.object == Object::Set && violation.blocked.is_empty() {
            missing_element::reduce(history, violation);
        }

        // An impossible answer needs no explanation. If the counterexample is large, the checker does not say which
        // operations are blocked, so there is nothing to explain.
        if violation.by == IMPOSSIBLE || violation.blocked.is_empty() {
            *advice_count = violation.sentences.len();
            continue;
        }
        (*has_mistake, *advice_count) = if violation.earlier.is_some() {
            let later = without_earlier(history, violation);
            let peers = by_key(&later, std::slice::from_ref(violation));
            explainer.explain(&later, &peers, violation)
        } else {
            explainer.explain(history, &peers, violation)
        };
    }

    // `false` sorts first, so the violations with a mistake lead.
    ranked.sort_by_key(|(_, (has_mistake, _))| !has_mistake);
    let advice = ranked.iter().map(|(_, (_, advice))| *advice).collect();
    judgement.violations = ranked.into_iter().map(|(violation, _)| violation).collect();
    advice
}

struct Explainer<'a> {
    workload: &'a dyn Workload,
    properties: Properties,
    options: JudgeOptions<'a>,
    /// How many searches for values remain in a large history.
    searches: Cell<usize>,
}

/// For each key that has a violation, the operations on this key.
type OperationsByKey<'a> = HashMap<Option<&'a str>, Vec<&'a Operation>>;

/// The explanation of a violation.
#[derive(Default)]
struct Explanation {
    advice: Vec<String>,
    /// The operations of the violation and those that the explanation names.
    operations: BTreeSet<u64>,
}

/// A written value, with the name of its list if an operation can use several lists.
type WrittenValue<'a> = (Option<&'a Value>, &'a Value);

impl Explainer<'_> {
    /// Explains one violation. Returns whether a common mistake is the likely cause, and the number of sentences of
    /// advice.
    fn explain(
        &self,
        history: &History,
        peers: &OperationsByKey<'_>,
        violation: &mut Violation,
    ) -> (bool, usize) {
        let explanation = self.find_explanation(history, peers, violation);
        let advice = explanation.advice.clone();
        let has_mistake = !advice.is_empty();
        let (settled, advice) =
            self.explain_until_stable(history, explanation).unwrap_or((violation.clone(), advice));
        // The counterexample was judged alone. Keep what the check of the whole history said about it.
        let Violation { key, by, exact, .. } = violation;
        *violation = Violation { key: key.take(), by, exact: *exact, ..settled };
        let count = advice.len();
        violation.sentences.splice(0..0, advice);
        (has_mistake, count)
    }

    /// Judges and explains the counterexample alone, until its operations no longer change. Returns the violation and
    /// the advice, or `None` if they keep changing.
    fn explain_until_stable(
        &self,
        history: &History,
        mut explanation: Explanation,
    ) -> Option<(Violation, Vec<String>)> {
        let mut header = history.header.clone();
        for _ in 0..MAX_ROUNDS {
            let mut part = part(history, &explanation.operations);
            part.header = header;
            let mut violations = self.workload.judge(&part, &self.options).ok()?.violations;
            let is_single = violations.len() == 1;
            // If there are several violations, the smallest is enough.
            let mut violation = violations.drain(..).next()?;

            part.header = starting_header(&part.header, &violation);
            header = part.header.clone();
            let peers = by_key(&part, std::slice::from_ref(&violation));
            let next = self.find_explanation(&part, &peers, &violation);

            if is_single && next.operations == explanation.operations {
                violation.operations = next.operations.into_iter().collect();
                return Some((violation, next.advice));
            }
            explanation = next;
        }
        None
    }

    /// Finds the first mistake that explains a blocked operation, and the operations to show with the violation.
    fn find_explanation<'a>(
        &self,
        history: &'a History,
        peers: &OperationsByKey<'a>,
        violation: &Violation,
    ) -> Explanation {
        let mut explanation = Explanation {
            advice: Vec::new(),
            operations: violation.operations.iter().copied().collect(),
        };
        let blocked =
            violation.blocked.iter().filter_map(|blocked| find(history, blocked.operation));
        let blocked: Vec<&Operation> =
            blocked.filter(|operation| operation.end.is_some()).collect();

        let mut named_in_advice = BTreeSet::new();
        // The writes that the blocked and the named operations depend on.
        let mut context = BTreeSet::new();
        for operation in &blocked {
            let peers = peers.get(&operation.key.as_deref()).into_iter().flatten().copied();
            let peers = peers.filter(|peer| peer.index != operation.index).collect();
            let case = BlockedOperation { history, operation, peers };
            if explanation.advice.is_empty()
                && let Some((advice, operations)) = self.find_mistake(&case, violation)
            {
                explanation.advice = advice;
                let failures = operations.iter().filter_map(|index| find(history, *index));
                for failure in failures.filter(|operation| failed(operation)) {
                    context.extend(self.cas_dependencies(&case, failure));
                }
                named_in_advice.extend(operations);
            }
            context.extend(self.missing_writers(&case, &explanation.operations));
        }

        context.extend(&named_in_advice);
        let mut suspects: BTreeSet<u64> = named_in_advice.clone();
        suspects.extend(blocked.iter().map(|operation| operation.index));
        // Add the named operations with their context. If that is unsound, try the named ones alone.
        for additions in [context, named_in_advice] {
            let extended: BTreeSet<u64> =
                explanation.operations.union(&additions).copied().collect();
            if extended.len() > explanation.operations.len()
                && self.is_sound(history, &extended, &suspects)
            {
                explanation.operations = extended;
                break;
            }
        }

        explanation
    }

    /// Returns whether the `suspects` make `all` invalid, rather than the absence of other
    /// operations.
    fn is_sound(&self, history: &History, all: &BTreeSet<u64>, suspects: &BTreeSet<u64>) -> bool {
        let verdict = |operations| self.verdict(&part(history, operations));
        let rest = all.difference(suspects).copied().collect();
        verdict(&rest) == Some(Verdict::Valid) && verdict(all) == Some(Verdict::Invalid)
    }

    fn verdict(&self, history: &History) -> Option<Verdict> {
        self.workload.judge(history, &self.options).ok().map(|judgement| judgement.ruling)
    }

    /// Finds the first mistake that explains why the operation cannot come next in a legal order. Returns the
    /// explanation, and the operations that it names.
    fn find_mistake(
        &self,
        case: &BlockedOperation<'_>,
        violation: &Violation,
    ) -> Option<(Vec<String>, Vec<u64>)> {
        if failed(case.operation) {
            return self.explain_visible_effect(case);
        }

        let unwritten_values = self.unwritten_values(case);
        let failures = self.failures(case, violation);
        // If a successful operation wrote the required value, this may be a stale read. In that
        // case, blame a failed operation only if its error is indefinite.
        let is_likely = |failure: &&Operation| {
            !unwritten_values.is_empty() || may_be_misrecorded(reason(failure))
        };

        if !failures.is_empty()
            && (!self.properties.shows_written_values || failures.iter().all(is_likely))
        {
            let indexes = failures.iter().map(|failure| failure.index).collect();
            // A sum does not show which add it has counted. An add that took effect twice explains as much as a refusal.
            if self.properties.object == Object::Counter && !failures.iter().any(is_likely) {
                return Some((Vec::new(), indexes));
            }

            let names: Vec<String> =
                failures.iter().map(|failure| self.describe(case, failure)).collect();
            let mut advice = vec![format!(
                "{} could follow if {} had happened.",
                self.describe(case, case.operation),
                names.join(" and ")
            )];
            advice.extend(failures.first().and_then(|failure| explain_failure(failure)));
            return Some((advice, indexes));
        }

        unwritten_values
            .into_iter()
            .take(MAX_VALUES)
            .find_map(|item| self.explain_misplaced(case, item))
    }

    /// Describes an operation with its process and node: `write 38 (c1 → n2)`.
    fn describe(&self, case: &BlockedOperation<'_>, operation: &Operation) -> String {
        let text = truncated(self.workload.describe(operation));
        match label(case.history, operation.index) {
            Some(label) => format!("{text} ({label})"),
            None => text,
        }
    }
}

/// An operation that cannot come next in a legal order, together with the other operations on its
/// key.
struct BlockedOperation<'a> {
    history: &'a History,
    operation: &'a Operation,
    peers: Vec<&'a Operation>,
}

impl BlockedOperation<'_> {
    /// Returns whether a value was part of the initial state.
    fn held_at_first(&self, item: &WrittenValue<'_>) -> bool {
        let initial = self.history.header.initial_of(self.operation.key.as_deref());
        let (_, value) = *item;
        initial == value || initial.as_array().is_some_and(|items| items.contains(value))
    }
}

/// Returns the error of a failed operation. The result is empty for a mismatch.
fn reason(operation: &Operation) -> &str {
    match &operation.outcome {
        Outcome::Fail { error, .. } => error.as_deref().filter(|error| *error != MISMATCH),
        _ => None,
    }
    .unwrap_or_default()
}

/// Changes the `failures` among the `operations` into operations that never completed.
fn make_outcomes_unknown(operations: &mut [Operation], failures: &[&Operation]) {
    let mut continuing = HashSet::new();
    for operation in operations.iter_mut().rev() {
        let continues = !continuing.insert(operation.process);
        if failures.iter().any(|failure| failure.index == operation.index) {
            operation.end = None;
            operation.outcome = Outcome::Info { index: None, time: None, error: None };
            // A process cannot continue after an open operation. Other operations keep their
            // process, because only the owner can release a lock.
            if continues {
                operation.process = Process::Client(u64::MAX - operation.index);
            }
        }
    }
}

/// Groups the operations by key, for the keys on which a violation has a blocked operation.
fn by_key<'a>(history: &'a History, violations: &[Violation]) -> OperationsByKey<'a> {
    let blocked = violations.iter().flat_map(|violation| &violation.blocked);
    let blocked = blocked.filter_map(|blocked| find(history, blocked.operation));
    let mut peers: OperationsByKey<'a> =
        blocked.map(|operation| (operation.key.as_deref(), Vec::new())).collect();
    if !peers.is_empty() {
        for operation in &history.operations {
            if let Some(peers) = peers.get_mut(&operation.key.as_deref()) {
                peers.push(operation);
            }
        }
    }
    peers
}

/// Returns the header for a violation's counterexample. The initial value is the state in which the
/// counterexample starts.
fn starting_header(header: &Header, violation: &Violation) -> Header {
    match &violation.earlier {
        Some(earlier) => counterexample_header(header, violation.key.as_deref(), earlier),
        None => header.clone(),
    }
}

/// Returns a standalone history for a counterexample that omits earlier operations, whose effects
/// become the initial value. Includes the failed operations on the same key, because any of them
/// may have happened.
fn without_earlier(history: &History, violation: &Violation) -> History {
    let may_explain = |operation: &&Operation| {
        failed(operation) && operation.key.as_deref() == violation.key.as_deref()
    };
    let failures = history.operations.iter().filter(may_explain).map(|failure| failure.index);
    let operations = failures.chain(violation.operations.iter().copied()).collect();
    let mut later = part(history, &operations);
    later.header = starting_header(&history.header, violation);
    later
}

/// Returns the sub-history of the operations with these indexes.
fn part(history: &History, operations: &BTreeSet<u64>) -> History {
    promise::part(history, operations.iter().filter_map(|index| find(history, *index)))
}

#[cfg(test)]
mod tests;
