//! Waits for conditions, with a limit that only a hang reaches.

use std::time::{Duration, Instant};

/// How long anything may take, even on a busy machine.
pub(crate) const PATIENCE: Duration = Duration::from_secs(120);

/// Returns whether `condition` becomes true within [`PATIENCE`].
#[must_use]
pub(crate) fn comes_true(mut condition: impl FnMut() -> bool) -> bool {
    let start = Instant::now();
    while !condition() {
        if start.elapsed() > PATIENCE {
            return false;
        }
        // A long wait leaves the processor to the processes that it waits for.
        std::thread::sleep(Duration::from_millis(2) + start.elapsed() / 50);
    }
    true
}
