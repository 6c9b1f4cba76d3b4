//! Generates the transactions of a run.
//!
//! Keys are numbers, and every written value is unique. Most keys are replaced after a few writes, because databases
//! often go wrong around rows that were just inserted.

use crate::generator::random::WorkerStreams;
use crate::{Caller, Completion, Emphasis, Generator, Invocation, Settings, WeightFactors};
use history::{NodeId, Random};
use serde_json::{Value, json};

/// The first key of the work phase. Lower keys are reserved for the recovery phase, one per node.
const FIRST_KEY: u64 = 10;
/// Nodes whose numbers are keys of the work phase add this to get their recovery keys. No run has so many keys.
const HIGH_RECOVERY_KEYS: u64 = 1_000_000_000_000;
const MOST_STEPS: u64 = 4;
/// While the data is to grow, one in so many transactions has so many writes. Their key is new, so they meet no conflict.
const BULK_STEPS: u64 = 16;
/// The base-2 logarithm of the maximum number of writes to a key.
const MOST_WRITES_LOG2: u64 = 6;
/// With [`Generator::follow_writes`], one in so many transactions of a reader is an ordinary one.
const ORDINARY_READ_ODDS: u64 = 4;
/// How many keys a final read covers.
const KEYS_PER_FINAL_READ: u64 = 16;
/// How many such reads of the latest keys are made after a recovery.
const LATEST_READS: u64 = 2;
/// How many keys of `long-fork` are read together.
const GROUP_SIZE: u64 = 4;

/// Returns whether only the recovery phase uses a key.
pub(super) fn is_recovery_key(key: u64) -> bool {
    !(FIRST_KEY..HIGH_RECOVERY_KEYS).contains(&key)
}

fn transaction(steps: Vec<Value>) -> Invocation {
    Invocation { f: "txn", key: None, value: Value::Array(steps) }
}

fn read(key: u64) -> Value {
    json!(["r", key, null])
}

/// Returns reads of all keys of the work phase below `end`.
fn read_all(end: u64) -> Vec<Invocation> {
    (0..read_count(end)).map(|number| numbered_read(number, end)).collect()
}

/// Returns the last reads of [`read_all`], and an earlier one that `draw` chooses.
fn read_sample(end: u64, draw: u64) -> Vec<Invocation> {
    let earlier = read_count(end).saturating_sub(LATEST_READS);
    let numbers = (earlier..read_count(end)).rev().chain(draw.checked_rem(earlier));
    numbers.map(|number| numbered_read(number, end)).collect()
}

fn read_count(end: u64) -> u64 {
    (end - FIRST_KEY).div_ceil(KEYS_PER_FINAL_READ)
}

fn numbered_read(number: u64, end: u64) -> Invocation {
    let first = FIRST_KEY + number * KEYS_PER_FINAL_READ;
    transaction((first..end.min(first + KEYS_PER_FINAL_READ)).map(read).collect())
}

/// Returns two transactions on the node's own key: one that writes it with the micro-operation
/// `write`, and one that reads it.
pub(super) fn recovery(write: &str, node: NodeId, attempt: u64) -> Vec<Invocation> {
    let key = u64::from(node.0);
    let key = if key < FIRST_KEY { key } else { HIGH_RECOVERY_KEYS + key };
    vec![transaction(vec![read(key), json!([write, key, attempt])]), transaction(vec![read(key)])]
}

/// Generates short transactions that read and write a few keys.
pub(super) struct MixedTransactions {
    /// The name of the write micro-operation: `append` or `w`.
    write: &'static str,
    streams: WorkerStreams,
    /// The keys in use, each with the number of writes that it has left.
    active: Vec<(u64, u64)>,
    next_key: u64,
    /// Whether the first keys stay in use.
    has_bounded_keys: bool,
    last_value: u64,
    /// The keys that the last acknowledged transaction wrote, if readers follow the writes.
    last_written: Option<Vec<u64>>,
    emphasis: Emphasis,
    factors: WeightFactors,
}

impl MixedTransactions {
    /// Creates the generator. `write` is the function of a write step: `append` or `w`.
    pub(super) fn new(settings: &Settings, write: &'static str) -> Self {
        let next_key = FIRST_KEY + settings.keys.max(1) as u64;
        let active = (FIRST_KEY..next_key).map(|key| (key, MOST_STEPS)).collect();
        let streams = WorkerStreams::new(settings.seed);
        let emphasis = Emphasis::Usual;
        Self {
            write,
            streams,
            active,
            next_key,
            has_bounded_keys: settings.has_bounded_keys(),
            last_value: 0,
            last_written: None,
            emphasis,
            factors: WeightFactors::default(),
        }
    }

    /// Returns a transaction that reads a new key, and writes it [`BULK_STEPS`] times.
    fn fill_new_key(&mut self) -> Invocation {
        let key = self.next_key;
        let first = self.last_value + 1;
        self.next_key += 1;
        self.last_value += BULK_STEPS;
        let writes = (first..=self.last_value).map(|value| json!([self.write, key, value]));
        transaction(std::iter::once(read(key)).chain(writes).collect())
    }

    /// Returns a few random reads and writes of the active keys.
    fn draw_transaction(&mut self, caller: &Caller, may_write: bool) -> Invocation {
        let random = self.streams.of(caller.worker);
        let factors = self.factors;
        let mut steps: Vec<Value> = Vec::new();
        for _ in 0..=random.below(MOST_STEPS) {
            let place = skewed(random, self.emphasis.keys(self.active.len()));
            let (key, writes_left) = self.active[place];
            let writes = may_write && random.below(factors.write + factors.read) < factors.write;
            if !writes {
                steps.push(read(key));
                continue;
            }

            // The version order of a register can only be inferred if each writer first reads the version that it
            // overwrites.
            let is_register = self.write == "w";
            if is_register && !steps.iter().any(|step| step[1] == key) {
                steps.push(read(key));
            }
            self.last_value += 1;
            steps.push(json!([self.write, key, self.last_value]));

            if self.has_bounded_keys {
                continue;
            }
            self.active[place] = (key, writes_left - 1);
            // That was the last write of this key, so a new key replaces it.
            if writes_left == 1 {
                let allowed_writes = 1 << random.below(MOST_WRITES_LOG2 + 1);
                self.active[place] = (self.next_key, allowed_writes);
                self.next_key += 1;
            }
        }

        transaction(steps)
    }
}

/// Returns an index below `count`. Low indexes are more likely, so that transactions contend for them.
fn skewed(random: &mut Random, count: usize) -> usize {
    random.below(count as u64).min(random.below(count as u64)) as usize
}

impl Generator for MixedTransactions {
    /// Generates random steps on the active keys, with two special cases. A caller that only reads may read a key
    /// that was just written. Under `Emphasis::Growth`, a few transactions fill a new key in bulk.
    fn next(&mut self, caller: &Caller) -> Invocation {
        let random = self.streams.of(caller.worker);
        if caller.reads_only
            && let Some(keys) = &self.last_written
            && !keys.is_empty()
            && random.below(ORDINARY_READ_ODDS) > 0
        {
            return transaction(vec![read(keys[random.below(keys.len() as u64) as usize])]);
        }
        let may_write = !caller.reads_only && self.factors.write > 0;
        // One in `BULK_STEPS` transactions is a bulk transaction, which has as many writes.
        let grows = self.emphasis == Emphasis::Growth && !self.has_bounded_keys;
        if grows && may_write && random.below(BULK_STEPS) == 0 {
            return self.fill_new_key();
        }
        self.draw_transaction(caller, may_write)
    }

    /// Remembers the keys of the last acknowledged write, if readers are to follow the writes.
    fn complete(&mut self, _: &Caller, invocation: &Invocation, completion: &Completion) {
        let (Some(last_written), Completion::Ok(_)) = (&mut self.last_written, completion) else {
            return;
        };
        let writes =
            invocation.value.as_array().into_iter().flatten().filter(|step| step[0] != "r");
        let keys: Vec<u64> = writes.filter_map(|step| step[1].as_u64()).collect();
        if !keys.is_empty() {
            *last_written = keys;
        }
    }

    fn scale_weights(&mut self, factors: WeightFactors) {
        self.factors = factors;
    }

    fn emphasize(&mut self, emphasis: Emphasis) {
        self.emphasis = emphasis;
    }

    fn follow_writes(&mut self) {
        self.last_written.get_or_insert_default();
    }

    fn sample_reads(&self, draw: u64) -> Vec<Invocation> {
        read_sample(self.next_key, draw)
    }

    fn final_reads(&self) -> Vec<Invocation> {
        read_all(self.next_key)
    }
}

/// Generates transactions that write one new key or read a group of recent keys. In a long fork,
/// two readers see two of the writes in opposite orders.
pub(super) struct LongForkTransactions {
    streams: WorkerStreams,
    written: u64,
}

impl LongForkTransactions {
    pub(super) fn new(settings: &Settings) -> Self {
        Self { streams: WorkerStreams::new(settings.seed), written: 0 }
    }
}

impl Generator for LongForkTransactions {
    /// Writes the next unused key, or reads all keys of the group of a recently written key.
    fn next(&mut self, caller: &Caller) -> Invocation {
        let random = self.streams.of(caller.worker);
        if !caller.reads_only && random.below(2) == 0 {
            self.written += 1;
            return transaction(vec![json!(["w", FIRST_KEY + self.written - 1, 1])]);
        }
        let recent = self.written.saturating_sub(1 + random.below(GROUP_SIZE));
        let first = FIRST_KEY + recent - recent % GROUP_SIZE;
        // Start readers at different keys, so that a system that reads key by key exposes different
        // orders.
        let offset = random.below(GROUP_SIZE);
        transaction(
            (0..GROUP_SIZE).map(|step| read(first + (offset + step) % GROUP_SIZE)).collect(),
        )
    }

    fn sample_reads(&self, draw: u64) -> Vec<Invocation> {
        read_sample(FIRST_KEY + self.written, draw)
    }

    fn final_reads(&self) -> Vec<Invocation> {
        read_all(FIRST_KEY + self.written)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readers_follow_the_last_acknowledged_write_only_on_request() {
        let settings = Settings { seed: 1, keys: 3, retire_operations: 300, retire_unknown: 10 };
        let mut generator = MixedTransactions::new(&settings, "append");
        let reader = Caller { worker: 0, reads_only: true };
        let followers = |generator: &mut MixedTransactions| {
            let write = |key: u64| transaction(vec![read(97), json!(["append", key, 1])]);
            generator.complete(&reader, &write(99), &Completion::Ok(Value::Null));
            generator.complete(&reader, &write(98), &Completion::Info { error: String::new() });
            generator.complete(&reader, &transaction(vec![read(97)]), &Completion::Ok(Value::Null));
            (0..100).filter(|_| generator.next(&reader).value == json!([read(99)])).count()
        };

        assert_eq!(followers(&mut generator), 0, "without the request, no reader asks for key 99");
        generator.follow_writes();
        assert!(
            (60..90).contains(&followers(&mut generator)),
            "most reads ask for the key of the last acknowledged write, but not all"
        );
    }

    #[test]
    fn no_node_of_a_large_cluster_recovers_on_a_key_of_the_work() {
        for node in 1..=25 {
            let key = recovery("append", NodeId(node), 1)[0].value[0][1].as_u64().unwrap();
            assert!(is_recovery_key(key), "n{node}");
        }
        assert!(!is_recovery_key(FIRST_KEY) && !is_recovery_key(1 << 32));
    }

    #[test]
    fn a_step_without_weight_is_never_drawn() {
        let settings = Settings { seed: 1, keys: 3, retire_operations: 300, retire_unknown: 10 };
        let mut generator = MixedTransactions::new(&settings, "append");
        let caller = Caller { worker: 0, reads_only: false };
        for (read, write, step) in [(0, 1, "append"), (1, 0, "r"), (0, 0, "r")] {
            generator.scale_weights(WeightFactors { read, write, ..WeightFactors::default() });
            assert!((0..50).all(|_| generator.next(&caller).value[0][0] == step));
        }
    }
}
