//! Small clusters with very short logs and many snapshots, driven by random events.
//!
//! All nodes compact their logs constantly, snapshot transfers fail, arrive late or arrive twice,
//! and nodes crash between any two syncs. Three conditions are checked:
//!
//! * The state of every node is a prefix of a common history, and has the length that the core of
//!   the node reports.
//! * The state of a running node never becomes shorter.
//! * In the end, all nodes have all entries. This fails if a node waits for a snapshot forever.

use super::network::{Network, SnapshotTransfer};
use cluster::bug::{Bug, Bugs, Mark};
use cluster::raft::{Effect, Entry, NodeId, Role, Timer};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use std::collections::BTreeMap;

/// How often each kind of event occurred in a run.
#[derive(Clone, Copy, Debug, Default)]
struct Facts {
    committed: u64,
    compactions: u64,
    restores: u64,
    sent: u64,
    /// How often a node restarted with a snapshot that was ahead of its log.
    resets_at_start: u64,
    triggered: u64,
}

struct CompactionRun {
    network: Network,
    random: ChaCha8Rng,
    /// The entries applied on any node, in order.
    history: Vec<Entry>,
    /// The number of entries in each running node's state at the last check.
    lengths: BTreeMap<NodeId, usize>,
    /// Earlier snapshot transfers. Each of them may arrive again.
    past_transfers: Vec<SnapshotTransfer>,
    facts: Facts,
}

const NODES: u64 = 3;
const STEPS: u64 = 3000;

impl CompactionRun {
    fn new(seed: u64, bugs: Bugs) -> CompactionRun {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let mut one_of = |choices: [usize; 3]| choices[(random.next_u64() % 3) as usize];
        let tail = one_of([0, 1, 5]);
        let slice = one_of([1, 3, 1024]);
        let appends = one_of([1, 2, 64]);
        let network = Network::new(NODES, |config| {
            config.bugs = bugs;
            config.limits.tail_entries = tail as u64;
            config.limits.apply_entries = slice;
            config.limits.append_entries = appends;
        });
        let history = Vec::new();
        let lengths = BTreeMap::new();
        let past_transfers = Vec::new();
        CompactionRun { network, random, history, lengths, past_transfers, facts: Facts::default() }
    }

    fn below(&mut self, bound: usize) -> usize {
        (self.random.next_u64() % bound.max(1) as u64) as usize
    }

    fn random_node(&mut self) -> NodeId {
        1 + self.below(NODES as usize) as NodeId
    }

    fn leader(&self) -> Option<NodeId> {
        self.network.running().into_iter().find(|id| self.network.role(*id) == Role::Leader)
    }

    fn is_running(&self, id: NodeId) -> bool {
        self.network.machines[&id].raft.is_some()
    }

    fn step(&mut self) {
        let node = self.random_node();
        match self.below(100) {
            0..45 => self.deliver_one(),
            45..62 if self.is_running(node) => self.network.sync(node),
            62..74 => {
                if let Some(leader) = self.leader() {
                    self.network.propose(leader, &["w"]);
                }
            }
            74..82 if self.is_running(node) => self.network.snapshot(node),
            82..87 => self.end_transfer(),
            87..89 => self.repeat_transfer(),
            89..94 => {
                if let Some(leader) = self.leader() {
                    self.network.timeout(leader, Timer::Heartbeat);
                }
            }
            94..96 => self.network.timeout(node, Timer::Contact),
            96..98 => self.network.timeout(node, Timer::Election),
            98 if self.is_running(node) => self.crash(node),
            99 => self.restart(node),
            _ => {}
        }
    }

    fn deliver_one(&mut self) {
        let place = self.below(self.network.in_flight.len());
        let Some(message) = self.network.in_flight.remove(place) else { return };
        match self.below(20) {
            0 => return,
            1 => self.network.in_flight.push_back(message.clone()),
            _ => {}
        }
        if self.is_running(message.to) {
            self.network.event(message.to, cluster::raft::Event::Receive(message));
        }
        while self.network.in_flight.len() > 60 {
            self.network.in_flight.pop_front();
        }
    }

    fn end_transfer(&mut self) {
        let place = self.below(self.network.transfers.len());
        let Some(transfer) = self.network.transfers.get(place).cloned() else { return };
        let arrives = self.below(10) < 7;
        self.network.end_transfer(transfer.from, transfer.to, arrives);
        self.past_transfers.push(transfer);
    }

    fn repeat_transfer(&mut self) {
        let place = self.below(self.past_transfers.len());
        let Some(SnapshotTransfer { from, to, term, file }) =
            self.past_transfers.get(place).cloned()
        else {
            return;
        };
        self.network.receive_snapshot(from, to, term, &file);
    }

    fn crash(&mut self, node: NodeId) {
        let survivors = self.below(self.network.machines[&node].pending.len() + 1);
        self.network.machine(node).crash(survivors);
        self.lengths.remove(&node);
    }

    fn restart(&mut self, node: NodeId) {
        if self.is_running(node) {
            return;
        }
        self.network.restart(node);
        let reset = self.network.effects_of(node, |effect| match effect {
            Effect::Persist(batch) => batch.reset.clone(),
            _ => None,
        });
        self.facts.resets_at_start += reset.len() as u64;
    }

    /// Checks the applied entries of all running nodes, and counts the events since the last check.
    fn check(&mut self) -> Result<(), String> {
        for (_, effect) in &self.network.effects {
            match effect {
                Effect::Persist(batch) if batch.compact.is_some() => self.facts.compactions += 1,
                Effect::Restore(_) => self.facts.restores += 1,
                Effect::SendSnapshot { .. } => self.facts.sent += 1,
                Effect::Mark(_, Mark::Triggered) => self.facts.triggered += 1,
                _ => {}
            }
        }
        self.network.effects.clear();
        self.network.lines.clear();

        for (id, machine) in &self.network.machines {
            let Some(core) = &machine.raft else { continue };
            let state = &machine.applied;
            let claimed = core.applied();
            if state.len() as u64 != claimed {
                return Err(format!("n{id} claims {claimed} applied and has {}", state.len()));
            }

            let common = state.len().min(self.history.len());
            if state[..common] != self.history[..common] {
                return Err(format!("n{id} has applied something else than others"));
            }
            self.history.extend_from_slice(&state[common..]);

            let before = self.lengths.insert(*id, state.len()).unwrap_or(0);
            if state.len() < before {
                return Err(format!("n{id} went back from {before} to {}", state.len()));
            }
        }
        Ok(())
    }

    /// Heals all faults, and checks that every node gets all entries.
    fn end_faults(&mut self) -> Result<(), String> {
        for id in 1..=NODES {
            self.restart(id);
        }

        for round in 0..40 {
            if self.leader().is_none() {
                self.network.elect(1 + round % NODES);
            }
            for id in self.network.running() {
                if self.network.role(id) == Role::Leader {
                    self.network.timeout(id, Timer::Heartbeat);
                }
            }

            self.network.settle();
            while let Some(SnapshotTransfer { from, to, .. }) =
                self.network.transfers.front().cloned()
            {
                self.network.end_transfer(from, to, true);
            }
            self.network.settle();
            self.check()?;
        }

        let lengths: Vec<u64> = (1..=NODES).map(|id| self.network.commit(id)).collect();
        let last = self.leader().map(|id| self.network.machines[&id].core().last().index);
        if last.is_some_and(|last| lengths.iter().all(|length| *length == last)) {
            return Ok(());
        }
        Err(format!("the cluster does not come to rest: {lengths:?} of {last:?} are committed"))
    }
}

/// Runs the random events of a seed. Returns the counts and the first violation.
fn simulate(seed: u64, bugs: Bugs) -> (Facts, Result<(), String>) {
    let mut run = CompactionRun::new(seed, bugs);
    let mut result = Ok(());
    for _ in 0..STEPS {
        run.step();
        result = run.check();
        if result.is_err() {
            break;
        }
    }
    let result = result.and_then(|()| run.end_faults());
    run.facts.committed = run.history.len() as u64;
    (run.facts, result)
}

#[test]
fn nodes_that_compact_all_the_time_agree_and_come_to_rest() {
    let mut sum = Facts::default();
    for seed in 0..SEEDS {
        let (facts, result) = simulate(seed, Bugs::NONE);
        assert_eq!(result, Ok(()), "seed {seed}: {facts:?}");
        sum.committed += facts.committed;
        sum.compactions += facts.compactions;
        sum.restores += facts.restores;
        sum.sent += facts.sent;
        sum.resets_at_start += facts.resets_at_start;
    }
    let much = sum.committed >= 20 * SEEDS && sum.compactions >= 10 * SEEDS;
    let sent = sum.sent >= SEEDS && sum.restores >= SEEDS / 2 && sum.resets_at_start > 0;
    assert!(much && sent, "{sum:?}");
}

const SEEDS: u64 = 120;

fn find_violations(bug: Bug) -> Vec<String> {
    let mut found = Vec::new();
    for seed in 0..SEEDS {
        let (facts, result) = simulate(seed, bug.into());
        if let Err(violation) = result {
            assert!(
                bug == Bug::SnapshotOffByOne || facts.triggered > 0,
                "{bug}, seed {seed}: no effect without a cause"
            );
            found.push(violation);
        }
    }
    found
}

#[test]
fn snapshot_off_by_one_is_found_by_states_that_lack_an_entry() {
    let found = find_violations(Bug::SnapshotOffByOne);
    assert!(found.len() >= 30, "{}", found.len());
    assert!(found.iter().any(|violation| violation.contains("applied and has")), "{found:?}");
}

#[test]
fn snapshot_regress_is_found_by_states_that_go_back() {
    let found = find_violations(Bug::SnapshotRegress);
    assert!(found.len() >= 30, "{}", found.len());
    assert!(found.iter().all(|violation| violation.contains("went back")), "{found:?}");
}
