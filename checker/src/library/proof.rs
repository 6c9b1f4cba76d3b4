//! Builds and draws the counterexample of a key that is known to be illegal.
//!
//! A step function does not say which calls are independent, so its counterexample may have to keep
//! every earlier call. A long counterexample is therefore drawn only around its first impossible
//! answer.

use super::decide::default_options;
use super::text::{PlainText, count, on_key};
use crate::budget::Budget;
use crate::explain::why;
use crate::key::{DynCalls, KeyHistory};
use crate::linearizable::lock_ignoring_poison;
use crate::proof::Decision;
use crate::route::decide;
use crate::search::SearchOutcome;
use crate::shrink::{earliest_horizon, search_up_to};
use crate::timeline::{Bar, Timeline, Typesetter, gap_legend, gaps};
use crate::{Limits, Options, Violation};
use std::collections::HashMap;
use std::sync::{Mutex, OnceLock};

/// The maximum number of operations to draw.
const MOST_DRAWN: usize = 10;
/// A word is rare if at most this many other calls have it.
const MOST_RELATED: usize = 3;
/// The step limit for finding the first impossible answer: about a second.
const LOCATING_STEPS: u64 = 30_000_000;
/// The maximum length of the text of an operation or an objection, in characters.
const TEXT_LIMIT: usize = 200;

/// A key that has no legal order.
pub(super) struct IllegalKey {
    key: Option<String>,
    /// The lock only makes a report `Sync`.
    calls: Mutex<Box<dyn DynCalls>>,
    /// The client of each call of the whole history, by its index.
    clients: Vec<u64>,
    proof: OnceLock<String>,
}

/// The part of a counterexample that is shown. Calls are identified by their places.
struct Selection {
    places: Vec<u32>,
    objections: Vec<(u32, String)>,
    sentences: Vec<String>,
}

impl IllegalKey {
    pub(super) fn new(key: Option<String>, calls: Box<dyn DynCalls>, clients: Vec<u64>) -> Self {
        Self { key, calls: Mutex::new(calls), clients, proof: OnceLock::new() }
    }

    /// Returns the counterexample as a drawing and sentences.
    pub(super) fn proof(&self) -> &str {
        self.proof.get_or_init(|| self.prove(&**lock_ignoring_poison(&self.calls)))
    }

    fn caller(&self, index: u64) -> String {
        format!("c{}", self.clients[index as usize])
    }

    fn prove(&self, calls: &dyn DynCalls) -> String {
        let paragraph = |text: &str| PlainText.hanging("  ", text);
        let all: Vec<u32> = (0..calls.len() as u32).collect();
        let label = |index| Some(self.caller(index));
        let options = Options { label: &label, ..default_options() };
        let mut history = KeyHistory::new(self.key.clone(), calls.subset(&all, u64::MAX));
        let mut budget = Budget::new(options.limits, options.stop);
        let violation = match decide(&mut history, &options, &mut budget) {
            Decision::Invalid { violation, .. } => violation,
            Decision::Unknown(unknown) => {
                return paragraph(&format!("No counterexample: {}.", unknown.reason));
            }
            Decision::Valid { .. } | Decision::Unproven => {
                return paragraph("A second check found a legal order. Is the spec deterministic?");
            }
        };

        let is_needed =
            |place: &u32| violation.operations.binary_search(&calls.index(*place)).is_ok();
        let needed: Vec<u32> = all.into_iter().filter(is_needed).collect();
        let shown = if needed.len() <= MOST_DRAWN {
            whole(calls, &needed, &violation)
        } else if violation.earlier.is_some() {
            // These calls are illegal only after the earlier ones.
            ending(calls, &history.places(), &needed)
        } else {
            ending(calls, &needed, &needed)
        };

        let mut caption = format!(
            "Counterexample: {} of {}{}",
            needed.len(),
            count(self.clients.len()),
            on_key(self.key.as_deref())
        );
        if shown.places.len() < needed.len() {
            caption += &format!("; {} are drawn", shown.places.len());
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
                caller: self.caller(calls.index(place)),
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
/// those that were active last before it. Shows the last calls if the answer cannot be found among `illegal`.
fn ending(calls: &dyn DynCalls, illegal: &[u32], needed: &[u32]) -> Selection {
    let found = first_impossible(calls, illegal).filter(|(culprit, ..)| needed.contains(culprit));
    let Some((culprit, end, objection)) = found else {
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

/// Returns the call whose answer first makes these calls illegal, its end, and an objection to it.
fn first_impossible(calls: &dyn DynCalls, illegal: &[u32]) -> Option<(u32, u64, String)> {
    let history = &mut KeyHistory::new(None, calls.subset(illegal, u64::MAX));
    let limits = Limits { steps: LOCATING_STEPS, ..Limits::default() };
    let mut budget = Budget::new(limits, &|| false);
    history.compute_effects(&mut budget).ok()?;
    history.compute_open_effects(&mut budget).ok()?;

    let (end, is_earliest) = earliest_horizon(history, None, &mut budget);
    let last: Vec<u32> = history
        .places()
        .into_iter()
        .filter(|place| history.span(*place).end == Some(end))
        .collect();
    // Of several answers at one time, none can be blamed.
    let [culprit] = last[..] else { return None };
    if !is_earliest {
        return None;
    }

    let objection =
        match end.checked_sub(1).map(|before| search_up_to(history, before, &mut budget)) {
            Some(SearchOutcome::Legal(order)) => objection_after(history, &order, culprit, end),
            _ => None,
        };
    let objection = objection.unwrap_or_else(|| "no legal order gives this answer".to_owned());
    Some((illegal[culprit as usize], end, objection))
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
