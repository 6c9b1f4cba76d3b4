//! Describes a counterexample in sentences.

use crate::key::{Effect, KeyHistory, StateId};
use crate::shrink::Counterexample;
use crate::{Blocked, Coordinates, Options, Postcondition, Precondition, sort};
use std::collections::BTreeMap;

/// The maximum number of sentences about real-time precedence. More would not help the reader.
const MOST_FACTS: usize = 8;
/// The maximum number of alternative orders of the same length to describe.
const MOST_OTHERS: usize = 2;

/// A legal order of some operations of a counterexample that no other operation can extend.
pub(super) struct DeadEnd {
    /// The order, as indexes into [`KeyHistory::calls`].
    pub(super) order: Vec<u32>,
    /// The description of the state after the order.
    pub(super) state: String,
    /// The operations that could come next in real time, with their indexes.
    pub(super) blocked: Vec<(u32, Blocked)>,
}

/// Returns the explanation: which operations had finished before others started, which have an
/// unknown outcome, which cannot come next, and the conclusion. `is_longest` says whether `found`
/// is known to be the longest legal order. `others` are equally long.
pub(super) fn sentences(
    history: &KeyHistory<'_>,
    counterexample: &Counterexample,
    (found, is_longest): (&DeadEnd, bool),
    others: &[DeadEnd],
    options: &Options<'_>,
) -> Vec<String> {
    let names = names(history, counterexample, options);
    let writer = SentenceWriter { history, counterexample, found, options, names };

    let mut sentences: Vec<String> = earlier(history).into_iter().collect();
    sentences.extend(writer.precedences());
    sentences.extend(writer.unknown());
    sentences.extend(writer.order(is_longest));
    for (place, blocked) in &found.blocked {
        let name = writer.name(*place);
        sentences.push(format!("{name} cannot follow: it {}.", blocked.why));
        sentences.extend(writer.no_way_back(*place));
    }
    sentences.extend(others.iter().take(MOST_OTHERS).map(|other| writer.other(other)));

    sentences.push(match counterexample.calls.len() {
        1 => "So no order is legal.".to_owned(),
        count => format!("So no order of these {count} operations is legal."),
    });
    sentences
}

/// Describes the start state of the counterexample. Returns `None` if no earlier operations were
/// omitted.
fn earlier(history: &KeyHistory<'_>) -> Option<String> {
    let state = history.calls.describe_state(0);
    let who = match history.calls.earlier() {
        0 => return None,
        1 => "1 operation that began earlier is".to_owned(),
        many => format!("{many} operations that began earlier are"),
    };
    Some(format!("{who} left out; by then the value had reached {state}."))
}

/// Describes each operation with its client and node: `write 3 (c5 → n2)`. Duplicate descriptions
/// are numbered in order of invocation: `write 3 (c5 → n2, 1 of 2)`.
fn names(
    history: &KeyHistory<'_>,
    counterexample: &Counterexample,
    options: &Options<'_>,
) -> Vec<String> {
    let describe = |place: &u32| {
        let label = (options.label)(history.calls.index(*place));
        (history.calls.describe(*place), label)
    };
    let described: Vec<(String, Option<String>)> =
        counterexample.calls.iter().map(describe).collect();

    let mut names = Vec::with_capacity(described.len());
    for (nth, description) in described.iter().enumerate() {
        let (text, label) = description;
        let mut details: Vec<String> = label.iter().cloned().collect();
        let alike = described.iter().filter(|other| *other == description).count();
        if alike > 1 {
            let number = described[..=nth].iter().filter(|other| *other == description).count();
            details.push(format!("{number} of {alike}"));
        }

        if details.is_empty() {
            names.push(text.clone());
        } else {
            names.push(format!("{text} ({})", details.join(", ")));
        }
    }
    names
}

/// Summarises a counterexample that is too large to be explained step by step.
pub(super) fn summary(history: &KeyHistory<'_>, counterexample: &Counterexample) -> Vec<String> {
    let mut sentences: Vec<String> = earlier(history).into_iter().collect();
    sentences.push(format!("The operations are {}.", frequent_operations(history, counterexample)));
    let end_of = |place: &&u32| history.span(**place).end;
    let answered = counterexample.calls.iter().filter(|place| end_of(place).is_some());
    if let Some(last) = answered.max_by_key(end_of) {
        sentences.push(format!("The last of them to end was {}.", history.calls.describe(*last)));
    }
    sentences
        .push(format!("No order of these {} operations is legal.", counterexample.calls.len()));
    sentences
}

/// Lists the most frequent operations: `add 1 (70 times), read → 3, and 2 others`.
fn frequent_operations(history: &KeyHistory<'_>, counterexample: &Counterexample) -> String {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for place in &counterexample.calls {
        *counts.entry(history.calls.describe(*place)).or_default() += 1;
    }
    let kinds = counts.len();
    let mut counts: Vec<(String, usize)> = counts.into_iter().collect();
    // The complement sorts the most frequent operations first.
    sort::by_key(&mut counts, |(_, count)| !(*count as u64));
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
    described.join(", ")
}

/// Writes the sentences for one counterexample.
struct SentenceWriter<'a> {
    history: &'a KeyHistory<'a>,
    counterexample: &'a Counterexample,
    found: &'a DeadEnd,
    options: &'a Options<'a>,
    /// The description of each call of the counterexample, with its client and node.
    names: Vec<String>,
}

impl SentenceWriter<'_> {
    /// Returns the description of an operation of the counterexample, with its client and node.
    fn name(&self, place: u32) -> &str {
        self.counterexample.calls.binary_search(&place).map_or("", |call| &self.names[call])
    }

    /// Describes the real-time order of the operations. Pairs that follow by transitivity are
    /// omitted.
    fn precedences(&self) -> Vec<String> {
        let precedes = |a: u32, b: u32| self.history.precedes(a, b);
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
        let end = self.history.span(a).end.unwrap_or(0);
        let gap = self.history.span(b).start.saturating_sub(end);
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
        let unknown = |place: &&u32| self.history.span(**place).end.is_none();
        let tell = |place: &u32| {
            format!(
                "The outcome of {} is unknown: it may have happened at any time after it began, or never.",
                self.name(*place)
            )
        };
        self.counterexample.calls.iter().filter(unknown).map(tell).collect()
    }

    /// Describes the longest legal order that was found.
    fn order(&self, is_longest: bool) -> Option<String> {
        let order = self.listed(&self.found.order);
        let leaves = &self.found.state;
        Some(match (self.found.order.is_empty(), is_longest) {
            (true, true) => format!("Nothing can come first: the state is {leaves}."),
            (true, false) => return None,
            (false, true) => format!("The longest legal order is {order}; it leaves {leaves}."),
            (false, false) => {
                format!("A legal order of some of them is {order}; it leaves {leaves}.")
            }
        })
    }

    /// Describes another legal order of the same length.
    fn other(&self, other: &DeadEnd) -> String {
        let reason =
            |(place, blocked): &(u32, Blocked)| format!("{} {}", self.name(*place), blocked.why);
        let reasons: Vec<String> = other.blocked.iter().map(reason).collect();
        format!("{} gets equally far: {}.", self.listed(&other.order), reasons.join("; "))
    }

    /// Lists the operations of an order.
    fn listed(&self, order: &[u32]) -> String {
        let texts: Vec<String> =
            order.iter().map(|place| self.history.calls.describe(*place)).collect();
        texts.join(", then ")
    }

    /// Explains why no remaining operation can restore the state that a blocked operation needs.
    /// Returns `None` if the effect of some operation depends on the state, or if earlier
    /// operations are left out.
    ///
    /// Also returns `None` if the operation needs no particular state, or if a remaining operation
    /// does leave that state.
    fn no_way_back(&self, place: u32) -> Option<String> {
        let needed = needed_state(self.history, place)?;
        let is_unclear = |effect: &Effect| effect.leaves() == Postcondition::Unclear;
        if self.history.calls.earlier() > 0 || self.history.effects.iter().any(is_unclear) {
            return None;
        }

        let leaves_needed = |other: &&u32| resulting_state(self.history, **other) == Some(needed);
        let (ordered_writers, remaining_writers): (Vec<u32>, Vec<u32>) = self
            .counterexample
            .calls
            .iter()
            .filter(leaves_needed)
            .partition(|other| self.found.order.contains(other));
        if !remaining_writers.is_empty() {
            return None;
        }

        let state = self.history.calls.describe_state(needed);
        Some(match &ordered_writers[..] {
            // State 0 is the initial state.
            [] if needed == 0 => {
                format!("The state was {state} at the start, and nothing restores it.")
            }
            [] => match self.last_change_before(place) {
                Some(overwriter) if self.may_have_occurred(place, needed) => {
                    format!(
                        "Every operation that left {state} had finished before {} began.",
                        self.name(overwriter)
                    )
                }
                _ => format!("No operation ever produced {state}."),
            },
            [only] => {
                format!("Only {} leaves {state}, and it is already in the order.", self.name(*only))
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
        let end = self.history.span(place).end.unwrap_or(u64::MAX);
        (0..self.history.calls.len() as u32)
            .take_while(|other| self.history.span(*other).start <= end)
            .any(|other| resulting_state(self.history, other) == Some(state))
    }

    /// Returns the last call of the counterexample that definitely set the state and precedes the
    /// call at `place`.
    fn last_change_before(&self, place: u32) -> Option<u32> {
        self.counterexample
            .calls
            .iter()
            .copied()
            .filter(|other| self.history.precedes(*other, place))
            .filter(|other| resulting_state(self.history, *other).is_some())
            .max_by_key(|other| self.history.span(*other).start)
    }
}

/// Returns the state that an answered operation needs, if it needs exactly one.
fn needed_state(history: &KeyHistory<'_>, place: u32) -> Option<StateId> {
    history.span(place).end?;
    match history.effects[place as usize].needs() {
        Precondition::Exactly(state) => Some(state),
        Precondition::Nothing | Precondition::AnythingBut(_) | Precondition::Unclear => None,
    }
}

/// Returns the state after an operation, if it is always the same.
fn resulting_state(history: &KeyHistory<'_>, place: u32) -> Option<StateId> {
    match history.effects[place as usize].leaves() {
        Postcondition::Always(state) => Some(state),
        Postcondition::Unchanged | Postcondition::Unclear => None,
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
