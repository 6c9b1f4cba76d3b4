//! Makes new vectors in the allocations of old ones, and measures their memory.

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

/// Returns the memory that `vector` needs if `more` elements are added, in bytes. A full vector is
/// copied into one twice as large, and both allocations count.
pub(super) fn bytes_with<T>(vector: &Vec<T>, more: usize) -> u64 {
    let now = (vector.capacity() * size_of::<T>()) as u64;
    if vector.len() + more > vector.capacity() { 3 * now } else { now }
}
