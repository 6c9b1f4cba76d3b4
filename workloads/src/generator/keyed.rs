//! The generator for key-value workloads: a mix of functions over a rotating set of keys.
//!
//! Each worker has its own random stream. A compare-and-set expects the value that its worker last
//! read or wrote on the same key, so a good share of them succeed. The worker forgets the value
//! once a later operation shows that it was replaced. A worker that knows no value reads instead.
//!
//! Some compare-and-sets expect a value that the worker knows to be overwritten. If values are
//! unique, these must fail, so a false success is detected at once.
//!
//! Read-only workers prefer the most recently changed key, because that is where a lagging node is
//! most likely to be stale.
//!
//! If the system does not support compare-and-set or delete, the generator stops using it. The other functions keep
//! their proportions.

use crate::client::is_unsupported;
use crate::generator::keys::ActiveKeys;
use crate::generator::resting::{RestingChange, RestingKeys};
use crate::{
    Caller, Completion, Emphasis, Generator, Invocation, MISMATCH, Settings, WeightFactors,
};
use history::Random;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The relative frequency of each function.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FunctionWeights {
    pub(crate) read: u64,
    pub(crate) write: u64,
    pub(crate) cas: u64,
    pub(crate) delete: u64,
}

/// How written values are chosen.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Values {
    /// 1, 2, 3, …: each value is written once per run, so a read shows which write it saw.
    Unique,
    /// Random values from `0..bound`. Values repeat. So if the system applies an operation twice, a later comparison
    /// may succeed although it should fail.
    Small(u64),
}

/// The state of one worker.
struct Worker {
    draw: Random,
    /// The latest value that the worker knows, and its key.
    known_value: Option<(String, i64)>,
    /// A value that the worker knows to be overwritten, and its key.
    old_value: Option<(String, i64)>,
}

/// The generator of workloads with keys.
pub(crate) struct KeyedGenerator {
    seed: u64,
    workers: BTreeMap<usize, Worker>,
    shared: SharedState,
}

/// The percentage of compare-and-sets that expect an overwritten value.
const OLD_VALUE_PERCENT: u64 = 15;
/// The percentage of a read-only worker's reads that go to the most recently changed key.
const LAST_CHANGE_PERCENT: u64 = 75;
/// The factor for the weight of writes while the data is to grow.
const GROWTH_WRITES: u64 = 8;
/// The factor for the weight of deletes while the keys are to run empty.
const DRAIN_DELETES: u64 = 8;

/// The state that all workers share.
struct SharedState {
    weights: FunctionWeights,
    factors: WeightFactors,
    values: Values,
    keys: ActiveKeys,
    written: i64,
    /// The key of the last change that was acknowledged.
    last_changed: Option<String>,
    /// `None` unless some writes are to be preserved.
    resting: Option<RestingKeys>,
}

impl KeyedGenerator {
    pub(crate) fn new(settings: &Settings, weights: FunctionWeights, values: Values) -> Self {
        let shared = SharedState {
            weights,
            factors: WeightFactors::default(),
            values,
            keys: ActiveKeys::new(settings),
            written: 0,
            last_changed: None,
            resting: None,
        };
        Self { seed: settings.seed, workers: BTreeMap::new(), shared }
    }
}

impl Worker {
    /// Creates a worker, using its number as the id of its random stream.
    fn new(seed: u64, caller: &Caller) -> Self {
        Self { draw: Random::new(seed, caller.worker as u64), known_value: None, old_value: None }
    }

    /// Records that `key` holds `value`. `None` means that the key is empty or its value is unknown.
    /// A different value that was known for this key becomes `old_value`.
    fn learn(&mut self, key: String, value: Option<i64>) {
        let before = self
            .known_value
            .take_if(|(known_key, before)| *known_key == key && Some(*before) != value);
        if before.is_some() {
            self.old_value = before;
        }
        if let Some(value) = value {
            self.known_value = Some((key, value));
        }
    }
}

impl SharedState {
    /// Returns a value to write.
    fn value(&mut self, draw: &mut Random) -> i64 {
        match self.values {
            Values::Unique => {
                self.written += 1;
                self.written
            }
            Values::Small(bound) => i64::try_from(draw.below(bound)).unwrap_or(i64::MAX),
        }
    }

    /// Draws a worker's next operation. A compare-and-set becomes a read if the worker has no value to expect.
    fn invocation(&mut self, reads_only: bool, worker: &mut Worker) -> Invocation {
        // Positions in `current_weights`.
        const WRITE: usize = 1;
        const CAS: usize = 2;
        const DELETE: usize = 3;

        let weights = self.current_weights();
        let drawn = worker.draw.weighted_index(weights.into_iter());
        let key = self.keys.draw(&mut worker.draw);
        let is_active = |(key, _): &(String, i64)| self.keys.is_active(key);
        let known_value = worker.known_value.clone().filter(is_active);
        let old_value = worker.old_value.clone().filter(is_active);
        let expects_old_value = drawn == CAS && worker.draw.below(100) < OLD_VALUE_PERCENT;
        if reads_only {
            return read_of(self.key_for_reader(worker).unwrap_or(key));
        }

        let expected = if expects_old_value { old_value.or(known_value) } else { known_value };
        match (drawn, expected) {
            (WRITE, _) => {
                let resting = self.resting.as_mut();
                let key = match resting.and_then(|resting| resting.divert_write(&mut self.keys)) {
                    Some(RestingChange::Second(key)) if weights[DELETE] > 0 => {
                        return delete_of(key);
                    }
                    Some(RestingChange::First(key) | RestingChange::Second(key)) => key,
                    None => key,
                };
                let value = self.value(&mut worker.draw);
                Invocation { f: "write", key: Some(key), value: json!(value) }
            }
            (CAS, Some((key, from))) => {
                let to = self.value(&mut worker.draw);
                Invocation { f: "cas", key: Some(key), value: json!([from, to]) }
            }
            (DELETE, _) => delete_of(key),
            _ => read_of(key),
        }
    }

    /// Returns the weights of read, write, compare-and-set and delete, under the current emphasis and factors.
    fn current_weights(&self) -> [u64; 4] {
        let FunctionWeights { read, write, cas, delete } = self.weights;
        let grows = self.keys.emphasis == Emphasis::Growth;
        let write = if grows { write * GROWTH_WRITES } else { write };
        let drains = self.keys.emphasis == Emphasis::Drain;
        let delete = if drains { delete * DRAIN_DELETES } else { delete };
        let factors = self.factors;
        [read * factors.read, write * factors.write, cas * factors.cas, delete * factors.delete]
    }

    /// Sometimes steers a worker that only reads to a recent key, or to the key that changed last.
    fn key_for_reader(&self, worker: &mut Worker) -> Option<String> {
        if self.keys.emphasis == Emphasis::Growth && worker.draw.below(2) == 0 {
            return Some(self.keys.draw_recent(&mut worker.draw));
        }
        let last = self.last_changed.as_ref()?;
        let reads_last = self.keys.is_active(last) && worker.draw.below(100) < LAST_CHANGE_PERCENT;
        reads_last.then(|| last.clone())
    }
}

fn read_of(key: String) -> Invocation {
    Invocation { f: "read", key: Some(key), value: Value::Null }
}

fn delete_of(key: String) -> Invocation {
    Invocation { f: "delete", key: Some(key), value: Value::Null }
}

/// Returns the value of the key after a successful `f`, or `None` if the key then holds nothing.
fn value_after(f: &str, answer: &Value) -> Option<i64> {
    match f {
        "cas" => answer.get(1)?.as_i64(),
        "delete" => None,
        _ => answer.as_i64(),
    }
}

impl Generator for KeyedGenerator {
    fn next(&mut self, caller: &Caller) -> Invocation {
        let worker =
            self.workers.entry(caller.worker).or_insert_with(|| Worker::new(self.seed, caller));
        let invocation = self.shared.invocation(caller.reads_only, worker);
        if let Some(key) = &invocation.key {
            self.shared.keys.count_operation(key);
        }
        invocation
    }

    /// Updates the shared state of the keys, excludes an unsupported function, and lets the worker learn the
    /// value of the key. After a mismatch, the worker forgets the value that it expected.
    fn complete(&mut self, caller: &Caller, invocation: &Invocation, completion: &Completion) {
        let Some(key) = invocation.key.clone() else { return };
        if matches!(completion, Completion::Info { .. }) {
            self.shared.keys.count_unknown(&key);
        }
        if matches!(completion, Completion::Fail { error } if is_unsupported(error)) {
            self.exclude(invocation.f);
        }
        if let Some(resting) = &mut self.shared.resting {
            resting.complete(invocation, completion);
        }

        // What a worker knows about any other key would displace what it can use.
        if !self.shared.keys.is_active(&key) {
            return;
        }
        if matches!(completion, Completion::Ok(_)) && invocation.f != "read" {
            self.shared.last_changed = Some(key.clone());
        }

        let Some(worker) = self.workers.get_mut(&caller.worker) else { return };
        match completion {
            Completion::Ok(answer) => worker.learn(key, value_after(invocation.f, answer)),
            Completion::Fail { error } if error == MISMATCH => {
                let expected = invocation.value.get(0).and_then(Value::as_i64);
                if worker.known_value == expected.map(|value| (key.clone(), value)) {
                    worker.learn(key, None);
                }
            }
            Completion::Fail { .. } | Completion::Info { .. } => {}
        }
    }

    fn leave_open(&mut self, invocation: &Invocation) {
        if invocation.f == "read" {
            return;
        }
        self.shared.keys.replace(invocation.key_text());
        if let Some(resting) = &mut self.shared.resting {
            resting.leave_open(invocation.key_text());
        }
    }

    fn exclude(&mut self, f: &str) {
        match f {
            "cas" => self.shared.weights.cas = 0,
            "delete" => self.shared.weights.delete = 0,
            // Reads and writes are required, because a run without them shows nothing.
            _ => {}
        }
    }

    fn preserve_writes(&mut self) {
        self.shared.resting = Some(RestingKeys::new(self.seed, &mut self.shared.keys));
    }

    fn note_read_back(&mut self) {
        if let Some(resting) = &mut self.shared.resting {
            resting.note_read_back();
        }
    }

    fn note_fault(&mut self) {
        if let Some(resting) = &mut self.shared.resting {
            resting.note_fault();
        }
    }

    fn retire(&mut self, key: &str) {
        self.shared.keys.retire(key);
        if let Some(resting) = &mut self.shared.resting {
            resting.retire(key);
        }
    }

    fn scale_weights(&mut self, factors: WeightFactors) {
        self.shared.factors = factors;
    }

    fn emphasize(&mut self, emphasis: Emphasis) {
        self.shared.keys.emphasis = emphasis;
    }

    fn final_reads(&self) -> Vec<Invocation> {
        let resting = self.shared.resting.iter().flat_map(RestingKeys::final_keys);
        self.shared.keys.used().iter().chain(resting).map(|key| read_of(key.clone())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    const MIX: FunctionWeights = FunctionWeights { read: 40, write: 30, cas: 22, delete: 8 };

    fn generator(seed: u64, values: Values) -> KeyedGenerator {
        let settings = Settings { seed, keys: 3, retire_operations: 50, retire_unknown: 4 };
        KeyedGenerator::new(&settings, MIX, values)
    }

    fn caller(worker: usize) -> Caller {
        Caller { worker, reads_only: worker == 0 }
    }

    /// Runs a generator against random answers instead of a store.
    fn play(generator: &mut dyn Generator, seed: u64, count: usize) -> Vec<Invocation> {
        let mut draw = Random::new(seed, 1 << 40);
        let mut made = Vec::new();
        for _ in 0..count {
            let caller = caller(usize::try_from(draw.below(4)).expect("small"));
            let invocation = generator.next(&caller);
            // One operation in ten has an unknown outcome, and one in ten fails.
            let completion = match (draw.below(10), invocation.f) {
                (0, _) => Completion::Info { error: "timeout".to_owned() },
                (1, "cas") => Completion::Fail { error: MISMATCH.to_owned() },
                (1, _) => Completion::Fail { error: "overloaded".to_owned() },
                (_, "read") => Completion::Ok(json!(draw.below(9))),
                (_, _) => Completion::Ok(invocation.value.clone()),
            };
            generator.complete(&caller, &invocation, &completion);
            made.push(invocation);
        }
        made
    }

    #[test]
    fn a_change_that_is_left_open_is_never_overwritten_and_is_read_at_the_end() {
        let mut generator = generator(5, Values::Unique);
        generator.preserve_writes();
        let mut open = Vec::new();
        for _ in 0..100 {
            let invocation = generator.next(&caller(1));
            if invocation.f != "read" {
                assert!(!open.contains(&invocation.key), "{invocation:?}");
                generator.leave_open(&invocation);
                open.push(invocation.key.clone());
            }
            let timeout = Completion::Info { error: "timeout".to_owned() };
            generator.complete(&caller(1), &invocation, &timeout);
        }

        let read = Vec::from_iter(generator.final_reads().into_iter().map(|read| read.key));
        assert!(open.len() > 20 && open.iter().all(|key| read.contains(key)), "{open:?}");
    }

    #[test]
    fn a_seed_and_the_same_completions_give_the_same_operations() {
        let first = play(&mut generator(5, Values::Unique), 9, 500);
        let second = play(&mut generator(5, Values::Unique), 9, 500);
        let other = play(&mut generator(6, Values::Unique), 9, 500);
        assert_eq!(first, second);
        assert_ne!(first, other);
    }

    /// A worker's random choices do not depend on how many operations the other workers generate.
    #[test]
    fn a_worker_draws_the_same_whatever_the_others_do() {
        let mut alone = generator(5, Values::Small(5));
        let mut among = generator(5, Values::Small(5));
        for step in 0..40 {
            for _ in 0..step % 3 {
                let _ = among.next(&caller(2));
            }
            let (a, b) = (alone.next(&caller(1)), among.next(&caller(1)));
            assert_eq!(a.f, b.f);
            assert_eq!(a.value, b.value);
        }
    }

    #[test]
    fn written_values_are_unique_in_the_run() {
        let mut written = BTreeSet::new();
        for invocation in play(&mut generator(3, Values::Unique), 3, 2_000) {
            let value = match invocation.f {
                "write" => invocation.value.clone(),
                "cas" => invocation.value[1].clone(),
                _ => continue,
            };
            assert!(written.insert(value.as_i64()), "{value} was written twice");
        }
        assert!(written.len() > 500, "enough writes were drawn for the test to mean something");
    }

    #[test]
    fn a_cas_compares_with_what_its_worker_saw_last() {
        let mut generator = generator(1, Values::Unique);
        generator.shared.weights = FunctionWeights { read: 0, write: 0, cas: 1, delete: 0 };
        let worker = caller(1);
        let first = generator.next(&worker);
        assert_eq!(first.f, "read", "nothing was seen yet");
        generator.complete(&worker, &first, &Completion::Ok(json!(77)));

        let second = generator.next(&worker);
        assert_eq!((second.f, &second.key), ("cas", &first.key));
        assert_eq!(
            second.value,
            json!([77, 1]),
            "it expects what it read, and writes the first unique value"
        );

        let mismatch = Completion::Fail { error: MISMATCH.to_owned() };
        generator.complete(&worker, &second, &Completion::Ok(second.value.clone()));
        let (old, current): (Vec<Value>, _) = (0..40)
            .map(|_| generator.next(&worker).value[0].clone())
            .partition(|expected| *expected == 77);
        assert!((2..15).contains(&old.len()), "some expect a value that is gone: {}", old.len());
        assert!(
            current.iter().all(|expected| *expected == 1),
            "the others expect the value that the worker wrote"
        );

        generator.complete(&worker, &second, &mismatch);
        assert!(generator.workers[&1].known_value.is_some(), "the old value says nothing");
        let third = Invocation { value: json!([1, 2]), ..second };
        generator.complete(&worker, &third, &mismatch);
        assert!(generator.workers[&1].known_value.is_none(), "a mismatch says that it is gone");
    }

    #[test]
    fn a_caller_that_reads_only_reads() {
        let mut generator = generator(1, Values::Unique);
        assert!((0..200).all(|_| generator.next(&caller(0)).f == "read"));
    }

    #[test]
    fn a_reader_prefers_the_key_that_was_changed_last() {
        let mut generator = generator(1, Values::Unique);
        let write = Invocation { f: "write", ..generator.next(&caller(1)) };
        generator.complete(&caller(1), &write, &Completion::Ok(json!(1)));
        let same = (0..40).filter(|_| generator.next(&caller(0)).key == write.key).count();
        assert!((26..40).contains(&same), "{same}");
    }

    #[test]
    fn every_key_used_is_read_at_the_end() {
        let mut generator = generator(2, Values::Unique);
        let used: BTreeSet<String> =
            play(&mut generator, 2, 1_000).into_iter().filter_map(|made| made.key).collect();
        let reads = generator.final_reads();
        assert!(reads.len() > 15, "keys retire: {}", reads.len());
        assert!(used.into_iter().all(|key| reads.contains(&read_of(key))));
    }

    #[test]
    fn a_retired_key_is_not_used_again() {
        let mut generator = generator(2, Values::Unique);
        let made = play(&mut generator, 2, 2_000);
        let mut uses = BTreeMap::new();
        for invocation in made {
            *uses.entry(invocation.key).or_insert(0_u64) += 1;
        }
        assert!(uses.values().all(|&count| count <= 50), "{uses:?}");
    }

    #[test]
    fn what_the_system_does_not_support_is_not_asked_again() {
        let mut generator = generator(4, Values::Unique);
        generator.exclude("delete");
        generator.exclude("read");
        let made = play(&mut generator, 4, 500);
        assert!(made.iter().all(|made| made.f != "delete"));

        let refused = made.into_iter().find(|made| made.f == "cas").expect("it is still asked");
        let error = "unsupported".to_owned();
        generator.complete(&caller(1), &refused, &Completion::Fail { error });

        let made = play(&mut generator, 5, 8_000);
        let count = |f| made.iter().filter(|made| made.f == f).count();
        assert_eq!(
            (count("cas"), count("delete")),
            (0, 0),
            "`cas` was refused as unsupported, and `delete` was excluded"
        );
        // Three quarters of the operations are from workers that also write, and 30 of 70 of these are writes.
        assert!((2_300..2_850).contains(&count("write")), "{}", count("write"));
    }

    #[test]
    fn the_mix_is_kept() {
        let made = play(&mut generator(4, Values::Unique), 4, 8_000);
        let count = |f| made.iter().filter(|made| made.f == f).count();
        // A quarter of the operations are from the worker that only reads. Some compare-and-sets become reads because
        // no value is known.
        assert!((1_600..2_000).contains(&count("write")), "{}", count("write"));
        assert!((380..600).contains(&count("delete")), "{}", count("delete"));
        assert!(count("cas") > 600, "{}", count("cas"));
    }
}
