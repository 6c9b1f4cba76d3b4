//! Checks whether the history of a stack is linearizable, by finding the items that were at the
//! bottom.
//!
//! The stack must be empty initially, and no item may be pushed twice. Then each item has one push
//! and at most one pop. A pop that is missing starts and ends at infinity. The algorithm gives each
//! call an instant between its start and its end. The *stay* of an item lasts from the instant of
//! its push to that of its pop. The instants are legal if any two stays are nested or disjoint, and
//! no pop returns null during a stay. So a legal history remains legal if an item is left out.
//!
//! The *core* of an item is the time after its push ended and before its pop started. Every stay
//! contains the core. An item without a core can be pushed and popped at one instant, which affects
//! no other call. A *group* is a set of items whose cores cover an interval without a gap.
//!
//! # Every group needs a bottom
//!
//! A *bottom* of a group is an item of the group whose stay can contain the whole interval: its
//! push started by the start of the interval, and its pop did not end before the end of it.
//!
//! Take a legal order, and leave out the items of other groups. The stack is never empty during the
//! interval, so its lowest item is the same throughout. That item is a bottom. So a history is
//! illegal if some group has no bottom, or if a pop returned null within the interval of a group.
//!
//! There are no other violations. Split the items into maximal groups, whose intervals are
//! disjoint. Give any bottom of each group the whole interval as its stay, remove it, and repeat
//! with the remaining items. Their groups lie within the earlier ones, so the stays are nested or
//! disjoint. The outermost stays cover only the cores, so each null has an instant outside them.
//! `nesting` does this in O(n log n) time.
//!
//! # Calls of unknown outcome
//!
//! A push of unknown outcome is left out if no pop returned its item. Otherwise it ends at infinity,
//! so its item has no core. Both cases are exact.
//!
//! A pop of unknown outcome may have taken any *unclaimed* item, which is one that no pop returned.
//! First the other items are nested alone. An unclaimed item that was pushed within the interval of
//! a group lies above a bottom of that group. So it has a deadline: the latest end of a pop of such
//! a bottom. Likewise, it must be gone by the end of a null whose earliest possible instant follows
//! its push. The earliest pops of unknown outcome are assigned to the earliest deadlines. If a pop
//! starts after its deadline, then every assignment misses a deadline, and the history is illegal.
//!
//! Otherwise all items are nested, with the assigned pops. If that succeeds, the history is legal.
//! If it fails, each unclaimed item gets the earliest pop of unknown outcome, which is at least as
//! good as any assignment. If that fails too, the history is illegal. Otherwise the algorithm
//! declines, because another assignment might succeed.
//!
//! # Papers
//!
//! Splitting a history where no core covers it, and removing a bottom, is from Abdulla et al.,
//! "Efficient Linearizability Monitoring" (PLDI 2025). Lee and Mathur, "Efficient
//! Decrease-and-Conquer Linearizability Monitoring" (OOPSLA 2025), reach O(n log n) by counting
//! cores in a segment tree. Both papers assume that every call completes.

mod nesting;
mod reading;
mod shrinking;
mod unclaimed;

use super::layers::Span;
use crate::specs::register::Value;
use crate::specs::stack::Stack;
use crate::{Budget, Call, Finding, Halt};
use nesting::{Nesting, nest};

const NAME: &str = "stack";

/// Infinity: later than every time in the history.
const NEVER: u64 = u64::MAX;

/// The pop of an item that stays forever.
const NO_POP: Span = Span { call: u32::MAX, start: NEVER, end: NEVER, answered: false };

/// Approximate bytes held per call.
const BYTES_PER_CALL: u64 = 300;

/// The reason to decline a history that the assignment of pops does not decide.
const UNKNOWN_POPS: &str = "the verdict depends on which items the pops of unknown outcome took";

/// The calls that concern one item.
#[derive(Clone, Copy)]
struct Item {
    push: Span,
    pop: Span,
}

/// Calls that can be left out of a legal history without making it illegal.
#[derive(Clone, Copy)]
enum Part {
    /// An item that a pop returned.
    Popped(Item),
    /// The push of an item that no pop returned.
    Unclaimed(Span),
    /// A pop that returned null.
    Null(Span),
}

/// The verdict on some parts.
enum Outcome {
    Legal(Nesting),
    Illegal,
    Undecided,
}

/// Checks whether the history of a stack is linearizable; see [`crate::Spec::specialised`].
pub(crate) fn stack<T: Value>(
    initial: &Stack<T>,
    calls: &[Call<Stack<T>>],
    certify: bool,
    budget: &mut Budget<'_>,
) -> Result<Finding, Halt> {
    if !initial.0.is_empty() {
        return Ok(Finding::Declined("the stack is not empty initially"));
    }

    budget.hold(calls.len() as u64 * BYTES_PER_CALL)?;
    budget.spend(calls.len() as u64)?;
    let (parts, unknown_pops) = match reading::read(calls) {
        Ok(read) => read,
        Err(finding) => return Ok(finding),
    };

    Ok(match decide(&parts, &unknown_pops, budget)? {
        Outcome::Legal(nesting) if certify => Finding::Legal { by: NAME, order: nesting.order() },
        Outcome::Legal(_) => Finding::Legal { by: NAME, order: Vec::new() },
        Outcome::Illegal => shrinking::conflict(parts, &unknown_pops, budget)?,
        Outcome::Undecided => Finding::Declined(UNKNOWN_POPS),
    })
}

/// Decides the history that consists of these parts and pops. The pops are sorted by start.
fn decide(parts: &[Part], unknown_pops: &[Span], budget: &mut Budget<'_>) -> Result<Outcome, Halt> {
    let (mut popped, mut unclaimed, mut nulls) = (Vec::new(), Vec::new(), Vec::new());
    for part in parts {
        match *part {
            Part::Popped(item) => popped.push(item),
            Part::Unclaimed(push) => unclaimed.push(push),
            Part::Null(pop) => nulls.push(pop),
        }
    }
    let mut nest_with = |others: &[Item]| nest(popped.iter().chain(others), &nulls, budget);

    if unknown_pops.is_empty() || unclaimed.is_empty() {
        let staying: Vec<Item> = unclaimed.iter().map(|&push| Item { push, pop: NO_POP }).collect();
        return Ok(nest_with(&staying)?.map_or(Outcome::Illegal, Outcome::Legal));
    }

    let Some(alone) = nest_with(&[])? else { return Ok(Outcome::Illegal) };
    let Some(mut assigned) = unclaimed::assign(unclaimed, unknown_pops, alone) else {
        return Ok(Outcome::Illegal);
    };
    if let Some(nesting) = nest_with(&assigned)? {
        return Ok(Outcome::Legal(nesting));
    }

    for item in &mut assigned {
        item.pop = unknown_pops[0];
    }
    Ok(if nest_with(&assigned)?.is_some() { Outcome::Undecided } else { Outcome::Illegal })
}
