//! Decides which operations the clients invoke.
//!
//! Each worker asks the [`Generator`] for its next [`Invocation`] and reports how it ended. A generator does no I/O,
//! reads no clock and draws random numbers only from its seed. So the same seed and the same sequence of calls give the
//! same operations. Each worker has its own random stream. Workers only affect each other through the set of active
//! keys and the counter that makes written values unique.
//!
//! `mix` draws operations from a table, and `keyed` generates those of registers. Both take their keys from `keys` and
//! their numbers from `random`, as `settings` says. `resting` keeps some writes from being overwritten,
//! `opening` adds a script that provokes rare answers, and `stock` knows how to empty queues and sets.

pub(crate) mod keyed;
pub(crate) mod keys;
pub(crate) mod mix;
pub(crate) mod opening;
pub(crate) mod random;
mod resting;
pub(crate) mod settings;
mod stock;

use crate::{Completion, Invocation};
use history::NodeId;
use serde_json::{Value, json};

/// The worker that asks for an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Caller {
    /// The worker number, from 0. Unlike the process number, it does not change after an unknown
    /// outcome.
    pub worker: usize,
    /// Whether the worker only reads. Read-only workers stick to one node, even a deposed leader,
    /// to expose stale reads.
    pub reads_only: bool,
}

/// What a generator prefers for a while.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Emphasis {
    /// The workload's own mix.
    #[default]
    Usual,
    /// Operations on at most [`Self::FEW_KEYS`] keys.
    Contention,
    /// Writes, and new keys. A write that is never overwritten also shows its loss at any later time.
    Growth,
    /// Removals, so that queues and sets run empty.
    Drain,
    /// Operations on a single key.
    OneKey,
}

impl Emphasis {
    /// How many keys are in use under contention.
    pub const FEW_KEYS: usize = 3;

    /// Returns how many of the `active` keys are used.
    pub(crate) fn keys(self, active: usize) -> usize {
        match self {
            Self::Contention => active.min(Self::FEW_KEYS),
            Self::OneKey => active.min(1),
            Self::Usual | Self::Growth | Self::Drain => active,
        }
    }
}

/// The factors for a generator's own weights of operations.
#[derive(Clone, Copy, Debug)]
pub struct WeightFactors {
    /// The factor for reads.
    pub read: u64,
    /// The factor for writes.
    pub write: u64,
    /// The factor for compare-and-sets.
    pub cas: u64,
    /// The factor for deletes.
    pub delete: u64,
}

impl Default for WeightFactors {
    fn default() -> Self {
        Self { read: 1, write: 1, cas: 1, delete: 1 }
    }
}

/// The source of a run's operations.
pub trait Generator: Send {
    /// Returns the next operation of `caller`. There is always a next operation. The run decides when the work ends.
    fn next(&mut self, caller: &Caller) -> Invocation;

    /// Reports to the generator how an operation of `caller` ended.
    fn complete(&mut self, caller: &Caller, invocation: &Invocation, completion: &Completion) {
        let _ = (caller, invocation, completion);
    }

    /// Reports that an operation stays open after its timeout, before that is reported as its outcome. Nothing should
    /// overwrite it, because a late acknowledgement could then be explained even if the change was lost.
    fn leave_open(&mut self, _invocation: &Invocation) {}

    /// Reports how an operation that stayed open has ended, so that the final reads can cover it.
    fn complete_late(&mut self, _invocation: &Invocation, _completion: &Completion) {}

    /// Stops generating `f`, because the system does not support it. Generators that have no other function ignore
    /// this.
    fn exclude(&mut self, f: &str) {
        let _ = f;
    }

    /// Asks that clients which only read mostly read one key that was just written. A system with shards serves such a
    /// read without a commit protocol, and may acknowledge a transaction before all its shards have applied it.
    fn follow_writes(&mut self) {}

    /// Asks that a few acknowledged writes are never overwritten. Otherwise the writes that wait for the end of an outage
    /// may replace every value before it is read, and a loss of all data would not show.
    fn preserve_writes(&mut self) {}

    /// Reports that the run has read the keys that were changed so far, so that more writes can be preserved.
    fn note_read_back(&mut self) {}

    /// Reports that a fault has begun, so that the writes which it interrupts are preserved.
    fn note_fault(&mut self) {}

    /// Stops changing `key`, because it has shown a wrong answer that must not be overwritten.
    fn retire(&mut self, _key: &str) {}

    /// Returns a few reads of the latest keys, and one of earlier keys that `draw` chooses. Only a generator whose
    /// operations name no key needs this, because a run sees the other keys in its history.
    fn sample_reads(&self, _draw: u64) -> Vec<Invocation> {
        Vec::new()
    }

    /// Asks for other operations until the next call. A generator may ignore this.
    fn emphasize(&mut self, emphasis: Emphasis) {
        let _ = emphasis;
    }

    /// Multiplies the weights of operations until the next call. If no weight is left, clients read. A generator may
    /// ignore this.
    fn scale_weights(&mut self, _factors: WeightFactors) {}

    /// Returns the operations that are invoked on each node at the end of the run. For workloads with keys, these
    /// read every key that was ever active, in the order of first use, and a bounded number of preserved writes.
    /// Workloads without reads repeat one of their normal operations.
    fn final_reads(&self) -> Vec<Invocation>;
}

/// Returns whether [`change_and_read`] uses this key.
pub(crate) fn is_recovery_key(key: &str) -> bool {
    key.strip_prefix("recovery-n").is_some_and(|node| node.parse::<u16>().is_ok())
}

/// Returns the usual recovery operations on the node's own key: `change` with a number, then `read`.
pub(crate) fn change_and_read(
    node: NodeId,
    change: &'static str,
    value: u64,
    read: &'static str,
) -> Vec<Invocation> {
    let key = format!("recovery-{node}");
    vec![Invocation::on_key(change, &key, json!(value)), Invocation::on_key(read, key, Value::Null)]
}
