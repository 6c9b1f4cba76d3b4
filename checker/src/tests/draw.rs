//! Generates random histories of a register from a seed.

use super::Plain;
use crate::specs::register::{Op, Ret};
use crate::{Answer, Call, SequentialSpec};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

pub(crate) struct Draw(ChaCha8Rng);

impl Draw {
    pub(crate) fn new(seed: u64) -> Self {
        Self(ChaCha8Rng::seed_from_u64(seed))
    }

    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        self.0.next_u64() % bound
    }

    pub(crate) fn percent(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }
}

/// The parameters of a history.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Family {
    pub(crate) clients: u64,
    pub(crate) operations: u64,
    /// How many different values are written. With 0, every write has a unique value.
    pub(crate) values: u64,
    pub(crate) unknown_percent: u64,
    /// The percentage of answers that are replaced by random ones.
    pub(crate) wrong_percent: u64,
    /// The percentage of consecutive events that have the same time.
    pub(crate) tie_percent: u64,
}

impl Family {
    /// Returns a family with unique values, and without unknown outcomes, wrong answers or ties.
    pub(crate) const fn new(clients: u64, operations: u64) -> Self {
        Self {
            clients,
            operations,
            values: 0,
            unknown_percent: 0,
            wrong_percent: 0,
            tie_percent: 0,
        }
    }
}

/// Generates a history of a register. Each call takes effect between its start and its end. Some
/// answers are then corrupted.
pub(crate) fn history(family: Family, draw: &mut Draw) -> Vec<Call<Plain>> {
    let mut state = super::EMPTY;
    let mut calls: Vec<Call<Plain>> = Vec::new();
    // For each client: its process, its open call, and the answer once the call has taken effect.
    let mut clients: Vec<(u64, Option<usize>, Option<Ret<u8>>)> =
        (0..family.clients).map(|client| (client, None, None)).collect();
    let mut time = 0;
    let mut index = 0;
    let mut fresh = family.clients;

    loop {
        time += u64::from(!draw.percent(family.tie_percent));
        let client = draw.below(family.clients) as usize;
        let (process, open, answer) = clients[client].clone();
        let Some(open) = open else {
            if calls.len() as u64 == family.operations {
                if clients.iter().all(|(_, open, _)| open.is_none()) {
                    return calls;
                }
                continue;
            }
            let op = operation(family, calls.len() as u8, draw);
            clients[client].1 = Some(calls.len());
            calls.push(Call { index, process, start: time, op, answer: None });
            index += 1;
            continue;
        };

        let Some(ret) = answer else {
            clients[client].2 = Some(state.invoke(&calls[open].op));
            if draw.percent(family.unknown_percent) {
                // The call has already taken effect or never will. The client continues with a new
                // process number.
                clients[client] = (fresh, None, None);
                fresh += 1;
            }
            continue;
        };

        let ret = if draw.percent(family.wrong_percent) {
            wrong(&calls[open].op, family, draw)
        } else {
            ret
        };
        calls[open].answer = Some(Answer { end: time, ret });
        index += 1;
        clients[client] = (process, None, None);
    }
}

fn value(family: Family, next: u8, draw: &mut Draw) -> u8 {
    match family.values {
        0 => next + 1,
        values => draw.below(values) as u8 + 1,
    }
}

/// Returns a random value that an earlier call may have written, or `None`.
fn seen(family: Family, next: u8, draw: &mut Draw) -> Option<u8> {
    let recent = match family.values {
        0 => u64::from(next).min(6),
        values => values,
    };
    match draw.below(recent + 1) {
        0 => None,
        back if family.values == 0 => Some(next + 1 - back as u8),
        value => Some(value as u8),
    }
}

fn operation(family: Family, next: u8, draw: &mut Draw) -> Op<u8> {
    match draw.below(10) {
        0..=3 => Op::Read,
        4..=6 => Op::Write(value(family, next, draw)),
        7 | 8 => Op::Cas(seen(family, next, draw), value(family, next, draw)),
        _ => Op::Delete,
    }
}

fn wrong(op: &Op<u8>, family: Family, draw: &mut Draw) -> Ret<u8> {
    match op {
        Op::Read => Ret::Value(seen(family, 6, draw)),
        Op::Write(_) | Op::Delete => Ret::Done,
        Op::Cas(..) if draw.percent(50) => Ret::Swapped,
        Op::Cas(..) => Ret::Mismatch,
    }
}
