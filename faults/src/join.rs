//! Waits for several futures within one task, or for a thread.

use crate::error::BoxFuture;
use std::future::poll_fn;
use std::task::Poll;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// How long [`join_thread`] waits.
const SHUTDOWN_LIMIT: Duration = Duration::from_secs(5);

/// Runs all futures concurrently in one task, so that dropping this future drops all of them. Returns the results in
/// completion order.
pub(crate) async fn run_all<T>(mut futures: Vec<BoxFuture<'_, T>>) -> Vec<T> {
    let mut results = Vec::new();
    poll_fn(|context| {
        futures.retain_mut(|future| match future.as_mut().poll(context) {
            Poll::Ready(result) => {
                results.push(result);
                false
            }
            Poll::Pending => true,
        });
        if futures.is_empty() { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
    results
}

/// Waits for a thread that was told to end, but not for longer than [`SHUTDOWN_LIMIT`].
pub(crate) fn join_thread(thread: JoinHandle<()>) {
    let deadline = Instant::now() + SHUTDOWN_LIMIT;
    while !thread.is_finished() && Instant::now() < deadline {
        std::thread::sleep(Duration::from_micros(200));
    }
    if thread.is_finished() {
        // A panic in the thread has already been printed, and all its connections are closed.
        let _ = thread.join();
    }
}
