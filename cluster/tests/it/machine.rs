//! A node with a simulated disk: the core, the durable data, and the outstanding writes.

use cluster::raft::{Batch, Config, Effect, Entry, Event, NodeId, Raft, Recovered, Snapshot, Term};
use std::collections::VecDeque;

/// A node that can crash and restart.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Machine {
    config: Config,
    /// The running core; `None` after a crash.
    pub(crate) raft: Option<Raft>,
    /// The durable data, as a restarted node would read it.
    pub(crate) disk: Recovered,
    /// The batches that are written but not synced, oldest first.
    pub(crate) pending: VecDeque<Batch>,
    /// The entries applied to the state machine, including those covered by the snapshot that it
    /// started from.
    pub(crate) applied: Vec<Entry>,
    /// The newest snapshot file: its metadata, and the applied entries.
    pub(crate) file: Option<(Snapshot, Vec<Entry>)>,
    /// How many times the node was started.
    pub(crate) incarnation: u64,
}

impl Machine {
    /// Creates a node with an empty disk, without starting it.
    pub(crate) fn new(config: Config) -> Machine {
        Machine {
            config,
            raft: None,
            disk: Recovered::default(),
            pending: VecDeque::new(),
            applied: Vec::new(),
            file: None,
            incarnation: 0,
        }
    }

    /// Starts the node from its disk.
    pub(crate) fn start(&mut self) -> Vec<Effect> {
        assert!(self.raft.is_none(), "n{} runs already", self.config.id);
        self.incarnation += 1;
        let (snapshot, applied) = self.file.clone().unzip();
        self.applied = applied.unwrap_or_default();
        let recovered = Recovered { snapshot, ..self.disk.clone() };
        let mut raft = Raft::new(self.config.clone(), recovered);
        let mut effects = Vec::new();
        raft.start(&mut effects);
        self.raft = Some(raft);
        self.keep(&effects, None);
        effects
    }

    /// Crashes the node. The first `survivors` unsynced batches happen to reach the disk.
    pub(crate) fn crash(&mut self, survivors: usize) {
        for _ in 0..survivors {
            self.sync_one();
        }
        self.pending.clear();
        self.applied.clear();
        self.raft = None;
    }

    /// Passes an event to the core, then performs the resulting writes and applies the committed
    /// entries.
    pub(crate) fn step(&mut self, event: Event) -> Vec<Effect> {
        self.step_with(event, None)
    }

    /// Like [`Machine::step`], with the content of a snapshot that has arrived. Applies all
    /// committed entries.
    fn step_with(&mut self, event: Event, arrived: Option<&[Entry]>) -> Vec<Effect> {
        let mut effects = Vec::new();
        let Some(raft) = &mut self.raft else { return effects };
        raft.step(event, &mut effects);
        while raft.more_to_apply() {
            raft.step(Event::ApplyMore, &mut effects);
        }
        self.keep(&effects, arrived);
        effects
    }

    fn keep(&mut self, effects: &[Effect], arrived: Option<&[Entry]>) {
        for effect in effects {
            match effect {
                Effect::Persist(batch) => self.pending.push_back(batch.clone()),
                Effect::Apply(entries) => self.applied.extend(entries.iter().cloned()),
                Effect::Restore(_) => {
                    self.applied = arrived.expect("only what arrived is restored").to_vec();
                }
                _ => {}
            }
        }
    }

    /// Durably writes a snapshot of the applied entries, and informs the core.
    pub(crate) fn take_snapshot(&mut self) -> Vec<Effect> {
        let snapshot = self.core().snapshot_at_applied();
        self.file = Some((snapshot.clone(), self.applied.clone()));
        self.step(Event::SnapshotTaken(snapshot))
    }

    /// Stores a received snapshot, unless the node has a newer one, and informs the core.
    pub(crate) fn receive_snapshot(
        &mut self,
        from: NodeId,
        term: Term,
        (snapshot, state): &(Snapshot, Vec<Entry>),
    ) -> Vec<Effect> {
        if self.raft.is_none() {
            return Vec::new();
        }
        if self.file.as_ref().is_none_or(|(own, _)| own.last < snapshot.last) {
            self.file = Some((snapshot.clone(), state.clone()));
        }
        let snapshot = snapshot.clone();
        self.step_with(Event::SnapshotArrived { from, term, snapshot }, Some(state))
    }

    /// Syncs the oldest unsynced batch and returns its ticket, without informing the core.
    pub(crate) fn sync_one(&mut self) -> Option<u64> {
        let batch = self.pending.pop_front()?;
        if let Some(hard_state) = batch.hard_state {
            self.disk.hard_state = hard_state;
        }
        if let Some(snapshot) = batch.reset {
            self.disk.base = snapshot.last;
            self.disk.log.clear();
        }
        let base = self.disk.base.index;
        if let Some(from) = batch.truncate_from {
            self.disk.log.truncate((from - base) as usize - 1);
        }
        self.disk.log.extend(batch.entries);
        for (place, entry) in self.disk.log.iter().enumerate().rev().take(3) {
            assert_eq!(entry.index, base + place as u64 + 1, "n{} wrote a gap", self.config.id);
        }
        if let Some(base) = batch.compact {
            self.disk.log.retain(|entry| entry.index > base.index);
            self.disk.base = base;
        }
        Some(batch.ticket)
    }

    /// Syncs all batches and informs the core once.
    pub(crate) fn sync(&mut self) -> Vec<Effect> {
        let mut newest = None;
        while let Some(ticket) = self.sync_one() {
            newest = Some(ticket);
        }
        newest.map_or_else(Vec::new, |ticket| self.step(Event::Durable { ticket }))
    }

    /// Returns the running core. Panics if the node is down.
    pub(crate) fn core(&self) -> &Raft {
        self.raft.as_ref().expect("the node runs")
    }
}
