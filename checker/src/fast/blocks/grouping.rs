//! Groups calls into blocks. No other write may come between the calls of a block. Checks that each
//! block is legal on its own, and computes its real-time constraints.

use super::NoOrder;
use super::history::{BEFORE, NEVER, RegisterCall, RegisterHistory};
use super::sources::Sources;
use crate::budget::Budget;
use crate::fast::zones::Zone;
use crate::problem::NONE;

/// The earliest end and the latest start in a set of calls, each with the index of its call.
#[derive(Clone, Copy, Debug)]
pub(super) struct TimeBounds {
    pub(super) first_end: (u64, u32),
    pub(super) last_start: (u64, u32),
}

impl TimeBounds {
    const NOTHING: Self = Self { first_end: (NEVER, NONE), last_start: (BEFORE, NONE) };

    pub(super) fn add(&mut self, place: u32, call: &RegisterCall) {
        if call.end < self.first_end.0 {
            self.first_end = (call.end, place);
        }
        if call.start > self.last_start.0 {
            self.last_start = (call.start, place);
        }
    }

    fn join(&mut self, other: Self) {
        self.first_end = self.first_end.min(other.first_end);
        self.last_start = self.last_start.max(other.last_start);
    }
}

/// The two calls of a [`TimeBounds`], without their times. This saves memory, because one is stored
/// for every call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BoundingCalls {
    first_end: u32,
    last_start: u32,
}

impl BoundingCalls {
    const NOTHING: Self = Self { first_end: NONE, last_start: NONE };

    fn of(bounds: TimeBounds) -> Self {
        Self { first_end: bounds.first_end.1, last_start: bounds.last_start.1 }
    }

    fn add(&mut self, place: u32, history: &RegisterHistory) {
        let mut bounds = self.bounds(history);
        bounds.add(place, &history.calls[place as usize]);
        *self = Self::of(bounds);
    }

    /// Looks up the times of the two calls. If `first_end` is missing, its time is [`NEVER`]. If
    /// `last_start` is missing, its time is [`BEFORE`].
    pub(super) fn bounds(self, history: &RegisterHistory) -> TimeBounds {
        let call = |place: u32| history.calls.get(place as usize);
        TimeBounds {
            first_end: (call(self.first_end).map_or(NEVER, |call| call.end), self.first_end),
            last_start: (call(self.last_start).map_or(BEFORE, |call| call.start), self.last_start),
        }
    }
}

/// All blocks. A block is a write, the reads that saw it, the cas that replaced its value, the
/// reads that saw that cas, and so on.
pub(super) struct Blocks {
    /// For each write, the cas that replaced its value. The last entry is for the initial state.
    pub(super) replaced_by: Vec<u32>,
    /// For each write, its first reader to end and its last reader to start.
    pub(super) readers: Vec<BoundingCalls>,
    /// The first write of each block.
    pub(super) heads: Vec<u32>,
    /// For each block, the earliest end and the latest start of its calls.
    pub(super) zones: Vec<Zone>,
    bounding_calls: Vec<BoundingCalls>,
}

impl Blocks {
    /// Groups the calls into blocks. Fails if a block is illegal on its own, or if cas calls form a
    /// cycle.
    pub(super) fn new(
        history: &RegisterHistory,
        sources: &Sources,
        budget: &mut Budget<'_>,
    ) -> Result<Self, NoOrder> {
        let count = history.calls.len() + 1;
        // Each block begins with a write or with the initial state.
        let most_blocks = history.mutators + 1;
        budget.spend(2 * count as u64)?;
        let mut blocks = Self {
            replaced_by: vec![NONE; count],
            readers: vec![BoundingCalls::NOTHING; count],
            heads: Vec::with_capacity(most_blocks),
            zones: Vec::with_capacity(most_blocks),
            bounding_calls: Vec::with_capacity(most_blocks),
        };
        let mut cas_left = blocks.assign_to_sources(history, sources)?;

        let initial = history.initial() as usize;
        let is_initial_seen = blocks.readers[initial] != BoundingCalls::NOTHING
            || blocks.replaced_by[initial] != NONE;
        if is_initial_seen {
            blocks.build_block(history, history.initial(), &mut cas_left)?;
        }

        for (place, call) in (0_u32..).zip(&history.calls) {
            // A write that replaces no particular value begins a block. A cas joins the block of its source.
            let starts_block = sources.happened[place as usize]
                && call.leaves().is_some()
                && sources.of[place as usize] == NONE;
            if starts_block {
                blocks.build_block(history, place, &mut cas_left)?;
            }
        }

        // A cas that no block has reached descends from no write, so its sources form a cycle.
        match cas_left {
            0 => Ok(blocks),
            _ => Err(NoOrder::Illegal(blocks.find_cas_cycle(history, sources))),
        }
    }

    /// Assigns each read and each cas to the write that it saw. Returns the number of cas calls.
    /// Fails if two cas calls replaced the same write.
    fn assign_to_sources(
        &mut self,
        history: &RegisterHistory,
        sources: &Sources,
    ) -> Result<usize, NoOrder> {
        let mut cas_count = 0;
        for (place, call) in (0_u32..).zip(&history.calls) {
            let source = sources.of[place as usize];
            if source == NONE || !sources.happened[place as usize] {
                continue;
            }
            if call.leaves().is_none() {
                self.readers[source as usize].add(place, history);
                continue;
            }
            cas_count += 1;
            let earlier_cas = std::mem::replace(&mut self.replaced_by[source as usize], place);
            if earlier_cas != NONE {
                return Err(NoOrder::Illegal(with_source(source, &[earlier_cas, place], history)));
            }
        }
        Ok(cas_count)
    }

    /// Builds the block that begins with the write `head`. Fails if the order of its calls
    /// contradicts real time.
    ///
    /// A block is a sequence of layers: the write, its readers, the cas that replaced its state,
    /// the readers of that cas, and so on. `cas_left` counts the cas calls that are in no block
    /// yet.
    fn build_block(
        &mut self,
        history: &RegisterHistory,
        head: u32,
        cas_left: &mut usize,
    ) -> Result<(), NoOrder> {
        let mut bounds = TimeBounds::NOTHING;
        // The latest start in the layers so far, and the call that started then.
        let mut latest = (BEFORE, NONE);
        let mut source = head;
        loop {
            let mut own = TimeBounds::NOTHING;
            match history.calls.get(source as usize) {
                Some(call) => own.add(source, call),
                // The source is the initial state, which ended before everything else.
                None => own.first_end = (BEFORE, NONE),
            }

            for layer in [own, self.readers[source as usize].bounds(history)] {
                let (first_end, ended_call) = layer.first_end;
                let (latest_start, started_call) = latest;
                // A call of this layer ended before a call of an earlier layer started, so the
                // history is illegal.
                if first_end < latest_start {
                    let both = [ended_call, started_call];
                    return Err(NoOrder::Illegal(with_source(source, &both, history)));
                }
                latest = latest.max(layer.last_start);
                bounds.join(layer);
            }

            match self.replaced_by[source as usize] {
                NONE => break,
                cas => source = cas,
            }
            *cas_left -= 1;
        }

        self.heads.push(head);
        self.bounding_calls.push(BoundingCalls::of(bounds));
        self.zones.push(Zone { first_end: bounds.first_end.0, last_start: bounds.last_start.0 });
        Ok(())
    }

    /// Returns, for each call and for the initial state, whether it is a write or cas of a block.
    fn writes_in_blocks(&self, history: &RegisterHistory) -> Vec<bool> {
        let mut reached = vec![false; history.calls.len() + 1];
        for &head in &self.heads {
            let mut source = head;
            while source != NONE {
                reached[source as usize] = true;
                source = self.replaced_by[source as usize];
            }
        }
        reached
    }

    /// Returns a cycle of cas calls: each expects the value that the next cas writes. No block
    /// reaches such calls, because none of them follows a plain write.
    fn find_cas_cycle(&self, history: &RegisterHistory, sources: &Sources) -> Vec<u32> {
        let mut reached = self.writes_in_blocks(history);
        let is_cas_outside_blocks = |place: &u32| {
            sources.of[*place as usize] != NONE
                && sources.happened[*place as usize]
                && history.calls[*place as usize].leaves().is_some()
                && !reached[*place as usize]
        };
        let first = (0..history.calls.len() as u32).find(is_cas_outside_blocks);
        // Follow the sources backwards until a call repeats.
        let mut cycle: Vec<u32> = Vec::new();
        let mut place = first.unwrap_or(NONE);
        while place != NONE && !reached[place as usize] {
            reached[place as usize] = true;
            cycle.push(place);
            place = sources.of[place as usize];
        }
        cycle
    }

    /// Returns the calls that prove a conflict between two blocks: each block must precede the
    /// other.
    pub(super) fn conflict(&self, a: u32, b: u32) -> NoOrder {
        let bounds = [a, b].map(|block| self.bounding_calls[block as usize]);
        let calls = bounds.iter().flat_map(|of_block| [of_block.first_end, of_block.last_start]);
        let heads = [a, b].map(|block| self.heads[block as usize]);
        let real = |place: &u32| *place != NONE && (*place as usize) < self.replaced_by.len() - 1;
        NoOrder::Illegal(calls.chain(heads).filter(real).collect())
    }
}

/// Returns these calls together with the write that they saw, unless they saw the initial state.
pub(super) fn with_source(source: u32, calls: &[u32], history: &RegisterHistory) -> Vec<u32> {
    let is_call = |place: &u32| (*place as usize) < history.calls.len();
    calls.iter().copied().chain([source]).filter(is_call).collect()
}
