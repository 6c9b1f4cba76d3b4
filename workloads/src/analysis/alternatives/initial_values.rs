//! Finds initial values under which an invalid history is valid.
//!
//! Each key is judged separately. Only operations before the first change can observe the initial
//! value, so the candidates are the values that these operations require. There are few candidates,
//! and most violations have none.

use super::InvalidHistory;
use crate::builtin::eventual_counter::{PossibleSums, visible_adds};
use crate::builtin::register::models;
use crate::builtin::transactions::unwritten_values;
use crate::decode::{counter::number, counter::sum, elements};
use crate::promise::{self, answer_and_end, failed, may_have_happened, select};
use crate::{Datum, MISMATCH, Object};
use checker::{CheckResult, Verdict};
use history::{History, Name, Operation, Outcome};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// The maximum number of initial values to try for a counter.
const MAX_SUMS: usize = 16;
/// How many reads to derive a counter's initial value from. The search checks the remaining reads.
const READS: usize = 16;

/// The initial values that explain an invalid history.
pub(super) struct InitialValues {
    pub(super) values: KeyValues,
    /// Whether the history is proven to be valid with these values.
    pub(super) decided: bool,
}

pub(super) enum KeyValues {
    /// The same value for every key.
    Same(Value),
    /// Per-key values. All other keys start out empty.
    ByKey(BTreeMap<String, Value>),
}

/// The initial values under which one key is valid or undecided. The flag is true if the key is proven valid.
type ExplainingValues = Vec<(Value, bool)>;

/// Finds initial values that explain every violation. Returns `None` if a violation has no such explanation.
pub(super) fn find(case: &InvalidHistory<'_>, judgement: &CheckResult) -> Option<InitialValues> {
    if case.workload.check() == "isolation" {
        return of_all_keys(case, unwritten_values(&case.history.operations)?);
    }
    if models::has_models(case.workload) && models::weaker_promise(&case.history.header).is_some() {
        return of_all_keys(case, models::early_values(&case.history.operations));
    }
    of_separate_keys(case, judgement)
}

/// Like [`find`], for a workload in which each key is judged on its own.
fn of_separate_keys(case: &InvalidHistory<'_>, judgement: &CheckResult) -> Option<InitialValues> {
    let stated = &case.history.header.initial_values;
    // For each invalid key, its operations and the values that explain them.
    let mut explained: BTreeMap<Option<&Name>, (History, ExplainingValues)> = BTreeMap::new();
    let mut judged = judgement.clone();

    // A check stops early after the first violation, so keys that it left undecided may be invalid too.
    // Explain the invalid keys and judge the rest again, until the rest has no violation.
    loop {
        for violation in &judged.violations {
            let key = case.operation(*violation.operations.first()?)?.key.as_ref();
            if explained.contains_key(&key) {
                continue;
            }
            if key.is_some_and(|key| stated.contains_key(key.as_str())) {
                return None;
            }

            let part = case.of_key(key);
            let values = explaining_values(case, &part, &violation.operations);
            if values.is_empty() {
                return None;
            }
            explained.insert(key, (part, values));
        }

        let rest =
            select(case.history, |operation| !explained.contains_key(&operation.key.as_ref()));
        if rest.operations.is_empty() || judged.unknown.is_empty() {
            let is_rest_valid = true;
            return choose_values(case, &explained, &rest, is_rest_valid);
        }

        judged = case.judge(&rest)?;
        if judged.ruling != Verdict::Invalid {
            let is_rest_valid = judged.ruling == Verdict::Valid;
            return choose_values(case, &explained, &rest, is_rest_valid);
        }
    }
}

/// Chooses one initial value for all keys if possible, and otherwise the first candidate of each `explained` key.
/// `rest` holds the operations of the other keys, and `decided` says whether those are proven valid.
fn choose_values(
    case: &InvalidHistory<'_>,
    explained: &BTreeMap<Option<&Name>, (History, ExplainingValues)>,
    rest: &History,
    mut decided: bool,
) -> Option<InitialValues> {
    if let Some((value, is_proven)) = same_value(case, explained, rest) {
        return Some(InitialValues {
            values: KeyValues::Same(value),
            decided: decided && is_proven,
        });
    }
    let mut values = BTreeMap::new();
    for (key, (_, candidates)) in explained {
        let (value, is_proven) = candidates.first()?;
        values.insert(key.as_ref()?.to_string(), value.clone());
        decided &= is_proven;
    }
    Some(InitialValues { values: KeyValues::ByKey(values), decided })
}

/// Tries `values` as the initial values of keys that cannot be judged separately.
fn of_all_keys(
    case: &InvalidHistory<'_>,
    mut values: BTreeMap<String, Value>,
) -> Option<InitialValues> {
    // An initial value that the header states is not questioned.
    values.retain(|key, _| !case.history.header.initial_values.contains_key(key));
    let first = values.values().next()?;
    if values.values().all(|value| value == first)
        && let Some(decided) = is_valid_from(case, case.history, first)
    {
        return Some(InitialValues { values: KeyValues::Same(first.clone()), decided });
    }
    let mut history = case.history.clone();
    history.header.initial_values.extend(values.clone());
    let verdict = case.judge(&history)?.ruling;
    let values = KeyValues::ByKey(values);
    let decided = verdict == Verdict::Valid;
    (verdict != Verdict::Invalid).then_some(InitialValues { values, decided })
}

/// Returns the initial values implied by the first answers on a key. Only these values are tried
/// with a weaker promise, because arbitrary values would excuse a duplicated add or an invented
/// item.
pub(super) fn shown_at_first(case: &InvalidHistory<'_>, key: Option<&Name>) -> Vec<Value> {
    let mut operations = case.of_key(key).operations;
    let enqueued = first_starts(&operations, "enqueue");
    // The first answers end with the first read, or with the first dequeue that shows no initial item.
    let first_answer_end = operations.iter().find_map(|operation| {
        let (answer, end) = answer_and_end(operation)?;
        let is_past_initial_items =
            || Datum::from_json(answer).is_none_or(|item| enqueued.contains_key(&item));
        (operation.f == "read" || operation.f == "dequeue" && is_past_initial_items())
            .then_some(end)
    });
    if let Some(end) = first_answer_end {
        operations.retain(|operation| operation.start <= end);
    }
    match case.object {
        Object::Set => of_set(&operations),
        Object::Counter => of_counter(&operations, case.options.stop),
        Object::Queue => of_queue(&operations),
        _ => Vec::new(),
    }
}

/// Finds one initial value that fits every key, including the keys that are valid without it.
/// The flag is true if all keys are proven valid with it.
///
/// `explained` has the operations and candidate values of each invalid key. `rest` has the other keys.
fn same_value(
    case: &InvalidHistory<'_>,
    explained: &BTreeMap<Option<&Name>, (History, ExplainingValues)>,
    rest: &History,
) -> Option<(Value, bool)> {
    let (_, values) = explained.values().next()?;
    values.iter().find_map(|(value, is_proven)| {
        let mut is_proven = *is_proven;
        for (part, candidates) in explained.values() {
            is_proven &= match candidates.iter().find(|(candidate, _)| candidate == value) {
                Some((_, is_key_proven)) => *is_key_proven,
                None => is_valid_from(case, part, value)?,
            };
        }

        if !rest.operations.is_empty() {
            let judged = judge_from(case, rest, value, case.null_may_be_unknown)?;
            match judged {
                Verdict::Valid => {}
                Verdict::Unknown => is_proven = false,
                Verdict::Invalid => return None,
            }
        }

        Some((value.clone(), is_proven))
    })
}

/// Returns the initial values under which the operations of one key are valid or undecided.
///
/// `proof` holds the indexes of the counterexample. Each value comes with whether the key is proven
/// valid under it.
fn explaining_values(case: &InvalidHistory<'_>, part: &History, proof: &[u64]) -> ExplainingValues {
    let is_register = case.object == Object::Register;
    let candidates = match case.object {
        Object::Register => of_register(&part.operations),
        Object::Set => of_set(&part.operations),
        Object::Counter => of_counter(&part.operations, case.options.stop),
        Object::Queue | Object::UnorderedQueue => of_queue(&part.operations),
        _ => Vec::new(),
    };

    // Try the counterexample first, because it is small. If it is invalid with an initial value, so
    // is the whole history. This is sound for registers, because the counterexample contains every
    // write that its reads may have seen. It is unsound if the counterexample contains a failed
    // comparison, because the write that caused the failure may be missing.
    let proof = proof.iter().filter_map(|index| case.operation(*index));
    let proof = promise::part(part, proof);
    let is_sound = is_register && !proof.operations.iter().any(is_mismatch);
    let lenient = case.null_may_be_unknown;
    let refuted = |value: &Value| {
        is_sound && judge_from(case, &proof, value, lenient) == Some(Verdict::Invalid)
    };

    let candidates = candidates.into_iter().filter(|value| !refuted(value));
    candidates
        .filter_map(|value| is_valid_from(case, part, &value).map(|sure| (value, sure)))
        .collect()
}

/// Judges a key with an initial value. Returns true if the key is valid, false if it is undecided, and `None` if it is
/// invalid.
fn is_valid_from(case: &InvalidHistory<'_>, part: &History, initial: &Value) -> Option<bool> {
    let proven_unless_invalid = |verdict| match verdict {
        Verdict::Valid => Some(true),
        Verdict::Unknown => Some(false),
        Verdict::Invalid => None,
    };
    let with_null_reads = |initial: &Value| judge_from(case, part, initial, false);
    let without_null_reads = |initial: &Value| judge_from(case, part, initial, true);
    if let Some(is_proven) = with_null_reads(initial).and_then(proven_unless_invalid) {
        return Some(is_proven);
    }
    // If the key always held a value, null reads can only mean "answer unknown", so they are
    // ignored. But ignoring them may make the history valid by itself. In that case the initial
    // value explains nothing, and accepting it would excuse lost writes.
    let explains_reads =
        case.null_may_be_unknown && without_null_reads(&Value::Null) == Some(Verdict::Invalid);
    if !explains_reads || initial.is_null() {
        return None;
    }
    without_null_reads(initial).and_then(proven_unless_invalid)
}

/// Judges operations with the initial value `start` for every key.
fn judge_from(
    case: &InvalidHistory<'_>,
    part: &History,
    start: &Value,
    null_reads_are_unknown: bool,
) -> Option<Verdict> {
    let mut part = part.clone();
    part.header.initial.clone_from(start);
    part.null_reads_are_unknown = null_reads_are_unknown;
    if let (Some(initial_elements), Object::Set) = (start.as_array(), case.object) {
        // Adding an element that is already in the set changes nothing, unless elements are removed.
        let adds = |operation: &Operation| {
            operation.f == "add" && initial_elements.contains(&operation.input)
        };
        if !part.operations.iter().any(|operation| operation.f == "remove") {
            part.operations.retain(|operation| !adds(operation));
        }
    }
    Some(case.judge(&part)?.ruling)
}

/// Returns the candidate initial values of a register: the value required by each operation that
/// may have come first.
fn of_register(operations: &[Operation]) -> Vec<Value> {
    let first_end = first_certain_end(operations).unwrap_or(u64::MAX);
    let mut values: Vec<Value> = Vec::new();
    let mut propose = |value: &Value| {
        if !value.is_null() && !values.contains(value) {
            values.push(value.clone());
        }
    };
    for operation in operations.iter().filter(|operation| operation.start <= first_end) {
        match (operation.f.as_str(), answer_and_end(operation)) {
            ("read", Some((value, _))) => propose(value),
            ("cas", _) if !failed(operation) => propose(&operation.input[0]),
            _ => {}
        }
    }
    if operations.iter().any(is_mismatch) {
        // A comparison failed, so the initial value may be one that appears nowhere in the history.
        let numbers: BTreeSet<i64> = operations.iter().flat_map(numbers).collect();
        if let Some(other) = (0..).find(|number| !numbers.contains(number)) {
            propose(&json!(other));
        }
    }
    values
}

/// Returns when the first successful operation ended. Skips reads of null, which may stand for a missing answer.
fn first_certain_end(operations: &[Operation]) -> Option<u64> {
    let certain_end = |operation: &Operation| {
        let (answer, end) = answer_and_end(operation)?;
        let is_null_read = operation.f == "read" && answer.is_null();
        if is_null_read { None } else { Some(end) }
    };
    operations.iter().filter_map(certain_end).min()
}

fn is_mismatch(operation: &Operation) -> bool {
    matches!(&operation.outcome, Outcome::Fail { error, .. } if error.as_deref() == Some(MISMATCH))
}

/// Returns all numbers in the input and the answer of a register's operation.
fn numbers(operation: &Operation) -> Vec<i64> {
    let input = &operation.input;
    let answer = answer_and_end(operation).map(|(value, _)| value);
    let pair = input.as_array().into_iter().flatten();
    pair.chain([input]).chain(answer).filter_map(Value::as_i64).collect()
}

/// Returns up to two candidates for the initial elements of a set: those that a read shows before their first add
/// began, and, if nothing is ever removed, those that every read shows.
fn of_set(operations: &[Operation]) -> Vec<Value> {
    let add_starts = first_starts(operations, "add");
    let has_removes = operations.iter().any(|operation| operation.f == "remove");
    let mut shown_before_add: BTreeMap<Datum, Value> = BTreeMap::new();
    let mut in_every_read: Option<BTreeMap<Datum, Value>> = None;

    for operation in operations {
        let Some((answer, end)) = answer_and_end(operation) else { continue };
        let Some(shown) = shown_elements(operation, answer) else { continue };
        for (element, value) in &shown {
            if add_starts.get(element).is_none_or(|start| *start > end) {
                shown_before_add.insert(element.clone(), value.clone());
            }
        }

        if operation.f == "read" && !has_removes {
            match &mut in_every_read {
                Some(in_every_read) => {
                    in_every_read.retain(|element, _| shown.contains_key(element))
                }
                None => in_every_read = Some(shown),
            }
        }
    }

    let mut in_every_read = in_every_read.unwrap_or_default();
    // These adds are recorded as failed but got no answer. That mistake explains their elements.
    let timed_out = operations.iter().filter(|add| add.f == "add" && is_timeout(add));
    for element in timed_out.filter_map(|add| Datum::from_json(&add.input)) {
        in_every_read.remove(&element);
    }

    let mut candidates = Vec::new();
    for held in [shown_before_add, in_every_read] {
        if !held.is_empty() {
            candidates.push(Value::Array(held.into_values().collect()));
        }
    }
    candidates.dedup();
    candidates
}

/// Returns the elements that a read or a `contains` found in a set, each with its recorded form.
fn shown_elements(operation: &Operation, answer: &Value) -> Option<BTreeMap<Datum, Value>> {
    let values = match (operation.f.as_str(), answer) {
        ("read", Value::Array(values)) => values.as_slice(),
        ("contains", Value::Bool(true)) => std::slice::from_ref(&operation.input),
        _ => return None,
    };
    let mut shown = BTreeMap::new();
    for value in values {
        if let Some(element) = Datum::from_json(value) {
            shown.insert(element, value.clone());
        }
    }
    Some(shown)
}

/// Returns the candidate initial items of a queue: those dequeued before their first enqueue began.
/// The items are sorted by the start of their dequeues. They are all present from the beginning, so
/// if any order is legal, this one is.
fn of_queue(operations: &[Operation]) -> Vec<Value> {
    let begun = first_starts(operations, "enqueue");
    let mut early: Vec<(u64, Value)> = Vec::new();
    for operation in operations.iter().filter(|operation| operation.f == "dequeue") {
        let Some((value, end)) = answer_and_end(operation) else { continue };
        let Some(item) = Datum::from_json(value) else { continue };
        if begun.get(&item).is_none_or(|begun| *begun > end) {
            early.push((operation.start, value.clone()));
        }
    }
    early.sort_by_key(|(start, _)| *start);
    match early.is_empty() {
        true => Vec::new(),
        false => vec![early.into_iter().map(|(_, value)| value).collect()],
    }
}

/// Returns whether an operation was recorded as failed although it got no answer. If a read shows
/// its element, the cause is this recording mistake, not the initial value.
fn is_timeout(operation: &Operation) -> bool {
    matches!(&operation.outcome, Outcome::Fail { error: Some(error), .. } if may_have_happened(error))
}

/// Returns, for each value, when the first operation `f` with this value started. Ignores operations that were refused.
fn first_starts(operations: &[Operation], f: &str) -> HashMap<Datum, u64> {
    let mut starts: HashMap<Datum, u64> = HashMap::new();
    for operation in operations
        .iter()
        .filter(|operation| operation.f == f && (!failed(operation) || is_timeout(operation)))
    {
        if let Some(value) = Datum::from_json(&operation.input) {
            let start = starts.entry(value).or_insert(u64::MAX);
            *start = operation.start.min(*start);
        }
    }
    starts
}

/// Returns the possible initial values of a counter: the sum that a read shows, minus the amounts added before the
/// read. A negative value is only possible if a read showed it before the first add ended. After that, a sum that is
/// too small means that an add was lost.
fn of_counter(operations: &[Operation], stop: &dyn Fn() -> bool) -> Vec<Value> {
    let adds = possible_adds(operations);
    let first_add_end =
        adds.iter().filter_map(|(add, _)| answer_and_end(add)).map(|(_, end)| end).min();
    let first_add_end = first_add_end.unwrap_or(u64::MAX);

    // The first read proposes the candidates, and each further read narrows them down.
    let mut candidates: Option<BTreeSet<i128>> = None;
    let reads = operations.iter().filter(|operation| operation.f == "read");
    for read in reads.filter(|read| answer_and_end(read).is_some()).take(READS) {
        let Some(sum) = answer_and_end(read).and_then(|(value, _)| sum(value).ok()) else {
            continue;
        };

        let (certain, open) = visible_adds(read, &adds);
        let Ok(possible) = PossibleSums::of(certain, &open, stop) else { return Vec::new() };
        let may_be_negative = read.start <= first_add_end;
        match &mut candidates {
            Some(candidates) => candidates.retain(|initial| possible.has(sum - initial)),
            None => {
                let added = possible.sums().take(READS * MAX_SUMS);
                let initial_values = added.map(|added| sum - added);
                candidates = Some(
                    initial_values.filter(|initial| *initial >= 0 || may_be_negative).collect(),
                );
            }
        }
    }
    nearest_to_zero(candidates.unwrap_or_default())
}

/// Returns the adds to a counter that may have happened, each with its amount.
fn possible_adds(operations: &[Operation]) -> Vec<(&Operation, i128)> {
    let mut adds = Vec::new();
    for add in operations.iter().filter(|operation| operation.f == "add" && !failed(operation)) {
        if let Ok(amount) = number(&add.input, "") {
            adds.push((add, i128::from(amount)));
        }
    }
    adds
}

/// Returns up to [`MAX_SUMS`] candidates, nearest to 0 first. Skips 0, the default, which has already been judged.
fn nearest_to_zero(candidates: BTreeSet<i128>) -> Vec<Value> {
    let mut candidates: Vec<i128> = candidates.into_iter().collect();
    candidates.sort_by_key(|initial| initial.abs());
    let candidates = candidates.into_iter().filter(|initial| *initial != 0).take(MAX_SUMS);
    candidates
        .filter_map(|initial| i64::try_from(initial).ok())
        .map(|initial| json!(initial))
        .collect()
}

/// Returns the initial elements or items of a history.
pub(super) fn initial_elements(history: &History) -> Vec<Datum> {
    elements(&history.header.initial).unwrap_or_default()
}
