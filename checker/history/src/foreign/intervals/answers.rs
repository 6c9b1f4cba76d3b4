//! Settles what an answer means where that depends on other records, and refuses answers that can be read in two ways.

use super::call::{Notes, UNCLEAR_CAS, failure, is_update, unclear_flag, unknown};
use super::record::Titles;
use crate::foreign::scalar::shortened;
use crate::foreign::status::{Status, is_query, is_zero, not_an_outcome, observed, written};
use crate::foreign::{MISMATCH, raw};
use crate::{Header, Nanos, Operation, Outcome, value_text};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

/// Why a file is refused, with the position of the operation that shows it.
pub(super) type Refusal = (usize, String);

/// Turns each answer such as `timeout` into an outcome, unless the word is among the arguments or the `given` values.
/// Returns how many outcomes became unknown.
pub(super) fn settle_words(operations: &mut [Operation], notes: &[Notes], given: &[&Value]) -> u64 {
    if notes.iter().all(|notes| notes.word.is_none()) {
        return 0;
    }
    let arguments =
        operations.iter().map(|operation| &operation.input).chain(given.iter().copied());
    let parts =
        arguments.flat_map(|it| it.as_array().map_or(std::slice::from_ref(it), Vec::as_slice));
    let stored: HashMap<String, Status> = parts
        .filter_map(Value::as_str)
        .filter_map(|text| Status::of_word(text).map(|status| (text.to_owned(), status)))
        .collect();
    let has_appends = operations.iter().any(|operation| operation.f == "append");
    let has_data = operations.iter().zip(notes).any(|(operation, notes)| {
        let is_data = notes.has_output && notes.word.is_none() && is_query(&operation.f);
        is_data && operation.answer().is_some_and(|answer| !answer.is_null())
    });

    let mut count = 0;
    for (operation, notes) in operations.iter_mut().zip(notes) {
        let (Some(word), Some(Value::String(text))) = (notes.word, operation.answer()) else {
            continue;
        };
        // Appends join their words. The stored word must be what makes the text look like an outcome.
        let is_part = |(part, status): (&String, &Status)| text.contains(part) && *status == word;
        if stored.contains_key(text) || has_appends && stored.iter().any(is_part) {
            continue;
        }
        operation.outcome = match word {
            // Where other reads have their values, a read that has `done` there found that word.
            Status::Ok if has_data => continue,
            Status::Ok | Status::NotFound => {
                Outcome::Ok { index: 0, time: Nanos(0), value: Value::Null }
            }
            _ => {
                count += 1;
                unknown((word == Status::Error).then(|| text.as_str().into()))
            }
        };
    }
    count
}

/// Drops the answers of updates. Fails unless they only acknowledge: each function must always give the same answer, or
/// always repeat its argument.
pub(super) fn settle_updates(
    operations: &mut [Operation],
    notes: &[Notes],
    workload: &str,
) -> Result<(), Refusal> {
    /// The answers of one function so far.
    struct UpdateAnswers {
        first: Value,
        flags: [Option<bool>; 2],
        are_equal: bool,
        /// Whether each answer is a bare acknowledgement, or repeats its argument.
        say_nothing: bool,
    }

    // In these workloads, a write returns its revision, or whether its token was accepted.
    if matches!(workload, "watch" | "lock") {
        return Ok(());
    }

    let mut by_function = BTreeMap::new();
    for (position, (operation, notes)) in operations.iter_mut().zip(notes).enumerate() {
        let Operation { f, input, outcome: Outcome::Ok { value, .. }, .. } = operation else {
            continue;
        };
        if !is_update(f) || raw::is_transaction(input) && raw::is_transaction(value) {
            continue;
        }
        let is_echo = value == input;
        let mut answer = if is_echo { value.clone() } else { value.take() };
        if answer == true || answer == "" || is_empty(&answer) || is_acknowledgement(&answer) {
            answer = Value::Null;
        }

        if !is_echo && answer == false {
            return Err((position, unclear_flag(f)));
        }
        // Without a status, any other answer may be an error.
        let is_error = answer.as_str().and_then(Status::of_word).is_some();
        let is_sum = answer.is_number() && workload.ends_with("counter");
        if !is_echo && !is_zero(&answer) && (is_error || is_sum || !notes.is_declared_ok) {
            let problem = not_an_outcome(&answer);
            return Err((position, format!("{problem}. If this {f} returns data, pass --model")));
        }

        let says_nothing = is_echo || answer.is_null();
        let seen = by_function.entry(f.as_str()).or_insert_with(|| UpdateAnswers {
            first: answer.clone(),
            flags: notes.flags,
            are_equal: true,
            say_nothing: true,
        });
        seen.are_equal &= seen.first == answer;
        seen.say_nothing &= says_nothing;
        if !(seen.are_equal || seen.say_nothing) || seen.flags != notes.flags {
            return Err((position, updates_return_data(&format!("the answers of `{f}` differ"))));
        }
    }
    Ok(())
}

fn is_empty(value: &Value) -> bool {
    value.as_array().is_some_and(Vec::is_empty) || value.as_object().is_some_and(|it| it.is_empty())
}

/// Returns whether an answer is a name or a body such as Maelstrom's `write_ok`.
fn is_acknowledgement(answer: &Value) -> bool {
    let name = answer.get("type").unwrap_or(answer).as_str();
    name.is_some_and(|name| name.ends_with("_ok") && name != "not_ok")
}

fn updates_return_data(sign: &str) -> String {
    format!(
        "{sign}, so the updates seem to return data, which no workload checks; pass --model, or \
         `--field read-result=NAME` to check only the answers of reads"
    )
}

/// Fails if true cannot be a mere acknowledgement without hiding a violation: an element or a key is removed, or an
/// element is added, more often than the opposite can have happened before.
pub(super) fn refuse_surplus_successes(
    operations: &[Operation],
    header: &Header,
) -> Result<(), Refusal> {
    let has_true = |f: &str| operations.iter().any(|it| it.f == f && is_true(it));
    match header.workload.as_str() {
        "set" => {
            refuse_surplus(operations, "remove", &["add"], 0)?;
            refuse_surplus(operations, "add", &["remove"], 1)
        }
        // The true of a write can only be an acknowledgement, and so is that of a delete then.
        "kv" if !has_true("write") => {
            let at_first = usize::from(!header.initial.is_null());
            refuse_surplus(operations, "delete", &["write", "cas"], at_first)
        }
        _ => Ok(()),
    }
}

fn is_true(operation: &Operation) -> bool {
    operation.answer().is_some_and(|answer| *answer == true)
}

/// Fails if `f` returns true more often than `at_first`, and once for each of the `opposites` that began before.
fn refuse_surplus(
    operations: &[Operation],
    f: &str,
    opposites: &[&str],
    at_first: usize,
) -> Result<(), Refusal> {
    if !operations.iter().any(|it| it.f == f && is_true(it)) {
        return Ok(());
    }

    // At equal times, an opposite comes first.
    let mut events = Vec::new();
    for (position, operation) in operations.iter().enumerate() {
        if opposites.contains(&operation.f.as_str()) {
            events.push((operation.start, false, position));
        } else if operation.f == f && is_true(operation) {
            events.extend(operation.end.map(|end| (end, true, position)));
        }
    }
    events.sort_unstable();

    let mut allowed = HashMap::new();
    for (_, is_success, position) in events {
        let Operation { key, input, .. } = &operations[position];
        let element = if f == "delete" { &Value::Null } else { input };
        let left = allowed.entry((key, element)).or_insert(at_first);
        match (is_success, *left) {
            (false, _) => *left += 1,
            (true, 1..) => *left -= 1,
            (true, 0) => {
                let sign = format!("this {f} returns true although it can have changed nothing");
                return Err((position, updates_return_data(&sign)));
            }
        }
    }
    Ok(())
}

/// Gives an absent value one spelling. Go returns `""` for a missing key or an empty queue, and an empty cell
/// may mean `""` or null.
pub(super) fn unify_absent_values(operations: &mut [Operation], initial: &Value, is_table: bool) {
    let empty = Value::from("");
    let (from, to) = match initial {
        Value::Null => (empty, Value::Null),
        _ if *initial == empty && is_table => (Value::Null, empty),
        _ => return,
    };
    // One spelling replaces the other only if no operation stores it as a real value.
    if operations.iter().any(|it| written(it) == Some(&from) || it.f == "delete" && from.is_null())
    {
        return;
    }

    let replace = |value: Option<&mut Value>| {
        if let Some(value) = value.filter(|value| **value == from) {
            value.clone_from(&to);
        }
    };
    for operation in operations {
        match operation.f.as_str() {
            "read" | "dequeue" => replace(operation.answer_mut()),
            "cas" => {
                replace(operation.input.get_mut(0));
                replace(operation.answer_mut().and_then(|pair| pair.get_mut(0)));
            }
            _ => {}
        }
    }
}

/// Makes a flag false where it is left out, if other records of the function have it true and none has it false. Go's
/// `omitempty` writes such files. Fails if a compare-and-set still does not say whether it swapped.
pub(super) fn settle_omitted_flags(
    operations: &mut [Operation],
    notes: &[Notes],
    is_table: bool,
) -> Result<(), Refusal> {
    let flag = |(it, notes): (&Operation, &Notes)| Some((it.f.clone(), notes.success?));
    let stated = BTreeSet::from_iter(operations.iter().zip(notes).filter_map(flag));

    for (position, (operation, notes)) in operations.iter_mut().zip(notes).enumerate() {
        let has = |flag| stated.contains(&(operation.f.clone(), flag));
        let is_false = || !is_table && has(true) && !has(false);
        operation.outcome = match (notes.omits_swapped, notes.is_declared_ok) {
            _ if notes.success.is_some() || operation.answer().is_none() => continue,
            (true, _) if is_false() => failure(Some(MISMATCH.into())),
            (true, false) => return Err((position, UNCLEAR_CAS.to_owned())),
            (false, false) if is_false() => unknown(Some("false".into())),
            _ => continue,
        };
    }
    Ok(())
}

/// Fails if an object may be a stored value as well as an envelope around one.
pub(super) fn refuse_unclear_objects(
    operations: &[Operation],
    notes: &[Notes],
    titles: &mut Titles<'_>,
) -> Result<(), Refusal> {
    let objects = || operations.iter().filter_map(written).filter(|value| value.is_object());
    let is_opened =
        |(it, notes): (&Operation, &Notes)| notes.has_envelope && observed(it).is_some();
    if let Some(position) = operations.iter().zip(notes).position(is_opened)
        && objects().any(|object| titles.is_envelope(object))
    {
        let problem = "this answer may be a written object, or hold the value in a field; pass \
                       `--field read-result=NAME` if the answers are the written objects";
        return Err((position, problem.to_owned()));
    }

    let mut stored: Option<HashSet<&Value>> = None;
    for (position, answer) in operations.iter().map(observed).enumerate() {
        let Some(answer) = answer.filter(|answer| answer.get("value").is_some()) else { continue };
        if !stored.get_or_insert_with(|| objects().collect()).contains(answer) {
            let problem = format!(
                "nobody wrote {}; if its field `value` is the answer, pass `--field ignore=NAME` \
                 for each of its unknown fields",
                shortened(&value_text(answer))
            );
            return Err((position, problem));
        }
    }
    Ok(())
}

/// Fails if two written values are spelled differently and become equal, as `1.1` and `1.10` do. `spellings` has the
/// cells that JSON spells otherwise, by position.
pub(super) fn refuse_merged_values(
    operations: &[Operation],
    spellings: &HashMap<usize, Box<str>>,
) -> Result<(), Refusal> {
    if spellings.is_empty() {
        return Ok(());
    }
    let mut first_spellings = HashMap::new();
    for (position, operation) in operations.iter().enumerate() {
        let element = (operation.f == "add").then_some(&operation.input);
        let Some(value) = written(operation).or(element) else { continue };
        let spelling = spellings.get(&position);
        let first = *first_spellings.entry((&operation.key, value)).or_insert(spelling);
        if first != spelling {
            let [first, second] =
                [first, spelling].map(|it| it.map_or(value_text(value), |it| it.to_string()));
            let problem = format!(
                "`{first}` and `{second}` are both written, and would be one value; spell them alike, \
                 or write them as strings of JSON"
            );
            return Err((position, problem));
        }
    }
    Ok(())
}

/// Fails if a read of a table returns what was written only in another form: with other spaces around it, or as `1,500`
/// for `1500`.
pub(super) fn refuse_reformatted_values(operations: &[Operation]) -> Result<(), Refusal> {
    let is_loose = |text: &str| text != text.trim() || digits(text).is_some();
    let values = operations.iter().filter_map(|it| written(it).or(observed(it)));
    // Appends build texts that no argument has.
    if !values.filter_map(Value::as_str).any(is_loose)
        || operations.iter().any(|it| it.f == "append")
    {
        return Ok(());
    }

    let empty = Value::from("");
    let stored = || operations.iter().filter_map(written).chain([&empty]);
    let bare = |value: &Value| {
        let text = value.as_str().map_or_else(|| value_text(value), |text| text.trim().to_owned());
        digits(&text).unwrap_or(text)
    };
    let exact: HashSet<&Value> = stored().collect();
    let by_bare_form: HashMap<String, &Value> =
        stored().map(|value| (bare(value), value)).collect();

    for (position, answer) in operations.iter().map(observed).enumerate() {
        let Some(answer) = answer.filter(|answer| !exact.contains(answer)) else { continue };
        let similar = by_bare_form.get(&bare(answer)).filter(|similar| {
            match (similar.as_str(), answer.as_str()) {
                (Some(similar), Some(answer)) => similar.trim() == answer.trim(),
                (similar, answer) => similar.or(answer).is_some(),
            }
        });
        if let Some(similar) = similar {
            let problem = format!(
                "this answer is {}, and may differ from {} only in its spaces or separators; give \
                 all values the same format",
                value_text(answer),
                value_text(similar)
            );
            return Err((position, problem));
        }
    }
    Ok(())
}

/// Returns the digits of a text that has only digits and separators.
fn digits(text: &str) -> Option<String> {
    let kept = text
        .chars()
        .filter(|letter| !letter.is_whitespace() && !matches!(letter, ',' | '.' | '\''));
    let is_number =
        !text.is_empty() && kept.clone().all(|letter| letter.is_ascii_digit() || letter == '-');
    is_number.then(|| kept.collect())
}
