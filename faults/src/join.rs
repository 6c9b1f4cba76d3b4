//! Waits for several futures within one task.

use crate::error::BoxFuture;
use std::future::poll_fn;
use std::task::Poll;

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
