//! A string shows a confirmed text, followed by the appends that are certain since then and any of the possible ones.

use super::super::proof::{Diagnosis, answer, precedes, shown};
use super::{Argument, CANDIDATES, Case, LISTED, Since, any_of, joined};
use history::Operation;
use serde_json::Value;

/// How many appends are tried in the search for those that spell a text.
const STEPS: usize = 100_000;
/// The maximum number of appends among which that search is made.
const APPENDS_LIMIT: usize = 1_000;

pub(super) fn argue<'a>(case: &Case<'a>) -> Option<Argument<'a>> {
    let seen = text(answer(case.culprit)?)?;
    let is_acknowledged_write =
        |change: &&Operation| change.f == "write" && precedes(change, case.culprit);
    let last_write = case.changes.iter().copied().rfind(is_acknowledged_write);
    let alone = argue_from(case, last_write, seen);

    let reads = case.earlier_reads.iter().copied().take(CANDIDATES);
    let mut reads = reads.filter(|read| last_write.is_none_or(|write| !precedes(read, write)));
    let from_read = reads.find_map(|read| {
        let mut argument = argue_from(case, Some(read), seen)?;
        // If the answer is only wrong beside this read, the read may be the wrong one instead.
        if alone.is_none() {
            argument.diagnosis = case.with_rivals(&[read], argument.diagnosis);
        }
        Some(argument)
    });
    from_read
        .or(alone)
        .or_else(|| Some(case.argument(None, case.shown.clone(), case.without_order())))
}

/// Proves that `seen` cannot follow what a read or a write has confirmed, or else the initial text.
fn argue_from<'a>(
    case: &Case<'a>,
    confirmation: Option<&'a Operation>,
    seen: &str,
) -> Option<Argument<'a>> {
    let (start, origin) = match confirmation {
        Some(read) if read.f == "read" => (answer(read)?, format!("that {} read", read.process)),
        Some(write) => (&write.input, format!("that {} wrote", write.process)),
        None => (case.initial, "at the start".to_owned()),
    };
    let confirmed = text(start)?;

    let Since { certain, possible } = case.since(confirmation);
    let (writes, possible): (Vec<_>, Vec<_>) =
        possible.into_iter().partition(|change| change.f == "write");
    // A certain write has replaced the confirmed text, so nothing follows from that text.
    if certain.iter().any(|change| change.f == "write") {
        return None;
    }

    // A write that is still possible would start the text anew.
    let appends = [&certain[..], &possible].concat();
    let may_follow = |write: &&Operation| {
        let later =
            Vec::from_iter(appends.iter().copied().filter(|append| !precedes(append, write)));
        seen.strip_prefix(input(write)).is_some_and(|rest| may_spell(rest, &[], &later))
    };
    let rest = seen.strip_prefix(confirmed);
    if writes.iter().any(may_follow)
        || rest.is_some_and(|rest| may_spell(rest, &certain, &possible))
    {
        return None;
    }

    let (objection, reason, needed) = match rest {
        None => lost_start(confirmed, seen, &origin),
        Some(rest) => wrong_end(case, rest, Since { certain, possible }, &origin),
    };

    let (node, key) = case.place(" for ");
    let diagnosis = Diagnosis {
        contradicted: confirmation.map(|confirmation| confirmation.index),
        reasons: vec![reason],
        objection: Some(objection.clone()),
        ..Diagnosis::new(format!("{node} returned a text{key} in which {objection}"))
    };
    let start = confirmation.filter(|read| read.f == "read").map(|_| confirmed.into());
    Some(case.argument(start, needed.into_iter().chain(confirmation), diagnosis))
}

/// What is wrong with an answer, the sentence that proves it, and the appends that this sentence names.
type Objection<'a> = (String, String, Vec<&'a Operation>);

/// Objects to an answer that does not begin with the `confirmed` text.
fn lost_start<'a>(confirmed: &str, seen: &str, origin: &str) -> Objection<'a> {
    let shared = confirmed.chars().zip(seen.chars()).take_while(|(a, b)| a == b).count();
    let lost = quoted(&String::from_iter(confirmed.chars().skip(shared)));
    let (objection, fact) = match shared {
        _ if confirmed.starts_with(seen) => {
            (format!("{lost} is missing"), format!("ended with {lost}"))
        }
        0 => (format!("{lost} is not the start"), format!("was {lost}")),
        _ => {
            (format!("{lost} is not in its place"), format!("had {lost} after {shared} characters"))
        }
    };
    let reason = format!(
        "The text {origin} {fact}. Appends keep that, and no write since gives this answer."
    );
    (objection, reason, Vec::new())
}

/// Objects to an answer that has `rest` after the confirmed text.
fn wrong_end<'a>(case: &Case<'a>, rest: &str, appends: Since<'a>, origin: &str) -> Objection<'a> {
    let Since { certain, mut possible } = appends;
    if let Some(lost) = certain.iter().find(|append| !rest.contains(input(append))) {
        let reason = format!(
            "{} was acknowledged after the text {origin}, and no write since gives this answer.",
            case.name(lost)
        );
        return (format!("{} is missing", quoted(input(lost))), reason, vec![lost]);
    }

    possible.retain(|append| rest.contains(input(append)));
    let fills_gap = |failure: &Operation| {
        let with_failure = [&possible[..], &[failure]].concat();
        failure.f == "append"
            && rest.contains(input(failure))
            && may_spell(rest, &certain, &with_failure)
    };
    let failure = if case.has_advice { None } else { case.failure(fills_gap) };

    let texts = |appends: &[&Operation]| match appends.len() {
        ..=LISTED => Vec::from_iter(appends.iter().map(|append| quoted(input(append)))),
        count => vec![format!("{count} appends")],
    };
    let mut terms = String::new();
    if !certain.is_empty() {
        terms += &format!(", plus {} acknowledged", joined(texts(&certain), "and"));
    }
    if !possible.is_empty() {
        terms += &format!(", plus {}", any_of(&texts(&possible)));
    }
    let comma = if terms.is_empty() { "" } else { "," };
    let rest = quoted(rest);
    let mut reason = format!("The text {origin}{terms}{comma} cannot go on with {rest}.");
    reason.extend(failure.map(|failure| format!(" It could with {}.", case.name_failure(failure))));
    (
        format!("the appends do not explain the end {rest}"),
        reason,
        [certain, possible, Vec::from_iter(failure)].concat(),
    )
}

/// Returns whether all `certain` appends and any of the `possible` ones can spell `text`, in an order that their times
/// allow. Returns true in doubt.
fn may_spell(text: &str, certain: &[&Operation], possible: &[&Operation]) -> bool {
    if certain.iter().any(|append| !text.contains(input(append))) {
        return false;
    }

    let mut appends = [certain, possible].concat();
    appends.retain(|append| !input(append).is_empty() && text.contains(input(append)));
    let required = certain.iter().filter(|append| !input(append).is_empty()).count();
    if appends.len() > APPENDS_LIMIT {
        return true;
    }

    // Each entry has the length of the text that is spelled, and the places of the appends that spell it.
    let mut pending = vec![(0, Vec::<usize>::new())];
    let mut steps = 0;
    while let Some((length, used)) = pending.pop() {
        // The certain appends come first in `appends`, so their places are those below `required`.
        let has_required = used.iter().filter(|place| **place < required).count() == required;
        steps += appends.len();
        if (length == text.len() && has_required) || steps > STEPS {
            return true;
        }

        for (place, append) in appends.iter().enumerate() {
            let may_precede =
                |earlier: &usize| *earlier != place && !precedes(append, appends[*earlier]);
            if text[length..].starts_with(input(append)) && used.iter().all(may_precede) {
                pending.push((length + input(append).len(), [&used[..], &[place]].concat()));
            }
        }
    }
    false
}

/// Null counts as the empty string.
fn text(value: &Value) -> Option<&str> {
    if value.is_null() { Some("") } else { value.as_str() }
}

fn input(change: &Operation) -> &str {
    text(&change.input).unwrap_or_default()
}

fn quoted(text: &str) -> String {
    shown(&text.into())
}
