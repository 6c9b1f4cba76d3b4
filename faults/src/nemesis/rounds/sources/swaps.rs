//! Hands the cluster from one bare majority to another.
//!
//! After most faults, several nodes have the last writes, and hide what one of them has forgotten. Here a minority misses
//! writes, and returns just as all other nodes crash. Only enough of these restart to complete a majority. The writes
//! survive only if these *witnesses* have stored them, and do not yield to the outdated nodes.

use super::composer::{BRIEF, Composer, LEAD_IN, at};
use super::source::{Proposal, RoundSource, RunState};
use crate::class_name;
use crate::classes::PowerLoss;
use crate::entry::{Entry, whole_milliseconds};
use crate::moments::MomentLog;
use crate::target::Target;
use std::time::Duration;

/// How long a majority serves, once it has a leader.
const SERVICE: Duration = Duration::from_millis(400);
/// No majority has more than one of so many parts of the run.
const LONGEST_PART: u32 = 12;
/// The delay of syncs before a power loss, which comes after at most three times as long.
const SLOW_SYNC: Duration = Duration::from_millis(50);

#[derive(Default)]
pub(super) struct Swaps;

impl RoundSource for Swaps {
    fn propose(&mut self, run: &mut RunState<'_>, _log: &mut MomentLog) -> Option<Proposal> {
        if run.outage.is_some() {
            return None;
        }
        let round = swap(&mut run.composer, run.restart?)?;
        run.fit(round)
    }
}

/// Returns the round of a swap, or `None` if the system does not claim to survive it or the run is too short.
/// `restart_time` is how long a node needs to restart.
fn swap(composer: &mut Composer<'_>, restart_time: Duration) -> Option<Vec<Entry>> {
    let kill = composer.entry(&[(1, class_name::KILL)], None)?;
    let scope = composer.scope_of(&kill);
    let settings = composer.settings_of(&kill);
    let mut nodes = scope.nodes.clone();
    let minority = Target::Minority.size(settings.nodes);
    // How long one majority has to start, elect a leader and serve clients.
    let turn = whole_milliseconds(composer.failover * 2 + restart_time + SERVICE);
    let is_claimed = nodes.len() >= 3 && settings.budget.survives_outage(nodes.len());
    if !is_claimed || turn > settings.work / LONGEST_PART {
        return None;
    }

    composer.random.shuffle(&mut nodes);
    let leader = scope.leader();
    // The leader comes last, so that it is among the absent nodes.
    nodes.sort_by_key(|node| Some(*node) == leader);
    let (outdated, up_to_date) = nodes.split_at(minority);
    let (witnesses, absent) = up_to_date.split_at(up_to_date.len() - minority);
    // A restart shows whether the first majority remembers the past, which the outdated nodes know.
    let restarted = if composer.random.chance(60) { up_to_date } else { &[] };
    // How long the outdated nodes miss writes.
    let lag = if restarted.is_empty() && leader.is_some() { SERVICE } else { turn };

    // Two power losses cannot overlap.
    let classes = [
        (30, class_name::KILL),
        (if witnesses.len() == 1 { 70 } else { 0 }, class_name::POWER_LOSS),
    ];
    let mut witness_crash = composer.entry(&classes, Some(&kill))?;
    if witness_crash.fault == class_name::POWER_LOSS {
        PowerLoss::set_sync_delay(&mut witness_crash.how, SLOW_SYNC);
    }

    let witnesses_crash_at = LEAD_IN + lag;
    let swap_at = LEAD_IN + lag + SLOW_SYNC * 3;
    // The outdated nodes start first, so that they are likely to campaign first.
    let head_start = whole_milliseconds(composer.failover / 2).max(BRIEF);

    let mut round = Vec::new();
    for (nodes, pattern, time, duration) in [
        (outdated, &kill, LEAD_IN, swap_at - LEAD_IN + BRIEF),
        (restarted, &kill, LEAD_IN, BRIEF),
        (absent, &kill, swap_at, head_start + turn),
        (witnesses, &witness_crash, witnesses_crash_at, swap_at - witnesses_crash_at + head_start),
    ] {
        for &node in nodes {
            let id = round.len() as u64 + 1;
            let target = Target::Node(node);
            let entry = Entry { id, target, trigger: at(time), duration, ..composer.copy(pattern) };
            if !composer.add(&mut round, entry) {
                return None;
            }
        }
    }
    Some(round)
}
