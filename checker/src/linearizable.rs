//! The entry points of the check: split a history by key, decide the keys on a few threads, and
//! collect the decisions.
//!
//! The keys that look hardest are started first. Each key first gets a small step budget; the keys
//! that remain undecided are searched with the full budget after all others have had their first
//! attempt. A key that uses up its budget, or whose check panics, is reported as unknown, and the
//! other keys keep their verdicts. A violation in any key is a violation of the history. Once a
//! violation is proven, the undecided keys get only a little more time, so that the report need not
//! wait for them.

use crate::budget::{Budget, Limits, MemoryPool, Reservation};
use crate::hash::Table;
use crate::key::{DynCalls, KeyHistory, erase};
use crate::proof::Decision;
use crate::route::decide;
use crate::{Call, CheckResult, Options, Order, Spec, UnknownKey};
use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;

/// The step limit for the first attempt at each key, if there are several keys. An attempt takes
/// about 10 ms, so violations in easy keys are found before the hard keys are searched.
const FIRST_STEPS: u64 = 300_000;
/// The extra steps per call in the first attempt. They are enough for the fast algorithms, but not
/// always for a search.
const STEPS_PER_CALL: u64 = 60;
/// The weight of a call of unknown outcome, relative to an answered call, in the estimated
/// difficulty of a key.
const SIZE_OF_UNKNOWN: usize = 50;

/// Checks whether a history is linearizable: some order of the calls respects real time and is
/// legal from the state `initial`.
///
/// Calls of one process must not overlap. The caller must omit calls that definitely did not take
/// effect, but must keep a failed compare-and-set: it is an answered call that observed a value.
#[must_use]
pub fn linearizable<S: Spec>(
    initial: &S,
    calls: Vec<Call<S>>,
    options: &Options<'_>,
) -> CheckResult {
    let keys = split_by_key(calls);
    let is_single_key = keys.len() == 1;
    let part = |(key, calls): (Option<String>, Vec<Call<S>>)| {
        // The size only decides which key is started first, so a single key needs no estimate.
        let unknown = match is_single_key {
            true => 0,
            false => calls.iter().filter(|call| call.answer.is_none()).count(),
        };
        Part { key, size: calls.len() + SIZE_OF_UNKNOWN * unknown, calls }
    };
    let parts = keys.into_iter().map(part).collect();
    linearizable_parts(initial, parts, &|calls| calls, options)
}

/// The input for one key of [`linearizable_parts`] and [`linearizable_keys`].
#[derive(Clone, Debug)]
pub struct Part<C> {
    /// The name of the key; each name occurs once.
    pub key: Option<String>,
    /// The estimated difficulty of the key. The hardest key is started first.
    pub size: usize,
    /// The input from which the caller's `load` function builds the calls.
    pub calls: C,
}

/// The calls of one key, and its initial state.
#[derive(Clone, Debug)]
pub struct KeyCalls<S: Spec> {
    /// The state before the first call.
    pub initial: S,
    /// The number of omitted earlier operations that led to `initial`, as in a counterexample file.
    /// The number is reported with a violation and does not affect the verdict.
    pub earlier: u64,
    /// The calls on the key.
    pub calls: Vec<Call<S>>,
}

/// Checks a history that is already split by key. All keys have the same initial state.
///
/// `load` builds the calls of a key on the thread that checks the key, so that a million calls need
/// not be in memory at once. [`linearizable_keys`] does the same for keys with different initial
/// states.
#[must_use]
pub fn linearizable_parts<S: Spec, C: Send>(
    initial: &S,
    parts: Vec<Part<C>>,
    load: &(dyn Fn(C) -> Vec<Call<S>> + Sync),
    options: &Options<'_>,
) -> CheckResult {
    let load = |_: Option<&str>, calls| KeyCalls {
        initial: initial.clone(),
        earlier: 0,
        calls: load(calls),
    };
    linearizable_keys(parts, &load, options)
}

/// Checks a history that is already split by key, where each key has its own initial state.
///
/// `load` gets the name of a key and its [`Part::calls`], and runs on the thread that checks the
/// key.
#[must_use]
pub fn linearizable_keys<S: Spec, C: Send>(
    parts: Vec<Part<C>>,
    load: &(dyn Fn(Option<&str>, C) -> KeyCalls<S> + Sync),
    options: &Options<'_>,
) -> CheckResult {
    let mut erased = Vec::with_capacity(parts.len());
    for Part { key, size, calls } in parts {
        let calls: Load<'_> = Box::new(move |key| {
            let KeyCalls { initial, earlier, calls } = load(key, calls);
            erase(initial, earlier, calls)
        });
        erased.push(Part { key, size, calls });
    }
    decide_keys(erased, options)
}

/// Builds the calls of the key with this name.
type Load<'a> = Box<dyn FnOnce(Option<&str>) -> Box<dyn DynCalls + 'a> + Send + 'a>;

/// Decides all keys. This function is not generic, so it is compiled once for all specs.
fn decide_keys(mut parts: Vec<Part<Load<'_>>>, options: &Options<'_>) -> CheckResult {
    parts.sort_by(|a, b| b.size.cmp(&a.size).then_with(|| a.key.cmp(&b.key)));
    let shared = SharedState {
        options,
        pool: Arc::default(),
        violated: AtomicBool::new(false),
        decisions: Mutex::new(Vec::with_capacity(parts.len())),
        hard: Mutex::default(),
    };
    let key_count = parts.len();
    let workers = options.threads.clamp(1, key_count.max(1));

    // If there are several keys, each first gets a short attempt, so that hard keys delay no violation.
    let queue = Mutex::new(parts.into_iter());
    on_threads(workers, &|| {
        loop {
            let Some(part) = lock_ignoring_poison(&queue).next() else { break };
            let limits = shared.first_limits(key_count, part.size);
            shared.decide(part.key, part.calls, limits);
        }
    });

    // The keys that remain undecided get the full budget.
    let hard = std::mem::take(&mut *lock_ignoring_poison(&shared.hard));
    let queue = Mutex::new(hard.into_iter());
    on_threads(workers, &|| {
        loop {
            let Some((key, calls, reservation)) = lock_ignoring_poison(&queue).next() else {
                break;
            };
            // `decide` reserves the memory of the calls itself, so release the old reservation
            // first.
            drop(reservation);
            shared.decide(key, Box::new(|_| calls), options.limits);
        }
    });

    CheckResult::from_decisions(
        shared.decisions.into_inner().unwrap_or_else(PoisonError::into_inner),
    )
}

/// Returns the step limit for the first attempt at a key of this size.
pub(crate) fn first_steps(size: usize) -> u64 {
    FIRST_STEPS + STEPS_PER_CALL * size as u64
}

/// Runs `work` on `workers` threads.
pub(crate) fn on_threads(workers: usize, work: &(dyn Fn() + Sync)) {
    if workers == 1 {
        return work();
    }
    thread::scope(|scope| {
        for _ in 0..workers {
            scope.spawn(work);
        }
    });
}

/// Locks a mutex, ignoring poisoning. No code can panic in the middle of an update while it holds
/// one of these locks.
pub(crate) fn lock_ignoring_poison<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Splits the calls by key. If any call has no key, all calls stay together.
pub(crate) fn split_by_key<S: Spec>(calls: Vec<Call<S>>) -> Keys<S> {
    let Some(Grouping { keys: sizes, numbers }) =
        Grouping::new(calls.len(), &|place| S::key(&calls[place].op))
    else {
        return vec![(None, calls)];
    };
    let mut keys: Keys<S> = Vec::with_capacity(sizes.len());
    for (key, size) in sizes {
        keys.push((key, Vec::with_capacity(size)));
    }
    for (call, number) in calls.into_iter().zip(numbers) {
        let (_, key_calls) = &mut keys[number as usize];
        key_calls.push(call);
    }
    keys
}

/// Which call belongs to which key.
struct Grouping {
    /// The name of each key, and how many calls it has.
    keys: Vec<(Option<String>, usize)>,
    /// For each call, the index of its key.
    numbers: Vec<u32>,
}

impl Grouping {
    /// Groups `count` calls. Returns `None` if a call has no key.
    fn new(count: usize, key_of: &dyn Fn(usize) -> Option<String>) -> Option<Self> {
        let mut known: Table<String, usize> = Table::default();
        let mut keys = Vec::new();
        let mut numbers = Vec::with_capacity(count);
        for place in 0..count {
            let number = *known.entry(key_of(place)?).or_insert(keys.len());
            numbers.push(number as u32);
            match keys.get_mut(number) {
                Some((_, size)) => *size += 1,
                None => keys.push((None, 1)),
            }
        }
        // The table owned the names while it was needed. Move them out to avoid a copy.
        for (key, number) in known {
            let (name, _) = &mut keys[number];
            *name = Some(key);
        }
        Some(Self { keys, numbers })
    }
}

/// The calls of each key.
pub(crate) type Keys<S> = Vec<(Option<String>, Vec<Call<S>>)>;

/// A key that the first attempt did not decide, with the memory reservation for its calls.
type HardKey<'k> = (Option<String>, Box<dyn DynCalls + 'k>, Reservation);

/// The state that the threads of one check share.
struct SharedState<'a, 'k> {
    options: &'a Options<'a>,
    pool: Arc<MemoryPool>,
    violated: AtomicBool,
    decisions: Mutex<Vec<(Option<String>, Decision)>>,
    /// The keys that the first attempt did not decide.
    hard: Mutex<Vec<HardKey<'k>>>,
}

impl<'k> SharedState<'_, 'k> {
    /// Returns the limits for the first attempt at a key.
    fn first_limits(&self, key_count: usize, size: usize) -> Limits {
        let limits = self.options.limits;
        match key_count {
            1 => limits,
            _ => Limits { steps: limits.steps.min(first_steps(size)), ..limits },
        }
    }

    /// Checks one key and records the decision. If the check halts under reduced `limits`, the key
    /// is queued in `hard` for a second attempt instead. A panic makes the key unknown.
    fn decide(&self, key: Option<String>, load: Load<'k>, limits: Limits) {
        let options = self.options;
        let decided = catch_unwind(AssertUnwindSafe(|| {
            let mut calls = load(key.as_deref());
            calls.sort();
            let reservation = Reservation::new(&self.pool, calls.bytes());
            let budget = Budget::with_pool(limits, options.stop, &self.pool);
            let mut budget = budget.halt_after_violation(&self.violated);
            let mut history = KeyHistory::new(key.clone(), calls);
            let decision = decide(&mut history, options, &mut budget);

            let is_halted = matches!(decision, Decision::Unknown(UnknownKey { halt: Some(_), .. }));
            let is_hard = is_halted && limits.steps < options.limits.steps;
            let kept_for_retry = is_hard.then(|| (history.into_calls(), reservation));
            (decision, kept_for_retry)
        }));

        let decision = match decided {
            Ok((_, Some((calls, reservation)))) => {
                lock_ignoring_poison(&self.hard).push((key, calls, reservation));
                return;
            }
            Ok((decision, None)) => decision,
            Err(panic) => panicked(key.clone(), &*panic),
        };

        if let Decision::Invalid { .. } = decision {
            self.violated.store(true, Ordering::Relaxed);
        }
        lock_ignoring_poison(&self.decisions).push((key, decision));
    }
}

pub(crate) fn panicked(key: Option<String>, panic: &(dyn Any + Send)) -> Decision {
    let message = panic
        .downcast_ref::<String>()
        .map(String::as_str)
        .or_else(|| panic.downcast_ref::<&str>().copied())
        .unwrap_or("no message");
    Decision::Unknown(UnknownKey {
        key,
        reason: format!("the check panicked: {message}"),
        halt: None,
        declined: None,
        explored: 0,
        reached: "progress is unknown".to_owned(),
    })
}

impl CheckResult {
    fn from_decisions(decisions: Vec<(Option<String>, Decision)>) -> Self {
        let mut judgement = Self { partitions: decisions.len(), ..Self::default() };
        for (key, decision) in decisions {
            match decision {
                Decision::Valid { by, order } => {
                    judgement.valid += 1;
                    *judgement.algorithms.entry(by).or_default() += 1;
                    judgement.orders.extend(order.map(|operations| Order { key, operations }));
                }
                Decision::Invalid { by, violation } => {
                    *judgement.algorithms.entry(by).or_default() += 1;
                    judgement.violations.push(*violation);
                }
                Decision::Unproven => unreachable!("every key of this check wants a proof"),
                Decision::Unknown(unknown) => judgement.unknown.push(unknown),
            }
        }
        judgement.conclude();
        judgement
    }
}
