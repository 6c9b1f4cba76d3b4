//! Classifies etcd's errors as definite or indefinite. One table lists every way in which an
//! attempt can fail.
//!
//! etcd reports an error in the message of a gRPC status. The messages are identical in 3.4, 3.5
//! and 3.6. The status code is ignored, because transports produce the same codes.
//!
//! An error is *definite* only if etcd never returns it after changing any state. This was checked
//! in `v3rpc` (checks before a call is accepted), in `processInternalRaftRequestOnce` (checks
//! before a proposal) and in the `Step` function of etcd's Raft. Every other error is indefinite,
//! and so is every transport error but a refused stream. etcd has no sessions with which to deduplicate retries, so a
//! write is never retried after an indefinite error.
//!
//! The surprising row is `no-space`: the write that fills the quota is applied, and still answered
//! with this error.

use super::api::{DeleteRangeResponse, Header, PutResponse, RangeResponse, TxnResponse};
use crate::grpc_connection::Unprocessed;
use std::error::Error;
use workloads::ErrorClass::{self, Definite, Indefinite};
use workloads::KvAnswer;

/// What to do after an attempt that failed without any effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// Try again, on another member if the client may choose.
    Retry,
    /// Give up: another attempt would fail in the same way.
    Stop,
}

/// One way in which an attempt fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Row {
    /// The error code in the history.
    pub code: &'static str,
    /// etcd's messages for this error. Empty if the error does not come from etcd.
    pub messages: &'static [&'static str],
    /// Whether the error proves that this attempt had no effect.
    pub class: ErrorClass,
    /// What to do next, if the error is definite or the operation is a read. An indefinite error
    /// always ends a write.
    pub next: Next,
    /// Why the error has this class, in one sentence.
    pub about: &'static str,
}

macro_rules! table {
    ($($name:ident = $code:literal, [$($word:literal),*], $class:ident, $next:ident, $about:literal;)*) => {
        $(#[doc = concat!("`", $code, "`: ", $about)]
        pub const $name: Row = Row {
            code: $code, messages: &[$($word),*], class: $class, next: Next::$next, about: $about,
        };)*
        /// Every way in which an attempt can fail.
        pub(crate) const TABLE: &[Row] = &[$($name),*];
    };
}

table! {
    NOT_CAPABLE = "not-capable", ["etcdserver: not capable"], Definite, Retry,
        "the member does not know yet which version the cluster speaks, and refused the call before it looked at it";
    LEARNER = "learner", ["etcdserver: rpc not supported for learner"], Definite, Retry,
        "the member has no vote, and refused the call before it looked at it";
    OVERLOADED = "overloaded", ["etcdserver: too many requests"], Definite, Retry,
        "the member is too far behind in applying its log, and refused the attempt before it proposed anything";
    DROPPED = "proposal-dropped", ["raft proposal dropped"], Definite, Retry,
        "the member's own Raft took no proposal, so nothing was appended or passed on: no leader, a transfer, or too much uncommitted";
    TOO_LARGE = "too-large", ["etcdserver: request is too large"], Definite, Stop,
        "the request is over the member's limit, which is looked at before anything is proposed";
    MALFORMED = "malformed", ["etcdserver: key is not provided",
        "etcdserver: too many operations in txn request", "etcdserver: duplicate key given in txn request"], Definite, Stop,
        "the member could not make sense of the call and never took it";
    LEASE_NOT_FOUND = "lease-not-found", ["etcdserver: requested lease not found"], Definite, Stop,
        "the request went through the log, and was rejected as a whole because its lease had ended";
    COMPACTED = "compacted", [], Definite, Stop,
        "the member no longer has the changes that a watch asked for";
    UNCONFIRMED = "unconfirmed", [], Indefinite, Retry,
        "a renewal was answered, but perhaps by a deposed leader";
    NO_SPACE = "no-space", ["etcdserver: mvcc: database space exceeded"], Indefinite, Retry,
        "the store is full; the write that fills it is applied despite this error, later writes are not";
    NODE_TIMEOUT = "node-timeout", ["etcdserver: request timed out",
        "etcdserver: request timed out, possibly due to previous leader failure",
        "etcdserver: request timed out, possibly due to connection lost",
        "etcdserver: request timed out, waiting for the applied index took too long"], Indefinite, Retry,
        "the member gave up waiting for what it had proposed, which may still be committed";
    NODE_STOPPED = "node-stopped", ["etcdserver: server stopped", "raft: stopped"], Indefinite, Retry,
        "the member stops, perhaps with the attempt already proposed";
    LEADER_CHANGED = "leader-changed", ["etcdserver: leader changed"], Indefinite, Retry,
        "the leader changed under a call; etcd returns this for reads, so it proves nothing about a write";
    NO_LEADER = "no-leader", ["etcdserver: no leader", "etcdserver: not leader"], Indefinite, Retry,
        "the reviewed versions never return this for these calls; what another version does before returning it is unknown";
    UNHEALTHY = "unhealthy", ["etcdserver: unhealthy cluster"], Indefinite, Retry,
        "returned for membership changes; its meaning for a write is unknown";
    CORRUPT = "corrupt", ["etcdserver: corrupt cluster"], Indefinite, Stop,
        "members found that they hold different data, so one member's answer says nothing about the others";
    OTHER_ERROR = "other-error", [], Indefinite, Retry,
        "an etcd error that is not in this table";
    PROTOCOL = "protocol", [], Indefinite, Stop,
        "the answer does not fit the operation, which is a violation and says nothing about the outcome";
    TIMEOUT = "timeout", [], Indefinite, Retry,
        "no answer came in time; the outcome is unknown";
    STATUS = "connection", [], Indefinite, Retry,
        "a bare gRPC status: it may come from the transport";
}

/// A call that HTTP/2 has refused. It is not in the table, because etcd never saw it.
const NOT_SENT: Row = Row {
    code: "not-sent",
    messages: &[],
    class: Definite,
    next: Next::Retry,
    about: "the member's HTTP/2 server refused the call before it began to process it",
};

/// The prefix of etcd's own error messages.
const ETCD_PREFIX: &str = "etcdserver: ";

/// A failed attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttemptError {
    /// The row of the table that describes the error.
    pub row: Row,
    /// The text of the original error.
    pub message: String,
}

impl AttemptError {
    /// Creates an error of the kind that `row` describes.
    #[must_use]
    pub fn new(row: Row, message: impl Into<String>) -> Self {
        Self { row, message: message.into() }
    }
}

impl From<tonic::Status> for AttemptError {
    fn from(status: tonic::Status) -> Self {
        of_status(&status)
    }
}

/// The answer to a successful attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The result of the operation.
    pub answer: KvAnswer,
    /// The revision of the whole store that the member reported, if any.
    pub revision: Option<u64>,
    /// Whether this attempt created `revision`.
    pub wrote: bool,
}

/// Classifies a gRPC status by its message alone, unless the call was never processed.
#[must_use]
pub(crate) fn of_status(status: &tonic::Status) -> AttemptError {
    let word = status.message();
    if status.source().is_some_and(|source| source.is::<Unprocessed>()) {
        return AttemptError::new(NOT_SENT, word);
    }

    let known = TABLE.iter().find(|row| row.messages.contains(&word)).copied();
    let row = known.unwrap_or(if word.starts_with(ETCD_PREFIX) { OTHER_ERROR } else { STATUS });
    AttemptError::new(row, format!("{:?}: {word}", status.code()))
}

/// Converts the answer to a read of `key`.
///
/// # Errors
/// The response holds another key, several keys, or a value that is not a number.
pub(crate) fn of_range(key: &str, response: &RangeResponse) -> Result<Answer, AttemptError> {
    let value = match response.pairs.as_slice() {
        [] => None,
        [pair] if pair.key == key.as_bytes() => Some(number(&pair.value).ok_or_else(|| {
            let value = String::from_utf8_lossy(&pair.value);
            AttemptError::new(PROTOCOL, format!("the value {value:?}"))
        })?),
        [pair] => {
            let other = String::from_utf8_lossy(&pair.key);
            return Err(AttemptError::new(PROTOCOL, format!("the value of the key {other:?}")));
        }
        pairs => {
            return Err(AttemptError::new(PROTOCOL, format!("the values of {} keys", pairs.len())));
        }
    };
    let wrote = false;
    Ok(answered(KvAnswer::Value(value), response.header.as_ref(), wrote))
}

/// Converts the answer to a write.
#[must_use]
pub(crate) fn of_put(response: &PutResponse) -> Answer {
    answered(KvAnswer::Done, response.header.as_ref(), true)
}

/// Converts the answer to a delete. Deleting a missing key creates no revision.
#[must_use]
pub(crate) fn of_delete(response: &DeleteRangeResponse) -> Answer {
    answered(KvAnswer::Done, response.header.as_ref(), response.deleted > 0)
}

/// Converts the answer to a compare-and-set. A failed comparison creates no revision.
#[must_use]
pub(crate) fn of_txn(response: &TxnResponse) -> Answer {
    let answer = if response.succeeded { KvAnswer::Swapped } else { KvAnswer::Mismatch };
    answered(answer, response.header.as_ref(), response.succeeded)
}

fn answered(answer: KvAnswer, header: Option<&Header>, wrote: bool) -> Answer {
    Answer { answer, revision: revision(header), wrote }
}

/// Returns the revision in a header, if it has one.
pub(super) fn revision(header: Option<&Header>) -> Option<u64> {
    u64::try_from(header?.revision).ok().filter(|revision| *revision > 0)
}

/// Parses a value. Values are stored as decimal text, so that a dump of a member's store is
/// readable.
fn number(bytes: &[u8]) -> Option<i64> {
    std::str::from_utf8(bytes).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::super::api::Pair;
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn codes_and_words_are_distinct_and_explained() {
        let codes: BTreeSet<_> = TABLE.iter().map(|row| row.code).collect();
        assert_eq!(codes.len(), TABLE.len());
        let messages: Vec<_> = TABLE.iter().flat_map(|row| row.messages).collect();
        assert_eq!(messages.iter().collect::<BTreeSet<_>>().len(), messages.len());
        assert!(TABLE.iter().all(|row| row.about.len() > 20), "each row has an explanation");
    }

    /// The list of definite errors is repeated here on purpose, so that no error becomes definite
    /// by accident.
    #[test]
    fn only_errors_before_any_change_are_definite() {
        let definite: Vec<_> =
            TABLE.iter().filter(|row| row.class == Definite).flat_map(|row| row.messages).collect();
        assert_eq!(
            definite,
            [
                &"etcdserver: not capable",
                &"etcdserver: rpc not supported for learner",
                &"etcdserver: too many requests",
                &"raft proposal dropped",
                &"etcdserver: request is too large",
                &"etcdserver: key is not provided",
                &"etcdserver: too many operations in txn request",
                &"etcdserver: duplicate key given in txn request",
                &"etcdserver: requested lease not found",
            ]
        );
    }

    /// Only the message classifies an error: the code differs between versions, and transports can
    /// return any code.
    #[test]
    fn the_word_counts_and_not_the_code() {
        for code in (0..=16).map(tonic::Code::from_i32) {
            let row = |word: &str| of_status(&tonic::Status::new(code, word)).row;
            assert_eq!(row("etcdserver: too many requests"), OVERLOADED, "{code:?}");
            assert_eq!(row("etcdserver: request timed out"), NODE_TIMEOUT);
            assert_eq!(row("etcdserver: mvcc: database space exceeded"), NO_SPACE);
            assert_eq!(row("etcdserver: something new"), OTHER_ERROR);
            assert_eq!(
                row("rpc error: etcdserver: too many requests"),
                STATUS,
                "not word for word"
            );
            for word in ["", "transport error", "context deadline exceeded"] {
                assert_eq!(row(word), STATUS, "{word}");
            }
        }

        let row_of_every_word = |row: &Row| {
            let of = |word: &&str| of_status(&tonic::Status::unknown(*word)).row == *row;
            row.messages.iter().all(of)
        };
        assert!(TABLE.iter().all(row_of_every_word));
        assert!([OTHER_ERROR, STATUS, TIMEOUT, PROTOCOL].iter().all(|row| row.class == Indefinite));
    }

    fn head(revision: i64) -> Option<Header> {
        Some(Header { member_id: 7, revision, raft_term: 1 })
    }

    #[test]
    fn only_an_answer_to_the_question_is_one() {
        let pair = |key: &str, value: &str| Pair {
            key: key.into(),
            value: value.into(),
            ..Pair::default()
        };
        let read = |pairs: Vec<Pair>| of_range("k", &RangeResponse { header: head(9), pairs });
        let value =
            |value| Answer { answer: KvAnswer::Value(value), revision: Some(9), wrote: false };
        assert_eq!(read(vec![]), Ok(value(None)));
        assert_eq!(read(vec![pair("k", "-7")]), Ok(value(Some(-7))));
        for pairs in
            [vec![pair("k", "seven")], vec![pair("j", "7")], vec![pair("k", "7"), pair("l", "7")]]
        {
            assert_eq!(read(pairs).unwrap_err().row, PROTOCOL);
        }
    }

    #[test]
    fn what_makes_no_revision_says_so() {
        let deleted = |deleted| of_delete(&DeleteRangeResponse { header: head(3), deleted }).wrote;
        assert!(deleted(1) && !deleted(0), "deleting an absent key writes nothing");
        let txn =
            |succeeded| of_txn(&TxnResponse { header: head(3), succeeded, responses: Vec::new() });
        assert_eq!((txn(true).answer, txn(true).wrote), (KvAnswer::Swapped, true));
        assert_eq!((txn(false).answer, txn(false).wrote), (KvAnswer::Mismatch, false));
        assert!(of_put(&PutResponse { header: head(3) }).wrote);
        for header in [None, head(0), head(-1)] {
            assert_eq!(of_put(&PutResponse { header }).revision, None);
        }
    }
}
