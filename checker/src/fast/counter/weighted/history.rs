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
        let places =
            self.adds.iter().map(|add| add.place).chain(self.reads.iter().map(|read| read.place));
        // By call index: start, end, amount added, and value read. The replay takes each call out,
        // so a call that occurs twice is not found again.
        let mut unplaced = vec![None; places.max().map_or(0, |place| place as usize + 1)];
        for add in &self.adds {
            unplaced[add.place as usize] = Some((add.start, add.end, add.amount, None));
        }
        for read in &self.reads {
            unplaced[read.place as usize] = Some((read.start, read.end, 0, Some(read.value)));
        }
        let mut sum = 0;
        let mut latest_start = 0;
        for place in order {
            let Some((start, end, amount, value_read)) = unplaced[*place as usize].take() else {
                return false;
            };
            if end < latest_start || value_read.is_some_and(|value_read| value_read != sum) {
                return false;
            }
            latest_start = latest_start.max(start);
            sum += amount;
        }
        unplaced.iter().flatten().all(|(_, end, ..)| *end == UNENDED)
    }
}
