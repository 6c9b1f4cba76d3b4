//! Decides a history, and prepares the text of its report.

use super::drawing::Drawing;
use super::operation::Processes;
use super::text::{count, on_key, paragraph};
use super::{Operation, Report};
use crate::across_keys::{OVERLAPPING_KEYS, decide_across_keys};
use crate::decisions::{Decisions, decide};
use crate::linearizable::{erase_part, split_by_key};
use crate::route::SEARCH;
use crate::{
    Call, Coordinates, Halt, KeyCalls, Limits, Options, Postcondition, Spec, UnknownKey, Verdict,
};
use std::time::{Duration, Instant};

/// How the user has written the spec.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SpecKind {
    /// Each operation has one right answer in each state.
    StepFunction,
    Spec,
}

/// What the text of a report needs to know about the history.
struct ReportDetails {
    /// The client of each call, by its index.
    clients: Vec<u64>,
    /// The indexes of the open calls whose possible effects only `Spec::successors` knows.
    unclear_open_calls: Vec<u64>,
    /// An operation that has no key, although others have one.
    keyless_operation: Option<String>,
}

/// Implements [`check_within`](crate::check_within).
pub(super) fn judge<S: Spec + 'static>(
    initial: &S,
    kind: SpecKind,
    history: Vec<Operation<S::Op, S::Ret>>,
    time_limit: Duration,
) -> Report {
    let began = Instant::now();
    let total = history.len();
    let open = history.iter().filter(|operation| operation.answer.is_none()).count();
    if open == total {
        let text = format!("UNKNOWN: the history has {}, and no answer", count(total));
        return Report::new(Verdict::Unknown, || text);
    }

    let clients = history.iter().map(|operation| operation.client).collect();
    let processes = Processes::of(&history);
    let calls = processes.assign::<S>(history);
    let unclear_open_calls =
        if kind == SpecKind::Spec { unclear_open_calls(&calls) } else { Vec::new() };
    let parts = split_by_key(calls);
    let keyless_operation = match &parts[..] {
        [whole] if whole.key.is_none() => keyless_operation(&whole.calls),
        _ => None,
    };
    let details = ReportDetails { clients, unclear_open_calls, keyless_operation };

    let stop = || began.elapsed() > time_limit;
    let options = Options { stop: &stop, ..default_options(parts.len()) };
    let initial = initial.clone();
    let load =
        move |_: Option<&str>, calls| KeyCalls { initial: initial.clone(), earlier: 0, calls };
    let decisions = if processes.may_touch && parts.len() > 1 {
        decide_across_keys(&parts, load, &options)
    } else {
        decide(parts.into_iter().map(|part| erase_part(part, load.clone())).collect(), &options)
    };
    report(decisions, details, open)
}

fn default_options(key_count: usize) -> Options<'static> {
    let threads = match key_count {
        0 | 1 => 1,
        _ => std::thread::available_parallelism().map_or(1, usize::from),
    };
    Options {
        limits: Limits::default(),
        threads,
        coordinates: Coordinates::Positions,
        stop: &|| false,
        label: &|_| None,
        certify: false,
    }
}

fn unclear_open_calls<S: Spec>(calls: &[Call<S>]) -> Vec<u64> {
    let open = calls.iter().filter(|call| call.answer.is_none());
    let unclear = open.filter(|call| S::shape(&call.op, None).leaves == Postcondition::Unclear);
    unclear.map(|call| call.index).collect()
}

fn keyless_operation<S: Spec>(calls: &[Call<S>]) -> Option<String> {
    calls.iter().find_map(|call| S::key(&call.op))?;
    let keyless = calls.iter().find(|call| S::key(&call.op).is_none())?;
    Some(S::describe(&keyless.op, None))
}

/// `open` is the number of calls without an answer.
fn report(decisions: Decisions<'static>, details: ReportDetails, open: usize) -> Report {
    if decisions.has_illegal_key() {
        return Report::new(Verdict::Invalid, move || {
            let mut lines = vec!["INVALID: the history is not linearizable".to_owned()];
            lines.extend(counterexample(decisions, &details));
            lines.extend(details.advice_on_keys());
            lines.join("\n")
        });
    }

    match decisions.result.unknown.into_iter().min_by(|a, b| a.key.cmp(&b.key)) {
        Some(unknown) => Report::new(Verdict::Unknown, move || undecided(&unknown, &details)),
        None => Report::new(Verdict::Valid, move || {
            let answers =
                if open > 0 { format!("; {open} without an answer") } else { String::new() };
            format!("VALID: {} in a legal order{answers}", count(details.clients.len()))
        }),
    }
}

/// Proves the smallest conflict, and returns the paragraphs that show it.
fn counterexample(mut decisions: Decisions<'static>, details: &ReportDetails) -> Vec<String> {
    let label = |index| Some(format!("c{}", details.clients[index as usize]));
    let options = Options { label: &label, ..default_options(decisions.result.partitions) };
    let Some(proved) = decisions.prove_one(&options) else {
        let disputed = decisions.result.unknown.last().expect("a key without a proof is unknown");
        return vec![paragraph(&format!("No counterexample: {}.", disputed.reason))];
    };

    let mut paragraphs = vec![Drawing::new(&proved, &details.clients).text()];
    let violation = &proved.proof.violation;
    let is_unclear = |index: &u64| details.unclear_open_calls.binary_search(index).is_ok();
    if violation.by == SEARCH && violation.operations.iter().any(is_unclear) {
        paragraphs.push(paragraph(
            "A call without an answer was given only the effects that `Spec::successors` returns. \
             A spec that allows several answers must implement that method.",
        ));
    }
    paragraphs
}

fn undecided(unknown: &UnknownKey, details: &ReportDetails) -> String {
    let UnknownKey { key, reason, halt, declined, reached, .. } = unknown;
    let heading = format!("UNKNOWN{}", on_key(key.as_deref()));
    let reason = match halt {
        None => return format!("{heading}: {reason}"),
        Some(Halt::Stopped) => "the time limit was reached",
        Some(_) => reason,
    };

    let mut lines = vec![format!("{heading}: {reason}; {reached}")];
    lines.extend(declined.filter(|why| *why == OVERLAPPING_KEYS).map(paragraph));
    lines.extend(details.advice_on_keys());
    lines.push(paragraph(
        "Use fewer threads or a shorter history, give each operation a key, or use a spec of \
         `checker::specs` with distinct values.",
    ));
    lines.join("\n")
}

impl ReportDetails {
    fn advice_on_keys(&self) -> Option<String> {
        let operation = self.keyless_operation.as_ref()?;
        Some(paragraph(&format!(
            "{operation} has no key, so the history was not split by key. The state of the spec \
             must then hold all keys."
        )))
    }
}
