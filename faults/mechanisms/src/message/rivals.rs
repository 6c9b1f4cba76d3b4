//! Holds requests for votes until two candidates ask one node in the same term, and then delivers one after the other.
//!
//! Between the two, a fault may crash the voter at the moment `vote`. The relay makes these calls itself, on new
//! connections, and withholds the answers. To Raft, the requests are merely late or repeated, and the answers lost. A pair that has
//! begun is delivered even after the rule has ended.

use super::active::ActiveRule;
use super::calls::CallWatch;
use super::http2::CallFailure;
use super::relay_link::RelayLink;
use super::{connection, http2};
use bytes::Bytes;
use faults::message::calls::RaftCall;
use history::NodeId;
use http::request::Parts;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

/// How many requests are held. Those of the lowest terms are dropped first.
const MAX_HELD: usize = 256;
/// How long the relay tries to deliver a request. The voter may have to restart first.
const DELIVERY_LIMIT: Duration = Duration::from_secs(5);
/// The time limit of one attempt.
const ATTEMPT_LIMIT: Duration = Duration::from_secs(1);
/// A voter that has restarted should get the request before it hears of a later term.
const ATTEMPT_PAUSE: Duration = Duration::from_millis(20);

/// A request for a vote that has not been delivered.
#[derive(Debug)]
pub(super) struct HeldVote {
    pub(super) relay: Arc<RelayLink>,
    pub(super) head: Arc<Parts>,
    pub(super) message: Bytes,
    pub(super) call: RaftCall,
}

/// The requests that one rule holds.
#[derive(Debug)]
pub(super) struct Rivals {
    /// The first request to each voter in each term.
    held: Mutex<BTreeMap<(i64, NodeId), HeldVote>>,
    /// Only one pair is delivered at a time. A request of a later term would make the voter refuse the second one.
    turn: Arc<Semaphore>,
}

impl Default for Rivals {
    fn default() -> Self {
        Self { held: Mutex::default(), turn: Arc::new(Semaphore::new(1)) }
    }
}

impl Rivals {
    /// Keeps a request. If the request of a rival waits already, delivers both.
    pub(super) fn hold(&self, vote: HeldVote, watch: &Arc<CallWatch>, active: &Arc<ActiveRule>) {
        let key = (vote.call.term, vote.call.to);
        let mut held = self.held.lock();
        // A candidate is not its own rival: its new request replaces the one that waits.
        let Some(first) = held.remove(&key).filter(|first| first.call.from != vote.call.from)
        else {
            held.insert(key, vote);
            if held.len() > MAX_HELD {
                // The keys begin with the term, so this drops a request of the oldest term.
                held.pop_first();
            }
            return;
        };

        // If another pair is being delivered, these two requests are dropped.
        let Ok(turn) = Arc::clone(&self.turn).try_acquire_owned() else { return };
        let watch = Arc::clone(watch);
        let active = Arc::clone(active);
        tokio::spawn(async move {
            for rival in [first, vote] {
                watch.await_passage(rival.call).await;
                if timeout(DELIVERY_LIMIT, rival.deliver(&watch)).await.is_err() {
                    break;
                }
                active.count(rival.relay.link, |counts| counts.delayed += 1);
            }
            drop(turn);
        });
    }
}

impl HeldVote {
    /// Calls the voter until it answers, even with an error.
    async fn deliver(&self, watch: &CallWatch) {
        loop {
            if let Ok(Ok(answer)) = timeout(ATTEMPT_LIMIT, self.attempt()).await {
                if let Some(message) = answer {
                    watch.note_withheld_vote(self.call, &message);
                }
                return;
            }
            sleep(ATTEMPT_PAUSE).await;
        }
    }

    /// Makes the call on a connection of its own, and returns the message of the answer if it has one.
    async fn attempt(&self) -> Result<Option<Bytes>, CallFailure> {
        let socket = connection::dial(&self.relay).await.map_err(|_| CallFailure::Gone)?;
        socket.set_nodelay(true).map_err(|_| CallFailure::Gone)?;
        let (sender, connection) = h2::client::handshake(socket).await?;
        tokio::select! {
            biased;
            answer = http2::call(sender, &self.head, self.message.clone(), || ()) => answer,
            _ = connection => Err(CallFailure::Gone),
        }
    }
}
