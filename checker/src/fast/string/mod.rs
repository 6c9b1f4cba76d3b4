//! Checks histories of a string that is written, appended to and read.
//!
//! A *text* is the argument of a write or an append. Assume that no text is a prefix of another.
//! Then a string can be split into texts in at most one way. So a read shows the last write, if the
//! string begins with its text, and the appends after it, in order.
//!
//! Assume also that, for each string that a read shows, the append that produced it is known. The
//! module `observed_states` finds these appends. It always succeeds unless a text is appended
//! twice, or is both appended and written. Then an append needs one state (the string before it)
//! and leaves one state, like a compare-and-set. A write or an append that no read shows leaves a
//! state that no call sees. So the history is that of a register, and [`blocks`] decides it.
//!
//! The string and the register are legal in the same orders.
//!
//! From string to register: in a legal order, a read shows exactly the last write before it and the
//! appends in between, so each of these appends finds the state that it needs.
//!
//! From register to string, by induction: wherever the register holds a state that a read shows,
//! the string equals that state. The reason is that a write determines the whole string, and an
//! append that finds its state adds exactly its text.
//!
//! A proof contains all writes and appends of the texts in its reads. For each append in the proof,
//! it also contains a read that shows the append, if the history has one. If several calls write or
//! append the same text, the proof contains the calls that determined which of them a read shows.
//! Other calls can be left out: the remaining reads stay correct without them.
//!
//! If nothing is written, the string is a list of texts. Then `appended` decides histories in which
//! texts are appended more than once, and `split` decides most histories in which one text is a
//! prefix of another.
//!
//! If there are writes, and some text repeats or is a prefix of another, `unexplained` looks for a
//! read that is wrong in every order.
//!
//! The time is proportional to the total size of the reads times the logarithm of the number of
//! texts. The memory is proportional to the number of calls. The algorithm declines strings that
//! are not empty initially, and histories for which neither an order nor a wrong read is found.

mod appended;
mod observed_states;
mod split;
mod texts;
pub(crate) mod unexplained;

use super::layers::{Span, illegal};
use super::{blocks, list};
use crate::budget::{Budget, Halt};
use crate::key::{KeyHistory, erase};
use crate::search::MOST_CONFIRMED;
use crate::specs::register::{self, Register};
use crate::specs::string::{Op, Ret, Text};
use crate::{Answer, Call, Finding, SequentialSpec};
use appended::appended;
use observed_states::{ObservedStates, Reads, StateOrigins};
use split::{Append, Read, split};
use std::collections::BTreeSet;
use texts::Texts;

const NAME: &str = "string";
/// The reason to decline a history with repeated texts.
const REPEATED_TEXT_REASON: &str = "the same text was written or appended more than once, so reads cannot be matched to operations";

/// The reason to decline a history in which one text is a prefix of another.
const NESTED: &str =
    "one text is a prefix of another, so reads cannot be matched to writes and appends";

/// The step limit for [`unexplained::find`]: about a second.
const MOST_STEPS_UNEXPLAINED: u64 = 100_000_000;

/// Upper bound for the bytes held per call, excluding what `blocks` holds.
const BYTES_PER_CALL: u64 = 240;

/// The ID of one value of the string.
type StringId = u32;
/// The ID of the empty string.
const EMPTY: StringId = 0;

/// Checks whether the history of a string is linearizable; see [`crate::Spec::specialised`].
pub(crate) fn string(
    initial: &Text,
    calls: &[Call<Text>],
    certify: bool,
    budget: &mut Budget<'_>,
) -> Result<Finding, Halt> {
    if !initial.0.is_empty() {
        return Ok(Finding::Declined("the initial string is not empty"));
    }

    budget.with_reserved(BYTES_PER_CALL * calls.len() as u64, |budget| {
        let found = decide(calls, certify, budget)?;
        if !matches!(found, Finding::Declined(_)) || calls.len() <= MOST_CONFIRMED {
            // A short history that was declined is left to the general search, which finds a
            // smaller counterexample.
            return Ok(found);
        }

        match budget.at_most(MOST_STEPS_UNEXPLAINED, |budget| unexplained::find(calls, budget)) {
            Ok(Some(calls)) => Ok(illegal(NAME, calls)),
            // Either the limit for this search is reached, or the whole budget is spent. In the
            // second case `budget.spend` reports it.
            Ok(None) | Err(Halt::Steps) => budget.spend(1).map(|()| found),
            Err(halt) => Err(halt),
        }
    })
}

/// Checks the history by splitting the strings that were read into texts.
fn decide(calls: &[Call<Text>], certify: bool, budget: &mut Budget<'_>) -> Result<Finding, Halt> {
    let texts = match Texts::of(calls, budget)? {
        Ok(texts) => texts,
        Err(why) => return Ok(Finding::Declined(why)),
    };

    let is_nested = texts.are_nested();
    if texts.are_only_appended() && (is_nested || texts.are_repeated()) {
        return only_appended(calls, &texts, is_nested, budget);
    }
    if is_nested {
        return Ok(Finding::Declined(NESTED));
    }

    let mut observed = ObservedStates::new(calls, texts);
    match observed.read(budget)? {
        Reads::Matched => {}
        Reads::Conflict(calls) => return proof(&observed, &StateOrigins::default(), calls, budget),
        Reads::TooMany => return Ok(Finding::Declined(REPEATED_TEXT_REASON)),
    }
    let Some(origins) = observed.origins(budget)? else {
        return Ok(Finding::Declined(REPEATED_TEXT_REASON));
    };

    let register = as_register(&observed, &origins, budget)?;
    let mut key_history = KeyHistory::new(None, erase(Register(Some(EMPTY)), 0, register));
    key_history.compute_effects(budget)?;
    match blocks::decide(&key_history, u64::MAX, certify, budget)? {
        Finding::Legal { order, .. } => Ok(Finding::Legal { by: NAME, order }),
        Finding::Illegal { calls, .. } => proof(&observed, &origins, calls, budget),
        Finding::Declined(why) => Ok(Finding::Declined(why)),
    }
}

/// Checks a history without writes.
///
/// `is_nested` says that some text is a prefix of another. A string can then be split in several
/// ways, and the order that `split` finds is replayed before it is trusted.
fn only_appended(
    calls: &[Call<Text>],
    texts: &Texts<'_>,
    is_nested: bool,
    budget: &mut Budget<'_>,
) -> Result<Finding, Halt> {
    budget.hold((appended::BYTES_PER_CALL + list::BYTES_PER_CALL) * calls.len() as u64)?;

    let mut appends = Vec::new();
    let mut reads = Vec::new();
    for (place, call) in calls.iter().enumerate() {
        budget.spend(1)?;
        let span = Span::new(place, call);
        match (&call.op, call.answer.as_ref().map(|answer| &answer.ret)) {
            (Op::Append(text), _) => appends.push((span, texts.number(text))),
            (_, Some(Ret::Value(string))) => reads.push((span, string.as_str())),
            // A read of unknown outcome changes nothing.
            _ => {}
        }
    }

    if !is_nested {
        return appended(texts, &appends, reads, budget);
    }
    let appends: Vec<Append> =
        appends.into_iter().map(|(span, text)| Append { span, text }).collect();
    let reads = reads.into_iter().map(|(span, string)| Read { span, string }).collect();
    match split(texts, &appends, reads, budget)? {
        Finding::Legal { order, .. } if !is_legal(calls, &order, budget)? => {
            Ok(Finding::Declined(NESTED))
        }
        found => Ok(found),
    }
}

/// Returns whether this order contains all completed calls, respects real time, and produces every
/// answer.
fn is_legal(calls: &[Call<Text>], order: &[u32], budget: &mut Budget<'_>) -> Result<bool, Halt> {
    let mut string = Text::default();
    let mut answered = 0;
    let mut latest_start = 0;
    for place in order {
        let call = &calls[*place as usize];
        let is_right = match &call.answer {
            Some(answer) => {
                answered += 1;
                latest_start <= answer.end && string.is_valid_step(&call.op, &answer.ret)
            }
            // Of the calls of unknown outcome, only changes may be in the order.
            None => string.invoke(&call.op) == Ret::Done,
        };
        latest_start = latest_start.max(call.start);
        budget.spend(1 + string.0.len() as u64 / 8)?;
        if !is_right {
            return Ok(false);
        }
    }
    Ok(answered == calls.iter().filter(|call| call.answer.is_some()).count())
}

/// Converts the calls to calls of a register. Each value of the string becomes a number.
///
/// An append whose result some read shows becomes a cas from the previous state. Any other append
/// becomes a write of a fresh state.
fn as_register(
    observed: &ObservedStates<'_>,
    origins: &StateOrigins,
    budget: &mut Budget<'_>,
) -> Result<Vec<Call<Register<StringId>>>, Halt> {
    let mut calls = Vec::with_capacity(observed.calls.len());
    // States that no read shows are numbered after those that some read shows.
    let mut fresh_states = observed.states()..;
    let mut fresh_state = || fresh_states.next().expect("the range has no end");
    for (place, call) in (0..).zip(observed.calls) {
        budget.spend(1)?;
        let (op, ret) = match &call.op {
            Op::Read => {
                let state = state_read(observed, place);
                (register::Op::Read, register::Ret::Value(Some(state)))
            }
            Op::Write(text) if text.is_empty() => (register::Op::Write(EMPTY), register::Ret::Done),
            Op::Write(text) => {
                let state = observed.state(EMPTY, observed.texts.number(text));
                let state = state.unwrap_or_else(&mut fresh_state);
                (register::Op::Write(state), register::Ret::Done)
            }
            Op::Append(_) => match origins.by.get(&place) {
                Some(&state) => {
                    let before = observed.get(state).map(|entry| entry.before);
                    (register::Op::Cas(before, state), register::Ret::Swapped)
                }
                None => {
                    let state = fresh_state();
                    (register::Op::Write(state), register::Ret::Done)
                }
            },
        };

        let answer = call.answer.as_ref().map(|answer| Answer { end: answer.end, ret });
        let Call { index, process, start, .. } = *call;
        calls.push(Call { index, process, start, op, answer });
    }
    Ok(calls)
}

/// Returns the state that the read at `place` shows, by following its texts from the empty string.
fn state_read(observed: &ObservedStates<'_>, place: u32) -> StringId {
    let (parts, _) = observed.parts(observed.answer(place).unwrap_or_default());
    let mut state = EMPTY;
    for text in parts {
        state = observed.state(state, text).unwrap_or(EMPTY);
    }
    state
}

/// Returns a proof that consists of the calls in conflict and all calls they depend on.
fn proof(
    observed: &ObservedStates<'_>,
    origins: &StateOrigins,
    conflict: Vec<u32>,
    budget: &mut Budget<'_>,
) -> Result<Finding, Halt> {
    let mut chosen: BTreeSet<u32> = BTreeSet::new();
    // The texts that the chosen reads show.
    let mut shown: BTreeSet<u32> = BTreeSet::new();
    // `new` holds the calls that still have to be added to the proof. `appends` holds appends that
    // are in the proof but may still need a read that shows them.
    let mut new = conflict;
    let mut appends = Vec::new();

    loop {
        while let Some(place) = new.pop() {
            if !chosen.insert(place) {
                continue;
            }
            budget.spend(1)?;
            if let Op::Append(text) = &observed.calls[place as usize].op {
                appends.push((place, observed.texts.number(text)));
            }

            let Some(string) = observed.answer(place) else { continue };
            let (parts, _) = observed.parts(string);
            budget.spend(parts.len() as u64)?;
            // If the string may consist of appends alone, it may follow a write of the empty text.
            let may_begin_empty =
                parts.first().is_none_or(|first| !observed.texts.appends(*first).is_empty());
            if may_begin_empty {
                new.extend(&observed.texts.emptying);
            }
            for text in parts.into_iter().filter(|text| shown.insert(*text)) {
                new.extend(observed.texts.writers_of(text));
                new.extend(origins.because.get(&text).into_iter().flatten());
            }
        }

        let Some((place, text)) = appends.pop() else { break };
        // Add the shortest read that shows the result of this append.
        if !shown.contains(&text) {
            let state = origins.by.get(&place).and_then(|state| observed.get(*state));
            new.extend(state.map(|entry| entry.least));
        }
    }

    let span = |place: &u32| Span::new(*place as usize, &observed.calls[*place as usize]);
    Ok(illegal(NAME, chosen.iter().map(span)))
}
