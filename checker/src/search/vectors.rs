//! Makes new vectors in the allocations of old ones.

/// Returns a vector of `count` copies of `value` that reuses the allocation of `buffer`.
pub(super) fn filled<T: Clone>(mut buffer: Vec<T>, count: usize, value: T) -> Vec<T> {
    buffer.clear();
    buffer.resize(count, value);
    buffer
}

/// Returns an empty vector with capacity for `most` elements that reuses the allocation of
/// `buffer`.
pub(super) fn emptied<T>(mut buffer: Vec<T>, most: usize) -> Vec<T> {
    buffer.clear();
    buffer.reserve(most);
    buffer
}
