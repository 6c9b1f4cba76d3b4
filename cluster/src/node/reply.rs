//! Requests to the driver, and the typed answers to clients.
//!
//! Only this file turns internal results into client errors. The [`ErrorCode`] says whether the
//! request may have taken effect, and each constructor says when it may be used.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::results;
use super::server::session::UnansweredCall;
use crate::kv::{Action, Answer, Command, RangeRead, RangeResult, Transaction, TransactionResult};
use crate::proto::{
    self, CasResult, Done, Error, ErrorCode, LeaseResult, LockResult, ReadKind, ReadResult, Reason,
    open_session_response, response,
};
use crate::raft::{Change, NodeId, Rejection};

/// The message of every error that a shutdown causes.
pub(crate) const STOPPING: &str = "the node is shutting down";

/// A read-only query.
#[derive(Debug)]
pub(crate) enum Query {
    /// The value of a key.
    Key(Bytes),
    /// The keys and values in a range.
    Range(Box<RangeRead>),
    /// The results of a read-only transaction.
    Transaction(Box<Transaction>),
}

/// A client's request to the driver.
#[derive(Debug)]
pub(crate) enum RequestKind {
    /// Reads from the state machine.
    Read(Query),
    /// Reads from the state machine. The leader may answer without asking a quorum while it has a
    /// lease.
    LeaseRead(Query),
    /// Reads from the state of this node, which may be stale.
    StaleRead(Query),
    /// Appends a command to the log.
    Command(Command),
    /// Transfers leadership to the given node, or to the most up-to-date follower.
    Transfer(Option<NodeId>),
    /// Changes the membership.
    Change(Change),
}

impl RequestKind {
    /// Creates a request to open a session.
    pub(crate) fn open_session() -> RequestKind {
        let action = Action::OpenSession;
        RequestKind::Command(Command { session: 0, sequence: 0, acknowledged: 0, action })
    }
}

/// A client's request, with its deadline and the channel for the reply.
#[derive(Debug)]
pub(crate) struct PendingRequest {
    pub(crate) kind: RequestKind,
    /// The driver answers by this time, even if the outcome is still unknown.
    pub(crate) deadline: Instant,
    pub(crate) reply: ReplyTo,
}

/// Where to send a reply.
#[derive(Debug)]
pub(crate) enum ReplyTo {
    /// A unary call.
    Call(oneshot::Sender<Reply>),
    /// A call on a stream.
    Stream(UnansweredCall),
}

impl ReplyTo {
    /// Sends the reply, unless the caller is gone.
    pub(crate) fn send(self, reply: Reply) {
        match self {
            ReplyTo::Call(sender) => drop(sender.send(reply)),
            ReplyTo::Stream(call) => call.answer(reply),
        }
    }
}

/// The reply to a request.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Reply {
    pub(crate) term: u64,
    pub(crate) replayed: bool,
    pub(crate) outcome: ReplyBody,
}

/// The result of a request.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ReplyBody {
    /// The value of a key. For a stale read, also the applied index at the time of the read.
    Value(Option<Bytes>, ReadKind, u64),
    /// The content of a range, and the applied index at the time of the read.
    Range(RangeResult, ReadKind, u64),
    /// The result of a read-only transaction.
    Transaction(TransactionResult, ReadKind),
    Answer(Answer),
    /// Leadership was transferred to the given node.
    Moved(Option<NodeId>),
    /// The requested configuration is committed.
    Changed,
    Error(Error),
}

/// Creates the error for a request that was not executed because this node is not the leader.
pub(crate) fn not_leader(leader: Option<NodeId>) -> Error {
    let message = match leader {
        Some(leader) => format!("this node does not lead; it follows node {leader}"),
        None => "this node does not lead and knows no leader".to_owned(),
    };
    error(ErrorCode::NotLeader, Reason::Unspecified, message, leader)
}

/// Converts Raft's rejection of a request into the error for the client.
pub(crate) fn rejection_error(reason: Rejection) -> Error {
    match reason {
        Rejection::NotLeader { leader } => not_leader(leader),
        Rejection::Overloaded => not_applied(Reason::Overloaded, "too many requests are waiting"),
        Rejection::Transferring => {
            not_applied(Reason::Transferring, "this leader is transferring its leadership")
        }
        Rejection::ChangePending => {
            let message = "an earlier change is not done, or nothing of this term is committed yet";
            not_applied(Reason::ChangePending, message)
        }
        Rejection::NotCaughtUp => {
            not_applied(Reason::NotCaughtUp, "the log of the new voter is still too far behind")
        }
        Rejection::Invalid(message) => not_applied(Reason::InvalidChange, message),
    }
}

/// Creates an error for a request that has had no effect and never will.
pub(crate) fn not_applied(reason: Reason, message: impl Into<String>) -> Error {
    error(ErrorCode::DefinitelyNotApplied, reason, message.into(), None)
}

/// Creates an error for a request that may still take effect.
pub(crate) fn unknown_outcome(reason: Reason, message: impl Into<String>) -> Error {
    error(ErrorCode::UnknownOutcome, reason, message.into(), None)
}

fn error(code: ErrorCode, reason: Reason, message: String, leader: Option<NodeId>) -> Error {
    let code = code.into();
    let reason = reason.into();
    Error { code, reason, leader: leader.unwrap_or(0), message }
}

/// Converts an answer of the state machine into the error for the client. Returns `None` if the
/// command was executed.
fn command_error(answer: &Answer) -> Option<Error> {
    let (code, reason, message) = match answer {
        Answer::Done
        | Answer::Swapped
        | Answer::Mismatch
        | Answer::Opened(_)
        | Answer::Transaction(_)
        | Answer::Leased { .. }
        | Answer::Acquired(_)
        | Answer::Released
        | Answer::Held(_) => return None,
        Answer::LeaseNotFound => (
            ErrorCode::DefinitelyNotApplied,
            Reason::LeaseNotFound,
            "the lease does not exist, or has ended",
        ),
        Answer::TooLarge => (
            ErrorCode::DefinitelyNotApplied,
            Reason::TooLarge,
            "a value or the result would be too large",
        ),
        Answer::SessionExpired => {
            (ErrorCode::SessionExpired, Reason::Unspecified, "the session is not known: open one")
        }
        Answer::SessionStale => {
            (ErrorCode::SessionStale, Reason::Unspecified, "the answer is no longer kept")
        }
        Answer::Malformed => (
            ErrorCode::DefinitelyNotApplied,
            Reason::Malformed,
            "the entry holds no command that this version knows",
        ),
    };
    Some(error(code, reason, message.to_owned(), None))
}

/// Converts an answer of the state machine into the answer to `Execute`.
fn answer_outcome(answer: Answer) -> response::Outcome {
    match answer {
        Answer::Done => response::Outcome::Done(Done {}),
        Answer::Swapped => response::Outcome::Cas(CasResult { swapped: true }),
        Answer::Mismatch => response::Outcome::Cas(CasResult { swapped: false }),
        Answer::Transaction(result) => {
            // Clones the result only if the session table still holds it.
            let result = Arc::unwrap_or_clone(result);
            let kind = ReadKind::Unspecified;
            response::Outcome::Transaction(results::transaction(result, kind))
        }
        Answer::Leased { lease, ttl_ms } => response::Outcome::Lease(LeaseResult { lease, ttl_ms }),
        Answer::Acquired(token) => response::Outcome::Lock(LockResult { done: true, token }),
        Answer::Released => response::Outcome::Lock(LockResult { done: true, token: 0 }),
        Answer::Held(token) => response::Outcome::Lock(LockResult { done: false, token }),
        Answer::Opened(_)
        | Answer::SessionExpired
        | Answer::SessionStale
        | Answer::Malformed
        | Answer::LeaseNotFound
        | Answer::TooLarge => {
            response::Outcome::Error(command_error(&answer).unwrap_or_else(unexpected_reply))
        }
    }
}

impl Reply {
    /// Creates a reply that does not come from the session table.
    pub(crate) fn new(term: u64, outcome: ReplyBody) -> Reply {
        Reply { term, replayed: false, outcome }
    }

    /// Creates a reply that contains an error.
    pub(crate) fn error(term: u64, error: Error) -> Reply {
        Reply::new(term, ReplyBody::Error(error))
    }

    /// Returns the leader named in a "not leader" error, to which the request can be forwarded.
    pub(crate) fn other_leader(&self) -> Option<NodeId> {
        let ReplyBody::Error(error) = &self.outcome else { return None };
        (error.code() == ErrorCode::NotLeader && error.leader != 0).then_some(error.leader)
    }

    /// Converts the reply into the answer to `Execute`.
    pub(crate) fn into_response(self, node: NodeId) -> proto::Response {
        let outcome = match self.outcome {
            ReplyBody::Value(value, kind, applied) => {
                response::Outcome::Read(ReadResult { value, kind: kind.into(), applied })
            }
            ReplyBody::Range(result, kind, applied) => {
                response::Outcome::Range(results::range(result, kind, applied))
            }
            ReplyBody::Transaction(result, kind) => {
                response::Outcome::Transaction(results::transaction(result, kind))
            }
            ReplyBody::Answer(answer) => answer_outcome(answer),
            ReplyBody::Moved(_) | ReplyBody::Changed => {
                response::Outcome::Error(unexpected_reply())
            }
            ReplyBody::Error(error) => response::Outcome::Error(error),
        };
        let Reply { term, replayed, .. } = self;
        proto::Response { node, term, outcome: Some(outcome), replayed }
    }

    /// Converts the reply into the answer to `OpenSession`.
    pub(crate) fn into_session(self, node: NodeId) -> proto::OpenSessionResponse {
        let outcome = match self.outcome {
            ReplyBody::Answer(Answer::Opened(session)) => {
                open_session_response::Outcome::Session(session)
            }
            ReplyBody::Answer(other) => open_session_response::Outcome::Error(
                command_error(&other).unwrap_or_else(unexpected_reply),
            ),
            ReplyBody::Error(error) => open_session_response::Outcome::Error(error),
            ReplyBody::Value(..)
            | ReplyBody::Range(..)
            | ReplyBody::Transaction(..)
            | ReplyBody::Moved(_)
            | ReplyBody::Changed => open_session_response::Outcome::Error(unexpected_reply()),
        };
        proto::OpenSessionResponse { node, term: self.term, outcome: Some(outcome) }
    }

    /// Converts the reply into the answer to `Change`.
    pub(crate) fn into_change(self, node: NodeId) -> proto::ChangeResponse {
        let error = match self.outcome {
            ReplyBody::Changed => None,
            ReplyBody::Error(error) => Some(error),
            ReplyBody::Value(..)
            | ReplyBody::Range(..)
            | ReplyBody::Transaction(..)
            | ReplyBody::Answer(_)
            | ReplyBody::Moved(_) => Some(unexpected_reply()),
        };
        proto::ChangeResponse { node, term: self.term, error }
    }

    /// Converts the reply into the answer to `Transfer`.
    pub(crate) fn into_transfer(self, node: NodeId) -> proto::TransferResponse {
        let (leader, error) = match self.outcome {
            ReplyBody::Moved(leader) => (leader.unwrap_or(0), None),
            ReplyBody::Error(error) => (0, Some(error)),
            ReplyBody::Value(..)
            | ReplyBody::Range(..)
            | ReplyBody::Transaction(..)
            | ReplyBody::Answer(_)
            | ReplyBody::Changed => (0, Some(unexpected_reply())),
        };
        proto::TransferResponse { node, term: self.term, leader, error }
    }
}

/// Creates the error for a reply that does not match the request. This would be a bug in the node,
/// so the outcome is reported as unknown.
fn unexpected_reply() -> Error {
    unknown_outcome(Reason::Unspecified, "the answer does not fit the question")
}
