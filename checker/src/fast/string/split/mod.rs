//! Checks strings that are only appended to, where a text may be a prefix of another.
//!
//! The longest read can then be split into texts in several ways, and the right split depends on
//! when each text was appended. `conflict` finds three kinds of wrong reads without splitting
//! anything. For the rest, a sweep like the one in [`growth`](crate::fast::growth) looks for a
//! legal order. The sweep fills the string as late as possible, and among equal appends takes the
//! one that ends first. If several texts fit, it continues with each of them: a *partial solution*
//! records how far the string is filled and which appends were used.
//!
//! Only a limited number of partial solutions is kept at a time. Two rules select them:
//!
//! - Each read shows the whole string at some time, so no text extends across the end of a read.
//! - An append that ended must fit somewhere within the shortest read that started later. A partial
//!   solution is dropped once it passes the last position at which an unused append fits. The sweep
//!   prefers partial solutions that use up the appends with the fewest positions left.
//!
//! An order that is found is replayed before it is reported. If none is found, the history may
//! still be legal.

mod conflict;
mod partial;
mod places;

use super::NAME;
use super::texts::Texts;
use crate::budget::{Budget, Halt};
use crate::fast::layers::Span;
use crate::{Finding, sort};
use partial::Sweep;
use places::Places;

/// The reason to decline if no legal order is found.
const NOT_FOUND: &str =
    "one text is a prefix of another, and no split of the string was found that explains all reads";

/// The beam width of each attempt.
const WIDTHS: [usize; 4] = [4, 32, 256, 2_048];
/// The step limit for all attempts: a few seconds for thousands of calls.
const STEPS: u64 = 200_000_000;
/// Extra steps per call, added to `STEPS`.
const STEPS_PER_CALL: u64 = 20_000;

/// An append, with the number of its text.
#[derive(Clone, Copy, Debug)]
pub(super) struct Append {
    pub(super) span: Span,
    pub(super) text: u32,
}

/// A completed read.
#[derive(Clone, Copy, Debug)]
pub(super) struct Read<'a> {
    pub(super) span: Span,
    pub(super) string: &'a str,
}

/// Checks whether the history of a string without writes is linearizable. The string must be empty
/// initially.
pub(super) fn split(
    texts: &Texts<'_>,
    appends: &[Append],
    mut reads: Vec<Read<'_>>,
    budget: &mut Budget<'_>,
) -> Result<Finding, Halt> {
    sort::by_key(&mut reads, |read| read.span.end);
    let longest = match conflict::find(texts, appends, &reads, budget)? {
        Ok(longest) => longest,
        Err(calls) => return Ok(crate::fast::layers::illegal(NAME, calls)),
    };

    let places = Places::new(texts, longest, appends, &reads, budget)?;
    let steps = STEPS + STEPS_PER_CALL * (appends.len() + reads.len()) as u64;
    let found = budget.at_most(steps, |budget| {
        for width in WIDTHS {
            if let Some(order) = Sweep::new(&places, appends, &reads, width).run(budget)? {
                return Ok(Some(order));
            }
        }
        Ok(None)
    });

    let found = match found {
        // Either the limit for this search is reached, or the whole budget is spent. In the second
        // case `budget.spend` below reports it.
        Err(Halt::Steps | Halt::Bytes) => None,
        found => found?,
    };

    // Release the memory of the sweeps.
    budget.hold(0)?;
    budget.spend(1)?;
    Ok(match found {
        Some(order) => Finding::Legal { by: NAME, order },
        None => Finding::Declined(NOT_FOUND),
    })
}
