//! Reconstructs the values of the string from the reads, and finds the append that produced each
//! value.
//!
//! Each such value is a *state*. It is described by the state before it and the text that was
//! added. If only one call writes or appends that text, that call made the state. If several do, an
//! append is excluded if it cannot have made the state in any order:
//!
//! - The state's predecessor cannot occur twice, and the append started after the end of a read
//!   that shows the state. So the append did not find the string that it needs. A state cannot
//!   occur twice if only one call writes or appends its last text, or if the state before it cannot
//!   occur twice and no write leads to it. The empty string cannot occur twice if no write makes
//!   the string empty.
//! - The append ended before call C started, and C is the only call that writes or appends the last
//!   text of the string that the append needs.
//! - The append needs the empty string, but another write or append had ended before it started,
//!   and no write makes the string empty.
//!
//! If one append remains for a state, and no write can have made the state, the state comes from
//! that append. An append makes only one state, so it is excluded for all other states. That may
//! leave one append for another state, and so on. If some state is left with several possible
//! appends, the algorithm declines: if the state occurs twice, two different appends may have made
//! it. For each text in its reads, a proof also contains the calls that excluded appends of that
//! text.

use super::texts::Texts;
use super::{EMPTY, StringId};
use crate::budget::{Budget, Halt};
use crate::hash::Table;
use crate::specs::string::{Ret, Text};
use crate::{Call, sort};
use std::collections::BTreeSet;

/// An observed value of the string, described by the previous value and the text that was added.
#[derive(Clone, Copy, Debug)]
pub(super) struct ObservedState {
    pub(super) before: StringId,
    /// The number of the text that was added.
    text: u32,
    /// The first read, by end, that shows this value as a prefix.
    first: u32,
    /// The shortest read that shows this value as a prefix.
    pub(super) least: u32,
    /// Whether the string certainly had this value only once.
    once: bool,
}

/// Which append led to which value of the string.
#[derive(Default)]
pub(super) struct StateOrigins {
    /// The state that each append led to.
    pub(super) by: Table<u32, StringId>,
    /// For each repeated text (by number), the calls that prove which append led to which state.
    pub(super) because: Table<u32, BTreeSet<u32>>,
}

/// Whether the reads can be explained by the written and appended texts.
pub(super) enum Reads {
    /// Every read consists of texts that were written or appended.
    Matched,
    /// These calls contradict each other.
    Conflict(Vec<u32>),
    /// A text appears after more distinct prefixes than there are calls that write or append it.
    TooMany,
}

/// The algorithm declines if more calls than this have the same text, because the cost is quadratic
/// in their number.
const MOST_REPEATED: usize = 64;

/// All observed values of the string, each identified by a `StringId`.
pub(super) struct ObservedStates<'a> {
    pub(super) calls: &'a [Call<Text>],
    pub(super) texts: Texts<'a>,
    /// State n is at index n - 1. The empty state has no entry.
    entries: Vec<ObservedState>,
    numbers: Table<(StringId, u32), StringId>,
    /// For each state, its first observed successor, or [`EMPTY`].
    next: Vec<StringId>,
    /// For each text (by number), the states that its writes and appends lead to.
    led_to: Table<u32, Vec<StringId>>,
    /// The write or append that ended first.
    earliest: Option<u32>,
}

impl<'a> ObservedStates<'a> {
    pub(super) fn new(calls: &'a [Call<Text>], texts: Texts<'a>) -> Self {
        let end = |place: &u32| calls[*place as usize].answer.as_ref().map(|answer| answer.end);
        let answered = texts.all().iter().copied().filter(|place| end(place).is_some());
        let earliest = answered.min_by_key(end);
        let numbers = Table::default();
        let led_to = Table::default();
        let entries = Vec::new();
        let next = vec![EMPTY];
        Self { calls, texts, entries, numbers, next, led_to, earliest }
    }

    /// Returns the answer of a read.
    pub(super) fn answer(&self, place: u32) -> Option<&'a str> {
        match &self.calls[place as usize].answer.as_ref()?.ret {
            Ret::Value(string) => Some(string),
            Ret::Done => None,
        }
    }

    /// Returns the description of a state, unless the state is the empty string.
    pub(super) fn get(&self, state: StringId) -> Option<&ObservedState> {
        self.entries.get((state as usize).wrapping_sub(1))
    }

    /// Splits a string into texts as far as possible. Returns the texts and the rest of the string.
    /// Reads usually share a prefix with earlier reads, so the known successor of each state is
    /// tried first. This saves most lookups.
    pub(super) fn parts<'s>(&self, mut string: &'s str) -> (Vec<u32>, &'s str) {
        let mut parts = Vec::new();
        // The state that `parts` leads to, or `None` if no read so far has shown it.
        let mut state = Some(EMPTY);
        loop {
            // `EMPTY` in `next` means that the state has no known successor.
            let successor =
                state.map(|state| self.next[state as usize]).filter(|next| *next != EMPTY);
            let text = successor.and_then(|next| self.get(next)).map(|entry| entry.text);
            if let Some(text) = text
                && let Some(rest) = self.texts.strip_text_prefix(text, string)
            {
                string = rest;
                state = successor;
                parts.push(text);
                continue;
            }
            let Some(text) = self.texts.first(string) else { return (parts, string) };
            string = self
                .texts
                .strip_text_prefix(text, string)
                .expect("the string begins with its first text");
            state = state.and_then(|state| self.state(state, text));
            parts.push(text);
        }
    }

    /// Returns the state after this text was added to the state `before`, if a read shows it.
    pub(super) fn state(&self, before: StringId, text: u32) -> Option<StringId> {
        let known = self.next.get(before as usize).copied().filter(|next| *next != EMPTY);
        if let Some(next) = known
            && self.get(next).is_some_and(|entry| entry.text == text)
        {
            return known;
        }
        self.numbers.get(&(before, text)).copied()
    }

    /// Returns the number of states, which is also the number of the next new state.
    pub(super) fn states(&self) -> StringId {
        self.entries.len() as StringId + 1
    }

    fn end(&self, place: u32) -> u64 {
        self.calls[place as usize].answer.as_ref().map_or(u64::MAX, |answer| answer.end)
    }

    fn start(&self, place: u32) -> u64 {
        self.calls[place as usize].start
    }

    /// Returns whether the string certainly had this value at most once.
    fn once(&self, state: StringId) -> bool {
        self.get(state).map_or(self.texts.emptying.is_empty(), |entry| entry.once)
    }

    /// Collects the states that the reads show, in the order in which the reads ended.
    pub(super) fn read(&mut self, budget: &mut Budget<'_>) -> Result<Reads, Halt> {
        let mut reads: Vec<u32> = (0..self.calls.len() as u32).collect();
        reads.retain(|place| self.answer(*place).is_some());
        sort::by_key(&mut reads, |place| self.end(*place));

        for read in reads {
            let string = self.answer(read).expect("only reads with an answer are kept");
            let (parts, rest) = self.parts(string);
            budget.spend(1 + parts.len() as u64)?;
            if !rest.is_empty() {
                return Ok(Reads::Conflict(vec![read]));
            }

            let mut state = EMPTY;
            for (nth, &text) in parts.iter().enumerate() {
                state = self.see(state, text, read);
                // A text that is only ever written cannot follow another text.
                if nth > 0 && self.texts.appends(text).is_empty() {
                    return Ok(Reads::Conflict(vec![read]));
                }

                // Each state that this text leads to needs a call of its own.
                let states = self.led_to.get(&text).map_or(&[][..], Vec::as_slice);
                match (states, self.texts.writers_of(text).len()) {
                    // A single call cannot have made two states. `least` is the shortest read of a
                    // state.
                    ([first, _, ..], 1) => {
                        let other = self.get(*first).map(|entry| entry.least);
                        return Ok(Reads::Conflict(other.into_iter().chain([read]).collect()));
                    }
                    (states, writers) if states.len() > writers => return Ok(Reads::TooMany),
                    _ => {}
                }
            }
        }
        Ok(Reads::Matched)
    }

    /// Records that a read shows the state after this text was added to `before`. Returns that
    /// state.
    fn see(&mut self, before: StringId, text: u32, read: u32) -> StringId {
        let fresh = self.states();
        let state = self.state(before, text).unwrap_or(fresh);
        if state == fresh {
            self.numbers.insert((before, text), state);
            self.next.push(EMPTY);
            let first_successor = &mut self.next[before as usize];
            if *first_successor == EMPTY {
                *first_successor = state;
            }

            let written = before == EMPTY && self.texts.is_written(text);
            // The state occurs at most once if only one call has its text, or if it can only arise
            // by an append to a state that occurs at most once.
            let once = self.texts.writers_of(text).len() == 1 || self.once(before) && !written;
            self.entries.push(ObservedState { before, text, first: read, least: read, once });
            self.led_to.entry(text).or_default().push(state);
            return state;
        }

        // Remember the shortest read that shows the state. `EMPTY` has no entry, hence the `- 1`.
        let length_shown = |place| self.answer(place).map_or(0, str::len);
        let least = self.entries[state as usize - 1].least;
        if length_shown(read) < length_shown(least) {
            self.entries[state as usize - 1].least = read;
        }
        state
    }

    /// Finds which append led to which state. `None` if that is not certain.
    pub(super) fn origins(&self, budget: &mut Budget<'_>) -> Result<Option<StateOrigins>, Halt> {
        let mut origins = StateOrigins::default();
        for (&text, states) in &self.led_to {
            budget.spend(1)?;
            match (self.texts.appends(text), self.texts.writers_of(text)) {
                // The text is only written, so no append has to be matched.
                ([], _) => {}
                // A single append is the only call with this text.
                ([append], [_]) => {
                    origins.by.extend(states.iter().map(|state| (*append, *state)));
                }
                _ => {
                    if !self.settle(text, states, &mut origins, budget)? {
                        return Ok(None);
                    }
                }
            }
        }
        Ok(Some(origins))
    }

    /// Matches the appends of a repeated text to the states that end with that text. Returns
    /// whether it succeeded.
    ///
    /// Records the matches in `origins`, with the calls that rule out the alternatives.
    fn settle(
        &self,
        text: u32,
        states: &[StringId],
        origins: &mut StateOrigins,
        budget: &mut Budget<'_>,
    ) -> Result<bool, Halt> {
        let appends = self.texts.appends(text);
        if appends.len().max(states.len()) > MOST_REPEATED {
            return Ok(false);
        }

        let mut evidence = BTreeSet::new();
        // For each state, the appends that may have made it.
        let mut unmatched: Vec<(StringId, Vec<u32>)> = Vec::new();
        for &state in states {
            budget.spend(appends.len() as u64)?;
            let mut possible = Vec::new();
            for &append in appends {
                match self.rules_out(append, state) {
                    Some(call) => {
                        evidence.insert(call);
                    }
                    None => possible.push(append),
                }
            }

            let before = self.get(state).map(|entry| entry.before);
            let written = before == Some(EMPTY) && self.texts.is_written(text);
            match (written, possible.is_empty()) {
                // A write made the state.
                (true, true) => {}
                // Either a write or an append may have made the state, or nothing can have.
                (true, false) | (false, true) => return Ok(false),
                (false, false) => unmatched.push((state, possible)),
            }
        }

        // An append makes only one state, so each match rules it out for the other states.
        while let Some(sure) = unmatched.iter().position(|(_, possible)| possible.len() == 1) {
            let (state, possible) = unmatched.swap_remove(sure);
            origins.by.insert(possible[0], state);
            evidence.extend(self.get(state).map(|entry| entry.least));
            for (_, others) in &mut unmatched {
                budget.spend(others.len() as u64)?;
                others.retain(|append| *append != possible[0]);
            }
        }
        origins.because.insert(text, evidence);
        Ok(unmatched.is_empty())
    }

    /// Returns a call that rules out `append` as the cause of `state`, if there is one.
    /// The module documentation lists the three rules.
    fn rules_out(&self, append: u32, state: StringId) -> Option<u32> {
        // `before` is the previous state, and `first` the earliest read that shows `state`.
        let entry = self.get(state)?;
        if self.once(entry.before) && self.end(entry.first) < self.start(append) {
            return Some(entry.first);
        }
        match self.get(entry.before) {
            Some(before) => match self.texts.writers_of(before.text) {
                [only] => (self.end(append) < self.start(*only)).then_some(*only),
                _ => None,
            },
            // The append needs the empty string, which no write restores.
            None if self.texts.emptying.is_empty() => {
                let ended = self.earliest?;
                (ended != append && self.end(ended) < self.start(append)).then_some(ended)
            }
            None => None,
        }
    }
}
