//! Waits for the thread of a mechanism to end.

use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// How long [`join_thread`] waits.
const SHUTDOWN_LIMIT: Duration = Duration::from_secs(5);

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
