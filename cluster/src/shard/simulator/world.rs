//! The nodes of a simulation, with their links and disks, and the register that holds the map.

use std::collections::{BTreeMap, BTreeSet};

use super::story::{Story, Topic};
use crate::bug::{Bugs, Mark};
use crate::kv::Transaction;
use crate::raft::{Index, Limits, NodeId};
use crate::shard::{
    Checkpoint, GroupId, Host, Letter, Output, Record, SessionTag, Settings, ShardMap,
    TransactionEnd, Voters,
};
use crate::simulator::random::Random;
use crate::simulator::{MS, SECOND, Time};

const HEARTBEAT: Time = 100 * MS;
pub(super) const ELECTION: Time = 300 * MS;

/// What is the same for all nodes and links of a world.
#[derive(Clone, Debug)]
pub(super) struct Hardware {
    /// The shortest and the longest time of a frame on a link, and of a sync.
    pub(super) latency: (Time, Time),
    pub(super) sync: (Time, Time),
    pub(super) losses_per_thousand: u64,
    /// How many bytes a node can send in a second, and its disk can write; `None` for no limit.
    pub(super) rate: Option<u64>,
    /// The number of writes to the journal after which a node takes a checkpoint.
    pub(super) checkpoint_every: usize,
    pub(super) limits: Limits,
}

/// What the caller of [`World::run_until`] has to handle.
pub(super) enum Observation {
    Outcome(u64, TransactionEnd),
    /// A replica has applied an entry that commits a transaction.
    Commit(GroupId, Index, SessionTag),
}

enum Input {
    Tick,
    Frame(NodeId, Vec<Letter>),
    Submit(u64, SessionTag, Transaction, Time),
    Synced(u64),
    Stored(Box<Checkpoint>),
}

#[derive(Default)]
pub(super) struct Node {
    pub(super) host: Option<Host>,
    /// Inputs for an earlier incarnation are dropped.
    incarnation: u64,
    pub(super) paused_until: Time,
    /// When the node's link has sent everything.
    link_free: Time,
    checkpoint: Checkpoint,
    /// The writes after the checkpoint, the last durable position, and the bytes that wait for a sync.
    journal: Vec<Vec<Record>>,
    durable: u64,
    unsynced_bytes: u64,
    is_syncing: bool,
    /// Whether a checkpoint is being written.
    is_storing: bool,
}

pub(super) struct World {
    pub(super) now: Time,
    pub(super) hardware: Hardware,
    pub(super) nodes: BTreeMap<NodeId, Node>,
    /// The links that drop all frames, and the extra delay of the frames from a node.
    pub(super) cuts: BTreeSet<(NodeId, NodeId)>,
    pub(super) delays: BTreeMap<NodeId, Time>,
    pub(super) map: ShardMap,
    pub(super) voters: Voters,
    /// The nodes that believe that they lead the ordinary group. The map spreads from the first.
    pub(super) directors: Vec<NodeId>,
    /// The nodes that lag in the ordinary group, and therefore learn no new map.
    pub(super) lagging: BTreeSet<NodeId>,
    pub(super) counts: BTreeMap<&'static str, u64>,
    /// How often a bug was reached, and triggered.
    pub(super) marks: (u64, u64),
    pub(super) random: Random,
    pub(super) story: Story,
    bugs: Bugs,
    /// The future inputs by time and order of creation, with their node and its incarnation.
    queue: BTreeMap<(Time, u64), (NodeId, u64, Input)>,
    created: u64,
    observations: Vec<Observation>,
}

impl World {
    pub(super) fn new(
        nodes: u64,
        shards: u32,
        hardware: Hardware,
        bugs: Bugs,
        random: Random,
    ) -> World {
        let voters: Voters = (1..=nodes).collect();
        let mut world = World {
            now: 0,
            hardware,
            nodes: BTreeMap::new(),
            cuts: BTreeSet::new(),
            delays: BTreeMap::new(),
            map: ShardMap::founding(shards, &voters),
            voters,
            directors: vec![1],
            lagging: BTreeSet::new(),
            counts: BTreeMap::new(),
            marks: (0, 0),
            random,
            story: Story::default(),
            bugs,
            queue: BTreeMap::new(),
            created: 0,
            observations: Vec::new(),
        };

        (1..=nodes).for_each(|id| world.start(id));
        world
    }

    pub(super) fn count(&mut self, what: &'static str) {
        *self.counts.entry(what).or_default() += 1;
    }

    pub(super) fn note(&mut self, topic: Topic, text: String) {
        self.story.note(self.now, topic, text);
    }

    /// Starts a node from its disk, unless it is running.
    pub(super) fn start(&mut self, id: NodeId) {
        let node = self.nodes.entry(id).or_default();
        if node.host.is_some() {
            return;
        }
        let mut recovered = node.checkpoint.clone();
        node.journal.iter().for_each(|records| recovered.replay(records.clone()));
        let settings = Settings {
            id,
            heartbeat: HEARTBEAT,
            election: ELECTION,
            limits: self.hardware.limits,
            bugs: self.bugs,
            seed: self.random.next(),
            reports_commits: true,
        };
        let first_tick = self.now + self.random.below(settings.tick());
        node.host = Some(Host::new(settings, recovered, self.now));
        self.schedule(first_tick, id, Input::Tick);
    }

    /// Stops a node. Its disk keeps a random part of the writes that were not synced.
    pub(super) fn crash(&mut self, id: NodeId) {
        let Some(node) = self.nodes.get_mut(&id) else { return };
        let synced = node.durable.saturating_sub(node.checkpoint.position);
        let kept = self.random.between(synced, node.journal.len() as u64 + 1);
        let lost = node.journal.split_off(kept as usize).len() as u64;
        *node = Node {
            incarnation: node.incarnation + 1,
            durable: node.checkpoint.position + kept,
            checkpoint: std::mem::take(&mut node.checkpoint),
            journal: std::mem::take(&mut node.journal),
            ..Node::default()
        };
        *self.counts.entry("writes lost in crashes").or_default() += lost;
    }

    pub(super) fn submit(
        &mut self,
        at: NodeId,
        tag: u64,
        session: SessionTag,
        transaction: Transaction,
        deadline: Time,
    ) {
        self.schedule(self.now, at, Input::Submit(tag, session, transaction, deadline));
    }

    fn schedule(&mut self, time: Time, id: NodeId, input: Input) {
        self.created += 1;
        let incarnation = self.nodes.get(&id).map_or(0, |node| node.incarnation);
        self.queue.insert((time, self.created), (id, incarnation, input));
    }

    /// Runs until something is observed, or else until `end`.
    pub(super) fn run_until(&mut self, end: Time) -> Vec<Observation> {
        while self.observations.is_empty() {
            let Some(next) = self.queue.first_entry().filter(|next| next.key().0 <= end) else {
                self.now = self.now.max(end);
                break;
            };
            let ((time, _), (id, incarnation, input)) = next.remove_entry();
            self.now = time;
            // Drop an input that was scheduled before the node's last crash.
            let Some(node) = self.nodes.get_mut(&id).filter(|node| node.incarnation == incarnation)
            else {
                continue;
            };
            if node.paused_until > time {
                let resumed = node.paused_until;
                self.schedule(resumed, id, input);
            } else if let Some(mut host) = node.host.take() {
                self.step(id, &mut host, input);
                self.nodes.entry(id).or_default().host = Some(host);
            }
        }
        std::mem::take(&mut self.observations)
    }

    /// Passes one input to a node, carries out all work that follows, and starts its disk writes.
    fn step(&mut self, id: NodeId, host: &mut Host, input: Input) {
        let is_backlogged = false;
        host.set_time(self.now, is_backlogged);

        let node = self.nodes.entry(id).or_default();
        match input {
            Input::Tick => self.tick(id, host),
            Input::Frame(from, letters) => letters.into_iter().for_each(|l| host.receive(from, l)),
            Input::Submit(tag, session, transaction, deadline) => {
                host.submit(tag, session, transaction, deadline);
            }
            Input::Synced(position) => {
                node.durable = position;
                node.is_syncing = false;
                host.confirm(position);
            }
            Input::Stored(checkpoint) if checkpoint.position > node.durable => {
                // A checkpoint must not be stored before the journal is durable up to it.
                let (_, longest_sync) = self.hardware.sync;
                self.schedule(self.now + longest_sync, id, Input::Stored(checkpoint));
            }
            Input::Stored(checkpoint) => {
                host.checkpoint_stored(&checkpoint);
                let covered_writes = (checkpoint.position - node.checkpoint.position) as usize;
                node.journal.drain(..covered_writes);
                node.checkpoint = *checkpoint;
                node.is_storing = false;
            }
        }

        loop {
            let (output, _) = host.flush();
            self.carry_out(id, output);
            if !host.is_busy() {
                break;
            }
        }
        self.use_disk(id, host);
    }

    /// Ticks a host, and stands in for the ordinary group: the host may learn the map or replace it.
    /// The `directors` believe that they lead that group, and the map spreads from the first.
    fn tick(&mut self, id: NodeId, host: &mut Host) {
        let hears_leader =
            self.directors.first().is_some_and(|leader| !self.cuts.contains(&(*leader, id)));
        if hears_leader && !self.lagging.contains(&id) && self.random.chance(250) {
            host.learn(&self.map);
        }
        host.tick();
        // The map is replaced as by a compare-and-set: a director with an outdated map changes nothing.
        if self.directors.contains(&id)
            && let Some(next) = host.direct(&self.voters, &BTreeSet::new())
            && next.version == self.map.version + 1
        {
            if next.handover.is_none() && self.map.handover.is_some() {
                self.count("splits and moves");
                self.note(Topic::Fault, "the split or move is complete".to_owned());
            } else if next.handover.is_some() && self.map.handover.is_none() {
                self.note(Topic::Fault, "a split or move begins".to_owned());
            }
            self.map = next;
        }
        self.schedule(self.now + HEARTBEAT / 4, id, Input::Tick);
    }

    /// Returns how long a link or a disk takes for this many bytes.
    fn duration_of(&self, bytes: u64) -> Time {
        self.hardware.rate.map_or(0, |rate| bytes * SECOND / rate)
    }

    fn size_of(&self, value: &impl serde::Serialize) -> u64 {
        let size =
            |_| postcard::serialize_with_flavor(value, postcard::ser_flavors::Size::default()).ok();
        self.hardware.rate.and_then(size).unwrap_or(0) as u64
    }

    /// Sends the letters of a node, appends its records to its journal, and notes what it reports.
    fn carry_out(&mut self, id: NodeId, output: Output) {
        let Output { letters, records, outcomes, elected, commits, marks, .. } = output;
        for (to, letters) in letters {
            self.send_frame(id, to, letters);
        }

        if !records.is_empty() {
            let bytes = self.size_of(&records);
            let node = self.nodes.entry(id).or_default();
            node.unsynced_bytes += bytes;
            node.journal.push(records);
        }

        elected.iter().for_each(|_| self.count("elections"));
        for (bug, mark) in marks {
            let (reached, triggered) = &mut self.marks;
            match mark {
                Mark::Reached => *reached += 1,
                Mark::Triggered => {
                    *triggered += 1;
                    self.note(Topic::Bug, format!("the seeded bug {bug} takes effect on n{id}"));
                }
            }
        }

        let commits =
            commits.into_iter().map(|(group, index, tag)| Observation::Commit(group, index, tag));
        let outcomes =
            outcomes.into_iter().map(|(tag, outcome)| Observation::Outcome(tag, outcome));
        self.observations.extend(commits.chain(outcomes));
    }

    /// Sends letters from node `id` in a single frame, which may be lost.
    fn send_frame(&mut self, id: NodeId, to: NodeId, letters: Vec<Letter>) {
        // The constant stands for the headers of TCP, HTTP/2 and gRPC.
        let transmission_time = self.duration_of(100 + self.size_of(&letters));
        let node = self.nodes.entry(id).or_default();
        // A node sends one frame at a time. `link_free` is when its last frame has left.
        node.link_free = node.link_free.max(self.now) + transmission_time;
        let departure = node.link_free + self.delays.get(&id).copied().unwrap_or(0);
        let Hardware { latency: (shortest, longest), losses_per_thousand, .. } = self.hardware;
        if self.cuts.contains(&(id, to)) || self.random.chance(losses_per_thousand) {
            self.count("lost frames");
        } else {
            let arrival = departure + self.random.between(shortest, longest);
            self.schedule(arrival, to, Input::Frame(id, letters));
        }
    }

    /// Starts the next sync of the journal, and a checkpoint if one is due.
    fn use_disk(&mut self, id: NodeId, host: &Host) {
        self.sync_journal(id);
        self.checkpoint_if_due(id, host);
    }

    /// Starts to sync the new writes of a journal, unless a sync is running.
    fn sync_journal(&mut self, id: NodeId) {
        let (shortest, longest) = self.hardware.sync;
        let node = self.nodes.entry(id).or_default();
        let journal_end = node.checkpoint.position + node.journal.len() as u64;
        if journal_end > node.durable && !node.is_syncing {
            node.is_syncing = true;
            let bytes = std::mem::take(&mut node.unsynced_bytes);
            let synced_at =
                self.now + self.duration_of(bytes) + self.random.between(shortest, longest);
            self.schedule(synced_at, id, Input::Synced(journal_end));
        }
    }

    /// Starts to store a checkpoint after a snapshot or enough writes, unless that is under way.
    fn checkpoint_if_due(&mut self, id: NodeId, host: &Host) {
        let (shortest, longest) = self.hardware.sync;
        let node = self.nodes.entry(id).or_default();
        let has_received_snapshot = host.needs_checkpoint();
        let is_due = has_received_snapshot || node.journal.len() >= self.hardware.checkpoint_every;
        if is_due && !node.is_storing {
            node.is_storing = true;
            self.count(if has_received_snapshot { "snapshots received" } else { "checkpoints" });
            let stored_at = self.now + self.random.between(shortest, 10 * longest);
            self.schedule(stored_at, id, Input::Stored(Box::new(host.checkpoint())));
        }
    }
}
