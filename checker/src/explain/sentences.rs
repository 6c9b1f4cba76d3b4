//! Describes a counterexample in sentences.

use super::{blocked, describe, longest_order::LongestOrder, needed_state, resulting_state};
use crate::key_history::{Effect, KeyHistory, StateId};
use crate::shrink::Counterexample;
use crate::{Blocked, Call, Coordinates, Leaves, Options, Spec};
use std::collections::BTreeMap;

/// The maximum number of sentences about real-time precedence. More would not help the reader.
const MOST_FACTS: usize = 8;
/// The maximum number of alternative orders of the same length to describe.
const MOST_OTHERS: usize = 2;

/// Returns the explanation: which operations had finished before others started, which have an
/// unknown outcome, which cannot come next, and the conclusion.
pub(super) fn sentences<S: Spec>(
    history: &KeyHistory<S>,
    counterexample: &Counterexample,
    found: &LongestOrder<S>,
    blocked: &[(u32, Blocked)],
    options: &Options<'_>,
) -> Vec<String> {
    let names = names(history, counterexample, options);
    let writer = SentenceWriter { history, counterexample, found, options, names };
    let mut sentences: Vec<String> = earlier(history).into_iter().collect();
    sentences.extend(writer.precedences());
    sentences.extend(writer.unknown());
    sentences.extend(writer.order());
    for (place, blocked) in blocked {
        let name = writer.name(*place);
        sentences.push(format!("{name} cannot follow: it {}.", blocked.why));
        sentences.extend(writer.no_way_back(*place));
    }
    sentences.extend(writer.others());
    sentences.push(match counterexample.calls.len() {
        1 => "So no order is legal.".to_owned(),
        count => format!("So no order of these {count} operations is legal."),
    });
    sentences
}

/// Describes the start state of the counterexample. Returns `None` if no earlier operations were
/// omitted.
fn earlier<S: Spec>(history: &KeyHistory<S>) -> Option<String> {
    let state = history.states[0].describe_state();
    let who = match history.earlier {
        0 => return None,
        1 => "1 operation that began earlier is".to_owned(),
        many => format!("{many} operations that began earlier are"),
    };
    Some(format!("{who} left out; by then the value had reached {state}."))
}

/// Describes each operation with its client and node: `write 3 (c5 → n2)`. Duplicate descriptions
/// are numbered in order of invocation: `write 3 (c5 → n2, 1 of 2)`.
fn names<S: Spec>(
    history: &KeyHistory<S>,
    counterexample: &Counterexample,
    options: &Options<'_>,
) -> Vec<String> {
    let facts = |place: &u32| {
        let label = (options.label)(history.calls[*place as usize].index);
        (describe(history, *place), label)
    };
    let described: Vec<(String, Option<String>)> = counterexample.calls.iter().map(facts).collect();
    let name = |(nth, one): (usize, &(String, Option<String>))| {
        let alike = |others: &[(String, Option<String>)]| {
            others.iter().filter(|other| *other == one).count()
        };
        let (number, all) = (alike(&described[..=nth]), alike(&described));
        let which = (all > 1).then(|| format!("{number} of {all}"));
        let facts: Vec<String> = one.1.iter().cloned().chain(which).collect();
        match facts.is_empty() {
            true => one.0.clone(),
            false => format!("{} ({})", one.0, facts.join(", ")),
        }
    };
    described.iter().enumerate().map(name).collect()
}

/// Summarises a counterexample that is too large to be explained step by step.
pub(super) fn summary<S: Spec>(
    history: &KeyHistory<S>,
    counterexample: &Counterexample,
) -> Vec<String> {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for place in &counterexample.calls {
        *counts.entry(describe(history, *place)).or_default() += 1;
    }
    let kinds = counts.len();
    let mut counts: Vec<(String, usize)> = counts.into_iter().collect();
    counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    let mut described: Vec<String> = counts
        .into_iter()
        .take(MOST_FACTS)
        .map(|(text, count)| match count {
            1 => text,
            _ => format!("{text} ({count} times)"),
        })
        .collect();
    if kinds > described.len() {
        described.push(format!("and {} others", kinds - described.len()));
    }
    let last = counterexample
        .calls
        .iter()
        .filter(|place| history.calls[**place as usize].answer.is_some())
        .max_by_key(|place| history.calls[**place as usize].answer.as_ref().map(|a| a.end));
    let mut sentences: Vec<String> = earlier(history).into_iter().collect();
    sentences.push(format!("The operations are {}.", described.join(", ")));
    sentences.extend(
        last.map(|place| format!("The last of them to end was {}.", describe(history, *place))),
    );
    sentences
        .push(format!("No order of these {} operations is legal.", counterexample.calls.len()));
    sentences
}

/// Writes the sentences for one counterexample.
struct SentenceWriter<'a, S: Spec> {
    history: &'a KeyHistory<S>,
    counterexample: &'a Counterexample,
    found: &'a LongestOrder<S>,
    options: &'a Options<'a>,
    /// The description of each call of the counterexample, with its client and node.
    names: Vec<String>,
}

impl<S: Spec> SentenceWriter<'_, S> {
    fn call(&self, place: u32) -> &Call<S> {
        &self.history.calls[place as usize]
    }

    /// Returns the description of an operation of the counterexample, with its client and node.
    fn name(&self, place: u32) -> &str {
        self.counterexample.calls.binary_search(&place).map_or("", |call| &self.names[call])
    }

    /// Describes the real-time order of the operations. Pairs that follow by transitivity are
    /// omitted.
    fn precedences(&self) -> Vec<String> {
        let precedes = |a: u32, b: u32| self.history.precedes(a as usize, b as usize);
        let calls = &self.counterexample.calls;
        let mut pairs = Vec::new();
        for &b in calls {
            for &a in calls {
                let between = |other: &u32| precedes(a, *other) && precedes(*other, b);
                if precedes(a, b) && !calls.iter().any(between) {
                    pairs.push((a, b));
                }
            }
        }
        // Keep the last pairs, which are closest to the violation.
        let surplus = pairs.len().saturating_sub(MOST_FACTS);
        pairs.drain(..surplus);
        pairs.into_iter().map(|(a, b)| self.precedence(a, b)).collect()
    }

    fn precedence(&self, a: u32, b: u32) -> String {
        let end = self.call(a).answer.as_ref().map_or(0, |answer| answer.end);
        let gap = self.call(b).start.saturating_sub(end);
        let (first, second) = (self.name(a), self.name(b));
        match self.options.coordinates {
            Coordinates::Nanoseconds => {
                format!("{first} had finished {} before {second} began.", duration(gap))
            }
            Coordinates::Positions => format!("{first} had finished before {second} began."),
        }
    }

    /// Describes the operations of unknown outcome.
    fn unknown(&self) -> Vec<String> {
        let unknown = |place: &&u32| self.call(**place).answer.is_none();
        let tell = |place: &u32| {
            format!(
                "The outcome of {} is unknown: it may have happened at any time after it began, or never.",
                self.name(*place)
            )
        };
        self.counterexample.calls.iter().filter(unknown).map(tell).collect()
    }

    /// Describes the longest legal order that was found.
    fn order(&self) -> Option<String> {
        let leaves = self.found.states.last()?.describe_state();
        let order: Vec<String> =
            self.found.order.iter().map(|place| describe(self.history, *place)).collect();
        Some(match (order.is_empty(), self.found.complete) {
            (true, true) => format!("Nothing can come first: the state is {leaves}."),
            (true, false) => return None,
            (false, true) => {
                format!("The longest legal order is {}; it leaves {leaves}.", order.join(", then "))
            }
            (false, false) => {
                format!(
                    "A legal order of some of them is {}; it leaves {leaves}.",
                    order.join(", then ")
                )
            }
        })
    }

    /// Describes other legal orders of the same length.
    fn others(&self) -> Vec<String> {
        let tell = |(order, state): &(Vec<u32>, S)| {
            let texts: Vec<String> =
                order.iter().map(|place| describe(self.history, *place)).collect();
            let reasons: Vec<String> =
                blocked(self.history, &self.counterexample.calls, order, Some(state))
                    .iter()
                    .map(|(place, blocked)| format!("{} {}", self.name(*place), blocked.why))
                    .collect();
            format!("{} gets equally far: {}.", texts.join(", then "), reasons.join("; "))
        };
        self.found.others.iter().take(MOST_OTHERS).map(tell).collect()
    }

    /// Explains why no remaining operation can restore the state that a blocked operation needs.
    /// Returns `None` if the effect of some operation depends on the state, or if earlier
    /// operations are left out.
    fn no_way_back(&self, place: u32) -> Option<String> {
        let needed = needed_state(self.history, place)?;
        let is_unclear = |effect: &Effect| effect.leaves() == Leaves::Unclear;
        if self.history.earlier > 0 || self.history.effects.iter().any(is_unclear) {
            return None;
        }
        let leaves = |other: &&u32| resulting_state(self.history, **other) == Some(needed);
        let (done, to_come): (Vec<u32>, Vec<u32>) = self
            .counterexample
            .calls
            .iter()
            .filter(leaves)
            .partition(|other| self.found.order.contains(other));
        if !to_come.is_empty() {
            return None;
        }
        let state = self.history.states[needed as usize].describe_state();
        Some(match &done[..] {
            // State 0 is the initial state.
            [] if needed == 0 => {
                format!("The state was {state} at the start, and nothing restores it.")
            }
            [] => match self
                .last_change_before(place)
                .filter(|_| self.may_have_occurred(place, needed))
            {
                Some(shield) => {
                    format!(
                        "Every operation that left {state} had finished before {} began.",
                        self.name(shield)
                    )
                }
                None => format!("No operation ever produced {state}."),
            },
            [one] => {
                format!("Only {} leaves {state}, and it is already in the order.", self.name(*one))
            }
            many => format!(
                "All {} operations that leave {state} are already in the order.",
                many.len()
            ),
        })
    }

    /// Returns whether any call on the key, in the counterexample or not, leads to `state` and
    /// started before the call at `place` ended.
    fn may_have_occurred(&self, place: u32, state: StateId) -> bool {
        let end = self.call(place).answer.as_ref().map_or(u64::MAX, |answer| answer.end);
        (0..self.history.calls.len() as u32)
            .take_while(|other| self.call(*other).start <= end)
            .any(|other| resulting_state(self.history, other) == Some(state))
    }

    /// Returns the last call of the counterexample that definitely set the state and precedes the
    /// call at `place`.
    fn last_change_before(&self, place: u32) -> Option<u32> {
        self.counterexample
            .calls
            .iter()
            .copied()
            .filter(|other| self.history.precedes(*other as usize, place as usize))
            .filter(|other| resulting_state(self.history, *other).is_some())
            .max_by_key(|other| self.call(*other).start)
    }
}

fn duration(nanoseconds: u64) -> String {
    let number = nanoseconds as f64;
    match nanoseconds {
        0..1_000 => format!("{nanoseconds} ns"),
        1_000..1_000_000 => format!("{:.1} µs", number / 1e3),
        1_000_000..1_000_000_000 => format!("{:.1} ms", number / 1e6),
        _ => format!("{:.2} s", number / 1e9),
    }
}

#[cfg(test)]
mod tests {
    use super::duration;

    #[test]
    fn durations_have_a_unit_to_their_size() {
        let texts: Vec<String> = [7, 8_100, 8_049_000, 1_234_000_000].map(duration).into();
        assert_eq!(texts, ["7 ns", "8.1 µs", "8.0 ms", "1.23 s"]);
    }
}
