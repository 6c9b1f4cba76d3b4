//! Tests that a check uses no more memory than its limit, by counting the allocated bytes.
//!
//! The histories are hard, so the search uses all the memory that it is allowed. This file has only
//! one test, so that no other test allocates at the same time.

use checker::specs::queue::{self, Queue};
use checker::specs::register::{Op, Register};
use checker::{
    Answer, Call, Coordinates, Halt, Limits, Options, SequentialSpec, Spec, linearizable,
};
use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// An allocator that counts the allocated bytes and their peak.
struct Counting;

static NOW: AtomicUsize = AtomicUsize::new(0);
static PEAK: AtomicUsize = AtomicUsize::new(0);

// SAFETY: every call is passed on unchanged to the system's allocator.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let now = NOW.fetch_add(layout.size(), Relaxed) + layout.size();
        PEAK.fetch_max(now, Relaxed);
        // SAFETY: the caller keeps the contract of `alloc`.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        NOW.fetch_sub(layout.size(), Relaxed);
        // SAFETY: the caller keeps the contract of `dealloc`, and the block came from `System`.
        unsafe { System.dealloc(block, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

const LIMIT: usize = 64 << 20;

/// Wraps a spec without its specialised algorithm and its `shape` method, so that the general
/// search has to decide.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Plain<S>(S);

impl<S: SequentialSpec> SequentialSpec for Plain<S> {
    type Op = S::Op;
    type Ret = S::Ret;
    fn invoke(&mut self, op: &S::Op) -> S::Ret {
        self.0.invoke(op)
    }
}

impl<S: Spec> Spec for Plain<S> {
    fn describe(op: &S::Op, ret: Option<&S::Ret>) -> String {
        S::describe(op, ret)
    }
    fn describe_state(&self) -> String {
        self.0.describe_state()
    }
    fn heap_bytes(&self) -> u64 {
        self.0.heap_bytes()
    }
}

/// A deterministic sequence of pseudo-random numbers.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % bound
    }
}

/// Generates a history in rounds, in each of which all clients call concurrently. The calls take
/// effect in a random order, so a legal order exists. But if the search makes a wrong choice, it
/// fails only much later.
fn crowded<S: Spec>(
    initial: &S,
    clients: u64,
    op: impl Fn(u64, &mut Random) -> S::Op,
) -> Vec<Call<S>> {
    let mut state = initial.clone();
    let mut random = Random(1);
    let mut calls = Vec::new();
    for round in 0..100 {
        let mut waiting: Vec<u64> = (0..clients).collect();
        while !waiting.is_empty() {
            let process = waiting.swap_remove(random.below(waiting.len() as u64) as usize);
            let index = round * clients + process;
            let op = op(index, &mut random);
            let ret = state.invoke(&op);
            let start = 4 * round * clients + process;
            let answer = Some(Answer { end: start + 3 * clients, ret });
            calls.push(Call { index, process, start, op, answer });
        }
    }
    calls
}

fn stays_within<S: Spec>(what: &str, initial: &S, calls: Vec<Call<S>>) {
    let options = Options {
        limits: Limits { steps: u64::MAX, bytes: LIMIT as u64 },
        threads: 1,
        coordinates: Coordinates::Positions,
        stop: &|| false,
        label: &|_| None,
        certify: false,
    };
    let before = NOW.load(Relaxed);
    PEAK.store(before, Relaxed);
    let judgement = linearizable(initial, calls, &options);
    let halt = judgement.unknown.first().and_then(|unknown| unknown.halt);
    let peak = PEAK.load(Relaxed) - before;
    assert_eq!(halt, Some(Halt::Bytes), "{what}: {judgement:?}");
    assert!(peak <= LIMIT + LIMIT / 10, "{what}: {peak} bytes");
    assert!(peak >= LIMIT / 4, "{what}: it gave up at {peak} bytes");
}

#[test]
fn a_check_stays_within_its_memory() {
    let initial = Plain(Queue((0..40_u64).collect()));
    let calls = crowded(&initial, 24, |index, random| match random.below(2) {
        0 => queue::Op::Dequeue,
        _ => queue::Op::Enqueue(100 + index),
    });
    stays_within("a queue", &initial, calls);

    let calls = crowded(&Register(None), 60, |_, random| match random.below(3) {
        0 => Op::Read,
        1 => Op::Write(random.below(30)),
        _ => Op::Cas(Some(random.below(30)), random.below(30)),
    });
    stays_within("a register", &Register(None), calls);
}
