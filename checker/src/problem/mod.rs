//! The input of the search: calls on one key, as a sequence of invocations and returns.
//!
//! A problem is a subset of a key's calls up to a *horizon*. Calls that start after the horizon are
//! left out, and calls that are answered after it count as unanswered. A history is legal only if
//! each of its prefixes is legal, so an illegal problem proves the history illegal, whatever came
//! later.
//!
//! A *configuration* of the search records the state and which calls are already linearized. Its
//! size depends on the concurrency, not on the length of the history. An answered call occupies a
//! *slot* from its invocation to its return, so the set of linearized open calls is a bit mask over
//! the slots. A call of unknown outcome never returns. Such calls are grouped into *classes* of
//! equal operations. The calls of a class are linearized in the order of invocation, so one count
//! for each class says which of them are linearized. These counts are packed into separate words
//! ([`BitField`]).

mod shapes;
mod unknown;

use crate::hash::Table;
use crate::key::{KeyHistory, StateId};
use crate::{Postcondition, Precondition};
use shapes::ShapeNumbers;
use unknown::StateUse;

/// The sentinel for a missing row, event or number.
pub(crate) const NONE: u32 = u32::MAX;

/// The invocation or the return of a call, with the index of its row in [`Problem::rows`].
#[derive(Clone, Copy, Debug)]
pub(crate) enum Event {
    Invoke(u32),
    Return(u32),
}

/// One call of a problem.
#[derive(Clone, Debug)]
pub(crate) struct CallRow {
    /// The index of the call in [`KeyHistory::calls`].
    pub(crate) call: u32,
    pub(crate) needs: Precondition<StateId>,
    pub(crate) leaves: Postcondition<StateId>,
    /// The equivalence class: rows in one class are interchangeable in the search. Answered rows
    /// and rows of unknown outcome have separate class numbers.
    pub(crate) class: u32,
    /// The slot of the row if it has a return, otherwise its index in its class.
    pub(crate) bit: u32,
    /// Whether the row has a return. It has one if the call was answered, or if the module
    /// `unknown` assigned a deadline to it.
    pub(crate) answered: bool,
    /// Whether the call is inferred to have taken effect, although its outcome is unknown.
    pub(crate) inferred: bool,
    /// Whether the search may skip the call even though it has a return. True for some calls of
    /// unknown outcome with a deadline; see the module `unknown`.
    pub(crate) optional: bool,
    /// The row of the touching predecessor, or [`NONE`]. This is the previous call of the same
    /// process, if it ended at the timestamp at which this call started. It must be linearized
    /// first, despite the equal timestamps.
    pub(crate) previous: u32,
    /// Whether this row is the `previous` of another row.
    pub(crate) followed: bool,
    /// The index of the call's invocation in [`Problem::events`].
    pub(crate) invoked: u32,
    /// The index of the call's return in [`Problem::events`], or [`NONE`].
    pub(crate) returned: u32,
}

impl CallRow {
    /// Returns whether the call overwrites the state unconditionally, like a write.
    pub(crate) fn is_blind(&self) -> bool {
        self.needs == Precondition::Nothing && matches!(self.leaves, Postcondition::Always(_))
    }

    /// Returns whether the call never changes the state, like a read.
    pub(crate) fn is_pure(&self) -> bool {
        self.leaves == Postcondition::Unchanged && self.needs != Precondition::Unclear
    }

    /// Returns whether `state` meets the precondition, or `None` if the precondition is unclear.
    pub(crate) fn is_possible_in(&self, state: StateId) -> Option<bool> {
        match self.needs {
            Precondition::Nothing => Some(true),
            Precondition::Exactly(needed) => Some(state == needed),
            Precondition::AnythingBut(avoided) => Some(state != avoided),
            Precondition::Unclear => None,
        }
    }

    /// Returns whether the precondition and the postcondition describe the call completely.
    fn is_shaped(&self) -> bool {
        let has_simple_need =
            matches!(self.needs, Precondition::Nothing | Precondition::Exactly(_));
        let sets_state = matches!(self.leaves, Postcondition::Always(_));
        self.is_pure() || (has_simple_need && sets_state)
    }
}

/// A bit field within a slice of words.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BitField {
    pub(crate) word: u32,
    pub(crate) shift: u32,
    pub(crate) mask: u64,
}

impl BitField {
    pub(crate) fn get(self, words: &[u64]) -> u64 {
        words[self.word as usize] >> self.shift & self.mask
    }

    pub(crate) fn increment(self, words: &mut [u64]) {
        words[self.word as usize] += 1 << self.shift;
    }
}

/// Reusable buffers for building a problem.
#[derive(Debug, Default)]
struct Scratch {
    numbers: Vec<u32>,
    ends: Vec<(u64, u32)>,
    free: Vec<u32>,
    uses: Vec<StateUse>,
    /// The deadlines that the module `unknown` assigned, in row order.
    deadlines: Vec<u64>,
    answered: ShapeNumbers,
    unknown: ShapeNumbers,
    /// The classes of calls of unknown outcome. Used only if [`Problem::shaped`] is false.
    operations: Table<(Precondition<StateId>, Postcondition<StateId>, u32), u32>,
    /// Empty classes of an earlier problem, whose allocations are reused.
    classes: Vec<Vec<u32>>,
}

/// The maximum number of rows for which buffers are kept. Larger buffers are freed, because the
/// search needs the memory and the next problem is probably smaller.
const MOST_ROWS_KEPT: usize = 1_024;

/// How much the search knows about preconditions and postconditions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Knowledge {
    /// Nothing: every step is computed by running the operation.
    Nothing,
    /// The precondition and postcondition of each call.
    #[cfg_attr(not(test), expect(dead_code, reason = "tests compare with and without the rest"))]
    Shapes,
    /// The shapes, and also which calls of unknown outcome took effect or can be left out (see the
    /// module `unknown`).
    All,
}

/// Appends a row for each call of `subset` that started by `horizon` and can affect the verdict.
/// The rows have no classes, slots or events yet.
fn push_rows(
    rows: &mut Vec<CallRow>,
    history: &KeyHistory<'_>,
    subset: &[u32],
    horizon: u64,
    knowledge: Knowledge,
) {
    for &place in subset {
        let (call, effect) = history.call_at(place as usize, horizon);
        if call.start > horizon {
            break;
        }

        let answered = call.end.is_some();
        let (needs, leaves) = match knowledge {
            Knowledge::Nothing => (Precondition::Unclear, Postcondition::Unclear),
            Knowledge::Shapes | Knowledge::All => (effect.needs(), effect.leaves()),
        };
        // A call of unknown outcome that changes nothing can always be left out.
        if !answered && leaves == Postcondition::Unchanged {
            continue;
        }

        rows.push(CallRow {
            call: place,
            needs,
            leaves,
            class: 0,
            bit: 0,
            answered,
            inferred: false,
            optional: false,
            previous: NONE,
            followed: false,
            invoked: NONE,
            returned: NONE,
        });
    }
}

/// The input of a search.
#[derive(Debug, Default)]
pub(crate) struct Problem {
    pub(crate) rows: Vec<CallRow>,
    pub(crate) events: Vec<Event>,
    /// The rows of unknown outcome by class. Each class is in the order of invocation.
    pub(crate) unknown: Vec<Vec<u32>>,
    /// For each class in `unknown`, the bit field of a configuration that counts its linearized
    /// calls.
    pub(crate) fields: Vec<BitField>,
    /// The number of slots.
    pub(crate) slots: usize,
    /// The number of words that hold all of `fields`.
    pub(crate) unknown_words: usize,
    /// Whether every row has a known precondition and postcondition. If so, the search only
    /// compares state IDs, and all states that no precondition mentions share one ID.
    pub(crate) shaped: bool,
    pub(crate) initial: StateId,
    /// The number of states, if `shaped`.
    pub(crate) states: usize,
    /// The number of classes of answered rows.
    pub(crate) classes: usize,
    scratch: Scratch,
}

impl Problem {
    /// Creates the input for a search of the calls in `subset` (ascending indexes), cut at the
    /// timestamp `horizon`. Events at `horizon` are included.
    pub(crate) fn new(history: &KeyHistory<'_>, subset: &[u32], horizon: u64) -> Self {
        history.spare_problem.take().rebuild(history, subset, horizon, Knowledge::All)
    }

    /// Returns the allocations to the key history, so that the next problem can reuse them.
    pub(crate) fn recycle(self, history: &KeyHistory<'_>) {
        if self.rows.len() <= MOST_ROWS_KEPT {
            history.spare_problem.set(self);
        }
    }

    /// Returns the approximate memory use in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        let rows = self.rows.capacity() * (size_of::<CallRow>() + 2 * size_of::<u32>());
        (rows + self.events.capacity() * size_of::<Event>()) as u64
    }

    /// Creates the input for a search that ignores `Spec::shape`. The search runs every operation
    /// instead, and cannot use the rules that depend on shapes.
    pub(crate) fn without_shapes(history: &KeyHistory<'_>, subset: &[u32]) -> Self {
        history.spare_problem.take().rebuild(history, subset, u64::MAX, Knowledge::Nothing)
    }

    /// Creates the input for a search in which every call of unknown outcome stays open to the end.
    #[cfg(test)]
    pub(crate) fn with_open_unknowns(history: &KeyHistory<'_>, subset: &[u32]) -> Self {
        history.spare_problem.take().rebuild(history, subset, u64::MAX, Knowledge::Shapes)
    }

    /// Builds the problem for `subset`, cut at `horizon`, in the allocations of this one.
    ///
    /// `knowledge` says whether the preconditions and postconditions of the calls are used, and
    /// whether calls of unknown outcome are resolved in advance.
    fn rebuild(
        self,
        history: &KeyHistory<'_>,
        subset: &[u32],
        horizon: u64,
        knowledge: Knowledge,
    ) -> Self {
        let Self { mut rows, mut events, mut unknown, mut fields, mut scratch, .. } = self;
        rows.clear();
        rows.reserve(subset.len());
        events.clear();
        events.reserve(2 * subset.len());
        // Keep the vectors of `unknown` for reuse.
        scratch.classes.append(&mut unknown);
        fields.clear();

        push_rows(&mut rows, history, subset, horizon, knowledge);
        let shaped = rows.iter().all(CallRow::is_shaped);
        let mut problem = Self {
            rows,
            events,
            unknown,
            slots: 0,
            unknown_words: 0,
            fields,
            shaped,
            initial: 0,
            states: history.calls.state_count(),
            classes: 0,
            scratch,
        };

        problem.scratch.deadlines.clear();
        if shaped {
            problem.merge_states();
        }
        if shaped && knowledge == Knowledge::All {
            problem.decide_unknown(history);
        }
        if history.has_touching_calls() {
            problem.link_processes(history);
        }

        problem.order_events(history);
        problem.assign_slots();
        problem.assign_classes(history);

        if problem.rows.len() > MOST_ROWS_KEPT {
            problem.scratch = Scratch::default();
        }
        problem
    }

    /// Merges all states that no precondition mentions into one, because no row can distinguish
    /// them.
    fn merge_states(&mut self) {
        let numbers = &mut self.scratch.numbers;
        numbers.clear();
        numbers.resize(self.states, NONE);
        // The merged state gets the number 0.
        let mut count = 1;
        for row in &self.rows {
            if let Precondition::Exactly(state) | Precondition::AnythingBut(state) = row.needs {
                let number = &mut numbers[state as usize];
                if *number == NONE {
                    *number = count;
                    count += 1;
                }
            }
        }

        let number = |state: StateId| match numbers[state as usize] {
            NONE => 0,
            number => number,
        };
        for row in &mut self.rows {
            row.needs = match row.needs {
                Precondition::Exactly(state) => Precondition::Exactly(number(state)),
                Precondition::AnythingBut(state) => Precondition::AnythingBut(number(state)),
                other => other,
            };
            if let Postcondition::Always(state) = row.leaves {
                row.leaves = Postcondition::Always(number(state));
            }
        }

        self.initial = number(0);
        self.states = count as usize;
    }

    /// Links each row to its touching predecessor; see [`CallRow::previous`].
    fn link_processes(&mut self, history: &KeyHistory<'_>) {
        let mut last: Table<u64, u32> = Table::default();
        for place in 0..self.rows.len() {
            let call = history.span(self.rows[place].call);
            if let Some(before) = last.insert(call.process, place as u32) {
                let previous = &self.rows[before as usize];
                if previous.answered && history.span(previous.call).end == Some(call.start) {
                    self.rows[place].previous = before;
                    self.rows[before as usize].followed = true;
                }
            }
        }
    }

    /// Fills `scratch.ends` with the sorted pairs `(end, row)` of the rows that have a return.
    fn collect_ends(&mut self, history: &KeyHistory<'_>) {
        let Scratch { ends, deadlines, .. } = &mut self.scratch;
        ends.clear();
        // A resolved call of unknown outcome ends at its deadline. The deadlines are in row order.
        let mut deadlines = deadlines.iter();
        for (place, row) in (0_u32..).zip(&self.rows) {
            let end = if row.inferred || row.optional {
                deadlines.next().copied()
            } else if row.answered {
                history.span(row.call).end
            } else {
                None
            };
            ends.extend(end.map(|end| (end, place)));
        }
        ends.sort_unstable();
    }

    /// Sorts the starts and ends of the calls. Calls with equal timestamps are concurrent, so at
    /// each timestamp all starts come before all ends.
    fn order_events(&mut self, history: &KeyHistory<'_>) {
        self.collect_ends(history);
        let rows = &mut self.rows;
        let events = &mut self.events;
        let mut ends = self.scratch.ends.iter().peekable();
        // The rows are already sorted by start.
        for place in 0..rows.len() {
            let start = history.span(rows[place].call).start;
            while let Some((_, returned)) = ends.next_if(|(end, _)| *end < start) {
                rows[*returned as usize].returned = events.len() as u32;
                events.push(Event::Return(*returned));
            }
            rows[place].invoked = events.len() as u32;
            events.push(Event::Invoke(place as u32));
        }
        for (_, returned) in ends {
            rows[*returned as usize].returned = events.len() as u32;
            events.push(Event::Return(*returned));
        }
    }

    /// Gives each answered row a slot, which is free again after the return of the row.
    fn assign_slots(&mut self) {
        let free = &mut self.scratch.free;
        free.clear();
        for event in &self.events {
            match *event {
                Event::Invoke(place) if self.rows[place as usize].answered => {
                    let slot = free.pop().unwrap_or_else(|| {
                        self.slots += 1;
                        self.slots as u32 - 1
                    });
                    self.rows[place as usize].bit = slot;
                }
                Event::Invoke(_) => {}
                Event::Return(place) => free.push(self.rows[place as usize].bit),
            }
        }
    }

    /// Groups interchangeable rows into classes; see [`CallRow::class`].
    ///
    /// Answered rows and rows of unknown outcome are numbered separately. Each lookup returns the
    /// class of an equal row, or else `new_class`.
    fn assign_classes(&mut self, history: &KeyHistory<'_>) {
        let Scratch { answered, unknown, operations, classes, .. } = &mut self.scratch;
        answered.renew(self.states);
        unknown.renew(self.states);
        operations.clear();
        for place in 0..self.rows.len() {
            let row = &mut self.rows[place];
            if row.answered {
                let new_class = self.classes as u32;
                // Answered calls can only be compared by shape. Without shapes, each row gets its
                // own class.
                row.class = match self.shaped && !row.optional {
                    true => answered.number(row.needs, row.leaves, new_class),
                    false => new_class,
                };
                self.classes += usize::from(row.class == new_class);
            } else {
                let new_class = self.unknown.len() as u32;
                row.class = if row.previous != NONE {
                    // The calls of a class are used in order, but this call must also wait for its
                    // predecessor. So it gets a class of its own.
                    new_class
                } else if self.shaped {
                    unknown.number(row.needs, row.leaves, new_class)
                } else {
                    let operation = history.operation_numbers()[row.call as usize];
                    *operations.entry((row.needs, row.leaves, operation)).or_insert(new_class)
                };

                if row.class == new_class {
                    let mut class = classes.pop().unwrap_or_default();
                    class.clear();
                    self.unknown.push(class);
                }
                row.bit = self.unknown[row.class as usize].len() as u32;
                self.unknown[row.class as usize].push(place as u32);
            }
        }

        self.assign_fields();
    }

    /// Gives each class of unknown outcome a bit field that is wide enough to count its calls. No
    /// field crosses a word boundary.
    fn assign_fields(&mut self) {
        let mut word = 0;
        let mut shift = 0;
        self.fields.clear();
        for class in &self.unknown {
            let bits = usize::BITS - class.len().leading_zeros();
            if shift + bits > 64 {
                word += 1;
                shift = 0;
            }
            let mask = u64::MAX >> (64 - bits);
            self.fields.push(BitField { word, shift, mask });
            shift += bits;
        }
        self.unknown_words = word as usize + usize::from(shift > 0);
    }

    /// Puts each call of unknown outcome into a class of its own, as if no two were equal.
    #[cfg(test)]
    pub(crate) fn separate_classes(&mut self) {
        self.unknown = self.unknown.iter().flatten().map(|place| vec![*place]).collect();
        for (class, places) in (0_u32..).zip(&self.unknown) {
            let row = &mut self.rows[places[0] as usize];
            row.class = class;
            row.bit = 0;
        }
        self.assign_fields();
    }
}
