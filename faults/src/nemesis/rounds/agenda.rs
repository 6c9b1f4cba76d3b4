//! Divides the time of a run among the sources of rounds, and records the rounds for a replay.
//!
//! Each source has a share of the time, which includes the recoveries from its rounds. The source that is furthest behind
//! its share comes next. The seed gives each a different start, so that no finding comes first in every run.

use super::Playback;
use super::composer::{Composer, POWER_LOSS};
use super::lags::Lags;
use super::leaders::{TimeoutSweep, diverge, promote};
use super::maintenance::Maintenance;
use super::outcome::RoundOutcome;
use super::pacer::Pacer;
use super::quorums;
use super::strikes::{self, Strikes};
use crate::classes::registry;
use crate::entry::{Entry, LoadMix};
use crate::environment::{Environment, Receipt};
use crate::fault::Fault;
use crate::moments::{Catalog, MomentLog};
use crate::schedule::Schedule;
use crate::schedule::rounds::Round;
use crate::schedule::settings::Settings;
use history::NodeId;
use std::time::Duration;

/// How many rounds are kept for a replay.
const RECORD_LIMIT: usize = 2000;
/// The share of the other rounds during which rare moments stay armed.
const ARMED_PERCENT: u64 = 60;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RoundSource {
    /// The rounds of the plan.
    Drawn,
    /// Those with several faults, which would otherwise have to wait for the whole opening.
    Sequence,
    Strike,
    Checkpoint,
    ShortLag,
    LongLag,
    Maintenance,
    Timeout,
    Promotion,
    Divergence,
    Swap,
    /// Contention without any fault, as a round without entries.
    Stretch,
}

/// Returns the sources of a run with their shares. A single node that can lose power has little else to fear.
fn shares(playback: Playback, is_single: bool, loses_power: bool) -> Vec<(RoundSource, u32)> {
    use RoundSource::{
        Checkpoint, Divergence, Drawn, LongLag, Promotion, Sequence, ShortLag, Stretch, Strike,
        Swap, Timeout,
    };
    let (walks, maintenance) = (is_single && loses_power, RoundSource::Maintenance);
    match (playback.explores, is_single) {
        (false, _) if walks => vec![(Strike, 90), (Drawn, 10)],
        (false, _) => vec![(Strike, 20), (Drawn, 80)],
        (true, true) => {
            vec![
                (Strike, if walks { 60 } else { 15 }),
                (Drawn, 15),
                (maintenance, 20),
                (Stretch, 20),
            ]
        }
        (true, false) => vec![
            (Drawn, 14),
            (Sequence, 5),
            (Strike, 10),
            (Checkpoint, 18),
            (ShortLag, 6),
            (LongLag, 13),
            (maintenance, 11),
            (Timeout, 7),
            (Divergence, 6),
            (Swap, 5),
            (Promotion, 2),
            (Stretch, 3),
        ],
    }
}

struct TimeShare {
    source: RoundSource,
    percent: u32,
    /// The time of the run by which the source has earned the time that it has had.
    earned_at: Duration,
}

pub(super) struct Agenda<'a> {
    composer: Composer<'a>,
    shares: Vec<TimeShare>,
    strikes: Strikes,
    lags: Lags,
    maintenance: Maintenance,
    timeouts: TimeoutSweep,
    /// The crash of all nodes and its time, until it is played. Only an exploring run delays it.
    outage: Option<(&'a Schedule, Duration)>,
    /// The shortest time that a killed node was down.
    restart: Option<Duration>,
    /// The node that has last recovered or caught up, until it was to be promoted.
    returned: Option<NodeId>,
    /// Whether that node has returned from a long absence, so that its promotion comes next.
    owes_promotion: bool,
    /// How many rounds of an earlier run were repeated.
    replayed: usize,
    /// The source of the current round, and when it began.
    current: Option<(RoundSource, Duration)>,
}

impl<'a> Agenda<'a> {
    pub(super) fn new(
        rounds: &'a [Round],
        settings: &'a Settings,
        playback: Playback,
        environment: &'a dyn Environment,
    ) -> Self {
        let mut composer = Composer::new(rounds, settings, playback, environment);
        let span = if playback.explores { settings.work } else { Duration::ZERO };
        let mut early = |part: u32| composer.random.between(Duration::ZERO, span / part);
        let outage = rounds.iter().find(|round| playback.explores && round.name == Round::OUTAGE);
        let outage = outage.map(|round| (&round.schedule, early(2)));
        let shares = shares(playback, environment.nodes().len() == 1, settings.has(POWER_LOSS));
        let share = |(source, percent)| TimeShare { source, percent, earned_at: early(8) };
        let shares = shares.into_iter().map(share).collect();
        let (strikes, lags, maintenance, timeouts) = Default::default();
        let (returned, replayed, current) = (None, 0, None);
        Self {
            composer,
            shares,
            strikes,
            lags,
            maintenance,
            timeouts,
            outage,
            restart: None,
            returned,
            owes_promotion: false,
            replayed,
            current,
        }
    }

    /// Returns the next round that ends within `left`, and whether it measures a failover.
    pub(super) fn next(
        &mut self,
        pacer: &mut Pacer<'_>,
        elapsed: Duration,
        left: Duration,
    ) -> Option<(Schedule, bool)> {
        let (playback, environment) = (self.composer.playback, self.composer.environment);
        let log = environment.moments().filter(|_| playback.strikes_moments);
        let Some(Ok(mut log)) = log.map(|log| log.lock()) else { return pacer.next(left) };
        self.composer.failover = pacer.assumed_failover();
        let replayed = log.replayed.get(self.replayed).filter(|_| playback.explores).cloned();
        let next = if let Some(round) = replayed {
            self.replayed += 1;
            self.outage.take_if(|(outage, _)| **outage == round);
            pacer.repeat(round, left)?
        } else if let Some((outage, _)) = self.outage.take_if(|(_, time)| *time <= elapsed) {
            (outage.clone(), false)
        } else {
            self.choose(pacer, &mut log, elapsed, left)?
        };
        // The round is recorded before it is played, because a failure may end the run in the middle of it.
        if playback.explores || matches!(self.current, Some((RoundSource::Strike, _))) {
            if log.strikes.len() == RECORD_LIMIT {
                log.strikes.remove(0);
            }
            log.strikes.push(next.0.clone());
        }
        Some(next)
    }

    fn choose(
        &mut self,
        pacer: &mut Pacer<'_>,
        log: &mut MomentLog,
        elapsed: Duration,
        left: Duration,
    ) -> Option<(Schedule, bool)> {
        self.shares.sort_by_key(|share| share.earned_at);
        let mut sources = Vec::from_iter(self.shares.iter().map(|share| share.source));
        if self.owes_promotion {
            sources.sort_by_key(|source| *source != RoundSource::Promotion);
        } else if pacer.is_behind(left) {
            sources.sort_by_key(|source| *source != RoundSource::Drawn);
        } else if self.replayed < log.replayed.len() {
            // A replay hurries, so that it reaches the last strike even if its timing is slower.
            sources.sort_by_key(|source| *source != RoundSource::Strike);
        }
        for source in sources {
            // The first fault of a class must show its own effect.
            let (next, is_open) = if source == RoundSource::Drawn {
                let has_opened = pacer.has_opened();
                (pacer.next(left), has_opened)
            } else if source == RoundSource::Sequence {
                (pacer.next_sequence(left).map(|round| (round, false)), pacer.has_opened())
            } else {
                let round = self.compose(source, log, left);
                (round.map(|round| (round, false)), source == RoundSource::Timeout)
            };
            let Some((mut round, is_measuring)) = next else { continue };
            if is_open && !is_measuring && self.composer.playback.explores {
                self.intensify(&mut round.entries, &log.catalog, left);
            }
            self.current = Some((source, elapsed));
            return Some((round, is_measuring));
        }
        None
    }

    fn compose(
        &mut self,
        source: RoundSource,
        log: &mut MomentLog,
        left: Duration,
    ) -> Option<Schedule> {
        let (composer, catalog) = (&mut self.composer, &mut log.catalog);
        let mut entries = match source {
            RoundSource::Drawn | RoundSource::Sequence => None,
            RoundSource::Strike if !(log.replayed.is_empty() || composer.playback.explores) => {
                self.replayed += 1;
                Some(log.replayed[(self.replayed - 1) % log.replayed.len()].entries.clone())
            }
            RoundSource::Strike => {
                (0..8).find_map(|_| self.strikes.draw(composer, catalog, self.outage.is_none()))
            }
            RoundSource::ShortLag => self.lags.draw_short(composer, catalog),
            RoundSource::LongLag => self.lags.draw_long(composer, catalog),
            RoundSource::Maintenance => self.maintenance.draw(composer, catalog),
            RoundSource::Timeout => self.timeouts.draw(composer),
            RoundSource::Promotion => promote(composer, self.returned.take()?),
            RoundSource::Checkpoint => strikes::at_checkpoint(composer, catalog),
            RoundSource::Divergence => diverge(composer),
            RoundSource::Swap if self.outage.is_some() => None,
            RoundSource::Swap => quorums::swap(composer, self.restart?),
            RoundSource::Stretch => {
                composer.playback.heavy_load(LoadMix::Contention).map(|_| Vec::new())
            }
        }?;
        entries.iter_mut().for_each(|entry| entry.limit_wait(left));
        let fits = !left.is_zero() && entries.iter().all(|entry| entry.latest_end() <= left);
        fits.then_some(Schedule { entries })
    }

    /// Sometimes plays a round under heavy load, and often keeps rare moments armed during it.
    fn intensify(&mut self, round: &mut Vec<Entry>, catalog: &Catalog, left: Duration) {
        let (composer, can_join) = (&mut self.composer, strikes::can_join(round));
        let is_own = |entry: &Entry| registry::by_name(&entry.fault).is_some_and(Fault::is_own);
        let is_heavy = can_join && composer.random.chance(40);
        for entry in round.iter_mut().filter(|entry| entry.load_change().is_none()) {
            if is_heavy || is_own(entry) {
                composer.add_load(entry, LoadMix::Growth);
            }
        }
        let is_cluster = composer.environment.nodes().len() > 1;
        if can_join && is_cluster && composer.random.chance(ARMED_PERCENT) {
            strikes::arm(composer, catalog, round);
            round.pop_if(|strike| strike.aim().is_some() && strike.latest_end() > left);
        }
    }

    /// Takes note of the last round, from which the cluster has recovered.
    pub(super) fn learn(&mut self, mut outcome: RoundOutcome, elapsed: Duration) {
        let Some(Ok(mut log)) = self.composer.environment.moments().map(|log| log.lock()) else {
            return;
        };
        outcome.steps = std::mem::take(&mut log.recent_steps);
        self.restart = outcome.downtimes().chain(self.restart).min();
        let Some((source, began)) = self.current.take() else { return };
        let (strike, work) = (outcome.strike(), self.composer.settings.work);
        let explores = self.composer.playback.explores;
        // A strike at a restart crashes its node even if no moment comes.
        let has_crashed = source == RoundSource::Strike && !outcome.receipts.is_empty();
        let is_needless = if explores { !has_crashed } else { source == RoundSource::Strike };
        if strike.is_none() && is_needless {
            log.forget_aim();
        }
        let known_classes = self.maintenance.known_classes();
        let mut record = log.exploration.take().unwrap_or_default();
        let had_return = record.different_returns > 0;
        match source {
            RoundSource::Strike => self.strikes.learn(strike.as_ref().map(|one| &one.moment)),
            RoundSource::ShortLag => self.lags.learn(false, &outcome, work, &mut record),
            RoundSource::LongLag => self.lags.learn(true, &outcome, work, &mut record),
            RoundSource::Maintenance => self.maintenance.learn(&outcome, &mut record),
            RoundSource::Stretch => record.stretches += 1,
            _ => {}
        }
        let has_first_return = !had_return && record.different_returns > 0;
        log.exploration = explores.then_some(record);
        let is_long = source == RoundSource::LongLag;
        let recovers = |one: &&Receipt| {
            is_long || registry::by_name(&one.fault).is_some_and(Fault::causes_recovery)
        };
        if source != RoundSource::Promotion {
            let last = outcome.receipts.iter().rfind(recovers);
            self.returned = last.and_then(|one| one.nodes.first().copied()).or(self.returned);
        }
        // A round that first shows a rare state only prepares the strikes, which must still fit into the run.
        let cost = match source {
            RoundSource::Maintenance if self.maintenance.known_classes() > known_classes => 0,
            RoundSource::LongLag if self.lags.is_exhausted => 400,
            RoundSource::LongLag if has_first_return => 50,
            _ => 100,
        };
        self.owes_promotion = is_long;
        for share in &mut self.shares {
            if share.source == source {
                share.earned_at += elapsed.saturating_sub(began) * cost / share.percent;
            }
        }
    }
}
