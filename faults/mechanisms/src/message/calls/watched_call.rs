//! Shows the messages of one call to the [`CallWatch`].

use super::decode;
use super::decode::Decoded;
use super::pairing::{Paired, Pairing};
use super::watch::CallWatch;
use crate::message::frame::payload;
use faults::Link;
use faults::message::calls::{AnswerPairing, MethodRole, RaftCall};
use parking_lot::Mutex;
use std::time::{Duration, Instant};

/// How often a stream that is not read is recorded at most.
const OTHER_INTERVAL: Duration = Duration::from_millis(200);

/// One call of a system that speaks Raft. Its request and its reply share this state.
#[derive(Debug)]
pub(in crate::message) struct WatchedCall<'a> {
    watch: &'a CallWatch,
    link: Link,
    path: &'a str,
    role: Option<MethodRole>,
    state: Mutex<CallState>,
}

#[derive(Debug, Default)]
struct CallState {
    has_request: bool,
    has_answer: bool,
    /// When a later message of a stream that is not read was last recorded.
    last_other: Option<Instant>,
    has_noted_unread: bool,
    pairing: Pairing,
}

impl<'a> WatchedCall<'a> {
    /// Returns `None` if the system does not claim to speak Raft.
    pub(in crate::message) fn new(watch: &'a CallWatch, link: Link, path: &'a str) -> Option<Self> {
        let role = watch.layout()?.methods.get(path).copied();
        Some(Self { watch, link, path, role, state: Mutex::default() })
    }

    /// Returns whether the relay can repeat the call as a whole, and read its answer.
    pub(in crate::message) fn is_unary(&self) -> bool {
        self.exchange() == Some(AnswerPairing::Unary)
    }

    /// Records a message of the request, which is `None` if it is too long to be read. Returns the call if it is a request for
    /// a vote or an append.
    pub(in crate::message) fn note_request(&self, message: Option<&[u8]>) -> Option<RaftCall> {
        let mut state = self.state.lock();
        let is_first = !std::mem::replace(&mut state.has_request, true);
        if !is_first && matches!(self.exchange(), None | Some(AnswerPairing::Unary)) {
            self.note_unknown_stream(&mut state);
            return None;
        }

        let layout = self.watch.layout()?;
        let payload = message.and_then(payload);
        let decoded = match self.role {
            Some(MethodRole::Vote(_)) => {
                payload.and_then(|bytes| decode::vote(&layout.vote, bytes))
            }
            Some(MethodRole::Append(_)) => payload
                .and_then(|bytes| decode::append(&layout.append, bytes, self.watch.seeks_sign())),
            Some(MethodRole::Unreadable) => None,
            Some(MethodRole::Reconfiguration) | None => {
                self.note_other_method();
                return None;
            }
        };

        let call = match decoded {
            Some(Decoded::Raft(request)) => Some(self.watch.note_request(self.link, request)),
            Some(Decoded::PreVote) => {
                self.watch.note_other(self.link);
                None
            }
            None => {
                self.note_unread(&mut state);
                return None;
            }
        };
        state.pairing.push(call);
        call
    }

    /// Records a message of the reply, which is `None` if it is too long to be read.
    pub(in crate::message) fn note_answer(&self, message: Option<&[u8]>, is_withheld: bool) {
        let Some(layout) = self.watch.layout() else { return };
        let mut state = self.state.lock();
        let is_first = !std::mem::replace(&mut state.has_answer, true);
        let (fields, exchange) = match self.role {
            Some(MethodRole::Vote(exchange)) => (&layout.vote.answer, exchange),
            Some(MethodRole::Append(exchange)) => (&layout.append.answer, exchange),
            _ if is_first => return,
            _ => return self.note_unknown_stream(&mut state),
        };

        let payload =
            if exchange == AnswerPairing::RequestsOnly { None } else { message.and_then(payload) };
        let Some((payload, answer)) =
            payload.and_then(|bytes| Some((bytes, decode::answer(fields, bytes)?)))
        else {
            return self.note_unread(&mut state);
        };
        let has_reference =
            exchange == AnswerPairing::Stream && decode::has_reference(fields, payload);
        match state.pairing.pair(answer, has_reference) {
            Paired::Call(call) => self.watch.record_answer(call, answer, is_withheld),
            Paired::PreVote => {}
            Paired::Unknown => self.note_unread(&mut state),
        }
    }

    /// Notes that the receiver may not get each request once and in order. That costs nothing until an answer comes.
    pub(in crate::message) fn note_disorder(&self) {
        if !self.is_unary() {
            self.state.lock().pairing.lose_step();
        }
    }

    /// Notes that the receiver has ended the call without an error.
    pub(in crate::message) fn note_clean_end(&self) {
        let mut state = self.state.lock();
        if state.pairing.may_have_shifted() {
            self.note_unread(&mut state);
        }
    }

    fn exchange(&self) -> Option<AnswerPairing> {
        match self.role? {
            MethodRole::Vote(exchange) | MethodRole::Append(exchange) => Some(exchange),
            MethodRole::Unreadable | MethodRole::Reconfiguration => None,
        }
    }

    fn note_other_method(&self) {
        if self.role == Some(MethodRole::Reconfiguration) {
            let name = self.path.rsplit('/').next().unwrap_or_default();
            self.watch.note_sign(format!("{} called `{name}`", self.link.from));
        }
        self.watch.note_other(self.link);
    }

    /// Records that a call goes on after its first message. A stream that the `.proto` file lacks may carry appends.
    fn note_unknown_stream(&self, state: &mut CallState) {
        let is_due = state.last_other.is_none_or(|last| last.elapsed() >= OTHER_INTERVAL);
        if is_due && matches!(self.role, None | Some(MethodRole::Reconfiguration)) {
            state.last_other = Some(Instant::now());
            self.watch.note_other(self.link);
        }
    }

    /// One record for each call is enough. After an unread message, its answers cannot be matched any more.
    fn note_unread(&self, state: &mut CallState) {
        state.pairing.lose_step();
        if !std::mem::replace(&mut state.has_noted_unread, true) {
            self.watch.note_unread();
        }
    }
}
