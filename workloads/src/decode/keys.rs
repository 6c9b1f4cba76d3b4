//! Judges a history key by key.
//!
//! The positions of the operations are first grouped by key. A key's calls are created only when
//! the key is judged, so that a large history is not held in memory twice.

use super::{Decode, DecodeError, Decoded, answer, call, impossible_answer, label};
use crate::JudgeOptions;
use checker::{
    Call, CheckResult, Coordinates, KeyCalls, Options, Part, Violation, linearizable_across_keys,
    linearizable_keys,
};
use history::{History, Operation, Order, Outcome};
use parking_lot::Mutex;
use serde_json::Value;
use std::collections::{BTreeMap, HashMap};

/// The weight of an unknown outcome, relative to a normal operation, when estimating how hard a key
/// is to check.
const SIZE_OF_UNKNOWN: usize = 50;

/// How many operations to prefetch at a time. A larger batch would evict the first ones from the
/// cache before they are used.
const PREFETCHED: usize = 32;

/// The maximum number of slots in the key cache, a power of two. Most histories use a few hundred
/// to a few thousand keys at a time.
const MAX_SLOTS: usize = 4096;

/// A history that is judged key by key.
pub(super) struct KeyedHistory<'a, D: Decode> {
    decode: &'a D,
    history: &'a History,
    initial: &'a D::Spec,
    /// The initial states of keys that have their own initial value.
    starts: HashMap<&'a str, D::Spec>,
}

impl<'a, D: Decode> KeyedHistory<'a, D> {
    /// Converts the initial values of the keys.
    pub(super) fn new(
        decode: &'a D,
        initial: &'a D::Spec,
        history: &'a History,
    ) -> Result<Self, DecodeError> {
        let mut starts = HashMap::new();
        for (key, value) in &history.header.initial_values {
            let start =
                decode.initial_state(value).map_err(|why| DecodeError::of_initial(value, why))?;
            starts.insert(key.as_str(), start);
        }
        Ok(Self { decode, history, initial, starts })
    }

    /// Returns the initial state of a key.
    fn initial(&self, key: Option<&str>) -> &D::Spec {
        key.and_then(|key| self.starts.get(key)).unwrap_or(self.initial)
    }

    /// Judges all keys, and merges in the impossible answers and errors found while converting
    /// operations.
    pub(super) fn judge(&self, options: &JudgeOptions<'_>) -> Result<CheckResult, DecodeError> {
        let coordinates = match self.history.order {
            Order::Time => Coordinates::Nanoseconds,
            Order::Position => Coordinates::Positions,
        };
        let options = Options {
            limits: options.limits,
            threads: options.threads,
            coordinates,
            stop: options.stop,
            label: &|index| label(self.history, index),
            certify: options.certify,
        };

        let problems = ConversionProblems::default();
        let load = |key: Option<&str>, places: Vec<u32>| KeyCalls {
            initial: self.initial(key).clone(),
            earlier: self.history.header.earlier_operations,
            calls: self.calls(&places, &problems),
        };
        let parts = parts(self.decode, self.history);
        let has_coarse_clock = self.history.has_equal_times && self.history.order == Order::Time;
        let mut judgement = if has_coarse_clock && parts.len() > 1 {
            linearizable_across_keys(&parts, &load, &options)
        } else {
            linearizable_keys(parts, &load, &options)
        };

        if let Some(error) = problems.refused.into_inner() {
            return Err(error);
        }

        let wrong = problems.wrong.into_inner();
        if !wrong.is_empty() {
            judgement.include(wrong.into_values().collect());
        }
        Ok(judgement)
    }

    /// Converts the operations at `places`, all of one key, to calls. The first impossible answer goes to
    /// `problems`. So does a malformed operation, and the result is then empty.
    fn calls(&self, places: &[u32], problems: &ConversionProblems) -> Vec<Call<D::Spec>> {
        let operations = &self.history.operations;
        let mut calls = Vec::with_capacity(places.len());
        let mut has_impossible_answer = false;
        for batch in places.chunks(PREFETCHED) {
            prefetch(operations, batch);
            for place in batch {
                let operation = &operations[*place as usize];
                if self.history.null_reads_are_unknown && is_null_read(operation) {
                    continue;
                }

                let call = match call(self.decode, operation) {
                    Ok(Decoded::Call(call)) => call,
                    Ok(Decoded::DidNotHappen) => continue,
                    Ok(Decoded::Impossible(call, why)) => {
                        if !has_impossible_answer {
                            has_impossible_answer = true;
                            problems.add_wrong(impossible_answer(self.decode, operation, why));
                        }
                        // A read with an impossible answer can be left out, because it changes
                        // nothing.
                        if matches!(operation.f.as_str(), "read" | "contains") {
                            continue;
                        }
                        call
                    }
                    Err(error) => {
                        problems.refuse(error);
                        return Vec::new();
                    }
                };
                calls.push(call);
            }
        }
        calls
    }
}

/// Errors and violations found while converting operations.
#[derive(Default)]
struct ConversionProblems {
    /// The first invalid operation.
    refused: Mutex<Option<DecodeError>>,
    /// The first impossible answer of each key, which may be converted several times.
    wrong: Mutex<BTreeMap<Option<String>, Violation>>,
}

impl ConversionProblems {
    fn refuse(&self, error: DecodeError) {
        let mut refused = self.refused.lock();
        if refused.as_ref().is_none_or(|known| error.place() < known.place()) {
            *refused = Some(error);
        }
    }

    fn add_wrong(&self, violation: Violation) {
        let mut wrong = self.wrong.lock();
        wrong.insert(violation.key.clone(), violation);
    }
}

/// Returns whether the operation is a read that returned null.
fn is_null_read(operation: &Operation) -> bool {
    operation.f.as_str() == "read" && answer(operation).is_some_and(Value::is_null)
}

/// Prefetches operations into the CPU cache. The operations of one key are scattered in memory.
/// This loop only touches a few fields of each, so the cache misses overlap.
fn prefetch(operations: &[Operation], places: &[u32]) {
    // The checksum means nothing. It only keeps the compiler from removing the loads.
    let mut checksum = 0_u64;
    for place in places {
        let operation = &operations[*place as usize];
        checksum ^= u64::from(matches!(operation.outcome, Outcome::Ok { .. }));
        checksum ^= u64::from(operation.input.is_null()) ^ u64::from(operation.key.is_none());
        checksum ^= operation.index ^ operation.start ^ operation.invoked.0;
    }
    std::hint::black_box(checksum);
}

/// An entry of the key cache.
#[derive(Clone, Copy)]
struct CachedKey {
    /// The address and length of the interned name.
    name: (*const u8, usize),
    /// The index of the key's part.
    part: usize,
}

/// Groups the positions of the operations by key.
///
/// Each part's `size` is its number of operations, with `SIZE_OF_UNKNOWN` for each one of unknown outcome.
fn parts<D: Decode>(decode: &D, history: &History) -> Vec<Part<Vec<u32>>> {
    let mut parts: Vec<Part<Vec<u32>>> = Vec::new();
    let mut part_indexes: HashMap<Option<String>, usize> = HashMap::new();
    // Key names are interned, so most keys can be recognised by their address. Each slot caches the
    // last key that hashed to it.
    let slots = history.operations.len().next_power_of_two().clamp(2, MAX_SLOTS);
    let mut cache: Vec<Option<CachedKey>> = vec![None; slots];
    // The index in `parts` of the group for keyless operations.
    let mut keyless_part: Option<usize> = None;

    for (place, operation) in (0_u32..).zip(&history.operations) {
        let mut find_or_add_part = || {
            let key = decode.key(operation);
            *part_indexes.entry(key).or_insert_with_key(|key| {
                parts.push(Part { key: key.clone(), size: 0, calls: Vec::new() });
                parts.len() - 1
            })
        };
        let part_index = if !decode.uses_recorded_key() {
            find_or_add_part()
        } else if let Some(key) = &operation.key {
            let name = (key.as_ptr(), key.len());
            let entry = &mut cache[slot(key.as_ptr(), slots)];
            match *entry {
                Some(cached) if cached.name == name => cached.part,
                _ => {
                    let part = find_or_add_part();
                    *entry = Some(CachedKey { name, part });
                    part
                }
            }
        } else {
            *keyless_part.get_or_insert_with(find_or_add_part)
        };

        let part = &mut parts[part_index];
        part.calls.push(place);
        part.size += match operation.outcome {
            Outcome::Info { .. } => SIZE_OF_UNKNOWN,
            Outcome::Ok { .. } | Outcome::Fail { .. } => 1,
        };
    }
    parts
}

/// Hashes the address of a string. Strings that were allocated one after the other differ in the middle bits.
fn slot(text: *const u8, slots: usize) -> usize {
    // Fibonacci hashing: the factor is 2^64 divided by the golden ratio, and the top bits select the slot.
    let mixed = (text as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (mixed >> (u64::BITS - slots.trailing_zeros())) as usize
}
