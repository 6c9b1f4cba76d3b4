//! The events and configurations of one key.

use super::allowance::Allowance;
use super::frontier::Frontier;
use super::linearize::{Scratch, linearize_returned};
use super::open_calls::{OpenCall, OpenCalls};
use super::timeline::{CallId, NextEvent, OutcomeSoFar, PendingCall, Timeline};
use crate::{Halt, Spec};

/// The unprocessed events, the open calls and the configurations of one key.
pub(super) struct Key<S: Spec> {
    pub(super) timeline: Timeline<S>,
    open_calls: OpenCalls<S>,
    frontier: Frontier<S>,
    spent: u64,
}

impl<S: Spec> Key<S> {
    pub(super) fn new(initial: S) -> Self {
        let mut frontier = Frontier::new();
        frontier.begin(initial);
        Self { timeline: Timeline::new(), open_calls: OpenCalls::new(), frontier, spent: 0 }
    }

    /// Processes the events before the watermark. Returns the index of the first call that cannot
    /// be linearized, if any. The key must not be used after such a violation or after an error.
    ///
    /// `steps` is the step limit for the lifetime of the key. `bytes` is the additional memory that
    /// the key may use.
    pub(super) fn advance(
        &mut self,
        scratch: &mut Scratch<S>,
        steps: u64,
        bytes: u64,
    ) -> Result<Option<u64>, Halt> {
        let mut allowance = Allowance { steps: steps.saturating_sub(self.spent), bytes };
        let mut impossible = None;
        while let Some(event) = self.timeline.pop() {
            allowance.spend(1)?;
            match event {
                NextEvent::Invoke(id, call) => self.add_call(id, call),
                NextEvent::Return(bit) => {
                    let possible = linearize_returned(
                        &self.open_calls,
                        &mut self.frontier,
                        scratch,
                        bit,
                        &mut allowance,
                    )?;
                    let index = self.open_calls.remove(bit);
                    if !possible {
                        impossible = index;
                        break;
                    }
                    self.forget_used();
                }
            }
        }

        self.spent = steps - allowance.steps;
        Ok(impossible)
    }

    /// Opens a call. A pure answered call takes effect at once wherever it is possible. A call of
    /// unknown outcome that changes nothing is dropped.
    fn add_call(&mut self, id: CallId, pending: PendingCall<S>) {
        // The bit of the process's previous call, if that call ended just as this call started.
        let previous = pending.previous.and_then(|previous| self.timeline.bit(previous));
        let ret = match pending.outcome {
            OutcomeSoFar::Answered(ret) => Some(ret),
            OutcomeSoFar::Open | OutcomeSoFar::Unknown | OutcomeSoFar::Failed => None,
        };
        let answered = ret.is_some();
        let call = OpenCall::new(pending.index, pending.op, ret, previous);
        if answered {
            let pure = call.is_pure();
            let bit = self.open_calls.add_answered(call);
            self.timeline.assign_bit(id, bit);
            self.frontier.widen(self.open_calls.words());
            if pure {
                let open_calls = &self.open_calls;
                self.frontier.settle(|state, done| open_calls.settle(state, done));
            }
        } else if !call.can_be_left_out() {
            self.open_calls.add_unknown(call);
            self.frontier.widen(self.open_calls.words());
        }
    }

    /// Removes the calls of unknown outcome that took effect in every configuration.
    fn forget_used(&mut self) {
        let unknown = self.open_calls.unknown.len();
        if unknown > 0 {
            let used = self.frontier.forget_used(unknown);
            if !used.is_empty() {
                self.open_calls.remove_unknown(&used);
            }
        }
    }

    /// Returns the number of configurations.
    pub(super) fn configurations(&self) -> usize {
        self.frontier.len()
    }

    /// Returns the memory use in bytes, without the heap memory of operations and states.
    pub(super) fn bytes(&self) -> u64 {
        size_of::<Self>() as u64
            + self.timeline.bytes()
            + self.open_calls.bytes()
            + self.frontier.bytes()
    }
}
