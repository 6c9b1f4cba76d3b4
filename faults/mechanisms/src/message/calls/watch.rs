//! Turns what the relays forward into [`CallRecord`]s.

use super::decode;
use super::decode::DecodedRequest;
use super::stops::Stops;
use crate::message::frame::payload;
use faults::disk::{Sightings, WatchCommand};
use faults::message::calls::{
    CallEvent, CallRecord, Position, RaftAnswer, RaftCall, RaftLayout, RaftRequest,
};
use faults::{Link, Moment};
use history::{Nanos, NodeId};
use http::HeaderMap;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Once;

/// The size limit of a run's records, in bytes. They are estimated by the next two figures.
const SIZE_LIMIT: usize = 500_000_000;
const RECORD_BYTES: usize = 250;
const ENTRY_BYTES: usize = 50;
/// How many characters of a method and of a status message are recorded.
const TEXT_LIMIT: usize = 200;
/// `OK`, and the statuses that only say that the caller has given up: `CANCELLED` and `DEADLINE_EXCEEDED`.
const NO_FAILURES: [u16; 3] = [0, 1, 4];

type Clock = Box<dyn Fn() -> Nanos + Send + Sync>;
type Sink = Box<dyn Fn(&CallRecord) + Send + Sync>;

/// Watches the calls between the nodes of one run.
pub struct CallWatch {
    raft: Option<RaftLayout>,
    clock: Clock,
    sink: Sink,
    /// The estimated size of the records so far. The lock keeps them in the order of their times.
    size: Mutex<usize>,
    /// The last entry that each node has sent.
    newest: Mutex<BTreeMap<NodeId, Position>>,
    /// Records the first sign that the voters change.
    first_sign: Once,
    stops: Stops,
}

impl std::fmt::Debug for CallWatch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CallWatch").field("raft", &self.raft).finish_non_exhaustive()
    }
}

impl CallWatch {
    /// Creates a watch that passes each record to `sink`. Without a layout, it records only failed calls.
    pub fn new(raft: Option<RaftLayout>, clock: Clock, sink: Sink) -> Self {
        let watch = Self {
            raft,
            clock,
            sink,
            size: Mutex::new(0),
            newest: Mutex::default(),
            first_sign: Once::new(),
            stops: Stops::default(),
        };
        if let Some(layout) = &watch.raft {
            watch.record(CallEvent::Reading(layout.reading.clone()));
        }
        watch
    }

    /// Returns whether the messages are read as those of Raft.
    pub fn reads_raft(&self) -> bool {
        self.raft.is_some()
    }

    /// Records that the process of a node has ended.
    pub fn note_exit(&self, node: NodeId) {
        self.record_for_raft(CallEvent::Exit { node });
    }

    /// Records that a fault is about to begin under which Raft's rules do not hold for `nodes`. Empty means all nodes.
    pub fn note_forgetting(&self, fault: &str, nodes: Vec<NodeId>) {
        self.record_for_raft(CallEvent::Forgetting { fault: fault.to_owned(), nodes });
    }

    /// Records that messages may have passed unread.
    pub(in crate::message) fn note_unread(&self) {
        self.record_for_raft(CallEvent::Unread);
    }

    pub(super) fn layout(&self) -> Option<&RaftLayout> {
        self.raft.as_ref()
    }

    /// Returns whether no sign of a change of the voters has been recorded yet.
    pub(super) fn seeks_sign(&self) -> bool {
        !self.first_sign.is_completed()
    }

    pub(super) fn note_sign(&self, sign: String) {
        self.first_sign.call_once(|| self.record(CallEvent::Reconfiguration { sign }));
    }

    /// Records a request for a vote, or an append.
    pub(super) fn note_request(&self, link: Link, decoded: DecodedRequest) -> RaftCall {
        let DecodedRequest { term, request, entries, leader, sign } = decoded;
        if let Some(sign) = sign {
            self.note_sign(sign);
        }
        let call = RaftCall { sent: (self.clock)(), from: link.from, to: link.to, term, request };
        self.record(CallEvent::Request { call, entries, leader });
        call
    }

    pub(super) fn note_other(&self, link: Link) {
        self.record(CallEvent::Other { from: link.from, to: link.to });
    }

    /// Waits until no stop holds a request. The first append with a new entry is itself a moment, and passes.
    pub(in crate::message) async fn await_passage(&self, call: RaftCall) {
        self.stops.await_passage(Link::new(call.from, call.to)).await;
        let RaftRequest::Append { count: 1.., last, .. } = call.request else { return };
        let mut newest = self.newest.lock();
        if newest.get(&call.from).is_none_or(|sent| *sent < last) {
            newest.insert(call.from, last);
            self.stops.note(call.from, Moment::Append);
        }
    }

    /// Records the answer to a request for a vote that the relay has delivered itself.
    pub(in crate::message) fn note_withheld_vote(&self, call: RaftCall, message: &[u8]) {
        let Some(layout) = &self.raft else { return };
        match payload(message).and_then(|bytes| decode::answer(&layout.vote.answer, bytes)) {
            Some(answer) => self.record_answer(call, answer, /* is_withheld */ true),
            None => self.record(CallEvent::Unread),
        }
    }

    pub(super) fn record_answer(&self, call: RaftCall, answer: RaftAnswer, is_withheld: bool) {
        self.record(CallEvent::Answer { call, answer: RaftAnswer { is_withheld, ..answer } });
        match call.request {
            _ if !answer.is_accepted => {}
            RaftRequest::Vote { .. } => self.stops.note(call.to, Moment::Vote),
            RaftRequest::Append { count: 1.., .. } => self.stops.note(call.to, Moment::Ack),
            RaftRequest::Append { .. } => {}
        }
    }

    /// Records a failure, if these headers or trailers from `node` end a call with one.
    pub(in crate::message) fn note_status(&self, node: NodeId, path: &str, headers: &HeaderMap) {
        let header = |name| headers.get(name).and_then(|value| value.to_str().ok());
        let Some(Ok(status)) = header("grpc-status").map(str::parse::<u16>) else { return };
        if !NO_FAILURES.contains(&status) {
            let shortened = |text: &str| text.chars().take(TEXT_LIMIT).collect();
            let text = shortened(header("grpc-message").unwrap_or_default());
            self.record(CallEvent::Failure { node, method: shortened(path), status, text });
        }
    }

    pub(in crate::message) fn command(&self, node: NodeId, command: &WatchCommand) -> Sightings {
        self.stops.command(node, command)
    }

    pub(in crate::message) fn release(&self) {
        self.stops.release_all();
    }

    fn record_for_raft(&self, event: CallEvent) {
        if self.reads_raft() {
            self.record(event);
        }
    }

    fn record(&self, event: CallEvent) {
        let mut size = self.size.lock();
        if *size >= SIZE_LIMIT {
            return;
        }
        *size += RECORD_BYTES;
        if let CallEvent::Request { entries, .. } = &event {
            *size += entries.len() * ENTRY_BYTES;
        }
        let event = if *size < SIZE_LIMIT { event } else { CallEvent::Full };
        (self.sink)(&CallRecord { time: (self.clock)(), event });
    }
}
