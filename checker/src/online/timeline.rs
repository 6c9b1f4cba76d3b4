//! The queue of unprocessed events of one key, in processing order.
//!
//! Events arrive sorted by time. Events with equal times are concurrent, so invocations must be
//! processed before returns with the same timestamp. The latest returns are therefore held back in
//! `latest_returns` until a later event arrives.
//!
//! [`Timeline::pop`] stops at the first invocation of a call that is still open: the *watermark*.
//! Every earlier call is either answered (possibly after the watermark) or has a permanently
//! unknown outcome. A call that did not take effect is skipped.
//!
//! A call is stored from its invocation to its return. A call of unknown outcome is stored until
//! `pop` returns it. After that, its place in the table is reused.

use crate::SequentialSpec;
use std::collections::VecDeque;

/// A call, as its index in the table.
pub(super) type CallId = u32;

/// The outcome of a call so far.
pub(super) enum OutcomeSoFar<R> {
    Open,
    Answered(R),
    Unknown,
    /// The call certainly did not take effect.
    Failed,
}

/// A call that is not processed yet.
pub(super) struct PendingCall<S: SequentialSpec> {
    pub(super) index: u64,
    pub(super) op: S::Op,
    pub(super) outcome: OutcomeSoFar<S::Ret>,
    /// The touching predecessor: the call of the same process that ended when this call started.
    pub(super) previous: Option<CallId>,
}

/// An entry of the table of calls.
enum CallEntry<S: SequentialSpec> {
    Free,
    Pending(PendingCall<S>),
    /// `pop` has returned the invocation. The call keeps this bit until it completes.
    Invoked(u32),
}

#[derive(Clone, Copy)]
enum Event {
    Invoke(CallId),
    Return(CallId),
}

/// The next event to process.
pub(super) enum NextEvent<S: SequentialSpec> {
    /// A call started. If it has an answer, the caller must assign it a bit with
    /// [`Timeline::assign_bit`].
    Invoke(CallId, PendingCall<S>),
    /// The call with this bit returned.
    Return(u32),
}

pub(super) struct Timeline<S: SequentialSpec> {
    events: VecDeque<Event>,
    /// The process and ID of each call that returned at `latest_return_time`.
    latest_returns: Vec<(u64, CallId)>,
    latest_return_time: u64,
    entries: Vec<CallEntry<S>>,
    free: Vec<CallId>,
}

impl<S: SequentialSpec> Timeline<S> {
    pub(super) fn new() -> Self {
        Self {
            events: VecDeque::new(),
            latest_returns: Vec::new(),
            latest_return_time: 0,
            entries: Vec::new(),
            free: Vec::new(),
        }
    }

    /// Adds the start of a call.
    pub(super) fn invoke(&mut self, index: u64, process: u64, time: u64, op: S::Op) -> CallId {
        self.advance_time(time);
        // A call of this process that returned at this very time must still precede the new call.
        let mut returns = self.latest_returns.iter().rev();
        let previous = returns.find(|(returned, _)| *returned == process).map(|(_, call)| *call);
        let id = self.free.pop().unwrap_or_else(|| {
            self.entries.push(CallEntry::Free);
            self.entries.len() as CallId - 1
        });
        self.entries[id as usize] =
            CallEntry::Pending(PendingCall { index, op, outcome: OutcomeSoFar::Open, previous });
        self.events.push_back(Event::Invoke(id));
        id
    }

    /// Ends an open call with its return value.
    pub(super) fn answer(&mut self, id: CallId, process: u64, time: u64, ret: S::Ret) {
        self.advance_time(time);
        self.latest_return_time = time;
        self.latest_returns.push((process, id));
        self.end(id, OutcomeSoFar::Answered(ret));
    }

    /// Ends an open call with this outcome.
    pub(super) fn end(&mut self, id: CallId, with: OutcomeSoFar<S::Ret>) {
        if let CallEntry::Pending(call) = &mut self.entries[id as usize] {
            call.outcome = with;
        }
    }

    /// Ends the history. The outcome of every open call becomes unknown.
    pub(super) fn end_history(&mut self) {
        for entry in &mut self.entries {
            if let CallEntry::Pending(call @ PendingCall { outcome: OutcomeSoFar::Open, .. }) =
                entry
            {
                call.outcome = OutcomeSoFar::Unknown;
            }
        }
        self.events.extend(self.latest_returns.drain(..).map(|(_, id)| Event::Return(id)));
    }

    /// Advances the time. Subsequent events must not be earlier than `time`.
    pub(super) fn advance_time(&mut self, time: u64) {
        if time > self.latest_return_time {
            self.events.extend(self.latest_returns.drain(..).map(|(_, id)| Event::Return(id)));
        }
    }

    /// Removes and returns the next event before the watermark.
    ///
    /// Skips the invocations of failed calls, which never took effect.
    pub(super) fn pop(&mut self) -> Option<NextEvent<S>> {
        while let Some(event) = self.events.front().copied() {
            let id = match event {
                Event::Invoke(id) | Event::Return(id) => id as usize,
            };
            match (event, &self.entries[id]) {
                (Event::Return(_), &CallEntry::Invoked(bit)) => {
                    self.events.pop_front();
                    self.free_entry(id);
                    return Some(NextEvent::Return(bit));
                }
                // The outcome of this call is not known yet, so it holds back all later events.
                (
                    Event::Invoke(_),
                    CallEntry::Pending(PendingCall { outcome: OutcomeSoFar::Open, .. }),
                ) => {
                    return None;
                }
                _ => {}
            }

            self.events.pop_front();
            if let CallEntry::Pending(call) = self.free_entry(id)
                && !matches!(call.outcome, OutcomeSoFar::Failed)
            {
                return Some(NextEvent::Invoke(id as CallId, call));
            }
        }
        None
    }

    fn free_entry(&mut self, id: usize) -> CallEntry<S> {
        self.free.push(id as CallId);
        std::mem::replace(&mut self.entries[id], CallEntry::Free)
    }

    /// Assigns a bit to the answered call that `pop` has just returned. The call stays in the
    /// table.
    pub(super) fn assign_bit(&mut self, id: CallId, bit: u32) {
        let last = self.free.pop();
        debug_assert_eq!(last, Some(id), "it is the entry that was freed last");
        self.entries[id as usize] = CallEntry::Invoked(bit);
    }

    /// Returns the bit of a call that has not returned yet.
    pub(super) fn bit(&self, id: CallId) -> Option<u32> {
        match self.entries[id as usize] {
            CallEntry::Invoked(bit) => Some(bit),
            CallEntry::Free | CallEntry::Pending(_) => None,
        }
    }

    /// Returns the memory use in bytes, without the heap memory of operations.
    pub(super) fn bytes(&self) -> u64 {
        let bytes = self.events.capacity() * size_of::<Event>()
            + self.latest_returns.capacity() * size_of::<(u64, CallId)>()
            + self.entries.capacity() * size_of::<CallEntry<S>>()
            + self.free.capacity() * size_of::<CallId>();
        bytes as u64
    }
}
