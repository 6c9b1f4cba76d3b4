//! Computes when the bytes of a slow direction are due, from the delay, jitter, stalls, rate limit
//! and write size.
//!
//! Due times never decrease within a direction, so bytes are never reordered. The rate limit applies to the whole link:
//! its connections queue behind each other, as on a real wire.

use super::active_plan::{ActivePlan, CurrentRule};
use super::direction::Direction;
use faults::{Pace, SLOT};
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::Instant;

/// With a rate limit, each second's bytes are split into at least this many pieces, so that they
/// arrive evenly.
const PIECES_PER_SECOND: u64 = 50;

/// The timing state of one slow direction.
#[derive(Debug)]
pub(super) struct Pacer {
    link_number: u32,
    /// The latest due time so far. Later bytes must not be delivered before it.
    last: Option<Instant>,
    /// When the link finishes sending its queued bytes; `None` without a rate limit.
    busy_until: Option<Rc<Cell<Instant>>>,
}

impl Pacer {
    pub(super) fn new(
        direction: Direction,
        current_rule: &CurrentRule,
        active_plan: &ActivePlan,
    ) -> Self {
        let mut pacer = Self { link_number: direction.link_number(), last: None, busy_until: None };
        pacer.follow(current_rule, active_plan);
        pacer
    }

    /// Adapts to a new plan.
    pub(super) fn follow(&mut self, current_rule: &CurrentRule, active_plan: &ActivePlan) {
        let limited = current_rule.rule.pace.bytes_per_second > 0;
        self.busy_until = limited.then(|| active_plan.busy_until(self.link_number));
        if !current_rule.rule.is_slow() {
            self.last = None;
        }
    }

    /// Returns the arrival time of data that is sent at time `leaves`.
    pub(super) fn due(&mut self, current_rule: &CurrentRule, leaves: Instant) -> Instant {
        let rule = &current_rule.rule;
        let slot =
            current_rule.since.map_or(0, |since| (leaves - since).as_millis() / SLOT.as_millis());
        let slot = u64::try_from(slot).unwrap_or(u64::MAX);
        let due = leaves + rule.delay + rule.pace.extra(self.link_number, slot);
        self.last = self.last.max(Some(due));
        self.last.unwrap_or(due)
    }

    /// Returns the size of the next piece of these bytes, and its due time.
    pub(super) fn piece(
        &mut self,
        current_rule: &CurrentRule,
        bytes: usize,
        now: Instant,
    ) -> (usize, Instant) {
        let pace = &current_rule.rule.pace;
        let size = bytes.min(largest_piece(pace));
        // Only a link with a rate limit has `busy_until`. The piece leaves when the link has sent
        // it, after all earlier bytes.
        let leaves = self.busy_until.as_ref().map_or(now, |busy_until| {
            let seconds = size as f64 / pace.bytes_per_second as f64;
            busy_until.set(busy_until.get().max(now) + Duration::from_secs_f64(seconds));
            busy_until.get()
        });
        let due = self.due(current_rule, leaves);
        let pause = if pace.slice_bytes > 0 { pace.slice_pause } else { Duration::ZERO };
        self.last = Some(due + pause);
        (size, due)
    }
}

fn largest_piece(pace: &Pace) -> usize {
    let evenly = pace.bytes_per_second.div_ceil(PIECES_PER_SECOND);
    let limits = [evenly, u64::from(pace.slice_bytes)];
    let least = limits.into_iter().filter(|&limit| limit > 0).min();
    usize::try_from(least.unwrap_or(u64::MAX)).unwrap_or(usize::MAX)
}
