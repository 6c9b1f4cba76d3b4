//! Advances the configurations of a key past the return of a call.
//!
//! If the returning call is not done in a configuration, the configuration is extended by a
//! sequence of open calls that ends with the returning call. Each such sequence leads to a new
//! configuration. The documentation of `online` proves that no order is lost.

use super::allowance::Allowance;
use super::frontier::Frontier;
use super::masks::{clear, has, set};
use super::open_calls::{CallKind, OpenCalls};
use crate::{Halt, Spec};

/// Buffers that all keys share.
pub(super) struct Scratch<S> {
    /// The configurations in which the returning call is not done yet.
    work: Frontier<S>,
    /// The configurations in which the returning call is done.
    passed: Frontier<S>,
    successors: Vec<S>,
    masks: Vec<u64>,
    before: Vec<u64>,
}

/// The size above which the buffers are freed instead of reused.
const MOST_BUFFER_BYTES: u64 = 64 << 10;

impl<S: Spec> Scratch<S> {
    pub(super) fn new() -> Self {
        Self {
            work: Frontier::new(),
            passed: Frontier::new(),
            successors: Vec::new(),
            masks: Vec::new(),
            before: Vec::new(),
        }
    }

    /// Frees the buffers if an unusually large key made them grow.
    pub(super) fn free_if_large(&mut self) {
        if self.work.bytes() + self.passed.bytes() > MOST_BUFFER_BYTES {
            *self = Self::new();
        }
    }
}

/// Linearizes the returning call `bit` in every configuration. Returns false if no configuration
/// survives, which means that the history is illegal.
pub(super) fn linearize_returned<S: Spec>(
    open_calls: &OpenCalls<S>,
    frontier: &mut Frontier<S>,
    scratch: &mut Scratch<S>,
    bit: u32,
    allowance: &mut Allowance,
) -> Result<bool, Halt> {
    if frontier.all_done(bit) {
        frontier.forget(bit);
        return Ok(true);
    }

    // `work` queues the configurations that lack the call, and `passed` collects those with it.
    scratch.work.restart(frontier);
    scratch.passed.restart(frontier);
    let mut linearizer =
        Linearizer { open_calls, scratch, bit, words: frontier.words(), allowance, place: 0 };
    for place in 0..frontier.len() {
        linearizer.scratch.masks.clear();
        linearizer.scratch.masks.extend_from_slice(frontier.masks(place));
        linearizer.add_configuration(frontier.state(place).clone())?;
    }

    while linearizer.place < linearizer.scratch.work.len() {
        linearizer.expand()?;
        linearizer.place += 1;
    }

    frontier.replace(&mut scratch.passed);
    frontier.forget(bit);
    scratch.free_if_large();
    Ok(frontier.len() > 0)
}

/// The state of one run of [`linearize_returned`].
struct Linearizer<'a, S: Spec> {
    open_calls: &'a OpenCalls<S>,
    scratch: &'a mut Scratch<S>,
    bit: u32,
    words: usize,
    allowance: &'a mut Allowance,
    /// The index of the configuration in `work` that is being expanded.
    place: usize,
}

impl<S: Spec> Linearizer<'_, S> {
    /// Adds a configuration with this state and the sets in `scratch.masks`: to `passed` if the
    /// returning call is done, otherwise to `work`.
    fn add_configuration(&mut self, state: S) -> Result<(), Halt> {
        let Scratch { work, passed, masks, .. } = &mut *self.scratch;
        let (done, hidden) = masks.split_at_mut(self.words);
        self.open_calls.settle(&state, done);
        let pure = &self.open_calls.pure;
        let mut compared = 0;
        if !has(done, self.bit) {
            let was_hidden = has(hidden, self.bit);
            clear(hidden, self.bit);
            if !was_hidden {
                // Only configurations after `place`, which are not expanded yet, may be replaced.
                compared = work.add(state, masks, pure, self.place + 1);
                return self.charge(compared);
            }
            // The returning call is hidden: either it already took effect unobserved, or it takes
            // effect only now. A configuration is added for each case.
            compared += work.add(state.clone(), masks, pure, self.place + 1);
            set(masks, self.bit);
            self.open_calls.settle(&state, &mut masks[..self.words]);
        }
        compared += passed.add(state, masks, pure, 0);
        self.charge(compared)
    }

    fn charge(&mut self, steps: u64) -> Result<(), Halt> {
        self.allowance.spend(steps)?;
        self.allowance.hold(self.scratch.work.bytes() + self.scratch.passed.bytes())
    }

    /// Linearizes one more call in the configuration at `place`, in every possible way.
    fn expand(&mut self) -> Result<(), Halt> {
        let state = self.scratch.work.state(self.place).clone();
        let mut before = std::mem::take(&mut self.scratch.before);
        before.clear();
        before.extend_from_slice(self.scratch.work.masks(self.place));
        let open_calls = self.open_calls;
        for (bit, _) in open_calls.answered() {
            self.linearize(&state, &before, bit)?;
        }
        for unknown in 0..open_calls.unknown.len() as u32 {
            self.use_unknown(&state, &before, unknown)?;
        }
        self.scratch.before = before;
        Ok(())
    }

    /// Adds the configurations in which the answered call `bit` takes effect next, starting from
    /// `state` and the masks `before`. A blind call overwrites any state, so it can hide other open
    /// blind calls.
    fn linearize(&mut self, state: &S, before: &[u64], bit: u32) -> Result<(), Halt> {
        let (done, hidden, used) = self.split_masks(before);
        let Some(call) = self.open_calls.answered_at(bit) else { return Ok(()) };
        if has(done, bit) {
            return Ok(());
        }

        // The previous call of the process must come first. If it is hidden, it now counts as done.
        let Some(revealed) = resolve_previous(call.previous, done, hidden) else { return Ok(()) };
        if call.kind == CallKind::Pure && revealed.is_none() {
            return Ok(()); // `settle` linearized all pure calls that are possible
        }

        self.allowance.spend(1)?;
        let mut successors = std::mem::take(&mut self.scratch.successors);
        call.successors(state, &mut successors);

        // Calls of a process touch if the first ends at the time at which the second starts.
        let touches = call.followed || revealed.is_some();
        // The rule "nobody looks": a blind call goes before the returning one only if it is seen.
        let needs_observer = bit != self.bit && call.kind == CallKind::Blind && !touches;
        for after in successors.drain(..) {
            if needs_observer && !self.open_calls.is_observed(state, &after, done, used) {
                continue;
            }

            self.load_masks(before, revealed);
            let (done, rest) = self.scratch.masks.split_at_mut(self.words);
            if call.kind == CallKind::Blind {
                set(done, bit);
                self.open_calls.mark_hidden(Some(bit), done, &mut rest[..self.words]);
            }
            set(done, bit);
            clear(rest, bit);
            self.add_configuration(after)?;
        }
        self.scratch.successors = successors;
        Ok(())
    }

    /// Adds the configurations in which the call of unknown outcome with the bit `unknown` takes
    /// effect next, starting from `state` and the masks `before`.
    fn use_unknown(&mut self, state: &S, before: &[u64], unknown: u32) -> Result<(), Halt> {
        let (done, hidden, used) = self.split_masks(before);
        if has(used, unknown) || self.open_calls.has_unused_predecessor(unknown, done, used) {
            return Ok(());
        }

        let call = &self.open_calls.unknown[unknown as usize];
        // The previous call of the process must come first. If it is hidden, it now counts as done.
        let Some(revealed) = resolve_previous(call.previous, done, hidden) else { return Ok(()) };

        self.allowance.spend(1)?;
        let mut successors = std::mem::take(&mut self.scratch.successors);
        call.successors(state, &mut successors);

        // The rule "nobody looks": the call is used only if an open call can see its effect.
        let needs_observer = call.kind != CallKind::Other && revealed.is_none();
        for after in successors.drain(..) {
            if needs_observer && !self.open_calls.is_observed(state, &after, done, used) {
                continue;
            }

            self.load_masks(before, revealed);
            let (answered, used) = self.scratch.masks.split_at_mut(2 * self.words);
            if call.kind == CallKind::Blind {
                let (done, hidden) = answered.split_at_mut(self.words);
                self.open_calls.mark_hidden(None, done, hidden);
            }
            set(used, unknown);
            self.add_configuration(after)?;
        }
        self.scratch.successors = successors;
        Ok(())
    }

    fn split_masks<'m>(&self, masks: &'m [u64]) -> (&'m [u64], &'m [u64], &'m [u64]) {
        let (answered, used) = masks.split_at(2 * self.words);
        let (done, hidden) = answered.split_at(self.words);
        (done, hidden, used)
    }

    /// Copies the sets of a configuration into `scratch.masks`. The hidden call `revealed`, if any,
    /// becomes done.
    fn load_masks(&mut self, before: &[u64], revealed: Option<u32>) {
        let masks = &mut self.scratch.masks;
        masks.clear();
        masks.extend_from_slice(before);
        if let Some(bit) = revealed {
            set(masks, bit);
            clear(&mut masks[self.words..], bit);
        }
    }
}

/// Checks whether a call may be linearized after `previous`, its predecessor in the same process.
/// Returns `None` if the call must wait, because `previous` is neither done nor hidden. Returns
/// `Some(Some(bit))` if `previous` is hidden and must be linearized along with the call. Otherwise
/// returns `Some(None)`.
fn resolve_previous(previous: Option<u32>, done: &[u64], hidden: &[u64]) -> Option<Option<u32>> {
    match previous {
        None => Some(None),
        Some(bit) if has(done, bit) => Some(None),
        Some(bit) if has(hidden, bit) => Some(Some(bit)),
        Some(_) => None,
    }
}
