//! Deposes one leader after the other.
//!
//! The actions of a theme are brief and hit any node, so they cause few elections, and seldom an election that
//! interrupts the repair after the previous one.

use super::source::{Proposal, RoundSource, RunState};
use crate::entry::{Entry, LoadMix};
use crate::moments::MomentLog;
use crate::schedule::rounds::{LeaderReturn, succession};
use std::time::Duration;

pub(super) const NAME: &str = "succession";
/// A succession takes no more than about one of so many parts of the run.
const LONGEST_PART: u32 = 12;
/// Only few elections go wrong. So even a short run gives them this much time, if that is enough for dozens.
const LEAST_TIME: Duration = Duration::from_secs(20);

#[derive(Default)]
pub(super) struct Successions {
    /// The length of all rounds so far.
    played: Duration,
}

impl RoundSource for Successions {
    fn is_due(&self, run: &RunState<'_>, log: &MomentLog) -> bool {
        let composer = &run.composer;
        let is_on = composer.playback.explores && composer.environment.share(NAME) != Some(0);
        let is_fast = composer.failover * 60 <= LEAST_TIME;
        let is_behind = self.played < LEAST_TIME.min(run.elapsed / 2);
        is_on && is_fast && is_behind && log.replayed.is_empty()
    }

    fn propose(&mut self, run: &mut RunState<'_>, _log: &mut MomentLog) -> Option<Proposal> {
        let composer = &mut run.composer;
        let pattern = composer.any_pattern()?;
        let scope = composer.scope_of(pattern);
        let has_failovers = scope.leader_changes() > 0 || run.pacer.has_measured();
        let longest = composer.settings.work / LONGEST_PART;
        let time_per_leader = composer.failover * 2;
        let leaders = longest.div_duration_f64(time_per_leader) as usize;
        if !has_failovers || scope.nodes.len() < 2 || leaders < 2 {
            return None;
        }

        let mut settings = composer.settings_of(pattern);
        settings.classes.retain(|class| {
            let mut patterns = composer.patterns.iter();
            patterns.any(|other| other.fault == *class && other.kind() == pattern.kind())
        });
        let returns =
            composer.pick(&[LeaderReturn::AfterElection, LeaderReturn::DuringElection])?;
        let mut entries =
            succession(leaders, returns, composer.failover, &settings, &mut composer.random);

        // A stale read shows on a busy key, and a lost write on a key that is not overwritten soon.
        let mix = composer.pick(&[LoadMix::Contention, LoadMix::Growth, LoadMix::Growth])?;
        for entry in &mut entries {
            composer.add_load(entry, mix);
            entry.copy_kind(pattern);
        }

        let length = entries.iter().map(Entry::latest_end).max()?;
        let proposal = run.fit(entries)?;
        self.played += length;
        Some(proposal)
    }
}
