//! Places the writes and appends that no read shows.

use super::epochs::Epochs;
use super::timeline::{NOTHING, join};
use crate::fast::zones::Zone;
use crate::problem::NONE;

impl Epochs<'_> {
    /// Finds a place for a write or an append that no read shows: as an epoch of its own, or in
    /// another epoch, where it replaces a call with the same text.
    pub(super) fn hide(&mut self, change: u32) {
        let is_used = self.of[change as usize] != NONE || self.is_shown(change);
        if is_used || self.timeline.contains(change) {
            return;
        }
        let span = self.changes.span(change);
        let rivals = self.timeline.conflicts(span, change);
        let weight: u64 = rivals.map(|rival| self.weight_of_epoch(rival)).sum();
        // An epoch of its own would displace other calls, so look for a cheaper replacement first.
        if weight > 0 {
            self.weights[change as usize] += 1;
            if let Some(other) = self.replaceable(change, weight) {
                self.replace(other, change);
                return;
            }
        }
        self.place(change, span);
    }

    /// Replaces `other` with `change` in the epoch of `other`.
    fn replace(&mut self, other: u32, change: u32) {
        if let Some((epoch, position)) = self.position(other) {
            self.steps[epoch as usize][position].change = change;
            self.of[change as usize] = epoch;
            self.of[other as usize] = NONE;
            self.update(epoch);
        } else {
            // Both are writes, which identify their epochs, so the two exchange their steps.
            self.timeline.remove(other);
            self.steps.swap(other as usize, change as usize);
            for epoch in [other, change] {
                self.steps[epoch as usize][0].change = epoch;
                for step in &self.steps[epoch as usize][1..] {
                    self.of[step.change as usize] = epoch;
                }
            }
            self.update(change);
        }
        self.update(other);
    }

    /// Returns a write or an append that `change` could replace in its epoch. The reads that the
    /// replacement displaces must weigh less than `weight` in total. Prefers the call that
    /// displaces the least weight.
    fn replaceable(&self, change: u32, weight: u64) -> Option<u32> {
        let Zone { first_end, last_start } = self.changes.span(change);
        let mut best = None;
        let mut least_displaced = weight;
        for other in self.changes.alike(change, last_start, first_end) {
            let epoch = self.position(other).map_or(other, |(epoch, _)| epoch);
            if other == change || !self.is_shown(epoch) {
                continue;
            }

            let Some(zone) = self.zone_with(epoch, other, change) else { continue };
            let rivals = self.timeline.conflicts(zone, epoch).filter(|rival| *rival != change);
            let mut displaced: u64 = rivals.map(|rival| self.weight_of_epoch(rival)).sum();

            // An answered call that is replaced needs a place of its own. If it has none, it counts
            // double, as in `weight_of_epoch`.
            if self.changes.is_answered(other) {
                let span = self.changes.span(other);
                let conflicts_with_epoch =
                    zone.first_end < span.last_start && span.first_end < zone.last_start;
                if conflicts_with_epoch || self.timeline.conflicts(span, epoch).next().is_some() {
                    displaced += 2 * self.weight(other);
                }
            }

            if displaced < least_displaced {
                least_displaced = displaced;
                best = Some(other);
            }
        }
        best
    }

    /// Returns the time constraints of an epoch with `other` replaced by `change`. `None` if the
    /// steps would contradict real time.
    fn zone_with(&self, epoch: u32, other: u32, change: u32) -> Option<Zone> {
        let mut zone = NOTHING;
        for step in &self.steps[epoch as usize] {
            let call = if step.change == other { change } else { step.change };
            for span in [self.changes.span(call), step.span] {
                if span.first_end < zone.last_start {
                    return None;
                }
                zone = join(zone, span);
            }
        }
        Some(zone)
    }
}
