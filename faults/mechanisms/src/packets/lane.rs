//! The queue of one direction that a rule holds or slows down. Packets leave it in the order in which they came.

use super::frame::Packet;
use faults::{Link, LinkRule, SLOT};
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// How many bytes of frames may wait in one lane. Further frames are lost, as in a router.
pub(super) const QUEUE_LIMIT_BYTES: usize = 4 << 20;

/// A packet that the switch has taken from its sender and not yet delivered.
#[derive(Clone, Debug)]
pub(super) struct PacketInFlight {
    pub(super) link: Link,
    pub(super) packet: Packet,
    /// The id of the packet's connection, if it is tracked.
    pub(super) connection: Option<u64>,
    pub(super) frame: Vec<u8>,
    /// When the packet came to a held link, if it did.
    pub(super) held: Option<Instant>,
}

/// A rule, and the packets that wait because of it.
#[derive(Debug)]
pub(super) struct Lane {
    pub(super) rule: LinkRule,
    /// Whether nothing may leave. For a flapping link, this changes while the rule stays the same.
    pub(super) is_held: bool,
    /// When the rule took effect. Flaps and random delays are timed from this moment.
    since: Instant,
    /// When a link with a limited rate has sent everything that is queued.
    busy_until: Instant,
    queue: VecDeque<(Instant, PacketInFlight)>,
    queued_bytes: usize,
}

impl Lane {
    /// Creates a lane whose rule has no effect.
    pub(super) fn new(now: Instant) -> Self {
        let rule = LinkRule::default();
        let queue = VecDeque::new();
        Self { rule, is_held: false, since: now, busy_until: now, queue, queued_bytes: 0 }
    }

    /// Replaces the rule. Queued packets wait no longer than the constant delay of a new rule, so the backlog of a
    /// healed fault does not outlast it.
    pub(super) fn follow(&mut self, rule: LinkRule, now: Instant) {
        if (rule.flap, rule.pace.seed) != (self.rule.flap, self.rule.pace.seed) {
            // Flaps and random delays are timed from here.
            self.since = now;
        }
        if (rule.delay, rule.pace) != (self.rule.delay, self.rule.pace) {
            self.queue.iter_mut().for_each(|(due, _)| *due = (*due).min(now + rule.delay));
            self.busy_until = now;
        }
        self.rule = rule;
    }

    /// Returns whether the rule holds the lane at this moment, and when a flap changes that.
    pub(super) fn phase(&self, now: Instant) -> (bool, Option<Instant>) {
        if !self.rule.holds() {
            return (false, None);
        }
        let Some(flap) = self.rule.flap else { return (true, None) };
        let (holds, until) = flap.at(now.saturating_duration_since(self.since));
        (holds, Some(self.since + until))
    }

    /// Returns whether a new packet has to wait.
    pub(super) fn is_blocking(&self) -> bool {
        self.is_held || self.rule.is_slow() || !self.queue.is_empty()
    }

    /// Queues a packet. Returns `false` if the lane is full.
    pub(super) fn push(&mut self, parcel: PacketInFlight, now: Instant) -> bool {
        if self.queued_bytes + parcel.frame.len() > QUEUE_LIMIT_BYTES {
            return false;
        }
        self.busy_until = self.busy_until.max(now) + self.sending_time(parcel.packet.payload_bytes);
        let extra = self.extra_delay(&parcel);
        self.queued_bytes += parcel.frame.len();
        self.queue.push_back((self.busy_until + self.rule.delay + extra, parcel));
        true
    }

    /// Returns the random delay of a packet that is sent at `busy_until`. It depends only on the
    /// rule, the link and the time slot.
    fn extra_delay(&self, parcel: &PacketInFlight) -> Duration {
        let rule_age = self.busy_until.saturating_duration_since(self.since);
        let slot = rule_age.as_millis() / SLOT.as_millis();
        let link_number = u32::from(parcel.link.from.0) << 16 | u32::from(parcel.link.to.0);
        self.rule.pace.extra(link_number, u64::try_from(slot).unwrap_or(u64::MAX))
    }

    /// Takes the first packet, if it may leave.
    pub(super) fn pop(&mut self, now: Instant) -> Option<PacketInFlight> {
        self.next_due().filter(|due| *due <= now)?;
        let (_, parcel) = self.queue.pop_front()?;
        self.queued_bytes -= parcel.frame.len();
        Some(parcel)
    }

    /// Returns when the first packet may leave.
    pub(super) fn next_due(&self) -> Option<Instant> {
        if self.is_held {
            return None;
        }
        self.queue.front().map(|(due, _)| *due)
    }

    /// Drops the packets that `is_lost` chooses.
    pub(super) fn lose(&mut self, mut is_lost: impl FnMut(&PacketInFlight) -> bool) {
        self.queue.retain(|(_, parcel)| !is_lost(parcel));
        self.queued_bytes = self.queue.iter().map(|(_, parcel)| parcel.frame.len()).sum();
    }

    /// Returns the payload of all queued packets.
    pub(super) fn waiting_bytes(&self) -> u64 {
        self.queue.iter().map(|(_, parcel)| parcel.packet.payload_bytes).sum()
    }

    /// Returns how long the link is busy with a packet. A packet is not cut into slices, but takes as long as they would.
    fn sending_time(&self, bytes: u64) -> Duration {
        let pace = &self.rule.pace;
        let at_rate = (bytes * 1_000_000_000).checked_div(pace.bytes_per_second).unwrap_or(0);
        let slices =
            if pace.slice_bytes == 0 { 0 } else { bytes.div_ceil(pace.slice_bytes.into()) };
        Duration::from_nanos(at_rate).max(pace.slice_pause * u32::try_from(slices).unwrap_or(0))
    }
}
