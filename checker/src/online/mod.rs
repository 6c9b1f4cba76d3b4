//! Checks a history for linearizability while it is being recorded.
//!
//! [`linearizable`](crate::linearizable) takes a whole history and can look at every part of it
//! repeatedly. A [`Checker`] receives the start and the end of each call as they happen, keeps only
//! what may still matter, and reports a violation as soon as a key has one. Its memory does not
//! grow with the history, so it can monitor an endless run. Its verdict is always the same as that
//! of `linearizable`.
//!
//! ```
//! use checker::online::{Checker, Notice};
//! use checker::specs::register::{Op, Register, Ret};
//! use checker::{Limits, Verdict};
//!
//! let mut checker = Checker::new(Register(None), Limits::default());
//! let notices = [
//!     Notice::Invoke { index: 0, process: 1, time: 10, op: Op::Write(3) },
//!     Notice::Invoke { index: 1, process: 2, time: 15, op: Op::Read },
//!     Notice::Return { process: 1, time: 20, ret: Ret::Done },
//!     Notice::Return { process: 2, time: 25, ret: Ret::Value(Some(3)) },
//!     Notice::Invoke { index: 4, process: 2, time: 30, op: Op::Read },
//!     Notice::Return { process: 2, time: 35, ret: Ret::Value(None) }, // lost again
//!     Notice::Invoke { index: 6, process: 1, time: 40, op: Op::Read },
//! ];
//! for notice in notices {
//!     checker.push(notice)?;
//! }
//! assert_eq!(checker.violation().map(|found| found.operation), Some(4));
//! assert_eq!(checker.finish().ruling, Verdict::Invalid);
//! # Ok::<(), checker::online::Refusal>(())
//! ```
//!
//! # The watermark
//!
//! While a call is open, its answer and therefore its effect are unknown. The checker does not
//! guess. It processes each key up to a *watermark*: the start of the earliest call on the key that
//! is still open, or the present if there is none. Every call that started before the watermark is
//! either answered or has a permanently unknown outcome.
//!
//! Returns with the latest timestamp are held back too, because a call that starts at the same time
//! is concurrent with them. So the last returns of an idle key are processed only at its next
//! event, when it is retired, at the next [`Notice::Wait`], or at [`Checker::finish`].
//!
//! Because of the watermark, a violation is never reported too early. Take a legal order of the
//! whole history so far, and cut it after the last call that returned before the watermark. The
//! result contains no call that started after the watermark, so it is a legal order of the part
//! that the checker has processed.
//!
//! # Configurations
//!
//! At each moment a key has a set of *configurations* (`frontier`). A configuration is a possible
//! state, together with the open calls that have taken effect. When a call returns, it may not have
//! taken effect yet in some configuration. The checker then extends that configuration by every
//! sequence of open calls that ends with the returning call (`linearize`). The other open calls are
//! left for later. This loses no order: a call that comes after the returning one in a legal order
//! is open at that time or starts later, and can be linearized when a later return needs it. If no
//! configuration is left, no order is legal, whatever happens later.
//!
//! The offline search follows one path at a time and may look at later calls. The online checker
//! does not know the future, so it can only use the rules that do not look ahead:
//!
//! - **Settle.** A *pure* call (one that never changes the state, like a read) takes effect as soon
//!   as it is open and possible. This affects no other call, and waiting has no advantage.
//! - **Hidden.** When a *blind* call (one that overwrites the state unconditionally, like a write)
//!   takes effect, every other open blind call may have come right before it without being
//!   observed. One configuration stands for all of these choices. When a hidden call returns, both
//!   cases are explored: it already took effect unobserved, or it takes effect only now.
//! - **Nobody looks.** Before the returning call, a blind call or a call of unknown outcome is
//!   linearized only if some *open* call could observe it. The observer must need the resulting
//!   state, need any state but the present one, or have an unclear shape. Only open calls can come
//!   between the linearized call and the returning one. If none of them observes the change, the
//!   next call that changes the state hides the linearized call. If the linearized call has an
//!   unknown outcome, it can be treated as having had no effect.
//! - **Symmetry.** Calls of unknown outcome with the same operation are interchangeable in any
//!   legal order, so the one that started first is used.
//! - **Covering.** Configuration A *covers* B if A has linearized the same calls, possibly further
//!   pure calls, and no additional call of unknown outcome. Only A is kept (`frontier`).
//!
//! Calls of one process may touch: one starts at the time at which the other ends. Both are then
//! open at once, but still ordered, so the second call has to wait for the first. The rules
//! *hidden* and *nobody looks* do not apply to touching calls.
//!
//! # Memory
//!
//! A key holds its configurations, its open calls, the calls of unknown outcome that some
//! configuration has not used yet, and the events since its watermark. States are freed with their
//! configurations.
//!
//! [`Notice::Retire`] drops a key. To refuse later calls on it, the checker remembers each retired
//! key as a number. The number combines the trailing digits of the name with a hash of the rest.
//! The checker also remembers retired processes, which must not call again. The numbers are stored
//! as ranges. This takes a few hundred bytes if names and processes are numbered consecutively, and
//! about forty bytes for each key otherwise. A hash collision can cause a valid call to be refused;
//! with a billion distinct name prefixes, the probability is 3 %. Violated and undecided keys are
//! remembered by name.
//!
//! # What the checker does not do
//!
//! It does not explain a violation or shrink a counterexample. For that, check the recorded history
//! offline. It trusts the shapes that a spec returns. It has no clock and does no I/O.

mod allowance;
mod frontier;
mod key;
mod linearize;
mod masks;
mod notice;
mod open_calls;
mod refusal;
mod retired_set;
mod summary;
mod timeline;

pub use notice::Notice;
pub use refusal::Refusal;
pub use summary::{Held, Summary, Undecided, Violation};

use crate::{Halt, Limits, Spec, Verdict};
use key::Key;
use linearize::Scratch;
use retired_set::{RetiredSet, key_number};
use std::collections::HashMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use timeline::{CallId, OutcomeSoFar};

/// Checks a history while it is being recorded. The module documentation explains how.
pub struct Checker<S: Spec> {
    initial: S,
    limits: Limits,
    now: u64,
    /// The index of each key in `entries`.
    places: HashMap<Option<String>, u32>,
    entries: Vec<Option<KeyEntry<S>>>,
    free: Vec<u32>,
    /// For each process with an open call: the index of the key, and the call.
    open: HashMap<u64, (u32, CallId)>,
    retired_processes: RetiredSet,
    retired_keys: RetiredSet,
    bytes: u64,
    scratch: Scratch<S>,
    summary: Summary,
}

/// A key that is not retired.
struct KeyEntry<S: Spec> {
    name: Option<String>,
    /// `None` once the key is violated or undecided.
    key: Option<Box<Key<S>>>,
    /// The memory use of the key in bytes, as last measured.
    bytes: u64,
    /// The number of open calls.
    open: usize,
    retiring: bool,
}

impl<S: Spec> Checker<S> {
    /// Creates a checker in which every key starts in the state `initial`.
    ///
    /// The step limit applies to each key over its lifetime. The memory limit applies to all keys
    /// together. A key that exceeds a limit becomes undecided and its memory is freed; the other
    /// keys continue.
    pub fn new(initial: S, limits: Limits) -> Self {
        let summary = Summary {
            ruling: Verdict::Valid,
            keys: 0,
            valid: 0,
            violations: Vec::new(),
            undecided: Vec::new(),
        };
        Self {
            initial,
            limits,
            now: 0,
            places: HashMap::new(),
            entries: Vec::new(),
            free: Vec::new(),
            open: HashMap::new(),
            retired_processes: RetiredSet::default(),
            retired_keys: RetiredSet::default(),
            bytes: 0,
            scratch: Scratch::new(),
            summary,
        }
    }

    /// Processes the next event of the history.
    ///
    /// # Errors
    /// Fails if the event is impossible or no longer allowed. In that case the checker is
    /// unchanged.
    pub fn push(&mut self, notice: Notice<S>) -> Result<(), Refusal> {
        match notice {
            Notice::Invoke { index, process, time, op } => self.invoke(index, process, time, op),
            Notice::Return { process, time, ret } => {
                self.check_time(time)?;
                let (place, call) = self.take_open_call(process)?;
                self.now = time;
                self.update_key(place, |key| key.timeline.answer(call, process, time, ret));
                Ok(())
            }
            Notice::Fail { process } => self.end_call(process, OutcomeSoFar::Failed),
            Notice::Unknown { process } => {
                self.end_call(process, OutcomeSoFar::Unknown)?;
                // The call may still take effect at any time, so its process may start no other.
                self.retired_processes.insert(process.into());
                Ok(())
            }
            Notice::Wait { time } => {
                self.check_time(time)?;
                self.now = time;
                for place in 0..self.entries.len() as u32 {
                    self.update_key(place, |key| key.timeline.advance_time(time));
                }
                Ok(())
            }
            Notice::Retire { key } => self.retire(key),
        }
    }

    /// Returns the first violation, if one has been found.
    pub fn violation(&self) -> Option<&Violation> {
        self.summary.violations.first()
    }

    /// Returns the resources that the checker holds at the moment.
    pub fn held(&self) -> Held {
        let keys = self.entries.iter().flatten().filter_map(|entry| entry.key.as_ref());
        Held {
            keys: self.places.len(),
            open: self.open.len(),
            configurations: keys.map(|key| key.configurations()).sum(),
            bytes: self.bytes,
        }
    }

    /// Decides every key up to the end of the history. Calls that are still open get an unknown
    /// outcome.
    #[must_use]
    pub fn finish(mut self) -> Summary {
        let mut left: Vec<u32> = self.places.values().copied().collect();
        // Sorted, so that the result does not depend on the order of the hash table.
        left.sort_unstable();
        for place in left {
            self.drop_key(place);
        }
        if !self.summary.violations.is_empty() {
            self.summary.ruling = Verdict::Invalid;
        } else if !self.summary.undecided.is_empty() {
            self.summary.ruling = Verdict::Unknown;
        }
        self.summary
    }

    fn check_time(&self, time: u64) -> Result<(), Refusal> {
        if time < self.now {
            return Err(Refusal::Backwards { now: self.now, time });
        }
        Ok(())
    }

    fn invoke(&mut self, index: u64, process: u64, time: u64, op: S::Op) -> Result<(), Refusal> {
        self.check_time(time)?;
        if self.open.contains_key(&process) {
            return Err(Refusal::Busy { process });
        }
        if self.retired_processes.contains(process.into()) {
            return Err(Refusal::Gone { process });
        }
        let place = self.find_or_add_key(S::key(&op))?;
        self.now = time;
        // The closure below sets `call`, unless the key is violated or undecided and needs no ID.
        let mut call = 0;
        if let Some(entry) = &mut self.entries[place as usize] {
            entry.open += 1;
        }
        self.update_key(place, |key| call = key.timeline.invoke(index, process, time, op));
        self.open.insert(process, (place, call));
        Ok(())
    }

    /// Returns the index of a key in `entries`, and adds the key if it is new. Refuses a retired
    /// key, and a mix of operations with and without a key.
    fn find_or_add_key(&mut self, name: Option<String>) -> Result<u32, Refusal> {
        if let Some(place) = self.places.get(&name) {
            let retiring = self.entries[*place as usize].as_ref().is_some_and(|it| it.retiring);
            return match name {
                Some(key) if retiring => Err(Refusal::Retired { key }),
                _ => Ok(*place),
            };
        }
        match &name {
            Some(key) if self.retired_keys.contains(key_number(key)) => {
                return Err(Refusal::Retired { key: key.clone() });
            }
            Some(_) if self.places.contains_key(&None) => return Err(Refusal::Mixed),
            None if self.summary.keys > 0 => return Err(Refusal::Mixed),
            _ => {}
        }
        Ok(self.add_key(name))
    }

    /// Adds a key in the initial state, and returns its index in `entries`.
    fn add_key(&mut self, name: Option<String>) -> u32 {
        let key = Box::new(Key::new(self.initial.clone()));
        let bytes = key.bytes();
        self.bytes += bytes;
        self.summary.keys += 1;
        let place = self.free.pop().unwrap_or_else(|| {
            self.entries.push(None);
            self.entries.len() as u32 - 1
        });
        self.entries[place as usize] =
            Some(KeyEntry { name: name.clone(), key: Some(key), bytes, open: 0, retiring: false });
        self.places.insert(name, place);
        place
    }

    /// Removes and returns the open call of a process.
    fn take_open_call(&mut self, process: u64) -> Result<(u32, CallId), Refusal> {
        let (place, call) = self.open.remove(&process).ok_or(Refusal::Idle { process })?;
        if let Some(entry) = &mut self.entries[place as usize] {
            entry.open -= 1;
        }
        Ok((place, call))
    }

    fn end_call(&mut self, process: u64, with: OutcomeSoFar<S::Ret>) -> Result<(), Refusal> {
        let (place, call) = self.take_open_call(process)?;
        self.update_key(place, |key| key.timeline.end(call, with));
        Ok(())
    }

    fn retire(&mut self, key: String) -> Result<(), Refusal> {
        if !self.retired_keys.insert(key_number(&key)) {
            return Err(Refusal::Retired { key });
        }
        if let Some(place) = self.places.get(&Some(key)).copied() {
            if let Some(entry) = &mut self.entries[place as usize] {
                entry.retiring = true;
            }
            // The empty update drops the key if it has no open calls.
            self.update_key(place, |_| ());
        }
        Ok(())
    }

    /// Passes an event to a key and processes it. A retired key without open calls is dropped.
    fn update_key(&mut self, place: u32, update: impl FnOnce(&mut Key<S>)) {
        let Some(entry) = &mut self.entries[place as usize] else { return };
        if let Some(key) = &mut entry.key {
            update(key);
            self.advance(place);
        }
        let idle = |entry: &KeyEntry<S>| entry.retiring && entry.open == 0;
        if self.entries[place as usize].as_ref().is_some_and(idle) {
            self.drop_key(place);
        }
    }

    /// Processes a key up to its watermark, and updates its memory accounting. If the key turns out
    /// to be violated or undecided, records that and frees its state.
    fn advance(&mut self, place: u32) {
        let Some(entry) = &mut self.entries[place as usize] else { return };
        let Some(key) = &mut entry.key else { return };

        let Limits { steps, bytes } = self.limits;
        let free_bytes = bytes.saturating_sub(self.bytes);
        let scratch = &mut self.scratch;
        let result = catch_unwind(AssertUnwindSafe(|| key.advance(scratch, steps, free_bytes)));
        let key_bytes = key.bytes();
        let total_bytes = self.bytes - entry.bytes + key_bytes;

        // The outer error is a panic, the inner one a spent limit, and `Some` holds the illegal operation.
        let undecided_reason = match result {
            Ok(Ok(None)) if total_bytes <= bytes => {
                self.bytes = total_bytes;
                entry.bytes = key_bytes;
                return;
            }
            Ok(Ok(Some(operation))) => {
                let violation = Violation { key: entry.name.clone(), operation };
                self.summary.violations.push(violation);
                None
            }
            Ok(Err(Halt::Steps)) => Some(format!("its {steps} steps are spent")),
            Ok(Ok(None) | Err(_)) => {
                Some(format!("it needs more than is left of {} MiB of memory", bytes >> 20))
            }
            Err(_) => Some("the spec panicked".to_owned()),
        };

        if let Some(reason) = undecided_reason {
            self.summary.undecided.push(Undecided { key: entry.name.clone(), reason });
        }
        self.bytes -= entry.bytes;
        entry.bytes = 0;
        entry.key = None;
    }

    /// Decides a key up to its last event and drops it.
    fn drop_key(&mut self, place: u32) {
        if let Some(KeyEntry { key: Some(key), .. }) = &mut self.entries[place as usize] {
            key.timeline.end_history();
            self.advance(place);
        }
        let Some(entry) = self.entries[place as usize].take() else { return };
        // A violated or undecided key has lost its state already.
        self.summary.valid += u64::from(entry.key.is_some());
        self.bytes -= entry.bytes;
        self.places.remove(&entry.name);
        self.free.push(place);
    }
}
