//! Lets the absence of a leader overlap with that of other nodes, so that no majority exists for a while.
//!
//! If a leader is lost alone, its successor soon overwrites its unfinished work, and buries it under new work. Here the
//! leader goes on taking requests while no other node can be elected. Then either the old leader returns to a bare
//! majority, or the next leader is deposed soon after its election.

use super::composer::{Composer, LEAD_IN};
use super::promotion;
use super::source::{Proposal, RoundSource, RunState};
use crate::class_name;
use crate::entry::{Entry, LoadMix, Trigger, whole_milliseconds};
use crate::moments::MomentLog;
use crate::network::link::Heal;
use crate::target::Target;
use std::ops::Range;
use std::time::Duration;

pub(super) const NAME: &str = "overlap";
/// A round is played only if the run lasts at least this many failover times.
const LEAST_FAILOVERS: u32 = 20;

/// Which of the absent nodes return first.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FirstBack {
    Leader,
    Followers,
}

#[derive(Default)]
pub(super) struct Overlaps {
    /// The two orders take turns.
    last: Option<FirstBack>,
}

impl RoundSource for Overlaps {
    /// The first round does not wait for its share, which a short run would never earn.
    fn is_due(&self, run: &RunState<'_>, log: &MomentLog) -> bool {
        let composer = &run.composer;
        let is_on = composer.playback.explores && composer.environment.share(NAME) != Some(0);
        is_on && self.last.is_none() && log.replayed.is_empty()
    }

    fn propose(&mut self, run: &mut RunState<'_>, _log: &mut MomentLog) -> Option<Proposal> {
        let has_failovers = run.pacer.has_measured() || run.composer.environment.leader().is_some();
        if !has_failovers {
            return None;
        }
        let first_back = match self.last {
            Some(FirstBack::Leader) => FirstBack::Followers,
            Some(FirstBack::Followers) => FirstBack::Leader,
            None => run.composer.pick(&[FirstBack::Leader, FirstBack::Followers])?,
        };
        let round = overlap(&mut run.composer, first_back)?;
        let proposal = run.fit(round)?;
        self.last = Some(first_back);
        Some(proposal)
    }
}

/// Returns the round, or `None` if the system does not claim to survive it or the run is too short.
pub(super) fn overlap(composer: &mut Composer<'_>, first_back: FirstBack) -> Option<Vec<Entry>> {
    let mut cut = composer.entry(&[(1, class_name::PARTITION)], None)?;
    // Otherwise the nodes would wait for TCP to retransmit.
    cut.heal = Some(Heal::Cut);
    composer.add_load(&mut cut, LoadMix::Growth);

    let settings = composer.settings_of(&cut);
    let failover = composer.failover;
    let is_claimed = settings.nodes >= 3 && settings.budget.survives_outage(settings.nodes);
    if !is_claimed || failover * LEAST_FAILOVERS > settings.work {
        return None;
    }

    let overlap = composer.random.between(failover, failover * 2);
    let (leader_away, followers_away) = match first_back {
        FirstBack::Leader => (overlap, overlap + failover * 2),
        FirstBack::Followers => (overlap + failover * 5 / 2, overlap),
    };

    let duration = whole_milliseconds(leader_away);
    let mut round = composer.round(&Entry { duration, ..cut.clone() }, &[Target::Leader])?;
    let mut absence = composer.entry(&promotion::CLASSES, Some(&cut))?;
    // Only a class that has a way to heal takes that of the cut.
    absence.heal = absence.heal.and(cut.heal);
    let duration = whole_milliseconds(followers_away);
    composer.add(&mut round, Entry { id: 2, duration, target: Target::Followers, ..absence });
    if first_back == FirstBack::Leader {
        return Some(round);
    }

    depose_next(composer, &mut round, overlap..leader_away, failover * 3);
    // The first leader is back, and has just met its second successor.
    if failover * LEAST_FAILOVERS * 3 <= settings.work {
        depose_next(composer, &mut round, leader_away..leader_away + failover * 2, failover);
    }
    Some(round)
}

/// Adds a fault like the round's first one, which hits the next leader soon after its election `within` these times.
fn depose_next(
    composer: &mut Composer<'_>,
    round: &mut Vec<Entry>,
    within: Range<Duration>,
    duration: Duration,
) {
    let failover = composer.failover;
    // Clients may still wait for the earlier leader, so the new one needs some time to get any work.
    let trigger = Trigger::OnLeaderChange {
        armed: whole_milliseconds(LEAD_IN + within.start),
        after: whole_milliseconds(composer.random.between(failover / 8, failover)),
        latest: whole_milliseconds(LEAD_IN + within.end),
    };
    let id = round.len() as u64 + 1;
    let duration = whole_milliseconds(duration);
    let entry = Entry { id, trigger, duration, ..composer.copy(&round[0]) };
    composer.add(round, entry);
}
