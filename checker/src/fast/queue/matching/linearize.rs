//! Turns the removals of a successful search into an order of calls.

use super::{MatchSearch, Removal};
use crate::fast::queue::timeline::{NO_CALL, Operations, QueueStep};
use crate::sort;

impl MatchSearch<'_> {
    /// Returns an order of all calls that happened.
    ///
    /// Removals happened at known positions. Enqueues are in the order in which their items came
    /// out. Each enqueue takes effect at the latest of three moments: its start, the moment of the
    /// previous enqueue, and the moment after the queue was last empty.
    pub(super) fn calls(&self, operations: &Operations) -> Vec<u32> {
        const REMOVAL: u8 = 0;
        const PUT: u8 = 1;

        // The sort key: the position, the turn in the trail, then removals before puts.
        let mut order: Vec<((u32, u32, u8), u32)> = Vec::with_capacity(self.steps.len());
        // The `(position, turn)` before which the next enqueue cannot take effect.
        let mut latest = (0, 0);
        let put_in = |put: u32, latest: &mut (u32, u32)| {
            let QueueStep { start, place, .. } = self.steps[put as usize];
            *latest = (start, 0).max(*latest);
            let (position, turn) = *latest;
            ((position, turn, PUT), place)
        };

        let mut unknown = self.unknown_takes.iter();
        for (turn, (at, removal)) in (1..).zip(&self.trail) {
            let taker = match removal {
                Removal::Taken { put, take } => {
                    order.push(put_in(*put, &mut latest));
                    // A drain is a single call. It takes effect where it found the queue empty.
                    let place = self.steps[*take as usize].place;
                    if operations.is_drain(place) {
                        continue;
                    }
                    take
                }
                Removal::TakenByUnknown { put } => {
                    order.push(put_in(*put, &mut latest));
                    let Some(take) = unknown.next() else { continue };
                    take
                }
                Removal::Drained { put } => {
                    order.push(put_in(*put, &mut latest));
                    continue;
                }
                Removal::UnknownDrain { drain: empty } | Removal::FoundEmpty { empty } => {
                    latest = (*at, turn).max(latest);
                    empty
                }
            };
            order.push(((*at, turn, REMOVAL), self.steps[*taker as usize].place));
        }

        // The items that never came out are enqueued last.
        let mut left: Vec<u32> = self.by_end.steps[0].clone();
        left.retain(|put| !self.is_used[*put as usize]);
        sort::by_key(&mut left, |put| self.steps[*put as usize].start.into());
        order.extend(left.into_iter().map(|put| put_in(put, &mut latest)));

        // The sort is stable, so enqueues at the same moment keep their order.
        order.sort_by_key(|(moment, _)| *moment);
        let places = order.into_iter().map(|(_, place)| place);
        places.filter(|place| *place != NO_CALL).collect()
    }
}
