//! The attempts of clients at one duty, up to the first success.

use super::{
    Delay, Duty, RecoveryClaim, UNKNOWN_REDIRECT, Wait, is_redirect, is_refusal, time_between,
};
use history::{Kind, Nanos, NodeId};
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;

/// The prefix of the error codes of operations that were not sent, because the client program was not ready.
const NOT_SENT: &str = "client-not-";
/// A pause between two attempts may take at most one part in this many of the limit.
const PAUSES_PER_LIMIT: u32 = 3;
/// With pauses between them, fewer failures are taken for chance.
const LEAST_SCATTERED: u64 = 5;
/// How many different errors a streak counts. Errors may contain numbers that never repeat.
const MAX_ERRORS: usize = 1000;
/// After these shares of the limit, clients that still fail are replaced. Lost time may extend a wait beyond the limit.
const RENEWALS: [f64; 5] = [0.5, 0.75, 0.9, 1.5, 3.0];
/// A success came at once if it took less than this share of the wait.
const QUICK_SHARE: f64 = 0.25;

/// Returns whether clients were silent for so long that failures before and after prove nothing about the time between.
pub fn is_long_pause(from: Nanos, to: Nanos, limit: Duration) -> bool {
    time_between(from, to) > limit / PAUSES_PER_LIMIT
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Access {
    Write,
    Read,
}

impl Access {
    pub fn new(is_read: bool) -> Self {
        if is_read { Self::Read } else { Self::Write }
    }
}

/// An operation that has ended.
#[derive(Clone, Copy, Debug)]
pub struct Attempt<'a> {
    pub f: &'a str,
    pub key: Option<&'a str>,
    pub input: &'a Value,
    /// The node that the invocation names, or else the node that answered.
    pub asked: Option<NodeId>,
    /// The node that answered, or was asked last.
    pub node: Option<NodeId>,
    pub invoked: Nanos,
    pub ended: Nanos,
    pub kind: Kind,
    /// Empty if the operation succeeded.
    pub error: &'a str,
    /// Whether the answer was null.
    pub found_nothing: bool,
}

impl Attempt<'_> {
    pub(super) fn is_ok(&self) -> bool {
        self.kind == Kind::Ok
    }

    pub(super) fn was_sent(&self) -> bool {
        self.kind != Kind::Fail || !self.error.starts_with(NOT_SENT)
    }

    pub(super) fn was_redirected(&self) -> bool {
        (self.kind == Kind::Fail && is_redirect(self.error)) || self.error == UNKNOWN_REDIRECT
    }

    /// Returns whether the state may have kept the operation from completing. That of a recovery key never does.
    pub(super) fn may_have_waited(&self, claim: &RecoveryClaim) -> bool {
        let is_of_recovery = self.key.is_some_and(|key| key.starts_with("recovery-"));
        claim.may_wait(self.f) && !self.is_ok() && !self.was_redirected() && !is_of_recovery
    }

    /// Returns the steps of a transaction.
    pub(super) fn steps(&self) -> Option<&[Value]> {
        if self.f != "txn" {
            return None;
        }
        Some(self.input.as_array().map(Vec::as_slice).unwrap_or_default())
    }

    /// Returns whether this is a read or a read-only transaction.
    pub(super) fn only_reads(&self, claim: &RecoveryClaim) -> bool {
        claim.functions.reads.contains(&self.f)
            || self.steps().is_some_and(|steps| steps.iter().all(|step| step[0] == "r"))
    }

    /// Returns whether the operation may change the state.
    pub fn is_change(&self, claim: &RecoveryClaim) -> bool {
        !self.only_reads(claim) && !claim.functions.subscriptions.contains(&self.f)
    }

    /// Returns whether no state of the data keeps the operation from succeeding at once.
    pub fn must_succeed(&self, claim: &RecoveryClaim) -> bool {
        !claim.functions.subscriptions.contains(&self.f)
            && (self.only_reads(claim) || claim.functions.unconditional.contains(&self.f))
    }

    /// Returns whether the node that was asked has failed to serve, whatever the data is. A redirect counts.
    pub fn is_unserved(&self, claim: &RecoveryClaim) -> bool {
        if self.is_ok() || !self.was_sent() || self.may_have_waited(claim) {
            return false;
        }
        let is_refused = self.must_succeed(claim) && is_refusal(self.error);
        let has_timed_out =
            self.kind == Kind::Info && !claim.functions.subscriptions.contains(&self.f);
        is_refused || has_timed_out || self.was_redirected()
    }
}

/// Attempts in a row that failed, and the success that followed them.
#[derive(Clone, Debug, Default)]
pub struct Streak {
    /// When the first attempt began. The limit counts from then, because a system need not serve unasked.
    pub from: Nanos,
    /// When the last failed attempt ended.
    pub failed_until: Nanos,
    /// Until when clients have kept asking, also for other things that failed.
    pub(super) asked_until: Nanos,
    /// When the first success began and ended.
    success: Option<(Nanos, Nanos)>,
    pub errors: BTreeMap<String, u64>,
    /// The span and the number of all failures, including those before a pause.
    scattered: Option<(Wait, u64)>,
    /// When the first failed attempt ended.
    first_failure: Option<Nanos>,
    /// Whether an attempt that began after that has failed too.
    pub(super) has_failed_again: bool,
}

impl Streak {
    pub(super) fn new(from: Nanos) -> Self {
        Self { from, failed_until: from, asked_until: from, ..Self::default() }
    }

    /// Begins anew after a pause.
    pub(super) fn restart(&mut self, from: Nanos) {
        *self = Self { scattered: self.scattered, ..Self::new(from) };
    }

    /// Returns the wait if it took the limit, or else the span of scattered failures that suggest so.
    pub(super) fn long_wait(&self, limit: Duration) -> Option<Wait> {
        let scattered = self.scattered.filter(|(_, count)| *count >= LEAST_SCATTERED);
        [self.wait()]
            .into_iter()
            .chain(scattered.map(|(span, _)| span))
            .find(|wait| wait.length() >= limit)
    }

    /// Returns whether clients have stopped asking before the limit was reached.
    pub(super) fn has_lapsed(&self, now: Nanos, limit: Duration) -> bool {
        self.success.is_none()
            && self.wait().length() < limit
            && is_long_pause(self.asked_until, now, limit)
    }

    /// Counts an attempt, unless it began after the first success. A further success that began earlier is treated
    /// like a failure, because its client has waited too.
    pub(super) fn add(&mut self, attempt: &Attempt<'_>, is_success: bool) {
        if self.success.is_some_and(|(invoked, _)| attempt.invoked >= invoked) {
            return;
        }
        self.from = self.from.min(attempt.invoked);
        if is_success && self.success.is_none() {
            self.success = Some((attempt.invoked, attempt.ended));
        } else {
            self.add_failure(attempt);
        }
    }

    /// Extends the time of the failures to the end of this attempt, and counts the attempt and its error.
    fn add_failure(&mut self, attempt: &Attempt<'_>) {
        let first_failure = *self.first_failure.get_or_insert(attempt.ended);
        // An attempt that was already under way at the first failure is no retry.
        self.has_failed_again |= attempt.invoked >= first_failure;
        self.failed_until = self.failed_until.max(attempt.ended);
        self.asked_until = self.asked_until.max(attempt.ended);
        if self.success.is_none() {
            let from = self.scattered.map_or(self.from, |(span, _)| span.from);
            let span = Wait { from, to: self.failed_until, has_ended: false };
            self.scattered = Some((span, self.failures() + 1));
        }
        if let Some(count) = self.errors.get_mut(attempt.error) {
            *count += 1;
        } else if !attempt.error.is_empty() && self.errors.len() < MAX_ERRORS {
            self.errors.insert(attempt.error.to_owned(), 1);
        }
    }

    /// Returns the number of failures before the first success.
    pub(super) fn failures(&self) -> u64 {
        self.scattered.map_or(0, |(_, count)| count)
    }

    /// Returns the last time at which the failures called for new clients.
    pub(super) fn last_renewal(&self, limit: Duration) -> Option<Nanos> {
        let times = RENEWALS
            .map(|share| Nanos(self.from.0.saturating_add(limit.mul_f64(share).as_nanos() as u64)));
        times.into_iter().rfind(|time| self.success.is_none() && *time <= self.failed_until)
    }

    /// Returns whether only the first attempts hung, and the next one was served at once.
    pub(super) fn may_be_dead_connection(&self) -> bool {
        let quick = self.wait().length().mul_f64(QUICK_SHARE);
        !self.has_failed_again
            && self.success.is_some_and(|(invoked, ended)| time_between(invoked, ended) < quick)
    }

    /// Returns the time from the first attempt to the end of the first success.
    pub fn took(&self) -> Option<Duration> {
        self.success.map(|(_, ended)| time_between(self.from, ended))
    }

    /// Returns the wait that the attempts prove. It leaves out a pause before the success.
    pub fn wait(&self) -> Wait {
        let to = match self.success {
            Some((invoked, ended)) => {
                let pause_ns = invoked.0.saturating_sub(self.failed_until.0);
                Nanos(ended.0.saturating_sub(pause_ns))
            }
            None => self.failed_until,
        };
        Wait { from: self.from, to, has_ended: self.success.is_some() }
    }

    pub fn delay(&self, duty: Duty) -> Delay {
        Delay { duty, wait: self.wait(), attempts: Some(self.clone()) }
    }
}
