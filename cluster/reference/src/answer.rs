//! Classifies a node's errors and missing answers as definite or indefinite, in one table.
//!
//! Only a typed error from the node itself can be definite. A bare gRPC status is never definite,
//! because the transport creates such statuses too. For example, a broken connection becomes
//! UNAVAILABLE, and the node may or may not have received the request.
//!
//! This table classifies one attempt. If an operation has several attempts, `super::attempt_log`
//! decides its outcome.

use cluster::proto::{self, ErrorCode, Reason};
use workloads::ErrorClass::{self, Definite, Indefinite};
use workloads::{KvAnswer, KvOperation};

/// What to do after a failed attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// Make another attempt, on the leader if the node named it.
    Retry,
    /// Give up: another attempt with this session and sequence number would fail in the same way.
    Stop,
}

/// One way in which an attempt fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Row {
    /// The error code in the history.
    pub code: &'static str,
    /// Whether the error proves that this attempt had no effect.
    pub class: ErrorClass,
    /// What to do next.
    pub next: Next,
    /// Why the error has this class, in one sentence.
    pub about: &'static str,
}

macro_rules! table {
    ($($(#[$doc:meta])* $name:ident = $code:literal, $class:ident, $next:ident, $about:literal;)*) => {
        $($(#[$doc])* pub const $name: Row =
            Row { code: $code, class: $class, next: Next::$next, about: $about };)*
        /// Every way in which an attempt can fail.
        #[cfg(test)]
        pub(crate) const TABLE: &[Row] = &[$($name),*];
    };
}

table! {
    /// The node is not the leader (NOT_LEADER).
    NOT_LEADER = "not-leader", Definite, Retry,
        "the node does not lead and has not passed the attempt on";
    /// The node has too many requests (DEFINITELY_NOT_APPLIED).
    OVERLOADED = "overloaded", Definite, Retry,
        "the node's queue is full and it refused the attempt before it entered";
    /// The request is too large (DEFINITELY_NOT_APPLIED).
    TOO_LARGE = "too-large", Definite, Stop,
        "the key or value is over the node's limit, which no retry changes";
    /// The request is malformed (DEFINITELY_NOT_APPLIED).
    MALFORMED = "malformed", Definite, Stop,
        "the node does not accept such a request, which no retry changes";
    /// Another leader's entry was committed in place of the request (DEFINITELY_NOT_APPLIED).
    SUPERSEDED = "superseded", Definite, Retry,
        "another leader's entry was committed in its place, so it will never be applied";
    /// The node is stopping (DEFINITELY_NOT_APPLIED).
    STOPPING = "stopping", Definite, Retry,
        "the node is shutting down and refused the attempt before it entered";
    /// The node knows no leader (DEFINITELY_NOT_APPLIED).
    NO_LEADER = "no-leader", Definite, Retry,
        "the node knew no leader to pass the attempt on to, and kept nothing of it";
    /// The node could not connect to the leader to forward the request (DEFINITELY_NOT_APPLIED).
    FORWARD_REFUSED = "forward-refused", Definite, Retry,
        "the node could not connect to the leader, so nothing of the attempt left it";
    /// The lease does not exist (DEFINITELY_NOT_APPLIED).
    LEASE_NOT_FOUND = "lease-not-found", Definite, Stop,
        "the lease has ended, which no retry changes";
    /// The node no longer has the changes that a watch asks for (DEFINITELY_NOT_APPLIED).
    COMPACTED = "compacted", Definite, Stop,
        "the node has forgotten the changes of this revision";
    /// The request was not applied for another reason (DEFINITELY_NOT_APPLIED).
    NOT_APPLIED = "not-applied", Definite, Retry,
        "the node says that the attempt did nothing and never will";
    /// The node's deadline passed (UNKNOWN_OUTCOME).
    NODE_DEADLINE = "node-deadline", Indefinite, Retry,
        "the node gave up waiting for the outcome, which may still come";
    /// The node lost its leadership (UNKNOWN_OUTCOME).
    LEADERSHIP_LOST = "leadership-lost", Indefinite, Retry,
        "the node lost its leadership with the entry in its log, where the next leader may find it";
    /// The node's storage failed (UNKNOWN_OUTCOME).
    STORAGE_FAILED = "storage-failed", Indefinite, Retry,
        "the node could not write its log, but may have sent the entry to others";
    /// The connection broke while the request was forwarded (UNKNOWN_OUTCOME).
    FORWARD_BROKEN = "forward-broken", Indefinite, Retry,
        "the attempt was passed on to the leader and its answer did not come back";
    /// The outcome is unknown for another reason (UNKNOWN_OUTCOME).
    UNKNOWN_OUTCOME = "unknown-outcome", Indefinite, Retry,
        "the node itself does not know whether the attempt happens";
    /// The session has expired (SESSION_EXPIRED).
    SESSION_EXPIRED = "session-expired", Definite, Stop,
        "the session is gone, so this attempt did nothing and no later one can";
    /// The request was applied earlier, but its answer is no longer stored (SESSION_STALE).
    SESSION_STALE = "session-stale", Indefinite, Stop,
        "an earlier attempt happened, but its answer is no longer kept";
    /// An answer that is unknown or does not match the request.
    PROTOCOL = "protocol", Indefinite, Stop,
        "the answer does not fit the operation, which is a violation and says nothing about the outcome";
    /// No answer came in time.
    TIMEOUT = "timeout", Indefinite, Retry,
        "no answer came in time; the outcome is unknown";
    /// A gRPC status that carries no typed error from the node.
    STATUS = "connection", Indefinite, Retry,
        "the connection failed before the node answered";
}

/// A failed attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttemptError {
    /// The row of the table that describes the error.
    pub row: Row,
    /// The ID of the leader that the node knows of; 0 if there is none.
    pub leader: u64,
    /// The text of the original error.
    pub message: String,
}

impl AttemptError {
    /// Creates an error that names no leader.
    #[must_use]
    pub fn new(row: Row, message: impl Into<String>) -> Self {
        Self { row, leader: 0, message: message.into() }
    }
}

/// Classifies a node's typed error.
#[must_use]
pub(crate) fn of_error(error: proto::Error) -> AttemptError {
    let reason = error.reason();
    let row = match error.code() {
        ErrorCode::NotLeader => NOT_LEADER,
        ErrorCode::DefinitelyNotApplied => match reason {
            Reason::Overloaded => OVERLOADED,
            Reason::TooLarge => TOO_LARGE,
            Reason::Malformed => MALFORMED,
            Reason::Superseded => SUPERSEDED,
            Reason::Stopping => STOPPING,
            Reason::NoLeader => NO_LEADER,
            Reason::ForwardRefused => FORWARD_REFUSED,
            Reason::LeaseNotFound => LEASE_NOT_FOUND,
            Reason::RevisionTooOld => COMPACTED,
            _ => NOT_APPLIED,
        },
        ErrorCode::UnknownOutcome => match reason {
            Reason::Deadline => NODE_DEADLINE,
            Reason::LeadershipLost => LEADERSHIP_LOST,
            Reason::StorageFailed => STORAGE_FAILED,
            Reason::ForwardBroken => FORWARD_BROKEN,
            _ => UNKNOWN_OUTCOME,
        },
        ErrorCode::SessionExpired => SESSION_EXPIRED,
        ErrorCode::SessionStale => SESSION_STALE,
        ErrorCode::Unspecified => PROTOCOL,
    };
    AttemptError { row, leader: error.leader, message: error.message }
}

/// Classifies a bare gRPC status.
#[must_use]
pub(crate) fn of_status(status: &tonic::Status) -> AttemptError {
    AttemptError::new(STATUS, format!("{:?}: {}", status.code(), status.message()))
}

/// Converts a response to the result of `operation`.
///
/// # Errors
/// The node's error, or [`PROTOCOL`] if the response does not match the operation.
pub(crate) fn of_response(
    operation: &KvOperation,
    response: proto::Response,
) -> Result<KvAnswer, AttemptError> {
    use proto::response::Outcome;
    match (operation, response.outcome) {
        (_, Some(Outcome::Error(error))) => Err(of_error(error)),
        (KvOperation::Read { .. }, Some(Outcome::Read(read))) => match read.value {
            None => Ok(KvAnswer::Value(None)),
            Some(bytes) => match number(&bytes) {
                Some(value) => Ok(KvAnswer::Value(Some(value))),
                None => Err(wrong(format!("the value {:?}", String::from_utf8_lossy(&bytes)))),
            },
        },
        (KvOperation::Write { .. } | KvOperation::Delete { .. }, Some(Outcome::Done(_))) => {
            Ok(KvAnswer::Done)
        }
        (KvOperation::Cas { .. }, Some(Outcome::Cas(cas))) if cas.swapped => Ok(KvAnswer::Swapped),
        (KvOperation::Cas { .. }, Some(Outcome::Cas(_))) => Ok(KvAnswer::Mismatch),
        (_, Some(Outcome::Read(_))) => Err(wrong("a value")),
        (_, Some(Outcome::Cas(_))) => Err(wrong("the result of a comparison")),
        (_, Some(Outcome::Done(_))) => Err(wrong("a confirmation and nothing else")),
        (_, Some(_)) => Err(wrong("the result of another operation")),
        (_, None) => Err(wrong("an empty answer")),
    }
}

/// Creates the error for an answer that does not fit the operation.
pub(super) fn wrong(answer: impl Into<String>) -> AttemptError {
    AttemptError::new(PROTOCOL, answer)
}

/// Parses a value. Values are stored as decimal text, so that a dump of a node's log is readable.
fn number(bytes: &[u8]) -> Option<i64> {
    std::str::from_utf8(bytes).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::response::Outcome;
    use std::collections::BTreeSet;

    fn reasons() -> impl Iterator<Item = Reason> {
        (0..64).filter_map(|number| Reason::try_from(number).ok())
    }

    fn error(code: ErrorCode, reason: Reason) -> proto::Error {
        proto::Error { code: code.into(), reason: reason.into(), leader: 3, ..Default::default() }
    }

    #[test]
    fn codes_are_distinct_and_explained() {
        let codes: BTreeSet<_> = TABLE.iter().map(|row| row.code).collect();
        assert_eq!(codes.len(), TABLE.len());
        assert!(TABLE.iter().all(|row| row.about.len() > 20), "each row has an explanation");
    }

    /// An error's code alone decides whether it is definite. The reason is ignored, since a later
    /// version may send an unknown one.
    #[test]
    fn the_class_is_the_node_s_own_code() {
        assert!(reasons().count() > 10, "the loop below must have reasons to try");
        for reason in reasons() {
            for (code, class) in [
                (ErrorCode::NotLeader, Definite),
                (ErrorCode::DefinitelyNotApplied, Definite),
                (ErrorCode::UnknownOutcome, Indefinite),
                (ErrorCode::SessionExpired, Definite),
                (ErrorCode::SessionStale, Indefinite),
                (ErrorCode::Unspecified, Indefinite),
            ] {
                let trouble = of_error(error(code, reason));
                assert_eq!(trouble.row.class, class, "{code:?} {reason:?}");
                assert_eq!(trouble.leader, 3, "the hint at the leader is passed on");
            }
        }

        let unheard_of = proto::Error { code: 99, reason: 99, ..Default::default() };
        assert_eq!(of_error(unheard_of).row, PROTOCOL);
    }

    #[test]
    fn a_bare_status_is_never_definite() {
        for code in 0..=16 {
            let status = tonic::Status::new(tonic::Code::from_i32(code), "x");
            assert_eq!(of_status(&status).row.class, Indefinite, "{code}");
        }
    }

    #[test]
    fn only_an_answer_to_the_question_is_one() {
        let key = || "k".to_owned();
        let read = KvOperation::Read { key: key() };
        let write = KvOperation::Write { key: key(), value: 1 };
        let cas = KvOperation::Cas { key: key(), from: 1, to: 2 };
        let value = |bytes: &'static [u8]| {
            Outcome::Read(proto::ReadResult { value: Some(bytes.into()), ..Default::default() })
        };
        let swapped = |swapped| Outcome::Cas(proto::CasResult { swapped });
        let done = || Outcome::Done(proto::Done {});

        for (operation, outcome, wanted) in [
            (&read, Some(value(b"-7")), Some(KvAnswer::Value(Some(-7)))),
            // `None` stands for a protocol error.
            (&read, Some(value(b"seven")), None),
            (&read, Some(done()), None),
            (&read, None, None),
            (&write, Some(done()), Some(KvAnswer::Done)),
            (&write, Some(swapped(true)), None),
            (&cas, Some(swapped(true)), Some(KvAnswer::Swapped)),
            (&cas, Some(swapped(false)), Some(KvAnswer::Mismatch)),
            (&cas, Some(done()), None),
        ] {
            let response = proto::Response { outcome, ..Default::default() };
            match (of_response(operation, response), wanted) {
                (Ok(answer), Some(wanted)) => assert_eq!(answer, wanted),
                (Err(trouble), None) => assert_eq!(trouble.row, PROTOCOL),
                (got, wanted) => panic!("{operation:?}: {got:?} instead of {wanted:?}"),
            }
        }
    }
}
