//! Matches each pop with the push of its item.

use super::{Item, NAME, NEVER, NO_POP, Part};
use crate::fast::layers::{Span, illegal};
use crate::fast::{INVALID_SPAN, MISMATCHED_RESULT};
use crate::hash::Table;
use crate::specs::register::Value;
use crate::specs::stack::{Op, Ret, Stack};
use crate::{Call, Finding};

/// Returns the parts of a history, and its pops of unknown outcome in the order of their starts.
///
/// Fails with a reason to decline, or with a violation that concerns one item: it was popped twice,
/// before its push, or without a push.
pub(super) fn read<T: Value>(calls: &[Call<Stack<T>>]) -> Result<(Vec<Part>, Vec<Span>), Finding> {
    let mut numbers = Table::default();
    let (mut items, mut pops) = (Vec::new(), Vec::new());
    let (mut parts, mut unknown_pops) = (Vec::new(), Vec::new());
    for (place, call) in calls.iter().enumerate() {
        let span = Span::new(place, call);
        if span.end < span.start || span.start == NEVER || span.answered && span.end == NEVER {
            return Err(Finding::Declined(INVALID_SPAN));
        }

        match (&call.op, call.answer.as_ref().map(|answer| &answer.ret)) {
            (Op::Push(value), None | Some(Ret::Done)) => {
                if numbers.insert(value, items.len()).is_some() {
                    return Err(Finding::Declined("an item is pushed more than once"));
                }
                items.push(Item { push: span, pop: NO_POP });
            }
            (Op::Pop, Some(Ret::Item(Some(value)))) => pops.push((value, span)),
            (Op::Pop, Some(Ret::Item(None))) => parts.push(Part::Null(span)),
            (Op::Pop, None) => unknown_pops.push(span),
            _ => return Err(Finding::Declined(MISMATCHED_RESULT)),
        }
    }

    for (value, pop) in pops {
        let Some(&number) = numbers.get(value) else { return Err(illegal(NAME, [pop])) };
        let item = &mut items[number];
        if pop.end < item.push.start {
            return Err(illegal(NAME, [item.push, pop]));
        }
        if item.pop.answered {
            return Err(illegal(NAME, [item.push, item.pop, pop]));
        }
        item.pop = pop;
    }

    for item in items {
        if item.pop.answered {
            parts.push(Part::Popped(item));
        } else if item.push.answered {
            parts.push(Part::Unclaimed(item.push));
        }
    }
    Ok((parts, unknown_pops))
}
