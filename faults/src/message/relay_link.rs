//! The state shared by all connections from one node to another: message sequence numbers, old messages kept for
//! replay, and the streams and connections to replay them on.
//!
//! All of this state is bounded, and so is the number of calls that the relay makes by itself.

use super::active::{ActiveRule, ActiveRules};
use super::http2;
use crate::network::link::Link;
use bytes::Bytes;
use h2::client::SendRequest;
use http::request::Parts;
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{Instant, timeout};

/// The maximum number of old messages kept for replay.
const MAX_REMEMBERED: usize = 256;
/// The maximum total size of the messages kept for replay, in bytes.
const MAX_REMEMBERED_BYTES: usize = 1 << 20;
/// The minimum interval between messages kept for replay, so that the buffer spans several seconds.
const REMEMBER_INTERVAL: Duration = Duration::from_millis(20);
/// The maximum number of gRPC methods for which a link keeps state.
const MAX_METHODS: usize = 64;
/// The maximum number of concurrent calls made by the relay itself, for duplicates and replays.
const MAX_OWN_CALLS: usize = 64;
/// Time limit for a call made by the relay itself.
const OWN_CALL_LIMIT: Duration = Duration::from_secs(5);

/// The relay's state for one ordered pair of nodes.
#[derive(Debug)]
pub(super) struct RelayLink {
    pub(super) link: Link,
    /// The address that the relay connects to.
    pub(super) upstream: SocketAddr,
    pub(super) rules: Arc<ActiveRules>,
    requests: AtomicU64,
    replies: AtomicU64,
    memory: Mutex<Memory>,
    permits: Arc<Semaphore>,
}

#[derive(Debug, Default)]
struct Memory {
    old: VecDeque<(Arc<Parts>, Bytes)>,
    bytes: usize,
    newest: Option<Instant>,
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
            rules,
            requests: AtomicU64::new(1),
            replies: AtomicU64::new(1),
            memory: Mutex::default(),
            permits: Arc::new(Semaphore::new(MAX_OWN_CALLS)),
        }
    }

    fn memory(&self) -> MutexGuard<'_, Memory> {
        self.memory.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Assigns a sequence number to an incoming message, and may keep the message for replay.
    pub(super) fn number_request(&self, head: &Arc<Parts>, message: &Bytes) -> u64 {
        let mut memory = self.memory();
        let now = Instant::now();
        if memory.newest.is_none_or(|newest| now >= newest + REMEMBER_INTERVAL) {
            memory.newest = Some(now);
            memory.remember(head, message);
        }
        self.requests.fetch_add(1, Ordering::Relaxed)
    }

    /// Assigns a sequence number to an incoming reply.
    pub(super) fn next_reply_number(&self) -> u64 {
        self.replies.fetch_add(1, Ordering::Relaxed)
    }

    /// Records that a message was forwarded. Returns whether a later message of the same method overtook it.
    pub(super) fn count_forwarded(&self, path: &str, number: u64) -> bool {
        let mut memory = self.memory();
        let Some(method) = memory.method(path) else { return false };
        let overtaken = number < method.highest;
        method.highest = method.highest.max(number);
        overtaken
    }

    /// Records that a request is streaming (has more than one message). `stream` injects messages into that request.
    pub(super) fn set_stream(&self, path: &str, stream: mpsc::Sender<Bytes>) {
        if let Some(method) = self.memory().method(path) {
            method.stream = Some(stream);
        }
    }

    /// Records a new connection to the target.
    pub(super) fn set_sender(&self, sender: SendRequest<Bytes>) {
        self.memory().sender = Some(sender);
    }

    /// Replays a random old message, if possible: into an open stream of the same method, or else as a separate call.
    pub(super) fn replay(self: &Arc<Self>, active: &Arc<ActiveRule>, moment: u64) {
        let mut draws = active.draws(self.link, moment);
        let mut memory = self.memory();
        let place = usize::try_from(draws.below(memory.old.len() as u64)).unwrap_or(0);
        let Some((head, message)) = memory.old.get(place).cloned() else { return };
        let stream = memory.method(head.uri.path()).and_then(|method| method.stream.as_ref());
        if let Some(stream) = stream.filter(|stream| !stream.is_closed()) {
            // Skip the replay if the stream's queue is full.
            drop(stream.try_send(message));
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

impl Memory {
    fn remember(&mut self, head: &Arc<Parts>, message: &Bytes) {
        if message.len() > MAX_REMEMBERED_BYTES / 16 {
            return;
        }
        self.bytes += message.len();
        self.old.push_back((Arc::clone(head), message.clone()));
        while self.old.len() > MAX_REMEMBERED || self.bytes > MAX_REMEMBERED_BYTES {
            let Some((_, message)) = self.old.pop_front() else { return };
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
