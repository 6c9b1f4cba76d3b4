//! Generates histories of a lock.
//!
//! An acquire waits until the lock is free, so the moment at which it takes effect cannot be chosen
//! in advance. Instead, the history is generated in the order in which clients hold the lock. Each
//! client acquires, releases, and acquires again. When the lock becomes free, a random waiting
//! client gets it. If no client waits, the next client that asks gets it. A call ends some time
//! after it took effect, when the answer reaches the client. Each acquire gets a larger token than
//! the one before.

use crate::generate::{Load, Random};
use checker::specs::lock::{Lock, Op, Ret};
use checker::{Answer, Call};

/// Generates a legal history of a lock, sorted by start. All outcomes are known.
pub(crate) fn locks(load: Load) -> Vec<Call<Lock>> {
    let mut random = Random::new(load.seed);
    let mut starts: Vec<u64> = (0..load.clients).map(|_| random.call_duration()).collect();
    let mut free = 0;
    let mut token = 0;
    let mut calls = Vec::with_capacity(load.operations);

    while calls.len() < load.operations {
        let client = next(&starts, free, &mut random);
        let owner = client as u64;
        let mut call = |op, start, end, ret| {
            let answer = Some(Answer { end, ret });
            calls.push(Call { index: 0, process: owner, start, op, answer });
        };

        token += 1;
        let acquired = free.max(starts[client]) + random.call_duration();
        call(Op::Acquire(owner), starts[client], acquired, Ret::Token(Some(token)));

        let releasing = acquired + 1;
        let released = releasing + random.call_duration();
        call(Op::Release(owner), releasing, released, Ret::Done);

        // The release takes effect at some moment during its call.
        free = releasing + random.below(released - releasing + 1);
        starts[client] = released + 1;
    }

    calls.sort_by_key(|call| call.start);
    for (index, call) in (0..).zip(&mut calls) {
        call.index = index;
    }
    calls
}

/// Chooses the client that gets the lock: one of the waiting clients, or the next client that asks.
fn next(starts: &[u64], free: u64, random: &mut Random) -> usize {
    let waiting = || (0..starts.len()).filter(|client| starts[*client] <= free);
    match waiting().count() as u64 {
        0 => (0..starts.len()).min_by_key(|client| starts[*client]).unwrap_or(0),
        number => waiting().nth(random.below(number) as usize).unwrap_or(0),
    }
}
