//! The calls of one key that are open at the point that processing has reached.
//!
//! An answered call has a *bit* from its invocation to its return. After that, the bit can be used
//! for another call. Calls of unknown outcome never return. Their bits are in a separate set, in
//! the order of their invocations. Such a call keeps its bit until every configuration has used the
//! call.
//!
//! The precondition and postcondition of a call are computed once, when the call is added.

use super::masks::{has, set, words};
use crate::{Postcondition, Precondition, Shape, Spec};

/// What a call can do to a state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CallKind {
    /// The call never changes the state, and its precondition is known.
    Pure,
    /// The call overwrites the state unconditionally.
    Blind,
    /// The call is possible in one state only, and leads to another.
    Swap,
    /// The effect is unknown until the call is run, or the pruning rules do not support the call.
    Other,
}

/// An open call.
pub(super) struct OpenCall<S: Spec> {
    pub(super) index: u64,
    op: S::Op,
    /// `None` if the outcome is unknown.
    ret: Option<S::Ret>,
    shape: Shape<S>,
    pub(super) kind: CallKind,
    /// The bit of the touching predecessor: the previous call of the same process, if it ended at
    /// the timestamp at which this call started. The predecessor must be linearized first.
    pub(super) previous: Option<u32>,
    /// Whether this call is the `previous` of another call.
    pub(super) followed: bool,
    /// The symmetry class. Calls of unknown outcome with the same operation share a class.
    class: u64,
}

impl<S: Spec> OpenCall<S> {
    pub(super) fn new(index: u64, op: S::Op, ret: Option<S::Ret>, previous: Option<u32>) -> Self {
        let shape = S::shape(&op, ret.as_ref());
        let kind = match (&shape.needs, &shape.leaves) {
            (Precondition::Unclear, _) => CallKind::Other,
            (_, Postcondition::Unchanged) => CallKind::Pure,
            (Precondition::Nothing, Postcondition::Always(_)) => CallKind::Blind,
            (Precondition::Exactly(_), Postcondition::Always(_)) => CallKind::Swap,
            _ => CallKind::Other,
        };
        Self { index, op, ret, shape, kind, previous, followed: false, class: 0 }
    }

    /// Returns whether the call never changes the state.
    pub(super) fn is_pure(&self) -> bool {
        self.kind == CallKind::Pure
    }

    /// Returns whether the call can always be left out: its outcome is unknown and it changes
    /// nothing.
    pub(super) fn can_be_left_out(&self) -> bool {
        self.ret.is_none() && self.shape.leaves == Postcondition::Unchanged
    }

    /// Returns whether the call is possible in a state. Returns `None` if the spec gives no
    /// precondition.
    fn is_possible(&self, state: &S) -> Option<bool> {
        match &self.shape.needs {
            Precondition::Nothing => Some(true),
            Precondition::Exactly(needed) => Some(needed == state),
            Precondition::AnythingBut(avoided) => Some(avoided != state),
            Precondition::Unclear => None,
        }
    }

    /// Appends every state that the call may lead to from `state`. Appends nothing if the call is
    /// not possible in this state.
    pub(super) fn successors(&self, state: &S, into: &mut Vec<S>) {
        match (self.is_possible(state), &self.shape.leaves, &self.ret) {
            (Some(false), ..) => {}
            (Some(true), Postcondition::Unchanged, _) => into.push(state.clone()),
            (Some(true), Postcondition::Always(after), _) => into.push(after.clone()),
            // The precondition or the postcondition is unclear, so the spec runs the operation.
            (_, _, None) => into.extend(state.successors(&self.op)),
            (_, _, Some(ret)) => {
                let mut tried = state.clone();
                if tried.is_valid_step(&self.op, ret) {
                    into.push(tried);
                }
            }
        }
    }

    /// Returns whether the call may behave differently if the state is `after` instead of `before`.
    fn distinguishes(&self, before: &S, after: &S) -> bool {
        match &self.shape.needs {
            _ if self.kind == CallKind::Other => true,
            Precondition::Nothing => false,
            Precondition::Exactly(state) => state == after,
            Precondition::AnythingBut(state) => state == before,
            Precondition::Unclear => true,
        }
    }
}

/// The open calls of a key.
pub(super) struct OpenCalls<S: Spec> {
    answered: Vec<Option<OpenCall<S>>>,
    pub(super) unknown: Vec<OpenCall<S>>,
    /// The bit set of pure calls.
    pub(super) pure: Vec<u64>,
    /// The bit set of blind calls.
    blind: Vec<u64>,
    classes: u64,
}

impl<S: Spec> OpenCalls<S> {
    pub(super) fn new() -> Self {
        let pure = Vec::new();
        let blind = Vec::new();
        Self { answered: Vec::new(), unknown: Vec::new(), pure, blind, classes: 0 }
    }

    /// Returns the sizes in words of two bit sets: answered calls, and calls of unknown outcome.
    pub(super) fn words(&self) -> (usize, usize) {
        (words(self.answered.len()), words(self.unknown.len()))
    }

    /// Iterates over the answered calls, each with its bit.
    pub(super) fn answered(&self) -> impl Iterator<Item = (u32, &OpenCall<S>)> {
        (0..).zip(&self.answered).filter_map(|(bit, call)| Some((bit, call.as_ref()?)))
    }

    /// Returns the answered call with this bit.
    pub(super) fn answered_at(&self, bit: u32) -> Option<&OpenCall<S>> {
        self.answered[bit as usize].as_ref()
    }

    /// Adds an answered call and returns its bit.
    pub(super) fn add_answered(&mut self, call: OpenCall<S>) -> u32 {
        let free = self.answered.iter().position(Option::is_none).unwrap_or_else(|| {
            self.answered.push(None);
            self.pure.resize(words(self.answered.len()), 0);
            self.blind.resize(words(self.answered.len()), 0);
            self.answered.len() - 1
        });
        let bit = free as u32;
        self.mark_followed(call.previous);
        match call.kind {
            CallKind::Pure => set(&mut self.pure, bit),
            CallKind::Blind => set(&mut self.blind, bit),
            CallKind::Swap | CallKind::Other => {}
        }
        self.answered[free] = Some(call);
        bit
    }

    /// Adds a call of unknown outcome.
    pub(super) fn add_unknown(&mut self, mut call: OpenCall<S>) {
        self.mark_followed(call.previous);
        let same = self.unknown.iter().find(|known| known.op == call.op);
        call.class = same.map_or(self.classes, |same| same.class);
        self.classes += 1;
        self.unknown.push(call);
    }

    fn mark_followed(&mut self, previous: Option<u32>) {
        if let Some(call) = previous.and_then(|bit| self.answered[bit as usize].as_mut()) {
            call.followed = true;
        }
    }

    /// Removes a returned call, frees its bit and unblocks its successors. Returns the index of its
    /// invocation.
    pub(super) fn remove(&mut self, bit: u32) -> Option<u64> {
        let call = self.answered[bit as usize].take()?;
        super::masks::clear(&mut self.pure, bit);
        super::masks::clear(&mut self.blind, bit);
        if call.followed {
            let others = self.answered.iter_mut().flatten().chain(&mut self.unknown);
            for other in others.filter(|other| other.previous == Some(bit)) {
                other.previous = None;
            }
        }
        Some(call.index)
    }

    /// Linearizes every pure call that is possible in this state. A call with a `previous` call
    /// waits until that predecessor is linearized.
    ///
    /// A pure call changes no state, so linearizing it only sets its bit in `done`.
    pub(super) fn settle(&self, state: &S, done: &mut [u64]) {
        let mut needs_another_pass = true;
        while needs_another_pass {
            needs_another_pass = false;
            for word in 0..self.pure.len() {
                let mut pending_bits = self.pure[word] & !done[word];
                while pending_bits != 0 {
                    let bit = 64 * word as u32 + take_lowest_bit(&mut pending_bits);
                    let Some(call) = &self.answered[bit as usize] else { continue };
                    let is_ready = call.previous.is_none_or(|previous| has(done, previous));
                    if is_ready && call.is_possible(state) == Some(true) {
                        set(done, bit);
                        // Its successor may have been passed over already.
                        needs_another_pass |= call.followed;
                    }
                }
            }
        }
    }

    /// After a blind call is linearized, marks as hidden every open blind call that could directly
    /// precede it. `taken` is the bit of the linearized call, or `None` if its outcome is unknown.
    /// A call with a `previous` call is marked only if the previous call was linearized earlier.
    pub(super) fn mark_hidden(&self, taken: Option<u32>, done: &[u64], hidden: &mut [u64]) {
        for word in 0..self.blind.len() {
            let mut pending_bits = self.blind[word] & !done[word] & !hidden[word];
            while pending_bits != 0 {
                let bit = 64 * word as u32 + take_lowest_bit(&mut pending_bits);
                let previous = self.answered[bit as usize].as_ref().and_then(|call| call.previous);
                let was_done_earlier = |other: u32| Some(other) != taken && has(done, other);
                if previous.is_none_or(was_done_earlier) {
                    set(hidden, bit);
                }
            }
        }
    }

    /// Returns whether some unlinearized call can distinguish the state `after` from `before`.
    pub(super) fn is_observed(&self, before: &S, after: &S, done: &[u64], used: &[u64]) -> bool {
        self.answered().any(|(bit, call)| !has(done, bit) && call.distinguishes(before, after))
            || (0..)
                .zip(&self.unknown)
                .any(|(bit, call)| !has(used, bit) && call.distinguishes(before, after))
    }

    /// Returns whether an identical, earlier call of unknown outcome is not linearized yet.
    /// Identical calls of unknown outcome are linearized in invocation order.
    pub(super) fn has_unused_predecessor(&self, unknown: u32, done: &[u64], used: &[u64]) -> bool {
        let class = self.unknown[unknown as usize].class;
        (0..unknown).zip(&self.unknown).any(|(bit, call)| {
            call.class == class
                && !has(used, bit)
                && call.previous.is_none_or(|previous| has(done, previous))
        })
    }

    /// Removes the calls of unknown outcome whose bits are set in `bits`.
    pub(super) fn remove_unknown(&mut self, bits: &[u64]) {
        let mut bit = 0..;
        self.unknown.retain(|_| bit.next().is_none_or(|bit| !has(bits, bit)));
    }

    /// Returns the memory use in bytes, without the heap memory of operations and states.
    pub(super) fn bytes(&self) -> u64 {
        let calls = self.answered.capacity() + self.unknown.capacity();
        (calls * size_of::<Option<OpenCall<S>>>() + 16 * self.pure.capacity()) as u64
    }
}

/// Clears the lowest set bit of a nonzero word, and returns its index.
#[inline]
fn take_lowest_bit(word: &mut u64) -> u32 {
    let index = word.trailing_zeros();
    *word &= *word - 1;
    index
}
