//! Turns an order of the blocks into a legal order of all calls, which proves that the history is
//! linearizable.
//!
//! The blocks follow one another. Within a block the calls are ordered by layer, and within a layer
//! by start. Each call takes effect at the latest start among the calls up to and including it in
//! the order. The call is still open then, because no call ended before an earlier call of the
//! order started. Mismatches, and calls that are legal in every state, are inserted afterwards.
//! Each is inserted at the first moment at which it is open and legal. If a mismatch has no such
//! moment, the algorithm declines.

use super::NoOrder;
use super::grouping::Blocks;
use super::history::{CallKind, RegisterCall, RegisterHistory};
use super::sources::Sources;
use crate::budget::Budget;
use crate::key::StateId;
use crate::problem::NONE;

/// The reason for declining when a failed cas fits nowhere in the chosen order of blocks. The cas
/// may be legal in a different order.
pub(super) const SEVERAL_ORDERS: &str =
    "a failed cas may depend on the order of the other operations, which is ambiguous";

const INITIAL_STATE: StateId = 0;

/// A call in the order, with the moment at which it takes effect and the state after it.
struct PlacedCall {
    call: u32,
    moment: u64,
    state: StateId,
}

/// Returns a legal order of the calls, by index. `arranged` is the order of the blocks.
pub(super) fn order(
    history: &RegisterHistory,
    sources: &Sources,
    blocks: &Blocks,
    arranged: &[u32],
    budget: &mut Budget<'_>,
) -> Result<Vec<u32>, NoOrder> {
    budget.spend(4 * history.calls.len() as u64)?;
    let base = order_without_mismatches(history, sources, blocks, arranged);
    // Mismatches and free calls belong to no block. They change nothing, so each is placed on its own.
    let mut inserted: Vec<(usize, u64, u32)> = Vec::new();
    for (place, call) in (0_u32..).zip(&history.calls) {
        let avoided = match call.kind() {
            CallKind::Mismatch(state) if call.is_answered() => Some(state),
            CallKind::Free if call.is_answered() => None,
            _ => continue,
        };
        let (position, moment) = first_legal_position(&base, call, avoided, budget)?;
        inserted.push((position, moment, place));
    }
    Ok(merge_insertions(&base, inserted))
}

/// Returns the first position in `base` at which `call` is open and the state is not `avoided`,
/// with the moment at which the call takes effect there. Declines if there is no such position.
fn first_legal_position(
    base: &[PlacedCall],
    call: &RegisterCall,
    avoided: Option<StateId>,
    budget: &mut Budget<'_>,
) -> Result<(usize, u64), NoOrder> {
    let mut at = base.partition_point(|placed| placed.moment < call.start);
    let mut moment = call.start;
    let state_before = |at: usize| if at == 0 { INITIAL_STATE } else { base[at - 1].state };
    while avoided == Some(state_before(at)) {
        budget.spend(1)?;
        match base.get(at) {
            Some(placed) if placed.moment <= call.end => moment = moment.max(placed.moment),
            _ => return Err(NoOrder::Declined(SEVERAL_ORDERS)),
        }
        at += 1;
    }
    Ok((at, moment))
}

/// Lists the calls of `base` and of `inserted`. An insertion is `(position, moment, call)`, and
/// goes before that position of `base`.
fn merge_insertions(base: &[PlacedCall], mut inserted: Vec<(usize, u64, u32)>) -> Vec<u32> {
    inserted.sort_unstable();
    let mut order = Vec::with_capacity(base.len() + inserted.len());
    let mut insertions = inserted.into_iter().peekable();
    for (at, placed) in base.iter().enumerate() {
        while let Some((.., call)) = insertions.next_if(|(before, ..)| *before <= at) {
            order.push(call);
        }
        order.push(placed.call);
    }
    order.extend(insertions.map(|(.., call)| call));
    order
}

/// Lists the calls of the `arranged` blocks: each write, then its readers, then the cas that
/// replaced its state, and so on.
fn order_without_mismatches(
    history: &RegisterHistory,
    sources: &Sources,
    blocks: &Blocks,
    arranged: &[u32],
) -> Vec<PlacedCall> {
    let readers = readers_by_source(history, sources);
    let mut base: Vec<PlacedCall> = Vec::with_capacity(history.calls.len());
    for block in arranged {
        let mut source = blocks.heads[*block as usize];
        while source != NONE {
            // The initial state has no call.
            let write = history.calls.get(source as usize);
            let state = write.and_then(RegisterCall::leaves).unwrap_or(INITIAL_STATE);
            let mut push = |call: u32| {
                let before = base.last().map_or(0, |placed| placed.moment);
                let moment = before.max(history.calls[call as usize].start);
                base.push(PlacedCall { call, moment, state });
            };

            if source != history.initial() {
                push(source);
            }
            let first = readers.partition_point(|(seen, _)| *seen < source);
            for (_, reader) in readers[first..].iter().take_while(|(seen, _)| *seen == source) {
                push(*reader);
            }
            source = blocks.replaced_by[source as usize];
        }
    }
    base
}

/// Returns the sorted pairs `(write, reader that saw the write)`.
fn readers_by_source(history: &RegisterHistory, sources: &Sources) -> Vec<(u32, u32)> {
    let mut readers = Vec::new();
    for (place, call) in (0_u32..).zip(&history.calls) {
        let source = sources.of[place as usize];
        if call.leaves().is_none() && source != NONE {
            readers.push((source, place));
        }
    }
    readers.sort_unstable();
    readers
}
