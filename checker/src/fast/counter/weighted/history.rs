//! The adds and reads of a counter history in which the adds have different amounts.

/// The end of an add of unknown outcome.
pub(in super::super) const UNENDED: u32 = u32::MAX;

/// An add. Its end is [`UNENDED`] if the outcome is unknown.
#[derive(Clone, Copy, Debug)]
pub(in super::super) struct Add {
    pub(in super::super) place: u32,
    pub(in super::super) start: u32,
    pub(in super::super) end: u32,
    pub(in super::super) amount: i64,
}

/// A completed read.
#[derive(Clone, Copy, Debug)]
pub(in super::super) struct Read {
    pub(in super::super) place: u32,
    pub(in super::super) start: u32,
    pub(in super::super) end: u32,
    /// The value that was read, minus the initial value.
    pub(in super::super) value: i64,
}

/// The adds and reads, each sorted by start. A time is its rank among all distinct times of the
/// history, so the difference between two times measures how many events lie between them.
#[derive(Debug, Default)]
pub(in super::super) struct History {
    pub(in super::super) adds: Vec<Add>,
    pub(in super::super) reads: Vec<Read>,
}

/// An add or a read.
#[derive(Clone, Copy)]
enum CounterCall<'a> {
    Add(&'a Add),
    Read(&'a Read),
}

impl CounterCall<'_> {
    fn start(self) -> u32 {
        match self {
            Self::Add(add) => add.start,
            Self::Read(read) => read.start,
        }
    }

    fn end(self) -> u32 {
        match self {
            Self::Add(add) => add.end,
            Self::Read(read) => read.end,
        }
    }
}

impl History {
    /// Negates all amounts and values, which does not change the verdict.
    pub(super) fn negate(&mut self) {
        for add in &mut self.adds {
            add.amount = -add.amount;
        }
        for read in &mut self.reads {
            read.value = -read.value;
        }
    }

    /// Returns whether an order of call indices contains every completed call once, respects real
    /// time, and explains the value of every read.
    pub(super) fn is_legal(&self, order: &[u32]) -> bool {
        // The replay takes each call out, so a call that occurs twice is not found again.
        let mut unplaced = self.calls_by_index();
        let mut sum = 0;
        let mut latest_start = 0;
        for place in order {
            let Some(call) = unplaced[*place as usize].take() else { return false };
            if call.end() < latest_start {
                return false;
            }
            latest_start = latest_start.max(call.start());
            match call {
                CounterCall::Add(add) => sum += add.amount,
                CounterCall::Read(read) if read.value != sum => return false,
                CounterCall::Read(_) => {}
            }
        }
        unplaced.iter().flatten().all(|call| call.end() == UNENDED)
    }

    /// Returns the adds and the completed reads, each at the index of its call.
    fn calls_by_index(&self) -> Vec<Option<CounterCall<'_>>> {
        let places =
            self.adds.iter().map(|add| add.place).chain(self.reads.iter().map(|read| read.place));
        let mut calls = vec![None; places.max().map_or(0, |place| place as usize + 1)];
        for add in &self.adds {
            calls[add.place as usize] = Some(CounterCall::Add(add));
        }
        for read in &self.reads {
            calls[read.place as usize] = Some(CounterCall::Read(read));
        }
        calls
    }
}
