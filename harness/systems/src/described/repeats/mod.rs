//! Gives requests their ids, and sends changes again if the file claims that the store detects repeats.
//!
//! A change is repeated in three cases, and is one operation of the history in all of them:
//!
//! - Its outcome is unknown. It is repeated until the operation's deadline.
//! - It was answered, and the client acts as if the answer had been lost. Faults lose too few answers.
//! - Its operation has ended, and seconds later any client sends it again. Only such a *late* repeat can follow a
//!   snapshot and a restart. Its answer is ignored, and a second effect shows in later reads.
//!
//! `id` has the ids, and `schedule` chooses the requests for the last two cases. The clients do the sending.
//!
//! Invariants:
//! - An error of a repeat says nothing about the earlier copies, so it never changes the outcome.
//! - A repeat has the last number of its client id, because a store may remember no other.

mod id;
mod schedule;
#[cfg(test)]
pub(super) mod tests;

pub use id::{CLIENT, DENSE_NUMBER, NUMBER, RequestId};
pub use schedule::RepeatSchedule;

use crate::ClientNotes;
use crate::retry_timer::RetryTimer;
use recording::exchanges;
use records::RepeatCounts;
use schedule::LateRepeat;
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use workloads::{ClientError, ErrorClass, WRONG_ANSWER};

/// The id of one client, and its decisions to repeat.
pub struct Repeater {
    notes: Arc<dyn ClientNotes>,
    /// `None` if the next request needs a new id.
    pub client_id: Option<Value>,
    /// Whether the client repeats nothing. It then keeps its id for long, which finds a store that forgets clients.
    pub is_stopped: bool,
    /// Whether the last request was answered, so that a late repeat will probably be executed too.
    is_served: bool,
    last_id: Option<RequestId>,
}

/// A request that may have to be sent again. `T` is its answer.
pub struct OpenRequest<T> {
    pub id: RequestId,
    operation: Value,
    /// `None` if the request must not be repeated.
    schedule: Option<Arc<RepeatSchedule>>,
    timer: RetryTimer,
    first_outcome: Option<Result<T, ClientError>>,
    /// Whether a copy was sent before the current one.
    pub is_repeat: bool,
}

impl Repeater {
    pub fn new(notes: &Arc<dyn ClientNotes>) -> Self {
        Self {
            notes: Arc::clone(notes),
            client_id: None,
            is_stopped: false,
            is_served: false,
            last_id: None,
        }
    }

    /// Numbers the request for an operation, which has the fields of the client protocol.
    pub fn open<T>(&mut self, operation: Value, sends_id: bool, end: Instant) -> OpenRequest<T> {
        let client_id = self.client_id.get_or_insert_with(id::new_client_id);
        let id = match &self.last_id {
            Some(last) if last.client == *client_id => last.successor(),
            _ => RequestId::new(client_id.clone()),
        };
        self.last_id = Some(id.clone());
        let schedule = if sends_id && !self.is_stopped { self.notes.repeats() } else { None };
        OpenRequest {
            id,
            schedule: schedule.filter(|schedule| schedule.may_repeat(&operation)),
            operation,
            timer: RetryTimer::until(end),
            first_outcome: None,
            is_repeat: false,
        }
    }

    /// Returns a late repeat that the client is to send before `request`, in half of that request's time.
    pub fn late_repeat<T>(&self, request: &OpenRequest<T>) -> Option<(LateRepeat, Instant)> {
        if !self.is_served {
            return None;
        }
        let end = Instant::now() + request.timer.left()? / 2;
        Some((request.schedule.as_ref()?.take_due()?, end))
    }

    /// Takes the outcome of one copy of a request. Returns the outcome of the request, or `None` once it is time to
    /// send another copy.
    pub async fn record<T>(
        &mut self,
        request: &mut OpenRequest<T>,
        outcome: Result<T, ClientError>,
    ) -> Option<Result<T, ClientError>> {
        let Some(schedule) = &request.schedule else { return Some(self.close(request, outcome)) };
        if request.is_repeat {
            let was_answered = matches!(request.first_outcome, Some(Ok(_)));
            schedule.count(&outcome, was_answered, Duration::ZERO);
        }

        // If a repeat fails, the earlier outcome stands.
        let outcome = outcome.or_else(|error| request.first_outcome.take().unwrap_or(Err(error)));
        let why = match &outcome {
            Ok(_) if !request.is_repeat && schedule.drops_answer() => {
                "as if the answer had been lost"
            }
            // A wrong answer is indefinite too, but a repeat that succeeds would hide it.
            Err(error) if error.class == ErrorClass::Indefinite && error.code != WRONG_ANSWER => {
                "because the outcome is unknown"
            }
            _ => return Some(self.close(request, outcome)),
        };

        if !request.timer.may_skip_pause() {
            request.timer.pause().await;
        }
        if request.timer.left().is_none() {
            return Some(self.close(request, outcome));
        }

        exchanges::remark(&format!("{} {why}", RepeatCounts::REMARK));
        request.first_outcome = Some(outcome);
        request.is_repeat = true;
        None
    }

    /// Offers a request for a late repeat, and gives up the client id if it must not be used again.
    fn close<T>(
        &mut self,
        request: &OpenRequest<T>,
        outcome: Result<T, ClientError>,
    ) -> Result<T, ClientError> {
        self.is_served = outcome.is_ok();
        let is_unknown = matches!(&outcome, Err(error) if error.class == ErrorClass::Indefinite);
        let is_kept = match &request.schedule {
            Some(schedule) if is_unknown || outcome.is_ok() => {
                schedule.keep(&request.id, &request.operation, is_unknown)
            }
            _ => false,
        };
        let may_be_in_flight = is_unknown || request.is_repeat;
        // The store may have refused because the id has expired.
        if is_kept || may_be_in_flight || outcome.as_ref().is_err_and(schedule::is_refusal) {
            self.client_id = None;
        }
        outcome
    }
}
