//! Rounds about leadership. They silence a node for about one timeout, promote a node, or give two leaders
//! different logs.

use super::composer::{BRIEF, Composer, LEAD_IN, at};
use crate::entry::{Entry, LoadMix, Trigger, whole_milliseconds};
use crate::nemesis::scope::Scope;
use crate::network::link::Heal;
use crate::target::Target;
use history::NodeId;
use std::time::Duration;

/// The classes that silence a node. A paused node also returns with its old beliefs and all its timers overdue.
const CLASSES: [(u64, &str); 3] = [(55, "pause"), (30, "partition"), (15, "kill")];
/// A hung disk blocks only the threads that use it, so the node's timers keep running. A hang that ends
/// before the failover is no more than a slow disk.
const STALL: (u64, &str) = (60, "disk-hang");
/// The lengths of faults, in percent of the failover time. The node returns before, during or after an election, or
/// after its sessions and leases have expired too.
const LENGTHS: [(u32, u32); 5] = [(25, 60), (60, 100), (100, 150), (150, 250), (250, 500)];
/// No such fault takes more than one of so many parts of the run.
pub(super) const LONGEST_PART: u32 = 12;

/// The lengths that are still to come. Each has its turn before any comes again.
#[derive(Default)]
pub(super) struct TimeoutSweep(Vec<(u32, u32)>);

impl TimeoutSweep {
    pub(super) fn draw(&mut self, composer: &mut Composer<'_>) -> Option<Vec<Entry>> {
        if self.0.is_empty() {
            self.0 = LENGTHS.to_vec();
            composer.random.shuffle(&mut self.0);
        }
        let ((least, most), percent) = (self.0.pop()?, composer.failover / 100);
        let classes = Vec::from_iter(CLASSES.into_iter().chain((least >= 100).then_some(STALL)));
        let mut entry = composer.entry(&classes, None)?;
        let length = composer.random.between(percent * least, percent * most).max(BRIEF);
        entry.duration = whole_milliseconds(length.min(composer.settings.work / LONGEST_PART));
        let mix = if composer.random.chance(50) { LoadMix::Contention } else { LoadMix::Growth };
        composer.add_load(&mut entry, mix);
        let target = if composer.random.chance(80) { Target::Leader } else { Target::Follower };
        let is_alone = composer.settings_of(&entry).nodes == 1;
        composer.round(&entry, &[if is_alone { Target::One } else { target }])
    }
}

/// Returns a round after which `node` is likely to lead. In most systems, clients see only the state of the leader.
///
/// Without a transfer, the leader is deposed. Just before, other followers miss some writes, so that they lose the election.
pub(super) fn promote(composer: &mut Composer<'_>, node: NodeId) -> Option<Vec<Entry>> {
    let environment = composer.environment;
    let mut scopes = composer.patterns.iter().map(|&one| (one, Scope::of(one, environment)));
    let (pattern, scope) = scopes.find(|(_, scope)| scope.nodes.contains(&node))?;
    let leader = scope.leader().filter(|leader| *leader != node)?;
    if let Some(transfer) = composer.entry(&[(1, "transfer")], Some(pattern)) {
        return composer.round(&Entry { duration: LEAD_IN * 3, ..transfer }, &[Target::Node(node)]);
    }
    let mut depose = composer.entry(&CLASSES, Some(pattern))?;
    let duration = whole_milliseconds(composer.failover * 3 / 2);
    (depose.trigger, depose.duration) = (at(LEAD_IN), duration);
    let mut round = composer.round(&depose, &[Target::Leader])?;
    let rivals = scope.nodes.iter().filter(|other| ![node, leader].contains(*other));
    for (id, rival) in (2..).zip(rivals.take(composer.settings_of(pattern).budget.down)) {
        let Some(mut cut) = composer.entry(&[(1, "partition")], Some(pattern)) else { break };
        (cut.trigger, cut.duration) = (at(Duration::ZERO), LEAD_IN + BRIEF);
        let (target, heal) = (Target::Node(*rival), Some(Heal::Cut));
        composer.add(&mut round, Entry { id, target, heal, ..cut });
    }
    Some(round)
}

/// Returns a round in which a deposed leader returns with entries that no other node has, after its successor was
/// deposed too. It either competes in the next election, or has missed that as well.
pub(super) fn diverge(composer: &mut Composer<'_>) -> Option<Vec<Entry>> {
    let mut cut = composer.entry(&[(1, "partition")], None)?;
    Scope::of(&cut, composer.environment).leader()?;
    let (competes, failover) = (composer.random.chance(50), composer.failover.max(LEAD_IN * 2));
    let election = composer.random.between(failover, failover * 3 / 2);
    // Some successors commit nothing, and others serve a few clients.
    let after = composer.random.between(Duration::ZERO, LEAD_IN * 3 / 2).saturating_sub(BRIEF);
    let mut depose =
        composer.entry(&[(1, if competes { "partition" } else { "kill" })], Some(&cut))?;
    depose.trigger =
        Trigger::OnLeaderChange { armed: LEAD_IN, after, latest: LEAD_IN + election + after };
    (cut.duration, depose.duration) = match competes {
        true => (election + after + BRIEF, election * 2),
        false => (election * 2 + after + LEAD_IN, BRIEF),
    };
    cut.heal = Some(Heal::Cut);
    composer.add_load(&mut cut, LoadMix::Growth);
    let mut round = composer.round(&cut, &[Target::LeaderMinority])?;
    let is_short = election <= composer.settings.work / LONGEST_PART / 2;
    (is_short && composer.add(&mut round, Entry { id: 2, target: Target::Leader, ..depose }))
        .then_some(round)
}
