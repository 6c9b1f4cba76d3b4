//! Waits for several futures within one task.

use crate::error::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};

/// Runs all futures concurrently in one task, so that dropping this future drops all of them. Returns the results in
/// completion order.
pub(crate) async fn run_all<T>(futures: FuturesUnordered<BoxFuture<'_, T>>) -> Vec<T> {
    futures.collect().await
}
