//! An episode: random faults, and then a calm phase in which the cluster must recover.

use std::collections::BTreeSet;

use super::clients::Clients;
use super::oracle::Broken;
use super::story::{self, Topic};
use super::world::{ELECTION, Hardware, World};
use super::{Outcome, Plan, Promise, Violation};
use crate::raft::{Limits, NodeId};
use crate::simulator::random::{Purpose, Random};
use crate::simulator::{MS, SECOND, Time, words};

/// How long the cluster may take for each step of its recovery.
const RECOVERY: Time = 40 * SECOND;
/// Splits stop at this many shards more than at the start.
const SPLITS_MAX: usize = 6;

#[derive(Clone, Copy, Debug)]
enum Fault {
    Crash,
    CrashSeveral,
    Pause,
    Isolate,
    CutLinks,
    Delay,
    Split,
    Move,
    ChangeVoters,
    ChangeDirector,
    SplitBehindOneNode,
}

const FAULTS: [Fault; 11] = {
    use Fault::*;
    [
        Crash,
        CrashSeveral,
        Pause,
        Isolate,
        CutLinks,
        Delay,
        Split,
        Move,
        ChangeVoters,
        ChangeDirector,
        SplitBehindOneNode,
    ]
};

pub(super) struct Episode {
    plan: Plan,
    world: World,
    clients: Clients,
    random: Random,
}

impl Episode {
    pub(super) fn new(plan: &Plan) -> Episode {
        let stream = |purpose| Random::new(plan.seed, plan.episode, purpose);
        let mut settings = stream(Purpose::Settings);
        let hardware = Hardware {
            latency: (100, settings.one_of(&[1, 5, 30]) * MS),
            sync: (100, settings.one_of(&[1, 5, 30]) * MS),
            losses_per_thousand: settings.one_of(&[0, 0, 5, 30]),
            rate: None,
            checkpoint_every: settings.one_of(&[20, 200, 2000]) as usize,
            limits: Limits {
                append_bytes: settings.one_of(&[500, 1 << 20]) as usize,
                apply_entries: settings.one_of(&[2, 1024]) as usize,
                tail_entries: settings.one_of(&[0, 10, 1000]),
                ..Limits::default()
            },
        };
        let world =
            World::new(plan.nodes, plan.shards, hardware, plan.bugs, stream(Purpose::Timers));
        let clients = Clients::new(stream(Purpose::Clients));
        let random = stream(Purpose::Schedule);
        Episode { plan: plan.clone(), world, clients, random }
    }

    pub(super) fn run(mut self) -> Outcome {
        let broken = self.inject_faults().and_then(|()| self.recover()).err();
        let World { now, counts, marks: (reached, triggered), story, .. } = self.world;
        let violation = broken.map(|broken| Violation {
            kind: broken.promise,
            promise: broken.promise.name(),
            steps: story.leading_to(&broken),
            text: broken.text,
            time: now,
        });
        Outcome { violation, counts, reached, triggered, simulated: now }
    }

    fn run_for(&mut self, time: Time) -> Result<(), Broken> {
        let end = self.world.now + time;
        while self.world.now < end {
            for observation in self.world.run_until(end.min(self.clients.next_wake())) {
                self.clients.observe(observation, &mut self.world)?;
            }
            self.clients.act(&mut self.world)?;
        }
        Ok(())
    }

    /// Injects a random subset of the kinds of faults (swarm testing), a few at a time. Chances are
    /// per thousand.
    fn inject_faults(&mut self) -> Result<(), Broken> {
        let faults: Vec<Fault> = FAULTS.into_iter().filter(|_| self.random.chance(600)).collect();
        let longest = self.random.one_of(&[300, 1000, 3000]) * MS;
        while self.world.now < self.plan.length {
            if let Some(fault) = faults.get(self.random.below(faults.len() as u64) as usize) {
                self.inject(*fault);
            }
            let pause = self.random.below(longest);
            self.run_for(pause.min(self.plan.length - self.world.now))?;
            if self.random.chance(500) {
                self.heal();
                let pause = self.random.below(2 * longest);
                self.run_for(pause.min(self.plan.length - self.world.now))?;
            }
        }
        Ok(())
    }

    fn voter(&mut self) -> NodeId {
        self.random.one_of(&self.world.voters.iter().copied().collect::<Vec<_>>())
    }

    fn add_voter(&mut self) {
        let world = &mut self.world;
        let new = world.nodes.keys().max().map_or(1, |last| last + 1);
        world.voters.insert(new);
        world.start(new);
        world.note(Topic::Fault, format!("n{new} joins the cluster"));
        world.count("changes of voters");
    }

    /// Injects a fault. Faults that concern one node hit a random voter.
    fn inject(&mut self, fault: Fault) {
        let target = self.voter();
        let voters = self.world.voters.clone();
        let world = &mut self.world;
        let others = voters.iter().copied().filter(|other| *other != target);

        match fault {
            Fault::Crash | Fault::CrashSeveral => {
                let others_per_thousand = if matches!(fault, Fault::Crash) { 0 } else { 700 };
                let others = others.filter(|_| self.random.chance(others_per_thousand));
                let crashed: Vec<NodeId> = others.chain([target]).collect();
                for id in &crashed {
                    world.crash(*id);
                    world.count("crashes");
                }
                world.note(Topic::Fault, format!("a crash stops {}", words::nodes(&crashed)));
            }
            Fault::Pause => {
                let until = world.now + self.random.below(5 * ELECTION);
                world.nodes.entry(target).or_default().paused_until = until;
                world.count("pauses");
                let ms = (until - world.now) / MS;
                world.note(Topic::Fault, format!("n{target} is paused for {ms} ms"));
            }
            Fault::Isolate => {
                world.cuts.extend(others.flat_map(|other| [(target, other), (other, target)]));
                world.count("cuts");
                world.note(Topic::Fault, format!("the links to and from n{target} are cut"));
            }
            Fault::CutLinks => {
                let links = voters.iter().flat_map(|from| voters.iter().map(|to| (*from, *to)));
                world.cuts.extend(links.filter(|_| self.random.chance(250)));
                world.count("cuts");
                world.note(Topic::Fault, "random links are cut".to_owned());
            }
            Fault::Delay => {
                let delay = self.random.below(3 * ELECTION);
                world.delays.insert(target, delay);
                world.count("delays");
                world.note(
                    Topic::Fault,
                    format!("the messages of n{target} take {} ms longer", delay / MS),
                );
            }
            Fault::Split if world.map.shards.len() < self.plan.shards as usize + SPLITS_MAX => {
                let key = self.clients.key();
                if let Ok(next) = world.map.split(key.clone(), Vec::new(), &voters) {
                    world.map = next;
                    world
                        .note(Topic::Fault, format!("a split at key {} begins", story::text(&key)));
                }
            }
            // Once there are enough shards, a split becomes a move. Without nodes, the map picks
            // them.
            Fault::Split | Fault::Move => {
                let key = self.clients.key();
                if let Ok(next) = world.map.relocate(&key, Vec::new(), &voters) {
                    world.map = next;
                    world.note(
                        Topic::Fault,
                        format!("the shard of key {} begins to move", story::text(&key)),
                    );
                }
            }
            // Changes alternate between adding a voter and removing one.
            Fault::ChangeVoters if voters.len() as u64 > self.plan.nodes => {
                let remaining_voters = others.collect();
                if world.map.group_lost_with(&remaining_voters).is_none() {
                    world.crash(target);
                    world.voters = remaining_voters;
                    world.note(Topic::Fault, format!("n{target} leaves the cluster"));
                    world.count("changes of voters");
                }
            }
            Fault::ChangeVoters => self.add_voter(),
            Fault::SplitBehindOneNode => {
                world.lagging.insert(target);
                world.note(Topic::Fault, format!("n{target} stops learning new shard maps"));
                self.inject(Fault::Split);
            }
            Fault::ChangeDirector => world.directors.insert(0, target),
        }
    }

    /// Repairs all links, leaves one director that is a voter, and restarts the crashed voters. A
    /// director is a node that believes that it leads the ordinary group.
    fn heal(&mut self) {
        let voter = self.voter();
        let world = &mut self.world;
        let is_any_down = world
            .voters
            .iter()
            .any(|id| world.nodes.get(id).is_some_and(|node| node.host.is_none()));
        if is_any_down {
            world.note(Topic::Fault, "the crashed nodes restart".to_owned());
        }
        if !(world.cuts.is_empty() && world.delays.is_empty() && world.lagging.is_empty()) {
            world.note(Topic::Fault, "all links heal".to_owned());
        }

        world.cuts.clear();
        world.delays.clear();
        world.lagging.clear();
        world.directors.truncate(1);
        if !world.directors.iter().all(|director| world.voters.contains(director)) {
            world.directors = vec![voter];
        }
        world.voters.clone().into_iter().for_each(|id| world.start(id));
    }

    /// Heals all faults, and checks that the cluster recovers: all keys can be read, handovers and
    /// transactions end, and replicas agree.
    ///
    /// If the cluster can spare a random voter, that voter is crashed for good first, because
    /// recovery must not depend on the node that coordinated a transaction.
    fn recover(&mut self) -> Result<(), Broken> {
        self.heal();
        self.world.hardware.losses_per_thousand = 0;
        let dead = self.voter();
        let survivors = self.world.voters.iter().copied().filter(|id| *id != dead).collect();
        if self.world.map.group_lost_with(&survivors).is_none() && self.world.voters.len() > 3 {
            self.world.crash(dead);
            self.world.note(Topic::Fault, format!("n{dead} crashes, and stays down"));
            self.world.directors = survivors.into_iter().take(1).collect();
        }
        self.clients.reads_everything = true;
        self.await_that("no client can read all keys", |episode| episode.clients.full_reads > 0)?;
        self.clients.stop();
        self.await_that("a handover does not end", |episode| episode.world.map.handover.is_none())?;
        self.await_that("a transaction stays open", |episode| {
            Self::are_transactions_finished(&episode.world)
        })?;
        self.await_that("the replicas of a shard differ", |episode| {
            Self::do_replicas_agree(&episode.world)
        })
    }

    /// Returns whether no running replica has a prepared transaction or an undelivered decision.
    fn are_transactions_finished(world: &World) -> bool {
        let hosts = world.nodes.values().filter_map(|node| node.host.as_ref());
        let mut replicas = hosts.flat_map(|host| host.replicas().values());
        replicas.all(|replica| {
            let [_, prepared, undelivered] = replica.machine.counts();
            prepared == 0 && undelivered == 0
        })
    }

    /// Ends the story with the groups that still hold the locks of a prepared transaction.
    fn note_prepared(&mut self) {
        let mut groups = BTreeSet::new();
        for host in self.world.nodes.values().filter_map(|node| node.host.as_ref()) {
            for (group, replica) in host.replicas() {
                let [_, prepared, _] = replica.machine.counts();
                if prepared > 0 {
                    groups.insert(*group);
                }
            }
        }
        for group in groups {
            let text = format!("group {group} still holds the locks of a prepared transaction");
            self.world.note(Topic::Fault, text);
        }
    }

    /// Returns whether all running nodes of each shard have a replica, with the same state.
    fn do_replicas_agree(world: &World) -> bool {
        world.map.shards.iter().all(|shard| {
            let hosts = shard.nodes.iter().filter_map(|id| world.nodes.get(id)?.host.as_ref());
            let machines: Vec<_> = hosts
                .map(|host| host.replicas().get(&shard.group).map(|replica| &replica.machine))
                .collect();
            machines.iter().all(|machine| machine.is_some() && *machine == machines[0])
        })
    }

    fn await_that(
        &mut self,
        failure: &str,
        holds: impl Fn(&Episode) -> bool,
    ) -> Result<(), Broken> {
        let limit = self.world.now + RECOVERY;
        while !holds(self) {
            if self.world.now >= limit {
                let text = format!("{failure}, {} s after the last fault", RECOVERY / SECOND);
                self.note_prepared();
                let keys = BTreeSet::new();
                return Err(Broken { promise: Promise::Recovery, text, transaction: None, keys });
            }
            self.run_for(100 * MS)?;
        }
        Ok(())
    }
}
