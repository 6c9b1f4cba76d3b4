//! The clocks for leases (`raft::lease`). Nothing else in a node uses these clocks.
//!
//! The steady clock is Linux's `CLOCK_BOOTTIME`. Unlike the monotonic clock that the timers use, it
//! keeps running while the machine is suspended. A leader that wakes up therefore notices that its
//! lease has expired. A follower's timers stop while it is suspended, which only delays its vote.
//! If a hypervisor stops all clocks of a machine, the declared clock drift is exceeded and lease
//! reads can be stale.

use std::time::{SystemTime, UNIX_EPOCH};

use nix::time::{ClockId, clock_gettime};

use crate::raft::ClockReading;

/// Returns the current time on the steady clock and on the wall clock.
pub(super) fn now() -> ClockReading {
    let steady =
        clock_gettime(ClockId::CLOCK_BOOTTIME).expect("Linux has had this clock since 2.6.39");
    let steady = std::time::Duration::from(steady);
    let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let micros = |time: std::time::Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
    ClockReading { steady: micros(steady), wall: micros(wall) }
}
