//! The epochs of a string, and the changes that the search makes to them. An epoch is a write with
//! all appends and reads before the next write.

use super::changes::Changes;
use super::explain::Explanation;
use super::timeline::{NOTHING, Timeline, join};
use crate::Call;
use crate::fast::string::texts::Texts;
use crate::fast::zones::Zone;
use crate::problem::NONE;
use crate::sort;
use crate::specs::string::{Op, Ret, Text};

/// A write or an append, with the reads that show the string after it.
pub(super) struct StringChange<'a> {
    pub(super) change: u32,
    pub(super) string: &'a str,
    pub(super) readers: Vec<u32>,
    /// The time constraints of the readers.
    pub(super) span: Zone,
}

impl<'a> StringChange<'a> {
    fn new(change: u32, string: &'a str) -> Self {
        Self { change, string, readers: Vec::new(), span: NOTHING }
    }

    /// Moves the readers to `waiting`, where they wait for a new explanation.
    fn evict_readers(&mut self, waiting: &mut Vec<u32>) {
        waiting.append(&mut self.readers);
        self.span = NOTHING;
    }
}

/// All epochs. An epoch is identified by the index of its first call, or by the index after the
/// last call if it begins with the initial state.
pub(super) struct Epochs<'a> {
    pub(super) changes: Changes<'a>,
    /// For each call, the string that it read, wrote or appended.
    pub(super) strings: Vec<&'a str>,
    /// For each write, the steps of its epoch. Empty for other calls.
    pub(super) steps: Vec<Vec<StringChange<'a>>>,
    /// For each append that a read shows, the epoch that it belongs to.
    pub(super) of: Vec<u32>,
    pub(super) timeline: Timeline,
    is_read: Vec<bool>,
    pub(super) weights: Vec<u64>,
    /// The calls that still have to be added to an epoch.
    waiting: Vec<u32>,
}

impl<'a> Epochs<'a> {
    /// Puts each write and each append into an epoch of its own. No read belongs to an epoch yet.
    pub(super) fn new(calls: &'a [Call<Text>], texts: &'a Texts<'a>) -> Self {
        let string = |call: &'a Call<Text>| match (&call.op, &call.answer) {
            (Op::Write(text) | Op::Append(text), _) => text.as_str(),
            (Op::Read, Some(answer)) => match &answer.ret {
                Ret::Value(string) => string,
                Ret::Done => "",
            },
            (Op::Read, None) => "",
        };

        // The extra entry is the initial state, which acts as a write of the empty string.
        let count = calls.len() + 1;
        let mut epochs = Self {
            changes: Changes::new(calls, texts),
            strings: calls.iter().map(string).chain([""]).collect(),
            steps: (0..count).map(|_| Vec::new()).collect(),
            of: vec![NONE; count],
            timeline: Timeline::new(count),
            is_read: calls.iter().map(|call| call.op == Op::Read).chain([false]).collect(),
            weights: vec![1; count],
            waiting: Vec::new(),
        };

        for place in 0..count {
            match calls.get(place).map(|call| &call.op) {
                Some(Op::Read) => continue,
                Some(Op::Append(_)) => {}
                Some(Op::Write(_)) | None => {
                    let step = StringChange::new(place as u32, epochs.strings[place]);
                    epochs.steps[place].push(step);
                }
            }
            epochs.update(place as u32);
        }

        epochs.waiting = epochs.reads_by_length(calls.len() as u32);
        epochs
    }

    /// Returns the answered reads, shortest first, and at equal lengths latest end first.
    /// `next_waiting` takes them from the end, because long reads have the fewest explanations.
    fn reads_by_length(&self, call_count: u32) -> Vec<u32> {
        let answered = |place: &u32| self.is_read(*place) && self.changes.is_answered(*place);
        let mut reads: Vec<u32> = (0..call_count).filter(answered).collect();
        sort::by_keys(&mut reads, |read| {
            let end = self.changes.span(*read).first_end;
            (self.strings[*read as usize].len() as u64, !end)
        });
        reads
    }

    pub(super) fn is_read(&self, call: u32) -> bool {
        self.is_read[call as usize]
    }

    pub(super) fn weight(&self, call: u32) -> u64 {
        self.weights[call as usize]
    }

    pub(super) fn next_waiting(&mut self) -> Option<u32> {
        self.waiting.pop()
    }

    /// Returns the total weight of the reads that show these steps.
    pub(super) fn weight_of(&self, steps: &[StringChange<'_>]) -> u64 {
        steps.iter().flat_map(|step| &step.readers).map(|read| self.weight(*read)).sum()
    }

    /// Returns the cost of removing this epoch from the timeline: the total weight of its reads.
    pub(super) fn weight_of_epoch(&self, epoch: u32) -> u64 {
        match self.weight_of(&self.steps[epoch as usize]) {
            // A write or an append that no read shows is hard to place elsewhere, so it counts
            // double.
            0 => 2 * self.weight(epoch),
            weight => weight,
        }
    }

    /// Returns the epoch of an append and the append's position in it.
    pub(super) fn position(&self, append: u32) -> Option<(u32, usize)> {
        let epoch = self.of[append as usize];
        let steps = self.steps.get(epoch as usize)?;
        Some((epoch, steps.iter().position(|step| step.change == append)?))
    }

    pub(super) fn is_shown(&self, epoch: u32) -> bool {
        self.steps[epoch as usize].iter().any(|step| !step.readers.is_empty())
    }

    /// Reinserts a changed epoch into the timeline. If the epoch has no reads and conflicts with
    /// another epoch, it goes to `waiting` instead.
    pub(super) fn update(&mut self, epoch: u32) {
        self.timeline.remove(epoch);
        let is_shown = self.is_shown(epoch);
        // An epoch has the index of its first call. That call needs no place of its own if it has
        // joined another epoch, or if it is unanswered and no read shows it.
        let is_in_other_epoch = self.of[epoch as usize] != NONE;
        let must_happen = || is_shown || self.changes.is_answered(epoch);
        if is_in_other_epoch || !must_happen() {
            return;
        }
        let steps = &self.steps[epoch as usize];
        let zone = steps.iter().fold(self.changes.span(epoch), |zone, step| {
            join(join(zone, self.changes.span(step.change)), step.span)
        });
        if !is_shown && self.timeline.conflicts(zone, epoch).next().is_some() {
            self.waiting.push(epoch);
        } else {
            self.place(epoch, zone);
        }
    }

    /// Puts an epoch on the timeline, and evicts the reads of all conflicting epochs.
    pub(super) fn place(&mut self, epoch: u32, zone: Zone) {
        let rivals: Vec<u32> = self.timeline.conflicts(zone, epoch).collect();
        for rival in &rivals {
            self.timeline.remove(*rival);
        }
        self.timeline.insert(epoch, zone);
        for rival in rivals {
            self.cut(rival, 0);
        }
    }

    /// Truncates an epoch to `keep` steps, then removes trailing appends that have no readers. The
    /// write always stays, but its readers are evicted if `keep` is 0.
    fn cut(&mut self, epoch: u32, keep: usize) {
        let steps = &mut self.steps[epoch as usize];
        if keep == 0
            && let Some(first) = steps.first_mut()
        {
            first.evict_readers(&mut self.waiting);
        }
        let mut freed_appends = Vec::new();
        let must_drop_last = |steps: &Vec<StringChange<'_>>| {
            steps.len() > keep || steps.last().is_some_and(|step| step.readers.is_empty())
        };
        while steps.len() > 1 && must_drop_last(steps) {
            let Some(step) = steps.pop() else { break };
            self.waiting.extend(step.readers);
            self.of[step.change as usize] = NONE;
            freed_appends.push(step.change);
        }
        self.update(epoch);
        for append in freed_appends {
            self.update(append);
        }
    }

    /// Adds a read to an epoch, together with the appends that it shows.
    ///
    /// The epoch keeps its first `keep` steps, and the read joins step `at`. The readers of the
    /// dropped steps wait for a new explanation. With `is_cleared`, so do those of the kept steps.
    pub(super) fn adopt(&mut self, read: u32, explanation: Explanation) {
        let Explanation { epoch, keep, is_cleared, appends, at, .. } = explanation;
        // A read that displaces other reads becomes harder to displace in turn.
        self.weights[read as usize] += u64::from(explanation.rank.displaced > 0);

        // Take the appends away from the other epochs that use them.
        for (append, _) in &appends {
            if let Some((other, position)) = self.position(*append)
                && other != epoch
            {
                self.cut(other, position);
            }
        }

        let mut dropped = self.steps[epoch as usize].split_off(keep);
        if is_cleared {
            for step in &mut self.steps[epoch as usize] {
                step.evict_readers(&mut self.waiting);
            }
        }
        for step in &mut dropped {
            step.evict_readers(&mut self.waiting);
            self.of[step.change as usize] = NONE;
        }

        for (append, length) in appends {
            self.of[append as usize] = epoch;
            self.timeline.remove(append);
            let string = &self.strings[read as usize][..length];
            self.steps[epoch as usize].push(StringChange::new(append, string));
        }

        let step = &mut self.steps[epoch as usize][at];
        step.readers.push(read);
        step.span = join(step.span, self.changes.span(read));
        self.update(epoch);
        for step in dropped {
            self.update(step.change);
        }
    }

    /// Returns an order of all calls that respects real time.
    pub(super) fn order(&self) -> Vec<u32> {
        let mut order = Vec::with_capacity(self.strings.len());
        for epoch in self.timeline.order() {
            let steps = &self.steps[epoch as usize];
            // An append that no read shows is an epoch without steps.
            if steps.is_empty() {
                order.push(epoch);
            }
            for step in steps {
                order.push(step.change);
                let first = order.len();
                order.extend(&step.readers);
                order[first..].sort_unstable();
            }
        }
        let initial = self.strings.len() as u32 - 1;
        order.retain(|call| *call != initial);
        order
    }
}
