//! Draws a counterexample.
//!
//! A step function does not say which calls are independent, so its counterexample may have to keep
//! every earlier call. A long counterexample is therefore drawn only around its first impossible
//! answer.

use super::text::{PlainText, count, on_key, paragraph};
use crate::budget::Budget;
use crate::decisions::ProvedKey;
use crate::explain::why;
use crate::key::{DynCalls, KeyHistory};
use crate::proof::{CONFIRMING_STEPS, Proof, compute_all_effects};
use crate::search::SearchOutcome;
use crate::shrink::{earliest_horizon, search_up_to};
use crate::timeline::{Bar, Timeline, gap_legend, gaps};
use crate::{Limits, Violation};
use std::collections::HashMap;

/// The maximum number of operations to draw.
const MOST_DRAWN: usize = 10;
/// A word is rare if at most this many other calls have it.
const MOST_RELATED: usize = 3;
/// The maximum length of the text of an operation or an objection, in characters.
const TEXT_LIMIT: usize = 200;

/// A proof, with what is needed to draw it.
pub(super) struct Drawing<'a> {
    proof: &'a Proof,
    /// All calls of the key.
    calls: &'a dyn DynCalls,
    /// The client of each call of the whole history, by its index.
    clients: &'a [u64],
}

/// The part of a counterexample that is shown. Calls are identified by their places.
struct Selection {
    places: Vec<u32>,
    objections: Vec<(u32, String)>,
    sentences: Vec<String>,
}

impl<'a> Drawing<'a> {
    pub(super) fn new(proved: &'a ProvedKey<'_>, clients: &'a [u64]) -> Self {
        Self { proof: &proved.proof, calls: &*proved.calls, clients }
    }

    /// Returns the counterexample as a timeline and sentences.
    pub(super) fn text(&self) -> String {
        let Self { proof: Proof { violation, horizon }, calls, .. } = *self;
        let all: Vec<u32> = (0..calls.len() as u32).collect();
        let is_needed =
            |place: &u32| violation.operations.binary_search(&calls.index(*place)).is_ok();
        let needed: Vec<u32> = all.iter().copied().filter(is_needed).collect();
        let shown = if needed.len() <= MOST_DRAWN {
            whole(calls, &needed, violation)
        } else if violation.earlier.is_some() {
            // These calls are illegal only after the earlier ones.
            ending(calls, &all, &needed, *horizon)
        } else {
            ending(calls, &needed, &needed, *horizon)
        };

        let mut caption = format!(
            "Counterexample: {} of {}{}",
            needed.len(),
            count(self.clients.len()),
            on_key(violation.key.as_deref())
        );
        if shown.places.len() < needed.len() {
            caption += &format!("; {} are drawn", shown.places.len());
        }
        if violation.is_unconfirmed {
            caption += "; a second search could not confirm it";
        }
        let mut lines = vec![paragraph(&caption)];
        lines.extend(self.timeline(calls, &shown).draw(&PlainText));
        lines.push(String::new());
        lines.extend(shown.sentences.iter().map(|sentence| paragraph(sentence)));
        lines.join("\n")
    }

    fn timeline(&self, calls: &dyn DynCalls, shown: &Selection) -> Timeline {
        // Calls are sorted by start.
        let origin = shown.places.first().map_or(0, |place| calls.span(*place as usize).start);
        let bar = |&place: &u32| {
            let span = calls.span(place as usize);
            let outcome = if span.end.is_some() { "" } else { ", outcome unknown" };
            let objection = shown.objections.iter().find(|(marked, _)| *marked == place);
            Bar {
                caller: format!("c{}", self.clients[calls.index(place) as usize]),
                text: shortened(&calls.describe(place)) + outcome,
                objection: objection.map(|(_, objection)| shortened(objection)),
                start: span.start - origin,
                end: span.end.map(|end| end - origin),
            }
        };
        let bars: Vec<Bar> = shown.places.iter().map(bar).collect();

        let spans: Vec<_> =
            bars.iter().map(|bar| (bar.start, bar.end.unwrap_or(bar.start))).collect();
        let length = spans.iter().map(|(_, end)| *end).max().unwrap_or(0);
        let gaps = gaps(&spans);
        Timeline {
            labels: Some((format!("tick {origin}"), format!("+{length}"))),
            length: length.max(1),
            legends: gap_legend(&gaps, &|length| format!("{length} ticks")).into_iter().collect(),
            gaps,
            bars,
            ..Timeline::default()
        }
    }
}

/// Shows all of a short counterexample.
fn whole(calls: &dyn DynCalls, needed: &[u32], violation: &Violation) -> Selection {
    let objection = |&place: &u32| {
        // A call of unknown outcome has no answer that could be wrong.
        calls.span(place as usize).end?;
        let blocked =
            violation.blocked.iter().find(|blocked| blocked.operation == calls.index(place))?;
        Some((place, blocked.why.clone()))
    };
    Selection {
        places: needed.to_vec(),
        objections: needed.iter().filter_map(objection).collect(),
        sentences: violation.sentences.clone(),
    }
}

/// Shows the first impossible answer of a long counterexample, the calls that are related to it, and
/// those that were active last before it. Shows the last calls if that answer is not found.
fn ending(
    calls: &dyn DynCalls,
    illegal: &[u32],
    needed: &[u32],
    horizon: Option<u64>,
) -> Selection {
    let Some((culprit, end, objection)) = first_impossible(calls, illegal, needed, horizon) else {
        return Selection {
            places: needed[needed.len() - MOST_DRAWN..].to_vec(),
            objections: Vec::new(),
            sentences: vec![format!("No order of these {} is legal.", count(needed.len()))],
        };
    };

    let mut places = needed.to_vec();
    places.retain(|place| calls.span(*place as usize).start <= end);
    let related = related(calls, &places, culprit);
    // A call of unknown outcome never ends, and would otherwise displace the recent calls.
    places.sort_by_key(|&place| {
        let span = calls.span(place as usize);
        let is_related = related.contains(&place);
        std::cmp::Reverse((place == culprit, is_related, span.end.unwrap_or(span.start)))
    });
    places.truncate(MOST_DRAWN);
    places.sort_unstable();

    let sentence = "The answers before the marked one have a legal order. With it, they have none.";
    Selection {
        places,
        objections: vec![(culprit, objection)],
        sentences: vec![sentence.to_owned()],
    }
}

/// Returns the calls that share a rare word with the description of `culprit`. Such a word is
/// usually a value, so these calls show where the wrong answer came from.
fn related(calls: &dyn DynCalls, places: &[u32], culprit: u32) -> Vec<u32> {
    fn words(text: &str) -> impl Iterator<Item = &str> {
        text.split(|letter: char| !letter.is_alphanumeric()).filter(|word| !word.is_empty())
    }

    let text = calls.describe(culprit);
    let mut users: HashMap<&str, Vec<u32>> = words(&text).map(|word| (word, Vec::new())).collect();
    for &place in places.iter().filter(|place| **place != culprit) {
        for word in words(&calls.describe(place)) {
            if let Some(users) = users.get_mut(word).filter(|users| users.last() != Some(&place)) {
                users.push(place);
            }
        }
    }
    users.into_values().filter(|users| users.len() <= MOST_RELATED).flatten().collect()
}

/// Returns the call of the counterexample `needed` whose answer first makes the calls `illegal`
/// illegal, its end, and an objection to it. That end is the `horizon`, if the proof knows it.
fn first_impossible(
    calls: &dyn DynCalls,
    illegal: &[u32],
    needed: &[u32],
    horizon: Option<u64>,
) -> Option<(u32, u64, String)> {
    let history = &mut KeyHistory::new(None, calls.subset(illegal, u64::MAX));
    compute_all_effects(history);
    let limits = Limits { steps: CONFIRMING_STEPS, ..Limits::default() };
    let budget = &mut Budget::new(limits, &|| false);
    let end = horizon.or_else(|| {
        let (end, is_earliest) = earliest_horizon(history, None, budget);
        is_earliest.then_some(end)
    })?;

    let is_last = |place: &u32| calls.span(*place as usize).end == Some(end);
    let last: Vec<u32> = needed.iter().copied().filter(is_last).collect();
    // Of several answers at one time, none can be blamed.
    let [culprit] = last[..] else { return None };

    let place = illegal.binary_search(&culprit).ok()? as u32;
    let objection = match end.checked_sub(1).map(|before| search_up_to(history, before, budget)) {
        Some(SearchOutcome::Legal(order)) => objection_after(history, &order, place, end),
        _ => None,
    };
    Some((culprit, end, objection.unwrap_or_else(|| "no legal order gives this answer".to_owned())))
}

/// Says why `culprit` cannot follow `order`, which is legal for the answers before the time `end`.
fn objection_after(
    history: &KeyHistory<'_>,
    order: &[u32],
    culprit: u32,
    end: u64,
) -> Option<String> {
    let mut space = history.calls.state_space(1);
    let mut state = 0;
    for &place in order.iter().take_while(|place| **place != culprit) {
        // An answer at `end` or later was unknown when `order` was found, so the order need not give it.
        let use_answer = history.span(place).end.is_some_and(|answered| answered < end);
        let (successors, _) = space.successors(state, place, use_answer);
        // Give up unless the state after the call is certain.
        let [next] = successors[..] else { return None };
        state = next;
    }
    let reason = why(history, &mut *space, culprit, state)?;
    Some(format!("in one legal order of the others, it {reason}"))
}

/// Cuts the middle out of a text that is longer than [`TEXT_LIMIT`].
fn shortened(text: &str) -> String {
    let letters: Vec<char> = text.chars().collect();
    if letters.len() <= TEXT_LIMIT {
        return text.to_owned();
    }
    let (first, last) = (&letters[..TEXT_LIMIT / 2], &letters[letters.len() - TEXT_LIMIT / 2..]);
    first.iter().chain(&['…']).chain(last).collect()
}
