//! Recognises stale reads, lost writes and conflicting compare-and-sets.

use super::last_state::{LastState, last_source, past_of};
use super::proof::{Diagnosis, Proof, answer, has_failed, observed, precedes, shown, written};
use super::{AnswerKind, Recording, WrongAnswer, rivals};
use history::Operation;
use serde_json::Value;

/// Recognises a wrongly refused compare-and-set, a value that no write explains, a conflict or a stale read.
pub(super) fn diagnose(proof: &Proof<'_>, recording: &Recording<'_>) -> Option<Diagnosis> {
    let Some(seen) = observed(proof.culprit) else {
        return refusal(proof, recording).or_else(|| rivals::diagnose(proof, &["read"]));
    };

    let wrong_answer = describe_answer(proof, seen);
    let on_key = proof.others.iter().copied().filter(|other| other.key == proof.culprit.key);
    let writers = on_key.filter(|other| written(other) == Some(seen));
    let (failed, sources): (Vec<_>, Vec<_>) = writers.partition(|writer| has_failed(writer));
    let initial = proof.violation.steps.first().map(|step| step.before.as_str());
    let is_initial = seen.is_null() || initial == Some(&history::value_text(seen));
    // How often the key may have got the value: by a write that did not fail, or as its initial value.
    let origins = sources.len() + usize::from(is_initial);
    if origins == 0 {
        let why = match failed.is_empty() {
            true => "which no write explains",
            false => "although the write of that value had failed",
        };
        return Some(Diagnosis::new(format!("{wrong_answer}, {why}")));
    }

    // The value was written, so something must have replaced it. Try the most specific explanation first.
    let past = past_of(proof.culprit, recording.operations);
    let last_state = LastState::before(proof.culprit, &past, |operation| proof.has(operation));
    let is_last = |rival: &u64| last_state.as_ref().is_none_or(|last| last.change.index == *rival);
    if origins == 1
        && let Some(diagnosis) = conflict(proof, seen)
        && diagnosis.rivals.iter().all(is_last)
    {
        return Some(diagnosis);
    }

    if let Some(last_state) = last_state {
        return Some(stale(proof, seen, &last_state, recording));
    }

    // No state was confirmed. Name the change that was missed, or the answers that contradict each other.
    let missed = proof.before().find(|other| value_after(other).is_some_and(|new| new != seen));
    let Some(mut diagnosis) = rivals::diagnose(proof, &["read"]) else {
        let headline = headline(proof, missed?, &wrong_answer, recording)?;
        return Some(Diagnosis { contradicted: Some(missed?.index), ..Diagnosis::new(headline) });
    };
    if let Some(missed) = missed {
        diagnosis.contradicted = Some(missed.index);
        add_proof_by_read(&mut diagnosis, proof, seen, missed, last_source(proof.culprit, &past));
        // That a value was there and stays away is true whichever answer is wrong.
        if is_loss(proof, recording) && value_after(missed) != Some(&Value::Null) {
            diagnosis.headline = headline(proof, missed, &wrong_answer, recording)?;
        }
    }
    Some(diagnosis)
}

/// Returns the value that a register has after an operation, if the operation tells.
fn value_after(operation: &Operation) -> Option<&Value> {
    written(operation).or_else(|| observed(operation))
}

/// Describes the value of a register after an operation, as that operation has it.
pub fn describe_value_after(operation: &Operation) -> String {
    if has_failed(operation) {
        return "unchanged".to_owned();
    }
    let Some(value) = value_after(operation) else { return String::new() };
    let condition = if answer(operation).is_some() { "" } else { ", if it happened" };
    in_words(value) + condition
}

fn in_words(value: &Value) -> String {
    if value.is_null() { "no value".to_owned() } else { shown(value) }
}

/// Returns a clause that says how the culprit found the value `seen`, such as "n2 returned 3".
fn describe_answer(proof: &Proof<'_>, seen: &Value) -> String {
    let node = proof.node();
    let value = in_words(seen);
    match proof.culprit.f.as_str() {
        "read" => format!("{node} returned {value}{}", proof.key(" for ")),
        _ => format!("{node} accepted a compare-and-set{} from {value}", proof.key(" of ")),
    }
}

/// Proves that the culprit found the old value `seen` after the last confirmed state.
fn stale(
    proof: &Proof<'_>,
    seen: &Value,
    last_state: &LastState<'_>,
    recording: &Recording<'_>,
) -> Diagnosis {
    let LastState { source, replacement, change, read } = *last_state;
    // A read that shows another value than the last change wrote has confirmed a still newer state.
    let newer_read = read.filter(|read| observed(read) != written(change));
    let is_needed = |other: &Operation| {
        let explains_read = newer_read.is_some_and(|read| written(other) == observed(read));
        (explains_read && !precedes(other, change))
            || last_state.operations().any(|needed| needed.index == other.index)
    };

    let old = shown(seen);
    let (objection, duty) = match seen {
        Value::Null => ("the key had a value by then".to_owned(), "find a value".to_owned()),
        _ => (format!("{old} was no longer the value"), format!("not find {old}")),
    };
    let conclusion = format!("the {} must {duty}", proof.culprit.f);
    let wrong_answer = describe_answer(proof, seen);
    let headline = headline(proof, newer_read.unwrap_or(change), &wrong_answer, recording);

    // The replacement takes the place of the source in the argument.
    let earlier = replacement.or(source).filter(|earlier| earlier.index != change.index);
    let replaced = replacement
        .map(|cas| format!("{} succeeded, so {old} had been written by then.", proof.name(cas)));
    let order = short_proof(proof, seen, earlier, change, &conclusion);
    Diagnosis {
        contradicted: Some(change.index),
        objection: Some(objection),
        reasons: replaced.into_iter().chain(order).collect(),
        unneeded: proof.all_except(is_needed),
        ..Diagnosis::new(headline.unwrap_or(wrong_answer))
    }
}

/// Adds a short proof to a diagnosis of two answers, if all writes of `seen` had ended before the other answer began.
/// `source` is the last of these writes.
fn add_proof_by_read(
    diagnosis: &mut Diagnosis,
    proof: &Proof<'_>,
    seen: &Value,
    read: &Operation,
    source: Option<&Operation>,
) {
    let is_old = |source: &Operation| proof.has(source) && precedes(source, read);
    if diagnosis.rivals != [read.index] || !source.is_none_or(is_old) {
        return;
    }
    diagnosis.reasons =
        short_proof(proof, seen, source, read, "the two answers cannot both be right");
    // Any later change stays, because it may explain the read.
    let is_needed = |other: &Operation| source.is_none_or(|source| !precedes(other, source));
    diagnosis.unneeded = proof.all_except(is_needed);
    let writers = proof.others.iter().filter(|other| written(other) == observed(read));
    if let [writer] = Vec::from_iter(writers.filter(|writer| is_needed(writer)))[..] {
        let sentence = format!("{} explains {}.", proof.name(writer), proof.name(read));
        diagnosis.reasons.insert(0, sentence);
    }
}

/// Returns the sentences that put `source`, `missed` and the culprit in order, and draw the `conclusion`.
fn short_proof(
    proof: &Proof<'_>,
    seen: &Value,
    source: Option<&Operation>,
    missed: &Operation,
    conclusion: &str,
) -> Vec<String> {
    let restored = match seen {
        Value::Null => "deleted the key".to_owned(),
        _ => format!("wrote {} again", shown(seen)),
    };
    let source_order = source.map(|source| {
        format!("{} had finished before {} began.", proof.name(source), proof.name(missed))
    });
    let last = format!("Nothing {restored} in between, so {conclusion}.");
    source_order.into_iter().chain([proof.precedence(missed), last]).collect()
}

fn is_loss(proof: &Proof<'_>, recording: &Recording<'_>) -> bool {
    WrongAnswer::of(proof.violation, recording.answers).is_some_and(WrongAnswer::is_loss)
}

/// Says that the culprit lacks what `missed` had made or shown, and that this is lost if there is evidence of that.
/// `wrong_answer` is a clause such as "n2 returned 3".
fn headline(
    proof: &Proof<'_>,
    missed: &Operation,
    wrong_answer: &str,
    recording: &Recording<'_>,
) -> Option<String> {
    let new_value = value_after(missed)?;
    let value = in_words(new_value);
    let is_read = missed.f == "read";
    let stale = match (is_read, new_value) {
        (true, _) => format!("{wrong_answer} after an earlier read had returned {value}"),
        (false, Value::Null) => format!("{wrong_answer} after its deletion had been acknowledged"),
        (false, _) => format!("{wrong_answer} after {value} had been acknowledged"),
    };

    let is_loss = is_loss(proof, recording);
    let may_be_loss = WrongAnswer::of(proof.violation, recording.answers)
        .is_some_and(|answer| answer.kind == AnswerKind::MissedWrite);
    Some(if new_value.is_null() && (is_loss || may_be_loss) {
        format!("A deleted key has returned: {stale}")
    } else if is_loss && is_read {
        format!("The value {value}, which a read had returned, is lost: {wrong_answer}")
    } else if is_loss {
        format!("The acknowledged write of {value} is lost: {wrong_answer}")
    } else {
        stale
    })
}

/// Recognises a compare-and-set that was refused, although it expected the value of the only other operation.
fn refusal(proof: &Proof<'_>, recording: &Recording<'_>) -> Option<Diagnosis> {
    let culprit = proof.culprit;
    let [write] = &proof.others[..] else { return None };
    if culprit.f != "cas" || !has_failed(culprit) {
        return None;
    }
    let expected = culprit.input.get(0)?;
    // `write` is the only other operation, so `before` yields it if it succeeded before the cas began.
    let had_to_match =
        written(write) == Some(expected) && !expected.is_null() && proof.before().next().is_some();
    if !had_to_match {
        return None;
    }
    let value = shown(expected);
    let wrong_answer =
        format!("{} refused a compare-and-set{} from {value}", proof.node(), proof.key(" of "));
    let unchanged = format!("Nothing changed the key in between, so the cas must find {value}.");
    Some(Diagnosis {
        contradicted: Some(write.index),
        objection: Some(format!("the value had to be {value}")),
        reasons: vec![proof.precedence(write), unchanged],
        ..Diagnosis::new(headline(proof, write, &wrong_answer, recording)?)
    })
}

/// Recognises two successful compare-and-sets that both expected a value that the key held only once.
fn conflict(proof: &Proof<'_>, seen: &Value) -> Option<Diagnosis> {
    let replaces = |operation: &Operation| {
        observed(operation) == Some(seen) && written(operation).is_some_and(|new| new != seen)
    };
    let rival = proof.others.iter().find(|other| replaces(other) && replaces(proof.culprit))?;
    let old = shown(seen);
    let key = proof.key(" of ");
    Some(Diagnosis {
        objection: Some(format!("only one of the two can have found {old}")),
        rivals: vec![rival.index],
        reasons: vec![
            format!("A compare-and-set (cas) from {old} succeeds only while the value is {old}."),
            format!("{} and {} both succeeded.", proof.name(rival), proof.name(proof.culprit)),
            format!("Whichever came first replaced {old}, so the other had to fail."),
        ],
        ..Diagnosis::new(format!("Two compare-and-sets{key} both succeeded in replacing {old}"))
    })
}
