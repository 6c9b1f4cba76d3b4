//! Differential tests: every algorithm of every data type must agree with simple reference
//! checkers.
//!
//! A [`Subject`] describes one data type in a few lines: its operations with their answers over two
//! values, and how to choose random ones. For each history, [`VerdictCounts::compare`] runs every
//! checker that supports it. It panics at the first disagreement and prints the history.
//!
//! - *Exhaustive*: every history of three operations by three workers over two values. With
//!   `EXHAUSTIVE=4`, also every history of four operations. Histories that are equal up to renaming
//!   are skipped (see `every`).
//! - *Random*: 4,000 histories of each data type, or `FUZZ_HISTORIES`. They have up to 8
//!   operations, and every 16th has up to 40. Seeds count from 0, so a larger run repeats a smaller
//!   one and continues it.
//!
//! A run also fails if its coverage is too low. Each data type must produce legal and illegal
//! histories, and each of its algorithms must have decided both kinds.
//!
//! These tests do not cover the size of counterexamples, explanations, budgets, or specs that are
//! not listed here.

mod compare;
mod every;
pub(crate) mod subjects;
pub(super) mod tester;

use super::draw::Draw;
use super::generate::{Item, Source, history, larger, small};
use crate::{Call, Spec};
use compare::VerdictCounts;
use every::every;

/// A data type under test.
pub(super) trait Subject<S: Spec>: Source<S> {
    /// The name of the data type in the output.
    const NAME: &'static str;
    /// The algorithms that the test must cover. Each must have decided a legal and an illegal
    /// history.
    const ALGORITHMS: &'static [&'static str];
    /// The maximum percentage of random histories that no algorithm decides.
    const DECLINED_PERCENT: u64;

    /// Creates a source of random histories. The seed selects what kind of histories it generates.
    fn new(seed: u64) -> Self;

    /// Returns the initial state of a random history.
    fn initial(&self) -> S;

    /// Returns the initial states of the exhaustive histories. They must be invariant under
    /// [`Self::exchanged`].
    fn beginnings() -> Vec<S>;

    /// Returns every operation with every answer, over two values.
    fn menu() -> Vec<Item<S>>;

    /// Swaps the two values in an operation and its answer. Returns the item unchanged if they
    /// cannot be swapped.
    fn exchanged(item: &Item<S>) -> Item<S>;

    /// Post-processes a random history before it is checked.
    fn finish(&self, calls: Vec<Call<S>>) -> Vec<Call<S>> {
        calls
    }
}

/// One in this many random histories is larger.
const LARGER: u64 = 16;
/// One in this many random histories has touching calls.
const TOUCHING: u64 = 7;

/// Generates the history for a seed. Also returns its initial state.
fn drawn<S: Spec, D: Subject<S>>(seed: u64) -> (S, Vec<Call<S>>) {
    let draw = &mut Draw::new(seed);
    let family = match seed % LARGER {
        0 => larger(seed / LARGER, draw),
        _ => small(seed, draw),
    };
    let mut subject = D::new(seed);
    let initial = subject.initial();
    let calls = history(&initial, family, &mut subject, draw);
    let mut calls = subject.finish(calls);
    // The indexes of each process's calls must increase.
    for (index, call) in (0..).zip(&mut calls) {
        call.index = index;
    }
    if seed.is_multiple_of(TOUCHING) {
        let_touch(&mut calls, draw);
        super::sort_calls(&mut calls);
    }
    (initial, calls)
}

/// Moves the start of some calls back to the end of the previous call of the same process.
fn let_touch<S: Spec>(calls: &mut [Call<S>], draw: &mut Draw) {
    for place in 0..calls.len() {
        let of_process = |call: &&Call<S>| call.process == calls[place].process;
        let ends = calls.iter().filter(of_process).filter_map(|call| call.answer.as_ref());
        let before = ends.map(|answer| answer.end).filter(|end| *end < calls[place].start).max();
        if let Some(end) = before
            && draw.percent(50)
        {
            calls[place].start = end;
        }
    }
}

fn random<S: Spec, D: Subject<S>>() {
    let rounds = number("FUZZ_HISTORIES", 4_000, |rounds| rounds > 0);
    let mut tally = VerdictCounts::default();
    for seed in 0..rounds {
        let (initial, calls) = drawn::<S, D>(seed);
        tally.compare(&initial, &calls, &|| format!("{}, seed {seed}", D::NAME));
    }
    tally.conclude(&format!("random histories of {}", D::NAME), D::ALGORITHMS, D::DECLINED_PERCENT);
}

fn exhaustive<S: Spec, D: Subject<S>>() {
    let largest = number("EXHAUSTIVE", 3, |size| size == 3 || size == 4);
    for size in 3..=largest {
        let mut tally = VerdictCounts::default();
        for initial in D::beginnings() {
            every::<S, D>(size as usize, |calls| {
                tally.compare(&initial, calls, &|| format!("{} from {initial:?}", D::NAME));
            });
        }
        tally.conclude(&format!("all histories of {size} operations of {}", D::NAME), &[], 100);
    }
}

/// Reads a number from an environment variable. Panics if the value is not a valid number, so that
/// a typo does not silently select the default.
fn number(name: &str, usual: u64, allowed: fn(u64) -> bool) -> u64 {
    let Some(text) = std::env::var_os(name) else { return usual };
    let said = text.to_str().and_then(|text| text.parse().ok()).filter(|said| allowed(*said));
    said.unwrap_or_else(|| {
        panic!("{name} is {text:?}, which is not a number that can be asked for")
    })
}

/// Defines two tests for each data type: an exhaustive one and a random one.
macro_rules! subjects {
    ($($name:ident: $spec:ty, $subject:ty;)*) => {$(
        mod $name {
            #[test]
            fn random() {
                super::random::<$spec, $subject>();
            }

            #[test]
            fn exhaustive() {
                super::exhaustive::<$spec, $subject>();
            }
        }
    )*};
}

subjects! {
    register: crate::specs::register::Register<u8>, super::subjects::register::Registers;
    queue: crate::specs::queue::Queue<u8>, super::subjects::queue::Queues;
    unordered_queue: crate::specs::unordered_queue::UnorderedQueue<u8>,
        super::subjects::unordered_queue::UnorderedQueues;
    stack: crate::specs::stack::Stack<u8>, super::subjects::stack::Stacks;
    counter: crate::specs::counter::Counter, super::subjects::counter::Counters;
    set: crate::specs::set::Set<u8>, super::subjects::set::Sets;
    member: crate::specs::member::Member, super::subjects::member::Members;
    list: crate::specs::list::List<u8>, super::subjects::list::Lists;
    transactions: crate::specs::list::Transactions<u8>,
        super::subjects::transactions::RandomTransactions;
    lock: crate::specs::lock::Lock, super::subjects::lock::Locks;
    string: crate::specs::string::Text, super::subjects::string::Strings;
}
