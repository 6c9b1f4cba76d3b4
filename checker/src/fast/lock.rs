//! Checks locks that are released by the owner that acquired them.
//!
//! A *hold* is an acquire and the release that follows it. An owner makes one call at a time, so
//! its own calls determine which release belongs to which acquire. Holds do not overlap, so a legal
//! order is an order of the holds. With fencing tokens that order is known: it is the order of the
//! tokens. The acquire and the release of each hold are then layers, and [`layers::arrange`] checks
//! them against real time. Without tokens, holds are blocks, and [`zones::arrange`] looks for an
//! order. A hold without a release lasts to infinity.
//!
//! The algorithm assumes that a release of unknown outcome happened, because a release can only
//! allow more acquires. It assumes that an acquire of unknown outcome did not happen: the acquire
//! could only block other owners, because its own owner makes no further calls.
//!
//! A proof consists of whole holds. The other holds can be left out, because a legal order stays
//! legal without them.
//!
//! The algorithm declines a history if an owner calls again while a call is open or after a call of
//! unknown outcome, if the lock is held initially, or if only some of the acquires got a token.

use super::layers::{self, LayerOrderResult, LayeredCall, Span, illegal};
use super::zones::{self, Zone};
use crate::Finding;
use crate::budget::{Budget, Halt};

/// Upper bound for the bytes held per call.
pub(crate) const BYTES_PER_CALL: u64 = 220;

/// The operation of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// An acquire, with the fencing token it got, if any.
    Acquire(Option<i64>),
    /// A release.
    Release,
}

/// A call of an owner.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OwnerCall {
    pub(crate) owner: u64,
    pub(crate) action: Action,
    pub(crate) span: Span,
}

/// A period in which an owner held the lock: a completed acquire, and its release if there is one.
#[derive(Clone, Copy, Debug)]
struct Hold {
    token: Option<i64>,
    acquire: Span,
    release: Option<Span>,
}

impl Hold {
    fn spans(self) -> impl Iterator<Item = Span> {
        [Some(self.acquire), self.release].into_iter().flatten()
    }
}

/// Checks whether the history of a lock is linearizable. The lock must be free initially. `token`
/// is the last token issued before the first call.
pub(crate) fn lock(
    token: Option<i64>,
    mut calls: Vec<OwnerCall>,
    budget: &mut Budget<'_>,
) -> Result<Finding, Halt> {
    // The sort is stable, so the calls of each owner stay in the order of their starts.
    calls.sort_by_key(|call| call.owner);
    let mut holds = Vec::with_capacity(calls.len() / 2 + 1);
    for own in calls.chunk_by(|a, b| a.owner == b.owner) {
        budget.spend(own.len() as u64)?;
        if let Err(finding) = pair_holds(own, &mut holds) {
            return Ok(finding);
        }
    }

    // Charge the budget for the sort below.
    budget.spend(holds.len() as u64)?;
    let tokens = holds.iter().filter(|hold| hold.token.is_some()).count();
    if tokens == 0 {
        Ok(check_without_tokens(&holds))
    } else if tokens == holds.len() {
        check_with_tokens(token, holds, budget)
    } else {
        Ok(Finding::Declined("only some of the acquires were given a token"))
    }
}

/// Pairs the acquires and releases of one owner, and adds them to `holds`. Fails if these calls are
/// illegal on their own or cannot be paired.
fn pair_holds(calls: &[OwnerCall], holds: &mut Vec<Hold>) -> Result<(), Finding> {
    if calls.array_windows().any(|[earlier, later]| earlier.span.end >= later.span.start) {
        return Err(Finding::Declined("two operations of the same owner overlap"));
    }

    let mut last: Option<Hold> = None;
    for OwnerCall { action, span, .. } in calls {
        match (*action, &mut last) {
            // An acquire of unknown outcome could only block others, so assume that it did not happen.
            (Action::Acquire(_), _) if !span.answered => {}
            (Action::Acquire(_), Some(Hold { acquire, release: None, .. })) => {
                return Err(illegal("lock", [*acquire, *span]));
            }
            (Action::Acquire(token), _) => {
                holds.extend(last);
                last = Some(Hold { token, acquire: *span, release: None });
            }
            // A release can only allow more acquires, so assume that it happened even without an answer.
            (Action::Release, Some(Hold { release: release @ None, .. })) => *release = Some(*span),
            (Action::Release, _) if !span.answered => {}
            // The owner released a lock that it did not hold.
            (Action::Release, last) => {
                let before = last.iter().flat_map(|hold| hold.spans());
                return Err(illegal("lock", before.chain([*span])));
            }
        }
    }
    holds.extend(last);
    Ok(())
}

/// Checks holds with fencing tokens. The tokens determine the order of the holds.
///
/// `token` is the last token issued before the history. Every hold must have a greater one.
fn check_with_tokens(
    token: Option<i64>,
    mut holds: Vec<Hold>,
    budget: &mut Budget<'_>,
) -> Result<Finding, Halt> {
    const NAME: &str = "lock by tokens";
    holds.sort_by_key(|hold| (hold.token, hold.acquire.start));
    let is_stale = |hold: &&Hold| hold.token.zip(token).is_some_and(|(own, last)| own <= last);
    if let Some(first) = holds.first().filter(is_stale) {
        return Ok(illegal(NAME, [first.acquire]));
    }

    // A hold can follow another only if its token is greater and the other was released.
    let wrong = |a: &Hold, b: &Hold| a.token == b.token || a.release.is_none();
    let pairs = holds.windows(2).filter(|pair| wrong(&pair[0], &pair[1]));
    if let Some(pair) = pairs.min_by_key(|pair| pair[0].acquire.end.max(pair[1].acquire.end)) {
        return Ok(illegal(NAME, pair.iter().flat_map(|hold| hold.spans())));
    }

    let mut placed = Vec::with_capacity(2 * holds.len());
    // Hold n has its acquire in layer 2n and its release in layer 2n + 1.
    for (number, hold) in (0..).zip(&holds) {
        for (span, layer) in hold.spans().zip([2 * number, 2 * number + 1]) {
            placed.push(LayeredCall { layer, span });
        }
    }

    Ok(match layers::arrange(placed, budget)? {
        LayerOrderResult::Order(order) => Finding::Legal { by: NAME, order },
        LayerOrderResult::Conflict { early, late } => {
            let pair = [early, late].map(|placed| holds[(placed.layer / 2) as usize]);
            illegal(NAME, pair.into_iter().flat_map(Hold::spans))
        }
    })
}

/// Checks holds without fencing tokens. Any order of the holds that respects real time is legal.
fn check_without_tokens(holds: &[Hold]) -> Finding {
    const NAME: &str = "lock by holds";
    let zones: Vec<Zone> = holds
        .iter()
        .map(|hold| Zone {
            first_end: hold.acquire.end,
            last_start: hold.release.map_or(u64::MAX, |release| release.start),
        })
        .collect();
    match zones::arrange(&zones) {
        Ok(arranged) => {
            let order = arranged.order().into_iter().flat_map(|hold| holds[hold as usize].spans());
            Finding::Legal { by: NAME, order: order.map(|span| span.call).collect() }
        }
        Err((a, b)) => {
            let pair = [a, b].map(|hold| holds[hold as usize]);
            illegal(NAME, pair.into_iter().flat_map(Hold::spans))
        }
    }
}
