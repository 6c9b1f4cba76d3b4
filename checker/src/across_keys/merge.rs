//! Merges per-key linearizations into a linearization of the whole history.

use super::Entry;
use crate::Order;
use crate::hash::Table;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// The state of an operation during the merge.
#[derive(Clone, Default)]
struct MergeNode {
    start: u64,
    /// The number of predecessors that have not been taken yet.
    waits_for: u8,
    next_on_key: Option<usize>,
    next_of_process: Option<usize>,
    is_taken: bool,
}

/// Returns whether the orders can be merged into one that respects real time and process order.
///
/// This is a topological sort. An operation can be taken once all its predecessors are: those on
/// its key, in its process, and in real time. Taking an operation never blocks another, so the
/// merge fails only if the given orders contradict each other. Other linearizations of the same
/// keys may still be compatible.
pub(super) fn can_merge(orders: &[Order], entries: &[Entry]) -> bool {
    let place_of: Table<u64, usize> = entries.iter().map(|entry| entry.index).zip(0..).collect();
    let mut nodes = vec![MergeNode::default(); entries.len()];
    let mut ends = Vec::new();
    let mut places = Vec::new();
    // Link each operation to the next one on its key.
    for order in orders {
        let mut before: Option<usize> = None;
        for index in &order.operations {
            let place = place_of[index];
            nodes[place].start = entries[place].span.start;
            ends.extend(entries[place].span.end.map(|end| (end, place)));
            places.push(place);
            if let Some(before) = before.replace(place) {
                nodes[before].next_on_key = Some(place);
                nodes[place].waits_for += 1;
            }
        }
    }
    places.sort_unstable();
    ends.sort_unstable();

    // Link each operation to the next one of its process.
    let mut last_of_process: Table<u64, usize> = Table::default();
    for &place in &places {
        if let Some(before) = last_of_process.insert(entries[place].span.process, place) {
            nodes[before].next_of_process = Some(place);
            nodes[place].waits_for += 1;
        }
    }
    can_take_all(nodes, &places, ends)
}

/// Takes the operations at `places`, always the earliest that waits for no other. Returns whether all could be taken
/// without contradicting real time. `ends` has `(end, place)` for each completed operation, in ascending order.
fn can_take_all(mut nodes: Vec<MergeNode>, places: &[usize], ends: Vec<(u64, usize)>) -> bool {
    let mut ready = BinaryHeap::new();
    for &place in places {
        if nodes[place].waits_for == 0 {
            ready.push(Reverse((nodes[place].start, place)));
        }
    }

    let mut ends = ends.into_iter().peekable();
    let mut taken = 0;
    while let Some(Reverse((start, place))) = ready.pop() {
        // Skip to the earliest end of an operation that is not taken.
        while ends.next_if(|(_, place)| nodes[*place].is_taken).is_some() {}
        // If that operation ended before the earliest ready operation began, no operation can come next.
        if ends.peek().is_some_and(|(end, _)| *end < start) {
            return false;
        }

        nodes[place].is_taken = true;
        taken += 1;
        for next in [nodes[place].next_on_key, nodes[place].next_of_process].into_iter().flatten() {
            nodes[next].waits_for -= 1;
            if nodes[next].waits_for == 0 {
                ready.push(Reverse((nodes[next].start, next)));
            }
        }
    }
    taken == places.len()
}
