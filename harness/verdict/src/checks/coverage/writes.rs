//! Finds out at which times a loss of data would have shown in the history.
//!
//! A write is *exposed* from its acknowledgement to the invocation of the last read that shows it. Only writes of the
//! work count, because the harness makes the earlier ones durable itself.

use crate::evidence::facts::Facts;
use history::{Nanos, Operation, Outcome};
use records::event::Phase;
use serde_json::Value;
use std::collections::HashMap;
use workloads::{AnswerSource, Object, Properties, api};

const FOREVER: Nanos = Nanos(u64::MAX);

/// A register or an item of a queue: the key of the operation, and the item or the key within a transaction.
type Slot<'a> = (Option<&'a str>, &'a Value);

/// The acknowledged writes of the work.
#[derive(Default)]
pub(super) struct WriteTrace<'a> {
    acknowledged: Vec<Nanos>,
    /// The periods in which some write was exposed.
    exposed: Vec<(Nanos, Nanos)>,
    /// When each value was last written.
    values: HashMap<(Slot<'a>, &'a Value), Nanos>,
    /// When the items that the queues hold now were enqueued.
    queued: HashMap<Slot<'a>, Nanos>,
    /// The last read of a state that every earlier write has a part in, such as a sum or a list.
    last_whole_read: Option<Nanos>,
}

impl<'a> WriteTrace<'a> {
    /// Collects the periods in which a write was exposed.
    ///
    /// `is_refuted` says that the history is invalid. Its reads may then lack writes because these were lost.
    pub(super) fn new(facts: &Facts<'a>, properties: &Properties, is_refuted: bool) -> Self {
        let mut trace = Self::default();
        let work = facts.phase(Phase::Work);
        let is_working = work.is_some() && facts.phase(Phase::FinalReads).is_none();

        if facts.history.header.workload == api::NAME {
            // Only a compared object shows that a request has written. The final reads will compare it again.
            for (written, read) in api::compared_periods(facts.history) {
                trace.acknowledged.push(written);
                trace.exposed.push((written, if is_working { FOREVER } else { read }));
            }
            trace.acknowledged.sort_unstable();
            return trace;
        }

        // Only faults are judged by these periods, so a run without faults skips the work.
        let operations =
            if facts.injections.is_empty() { &[][..] } else { &facts.history.operations[..] };
        let is_of_work =
            |operation: &&Operation| work.is_none_or(|start| operation.invoked >= start);
        for operation in operations.iter().filter(is_of_work) {
            if facts.changed_nothing(operation) {
                // Its answer may still depend on the state.
                trace.last_whole_read = Some(operation.invoked);
            } else if let Outcome::Ok { time, value, .. } = &operation.outcome {
                trace.add(operation, value, *time, properties);
            }
        }

        // The final reads of a run in progress will drain the queues. A register may be overwritten before they come.
        if is_working {
            trace.exposed.extend(trace.queued.values().map(|written| (*written, FOREVER)));
        }
        if is_refuted || (is_working && trace.values.is_empty()) {
            trace.last_whole_read = Some(FOREVER);
        }

        trace.acknowledged.sort_unstable();
        // A read that depends on the whole state exposes every write before it.
        if let Some(&first_write) = trace.acknowledged.first()
            && let Some(last_read) = trace.last_whole_read
        {
            trace.exposed.push((first_write, last_read));
        }
        trace
    }

    /// Returns whether a write was acknowledged in this period.
    pub(super) fn has_write(&self, from: Nanos, to: Nanos) -> bool {
        let next = self.acknowledged.partition_point(|time| *time < from);
        self.acknowledged.get(next).is_some_and(|time| *time <= to)
    }

    /// Returns whether a write that was acknowledged by `time` was read after it.
    pub(super) fn is_exposed_at(&self, time: Nanos) -> bool {
        self.exposed.iter().any(|(written, read)| *written <= time && time <= *read)
    }

    /// Records what a successful operation wrote and read. `done` is the time of its answer.
    fn add(
        &mut self,
        operation: &'a Operation,
        answer: &'a Value,
        done: Nanos,
        properties: &Properties,
    ) {
        let key = operation.key.as_deref();
        let input = &operation.input;
        let invoked = operation.invoked;
        let register: Slot<'a> = (key, &Value::Null);
        let items = answer.as_array().map_or(std::slice::from_ref(answer), Vec::as_slice);

        match (properties.object, operation.f.as_str()) {
            (Object::Register, "read") => self.read(register, answer, invoked),
            (Object::Register, "cas") => {
                let expected = &input[0];
                let new = &input[1];
                self.read(register, expected, invoked);
                self.write(register, new, done);
            }
            (Object::Register, "write") => self.write(register, input, done),
            // A system that has lost everything also shows a deleted key as empty.
            (Object::Register, _) | (Object::Set, "remove") => {}
            (Object::Queue | Object::UnorderedQueue, "enqueue") => {
                self.write((key, input), input, done);
                self.queued.insert((key, input), done);
            }
            (Object::Queue | Object::UnorderedQueue, _) => {
                for item in items {
                    self.read((key, item), item, invoked);
                    self.queued.remove(&(key, item));
                }
            }
            _ if properties.answers == AnswerSource::Transactions => {
                for step in items {
                    self.add_step(operation, step, done);
                }
            }
            (_, f) => {
                // For any other object, assume that a function both writes and reads, unless the workload denies it.
                let is_read_only =
                    properties.reads.contains(&f) || properties.subscriptions.contains(&f);
                if !is_read_only {
                    self.acknowledged.push(done);
                }
                if !properties.blind_writes.contains(&f) {
                    self.last_whole_read = Some(invoked);
                }
            }
        }
    }

    /// Records a step `[function, key, value]` of a transaction that was answered at `done`.
    fn add_step(&mut self, transaction: &'a Operation, step: &'a Value, done: Nanos) {
        let function = step[0].as_str();
        let slot: Slot<'a> = (transaction.key.as_deref(), &step[1]);
        let value = &step[2];
        match function {
            // A read of a list depends on all earlier appends to it.
            Some("r") if value.is_array() => self.last_whole_read = Some(transaction.invoked),
            Some("r") => self.read(slot, value, transaction.invoked),
            Some("w") => self.write(slot, value, done),
            // Other steps, such as appends, change the state without setting a single value.
            _ => self.acknowledged.push(done),
        }
    }

    fn write(&mut self, slot: Slot<'a>, value: &'a Value, done: Nanos) {
        self.acknowledged.push(done);
        self.values.insert((slot, value), done);
    }

    fn read(&mut self, slot: Slot<'a>, value: &'a Value, invoked: Nanos) {
        self.exposed.extend(self.values.get(&(slot, value)).map(|written| (*written, invoked)));
    }
}
