//! Maps each element to the call that adds it. No element may be added twice.
//!
//! The table is sorted: a lookup is a binary search, without hashing.

use super::layers::Span;

/// The calls that add elements, sorted by element.
pub(crate) struct AddLookup<'a, T> {
    sorted: Vec<(Span, &'a T)>,
}

impl<'a, T: Ord> AddLookup<'a, T> {
    /// Creates the table. Fails if two calls add the same element, or if a call adds an element
    /// that is present initially. The error contains the calls, sorted by element.
    pub(crate) fn new(
        mut calls: Vec<(Span, &'a T)>,
        is_initial: impl Fn(&T) -> bool,
    ) -> Result<Self, Vec<(Span, &'a T)>> {
        calls.sort_by(|a, b| a.1.cmp(b.1));
        let has_duplicate = calls.array_windows().any(|[earlier, later]| earlier.1 == later.1);
        let repeats_initial = calls.iter().any(|(_, element)| is_initial(element));
        if has_duplicate || repeats_initial { Err(calls) } else { Ok(Self { sorted: calls }) }
    }

    /// Returns the number of calls.
    pub(crate) fn len(&self) -> usize {
        self.sorted.len()
    }

    /// Returns the position in the table of the call that adds an element.
    pub(crate) fn find(&self, element: &T) -> Option<usize> {
        self.sorted.binary_search_by(|(_, other)| (*other).cmp(element)).ok()
    }

    /// Returns the span of the call at this position in the table.
    pub(crate) fn span(&self, number: usize) -> Span {
        self.sorted[number].0
    }

    /// Returns the spans of all calls, in the order of the table.
    pub(crate) fn spans(&self) -> impl Iterator<Item = Span> + '_ {
        self.sorted.iter().map(|(span, _)| *span)
    }
}
