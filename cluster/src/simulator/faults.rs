//! Applies the actions of an episode to the simulated cluster: crashes, pauses, partitions, slow
//! disks and so on.

use super::event_queue::SimulationEvent;
use super::world::World;
use super::{Action, Direction, MS, Target, Time, place, words};
use crate::raft::{Event, NodeId, Timer};

impl World {
    /// Applies an action now, or arms it in `event_faults` if it waits for an event. Does nothing
    /// if the target does not exist. `down` is how long a crashed node stays down, and
    /// `time` is how long another fault lasts.
    pub(super) fn act(&mut self, action: Action) {
        self.record_step(|| format!("{action}"));
        match action {
            Action::Crash { victim, down } => {
                if let Some(id) = self.resolve(victim) {
                    self.crash(id, down);
                }
            }
            Action::PowerCut { down } => self.cut_power(down),
            Action::CrashWinner { down } => self.event_faults.winner = Some(down),
            Action::CrashElectors { down } => self.event_faults.electors = Some(down),
            Action::CrashCommitter { down } => self.event_faults.committer = Some(down),
            Action::CrashVoter { down, candidates } => {
                self.event_faults.voter = Some((down, candidates))
            }
            Action::Duel { down, waits } => {
                if let Some(leader) = self.resolve(Target::Leader) {
                    self.duel(leader, down, waits);
                }
            }
            Action::Fork { follower, time, hold } => {
                if let Some(leader) = self.resolve(Target::Leader) {
                    self.fork(leader, follower, time, hold);
                }
            }
            Action::Change(request) => self.request_change(request),
            Action::Transfer { to } => self.request_transfer(to),
            Action::TakeSnapshot { victim } => {
                if let Some(id) = self.resolve(victim)
                    && self.nodes[place(id)].is_awake()
                {
                    self.take_snapshot(id);
                }
            }
            Action::FailSync { victim, down } => {
                if let Some(id) = self.resolve(victim) {
                    self.nodes[place(id)].failing = Some(down);
                }
            }
            Action::Slow { victim, by, time } => {
                if let Some(id) = self.resolve(victim) {
                    let node = &mut self.nodes[place(id)];
                    node.slowed_by = by;
                    node.slowed_until = self.now + time;
                    self.record_fault(|| format!("the disk of n{id} is slow for {} ms", time / MS));
                }
            }
            Action::Pause { victim, time } => {
                if let Some(id) = self.resolve(victim) {
                    self.pause(id, time);
                }
            }
            Action::Isolate { victim, way, time } => {
                if let Some(id) = self.resolve(victim) {
                    self.cut(way, time, |node| node == id);
                }
            }
            Action::Split { side, way, time } => {
                // `side` has one bit for each node, starting with node 1.
                self.cut(way, time, |node| side >> (node - 1) & 1 == 1);
            }
            Action::Heal => {
                self.network.heal();
                self.record_fault(|| "all links heal".to_owned());
            }
            Action::SetWall { victim, by } => {
                if let Some(id) = self.resolve(victim) {
                    self.nodes[place(id)].wall_offset += by;
                    let by = by / MS.cast_signed();
                    self.record_fault(|| format!("the wall clock of n{id} jumps by {by} ms"));
                }
            }
            Action::Stall { victim, time } => {
                if let Some(id) = self.resolve(victim) {
                    self.nodes[place(id)].stalled_until = self.now + time;
                    self.record_fault(|| format!("the disk of n{id} stalls for {} ms", time / MS));
                }
            }
        }
    }

    /// Crashes all nodes. They come back at slightly different times.
    fn cut_power(&mut self, down: Time) {
        for id in 1..=self.nodes.len() as NodeId {
            let later = self.disks.below(100 * MS);
            self.crash(id, down + later);
        }
    }

    /// Returns the node that `target` refers to, if there is one.
    pub(super) fn resolve(&self, target: Target) -> Option<NodeId> {
        match target {
            Target::Node(id) => Some(id),
            Target::Leader => {
                let term_led = |id: &NodeId| self.nodes[place(*id)].term_led();
                let all = 1..=self.nodes.len() as NodeId;
                all.filter(|id| term_led(id).is_some()).max_by_key(term_led)
            }
            // The leader that the last `Fork` action cut off.
            Target::Former => self.event_faults.fork.map(|(leader, _)| leader),
        }
    }

    /// Cuts the links between the nodes that `inside` selects and all others, for `time`.
    pub(super) fn cut(
        &mut self,
        direction: Direction,
        time: Time,
        inside: impl Fn(NodeId) -> bool,
    ) {
        self.record_cut(direction, time, &inside);
        self.oracle.facts.cuts += 1;
        self.network.cut(self.nodes.len() as u64, inside, direction, self.now.saturating_add(time));
    }

    fn record_cut(&mut self, direction: Direction, time: Time, inside: impl Fn(NodeId) -> bool) {
        let ids: Vec<NodeId> = (1..=self.nodes.len() as NodeId).filter(|id| inside(*id)).collect();
        self.record_fault(|| {
            let messages = match direction {
                Direction::Out => "from",
                Direction::In => "to",
                Direction::Both => "to and from",
            };
            let length = if time == Time::MAX {
                "from now on".to_owned()
            } else {
                format!("for {} ms", time / MS)
            };
            format!("the links {messages} {} are cut {length}", words::nodes(&ids))
        });
    }

    /// Crashes a node. Some of the batches that it had not synced may still have reached the disk.
    pub(super) fn crash(&mut self, id: NodeId, down: Time) {
        let node = &self.nodes[place(id)];
        if node.raft.is_none() {
            return;
        }
        let unsynced = node.disk.unsynced() as u64;
        let newest = node.disk.newest_ticket().unwrap_or(0);
        let kept = self.disks.below(unsynced + 1);
        // Tickets are consecutive, so the ticket of the last surviving batch can be computed from
        // the newest ticket.
        self.sync_up_to(id, (newest + kept).saturating_sub(unsynced));
        self.nodes[place(id)].stop();
        self.oracle.crashed(id);
        self.oracle.facts.batches_lost += unsynced - kept;
        self.record_step(|| format!("n{id} crashes, {} batches are lost", unsynced - kept));
        self.queue.add(self.now.saturating_add(down), SimulationEvent::Start(id));
    }

    /// Pauses a running node for `time`. Its events collect in `held_events`. Pauses are numbered,
    /// so that a `Resume` ends only its own pause.
    fn pause(&mut self, id: NodeId, time: Time) {
        let until = self.now + time;
        let node = &mut self.nodes[place(id)];
        if node.raft.is_none() || node.held_events.is_some() {
            return;
        }
        node.held_events = Some(Vec::new());
        node.pause += 1;
        self.oracle.facts.pauses += 1;
        self.queue.add(until, SimulationEvent::Resume { node: id, pause: node.pause });
        self.record_fault(|| format!("n{id} is paused"));
    }

    /// Resumes a paused node. Like a real process, it first handles expired timers and then the
    /// messages that have arrived. Does nothing unless `pause` is the number of the current pause.
    pub(super) fn resume(&mut self, id: NodeId, pause: u64) {
        let node = &mut self.nodes[place(id)];
        let Some(held) = node.held_events.take_if(|_| node.pause == pause) else { return };
        self.record_fault(|| format!("n{id} resumes"));
        for timer in [Timer::Contact, Timer::Election, Timer::Heartbeat] {
            let now = self.now;
            let ticking = self.nodes[place(id)].timer(timer);
            if ticking.deadline.is_some_and(|deadline| deadline <= now) {
                ticking.deadline = None;
                self.event(id, Event::Timeout(timer));
            }
        }
        held.into_iter().for_each(|event| self.handle(event));
    }
}
