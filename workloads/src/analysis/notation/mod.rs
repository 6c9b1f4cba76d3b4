//! Tells the notation of a recorder from the violations of a system.
//!
//! A file of another tool does not name its workload, so the workload is guessed from the functions. If one answer has
//! the wrong form, such as a string among numbers, the system gave a wrong answer. If *every* answer of a function has
//! the wrong form, the recorder more likely writes answers in its own way, or the guess is wrong. Such answers prove
//! nothing until the caller names the workload. In a run, a client program writes the answers, and can make the same
//! mistake.
//!
//! `forms` says which form each workload expects. `mismatch` handles the opposite risk, a spelling that hides a
//! violation.

mod forms;
mod mismatch;

pub use mismatch::misspelled_mismatches;

use crate::decode::answer;
use crate::promise::{failed, precedes, shortened};
use crate::{Alternatives, Datum, Workload};
use forms::ExpectedForms;
use history::{History, Operation, Outcome};
use serde_json::Value;
use std::collections::{BTreeMap, HashSet};

/// Words that recorders write instead of null.
const WORDS_FOR_NOTHING: [&str; 7] =
    ["empty", "exhausted", "none", "nil", "null", "not-found", "not_found"];

/// A way of recording operations that the guessed workload does not expect.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Notation {
    /// What was found, and the flag that settles it.
    pub alternatives: Alternatives,
    /// The history without what the notation makes doubtful. A violation in it is certain. `None` if the other
    /// operations cannot be judged alone.
    pub remainder: Option<History>,
}

/// Looks for a notation that would make a correct history invalid. Returns `None` if there is none, or if the file or
/// the caller stated the workload.
#[must_use]
pub fn notation(workload: &dyn Workload, history: &History) -> Option<Notation> {
    if !history.workload_assumed {
        return None;
    }

    let expected = ExpectedForms::new(workload, history);
    let Finding { what, example, remainder } = in_arguments(history, &expected)
        .or_else(|| for_nothing(history))
        .or_else(|| in_write_steps(history, &expected))
        .or_else(|| in_rows(history))
        .or_else(|| in_answers(history, &expected))?;

    let name = workload.name();
    let is_pair =
        |operation: &Operation| operation.input.as_array().is_some_and(|pair| pair.len() == 2);
    let mut hints = Vec::new();
    if history.operations.iter().all(|operation| operation.key.is_none() && is_pair(operation)) {
        hints.push("`--independent` if each value is a pair, [key value]".to_owned());
    }
    if let Some(word) = answer(example).filter(|answer| is_word_for_nothing(answer)) {
        let word = word.as_str().unwrap_or_default();
        hints.push(format!("`--absent {word}` if that answer stands for an absent value"));
    }
    hints.extend([
        format!("record the operations as `harness help workloads` shows them for `{name}`"),
        format!("`--workload {name}` if the system really gave these answers (then it is invalid)"),
    ]);

    let message = format!(
        "{what}; that may be the notation of the recorder, and the workload `{name}` is only a guess"
    );
    let conflict = quote(example);
    Some(Notation { alternatives: Alternatives { message, hints, conflict }, remainder })
}

/// Looks for a function that the client program of a run always answers in a wrong form.
#[must_use]
pub fn client_notation(workload: &dyn Workload, history: &History) -> Option<Notation> {
    // A model or workload of the user has forms of its own, even if its functions have familiar names.
    // So have the states of `api`.
    crate::by_name(workload.name()).filter(|workload| workload.name() != crate::api::NAME)?;
    let expected = ExpectedForms::new(workload, history);
    let Finding { what, example, remainder } =
        for_nothing(history).or_else(|| in_answers(history, &expected))?;
    let message = format!("the client program is probably wrong: {what}");
    let hints = vec![format!(
        "convert the answers in the client program; `harness help workloads` shows their forms for `{}`",
        workload.name()
    )];
    let conflict = quote(example);
    Some(Notation { alternatives: Alternatives { message, hints, conflict }, remainder })
}

fn quote(example: &Operation) -> String {
    let answered = answer(example).map(|value| format!(" → {}", shortened(value)));
    let Operation { index, f, input, .. } = example;
    format!(
        "for example, operation {index} is {f} {}{}",
        shortened(input),
        answered.unwrap_or_default()
    )
}

struct Finding<'a> {
    /// What all the operations have in common, as a clause.
    what: String,
    example: &'a Operation,
    remainder: Option<History>,
}

/// Finds arguments that seem to name a key, which the workload would ignore or take for a value.
fn in_arguments<'a>(history: &'a History, expected: &ExpectedForms) -> Option<Finding<'a>> {
    if expected.has_transactions() {
        return None;
    }
    for f in ["read", "dequeue", "cas"] {
        let invocations = || history.operations.iter().filter(|operation| operation.f == f);
        let has_value =
            |operation: &Operation| answer(operation).is_some_and(|value| !value.is_null());
        let Some(example) = invocations().find(|operation| has_value(operation)) else { continue };
        // One argument names one object, unless it is a map with a place for each key.
        let is_map_of_keys = example
            .input
            .as_object()
            .is_some_and(|keys| keys.values().all(Value::is_null) && keys.len() > 1);
        let names_several_keys =
            is_map_of_keys || invocations().any(|operation| operation.input != example.input);
        if names_several_keys && invocations().all(|operation| names_key(operation, expected)) {
            let what = format!("the argument of every {f} seems to name a key");
            return Some(Finding { what, example, remainder: None });
        }
    }
    None
}

/// Returns whether the argument of a read, dequeue or compare-and-set seems to name a key.
fn names_key(operation: &Operation, expected: &ExpectedForms) -> bool {
    let input = &operation.input;
    let answer = answer(operation).unwrap_or(&Value::Null);
    match operation.f.as_str() {
        // This looks like `[key, [from, to]]`.
        "cas" => input[1].is_array() && expected.is_written(&input[0]) == Some(false),
        // A compound argument may name keys, unless it merely repeats the answer.
        _ if input.is_array() || input.is_object() => input != answer,
        // A plain argument looks like a key if the answer is null or `[key, value]`.
        _ => !input.is_null() && (answer.is_null() || answer[0] == *input),
    }
}

/// Finds a word such as `:empty` that stands for null. No answer is then null, and no client wrote the word.
fn for_nothing(history: &History) -> Option<Finding<'_>> {
    let is_read_or_dequeue =
        |operation: &Operation| matches!(operation.f.as_str(), "read" | "dequeue");
    let all = || history.operations.iter();
    let example = all().find(|operation| {
        is_read_or_dequeue(operation) && answer(operation).is_some_and(is_word_for_nothing)
    })?;
    let word = answer(example)?;
    // A compare-and-set writes the second item of its argument.
    let is_written =
        |operation: &Operation| operation.input == *word || operation.input[1] == *word;
    let returns = |operation: &Operation, value: &Value| {
        is_read_or_dequeue(operation) && answer(operation) == Some(value)
    };
    if all().any(|operation| is_written(operation) || returns(operation, &Value::Null)) {
        return None;
    }
    let remainder = without_answers(history, |operation| returns(operation, word));
    let what = format!("no {} returns null, and some return {word}", example.f);
    Some(Finding { what, example, remainder: Some(remainder) })
}

fn is_word_for_nothing(value: &Value) -> bool {
    let word = value.as_str().unwrap_or_default();
    WORDS_FOR_NOTHING.iter().any(|known| known.eq_ignore_ascii_case(word))
}

/// Finds transactions whose completions hold something else in place of every value that they wrote.
fn in_write_steps<'a>(history: &'a History, expected: &ExpectedForms) -> Option<Finding<'a>> {
    if !expected.has_transactions() {
        return None;
    }
    let writes = |txn: &'a Operation| {
        let steps = answer(txn).and_then(Value::as_array).into_iter().flatten();
        steps.filter(|step| step[0] == "w" || step[0] == "append")
    };
    let all = || history.operations.iter();
    let example = all().find(|txn| writes(txn).next().is_some())?;
    // A write is `[function, key, value]`.
    let shows_written_value = |step: &Value| expected.is_written(&step[2]) == Some(true);
    if all().flat_map(writes).any(shows_written_value) {
        return None;
    }
    let what = "no completion repeats the values that its transaction wrote".to_owned();
    Some(Finding { what, example, remainder: None })
}

/// Finds a counter whose reads return a row such as `[3]`, so that it was taken for a set.
fn in_rows(history: &History) -> Option<Finding<'_>> {
    let calls_of =
        |f: &'static str| history.operations.iter().filter(move |operation| operation.f == f);
    let is_row = |value: &Value| value[0].is_i64() && value.get(1).is_none();
    let example = calls_of("read").rfind(|read| answer(read).is_some())?;
    let second_add = calls_of("add").nth(1)?;
    let rows = || calls_of("read").filter_map(answer);
    if !rows().all(is_row) || !calls_of("add").all(|add| add.input.is_i64()) {
        return None;
    }
    let added: HashSet<Option<i64>> = calls_of("add").map(|add| add.input.as_i64()).collect();
    let repeats_amount = calls_of("add").all(|add| add.input == second_add.input);
    // A set that has lost elements may show a sum by chance, but it shows only what was added.
    let shows_new_number = rows().any(|row| !added.contains(&row[0].as_i64()));
    let is_counter = repeats_amount || (shows_new_number && may_be_sum(example, calls_of("add")));
    let what = "every read returns a list of one number, like the row of a counter".to_owned();
    is_counter.then_some(Finding { what, example, remainder: None })
}

/// Returns whether the row of a read is between the least and the greatest sum that the adds allow.
fn may_be_sum<'a>(read: &Operation, adds: impl Iterator<Item = &'a Operation>) -> bool {
    let mut least = 0;
    let mut greatest = 0;
    for add in adds.filter(|add| !failed(add) && !precedes(read, add)) {
        let amount = i128::from(add.input.as_i64().unwrap_or_default());
        let is_certain = answer(add).is_some() && precedes(add, read);
        least += if is_certain { amount } else { amount.min(0) };
        greatest += if is_certain { amount } else { amount.max(0) };
    }
    let shown = answer(read).and_then(|row| row[0].as_i64());
    shown.is_some_and(|sum| (least..=greatest).contains(&i128::from(sum)))
}

/// Finds the functions whose answers all have an unexpected form. The finding's remainder is the history without
/// those answers, or `None` if it cannot be judged without them.
fn in_answers<'a>(history: &'a History, expected: &ExpectedForms) -> Option<Finding<'a>> {
    // One answer in the usual form shows that the recorder knows the notation of its function.
    let mut has_fitting_answer: BTreeMap<&str, bool> = BTreeMap::new();
    for operation in &history.operations {
        if let Some(fits) = expected.fits(operation) {
            *has_fitting_answer.entry(expected.function(operation)).or_default() |= fits;
        }
    }

    let is_in_other_notation = |operation: &Operation| {
        has_fitting_answer.get(expected.function(operation)) == Some(&false)
            && expected.fits(operation).is_some()
    };
    let example = history.operations.iter().find(|operation| is_in_other_notation(operation))?;

    let mut remainder = Some(history.clone());
    for (f, any_fits) in &has_fitting_answer {
        if *any_fits {
            continue;
        }
        let is_doubtful = |operation: &Operation| {
            expected.function(operation) == *f && is_in_other_notation(operation)
        };
        remainder = remainder.and_then(|rest| without_doubtful(rest, f, expected, &is_doubtful));
    }

    let f = expected.function(example);
    let what = format!("no answer of `{f}` has the expected form, {}", expected.describe(f));
    Some(Finding { what, example, remainder })
}

/// Removes the doubtful answers of the function `f`. Returns `None` if the history cannot be judged without them.
fn without_doubtful(
    mut history: History,
    f: &str,
    expected: &ExpectedForms,
    is_doubtful: &dyn Fn(&Operation) -> bool,
) -> Option<History> {
    match f {
        // These change nothing, so they can be left out.
        "read" | "contains" | "poll" => {
            history.operations.retain(|operation| !is_doubtful(operation));
            Some(history)
        }
        "txn" if expected.has_transactions() => Some(without_answers(&history, is_doubtful)),
        "write" if reads_arguments(&history) => Some(without_answers(&history, is_doubtful)),
        _ => None,
    }
}

/// Returns whether the reads show only arguments of writes. If they do not, the answer of a write may be the value that
/// it wrote.
fn reads_arguments(history: &History) -> bool {
    let all = || history.operations.iter();
    let argument = |operation: &Operation| {
        Datum::from_json(if operation.f == "cas" { &operation.input[1] } else { &operation.input })
    };
    let written: HashSet<Datum> = all().filter_map(argument).collect();
    let mut read = all()
        .filter(|operation| operation.f == "read")
        .filter_map(answer)
        .filter_map(Datum::from_json);
    read.all(|value| written.contains(&value))
}

/// Returns a copy of the history in which the chosen operations answer null.
fn without_answers(history: &History, is_chosen: impl Fn(&Operation) -> bool) -> History {
    let mut copy = history.clone();
    for operation in copy.operations.iter_mut().filter(|operation| is_chosen(operation)) {
        if let Outcome::Ok { value, .. } = &mut operation.outcome {
            *value = Value::Null;
        }
    }
    copy
}

#[cfg(test)]
mod tests;
