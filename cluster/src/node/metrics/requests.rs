//! The durations and errors of clients' requests.
//!
//! The requests are the calls `Execute` and `OpenSession`, also on session streams.
//! A request counts once, on the node that the client called, with the answer that the client gets.
//! A request that a follower forwards thus does not count as refused, and not on the leader.

use std::sync::Arc;
use std::time::Instant;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;

use crate::proto::{
    Error, ErrorCode, OpenSessionResponse, Reason, Response, open_session_response, response,
};
use crate::wal::duration_histogram;

/// The reason for a session stream or a watch that is refused because too many are open.
const TOO_MANY_STREAMS: &str = "too_many_streams";
/// The codes of errors that have no reason.
const CODES: [ErrorCode; 3] =
    [ErrorCode::NotLeader, ErrorCode::SessionExpired, ErrorCode::SessionStale];
/// The reasons that an unknown outcome can have.
const UNKNOWN_REASONS: [Reason; 5] = [
    Reason::Deadline,
    Reason::LeadershipLost,
    Reason::ForwardBroken,
    Reason::Stopping,
    Reason::StorageFailed,
];

type ByReason = Family<[(&'static str, String); 1], Counter>;

/// Records the requests of a node. The default records nothing, and reads no clock.
#[derive(Clone, Default)]
pub(crate) struct RequestMetrics(Option<Arc<Instruments>>);

struct Instruments {
    durations: Family<[(&'static str, &'static str); 1], Histogram>,
    /// The two members of `durations`, so that a request needs no look-up.
    reads: Histogram,
    writes: Histogram,
    refused: ByReason,
    unknown: ByReason,
}

/// When a request arrived.
#[derive(Clone, Copy)]
pub(crate) struct Arrival {
    time: Option<Instant>,
    is_read: bool,
}

/// An answer to a client that may be an error.
pub(crate) trait Fallible {
    fn error(&self) -> Option<&Error>;
}

impl Fallible for Response {
    fn error(&self) -> Option<&Error> {
        let Some(response::Outcome::Error(error)) = &self.outcome else { return None };
        Some(error)
    }
}

impl Fallible for OpenSessionResponse {
    fn error(&self) -> Option<&Error> {
        let Some(open_session_response::Outcome::Error(error)) = &self.outcome else { return None };
        Some(error)
    }
}

impl RequestMetrics {
    /// Creates metrics that record. Every counter starts at 0, because Prometheus sees no increase
    /// in a series that begins with 1.
    pub(crate) fn enabled() -> RequestMetrics {
        let durations = Family::new_with_constructor(duration_histogram as fn() -> Histogram);
        let reads = durations.get_or_create_owned(&[("kind", "read")]);
        let writes = durations.get_or_create_owned(&[("kind", "write")]);
        let refused = ByReason::default();
        let unknown = ByReason::default();
        let reasons = (1..).map_while(|number: i32| Reason::try_from(number).ok());
        let names = reasons.map(|reason| reason.as_str_name());
        for name in names.chain(CODES.map(|code| code.as_str_name())).chain([TOO_MANY_STREAMS]) {
            add(&refused, name, 0);
        }
        for reason in UNKNOWN_REASONS {
            add(&unknown, reason.as_str_name(), 0);
        }
        RequestMetrics(Some(Arc::new(Instruments { durations, reads, writes, refused, unknown })))
    }

    /// Notes that a request has arrived.
    pub(crate) fn arrive(&self, is_read: bool) -> Arrival {
        Arrival { time: self.0.is_some().then(Instant::now), is_read }
    }

    /// Records the answer to a request. A refusal is often immediate, so it has no duration: an
    /// overloaded node would otherwise look fast.
    pub(crate) fn record(&self, arrival: Arrival, answer: &impl Fallible) {
        // Both are `None` if metrics are disabled.
        let (Some(metrics), Some(time)) = (&self.0, arrival.time) else { return };
        if let Some(error) = answer.error() {
            let name = match error.reason() {
                Reason::Unspecified => error.code().as_str_name(),
                reason => reason.as_str_name(),
            };
            if error.code() != ErrorCode::UnknownOutcome {
                return add(&metrics.refused, name, 1);
            }
            add(&metrics.unknown, name, 1);
        }
        let durations = if arrival.is_read { &metrics.reads } else { &metrics.writes };
        durations.observe(time.elapsed().as_secs_f64());
    }

    /// Counts a session stream or a watch that was refused because too many are open.
    pub(crate) fn refuse_stream(&self) {
        if let Some(metrics) = &self.0 {
            add(&metrics.refused, TOO_MANY_STREAMS, 1);
        }
    }

    pub(super) fn register(&self, registry: &mut Registry) {
        let Some(metrics) = &self.0 else { return };
        let help = "The time from a request to its answer, unless it was refused";
        registry.register("request_duration_seconds", help, metrics.durations.clone());
        let help = "Requests that were answered with an error and had no effect";
        registry.register("requests_refused", help, metrics.refused.clone());
        let help = "Requests that were answered with an unknown outcome";
        registry.register("requests_unknown", help, metrics.unknown.clone());
    }
}

/// Adds to the counter for a name from `kv.proto`: `REASON_DISK_FULL` has the label `disk_full`.
fn add(counters: &ByReason, name: &str, count: u64) {
    let label = name.trim_start_matches("REASON_").trim_start_matches("ERROR_CODE_");
    counters.get_or_create(&[("reason", label.to_ascii_lowercase())]).inc_by(count);
}
