//! Forwards a request from the caller to the target, and drops, duplicates, delays and replays its messages.
//!
//! Without a delay, messages are sent at once and in order. A delayed message is sent when it is due, and others
//! may overtake it meanwhile. A request ends only after all delayed messages were sent, so no message is lost
//! unless the rule says so. An oversized message is forwarded in parts, and delayed and replayed messages wait for its
//! last part. If the caller ends the request before that part, they cannot be sent.
//!
//! If the rules keep the promises of gRPC, no message overtakes another of its call, and none follows a lost one.
//!
//! The relay cannot tell whether a request is streaming until a second message or the end of the request arrives. A
//! duplicate of the first message waits until then. In a stream the duplicate becomes one more message; otherwise it is
//! sent as a separate call.

use super::active::ActiveRule;
use super::calls::WatchedCall;
use super::frame::{Framer, Piece};
use super::http2::{self, CallFailure};
use super::relay_link::RelayLink;
use super::rivals::HeldVote;
use bytes::Bytes;
use faults::message::calls::RaftRequest;
use h2::client::SendRequest;
use h2::{Reason, RecvStream, SendStream};
use http::request::Parts;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};

/// The maximum number of delayed messages of one call.
const MAX_DELAYED: usize = 1024;
/// The maximum total size of one call's delayed messages, in bytes.
const MAX_DELAYED_BYTES: usize = 4 << 20;
/// The maximum number of old messages queued for replay into a stream.
const MAX_QUEUED_REPLAYS: usize = 16;

/// How a request ended.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum RequestEnd {
    /// The target has received the request, except for messages that were dropped.
    Sent,
    /// Every message was dropped. The target does not know of the request, and the caller must not get a reply.
    Dropped,
}

/// The forwarding state of one call's request.
pub(super) struct Requests<'a> {
    /// Set if the system speaks Raft.
    watched: Option<&'a WatchedCall<'a>>,
    relay: Arc<RelayLink>,
    head: Arc<Parts>,
    sender: SendRequest<Bytes>,
    body: RecvStream,
    to: SendStream<Bytes>,
    framer: Framer,
    ended: bool,
    /// Delayed messages, keyed by due time. The number breaks ties.
    delayed: BTreeMap<(Instant, u64), DelayedMessage>,
    delayed_bytes: usize,
    /// How many messages arrived. `lost` says how many of them were dropped.
    arrived: u64,
    lost: u64,
    /// A duplicate of the first message that has not been sent yet.
    copy: Option<(Bytes, Arc<ActiveRule>)>,
    /// The only message so far, if it arrived under a rule that replays calls.
    only_message: Option<(Bytes, Arc<ActiveRule>)>,
    replays: Option<mpsc::Receiver<Bytes>>,
    changes: watch::Receiver<u64>,
}

/// A delayed message.
struct DelayedMessage {
    number: u64,
    message: Bytes,
    active: Arc<ActiveRule>,
}

impl<'a> Requests<'a> {
    pub(super) fn new(
        watched: Option<&'a WatchedCall<'a>>,
        relay: Arc<RelayLink>,
        head: Arc<Parts>,
        sender: SendRequest<Bytes>,
        body: RecvStream,
        to: SendStream<Bytes>,
    ) -> Self {
        let framer = Framer::of(&head.headers);
        let changes = relay.rules.changes();
        let ended = body.is_end_stream();
        Self {
            watched,
            relay,
            head,
            sender,
            body,
            to,
            framer,
            ended,
            delayed: BTreeMap::new(),
            delayed_bytes: 0,
            arrived: 0,
            lost: 0,
            copy: None,
            only_message: None,
            replays: None,
            changes,
        }
    }

    /// Forwards the request until it ends.
    pub(super) async fn pass_on(&mut self) -> Result<RequestEnd, CallFailure> {
        // A request without a body has ended with its headers.
        if self.ended {
            return Ok(RequestEnd::Sent);
        }
        let passed = self.pump().await;
        if let Err(CallFailure::Reset(reason)) = &passed {
            self.to.send_reset(*reason);
        }
        passed
    }

    /// Forwards the request until it ends, and inserts delayed and replayed messages between the
    /// caller's own. Stops reading from the caller while the queue of delayed messages is full.
    async fn pump(&mut self) -> Result<RequestEnd, CallFailure> {
        loop {
            let can_insert = !self.framer.is_within_oversized_message();
            if self.ended && (self.delayed.is_empty() || !can_insert) {
                return self.finish().await;
            }

            let due = self.delayed.first_key_value().map(|(&(due, _), _)| due);
            let has_space =
                self.delayed.len() < MAX_DELAYED && self.delayed_bytes < MAX_DELAYED_BYTES;
            tokio::select! {
                biased;
                () = sleep_until(due.unwrap_or_else(Instant::now)), if can_insert && due.is_some() => {
                    self.send_delayed().await?;
                }
                // This cannot fail, because `relay` keeps the sender alive.
                _ = self.changes.changed() => self.make_delayed_due(),
                Some(message) = replay(&mut self.replays), if can_insert => {
                    self.send_old(message).await?;
                }
                // One piece at a time: a message that waits gets its turn between two oversized ones, and the space
                // cannot run out within one.
                piece = next_piece(&mut self.framer, &mut self.body), if !self.ended && has_space => {
                    let piece = piece?;
                    if let Some(piece) = &piece && self.watch_or_keep(piece).await {
                        continue;
                    }
                    match piece {
                        Some(Piece::Message(message)) => self.message(message).await?,
                        Some(Piece::Part(bytes)) => self.send_now(bytes).await?,
                        None => self.ended = true,
                    }
                }
            }
        }
    }

    /// Shows a piece of the request to the watch, and waits while a stop holds it. Returns whether the request is
    /// one for a vote that the link's rule keeps.
    async fn watch_or_keep(&mut self, piece: &Piece) -> bool {
        let (Some(watch), Some(watched)) = (self.relay.rules.watch.get(), self.watched) else {
            return false;
        };
        let Some(call) = watched.note_request(piece.message()) else { return false };
        watch.await_passage(call).await;
        if !watched.is_unary() {
            return false;
        }

        let link = self.relay.link;
        let Some(active) = self.relay.rules.of(link) else { return false };
        let (Some(rivals), RaftRequest::Vote { .. }, Piece::Message(message)) =
            (&active.rivals, call.request, piece)
        else {
            return false;
        };

        let relay = Arc::clone(&self.relay);
        let vote = HeldVote { relay, head: Arc::clone(&self.head), message: message.clone(), call };
        rivals.hold(vote, watch, &active);
        active.count(link, |counts| counts.dropped_requests += 1);
        self.arrived += 1;
        self.lost += 1;
        true
    }

    /// Sends, drops, delays or duplicates one complete message, as the link's rule decides.
    async fn message(&mut self, message: Bytes) -> Result<(), CallFailure> {
        self.arrived += 1;
        if self.arrived == 2 {
            // A second message shows that the request is a stream.
            let (replay_sender, replays) = mpsc::channel(MAX_QUEUED_REPLAYS);
            self.relay.set_stream(self.head.uri.path(), replay_sender);
            self.replays = Some(replays);
            self.only_message = None;
            if let Some((copy, active)) = self.copy.take() {
                self.send_copy(copy, &active).await?;
            }
        }

        let number = self.relay.number_request(&self.head, &message);
        let link = self.relay.link;
        let Some(active) = self.relay.rules.of(link) else {
            self.relay.count_forwarded(self.head.uri.path(), number);
            return self.send_now(message).await;
        };

        if self.arrived == 1 && active.rule.replay {
            self.only_message = Some((message.clone(), Arc::clone(&active)));
        }
        let fate = active.fate(link, number);
        let disturbs = fate.drop || fate.duplicate || !fate.delay.is_zero();
        if disturbs && !self.relay.rules.keeps_grpc_promises {
            self.note_disorder();
        }

        if fate.drop {
            self.lost += 1;
            active.count(link, |counts| counts.dropped_requests += 1);
            if self.relay.rules.keeps_grpc_promises {
                return self.relay.lose_call(self.arrived == 1).await;
            }
            return Ok(());
        }

        let copy = fate.duplicate.then(|| message.clone());
        if fate.delay.is_zero() {
            self.send_now(message).await?;
            self.relay.count_forwarded(self.head.uri.path(), number);
        } else {
            self.delayed_bytes += message.len();
            let delayed = DelayedMessage { number, message, active: Arc::clone(&active) };
            let mut due = Instant::now() + fate.delay;
            // gRPC keeps the order of messages, so this one must not overtake those that wait.
            if self.relay.rules.keeps_grpc_promises
                && let Some((&(last_due, _), _)) = self.delayed.last_key_value()
            {
                due = due.max(last_due);
            }
            self.delayed.insert((due, number), delayed);
        }

        match copy {
            // The copy of a first message waits until it is known whether the request is a stream.
            Some(copy) if self.arrived == 1 => self.copy = Some((copy, active)),
            Some(copy) => self.send_copy(copy, &active).await?,
            None => {}
        }
        Ok(())
    }

    /// Sends bytes that have no delay. If the stream keeps its order, the delayed messages go first.
    async fn send_now(&mut self, bytes: Bytes) -> Result<(), CallFailure> {
        while self.relay.rules.keeps_grpc_promises && !self.delayed.is_empty() {
            self.send_delayed().await?;
        }
        http2::send(&mut self.to, bytes).await
    }

    /// Sends the delayed message that is due first.
    async fn send_delayed(&mut self) -> Result<(), CallFailure> {
        let Some((_, delayed)) = self.delayed.pop_first() else { return Ok(()) };
        self.delayed_bytes -= delayed.message.len();
        let overtaken = self.relay.count_forwarded(self.head.uri.path(), delayed.number);
        http2::send(&mut self.to, delayed.message).await?;
        delayed.active.count(self.relay.link, |counts| {
            counts.delayed += 1;
            counts.reordered += u64::from(overtaken);
        });
        Ok(())
    }

    async fn send_copy(&mut self, copy: Bytes, active: &ActiveRule) -> Result<(), CallFailure> {
        http2::send(&mut self.to, copy).await?;
        active.count(self.relay.link, |counts| counts.duplicated += 1);
        Ok(())
    }

    async fn send_old(&mut self, message: Bytes) -> Result<(), CallFailure> {
        let Some(active) = self.relay.rules.of(self.relay.link) else { return Ok(()) };
        self.note_disorder();
        http2::send(&mut self.to, message).await?;
        active.count(self.relay.link, |counts| counts.replayed += 1);
        Ok(())
    }

    fn note_disorder(&self) {
        if let Some(watched) = self.watched {
            watched.note_disorder();
        }
    }

    /// Makes all delayed messages due at once if no rule is in effect any more.
    fn make_delayed_due(&mut self) {
        if self.relay.rules.of(self.relay.link).is_some() {
            return;
        }
        let now = Instant::now();
        let delayed = std::mem::take(&mut self.delayed).into_values();
        // Preserve the order of the original due times.
        self.delayed = delayed.zip(0..).map(|(delayed, place)| ((now, place), delayed)).collect();
    }

    /// Ends the request. A request with a single message is replayed or duplicated as a whole call.
    async fn finish(&mut self) -> Result<RequestEnd, CallFailure> {
        if let Some((message, active)) = self.only_message.take() {
            self.relay.add_call(Arc::clone(&self.head), message, &active);
        }
        if let Some((copy, active)) = self.copy.take() {
            let sender = self.sender.clone();
            let head = Arc::clone(&self.head);
            self.relay.call(sender, head, copy, move |link| {
                active.count(link, |counts| counts.duplicated += 1);
            });
        }
        if self.lost > 0 && self.lost == self.arrived {
            // The target would reply to an empty request, but a lost request must get no reply.
            self.to.send_reset(Reason::CANCEL);
            return Ok(RequestEnd::Dropped);
        }
        let rest = self.framer.rest();
        http2::send(&mut self.to, rest).await?;
        match self.body.trailers().await? {
            Some(trailers) => self.to.send_trailers(trailers)?,
            None => self.to.send_data(Bytes::new(), true)?,
        }
        Ok(RequestEnd::Sent)
    }
}

/// Returns the next piece of a request, or `None` at its end. Cancelling it loses no data.
async fn next_piece(
    framer: &mut Framer,
    body: &mut RecvStream,
) -> Result<Option<Piece>, CallFailure> {
    loop {
        if let Some(piece) = framer.next() {
            return Ok(Some(piece));
        }
        let Some(data) = http2::next(body).await? else { return Ok(None) };
        framer.push(&data);
    }
}

/// Returns the next old message to replay into this stream. Never completes while the request has only one message.
async fn replay(replays: &mut Option<mpsc::Receiver<Bytes>>) -> Option<Bytes> {
    match replays {
        Some(replays) => replays.recv().await,
        None => std::future::pending().await,
    }
}
