//! Finds which write, delete or cas each call saw, if only one is possible.

use super::history::{BEFORE, NEVER, RegisterCall, RegisterHistory};
use super::{AmbiguityPolicy, NoOrder};
use crate::budget::Budget;
use crate::hash::Table;
use crate::key::StateId;
use crate::problem::NONE;

/// The reason to decline if it is not clear which of several writes a call saw.
pub(super) const SEVERAL_SOURCES: &str = "the same value was written more than once, so an operation that saw it cannot be matched to a write";

/// The writes that leave a given state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Writers {
    Nobody,
    One(u32),
    /// Several writes leave the state. [`Candidates`] lists them, but is only built if it is
    /// needed.
    Several,
}

/// Which write each call saw, as far as it is known.
pub(super) struct Sources {
    pub(super) policy: AmbiguityPolicy,
    /// For each call that happened and needs a state: the write it saw, or
    /// [`RegisterHistory::initial`] for the initial state. [`NONE`] for all other calls.
    pub(super) of: Vec<u32>,
    /// For each call, whether it is known to have happened.
    pub(super) happened: Vec<bool>,
    pub(super) writers: Vec<Writers>,
    /// For each call with several candidate writes, a write that rules out the earlier candidates
    /// by overwriting them before the call started.
    overwriting_writes: Table<u32, u32>,
    /// For each call of unknown outcome that happened: a call that saw it.
    observers: Table<u32, u32>,
    /// Calls that happened and may have seen one of several writes.
    pub(super) unclear: Vec<u32>,
    /// Set if some call needs a state that several writes leave.
    pub(super) candidates: Option<Candidates>,
}

impl Sources {
    pub(super) fn new(policy: AmbiguityPolicy) -> Self {
        Self {
            policy,
            of: Vec::new(),
            happened: Vec::new(),
            writers: Vec::new(),
            overwriting_writes: Table::default(),
            observers: Table::default(),
            unclear: Vec::new(),
            candidates: None,
        }
    }

    /// Adds the calls on which a conflict depends: the writes that the conflicting calls saw, and
    /// the calls that prove this.
    pub(super) fn complete(&self, history: &RegisterHistory, calls: &mut Vec<u32>) {
        let mut next = 0;
        let mut known: Table<u32, ()> = calls.iter().map(|place| (*place, ())).collect();
        while let Some(place) = calls.get(next).copied() {
            next += 1;
            let source = self.of[place as usize];
            let reasons =
                [self.overwriting_writes.get(&place), self.observers.get(&place), Some(&source)];
            for &reason in reasons.into_iter().flatten() {
                // `NONE` and the initial state are out of range, because they are not calls.
                if (reason as usize) < history.calls.len() && known.insert(reason, ()).is_none() {
                    calls.push(reason);
                }
            }
        }
    }
}

/// Finds the write that each call saw. A call of unknown outcome must have happened if another call
/// saw it. After an error, `sources` contains the results so far.
pub(super) fn find_sources(
    history: &RegisterHistory,
    sources: &mut Sources,
    budget: &mut Budget<'_>,
) -> Result<(), NoOrder> {
    budget.spend(2 * history.calls.len() as u64)?;
    let mut writers = vec![Writers::Nobody; history.states];
    // State 0 is the initial state.
    writers[0] = Writers::One(history.initial());
    for (place, call) in (0_u32..).zip(&history.calls) {
        if let Some(state) = call.leaves() {
            let writers = &mut writers[state as usize];
            *writers =
                if *writers == Writers::Nobody { Writers::One(place) } else { Writers::Several };
        }
    }

    sources.writers = writers;
    sources.happened = history.calls.iter().map(RegisterCall::is_answered).collect();
    sources.of = vec![NONE; history.calls.len()];

    let mut finder = SourceFinder { history, sources, candidates: None };
    // Writes of unknown outcome that turned out to have happened. A cas among them needs a source
    // too.
    let mut newly_seen: Vec<u32> = Vec::new();
    for place in 0..history.calls.len() as u32 {
        if history.calls[place as usize].is_answered() {
            finder.find(place, &mut newly_seen, budget)?;
        }
        while let Some(place) = newly_seen.pop() {
            finder.find(place, &mut newly_seen, budget)?;
        }
    }
    sources.candidates = finder.candidates;
    Ok(())
}

struct SourceFinder<'a> {
    history: &'a RegisterHistory,
    sources: &'a mut Sources,
    candidates: Option<Candidates>,
}

impl SourceFinder<'_> {
    /// Records the write whose state this call saw. If the outcome of that write was unknown, the
    /// write is now known to have happened and is added to `seen`.
    fn find(
        &mut self,
        place: u32,
        seen: &mut Vec<u32>,
        budget: &mut Budget<'_>,
    ) -> Result<(), NoOrder> {
        let Some(state) = self.history.calls[place as usize].needs() else { return Ok(()) };
        let source = match self.sources.writers[state as usize] {
            Writers::Nobody => return Err(NoOrder::Illegal(vec![place])),
            Writers::One(writer) => writer,
            Writers::Several => {
                if self.candidates.is_none() {
                    self.candidates = Some(Candidates::new(self.history, self.sources, budget)?);
                }
                let Some(candidates) = &self.candidates else { return Ok(()) };
                if let Some(write) = candidates.overwriting_write(self.history, place) {
                    self.sources.overwriting_writes.insert(place, write);
                }
                match candidates.only_visible_write(self.history, place, state, budget)? {
                    Some(writer) => writer,
                    None if self.sources.policy == AmbiguityPolicy::Decline => {
                        return Err(NoOrder::Declined(SEVERAL_SOURCES));
                    }
                    None => {
                        self.sources.unclear.push(place);
                        return Ok(());
                    }
                }
            }
        };

        self.sources.of[place as usize] = source;
        // The initial state has no entry in `happened`.
        if let Some(happened) = self.sources.happened.get_mut(source as usize)
            && !*happened
        {
            *happened = true;
            self.sources.observers.insert(source, place);
            seen.push(source);
        }
        Ok(())
    }
}

/// Finds which writes a call can have seen, if several writes leave the state that the call needs.
pub(super) struct Candidates {
    /// For each state with several writers, those writes sorted by start, each with the running
    /// maximum of their ends.
    lists: Vec<Vec<(u32, u64)>>,
    /// The completed writes, sorted by end.
    ends: Vec<WriteEnd>,
}

/// The end of a write, with the write that started last among those that have ended so far.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct WriteEnd {
    end: u64,
    latest_start: u64,
    latest_write: u32,
}

/// Returns when a write started. The initial state counts as a write before all calls.
fn start_of(history: &RegisterHistory, writer: u32) -> u64 {
    history.calls.get(writer as usize).map_or(BEFORE, |call| call.start)
}

/// Returns when a write ended. The initial state counts as a write before all calls.
fn end_of(history: &RegisterHistory, writer: u32) -> u64 {
    history.calls.get(writer as usize).map_or(BEFORE, |call| call.end)
}

impl Candidates {
    /// Indexes the writes in two ways: by state, for the states that several writes leave, and by
    /// end.
    fn new(
        history: &RegisterHistory,
        sources: &Sources,
        budget: &mut Budget<'_>,
    ) -> Result<Self, NoOrder> {
        budget.spend(4 * history.calls.len() as u64)?;
        let mut lists: Vec<Vec<(u32, u64)>> = vec![Vec::new(); history.states];
        // State 0 is the initial state, which counts as a write before all calls.
        if sources.writers[0] == Writers::Several {
            lists[0].push((history.initial(), BEFORE));
        }

        let mut ends = Vec::new();
        for (place, call) in (0_u32..).zip(&history.calls) {
            let Some(state) = call.leaves() else { continue };
            if sources.writers[state as usize] == Writers::Several {
                let list = &mut lists[state as usize];
                let latest_end = list.last().map_or(BEFORE, |(_, latest_end)| *latest_end);
                list.push((place, latest_end.max(call.end)));
            }
            if call.is_answered() {
                ends.push(WriteEnd {
                    end: call.end,
                    latest_start: call.start,
                    latest_write: place,
                });
            }
        }

        // Each entry gets the write that started last among those that had ended by then.
        ends.sort_unstable();
        for place in 1..ends.len() {
            let previous = ends[place - 1];
            if ends[place].latest_start < previous.latest_start {
                ends[place] = WriteEnd { end: ends[place].end, ..previous };
            }
        }
        Ok(Self { lists, ends })
    }

    /// Returns the last write that certainly took effect before a call. Of all writes that ended
    /// before the call started, this is the one with the latest start.
    fn overwriting_write(&self, history: &RegisterHistory, place: u32) -> Option<u32> {
        let start = history.calls[place as usize].start;
        let before = self.ends.partition_point(|write| write.end < start);
        before.checked_sub(1).map(|last| self.ends[last].latest_write)
    }

    /// Returns a time such that every write that ended earlier was overwritten before the call at
    /// `place` started.
    fn overwritten_before(&self, history: &RegisterHistory, place: u32) -> u64 {
        self.overwriting_write(history, place).map_or(BEFORE, |write| start_of(history, write))
    }

    /// Returns the writes that the call at `place` can have seen, latest start first.
    pub(super) fn visible_writes<'a>(
        &'a self,
        history: &'a RegisterHistory,
        place: u32,
    ) -> impl Iterator<Item = u32> + 'a {
        let call = &history.calls[place as usize];
        let overwritten_before = self.overwritten_before(history, place);
        let list = call.needs().map_or(&[][..], |state| &self.lists[state as usize]);
        let began = list.partition_point(|(writer, _)| start_of(history, *writer) <= call.end);
        let is_visible =
            move |writer: &u32| *writer != place && end_of(history, *writer) >= overwritten_before;
        // `latest_end` covers all earlier writes too, so the scan stops once it is too early.
        list[..began]
            .iter()
            .rev()
            .take_while(move |(_, latest_end)| *latest_end >= overwritten_before)
            .map(|(writer, _)| *writer)
            .filter(is_visible)
    }

    /// Returns the only write that the call at `place` can have seen, or `None` if there are
    /// several. Fails if there is none.
    fn only_visible_write(
        &self,
        history: &RegisterHistory,
        place: u32,
        state: StateId,
        budget: &mut Budget<'_>,
    ) -> Result<Option<u32>, NoOrder> {
        let call = &history.calls[place as usize];
        let overwritten_before = self.overwritten_before(history, place);
        let list = &self.lists[state as usize];
        // A binary search skips the writes that started after the call ended: there may be many.
        let began = list.partition_point(|(writer, _)| start_of(history, *writer) <= call.end);

        let mut only = None;
        for &(writer, latest) in list[..began].iter().rev() {
            budget.spend(1)?;
            // No earlier write ended late enough to be seen.
            if latest < overwritten_before {
                break;
            }
            if end_of(history, writer) < overwritten_before || writer == place {
                continue;
            }
            if only.is_some() {
                return Ok(None);
            }
            only = Some(writer);
        }

        debug_assert!(call.end == NEVER || call.end >= call.start);
        if only.is_none() {
            return Err(NoOrder::Illegal(vec![place]));
        }
        Ok(only)
    }
}
