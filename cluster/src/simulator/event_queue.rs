//! The queue of future events, ordered by time. Ties are broken by insertion order.

use super::Time;
use super::disk::SnapshotFile;
use super::requests::{Reply, Request};
use crate::raft::{Index, Message, NodeId, Term, Timer};
use crate::relay::Packet;
use std::cmp::Ordering;
use std::collections::BinaryHeap;

/// An event of the simulation.
#[derive(Clone, Debug)]
pub(super) enum SimulationEvent {
    /// A message arrives at a node.
    Deliver(Message),
    /// A packet of the relay layer arrives at a node.
    DeliverPacket { from: NodeId, to: NodeId, packet: Box<Packet> },
    /// A timer may have expired.
    TimerDue { node: NodeId, timer: Timer },
    /// A node has written its own snapshot. Ignored if the node has crashed since.
    SnapshotWritten { node: NodeId, incarnation: u64, file: Box<SnapshotFile> },
    /// A snapshot has arrived completely at its receiver.
    SnapshotArrived(Box<SnapshotTransfer>),
    /// A snapshot transfer has ended. Ignored if the sender has crashed since.
    SnapshotTransferEnded {
        node: NodeId,
        incarnation: u64,
        to: NodeId,
        index: Index,
        arrived: bool,
    },
    /// The sync of a disk has finished. Ignored if the node has crashed since.
    Synced { node: NodeId, incarnation: u64 },
    /// A node restarts, unless it is running or permanently broken.
    Start(NodeId),
    /// A paused node resumes.
    Resume { node: NodeId, pause: u64 },
    /// The action with this index runs.
    Action(usize),
    /// A client request arrives at a node.
    Request { node: NodeId, request: Request },
    /// An answer arrives at a client.
    Reply { client: usize, attempt: u64, reply: Reply },
    /// An attempt times out.
    AttemptTimeout { client: usize, attempt: u64 },
    /// A client starts its next operation, or retries the current one.
    ClientStep { client: usize, attempt: u64 },
    /// A client uses leases or locks.
    UseLocks,
}

/// A snapshot that is being transferred.
#[derive(Clone, Debug)]
pub(super) struct SnapshotTransfer {
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    pub(super) term: Term,
    /// The incarnations of the sender and the receiver when the transfer began. The transfer fails
    /// if either has restarted since.
    pub(super) incarnations: (u64, u64),
    /// Whether the sender has abandoned the transfer.
    pub(super) abandoned: bool,
    pub(super) file: SnapshotFile,
}

#[derive(Clone, Debug)]
struct Entry {
    time: Time,
    sequence: u64,
    event: SimulationEvent,
}

impl PartialEq for Entry {
    fn eq(&self, other: &Entry) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Entry {}

impl PartialOrd for Entry {
    fn partial_cmp(&self, other: &Entry) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// `BinaryHeap` returns the greatest element first, so earlier events compare as greater.
impl Ord for Entry {
    fn cmp(&self, other: &Entry) -> Ordering {
        (other.time, other.sequence).cmp(&(self.time, self.sequence))
    }
}

/// All future events.
#[derive(Clone, Debug, Default)]
pub(super) struct EventQueue {
    heap: BinaryHeap<Entry>,
    sequence: u64,
}

impl EventQueue {
    pub(super) fn add(&mut self, time: Time, event: SimulationEvent) {
        self.sequence += 1;
        self.heap.push(Entry { time, sequence: self.sequence, event });
    }

    /// Removes and returns the next event with its time and sequence number, if it happens by
    /// `end`.
    pub(super) fn next(&mut self, end: Time) -> Option<(Time, u64, SimulationEvent)> {
        if self.heap.peek()?.time > end {
            return None;
        }
        let Entry { time, sequence, event } = self.heap.pop()?;
        Some((time, sequence, event))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_earliest_comes_first_and_equals_in_their_order() {
        let mut queue = EventQueue::default();
        for (time, node) in [(5, 1), (3, 2), (5, 3), (9, 4)] {
            queue.add(time, SimulationEvent::Start(node));
        }

        let mut order = Vec::new();
        while let Some((time, _, SimulationEvent::Start(node))) = queue.next(5) {
            order.push((time, node));
        }
        assert_eq!(order, [(3, 2), (5, 1), (5, 3)], "the event at time 9 is not due");
    }
}
