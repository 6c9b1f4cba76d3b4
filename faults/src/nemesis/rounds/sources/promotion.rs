//! Makes a node the leader, so that clients see what a catch-up or a crash has left in its files.

use super::composer::{BRIEF, Composer, LEAD_IN, at};
use crate::class_name;
use crate::entry::{Entry, whole_milliseconds};
use crate::network::link::Heal;
use crate::target::Target;
use history::NodeId;
use std::time::Duration;

/// The classes that keep a node from the others, with their weights.
pub(super) const CLASSES: [(u64, &str); 3] =
    [(50, class_name::PARTITION), (25, class_name::KILL), (25, class_name::PAUSE)];

/// Returns a round after which `node` is likely to lead. In most systems, clients see only the state of the leader.
///
/// Without a transfer, the leader is deposed. Just before, other followers miss some writes, so that they lose the election.
pub(super) fn promote(composer: &mut Composer<'_>, node: NodeId) -> Option<Vec<Entry>> {
    let mut scopes = composer.patterns.iter().map(|pattern| (pattern, composer.scope_of(pattern)));
    let (pattern, scope) = scopes.find(|(_, scope)| scope.nodes.contains(&node))?;
    let leader = scope.leader().filter(|leader| *leader != node)?;
    if let Some(transfer) = composer.entry(&[(1, class_name::TRANSFER)], Some(pattern)) {
        return composer.round(&Entry { duration: LEAD_IN * 3, ..transfer }, &[Target::Node(node)]);
    }
    let mut depose = composer.entry(&CLASSES, Some(pattern))?;
    let duration = whole_milliseconds(composer.failover * 3 / 2);
    depose.trigger = at(LEAD_IN);
    depose.duration = duration;
    let mut round = composer.round(&depose, &[Target::Leader])?;
    let rivals = scope.nodes.iter().filter(|other| ![node, leader].contains(*other));
    // The entry that deposes the leader has the id 1.
    for (id, rival) in (2..).zip(rivals.take(composer.settings_of(pattern).budget.down)) {
        let Some(mut cut) = composer.entry(&[(1, class_name::PARTITION)], Some(pattern)) else {
            break;
        };
        cut.trigger = at(Duration::ZERO);
        cut.duration = LEAD_IN + BRIEF;
        let target = Target::Node(*rival);
        let heal = Some(Heal::Cut);
        composer.add(&mut round, Entry { id, target, heal, ..cut });
    }
    Some(round)
}
