//! One direction of one connection: a queue of bytes that were read but not yet written, followed by the end of the
//! stream.
//!
//! [`Flow::step`] makes as much progress as it can without blocking. It checks the plan before every write. A plan can
//! only change between steps, so nothing is written once a hold has taken effect. If the link is not slow, bytes are
//! read and written in the same step, without a copy.
//!
//! | state | reads | writes |
//! |---|---|---|
//! | delivering | while the queue has space | bytes that are due |
//! | held | one chunk, if the queue is empty | nothing, and neither FIN nor RST |
//! | ended (FIN or RST read, or reset by a heal) | no | bytes that are due, then the end |
//! | done | no | no |

use super::active_plan::{ActivePlan, CurrentRule};
use super::counters::{AtomicCounters, add, count, subtract};
use super::direction::Direction;
use super::pacer::Pacer;
use super::proxy_socket::ProxySocket;
use super::shared::ForwardedBytes;
use faults::Random;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The size of one read, which is also the limit for reading from a held link.
pub(super) const CHUNK_BYTES: usize = 64 * 1024;
/// The size limit for the queue of a delayed direction.
const QUEUE_BYTES: usize = 1024 * 1024;
/// The size limit for the queue if the rate is limited. With a longer queue, bytes would only wait
/// longer.
const PACED_QUEUE_BYTES: usize = 64 * 1024;
/// Distinguishes the random draws of `Heal::Mixed` from the draws of random delays.
const MIXED_HEAL_SALT: u64 = 0x6d69_7865_6420_6865;
/// The maximum number of reads in a step before yielding to other connections.
const READS_PER_STEP: usize = 8;

/// How a stream ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StreamEnd {
    /// The stream ends normally, with a FIN.
    Finish,
    /// The connection is reset, with an RST.
    Reset,
}

/// What a flow waits for after a step.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct FlowInterest {
    /// Whether the flow waits for data from the sender.
    pub(super) read: bool,
    /// Whether the flow waits for space in the receiver's socket buffer.
    pub(super) write: bool,
    /// The time at which queued bytes are due.
    pub(super) wake: Option<Instant>,
    /// Whether more work is ready. The task yields to other connections first.
    pub(super) again: bool,
}

#[derive(Debug)]
struct Chunk {
    due: Instant,
    bytes: Vec<u8>,
    written: usize,
    /// When the chunk was read, and its intended delay; `None` if the link was not slow.
    slow: Option<(Instant, Duration)>,
}

/// One direction of one connection.
#[derive(Debug)]
pub(super) struct Flow {
    direction: Direction,
    counters: Arc<AtomicCounters>,
    current_rule: CurrentRule,
    epoch: u64,
    pacer: Pacer,
    /// Identifies the connection in random draws.
    connection_seed: u64,
    /// The byte counters of a client connection, and this direction's index in them: 0 towards the node, 1 towards the
    /// client.
    forwarded_bytes: Option<(ForwardedBytes, usize)>,
    queue: VecDeque<Chunk>,
    queued: usize,
    end: Option<(Instant, StreamEnd)>,
    done: Option<StreamEnd>,
}

impl Flow {
    pub(super) fn new(
        direction: Direction,
        connection_seed: u64,
        forwarded_bytes: Option<ForwardedBytes>,
        active_plan: &ActivePlan,
    ) -> Self {
        let current_rule = active_plan.current_rule(direction);
        // `forwarded_bytes` has a counter for each direction, first the one from the client to the node.
        let place = match direction {
            Direction::Client { inward: true, .. } => 0,
            _ => 1,
        };

        Self {
            direction,
            counters: Arc::clone(active_plan.shared().counters(direction)),
            pacer: Pacer::new(direction, &current_rule, active_plan),
            current_rule,
            epoch: active_plan.epoch(),
            connection_seed,
            forwarded_bytes: forwarded_bytes.map(|forwarded_bytes| (forwarded_bytes, place)),
            queue: VecDeque::new(),
            queued: 0,
            end: None,
            done: None,
        }
    }

    pub(super) fn counters(&self) -> &AtomicCounters {
        &self.counters
    }

    /// Returns how the stream ended, or `None` if the end has not been passed to the receiver yet.
    pub(super) fn done(&self) -> Option<StreamEnd> {
        self.done
    }

    /// Returns whether the link is held at the moment.
    pub(super) fn holds(&self) -> bool {
        self.current_rule.rule.holds()
    }

    /// Reloads the plan if it has changed. Returns `true` if a heal has reset the connection since the last call.
    pub(super) fn refresh(&mut self, active_plan: &ActivePlan) -> bool {
        if self.epoch == active_plan.epoch() {
            return false;
        }
        self.epoch = active_plan.epoch();
        let before =
            std::mem::replace(&mut self.current_rule, active_plan.current_rule(self.direction));
        self.pacer.follow(&self.current_rule, active_plan);
        if self.holds() && !before.rule.holds() {
            add(&self.counters.held, self.queued);
        }
        if before.rule.is_slow() && !self.current_rule.rule.is_slow() {
            self.make_all_due();
        }
        // `all` counts the heals that reset every connection, and `some` those that reset a random
        // subset.
        let (old, new) = (before.resets, self.current_rule.resets);
        new.all > old.all || new.some > old.some && self.is_reset_by_mixed_heal(new.seed)
    }

    /// Returns whether a mixed heal with this seed resets the connection. The result is the same for
    /// both directions.
    fn is_reset_by_mixed_heal(&self, seed: u64) -> bool {
        Random::new(seed ^ MIXED_HEAL_SALT, self.connection_seed).chance(50)
    }

    /// Makes everything in the queue due at once, because the link is no longer slow.
    fn make_all_due(&mut self) {
        let now = Instant::now();
        for chunk in &mut self.queue {
            chunk.due = now;
            chunk.slow = None;
        }
        if let Some((due, _)) = &mut self.end {
            *due = now;
        }
    }

    /// Ends the stream with a reset as soon as the link allows it. Bytes in the queue are lost.
    pub(super) fn abort(&mut self, now: Instant) {
        if self.done != Some(StreamEnd::Reset)
            && self.end.is_none_or(|(_, end)| end != StreamEnd::Reset)
        {
            self.clear();
            self.done = None;
            self.end = Some((now, StreamEnd::Reset));
        }
    }

    fn clear(&mut self) {
        subtract(&self.counters.waiting, self.queued);
        self.queue.clear();
        self.queued = 0;
    }

    /// Makes as much progress as possible without blocking.
    pub(super) fn step(
        &mut self,
        from: &mut ProxySocket,
        to: &mut ProxySocket,
        active_plan: &ActivePlan,
        scratch: &mut [u8],
        now: Instant,
    ) -> FlowInterest {
        debug_assert_eq!(self.epoch, active_plan.epoch(), "refreshed before every step");
        let mut interest = FlowInterest::default();
        for _ in 0..READS_PER_STEP {
            self.write_due(to, now, &mut interest);
            if !self.read_once(from, to, scratch, now, &mut interest) {
                return interest;
            }
        }
        // There may be more to read, but other connections get their turn first.
        interest.again = true;
        interest
    }

    /// Writes the bytes that are due, and then the end of the stream. Records in `interest` whether the flow then
    /// waits for the socket or for a time.
    fn write_due(&mut self, to: &mut ProxySocket, now: Instant, interest: &mut FlowInterest) {
        interest.write = false;
        interest.wake = None;

        while !self.holds() {
            let Some(chunk) = self.queue.front_mut() else { break };
            if chunk.due > now {
                interest.wake = Some(chunk.due);
                return;
            }
            match to.write(&chunk.bytes[chunk.written..]) {
                Ok(Some(bytes)) => {
                    chunk.written += bytes;
                    let finished = chunk.written == chunk.bytes.len();
                    self.written(bytes);
                    if finished && let Some(chunk) = self.queue.pop_front() {
                        self.count_lateness(&chunk, now);
                    }
                }
                Ok(None) => {
                    interest.write = true;
                    return;
                }
                Err(_) => return self.give_up(),
            }
        }

        self.deliver_end(to, now, interest);
    }

    /// Counts whether a chunk of a slow link has waited at all, and whether it has left before its delay was over.
    fn count_lateness(&self, chunk: &Chunk, now: Instant) {
        let Some((read, asked)) = chunk.slow else { return };
        if now > read {
            count(&self.counters.slowed);
        }
        if now < read + asked {
            count(&self.counters.prompt);
        }
    }

    /// Passes the FIN or RST on, once it is due and all bytes before it are written.
    fn deliver_end(&mut self, to: &mut ProxySocket, now: Instant, interest: &mut FlowInterest) {
        let Some((due, end)) = self.end else { return };
        if self.holds() || !self.queue.is_empty() || self.done.is_some() {
            return;
        }
        if due > now {
            interest.wake = Some(due);
            return;
        }
        count(&self.counters.ends);
        match end {
            StreamEnd::Finish => to.finish(),
            StreamEnd::Reset => to.reset(),
        }
        self.done = Some(end);
    }

    /// Reads once, unless the stream has ended or the queue is full, and records in `interest` whether to read again.
    /// Returns `true` if there is something new to write: bytes, or the end of the stream.
    fn read_once(
        &mut self,
        from: &mut ProxySocket,
        to: &mut ProxySocket,
        scratch: &mut [u8],
        now: Instant,
        interest: &mut FlowInterest,
    ) -> bool {
        if self.done.is_some() || self.end.is_some() {
            interest.read = false;
            return self.notice_late_reset(from, now);
        }

        interest.read = self.queued < self.capacity();
        if !interest.read {
            return false;
        }

        let end = match from.read(scratch) {
            Ok(None) => return false,
            // An earlier read or write has failed, so this end of the stream is not orderly.
            Ok(Some(0)) if from.broken => StreamEnd::Reset,
            Ok(Some(0)) => StreamEnd::Finish,
            Ok(Some(bytes)) => {
                self.forward_or_queue(&scratch[..bytes], to, now);
                return true;
            }
            Err(_) => StreamEnd::Reset,
        };
        self.end = Some((self.pacer.due(&self.current_rule, now), end));
        true
    }

    /// Returns how many bytes may be in the queue before the flow stops reading.
    fn capacity(&self) -> usize {
        let rule = &self.current_rule.rule;
        if rule.holds() || !rule.is_slow() {
            // Read only while the queue is empty.
            1
        } else if rule.pace.bytes_per_second > 0 || rule.pace.slice_bytes > 0 {
            PACED_QUEUE_BYTES
        } else {
            QUEUE_BYTES
        }
    }

    /// Detects a sender that has disappeared after sending FIN. The receiver may still be writing, so it gets a reset.
    /// Returns `true` on the first detection.
    fn notice_late_reset(&mut self, from: &ProxySocket, now: Instant) -> bool {
        let finishing = self.end.is_some_and(|(_, end)| end == StreamEnd::Finish);
        let is_reset_sent = self.done == Some(StreamEnd::Reset);
        let news = from.broken && finishing && !is_reset_sent && self.queue.is_empty();
        if news {
            self.abort(now);
        }
        news
    }

    /// Handles bytes that were read: writes them at once if nothing is ahead of them, and queues the
    /// rest.
    fn forward_or_queue(&mut self, mut bytes: &[u8], to: &mut ProxySocket, now: Instant) {
        add(&self.counters.read, bytes.len());
        add(&self.counters.waiting, bytes.len());
        self.queued += bytes.len();

        let rule = self.current_rule.rule;
        if rule.holds() {
            add(&self.counters.held, bytes.len());
        } else if self.queue.is_empty() && !rule.is_slow() {
            match to.write(bytes) {
                Ok(Some(written)) => {
                    self.written(written);
                    bytes = &bytes[written..];
                }
                Ok(None) => {}
                Err(_) => return self.give_up(),
            }
        }

        let slow = rule.is_slow().then_some((now, rule.delay));
        while !bytes.is_empty() {
            let (size, due) = self.pacer.piece(&self.current_rule, bytes.len(), now);
            let (piece, rest) = bytes.split_at(size);
            self.queue.push_back(Chunk { due, bytes: piece.to_vec(), written: 0, slow });
            bytes = rest;
        }
    }

    fn written(&mut self, bytes: usize) {
        self.queued -= bytes;
        add(&self.counters.forwarded, bytes);
        subtract(&self.counters.waiting, bytes);
        if let Some((forwarded_bytes, place)) = &self.forwarded_bytes {
            add(&forwarded_bytes[*place], bytes);
        }
    }

    /// Drops the queue, because the receiver is gone.
    fn give_up(&mut self) {
        self.clear();
        self.done = Some(StreamEnd::Reset);
    }
}

impl Drop for Flow {
    fn drop(&mut self) {
        self.clear();
    }
}
