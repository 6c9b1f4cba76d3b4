//! Simulates taking snapshots and sending them to other nodes.
//!
//! The content of a snapshot is a copy of the state machine. Writing a snapshot takes time, and the
//! snapshot is lost if the node crashes in the meantime. A transfer takes time too. It fails if
//! either node crashes or the link is cut, and it may still succeed after the sender has abandoned
//! it. The receiver stores the file before its core learns of it. The log is updated later, so
//! after a crash the file may be ahead of the log.

use super::disk::SnapshotFile;
use super::event_queue::{SimulationEvent, SnapshotTransfer};
use super::world::World;
use super::{MS, Time, place};
use crate::bug::{Bug, Mark};
use crate::kv::Store;
use crate::raft::{Event, Index, NodeId, Snapshot};

impl World {
    /// Takes a snapshot if enough entries were applied since the last one.
    pub(super) fn snapshot_if_due(&mut self, id: NodeId) {
        let every = self.settings.snapshot_every;
        if every > 0 && self.nodes[place(id)].entries_since_snapshot >= every {
            self.take_snapshot(id);
        }
    }

    /// Starts to write a snapshot, unless one is already being written.
    pub(super) fn take_snapshot(&mut self, id: NodeId) {
        let node = &mut self.nodes[place(id)];
        let Some(raft) = node.raft.as_ref().filter(|raft| raft.applied() > 0) else { return };
        if node.writing {
            return;
        }

        node.writing = true;
        node.entries_since_snapshot = 0;
        let snapshot = raft.snapshot_at_applied();
        self.oracle.tell(|story| story.took_snapshot(id, snapshot.last));

        let bugs = self.plan.bugs;
        let content_bugs = [Bug::SnapshotDropsSessions, Bug::SnapshotDetachesLeases];
        let store = if content_bugs.iter().any(|bug| bugs.has(*bug)) {
            // A plain clone would bypass the code that has these bugs.
            let blocks = node.store.export().map(Ok);
            Store::import(bugs, blocks).unwrap_or_default()
        } else {
            node.store.clone()
        };
        for bug in content_bugs.into_iter().chain([Bug::SnapshotOffByOne]) {
            if bugs.has(bug) {
                self.mark(id, bug, Mark::Reached);
                self.mark(id, bug, Mark::Triggered);
            }
        }

        let node = &self.nodes[place(id)];
        let file = SnapshotFile { snapshot, store, state_hash: node.state_hash };
        let time = self.now + self.snapshots.between(MS / 2, self.settings.snapshot_time);
        let incarnation = node.incarnation;
        let file = Box::new(file);
        self.queue.add(
            time.max(node.stalled_until),
            SimulationEvent::SnapshotWritten { node: id, incarnation, file },
        );
    }

    /// Handles a snapshot that a node has finished writing. Ignored if the node has crashed since.
    pub(super) fn snapshot_written(&mut self, id: NodeId, incarnation: u64, file: SnapshotFile) {
        let node = &mut self.nodes[place(id)];
        if node.incarnation != incarnation || node.raft.is_none() {
            return;
        }
        node.writing = false;
        let snapshot = file.snapshot.clone();
        node.disk.store_snapshot(file);
        self.oracle.facts.snapshots_taken += 1;
        self.record_step(|| format!("n{id} has taken a snapshot up to {}", snapshot.last));
        self.event(id, Event::SnapshotTaken(snapshot));
    }

    /// Sends a leader's newest snapshot, which covers at least `snapshot`.
    ///
    /// While the network is unreliable, the transfer may break, or be abandoned: the sender then
    /// learns of a failure, but the snapshot still arrives later.
    pub(super) fn send_snapshot(&mut self, from: NodeId, to: NodeId, snapshot: &Snapshot) {
        let [fate_draw, duration_draw, delay_draw] = [(); 3].map(|()| self.snapshots.next());
        let is_cut = self.network.is_cut(self.now, from, to);
        let [sender, receiver] = [from, to].map(|id| &self.nodes[place(id)]);
        let (Some(raft), Some(file)) = (&sender.raft, &sender.disk.file) else { return };
        let incarnations = (sender.incarnation, receiver.incarnation);
        let mut transfer = SnapshotTransfer {
            from,
            to,
            term: raft.term(),
            incarnations,
            abandoned: false,
            file: file.clone(),
        };

        // One draw serves two decisions: each one shifts it by a different number of bits.
        let chance = |shift: u32, per_thousand: u64| (fate_draw >> shift) % 1000 < per_thousand;
        let duration = MS + duration_draw % self.settings.transfer_time;
        let breaks = is_cut || receiver.raft.is_none() || chance(0, self.settings.broken_transfers);
        let mut arrival = self.now + duration;
        if breaks && !self.network.is_reliable {
            self.end_transfer(&transfer, arrival, snapshot.last.index, /* arrived */ false);
            return;
        }

        transfer.abandoned = chance(16, self.settings.late_transfers) && !self.network.is_reliable;
        if transfer.abandoned {
            self.end_transfer(&transfer, arrival, snapshot.last.index, /* arrived */ false);
            arrival += delay_draw % self.settings.transfers_late_by;
        }
        self.queue.add(arrival, SimulationEvent::SnapshotArrived(Box::new(transfer)));
    }

    /// Tells the sender at `time` whether its snapshot up to `index` has arrived.
    fn end_transfer(
        &mut self,
        transfer: &SnapshotTransfer,
        time: Time,
        index: Index,
        arrived: bool,
    ) {
        let SnapshotTransfer { from: node, to, incarnations: (incarnation, _), .. } = *transfer;
        self.queue.add(
            time,
            SimulationEvent::SnapshotTransferEnded { node, incarnation, to, index, arrived },
        );
    }

    /// Handles a snapshot that has arrived, provided that neither node has crashed since and the
    /// link works.
    pub(super) fn snapshot_arrived(&mut self, transfer: SnapshotTransfer) {
        let SnapshotTransfer { from, to, term, incarnations, abandoned, .. } = transfer;
        let index = transfer.file.snapshot.last.index;
        let sender = &self.nodes[place(from)];
        let receiver = &self.nodes[place(to)];
        let has_restarted = (sender.incarnation, receiver.incarnation) != incarnations;
        let is_down = sender.raft.is_none() || receiver.raft.is_none();
        let is_lost = has_restarted || is_down || self.network.is_cut(self.now, from, to);

        // The sender of an abandoned transfer has already learned of a failure.
        if !abandoned {
            let has_arrived = !is_lost;
            let delay = if has_arrived { self.snapshots.between(MS / 5, 3 * MS) } else { 0 };
            self.end_transfer(&transfer, self.now + delay, index, has_arrived);
        }
        if is_lost {
            return;
        }

        let snapshot = transfer.file.snapshot.clone();
        self.record_step(|| format!("n{to} gets a snapshot up to {} from n{from}", snapshot.last));
        self.nodes[place(to)].disk.store_snapshot(transfer.file.clone());
        // If the core restores the snapshot during this event, the content is taken from here.
        self.arrived_snapshot = Some(transfer.file);
        self.event(to, Event::SnapshotArrived { from, term, snapshot });
        self.arrived_snapshot = None;
    }

    /// Handles the end of a snapshot transfer. Ignored if the sender has crashed since.
    pub(super) fn transfer_ended(
        &mut self,
        id: NodeId,
        incarnation: u64,
        to: NodeId,
        index: Index,
        arrived: bool,
    ) {
        if self.nodes[place(id)].incarnation == incarnation {
            self.event(id, Event::SnapshotSent { to, index, arrived });
        }
    }

    /// Replaces the state machine with the one from the received snapshot.
    pub(super) fn restore(&mut self, id: NodeId, snapshot: &Snapshot) {
        let Some(file) = self.arrived_snapshot.take() else { return };
        let node = &mut self.nodes[place(id)];
        node.store = file.store;
        node.state_hash = file.state_hash;
        node.entries_since_snapshot = 0;
        self.oracle.facts.snapshots_installed += 1;
        self.oracle.check_snapshot(id, snapshot.last, file.state_hash);
    }
}
