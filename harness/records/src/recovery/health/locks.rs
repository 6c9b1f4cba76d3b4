//! Finds the keys that seem locked, so that the next round of faults waits for them.
//!
//! A lock that has leaked is only proved by a whole limit without a fault, and the next restart would release it.
//! Nothing here is a verdict: for a correct system, the wait ends when the key is served.

use super::super::keys::keys_of;
use super::super::{Attempt, RecoveryClaim, Refusals, is_long_pause, time_between};
use history::Nanos;
use std::collections::BTreeMap;
use std::time::Duration;

/// Fewer refusals in a row are taken for contention.
const LEAST_REFUSALS: u64 = 10;
/// After so many times the limit, a key that is still not proved to be stuck holds up no further fault.
const LIMITS_OF_WAITING: u32 = 2;
/// The workload has left a key once it has passed over it for so many of its usual gaps.
const GAPS_UNTIL_LEFT: u64 = 20;
/// A key counts as left only after this multiple of its slowest refusal has passed.
const WAITS_UNTIL_LEFT: u32 = 2;

#[derive(Debug, Default)]
pub(super) struct Locks {
    /// The keys that were refused since their last success.
    refused: BTreeMap<String, Refused>,
    /// The keys among them that were refused often enough, and since when.
    suspects: BTreeMap<String, Nanos>,
    /// How many attempts on any key have ended while no fault was in effect.
    calm_attempts: u64,
}

#[derive(Debug, Default)]
struct Refused {
    /// How many came while no fault was in effect. Calm periods may be short, so they add up.
    count: u64,
    last: Nanos,
    /// The number of calm attempts at the first and at the last refusal.
    first_attempt: u64,
    last_attempt: u64,
    /// The longest time that a client waited for a refusal while no fault was in effect.
    longest_wait: Duration,
}

impl Refused {
    /// Returns whether the clients have gone on to other keys. Gaps are counted in attempts, because a fault can stop
    /// all clients for any time.
    fn is_left(&self, calm_attempts: u64, now: Nanos) -> bool {
        // Clients that wait for a lock together are refused together, and nothing is heard of them in between.
        if time_between(self.last, now) < self.longest_wait * WAITS_UNTIL_LEFT {
            return false;
        }

        let usual_gap = (self.last_attempt - self.first_attempt).div_ceil(self.count);
        calm_attempts - self.last_attempt > usual_gap * GAPS_UNTIL_LEFT
    }
}

impl Locks {
    /// `is_calm` says that no fault was in effect during the attempt.
    pub(super) fn add(&mut self, attempt: &Attempt<'_>, is_calm: bool, claim: &RecoveryClaim) {
        self.calm_attempts += u64::from(is_calm);
        if attempt.is_ok() && !self.refused.is_empty() {
            for key in keys_of(attempt) {
                self.refused.remove(&key);
                self.suspects.remove(&key);
            }
        }

        // Other functions, such as an acquire, may rightly be refused for ever.
        let must_succeed =
            attempt.f == "read" || claim.functions.unconditional.contains(&attempt.f);
        if attempt.is_ok()
            || !must_succeed
            || Refusals::of_error(attempt.error) != Some(Refusals::OfData)
        {
            return;
        }

        for key in keys_of(attempt) {
            let first = Refused { first_attempt: self.calm_attempts, ..Refused::default() };
            let refusals = self.refused.entry(key.clone()).or_insert(first);
            refusals.count += u64::from(is_calm);
            refusals.last = attempt.ended;
            refusals.last_attempt = self.calm_attempts;
            if is_calm {
                let wait = time_between(attempt.invoked, attempt.ended);
                refusals.longest_wait = refusals.longest_wait.max(wait);
            }
            if is_calm && refusals.count == LEAST_REFUSALS {
                self.suspects.insert(key, attempt.ended);
            }
        }
    }

    /// Returns whether clients still ask for a key that seems locked.
    pub(super) fn has_suspect(&self, now: Nanos, limit: Duration) -> bool {
        self.suspects.iter().any(|(key, since)| {
            let is_asked = |refusals: &Refused| {
                !is_long_pause(refusals.last, now, limit)
                    && !refusals.is_left(self.calm_attempts, now)
            };
            self.refused.get(key).is_some_and(is_asked)
                && time_between(*since, now) < limit.saturating_mul(LIMITS_OF_WAITING)
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::recovery::{Attempt, Input, LostTime, RecoveryClaim, RecoveryMonitor};
    use history::{Kind, Nanos};
    use serde_json::Value;
    use std::time::Duration;

    /// Attempts of the form `(seconds, count in each second, function, key, error)`.
    type Attempts = (std::ops::Range<u64>, usize, &'static str, &'static str, &'static str);

    /// Returns whether the next round may begin. A fault is in effect from 1 s to 5 s, and the limit is 10 s.
    /// The answer `locked` comes after a second, and all others at once.
    fn is_healthy(is_stated: bool, attempts: &[Attempts]) -> bool {
        let at = |second| Nanos(second * 1_000_000_000);
        let limit = Duration::from_secs(10);
        let mut machine = RecoveryMonitor::new(
            RecoveryClaim { limit, is_stated, ..RecoveryClaim::default() },
            LostTime::default(),
        );

        let end = attempts.iter().map(|(seconds, ..)| seconds.end).max().unwrap().max(6);
        for second in 0..end {
            match second {
                1 => machine.step(at(1), Input::Injected { id: 1, is_handover: false }),
                5 => machine.step(at(5), Input::Healed { id: 1 }),
                _ => {}
            }

            let other_key = (0..end, 1, "add", "other", "");
            for (seconds, count, f, key, error) in attempts.iter().cloned().chain([other_key]) {
                let attempt = Attempt {
                    f,
                    key: Some(key),
                    input: &Value::Null,
                    asked: None,
                    node: None,
                    invoked: at(second.saturating_sub(u64::from(error == "locked"))),
                    ended: at(second),
                    kind: if error.is_empty() { Kind::Ok } else { Kind::Fail },
                    error,
                    found_nothing: false,
                };
                for _ in (0..count).filter(|_| seconds.contains(&second)) {
                    machine.step(at(second), Input::Completed(attempt));
                }
            }
        }

        machine.is_healthy()
    }

    #[test]
    fn the_next_round_waits_for_a_key_that_seems_locked() {
        let refused = |seconds, count| (seconds, count, "add", "k", "conflict");
        let slow = |seconds| (seconds, 10, "add", "k", "locked");
        let busy = |seconds| (seconds, 50, "add", "busy", "");
        for (attempts, waits, why) in [
            (vec![refused(5..7, 5)], true, "a restart would release the lock"),
            (vec![refused(0..6, 5)], true, "calm periods add up"),
            (vec![refused(1..6, 5)], false, "a fault may block a transaction"),
            (vec![refused(5..8, 3)], false, "nine conflicts are contention"),
            (vec![refused(5..7, 5), (7..8, 1, "read", "k", "")], false, "the key was served"),
            (vec![refused(5..7, 5), refused(10..11, 0)], false, "nobody asks for the key"),
            (vec![refused(5..7, 5), busy(6..8)], false, "the clients have gone on to other keys"),
            (vec![refused(5..15, 1), busy(5..17)], true, "the key was always asked seldom"),
            (vec![slow(7..8), busy(7..9)], true, "the clients may be waiting for the lock again"),
            (vec![slow(7..8), busy(7..10)], false, "their answers would have come"),
            (vec![refused(5..27, 5)], false, "the wait has an end"),
            (vec![(5..7, 5, "acquire", "k", "locked")], false, "a lock may be held for ever"),
            (vec![(5..7, 5, "add", "k", "busy")], false, "the data is not the reason"),
        ] {
            assert_eq!(is_healthy(true, &attempts), !waits, "{why}");
        }

        assert!(is_healthy(false, &[refused(5..7, 5)]), "without a limit, no wait proves anything");
    }
}
