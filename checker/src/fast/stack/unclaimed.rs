//! Assigns the pops of unknown outcome to the items that no pop returned, most urgent item first.

use super::nesting::Nesting;
use super::{Item, NEVER, NO_POP};
use crate::fast::layers::Span;
use crate::sort;
use std::iter::repeat;

/// Gives each push a pop, or `NO_POP` once they are used up. Returns `None` if no assignment meets
/// all deadlines. `others` is the nesting of all other calls.
pub(super) fn assign(mut pushes: Vec<Span>, pops: &[Span], others: Nesting) -> Option<Vec<Item>> {
    let Nesting { stays, mut nulls, .. } = others;
    sort::by_key(&mut pushes, |push| push.start);
    sort::by_key(&mut nulls, |(instant, _)| !instant);

    // A null acts like a stay that began before the history.
    let mut open = OpenStays(Vec::new());
    for (instant, null) in nulls {
        open.enter(instant, null.end);
    }

    let mut stays = stays.iter().peekable();
    let mut urgent = Vec::new();
    for push in pushes {
        while let Some(stay) = stays.next_if(|stay| stay.from < push.start) {
            while open.0.pop_if(|(until, _)| *until <= stay.from).is_some() {}
            open.enter(stay.until, stay.item.pop.end);
        }
        urgent.push((open.deadline(push.end), push));
    }
    // If a null has to wait for a pop, the items that were pushed meanwhile must go too.
    sort::by_keys(&mut urgent, |(deadline, push)| (*deadline, push.end));

    let pops = pops.iter().copied().chain(repeat(NO_POP));
    let pairs = urgent.into_iter().zip(pops);
    pairs
        .map(|((deadline, push), pop)| (pop.start <= deadline).then_some(Item { push, pop }))
        .collect()
}

/// Nested stays, outermost first. Each has its end, and the deadline of an item pushed within it.
struct OpenStays(Vec<(u64, u64)>);

impl OpenStays {
    fn enter(&mut self, until: u64, pop_end: u64) {
        let outer_deadline = self.0.last().map_or(NEVER, |(_, deadline)| *deadline);
        self.0.push((until, pop_end.min(outer_deadline)));
    }

    /// Returns the deadline of the innermost stay that ends after this time.
    fn deadline(&self, time: u64) -> u64 {
        let around = &self.0[..self.0.partition_point(|(until, _)| time < *until)];
        around.last().map_or(NEVER, |(_, deadline)| *deadline)
    }
}
