//! Shares work between a few threads.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;

/// Applies `work` to all items, which are begun in order. The results have the order of the items.
pub(crate) fn map_on_threads<T: Send, R: Send>(
    items: Vec<T>,
    threads: usize,
    work: &(dyn Fn(T) -> R + Sync),
) -> Vec<R> {
    let workers = threads.min(items.len());
    let results: Mutex<Vec<Option<R>>> = Mutex::new(items.iter().map(|_| None).collect());
    let queue = Mutex::new(items.into_iter().enumerate());
    let take_items = || {
        loop {
            let Some((place, item)) = lock_ignoring_poison(&queue).next() else { break };
            let result = work(item);
            lock_ignoring_poison(&results)[place] = Some(result);
        }
    };

    thread::scope(|scope| {
        for _ in 1..workers {
            scope.spawn(take_items);
        }
        take_items();
    });
    let results = results.into_inner().unwrap_or_else(PoisonError::into_inner);
    results.into_iter().flatten().collect()
}

/// Locks a mutex, ignoring poisoning. No code can panic in the middle of an update while it holds
/// one of these locks.
pub(crate) fn lock_ignoring_poison<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
