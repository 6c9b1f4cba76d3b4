//! Generates histories for any data type: all small ones from a menu of operations, or random ones
//! from a [`Source`].

use super::draw::{Draw, Family};
use crate::{Answer, Call, SequentialSpec, Spec};

/// An operation with its answer.
pub(crate) type Item<S> = (<S as SequentialSpec>::Op, Option<<S as SequentialSpec>::Ret>);

/// Calls `ask` with every history of `size` operations from `menu`. Each operation has its own
/// process.
pub(crate) fn every<S: Spec>(menu: &[Item<S>], size: usize, mut ask: impl FnMut(&[Call<S>])) {
    let timings = timings(size);
    for number in 0..menu.len().pow(size as u32) {
        let chosen: Vec<&Item<S>> = (0..size)
            .map(|place| &menu[number / menu.len().pow(place as u32) % menu.len()])
            .collect();
        for timing in &timings {
            let call = |((op, ret), (start, end)): (&Item<S>, &(u64, u64))| Call {
                index: *start,
                process: *start,
                start: *start,
                op: op.clone(),
                answer: ret.clone().map(|ret| Answer { end: *end, ret }),
            };
            let pairs = chosen.iter().copied().zip(timing);
            ask(&pairs.map(call).collect::<Vec<Call<S>>>());
        }
    }
}

/// Returns every way in which `size` calls can overlap, sorted by start.
fn timings(size: usize) -> Vec<Vec<(u64, u64)>> {
    fn extend(open: &mut Vec<(u64, u64)>, time: u64, size: usize, all: &mut Vec<Vec<(u64, u64)>>) {
        if open.len() < size {
            open.push((time, u64::MAX));
            extend(open, time + 1, size, all);
            open.pop();
        }
        for call in 0..open.len() {
            if open[call].1 == u64::MAX {
                open[call].1 = time;
                extend(open, time + 1, size, all);
                open[call].1 = u64::MAX;
            }
        }
        if time == 2 * size as u64 {
            all.push(open.clone());
        }
    }
    let mut all = Vec::new();
    extend(&mut Vec::new(), 0, size, &mut all);
    all
}

#[test]
fn timings_are_all_there() {
    // There are (2n - 1)!! ways to pair 2n moments into the starts and ends of n calls.
    assert_eq!([1, 2, 3, 4].map(|size| timings(size).len()), [1, 3, 15, 105]);
}

/// A source of random operations for one data type.
pub(crate) trait Source<S: Spec> {
    /// Returns the next operation of a process. `nth` counts the earlier operations of this
    /// process, and `count` those of all processes.
    fn operation(&mut self, process: u64, nth: u64, count: u64, draw: &mut Draw) -> S::Op;
    /// Corrupts a correct answer.
    fn wrong(&mut self, op: &S::Op, ret: S::Ret, draw: &mut Draw) -> S::Ret;
    /// Returns whether an operation has to wait in this state.
    fn waits(&self, state: &S, op: &S::Op) -> bool {
        let _ = (state, op);
        false
    }
}

/// A client, with its open call.
struct Client {
    process: u64,
    nth: u64,
    open: Option<usize>,
    ended: u64,
}

/// Generates a history in which each call takes effect between its start and its end. Some answers
/// and timestamps are then corrupted.
pub(crate) fn history<S: Spec>(
    initial: &S,
    family: Family,
    source: &mut impl Source<S>,
    draw: &mut Draw,
) -> Vec<Call<S>> {
    let mut state = initial.clone();
    let mut calls: Vec<Call<S>> = Vec::new();
    let mut answers: Vec<Option<S::Ret>> = Vec::new();
    let client = |process| Client { process, nth: 0, open: None, ended: 0 };
    let mut clients: Vec<Client> = (0..family.clients).map(client).collect();
    let mut time = 1;

    for _ in 0..family.operations * 20 {
        time += u64::from(!draw.percent(family.tie_percent));
        let fresh = calls.len() as u64 + family.clients;
        let client = &mut clients[draw.below(family.clients) as usize];
        let Some(open) = client.open else {
            if calls.len() as u64 == family.operations {
                continue;
            }
            time += u64::from(client.ended == time);
            let Client { process, nth, .. } = *client;
            let op = source.operation(process, nth, calls.len() as u64, draw);
            client.open = Some(calls.len());
            calls.push(Call { index: fresh, process, start: time, op, answer: None });
            answers.push(None);
            continue;
        };

        let Some(ret) = answers[open].take() else {
            if source.waits(&state, &calls[open].op) {
                continue;
            }
            answers[open] = Some(state.invoke(&calls[open].op));
            if draw.percent(family.unknown_percent) {
                *client = Client { process: 1_000 + open as u64, nth: 0, open: None, ended: 0 };
            }
            continue;
        };

        let wrong = draw.percent(family.wrong_percent);
        let ret = if wrong { source.wrong(&calls[open].op, ret, draw) } else { ret };
        calls[open].answer = Some(Answer { end: time, ret });
        *client = Client { open: None, nth: client.nth + 1, ended: time, ..*client };
    }

    for place in 0..calls.len() {
        if draw.percent(family.wrong_percent) {
            shift(&mut calls, place, draw);
        }
    }
    super::sort_calls(&mut calls);
    calls
}

/// Moves a call to another time, unless it would then overlap another call of its process.
fn shift<S: Spec>(calls: &mut [Call<S>], place: usize, draw: &mut Draw) {
    let back = draw.percent(50);
    let by = 1 + draw.below(6);
    let moved = |time: u64| if back { time.saturating_sub(by) } else { time + by };
    let start = moved(calls[place].start);
    let end = calls[place].answer.as_ref().map(|a| moved(a.end));
    let touches = |other: &Call<S>| {
        let other_end = other.answer.as_ref().map_or(u64::MAX, |answer| answer.end);
        start <= other_end && other.start <= end.unwrap_or(u64::MAX)
    };
    let process = calls[place].process;
    let same =
        |(at, other): (usize, &Call<S>)| at != place && other.process == process && touches(other);
    if !calls.iter().enumerate().any(same) {
        calls[place].start = start;
        if let (Some(answer), Some(end)) = (&mut calls[place].answer, end) {
            answer.end = end;
        }
    }
}

/// Returns the parameters for a small history. The seed selects its kind.
pub(crate) fn small(seed: u64, draw: &mut Draw) -> Family {
    Family {
        clients: 2 + draw.below(3),
        operations: 2 + draw.below(7),
        values: 0,
        unknown_percent: [0, 10, 30][(seed % 3) as usize],
        wrong_percent: [0, 10, 25][(seed / 3 % 3) as usize],
        tie_percent: [0, 40][(seed / 9 % 2) as usize],
    }
}

/// Returns the parameters for a history that is too large for brute-force search.
pub(crate) fn larger(seed: u64, draw: &mut Draw) -> Family {
    Family {
        clients: 2 + draw.below(4),
        operations: 10 + draw.below(31),
        wrong_percent: [0, 3, 6][(seed / 3 % 3) as usize],
        ..small(seed, draw)
    }
}
