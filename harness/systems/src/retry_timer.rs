//! The pauses between the attempts of an operation.

use std::time::Duration;
use tokio::time::Instant;

/// The initial backoff between attempts. It doubles each time.
const FIRST_PAUSE: Duration = Duration::from_millis(20);
/// The maximum backoff between attempts.
const LONGEST_PAUSE: Duration = Duration::from_millis(160);
/// How many consecutive attempts may skip the backoff.
const MAX_SKIPS: u32 = 2;
/// The minimum timeout of an attempt. If less time is left, an operation makes only its first
/// attempt.
pub const SHORTEST_ATTEMPT: Duration = Duration::from_millis(5);

/// The retry state of one operation: its deadline, its next backoff, and the number of attempts
/// since the last backoff.
pub struct RetryTimer {
    deadline: Instant,
    pause: Duration,
    skips: u32,
}

impl RetryTimer {
    pub fn until(deadline: Instant) -> Self {
        Self { deadline, pause: FIRST_PAUSE, skips: 0 }
    }

    /// Returns the time until the deadline, or `None` if it is too short for another attempt.
    pub fn left(&self) -> Option<Duration> {
        let left = self.deadline.saturating_duration_since(Instant::now());
        (left >= SHORTEST_ATTEMPT).then_some(left)
    }

    pub fn may_skip_pause(&mut self) -> bool {
        self.skips += 1;
        self.skips <= MAX_SKIPS
    }

    pub async fn pause(&mut self) {
        let end = (Instant::now() + self.pause).min(self.deadline);
        tokio::time::sleep_until(end).await;
        self.pause = (self.pause * 2).min(LONGEST_PAUSE);
        self.skips = 0;
    }
}
