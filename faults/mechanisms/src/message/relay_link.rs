//! The state shared by all connections from one node to another: message sequence numbers, old messages kept for
//! replay, and the streams and connections to replay them on.
//!
//! All of this state is bounded, and so is the number of calls that the relay makes by itself.

use super::active::{ActiveRule, ActiveRules};
use super::http2;
use crate::netns::{Namespaces, NodeNamespace};
use bytes::Bytes;
use faults::{Link, Random};
use h2::client::SendRequest;
use http::request::Parts;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{Notify, Semaphore, mpsc};
use tokio::time::timeout;

/// The maximum number of old messages kept for replay.
const MAX_REMEMBERED: usize = 256;
/// The maximum total size of the messages kept for replay, in bytes.
const MAX_REMEMBERED_BYTES: usize = 1 << 20;
/// The random stream that chooses which old message to forget.
const FORGET_STREAM: u64 = 1;
/// The maximum number of whole calls kept for replay.
const MAX_REMEMBERED_CALLS: usize = 16;
/// The maximum number of gRPC methods for which a link keeps state.
const MAX_METHODS: usize = 64;
/// The maximum number of concurrent calls made by the relay itself, for duplicates and replays.
const MAX_OWN_CALLS: usize = 64;
/// Time limit for a call made by the relay itself.
const OWN_CALL_LIMIT: Duration = Duration::from_secs(5);
/// How long a lost call waits for its caller's deadline before the connection breaks.
const LOST_CALL_LIMIT: Duration = Duration::from_secs(1);

/// The relay's state for one ordered pair of nodes.
#[derive(Debug)]
pub(super) struct RelayLink {
    pub(super) link: Link,
    /// The address that the relay connects to.
    pub(super) upstream: SocketAddr,
    /// The network of that address, unless it is that of this process.
    pub(super) namespace: Option<Arc<NodeNamespace>>,
    /// Set if the relay runs on the caller's host, and loses power with it.
    pub(super) hosts: Option<Arc<Namespaces>>,
    pub(super) rules: Arc<ActiveRules>,
    /// Closes all HTTP/2 connections.
    pub(super) breaks: Notify,
    /// The protocols other than plain gRPC that have passed.
    pub(super) untouched: Mutex<BTreeSet<&'static str>>,
    /// How many replies have begun under a rule.
    answers: AtomicU64,
    /// The highest of those numbers that was forwarded.
    highest_answer: AtomicU64,
    requests: AtomicU64,
    replies: AtomicU64,
    memory: Mutex<Memory>,
    permits: Arc<Semaphore>,
}

#[derive(Debug, Default)]
struct Memory {
    old: VecDeque<(Arc<Parts>, Bytes)>,
    bytes: usize,
    /// The latest calls with a single message that were made under `calls_rule`.
    calls: VecDeque<(Arc<Parts>, Bytes)>,
    calls_rule: Weak<ActiveRule>,
    methods: BTreeMap<String, Method>,
    /// The most recent connection to the target.
    sender: Option<SendRequest<Bytes>>,
}

#[derive(Debug, Default)]
struct Method {
    /// The highest message number forwarded so far.
    highest: u64,
    /// Injects messages into this method's open request stream; `None` if no request has had more than one message.
    stream: Option<mpsc::Sender<Bytes>>,
}

impl RelayLink {
    pub(super) fn new(link: Link, upstream: SocketAddr, rules: Arc<ActiveRules>) -> Self {
        Self {
            link,
            upstream,
            namespace: None,
            hosts: None,
            rules,
            breaks: Notify::new(),
            untouched: Mutex::default(),
            answers: AtomicU64::new(0),
            highest_answer: AtomicU64::new(0),
            requests: AtomicU64::new(1),
            replies: AtomicU64::new(1),
            memory: Mutex::default(),
            permits: Arc::new(Semaphore::new(MAX_OWN_CALLS)),
        }
    }

    pub(super) fn note_untouched(&self, protocol: &'static str) {
        self.untouched.lock().insert(protocol);
    }

    /// Loses a message as gRPC can: with the rest of its call, and then with the connection. Never returns, because
    /// the call ends when its caller gives up or the connection closes.
    pub(super) async fn lose_call<T>(&self, is_first_message: bool) -> T {
        if is_first_message {
            self.wait_during_rule(LOST_CALL_LIMIT).await;
        }
        self.breaks.notify_waiters();
        std::future::pending().await
    }

    /// Waits for as long as the rule delays the next reply.
    pub(super) async fn delay_reply(&self) {
        let Some(active) = self.rules.of(self.link) else { return };
        let number = self.answers.fetch_add(1, Ordering::Relaxed);
        let delay = active.reply_delay(self.link, number);
        if !delay.is_zero() {
            self.wait_during_rule(delay).await;
        }
        let is_overtaken = self.highest_answer.fetch_max(number, Ordering::Relaxed) > number;
        active.count(self.link, |counts| {
            counts.delayed += u64::from(!delay.is_zero());
            counts.reordered += u64::from(is_overtaken);
        });
    }

    /// Waits for `limit`, or until no rule applies.
    pub(super) async fn wait_during_rule(&self, limit: Duration) {
        let _ = timeout(limit, self.rules.healed(self.link)).await;
    }

    /// Assigns a sequence number to an incoming message, and may keep the message for replay.
    pub(super) fn number_request(&self, head: &Arc<Parts>, message: &Bytes) -> u64 {
        let number = self.requests.fetch_add(1, Ordering::Relaxed);
        self.memory.lock().remember(head, message, number);
        number
    }

    /// Assigns a sequence number to an incoming reply.
    pub(super) fn next_reply_number(&self) -> u64 {
        self.replies.fetch_add(1, Ordering::Relaxed)
    }

    /// Records that a message was forwarded. Returns whether a later message of the same method overtook it.
    pub(super) fn count_forwarded(&self, path: &str, number: u64) -> bool {
        let mut memory = self.memory.lock();
        let Some(method) = memory.method(path) else { return false };
        let overtaken = number < method.highest;
        method.highest = method.highest.max(number);
        overtaken
    }

    /// Records that a request is streaming (has more than one message). `stream` injects messages into that request.
    pub(super) fn set_stream(&self, path: &str, stream: mpsc::Sender<Bytes>) {
        if let Some(method) = self.memory.lock().method(path) {
            method.stream = Some(stream);
        }
    }

    /// Records a new connection to the target.
    pub(super) fn set_sender(&self, sender: SendRequest<Bytes>) {
        self.memory.lock().sender = Some(sender);
    }

    /// Replays a random earlier call, and keeps this one for later replays under the same rule. Calls from before a
    /// fault are never replayed, so a call that is refused outside a fault certainly has no effect.
    pub(super) fn add_call(&self, head: Arc<Parts>, message: Bytes, active: &Arc<ActiveRule>) {
        self.replay_call(
            active,
            &mut active.draws(self.link, self.requests.load(Ordering::Relaxed)),
        );
        let mut memory = self.memory.lock();
        if !memory.has_calls_of(active) {
            memory.calls.clear();
            memory.calls_rule = Arc::downgrade(active);
        }
        if message.len() <= MAX_REMEMBERED_BYTES / MAX_REMEMBERED_CALLS {
            memory.calls.truncate(MAX_REMEMBERED_CALLS - 1);
            memory.calls.push_front((head, message));
        }
    }

    /// Replays a random old call, and a random old message into an open stream of the same method, as far as possible.
    /// `moment` is the number of the timer's tick, and seeds the choices.
    pub(super) fn replay(&self, active: &Arc<ActiveRule>, moment: u64) {
        let mut draws = active.draws(self.link, moment);
        self.replay_call(active, &mut draws);
        let mut memory = self.memory.lock();
        if let Some((head, message)) = choose(&memory.old, &mut draws)
            && let Some(Method { stream: Some(stream), .. }) = memory.method(head.uri.path())
        {
            // Skip the replay if the stream is closed or its queue is full.
            drop(stream.try_send(message));
        }
    }

    /// Sends a random remembered call again, if the calls were remembered under the `active` rule.
    /// Counts the replay once it has been sent.
    fn replay_call(&self, active: &Arc<ActiveRule>, draws: &mut Random) {
        let memory = self.memory.lock();
        let Some((head, message)) = choose(&memory.calls, draws) else { return };
        if !memory.has_calls_of(active) {
            return;
        }
        let Some(sender) = memory.sender.clone() else { return };
        drop(memory);
        let active = Arc::clone(active);
        self.call(sender, head, message, move |link| {
            active.count(link, |counts| counts.replayed += 1);
        });
    }

    /// Makes a call on behalf of the relay and ignores the reply. Calls `sent` once the whole request has been sent.
    pub(super) fn call(
        &self,
        sender: SendRequest<Bytes>,
        head: Arc<Parts>,
        message: Bytes,
        sent: impl FnOnce(Link) + Send + 'static,
    ) {
        let Ok(permit) = Arc::clone(&self.permits).try_acquire_owned() else { return };
        let link = self.link;
        tokio::spawn(async move {
            let _permit = permit;
            let call = http2::call(sender, &head, message, || sent(link));
            // Ignore errors and timeouts: if the request was sent, `sent` has already counted it.
            drop(timeout(OWN_CALL_LIMIT, call).await);
        });
    }
}

fn choose<T: Clone>(among: &VecDeque<T>, draws: &mut Random) -> Option<T> {
    among.get(usize::try_from(draws.below(among.len() as u64)).ok()?).cloned()
}

impl Memory {
    fn has_calls_of(&self, active: &Arc<ActiveRule>) -> bool {
        self.calls_rule.ptr_eq(&Arc::downgrade(active))
    }

    /// Keeps a message, and forgets random others to make room. Some messages therefore become much older than the rest.
    /// The message's sequence `number` seeds that choice.
    fn remember(&mut self, head: &Arc<Parts>, message: &Bytes, number: u64) {
        if message.len() > MAX_REMEMBERED_BYTES / 16 {
            return;
        }
        self.bytes += message.len();
        self.old.push_back((Arc::clone(head), message.clone()));
        while self.old.len() > MAX_REMEMBERED || self.bytes > MAX_REMEMBERED_BYTES {
            let place = Random::new(number, FORGET_STREAM).below(self.old.len() as u64);
            let forgotten = self.old.swap_remove_back(usize::try_from(place).unwrap_or(0));
            let Some((_, message)) = forgotten else { return };
            self.bytes -= message.len();
        }
    }

    /// Returns the state of a method, or `None` if the limit of methods is reached.
    fn method(&mut self, path: &str) -> Option<&mut Method> {
        if !self.methods.contains_key(path) {
            if self.methods.len() >= MAX_METHODS {
                return None;
            }
            self.methods.insert(path.to_owned(), Method::default());
        }
        self.methods.get_mut(path)
    }
}
