//! The calls of a set with elements replaced by numbers, so that the other modules compare
//! integers.

use crate::budget::{Budget, Halt};
use crate::fast::MISMATCHED_RESULT;
use crate::fast::layers::Span;
use crate::specs::register::Value;
use crate::specs::set::{Op, Ret, Set};
use crate::{Call, Finding};

/// What a call does, or what its answer says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CallKind {
    /// An add (`value` is true) or a remove.
    Change { element: u32, value: bool },
    /// A `contains` with its answer.
    Contains { element: u32, value: bool },
    /// A read, by its position among all reads.
    Read { read: u32 },
}

/// A call that can affect the verdict.
#[derive(Clone, Copy, Debug)]
pub(super) struct SetCall {
    pub(super) span: Span,
    pub(super) kind: CallKind,
}

/// All calls that can affect the verdict, sorted by start.
#[derive(Debug, Default)]
pub(super) struct SetHistory {
    pub(super) calls: Vec<SetCall>,
    /// For each element, whether it is in the set initially.
    pub initial: Vec<bool>,
    /// For each read, its index in `calls`.
    pub reads: Vec<u32>,
    /// For each read, the elements it shows, in ascending order.
    shown: Vec<Vec<u32>>,
}

impl SetHistory {
    /// Replaces the elements by numbers. Returns early with a finding if the history is trivially
    /// illegal or must be declined.
    pub(super) fn new<T: Value + Ord>(
        initial: &Set<T>,
        calls: &[Call<Set<T>>],
        budget: &mut Budget<'_>,
    ) -> Result<Result<Self, Finding>, Halt> {
        let mut elements: Vec<&T> = initial.0.iter().collect();
        elements.extend(calls.iter().filter_map(|call| match &call.op {
            Op::Add(element) | Op::Remove(element) | Op::Contains(element) => Some(element),
            Op::Read => None,
        }));
        budget.spend(2 * elements.len() as u64)?;
        elements.sort_unstable();
        elements.dedup();

        let number = |element: &T| elements.binary_search(&element).ok().map(|place| place as u32);
        let listed = |element: &T| number(element).expect("the element of every call is listed");
        let mut history = Self {
            initial: elements.iter().map(|element| initial.0.contains(*element)).collect(),
            ..Self::default()
        };

        for (place, call) in calls.iter().enumerate() {
            budget.spend(1)?;
            let span = Span::new(place, call);
            let ret = call.answer.as_ref().map(|answer| &answer.ret);
            let kind = match (&call.op, ret) {
                (Op::Add(element) | Op::Remove(element), None | Some(Ret::Done)) => {
                    let is_add = matches!(call.op, Op::Add(_));
                    CallKind::Change { element: listed(element), value: is_add }
                }
                (Op::Contains(element), Some(Ret::Bool(found))) => {
                    CallKind::Contains { element: listed(element), value: *found }
                }
                (Op::Read, Some(Ret::Items(items))) => {
                    budget.spend(items.len() as u64)?;
                    let known = items.iter().map_while(number);
                    let shown: Vec<u32> = known.collect();
                    if shown.len() < items.len() {
                        // The read shows an element that no call adds.
                        let calls = vec![span.call];
                        return Ok(Err(Finding::Illegal { by: super::NAME, calls }));
                    }
                    history.reads.push(history.calls.len() as u32);
                    history.shown.push(shown);
                    CallKind::Read { read: history.shown.len() as u32 - 1 }
                }
                // A read-only call of unknown outcome cannot affect the verdict.
                (Op::Read | Op::Contains(_), None) => continue,
                _ => return Ok(Err(Finding::Declined(MISMATCHED_RESULT))),
            };
            history.calls.push(SetCall { span, kind });
        }
        Ok(Ok(history))
    }

    /// Returns the elements that a read shows.
    pub(super) fn shown(&self, read: u32) -> &[u32] {
        &self.shown[read as usize]
    }

    /// Returns whether a read shows an element.
    pub(super) fn shows(&self, read: u32, element: u32) -> bool {
        self.shown(read).binary_search(&element).is_ok()
    }
}
