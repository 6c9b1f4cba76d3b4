//! Looks for a legal order by extending partial solutions. The starts and ends of the calls are
//! processed in order.

use super::places::{BEYOND, Places};
use super::{Append, Read};
use crate::budget::{Budget, Halt};
use std::cmp::Reverse;

/// A bit set of appends that are open at the same time. The slot of an append is its bit index.
type Slots = [u64; 4];
/// The maximum number of appends that may be open at the same time.
const MOST_OPEN: u32 = 64 * 4;
/// The cost of each append in a partial solution. An append that could still go to many other
/// positions costs more, by up to [`COST_OF_UNKNOWN`].
const COST: u64 = 8;
/// The extra cost of using an append of unknown outcome.
const COST_OF_UNKNOWN: u64 = 100;
/// Approximate bytes of a partial solution and its steps.
const BYTES: u64 = 160;

/// A legal order of some of the appends.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Partial {
    /// The length of the string, or [`BEYOND`] if it is longer than any read.
    length: u32,
    /// The open appends that are in this order.
    used: Slots,
    /// For each text, the number of appends of unknown outcome that are in this order.
    unknown: Vec<u16>,
    /// The cost of the appends in this order. A low cost leaves many choices for later.
    cost: u64,
    /// The last append, as an index into [`Sweep::steps`].
    last: u32,
}

/// The starts and ends of calls. At equal times, starts come first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    AppendStarts(u32),
    ReadStarts(u32),
    AppendEnds(u32),
    ReadEnds(u32),
}

/// An open append whose outcome is known.
#[derive(Clone, Copy)]
struct Open {
    append: u32,
    slot: u32,
    end: u64,
}

pub(super) struct Sweep<'a> {
    places: &'a Places,
    appends: &'a [Append],
    reads: &'a [Read<'a>],
    width: usize,
    partials: Vec<Partial>,
    /// The partial solutions as linked lists: each step is an append and the index of the previous
    /// step.
    steps: Vec<(u32, u32)>,
    /// For each text, the open appends, sorted by end.
    open: Vec<Vec<Open>>,
    /// For each text, the started appends of unknown outcome.
    unknown: Vec<Vec<u32>>,
    /// For each open append, the last position in the string at which it can begin, and its slot.
    /// Ascending.
    deadlines: Vec<(u32, u32)>,
    free: Vec<u32>,
    slots: Vec<u32>,
}

fn has(slots: &Slots, slot: u32) -> bool {
    slots[slot as usize / 64] >> (slot % 64) & 1 == 1
}

impl<'a> Sweep<'a> {
    /// Begins with one empty partial solution. `width` limits how many are kept. Step 0 is a
    /// placeholder at which every chain of steps ends.
    pub(super) fn new(
        places: &'a Places,
        appends: &'a [Append],
        reads: &'a [Read<'a>],
        width: usize,
    ) -> Self {
        let texts = appends.iter().map(|append| append.text as usize + 1).max().unwrap_or(0);
        let nothing =
            Partial { length: 0, used: [0; 4], unknown: vec![0; texts], cost: 0, last: 0 };
        Self {
            places,
            appends,
            reads,
            width,
            partials: vec![nothing],
            steps: vec![(0, 0)],
            open: vec![Vec::new(); texts],
            unknown: vec![Vec::new(); texts],
            deadlines: Vec::new(),
            free: (0..MOST_OPEN).rev().collect(),
            slots: vec![0; appends.len()],
        }
    }

    /// Returns the starts and ends of all calls with their times, in order.
    fn events(&self) -> Vec<(u64, Event)> {
        let mut events: Vec<(u64, Event)> = Vec::new();
        for (place, Append { span, .. }) in (0..).zip(self.appends) {
            events.push((span.start, Event::AppendStarts(place)));
            events.extend(span.answered.then_some((span.end, Event::AppendEnds(place))));
        }
        for (place, Read { span, .. }) in (0..).zip(self.reads) {
            events.push((span.start, Event::ReadStarts(place)));
            events.push((span.end, Event::ReadEnds(place)));
        }
        events.sort_unstable();
        events
    }

    /// Returns a legal order of the calls, if one was found.
    pub(super) fn run(mut self, budget: &mut Budget<'_>) -> Result<Option<Vec<u32>>, Halt> {
        for (time, event) in self.events() {
            budget.spend(1 + self.partials.len() as u64)?;
            let bytes_per_partial = BYTES + 2 * self.unknown.len() as u64;
            budget.hold(
                bytes_per_partial * self.partials.len() as u64 + 8 * self.steps.len() as u64,
            )?;

            match event {
                Event::AppendStarts(append) => {
                    let has_slot = self.start(append);
                    if !has_slot {
                        return Ok(None);
                    }
                }
                Event::ReadStarts(read) => {
                    let length = self.reads[read as usize].string.len() as u32;
                    // The string only grows, so this read rules out the solutions that are already longer.
                    self.partials.retain(|partial| partial.length <= length);
                }
                Event::ReadEnds(read) => {
                    let length = self.reads[read as usize].string.len() as u32;
                    self.advance(length, None, budget)?;
                }
                Event::AppendEnds(append) => {
                    self.advance(self.places.most_after(time), Some(append), budget)?;
                    self.end(append);
                }
            }

            if self.partials.is_empty() {
                return Ok(None);
            }
        }
        Ok(self.partials.first().map(|partial| self.order(partial.last)))
    }

    /// Processes the start of an append. Returns false if too many appends are open.
    fn start(&mut self, place: u32) -> bool {
        let Append { span, text } = self.appends[place as usize];
        if !span.answered {
            self.unknown[text as usize].push(place);
            return true;
        }
        // The slot is the append's bit in the `used` set of each partial solution.
        let Some(slot) = self.free.pop() else { return false };
        self.slots[place as usize] = slot;
        let open = &mut self.open[text as usize];
        let at = open.partition_point(|other| other.end <= span.end);
        open.insert(at, Open { append: place, slot, end: span.end });
        // A deadline is the last position in the string at which the append can begin.
        let deadline = (self.places.last[place as usize], slot);
        let at = self.deadlines.partition_point(|other| *other < deadline);
        self.deadlines.insert(at, deadline);
        true
    }

    /// Processes the end of an append, and frees its slot.
    fn end(&mut self, place: u32) {
        let slot = self.slots[place as usize];
        self.open[self.appends[place as usize].text as usize].retain(|open| open.slot != slot);
        self.deadlines.retain(|(_, other)| *other != slot);
        self.free.push(slot);
        for partial in &mut self.partials {
            partial.used[slot as usize / 64] &= !(1 << (slot % 64));
        }
    }

    /// Extends all partial solutions until they contain `append`. If `append` is `None`, extends
    /// them until the string is `length` bytes long.
    ///
    /// A solution that grows beyond `length` bytes without containing `append` is dropped.
    fn advance(
        &mut self,
        length: u32,
        append: Option<u32>,
        budget: &mut Budget<'_>,
    ) -> Result<(), Halt> {
        let slot = append.map(|append| self.slots[append as usize]);
        let is_done = |partial: &Partial| match slot {
            Some(slot) => has(&partial.used, slot),
            None => partial.length >= length,
        };
        let (mut done, mut unfinished): (Vec<Partial>, Vec<Partial>) =
            std::mem::take(&mut self.partials).into_iter().partition(is_done);

        // Extend the shortest partial solutions first, so that `keep_best` sees all solutions of
        // one length together.
        while let Some(shortest) = unfinished.iter().map(|partial| partial.length).min() {
            let (mut batch, later) =
                unfinished.into_iter().partition(|partial| partial.length == shortest);
            unfinished = later;
            keep_best(&mut batch, self.width);
            for partial in batch {
                budget.spend(1 + self.deadlines.len() as u64 / 8)?;
                for next in self.longer(&partial, append) {
                    match is_done(&next) {
                        true => done.push(next),
                        false if next.length <= length => unfinished.push(next),
                        false => {}
                    }
                }
            }
        }

        keep_best(&mut done, self.width);
        self.partials = done;
        Ok(())
    }

    /// Returns all partial solutions that extend this one by one append. The `ending` append may
    /// also go past the end of the longest read.
    fn longer(&mut self, partial: &Partial, ending: Option<u32>) -> Vec<Partial> {
        if partial.length >= self.places.length {
            let beyond = ending.filter(|append| self.places.last[*append as usize] == BEYOND);
            return beyond.map(|append| self.then(partial, append, BEYOND)).into_iter().collect();
        }
        let places = self.places;
        let texts = &places.texts[partial.length as usize];
        texts.iter().filter_map(|(text, length)| self.with(partial, *text, *length)).collect()
    }

    /// Extends a partial solution by an append of this text. Returns `None` if no append of this
    /// text is available, or if another append would then fit nowhere.
    fn with(&mut self, partial: &Partial, text: u32, length: u32) -> Option<Partial> {
        let mut open = self.open[text as usize].iter();
        let new_length = partial.length + length;
        // Use the open append that ends first, or else the next one of unknown outcome.
        let extended = match open.find(|open| !has(&partial.used, open.slot)).copied() {
            Some(Open { append, .. }) => {
                let mut extended = self.then(partial, append, new_length);
                // An append costs more the more places remain at which it could be used instead.
                let last = self.places.last[append as usize];
                let places_left = self.places.between(text, partial.length, last);
                extended.cost += COST + u64::from(places_left).min(COST_OF_UNKNOWN);
                extended
            }
            None => {
                let used = partial.unknown[text as usize];
                let append = *self.unknown[text as usize].get(used as usize)?;
                let mut extended = self.then(partial, append, new_length);
                extended.unknown[text as usize] += 1;
                extended.cost += COST + COST_OF_UNKNOWN;
                extended
            }
        };

        // Every open append whose last possible place has been passed must be in use.
        let mut passed = self.deadlines.iter().take_while(|(last, _)| *last < new_length);
        passed.all(|(_, slot)| has(&extended.used, *slot)).then_some(extended)
    }

    /// Returns a copy of `partial` with `append` as its last step, and a string of `length` bytes.
    fn then(&mut self, partial: &Partial, append: u32, length: u32) -> Partial {
        self.steps.push((append, partial.last));
        let mut then = Partial { length, last: self.steps.len() as u32 - 1, ..partial.clone() };
        if self.appends[append as usize].span.answered {
            let slot = self.slots[append as usize];
            then.used[slot as usize / 64] |= 1 << (slot % 64);
        }
        then
    }

    /// Returns the order that ends with this step: its appends, and each read after the appends
    /// that it shows.
    fn order(&self, mut step: u32) -> Vec<u32> {
        let mut appends = Vec::new();
        while step > 0 {
            let (append, before) = self.steps[step as usize];
            appends.push(append);
            step = before;
        }
        let mut reads: Vec<&Read<'_>> = self.reads.iter().collect();
        reads.sort_unstable_by_key(|read| Reverse((read.string.len(), read.span.start)));
        let mut order = Vec::with_capacity(appends.len() + reads.len());
        let mut length = 0;
        // Both lists are in reverse order, so they are consumed from the end.
        loop {
            while let Some(read) = reads.pop_if(|read| read.string.len() == length) {
                order.push(read.span.call);
            }
            let Some(append) = appends.pop() else { break };
            let Append { span, text } = self.appends[append as usize];
            order.push(span.call);
            length += self.places.length_of(text);
        }
        order
    }
}

/// Deduplicates the partial solutions by their used appends, then keeps the `width` cheapest.
fn keep_best(partials: &mut Vec<Partial>, width: usize) {
    partials.sort_unstable();
    partials.dedup_by(|a, b| a.length == b.length && a.used == b.used && a.unknown == b.unknown);
    if partials.len() > width {
        partials.sort_by_key(|partial| partial.cost);
        partials.truncate(width);
    }
}
