//! The shards of one node: its replicas, its calls and its copy of the map.
//!
//! The driver sets the time, passes in any number of inputs, and then calls [`Host::flush`], whose
//! [`Output`] it carries out. That is how the groups share their frames and their writes.

use std::collections::{BTreeMap, BTreeSet};

use super::Time;
use super::calls::Calls;
use super::context::{Context, Output, Settings};
use super::duties::Duty;
use super::journal::{Checkpoint, Record, SavedReplica};
use super::map::{GroupId, ShardMap};
use super::placement::Voters;
use super::protocol::{Letter, Refusal};
use super::replica::Replica;
use super::transaction::SessionTag;
use crate::kv::Transaction;
use crate::raft::NodeId;

/// Everything that a node does for the shards.
pub(crate) struct Host {
    context: Context,
    map: Option<ShardMap>,
    replicas: BTreeMap<GroupId, Replica>,
    /// The replicas that have had input since their last flush.
    touched: BTreeSet<GroupId>,
    calls: Calls,
    /// How often this node has started. It makes the ids of transactions unique once it is durable.
    boot: u64,
    is_boot_durable: bool,
}

impl Host {
    /// Starts from the last checkpoint, on which the rest of the journal was replayed.
    pub(crate) fn new(settings: Settings, recovered: Checkpoint, now: Time) -> Host {
        let Checkpoint { position, boot, map, groups } = recovered;
        let boot = boot + 1;
        let mut host = Host {
            context: Context::new(settings, now, position + 1),
            map,
            replicas: BTreeMap::new(),
            touched: BTreeSet::new(),
            calls: Calls::new(boot),
            boot,
            is_boot_durable: false,
        };
        host.context.output.records.push(Record::Boot(boot));
        host.start_replicas(groups);
        host
    }

    pub(crate) fn map(&self) -> Option<&ShardMap> {
        self.map.as_ref()
    }

    pub(crate) fn replicas(&self) -> &BTreeMap<GroupId, Replica> {
        &self.replicas
    }

    /// Sets the time, and whether the journal is too far behind to take new entries.
    pub(crate) fn set_time(&mut self, now: Time, is_backlogged: bool) {
        self.context.now = now;
        self.context.is_backlogged = is_backlogged;
    }

    /// Takes a map that the ordinary group has committed, unless it is old.
    pub(crate) fn learn(&mut self, map: &ShardMap) {
        if self.map.as_ref().is_none_or(|known| known.version < map.version) {
            self.context.output.records.push(Record::Map(map.clone()));
            self.calls.retain_groups(map);
            self.map = Some(map.clone());
            self.start_replicas(BTreeMap::new());
        }
    }

    /// Runs exactly the replicas that the map puts on this node.
    fn start_replicas(&mut self, mut saved: BTreeMap<GroupId, SavedReplica>) {
        let Some(map) = &self.map else { return };
        let own = map.groups().filter(|shard| shard.nodes.contains(&self.context.settings.id));
        let own: BTreeMap<_, _> = own.map(|shard| (shard.group, shard)).collect();
        let (kept, gone): (BTreeMap<_, _>, _) = std::mem::take(&mut self.replicas)
            .into_iter()
            .partition(|(group, _)| own.contains_key(group));
        self.replicas = kept;
        // The driver frees the removed replicas, outside its event loop.
        self.context.output.garbage.push(Box::new(gone));
        for (group, shard) in own {
            let saved = saved.remove(&group).unwrap_or_default();
            let start = || Replica::start(shard, map, saved, &mut self.context);
            self.replicas.entry(group).or_insert_with(start);
        }
    }

    /// Starts a client's transaction. Its outcome carries `tag`, and comes by the deadline.
    pub(crate) fn submit(
        &mut self,
        tag: u64,
        session: SessionTag,
        transaction: Transaction,
        deadline: Time,
    ) {
        self.calls.submit((tag, deadline), session, transaction, &mut self.context);
    }

    /// Passes a letter to the call or the replica that it is for.
    pub(crate) fn receive(&mut self, from: NodeId, letter: Letter) {
        let context = &mut self.context;
        let group = match letter {
            Letter::Reply(call, reply) => return self.calls.replied(from, call, reply, context),
            Letter::Raft(group, _)
            | Letter::Call(group, ..)
            | Letter::Queueing(group, _)
            | Letter::Piece(group, _)
            | Letter::PieceTaken(group, ..) => group,
        };

        match (self.replicas.get_mut(&group), letter) {
            (Some(replica), Letter::Raft(_, message)) => replica.receive(message, context),
            (Some(replica), Letter::Call(_, id, request)) => {
                replica.call(from, id, request, context)
            }
            (Some(replica), Letter::Piece(_, piece)) => replica.take_piece(from, *piece, context),
            (Some(replica), Letter::PieceTaken(_, index, count)) => {
                replica.piece_taken(from, (index, count), context);
            }
            (Some(replica), Letter::Queueing(_, id)) => replica.keep_prepared(id, context),
            // This node has no replica of the group, so the caller must try another node.
            (None, Letter::Call(_, id, _)) => {
                context.send(from, Letter::Reply(id, Err(Refusal::NotLeader(None))));
            }
            _ => {}
        }

        // The next flush visits the touched replicas.
        self.touched.insert(group);
    }

    /// Reports that the journal is durable up to a position that this host has written.
    pub(crate) fn confirm(&mut self, position: u64) {
        self.is_boot_durable = true;
        for (group, replica) in &mut self.replicas {
            if replica.confirm(position, &mut self.context) {
                self.touched.insert(*group);
            }
        }
    }

    /// Fires the timers. Must be called at the interval of [`Settings::tick`].
    pub(crate) fn tick(&mut self) {
        for (group, replica) in &mut self.replicas {
            for (duty, request) in replica.tick(&mut self.context) {
                self.calls.start(Some(duty), request, &self.context);
            }
            if replica.is_busy() || !replica.machine.decisions.is_empty() {
                self.touched.insert(*group);
            }
        }
        self.calls.tick(&mut self.context);
    }

    /// Drives the handover in progress, and returns the next map once one is due. Only the leader of
    /// the ordinary group calls this, and it proposes that map in place of [`Host::map`].
    /// `silent` are the voters that do not answer it.
    pub(crate) fn direct(&mut self, voters: &Voters, silent: &Voters) -> Option<ShardMap> {
        let map = self.map.as_ref()?;
        let Some(handover) = &map.handover else { return map.rebalanced(voters, silent) };
        match handover.duty(self.context.settings.piece_bytes()) {
            (duty, request) if self.calls.completed.as_ref() != Some(&duty) => {
                self.calls.start(Some(duty), request, &self.context);
                None
            }
            // The duty is complete: the target is filled, or else the source is cleared.
            (Duty::Fill(_), _) => map.switched(),
            _ => Some(map.cleared()),
        }
    }

    /// Does the work that the inputs have caused. Returns the output, and the position in the
    /// journal at which the records of the output belong.
    pub(crate) fn flush(&mut self) -> (Output, u64) {
        let id = self.context.settings.id;
        loop {
            for group in std::mem::take(&mut self.touched) {
                let Some(replica) = self.replicas.get_mut(&group) else { continue };
                for (duty, request) in replica.flush(&mut self.context) {
                    self.calls.start(Some(duty), request, &self.context);
                }
                if replica.is_busy() {
                    self.touched.insert(group);
                }
            }

            // Transaction ids are unique only once the number of this start is durable.
            if let Some(map) = &self.map
                && self.is_boot_durable
            {
                let known_leader = |group| self.replicas.get(&group)?.raft.leader();
                self.calls.dispatch(map, known_leader, &mut self.context);
            }

            // Letters to this node are delivered here, and may cause more work.
            let Some(own) = self.context.output.letters.remove(&id) else { break };
            own.into_iter().for_each(|letter| self.receive(id, letter));
        }

        let mut output = std::mem::take(&mut self.context.output);
        output.marks.append(&mut self.context.bugs.marks);
        let position = self.context.position;
        if !output.records.is_empty() {
            self.context.position += 1;
        }
        (output, position)
    }

    /// Checks whether [`Host::flush`] has left work for later, so that other inputs get their turn.
    pub(crate) fn is_busy(&self) -> bool {
        !self.touched.is_empty()
    }

    /// Checks whether a received snapshot waits for a checkpoint.
    pub(crate) fn needs_checkpoint(&self) -> bool {
        self.replicas.values().any(Replica::awaits_checkpoint)
    }

    /// Returns a cheap copy of the state. Must be called right after [`Host::flush`]. The copy may be
    /// stored once the journal is durable up to its position, and only one at a time.
    pub(crate) fn checkpoint(&self) -> Checkpoint {
        let groups =
            self.replicas.iter().map(|(group, replica)| (*group, replica.save())).collect();
        Checkpoint {
            position: self.context.position - 1,
            boot: self.boot,
            map: self.map.clone(),
            groups,
        }
    }

    /// Reports that a checkpoint is durable.
    pub(crate) fn checkpoint_stored(&mut self, checkpoint: &Checkpoint) {
        for (group, saved) in &checkpoint.groups {
            if let (Some(replica), Some((snapshot, _))) =
                (self.replicas.get_mut(group), &saved.snapshot)
            {
                replica.saved(snapshot.clone(), &mut self.context);
                self.touched.insert(*group);
            }
        }
    }
}
