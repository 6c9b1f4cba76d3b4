//! Chooses strikes: faults that wait for a moment that the run has learned.
//!
//! A strike of its own begins in a healthy cluster. It waits for many moments at once, so no time is lost on one that
//! does not come, but the rare ones have the first half of the wait to themselves. Moments of elections and repairs never
//! come in a healthy cluster, so themes strike those.

use super::composer::Composer;
use super::outcome::RoundOutcome;
use super::promotion::promote;
use super::source::{Proposal, RoundSource, RunState};
use crate::class_name;
use crate::classes::{PowerLoss, registry};
use crate::disk::Torn;
use crate::entry::{Entry, LoadMix, whole_milliseconds};
use crate::moments::{Aim, Catalog, Moment, MomentLog, WantedMoment};
use crate::target::Target;
use history::NodeId;
use std::collections::BTreeMap;
use std::time::Duration;

/// The classes that strike, with their weights.
pub(in crate::nemesis) const CLASSES: [(u64, &str); 4] = [
    (70, class_name::POWER_LOSS),
    (20, class_name::KILL),
    (6, class_name::PARTITION),
    (4, class_name::PAUSE),
];
/// Their weights in a cluster that is explored. Other rounds pause and cut off its nodes, and a kill heals sooner.
const IN_CLUSTER: [(u64, &str); 4] = [
    (40, class_name::POWER_LOSS),
    (55, class_name::KILL),
    (3, class_name::PARTITION),
    (2, class_name::PAUSE),
];
/// The most moments that one strike waits for.
const WANTED_LIMIT: usize = 100;
/// The most moments that a strike waits for in a restart, where they all count at once.
const WANTED_IN_RESTART: usize = 3;
/// How often a strike is drawn before the source gives up its turn.
const DRAW_ATTEMPTS: usize = 8;
/// The usual wait for a moment.
const WAIT: Duration = Duration::from_millis(600);
/// A single node waits so many times as long for a rare disk operation. Each strike restarts it, and it may need that
/// much work for a compaction.
const PATIENCE: u32 = 8;

#[derive(Default)]
pub(super) struct Strikes {
    /// For each rare step, how many usual waits were spent on it in vain.
    missed: BTreeMap<String, u64>,
    /// The rare steps that the last strike preferred, and the length of its wait in usual waits.
    awaited: (Vec<String>, u64),
    /// How many strikes of an earlier run were repeated.
    replayed: usize,
    /// The node that the last strike has hit while it replaced a file. It should lead next.
    interrupted: Option<NodeId>,
}

impl Strikes {
    /// Draws a round of one strike: its class, the moments that it awaits, its duration, its target and its load. The
    /// moments are either disk operations or not, and either part of a restart or not. Returns `None` if no such
    /// moment is known.
    fn draw(
        &mut self,
        composer: &mut Composer<'_>,
        catalog: &mut Catalog,
        may_crash_all: bool,
    ) -> Option<Vec<Entry>> {
        let explores_cluster = composer.playback.explores && composer.environment.nodes().len() > 1;
        let mut strike =
            composer.entry(if explores_cluster { &IN_CLUSTER } else { &CLASSES }, None)?;
        let crashes = registry::by_name(&strike.fault)?.class().tests_crashes;
        let settings = composer.settings_of(&strike);
        let random = &mut composer.random;

        let is_single_node = settings.nodes == 1;
        let loses_power = strike.fault == class_name::POWER_LOSS;
        let in_restart = crashes && random.chance(if is_single_node { 30 } else { 15 });
        // There are far more kinds of lines than of disk operations, and few of them matter.
        let is_on_disk = random.chance(if loses_power { 90 } else { 75 });
        let fits = |moment: &Moment| moment.is_on_disk() == is_on_disk;
        let wanted = catalog.most_wanted(&strike.fault, in_restart, fits, random);
        if wanted.is_empty() {
            return None;
        }

        self.awaited = Default::default();
        let mut aim = if in_restart {
            aim_at_restart(wanted, catalog)
        } else {
            self.aim(wanted, if is_single_node && is_on_disk { PATIENCE } else { 1 })
        };
        if loses_power && in_restart {
            // Slow syncs leave the restart something to recover.
            PowerLoss::set_sync_delay(&mut strike.how, Duration::from_millis(20));
        } else if loses_power && aim.at_once > 0 && random.chance(50) {
            // Most can go wrong just before the next sync: later writes may survive without the rare operation.
            let rare_moments = &mut aim.any_of[..aim.at_once];
            rare_moments.iter_mut().for_each(Moment::extend_to_sync);
            PowerLoss::set_torn(&mut strike.how, Torn::Subset);
        }
        strike.set_aim(Some(&aim));

        let keeps_duration =
            crashes && (is_single_node || in_restart || explores_cluster || random.chance(80));
        if !keeps_duration {
            strike.duration = whole_milliseconds(composer.failover * 2);
        }

        // Other nodes repair what a single one loses.
        let may_hit_several = crashes && !in_restart && !is_single_node;
        let may_hit_all =
            may_hit_several && may_crash_all && settings.budget.survives_outage(settings.nodes);
        let targets = [
            (30, Target::One),
            (if may_hit_several { 30 } else { 0 }, Target::Minority),
            (if may_hit_all { 40 } else { 0 }, Target::All),
        ];
        let target = random.weighted(&targets)?;

        let mix = if random.chance(75) { LoadMix::Growth } else { LoadMix::Contention };
        composer.add_load(&mut strike, mix);
        composer.round(&strike, &[target, Target::One])
    }

    /// Returns an aim at a running node. The steps that replace a file come first. Steps that were awaited in vain move
    /// back, so that they cost little time.
    ///
    /// The rare moments at the head of the list are armed at once. If there are any, the wait is
    /// `patience` times as long as usual.
    fn aim(&mut self, mut wanted: Vec<WantedMoment>, patience: u32) -> Aim {
        for candidate in &mut wanted {
            candidate.tries += self.missed.get(&candidate.moment.step()).copied().unwrap_or(0);
        }
        for candidate in wanted.iter_mut().filter(|candidate| !candidate.moment.replaces_file()) {
            candidate.tries += 1;
        }
        wanted.sort_by_key(|candidate| candidate.tries);
        wanted.truncate(WANTED_LIMIT);
        let rare = wanted
            .iter()
            .take_while(|candidate| candidate.is_rare && candidate.tries == wanted[0].tries);
        let rare_steps: Vec<String> = rare.map(|candidate| candidate.moment.step()).collect();
        let at_once = rare_steps.len();
        self.awaited = (rare_steps, patience.into());
        let within = if at_once > 0 { WAIT * patience } else { WAIT };
        Aim {
            at_once,
            ..Aim::new(wanted.into_iter().map(|candidate| candidate.moment).collect(), within)
        }
    }
}

impl RoundSource for Strikes {
    /// A replay hurries, so that it reaches the last strike even if its timing is slower.
    fn is_due(&self, run: &RunState<'_>, log: &MomentLog) -> bool {
        let is_off = run.composer.environment.share(super::STRIKE) == Some(0);
        let has_more = !run.composer.playback.explores && self.replayed < log.replayed.len();
        self.interrupted.is_some() || has_more && !is_off && !run.pacer.is_behind(run.left)
    }

    /// Draws a strike. A replay that does not explore cycles through the recorded strikes instead.
    fn propose(&mut self, run: &mut RunState<'_>, log: &mut MomentLog) -> Option<Proposal> {
        if let Some(node) = self.interrupted.take() {
            let round = promote(&mut run.composer, node)?;
            return run.fit(round);
        }
        if !run.composer.playback.explores && !log.replayed.is_empty() {
            let earlier = &log.replayed[self.replayed % log.replayed.len()];
            self.replayed += 1;
            return run.fit(earlier.entries.clone());
        }
        // No strike crashes all nodes while the planned crash of all nodes is still to come.
        let may_crash_all = run.outage.is_none();
        let strike = (0..DRAW_ATTEMPTS)
            .find_map(|_| self.draw(&mut run.composer, &mut log.catalog, may_crash_all))?;
        run.fit(strike)
    }

    fn learn(&mut self, outcome: &RoundOutcome, run: &RunState<'_>, _log: &mut MomentLog) {
        if run.composer.playback.explores && !outcome.restarted().is_empty() {
            let replacing = outcome.strike().filter(|strike| strike.moment.replaces_file());
            self.interrupted = replacing.map(|strike| strike.node);
        }
        let (steps, waits) = std::mem::take(&mut self.awaited);
        let struck = outcome.strike().map(|strike| strike.moment.step()).unwrap_or_default();
        self.missed.remove(&struck);
        if !steps.contains(&struck) {
            steps.into_iter().for_each(|step| *self.missed.entry(step).or_default() += waits);
        }
    }
}

/// Returns an aim at the most wanted moments of a restart, and counts a restart for each.
fn aim_at_restart(wanted: Vec<WantedMoment>, catalog: &mut Catalog) -> Aim {
    let any_of = Vec::from_iter(
        wanted.into_iter().take(WANTED_IN_RESTART).map(|candidate| candidate.moment),
    );
    for moment in &any_of {
        catalog.update(moment, |record| record.restarts += 1);
    }
    Aim { in_restart: true, ..Aim::new(any_of, WAIT / 2) }
}
