//! Judges an invalid history again under other assumptions.
//!
//! Many files state neither the consistency model nor the initial state. Such a file is judged by
//! the strictest model that fits its functions, starting from an empty state. If the history is
//! invalid under these defaults, the system may still be correct, because the user may have assumed
//! something else. This module tries the following:
//!
//! - **Another initial value** (`initial_values`): for example a register that held 0, or a set that was not empty.
//! - **A weaker promise** (`eventual`, `queues`): an eventually consistent set or counter, or a queue that has no order
//!   or delivers at least once.
//! - **Another word for an absent value** (`absent`): for example 0 from a map of Go.
//! - **A weaker consistency model**, if the header names one.
//!
//! If neither of the first two is enough, both are tried together. Anything that the file or the
//! caller states is taken as given. Transactions are always judged by the promised isolation level,
//! and locks always start out free.
//!
//! This module only runs after an invalid verdict, and under the same limits.

mod absent;
mod eventual;
mod initial_values;
mod queues;

use crate::analysis::judge::judge;
use crate::analysis::mistakes::are_alike;
use crate::builtin::register::models;
use crate::decode::label;
use crate::promise::{
    answer_and_end, explain_failure, failed, find, part, precedes, shortened, truncated,
};
use crate::rule::IMPOSSIBLE;
use crate::{JudgeOptions, Object, Workload, by_name, under_model};
use checker::{CheckResult, Verdict, Violation};
use history::{History, Name, Operation, Order, Process, shell_word};
use initial_values::{InitialValues, KeyValues};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The maximum number of operations or keys to name in a message.
const MAX_NAMED: usize = 4;

/// The assumptions under which an invalid history would be valid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alternatives {
    /// A one-line summary of the assumptions that make the history valid or invalid.
    pub message: String,
    /// The command-line flags that select each assumption, with the resulting verdict.
    pub hints: Vec<String>,
    /// The operations that contradict each other under the strictest assumptions.
    pub conflict: String,
}

/// An assumption under which the history may be valid.
struct Assumption {
    /// The assumption as a clause that can follow "if": `every key held 0 at first`.
    condition: String,
    /// The command-line flag that states the assumption, or `None` if there is no such flag.
    hint: Option<String>,
}

/// The assumption under which the history was judged.
struct DefaultAssumption {
    condition: &'static str,
    /// The command-line flag that states this assumption.
    flag: String,
}

/// Looks for assumptions under which an invalid history is valid. Returns `None` if the history is
/// not invalid, or is invalid under every assumption that was tried.
#[must_use]
pub fn alternatives(
    workload: &dyn Workload,
    history: &History,
    judgement: &CheckResult,
    options: &JudgeOptions<'_>,
) -> Option<Alternatives> {
    if judgement.ruling != Verdict::Invalid {
        return None;
    }

    let options = JudgeOptions { certify: false, ..options.clone() };
    let workload = under_model(workload, history.header.consistency.as_deref());
    let case = InvalidHistory::new(workload, history, options);
    if let Some(found) = weaker_model(&case, judgement) {
        return Some(found);
    }

    let start = if history.initial_assumed { other_initial_values(&case, judgement) } else { None };
    let promise = if history.workload_assumed { weaker_promise(&case, "") } else { None };
    let absent = if history.absent_assumed { absent::word(&case) } else { None };
    // Each assumption that excuses the history comes with the default that it replaces.
    let (mut excuses, mut defaults): (Vec<Assumption>, Vec<DefaultAssumption>) =
        start.into_iter().chain(promise).chain(absent).unzip();
    // Neither assumption is enough alone, so try the two together.
    if excuses.is_empty() {
        let (both, default) = other_start_and_promise(&case, judgement)?;
        excuses.push(both);
        defaults.push(default);
    }

    Some(describe_assumptions(&case, judgement, &excuses, &defaults))
}

/// Says that the history is legal under any of the `excuses`, and illegal under all `defaults` together.
fn describe_assumptions(
    case: &InvalidHistory<'_>,
    judgement: &CheckResult,
    excuses: &[Assumption],
    defaults: &[DefaultAssumption],
) -> Alternatives {
    let legal_if: Vec<&str> = excuses.iter().map(|excuse| excuse.condition.as_str()).collect();
    let illegal_if: Vec<&str> = defaults.iter().map(|default| default.condition).collect();
    let illegal_if = illegal_if.join(" and ");
    let flags: Vec<&str> = defaults.iter().map(|default| default.flag.as_str()).collect();
    let hints = excuses.iter().filter_map(|excuse| excuse.hint.clone());
    let hint_for_defaults = format!("`{}` if {illegal_if} (then it is invalid)", flags.join(" "));
    Alternatives {
        message: format!(
            "legal if {}, illegal if {illegal_if}; the file does not say which",
            legal_if.join(", or if ")
        ),
        hints: hints.chain([hint_for_defaults]).collect(),
        conflict: conflict(case, judgement, &illegal_if),
    }
}

/// Checks whether an invalid history may still satisfy the weaker consistency model named in its
/// header. Sets, counters and locks are only checked for linearizability, so that model may
/// allow the history, unless some operation is impossible on its own.
fn weaker_model(case: &InvalidHistory<'_>, judgement: &CheckResult) -> Option<Alternatives> {
    let checked_model = "linearizable";
    let checks_only_linearizability = case.object != Object::UnorderedQueue
        && !models::has_models(case.workload)
        && case.workload.check() == checked_model;
    if !checks_only_linearizability {
        return None;
    }

    let promised = models::weaker_promise(&case.history.header)?;
    let has_one_order = matches!(promised, "serializable" | "sequential");
    let is_impossible = |found: &Violation| {
        found.by == IMPOSSIBLE || (has_one_order && is_illegal_in_any_order(case, found))
    };
    if judgement.violations.iter().any(is_impossible) {
        return None;
    }

    Some(Alternatives {
        message: format!(
            "not {checked_model}, but the header promises only `{promised}`, which is not judged"
        ),
        hints: vec![format!(
            "`\"consistency\":\"{checked_model}\"` in the header if that is promised (then it is invalid)"
        )],
        conflict: conflict(case, judgement, &format!("the system promises to be {checked_model}")),
    })
}

/// Returns whether the violation is a single operation that is illegal in every order, such as a
/// read of a value that was never written. Tests this by judging the key again with all operations
/// concurrent.
fn is_illegal_in_any_order(case: &InvalidHistory<'_>, found: &Violation) -> bool {
    if found.operations.len() != 1 || found.earlier.is_some() {
        return false;
    }
    let key = found.key.as_deref().map(Name::from);
    let mut history = case.of_key(key.as_ref());
    let last = history.operations.iter().filter_map(|operation| operation.end).max();
    for (process, operation) in (0..).zip(&mut history.operations) {
        operation.process = Process::Client(process);
        operation.start = 0;
        operation.end = operation.end.and(last);
    }
    case.judge(&history).is_some_and(|judgement| judgement.ruling == Verdict::Invalid)
}

/// An invalid history, with everything that is needed to judge parts of it again.
struct InvalidHistory<'a> {
    workload: &'a dyn Workload,
    object: Object,
    history: &'a History,
    options: JudgeOptions<'a>,
    /// The positions of the operations of each key. The key is `None` for operations without a key.
    keys: BTreeMap<Option<&'a Name>, Vec<usize>>,
    /// Whether a null read would count as unanswered if an initial value were stated. True for
    /// foreign histories in which no operation clears a key.
    null_may_be_unknown: bool,
}

impl<'a> InvalidHistory<'a> {
    fn new(workload: &'a dyn Workload, history: &'a History, options: JudgeOptions<'a>) -> Self {
        let mut keys: BTreeMap<Option<&Name>, Vec<usize>> = BTreeMap::new();
        for (place, operation) in history.operations.iter().enumerate() {
            keys.entry(operation.key.as_ref()).or_default().push(place);
        }
        let empties = |operation: &Operation| match operation.f.as_str() {
            "delete" => true,
            "write" => operation.input.is_null(),
            _ => false,
        };
        // In a foreign history that never clears a key, a null read may mean "no answer".
        let null_may_be_unknown =
            history.order == Order::Position && !history.operations.iter().any(empties);
        let object = workload.properties().object;
        Self { workload, object, history, options, keys, null_may_be_unknown }
    }

    /// Returns the operations of one key as a separate history, with the initial value of that key.
    fn of_key(&self, key: Option<&Name>) -> History {
        let places = self.keys.get(&key).into_iter().flatten();
        let mut part = part(self.history, places.map(|place| &self.history.operations[*place]));
        let initial = self.history.header.initial_of(key.map(Name::as_str));
        part.header.initial.clone_from(initial);
        part.header.initial_values.clear();
        part
    }

    /// Judges a history by its workload. Returns `None` if the operations do not fit the workload.
    fn judge(&self, history: &History) -> Option<CheckResult> {
        judge(self.workload, history, &self.options).ok()
    }

    fn has_keys(&self) -> bool {
        self.keys.keys().any(Option::is_some)
    }

    fn operation(&self, index: u64) -> Option<&'a Operation> {
        find(self.history, index)
    }
}

/// Finds initial values under which the history is valid. Returns the assumption that the keys held
/// these values, and the default assumption.
fn other_initial_values(
    case: &InvalidHistory<'_>,
    judgement: &CheckResult,
) -> Option<(Assumption, DefaultAssumption)> {
    if case.object == Object::List {
        return None;
    }
    let InitialValues { values, decided } = initial_values::find(case, judgement)?;
    // Keys that are valid one by one may still conflict where a process used several at the same timestamp.
    if case.history.has_equal_times && case.has_keys() && !is_legal_from(case, &values) {
        return None;
    }

    let consequence = match decided {
        true => "then it is valid",
        false => "then it may be valid; there was no time to decide that",
    };
    let legal = match values {
        KeyValues::Same(value) => assume_same_value(case, &value, consequence),
        KeyValues::ByKey(values) => assume_values_by_key(case, values, consequence),
    };

    let strict = match case.object {
        Object::Counter => {
            DefaultAssumption { condition: "it was 0 at first", flag: "--initial 0".to_owned() }
        }
        _ => DefaultAssumption {
            condition: "it was empty at first",
            flag: "--initial null".to_owned(),
        },
    };
    Some((legal, strict))
}

/// Returns the assumption that every key held `value` at first. The hint ends with `consequence`.
fn assume_same_value(case: &InvalidHistory<'_>, value: &Value, consequence: &str) -> Assumption {
    let holder = match case.object {
        _ if case.has_keys() || case.workload.check() == "isolation" => "every key",
        Object::Register => "the register",
        Object::UnorderedQueue => "the queue",
        _ => &format!("the {}", case.workload.name()),
    };
    let condition = format!("{holder} held {} at first", truncated(value.to_string()));
    let word = shell_word(&value.to_string());
    let hint = format!("`--initial {word}` if {condition} ({consequence})");
    Assumption { condition, hint: Some(hint) }
}

/// Returns the assumption that these keys held these values at first. The hint ends with `consequence`.
fn assume_values_by_key(
    case: &InvalidHistory<'_>,
    values: BTreeMap<String, Value>,
    consequence: &str,
) -> Assumption {
    let describe_key = |(key, value): (&String, &Value)| format!("key {key} held {value}");
    let mut named: Vec<String> = values.iter().take(MAX_NAMED).map(describe_key).collect();
    if values.len() > MAX_NAMED {
        named.push(format!("{} more keys something else", values.len() - MAX_NAMED));
    }
    let condition = format!("{} at first", named.join(" and "));
    let mut field = case.history.header.initial_values.clone();
    field.extend(values);
    let field = truncated(json!(field).to_string());
    let hint = format!(
        "`\"initial_values\":{field}` in the header of a JSON Lines history if {condition} ({consequence})"
    );
    Assumption { condition, hint: Some(hint) }
}

/// Checks whether the whole history can be valid with these initial values. Each key is valid on
/// its own, but keys may still conflict if a process used several of them at the same timestamp.
fn is_legal_from(case: &InvalidHistory<'_>, values: &KeyValues) -> bool {
    let mut history = case.history.clone();
    match values {
        KeyValues::Same(value) => history.header.initial.clone_from(value),
        KeyValues::ByKey(values) => history.header.initial_values.extend(values.clone()),
    }
    case.judge(&history).is_none_or(|judgement| judgement.ruling != Verdict::Invalid)
}

/// Finds a combination of an initial value and a weaker promise that makes the history valid, if the file states
/// neither.
fn other_start_and_promise(
    case: &InvalidHistory<'_>,
    judgement: &CheckResult,
) -> Option<(Assumption, DefaultAssumption)> {
    let states_neither = case.history.initial_assumed && case.history.workload_assumed;
    if !states_neither {
        return None;
    }
    let violation = judgement.violations.first()?;
    let key = case.operation(*violation.operations.first()?)?.key.as_ref();
    initial_values::shown_at_first(case, key).into_iter().find_map(|value| {
        let mut history = case.history.clone();
        history.header.initial.clone_from(&value);
        let from_value = InvalidHistory::new(case.workload, &history, case.options.clone());
        let flags = format!(" --initial {}", shell_word(&value.to_string()));
        let (mut legal, strict) = weaker_promise(&from_value, &flags)?;
        let name = case.workload.name();
        let value = shortened(&value);
        legal.condition = format!("the {name} held {value} at first and {}", legal.condition);
        Some((legal, strict))
    })
}

/// Finds a weaker promise that the history satisfies. Returns that assumption and the default one.
/// `flags` are added to the hint.
fn weaker_promise(
    case: &InvalidHistory<'_>,
    flags: &str,
) -> Option<(Assumption, DefaultAssumption)> {
    let condition = "reads may be stale and all nodes eventually agree";
    let strict = "each read must show all that was acknowledged before it";
    let weaker = match case.object {
        // Each guard asks whether the history is legal under eventual consistency.
        Object::Set if eventual::set(case)? => eventual::workload_of_set(case),
        Object::Counter if eventual::counter(case)? => eventual::workload_of_counter(case),
        Object::Queue => return queues::weaker_promise(case, flags),
        _ => return None,
    };

    let judged = weaker.and_then(by_name).map(|weaker| judge(weaker, case.history, &case.options));
    let verdict = judged.and_then(Result::ok).map(|judged| judged.ruling);
    let then = match verdict {
        Some(Verdict::Valid) => "then it is valid",
        _ => "then no violation is known",
    };

    let hint = weaker.map(|name| format!("`--workload {name}{flags}` if {condition} ({then})"));
    let flag = format!("--workload {}", case.workload.name());
    Some((
        Assumption { condition: condition.to_owned(), hint },
        DefaultAssumption { condition: strict, flag },
    ))
}

/// Describes the operations of the smallest counterexample in a sentence.
///
/// `strict` is the assumption under which they contradict each other.
fn conflict(case: &InvalidHistory<'_>, judgement: &CheckResult, strict: &str) -> String {
    let proof = judgement.violations.first().map_or(&[][..], |violation| &violation.operations);
    let name = |index: &u64| {
        let text = case.workload.describe(case.operation(*index)?);
        let by = label(case.history, *index)?;
        Some(format!("{text} ({by}, operation {index})"))
    };
    // The last operation is the one that contradicts the others.
    let named: Vec<String> =
        proof.iter().skip(proof.len().saturating_sub(MAX_NAMED)).filter_map(name).collect();
    let more = match proof.len().saturating_sub(named.len()) {
        0 => String::new(),
        more => format!(", with {more} before them"),
    };
    let mistake = proof.last().and_then(|last| likely_mistake(case, *last)).unwrap_or_default();
    format!("if {strict}, these contradict each other: {}{more}{mistake}", named.join(", "))
}

/// Looks for a recording mistake that explains the answer of operation `index`: its value comes from a write that
/// is recorded as failed, or in another spelling. The result starts with ". ", to follow another sentence.
fn likely_mistake(case: &InvalidHistory<'_>, index: u64) -> Option<String> {
    let read = case.operation(index)?;
    let (answer, _) = answer_and_end(read)?;
    let shown = answer.as_array().map_or(std::slice::from_ref(answer), Vec::as_slice);
    for place in case.keys.get(&read.key.as_ref())? {
        let write = &case.history.operations[*place];
        let is_write = matches!(write.f.as_str(), "write" | "add" | "enqueue");
        if !is_write || precedes(read, write) {
            continue;
        }
        let name = || format!("{} (operation {})", case.workload.describe(write), write.index);
        if failed(write) && shown.contains(&write.input) {
            if let Some(advice) = explain_failure(write) {
                return Some(format!(". The value may come from {}. {advice}", name()));
            }
        } else if are_alike(answer, &write.input) {
            return Some(format!(". {} has this value in another spelling", name()));
        }
    }
    None
}

#[cfg(test)]
mod tests;
