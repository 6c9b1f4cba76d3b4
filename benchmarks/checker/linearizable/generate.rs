//! Generates histories that are legal by construction.
//!
//! All clients are always busy: when a call ends, its client starts the next one. A call lasts one
//! unit of time plus an exponentially distributed time with a mean of 50 units. It takes effect at
//! a random moment between its start and its end. The calls are sorted by these moments and run on
//! a sequential object, which gives the answers. So this order is legal.
//!
//! A call of unknown outcome takes effect with a probability of one half. Its client continues with
//! a new process number, like a client in a real run.
//!
//! The same seed gives the same history. The module `families` defines the objects and their
//! operations. Histories of locks, whose clients wait for each other, are generated in `locks`.

use checker::{Answer, Call, SequentialSpec};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// The shortest duration of a call, in clock ticks. It is large enough to make equal timestamps rare.
const SHORTEST_TICKS: f64 = 1_000.0;
/// How much longer than the shortest call an average call takes, as a multiple of the shortest.
const MEAN_EXTRA: f64 = 50.0;

/// A random number generator with a seed.
pub(crate) struct Random(ChaCha8Rng);

impl Random {
    pub(crate) fn new(seed: u64) -> Self {
        Self(ChaCha8Rng::seed_from_u64(seed))
    }

    /// Returns a random number below `bound`. `bound` must not be 0.
    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        self.0.next_u64() % bound
    }

    /// Returns a random duration for a call, in clock ticks.
    pub(crate) fn call_duration(&mut self) -> u64 {
        const STEPS: u64 = 1 << 53;
        let unit = self.below(STEPS) as f64 / STEPS as f64;
        ((1.0 - MEAN_EXTRA * (1.0 - unit).ln()) * SHORTEST_TICKS) as u64
    }
}

/// The parameters of a history that do not depend on the data type.
#[derive(Clone, Copy)]
pub(crate) struct Load {
    pub(crate) clients: usize,
    pub(crate) operations: usize,
    pub(crate) unknown_percent: u64,
    pub(crate) seed: u64,
}

/// Chooses the operations of the clients.
pub(crate) trait Clients<S: SequentialSpec> {
    /// Returns the next operation of a client, and the index of its object.
    fn choose(&mut self, client: usize, random: &mut Random) -> (usize, S::Op);

    /// Tells a client the answer to its operation.
    fn receive_answer(&mut self, client: usize, object: usize, op: &S::Op, ret: &S::Ret) {
        let _ = (client, object, op, ret);
    }
}

/// The times of one call whose operation is not chosen yet.
struct CallTimes {
    client: usize,
    process: u64,
    start: u64,
    effect: u64,
    end: u64,
    answered: bool,
    happens: bool,
}

/// Generates a legal history, sorted by start.
pub(crate) fn history<S: SequentialSpec>(
    load: Load,
    mut objects: Vec<S>,
    clients: &mut impl Clients<S>,
) -> Vec<Call<S>> {
    let mut random = Random::new(load.seed);
    let times = times(load, &mut random);

    // The calls are performed in the order in which they take effect, which makes the history legal.
    let mut order: Vec<u32> = (0..times.len() as u32).collect();
    order.sort_unstable_by_key(|call| (times[*call as usize].effect, *call));

    let mut calls: Vec<Call<S>> = Vec::with_capacity(times.len());
    for index in order {
        let call = &times[index as usize];
        let (object, op) = clients.choose(call.client, &mut random);
        let mut answer = None;
        if call.happens {
            let ret = objects[object].invoke(&op);
            if call.answered {
                clients.receive_answer(call.client, object, &op, &ret);
                answer = Some(Answer { end: call.end, ret });
            }
        }
        let index = u64::from(index);
        calls.push(Call { index, process: call.process, start: call.start, op, answer });
    }

    calls.sort_unstable_by_key(|call| call.index);
    calls
}

/// Chooses the times of all calls. The result is sorted by start.
fn times(load: Load, random: &mut Random) -> Vec<CallTimes> {
    let mut processes: Vec<u64> = (0..load.clients as u64).collect();
    let mut fresh = load.clients as u64;
    let mut idle: BinaryHeap<Reverse<(u64, usize)>> =
        (0..load.clients).map(|client| Reverse((random.call_duration(), client))).collect();
    let mut times = Vec::with_capacity(load.operations);
    while times.len() < load.operations {
        let Some(Reverse((start, client))) = idle.pop() else { break };
        let end = start + random.call_duration();
        let effect = start + random.below(end - start + 1);
        let answered = random.below(100) >= load.unknown_percent;
        let happens = answered || random.below(2) == 0;
        let process = processes[client];
        times.push(CallTimes { client, process, start, effect, end, answered, happens });
        if !answered {
            processes[client] = fresh;
            fresh += 1;
        }
        idle.push(Reverse((end + 1, client)));
    }
    times
}
