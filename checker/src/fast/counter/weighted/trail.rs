//! Records how each partial solution of a beam search came about.

/// The step before the first one.
pub(super) const START: u32 = u32::MAX;

/// A tree of steps. Each step has the number of the previous step, and the calls that it adds to
/// the order. A partial solution holds only the number of its last step, so it is cheap to copy.
#[derive(Default)]
pub(super) struct Trail(Vec<(u32, Vec<u32>)>);

impl Trail {
    /// Adds a step after the step `before`, and returns its number.
    pub(super) fn push(&mut self, before: u32, calls: Vec<u32>) -> u32 {
        self.0.push((before, calls));
        self.0.len() as u32 - 1
    }

    /// Returns the number of steps.
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns the calls of each step from the first one to `last`.
    pub(super) fn into_path(mut self, mut last: u32) -> Vec<Vec<u32>> {
        let mut path = Vec::new();
        while let Some((before, calls)) = self.0.get_mut(last as usize) {
            path.push(std::mem::take(calls));
            last = *before;
        }
        path.reverse();
        path
    }
}
