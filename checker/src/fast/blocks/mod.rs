//! Checks registers with reads, writes, compare-and-sets and deletes, provided that each read can
//! be matched to one write.
//!
//! Here, a *write* is any call that changes the state. This includes deletes, and compare-and-sets
//! (*cas*) that swapped. A *reader*, such as a read, needs exactly one state and leaves it
//! unchanged. A cas needs one state and leaves another. Assume that each call that needs a state
//! can have seen only one write, its *source*. Then the history is legal if and only if an order
//! exists in which each such call follows its source with no write in between. That can be decided
//! in O(n log n), as Gibbons and Korach (1997) show for unique writes.
//!
//! # Which write is the source
//!
//! The rule is in `sources`. If only one write leaves a state, that write is the source. If several
//! do (deletes, or writes of a repeated value), two kinds of writes are excluded:
//!
//! - writes that started after the call ended;
//! - writes that were certainly overwritten before the call: another write ran entirely between
//!   their end and the start of the call.
//!
//! If two writes remain, this algorithm declines.
//!
//! # Unknown outcomes
//!
//! A call of unknown outcome that no other call saw is left out. No answer depends on such a call,
//! so a legal order stays legal without it. (Mismatches are an exception, as described below.) A
//! call of unknown outcome that another call saw did happen. Its end is infinity, and if it needs a
//! state, it has a source as well.
//!
//! # Blocks
//!
//! A *block* consists of a source, its readers, the cas that replaced its state, the readers of
//! that cas, and so on: for example `write 1`, `read 1`, `cas 1 2`, `read 2`. A block is contiguous
//! in every legal order, because any other write in between would change the state that the next
//! call needs. If two cas calls have the same source, or if cas calls form a cycle, the history is
//! illegal. The calls of a block are ordered by *layers* (source, readers, cas, its readers, …). If
//! a call ended before a call of an earlier layer started, that order contradicts real time, and
//! the history is illegal. Finally, `zones` decides whether the blocks themselves can be ordered.
//! The initial state is a source that ended before everything else.
//!
//! # Mismatches
//!
//! A mismatch is a cas that found another value: it needs any state except one. The module
//! `mismatch` decides the mismatches that are legal in every order of the other calls, or in none.
//! For the remaining mismatches this algorithm declines or tries the order that it found
//! ([`AmbiguityPolicy`]). A mismatch may have seen a call of unknown outcome that was left out. So
//! the algorithm may decline a legal history, but its verdicts are never wrong.
//!
//! # Several sources
//!
//! With [`AmbiguityPolicy::Guess`], the algorithm guesses the source where several are possible. An
//! order found that way is legal. If no order is found, the history may still be legal.

mod grouping;
mod guess;
mod history;
mod mismatch;
mod order;
mod sources;

use crate::Finding;
use crate::budget::{Budget, Halt};
use crate::fast::zones::arrange;
use crate::key::KeyHistory;
use grouping::Blocks;
use history::RegisterHistory;
use sources::{SEVERAL_SOURCES, Sources, find_sources};

/// The algorithm's name in reports if the history has no cas.
const ZONES: &str = "zones";
/// The algorithm's name in reports if the history has a cas.
const BLOCKS: &str = "blocks";
/// Upper bound for the bytes held per call.
const BYTES_PER_CALL: u64 = 128;

/// Why the algorithm did not find an order.
enum NoOrder {
    /// The history is illegal because the calls at these indices contradict each other.
    Illegal(Vec<u32>),
    Declined(&'static str),
    Halted(Halt),
}

impl From<Halt> for NoOrder {
    fn from(halt: Halt) -> Self {
        Self::Halted(halt)
    }
}

/// What to do if it is not clear which of several writes a call saw.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AmbiguityPolicy {
    /// Decline at once. The search is usually faster.
    Decline,
    /// Look for a conflict among the calls that can have seen only one write. If there is none,
    /// guess which write each of the other calls saw (see `guess`).
    Guess,
}

/// Checks whether the history up to and including the time `horizon` is linearizable. An illegal
/// finding lists the conflicting calls, but may omit calls that the conflict depends on. A legal
/// finding may have an empty order unless `certify` is set.
pub(crate) fn decide(
    key_history: &KeyHistory<'_>,
    horizon: u64,
    certify: bool,
    budget: &mut Budget<'_>,
) -> Result<Finding, Halt> {
    decide_with(AmbiguityPolicy::Decline, key_history, horizon, certify, budget)
}

/// Checks the history of a register up to the time `horizon`, like [`decide`]. `policy` says
/// whether to guess or to decline if a call may have seen several writes. `certify` asks for a
/// legal order even if that takes extra work.
pub(crate) fn decide_with(
    policy: AmbiguityPolicy,
    key_history: &KeyHistory<'_>,
    horizon: u64,
    certify: bool,
    budget: &mut Budget<'_>,
) -> Result<Finding, Halt> {
    budget.hold(BYTES_PER_CALL * key_history.calls.len() as u64)?;

    let mut has_cas = false;
    let mut sources = Sources::new(policy);
    let settled = RegisterHistory::new(key_history, horizon, budget).and_then(|history| {
        has_cas = history.has_cas;
        let mut outcome = put_in_order(&history, &mut sources, certify, budget);
        if let Err(NoOrder::Illegal(calls)) = &mut outcome {
            // The proof also needs the writes that the conflicting calls saw.
            sources.complete(&history, calls);
        }
        outcome
    });

    let by = if has_cas { BLOCKS } else { ZONES };
    match settled {
        Ok(order) => Ok(Finding::Legal { by, order }),
        Err(NoOrder::Illegal(mut calls)) => {
            calls.sort_unstable();
            calls.dedup();
            Ok(Finding::Illegal { by, calls })
        }
        Err(NoOrder::Declined(why)) => Ok(Finding::Declined(why)),
        Err(NoOrder::Halted(halt)) => Err(halt),
    }
}

/// Matches each call to its source, guessing where several are possible, and finds a legal order.
fn put_in_order(
    history: &RegisterHistory,
    sources: &mut Sources,
    certify: bool,
    budget: &mut Budget<'_>,
) -> Result<Vec<u32>, NoOrder> {
    find_sources(history, sources, budget)?;
    if sources.unclear.is_empty() {
        return arrange_all(history, sources, certify, budget);
    }

    // First look for a conflict among the calls whose source is known. If there is one, the other
    // calls do not matter.
    let blocks = Blocks::new(history, sources, budget)?;
    budget.spend(history.calls.len() as u64)?;
    arrange(&blocks.zones).map_err(|(a, b)| blocks.conflict(a, b))?;
    mismatch::check(history, sources, &blocks, budget)?;
    drop(blocks);

    if !guess::choose_sources(history, sources, budget)? {
        return Err(NoOrder::Declined(SEVERAL_SOURCES));
    }

    // A conflict may now be due to a wrong guess, so it proves nothing.
    let certify = true;
    arrange_all(history, sources, certify, budget).map_err(|error| match error {
        NoOrder::Halted(halt) => NoOrder::Halted(halt),
        NoOrder::Illegal(_) | NoOrder::Declined(_) => NoOrder::Declined(SEVERAL_SOURCES),
    })
}

/// Finds a legal order of all calls, given the write that each call saw.
fn arrange_all(
    history: &RegisterHistory,
    sources: &Sources,
    certify: bool,
    budget: &mut Budget<'_>,
) -> Result<Vec<u32>, NoOrder> {
    let blocks = Blocks::new(history, sources, budget)?;
    budget.spend(history.calls.len() as u64)?;
    let arranged = arrange(&blocks.zones).map_err(|(a, b)| blocks.conflict(a, b))?;
    let mismatches_always_fit = mismatch::check(history, sources, &blocks, budget)?;
    if !mismatches_always_fit && sources.policy == AmbiguityPolicy::Decline {
        return Err(NoOrder::Declined(order::SEVERAL_ORDERS));
    }
    // The history is legal, and the caller did not ask for the order.
    if mismatches_always_fit && !certify {
        return Ok(Vec::new());
    }
    order::order(history, sources, &blocks, &arranged.order(), budget)
}
