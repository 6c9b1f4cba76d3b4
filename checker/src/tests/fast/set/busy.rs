//! Generates large histories of any data type with clients that are always busy.

use crate::tests::draw::Draw;
use crate::{Answer, Call, Spec};
use std::collections::BTreeSet;

/// The parameters of a large history.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Busy {
    pub(crate) clients: u64,
    pub(crate) operations: usize,
    pub(crate) unknown_percent: u64,
    pub(crate) seed: u64,
}

/// The next event of a client.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Next {
    Calls,
    TakesEffect(usize),
    Ends(usize),
}

/// Generates a history in which each call takes effect between its start and its end. Half of the
/// calls of unknown outcome never take effect.
pub(crate) fn busy<S: Spec>(
    initial: &S,
    family: Busy,
    mut operation: impl FnMut(u64, &mut Draw) -> S::Op,
) -> Vec<Call<S>> {
    let draw = &mut Draw::new(family.seed);
    let mut state = initial.clone();
    let mut calls: Vec<Call<S>> = Vec::new();
    let mut answers: Vec<Option<S::Ret>> = Vec::new();
    let mut events: BTreeSet<(u64, u64, Next)> = BTreeSet::new();
    events.extend((0..family.clients).map(|client| (draw.below(100), client, Next::Calls)));
    let mut now = 0;
    let mut fresh = family.clients;
    let mut processes: Vec<u64> = (0..family.clients).collect();

    while let Some((time, client, next)) = events.pop_first() {
        // All events have different times.
        now = time.max(now + 1);
        match next {
            Next::Calls if calls.len() == family.operations => {}
            Next::Calls => {
                let number = calls.len();
                let length = 2 + draw.below(100) + draw.below(100) * u64::from(draw.percent(20));
                let effect = now + 1 + draw.below(length);
                let op = operation(number as u64, draw);
                let process = processes[client as usize];
                calls.push(Call { index: number as u64, process, start: now, op, answer: None });
                answers.push(None);

                if draw.percent(family.unknown_percent) {
                    processes[client as usize] = fresh;
                    fresh += 1;
                    if draw.percent(50) {
                        events.insert((effect, client, Next::TakesEffect(number)));
                    }
                    events.insert((now + length, client, Next::Calls));
                } else {
                    events.insert((effect, client, Next::TakesEffect(number)));
                    events.insert((now + length + 1, client, Next::Ends(number)));
                }
            }
            Next::TakesEffect(number) => answers[number] = Some(state.invoke(&calls[number].op)),
            Next::Ends(number) => {
                let ret = answers[number].take().expect("it took effect before");
                calls[number].answer = Some(Answer { end: now, ret });
                events.insert((now + 1 + draw.below(3), client, Next::Calls));
            }
        }
    }
    calls
}
