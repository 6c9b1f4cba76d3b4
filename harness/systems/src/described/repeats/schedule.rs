//! Chooses the requests of a run that are repeated on purpose, and counts all repeats.

use super::id::RequestId;
use history::Nanos;
use parking_lot::Mutex;
use recording::exchanges::{self, Exchange};
use records::recovery::is_redirect;
use records::{LateSending, RepeatCounts};
use serde_json::Value;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::Instant;
use workloads::{ClientError, ErrorClass};

/// One in this many answers is treated as lost.
const ANSWERS_PER_DROP: u64 = 10;
/// How often an answered request is kept for a late repeat.
const KEEP_INTERVAL: Duration = Duration::from_millis(500);
/// The delays of late repeats, which take turns.
const DELAYS_S: [u64; 4] = [1, 4, 10, 25];
/// No older request is repeated, because a store may let its ids expire.
const AGE_LIMIT: Duration = Duration::from_secs(50);
/// The most requests that wait for a late repeat.
const MAX_WAITING: usize = 256;
/// The most late repeats that a run records.
const MAX_RECORDED: usize = 10_000;

/// What the clients of a run share about repeats.
pub struct RepeatSchedule {
    /// The functions that are never repeated.
    exempt: &'static [&'static str],
    state: Mutex<ScheduleState>,
}

#[derive(Default)]
struct ScheduleState {
    answers: u64,
    kept: usize,
    last_kept_at: Option<Instant>,
    waiting: Vec<LateRepeat>,
    counts: RepeatCounts,
    sent: Vec<LateSending>,
}

/// The request of an operation that has ended.
pub struct LateRepeat {
    pub id: RequestId,
    pub operation: Value,
    was_answered: bool,
    ended_at: Instant,
    delay: Duration,
    exchange: Exchange,
    schedule: Weak<RepeatSchedule>,
}

impl RepeatSchedule {
    pub fn new(exempt: &'static [&'static str]) -> Self {
        Self { exempt, state: Mutex::default() }
    }

    pub fn counts(&self) -> RepeatCounts {
        self.state.lock().counts
    }

    pub fn late_sendings(&self) -> Vec<LateSending> {
        self.state.lock().sent.clone()
    }

    pub(super) fn may_repeat(&self, operation: &Value) -> bool {
        self.exempt.iter().all(|f| operation["f"] != *f)
    }

    /// Counts an answer, and returns whether to treat it as lost.
    pub(super) fn drops_answer(&self) -> bool {
        let mut state = self.state.lock();
        state.answers += 1;
        state.answers % ANSWERS_PER_DROP == 1
    }

    /// Keeps a request for a late repeat if its outcome `is_unknown`, or if none was kept lately. Returns whether it did.
    pub(super) fn keep(
        self: &Arc<Self>,
        id: &RequestId,
        operation: &Value,
        is_unknown: bool,
    ) -> bool {
        let mut state = self.state.lock();
        let is_due = state.last_kept_at.is_none_or(|time| time.elapsed() >= KEEP_INTERVAL);
        // The second effect of a `delete` looks like a lost write, and the proof would not show the `delete`.
        let is_wanted = is_unknown || (is_due && operation["f"] != "delete");
        if !is_wanted || state.waiting.len() == MAX_WAITING {
            return false;
        }

        let delay = Duration::from_secs(DELAYS_S[state.kept % DELAYS_S.len()]);
        state.kept += 1;
        state.last_kept_at = Some(Instant::now());
        state.waiting.push(LateRepeat {
            id: id.clone(),
            operation: operation.clone(),
            was_answered: !is_unknown,
            ended_at: Instant::now(),
            delay,
            exchange: Exchange::current(),
            schedule: Arc::downgrade(self),
        });
        true
    }

    pub(super) fn take_due(&self) -> Option<LateRepeat> {
        let waiting = &mut self.state.lock().waiting;
        waiting.retain(|repeat| repeat.ended_at.elapsed() < AGE_LIMIT);
        let place = waiting.iter().position(|repeat| repeat.ended_at.elapsed() >= repeat.delay)?;
        Some(waiting.remove(place))
    }

    /// Counts a repeat if the store has answered it, or has refused a request that `was_answered` before. Other
    /// refusals may only be those of an outage.
    pub(super) fn count<T>(
        &self,
        outcome: &Result<T, ClientError>,
        was_answered: bool,
        delay: Duration,
    ) {
        let counts = &mut self.state.lock().counts;
        match outcome {
            Ok(_) => counts.answered += 1,
            Err(error) if was_answered && is_refusal(error) => counts.refused += 1,
            Err(_) => return,
        }
        counts.longest_delay_s = counts.longest_delay_s.max(delay.as_secs());
    }
}

impl LateRepeat {
    /// Awaits the sending of this repeat, and adds it to the exchange of its own operation.
    pub async fn record<T>(&self, send: impl Future<Output = Result<T, ClientError>>) {
        let delay = self.ended_at.elapsed();
        let seconds = delay.as_secs_f64();
        let remark =
            format!("{} {seconds:.1} s after the operation had ended", RepeatCounts::REMARK);
        // The run may end during the repeat, so the remark is stored first.
        self.exchange.extend(async { exchanges::remark(&remark) }).await;
        let outcome = self.exchange.extend(send).await;
        if let Some(schedule) = self.schedule.upgrade() {
            schedule.count(&outcome, self.was_answered, delay);
            let after = [delay, self.ended_at.elapsed()].map(|time| Nanos(time.as_nanos() as u64));
            let sent = &mut schedule.state.lock().sent;
            if sent.len() < MAX_RECORDED {
                sent.push(LateSending { invoked: self.exchange.invoked, after });
            }
        }
    }
}

/// Returns whether a node has refused a request for another reason than its role.
pub(super) fn is_refusal(error: &ClientError) -> bool {
    let is_unsent =
        ["no-connection", "client-not-ready", "client-not-started"].contains(&error.code);
    error.class == ErrorClass::Definite && !is_unsent && !is_redirect(error.code)
}
