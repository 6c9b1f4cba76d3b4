//! The entry points of the check. They split a history by key, and pass the keys to `decisions`.

use crate::decisions::{Load, decide};
use crate::hash::Table;
use crate::key::erase;
use crate::{Call, CheckResult, Options, Spec};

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
    linearizable_parts(initial, split_by_key(calls), &|calls| calls, options)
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
    let erased = parts.into_iter().map(|part| erase_part(part, load));
    decide(erased.collect(), options).prove(options)
}

/// Hides the types of a key. `load` runs when the key gets its first attempt.
pub(crate) fn erase_part<'k, S: Spec + 'k, C: Send + 'k>(
    part: Part<C>,
    load: impl FnOnce(Option<&str>, C) -> KeyCalls<S> + Send + 'k,
) -> Part<Load<'k>> {
    let Part { key, size, calls } = part;
    let calls: Load<'k> = Box::new(move |key| {
        let KeyCalls { initial, earlier, calls } = load(key, calls);
        erase(initial, earlier, calls)
    });
    Part { key, size, calls }
}

/// Splits the calls by key. If any call has no key, all calls stay together.
pub(crate) fn split_by_key<S: Spec>(calls: Vec<Call<S>>) -> Vec<Part<Vec<Call<S>>>> {
    let Some(Grouping { keys, numbers }) =
        Grouping::new(calls.len(), &|place| S::key(&calls[place].op))
    else {
        return vec![Part { key: None, size: calls.len(), calls }];
    };

    let mut parts = Vec::with_capacity(keys.len());
    for (key, size) in keys {
        parts.push(Part { key, size, calls: Vec::with_capacity(size) });
    }
    for (call, number) in calls.into_iter().zip(numbers) {
        let part = &mut parts[number as usize];
        if call.answer.is_none() {
            part.size += SIZE_OF_UNKNOWN;
        }
        part.calls.push(call);
    }
    parts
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
