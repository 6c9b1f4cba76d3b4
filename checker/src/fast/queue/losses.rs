//! Finds items that must have left the queue although no known dequeue took them.
//!
//! If `x` was enqueued before an item that was later dequeued, `x` was taken before that dequeue
//! ended. If `x` was enqueued before the start of a dequeue that returned null, `x` was taken
//! before that dequeue ended. The earliest such end is the deadline of `x`. Only a dequeue of
//! unknown outcome that started by the deadline can have taken `x`, and each can take only one
//! item.
//!
//! So items are assigned to the unknown dequeues earliest deadline first, using the dequeues in the
//! order of their starts. If that fails at a deadline, the number of items that had to be taken by
//! then exceeds the number of unknown dequeues that had started, so no order is legal. If it
//! succeeds, each item can be taken in time, and no item needs to overtake another, because an item
//! that was enqueued earlier has no later deadline.
//!
//! The proof of a failure consists of these items, the calls that set their deadlines, and every
//! unknown dequeue that started in time. If one of those dequeues were left out, it might be the
//! one that took an item.

use super::{Contradiction, ItemSpans, QueueHistory, Span};
use crate::{Budget, Halt};

/// Evidence from a dequeue that all items enqueued before some time had left the queue.
struct RemovalProof {
    /// All items enqueued before `start` had left the queue by `end`.
    start: u64,
    end: u64,
    /// The dequeue, and the enqueue of its item if it took one.
    calls: (u32, Option<u32>),
}

/// Pairs each lost item with the dequeue of unknown outcome that took it. An item is lost if it
/// must have left the queue although no known dequeue took it. The error proves that there are too
/// few dequeues of unknown outcome.
type Assignment = Result<Vec<(u32, Span)>, Contradiction>;

/// Assigns a dequeue of unknown outcome to each item that must have left the queue.
///
/// Returns the `(item, dequeue)` pairs, or a contradiction if no dequeue is left that started by an
/// item's deadline.
pub(super) fn assign_lost_items(
    history: &QueueHistory,
    budget: &mut Budget<'_>,
) -> Result<Assignment, Halt> {
    let items = &history.items;
    let stayed = |item: &&u32| items[**item as usize].dequeue.is_none();
    // Sorted by urgency: the earlier an item was enqueued, the earlier it must have left the queue.
    let lost: Vec<u32> = history.by_end.iter().filter(stayed).copied().collect();
    if lost.is_empty() {
        return Ok(Ok(Vec::new()));
    }

    let proofs = removal_proofs(history, budget)?;
    let earliest = first_to_end_by_suffix(&proofs, budget)?;
    let mut unknown = history.unknown.iter();
    let mut taken = Vec::new();
    let mut calls = Vec::new();
    for item in lost {
        budget.spend(1)?;
        let ItemSpans { enqueue, .. } = items[item as usize];
        // The deadline is the earliest end among the proofs that start after the enqueue ended.
        let after = proofs.partition_point(|proof| proof.start <= enqueue.end);
        let Some(proof) = earliest.get(after).map(|proof| &proofs[*proof as usize]) else {
            break; // Neither this item nor any later one has a deadline.
        };

        let (proving_dequeue, proving_enqueue) = proof.calls;
        calls.extend([enqueue.place, proving_dequeue]);
        calls.extend(proving_enqueue);
        match unknown.next().filter(|dequeue| dequeue.start <= proof.end) {
            None => return Ok(Err(Contradiction { end: proof.end, calls })),
            Some(dequeue) => {
                calls.push(dequeue.place);
                taken.push((item, *dequeue));
            }
        }
    }
    Ok(Ok(taken))
}

/// Returns the `RemovalProof` of each dequeue that has one, sorted by start.
fn removal_proofs(
    history: &QueueHistory,
    budget: &mut Budget<'_>,
) -> Result<Vec<RemovalProof>, Halt> {
    let mut proofs = Vec::with_capacity(history.items.len() + history.empty.len());
    for ItemSpans { enqueue, dequeue } in &history.items {
        budget.spend(1)?;
        proofs.extend(dequeue.map(|dequeue| RemovalProof {
            start: enqueue.start,
            end: dequeue.end,
            calls: (dequeue.place, Some(enqueue.place)),
        }));
    }

    for empty in &history.empty {
        budget.spend(1)?;
        proofs.push(RemovalProof {
            start: empty.start,
            end: empty.end,
            calls: (empty.place, None),
        });
    }

    // This sort is fast: it only merges two sorted runs.
    proofs.sort_by_key(|proof| proof.start);
    Ok(proofs)
}

/// Returns, for each suffix of `proofs`, the index of the proof that ends first.
fn first_to_end_by_suffix(
    proofs: &[RemovalProof],
    budget: &mut Budget<'_>,
) -> Result<Vec<u32>, Halt> {
    let mut earliest: Vec<u32> = (0..proofs.len() as u32).collect();
    for place in (1..earliest.len()).rev() {
        budget.spend(1)?;
        let this = earliest[place - 1];
        let next = earliest[place];
        if proofs[next as usize].end <= proofs[this as usize].end {
            earliest[place - 1] = next;
        }
    }
    Ok(earliest)
}
