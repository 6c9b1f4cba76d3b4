//! Decides the keys of a history until one fails, without building a counterexample.
//!
//! The keys are tried in rounds with growing step limits, so that a hard key does not delay the
//! violation of an easier one.

use super::Operation;
use super::proof::IllegalKey;
use super::report::{Outcome, Report};
use crate::budget::{Budget, MemoryPool, Reservation};
use crate::key::{DynCalls, KeyHistory, erase};
use crate::linearizable::{first_steps, lock_ignoring_poison, on_threads, panicked, split_by_key};
use crate::proof::Decision;
use crate::route::decide;
use crate::{Call, Coordinates, Halt, Limits, Options, Spec, UnknownKey};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

/// The step limit of each round, as a multiple of that of a first attempt.
const ROUNDS: [u64; 3] = [1, 16, UNLIMITED];
/// The multiple that leaves only the limit of the whole check.
const UNLIMITED: u64 = u64::MAX;

/// The name of a key, and its calls.
type Key = (Option<String>, Box<dyn DynCalls>);

/// Implements [`check`](crate::check).
pub(super) fn decide_history<S: Spec + 'static>(
    initial: &S,
    history: Vec<Operation<S::Op, S::Ret>>,
) -> Report {
    let clients = history.iter().map(|operation| operation.client).collect();
    // Each call is a process of its own, so that the clients of a history need obey no rule.
    let call = |(index, operation): (usize, Operation<S::Op, S::Ret>)| {
        let Operation { start, op, answer, .. } = operation;
        Call::<S> { index: index as u64, process: index as u64, start, op, answer }
    };
    let calls = history.into_iter().enumerate().map(call).collect();

    let keys = split_by_key(calls).into_iter();
    let keys = keys.map(|(key, calls)| (key, erase(initial.clone(), 0, calls)));
    decide_keys(keys.collect(), clients)
}

/// Returns the options of every check of this folder.
pub(super) fn default_options() -> Options<'static> {
    Options {
        limits: Limits::default(),
        threads: 1,
        coordinates: Coordinates::Positions,
        stop: &|| false,
        label: &|_| None,
        certify: false,
    }
}

/// `clients` has the client of each call, by its index.
fn decide_keys(mut keys: Vec<Key>, clients: Vec<u64>) -> Report {
    let cores = match keys.len() {
        0 | 1 => 1,
        _ => std::thread::available_parallelism().map_or(1, usize::from),
    };

    let progress = Progress::default();
    for multiple in ROUNDS {
        if keys.is_empty() || progress.has_failed() {
            break;
        }

        // A key delays no other if each has a core.
        let multiple = if keys.len() <= cores { UNLIMITED } else { multiple };
        let workers = cores.min(keys.len());
        let queue = Mutex::new(keys.into_iter());
        on_threads(workers, &|| {
            while !progress.has_failed() {
                let Some(key) = lock_ignoring_poison(&queue).next() else { break };
                progress.attempt(key, multiple);
            }
        });
        keys = std::mem::take(&mut *lock_ignoring_poison(&progress.postponed));
    }

    let operations = clients.len();
    let illegal = lock_ignoring_poison(&progress.illegal).take();
    let undecided = std::mem::take(&mut *lock_ignoring_poison(&progress.undecided));
    // The threads finish in any order. Choosing by key makes the report repeatable.
    let first_undecided = undecided.into_iter().min_by(|a, b| a.key.cmp(&b.key));
    let outcome = match (illegal, first_undecided) {
        (Some((key, calls)), _) => Outcome::Invalid(IllegalKey::new(key, calls, clients)),
        (None, Some(undecided)) => Outcome::Unknown(undecided),
        (None, None) => Outcome::Valid,
    };
    Report { operations, outcome }
}

/// What the threads of one check have found.
#[derive(Default)]
struct Progress {
    pool: Arc<MemoryPool>,
    failed: AtomicBool,
    illegal: Mutex<Option<Key>>,
    undecided: Mutex<Vec<UnknownKey>>,
    /// The keys for the next round.
    postponed: Mutex<Vec<Key>>,
}

impl Progress {
    fn has_failed(&self) -> bool {
        self.failed.load(Ordering::Relaxed)
    }

    /// Tries to decide a key, with `multiple` times the steps of a first attempt.
    fn attempt(&self, (key, mut calls): Key, multiple: u64) {
        let stop = || self.has_failed();
        let options = Options { stop: &stop, ..default_options() };
        let steps = first_steps(calls.len()).saturating_mul(multiple).min(options.limits.steps);
        let has_next_round = steps < options.limits.steps;

        calls.sort();
        let _reservation = Reservation::new(&self.pool, calls.bytes());
        let mut budget = Budget::with_pool(Limits { steps, ..options.limits }, &stop, &self.pool);
        let mut history = KeyHistory::new(key.clone(), calls);
        history.wants_proof = false;
        let decision =
            catch_unwind(AssertUnwindSafe(|| decide(&mut history, &options, &mut budget)))
                .unwrap_or_else(|panic| panicked(key.clone(), &*panic));

        match decision {
            Decision::Valid { .. } => {}
            // `Unproven` is illegal too: it only lacks the counterexample, which was not asked for.
            Decision::Invalid { .. } | Decision::Unproven => {
                self.failed.store(true, Ordering::Relaxed);
                lock_ignoring_poison(&self.illegal).get_or_insert((key, history.into_calls()));
            }
            Decision::Unknown(UnknownKey { halt: Some(Halt::Steps), .. }) if has_next_round => {
                lock_ignoring_poison(&self.postponed).push((key, history.into_calls()));
            }
            Decision::Unknown(unknown) => lock_ignoring_poison(&self.undecided).push(unknown),
        }
    }
}
