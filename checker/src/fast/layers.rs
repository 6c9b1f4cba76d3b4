//! Orders calls in layers: the calls of a lower layer must take effect before those of a higher
//! layer.
//!
//! Sometimes the answers determine the order of the calls: for example which reads came before an
//! element was added, or which token was issued first. That order then only has to be checked
//! against real time. The order agrees with real time if and only if no call ended before a call of
//! a lower layer started. In that case the calls, sorted by layer and then by start, are a
//! linearization: for any two calls in that order, the second did not end before the first started.
//! The calls of one layer are sorted only by start, so the code that builds the layers must ensure
//! that they are legal in any order.
//!
//! This module checks only real-time order, not whether the answers are legal. The caller includes
//! a call of unknown outcome only if the call happened. The end of such a call is infinity.

use crate::budget::{Budget, Halt};
use crate::{Call, Finding, SequentialSpec};

/// The start and the end of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Span {
    /// The position of the call in the slice that the algorithm was given.
    pub(crate) call: u32,
    pub(crate) start: u64,
    /// When the call completed. `u64::MAX` if its outcome is unknown, because it may take effect at
    /// any later time.
    pub(crate) end: u64,
    pub(crate) answered: bool,
}

impl Span {
    pub(crate) fn new<S: SequentialSpec>(place: usize, call: &Call<S>) -> Self {
        let end = call.answer.as_ref().map_or(u64::MAX, |answer| answer.end);
        Self { call: place as u32, start: call.start, end, answered: call.answer.is_some() }
    }
}

/// Returns a finding that these calls are illegal on their own. Each call is listed once.
pub(crate) fn illegal(by: &'static str, spans: impl IntoIterator<Item = Span>) -> Finding {
    let mut calls: Vec<u32> = spans.into_iter().map(|span| span.call).collect();
    calls.sort_unstable();
    calls.dedup();
    Finding::Illegal { by, calls }
}

/// A call that takes effect, and the layer it belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LayeredCall {
    pub(crate) layer: u64,
    pub(crate) span: Span,
}

/// Whether the order of the layers agrees with real time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LayerOrderResult {
    /// The layers agree with real time. Contains the call indices in an order that respects both.
    Order(Vec<u32>),
    /// The layers contradict real time: `late` ended before `early` started, but `early` is in a
    /// lower layer.
    Conflict { early: LayeredCall, late: LayeredCall },
}

/// Sorts calls by layer, and checks that this order respects real time. If there are several
/// conflicts, returns the one whose `early` call started first.
///
/// `early` and `late` refer to the layers: in a conflict, `late` has the higher layer although it
/// ended before `early` started.
pub(crate) fn arrange(
    mut placed: Vec<LayeredCall>,
    budget: &mut Budget<'_>,
) -> Result<LayerOrderResult, Halt> {
    // This sort is fast, because the calls are already sorted by start, or nearly so.
    placed.sort_by_key(|placed| (placed.span.start, placed.span.call));
    let mut by_end: Vec<LayeredCall> =
        placed.iter().copied().filter(|placed| placed.span.answered).collect();
    by_end.sort_unstable_by_key(|placed| (placed.span.end, placed.span.call));
    let mut ended = by_end.into_iter().peekable();

    // The call in the highest layer among those that ended before `early` started.
    let mut highest: Option<LayeredCall> = None;
    for &early in &placed {
        budget.spend(1)?;
        while let Some(late) = ended.next_if(|late| late.span.end < early.span.start) {
            budget.spend(1)?;
            if highest.is_none_or(|highest| highest.layer < late.layer) {
                highest = Some(late);
            }
        }
        if let Some(late) = highest.filter(|late| late.layer > early.layer) {
            return Ok(LayerOrderResult::Conflict { early, late });
        }
    }

    // The sort is stable, so the calls of a layer stay in the order of their starts.
    placed.sort_by_key(|placed| placed.layer);
    Ok(LayerOrderResult::Order(placed.into_iter().map(|placed| placed.span.call).collect()))
}

#[cfg(test)]
mod tests {
    use super::{LayerOrderResult, LayeredCall, Span, arrange};
    use crate::budget::{Budget, Limits};

    fn placed(call: u32, layer: u64, start: u64, end: u64) -> LayeredCall {
        LayeredCall { layer, span: Span { call, start, end, answered: end < u64::MAX } }
    }

    fn arranged(placed: &[LayeredCall]) -> LayerOrderResult {
        let mut budget = Budget::new(Limits::default(), &|| false);
        arrange(placed.to_vec(), &mut budget).expect("there is budget")
    }

    /// Exhaustively tests three calls with three layers and four timestamps. This includes calls
    /// with equal times and calls of unknown outcome.
    #[test]
    fn all_small_sets_of_calls() {
        let mut kinds = Vec::new();
        for layer in 0..3 {
            for start in 0..4 {
                kinds.extend((start..4).map(|end| (layer, start, end)));
                kinds.push((layer, start, u64::MAX));
            }
        }

        let mut orders = 0;
        let mut conflicts = 0;
        let precedes = |a: &LayeredCall, b: &LayeredCall| a.span.end < b.span.start;
        for a in &kinds {
            for b in &kinds {
                for c in &kinds {
                    let calls: Vec<LayeredCall> = [a, b, c]
                        .into_iter()
                        .zip(0..)
                        .map(|(&(layer, start, end), call)| placed(call, layer, start, end))
                        .collect();
                    let offends = |early: &LayeredCall, late: &LayeredCall| {
                        early.layer < late.layer && precedes(late, early)
                    };

                    match arranged(&calls) {
                        LayerOrderResult::Order(order) => {
                            orders += 1;
                            for (place, &later) in order.iter().enumerate() {
                                for &sooner in &order[..place] {
                                    let (x, y) = (calls[sooner as usize], calls[later as usize]);
                                    assert!(x.layer <= y.layer && !precedes(&y, &x), "{calls:?}");
                                }
                            }
                            assert_eq!(order.len(), 3, "the order holds every call");
                        }
                        LayerOrderResult::Conflict { early, late } => {
                            conflicts += 1;
                            assert!(offends(&early, &late), "{calls:?}");
                            let sooner = |x: &LayeredCall| x.span.start < early.span.start;
                            let first = calls
                                .iter()
                                .all(|x| !sooner(x) || !calls.iter().any(|y| offends(x, y)));
                            assert!(first, "another conflict was there before: {calls:?}");
                        }
                    }
                }
            }
        }

        println!("{orders} sets of layered calls in order, {conflicts} in conflict");
        assert!(
            orders > 10_000 && conflicts > 5_000,
            "both outcomes are common enough to be tested"
        );
    }

    #[test]
    fn the_budget_is_asked() {
        let calls: Vec<LayeredCall> = (0..100).map(|call| placed(call, 0, 0, 9)).collect();
        let mut budget = Budget::new(Limits { steps: 50, ..Limits::default() }, &|| false);
        assert!(arrange(calls, &mut budget).is_err(), "100 calls take more than 50 steps");
    }
}
